"""Tests for injecting and healing faults on real nodes. `test_doctor` covers the individual faults."""

import json
import subprocess
import sys

import pytest

from corotui import practice as practice_clusters
from corotui.errors import RefusedError, UsageError
from corotui.practice import PracticeCluster, PracticeState, instances, nspawn
from tests.support.nodes.practice_factory import PracticeFactory
from tests.support.nodes.ring_setup import CONF, form_ring, inside, picture, wait_for_members

pytestmark = pytest.mark.nodes

VICTIM = "node2"


def test_link_down_fault_affects_only_last_link(practice_factory: PracticeFactory) -> None:
    practice = practice_factory(nodes=2, links=2, bare=False)
    form_ring(practice)
    practice_clusters.inject("link-down", VICTIM, name=practice.name)
    assert "DOWN" in inside(practice, VICTIM, "ip -br link show eth1")
    assert nspawn.answers_ssh(practice.node(VICTIM).host)
    practice_clusters.heal(name=practice.name)
    assert "disconnected" not in inside(practice, "node1", "corosync-cfgtool -s")


def test_heal_removes_several_active_faults(ring: PracticeCluster) -> None:
    before = picture(ring)
    practice_clusters.inject("conf-differs", VICTIM, name=ring.name)
    practice_clusters.inject("conf-refused", VICTIM, name=ring.name)
    practice_clusters.inject("host-firewall", "node1", name=ring.name)
    inside(ring, "node3", "ip address add 192.0.2.1/32 dev eth0")  # a virtual IP, which the power loss must remove
    practice_clusters.inject("node-off", "node3", name=ring.name)
    status = practice_clusters.status(ring.name)
    assert status is not None
    assert status.state is PracticeState.PARTLY
    healed = practice_clusters.heal(name=ring.name)
    assert [item.fault for item in healed] == ["conf-differs", "conf-refused", "host-firewall", "node-off"]
    assert picture(ring) == before
    assert practice_clusters.heal(name=ring.name) == ()


@pytest.mark.parametrize(
    "faults",
    [
        ("already-running", "daemon-frozen", "daemon-hung"),
        ("name-on-loopback", "log-directory-missing", "authkey-differs"),
    ],
    ids=["daemons", "files"],
)
def test_heal_removes_faults_that_doctor_can_fix(ring: PracticeCluster, faults: tuple[str, ...]) -> None:
    """`test_doctor` fixes these faults before it heals them. One fault per node lets three faults share a cluster."""
    before = picture(ring)
    for fault, node in zip(faults, ring.nodes, strict=True):
        practice_clusters.inject(fault, node.name, name=ring.name)
    practice_clusters.heal(name=ring.name)
    wait_for_members(ring, {node.name: 3 for node in ring.nodes})
    assert picture(ring) == before


def test_heal_does_not_overwrite_conf_that_the_user_already_fixed(ring: PracticeCluster) -> None:
    original = inside(ring, VICTIM, f"cat {CONF}")
    practice_clusters.inject("conf-refused", VICTIM, name=ring.name)
    fixed = original.replace("token: 1000", "token: 1001") + "\n"
    inside(ring, VICTIM, f"cat >{CONF}", stdin=fixed)
    practice_clusters.heal(name=ring.name)
    assert inside(ring, VICTIM, f"cat {CONF}") == fixed.strip()
    inside(ring, VICTIM, f"cat >{CONF}; systemctl restart corosync", stdin=original + "\n")
    wait_for_members(ring, {node.name: 3 for node in ring.nodes})


def test_fault_injection_rejects_invalid_requests(ring: PracticeCluster) -> None:
    with pytest.raises(UsageError, match="'gremlins'"):
        practice_clusters.inject("gremlins", VICTIM, name=ring.name)
    with pytest.raises(UsageError, match="'node9'"):
        practice_clusters.inject("host-firewall", "node9", name=ring.name)
    with pytest.raises(RefusedError, match="--links 2"):
        practice_clusters.inject("link-down", VICTIM, name=ring.name)
    practice_clusters.inject("host-firewall", VICTIM, name=ring.name)
    with pytest.raises(RefusedError, match=r"host-firewall .* node2"):
        practice_clusters.inject("host-firewall", VICTIM, name=ring.name)
    practice_clusters.inject("node-off", "node1", name=ring.name)
    with pytest.raises(RefusedError, match=r"majority-lost .* node1"):
        practice_clusters.inject("majority-lost", VICTIM, name=ring.name)


def test_bare_nodes_accept_only_faults_that_need_no_corosync(practice_factory: PracticeFactory) -> None:
    practice = practice_factory(nodes=1)
    with pytest.raises(RefusedError, match=r"daemon-stopped .* corosync .* node1"):
        practice_clusters.inject("daemon-stopped", "node1", name=practice.name)
    practice_clusters.inject("host-firewall", "node1", name=practice.name)
    assert "dport 5405" in inside(practice, "node1", "nft list ruleset")
    assert [item.fault for item in practice_clusters.heal(name=practice.name)] == ["host-firewall"]
    assert inside(practice, "node1", "nft list ruleset") == ""


def test_fault_and_heal_commands_update_status(ring: PracticeCluster) -> None:
    def corotui(*words: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [sys.executable, "-m", "corotui", "practice", *words, "--name", ring.name],
            capture_output=True,
            text=True,
            check=False,
        )

    assert "host-firewall " in corotui("fault", "--list").stdout
    assert corotui("fault", "daemon-stopped", VICTIM).returncode == 0
    status = json.loads(corotui("status", "--json").stdout)
    assert status["faults"] == [{"fault": "daemon-stopped", "node": VICTIM}]
    assert corotui("fault", "daemon-stopped", VICTIM).returncode == 4
    assert corotui("heal").returncode == 0
    assert json.loads(corotui("heal", "--json").stdout)["healed"] == []


def test_practice_down_removes_nftables_tables_of_active_faults(practice_factory: PracticeFactory) -> None:
    practice = practice_factory(nodes=2)
    found = instances.load(practice.name)
    assert found is not None
    practice_clusters.inject("packet-loss", VICTIM, name=practice.name)
    practice_clusters.inject("address-gone", "node1", name=practice.name)
    tables = subprocess.run(["nft", "list", "tables"], capture_output=True, text=True, check=True).stdout
    assert f"{found.table}_packet_loss_node2" in tables
    practice_clusters.down(practice.name)
    tables = subprocess.run(["nft", "list", "tables"], capture_output=True, text=True, check=True).stdout
    assert f"{found.table}_" not in tables
    assert f"{found.table}\n" not in tables
