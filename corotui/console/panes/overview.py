"""The Overview screen: the worst problems, the nodes, the services by node, and the latest events."""

from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from textual.app import ComposeResult
from textual.containers import Horizontal

from corotui.cluster.finding import Finding, Remedy
from corotui.cluster.gaps import QueryGap, describe_gaps
from corotui.console.acknowledgement import acknowledge_key
from corotui.console.actions import action_keys
from corotui.console.failover import failover_key
from corotui.console.first_service import next_step_key, start_due_check, trial_keys
from corotui.console.keys import KeyBinding, KeyScope, do_nothing
from corotui.console.looking import focus_of_row, looking_keys, shell_key
from corotui.console.new_line_watch import NewLineWatch
from corotui.console.panes.cluster import ClusterPane
from corotui.console.panes.details import render_subject
from corotui.console.reboot import reboot_key
from corotui.console.render.first_service import render_first_service
from corotui.console.render.grid import FENCE_DEVICES, GridItem, render_folded_grid
from corotui.console.render.header import diagnosed_troubles, is_planned_work
from corotui.console.render.layout import BLANK_ROW, WIDE, LazyRow, RenderContext, Row, StyledLine, mark, sections
from corotui.console.render.overview import (
    HEALTHY_NODES,
    render_condition,
    render_diagnosis,
    render_earlier_diagnosis,
    render_nodes,
    render_problems,
)
from corotui.console.render.reboot import is_explained, planned_condition, render_interruption, render_reboot
from corotui.console.render.ring import as_planned, render_events, render_quorum_services
from corotui.console.service_check import check_key
from corotui.console.session import Session
from corotui.console.widgets import RowList
from corotui.monitor.events.kinds import EventKind
from corotui.monitor.health import HealthKind
from corotui.monitor.links import is_losing_a_member
from corotui.monitor.model import Ring
from corotui.monitor.overview.grid import GridRow
from corotui.monitor.overview.model import Overview, Trouble
from corotui.monitor.overview.nodes import OverviewNode
from corotui.monitor.services.age import stale_services_time
from corotui.monitor.stability.text import recent_events
from corotui.stack.pacemaker.services import ServiceState
from corotui.workflow.first_service import ServiceStage, service_stage
from corotui.workflow.state import RebootStatus, WorkflowState
lazy from corotui.console.timeline_view import TimelineView
lazy from corotui.diagnosis.log_context.focus import LogFocus

_MAX_UNFOLDED_ROWS = 12  # with more services and resources, only the services that need attention start unfolded
_MIN_EVENTS_HEIGHT = 4  # lines, including the rule
_MIN_HEIGHT = 12  # lines of the pane below which the events are hidden
_TALL_OUTPUT_LINES = 5  # lines of a failed command that a tall pane shows
_MIN_TIMELINE = 6  # lines
_MIN_TROUBLED_TIMELINE = 4  # the axis, two lanes and the legend
_MAX_TIMELINE = 18
_TALL = 30  # lines of the pane from which it shows more problems, and a wide pane also shows the details


