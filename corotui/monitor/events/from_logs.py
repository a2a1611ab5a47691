"""Merges the events from the nodes' logs with those that monitoring has seen. No I/O."""

from collections.abc import Sequence
from dataclasses import replace
from operator import attrgetter

from corotui.classes import dataclass
from corotui.cluster.finding import Severity
from corotui.monitor.events.kinds import RECOVERIES, EventCause, EventKind, EventSource
from corotui.monitor.history.store import SAME_EVENT
from corotui.monitor.model import RingEvent

_SAME_FENCING = 180.0
"""Seconds by which two logs can date one fencing differently. The other nodes assume a watchdog reset much later."""
_STARTS = {EventKind.RESOURCE_STARTED, EventKind.RESOURCE_MOVED}


@dataclass(frozen=True, slots=True)
class FencedDeparture:
    """The period in which a fenced node dropped out of the membership, and why it did."""

    node: str
    start: float
    end: float
    cause: EventCause


@dataclass(frozen=True, slots=True)
class LoggedEvents:
    """What the logs add to the events from monitoring."""

    events: tuple[RingEvent, ...] = ()
    departures: tuple[FencedDeparture, ...] = ()
    unread: tuple[str, ...] = ()
    """The nodes whose logs could not be read."""
    corrections: tuple[RingEvent, ...] = ()
    """Further events, which only correct the known ones."""

    def merged(self, known: Sequence[RingEvent]) -> list[RingEvent]:
        """Return the known events, corrected and completed, oldest first. Merging twice changes nothing."""
        return sorted((*self.corrected(known), *self.missing_from(known)), key=attrgetter("at"))

    def missing_from(self, known: Sequence[RingEvent]) -> list[RingEvent]:
        """Return the events that are not known yet. Each known event matches at most one."""
        unmatched = list(known)
        missing = []
        for event in self.events:
            same = next((other for other in unmatched if _is_same(event, other)), None)
            if same is None:
                missing.append(event)
            else:
                unmatched.remove(same)
        return missing

    def corrected(self, known: Sequence[RingEvent]) -> list[RingEvent]:
        """Return the known events, with each outage as long as in the logs, and each fenced node described as lost.

        A fencing can look like an orderly stop or like a crash of corosync in the cluster state.
        """
        events = list(known)
        for logged in (*self.events, *self.corrections):
            if logged.kind not in RECOVERIES or logged.fields.seconds is None:
                continue
            for index, event in enumerate(events):
                # A log that has been erased since knew more.
                knew_more = event.source is EventSource.JOURNAL and (event.fields.seconds or 0) > logged.fields.seconds
                if _is_same(logged, event) and event.stored_wording is None and not knew_more:
                    events[index] = replace(event, fields=replace(event.fields, seconds=logged.fields.seconds))
        for departure in self.departures:
            position = next((index for index, event in enumerate(events) if _is_departure(event, departure)), None)
            if position is None or events[position].stored_wording is not None:
                continue
            event = events[position]
            severity = Severity.WARNING if event.severity is Severity.INFO else event.severity
            fields = replace(event.fields, cause=departure.cause)
            events[position] = replace(event, kind=EventKind.NODE_LOST, severity=severity, fields=fields)
        return events


def _is_same(event: RingEvent, other: RingEvent) -> bool:
    # Monitoring sees a move as a stop and a start if it takes long.
    if event.kind is not other.kind and {event.kind, other.kind} != _STARTS:
        return False
    if (event.node, event.fields.resource, event.fields.code) != (other.node, other.fields.resource, other.fields.code):
        return False
    return abs(event.at - other.at) <= (_SAME_FENCING if event.kind is EventKind.NODE_FENCED else SAME_EVENT)


def _is_departure(event: RingEvent, departure: FencedDeparture) -> bool:
    if event.fields.nodes != (departure.node,) or not departure.start <= event.at <= departure.end:
        return False
    return event.kind in (EventKind.NODE_LEFT, EventKind.NODE_LOST)
