"""Holds the workflow state, notifies its subscribers, and runs one operation at a time."""

import asyncio
import time
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager, suppress
from contextvars import ContextVar
from dataclasses import replace
from functools import partial
from typing import Unpack

from corotui.cluster.events import (
    CommandEnded,
    CommandStarted,
    Event,
    EventSink,
    NodeState,
    Note,
    Purpose,
    StepAdvanced,
    StepChanged,
    Waiting,
    ignore_event,
)
from corotui.errors import CorotuiError, NodeUnreachableError, RefusedError, is_known_error, known_errors, raise_all
from corotui.ssh.fanout import StopRequest
from corotui.workflow.setup.step_status import step_statuses
from corotui.workflow.state import NodeChanges, Progress, ProgressKind, StateChanges, WorkflowState

StateListener = Callable[[WorkflowState], None]
_current: ContextVar[object] = ContextVar("_current", default=None)
"""The StateStore that is running the current operation; None outside an operation."""


class StateStore:
    """Holds the current WorkflowState, which only `update` changes. `busy` allows one operation at a time."""

    def __init__(self) -> None:
        self.stop_request = StopRequest()
        """The stop request for the current or last operation."""
        self._state: WorkflowState | None = None
        self._subscribers: list[tuple[StateListener, EventSink]] = []
        self._listener_error: Exception | None = None
        self._early_events: list[Event] = []  # events from before the first state, for the first subscriber
        self._idle = asyncio.Event()
        self._idle.set()
        self._is_hung_up = False
        self._outlasts_terminal = False
        self._preparation: asyncio.Task[None] | None = None  # the next operation waits for this task

    @property
    def state(self) -> WorkflowState:
        """The current workflow state. Raises RuntimeError if `Workflow.load` has not been called yet."""
        if self._state is None:
            raise RuntimeError("Workflow.load() must be called first")
        return self._state

    def update(self, **changes: Unpack[StateChanges]) -> None:
        """Replace fields of the state, recompute the step statuses, and notify all subscribers."""
        changed = replace(self.state, **changes)
        self._state = replace(changed, steps=step_statuses(changed), was_formed=changed.is_formed)
        for subscriber in tuple(self._subscribers):
            self._notify(subscriber, partial(subscriber[0], self._state))

    def update_node(self, name: str, **changes: Unpack[NodeChanges]) -> None:
        """Replace fields of a node's status. An unknown name is ignored."""
        nodes = tuple(replace(node, **changes) if node.name == name else node for node in self.state.nodes)
        if nodes != self.state.nodes:
            self.update(nodes=nodes)

    def report(self, event: Event) -> None:
        """Forward an event to all subscribers, and update the connection states and the progress.

        Monitoring polls are read-only and run every second, so their commands are not forwarded.
        """
        if isinstance(event, CommandStarted | CommandEnded) and event.purpose is Purpose.POLL:
            return
        if self._state is None:
            self._early_events.append(event)
            return
        if isinstance(event, NodeState):
            self.update_node(event.node, connection=event.state, error=event.detail)
        progress = self.state.progress
        if isinstance(event, StepAdvanced):
            if progress is not None and progress.running:
                self.update(progress=progress.advanced(event))
            return
        if progress is not None and progress.running and progress.in_this_process:
            if isinstance(event, StepChanged):
                self.update(progress=progress.after(event))
            elif isinstance(event, Waiting):
                self.update(progress=replace(progress, waiting=event if event.what else None))
            elif isinstance(event, Note) and event.is_warning:
                self.update(progress=replace(progress, warnings=(*progress.warnings, event.text)))
        for subscriber in tuple(self._subscribers):
            self._notify(subscriber, partial(subscriber[1], event))

    def subscribe(self, on_state: StateListener, on_event: EventSink = ignore_event) -> Callable[[], None]:
        """Call `on_state` for each new state and `on_event` for each event. Return a function that unsubscribes.

        The first subscriber that passes `on_event` also receives the events that were reported before the state was
        loaded.
        """
        subscriber = (on_state, on_event)
        self._subscribers.append(subscriber)
        if on_event is not ignore_event:
            early_events = self._early_events
            self._early_events = []
            for event in early_events:
                on_event(event)

        def unsubscribe() -> None:
            with suppress(ValueError):  # a listener that raised an error has already been removed
                self._subscribers.remove(subscriber)

        return unsubscribe

    def _notify(self, subscriber: tuple[StateListener, EventSink], call_listener: Callable[[], None]) -> None:
        """Call a listener.

        A listener's error must not interrupt a running operation. The listener is removed instead, and its error is
        raised after the operation ends.
        """
        try:
            call_listener()
        except Exception as error:  # a listener can fail in any way
            if not self.state.busy:
                raise
            self._subscribers.remove(subscriber)
            self._listener_error = error

    @property
    def unreachable_nodes(self) -> dict[str, CorotuiError]:
        """The error of each node that is unreachable, rejected or disconnected, in the order of cluster.toml."""
        return {
            node.name: node.failure
            or NodeUnreachableError(node.error or "The node is not responding.", node=node.name, stage="run")
            for node in self.state.nodes
            if node.connection.is_down
        }

    def require_reachable(self, errors: Sequence[CorotuiError] = ()) -> None:
        """Raise the errors of unreachable nodes and those in `errors`, as an ExceptionGroup if there are several."""
        reported = {error.node for error in errors}
        unreachable = [error for name, error in self.unreachable_nodes.items() if name not in reported]
        raise_all([*errors, *unreachable])

    @asynccontextmanager
    async def busy(self, text: str) -> AsyncIterator[None]:
        """Run the block as one operation, displayed as `text`. Raises RefusedError if another operation is running.

        An operation that is started inside the block becomes part of the enclosing operation. Errors always propagate
        to the caller; `state.error` only keeps their text for display.
        """
        outer = self.state.busy
        outer_since = self.state.busy_since
        nested = _current.get() is self
        if not nested:
            if outer:
                raise RefusedError(
                    f"Another operation is in progress ({outer}).", next_step="Wait for it to finish, or stop it."
                )
            self.stop_request = StopRequest()
            self._idle.clear()
            if self._is_hung_up:
                self.hang_up()
        self.update(busy=text, busy_since=time.time(), error=self.state.error if nested else "")
        token = _current.set(self)
        try:
            await self.evaluated()
            yield
        except (CorotuiError, ExceptionGroup) as error:
            if is_known_error(error):
                self.update(error=" ".join(map(str, known_errors(error))))
                if not nested:
                    self._raise_listener_error()
            raise
        finally:
            _current.reset(token)
            if not nested:
                self._idle.set()
            self.update(busy=outer, busy_since=outer_since)
        if not nested:
            self._raise_listener_error()

    def _raise_listener_error(self) -> None:
        error = self._listener_error
        self._listener_error = None
        if error is not None:
            raise error

    @contextmanager
    def progress(self, kind: ProgressKind, title: str, steps: Sequence[str] = ()) -> Iterator[None]:
        """Show a progress table while the `with` block runs, including the error if the block fails."""
        self.update(progress=Progress(kind, title, tuple(steps), self.state.node_names, running=True))
        error = ""
        try:
            yield
        except Exception as failure:  # only shown here, and raised again
            error = str(failure)
            raise
        finally:
            if self.state.progress is not None:
                self.update(progress=self.state.progress.ended(error))

    def stop_requested(self) -> bool:
        """Return True if a stop was requested for the current or last operation."""
        return self.stop_request.requested

    def stop(self) -> None:
        """Request that the running operation stop as soon as it can do so safely."""
        self.stop_request.request()

    def interrupt(self) -> None:
        """Like `stop`, but also end a long wait of the running operation."""
        self.stop_request.interrupt()

    def hang_up(self) -> bool:
        """Note that the terminal is lost. Return True if that stops the running operation at its next safe point."""
        self._is_hung_up = True
        if not self._outlasts_terminal:
            self.stop()
        return not self._outlasts_terminal

    @contextmanager
    def outlasting_terminal(self, *, when: bool = True) -> Iterator[None]:
        """Let the work of the block run to its end without a terminal. It must take no running node down."""
        outer = self._outlasts_terminal
        self._outlasts_terminal = outer or when
        try:
            yield
        finally:
            self._outlasts_terminal = outer
            if self._is_hung_up:
                self.hang_up()

    @contextmanager
    def needing_terminal(self) -> Iterator[None]:
        """Stop the work of the block if the terminal is or gets lost, even inside `outlasting_terminal`."""
        outer = self._outlasts_terminal
        self._outlasts_terminal = False
        if self._is_hung_up:
            self.hang_up()
        try:
            yield
        finally:
            self._outlasts_terminal = outer

    def start_preparation(self, prepare: Callable[[], Coroutine[object, object, None]]) -> None:
        """Run `prepare` in the background, unless a preparation task is already running.

        The next operation waits for the task to finish.
        """
        if self._preparation is None or self._preparation.done():
            self._preparation = asyncio.create_task(prepare())

    async def until_idle(self) -> None:
        """Wait until no operation is running."""
        while not self._idle.is_set():
            await self._idle.wait()

    async def evaluated(self) -> None:
        """Wait until the background recomputation of links and findings has finished."""
        if self._preparation is not None:
            await asyncio.shield(self._preparation)
