"""Compares two copies of a PostgreSQL database, from their files. Every repair and start asks here. Pure."""

from enum import Enum, auto

from corotui.classes import dataclass
from corotui.stack.replication.lineage import find_divergence, lacks_wal
from corotui.stack.replication.stored import DataState, StoredData


class Standing(Enum):
    """How a copy stands to another one that is, or would be, the primary."""

    AHEAD = auto()
    """It has been promoted later, or has followed such a primary. It must never be replaced."""
    CAN_FOLLOW = auto()
    NEEDS_COPY = auto()
    UNKNOWN = auto()


@dataclass(frozen=True, slots=True)
class CopyComparison:
    standing: Standing
    reason: str = ""
    """A predicate for the copy, such as "has diverged from node2"."""
    lacks_wal: bool = False
    """True if the copy is merely too old to follow."""


def compare_copies(own: StoredData, primary: StoredData) -> CopyComparison:
    """Return how the files of a stopped instance stand to those of a primary."""
    if not own.lineage.timeline or not primary.lineage.timeline:
        return CopyComparison(Standing.UNKNOWN)
    # Each promotion begins a higher timeline.
    if own.lineage.timeline > primary.lineage.timeline:
        timelines = f"timeline {own.lineage.timeline} instead of {primary.lineage.timeline}"
        return CopyComparison(Standing.AHEAD, f"has newer data than the primary on {primary.node} ({timelines})")
    if own.state is DataState.CRASHED and own.is_primary:  # its control file does not show how far it has written
        return CopyComparison(Standing.NEEDS_COPY, f"has crashed as the primary, and {primary.node} has taken over")
    if own.is_locked:
        return CopyComparison(Standing.NEEDS_COPY, f"was a primary, and has left {own.database.lock_file}")
    if divergence := find_divergence(own.lineage, primary.lineage):
        return CopyComparison(Standing.NEEDS_COPY, f"has diverged from {primary.node} ({divergence})")
    if lacks_wal(own.lineage, primary.lineage):
        return CopyComparison(Standing.NEEDS_COPY, f"needs WAL that {primary.node} has removed", lacks_wal=True)
    return CopyComparison(Standing.CAN_FOLLOW)
