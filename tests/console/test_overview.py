"""The Overview screen, its details and actions, the navigation, and results that become outdated."""

from dataclasses import replace
from pathlib import Path

import pytest

from corotui.changes.actions.requests import CleanupRequest, MaintenanceRequest, MoveRequest, StandbyRequest
from corotui.cluster.basis import SEEN
from corotui.cluster.events import ProgressState
from corotui.cluster.finding import Finding, Remedy, Severity
from corotui.cluster.model import ClientProbe
from corotui.cluster.subject import Part, Subject
from corotui.console.app import load_workflow
from corotui.console.keymap.reader import read_keymap
from corotui.diagnosis.doctor.guidance import Guidance
from corotui.diagnosis.review.model import TrialStatus
from corotui.directory.directory import Directory
from corotui.monitor.changes.unfinished import UnfinishedChange
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.health import HealthKind
from corotui.monitor.membership import merge_views
from corotui.monitor.model import NodeView
from corotui.monitor.overview.grid import GridCell, InstanceState
from corotui.monitor.overview.model import make_overview
from corotui.monitor.pacemaker_checks.findings import with_pacemaker
from corotui.monitor.services.age import stale_services_time
from corotui.monitor.services.coverage import describe_disabled_addresses
from corotui.monitor.verdict.decide import cluster_verdict
from corotui.past.ring.model import Disturbance, DisturbanceKind, KnownCause
from corotui.stack.pacemaker.cib import FenceDevice
from corotui.stack.pacemaker.cib_history import AgentOperation, OperationResult
from corotui.stack.pacemaker.resource_config import Location
from corotui.stack.pacemaker.scheduler_output import Inspection
from corotui.stack.pacemaker.services import ServiceState
from corotui.stack.pacemaker.status import Ban, Failure, Pacemaker, PacemakerStatus, QueryProblem
from corotui.stack.pacemaker.values import INFINITY
from corotui.views.grid import FENCE_DEVICES, GridItem, render_cell
from corotui.views.header import known_fencing, render_header
from corotui.views.labelled import as_sentence
from corotui.views.layout import RenderContext
from corotui.views.problem import _leftover_entries
from corotui.workflow.setup.fencing_stage import FencingStage
from corotui.workflow.state import Progress, ProgressCell, ProgressKind, Step
from tests.support import console_states, fencing_states, overviews
from tests.support.open_console import Console, console
from tests.support.overviews import DB, NODES, POWER, diagnosed
from tests.support.stability import with_past
from tests.support.states import NOW

TO_SERVICE = ("down", "down", "down")
IN_STANDBY = overviews.with_services(DB, nodes=(replace(NODES[0], standby=True), *NODES[1:]))


def subjects(ui: Console) -> list[object]:
    return [row.about for row in ui.pane.row_list.rows]


@pytest.mark.parametrize(
    ("state", "style"),
    [
        (overviews.failover(), "alarm"),
        (console_states.ring(healthy=False), "alarm"),
        (IN_STANDBY, "caution"),
        (overviews.database(age=42), "caution"),
        (console_states.ring(age=42), "caution"),
    ],
)
def test_trouble_or_stale_data_colors_the_whole_header(state, style: str) -> None:
    header = render_header(state, RenderContext(80, NOW))
    assert ({name for _, name in header.pieces}, header.width) == ({style}, 80)


def test_healthy_is_green_in_the_header() -> None:
    assert ("● healthy", "verified") in render_header(overviews.database(), RenderContext(80, NOW)).pieces


async def test_large_cluster_shows_the_primary_and_finds_a_folded_member() -> None:
    async with console(overviews.large(groups=100)) as ui:
        await ui.press("tab", *["down"] * 6)
        assert "★ node32" in ui.text
        assert GridItem("app99", "app99-0") in subjects(ui), "a service that is down is unfolded"
        assert GridItem("app57", "app57-3") not in subjects(ui)
        await ui.press("slash", *"app57-3", "enter")
        assert ui.pane.selected == GridItem("app57", "app57-3")


