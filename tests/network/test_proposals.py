"""A table of networks: which links are proposed, in which order, and the reason of each.

A row of the answer is `NETWORK MARK WORDS`: the mark is 0 or 1 for a recommended link, + for a usable and - for an
unusable one. The words are part of its reason or of a note.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from ipaddress import ip_address, ip_interface
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.facts.addresses import parse_interfaces
from corotui.facts.machine import parse_routes
from corotui.facts.model import Interface, NodeFacts
from corotui.network.model import LinkProposal
from corotui.network.proposals import MAX_ADDRESSES, bound_address, propose_links
from tests.support.facts_builder import facts, interface
from tests.support.networks import each

FIXTURES = Path(__file__).parent.parent / "fixtures" / "facts"


def recorded(count: int) -> dict[str, NodeFacts]:
    """Nodes with the nested interfaces of a real one; of its addresses the last number is the node's."""
    interfaces = (FIXTURES / "nested-ip-iproute2-6.1.txt").read_text()
    routes = (FIXTURES / "nested-routes.txt").read_text()
    made = {}
    for n in range(1, count + 1):
        text = interfaces
        for network in ("10.0.0", "10.1.0", "10.5.0"):
            text = text.replace(f"{network}.1/", f"{network}.{n}/")
        text = text.replace("fd00::1/", f"fd00::{n}/")
        for movable in ("10.0.0.100", "10.0.0.200", "10.0.0.77"):
            text = text.replace(movable, f"{movable}" if n == 1 else f"{movable[:-1]}{n}")
        found, strange = parse_interfaces(text)
        assert strange == ""
        known = parse_routes(routes)
        made[f"node{n}"] = facts(f"node{n}", interfaces=found, routes=known)
    return made


def with_corosync(version: str, nodes: Mapping[str, NodeFacts]) -> dict[str, NodeFacts]:
    """The nodes with another release of corosync."""
    return {name: replace(node, corosync=replace(node.corosync, version=version)) for name, node in nodes.items()}


