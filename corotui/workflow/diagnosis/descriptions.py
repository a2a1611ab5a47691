"""Reads what a service is, for its details."""

from collections.abc import Mapping, Sequence

from corotui.classes import dataclass
from corotui.cluster.reading import Unread
from corotui.diagnosis.description.query import Description, describe, own_names, placement_of
from corotui.errors import WorkError
from corotui.monitor.model import Ring
from corotui.ssh.fanout import Shells
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.query import fetch_cib
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.replication.query import query_values
from corotui.workflow.node_shells import NodeShells
from corotui.workflow.operations import Operations


@dataclass
class Descriptions(Operations):
    """These queries are no operations, so they can run during a change. They raise the errors of `fetch_cib`."""

    shells: NodeShells

    async def describe(self, resources: Sequence[Resource]) -> Description:
        ring, shells, cib = await self._present()
        return await describe(shells, cib, resources, placement_of(ring, resources))

    async def replication_values(self, resource: Resource) -> Mapping[str, Mapping[str, str] | Unread]:
        """Return what the software of each instance reports, by node."""
        ring, shells, cib = await self._present()
        return await query_values(resource, cib, shells, own_names(ring))

    async def _present(self) -> tuple[Ring, Shells, CibCopy]:
        ring = self.state.ring
        if ring is None or ring.pacemaker is None:
            raise WorkError("No node has reported the state of Pacemaker.", changed="")
        shells = await self.shells.connected()
        return ring, shells, await fetch_cib(shells.shell(ring.pacemaker.asked), live_only=True)
