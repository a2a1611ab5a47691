"""The Ring screen: the timeline, the membership, node logs, and the keys that change corosync."""

import asyncio
from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from math import inf

from textual.app import ComposeResult

from corotui.changes.config.operation_event import operation_event
from corotui.cluster.phrasing import format_clock, format_count, format_datetime
from corotui.console.keys import KeyBinding, do_nothing
from corotui.console.looking import focus_of_row, looking_keys
from corotui.console.panes.cluster import ClusterPane
from corotui.console.panes.details import render_subject
from corotui.console.panes.logs import follow_cluster_log, show_line
from corotui.console.render.layout import WIDE, RenderContext, Row, mark, sections
from corotui.console.render.logs import render_logs
from corotui.console.render.overview import render_stability
from corotui.console.render.ring import Run, as_planned, render_events, render_history, render_ring
from corotui.console.session import Session
from corotui.console.timeline_view import TimelineView
from corotui.console.widgets import RowList
from corotui.diagnosis.log_context.focus import LogFocus
from corotui.directory.directory import Directory
from corotui.engine.record.journal import Journal
from corotui.monitor.history.store import LinkMetrics, PastRing, adjacent_event, load_link_metrics, load_past_ring
from corotui.monitor.model import LoggedLine, Ring, RingEvent
from corotui.monitor.ready import Need
from corotui.monitor.stability.model import WEEK
from corotui.monitor.stability.text import recent_events
from corotui.stack.pacemaker.status import Pacemaker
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
_MIN_LIST = 3  # lines that the timeline leaves to the list below it
_MIN_TIMELINE = 5  # lines; a lower pane shows only the sentences about the stability
_MAX_TIMELINE = 36


def _describe_span(seconds: float) -> str:
    for unit, length in (("week", WEEK), ("day", 86400), ("hour", 3600)):
        if seconds >= length:
            return format_count(round(seconds / length), unit)
    return format_count(round(seconds / 60), "minute")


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

    DEFAULT_CSS = "RingPane > RowList { scrollbar-size-vertical: 0; }"

    heading = "Ring"
    has_details = True

    def __init__(self, console: Session) -> None:
        super().__init__(console)
        self.title_line.styles.height = 1
        self._timeline = TimelineView(console)
        self._timeline_rows = RowList(focusable=False)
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
        title, *rest = super().compose()
        yield from (title, self._timeline_rows, *rest)

    # Rendering

    def title(self) -> str:
        ring = self.state.ring
        if self._log_of is not None or ring is None or not (ring.stability or self._is_past):
            return self.heading
        span = _describe_span(self._timeline.span)
        return f"Ring: {span}" if self._is_past else f"Ring: the last {span.removeprefix('1 ')}"

    @property
    def _is_past(self) -> bool:
        return self._timeline.cursor is not None

    def _render_timeline(self, ring: Ring, context: RenderContext) -> list[Row]:
        """A fault that the list has to show now gets more of the pane. Lanes with trouble take what they need."""
        height = self.last_size.height - 2  # the title and the rule
        sentences = [] if self._is_past else render_stability(ring, context)
        limit = height - len(sentences) - _MIN_LIST
        if limit < _MIN_TIMELINE or not (ring.stability or self._is_past):
            return sentences
        needed = 2 * _MIN_LIST if ring.healthy or self._is_past else 3 * _MIN_LIST
        room = height - len(sentences) - max(needed, height * 2 // 5 if self.last_size.width >= WIDE else 0)
        room = min(_MAX_TIMELINE, max(_MIN_TIMELINE, room))
        return [*sentences, *self._timeline.render(ring, context, room, limit), Row(context.rule())]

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
        rows = render_ring(replace(ring, findings=own), history, context)
        note = self.render_operation_note(state, context)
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
        rows: list[Row] = []
        if self.display and self.last_size and ring is not None and self._log_of is None:
            rows = self._render_timeline(ring, self.style_context.render_context(self.last_size.width - 2))
        self._timeline_rows.styles.height = len(rows)
        self._timeline_rows.set_rows(rows)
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
        if isinstance(selected, LoggedLine):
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