DEFAULT = "eth0 10.0.0.{n}/24 gw=10.0.0.254"
NETWORKS: dict[str, tuple[Mapping[str, NodeFacts], list[str]]] = {
    "one network": (each(3, DEFAULT), ["10.0.0.0/24 0 carries the default route"]),
    "dedicated before the default route": (
        each(3, DEFAULT, "eth1 10.9.0.{n}/24"),
        ["10.9.0.0/24 0 dedicated", "10.0.0.0/24 1 other wires than 10.9.0.0/24"],
    ),
    "fast before slow": (
        each(3, "eth0 10.0.0.{n}/24 gw=dev speed=1000", "a 10.1.0.{n}/24 speed=1000", "b 10.2.0.{n}/24 speed=25000"),
        ["10.2.0.0/24 0 25 Gbit/s", "10.1.0.0/24 1 1 Gbit/s", "10.0.0.0/24 + 2 links are enough"],
    ),
    "the slowest node counts": (
        each(
            2,
            "a 10.1.0.{n}/24 speed=10000",
            "b 10.2.0.{n}/24 speed=2500",
            node2=["a 10.1.0.2/24 speed=1000", "b 10.2.0.2/24 speed=2500"],
        ),
        ["10.2.0.0/24 0 2.5 Gbit/s", "10.1.0.0/24 1 1 Gbit/s on the slowest node"],
    ),
    "of two subnets on the default NIC the gateway's": (
        each(3, "eth0 10.0.0.{n}/24 192.168.7.{n}/24 gw=192.168.7.254"),
        ["192.168.7.0/24 0 carries the default route", "10.0.0.0/24 + the same wire as 192.168.7.0/24: eth0"],
    ),
    "a subnet of the default NIC without the gateway": (
        each(3, "eth0 10.0.0.{n}/24 gw=192.168.7.254"),
        ["10.0.0.0/24 0 on the interface of the default route"],
    ),
    "the route of lower metric": (
        each(3, "eth0 10.0.0.{n}/24 gw=10.0.0.254 metric=200", "eth1 10.1.0.{n}/24 gw=10.1.0.254 metric=100"),
        ["10.0.0.0/24 0 dedicated", "10.1.0.0/24 1 carries the default route"],
    ),
    "a bridge without ports": (
        each(3, DEFAULT, "br0 10.5.0.{n}/24 kind=bridge"),
        ["10.0.0.0/24 0 carries", "10.5.0.0/24 - bridge without a port to other machines: it ends on each host"],
    ),
    "a bridge whose ports are guests only": (
        each(3, DEFAULT, "br0 10.5.0.{n}/24 kind=bridge", "vnet0 kind=tun in=br0"),
        ["10.0.0.0/24 0 carries", "10.5.0.0/24 - it ends on each host"],
    ),
    "a bridge with a NIC": (
        each(3, DEFAULT, "br0 10.5.0.{n}/24 kind=bridge", "eth1 in=br0"),
        ["10.5.0.0/24 0 dedicated", "10.0.0.0/24 1 carries"],
    ),
    "vxlan over the NIC": (
        each(3, DEFAULT, "vx0 10.5.0.{n}/24 kind=vxlan over=eth0 mtu=1450"),
        ["10.0.0.0/24 0 carries", "10.5.0.0/24 + the same wire as 10.0.0.0/24: eth0 on node1, node2 and node3"],
    ),
    "wireguard, whose packets go by the default route": (
        each(3, DEFAULT, "wg0 10.5.0.{n}/24 kind=wireguard mtu=1420"),
        ["10.0.0.0/24 0 carries", "10.5.0.0/24 + the same wire as 10.0.0.0/24"],
    ),
    "a tunnel from an address of a dedicated NIC": (
        each(3, DEFAULT, "eth1 10.9.0.{n}/24", "gre1 10.5.0.{n}/24 kind=gre src=10.9.0.{n}"),
        ["10.9.0.0/24 0 dedicated", "10.0.0.0/24 1 carries", "10.5.0.0/24 + the same wire as 10.9.0.0/24: eth1"],
    ),
    "only a tunnel is common": (
        each(
            2,
            node1=["eth0 10.0.1.5/24 gw=10.0.1.254", "wg0 10.5.0.1/24 kind=wireguard mtu=1420"],
            node2=["eth0 10.0.2.5/24 gw=10.0.2.254", "wg0 10.5.0.2/24 kind=wireguard mtu=1420"],
        ),
        ["10.5.0.0/24 0 a tunnel: it fails with the network under it", "10.0.1.0/24 - node2", "10.0.2.0/24 - node1"],
    ),
    "dummy": (
        each(3, DEFAULT, "dummy0 10.5.0.{n}/24 kind=dummy"),
        ["10.0.0.0/24 0 carries", "10.5.0.0/24 - dummy: it ends on each host"],
    ),
    "a bridge over the NIC and a VLAN of it": (
        each(
            3, "br0 10.0.0.{n}/24 kind=bridge gw=10.0.0.254", "eth0 in=br0", "eth0.7 10.7.0.{n}/24 kind=vlan over=eth0"
        ),
        ["10.0.0.0/24 0 carries", "10.7.0.0/24 + the same wire as 10.0.0.0/24: eth0 on node1"],
    ),
    "a VLAN of another NIC": (
        each(3, DEFAULT, "eth1", "eth1.7 10.7.0.{n}/24 kind=vlan over=eth1"),
        ["10.7.0.0/24 0 dedicated", "10.0.0.0/24 1 carries"],
    ),
    "macvlan over a veth, with the fixed speed that the kernel has for it": (
        each(2, "eth0 10.9.0.{n}/24 kind=veth gw=10.9.0.254", "mv0 10.7.0.{n}/24 kind=macvlan over=eth0 speed=10000"),
        ["10.9.0.0/24 0 carries", "10.7.0.0/24 + the same wire as 10.9.0.0/24"],
    ),
    "a bond and a VLAN of it": (
        each(
            3,
            "e1 in=bond0 speed=10000",
            "e2 in=bond0 speed=10000",
            "bond0 10.0.0.{n}/24 kind=bond gw=10.0.0.254 speed=20000",
            "bond0.7 10.7.0.{n}/24 kind=vlan over=bond0 speed=20000",
        ),
        ["10.0.0.0/24 0 20 Gbit/s", "10.7.0.0/24 + e1 on node1, node2 and node3, e2 on node1"],
    ),
    "one wire in common on one node only": (
        each(
            3,
            DEFAULT,
            "eth1 10.1.0.{n}/24",
            node3=["eth0 10.0.0.3/24 gw=10.0.0.254", "eth0.9 10.1.0.3/24 kind=vlan over=eth0"],
        ),
        [
            "10.1.0.0/24 0 on the interface of the default route of node3",
            "10.0.0.0/24 + the same wire as 10.1.0.0/24: eth0 on node3",
        ],
    ),
    "Open vSwitch": (
        each(
            2,
            DEFAULT,
            "eth1 in=ovs-system",
            "ovs-system kind=openvswitch off",
            "br-ex 10.5.0.{n}/24 kind=openvswitch",
        ),
        ["10.5.0.0/24 0 dedicated", "10.0.0.0/24 1 carries"],
    ),
    "docker with one address everywhere": (
        each(3, DEFAULT, "docker0 172.17.0.1/16 kind=bridge"),
        ["10.0.0.0/24 0 carries", "172.17.0.0/16 - docker bridge: it ends on each host"],
    ),
    "libvirt without a cable": (
        each(3, DEFAULT, "virbr0 192.168.122.1/24 kind=bridge nocarrier"),
        ["10.0.0.0/24 0 carries", "192.168.122.0/24 - libvirt bridge: it ends on each host"],
    ),
    "an LXD bridge that has a NIC": (
        each(3, DEFAULT, "lxdbr0 10.5.0.{n}/24 kind=bridge", "eth1 in=lxdbr0"),
        ["10.5.0.0/24 0 dedicated", "10.0.0.0/24 1 carries"],
    ),
    "services of Kubernetes": (
        each(2, DEFAULT, "kube-ipvs0 10.96.0.1/32 10.96.0.10/32 kind=dummy", "cni0 10.244.{n}.1/24 kind=bridge"),
        ["10.0.0.0/24 0 carries", "10.244.1.0/24 - Kubernetes interface", "10.244.2.0/24 - Kubernetes interface"],
    ),
    "a failover address as secondary": (
        each(2, DEFAULT, node1=["eth0 10.0.0.1/24 10.0.0.100/24+secondary gw=10.0.0.254"]),
        ["10.0.0.0/24 0 10.0.0.1 is taken, not 10.0.0.100 (eth0: secondary)"],
    ),
    "a failover address listed first, and the name says so": (
        each(2, DEFAULT, node1=["eth0 10.0.0.100/24 10.0.0.1/24+secondary gw=10.0.0.254", "name 10.0.0.1"]),
        ["10.0.0.0/24 0 10.0.0.1 is taken, not 10.0.0.100 (eth0: node1 does not mean it)"],
    ),
    "a failover address listed first, and DHCP says so": (
        each(2, DEFAULT, node1=["eth0 10.0.0.100/24 10.0.0.1/24+secondary+dynamic gw=10.0.0.254"]),
        ["10.0.0.0/24 0 10.0.0.1 is taken, not 10.0.0.100 (eth0: DHCP did not give it)"],
    ),
    "a failover address listed first, and its label says so": (
        each(2, DEFAULT, node1=["eth0 10.0.0.100/24+label 10.0.0.1/24+secondary gw=10.0.0.254"]),
        ["10.0.0.0/24 0 10.0.0.1 is taken, not 10.0.0.100 (eth0: labelled eth0:vip"],
    ),
    "a failover address that is routed": (
        each(2, DEFAULT, node1=["eth0 192.0.2.7/32 10.0.0.1/24 gw=10.0.0.254"]),
        ["10.0.0.0/24 0 carries the default route"],
    ),
    "a failover address on two nodes at once": (
        each(2, "eth0 10.0.0.100/24 10.0.0.{n}/24+secondary gw=10.0.0.254"),
        ["10.0.0.0/24 0 10.0.0.1 is taken, not 10.0.0.100 (eth0: another node has it, too)"],
    ),
    "a fixed IPv6 address beside those of a router": (
        each(2, "eth0 fd00::a{n}/64+dynamic fd00::{n}/64 fd00::b{n}/64+dynamic+secondary"),
        ["fd00::/64 0 fd00::1 is taken"],
    ),
    "the same address on two nodes": (
        each(2, "eth0 10.0.0.1/24"),
        ["10.0.0.0/24 - node1 and node2 have the same address 10.0.0.1"],
    ),
    "masks that differ, all within the narrow one": (
        each(3, DEFAULT, node2=["eth0 10.0.0.2/26 gw=10.0.0.254"]),
        ["10.0.0.0/24 0 the masks differ: /24 on node1 and node3, /26 on node2"],
    ),
    "masks that differ, and one outside": (
        each(2, node1=["eth0 10.0.0.200/24"], node2=["eth0 10.0.0.2/26"]),
        ["10.0.0.0/24 - the masks differ: /24 on node1, /26 on node2, and 10.0.0.200 of node1 is outside"],
    ),
    "a wide network and a narrow one in it": (
        each(2, "eth0 10.0.0.{n}/8", "eth1 10.1.0.{n}/24", node2=["eth1 10.1.0.2/24"]),
        ["10.1.0.0/24 0 every node has it", "10.0.0.0/8 - node2 has no address in it"],
    ),
    "islands of MTU": (
        each(3, DEFAULT, "eth1 10.9.0.{n}/24 mtu=9000", node3=["eth0 10.0.0.3/24", "eth1 10.9.0.3/24"]),
        ["10.0.0.0/24 0 carries", "10.9.0.0/24 + the MTU differs: 9000 on node1 and node2, 1500 on node3"],
    ),
    "jumbo frames everywhere": (each(2, "eth0 10.0.0.{n}/24 mtu=9000"), ["10.0.0.0/24 0 MTU 9000"]),
    "switched off": (
        each(2, DEFAULT, "eth1 10.1.0.{n}/24", node2=["eth0 10.0.0.2/24", "eth1 10.1.0.2/24 off"]),
        ["10.0.0.0/24 0 carries", "10.1.0.0/24 - eth1 on node2 is switched off"],
    ),
    "no carrier": (
        each(3, DEFAULT, "eth1 10.1.0.{n}/24 nocarrier", node1=["eth0 10.0.0.1/24", "eth1 10.1.0.1/24"]),
        ["10.0.0.0/24 0 carries", "10.1.0.0/24 - eth1 on node2 has no carrier and eth1 on node3 has no carrier"],
    ),
    "the spare NIC of a node is in it, too": (
        each(2, DEFAULT, node1=["eth0 10.0.0.1/24 nocarrier", "eth1 10.0.0.11/24 gw=10.0.0.254"]),
        ["10.0.0.0/24 0 10.0.0.11 is taken, not 10.0.0.1 (eth0: eth0 has no carrier)"],
    ),
    "link-local": (
        each(2, "eth0 169.254.9.{n}/16"),
        ["169.254.0.0/16 - link-local addresses"],
    ),
    "point-to-point between two nodes": (
        each(2, node1=["ppp0 10.8.0.1/32+peer=10.8.0.2"], node2=["ppp0 10.8.0.2/32+peer=10.8.0.1"]),
        ["10.8.0.0/30 0 point-to-point between both nodes"],
    ),
    "each node joined to each other, with one address": (
        each(
            3,
            DEFAULT,
            node1=["eth0 10.0.0.1/24", "a 10.8.0.1/32+peer=10.8.0.2", "b 10.8.0.1/32+peer=10.8.0.4"],
            node2=["eth0 10.0.0.2/24", "a 10.8.0.2/32+peer=10.8.0.1", "b 10.8.0.2/32+peer=10.8.0.4"],
            node3=["eth0 10.0.0.3/24", "a 10.8.0.4/32+peer=10.8.0.1", "b 10.8.0.4/32+peer=10.8.0.2"],
        ),
        [
            "10.0.0.0/24 0 every node has it",
            "10.8.0.0/29 - each address leads to one other node only",
            "10.8.0.0/30 - node3 has no address in it",
        ],
    ),
    "point-to-point that does not lead back": (
        each(
            2,
            DEFAULT,
            node1=["eth0 10.0.0.1/24", "a 10.8.0.1/32+peer=10.8.0.2"],
            node2=["eth0 10.0.0.2/24", "a 10.8.0.2/24"],
        ),
        ["10.0.0.0/24 0 every", "10.8.0.0/24 - node1", "10.8.0.0/30 - node2 has no address in it"],
    ),
    "point-to-point to a stranger": (
        each(2, DEFAULT, node1=["eth0 10.0.0.1/24 gw=10.0.0.254", "tun0 10.8.0.6/32+peer=10.8.0.5 kind=tun"]),
        ["10.0.0.0/24 0 carries"],
    ),
    "three zones": (
        each(3, "eth0 10.0.{n}.9/24 gw=10.0.{n}.1"),
        [
            "10.0.0.0/22 0 ttl above 1",
            "10.0.1.0/24 - node2 and node3 have no address in it",
            "10.0.2.0/24 - node1 and node3",
            "10.0.3.0/24 - node1 and node2",
        ],
    ),
    "single addresses of a cloud": (
        each(3, "ens4 10.128.0.{n}/32+dynamic gw=10.128.0.254"),
        ["10.128.0.0/30 0 set token to 10 times the longest round trip"],
    ),
    "point-to-point to the gateway of a cloud": (
        each(2, "eth0 1.2.{n}.4/32+peer=172.31.1.1 gw=172.31.1.1"),
        ["1.2.0.0/22 0 set token to 10 times the longest round trip"],
    ),
    "apart and without a way": (
        each(2, "eth0 10.0.{n}.9/24"),
        ["10.0.1.0/24 - node2 has no address in it", "10.0.2.0/24 - node1 has no address in it"],
    ),
    "both families on both NICs": (
        each(2, "eth0 10.0.0.{n}/24 fd00::{n}/64 gw=10.0.0.254", "eth1 10.1.0.{n}/24 fd01::{n}/64"),
        [
            "10.1.0.0/24 0 dedicated",
            "fd01::/64 + the same wire as 10.1.0.0/24",
            "10.0.0.0/24 1 carries",
            "fd00::/64 + the same wire as 10.0.0.0/24",
        ],
    ),
    "IPv6 alone on the dedicated NIC": (
        each(2, "eth0 10.0.0.{n}/24 fd00::{n}/64 gw=10.0.0.254", "eth1 fd01::{n}/64"),
        ["fd01::/64 0 dedicated", "10.0.0.0/24 + not used", "fd00::/64 1 other wires than fd01::/64"],
    ),
    "the other family is all that is left": (
        each(2, "eth0 10.0.0.{n}/24", "eth1 fd01::{n}/64"),
        ["10.0.0.0/24 0 every node has it", "fd01::/64 1 of the other IP family"],
    ),
    "the other family is all that is left, and corosync 2 takes only one": (
        with_corosync("2.4.6", each(2, "eth0 10.0.0.{n}/24", "eth1 fd01::{n}/64")),
        ["10.0.0.0/24 0 every node has it", "fd01::/64 + corosync 2.4.6 takes one IP family for all links"],
    ),
    "IPv6 on some nodes only": (
        each(2, "eth0 10.0.0.{n}/24 fd00::{n}/64", node2=["eth0 10.0.0.2/24"]),
        ["10.0.0.0/24 0 every node has it", "fd00::/64 - node2 has no address in it"],
    ),
    "two ports of one card, and another card": (
        each(
            2,
            "a 10.1.0.{n}/24 dev=0000:03:00.0",
            "b 10.2.0.{n}/24 dev=0000:03:00.1",
            "c 10.3.0.{n}/24 dev=0000:04:00.0",
        ),
        ["10.1.0.0/24 0 every", "10.2.0.0/24 + 2 links are enough", "10.3.0.0/24 1 other wires"],
    ),
    "two ports of one card": (
        each(2, "a 10.1.0.{n}/24 dev=0000:03:00.0", "b 10.2.0.{n}/24 dev=0000:03:00.1"),
        ["10.1.0.0/24 0 every", "10.2.0.0/24 1 b and a of node1 are ports of one card (0000:03:00)"],
    ),
    "one switch by LLDP, and another one": (
        each(2, "a 10.1.0.{n}/24 switch=leaf1", "b 10.2.0.{n}/24 switch=leaf1", "c 10.3.0.{n}/24 switch=leaf2"),
        ["10.1.0.0/24 0 every", "10.2.0.0/24 + 2 links", "10.3.0.0/24 1 other wires"],
    ),
    "both NICs in one network": (
        each(2, "eth0 10.0.0.{n}/24", "eth1 10.0.0.1{n}/24"),
        ["10.0.0.0/24 0 is in it with more than one interface"],
    ),
    "a /31": (each(2, node1=["e 10.0.0.0/31"], node2=["e 10.0.0.1/31"]), ["10.0.0.0/31 0 a /31 has room"]),
    "recorded": (
        recorded(2),
        [
            "10.0.0.0/24 0 labelled eth0:vip",
            "fd00::/64 + the same wire as 10.0.0.0/24: eth0",
            "10.5.0.0/24 + a tunnel",
            "10.1.0.0/24 - br0 on node1 has no carrier and br0 on node2 has no carrier",
            "172.17.0.0/16 - docker bridge",
            "192.168.122.0/24 - libvirt bridge",
        ],
    ),
}


