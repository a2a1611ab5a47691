"""Derive typed fields from data that earlier releases stored only as sentences.

This is the only module that parses corotui's own text. It runs only when stored data is loaded.
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import replace
from functools import cache
from string import Formatter
from typing import Final

from corotui.cluster.finding import Severity
from corotui.monitor.events.kinds import (
    EventCause,
    EventFields,
    EventKind,
    EventSource,
    LinkScope,
    QuorumChange,
    Wording,
)
from corotui.monitor.model import ErrorReason, NodeView, RingEvent
from corotui.patterns import regex

STORED_TEXTS: Final[Mapping[EventKind, str]] = {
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
}
"""The sentence that releases up to 0.6.0 stored for each event kind. Never reword them."""
STORED_CLUSTER_TEXTS: Final[Mapping[EventKind, str]] = {
    EventKind.MAINTENANCE_STARTED: "maintenance-mode began",
    EventKind.MAINTENANCE_ENDED: "maintenance-mode ended",
}
"""Overrides STORED_TEXTS for events that concern the whole cluster instead of one node."""
_CAUSES: Final[Mapping[EventCause, str]] = {
    EventCause.COROSYNC_EXITED: "corosync died there",
    EventCause.NO_LEAVE_MESSAGE: "no leave message",
    EventCause.FLAPPING: "it flapped before",
    EventCause.DISABLED: "somebody switched it off",
}
_SOURCES: Final[Mapping[EventSource, str]] = {
    EventSource.JOURNAL: "from the nodes' journals",
    EventSource.INFERRED: "while nobody looked",
}
_PLACEHOLDERS = {
    "node": r"\S+",
    "nodes": r"\S+(?: \S+)*?",
    "link": r"\d{1,3}",
    "ends": r"between all nodes|to \S+|\S+",
    "resource": r"\S+",
    "direction": "forwards|back",
    "duration": r"[\d.]+ \w+",
}
_MEMBERSHIP = regex(r"(\d{1,9}) members?, (no )?quorum", re.ASCII)
_ERROR_REASONS = {
    "corosync is not installed": ErrorReason.NOT_INSTALLED,
    "corosync's tools are not installed": ErrorReason.NOT_INSTALLED,
    "corosync is not running": ErrorReason.NOT_RUNNING,
    "corosync is busy (CS_ERR_TRY_AGAIN)": ErrorReason.BUSY,
    "corosync gives this user no access (CS_ERR_ACCESS)": ErrorReason.NO_ACCESS,
    "corosync cannot answer, /dev/shm is full (CS_ERR_NO_SPACE)": ErrorReason.NO_SPACE,
}


def with_error_reason(view: NodeView) -> NodeView:
    """Return a stored node view with `error_reason` filled in, if the release that stored it lacked that field."""
    if view.error_reason is not None or not view.error:
        return view
    if not view.reachable:
        return replace(view, error_reason=ErrorReason.UNREACHABLE)
    if view.hung:
        return replace(view, error_reason=ErrorReason.TIMEOUT)
    return replace(view, error_reason=_ERROR_REASONS.get(view.error, ErrorReason.OTHER))


def legacy_event(
    at: float, text: str, severity: Severity = Severity.INFO, node: str | None = None, detail: str = ""
) -> RingEvent:
    """Return the event for a history row without a kind.

    The event keeps the stored wording. Only the fields that identify the event are set; durations and measurements are
    not. A sentence that is not recognized has the kind UNKNOWN.
    """
    sources = (source for source, mark in _SOURCES.items() if detail.endswith(mark))
    kind, fields = _parse(text)
    if membership := _MEMBERSHIP.search(detail):
        fields = replace(fields, member_count=int(membership[1]), quorate=not membership[2])
    causes = (cause for cause, words in _CAUSES.items() if detail.startswith(words))
    fields = replace(fields, cause=next(causes, None))
    if kind is EventKind.CLUSTER_SPLIT:
        separated = _MEMBERSHIP.split(detail)[0].partition(" without ")[2]
        fields = replace(fields, nodes=_names(separated))
    elif kind is EventKind.CLUSTER_MERGED:
        fields = replace(fields, nodes=_names(re.split(" (?:is|are) back", detail)[0]))
    return RingEvent(at, kind, severity, node, fields, next(sources, EventSource.LIVE), Wording(text, detail))


def _parse(text: str) -> tuple[EventKind, EventFields]:
    quorum = None
    for change in QuorumChange:
        words = STORED_TEXTS[change.kind]
        if text == words:
            return change.kind, EventFields(quorum=change)
        if text.endswith(f", {words}"):
            quorum = change
            text = text.removesuffix(f", {words}")
    for kind, pattern in _patterns():
        if match := pattern.fullmatch(text):
            return kind, replace(_fields(match.groupdict()), quorum=quorum)
    return EventKind.UNKNOWN, EventFields()


@cache
def _patterns() -> tuple[tuple[EventKind, re.Pattern[str]], ...]:
    templates = (*STORED_CLUSTER_TEXTS.items(), *STORED_TEXTS.items())
    return tuple((kind, re.compile("".join(_parts(text)))) for kind, text in templates)


def _parts(template: str) -> Iterator[str]:
    for literal, name, _, _ in Formatter().parse(template):
        yield re.escape(literal)
        if name:
            yield f"(?P<{name}>{_PLACEHOLDERS[name]})"


def _fields(values: Mapping[str, str]) -> EventFields:
    if "link" not in values:
        return EventFields(nodes=_names(values.get("nodes", "")), resource=values.get("resource"))
    link = int(values["link"])
    ends = values["ends"]
    if ends == "between all nodes":
        return EventFields(link=link, scope=LinkScope.ALL)
    if ends.startswith("to "):
        return EventFields(link=link, scope=LinkScope.NODE, nodes=(ends.removeprefix("to "),))
    # A hyphen separates the two names, so the pair is ambiguous if a name has one too.
    pair = tuple(ends.split("-"))
    return EventFields(link=link, scope=LinkScope.PAIR, nodes=pair if len(pair) == 2 else ())


def _names(listed: str) -> tuple[str, ...]:
    """Parse a list of names such as "a, b and c", ignoring the "3 more" that ends a truncated list."""
    return tuple(name for name in re.split(", | and ", listed) if name and " " not in name)
