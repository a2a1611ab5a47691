"""Decides whether a cluster is healthy, and why not. Pure.

`ring_problems` and `pacemaker_problems` keep a reboot or a failover test from taking a node down. `cluster_health`
includes both, so everything that shows the health also shows what blocks such a change.
"""

from collections.abc import Iterator, Sequence
from dataclasses import field, replace
from enum import StrEnum

from corotui.classes import dataclass
from corotui.cluster.dataclass_json import encode
from corotui.cluster.finding import SEPARATE_RINGS, SPLIT_BRAIN, Severity
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.json_form import to_json_form
from corotui.monitor.links import link_states
from corotui.monitor.membership import describe_membership_problem
from corotui.monitor.model import NodeView, Ring
from corotui.monitor.overview.grid import guest_rows
from corotui.monitor.overview.nodes import overview_nodes
from corotui.monitor.services.check_result import CheckOutcome, failing_services, shown_state
from corotui.monitor.stability.text import describe_instability
from corotui.stack.pacemaker.replica import ReplicaState
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.services import ServiceState
from corotui.stack.pacemaker.status import Pacemaker, PacemakerStatus

DEGRADED = "degraded"

BUSY = "Pacemaker is still running actions"
_MAX_LISTED = 3


class HealthState(StrEnum):
    """The health of a cluster in one word, from worst to best. The values appear in JSON and in metrics."""

    CRITICAL = "critical"
    FAULTY = "faulty"
    UNKNOWN = "unknown"
    DEGRADED = "degraded"
    AT_RISK = "at-risk"
    HEALTHY = "healthy"


class HealthKind(StrEnum):
    """What is wrong with a cluster, most urgent first. The values appear in the journal, in JSON and in metrics."""

    SPLIT = "split"
    NO_QUORUM = "no-quorum"
    ACTIVE_TWICE = "active-twice"
    NO_PRIMARY = "no-primary"
    SERVICE_DOWN = "service-down"
    WRITES_BLOCKED = "writes-blocked"
    CHECK_FAILED = "check-failed"
    GUEST_DOWN = "guest-down"
    PACEMAKER_STOPPED = "pacemaker-stopped"
    PMXCFS_FAILED = "pmxcfs-failed"
    NODE_UNCLEAN = "node-unclean"
    MEMBERSHIP = "membership"
    PACEMAKER_ERROR = "pacemaker-error"
    NO_RESPONSE = "no-response"
    """The console shows this and all later kinds as warnings."""
    QUORUM_UNKNOWN = "quorum-unknown"
    COROSYNC_STOPPED = "corosync-stopped"
    UNKNOWN = "unknown"
    GUEST_UNKNOWN = "guest-unknown"
    NOT_READ = "not-read"
    """Pacemaker has not been queried, or is electing a DC."""
    PROBE_FAILED = "probe-failed"
    """The fault may be on the operator's machine, so this does not count as an outage."""
    CHECK_NOT_APPROVED = "check-not-approved"
    CHECK_NOT_RUN = "check-not-run"
    CHECK_PENDING = "check-pending"
    CHANGE_UNFINISHED = "change-unfinished"
    MAINTENANCE = "maintenance"
    NO_SUCCESSOR = "no-successor"
    NO_PACEMAKER = "no-pacemaker"
    NODE_OFFLINE = "node-offline"
    NODE_STANDBY = "node-standby"
    DEVICE_FAILED = "device-failed"
    INSTANCE_FAILED = "instance-failed"
    INSTANCE_MISSING = "instance-missing"
    STANDBY_UNFIT = "standby-unfit"
    """An instance does not replicate, or its agent does not allow its promotion."""
    REPLICATION_UNKNOWN = "replication-unknown"
    UNMANAGED = "unmanaged"
    LINK = "link"
    VOTES = "votes"
    PMXCFS = "pmxcfs"
    NO_SSH = "no-ssh"
    FENCING_OFF = "fencing-off"
    UNMONITORED = "unmonitored"
    PACEMAKER_WARNING = "pacemaker-warning"
    UNSTABLE = "unstable"
    """The token was lost lately, or a link has kept failing. Scripts rely on the state, so this does not lower it."""
    CATCHING_UP = "catching-up"
    SERVICE_PARTIAL = "service-partial"
    """A part of a working service is not running. It is disabled, or another problem is the cause."""
    OTHER = "other"
    """Only a finding describes the problem, as for PACEMAKER_ERROR and PACEMAKER_WARNING."""
    FAILED_EARLIER = "failed-earlier"

    @property
    def rank(self) -> int:
        """The position in the order of urgency."""
        return _RANKS[self]

    @property
    def state(self) -> HealthState:
        """The best state that a cluster with this problem can have."""
        return next(state for state, kinds in _KINDS.items() if self in kinds)


