"""Assign the scheduler's log lines to its transitions. Pure."""

from collections import defaultdict
from collections.abc import Iterable

from corotui.classes import dataclass
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent

_ONE_RUN = 5.0  # seconds from the scheduler's first line about a transition to its last


@dataclass(frozen=True, slots=True)
class SavedInput:
    """The input of a transition."""

    used: LogEvent
    """The line of the transition, whose `detail` is the path."""
    saved: LogEvent
    """The line of the transition that wrote the file. If only time has passed, the scheduler writes no new one."""


@dataclass(frozen=True, slots=True)
class LoggedTransition:
    """One run of the scheduler."""

    input: SavedInput
    earlier: tuple[SavedInput, ...]
    """The last input before the cluster was idle, and the previous input."""
    lines: tuple[LogEvent, ...]


def first_transitions(events: Iterable[LogEvent]) -> dict[LogEvent, LoggedTransition]:
    """Return, for each line about an action, the transition that first planned it. An aborted one is planned again."""
    found = {}
    pending: dict[str, list[LogEvent]] = defaultdict(list)
    planned: dict[tuple[str, str], LoggedTransition] = {}
    previous: SavedInput | None = None
    settled: SavedInput | None = None
    for event in events:
        if event.kind in (LogKind.RESOURCE_ACTION, LogKind.SCHEDULER_NOTE):
            pending[event.node].append(event)
        elif event.kind is LogKind.CLUSTER_IDLE:
            settled = previous
            planned = {}
        elif event.kind is LogKind.OPERATION_RESULT and event.action in ("start", "promote"):
            planned.pop((event.resource, event.target), None)
        elif event.kind is LogKind.TRANSITION:
            current = SavedInput(event, event)
            if previous is not None and (previous.used.node, previous.used.detail) == (event.node, event.detail):
                current = SavedInput(event, previous.saved)
            lines = tuple(line for line in pending.pop(event.node, ()) if event.at - line.at <= _ONE_RUN)
            transition = LoggedTransition(current, tuple(dict.fromkeys(filter(None, (settled, previous)))), lines)
            for line in lines:
                found[line] = planned.get((line.resource, line.target), transition)
            planned = {(line.resource, line.target): found[line] for line in lines if line.action != "promote"}
            previous = current
    return found
