"""Determine and run the action that the Enter key triggers at each setup step."""

from __future__ import annotations

from dataclasses import replace
from enum import StrEnum
from itertools import pairwise
from typing import TYPE_CHECKING

from corotui.classes import dataclass
from corotui.cluster.destination import is_named_by_address
from corotui.cluster.model import InstallMethod
from corotui.cluster.phrasing import format_count
from corotui.workflow.fencing_stage import FencingStage, fence_devices, fencing_stage
from corotui.workflow.setup_errors import fixable_errors, remedy_commands
from corotui.workflow.state import Step, WorkflowState

if TYPE_CHECKING:
    from corotui.workflow.workflow import Workflow


class NextActionKind(StrEnum):
    """The kind of action that the Enter key starts. `run_action` runs the kinds that need no approved plan."""

    NONE = "none"
    DISCOVER = "discover"  # connect to all nodes, gather their facts, then go to the next step
    FIX = "fix"  # run the remedies of `fixable_errors`
    INSTALL = "install"
    USE_LINKS = "use-links"
    SAVE_CONF = "save-conf"
    APPLY = "apply"
    RECOVER = "recover"
    CHOOSE_PACEMAKER = "choose-pacemaker"
    ADD_DEVICES = "add-devices"
    CHANGE_DEVICES = "change-devices"
    CHECK_DEVICES = "check-devices"
    TEST_FENCING = "test-fencing"
    NEXT = "next"

    @property
    def is_change(self) -> bool:
        """True if the action can change the cluster directory or a node."""
        kinds = NextActionKind
        return self not in (kinds.NONE, kinds.DISCOVER, kinds.CHECK_DEVICES, kinds.NEXT)


@dataclass(frozen=True, slots=True)
class NextAction:
    """The main action of a setup step, which the Enter key triggers."""

    label: str
    """The text that describes the action and how many nodes it affects."""
    kind: NextActionKind
    reason: str = ""
    """Why the action is unavailable; empty if it is available."""


_CONTINUE = NextAction("Continue", NextActionKind.NEXT)


def main_action(state: WorkflowState) -> NextAction:
    """Return the action of the Enter key at the current step."""
    if state.busy:
        return NextAction(
            state.busy, NextActionKind.NONE, reason=f"Wait for the current operation to finish ({state.busy})."
        )
    return _ACTION_BY_STEP[state.step](state)


def _nodes(state: WorkflowState) -> NextAction:
    if not state.nodes:
        return NextAction("Connect", NextActionKind.DISCOVER, reason="Add a node first.")
    if all(node.live for node in state.nodes):
        return _CONTINUE
    return NextAction(f"Connect to {format_count(len(state.nodes), 'node')}", NextActionKind.DISCOVER)


def _software(state: WorkflowState) -> NextAction:
    errors = fixable_errors(state)
    if not errors or _nodes(state) is not _CONTINUE:
        return _install(state)
    nodes = {node for node, _ in remedy_commands(errors)}
    return NextAction(
        f"Fix {format_count(len(errors), 'error')} on {format_count(len(nodes), 'node')}", NextActionKind.FIX
    )


def _install(state: WorkflowState) -> NextAction:
    if (connect := _nodes(state)) is not _CONTINUE:
        return connect
    missing = state.nodes_without_corosync
    missing_packages = state.packages_to_install
    if not missing_packages:
        return _CONTINUE
    method = state.cluster.install.method
    if missing and method is InstallMethod.PRESENT:
        return NextAction(
            "Install",
            NextActionKind.INSTALL,
            reason=(
                f"corosync is not installed on {', '.join(missing)}, but the install method in cluster.toml is "
                "`present`."
            ),
        )
    count = len(set().union(*missing_packages.values()))
    return NextAction(
        f"Install {' and '.join(missing_packages)} on {format_count(count, 'node')}", NextActionKind.INSTALL
    )


def _network(state: WorkflowState) -> NextAction:
    links = state.selected_links
    if state.conf is not None and links == state.conf_links:
        return _CONTINUE
    if not state.links:
        return NextAction(
            "Use links", NextActionKind.USE_LINKS, reason="No subnets are known yet. Connect to the nodes first."
        )
    if not links:
        return NextAction(
            "Use links", NextActionKind.USE_LINKS, reason="No subnet has exactly one address on every node."
        )
    networks = ", ".join(str(link.network) for link in links.values())
    return NextAction(f"Use {networks}", NextActionKind.USE_LINKS)


def _configuration(state: WorkflowState) -> NextAction:
    if state.conf is not None and state.proposed_conf in (None, state.conf):
        errors = state.errors_of(Step.CONFIGURATION)
        return replace(_CONTINUE, reason=errors[0].what) if errors else _CONTINUE
    if state.proposed_conf is None:
        return NextAction("Save", NextActionKind.SAVE_CONF, reason="Choose links first.")
    return NextAction("Save corosync.conf and continue", NextActionKind.SAVE_CONF)


