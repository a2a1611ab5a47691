"""Link proposals, their order and their reasons, for a table of networks.

An expected row is `NETWORK MARK WORDS`. The mark is 0 or 1 for a recommended link, + for a usable link and - for an
unusable link. The words must appear in the link's reason or notes; " ... " matches any text.
"""

import re
from collections.abc import Mapping
from dataclasses import replace
from ipaddress import ip_address, ip_interface
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.setup.network.model import LinkProposal
from corotui.setup.network.proposals import MAX_ADDRESSES, bound_address, propose_links
from corotui.stack.facts.addresses import parse_interfaces
from corotui.stack.facts.machine import parse_routes
from corotui.stack.facts.model import Interface, NodeFacts
from tests.support.facts_builder import facts, interface
from tests.support.networks import build_nodes

FIXTURES = Path(__file__).parents[2] / "fixtures" / "facts"


def recorded(count: int) -> dict[str, NodeFacts]:
    """Return nodes with the recorded nested interfaces of a real node. Addresses end in the node number."""
    interfaces = (FIXTURES / "nested-ip-iproute2-6.1.txt").read_text()
    routes = (FIXTURES / "nested-routes.txt").read_text()
    generated = {}
    for n in range(1, count + 1):
        text = interfaces
        for network in ("10.0.0", "10.1.0", "10.5.0"):
            text = text.replace(f"{network}.1/", f"{network}.{n}/")
        text = text.replace("fd00::1/", f"fd00::{n}/")
        for movable in ("10.0.0.100", "10.0.0.200", "10.0.0.77"):
            text = text.replace(movable, f"{movable}" if n == 1 else f"{movable[:-1]}{n}")
        found, unparsed = parse_interfaces(text)
        assert unparsed == ""
        known = parse_routes(routes)
        generated[f"node{n}"] = facts(f"node{n}", interfaces=found, routes=known)
    return generated


def with_corosync(version: str, nodes: Mapping[str, NodeFacts]) -> dict[str, NodeFacts]:
    """Return the nodes with a different corosync version."""
    return {name: replace(node, corosync=replace(node.corosync, version=version)) for name, node in nodes.items()}


