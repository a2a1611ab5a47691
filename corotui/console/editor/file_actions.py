"""What the operator does with the whole file: load, save, fix, paste, regenerate, undo, and use another editor."""

import os
from collections.abc import Callable
from functools import partial
from pathlib import Path

from corotui.cluster.redaction import redact
from corotui.conf.diagnostic import Diagnostic, Fix
from corotui.conf.document import parse
from corotui.conf.semantic_diff import diff_documents
from corotui.console.editor.edited_conf import EditedConf, to_text
from corotui.console.external_editor import EditInterruptedError, edit_externally, recovery_files
from corotui.console.panes.base import StepPane
from corotui.errors import CorotuiError
from corotui.workflow.setup.link_selection import conf_from_links
from corotui.workflow.setup.next_action import main_action, run_action

READ_ONLY = "This file is shown read-only, because the editor would alter some of its bytes. W generates a new file."


class FileActions:
    """The actions of the Configuration page that replace the text or write the file."""

    def __init__(self, pane: StepPane, conf: EditedConf, replaced: Callable[[str], object]) -> None:
        """`replaced` is called with a sentence after a change of the text that can be undone."""
        self._pane = pane
        self._console = pane.console
        self._conf = conf
        self._replaced = replaced
        self._base_conf: bytes | None = None  # the directory's file when editing started
        self._is_in_external_editor = False

    def load(self) -> None:
        """Load the proposed configuration, or else corosync.conf. Nothing is loaded over unsaved changes."""
        state = self._console.state
        source = state.proposed_conf if state.proposed_conf is not None else state.conf or b""
        if not self._conf.modified and not self._is_in_external_editor:
            self._base_conf = state.conf
            if source != self._conf.original:
                self._conf.load(source)

    def _replace(self, data: bytes, done: str) -> None:
        self._conf.replace(data)
        self._replaced(done)

    # Saving

    def save(self) -> None:
        data = self._conf.data
        try:
            self._console.workflow.edit.save_conf(data, (self._base_conf,))
        finally:
            self._base_conf = self._console.state.conf  # after a conflict was reported, saving again overwrites it
        self._conf.original = data
        self._conf.prepared = None
        self._conf.keep_draft()
        self._pane.push_conf_undo("corosync.conf was saved")

    def save_and_continue(self) -> None:
        self.save()
        self._pane.start(self._continue)

    async def _continue(self) -> None:
        """Continue to the next step if corosync.conf has no errors."""
        workflow = self._console.workflow
        await workflow.evaluated()
        action = main_action(self._console.state)
        if not action.reason and not self._conf.errors:
            await run_action(workflow, action)
        else:
            self._console.show_message(action.reason)

    def undo(self) -> None:
        """Undo a fix, or else discard the unsaved changes, or else restore the previous file."""
        conf = self._conf
        if conf.undo_replacement():
            self._console.show_message("Restored the previous text.")
        elif conf.modified:
            text = "Your unsaved edits will be lost. No file will be changed."
            self._console.confirm("Discard unsaved changes", partial(conf.load, conf.original), text=text)
        elif not self._console.workflow.edit.undo_conf():
            self._console.show_message("There is no earlier corosync.conf to restore.")

    # Fixes and other texts

    def apply_fix(self, fix: Fix) -> None:
        data = fix.apply(self._conf.data)
        if to_text(data) is None:
            self._console.show_message(READ_ONLY)
        else:
            self._replace(data, f"Applied the fix: {fix.title}.")

    def offer_fix(self, diagnostic: Diagnostic, fix: Fix) -> None:
        """Apply a fix. Enter is often pressed without reading, so prompt first if the fix takes something away."""
        if not fix.losses:
            self.apply_fix(fix)
            return
        result = partial(self._replace, fix.apply(self._conf.data), f"Applied the fix: {fix.title}.")
        self._console.confirm(fix.title.capitalize(), result, text="\n".join((*fix.losses, diagnostic.why)))

    def paste(self, text: str, edit_key: str) -> None:
        """Replace the text with a pasted file."""
        data = "".join(f"{line}\n" for line in text.splitlines()).encode("utf-8", "replace")
        if reason := self._console.refusal():
            self._console.show_message(reason)
        elif parse(data).sections("totem"):
            self._replace(data, "Replaced the text with the pasted file.")
        else:
            self._console.show_message(f"To paste a part of a file, press {edit_key} first.")

    def confirm_propose(self) -> None:
        state = self._console.state
        old = self._conf.document
        new = parse(conf_from_links(state.cluster, tuple(state.selected_links.values()), state.facts))
        texts = (old.line_text(line.number).strip() for line in old.lines)
        comments = [redact(text) for text in texts if text.startswith("#")]
        changes = [
            *(change.sentence for change in diff_documents(old, new, release=self._conf.release).changes),
            *(f"This comment will be removed: {comment}" for comment in comments if comment.encode() not in new.data),
        ]
        text = "The text will be generated again from the links. The file does not change until you save."
        self._console.confirm("Regenerate the configuration", self.propose, text="\n".join((text, *changes)))

    def propose(self) -> None:
        self._conf.load(self._console.workflow.edit.propose_conf(from_scratch=True))

    # The operator's own editor

    @property
    def _recovery_folder(self) -> Path:
        return self._console.workflow.directory.state_dir / "editor"

    @property
    def has_recovery_files(self) -> bool:
        return bool(recovery_files(self._recovery_folder))

    def start_external_editor(self) -> None:
        if not self._is_in_external_editor:
            self._is_in_external_editor = True
            self._pane.run_worker(self._edit_externally())

    async def _edit_externally(self) -> None:
        before = self._conf.data
        run = self._pane.console_app.run_in_foreground
        try:
            data = await edit_externally(before, os.environ, run, self._recovery_folder)
        except EditInterruptedError as interrupted:
            if interrupted.data != before:
                self._conf.replace(interrupted.data)
                self._conf.keep_draft()
        except CorotuiError as error:
            self._console.show_error(str(error))
        else:
            if data == before:
                self._console.show_message("The text was not changed.")
            else:
                self._replace(data, "Loaded the text from your editor.")
        finally:
            self._is_in_external_editor = False
