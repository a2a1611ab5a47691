"""The Ring screen: current and past membership, node logs, and the keys that restart, upgrade or extend the cluster."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Sequence
from contextlib import aclosing
from dataclasses import replace
from datetime import datetime
from functools import partial
from math import ceil, inf

from corotui.cluster.finding import Severity
from corotui.cluster.limits import MAX_LISTED
from corotui.cluster.phrasing import format_age, format_clock, format_count, format_datetime, format_duration
from corotui.console.activity_log import render_meaning
from corotui.console.dialogs.base import Sheet
from corotui.console.keys import KeyBinding, do_nothing
from corotui.console.panes.cluster import ClusterPane
from corotui.console.render.layout import (
    GLYPHS,
    SPARKS,
    LazyRow,
    Piece,
    RenderContext,
    Row,
    StyledLine,
    mark,
    sections,
)
from corotui.console.render.ring import (
    Run,
    as_planned,
    latency_text,
    render_events,
    render_history,
    render_ring,
    render_sparkline,
)
from corotui.console.render.table import Column, render_table
from corotui.console.session import Session
from corotui.directory.directory import Directory
from corotui.engine.record.journal import Journal
from corotui.monitor.history.store import (
    CELLS,
    METRIC_STEPS,
    LinkMetrics,
    Moment,
    TimeLine,
    load_link_metrics,
    load_moment,
)
from corotui.monitor.log import MergedLog
from corotui.monitor.model import LinkView, LoggedLine, NodeView, RingEvent
from corotui.monitor.ready import Need
from corotui.patterns import regex
from corotui.stack.messages import explain_line
from corotui.stack.pacemaker.status import Pacemaker
from corotui.workflow.state import Step, WorkflowState

_SPANS = {"10 min": 600.0, "hour": 3600.0, "day": 86400.0, "week": 7 * 86400.0}
"""The selectable time spans of the latency and loss graphs, in seconds."""
_FIGURES_EVERY = 10.0
"""Seconds between two refreshes of the latency and loss graphs."""
_WIDE = 100
"""Minimum page width for the full latency graph and the loss graph."""
_MEDIUM = 68
"""The minimum page width for a half-size latency graph.

