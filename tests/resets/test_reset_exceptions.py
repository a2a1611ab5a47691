"""Resets that depend on a rare setting or state: detached resources, strict SBD and a watchdog device."""

from dataclasses import replace

import pytest

from corotui.engine.approve.approval import required_flags
from corotui.resets.sbd import parse_sbd
from corotui.stack.pacemaker.cib import FenceDevice
from corotui.stack.pacemaker.fencing import CoverageKind, fence_coverage
from corotui.stack.pacemaker.resource import Resource
from tests.support.stacks import POWER, WATCHDOG, cluster, service


def with_detached_database(*, is_managed: bool):
    """Return a cluster in which the database runs on node3, although Pacemaker is stopped there."""
    database = Resource("db", "ocf:heartbeat:pgsql", ("node3",), managed=is_managed)
    nodes = cluster(cib=POWER, resources=(database,))
    status = nodes["node1"].stack.status
    members = tuple(replace(node, online=node.name != "node3") for node in status.nodes)
    status = replace(status, fences=True, nodes=members)
    for name in ("node1", "node2"):
        nodes[name] = replace(nodes[name], stack=replace(nodes[name].stack, status=status))
    detached = nodes["node3"]
    nodes["node3"] = replace(
        detached,
        stack=replace(detached.stack, runs_pacemaker=False, status=None),
        pacemaker=replace(detached.pacemaker, running=False),
    )
    return nodes


def test_stop_of_corosync_under_detached_resources_needs_allow_reset() -> None:
    plan = service(with_detached_database(is_managed=True), "stop", "node3")
    assert [(reset.node, reset.reason) for reset in plan.impact.resets] == [("node3", "detached-resources")]
    assert "--allow-reset" in required_flags(plan)


def test_stop_of_corosync_under_unmanaged_resources_resets_no_node() -> None:
    assert service(with_detached_database(is_managed=False), "stop", "node3").impact.resets == ()


@pytest.mark.parametrize(("options", "resets"), [("-z", True), ("-n node1 -z", True), ("-n node-z", False)])
def test_sbd_with_disks_counts_as_diskless_only_with_option_z(options: str, resets: bool) -> None:
    assert parse_sbd(f'SBD_DEVICE="/dev/sdb"\nSBD_OPTS="{options}"').resets_when_unhealthy is resets


def test_watchdog_device_limits_watchdog_fencing_to_its_nodes() -> None:
    limited = replace(WATCHDOG, devices=(FenceDevice("watchdog", "fence_watchdog", ("node1",)),))
    assert fence_coverage(WATCHDOG, "node2").kind is CoverageKind.WATCHDOG
    assert fence_coverage(limited, "node1").kind is CoverageKind.WATCHDOG
    assert fence_coverage(limited, "node2").kind is CoverageKind.NONE
