"""The state of the cluster that a plan relies on, and that its supervision compares the cluster with."""

from collections.abc import Mapping

from corotui.classes import dataclass
from corotui.stack.pacemaker.status import Pacemaker
from corotui.stack.replication.stored import Database

Instance = tuple[str, str]
"""A resource and the Pacemaker name of a node."""


@dataclass(frozen=True, slots=True)
class Assumptions:
    """What must stay true while a change runs, except on the nodes that the change has taken down."""

    members: tuple[str, ...] = ()
    """The members of the quorate partition."""
    keeps_quorum: bool = False
    pacemaker: Pacemaker | None = None
    """Pacemaker's state when the plan was made, or None if Pacemaker was stopped or its state was unknown."""
    pacemaker_names: Mapping[str, str] = frozendict()
    """Pacemaker's name for each node that was online in Pacemaker, by corotui's name."""
    fail_counts: Mapping[Instance, int] = frozendict()
    """The instances that had failed before, with their fail counts."""
    expected_failures: frozenset[Instance] = frozenset()
    """The instances whose failure the plan has announced."""
    stale: tuple[Instance, ...] = ()
    """The instances that Pacemaker must probe before the plan ends a maintenance mode, in this order."""
    interrupted: frozenset[str] = frozenset()
    """The resources that the plan may stop, move or demote."""
    has_exact_nodes: bool = True
    """False if resources may also move in ways that the plan could not predict."""
    resets: frozenset[str] = frozenset()
    """The nodes that the plan expects to be reset or fenced, by corotui's name."""
    stopped_names: Mapping[str, str] = frozendict()
    """Like `pacemaker_names`, for the other nodes of the CIB."""
    databases: tuple[Database, ...] = ()
    """The databases whose files decide whether Pacemaker can start on a node."""

    @property
    def all_names(self) -> dict[str, str]:
        return {**self.stopped_names, **self.pacemaker_names}

    def own_name(self, pacemaker_name: str) -> str:
        """Return corotui's name for a Pacemaker node, or Pacemaker's name if corotui has none."""
        for own, name in self.all_names.items():
            if name == pacemaker_name:
                return own
        return pacemaker_name


NO_ASSUMPTIONS = Assumptions()
