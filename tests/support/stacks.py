"""Builds the stack above corosync for planner tests."""

from collections.abc import Mapping
from dataclasses import replace

from corotui.changes.config.plan.services import make_service_plan
from corotui.engine.nodes.service import PacemakerState
from corotui.engine.nodes.snapshot import NodeSnapshot
from corotui.engine.predict.situation import Situation
from corotui.engine.requests import ServiceRequest
from corotui.monitor.model import NodeView, Ring
from corotui.resets.model import NodeStack
from corotui.stack.pacemaker.cib import Cib, FenceDevice
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.status import Pacemaker, PacemakerNode, PacemakerStatus
from tests.support.rollout.plan_builder import CONF, inputs_of, on_node, ring_conf

PAIR = ring_conf(2)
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


def cluster(conf=CONF, count=3, stopped=(), **layers):
    """Return the snapshots of `count` nodes with these layers."""
    members = tuple(number for number in range(1, count + 1) if f"node{number}" not in stopped)
    names = [f"node{number}" for number in range(1, count + 1)]
    nodes = {name: on_node(name, conf, None if name in stopped else conf, members) for name in names}
    return with_stack(nodes, **layers)


def ring_of(snapshots):
    """Return the cluster that the running nodes form."""
    members = tuple(name for name, snapshot in snapshots.items() if snapshot.running)
    needed = 1 if len(snapshots) == 2 else len(snapshots) // 2 + 1
    is_quorate = len(members) >= needed
    member = {"quorate": is_quorate, "members": members, "votes": 1, "total_votes": len(members), "quorum": needed}
    views = tuple(
        NodeView(name, True, 1.0, running=True, ring_id="1.2", **member)
        if name in members
        else NodeView(name, True, 1.0)
        for name in snapshots
    )
    return Ring(False, is_quorate, len(snapshots), members if is_quorate else (), views)


def service(snapshots, verb, *names, order=None):
    """Return the plan that starts, stops or restarts the named nodes, or all nodes."""
    ring = ring_of(snapshots)
    inputs = inputs_of(snapshots["node1"].conf, snapshots, ring=ring)
    return make_service_plan(Situation(inputs, ring), names or tuple(snapshots), ServiceRequest(verb, order=order))
