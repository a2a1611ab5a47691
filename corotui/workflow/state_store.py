"""The state of a workflow, who is told of its changes, and the one operation that is under way."""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from contextvars import ContextVar
from dataclasses import replace
from functools import partial
from typing import Any

from corotui.cluster.events import (
    CommandEnded,
    CommandStarted,
    Event,
    EventSink,
    NodeState,
    Purpose,
    StepChanged,
    ignore_event,
)
from corotui.errors import CorotuiError, NodeUnreachableError, RefusedError, UsageError, known_errors
from corotui.ssh.fanout import StopRequest
from corotui.workflow.state import WorkflowState
from corotui.workflow.step_status import step_statuses

StateListener = Callable[[WorkflowState], None]
_current: ContextVar[object] = ContextVar("_current", default=None)
"""The StateStore whose operation the running code is part of, None outside of any."""


class StateStore:
    """Holds the current WorkflowState, which only `update` changes. Only one operation runs at a time, in `busy`."""

    def __init__(self) -> None:
        self.failures: tuple[CorotuiError, ...] = ()
        """Why the last operation failed; empty where it did not."""
        self.stop_request = StopRequest()
        """Asks the operation under way (or the last one) to stop."""
        self._state: WorkflowState | None = None
        self._subscribers: list[tuple[StateListener, EventSink]] = []
        self._listener_error: Exception | None = None
        self._unheard: list[Event] = []  # events from before the first state, for the first subscriber
        self._idle = asyncio.Event()
        self._idle.set()
        self._preparation: asyncio.Task[None] | None = None  # the next operation waits for its end

    @property
    def state(self) -> WorkflowState:
        """The state now. Raises RuntimeError before `Workflow.load`."""
        if self._state is None:
            raise RuntimeError("Workflow.load() comes first")
        return self._state

    def update(self, **changes: Any) -> None:  # Any: the type of each field
        """Replaces fields of the state, derives the status of the steps anew, and tells all listeners."""
        changed = replace(self.state, **changes)
        self._state = replace(changed, steps=step_statuses(changed))
        for subscriber in tuple(self._subscribers):
            self._notify(subscriber, partial(subscriber[0], self._state))

    def update_node(self, name: str, **changes: Any) -> None:
        """Replaces fields of a node's status; an unknown name changes nothing."""
        nodes = tuple(replace(node, **changes) if node.name == name else node for node in self.state.nodes)
        if nodes != self.state.nodes:
            self.update(nodes=nodes)

    def report(self, event: Event) -> None:
        """Passes an event on to all listeners, and updates connections and progress of the state from it.

        Polls of the ring run every second and change nothing on the nodes, so their commands are not passed on.
        """
        if isinstance(event, CommandStarted | CommandEnded) and event.purpose is Purpose.POLL:
            return
        if self._state is None:
            self._unheard.append(event)
            return
        if isinstance(event, NodeState):
            self.update_node(event.node, connection=event.state, error=event.detail)
        progress = self.state.progress
        if isinstance(event, StepChanged) and progress is not None and progress.running and progress.in_this_process:
            self.update(progress=progress.after(event))
        for subscriber in tuple(self._subscribers):
            self._notify(subscriber, partial(subscriber[1], event))

    def subscribe(self, on_state: StateListener, on_event: EventSink = ignore_event) -> Callable[[], None]:
        """Calls `on_state` at each new state and `on_event` at each event, until the returned function is called.

        The first subscriber with `on_event` also gets the events from before the first state.
        """
        subscriber = (on_state, on_event)
        self._subscribers.append(subscriber)
        if on_event is not ignore_event:
            unheard, self._unheard = self._unheard, []
            for event in unheard:
                on_event(event)

        def unsubscribe() -> None:
            with suppress(ValueError):  # a listener that raised an error is gone already
                self._subscribers.remove(subscriber)

        return unsubscribe

    def _notify(self, subscriber: tuple[StateListener, EventSink], call_listener: Callable[[], None]) -> None:
        """Calls a listener.

        An error of the listener must not interrupt work that is under way. So that listener is not called any more, and
        its error is raised once the work has ended.
        """
        try:
            call_listener()
        except Exception as error:
            if not self.state.busy:
                raise
            self._subscribers.remove(subscriber)
            self._listener_error = error

    @property
    def unreached_nodes(self) -> dict[str, CorotuiError]:
        """The error of each node without a connection (no answer, login or host key refused, connection lost), in the
        order of cluster.toml."""
        return {
            node.name: node.failure
            or NodeUnreachableError(node.error or "It does not answer.", node=node.name, stage="run")
            for node in self.state.nodes
            if node.connection.is_down
        }

    @asynccontextmanager
    async def busy(self, text: str, *, raises: bool = False) -> AsyncIterator[None]:
        """Marks the workflow as busy with `text` until the block ends.

        A failure is kept in `state.error`. RefusedError, LockedError and UsageError are raised as well, and with
        `raises` all others: an operation that has a result cannot return without it. An operation inside another one
        is part of it, and its failure ends both. A second operation beside the first raises RefusedError.
        """
        outer, outer_since = self.state.busy, self.state.busy_since
        nested = _current.get() is self
        if not nested:
            if outer:
                raise RefusedError(f"Corotui is busy here: {outer}.", next_step="Wait until it ends, or stop it.")
            self.stop_request = StopRequest()
            self._idle.clear()
            self.failures = ()
        self.update(busy=text, busy_since=time.time(), error=self.state.error if nested else "")
        token = _current.set(self)
        try:
            await self.judged()
            yield
        except (CorotuiError, ExceptionGroup) as error:
            if isinstance(error, ExceptionGroup) and error.split(CorotuiError)[1] is not None:
                raise  # the group has an error that is no CorotuiError: a defect of corotui
            self.failures = tuple(known_errors(error))
            self.update(error=" ".join(map(str, self.failures)))
            if raises or nested or all(isinstance(each, RefusedError | UsageError) for each in self.failures):
                raise
        finally:
            _current.reset(token)
            if not nested:
                self._idle.set()
            self.update(busy=outer, busy_since=outer_since)
        if not nested and self._listener_error is not None:
            listener_error, self._listener_error = self._listener_error, None
            raise listener_error

    def stop_requested(self) -> bool:
        """Whether the operation under way (or the last one) was asked to stop."""
        return self.stop_request.requested

    def stop(self) -> None:
        """Asks the operation under way to stop at its next safe point."""
        self.stop_request.request()

    async def judged(self) -> None:
        """Waits until links and findings are derived from the operator's last choice."""
        if self._preparation is not None:
            await asyncio.shield(self._preparation)
