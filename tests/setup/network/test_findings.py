"""Each network finding, tested on both sides of its condition."""

from dataclasses import replace
from typing import Any

from corotui.cluster.finding import Finding, Severity
from corotui.cluster.gaps import FailureKind, QueryGap, ToolFailure, Topic
from corotui.cluster.model import Install
from corotui.setup.network.findings import findings
from corotui.stack.facts.model import Interface, NodeFacts
from corotui.workflow.setup.findings import collect_findings
from corotui.workflow.state import Step
from tests.support.facts_builder import facts, interface, ips


def node(number: int, *extra: Interface, **changes: Any) -> NodeFacts:
    name = f"node{number}"
    base = facts(name, interface("eth0", f"10.0.0.{number}/24"), *extra, own_name=ips(f"10.0.0.{number}"))
    return replace(base, **changes)


def found(*nodes: NodeFacts) -> tuple[Finding, ...]:
    return findings({item.node: item for item in nodes})


def test_unread_addresses_are_not_reported_as_missing() -> None:
    gap = QueryGap("node2", Topic.ADDRESSES, ToolFailure("ip", FailureKind.FAILED, 1))
    nodes = {"node1": node(1), "node2": node(2, interfaces=(), gaps=(gap,))}
    errors = [
        item for item in collect_findings(nodes, Install(), None)[Step.NETWORK] if item.severity is Severity.ERROR
    ]
    assert [(item.code, item.node) for item in errors] == [("addresses-unread", "node2")]


def codes(*nodes: NodeFacts) -> list[str]:
    return [item.code for item in found(*nodes)]


def test_healthy_network_has_no_findings() -> None:
    resolves = {f"node{n}": ips(f"10.0.0.{n}") for n in (1, 2)}
    assert codes(node(1, resolves=resolves), node(2, resolves=resolves)) == []
    assert codes() == []
    assert codes(node(1)) == []


def test_own_name_resolving_to_loopback_is_a_warning() -> None:
    (finding,) = found(node(1), node(2, own_name=ips("127.0.1.1"), fqdn="node2.example.org"))
    assert (finding.code, finding.node, finding.severity) == ("name-on-loopback", "node2", Severity.WARNING)
    assert finding.place == "node2"
    assert "127.0.1.1" in finding.what
    (remedy,) = finding.remedies
    assert remedy.node == "node2"
    assert "10.0.0.2" in remedy.commands[1]
    assert "node2.example.org node2" in remedy.commands[1]


def test_node_name_resolving_to_loopback_is_reported_even_if_it_is_not_the_hostname() -> None:
    looped = node(2, hostname="ip-10-0-0-2", own_name=ips("10.0.0.2"), resolves={"node2": ips("::1")})
    (finding,) = found(node(1), looped)
    assert (finding.code, finding.place) == ("name-on-loopback", "node2")


def test_cloned_hosts_with_same_hostname_each_get_their_own_address() -> None:
    """Debian's installer maps the host name to 127.0.1.1."""
    looped = found(*(node(n, hostname="debian", own_name=ips("127.0.1.1")) for n in (1, 2)))
    assert [(item.code, item.node) for item in looped] == [("name-on-loopback", "node1"), ("name-on-loopback", "node2")]
    assert ["10.0.0.2" in item.remedies[0].commands[1] for item in looped] == [False, True]


def test_similar_names_are_reported_with_code_points() -> None:
    twin = replace(node(2), node="n\u043ede1", hostname="node2")
    (finding,) = [item for item in found(node(1), twin) if item.code == "names-alike"]
    assert finding.severity is Severity.WARNING
    assert all(part in finding.what for part in ("node1", "U+006F", "n\u043ede1", "U+043E"))


def test_similar_hostname_is_reported_unless_only_case_differs() -> None:
    assert "names-alike" in codes(node(1), node(2, hostname="nodel"))
    assert "names-alike" not in codes(node(1, hostname="NODE1"), node(2))


def test_similar_interface_names_are_reported() -> None:
    assert "names-alike" in codes(node(1), node(2, interface("\u0435th0", "10.9.0.2/24")))


def test_host_named_localhost_is_not_reported() -> None:
    assert codes(node(1), node(2, hostname="localhost", own_name=ips("127.0.0.1"))) == []


def test_missing_common_network_is_an_error() -> None:
    apart = [facts(f"n{n}", interface("e", f"10.0.{n}.1/24")) for n in (1, 2)]
    (finding,) = found(*apart)
    assert (finding.code, finding.severity) == ("no-common-network", Severity.ERROR)
    assert codes(apart[0]) == []


