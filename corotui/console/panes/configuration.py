"""The Configuration step: the corosync.conf editor with the effective settings and diagnostics."""

import os
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path

from textual import events
from textual.containers import Container, Horizontal, Vertical
from textual.widget import Widget
from textual.widgets import Input

from corotui.changes.config.plan.report import diff
from corotui.cluster.phrasing import format_count
from corotui.cluster.redaction import redact
from corotui.cluster.text import lines_of
from corotui.conf.completion import option_at
from corotui.conf.diagnostic import Diagnostic, Fix
from corotui.conf.document import parse
from corotui.conf.effects import compute_effects
from corotui.conf.options import APPLY_METHODS, Option
from corotui.conf.semantic_diff import diff_documents
from corotui.conf.version import Version
from corotui.console.command_line import describe_option
from corotui.console.dialogs.base import Sheet
from corotui.console.editor import EditedConf, Editor, to_text
from corotui.console.external_editor import EditInterruptedError, edit_externally, recovery_files
from corotui.console.keys import KeyBinding, display_key, do_nothing
from corotui.console.panes.rollout import nodes_by_conf, render_diff
from corotui.console.render.configuration import (
    NO_PROBLEMS,
    render_completions,
    render_diagnostic,
    render_diagnostics,
    render_effects,
    render_effects_briefly,
)
from corotui.console.render.layout import (
    RenderContext,
    Row,
    StyledLine,
    mark,
    sections,
)
from corotui.console.session import Session
from corotui.console.widgets import RowList, StatusLine, group_rows
from corotui.console.wizard.head import Question
from corotui.console.wizard.page import WizardPage
from corotui.errors import CorotuiError
from corotui.workflow.link_selection import conf_from_links
from corotui.workflow.next_action import main_action, run_action
from corotui.workflow.state import Step, WorkflowState

_TWO_COLUMNS = 123  # cells from which the explanations are beside the text
_MIN_NOTES = 3  # lines below the text; most explanations fit, so the text seldom changes its height
_EFFECTS_MIN_HEIGHT = 20  # lines of the screen below which the settings above the text are hidden
_MIN_TEXT = 3  # lines that the text keeps
_READ_ONLY = "This file is shown read-only, because the editor would alter some of its bytes. W generates a new file."


def whole_items(rows: Sequence[Row], selected: object, height: int) -> range:
    """Return the rows to show: the selected item, and as many of its neighbors as fit completely into `height`."""
    items = group_rows(rows)
    current = next((item for item in items if item.about == selected), None)
    if current is None:
        return range(len(rows))
    starts = [0, *(item.start for item in items[1:])]  # the rows above the first item belong to it
    start = min(start for start in starts if current.end - start <= height or start >= starts[items.index(current)])
    return range(start, max(item.end for item in items if item.end - start <= height or item is current))


def render_option(option: Option, release: Version, context: RenderContext) -> list[Row]:
    """Return the description of an option, its values in `release`, and how a change takes effect."""
    default = option.default_in(release)
    parts = [describe_option(option)]
    parts += [f"0: {option.zero_means}"] if option.zero_means else []
    parts += [f"default {default}"] if default and not option.required else []
    parts += [f"a change requires {APPLY_METHODS[option.change]}"] if option.change != "none" else []
    first = StyledLine("  ", (option.name, "strong"), "  ")
    return context.text("; ".join(parts) + ".", style="context", first=first, indent=2)


def render_differences(
    nodes_by_conf: Mapping[str, Sequence[str]], data: bytes, release: Version, context: RenderContext
) -> list[Row]:
    """Return the differences between each node's file and `data`: changed settings first, then the diff."""
    new = parse(data)
    parts = []
    for text, names in nodes_by_conf.items():
        old = text.encode("latin-1")
        rows = context.text(", ".join(names), style="strong")
        lines = lines_of(diff(old, data))[2:]
        if not lines:
            parts.append(rows + context.note("No differences.", first="  "))
            continue
        meaning = diff_documents(parse(old), new, release=release)
        for change in meaning.changes:
            sentence = f"{change.what}: {change.old or 'unset'} → {change.new or 'unset'}"
            rows += context.text(sentence, first="  ", indent=4)
        need = f"On a running cluster, this change requires {meaning.apply_method_text}."
        rows += context.text(need if meaning.changes else "No setting changes.", first="  ")
        parts.append(rows + render_diff(lines))
    return sections(*parts)


