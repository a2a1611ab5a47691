"""How a change ended."""

from enum import StrEnum


class RolloutStatus(StrEnum):
    """How a rollout ended."""

    NOTHING = "nothing"
    """There was nothing to change."""
    DONE = "done"
    FAILED = "failed"
    """The new files are installed on the nodes, but the cluster is not healthy."""
    UNDONE = "undone"
    """The change failed and was rolled back on all nodes."""
    FORGOTTEN = "forgotten"
    """An interrupted change was abandoned without being finished or rolled back."""
    INTERRUPTED = "interrupted"
    """The change was stopped at a safe point."""
