"""Decides whether each setup step is done. The console, `check`, `plan` and `apply` all use this. No I/O."""

from collections.abc import Sequence
from typing import NamedTuple

from corotui.cluster.events import Connection
from corotui.cluster.finding import COROSYNC_MISSING, Finding, Severity
from corotui.cluster.gaps import Topic
from corotui.cluster.phrasing import format_count, format_list
from corotui.errors import AuthenticationError
from corotui.workflow.setup.fencing_stage import FencingStage, fencing_stage
from corotui.workflow.state import ProgressKind, Step, StepState, StepStatus, WorkflowState
lazy from corotui.setup.prerequisites.table import PREREQUISITES

PREPARATION_STEPS = (Step.NODES, Step.PREREQUISITES, Step.SOFTWARE, Step.NETWORK, Step.CONFIGURATION)
"""The steps that a rollout requires before it starts a node for the first time."""


class _Result(NamedTuple):
    state: StepState
    summary: str = ""
    blockers: Sequence[Finding] = ()
    is_tolerated: bool = False
    """True if the setup may continue, although the step is not done."""


def step_status(state: WorkflowState, step: Step) -> StepStatus:
    """Return the status of one step, without reading `state.steps`."""
    result = _STATUS_BY_STEP[step](state)
    blockers = tuple(finding for finding in result.blockers if finding.code not in state.ignored_codes)
    if result.blockers and not blockers:
        return StepStatus(step, result.state, f"{format_count(len(result.blockers), 'error')} ignored", (), True)
    is_passable = result.state is StepState.DONE or result.is_tolerated
    return StepStatus(step, result.state, result.summary, blockers, is_passable)


def step_statuses(state: WorkflowState) -> tuple[StepStatus, ...]:
    """Return the status of the cluster's steps in order."""
    return tuple(step_status(state, step) for step in (*state.setup_steps, Step.RING))


def open_step_before(state: WorkflowState, step: Step) -> StepStatus | None:
    """Return the first earlier step that keeps a new cluster or a new node from this step, or None."""
    if not state.needs_setup:
        return None
    if step is Step.ROLLOUT and state.member_edit is not None and not state.member_edit.added:
        return None  # a node can be removed, whatever the state of the others
    for earlier in PREPARATION_STEPS:
        if earlier is step:
            break
        status = step_status(state, earlier)
        if not status.is_passable:
            return status
    return None


def needs_probe(state: WorkflowState) -> bool:
    """True if some node does not use the selected links yet, and they can be tested but have not been."""
    if state.probe is not None or not state.selected_links or _uses_running_links(state):
        return False
    # These errors would make the probe fail, and be reported a second time.
    for step in (Step.NODES, Step.PREREQUISITES):
        if not step_status(state, step).is_passable:
            return False
    return not step_status(state, Step.CONFIGURATION).blockers


def link_warnings(state: WorkflowState) -> tuple[Finding, ...]:
    """Return the faults that the probe has found on the links of new nodes, unless they were accepted."""
    if state.probe is None or not state.needs_setup:
        return ()
    return tuple(finding for finding in state.probe.degradations if finding.code not in state.ignored_codes)


def _uses_running_links(state: WorkflowState) -> bool:
    return not state.needs_setup and state.conf is not None and state.selected_links == state.conf_links


def _blocked(errors: Sequence[Finding]) -> _Result:
    return _Result(StepState.NEEDS_ATTENTION, f"{format_count(len(errors), 'error')} to fix", errors)


def _nodes(state: WorkflowState) -> _Result:
    count = len(state.nodes)
    if not count:
        return _Result(StepState.NEEDS_ATTENTION, "no nodes yet")
    if any(node.connection is Connection.CONNECTING for node in state.nodes):
        return _Result(StepState.BUSY, "connecting")
    lost = [node.name for node in state.nodes if node.connection.is_down]
    if lost:
        has_answered = all(isinstance(node.failure, AuthenticationError) for node in state.nodes if node.name in lost)
        return _Result(StepState.FAILED, f"{'no access to' if has_answered else 'cannot reach'} {', '.join(lost)}")
    if state.checking:
        return _Result(StepState.BUSY, "checking")
    if all(node.live for node in state.nodes):
        if errors := state.errors_of(Step.NODES):
            return _blocked(errors)
        if state.has_outdated_nodelist:
            return _Result(StepState.NEEDS_ATTENTION, "corosync.conf lists other nodes")
        return _Result(StepState.DONE, f"{count} of {format_count(count, 'node')} connected")
    if not _lacks_facts(state):
        return _Result(StepState.STALE, f"{format_count(count, 'node')}, not connected now")
    if live := sum(node.live for node in state.nodes):
        return _Result(StepState.TODO, f"{live} of {format_count(count, 'node')} connected")
    return _Result(StepState.TODO, f"{format_count(count, 'node')}, not connected")


