"""Runs a change under supervision, ends its maintenance mode, and reports the state in which it leaves the services."""

from collections.abc import Awaitable, Callable, Collection
from contextlib import suppress
from dataclasses import replace

from corotui.changes.config.execute.daemons import unfinished_nodes
from corotui.changes.config.execute.halting import bring_back, wait_for_recovery
from corotui.changes.config.execute.maintenance import Hold, end_maintenance
from corotui.changes.config.execute.run import RolloutRun
from corotui.changes.config.execute.verification import find_differences, read_history
from corotui.changes.config.execute.waiting import pacemaker_nodes
from corotui.cluster.limits import joined
from corotui.cluster.phrasing import format_list
from corotui.engine.observe.deviation_text import (
    describe_deviations,
    describe_downtime,
    describe_unobserved,
    describe_unverified,
)
from corotui.engine.observe.deviations import Deviation, DeviationKind
from corotui.engine.observe.history_check import History, newly_fenced
from corotui.engine.observe.waits import HaltedError
from corotui.engine.outcome import Outcome
from corotui.engine.predict.expectation import DifferenceKind
from corotui.engine.predict.impact import Rollback
from corotui.engine.record.journal import RunState
from corotui.engine.status import RolloutStatus
from corotui.errors import CorotuiError, known_errors

_MAX_SENTENCES = 8
_LAST_QUERY_LIMIT = 45.0
_ALL_STEPS = "All steps of the change have run."
_CHECK_CLUSTER = "Run `corotui doctor` to check the cluster."


async def run_supervised(run: RolloutRun, work: Callable[[], Awaitable[Outcome]]) -> Outcome:
    """Run `work`, end Pacemaker's maintenance mode whether or not it succeeded, and compare the result with the plan.

    If `work` raises an error before the end of the run is recorded, the run stays unfinished for `recover`.
    """
    supervisor = run.supervisor
    async with supervisor.watching():
        try:
            with run.journal.left_open_on_error(run.run_id):
                history = await read_history(run)
                outcome = await _until_halted(run, work)
        except (CorotuiError, ExceptionGroup) as failure:
            await _finish_after_error(run, failure)
            raise
        missing = supervisor.away.intersection(outcome.problems)
        problems = await _react(run, outcome)
        if returned := sorted(missing - supervisor.away):
            outcome = replace(outcome, what=f"{outcome.what} After that, corotui brought back {format_list(returned)}.")
        hold = await end_maintenance(run)
        if hold is None and outcome.status is RolloutStatus.DONE and not supervisor.is_disturbed:
            outcome = await _verified(run, outcome, history)
            await _wait_for_clients(run)
            problems = problems or await _react(run, outcome)
        elif hold is None and outcome.status is RolloutStatus.UNDONE:
            await _wait_for_clients(run)
        await _observe_result(run)
        await _record_fencings(run, history)
    outcome = _reported(run, replace(outcome, problems={**outcome.problems, **problems}), hold)
    return supervisor.complete(outcome)


async def _wait_for_clients(run: RolloutRun) -> None:
    """Let a failing check of a service make the change fail, although its last step has run."""
    if not run.supervisor.waits.abandoned:
        with suppress(HaltedError):
            await run.supervisor.check_clients()


async def _until_halted(run: RolloutRun, work: Callable[[], Awaitable[Outcome]]) -> Outcome:
    try:
        return await work()
    except HaltedError as halt:
        if run.ends_as is RunState.UNDONE:
            status = RolloutStatus.UNDONE if run.supervisor.deviations else RolloutStatus.INTERRUPTED
            return Outcome(status, f"The change was not made. {halt.changed}", next_step=_CHECK_CLUSTER)
        run.end(RunState.OPEN)
        status = RolloutStatus.FAILED if run.supervisor.deviations else RolloutStatus.INTERRUPTED
        return _unfinished(run, status)