_RANKS = {kind: rank for rank, kind in enumerate(HealthKind)}
_KINDS = {
    HealthState.CRITICAL: (
        HealthKind.SPLIT,
        HealthKind.NO_QUORUM,
        HealthKind.ACTIVE_TWICE,
        HealthKind.NO_PRIMARY,
        HealthKind.WRITES_BLOCKED,
        HealthKind.CHECK_FAILED,
        HealthKind.PACEMAKER_STOPPED,
        HealthKind.PMXCFS_FAILED,
        HealthKind.NODE_UNCLEAN,
        HealthKind.PACEMAKER_ERROR,
        HealthKind.NO_RESPONSE,
        HealthKind.QUORUM_UNKNOWN,
        HealthKind.COROSYNC_STOPPED,
    ),
    HealthState.FAULTY: (
        HealthKind.SERVICE_DOWN,
        HealthKind.MEMBERSHIP,
        HealthKind.CHANGE_UNFINISHED,
        HealthKind.NO_PACEMAKER,
        HealthKind.LINK,
        HealthKind.VOTES,
        HealthKind.PMXCFS,
        HealthKind.NO_SSH,
    ),
    HealthState.UNKNOWN: (
        HealthKind.UNKNOWN,
        HealthKind.NOT_READ,
        HealthKind.PROBE_FAILED,
        HealthKind.CHECK_NOT_APPROVED,
        HealthKind.CHECK_NOT_RUN,
        HealthKind.CHECK_PENDING,
        HealthKind.REPLICATION_UNKNOWN,
    ),
    HealthState.DEGRADED: (
        HealthKind.GUEST_DOWN,
        HealthKind.GUEST_UNKNOWN,
        HealthKind.MAINTENANCE,
        HealthKind.NO_SUCCESSOR,
        HealthKind.NODE_OFFLINE,
        HealthKind.NODE_STANDBY,
        HealthKind.INSTANCE_FAILED,
        HealthKind.INSTANCE_MISSING,
        HealthKind.STANDBY_UNFIT,
    ),
    HealthState.AT_RISK: (
        HealthKind.DEVICE_FAILED,
        HealthKind.UNMANAGED,
        HealthKind.FENCING_OFF,
        HealthKind.UNMONITORED,
        HealthKind.PACEMAKER_WARNING,
    ),
    HealthState.HEALTHY: (
        HealthKind.UNSTABLE,
        HealthKind.CATCHING_UP,
        HealthKind.SERVICE_PARTIAL,
        HealthKind.OTHER,
        HealthKind.FAILED_EARLIER,
    ),
}
_OF_CHECKS = {
    CheckOutcome.FAILED: (HealthKind.CHECK_FAILED, "fails"),
    CheckOutcome.NOT_APPROVED: (HealthKind.CHECK_NOT_APPROVED, "is not approved"),
    CheckOutcome.NOT_RUN: (HealthKind.CHECK_NOT_RUN, "could not run"),
    CheckOutcome.PENDING: (HealthKind.CHECK_PENDING, "has no result yet"),
}


@dataclass(frozen=True, slots=True)
class HealthProblem:
    """One reason why a cluster is not healthy."""

    kind: HealthKind
    subject: str = ""
    """The service, resource or link."""
    node: str = ""
    text: str = field(default="", compare=False)
    """A clause such as "node2 is not running corosync"."""