def mark(link: LinkProposal, links: tuple[LinkProposal, ...]) -> str:
    if link.recommended:
        return str([each for each in links if each.recommended].index(link))
    return "+" if link.usable else "-"


@pytest.mark.parametrize("name", NETWORKS)
def test_order_and_reasons(name: str) -> None:
    nodes, expected = NETWORKS[name]
    links = propose_links(nodes)
    rows = [f"{link.network} {mark(link, links)} {'; '.join((link.reason, *link.notes))}" for link in links]
    assert [row.split()[:2] for row in rows] == [row.split()[:2] for row in expected], "\n".join(rows)
    for row, wanted in zip(rows, expected, strict=True):
        assert wanted.split(" ", 2)[2] in row


def test_no_two_usable_links_give_one_reason() -> None:
    for nodes, _ in NETWORKS.values():
        reasons = [link.reason for link in propose_links(nodes) if link.usable]
        assert len(set(reasons)) == len(reasons)


@pytest.mark.parametrize("name", NETWORKS)
def test_a_reordered_cluster_gets_the_same_links(name: str) -> None:
    nodes, _ = NETWORKS[name]
    there = {link.network: (link.usable, link.recommended) for link in propose_links(nodes)}
    back = {
        link.network: (link.usable, link.recommended) for link in propose_links(dict(reversed(list(nodes.items()))))
    }
    assert back.keys() == there.keys() or any(link.endswith("/32") for link in map(str, there))
    assert {network: value for network, value in back.items() if network in there} == {
        network: value for network, value in there.items() if network in back
    }