async def test_space_folds_the_selected_service() -> None:
    async with console(overviews.database()) as ui:
        await ui.press(*TO_SERVICE, "down", "space")
        assert GridItem("pgsql", "pg-vip") not in subjects(ui)
        assert ui.pane.selected == GridItem("pgsql")


async def test_overview_of_a_quiet_cluster_does_not_change_with_time_or_latency() -> None:
    for state in (overviews.database(), console_states.ring()):
        async with console(state, (160, 48)) as ui:
            before = ui.text
            views = [
                replace(view, taken_at=NOW - 5, links=tuple(replace(link, latency=999) for link in view.links))
                for view in state.ring.nodes
            ]
            await ui.become(replace(state, ring=replace(state.ring, nodes=tuple(views))))
            assert ui.text == before


async def test_details_show_the_logged_error_and_escape_returns_to_the_service() -> None:
    async with console(overviews.failed_group(), (100, 40)) as ui:
        failure = overviews.NGINX_FAILURE
        operation = AgentOperation(failure, OperationResult.FAILED)
        ui.workflow.inspection = Inspection(NOW, operations=(operation,), errors={failure: ("bind() failed",)})
        await ui.press(*TO_SERVICE, "enter")
        await ui.until(lambda: "bind() failed" in ui.text)
        await ui.press("escape")
        assert ui.pane.selected == GridItem("web")


@pytest.mark.parametrize(
    ("state", "keys", "request_"),
    [
        (overviews.database(), ("S",), StandbyRequest(("node1",))),
        (IN_STANDBY, ("S",), StandbyRequest(("node1",), is_on=False)),
        (overviews.database(), ("M", "o"), MaintenanceRequest(("node1",))),
        (overviews.database(), ("M", "c"), MaintenanceRequest()),
        (overviews.with_services(DB, maintenance=True), ("M",), MaintenanceRequest(is_on=False)),
        (overviews.database(), (*TO_SERVICE, "m", "down", "enter"), MoveRequest("pgsql", "node1")),
        (
            overviews.database(),
            (*TO_SERVICE, "m", *"probe", "enter", "space", "tab", *"h:1", "enter"),
            MoveRequest("pgsql", "node1", ClientProbe("h", 1)),
        ),
        (overviews.failed_group(), (*TO_SERVICE, "C"), CleanupRequest("web")),
        (overviews.database(), ("C",), CleanupRequest(node="node1")),
        (overviews.database(), ("colon", *"move x y", "enter"), MoveRequest("x", "y")),
        (overviews.database(), ("ctrl+p", *"standby node3", "enter"), StandbyRequest(("node3",))),
    ],
)
@pytest.mark.slow
async def test_action_runs_only_after_its_confirmation(state, keys, request_) -> None:
    async with console(state) as ui:
        await ui.press(*keys)
        assert ("plan_action", request_) in ui.workflow.calls
        assert "action" not in ui.called
        await ui.press("y")
        assert ("action", request_) in ui.workflow.calls


async def test_actions_are_refused_in_readonly_mode_and_without_their_words() -> None:
    async with console(overviews.database(), readonly=True) as ui:
        await ui.press("S", "M", "C", "colon", *"cleanup", "enter")
        ui.session.set_readonly(False)
        await ui.press("colon", *"standby", "enter", "colon", *"maintenance", "enter")
        assert "plan_action" not in ui.called


async def test_right_key_visits_every_screen() -> None:
    async with console(console_states.ring()) as ui:
        visited = []
        for _ in range(12):
            await ui.press("right")
            visited.append(ui.pane.heading or ui.step)
    steps = ["nodes", "prerequisites", "software", "network", "configuration", "rollout"]
    assert visited == ["Ring", "Doctor", "Incidents", "Review", *steps, "Done", "Overview"]


async def test_diagnosis_is_outdated_after_a_change_and_refreshes_once_the_cluster_is_stable() -> None:
    findings = (console_states.FIREWALL,)
    async with console(replace(overviews.database(), doctor=findings)) as ui:
        await ui.press("d")
        outdated = [ui.pane.is_outdated]
        await ui.become(replace(overviews.failover(), doctor=findings))
        outdated.append(ui.pane.is_outdated)
        assert ui.called.count("diagnose") == 1
        ui.app.style_context.now = lambda: NOW + 4
        await ui.settle()
        await ui.settle()
        assert ui.called.count("diagnose") == 2
        await ui.become(replace(ui.workflow.state, doctor=(console_states.LOOPBACK,)))
        assert [*outdated, ui.pane.is_outdated] == [False, True, False]