@dataclass(frozen=True, slots=True)
class Health:
    """The health of a cluster."""

    problems: tuple[HealthProblem, ...]
    """The most urgent problem comes first."""

    @property
    def state(self) -> HealthState:
        """The worst state among the problems."""
        return next((state for state, kinds in _KINDS.items() if self.has(*kinds)), HealthState.HEALTHY)

    @property
    def has_fault(self) -> bool:
        """True if corosync, Pacemaker or a service is known not to work, or a change is unfinished."""
        return self.state in (HealthState.CRITICAL, HealthState.FAULTY)

    @property
    def is_working(self) -> bool:
        """The value of `healthy` in JSON and metrics. Scripts read it directly after a start, before the election."""
        return not self.has_fault and not self.has(HealthKind.UNKNOWN)

    def has(self, *kinds: HealthKind) -> bool:
        """True if there is a problem of one of these kinds."""
        return any(problem.kind in kinds for problem in self.problems)

    def to_json(self) -> dict[str, object]:
        """Return the health as a JSON object."""
        return {"state": self.state.value, "reasons": encode(self.problems)}


UNKNOWN_STATE = HealthProblem(HealthKind.UNKNOWN, text="Pacemaker does not report the state of its resources")


def describe_problems(problems: Sequence[HealthProblem]) -> str:
    """Return the first problems as one clause."""
    texts = list(dict.fromkeys(problem.text for problem in problems))
    if len(texts) > _MAX_LISTED + 1:
        texts[_MAX_LISTED:] = [f"{len(texts) - _MAX_LISTED} more problems"]
    return "; ".join(texts)


def ring_document(ring: Ring) -> dict[str, object]:
    """Return the cluster state and its health as a JSON object."""
    health = cluster_health(ring)
    return {
        "healthy": health.is_working,
        "health": health.to_json(),
        "quorate": ring.quorate,
        "expected": ring.expected_count,
        "members": list(ring.members),
        "nodes": [node.to_json() for node in ring.nodes],
        "pacemaker": _pacemaker_document(ring),
        "checks": to_json_form(ring.checks),
        "stability": to_json_form(ring.stability),
        "change": ring.change.to_json() if ring.change else None,
        "findings": [finding.to_json() for finding in ring.findings],
    }


def _pacemaker_document(ring: Ring) -> dict[str, object] | None:
    """A service whose check fails is down here too, as in the overview and the metrics."""
    if ring.pacemaker is None:
        return None
    document = ring.pacemaker.to_json()
    if failing := failing_services(ring.checks):
        document["services"] = [item.to_json() | {"state": shown_state(item, failing).value} for item in ring.services]
    return document


def cluster_health(ring: Ring) -> Health:
    """Return the health of corosync, Pacemaker and the services."""
    problems = [*_cluster_problems(ring), *_corosync_problems(ring), *_guest_problems(ring), *_client_problems(ring)]
    state = ring.pacemaker
    if state is not None:
        problems += [*pacemaker_problems(state), *_daemon_problems(ring, state), *_service_problems(state)]
        problems += _fencing_problems(state)
    elif any(view.has_pacemaker and view.running for view in ring.nodes):
        problems.append(HealthProblem(HealthKind.NOT_READ, text="the services have not been read"))
    problems += _unlisted_problems(ring, Health(tuple(problems)).state)
    return Health(tuple(sorted(dict.fromkeys(problems), key=lambda problem: problem.kind.rank)))


def has_recurring_fault(ring: Ring) -> bool:
    """True if a link keeps failing or a node keeps leaving. Otherwise an instability is only about the past."""
    return bool(flapping_now(ring) or (ring.stability is not None and ring.stability.leaving))


def flapping_now(ring: Ring) -> set[int]:
    """Return the links that keep failing and coming back, unless they are also down elsewhere."""
    flapping = [link for link in ring.stability.flapping if link.is_ongoing] if ring.stability else []
    if not flapping:
        return set()
    numbers = {summary.link for summary in ring.links if any(link.link in (summary.link, None) for link in flapping)}
    for (number, *ends), is_up in link_states(ring.nodes).items():
        is_explained = any(link.link in (number, None) and set(link.nodes) <= set(ends) for link in flapping)
        if not is_up and not is_explained and set(ends) <= set(ring.members):
            numbers.discard(number)
    return numbers


# What blocks a reboot or a failover test


