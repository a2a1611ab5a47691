"""The activity log below the current step: the commands that ran, their nodes and their results.

The same command on several nodes is shown as one entry.
"""

from collections.abc import Sequence
from dataclasses import field, replace
from functools import partial
from math import inf
from typing import Literal

from corotui.classes import dataclass
from corotui.cluster.events import (
    CANCELLED,
    CommandEnded,
    CommandOutput,
    CommandStarted,
    Event,
    NodeState,
    Note,
    ProgressState,
    StepChanged,
)
from corotui.cluster.phrasing import format_age, format_clock, format_duration, format_list, format_node_names
from corotui.cluster.text import lines_of
from corotui.console.widgets import RowList
from corotui.views.layout import LazyRow, RenderContext, Row, StyledLine, faint, mark, sections, spread
lazy from corotui.logs.messages.explain import explain_with_codes

CAPACITY = 2000  # entries kept; the oldest output is dropped first
SCRIPT_CAPACITY = 2_000_000  # characters; each automatic diagnosis adds scripts of many kilobytes
_MERGE_WINDOW = 1.0  # seconds within which the same command on another node joins an entry
_MERGE_DEPTH = 24  # number of recent entries that are candidates for merging

_SCRIPTS = {
    "action-errors": "read the errors of a failed action on",
    "activity": "read the jobs of",
    "basics": "collected facts from",
    "evidence": "collected evidence from",
    "facts": "collected facts from",
    "fencing": "read the fencing setup on",
    "fetch-cib": "read the CIB on",
    "gap": "read earlier events from",
    "logs": "read the logs of",
    "pacemaker": "read the resource state on",
    "proxmox-ha": "read the HA status on",
    "ring": "read the cluster state on",
    "ring-log": "read corosync's log on",
    "routes": "read the routes on",
    "scheduler": "calculated the scores on",
    "snapshot": "compared the plan with",
}
"""Maps the name of a read-only script to the summary that the log shows for it. Enter shows the full script."""

EntryKind = Literal["command", "output", "note", "bad"]


@dataclass(slots=True, eq=False)
class LogEntry:
    """A command on one or more nodes, a line of its output, or a message."""

    kind: EntryKind
    """The type of the log entry. The type "bad" marks a message about a failure."""
    timestamp: float
    """The Unix time at which the command started or the message was logged."""
    text: str
    """The one-line text that the log shows."""
    nodes: tuple[str, ...] = ()
    """The names of the affected nodes. Empty for the local machine."""
    running: set[tuple[str, int]] = field(default_factory=set)
    """A (node, run number) pair for each node on which the command is still running."""
    seconds: float | None = None
    """The command's longest duration on any node in seconds, or None if it has not finished on any node."""
    failures: dict[str, str] = field(default_factory=dict)
    """A description of the failure for each node on which the command failed, by node name."""
    full_command: str = ""
    """The command with its script, ready to be pasted into a shell. Empty once many newer scripts have followed."""
    merge_key: str = ""
    """An identifier that is equal for the same command on different nodes, so that their log entries can be merged."""
    is_summary: bool = False
    """True if `text` summarizes a script instead of quoting the command."""

    @property
    def failed(self) -> str:
        """A description of the command's failures, or "" if there are none.

        The nodes are listed unless all of them failed in the same way.
        """
        nodes_by_outcome: dict[str, list[str]] = {}
        for node, outcome in self.failures.items():
            nodes_by_outcome.setdefault(outcome, []).append(node)
        if len(nodes_by_outcome) == 1 and len(self.failures) == len(self.nodes):
            return next(iter(nodes_by_outcome))
        return "; ".join(f"{format_list(nodes, most=3)} {outcome}" for outcome, nodes in nodes_by_outcome.items())


def summarize_command(command: str) -> str:
    """Return the first line of a command, followed by the number of remaining lines."""
    first, *more = [line for line in lines_of(command.strip()) if line.strip()] or [""]
    return f"{first[:500]}  (+{len(more)} lines)" if more else first[:2000]


def command_with_script(command: str, script: str) -> str:
    """Return a shell command that passes the script on stdin as a here-document."""
    if not script:
        return command
    end = "END"
    while end in script:
        end += "_"
    return f"{command} <<'{end}'\n{script.rstrip()}\n{end}"


