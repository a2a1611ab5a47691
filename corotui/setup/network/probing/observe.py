"""Run a probe: one process per node covers all paths, and all nodes start and stop together.

The remote command reads a shell script that ends with "#end" and prints "tool NAME". The node then reads the program
for that interpreter, also ending with "#end", followed by these lines:

    set NAME VALUE                     nonce, count (packets per peer), gap (seconds between packets), and the
                                       host and TCP port of the qnetd server (qnetd, qnetd-port)
    end PATH OWN ADDRESS PORT IFACE    the node's endpoint on a path; OWN is its index among the endpoints
    peer PATH NUMBER ADDRESS PORT SIZE another endpoint; SIZE is the largest payload both MTUs allow, 0 if unknown
    from PATH PORT                     send from this port instead of the listening port; 0 for any free port
    group PATH ADDRESS TTL             also send to this multicast or broadcast address, and listen on it
    bind                               the node replies "end PATH STATE" for each path, then "ready"
    go                                 the node replies "going", then "done" when it has finished measuring

The next line stops the sending. The node prints "sent", "got" and "trips" for each peer, "multicast" for each peer
whose multicast has arrived, "carrier" for each path, and "stopped". One more line releases the ports. The node then
prints corosync's link status on "ring" lines, its ARP table on "arp" lines, and "end-of-answer". It exits immediately
if stdin is closed.

The nonce excludes packets from other probes. It is passed on stdin because any local user can read process arguments.
"""

import asyncio
import re
import secrets
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import field
from itertools import permutations
from typing import NamedTuple

from corotui.classes import dataclass
from corotui.cluster.events import EventSink, ProgressState, StepChanged, ignore_event
from corotui.cluster.text import one_line
from corotui.errors import CommandError, CorotuiError, WorkError
from corotui.patterns import regex
from corotui.setup.network.model import Endpoint
from corotui.setup.network.probing.observations import (
    EndObservation,
    EndState,
    Observations,
    PairObservation,
    ProbePath,
    ProbeTool,
    QnetdServer,
    RoundTrips,
    SendError,
)
from corotui.ssh.fanout import Shells
from corotui.ssh.remote_script import RemoteScript, read_script, reading_command, with_functions
from corotui.ssh.shell import LineSession, Shell

_GAP = 0.0006  # seconds between two packets of a node
_MAX_SENDING = 0.8  # seconds; many peers shorten the gap
_MAX_PACKETS = 250  # per peer and path
_MIN_PACKETS = 100
_BUDGET = 4000  # total packets per node, unless that leaves fewer than _MIN_PACKETS per peer
_MIN_MTU = 576
_MAX_PAYLOAD = 65_000  # slightly below the UDP maximum
HEADERS = {4: 28, 6: 48}
"""Combined size of the IP and UDP headers in bytes, by IP version."""

PROGRAMS = {ProbeTool.PYTHON: "node.python", ProbeTool.PERL: "node.pl"}


def start_command() -> str:
    """Return the remote command that starts the probe on a node."""
    return reading_command("corotui-probe")


def shell_part() -> str:
    """Return the shell script that starts the probe on a node by choosing an interpreter."""
    return f"{with_functions(_text('node_part.sh'))}\n#end"


def program(tool: ProbeTool) -> str:
    """Return the probe program for `tool`, including its end marker. Raises KeyError for ProbeTool.NONE."""
    return f"{_text(PROGRAMS[tool])}\n#end"


def _text(name: str) -> str:
    return read_script("corotui.setup.network.probing", name)


