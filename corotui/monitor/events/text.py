"""Human-readable event descriptions. Hook patterns match them, so a new placeholder needs a row in sentences.py."""

from collections.abc import Mapping, Sequence

from corotui.cluster.limits import MAX_LISTED
from corotui.cluster.phrasing import (
    conjugate,
    format_clock,
    format_count,
    format_datetime,
    format_duration,
    format_latency,
    format_list,
    format_size,
)
from corotui.cluster.short_names import in_name_order
from corotui.monitor.events.kinds import (
    ChangeResult,
    EventCause,
    EventFields,
    EventKind,
    EventSource,
    LinkScope,
    Wording,
)

_MAX_CHANGES = 5  # changed settings that a reload lists
TEXTS: Mapping[EventKind, str] = {
    EventKind.NODE_JOINED: "{nodes} joined",
    EventKind.NODE_LEFT: "{nodes} left",
    EventKind.NODE_LOST: "{nodes} {were} lost",
    EventKind.NODE_FENCED: "{node} was fenced{how}",
    EventKind.FENCING_FAILED: "fencing of {node} failed",
    EventKind.NODE_REBOOTED: "{node} rebooted",
    EventKind.CLUSTER_SPLIT: "the cluster split",
    EventKind.CLUSTER_MERGED: "the partitions merged",
    EventKind.MEMBERSHIP_REFORMED: "the membership re-formed",
    EventKind.QUORUM_LOST: "quorum lost",
    EventKind.QUORUM_REGAINED: "quorum regained",
    EventKind.QUORUM_UNKNOWN: "quorum unknown",
    EventKind.QUORUM_CONFIRMED: "quorum confirmed",
    EventKind.NODE_UNREACHABLE: "{node} is unreachable over SSH",
    EventKind.NODE_REACHABLE: "{node} is reachable again",
    EventKind.COROSYNC_HUNG: "corosync is not responding on {node}",
    EventKind.COROSYNC_RESPONDING: "corosync is responding again on {node}",
    EventKind.COROSYNC_STOPPED: "corosync stopped on {node}",
    EventKind.COROSYNC_STARTED: "corosync started on {node}",
    EventKind.COROSYNC_PAUSED: "corosync paused for {duration} on {node}",
    EventKind.CLOCK_CHANGED: "the clock of {node} jumped {direction} by {duration}",
    EventKind.TOKEN_LATE: "the token was delayed for {duration}",
    EventKind.TOKEN_LOST: "the token was lost",
    EventKind.CONFIG_RELOADED: "configuration reloaded",
    EventKind.QDEVICE_VOTE_LOST: "the quorum device stopped voting",
    EventKind.QDEVICE_VOTE_RESTORED: "the quorum device is voting again",
    EventKind.LINK_DOWN: "{link} is down",
    EventKind.LINK_UP: "{link} is up",
    EventKind.LINK_FLAPPING: "{link} is flapping",
    EventKind.LINK_STABLE: "{link} is stable again",
    EventKind.LATENCY_HIGH: "{link} has high latency",
    EventKind.LATENCY_NORMAL: "the latency of {link} is back to normal",
    EventKind.PACKET_LOSS_HIGH: "{link} has high packet loss",
    EventKind.PACKET_LOSS_NORMAL: "packet loss on {link} is back to normal",
    EventKind.RETRANSMITS_HIGH: "the retransmit rate is high",
    EventKind.RETRANSMITS_NORMAL: "the retransmit rate is back to normal",
    EventKind.RESOURCE_FAILED: "{resource} failed on {node}",
    EventKind.RESOURCE_STARTED: "{resource} started on {node}",
    EventKind.RESOURCE_STOPPED: "{resource} stopped",
    EventKind.RESOURCE_MOVED: "{resource} moved to {node}",
    EventKind.RESOURCE_PROMOTED: "{resource} was promoted on {node}",
    EventKind.RESOURCE_DEMOTED: "{resource} is no longer promoted on {node}",
    EventKind.REPLICATION_BROKEN: "{resource} on {node} is {replication}",
    EventKind.REPLICATION_RESTORED: "{resource} on {node} is in sync again",
    EventKind.CHECK_FAILED: "the check of {resource} failed on {node}",
    EventKind.CHECK_RESTORED: "the check of {resource} passes again",
    EventKind.SERVICE_DOWN: "{resource} is down",
    EventKind.SERVICE_RESTORED: "{resource} is up again",
    EventKind.STANDBY_STARTED: "{node} entered standby",
    EventKind.STANDBY_ENDED: "standby ended on {node}",
    EventKind.MAINTENANCE_STARTED: "maintenance mode started on {node}",
    EventKind.MAINTENANCE_ENDED: "maintenance mode ended on {node}",
    EventKind.DIAGNOSED: "diagnosis: {title}",
    EventKind.OPERATION: "{title}",
    EventKind.NOT_MONITORED: "not monitored",
    EventKind.UNKNOWN: "unknown event",
}
_DETAILS: Mapping[EventKind, str] = {
    EventKind.MEMBERSHIP_REFORMED: "the token was lost briefly",
    EventKind.COROSYNC_PAUSED: "the process was not scheduled",
    EventKind.CLOCK_CHANGED: "earlier log timestamps are offset",
    EventKind.TOKEN_LATE: "a node or the network may be overloaded",
    EventKind.LINK_FLAPPING: "down again",
    EventKind.RESOURCE_STOPPED: "not running on any node",
}
CAUSES: Mapping[EventCause, str] = {
    EventCause.COROSYNC_EXITED: "corosync exited unexpectedly",
    EventCause.NO_LEAVE_MESSAGE: "no leave message",
    EventCause.FLAPPING: "after flapping",
    EventCause.DISABLED: "disabled by an operator",
    EventCause.FENCED: "because of a fencing",
    EventCause.NO_SHUTDOWN: "without a shutdown",
    EventCause.WATCHDOG: "watchdog",
    EventCause.CONFIRMED_MANUALLY: "manual confirmation",
    EventCause.PROBE_FAILED: "the probe fails, also from the nodes",
    EventCause.WRITES_BLOCKED: "writes hang",
    EventCause.GUEST_DOWN: "reported by Proxmox HA",
}
_RESULTS: Mapping[ChangeResult | None, str] = {
    ChangeResult.FAILED: "failed",
    ChangeResult.FAILED_ROLLED_BACK: "failed and rolled back",
    ChangeResult.ROLLED_BACK: "rolled back",
    ChangeResult.NOT_MADE: "not made",
    ChangeResult.CLOSED: "closed without a recovery",
    ChangeResult.UNFINISHED: "not finished",
}
_SOURCES: Mapping[EventSource, str] = {
    EventSource.LIVE: "",
    EventSource.JOURNAL: "from the nodes' journals",
    EventSource.INFERRED: "while not monitored",
}


