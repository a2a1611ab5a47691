"""Tests that Pacemaker starts with the cluster on practice nodes and that the fence device resets a lost node."""

import pytest

from corotui import practice as practice_clusters
from corotui.practice import instances
from corotui.practice.nspawn import is_alive
from corotui.practice.pacemaker import FENCE_DEVICE
from tests.support.nodes.pacemaker import running_resources
from tests.support.nodes.practice_factory import PracticeFactory
from tests.support.nodes.ring_setup import form_ring, inside

pytestmark = pytest.mark.nodes

INIT_STARTED = "cut -d' ' -f22 /proc/1/stat"
ADDRESSES = "ip -4 -brief address"


def test_isolated_node_is_fenced_and_its_resources_move(practice_factory: PracticeFactory) -> None:
    practice = practice_factory(pacemaker=True)
    form_ring(practice)
    all_nodes = {node.name for node in practice.nodes}
    locations = running_resources(practice, "node1", all_nodes)
    assert {"db", "vip"} < set(locations)
    victim = locations["db"]
    others = all_nodes - {victim}
    watcher = min(others)
    booted = inside(practice, victim, INIT_STARTED)
    addresses = inside(practice, victim, ADDRESSES)
    inside(practice, victim, "ip address add 192.0.2.1/32 dev eth0")

    practice_clusters.inject("security-group", victim, name=practice.name)
    assert running_resources(practice, watcher, others)["db"] in others
    assert "reboot" in inside(practice, watcher, f"stonith_admin --history {victim}")
    assert inside(practice, victim, INIT_STARTED) != booted
    assert inside(practice, victim, ADDRESSES) == addresses

    practice_clusters.heal(name=practice.name)
    running_resources(practice, watcher, all_nodes)
    record = instances.load(practice.name)
    assert record is not None
    (device,) = (process for process in record.processes if process.node == FENCE_DEVICE)
    assert is_alive(device)
    practice_clusters.down(practice.name)
    assert not is_alive(device)
