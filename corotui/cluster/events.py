"""Events that work reports while it runs: the console shows them, `--json` prints them, a line each."""

from __future__ import annotations

import re
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from enum import StrEnum

from corotui.cluster.dataclass_json import encode
from corotui.cluster.finding import Finding


class Purpose(StrEnum):
    """Why a command runs on a node. It decides what of the command the operator's log shows."""

    WORK = "work"
    """The default: the log shows the command, and the script that `sh -s` reads."""
    POLL = "poll"
    """The same question again and again, about once a second. It stays out of the log, where it would hide the rest."""
    SECRET = "secret"  # noqa: S105 - a kind of command
    """Input or output is a secret: neither reaches a report, the log or an exception."""


class ProgressState(StrEnum):
    """State of a step, of a whole run or on one node."""

    TODO = "todo"
    RUNNING = "running"
    DONE = "done"
    SKIPPED = "skipped"  # nothing to do
    WAITING = "waiting"  # waits for something that `detail` names
    FAILED = "failed"


class Connection(StrEnum):
    """State of the connection to a node."""

    UNKNOWN = "unknown"  # not opened yet
    CONNECTING = "connecting"
    CONNECTED = "connected"
    FAILED = "failed"  # could not be opened
    LOST = "lost"  # was open and ended by itself

    @property
    def is_down(self) -> bool:
        """Whether it could not be opened or was lost."""
        return self in (Connection.FAILED, Connection.LOST)


@dataclass(frozen=True, slots=True, kw_only=True)
class _Happened:
    """What all events have."""

    at: float = field(default_factory=time.time)
    """When it happened, in Unix seconds by this machine's clock."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CommandStarted(_Happened):
    """A command starts on a node."""

    node: str
    """Name of the node."""
    command: str
    """The command as the operator's log shows it."""
    run: int
    """Number of this execution of the command; its output and its end carry the same number."""
    script: str = ""
    """What `sh -s` reads on the node; "" for other commands and where the script holds a secret."""
    purpose: Purpose = Purpose.WORK
    """Why it runs."""
    merge_key: str = ""
    """Equal for the same command on several nodes, though each has a random word of its own; "" where unknown."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CommandOutput(_Happened):
    """A line that a streaming command printed, without control characters."""

    node: str
    """Name of the node."""
    run: int
    """Number of the run, as in CommandStarted."""
    text: str
    """The line."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CommandEnded(_Happened):
    """A command ended on a node, by itself or not."""

    node: str
    """Name of the node."""
    command: str
    """The command as the operator's log shows it."""
    run: int
    """Number of the run, as in CommandStarted."""
    exit_code: int | None
    """None where it was interrupted: a time limit, a lost connection, a signal."""
    seconds: float
    """How long it ran, in seconds."""
    error: str = ""
    """Why it was interrupted, "" where it ended by itself."""
    purpose: Purpose = Purpose.WORK
    """Why it ran."""


@dataclass(frozen=True, slots=True, kw_only=True)
class StepChanged(_Happened):
    """A step of some work changed its state."""

    step: str
    """Name of the step: "stage", "test", "commit", "start", "ring", "fix" ..."""
    state: ProgressState
    """The new state."""
    node: str | None = None
    """Name of the node, None for the step as a whole."""
    detail: str = ""
    """What is waited for, or what went wrong."""
    limit: float | None = None
    """Seconds that the step may last, None without a limit."""


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeState(_Happened):
    """The connection to a node changed its state."""

    node: str
    """Name of the node."""
    state: Connection
    """The new state of the connection."""
    detail: str = ""
    """The sentence of the error, "" without one."""


@dataclass(frozen=True, slots=True, kw_only=True)
class FindingRaised(_Happened):
    """A check has a finding."""

    finding: Finding
    """The finding."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Note(_Happened):
    """A sentence for the operator."""

    text: str
    """The sentence."""
    node: str | None = None
    """Name of the node concerned, None for none in particular."""


Event = CommandStarted | CommandOutput | CommandEnded | StepChanged | NodeState | FindingRaised | Note
EventSink = Callable[[Event], None]
"""Takes events as they happen."""


def ignore_event(event: Event) -> None:
    """An EventSink that drops all events."""


def to_json(event: Event) -> dict[str, object]:
    """The event as a JSON object: `{"event": "command-started", ...}`, its kind in kebab-case, then its fields."""
    kind = re.sub("(?<!^)(?=[A-Z])", "-", type(event).__name__).lower()
    finding = {"finding": event.finding.to_json()} if isinstance(event, FindingRaised) else {}
    return {"event": kind, **encode(event), **finding}
