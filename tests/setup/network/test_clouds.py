"""Findings about the nodes' cloud, before a configuration exists."""

from dataclasses import replace
from ipaddress import ip_network

import pytest

from corotui.cluster.finding import Finding, Severity
from corotui.setup.network.clouds import open_advice, open_command
from corotui.setup.network.findings import findings
from corotui.setup.network.proposals import propose_links
from corotui.stack.facts.model import Cloud, CloudInterface, Interface
from tests.support.facts_builder import facts, interface, ips
from tests.support.networks import build_nodes


def findings_in(cloud: Cloud, eth0: Interface | None = None) -> tuple[Finding, ...]:
    nic = eth0 or interface("eth0", "10.0.0.1/24")
    return findings({"node1": replace(facts("node1", nic, own_name=ips("10.0.0.1")), cloud=cloud)})


@pytest.mark.parametrize(
    ("provider", "name", "is_certain"),
    [
        ("ec2", "EC2", True),
        ("azure", "Azure", True),
        ("google", "Google Cloud", True),
        ("hetzner", "Hetzner Cloud", True),
        ("digitalocean", "DigitalOcean", False),
        ("openstack", "OpenStack", False),
        ("oracle", "Oracle Cloud", False),
        ("alibaba", "Alibaba Cloud", False),
        ("vultr", "Vultr", False),
        ("scaleway", "Scaleway", False),
    ],
)
def test_lack_of_multicast_is_reported_for_cloud_nodes(provider: str, name: str, is_certain: bool) -> None:
    (finding,) = findings_in(Cloud(provider))
    assert (finding.code, finding.severity) == ("cloud-unicast", Severity.INFO)
    assert name in finding.what
    assert "node1" in finding.what
    assert ("broadcast" in finding.what) is is_certain
    assert "knet" in finding.why
    assert not finding.remedies[0].is_automatic


def test_remedy_for_blocked_traffic_on_ec2_lists_the_security_groups() -> None:
    (finding,) = findings_in(Cloud("ec2", "i-1", security_groups=("ring", "ssh")))
    assert "ring and ssh" in finding.remedies[0].manual
    assert "5405" in finding.remedies[0].manual


def test_mtu_above_cloud_limit_is_reported() -> None:
    cloud = Cloud("google", interfaces=(CloudInterface("42:01:0a:80:00:05", mtu=1460),))
    nic = replace(interface("eth0", "10.0.0.1/24"), mac="42:01:0a:80:00:05")
    assert [finding.code for finding in findings_in(cloud, nic)] == ["mtu-above-cloud", "cloud-unicast"]
    assert [finding.code for finding in findings_in(cloud, replace(nic, mtu=1460))] == ["cloud-unicast"]
    assert [finding.code for finding in findings_in(cloud, replace(nic, mac=""))] == ["cloud-unicast"]


def test_secondary_cloud_address_is_not_selected() -> None:
    nodes = build_nodes(2, "eth0 10.0.0.{n}/24", node1=["eth0 10.0.0.100/24 10.0.0.1/24+secondary"])
    cloud = Cloud(
        "ec2", interfaces=(CloudInterface("", addresses=ips("10.0.0.1"), secondary_addresses=ips("10.0.0.100")),)
    )
    (link,) = propose_links({**nodes, "node1": replace(nodes["node1"], cloud=cloud)})
    assert link.addresses()["node1"] == "10.0.0.1"
    assert "cloud" in link.notes[0]


def test_hetzner_command_has_one_option_per_network() -> None:
    """hcloud accepts one network per --source-ips option."""
    line = open_command(Cloud("hetzner"), (5405, 5412), [ip_network("10.0.0.0/24"), ip_network("10.0.1.0/24")])
    assert "--source-ips 10.0.0.0/24 --source-ips 10.0.1.0/24 FIREWALL" in line
    assert "--source-ips NETWORK FIREWALL" in open_command(Cloud("hetzner"), (5405, 5412), [])


def test_advice_without_a_known_command_names_the_firewall_and_the_ports() -> None:
    advice = open_advice(Cloud("oracle"), (5405, 5412), [ip_network("10.0.0.0/24")])
    assert all(word in advice for word in ("security list", "5405 to 5412", "10.0.0.0/24"))
    assert "`" not in advice
