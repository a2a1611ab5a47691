"""Finds the calls to a daemon for which the guard was not asked."""

from collections.abc import Sequence

import pytest

from corotui.engine.guard import Guard
from corotui.stack.pacemaker.moves import MOVE_PREFIX
from corotui.stack.pacemaker.scenario import Scenario
from tests.support.simulation.cluster import SimulatedCluster
from tests.support.simulation.node import COROSYNC, PACEMAKER, QDEVICE

_CIB_TOOLS = ("cibadmin", "crm_attribute", "crm_resource")
_FAULTS = ("stonith_admin", "kill")


class GuardLog:
    """What the guard has allowed during one command."""

    def __init__(self) -> None:
        self.unguarded: list[str] = []
        self._steps: list = []
        self._corosync_stops: set[str] = set()
        self._allows_device_stop = False
        self._is_rolling_back = False

    def listen(self, patch: pytest.MonkeyPatch, words: Sequence[str]) -> None:
        self._is_rolling_back = "--undo" in words
        admit, corosync_stop, device_stop = Guard.admit, Guard.check_corosync_stop, Guard.check_device_stop

        def on_admit(guard, clearance):
            admit(guard, clearance)
            self._steps.append(clearance.step.scenario)
            self._is_rolling_back |= clearance.step.direction.follows_failure

        def on_corosync_stop(guard, ring, nodes, **options):
            obstacle = corosync_stop(guard, ring, nodes, **options)
            self._corosync_stops.update(() if obstacle else nodes)
            return obstacle

        def on_device_stop(guard, ring):
            obstacle = device_stop(guard, ring)
            self._allows_device_stop = not obstacle
            return obstacle

        patch.setattr(Guard, "admit", on_admit)
        patch.setattr(Guard, "check_corosync_stop", on_corosync_stop)
        patch.setattr(Guard, "check_device_stop", on_device_stop)

    def see_calls(self, node: str, calls: Sequence, cluster: SimulatedCluster) -> None:
        """Check the calls of one request against the cluster as it was before them."""
        for call in calls:
            program, *words = map(str, call)
            if program == "systemctl":
                program, *words = words
            if not self._is_allowed(cluster, cluster.nodes[node], program, words):
                self.unguarded.append(f"{node}: {program} {' '.join(words)}"[:120])

    def _is_allowed(self, cluster: SimulatedCluster, node, program: str, words: list[str]) -> bool:
        if program in ("stop", "restart"):
            return all(self._may_stop(cluster, node, unit, program) for unit in words if unit in node.units)
        if program == "start" and PACEMAKER in words and PACEMAKER not in node.units:
            return any(node.name in step.starting for step in self._steps)
        if program in _FAULTS:
            return any(step.failing for step in self._steps)
        if program in _CIB_TOOLS:
            return _ends_test_standby(cluster, node, words) or self._may_edit(" ".join(words))
        return True

    def _may_edit(self, line: str) -> bool:
        if "--delete" in line and MOVE_PREFIX in line:
            return True  # these constraints expire, so a refusal could only delay their end
        if "--modify" in line and f'<date_expression id="{MOVE_PREFIX}' in line:
            return True  # a renewal only keeps a constraint as it is
        if "--refresh" in line or "--wait" in line:
            return True  # a probe starts and stops nothing
        if "maintenance-mode" in line:
            fields = ("sets_maintenance",) if "true" in line else ("ends_maintenance",)
        elif "standby" in line:
            fields = ("sets_standby", "ends_standby")
        else:
            fields = ("adds_constraints", "removes_constraints", "edits_fencing", "cleans_up")
        return any(getattr(step, name) != getattr(Scenario(), name) for step in self._steps for name in fields)

    def _may_stop(self, cluster: SimulatedCluster, node, unit: str, program: str) -> bool:
        if unit == PACEMAKER:
            return any(node.name in step.stopping for step in self._steps) or not cluster.pacemaker.has_joined(node)
        if unit == COROSYNC:
            return node.name in self._corosync_stops or self._is_rolling_back or not node.is_quorate
        if unit == QDEVICE and program == "stop":
            return self._allows_device_stop or b"device {" not in node.loaded_conf
        return True


def _ends_test_standby(cluster: SimulatedCluster, node, words: list[str]) -> bool:
    """The node's timer ends the standby of a failover test anyway, unless a boot has already ended both."""
    if "--name=standby" not in words or "--lifetime=reboot" not in words or "--delete" not in words:
        return False
    return bool(node.timers) or "standby" not in cluster.cib.nodes[node.name].transient
