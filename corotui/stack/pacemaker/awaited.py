"""The operations and fencings that Pacemaker is waiting for. Pure."""

from typing import Final

from corotui.classes import dataclass
from corotui.stack.pacemaker.cib_timeouts import operation_timeout, total_fencing_timeout
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.status import Pacemaker

FENCING: Final = "fencing"


@dataclass(frozen=True, slots=True)
class AwaitedOperation:
    """An operation of a resource agent, or the fencing of a node. A repetition is equal to the first attempt."""

    task: str
    node: str
    resource: str = ""

    @property
    def text(self) -> str:
        """A phrase such as "the start operation of db on node2"."""
        if self.task == FENCING:
            return f"the fencing of {self.node}"
        return f"the {self.task} operation of {self.resource} on {self.node}"

    def timeout(self, cib: CibCopy) -> float:
        """Return the seconds that Pacemaker allows the operation."""
        if self.task == FENCING:
            return total_fencing_timeout(cib.config, self.node)
        return operation_timeout(cib, self.resource, self.task)


def running_operations(state: Pacemaker, cib: CibCopy) -> list[AwaitedOperation]:
    """Return the fencings and the operations that have not ended."""
    # A status that was derived from a copy of the CIB has no fence history.
    unclean = [node.name for node in state.nodes if node.unclean and state.fences and not state.maintenance]
    running = [AwaitedOperation(FENCING, name) for name in (*state.pending_fencing, *unclean)]
    online = state.online_names.union(cib.history.online)
    running += [
        AwaitedOperation(item.task, item.node, item.resource) for item in cib.history.pending if item.node in online
    ]
    return list(dict.fromkeys(running))
