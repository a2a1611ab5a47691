"""The Ring step: the ring as it is and as it was, what its nodes log, and what restarts, upgrades or extends it."""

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
from corotui.cluster.model import Node
from corotui.cluster.phrasing import format_age, format_clock, format_count, format_duration, format_moment
from corotui.console.activity_log import render_meaning
from corotui.console.changes import plan_device, plan_request
from corotui.console.dialogs.base import Sheet
from corotui.console.dialogs.forms import NodeForm
from corotui.console.keys import KeyBinding, do_nothing
from corotui.console.panes.base import StepPane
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
    render_pacemaker,
    render_ring,
    render_sparkline,
)
from corotui.console.render.table import Column, render_table
from corotui.console.session import Session
from corotui.directory import Directory
from corotui.messages import explain_line
from corotui.ring.history.store import CELLS, FIGURES, LinkFigures, Moment, TimeLine, link_figures, look_back
from corotui.ring.log import MergedLog
from corotui.ring.model import LinkView, LoggedLine, NodeView, RingEvent
from corotui.ring.pacemaker import Pacemaker, Standing
from corotui.ring.ready import Need
from corotui.rollout.history.journal import Journal
from corotui.rollout.model import KeyRotationRequest, Request, ServiceRequest, UpgradeRequest
from corotui.rollout.qdevice.plan import DeviceRequest
from corotui.workflow.qdevice import require_outside
from corotui.workflow.state import Step, WorkflowState

_SPANS = {"10 min": 600.0, "hour": 3600.0, "day": 86400.0, "week": 7 * 86400.0}
"""The times over which latency and loss of a node's links are shown, in seconds."""
_FIGURES_EVERY = 10.0
"""Seconds after which latency and loss are read again."""
_WIDE = 100
"""Width of the page from which on latency over time has all its steps, and loss over time is shown, too."""
_MEDIUM = 68
"""Width from which on latency has half of its steps; below it a quarter, so that the last columns stay at 80x24."""
_HIGH_LOSS = 50
"""Percent of lost packets from which on a bar has its full height."""
_MAX_CHANGES = 3
"""Changes at a past moment that are shown above the ring. The list below the ring has all."""
_NEAR = 15.0
"""Seconds before and after an event in which the lines of the log may explain it."""
_MAX_RUNS = 50
_RUNS_SINCE = 12 * 3600.0
"""The history shows so many runs of corotui, and none that is older than so many seconds."""
_AFTERMATH = 5.0
"""Seconds after the end of a run in which its changes are still noticed."""
_GRAVITY = (None, Severity.OK, Severity.INFO, Severity.WARNING, Severity.ERROR)


# What stands above a ring of the past


def render_past(moment: Moment, context: RenderContext) -> list[Row]:
    """Returns the moment in words, and a day of the ring on one line with the moment marked below it."""
    past = moment.past
    today = datetime.fromtimestamp(context.now).astimezone().date()
    then = datetime.fromtimestamp(past.at).astimezone().date()
    day = "" if then == today else f"{then.isoformat()} "
    text = f"THE PAST: {day}{format_clock(past.at)}, {context.ago(past.at)}. Esc: now."
    rows = [Row(StyledLine(mark("old"), (text, "strong")))]
    if past.gap is not None:
        unseen = f"Nobody looked at that time. This was seen last before, at {format_moment(past.seen_at)}."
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
    marks = [max(line.marks[cell : cell + joined], key=_GRAVITY.index) for cell in range(0, CELLS, joined)]
    here = line.cell_of(at, cells)
    label = format_clock(at)[:5]
    fits_right = here + len(label) + 2 <= cells
    pointer = " " * here + f"^ {label}" if fits_right else f"{label} ^".rjust(here + 1)
    ends = f"  the day until {format_clock(line.began + 24 * 3600)[:5]}, {format_age(24 * 3600 / cells)} each"
    is_wide = context.width >= cells + len(ends)
    first = StyledLine(*map(_render_moment, marks), (ends if is_wide else "", "context"))
    return [Row(first), Row(StyledLine((pointer, "accent")))]


def _render_moment(severity: Severity | None) -> Piece:
    """A glyph for one cell: nobody looked, nothing changed, or the gravest change."""
    if severity is None:
        return " ", ""
    if severity is Severity.OK:
        return "─", "rule"
    return GLYPHS["up" if severity is Severity.INFO else severity]


# A node and its log