def _done_or_stale(state: WorkflowState) -> StepState:
    """Return the state of a completed step: DONE, or STALE if any node's facts are from an earlier session."""
    return StepState.DONE if all(node.live for node in state.nodes) else StepState.STALE


def _lacks_facts(state: WorkflowState) -> bool:
    return not state.nodes or any(node.facts is None for node in state.nodes)


def _prerequisites(state: WorkflowState) -> _Result:
    errors = state.errors_of(Step.PREREQUISITES)
    if state.checking or state.checking_packages:  # the plan of an installation waits for the packages itself
        return _Result(StepState.BUSY, "checking", is_tolerated=not state.checking and not errors)
    if errors:
        return _blocked(errors)
    if _lacks_facts(state) or step_status(state, Step.NODES).blockers:
        return _Result(StepState.TODO)
    if not all(node.live for node in state.nodes):
        return _Result(StepState.STALE, "not checked now")
    findings = state.findings_of(Step.PREREQUISITES)
    if warnings := sum(finding.severity is Severity.WARNING for finding in findings):
        return _Result(StepState.NEEDS_ATTENTION, format_count(warnings, "warning"), is_tolerated=True)
    if untested := untested_prerequisites(state):
        return _Result(StepState.TODO, f"not tested: {format_list(untested, most=2)}", is_tolerated=True)
    return _Result(StepState.DONE, "all checks passed")


def untested_prerequisites(state: WorkflowState) -> list[str]:
    """Return the titles of the prerequisites that could not be checked on some node."""
    return [check.title for check in PREREQUISITES if None in map(check.observe, state.facts.values())]


def _software(state: WorkflowState) -> _Result:
    if state.other_installation:
        return _Result(StepState.BUSY, "installing")
    if _lacks_facts(state):
        return _Result(StepState.TODO)
    if errors := [finding for finding in state.errors_of(Step.SOFTWARE) if finding.code != COROSYNC_MISSING]:
        return _blocked(errors)
    if missing := [
        f"{package} on {len(nodes)} of {len(state.nodes)}" for package, nodes in state.packages_to_install.items()
    ]:
        return _Result(StepState.TODO, f"to install: {', '.join(missing)}")
    versions = {facts.corosync.version for facts in state.facts.values()}
    if len(versions) > 1:
        summary = f"different versions: {', '.join(sorted(versions))}"
        return _Result(StepState.NEEDS_ATTENTION, summary, is_tolerated=True)
    if not all(facts.has_read(Topic.PROGRAMS) for facts in state.facts.values()):
        return _Result(StepState.TODO, "not tested: what the service starts", is_tolerated=True)
    return _Result(_done_or_stale(state), f"corosync {versions.pop()}")


def _network(state: WorkflowState) -> _Result:
    probe = state.probe
    progress = state.progress
    if progress is not None and progress.kind is ProgressKind.PROBE and progress.running:
        return _Result(StepState.BUSY, "testing")
    errors = state.errors_of(Step.NETWORK)
    if probe is not None:
        errors = [*probe.blockers, *(finding for finding in errors if finding not in probe.findings)]
    if errors:
        return _blocked(_causes_of(errors, state.findings_of(Step.NETWORK)))
    links = state.selected_links
    if not links and state.conf is None:
        if state.links and not any(link.usable for link in state.links):
            return _Result(StepState.NEEDS_ATTENTION, "no subnet shared by all nodes")
        return _Result(StepState.TODO)
    if probe is not None and links and probe.tested_links >= links.keys():
        if any(finding.severity is Severity.WARNING for finding in probe.findings):
            return _Result(StepState.NEEDS_ATTENTION, "tested, with warnings", is_tolerated=True)
        if probe.is_one_way:
            return _Result(StepState.TODO, f"tested toward {format_list(state.new_nodes, most=2)}", is_tolerated=True)
        return _Result(_done_or_stale(state), f"{format_count(len(links), 'link')} tested")
    if _is_applied(state) and _uses_running_links(state) and state.ring is not None and state.ring.healthy:
        return _Result(_done_or_stale(state), "in use by the cluster")
    if probe is not None:
        return _Result(StepState.NEEDS_ATTENTION, "not tested", is_tolerated=True)
    return _Result(StepState.TODO, "not tested", is_tolerated=not needs_probe(state))