class ConfigurationPane(WizardPage):
    """Shows the editor. The effective settings and diagnostics are beside it, or above and below it."""

    DEFAULT_CSS = """
    Editor, Editor:focus { border: none; padding: 0; background: $background; color: $foreground; }
    Editor { width: 1fr; height: 1fr; scrollbar-size-horizontal: 0; }
    Editor .text-area--gutter { color: $context; background: $background; }
    Editor .text-area--cursor-gutter { color: $foreground; background: $background; text-style: none; }
    Editor:focus .text-area--cursor-gutter { background: $panel; }
    #notes { height: auto; }
    .wide { layout: horizontal; }
    .wide #notes { width: 40%; height: 1fr; }
    Panel > #search { height: 1; display: none; }
    #search StatusLine { width: 9; }
    #search Input { width: 1fr; background: $panel; }
    """
    step = Step.CONFIGURATION
    question = Question("Is this the right corosync.conf?")
    page_keys = ("e", "f", "f7", "D")

    def __init__(self, console: Session) -> None:
        super().__init__(console)
        self.editor = Editor()
        self.conf = EditedConf(self.editor, self.workflow.directory)
        """The corosync.conf text that is being edited, with its diagnostics."""
        self._base_conf: bytes | None = None  # the directory's file when editing started
        self._effects = RowList(focusable=False)
        self._brief_effects = RowList(focusable=False)
        self._rule = StatusLine()
        self._body = Container(self.editor, Vertical(self._effects, self._rule, self.row_list, id="notes"))
        self._search = Input()
        self._search.cursor_blink = False
        self._search_line = Horizontal(StatusLine(StyledLine(" ", ("Search", "key"))), self._search, id="search")
        self._before_search: Editor | RowList = self.row_list  # the widget that had the focus
        self._search_start = (0, 0)
        self._shown_rows = range(0)
        self._is_in_external_editor = False
        self.row_list.is_ranked = True

    def panel_parts(self) -> Sequence[Widget]:
        return self._brief_effects, self._body, self._search_line

    def on_mount(self) -> None:
        self._load_file()
        if self.conf.restore_draft():
            self.console.show_message("Restored the unsaved text of your last session.")
        if recovery_files(self._editor_recovery):
            key = self._shown_key("ctrl+o")
            self.console.show_error(f"Your editor was ended with unsaved text. Press {key} to recover it there.")

    @property
    def _editor_recovery(self) -> Path:
        return self.workflow.directory.state_dir / "editor"

    @property
    def is_typing(self) -> bool:
        return self.editor.has_focus or self._search.has_focus

    # Rendering

    def _load_file(self) -> None:
        """Load the proposed configuration into the editor, or corosync.conf if there is no proposal.

        Nothing is loaded if the editor has unsaved changes.
        """
        state = self.state
        source = state.proposed_conf if state.proposed_conf is not None else state.conf or b""
        if not self.conf.modified and not self._is_in_external_editor:
            self._base_conf = state.conf
            if source != self.conf.original:
                self.conf.load(source)
        self.conf.analyse(state)
        self.editor.read_only = self.console.readonly or not self.console.is_saved or not self.conf.round_trips

    def summary(self, state: WorkflowState) -> str:
        parts = []
        if self.conf.modified:
            parts.append("unsaved changes")
        elif self.conf.data and self.conf.data != state.conf:
            parts.append("proposed, not saved")
        if self.conf.errors:
            parts.append(f"{format_count(len(self.conf.errors), 'error')} to fix")
        return ", ".join(parts) or super().summary(state)

    @property
    def _is_wide(self) -> bool:
        return self.inner_size.width >= _TWO_COLUMNS

    @property
    def _notes_width(self) -> int:
        width = self.inner_size.width
        return width * 2 // 5 if self._is_wide else width

    def render_rows(self, state: WorkflowState, context: RenderContext) -> Sequence[Row]:
        context = replace(context, width=self._notes_width - 2)
        editor = self.editor
        if editor.completions:
            rows = render_completions(editor.completions, editor.completion_index, 12 if self._is_wide else 3, context)
            option = editor.completions[editor.completion_index].option
            return rows + (render_option(option, self.conf.release, context) if option else [])
        if not self.conf.data:
            text = "There is no configuration yet. Choose links in the Network step, paste a file, or press e to type."
            return context.note(text)
        note = [] if self.conf.round_trips else context.text(_READ_ONLY, first=mark("needs"))
        if editor.has_focus:
            return note + self._explain_cursor_line(context)
        return note + render_diagnostics(self.conf.diagnostics, self._shown_key("f"), context)

    def _explain_cursor_line(self, context: RenderContext) -> list[Row]:
        """Return the diagnostic that F7 fixes and the option on the cursor line. A wide pane adds all diagnostics."""
        line = self.editor.cursor_location[0] + 1
        current = self.conf.diagnostic_at_cursor(None)
        option = option_at(self.conf.document, line)
        problem = render_diagnostic(current, self._shown_key("f7"), context) if current else []
        about = render_option(option, self.conf.release, context) if option else []
        if self._is_wide:
            others = [render_diagnostic(other, "", context) for other in self.conf.diagnostics if other is not current]
            rows = sections(problem, about, *others)
        elif len(problem + about) <= self.inner_size.height // 3:
            rows = problem + about
        else:
            rows = problem or about
        if not rows and not self.conf.diagnostics:
            return render_diagnostics((), "", context)
        return [Row(row.line) for row in rows]

    def _shown_key(self, key: str) -> str:
        """Return the name of a key of this pane, or of its replacement in keys.toml."""
        chosen = self.style_context.keymap.screen_keys.get(self.step.value, {})
        return display_key(chosen.get(key, key), ascii=self.style_context.ascii)

    def update_content(self) -> None:
        if not self.display:
            return
        self._load_file()
        if not self.last_size:
            return
        super().update_content()
        self._body.set_class(self._is_wide, "wide")
        self._rule.show(self.style_context.render_context(self._notes_width).rule(self._rule_title()))
        self._fit_notes(self._show_effects())

    def _show_effects(self) -> int:
        """Show the effective settings, and return the lines that they take from the text."""
        width = self.inner_size.width
        beside: list[Row] = []
        above: list[Row] = []
        effects = compute_effects(self.conf.document, release=self.conf.release) if self.conf.data.strip() else None
        if effects and self._is_wide:
            beside = render_effects(effects)
        elif effects and self.app.size.height >= _EFFECTS_MIN_HEIGHT:
            above = render_effects_briefly(effects, width - 2)
        for widget, rows in ((self._effects, beside), (self._brief_effects, above)):
            widget.display = bool(rows)
            widget.styles.height = len(rows)
            widget.set_rows(rows)
        return len(above)

    def _fit_notes(self, taken: int) -> None:
        """Give the list below the text the height at which no sentence is cut off."""
        if self._is_wide:
            self.row_list.styles.height = "1fr"
            return
        height = self.inner_size.height
        shown = whole_items(self.row_list.rows, self.selected, height // 3)
        wanted = max(len(shown), _MIN_NOTES if self.editor.has_focus else 1)
        self.row_list.styles.height = max(1, min(wanted, height - taken - _MIN_TEXT - 1))  # 1: the rule
        if shown != self._shown_rows:
            self._shown_rows = shown
            self.call_after_refresh(self.row_list.show_from, shown.start)

    def _rule_title(self) -> str:
        editor = self.editor
        if editor.completions:
            return f"{editor.completion_index + 1} of {len(editor.completions)}: ↑ ↓ choose, Tab insert"
        matches = editor.matches
        if editor.cursor_location in matches:
            return f"match {matches.index(editor.cursor_location) + 1} of {len(matches)}"
        if editor.search_text and not matches and self._search.has_focus:
            return "no match"
        return format_count(len(self.conf.diagnostics), "finding") if self.conf.diagnostics else ""

    def on_text_area_changed(self) -> None:
        self.conf.keep_draft()
        self.update_content()
        self.console.update_key_hints()

    def on_text_area_selection_changed(self) -> None:
        self.update_content()
        self.console.update_key_hints()

    def on_editor_listed(self) -> None:
        self.update_content()

    def on_row_list_moved(self) -> None:
        if isinstance(self.selected, Diagnostic):
            self._move_to(self.selected)
        self.update_content()

    def on_paste(self, event: events.Paste) -> None:
        """Outside the editor, replace the text with a pasted file."""
        if self.is_typing:
            return
        data = "".join(f"{line}\n" for line in event.text.splitlines()).encode("utf-8", "replace")
        if reason := self.console.refusal():
            self.console.show_message(reason)
        elif parse(data).sections("totem"):
            self._replace(data, "Replaced the text with the pasted file.")
        else:
            self.console.show_message(f"To paste a part of a file, press {self._shown_key('e')} first.")

    # Search

    def start_search(self) -> None:
        """Prompt for the text to find."""
        self._before_search = self.editor if self.editor.has_focus else self.row_list
        self._search_start = self.editor.cursor_location
        self._search.value = ""
        self._search_line.display = True
        self._search.focus()

    def on_input_changed(self, event: Input.Changed) -> None:
        self.editor.set_search(event.value)
        self.editor.move_cursor(self._search_start)
        self.editor.go_to_match(0)
        self.update_content()

    def on_input_blurred(self) -> None:
        self._search_line.display = not self.app.app_focus  # the focus returns with that of the terminal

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

    def _cancel_search(self) -> None:
        self.clear_search()
        self.editor.move_cursor(self._search_start)
        self._before_search.focus()

    # Keys

    def key_bindings(self, state: WorkflowState) -> Sequence[KeyBinding]:
        reason = self.console.refusal()
        no_findings = "" if self.conf.diagnostics else NO_PROBLEMS
        next_finding = KeyBinding("f8", "next finding", self._go_to_next_diagnostic, disabled_reason=no_findings)
        save = KeyBinding("ctrl+s", "save", self._save_and_stay, "save without leaving this step", reason)
        read_only = "" if self.conf.round_trips else _READ_ONLY
        about_external = "edit the text in $VISUAL or $EDITOR"
        external = KeyBinding("ctrl+o", "$EDITOR", self._start_external_editor, about_external, reason or read_only)
        no_search = "" if self.editor.matches else "There is no match. Search for another text."
        next_match = KeyBinding("f3", "next match", partial(self.next_match, 1), disabled_reason=no_search)
        if self._search.has_focus:
            return (self.enter_key(), KeyBinding("escape", "cancel", self._cancel_search), next_match)
        if self.editor.has_focus:
            return (
                KeyBinding("escape", "done", self.row_list.focus),
                self._fix_text_key("f7", reason),
                save,
                next_match,
                KeyBinding("ctrl+f", "search", self.start_search),
                KeyBinding("ctrl+a", "select all", self.editor.select_all),
                next_finding,
                KeyBinding("ctrl+n", "options", self.editor.request_completions),
                KeyBinding("ctrl+z", "undo", self.editor.undo),
                external,
                KeyBinding("ctrl+y", "redo", self.editor.redo),
                KeyBinding("ctrl+q", "quit", self.console.request_quit),
            )
        no_file = "" if nodes_by_conf(state) else "No node has a corosync.conf."
        about_undo = "undo a fix, discard unsaved changes, or undo the last save"
        about_propose = "replace this text with one generated from the links"
        return (
            KeyBinding("e", "edit", self._edit, "edit the text; Esc leaves the editor", reason),
            self._fix_text_key("f", reason),
            external,
            KeyBinding("D", "diff", self._compare_with_nodes, "compare with the files on the nodes", no_file),
            next_finding,
            save,
            KeyBinding("u", "undo", self._undo, about_undo, reason),
            KeyBinding("W", "regenerate", self._confirm_propose, about_propose, reason),
            self.discover_key(),
        )

    def _fix_text_key(self, key: str, reason: str) -> KeyBinding:
        diagnostic = self.conf.diagnostic_at_cursor(self.selected)
        if diagnostic is None or diagnostic.fix is None:
            reason = reason or "This line has no automatic fix."
            return KeyBinding(key, "fix", do_nothing, "apply the suggested fix", reason)
        apply_fix = partial(self._apply_fix, diagnostic.fix)
        return KeyBinding(key, diagnostic.fix.title, apply_fix, "apply the suggested fix", reason)

    def _apply_fix(self, fix: Fix) -> None:
        data = fix.apply(self.conf.data)
        if to_text(data) is None:
            self.console.show_message(_READ_ONLY)
        else:
            self._replace(data, f"Applied the fix: {fix.title}.")

    def _offer_fix(self, diagnostic: Diagnostic, fix: Fix) -> None:
        """Apply a fix. Enter is often pressed without reading, so prompt first if the fix takes something away."""
        self._move_to(diagnostic)
        if not fix.losses:
            self._apply_fix(fix)
            return
        result = partial(self._replace, fix.apply(self.conf.data), f"Applied the fix: {fix.title}.")
        self.console.confirm(fix.title.capitalize(), result, text="\n".join((*fix.losses, diagnostic.why)))

    def _replace(self, data: bytes, done: str) -> None:
        self.conf.replace(data)
        self.update_content()
        undo = self._shown_key("ctrl+z" if self.editor.has_focus else "u")
        self.console.show_message(f"{done} Press {undo} to undo.")

    def _start_external_editor(self) -> None:
        if not self._is_in_external_editor:
            self._is_in_external_editor = True
            self.run_worker(self._edit_externally())

    async def _edit_externally(self) -> None:
        before = self.conf.data
        try:
            data = await edit_externally(before, os.environ, self.console_app.run_in_foreground, self._editor_recovery)
        except EditInterruptedError as interrupted:
            if interrupted.data != before:
                self.conf.replace(interrupted.data)
                self.conf.keep_draft()
        except CorotuiError as error:
            self.console.show_error(str(error))
        else:
            if data == before:
                self.console.show_message("The text was not changed.")
            else:
                self._replace(data, "Loaded the text from your editor.")
        finally:
            self._is_in_external_editor = False

    def _error_key(self) -> KeyBinding:
        """Return the binding with which Enter fixes the selected or first error, or opens the editor there."""
        errors = self.conf.errors
        error = next((error for error in errors if error == self.selected), errors[0])
        reason = self.console.refusal()
        if error.fix is not None:
            return KeyBinding("enter", error.fix.title, partial(self._offer_fix, error, error.fix), "", reason)
        if not self.conf.round_trips:
            return KeyBinding("enter", "regenerate", self._confirm_propose, "", reason)
        return KeyBinding("enter", f"edit line {error.line}", partial(self._edit_at, error), "", reason)

    def enter_key(self) -> KeyBinding:
        if self._search.has_focus:
            return KeyBinding("enter", "done", self._before_search.focus)
        if self.conf.errors:
            return self._error_key()
        if not self.conf.data and self.state.selected_links:
            return KeyBinding("enter", "generate corosync.conf", self._propose, "", self.console.refusal())
        if not self.conf.data:
            return KeyBinding("enter", "choose links", partial(self.console.go_to_step, Step.NETWORK))
        if not self.conf.modified:
            return super().enter_key()
        return KeyBinding(
            "enter", "save corosync.conf and continue", self._save_and_continue, disabled_reason=self.console.refusal()
        )

    def _save_and_continue(self) -> None:
        self._save()
        self.start(self._continue)

    async def _continue(self) -> None:
        """Continue to the next step if corosync.conf has no errors."""
        await self.workflow.evaluated()
        action = main_action(self.state)
        if not action.reason and not self.conf.errors:
            await run_action(self.workflow, action)
        else:
            self.console.show_message(action.reason)

    def _edit(self) -> None:
        """Open the editor at the current match, or else at the selected diagnostic."""
        if isinstance(self.selected, Diagnostic) and self.editor.cursor_location not in self.editor.matches:
            self._move_to(self.selected)
        self.editor.focus()

    def _edit_at(self, diagnostic: Diagnostic) -> None:
        self._move_to(diagnostic)
        self.editor.focus()

    def _move_to(self, diagnostic: Diagnostic) -> None:
        self.editor.move_cursor((diagnostic.line - 1, diagnostic.column - 1), center=True)

    def _go_to_next_diagnostic(self) -> None:
        self.editor.move_cursor(self.conf.next_diagnostic(), center=True)
        self.editor.focus()

    def _compare_with_nodes(self) -> None:
        render = partial(render_differences, nodes_by_conf(self.state), self.conf.data, self.conf.release)
        self.console.open_dialog(Sheet("Differences from the nodes", render))

    def _save_and_stay(self) -> None:
        if not self.conf.modified and self.state.proposed_conf is None:
            self.console.show_message("There are no changes to save.")
        else:
            self._save()
            self.console.show_message("Saved corosync.conf.")

    def _save(self) -> None:
        data = self.conf.data
        try:
            self.workflow.edit.save_conf(data, (self._base_conf,))
        finally:
            self._base_conf = self.state.conf  # after a conflict has been reported, saving again overwrites it
        self.conf.original = data
        self.conf.keep_draft()
        self.push_conf_undo("corosync.conf was saved")

    def _undo(self) -> None:
        if self.conf.undo_replacement():
            self.console.show_message("Restored the previous text.")
        elif self.conf.modified:
            text = "Your unsaved edits will be lost. No file will be changed."
            discard = partial(self.conf.load, self.conf.original)
            self.console.confirm("Discard unsaved changes", discard, text=text)
        elif not self.workflow.edit.undo_conf():
            self.console.show_message("There is no earlier corosync.conf to restore.")

    def _confirm_propose(self) -> None:
        state = self.state
        old = self.conf.document
        new = parse(conf_from_links(state.cluster, tuple(state.selected_links.values()), state.facts))
        texts = (old.line_text(line.number).strip() for line in old.lines)
        comments = [redact(text) for text in texts if text.startswith("#")]
        changes = [
            *(change.sentence for change in diff_documents(old, new, release=self.conf.release).changes),
            *(f"This comment will be removed: {comment}" for comment in comments if comment.encode() not in new.data),
        ]
        text = "The text will be generated again from the links. The file does not change until you save."
        self.console.confirm("Regenerate the configuration", self._propose, text="\n".join((text, *changes)))

    def _propose(self) -> None:
        self.conf.load(self.workflow.edit.propose_conf(from_scratch=True))

    def text_to_copy(self) -> tuple[str, str]:
        return self.conf.data.decode("utf-8", "replace"), "corosync.conf"
