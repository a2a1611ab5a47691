"""Derives from the state what Enter does at each step, and carries that out."""

from __future__ import annotations

from dataclasses import dataclass, replace
from enum import StrEnum
from itertools import pairwise
from typing import TYPE_CHECKING

from corotui.cluster.model import InstallMethod
from corotui.cluster.phrasing import format_count
from corotui.workflow.setup_errors import fixable_errors, remedy_commands
from corotui.workflow.state import Step, WorkflowState

if TYPE_CHECKING:
    from corotui.workflow.workflow import Workflow


class ActionKind(StrEnum):
    """What an action does. `run_action` runs the actions that need no approved plan."""

    NONE = "none"
    DISCOVER = "discover"  # connect to all nodes, gather their facts, then go to the next step
    FIX = "fix"  # run the remedies of `fixable_errors`
    INSTALL = "install"
    USE_LINKS = "use-links"
    SAVE_CONF = "save-conf"
    APPLY = "apply"
    RECOVER = "recover"
    NEXT = "next"


@dataclass(frozen=True, slots=True)
class Action:
    """The main action of a step."""

    label: str
    """What happens, and on how many nodes."""
    kind: ActionKind
    """What it does."""
    reason: str = ""
    """Why it cannot be done now, "" where it can."""


_FOLLOWING = dict(pairwise(Step))
_GO_ON = Action("Go on", ActionKind.NEXT)


def main_action(state: WorkflowState) -> Action:
    """Returns what Enter does at the step of the state."""
    if state.busy:
        return Action(state.busy, ActionKind.NONE, reason=f"Wait until this has ended: {state.busy}.")
    return _ACTION_BY_STEP[state.step](state)


def _nodes(state: WorkflowState) -> Action:
    if not state.nodes:
        return Action("Connect", ActionKind.DISCOVER, reason="There is no node yet. Add one.")
    if all(node.live for node in state.nodes):
        return _GO_ON
    return Action(f"Connect to {format_count(len(state.nodes), 'node')}", ActionKind.DISCOVER)


def _software(state: WorkflowState) -> Action:
    errors = fixable_errors(state)
    if not errors or _nodes(state) is not _GO_ON:
        return _install(state)
    nodes = {node for node, _ in remedy_commands(errors)}
    return Action(f"Fix {format_count(len(errors), 'error')} on {format_count(len(nodes), 'node')}", ActionKind.FIX)


def _install(state: WorkflowState) -> Action:
    if (connect := _nodes(state)) is not _GO_ON:
        return connect
    missing, awaited = state.nodes_without_corosync, state.awaited
    if not awaited:
        return _GO_ON
    method = state.cluster.install.method
    if missing and method is InstallMethod.PRESENT:
        return Action(
            "Install",
            ActionKind.INSTALL,
            reason=f"corosync is not on {', '.join(missing)}, and cluster.toml says it is present.",
        )
    count = len(set().union(*awaited.values()))
    return Action(f"Install {' and '.join(awaited)} on {format_count(count, 'node')}", ActionKind.INSTALL)


def _network(state: WorkflowState) -> Action:
    links = state.selected_links
    if state.conf is not None and links == state.conf_links:
        return _GO_ON
    if not state.links:
        return Action("Use links", ActionKind.USE_LINKS, reason="No subnet is known yet. Connect to the nodes first.")
    if not links:
        return Action("Use links", ActionKind.USE_LINKS, reason="No subnet reaches every node with one address each.")
    networks = ", ".join(str(link.network) for link in links.values())
    return Action(f"Use {networks}", ActionKind.USE_LINKS)


def _configuration(state: WorkflowState) -> Action:
    if state.conf is not None and state.proposed_conf in (None, state.conf):
        errors = state.errors_of(Step.CONFIGURATION)
        return replace(_GO_ON, reason=errors[0].what) if errors else _GO_ON
    if state.proposed_conf is None:
        return Action("Save", ActionKind.SAVE_CONF, reason="Choose links first.")
    return Action("Save corosync.conf and go on", ActionKind.SAVE_CONF)


def _rollout(state: WorkflowState) -> Action:
    plan = state.plan
    if state.interrupted:
        return Action("Recover the interrupted change", ActionKind.RECOVER)
    if plan is None or state.conf is None:
        reason = "The plan is not made yet. r makes it." if state.conf is not None else "Save the configuration first."
        return Action("Roll out", ActionKind.APPLY, reason=reason)
    if plan.is_empty:
        return _GO_ON
    if state.awaited:  # such as a node that is to join the ring
        return _install(state)
    label = f"Roll out to {format_count(len(state.cluster.nodes), 'node')}"
    final = [refusal.sentence for refusal in plan.refusals if refusal.override is None]
    return Action(label, ActionKind.APPLY, reason=final[0] if final else "")


def _ring(state: WorkflowState) -> Action:
    return Action("Watch", ActionKind.NONE, reason="The ring is watched automatically.")


_ACTION_BY_STEP = {
    Step.NODES: _nodes,
    Step.SOFTWARE: _software,
    Step.NETWORK: _network,
    Step.CONFIGURATION: _configuration,
    Step.ROLLOUT: _rollout,
    Step.RING: _ring,
}


async def run_action(workflow: Workflow, action: Action) -> None:
    """Run an action that needs no approved plan, and go to the next step if the action completes the current one."""
    if action.reason:
        return
    is_complete = action.kind in (ActionKind.NEXT, ActionKind.USE_LINKS, ActionKind.SAVE_CONF)
    match action.kind:
        case ActionKind.DISCOVER:
            await workflow.nodes.discover(again=True)
            is_complete = workflow.state.step is Step.NODES and all(node.live for node in workflow.state.nodes)
        case ActionKind.USE_LINKS:
            if not workflow.state.chosen_links:
                workflow.edit.choose_links([link.network for link in workflow.state.selected_links.values()])
            workflow.edit.propose_conf()
        case ActionKind.SAVE_CONF if workflow.state.proposed_conf is not None:
            workflow.edit.save_conf(workflow.state.proposed_conf)
        case ActionKind.FIX | ActionKind.INSTALL | ActionKind.APPLY | ActionKind.RECOVER:
            raise ValueError(f"the action {action.kind} needs an approved plan")
    if is_complete:
        workflow.go_to(_FOLLOWING.get(workflow.state.step, Step.RING))
        if workflow.state.step is Step.ROLLOUT:
            await workflow.rollout.plan()
