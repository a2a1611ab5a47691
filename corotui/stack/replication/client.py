"""What each module of this package provides."""

from collections.abc import Callable, Mapping

from corotui.classes import dataclass
from corotui.cluster.phrasing import excerpt
from corotui.stack.pacemaker.replica import Replica, ReplicaSource

MAX_DELAY = 5.0
"""Seconds after which a silent instance is disconnected, and a slow one is behind."""
_MAX_ERROR = 200  # characters


@dataclass(frozen=True, slots=True)
class Reply:
    """The output of a query on one node, including its errors."""

    lines: tuple[str, ...] = ()
    exit_code: int | None = None
    """None if the query did not finish in time."""

    def as_unknown(self, node: str) -> Replica:
        """Return the answer if this reply from `node` cannot be used."""
        if self.exit_code is None:
            return Replica(detail=f"the query timed out on {node}")
        reason = excerpt(self.lines[0], _MAX_ERROR) if self.lines else f"exit status {self.exit_code}"
        return Replica(detail=f"the query failed on {node}: {reason}")


@dataclass(frozen=True, slots=True)
class ReplicationPeers:
    """The working replication connections of one instance."""

    peers: tuple[str, ...] = ()
    """The names of the nodes at their other ends, if the software knows them."""
    follows_primary: bool = False
    is_primary: bool = False


@dataclass(frozen=True, slots=True)
class Client:
    """How to query one kind of software. A query only reads, and runs no resource agent."""

    source: ReplicaSource
    script: str
    """Shell code that runs as root on each node with an instance. It must end within `$seconds`, by using `limit`."""
    variables: Callable[[Mapping[str, str]], Mapping[str, str]]
    """Derives the script's variables from the resource's parameters. They are neither logged nor exported."""
    evaluate: Callable[[str, str, Mapping[str, Reply]], Replica]
    """Returns the replica on the first node. The second is a primary, which is another node if there are several.

    The replies are by Pacemaker name. Both nodes have one, which may be a failure. Unexpected output may raise
    ValueError, LookupError or TypeError.
    """
    values: Callable[[Reply], Mapping[str, str]]
    """Returns the values that an operator would read, in the software's own words. It may raise the same errors."""
    blocks_writes: Callable[[Reply], bool] | None = None
    """Returns True if a primary's commits hang for lack of a standby. It may raise the same errors."""
    holds_commits: Callable[[Reply], bool] | None = None
    """Like `blocks_writes`, but for a commit that would begin now, so it needs no client that is writing."""
    connections: Callable[[Reply], ReplicationPeers] | None = None
    """Returns an instance's connections, which show that a missing node is alive. It may raise the same errors."""