@pytest.mark.parametrize(("has_generation", "step"), [(True, Step.RING), (False, Step.NODES)])
async def test_cluster_opens_on_the_overview_once_it_was_rolled_out(tmp_path: Path, has_generation, step) -> None:
    directory = Directory.create(tmp_path / "db", "db")
    (directory.path / "corosync.conf").write_bytes(console_states.CONF)
    if has_generation:
        directory.generations_dir.mkdir(parents=True)
        (directory.generations_dir / "0001.conf").write_bytes(console_states.CONF)
    workflow, _ = load_workflow(str(directory.path))
    await workflow.close()
    assert workflow.state.step is step


@pytest.mark.parametrize(
    ("entry", "key"), [('standby = "H"', '"." (actions)'), ('service-check = "F2"', "F2"), ('standby = "F2"', "H")]
)
async def test_hint_does_not_name_a_key_that_keys_toml_gives_to_another_action(tmp_path: Path, entry, key) -> None:
    file = tmp_path / "keys.toml"
    file.write_text(f"[ring]\n{entry}\n")
    async with console(overviews.database(), keymap=read_keymap(file)) as ui:
        assert f"tested. {key} adds a check" in ui.words


async def test_overview_is_current_as_soon_as_it_is_shown_again() -> None:
    async with console(overviews.database()) as ui:
        await ui.press("2")
        await ui.become(overviews.failover())
        ui.session.show_extra_pane(None)
        await ui.app.screen.show_current_pane()
        rows = [row.line.plain for row in ui.pane.row_list.rows]  # before the layout and the first frame
    assert any("promoting" in row for row in rows)


def test_infinite_fail_count_is_shown_as_a_failure_without_a_number() -> None:
    assert render_cell(GridCell(fail_count=3)).plain.endswith("failed 3×")
    assert render_cell(GridCell(fail_count=1_000_001)).plain.endswith("failed")
    assert render_cell(GridCell(InstanceState.STARTED, fail_count=1_000_000)).plain.endswith("(had failed)")
    assert render_cell(GridCell(InstanceState.FAILED, fail_count=1_000_000)).plain.endswith(" failed")


async def test_digits_open_the_tabs_in_their_order() -> None:
    async with console(overviews.database()) as ui:
        assert [character for character in ui.lines[1] if character.isdigit()] == list("1234567")
        visited = []
        for key in "1234567":
            await ui.press(key)
            visited.append(ui.pane.heading or ui.step)
            assert f"[{key} " in ui.lines[1]
    assert visited == ["Overview", "Ring", "Doctor", "Incidents", "Review", "nodes", "fencing"]


async def test_digits_in_the_keys_file_identify_their_tabs(tmp_path: Path) -> None:
    file = tmp_path / "keys.toml"
    file.write_text('1 = "F1"\n2 = "F2"\n6 = "F6"\ngo-to-configuration = "4"\n')
    async with console(overviews.database(), keymap=read_keymap(file)) as ui:
        visited = []
        for key in ("f1", "f2", "f6", "4"):
            await ui.press(key)
            visited.append(ui.pane.heading or ui.step)
    assert visited == ["Overview", "Ring", "nodes", "configuration"]


async def test_only_working_fence_devices_share_a_row() -> None:
    devices = (POWER, replace(POWER, name="pdu"), replace(POWER, name="stopped", nodes=()))
    async with console(overviews.with_services(*devices)) as ui:
        assert subjects(ui)[-3:] == [None, GridItem("stopped"), FENCE_DEVICES]
        await ui.press("tab", "end", "enter")
        assert subjects(ui)[-3:] == [FENCE_DEVICES, GridItem("ipmi"), GridItem("pdu")]


ONLY_NODE1 = replace(overviews.scores(1, 2, 1), devices=(FenceDevice("ipmi", "fence_ipmilan", ("node1",)),))


