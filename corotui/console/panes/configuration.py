"""The Configuration step: the corosync.conf editor, with the effect, the problems and the help beside it."""

from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from textual import events
from textual.app import ComposeResult
from textual.containers import Container
from textual.geometry import Size
from textual.widget import Widget

from corotui.cluster.phrasing import format_clock, format_count
from corotui.conf.completion import option_at
from corotui.conf.diagnostic import Diagnostic, Fix
from corotui.conf.options import Option
from corotui.console.controls import BORDERS
from corotui.console.dialogs.base import Sheet
from corotui.console.editor import settings
from corotui.console.editor.completion_list import CompletionList
from corotui.console.editor.differences import render_differences
from corotui.console.editor.edited_conf import EditedConf
from corotui.console.editor.file_actions import READ_ONLY, FileActions
from corotui.console.editor.search_bar import NO_MATCH, SearchBar
from corotui.console.editor.setting_lookup import SettingLookup
from corotui.console.editor.side_panels import (
    ProblemList,
    SidePanels,
    fix_label_width,
    is_crowded,
    problem_room,
    side_size,
    typing_lines,
)
from corotui.console.editor.text_area import Editor
from corotui.console.keys import KeyBinding, display_key, do_nothing
from corotui.console.panes.rollout import nodes_by_conf
from corotui.console.session import UNSAVED_REASON, Session
from corotui.console.wizard.head import PageQuestion
from corotui.console.wizard.page import WizardPage
from corotui.views.configuration import (
    NO_PROBLEMS,
    PanelText,
    render_effect,
    render_no_option,
    render_option,
    render_problems,
)
from corotui.views.layout import RenderContext, Row, StyledLine, faint, mark, sections
from corotui.workflow.state import Step, WorkflowState

_OPEN_PALETTE = "screen.click_tab('ctrl+p')"  # runs the global action of that key
_TIPS = {"ctrl+n": "list what fits here", "ctrl+p": "find a setting", "ctrl+t": "comment or uncomment"}
_EMPTY = "There is no configuration yet. Choose links in the Network step, paste a file, or press {key} to type."


