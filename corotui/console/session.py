"""An opened cluster: what its screen can ask for, and when it is updated. The nodes are asked after the first frame."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, Protocol

from textual.screen import Screen

from corotui.cluster.events import Event
from corotui.console.activity_log import ActivityLog, EntryKind, LogEntry
from corotui.console.background import BackgroundTasks
from corotui.console.dialogs.confirm import ask_how_to_quit, ask_to_confirm
from corotui.console.dialogs.prompter import ConsolePrompter
from corotui.console.keys import do_nothing
from corotui.console.render.ring import Latencies, add_latencies
from corotui.console.terminal.app import ConsoleApp
from corotui.console.terminal.clipboard import Clipboard
from corotui.errors import CorotuiError
from corotui.ring.model import LoggedLine
from corotui.rollout.model import RolloutStatus
from corotui.workflow.state import Step, WorkflowState
from corotui.workflow.workflow import Workflow

READONLY_REASON = "This console is read-only. :allow changes lifts that."
_FRAME_INTERVAL = 0.08  # seconds between two frames while things change fast
_SLOW_FRAME_INTERVAL = 1.0  # the same with --slow
_LOOK_FOR_OTHERS = 1.0  # seconds between two looks whether another process works on the cluster


class SessionView(Protocol):
    """What a session needs from the screen that shows it."""

    @property
    def screen(self) -> Screen[Any]:  # Any: as in Textual
        """The Textual screen to display."""

    def render_all(self) -> None:
        """Update everything that depends on the state, the log or the time."""

    def update_key_hints(self) -> None:
        """Update the line of keys."""

    def show_message(self, text: str) -> None:
        """Show a message until the next key press. An empty text clears the message."""

    def show_doctor(self, is_shown: bool = True) -> None:
        """Show the doctor instead of the current step, or the step again."""

    async def show_current_pane(self) -> None:
        """Show the pane of the current step."""


class Session:
    """An opened cluster: its workflow, its screen, and what belongs to both."""

    def __init__(
        self,
        app: ConsoleApp,
        workflow: Workflow,
        prompter: ConsolePrompter,
        make_view: Callable[[Session], SessionView],
        *,
        readonly: bool = False,
        slow: bool = False,
    ) -> None:
        """`prompter` is the workflow's, and asks on the screen. `make_view` creates the screen of this session."""
        self._app = app
        self.style_context = app.style_context
        """The colors, characters and keys of this terminal."""
        self.workflow = workflow
        """The engine that does the work."""
        self._prompter = prompter
        self.readonly = readonly
        """Whether the console must change nothing now."""
        self.activity_log = ActivityLog()
        """Commands, output and messages of this session."""
        self.latencies: Latencies = {}
        """Latencies of the links since the console was opened."""
        self.logged: Sequence[LoggedLine] = ()
        """What corosync logs on all nodes, once the Ring step follows it."""
        state_dir = workflow.directory.state_dir
        self.background = BackgroundTasks(
            partial(self.say, kind="bad"), state_dir / "console.log", partial(workflow.busy, "getting ready")
        )
        """Starts work on nodes, which goes on even if the screen closes."""
        self._frame_interval = _SLOW_FRAME_INTERVAL if slow else _FRAME_INTERVAL
        self._frame_requested = False
        self._last_frame = 0.0
        self._last_state = self.state
        self._changes: list[tuple[str, Callable[[], object]]] = []  # what `u` can undo, the newest last
        self.clipboard = Clipboard(app.write_to_terminal, state_dir)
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

    @property
    def stoppable(self) -> bool:
        """Whether this process does work that can be told to stop."""
        progress = self.state.progress
        return progress is not None and progress.running and progress.in_this_process

    @property
    def at_work(self) -> bool:
        """Whether something runs that goes on when the screen closes."""
        return self.background.running or self.stoppable

    # Opening and closing

    def start(self) -> None:
        """Follows the workflow, and asks the nodes once the first frame is there."""
        self._unsubscribe = self.workflow.subscribe(self._state_changed, self._event_received)
        self._prompter.attach(self.open_dialog)
        self._app.call_after_refresh(self._go_on)

    def _go_on(self) -> None:
        if self._unsubscribe is not None:
            self.background.start_watch("others", self._follow_others)
            self.background.start_watch("opening", self._reconnect)

    async def _follow_others(self) -> None:
        """Shows what other processes do with the cluster, as `corotui restart` in another terminal."""
        is_due = True
        while True:
            if is_due:
                await self.workflow.ring.follow()
            await asyncio.sleep(_LOOK_FOR_OTHERS)
            may_have_changed = bool(self.state.interrupted) or self.workflow.directory.is_locked
            is_due = may_have_changed and not self.state.busy

    async def _reconnect(self) -> None:
        """Connects by itself if the directory was in use before. A new one waits for Enter."""
        self.workflow.evaluate()
        if self.state.runs_corosync:
            self.watch_ring()  # at once: a node that hangs keeps the facts waiting for seconds
        if self.state.facts and not self.state.busy:
            self.discover()

    def detach(self) -> None:
        """Stops updating the screen and asking questions."""
        if self._unsubscribe is not None:
            self._unsubscribe()
            self._unsubscribe = None
            self._prompter.detach()

    async def close(self) -> None:
        """Ends the watches and the connections."""
        await self.background.stop_watches()
        await self.workflow.close()

    def request_quit(self) -> None:
        """Leaves the cluster. Asks first if work is running."""
        if self.at_work:
            self.open_dialog(ask_how_to_quit(self.state.busy or "work on the nodes"), self._quit)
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
            add_latencies(self.latencies, state.ring)
        outcome = state.outcome if state.outcome is not last.outcome else None
        if outcome is not None and outcome.status is RolloutStatus.DONE:
            self._changes.clear()  # what nodes have already, only another rollout can undo
        if last.busy and not state.busy:
            self._view.show_message("")  # which may say that this work is running
        if state.step is not last.step:
            self._app.call_later(self._view.show_current_pane)
        self.request_frame()

    def _event_received(self, event: Event) -> None:
        self.activity_log.add_event(event)
        self.request_frame()

    def request_frame(self) -> None:
        """Updates the screen soon, at most once per frame interval: keys must not wait for output."""
        if not self._frame_requested:
            self._frame_requested = True
            loop = asyncio.get_running_loop()
            due = max(loop.time(), self._last_frame + self._frame_interval)
            loop.call_at(due, self._app.call_later, self._render_frame)

    def _render_frame(self) -> None:
        self._frame_requested = False
        self._view.render_all()
        self._last_frame = asyncio.get_running_loop().time()

    def render_now(self) -> None:
        """Update the screen immediately, in response to a key."""
        self._view.render_all()

    def update_key_hints(self) -> None:
        """Update only the line of keys."""
        self._view.update_key_hints()

    # Messages and prompts

    def open_dialog(self, dialog: Screen[Any], answered: Callable[[Any], object] | None = None) -> None:
        """Open a dialog. `answered` is called with its result."""
        self._app.open_dialog(dialog, answered)

    def set_readonly(self, readonly: bool) -> None:
        """Lets the console change things from now on, or nothing any more."""
        self.readonly = readonly
        self._view.render_all()

    def say(self, text: str, kind: EntryKind = "note") -> None:
        """Shows a sentence until the next key, and adds it to the log."""
        if text:
            if text != self.refusal(changes=False):  # the log would say "is running" after the work has ended
                self.activity_log.append(LogEntry(kind, self.style_context.now(), text))
            self._view.show_message(text)
            self.request_frame()

    def confirm(
        self,
        title: str,
        on_confirm: Callable[[], object],
        *,
        text: str = "",
        commands: Sequence[tuple[str, str]] = (),
        on_move: Callable[[], object] | None = None,
    ) -> None:
        """Shows what will run and calls `on_confirm` if the operator agrees.

        `on_move`: called if the operator wants Pacemaker's resources moved first; None where that is no question.
        """
        actions = {"y": on_confirm, "m": on_move or do_nothing}
        more = {"m": "move resources first"} if on_move else {}
        dialog = ask_to_confirm(title, text, commands, len(self.state.nodes), **more)
        dialog.is_unexpected = self.background.is_caller
        self.open_dialog(dialog, lambda key: self.attempt(actions.get(key, do_nothing)))

    def save_log(self) -> None:
        """Writes the log to a file."""
        self.say(self.clipboard.save_log(self.activity_log.entries))

    # Work

    def refusal(self, *, changes: bool = True) -> str:
        """Returns why nothing can be begun now: the console is read-only, or other work is running. "" if it can.

        `changes`: whether it changes something.
        """
        if changes and self.readonly:
            return READONLY_REASON
        return f"Still running: {self.state.busy}. It has to end first." if self.state.busy else ""

    def attempt(self, operation: Callable[[], object]) -> bool:
        """Runs something quick. Returns False and says why if it raises a CorotuiError."""
        try:
            operation()
        except CorotuiError as error:
            self.say(str(error))
            return False
        self.request_frame()
        return True

    def discover(self) -> None:
        """Connects to all nodes and gathers their facts again."""
        if reason := self.refusal(changes=False):
            self.say(reason)
        else:
            self.background.start(self._discover)

    async def _discover(self) -> None:
        await self.workflow.nodes.discover(again=True)
        if self.state.runs_corosync:
            self.watch_ring()  # whatever step is shown: the first line says how the ring is
        if self.state.step is Step.ROLLOUT:
            self._app.call_later(self.plan_if_needed)

    def plan_if_needed(self) -> None:
        """Plans the rollout if there is no plan and no other work is running."""
        state = self.state
        ready = state.conf is not None and not state.interrupted and all(node.live for node in state.nodes)
        if ready and state.plan is None and not state.busy:
            self.background.start(self.workflow.rollout.plan)

    def watch_ring(self) -> None:
        """Starts watching the ring, unless it is being watched."""
        self.background.start_watch("ring", self.workflow.ring.watch)

    def stop(self) -> None:
        """Asks the running work to end at its next safe point."""
        self.workflow.stop()
        self.say("It stops at the next safe point. After the last one it goes on to its end.")

    def push_undo(self, description: str, revert: Callable[[], object]) -> None:
        """Remembers how to undo a change until it is rolled out. `description` completes "Undone: ..." ("node2 was
        removed"). `revert` may raise a CorotuiError."""
        self._changes.append((description, revert))

    def undo(self) -> None:
        """Takes the last change of the cluster directory back, or says why not. One that failed can be tried again."""
        if reason := self.refusal():
            self.say(reason)
        elif not self._changes:
            self.say("There is nothing to undo. What was rolled out goes back by another rollout: b in that step.")
        elif self.attempt(self._changes[-1][1]):
            self.say(f"Undone: {self._changes.pop()[0]}.")

    # Moving around

    def go_to_step(self, step: Step) -> None:
        """Shows the pane of a step."""
        self.workflow.go_to(step)
        self._view.show_doctor(False)

    def move_step(self, offset: int) -> None:
        """Moves to the step `offset` places later, or earlier if negative."""
        steps = list(Step)
        target = steps.index(self.state.step) + offset
        if 0 <= target < len(steps):
            self.go_to_step(steps[target])
        else:
            self.say("This is the first step." if target < 0 else "This is the last step.")

    def show_doctor(self, is_shown: bool = True) -> None:
        """Show the doctor instead of the current step, or the step again."""
        self._view.show_doctor(is_shown)
