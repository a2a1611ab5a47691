"""Every screen renders in every state and at many sizes, and shows the essential information."""

import asyncio
import re
from dataclasses import replace

import pytest

from corotui.cluster.basis import SEEN
from corotui.cluster.events import CommandOutput, Connection, ProgressState
from corotui.cluster.finding import NODE_UNREACHABLE, Finding, PacemakerChange, Remedy, Risk, Severity
from corotui.cluster.model import Install
from corotui.console.dialogs.confirm import ConfirmDialog
from corotui.console.panes.rollout_rows import describe_changes, render_plan
from corotui.diagnosis.doctor.guidance import Guidance
from corotui.engine.approve.plan_text import describe_plan
from corotui.engine.approve.refusal import Override, Refusal
from corotui.engine.record.journal import COMMIT, STEPS, UNDO
from corotui.errors import WorkError
from corotui.views.layout import RenderContext
from corotui.workflow.state import InstallFailure, Progress, ProgressCell, ProgressKind, Step, WorkflowState
from tests.support import console_states
from tests.support.open_console import console

pytestmark = pytest.mark.slow

SCENES: dict[str, WorkflowState] = {
    "empty": console_states.empty(),
    "fresh": console_states.fresh(),
    "connecting": console_states.connecting(),
    "discovered": console_states.discovered(),
    "lacking": console_states.lacking(),
    "software": console_states.at(Step.SOFTWARE, console_states.discovered()),
    "network": console_states.network(),
    "configured": console_states.configured(),
    "planned": console_states.planned(),
    "rolling": console_states.rolling(),
    "failed": console_states.rolling(running=False, error="corosync -t refuses the file."),
    "ring": console_states.ring(),
    "lost": console_states.ring(healthy=False),
    **{f"bare-{step.value}": console_states.at(step, console_states.empty()) for step in Step},
}
SIZES = [(80, 24), (40, 10), (120, 40)]
ODD = [(1, 1), (2, 3), (5, 3), (10, 5), (20, 8), (40, 12), (69, 13), (79, 23), (200, 60)]


@pytest.mark.parametrize("size", SIZES + ODD, ids=str)
async def test_screens_render_at_every_terminal_size(size: tuple[int, int]) -> None:
    async with console(console_states.empty(), size) as ui:
        for state in SCENES.values():
            await ui.become(state)
            assert [len(line) for line in ui.lines] == [size[0]] * size[1]
        await ui.press("d")
        await ui.press("question_mark")
        await ui.press("escape")


async def test_resizing_with_an_open_dialog_does_not_confirm_it() -> None:
    async with console(console_states.lacking()) as ui:
        await ui.press("enter")
        for size in ((2, 2), (1, 1), (80, 24), (30, 6), (200, 60)):
            await ui.pilot.resize_terminal(*size)
            await ui.settle()
        await ui.press("escape")
        assert "fix" not in ui.called


@pytest.mark.parametrize("theme", ["light", "terminal"])
async def test_every_theme_renders(theme: str) -> None:
    async with console(console_states.lacking(), theme=theme) as ui:
        for name in ("rolling", "ring", "configured"):
            await ui.become(SCENES[name])
            assert ui.text.strip()


async def test_ascii_mode_shows_only_ascii() -> None:
    async with console(console_states.empty(), ascii_only=True) as ui:
        for state in SCENES.values():
            await ui.become(state)
            assert ui.text.isascii(), ui.text
        for key in ("question_mark", "escape", "6", "a"):
            await ui.press(key)
            assert ui.text.isascii(), ui.text


async def test_narrow_terminals_name_only_the_current_step() -> None:
    async with console(console_states.network(), (50, 20)) as ui:
        assert "✓ ✓ ✓ [Network] · · ·" in ui.text
        assert "Software" not in ui.text


@pytest.mark.parametrize(
    ("states", "running", "undo", "expected"),
    [
        ("done done running", True, False, "The new file is on 2 of 3 nodes."),
        ("done done skipped", True, False, "The new file is on all 3 nodes."),
        ("done done failed", False, False, ""),
        ("done done done", True, True, ""),
        ("skipped skipped skipped", True, False, ""),
    ],
    ids=["commit", "start", "rolled back after a failed commit", "rolling back", "restart without a new file"],
)
def test_rollout_progress_mentions_the_new_conf_only_while_it_is_on_the_nodes(
    states: str, running: bool, undo: bool, expected: str
) -> None:
    names = ("node1", "node2", "node3")
    commits = {name: ProgressCell(ProgressState(state)) for name, state in zip(names, states.split(), strict=True)}
    cells = {COMMIT: commits, **({UNDO: {"": ProgressCell(ProgressState.RUNNING)}} if undo else {})}
    progress = Progress(ProgressKind.ROLLOUT, "Rollout to 3 nodes", STEPS, names, cells, running=running, error="x")
    sentence = describe_changes(progress)
    assert sentence.startswith(expected) if expected else not sentence


@pytest.mark.parametrize("keys", [(), ("enter",)], ids=["step", "dialog"])
async def test_rollout_shows_each_sentence_of_the_impact_once(keys: tuple[str, ...]) -> None:
    state = console_states.planned()
    async with console(state, (100, 40)) as ui:
        await ui.press(*keys)
        shown = ui.app.screen.rows if keys else ui.pane.row_list
        lines = [row.line.plain for row in shown.rows]
    page = " ".join(" ".join(lines).split())
    text = describe_plan(state.plan, ())
    assert {page.count(sentence) for sentence in (*text.effects, *text.risks, *text.assurances)} == {1}