def current_wording(kind: EventKind, node: str | None, fields: EventFields, source: EventSource) -> Wording:
    """Return the human-readable summary and detail of an event."""
    seconds = fields.seconds or 0.0
    text = TEXTS[kind].format(
        node=node or "the whole cluster",
        nodes=_names(fields.nodes),
        were=conjugate("was", fields.nodes),
        link=_link(fields),
        duration=format_duration(abs(seconds)),
        direction="forward" if seconds > 0 else "back",
        resource=fields.resource,
        replication=fields.replication,
        title=fields.title,
        how=_fencing_method(fields),
    )
    if fields.result in _RESULTS:
        text = f"{text}, {_RESULTS[fields.result]}"
    if fields.quorum is not None and fields.quorum.kind is not kind:
        text = f"{text}, {TEXTS[fields.quorum.kind]}"
    details = (_detail(kind, fields), _membership(fields), _SOURCES[source])
    return Wording(text, ", ".join(filter(None, details)))


def _fencing_method(fields: EventFields) -> str:
    """Return a phrase such as " (reboot) by node1"."""
    if fields.cause is not None:
        return f" ({CAUSES[fields.cause]})"
    action = f" ({fields.action})" if fields.action else ""
    return f"{action} by {fields.fenced_by}" if fields.fenced_by else action