Narrower pages get a quarter-size graph, so that all columns fit on an 80x24 terminal.
"""
_HIGH_LOSS = 50
"""The packet loss, in percent, at which a bar reaches its full height."""
_MAX_CHANGES = 3
"""The maximum number of events shown above a past cluster state. The event list further down shows all events."""
_NEAR = 15.0
"""Log lines within this many seconds of an event are shown with the event."""
_MAX_RUNS = 50
_RUNS_SINCE = 12 * 3600.0
"""The history shows at most `_MAX_RUNS` operations, none older than this many seconds."""
_SETTLE_TIME = 5.0
"""Events that occur up to this many seconds after an operation has ended are attributed to the operation."""
_LOG_PREFIX = regex(r"\s*(?:\[([A-Z]+) *\]|(crit|error|warning|notice|info|debug):) +")
"""The subsystem that corosync puts before a message, or the level that Pacemaker puts there."""
_LOUD_LEVELS = frozenset({"crit", "error", "warning"})
_SEVERITY_ORDER = (None, Severity.OK, Severity.INFO, Severity.WARNING, Severity.ERROR)


# The heading of a past state


def render_past(moment: Moment, context: RenderContext) -> list[Row]:
    """Return the rows that show the selected past time, and a one-day timeline with a marker at that time."""
    past = moment.past
    today = datetime.fromtimestamp(context.now).astimezone().date()
    then = datetime.fromtimestamp(past.at).astimezone().date()
    day = "" if then == today else f"{then.isoformat()} "
    text = f"HISTORY: {day}{format_clock(past.at)}, {context.ago(past.at)}. Esc returns to the present."
    rows = [Row(StyledLine(mark("old"), (text, "strong")))]
    if past.gap is not None:
        unseen = f"The cluster was not monitored then. The last known state is from {format_datetime(past.seen_at)}."
        rows += context.text(unseen, style="needs", first="  ")
    changes = [event for event in past.events if event.at == past.at]
    if changes:
        rows += [Row(row.line) for row in render_events(changes[-_MAX_CHANGES:], context)]
    return rows + _render_time_line(moment.line, past.at, context)


def _render_time_line(line: TimeLine, at: float, context: RenderContext) -> list[Row]:
    cells = max((count for count in (48, 96, 144) if count <= context.width), default=0)
    if not cells:
        return []
    joined = CELLS // cells
    marks = [max(line.marks[cell : cell + joined], key=_SEVERITY_ORDER.index) for cell in range(0, CELLS, joined)]
    here = line.cell_of(at, cells)
    label = format_clock(at)[:5]
    fits_right = here + len(label) + 2 <= cells
    pointer = " " * here + f"^ {label}" if fits_right else f"{label} ^".rjust(here + 1)
    ends = f"  24 h until {format_clock(line.began + 24 * 3600)[:5]}, {format_age(24 * 3600 / cells)} per cell"
    is_wide = context.width >= cells + len(ends)
    first = StyledLine(*map(_render_moment, marks), (ends if is_wide else "", "context"))
    return [Row(first), Row(StyledLine((pointer, "accent")))]


def _render_moment(severity: Severity | None) -> Piece:
    """Return the symbol for one cell of the timeline.

    The symbol shows the most severe event in the cell's period, or that nothing changed, or that the cluster was not
    monitored.
    """
    if severity is None:
        return " ", ""
    if severity is Severity.OK:
        return "─", "rule"
    return GLYPHS["up" if severity is Severity.INFO else severity]


# Node details and logs


def render_logs(lines: Sequence[LoggedLine], node: str, context: RenderContext) -> list[Row]:
    """Return the log lines of a node, newest first. If `node` is "", return the lines of all nodes."""
    rows: list[Row] = [
        LazyRow(partial(_render_line, line, has_name=not node), line)
        for line in reversed(lines)
        if node in ("", line.node)
    ]
    return rows or context.note("The journal has no corosync messages yet.")


def _render_line(line: LoggedLine, *, has_name: bool) -> StyledLine:
    """Return a log line with its message before its source. A message of a healthy cluster is dim."""
    known = explain_line(line.text)
    severity = known.message.severity if known is not None else "info"
    first = "  " if severity == "info" else mark(severity)
    clock = f"{format_clock(line.at)}.{int(line.at * 10) % 10}"
    prefix = _LOG_PREFIX.match(line.text)
    message = line.text[prefix.end() :] if prefix else line.text
    source = [line.program, *filter(None, prefix.groups() if prefix else ())]
    name = f"{line.node} " if has_name else ""
    is_notable = severity != "info" or not _LOUD_LEVELS.isdisjoint(source)
    text: Piece = (message, "" if is_notable else "context")
    return StyledLine((f"{clock} ", "context"), name, first, text, (f"  [{' '.join(source)}]", "context"))


def render_node(node: NodeView, figures: LinkMetrics, span: str, context: RenderContext) -> list[Row]:
    """Return a node's own view: its membership, links and counters.

    `figures` are the link statistics for the time span that is labeled `span`.
    """
    if not node.reachable or not node.running:
        return context.text(node.error or "corosync is not running on this node", style="broken")
    facts = (
        f"corosync {node.corosync_version}" if node.corosync_version else "",
        f"node id {node.node_id}" if node.node_id is not None else "",
        f"ring id {node.ring_id}" if node.ring_id else "",
        f"{format_count(len(node.members), 'member')}, {'quorum' if node.quorate else 'no quorum'}",
        f"{node.votes} of {node.total_votes} votes" if node.votes is not None else "",
    )
    table = _render_link_table(node, figures, span, context)
    return [*context.text("   ".join(filter(None, facts))), *table, *context.note(", ".join(_counters(node)))]


def _render_link_table(node: NodeView, figures: LinkMetrics, span: str, context: RenderContext) -> list[Row]:
    """Return a row for each link of a node, with links that are down first."""
    steps = _sparkline_width(context.width)
    stride = METRIC_STEPS // steps

    def samples(link: LinkView) -> Sequence[LinkView | None]:
        return figures.get((link.link, link.peer), ())[stride - 1 :: stride]

    span_heading = span.ljust(steps)
    columns: list[Column[LinkView]] = [
        Column("link", lambda link: link.link),
        Column("to", lambda link: link.peer),
        Column("state", _render_link_state),
        Column("latency", lambda link: latency_text(link.latency), right_aligned=True),
        Column(span_heading, lambda link: _latency_sparkline(samples(link))),
        Column(" loss", lambda link: "" if link.loss is None else f"{link.loss} %", right_aligned=True),
    ]
    if context.width >= _WIDE:
        columns.append(Column(span_heading, lambda link: "".join(map(_loss_bar, samples(link)))))
    columns.append(Column("mtu", lambda link: link.mtu, right_aligned=True))
    columns.append(Column("downs", lambda link: link.down_count, right_aligned=True))
    links = sorted(node.links, key=lambda link: (link.connected, link.link, link.peer))
    return render_table(columns, links[:MAX_LISTED], context)


def _sparkline_width(page_width: int) -> int:
    if page_width >= _WIDE:
        return METRIC_STEPS
    if page_width >= _MEDIUM:
        return METRIC_STEPS // 2
    return METRIC_STEPS // 4


def _render_link_state(link: LinkView) -> StyledLine:
    state = "up" if link.connected else "down"
    return StyledLine(mark(state), state)


def _latency_sparkline(samples: Sequence[LinkView | None]) -> StyledLine:
    """Return a bar for each sample, and a gap where no latency was measured."""
    latencies = [sample.latency if sample else None for sample in samples]
    measured = [latency for latency in latencies if latency is not None]
    bars = iter(render_sparkline(measured, len(latencies)))
    text = "".join(" " if latency is None else next(bars) for latency in latencies)
    return StyledLine((text, "accent"))


def _loss_bar(sample: LinkView | None) -> str:
    """Return the bar for a sample's packet loss. The height is rounded up, so that any loss is visible."""
    if sample is None:
        return " "
    if not sample.connected:
        return SPARKS[-1]
    highest = len(SPARKS) - 1
    height = ceil((sample.loss or 0) * highest / _HIGH_LOSS)
    return SPARKS[min(height, highest)]