def _unfinished(run: RolloutRun, status: RolloutStatus) -> Outcome:
    """Return the outcome of a change that stays open for `recover`."""
    if run.is_rolling_back:
        next_step = "When the cluster is stable, run `corotui recover` to complete the rollback."
        return Outcome(status, "The rollback is not finished.", next_step=next_step)
    left = [] if run.plan.link_detour else unfinished_nodes(run)
    what = (
        f"The change is not finished on {format_list(left, most=_MAX_SENTENCES)}."
        if left
        else "The change is not finished."
    )
    if run.plan.impact.rollback is Rollback.AUTOMATIC:
        other = "`corotui recover --undo` to roll back"
    else:
        other = "`corotui recover --forget` to close the change"
    next_step = f"When the cluster is stable, run `corotui recover` to continue, or {other}."
    return Outcome(status, what, generation=run.generation, next_step=next_step)


async def _react(run: RolloutRun, outcome: Outcome | None) -> dict[str, str]:
    """After a deviation, bring back the nodes that are down. Return the problem of each node that stays down."""
    supervisor = run.supervisor
    if not supervisor.deviations:
        return {}
    is_applied = outcome is not None and outcome.is_applied
    return await bring_back(run, undoes_stop=supervisor.is_disturbed or not is_applied)


async def _observe_result(run: RolloutRun) -> None:
    """Find out which services are down at the end."""
    supervisor = run.supervisor
    with suppress(HaltedError):
        await supervisor.waits.wait("the state of the services", _LAST_QUERY_LIMIT, supervisor.check_services())
    if supervisor.is_disturbed:
        await wait_for_recovery(run)
    supervisor.assume_planned_outages()


async def _record_fencings(run: RolloutRun, before: History) -> None:
    """After a deviation, add the fencings from Pacemaker's history. A poll misses those that take only a moment."""
    supervisor = run.supervisor
    if not supervisor.deviations or not before.node_time or supervisor.waits.abandoned:
        return
    fenced = map(supervisor.assumed.own_name, newly_fenced(before, await read_history(run)))
    unplanned = sorted(set(fenced) - supervisor.assumed.resets)
    supervisor.record(Deviation(DeviationKind.FENCING, nodes=(name,)) for name in unplanned)


async def _finish_after_error(run: RolloutRun, failure: CorotuiError | ExceptionGroup[Exception]) -> None:
    """Leave the cluster as safe as after an outcome, and add the state of the services to the errors."""
    await _react(run, None)
    if hold := await end_maintenance(run):
        run.note(f"{hold.sentence} {hold.next_step}")
    await _observe_result(run)
    await run.supervisor.see_last_clients()
    failed = [error.node for error in known_errors(failure) if error.node]
    unobserved = describe_unobserved(run.supervisor.unobserved(is_verified=False))
    for error in known_errors(failure)[-1:]:
        error.changed = " ".join(filter(None, (*_findings(run, failed), *unobserved, error.changed)))


async def _verified(run: RolloutRun, outcome: Outcome, history: History) -> Outcome:
    supervisor = run.supervisor
    try:
        differences = await find_differences(run, history)
    except HaltedError:
        what = f"{_ALL_STEPS} The resources were not compared with the plan."
        return replace(outcome, status=RolloutStatus.INTERRUPTED, what=what, ran_all_steps=True)
    await _record_late_shutdowns(run)
    if not differences:
        return outcome
    if not run.stop.requested:
        await supervisor.check_services()
        supervisor.record_unplanned_outages()
    if supervisor.is_disturbed:  # the deviations say more than the differences that they cause
        known = tuple(difference for difference in differences if difference.kind is not DifferenceKind.UNVERIFIED)
        return replace(outcome, differences=known)
    run.end(RunState.FAILED)
    sentences = " ".join(difference.sentence for difference in differences[:_MAX_SENTENCES])
    return replace(
        outcome,
        status=RolloutStatus.FAILED,
        what=f"The result differs from the plan. {sentences} {_ALL_STEPS}",
        next_step="Run `corotui doctor` to check the resources. The change itself is in effect.",
        differences=differences,
        ran_all_steps=True,
    )


