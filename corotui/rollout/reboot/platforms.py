"""Chooses the drain and the departure that suit a node's cluster stack."""

from __future__ import annotations

from corotui.rollout.cycle.model import NodeCycle
from corotui.rollout.cycle.returning import ReturningNode
from corotui.rollout.reboot.departure import Departure, StackDeparture
from corotui.rollout.reboot.drain import Drain, KeptStandby, NoDrain, StandbyDrain
from corotui.rollout.reboot.proxmox_departure import ProxmoxDeparture
from corotui.rollout.reboot.proxmox_drain import MaintenanceDrain
from corotui.rollout.reboot.run import RebootRun


def drain_for(run: RebootRun, cycle: NodeCycle) -> Drain:
    """Return the way in which the services leave a node."""
    if cycle.is_proxmox:
        return MaintenanceDrain(run, cycle)
    if cycle.keeps_standby:
        return KeptStandby(run, cycle)
    if cycle.pacemaker_name:
        return StandbyDrain(run, cycle)
    return NoDrain()


def departure_for(run: RebootRun, cycle: NodeCycle, system: ReturningNode) -> Departure:
    """Return the way in which a node leaves the cluster."""
    if cycle.is_proxmox:
        return ProxmoxDeparture(run, cycle, system)
    return StackDeparture(run, cycle, system)
