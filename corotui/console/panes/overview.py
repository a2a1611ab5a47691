"""The Overview screen: a dashboard with the problem, the ring, the services, the timeline and the events."""

from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from textual import events
from textual.app import ComposeResult
from textual.containers import Horizontal
from textual.widget import Widget

from corotui.cluster.finding import Finding, Remedy
from corotui.cluster.phrasing import format_clock, format_count
from corotui.console.acknowledgement import acknowledge_key
from corotui.console.actions import action_keys, ending_keys
from corotui.console.controls import BORDERS, DetailsPanel, Panel
from corotui.console.failover import failover_key
from corotui.console.first_service import next_step_key, start_due_check, trial_keys
from corotui.console.keymap.actions import key_table
from corotui.console.keys import KeyBinding, KeyScope, do_nothing, with_own_keys
from corotui.console.looking import focus_of_row, looking_keys
from corotui.console.overview.card import Card
from corotui.console.overview.ring import RingPanel
from corotui.console.overview.services import ServicesPanel
from corotui.console.panes.cluster import ClusterPane
from corotui.console.reboot import reboot_key
from corotui.console.service_check import check_key
from corotui.console.session import UNSAVED_REASON, Session
from corotui.console.timeline_panel import TimelinePanel
from corotui.console.widgets import RowList
from corotui.monitor.events.kinds import EventKind
from corotui.monitor.health import HealthState
from corotui.monitor.model import Ring, RingEvent
from corotui.monitor.stability.text import recent_events
from corotui.views.header import is_planned_work
from corotui.views.layout import WIDE, Row, StyledLine
from corotui.workflow.state import WorkflowState
lazy from corotui.console.panes.details import render_subject
lazy from corotui.diagnosis.doctor.log_focus import FocusFinder
lazy from corotui.diagnosis.log_context.focus import LogFocus
lazy from corotui.monitor.overview.model import Overview
lazy from corotui.monitor.overview.nodes import NodeCondition
lazy from corotui.views.dashboard import Shares, Wishes, card_room, share_lines
lazy from corotui.views.grid import FENCE_DEVICES, GridItem
lazy from corotui.views.ring import LinkItem, render_events

_MIN_BESIDE = 52  # cells that a wide screen keeps for the panel beside the ring
_MIN_DETAILS = 8  # lines from which the details are shown beside the events


