"""How long the fault of each incident lasted on its nodes. Pure."""

from collections.abc import Sequence
from dataclasses import replace
from math import inf

from corotui.cluster.extent import Extent, lasting
from corotui.diagnosis.incidents.model import Incident, IncidentKind

_KEEPING_MEMBERS = (IncidentKind.RESOURCE_FAILED, IncidentKind.SERVICE_INTERRUPTED, IncidentKind.PLANNED_INTERRUPTION)


def fault_extents(incidents: Sequence[Incident]) -> list[Extent]:
    """Return, for each incident, the time until its nodes were back, or had their next incident."""
    extents: list[Extent] = []
    last_of: dict[str, int] = {}
    for incident in incidents:
        for node in () if incident.kind in _KEEPING_MEMBERS else incident.nodes:
            if node in last_of:
                previous = extents[last_of[node]]
                extents[last_of[node]] = replace(previous, until=min(previous.until, incident.start))
            last_of[node] = len(extents)
        extents.append(lasting(incident.start, _ended_at(incident), _nodes_of(incident)))
    return extents


def _ended_at(incident: Incident) -> float:
    """Return when the nodes had rejoined. If none has left, the fault ended with the last line."""
    ended = incident.end
    for entry in incident.timeline:
        event = entry.event
        if set(event.left) - set(event.joined):
            ended = inf
        elif event.joined and ended == inf:
            ended = entry.at
    return ended


def _nodes_of(incident: Incident) -> list[str]:
    """The logs of two nodes cannot show at which end a path has failed."""
    witnesses = {entry.event.node for entry in incident.timeline}
    return [*incident.nodes, incident.trigger.node, *(witnesses if len(witnesses) == 2 else ())]
