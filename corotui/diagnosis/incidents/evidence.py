"""The base of everything that an incident report claims."""

from enum import Enum, auto

from corotui.classes import dataclass
from corotui.cluster.extent import Extent
from corotui.cluster.short_names import comparable_name
from corotui.stack.logs.model import LogEvent


@dataclass(frozen=True, slots=True)
class Silence:
    """A period in which a node's log would have shown the opposite of a statement, and does not.

    `LogCoverage` creates these values.
    """

    node: str
    start: float
    end: float


@dataclass(frozen=True, slots=True, kw_only=True)
class Statement:
    """A claim with the lines that show it. A claim that something did not happen also needs silences."""

    evidence: tuple[LogEvent, ...]
    silences: tuple[Silence, ...] = ()

    def __post_init__(self) -> None:
        if not self.evidence:
            raise ValueError(f"{type(self).__name__} has no evidence")
        if self.is_negative and not self.silences:
            raise ValueError(f"{type(self).__name__} has no log that would have shown the opposite")

    @property
    def is_negative(self) -> bool:
        """True if the statement says that something did not happen."""
        return False


class DamageKind(Enum):
    """What does not work. The comments give the subjects of the extent."""

    MEMBERSHIP = auto()  # nodes, as `comparable_name` returns them
    PACEMAKER = auto()  # the same
    SERVICE = auto()  # resources
    INSTANCE = auto()  # pairs of a resource and a node, as `instance_subject` returns them


@dataclass(frozen=True, slots=True)
class Damage:
    """Something that an incident has broken or that is broken now, and for how long."""

    kind: DamageKind
    extent: Extent


def instance_subject(resource: str, node: str) -> str:
    return f"{resource} {comparable_name(node)}"
