"""An open cluster in the console: the services that its panes use, and the scheduling of screen updates."""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from functools import cached_property, partial
from pathlib import Path
from typing import Any, Protocol

from textual.screen import Screen

from corotui.cluster.events import Event
from corotui.cluster.suggestions import NO_TARGET, Target
from corotui.console.activity_log import ActivityLog, EntryKind, LogEntry
from corotui.console.background import BackgroundTasks
from corotui.console.dialogs.prompter import ConsolePrompter
from corotui.console.keys import do_nothing
from corotui.console.navigation import ExtraPane
from corotui.console.terminal.app import ConsoleApp
from corotui.console.terminal.clipboard import Clipboard
from corotui.directory.known_clusters import user_state_folder
from corotui.engine.status import RolloutStatus
from corotui.errors import CorotuiError
from corotui.logs.model import LogLine
from corotui.monitor.model import Ring
from corotui.ssh.fanout import wait_for_event
from corotui.stack.pacemaker.replica import ReplicaSource
from corotui.workflow.state import ProgressKind, Step, WorkflowState
from corotui.workflow.workflow import Workflow
lazy from corotui.console.dialogs.confirm import ConfirmDialog, DangerDialog, quit_dialog
lazy from corotui.console.dialogs.forms import save_form
lazy from corotui.diagnosis.log_context.focus import LogFocus
lazy from corotui.engine.approve.plan_text import PlanText
lazy from corotui.monitor.overview.model import Overview, OverviewBuilder, are_services_unread

READONLY_REASON = "This console is read-only. Use :allow changes to enable changes."
UNSAVED_REASON = "A change needs a cluster directory. corotui will offer to save the cluster."
"""The refusal of a change before the cluster is saved. Such keys stay in the footer; see `Session.refuse`."""
_KEY_HELD = "Your last key will run afterwards, unless you press another."
_OVERVIEW_HEAD_START = 3.0  # seconds
_FRAME_INTERVAL = 0.08  # minimum seconds between two frames
_SLOW_FRAME_INTERVAL = 1.0  # the same with --slow
_CALM_FRAME_AGE = 2.5  # seconds; a little more than the monitor's `CALM_INTERVAL`
_POLL_OTHERS_INTERVAL = 1.0  # seconds between checks for other processes that work on the cluster


def _has_database_answers(ring: Ring | None) -> bool:
    if ring is None or ring.pacemaker is None:
        return False
    replicas = [replica for resource in ring.pacemaker.resources for replica in resource.replicas.values()]
    return any(replica.source is not ReplicaSource.AGENT for replica in replicas)


class SessionView(Protocol):
    """The interface that a session requires of its screen."""

    @property
    def screen(self) -> Screen[Any]:  # Any: as in Textual
        """The Textual screen to display."""

    def render_all(self) -> None:
        """Redraw all parts of the screen that depend on the workflow state, the log or the time."""

    def update_key_hints(self) -> None:
        """Update the key hints in the footer."""

    def show_message(self, text: str) -> None:
        """Show a message until the next key press. An empty text clears the message."""

    def show_reply(self, text: str) -> None:
        """Show the answer to a key, which may also disappear after there was time to read it."""

    @property
    def extra_pane(self) -> ExtraPane | None:
        """The pane that is shown in place of the current step."""

    def show_extra_pane(self, name: ExtraPane | None, *, resumes: bool = False) -> None:
        """Show a pane that is not a step, or with None the pane of the current step."""

    async def show_current_pane(self) -> None:
        """Show the pane of the current step."""

    def press_in(self, screen: str, key: str) -> None:
        """Show a screen, and run the action of one of its default keys."""


