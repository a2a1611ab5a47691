"""The Ring screen: past states, node logs, and clusters of 100 nodes."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from corotui.cluster.finding import Severity
from corotui.cluster.phrasing import format_clock, format_datetime
from corotui.console.style import StyleContext
from corotui.console.themes import DARK
from corotui.directory.directory import Directory
from corotui.logs.model import LogLine
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.history.legacy import legacy_event
from corotui.monitor.history.store import (
    HistoryEntry,
    RingHistory,
    Watched,
    adjacent_event,
    load_past_ring,
    make_sample,
)
from corotui.monitor.journal_stream import MAX_LOG_LINES, MergedLog
from corotui.monitor.membership import merge_views
from corotui.monitor.model import LinkView, NodeView, Ring
from corotui.monitor.ready import Need
from corotui.views.ring import render_matrix, render_ring
from corotui.workflow.state import Step, WorkflowState
from tests.support import console_states, overviews
from tests.support.open_console import Console, console
from tests.support.ring_outputs import node_view
from tests.support.stability import paused, with_past
from tests.support.states import NOW

NAMES = ("node1", "node2", "node3")
EXPECTED = ExpectedRing(NAMES)
HOUR = 3600.0
LEFT = NOW - 5 * HOUR
JOINED = NOW - 4 * HOUR


@pytest.fixture
def directory(tmp_path: Path) -> Directory:
    """A cluster that was monitored from 6 to 3 hours ago, during which node3 was lost and rejoined."""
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


@asynccontextmanager
async def ring_screen(state: WorkflowState, size: tuple[int, int] = (80, 24)) -> AsyncIterator[Console]:
    async with console(state, size) as ui:
        await ui.press("2")
        yield ui


def state(directory: Directory) -> WorkflowState:
    return replace(console_states.ring(), directory=str(directory.path), ring_events=())


async def press_and_read(ui: Console, *keys: str) -> str:
    """Press keys that read the history, and return the resulting screen."""
    await ui.press(*keys)
    await ui.session.background.join()
    await ui.settle()
    return ui.words


async def test_history_keys_move_between_events(directory: Directory) -> None:
    async with ring_screen(state(directory)) as ui:
        assert "The state at" not in ui.words
        assert f"The state at {format_datetime(JOINED)}, 4 h ago" in await press_and_read(ui, "<")
        earlier = await press_and_read(ui, "<")
        assert f"The state at {format_datetime(LEFT)}, 5 h ago" in earlier
        assert "node3 lost (no leave message)" in earlier
        assert "node3 joined" not in earlier
        assert ui.lines[0].endswith("quorate, 3 of 3 members ")  # the header shows the present
        assert "no more events" in await press_and_read(ui, "<")
        assert format_clock(JOINED) in await press_and_read(ui, ">")
        assert "The state at" not in await press_and_read(ui, "escape")
        assert ui.step == "ring"


async def test_keys_for_disruptive_actions_are_disabled_while_a_past_cluster_state_is_shown(
    directory: Directory,
) -> None:
    async with ring_screen(state(directory)) as ui:
        await press_and_read(ui, "<")
        before = ui.called
        await ui.press("R", "s", "U")
        assert ui.called == before


async def test_enter_on_an_event_shows_the_state_at_that_time(directory: Directory) -> None:
    events = (legacy_event(LEFT, "node3 lost (no leave message)", Severity.WARNING, "node3"),)
    async with ring_screen(replace(state(directory), ring_events=events), (120, 40)) as ui:
        assert f"The state at {format_datetime(LEFT)}" in await press_and_read(ui, "end", "enter")


async def test_header_shows_no_age_if_no_node_has_responded(directory: Directory) -> None:
    silent = merge_views([node_view(name, reachable=False, taken_at=0.0) for name in NAMES], EXPECTED)
    async with ring_screen(replace(state(directory), ring=silent)) as ui:
        assert ui.lines[0].endswith("no node has responded yet ")


async def test_at_command_shows_the_state_at_a_typed_time(
    directory: Directory, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("corotui.console.command_line.time.time", lambda: NOW)
    async with ring_screen(state(directory)) as ui:
        typed = ("colon", *"at 210m", "enter")
        assert f"The state at {format_datetime(NOW - 3.5 * HOUR)}, 3 h ago" in await press_and_read(ui, *typed)
        assert "The state at" in await press_and_read(ui, "escape", "o", *typed), "the past state replaces the log"
        assert "'noon'" in await press_and_read(ui, "colon", *"at noon", "enter")


async def test_cursor_selects_a_token_loss_and_enter_opens_its_incident(directory: Directory) -> None:
    pause, loss = paused("node2", NOW - 600)
    unstable = replace(state(directory), ring=with_past(state(directory).ring, NOW, pause, loss))
    async with ring_screen(unstable) as ui:
        assert "unstable" in ui.lines[0]
        assert f"{format_clock(loss.at)} ! the token was lost" in await press_and_read(ui, "<")
        lane = next(line for line in ui.lines if "✗━" in line)
        assert lane.split()[1] == "node2"
        assert next(line for line in ui.lines if "▲" in line).index("▲") == lane.index("✗")
        await ui.press("enter")
        assert ui.pane.heading == "Incidents"
        await ui.press("escape")
        assert ui.pane.heading == "Ring"


def test_no_state_is_shown_for_a_time_before_the_first_sample(directory: Directory) -> None:
    assert load_past_ring(directory, NOW - 9 * HOUR, NOW) is None
    assert adjacent_event(directory, LEFT, back=True) is None


LOG = (
    LogLine(NOW - 5, "node1", "corosync", "[TOTEM ] A processor failed, forming new configuration."),
    LogLine(NOW - 9, "node2", "corosync", "[KNET  ] link: host: 3 link: 0 is down"),
    LogLine(NOW - 1, "node2", "corosync", "[QUORUM] Members[2]: 1 2"),
)


async def test_matrix_gets_its_heading_back_when_there_is_room_again() -> None:
    async with ring_screen(overviews.unstable(), (160, 48)) as ui:
        await ui.pilot.resize_terminal(80, 24)  # the other panels are laid out later, and leave one line at first
        await ui.settle()
        await ui.pilot.pause(0.5)
        assert "to →" in ui.words


async def test_merged_log_is_sorted_explained_and_filtered() -> None:
    async with ring_screen(console_states.ring(), (100, 30)) as ui:
        ui.workflow.log = LOG
        await ui.press("o")
        await ui.click("Corosync and Pacemaker")
        await ui.until(lambda: "Members[2]" in ui.words)
        order = [line for line in ui.lines if "corosync" in line and "node" in line]
        assert all(line.index("corosync") > line.index("node") + len("node1 A") for line in order), "the source is last"
        assert [next(word for word in ("Members", "failed", "is down") if word in line) for line in order] == [
            "is down",
            "failed",
            "Members",
        ]
        await ui.press("up", "enter")
        assert "token" in ui.words
        await ui.press("q", "slash", *"link:", "enter")
        assert "is down" in ui.words
        assert "Members[2]" not in ui.words
        await ui.press("escape", "escape")
        assert "to →" in ui.words


@pytest.mark.parametrize("size", [(80, 24), (100, 30)])
async def test_enter_on_a_node_shows_its_links_and_its_own_log(size: tuple[int, int]) -> None:
    async with ring_screen(console_states.ring(), size) as ui:
        ui.workflow.log = LOG
        await ui.press("down", "enter")
        await ui.until(lambda: "Members[2]" in ui.words)
        assert "A processor failed" not in ui.words
        assert "messages retransmitted" in ui.words
        assert "mtu downs" in ui.words  # the last columns
        assert "1 of 3 votes" in ui.words


async def test_node_details_graph_latency_and_loss_over_the_chosen_span(tmp_path: Path) -> None:
    directory = Directory.create(tmp_path / "db", "db")
    views = [node_view(name) for name in NAMES]
    lossy = [replace(view, links=tuple(replace(link, latency=900, loss=40) for link in view.links)) for view in views]
    samples = tuple(
        make_sample(merge_views(seen, EXPECTED), EXPECTED, NOW - age)
        for age, seen in ((1000, views), (500, lossy), (400, views), (100, views), (5, views))
    )
    with RingHistory(directory) as history:
        history.write(HistoryEntry(Watched(NOW - 1000, NOW, NOW), samples, ()))
    async with ring_screen(replace(console_states.ring(), directory=str(directory.path)), (140, 30)) as ui:
        await ui.press("c", "down", "enter")
        await ui.until(lambda: "█" in ui.words)
        assert "▁ ▇▁" in ui.words  # 40 % lost
        await ui.press("c")
        await ui.until(lambda: "c week" in ui.words)


def test_merged_log_keeps_the_newest_lines() -> None:
    log = MergedLog()
    for number in range(MAX_LOG_LINES + 10):
        log.add(LogLine(float(-number if number % 2 else number), "node1", "corosync", "x"))
    assert len(log.lines) == MAX_LOG_LINES
    assert log.lines == sorted(log.lines, key=lambda line: line.at)
    assert log.lines[-1].at == MAX_LOG_LINES + 8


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
    """Return a cluster of 100 nodes in which the last node has lost quorum."""
    views = [view(name) for name in HUNDRED[:-1]] + [view(HUNDRED[-1], quorate=False, members=(HUNDRED[-1],))]
    return merge_views(views, ExpectedRing(HUNDRED))


def text(ring: Ring) -> list[str]:
    return [row.line.plain for row in render_ring(ring, (), CONTEXT)]


def test_large_cluster_shows_32_rows_with_problems_first() -> None:
    lines = text(large_ring())
    rows = [line for line in lines if line.startswith("node")]
    assert len(rows) == 32
    assert rows[0].startswith("node100 ")
    assert any("no quorum; members: node100" in line for line in lines)
    assert "197 of 198 up; down: node2 link 1" in rows[1]
    assert any("68 more nodes not shown" in line for line in lines)


@pytest.mark.parametrize(("count", "heads"), [(3, "node1      node2 "), (4, "node1  node2 "), (7, "…e1  …e2 ")])
def test_link_matrix_column_headers_show_as_much_of_each_node_name_as_fits(count: int, heads: str) -> None:
    ring = merge_views([view(name) for name in HUNDRED[:count]], ExpectedRing(HUNDRED[:count]))
    head = render_matrix(ring, replace(CONTEXT, width=61))[0].line.plain
    assert head.removeprefix("to →").lstrip().startswith(heads)


@pytest.mark.parametrize("prefix", ["10.77.2.3", "ip-10-77-2-1"])
def test_link_matrix_shows_long_names_whole_if_they_fit(prefix: str) -> None:
    names = tuple(f"{prefix}{number}" for number in (1, 2, 3))
    ring = merge_views([view(name) for name in names], ExpectedRing(names))
    head = render_matrix(ring, replace(CONTEXT, width=78))[0].line.plain
    assert tuple(head.split()[2:5]) == names


async def test_enter_prepares_the_configuration_for_corosync_3_2(directory: Directory) -> None:
    plain = b"totem {\n    version: 2\n    transport: knet\n}\n"
    views = [replace(node_view(name), settings={"totem.transport": "knet"}) for name in NAMES]
    async with ring_screen(replace(state(directory), conf=plain, ring=merge_views(views, EXPECTED))) as ui:
        assert Need.ENCRYPTION.words[:30] in ui.words
        while ui.session.screen.pane.selected is not Need.ENCRYPTION:
            await ui.press("down")
        await ui.press("enter")
        assert b"crypto_cipher: aes256" in (ui.session.state.conf or b"")
        assert ui.session.state.step is Step.ROLLOUT
    encrypted = {"totem.crypto_cipher": "aes256", "totem.crypto_hash": "sha256"}
    views = [replace(view, settings=encrypted) for view in views]
    async with ring_screen(replace(state(directory), ring=merge_views(views, EXPECTED))) as ui:
        assert "corosync 3.2" not in ui.words


async def test_console_shows_progress_of_an_operation_started_later_by_another_process(
    directory: Directory, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("corotui.console.session._POLL_OTHERS_INTERVAL", 0.01)
    async with ring_screen(state(directory)) as ui:
        for _ in range(5):
            await ui.settle()
        assert ui.called.count("follow") == 1
        with directory.lock("rollout"):
            await ui.until(lambda: ui.called.count("follow") > 1)