DEFAULT = "eth0 10.0.0.{n}/24 gw=10.0.0.254"
NETWORKS: dict[str, tuple[Mapping[str, NodeFacts], list[str]]] = {
    "one network": (build_nodes(3, DEFAULT), ["10.0.0.0/24 0 carries the default route"]),
    "dedicated before the default route": (
        build_nodes(3, DEFAULT, "eth1 10.9.0.{n}/24"),
        ["10.9.0.0/24 0 dedicated", "10.0.0.0/24 1 different interfaces ... 10.9.0.0/24"],
    ),
    "fast before slow": (
        build_nodes(
            3, "eth0 10.0.0.{n}/24 gw=dev speed=1000", "a 10.1.0.{n}/24 speed=1000", "b 10.2.0.{n}/24 speed=25000"
        ),
        ["10.2.0.0/24 0 25 Gbit/s", "10.1.0.0/24 1 1 Gbit/s", "10.0.0.0/24 + 2 links"],
    ),
    "slowest node determines the speed": (
        build_nodes(
            2,
            "a 10.1.0.{n}/24 speed=10000",
            "b 10.2.0.{n}/24 speed=2500",
            node2=["a 10.1.0.2/24 speed=1000", "b 10.2.0.2/24 speed=2500"],
        ),
        ["10.2.0.0/24 0 2.5 Gbit/s", "10.1.0.0/24 1 1 Gbit/s on the slowest node"],
    ),
    "gateway's subnet wins on the default NIC": (
        build_nodes(3, "eth0 10.0.0.{n}/24 192.168.7.{n}/24 gw=192.168.7.254"),
        ["192.168.7.0/24 0 carries the default route", "10.0.0.0/24 + same interface ... 192.168.7.0/24 ... eth0"],
    ),
    "a subnet of the default NIC without the gateway": (
        build_nodes(3, "eth0 10.0.0.{n}/24 gw=192.168.7.254"),
        ["10.0.0.0/24 0 on the interface of the default route"],
    ),
    "default route with the lower metric": (
        build_nodes(3, "eth0 10.0.0.{n}/24 gw=10.0.0.254 metric=200", "eth1 10.1.0.{n}/24 gw=10.1.0.254 metric=100"),
        ["10.0.0.0/24 0 dedicated", "10.1.0.0/24 1 carries the default route"],
    ),
    "a bridge without ports": (
        build_nodes(3, DEFAULT, "br0 10.5.0.{n}/24 kind=bridge"),
        ["10.0.0.0/24 0 carries", "10.5.0.0/24 - internal ... bridge"],
    ),
    "a bridge whose ports are guests only": (
        build_nodes(3, DEFAULT, "br0 10.5.0.{n}/24 kind=bridge", "vnet0 kind=tun in=br0"),
        ["10.0.0.0/24 0 carries", "10.5.0.0/24 - internal"],
    ),
    "a bridge with a NIC": (
        build_nodes(3, DEFAULT, "br0 10.5.0.{n}/24 kind=bridge", "eth1 in=br0"),
        ["10.5.0.0/24 0 dedicated", "10.0.0.0/24 1 carries"],
    ),
    "vxlan over the NIC": (
        build_nodes(3, DEFAULT, "vx0 10.5.0.{n}/24 kind=vxlan over=eth0 mtu=1450"),
        ["10.0.0.0/24 0 carries", "10.5.0.0/24 + same interface ... 10.0.0.0/24 ... eth0 on node1, node2 and node3"],
    ),
    "wireguard over the default route": (
        build_nodes(3, DEFAULT, "wg0 10.5.0.{n}/24 kind=wireguard mtu=1420"),
        ["10.0.0.0/24 0 carries", "10.5.0.0/24 + same interface ... 10.0.0.0/24"],
    ),
    "a tunnel from an address of a dedicated NIC": (
        build_nodes(3, DEFAULT, "eth1 10.9.0.{n}/24", "gre1 10.5.0.{n}/24 kind=gre src=10.9.0.{n}"),
        ["10.9.0.0/24 0 dedicated", "10.0.0.0/24 1 carries", "10.5.0.0/24 + same interface ... 10.9.0.0/24 ... eth1"],
    ),
    "only a tunnel is common": (
        build_nodes(
            2,
            node1=["eth0 10.0.1.5/24 gw=10.0.1.254", "wg0 10.5.0.1/24 kind=wireguard mtu=1420"],
            node2=["eth0 10.0.2.5/24 gw=10.0.2.254", "wg0 10.5.0.2/24 kind=wireguard mtu=1420"],
        ),
        ["10.5.0.0/24 0 tunnel", "10.0.1.0/24 - node2", "10.0.2.0/24 - node1"],
    ),
    "dummy": (
        build_nodes(3, DEFAULT, "dummy0 10.5.0.{n}/24 kind=dummy"),
        ["10.0.0.0/24 0 carries", "10.5.0.0/24 - internal ... dummy"],
    ),
    "a bridge over the NIC and a VLAN of it": (
        build_nodes(
            3, "br0 10.0.0.{n}/24 kind=bridge gw=10.0.0.254", "eth0 in=br0", "eth0.7 10.7.0.{n}/24 kind=vlan over=eth0"
        ),
        ["10.0.0.0/24 0 carries", "10.7.0.0/24 + same interface ... 10.0.0.0/24 ... eth0 on node1"],
    ),
    "a VLAN of another NIC": (
        build_nodes(3, DEFAULT, "eth1", "eth1.7 10.7.0.{n}/24 kind=vlan over=eth1"),
        ["10.7.0.0/24 0 dedicated", "10.0.0.0/24 1 carries"],
    ),
    "macvlan over a veth with a constant reported speed": (
        build_nodes(
            2, "eth0 10.9.0.{n}/24 kind=veth gw=10.9.0.254", "mv0 10.7.0.{n}/24 kind=macvlan over=eth0 speed=10000"
        ),
        ["10.9.0.0/24 0 carries", "10.7.0.0/24 + same interface ... 10.9.0.0/24"],
    ),
    "a bond and a VLAN of it": (
        build_nodes(
            3,
            "e1 in=bond0 speed=10000",
            "e2 in=bond0 speed=10000",
            "bond0 10.0.0.{n}/24 kind=bond gw=10.0.0.254 speed=20000",
            "bond0.7 10.7.0.{n}/24 kind=vlan over=bond0 speed=20000",
        ),
        ["10.0.0.0/24 0 20 Gbit/s", "10.7.0.0/24 + e1 on node1, node2 and node3, e2 on node1"],
    ),
    "shared NIC on one node only": (
        build_nodes(
            3,
            DEFAULT,
            "eth1 10.1.0.{n}/24",
            node3=["eth0 10.0.0.3/24 gw=10.0.0.254", "eth0.9 10.1.0.3/24 kind=vlan over=eth0"],
        ),
        [
            "10.1.0.0/24 0 on the interface of the default route of node3",
            "10.0.0.0/24 + same interface ... 10.1.0.0/24 ... eth0 on node3",
        ],
    ),
    "Open vSwitch": (
        build_nodes(
            2,
            DEFAULT,
            "eth1 in=ovs-system",
            "ovs-system kind=openvswitch off",
            "br-ex 10.5.0.{n}/24 kind=openvswitch",
        ),
        ["10.5.0.0/24 0 dedicated", "10.0.0.0/24 1 carries"],
    ),
    "docker with the same address on all nodes": (
        build_nodes(3, DEFAULT, "docker0 172.17.0.1/16 kind=bridge"),
        ["10.0.0.0/24 0 carries", "172.17.0.0/16 - internal ... docker bridge"],
    ),
    "libvirt without a carrier": (
        build_nodes(3, DEFAULT, "virbr0 192.168.122.1/24 kind=bridge nocarrier"),
        ["10.0.0.0/24 0 carries", "192.168.122.0/24 - internal ... libvirt bridge"],
    ),
    "an LXD bridge that has a NIC": (
        build_nodes(3, DEFAULT, "lxdbr0 10.5.0.{n}/24 kind=bridge", "eth1 in=lxdbr0"),
        ["10.5.0.0/24 0 dedicated", "10.0.0.0/24 1 carries"],
    ),
    "Kubernetes services": (
        build_nodes(2, DEFAULT, "kube-ipvs0 10.96.0.1/32 10.96.0.10/32 kind=dummy", "cni0 10.244.{n}.1/24 kind=bridge"),
        ["10.0.0.0/24 0 carries", "10.244.1.0/24 - Kubernetes interface", "10.244.2.0/24 - Kubernetes interface"],
    ),
    "virtual IP marked as secondary": (
        build_nodes(2, DEFAULT, node1=["eth0 10.0.0.1/24 10.0.0.100/24+secondary gw=10.0.0.254"]),
        ["10.0.0.0/24 0 10.0.0.1 ... skipping 10.0.0.100 ... secondary"],
    ),
    "virtual IP listed first, detected by name resolution": (
        build_nodes(2, DEFAULT, node1=["eth0 10.0.0.100/24 10.0.0.1/24+secondary gw=10.0.0.254", "name 10.0.0.1"]),
        ["10.0.0.0/24 0 10.0.0.1 ... skipping 10.0.0.100 ... resolve"],
    ),
    "virtual IP listed first, detected by DHCP": (
        build_nodes(2, DEFAULT, node1=["eth0 10.0.0.100/24 10.0.0.1/24+secondary+dynamic gw=10.0.0.254"]),
        ["10.0.0.0/24 0 10.0.0.1 ... skipping 10.0.0.100 ... DHCP"],
    ),
    "virtual IP listed first, detected by its label": (
        build_nodes(2, DEFAULT, node1=["eth0 10.0.0.100/24+label 10.0.0.1/24+secondary gw=10.0.0.254"]),
        ["10.0.0.0/24 0 10.0.0.1 ... skipping 10.0.0.100 ... eth0:vip"],
    ),
    "routed virtual IP": (
        build_nodes(2, DEFAULT, node1=["eth0 192.0.2.7/32 10.0.0.1/24 gw=10.0.0.254"]),
        ["10.0.0.0/24 0 carries the default route"],
    ),
    "virtual IP on two nodes": (
        build_nodes(2, "eth0 10.0.0.100/24 10.0.0.{n}/24+secondary gw=10.0.0.254"),
        ["10.0.0.0/24 0 10.0.0.1 ... skipping 10.0.0.100 ... another node"],
    ),
    "static and autoconfigured IPv6 addresses": (
        build_nodes(2, "eth0 fd00::a{n}/64+dynamic fd00::{n}/64 fd00::b{n}/64+dynamic+secondary"),
        ["fd00::/64 0 fd00::1 for node1"],
    ),
    "the same address on two nodes": (
        build_nodes(2, "eth0 10.0.0.1/24"),
        ["10.0.0.0/24 - node1 and node2 have the same address 10.0.0.1"],
    ),
    "different netmasks, all nodes in the smaller subnet": (
        build_nodes(3, DEFAULT, node2=["eth0 10.0.0.2/26 gw=10.0.0.254"]),
        ["10.0.0.0/24 0 netmasks ... /24 on node1 and node3, /26 on node2"],
    ),
    "different netmasks, one node outside the smaller subnet": (
        build_nodes(2, node1=["eth0 10.0.0.200/24"], node2=["eth0 10.0.0.2/26"]),
        ["10.0.0.0/24 - netmasks ... /24 on node1, /26 on node2 ... 10.0.0.200 ... outside"],
    ),
    "nested subnets": (
        build_nodes(2, "eth0 10.0.0.{n}/8", "eth1 10.1.0.{n}/24", node2=["eth1 10.1.0.2/24"]),
        ["10.1.0.0/24 0 all nodes", "10.0.0.0/8 - node2 has no address"],
    ),
    "different MTUs": (
        build_nodes(3, DEFAULT, "eth1 10.9.0.{n}/24 mtu=9000", node3=["eth0 10.0.0.3/24", "eth1 10.9.0.3/24"]),
        ["10.0.0.0/24 0 carries", "10.9.0.0/24 + MTU ... 9000 on node1 and node2, 1500 on node3"],
    ),
    "jumbo frames everywhere": (build_nodes(2, "eth0 10.0.0.{n}/24 mtu=9000"), ["10.0.0.0/24 0 MTU 9000"]),
    "disabled interface": (
        build_nodes(2, DEFAULT, "eth1 10.1.0.{n}/24", node2=["eth0 10.0.0.2/24", "eth1 10.1.0.2/24 off"]),
        ["10.0.0.0/24 0 carries", "10.1.0.0/24 - eth1 on node2 is disabled"],
    ),
    "no carrier": (
        build_nodes(3, DEFAULT, "eth1 10.1.0.{n}/24 nocarrier", node1=["eth0 10.0.0.1/24", "eth1 10.1.0.1/24"]),
        ["10.0.0.0/24 0 carries", "10.1.0.0/24 - eth1 on node2 has no carrier and eth1 on node3 has no carrier"],
    ),
    "spare NIC in the same network": (
        build_nodes(2, DEFAULT, node1=["eth0 10.0.0.1/24 nocarrier", "eth1 10.0.0.11/24 gw=10.0.0.254"]),
        ["10.0.0.0/24 0 10.0.0.11 ... skipping 10.0.0.1 ... no carrier"],
    ),
    "link-local": (
        build_nodes(2, "eth0 169.254.9.{n}/16"),
        ["169.254.0.0/16 - link-local addresses"],
    ),
    "point-to-point between two nodes": (
        build_nodes(2, node1=["ppp0 10.8.0.1/32+peer=10.8.0.2"], node2=["ppp0 10.8.0.2/32+peer=10.8.0.1"]),
        ["10.8.0.0/30 0 point-to-point"],
    ),
    "point-to-point mesh with one address per node": (
        build_nodes(
            3,
            DEFAULT,
            node1=["eth0 10.0.0.1/24", "a 10.8.0.1/32+peer=10.8.0.2", "b 10.8.0.1/32+peer=10.8.0.4"],
            node2=["eth0 10.0.0.2/24", "a 10.8.0.2/32+peer=10.8.0.1", "b 10.8.0.2/32+peer=10.8.0.4"],
            node3=["eth0 10.0.0.3/24", "a 10.8.0.4/32+peer=10.8.0.1", "b 10.8.0.4/32+peer=10.8.0.2"],
        ),
        [
            "10.0.0.0/24 0 all nodes",
            "10.8.0.0/29 - point-to-point",
            "10.8.0.0/30 - node3 has no address",
        ],
    ),
    "point-to-point in one direction only": (
        build_nodes(
            2,
            DEFAULT,
            node1=["eth0 10.0.0.1/24", "a 10.8.0.1/32+peer=10.8.0.2"],
            node2=["eth0 10.0.0.2/24", "a 10.8.0.2/24"],
        ),
        ["10.0.0.0/24 0 all nodes", "10.8.0.0/24 - node1", "10.8.0.0/30 - node2 has no address"],
    ),
    "point-to-point to a host outside the cluster": (
        build_nodes(2, DEFAULT, node1=["eth0 10.0.0.1/24 gw=10.0.0.254", "tun0 10.8.0.6/32+peer=10.8.0.5 kind=tun"]),
        ["10.0.0.0/24 0 carries"],
    ),
    "three zones": (
        build_nodes(3, "eth0 10.0.{n}.9/24 gw=10.0.{n}.1"),
        [
            "10.0.0.0/22 0 ttl above 1",
            "10.0.1.0/24 - node2 and node3 have no address",
            "10.0.2.0/24 - node1 and node3",
            "10.0.3.0/24 - node1 and node2",
        ],
    ),
    "/32 addresses in a cloud": (
        build_nodes(3, "ens4 10.128.0.{n}/32+dynamic gw=10.128.0.254"),
        ["10.128.0.0/30 0 token ... 10 times"],
    ),
    "point-to-point to the gateway of a cloud": (
        build_nodes(2, "eth0 1.2.{n}.4/32+peer=172.31.1.1 gw=172.31.1.1"),
        ["1.2.0.0/22 0 token ... 10 times"],
    ),
    "separate subnets without a route": (
        build_nodes(2, "eth0 10.0.{n}.9/24"),
        ["10.0.1.0/24 - node2 has no address", "10.0.2.0/24 - node1 has no address"],
    ),
    "both families on both NICs": (
        build_nodes(2, "eth0 10.0.0.{n}/24 fd00::{n}/64 gw=10.0.0.254", "eth1 10.1.0.{n}/24 fd01::{n}/64"),
        [
            "10.1.0.0/24 0 dedicated",
            "fd01::/64 + same interface ... 10.1.0.0/24",
            "10.0.0.0/24 1 carries",
            "fd00::/64 + same interface ... 10.0.0.0/24",
        ],
    ),
    "IPv6 alone on the dedicated NIC": (
        build_nodes(2, "eth0 10.0.0.{n}/24 fd00::{n}/64 gw=10.0.0.254", "eth1 fd01::{n}/64"),
        ["fd01::/64 0 dedicated", "10.0.0.0/24 + not recommended", "fd00::/64 1 different interfaces ... fd01::/64"],
    ),
    "second link has only the other IP version": (
        build_nodes(2, "eth0 10.0.0.{n}/24", "eth1 fd01::{n}/64"),
        ["10.0.0.0/24 0 all nodes", "fd01::/64 1 other IP"],
    ),
    "corosync 2 cannot mix IP versions": (
        with_corosync("2.4.6", build_nodes(2, "eth0 10.0.0.{n}/24", "eth1 fd01::{n}/64")),
        ["10.0.0.0/24 0 all nodes", "fd01::/64 + corosync 2.4.6"],
    ),
    "IPv6 on some nodes only": (
        build_nodes(2, "eth0 10.0.0.{n}/24 fd00::{n}/64", node2=["eth0 10.0.0.2/24"]),
        ["10.0.0.0/24 0 all nodes", "fd00::/64 - node2 has no address"],
    ),
    "two ports of one card, and another card": (
        build_nodes(
            2,
            "a 10.1.0.{n}/24 dev=0000:03:00.0",
            "b 10.2.0.{n}/24 dev=0000:03:00.1",
            "c 10.3.0.{n}/24 dev=0000:04:00.0",
        ),
        ["10.1.0.0/24 0 all nodes", "10.2.0.0/24 + 2 links", "10.3.0.0/24 1 different interfaces"],
    ),
    "two ports of one card": (
        build_nodes(2, "a 10.1.0.{n}/24 dev=0000:03:00.0", "b 10.2.0.{n}/24 dev=0000:03:00.1"),
        ["10.1.0.0/24 0 all nodes", "10.2.0.0/24 1 b and a ... node1 ... card (0000:03:00)"],
    ),
    "one switch by LLDP, and another one": (
        build_nodes(2, "a 10.1.0.{n}/24 switch=leaf1", "b 10.2.0.{n}/24 switch=leaf1", "c 10.3.0.{n}/24 switch=leaf2"),
        ["10.1.0.0/24 0 all nodes", "10.2.0.0/24 + 2 links", "10.3.0.0/24 1 different interfaces"],
    ),
    "both NICs in one network": (
        build_nodes(2, "eth0 10.0.0.{n}/24", "eth1 10.0.0.1{n}/24"),
        ["10.0.0.0/24 0 several interfaces"],
    ),
    "a /31": (build_nodes(2, node1=["e 10.0.0.0/31"], node2=["e 10.0.0.1/31"]), ["10.0.0.0/31 0 /31 ... two nodes"]),
    "recorded": (
        recorded(2),
        [
            "10.0.0.0/24 0 labelled eth0:vip",
            "fd00::/64 + same interface ... 10.0.0.0/24 ... eth0",
            "10.5.0.0/24 + a tunnel",
            "10.1.0.0/24 - br0 on node1 has no carrier and br0 on node2 has no carrier",
            "172.17.0.0/16 - docker bridge",
            "192.168.122.0/24 - libvirt bridge",
        ],
    ),
}


