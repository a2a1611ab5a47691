"""Reads the lines that all programs have logged around a problem."""

import asyncio
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from dataclasses import field

from corotui.classes import dataclass
from corotui.cluster.extent import Extent
from corotui.diagnosis.doctor.log_focus import diagnosis_focus
from corotui.diagnosis.incidents.background import RESOURCE_TRIGGERS
from corotui.diagnosis.incidents.live.errors import read_resources
from corotui.diagnosis.incidents.model import Incident, IncidentReport
from corotui.diagnosis.log_context.focus import LogFocus, services_focus
from corotui.diagnosis.log_context.incidents import incident_focus, is_unexplained
from corotui.diagnosis.log_context.own_checks import without_own_checks
from corotui.diagnosis.log_context.query import read_all_lines, read_new_lines
from corotui.diagnosis.log_context.result import LogExcerpt
from corotui.monitor.services.check_result import ServiceCheckResult
from corotui.stack.pacemaker.resource_config import ResourceConfig
from corotui.workflow.node_shells import NodeShells
from corotui.workflow.operations import Operations
lazy from corotui.stack.pacemaker.cib import Cib
lazy from corotui.workflow.diagnosis.examiner import Examiner


@dataclass
class LogContext(Operations):
    """These queries are no operations, so they can run during a change. They never log in or prompt."""

    shells: NodeShells
    _ahead: asyncio.Task[LogExcerpt] | None = field(default=None, init=False)
    """The query for the lines of the services, if it was sent before the diagnosis had ended."""

    async def new_lines(self, focus: LogFocus) -> LogExcerpt:
        earlier = self._check_results()
        excerpt = await read_new_lines(await self.shells.connected(), focus)
        return without_own_checks(excerpt, (*earlier, *self._check_results()))

    def _check_results(self) -> list[ServiceCheckResult]:
        """Return the last results of the monitor and of the doctor."""
        rings = (self.state.ring, self.state.diagnosis and self.state.diagnosis.ring)
        return [result for ring in rings if ring for result in ring.checks]

    async def all_lines(self, focus: LogFocus, period: Extent) -> LogExcerpt:
        return await read_all_lines(await self.shells.connected(), focus, period)

    @asynccontextmanager
    async def reading_ahead(self, examiner: Examiner) -> AsyncIterator[None]:
        """Read the lines of the services as soon as the CIB names them, beside the doctor's remaining work."""

        def start(cib: Cib) -> None:
            if any(service.check for service in self.state.cluster.services):
                return  # only a later query can tell which lines the checks cause
            if self._ahead is None and (focus := services_focus(cib)):
                self._ahead = asyncio.create_task(self.new_lines(focus))

        examiner.on_healthy_cib = start
        try:
            yield
        finally:
            examiner.on_healthy_cib = None
            if self._ahead is not None:
                self._ahead.cancel()
                await asyncio.wait([self._ahead])
                self._ahead = None

    async def new_lines_of_diagnosis(self) -> LogExcerpt | None:
        """Return the new lines for the last diagnosis, or None if it needs none."""
        focus = None if self.state.diagnosis is None else diagnosis_focus(self.state.diagnosis)
        if focus is None:
            return None
        if focus.is_narrow and not focus.earlier_troubles and self._ahead is not None:
            return await self._ahead
        return await self.new_lines(focus)

    async def new_lines_of_incident(self, incident: Incident | None, report: IncidentReport) -> LogExcerpt | None:
        """Return the new lines of an incident, or None if its cause is known."""
        if incident is None or not is_unexplained(incident):
            return None
        resources: Mapping[str, ResourceConfig] = {}
        if incident.trigger.kind in RESOURCE_TRIGGERS:
            resources = await read_resources(await self.shells.connected(), [incident])
        return await self.new_lines(incident_focus(incident, report.incidents, resources))
