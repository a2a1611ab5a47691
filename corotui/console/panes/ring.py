"""The Ring screen: the timeline, the links' graphs, each node's own view, and the keys that change corosync."""

import asyncio
from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from math import inf

from textual.app import ComposeResult
from textual.geometry import Size

from corotui.changes.config.operation_event import operation_event
from corotui.cluster.phrasing import format_clock, format_datetime
from corotui.console.controls import BORDERS, Panel
from corotui.console.keys import KeyBinding, do_nothing
from corotui.console.looking import focus_of_row, looking_keys
from corotui.console.panes.cluster import ClusterPane
from corotui.console.panes.details import render_subject
from corotui.console.panes.logs import follow_cluster_log, show_line
from corotui.console.ring_picture import ShapePanel
from corotui.console.session import Session
from corotui.console.timeline_panel import TimelinePanel, describe_span
from corotui.console.widgets import RowList
from corotui.diagnosis.log_context.focus import LogFocus
from corotui.directory.directory import Directory
from corotui.engine.record.journal import Journal
from corotui.logs.model import LogLine
from corotui.monitor.history.store import (
    LinkMetrics,
    PastRing,
    adjacent_event,
    load_link_metrics,
    load_link_peaks,
    load_past_ring,
)
from corotui.monitor.link_peaks import LinkPeaks
from corotui.monitor.model import Ring, RingEvent
from corotui.monitor.ready import Need
from corotui.monitor.ring_shape import ring_shape
from corotui.monitor.stability.text import recent_events
from corotui.stack.pacemaker.status import Pacemaker
from corotui.views.layout import RenderContext, Row, mark, sections
from corotui.views.link_graphs import graph_cells, render_link_graphs
from corotui.views.logs import render_logs
from corotui.views.overview import render_stability
from corotui.views.ring import (
    Run,
    as_planned,
    render_events,
    render_history,
    render_operation_note,
    render_ring,
)
from corotui.workflow.state import Step, WorkflowState

_FIGURES_EVERY = 10.0
"""Seconds between two refreshes of the latency and loss graphs."""
_NEAR = 15.0
"""Log lines within this many seconds of an event are shown with the event."""
_MAX_RUNS = 50
_RUNS_SINCE = 12 * 3600.0
"""The history shows at most `_MAX_RUNS` operations, none older than this many seconds."""
_SETTLE_TIME = 5.0
"""Events that occur up to this many seconds after an operation has ended are attributed to the operation."""
_OF_SERVICES = ("resource-", "node-standby")  # the overview and the line about Pacemaker have these findings
_MIN_LIST = 7  # lines of the panel with the matrix, if the ring is healthy
_MIN_TIMELINE = 5  # lines with the border
_MIN_GRAPHS = 4  # lines of the border, the heading and the token; each link takes two more
_TALL = 28
_MAX_TIMELINE = 36
_MAX_GRAPH_STEPS = 60  # each one reads a sample of all nodes from the history


def render_past(past: PastRing, context: RenderContext) -> list[Row]:
    """Return the rows that say which past state is shown."""
    text = f"The state at {format_datetime(past.at)}, {context.ago(past.at)}. Esc returns to the present."
    rows = context.text(text, style="strong", first=mark("old"))
    if past.gap is not None:
        unseen = f"The cluster was not monitored then. The last known state is from {format_datetime(past.seen_at)}."
        rows += context.text(unseen, style="needs", first="  ")
    return rows