@pytest.mark.parametrize(
    ("state", "stage"),
    [
        (overviews.database(), FencingStage.UNCHECKED),
        (overviews.database(age=42), FencingStage.UNREAD),
        (overviews.with_services(DB, POWER, cib=ONLY_NODE1), FencingStage.FAILING),
        (
            overviews.with_services(replace(POWER, nodes=()), failures=(Failure("ipmi", "node1", "start", ""),)),
            FencingStage.FAILING,
        ),
        (fencing_states.without_devices(), FencingStage.NO_DEVICES),
        (fencing_states.checked(), FencingStage.PROVEN),
        (fencing_states.checked(status=TrialStatus.NEVER), FencingStage.UNPROVEN),
        (fencing_states.checked(fencing_states.untestable(), status=TrialStatus.NEVER), FencingStage.UNTESTABLE),
        (fencing_states.outdated(), FencingStage.UNCHECKED),
        (console_states.ring(), FencingStage.NO_PACEMAKER),
    ],
)
def test_header_reports_only_what_is_known_about_fencing(state, stage: FencingStage) -> None:
    assert known_fencing(state, make_overview(state.ring), NOW) is stage


async def test_overview_shows_the_cause_and_f_diagnoses_again_before_it_plans_the_step() -> None:
    state = diagnosed(console_states.ring(healthy=False))
    async with console(state) as ui:
        assert as_sentence(state.diagnosis.guidance.title) in ui.words
        ui.workflow.guidance = state.diagnosis.guidance
        await ui.press("f", "y")
        await ui.until(lambda: "verify_fix" in ui.called)
        assert ui.called.index("diagnose") < ui.called.index("fix")


async def test_step_is_withheld_while_corosync_is_giving_a_member_up() -> None:
    ring = overviews.database().ring
    views = []
    for view in ring.nodes:
        links = tuple(replace(link, connected=link.peer != "node2") for link in view.links)
        views.append(replace(view, links=links, reachable=view.name != "node2"))
    state = diagnosed(replace(overviews.database(), ring=replace(ring, nodes=tuple(views))))
    async with console(state) as ui:
        assert "All links to node2 are down" in ui.text
        assert as_sentence(state.diagnosis.guidance.title) not in ui.words


@pytest.mark.parametrize(
    ("state", "button", "request_"),
    [
        (IN_STANDBY, "End standby", StandbyRequest(("node1",), is_on=False)),
        (overviews.with_services(DB, maintenance=True), "End maintenance", MaintenanceRequest(is_on=False)),
    ],
)
async def test_card_has_a_button_that_ends_a_standby_or_the_maintenance(state, button: str, request_: object) -> None:
    async with console(state) as ui:
        await ui.click(button)
        assert ("plan_action", request_) in ui.workflow.calls


async def test_card_has_a_button_that_starts_a_stopped_node() -> None:
    state = console_states.ring()
    *others, last = state.ring.nodes
    views = [replace(view, members=("node1", "node2")) for view in others]
    views.append(NodeView(last.name, True, NOW, running=False))
    async with console(replace(state, ring=merge_views(views, ExpectedRing(state.node_names)))) as ui:
        assert "t Start nodes" in ui.words


async def test_card_names_the_running_change_and_counts_its_steps() -> None:
    cells = {
        "stop": {"node1": ProgressCell(ProgressState.DONE)},
        "start": {"node1": ProgressCell(ProgressState.RUNNING)},
    }
    progress = Progress(
        ProgressKind.ROLLOUT, "Restart of node1", ("stop", "start", "ring"), ("node1",), cells, running=True
    )
    async with console(overviews.database()) as ui:
        await ui.become(replace(overviews.database(), progress=progress, busy="restarting"))
        assert "Restart of node1: in progress, 1 of 3 steps done." in ui.words


async def test_card_names_the_ban_that_keeps_an_instance_stopped() -> None:
    name = "cli-ban-pgsql-on-node1"
    cib = replace(overviews.scores(1000, 1001, 990), locations=(Location(name, "pgsql", "node1", -INFINITY),))
    database = replace(DB, nodes=("node2", "node3"), stopped_instances=1)
    bans = {"bans": {"pgsql": ("node1",)}, "ban_constraints": (Ban(name, "pgsql", "node1", -INFINITY),)}
    async with console(overviews.with_services(database, POWER, cib=cib, **bans)) as ui:
        assert f"Seen A move or ban command left {name}." in ui.words


