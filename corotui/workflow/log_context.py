"""Reads the lines that all programs have logged around a problem."""

from __future__ import annotations

from contextlib import suppress

from corotui.classes import dataclass
from corotui.cluster.extent import Extent
from corotui.diagnosis.incidents.background import RESOURCE_TRIGGERS
from corotui.diagnosis.incidents.model import Incident, IncidentReport
from corotui.diagnosis.log_context.focus import LogFocus
from corotui.diagnosis.log_context.query import LogExcerpt, read_all_lines, read_new_lines
from corotui.diagnosis.log_context.unsolved import incident_focus, is_unexplained, unsolved_focus
from corotui.errors import CorotuiError
from corotui.stack.pacemaker.query import fetch_cib
from corotui.workflow.node_shells import NodeShells
from corotui.workflow.operations import Operations


@dataclass
class LogContext(Operations):
    """These queries are no operations, so they can run during a change. They never log in or prompt."""

    shells: NodeShells

    async def new_lines(self, focus: LogFocus) -> LogExcerpt:
        return await read_new_lines(await self.shells.connected(), focus)

    async def all_lines(self, focus: LogFocus, period: Extent) -> LogExcerpt:
        return await read_all_lines(await self.shells.connected(), focus, period)

    async def new_lines_of_diagnosis(self) -> LogExcerpt | None:
        """Return the new lines of the first problem, or None if the doctor has a certain cause and a specific step."""
        focus = None if self.state.diagnosis is None else unsolved_focus(self.state.diagnosis)
        return None if focus is None else await self.new_lines(focus)

    async def new_lines_of_incident(self, incident: Incident | None, report: IncidentReport) -> LogExcerpt | None:
        """Return the new lines of an incident, or None if its cause is known."""
        if incident is None or not is_unexplained(incident):
            return None
        resources = {}
        if incident.trigger.kind in RESOURCE_TRIGGERS:
            # Without the configuration, only the log files outside /var/log are missing.
            with suppress(CorotuiError):
                shell = (await self.shells.connected()).shell(incident.trigger.node)
                resources = dict((await fetch_cib(shell)).config.resources)
        return await self.new_lines(incident_focus(incident, report.incidents, resources))