def render_logs(lines: Sequence[LoggedLine], node: str, context: RenderContext) -> list[Row]:
    """Returns the lines of a node, or of all for "" with their names, the newest first."""
    rows: list[Row] = [
        LazyRow(partial(_render_line, line, has_name=not node), line)
        for line in reversed(lines)
        if node in ("", line.node)
    ]
    return rows or context.note("Nothing of corosync is in the journal yet.")


def _render_line(line: LoggedLine, *, has_name: bool) -> StyledLine:
    """Marks what a healthy ring does not log."""
    known = explain_line(line.text)
    severity = known.message.severity if known is not None else "info"
    first = "  " if severity == "info" else mark(severity)
    clock = f"{format_clock(line.at)}.{int(line.at * 10) % 10}"
    return StyledLine((f"{clock} ", "context"), f"{line.node} " if has_name else "", first, line.text)


def render_node(node: NodeView, figures: LinkFigures, span: str, context: RenderContext) -> list[Row]:
    """Returns what a node says of itself: its part in the ring, its links one by one, and its counters.

    `figures`: its links over a span, which is named `span`.
    """
    if not node.reachable or not node.running:
        return context.text(node.error or "corosync does not run there", style="broken")
    facts = (
        f"corosync {node.corosync_version}" if node.corosync_version else "",
        f"node id {node.node_id}" if node.node_id is not None else "",
        f"ring id {node.ring_id}" if node.ring_id else "",
        f"{format_count(len(node.members), 'member')}, {'quorum' if node.quorate else 'no quorum'}",
        f"{node.votes} of {node.total_votes} votes" if node.votes is not None else "",
    )
    table = _render_link_table(node, figures, span, context)
    return [*context.text("   ".join(filter(None, facts))), *table, *context.note(", ".join(_counters(node)))]


def _render_link_table(node: NodeView, figures: LinkFigures, span: str, context: RenderContext) -> list[Row]:
    """Return a row for each link of a node, with links that are down first."""
    steps = _sparkline_width(context.width)
    stride = FIGURES // steps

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
        return FIGURES
    if page_width >= _MEDIUM:
        return FIGURES // 2
    return FIGURES // 4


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
    """What went wrong since corosync started there."""
    parts = [
        f"{format_count(node.retransmits or 0, 'message')} sent again",
        format_count(node.token_losses or 0, "lost token"),
    ]
    if node.last_pause is not None:
        when, seconds = node.last_pause
        parts.append(f"paused for {format_duration(seconds)} at {format_clock(when / 1000)}")
    if node.late_token is not None:
        parts.append(f"token {format_duration(node.late_token[1])} late at {format_clock(node.late_token[0])}")
    if node.clock_jump is not None:
        parts.append(f"clock set by {node.clock_jump[1]:+.0f} s at {format_clock(node.clock_jump[0])}")
    return parts


