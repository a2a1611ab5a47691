"""Key bindings: their actions, their confirmation prompts, and the reasons shown when they are disabled."""

import asyncio
from dataclasses import replace
from ipaddress import ip_network
from pathlib import Path

import pytest

from corotui.changes.config.model import Plan
from corotui.changes.quorum_device.request import Algorithm, AlgorithmNeededError
from corotui.cluster.events import Note
from corotui.cluster.model import InstallMethod
from corotui.console import background
from corotui.console.dialogs.fields import FormFields
from corotui.console.editor.text_area import Editor
from corotui.console.keys import MAX_HINTS, KeyBinding, choose_hints, do_nothing
from corotui.console.widgets import MessageBar
from corotui.engine.approve.refusal import Override, Refusal
from corotui.engine.nodes.node_plan import KeyAction
from corotui.engine.outcome import Outcome
from corotui.engine.predict.impact import Duration, Impact, QuorumEffect, QuorumImpact, ResourceEffect, ResourceImpact
from corotui.engine.record.journal import RunState
from corotui.engine.requests import KeyChoice, KeyRotationRequest, PlanOptions, Request, ServiceRequest, UpgradeRequest
from corotui.engine.status import RolloutStatus
from corotui.errors import FileError, RefusedError, WorkError
from corotui.setup.source.releases import known_vulnerabilities, releases_to_build
from corotui.workflow.state import Step, WorkflowState
from tests.support import console_states
from tests.support.console_states import CONF
from tests.support.open_console import Console, console
from tests.support.states import facts

pytestmark = pytest.mark.slow

CHANGES = {"fix", "install", "execute", "recover", "forget", "add_device", "remove_device"}
"""The calls of the fake workflow that would change nodes."""
HELP = KeyBinding("question_mark", "help", do_nothing)
COMMAND = KeyBinding("colon", "commands", do_nothing)
LETTERS = [KeyBinding(name, f"label {name}", do_nothing) for name in "abcdefg"]


@pytest.mark.parametrize("width", [1, 10, 40, 80, 200])
@pytest.mark.parametrize("ascii", [True, False])
def test_footer_respects_width_and_key_limit(width: int, ascii: bool) -> None:
    keys = [KeyBinding("enter", "continue", do_nothing), *LETTERS]
    hints = choose_hints(keys, [HELP, COMMAND], width, ascii=ascii)
    assert len(hints) <= MAX_HINTS
    assert len(hints) == 1 or sum(text.width + 3 for _, text in hints) <= width + 2


def test_footer_always_keeps_help_and_commands() -> None:
    hints = choose_hints(LETTERS, [HELP, COMMAND], 80, ascii=False)
    assert [key for key, _ in hints][-2:] == [HELP.key, COMMAND.key]


@pytest.mark.parametrize(
    ("state", "keys", "called"),
    [
        (console_states.fresh(), ("enter",), ["follow", "discover"]),
        (console_states.discovered(), (), ["follow", "discover"]),
        (console_states.discovered("3.1.7", running=3), (), ["follow", "watch", "discover"]),
    ],
    ids=["new directory waits for Enter", "used directory connects automatically", "running cluster is monitored"],
)
async def test_opening_a_directory_queries_the_nodes(
    state: WorkflowState, keys: tuple[str, ...], called: list[str]
) -> None:
    async with console(state) as ui:
        await ui.press(*keys)
        assert ui.called == called


def refused(override: Override | None, **more: str) -> WorkflowState:
    """Return a state whose plan has a refusal with the given override."""
    planned = console_states.planned()
    refusal = Refusal("pacemaker", "Pacemaker runs there.", "node2", override=override, **more)
    return replace(planned, plan=replace(planned.plan, failed_checks=(refusal,)))


