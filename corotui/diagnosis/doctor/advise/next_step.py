"""Chooses the doctor's next step: first the service, then the redundancy, then the leftovers. Pure.

Any repair comes before a decision, because the repair may make the decision unnecessary.
"""

from collections.abc import Iterator, Sequence
from functools import partial

from corotui.cluster.finding import NODE_UNREACHABLE, SETTLING, Finding, PacemakerChange, Risk, Severity
from corotui.cluster.finding_codes import Urgency, row_of
from corotui.cluster.phrasing import conjugate, format_list
from corotui.cluster.subject import Role
from corotui.diagnosis.doctor.advise.safe_steps import prevents_start
from corotui.diagnosis.doctor.assess.assessment import is_overtaken, recency
from corotui.diagnosis.doctor.checks.dead_nodes import objections_to_declaring
from corotui.diagnosis.doctor.checks.instability import LINK_FLAPS
from corotui.diagnosis.doctor.checks.shutdown import SHUTDOWN_BLOCKED
from corotui.diagnosis.doctor.collect.context import DiagnosisContext, pacemaker_view
from corotui.diagnosis.doctor.guidance import Guidance
from corotui.monitor.changes.unfinished import CHANGE_INTERRUPTED
from corotui.monitor.forced_quorum import QUORUM_FORCED
from corotui.monitor.health import HealthState, flapping_now
from corotui.monitor.links import is_losing_a_member
from corotui.monitor.pacemaker_checks.codes import HELD, NOT_JOINED, PACEMAKER_UNKNOWN, RUNS_TWICE, UNCLEAN
from corotui.monitor.pacemaker_checks.fencing import fencing_obstacle
from corotui.monitor.pacemaker_checks.loops import loop_of
from corotui.monitor.pacemaker_checks.view import PacemakerView
from corotui.monitor.verdict.model import Verdict
from corotui.stack.pacemaker.bootstrap import waiting_bootstrap
from corotui.stack.pacemaker.partitions import describe_splits
from corotui.stack.pacemaker.replica import ReplicaState
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.resource_config import AgentAction
from corotui.stack.pacemaker.services import ServiceState
from corotui.stack.pacemaker.status import Pacemaker, PacemakerStatus

_SLOW_ACTION = "resource-action-slow"
_FIRST_MONITORS = 30.0  # seconds; two intervals of the monitors that the agents of databases advise


_IMMEDIATE = (Urgency.HARM, Urgency.SPACE, Urgency.DEAD_NODE, Urgency.PROTECTION)
"""The steps that are right whatever Pacemaker is doing."""
_CONDITIONAL = (Urgency.QUORUM_DEVICE, Urgency.UNEXPLAINED_OUTAGE)
"""These apply only in some situations. Otherwise the severity of the finding decides."""


def guide(context: DiagnosisContext, findings: Sequence[Finding], verdict: Verdict) -> Guidance:
    """Return the outage and the next step."""
    state = next((node.pacemaker for node in context.nodes if node.pacemaker), None)
    view = pacemaker_view(context)
    outage = " ".join((*_splits(state, findings), *_lacks(context, state), *_blockers(context, state, view)))
    is_healthy = verdict.state in (HealthState.HEALTHY, HealthState.AT_RISK) and not flapping_now(context.ring)
    candidates = [finding for finding in findings if _has_step(finding, is_healthy=is_healthy)]
    if any(finding.role is Role.PROBLEM for finding in findings):
        candidates = [finding for finding in candidates if finding.role is not Role.RISK]
    candidates = _without_overtaken(candidates, findings)
    is_forced = any(finding.code == QUORUM_FORCED for finding in findings)
    may_be_split = bool(objections_to_declaring(context))
    urgency = partial(_urgency, is_forced=is_forced, is_quorate=context.ring.quorate, may_be_split=may_be_split)
    candidates.sort(key=lambda finding: finding.code == UNCLEAN)  # without quorum, Pacemaker fences no node anyway
    chosen = min(candidates, key=lambda item: (_is_up_to_operator(item, urgency(item)), urgency(item)), default=None)
    if chosen is not None and chosen.code == CHANGE_INTERRUPTED:  # the recovery would fail at that start again
        obstacles = [
            finding for finding in candidates if prevents_start(finding) and not finding.remedies[0].starts_daemon
        ]
        chosen = next(iter(obstacles), chosen)
    # A start can promote a node. A held node may have the newest data, so it must be eligible by then. The hold
    # may also be the reason why its resource is stopped.
    if chosen is not None and (chosen.remedies[0].starts_daemon or chosen.code == "resource-stopped"):
        holds = [finding for finding in candidates if finding.code == HELD and not finding.remedies[0].is_decision]
        chosen = next(iter(holds), chosen)
    # Only Pacemaker's state shows whether a lost node was a primary, which must be prepared before it boots.
    if chosen is not None and chosen.code == NODE_UNREACHABLE and chosen.remedies[0].risk is Risk.NODE:
        unread = [finding for finding in findings if finding.code == PACEMAKER_UNKNOWN and finding.remedies]
        chosen = next(iter(unread), chosen)
    awaited = _progress(context, findings, state, view)
    if not awaited:
        return Guidance(outage, chosen)
    # Pacemaker fences a node that has not joined when the election ends, so a start cannot wait for that.
    is_electing = state is not None and state.standing is PacemakerStatus.STARTING
    for finding in sorted(candidates, key=urgency):
        if urgency(finding) in _IMMEDIATE or (is_electing and finding.remedies[0].starts_daemon):
            return Guidance(outage, finding)
    # The cluster is always busy with the next attempt of a loop. An automatic fix would need a settled state.
    for finding in sorted(candidates, key=urgency):
        is_loop = bool(finding.disturbs) or finding.code == LINK_FLAPS
        if is_loop and not finding.remedies[0].is_automatic:
            return Guidance(outage, finding)
    return Guidance(outage, awaited=awaited)