def ring_problems(ring: Ring, expected: ExpectedRing) -> list[HealthProblem]:
    """Return the problems of corosync, the quorum device and /etc/pve. A node that is down hides its consequences."""
    views = {view.name: view for view in ring.nodes}
    silent = [name for name in expected.nodes if name not in views or not views[name].is_responding]
    problems = []
    for name in silent or expected.nodes:
        view = views.get(name)
        if clause := describe_membership_problem(view, expected.nodes, before=view):
            problems.append(HealthProblem(HealthKind.MEMBERSHIP, node=name, text=f"{name} {clause}".rstrip(".")))
    if problems:
        return problems
    for view in ring.nodes:
        if view.name not in ring.unchecked:
            problems += _link_problems(view)
            problems += _vote_problems(view, expected)
    if not problems and not ring.healthy:
        problems.append(HealthProblem(HealthKind.MEMBERSHIP, text=_first_finding(ring)))
    if ring.pmxcfs_severity is not Severity.OK:
        problems.append(HealthProblem(HealthKind.PMXCFS, text="/etc/pve is not writable and current on all nodes"))
    return problems


def _link_problems(view: NodeView) -> Iterator[HealthProblem]:
    for link in view.links:
        if not link.connected:
            number, first, second = view.ends(link)
            text = f"link {number} between {first} and {second} is down"
            yield HealthProblem(HealthKind.LINK, f"{number} {second}", first, text)


def _vote_problems(view: NodeView, expected: ExpectedRing) -> Iterator[HealthProblem]:
    if expected.device_votes and (view.device is None or not view.device.votes_here):
        yield HealthProblem(HealthKind.VOTES, node=view.name, text=f"the quorum device does not vote for {view.name}")
    elif view.total_votes is not None and view.total_votes < (expected.total_votes or 0):
        text = f"{view.name} counts {view.total_votes} of {expected.total_votes} votes"
        yield HealthProblem(HealthKind.VOTES, node=view.name, text=text)


def _first_finding(ring: Ring) -> str:
    findings = [finding.what for finding in ring.findings if finding.severity in (Severity.ERROR, Severity.WARNING)]
    return findings[0].rstrip(".") if findings else "corosync is not healthy"


def pacemaker_problems(state: Pacemaker) -> list[HealthProblem]:
    """Return the problems of Pacemaker's nodes and services. A failure that Pacemaker has recovered is not one."""
    problems = list(_node_problems(state))
    for service in state.services:
        name = service.name
        if service.state is ServiceState.DOWN:
            text = f"{name} is down"
            if service.misplaced:
                text = f"the address of {name} is not on its primary"
            elif service.doubt is not None:
                text = f"{name} is {service.doubt.predicate}"
            problems.append(HealthProblem(HealthKind.SERVICE_DOWN, name, text=text))
        elif service.state is ServiceState.UNKNOWN:
            problems.append(HealthProblem(HealthKind.UNKNOWN, name, text=f"the state of {name} is unknown"))
        elif service.is_working:
            for resource in (*service.resources, *service.implicit):
                problems += _instance_problems(resource, state)
    return problems


def _node_problems(state: Pacemaker) -> Iterator[HealthProblem]:
    if state.maintenance:
        yield HealthProblem(HealthKind.MAINTENANCE, text="the cluster is in maintenance mode")
    containers = state.container_hosts
    for node in state.nodes:
        if node.name in containers or node.host_resource:
            continue  # these nodes are resources, and count as parts of their services
        if not node.online or node.unclean or node.shutting_down:
            yield HealthProblem(HealthKind.NODE_OFFLINE, node=node.name, text=f"{node.name} is not online in Pacemaker")
        elif node.maintenance and not state.maintenance:
            yield HealthProblem(HealthKind.MAINTENANCE, node=node.name, text=f"{node.name} is in maintenance mode")
        elif node.standby:
            yield HealthProblem(HealthKind.NODE_STANDBY, node=node.name, text=f"{node.name} is in standby")


