"""Asks Pacemaker's scheduler what the status and the CIB alone do not show. Queries nothing if all is well."""

import asyncio
from contextlib import suppress
from dataclasses import replace

from corotui.diagnosis.doctor.collect.colocations import loose_colocations
from corotui.errors import CorotuiError
from corotui.monitor.pacemaker_checks.failover import nodes_without_failover
from corotui.monitor.pacemaker_checks.view import PacemakerView
from corotui.ssh.shell import Shell
from corotui.stack.pacemaker.cib_timeouts import operation_timeout
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.scenario import Scenario
from corotui.stack.pacemaker.scheduler import ask_scheduler
from corotui.stack.pacemaker.scheduler_output import SchedulerOutput
from corotui.stack.pacemaker.simulation import simulate
from corotui.stack.pacemaker.status import Pacemaker

_SIMULATION_LIMIT = 15.0
"""Seconds for the simulations of one check. A finding that they have not confirmed is only likely."""


async def analyze(shell: Shell, state: Pacemaker, cib: CibCopy) -> SchedulerOutput:
    """Return the scheduler's report during an outage, fencing or shutdown, and simulate failures that look fatal."""
    output = SchedulerOutput()
    resources = (*state.needed_resources, *(part for service in state.services for part in service.implicit))
    has_outage = any(resource.is_wanted and not resource.is_serving for resource in resources)
    if has_outage or any(node.shutting_down or node.unclean for node in state.nodes):
        with suppress(CorotuiError):
            output = await ask_scheduler(shell, cib)
    if output.blocked_shutdowns:
        output = await _without_passing_blocks(shell, cib, output)
    view = PacemakerView(state, cib.config, output, {}, state.taken_at)
    suspects = await asyncio.to_thread(nodes_without_failover, view)
    recovers: dict[str, bool] = {}
    with suppress(CorotuiError, TimeoutError):
        async with asyncio.timeout(_SIMULATION_LIMIT):
            for node, names in suspects.items():
                simulation = await simulate(shell, cib, Scenario(failing=(node,), quorum=True))
                recovers |= {name: name not in simulation.outages for name in names}
    return replace(
        output,
        recovers=recovers,
        starts_after_cleanup=await _simulate_cleanup(shell, cib, view),
        action_timeouts={
            item.resource: operation_timeout(cib, item.resource, item.task) for item in cib.config.pending
        },
        loose_colocations=tuple(loose_colocations(state, cib)),
    )


async def _simulate_cleanup(shell: Shell, cib: CibCopy, view: PacemakerView) -> dict[str, bool]:
    """Return whether each resource that stays down after a failure would start after a cleanup.

    One simulation clears all of them, because each has its own finding.
    """
    failed = []
    for resource in view.state.needed_resources:
        if resource.is_off or resource.orphaned or resource.is_serving or view.scheduler.will_run(resource.name):
            continue
        if view.failures(resource) or resource.name in view.cib.fail_counts:
            failed.append(resource.name)
    if not failed or view.state.maintenance:  # the end of maintenance mode is what starts the recovery
        return {}
    try:
        async with asyncio.timeout(_SIMULATION_LIMIT):
            simulation = await simulate(shell, cib, Scenario(cleans_up=tuple(failed)))
    except CorotuiError, TimeoutError:
        return {}
    # No agent runs in a simulation, so an instance that starts gets no promotion score.
    return {item.name: bool(item.working) for item in simulation.after.needed_resources if item.name in failed}


async def _without_passing_blocks(shell: Shell, cib: CibCopy, output: SchedulerOutput) -> SchedulerOutput:
    """Drop the blocked shutdowns that a later transition resolves. The scheduler reports them in normal switchovers."""
    try:
        async with asyncio.timeout(_SIMULATION_LIMIT):
            simulation = await simulate(shell, cib, Scenario())
    except CorotuiError, TimeoutError:
        return output
    lasting = {node: names for node, names in output.blocked_shutdowns.items() if node in simulation.blocked_shutdowns}
    return replace(output, blocked_shutdowns=lasting)
