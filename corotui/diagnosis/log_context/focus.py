"""Chooses the moment, the nodes and the log files that matter for a service, a node, a finding or an event. Pure."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import field
from math import inf
from typing import Final

from corotui.classes import dataclass
from corotui.cluster.extent import Extent, belongs_to, lasting, moment, owner_of
from corotui.cluster.finding import Finding
from corotui.cluster.phrasing import format_list
from corotui.monitor.model import Ring, RingEvent
from corotui.monitor.overview.nodes import overview_nodes
from corotui.monitor.services.check_result import failing_services
from corotui.monitor.stability.model import DisturbanceKind
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.resource_config import ResourceConfig

LEAD: Final = 120.0
"""The seconds before a moment in which its cause is searched."""
LENGTH: Final = 900.0
"""The seconds after a moment that are read. Without a moment, so many seconds before now are read."""
_REPORTED_WITHIN = 5.0  # seconds by which the logs and the CIB can differ about the time of a failure
_OF_NODES = (DisturbanceKind.ABSENCE, DisturbanceKind.LINK_FAILURE)


@dataclass(frozen=True, slots=True)
class LogFocus:
    """The subject of a look at the logs. Times are by this machine's clock."""

    title: str
    """The subject, such as the name of a service."""
    nodes: tuple[str, ...] = ()
    """The nodes on which it has failed, or else runs. The other nodes count as healthy, unless this is empty."""
    at: float | None = None
    """When the trouble began, or None if there is none or its beginning is unknown."""
    what: str = ""
    """What happened at that moment."""
    resources: tuple[ResourceConfig, ...] = field(default=(), compare=False)
    earlier_troubles: tuple[Extent, ...] = field(default=(), compare=False)
    """The lines of an earlier failure are not usual. Otherwise a second attempt would hide its own error."""

    def period(self, now: float) -> Extent:
        """Return the times that are read."""
        if self.at is None:
            return lasting(now - LENGTH, now)
        return lasting(self.at - LEAD, min(now, self.at + LENGTH))

    def is_current(self, now: float) -> bool:
        """True if the period reaches the present, so that further lines can arrive."""
        return self.at is None or now < self.at + LENGTH


@dataclass(frozen=True, slots=True)
class FocusFinder:
    """Finds the focus of anything that a screen lists."""

    ring: Ring
    incidents: Sequence[Extent] = ()
    """The recent incidents, with their nodes and resources."""

    def of_finding(self, finding: Finding) -> LogFocus:
        from corotui.diagnosis.doctor.parts import affected_nodes  # the console opens sooner without the doctor

        if self._members(finding.place):
            return self.of_resource(finding.place)
        nodes = sorted(affected_nodes(finding) & {view.name for view in self.ring.nodes})
        if finding.at is not None:
            return self._at(format_list(nodes) or "the cluster", nodes, finding.at, finding.what)
        return self.of_nodes(nodes)

    def of_event(self, event: RingEvent) -> LogFocus:
        nodes = [event.node] if event.node else event.fields.nodes
        title = event.fields.resource or format_list(nodes, most=3) or "the cluster"
        return self._at(title, nodes, event.at, event.text, self._members(event.fields.resource or ""))

    def of_resource(self, name: str) -> LogFocus:
        """Return the focus of a service, or of one of its resources."""
        members = self._members(name)
        names = {member.name for member in members}
        failures = [item for item in (self.ring.cib.failures if self.ring.cib else ()) if item.resource in names]
        if not failures or name in failing_services(self.ring.checks):
            nodes = [node for member in members for node in (*member.promoted, *member.nodes)]
            return self._at(name, self._own_names(nodes), None, "", members)
        last = max(failures, key=lambda failure: failure.at)
        nodes = self._own_names([last.node, *(failure.node for failure in failures)])
        # A start that times out has begun long before its incident, and a loop long before its last failure.
        failed = lasting(last.at - _REPORTED_WITHIN, last.at + last.seconds + _REPORTED_WITHIN, [last.resource])
        incident = owner_of(failed, self.incidents, lambda extent: extent)
        at: float = last.at
        if incident is not None:
            at = min(at, incident.since)
        if self.ring.stability:
            at -= self.ring.stability.clocks_ahead.get(nodes[0], 0.0)
        return self._at(name, nodes, at, f"{last.resource} began to fail", members)

    def of_nodes(self, nodes: Sequence[str]) -> LogFocus:
        """Return the focus of some nodes, or of the whole cluster. Its moment is that of a fault that still lasts."""
        title = format_list(nodes, most=3) or "the cluster"
        stability = self.ring.stability
        faults = [] if stability is None else [item for item in stability.disturbances if item.kind in _OF_NODES]
        fault = owner_of(moment(inf, nodes), faults, lambda item: item.extent)
        if fault is None:
            return self._at(title, nodes, None, "")
        what = f"{fault.node} left the cluster" if fault.kind is DisturbanceKind.ABSENCE else "a link failed"
        return self._at(title, nodes or fault.nodes, fault.at, what)

    def _at(
        self, title: str, nodes: Sequence[str], at: float | None, what: str, members: Sequence[Resource] = ()
    ) -> LogFocus:
        cib = self.ring.cib
        configs = () if cib is None else tuple(cib.config(member.name) for member in members)
        subjects = {member.name for member in members} or set(nodes)
        return LogFocus(title, tuple(nodes), at, what, configs, troubles_of(subjects, self.incidents))

    def _members(self, name: str) -> list[Resource]:
        """Return the resources of a service, a group or a clone, or the one with that name."""
        members = []
        for service in self.ring.services:
            for resource in service.resources:
                if name in (service.name, resource.name, *resource.parents):
                    members.append(resource)  # noqa: PERF401 - a comprehension would hide the condition
        return members

    def _own_names(self, pacemaker_names: Sequence[str]) -> list[str]:
        names = {node.pacemaker_name: node.name for node in overview_nodes(self.ring)}
        return list(dict.fromkeys(names.get(name, name) for name in pacemaker_names))


def troubles_of(subjects: Collection[str], incidents: Sequence[Extent]) -> tuple[Extent, ...]:
    """Return the incidents of some nodes or resources."""
    always = lasting(-inf, subjects=subjects)
    return tuple(incident for incident in incidents if belongs_to(incident, always))
