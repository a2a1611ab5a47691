"""Keys: each does what its label says, asks first where it has to, and says why when it does nothing."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from ipaddress import ip_network
from pathlib import Path

import pytest
from textual import events

from corotui.cluster.model import InstallMethod
from corotui.console import background
from corotui.console.editor import Editor
from corotui.console.keys import MAX_HINTS, KeyBinding, choose_hints, do_nothing
from corotui.console.widgets import FormFields, MessageBar
from corotui.errors import FileError, RefusedError, WorkError
from corotui.rollout.history.journal import RunState
from corotui.rollout.impact import Duration, Impact, QuorumEffect, QuorumImpact
from corotui.rollout.model import (
    KeyAction,
    KeyChoice,
    KeyRotationRequest,
    Outcome,
    Plan,
    PlanOptions,
    Request,
    RolloutStatus,
    ServiceRequest,
    UpgradeRequest,
)
from corotui.rollout.overrides import Override, Refusal
from corotui.workflow.state import Step, WorkflowState
from tests.support import console_states
from tests.support.console_states import CONF
from tests.support.open_console import Console, console
from tests.support.states import facts

CHANGES = {
    *("fix", "install", "apply", "recover", "forget", "restore", "change_services", "add_device", "remove_device"),
}
"""What changes nodes."""
HELP = KeyBinding("question_mark", "help", do_nothing)
COMMAND = KeyBinding("colon", "commands", do_nothing)
LETTERS = [KeyBinding(name, f"label {name}", do_nothing) for name in "abcdefg"]


@pytest.mark.parametrize("width", [1, 10, 40, 80, 200])
@pytest.mark.parametrize("ascii", [True, False])
def test_key_line_fits_and_has_at_most_six(width: int, ascii: bool) -> None:
    keys = [KeyBinding("enter", "go on", do_nothing), *LETTERS]
    hints = choose_hints(keys, [HELP, COMMAND], width, ascii=ascii)
    assert len(hints) <= MAX_HINTS
    assert len(hints) == 1 or sum(text.width + 3 for _, text in hints) <= width + 2


def test_key_line_keeps_help_and_commands() -> None:
    hints = choose_hints(LETTERS, [HELP, COMMAND], 80, ascii=False)
    assert [key for key, _ in hints][-2:] == [HELP.key, COMMAND.key]


@pytest.mark.parametrize(
    ("state", "keys", "did"),
    [
        (console_states.fresh(), ("enter",), ["follow", "discover"]),
        (console_states.looked(), (), ["follow", "discover"]),
        (console_states.looked("3.1.7", running=3), (), ["follow", "watch", "discover"]),
    ],
    ids=["a new directory waits for Enter", "one that was in use connects by itself", "a ring is watched at once"],
)
async def test_the_nodes_are_asked(state: WorkflowState, keys: tuple[str, ...], did: list[str]) -> None:
    async with console(state) as it:
        await it.press(*keys)
        assert it.did == did


def refused(consent: Override | None, **more: str) -> WorkflowState:
    """A plan that says no, unless the operator allows it."""
    planned = console_states.planned()
    refusal = Refusal("pacemaker", "Pacemaker runs there.", "node2", override=consent, **more)
    return replace(planned, plan=replace(planned.plan, failed_checks=(refusal,)))


INTERRUPTED = replace(console_states.planned(), interrupted="A rollout to 3 nodes")
ASKED = {
    "fix all": (
        (console_states.lacking(), "enter"),
        "$ nft insert rule inet filter input udp dport 5405 accept",
        ("fix", ("host-firewall",) * 3),
    ),
    "roll out": ((console_states.planned(), "enter"), "Quorum: not affected", ("execute", None, frozenset())),
    "allow": (
        (refused(Override.PACEMAKER), "enter"),
        "node2: Pacemaker runs there.",
        ("execute", None, frozenset({Override.PACEMAKER})),
    ),
    "forget": ((INTERRUPTED, "F"), "node1: corosync.conf is the new one.", ("forget", "from the console")),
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
        "Add the quorum device on arbiter",
        ("add_device", "arbiter"),
    ),
    "remove qdevice": (
        (console_states.ring_with_device(), "v"),
        "Remove the quorum device on 10.77.0.9",
        ("remove_device",),
    ),
}
"""What a key asks: the state and the keys, a sentence of the question, and what Yes does."""


@pytest.mark.parametrize(("begun", "said", "call"), ASKED.values(), ids=ASKED)
async def test_it_is_asked_with_the_focus_on_no(
    begun: tuple[WorkflowState, *tuple[str, ...]], said: str, call: tuple[object, ...]
) -> None:
    state, *keys = begun
    async with console(state) as it:
        await it.press(*keys)
        assert said in it.words
        await it.press("enter")
        assert call not in it.workflow.calls
        await it.press(*keys, "y")
        assert call in it.workflow.calls


LOST_JOURNAL = replace(console_states.planned(), lost_journal="That is not known.")
FIRST = "There is no earlier corosync.conf to restore."
REASONS = {
    "There is no node yet.": (console_states.empty(), "x"),
    "Add a node first.": (console_states.empty(), "enter"),
    "There is no command 'frobnicate'.": (console_states.fresh(), "colon", *"frobnicate", "enter"),
    "The nodes do not have different keys.": (console_states.planned(), "c"),
    "corosync.conf does not name this node.": (console_states.fresh(), "X"),
    "'bad host' is neither a host name nor an address.": (console_states.fresh(), "a", *"bad host", "enter"),
    "is a node of this cluster": (console_states.ring(), "v", *"10.77.0.1", "enter"),
    "No rollout was interrupted.": (console_states.planned(), "colon", *"forget", "enter"),
    "That is not known.": (LOST_JOURNAL, "colon", *"recover", "enter"),
    FIRST: (replace(console_states.planned(), no_earlier_conf=FIRST), "b"),
}
"""Why keys do nothing, and when."""


@pytest.mark.parametrize("why", REASONS)
async def test_a_key_that_does_nothing_says_why(why: str) -> None:
    state, *keys = REASONS[why]
    async with console(state) as it:
        await it.press(*keys)
        assert why in it.words
        assert not CHANGES & set(it.did)


async def test_left_and_right_move_between_steps() -> None:
    async with console(console_states.fresh()) as it:
        await it.press("right", "right", "left")
        assert it.step == "software"
        await it.press("escape")
        assert it.step == "nodes"
        await it.press("left")
        assert "This is the first step." in it.text
        await it.press("6")
        assert it.step == "ring"
        await it.press("colon", *"net", "enter")
        assert it.step == "network"


async def test_enter_shows_at_once_that_it_begins_while_corotui_is_still_being_imported(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    imported = asyncio.Event()
    monkeypatch.setattr(background, "_all_imported", imported)
    monkeypatch.setattr(background, "import_the_rest", imported.wait)
    async with console(console_states.fresh()) as it:
        await it.press("enter")
        assert "getting ready" in it.text
        await it.press("enter")
        assert "Still running: getting ready." in it.words
        assert "discover" not in it.did
        imported.set()
        await it.settle()
        assert it.did.count("discover") == 1
        assert "getting ready" not in it.text


async def test_after_a_fix_of_what_a_probe_found_it_probes_again() -> None:
    async with console(console_states.probed()) as it:
        await it.press("down")
        assert "f fix on node2" in it.text
        await it.press("f", "y")
        assert [call[0] for call in it.workflow.calls][-2:] == ["fix", "probe"]


async def test_after_a_fix_that_failed_the_reason_stays() -> None:
    doctor = replace(console_states.ring(healthy=False), doctor=(console_states.FIREWALL,))
    for state, keys in (
        (console_states.probed(), ("down", "f", "y")),
        (doctor, ("d", "enter", "y")),
    ):
        async with console(state) as it:
            it.workflow.fix_error = WorkError("nft is not there", node="node2", changed="")
            await it.press(*keys)
            assert it.did[-1] == "fix"
            assert "node2: nft is not there." in it.words


async def test_fixing_one_is_for_the_finding_under_the_cursor() -> None:
    async with console(console_states.lacking()) as it:
        await it.press("down", "down")
        assert "f fix on node2" in it.text
        await it.press("f", "y")
        assert ("fix", ("name-on-loopback",)) in it.workflow.calls


async def test_install_asks_and_the_method_can_be_chosen() -> None:
    async with console(console_states.at(Step.SOFTWARE, console_states.looked())) as it:
        await it.press("down", "space")
        assert it.workflow.state.cluster.install.method is InstallMethod.SOURCE
        assert "corosync 3.1.10, kronosnet 1.35, libqb 2.0.10" in it.text
        await it.press("c")
        assert it.workflow.state.cluster.install.version == "3.1.9"
        assert "corosync 3.1.9, kronosnet 1.31, libqb 2.0.8" in it.text
        assert "Known vulnerabilities: corosync 3.1.9" in it.text
        await it.press("u")
        assert it.workflow.state.cluster.install.version == ""
        await it.press("enter")
        assert "build from source" in it.words
        await it.press("y")
        assert "install" in it.did


async def test_a_node_builds_only_where_corosync_is_built_from_source() -> None:
    async with console(console_states.at(Step.SOFTWARE, console_states.looked())) as it:
        await it.press("B")
        assert "This is for a build from source. Choose that method first." in it.words
        assert "set_install" not in it.did
        await it.press("down", "space", "end", "B")
        assert it.workflow.state.cluster.install.build_node == "node3"


async def test_links_are_chosen_proved_and_taken() -> None:
    async with console(console_states.network()) as it:
        await it.press("space")
        assert "This is the only link. Add another one first." in it.words
        assert "choose_links" not in it.did
        await it.press("down", "down", "space")
        assert "cannot be a link: node3 has no address in it." in it.words
        await it.press("p")
        assert "probe" in it.did
        await it.press("enter")
        assert "propose_conf" in it.did
        assert it.step == "configuration"


async def test_a_network_is_judged_while_it_is_typed() -> None:
    async with console(console_states.network(), (100, 30)) as it:
        await it.press("a", *"10.77.0.0")
        assert "10.77.0.0 is not a network" in it.words or "10.77.0.0/24 is already link 0" in it.words
        await it.press(*"/24")
        assert "10.77.0.0/24 is link 0 already." in it.words
        await it.press("enter")
        assert "choose_links" not in it.did
        await it.press(*["backspace"] * 12, *"10.99.0.0/16")
        assert "10.99.0.0/16 cannot be a link: node1, node2 and node3 have no address" in it.words
        await it.press(*["backspace"] * 12, *"10.0.0.0/8")
        assert "10.0.0.0/8 reaches every node, but: it overlaps 10.77.0.0/24" in it.words
        await it.press("enter")
        networks = (ip_network("10.77.0.0/24"), ip_network("10.0.0.0/8"))
        assert ("choose_links", networks) in it.workflow.calls


async def test_the_proposed_configuration_is_saved_by_enter() -> None:
    async with console(console_states.configured()) as it:
        await it.press("enter")
        assert ("save_conf", CONF) in it.workflow.calls
        assert it.step == "rollout"
        assert "plan" in it.did


async def test_the_nodes_file_is_taken_over_and_where_they_differ_it_is_asked_whose() -> None:
    planned = console_states.planned()

    def holding(*confs: str) -> WorkflowState:
        nodes = [
            replace(node, facts=facts(node.name, conf=conf)) for node, conf in zip(planned.nodes, confs, strict=True)
        ]
        return replace(planned, nodes=tuple(nodes))

    async with console(holding("a", "a", "a")) as it:
        await it.press("g")
        assert ("pull", "") in it.workflow.calls
    async with console(holding("a", "b", "a")) as it:
        await it.press("g")
        assert "node1 and node3" in it.text
        await it.press("escape", "g", "2")
        assert [call for call in it.workflow.calls if call[0] == "pull"] == [("pull", "node2")]


async def test_a_failed_change_can_be_left_as_it_is() -> None:
    async with console(console_states.planned()) as it:
        await it.press("K")
        assert it.workflow.state.plan_options.keep_failed
        await it.press("K")
        assert not it.workflow.state.plan_options.keep_failed


async def test_the_key_of_another_node_can_be_taken() -> None:
    planned = console_states.planned()
    nodes = tuple(
        replace(node, key_action=KeyAction.KEEP, key_sha256_before=digest)
        for node, digest in zip(planned.plan.nodes, ("a", "b", "a"), strict=True)
    )
    plan = replace(planned.plan, nodes=nodes, key_source="node1")
    async with console(replace(planned, plan=plan)) as it:
        await it.press("c")
        assert ("set_plan_options", PlanOptions(KeyChoice("node2"))) in it.workflow.calls
        assert ("plan",) in it.workflow.calls


async def test_escape_stops_work_that_runs() -> None:
    async with console(console_states.rolling()) as it:
        assert "Esc stop " in it.text
        await it.press("escape")
        assert "stop" in it.did
        assert "It stops at the next safe point. After the last one it goes on to its end." in it.words


@pytest.mark.parametrize(("result", "shown"), [(None, "in progress by ann@desk"), (RunState.DONE, ": done")])
async def test_rollout_of_another_process_shows_its_status_and_offers_no_recovery(
    result: RunState | None, shown: str
) -> None:
    state = console_states.rolling()
    progress = replace(
        state.progress, running=result is None, in_this_process=False, operator="ann@desk", result=result
    )
    async with console(replace(state, progress=progress, busy="")) as it:
        assert shown in it.words
        assert "forget" not in it.text
        assert "undo rollout" not in it.text


async def test_a_rollout_of_another_process_cannot_be_stopped_by_escape() -> None:
    state = console_states.rolling()
    async with console(replace(state, progress=replace(state.progress, in_this_process=False))) as it:
        assert "Esc stop" not in it.text
        await it.press("escape")
        assert it.step == "configuration"
        assert "stop" not in it.did


async def test_the_doctor_begins_when_other_work_has_ended() -> None:
    async with console(replace(console_states.ring(), busy="asking the nodes for facts")) as it:
        await it.press("d")
        assert "diagnose" not in it.did
        await it.become(console_states.ring())
        assert it.did.count("diagnose") == 1


async def test_enter_while_work_runs_says_what_runs() -> None:
    async with console(console_states.rolling()) as it:
        await it.press("enter")
        assert "Still running: rolling out to 3 nodes. It has to end first." in it.text
        assert "apply" not in it.did
        message_bar = it.app.screen.query_one(MessageBar)
        assert message_bar.text
        await it.become(console_states.rolling(running=False))
        assert not message_bar.text, "what it says has ended"


async def test_readonly_changes_nothing_and_says_why() -> None:
    async with console(console_states.lacking(), readonly=True) as it:
        for key in ("enter", "f"):
            await it.press(key)
            assert "This console is read-only." in it.text
        assert "read-only" in it.lines[0]
        assert "fix" not in it.did


async def test_readonly_is_lifted_in_place_after_a_question() -> None:
    async with console(console_states.lacking(), readonly=True) as it:
        await it.press("colon", *"allow", "enter", "enter")
        assert "read-only" in it.lines[0], "No has the focus"
        await it.press("colon", *"allow", "enter", "y")
        assert "read-only" not in it.lines[0]
        await it.press("enter", "y")
        assert "fix" in it.did
        await it.press("colon", *"readonly", "enter")
        assert "read-only" in it.lines[0]


async def test_a_configuration_that_was_only_shown_can_be_edited_once_that_is_allowed() -> None:
    async with console(console_states.configured(), readonly=True) as it:
        editor = it.app.query_one(Editor)
        shown_only = [editor.read_only]
        await it.press("colon", *"allow", "enter", "y", "e")
        shown_only.append(editor.read_only)
        assert shown_only == [True, False]
        assert editor.has_focus


@pytest.mark.parametrize("step", Step)
async def test_no_single_key_changes_a_node(step: Step) -> None:
    """Each key of a pane, and Enter, in each of its conditions; and Enter again, which No gets."""
    bases = (
        console_states.lacking(),
        console_states.planned(),
        console_states.ring(),
        console_states.ring(healthy=False),
    )
    for base in (*bases, INTERRUPTED):
        async with console(console_states.at(step, base)) as it:
            for binding in (*it.pane.key_bindings(it.session.state), it.pane.enter_key()):
                it.workflow.show(console_states.at(step, base))
                await it.press(binding.key)
                if it.app.screen is not it.app.screen_stack[0]:
                    await it.press("escape" if it.app.query("Input") else "enter")
                while it.app.screen is not it.app.screen_stack[0]:
                    await it.press("escape")
                assert not CHANGES & set(it.did), (binding.key, it.did)


async def test_removing_a_node_asks_and_can_be_undone() -> None:
    async with console(console_states.fresh()) as it:
        await it.press("down", "x", "enter")
        assert len(it.workflow.state.cluster.nodes) == 3
        await it.press("x", "y")
        assert names(it) == ["node1", "node3"]
        await it.press("u")
        assert set(names(it)) == {"node1", "node2", "node3"}


def names(it: Console) -> list[str]:
    """The nodes in cluster.toml."""
    return [node.name for node in it.workflow.state.cluster.nodes]


async def test_undo_leaves_alone_what_was_rolled_out() -> None:
    async with console(console_states.fresh()) as it:
        await it.press("a", *"10.77.0.4", "tab", *"node4", "enter")
        assert "node4" in names(it)
        it.workflow.update(outcome=Outcome(RolloutStatus.DONE, "It is done."))
        await it.press("u")
        assert "There is nothing to undo." in it.words
        assert "node4" in names(it)


async def test_undo_waits_for_running_work_and_changes_nothing_in_a_readonly_console() -> None:
    async with console(console_states.fresh()) as it:
        await it.press("down", "x", "y")
        it.workflow.update(busy="rolling out to 3 nodes")
        await it.press("u")
        assert "Still running: rolling out to 3 nodes." in it.words
        it.workflow.update(busy="")
        await it.press("colon", *"readonly", "enter", "u")
        assert "This console is read-only." in it.text
        await it.press("colon", *"undo", "enter")
        assert names(it) == ["node1", "node3"]
        await it.press("colon", *"allow", "enter", "y", "u")
        assert "node2" in names(it)


async def test_an_undo_that_failed_can_be_tried_again() -> None:
    async with console(console_states.fresh()) as it:
        await it.press("down", "x", "y")
        it.workflow.refuse = FileError("cluster.toml", "cannot be written: No space left on device")
        await it.press("u")
        assert "No space left on device" in it.words
        await it.press("u")
        assert "node2" in names(it)


async def test_ctrl_c_at_a_question_says_no() -> None:
    async with console(console_states.lacking()) as it:
        await it.press("enter", "ctrl+c")
        assert it.app.is_running
        assert "fix" not in it.did
        assert len(it.app.screen_stack) == 1


async def test_a_node_is_changed_in_its_place_and_that_can_be_undone() -> None:
    async with console(console_states.fresh()) as it:
        await it.press("down", "e")
        assert "How ssh reaches node2" in it.text
        await it.press("tab", "end", *"b", "enter")
        assert names(it) == ["node1", "node2b", "node3"]
        assert "remove_node" not in it.did
        await it.press("u")
        assert "Undone: node2 was changed." in it.text
        assert names(it) == ["node1", "node2", "node3"]


async def test_a_node_that_is_this_machine_stays_that_unless_it_gets_another_host() -> None:
    fresh = console_states.fresh()
    this, *others = fresh.cluster.nodes
    local = replace(fresh, cluster=replace(fresh.cluster, nodes=(replace(this, local=True), *others)))
    async with console(local) as it:
        await it.press("e", "tab", "end", *"b", "enter")
        assert it.workflow.state.cluster.nodes[0] == replace(this, name="node1b", local=True)
        await it.press("e", "end", *"9", "enter")
        assert not it.workflow.state.cluster.nodes[0].local
    async with console(replace(local, conf=CONF)) as it:
        await it.press("e", "tab", "end", *"b", "enter")
        assert ("propose_rename", "node1", "node1b") in it.workflow.calls


async def test_a_restore_that_is_refused_is_not_offered() -> None:
    async with console(refused(None, next_step="Take it out first.")) as it:
        await it.press("b")
        assert "goes to 3 nodes" not in it.words
        assert "node2: Pacemaker runs there." in it.words
        assert "Take it out first." in it.words


async def test_a_form_keeps_every_line_wherever_the_cursor_goes() -> None:
    async with console(console_states.empty()) as it:
        await it.press("a", "up", *"jump1", "down", *"root@10.0.0.7")
        assert "jump1" in it.text
        await it.pilot.click(FormFields, offset=(20, 1))
        await it.press(*"a1")
        await it.pilot.click(FormFields, offset=(10, 1))
        await it.press("b", "enter")
        node = it.workflow.state.cluster.nodes[0]
        assert (node.name, node.host, node.ssh.user, node.ssh.jump) == ("ba1", "10.0.0.7", "root", "jump1")


async def test_the_next_node_is_reached_like_the_last_one() -> None:
    async with console(console_states.fresh()) as it:
        await it.press("a", *"10.77.0.4", "enter")
        node = it.workflow.state.cluster.nodes[-1]
        assert (node.ssh.user, node.ssh.sudo) == ("ec2-user", True)


async def test_a_step_keeps_its_cursor_and_its_filter_while_another_one_is_shown() -> None:
    async with console(console_states.fresh()) as it:
        await it.press("slash", *"!node1", "enter", "down")
        selected, text = it.pane.selected, it.text
        await it.press("2")
        assert not it.pane.row_list.filter_text
        await it.press("4", "1")
        assert selected == "node3"
        assert it.pane.selected == selected
        assert it.text == text


async def test_filter_shows_only_what_matches_and_escape_shows_all() -> None:
    async with console(console_states.lacking()) as it:
        await it.press("slash", *"127.0", "enter")
        assert "node2's name means 127.0.1.1" in it.text
        assert "node1's firewall" not in it.text
        await it.press("escape")
        assert "node1's firewall" in it.text
        assert it.step == "software"


async def test_the_log_grows_and_takes_the_focus() -> None:
    async with console(console_states.fresh()) as it:
        small = it.session.screen.log_pane.size.height
        await it.press("l")
        assert it.session.screen.log_pane.size.height > small
        await it.press("tab")
        assert it.app.focused is it.session.screen.log_pane
        await it.press("escape")
        assert it.app.focused is not it.session.screen.log_pane


async def test_yank_goes_to_a_file_and_never_claims_that_it_arrived(tmp_path: Path) -> None:
    (tmp_path / ".corotui").mkdir()
    async with console(replace(console_states.lacking(), directory=str(tmp_path))) as it:
        await it.press("y")
        assert "Sent to the terminal: the item" in it.words
        kept = tmp_path / ".corotui" / "yanked.txt"
        assert "firewall drops UDP 5405" in kept.read_text()
        assert kept.stat().st_mode & 0o077 == 0


@pytest.mark.parametrize("key", ["q", "ctrl+c", "ctrl+q"])
async def test_leaving_does_not_ask_when_nothing_runs(key: str) -> None:
    async with console(console_states.fresh()) as it:
        await it.pilot.press(key)
        await it.pilot.pause()
        assert it.app.return_value == 0


async def test_leaving_while_work_runs_asks_and_stays_by_default() -> None:
    async with console(console_states.rolling()) as it:
        await it.press("q")
        assert "Still running: rolling out to 3 nodes." in it.text
        await it.press("enter")
        assert it.app.return_value is None
        await it.pilot.press("q", "s")
        await it.pilot.pause()
        assert "stop" in it.did


async def test_a_question_takes_hjkl_for_the_arrows_and_says_its_keys() -> None:
    async with console(console_states.rolling()) as it:
        await it.press("q")
        assert "[n stay here]" in it.text
        await it.press("l")
        assert "[n stay here]" not in it.text
        await it.press("h")
        assert "[n stay here]" in it.text
        await it.press("question_mark")
        assert "Enter takes what is marked. Esc: stay here." in it.text


async def test_the_help_scrolls_by_j_and_k_and_opens_without_an_old_notice() -> None:
    async with console(console_states.ring()) as it:
        await it.press("question_mark")
        first = it.text
        await it.press("j", "question_mark")
        assert it.text != first
        await it.press("k")
        assert "Enter takes what is marked" in it.text
        await it.press("q", "question_mark")
        assert it.text == first


async def test_a_refusal_is_said_and_kept_in_the_log() -> None:
    async with console(console_states.fresh()) as it:
        it.workflow.refuse = RefusedError("Another corotui works here.")
        await it.press("enter")
        assert "Another corotui works here. Nothing was changed." in it.words
        assert any("Another corotui" in entry.text for entry in it.session.activity_log.entries)


async def test_a_defect_of_ours_does_not_take_the_screen(tmp_path: Path) -> None:
    async def broken() -> None:
        await asyncio.sleep(0)
        raise KeyError("x")

    async with console(replace(console_states.fresh(), directory=str(tmp_path))) as it:
        it.session.background.start(broken)
        await it.settle()
        assert "corotui itself failed: KeyError" in it.words
        assert "Traceback" not in it.text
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
async def test_a_key_of_the_ring_shows_the_price_and_asks_with_the_focus_on_no(key: str, request_: Request) -> None:
    async with console(console_states.ring()) as it:
        it.workflow.service_plan = SERVICE_PLAN
        await it.press("down", key)
        assert ("plan_request", request_) in it.workflow.calls
        assert "about 4 s" in it.words
        await it.press("enter")
        assert "execute" not in it.did
        await it.press(key, "y")
        assert ("execute", SERVICE_PLAN, frozenset({Override.QUORUM})) in it.workflow.calls


async def test_resources_that_would_run_on_can_move_instead() -> None:
    async with console(console_states.ring()) as it:
        it.workflow.service_plan = all_stop = replace(SERVICE_PLAN, kept_resources=("db",))
        await it.press("R")
        assert "move resources first" not in it.text, "no node could take them"
        await it.press("n")
        it.workflow.service_plan = kept = replace(all_stop, keeps_quorum=True)
        await it.press("R", "m")
        assert "move resources first" not in it.text
        await it.press("y")
        assert ("execute", replace(kept, kept_resources=()), frozenset({Override.QUORUM})) in it.workflow.calls
    planned = console_states.planned()
    async with console(replace(planned, plan=replace(planned.plan, kept_resources=("db",), keeps_quorum=True))) as it:
        await it.press("enter", "m")
        assert it.did[-1] == "plan"
        assert it.workflow.state.plan_options.move_resources


async def test_what_cannot_be_consented_to_is_only_said() -> None:
    async with console(console_states.ring()) as it:
        refusal = Refusal("no-key", "This ring is not encrypted, so no key is in use.")
        it.workflow.service_plan = replace(SERVICE_PLAN, failed_checks=(refusal,))
        await it.press("A")
        assert "This ring is not encrypted" in it.words
        await it.press("y")
        assert "execute" not in it.did


async def test_keys_typed_ahead_of_a_dialog_go_to_it() -> None:
    async with console(console_states.ring()) as it:
        for _ in range(4):
            it.app.post_message(events.Key("question_mark", "?"))
        await it.settle()
        assert len(it.app.screen_stack) <= 2, "the same dialog is open more than once"
