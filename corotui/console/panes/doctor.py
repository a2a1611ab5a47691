"""The doctor pane: the causes of the current faults, and their fixes."""

from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from textual.app import ComposeResult

from corotui.cluster.finding import (
    NODE_UNREACHABLE,
    PEERS_NOT_CHECKED,
    Finding,
    Remedy,
    Severity,
    in_brief,
    with_effects_folded,
)
from corotui.cluster.finding_codes import manual_hint
from corotui.cluster.gaps import describe_gaps
from corotui.cluster.phrasing import format_clock
from corotui.cluster.subject import Role
from corotui.console.keys import KeyBinding
from corotui.console.looking import focus_of_row, looking_keys
from corotui.console.new_line_watch import NewLineWatch
from corotui.console.panes.query import QueryPane
from corotui.console.recovery import choose_recovery
from corotui.console.ring_picture import ShapePanel
from corotui.console.session import Session
from corotui.diagnosis.doctor.guidance import NO_GUIDANCE, Diagnosis, Guidance
from corotui.diagnosis.log_context.text import describe_heading, describe_line
from corotui.monitor.changes.unfinished import CHANGE_INTERRUPTED
from corotui.monitor.model import Ring
from corotui.monitor.ring_shape import ring_shape
from corotui.views.findings import (
    find_selected,
    render_cause,
    render_evidence,
    render_instructions,
    row_label,
    summarize_findings,
)
from corotui.views.layout import RenderContext, Row, StyledLine, cut_rows, mark, sections
from corotui.workflow.state import WorkflowState

_FIX = "show the fix"  # the label of both Enter and f
_NEW_LINES = 3
_NEW_LINE_ROWS = 3
_MIN_PICTURE = 5  # lines with the border


def render_doctor(
    state: WorkflowState,
    context: RenderContext,
    gone: Finding | None = None,
    *,
    is_brief: bool = True,
    has_evidence: bool = True,
    guidance: Guidance = NO_GUIDANCE,
    new_lines: Sequence[Row] = (),
) -> list[Row]:
    """Return the impact and the causes, the first one with the next step. `gone` is the finding that was just fixed."""
    if state.doctor is None:
        return context.text(
            "Examining the nodes." if state.busy else "Press r to examine the nodes. This changes nothing."
        )
    ordered = guidance.in_order(state.doctor)
    findings = in_brief(with_effects_folded(ordered, guidance.finding)) if is_brief else ordered
    causes = [finding for finding in findings if finding.severity is not Severity.OK]
    urgent = [finding.code for finding in causes if finding.severity is not Severity.INFO]
    has_problem = any(finding.code != PEERS_NOT_CHECKED for finding in causes)
    step = _render_step(guidance, context, can_recover=bool(state.recoverable))
    gaps = state.diagnosis.gaps if state.diagnosis else ()
    has_impact = guidance.impact and (guidance.outage or state.ring is None or _has_clients(state.ring))
    head = context.text(guidance.impact, style="strong") if has_impact else []
    items = []
    for finding in causes:
        shown = finding if has_evidence else replace(finding, evidence=(), ruled_out=())
        if guidance.finding is not None and finding.key == guidance.finding.key:
            others = _brief_remedies(guidance) if is_brief else guidance.remedies[1:]
            items.append(render_cause(replace(guidance.without_test(shown), remedies=others), context, step))
        else:
            items.append(render_cause(shown, context))
    return sections(
        [] if gone is None else context.text(_describe_fixed(gone), first=mark("done")),
        head + (step if guidance.finding is None else []),
        [] if has_problem else context.text("The doctor found no problems."),
        *items[:1],
        new_lines,
        *items[1:],
        context.note(*describe_gaps(gaps, with_errors=not is_brief)),
        context.note(manual_hint(urgent)) if urgent else [],
    )


def _brief_remedies(guidance: Guidance) -> tuple[Remedy, ...]:
    """Return the remedies beside the next step. A decision with checks of its own leaves its risks to its plan."""
    remedies = []
    for remedy in guidance.other_remedies:
        if remedy == guidance.alternative and remedy.has_own_checks:
            remedies.append(replace(remedy, consequence=""))
        else:
            remedies.append(remedy)
    return tuple(remedies)


def _describe_fixed(finding: Finding) -> str:
    """A finding about one of Pacemaker's settings would read as if that setting had just been made."""
    for remedy in finding.chosen_remedies:
        if remedy.pacemaker_change is not None:
            return f"Done: {remedy.title}."
    return f"Fixed: {finding.what}"


