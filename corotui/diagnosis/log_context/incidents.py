"""Decides for which incident the new lines are worth reading, and what its focus is. Pure."""

from collections.abc import Mapping, Sequence

from corotui.cluster.extent import Extent, lasting
from corotui.cluster.phrasing import format_list
from corotui.diagnosis.incidents.background import RESOURCE_TRIGGERS
from corotui.diagnosis.incidents.model import Incident, TriggerKind
from corotui.diagnosis.incidents.selection import affected_resources
from corotui.diagnosis.incidents.severity import severity_of
from corotui.diagnosis.incidents.text.incident import headline
from corotui.diagnosis.log_context.focus import LogFocus, troubles_of
from corotui.past.statements import Confidence
from corotui.stack.pacemaker.resource_config import ResourceConfig

_MAX_INCIDENTS = 50
_WITHOUT_REASON = (*RESOURCE_TRIGGERS, TriggerKind.DAEMON_DIED)
"""These triggers say what has failed, but not why."""


def is_unexplained(incident: Incident) -> bool:
    """True for a failure whose cause is not certain, or is only that a program has failed."""
    if not severity_of(incident).is_failure:
        return False
    if incident.diagnosis is not None and incident.diagnosis.is_certain and incident.diagnosis.is_trigger:
        return False
    if incident.trigger.kind in _WITHOUT_REASON:
        return not any(change.is_cause for change in incident.changes)
    return incident.trigger.confidence is not Confidence.CERTAIN


def incident_focus(
    incident: Incident, incidents: Sequence[Incident], resources: Mapping[str, ResourceConfig]
) -> LogFocus:
    """Return the focus of one of the incidents. `resources` has today's configuration."""
    trigger = incident.trigger
    nodes = tuple(filter(None, dict.fromkeys((trigger.node, *incident.nodes))))
    title = format_list(nodes, most=3) or "the cluster"
    subjects = nodes
    configs: tuple[ResourceConfig, ...] = ()
    if trigger.kind in RESOURCE_TRIGGERS:
        title = trigger.subject
        subjects = (title,)
        configs = (resources[title],) if title in resources else ()
    # The latest incidents alone would not bound the period of an old one.
    near = sorted(incidents, key=lambda other: abs(other.start - incident.start))[:_MAX_INCIDENTS]
    troubles = incident_extents(sorted(near, key=lambda other: other.start))
    earlier = troubles_of(subjects, troubles)
    return LogFocus(title, nodes, incident.start, headline(incident), configs, earlier, troubles=troubles)


def incident_extents(incidents: Sequence[Incident]) -> tuple[Extent, ...]:
    """Return the times, the nodes and the resources of the latest failures and unexplained stops."""
    extents = []
    for incident in incidents:
        if not severity_of(incident).is_deliberate:
            subjects = {*incident.nodes, *affected_resources(incident)}
            extents.append(lasting(incident.start, incident.end, subjects))
    return tuple(extents[-_MAX_INCIDENTS:])