class ConfigurationPane(WizardPage):
    """Shows the editor. While the operator is not typing, the list of problems has the focus."""

    DEFAULT_CSS = """
    Editor, Editor:focus { border: none; padding: 0; background: $background; color: $foreground; }
    Editor { width: 1fr; height: 1fr; scrollbar-size-horizontal: 0; }
    Editor .text-area--gutter { color: $context; background: $background; }
    Editor .text-area--cursor-gutter { color: $foreground; background: $panel; text-style: none; }
    #editing { layout: horizontal; }
    #editing.stacked { layout: vertical; }
    """
    step = Step.CONFIGURATION
    question = PageQuestion("Is this the right corosync.conf?")
    page_keys = ("e", "D", "f4", "ctrl+z")

    def __init__(self, console: Session) -> None:
        super().__init__(console)
        self.editor = Editor(self._follow_editor)
        self.conf = EditedConf(self.editor, self.workflow.directory)
        """The corosync.conf text that is being edited, with its diagnostics."""
        self._file = FileActions(self, self.conf, self._report_edit)
        self._search = SearchBar(self.editor, self._report_replaced)
        self._completion_list = CompletionList(self.editor)
        self._side = SidePanels(self.press_button)
        self.row_list = self._side.problems
        self._body = Container(self.panel, self._side, id="editing")
        self._visited: Diagnostic | None = None  # the problem that F8 or a click has led to
        self._lookup = SettingLookup(self.editor, self.conf)
        self._reply = ("", self._position)  # with the position at which it is shown
        self._drawn: object = None

    def compose(self) -> ComposeResult:
        self.panel.compose_add_child(self.editor)
        self.panel.compose_add_child(self._search)
        yield self._body
        yield self._completion_list

    def on_mount(self) -> None:
        self._load()
        if self.conf.restore_draft():
            self.console.show_message("Restored the unsaved text of your last session.")
        if self._file.has_recovery_files:
            key = self._shown_key("ctrl+o")
            self.console.show_error(f"Your editor was ended with unsaved text. Press {key} to recover it there.")

    def _load(self) -> None:
        self._file.load()
        self.conf.analyse(self.state)
        self.editor.read_only = self.console.readonly or not self.console.is_saved or not self.conf.round_trips

    @property
    def is_typing(self) -> bool:
        return self.editor.has_focus or self._search.is_open

    @property
    def focus_order(self) -> Sequence[Widget]:
        return self._side.focus_order

    @property
    def selection_name(self) -> str:
        return self.selected.message if isinstance(self.selected, Diagnostic) else ""

    def text_to_copy(self) -> tuple[str, str]:
        return self.conf.data.decode("utf-8", "replace"), "corosync.conf"

    # Rendering

    def summary(self, state: WorkflowState) -> str:
        if self.conf.modified:
            return "unsaved changes"
        if self.conf.data and self.conf.data != state.conf:
            return "proposed, not saved"
        return super().summary(state).removeprefix("corosync.conf ")

    def data_time(self, state: WorkflowState) -> float:
        return 0.0  # only the problems depend on the nodes, so their panel shows the time

    def update_content(self) -> None:
        if not self.display:
            return
        self._load()
        page = self.last_size
        if not page:
            return
        size = side_size(page)
        is_stacked = size.width == page.width
        self._body.set_class(is_stacked, "stacked")
        text_width = page.width if is_stacked else page.width - size.width
        title = self.render_title("corosync.conf", self.context_for(text_width))
        self.panel.show_title(title, self._render_status().truncate(text_width - 2 * BORDERS - 2))
        self._update_side(size)
        self._completion_list.update_list(self.region, text_width)

    def _update_side(self, size: Size) -> None:
        context = self.context_for(size.width)
        current = self._current_problem
        effect = self._render_effect(context)
        about = self._render_help(context)
        (fix,) = self.with_own_keys([self._fix_key()])
        has_button = fix.action is not do_nothing and fix.disabled_reason in ("", UNSAVED_REASON)
        button = fix if has_button and not self._search.is_open else None
        if button and current and current != self.conf.diagnostics[-1]:  # the button is below the last problem
            button = replace(button, label=f"line {current.line}: {button.label}")
        on_button = current if button and len(button.label) <= fix_label_width(size) else None
        problems = self._render_problems(self.conf.diagnostics, context, on_button)
        wanted = [len(effect.rows), 0, len(about.rows)]
        if self.is_typing:
            wanted = typing_lines(size, has_problems=bool(self.conf.diagnostics) or not self.conf.data)
        if len(problems.rows) > problem_room(size, wanted):
            problems = self._render_problems([current] if current else [], context, on_button)
        has_losses = current is not None and current.fix is not None and bool(current.fix.losses)
        if self.is_typing and len(self.conf.diagnostics) > 1 and not has_losses:
            if is_crowded(size, [wanted[0], len(problems.rows) + 1, wanted[2]]):
                problems = self._render_problems([], context)  # one explanation would hide the other problems
        elif not self.is_typing:
            wanted[1] = len(problems.rows) + (button is not None)
            if self._explained_option is None and is_crowded(size, wanted):
                wanted[2] = 0
        self._side.show(size, (effect, problems, about), wanted, button, help_first=self._is_help_first)
        if self.is_typing:
            self.row_list.select(current)

    @property
    def _is_help_first(self) -> bool:
        """True if the help matters more than the problems, because none is an error or on the cursor line."""
        if self.editor.completions or self._lookup.missing_option:
            return True
        line = self.editor.cursor_location[0] + 1
        is_calm = not self.conf.errors and all(diagnostic.line != line for diagnostic in self.conf.diagnostics)
        return self.editor.has_focus and is_calm

    @property
    def _position(self) -> object:
        return self.editor.text, self.editor.selection

    def _render_status(self) -> StyledLine:
        """Return the text in the lower border: the answer to a key, or the number of the match."""
        editor = self.editor
        reply, position = self._reply
        if reply and position == self._position and self.is_typing:
            return StyledLine(reply)
        matches = editor.matches
        if editor.cursor_location in matches:
            return StyledLine(f"match {matches.index(editor.cursor_location) + 1} of {len(matches)}")
        if editor.search_text and not matches and self._search.is_open:
            return StyledLine(("no match", "needs"))
        return faint("read-only" if editor.read_only else "")

    def _render_effect(self, context: RenderContext) -> PanelText:
        conf = self.conf
        return render_effect(conf.last_valid, conf.running, conf.release, context, is_stale=not conf.is_parsed)

    def _render_problems(
        self, explained: Sequence[Diagnostic], context: RenderContext, on_button: Diagnostic | None = None
    ) -> PanelText:
        text = render_problems(self.conf.diagnostics, explained, on_button, context)
        if not self.conf.data:
            return PanelText(text.title, context.note(_EMPTY.format(key=self._shown_key("e"))))
        notice = [] if self.conf.round_trips else context.text(READ_ONLY, first=mark("needs"))
        checked_at = super().data_time(self.state)
        note = faint(f"nodes as of {format_clock(checked_at)}" if checked_at else "")
        return PanelText(text.title, [*notice, *text.rows], note)

    @property
    def _explained_option(self) -> Option | None:
        """The option of the chosen completion, or else that of the cursor line."""
        editor = self.editor
        if editor.completions:
            return editor.completions[editor.completion_index].option
        return self._lookup.missing_option or option_at(self.conf.document, editor.cursor_location[0] + 1)

    def _render_help(self, context: RenderContext) -> PanelText:
        conf = self.conf
        option = self._explained_option
        if option is None:
            tips = {self._shown_key(key): text for key, text in _TIPS.items()} if self.editor.has_focus else {}
            return render_no_option(tips, context)
        applied = ("", "")
        if conf.running is not None:
            applied = ("running", settings.applied_value(conf.running, option, conf.release))
        elif self._lookup.missing_option or self._lookup.is_prepared:
            applied = ("applies", settings.applied_value(conf.document, option, conf.release))
        return render_option(option, conf.release, applied, context)

    def _render_explanation(self, context: RenderContext) -> list[Row]:
        """Return all that the panels have, at full length."""
        texts = (
            self._render_help(context),
            self._render_problems(self.conf.diagnostics, context),
            self._render_effect(context),
        )
        parts = []
        for text in texts:
            heading = StyledLine(text.title, "  ", text.note).truncate(context.width)
            parts.append([Row(heading), *(Row(row.line) for row in text.rows)])
        return sections(*parts)

    def _shown_key(self, key: str) -> str:
        """Return the name of a key of this pane, or of its replacement in keys.toml."""
        chosen = self.style_context.keymap.screen_keys.get(self.step.value, {})
        return display_key(chosen.get(key, key), ascii=self.style_context.ascii)

    def _answer(self, text: str, short: str = "") -> None:
        """Answer a key. While typing, the border has the answer, because the message bar would take a line."""
        if self.is_typing:
            self._reply = (short or text, self._position)
        else:
            self.console.show_message(text)
        self.update_content()

    def _report_edit(self, done: str) -> None:
        short = f"{done.partition(':')[0].rstrip('.')}. {self._shown_key('ctrl+z')} undoes it."
        self._answer(f"{done} Press {self._shown_key('u')} to undo.", short)

    def _report_replaced(self, number: int) -> None:
        self._reply = (f"Replaced {format_count(number, 'occurrence')}.", self._position)

    # Events

    def _follow_editor(self) -> None:
        """Draw once for each key, although an edit changes the text, the cursor and the completions."""
        editor = self.editor
        shown = (self._position, editor.completions, editor.completion_index, editor.search_text)
        if shown != self._drawn:
            self._drawn = shown
            self.update_content()
            self.console.update_key_hints()

    def on_text_area_changed(self) -> None:
        self.conf.keep_draft()

    def on_input_changed(self) -> None:
        self._follow_editor()

    def on_hide(self) -> None:
        self._lookup.withdraw_prepared_line()

    def on_row_list_moved(self) -> None:
        if not self.is_typing and isinstance(self.selected, Diagnostic):
            self._move_to(self.selected)

    def on_problem_list_clicked(self, event: ProblemList.Clicked) -> None:
        self._move_to(event.diagnostic)
        self.row_list.select(event.diagnostic)
        self.console.render_now()

    def on_problem_list_browsed(self, event: ProblemList.Browsed) -> None:
        row = self.editor.cursor_location[0] + event.offset
        self.editor.move_cursor(self.editor.clamp_visitable((max(0, row), 0)))

    def on_paste(self, event: events.Paste) -> None:
        """Outside the editor, replace the text with a pasted file."""
        if not self.is_typing:
            self._file.paste(event.text, self._shown_key("e"))

    # Problems

    @property
    def _current_problem(self) -> Diagnostic | None:
        """The problem that is explained, and that the fix key acts on."""
        if self.is_typing:
            return self.conf.diagnostic_at_cursor(self._visited)
        if isinstance(self.selected, Diagnostic) and self.selected in self.conf.diagnostics:
            return self.selected
        return next(iter(self.conf.diagnostics), None)

    def _move_to(self, diagnostic: Diagnostic) -> None:
        self._visited = diagnostic
        self.editor.move_cursor(self.editor.clamp_visitable((diagnostic.line - 1, diagnostic.column - 1)), center=True)

    def _edit_at(self, diagnostic: Diagnostic) -> None:
        self._move_to(diagnostic)
        self.editor.focus()

    def _go_to_next_problem(self) -> None:
        self._edit_at(self.conf.next_diagnostic(self._visited))

    def _apply_fix(self, diagnostic: Diagnostic, fix: Fix) -> None:
        if diagnostic.line != self.editor.cursor_location[0] + 1:
            self._move_to(diagnostic)
        self._file.apply_fix(fix)

    def _offer_fix(self, diagnostic: Diagnostic, fix: Fix) -> None:
        self._move_to(diagnostic)
        self._file.offer_fix(diagnostic, fix)

    def go_to_setting(self, option: Option) -> None:
        """Put the cursor on the value of an option. If the file lacks the option, prepare a line for it."""
        self._lookup.withdraw_prepared_line()
        self._load()
        obstacle = self._read_only_reason
        if obstacle == UNSAVED_REASON:
            obstacle = f"Press {self._shown_key('e')} to save the cluster and add the line."
        if message := self._lookup.go_to(option, obstacle):
            self.console.show_message(message)
        elif not self.editor.read_only:
            self.screen.set_focus(self.editor)
        if self._lookup.is_prepared:
            self._reply = (f"Added this line. {self._shown_key('escape')} removes it.", self._position)
        self.console.render_now()

    # Search. The main screen calls these methods for `/`, `n` and Esc.

    def start_search(self, *, replaces: bool = False) -> None:
        """Prompt for the text to find."""
        self._search.open(self.editor if self.editor.has_focus else self.row_list, replaces=replaces)

    def next_match(self, direction: int) -> None:
        """Go to the next (1) or previous (-1) match, or start a search if there is none."""
        if self.editor.matches:
            self.editor.go_to_match(direction)
        else:
            self.start_search()

    def clear_search(self) -> bool:
        """Remove the highlights. Return False if there were none."""
        had_search = bool(self.editor.matches)
        self.editor.set_search("")
        return had_search

    # Keys

    @property
    def _read_only_reason(self) -> str:
        """The reason why the text cannot be changed, or "". A running query does not prevent typing."""
        if not self.editor.read_only:
            return ""
        return self.console.refusal() or READ_ONLY

    def key_bindings(self, state: WorkflowState) -> Sequence[KeyBinding]:
        if self._search.is_open:
            return self._search.key_bindings(self._read_only_reason)
        reason = self.console.refusal()
        no_problems = "" if self.conf.diagnostics else NO_PROBLEMS
        next_problem = KeyBinding("f8", "next problem", self._go_to_next_problem, disabled_reason=no_problems)
        save = KeyBinding("ctrl+s", "save", self._save_and_stay, "save without leaving this step", reason)
        read_only = "" if self.conf.round_trips else READ_ONLY
        about_external = "edit the text in $VISUAL or $EDITOR"
        external = KeyBinding(
            "ctrl+o", "$EDITOR", self._file.start_external_editor, about_external, reason or read_only
        )
        replace_text = partial(self.start_search, replaces=True)
        replace_key = KeyBinding("ctrl+r", "replace", replace_text, "search and replace", self._read_only_reason)
        if self.editor.has_focus:
            return (
                *self._typing_keys(next_problem, replace_key),
                save,
                self._continue_key(),
                self._fix_key(),
                external,
            )
        no_file = "" if nodes_by_conf(state) else "No node has a corosync.conf."
        about_undo = "undo a fix, discard unsaved changes, or undo the last save"
        about_propose = "replace this text with one generated from the links"
        return (
            KeyBinding("e", "edit", self._edit, "edit the text; Esc leaves the editor", reason),
            KeyBinding("D", "diff", self._compare_with_nodes, "compare with the files on the nodes", no_file),
            next_problem,
            save,
            KeyBinding("h", "explain", self._explain, "show the help, the problems and the effect in full"),
            external,
            KeyBinding("u", "undo", self._file.undo, about_undo, reason),
            KeyBinding("W", "regenerate", self._file.confirm_propose, about_propose, reason),
            replace_key,
            self.discover_key(),
            self._fix_key(),
        )

    def _typing_keys(self, next_problem: KeyBinding, replace_key: KeyBinding) -> Sequence[KeyBinding]:
        """Return the keys of the text, with those first that the footer should offer now."""
        editor = self.editor
        reason = self._read_only_reason
        if editor.completions:
            escape = KeyBinding("escape", "close list", editor.close_completions)
        else:
            escape = KeyBinding("escape", "done", self._stop_typing)
        indent = KeyBinding("tab", "insert" if editor.completions else "indent", editor.indent, disabled_reason=reason)
        unindent = KeyBinding("shift+tab", "unindent", editor.unindent, disabled_reason=reason)
        comment = KeyBinding("ctrl+t", "comment", editor.toggle_comments, disabled_reason=reason)
        no_undo = "" if editor.history.undo_stack else "There is nothing to undo."
        no_redo = "" if editor.history.redo_stack else "There is nothing to redo."
        no_match = "" if editor.matches else NO_MATCH
        general = (
            KeyBinding("ctrl+y", "redo", editor.redo, disabled_reason=reason or no_redo),
            KeyBinding("f3", "next match", partial(self.next_match, 1), disabled_reason=no_match),
            next_problem,
            KeyBinding("ctrl+n", "complete", editor.request_completions, disabled_reason=reason),
            KeyBinding("ctrl+f", "search", self.start_search),
            replace_key,
            KeyBinding("f1", "explain", self._explain),
        )
        rare = (
            KeyBinding("ctrl+z", "undo", editor.undo, disabled_reason=reason or no_undo),
            KeyBinding("ctrl+a", "select all", editor.select_all),
            KeyBinding("ctrl+p", "find setting", partial(self.call_later, self.run_action, _OPEN_PALETTE)),
            KeyBinding("ctrl+q", "quit", self.console.request_quit),
        )
        if editor.completions:
            return escape, indent, *general, comment, unindent, *rare
        if editor.selection.start[0] != editor.selection.end[0]:
            return escape, indent, unindent, comment, *general, *rare
        return escape, *general, comment, indent, unindent, *rare

    def _fix_key(self) -> KeyBinding:
        key = "f7" if self.is_typing else "f"
        reason = self.console.refusal()
        diagnostic = self._current_problem
        if diagnostic is None or diagnostic.fix is None:
            reason = reason or "This line has no automatic fix."
            return KeyBinding(key, "fix", do_nothing, "apply the suggested fix", reason)
        apply_fix = partial(self._apply_fix, diagnostic, diagnostic.fix)
        return KeyBinding(key, diagnostic.fix.title, apply_fix, "apply the suggested fix", reason)

    def _error_key(self) -> KeyBinding:
        """Return the binding with which Enter fixes the selected or first error, or opens the editor there."""
        errors = self.conf.errors
        error = next((error for error in errors if error == self.selected), errors[0])
        reason = self.console.refusal()
        if error.fix is not None:
            return KeyBinding("enter", error.fix.title, partial(self._offer_fix, error, error.fix), "", reason)
        if not self.conf.round_trips:
            return KeyBinding("enter", "regenerate", self._file.confirm_propose, "", reason)
        return KeyBinding("enter", f"edit line {error.line}", partial(self._edit_at, error), "", reason)

    def enter_key(self) -> KeyBinding:
        if self._search.is_open:
            return self._search.key_bindings(self._read_only_reason)[0]
        if self.conf.errors:
            return self._error_key()
        reason = self.console.refusal()
        if not self.conf.data and self.state.selected_links:
            return KeyBinding("enter", "generate corosync.conf", self._file.propose, "", reason)
        if not self.conf.data:
            return KeyBinding("enter", "choose links", partial(self.console.go_to_step, Step.NETWORK))
        if not self.conf.modified:
            return super().enter_key()
        return KeyBinding("enter", "save corosync.conf and continue", self._file.save_and_continue, "", reason)

    def main_key(self) -> KeyBinding:
        return self._continue_key() if self.editor.has_focus else self.enter_key()

    def _continue_key(self) -> KeyBinding:
        """Return the main key while typing, when Enter starts a new line."""
        if self.conf.errors:
            errors = format_count(len(self.conf.errors), "error")
            reason = f"Fix {errors} before you continue. {self._shown_key('ctrl+s')} saves the text as it is."
            return KeyBinding("ctrl+g", "save and continue", do_nothing, disabled_reason=reason)
        key = self.enter_key()
        if self.conf.data and self.conf.data != self.state.conf:
            key = replace(key, label="save and continue")
        return replace(key, key="ctrl+g", label=key.label or "continue")

    def _edit(self) -> None:
        """Open the editor at the setting or the match that was searched for, or else at the selected problem."""
        if option := self._lookup.missing_option:
            self.go_to_setting(option)
        elif isinstance(self.selected, Diagnostic) and self._is_cursor_unused:
            self._move_to(self.selected)
        self.editor.focus()

    @property
    def _is_cursor_unused(self) -> bool:
        """True until the operator, a search or the list of problems has moved the cursor."""
        return self.editor.cursor_location == (0, 0) and (0, 0) not in self.editor.matches

    def _stop_typing(self) -> None:
        self._lookup.withdraw_prepared_line()
        self.row_list.focus()

    def _explain(self) -> None:
        self.console.open_dialog(Sheet(f"Line {self.editor.cursor_location[0] + 1}", self._render_explanation))

    def _compare_with_nodes(self) -> None:
        render = partial(render_differences, nodes_by_conf(self.state), self.conf.data, self.conf.release)
        self.console.open_dialog(Sheet("Differences from the nodes", render))

    def _save_and_stay(self) -> None:
        if not self.conf.modified and self.state.proposed_conf is None:
            self._answer("There are no changes to save.")
        else:
            self._file.save()
            self._answer("Saved corosync.conf.")
