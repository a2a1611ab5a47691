"""COMPATIBILITY FORMAT: the event sentences of the releases that had no event kinds. Never reword them.

Hook patterns and scripts match these sentences, so they remain in the JSON keys `text` and `detail`, in the CSV columns
`event` and `detail`, and in history.db. The formatting functions are private copies, so that a change to
cluster/phrasing.py cannot alter a sentence. People read the sentences of text.py.
"""

import time
from collections.abc import Mapping, Sequence
from typing import Final

from corotui.monitor.events.kinds import EventCause, EventFields, EventKind, EventSource, LinkScope, Wording

RELEASED_TEXTS: Final[Mapping[EventKind, str]] = {
    EventKind.NODE_JOINED: "{nodes} joined",
    EventKind.NODE_LEFT: "{nodes} left",
    EventKind.NODE_LOST: "{nodes} vanished",
    EventKind.CLUSTER_SPLIT: "the ring split",
    EventKind.CLUSTER_MERGED: "the ring merged",
    EventKind.MEMBERSHIP_REFORMED: "the ring formed again",
    EventKind.QUORUM_LOST: "quorum lost",
    EventKind.QUORUM_REGAINED: "quorum regained",
    EventKind.QUORUM_UNKNOWN: "quorum unknown",
    EventKind.QUORUM_CONFIRMED: "quorum seen again",
    EventKind.NODE_UNREACHABLE: "{node} cannot be reached",
    EventKind.NODE_REACHABLE: "{node} answers",
    EventKind.COROSYNC_HUNG: "corosync hangs on {node}",
    EventKind.COROSYNC_RESPONDING: "corosync answers again on {node}",
    EventKind.COROSYNC_STOPPED: "corosync stopped on {node}",
    EventKind.COROSYNC_STARTED: "corosync runs on {node}",
    EventKind.COROSYNC_PAUSED: "{node} was paused for {duration}",
    EventKind.CLOCK_CHANGED: "{node}'s clock was set {direction} by {duration}",
    EventKind.TOKEN_LATE: "the token was nearly lost",
    EventKind.CONFIG_RELOADED: "configuration reloaded",
    EventKind.QDEVICE_VOTE_LOST: "the quorum device does not vote",
    EventKind.QDEVICE_VOTE_RESTORED: "the quorum device votes again",
    EventKind.LINK_DOWN: "link {link} {ends} is down",
    EventKind.LINK_UP: "link {link} {ends} is up",
    EventKind.LINK_FLAPPING: "link {link} {ends} flaps",
    EventKind.LINK_STABLE: "link {link} {ends} is steady again",
    EventKind.LATENCY_HIGH: "link {link} {ends} is slow",
    EventKind.LATENCY_NORMAL: "link {link} {ends} is as fast as usual",
    EventKind.PACKET_LOSS_HIGH: "link {link} {ends} loses packets",
    EventKind.PACKET_LOSS_NORMAL: "link {link} {ends} loses no more than usual",
    EventKind.RETRANSMITS_HIGH: "nodes send many messages again",
    EventKind.RETRANSMITS_NORMAL: "few messages are sent again",
    EventKind.RESOURCE_STARTED: "{resource} runs on {node}",
    EventKind.RESOURCE_STOPPED: "{resource} stopped",
    EventKind.RESOURCE_MOVED: "{resource} moved to {node}",
    EventKind.STANDBY_STARTED: "{node} entered standby",
    EventKind.STANDBY_ENDED: "{node} left standby",
    EventKind.MAINTENANCE_STARTED: "{node} entered maintenance",
    EventKind.MAINTENANCE_ENDED: "{node} left maintenance",
    EventKind.OPERATION: "{title}",
    EventKind.NOT_MONITORED: "nobody looked",
}
"""The sentence that earlier releases printed for each event kind. Newer kinds use the current wording."""
RELEASED_CLUSTER_TEXTS: Final[Mapping[EventKind, str]] = {
    EventKind.MAINTENANCE_STARTED: "maintenance-mode began",
    EventKind.MAINTENANCE_ENDED: "maintenance-mode ended",
}
"""Overrides RELEASED_TEXTS for events that concern the whole cluster instead of one node."""
RELEASED_CAUSES: Final[Mapping[EventCause, str]] = {
    EventCause.COROSYNC_EXITED: "corosync died there",
    EventCause.NO_LEAVE_MESSAGE: "no leave message",
    EventCause.FLAPPING: "it flapped before",
    EventCause.DISABLED: "somebody switched it off",
}
RELEASED_SOURCES: Final[Mapping[EventSource, str]] = {
    EventSource.JOURNAL: "from the nodes' journals",
    EventSource.INFERRED: "while nobody looked",
}
_DETAILS: Mapping[EventKind, str] = {
    EventKind.MEMBERSHIP_REFORMED: "the token was lost for a moment",
    EventKind.COROSYNC_PAUSED: "corosync was not scheduled in that time",
    EventKind.CLOCK_CHANGED: "times in its logs before that differ",
    EventKind.LINK_FLAPPING: "it is down again",
    EventKind.RESOURCE_STOPPED: "it runs nowhere",
}
_RELEASED_NAME_LIMIT = 32
_MAX_CHANGES = 5


