"""Derive the status of each setup step from the workflow state. No I/O."""

from __future__ import annotations

from corotui.cluster.events import Connection
from corotui.cluster.finding import COROSYNC_MISSING
from corotui.cluster.phrasing import format_count
from corotui.workflow.fencing_stage import FencingStage, fencing_stage
from corotui.workflow.state import Step, StepState, StepStatus, WorkflowState


def step_statuses(state: WorkflowState) -> tuple[StepStatus, ...]:
    """Return the status of the cluster's steps in order, without reading `state.steps`."""
    return tuple(StepStatus(step, *_STATUS_BY_STEP[step](state)) for step in (*state.setup_steps, Step.RING))


StateAndSummary = tuple[StepState, str]
"""The state of a step and a short summary."""


def _nodes(state: WorkflowState) -> StateAndSummary:
    count = len(state.nodes)
    if not count:
        return StepState.NEEDS_ATTENTION, "no nodes yet"
    if any(node.connection is Connection.CONNECTING for node in state.nodes):
        return StepState.BUSY, "connecting"
    lost = [node.name for node in state.nodes if node.connection.is_down]
    if lost:
        return StepState.FAILED, f"cannot reach {', '.join(lost)}"
    connected = sum(node.connection is Connection.CONNECTED and node.facts is not None for node in state.nodes)
    if connected == count:
        return StepState.DONE, f"{connected} of {format_count(count, 'node')} connected"
    if all(node.facts is not None for node in state.nodes):
        return StepState.STALE, f"{format_count(count, 'node')}, not connected now"
    return StepState.TODO, f"{format_count(count, 'node')}, not connected"


def _done_or_stale(state: WorkflowState) -> StepState:
    """Return the state of a completed step: DONE, or STALE if any node's facts are from an earlier session."""
    return StepState.DONE if all(node.live for node in state.nodes) else StepState.STALE


def _lacks_facts(state: WorkflowState) -> bool:
    return not state.nodes or any(node.facts is None for node in state.nodes)


def _software(state: WorkflowState) -> StateAndSummary:
    if _lacks_facts(state):
        return StepState.TODO, ""
    errors = [finding for finding in state.errors_of(Step.SOFTWARE) if finding.code != COROSYNC_MISSING]
    if errors:
        return StepState.NEEDS_ATTENTION, f"{format_count(len(errors), 'error')} to fix"
    if missing := [
        f"{package} on {len(nodes)} of {len(state.nodes)}" for package, nodes in state.packages_to_install.items()
    ]:
        return StepState.TODO, f"to install: {', '.join(missing)}"
    versions = {facts.corosync.version for facts in state.facts.values()}
    if len(versions) > 1:
        return StepState.NEEDS_ATTENTION, f"different versions: {', '.join(sorted(versions))}"
    return _done_or_stale(state), f"corosync {versions.pop()}"


def _network(state: WorkflowState) -> StateAndSummary:
    errors = state.errors_of(Step.NETWORK)
    if errors:
        return StepState.NEEDS_ATTENTION, errors[0].what[:40]
    if state.chosen_links:
        return StepState.DONE, ", ".join(map(str, state.chosen_links))
    if state.conf is not None:
        return StepState.DONE, "as in corosync.conf"
    if not state.links:
        return StepState.TODO, ""
    usable = sum(link.usable for link in state.links)
    if usable:
        return StepState.TODO, f"{usable} usable"
    return StepState.NEEDS_ATTENTION, "no subnet shared by all nodes"


def _configuration(state: WorkflowState) -> StateAndSummary:
    if state.conf is None:
        return StepState.TODO, "proposed" if state.proposed_conf is not None else ""
    errors = state.errors_of(Step.CONFIGURATION)
    if errors:
        return StepState.NEEDS_ATTENTION, f"{format_count(len(errors), 'error')} to fix"
    return StepState.DONE, "corosync.conf saved"


def _rollout(state: WorkflowState) -> StateAndSummary:
    progress = state.progress_of(Step.ROLLOUT)
    plan = state.plan
    if progress is not None and progress.running:
        return StepState.BUSY, progress.title
    if state.interrupted:
        return StepState.NEEDS_ATTENTION, "interrupted"
    if progress is not None and progress.error:
        return StepState.FAILED, progress.error[:40]
    if plan is not None and plan.refusals:
        return StepState.NEEDS_ATTENTION, "needs your decision"
    if plan is not None and not plan.is_empty:
        return StepState.TODO, "planned"
    if _is_applied(state):
        return _done_or_stale(state), "applied on all nodes"
    return (StepState.TODO, "") if plan is None else (StepState.DONE, "nothing to change")


def _is_applied(state: WorkflowState) -> bool:
    """True if every node is running corosync and has an exact copy of the directory's corosync.conf."""
    if state.conf is None or _lacks_facts(state):
        return False
    conf_text = state.conf.decode("latin-1")
    daemons = [facts.corosync for facts in state.facts.values()]
    return all(daemon.running > 0 and daemon.conf == conf_text for daemon in daemons)


_FENCING_STATUS = {
    FencingStage.NO_PACEMAKER: (StepState.TODO, "needs Pacemaker"),
    FencingStage.NOT_RUNNING: (StepState.TODO, ""),
    FencingStage.UNREAD: (StepState.TODO, ""),
    FencingStage.NO_DEVICES: (StepState.NEEDS_ATTENTION, "no devices"),
    FencingStage.DISABLED: (StepState.NEEDS_ATTENTION, "disabled"),
    FencingStage.UNCHECKED: (StepState.TODO, "not checked"),
    FencingStage.FAILING: (StepState.FAILED, "the check has failed"),
    FencingStage.UNPROVEN: (StepState.DONE, "checked, but not proven"),
    FencingStage.PROVEN: (StepState.DONE, "checked and proven"),
}


def _fencing(state: WorkflowState) -> StateAndSummary:
    progress = state.progress_of(Step.FENCING)
    if progress is not None and progress.running:
        return StepState.BUSY, progress.title
    return _FENCING_STATUS[fencing_stage(state)]


def _ring(state: WorkflowState) -> StateAndSummary:
    """Return the state of the Ring step. The summary is empty, because the console's header summarizes the cluster."""
    if state.ring is None:
        return StepState.TODO, ""
    return StepState.DONE if state.ring.is_operational else StepState.NEEDS_ATTENTION, ""


_STATUS_BY_STEP = {
    Step.NODES: _nodes,
    Step.SOFTWARE: _software,
    Step.NETWORK: _network,
    Step.CONFIGURATION: _configuration,
    Step.ROLLOUT: _rollout,
    Step.FENCING: _fencing,
    Step.RING: _ring,
}