class OverviewPane(ClusterPane):
    """Shows the cluster at a glance. The cursor is in the ring, the services or the events."""

    heading = "Overview"

    def __init__(self, console: Session) -> None:
        super().__init__(console)
        self.card = Card(console, self.press_button)
        self.ring = RingPanel()
        self._services = ServicesPanel(self.row_list)
        self._timeline = TimelinePanel(console, console.show_ring)
        self.events = RowList()
        self._events_panel = Panel(self.events)
        self._beside_ring = DetailsPanel()
        self._beside_events = DetailsPanel()
        self._middle = Horizontal(self.ring)
        self._bottom = Horizontal(self._events_panel, self._beside_events)
        self._active: Widget = self.ring.picture
        """The widget that has the cursor, also while the log or a dialog has the focus."""
        self._event_inputs: object = None
        self._ring_width = 0
        self._has_panels = False
        self._problem: LogFocus | None = None
        """The logs and the node of the card's problem."""
        for widget in (self._services, self._bottom):
            widget.display = False
        self.row_list.clicks_to_open = 2
        self.events.clicks_to_open = 2
        self.events.is_ranked = True

    def compose(self) -> ComposeResult:
        yield self._middle

    def on_mount(self) -> None:
        self.call_after_refresh(self._mount_panels)

    async def _mount_panels(self) -> None:
        """The first frame has only the empty ring, and would wait for the widgets of the other panels."""
        await self._middle.mount(self._services, self._beside_ring)
        await self.mount(self.card, before=self._middle)
        await self.mount(self._timeline, self._bottom)
        self._has_panels = True
        self.console.render_now()

    # The cursor

    @property
    def focus_order(self) -> Sequence[Widget]:
        lists = [self.row_list] if self._services.display else []
        if self._bottom.display and self.events.selected is not None:
            lists.append(self.events)
        return self.ring.picture, *lists

    @property
    def filtered_list(self) -> RowList:
        return self.events if self._active is self.events or not self._services.display else self.row_list

    def take_focus(self) -> None:
        self._active.focus()

    def _move_focus(self, widget: Widget) -> None:
        self._active = widget
        self.screen.set_focus(widget, scroll_visible=False)

    @property
    def selected(self) -> object:
        active = self._active
        return active.selected if isinstance(active, RowList) else self.ring.picture.selected

    def select(self, about: object) -> None:
        if self.ring.picture.has(about):
            self.ring.picture.select(about)
            self._move_focus(self.ring.picture)
        elif self._services.display:
            self.row_list.select(about)
            self._move_focus(self.row_list)

    def on_descendant_focus(self, event: events.DescendantFocus) -> None:
        if event.widget in self.focus_order and event.widget.has_focus:
            self._active = event.widget

    def on_ring_picture_passed(self) -> None:
        self._pass_focus(1)

    def on_row_list_passed(self, event: RowList.Passed) -> None:
        self._pass_focus(event.direction)

    def _pass_focus(self, direction: int) -> None:
        """The arrow keys continue in the next panel, as if all were one list."""
        order = self.focus_order
        place = order.index(self._active) + direction if self._active in order else 0
        if 0 <= place < len(order):
            self._move_focus(order[place])

    def on_row_list_moved(self) -> None:
        self._show_selection()

    def on_ring_picture_moved(self) -> None:
        self._show_selection()

    def on_row_list_filtered(self) -> None:
        self.update_content()

    # Rendering

    def summary(self, state: WorkflowState) -> str:
        progress = state.progress
        if state.running_reboot is None or progress is None or progress.in_this_process:
            return ""
        return f"run by {progress.operator or 'another corotui'}"

    @property
    def top_rows(self) -> Sequence[Row]:
        return self.card.rows.rows if self.card.display else ()

    def text_to_copy(self) -> tuple[str, str]:
        if self._active is self.row_list:
            return super().text_to_copy()
        if isinstance(self.selected, RingEvent):
            return f"{format_clock(self.selected.at)} {self.selected.text}", "the event"
        lines = [*(row.line for row in self.top_rows), *self.ring.picture.picture.lines]
        return "\n".join(line.plain.rstrip() for line in lines), "the ring"

    def update_content(self) -> None:
        if not (self.display and self.last_size):
            return
        state = self.state
        ring = state.ring
        overview = self.console.overview
        if ring is None or overview is None or not self._has_panels:
            self._show_waiting("Querying the nodes." if state.nodes else "Press 6 to add nodes.")
            return
        start_due_check(self.console, self.style_context.now())
        self._arrange(ring, overview)
        if self._active not in self.focus_order:  # its panel has gone
            self._active = self.ring.picture
        if self.screen.focused in (None, self.row_list, self.events) and self.screen.focused not in self.focus_order:
            self._move_focus(self._active)
        self._show_selection()

    def _show_waiting(self, text: str) -> None:
        """Show only an empty ring. The other panels may still have an earlier state."""
        width, height = self.last_size
        for panel in (self.card, self._services, self._beside_ring, self._timeline, self._bottom):
            panel.display = False
        self._middle.styles.height = height
        self.ring.styles.width = width
        self.ring.set_height(height)
        self.ring.clear()
        self._problem = None
        self.ring.show_title(self.render_title(text, self.context_for(width)))

    def _arrange(self, ring: Ring, overview: Overview) -> None:
        """Give each panel its contents and its size."""
        width, height = self.last_size
        context = self.context_for(width)
        is_planned = is_planned_work(self.state, overview.troubles)
        self.ring.read(ring, overview, self.state.reboot, context.now, is_planned=is_planned)
        is_wide = width >= WIDE
        ring_width = max(width * 2 // 5, self.ring.natural_width(width - _MIN_BESIDE)) if is_wide else width
        self.card.read(ring, overview, context, height // 2, is_planned=is_planned)
        self._problem = self._problem_focus(ring, overview)
        beside = self.context_for(width - ring_width if is_wide else width)
        self._services.read(ring, overview, beside, explained=self._explained_resource, is_planned=is_planned)
        has_timeline = ring.stability is not None and bool(ring.stability.observed) and self.state.reboot is None
        wishes = Wishes(*self.ring.heights(ring_width), len(self.row_list.rows), has_timeline)
        height -= self.card.show_contents(self._card_keys(), context, card_room(height, wishes, is_wide=is_wide))
        if self.card.display:
            self.card.show_title(self.render_title(self.card.heading, context, self.card.tone), tone=self.card.tone)
        shares = share_lines(height, wishes, is_wide=is_wide)
        self._middle.set_class(not is_wide, "stacked")
        self._middle.styles.height = shares.ring if is_wide else shares.ring + shares.services
        self.ring.styles.width = self._ring_width = ring_width
        self.ring.set_height(shares.ring)
        self.ring.picture.fit(ring_width - BORDERS, shares.ring - BORDERS)
        self._services.set_height(shares.services)
        self._beside_ring.display = is_wide and not shares.services
        self._arrange_past(ring, shares, has_timeline=has_timeline)

    @property
    def _explained_resource(self) -> str | None:
        diagnosis = self.state.current_diagnosis
        if diagnosis is None or not self.card.has_causes or not diagnosis.problems:
            return None
        return diagnosis.problems[0].place

    def _arrange_past(self, ring: Ring, shares: Shares, *, has_timeline: bool) -> None:
        """Without room for both, the latest event is the last row of the timeline."""
        width = self.last_size.width
        context = self.context_for(width)
        recent = recent_events(self.state.ring_events, ring.stability)
        if self.card.has_causes:
            recent = [event for event in recent if event.kind is not EventKind.DIAGNOSED]
        left = shares.past
        room = shares.timeline_room if has_timeline else 0
        self._timeline.display = room > 0
        if room:
            is_alone = left - room <= 2 * BORDERS and room > 3
            latest = [Row(row.line) for row in render_events(recent[-1:], context)[:1]] if is_alone and recent else []
            left -= self._timeline.show_lanes(ring, context, room, latest)
        self._bottom.display = left > BORDERS
        has_details = width >= WIDE and left >= _MIN_DETAILS and not self._beside_ring.display
        self._beside_events.display = has_details
        self._events_panel.show_title("Events")
        inputs = (recent, width // 2 if has_details else width)
        if self._bottom.display and inputs != self._event_inputs:
            self._event_inputs = inputs
            self.events.set_rows(render_events(recent, self.context_for(inputs[1])))

    def _show_selection(self) -> None:
        """Show what depends on the cursor."""
        width = self.last_size.width
        if not (self.display and width and self.state.ring):
            return
        context = self.context_for(width)
        title = StyledLine(("Ring", "strong")) if self.card.display else self.render_title("Ring", context)
        self.ring.show_title(title, self.ring.render_selection())
        self.card.show_buttons(self._card_keys(), context)
        if self._beside_ring.display:
            self._show_details(self._beside_ring, width - self._ring_width)
        elif self._beside_events.display and self._bottom.display:
            self._show_details(self._beside_events, width // 2)

    def _show_details(self, panel: DetailsPanel, width: int) -> None:
        context = self.context_for(width)
        selected = self.selected
        if isinstance(selected, RingEvent):
            rows = context.text(selected.text, style="strong") + context.text(selected.detail)
        else:
            rows = render_subject(self.console, selected, None, context, is_preview=True)
        panel.show("Details", rows)

    # The card's buttons

    @property
    def _step(self) -> Finding | None:
        """The finding of the next step, if corotui can take that step."""
        diagnosis = self.state.current_diagnosis
        if diagnosis is None or not diagnosis.guidance.is_automatic:
            return None
        return diagnosis.guidance.finding

    def _card_keys(self) -> list[KeyBinding]:
        """Return the keys that the card shows as buttons, the main one first."""
        first: list[KeyBinding] = []
        last: list[KeyBinding] = []
        if self.state.interrupted_reboot is not None:
            first = [reboot_key(self.console, "")]
        elif self.card.has_problem and self.state.reboot is None:
            logs, shell = self._looking_keys()
            first = [replace(self._fix_key(), label="fix…")]
            last = [logs, shell]
            if count := self.card.new_line_count:
                first.append(replace(logs, label=format_count(count, "new log line")))
                last = [shell]
            last = [*self._resuming_keys(), *last]  # not the main button, as the work may not be finished
        elif step := next_step_key(self.console, self.style_context.now()):
            first = [step]
        if self.card.has_past or (self.card.has_problem and not self._has_present_trouble):
            last.append(acknowledge_key(self.console))
        chosen = self.style_context.keymap.global_keys.get(key_table(self.step), {})
        keys = (*self.with_own_keys(first), *with_own_keys(self._screen_keys(), chosen), *self.with_own_keys(last))
        return [key for key in keys if key.disabled_reason in ("", UNSAVED_REASON)]

    def _resuming_keys(self) -> list[KeyBinding]:
        """Return the keys that end what an operator may have done on purpose: a stop, a standby or a maintenance."""
        keys = ending_keys(self.console, self.selected)
        nodes = self.console.overview.nodes if self.console.overview else ()
        if self._step is None and any(node.condition is NodeCondition.STOPPED for node in nodes):
            keys += [replace(key, label="start nodes…") for key in self.corosync_keys(self.state, "") if key.key == "t"]
        return keys

    @property
    def _has_present_trouble(self) -> bool:
        """Beside a fault or a standby, the key for the past would seem to acknowledge that."""
        overview = self.console.overview
        return overview is not None and overview.verdict.state not in (HealthState.HEALTHY, HealthState.AT_RISK)

    def _screen_keys(self) -> list[KeyBinding]:
        """Return the keys of the screens that say more about the card's subject."""
        state = self.state
        if state.reboot is not None or state.has_planned_symptoms:
            return []
        if self.card.has_past:
            doctor = [KeyBinding("3", "find the cause", do_nothing)] if self.card.tone else []
            return [*doctor, KeyBinding("4", "what happened", do_nothing)]
        if not self.card.has_problem:
            return []
        diagnosis = state.current_diagnosis
        if diagnosis is None or not self.card.has_causes:
            return [KeyBinding("3", "find the cause", do_nothing)]
        has_manual_step = diagnosis.guidance.finding is not None and self._step is None
        return [KeyBinding("3", "instructions" if has_manual_step else "evidence", do_nothing)]

    def press_button(self, key: str) -> None:
        if key == "enter":  # on an event, the key itself would do something else
            self._move_focus(self.ring.picture)
        super().press_button(key)

    # Keys

    def enter_key(self) -> KeyBinding:
        selected = self.selected
        if selected is FENCE_DEVICES:
            return replace(self._fold_key(), key="enter")
        if isinstance(selected, RingEvent):
            label = f"go to {format_clock(selected.at)}"
            return KeyBinding(
                "enter", label, partial(self.console.show_ring, selected.at), "show the ring at that time"
            )
        if step := next_step_key(self.console, self.style_context.now()):
            return step
        if isinstance(selected, LinkItem):
            return KeyBinding("enter", "links", self.console.show_ring, "show the latency and loss of the links")
        if selected is None:
            return KeyBinding("enter", "", do_nothing, disabled_reason="Wait until the cluster state has been read.")
        about = "show parameters, replication, differences, constraints and operations"
        return KeyBinding("enter", "details", partial(self.console.show_details, selected), about)

    def key_bindings(self, state: WorkflowState) -> Sequence[KeyBinding]:
        selected = self.selected
        node = selected if isinstance(selected, str) else ""
        actions = (*trial_keys(self.console, self.style_context.now()), *action_keys(self.console, selected))
        # Beside a list of services, a bare "start" would seem to mean the selected service.
        labels = {"R": "restart nodes", "s": "stop node", "t": "start nodes"}
        corosync = [replace(key, label=labels.get(key.key, key.label)) for key in self.corosync_keys(state, node)]
        reboot = reboot_key(self.console, node)
        test = failover_key(self.console)
        test = replace(test, scope=KeyScope.CLUSTER, is_suggested=state.running_test is not None)
        refresh = replace(self.discover_key(), scope=KeyScope.CLUSTER)
        check = check_key(self.console, selected)
        logs, shell = self._looking_keys()
        about = "add a node to the cluster; shows the plan first"
        scope = KeyScope.OTHER_SELECTION if isinstance(selected, GridItem) else KeyScope.CLUSTER  # the menu is full
        add = KeyBinding("a", "add a node", self.console.add_node, about, self.console.refusal(), scope=scope)
        others = (reboot, test, *actions, check, *corosync, add, refresh, self._fold_key())
        acknowledge = acknowledge_key(self.console)
        if self._has_present_trouble:
            return (self._fix_key(), logs, shell, *others, acknowledge)
        first = (self._fix_key(), acknowledge)
        if self.card.has_problem or (self.console.overview and self.console.overview.troubles):
            return (*first, logs, shell, *others)
        return (*first, *others, logs, shell)

    def _looking_keys(self) -> Sequence[KeyBinding]:
        """The logs and the shell are those of the problem, unless the cursor is on other trouble or on an event."""
        selected = self.selected
        problem = self._problem
        if problem is None or (self._has_own_trouble(selected) and not self._is_about_problem(selected, problem)):
            return looking_keys(self.console, focus_of_row(self.console, selected))
        return looking_keys(self.console, problem, self._manual_step)

    def _problem_focus(self, ring: Ring, overview: Overview) -> LogFocus | None:
        if not self.card.has_problem:
            return None
        diagnosis = self.state.current_diagnosis
        if diagnosis is not None and diagnosis.problems:
            finder = FocusFinder(ring, diagnosis.incidents)
            return self.card.new_lines.focus or finder.of_finding(diagnosis.problems[0])
        services = [GridItem(row.name) for row in overview.rows if row.needs_attention]
        subject = next(iter((*self.ring.shape.troubled_nodes, *services)), None)
        return None if subject is None else focus_of_row(self.console, subject)

    def _has_own_trouble(self, selected: object) -> bool:
        """A healthy node or service is not what the operator wants to look at during a problem."""
        overview = self.console.overview
        if isinstance(selected, GridItem) and overview is not None:
            return any(row.name == selected.service and row.needs_attention for row in overview.rows)
        if isinstance(selected, str):
            return self.ring.picture.is_chosen and selected in self.ring.shape.troubled_nodes
        return isinstance(selected, RingEvent | LinkItem)

    def _is_about_problem(self, selected: object, problem: LogFocus) -> bool:
        if isinstance(selected, GridItem):
            return problem.title in (selected.service, selected.resource)
        return selected in problem.nodes[:1]

    @property
    def _manual_step(self) -> Remedy | None:
        """The next step, if its commands run on one node."""
        diagnosis = self.state.current_diagnosis
        step = diagnosis.guidance.remedy if diagnosis else None
        return step if step is not None and step.node is not None else None

    def _fix_key(self) -> KeyBinding:
        about = "take the doctor's next step; shows the plan first"
        step = self._step
        if step is None:
            reason = "The doctor has no automatic step now. Press 3 to run the doctor."
            return KeyBinding("f", "fix", do_nothing, about, reason, scope=KeyScope.OTHER_SELECTION)
        return KeyBinding("f", "fix", partial(self.fix, step), about, self.console.refusal())

    @property
    def is_outdated(self) -> bool:
        """A diagnosis in the background may be minutes old, and has not queried the fence devices."""
        return True

    async def check_again(self) -> Sequence[Finding]:
        """Return the doctor's next step, so that no fix runs that the doctor would now put after another one."""
        await self.workflow.doctor.diagnose()
        guidance = self.workflow.doctor.guidance
        return [guidance.finding] if guidance.finding is not None and guidance.is_automatic else []

    async def after_fix(self, findings: Sequence[Finding]) -> None:
        await self.workflow.doctor.verify_fix(findings, continues=True)  # the overview shows what is left

    def _fold_key(self) -> KeyBinding:
        selected = self.selected
        overview = self.console.overview
        subject: object = None
        if selected is FENCE_DEVICES:
            subject = selected
        elif isinstance(selected, GridItem) and overview is not None:
            subject = next((row.name for row in overview.rows if row.name == selected.service and row.parts), None)
        reason = "Select a service with several resources first." if subject is None else ""
        key = KeyBinding("space", "fold", partial(self._services.toggle, subject), "show or hide the members", reason)
        return replace(key, scope=KeyScope.OTHER_SELECTION) if reason else key
