"""What a node tells by itself, and the watch and the log that live on it.

The node's part runs on this machine, with stand-ins for corosync's tools.
"""

from __future__ import annotations

import asyncio
import os
import time
from collections.abc import AsyncIterator, Iterator
from contextlib import aclosing, asynccontextmanager
from pathlib import Path

import pytest

from corotui.cluster.events import Purpose
from corotui.cluster.model import Node
from corotui.errors import NodeUnreachableError
from corotui.ring import log, stream
from corotui.ring import watch as ring_watch
from corotui.ring.events import ChangeTracker
from corotui.ring.expected import ExpectedRing
from corotui.ring.links import RingTimers
from corotui.ring.model import Ring, RingEvent
from corotui.ring.node_report import NodeReport, parse_report
from corotui.ring.tools import last_pause
from corotui.ring.watch import watch
from corotui.ssh.local import LocalShell
from corotui.ssh.remote_script import OutputSection, with_functions
from corotui.ssh.shell import Shell
from tests.support.changing_rings import outline, outlines
from tests.support.ring_outputs import framed, ring_shell, sections_317
from tests.support.ssh.processes import running, wait_until_gone

LINK = "stats.knet.node2.link0"
LATENCY = f"{LINK}.latency_ave"
RESENT = "stats.srp.mcast_retx"
NODE = Node("node1", "localhost")
FIRST = parse_report("node1", sections_317(), 0.0)
NO_CHANGE = sections_317()["quorumtool"].text + "\n\n"
STAND_INS = {
    "corosync-quorumtool": f'cat <<END\n{NO_CHANGE}END\nexec cat "$NEWS"\n',
    "corosync-cmapctl": 'case $* in -m*) exec cat "$STATS" ;; *) exec cat ;; esac',
}
DAEMONS = "daemon_pids() { echo 1; }\ncorosync_journal() { exec sleep 60; }\n"


def write_statistics(path: Path, *, latency: int, pings: int = 100, pongs: int = 100, resent: int = 0) -> None:
    """What corosync-cmapctl says from now on."""
    values = {f"{LINK}.connected": 1, LATENCY: latency, f"{LINK}.tx_ping_packets": pings, RESENT: resent}
    lines = [f"{key} (u32) = {value}\n" for key, value in {**values, f"{LINK}.rx_pong_packets": pongs}.items()]
    path.with_suffix(".new").write_text("".join(lines))
    path.with_suffix(".new").rename(path)


FOLLOWS_UNTIL_ENDED = 'case $* in *-t*) exec tail -f /dev/null "$NEWS.cmap" ;; *) exec cat "$STATS" ;; esac'


def write_tool(news: Path, name: str, text: str) -> None:
    """Puts a stand-in for a tool beside the pipe. Its daemon runs, whatever /proc/net/unix says."""
    for tool, script in {name: text, "grep": "exit 0"}.items():
        (news.parent / tool).write_text(f"#!/bin/sh\n{script}\n")
        (news.parent / tool).chmod(0o755)