def test_nodes_with_addresses_on_the_loopback_interface_need_no_common_network() -> None:
    """For example, BGP may announce them over links that have only fe80:: addresses."""
    routed = {
        f"n{n}": facts(f"n{n}", interfaces=(interface("lo", f"10.255.0.{n}/32"), interface("e", f"fe80::{n}/64")))
        for n in (1, 2)
    }
    assert findings(routed, ("10.255.0.1", "10.255.0.2")) == ()
    named = {node: replace(node_facts, resolves={"db1": ips("10.255.0.1")}) for node, node_facts in routed.items()}
    assert findings(named, ("db1", "10.255.0.2")) == ()
    for used in ((), ("10.255.0.1", "10.0.0.2")):
        assert [item.code for item in findings(routed, used)] == ["no-common-network"]


def test_routed_link_is_reported() -> None:
    zones = [facts(f"n{n}", interface("e", f"10.0.{n}.1/24"), route=f"via 10.0.{n}.9 dev e") for n in (1, 2)]
    assert codes(*zones) == ["link-is-routed"]


def test_duplicate_address_is_reported() -> None:
    assert "address-twice" in codes(node(1), facts("other", interface("eth0", "10.0.0.1/24")))


def test_duplicate_address_is_an_error_only_if_cluster_is_affected() -> None:
    """Every VirtualBox machine has 10.0.2.15 behind its own NAT."""

    def severity(*used: str, duplicate: str = "10.0.2.15/24", with_eth1: bool = True) -> Severity:
        own = [(interface("eth1", f"10.0.0.{n}/24"),) if with_eth1 else () for n in (1, 2)]
        nodes = {f"node{n}": facts(f"node{n}", interface("eth0", duplicate), *own[n - 1]) for n in (1, 2)}
        nodes["node2"] = replace(nodes["node2"], resolves={"db": ips("10.0.2.15")})
        (finding,) = [item for item in findings(nodes, used) if item.code == "address-twice"]
        return finding.severity

    assert severity() is Severity.WARNING
    assert severity("10.0.0.1", "10.0.0.2") is Severity.WARNING
    assert severity("10.0.2.15", "10.0.0.2") is Severity.ERROR
    assert severity("db", "10.0.0.2") is Severity.ERROR
    assert severity(with_eth1=False) is Severity.ERROR
    assert severity(duplicate="10.0.0.100/24") is Severity.ERROR  # in the cluster network


def test_mtu_mismatch_is_reported() -> None:
    jumbo = facts("node2", interface("eth0", "10.0.0.2/24", mtu=9000))
    (finding,) = found(node(1), jumbo)
    assert finding.code == "mtu-differs"
    assert "9000 on node2" in finding.what
    assert "1500" in finding.remedies[0].manual
    assert codes(node(1), facts("node2", interface("eth0", "10.0.0.2/24", mtu=None))) == []


def with_eth1(**fields: Any) -> NodeFacts:
    """Return node2 with a second interface that has these fields."""
    return node(2, replace(interface("eth1", "10.1.0.2/24", up=False), **fields))


def test_disabled_interface_in_shared_network_is_reported() -> None:
    item = node(1, interface("eth1", "10.1.0.1/24"))
    (finding,) = found(item, with_eth1(enabled=False))
    assert (finding.code, finding.node, finding.place) == ("interface-down", "node2", "eth1")
    assert finding.remedies[0].commands == ("ip link set dev eth1 up",)
    assert codes(node(1), with_eth1(enabled=False)) == []


def test_interface_without_carrier_has_no_automatic_remedy() -> None:
    item = node(1, interface("eth1", "10.1.0.1/24"))
    (finding,) = found(item, with_eth1(enabled=True, carrier=False))
    assert (finding.code, finding.node, finding.place) == ("no-carrier", "node2", "eth1")
    assert "10.1.0.0/24" in finding.what
    assert not any(remedy.is_automatic for remedy in finding.remedies)
    assert "cable" in finding.remedies[0].manual
    # There is also no automatic remedy if it is unknown whether the interface is enabled.
    (unknown,) = found(item, with_eth1())
    assert unknown.code == "interface-down"
    assert not unknown.remedies[0].is_automatic


def test_secondary_address_assigned_to_two_nodes_is_reported_including_a_32_bit_prefix() -> None:
    for text in ("10.0.0.100/24", "192.0.2.7/32"):
        both = [
            replace(node(n), interfaces=(interface("eth0", f"10.0.0.{n}/24", text, secondary=True),)) for n in (1, 2)
        ]
        assert codes(*both) == ["address-twice"], text


def test_same_docker_bridge_address_is_not_reported() -> None:
    assert codes(*(node(n, interface("docker0", "172.17.0.1/16", kind="bridge")) for n in (1, 2))) == []


def test_netmask_mismatch_is_reported() -> None:
    narrow = facts("node2", interface("eth0", "10.0.0.2/26"))
    (finding,) = found(node(1), narrow)
    assert finding.code == "masks-differ"
    assert "/24 on node1, /26 on node2" in finding.what