def _fencing_detail(fields: EventFields) -> str:
    request = f"requested by {fields.requested_by}" if fields.requested_by else ""
    doubt = "the node did not log the reset" if fields.is_certain is False else ""
    test = f"failover test: {fields.failover_test}" if fields.failover_test else ""
    return ", ".join(filter(None, (fields.error, test or fields.reason or request, doubt)))


def _detail(kind: EventKind, fields: EventFields) -> str:
    match kind:
        case EventKind.NODE_FENCED | EventKind.FENCING_FAILED:
            return _fencing_detail(fields)
        case EventKind.CLUSTER_SPLIT:
            return f"{_names(fields.nodes)} separated from {_names(fields.members)}"
        case EventKind.CLUSTER_MERGED:
            return f"{_names(fields.nodes)} rejoined"
        case EventKind.MEMBERSHIP_REFORMED if fields.nodes:
            return f"corosync restarted on {_names(fields.nodes)}"
        case EventKind.CONFIG_RELOADED:
            return format_list(fields.changes, most=_MAX_CHANGES)
        case EventKind.QDEVICE_VOTE_LOST:
            return f"the nodes have {format_count(fields.votes or 0, 'vote')}, {fields.votes_needed} needed for quorum"
        case EventKind.LINK_DOWN if fields.peers:
            return f"from {_names(fields.peers)}"
        case EventKind.LINK_UP if fields.seconds is not None:
            return f"down for {format_duration(fields.seconds)}"
        case EventKind.CHECK_RESTORED | EventKind.SERVICE_RESTORED if fields.seconds:
            return f"after {format_duration(fields.seconds)}"
        case EventKind.RESOURCE_FAILED | EventKind.CHECK_FAILED:
            return ": ".join(filter(None, (fields.action, fields.error)))
        # An outage begins before Pacemaker notices it, for example by token + consensus if a node fails.
        case EventKind.RESOURCE_STARTED | EventKind.RESOURCE_MOVED if fields.seconds:
            return f"down for at least {format_duration(fields.seconds)}"
        case EventKind.RESOURCE_PROMOTED if fields.seconds:
            return f"no primary for at least {format_duration(fields.seconds)}"
        case EventKind.REPLICATION_BROKEN if fields.lag_bytes:
            return f"{format_size(fields.lag_bytes)} behind"
        case EventKind.DIAGNOSED:
            certainty = "certain" if fields.is_certain else "likely"
            next_step = fields.next_step and f"next step: {fields.next_step}"
            return "; ".join(filter(None, (certainty, fields.evidence, next_step)))
        case EventKind.OPERATION if fields.restarts:
            times = format_list([format_clock(at) for at in fields.restarts])
            by = f", by {fields.operator}" if fields.operator else ""
            return f"restarted corosync on {_names(fields.nodes)} at {times}{by}"
        case EventKind.NOT_MONITORED:
            return f"until {format_datetime(fields.until) if fields.until else 'now'}"
    if fields.value is not None:
        return f"{_measurement(kind, fields.value)}, usually {_measurement(kind, fields.usual or 0)}"
    if fields.cause is not None:
        return CAUSES[fields.cause]
    if fields.operator:
        return f"by {fields.operator}"
    return fields.error or _DETAILS.get(kind, "")


def _measurement(kind: EventKind, value: int) -> str:
    if kind is EventKind.LATENCY_HIGH:
        return format_latency(value / 1000)
    return f"{value}%" if kind is EventKind.PACKET_LOSS_HIGH else f"{value} per second"


def _membership(fields: EventFields) -> str:
    if fields.member_count is None:
        return ""
    return f"{format_count(fields.member_count, 'member')}, {'quorate' if fields.quorate else 'no quorum'}"


def _link(fields: EventFields) -> str:
    if fields.scope is LinkScope.ALL:
        return f"link {fields.link} between all nodes"
    preposition = "to" if fields.scope is LinkScope.NODE else "between"
    return f"link {fields.link} {preposition} {_names(fields.nodes)}"


def _names(names: Sequence[str]) -> str:
    return format_list(in_name_order(names), most=MAX_LISTED)
