"""Probe real nodes that have Perl but no Python, with and without network faults."""

from collections.abc import Iterator
from dataclasses import replace

import pytest

from corotui.conf.constants import DEFAULT_RELEASE
from corotui.conf.document import parse
from corotui.conf.summary import summarize
from corotui.practice import PracticeCluster
from corotui.setup.network.probe_report import ProbeReport, report_probe
from corotui.setup.network.probing.observations import configured_paths, on_free_ports, proposed_paths
from corotui.setup.network.probing.observe import observe
from corotui.setup.network.probing.transport import KNET, LinkTransport
from corotui.setup.network.proposals import propose_links
from corotui.setup.prerequisites.firewalls import chain_remedy
from corotui.ssh.fanout import Shells
from tests.support.nodes.cli_runner import on_all
from tests.support.nodes.ring_setup import conf_text, form_ring, inside
from tests.support.nodes.shells import facts_of, shells_to

pytestmark = pytest.mark.nodes


@pytest.fixture
def idle(practice: PracticeCluster) -> Iterator[PracticeCluster]:
    """Yield the shared cluster with corosync stopped, and remove test firewall rules afterwards."""
    on_all(practice, "systemctl stop corosync || true")
    yield practice
    on_all(practice, "nft delete table inet tried 2>/dev/null || true")


def block(practice: PracticeCluster, node: str, hook: str, rule: str) -> None:
    inside(
        practice,
        node,
        f"echo 'table inet tried {{ chain c {{ type filter hook {hook} priority 0; {rule}; }}; }}' | nft -f -",
    )


async def probed(practice: PracticeCluster, transport: LinkTransport = KNET) -> ProbeReport:
    async with shells_to(practice) as shells:
        facts = await facts_of(shells)
        usable = [link for link in propose_links(facts) if link.usable]
        (path,) = proposed_paths(usable[:1])
        seen = await observe(Shells(shells), [replace(path, transport=transport)])
        return report_probe(seen, parse(b""), tuple(shells), facts)


async def test_network_probe_verifies_all_pairs_of_nodes_and_cleans_up(idle: PracticeCluster) -> None:
    report = await probed(idle)
    assert report.ok, report.findings
    assert len(report.observations.pairs) == len(idle.nodes) * (len(idle.nodes) - 1)
    assert set(on_all(idle, "ss -Huan 'sport = :5405' | wc -l; pgrep -c perl || true").values()) == {"0\n0"}


async def test_probe_reports_both_causes_of_two_simultaneous_faults(idle: PracticeCluster) -> None:
    """node3 drops incoming packets and node2 drops outgoing packets. node1 must not be blamed."""
    block(idle, "node3", "input", "udp dport 5405 counter drop")
    block(idle, "node2", "output", "udp dport 5405 counter drop")
    report = await probed(idle)
    assert {(cause.node, cause.direction) for cause in report.causes} == {("node3", "in"), ("node2", "out")}


async def test_stateful_firewall_passes_the_probe_for_knet_but_not_for_udpu(idle: PracticeCluster) -> None:
    block(idle, "node3", "input", "ct state established accept; meta l4proto udp drop")
    assert not (await probed(idle)).blockers
    (blocker,) = (await probed(idle, LinkTransport("udpu"))).blockers
    assert (blocker.code, blocker.node, len(blocker.chosen_remedies)) == ("udp-blocked", "node3", 1)


@pytest.mark.parametrize("group", ["239.192.6.32", "255.255.255.255"])
async def test_probe_finds_the_node_without_multicast(idle: PracticeCluster, group: str) -> None:
    block(idle, "node2", "input", f"ip daddr {group} drop")
    (blocker,) = (await probed(idle, LinkTransport("udp", group))).blockers
    assert (blocker.code, blocker.node) == ("multicast-blocked", "node2")


async def test_probe_uses_free_ports_while_corosync_is_running(idle: PracticeCluster) -> None:
    form_ring(idle)
    conf = summarize(conf_text(idle).encode(), DEFAULT_RELEASE)
    async with shells_to(idle) as shells:
        facts = await facts_of(shells)
        seen = await observe(Shells(shells), on_free_ports(configured_paths(conf, facts), facts))
    assert {path.probed_port - path.port for path in seen.paths} == {len(seen.paths)}
    assert seen.pairs
    assert all(pair.arrived and pair.ring_connected for pair in seen.pairs), seen.pairs


@pytest.mark.parametrize(
    ("saved", "is_kept"),
    [("tried_too {\n}", False), ("tried {\n}", False), ("tried {\nchain c {\n}\n}", True)],
)
def test_firewall_fix_gets_above_a_newer_rule_and_leaves_a_file_that_loads(idle, saved, is_kept) -> None:
    block(idle, "node3", "input", "udp dport 5405 drop")
    fix = "\n".join(chain_remedy("node3", "nftables", ("inet", "tried", "c"), (), incoming=True).commands)
    inside(idle, "node3", "mv /etc/nftables.conf /etc/nftables.kept")
    try:
        inside(idle, "node3", "cat >/etc/nftables.conf", stdin=f"flush ruleset\ntable inet {saved}".encode())
        inside(idle, "node3", f"{fix}\nnft insert rule inet tried c udp dport 5405 drop\n{fix}\n{fix}")
        rules = inside(idle, "node3", "nft list chain inet tried c | grep dport").splitlines()
        assert ["accept" in rule for rule in rules] == [True, False, True, False]
        assert ("insert" in inside(idle, "node3", "nft -c -f /etc/nftables.conf && cat /etc/nftables.conf")) is is_kept
    finally:
        inside(idle, "node3", "mv /etc/nftables.kept /etc/nftables.conf; rm -f /etc/nftables.conf.corotui")
