"""Probe findings: their severity, the component at fault and the remedy commands."""

from collections.abc import Sequence
from dataclasses import replace

import pytest

from corotui.cluster.finding import Finding, Severity
from corotui.conf.document import parse
from corotui.setup.network.probe_report import ProbeReport, report_probe
from corotui.setup.network.probing.observations import EndState, Observations, QnetdServer
from corotui.stack.facts.model import Cloud, Firewall, NodeFacts
from corotui.views.layout import RenderContext, plain_text
from corotui.views.network import render_probe
from tests.support.facts_builder import facts
from tests.support.simulated_probe import SimulatedFault, between, into, simulate


def report(seen: Observations, conf: bytes = b"", node_facts: dict[str, NodeFacts] | None = None) -> ProbeReport:
    return report_probe(seen, parse(conf), [end.node for end in seen.paths[0].ends], node_facts or {})


def only(findings: Sequence[Finding]) -> Finding:
    (finding,) = findings
    return finding


def test_healthy_network_has_one_summary_per_link_and_no_faults() -> None:
    found = report(simulate(3, links=2))
    assert found.ok
    assert found.summaries[0] == "UDP 5405 passes between all 6 pairs, 0.20 ms"
    assert {finding.severity for finding in found.findings} == {Severity.OK}


def test_wrong_source_address_is_traced_to_the_affected_peer_and_to_nat() -> None:
    seen = simulate(3, [SimulatedFault(frozenset({1}), frozenset({3}), source="10.77.0.130")])
    advice = only(report(seen).findings).remedies[0].manual
    assert f"ip route get {seen.paths[0].ends[2].address}`" in advice
    assert "masquerade" in advice


def test_blocked_link_is_only_a_warning_if_another_link_works() -> None:
    alone = only(report(simulate(4, between({1, 2}, {3, 4}))).findings)
    assert (alone.severity, alone.code) == (Severity.ERROR, "udp-blocked")
    second = [replace(fault, links=(1,)) for fault in between({1, 2}, {3, 4})]
    redundant = only(report(simulate(4, second, links=2)).findings)
    assert redundant.severity is Severity.WARNING
    assert "link 0" in redundant.why


@pytest.mark.parametrize(
    ("fault", "severity", "words"),
    [
        (SimulatedFault(drops=0.01), Severity.WARNING, "retransmit"),
        (SimulatedFault(drops=0.3), Severity.ERROR, "idle"),
        (SimulatedFault(drops=0.8), Severity.ERROR, "rarely"),
        (SimulatedFault(delay=50), Severity.INFO, "3650 ms"),
        (SimulatedFault(delay=250), Severity.WARNING, "`token: "),
        (SimulatedFault(delay=1200), Severity.ERROR, "cannot form"),
    ],
)
def test_severity_of_loss_and_delay_depends_on_token_timing(
    fault: SimulatedFault, severity: Severity, words: str
) -> None:
    finding = only(report(simulate(3, [fault])).findings)
    assert finding.severity is severity
    assert words in finding.why


def test_loss_that_cannot_cause_token_timeout_is_a_warning() -> None:
    many = b"totem {\n  version: 2\n  token_retransmits_before_loss_const: 200\n}\n"
    finding = only(report(simulate(3, [SimulatedFault(drops=0.01)]), many).findings)
    assert finding.severity is Severity.WARNING


def test_report_is_ok_only_if_every_pair_was_verified() -> None:
    found = report(simulate(2, states={2: EndState.LATE}))
    assert not found.ok
    assert not [finding for finding in found.findings if finding.severity is Severity.OK]
    partly = report(simulate(3, states={3: EndState.LATE}))
    assert not partly.ok
    assert "2 of 6" in partly.summaries[0]


def test_tcpdump_hint_uses_probed_port() -> None:
    seen = simulate(3, into(2))
    moved = replace(seen, paths=tuple(replace(path, probed_port=5406) for path in seen.paths))
    blocked = next(finding for finding in report(moved).findings if finding.code == "udp-blocked")
    assert "udp port 5406" in blocked.remedies[-1].manual


