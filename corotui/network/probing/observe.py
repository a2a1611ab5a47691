"""Runs a probe: one process on each node for all paths, which start together and stop together.

What a node reads and prints:

The command reads a shell script, which ends with "#end" and prints "tool NAME". The node then reads the program of that
tool, which ends like the script, and these lines:

    set NAME VALUE                     nonce, count (packets to each peer), gap (seconds between two packets), and the
                                       host and TCP port of the quorum device's server: qnetd, qnetd-port
    end PATH OWN ADDRESS PORT IFACE    its own end of a path; OWN is its number among the ends
    peer PATH NUMBER ADDRESS SIZE      another end, with the payload that fills a packet of both MTUs, 0 if unknown
    bind                               answered with "end PATH STATE" for each path, and "ready"
    go                                 answered with "going", and with "done" when all is sent and all answers are there

The next line ends the sending: it prints "sent", "got" and "trips" for each peer, "carrier" for each path, "stopped".
One more line lets go of the ports. Then come "ring" with what corosync says of its links, and "end-of-answer". The end
of stdin ends it at once. The nonce keeps packets of another probe out. It comes through stdin, because every user of a
node can read arguments.
"""

from __future__ import annotations

import asyncio
import re
import secrets
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import permutations
from typing import NamedTuple

from corotui.cluster.events import EventSink, ProgressState, StepChanged, ignore_event
from corotui.cluster.text import one_line
from corotui.errors import CommandError, CorotuiError, WorkError
from corotui.network.model import Endpoint
from corotui.network.probing.observations import (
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

SENDING_SECONDS = 0.8
"""How long the nodes send packets that are counted."""
_MOST, _LEAST = 250, 100  # packets to each peer on each path
_BUDGET = 4000  # packets of a node in all, unless that leaves less than _LEAST for each peer
_LEAST_MTU = 576
_LARGEST = 65_000  # what a UDP packet holds at most, and a little less
HEADERS = {4: 28, 6: 48}
"""Version of IP -> bytes of the headers of IP and UDP."""

PROGRAMS = {ProbeTool.PYTHON: "node.python", ProbeTool.PERL: "node.pl"}


def start_command() -> str:
    """The command that starts a node's part."""
    return reading_command("corotui-probe")


def shell_part() -> str:
    """What the command reads first."""
    return f"{with_functions(_text('node_part.sh'))}\n#end"


def program(tool: ProbeTool) -> str:
    """The program for a tool, with the line that ends it. Raises KeyError for ProbeTool.NONE."""
    return f"{_text(PROGRAMS[tool])}\n#end"


def _text(name: str) -> str:
    return read_script("corotui.network.probing", name)


def settings(node: str, paths: Sequence[ProbePath], nonce: str, qnetd: QnetdServer | None) -> Iterator[str]:
    """The lines that describe the probe to a node."""
    flows = max(sum(len(path.ends) - 1 for path in paths), 1)
    count = max(_LEAST, min(_MOST, _BUDGET // flows))
    yield f"set nonce {nonce}"
    yield f"set count {count}"
    yield f"set gap {SENDING_SECONDS / (count * flows):.7f}"
    if qnetd is not None:
        yield f"set qnetd {qnetd.host}"
        yield f"set qnetd-port {qnetd.port}"
    for number, path in enumerate(paths):
        own = next((index for index, end in enumerate(path.ends) if end.node == node), None)
        if own is None:
            continue
        end = path.ends[own]
        yield f"end {number} {own} {end.address} {path.probed_port} {end.interface or '-'}"
        for index, peer in enumerate(path.ends):
            if index != own:
                yield f"peer {number} {index} {peer.address} {payload(end, peer)}"


def payload(one: Endpoint, other: Endpoint) -> int:
    """Bytes of UDP payload that fill a packet of the smaller MTU; 0 where none is known."""
    mtus = [end.mtu for end in (one, other) if end.mtu is not None]
    return min(max(min(mtus), _LEAST_MTU) - HEADERS[one.address.version], _LARGEST) if mtus else 0


Key = tuple[int, int]
"""Number of the path, and of the other node among its ends."""


class Sent(NamedTuple):
    """What a node sent to another one."""

    packets: int = 0
    """Small ones that the kernel took."""
    error: SendError = SendError.NONE
    """Why the kernel did not take others."""
    rejected_by: str = ""
    """Address of the host that answered with an ICMP error, "" for none."""
    largest: int = 0
    """Bytes of payload of the largest packet that arrived, 0 if the search for it did not end."""


class Received(NamedTuple):
    """What a node received from another one."""

    arrived: int = 0
    """Different small packets."""
    duplicates: int = 0
    """Packets that came again."""
    reordered: int = 0
    """Packets that came after one that was sent later."""
    source: str = ""
    """Address that they came from, "" for none."""


@dataclass(slots=True)
class NodeAnswer:
    """All that one node reported."""

    tool: ProbeTool = ProbeTool.NONE
    """What it sends and listens with."""
    late: bool = False
    """Whether it was not ready when the others had to start."""
    failure: str = ""
    """Why it did not take part or stopped, "" if it did not."""
    ends: dict[int, tuple[EndState, str]] = field(default_factory=dict)
    """Number of the path -> how its end takes part, and more about that."""
    sent: dict[Key, Sent] = field(default_factory=dict)
    """What it sent to each node."""
    received: dict[Key, Received] = field(default_factory=dict)
    """What it received from each node."""
    round_trips: dict[Key, RoundTrips] = field(default_factory=dict)
    """Round trips to each node that answered."""
    ring_links: dict[tuple[str, str], bool] = field(default_factory=dict)
    """(own address, peer's address) -> whether a running corosync calls the link connected."""
    qnetd_error: str = ""
    """Why the quorum device's server did not answer, "" if it did or was not tried."""
    carrier: dict[int, bool] = field(default_factory=dict)
    """Number of the path -> whether its interface carried traffic after the probe."""
    size: int = 0
    """Characters of all lines that it took, with their ends."""

    def end(self, path: int) -> tuple[EndState, str]:
        """How its end of a path took part, and more about that."""
        if self.late:
            return EndState.LATE, ""
        return (EndState.FAILED, self.failure) if self.failure else self.ends.get(path, (EndState.FAILED, ""))

    def take(self, line: str) -> None:
        """Takes a line of the node's output. Never raises: a line that means nothing is left out."""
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
            case ["qnetd", *why]:
                self.qnetd_error = " ".join(why)
            case ["failed", *detail] if not self.failure:
                self.failure = f"its part of the probe failed: {one_line(' '.join(detail), limit=200)}"
            case ["carrier", path, up]:
                self.carrier[int(path)] = bool(int(up))
            case ["sent", path, peer, packets, error, by, largest]:
                reason = SendError(error.strip("-"))
                self.sent[int(path), int(peer)] = Sent(int(packets), reason, by.strip("-"), int(largest))
            case ["got", path, peer, arrived, duplicates, reordered, source]:
                counts = int(arrived), int(duplicates), int(reordered)
                self.received[int(path), int(peer)] = Received(*counts, source.strip("-"))
            case ["trips", path, peer, *times]:
                minimum, median, p99, jitter = map(float, times)
                self.round_trips[int(path), int(peer)] = RoundTrips(minimum, median, p99, jitter)


# corosync 3.1.7 prints "LINK: 0 udp (A->B) enabled connected mtu: 1397".
_RING_LINK = re.compile(r"\((\S+)->(\S+)\)\s+enabled\s+(connected|disconnected)\b")

STEPS = ("listen", "send", "count")
"""What each node does, one after another."""
PATIENCE = 20.0
"""Seconds from the first node that is ready until the others start without the rest."""
_ANSWER_SECONDS = 60.0  # for each answer; under load the longest takes a few
_ANSWER_BYTES = 1 << 20  # of all answers of a node


async def observe(
    shells: Shells,
    paths: Sequence[ProbePath],
    qnetd: QnetdServer | None = None,
    *,
    patience: float = PATIENCE,
    report: EventSink = ignore_event,
) -> Observations:
    """Lets every node send to every other one on all paths at once, and listen. It leaves nothing behind.

    Each node also opens a TCP connection to `qnetd`, if there is one. `report` gets the STEPS of each node.
    Never raises for a node: its ends say why it did not take part.
    """
    began = time.monotonic()
    probe = _Probe(paths, qnetd, patience, report)
    answers = await probe.run(shells)
    return Observations(
        paths=tuple(paths),
        ends=tuple(_ends(paths, answers)),
        pairs=tuple(_pairs(paths, answers)),
        qnetd=qnetd,
        qnetd_errors={node: answer.qnetd_error for node, answer in answers.items() if answer.qnetd_error},
        seconds=time.monotonic() - began,
    )


class _Probe:
    """One probe while it runs. The nodes wait for each other at each stage; one that comes too late to it is out."""

    def __init__(
        self, paths: Sequence[ProbePath], qnetd: QnetdServer | None, patience: float, report: EventSink
    ) -> None:
        self._paths = paths
        self._qnetd = qnetd
        self._patience = patience
        self._report = report
        self._nonce = secrets.token_hex(8)
        self._nodes = tuple(dict.fromkeys(end.node for path in paths for end in path.ends))
        self._tasks: dict[str, asyncio.Task[NodeAnswer]] = {}
        self._awaited = set(self._nodes)
        self._ready, self._done, self._stopped = set[str](), set[str](), set[str]()
        self._change = asyncio.Condition()

    async def run(self, shells: Shells) -> dict[str, NodeAnswer]:
        """Runs it on all nodes; returns what each of them answered."""
        reachable = shells.for_nodes(self._nodes)
        async with asyncio.TaskGroup() as group:
            for node in self._nodes:
                self._tasks[node] = group.create_task(self._take_part(reachable, node))
        return {
            node: NodeAnswer(late=True) if task.cancelled() else task.result() for node, task in self._tasks.items()
        }

    async def _meet(self, node: str, arrived: set[str]) -> None:
        """Waits for the others at a stage, where `arrived` are those that are there already."""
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
        """Nobody waits for this node any more."""
        async with self._change:
            self._awaited.discard(node)
            self._change.notify_all()

    async def _take_part(self, shells: Shells, node: str) -> NodeAnswer:
        answer = NodeAnswer()
        try:
            shell: Shell = shells.shell(node)
            async with shell.session(start_command(), privileged=True) as session:
                await self._converse(session, node, answer)
        except CommandError as error:
            answer.failure = f"its part of the probe ended: {one_line(error.output, limit=200) or 'without a word'}"
        except CorotuiError as error:
            answer.failure = error.what
        finally:
            await self._leave(node)
        return answer

    async def _converse(self, session: LineSession, node: str, answer: NodeAnswer) -> None:
        self._show(node, 0)
        await session.write_line(shell_part())
        await _read_until(session, answer, "tool")
        if answer.tool not in PROGRAMS:
            raise WorkError("it has neither Python nor Perl")
        lines = settings(node, self._paths, self._nonce, self._qnetd)
        await session.write_line("\n".join([program(answer.tool), *lines, "bind"]))
        await _read_until(session, answer, "ready")
        await self._meet(node, self._ready)
        self._show(node, 1)
        await session.write_line("go")
        await _read_until(session, answer, "going")
        await _read_until(session, answer, "done")
        self._show(node, 2)
        await self._meet(node, self._done)
        await session.write_line("stop")
        await _read_until(session, answer, "stopped")
        await self._meet(node, self._stopped)
        await session.write_line("end")
        await _read_until(session, answer, "end-of-answer")
        self._show(node, 3)

    def _show(self, node: str, step: int) -> None:
        """Reports that a node begins a step, and has ended the one before."""
        if step > 0:
            self._report(StepChanged(step=STEPS[step - 1], state=ProgressState.DONE, node=node))
        if step < len(STEPS):
            self._report(StepChanged(step=STEPS[step], state=ProgressState.RUNNING, node=node))


async def _read_until(session: LineSession, answer: NodeAnswer, word: str) -> None:
    """Takes the node's lines up to one that begins with `word`. Raises WorkError if that takes too long or too much."""
    try:
        async with asyncio.timeout(_ANSWER_SECONDS):
            while True:
                line = await session.read_line()
                answer.take(line)
                if answer.size > _ANSWER_BYTES:
                    raise WorkError(f"its part of the probe printed more than {_ANSWER_BYTES >> 20} MiB")
                if line.partition(" ")[0] == word:
                    return
                if line == "end-of-answer":
                    raise WorkError(answer.failure or "its part of the probe ended early")
    except TimeoutError:
        raise WorkError(f"its part of the probe gave no answer within {_ANSWER_SECONDS:.0f} s") from None


def _ends(paths: Sequence[ProbePath], answers: dict[str, NodeAnswer]) -> Iterator[EndObservation]:
    for number, path in enumerate(paths):
        for end in path.ends:
            answer = answers[end.node]
            state, detail = answer.end(number)
            up = answer.carrier.get(number)
            yield EndObservation(end.node, path.link, path.port, state, answer.tool, detail, up)


def _pairs(paths: Sequence[ProbePath], answers: dict[str, NodeAnswer]) -> Iterator[PairObservation]:
    for number, path in enumerate(paths):
        present = [at for at, end in enumerate(path.ends) if answers[end.node].end(number)[0] is EndState.BOUND]
        for one, other in permutations(present, 2):
            yield _pair(path, number, one, other, answers)


def _pair(path: ProbePath, number: int, one: int, other: int, answers: dict[str, NodeAnswer]) -> PairObservation:
    """Packets from the end number `one` to the end number `other` of a path."""
    sender, receiver = path.ends[one], path.ends[other]
    sent = answers[sender.node].sent.get((number, other), Sent())
    received = answers[receiver.node].received.get((number, one), Received())
    size, headers = payload(sender, receiver), HEADERS[sender.address.version]
    return PairObservation(
        sender.node,
        receiver.node,
        path.link,
        path.port,
        sent.packets,
        received.arrived,
        received.duplicates,
        received.reordered,
        answers[sender.node].round_trips.get((number, other)),
        largest=sent.largest + headers if size and sent.largest else None,
        wanted=size + headers if size else None,
        error=sent.error,
        rejected_by=sent.rejected_by,
        source=received.source if received.source != str(sender.address) else "",
        ring_connected=_ring_connected(sender, receiver, answers),
    )


def _ring_connected(one: Endpoint, other: Endpoint, answers: dict[str, NodeAnswer]) -> bool | None:
    """What the running corosync of both nodes calls the link between them; None unless both say something."""
    here, there = str(one.address), str(other.address)
    said = (answers[one.node].ring_links.get((here, there)), answers[other.node].ring_links.get((there, here)))
    return None if None in said else all(said)


@dataclass(frozen=True, slots=True)
class SizeTrial:
    """What is sent to one address."""

    address: str
    """IP address of the other node."""
    port: int
    """A UDP port on which nobody listens there."""
    size: int
    """Bytes of a large packet, without the headers of UDP and IP."""


# Three large packets and a small one, each from a socket of its own: a refusal is told to the socket whose packet it is
# about. Kernels refuse six packets at once, then one a second. `dd` writes a packet in one piece. The first `shift`
# drops the script's name.
_SCRIPT = RemoteScript(
    r"""
shift
command -v bash >/dev/null 2>&1 || exit 0
bash -s -- "$@" <<'end'
is_refused() { read -r -t "$2" -u "$1" _; [ $? -le 128 ]; }
try() {
    exec 3<>"/dev/udp/$1/$2" 4<>"/dev/udp/$1/$2" 5<>"/dev/udp/$1/$2" 6<>"/dev/udp/$1/$2"
    for large in 3 4 5; do dd if=/dev/zero bs="$3" count=1 >&$large; done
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
    """Returns for each address whether large packets arrive there; none for one that refuses no small packet either.

    Raises what `Shell.run` raises.
    """
    words = [word for trial in trials for word in (trial.address, str(trial.port), str(trial.size))]
    answers = dict(re.findall(r"(?m)^(\S+) (all|small)$", (await _SCRIPT.run(shell, *words)).text))
    return {trial.address: answers[trial.address] == "all" for trial in trials if trial.address in answers}
