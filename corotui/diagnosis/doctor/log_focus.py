"""Chooses the moment, the nodes and the log files for a finding, a service, a node, a link or an event. Pure."""

from collections.abc import Sequence
from dataclasses import replace
from math import inf

from corotui.classes import dataclass
from corotui.cluster.extent import Extent, lasting, moment, owner_of
from corotui.cluster.finding import NODE_UNREACHABLE, Finding, PacemakerChange
from corotui.cluster.finding_codes import part_of
from corotui.cluster.phrasing import format_list
from corotui.cluster.subject import Part
from corotui.diagnosis.log_context.focus import LEAD, LogFocus, services_focus, troubles_of
from corotui.diagnosis.log_context.troubles import monitored_troubles
from corotui.monitor.health import has_recurring_fault
from corotui.monitor.model import Ring, RingEvent
from corotui.monitor.overview.nodes import overview_nodes
from corotui.past.ring.model import DisturbanceKind
from corotui.stack.pacemaker.resource import Resource
lazy from corotui.diagnosis.doctor.guidance import Diagnosis
lazy from corotui.diagnosis.doctor.parts import affected_nodes

_REPORTED_WITHIN = 5.0  # seconds by which the logs and the CIB can differ about the time of a failure
_OF_NODES = (DisturbanceKind.ABSENCE, DisturbanceKind.LINK_FAILURE)


@dataclass(frozen=True, slots=True)
class FocusFinder:
    """Finds the focus of anything that a screen lists."""

    ring: Ring
    incidents: Sequence[Extent] = ()
    """The recent incidents, with their nodes and resources."""

    @property
    def troubles(self) -> tuple[Extent, ...]:
        """The recent faults of any kind."""
        return (*self.incidents, *monitored_troubles(self.ring.stability))

    def of_finding(self, finding: Finding) -> LogFocus:
        if self._members(finding.place):
            focus = self.of_resource(finding.place)
            if focus.at is None and finding.node in focus.nodes:  # one instance has trouble that is no failure
                return replace(focus, nodes=(finding.node,))
            return focus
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
        if name in self.ring.failing_services:
            return self._of_failed_check(name, members)
        if not failures:
            nodes = [node for member in members for node in (*member.promoted, *member.nodes)]
            return self._at(name, self._own_names(nodes), None, "", members)
        last = max(failures, key=lambda failure: failure.at)
        # A start that times out has begun long before its incident, and a loop long before its last failure.
        failed = lasting(last.at - _REPORTED_WITHIN, last.at + last.seconds + _REPORTED_WITHIN, [last.resource])
        incident = owner_of(failed, self.incidents, lambda extent: extent)
        at: float = last.at
        if incident is not None:
            at = min(at, incident.since)
        # The doctor's step names the node on which the trouble began, so the shell opens there too.
        own = [failure for failure in failures if failure.at + failure.seconds >= at - _REPORTED_WITHIN]
        nodes = self._own_names([failure.node for failure in sorted(own, key=lambda failure: failure.at)])
        if self.ring.stability:
            at -= self.ring.stability.clocks_ahead.get(self._own_names([last.node])[0], 0.0)
        return self._at(name, nodes, at, f"{last.resource} began to fail", members)

    def _of_failed_check(self, service: str, members: Sequence[Resource]) -> LogFocus:
        """Only the monitor knows when a check began to fail."""
        nodes = [result.node for result in self.ring.checks if result.service == service]
        own = troubles_of([service], monitored_troubles(self.ring.stability))
        began = max((item.since for item in own if item.until == inf and item.subjects), default=None)
        return self._at(service, nodes, began, "" if began is None else f"the check of {service} failed", members)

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

    def of_link(self, number: int) -> LogFocus:
        """Return the focus of a link. Its moment is that of its latest failure."""
        title = f"link {number}"
        disturbances = () if self.ring.stability is None else self.ring.stability.disturbances
        failures = [item for item in disturbances if item.kind is DisturbanceKind.LINK_FAILURE]
        last = max((item for item in failures if item.link in (number, None)), key=lambda item: item.at, default=None)
        if last is None:
            return self._at(title, (), None, "")
        return self._at(title, last.nodes, last.at, f"{title} failed")

    def _at(
        self, title: str, nodes: Sequence[str], at: float | None, what: str, members: Sequence[Resource] = ()
    ) -> LogFocus:
        cib = self.ring.cib
        configs = () if cib is None else tuple(cib.config(member.name) for member in members)
        subjects = {name for member in members for name in (member.name, member.service)} or set(nodes)
        troubles = self.troubles
        return LogFocus(title, tuple(nodes), at, what, configs, troubles_of(subjects, troubles), troubles=troubles)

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


def diagnosis_focus(diagnosis: Diagnosis) -> LogFocus | None:
    """Return the focus of the first problem, or None if that is solved. If nothing fails now, that of the services."""
    if diagnosis.ring is None:
        return None
    if any(node.hung for node in diagnosis.evidence):
        return None  # a further query would add to the load of that node, and delay the answer
    finder = FocusFinder(diagnosis.ring, diagnosis.incidents)
    cib = diagnosis.ring.cib
    if diagnosis.guidance.awaited:
        return _focus_of_retry(diagnosis, finder)
    of_services = None if cib is None else services_focus(cib, diagnosis.at, finder.troubles)
    if not diagnosis.problems:
        return of_services
    problem = diagnosis.problems[0]
    # If users complain now, the lines of a pause that is over would hide those of their service.
    if of_services is not None and problem.may_be_over and not has_recurring_fault(diagnosis.ring):
        return of_services
    is_corotuis = part_of(problem.code) is Part.OPERATION  # no program logs why a change is unfinished
    if problem.code == NODE_UNREACHABLE or is_corotuis or is_solved(problem):
        return None
    return finder.of_finding(problem)


def _focus_of_retry(diagnosis: Diagnosis, finder: FocusFinder) -> LogFocus | None:
    """Return the focus of the failure from which Pacemaker is recovering. The operator can read it meanwhile."""
    failures = finder.ring.cib.failures if finder.ring.cib else ()
    last = max(failures, key=lambda failure: failure.at, default=None)
    if last is None or last.at + last.seconds < diagnosis.at - LEAD:
        return None
    return finder.of_resource(last.resource)


def is_solved(problem: Finding) -> bool:
    """True if a problem has a certain cause and a specific step."""
    if not problem.certain or not problem.remedies:
        return False
    step = problem.remedies[0]
    if step.is_general or step.pacemaker_change is PacemakerChange.CLEAN_UP:  # a cleanup only tries again
        return False
    return step.is_automatic or bool(step.manual_commands)