def mark(link: LinkProposal, links: tuple[LinkProposal, ...]) -> str:
    if link.recommended:
        return str([other for other in links if other.recommended].index(link))
    return "+" if link.usable else "-"


@pytest.mark.parametrize("name", NETWORKS)
def test_proposed_links_have_the_expected_order_and_reasons(name: str) -> None:
    nodes, expected = NETWORKS[name]
    links = propose_links(nodes)
    rows = [f"{link.network} {mark(link, links)} {'; '.join((link.reason, *link.notes))}" for link in links]
    assert [row.split()[:2] for row in rows] == [row.split()[:2] for row in expected], "\n".join(rows)
    for row, wanted in zip(rows, expected, strict=True):
        parts = wanted.split(" ", 2)[2].split(" ... ")
        assert re.search(".*".join(map(re.escape, parts)), row.split(" ", 2)[2]), row


def test_usable_links_have_distinct_reasons() -> None:
    for nodes, _ in NETWORKS.values():
        reasons = [link.reason for link in propose_links(nodes) if link.usable]
        assert len(set(reasons)) == len(reasons)


@pytest.mark.parametrize("name", NETWORKS)
def test_node_order_does_not_change_proposals(name: str) -> None:
    nodes, _ = NETWORKS[name]
    forward = {link.network: (link.usable, link.recommended) for link in propose_links(nodes)}
    backward = {
        link.network: (link.usable, link.recommended) for link in propose_links(dict(reversed(list(nodes.items()))))
    }
    assert backward.keys() == forward.keys() or any(link.endswith("/32") for link in map(str, forward))
    assert {network: value for network, value in backward.items() if network in forward} == {
        network: value for network, value in forward.items() if network in backward
    }