def released_wording(kind: EventKind, node: str | None, fields: EventFields, source: EventSource) -> Wording | None:
    """Return the text and detail that earlier releases printed for an event; None if its kind did not exist then."""
    template = RELEASED_TEXTS.get(kind)
    if template is None:
        return None
    if node is None:
        template = RELEASED_CLUSTER_TEXTS.get(kind, template)
    seconds = fields.seconds or 0.0
    text = template.format(
        node=node,
        nodes=_names(fields.nodes),
        link=fields.link,
        ends=_ends(fields),
        duration=_duration(abs(seconds)),
        direction="forwards" if seconds > 0 else "back",
        resource=fields.resource,
        title=fields.title,
    )
    if fields.quorum is not None and fields.quorum.kind is not kind:
        text = f"{text}, {RELEASED_TEXTS[fields.quorum.kind]}"
    details = (_detail(kind, fields), _membership(fields), RELEASED_SOURCES.get(source))
    return Wording(text, ", ".join(filter(None, details)))


def _detail(kind: EventKind, fields: EventFields) -> str:
    duration = _duration(fields.seconds or 0.0)
    match kind:
        case EventKind.CLUSTER_SPLIT:
            return f"{_names(fields.members)} without {_names(fields.nodes)}"
        case EventKind.CLUSTER_MERGED:
            return f"{_names(fields.nodes)} {'is' if len(fields.nodes) == 1 else 'are'} back"
        case EventKind.MEMBERSHIP_REFORMED if fields.nodes:
            return f"corosync ended on {_names(fields.nodes)}, and runs again"
        case EventKind.TOKEN_LATE:
            return f"it did not come for {duration}: a slow node or a full network"
        case EventKind.CONFIG_RELOADED:
            return _list(fields.changes, _MAX_CHANGES)
        case EventKind.QDEVICE_VOTE_LOST:
            return f"the nodes have {fields.votes} of the {fields.votes_needed} votes that the ring needs"
        case EventKind.LINK_DOWN if fields.peers:
            surplus = len(fields.peers) - _RELEASED_NAME_LIMIT
            more = f" and {surplus:,} more" if surplus > 0 else ""
            return f"from {', '.join(fields.peers[:_RELEASED_NAME_LIMIT])}{more}"
        case EventKind.LINK_UP:
            return f"after {duration}"
        case EventKind.RESOURCE_STARTED | EventKind.RESOURCE_MOVED if fields.seconds is not None:
            return f"{duration} without it"
        case EventKind.NOT_MONITORED if fields.until:
            return time.strftime("until %Y-%m-%d %H:%M:%S", time.localtime(fields.until))
        case EventKind.NOT_MONITORED:
            return "until now"
    if fields.value is not None:
        return f"{_measurement(kind, fields.value)}, usually {_measurement(kind, fields.usual or 0)}"
    if fields.cause is not None:
        return RELEASED_CAUSES.get(fields.cause, "")
    if fields.operator is not None:
        return f"by {fields.operator}"
    return fields.error or _DETAILS.get(kind, "")


def _measurement(kind: EventKind, value: int) -> str:
    if kind is EventKind.LATENCY_HIGH:
        milliseconds = value / 1000
        return f"{milliseconds:.2f} ms" if milliseconds < 10 else f"{milliseconds:.0f} ms"
    return f"{value} % of its pings" if kind is EventKind.PACKET_LOSS_HIGH else f"{value} each second"


def _membership(fields: EventFields) -> str:
    if fields.member_count is None:
        return ""
    noun = "member" if fields.member_count == 1 else "members"
    return f"{fields.member_count} {noun}, {'quorum' if fields.quorate else 'no quorum'}"


def _ends(fields: EventFields) -> str:
    if fields.scope is LinkScope.ALL:
        return "between all nodes"
    names = "-".join(fields.nodes)
    return f"to {names}" if fields.scope is LinkScope.NODE else names


def _names(names: Sequence[str]) -> str:
    return _list(sorted(names), _RELEASED_NAME_LIMIT)


def _list(items: Sequence[str], most: int) -> str:
    if len(items) > most:
        items = [*items[:most], f"{len(items) - most} more"]
    if len(items) < 2:
        return "".join(items)
    return f"{', '.join(items[:-1])} and {items[-1]}"


def _duration(seconds: float) -> str:
    if seconds < 0.1:
        return f"{seconds:.2f} s"
    if seconds < 10:
        return f"{seconds:.1f} s"
    whole = int(seconds)
    if whole < 60:
        return f"{whole} s"
    if whole < 3600:
        return f"{whole // 60} min"
    if whole < 48 * 3600:
        return f"{whole // 3600} h"
    return f"{whole // 86400} days"