def _causes_of(errors: Sequence[Finding], findings: Sequence[Finding]) -> list[Finding]:
    """Return the errors, with each effect replaced by its cause."""
    by_key = {finding.key: finding for finding in findings}
    causes = {finding: by_key[finding.cause] for finding in findings if finding.cause is not None}
    return list(dict.fromkeys(causes.get(error, error) for error in errors))


def _configuration(state: WorkflowState) -> _Result:
    if state.conf is None:
        return _Result(StepState.TODO, "proposed" if state.proposed_conf is not None else "")
    if errors := state.errors_of(Step.CONFIGURATION):
        return _blocked(errors)
    if state.selected_links != state.conf_links:  # the probe has tested other links than a rollout would use
        return _Result(StepState.TODO, "the chosen links are not saved")
    return _Result(StepState.DONE, "corosync.conf saved" if state.member_edit is None else "proposed, with no error")


def _rollout(state: WorkflowState) -> _Result:
    progress = state.progress_of(Step.ROLLOUT)
    plan = state.plan
    if progress is not None and progress.running:
        return _Result(StepState.BUSY, progress.title)
    if state.interrupted:
        return _Result(StepState.NEEDS_ATTENTION, "interrupted")
    if progress is not None and progress.error:
        return _Result(StepState.FAILED, "failed")
    if plan is not None and plan.refusals:
        return _Result(StepState.NEEDS_ATTENTION, "needs your decision")
    if plan is not None and not plan.is_empty:
        return _Result(StepState.TODO, "planned")
    if _is_applied(state):
        return _Result(_done_or_stale(state), "applied on all nodes")
    return _Result(StepState.TODO) if plan is None else _Result(StepState.DONE, "nothing to change")


def _is_applied(state: WorkflowState) -> bool:
    """True if every node is running corosync and has an exact copy of the directory's corosync.conf."""
    if state.conf is None or _lacks_facts(state):
        return False
    conf_text = state.conf.decode("latin-1")
    daemons = [facts.corosync for facts in state.facts.values()]
    return all(daemon.running > 0 and daemon.conf == conf_text for daemon in daemons)


_FENCING_STATUS = {
    FencingStage.PROXMOX: (StepState.DONE, "by Proxmox HA"),
    FencingStage.NO_PACEMAKER: (StepState.TODO, "needs Pacemaker"),
    FencingStage.NOT_RUNNING: (StepState.TODO, ""),
    FencingStage.UNREAD: (StepState.TODO, ""),
    FencingStage.NO_DEVICES: (StepState.NEEDS_ATTENTION, "no devices"),
    FencingStage.DISABLED: (StepState.NEEDS_ATTENTION, "disabled"),
    FencingStage.UNCHECKED: (StepState.TODO, "not checked"),
    FencingStage.FAILING: (StepState.FAILED, "not ready"),
    FencingStage.UNTESTABLE: (StepState.TODO, "only a real fencing can test it"),
    FencingStage.UNPROVEN: (StepState.DONE, "checked, but not proven"),
    FencingStage.PROVEN: (StepState.DONE, "checked and proven"),
}


def _fencing(state: WorkflowState) -> _Result:
    progress = state.progress_of(Step.FENCING)
    if progress is not None and progress.running:
        return _Result(StepState.BUSY, progress.title)
    return _Result(*_FENCING_STATUS[fencing_stage(state)])


def _ring(state: WorkflowState) -> _Result:
    """Return the state of the Ring step. The summary is empty, because the console's header summarizes the cluster."""
    if state.ring is None:
        return _Result(StepState.TODO)
    return _Result(StepState.DONE if state.ring.is_operational else StepState.NEEDS_ATTENTION)


_STATUS_BY_STEP = {
    Step.NODES: _nodes,
    Step.PREREQUISITES: _prerequisites,
    Step.SOFTWARE: _software,
    Step.NETWORK: _network,
    Step.CONFIGURATION: _configuration,
    Step.ROLLOUT: _rollout,
    Step.FENCING: _fencing,
    Step.RING: _ring,
}
