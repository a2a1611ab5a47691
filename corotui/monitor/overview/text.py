"""Describes the health of a cluster and each of its troubles in a few words."""

from corotui.cluster.phrasing import format_count, format_list
from corotui.monitor.health import HealthKind, HealthState, cluster_health
from corotui.monitor.model import NodeView, Ring
from corotui.monitor.overview.model import Trouble, make_overview
from corotui.monitor.overview.nodes import NodeCondition
from corotui.monitor.stability.text import describe_instability

MAX_TROUBLES = 3
_NAMES_IN_HEADLINE = 2
_STATES = {
    HealthState.HEALTHY: "healthy",
    HealthState.AT_RISK: "at risk",
    HealthState.DEGRADED: "degraded",
    HealthState.UNKNOWN: "not fully checked",
}
_SENTENCES = {
    HealthKind.ACTIVE_TWICE: "{names} {is} reported as running twice",
    HealthKind.NO_PRIMARY: "{names} {has} no primary",
    HealthKind.SERVICE_DOWN: "{names} {is} down",
    HealthKind.WRITES_BLOCKED: "writes to {names} hang",
    HealthKind.GUEST_DOWN: "{names} {is} down",
    HealthKind.UNKNOWN: "the state of {names} is unknown",
    HealthKind.PROBE_FAILED: "the probe of {names} fails",
    HealthKind.CHECK_FAILED: "the {check} of {names} {fails}",
    HealthKind.CHECK_NOT_APPROVED: "the {check} of {names} {is} not approved",
    HealthKind.CHECK_NOT_RUN: "the {check} of {names} could not run",
    HealthKind.CHECK_PENDING: "the {check} of {names} {has} no result yet",
    HealthKind.MAINTENANCE: "maintenance mode is on",
    HealthKind.NO_SUCCESSOR: "{names} cannot fail over",
    HealthKind.DEVICE_FAILED: "{names} cannot fence",
    HealthKind.INSTANCE_FAILED: "{names} {has} a failed instance",
    HealthKind.INSTANCE_MISSING: "{names} {is} missing an instance",
    HealthKind.STANDBY_UNFIT: "{names} {has} an unfit standby",
    HealthKind.REPLICATION_UNKNOWN: "the replication of {names} is unknown",
    HealthKind.CATCHING_UP: "a standby of {names} is catching up",
    HealthKind.UNMANAGED: "{names} {is} unmanaged",
    HealthKind.LINK: "link {names} {has} paths down",
    HealthKind.NO_SSH: "no SSH to {names}",
    HealthKind.UNMONITORED: "{names} {is} not monitored",
    HealthKind.SERVICE_PARTIAL: "{names} {is} degraded",
    HealthKind.OTHER: "a finding needs attention",
    HealthKind.FAILED_EARLIER: "{names} failed earlier",
}
_PLURALS = {"is": "are", "has": "have", "check": "checks", "fails": "fail"}
_IN_SHORT = {HealthKind.UNSTABLE: "unstable", HealthKind.PACEMAKER_WARNING: "at risk"}
_NODE_SENTENCES = {
    NodeCondition.HUNG: "no answer from corosync on {names}",
    NodeCondition.UNKNOWN: "the state of {names} is unknown",
    NodeCondition.STOPPED: "corosync is stopped on {names}",
    NodeCondition.NO_PACEMAKER: "Pacemaker is offline on {names}",
}
_NOUNS = {
    HealthKind.MEMBERSHIP: "node",
    HealthKind.NODE_OFFLINE: "node",
    HealthKind.NO_SSH: "node",
    HealthKind.DEVICE_FAILED: "device",
}


def describe_trouble(trouble: Trouble, *, counts: bool = False) -> str:
    """Return a clause such as "web is down". With `counts`, it is shorter, and has the number of names."""
    if counts and trouble.kind in _IN_SHORT:
        return _IN_SHORT[trouble.kind]
    if not trouble.names:
        return _SENTENCES.get(trouble.kind, trouble.text)
    if trouble.condition is None:
        sentence = trouble.text or _SENTENCES[trouble.kind]
    else:
        sentence = _NODE_SENTENCES.get(trouble.condition, f"{{names}} {{is}} {trouble.condition}")
    names = format_list(trouble.names, most=_NAMES_IN_HEADLINE)
    if counts and trouble.kind is not HealthKind.LINK:
        names = format_count(len(trouble.names), "node" if trouble.condition else _NOUNS.get(trouble.kind, "service"))
    words = {word: word for word in _PLURALS} if len(trouble.names) == 1 else _PLURALS
    return sentence.format(names=names, **words)


def describe_health(ring: Ring) -> str:
    """Return the state and its most urgent reasons, such as "degraded (node2 is in standby)"."""
    health = cluster_health(ring)
    state = _STATES.get(health.state, "not healthy")
    if not health.problems:
        return state
    troubles = make_overview(ring).troubles
    others = [trouble for trouble in troubles if trouble.kind is not HealthKind.UNSTABLE]
    reasons = [describe_trouble(trouble) for trouble in others[:MAX_TROUBLES]]
    if ring.stability is not None and health.has(HealthKind.UNSTABLE):
        reasons.append(describe_instability(ring.stability))
        state = "unstable" if health.state is HealthState.HEALTHY else f"{state} and unstable"
    elif all(trouble.kind is HealthKind.NO_SSH for trouble in troubles):
        state = _STATES[HealthState.UNKNOWN]
    return f"{state} ({'; '.join(reasons)})"


def voting_view(ring: Ring) -> NodeView | None:
    """Return the cluster state as seen by a member that reports vote counts, or None if no member reports them."""
    members = ring.members or [view.name for view in ring.nodes if view.reachable]
    return next((view for view in ring.nodes if view.quorum is not None and view.name in members), None)


def describe_votes(ring: Ring) -> list[str]:
    """Return a list with one line that summarizes the votes, or an empty list if no member reports votes."""
    view = voting_view(ring)
    return [] if view is None else [f"{view.total_votes} of {view.expected_votes} votes, {view.quorum} needed"]
