"""Describes the stability of the ring and its disturbances. Pure."""

from collections.abc import Sequence
from dataclasses import replace

from corotui.cluster.finding import Severity
from corotui.cluster.phrasing import (
    format_age,
    format_clock,
    format_count,
    format_duration,
    format_link,
    format_list,
    format_minute,
)
from corotui.monitor.events.kinds import EventCause, EventFields, EventKind, EventSource, Wording
from corotui.monitor.model import RingEvent
from corotui.past.periods import Period
from corotui.past.ring.flapping import common_ends
from corotui.past.ring.model import (
    RECENT,
    Disturbance,
    DisturbanceCause,
    DisturbanceKind,
    FlappingLink,
    KnownCause,
    Stability,
)
from corotui.past.tolerances import SAME_CHANGE

_UNDATED = 12 * 3600.0  # seconds for which the time of day is unambiguous
_WHOLE_HOUR = RECENT - 60
_OF_NODES = (KnownCause.CRASH, KnownCause.FENCING)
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
    return format_timer(seconds) if seconds < 60 else format_duration(seconds)


def count_losses(number: int) -> str:
    return "1 token loss" if number == 1 else f"{number} token losses"


def describe_instability(stability: Stability) -> str:
    """Return a phrase such as "2 token losses in the last hour". What goes on comes first, then what happened last."""
    for node in stability.leaving:
        return f"{node} keeps leaving the cluster"
    for link in stability.flapping:
        if link.is_ongoing:  # it takes the place of "paths down"
            verb = "keep" if link.link is None else "keeps"
            return f"{describe_links(link)} {verb} failing"
    if departure := describe_leading_departure(stability):
        return f"{departure}; {_describe_worst_sign(stability)}"
    return _describe_worst_sign(stability)


def describe_leading_departure(stability: Stability) -> str:
    """Return a clause about the fencing or crash that is the latest news of an unstable ring, or "" without one."""
    departure = stability.last_departure
    if departure is None or not stability.is_departure_last:
        return ""
    if departure.explained_by is KnownCause.CRASH and departure.node in stability.crashing:
        return ""  # the number of its crashes says more
    return _describe_departure(departure)


def _describe_worst_sign(stability: Stability) -> str:
    for node, count in stability.crashing.items():
        return f"corosync crashed {count} times on {node} in the last hour"
    for item in stability.unplanned(DisturbanceKind.ALL_DOWN):
        return f"{_all_or(item.nodes)} were down in the last hour"
    if any(not item.nodes for item in stability.unexplained(DisturbanceKind.QUORUM_LOST)):
        return "quorum was lost in the last hour"
    if stability.losses:
        return f"{count_losses(len(stability.losses))} in the last hour"
    if stability.unexplained(DisturbanceKind.QUORUM_LOST):
        return "a node lost quorum in the last hour"
    if stability.flapping:
        return f"{describe_links(stability.flapping[0])} failed {stability.flapping[0].count} times in the last hour"
    return "the membership kept changing in the last hour"


def describe_counts(stability: Stability) -> str:
    """Return a sentence that counts the disturbances and stops, and says for how much of the hour they are known."""
    counts = []
    if found := stability.unplanned(DisturbanceKind.ALL_DOWN):
        counts.append(f"{format_count(len(found), 'outage')} of {_all_or(found[-1].nodes)}")
    if found := stability.unplanned(DisturbanceKind.QUORUM_LOST):
        counts.append(_count_quorum_losses(found))
    if stability.losses:
        counts.append(count_losses(len(stability.losses)))
    if found := stability.departures(KnownCause.CRASH):
        crashes = "1 crash" if len(found) == 1 else f"{len(found)} crashes"
        counts.append(f"{crashes} of corosync on {_nodes_of(found)}")
    if found := stability.fencings:
        counts.append(f"{format_count(len(found), 'fencing')} of {_nodes_of(found)}")
    for kind, noun in _NOUNS.items():
        found = [item for item in stability.unplanned(kind) if item.explained_by not in _OF_NODES]
        if found and kind is DisturbanceKind.LINK_FAILURE and (link := _common_link(found)):
            counts.append(f"{format_count(len(found), 'failure')} of {link}")
        elif found and kind is DisturbanceKind.LINK_FAILURE and stability.flapping:
            worst = stability.flapping[0]
            counts.append(f"{format_count(len(found), noun)} ({worst.count} of {describe_links(worst)})")
        elif found:
            counts.append(format_count(len(found), noun))
    if found := stability.unplanned(DisturbanceKind.REFORMING):
        counts.append(f"constant membership changes for {format_age(sum(item.seconds or 0.0 for item in found))}")
    if stops := _requested_stops(stability):
        counts.append(format_count(len(stops), "requested stop"))  # the node may have failed to come back
    if stability.acknowledged:
        counts.append(format_count(stability.acknowledged, "acknowledged disturbance"))
    seconds = sum(period.until - period.since for period in stability.observed)
    if not seconds and not counts:
        return "The last hour is unknown, because no journal has the complete log of a running corosync."
    period = "Last hour" if seconds >= _WHOLE_HOUR else f"Last hour, {format_age(seconds)} observed"
    limit = "" if stability.logs_links else " Link failures are unknown, because syslog_priority is notice."
    return f"{period}: {', '.join(counts) or 'no unplanned disturbance'}.{limit}"