def _render_step(guidance: Guidance, context: RenderContext, *, can_recover: bool) -> list[Row]:
    if not guidance.title:
        return []
    step = f"{guidance.title}, then press r."
    is_recovery = can_recover and guidance.finding is not None and guidance.finding.code == CHANGE_INTERRUPTED
    if guidance.is_automatic or is_recovery:
        step = f"{guidance.title}. Press Enter."
    elif guidance.decision is not None:
        step = f"{guidance.decision_text} press f."
    elif guidance.is_test:
        step = f"{guidance.title}. If it is confirmed, press f."
    elif guidance.alternative is not None:
        step += " If you cannot do that, press f."
    elif guidance.finding is not None and guidance.finding.chosen_remedies:  # a retry, after the manual step
        step = f"{guidance.title}, then press Enter to try again."
    elif guidance.remedy is not None and guidance.remedy.manual_commands:
        step += " Press ! for a shell with the command, or y to copy it."
    elif guidance.remedy is not None and guidance.remedy.needs_search:
        step = f"{guidance.title}. Press o for the logs, and ! for a shell."
    step = step[:1].upper() + step[1:]
    if guidance.remedy is None:
        return context.text(step, first=row_label("Next", "key"))
    rows = context.text(step, style="strong", first=row_label("Next", "key"))
    return rows if is_recovery else rows + render_instructions(guidance.remedy, context)