def _instance_problems(resource: Resource, state: Pacemaker) -> Iterator[HealthProblem]:
    name = resource.name
    for node in dict.fromkeys((*resource.failed_on, *resource.blocked_on)):
        yield HealthProblem(HealthKind.INSTANCE_FAILED, name, node, f"{name} has failed on {node}")
    if resource.lacks_instance:
        banned = state.banned_nodes(resource)
        for member in state.members:
            if member.state == "online" and member.name not in (*resource.nodes, *banned, *_hosts(resource, state)):
                text = f"{name} is not running on {member.name}"
                yield HealthProblem(HealthKind.INSTANCE_MISSING, name, member.name, text)
    if not resource.needs_promotion:
        return
    for node, replica in resource.replicas.items():
        # A wait prints each new text, so the text must not change with the lag.
        without_lag = replace(replica, lag_bytes=None, lag_seconds=None)
        text = without_lag.describe(f"{name} on {node}")
        if replica.is_unfit:
            yield HealthProblem(HealthKind.STANDBY_UNFIT, name, node, text)
        elif replica.state is ReplicaState.CATCHING_UP:
            yield HealthProblem(HealthKind.CATCHING_UP, name, node, text)
    if resource.lacks_successor and not resource.unfit_on:
        text = f"no {resource.replica_noun} of {name} could take over safely"
        yield HealthProblem(HealthKind.NO_SUCCESSOR, name, text=text)


def _hosts(resource: Resource, state: Pacemaker) -> list[str]:
    hosts = state.container_hosts
    return [hosts[node] for node in resource.nodes if node in hosts]


# The other reasons


def _cluster_problems(ring: Ring) -> Iterator[HealthProblem]:
    if not ring.any_reachable:
        yield HealthProblem(HealthKind.NO_RESPONSE, text=ring.silence_text)
    elif not ring.is_quorum_known:
        yield HealthProblem(HealthKind.QUORUM_UNKNOWN, text="quorum is unknown")
    elif not ring.quorate and any(view.reachable and view.running for view in ring.nodes):
        yield HealthProblem(HealthKind.NO_QUORUM, text="no quorum")
    elif not ring.quorate:
        yield HealthProblem(HealthKind.COROSYNC_STOPPED, text="corosync is stopped")
    if any(finding.code in (SEPARATE_RINGS, SPLIT_BRAIN) for finding in ring.findings):
        yield HealthProblem(HealthKind.SPLIT, text="the cluster is split")
    if ring.pmxcfs_severity is Severity.ERROR:
        yield HealthProblem(HealthKind.PMXCFS_FAILED, text="/etc/pve is not working")
    unreachable = ring.unreachable
    for view in ring.nodes:
        if view.name in unreachable:
            text = f"sudo refuses on {view.name}" if view.sudo_advice else f"no SSH to {view.name}"
            yield HealthProblem(HealthKind.NO_SSH, node=view.name, text=text)
    if ring.change is not None:
        yield HealthProblem(HealthKind.CHANGE_UNFINISHED, text=ring.change.summary)
    if ring.stability is not None and ring.stability.is_unstable:
        yield HealthProblem(HealthKind.UNSTABLE, text=f"unstable: {describe_instability(ring.stability)}")


def _corosync_problems(ring: Ring) -> list[HealthProblem]:
    """Unlike a change, monitoring does not need SSH access to the members in `Ring.unchecked`."""
    expected = ring.expected or ExpectedRing(())
    if ring.is_quorum_unread and not any(view.is_quorum_known for view in ring.nodes):
        return []
    checked = tuple(name for name in expected.nodes if name not in ring.unchecked)
    return ring_problems(ring, replace(expected, nodes=checked))


def _guest_problems(ring: Ring) -> Iterator[HealthProblem]:
    if ring.ha is None:
        return
    if not ring.ha.is_current:
        yield HealthProblem(HealthKind.NOT_READ, text="the status of Proxmox HA is unreadable or out of date")
    for row in guest_rows(ring.ha, overview_nodes(ring)):
        if row.state is ServiceState.DOWN:
            yield HealthProblem(HealthKind.GUEST_DOWN, row.name, text=f"{row.name} is down")
        elif row.state is ServiceState.UNKNOWN:
            yield HealthProblem(HealthKind.GUEST_UNKNOWN, row.name, text=f"the state of {row.name} is unknown")


def _client_problems(ring: Ring) -> Iterator[HealthProblem]:
    for service, attempt in ring.clients.items():
        if attempt.is_outage:
            yield HealthProblem(HealthKind.PROBE_FAILED, service, text=f"the probe of {service} fails")
    for result in ring.checks:
        if result.outcome in _OF_CHECKS:
            kind, predicate = _OF_CHECKS[result.outcome]
            yield HealthProblem(kind, result.service, text=f"the check of {result.service} {predicate}")


