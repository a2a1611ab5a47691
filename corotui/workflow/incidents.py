"""Find past incidents in the nodes' logs."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass

from corotui.incidents.analysis import analyse
from corotui.incidents.live import collect_logs
from corotui.incidents.model import IncidentReport
from corotui.ring.expected import names_from_conf
from corotui.workflow.node_shells import NodeShells
from corotui.workflow.operations import Operations


@dataclass
class Incidents(Operations):
    """Reads the nodes' logs. It changes nothing and needs no earlier monitoring."""

    shells: NodeShells

    async def find(self, since: float) -> IncidentReport:
        """Return the incidents since a Unix time, and store them in `state.incidents`.

        Raises the errors of `collect_logs`.
        """
        async with self.store.busy("reading the nodes' logs"):
            names = names_from_conf(self.state.conf, self.state.cluster.nodes)
            logs = await collect_logs(await self.shells.opening(), since, names)
            report = await asyncio.to_thread(analyse, logs, since)
            self.store.update(incidents=report)
            return report