def test_link_has_one_endpoint_per_node() -> None:
    (link,) = propose_links(build_nodes(3, DEFAULT))
    assert dict(link.addresses()) == {"node1": "10.0.0.1", "node2": "10.0.0.2", "node3": "10.0.0.3"}
    assert [(end.interface, end.mtu, end.up) for end in link.endpoints] == [("eth0", 1500, True)] * 3


def test_no_nodes_give_no_proposals() -> None:
    assert propose_links({}) == ()


addresses = st.builds(
    lambda number, prefix: str(ip_interface((number, prefix))), st.integers(0x01000000, 0xDFFFFFFF), st.integers(0, 32)
)
interfaces = st.builds(
    lambda name, texts, up: interface(name, *texts, up=up),
    st.sampled_from(["eth0", "eth1", "docker0", "wg0", "eth0.5"]),
    st.lists(addresses, max_size=3),
    st.sampled_from([True, False, None]),
)


@given(st.lists(st.lists(interfaces, max_size=3), max_size=4))
def test_usable_link_has_one_unique_address_per_node(generated: list[list[Interface]]) -> None:
    cluster = {f"n{at}": facts(f"n{at}", *own, route="dev eth0") for at, own in enumerate(generated)}
    proposals = propose_links(cluster)
    assert propose_links(cluster) == proposals
    for link in proposals:
        assert all(end.address in link.network for end in link.endpoints)
        if link.usable:
            assert [end.node for end in link.endpoints] == list(cluster)
            assert len({end.address for end in link.endpoints}) == len(cluster)
            assert not link.missing
        else:
            assert not link.recommended
            assert link.reason
    assert sum(link.recommended for link in proposals) <= 2
    assert ip_address("127.0.0.1") not in {end.address for link in proposals for end in link.endpoints}