class ActivityLog:
    """Converts workflow events into log entries, and keeps only the most recent entries."""

    def __init__(self) -> None:
        self.version = 0
        """Rises with every change of the entries."""
        self.entries: list[LogEntry] = []
        self._running: dict[tuple[str, int], LogEntry] = {}

    def add_event(self, event: Event) -> None:
        """Add an event to the log.

        This method must be fast, because it is called for every line that a build prints.
        """
        self.version += 1
        match event:
            case CommandStarted():
                self._command_started(event)
            case CommandOutput(node=node, text=text, at=at):
                self.append(LogEntry("output", at, text, (node,)))
            case CommandEnded():
                self._command_ended(event)
            case Note(text=text, node=node, at=at):
                self.append(LogEntry("bad" if event.is_warning else "note", at, text, (node,) if node else ()))
            case NodeState(node=node, state=state, detail=detail, at=at):
                kind: EntryKind = "bad" if state.is_down else "note"
                text = f"{state.value}: {detail}" if detail else state.value
                if not self._merge_into_recent(kind, text, node, at):
                    self.append(LogEntry(kind, at, text, (node,)))
            case StepChanged(state=ProgressState.FAILED, step=step, detail=detail, node=node, at=at):
                text = f"{step} failed: {detail}" if detail else f"{step} failed"
                self.append(LogEntry("bad", at, text, (node,) if node else ()))

    @property
    def has_running(self) -> bool:
        return bool(self._running)

    @property
    def latest_output(self) -> list[LogEntry]:
        """The last line that a running command has printed, if any."""
        outputs = [entry for entry in self.entries[-_MERGE_DEPTH:] if entry.kind == "output"]
        started = min((entry.timestamp for entry in self._running.values() if not entry.is_summary), default=inf)
        return [entry for entry in outputs[-1:] if entry.timestamp >= started]

    def append(self, entry: LogEntry) -> None:
        """Add an entry, and drop the oldest entries if the log is full."""
        self.version += 1
        self.entries.append(entry)
        if len(self.entries) <= CAPACITY:
            return
        # Output is dropped first, so that the commands stay readable when a build prints thousands of lines.
        drop_count = CAPACITY // 4
        outputs = [index for index, old in enumerate(self.entries[:-1]) if old.kind == "output"][:drop_count]
        dropped = frozenset(outputs or range(drop_count))
        self.entries = [old for index, old in enumerate(self.entries) if index not in dropped]

    def _command_started(self, event: CommandStarted) -> None:
        run = (event.node, event.run)
        full_command = command_with_script(event.command, event.script)
        merge_key = event.merge_key or full_command
        entry = self._merge_into_recent("command", merge_key, event.node, event.at)
        if entry is None:
            name = event.command.rpartition("sh -s ")[2].partition(" ")[0]
            summary = _SCRIPTS.get(name, "") if "sh -s " in event.command else ""
            text = summary
            if not text:
                text = "$ " + summarize_command(event.command)
                text += f"  (+{len(lines_of(event.script))} lines)" if event.script else ""
            entry = LogEntry("command", event.at, text, (event.node,), full_command=full_command, merge_key=merge_key)
            entry.is_summary = bool(summary)
            self.append(entry)
            self._forget_old_scripts()
        entry.running.add(run)
        self._running[run] = entry

    def _forget_old_scripts(self) -> None:
        """Keep only the newest scripts. The one-line text of an older command stays."""
        size = 0
        for entry in reversed(self.entries):
            if size > SCRIPT_CAPACITY:
                entry.full_command = ""
            size += len(entry.full_command)

    def _merge_into_recent(self, kind: EntryKind, merge_key: str, node: str, timestamp: float) -> LogEntry | None:
        """Add the node to a recent entry that shows the same command or text for other nodes.

        Return that entry, or None if there is none.
        """
        for entry in self.entries[: -_MERGE_DEPTH - 1 : -1]:
            if (
                entry.kind == kind
                and abs(timestamp - entry.timestamp) <= _MERGE_WINDOW
                and node not in entry.nodes
                and entry.nodes
                and (entry.merge_key or entry.text) == merge_key
            ):
                entry.nodes += (node,)
                return entry
        return None

    def _command_ended(self, event: CommandEnded) -> None:
        run = (event.node, event.run)
        entry = self._running.pop(run, None)
        if entry is None:
            return
        entry.running.discard(run)
        entry.seconds = max(entry.seconds or 0.0, event.seconds)
        if event.exit_code != 0 and not (entry.is_summary and event.error == CANCELLED):
            outcome = event.error or ("interrupted" if event.exit_code is None else f"returned {event.exit_code}")
            entry.failures[event.node] = outcome


# Rendering


