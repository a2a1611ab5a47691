"""The timeline of a pane: its span, its cursor, and what is loaded for them."""

import asyncio
from collections.abc import Sequence
from functools import partial
from typing import Final

from corotui.cluster.finding import MEMBER_MISSING, Severity
from corotui.cluster.phrasing import format_clock
from corotui.console.session import Session
from corotui.errors import CorotuiError, is_known_error
from corotui.monitor.events.kinds import EventKind
from corotui.monitor.history.store import stored_past
from corotui.monitor.links import LINK_DOWN
from corotui.monitor.model import Ring, RingEvent
from corotui.monitor.stability.observation import describe_observation
from corotui.monitor.stability.text import describe_disturbance
from corotui.monitor.stability.timeline import (
    SPANS,
    Axis,
    Timeline,
    fitting_span,
    make_axis,
    make_timeline,
    with_present_faults,
)
from corotui.past.periods import Period
from corotui.past.ring.merging import merged_past
from corotui.past.ring.model import WEEK, Disturbance, DisturbanceCause, DisturbanceKind, RingPast
from corotui.past.tolerances import USUAL_TIMEOUT
from corotui.views.layout import EMPTY_LINE, RenderContext, Row, StyledLine, faint, mark
from corotui.views.timeline import LABEL, render_legend, render_timeline, timeline_cells

_CHOICES: Final = {"fit": 0.0, "hour": 3600.0, "day": 86400.0, "week": WEEK}
_RELOAD = 600.0  # seconds; in between, monitoring has all that the history adds
_REFIT = 10.0  # seconds
_MAX_NODES = 3  # whose activity is read for one moment
_FAILED_ACTION = 30.0  # seconds before a failed action that are examined
_NOTHING = RingPast()


def _links_never_up(ring: Ring) -> list[int]:
    """Return the links that are down between members, and have never failed. A failure is logged within seconds."""
    failed = {link.link for link in ring.links if link.down_count}
    findings = [item for item in ring.findings if item.code == LINK_DOWN and item.severity is Severity.WARNING]
    return [link for finding in findings for link in finding.links if link not in failed]


