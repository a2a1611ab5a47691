"""Queries Pacemaker during a rollout, and waits until it has finished its probes and actions."""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial

from corotui.classes import dataclass
from corotui.errors import CorotuiError, RefusedError
from corotui.pacemaker.cib_history import NodeAttribute
from corotui.pacemaker.cib_xml import CibCopy
from corotui.pacemaker.query import fetch_cib
from corotui.pacemaker.scenario import Scenario
from corotui.pacemaker.simulation import Simulation, simulate
from corotui.rollout.execute.deadline import ProgressDeadline
from corotui.rollout.execute.run import RolloutRun
from corotui.rollout.execute.waits import HaltedError, Waits
from corotui.rollout.expectation import (
    Expectation,
    unannounced_interruptions,
)
from corotui.rollout.impact_text import describe_actions
from corotui.rollout.model import NodePlan, ServiceAction
from corotui.rollout.sample import Sample
from corotui.ssh.fanout import Shells

AGENT_LIMIT = 30.0
"""How long an idle Pacemaker may differ from the plan, in seconds. Agents update their scores in their next monitor."""

IDLE_LIMIT = 90.0
"""How long to wait for Pacemaker while no resource agent is running, in seconds. An agent may need several monitor
intervals to choose an instance for promotion."""
ATTRIBUTE_LIMIT = 30.0
"""How long to wait for a transient attribute whose absence causes no action, in seconds. It covers the dampening."""
PAUSE = 2.0


@dataclass(frozen=True, slots=True)
class Outlook:
    """Pacemaker's current state, and what it would do next."""

    cib: CibCopy
    simulation: Simulation
    missing: tuple[NodeAttribute, ...]
    """The transient attributes that have not returned since the restart."""

    @property
    def sample(self) -> Sample:
        """The current state, without the prediction."""
        return Sample(self.simulation.before, self.cib)

    @property
    def is_busy(self) -> bool:
        """True while probes or other operations are scheduled or running."""
        return bool(self.simulation.probed) or self.cib.history.has_pending_operations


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


async def observe_first(shells: Shells, names: Sequence[str], scenario: Scenario) -> Outlook | None:
    """Simulate a scenario on the live state of the first node that responds. Return None if no node does."""
    for name in names:
        with suppress(CorotuiError):
            shell = shells.shell(name)
            cib = await fetch_cib(shell, live_only=True)
            return Outlook(cib, await simulate(shell, cib, scenario), ())
    return None


def observations(run: RolloutRun, scenario: Scenario) -> AsyncIterator[Outlook | None]:
    """Yield the observations of a rollout until their `ProgressDeadline`."""
    return observations_until_idle(partial(observe, run, scenario), run.supervisor.waits, PAUSE)


async def observations_until_idle(
    query: Callable[[], Awaitable[Outlook | None]], waits: Waits, pause: float
) -> AsyncIterator[Outlook | None]:
    """Yield the results of `query` until their `ProgressDeadline`."""
    deadline = ProgressDeadline(waits, IDLE_LIMIT)
    while True:
        outlook = await query()
        if outlook is not None:
            deadline.update(outlook.simulation.before, outlook.cib)
        yield outlook
        if deadline.has_expired():
            return
        await asyncio.sleep(pause)


class AttributeWait:
    """Limits the wait for transient attributes, some of which return only with the next recurring monitor."""

    def __init__(self) -> None:
        self._deadline: float | None = None

    def is_over(self, outlook: Outlook) -> bool:
        """True if Pacemaker is idle, and the attributes have returned or were given ATTRIBUTE_LIMIT seconds."""
        if outlook.is_busy:
            return False
        if self._deadline is None:
            self._deadline = time.monotonic() + ATTRIBUTE_LIMIT
        return not outlook.missing or time.monotonic() >= self._deadline


async def refuse_unplanned_stop(run: RolloutRun, node: NodePlan) -> CorotuiError | None:
    """Return an error if stopping Pacemaker on the next node of a rolling restart would cause unplanned downtime.

    The node that restarted before may not be able to take over resources yet, so this waits until the stop is safe.
    """
    expectation = run.plan.expectation
    if expectation is None or run.is_detached or not node.pacemaker_name:
        return None
    awaited = f"the other nodes to be ready for the resources of {node.name}"
    try:
        return await run.supervisor.waits.wait(awaited, IDLE_LIMIT, _wait_until_stop_is_safe(run, node, expectation))
    except HaltedError as error:
        return error.for_node(node.name)


async def _wait_until_stop_is_safe(run: RolloutRun, node: NodePlan, expectation: Expectation) -> RefusedError | None:
    supervisor = run.supervisor
    attributes = AttributeWait()
    unplanned = None
    async for now in observations(run, Scenario()):
        if run.stop.requested or supervisor.deviations:
            return None  # the caller checks both before it stops the node
        if now is None or not attributes.is_over(now) or now.simulation.actions or supervisor.downtime.unplanned:
            continue
        if stop := await observe(run, Scenario(stopping=(node.pacemaker_name,))):
            unplanned = unannounced_interruptions(stop.simulation, run.plan.impact, expectation)
            if not unplanned:
                return None
    supervisor.record_unplanned_outages()
    reason = f"would {describe_actions(unplanned)}" if unplanned else "is still busy or is not responding"
    return RefusedError(
        f"Refused to stop Pacemaker, because it {reason}. The plan did not announce that",
        node=node.name,
        changed="The node is still running.",
        next_step="Run `corotui doctor` to check the resources.",
    )