class Session:
    """An open cluster with its workflow, screen, log and undo stack."""

    def __init__(
        self,
        app: ConsoleApp,
        workflow: Workflow,
        prompter: ConsolePrompter,
        make_view: Callable[[Session], SessionView],
        *,
        readonly: bool = False,
        slow: bool = False,
        diagnoses: bool = True,
        save: Callable[[Path], None] | None = None,
    ) -> None:
        """Create a session. `prompter` must be the workflow's prompter. `make_view` creates the session's screen.

        `save` creates the directory of a cluster that has none. With `diagnoses`, a symptom starts a diagnosis.
        """
        self._diagnoses = diagnoses
        self._save = save
        self.subject: object = None
        """The node name or `GridItem` whose details were opened last."""
        self.new_login: Mapping[str, str] | None = None
        """The fields with which the cluster was just created, until the Nodes page has taken them."""
        self.reboot_draft: dict[str, str] = {}
        """The fields of the reboot form when it was last closed."""
        self.move_draft: dict[str, str] = {}
        self.failover_draft: dict[str, str] = {}
        """The same for the form of the failover test."""
        self.change_count = 0
        """How often the overview has changed, not counting the first reports. A result is outdated after a change."""
        self.changed_at = 0.0
        """The Unix time of the last such change."""
        self.held_key: Callable[[], object] | None = None
        """The action of the last key, if it waits for a query of the nodes."""
        self._has_services = asyncio.Event()
        self._app = app
        self.style_context = app.style_context
        """The colors, characters and keys of this terminal."""
        self.workflow = workflow
        """The workflow that runs operations on the cluster."""
        self._prompter = prompter
        self.readonly = readonly
        """True if the console is in read-only mode, in which changes to the cluster are not allowed."""
        self.activity_log = ActivityLog()
        """Commands, output and messages of this session."""
        self.incident_at: float | None = None
        """The time whose incident the Incidents screen should show next."""
        self.moment_at: float | None = None
        """The time that the Ring screen should show next."""
        self.log_focus: LogFocus | None = None
        """What the Logs screen shows."""
        self.before_logs: ExtraPane | None = None
        """The pane from which the Logs screen was opened."""
        self.logged: Sequence[LogLine] = ()
        """The corosync log lines of all nodes. Empty until a screen starts following the logs."""
        state_dir = workflow.directory.state_dir if save is None else user_state_folder()
        self.background = BackgroundTasks(
            self.show_error,
            state_dir / "console.log",
            partial(workflow.busy, "loading"),
            prompter.skipped_sudo.clear,
        )
        """Runs work on nodes, which continues even if the screen closes."""
        self._frame_interval = _SLOW_FRAME_INTERVAL if slow else _FRAME_INTERVAL
        self._frame_requested = False
        self._last_frame = 0.0
        self._last_state = self.state
        self._last_overview = self.overview
        self._changes: list[tuple[str, Callable[[], object]]] = []  # the undo stack, newest last
        self.clipboard = Clipboard(app.write_to_terminal, state_dir if save is None else None)
        self._unsubscribe: Callable[[], None] | None = None
        self._view = make_view(self)

    @property
    def screen(self) -> Screen[Any]:  # Any: as in Textual
        """The screen that shows the cluster."""
        return self._view.screen

    @property
    def state(self) -> WorkflowState:
        """The current state of the workflow."""
        return self.workflow.state

    @cached_property
    def _overviews(self) -> OverviewBuilder:
        return OverviewBuilder()  # its code would delay the first frame

    @property
    def overview(self) -> Overview | None:
        """The overview of the monitored cluster, or None until the nodes have reported."""
        ring = self.state.ring
        return None if ring is None else self._overviews.build(ring, self.state.diagnosed_findings)

    @property
    def is_saved(self) -> bool:
        """True if the cluster has a directory."""
        return self._save is None

    @property
    def has_skipped_sudo(self) -> bool:
        """True if the operator has skipped a sudo prompt, and has requested no work since then."""
        return bool(self._prompter.skipped_sudo)

    @property
    def stoppable(self) -> bool:
        """True if this process is running an operation that can be stopped."""
        progress = self.state.progress
        if progress is None or progress.kind is ProgressKind.PROBE:  # a probe is a short query
            return False
        return progress.running and progress.in_this_process

    @property
    def is_working(self) -> bool:
        """True if work is running that continues after the screen closes."""
        return self.background.running or self.stoppable

    # Opening and closing

    def start(self) -> None:
        """Subscribe to the workflow, and query the nodes after the first frame is drawn."""
        self._unsubscribe = self.workflow.subscribe(self._state_changed, self._event_received)
        self._prompter.attach(self.open_dialog)
        if self.is_saved:
            self.style_context.target = Target(self.state.directory)
        self._app.call_after_refresh(self._continue)

    def _continue(self) -> None:
        if self._unsubscribe is not None:
            self.background.start_watch("loading", self._load, loads_all=False)

    async def _load(self) -> None:
        """Load the other screens and gather the facts, but let the overview show its services first."""
        if self.state.step is Step.RING and not self.background.is_loaded:
            await wait_for_event(self._has_services, _OVERVIEW_HEAD_START)
        self.background.start_watch("others", self._follow_others)
        self.background.start_watch("opening", self._reconnect)

    async def _follow_others(self) -> None:
        """Show operations of other processes, such as `corotui restart` in another terminal."""
        is_due = True
        while True:
            if is_due:
                if self.is_saved and await self.workflow.installations.follow() and not self.state.busy:
                    self.background.start(self._discover, is_automatic=True)
                await self.workflow.ring.follow()
            await asyncio.sleep(_POLL_OTHERS_INTERVAL)
            may_have_changed = bool(self.state.interrupted) or self.workflow.directory.is_locked
            is_due = may_have_changed and not self.state.busy

    async def _reconnect(self) -> None:
        """Connect to the nodes automatically if the cluster directory has been used before.

        For a new directory, the console connects only when the operator presses Enter.
        """
        self.workflow.evaluate()
        if not self.is_saved:
            await self._show_first_state()
            return
        if self.state.runs_corosync:
            self.watch_ring()  # start immediately, because a hung node can delay the facts for seconds
        # During an installation, the facts would show its masked services and its lock as problems.
        if self.state.facts and not self.state.busy and not self.workflow.installations.is_running:
            self.background.start(self._discover, is_automatic=True)

    async def _show_first_state(self) -> None:
        """Monitor a cluster that was opened through a node, and gather the facts after the first response."""
        self.watch_ring()
        answered = asyncio.Event()
        unsubscribe = self.workflow.subscribe(lambda state: answered.set())
        try:
            while self.state.ring is None or not self.state.ring.any_reachable:
                await answered.wait()
                answered.clear()
        finally:
            unsubscribe()
        if not self.state.busy:
            self.background.start(self._discover, is_automatic=True)

    def detach(self) -> None:
        """Stop updating the screen and prompting the operator."""
        if self._unsubscribe is not None:
            self._unsubscribe()
            self._unsubscribe = None
            self._prompter.detach()
            self.style_context.target = NO_TARGET

    async def close(self) -> None:
        """Stop the background monitoring and close the connections to the nodes."""
        await self.background.stop_watches()
        await self.workflow.close()

    def request_quit(self) -> None:
        """Close the cluster's screen. If work is running, prompt for confirmation first."""
        if self.is_working:
            self.open_dialog(quit_dialog(self.state.busy or "work on the nodes"), self._quit)
        else:
            self._app.leave_cluster()

    def _quit(self, choice: str | None) -> None:
        if choice == "s":
            self.workflow.stop()
        if choice in ("s", "r"):
            self._app.leave_cluster()

    # Updating the screen

    def _state_changed(self, state: WorkflowState) -> None:
        last = self._last_state
        self._last_state = state
        if state.ring is not None and state.ring is not last.ring:
            self._count_change(last.ring)
            if not are_services_unread(state.ring):
                self._has_services.set()
        outcome = state.outcome if state.outcome is not last.outcome else None
        if outcome is not None and outcome.status is RolloutStatus.DONE:
            self._changes.clear()  # changes that have reached the nodes can be undone only by another rollout
        if (last.busy and not state.busy) or (last.interrupted and not state.interrupted):
            # The message may refer to the operation that just ended.
            self._view.show_message("")
        if state.other_installation and not last.other_installation and state.is_setting_up:
            self._app.call_later(self.workflow.go_to, Step.SOFTWARE)
        if state.step is not last.step:
            self._app.call_later(self._view.show_current_pane)
        self.request_frame()

    def _count_change(self, before: Ring | None) -> None:
        """Count a new overview, unless the previous one lacked the first report of services, databases or logs."""
        overview = self.overview
        is_first = before is None or (are_services_unread(before) and before.pacemaker is None and before.ha is None)
        if _has_database_answers(self.state.ring) and not _has_database_answers(before):
            is_first = True
        if before is not None and before.stability is None and self.state.ring and self.state.ring.stability:
            is_first = True
        if overview is not self._last_overview and (self.change_count or not is_first):
            self.change_count += 1
            self.changed_at = self.style_context.now()
        self._last_overview = overview

    def _event_received(self, event: Event) -> None:
        self.activity_log.add_event(event)
        self.request_frame()

    def update_ages(self) -> None:
        """Request a frame, unless monitoring has caused one lately."""
        ring = self.state.ring
        is_calm = ring is not None and ring.healthy and ring.change is None
        age = asyncio.get_running_loop().time() - self._last_frame
        if ring is None or self.state.busy or age > (_CALM_FRAME_AGE if is_calm else 1):
            self.request_frame()

    def request_frame(self) -> None:
        """Schedule a screen update.

        Updates are limited to one per frame interval, so that heavy output does not delay key presses.
        """
        if not self._frame_requested:
            self._frame_requested = True
            loop = asyncio.get_running_loop()
            due = max(loop.time(), self._last_frame + self._frame_interval)
            loop.call_at(due, self._app.call_later, self._render_frame)

    def _render_frame(self) -> None:
        self._frame_requested = False
        self._run_held_key()
        self._view.render_all()
        self._last_frame = asyncio.get_running_loop().time()

    def _run_held_key(self) -> None:
        """Run the key that has waited, unless there is an error to read first."""
        action = self.held_key
        if action is None or self.state.busy or self.background.running:
            return
        self.held_key = None
        if not self.state.error:
            self.attempt(action)

    def render_now(self) -> None:
        """Update the screen immediately, in response to a key."""
        self._view.render_all()

    def update_key_hints(self) -> None:
        """Update the key hints in the footer without redrawing the rest of the screen."""
        self._view.update_key_hints()

    # Messages and prompts

    def open_dialog(self, dialog: Screen[Any], answered: Callable[[Any], object] | None = None) -> None:
        """Open a dialog. `answered` is called with its result."""
        self.held_key = None
        self._app.open_dialog(dialog, answered)

    async def run_in_foreground(self, command: Sequence[str]) -> int:
        """Give the terminal to a program, and return its exit code. See `ConsoleApp.run_in_foreground`."""
        return await self._app.run_in_foreground(command)

    def set_readonly(self, readonly: bool) -> None:
        """Turn read-only mode on or off."""
        self.readonly = readonly
        self._view.render_all()

    def show_message(self, text: str) -> None:
        """Show a message, and add it to the log. A result of background work stays until the next key press."""
        self._report(text, "note", self._view.show_message if self.background.is_caller else self._view.show_reply)

    def show_error(self, text: str) -> None:
        """Show an error until the next key press, and add it to the log."""
        self._report(text, "bad", self._view.show_message)

    def _report(self, text: str, kind: EntryKind, show: Callable[[str], None]) -> None:
        if not text:
            return
        if text != self.refusal(changes=False):  # "Still running" would be misleading in the log later
            self.activity_log.append(LogEntry(kind, self.style_context.now(), text))
        show(text)
        self.request_frame()

    def confirm(
        self,
        title: str,
        on_confirm: Callable[[], object],
        *,
        text: PlanText | str,
        is_dangerous: bool = False,
        on_move: Callable[[], object] | None = None,
    ) -> None:
        """Show a confirmation dialog and call `on_confirm` if the operator agrees.

        If `on_move` is given, the dialog also offers to move Pacemaker's resources first.
        """
        actions = {"y": on_confirm, "m": on_move or do_nothing}
        if isinstance(text, str):
            text = PlanText(steps=text.splitlines())
        if is_dangerous:
            dialog: ConfirmDialog = DangerDialog(title, text, self.state.cluster.name)
        else:
            dialog = ConfirmDialog(title, text, can_move=on_move is not None)
        dialog.is_unexpected = self.background.is_caller
        self.open_dialog(dialog, lambda key: self.attempt(actions.get(key, do_nothing)))

    def save_log(self) -> None:
        """Write the log to a file."""
        if self.is_saved:
            self.show_message(self.clipboard.save_log(self.activity_log.entries))
        else:
            self.offer_to_save(self.save_log, "The log is written to the cluster directory.")

    def offer_to_save(self, then: Callable[[], object] = do_nothing, why: str = "") -> None:
        """Prompt for the directory of an unsaved cluster, and call `then` after saving. `why` is shown in the form."""
        if self._save is None:
            self.show_message(f"The cluster is already saved as {self.state.directory}.")
            return
        if self.readonly:
            self.show_message(READONLY_REASON)
            return
        save = self._save

        def accept(path: Path) -> None:
            save(path)
            self._save = None
            self.style_context.target = Target(self.state.directory)
            self.clipboard = Clipboard(self._app.write_to_terminal, self.workflow.directory.state_dir)
            self.background.cancel_watch("ring")
            self.watch_ring()  # again, to record the history
            self.show_message(f"Saved the cluster as {self.state.directory}.")

        def closed(_: object) -> None:
            if self.is_saved:
                then()

        self.open_dialog(save_form(self.state.cluster.name, why, accept), closed)

    # Work

    def refusal(self, *, changes: bool = True) -> str:
        """Return the reason why an action cannot start now, or "" if it can.

        No action can start while another is running. An action that `changes` something is also refused in read-only
        mode, and until the cluster is saved.
        """
        if changes and self.readonly:
            return READONLY_REASON
        if self.state.busy:
            return f"Still running: {self.state.busy}. Wait for it to finish."
        if changes and self.state.other_installation:
            return "Another corotui process is installing packages. Wait for it to finish."
        return UNSAVED_REASON if changes and not self.is_saved else ""

    def refuse(self, reason: str, retry: Callable[[], object]) -> None:
        """Show why an action cannot start. `retry` runs once the cluster is saved or a query has ended."""
        if reason == UNSAVED_REASON:
            self.offer_to_save(retry, "A change needs a cluster directory, which holds the journal for a rollback.")
        elif reason == self.refusal(changes=False) and not self.stoppable:
            self.held_key = retry
            self._view.show_message(f"Still running: {self.state.busy}. {_KEY_HELD}")
        else:
            self.show_message(reason)

    def attempt(self, operation: Callable[[], object]) -> bool:
        """Run a short operation. If it raises a CorotuiError, show the error and return False."""
        try:
            operation()
        except CorotuiError as error:
            self.show_error(str(error))
            return False
        self.request_frame()
        return True

    def discover(self) -> None:
        """Connect to all nodes and gather their facts again."""
        if reason := self.refusal(changes=False):
            self.refuse(reason, self.discover)
        else:
            self.background.start(self._discover)

    async def _discover(self) -> None:
        await self.workflow.nodes.discover(again=True)
        if self.state.runs_corosync:
            self.watch_ring()  # in every step, because the header shows the cluster state
        if self.state.step is Step.ROLLOUT:
            self._app.call_later(self.plan_if_needed)

    def plan_if_needed(self) -> None:
        """Plan the rollout if there is no plan and no other work is running."""
        state = self.state
        ready = state.conf is not None and not state.interrupted and all(node.live for node in state.nodes)
        if ready and state.plan is None and not state.busy:
            self.background.start(self.workflow.rollout.plan, is_automatic=True)

    def watch_ring(self) -> None:
        """Start monitoring the cluster, unless it is already monitored."""
        self.background.start_watch("ring", self._watch_ring, loads_all=False)

    async def _watch_ring(self) -> None:
        if not self.background.is_loaded:
            await self.workflow.import_part("node_shells")
            await self.workflow.connect_while_importing("ring")
        self.workflow.ring.diagnoses_unasked = self._diagnoses
        await self.workflow.ring.watch()

    def stop(self) -> None:
        """Request that the running operation stop at its next safe point."""
        self.workflow.interrupt()
        self.show_message("Stopping at the next safe point. If none remains, the operation will run to completion.")

    def push_undo(self, description: str, revert: Callable[[], object]) -> None:
        """Register a function that undoes a change to the cluster directory, as long as the change is not rolled out.

        `revert` may raise a CorotuiError. `description` is a phrase such as "node2 was removed".
        """
        self._changes.append((description, revert))

    def undo(self) -> None:
        """Undo the last change to the cluster directory, or show why that is not possible.

        If the undo fails, the change stays on the undo stack.
        """
        if self.is_saved and (reason := self.refusal()):
            self.refuse(reason, self.undo)
        elif not self._changes:
            self.show_message("There is nothing to undo. To revert a rollout, press b in the Rollout step.")
        elif self.attempt(self._changes[-1][1]):
            self.show_message(f"Undone: {self._changes.pop()[0]}.")

    # Navigation

    def go_to_step(self, step: Step) -> None:
        """Show the pane of a step."""
        self.workflow.go_to(step)
        self._view.show_extra_pane(None)

    def show_done(self) -> None:
        """Show the last page of the set-up."""
        self.workflow.go_to(Step.RING)
        self._view.show_extra_pane("done")

    def add_node(self) -> None:
        """Open the form for a new node, in the step that shows its checks."""
        self._view.press_in(Step.NODES, "a")

    def show_ring(self, at: float | None = None) -> None:
        """Show the Ring screen, at a Unix time if one is given."""
        self.moment_at = at
        self.workflow.go_to(Step.RING)
        self._view.show_extra_pane("ring")

    def show_incident(self, at: float) -> None:
        """Show the incident at a Unix time."""
        self.incident_at = at
        self._view.show_extra_pane("incidents")

    def show_logs(self, focus: LogFocus | None) -> None:
        """Show the Logs screen, from which `close_logs` returns to the present one."""
        self.log_focus = focus
        self.before_logs = self._view.extra_pane
        self._view.show_extra_pane("logs")

    def close_logs(self) -> None:
        self._view.show_extra_pane(self.before_logs, resumes=True)

    def show_details(self, subject: object) -> None:
        """Show the details of a node name or a `GridItem`."""
        self.subject = subject
        self._view.show_extra_pane("details")

    def show_extra_pane(self, name: ExtraPane | None) -> None:
        """Show a pane that is not a step, or with None the pane of the current step."""
        self._view.show_extra_pane(name)
