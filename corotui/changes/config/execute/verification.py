"""Compares the placement, roles and fence history after a change with what its plan announced."""

from corotui.changes.config.execute.run import RolloutRun
from corotui.changes.config.execute.waiting import observations, pacemaker_nodes
from corotui.engine.observe import settling
from corotui.engine.observe.history_check import (
    History,
    history_differences,
    read_first_history,
)
from corotui.engine.observe.settling import AttributeWait
from corotui.engine.predict.expectation import Difference, DifferenceKind, Expectation, placement_differences
from corotui.stack.pacemaker.scenario import Scenario


async def read_history(run: RolloutRun) -> History:
    """Return Pacemaker's history during a rollout. Queries nothing if the plan expects nothing."""
    if run.plan.expectation is None:
        return History()
    return await read_first_history(run.shells, pacemaker_nodes(run))


def _can_verify(run: RolloutRun) -> bool:
    reset = {reset.node for reset in run.plan.impact.resets}
    return run.plan.expectation is not None and bool(set(pacemaker_nodes(run)) - reset)


async def wait_for_planned_placement(run: RolloutRun) -> list[Difference]:
    """Wait until Pacemaker has reached the planned placement or has stopped trying, and return what still differs.

    A deviation ends the wait. Raises HaltedError after Ctrl+C.
    """
    expectation = run.plan.expectation
    if expectation is None or not _can_verify(run):
        return []
    polling = _poll_placement(run, expectation)
    return await run.supervisor.waits.wait("Pacemaker to place the resources as planned", settling.IDLE_LIMIT, polling)


async def _poll_placement(run: RolloutRun, expectation: Expectation) -> list[Difference]:
    attributes = AttributeWait()
    differences = [Difference(DifferenceKind.UNVERIFIED)]
    async for now in observations(run, Scenario()):
        if now is not None and attributes.is_over(now) and not now.simulation.actions:
            differences = list(placement_differences(expectation, now.simulation.before))
        if not differences or run.stop.requested or run.supervisor.is_disturbed:
            break
    return differences


async def find_differences(run: RolloutRun, before: History) -> tuple[Difference, ...]:
    """Wait for Pacemaker, and return how its placement, operations and fencings differ from the plan."""
    expectation = run.plan.expectation
    if expectation is None or not _can_verify(run):
        return ()
    differences = await wait_for_planned_placement(run)
    return history_differences(expectation, run.plan.impact, before, await read_history(run), differences)
