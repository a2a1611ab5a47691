"""The Ring step: the ring as it was, what nodes log, and rings of a hundred nodes."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from corotui.cluster.finding import Severity
from corotui.cluster.phrasing import format_clock
from corotui.console.render.ring import render_matrix, render_ring
from corotui.console.style import DARK, StyleContext
from corotui.directory import Directory
from corotui.ring.expected import ExpectedRing
from corotui.ring.history.legacy import legacy_event
from corotui.ring.history.store import CELLS, HistoryEntry, RingHistory, Watched, look_back, make_sample
from corotui.ring.log import KEPT, MergedLog
from corotui.ring.membership import merge_views
from corotui.ring.model import LinkView, LoggedLine, NodeView, Ring
from corotui.ring.ready import Need
from corotui.workflow.state import Step, WorkflowState
from tests.support import console_states
from tests.support.open_console import Console, console
from tests.support.ring_outputs import node_view
from tests.support.states import NOW

NAMES = ("node1", "node2", "node3")
EXPECTED = ExpectedRing(NAMES)
HOUR = 3600.0
LEFT, JOINED = NOW - 5 * HOUR, NOW - 4 * HOUR


@pytest.fixture
def directory(tmp_path: Path) -> Directory:
    """A ring that was watched from 6 to 3 hours ago; node3 was lost and came back meanwhile."""
    made = Directory.create(tmp_path / "db", "db")
    samples = []
    for at, members in ((NOW - 6 * HOUR, NAMES), (LEFT, NAMES[:2]), (JOINED, NAMES), (NOW - 3 * HOUR, NAMES)):
        views = [node_view(name, members, taken_at=at, running=name in members) for name in NAMES]
        samples.append(make_sample(merge_views(views, EXPECTED), EXPECTED, at))
    events = (
        legacy_event(LEFT, "node3 lost (no leave message)", Severity.WARNING, "node3", "2 members, quorum kept"),
        legacy_event(JOINED, "node3 joined", Severity.INFO, "node3", "ring 1.a, 3 members"),
    )
    with RingHistory(made) as history:
        history.write(HistoryEntry(Watched(NOW - 6 * HOUR, NOW - 3 * HOUR, NOW - 3 * HOUR), tuple(samples), events))
    return made


def state(directory: Directory) -> WorkflowState:
    return replace(console_states.ring(), directory=str(directory.path), ring_events=())


async def looked(it: Console, *keys: str) -> str:
    """The screen after keys that read the history."""
    await it.press(*keys)
    await it.session.background.join()
    await it.settle()
    return it.words


async def test_keys_go_back_and_on_through_the_changes(directory: Directory) -> None:
    async with console(state(directory)) as it:
        assert "THE PAST" not in it.words
        assert f"THE PAST: {format_clock(JOINED)}, 4 h ago" in await looked(it, "<")
        earlier = await looked(it, "<")
        assert f"THE PAST: {format_clock(LEFT)}, 5 h ago" in earlier
        assert "node3 lost (no leave message)" in earlier
        assert "node3 joined" not in earlier
        assert it.lines[0].endswith("quorate, 3 of 3 members ")  # the top line is the present
        assert "no other change" in await looked(it, "<")
        assert format_clock(JOINED) in await looked(it, ">")
        assert "THE PAST" not in await looked(it, "escape")
        assert it.step == "ring"


async def test_what_changes_nodes_is_of_the_present_only(directory: Directory) -> None:
    async with console(state(directory)) as it:
        await looked(it, "<")
        before = it.did
        await it.press("R", "s", "U")
        assert it.did == before


async def test_enter_on_a_change_shows_the_ring_of_then(directory: Directory) -> None:
    events = (legacy_event(LEFT, "node3 lost (no leave message)", Severity.WARNING, "node3"),)
    async with console(replace(state(directory), ring_events=events), (120, 40)) as it:
        assert f"THE PAST: {format_clock(LEFT)}" in await looked(it, "end", "enter")


async def test_a_ring_of_which_nobody_was_heard_has_no_age(directory: Directory) -> None:
    silent = merge_views([node_view(name, reachable=False, taken_at=0.0) for name in NAMES], EXPECTED)
    async with console(replace(state(directory), ring=silent)) as it:
        assert it.lines[0].endswith("no node has answered yet ")


async def test_a_typed_time(directory: Directory, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("corotui.console.command_line.time.time", lambda: NOW)
    async with console(state(directory)) as it:
        typed = ("colon", *"at 210m", "enter")
        assert f"THE PAST: {format_clock(NOW - 3.5 * HOUR)}, 3 h ago" in await looked(it, *typed)
        assert "THE PAST" in await looked(it, "escape", "o", *typed), "a log is shown no more"
        assert "'noon' is no time." in await looked(it, "colon", *"at noon", "enter")


def test_the_time_line_tells_changes_silence_and_gaps_apart(directory: Directory) -> None:
    moment = look_back(directory, JOINED, NOW)
    line = moment.line
    assert line.marks[line.cell_of(LEFT, CELLS)] is Severity.WARNING
    assert line.marks[line.cell_of(JOINED, CELLS)] is Severity.INFO
    assert line.marks[line.cell_of(NOW - 4.5 * HOUR, CELLS)] is Severity.OK
    assert line.marks[line.cell_of(NOW - 8 * HOUR, CELLS)] is None
    assert line.marks[line.cell_of(NOW - 1 * HOUR, CELLS)] is None


def test_a_time_before_the_first_look_is_not_known(directory: Directory) -> None:
    assert look_back(directory, NOW - 9 * HOUR, NOW) is None
    assert look_back(directory, LEFT, NOW, changes=-1) is None


LOG = (
    LoggedLine(NOW - 5, "node1", "[TOTEM ] A processor failed, forming new configuration."),
    LoggedLine(NOW - 9, "node2", "[KNET  ] link: host: 3 link: 0 is down"),
    LoggedLine(NOW - 1, "node2", "[QUORUM] Members[2]: 1 2"),
)


async def test_the_logs_of_all_nodes_are_on_one_time_axis_and_explained() -> None:
    async with console(console_states.ring(), (100, 30)) as it:
        it.workflow.log = LOG
        await it.press("o")
        await it.until(lambda: "Members[2]" in it.words)
        order = [line for line in it.lines if "[" in line and "node" in line]
        assert [next(word for word in ("Members", "failed", "is down") if word in line) for line in order] == [
            "Members",
            "failed",
            "is down",
        ]
        await it.press("down", "enter")
        assert "token" in it.words
        await it.press("q", "slash", *"link:", "enter")
        assert "is down" in it.words
        assert "Members[2]" not in it.words
        await it.press("escape", "escape")
        assert "to →" in it.words


@pytest.mark.parametrize("size", [(80, 24), (100, 30)])
async def test_enter_on_a_node_shows_its_links_and_its_own_log(size: tuple[int, int]) -> None:
    async with console(console_states.ring(), size) as it:
        it.workflow.log = LOG
        await it.press("down", "enter")
        await it.until(lambda: "Members[2]" in it.words)
        assert "A processor failed" not in it.words
        assert "messages sent again" in it.words
        assert "mtu downs" in it.words  # the last columns
        assert "1 of 3 votes" in it.words


async def test_latency_and_loss_of_a_node_over_the_chosen_span(tmp_path: Path) -> None:
    directory = Directory.create(tmp_path / "db", "db")
    views = [node_view(name) for name in NAMES]
    lossy = [replace(view, links=tuple(replace(link, latency=900, loss=40) for link in view.links)) for view in views]
    samples = tuple(
        make_sample(merge_views(seen, EXPECTED), EXPECTED, NOW - age)
        for age, seen in ((1000, views), (500, lossy), (400, views), (100, views), (5, views))
    )
    with RingHistory(directory) as history:
        history.write(HistoryEntry(Watched(NOW - 1000, NOW, NOW), samples, ()))
    async with console(replace(console_states.ring(), directory=str(directory.path)), (140, 30)) as it:
        await it.press("down", "enter")
        await it.until(lambda: "█" in it.words)
        assert "▇▇" in it.words  # 40 % lost
        await it.press("c")
        await it.until(lambda: "hour" in it.words)


def test_a_log_keeps_the_newest_lines() -> None:
    log = MergedLog()
    for number in range(KEPT + 10):
        log.add(LoggedLine(float(-number if number % 2 else number), "node1", "x"))
    assert len(log.lines) == KEPT
    assert log.lines == sorted(log.lines, key=lambda line: line.at)
    assert log.lines[-1].at == KEPT + 8


CONTEXT = StyleContext(DARK, lambda: NOW).render_context(120)
HUNDRED = tuple(f"node{number}" for number in range(1, 101))


def view(name: str, **values: object) -> NodeView:
    links = tuple(
        LinkView(link, peer, peer != "node2" or link == 0, latency=100 + link, down_count=1)
        for peer in HUNDRED
        if peer != name
        for link in (0, 1)
    )
    held: dict[str, Any] = {"running": True, "quorate": True, "members": HUNDRED, "links": links, **values}
    return NodeView(name, reachable=True, taken_at=NOW, **held)


def large_ring() -> Ring:
    """A hundred nodes; the last one has lost quorum."""
    views = [view(name) for name in HUNDRED[:-1]] + [view(HUNDRED[-1], quorate=False, members=(HUNDRED[-1],))]
    return merge_views(views, ExpectedRing(HUNDRED))


def text(ring: Ring) -> list[str]:
    return [row.line.plain for row in render_ring(ring, (), {}, CONTEXT)]


def test_a_large_ring_has_few_rows_and_those_that_lack_something_first() -> None:
    lines = text(large_ring())
    rows = [line for line in lines if line.startswith("node")]
    assert len(rows) == 32
    assert rows[0].startswith("node100 ")
    assert any("has no quorum; its members are node100" in line for line in lines)
    assert "197 of 198 up, not node2 link 1" in rows[1]
    assert any("68 more nodes reported, and not shown here" in line for line in lines)


@pytest.mark.parametrize(("count", "heads"), [(3, "node1      node2 "), (4, "node1  node2 "), (7, "de1  de2 ")])
def test_columns_show_as_much_of_a_name_as_fits(count: int, heads: str) -> None:
    ring = merge_views([view(name) for name in HUNDRED[:count]], ExpectedRing(HUNDRED[:count]))
    head = render_matrix(ring, replace(CONTEXT, width=61))[0].line.plain
    assert head.removeprefix("to →").lstrip().startswith(heads)


async def test_enter_makes_a_ring_ready_for_the_next_corosync(directory: Directory) -> None:
    plain = b"totem {\n    version: 2\n    transport: knet\n}\n"
    views = [replace(node_view(name), settings={"totem.transport": "knet"}) for name in NAMES]
    async with console(replace(state(directory), conf=plain, ring=merge_views(views, EXPECTED))) as it:
        assert "needs encryption" in it.words
        while it.session.screen.pane.selected is not Need.ENCRYPTION:
            await it.press("down")
        await it.press("enter")
        assert b"crypto_cipher: aes256" in (it.session.state.conf or b"")
        assert it.session.state.step is Step.ROLLOUT
    encrypted = {"totem.crypto_cipher": "aes256", "totem.crypto_hash": "sha256"}
    views = [replace(view, settings=encrypted) for view in views]
    async with console(replace(state(directory), ring=merge_views(views, EXPECTED))) as it:
        assert "It is ready for corosync 3.2" in it.words


async def test_what_another_process_begins_later_is_shown_too(
    directory: Directory, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("corotui.console.session._LOOK_FOR_OTHERS", 0.01)
    async with console(state(directory)) as it:
        for _ in range(5):
            await it.settle()
        assert it.did.count("follow") == 1
        with directory.lock("rollout"):
            await it.until(lambda: it.did.count("follow") > 1)
