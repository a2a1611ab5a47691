"""Adding, removing and skipping nodes with the keys of the Nodes and Rollout steps."""

from dataclasses import replace

import pytest
from textual.events import Paste

from corotui.cluster.model import Node, Ssh
from corotui.errors import RefusedError
from corotui.stack.facts.pmxcfs import Pmxcfs, PmxcfsState
from corotui.workflow.state import MemberEdit, Step
from tests.support import console_states
from tests.support.open_console import console
from tests.support.states import facts

LISTED = replace(console_states.configured(), step=Step.NODES, conf=console_states.CONF)
LISTED = replace(
    LISTED,
    nodes=tuple(replace(node, facts=facts(node.name, conf=console_states.CONF.decode())) for node in LISTED.nodes),
)


async def test_proposed_removal_can_be_discarded() -> None:
    async with console(LISTED) as ui:
        await ui.press("down", "x")
        assert ui.workflow.state.step is Step.ROLLOUT
        assert "Proposed: Removal of node2" in ui.text
        await ui.press("x")
        assert "drop_proposal" in ui.called
        assert "Proposed:" not in ui.text


async def test_skipping_a_node_is_shown_and_can_be_reverted() -> None:
    async with console(LISTED) as ui:
        await ui.press("down", "w")
        assert ("skip_nodes", ("node2",)) in ui.workflow.calls
        assert "Continuing without node2" in ui.text
        await ui.press("w")
        assert ui.workflow.state.without == ()


async def test_proposed_member_change_is_shown_before_the_rollout() -> None:
    edit = MemberEdit("Removal of node3", b"", console_states.CONF, (b"", None), ("two_node is set.",))
    async with console(replace(console_states.planned(), member_edit=edit)) as ui:
        assert "Proposed: Removal of node3" in ui.text
        assert "two_node is" in ui.text
        assert "execute" not in ui.called


async def test_fast_typing_fills_the_right_form_fields() -> None:
    async with console(console_states.fresh()) as ui:
        await ui.press("a")
        await ui.press_at_once(*"10x", "backspace", "down", *"n1", "tab", "up", *"2", "enter")
        (node,) = [call[1] for call in ui.workflow.calls if call[0] == "add_node"]
        assert (node.host, node.ssh.user) == ("10", "ec2-usern12")


async def test_rejected_node_name_stays_in_the_form() -> None:
    async with console(LISTED) as ui:
        await ui.press("e", "down")
        ui.workflow.refuse = RefusedError("node2 is the name of another node")
        await ui.press(*"x", "enter")
        assert "propose_rename" in ui.called
        assert "node2 is the name of another node." in ui.words
        assert "node1x" in ui.text
        assert ui.workflow.state.step is Step.NODES


async def test_pasted_lines_are_previewed_and_all_added() -> None:
    async with console(console_states.empty()) as ui:
        await ui.press("a")
        ui.app.post_message(Paste("127.0.0.1 localhost\r10.0.0.1 db1\r10.0.0.2\tdb2\r"))
        await ui.press("down", *"admin")
        assert "db1 admin@10.0.0.1 not connected db2 admin@10.0.0.2" in ui.words
        await ui.press("enter")
        added = [call[1] for call in ui.workflow.calls if call[0] == "add_node"]
        assert added == [
            Node("db1", "10.0.0.1", Ssh("admin", sudo=True)),
            Node("db2", "10.0.0.2", Ssh("admin", sudo=True)),
        ]


async def test_host_field_accepts_name_and_user() -> None:
    async with console(console_states.empty()) as ui:
        await ui.press("a", *"b=u@h", "enter")
        assert ("add_node", Node("b", "h", Ssh("u", sudo=True))) in ui.workflow.calls


async def test_edit_form_refuses_several_hosts() -> None:
    async with console(LISTED) as ui:
        await ui.press("e", *",h", "down", "ctrl+u", "enter")
        assert "replace_nodes" not in ui.called
        assert "propose_rename" not in ui.called


@pytest.mark.parametrize("answer", ["y", "n"])
async def test_node_joins_proxmox_only_after_a_confirmation_and_leaves_no_proposal(answer: str) -> None:
    state = replace(console_states.ring(), step=Step.NODES)
    nodes = [replace(node, facts=replace(node.facts, pmxcfs=Pmxcfs(PmxcfsState.OK))) for node in state.nodes]
    async with console(replace(state, nodes=tuple(nodes))) as ui:
        await ui.press("a", "n", "enter")
        await ui.until(lambda: "Join." in ui.text)
        assert "join" not in ui.called
        await ui.press(answer)
        assert (("join", True) in ui.workflow.calls) is (answer == "y")
        assert (ui.workflow.state.member_edit, ui.workflow.state.step) == (None, Step.NODES)
