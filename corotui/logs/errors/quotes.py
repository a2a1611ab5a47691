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


class Voice(IntEnum):
    """Who has logged a message about a failure. Of equally severe messages, that of the earlier voice is better."""

    PROGRAM = 0
    """The program that has failed, in its own log file or in the journal."""
    AGENT = 1
    AGENT_OUTPUT = 2
    """What an agent has printed. It also has noise, unlike what the agent chose to log."""
    SYSTEMD = 3
    KERNEL = 4


@dataclass(frozen=True, slots=True)
class Quote:
    """A message that may explain a failure."""

    text: str
    source: str
    """The word "journal", KERNEL_LOG, or the path of a log file."""
    gravity: Gravity
    line: "ParsedLine | None" = field(default=None, compare=False)
    """The journal line that contains the message."""
    voice: Voice = field(default=Voice.PROGRAM, compare=False)
    is_old: bool = field(default=False, compare=False)
    """True if it was logged more than `JUST_BEFORE` seconds before the failure."""