async def test_problem_without_a_diagnosis_says_what_is_known_about_clients() -> None:
    state = overviews.with_services(replace(DB, managed=False), POWER, maintenance=True)
    impact = cluster_verdict(state.ring).effect
    async with console(state) as ui:
        assert "does not monitor pgsql" in impact
        assert impact in ui.words


@pytest.mark.parametrize("is_planned", [False, True])
@pytest.mark.parametrize("cause", [KnownCause.CRASH, KnownCause.FENCING])
async def test_healthy_overview_mentions_a_node_that_was_lost_lately(cause: KnownCause, is_planned: bool) -> None:
    absence = Disturbance(DisturbanceKind.ABSENCE, NOW - 40, 20, ("node3",), is_planned=is_planned, explained_by=cause)
    state = overviews.database()
    async with console(replace(state, ring=with_past(state.ring, NOW, absence))) as ui:
        assert ("4 What happened" in ui.text) is not is_planned


async def test_wait_for_quorum_is_shown_once() -> None:
    state = overviews.fencing()
    state = replace(state, ring=replace(state.ring, pacemaker=replace(state.ring.pacemaker, quorate=False)))
    async with console(state) as ui:
        assert ui.text.count("waiting for quorum") == 1
        guidance = replace(diagnosed(state).diagnosis.guidance, outage="Pacemaker is waiting for quorum.")
        await ui.become(diagnosed(state, guidance=guidance))
        assert ui.words.count("waiting for quorum") == 1


async def test_header_does_not_repeat_a_warning_of_pacemaker() -> None:
    state = overviews.database()
    warning = Finding(Severity.WARNING, "fence-device-down", "The device ipmi has failed on node1.", basis=SEEN)
    ring = replace(state.ring, findings=(warning,), pacemaker_severity=Severity.WARNING)
    async with console(replace(state, ring=ring)) as ui:
        assert ui.text.count("ipmi has failed") == 1
        assert "fence device down" in ui.lines[0]


async def test_cause_that_is_too_long_ends_with_an_ellipsis() -> None:
    finding = replace(console_states.FIREWALL, what="The firewall drops it. " * 30)
    async with console(diagnosed(console_states.ring(healthy=False), finding)) as ui:
        assert [line for line in ui.lines if "firewall drops it" in line][-1].rstrip(" │").endswith("…")


async def test_failed_query_of_pacemaker_is_shown_once() -> None:
    state = console_states.ring()
    unknown = Pacemaker(PacemakerStatus.UNKNOWN, "node1", NOW, query_problem=QueryProblem.NO_RESPONSE)
    async with console(replace(state, ring=with_pacemaker(state.ring, unknown))) as ui:
        assert ui.text.count("resource states") == 1


async def test_doctor_offers_a_retry_after_a_manual_step() -> None:
    retry = console_states.FIREWALL.remedies[0]
    finding = replace(console_states.FIREWALL, remedies=(Remedy("find the cause", manual="Read the log."), retry))
    state = diagnosed(console_states.ring(healthy=False), finding)
    async with console(state) as ui:
        ui.workflow.guidance = state.diagnosis.guidance
        await ui.press("3")
        await ui.become(replace(state, doctor=state.diagnosis.problems))
        assert "press Enter to try again" in ui.words


async def test_service_that_the_doctor_found_unusable_is_down_in_the_table_too() -> None:
    closed = replace(console_states.FIREWALL, breaks=(Subject(Part.SERVICE, "pgsql"),))
    async with console(diagnosed(overviews.database(), closed)) as ui:
        assert any(line.split()[2:3] == ["pgsql"] and "down" in line.split() for line in ui.lines)


