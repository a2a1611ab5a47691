"""The base of everything that an incident report claims."""

from __future__ import annotations

from corotui.classes import dataclass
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
