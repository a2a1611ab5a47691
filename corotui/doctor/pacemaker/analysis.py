"""Asks Pacemaker's scheduler what the status and the CIB alone do not show. Queries nothing if all is well."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from dataclasses import replace

from corotui.doctor.pacemaker.failover import nodes_without_failover
from corotui.doctor.pacemaker.view import PacemakerView
from corotui.errors import CorotuiError
from corotui.pacemaker.cib_xml import CibCopy
from corotui.pacemaker.scenario import Scenario
from corotui.pacemaker.scheduler import SchedulerOutput, ask_scheduler
from corotui.pacemaker.simulation import simulate
from corotui.pacemaker.status import Pacemaker
from corotui.ssh.shell import Shell

_SIMULATION_LIMIT = 15.0
"""Seconds for all simulations together. A finding that they have not confirmed is only likely."""


async def analyze(shell: Shell, state: Pacemaker, cib: CibCopy) -> SchedulerOutput:
    """Return the scores and planned actions if a resource is down, and simulate the failures that look fatal."""
    output = SchedulerOutput()
    resources = (*state.needed_resources, *(part for service in state.services for part in service.implicit))
    if any(resource.is_wanted and not resource.is_serving for resource in resources):
        with suppress(CorotuiError):
            output = await ask_scheduler(shell, cib)
    view = PacemakerView(state, cib.config, output, {}, state.taken_at)
    suspects = await asyncio.to_thread(nodes_without_failover, view)
    recovers: dict[str, bool] = {}
    with suppress(CorotuiError, TimeoutError):
        async with asyncio.timeout(_SIMULATION_LIMIT):
            for node, names in suspects.items():
                simulation = await simulate(shell, cib, Scenario(failing=(node,), quorum=True))
                recovers |= {name: name not in simulation.outages for name in names}
    return replace(output, recovers=recovers)