class OverviewPane(ClusterPane):
    """Shows the cluster at a glance. The latest events, and on a large screen the details, stay in view below."""

    DEFAULT_CSS = "OverviewPane > #below RowList { scrollbar-size-vertical: 0; }"

    heading = "Overview"

    def __init__(self, console: Session) -> None:
        super().__init__(console)
        self.title_line.styles.height = 1
        self._toggled: set[object] = set()
        """The services, and the groups of healthy nodes and fence devices, whose folding the operator has changed."""
        self._grid: tuple[object, list[Row]] = (None, [])
        """The rows of the grid, with everything that they were rendered from."""
        self._timeline: TimelineView | None = None
        self._new_lines = NewLineWatch(console, 1, only_recent=True)
        self._down: set[str] = set()
        self._has_new_outage = False
        self._has_causes = False
        self._has_problems = False
        self._has_timeline = False
        self._above = Horizontal(self.row_list)
        self._events = RowList(focusable=False)
        self._preview = RowList(focusable=False)
        self._below = Horizontal(self._events, self._preview, id="below")

    def compose(self) -> ComposeResult:
        yield from (self.title_line, self._above, self._below)

    # Rendering

    def title(self) -> str:
        reboot = self.state.reboot
        return "" if reboot is None else reboot.title  # the navigation line names the screen

    def summary(self, state: WorkflowState) -> str:
        filter_text = self.row_list.filter_text
        if filter_text:
            return f"filter: {filter_text}"
        progress = state.progress
        if state.running_reboot is None or progress is None or progress.in_this_process:
            return ""
        return f"run by {progress.operator or 'another corotui'}"

    @property
    def _is_tall(self) -> bool:
        return self.last_size.height >= _TALL

    def render_rows(self, state: WorkflowState, context: RenderContext) -> Sequence[Row]:
        ring = state.ring
        overview = self.console.overview
        if ring is None or overview is None:
            return context.text("Querying the nodes." if state.nodes else "Press 6 to add nodes.")
        overview = _with_diagnosed_outages(overview, diagnosed_troubles(state, ring))
        reboot = state.reboot
        if reboot is not None:
            ring = replace(ring, findings=tuple(item for item in ring.findings if not is_explained(item, reboot)))
        most = 6 if self._is_tall else 2
        causes = self._render_causes(ring, context, most)
        self._has_causes = bool(causes)
        self._has_problems = bool(causes or overview.troubles)
        start_due_check(self.console, context.now)
        first_service = render_first_service(state, context, is_readonly=self.console.readonly)
        if not causes and service_stage(state, context.now) in (ServiceStage.NO_FENCING, ServiceStage.NO_ADDRESS):
            causes, first_service = first_service, []
        problems = sections(
            render_problems(ring, overview, context, most, causes, is_busy=bool(state.busy)), first_service
        )
        problems += context.note(*describe_gaps(_current_gaps(state, ring))[:most])
        if any(trouble.kind is HealthKind.COROSYNC_STOPPED for trouble in overview.troubles):
            problems += context.note(f"Press {context.key('t')} to start corosync, or 6 to set up the cluster.")
        is_open = HEALTHY_NODES in self._toggled or bool(self.row_list.filter_text)
        nodes = render_nodes(ring, overview.nodes, context, is_open=is_open, condition=self._render_condition)
        services = self._render_services(ring, self._without_explained_failures(overview), context)
        note = [] if state.running_reboot else self.render_operation_note(state, context)
        is_cramped = self._timeline_room(len(sections([*note, *problems], nodes, services))) < _MIN_TROUBLED_TIMELINE
        if is_cramped and self._has_causes and not is_open and all(node.is_healthy for node in overview.nodes):
            nodes = render_nodes(ring, overview.nodes, context, is_open=False, is_cramped=True)
        down = {row.name for row in overview.rows if row.state is ServiceState.DOWN and row.needs_attention}
        rows = sections([*note, *problems], nodes, services)
        if down and len(rows) > self.last_size.height - 1:
            rows = sections([*note, *problems], services, nodes)  # the grid begins with what is down
        self._has_new_outage = not down <= self._down
        self._down = down
        if is_planned_work(state, overview.troubles):
            rows = [LazyRow(partial(_planned, row), row.about) for row in rows]
        timeline = self._render_timeline(ring, len(rows), context) if reboot is None else []
        self._has_timeline = bool(timeline)
        if reboot is None:
            return sections(rows, timeline)
        return [*self._render_reboot(reboot, context), *([] if note or problems else [BLANK_ROW]), *rows]

    def _render_causes(self, ring: Ring, context: RenderContext, most: int) -> list[Row]:
        """Return what the doctor has found."""
        diagnosis = self.state.diagnosis
        if diagnosis is None or self.state.has_planned_symptoms or is_losing_a_member(ring):
            return []
        is_busy = bool(self.state.busy)
        if self.state.current_diagnosis is None:
            return render_earlier_diagnosis(diagnosis, ring, context, most, is_busy=is_busy)
        offers_fix = self._step is not None and not self.console.readonly
        watch = self._new_lines
        watch.update(diagnosis if diagnosis.problems else None, context.now)
        quote = None
        count = 0
        if watch.excerpt is not None and not watch.excerpt.focus.is_narrow:  # the lines are about the problem
            quote = watch.lines[0].line if watch.lines else None
            count = len(watch.excerpt.lines)
        return render_diagnosis(
            diagnosis, context, most, offers_fix=offers_fix, is_busy=is_busy, new_line=quote, new_count=count
        )

    def _without_explained_failures(self, overview: Overview) -> Overview:
        """Leave out the failed actions of the service whose cause stands above. Its details have them."""
        diagnosis = self.state.current_diagnosis
        if diagnosis is None or not self._has_causes or not diagnosis.problems:
            return overview
        place = diagnosis.problems[0].place
        rows = []
        for row in overview.rows:
            others = tuple(failure for failure in row.failures if failure.resource != place)
            rows.append(replace(row, failures=others))
        return replace(overview, rows=tuple(rows))

    @property
    def _step(self) -> Finding | None:
        """The finding of the next step, if corotui can take that step."""
        diagnosis = self.state.current_diagnosis
        if diagnosis is None or not diagnosis.guidance.is_automatic:
            return None
        return diagnosis.guidance.finding

    def _timeline_room(self, used: int) -> int:
        height = self.last_size.height
        return min(_MAX_TIMELINE, height - (height // 3 if self._is_tall else 0) - used - 2)

    def _render_timeline(self, ring: Ring, used: int, context: RenderContext) -> list[Row]:
        """Return the timeline, in which lanes share a row if need be. A low pane leaves out the events for that."""
        room = self._timeline_room(used)
        least = _MIN_TROUBLED_TIMELINE if self._has_causes else _MIN_TIMELINE
        if ring.stability is None or not ring.stability.observed or room < least:
            return []
        if self._timeline is None:
            self._timeline = TimelineView(self.console)
        wanted = room if self._is_tall else min(room, max(_MIN_TIMELINE, room - _MIN_EVENTS_HEIGHT))
        rows = self._timeline.render(ring, context, wanted, limit=room)
        return rows if len(rows) <= room else []

    def _render_reboot(self, reboot: RebootStatus, context: RenderContext) -> list[Row]:
        rows = render_reboot(reboot, context)
        if not reboot.is_running:
            return rows + render_interruption(reboot, context, _TALL_OUTPUT_LINES if self._is_tall else 0)
        if self.console.stoppable and self.workflow.stop_requested():
            rows += context.text("The reboot stops after the current node.", style="needs", first=mark("needs"))
        return rows

    def _render_condition(self, node: OverviewNode) -> StyledLine:
        reboot = self.state.reboot
        planned = "" if reboot is None else planned_condition(node.name, node.condition, reboot)
        return StyledLine(mark("busy"), planned) if planned else render_condition(node)

    def _render_services(self, ring: Ring, overview: Overview, context: RenderContext) -> list[Row]:
        """Return the grid, or the quorum device and /etc/pve of a cluster without services."""
        if not overview.rows:
            return render_quorum_services(ring, context)
        is_stale = stale_services_time(ring, context.now) is not None
        inputs = (overview, context.width, frozenset(self._toggled), bool(self.row_list.filter_text), is_stale)
        if inputs != self._grid[0]:
            is_small = sum(1 + len(row.parts) for row in overview.rows) <= _MAX_UNFOLDED_ROWS
            is_open = partial(self._is_open, is_small=is_small)
            lists_devices = FENCE_DEVICES in self._toggled or bool(self.row_list.filter_text)
            rows = render_folded_grid(overview, context, is_open, lists_devices=lists_devices)
            if is_stale:
                rows = [LazyRow(partial(_dimmed, row), row.about) for row in rows]
            self._grid = (inputs, rows)
        return self._grid[1]

    def _is_open(self, row: GridRow, *, is_small: bool) -> bool:
        if self.row_list.filter_text:
            return True
        return (is_small or row.needs_attention) != (row.name in self._toggled)

    def on_row_list_moved(self) -> None:
        self._update_below()

    def on_row_list_filtered(self) -> None:
        self.update_content()

    def update_content(self) -> None:
        """Render the grid, and give the remaining lines to the events."""
        was_at_top = self.row_list.scroll_offset.y == 0
        super().update_content()
        self._update_below()
        # If the problems push the selected row off the screen, they matter more.
        if self._has_new_outage or (was_at_top and self._has_problems):
            self.row_list.show_from(0)

    def _update_below(self) -> None:
        if not (self.display and self.last_size):
            return
        width, height = self.last_size
        recent = recent_events(self.state.ring_events, self.state.ring.stability if self.state.ring else None)
        if self._has_causes:
            recent = [event for event in recent if event.kind is not EventKind.DIAGNOSED]
        has_preview = self._is_tall and width >= WIDE
        least = height // 3 if has_preview else min(_MIN_EVENTS_HEIGHT, 2 + len(recent))
        if (self.state.reboot is not None or self._down or self._has_timeline) and not has_preview:
            least = 0  # the rows above matter more
        below = max(least, height - len(self.row_list.rows) - 2) if height >= _MIN_HEIGHT else 0
        if (not recent or below < 2) and not has_preview:
            below = 0
        self._below.styles.height = below
        self._preview.display = has_preview
        context = self.style_context.render_context((width // 2 if has_preview else width) - 2)
        events = render_events(recent[-max(1, below) :], context)
        self._events.set_rows([Row(row.line) for row in (Row(context.rule("Events")), *events)][:below])
        if has_preview:
            details = render_subject(self.console, self.selected, None, context, is_preview=True)
            self._preview.set_rows([Row(context.rule("Details")), *details][:below])

    # Keys

    def enter_key(self) -> KeyBinding:
        selected = self.selected
        if selected in (HEALTHY_NODES, FENCE_DEVICES):
            return replace(self._fold_key(), key="enter")
        if step := next_step_key(self.console, self.style_context.now()):
            return step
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
        step = self._manual_step(selected)
        logs, shell = looking_keys(self.console, self._log_focus(selected), step)
        if node in state.node_names:  # the logs may be those of the problem, but the shell is on the chosen node
            shell = shell_key(self.console, [node], step)
        about = "add a node to the cluster; shows the plan first"
        scope = KeyScope.OTHER_SELECTION if isinstance(selected, GridItem) else KeyScope.CLUSTER  # the menu is full
        add = KeyBinding("a", "add a node", self.console.add_node, about, self.console.refusal(), scope=scope)
        others = (reboot, test, *actions, check, *corosync, add, refresh, self._fold_key())
        first = (self._fix_key(), acknowledge_key(self.console))
        if self._has_problems:
            return (*first, logs, shell, *others)
        return (*first, *others, logs, shell)

    def _log_focus(self, selected: object) -> LogFocus | None:
        """The cursor starts on a node. While the screen quotes a new line, a row without trouble leads to that line."""
        focus = focus_of_row(self.console, selected)
        if self._is_about_problem(selected) and (focus is None or focus.at is None):
            return self._new_lines.focus or focus
        return focus

    def _is_about_problem(self, selected: object) -> bool:
        """False if another service is selected than the one that has the first problem."""
        diagnosis = self.state.current_diagnosis
        if diagnosis is None or not isinstance(selected, GridItem):
            return diagnosis is not None
        names = {selected.service}
        for service in diagnosis.ring.services if diagnosis.ring else ():
            if service.name == selected.service:
                names.update(resource.name for resource in service.resources)
        return any(problem.place in names for problem in diagnosis.problems[:1])

    def _manual_step(self, selected: object) -> Remedy | None:
        """The next step, unless another node is selected than the one on which its commands run."""
        diagnosis = self.state.current_diagnosis
        step = diagnosis.guidance.remedy if diagnosis else None
        return step if step is not None and step.node is not None and selected in (step.node, HEALTHY_NODES) else None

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
        if selected in (HEALTHY_NODES, FENCE_DEVICES):
            subject = selected
        elif isinstance(selected, GridItem) and overview is not None:
            subject = next((row.name for row in overview.rows if row.name == selected.service and row.parts), None)
        reason = "Select a service with several resources first." if subject is None else ""
        key = KeyBinding("space", "fold", partial(self._toggle, subject), "show or hide the members", reason)
        return replace(key, scope=KeyScope.OTHER_SELECTION) if reason else key

    def _toggle(self, subject: object) -> None:
        if isinstance(subject, str):
            self.row_list.select(GridItem(subject))
        self._toggled ^= {subject}


def _current_gaps(state: WorkflowState, ring: Ring) -> list[QueryGap]:
    """Return what the monitor cannot read, and what the diagnosis of a present problem has not read."""
    gaps = [gap for view in ring.nodes if view.reachable for gap in view.gaps]
    diagnosis = state.current_diagnosis
    if diagnosis is not None and diagnosis.problems:
        gaps += diagnosis.gaps
    return gaps


def _planned(row: Row) -> StyledLine:
    return as_planned(row.line)


def _dimmed(row: Row) -> StyledLine:
    return row.line.styled("context")


def _with_diagnosed_outages(overview: Overview, troubles: Sequence[Trouble]) -> Overview:
    """Return the overview in which the services that clients cannot use are down, as in the header."""
    down = {name for trouble in troubles if trouble.kind is HealthKind.SERVICE_DOWN for name in trouble.names}
    if not down:
        return overview
    rows = tuple(replace(row, state=ServiceState.DOWN) if row.name in down else row for row in overview.rows)
    return replace(overview, rows=rows)
