"""The base class of all panes."""

from collections.abc import Callable, Coroutine, Sequence
from dataclasses import replace
from functools import partial
from typing import ClassVar

from textual.app import ComposeResult
from textual.containers import Horizontal, Vertical
from textual.geometry import Size
from textual.widget import Widget

from corotui.cluster.finding import RUNNING_CLUSTER, SETUP_OBSTACLES, Finding
from corotui.cluster.phrasing import format_clock, format_count, format_wait
from corotui.console import changes
from corotui.console.controls import BORDERS, DetailsPanel, KeyButtons, Panel
from corotui.console.gate import Prepare, confirm_plan, plan_and_confirm
from corotui.console.keymap.actions import key_table
from corotui.console.keys import KeyBinding, do_nothing, with_own_keys
from corotui.console.session import UNSAVED_REASON, Session
from corotui.console.terminal.app import ConsolePart
from corotui.console.widgets import RowList
from corotui.errors import UsageError
from corotui.views.findings import alike_findings, find_selected
from corotui.views.layout import WIDE, RenderContext, Row, StyledLine, StyleName, faint, mark, plain_text
from corotui.workflow.setup.next_action import NextAction, NextActionKind, main_action, run_action
from corotui.workflow.setup.step_status import link_warnings, open_step_before, step_status
from corotui.workflow.state import Step, WorkflowState
lazy from corotui.engine.approve.approval import ChangePlan
lazy from corotui.engine.approve.plan_text import PlanText

_ROOMY = 26  # lines of the pane from which an empty line follows the buttons


def why_not_interrupted(state: WorkflowState) -> str:
    """Return the reason why recovery is unavailable, or "" if there is an interrupted rollout to recover."""
    return "" if state.recoverable else state.lost_journal or "No change was interrupted."