async def test_cause_stays_on_the_screen_while_the_services_are_scrolled() -> None:
    state = overviews.large(node_count=3, groups=20)
    long = replace(console_states.FIREWALL, what=f"First words. {'More words. ' * 20}")
    async with console(state) as ui:
        await ui.press("tab", "end")
        await ui.become(diagnosed(state, long))
        assert "First words" in ui.text
        assert "▌● app18" in ui.text


async def test_f_runs_nothing_if_the_doctor_now_has_another_step() -> None:
    async with console(diagnosed(console_states.ring(healthy=False))) as ui:
        ui.workflow.guidance = Guidance(awaited="the new membership")
        await ui.press("f", "y")
        assert "diagnose" in ui.called
        assert "fix" not in ui.called


async def test_outdated_diagnosis_offers_no_step() -> None:
    state = diagnosed(console_states.ring(healthy=False), symptoms=frozenset())
    async with console(state) as ui:
        assert "Next " not in ui.text
        await ui.press("f")
        assert "diagnose" not in ui.called


def test_header_shows_an_outage_that_only_the_doctor_has_seen() -> None:
    closed = replace(console_states.FIREWALL, breaks=(Subject(Part.SERVICE, "pgsql"),))
    state = diagnosed(overviews.database(), closed)
    assert {name for _, name in render_header(state, RenderContext(80, NOW)).pieces} == {"alarm"}


def test_failed_query_is_no_reading_of_the_services() -> None:
    ring = overviews.database(age=42).ring
    unread = replace(ring, pacemaker=replace(ring.pacemaker, standing=PacemakerStatus.UNKNOWN, resources=()))
    assert (stale_services_time(ring, NOW), stale_services_time(unread, NOW)) == (NOW - 42, None)


async def test_disabled_address_is_shown_before_an_instability_that_is_over() -> None:
    state = overviews.with_services(DB, replace(overviews.VIP, nodes=(), is_off=True), POWER)
    ring = with_past(state.ring, NOW, Disturbance(DisturbanceKind.TOKEN_LOST, NOW - 400, 5, ("node3",)))
    assert [trouble.kind for trouble in make_overview(ring).troubles] == [
        HealthKind.SERVICE_PARTIAL,
        HealthKind.UNSTABLE,
    ]
    async with console(replace(state, ring=ring)) as ui:
        assert describe_disabled_addresses(ring) in ui.text


def test_cell_in_maintenance_mode_shows_only_what_was_last_seen() -> None:
    (row,) = make_overview(overviews.with_services(DB, maintenance=True).ring).rows
    (primary,) = (cell for cell in row.cells.values() if cell.state is InstanceState.PROMOTED)
    texts = [render_cell(primary, width).plain[2:] for width in (24, 13)]
    assert texts == ["last seen primary", "was primary"]
    assert all(cell.is_stale for cell in row.cells.values())


def test_only_the_cells_of_a_node_in_maintenance_are_stale() -> None:
    state = overviews.with_services(DB, nodes=(replace(NODES[0], maintenance=True), *NODES[1:]))
    (row,) = make_overview(state.ring).rows
    assert [name for name, cell in row.cells.items() if cell.is_stale] == ["node1"]


@pytest.mark.parametrize(("is_on", "is_running"), [(True, False), (False, False), (True, True)])
def test_header_begins_with_the_maintenance_mode_of_an_interrupted_change(is_on: bool, is_running: bool) -> None:
    state = overviews.with_services(replace(DB, promoted=()), maintenance=is_on)
    change = UnfinishedChange("Restart", NOW, "", is_running, holds_maintenance=True)
    header = render_header(replace(state, ring=replace(state.ring, change=change)), RenderContext(120, NOW))
    assert ("✗ maintenance mode is left on" in header.plain) is (is_on and not is_running)
    assert "pgsql has no primary" in header.plain


def test_leftover_ban_of_a_disabled_service_is_no_problem() -> None:
    ring = overviews.failed_group().ring
    overview = make_overview(ring)
    (banned,) = [row for row in overview.rows if any(row.leftovers.values())][:1]
    context = RenderContext(80, NOW)
    assert _leftover_entries(replace(overview, rows=(replace(banned, state=ServiceState.DOWN),)), context)
    assert not _leftover_entries(replace(overview, rows=(replace(banned, state=ServiceState.DISABLED),)), context)
