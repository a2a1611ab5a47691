"""The Logs screen, and the keys that lead to it and to a shell."""

import asyncio
from dataclasses import replace

import pytest

from corotui.cluster.basis import REPORTED
from corotui.cluster.finding import Finding, Remedy, Severity
from corotui.cluster.phrasing import format_clock
from corotui.cluster.reading import Unread
from corotui.cluster.subject import Role
from corotui.console.looking import focus_of_row
from corotui.diagnosis.description.comparison import NodeComparison
from corotui.diagnosis.description.definition import Definition, Parameter
from corotui.diagnosis.description.query import Description
from corotui.diagnosis.doctor.assess.differences import ProfileDifference
from corotui.diagnosis.doctor.guidance import Diagnosis, Guidance
from corotui.diagnosis.doctor.log_focus import FocusFinder, diagnosis_focus
from corotui.diagnosis.log_context.novelty import NewLine
from corotui.logs.model import LogLine
from corotui.monitor.diagnosis_trigger import symptoms_of
from corotui.past.ring.model import Disturbance, DisturbanceKind, Stability
from corotui.stack.pacemaker.resource_config import AgentAction
from corotui.views.grid import GridItem
from corotui.views.ring import LinkItem
from tests.support import overviews
from tests.support.fake_workflow import FakeLogs
from tests.support.open_console import console
from tests.support.states import NOW

FAILED_AT = int(NOW) - 60
WAITING = LogLine(FAILED_AT + 1, "node2", "orders", "waiting for the license server")
USUAL = tuple(LogLine(FAILED_AT + seconds, "node1", "web", f"request {seconds}") for seconds in range(-50, 50, 2))


def failed_state():
    state = overviews.database()
    resource = state.ring.services[0].resources[0].name
    cib = replace(state.ring.cib, failures=(AgentAction(resource, "node2", "start", FAILED_AT, exit_code=1),))
    return replace(state, ring=replace(state.ring, cib=cib)), GridItem(state.ring.services[0].name)


async def test_logs_of_a_failed_service_open_on_its_new_lines_and_enter_shows_their_context() -> None:
    state, service = failed_state()
    async with console(state) as ui:
        ui.workflow.logs.new = (NewLine(WAITING, 58),)
        ui.workflow.logs.all = sorted((WAITING, *USUAL), key=lambda line: line.at)
        ui.pane.select(service)
        focus = focus_of_row(ui.pane.console, service)
        assert (focus.nodes, focus.at) == (("node2",), FAILED_AT)
        await ui.press("o")
        await ui.until(lambda: "58×" in ui.words)
        assert "request" not in ui.words
        assert "─…" not in ui.words  # the rule of the failure fits
        await ui.press("enter")
        await ui.until(lambda: "request -2" in ui.words and "request 2" in ui.words)
        assert ui.pane.selected == WAITING
        await ui.press("escape")
        assert (ui.pane.heading, ui.pane.selected) == ("Overview", service)


@pytest.mark.parametrize("screen", ["1", "2", "3", "4", "5"])
async def test_every_screen_has_the_logs_and_gets_back_without_a_new_query(screen: str) -> None:
    async with console(overviews.database()) as ui:
        await ui.press(screen)
        heading = ui.pane.heading
        await ui.press("o")
        assert ui.pane.heading == "Logs"
        calls = list(ui.called)
        await ui.press("escape")
        assert (ui.pane.heading, ui.called) == (heading, calls)


async def test_logs_of_a_healthy_node_have_only_its_lines_and_its_shell() -> None:
    async with console(overviews.database()) as ui:
        ui.workflow.ring.log = [LogLine(NOW - 9, name, "corosync", f"line of {name}") for name in ("node2", "node3")]
        ui.pane.select("node2")
        await ui.press("o")
        await ui.until(lambda: "line of node2" in ui.words)
        assert "node3" not in ui.words
        assert "shell on node2" in ui.words
        await ui.click("Corosync and Pacemaker")
        assert "line of node3" in ui.words


async def test_log_stays_where_the_wheel_has_scrolled_it_until_it_is_at_its_end_again() -> None:
    async with console(overviews.database()) as ui:
        ui.workflow.ring.log = [LogLine(NOW - 99 + n, "node1", "corosync", f"line {n}.") for n in range(90)]
        await ui.press("o")
        await ui.until(lambda: "line 89." in ui.words)
        for row, is_shown in ((10, False), (999, True)):
            ui.pane.row_list.scroll_to(y=row, animate=False)
            await ui.settle()
            ui.session.logged = [*ui.session.logged, LogLine(NOW + row, "node1", "corosync", f"late {row}.")]
            ui.session.render_now()
            await ui.settle()
            assert (f"late {row}." in ui.words) == is_shown


def test_finding_about_one_standby_leads_to_its_node() -> None:
    finding = Finding(Severity.WARNING, "standby-unfit", "pgsql is behind.", "node3", place="pgsql", basis=REPORTED)
    assert FocusFinder(overviews.database().ring, ()).of_finding(finding).nodes == ("node3",)


async def test_read_only_console_has_no_shell() -> None:
    async with console(overviews.database(), readonly=True) as ui:
        await ui.press("exclamation_mark")
        assert "This console is read-only" in ui.words


