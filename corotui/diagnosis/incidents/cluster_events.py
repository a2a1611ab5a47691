"""Derive the events that monitoring cannot see, or has missed: fencings, reboots, outages and fixes. Pure."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from math import inf
from operator import attrgetter

from corotui.cluster.finding import Severity
from corotui.cluster.phrasing import excerpt
from corotui.diagnosis.incidents.analysis import find_rounds
from corotui.diagnosis.incidents.changes import find_changes
from corotui.diagnosis.incidents.fix_notes import fix_time, noted_fix
from corotui.diagnosis.incidents.model import Incident, TriggerKind
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogSet
from corotui.monitor.events.from_logs import FencedDeparture, LoggedEvents
from corotui.monitor.events.kinds import EventCause, EventFields, EventKind, EventSource
from corotui.monitor.history.store import SAME_EVENT
from corotui.monitor.model import RingEvent
from corotui.past.episodes.division import find_episodes
from corotui.past.episodes.fencing import WATCHDOG_METHODS
from corotui.past.index import EventIndex, Reboot
from corotui.past.statements import Confidence, DowntimeEnding, DowntimeKind, FenceMethod, FenceOutcome, Fencing
from corotui.past.tolerances import CLOCK_SKEW

_MAX_REASON = 200
_LONGEST_DETECTION = 60.0  # seconds from a fencing until the membership has changed
_METHOD_CAUSES = {
    FenceMethod.MANUAL: EventCause.CONFIRMED_MANUALLY,
    FenceMethod.SBD_WATCHDOG: EventCause.WATCHDOG,
    FenceMethod.PROXMOX_WATCHDOG: EventCause.WATCHDOG,
}


def logged_events(logs: LogSet, since: float, *, ahead: float = 0.0) -> LoggedEvents:
    """Return the events since a time. `ahead` is how many seconds the nodes' clocks are ahead of this machine's."""
    index = EventIndex(logs)
    incidents = find_rounds(index, find_episodes(index), find_changes(index))
    found = (*_fencings(incidents), *_reboots(index), *_recoveries(index, incidents), *_fixes(index))
    shifted = (replace(event, at=event.at - ahead, source=EventSource.JOURNAL) for event in found)
    return LoggedEvents(
        tuple(sorted((event for event in shifted if event.at >= since), key=attrgetter("at"))),
        tuple(fenced_departures(incidents, ahead=ahead)),
        tuple(node.node for node in logs.nodes if not node.sources),
    )


def fenced_departures(incidents: Sequence[Incident], *, ahead: float = 0.0) -> Iterator[FencedDeparture]:
    """Yield the departures of fenced nodes, unless corosync really had stopped or crashed there."""
    for incident in incidents:
        trigger = incident.trigger
        has_ended = trigger.kind in (TriggerKind.ADMINISTRATOR, TriggerKind.PACKAGE) or (
            trigger.kind in (TriggerKind.DAEMON_DIED, TriggerKind.OUT_OF_MEMORY) and trigger.subject == "corosync"
        )
        has_ended = has_ended or (trigger.kind, trigger.action) == (TriggerKind.FAILOVER_TEST, "kill-corosync")
        losses = [entry.at for entry in incident.timeline if entry.event.left or entry.event.kind is LogKind.TOKEN_LOST]
        rounds = (incident.start, *incident.loop.times) if incident.loop else (incident.start,)
        for fencing in incident.fencings:
            if fencing.outcome in (FenceOutcome.FAILED, FenceOutcome.ABANDONED):
                continue
            if has_ended and trigger.node == fencing.target:
                continue
            round_start = max((at for at in rounds if at <= _began(fencing)), default=incident.start)
            lost_at = min((at for at in losses if at >= round_start or not incident.loop), default=inf)
            cause = EventCause.FENCED if _began(fencing) < lost_at else EventCause.NO_LEAVE_MESSAGE
            start = min(_began(fencing), lost_at, fencing.at) - CLOCK_SKEW
            if cause is EventCause.NO_LEAVE_MESSAGE:
                start = min(start, round_start - CLOCK_SKEW)
            yield FencedDeparture(fencing.target, start - ahead, fencing.at + _LONGEST_DETECTION - ahead, cause)


def _began(fencing: Fencing) -> float:
    return min((event.at for event in fencing.evidence), default=fencing.at)


def _fencings(incidents: Sequence[Incident]) -> Iterator[RingEvent]:
    for trigger, fencing in ((incident.trigger, fencing) for incident in incidents for fencing in incident.fencings):
        fields = EventFields(
            action=fencing.action or None,
            fenced_by=fencing.executed_by or fencing.decided_by or None,
            requested_by=fencing.requested_by or None,
            reason=excerpt(fencing.reason, _MAX_REASON) or None,
            failover_test=trigger.action if trigger.kind is TriggerKind.FAILOVER_TEST else None,
        )
        if fencing.outcome is FenceOutcome.SUCCEEDED:
            fields = replace(fields, cause=_METHOD_CAUSES.get(fencing.method))
            if fencing.method in WATCHDOG_METHODS:
                fields = replace(fields, fenced_by=None, is_certain=fencing.confidence is Confidence.CERTAIN)
            yield RingEvent(fencing.at, EventKind.NODE_FENCED, Severity.ERROR, fencing.target, fields)
        elif fencing.outcome is FenceOutcome.FAILED:
            # Pacemaker retries. The time of the first failure stays the same, so the event is reported only once.
            at = min((event.at for event in fencing.evidence if event.ok is False), default=_began(fencing))
            fields = replace(fields, error=excerpt(fencing.error, _MAX_REASON) or None)
            yield RingEvent(at, EventKind.FENCING_FAILED, Severity.ERROR, fencing.target, fields)


def _reboots(index: EventIndex) -> Iterator[RingEvent]:
    for reboot in index.reboots:
        if reboot.last_line is None and not _was_missed(index, reboot):
            continue  # this may be the first boot of a new node
        is_unexpected = reboot.orderly is False
        severity = Severity.WARNING if is_unexpected else Severity.INFO
        fields = EventFields(cause=EventCause.NO_SHUTDOWN if is_unexpected else None)
        yield RingEvent(reboot.at, EventKind.NODE_REBOOTED, severity, reboot.node, fields)


def _was_missed(index: EventIndex, reboot: Reboot) -> bool:
    """True if another node has logged the departure or the fencing of a node whose own log begins with its boot."""
    for event in index.between(-inf, reboot.at + _LONGEST_DETECTION):
        if reboot.node in index.names.left(event) or (event.target == reboot.node and event.at < reboot.at):
            return True
    return False


def _recoveries(index: EventIndex, incidents: Sequence[Incident]) -> list[RingEvent]:
    """Return an event for each promotion, and for the end of each outage, with the length that `why` states."""
    events = {}
    for line in index.find((LogKind.OPERATION_RESULT,)):
        if line.ok and line.action == "promote":
            fields = EventFields(resource=line.resource)
            event = RingEvent(line.at, EventKind.RESOURCE_PROMOTED, Severity.INFO, line.target, fields)
            events[line.at, line.resource] = event
    for downtime in (downtime for incident in incidents for downtime in incident.downtimes):
        if not downtime.resource or downtime.may_be_clone or downtime.ending is not DowntimeEnding.RECOVERED:
            continue
        assert downtime.end is not None
        # A resource that ran on the lost node all the time was never down. `why` reports that it ran twice.
        seconds = 0.0 if downtime.kept_running else round(downtime.at_least, 2) or None
        fields = EventFields(resource=downtime.resource, seconds=seconds)
        event = RingEvent(downtime.end, EventKind.RESOURCE_STARTED, Severity.INFO, downtime.recovered_on, fields)
        if downtime.kind is DowntimeKind.PROMOTED_ROLE:
            event = replace(event, kind=EventKind.RESOURCE_PROMOTED)
        elif downtime.nodes and downtime.recovered_on not in downtime.nodes:
            event = replace(event, kind=EventKind.RESOURCE_MOVED, severity=Severity.WARNING)
        events[downtime.end, downtime.resource] = event
    return list(events.values())


def _fixes(index: EventIndex) -> Iterator[RingEvent]:
    seen_at: dict[str, float] = {}
    for note in index.find((LogKind.COROTUI_FIX,)):
        title = f"Fix: {noted_fix(note)}"
        if note.at - seen_at.get(title, -inf) > SAME_EVENT:  # every node has a copy
            fields = EventFields(title=title, operator=note.user or None, code=note.action)
            yield RingEvent(fix_time(note), EventKind.OPERATION, fields=fields)
        seen_at[title] = note.at
