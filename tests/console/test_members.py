"""Nodes that join, leave or are left out, by the keys of the Nodes and Rollout steps."""

from __future__ import annotations

from dataclasses import replace

from corotui.errors import RefusedError
from corotui.workflow.state import MemberEdit, Step
from tests.support import console_states
from tests.support.open_console import console

LISTED = replace(console_states.configured(), step=Step.NODES, conf=console_states.CONF)


async def test_a_removal_is_a_proposal_that_can_be_forgotten() -> None:
    async with console(LISTED) as it:
        await it.press("down", "x")
        assert it.workflow.state.step is Step.ROLLOUT
        assert "Proposed: Removal of node2" in it.text
        await it.press("x")
        assert "drop_proposal" in it.did
        assert "Proposed:" not in it.text


async def test_going_on_without_a_node_is_shown_and_taken_back() -> None:
    async with console(LISTED) as it:
        await it.press("down", "w")
        assert ("go_without", ("node2",)) in it.workflow.calls
        assert "Going on without node2" in it.text
        await it.press("w")
        assert it.workflow.state.without == ()


async def test_a_proposal_is_shown_before_the_rollout() -> None:
    edit = MemberEdit("Removal of node3", b"", console_states.CONF, (b"", None), ("two_node is set.",))
    async with console(replace(console_states.planned(), member_edit=edit)) as it:
        assert "Proposed: Removal of node3" in it.text
        assert "two_node is" in it.text
        assert "apply" not in it.did


async def test_a_form_that_is_typed_fast_fills_each_field() -> None:
    async with console(console_states.fresh()) as it:
        await it.press("a")
        await it.press_at_once(*"10x", "backspace", "down", *"n1", "tab", "up", *"2", "enter")
        (node,) = [call[1] for call in it.workflow.calls if call[0] == "add_node"]
        assert (node.host, node.name) == ("10", "n12")


async def test_a_name_that_is_refused_stays_in_the_form() -> None:
    async with console(LISTED) as it:
        await it.press("e", "down")
        it.workflow.refuse = RefusedError("node2 is the name of another node")
        await it.press(*"x", "enter")
        assert "propose_rename" in it.did
        assert "node2 is the name of another node." in it.words
        assert "node1x" in it.text
        assert it.workflow.state.step is Step.NODES