def _rollout(state: WorkflowState) -> NextAction:
    plan = state.plan
    if state.recoverable:
        label = "Recover the interrupted change" if state.reboot is None else "Continue the reboot"
        return NextAction(label, NextActionKind.RECOVER)
    if plan is None or state.conf is None:
        reason = "Press r to make a plan." if state.conf is not None else "Save the configuration first."
        return NextAction("Roll out", NextActionKind.APPLY, reason=reason)
    if plan.is_empty:
        return _CONTINUE
    if state.packages_to_install:  # for example, on a node that is being added
        return _install(state)
    label = f"Roll out to {format_count(len(state.cluster.nodes), 'node')}"
    final = [refusal.sentence for refusal in plan.refusals if refusal.override is None]
    return NextAction(label, NextActionKind.APPLY, reason=final[0] if final else "")


_CHECK_DEVICES = NextAction("Check the devices", NextActionKind.CHECK_DEVICES)
_ADD_DEVICES = NextAction("Add fence devices", NextActionKind.ADD_DEVICES)
_FENCING_ACTIONS = {
    FencingStage.NO_PACEMAKER: NextAction("Add Pacemaker", NextActionKind.CHOOSE_PACEMAKER),
    FencingStage.NOT_RUNNING: replace(_ADD_DEVICES, reason="Start Pacemaker in the Rollout step first."),
    FencingStage.UNREAD: _CHECK_DEVICES,
    FencingStage.NO_DEVICES: _ADD_DEVICES,
    FencingStage.DISABLED: NextAction("Enable fencing", NextActionKind.CHANGE_DEVICES),
    FencingStage.UNCHECKED: _CHECK_DEVICES,
    FencingStage.FAILING: replace(_CHECK_DEVICES, label="Check again"),
    FencingStage.UNPROVEN: NextAction("Test the fencing", NextActionKind.TEST_FENCING),
    FencingStage.PROVEN: _CONTINUE,
}


def _fencing(state: WorkflowState) -> NextAction:
    if state.recoverable:
        return NextAction("Recover the interrupted change", NextActionKind.RECOVER)
    stage = fencing_stage(state)
    if stage is FencingStage.DISABLED and not fence_devices(state):
        return _ADD_DEVICES
    return _FENCING_ACTIONS[stage]


def _ring(state: WorkflowState) -> NextAction:
    return NextAction("Watch", NextActionKind.NONE, reason="The cluster is monitored automatically.")


_ACTION_BY_STEP = {
    Step.NODES: _nodes,
    Step.SOFTWARE: _software,
    Step.NETWORK: _network,
    Step.CONFIGURATION: _configuration,
    Step.ROLLOUT: _rollout,
    Step.FENCING: _fencing,
    Step.RING: _ring,
}


async def run_action(workflow: Workflow, action: NextAction) -> None:
    """Run an action that needs no approved plan. Advance to the next setup step if the current step is complete."""
    if action.reason:
        return
    is_complete = action.kind in (NextActionKind.NEXT, NextActionKind.USE_LINKS, NextActionKind.SAVE_CONF)
    match action.kind:
        case NextActionKind.DISCOVER:
            await workflow.nodes.discover(again=True)
            is_complete = workflow.state.step is Step.NODES and all(node.live for node in workflow.state.nodes)
        case NextActionKind.USE_LINKS:
            await _name_nodes(workflow)  # in case the Nodes step was skipped
            await workflow.evaluated()  # a network that was just chosen is not a link until then
            if not workflow.state.chosen_links:
                workflow.edit.choose_links([link.network for link in workflow.state.selected_links.values()])
            workflow.edit.propose_conf()
        case NextActionKind.SAVE_CONF if workflow.state.proposed_conf is not None:
            workflow.edit.save_conf(workflow.state.proposed_conf)
        case NextActionKind.CHECK_DEVICES:
            await workflow.resilience.check_fencing()
        case kind if kind.is_change and not is_complete:
            raise ValueError(f"the action {action.kind} needs an approved plan")
    if is_complete and workflow.state.step is Step.NODES:
        await _name_nodes(workflow)
    if is_complete:
        workflow.go_to(dict(pairwise(workflow.state.setup_steps)).get(workflow.state.step, Step.RING))
        if workflow.state.step is Step.ROLLOUT:
            await workflow.rollout.plan()


async def _name_nodes(workflow: Workflow) -> None:
    """Give the nodes of a new cluster their host names, if they were given by address."""
    if workflow.state.conf is None and any(map(is_named_by_address, workflow.state.cluster.nodes)):
        async with workflow.busy("naming the nodes"):
            await workflow.members.propose_host_names()
            workflow.members.save_host_names()
