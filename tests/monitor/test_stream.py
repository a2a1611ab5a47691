"""Pushed reports, and the watch and log following that are built on them.

The node script runs locally, with fake corosync tools.
"""

import asyncio
import os
import time
from collections.abc import AsyncIterator, Iterator
from contextlib import aclosing, asynccontextmanager, suppress
from dataclasses import replace
from pathlib import Path

import pytest

from corotui.cluster.events import Purpose
from corotui.cluster.model import Node
from corotui.errors import NodeUnreachableError
from corotui.monitor import journal_stream, stream
from corotui.monitor import watch as ring_watch
from corotui.monitor.events.tracker import ChangeTracker
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.links import RingTimers
from corotui.monitor.model import Ring, RingEvent
from corotui.monitor.node_report import NodeReport, parse_report
from corotui.monitor.tools import last_pause
from corotui.monitor.watch import watch
from corotui.ssh.local import LocalShell
from corotui.ssh.remote_script import OutputSection, with_functions
from corotui.ssh.shell import Shell
from tests.support.changing_rings import outline, outlines
from tests.support.ring_outputs import framed, ring_shell, sections_317
from tests.support.ssh.processes import running, wait_until_gone

pytestmark = pytest.mark.slow

LINK = "stats.knet.node2.link0"
LATENCY = f"{LINK}.latency_ave"
RETRANSMITS = "stats.srp.mcast_retx"
NODE = Node("node1", "localhost")
FIRST = parse_report("node1", sections_317(), 0.0)
NO_CHANGE = sections_317()["quorumtool"].text + "\n\n"
FAKE_TOOLS = {
    "corosync-quorumtool": f'cat <<END\n{NO_CHANGE}END\nexec cat "$NEWS"\n',
    "corosync-cmapctl": 'case $* in -m*) exec cat "$STATS" ;; *) exec cat ;; esac',
}
FAKE_FUNCTIONS = "daemon_pids() { echo 1; }\ncorosync_journal() { exec sleep 60; }\n"


def write_statistics(path: Path, *, latency: int, pings: int = 100, pongs: int = 100, retransmits: int = 0) -> None:
    """Set the statistics that the fake corosync-cmapctl prints."""
    values = {f"{LINK}.connected": 1, LATENCY: latency, f"{LINK}.tx_ping_packets": pings, RETRANSMITS: retransmits}
    lines = [f"{key} (u32) = {value}\n" for key, value in {**values, f"{LINK}.rx_pong_packets": pongs}.items()]
    path.with_suffix(".new").write_text("".join(lines))
    path.with_suffix(".new").rename(path)


FOLLOWS_UNTIL_ENDED = 'case $* in *-t*) exec tail -f /dev/null "$NEWS.cmap" ;; *) exec cat "$STATS" ;; esac'


def write_tool(quorum_pipe: Path, name: str, text: str) -> None:
    """Create a fake tool next to the pipe, and a fake grep that always finds the daemon's socket."""
    for tool, script in {name: text, "grep": 'case $* in *@cmap*) ;; *) exec /bin/grep "$@" ;; esac'}.items():
        (quorum_pipe.parent / tool).write_text(f"#!/bin/sh\n{script}\n")
        (quorum_pipe.parent / tool).chmod(0o755)


