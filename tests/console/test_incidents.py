"""Tests for the Incidents pane."""

import asyncio
from dataclasses import replace
from pathlib import Path

import pytest

from corotui.cluster.extent import lasting
from corotui.diagnosis.incidents.model import Incident
from corotui.diagnosis.incidents.selection import select
from corotui.diagnosis.incidents.text.incident import summary
from corotui.monitor.expected import ExpectedRing
from corotui.past.statements import Damage, DamageKind
from corotui.views.incidents.rows import render_incident, timeline_heading
from corotui.views.layout import RenderContext
from corotui.workflow.state import WorkflowState
from tests.support import console_states as states
from tests.support import incident_samples as samples
from tests.support.console_scenes import with_incidents
from tests.support.open_console import console
from tests.support.states import NAMES, NOW


@pytest.mark.parametrize("width", [20, 40, 78, 158])
@pytest.mark.parametrize("node_count", [1, 3, 5, 16])
def test_each_event_is_marked_with_its_node_and_fits(width: int, node_count: int) -> None:
    incident = samples.lost_token(node_count)
    rows = render_incident(select(samples.report(incident, incident)), incident, RenderContext(width, NOW))
    assert max(row.line.width for row in rows) <= width
    heading = timeline_heading(incident, width).plain
    for entry in incident.timeline:
        line = next(row.line.plain for row in rows if row.about is entry)
        node = entry.event.node
        is_in_column = node in heading and len(line) - len(line[12:].lstrip("│ ")) == heading.index(node)
        assert is_in_column or line.split()[1] == node


def test_log_text_cannot_control_the_terminal() -> None:
    incident = samples.failed_stop("[bold]\x1b[2J")
    rows = render_incident(select(samples.report(incident)), incident, RenderContext(158, NOW))
    assert "[bold]\\x1b[2J" in rows[0].line.plain


async def test_keys_work_while_the_logs_are_read() -> None:
    async with console(states.ring()) as ui:
        ui.workflow.gate = asyncio.Event()
        await ui.press("i")
        await ui.until(lambda: "find" in ui.called)
        await ui.press("escape")
        assert ui.pane.heading != "Incidents"
        ui.workflow.gate.set()


async def test_chosen_incident_survives_a_refresh_and_a_longer_period() -> None:
    async with console(with_incidents()) as ui:
        await ui.press("colon", *"incidents", "enter")
        assert ui.pane.incident == samples.failed_stop()
        await ui.press("less_than_sign", "less_than_sign", "c")
        await ui.until(lambda: ui.called.count("find") == 2)
        week, month = (call[1] for call in ui.workflow.calls if call[0] == "find")
        assert week - month == pytest.approx(23 * 86400, abs=60)
        older = replace(samples.lost_token(2), start=0.0)
        await ui.become(
            replace(ui.workflow.state, incidents=samples.report(older, *with_incidents().incidents.incidents))
        )
        assert ui.pane.incident == samples.lost_token(16)


async def test_enter_shows_the_log_line_of_the_selected_event() -> None:
    async with console(with_incidents()) as ui:
        await ui.press("i")
        ui.pane.row_list.select(samples.failed_stop().timeline[3])
        await ui.press("enter")
        assert "pacemaker-fenced[1]: Operation 'reboot' [7]" in ui.words


async def test_node_names_stay_visible_when_the_timeline_scrolls() -> None:
    incident = samples.lost_token(3)
    long = replace(
        incident, timeline=tuple(replace(entry, repeats=n) for n in range(20) for entry in incident.timeline)
    )
    async with console(replace(states.ring(), incidents=samples.report(long))) as ui:
        await ui.press("i", "end")
        assert ["node1", "node2", "node3"] in [line.strip("│").split()[1:] for line in ui.lines]


async def test_report_is_written_but_another_file_is_not_replaced(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "a.md").write_text("mine")
    async with console(with_incidents()) as ui:
        await ui.press("i", "E", "end", "ctrl+u", *"a.md", "enter", "escape", "E", "enter")
    assert (tmp_path / "a.md").read_text() == "mine"
    (page,) = tmp_path.glob("incident-*.html")  # noqa: ASYNC240 - a test may block
    assert "target is busy" in page.read_text()


async def test_enter_shows_only_the_lines_of_the_selected_statement() -> None:
    async with console(with_incidents()) as ui:
        await ui.press("i")
        ui.pane.row_list.select(dict(summary(samples.failed_stop()))["Outage"][0])
        await ui.press("enter")
        assert "Result of start operation for db" in ui.words
        assert "Operation 'reboot' [7]" not in ui.words


def without_node3(*incidents: Incident) -> WorkflowState:
    state = states.ring(healthy=False)
    return replace(state, ring=replace(state.ring, expected=ExpectedRing(NAMES)), incidents=samples.report(*incidents))


async def test_present_fault_without_an_incident_opens_the_list_and_enter_explains_a_row() -> None:
    async with console(without_node3(samples.lost_token(16), samples.failed_stop())) as ui:
        await ui.press("i")
        assert ui.pane.incident is None
        ui.pane.row_list.select(samples.lost_token(16))
        await ui.press("enter")
        assert ui.pane.incident == samples.lost_token(16)


async def test_screen_opens_on_the_present_problem_whatever_was_shown_before() -> None:
    absence = Damage(DamageKind.MEMBERSHIP, lasting(0.0, subjects=["node3"]))
    present = replace(samples.lost_token(16), damage=(absence,))
    state = without_node3(present, samples.failed_stop())
    async with console(state) as ui:
        await ui.press("i")
        assert ui.pane.incident == present
        await ui.press("greater_than_sign")
        assert ui.pane.incident == samples.failed_stop()
        await ui.press("escape", "i")
        assert ui.pane.incident == present
