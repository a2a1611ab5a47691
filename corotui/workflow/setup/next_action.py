"""Determine and run the action that the Enter key triggers at each setup step."""

from dataclasses import replace
from enum import StrEnum
from itertools import pairwise

from corotui.classes import dataclass
from corotui.cluster.destination import is_named_by_address
from corotui.cluster.finding import NOT_ROOT, SETUP_OBSTACLES, Finding
from corotui.cluster.model import InstallMethod
from corotui.cluster.phrasing import format_count, format_list
from corotui.workflow.setup.fencing_stage import (
    FencingStage,
    fence_devices,
    fencing_stage,
    lacks_a_device,
    nodes_to_admit,
)
from corotui.workflow.setup.step_status import PREPARATION_STEPS, link_warnings, open_step_before, step_status
from corotui.workflow.state import Step, WorkflowState
lazy from corotui.workflow.setup.setup_errors import remedy_commands
lazy from corotui.workflow.workflow import Workflow


class NextActionKind(StrEnum):
    """The kind of action that the Enter key starts. `run_action` runs the kinds that need no approved plan."""

    NONE = "none"
    DISCOVER = "discover"  # connect to all nodes, and gather their facts
    USE_SUDO = "use-sudo"
    CHECK_AGAIN = "check-again"  # after the operator has fixed an error by hand
    GO_BACK = "go-back"  # to the first earlier step that is not done
    FIX = "fix"  # run the remedies of `NextAction.findings`
    INSTALL = "install"
    USE_LINKS = "use-links"
    SAVE_CONF = "save-conf"
    APPLY = "apply"
    RECOVER = "recover"
    CHOOSE_PACEMAKER = "choose-pacemaker"
    ADD_DEVICES = "add-devices"
    CHANGE_DEVICES = "change-devices"
    CHECK_DEVICES = "check-devices"
    END_STANDBY = "end-standby"  # of new nodes that can be fenced by now
    TEST_FENCING = "test-fencing"
    NEXT = "next"

    @property
    def is_change(self) -> bool:
        """True if the action can change the cluster directory or a node."""
        kinds = NextActionKind
        return self not in (
            kinds.NONE,
            kinds.DISCOVER,
            kinds.CHECK_AGAIN,
            kinds.GO_BACK,
            kinds.CHECK_DEVICES,
            kinds.NEXT,
        )


@dataclass(frozen=True, slots=True)
class NextAction:
    """The main action of a setup step, which the Enter key triggers."""

    label: str
    """The text that describes the action and how many nodes it affects."""
    kind: NextActionKind
    reason: str = ""
    """Why the action is unavailable; empty if it is available."""
    findings: tuple[Finding, ...] = ()
    """The findings that the action fixes."""


_CONTINUE = NextAction("Continue", NextActionKind.NEXT)
_CHECK_AGAIN = NextAction("Check again", NextActionKind.CHECK_AGAIN)


def main_action(state: WorkflowState) -> NextAction:
    """Return the action of the Enter key at the current step."""
    if state.busy:
        return NextAction(
            state.busy, NextActionKind.NONE, reason=f"Wait for the current operation to finish ({state.busy})."
        )
    if other := state.other_installation:
        reason = f"Wait for the installation that {other.operator} has begun."
        return NextAction(other.title, NextActionKind.NONE, reason=reason)
    return _ACTION_BY_STEP[state.step](state)


def _connect(state: WorkflowState) -> NextAction | None:
    """Return the action that connects to the nodes, or None if all of them have answered."""
    if not state.nodes:
        return NextAction("Connect", NextActionKind.DISCOVER, reason="Add a node first.")
    if all(node.live and not node.connection.is_down for node in state.nodes):
        return None
    return NextAction(f"Connect to {format_count(len(state.nodes), 'node')}", NextActionKind.DISCOVER)


def _go_back(state: WorkflowState) -> NextAction | None:
    """Return the action that leads to an earlier step that is not done, or None."""
    earlier = open_step_before(state, state.step)
    return None if earlier is None else NextAction(f"Go to {earlier.step.title()}", NextActionKind.GO_BACK)