class RingPane(ClusterPane):
    """Shows the continuously monitored cluster, its history and its logs.

    `<` and `>` move the timeline's cursor. Keys that change the cluster work only while the present state is shown.
    """

    heading = "Ring"
    has_details = True

    def __init__(self, console: Session) -> None:
        super().__init__(console)
        self._timeline_panel = TimelinePanel(console, self.show_at)
        self._timeline = self._timeline_panel.view
        self._graphs = RowList(focusable=False)
        self._graphs_panel = Panel(self._graphs)
        self._graphs_panel.display = False
        self._picture_panel = ShapePanel()
        self._above = 0
        """The lines of the panels above the list."""
        self._peaks: LinkPeaks = {}
        self._peaks_of: tuple[float, float] | None = None  # the span, and when it was loaded
        self._past: PastRing | None = None
        """The cluster state at the cursor, if the history has one."""
        self._activity: list[str] = []  # as last shown
        self._history_lock = asyncio.Lock()
        self._log_of: str | None = None
        """The node whose details and log are shown, or None."""
        self._figures: LinkMetrics = {}
        self._followed = ""
        """The node whose link statistics are loaded, or "" if there is none."""
        self._runs: Sequence[Run] = ()
        self._opened: set[Run] = set()
        """The operations that are expanded in the history to show their events."""
        self._journal_of: object = None
        """A snapshot of the workflow state when the journal was last read.

        The journal is read again only after the workflow state has changed.
        """

    def compose(self) -> ComposeResult:
        yield from (self._timeline_panel, self._graphs_panel, self._picture_panel)
        yield from super().compose()

    def activate(self) -> None:
        super().activate()
        if (at := self.console.moment_at) is not None:
            self.console.moment_at = None
            self.show_at(at)

    # Rendering

    def title(self) -> str:
        return self._log_of or "What each node sees"

    @property
    def inner_size(self) -> Size:
        width, height = super().inner_size
        return Size(width, max(0, height - self._above))

    @property
    def _is_past(self) -> bool:
        return self._timeline.cursor is not None

    def _arrange(self, ring: Ring) -> int:
        """Show the panels above the list, and return their lines. A fault gives the list more of the pane."""
        width, height = self.last_size
        context = self.context_for(width)
        kept = _MIN_LIST if ring.healthy or self._is_past else _MIN_LIST + 2
        room = height - max(kept, height // 3)
        has_timeline = bool(ring.stability or self._is_past) and room >= _MIN_TIMELINE
        closer = room
        if has_timeline:
            least_graphs = _MIN_GRAPHS + 2 * min(len(ring.links), 2)
            closer = min(room - _MIN_TIMELINE - 1, max(least_graphs, room // 2 if height >= _TALL else 0))
        used = self._show_picture(max(closer, room // 2)) + self._show_graphs(ring, context, closer)
        self._timeline_panel.display = has_timeline
        if has_timeline:
            lines = min(_MAX_TIMELINE, room - used) - BORDERS
            used += self._timeline_panel.show_lanes(ring, context, lines)
        return used

    def _show_picture(self, room: int) -> int:
        """Show the ring as it was at the cursor."""
        past = self._past
        height = 0
        if past is not None and room > BORDERS:
            title = f"The ring at {format_clock(past.at)}"
            wanted = self._picture_panel.show_shape(title, ring_shape(past.ring), self.last_size.width, room, "needs")
            height = min(room + 1, wanted)
        self._picture_panel.set_height(height)
        return height

    def _show_graphs(self, ring: Ring, context: RenderContext, room: int) -> int:
        rows: list[Row] = []
        if not self._is_past and room > BORDERS:
            self._load_peaks(context)
            rows = render_link_graphs(ring, self._peaks, describe_span(self._timeline.span), context, room - BORDERS)
        self._graphs.set_rows(rows)
        self._graphs_panel.show_title("Links, worst path")
        height = len(rows) + BORDERS if rows else 0
        self._graphs_panel.set_height(height)
        return height

    def _load_peaks(self, context: RenderContext) -> None:
        span = self._timeline.span
        if (
            self._peaks_of is not None
            and self._peaks_of[0] == span
            and context.now - self._peaks_of[1] < _FIGURES_EVERY
        ):
            return
        self._peaks_of = (span, context.now)
        steps = min(_MAX_GRAPH_STEPS, graph_cells(context.width))
        self.console.background.cancel_watch("peaks")
        self.console.background.start_watch("peaks", partial(self._read_peaks, context.now - span, context.now, steps))

    async def _read_peaks(self, since: float, until: float, steps: int) -> None:
        self._peaks = await asyncio.to_thread(load_link_peaks, self.workflow.directory, since, until, steps)
        self.console.request_frame()

    @property
    def is_split(self) -> bool:
        return super().is_split and self._log_of is None and not self._is_past  # those use the full width

    def render_rows(self, state: WorkflowState, context: RenderContext) -> Sequence[Row]:
        past = self._past
        node = self._log_of
        ring = state.ring
        if node is not None:
            return sections(self._render_node(node, context), render_logs(self.console.logged, node, context))
        activity = context.text(*self._timeline.activity, indent=2)
        if past is not None:
            then = replace(context, now=past.seen_at)
            ring_then = render_ring(past.ring, render_events(past.events, then), then)
            return sections(activity, [*render_past(past, context), *ring_then])
        if self._is_past:
            return sections(activity, context.note("No state was recorded at that time. Esc returns to the present."))
        if ring is None:
            return context.text("Querying the nodes." if state.busy else "The cluster has not been checked yet.")
        listed = {(finding.code, finding.node) for finding in ring.findings}
        recent = recent_events(state.ring_events, ring.stability)
        events = [event for event in recent if (event.fields.code, event.node) not in listed]
        history = render_history(events, self._runs, self._opened, context)
        own = tuple(finding for finding in ring.findings if not finding.code.startswith(_OF_SERVICES))
        rows = render_ring(replace(ring, findings=own), history, context, render_stability(ring, context))
        note = render_operation_note(state, context)
        return sections(note, [replace(row, line=as_planned(row.line)) for row in rows]) if note else rows

    def render_details(self, state: WorkflowState, context: RenderContext) -> Sequence[Row]:
        """Return the details of the selected node, event or operation."""
        selected = self.selected
        node = self._selected_node()
        lines = self.console.logged
        if isinstance(selected, Run):
            own = [event for event in state.ring_events if selected.began <= event.at <= selected.until]
            return context.text(selected.event.text, style="strong") + render_events(own, context)
        if isinstance(selected, RingEvent):
            near = [line for line in lines if abs(line.at - selected.at) < _NEAR]
            description = context.text(selected.text, style="strong") + context.text(selected.detail)
            return sections(description, render_logs(near, "", context) if near else [])
        if not node:
            return []
        preview = render_subject(self.console, node, None, context, self._figures, is_preview=True)
        return sections(preview, render_logs(lines, node, context))

    def _render_node(self, name: str, context: RenderContext) -> list[Row]:
        return render_subject(self.console, name, None, context, self._figures)

    def update_content(self) -> None:
        """Render the pane, and follow the log and link statistics of the node that it shows."""
        node = self._log_of or (self._selected_node() if self.is_split else "")
        if self.is_split or self._log_of is not None:
            follow_cluster_log(self.console)
        if node != self._followed:
            self._followed = node
            self._show_figures(node)
        known = (self.state.busy, self.state.ring_events)
        if known != self._journal_of:
            self._journal_of = known
            self._runs = _runs(self.workflow.directory, self.style_context.now())
        ring = self.state.ring
        if ring is None or self._log_of is not None:
            self._above = 0
            for panel in (self._timeline_panel, self._graphs_panel, self._picture_panel):
                panel.display = False
        elif self.display and self.last_size:
            self._above = self._arrange(ring)
        super().update_content()
        if self._timeline.activity != self._activity:
            self._activity = self._timeline.activity
            self.row_list.show_from(0)

    def summary(self, state: WorkflowState) -> str:
        if self._log_of is not None:
            return f"the log of {self._log_of} is newest first, in this machine's time"
        return "past state" if self._is_past else ""  # the header always shows the present

    def _selected_node(self) -> str:
        """Return the selected node's name, or "" if no node is selected or the current cluster state is not shown."""
        is_present = not self._is_past and self._log_of is None
        return str(self.selected) if is_present and self.selected in self.state.node_names else ""

    # Keys

    def enter_key(self) -> KeyBinding:
        selected = self.selected
        if isinstance(selected, LogLine):
            return KeyBinding("enter", "explain", partial(show_line, self.console, selected))
        if (cursor := self._timeline.cursor) is not None:
            about = "explain the incident at the cursor"
            return KeyBinding("enter", "incident", partial(self.console.show_incident, cursor), about)
        if isinstance(selected, RingEvent):
            return KeyBinding("enter", f"go to {format_clock(selected.at)}", partial(self.show_at, selected.at))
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
        earlier = KeyBinding("less_than_sign", "earlier", back, "move the cursor to the previous event")
        later = KeyBinding("greater_than_sign", "later", on, "move the cursor to the next event")
        doctor = KeyBinding("d", "doctor", partial(self.console.show_extra_pane, "doctor"), "diagnose the cluster")
        span = KeyBinding("c", self._timeline.next_choice, self._next_span, "show an hour, a day, a week or what fits")
        if self._log_of is not None:
            leave = KeyBinding("escape", "back", self._show_log, "close the log")
            return (leave, doctor, span, *looking_keys(self.console, focus_of_row(self.console, self._log_of)))
        focus = focus_of_row(self.console, self.selected)
        if (cursor := self._timeline.cursor) is not None:
            now = KeyBinding("escape", "now", self._show_log, "return to the present")
            if not isinstance(self.selected, RingEvent):
                focus = LogFocus("the cluster", at=cursor, what="the selected moment")
            return (now, earlier, later, span, doctor, *looking_keys(self.console, focus))
        logs, shell = looking_keys(self.console, focus)
        return (
            earlier,
            span,
            doctor,
            logs,
            *self.corosync_keys(state, self._selected_node()),
            self.discover_key(),
            shell,
        )

    # History

    async def _load_past(self, at: float | None, step: int) -> None:
        """Move the cursor to `at`, or with None to the previous (-1) or the next (1) event."""
        directory = self.workflow.directory
        async with self._history_lock:  # a second key press continues from the result of the first
            now = self.style_context.now()
            if at is None:
                current = self._timeline.cursor or now
                stored = await asyncio.to_thread(adjacent_event, directory, current, back=step < 0)
                times = [time for time in (stored, self._timeline.adjacent(current, back=step < 0)) if time is not None]
                at = min(times, key=lambda time: abs(time - current), default=None)
            if at is None:
                self.console.show_message("There are no more events.")
                return
            self._past = await asyncio.to_thread(load_past_ring, directory, at, now)
            self._timeline.select(at, self._past.events if self._past else ())
        self._log_of = None
        self.console.request_frame()

    # Logs

    def _show_log(self, node: str | None = None) -> None:
        """Show the details and the log of a node, or with None the current cluster state."""
        self._past = None
        self._timeline.select(None)
        self._log_of = node

    def _next_span(self) -> None:
        self._timeline.change_span()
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
            began = now - self._timeline.span
            self._figures = await asyncio.to_thread(load_link_metrics, self.workflow.directory, node, began, now)
            self.console.request_frame()
            await asyncio.sleep(_FIGURES_EVERY)


def _runs(directory: Directory, now: float) -> Sequence[Run]:
    """Return the recent operations from the journal, newest first."""
    if not directory.state_dir.exists():
        return ()
    with Journal(directory) as journal:
        records = [record for record in journal.runs(_MAX_RUNS) if now - record.began < _RUNS_SINCE]
        events = [operation_event(record, journal.entries(record.id)) for record in records]
    return [
        Run(event, record.began, record.ended + _SETTLE_TIME if record.ended else inf)
        for record, event in zip(records, events, strict=True)
    ]
