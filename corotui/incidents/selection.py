"""Choose the incidents that a question is about."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from corotui.incidents.model import Incident, IncidentReport

DEFAULT_PERIOD: Final = 7 * 86400
"""The seconds for which the nodes' logs are searched by default."""
NEAR: Final = 3600.0
"""An incident is not selected by a time that is more seconds away than this."""


def known_nodes(report: IncidentReport) -> list[str]:
    """Return the names of all nodes that have a log or appear in one."""
    names = {logs.node for logs in report.nodes} | set(report.node_names.values())
    return sorted(names.union(*(incident.nodes for incident in report.incidents)))


def affecting(incidents: Sequence[Incident], node: str) -> list[Incident]:
    """Return the incidents that began on the node, or in which it was lost, fenced or restarted or lost a service."""
    return [
        incident
        for incident in incidents
        if node in (*incident.nodes, incident.trigger.node, *(fencing.target for fencing in incident.fencings))
        or any(node in downtime.nodes for downtime in incident.downtimes)
    ]


def latest(incidents: Sequence[Incident]) -> Incident | None:
    """Return the incident to explain by default: the latest failure, the latest unplanned one, or the latest."""
    unplanned = [incident for incident in incidents if not incident.planned]
    failures = [incident for incident in unplanned if not incident.is_orderly]
    return next(reversed(failures or unplanned or incidents), None)


def nearest(incidents: Sequence[Incident], start: float, end: float) -> Incident | None:
    """Return the incident that is meant by a time such as "03:12", which covers the period from `start` to `end`.

    An incident that began in the period is preferred to one that was still in progress.
    """

    def distance(incident: Incident) -> tuple[float, float]:
        from_incident = max(incident.start - end, start - incident.end, 0.0)
        return from_incident, max(incident.start - end, start - incident.start, 0.0)

    best = min(incidents, key=distance, default=None)
    return best if best is not None and distance(best)[0] <= NEAR else None
