"""The request to add or remove the quorum device."""

from enum import StrEnum

from corotui.classes import dataclass
from corotui.cluster.model import Cluster, Node
from corotui.errors import RefusedError, UsageError


@dataclass(frozen=True, slots=True)
class DeviceRequest:
    """A request to add or remove the quorum device."""

    host: Node | None = None
    """The qnetd host to add, or None to remove the device."""
    algorithm: Algorithm | None = None
    """The qnetd voting algorithm, or None to choose one based on the number of nodes."""
    is_resumed: bool = False
    """True for the rest of an interrupted addition, whose algorithm the operator has already accepted."""


class Algorithm(StrEnum):
    """The qnetd voting algorithms (corosync-qdevice(8), MODEL NET ALGORITHMS)."""

    FFSPLIT = "ffsplit"
    """The quorum device gives its one vote to the larger partition, or to the half that the tie breaker selects."""
    LMS = "lms"
    """The quorum device has one vote fewer than there are nodes, so the last node that reaches qnetd keeps quorum."""


class AlgorithmNeededError(RefusedError):
    """`algorithm` lowers the number of tolerated failures, so the operator has to choose it."""

    def __init__(self, what: str, algorithm: Algorithm, *, next_step: str, codes: tuple[str, ...]) -> None:
        super().__init__(what, next_step=next_step, codes=codes)
        self.algorithm = algorithm


def require_outside(host: Node, cluster: Cluster) -> None:
    """Raise UsageError if the qnetd host has the name or address of a cluster node."""
    if any({host.host, host.name} & {node.host, node.name} for node in cluster.nodes):
        raise UsageError(f"{host.host} is a node of this cluster, but qnetd must run outside the cluster.", changed="")