def test_a_link_has_an_end_on_each_node() -> None:
    (link,) = propose_links(each(3, DEFAULT))
    assert dict(link.addresses()) == {"node1": "10.0.0.1", "node2": "10.0.0.2", "node3": "10.0.0.3"}
    assert [(end.interface, end.mtu, end.up) for end in link.endpoints] == [("eth0", 1500, True)] * 3


def test_no_nodes() -> None:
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
def test_what_is_usable_always_has_one_own_address_per_node(made: list[list[Interface]]) -> None:
    cluster = {f"n{at}": facts(f"n{at}", *own, route="dev eth0") for at, own in enumerate(made)}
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
        ("10.0.0.64", "10.0.0.70"),  # the network of the /26, the first address in it
        ("10.0.0.65", "10.0.0.70"),  # any address of it
        ("10.0.0.80", "10.0.0.80"),  # an address of its own wins
        ("10.0.0.0", "10.0.0.9"),  # not in the /26: the /8
        ("192.168.0.0", None),
        ("fd00::", None),
    ],
)
def test_which_address_is_bound(bindnetaddr: str, expected: str | None) -> None:
    assert bound_address(NODE, ip_address(bindnetaddr)) == (ip_address(expected) if expected else None)


def test_of_different_masks_it_is_one_that_fits_all() -> None:
    (link,) = propose_links(each(2, "eth0 10.0.0.{n}/24", node2=["eth0 10.0.0.2/26"]))
    assert link.bindnetaddr == "10.0.0.0"


