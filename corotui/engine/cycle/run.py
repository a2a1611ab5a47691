"""The connections and waits of a change whose nodes go down and come back: a reboot or a failover test."""

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Sequence
from contextlib import asynccontextmanager
from dataclasses import field, replace

from corotui.classes import dataclass
from corotui.cluster.events import ProgressState, Purpose, ignore_event
from corotui.cluster.phrasing import format_span
from corotui.engine.change import LockedChange
from corotui.engine.guard import Guard
from corotui.engine.observe.deadline import ProgressDeadline
from corotui.engine.observe.deviation_text import describe_deviation
from corotui.engine.observe.deviations import is_about_clients
from corotui.engine.observe.service_checks import ClientChecks
from corotui.engine.observe.supervision import Supervised, Supervisor
from corotui.engine.observe.waits import HaltedError, Waits
from corotui.engine.predict.sample import Sample
from corotui.engine.record.steps import JournaledRun
from corotui.engine.step_effect import LiveCluster, Outlook, witnesses_of
from corotui.errors import CorotuiError, NodeUnreachableError, WorkError
from corotui.monitor.health import BUSY, UNKNOWN_STATE, HealthProblem, pacemaker_problems, ring_problems
from corotui.monitor.model import Ring
from corotui.monitor.query import query_ring
from corotui.ssh.fanout import Shells, StopRequest
from corotui.ssh.lock import ClusterLock
from corotui.ssh.shell import Shell

_SHORTEST_PAUSE = 0.2
_LONGEST_PAUSE = 2.0
_PAUSE_SHARE = 0.03
"""The pause between two queries, as a share of the time that a wait has taken. A wait ends at most that much late."""
_EXPLAIN_AFTER = 5.0
"""Seconds after which a wait reports its obstacle."""


class SurpriseError(WorkError):
    """The cluster is not as planned, but the current node is intact. The node is brought back, and the run stops."""

    def __init__(self, what: str, *, node: str | None = None) -> None:
        super().__init__(what, node=node, changed="")


class DeviatedError(SurpriseError):
    """The supervisor has seen a deviation. The deviation itself says more than this error."""


class StoppedError(SurpriseError, HaltedError):
    """The operator has interrupted the run before the current node's command or reboot began."""


@dataclass(frozen=True, slots=True)
class NodeAccess:
    """What a change that takes nodes down and up needs from its caller."""

    shells: Shells
    """Shells that connect again whenever their connection is lost."""
    disconnect: Callable[[str], Awaitable[None]]
    """Closes the connection to a node. A node that reboots may never close it."""
    confirm: Callable[[str, str], Awaitable[bool]]
    """Prompts the operator with a question and its explanation."""


@dataclass(slots=True)
class StepResult:
    """What a step reports when it ends."""

    detail: str = ""
    is_skipped: bool = False


@dataclass(frozen=True, slots=True)
class CycleContext:
    """How a change reaches its nodes, journals its steps, and stops."""

    steps: JournaledRun
    access: NodeAccess
    lock: ClusterLock
    stop: StopRequest
    guard: Guard
    clients: ClientChecks = field(default_factory=ClientChecks)

    @classmethod
    def of(cls, change: LockedChange, steps: JournaledRun, access: NodeAccess) -> CycleContext:
        """Return the context of a run that has begun or was resumed."""
        access = replace(access, shells=steps.shells)
        return cls(steps, access, change.lock, change.site.stop, change.guard, change.clients)