NODE = (interface("lo", "127.0.0.1/8"), interface("eth0", "10.0.0.70/26", "10.0.0.80/26"), interface("b", "10.0.0.9/8"))


@pytest.mark.parametrize(
    ("bindnetaddr", "expected"),
    [
        ("10.0.0.64", "10.0.0.70"),  # the /26 network: its first address is used
        ("10.0.0.65", "10.0.0.70"),  # any address in the /26
        ("10.0.0.80", "10.0.0.80"),  # an exact match wins
        ("10.0.0.0", "10.0.0.9"),  # not in the /26: the /8
        ("192.168.0.0", None),
        ("fd00::", None),
    ],
)
def test_bound_address_returns_the_address_that_corosync_would_bind_to(bindnetaddr: str, expected: str | None) -> None:
    assert bound_address(NODE, ip_address(bindnetaddr)) == (ip_address(expected) if expected else None)


def test_bindnetaddr_works_for_all_netmasks() -> None:
    (link,) = propose_links(build_nodes(2, "eth0 10.0.0.{n}/24", node2=["eth0 10.0.0.2/26"]))
    assert link.bindnetaddr == "10.0.0.0"


def test_bindnetaddr_is_empty_if_networks_differ_or_another_address_is_first() -> None:
    routed = propose_links(build_nodes(2, "eth0 10.0.{n}.1/24 gw=dev"))[0]
    assert (routed.usable, routed.bindnetaddr) == (True, "")
    (link,) = propose_links(build_nodes(2, "eth0 10.0.0.10{n}/24+label 10.0.0.{n}/24+secondary"))
    assert dict(link.addresses())["node1"] == "10.0.0.1"
    assert link.bindnetaddr == ""


