"""Find past incidents in the nodes' logs."""

import asyncio
import time
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from contextlib import suppress

from corotui.classes import dataclass
from corotui.cluster.events import Note
from corotui.cluster.phrasing import format_list
from corotui.diagnosis.incidents.live.collect import SlowNodePolicy, find_incidents
from corotui.diagnosis.incidents.model import Incident, IncidentReport
from corotui.diagnosis.incidents.present import Present
from corotui.diagnosis.incidents.present_state import present_of
from corotui.diagnosis.incidents.selection import IncidentFocus, selected_and_recent
from corotui.directory.directory import Directory
from corotui.errors import CorotuiError
from corotui.monitor.expected import names_from_conf
from corotui.monitor.history.store import stored_readings
from corotui.monitor.model import Ring
from corotui.monitor.stability.activity import LOAD_DELAY, read_activity
from corotui.monitor.stability.observation import Observation
from corotui.past.periods import Period
from corotui.past.ring.model import RingReading
from corotui.ssh.batch import QueryBatch
from corotui.ssh.fanout import on_nodes
from corotui.stack.pacemaker.query import fetch_state_and_cib
from corotui.workflow.diagnosis.stored_diagnoses import with_diagnoses
from corotui.workflow.node_shells import NodeShells
from corotui.workflow.operations import Operations

_READING = "reading the nodes' logs"
_STATE_TIMEOUT = 20.0  # seconds after the logs have arrived


@dataclass
class Incidents(Operations):
    """Reads the nodes' logs. It changes nothing and needs no earlier monitoring."""

    directory: Directory
    shells: NodeShells

    async def find(self, since: float, focus: IncidentFocus = selected_and_recent) -> IncidentReport:
        """Return the incidents since a Unix time, and store them in `state.incidents`.

        The present state is that of the monitor. Raises the errors of `find_incidents`.
        """

        async def examined(report: IncidentReport) -> Sequence[Incident]:
            return focus(report, present_of(self.state.ring, time.time()))

        async with self.store.busy(_READING):
            return await self._find(since, examined)

    async def find_with_present(
        self, since: float, focus: IncidentFocus, query_state: Callable[[], Coroutine[object, object, Ring]]
    ) -> tuple[IncidentReport, Present | None]:
        """Like `find`, without a monitor. The state is queried in the round trip of the logs."""
        present: Present | None = None

        async def examined(report: IncidentReport) -> Sequence[Incident]:
            nonlocal present
            # A hung daemon must not keep the logs from the operator.
            with suppress(CorotuiError, TimeoutError):
                present = present_of(await asyncio.wait_for(state, _STATE_TIMEOUT), time.time(), report.incidents)
            return focus(report, present)

        async with self.store.busy(_READING), QueryBatch() as batch:
            finding = batch.start(self._find(since, examined))
            state = batch.start(query_state())
            report = await finding
        return report, present

    async def _find(
        self, since: float, focus: Callable[[IncidentReport], Awaitable[Sequence[Incident]]]
    ) -> IncidentReport:
        names = names_from_conf(self.state.conf, self.state.cluster.nodes)
        slow_nodes = SlowNodePolicy(on_waiting=self._report_waiting)
        shells = await self.shells.opening()
        report = await find_incidents(shells, since, names, focus=focus, slow_nodes=slow_nodes, readings=self._readings)
        report = await with_diagnoses(report, self.directory, self.state.ring_events)
        self.store.update(incidents=report)
        return report

    async def activity(self, nodes: Sequence[str], stall: Period, *, has_gap: bool) -> list[Observation]:
        """Return what some nodes were doing. This is not an operation, so it can run during a change."""
        shells = await self.shells.open(nodes)
        readings = await asyncio.to_thread(self._readings, stall)
        stability = self.state.ring.stability if self.state.ring else None
        ahead = stability.clocks_ahead if stability else {}
        queries = [
            read_activity(shells, node, stall, readings, ahead=ahead.get(node, 0.0), has_gap=has_gap) for node in nodes
        ]
        return [item for items in await asyncio.gather(*queries) for item in items]

    def _readings(self, stall: Period) -> list[RingReading]:
        stability = self.state.ring.stability if self.state.ring else None
        stored = stored_readings(self.directory, Period(stall.since, stall.until + LOAD_DELAY))
        return [*stored, *(stability.past.readings if stability else ())]

    async def resources_of(self, name: str) -> list[str]:
        """Return today's primitives of a service, group or clone, which the logs do not show. Empty if unknown."""
        states = await on_nodes(await self.shells.opening(), fetch_state_and_cib)
        resources = [resource for state, _ in states.ok.values() if state for resource in state.resources]
        return sorted({item.name for item in resources if name in (item.name, item.service, *item.parents)})

    def _report_waiting(self, nodes: Sequence[str]) -> None:
        self.store.report(Note(text=f"Waiting for the logs of {format_list(nodes, most=8)}."))