class CycleRun:
    """Supervises the cluster, and waits for it. Timeouts are in seconds."""

    def __init__(
        self, context: CycleContext, watched: Supervised, *, boot_timeout: float, check_timeout: float
    ) -> None:
        self.steps = context.steps
        self.access = context.access
        self.lock = context.lock
        self.stop = context.stop
        self.guard = context.guard
        self.expected_ring = watched.expected_ring
        self.boot_timeout = boot_timeout
        self.check_timeout = check_timeout
        self.ring: Ring | None = None
        """The last state that corosync reported."""
        self.seen: Sample | None = None
        """The last state that a wait has read from Pacemaker."""
        self.uses_pacemaker = bool(watched.assumed.pacemaker_names)
        self.tolerated: tuple[HealthProblem, ...] = ()
        """The problems that the operator has accepted."""
        self.supervisor = Supervisor(
            watched, context.access.shells, context.steps.report, context.stop, context.clients
        )

    def shell(self, node: str) -> Shell:
        """Return the shell of a node. The supervisor does not notice if its connection is lost."""
        return self.access.shells.shell(node)

    def live(self, outlook: Outlook | None = None, *, without: str = "") -> LiveCluster:
        """Return the queries for the guard. `without` is a node whose Pacemaker is stopped."""
        nodes = [name for name in witnesses_of(self.supervisor) if name != without and self.uses_pacemaker]
        return LiveCluster(self.access.shells, self.supervisor.assumed, nodes, outlook)

    async def run_on_any(self, nodes: Sequence[str], lines: Sequence[str], timeout: float) -> None:
        """Run commands for the whole cluster on the first of these nodes on which they succeed."""
        failure: CorotuiError = WorkError("No node is reachable", changed="")
        for name in nodes:
            try:
                for line in lines:
                    (await self.shell(name).run(line, privileged=True, timeout=timeout)).expect()
            except (WorkError, NodeUnreachableError) as error:
                failure = error
            else:
                return
        raise failure

    @asynccontextmanager
    async def step(self, step: str, node: str) -> AsyncIterator[StepResult]:
        """Journal and report a step. The node "" stands for the whole cluster."""
        nodes = [node] if node else []
        result = StepResult()
        began = time.time()
        self.lock.show_step(f"{step} {node}".rstrip())
        self.steps.report_step(step, ProgressState.RUNNING, nodes)
        try:
            yield result
        except CorotuiError as error:
            self.steps.report_step(step, ProgressState.FAILED, nodes, error.what)
            raise
        if result.is_skipped:
            self.steps.report_step(step, ProgressState.SKIPPED, nodes, result.detail)
            return
        if node:
            self._on_step_done(step, node, began)
        self.steps.report_step(step, ProgressState.DONE, nodes, result.detail)

    def _on_step_done(self, step: str, node: str, began: float) -> None:
        """Hook that is called when a node has completed a step."""

    async def wait[T](self, what: str, limit: float, work: Coroutine[object, object, T]) -> T:
        """Wait for `work`. The next safe point is the node's return, so only a second Ctrl+C raises HaltedError."""
        return await self.supervisor.waits.wait(what, limit, work, is_patient=True)

    async def until(self, what: str, limit: float, find_obstacle: Callable[[], Awaitable[str]]) -> None:
        """Wait until `find_obstacle` returns "". Raises WorkError with the last obstacle after `limit` seconds.

        `what` follows "waiting for", and an obstacle is a clause.
        """
        obstacle = await self.wait(what, limit, self._poll(what, limit, find_obstacle))
        if obstacle:
            raise WorkError(f"Gave up waiting for {what} after {format_span(limit)}: {obstacle}", changed="")

    async def follow_pacemaker(self, what: str, slack: float, find_obstacle: Callable[[], Awaitable[str]]) -> str:
        """Wait until `find_obstacle` returns "", or until a `ProgressDeadline`. Return the last obstacle."""
        return await self.wait(what, slack, self._poll(what, slack, find_obstacle, follows_progress=True))

    async def _poll(
        self, what: str, limit: float, find_obstacle: Callable[[], Awaitable[str]], *, follows_progress: bool = False
    ) -> str:
        waits = self.supervisor.waits
        # The deadline reports nothing itself, because this wait has further obstacles and may have a fixed limit.
        deadline = ProgressDeadline(Waits(ignore_event, self.stop), limit)
        earlier = self.seen
        began = time.monotonic()
        while obstacle := await find_obstacle():
            if self.seen is not None and self.seen is not earlier:
                deadline.update(self.seen.state, self.seen.cib)
            if deadline.obstacle:
                obstacle = deadline.obstacle if obstacle == BUSY else f"{obstacle}; {deadline.obstacle}"
            elapsed = time.monotonic() - began
            remaining = limit - elapsed
            if follows_progress:
                remaining = deadline.remaining
                waits.set_remaining(remaining)
            if remaining <= 0:
                break
            if elapsed >= _EXPLAIN_AFTER:
                waits.explain(obstacle, what)
            await asyncio.sleep(min(max(_SHORTEST_PAUSE, elapsed * _PAUSE_SHARE), _LONGEST_PAUSE))
        return obstacle

    def raise_if_disturbed(self) -> None:
        """Raise SurpriseError if the supervisor has seen a deviation. A lost SSH connection is not one."""
        if self.supervisor.is_disturbed:
            raise DeviatedError("The cluster has deviated from the plan")

    async def require_clients(self) -> None:
        """Wait for the services' checks and probes. Raises SurpriseError if one fails, or after another deviation."""
        await self.supervisor.check_clients()
        for failure in filter(is_about_clients, self.supervisor.deviations):
            # The step's journal entry goes to the nodes, so it has no output of the check.
            raise DeviatedError(describe_deviation(replace(failure, detail="")).rstrip("."))
        self.raise_if_disturbed()

    def raise_if_stopped(self) -> None:
        """Raise StoppedError if the operator has interrupted the run."""
        if self.stop.requested:
            raise StoppedError("Stopped as requested")

    async def query_ring(self) -> Ring:
        """Query corosync on all nodes."""
        self.ring = await query_ring(self.access.shells, self.expected_ring, purpose=Purpose.POLL)
        return self.ring

    async def query_services(self) -> Sample | None:
        """Return Pacemaker's state, or None if the cluster has no resources or no node reports them."""
        sample = await self.supervisor.check_services() if self.uses_pacemaker else None
        if sample is not None:
            self.seen = sample
        return sample

    async def find_problems(self) -> list[HealthProblem]:
        """Return the problems that the cluster did not have when the plan was approved."""
        ring, sample = await asyncio.gather(self.query_ring(), self.query_services())
        problems = ring_problems(ring, self.expected_ring)
        if sample is not None:
            sample = await sample.with_replication(self.access.shells, self.supervisor.assumed.pacemaker_names)
            problems += pacemaker_problems(sample.state)
        elif self.uses_pacemaker:
            problems.append(UNKNOWN_STATE)
        return [problem for problem in problems if problem not in self.tolerated]