def test_there_is_none_where_the_networks_differ_or_another_address_comes_first() -> None:
    routed = propose_links(each(2, "eth0 10.0.{n}.1/24 gw=dev"))[0]
    assert (routed.usable, routed.bindnetaddr) == (True, "")
    (link,) = propose_links(each(2, "eth0 10.0.0.10{n}/24+label 10.0.0.{n}/24+secondary"))
    assert dict(link.addresses())["node1"] == "10.0.0.1"
    assert link.bindnetaddr == ""


@given(st.integers(1, 254), st.integers(8, 30), st.integers(1, 254))
def test_it_binds_to_the_address_of_the_link(first: int, prefix: int, second: int) -> None:
    nodes = each(2, node1=[f"eth0 10.0.0.{first}/{prefix}"], node2=[f"eth0 10.0.0.{second}/{prefix}"])
    for link in propose_links(nodes):
        if link.bindnetaddr:
            for end in link.endpoints:
                assert bound_address(nodes[end.node].interfaces, ip_address(link.bindnetaddr)) == end.address


def test_addresses_beyond_limit_are_not_proposed() -> None:
    addresses = " ".join(f"10.{number // 256}.{number % 256}.1/24" for number in range(2 * MAX_ADDRESSES))
    assert len(propose_links(each(1, f"eth0 {addresses}"))) == MAX_ADDRESSES