@pytest.fixture
def news(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """A pipe whose lines the quorumtool of this machine prints. Its daemon runs, and signs of life come each second."""
    for name, text in STAND_INS.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{text}")
        (tmp_path / name).chmod(0o755)
    pipe = tmp_path / "news"
    os.mkfifo(pipe)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setenv("NEWS", str(pipe))
    monkeypatch.setenv("STATS", str(tmp_path / "stats"))
    write_statistics(tmp_path / "stats", latency=777)
    monkeypatch.setattr(stream, "with_functions", lambda text: with_functions(f"{DAEMONS}{text}"))
    monkeypatch.setattr(stream, "BEAT", 1)
    monkeypatch.setattr(stream, "SAMPLE", 1)
    stream.node_part.cache_clear()
    yield pipe
    stream.node_part.cache_clear()


@pytest.fixture
def asked(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """The nodes that were asked for a report, one for each time."""
    nodes: list[str] = []

    async def fetch(shell: Shell, purpose: Purpose) -> NodeReport:
        nodes.append(shell.node)
        return parse_report(shell.node, sections_317(), float(len(nodes)))

    monkeypatch.setattr(stream, "fetch_report", fetch)
    return nodes


@asynccontextmanager
async def reports() -> AsyncIterator[AsyncIterator[NodeReport]]:
    async with asyncio.timeout(30), aclosing(stream.pushed_reports(LocalShell(NODE), FIRST)) as happening:
        yield happening


async def first_with(happening: AsyncIterator[NodeReport], key: str, value: str) -> NodeReport:
    """The next report in which a statistic has this value."""
    return await anext(report async for report in happening if report.stats[key] == value)


async def test_a_node_tells_changes_and_latencies_and_leaves_nothing_behind(news: Path, asked: list[str]) -> None:
    async with reports() as happening:
        await first_with(happening, LATENCY, "777")
        before = len(asked)
        with news.open("w") as pipe:
            pipe.write(NO_CHANGE)
            pipe.flush()
            while len(asked) == before:
                await anext(happening)
            assert running(str(news))
    await wait_until_gone(str(news))


async def test_a_node_tells_what_its_links_measure(news: Path, asked: list[str]) -> None:
    async with reports() as happening:
        await first_with(happening, LATENCY, "777")
        write_statistics(news.parent / "stats", latency=800, pings=140, pongs=130, resent=5)
        report = await first_with(happening, LATENCY, "800")
        assert (report.stats[f"{LINK}.loss"], report.stats[RESENT]) == ("25", "5")


async def test_a_link_that_the_log_tells_of_is_down_before_the_report_says_it(
    news: Path, asked: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    logged = """corosync_journal() {
        while [ ! -e "$STATS.down" ]; do sleep 0.1; done
        echo "[KNET  ] link: host: 2 link: 0 is down"
        echo "[MAIN  ] Corosync main process was not scheduled (@1797743791150) for 2202.2109 ms (threshold …"
        echo "[TOTEM ] Token has not been received in 1237 ms"
        exec sleep 60
    }
    """
    monkeypatch.setattr(stream, "with_functions", lambda text: with_functions(f"{DAEMONS}{logged}{text}"))
    async with reports() as happening:
        assert (await anext(happening)).stats[f"{LINK}.connected"] == "1"
        (news.parent / "stats.down").touch()
        report = await first_with(happening, f"{LINK}.connected", "0")
        while report.late_token is None:
            report = await anext(happening)
        assert report.late_token[1] == 1.237
        assert last_pause(report.stats) == (1797743791150, 2.202)


@pytest.mark.parametrize("trouble", ["PATH=/nowhere", "exit 2", "exec sleep 60"])
async def test_a_node_that_cannot_tell_is_left_to_be_polled(
    news: Path, asked: list[str], monkeypatch: pytest.MonkeyPatch, trouble: str
) -> None:
    monkeypatch.setattr(stream, "with_functions", lambda text: with_functions(f"{DAEMONS}{trouble}\n{text}"))
    monkeypatch.setattr(stream, "_START", 1.0)
    async with reports() as happening:
        assert [report async for report in happening] == []
    assert asked == []


@pytest.mark.parametrize("answer", ["echo; echo 'Quorum is not configured - cannot monitor'", "exit 1"])
async def test_a_node_whose_corosync_tells_no_quorum_is_left_to_be_polled(
    news: Path, asked: list[str], answer: str
) -> None:
    write_tool(news, "corosync-quorumtool", answer)
    write_tool(news, "corosync-cmapctl", FOLLOWS_UNTIL_ENDED)
    async with reports() as happening:
        async for _ in happening:
            assert len(running(f"{news}.cmap")) <= 1
    assert len(asked) < 10
    await wait_until_gone(f"{news}.cmap")


async def test_a_daemon_that_ends_again_and_again_leaves_no_tool_behind(news: Path, asked: list[str]) -> None:
    write_tool(news, "corosync-quorumtool", f"sleep 0.5; cat <<END\n{NO_CHANGE}END")
    write_tool(news, "corosync-cmapctl", FOLLOWS_UNTIL_ENDED)
    async with reports() as happening:
        while len(asked) < 4:
            await anext(happening)
            assert len(running(f"{news}.cmap")) <= 1
    await wait_until_gone(f"{news}.cmap")


async def test_a_node_without_statistics_is_asked_with_each_sample(news: Path, asked: list[str]) -> None:
    """2.x has none, and a quorum device there is no reason to trust them."""
    write_tool(news, "corosync-qdevice", "exit 0")
    (news.parent / "stats").write_text("")
    async with reports() as happening:
        while len(asked) < 4:
            await anext(happening)


DOWN = OutputSection("Failed to initialize the cmap API. Error CS_ERR_LIBRARY", 1)


class Nodes:
    """A Source whose nodes answer what `states` says now: "up", "stopped" or "gone"."""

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
    """Follows until an event with that outline; `script`: number of rings seen -> (node, new state)."""
    rings: list[Ring] = []
    events: list[RingEvent] = []
    async with (
        asyncio.timeout(20),
        aclosing(watch(nodes, ExpectedRing(tuple(nodes.states), {1: "node1"}), interval=0.05)) as happening,
    ):
        async for item in happening:
            if isinstance(item, RingEvent):
                events.append(item)
                if outline(item) == until:
                    break
                continue
            rings.append(item)
            if change := script.get(len(rings)):
                nodes.states[change[0]] = change[1]
    return rings, events


async def test_a_stopped_daemon_is_reported() -> None:
    _, events = await follow(Nodes(node1="up"), {2: ("node1", "stopped")}, "corosync-stopped node1")
    assert [event.node for event in events] == ["node1"]


async def test_a_lost_node_keeps_its_last_view_and_comes_back(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("corotui.ring.events.ring_timers", lambda views: RingTimers())
    nodes = Nodes(node1="up", other="stopped")
    rings, events = await follow(nodes, {2: ("node1", "gone"), 5: ("node1", "up")}, "node-reachable node1")
    lost = next(ring for ring in rings if not ring.nodes[0].reachable)
    assert lost.nodes[0].members == ("node1", "n2")
    assert lost.nodes[0].error == "no route to host"
    assert not lost.healthy
    assert outlines(events) == ["node-unreachable node1", "node-reachable node1"]


async def test_the_first_ring_holds_every_node() -> None:
    async with aclosing(watch(Nodes(node1="up", node2="gone"), ExpectedRing(("node1", "node2")))) as happening:
        first = await anext(happening)
    assert isinstance(first, Ring)
    assert [(node.name, node.reachable) for node in first.nodes] == [("node1", True), ("node2", False)]


async def test_the_first_ring_does_not_wait_for_a_node_that_hangs(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ring_watch, "_FIRST_ANSWERS", 60.0)
    monkeypatch.setattr(ring_watch, "_LAST_ANSWERS", 0.01)

    class OneHangs(Nodes):
        async def shell(self, name: str) -> Shell:
            if name == "node3":
                await asyncio.Event().wait()
            return await super().shell(name)

    nodes = OneHangs(node1="up", node2="up")
    async with asyncio.timeout(20), aclosing(watch(nodes, ExpectedRing(("node1", "node2", "node3")))) as happening:
        first = await anext(happening)
    assert isinstance(first, Ring)
    assert [node.reachable for node in first.nodes] == [True, True, False]


async def test_what_changes_between_two_watches_is_told() -> None:
    nodes, known = Nodes(node1="up"), ChangeTracker(patient=True)
    expected = ExpectedRing(("node1",), {1: "node1"})
    async with asyncio.timeout(20), aclosing(watch(nodes, expected, interval=0.05, changes=known)) as happening:
        await anext(happening)
        await anext(happening)  # the first ring is compared with none
    nodes.states["node1"] = "stopped"
    async with asyncio.timeout(20), aclosing(watch(nodes, expected, interval=0.05, changes=known)) as happening:
        assert (
            await anext(item.text async for item in happening if isinstance(item, RingEvent))
            == "corosync stopped on node1"
        )


async def test_closing_ends_the_tasks() -> None:
    before = len(asyncio.all_tasks())
    async with aclosing(watch(Nodes(node1="up"), ExpectedRing(("node1",)))) as happening:
        await anext(happening)
        assert len(asyncio.all_tasks()) > before
    assert len(asyncio.all_tasks()) == before


async def test_a_defect_is_raised() -> None:
    class Broken:
        async def shell(self, name: str) -> Shell:
            raise ZeroDivisionError

    async with asyncio.timeout(20):
        happening = watch(Broken(), ExpectedRing(("node1",)), interval=0.05)
        with pytest.raises(ZeroDivisionError):
            async for _ in happening:
                pass


async def test_nothing_to_watch() -> None:
    with pytest.raises(ValueError):
        await anext(watch(Nodes(), ExpectedRing(())))


class ThisMachine:
    """Every node is this machine."""

    async def shell(self, name: str) -> Shell:
        return LocalShell(Node(name, "localhost"))


async def test_lines_come_as_they_are_logged_and_nothing_is_left_behind(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    journal = tmp_path / "journal"
    journal.write_text(f"{time.time() - 60:.6f} n1 corosync[7]:   [TOTEM ] Retransmit List: 5\n")
    (tmp_path / "journalctl").write_text(f"#!/bin/sh\nexec tail -n +1 -f {journal}\n")
    (tmp_path / "journalctl").chmod(0o755)
    monkeypatch.setattr(
        log, "with_functions", lambda text: f'PATH={tmp_path}:$PATH\ncorosync_journal() {{ "$@"; }}\n{text}'
    )
    names = ["node1"]
    async with asyncio.timeout(30), aclosing(log.follow_logs(ThisMachine(), lambda: names)) as lines:
        first = await anext(lines)
        assert (first.node, first.text) == ("node1", "[TOTEM ] Retransmit List: 5")
        with journal.open("a") as file:
            file.write(f"{time.time():.6f} n1 systemd[1]: Stopped corosync.service.\n")
        second = await anext(lines)
        assert second.text == "Stopped corosync.service."
        assert 50 < second.at - first.at < 90
        names.append("node2")
        assert (await anext(lines)).node == "node2", "it joined"
    await wait_until_gone(str(journal))
