"""Choose the incidents that a question is about."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

from corotui.diagnosis.incidents.model import DowntimeEnding, Incident, IncidentKind, IncidentReport, TriggerKind

DEFAULT_PERIOD: Final = 7 * 86400
"""The seconds for which the nodes' logs are searched by default."""
NEAR: Final = 3600.0
"""An incident is not selected by a time that is more seconds away than this."""
_MAX_EXAMINED = 10
_MINOR_KINDS = {
    IncidentKind.TOKEN_LOST: 2,
    IncidentKind.SERVICE_INTERRUPTED: 3,
    IncidentKind.DAEMON_STOPPED: 3,
    IncidentKind.RESOURCE_FAILED: 4,
    IncidentKind.DAEMON_FAILED: 4,
}
_WITHOUT_OUTAGE = 2
_LOSS_OF_NODE = 5

IncidentFocus = Callable[[IncidentReport], Sequence[Incident]]
"""Selects the incidents that are worth further queries, the most important first."""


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


def affected_resources(incident: Incident) -> set[str]:
    """Return the resources that failed or were down in an incident."""
    names = {downtime.resource for downtime in incident.downtimes}
    if incident.trigger.kind in (TriggerKind.RESOURCE_FAILED, TriggerKind.STOP_FAILED):
        names.add(incident.trigger.subject)
    return names - {""}


def gravest(incidents: Sequence[Incident]) -> Incident | None:
    """Return the incident to explain by default. Of equally severe ones, it is the latest."""
    return max(reversed(incidents), key=_severity, default=None)


def _severity(incident: Incident) -> int:
    if incident.planned:
        return 0
    is_deletion = {downtime.ending for downtime in incident.downtimes} == {DowntimeEnding.REMOVED}
    if (
        incident.is_orderly
        or incident.is_completed_request
        or (is_deletion and incident.kind is IncidentKind.SERVICE_INTERRUPTED)
    ):
        return 1
    if incident.kind is IncidentKind.RESOURCE_FAILED and not incident.downtimes:
        return _WITHOUT_OUTAGE
    return _MINOR_KINDS.get(incident.kind, _LOSS_OF_NODE)


def with_recent(first: Incident | None, incidents: Sequence[Incident]) -> list[Incident]:
    """Return one incident, and then the latest others."""
    others = [incident for incident in reversed(incidents[-_MAX_EXAMINED:]) if incident is not first]
    return [first, *others] if first else others


def recent_and_severe(report: IncidentReport) -> list[Incident]:
    return with_recent(gravest(report.incidents), report.incidents)


def nearest(incidents: Sequence[Incident], start: float, end: float) -> Incident | None:
    """Return the incident that is meant by a time such as "03:12", which covers the period from `start` to `end`.

    An incident that began in the period is preferred to one that was still in progress.
    """

    def distance(incident: Incident) -> tuple[float, float]:
        from_incident = max(incident.start - end, start - incident.end, 0.0)
        return from_incident, max(incident.start - end, start - incident.start, 0.0)

    best = min(incidents, key=distance, default=None)
    return best if best is not None and distance(best)[0] <= NEAR else None
