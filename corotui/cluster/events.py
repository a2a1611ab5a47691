"""Progress events of a running operation. The console displays them, and `--json` prints one per line."""

import re
import time
from collections.abc import Callable
from dataclasses import field
from enum import StrEnum
from typing import Final

from corotui.classes import dataclass
from corotui.cluster.dataclass_json import encode
from corotui.cluster.finding import Finding

CANCELLED: Final = "stopped by corotui"
"""The error of a command whose result was no longer needed."""


class Purpose(StrEnum):
    """Why a command runs on a node. This determines how much of the command appears in the activity log."""

    WORK = "work"
    """The default. The log shows the command and the script passed to `sh -s`."""
    POLL = "poll"
    """A query that is repeated about once a second. It is not logged, because it would flood the log."""
    SECRET = "secret"  # noqa: S105 - an enum value, not a password
    """The input or output is secret. Neither may appear in a report, the log or an exception."""


class ProgressState(StrEnum):
    """The state of a step, either overall or on one node."""

    TODO = "todo"
    RUNNING = "running"
    DONE = "done"
    SKIPPED = "skipped"  # nothing to do
    WAITING = "waiting"  # `detail` describes what the step is waiting for
    FAILED = "failed"


class Connection(StrEnum):
    """State of the connection to a node."""

    UNKNOWN = "unknown"  # not opened yet
    CONNECTING = "connecting"
    CONNECTED = "connected"
    FAILED = "failed"  # could not be opened
    LOST = "lost"  # was open and closed unexpectedly

    @property
    def is_down(self) -> bool:
        """True if the connection could not be opened or was lost."""
        return self in (Connection.FAILED, Connection.LOST)


@dataclass(frozen=True, slots=True, kw_only=True)
class _BaseEvent:
    """The fields common to all events."""

    at: float = field(default_factory=lambda: time.time())  # the lambda lets tests replace the clock
    """The time of the event as a Unix timestamp, from the local clock."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CommandStarted(_BaseEvent):
    """A command started on a node."""

    node: str
    command: str
    """The command as shown in the activity log."""
    run: int
    """The number that identifies this execution of the command.

    The matching CommandOutput and CommandEnded events have the same number.
    """
    script: str = ""
    """The script passed to `sh -s`. Empty for other commands, and if the script contains a secret."""
    purpose: Purpose = Purpose.WORK
    merge_key: str = ""
    """A key for grouping the runs of the same command on different nodes. Empty if unknown.

    The command text cannot be used for this, because it contains a different random token on each node.
    """


@dataclass(frozen=True, slots=True, kw_only=True)
class CommandOutput(_BaseEvent):
    """A line of output from a streaming command, without control characters."""

    node: str
    run: int
    """The number of the command execution, which equals `run` in the matching CommandStarted event."""
    text: str


@dataclass(frozen=True, slots=True, kw_only=True)
class CommandEnded(_BaseEvent):
    """A command finished or was interrupted."""

    node: str
    command: str
    """The command as shown in the activity log."""
    run: int
    """The number of the command execution, which equals `run` in the matching CommandStarted event."""
    exit_code: int | None
    """The exit code, or None if the command was interrupted by a timeout, a lost connection or a signal."""
    seconds: float
    """How long the command ran."""
    error: str = ""
    """Why the command was interrupted. Empty if it finished normally."""
    purpose: Purpose = Purpose.WORK


@dataclass(frozen=True, slots=True, kw_only=True)
class StepChanged(_BaseEvent):
    """The state of a step changed."""

    step: str
    """The name of the step, such as "stage", "test", "commit", "start", "ring" or "fix"."""
    state: ProgressState
    node: str | None = None
    """The node that the event applies to, or None if it applies to the step as a whole."""
    detail: str = ""
    """What the step is waiting for, or why it failed."""
    limit: float | None = None
    """The step's timeout in seconds, or None if it has none."""


@dataclass(frozen=True, slots=True, kw_only=True)
class StepAdvanced(_BaseEvent):
    """A running step has done a measured part of its work. It updates the workflow state, and is not printed."""

    step: str
    done: int
    """The bytes received, or the stages finished."""
    total: int
    """The amount at which the step is complete, or 0 if that is unknown."""
    node: str | None = None
    phase: str = ""
    """The name of the running stage."""


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeState(_BaseEvent):
    """The state of the connection to a node changed."""

    node: str
    state: Connection
    detail: str = ""
    """The message of the connection error, or "" if there was no error."""


@dataclass(frozen=True, slots=True, kw_only=True)
class FindingRaised(_BaseEvent):
    """A check reported a finding."""

    finding: Finding


@dataclass(frozen=True, slots=True, kw_only=True)
class Note(_BaseEvent):
    """A message for the operator."""

    text: str
    node: str | None = None
    """The node that the message is about, or None if it is not about a specific node."""
    is_warning: bool = False
    """True if the operator has to see the message immediately, such as the failure of a service during a change."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Waiting(_BaseEvent):
    """A change began to wait for something, or has stopped waiting."""

    what: str = ""
    """The words that follow "waiting for", or "" if the wait has ended."""
    limit: float | None = None
    """The timeout in seconds, or None if the wait has ended."""
    detail: str = ""
    """A clause that says why the wait is not over, or ""."""


Event = (
    CommandStarted
    | CommandOutput
    | CommandEnded
    | StepChanged
    | StepAdvanced
    | NodeState
    | FindingRaised
    | Note
    | Waiting
)
EventSink = Callable[[Event], None]
"""A callback that receives events as they occur."""


def ignore_event(event: Event) -> None:
    """Discard the event. This is the default EventSink."""


def to_json(event: Event) -> dict[str, object]:
    """Return the event as a JSON object with its type in kebab case and its fields: `{"event": "note", ...}`."""
    kind = re.sub("(?<!^)(?=[A-Z])", "-", type(event).__name__).lower()
    finding = {"finding": event.finding.to_json()} if isinstance(event, FindingRaised) else {}
    return {"event": kind, **encode(event), **finding}