class DoctorPane(QueryPane):
    """Shows the diagnosed causes. Enter shows the fix for the selected cause and runs it after a confirmation."""

    heading = "Doctor"
    has_details = True
    button_keys = ("enter", "f", "o", "exclamation_mark", "r", "v")
    _gone: Finding | None = None
    """The finding that was fixed most recently, or None if no fix has been verified."""

    _borrowed: Diagnosis | None = None
    """The monitor's diagnosis, if it was shown when the screen opened."""

    def __init__(self, console: Session) -> None:
        super().__init__(console)
        self._new_lines = NewLineWatch(console, _NEW_LINES)
        self._picture_panel = ShapePanel()

    def compose(self) -> ComposeResult:
        yield from super().compose()
        yield self._picture_panel

    def update_content(self) -> None:
        """Render the causes. The ring gets the lines that they leave free."""
        super().update_content()
        ring = self.state.ring
        width, height = self.last_size
        room = min(self.inner_size.height - len(self.row_list.rows), height // 3)
        shown = 0
        if ring is not None and self.display and room >= _MIN_PICTURE:
            shown = self._picture_panel.show_shape("Ring", ring_shape(ring), width, room)
        if not 0 < shown <= room:
            self._picture_panel.set_height(0)

    def on_mount(self) -> None:
        self.row_list.is_ranked = True  # a later result may put another cause above the preliminary one

    def summary(self, state: WorkflowState) -> str:
        listed = [finding for finding in state.doctor or () if finding.role is not Role.EFFECT]
        current = [finding for finding in listed if not finding.is_past]
        past = len(listed) - len(current)
        return ", ".join(filter(None, (summarize_findings(current), f"{past} past" if past else "")))

    def text_to_copy(self) -> tuple[str, str]:
        """Return the commands of a manual fix. The screen wraps them, so they cannot be pasted from there."""
        finding = find_selected(self.state.doctor or (), self.selected)
        remedy = finding.remedies[0] if finding and finding.remedies else None
        if remedy is None or remedy.is_automatic or not remedy.manual_commands:
            return super().text_to_copy()
        return "\n".join(remedy.manual_commands), f"the command for {remedy.node or 'all nodes'}"

    def result(self, state: WorkflowState) -> object:
        return state.doctor

    @property
    def _is_borrowed(self) -> bool:
        return self._borrowed is not None and self._borrowed is self.workflow.doctor.shown

    def data_time(self, state: WorkflowState) -> float:
        shown = self.workflow.doctor.shown
        return shown.at if shown is not None and self._is_borrowed else super().data_time(state)

    def _render_age(self, context: RenderContext) -> list[Row]:
        """The title has the time, except while it shows the running query."""
        shown = self.workflow.doctor.shown
        if shown is None or not shown.is_complete or self.is_outdated or not (self.state.busy or self._is_borrowed):
            return []
        return context.note(f"This diagnosis is from {format_clock(shown.at)}, {context.ago(shown.at)}.")

    def _render_new_lines(self, context: RenderContext) -> list[Row]:
        watch = self._new_lines
        watch.update(self.workflow.doctor.shown, context.now)
        if watch.excerpt is None or not watch.lines:
            return []
        heading = f"{describe_heading(watch.excerpt)}. Press o for all {len(watch.excerpt.lines)}."
        if watch.excerpt.focus.is_narrow:
            heading = f"{describe_heading(watch.excerpt)}. Press o for all programs."
        elif len(watch.lines) == len(watch.excerpt.lines):
            heading = f"{describe_heading(watch.excerpt)}:"
        rows = context.note(heading)
        for item in watch.lines:
            wrapped = StyledLine("  ").wrap(describe_line(item), context.width, indent=4)
            rows += cut_rows([Row(part) for part in wrapped], _NEW_LINE_ROWS, context)
        return rows

    def render_result(self, state: WorkflowState, context: RenderContext) -> Sequence[Row]:
        rows = render_doctor(
            state,
            context,
            self._gone,
            is_brief=not self.shows_commands,
            has_evidence=not self.is_split,
            guidance=self.workflow.doctor.guidance,
            new_lines=self._render_new_lines(context),
        )
        return [*self._render_age(context), *rows]

    @property
    def side_width(self) -> int:
        return self.last_size.width * 2 // 5 if self.is_split else 0

    def details_title(self) -> str:
        return "Passed checks" if find_selected(self.state.doctor or (), self.selected) is None else "Evidence"

    def render_details(self, state: WorkflowState, context: RenderContext) -> Sequence[Row]:
        """Return all evidence for the selected cause, or else the checks that have passed."""
        cause = find_selected(state.doctor or (), self.selected)
        if cause is None:
            passed = [finding.what for finding in state.doctor or () if finding.severity is Severity.OK]
            return context.text(*passed, first=mark("done"))
        return render_evidence(cause, context) or context.note("There is no further evidence.")

    def enter_key(self) -> KeyBinding:
        fix, again, *_ = self.key_bindings(self.state)
        finding = find_selected(self.state.doctor or (), self.selected)
        if finding is not None and finding.code == CHANGE_INTERRUPTED and self.state.recoverable:
            about = "continue, undo or forget the interrupted change; shows the plan first"
            return KeyBinding("enter", "recover", partial(choose_recovery, self.console), about, self.console.refusal())
        # Enter must not lead to a decision, nor to the fix of a cause that is not confirmed.
        guidance = self.workflow.doctor.guidance
        is_unconfirmed = finding == guidance.finding and guidance.is_test
        has_repair = finding is not None and bool(finding.chosen_remedies) and finding.decision is None
        return replace(fix if has_repair and not is_unconfirmed else again, key="enter")

    def fix(self, *findings: Finding) -> None:
        self._gone = None
        # The monitor's diagnosis has not queried the fence devices.
        self.fix_checked(findings, is_outdated=self.is_outdated or self._is_borrowed)

    async def check_again(self) -> Sequence[Finding]:
        self.note_query()
        await self.workflow.doctor.diagnose()
        return self.state.doctor or ()

    async def after_fix(self, findings: Sequence[Finding]) -> None:
        await self.workflow.doctor.verify_fix(findings)
        self.accept_result()  # the verification has followed the changes that the fix caused
        fixed = findings[0]
        remaining = self.state.doctor
        codes = (fixed.code, NODE_UNREACHABLE)  # nothing is known about an unreachable node
        if remaining is not None and not any(other.node == fixed.node and other.code in codes for other in remaining):
            self._gone = fixed
        self.update_content()

    def key_bindings(self, state: WorkflowState) -> Sequence[KeyBinding]:
        reason = self.console.refusal(changes=False)
        finding = find_selected(state.doctor or (), self.selected)
        step = finding.remedies[0] if finding and finding.remedies else None
        focus = focus_of_row(self.console, self.selected, state.doctor or ())
        if finding is None or finding.role is not Role.PROBLEM:
            focus = self._new_lines.focus if self._new_lines.lines else focus
        return (
            replace(self.fix_key(state.doctor or ()), label=_FIX),
            KeyBinding("r", "examine again", self._examine_again, disabled_reason=reason),
            *looking_keys(self.console, focus, step),
            KeyBinding(
                "v",
                "less" if self.shows_commands else "evidence",
                self.toggle_commands,
                "show or hide all evidence and the commands",
            ),
            KeyBinding("escape", "back", partial(self.console.show_extra_pane, None)),
        )

    def activate(self) -> None:
        super().activate()
        self._gone = None
        if self.workflow.doctor.show_latest():
            self._borrowed = self.workflow.doctor.shown
            if self.state.current_diagnosis is not None:
                self.accept_result()

    def _examine_again(self) -> None:
        self._gone = None
        self.refresh_result()

    def query_nodes(self) -> None:
        self.start(self.workflow.doctor.diagnose)


def _has_clients(ring: Ring) -> bool:
    """False for corosync alone while it has quorum. The overview has said that there are none."""
    has_pacemaker = any(view.has_pacemaker for view in ring.nodes) or ring.pacemaker is not None
    return has_pacemaker or ring.is_proxmox or not ring.quorate
