"""Each code of the network's findings, raised and just not raised."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from corotui.cluster.finding import Finding, Severity
from corotui.facts.model import Interface, NodeFacts
from corotui.network.findings import findings
from tests.support.facts_builder import facts, interface, ips


def node(number: int, *extra: Interface, **changes: Any) -> NodeFacts:
    name = f"node{number}"
    made = facts(name, interface("eth0", f"10.0.0.{number}/24"), *extra, own_name=ips(f"10.0.0.{number}"))
    return replace(made, **changes)


def found(*nodes: NodeFacts) -> tuple[Finding, ...]:
    return findings({one.node: one for one in nodes})


def codes(*nodes: NodeFacts) -> list[str]:
    return [one.code for one in found(*nodes)]


def test_a_healthy_network() -> None:
    knows = {f"node{n}": ips(f"10.0.0.{n}") for n in (1, 2)}
    assert codes(node(1, resolves=knows), node(2, resolves=knows)) == []
    assert codes() == []
    assert codes(node(1)) == []


def test_the_own_name_on_loopback() -> None:
    (finding,) = found(node(1), node(2, own_name=ips("127.0.1.1"), fqdn="node2.example.org"))
    assert (finding.code, finding.node, finding.severity) == ("name-on-loopback", "node2", Severity.WARNING)
    assert finding.what == "On node2: node2 means 127.0.1.1, which is loopback."
    (remedy,) = finding.remedies
    assert remedy.node == "node2"
    assert "10.0.0.2" in remedy.commands[1]
    assert "node2.example.org node2" in remedy.commands[1]


def test_the_name_in_the_cluster_on_loopback_though_the_host_is_called_otherwise() -> None:
    looped = node(2, hostname="ip-10-0-0-2", own_name=ips("10.0.0.2"), resolves={"node2": ips("::1")})
    (finding,) = found(node(1), looped)
    assert (finding.code, finding.place) == ("name-on-loopback", "node2")


def test_copied_machines_with_one_host_name_get_their_own_addresses() -> None:
    """Debian's installer writes the host name beside 127.0.1.1."""
    looped = found(*(node(n, hostname="debian", own_name=ips("127.0.1.1")) for n in (1, 2)))
    assert [(one.code, one.node) for one in looped] == [("name-on-loopback", "node1"), ("name-on-loopback", "node2")]
    assert ["10.0.0.2" in one.remedies[0].commands[1] for one in looped] == [False, True]


def test_names_that_look_alike_are_named_with_their_code_points() -> None:
    twin = replace(node(2), node="n\u043ede1", hostname="node2")
    (finding,) = [one for one in found(node(1), twin) if one.code == "names-alike"]
    assert finding.severity is Severity.WARNING
    assert finding.what == (
        "Names of nodes look alike and are not the same: node1 (with U+006F), n\u043ede1 (with U+043E)."
    )


def test_a_host_name_that_passes_for_another_node_and_one_with_capitals() -> None:
    assert "names-alike" in codes(node(1), node(2, hostname="nodel"))
    assert "names-alike" not in codes(node(1, hostname="NODE1"), node(2))


def test_interfaces_of_two_nodes_that_look_alike() -> None:
    assert "names-alike" in codes(node(1), node(2, interface("\u0435th0", "10.9.0.2/24")))


def test_a_host_called_localhost_is_left_alone() -> None:
    assert codes(node(1), node(2, hostname="localhost", own_name=ips("127.0.0.1"))) == []


def test_no_common_network() -> None:
    apart = [facts(f"n{n}", interface("e", f"10.0.{n}.1/24")) for n in (1, 2)]
    (finding,) = found(*apart)
    assert (finding.code, finding.severity) == ("no-common-network", Severity.ERROR)
    assert codes(apart[0]) == []


def test_no_common_network_is_needed_by_a_ring_whose_addresses_are_on_lo() -> None:
    """As where BGP tells them over links that have no address but fe80::."""
    routed = {
        f"n{n}": facts(f"n{n}", interfaces=(interface("lo", f"10.255.0.{n}/32"), interface("e", f"fe80::{n}/64")))
        for n in (1, 2)
    }
    assert findings(routed, ("10.255.0.1", "10.255.0.2")) == ()
    named = {node: replace(each, resolves={"db1": ips("10.255.0.1")}) for node, each in routed.items()}
    assert findings(named, ("db1", "10.255.0.2")) == ()
    for used in ((), ("10.255.0.1", "10.0.0.2")):
        assert [one.code for one in findings(routed, used)] == ["no-common-network"]