@pytest.fixture
def quorum_pipe(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """Return a pipe whose lines the fake quorumtool prints. The daemon is running, and heartbeats come every second."""
    for name, text in FAKE_TOOLS.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{text}")
        (tmp_path / name).chmod(0o755)
    pipe = tmp_path / "news"
    os.mkfifo(pipe)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setenv("NEWS", str(pipe))
    monkeypatch.setenv("STATS", str(tmp_path / "stats"))
    write_statistics(tmp_path / "stats", latency=777)
    monkeypatch.setattr(stream, "with_functions", lambda text: with_functions(f"{FAKE_FUNCTIONS}{text}"))
    monkeypatch.setattr(stream, "HEARTBEAT_SECONDS", 1)
    monkeypatch.setattr(stream, "SAMPLE", 1)
    stream.node_part.cache_clear()
    yield pipe
    stream.node_part.cache_clear()


@pytest.fixture
def fetched(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Return a list to which each report fetch appends its node."""
    nodes: list[str] = []

    async def fetch(shell: Shell, purpose: Purpose) -> NodeReport:
        nodes.append(shell.node)
        return parse_report(shell.node, sections_317(), float(len(nodes)))

    monkeypatch.setattr(stream, "fetch_report", fetch)
    return nodes


@asynccontextmanager
async def reports() -> AsyncIterator[AsyncIterator[NodeReport]]:
    async with asyncio.timeout(30), aclosing(stream.pushed_reports(LocalShell(NODE), FIRST)) as updates:
        yield updates


async def first_with(updates: AsyncIterator[NodeReport], key: str, value: str) -> NodeReport:
    """Return the next report in which a statistic has this value."""
    return await anext(report async for report in updates if report.stats[key] == value)


UUTILS_STDBUF = """#!/bin/sh
[ "$1" != --version ] || exec echo "stdbuf (uutils coreutils) 0.8.0"
mktemp -d -t .tmpXXXXXX >>"$NEWS.made"
shift
exec "$@"
"""
"""Like the stdbuf of uutils 0.8, this creates a temporary directory and then replaces itself (stdbuf.rs)."""


async def test_stdbuf_of_uutils_leaves_no_directory(
    quorum_pipe: Path, fetched: list[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "stdbuf").write_text(UUTILS_STDBUF)
    (tmp_path / "stdbuf").chmod(0o755)
    (tmp_path / "tmp").mkdir()
    monkeypatch.setenv("TMPDIR", str(tmp_path / "tmp"))
    made = tmp_path / "news.made"
    made.touch()
    async with reports() as updates:
        while len(made.read_text().split()) < 3 or any((tmp_path / "tmp").iterdir()):
            await anext(updates)
    await wait_until_gone(str(quorum_pipe))


async def test_quorum_change_triggers_status_query_and_stream_script_cleans_up(
    quorum_pipe: Path, fetched: list[str]
) -> None:
    async with reports() as updates:
        await first_with(updates, LATENCY, "777")
        before = len(fetched)
        with quorum_pipe.open("w") as pipe:
            pipe.write(NO_CHANGE)
            pipe.flush()
            while len(fetched) == before:
                await anext(updates)
            assert running(str(quorum_pipe))
    await wait_until_gone(str(quorum_pipe))


async def test_stream_reports_packet_loss_and_retransmits(quorum_pipe: Path, fetched: list[str]) -> None:
    async with reports() as updates:
        await first_with(updates, LATENCY, "777")
        write_statistics(quorum_pipe.parent / "stats", latency=800, pings=140, pongs=130, retransmits=5)
        report = await first_with(updates, LATENCY, "800")
        assert (report.stats[f"{LINK}.loss"], report.stats[RETRANSMITS]) == ("25", "5")
        assert report.is_routine


async def test_stream_reports_logged_link_failures_pauses_and_token_events(
    quorum_pipe: Path, fetched: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    logged = """corosync_journal() {
        while [ ! -e "$STATS.down" ]; do sleep 0.1; done
        echo "[KNET  ] link: host: 2 link: 0 is down"
        echo "[MAIN  ] Corosync main process was not scheduled (@1797743791150) for 2202.2109 ms (threshold …"
        echo "[TOTEM ] Token has not been received in 1237 ms"
        exec sleep 60
    }
    """
    monkeypatch.setattr(stream, "with_functions", lambda text: with_functions(f"{FAKE_FUNCTIONS}{logged}{text}"))
    async with reports() as updates:
        assert (await anext(updates)).stats[f"{LINK}.connected"] == "1"
        (quorum_pipe.parent / "stats.down").touch()
        report = await first_with(updates, f"{LINK}.connected", "0")
        assert not report.is_routine
        while report.late_token is None:
            report = await anext(updates)
        assert report.late_token[1] == 1.237
        assert last_pause(report.stats) == (1797743791150, 2.202)


@pytest.mark.parametrize("failure", ["PATH=/nowhere", "exit 2", "exec sleep 60"])
async def test_stream_ends_if_script_cannot_start(
    quorum_pipe: Path, fetched: list[str], monkeypatch: pytest.MonkeyPatch, failure: str
) -> None:
    monkeypatch.setattr(stream, "with_functions", lambda text: with_functions(f"{FAKE_FUNCTIONS}{failure}\n{text}"))
    monkeypatch.setattr(stream, "_START_TIMEOUT", 1.0)
    async with reports() as updates:
        assert [report async for report in updates] == []
    assert fetched == []


@pytest.mark.parametrize("script_body", ["echo; echo 'Quorum is not configured - cannot monitor'", "exit 1"])
async def test_stream_ends_if_quorum_cannot_be_monitored(
    quorum_pipe: Path, fetched: list[str], script_body: str
) -> None:
    write_tool(quorum_pipe, "corosync-quorumtool", script_body)
    write_tool(quorum_pipe, "corosync-cmapctl", FOLLOWS_UNTIL_ENDED)
    async with reports() as updates:
        async for _ in updates:
            assert len(running(f"{quorum_pipe}.cmap")) <= 2
    assert len(fetched) < 10
    await wait_until_gone(f"{quorum_pipe}.cmap")


async def test_repeated_daemon_exits_leak_no_processes(quorum_pipe: Path, fetched: list[str]) -> None:
    write_tool(quorum_pipe, "corosync-quorumtool", f"sleep 0.5; cat <<END\n{NO_CHANGE}END")
    write_tool(quorum_pipe, "corosync-cmapctl", FOLLOWS_UNTIL_ENDED)
    async with reports() as updates:
        while len(fetched) < 4:
            await anext(updates)
            assert len(running(f"{quorum_pipe}.cmap")) <= 2  # one follows the reloads, and one the token
    await wait_until_gone(f"{quorum_pipe}.cmap")


async def test_node_without_statistics_map_is_queried_for_each_sample(quorum_pipe: Path, fetched: list[str]) -> None:
    """corosync 2.x has no statistics map, whether or not a quorum device is installed."""
    write_tool(quorum_pipe, "corosync-qdevice", "exit 0")
    (quorum_pipe.parent / "stats").write_text("")
    async with reports() as updates:
        while len(fetched) < 4:
            await anext(updates)


DOWN = OutputSection("Failed to initialize the cmap API. Error CS_ERR_LIBRARY", 1)


class Nodes:
    """Fake connections to nodes that respond according to `states`: "up", "stopped" or "gone"."""

    def __init__(self, **states: str) -> None:
        self.states = states

    async def shell(self, name: str) -> Shell:
        if self.states[name] == "gone":
            raise NodeUnreachableError("no route to host", node=name, stage="connect")
        return ring_shell(name, lambda mark: framed(self._sections(name), mark))

    def _sections(self, name: str) -> dict[str, OutputSection]:
        if self.states[name] == "stopped":
            return {"version": sections_317()["version"], "cmap": DOWN, "quorumtool": DOWN}
        return sections_317()


async def follow(nodes: Nodes, script: dict[int, tuple[str, str]], until: str) -> tuple[list[Ring], list[RingEvent]]:
    """Watch until an event has the outline `until`. `script` maps a count of states to a (node, new state) change."""
    rings: list[Ring] = []
    events: list[RingEvent] = []
    async with (
        asyncio.timeout(20),
        aclosing(watch(nodes, ExpectedRing(tuple(nodes.states), {1: "node1"}), interval=0.05)) as updates,
    ):
        async for item in updates:
            if isinstance(item, RingEvent):
                events.append(item)
                if outline(item) == until:
                    break
                continue
            rings.append(item)
            if change := script.get(len(rings)):
                nodes.states[change[0]] = change[1]
    return rings, events


@pytest.mark.parametrize("is_routine", [True, False])
async def test_only_news_ends_the_wait_of_a_healthy_ring(monkeypatch: pytest.MonkeyPatch, is_routine: bool) -> None:
    async def push(shell, first, *callbacks):
        while True:
            await asyncio.sleep(0.01)
            yield replace(first, is_routine=is_routine)

    merge_views = ring_watch.merge_views
    monkeypatch.setattr(ring_watch, "merge_views", lambda *given: replace(merge_views(*given), healthy=True))
    monkeypatch.setattr(ring_watch, "pushed_reports", push)
    monkeypatch.setattr(ring_watch, "CALM_INTERVAL", 600.0)
    rings = []
    async with aclosing(watch(Nodes(node1="up"), ExpectedRing(("node1",)), interval=0.05)) as updates:
        with suppress(TimeoutError):
            async with asyncio.timeout(2 if is_routine else 20):
                while len(rings) < 10:
                    rings.append(await anext(updates))
    assert (len(rings) < 10) == is_routine


async def test_watch_reports_stopped_daemon() -> None:
    _, events = await follow(Nodes(node1="up"), {2: ("node1", "stopped")}, "corosync-stopped node1")
    assert [event.node for event in events] == ["node1"]


async def test_watch_keeps_last_status_of_lost_node_and_reconnects_to_the_node(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("corotui.monitor.events.tracker.ring_timers", lambda views: RingTimers())
    nodes = Nodes(node1="up", other="stopped")
    rings, events = await follow(nodes, {2: ("node1", "gone"), 5: ("node1", "up")}, "node-reachable node1")
    lost = next(ring for ring in rings if not ring.nodes[0].reachable)
    assert lost.nodes[0].members == ("node1", "n2")
    assert lost.nodes[0].error == "no route to host"
    assert not lost.healthy
    assert outlines(events) == ["node-unreachable node1", "node-reachable node1"]


async def test_first_state_reported_by_watch_includes_every_node() -> None:
    async with aclosing(watch(Nodes(node1="up", node2="gone"), ExpectedRing(("node1", "node2")))) as updates:
        first = await anext(updates)
    assert isinstance(first, Ring)
    assert [(node.name, node.reachable) for node in first.nodes] == [("node1", True), ("node2", False)]


async def test_watch_reports_first_state_without_waiting_for_hung_node(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ring_watch, "_FIRST_ANSWERS", 60.0)
    monkeypatch.setattr(ring_watch, "_LAST_ANSWERS", 0.01)

    class OneHangs(Nodes):
        async def shell(self, name: str) -> Shell:
            if name == "node3":
                await asyncio.Event().wait()
            return await super().shell(name)

    nodes = OneHangs(node1="up", node2="up")
    async with asyncio.timeout(20), aclosing(watch(nodes, ExpectedRing(("node1", "node2", "node3")))) as updates:
        first = await anext(updates)
    assert isinstance(first, Ring)
    assert [node.reachable for node in first.nodes] == [True, True, False]


async def test_change_between_two_watches_is_reported_if_they_share_a_change_tracker() -> None:
    nodes = Nodes(node1="up")
    known = ChangeTracker(patient=True)
    expected = ExpectedRing(("node1",), {1: "node1"})
    async with asyncio.timeout(20), aclosing(watch(nodes, expected, interval=0.05, changes=known)) as updates:
        await anext(updates)
        await anext(updates)  # resume the generator so that the tracker sees the first state
    nodes.states["node1"] = "stopped"
    async with asyncio.timeout(20), aclosing(watch(nodes, expected, interval=0.05, changes=known)) as updates:
        event = await anext(item async for item in updates if isinstance(item, RingEvent))
        assert outline(event) == "corosync-stopped node1"


async def test_closing_watch_ends_its_tasks() -> None:
    before = len(asyncio.all_tasks())
    async with aclosing(watch(Nodes(node1="up"), ExpectedRing(("node1",)))) as updates:
        await anext(updates)
        assert len(asyncio.all_tasks()) > before
    assert len(asyncio.all_tasks()) == before


async def test_unexpected_exception_in_poller_propagates_from_watch() -> None:
    class Broken:
        async def shell(self, name: str) -> Shell:
            raise ZeroDivisionError

    async with asyncio.timeout(20):
        updates = watch(Broken(), ExpectedRing(("node1",)), interval=0.05)
        with pytest.raises(ZeroDivisionError):
            async for _ in updates:
                pass


async def test_watch_without_nodes_raises() -> None:
    with pytest.raises(ValueError):
        await anext(watch(Nodes(), ExpectedRing(())))


class ThisMachine:
    """Fake connections that run every node's commands locally."""

    async def shell(self, name: str) -> Shell:
        return LocalShell(Node(name, "localhost"), uses_sudo=False)


async def test_follow_logs_yields_new_lines_and_cleans_up(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    journal = tmp_path / "journal"
    journal.write_text(f"{time.time() - 60:.6f} n1 corosync[7]:   [TOTEM ] Retransmit List: 5\n")
    (tmp_path / "journalctl").write_text(
        f"#!/bin/sh\ncase $* in *--version) exit ;; esac\nexec tail -n +1 -f {journal}\n"
    )
    (tmp_path / "journalctl").chmod(0o755)
    functions = f'PATH={tmp_path}:$PATH\ncorosync_journal() {{ "$@"; }}\n'
    monkeypatch.setattr(journal_stream, "_SCRIPT", functions + journal_stream._SCRIPT)
    names = ["node1"]
    async with asyncio.timeout(30), aclosing(journal_stream.follow_logs(ThisMachine(), lambda: names)) as lines:
        first = await anext(lines)
        assert (first.node, first.text) == ("node1", "[TOTEM ] Retransmit List: 5")
        with journal.open("a") as file:
            file.write(f"{time.time():.6f} n1 systemd[1]: Stopped corosync.service.\n")
        second = await anext(lines)
        assert second.text == "Stopped corosync.service."
        assert 50 < second.at - first.at < 90
        names.append("node2")
        assert (await anext(lines)).node == "node2", "a new node is followed too"
    await wait_until_gone(str(journal))


async def test_stream_ends_after_a_report_whose_tool_has_failed(quorum_pipe, monkeypatch) -> None:
    """No signal would follow the repair, so the node must be polled."""
    sections = {**sections_317(), "cmap": OutputSection("", 1), "stats": OutputSection("", 1)}

    async def fetch(shell: Shell, purpose: Purpose) -> NodeReport:
        return parse_report(shell.node, sections, 1.0)

    monkeypatch.setattr(stream, "fetch_report", fetch)
    async with reports() as updates:
        received = [report async for report in updates]
    assert received[-1].gaps
    await wait_until_gone(str(quorum_pipe))
