"""Translate the health of a live cluster into the terms of incidents. Pure."""

from collections.abc import Iterator, Sequence

from corotui.cluster.extent import lasting
from corotui.cluster.short_names import comparable_name
from corotui.diagnosis.incidents.evidence import Damage, DamageKind, instance_subject
from corotui.diagnosis.incidents.present import Present, PresentProblem
from corotui.monitor.health import HealthKind, HealthProblem, HealthState, cluster_health
from corotui.monitor.model import Ring
from corotui.monitor.overview.model import are_services_unread
from corotui.monitor.overview.text import describe_health

NO_FAILURE = "corotui finds no failure"
_JOINING = 45.0  # seconds from the start of Pacemaker until its node is online, which can include an election
_OF_MEMBERSHIP = (
    *(HealthKind.SPLIT, HealthKind.NO_QUORUM, HealthKind.COROSYNC_STOPPED),
    *(HealthKind.MEMBERSHIP, HealthKind.NODE_UNCLEAN, HealthKind.VOTES),
)
_OF_PACEMAKER = (
    HealthKind.PACEMAKER_STOPPED,
    HealthKind.NO_PACEMAKER,
    HealthKind.NODE_OFFLINE,
    HealthKind.NODE_UNCLEAN,
)
_OF_SERVICE = (HealthKind.NO_PRIMARY, HealthKind.SERVICE_DOWN, HealthKind.GUEST_DOWN)
_OF_INSTANCE = (
    *(HealthKind.INSTANCE_FAILED, HealthKind.INSTANCE_MISSING, HealthKind.STANDBY_UNFIT),
    *(HealthKind.ACTIVE_TWICE, HealthKind.WRITES_BLOCKED, HealthKind.DEVICE_FAILED),
)
_WITHOUT_INCIDENT = (
    *(HealthKind.CHECK_FAILED, HealthKind.PROBE_FAILED, HealthKind.LINK),
    *(HealthKind.PMXCFS_FAILED, HealthKind.PMXCFS),
)
_FAILURES = frozenset((*_OF_MEMBERSHIP, *_OF_PACEMAKER, *_OF_SERVICE, *_OF_INSTANCE, *_WITHOUT_INCIDENT))
_URGENCY = {state: urgency for urgency, state in enumerate(reversed(HealthState))}


def present_of(ring: Ring | None, now: float) -> Present | None:
    """Return the present problems, or None if the nodes have not reported their state."""
    if ring is None:
        return None
    health = cluster_health(ring)
    if health.has(HealthKind.NO_RESPONSE, HealthKind.QUORUM_UNKNOWN):
        return None
    failures = [problem for problem in health.problems if _is_failure(problem, ring)]
    if not failures:  # otherwise, this only repeats one of them
        failures = [problem for problem in health.problems if problem.kind is HealthKind.PACEMAKER_ERROR]
    problems = tuple(_problem(problem, ring, now) for problem in failures)
    is_complete = not health.has(HealthKind.UNKNOWN, HealthKind.NOT_READ) and not are_services_unread(ring)
    summary = describe_health(ring)
    if health.state is HealthState.HEALTHY and not health.problems and ring.stability is None:
        summary = NO_FAILURE  # `status` calls a cluster healthy only if its last hour was stable too
    return Present(now, health.state.value, summary, problems, is_complete)


def _is_failure(problem: HealthProblem, ring: Ring) -> bool:
    """A member that only corotui cannot reach has not failed."""
    if problem.kind is HealthKind.MEMBERSHIP and problem.node in ring.members and problem.node in ring.unreachable:
        return False
    return problem.kind in _FAILURES


def _problem(problem: HealthProblem, ring: Ring, now: float) -> PresentProblem:
    resources = _resources(problem, ring)
    state = problem.kind.state
    names = {problem.node, *problem.subject.split(), *resources}  # the subject of a link has its other end
    return PresentProblem(
        problem.kind.value,
        problem.text,
        frozenset(names - {""}),
        _URGENCY[state],
        is_fault=state in (HealthState.CRITICAL, HealthState.FAULTY),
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
    return [problem.subject] if problem.kind in (*_OF_SERVICE, *_OF_INSTANCE) else []


def _damage(problem: HealthProblem, resources: Sequence[str], ring: Ring, now: float) -> Iterator[Damage]:
    kind = problem.kind
    nodes = [problem.node] if problem.node else [view.name for view in ring.nodes]
    is_any = kind is HealthKind.PACEMAKER_ERROR
    if kind in _OF_MEMBERSHIP:
        yield Damage(DamageKind.MEMBERSHIP, lasting(now, subjects=map(comparable_name, nodes)))
    if kind in _OF_PACEMAKER or (is_any and not resources):
        yield Damage(DamageKind.PACEMAKER, lasting(now - _JOINING, subjects=map(comparable_name, nodes)))
    if not resources:
        return
    if kind in (*_OF_SERVICE, *_OF_INSTANCE) or is_any:
        yield Damage(DamageKind.SERVICE, lasting(now, subjects=resources))
    if kind in _OF_INSTANCE or is_any:
        instances = [instance_subject(resource, node) for resource in resources for node in nodes]
        yield Damage(DamageKind.INSTANCE, lasting(now, subjects=instances))