def test_node_pair_with_unknown_maximum_packet_size_is_not_shown_as_faulty() -> None:
    seen = simulate(2)
    counted = replace(seen, pairs=tuple(replace(pair, largest=None) for pair in seen.pairs))
    shown = plain_text(render_probe(report(counted).observations, RenderContext(80, 0.0)))
    assert "●" in shown
    assert "◐" not in shown


def test_configured_token_timeout_is_used() -> None:
    slow = simulate(3, [SimulatedFault(delay=1200)])
    long_token = b"totem {\n  version: 2\n  token: 30000\n}\n"
    assert only(report(slow, long_token).findings).severity is Severity.INFO


NFT = """table {family} {table} {{
chain {chain} {{
type filter hook input priority 0; policy accept;
udp dport 5405 drop
}}
}}"""


@pytest.mark.parametrize(
    ("tool", "rules", "front_end", "command"),
    [
        ("nftables", NFT.format(family="inet", table="filter", chain="c"), "", "nft 'insert rule inet filter c"),
        ("iptables", "*filter\n:INPUT ACCEPT [0:0]\n-A INPUT -p udp -j DROP\nCOMMIT", "", "iptables -I INPUT"),
        (
            "nftables",
            NFT.format(family="inet", table="firewalld", chain="filter_IN_public"),
            "firewalld",
            "firewall-cmd --zone=public --add-service=high-availability",
        ),
        ("nftables", NFT.format(family="ip", table="filter", chain="INPUT"), "ufw", "ufw allow proto udp"),
    ],
)
def test_firewall_remedy_uses_the_tool_that_manages_the_firewall(
    tool: str, rules: str, front_end: str, command: str
) -> None:
    firewalls = (Firewall(tool, True, rules), *([Firewall(front_end, True)] if front_end else []))
    finding = only(report(simulate(3, into(2)), node_facts={"node2": facts("node2", firewalls=firewalls)}).findings)
    (remedy,) = finding.remedies
    assert remedy.node == finding.node == "node2"
    assert any(command in line for line in remedy.commands), remedy.commands
    assert "undo" in remedy.to_json()["consequence"]
    assert f"{tool} chain" in finding.why


@pytest.mark.parametrize(
    ("provider", "command"),
    [
        ("ec2", "aws ec2 authorize-security-group-ingress --group-id sg-1 --protocol udp --port 5405-5412"),
        ("azure", "az network nsg rule create"),
        ("google", "--allow=udp:5405-5412"),
        ("openstack", "--dst-port 5405:5412 --remote-group sg-1 sg-1"),
        ("hetzner", "hcloud firewall add-rule"),
        ("digitalocean", "protocol:udp,ports:5405-5412,address:10.0.0."),
    ],
)
def test_cloud_firewall_command_is_a_manual_remedy(provider: str, command: str) -> None:
    cloud = Cloud(provider, security_groups=("sg-1",))
    found = {f"node{n}": facts(f"node{n}", cloud=cloud) for n in (1, 2, 3)}
    finding = only(report(simulate(3, [SimulatedFault(drops=1.0)]), node_facts=found).findings)
    assert command in finding.remedies[0].manual
    assert not any(remedy.is_automatic for remedy in finding.remedies)


def test_node_that_starts_the_probe_too_late_is_reported_as_untested() -> None:
    finding = only(report(simulate(3, states={2: EndState.LATE})).findings[:1] or ())
    assert (finding.severity, finding.node) == (Severity.INFO, "node2")
    assert finding.code == "udp-unproven"
    assert "ready" in finding.what


def test_unreachable_qnetd_is_reported() -> None:
    seen = replace(simulate(2), qnetd=QnetdServer("qnetd", 5403), qnetd_errors={"node2": "no response"})
    finding = next(finding for finding in report(seen).findings if finding.code == "qnetd-unreached")
    assert (finding.node, finding.place) == ("node2", "qnetd")
    assert "5403" in finding.what
    assert "no response" in finding.what