def _unblock(state: WorkflowState) -> NextAction | None:
    """Return the action that fixes the blocking errors of the current step on all nodes, or None if it has none."""
    blockers = step_status(state, state.step).blockers
    if not blockers:
        return None
    lacking_root = {finding.node for finding in blockers if finding.code == NOT_ROOT}
    if any(node.name in lacking_root and not node.ssh.sudo for node in state.cluster.nodes):
        return NextAction(f"Use sudo on {format_count(len(lacking_root), 'node')}", NextActionKind.USE_SUDO)
    fixable = tuple(finding for finding in blockers if remedy_commands([finding]))
    if not fixable:
        return _CHECK_AGAIN
    nodes = {node for node, _ in remedy_commands(fixable)}
    label = f"Fix {format_count(len(fixable), 'error')} on {format_count(len(nodes), 'node')}"
    if not any(finding.certain for finding in fixable):
        label = f"Try a fix on {format_count(len(nodes), 'node')}"
    return NextAction(label, NextActionKind.FIX, findings=fixable)


def _checks(state: WorkflowState) -> NextAction:
    return _connect(state) or _go_back(state) or _unblock(state) or _CONTINUE


def _software(state: WorkflowState) -> NextAction:
    action = _checks(state)
    if any(finding.code in SETUP_OBSTACLES for finding in step_status(state, Step.SOFTWARE).blockers):
        return action
    # An installation can also end an error that has no fix of its own, such as different major versions.
    if action is _CONTINUE or (action is _CHECK_AGAIN and state.packages_to_install):
        return _install(state)
    return action


def _install(state: WorkflowState) -> NextAction:
    if connect := _connect(state):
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
                f"corosync is not installed on {', '.join(missing)}, and the method `present` installs nothing. "
                "Choose another method in the Software step."
            ),
        )
    count = len(set().union(*missing_packages.values()))
    return NextAction(
        f"Install {' and '.join(missing_packages)} on {format_count(count, 'node')}", NextActionKind.INSTALL
    )


def _network(state: WorkflowState) -> NextAction:
    if action := _go_back(state) or _unblock(state):
        return action
    if link_warnings(state):
        return _CHECK_AGAIN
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
    if state.probe is not None and not state.probe.tested_links >= links.keys():
        return NextAction("Continue without a full test", NextActionKind.USE_LINKS)
    return NextAction(f"Use {format_count(len(links), 'link')}", NextActionKind.USE_LINKS)


def _configuration(state: WorkflowState) -> NextAction:
    if state.proposed_conf is None and state.selected_links != state.conf_links:
        return _go_back(state) or NextAction("Use the chosen links", NextActionKind.USE_LINKS)
    if state.conf is not None and state.proposed_conf in (None, state.conf):
        errors = state.errors_of(Step.CONFIGURATION)
        return replace(_CONTINUE, reason=errors[0].what) if errors else _CONTINUE
    if state.proposed_conf is None:
        return _go_back(state) or NextAction("Save", NextActionKind.SAVE_CONF, reason="Choose links first.")
    return NextAction("Save corosync.conf and continue", NextActionKind.SAVE_CONF)


def _rollout(state: WorkflowState) -> NextAction:
    plan = state.plan
    if state.recoverable:
        label = "Recover the interrupted change" if state.reboot is None else "Continue the reboot"
        return NextAction(label, NextActionKind.RECOVER)
    if back := _go_back(state):
        return back
    if plan is None or state.conf is None:
        reason = "Press r to make a plan." if state.conf is not None else "Save the configuration first."
        return NextAction("Roll out", NextActionKind.APPLY, reason=reason)
    if plan.is_empty:
        return _CONTINUE
    if state.packages_to_install:  # for example, Pacemaker on a running cluster
        return _install(state)
    label = f"Roll out to {format_count(len(state.cluster.nodes), 'node')}"
    final = [refusal.sentence for refusal in plan.refusals if refusal.override is None]
    return NextAction(label, NextActionKind.APPLY, reason=final[0] if final else "")


_CHECK_DEVICES = NextAction("Check the devices", NextActionKind.CHECK_DEVICES)
_ADD_DEVICES = NextAction("Add fence devices", NextActionKind.ADD_DEVICES)
_FENCING_ACTIONS = {
    FencingStage.PROXMOX: replace(_ADD_DEVICES, reason="Proxmox VE needs no fence devices."),
    FencingStage.NO_PACEMAKER: NextAction("Add Pacemaker", NextActionKind.CHOOSE_PACEMAKER),
    FencingStage.NOT_RUNNING: replace(_ADD_DEVICES, reason="Start Pacemaker in the Rollout step first."),
    FencingStage.UNREAD: _CHECK_DEVICES,
    FencingStage.NO_DEVICES: _ADD_DEVICES,
    FencingStage.DISABLED: NextAction("Enable fencing", NextActionKind.CHANGE_DEVICES),
    FencingStage.UNCHECKED: _CHECK_DEVICES,
    FencingStage.FAILING: replace(_CHECK_DEVICES, label="Check again"),
    FencingStage.UNTESTABLE: NextAction("Test the fencing", NextActionKind.TEST_FENCING),
    FencingStage.UNPROVEN: NextAction("Test the fencing", NextActionKind.TEST_FENCING),
    FencingStage.PROVEN: _CONTINUE,
}
_WORKING = (FencingStage.UNTESTABLE, FencingStage.UNPROVEN, FencingStage.PROVEN)


