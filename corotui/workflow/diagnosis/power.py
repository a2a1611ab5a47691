"""Queries the cluster's fence devices for the power state of the nodes."""

import time
from collections.abc import Collection

from corotui.classes import dataclass
from corotui.cluster.finding import Finding
from corotui.errors import CorotuiError, is_known_error, known_errors
from corotui.monitor.expected import names_from_conf
from corotui.stack.power.findings import not_queried, power_findings
from corotui.stack.power.live import query_configured_devices
from corotui.stack.power.matrix import PowerMatrix
from corotui.workflow.node_shells import NodeShells
from corotui.workflow.operations import Operations
from corotui.workflow.state import PowerCheck


@dataclass
class PowerQueries(Operations):
    """Runs the fence agents with read-only actions."""

    shells: NodeShells

    async def matrix(self) -> PowerMatrix:
        """Return what each node reads from each device, and store it in `state.power`.

        Raises the errors of `query_configured_devices`.
        """

        def show_progress(done: int, total: int) -> None:
            self.store.update(busy=f"querying the fence devices ({done} of {total})")

        async with self.store.busy("querying the fence devices"):
            names = names_from_conf(self.state.conf, self.state.cluster.nodes)
            members = () if self.state.ring is None else self.state.ring.members
            matrix = await query_configured_devices(await self.shells.open(), names, show_progress)
            self.store.update(power=PowerCheck(matrix, time.time(), members))
            return matrix

    async def findings(self, known_codes: Collection[str] = ()) -> tuple[Finding, ...]:
        """Return the findings of the matrix, except those with `known_codes`. A failed query becomes a finding."""
        try:
            matrix = await self.matrix()
        except (CorotuiError, ExceptionGroup) as error:
            if not is_known_error(error):
                raise
            return (not_queried(known_errors(error)[0].what),)
        return tuple(finding for finding in power_findings(matrix) if finding.code not in known_codes)
