"""The main screen: header, navigation, current pane, log and footer. A page of the wizard also gets its frame.

A key goes to the pane first, and then to the global bindings.
"""

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from importlib import import_module
from typing import ClassVar, Protocol, runtime_checkable

from textual import events
from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.containers import Vertical
from textual.screen import Screen

from corotui.cluster.phrasing import format_clock, format_node_names
from corotui.console.activity_log import LogEntry, LogPane, render_entry_text
from corotui.console.command_line import EXAMPLE_COMMANDS, commands, palette_entries, run_command
from corotui.console.controls import Panel
from corotui.console.dialogs.base import Sheet
from corotui.console.help_topics import help_topic
from corotui.console.keymap.actions import STEP_KEYS, key_table
from corotui.console.keys import KeyBinding, KeyScope, changed_keys, default_key, with_own_keys
from corotui.console.navigation import (
    DONE,
    OVERVIEW,
    SETUP_STEPS,
    TABS,
    ExtraPane,
    render_tabs,
    screen_of,
    screen_order,
    screens_by_command,
)
from corotui.console.notice import Notice
from corotui.console.panes.base import StepPane
from corotui.console.reboot import stop_reboot
from corotui.console.session import READONLY_REASON, UNSAVED_REASON, Session
from corotui.console.terminal.app import ConsolePart
from corotui.console.themes import THEME_NAMES, remember_theme
from corotui.console.toast import Toaster
from corotui.console.widgets import CommandInput, HeaderBar, KeyHints, MessageBar, RowList, TabLine
from corotui.console.wizard.frame import WizardFrame
from corotui.console.wizard.head import DONE_KEY
from corotui.console.wizard.page import WizardPage
from corotui.views.header import render_header
from corotui.views.layout import RenderContext, StyledLine, plain_text
from corotui.views.progress import describe_wait
from corotui.workflow.state import FAILOVER_VIEW, Step, WorkflowState
lazy from corotui.console.dialogs.action_menu import ActionMenu
lazy from corotui.console.dialogs.help import HelpDialog
lazy from corotui.console.dialogs.palette import PaletteDialog
lazy from corotui.console.dialogs.picking import ChoiceDialog

_OLD_ERROR = 60.0  # seconds
_TOAST_MIN_HEIGHT = 20  # lines below which a notification could reach the problem card
LOG_MIN_HEIGHT = 14  # lines below which the log and the tabs are hidden


@runtime_checkable
class TextPane(Protocol):
    """A pane that shows a file. `/` searches its text."""

    def start_search(self) -> None:
        """Prompt for the text to find."""

    def next_match(self, direction: int) -> None:
        """Go to the next (1) or previous (-1) match."""

    def clear_search(self) -> bool:
        """Remove the highlights. Return False if there were none."""


def _is_end_of_reboot(state: WorkflowState) -> bool:
    """True if the last error reports the interruption of the reboot, which the header and the overview show."""
    reboot = state.interrupted_reboot
    progress = state.progress
    if reboot is None or progress is None or state.outcome is None:
        return False
    return (progress.title, progress.error) == (reboot.title, state.error)


