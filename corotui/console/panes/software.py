"""The Software step: the choice of how corosync is installed, the running build, or its result."""

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from itertools import pairwise

from textual.widget import Widget
from textual.widgets import Checkbox

from corotui.cluster.model import Install, InstallMethod
from corotui.console.activity_log import LogEntry
from corotui.console.changes import failure_in_software_pane
from corotui.console.dialogs.checkbox import FormCheckbox
from corotui.console.dialogs.source import ReleaseList, SourceForm, checksum_dialog
from corotui.console.keys import KeyBinding
from corotui.console.session import Session
from corotui.console.widgets import RowList
from corotui.console.wizard.head import PageQuestion
from corotui.console.wizard.page import WizardPage
from corotui.setup.source.releases import Release, named_release, read_manifest, version_to_build
from corotui.setup.source.settings import with_archive
from corotui.views.layout import LazyRow, RenderContext, Row, faint
from corotui.views.software import (
    METHODS,
    is_choosing,
    offered_versions,
    render_consequences,
    render_software,
    running_work,
    shown_findings,
    works_with_pacemaker,
)
from corotui.workflow.setup.next_action import NextActionKind
from corotui.workflow.setup.software import InstallChoice, install_obstacle, why_not_built
from corotui.workflow.setup.step_status import step_status
from corotui.workflow.state import Progress, Step, StepState, WorkflowState

_FAILURE_LOG_LINES = 30


