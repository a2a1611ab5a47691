"""Observes Pacemaker between the steps of a rollout."""

from collections.abc import AsyncIterator
from dataclasses import replace
from functools import partial

from corotui.changes.config.execute.run import RolloutRun
from corotui.engine.nodes.node_plan import NodePlan, ServiceAction
from corotui.engine.observe.settling import IDLE_LIMIT, PAUSE, AttributeWait, observations_until_idle
from corotui.engine.observe.waits import HaltedError
from corotui.engine.step_effect import Outlook, observe_first
from corotui.errors import CorotuiError, RefusedError
from corotui.stack.pacemaker.scenario import Scenario


def pacemaker_nodes(run: RolloutRun) -> list[str]:
    """Return the nodes on which Pacemaker runs when the rollout or its rollback is complete."""
    nodes = run.plan.nodes
    if run.is_rolling_back:
        nodes = tuple(map(run.plan.rollback_plan, nodes))
    return [node.name for node in nodes if node.pacemaker and node.service_action is not ServiceAction.STOP]


async def observe(run: RolloutRun, scenario: Scenario) -> Outlook | None:
    """Simulate a scenario on the live state of a rollout's nodes. Return None if no node responds."""
    outlook = await observe_first(run.shells, pacemaker_nodes(run), scenario)
    if outlook is None or run.plan.expectation is None:
        return outlook
    return replace(outlook, missing=run.plan.expectation.missing_attributes(outlook.cib))


def observations(run: RolloutRun, scenario: Scenario) -> AsyncIterator[Outlook | None]:
    """Yield the observations of a rollout until their `ProgressDeadline`."""
    return observations_until_idle(partial(observe, run, scenario), run.supervisor.waits, PAUSE)


async def wait_for_previous_node(run: RolloutRun, node: NodePlan) -> CorotuiError | None:
    """Wait until the node that has restarted before this one can take over resources. Return an error if it cannot."""
    if run.plan.expectation is None or run.is_detached or not node.pacemaker_name:
        return None
    awaited = f"the other nodes to be ready for the resources of {node.name}"
    try:
        return await run.supervisor.waits.wait(awaited, IDLE_LIMIT, _wait_until_at_rest(run, node))
    except HaltedError as error:
        return error.for_node(node.name)


async def _wait_until_at_rest(run: RolloutRun, node: NodePlan) -> RefusedError | None:
    supervisor = run.supervisor
    attributes = AttributeWait()
    async for now in observations(run, Scenario()):
        if run.stop.requested or supervisor.deviations:
            return None  # the caller checks both before it stops the node
        if now is None or not attributes.is_over(now):
            continue
        if not now.simulation.actions and not supervisor.downtime.unplanned:
            return None
    supervisor.record_unplanned_outages()
    return RefusedError(
        "Refused to stop Pacemaker, because it is still busy or is not responding",
        node=node.name,
        changed="The node is still running.",
        next_step="Run `corotui doctor` to check the resources.",
    )