def settings(node: str, paths: Sequence[ProbePath], nonce: str, qnetd: QnetdServer | None) -> Iterator[str]:
    """Yield the protocol lines that configure the probe on a node."""
    flows = max(sum(len(path.ends) - 1 for path in paths), 1)
    count = max(_MIN_PACKETS, min(_MAX_PACKETS, _BUDGET // flows))
    yield f"set nonce {nonce}"
    yield f"set count {count}"
    yield f"set gap {min(_GAP, _MAX_SENDING / (count * flows)):.7f}"
    if qnetd is not None:
        yield f"set qnetd {qnetd.host}"
        yield f"set qnetd-port {qnetd.port}"
    for number, path in enumerate(paths):
        own = next((index for index, end in enumerate(path.ends) if end.node == node), None)
        if own is None:
            continue
        end = path.ends[own]
        yield f"end {number} {own} {end.address} {path.port_of(node)} {end.interface or '-'}"
        if path.source_port_of(node) != path.port_of(node):
            yield f"from {number} {path.source_port_of(node)}"
        if path.probed_group:
            yield f"group {number} {path.probed_group} {path.transport.ttl}"
        for index, peer in enumerate(path.ends):
            # An address that its node lacks may belong to a stranger, who must not get the packets.
            if index != own and peer.interface:
                yield f"peer {number} {index} {peer.address} {path.port_of(peer.node)} {payload(end, peer)}"


def payload(one: Endpoint, other: Endpoint) -> int:
    """Return the UDP payload size that fills a packet at the smaller of two endpoints' MTUs; 0 if neither is known."""
    mtus = [end.mtu for end in (one, other) if end.mtu is not None]
    return min(max(min(mtus), _MIN_MTU) - HEADERS[one.address.version], _MAX_PAYLOAD) if mtus else 0


Key = tuple[int, int]
"""Identifies a probed peer by the index of the path and the index of the peer among the path's endpoints."""


class Sent(NamedTuple):
    """A node's report of what it sent to one peer."""

    packets: int = 0
    """Number of small probe packets that the kernel accepted."""
    error: SendError = SendError.NONE
    """The reason why some probe packets could not be sent."""
    rejected_by: str = ""
    """Address of the host that replied with an ICMP error, or ""."""
    largest: int = 0
    """Payload size of the largest packet that arrived, or 0 if the search for that size did not finish."""


class Received(NamedTuple):
    """A node's report of what it received from one peer."""

    arrived: int = 0
    """Number of distinct small packets received."""
    duplicates: int = 0
    """Number of probe packets received more than once."""
    reordered: int = 0
    """Number of probe packets received out of order."""
    source: str = ""
    """The packets' source address, or "" if none arrived."""


@dataclass(slots=True)
class NodeResult:
    """Everything that one node reported during a probe."""

    tool: ProbeTool = ProbeTool.NONE
    late: bool = False
    """True if the node was not ready when the probe started."""
    failure: str = ""
    """Why the node did not take part in the probe or stopped early; empty if the node completed the probe."""
    ends: dict[int, tuple[EndState, str]] = field(default_factory=dict)
    """The state of the node's endpoint and its details, by path index."""
    sent: dict[Key, Sent] = field(default_factory=dict)
    received: dict[Key, Received] = field(default_factory=dict)
    round_trips: dict[Key, RoundTrips] = field(default_factory=dict)
    """Round-trip times for each peer that replied."""
    multicast: set[Key] = field(default_factory=set)
    """The peers whose multicast packets arrived."""
    ring_links: dict[tuple[str, str], bool] = field(default_factory=dict)
    """Whether corosync reports each link as connected, keyed by (local address, peer address)."""
    qnetd_error: str = ""
    """The error in connecting to qnetd, or "" if the connection succeeded or was not attempted."""
    carrier: dict[int, bool] = field(default_factory=dict)
    """Whether the interface had a carrier after the probe, by path index."""
    neighbors: dict[tuple[str, str], str] = field(default_factory=dict)
    """The MAC addresses in the node's ARP table, by its own interface and the neighbor's IP address."""
    size: int = 0
    """Number of characters of the node's output read so far, including line endings."""

    def end(self, path: int) -> tuple[EndState, str]:
        """Return the state of the node's endpoint on a path, and its details."""
        if self.late:
            return EndState.LATE, ""
        return (EndState.FAILED, self.failure) if self.failure else self.ends.get(path, (EndState.FAILED, ""))

    def take(self, line: str) -> None:
        """Parse one line of the node's output. Invalid lines are ignored."""
        self.size += len(line) + 1
        with suppress(ValueError):
            self._read(line)

    def _read(self, line: str) -> None:
        match line.split(" "):
            case ["tool", tool]:
                self.tool = ProbeTool(tool)
            case ["end", path, state, *detail]:
                self.ends[int(path)] = EndState(state), " ".join(detail)
            case ["ring", *_] if link := _RING_LINK.search(line):
                self.ring_links[link[1], link[2]] = link[3] == "connected"
            case ["arp", *_]:
                _, address, _, _, mac, _, interface = line.split()
                self.neighbors[interface, address] = mac
            case ["qnetd", *why]:
                self.qnetd_error = " ".join(why)
            case ["failed", *detail] if not self.failure:
                self.failure = f"the probe process failed: {one_line(' '.join(detail), limit=200)}"
            case ["carrier", path, up]:
                self.carrier[int(path)] = bool(int(up))
            case ["sent", path, peer, packets, error, by, largest]:
                reason = SendError(error.strip("-"))
                self.sent[int(path), int(peer)] = Sent(int(packets), reason, by.strip("-"), int(largest))
            case ["got", path, peer, arrived, duplicates, reordered, source]:
                counts = int(arrived), int(duplicates), int(reordered)
                self.received[int(path), int(peer)] = Received(*counts, source.strip("-"))
            case ["multicast", path, peer]:
                self.multicast.add((int(path), int(peer)))
            case ["trips", path, peer, *times]:
                minimum, median, p99, jitter = map(float, times)
                self.round_trips[int(path), int(peer)] = RoundTrips(minimum, median, p99, jitter)


# corosync 3.1.7 prints "LINK: 0 udp (A->B) enabled connected mtu: 1397".
_RING_LINK = regex(r"\((\S+)->(\S+)\)\s+enabled\s+(connected|disconnected)\b")

STEPS = ("listen", "send", "count")
"""The steps that each node performs during a probe, in order."""
TIMEOUT = 20.0
"""Seconds to wait after the first node is ready before starting the probe without the remaining nodes."""
_RESPONSE_TIMEOUT = 60.0  # seconds per response; even under load, the slowest takes only a few
_MAX_OUTPUT_BYTES = 1 << 20  # total per node


async def observe(
    shells: Shells,
    paths: Sequence[ProbePath],
    qnetd: QnetdServer | None = None,
    *,
    patience: float = TIMEOUT,
    report: EventSink = ignore_event,
) -> Observations:
    """Make every node send to and listen for every other node on all paths simultaneously.

    Each node also opens a TCP connection to `qnetd`, if given. `report` receives each node's progress through STEPS.
    Nothing is left on the nodes. A node's failure is recorded in its endpoint observations instead of being raised.
    """
    began = time.monotonic()
    probe = _Probe(paths, qnetd, patience, report)
    results = await probe.run(shells)
    return Observations(
        paths=tuple(paths),
        ends=tuple(_ends(paths, results)),
        pairs=tuple(_pairs(paths, results)),
        qnetd=qnetd,
        qnetd_errors={node: result.qnetd_error for node, result in results.items() if result.qnetd_error},
        seconds=time.monotonic() - began,
        neighbors={node: result.neighbors for node, result in results.items()},
    )


class _Probe:
    """A running probe. The nodes wait for each other at each stage, and a node that is too late is excluded."""

    def __init__(
        self, paths: Sequence[ProbePath], qnetd: QnetdServer | None, patience: float, report: EventSink
    ) -> None:
        self._paths = paths
        self._qnetd = qnetd
        self._patience = patience
        self._report = report
        self._nonce = secrets.token_hex(8)
        self._nodes = tuple(dict.fromkeys(end.node for path in paths for end in path.ends))
        self._tasks: dict[str, asyncio.Task[NodeResult]] = {}
        self._awaited = set(self._nodes)
        self._ready: set[str] = set()
        self._done: set[str] = set()
        self._stopped: set[str] = set()
        self._change = asyncio.Condition()

    async def run(self, shells: Shells) -> dict[str, NodeResult]:
        """Run the probe on all nodes and return each node's report."""
        reachable = shells.for_nodes(self._nodes)
        async with asyncio.TaskGroup() as group:
            for node in self._nodes:
                self._tasks[node] = group.create_task(self._run_node(reachable, node))
        return {
            node: NodeResult(late=True) if task.cancelled() else task.result() for node, task in self._tasks.items()
        }

    async def _barrier(self, node: str, arrived: set[str]) -> None:
        """Wait for the other nodes to reach a stage of the probe. `arrived` contains the nodes that have reached it."""
        arrived.add(node)
        async with self._change:
            self._change.notify_all()
            with suppress(TimeoutError):
                async with asyncio.timeout(self._patience):
                    await self._change.wait_for(lambda: self._awaited <= arrived)
        for late in self._awaited - arrived:
            self._tasks[late].cancel()
            await self._leave(late)

    async def _leave(self, node: str) -> None:
        """Remove a node from the probe, so that the other nodes no longer wait for it."""
        async with self._change:
            self._awaited.discard(node)
            self._change.notify_all()

    async def _run_node(self, shells: Shells, node: str) -> NodeResult:
        result = NodeResult()
        try:
            shell: Shell = shells.shell(node)
            async with shell.session(start_command(), privileged=True) as session:
                await self._run_protocol(session, node, result)
        except CommandError as error:
            result.failure = f"the probe process exited: {one_line(error.output, limit=200) or 'no output'}"
        except CorotuiError as error:
            result.failure = error.what
        finally:
            await self._leave(node)
        return result

    async def _run_protocol(self, session: LineSession, node: str, result: NodeResult) -> None:
        self._report_step(node, 0)
        await session.write_line(shell_part())
        await _read_until(session, result, "tool")
        if result.tool not in PROGRAMS:
            raise WorkError("neither Python nor Perl is installed")
        lines = settings(node, self._paths, self._nonce, self._qnetd)
        await session.write_line("\n".join([program(result.tool), *lines, "bind"]))
        await _read_until(session, result, "ready")
        await self._barrier(node, self._ready)
        self._report_step(node, 1)
        await session.write_line("go")
        await _read_until(session, result, "going")
        await _read_until(session, result, "done")
        self._report_step(node, 2)
        await self._barrier(node, self._done)
        await session.write_line("stop")
        await _read_until(session, result, "stopped")
        await self._barrier(node, self._stopped)
        await session.write_line("end")
        await _read_until(session, result, "end-of-answer")
        self._report_step(node, 3)

    def _report_step(self, node: str, step: int) -> None:
        """Report that a node has finished the previous step of the probe and started `step`."""
        if step > 0:
            self._report(StepChanged(step=STEPS[step - 1], state=ProgressState.DONE, node=node))
        if step < len(STEPS):
            self._report(StepChanged(step=STEPS[step], state=ProgressState.RUNNING, node=node))


async def _read_until(session: LineSession, result: NodeResult, word: str) -> None:
    """Read the node's output up to a line that starts with `word`. Raises WorkError on timeout or excess output."""
    try:
        async with asyncio.timeout(_RESPONSE_TIMEOUT):
            while True:
                line = await session.read_line()
                result.take(line)
                if result.size > _MAX_OUTPUT_BYTES:
                    raise WorkError(f"the probe process printed more than {_MAX_OUTPUT_BYTES >> 20} MiB")
                if line.partition(" ")[0] == word:
                    return
                if line == "end-of-answer":
                    raise WorkError(result.failure or "the probe process exited early")
    except TimeoutError:
        raise WorkError(f"the probe process did not respond within {_RESPONSE_TIMEOUT:.0f} s") from None


def _ends(paths: Sequence[ProbePath], results: dict[str, NodeResult]) -> Iterator[EndObservation]:
    for number, path in enumerate(paths):
        for end in path.ends:
            result = results[end.node]
            state, detail = result.end(number)
            up = result.carrier.get(number)
            yield EndObservation(end.node, path.link, path.port, state, result.tool, detail, up)


def _pairs(paths: Sequence[ProbePath], results: dict[str, NodeResult]) -> Iterator[PairObservation]:
    for number, path in enumerate(paths):
        present = [at for at, end in enumerate(path.ends) if results[end.node].end(number)[0] is EndState.BOUND]
        for one, other in permutations(present, 2):
            yield _pair(path, number, one, other, results)


def _pair(path: ProbePath, number: int, one: int, other: int, results: dict[str, NodeResult]) -> PairObservation:
    """Build the observation for packets from endpoint index `one` to endpoint index `other`."""
    sender = path.ends[one]
    receiver = path.ends[other]
    sent = results[sender.node].sent.get((number, other), Sent())
    received = results[receiver.node].received.get((number, one), Received())
    size = payload(sender, receiver)
    headers = HEADERS[sender.address.version]
    return PairObservation(
        sender.node,
        receiver.node,
        path.link,
        path.port,
        sent.packets,
        received.arrived,
        received.duplicates,
        received.reordered,
        results[sender.node].round_trips.get((number, other)),
        largest=sent.largest + headers if size and sent.largest else None,
        wanted=size + headers if size else None,
        error=sent.error,
        rejected_by=sent.rejected_by,
        source=received.source if received.source != str(sender.address) else "",
        ring_connected=_ring_connected(sender, receiver, results),
        multicast=(number, one) in results[receiver.node].multicast if path.probed_group else None,
    )


def _ring_connected(one: Endpoint, other: Endpoint, results: dict[str, NodeResult]) -> bool | None:
    """Return whether corosync on both nodes reports their link as connected; None if either reports no status."""
    here = str(one.address)
    there = str(other.address)
    states = (results[one.node].ring_links.get((here, there)), results[other.node].ring_links.get((there, here)))
    return None if None in states else all(states)


@dataclass(frozen=True, slots=True)
class SizeTrial:
    """A test of whether large packets reach one address."""

    address: str
    """IP address of the other node."""
    port: int
    """A UDP port that is unused on the receiving node."""
    size: int
    """Payload size in bytes, excluding the UDP and IP headers."""


# Send three large packets and one small one, each from its own socket, because an ICMP rejection is delivered to the
# socket that sent the packet. Kernels reject a burst of six packets, then one per second. `dd` writes each packet in a
# single call; if it does not report that, there is no result. The first `shift` drops the script's name.
_SCRIPT = RemoteScript(
    r"""
shift
command -v bash >/dev/null 2>&1 || exit 0
bash -s -- "$@" <<'end'
is_refused() { read -r -t "$2" -u "$1" _; [ $? -le 128 ]; }
try() {
    exec 3<>"/dev/udp/$1/$2" 4<>"/dev/udp/$1/$2" 5<>"/dev/udp/$1/$2" 6<>"/dev/udp/$1/$2"
    for large in 3 4 5; do
        case $(LC_ALL=C dd if=/dev/zero bs="$3" count=1 2>&1 >&$large) in *"1+0 records out"*) ;; *) return ;; esac
    done
    printf . >&6
    small=
    ! is_refused 6 1 || small=yes
    if is_refused 3 0.2 || is_refused 4 0.1 || is_refused 5 0.1; then echo "$1 all" >&9
    elif [ -n "$small" ]; then echo "$1 small" >&9
    fi
}
exec 9>&1
while [ $# -ge 3 ]; do
    try "$1" "$2" "$3" 2>/dev/null &
    shift 3
done
wait
end
""",
    timeout=5.0,
    limit=64 << 10,
    name="full-size",
)


async def try_full_size(shell: Shell, trials: Sequence[SizeTrial]) -> Mapping[str, bool]:
    """Return whether large packets reach each address. An address is omitted if no packet of any size was rejected.

    Raises the same errors as `Shell.run`.
    """
    words = [word for trial in trials for word in (trial.address, str(trial.port), str(trial.size))]
    results = dict(re.findall(r"(?m)^(\S+) (all|small)$", (await _SCRIPT.run(shell, *words)).text))
    return {trial.address: results[trial.address] == "all" for trial in trials if trial.address in results}