class MainScreen(ConsolePart, Screen[None]):
    """The screen of one open cluster."""

    AUTO_FOCUS = ""
    BINDINGS: ClassVar[list[BindingType]] = [Binding("shift+tab", "switch_focus(-1)", show=False)]

    def __init__(self, console: Session) -> None:
        super().__init__()
        self.console = console
        self._extra_pane: ExtraPane | None = None
        self._menu: ActionMenu | None = None
        self._panes: dict[str, StepPane] = {}  # panes are kept so that they retain their cursor and text
        self.pane = self._find_pane(self._wanted)
        """The pane that is shown."""
        self.log_pane = LogPane()
        """The log under the pane."""
        self._header = HeaderBar()
        self._wizard = WizardFrame(console, self._click_button)
        self._has_left_wizard = False  # until then, the other screens have nothing to show, and the tabs are hidden
        self._deviations = MessageBar()
        self._wait = MessageBar()
        self.message_bar = MessageBar()
        """The message area above the activity log."""
        self._error = ("", 0.0)  # with the time at which it appeared
        self._notice: Notice | None = None
        self._toast = Toaster(self)
        self._keymap_notice = MessageBar()  # separate, so that messages from background work cannot replace it
        self._log_panel = Panel(self.log_pane, id="log")
        self._page = Vertical(id="page")
        self._tabs = TabLine()
        self.footer = KeyHints()
        """The last line, with the keys."""
        self._command_input = CommandInput(self._command_closed)
        back = "go back, clear a filter, leave the log, or stop at a safe point"
        built_in = (
            KeyBinding("escape", "back", self._go_back, back),
            KeyBinding("left", "previous", partial(self._move, -1), "go to the previous screen"),
            KeyBinding("right", "next", partial(self._move, 1), "go to the next screen"),
            KeyBinding("tab", "next panel", self.action_switch_focus, "go to the next panel, and then to the log"),
            KeyBinding("full_stop", "actions", self._show_actions, "list the actions for the selected item"),
            KeyBinding("question_mark", "help", self.show_help, "show this help"),
            KeyBinding(
                "colon",
                "commands",
                partial(self._open_command_input, ":"),
                f"type a screen name or a command, such as: {', '.join(EXAMPLE_COMMANDS)}",
            ),
            KeyBinding(
                "slash",
                "filter",
                self._filter,
                "show only matching items; !text hides matches",
            ),
            KeyBinding("y", "copy", self._copy, "copy the selected item to the clipboard and to a file"),
            KeyBinding(
                "n", "next match", partial(self._next_match, 1), "go to the next match of the filter; N goes back"
            ),
            KeyBinding("ctrl+p", "search", self._search, "search for a command, node, finding, option or term"),
            KeyBinding("1", "overview", partial(console.go_to_step, Step.RING), "show the nodes and services"),
            KeyBinding("2", "ring", console.show_ring, "show the links, history and logs"),
            KeyBinding("3", "doctor", partial(self.show_extra_pane, "doctor"), "diagnose the cluster"),
            KeyBinding("4", "incidents", partial(self.show_extra_pane, "incidents"), "explain fencings and reboots"),
            KeyBinding("5", "review", partial(self.show_extra_pane, "review"), "predict single failures"),
            KeyBinding("6", "setup", partial(console.go_to_step, Step.NODES), "change nodes, links and corosync.conf"),
            KeyBinding("7", "fencing", partial(console.go_to_step, Step.FENCING), "set up and check fencing"),
            KeyBinding("d", "doctor", partial(self.show_extra_pane, "doctor")),
            KeyBinding("i", "incidents", partial(self.show_extra_pane, "incidents")),
            KeyBinding("u", "undo", console.undo, "undo the last change to the cluster directory"),
            KeyBinding("l", "log", self.cycle_log_size, "change the size of the log"),
            KeyBinding("ctrl+l", "redraw", self._redraw, "redraw the screen"),
            KeyBinding("q", "quit", console.request_quit, "quit; prompts first if an operation is running"),
        )
        self._default_global_keys = built_in
        self._log_keys = (
            KeyBinding("enter", "details", self._show_log_entry),
            KeyBinding("l", "larger", self.cycle_log_size),
            KeyBinding("y", "copy", self._copy),
            KeyBinding("ctrl+s", "save", console.save_log),
            KeyBinding("escape", "back", self._go_back),
        )
        self.global_actions: dict[str, Callable[[], object]] = {
            **{key.key: key.action for key in built_in},
            "N": partial(self._next_match, -1),
            "ctrl+s": console.save_log,
            "ctrl+c": console.request_quit,
            **{STEP_KEYS[step]: partial(console.go_to_step, step) for step in SETUP_STEPS},
            DONE_KEY: console.show_done,
        }
        """The actions of keys that the current pane does not handle."""

    def compose(self) -> ComposeResult:
        yield self._header
        yield self._tabs
        with Vertical(id="middle"), self._page:
            yield self.pane
            yield self.message_bar
            yield self._keymap_notice
            yield self._deviations
            yield self._wait
            yield self._log_panel
        yield self.footer
        yield self._command_input

    async def on_mount(self) -> None:
        if isinstance(self.pane, WizardPage):
            await self._wizard.mount_in(self._page)
        self._apply_breakpoints()  # before the first frame, so that its layout is final
        self.pane.take_focus()
        self.console.start()
        self.app.call_after_refresh(lambda: self.pane.activate())  # its imports would delay the first frame
        self._keymap_notice.failure = self.style_context.keymap.start_message

    # Rendering

    @property
    def _wanted(self) -> str:
        step = self.console.state.step
        return self._extra_pane or (OVERVIEW if step is Step.RING else step.value)

    @property
    def _tab_pane(self) -> str:
        """The pane whose tab is marked. The logs belong to the screen from which they were opened."""
        return (self.console.before_logs or OVERVIEW) if self._extra_pane == "logs" else self._wanted

    def _find_pane(self, name: str) -> StepPane:
        if name not in self._panes:
            module = import_module(f"corotui.console.panes.{name}")  # imported on demand for a fast first frame
            self._panes[name] = getattr(module, f"{name.capitalize()}Pane")(self.console)
        return self._panes[name]

    async def show_current_pane(self, *, resumes: bool = False) -> None:
        """Show the pane of the current step, or the pane that replaces it. One that `resumes` is as it was left."""
        pane = self._find_pane(self._wanted)
        previous = self.pane
        if pane is not previous:
            self.pane = pane
            with self.app.batch_update():  # otherwise a frame could show neither pane
                previous.display = False
                pane.display = True
                if isinstance(pane, WizardPage):
                    await self._wizard.mount_in(self._page)
                self._apply_breakpoints()
                if not pane.is_attached:
                    await self.mount(pane, before=self.message_bar)
                if not self._command_input.has_focus_within:  # do not interrupt typing in the command line
                    pane.take_focus()
                if not resumes:
                    pane.activate()
        self.render_all()

    @property
    def extra_pane(self) -> ExtraPane | None:
        """The pane that is shown in place of the current step."""
        return self._extra_pane

    def show_extra_pane(self, name: ExtraPane | None, *, resumes: bool = False) -> None:
        """Show a pane that is not a step, or with None the pane of the current step."""
        self._extra_pane = name
        self.app.call_later(self.show_current_pane, resumes=resumes)

    def show_screen(self, name: str) -> None:
        """Show an entry of `screen_order`."""
        if name in SETUP_STEPS:
            self.console.go_to_step(Step(name))
        elif name == DONE:
            self.console.show_done()
        else:
            self.global_actions[next(tab.key for tab in TABS if tab.name == name)]()

    def _move(self, offset: int) -> None:
        """Go to the next or the previous screen. While a cluster is being built, the setup has no previous screen."""
        if offset < 0 and self._wanted == Step.NODES and not self.console.state.is_formed:
            self.console.show_message("This is the first step.")
            return
        order = screen_order(self.console.state)
        self.show_screen(order[(order.index(screen_of(self._tab_pane)) + offset) % len(order)])

    def in_pane(self, name: str, act: Callable[[StepPane], object]) -> None:
        """Show an entry of `screen_order`, then call `act` with its pane."""

        def run() -> None:
            if self.pane is self._panes.get(name):
                act(self.pane)

        self.show_screen(name)
        self.app.call_after_refresh(run)

    def press_in(self, screen: str, key: str) -> None:
        self.in_pane(screen, lambda pane: pane.press(key))

    def show_message(self, text: str) -> None:
        """Show a message until the next key press or a new problem. An empty text clears the message."""
        self._notice = Notice(text, self.console.state.ring, self.style_context.now()) if text else None
        self.message_bar.message = text
        self._toast.hide()

    def show_reply(self, text: str) -> None:
        """Show the answer to a key as a notification, or in the message bar if that would hide something."""
        self.show_message("")
        if not (self._has_room_for_toast and self._toast.show(text)):
            self.show_message(text)

    @property
    def _has_room_for_toast(self) -> bool:
        """True if a notification covers only the last lines of the pane, and no error, log or dialog."""
        if not self.is_active or self.app.size.height < _TOAST_MIN_HEIGHT or self.pane.is_typing:
            return False
        return self.pane.region.bottom == self.app.size.height - 1

    def _move_toast_to_bar(self) -> None:
        if self._toast.text:
            self.show_message(self._toast.text)

    def on_screen_suspend(self) -> None:
        self._move_toast_to_bar()  # Textual would show it on top of the dialog

    def use_theme(self, name: str) -> None:
        """Switch to another theme, also for the next session."""
        self.console_app.use_theme(name)
        self.console.attempt(partial(remember_theme, name))

    def choose_theme(self) -> None:
        """Open the list of themes."""

        def use(name: str | None) -> None:
            if name is not None:
                self.use_theme(name)

        self.console.open_dialog(ChoiceDialog("Theme", THEME_NAMES, self.style_context.palette.theme.name), use)

    def _redraw(self) -> None:
        self.console_app.redraw()

    def show_help(self) -> None:
        """Open the help of the current pane."""
        topic = help_topic(self.pane.heading or self.pane.step.title())
        own = self._pane_keys()
        taken = {key.shown_key for key in own}
        others = [key for key in self.global_keys if key.shown_key not in taken]
        self.console.open_dialog(HelpDialog(topic, key_table(self.pane.step), own, others))

    def _show_actions(self) -> None:
        pane = self.pane
        selected = pane.selected
        tools = [key for key in self.global_keys if key.key in ("slash", "ctrl+p")]
        tools.append(KeyBinding(":theme", "colors", self.choose_theme))

        def run(key: KeyBinding | None) -> None:
            self._menu = None
            if key in tools:
                key.action()
            elif key is not None:
                pane.press_if_unchanged(key, selected)

        refusal = self.console.refusal()
        passing = {refusal, self.console.refusal(changes=False)} - {READONLY_REASON}
        screen = pane.heading or pane.title()
        self._menu = ActionMenu(
            self._pane_keys(), pane.selection_name, screen, refusal=refusal, passing=passing, tools=tools
        )
        self.console.open_dialog(self._menu, run)

    def on_resize(self) -> None:
        self._move_toast_to_bar()
        self._apply_breakpoints()
        self.call_after_refresh(self.render_all)

    def on_descendant_focus(self) -> None:
        """Resize the log, which is larger while it has the focus."""
        self._apply_breakpoints()
        self.render_all()

    def _apply_breakpoints(self) -> None:
        """Show the frame of the wizard or the tabs. Hide the log and the tabs if the screen is short."""
        height = self.app.size.height
        is_wizard = isinstance(self.pane, WizardPage)
        self._has_left_wizard |= not is_wizard
        self._tabs.display = height >= LOG_MIN_HEIGHT and self._has_left_wizard
        self._page.set_class(is_wizard, "wizard")
        self._wizard.fit(is_shown=is_wizard, is_below_tabs=self._has_left_wizard)
        self._log_panel.set_class(height < LOG_MIN_HEIGHT or not self.log_pane.is_open, "closed")
        self._log_panel.show_title("Commands")
        self.log_pane.display = height >= LOG_MIN_HEIGHT or self.log_pane.is_enlarged
        self.log_pane.set_screen_height(height)

    def cycle_log_size(self) -> None:
        """Switch the activity log to the next size."""
        self.log_pane.cycle_size()
        self._apply_breakpoints()
        self.render_all()

    def render_all(self) -> None:
        """Redraw all parts of the screen that depend on the workflow state, the log or the time."""
        if not self.is_attached or self.pane is not self._panes.get(self._wanted):
            return  # the pane is about to change
        console = self.console
        state = self.console.state
        style_context = self.style_context
        chosen = self._chosen_global_keys
        style_context.screens = screens_by_command(self._wanted, chosen, self._chosen_pane_keys.get("r", "r"))
        style_context.changed_keys = changed_keys({**chosen, **self._chosen_pane_keys})
        context = style_context.render_context(self.app.size.width)
        has_fencing = Step.FENCING in state.setup_steps
        tabs = render_tabs(self._tab_pane, chosen, context.width, ascii=style_context.ascii, has_fencing=has_fencing)
        self._tabs.show_tabs(tabs)
        self._render_change(state)
        if any(bar.text for bar in (self.message_bar, self._deviations, self._wait)):
            self._move_toast_to_bar()
        if self._notice is not None:
            self.message_bar.message = self._notice.current_text(state.ring, context.now)
        self.pane.update_content()
        self._header.show(self._render_header(context))
        has_own_log = (self.pane.row_list.follows or self.pane.filtered_list.follows) and self._extra_pane != "logs"
        self.log_pane.update_entries(console.activity_log, len(state.cluster.nodes), with_output=not has_own_log)
        self.update_key_hints()
        if self._menu is not None and self._menu.is_mounted:
            self._menu.update_reasons(self._pane_keys(), console.refusal())

    def _render_header(self, context: RenderContext) -> StyledLine:
        return render_header(
            self.console.state,
            context,
            self.console.overview,
            readonly=self.console.readonly,
            has_cause=self._wanted not in (OVERVIEW, "doctor"),  # these screens show it themselves
            shown=lambda: plain_text(self.pane.top_rows),
        )

    def _render_change(self, state: WorkflowState) -> None:
        """Show the last error, and the deviations and the wait of a running change, unless the pane shows them."""
        progress = state.rollout_progress
        is_in_pane = progress is not None and self._wanted == progress.shown_in and state.reboot is None
        warnings = progress.warnings if progress else ()
        is_result = is_in_pane and progress is not None and state.error in (progress.error, *warnings)
        is_shown = (is_result and self._wanted == Step.ROLLOUT) or _is_end_of_reboot(state)
        self.message_bar.failure = "" if is_shown else self._dated_error(state.error)
        hidden = (
            progress if progress and progress.running and (not is_in_pane or self._wanted == FAILOVER_VIEW) else None
        )
        self._deviations.failure = " ".join(warnings) if hidden else ""
        self._wait.message = describe_wait(hidden, self.style_context.now()) if hidden else ""

    def _dated_error(self, error: str) -> str:
        """An error stays until the next operation or Esc, and must not look current an hour later."""
        if error != self._error[0]:
            self._error = (error, self.style_context.now())
        if self._has_old_error:
            return f"At {format_clock(self._error[1])}: {error} Esc hides this message."
        return error

    @property
    def _has_old_error(self) -> bool:
        return bool(self._error[0]) and self.style_context.now() - self._error[1] >= _OLD_ERROR

    def update_key_hints(self) -> None:
        """Update the footer and the wizard's frame for the current pane and selection."""
        pane = self.pane
        keys = self._available_keys()
        wanted = ["full_stop", "question_mark"]
        if self.message_bar.failure and not self.log_pane.is_open:
            wanted.append("l")  # the log has the command that failed
        if isinstance(pane, WizardPage):
            buttons = self._wizard.show(pane, self._pane_keys(), self._back_key)
            if not self.log_pane.has_focus:
                keys = [key for key in keys if key.key not in buttons]
            wanted += ["tab", "q"] if len(pane.focus_order) > 1 else ["q"]
        always_shown = [key for key in self.global_keys if key.key in wanted]
        self.footer.set_keys(keys, () if pane.is_typing else always_shown)

    # Keys and mouse

    @property
    def _chosen_pane_keys(self) -> Mapping[str, str]:
        return self.style_context.keymap.screen_keys.get(key_table(self.pane.step), {})

    @property
    def _chosen_global_keys(self) -> Mapping[str, str]:
        return self.style_context.keymap.global_keys.get(key_table(self.pane.step), {})

    @property
    def global_keys(self) -> tuple[KeyBinding, ...]:
        """The keys that work in every pane, in the order in which the help lists them."""
        return with_own_keys(self._default_global_keys, self._chosen_global_keys)

    def _pane_keys(self) -> tuple[KeyBinding, ...]:
        """Return the keys of the pane, starting with Enter if the pane has a main action now."""
        state = self.console.state
        keys = list(self.pane.key_bindings(state))
        if not self.pane.is_typing and (not state.busy or self._wanted == OVERVIEW):  # details are no operation
            enter = self.pane.enter_key()
            if enter.label:
                keys.insert(0, enter)
        return with_own_keys(keys, self._chosen_pane_keys)

    def _available_keys(self) -> Sequence[KeyBinding]:
        """Return the enabled keys for the footer, starting with Enter."""
        pane = self.pane
        if self.log_pane.has_focus:
            return with_own_keys(self._log_keys, self._chosen_global_keys)
        keys = self._pane_keys()
        if self._escape_stops and not pane.is_typing and all(key.key != "escape" for key in keys):
            stop = KeyBinding("escape", "stop", self._go_back)
            keys = with_own_keys([stop], self._chosen_global_keys) + keys
        listed = (key for key in keys if key.scope in (KeyScope.SCREEN, KeyScope.SELECTION) or key.is_suggested)
        usable = (key for key in listed if key.disabled_reason in ("", UNSAVED_REASON))
        return sorted(usable, key=lambda key: (key.key != "enter", key.key != "escape"))

    def on_key(self, event: events.Key) -> None:
        if not self._command_input.has_focus_within:
            self.show_message("")
            self._keymap_notice.failure = ""
            pane_key = default_key(event.key, self._chosen_pane_keys)
            global_key = default_key(event.key, self._chosen_global_keys)
            if self._press(pane_key, global_key):
                event.stop()
                event.prevent_default()

    def action_click_key(self, key: str) -> None:
        """Run the action of a key that was clicked in the footer."""
        self.show_message("")
        self._press(key, key)

    def action_click_tab(self, key: str) -> None:
        """Go to the screen or the step that was clicked. A form or the editor keeps its text."""
        self.global_actions[key]()

    def _click_button(self, key: str) -> None:
        """Run the key of one of the wizard's buttons, wherever the focus is."""
        self.show_message("")
        if not self.pane.press(key) and key == "escape":
            self._leave()

    def _press(self, pane_key: str, global_key: str) -> bool:
        """Run the pane's action for a key, or else its global action. Return False if the key is not bound."""
        self.console.held_key = None
        pane = self.pane
        in_log = self.log_pane.has_focus
        if pane.is_typing:
            return pane.press(pane_key)
        if in_log and pane_key == "enter":
            self._show_log_entry()
            return True
        # An active filter takes Esc (see _go_back) and n before the pane does.
        is_own = not in_log and pane_key != "escape" and not (pane_key == "n" and pane.filtered_list.filter_text)
        if is_own and pane.press(pane_key):
            return True
        action = self.global_actions.get(global_key)
        if action is not None:
            action()
        return action is not None

    @property
    def _focused_list(self) -> RowList:
        return self.log_pane if self.log_pane.has_focus else self.pane.filtered_list

    @property
    def _escape_stops(self) -> bool:
        """A reboot or a failover test takes long enough to visit other screens, so Esc stops it only on its own."""
        if self.console.state.running_test is not None:
            return False
        return self.console.stoppable and (self._wanted == OVERVIEW or not self.console.state.running_reboot)

    def _go_back(self) -> None:
        """Handle Esc: hide an old error, clear the filter, leave the log, run the pane's own action, or leave it."""
        console = self.console
        focused = self._focused_list
        if self._has_old_error and self.message_bar.failure and not console.stoppable:
            console.workflow.update(error="")
            self.render_all()
        elif focused.filter_text:
            focused.set_filter("")
        elif focused is self.log_pane:
            self.pane.take_focus()
        elif isinstance(self.pane, TextPane) and self.pane.clear_search():
            self.render_all()
        elif not self.pane.press("escape"):
            self._leave()

    def _leave(self) -> None:
        """Stop the running operation, or go back: to the previous step of a set-up, or else to the overview."""
        console = self.console
        if self._escape_stops and console.state.running_reboot:
            stop_reboot(console)
        elif self._escape_stops:
            console.stop()
        elif self._wanted == OVERVIEW:
            console.show_message("This is the overview. Press q to quit.")
        elif self._goes_back_to_overview:
            self.show_screen(OVERVIEW)
        elif console.state.step is Step.NODES:
            console.show_message("This is the first step. Press q to quit.")
        else:
            self._move(-1)

    @property
    def _goes_back_to_overview(self) -> bool:
        state = self.console.state
        if state.step is Step.RING:
            return state.is_formed or self._wanted != DONE
        is_adding = bool(state.new_nodes) and state.step is not Step.NODES
        return state.is_formed and not is_adding

    @property
    def _back_key(self) -> KeyBinding | None:
        """The binding of the wizard's Back button, named after what `_leave` will do."""
        if self._escape_stops:
            label = "stop"
        elif self._goes_back_to_overview:
            label = "overview"
        elif self.console.state.step is Step.NODES:
            return None
        else:
            label = "back"
        return with_own_keys([KeyBinding("escape", label, self._leave)], self._chosen_global_keys)[0]

    def action_switch_focus(self, direction: int = 1) -> None:
        """Move the focus to the next (1) or the previous (-1) panel of the pane. The log comes after the last."""
        stops = [*self.pane.focus_order, *([self.log_pane] if self.log_pane.display else [])]
        current = next((index for index, widget in enumerate(stops) if widget.has_focus), 0)
        self.set_focus(stops[(current + direction) % len(stops)])
        self.render_all()

    def _filter(self) -> None:
        if isinstance(self.pane, TextPane) and not self.log_pane.has_focus:
            self.pane.start_search()
        else:
            self._open_command_input("/")

    def _open_command_input(self, prefix: str) -> None:
        """Replace the footer with the input line for `:` or `/`."""
        self.footer.display = False
        self._command_input.open(prefix, self._focused_list, commands(self) if prefix == ":" else ())

    def _command_closed(self, command: str) -> None:
        self.footer.display = True
        if command:
            run_command(self, command)
        self.render_all()

    def _next_match(self, direction: int) -> None:
        """Go to the next or previous match of the filter, wrapping around."""
        if isinstance(self.pane, TextPane) and not self.log_pane.has_focus:
            self.pane.next_match(direction)
        elif self._focused_list.filter_text:
            self._focused_list.move_wrapping(direction)
        else:
            self.console.show_message("No filter is set. Press / to filter the list, then n to move between matches.")

    def _search(self) -> None:
        self.console.open_dialog(PaletteDialog(palette_entries(self)))

    def _show_log_entry(self) -> None:
        """Open the full text of the selected log entry."""
        if isinstance(entry := self.log_pane.selected, LogEntry):
            nodes = format_node_names(entry.nodes, len(self.console.state.cluster.nodes))
            self.console.open_dialog(Sheet(f"On {nodes or 'this machine'}", partial(render_entry_text, entry)))

    def _copy(self) -> None:
        """Copy the selected item of the pane, or the selected log entry."""
        text, what = self.pane.text_to_copy()
        if self.log_pane.has_focus and isinstance(entry := self.log_pane.selected, LogEntry):
            text, what = (entry.full_command, "the command") if entry.full_command else (entry.text, "the line")
        self.console.show_message(self.console.clipboard.copy(text, what))

    def on_row_list_moved(self) -> None:
        self.update_key_hints()

    def on_ring_picture_moved(self) -> None:
        self.update_key_hints()

    def on_mouse_down(self) -> None:
        self.console.held_key = None