def _counters(node: NodeView) -> list[str]:
    """Return the node's error counters since corosync started."""
    parts = [
        f"{format_count(node.retransmits or 0, 'message')} retransmitted",
        format_count(node.token_losses or 0, "lost token"),
    ]
    if node.last_pause is not None:
        when, seconds = node.last_pause
        parts.append(f"paused for {format_duration(seconds)} at {format_clock(when / 1000)}")
    if node.late_token is not None:
        parts.append(f"token {format_duration(node.late_token[1])} late at {format_clock(node.late_token[0])}")
    if node.clock_jump is not None:
        parts.append(f"clock jumped by {node.clock_jump[1]:+.0f} s at {format_clock(node.clock_jump[0])}")
    return parts


class RingPane(ClusterPane):
    """Shows the continuously monitored cluster, its history and its logs.

    `<` and `>` move through past states. Keys that change the cluster work only while the present state is shown.
    """

    heading = "Ring"
    has_details = True

    def __init__(self, console: Session) -> None:
        super().__init__(console)
        self._moment: Moment | None = None
        """The past cluster state that is shown, or None if the current state is shown."""
        self._history_lock = asyncio.Lock()
        self._log_of: str | None = None
        """The node whose log is shown, "" for the logs of all nodes, or None if no log is shown."""
        self._figures: LinkMetrics = {}
        self._spans = deque(_SPANS)
        """The names of the time spans for the latency and loss graphs. The first name is the selected time span."""
        self._followed = ""
        """The node whose link statistics are loaded, or "" if there is none."""
        self._runs: Sequence[Run] = ()
        self._opened: set[Run] = set()
        """The operations that are expanded in the history to show their events."""
        self._journal_of: object = None
        """A snapshot of the workflow state when the journal was last read.

        The journal is read again only after the workflow state has changed.
        """

    # Rendering

    @property
    def is_split(self) -> bool:
        return super().is_split and self._log_of is None  # a log uses the full width

    def render_rows(self, state: WorkflowState, context: RenderContext) -> Sequence[Row]:
        moment = self._moment
        node = self._log_of
        ring = state.ring
        if node is not None:
            return sections(self._render_node(node, context), render_logs(self.console.logged, node, context))
        if moment is not None:
            then = replace(context, now=moment.past.seen_at)
            ring_then = render_ring(moment.past.ring, render_events(moment.past.events, then), {}, then)
            return sections(render_past(moment, context), ring_then)
        if ring is None:
            return context.text("Querying the nodes." if state.busy else "The cluster has not been checked yet.")
        history = render_history(state.ring_events, self._runs, self._opened, context)
        rows = render_ring(ring, history, self.console.latencies, context)
        note = self.render_operation_note(state, context)
        return sections(note, [replace(row, line=as_planned(row.line)) for row in rows]) if note else rows

    def render_details(self, state: WorkflowState, context: RenderContext) -> Sequence[Row]:
        """Return the details of the selected node, event or operation."""
        selected = self.selected
        node = self._selected_node()
        lines = self.console.logged
        if isinstance(selected, Run):
            own = [event for event in state.ring_events if selected.began <= event.at <= selected.until]
            return context.text(selected.title, style="strong") + render_events(own, context)
        if isinstance(selected, RingEvent):
            near = [line for line in lines if abs(line.at - selected.at) < _NEAR]
            description = context.text(selected.text, style="strong") + context.text(selected.detail)
            return sections(description, render_logs(near, "", context) if near else [])
        if not node:
            return []
        about = context.text(node, style="strong") + self._render_node(node, context)
        return sections(about, render_logs(lines, node, context))

    def _render_node(self, name: str, context: RenderContext) -> list[Row]:
        view = next((view for view in self.state.ring.nodes if view.name == name), None) if self.state.ring else None
        return render_node(view, self._figures, self._spans[0], context) if view else []

    def update_content(self) -> None:
        """Render the pane, and follow the log and link statistics of the node that it shows."""
        node = self._log_of or (self._selected_node() if self.is_split else "")
        if self.is_split or self._log_of is not None:
            self.console.background.start_watch("logs", self._follow_logs)
        if node != self._followed:
            self._followed = node
            self._show_figures(node)
        known = (self.state.busy, self.state.ring_events)
        if known != self._journal_of:
            self._journal_of = known
            self._runs = _runs(self.workflow.directory, self.style_context.now())
        super().update_content()

    def summary(self, state: WorkflowState) -> str:
        if self._log_of is not None:
            return f"{self._log_of or 'all nodes'}, newest first, in this machine's time"
        return "past state" if self._moment else ""  # the header always shows the present

    def _selected_node(self) -> str:
        """Return the selected node's name, or "" if no node is selected or the current cluster state is not shown."""
        is_present = self._moment is None and self._log_of is None
        return str(self.selected) if is_present and self.selected in self.state.node_names else ""

    # Keys

    def enter_key(self) -> KeyBinding:
        selected = self.selected
        if isinstance(selected, LoggedLine):
            return KeyBinding("enter", "explain", partial(self._explain, selected))
        if isinstance(selected, RingEvent):
            return KeyBinding("enter", f"state at {format_clock(selected.at)}", partial(self.show_at, selected.at))
        if isinstance(selected, Run):
            label = "collapse" if selected in self._opened else "show events"
            return KeyBinding("enter", label, partial(self._opened.symmetric_difference_update, {selected}))
        if selected is Pacemaker:
            return KeyBinding("enter", "overview", partial(self.console.show_extra_pane, None))
        if isinstance(selected, Need):
            reason = self.console.refusal() or ("" if self.state.conf else "The directory has no corosync.conf.")
            return KeyBinding("enter", "prepare upgrade", self._make_ready, disabled_reason=reason)
        if node := self._selected_node():
            return KeyBinding("enter", "node details", partial(self._show_log, node))
        reason = "This screen updates automatically. Press 3 to diagnose the cluster."
        return KeyBinding("enter", "", do_nothing, disabled_reason=reason)

    def _explain(self, line: LoggedLine) -> None:
        """Show a log line in full, with its explanation."""

        def render(context: RenderContext) -> list[Row]:
            meaning = render_meaning(line.text, context) or context.note("No explanation is available.")
            return sections(context.text(line.text), meaning)

        self.console.open_dialog(Sheet(f"{line.node} at {format_clock(line.at)}", render))

    def _make_ready(self) -> None:
        """Save a configuration that corosync 3.2 accepts, and show the plan for its rollout."""
        self.workflow.edit.save_conf(self.workflow.edit.ready_conf())
        self.console.go_to_step(Step.ROLLOUT)

    def show_at(self, at: float) -> None:
        """Show the cluster state at a Unix time."""
        self.start(self._load_past, at, 0)

    @property
    def selection_name(self) -> str:
        return self._selected_node()

    def key_bindings(self, state: WorkflowState) -> Sequence[KeyBinding]:
        back = partial(self.start, self._load_past, None, -1)
        on = partial(self.start, self._load_past, None, 1)
        earlier = KeyBinding("less_than_sign", "earlier", back, "show the state after the previous event")
        later = KeyBinding("greater_than_sign", "later", on, "show the state after the next event")
        doctor = KeyBinding("d", "doctor", partial(self.console.show_extra_pane, "doctor"), "diagnose the cluster")
        if self._log_of is not None:
            leave = KeyBinding("escape", "back", self._show_log, "close the log")
            span = KeyBinding("c", "time span", self._next_span, "change the time span of the latency and loss graphs")
            return (leave, doctor, span) if self._log_of else (leave, doctor)
        if self._moment is not None:
            now = KeyBinding("escape", "now", self._show_log, "return to the present")
            return (now, earlier, later, doctor)
        return (
            doctor,
            KeyBinding("o", "logs", partial(self._show_log, ""), "show the cluster logs of all nodes; / searches"),
            *self.corosync_keys(state, self._selected_node()),
            earlier,
            self.discover_key(),
        )

    # History

    async def _load_past(self, at: float | None, changes: int) -> None:
        """Show the cluster state at time `at`, or at the displayed time if `at` is None.

        `changes` is the number of events to step forward from that time, or backward if it is negative.
        """
        async with self._history_lock:  # a second key press continues from the result of the first
            now = self.style_context.now()
            if at is None:
                at = self._moment.past.at if self._moment else now
            moment = await asyncio.to_thread(load_moment, self.workflow.directory, at, now, changes=changes)
        if moment is None:
            self.console.show_message(
                "The history has no more events." if changes else "No history exists for that time."
            )
        else:
            self._moment = moment
            self._log_of = None
            self.console.request_frame()

    # Logs

    def _show_log(self, node: str | None = None) -> None:
        """Show the log of a node. Pass "" to show the logs of all nodes, or None to show the current cluster state."""
        self._moment = None
        self._log_of = node

    async def _follow_logs(self) -> None:
        log = MergedLog()
        async with aclosing(self.workflow.ring.logged_lines()) as lines:
            async for line in lines:
                log.add(line)
                self.console.logged = log.lines
                self.console.request_frame()

    def _next_span(self) -> None:
        self._spans.rotate(-1)
        self._show_figures(self._followed)

    def _show_figures(self, node: str) -> None:
        self._figures = {}
        self.console.background.cancel_watch("figures")
        if node:
            self.console.background.start_watch("figures", partial(self._follow_figures, node))

    async def _follow_figures(self, node: str) -> None:
        """Keep loading the node's link statistics for the selected time span."""
        while self._followed == node:
            now = self.style_context.now()
            began = now - _SPANS[self._spans[0]]
            self._figures = await asyncio.to_thread(load_link_metrics, self.workflow.directory, node, began, now)
            self.console.request_frame()
            await asyncio.sleep(_FIGURES_EVERY)


def _runs(directory: Directory, now: float) -> Sequence[Run]:
    """Return the recent operations from the journal, newest first."""
    if not directory.state_dir.exists():
        return ()
    with Journal(directory) as journal:
        records = journal.runs(_MAX_RUNS)
    return [
        Run(record.title, record.operator, record.began, record.ended + _SETTLE_TIME if record.ended else inf)
        for record in records
        if now - record.began < _RUNS_SINCE
    ]
