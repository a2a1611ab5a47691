"""Find what an incident has broken, and the line with which each part worked again. Pure.

A timeline ends when the cluster has reacted, but a node or a resource can stay down for days. Only these intervals show
whether a problem of the present still belongs to an incident.
"""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterator, Sequence
from math import inf

from corotui.cluster.extent import lasting
from corotui.cluster.short_names import comparable_name
from corotui.diagnosis.incidents.model import Incident, IncidentKind
from corotui.logs.kinds import LogKind
from corotui.past.index import EventIndex
from corotui.past.statements import Damage, DamageKind, DowntimeKind, FenceOutcome, instance_subject

_ABOUT_RESOURCES = (IncidentKind.RESOURCE_FAILED, IncidentKind.SERVICE_INTERRUPTED, IncidentKind.PLANNED_INTERRUPTION)
_OF_MACHINE = (IncidentKind.UNEXPECTED_REBOOT, IncidentKind.ORDERLY_REBOOT, IncidentKind.PLANNED_REBOOT)
_OF_MEMBERSHIP = (IncidentKind.NODE_LOST, IncidentKind.QUORUM_LOST, IncidentKind.FENCING_FAILED)
_COROSYNC_ENDS = (LogKind.COROSYNC_STOPPING, LogKind.COROSYNC_FAILED, LogKind.COROSYNC_KILLED, LogKind.SHUTDOWN)
_PACEMAKER_ENDS = (LogKind.PACEMAKER_STOPPING, LogKind.FENCED_WHILE_RUNNING, LogKind.COROSYNC_CONNECTION_LOST)
_FAILURES = (LogKind.OPERATION_RESULT, LogKind.OPERATION_FAILED)


class DamageFinder:
    """Answers for any number of incidents after one pass over the logs."""

    def __init__(self, index: EventIndex) -> None:
        self._index = index
        self._successes: dict[tuple[str, str, str], list[float]] = defaultdict(list)  # the node "" is any node
        self._removals: dict[str, list[float]] = defaultdict(list)
        self._joins: dict[str, list[float]] = defaultdict(list)
        for event in index.events:
            if event.kind is LogKind.OPERATION_RESULT and event.ok:
                self._successes[event.resource, event.action, event.target].append(event.at)
                self._successes[event.resource, event.action, ""].append(event.at)
            elif event.kind is LogKind.RESOURCE_REMOVED:
                self._removals[event.resource].append(event.at)
            elif event.kind is LogKind.QUORUM_GAINED:
                self._joins[event.node].append(event.at)
            elif event.kind in (LogKind.MEMBERSHIP, LogKind.NODE_JOINED):
                others = set(index.names.joined(event)) - {event.node}
                for node in (*others, event.node) if others else ():
                    self._joins[node].append(event.at)

    def damage_of(self, incident: Incident) -> tuple[Damage, ...]:
        """Return an interval for each node, service and instance. It has no end if the logs show none."""
        return (*self._of_nodes(incident), *self._of_outages(incident), *self._of_failed_resources(incident))

    def _of_nodes(self, incident: Incident) -> Iterator[Damage]:
        if incident.kind in _ABOUT_RESOURCES:
            return
        departures, stops = _last_departures(self._index, incident)
        for node in dict.fromkeys((*incident.nodes, *departures, *stops)):
            name = comparable_name(node)
            back = incident.end  # Pacemaker respawns its own daemons
            if node in departures:
                back = _first(self._joins[node], departures[node])
                yield _damage(DamageKind.MEMBERSHIP, incident, back, name)
            if node in stops and self._index.has_resource_manager:
                started = next(self._index.following(LogKind.PACEMAKER_STARTED, stops[node], node), None)
                back = inf if started is None else started.at
            yield _damage(DamageKind.PACEMAKER, incident, back, name)

    def _of_outages(self, incident: Incident) -> Iterator[Damage]:
        for downtime in incident.downtimes:
            resource = downtime.resource
            until = inf if downtime.end is None else downtime.end
            if downtime.kind is DowntimeKind.QUORUM:
                for node in downtime.nodes:
                    yield _damage(DamageKind.MEMBERSHIP, incident, until, comparable_name(node))
                continue
            yield _damage(DamageKind.SERVICE, incident, until, resource)
            # After a failover, the former primary often stays down.
            for node in downtime.nodes:
                back = self._next_success(resource, "start", downtime.start, node)
                yield _damage(DamageKind.INSTANCE, incident, back, instance_subject(resource, node))

    def _of_failed_resources(self, incident: Incident) -> Iterator[Damage]:
        """A resource that has never run, or has further instances, has no downtime."""
        last_failures = {}
        for entry in incident.timeline:
            event = entry.event
            if event.kind in _FAILURES and not event.ok and event.resource and entry.at >= incident.start:
                last_failures[event.resource, event.target] = event
        for (resource, node), failure in last_failures.items():
            action = "promote" if failure.action == "promote" else "start"
            back = self._next_success(resource, action, failure.at, node)
            yield _damage(DamageKind.INSTANCE, incident, back, instance_subject(resource, node))
            outages = [downtime for downtime in incident.downtimes if downtime.resource == resource]
            if all(outage.end is not None and outage.end < failure.at for outage in outages):
                yield _damage(DamageKind.SERVICE, incident, self._next_success(resource, action, failure.at), resource)

    def _next_success(self, resource: str, action: str, after: float, node: str = "") -> float:
        """Return when an operation next succeeded on a node or on any node, or when the resource was deleted."""
        return min(_first(self._successes[resource, action, node], after), _first(self._removals[resource], after))


def _damage(kind: DamageKind, incident: Incident, until: float, subject: str) -> Damage:
    return Damage(kind, lasting(incident.start, until, [subject]))


def _first(times: Sequence[float], start: float) -> float:
    position = bisect_left(times, start)
    return times[position] if position < len(times) else inf


def _last_departures(index: EventIndex, incident: Incident) -> tuple[dict[str, float], dict[str, float]]:
    """Return the last time at which each node left the membership, and at which its Pacemaker ended."""
    departures: dict[str, float] = {}
    stops: dict[str, float] = {}
    if incident.kind in (*_OF_MACHINE, *_OF_MEMBERSHIP) or incident.trigger.subject == "corosync":
        departures = dict.fromkeys(incident.nodes, incident.start)
    if incident.kind in _OF_MACHINE or incident.trigger.subject in ("corosync", "pacemaker", "pacemakerd"):
        stops = dict.fromkeys(incident.nodes, incident.start)
    for fencing in incident.fencings:
        # The confirmation can arrive after the node has returned.
        if fencing.outcome is FenceOutcome.SUCCEEDED:
            departures[fencing.target] = stops[fencing.target] = incident.start
    for entry in incident.timeline:
        event = entry.event
        if entry.at < incident.start:
            continue
        # A node that is cut off sees all others leave.
        for node in departures.keys() & index.names.left(event):
            departures[node] = entry.at
        if event.node not in (*incident.nodes, incident.trigger.node):
            continue
        if event.kind in _COROSYNC_ENDS:
            departures[event.node] = stops[event.node] = entry.at
        elif event.kind in _PACEMAKER_ENDS:
            stops[event.node] = entry.at
    return departures, stops
