"""The Logs screen: the lines of all nodes about the row that was selected on another screen."""

import asyncio
from collections.abc import Callable, Sequence
from contextlib import aclosing
from dataclasses import replace
from enum import StrEnum
from functools import partial
from math import floor

from textual.widget import Widget
from textual.widgets import Tab, Tabs

from corotui.cluster.extent import lasting
from corotui.cluster.phrasing import format_clock
from corotui.console.activity_log import render_meaning
from corotui.console.dialogs.base import Sheet
from corotui.console.keys import KeyBinding, do_nothing
from corotui.console.looking import shell_key
from corotui.console.panes.cluster import ClusterPane
from corotui.console.session import Session
from corotui.diagnosis.log_context.focus import LogFocus
from corotui.diagnosis.log_context.result import LogExcerpt
from corotui.diagnosis.log_context.text import describe_meaning, describe_omissions
from corotui.logs.model import LogLine
from corotui.monitor.journal_stream import MergedLog
from corotui.views.layout import RenderContext, Row, sections
from corotui.views.logs import is_of_cluster, render_merged, render_new_lines
from corotui.workflow.state import WorkflowState

_NEW_EVERY = 20.0  # seconds between two comparisons, each of which reads the earlier lines again
_ALL_EVERY = 3.0  # seconds between two queries for further lines
_OVERLAP = 3.0  # seconds that are read again, because a line reaches its log a little late
_MAX_LINES = 6000
_WATCH = "log-context"
_DETAILS_WIDTH = 50
_MIN_LINES_WIDTH = 105  # cells that the details must leave for the lines


class Lines(StrEnum):
    """Which lines are shown, in the order in which the key switches."""

    NEW = "new"
    ALL = "all"
    CLUSTER = "cluster"
    NODE = "own"
    """The cluster's lines of a healthy node. A fault is best read from all sides."""


_TAB_LABELS = {
    Lines.NEW: "New lines",
    Lines.ALL: "All lines",
    Lines.CLUSTER: "Corosync and Pacemaker",
    Lines.NODE: "This node only",
}


class _LinesTab(Tab):
    """Reports only a click. `Tabs` also reports the tab that it activates when it is mounted."""

    def __init__(self, lines: Lines, choose: Callable[[Lines], object]) -> None:
        super().__init__(_TAB_LABELS[lines], id=lines.value)
        self._choose = partial(choose, lines)

    def on_click(self) -> None:
        self._choose()


def follow_cluster_log(console: Session) -> None:
    """Keep `console.logged` current, from now on."""

    async def follow() -> None:
        log = MergedLog()
        async with aclosing(console.workflow.ring.logged_lines()) as lines:
            async for line in lines:
                log.add(line)
                console.logged = log.lines
                console.request_frame()

    console.background.start_watch("logs", follow)


def _render_line(line: LogLine, context: RenderContext) -> list[Row]:
    """Return a log line in full. A line of the cluster's daemons has an explanation."""
    if not is_of_cluster(line):
        return sections(context.text(line.text), context.note(f"Logged by {line.program}."))
    meaning = render_meaning(line.text, context) or context.note("No explanation is available.")
    return sections(context.text(line.text), meaning)


def _line_title(line: LogLine) -> str:
    return f"{line.node} at {format_clock(line.at)}"


def show_line(console: Session, line: LogLine) -> None:
    """Show a log line in a dialog."""
    console.open_dialog(Sheet(_line_title(line), partial(_render_line, line)))


