"""Builds the stack above corosync for planner tests."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from corotui.ring.pacemaker import Pacemaker, PacemakerNode, PacemakerStatus, Resource
from corotui.rollout.node.service import PacemakerState
from corotui.rollout.node.snapshot import NodeSnapshot
from corotui.stack.cib import Cib, FenceDevice
from corotui.stack.model import NodeStack

POWER = Cib(devices=(FenceDevice("power", "fence_ipmilan"),), agents={"db": "ocf:heartbeat:pgsql"})
"""A configuration with one resource, and one fence device that covers all nodes."""
WATCHDOG = Cib(has_watchdog=True, watchdog_timeout=10, agents={"db": "ocf:heartbeat:pgsql"})
"""A configuration that relies on diskless SBD."""


def with_stack(
    snapshots: Mapping[str, NodeSnapshot], *, resources: tuple[Resource, ...] = (), unclean=(), **layers
) -> dict[str, NodeSnapshot]:
    """Return the snapshots with these layers on each node. With a `cib`, Pacemaker runs wherever corosync does."""
    nodes = tuple(
        PacemakerNode(name, online=bool(snapshot.running), unclean=name in unclean)
        for name, snapshot in snapshots.items()
    )
    status = Pacemaker(PacemakerStatus.KNOWN, quorate=True, nodes=nodes, resources=resources)
    result = {}
    for name, snapshot in snapshots.items():
        stack = NodeStack(**layers)
        is_running = "cib" in layers and bool(snapshot.running)
        if is_running:
            stack = replace(stack, runs_pacemaker=True, pacemaker_name=name, status=status)
        state = PacemakerState(running=is_running, follows="cib" in layers)
        result[name] = replace(snapshot, stack=stack, pacemaker=state)
    return result
