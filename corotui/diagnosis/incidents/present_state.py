"""Translate the verdict of a live cluster into the terms of incidents. Pure."""

from collections.abc import Iterator, Sequence

from corotui.cluster.extent import lasting
from corotui.cluster.short_names import comparable_name
from corotui.diagnosis.incidents.model import Incident
from corotui.diagnosis.incidents.present import Present, PresentProblem, is_recurring
from corotui.monitor.health import Failed, HealthKind, HealthProblem, HealthState
from corotui.monitor.model import Ring
from corotui.monitor.verdict.decide import cluster_verdict
from corotui.monitor.verdict.model import CheckState
from corotui.past.statements import Damage, DamageKind, instance_subject

NO_FAILURE = "corotui finds no failure"
_BETWEEN_ROUNDS = "not fully checked (a loop may continue)"
_JOINING = 45.0  # seconds from the start of Pacemaker until its node is online, which can include an election
_OF_RESOURCES = Failed.SERVICE | Failed.INSTANCE
_OF_REPLICATION = (HealthKind.STANDBY_UNFIT, HealthKind.WRITES_BLOCKED)
_URGENCY = {state: urgency for urgency, state in enumerate(reversed(HealthState))}


def present_of(ring: Ring | None, now: float, incidents: Sequence[Incident] = ()) -> Present | None:
    """Return the present problems, or None if the nodes have not reported their state."""
    if ring is None:
        return None
    verdict = cluster_verdict(ring)
    if verdict.check_state is CheckState.UNKNOWN:
        return None
    problems = tuple(_problem(problem, ring, now) for problem in verdict.failures)
    is_complete = not verdict.has(HealthKind.UNKNOWN, HealthKind.NOT_READ)
    is_troubled = verdict.has_fault or any(item.kind.state is HealthState.DEGRADED for item in verdict.problems)
    vacated = frozenset(comparable_name(item.node) for item in verdict.problems if item.kind is HealthKind.NODE_STANDBY)
    state = verdict.state
    summary = verdict.summary
    # Without the stability, the verdict cannot see a loop between two of its rounds.
    if ring.stability is None and not verdict.has_fault and any(is_recurring(item, now) for item in incidents):
        state = HealthState.UNKNOWN
        summary = summary if problems else _BETWEEN_ROUNDS
    elif ring.stability is None and not verdict.troubles:
        summary = NO_FAILURE  # `status` calls a cluster healthy only if its last hour was stable too
    return Present(now, state.value, summary, problems, is_complete, is_troubled, vacated)


def _problem(problem: HealthProblem, ring: Ring, now: float) -> PresentProblem:
    resources = _resources(problem, ring)
    state = problem.kind.state
    names = {problem.node, *problem.subject.split(), *resources}  # the subject of a link has its other end
    return PresentProblem(
        problem.kind.value,
        problem.text,
        frozenset(names - {""}),
        _URGENCY[state],
        is_fault=state.is_fault,
        damage=tuple(_damage(problem, resources, ring, now)),
        is_link=problem.kind is HealthKind.LINK,
    )


def _resources(problem: HealthProblem, ring: Ring) -> list[str]:
    """Return the names that the logs use. They know neither groups nor clones."""
    if problem.kind is HealthKind.PACEMAKER_ERROR:
        return [finding.place for finding in ring.findings[:1] if finding.place]
    for service in ring.services:
        if service.name == problem.subject:
            return [resource.name for resource in service.resources]
    return [problem.subject] if problem.kind.row.failed & _OF_RESOURCES else []


def _damage(problem: HealthProblem, resources: Sequence[str], ring: Ring, now: float) -> Iterator[Damage]:
    # These instances are running, and an incident only knows which were stopped. The logs may lack their next start.
    # A standby that is still down is a problem of its own, which belongs to its incident.
    if problem.kind in _OF_REPLICATION:
        return
    failed = problem.kind.row.failed
    nodes = [problem.node] if problem.node else [view.name for view in ring.nodes]
    is_any = problem.kind is HealthKind.PACEMAKER_ERROR
    if Failed.MEMBERSHIP in failed:
        yield Damage(DamageKind.MEMBERSHIP, lasting(now, subjects=map(comparable_name, nodes)))
    if Failed.PACEMAKER in failed or (is_any and not resources):
        yield Damage(DamageKind.PACEMAKER, lasting(now - _JOINING, subjects=map(comparable_name, nodes)))
    if not resources:
        return
    if failed & _OF_RESOURCES or is_any:
        yield Damage(DamageKind.SERVICE, lasting(now, subjects=resources))
    if Failed.INSTANCE in failed or is_any:
        instances = [instance_subject(resource, node) for resource in resources for node in nodes]
        yield Damage(DamageKind.INSTANCE, lasting(now, subjects=instances))
