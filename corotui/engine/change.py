"""Runs every approved change and recovery: locks, verifies, journals and closes it."""

from collections.abc import Awaitable, Callable, Collection, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import cached_property

from corotui.classes import dataclass
from corotui.cluster.dataclass_json import decode, encode
from corotui.directory.approvals import runnable_ready_commands
from corotui.directory.files import LocalWriteError
from corotui.engine.approve.approval import Approved, ChangePlan, raise_if_changed, verify
from corotui.engine.approve.conflicts import ANY_CHANGE, Intent
from corotui.engine.approve.harms import DOWNTIME, Accepted, Harm
from corotui.engine.approve.recovery_plan import RecoveryPlan
from corotui.engine.guard import Guard
from corotui.engine.observe.check_log import CheckLog
from corotui.engine.observe.service_checks import ClientChecks
from corotui.engine.observe.service_tests import approved_tests
from corotui.engine.outcome import Outcome
from corotui.engine.record.journal import ACCEPTED, CHECK_LOG, CHECKED_SERVICES, Journal, RunRecord, RunState
from corotui.engine.record.recorder import Recorder, locked
from corotui.engine.record.steps import JournaledRun
from corotui.engine.record.unfinished import own_runs
from corotui.engine.site import Site
from corotui.errors import CorotuiError
from corotui.ssh.fanout import run_to_safe_point
from corotui.ssh.lock import ClusterLock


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
    recorder: Recorder
    interrupted: RunRecord | None
    """The run that a recovery continues, as it was left."""
    accepted: Accepted
    waiting_writes: tuple[str, ...] = ()
    """The services whose writes may wait for a standby, as the plan has announced."""
    is_undo: bool = False
    run_id: int = 0

    @cached_property
    def guard(self) -> Guard:
        directory = self.site.directory
        commands = runnable_ready_commands(directory.path, directory.read_cluster())
        return Guard(self.accepted, commands, self._save_accepted)

    @cached_property
    def clients(self) -> ClientChecks:
        """The services' checks and probes, for each `Supervisor` of the change."""
        log = CheckLog()
        if self.interrupted is not None:
            with suppress(KeyError, ValueError):  # the record on the nodes, or of an earlier release, has none
                log = decode(CheckLog, self.interrupted.plan[CHECK_LOG])
        log = replace(log, waiting_writes=tuple(dict.fromkeys((*log.waiting_writes, *self.waiting_writes))))
        tests = approved_tests(self.site.directory, self.site.report)
        # A recovery that continues must not excuse a failure that the change may have caused.
        return ClientChecks(tests, log, self._save_checks, excuses_failures=self.interrupted is None or self.is_undo)

    def _save_checks(self, log: CheckLog) -> None:
        with suppress(LocalWriteError):  # the next step reports that
            self.journal.update_plan(self.run_id, {CHECK_LOG: encode(log)})

    def _approval(self) -> dict[str, object]:
        return {ACCEPTED: encode(self.guard.accepted), CHECKED_SERVICES: sorted(self.guard.ready_commands)}

    def _save_accepted(self) -> None:
        self.journal.update_plan(self.run_id, self._approval())

    @property
    def lock(self) -> ClusterLock:
        return self.recorder.lock

    @property
    def operator(self) -> str:
        """The operator as user@host."""
        return self.lock.holder.operator

    async def begin(self, title: str, record: Mapping[str, object]) -> JournaledRun:
        """Record a new run."""
        self.run_id = self.journal.begin(title, {**record, **self._approval(), "operator": self.operator})
        return await self._steps()

    async def resume(self) -> JournaledRun:
        """Record that this process continues the interrupted run."""
        assert self.interrupted is not None
        self.run_id = self.interrupted.id
        self.journal.resume(self.run_id)
        self._save_accepted()
        return await self._steps()

    async def _steps(self) -> JournaledRun:
        await self.recorder.save()
        return JournaledRun(self.recorder.saving_first(self.site.shells), self.journal, self.run_id, self.site.report)


async def run_change[P: ChangePlan](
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
    async with locked(site, reason, nodes) as recorder:
        with Journal(site.directory) as journal:
            if not isinstance(plan, RecoveryPlan):
                recorder.raise_conflicts(intent)
            await verify(approved, plan_again)
            interrupted = _claim(plan, journal, recorder) if isinstance(plan, RecoveryPlan) else None
            waiting = tuple(item.service for item in plan.impact.services if item.writes_wait)
            is_undo = isinstance(plan, RecoveryPlan) and plan.undo
            change = LockedChange(site, journal, recorder, interrupted, _accepted(approved), waiting, is_undo)
            return await run_to_safe_point(_run_and_close(change, work), site.stop.request)


def guard_without_journal[P: ChangePlan](approved: Approved[P], ready_commands: Mapping[str, str]) -> Guard:
    """Return the guard for steps that have no recovery, because a new plan simply repeats them."""
    return Guard(_accepted(approved), ready_commands, lambda: None)


def _accepted[P: ChangePlan](approved: Approved[P]) -> Accepted:
    """A recovery's plan has all its interruptions, but may be unable to predict the other harms that it inherits."""
    planned = Accepted(approved.harms)
    inherited: list[Harm] = []
    if isinstance(approved.plan, RecoveryPlan):
        inherited = [harm for harm in approved.plan.unused if harm.kind not in DOWNTIME and not planned.times(harm)]
    return Accepted((*planned.unused, *inherited))


def _claim(plan: RecoveryPlan, journal: Journal, recorder: Recorder) -> RunRecord:
    """Return the run that a recovery continues. Raises PlanChangedError if someone else has continued or closed it."""
    takeover = plan.takeover
    if takeover is None:
        is_unfinished = any(run.id == plan.run_id for run in own_runs(journal, recorder.record))
        raise_if_changed({"the journal": True}, {"the journal": is_unfinished})
        return journal.run(plan.run_id)
    raise_if_changed(
        {"the record on the nodes": True}, {"the record on the nodes": takeover.change in recorder.foreign}
    )
    summary = takeover.change.summary
    saved = {**takeover.plan, ACCEPTED: {}}
    return journal.run(journal.take_over(summary.title, summary.began, saved, takeover.entries))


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