def _without_overtaken(candidates: Sequence[Finding], findings: Sequence[Finding]) -> list[Finding]:
    """Leave out the steps for an event and its effects if something is broken now, or has happened later."""
    by_key = {finding.key: finding for finding in findings}
    roots = [by_key.get(finding.cause or finding.key, finding) for finding in candidates]
    latest = max((recency(root) for root in roots if root.role is Role.PROBLEM), default=0.0)
    kept = []
    for finding, root in zip(candidates, roots, strict=True):
        is_past = root.role is Role.RISK and is_overtaken(root, findings)
        if root.at is None or (root.at >= latest and not is_past):
            kept.append(finding)
    return kept


def _is_up_to_operator(finding: Finding, urgency: Urgency) -> bool:
    """True if a finding has a decision, and before it at most general advice."""
    if urgency in _IMMEDIATE:  # no repair elsewhere ends these
        return False
    specific = [remedy for remedy in finding.remedies if not remedy.is_general]
    if not specific:  # hanging writes are a symptom, so any step that brings a standby back says more
        return urgency is Urgency.WRITES
    return specific[0].is_decision


def _has_step(finding: Finding, *, is_healthy: bool) -> bool:
    if finding.severity not in (Severity.ERROR, Severity.WARNING) or finding.is_past or not finding.remedies:
        return False
    first = finding.remedies[0]
    if first.is_automatic or first.manual_commands or finding.disturbs:
        return True
    # General advice for a cluster that works is not a step, because nothing would show that it was followed.
    return bool(first.manual) and (finding.severity is Severity.ERROR or not is_healthy)


def _urgency(finding: Finding, *, is_forced: bool, is_quorate: bool, may_be_split: bool) -> Urgency:
    listed = row_of(finding.code).urgency
    is_device_fault = listed is Urgency.QUORUM_DEVICE
    if is_device_fault and is_forced:
        return Urgency.QUORUM_DEVICE
    if is_device_fault and is_quorate and finding.severity is Severity.ERROR:
        return Urgency.SPARE_VOTE
    changes = [remedy.pacemaker_change for remedy in finding.remedies]
    if PacemakerChange.CONFIRM_DEAD in changes:
        return Urgency.DEAD_NODE
    if may_be_split and listed is Urgency.MISSING_NODES:
        return Urgency.SPLIT
    if listed is Urgency.UNEXPLAINED_OUTAGE and finding.severity is Severity.ERROR and not finding.certain:
        return listed
    if listed is not None and listed not in _CONDITIONAL:
        return listed
    if finding.severity is Severity.ERROR or PacemakerChange.END_STANDBY in changes or finding.remedies[0].enables:
        return Urgency.ERROR
    return Urgency.WARNING


def _splits(state: Pacemaker | None, findings: Sequence[Finding]) -> Iterator[str]:
    """Yield the services that other partitions run, unless the first finding is about just that."""
    if state is None or any(finding.code == RUNS_TWICE for finding in findings[:1]):
        return
    yield from describe_splits(state)
    for service in state.services:
        if service.main.elsewhere and not service.main.is_split:
            yield f"{service.name} runs on {format_list(service.main.elsewhere, most=2)}, in another partition."