class SoftwarePane(WizardPage):
    """The pane of the Software step. Enter removes whatever prevents the installation, and then installs."""

    step = Step.SOFTWARE
    question = PageQuestion(
        "Which corosync do you want?", "All nodes get the same release. You will see the plan before it runs."
    )
    page_keys = ("c", "e", "f")

    def __init__(self, console: Session) -> None:
        super().__init__(console)
        self._pacemaker = FormCheckbox("Also install Pacemaker, which runs services and fences nodes", is_checked=False)
        self._pacemaker.styles.margin = (0, 1)
        self._draft = ""  # the location of an archive whose checksum is not confirmed yet
        self._offered: Sequence[str] = ()  # kept, because the nodes are asked only about the chosen method
        self._marked: InstallMethod | None = None  # the choice to which the cursor was last moved

    def panel_parts(self) -> Sequence[Widget]:
        return self.row_list, self._pacemaker

    # Rendering

    def ask(self, state: WorkflowState) -> PageQuestion:
        if running_work(state) or self.console.background.is_changing:
            return PageQuestion("corotui is working on the nodes.", "You can visit the other pages meanwhile.")
        if state.failed_install:
            return PageQuestion("The installation has failed. How do you want to continue?")
        status = step_status(state, self.step)
        if status.state is StepState.DONE and not why_not_built(state):
            return PageQuestion(f"All nodes have {status.summary}. Continue with it?")
        return self.question

    @property
    def _share(self) -> float | None:
        """How much of the running work is done. None for a single step, whose bar would stay empty until its end."""
        work = running_work(self.state)
        return work.finished_share if work is not None and len(work.steps) > 1 else None

    @property
    def wanted_lines(self) -> int:
        has_bar = self._share is not None
        return super().wanted_lines + self._pacemaker.display + has_bar

    @property
    def focus_order(self) -> Sequence[Widget]:
        first, *others = super().focus_order
        return (first, self._pacemaker, *others) if self._pacemaker.display else (first, *others)

    @property
    def filtered_list(self) -> RowList:
        return self.evidence if self.evidence.follows else super().filtered_list

    def take_focus(self) -> None:
        """While work is running, the keys scroll its log."""
        (self.evidence if self.evidence.follows else self.row_list).focus()

    def update_content(self) -> None:
        state = self.state
        install = state.cluster.install
        work = running_work(state)
        if (work is not None) != self.evidence.follows:  # the cursor and the filter belong to the previous view
            self.evidence.follows = work is not None
            self.evidence.set_filter("")
            self.evidence.set_rows(())
            if work is None:
                self.call_after_refresh(self.evidence.show_from, 0)  # the log was scrolled to its end
            if self.has_focus_within:
                self.evidence_panel.display = True
                self.take_focus()
        self._offered = offered_versions(state) or self._offered
        has_own = state.is_proxmox or (state.has_pacemaker and not install.pacemaker)
        has_choice = is_choosing(state) and not has_own and (install.pacemaker or works_with_pacemaker(state))
        if self._pacemaker.has_focus and not has_choice:
            self.take_focus()
        self._pacemaker.display = has_choice
        self._pacemaker.set_checked(is_checked=install.pacemaker)
        self.panel.show_progress(self._share)
        super().update_content()
        if not isinstance(self.row_list.selected, InstallMethod):
            self._marked = None
        elif self._marked is not install.method:
            self._marked = install.method
            self.row_list.select(install.method)

    def render_rows(self, state: WorkflowState, context: RenderContext) -> Sequence[Row]:
        return render_software(state, context, self._offered)

    def evidence_title(self) -> str:
        failure = self.state.failed_install
        if running_work(self.state):
            return "Log"
        if failure is None:
            return "This choice"
        return f"End of the log of {failure.error.node}" if failure.error.node else "End of the log"

    def render_evidence(self, state: WorkflowState, context: RenderContext) -> Sequence[Row]:
        if work := running_work(state):
            rows = [LazyRow(partial(faint, entry.text.expandtabs(4)), entry) for entry in self._output(work)]
            return rows or context.note("No output yet.")
        failure = state.failed_install
        if failure is None:
            return render_consequences(state, context) if state.nodes else ()
        if failure.progress is None:
            return ()
        node = failure.error.node
        entries = [entry for entry in self._output(failure.progress) if entry.timestamp <= failure.at]
        lines = [entry.text.expandtabs(4) for entry in entries if not node or node in entry.nodes]
        return context.note(*lines[-_FAILURE_LOG_LINES:])

    def _output(self, progress: Progress) -> list[LogEntry]:
        """Return the lines that the nodes have printed since the work began."""
        starts = [cell.since for cells in progress.cells.values() for cell in cells.values() if cell.since]
        if not starts:
            return []
        began = min(starts)
        entries = self.console.activity_log.entries
        return [entry for entry in entries if entry.kind == "output" and entry.timestamp >= began]

    @property
    def selection_name(self) -> str:
        return "Log" if self.evidence.follows else super().selection_name

    # Keys

    def on_row_list_moved(self) -> None:
        """The choice follows the cursor. If it cannot change now, the cursor returns to it."""
        method = self.row_list.selected
        if isinstance(method, InstallMethod) and method is not self.state.cluster.install.method:
            self._change(partial(self._use_method, method))
            self._marked = None
        super().on_row_list_moved()

    def on_checkbox_changed(self, event: Checkbox.Changed) -> None:
        self._change(partial(self._use_pacemaker, is_wanted=event.value))
        self.console.render_now()

    def _change(self, save: Callable[[], None]) -> None:
        if reason := self.console.refusal():
            self.console.refuse(reason, save)
        else:
            self.console.attempt(save)

    def _use_pacemaker(self, *, is_wanted: bool) -> None:
        self._save(replace(self.state.cluster.install, pacemaker=is_wanted))

    def enter_key(self) -> KeyBinding:
        key = super().enter_key()
        kind = self.action().kind
        if kind in (NextActionKind.DISCOVER, NextActionKind.GO_BACK, NextActionKind.FIX):
            return key
        failure = self.state.failed_install
        if failure is not None and failure.is_download:
            return self._choice_key(InstallChoice.ENTER_ARCHIVE)
        if obstacle := install_obstacle(self.state):
            return self._choice_key(obstacle.choice)
        if failure is not None and kind is NextActionKind.INSTALL:
            return replace(key, label="try again")
        return key

    def _choice_key(self, choice: InstallChoice) -> KeyBinding:
        offers: dict[InstallChoice, tuple[str, Callable[[], object]]] = {
            InstallChoice.USE_PACKAGE: ("use the package", partial(self._use_method, InstallMethod.PACKAGE)),
            InstallChoice.USE_SOURCE: ("build from source", partial(self._use_method, InstallMethod.SOURCE)),
            InstallChoice.CHOOSE_RELEASE: ("choose another release", self._open_releases),
            InstallChoice.ENTER_ARCHIVE: ("give an archive or mirror", self._open_form),
            InstallChoice.CONFIRM_CHECKSUM: ("get its checksum", self._download_chosen),
        }
        label, action = offers[choice]
        return KeyBinding("enter", label, action, disabled_reason=self.console.refusal())

    def key_bindings(self, state: WorkflowState) -> Sequence[KeyBinding]:
        reason = self.console.refusal()
        install = state.cluster.install
        selected = self.selected
        following = dict(pairwise(2 * list(METHODS)))[install.method]
        no_node = "" if selected in state.node_names else "Press Tab, and select a node in the lower panel first."
        if install.method is not InstallMethod.SOURCE:
            no_node = "This key applies only to the source method. Choose that method first."
        toggle_pacemaker = partial(self._use_pacemaker, is_wanted=not install.pacemaker)
        no_pacemaker = ""
        if not install.pacemaker and not works_with_pacemaker(state):
            no_pacemaker = "Pacemaker needs corosync 2 or later."
        keys = [
            self.fix_key(shown_findings(state)),
            KeyBinding("space", "next choice", partial(self._use_method, following), "use the next method", reason),
            KeyBinding("c", "release…", self._open_releases, "choose a release to build from source", reason),
            KeyBinding("e", "archive…", self._open_form, "enter an archive, its checksum or a mirror", reason),
            KeyBinding("B", "build here", self._build_on_selected, disabled_reason=reason or no_node),
            KeyBinding("P", "Pacemaker", toggle_pacemaker, disabled_reason=reason or no_pacemaker),
            self.commands_key(shown_findings(state)),
            self.discover_key(),
            self.ignore_key(),
        ]
        if state.failed_install is not None and not state.busy:
            keys.append(KeyBinding("escape", "back", self._forget_failure, "go back to the choice"))
        return keys

    def _build_on_selected(self) -> None:
        self._save(replace(self.state.cluster.install, build_node=str(self.selected)))

    def _use_method(self, method: InstallMethod) -> None:
        install = self.state.cluster.install
        if method is InstallMethod.SOURCE:
            self._use_release(version_to_build(install))
        else:
            self._save(replace(install, method=method))

    def _use_release(self, version: str) -> None:
        if version:
            self._save(replace(self.state.cluster.install, method=InstallMethod.SOURCE, version=version))

    def _open_releases(self) -> None:
        dialog = ReleaseList(self.state.cluster.install)
        self.console.open_dialog(dialog, lambda version: self.console.attempt(partial(self._use_release, version)))

    def _open_form(self) -> None:
        self.console.open_dialog(SourceForm(self.state.cluster.install, self._use_form, self._draft))

    def _use_form(self, install: Install, unconfirmed: Release | None) -> None:
        self._save(install)
        if unconfirmed is not None:
            self._draft = unconfirmed.urls[0]
            self.start(self._confirm_checksum, unconfirmed, "")  # this file, not the mirror's file of that name

    def _download_chosen(self) -> None:
        install = self.state.cluster.install
        if self._draft:
            self.start(self._confirm_checksum, named_release(self._draft), "")
        else:
            self.start(self._confirm_checksum, read_manifest().find("corosync", install.version), install.mirror)

    async def _confirm_checksum(self, release: Release, mirror: str) -> None:
        with failure_in_software_pane(self.console):
            archive = await self.workflow.builds.download_unverified(release, mirror)
            dialog = checksum_dialog(archive)
            dialog.is_unexpected = True
            self.console.open_dialog(dialog, partial(self._checksum_answered, archive.release))

    def _checksum_answered(self, release: Release, key: str) -> None:
        if key == "y":
            self.console.attempt(partial(self._save, with_archive(self.state.cluster.install, release)))

    def _forget_failure(self) -> None:
        self.workflow.update(install_failure=None)

    def _save(self, install: Install) -> None:
        save = self.workflow.edit.set_install
        before = self.state.cluster.install
        if install != before:
            save(install)
            self.console.push_undo("the installation settings were changed", partial(save, before))
            self.console.background.start(self.workflow.nodes.check_packages, is_automatic=True)
        self._draft = ""
        self._forget_failure()