def describe_last_departure(stability: Stability) -> str:
    """Return a sentence about the hour's last unplanned fencing or crash of corosync, or "" if there was none."""
    last = stability.last_departure
    return "" if last is None else f"{_describe_departure(last)}."


def _describe_departure(last: Disturbance) -> str:
    minute = format_minute(last.at)  # the ring has noticed it some seconds later
    if last.explained_by is KnownCause.CRASH:
        return f"corosync crashed on {_nodes_of([last])} at {minute}"
    return f"{_nodes_of([last])} was fenced at {minute}"


def _requested_stops(stability: Stability) -> list[Disturbance]:
    """A node that is back before its fencing is confirmed stops itself. That is a part of the fencing."""
    losses = [item for item in stability.unplanned(DisturbanceKind.TOKEN_LOST) if item.explained_by in _OF_NODES]
    stops = []
    for item in stability.disturbances:
        is_fenced = any(loss.nodes == item.nodes and loss.has_led_to(item) for loss in losses)
        if item.kind is DisturbanceKind.ABSENCE and item.is_planned and not is_fenced:
            stops.append(item)
    return stops


def _all_or(nodes: Sequence[str]) -> str:
    return format_list(nodes, most=3) or "all nodes"


def _nodes_of(disturbances: Sequence[Disturbance]) -> str:
    return format_list(sorted({node for item in disturbances for node in item.nodes}), most=2)


def _count_quorum_losses(losses: Sequence[Disturbance]) -> str:
    count = "1 loss of quorum" if len(losses) == 1 else f"{len(losses)} losses of quorum"
    if all(item.nodes for item in losses):
        count += f" on {_nodes_of(losses)}"
    if any(item.seconds is None for item in losses):
        return count
    return f"{count} for {_format_wait(round(sum(item.seconds or 0.0 for item in losses), 1))}"


def _common_link(failures: Sequence[Disturbance]) -> str:
    """Return the link and the nodes that all failures have in common, or "" if several links have failed."""
    first = failures[0]
    if first.link is None or any(item.link != first.link for item in failures):
        return ""
    return describe_links(replace(first, nodes=common_ends(failures) or ()))


def describe_margin(stability: Stability) -> str:
    """Return a sentence that says whether the token timeout has been long enough, or "" if nothing was observed."""
    timers = stability.timers
    wait = stability.longest_wait
    if wait is not None:
        return _describe_wait(wait, stability.seconds_of(wait), wait.timeout or timers.timeout)
    if not stability.observed or stability.acknowledged:  # an acknowledged wait may have exceeded the margin
        return ""
    if timers.timeout is None:
        return "The token margin is unknown, because corosync's timeout was not read."
    if timers.resolution is None:
        return "The token margin is unknown, because this corosync does not log late tokens."
    limit = format_timer(timers.resolution)
    has_loss = any(item.kind is DisturbanceKind.TOKEN_LOST for item in stability.disturbances)
    none = "no unexplained wait" if has_loss else "no wait"
    return f"The token margin is enough: {none} reached {limit}, and the timeout is {format_timer(timers.timeout)}."


def _describe_wait(wait: Disturbance, seconds: float | None, timeout: float | None) -> str:
    is_lost = wait.kind is DisturbanceKind.TOKEN_LOST
    limit = "the timeout" if timeout is None else f"the timeout of {format_timer(timeout)}"
    when = f"at {format_minute(wait.at)} ({describe_cause(wait)})"
    if not is_lost:
        return f"The token margin is thin: a wait of over {_format_wait(seconds or 0.0)} came close to {limit} {when}."
    if wait.seconds is None:
        return f"The token margin was exceeded: a wait reached {limit} {when}."
    return f"The token margin was exceeded: a wait of {_format_wait(wait.seconds)} passed {limit} {when}."


