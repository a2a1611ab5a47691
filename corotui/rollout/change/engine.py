"""Runs every approved change and recovery: locks, verifies, journals and closes it."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Mapping
from dataclasses import dataclass

from corotui.errors import CorotuiError
from corotui.rollout.approval import Approved, P, raise_if_changed, verify
from corotui.rollout.change.conflicts import ANY_CHANGE, Intent, raise_conflicts
from corotui.rollout.change.site import Site
from corotui.rollout.change.unfinished import summarize_run
from corotui.rollout.execute.run import JournaledRun
from corotui.rollout.history.journal import Journal, RunRecord, RunState
from corotui.rollout.model import Outcome
from corotui.rollout.plan.recovery import RecoveryPlan
from corotui.ssh.fanout import run_to_safe_point
from corotui.ssh.lock import ClusterLock, lock_nodes


@dataclass(frozen=True, slots=True)
class Ending:
    """How the steps of a change have ended."""

    result: Outcome | CorotuiError
    """An error is raised after the run has been closed."""
    state: RunState | None = None
    """None if no run was begun, or if the steps have recorded its end, as those of a rollout do."""


@dataclass
class LockedChange:
    """A verified change that holds its locks. It must call `begin` or `resume` before it changes a node."""

    site: Site
    journal: Journal
    lock: ClusterLock
    interrupted: RunRecord | None
    """The run that a recovery continues, as it was left."""
    run_id: int = 0

    @property
    def operator(self) -> str:
        """The operator as user@host."""
        return self.lock.holder.operator

    async def begin(self, title: str, record: Mapping[str, object]) -> JournaledRun:
        """Record a new run."""
        self.run_id = self.journal.begin(title, record)
        return await self._steps()

    async def resume(self) -> JournaledRun:
        """Record that this process continues the interrupted run."""
        assert self.interrupted is not None
        self.run_id = self.interrupted.id
        self.journal.resume(self.run_id)
        return await self._steps()

    async def _steps(self) -> JournaledRun:
        return JournaledRun(self.site.shells, self.journal, self.run_id, self.site.report)


async def run_change(
    approved: Approved[P],
    plan_again: Callable[[], Awaitable[P]],
    site: Site,
    work: Callable[[LockedChange], Awaitable[Ending]],
    *,
    reason: str,
    nodes: Collection[str] | None = None,
    intent: Intent = ANY_CHANGE,
) -> Outcome:
    """Lock the directory and `nodes` (default: all), verify the plan, and run `work`. Other operators see `reason`.

    If the caller is cancelled, the work continues to its next safe point. If the work raises, its run stays open.

    Raises LockedError if another corotui holds a lock, RefusedError if an unfinished change conflicts with `intent`,
    and PlanChangedError if the plan is out of date.
    """
    plan = approved.plan
    with site.directory.lock(reason, site.report) as held, Journal(site.directory) as journal:
        async with lock_nodes(site.shells, held.holder, held.show_step, only=nodes) as lock:
            interrupted = None
            if isinstance(plan, RecoveryPlan):
                interrupted = journal.unfinished_run()
                raise_if_changed({"the journal": plan.run_id}, {"the journal": interrupted and interrupted.id})
            else:
                raise_if_interrupted(journal, intent)
            await verify(approved, plan_again)
            change = LockedChange(site, journal, lock, interrupted)
            return await run_to_safe_point(_run_and_close(change, work), site.stop.request)


async def _run_and_close(change: LockedChange, work: Callable[[LockedChange], Awaitable[Ending]]) -> Outcome:
    try:
        ending = await work(change)
    except BaseException:
        if change.run_id:
            change.journal.leave_open(change.run_id)
        raise
    if ending.state is not None:
        change.journal.end(change.run_id, ending.state)
    if isinstance(ending.result, CorotuiError):
        raise ending.result
    return ending.result


def raise_if_interrupted(journal: Journal, intent: Intent = ANY_CHANGE) -> None:
    """Raise RefusedError if an earlier change has to be recovered first."""
    run = journal.unfinished_run()
    if run is not None:
        raise_conflicts([summarize_run(run, journal.entries(run.id))], intent)
