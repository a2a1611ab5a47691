"""The kinds of health problems, the one table of what each means, and the problems that block a change. Pure.

`ring_problems` and `pacemaker_problems` keep a reboot or a failover test from taking a node down. The verdict
includes both, so everything that shows the health also shows what blocks such a change.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import field, replace
from enum import Flag, StrEnum, auto

from corotui.classes import dataclass
from corotui.cluster.finding import Finding, Severity
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.links import link_states
from corotui.monitor.membership import describe_membership_problem
from corotui.monitor.model import NodeView, Ring
from corotui.stack.pacemaker.replica import ReplicaState
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.services import ServiceState
from corotui.stack.pacemaker.status import Pacemaker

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

    @property
    def is_fault(self) -> bool:
        """True if something is known not to work, or a change is unfinished."""
        return self in (HealthState.CRITICAL, HealthState.FAULTY)


class HealthKind(StrEnum):
    """What is wrong with a cluster, most urgent first. The values appear in the journal, in JSON and in metrics."""

    SPLIT = "split"
    """Several partitions have quorum."""
    NO_QUORUM = "no-quorum"
    ACTIVE_TWICE = "active-twice"
    NO_PRIMARY = "no-primary"
    PROBE_FAILED = "probe-failed"
    """The nodes have confirmed the failure."""
    SERVICE_DOWN = "service-down"
    WRITES_BLOCKED = "writes-blocked"
    CHECK_FAILED = "check-failed"
    GUEST_DOWN = "guest-down"
    PACEMAKER_STOPPED = "pacemaker-stopped"
    PMXCFS_FAILED = "pmxcfs-failed"
    PARTITIONED = "partitioned"
    """There are several partitions, of which at most one has quorum."""
    NODE_UNCLEAN = "node-unclean"
    MEMBERSHIP = "membership"
    PACEMAKER_ERROR = "pacemaker-error"
    RESTART_LOOP = "restart-loop"
    FAILURE_LOOP = "failure-loop"
    """A resource fails again and again. Its service is not healthy between two failures either."""
    DIAGNOSED_ERROR = "diagnosed-error"
    """The doctor has found an error, and no other problem is a fault."""
    NO_RESPONSE = "no-response"
    """The console shows this and all later kinds as warnings."""
    QUORUM_UNKNOWN = "quorum-unknown"
    COROSYNC_STOPPED = "corosync-stopped"
    UNKNOWN = "unknown"
    GUEST_UNKNOWN = "guest-unknown"
    NOT_READ = "not-read"
    """Pacemaker has not been queried, or is electing a DC."""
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
    def row(self) -> KindRow:
        """What this kind means for the verdict."""
        return _TABLE[self]

    @property
    def state(self) -> HealthState:
        """The best state that a cluster with this problem can have."""
        return self.row.state


class Failed(Flag):
    """What has failed. A setting or a risk has none of these."""

    NOTHING = 0
    MEMBERSHIP = auto()
    PACEMAKER = auto()
    SERVICE = auto()
    INSTANCE = auto()
    OTHER = auto()
    """Something that leaves no incident in the logs."""


@dataclass(frozen=True, slots=True)
class KindRow:
    """What one kind of problem means."""

    state: HealthState
    sentence: str = ""
    """The template for a trouble with names. Without it, the text of the problem is the sentence."""
    noun: str = "service"
    """What the names are."""
    failed: Failed = Failed.NOTHING


_CRITICAL, _FAULTY, _UNKNOWN, _DEGRADED, _AT_RISK, _HEALTHY = HealthState
_RANKS = {kind: rank for rank, kind in enumerate(HealthKind)}
_TABLE: Mapping[HealthKind, KindRow] = {
    HealthKind.SPLIT: KindRow(_CRITICAL, failed=Failed.MEMBERSHIP),
    HealthKind.NO_QUORUM: KindRow(_CRITICAL, failed=Failed.MEMBERSHIP),
    HealthKind.ACTIVE_TWICE: KindRow(_CRITICAL, "{names} {is} reported as running twice", failed=Failed.INSTANCE),
    HealthKind.NO_PRIMARY: KindRow(_CRITICAL, "{names} {has} no primary", failed=Failed.SERVICE),
    HealthKind.PROBE_FAILED: KindRow(_CRITICAL, "{names} {is} down, and the probe fails", failed=Failed.OTHER),
    HealthKind.SERVICE_DOWN: KindRow(_FAULTY, "{names} {is} down", failed=Failed.SERVICE),
    HealthKind.WRITES_BLOCKED: KindRow(_CRITICAL, "writes to {names} hang", failed=Failed.INSTANCE),
    HealthKind.CHECK_FAILED: KindRow(_CRITICAL, "the {check} of {names} {fails}", failed=Failed.OTHER),
    HealthKind.GUEST_DOWN: KindRow(_FAULTY, "{names} {is} down", failed=Failed.SERVICE),
    HealthKind.PACEMAKER_STOPPED: KindRow(_CRITICAL, failed=Failed.PACEMAKER),
    HealthKind.PMXCFS_FAILED: KindRow(_CRITICAL, failed=Failed.OTHER),
    HealthKind.PARTITIONED: KindRow(_FAULTY, "the cluster is split: {names} {is} cut off", "node", Failed.MEMBERSHIP),
    HealthKind.NODE_UNCLEAN: KindRow(_CRITICAL, noun="node", failed=Failed.MEMBERSHIP | Failed.PACEMAKER),
    HealthKind.MEMBERSHIP: KindRow(_FAULTY, noun="node", failed=Failed.MEMBERSHIP),
    HealthKind.PACEMAKER_ERROR: KindRow(_CRITICAL),
    HealthKind.RESTART_LOOP: KindRow(_FAULTY, "{daemon} keeps restarting on {names}", "node"),
    HealthKind.FAILURE_LOOP: KindRow(_FAULTY, "{names} {keeps} failing"),
    HealthKind.DIAGNOSED_ERROR: KindRow(_FAULTY),
    HealthKind.NO_RESPONSE: KindRow(_CRITICAL),
    HealthKind.QUORUM_UNKNOWN: KindRow(_CRITICAL),
    HealthKind.COROSYNC_STOPPED: KindRow(_CRITICAL, failed=Failed.MEMBERSHIP),
    HealthKind.UNKNOWN: KindRow(_UNKNOWN, "the state of {names} is unknown"),
    HealthKind.GUEST_UNKNOWN: KindRow(_DEGRADED, "the state of {names} is unknown"),
    HealthKind.NOT_READ: KindRow(_UNKNOWN),
    HealthKind.CHECK_NOT_APPROVED: KindRow(_UNKNOWN, "the {check} of {names} {is} not approved"),
    HealthKind.CHECK_NOT_RUN: KindRow(_UNKNOWN, "the {check} of {names} could not run"),
    HealthKind.CHECK_PENDING: KindRow(_UNKNOWN, "the {check} of {names} {has} no result yet"),
    HealthKind.CHANGE_UNFINISHED: KindRow(_FAULTY),
    HealthKind.MAINTENANCE: KindRow(_DEGRADED, "maintenance mode is on"),
    HealthKind.NO_SUCCESSOR: KindRow(_DEGRADED, "{names} cannot fail over"),
    HealthKind.NO_PACEMAKER: KindRow(_FAULTY, noun="node", failed=Failed.PACEMAKER),
    HealthKind.NODE_OFFLINE: KindRow(_DEGRADED, noun="node", failed=Failed.PACEMAKER),
    HealthKind.NODE_STANDBY: KindRow(_DEGRADED, noun="node"),
    HealthKind.DEVICE_FAILED: KindRow(_AT_RISK, "{names} cannot fence", "device", Failed.INSTANCE),
    HealthKind.INSTANCE_FAILED: KindRow(_DEGRADED, "{names} {has} a failed instance", failed=Failed.INSTANCE),
    HealthKind.INSTANCE_MISSING: KindRow(_DEGRADED, "{names} {is} missing an instance", failed=Failed.INSTANCE),
    HealthKind.STANDBY_UNFIT: KindRow(_DEGRADED, "{names} {has} an unfit standby", failed=Failed.INSTANCE),
    HealthKind.REPLICATION_UNKNOWN: KindRow(_UNKNOWN, "the replication of {names} is unknown"),
    HealthKind.UNMANAGED: KindRow(_AT_RISK, "{names} {is} unmanaged"),
    HealthKind.LINK: KindRow(_FAULTY, "{link} {names} {has} paths down", "link", Failed.OTHER),
    HealthKind.VOTES: KindRow(_FAULTY, failed=Failed.MEMBERSHIP),
    HealthKind.PMXCFS: KindRow(_FAULTY, failed=Failed.OTHER),
    HealthKind.NO_SSH: KindRow(_FAULTY, "no SSH to {names}", "node"),
    HealthKind.FENCING_OFF: KindRow(_AT_RISK),
    HealthKind.UNMONITORED: KindRow(_AT_RISK, "{names} {is} not monitored"),
    HealthKind.PACEMAKER_WARNING: KindRow(_AT_RISK),
    HealthKind.UNSTABLE: KindRow(_HEALTHY, "unstable: repeated failures of {names}"),
    HealthKind.CATCHING_UP: KindRow(_HEALTHY, "a standby of {names} is catching up"),
    HealthKind.SERVICE_PARTIAL: KindRow(_HEALTHY, "{names} {is} degraded"),
    HealthKind.OTHER: KindRow(_HEALTHY),
    HealthKind.FAILED_EARLIER: KindRow(_HEALTHY, "{names} failed earlier"),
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


UNKNOWN_STATE = HealthProblem(HealthKind.UNKNOWN, text="Pacemaker does not report the state of its resources")


def describe_problems(problems: Sequence[HealthProblem]) -> str:
    """Return the first problems as one clause."""
    texts = list(dict.fromkeys(problem.text for problem in problems))
    if len(texts) > _MAX_LISTED + 1:
        texts[_MAX_LISTED:] = [f"{len(texts) - _MAX_LISTED} more problems"]
    return "; ".join(texts)


def worst_state(problems: Sequence[HealthProblem]) -> HealthState:
    """Return the state of a cluster with these problems."""
    states = {problem.kind.state for problem in problems}
    return next((state for state in HealthState if state in states), HealthState.HEALTHY)


def first_finding(ring: Ring) -> Finding | None:
    """Return the most severe error or warning."""
    return next((item for item in ring.findings if item.severity in (Severity.ERROR, Severity.WARNING)), None)


def describe_first_finding(ring: Ring) -> str:
    finding = first_finding(ring)
    return finding.what.rstrip(".") if finding else "corosync is not healthy"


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
        problems.append(HealthProblem(HealthKind.MEMBERSHIP, text=describe_first_finding(ring)))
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


def device_problems(state: Pacemaker | None) -> list[HealthProblem]:
    """Return the fence devices that have failed. Only a new failure halts a reboot."""
    devices = state.failed_devices if state else []
    return [HealthProblem(HealthKind.DEVICE_FAILED, item.name, text=f"{item.name} cannot fence") for item in devices]
