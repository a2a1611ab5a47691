"""Describes the stability of the ring and its disturbances. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from corotui.cluster.finding import Severity
from corotui.cluster.phrasing import format_age, format_clock, format_count, format_duration, format_list
from corotui.monitor.event_kinds import EventFields, EventKind, EventSource, Wording
from corotui.monitor.model import RingEvent
from corotui.monitor.stability.model import RECENT, Disturbance, DisturbanceCause, DisturbanceKind, Stability

_SAME_MEMBERSHIP = 10.0  # seconds from the end of a loss until monitoring reports the new membership
_UNDATED = 12 * 3600.0  # seconds for which the time of day is unambiguous
_WHOLE_HOUR = RECENT - 60
_NOUNS = {
    DisturbanceKind.TOKEN_LATE: "late token",
    DisturbanceKind.PAUSE: "pause",
    DisturbanceKind.LINK_FAILURE: "link failure",
    DisturbanceKind.RETRANSMITS: "retransmit burst",
}


def format_timer(seconds: float) -> str:
    """Format a configured time without rounding it, such as "3.65 s"."""
    return f"{round(seconds, 2):g} s"


def _format_wait(seconds: float) -> str:
    """A wait must not look shorter than the timeout that it has exceeded."""
    return format_timer(seconds) if seconds < 10 else format_duration(seconds)


def count_losses(number: int) -> str:
    return "1 token loss" if number == 1 else f"{number} token losses"


def describe_instability(stability: Stability) -> str:
    """Return a phrase such as "2 token losses in the last hour"."""
    return f"{count_losses(len(stability.losses))} in the last hour"


def describe_counts(stability: Stability) -> str:
    """Return a sentence that counts the unplanned disturbances, and says for how much of the hour they are known."""
    counts = [count_losses(len(stability.losses))] if stability.losses else []
    for kind, noun in _NOUNS.items():
        found = stability.unplanned(kind)
        if found and kind is DisturbanceKind.LINK_FAILURE and (link := _common_link(found)):
            counts.append(f"{format_count(len(found), 'failure')} of {link}")
        elif found:
            counts.append(format_count(len(found), noun))
    seconds = sum(period.until - period.since for period in stability.observed)
    if not seconds and not counts:
        return "The last hour is unknown, because no journal has the log of a running corosync."
    period = "Last hour" if seconds >= _WHOLE_HOUR else f"Last hour, {format_age(seconds)} observed"
    return f"{period}: {', '.join(counts) or 'no unplanned disturbance'}."


def _common_link(failures: Sequence[Disturbance]) -> str:
    """Return the link and the nodes that all failures have in common, or "" if several links have failed."""
    first = failures[0]
    if first.link is None or any(item.link != first.link for item in failures):
        return ""
    nodes = tuple(node for node in first.nodes if all(node in item.nodes for item in failures))
    return _links(replace(first, nodes=nodes))


def describe_margin(stability: Stability) -> str:
    """Return a sentence about the longest wait for the token, or "" if nothing was observed."""
    timers = stability.timers
    timeout = "" if timers.timeout is None else f", timeout {format_timer(timers.timeout)}"
    wait = stability.longest_wait
    if wait is not None:
        is_exact = wait.kind is DisturbanceKind.TOKEN_LOST and wait.seconds is not None
        known = wait.seconds or wait.timeout or timers.timeout
        seconds = _format_wait(known) if known else "the timeout"
        length = seconds if is_exact else f"over {seconds}"
        if wait.timeout not in (None, timers.timeout):
            timeout = f", timeout then {format_timer(wait.timeout or 0.0)}"
        return f"Longest token wait: {length}{timeout} ({describe_cause(wait)}, {format_clock(wait.at)[:5]})."
    if not stability.observed:
        return ""
    if timers.resolution is None:
        return f"Longest token wait: unknown{timeout}. This corosync does not log late tokens."
    return f"Longest token wait: under {format_timer(timers.resolution)}{timeout}. Shorter waits are not logged."


def describe_cause(item: Disturbance) -> str:
    """Return a clause such as "corosync paused on node2"."""
    nodes = format_list(item.nodes, most=3)
    if item.cause is DisturbanceCause.PAUSE:
        return f"corosync paused on {nodes}"
    if item.cause is DisturbanceCause.NO_RESPONSE:
        return f"{nodes} stopped responding"
    if item.cause is DisturbanceCause.NETWORK:
        return f"{_links(item)} failed"
    if item.node is not None:
        return f"pause or network at {nodes}"
    return f"pause or network between {nodes}" if nodes else "pause or network"


def _links(item: Disturbance) -> str:
    links = "all links" if item.link is None else f"link {item.link}"
    if not item.nodes:
        return links
    return f"{links} {'to' if item.node else 'between'} {format_list(item.nodes, most=3)}"


def describe_disturbance(item: Disturbance) -> Wording:
    """Return what happened, and its cause or duration."""
    is_wait = item.kind in (DisturbanceKind.TOKEN_LOST, DisturbanceKind.TOKEN_LATE)
    lasted = "" if item.seconds is None else (_format_wait if is_wait else format_duration)(item.seconds)
    details = ["planned"] if item.is_planned else []
    match item.kind:
        case DisturbanceKind.TOKEN_LOST:
            text = f"the token was lost for {lasted}" if lasted else "the token was lost"
            details.append(describe_cause(item))
        case DisturbanceKind.TOKEN_LATE:
            text = f"the token was missing for over {lasted}"
            details.append(describe_cause(item))
        case DisturbanceKind.PAUSE:
            text = f"corosync paused for {lasted} on {item.node}"
        case DisturbanceKind.LINK_FAILURE:
            text = f"{_links(item)} failed"
            details.append(f"down for {lasted}" if lasted else "not back yet")
            if item.cause is DisturbanceCause.PAUSE_OR_NETWORK:
                details.append("pause or network")
        case DisturbanceKind.RETRANSMITS:
            text = "many messages were retransmitted"
        case DisturbanceKind.ABSENCE:
            text = f"{item.node} left" if item.is_planned else f"{item.node} was lost"
            details.append(f"absent for {lasted}" if lasted else "not back yet")
    return Wording(text, ", ".join(details))


def loss_events(disturbances: Sequence[Disturbance]) -> list[RingEvent]:
    """Return an event for each token loss."""
    events = []
    for item in disturbances:
        if item.kind is DisturbanceKind.TOKEN_LOST:
            severity = Severity.INFO if item.is_planned else Severity.WARNING
            fields = EventFields(nodes=item.nodes, link=item.link, seconds=item.seconds)
            wording = describe_disturbance(item)
            events.append(
                RingEvent(item.at, EventKind.TOKEN_LOST, severity, item.node, fields, EventSource.JOURNAL, wording)
            )
    return events


def with_losses(events: Sequence[RingEvent], disturbances: Sequence[Disturbance]) -> list[RingEvent]:
    """Return the events with each token loss, in place of the re-formed membership that says less about it."""
    losses = loss_events(disturbances)

    def is_replaced(event: RingEvent) -> bool:
        if event.kind is not EventKind.MEMBERSHIP_REFORMED:
            return False
        return any(-1 <= event.at - loss.at <= (loss.fields.seconds or 0.0) + _SAME_MEMBERSHIP for loss in losses)

    return sorted((*(event for event in events if not is_replaced(event)), *losses), key=lambda event: event.at)


def recent_events(events: Sequence[RingEvent], stability: Stability | None) -> list[RingEvent]:
    """Return the events from monitoring with the token losses that are recent enough to be shown without a date."""
    if stability is None:
        return list(events)
    return with_losses(events, [item for item in stability.past.disturbances if item.at >= stability.until - _UNDATED])