def _lacks(context: DiagnosisContext, state: Pacemaker | None) -> Iterator[str]:
    """Yield what clients lack. Without quorum, unreachable nodes may be providing the services."""
    if state is None or state.standing is not PacemakerStatus.KNOWN:
        return
    where = " on the reachable nodes" if context.ring.unheard else ""
    online = state.online_names
    unclean = {node.name for node in state.nodes if node.unclean}
    down = []
    doubtful: dict[str, list[str]] = {}
    stranded: dict[str, list[str]] = {}
    for service in state.services:
        lost = [node for node in service.main.serving or service.main.nodes if node not in online]
        is_requested = any(map(_is_meant_to_be_off, service.resources))
        is_held_off = service.state is ServiceState.DISABLED and not is_requested
        if service.main.elsewhere:
            continue
        if service.misplaced:
            yield f"The address of {service.name} does not lead to its primary."
        elif service.state is ServiceState.DOWN and service.has_only_standbys:
            yield f"{service.name} has no {'running member' if service.main.has_members else 'primary'}{where}."
        elif service.doubt is not None:
            doubtful.setdefault(service.doubt.predicate, []).append(service.name)
        elif service.state is ServiceState.DOWN or is_held_off:
            down.append(service.name)
        elif lost and online.isdisjoint(service.main.serving):
            condition = "which is lost" if unclean.intersection(lost) else "where Pacemaker is offline"
            stranded.setdefault(f"{format_list(lost, most=2)}, {condition}", []).append(service.name)
        elif service.main.blocks_writes:
            yield f"Writes to {service.name} hang."
    for predicate, names in doubtful.items():
        yield f"{format_list(names, most=4)} {conjugate('is', names)} {predicate}, and may still be serving."
    for place, names in stranded.items():
        yield f"{format_list(names, most=4)} {conjugate('was', names)} running on {place}."
    if down:
        yield f"{format_list(down, most=4)} {conjugate('is', down)} down{where}."


def _is_meant_to_be_off(resource: Resource) -> bool:
    """Unlike a resource that only needs a disabled one, it is off by a decision about itself or about its site."""
    return resource.is_off or resource.is_off_schedule or resource.orphaned or bool(resource.awaited_tickets)


def _blockers(context: DiagnosisContext, state: Pacemaker | None, view: PacemakerView | None) -> Iterator[str]:
    """Yield what Pacemaker is waiting for."""
    reachable = [node for node in context.nodes if node.reachable]
    if context.stored and not any(node.facts.pacemaker_running for node in reachable):
        yield "Pacemaker is not running on any reachable node, so nothing starts or recovers a service."
    if state is None or state.standing is not PacemakerStatus.KNOWN:
        return
    unclean = [node.name for node in state.nodes if node.unclean]
    pending = view.cib.pending if view else ()
    if not state.may_run_resources:
        yield "Pacemaker is waiting for quorum."
    elif unclean and state.fences:
        yield f"Pacemaker is waiting for the fencing of {format_list(unclean, most=4)}."
    elif view is not None and pending and state.problems and not _is_retry(view, pending[0]):
        yield f"Pacemaker is waiting for the {pending[0].task} of {pending[0].resource} on {pending[0].node}."


def _is_retry(view: PacemakerView, action: AgentAction) -> bool:
    return any(loop_of(view, resource) for resource in view.members(action.resource))


def _progress(
    context: DiagnosisContext, findings: Sequence[Finding], state: Pacemaker | None, view: PacemakerView | None
) -> str:
    """Return what the cluster is doing by itself. Advice for the state in between would be outdated when it is read."""
    codes = {finding.code for finding in findings}
    if SETTLING in codes or is_losing_a_member(context.ring):
        return "the new membership"
    if changing := [node.name for node in context.nodes if node.is_changing and not node.awaited_units]:
        return f"the start or stop of corosync on {format_list(changing, most=4)}"
    if state is None or codes.intersection((NOT_JOINED, SHUTDOWN_BLOCKED)):
        return ""
    # A fence device that does not answer delays all other actions, but only until its start times out.
    devices = [device.name for device in state.fence_devices]
    pending = view.cib.pending if view else ()
    if _SLOW_ACTION in codes and not (pending and all(action.resource in devices for action in pending)):
        return ""
    if state.standing is PacemakerStatus.STARTING:
        return "Pacemaker's election of a DC"
    if view is None or not state.quorate:
        return ""
    if unclean := [node.name for node in state.nodes if node.unclean]:
        can_succeed = all(view.will_fence(name) and not fencing_obstacle(view, name) for name in unclean)
        return f"the fencing of {format_list(unclean, most=4)}" if can_succeed else ""
    has_planned = any(not action.is_blocked for action in view.scheduler.actions)
    if state.in_transition or (has_planned and not state.maintenance):
        return "Pacemaker's actions"
    if any(service.misplaced for service in state.services):
        return ""  # a standby that catches up does not end this outage
    for resource in state.service_resources:
        if _awaits_first_scores(resource, view):
            choice = "the first member" if resource.has_members else "a primary"
            return f"the agent of {resource.name} to choose {choice}"
        for node, replica in resource.replicas.items():
            if replica.state is ReplicaState.CATCHING_UP and not resource.blocks_writes:
                return f"{resource.name} to catch up on {node}"
    return ""


def _awaits_first_scores(resource: Resource, view: PacemakerView) -> bool:
    """True if the instances have just started. Many agents set the first promotion score in a later monitor."""
    if not resource.lacks_promotion or view.failures(resource):
        return False
    if waiting_bootstrap(view.cib, resource):  # no later monitor changes that
        return False
    started = [resource.changes.get(node, 0.0) for node in resource.nodes]
    has_score = any(view.cib.promotion_score(resource.name, node) is not None for node in resource.nodes)
    return not has_score and view.state.taken_at - min(started, default=0.0) < _FIRST_MONITORS
