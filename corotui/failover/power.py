"""Asks the fence devices for power states, before a fencing and while a fenced node does not return."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence

from corotui.failover.model import CasePlan
from corotui.fencing.devices import configured_devices
from corotui.fencing.matrix import PowerMatrix, PowerState
from corotui.fencing.query import query_power
from corotui.rollout.deviations import Sample
from corotui.rollout.fencing.addition import power_refusals
from corotui.rollout.overrides import Refusal
from corotui.ssh.fanout import Shells


async def _query(shells: Shells, names: Mapping[str, str], sample: Sample) -> PowerMatrix:
    devices = await asyncio.to_thread(configured_devices, sample.cib, sample.state)
    return await query_power(shells, names, devices, cib=sample.cib.config, status=sample.state)


async def refuse_power_problems(
    cases: Sequence[CasePlan], names: Mapping[str, str], sample: Sample, shells: Shells
) -> tuple[Refusal, ...]:
    """Refuse a fencing unless every node can query the devices. `names` has the Pacemaker name of each node."""
    if not sample.cib.config.devices or not any(case.case.resets_node for case in cases):
        return ()
    return power_refusals(await _query(shells.for_nodes(names), names, sample))


async def devices_reporting_off(
    node: str, asker: str, names: Mapping[str, str], sample: Sample, shells: Shells
) -> list[str]:
    """Return the devices that tell `asker` that the power of `node` is off."""
    matrix = await _query(shells.for_nodes([asker]), {name: names[name] for name in (asker, node)}, sample)
    return [cell.device for cell in matrix.cells if cell.state is PowerState.OFF]