def test_a_routed_link_is_reported() -> None:
    zones = [facts(f"n{n}", interface("e", f"10.0.{n}.1/24"), route=f"via 10.0.{n}.9 dev e") for n in (1, 2)]
    assert codes(*zones) == ["link-is-routed"]


def test_the_same_address_twice() -> None:
    assert "address-twice" in codes(node(1), facts("other", interface("eth0", "10.0.0.1/24")))


def test_an_address_twice_is_an_error_only_where_the_ring_suffers() -> None:
    """Each machine of VirtualBox has 10.0.2.15 behind a NAT of its own."""

    def severity(*used: str, twice: str = "10.0.2.15/24", beside: bool = True) -> Severity:
        own = [(interface("eth1", f"10.0.0.{n}/24"),) if beside else () for n in (1, 2)]
        nodes = {f"node{n}": facts(f"node{n}", interface("eth0", twice), *own[n - 1]) for n in (1, 2)}
        nodes["node2"] = replace(nodes["node2"], resolves={"db": ips("10.0.2.15")})
        (finding,) = [one for one in findings(nodes, used) if one.code == "address-twice"]
        return finding.severity

    assert severity() is Severity.WARNING
    assert severity("10.0.0.1", "10.0.0.2") is Severity.WARNING
    assert severity("10.0.2.15", "10.0.0.2") is Severity.ERROR
    assert severity("db", "10.0.0.2") is Severity.ERROR
    assert severity(beside=False) is Severity.ERROR
    assert severity(twice="10.0.0.100/24") is Severity.ERROR  # in the network of the ring


def test_mtu_that_differs() -> None:
    jumbo = facts("node2", interface("eth0", "10.0.0.2/24", mtu=9000))
    (finding,) = found(node(1), jumbo)
    assert finding.code == "mtu-differs"
    assert "9000 on node2" in finding.what
    assert "1500" in finding.remedies[0].manual
    assert codes(node(1), facts("node2", interface("eth0", "10.0.0.2/24", mtu=None))) == []


def beside(**fields: Any) -> NodeFacts:
    """node2 with a second interface, changed."""
    return node(2, replace(interface("eth1", "10.1.0.2/24", up=False), **fields))


def test_an_interface_that_is_switched_off_in_a_network_all_others_have() -> None:
    one = node(1, interface("eth1", "10.1.0.1/24"))
    (finding,) = found(one, beside(enabled=False))
    assert (finding.code, finding.node, finding.place) == ("interface-down", "node2", "eth1")
    assert finding.remedies[0].commands == ("ip link set dev eth1 up",)
    assert codes(node(1), beside(enabled=False)) == []


def test_an_interface_without_carrier_is_not_switched_on() -> None:
    one = node(1, interface("eth1", "10.1.0.1/24"))
    (finding,) = found(one, beside(enabled=True, carrier=False))
    assert (finding.code, finding.node, finding.place) == ("no-carrier", "node2", "eth1")
    assert finding.what == "eth1 of node2 has no carrier; 10.1.0.0/24 cannot be a link."
    assert not any(remedy.is_automatic for remedy in finding.remedies)
    assert "cable" in finding.remedies[0].manual
    # Where a node does not say whether it is switched on, it is not switched on either.
    (unknown,) = found(one, beside())
    assert unknown.code == "interface-down"
    assert not unknown.remedies[0].is_automatic


def test_an_address_twice_as_secondary_or_single_address() -> None:
    for text in ("10.0.0.100/24", "192.0.2.7/32"):
        both = [
            replace(node(n), interfaces=(interface("eth0", f"10.0.0.{n}/24", text, secondary=True),)) for n in (1, 2)
        ]
        assert codes(*both) == ["address-twice"], text


def test_the_same_docker_bridge_everywhere_is_no_fault() -> None:
    assert codes(*(node(n, interface("docker0", "172.17.0.1/16", kind="bridge")) for n in (1, 2))) == []


def test_masks_that_differ() -> None:
    narrow = facts("node2", interface("eth0", "10.0.0.2/26"))
    (finding,) = found(node(1), narrow)
    assert finding.code == "masks-differ"
    assert "/24 on node1, /26 on node2" in finding.what