class RingPane(StepPane):
    """Shows the ring, which is watched all the time. `d` opens the doctor, `v` adds or removes the quorum device.

    `<` and `>` show it as it was after each change; the other keys are for the present. They restart, stop and start
    nodes, upgrade them, and make a new key. `o` shows what all nodes log, Enter on a node its links, counters and log.
    """

    step = Step.RING
    has_details = True

    def __init__(self, console: Session) -> None:
        super().__init__(console)
        self._moment: Moment | None = None
        """The past moment that is shown, None for the present."""
        self._looking = asyncio.Lock()
        self._log_of: str | None = None
        """The node whose log is shown; "" for the log of all nodes, None if the ring is shown."""
        self._figures: LinkFigures = {}
        self._spans = deque(_SPANS)
        """Names of time spans. The first one is shown."""
        self._followed = ""
        """The node whose figures are read, "" for none."""
        self._runs: Sequence[Run] = ()
        self._opened: set[Run] = set()
        """Runs whose changes are shown."""
        self._journal_of: object = None
        """The state for which the journal was read."""

    def activate(self) -> None:
        self.console.watch_ring()

    # What is shown

    @property
    def is_split(self) -> bool:
        return super().is_split and self._log_of is None  # a log has the whole width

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
            return context.text("The nodes are being asked." if state.busy else "The ring has not been checked yet.")
        history = render_history(state.ring_events, self._runs, self._opened, context)
        rows = render_ring(ring, history, self.console.latencies, context)
        progress = state.progress
        if progress is None or not progress.running:
            return rows
        whose = "" if progress.in_this_process else f" by {progress.operator or 'another corotui'}: {progress.title}"
        head = context.text(f"What is missing here belongs to the work under way{whose}.", first=mark("busy"))
        return sections(head, [replace(row, line=as_planned(row.line)) for row in rows])

    def render_details(self, state: WorkflowState, context: RenderContext) -> Sequence[Row]:
        """A node with its links and log, an event with what was logged around it, a run with its changes; resources."""
        selected = self.selected
        node = self._selected_node()
        ring = state.ring
        lines = self.console.logged
        above = ring.pacemaker if ring else None
        pacemaker = render_pacemaker(above, context) if above and above.standing is Standing.KNOWN else []
        if isinstance(selected, Run):
            own = [event for event in state.ring_events if selected.began <= event.at <= selected.until]
            return context.text(selected.title, style="strong") + render_events(own, context)
        if isinstance(selected, RingEvent):
            near = [line for line in lines if abs(line.at - selected.at) < _NEAR]
            told = context.text(selected.text, style="strong") + context.text(selected.detail)
            return sections(told, render_logs(near, "", context) if near else [])
        if not node:
            return pacemaker
        about = context.text(node, style="strong") + self._render_node(node, context)
        return sections(about, pacemaker, render_logs(lines, node, context))

    def _render_node(self, name: str, context: RenderContext) -> list[Row]:
        view = next((view for view in self.state.ring.nodes if view.name == name), None) if self.state.ring else None
        return render_node(view, self._figures, self._spans[0], context) if view else []

    def update_content(self) -> None:
        """Renders the pane, and follows logs and figures of the node that it shows."""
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
            return f"{self._log_of or 'all nodes'}, newest first, times of this machine"
        return "as it was" if self._moment else ""  # the first line of the screen has the present

    def _selected_node(self) -> str:
        """Returns the name of the node whose log Enter shows; "" for none."""
        is_present = self._moment is None and self._log_of is None
        return str(self.selected) if is_present and self.selected in self.state.node_names else ""

    # Keys

    def enter_key(self) -> KeyBinding:
        selected = self.selected
        if isinstance(selected, LoggedLine):
            return KeyBinding("enter", "what it means", partial(self._explain, selected))
        if isinstance(selected, RingEvent):
            return KeyBinding("enter", f"the ring at {format_clock(selected.at)}", partial(self.show_at, selected.at))
        if isinstance(selected, Run):
            label = "fold" if selected in self._opened else "what it changed"
            return KeyBinding("enter", label, partial(self._opened.symmetric_difference_update, {selected}))
        if selected is Pacemaker:
            return KeyBinding("enter", "nodes and resources", self._show_pacemaker)
        if isinstance(selected, Need):
            reason = self.console.refusal() or ("" if self.state.conf else "The directory has no corosync.conf.")
            return KeyBinding("enter", "make it ready", self._make_ready, disabled_reason=reason)
        if node := self._selected_node():
            return KeyBinding("enter", f"{node} and its log", partial(self._show_log, node))
        return KeyBinding(
            "enter", "", do_nothing, disabled_reason="The ring updates by itself. d asks the doctor what is wrong."
        )

    def _explain(self, line: LoggedLine) -> None:
        """Shows a whole line, and what it means."""

        def render(context: RenderContext) -> list[Row]:
            meaning = render_meaning(line.text, context) or context.note("The dictionary does not know this line.")
            return sections(context.text(line.text), meaning)

        self.console.open_dialog(Sheet(f"{line.node} at {format_clock(line.at)}", render))

    def _make_ready(self) -> None:
        """Saves the file that corosync 3.2 takes, and shows what its rollout costs."""
        self.workflow.edit.save_conf(self.workflow.edit.ready_conf())
        self.console.go_to_step(Step.ROLLOUT)

    def _show_pacemaker(self) -> None:
        """Shows the nodes and resources of Pacemaker as they are while the sheet is open."""

        def render(context: RenderContext) -> list[Row]:
            ring = self.state.ring
            return render_pacemaker(ring.pacemaker, context) if ring and ring.pacemaker else []

        self.console.open_dialog(Sheet("Pacemaker", render))

    def show_at(self, at: float) -> None:
        """Shows the ring as it was at a time, in Unix seconds."""
        self.start(self._look, at, 0)

    def key_bindings(self, state: WorkflowState) -> Sequence[KeyBinding]:
        back = partial(self.start, self._look, None, -1)
        on = partial(self.start, self._look, None, 1)
        earlier = KeyBinding("less_than_sign", "earlier", back, "the ring as it was after the change before")
        later = KeyBinding("greater_than_sign", "later", on, "the ring as it was after the next change")
        doctor = KeyBinding("d", "doctor", self.console.show_doctor, "ask the doctor what is wrong, and why")
        if self._log_of is not None:
            leave = KeyBinding("escape", "the ring", self._show_log, "show the ring again")
            span = KeyBinding("c", "span", self._next_span, "latency and loss over another time")
            return (leave, doctor, span) if self._log_of else (leave, doctor)
        if self._moment is not None:
            now = KeyBinding("escape", "now", self._show_log, "show the present again")
            return (now, earlier, later, doctor)
        busy = self.console.refusal()
        node = self._selected_node()
        no_node = busy or ("" if node else "Select a node first.")
        no_ring = busy or ("" if state.ring is not None else "Wait until the ring is known.")
        device = "remove qdevice" if _has_device(state) else "add qdevice"
        about_device = "add a quorum device, or take it out; shows first what happens to the quorum"

        def service(key: str, label: str, request: Request, text: str, reason: str = busy) -> KeyBinding:
            ask = partial(self.confirm_change, partial(plan_request, self.console, request))
            return KeyBinding(key, label, ask, f"{text}; says before what quorum is left, and asks", reason)

        return (
            doctor,
            KeyBinding("o", "logs", partial(self._show_log, ""), "what corosync logs on all nodes; / searches"),
            service("R", "restart", ServiceRequest("restart"), "restart all nodes, one after another"),
            service("s", "stop", ServiceRequest("stop", (node,)), "stop corosync on the selected node", no_node),
            service("t", "start", ServiceRequest("start"), "start corosync where it does not run"),
            KeyBinding("v", device, self._change_device, about_device, no_ring),
            service("U", "upgrade", UpgradeRequest(), "upgrade corosync, one node after another"),
            service("A", "new key", KeyRotationRequest(), "give all nodes a new authkey"),
            earlier,
            self.discover_key(),
        )

    # The past

    async def _look(self, at: float | None, changes: int) -> None:
        """Shows the ring of that time, or so many changes later. None: the moment that is shown."""
        async with self._looking:  # of two keys the second goes on from where the first has led
            now = self.style_context.now()
            if at is None:
                at = self._moment.past.at if self._moment else now
            moment = await asyncio.to_thread(look_back, self.workflow.directory, at, now, changes=changes)
        if moment is None:
            self.console.say("The history knows of no other change there." if changes else "Nobody had looked yet.")
        else:
            self._moment = moment
            self._log_of = None
            self.console.request_frame()

    # Logs

    def _show_log(self, node: str | None = None) -> None:
        """Shows the log of a node, "" of all nodes, None: the ring as it is now."""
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
        """Reads the figures of the node's links from the history, over the span that is chosen."""
        while self._followed == node:
            now = self.style_context.now()
            began = now - _SPANS[self._spans[0]]
            self._figures = await asyncio.to_thread(link_figures, self.workflow.directory, node, began, now)
            self.console.request_frame()
            await asyncio.sleep(_FIGURES_EVERY)

    # Services and the quorum device

    def _change_device(self) -> None:
        """Asks for the qnetd host, or plans at once that the device goes; both end in a question."""
        if _has_device(self.state):
            self._confirm_device(None)
            return
        nodes = self.state.cluster.nodes

        def accept(host: Node) -> None:
            require_outside(host, self.state.cluster)
            self._confirm_device(host)

        title = "Add a quorum device: its qnetd host"
        like = nodes[-1] if nodes else None
        self.console.open_dialog(NodeForm(accept, like=like, title=title))

    def _confirm_device(self, host: Node | None) -> None:
        """Prompt for adding the device on this qnetd host, or for removing the device if `host` is None."""
        self.confirm_change(partial(plan_device, self.console, DeviceRequest(host)))


def _runs(directory: Directory, now: float) -> Sequence[Run]:
    """Returns what was done in the last hours, the newest first."""
    if not directory.state_dir.exists():
        return ()
    with Journal(directory) as journal:
        records = journal.runs(_MAX_RUNS)
    return [
        Run(record.title, record.operator, record.began, record.ended + _AFTERMATH if record.ended else inf)
        for record in records
        if now - record.began < _RUNS_SINCE
    ]


def _has_device(state: WorkflowState) -> bool:
    return state.ring is not None and any(node.device is not None for node in state.ring.nodes)
