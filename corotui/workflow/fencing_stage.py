"""Derives from the workflow state how far the set-up of fencing has come. No I/O."""

from __future__ import annotations

from enum import Enum, auto
from typing import TYPE_CHECKING

from corotui.workflow.state import WorkflowState

if TYPE_CHECKING:
    from corotui.pacemaker.cib import Cib, FenceDevice


class FencingStage(Enum):
    """The first thing that fencing lacks."""

    NO_PACEMAKER = auto()
    NOT_RUNNING = auto()
    UNREAD = auto()
    """Pacemaker may be running, but its configuration has not been read."""
    NO_DEVICES = auto()
    DISABLED = auto()
    UNCHECKED = auto()
    """There is no power matrix, or it is outdated."""
    FAILING = auto()
    WORKING = auto()


def fencing_stage(state: WorkflowState) -> FencingStage:
    """Return the stage of fencing, according to the monitored cluster and the last power matrix."""
    cib = monitored_cib(state)
    if not state.has_pacemaker:
        return FencingStage.NO_PACEMAKER
    if cib is None:
        may_be_running = any(facts.pacemaker_running for facts in state.facts.values()) or not state.facts
        return FencingStage.UNREAD if may_be_running else FencingStage.NOT_RUNNING
    if not cib.devices and not cib.relies_on_watchdog:
        return FencingStage.NO_DEVICES
    if not cib.is_fencing_enabled:
        return FencingStage.DISABLED
    if state.power is None or is_power_outdated(state):
        return FencingStage.UNCHECKED
    return FencingStage.WORKING if state.power.matrix.passed else FencingStage.FAILING


def monitored_cib(state: WorkflowState) -> Cib | None:
    """Return Pacemaker's configuration as the monitoring has last read it, or None."""
    return None if state.ring is None else state.ring.cib


def fence_devices(state: WorkflowState) -> tuple[FenceDevice, ...]:
    """Return the configured fence devices, or none if the configuration has not been read."""
    cib = monitored_cib(state)
    return () if cib is None else cib.devices


def is_power_outdated(state: WorkflowState) -> bool:
    """True if Pacemaker's configuration or the membership has changed since the devices were queried."""
    power = state.power
    if power is None or state.ring is None:
        return False
    cib = state.ring.cib
    is_reconfigured = cib is not None and cib.version[:2] > power.matrix.cib_version[:2]  # the rest counts the status
    return is_reconfigured or set(state.ring.members) != set(power.members)