async def _record_late_shutdowns(run: RolloutRun) -> None:
    """Record the nodes that have left because the change has unblocked a shutdown that was requested before it."""
    supervisor = run.supervisor
    before = supervisor.assumed.pacemaker
    if before is None:
        return
    stopping = {supervisor.assumed.own_name(node.name) for node in before.members if node.shutting_down}
    expected = stopping.intersection(pacemaker_nodes(run))
    if not expected:
        return
    for view in (await supervisor.query_ring()).nodes:
        if view.name in expected and view.reachable and not view.running:
            supervisor.record([Deviation(DeviationKind.NODE_LOST, nodes=(view.name,))])


def _findings(run: RolloutRun, failed: Collection[str]) -> list[str]:
    """Return the sentences with which the last message begins: the services that are down, then the deviations."""
    supervisor = run.supervisor
    outages = supervisor.outages if supervisor.deviations else supervisor.notable_outages
    state = supervisor.last.state if supervisor.last else None
    sentences = describe_downtime(outages, state)
    expects_takeover = supervisor.assumed.interrupted and supervisor.assumed.pacemaker_names.keys() - supervisor.away
    has_stopped_early = run.ends_as not in (RunState.DONE, RunState.UNDONE) and supervisor.assumed.pacemaker_names
    is_in_doubt = supervisor.deviations or supervisor.downtime.unplanned or expects_takeover or has_stopped_early
    if (supervisor.is_blind or supervisor.waits.abandoned) and is_in_doubt:
        sentences.append("The current state of the services is unknown.")
    elif run.is_detached and supervisor.away and supervisor.deviations:
        sentences.append(f"The state of the resources on {format_list(sorted(supervisor.away))} is unknown.")
    else:
        sentences += describe_unverified(supervisor.unverified_nodes(failed))
    sentences += describe_deviations(supervisor.deviations)
    if supervisor.waits.timed_out:
        sentences.append(supervisor.waits.timed_out)
    return sentences


def _reported(run: RolloutRun, outcome: Outcome, hold: Hold | None) -> Outcome:
    """Return the outcome with what the supervisor has seen. A disturbed change never counts as successful."""
    supervisor = run.supervisor
    if outcome.status is RolloutStatus.DONE:
        outcome = _downgraded(run, outcome, hold)
    sentences = [*_findings(run, outcome.problems), outcome.what]
    if supervisor.waits.abandoned:
        sentences.append(f"corotui stopped waiting for {supervisor.waits.abandoned}.")
        if supervisor.away and not outcome.is_applied:
            sentences.append(f"{joined(sorted(supervisor.away))} may be out of the cluster.")
    next_step = outcome.next_step
    if hold is not None:
        sentences.append(hold.sentence)
        next_step = hold.next_step
    if blocked := sorted(supervisor.nodes_with(DeviationKind.SHUTDOWN_BLOCKED)):
        next_step = (
            f"Pacemaker cannot cancel its shutdown on {joined(blocked)}. Run `corotui doctor` to see what blocks it. "
            f"{next_step}"
        )
    return replace(
        outcome,
        status=RolloutStatus.FAILED if hold is not None else outcome.status,
        what=" ".join(sentences),
        next_step=next_step,
        prevented_actions=() if hold is None else hold.actions,
        deviations=tuple(supervisor.deviations),
        outages=supervisor.outages,
    )


def _downgraded(run: RolloutRun, done: Outcome, hold: Hold | None) -> Outcome:
    """Return the outcome of a change whose steps have all run, given what has happened besides them."""
    supervisor = run.supervisor
    unreachable = supervisor.nodes_with(DeviationKind.NODE_UNREACHABLE)
    is_reported = not supervisor.is_disturbed and unreachable <= set(done.problems)
    if hold is None and is_reported:
        return done
    if hold is None and run.ends_as is RunState.OPEN:  # a stopped node was brought back
        return replace(_unfinished(run, RolloutStatus.FAILED), problems=done.problems, differences=done.differences)
    if hold is None:
        run.end(RunState.FAILED)
    return replace(
        done, status=RolloutStatus.FAILED, what=_ALL_STEPS, next_step=_CHECK_CLUSTER, ran_all_steps=hold is None
    )