def _fencing(state: WorkflowState) -> NextAction:
    if state.recoverable:
        return NextAction("Recover the interrupted change", NextActionKind.RECOVER)
    stage = fencing_stage(state)
    if stage is FencingStage.DISABLED and not fence_devices(state):
        return _ADD_DEVICES
    if stage in _WORKING and (waiting := nodes_to_admit(state)):
        return NextAction(f"End the standby of {format_list(waiting, most=3)}", NextActionKind.END_STANDBY)
    if stage is FencingStage.FAILING and lacks_a_device(state):  # as after an addition; another check cannot help
        return _ADD_DEVICES
    return _FENCING_ACTIONS[stage]


def _ring(state: WorkflowState) -> NextAction:
    return NextAction("Watch", NextActionKind.NONE, reason="The cluster is monitored automatically.")


_ACTION_BY_STEP = {
    Step.NODES: _checks,
    Step.PREREQUISITES: _checks,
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
    step = workflow.state.step
    match action.kind:
        case NextActionKind.DISCOVER | NextActionKind.USE_SUDO:
            if action.kind is NextActionKind.USE_SUDO:
                workflow.edit.set_login(sudo=True)
            await workflow.nodes.discover(again=True)
        case NextActionKind.CHECK_AGAIN:
            await workflow.nodes.discover(again=True)
            if step is Step.NETWORK and workflow.state.selected_links:
                await workflow.nodes.probe()
        case NextActionKind.GO_BACK:
            if earlier := open_step_before(workflow.state, step):
                workflow.go_to(earlier.step)
        case NextActionKind.USE_LINKS:
            await _use_links(workflow, step)
        case NextActionKind.SAVE_CONF if workflow.state.proposed_conf is not None:
            workflow.edit.save_conf(workflow.state.proposed_conf)
            await _advance(workflow, step)
        case NextActionKind.NEXT | NextActionKind.SAVE_CONF:
            await _advance(workflow, step)
        case NextActionKind.CHECK_DEVICES:
            await workflow.resilience.check_fencing()
        case kind if kind.is_change:
            raise ValueError(f"the action {action.kind} needs an approved plan")


async def _use_links(workflow: Workflow, step: Step) -> None:
    """Propose a corosync.conf with the selected links, unless their probe fails."""
    await _name_nodes(workflow)  # in case the Nodes step was skipped
    await workflow.nodes.probe_if_needed()
    if step_status(workflow.state, Step.NETWORK).blockers or link_warnings(workflow.state):
        workflow.go_to(Step.NETWORK)
        return
    if not workflow.state.chosen_links:
        workflow.edit.choose_links([link.network for link in workflow.state.selected_links.values()])
    workflow.edit.propose_conf()
    if step is Step.NETWORK:
        await _advance(workflow, step)


async def _advance(workflow: Workflow, step: Step) -> None:
    """Go from `step` to the next step, or to an earlier step that is not done."""
    if step is Step.NODES:
        await _name_nodes(workflow)
    if step in (Step.NETWORK, Step.CONFIGURATION):  # the file may have another transport or other ports now
        await workflow.nodes.probe_if_needed()
    await workflow.evaluated()
    if workflow.state.step is not step:
        return  # the operator has gone to another screen meanwhile
    following = dict(pairwise(workflow.state.setup_steps)).get(step, Step.RING)
    earlier = open_step_before(workflow.state, following) if step in PREPARATION_STEPS else None
    workflow.go_to(following if earlier is None else earlier.step)
    if workflow.state.step is Step.ROLLOUT:
        await workflow.rollout.plan()


async def _name_nodes(workflow: Workflow) -> None:
    """Give the nodes of a new cluster their host names, if they were given by address."""
    if workflow.state.conf is None and any(map(is_named_by_address, workflow.state.cluster.nodes)):
        async with workflow.busy("naming the nodes"):
            await workflow.members.propose_host_names()
            workflow.members.save_host_names()
        async with workflow.busy("checking the packages"):
            await workflow.nodes.check_packages()  # the facts under the new names lack these checks