def describe_cause(item: Disturbance) -> str:
    """Return a clause such as "corosync paused on node2"."""
    nodes = format_list(item.nodes, most=3)
    if item.explained_by is KnownCause.FENCING:
        return f"{nodes} was fenced"
    if item.explained_by is KnownCause.CRASH:
        return f"corosync crashed on {nodes}"
    if item.cause is DisturbanceCause.PAUSE:
        return f"corosync paused on {nodes}"
    if item.cause is DisturbanceCause.NO_RESPONSE:
        return f"{nodes} stopped responding"
    if item.cause is DisturbanceCause.NETWORK:
        return f"{describe_links(item)} failed"
    if item.node is not None:
        return f"pause or network at {nodes}"
    return f"pause or network between {nodes}" if nodes else "pause or network"


def describe_links(item: Disturbance | FlappingLink) -> str:
    return format_link(item.link, item.nodes)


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
            text = f"{describe_links(item)} failed"
            details.append(f"down for {lasted}" if lasted else "not back yet")
            if item.cause is DisturbanceCause.PAUSE_OR_NETWORK:
                details.append("pause or network")
        case DisturbanceKind.RETRANSMITS:
            text = "many messages were retransmitted"
        case DisturbanceKind.ABSENCE:
            text = f"{item.node} left" if item.is_planned else f"{item.node} was lost"
            if item.explained_by is not None:
                text = describe_cause(item)
            details.append("not back yet" if item.seconds is None else _describe_absence(item.seconds))
        case DisturbanceKind.QUORUM_LOST:
            text = f"{format_list(item.nodes, most=3) or 'the cluster'} lost quorum"
            details.append(f"without quorum for {lasted}" if lasted else "no end is logged")
        case DisturbanceKind.ALL_DOWN:
            text = f"{_all_or(item.nodes)} had been down"
            details.append("a power cut or a crash; corosync started again at this time")
        case DisturbanceKind.REFORMING:
            text = f"the membership kept changing for {lasted}"
    return Wording(text, ", ".join(details))


def _describe_absence(seconds: float) -> str:
    return f"absent for {format_duration(seconds)}" if seconds else "its return is not logged"


def describe_missed(stability: Stability, period: Period) -> list[str]:
    """Return a sentence for each loss of the token, of a member or of quorum while monitoring was suspended."""
    kinds = (DisturbanceKind.TOKEN_LOST, DisturbanceKind.ABSENCE, DisturbanceKind.QUORUM_LOST, DisturbanceKind.ALL_DOWN)
    sentences = []
    for item in stability.past.disturbances:
        if item.kind in kinds and period.since <= item.at <= period.until:
            wording = describe_disturbance(item)
            sentences.append(f"At {format_clock(item.at)}, while not monitored, {wording.text} ({wording.detail}).")
    return sentences


def _loss_events(disturbances: Sequence[Disturbance]) -> list[RingEvent]:
    """Return an event for each token loss, and for each outage of all nodes, which monitoring cannot see."""
    events = []
    for item in disturbances:
        if item.kind is DisturbanceKind.ALL_DOWN:
            fields = EventFields(nodes=item.nodes, cause=EventCause.NO_SHUTDOWN)
            wording = describe_disturbance(item)
            events.append(
                RingEvent(item.at, EventKind.QUORUM_LOST, Severity.ERROR, None, fields, EventSource.JOURNAL, wording)
            )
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
    losses = _loss_events(disturbances)

    def is_replaced(event: RingEvent) -> bool:
        if event.kind is not EventKind.MEMBERSHIP_REFORMED:
            return False
        return any(-1 <= event.at - loss.at <= (loss.fields.seconds or 0.0) + SAME_CHANGE for loss in losses)

    return sorted((*(event for event in events if not is_replaced(event)), *losses), key=lambda event: event.at)


def recent_events(events: Sequence[RingEvent], stability: Stability | None) -> list[RingEvent]:
    """Return the events from monitoring with the token losses that are recent enough to be shown without a date."""
    events = _without_repeated_diagnoses(events)
    if stability is None:
        return events
    return with_losses(events, [item for item in stability.past.disturbances if item.at >= stability.until - _UNDATED])


def _without_repeated_diagnoses(events: Sequence[RingEvent]) -> list[RingEvent]:
    """A diagnosis is recorded again when its next step is known, and by each new monitor."""
    kept = []
    known: set[str] = set()
    for event in events:
        if event.kind is EventKind.DIAGNOSED:
            if event.text in known:
                continue
            known.add(event.text)
        elif event.severity in (Severity.ERROR, Severity.WARNING):
            known.clear()
        kept.append(event)
    return kept