class StepPane(ConsolePart, Vertical):
    """Shows the rows of a step in a titled panel. Subclasses render the rows and define the keys."""

    step: ClassVar[Step]
    heading: ClassVar[str] = ""
    """The title of the pane and of its help topic. If empty, the name of the step is used."""
    has_details: ClassVar[bool] = False
    """True if a wide screen shows details beside the rows. See `render_details`."""
    button_keys: ClassVar[Sequence[str]] = ()
    """The default keys that the panel shows as buttons in its first line, the main one first."""
    shows_commands = False
    """True while the pane shows the shell commands of its fixes or its plan."""
    _result: object = None
    _first_shown_at = 0.0

    def __init__(self, console: Session) -> None:
        super().__init__()
        self.console = console
        self.workflow = console.workflow
        self.row_list = RowList()
        """The pane's main list."""
        self.panel = Panel()
        """The panel around that list, whose title also shows a running operation."""
        self._details_panel = DetailsPanel()
        self._toolbar = KeyButtons(self.press_button)
        self._last_size = Size()

    def compose(self) -> ComposeResult:
        with Horizontal():
            yield from self.parts_before_panel()
            with self.panel:
                if self.button_keys:
                    yield self._toolbar
                yield from self.panel_parts()
            yield self._details_panel

    def parts_before_panel(self) -> Sequence[Widget]:
        """Return the widgets before the main panel. `side_width` must count those that are beside it."""
        return ()

    def panel_parts(self) -> Sequence[Widget]:
        """Return the widgets in the main panel, from top to bottom."""
        return (self.row_list,)

    @property
    def focus_order(self) -> Sequence[Widget]:
        """The widgets that Tab visits."""
        return (self.row_list,)

    @property
    def filtered_list(self) -> RowList:
        """The list to which `/` applies."""
        return self.row_list

    def take_focus(self) -> None:
        self.row_list.focus()

    def select(self, about: object) -> None:
        """Move the cursor to the item that represents an object, if the pane has one."""
        self.row_list.select(about)

    @property
    def top_rows(self) -> Sequence[Row]:
        """The rows that the operator sees first."""
        return self.row_list.rows[: self.inner_size.height]

    @property
    def state(self) -> WorkflowState:
        """The current state of the workflow."""
        return self.console.state

    @property
    def selected(self) -> object:
        """The object that the selected row represents, such as a node or finding, or None if nothing is selected."""
        return self.row_list.selected

    @property
    def selected_finding(self) -> object:
        """The key of the finding that `f` fixes, if one is selected."""
        return self.selected

    @property
    def selection_name(self) -> str:
        """The heading of the selected item's actions in the menu."""
        return str(self.selected)

    @property
    def is_typing(self) -> bool:
        """True if a text editor has the focus and consumes most keys."""
        return False

    def activate(self) -> None:
        """Called each time the pane is shown."""

    # Rendering

    def title(self) -> str:
        """Return the title of the pane."""
        return self.heading or self.step.title()

    def summary(self, state: WorkflowState) -> str:
        """Return the text to show beside the pane's title while no operation is running."""
        return next((status.summary for status in state.steps if status.step is self.step), "")

    def data_time(self, state: WorkflowState) -> float:
        """Return the Unix time of the oldest data in the pane, or 0 if it is unknown or the rows show their own times.

        The title shows this time rather than an age, so that an idle screen does not have to be redrawn.
        """
        if self.step not in (Step.PREREQUISITES, Step.NETWORK, Step.CONFIGURATION):
            return 0.0
        return min((facts.taken_at for facts in state.facts.values()), default=0.0)

    def first_shown_at(self, result: object) -> float:
        """Return the Unix time at which `result`, a plan or diagnosis, was first shown.

        Return 0 if `result` is None.
        """
        if result is not self._result:
            self._result = result
            self._first_shown_at = self.style_context.now()
        return 0.0 if result is None else self._first_shown_at

    def render_rows(self, state: WorkflowState, context: RenderContext) -> Sequence[Row]:
        """Return the rows of the pane."""
        raise NotImplementedError

    def render_details(self, state: WorkflowState, context: RenderContext) -> Sequence[Row]:
        """Return the details of the selected item, which are shown beside the rows."""
        return ()

    @property
    def last_size(self) -> Size:
        """The size, or else that before the pane was hidden, so that its first frame afterwards is not outdated."""
        self._last_size = self.size or self._last_size
        return self._last_size

    @property
    def inner_size(self) -> Size:
        """The size inside the border of the main panel."""
        width, height = self.last_size
        return Size(max(0, width - self.side_width - BORDERS), max(0, height - BORDERS - self.toolbar_height))

    @property
    def side_width(self) -> int:
        """The cells of the panels beside the main one."""
        return (self.last_size.width + 1) // 2 if self.is_split else 0

    @property
    def toolbar_height(self) -> int:
        """The lines of the buttons, with the empty line below them."""
        if not self.button_keys:
            return 0
        return 2 if self.last_size.height >= _ROOMY else 1

    def context_for(self, panel_width: int) -> RenderContext:
        """Return the context for the rows of a list in a panel. The cursor and the scrollbar take a cell each."""
        context = self.style_context.render_context(panel_width - BORDERS - 2)
        return replace(context, shows_commands=self.shows_commands)

    @property
    def is_split(self) -> bool:
        """True if the pane shows the details of the selected item beside the rows."""
        return self.has_details and self.last_size.width >= WIDE

    def on_row_list_moved(self) -> None:
        if self.is_split:
            self.update_content()
        elif self.display:
            self._show_buttons()

    def on_resize(self) -> None:
        self.update_content()

    def update_content(self) -> None:
        """Render the pane's title and rows for the current workflow state and pane size."""
        if self.display and self.last_size:  # the size is unknown before the first layout
            context = self.context_for(self.inner_size.width + BORDERS)
            self.panel.show_title(self.render_title(self.title(), context))
            self.row_list.set_rows(self.render_rows(self.state, context))
            self._show_buttons()
            self._details_panel.display = self.is_split
            if self.is_split:
                self._details_panel.styles.width = self.side_width
                details = self.render_details(self.state, self.context_for(self.side_width))
                self._details_panel.show(self.details_title(), details)

    def _show_buttons(self) -> None:
        """The row keeps its line without buttons, so that the text below it never jumps."""
        if not self.button_keys:
            return
        bound = {key.key: key for key in self.key_bindings(self.state)}
        if not self.is_typing:
            bound["enter"] = self.enter_key()
        by_label: dict[str, KeyBinding] = {}
        for name in self.button_keys:
            key = bound.get(name)
            if key is not None and key.label and key.disabled_reason in ("", UNSAVED_REASON):
                by_label.setdefault(key.label, key)
        self._toolbar.styles.height = self.toolbar_height
        self._toolbar.show_keys(self.with_own_keys(list(by_label.values())), self.inner_size.width - 2)

    def details_title(self) -> str:
        return "Details"

    def render_title(self, title: str, context: RenderContext, tone: StyleName = "") -> StyledLine:
        """Return a title with the running operation, its elapsed time and its timeout, or else with the summary."""
        state = self.state
        data_time = self.data_time(state)
        parts = (self.summary(state), f"as of {format_clock(data_time)}" if data_time else "")
        right = faint(", ".join(filter(None, parts)))
        if state.busy:
            progress = state.progress
            limits = progress.limits if progress is not None and progress.running and len(progress.steps) == 1 else {}
            wait = format_wait(state.busy_since, next(iter(limits.values()), None), context.now)
            right = StyledLine(mark("busy"), state.busy, (f"  {wait}" if wait else "", "context"))
        return StyledLine((title, tone or "strong"), "  " if right.width else "", right).truncate(context.width - 2)

    def text_to_copy(self) -> tuple[str, str]:
        """Return the text that `y` copies, and a short description of it."""
        rows = self.row_list.rows
        selected = self.selected
        if selected is None:
            return plain_text(rows), "the page"
        return plain_text(row for row in rows if row.about == selected), "the item"

    # Keys

    def key_bindings(self, state: WorkflowState) -> Sequence[KeyBinding]:
        """Return the pane's own keys, the most important first. The screen adds Enter, `.` and `?`.

        A binding for "escape" replaces going back. It runs only if there is no filter to clear.
        """
        return ()

    def with_own_keys(self, keys: Sequence[KeyBinding]) -> Sequence[KeyBinding]:
        """Return keys of this pane as keys.toml has changed them."""
        return with_own_keys(keys, self.style_context.keymap.screen_keys.get(key_table(self.step), {}))

    def press_button(self, key: str) -> None:
        """Run the key of a button that was clicked, wherever the focus is."""
        self.console.show_message("")
        if not self.press(key):
            self.call_later(self.run_action, f"screen.click_key({key!r})")

    def press(self, key_name: str) -> bool:
        """Run the pane's action for a key, or show why it is disabled. Return False if the key is not bound."""
        key = self._binding(key_name)
        if key is None:
            return False
        if key.disabled_reason:
            self.console.refuse(key.disabled_reason, partial(self.press_if_unchanged, key, self.selected))
        else:
            self.console.attempt(key.action)
            self.console.render_now()
        return True

    def _binding(self, key_name: str) -> KeyBinding | None:
        keys = (self.enter_key(), *self.key_bindings(self.state))
        return next((key for key in keys if key.key == key_name), None)

    def press_if_unchanged(self, pressed: KeyBinding, selected: object) -> None:
        """Run a key that had to wait, if it still means what the operator saw."""
        key = self._binding(pressed.key)
        if self.display and key is not None and (key.label, self.selected) == (pressed.label, selected):
            self.press(key.key)
        else:
            self.console.show_message("Your last key did not run, because the screen has changed. Press it again.")

    def action(self) -> NextAction:
        """Return the step's main action."""
        return main_action(replace(self.state, busy=""))  # a key that is pressed meanwhile waits

    def enter_key(self) -> KeyBinding:
        """Return the binding that runs the step's main action. Its label is empty if there is no action."""
        action = self.action()
        label = "" if action.kind is NextActionKind.NONE else action.label[:1].lower() + action.label[1:]
        reason = self.console.refusal(changes=action.kind.is_change) or action.reason
        return KeyBinding("enter", label, partial(self.run_main_action, action), disabled_reason=reason)

    def run_main_action(self, action: NextAction) -> None:
        """Run an action. If the action changes nodes, show its plan and prompt for confirmation first."""
        console = self.console
        match action.kind:
            case NextActionKind.FIX:
                self.fix(*action.findings)
            case NextActionKind.INSTALL:
                self.confirm_change(partial(changes.plan_install, console, action.label))
            case NextActionKind.APPLY:
                assert self.state.plan is not None
                dialog = changes.rollout_dialog(console, action.label, self.state.plan)
                confirm_plan(console, dialog, partial(changes.plan_rollout, console, action.label))
            case NextActionKind.RECOVER:
                self.start(changes.recover, console)
            case _:
                self.start(run_action, self.workflow, action)

    def confirm_change[P: ChangePlan](self, prepare: Prepare[P]) -> None:
        """Make a plan in the background, and ask the operator to confirm the plan."""
        self.start(plan_and_confirm, self.console, prepare)

    def start(self, work: Callable[..., Coroutine[object, object, object]], *arguments: object) -> None:
        """Start work on nodes in the background."""
        self.console.background.start(partial(work, *arguments))

    def push_conf_undo(self, description: str) -> None:
        """Register an undo action that restores the previous corosync.conf."""
        written = self.state.conf

        def revert() -> None:
            if self.state.conf != written:
                raise UsageError("Cannot undo, because corosync.conf has changed since then.", changed="")
            self.workflow.edit.undo_conf()

        self.console.push_undo(description, revert)

    def discover_key(self, unavailable: str = "") -> KeyBinding:
        """Return the binding of the `r` key, which queries the nodes again.

        If `unavailable` is set, the key is disabled and `unavailable` is shown as the reason.
        """
        reason = self.console.refusal(changes=False) or unavailable
        return KeyBinding("r", "refresh", self.console.discover, "reconnect and query all nodes again", reason)

    def commands_key(self, findings: Sequence[Finding] | None = None) -> KeyBinding:
        """Return the binding of `v`, which shows or hides shell commands. With `findings`, one must have a fix."""
        has_commands = findings is None or any(finding.chosen_remedies for finding in findings)
        reason = "" if has_commands or self.shows_commands else "There are no commands to show."
        label = "hide commands" if self.shows_commands else "commands"
        return KeyBinding("v", label, self.toggle_commands, "show or hide the commands that corotui runs", reason)

    def toggle_commands(self) -> None:
        self.shows_commands = not self.shows_commands

    # Findings

    def ignore_key(self) -> KeyBinding:
        """Return the binding of `I`, which passes the errors that a flag of `apply` can override."""
        status = open_step_before(self.state, self.step) or step_status(self.state, self.step)
        errors = status.blockers
        if status.step not in (Step.NETWORK, Step.CONFIGURATION):
            errors = tuple(finding for finding in errors if finding.code in (RUNNING_CLUSTER, *SETUP_OBSTACLES))
        if self.step is Step.NETWORK:
            errors = errors or link_warnings(self.state)
        reason = self.console.refusal() or ("" if errors else "There is no error that can be ignored.")
        text = PlanText(
            risks=[f"{finding.what} {finding.why}".strip() for finding in errors],
            steps=["Let the setup continue in spite of this."],
        )
        codes = self.state.ignored_codes.union(finding.code for finding in errors)
        ignore = partial(self.workflow.update, ignored_codes=codes)
        prompt = partial(self.console.confirm, "Ignore the errors", ignore, text=text, is_dangerous=True)
        return KeyBinding("I", "ignore errors", prompt, "continue in spite of the errors; prompts first", reason)

    def fix_key(self, findings: Sequence[Finding]) -> KeyBinding:
        """Return the binding of `f`, which fixes the selected finding. In the setup, it does so on all nodes."""
        finding = find_selected(findings, self.selected_finding)
        reason = self.console.refusal()
        label = "fix"
        chosen = [] if finding is None else [finding]
        if finding is not None and self.step is not Step.RING:
            chosen = alike_findings(findings, finding)
        if finding is None:
            reason = reason or "Select a finding first."
        elif not finding.chosen_remedies:
            reason = reason or "This finding has no automatic fix."
        elif len(chosen) > 1:
            label = f"fix on {format_count(len(chosen), 'node')}"
        elif finding.node and all(remedy.node for remedy in finding.chosen_remedies):
            label = f"fix on {finding.node}"
        fix = do_nothing if finding is None else partial(self.fix, *chosen)
        return KeyBinding("f", label, fix, "fix the selected finding; shows the plan first", reason)

    def fix(self, *findings: Finding) -> None:
        """Show the plan that fixes these findings, and run it if the operator agrees."""
        self.fix_checked(findings, is_outdated=self.is_outdated)

    def fix_checked(self, findings: Sequence[Finding], *, is_outdated: bool) -> None:
        """Like `fix`. Outdated findings are checked again first."""
        fix = partial(changes.fix, check_again=self.check_again, on_fixed=self.after_fix, is_outdated=is_outdated)
        self.start(fix, self.console, findings)

    @property
    def is_outdated(self) -> bool:
        """True if the cluster has changed since the pane's findings were made."""
        return False

    async def check_again(self) -> Sequence[Finding]:
        """Query the nodes again and return the current findings of this pane."""
        await self.workflow.nodes.discover(again=True)
        return self.state.findings

    async def after_fix(self, findings: Sequence[Finding]) -> None:
        """Called after all fixes have succeeded. Not called if a fix fails, so that the error stays visible."""