def render_log(entries: Sequence[LogEntry], context: RenderContext, node_count: int) -> list[Row]:
    """Return a row for each log entry. `node_count` is the number of nodes in the cluster."""
    names = [format_node_names(entry.nodes, node_count) for entry in entries[-200:]]
    width = min(max([4, *map(len, names)]), 16)
    return [LazyRow(partial(_render_line, entry, context, node_count, width), entry) for entry in entries]


def _render_line(entry: LogEntry, context: RenderContext, node_count: int, name_width: int) -> StyledLine:
    names = format_node_names(entry.nodes, node_count)
    if entry.is_summary:
        names = f"{node_count} nodes" if names == "all" else names
        return StyledLine(faint(f"{entry.text} {names}  "), _render_outcome(entry, context))
    nodes = StyledLine(StyledLine(names).pad(name_width), "  ")
    if entry.kind == "command":
        return spread(StyledLine(nodes, entry.text), _render_outcome(entry, context), context.width)
    if entry.kind == "output":
        return StyledLine(nodes, "  ", (entry.text.expandtabs(4), "context"))
    first = mark("failed") if entry.kind == "bad" else ""
    clock = faint(format_clock(entry.timestamp))
    return spread(StyledLine(nodes, first, entry.text), clock, context.width)


def _render_outcome(entry: LogEntry, context: RenderContext) -> StyledLine:
    if entry.running:
        return StyledLine(mark("running"), (format_age(context.now - entry.timestamp), "accent"))
    if entry.failures:
        return StyledLine(mark("failed"), (entry.failed, "broken"))
    return faint(format_duration(entry.seconds or 0.0))


def render_entry_text(entry: LogEntry, context: RenderContext) -> list[Row]:
    """Return the full text of an entry: a command with its script, or a log line with its explanation."""
    width = context.width
    lines = [line.expandtabs(4) for line in lines_of(entry.full_command or entry.text)]
    pieces = [line[start : start + width] for line in lines for start in range(0, max(1, len(line)), width)]
    meaning = [] if entry.kind == "command" else render_meaning(entry.text, context)
    return sections([Row(StyledLine(piece)) for piece in pieces], meaning)


def render_meaning(text: str, context: RenderContext) -> list[Row]:
    """Return the explanation of a corosync log line. The result is empty if the message is unknown."""
    descriptions = [explanation.message.describe() for explanation in explain_with_codes(text)]
    return sections(*(context.note(*lines) for lines in descriptions))


_MIN_HEIGHT = 3  # lines of the log while it has the focus


class LogPane(RowList):
    """Shows the commands once it is opened. Until then, it has one line while a command prints something.

    The operator can also enlarge the log to half or nearly all of the screen.
    """

    follows = True
    _size_level = 0
    _shown: object = None

    @property
    def is_enlarged(self) -> bool:
        """True if the operator has enlarged the log."""
        return self._size_level > 0

    @property
    def is_open(self) -> bool:
        return self.is_enlarged or self.has_focus

    def cycle_size(self) -> None:
        """Switch the log to the next size: closed, half of the screen, or nearly all of it."""
        self._size_level = (self._size_level + 1) % 3

    def set_screen_height(self, height: int) -> None:
        """Set the height of the log for a screen of `height` lines."""
        small = max(_MIN_HEIGHT, (height - 12) // 4)
        lines = (small, max(small, height // 2), max(small, height - 8))[self._size_level]
        self.styles.height = max(1, min(lines, height - 5)) if self.is_open else min(1, len(self._all_rows))
        self.styles.scrollbar_size_vertical = 1 if self.is_enlarged else 0

    def on_resize(self) -> None:
        self.set_rows(self._all_rows)  # keep the last row visible

    def update_entries(self, activity_log: ActivityLog, node_count: int, *, with_output: bool = True) -> None:
        """Show the newest entries. `node_count` is the number of nodes in the cluster."""
        if self.display:
            context = self.style_context.render_context(self.content_width - (not self.is_enlarged))
            # Lazy rows are never equal, so each new list would be drawn again. Only a running command shows an age.
            now = context.now if activity_log.has_running else 0.0
            shown = (activity_log.version, replace(context, now=now), node_count, with_output, self.is_open)
            if shown == self._shown:
                return
            self._shown = shown
            entries = activity_log.entries
            if not self.is_open:
                entries = activity_log.latest_output if with_output else []
            self.set_rows(render_log(entries, context, node_count))
            self.set_screen_height(self.app.size.height)
