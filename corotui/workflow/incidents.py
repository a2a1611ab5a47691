"""Find past incidents in the nodes' logs."""

from __future__ import annotations

from collections.abc import Sequence

from corotui.classes import dataclass
from corotui.cluster.events import Note
from corotui.cluster.phrasing import format_list
from corotui.diagnosis.incidents.live import SlowNodePolicy, find_incidents
from corotui.diagnosis.incidents.model import IncidentReport
from corotui.diagnosis.incidents.selection import IncidentFocus, recent_and_severe
from corotui.monitor.expected import names_from_conf
from corotui.ssh.fanout import on_nodes
from corotui.stack.pacemaker.query import fetch_state_and_cib
from corotui.workflow.node_shells import NodeShells
from corotui.workflow.operations import Operations


@dataclass
class Incidents(Operations):
    """Reads the nodes' logs. It changes nothing and needs no earlier monitoring."""

    shells: NodeShells

    async def find(self, since: float, focus: IncidentFocus = recent_and_severe) -> IncidentReport:
        """Return the incidents since a Unix time, and store them in `state.incidents`.

        Raises the errors of `find_incidents`.
        """
        async with self.store.busy("reading the nodes' logs"):
            names = names_from_conf(self.state.conf, self.state.cluster.nodes)
            slow_nodes = SlowNodePolicy(on_waiting=self._report_waiting)
            report = await find_incidents(await self.shells.opening(), since, names, focus=focus, slow_nodes=slow_nodes)
            self.store.update(incidents=report)
            return report

    async def resources_of(self, name: str) -> list[str]:
        """Return today's primitives of a service, group or clone, which the logs do not show. Empty if unknown."""
        states = await on_nodes(await self.shells.opening(), fetch_state_and_cib)
        resources = [resource for state, _ in states.ok.values() if state for resource in state.resources]
        return sorted({item.name for item in resources if name in (item.name, item.service, *item.parents)})

    def _report_waiting(self, nodes: Sequence[str]) -> None:
        self.store.report(Note(text=f"Waiting for the logs of {format_list(nodes, most=8)}."))
