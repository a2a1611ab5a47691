"""Why the guard refuses a step. None, and never an empty text, means that the step is allowed."""

from enum import Enum, auto

from corotui.classes import dataclass


class Ground(Enum):
    """The kind of an obstacle."""

    UNREAD = auto()
    """A query that the decision needs has failed."""
    HARM = auto()
    """The step would cause a harm that the operator has not accepted."""
    CHANGED = auto()
    """The cluster is no longer the one that was planned for."""
    NOT_READY = auto()
    DATA = auto()
    """The data of a database would get its node fenced."""
    QUORUM = auto()


@dataclass(frozen=True, slots=True)
class StepObstacle:
    ground: Ground
    reason: str
    """A clause that follows "because"."""