def _daemon_problems(ring: Ring, state: Pacemaker) -> Iterator[HealthProblem]:
    if state.standing is PacemakerStatus.STARTING:
        yield HealthProblem(HealthKind.NOT_READ, text="Pacemaker has not elected a DC yet")
    elif state.standing is PacemakerStatus.STOPPED:
        yield HealthProblem(HealthKind.PACEMAKER_STOPPED, text="Pacemaker is stopped")
    elif state.is_unread:
        yield UNKNOWN_STATE
    for name in ring.members_without_pacemaker:
        yield HealthProblem(HealthKind.NO_PACEMAKER, node=name, text=f"Pacemaker is offline on {name}")


def _service_problems(state: Pacemaker) -> Iterator[HealthProblem]:
    failed = {failure.resource for failure in state.failures}
    holds = state.holds_on_online_nodes
    for service in state.services:
        name = service.name
        if service.lacks_primary:
            server = "member" if service.main.has_members else "primary"
            yield HealthProblem(HealthKind.NO_PRIMARY, name, text=f"clients cannot reach a {server} of {name}")
        if service.lacks_successor:
            yield HealthProblem(HealthKind.NO_SUCCESSOR, name, text=f"no other node could take over {name}")
        elif service.state is ServiceState.DEGRADED:
            yield HealthProblem(HealthKind.SERVICE_PARTIAL, name, text=f"a part of {name} is not running")
        is_managed = all(item.managed or item.blocked or not item.nodes for item in service.resources)
        if service.is_working and not is_managed and not state.maintenance:
            yield HealthProblem(HealthKind.UNMANAGED, name, text=f"{name} is unmanaged")
    for resource in state.resources:
        name = resource.name
        is_twice = resource.is_active_twice or resource.is_split
        if is_twice and not (resource.is_fence_device or resource.is_implicit):
            yield HealthProblem(HealthKind.ACTIVE_TWICE, name, text=f"Pacemaker reports {name} as running twice")
        for node, replica in resource.replicas.items():
            if replica.is_unanswered:
                yield HealthProblem(HealthKind.REPLICATION_UNKNOWN, name, node, replica.describe(f"{name} on {node}"))
        for ban in holds:
            if ban.resource in (name, *resource.parents):
                text = f"{name} is kept off {ban.node} for a repair"
                yield HealthProblem(HealthKind.INSTANCE_MISSING, name, ban.node, text)
        if resource.blocks_writes:
            yield HealthProblem(HealthKind.WRITES_BLOCKED, name, text=f"writes to {name} hang")
        if name in failed:
            yield HealthProblem(HealthKind.FAILED_EARLIER, name, text=f"{name} failed earlier")
    for name in state.unmonitored:
        yield HealthProblem(HealthKind.UNMONITORED, name, text=f"{name} is not monitored")


def device_problems(state: Pacemaker | None) -> list[HealthProblem]:
    """Return the fence devices that have failed. Only a new failure halts a reboot."""
    devices = state.failed_devices if state else []
    return [HealthProblem(HealthKind.DEVICE_FAILED, item.name, text=f"{item.name} cannot fence") for item in devices]


def _fencing_problems(state: Pacemaker) -> Iterator[HealthProblem]:
    for node in state.nodes:
        if node.unclean:
            text = f"{node.name} has not been fenced" if state.fences else f"{node.name} is unclean in Pacemaker"
            yield HealthProblem(HealthKind.NODE_UNCLEAN, node=node.name, text=text)
    yield from device_problems(state)
    if state.unfenced_data:
        yield HealthProblem(HealthKind.FENCING_OFF, text="fencing is disabled")


def _unlisted_problems(ring: Ring, state: HealthState) -> Iterator[HealthProblem]:
    """Yield the worst finding if it is more severe than the `state` that the other problems give."""
    if ring.pacemaker_severity is Severity.ERROR and state is not HealthState.CRITICAL:
        yield HealthProblem(HealthKind.PACEMAKER_ERROR, text=_first_finding(ring))
    elif state is not HealthState.HEALTHY:
        return
    elif ring.pacemaker_severity is Severity.WARNING:
        yield HealthProblem(HealthKind.PACEMAKER_WARNING, text=_first_finding(ring))
    elif any(finding.severity in (Severity.ERROR, Severity.WARNING) for finding in ring.findings):
        yield HealthProblem(HealthKind.OTHER, text=_first_finding(ring))