async def test_link_has_the_logs_of_its_latest_failure() -> None:
    state = overviews.database()
    failures = [Disturbance(DisturbanceKind.LINK_FAILURE, NOW - age, 5.0, ("node2",), 0) for age in (900, 60)]
    stability = replace(state.ring.stability or Stability(NOW), disturbances=tuple(failures))
    async with console(replace(state, ring=replace(state.ring, stability=stability))) as ui:
        await ui.press("2")
        ui.pane.select(LinkItem(0))
        await ui.press("o")
        focus = ui.pane.console.log_focus
        assert (ui.pane.heading, focus.title, focus.nodes, focus.at) == ("Logs", "link 0", ("node2",), NOW - 60)


def diagnosed_state():
    """The monitor has a diagnosis without a cause, and the Doctor screen has not been open."""
    state, service = failed_state()
    step = Remedy("remove the cause", manual="Read the log.", needs_search=True)
    what = f"{service.service} has failed for a reason that takes many words. " * 9
    problem = Finding(Severity.ERROR, "resource-failed", what, place=service.service, remedies=(step,), basis=REPORTED)
    problem = replace(problem, role=Role.PROBLEM)
    guidance = Guidance("Clients lack it.", problem)
    diagnosis = Diagnosis(NOW - 42, symptoms_of(state.ring), (problem,), is_complete=True, guidance=guidance)
    return replace(state, diagnosis=replace(diagnosis, ring=state.ring))


async def test_unknown_problem_shows_its_effect_its_cause_a_new_line_and_the_key_for_the_logs(monkeypatch) -> None:
    monkeypatch.setattr(FakeLogs, "new", (NewLine(WAITING, 58),))
    async with console(diagnosed_state()) as ui:
        await ui.until(lambda: WAITING.text in ui.words)
        effect, *_, cause_end, quote, step = (row.line.plain.strip() for row in ui.pane.top_rows)
        assert (effect, cause_end[-1], step) == ("Clients  Clients lack it.", "…", "Next     Remove the cause.")
        assert WAITING.text in quote
        assert format_clock(WAITING.at) in quote
        assert "o 1 new log line" in ui.words


@pytest.mark.parametrize(("age", "is_quoted"), [(90, True), (130, False), (400, False)])
async def test_overview_quotes_no_old_line_for_a_problem_without_a_time(monkeypatch, age: int, is_quoted: bool) -> None:
    monkeypatch.setattr(FakeLogs, "new", (NewLine(replace(WAITING, at=NOW - age)),))
    state = diagnosed_state()
    ring = replace(state.ring, cib=replace(state.ring.cib, failures=()))
    state = replace(state, ring=ring, diagnosis=replace(state.diagnosis, ring=ring, symptoms=symptoms_of(ring)))
    async with console(state) as ui:
        await ui.until(lambda: "o 1 new log line" in ui.words)
        assert (WAITING.text in ui.words) == is_quoted


@pytest.mark.parametrize(("lead", "is_quoted"), [(20, True), (100, False)])
async def test_overview_quotes_no_line_from_long_before_a_failure(monkeypatch, lead: int, is_quoted: bool) -> None:
    state = diagnosed_state()
    monkeypatch.setattr(FakeLogs, "new", (NewLine(replace(WAITING, at=diagnosis_focus(state.diagnosis).at - lead)),))
    async with console(state) as ui:
        await ui.until(lambda: "o 1 new log line" in ui.words)
        assert (WAITING.text in ui.words) == is_quoted


async def test_keys_lead_to_the_problem_while_another_part_of_its_service_is_selected() -> None:
    state = diagnosed_state()
    async with console(state) as ui:
        await ui.until(lambda: ui.pane.card.new_lines.excerpt is not None)
        ui.pane.select(GridItem(overviews.VIP.service, overviews.VIP.name))
        await ui.press("o")
        assert ui.pane.console.log_focus.at == FAILED_AT


async def test_doctor_shows_the_last_diagnosis_with_its_age_while_it_examines_the_nodes() -> None:
    async with console(diagnosed_state()) as ui:
        ui.workflow.gate = asyncio.Event()
        await ui.press("3")
        await ui.until(lambda: ("diagnose",) in ui.workflow.calls)
        assert "40 s ago" in ui.words
        assert "Remove the cause" in ui.words
        ui.workflow.gate.set()


async def test_details_show_the_values_the_differences_and_the_parameters() -> None:
    state, service = failed_state()
    name = state.ring.services[0].resources[0].name
    definition = Definition(name, "ocf:x:y", "node2", parameters=(Parameter("port", "81", "TCP port"),))
    difference = NodeComparison("node2", ("node1",), (ProfileDifference("package", "shop", "2", "1"),))
    async with console(state, size=(100, 70)) as ui:
        ui.workflow.descriptions.description = Description(NOW, (definition,), (difference,), ("node3",))
        ui.workflow.descriptions.values = {"node1": {"timeline": "7"}, "node2": Unread("the query timed out on node2")}
        ui.pane.select(service)
        await ui.press("enter")
        await ui.until(lambda: "port=81 TCP port" in ui.words and "timeline 7" in ui.words)
        for text in ("shop is 2 on node2, but 1 on node1", "Not compared: node3", "timed out on node2"):
            assert text in ui.words


async def test_new_lines_of_a_problem_are_not_offered_for_the_next_one(monkeypatch) -> None:
    monkeypatch.setattr(FakeLogs, "new", (NewLine(WAITING, 58),))
    async with console(diagnosed_state()) as ui:
        await ui.until(lambda: "1 new log line" in ui.words)
        await ui.become(overviews.failover())
        assert "Find the cause" in ui.words
        assert "new log line" not in ui.words