INTERRUPTED = replace(console_states.planned(), interrupted="A rollout to 3 nodes")
PROMPTS = {
    "fix all": (
        (console_states.lacking(), "enter", "v"),
        "$ nft insert rule inet filter input udp dport 5405 accept",
        ("fix", ("host-firewall",) * 3),
    ),
    "roll out": ((console_states.planned(), "enter"), "all nodes will be rolled back", ("execute", None, frozenset())),
    "allow": (
        (refused(Override.PACEMAKER), "enter"),
        "node2: Pacemaker runs there.",
        ("execute", None, frozenset({Override.PACEMAKER})),
    ),
    "forget": ((INTERRUPTED, "F"), "node1: corosync.conf is the new one", ("forget", "from the console")),
    "forget by name": (
        (INTERRUPTED, "colon", *"forget", "enter"),
        "node1: corosync.conf",
        ("forget", "from the console"),
    ),
    "restore by name": (
        (console_states.at(Step.NODES, console_states.planned()), "colon", *"restore", "enter"),
        "generation 1",
        ("execute", CONF, frozenset()),
    ),
    "add qdevice": (
        (console_states.ring(), "v", *"arbiter", "enter"),
        "quorum device on arbiter",
        ("add_device", "arbiter"),
    ),
    "remove qdevice": (
        (console_states.ring_with_device(), "v"),
        "Remove the quorum device on 10.77.0.9",
        ("remove_device",),
    ),
}
"""Name -> (state and keys, text in the prompt, call after confirming)."""


@pytest.mark.parametrize(("begun", "expected", "call"), PROMPTS.values(), ids=PROMPTS)
async def test_key_that_makes_a_change_prompts_first_and_defaults_to_cancel(
    begun: tuple[WorkflowState, *tuple[str, ...]], expected: str, call: tuple[object, ...]
) -> None:
    state, *keys = begun
    async with console(state) as ui:
        await ui.press(*keys)
        assert expected in ui.words
        await ui.press("enter")
        assert call not in ui.workflow.calls
        await ui.press(*keys, "y")
        assert call in ui.workflow.calls


LOST_JOURNAL = replace(console_states.planned(), lost_journal="That is not known.")
FIRST = "There is no earlier corosync.conf to restore."
REASONS = {
    "There are no nodes yet.": (console_states.empty(), "x"),
    "Unknown command 'frobnicate'.": (console_states.fresh(), "colon", *"frobnicate", "enter"),
    "The nodes do not have different authkeys.": (console_states.planned(), "c"),
    "not listed in corosync.conf": (console_states.fresh(), "X"),
    "! 'bad!' ": (console_states.fresh(), "a", *"bad!", "enter"),
    "No change was interrupted.": (console_states.planned(), "colon", *"forget", "enter"),
    "That is not known.": (LOST_JOURNAL, "colon", *"recover", "enter"),
    FIRST: (replace(console_states.planned(), no_earlier_conf=FIRST), "b"),
}
"""Expected message -> the state and the keys that cause it."""


@pytest.mark.parametrize("why", REASONS)
async def test_disabled_key_shows_the_reason(why: str) -> None:
    state, *keys = REASONS[why]
    async with console(state) as ui:
        await ui.press(*keys)
        assert why in ui.words
        assert not CHANGES & set(ui.called)


async def test_cluster_node_is_rejected_as_qnetd_host() -> None:
    async with console(console_states.ring()) as ui:
        await ui.press("v", *"10.77.0.1", "enter")
        assert ui.app.screen.problem
        assert "plan_device" not in ui.called


@pytest.mark.parametrize(("key", "algorithms"), [("a", [None, Algorithm.LMS]), ("n", [None]), ("enter", [None])])
async def test_algorithm_that_lowers_the_tolerance_needs_its_own_key(monkeypatch, key, algorithms) -> None:
    async with console(console_states.ring()) as ui:
        plan = ui.workflow.qdevice.plan
        requested = []

        async def plan_if_chosen(request):
            requested.append(request.algorithm)
            if request.algorithm is None:
                raise AlgorithmNeededError("No node could fail.", Algorithm.LMS, next_step="", codes=())
            return await plan(request)

        monkeypatch.setattr(type(ui.workflow.qdevice), "plan", staticmethod(plan_if_chosen))
        await ui.press("v", *"arbiter", "enter")
        assert "No node could fail." in ui.words
        await ui.press(key)
        assert requested == algorithms


async def test_ring_menu_offers_stop_and_restart() -> None:
    async with console(console_states.ring()) as ui:
        await ui.press("2", "full_stop")
        assert {"s", "R"} <= {key.key for key in ui.app.screen.offered}