@given(st.integers(1, 254), st.integers(8, 30), st.integers(1, 254))
def test_proposed_bindnetaddr_makes_corosync_bind_to_the_link_address_on_every_node(
    first: int, prefix: int, second: int
) -> None:
    nodes = build_nodes(2, node1=[f"eth0 10.0.0.{first}/{prefix}"], node2=[f"eth0 10.0.0.{second}/{prefix}"])
    for link in propose_links(nodes):
        if link.bindnetaddr:
            for end in link.endpoints:
                assert bound_address(nodes[end.node].interfaces, ip_address(link.bindnetaddr)) == end.address


def test_addresses_beyond_limit_are_not_proposed() -> None:
    addresses = " ".join(f"10.{number // 256}.{number % 256}.1/24" for number in range(2 * MAX_ADDRESSES))
    assert len(propose_links(build_nodes(1, f"eth0 {addresses}"))) == MAX_ADDRESSES


def test_single_addresses_with_a_route_are_recommended_before_the_public_network() -> None:
    nodes = {}
    for number in (1, 2, 3):
        interfaces = (interface("eth0", f"203.0.113.{number}/24"), interface("eth1", f"10.1.0.{number}/32"))
        routes = parse_routes("default via 203.0.113.254 dev eth0\n10.1.0.0/24 dev eth1 scope link\n")
        nodes[f"n{number}"] = replace(facts(f"n{number}"), interfaces=interfaces, routes=routes)
    recommended = [str(link.network) for link in propose_links(nodes) if link.recommended]
    assert recommended == ["10.1.0.0/24", "203.0.113.0/24"]