class TimelineView:
    """Shows the live past of the cluster together with that in the history."""

    def __init__(self, console: Session) -> None:
        self._console = console
        self._choice = "fit"
        self._fit = (_NOTHING, 0.0, SPANS[0])  # the past and the time that the span was fitted to
        self._week: RingPast | None = None
        self.cursor: float | None = None
        """The selected moment, or None for the present."""
        self._stored = _NOTHING
        self._loaded: tuple[float, Axis] | None = None
        self._merged: tuple[RingPast, RingPast, RingPast] = (_NOTHING, _NOTHING, _NOTHING)
        self._built: tuple[RingPast, Timeline] | None = None
        self._events: list[RingEvent] = []  # at the cursor
        self.legend = EMPTY_LINE
        """The meaning of the marks that `render` has drawn last."""
        self.activity: list[str] = []
        """Sentences about what the machines were doing at the cursor."""

    @property
    def span(self) -> float:
        """The seconds that the timeline shows."""
        return _CHOICES[self._choice] or self._fit[2]

    @property
    def next_choice(self) -> str:
        """The name of the span that `change_span` selects."""
        if self._choice == "fit":
            return "day" if self.span == _CHOICES["hour"] else "hour"
        return next((name for name, span in _CHOICES.items() if span > self.span), "fit")

    def change_span(self) -> None:
        self._choice = self.next_choice

    @property
    def _live(self) -> RingPast:
        ring = self._console.state.ring
        return ring.stability.past if ring is not None and ring.stability is not None else _NOTHING

    @property
    def past(self) -> RingPast:
        """All that is known about the period that was loaded last."""
        live = self._live
        if self._merged[0] is not self._stored or self._merged[1] is not live:
            self._merged = (self._stored, live, merged_past(self._stored, live))
        return self._merged[2]

    def _fit_span(self, now: float) -> None:
        """Choose the span from the live past and the history. It stays the same while the cursor is in use."""
        if self._week is None:
            self._week = _NOTHING
            self._console.background.start_watch(f"week-{id(self)}", partial(self._read_week, now))
        live = self._live
        is_due = now - self._fit[1] >= _REFIT or live.disturbances != self._fit[0].disturbances
        if is_due and self.cursor is None:
            self._fit = (live, now, fitting_span(merged_past(self._week, live), now))

    async def _read_week(self, now: float) -> None:
        week = await asyncio.to_thread(stored_past, self._console.workflow.directory, now - WEEK, now, WEEK)
        self._week = RingPast(week.disturbances, week.observed, services=week.services)
        self._fit = (_NOTHING, 0.0, self._fit[2])
        self._console.request_frame()

    def render(self, ring: Ring, context: RenderContext, height: int) -> list[Row]:
        """Return the timeline, with the selected moment below it. Lanes share a row if `height` is too low."""
        self._fit_span(context.now)
        span = self.span
        is_old = self.cursor is not None and self.cursor < context.now - 0.98 * span
        until = self.cursor + span / 2 if self.cursor is not None and is_old else context.now
        axis = make_axis(until, span, timeline_cells(context.width))
        self._load(axis, context.now)
        past = self.past
        if self._built is None or self._built[0] is not past or self._built[1].axis != axis:
            nodes = [view.name for view in ring.nodes]
            self._built = past, make_timeline(past, nodes, (link.link for link in ring.links), axis, context.now)
        timeline = self._built[1]
        if not is_old and not self._console.state.has_planned_symptoms:
            missing = {finding.node for finding in ring.findings if finding.code == MEMBER_MISSING}
            lacks_quorum = ring.is_quorum_known and not ring.quorate and any(view.is_responding for view in ring.nodes)
            timeline = with_present_faults(timeline, missing, _links_never_up(ring), lacks_quorum=lacks_quorum)
        self.legend = render_legend(timeline)
        below = [] if self.cursor is None else self._render_moment(self.cursor, context)
        below = below[: max(1, height // 4)]
        room = height - len(below)
        rows = render_timeline(timeline, room, context.now, self.cursor, limit=room)
        return [*rows, *below]

    def _load(self, axis: Axis, now: float) -> None:
        if self._loaded is not None:
            loaded_at, loaded = self._loaded
            is_same_period = loaded.step == axis.step and 0 <= axis.since - loaded.since <= max(_RELOAD, axis.step)
            if is_same_period and now - loaded_at < _RELOAD:
                return
        self._loaded = now, axis
        name = f"timeline-{id(self)}"
        self._console.background.cancel_watch(name)
        self._console.background.start_watch(name, partial(self._read_history, axis))

    async def _read_history(self, axis: Axis) -> None:
        directory = self._console.workflow.directory
        self._stored = await asyncio.to_thread(stored_past, directory, axis.since, axis.until, axis.step)
        self._console.request_frame()

    # The cursor

    def time_at(self, column: int) -> float | None:
        """Return the moment that a column of the rows shows: its first event, or else its middle."""
        if self._built is None or not 0 <= column - LABEL < self._built[1].axis.cells:
            return None
        axis = self._built[1].axis
        since = axis.since + (column - LABEL) * axis.step
        event = self.adjacent(since, back=False)
        if event is not None and event < since + axis.step:
            return event
        return min(since + axis.step / 2, self._console.style_context.now())

    def adjacent(self, at: float, *, back: bool) -> float | None:
        """Return the next or the previous moment that the monitor or the loaded history knows."""
        times = [item.at for item in self.past.disturbances]
        times += [event.at for event in self._console.state.ring_events]
        if back:
            return max((time for time in times if time < at), default=None)
        return min((time for time in times if time > at), default=None)

    def select(self, at: float | None, stored: Sequence[RingEvent] = ()) -> None:
        """Move the cursor, and read what the machines were doing then. `stored` are events from the history."""
        self.cursor = at
        self._events = [event for event in self._console.state.ring_events if event.at == at]
        self._events = self._events or [event for event in stored if event.at == at]
        self.activity = []
        self._console.background.cancel_watch("activity")
        if at is not None and (stall := self._stall(at)):
            self.activity = ["Reading what the machine was doing."]
            self._console.background.start_watch("activity", partial(self._read_activity, *stall))

    def _selected(self, at: float) -> list[Disturbance]:
        return [item for item in self.past.disturbances if item.at == at]

    def _stall(self, at: float) -> tuple[tuple[str, ...], Period, bool] | None:
        """Return the nodes and the period to examine, and whether a gap in a journal would mean something."""
        names = self._console.state.node_names
        timeout = self.past.timeout or USUAL_TIMEOUT
        for item in self._selected(at):
            nodes = tuple(node for node in item.nodes or names if node in names)[:_MAX_NODES]
            if item.kind is DisturbanceKind.PAUSE:
                return nodes, Period(at, at + (item.seconds or 0.0)), True
            if item.kind in (DisturbanceKind.TOKEN_LOST, DisturbanceKind.TOKEN_LATE):
                may_be_frozen = item.node is not None and item.cause is not DisturbanceCause.NETWORK
                return nodes, Period(at - timeout, at), may_be_frozen
        for event in self._events:
            if event.kind is EventKind.RESOURCE_FAILED and event.node in names:
                return (str(event.node),), Period(at - _FAILED_ACTION, at), False
        return None

    async def _read_activity(self, nodes: tuple[str, ...], stall: Period, has_gap: bool) -> None:
        try:
            found = await self._console.workflow.incidents.activity(nodes, stall, has_gap=has_gap)
            self.activity = list(map(describe_observation, found)) or ["The journal shows no job that was running."]
        except (CorotuiError, ExceptionGroup) as error:
            if not is_known_error(error):
                raise
            self.activity = ["The journal could not be read."]
        self._console.request_frame()

    def _render_moment(self, at: float, context: RenderContext) -> list[Row]:
        described = [
            (Severity.INFO if item.is_planned else Severity.WARNING, describe_disturbance(item))
            for item in self._selected(at)
        ]
        described += [(event.severity, event.wording) for event in self._events]
        rows = []
        for severity, wording in described:
            first = StyledLine(faint(f"{format_clock(at)} "), mark(severity))
            rows += context.text(": ".join(filter(None, (wording.text, wording.detail))), first=first, style="strong")
        return rows
