"""A logged message that may explain a failure. `status` needs these types, but not the parsers that make them."""

from dataclasses import field
from enum import IntEnum
from typing import Final

from corotui.classes import dataclass
lazy from corotui.logs.formats import ParsedLine

KERNEL_LOG: Final = "kernel log"
JUST_BEFORE: Final = 60.0
"""The seconds before a failure in which a line is likely to belong to it. Older lines often have other causes."""


class Gravity(IntEnum):
    """How likely a message is to state the cause of a failure."""

    NONE = 0
    AFTERMATH = 1
    """It reports that something failed, but not why."""
    WARNING = 2
    ERROR = 3
    FATAL = 4
    """A fatal error, or any error that names what the operating system refused."""


@dataclass(frozen=True, slots=True)
class Quote:
    """A message that may explain a failure."""

    text: str
    source: str
    """The word "journal", KERNEL_LOG, or the path of a log file."""
    gravity: Gravity
    line: "ParsedLine | None" = field(default=None, compare=False)
    """The journal line that contains the message."""
