"""The Software step: the choice of how corosync is installed, the running build, or its result."""

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial

from textual.widget import Widget

from corotui.cluster.model import Install, InstallMethod
from corotui.console.activity_log import LogEntry
from corotui.console.changes import failure_in_software_pane
from corotui.console.dialogs.source import ReleaseList, SourceForm, checksum_dialog
from corotui.console.keys import KeyBinding
from corotui.console.render.build import is_build
from corotui.console.render.layout import BLANK_ROW, LazyRow, RenderContext, Row, faint
from corotui.console.render.software import render_software, running_work, shown_findings
from corotui.console.session import Session
from corotui.console.widgets import RowList
from corotui.console.wizard.head import Question
from corotui.console.wizard.page import WizardPage
from corotui.setup.source.releases import Release, named_release, read_manifest, version_to_build
from corotui.setup.source.settings import with_archive
from corotui.workflow.next_action import NextActionKind
from corotui.workflow.software import InstallChoice, install_obstacle
from corotui.workflow.state import Progress, Step, WorkflowState

_FAILURE_LOG_LINES = 30


class SoftwarePane(WizardPage):
    """The pane of the Software step. Enter removes whatever prevents the installation, and then installs."""

    step = Step.SOFTWARE
    question = Question(
        "Which corosync do you want?", "All nodes get the same release. You will see the plan before it runs."
    )
    page_keys = ("c", "e", "f")

    def __init__(self, console: Session) -> None:
        super().__init__(console)
        self._stages = RowList(focusable=False)  # stays in place while the log of a build scrolls
        self._stages.display = False
        self._draft = ""  # the location of an archive whose checksum is not confirmed yet

    def panel_parts(self) -> Sequence[Widget]:
        return self._stages, self.row_list

    # Rendering

    @property
    def _running_build(self) -> Progress | None:
        progress = running_work(self.state)
        return progress if progress is not None and is_build(progress) else None

    def update_content(self) -> None:
        is_building = self._running_build is not None
        if is_building != self.row_list.follows:  # the cursor and the filter belong to the previous view
            self.row_list.follows = is_building
            self.row_list.set_filter("")
            self.row_list.set_rows(())
            self._stages.display = is_building
        if is_building and self.last_size:
            context = self.style_context.render_context(self.inner_size.width - 2)
            rows = [*render_software(self.state, context), Row(context.rule("Log"))]
            self._stages.styles.height = len(rows)
            self._stages.set_rows(rows)
        had_selection = self.selected is not None
        super().update_content()
        if not had_selection and isinstance(self.selected, InstallMethod):
            self.row_list.select(self.state.cluster.install.method)

    def render_rows(self, state: WorkflowState, context: RenderContext) -> Sequence[Row]:
        if build := self._running_build:
            return [LazyRow(partial(faint, entry.text.expandtabs(4)), entry) for entry in self._output(build)]
        rows = render_software(state, context)
        failure = state.failed_install
        if failure is None or failure.progress is None or running_work(state):
            return rows
        node = failure.error.node
        entries = [entry for entry in self._output(failure.progress) if entry.timestamp <= failure.at]
        lines = [entry.text.expandtabs(4) for entry in entries if not node or node in entry.nodes]
        if lines:
            title = f"End of the log of {node}" if node else "End of the log"
            rows += [BLANK_ROW, Row(context.rule(title)), *context.note(*lines[-_FAILURE_LOG_LINES:])]
        return rows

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
        return "Log" if self._running_build else super().selection_name

    # Keys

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
            InstallChoice.CONFIRM_CHECKSUM: ("download and show the checksum", self._download_chosen),
        }
        label, action = offers[choice]
        return KeyBinding("enter", label, action, disabled_reason=self.console.refusal())

    def key_bindings(self, state: WorkflowState) -> Sequence[KeyBinding]:
        reason = self.console.refusal()
        install = state.cluster.install
        selected = self.selected
        no_method = "" if isinstance(selected, InstallMethod) else "Select an installation method first."
        if selected is install.method:
            no_method = "This method is already chosen. Select another one first."
        no_node = "" if selected in state.node_names else "Select a node first."
        if install.method is not InstallMethod.SOURCE:
            no_node = "This key applies only to the source method. Choose that method first."
        toggle_pacemaker = partial(self._save, replace(install, pacemaker=not install.pacemaker))
        keys = [
            self.fix_key(shown_findings(state)),
            KeyBinding("space", "choose", self._use_selected, "use the selected method", reason or no_method),
            KeyBinding("c", "release", self._open_releases, "choose a release to build from source", reason),
            KeyBinding("e", "archive", self._open_form, "enter an archive, its checksum or a mirror", reason),
            KeyBinding("B", "build here", self._build_on_selected, disabled_reason=reason or no_node),
            KeyBinding("P", "Pacemaker", toggle_pacemaker, disabled_reason=reason),
            self.commands_key(shown_findings(state)),
            self.discover_key(),
            self.ignore_key(),
        ]
        if state.failed_install is not None and not state.busy:
            keys.append(KeyBinding("escape", "back", self._forget_failure, "go back to the choice"))
        return keys

    def _use_selected(self) -> None:
        self._use_method(InstallMethod(str(self.selected)))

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
            self.row_list.select(InstallMethod.SOURCE)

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
