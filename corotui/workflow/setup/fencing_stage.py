"""Derives from the workflow state how far the set-up of fencing has come. No I/O."""

from enum import Enum, auto

from corotui.stack.power.matrix import PowerReason
from corotui.workflow.state import WorkflowState
lazy from corotui.diagnosis.review.model import Component, LastTest
lazy from corotui.monitor.overview.model import unfenceable_nodes
lazy from corotui.stack.pacemaker.cib import Cib, FenceDevice
lazy from corotui.stack.pacemaker.fencing import fenceable_newcomers


class FencingStage(Enum):
    """The first thing that fencing lacks."""

    PROXMOX = auto()
    """Proxmox VE fences nodes with its own watchdog."""
    NO_PACEMAKER = auto()
    NOT_RUNNING = auto()
    UNREAD = auto()
    """Pacemaker may be running, but its configuration has not been read."""
    NO_DEVICES = auto()
    DISABLED = auto()
    UNCHECKED = auto()
    """There is no power matrix, or it is outdated."""
    FAILING = auto()
    """The matrix fails, or the monitoring has found a node that cannot be fenced."""
    UNTESTABLE = auto()
    """Nothing in the matrix fails, but no device has reported the power state of a node, as with SBD."""
    UNPROVEN = auto()
    """The matrix passes, but a node has not passed a real fencing with the present configuration."""
    PROVEN = auto()


def fencing_stage(state: WorkflowState) -> FencingStage:
    """Return the stage of fencing, according to the monitored cluster and the last power matrix."""
    cib = monitored_cib(state)
    if not state.has_pacemaker:
        return FencingStage.PROXMOX if state.is_proxmox else FencingStage.NO_PACEMAKER
    if cib is None:
        may_be_running = any(facts.pacemaker_running for facts in state.facts.values()) or not state.facts
        return FencingStage.UNREAD if may_be_running else FencingStage.NOT_RUNNING
    if not cib.devices and not cib.relies_on_watchdog:
        return FencingStage.NO_DEVICES
    if not cib.is_fencing_enabled:
        return FencingStage.DISABLED
    if state.power is None or is_power_outdated(state):
        return FencingStage.UNCHECKED
    matrix = state.power.matrix
    if not matrix.passed or (state.ring is not None and unfenceable_nodes(state.ring)):
        return FencingStage.FAILING
    if not unproven_nodes(state):
        return FencingStage.PROVEN
    if matrix.targets and all(map(matrix.is_confirmed, matrix.targets)):
        return FencingStage.UNPROVEN
    return FencingStage.UNTESTABLE


def lacks_a_device(state: WorkflowState) -> bool:
    """True if the last check of the devices has found a node that none of them covers."""
    problems = () if state.power is None else state.power.matrix.problems
    return any(problem.reason is PowerReason.NO_DEVICE for problem in problems)


def nodes_to_admit(state: WorkflowState) -> tuple[str, ...]:
    """Return the new nodes that are still in standby, although they can be fenced by now."""
    if state.ring is None or state.ring.cib is None:
        return ()
    return fenceable_newcomers(state.ring.cib, state.ring.pacemaker)


def last_fencings(state: WorkflowState) -> dict[str, LastTest]:
    """Return the failover test that last reset each node, according to the last review."""
    if state.review is None:
        return {}
    tests = {}
    for outcome in state.review.outcomes:
        if outcome.last_test is not None and outcome.failure.component is Component.NODE:
            tests[outcome.failure.subject] = outcome.last_test
    return {node: tests[node] for node in state.node_names if node in tests}


def unproven_nodes(state: WorkflowState) -> tuple[str, ...]:
    """Return the nodes that are not known to have passed a real fencing with the present configuration."""
    proven = [node for node, test in last_fencings(state).items() if test.has_passed]
    return tuple(node for node in state.node_names if node not in proven)


def never_fenced_nodes(state: WorkflowState) -> tuple[str, ...]:
    """Return the nodes that have not passed a real fencing with any configuration. Empty without a review."""
    if state.review is None:
        return ()
    passed = [node for node, test in last_fencings(state).items() if test.has_ever_passed]
    return tuple(node for node in state.node_names if node not in passed)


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