@pytest.mark.parametrize(("override", "is_red"), [(Override.PACEMAKER, False), (None, True)])
def test_plan_uses_the_error_color_only_for_failed_checks_that_cannot_be_overridden(
    override: Override | None, is_red: bool
) -> None:
    refusal = Refusal("pacemaker", "Pacemaker is running.", override=override)
    plan = replace(console_states.planned().plan, failed_checks=(refusal,))
    styles = {style for row in render_plan(plan, RenderContext(60, 0.0)) for _, style in row.line.pieces}
    assert ("broken" in styles) is is_red


async def test_output_arriving_during_shutdown_causes_no_error() -> None:
    async with console(console_states.rolling()) as ui:
        await ui.session.screen.log_pane.remove()
        ui.workflow.report_event(CommandOutput(node="node1", run=1, text="late"))
        await asyncio.sleep(0.2)


async def test_running_cluster_is_monitored_in_every_step() -> None:
    async with console(console_states.discovered("3.1.7", running=1)) as ui:
        await ui.press("r")
        assert "watch" in ui.called
    async with console(console_states.fresh()) as ui:
        await ui.press("r")
        assert "watch" not in ui.called, "the cluster is not running yet"


async def test_doctor_reports_a_finding_as_fixed_after_verifying_the_fix() -> None:
    async with console(replace(console_states.ring(healthy=False), doctor=(console_states.FIREWALL,))) as ui:
        await ui.press("d", "enter", "y")
        assert f"Fixed: {console_states.FIREWALL.what}" in ui.words
        assert "The doctor found no problems." in ui.text
        await ui.press("r")
        assert "Fixed:" not in ui.text


@pytest.mark.parametrize(("key", "opens_plan"), [("enter", False), ("f", True)])
async def test_doctor_leads_with_the_outage_and_keeps_enter_from_the_dangerous_way(key: str, opens_plan: bool) -> None:
    power = Remedy("power on node3", manual="Use its power button.")
    declare = replace(console_states.FIREWALL.remedies[0], pacemaker_change=PacemakerChange.CONFIRM_DEAD)
    finding = replace(console_states.FIREWALL, remedies=(power, declare))
    async with console(replace(console_states.ring(healthy=False), doctor=(finding,))) as ui:
        ui.workflow.guidance = Guidance("db has no primary.", finding)
        await ui.press("d")
        assert ui.words.index("db has no primary.") < ui.words.index("Next Power on node3")
        await ui.press(key)
        assert isinstance(ui.app.screen, ConfirmDialog) == opens_plan


async def test_doctor_sets_a_long_step_apart_and_leaves_the_risks_of_the_dangerous_way_to_its_plan() -> None:
    power = Remedy("power on node3", manual="Use its power button. " * 8)
    declare = replace(
        console_states.FIREWALL.remedies[0],
        pacemaker_change=PacemakerChange.CONFIRM_DEAD,
        risk=Risk.RING,
        consequence="Both sides may write.",
    )
    finding = replace(console_states.FIREWALL, remedies=(power, declare))
    async with console(replace(console_states.ring(healthy=False), doctor=(finding,))) as ui:
        ui.workflow.guidance = Guidance("db has no primary.", finding)
        await ui.press("d")
        assert re.search(r"\n\W+\n\W+Next +Power", ui.text)
        assert declare.consequence not in ui.words
        await ui.press("v")
        assert declare.consequence in ui.words


async def test_doctor_names_the_node_of_a_manual_command_and_copies_only_the_command() -> None:
    line = " && ".join(f"step-{number} '/srv/a b'" for number in range(20))
    finding = replace(console_states.FIREWALL, remedies=(Remedy("repair db", "node2", manual_commands=(line,)),))
    async with console(replace(console_states.ring(healthy=False), doctor=(finding,))) as ui:
        await ui.press("d")
        assert "node2 # step-0" in ui.text
        assert ui.session.screen.pane.text_to_copy()[0] == line


async def test_doctor_does_not_count_a_past_incident_as_something_to_fix() -> None:
    incident = Finding(Severity.WARNING, "incident", "node2 was fenced.", "node2", basis=SEEN)
    async with console(replace(console_states.ring(), doctor=(incident,))) as ui:
        await ui.press("d")
        assert "node2 was fenced." in ui.text
        assert "to fix" not in ui.text


async def test_doctor_does_not_report_a_finding_as_fixed_if_its_node_is_unreachable() -> None:
    lost = Finding(
        Severity.ERROR, NODE_UNREACHABLE, "node3 cannot be reached.", console_states.FIREWALL.node, basis=SEEN
    )
    async with console(replace(console_states.ring(healthy=False), doctor=(console_states.FIREWALL, lost))) as ui:
        await ui.press("d", "enter", "y")
        assert "node3 cannot be reached." in ui.words
        assert "Fixed:" not in ui.text


async def test_failed_installation_shows_why_its_node_is_unreachable_now() -> None:
    failed = console_states.building("not connected")
    lost = replace(failed.nodes[0], connection=Connection.FAILED, error="the host key has changed")
    async with console(failed) as ui:
        ui.workflow.update(nodes=(lost, *failed.nodes[1:]))
        await ui.settle()
        assert "node1: the host key has changed" in ui.words
        assert "Press Enter to connect again" in ui.words


async def test_unfinished_steps_of_an_ended_operation_are_shown_as_aborted() -> None:
    running = console_states.at(Step.SOFTWARE, console_states.rolling())
    ended = replace(running.progress, kind=ProgressKind.INSTALL, running=False, error="The build was stopped.")
    failure = InstallFailure(WorkError(ended.error), running.cluster.install, 0.0, ended)
    async with console(replace(console_states.to_build(Install()), install_failure=failure), (100, 40)) as ui:
        assert "· aborted" in ui.text
        assert "The build was stopped." in ui.text
        assert "corosync -t" not in ui.text
        assert "waiting for 3 members" not in ui.text
