"""The state that was read from Pacemaker."""

from collections.abc import Mapping
from dataclasses import replace

from corotui.classes import dataclass
from corotui.engine.predict.assumptions import Instance
from corotui.ssh.fanout import Shells
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.status import Pacemaker
from corotui.stack.replication.query import with_replication


@dataclass(frozen=True, slots=True)
class Sample:
    """One node's view of Pacemaker, while Pacemaker has a DC."""

    state: Pacemaker
    cib: CibCopy
    pacemaker_names: Mapping[str, str] = frozendict()
    """Pacemaker's name for each node in cluster.toml. Only the sample that a plan is based on has them."""

    async def with_replication(self, shells: Shells, names: Mapping[str, str]) -> Sample:
        """Return the sample with what the databases report. `names` has Pacemaker's name for each node."""
        return replace(self, state=await with_replication(self.state, self.cib, shells, names))

    def has_result(self, instance: Instance) -> bool:
        """True if Pacemaker has probed the resource on the node since it last started there."""
        resource, node = instance
        return resource in self.cib.history.probed.get(node, ())
