"""What a query yields in place of a value. A union with these types makes mypy demand a decision about each case."""

from corotui.classes import dataclass


@dataclass(frozen=True, slots=True)
class Absent:
    """The query has worked, and the thing does not exist."""


@dataclass(frozen=True, slots=True)
class Unread:
    """The query has failed, so the thing may have any state. Reports store the field by name."""

    reason: str = ""
    """A clause, such as "the query timed out"."""