class LogsPane(ClusterPane):
    """Shows the logs of `Session.log_focus`. It queries the nodes only while it is shown."""

    DEFAULT_CSS = """
    LogsPane Tabs { height: 1; padding-left: 1; }
    LogsPane Underline { display: none; }
    LogsPane Tab { margin-right: 1; color: $foreground; background: $button; }
    LogsPane Tab.-active { color: $background; background: $primary; text-style: bold; }
    LogsPane Tab.-active:ansi { color: $primary; background: ansi_default; text-style: bold reverse; }
    """

    heading = "Logs"

    def __init__(self, console: Session) -> None:
        super().__init__(console)
        self._focus = LogFocus("")
        self._lines = Lines.NEW
        self._excerpts: dict[Lines, LogExcerpt] = {}
        self._wanted_at: float | None = None
        """The time of the line that gets the cursor once the lines have arrived."""
        self._page: tuple[object, int, Sequence[Row]] = (None, 0, ())
        self._tabs = Tabs(*(_LinesTab(lines, self._switch) for lines in Lines))
        self._tabs.can_focus = False

    def panel_parts(self) -> Sequence[Widget]:
        return self._tabs, self.row_list

    def _switch(self, lines: Lines) -> None:
        self._show(lines, self._focus.at)
        self.console.render_now()

    @property
    def is_split(self) -> bool:
        return self.last_size.width >= _MIN_LINES_WIDTH + _DETAILS_WIDTH

    @property
    def side_width(self) -> int:
        return _DETAILS_WIDTH if self.is_split else 0

    def details_title(self) -> str:
        return _line_title(self.selected) if isinstance(self.selected, LogLine) else "Line"

    def render_details(self, state: WorkflowState, context: RenderContext) -> Sequence[Row]:
        return _render_line(self.selected, context) if isinstance(self.selected, LogLine) else ()

    def activate(self) -> None:
        super().activate()
        self._focus = replace(self.console.log_focus or LogFocus("the cluster"), is_narrow=False)
        self._excerpts = {}
        self.row_list.set_filter("")
        first = self._choices[-1] if self._is_calm else Lines.NEW
        self._show(first, self._focus.at)

    @property
    def _is_calm(self) -> bool:
        """True for nodes or a cluster without a fault."""
        return self._focus.at is None and not self._focus.resources

    @property
    def _choices(self) -> list[Lines]:
        is_one_node = self._is_calm and len(self._focus.nodes) == 1
        return [lines for lines in Lines if lines is not Lines.NODE or is_one_node]

    def _show(self, lines: Lines, at: float | None) -> None:
        self._lines = lines
        self._wanted_at = at
        self.row_list.set_rows([])
        self.row_list.follows = at is None  # without a moment, the latest line matters
        self.console.background.cancel_watch(_WATCH)
        if lines in (Lines.CLUSTER, Lines.NODE):
            follow_cluster_log(self.console)
        else:
            self.console.background.start_watch(_WATCH, self._follow_new if lines is Lines.NEW else self._follow_all)

    def title(self) -> str:
        return f"Logs of {self._focus.title}: {self._lines} lines"

    def summary(self, state: WorkflowState) -> str:
        excerpt = self._excerpts.get(self._lines)
        if excerpt is None:
            return "" if self._lines is Lines.NODE else "all nodes"
        count = f"{excerpt.total:,}" if self._lines is Lines.ALL else f"{len(excerpt.lines)} of {excerpt.total:,}"
        until = "now" if self._is_following else format_clock(excerpt.period.until)
        nodes = " of all nodes" if Lines.NODE in self._choices else ""
        return f"{count} lines{nodes}, {format_clock(excerpt.period.since)} to {until}"

    @property
    def _is_following(self) -> bool:
        return self._focus.is_current(self.style_context.now())

    def render_rows(self, state: WorkflowState, context: RenderContext) -> Sequence[Row]:
        if self._lines in (Lines.CLUSTER, Lines.NODE):
            lines = self.console.logged
            if self._lines is Lines.NODE:
                lines = [line for line in lines if line.node in self._focus.nodes]
            rows = render_merged(lines, self._focus, context)
            return rows or context.note("The journal has no corosync messages yet.")
        excerpt = self._excerpts.get(self._lines)
        if excerpt is None:
            return context.text("Reading the logs of all nodes.")
        if self._page[0] is not excerpt or self._page[1] != context.width:  # it can have thousands of rows
            self._page = (excerpt, context.width, self._render_excerpt(excerpt, context))
        return self._page[2]

    def _render_excerpt(self, excerpt: LogExcerpt, context: RenderContext) -> list[Row]:
        omissions = context.text(*describe_omissions(excerpt.omissions), style="needs")
        if self._lines is Lines.ALL:
            lines = render_merged([item.line for item in excerpt.lines], self._focus, context)
            return sections(omissions, lines if excerpt.lines else context.text("No line was read for this period."))
        lines = render_new_lines(excerpt.lines, self._focus, context)
        if not excerpt.lines:
            lines = context.text("No line that was read is new.")
        return sections(omissions, lines, context.note(describe_meaning(excerpt)))

    def update_content(self) -> None:
        super().update_content()
        if self._tabs.is_mounted:
            self._tabs.active = self._lines.value
            self._tabs.query_one(f"#{Lines.NODE}").display = Lines.NODE in self._choices
        lines = [row.about for row in self.row_list.rows if isinstance(row.about, LogLine)]
        at = self._wanted_at
        if at is None or not lines:
            return
        self._wanted_at = None
        if self._lines is not Lines.NEW:
            self.call_after_refresh(self._center, min(lines, key=lambda line: abs(line.at - at)))

    def _center(self, line: LogLine) -> None:
        self.row_list.select(line)
        rows = [number for number, row in enumerate(self.row_list.rows) if row.about == line]
        if rows:
            self.row_list.show_from(rows[0] - self.row_list.size.height // 2)

    async def _follow_new(self) -> None:
        while self.display:
            self._excerpts[Lines.NEW] = await self.workflow.logs.new_lines(self._focus)
            self.console.request_frame()
            if not self._is_following:
                return
            await asyncio.sleep(_NEW_EVERY)

    async def _follow_all(self) -> None:
        excerpt = await self.workflow.logs.all_lines(self._focus, self._focus.period(self.style_context.now()))
        while True:
            self._excerpts[Lines.ALL] = excerpt
            self.console.request_frame()
            await asyncio.sleep(_ALL_EVERY)
            if not self.display or not self._is_following:
                return
            since = floor(excerpt.period.until - _OVERLAP)
            period = lasting(since, self.style_context.now())
            excerpt = _continued(excerpt, await self.workflow.logs.all_lines(replace(self._focus, at=None), period))

    def enter_key(self) -> KeyBinding:
        selected = self.selected
        if not isinstance(selected, LogLine):
            return KeyBinding("enter", "", do_nothing, disabled_reason="Select a line first.")
        if self._lines is Lines.NEW:
            about = "show all lines around the selected one"
            return KeyBinding("enter", "context", partial(self._show, Lines.ALL, selected.at), about)
        return KeyBinding("enter", "explain", partial(show_line, self.console, selected), "show the whole line")

    def key_bindings(self, state: WorkflowState) -> Sequence[KeyBinding]:
        order = self._choices
        following = order[(order.index(self._lines) + 1) % len(order)]
        about = "switch between the new lines, all lines, and those of corosync and Pacemaker"
        selected = self.selected
        nodes = [selected.node] if isinstance(selected, LogLine) else self._focus.nodes
        return (
            KeyBinding("escape", "back", self.console.close_logs),
            KeyBinding("c", following.value, partial(self._switch, following), about),
            shell_key(self.console, nodes),
        )


def _continued(excerpt: LogExcerpt, further: LogExcerpt) -> LogExcerpt:
    """Return the excerpt with the lines of a later period, which overlaps its end."""
    known = {item.line for item in excerpt.lines if item.line.at >= further.period.since}
    added = [item for item in further.lines if item.line not in known]
    lines = tuple(sorted((*excerpt.lines, *added), key=lambda item: item.line.at)[-_MAX_LINES:])
    since = lines[0].line.at if len(lines) == _MAX_LINES else excerpt.period.since
    omissions = tuple(dict.fromkeys((*excerpt.omissions, *further.omissions)))
    return LogExcerpt(excerpt.focus, lasting(since, further.period.until), lines, len(lines), omissions)