async def test_left_and_right_move_between_steps() -> None:
    async with console(console_states.fresh()) as ui:
        await ui.press("right", "right", "left")
        assert ui.step == "prerequisites"
        await ui.press("escape")
        assert ui.step == "nodes"
        await ui.press("left")
        assert "This is the first step." in ui.text
        await ui.press("2")
        assert ui.step == "ring"
        await ui.press("colon", *"net", "enter")
        assert ui.step == "network"


async def test_enter_shows_progress_while_modules_are_still_loading(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    imported = asyncio.Event()
    monkeypatch.setattr(background, "_all_imported", imported)
    monkeypatch.setattr(background, "import_remaining_modules", imported.wait)
    async with console(console_states.fresh()) as ui:
        await ui.press("enter")
        assert "loading" in ui.text
        await ui.press("enter")
        assert "Still running: loading." in ui.words
        assert "discover" not in ui.called
        await ui.press("l")  # cancels the second Enter
        imported.set()
        await ui.settle()
        assert ui.called.count("discover") == 1
        assert "loading" not in ui.text


async def test_network_is_probed_again_after_a_probe_finding_is_fixed() -> None:
    async with console(console_states.probed()) as ui:
        assert "f fix on node2" in ui.text
        await ui.press("f", "y")
        assert [call[0] for call in ui.workflow.calls][-2:] == ["fix", "probe"]


async def test_failed_fix_keeps_its_error_on_screen() -> None:
    doctor = replace(console_states.ring(healthy=False), doctor=(console_states.FIREWALL,))
    for state, keys in (
        (console_states.probed(), ("f", "y")),
        (doctor, ("d", "enter", "y")),
    ):
        async with console(state) as ui:
            ui.workflow.fix_error = WorkError("nft is not there", node="node2", changed="")
            await ui.press(*keys)
            assert ui.called[-1] == "fix"
            assert "node2: nft is not there." in ui.words


async def test_fix_key_fixes_only_the_selected_finding() -> None:
    async with console(console_states.lacking()) as ui:
        await ui.press("tab", "down")
        assert "f fix on node2" in ui.text.lower()
        await ui.press("f", "y")
        assert ("fix", ("name-on-loopback",)) in ui.workflow.calls


async def test_install_uses_the_chosen_method_after_confirmation() -> None:
    async with console(console_states.at(Step.SOFTWARE, console_states.discovered())) as ui:
        await ui.press("down")
        assert ui.workflow.state.cluster.install.method is InstallMethod.SOURCE
        assert "corosync 3.1.10, kronosnet 1.35 and libqb 2.0.10" in ui.text
        await ui.press("c", "down", "enter")
        assert ui.workflow.state.cluster.install.version == "3.1.9"
        assert "corosync 3.1.9, kronosnet 1.31 and libqb 2.0.8" in ui.text
        assert known_vulnerabilities(releases_to_build(ui.workflow.state.cluster.install)[::-1])[:30] in ui.words
        await ui.press("u")
        assert ui.workflow.state.cluster.install.version == "3.1.10"
        await ui.press("enter")
        assert "source" in ui.app.screen.heading + " ".join(row.line.plain for row in ui.app.screen.rows.rows)
        await ui.press("y")
        assert "install" in ui.called


async def test_build_node_can_be_chosen_only_for_the_source_method() -> None:
    async with console(console_states.at(Step.SOFTWARE, console_states.discovered())) as ui:
        await ui.press("B")
        assert "only to the source method" in ui.words
        assert "set_install" not in ui.called
        await ui.press("space", "tab", "tab", "end", "B")
        assert ui.workflow.state.cluster.install.build_node == "node3"


async def test_network_step_selects_probes_and_accepts_links() -> None:
    async with console(console_states.network()) as ui:
        await ui.press("space")
        assert "This is the only link. Add another one first." in ui.words
        assert "choose_links" not in ui.called
        await ui.press("down", "space")
        assert "cannot be a link: node3" in ui.words
        await ui.press("p")
        assert "probe" in ui.called
        ui.workflow.update(probe=console_states.PASSED)
        await ui.press("enter")
        assert "propose_conf" in ui.called
        assert ui.step == "configuration"


async def test_typed_network_is_validated_while_typing() -> None:
    async with console(console_states.network(), (100, 30)) as ui:
        await ui.press("a", *"10.77.0.0")
        assert "10.77.0.0" in ui.app.screen.problem
        await ui.press(*"/24")
        assert "link 0" in ui.app.screen.problem
        await ui.press("enter")
        assert "choose_links" not in ui.called
        await ui.press(*["backspace"] * 12, *"10.99.0.0/16")
        assert "node3" in ui.app.screen.problem
        await ui.press(*["backspace"] * 12, *"10.0.0.0/8")
        assert not ui.app.screen.problem
        assert "10.77.0.0/24" in ui.app.screen.text, "the overlap with link 0 is mentioned"
        await ui.press("enter")
        networks = (ip_network("10.77.0.0/24"), ip_network("10.0.0.0/8"))
        assert ("choose_links", networks) in ui.workflow.calls


async def test_enter_saves_the_proposed_configuration() -> None:
    state = console_states.configured()
    async with console(replace(state, conf_links=state.selected_links)) as ui:  # the fake derives no links
        await ui.press("enter")
        assert ("save_conf", CONF) in ui.workflow.calls
        assert ui.step == "rollout"
        assert "plan" in ui.called


async def test_pull_prompts_for_a_source_only_if_node_files_differ() -> None:
    planned = console_states.planned()

    def holding(*confs: str) -> WorkflowState:
        nodes = [
            replace(node, facts=facts(node.name, conf=conf)) for node, conf in zip(planned.nodes, confs, strict=True)
        ]
        return replace(planned, nodes=tuple(nodes))

    async with console(holding("a", "a", "a")) as ui:
        await ui.press("g")
        assert ("pull", "") in ui.workflow.calls
    async with console(holding("a", "b", "a")) as ui:
        await ui.press("g")
        assert "node1 and node3" in ui.text
        await ui.press("escape", "g", "2")
        assert [call for call in ui.workflow.calls if call[0] == "pull"] == [("pull", "node2")]


@pytest.mark.parametrize(("key", "is_imported"), [("y", True), ("n", False)])
async def test_pull_prompts_before_replacing_an_edit_that_was_not_rolled_out(key: str, is_imported: bool) -> None:
    planned = console_states.planned()
    nodes = tuple(replace(node, facts=facts(node.name, conf="a")) for node in planned.nodes)
    async with console(replace(planned, nodes=nodes)) as ui:
        ui.workflow.has_unsaved_edit = True
        await ui.press("g")
        assert "import" not in ui.called
        await ui.press(key)
        assert ("import" in ui.called) is is_imported


async def test_keyboard_shortcut_toggles_the_keep_failed_option_of_the_plan() -> None:
    async with console(console_states.planned()) as ui:
        await ui.press("K")
        assert ui.workflow.state.plan_options.keep_failed
        await ui.press("K")
        assert not ui.workflow.state.plan_options.keep_failed


async def test_keyboard_shortcut_selects_another_node_as_the_source_of_the_authkey() -> None:
    planned = console_states.planned()
    nodes = tuple(
        replace(node, key_action=KeyAction.KEEP, key_sha256_before=digest)
        for node, digest in zip(planned.plan.nodes, ("a", "b", "a"), strict=True)
    )
    plan = replace(planned.plan, nodes=nodes, key_source="node1")
    async with console(replace(planned, plan=plan)) as ui:
        await ui.press("c")
        assert ("set_plan_options", PlanOptions(KeyChoice("node2"))) in ui.workflow.calls
        assert ("plan",) in ui.workflow.calls


async def test_escape_stops_a_running_operation() -> None:
    async with console(console_states.rolling()) as ui:
        assert "Esc Stop" in ui.text
        await ui.press("escape")
        assert "interrupt" in ui.called
        assert "next safe point" in ui.words


@pytest.mark.parametrize(("result", "shown"), [(None, "in progress by ann@desk"), (RunState.DONE, ": done")])
async def test_rollout_of_another_process_shows_its_status_and_offers_no_recovery(
    result: RunState | None, shown: str
) -> None:
    state = console_states.rolling()
    progress = replace(
        state.progress, running=result is None, in_this_process=False, operator="ann@desk", result=result
    )
    async with console(replace(state, progress=progress, busy="")) as ui:
        assert shown in ui.words
        assert "forget" not in ui.text
        assert "undo rollout" not in ui.text


async def test_escape_does_not_stop_a_rollout_of_another_process() -> None:
    state = console_states.rolling()
    async with console(replace(state, progress=replace(state.progress, in_this_process=False))) as ui:
        assert "Esc stop" not in ui.text
        await ui.press("escape")
        assert ui.step == "configuration"
        assert "interrupt" not in ui.called


async def test_doctor_starts_after_other_background_tasks_have_ended() -> None:
    async with console(replace(console_states.ring(), busy="collecting facts")) as ui:
        await ui.press("d")
        assert "diagnose" not in ui.called
        await ui.become(console_states.ring())
        assert ui.called.count("diagnose") == 1


async def test_enter_during_an_operation_reports_that_it_is_still_running() -> None:
    async with console(console_states.rolling()) as ui:
        await ui.press("enter")
        assert "Still running: rolling out to 3 nodes." in ui.text
        assert "execute" not in ui.called
        await ui.become(console_states.rolling(running=False))
        assert "Still running" not in ui.text, "the operation has ended"
        assert not ui.app.screen.query_one(MessageBar).text


@pytest.mark.parametrize("is_old", [False, True])
async def test_escape_hides_an_error_only_after_there_was_time_to_read_it(is_old: bool, monkeypatch) -> None:
    monkeypatch.setattr("corotui.console.main_screen._OLD_ERROR", 0.0 if is_old else 60.0)
    async with console(replace(console_states.ring(), error="The change has failed.")) as ui:
        message_bar = ui.app.screen.query_one(MessageBar)
        assert message_bar.failure
        await ui.press("escape")
        assert bool(message_bar.failure) is not is_old


async def test_readonly_console_refuses_changes() -> None:
    async with console(console_states.lacking(), readonly=True) as ui:
        for key in ("enter", "f"):
            await ui.press(key)
            assert "This console is read-only." in ui.text
        assert "read-only" in ui.lines[0]
        assert "fix" not in ui.called


async def test_readonly_mode_can_be_left_after_confirmation() -> None:
    async with console(console_states.lacking(), readonly=True) as ui:
        await ui.press("colon", *"allow", "enter", "enter")
        assert "read-only" in ui.lines[0], "cancel is the default"
        await ui.press("colon", *"allow", "enter", "y")
        assert "read-only" not in ui.lines[0]
        await ui.press("enter", "y")
        assert "fix" in ui.called
        await ui.press("colon", *"readonly", "enter")
        assert "read-only" in ui.lines[0]


async def test_editor_becomes_writable_after_leaving_readonly_mode() -> None:
    async with console(console_states.configured(), readonly=True) as ui:
        editor = ui.app.query_one(Editor)
        shown_only = [editor.read_only]
        await ui.press("colon", *"allow", "enter", "y", "e")
        shown_only.append(editor.read_only)
        assert shown_only == [True, False]
        assert editor.has_focus


@pytest.mark.parametrize("step", Step)
async def test_no_single_key_press_changes_a_node(step: Step) -> None:
    """Press each key of the pane in several states, then Enter, which chooses the default of any prompt."""
    bases = (
        console_states.lacking(),
        console_states.planned(),
        console_states.ring(),
        console_states.ring(healthy=False),
    )
    for base in (*bases, INTERRUPTED):
        async with console(console_states.at(step, base)) as ui:
            for binding in (*ui.pane.key_bindings(ui.session.state), ui.pane.enter_key()):
                ui.workflow.show(console_states.at(step, base))
                await ui.press(binding.key)
                if ui.app.screen is not ui.app.screen_stack[0]:
                    await ui.press("escape" if ui.app.query("Input") else "enter")
                while ui.app.screen is not ui.app.screen_stack[0]:
                    await ui.press("escape")
                assert not CHANGES & set(ui.called), (binding.key, ui.called)


async def test_removing_a_node_prompts_and_can_be_undone() -> None:
    async with console(console_states.fresh()) as ui:
        await ui.press("down", "x", "enter")
        assert len(ui.workflow.state.cluster.nodes) == 3
        await ui.press("x", "y")
        assert names(ui) == ["node1", "node3"]
        await ui.press("u")
        assert set(names(ui)) == {"node1", "node2", "node3"}


def names(ui: Console) -> list[str]:
    """Return the node names in cluster.toml."""
    return [node.name for node in ui.workflow.state.cluster.nodes]


async def test_completed_rollout_clears_the_undo_stack() -> None:
    async with console(console_states.fresh()) as ui:
        await ui.press("a", *"node4=10.77.0.4", "enter")
        assert "node4" in names(ui)
        ui.workflow.update(outcome=Outcome(RolloutStatus.DONE, "It is done."))
        await ui.press("u")
        assert "There is nothing to undo." in ui.words
        assert "node4" in names(ui)


async def test_undo_is_refused_during_an_operation_and_in_readonly_mode() -> None:
    async with console(console_states.fresh()) as ui:
        await ui.press("down", "x", "y")
        ui.workflow.update(busy="rolling out to 3 nodes", progress=console_states.rolling().progress)
        await ui.press("u")
        assert "Still running: rolling out to 3 nodes." in ui.words
        assert ui.session.held_key is None
        ui.workflow.update(busy="", progress=None)
        await ui.press("colon", *"readonly", "enter", "u")
        assert "This console is read-only." in ui.text
        await ui.press("colon", *"undo", "enter")
        assert names(ui) == ["node1", "node3"]
        await ui.press("colon", *"allow", "enter", "y", "u")
        assert "node2" in names(ui)


async def test_failed_undo_can_be_retried() -> None:
    async with console(console_states.fresh()) as ui:
        await ui.press("down", "x", "y")
        ui.workflow.refuse = FileError("cluster.toml", "cannot be written: No space left on device")
        await ui.press("u")
        assert "No space left on device" in ui.words
        await ui.press("u")
        assert "node2" in names(ui)


async def test_ctrl_c_cancels_a_prompt() -> None:
    async with console(console_states.lacking()) as ui:
        await ui.press("enter", "ctrl+c")
        assert ui.app.is_running
        assert "fix" not in ui.called
        assert len(ui.app.screen_stack) == 1


async def test_editing_a_node_keeps_its_position_and_can_be_undone() -> None:
    async with console(console_states.fresh()) as ui:
        await ui.press("down", "e")
        assert "settings of node2" in ui.text
        await ui.press("tab", "end", *"b", "enter")
        assert names(ui) == ["node1", "node2b", "node3"]
        assert "remove_node" not in ui.called
        await ui.press("u")
        assert "Undone: node2 was changed." in ui.text
        assert names(ui) == ["node1", "node2", "node3"]


async def test_editing_the_local_node_keeps_it_marked_as_local_unless_the_host_is_changed() -> None:
    fresh = console_states.fresh()
    this, *others = fresh.cluster.nodes
    local = replace(fresh, cluster=replace(fresh.cluster, nodes=(replace(this, local=True), *others)))
    async with console(local) as ui:
        await ui.press("e", "tab", "end", *"b", "enter")
        assert ui.workflow.state.cluster.nodes[0] == replace(this, name="node1b", local=True)
        await ui.press("e", "end", *"9", "enter")
        assert not ui.workflow.state.cluster.nodes[0].local
    async with console(replace(local, conf=CONF)) as ui:
        await ui.press("e", "tab", "end", *"b", "enter")
        assert ("propose_rename", "node1", "node1b") in ui.workflow.calls


async def test_refused_restore_shows_the_refusal_without_a_prompt() -> None:
    async with console(refused(None, next_step="Remove it first.")) as ui:
        await ui.press("b")
        assert len(ui.app.screen_stack) == 1
        assert "node2: Pacemaker runs there." in ui.words
        assert "Remove it first." in ui.words


async def test_form_keeps_values_when_the_focus_moves() -> None:
    async with console(console_states.empty()) as ui:
        await ui.press("a", "up", *"jump1", "down", *"10.0.0.7")
        assert "jump1" in ui.text
        await ui.pilot.click(FormFields, offset=(30, 1))
        await ui.press(*"a1")
        await ui.pilot.click(FormFields, offset=(13, 1))
        await ui.press("b", "enter")
        node = ui.workflow.state.cluster.nodes[0]
        assert (node.host, node.ssh.user, node.ssh.jump) == ("10.0.0.7", "ba1", "jump1")


async def test_new_node_inherits_ssh_settings_of_the_last_node() -> None:
    async with console(console_states.fresh()) as ui:
        await ui.press("a", *"10.77.0.4", "enter")
        node = ui.workflow.state.cluster.nodes[-1]
        assert (node.ssh.user, node.ssh.sudo) == ("ec2-user", True)


async def test_step_keeps_cursor_and_filter_while_hidden() -> None:
    async with console(console_states.fresh()) as ui:
        await ui.press("slash", *"!node1", "enter", "down")
        selected = ui.pane.selected
        text = ui.text
        await ui.press("colon", *"software", "enter")
        assert not ui.pane.row_list.filter_text
        await ui.press("colon", *"conf", "enter", "6")
        assert selected == "node3"
        assert ui.pane.selected == selected
        assert ui.text == text


async def test_filter_hides_other_items_until_escape() -> None:
    async with console(console_states.lacking()) as ui:
        await ui.press("tab", "slash", *"127.0", "enter")
        assert console_states.LOOPBACK.what in ui.text
        assert "node1's firewall" not in ui.text
        await ui.press("escape")
        assert "node1's firewall" in ui.text
        assert ui.step == "prerequisites"


async def test_unchanged_log_is_not_drawn_again(monkeypatch: pytest.MonkeyPatch) -> None:
    async with console(console_states.ring()) as ui:
        ui.workflow.report_event(Note(text="A note."))
        await ui.press("l")
        redraws = []
        monkeypatch.setattr(ui.session.screen.log_pane, "set_rows", redraws.append)
        await ui.settle()
        assert not redraws
        ui.workflow.report_event(Note(text="Another note."))
        await ui.settle()
        assert len(redraws) == 1


async def test_log_can_be_enlarged_and_focused() -> None:
    async with console(console_states.fresh()) as ui:
        small = ui.session.screen.log_pane.size.height
        await ui.press("l")
        assert ui.session.screen.log_pane.size.height > small
        await ui.press("tab")
        assert ui.app.focused is ui.session.screen.log_pane
        await ui.press("escape")
        assert ui.app.focused is not ui.session.screen.log_pane


async def test_copying_to_the_clipboard_also_saves_the_text_to_a_private_file(tmp_path: Path) -> None:
    (tmp_path / ".corotui").mkdir()
    async with console(replace(console_states.lacking(), directory=str(tmp_path))) as ui:
        await ui.press("tab", "y")
        assert "Sent the item" in ui.words
        kept = tmp_path / ".corotui" / "yanked.txt"
        assert "firewall drops UDP 5405" in kept.read_text()
        assert kept.stat().st_mode & 0o077 == 0


@pytest.mark.parametrize("key", ["q", "ctrl+c", "ctrl+q"])
async def test_quit_does_not_prompt_when_idle(key: str) -> None:
    async with console(console_states.fresh()) as ui:
        await ui.pilot.press(key)
        await ui.pilot.pause()
        assert ui.app.return_value == 0


async def test_quit_during_an_operation_prompts_and_defaults_to_cancel() -> None:
    async with console(console_states.rolling()) as ui:
        await ui.press("q")
        assert "Still running: rolling out to 3 nodes." in ui.text
        await ui.press("enter")
        assert ui.app.return_value is None
        await ui.pilot.press("q", "s")
        await ui.pilot.pause()
        assert "stop" in ui.called


async def test_dialog_supports_vi_keys_and_shows_key_help() -> None:
    async with console(console_states.rolling()) as ui:
        await ui.press("q")
        assert "[n Stay here]" in ui.text
        await ui.press("l")
        assert "[n Stay here]" not in ui.text
        await ui.press("h")
        assert "[n Stay here]" in ui.text
        await ui.press("question_mark")
        assert "Esc: stay here." in ui.text


async def test_help_scrolls_with_j_and_k_and_is_reset_when_reopened() -> None:
    async with console(console_states.ring()) as ui:
        await ui.press("question_mark")
        first = ui.text
        await ui.press("j", "question_mark")
        assert ui.text != first
        await ui.press("k")
        assert "Enter confirms" in ui.text
        await ui.press("q", "question_mark")
        assert ui.text == first


async def test_refusal_is_shown_and_logged() -> None:
    async with console(console_states.fresh()) as ui:
        ui.workflow.refuse = RefusedError("Another corotui holds the lock.")
        await ui.press("enter")
        assert "Another corotui holds the lock." in ui.words
        assert any("Another corotui" in entry.text for entry in ui.session.activity_log.entries)


async def test_internal_error_is_reported_without_a_traceback(tmp_path: Path) -> None:
    async def broken() -> None:
        await asyncio.sleep(0)
        raise KeyError("x")

    async with console(replace(console_states.fresh(), directory=str(tmp_path))) as ui:
        ui.session.background.start(broken)
        await ui.settle()
        assert "Internal error in corotui: KeyError" in ui.words
        assert "Traceback" not in ui.text
        assert "KeyError" in (tmp_path / ".corotui" / "console.log").read_text()


SERVICE_PLAN = Plan(
    "db",
    CONF,
    "0" * 64,
    (),
    title="Restart of node1, node2, node3",
    summary=("Restart corosync on node1, node2 and node3 simultaneously.",),
    impact=Impact(QuorumImpact(QuorumEffect.INTERRUPTED, outage=Duration(4, 4))),
    request=ServiceRequest("restart"),
)


@pytest.mark.parametrize(
    ("key", "request_"),
    [
        ("R", ServiceRequest("restart")),
        ("s", ServiceRequest("stop", ("node2",))),
        ("t", ServiceRequest("start")),
        ("U", UpgradeRequest()),
        ("A", KeyRotationRequest()),
    ],
)
async def test_disruptive_key_on_ring_screen_shows_impact_and_defaults_to_cancel(key: str, request_: Request) -> None:
    async with console(console_states.ring()) as ui:
        ui.workflow.service_plan = SERVICE_PLAN
        await ui.press("down", key)
        assert ("plan_request", request_) in ui.workflow.calls
        assert "about 4 s" in ui.words
        await ui.press("enter")
        assert "execute" not in ui.called
        await ui.press(key, "y", "enter")
        assert "execute" not in ui.called, "a loss of quorum takes the cluster's name"
        await ui.press("escape", key, *"db", "enter")
        assert ("execute", SERVICE_PLAN, frozenset({Override.QUORUM})) in ui.workflow.calls


async def test_prompt_offers_to_move_resources_only_if_quorum_is_kept() -> None:
    async with console(console_states.ring()) as ui:
        ui.workflow.service_plan = all_stop = replace(SERVICE_PLAN, kept_resources=("db",))
        await ui.press("R")
        assert "move resources first" not in ui.text, "without quorum, no node can run them"
        await ui.press("escape")
        impact = Impact(resources=(ResourceImpact("node1", ("db",), ResourceEffect.MOVED),))
        ui.workflow.service_plan = kept = replace(all_stop, keeps_quorum=True, impact=impact)
        await ui.press("R", "m")
        assert "move resources first" not in ui.text
        await ui.press("y")
        assert ("execute", replace(kept, kept_resources=()), frozenset({Override.PACEMAKER})) in ui.workflow.calls
    planned = console_states.planned()
    async with console(replace(planned, plan=replace(planned.plan, kept_resources=("db",), keeps_quorum=True))) as ui:
        await ui.press("enter", "m")
        assert ui.called[-1] == "plan"
        assert ui.workflow.state.plan_options.move_resources


async def test_refusal_that_cannot_be_overridden_is_shown_without_a_prompt() -> None:
    async with console(console_states.ring()) as ui:
        refusal = Refusal("no-key", "This cluster is not encrypted, so no key is in use.")
        ui.workflow.service_plan = replace(SERVICE_PLAN, failed_checks=(refusal,))
        await ui.press("A")
        assert "This cluster is not encrypted" in ui.words
        await ui.press("y")
        assert "execute" not in ui.called


async def test_keys_typed_while_a_dialog_is_opening_go_to_that_dialog() -> None:
    async with console(console_states.ring()) as ui:
        await ui.press_at_once(*["question_mark"] * 4)
        assert len(ui.app.screen_stack) <= 2, "the same dialog is open more than once"
