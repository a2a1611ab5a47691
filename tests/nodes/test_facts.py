"""Gather facts from real nodes, and verify that each finding disappears after its remedy runs."""

from collections.abc import Iterator

import pytest

from corotui.cluster.finding import Severity
from corotui.cluster.model import Install
from corotui.conf.constants import BASE_PORT
from corotui.practice import PracticeCluster
from corotui.setup.network.findings import findings as network_findings
from corotui.setup.network.proposals import propose_links
from corotui.setup.prerequisites import checks as prerequisites
from corotui.setup.prerequisites import firewalls
from corotui.setup.prerequisites.corosync import is_installed
from tests.support.nodes.cli_runner import on_all
from tests.support.nodes.practice_factory import PracticeFactory
from tests.support.nodes.ring_setup import form_ring, inside
from tests.support.nodes.shells import facts_of, run_remedies_twice, shells_to

pytestmark = pytest.mark.nodes

SAVE_HOSTS = "cp -p /etc/hosts /run/hosts.kept"
RESTORE = (
    "cat /run/hosts.kept >/etc/hosts; rm -f /run/hosts.kept /etc/hosts.corotui; nft delete table inet tried || true"
)


STATEFUL = """type filter hook input priority 0; policy drop; ct state established,related accept; iif lo accept;
tcp dport 22 accept"""


@pytest.fixture
def restored(practice: PracticeCluster) -> Iterator[PracticeCluster]:
    """Yield the shared cluster, and restore /etc/hosts and the firewall afterwards."""
    on_all(practice, SAVE_HOSTS)
    yield practice
    on_all(practice, RESTORE)


async def test_facts_gathered_from_real_nodes_are_correct(practice: PracticeCluster) -> None:
    async with shells_to(practice) as shells:
        facts = await facts_of(shells)
    for node in practice.nodes:
        node_facts = facts[node.name]
        assert node_facts.hostname == node.name
        assert (node_facts.os.family, node_facts.service_manager, node_facts.root) == ("debian", "systemd", True)
        assert node_facts.user == node.user
        assert node_facts.corosync.version.startswith("3.")
        assert [str(answer) for answer in node_facts.own_name] == [node.host]
        assert {name: str(answers[0]) for name, answers in node_facts.resolves.items()} == {
            other.name: other.host for other in practice.nodes
        }
        assert {str(address.ip) for _, address in node_facts.routable_addresses()} == set(node.addresses)
        assert node_facts.not_understood == {}
    (link,) = propose_links(facts)
    assert link.recommended
    assert dict(link.addresses()) == {node.name: node.host for node in practice.nodes}
    assert network_findings(facts) == ()


async def test_running_cluster_is_reported_without_port_conflict(practice: PracticeCluster) -> None:
    form_ring(practice)
    async with shells_to(practice) as shells:
        facts = await facts_of(shells)
    assert all(node_facts.corosync.running == 1 and not node_facts.corosync.sample for node_facts in facts.values())
    assert (
        len({node_facts.corosync.authkey.sha256 for node_facts in facts.values() if node_facts.corosync.authkey}) == 1
    )
    codes = [found.code for found in prerequisites.findings(facts, Install())]
    assert codes.count("corosync-running") == len(practice.nodes)
    assert "port-in-use" not in codes


async def test_node_name_that_resolves_to_loopback_is_found_and_fixed(restored: PracticeCluster) -> None:
    inside(
        restored, "node2", "sed -i '/node2/d' /etc/hosts; printf '127.0.1.1 node2.example.org node2\\n' >>/etc/hosts"
    )
    async with shells_to(restored) as shells:
        found = network_findings(await facts_of(shells))
        assert [(finding.code, finding.node) for finding in found] == [("name-on-loopback", "node2")]
        await run_remedies_twice(shells, found)
        assert network_findings(await facts_of(shells)) == ()
    address = restored.node("node2").host
    assert inside(restored, "node2", "getent ahosts node2").split()[0] == address
    assert inside(restored, "node2", "grep -c node2 /etc/hosts") == "1"


async def test_unresolved_name_is_found_and_fixed(restored: PracticeCluster) -> None:
    inside(restored, "node1", "sed -i '/node3/d' /etc/hosts")
    async with shells_to(restored) as shells:
        found = network_findings(await facts_of(shells))
        assert [(finding.code, finding.node, finding.place) for finding in found] == [
            ("name-unresolved", "node1", "node3")
        ]
        await run_remedies_twice(shells, found)
        assert network_findings(await facts_of(shells)) == ()


@pytest.mark.parametrize(
    ("rules", "severity"),
    [
        ("type filter hook input priority 0; udp dport 5405 counter drop", Severity.ERROR),
        ("type filter hook output priority 0; udp dport 5405 drop", Severity.ERROR),
        (STATEFUL, Severity.WARNING),
    ],
)
async def test_blocking_host_firewall_is_found_and_fixed(
    restored: PracticeCluster, rules: str, severity: Severity
) -> None:
    inside(restored, "node3", f"echo 'table inet tried {{ chain c {{ {rules}; }}; }}' | nft -f -")
    async with shells_to(restored) as shells:
        facts = await facts_of(shells)
        found = list(firewalls.findings(facts, (BASE_PORT,), ""))
        assert [(finding.node, finding.severity) for finding in found] == [("node3", severity)]
        await run_remedies_twice(shells, found)
        after = list(firewalls.findings(await facts_of(shells), (BASE_PORT,), ""))
    assert after == []
    assert inside(restored, "node3", "nft list ruleset").count("corotui ring") == 1


async def test_corosync_is_installed_on_bare_nodes_and_stays_stopped(practice_factory: PracticeFactory) -> None:
    bare = practice_factory(nodes=2)
    async with shells_to(bare) as shells:
        facts = await facts_of(shells)
        assert not any(map(is_installed, facts.values()))
        found = prerequisites.findings(facts, Install())
        missing = [finding for finding in found if finding.code == "corosync-missing"]
        assert [finding.node for finding in missing] == ["node1", "node2"]
        assert all(finding.severity is Severity.ERROR for finding in missing)
        await run_remedies_twice(shells, missing)
        facts = await facts_of(shells)
    for node_facts in facts.values():
        assert is_installed(node_facts)
        assert node_facts.corosync.running == 0
        assert node_facts.corosync.sample
        assert node_facts.corosync.service.active == "inactive"
    assert not [finding for finding in prerequisites.findings(facts, Install()) if finding.severity is Severity.ERROR]
    # The installation must not leave a mask that would prevent the rollout from starting corosync.
    assert set(
        on_all(bare, "ls /run/systemd/system /etc/systemd/system | grep -c corosync.service || true").values()
    ) == {"0"}
