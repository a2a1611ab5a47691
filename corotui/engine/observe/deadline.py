"""The deadline of a wait for Pacemaker. It follows from the timeouts of the operations that are running."""

import time

from corotui.cluster.phrasing import FEW_NAMES, format_list
from corotui.engine.observe.waits import Waits
from corotui.stack.pacemaker.awaited import AwaitedOperation, running_operations
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.status import Pacemaker


class ProgressDeadline:
    """Expires `slack` seconds after the last progress, or after the timeouts of the running operations.

    Only the first beginning and the first end of an operation on a node are progress. A cluster has a finite number of
    those, so the deadline also expires if Pacemaker repeats failing operations, or cannot be queried.
    """

    def __init__(self, waits: Waits, slack: float) -> None:
        self._waits = waits
        self._slack = slack
        self._progress_at = time.monotonic()
        self._due: dict[AwaitedOperation, float] = {}
        self._ended: set[AwaitedOperation] = set()
        self._running: list[AwaitedOperation] = []
        self._repeated: list[AwaitedOperation] = []

    @property
    def remaining(self) -> float:
        """The seconds until the deadline."""
        latest = self._progress_at
        for operation in self._running:
            latest = max(latest, self._due[operation])
        return latest + self._slack - time.monotonic()

    @property
    def awaited(self) -> tuple[AwaitedOperation, ...]:
        """The operations that are running, or else those that Pacemaker has repeated since the last progress."""
        return tuple(self._running or self._repeated)

    @property
    def obstacle(self) -> str:
        """A clause with the awaited operations and their nodes, or "" if there are none."""
        if not self.awaited:
            return ""
        verb = "has not finished" if self._running else "has repeated"
        return f"Pacemaker {verb} {format_list([item.text for item in self.awaited], most=FEW_NAMES)}"

    def update(self, state: Pacemaker, cib: CibCopy) -> None:
        """Evaluate a successful query, and report the obstacle and the timeout as those of the current wait."""
        now = time.monotonic()
        running = running_operations(state, cib)
        # The history also has the operations that began and ended between two queries.
        recorded = {AwaitedOperation(item.task, item.node, item.resource) for item in cib.history.operations}
        ended = recorded.union(self._running).difference(running)
        has_progressed = not ended <= self._ended
        for operation in running:
            if operation not in self._due:
                self._due[operation] = now + operation.timeout(cib)
                has_progressed = True
            elif operation not in self._running and operation not in self._repeated:
                self._repeated.append(operation)
        self._ended |= ended
        self._running = running
        if has_progressed:
            self._progress_at = now
            self._repeated = []
            self._waits.set_remaining(self.remaining)
        self._waits.explain(self.obstacle)

    def has_expired(self) -> bool:
        """True if the caller must stop waiting. The obstacle is then kept in `Waits.timed_out` for the last message."""
        if self.remaining > 0:
            return False
        if self.obstacle:
            self._waits.timed_out = f"The wait timed out, because {self.obstacle}."
        return True
