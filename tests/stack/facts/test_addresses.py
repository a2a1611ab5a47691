"""Parsing of interfaces and routes, from recorded and handwritten tool output."""

from ipaddress import ip_address, ip_network
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.stack.facts.addresses import make_address, parse_interfaces, with_hardware
from corotui.stack.facts.interface_stack import InterfaceStack
from corotui.stack.facts.machine import MAX_ROUTES, first_default, parse_routes
from corotui.stack.facts.model import Interface, Route
from tests.support.assertions import assert_never_raises

FIXTURES = Path(__file__).parents[2] / "fixtures" / "facts"


def read(name: str) -> dict[str, Interface]:
    interfaces, unparsed = parse_interfaces((FIXTURES / name).read_text())
    assert unparsed == ""
    return {interface.name: interface for interface in interfaces}


def listed(interface: Interface) -> list[str]:
    return [f"{a.ip}/{a.prefix}{' secondary' if a.secondary else ''}" for a in interface.addresses]


def test_interfaces_and_addresses_are_parsed() -> None:
    found = read("ip-iproute2-6.1.txt")
    assert {name: interface.kind for name, interface in found.items()} == {
        "lo": "",
        "eth0": "veth",
        "far": "veth",
        "br0": "bridge",
        "tun0": "tun",
    }
    assert (found["lo"].loopback, found["lo"].mtu, found["lo"].mac) == (True, 65536, "")
    assert (found["eth0"].loopback, found["eth0"].mtu, found["eth0"].mac) == (False, 1500, "02:00:00:00:00:01")
    assert (found["eth0"].up, found["eth0"].parent, found["br0"].up) == (True, "", False)
    assert listed(found["br0"]) == ["172.17.0.1/16"]
    assert [one for one in listed(found["eth0"]) if ":" not in one] == [
        "10.0.0.1/24",
        "192.168.7.9/32",
        "10.0.0.100/24 secondary",
    ]
    scopes = {str(a.ip): a.scope for one in found.values() for a in one.addresses}
    assert (scopes["::1"], scopes["fd00::1"], scopes["fe80::ff:fe00:1"]) == ("host", "global", "link")


def test_vlan_parent_is_parsed() -> None:
    text = (
        "7: eth0.7@eth0: <BROADCAST,MULTICAST,UP,LOWER_UP> mtu 1500 qdisc noqueue state UP \\    "
        "link/ether 02:00:00:00:00:01 brd ff:ff:ff:ff:ff:ff promiscuity 0 \\    vlan protocol 802.1Q id 7\n"
        "9: eth0@if8: <BROADCAST,UP,LOWER_UP> mtu 1500 qdisc noqueue state UP \\    link/ether 02:00:00:00:00:02\n"
    )
    (vlan, inner), unparsed = parse_interfaces(text)
    assert (vlan.parent, vlan.kind) == ("eth0", "vlan")
    assert inner.parent == ""
    assert unparsed == ""


def test_interface_is_up_according_to_its_state_and_flags() -> None:
    def up(state: str, *flags: str) -> bool | None:
        ((one,), _) = parse_interfaces(f"1: x: <{','.join(flags)}> mtu 1500 state {state} \\")
        return one.up

    assert up("UP", "UP", "LOWER_UP") is True
    assert up("DOWN", "UP") is False
    assert up("LOWERLAYERDOWN", "UP") is False
    assert up("UNKNOWN", "UP", "LOWER_UP") is True
    assert up("UNKNOWN", "UP") is False


@pytest.mark.parametrize(
    ("ip", "prefix", "expected"),
    [
        ("10.0.0.9", "255.255.255.128", "10.0.0.0/25"),
        ("10.0.0.9", 24, "10.0.0.0/24"),
        ("fe80::1%eth0", 64, "fe80::/64"),
        ("10.0.0.9", "255.0.255.0", None),
        ("10.0.0.9", "nonsense", None),
        ("", 24, None),
        ("10.0.0.9", 33, None),
    ],
)
def test_make_address_validates_prefix(ip: str, prefix: str | int, expected: str | None) -> None:
    address = make_address(ip, prefix)
    assert (str(address.network) if address else None) == expected


def test_parse_interfaces_returns_the_lines_that_it_does_not_recognize() -> None:
    _, unparsed = parse_interfaces(
        "1: lo: <LOOPBACK> mtu 65536\nsome new line\n1: lo    inet 10.0.0.999/8 scope host lo"
    )
    assert "some new line" in unparsed
    assert "10.0.0.999" in unparsed


NESTED = "nested-ip-iproute2-6.1.txt"
lines = st.sampled_from((FIXTURES / NESTED).read_text().splitlines())


@given(st.lists(st.one_of(lines, lines.map(lambda line: line[: len(line) // 3]), st.text(max_size=40)), max_size=8))
def test_any_mix_of_lines_is_parsed(found: list[str]) -> None:
    interfaces, _ = parse_interfaces("\n".join(found))
    for interface in interfaces:
        for address in interface.addresses:
            assert address.ip in address.network


def test_master_parent_and_kind_are_parsed() -> None:
    found = read(NESTED)
    assert {nic.name: nic.master for nic in found.values() if nic.master} == {
        "eth1": "br0",
        "veth1a2b3c4": "docker0",
    }
    assert {nic.name: nic.parent for nic in found.values() if nic.parent} == {"mv0": "eth0", "vx0": "eth0"}
    assert str(found["vx0"].source) == "10.0.0.1"
    assert found["eth0"].source is None
    kinds = {name: found[name].kind for name in ("br0", "docker0", "vx0", "mv0", "eth1")}
    assert kinds == {"br0": "bridge", "docker0": "bridge", "vx0": "vxlan", "mv0": "macvlan", "eth1": "veth"}


def test_carrier_state_and_administrative_state_are_parsed_independently() -> None:
    found = read(NESTED)
    assert {name: (found[name].enabled, found[name].carrier) for name in ("eth0", "far1", "eth1", "virbr0")} == {
        "eth0": (True, True),
        "far1": (False, None),
        "eth1": (True, False),
        "virbr0": (True, False),
    }
    assert found["eth1"].up is False


def test_address_label_peer_and_expiry_are_parsed() -> None:
    found = read(NESTED)
    by_ip = {str(address.ip): address for interface in found.values() for address in interface.addresses}
    assert by_ip["10.0.0.100"].label == "eth0:vip"
    assert by_ip["10.0.0.1"].label == ""
    assert [ip for ip, address in by_ip.items() if address.dynamic] == ["10.0.0.77"]
    assert str(by_ip["10.8.0.1"].peer) == "10.8.0.2"
    assert [ip for ip, address in by_ip.items() if address.is_single and address.scope == "global"] == ["10.0.0.200"]


def test_bond_member_is_not_given_an_interface_kind() -> None:
    text = (
        "2: ens1f0: <BROADCAST,MULTICAST,SLAVE,UP,LOWER_UP> mtu 9000 qdisc mq master bond0 state UP mode DEFAULT \\"
        "    link/ether 02:00:00:00:00:01 brd ff:ff:ff:ff:ff:ff promiscuity 0 \\    bond_slave state ACTIVE "
        "mii_status UP link_failure_count 0 numtxqueues 8 parentbus pci parentdev 0000:03:00.0 \n"
        "4: bond0: <BROADCAST,MULTICAST,MASTER,UP,LOWER_UP> mtu 9000 qdisc noqueue state UP \\"
        "    link/ether 02:00:00:00:00:01 brd ff:ff:ff:ff:ff:ff \\    bond mode 802.3ad miimon 100\n"
        "5: gre1@NONE: <POINTOPOINT,NOARP,UP,LOWER_UP> mtu 1476 qdisc noqueue state UNKNOWN \\"
        "    link/gre 10.0.0.1 peer 10.0.0.2 \\    gre remote 10.0.0.2 local 10.0.0.1 ttl inherit\n"
    )
    (member, bond, gre), unparsed = parse_interfaces(text)
    assert (member.kind, member.master, member.device) == ("", "bond0", "0000:03:00.0")
    assert (bond.kind, bond.master) == ("bond", "")
    assert (gre.kind, gre.parent, str(gre.source)) == ("gre", "", "10.0.0.1")
    assert unparsed == ""


def test_stacked_interfaces_resolve_to_their_underlying_interfaces() -> None:
    stack = InterfaceStack(tuple(read(NESTED).values()), "eth0")
    wires = {name: sorted(stack.wires(name)) for name in ("eth0", "br0", "vx0", "mv0", "docker0", "virbr0", "lo")}
    assert wires == {
        "eth0": ["eth0"],
        "br0": ["eth1"],
        "vx0": ["eth0"],
        "mv0": ["eth0"],
        "docker0": [],
        "virbr0": [],
        "lo": [],
    }
    assert [stack.describe(name) for name in ("eth0", "br0", "vx0", "mv0", "docker0", "virbr0")] == [
        "",
        "bridge with eth1",
        "vxlan over eth0",
        "macvlan over eth0",
        "docker bridge",
        "libvirt bridge",
    ]


def test_interfaces_stacked_in_a_cycle_have_no_underlying_interface() -> None:
    stack = InterfaceStack((Interface("a", parent="b"), Interface("b", parent="a")))
    assert stack.wires("a") == frozenset()
    assert stack.wires("absent") == frozenset()


def test_bridge_over_a_bond_inherits_the_speed_and_network_cards_of_the_bond() -> None:
    stack = InterfaceStack(
        (
            Interface("p1", speed=10000, master="bond0", device="0000:03:00.0", switch="leaf1"),
            Interface("p2", speed=1000, master="bond0", device="0000:03:00.1", switch="leaf2"),
            Interface("bond0", kind="bond", speed=20000, master="br0"),
            Interface("br0", kind="bridge", speed=10),
            Interface("wg0", kind="wireguard"),
        ),
        "br0",
    )
    assert (stack.speed("bond0"), stack.speed("br0"), stack.speed("wg0")) == (20000, 20000, 20000)
    assert stack.wires("wg0") == {"p1", "p2"}
    assert stack.cards("br0") == {"0000:03:00"}
    assert stack.switches("br0") == {"leaf1", "leaf2"}
    assert stack.describe("bond0") == "bond of p1 and p2"


def test_macvlan_over_veth_has_unknown_speed() -> None:
    stack = InterfaceStack(
        (Interface("eth0", kind="veth"), Interface("mv0", kind="macvlan", parent="eth0", speed=10000))
    )
    assert stack.speed("mv0") is None
    looped = InterfaceStack((Interface("a", parent="b", speed=1), Interface("b", parent="a", speed=1)))
    assert looped.speed("a") is None


def test_routes_of_several_interfaces_are_parsed() -> None:
    routes = parse_routes((FIXTURES / "nested-routes.txt").read_text())
    assert routes[:3] == (
        Route(ip_network("0.0.0.0/0"), "eth0", ip_address("10.0.0.254"), 0),
        Route(ip_network("0.0.0.0/0"), "br0", ip_address("10.1.0.254"), 200),
        Route(ip_network("::/0"), "eth0", ip_address("fd00::ff"), 1024),
    )
    assert Route(ip_network("10.5.0.0/24"), "vx0") in routes
    assert Route(ip_network("10.98.0.0/16"), "eth0", ip_address("10.0.0.7")) in routes
    assert not any(route.network == ip_network("10.99.0.0/16") for route in routes)
    assert first_default(routes) == "10.0.0.254 dev eth0"


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("default via 10.0.0.1 dev eth0 proto dhcp metric 100", "10.0.0.1 dev eth0"),
        ("default dev tun0 scope link", "dev tun0"),
        ("default via fe80::1 dev eth0 metric 1024 pref medium", "fe80::1 dev eth0"),
        ("10.0.0.0/24 dev eth0 proto kernel", ""),
    ],
)
def test_gateway_and_device_of_the_first_default_route_are_returned(line: str, expected: str) -> None:
    assert first_default(parse_routes(line)) == expected


def test_route_with_lower_metric_comes_first() -> None:
    text = "default via 10.0.0.1 dev eth0 metric 200\ndefault via 10.1.0.1 dev eth1 metric 100\n"
    assert [route.interface for route in parse_routes(text)] == ["eth1", "eth0"]


@given(st.text(max_size=300))
def test_arbitrary_text_never_raises(text: str) -> None:
    assert_never_raises(parse_routes, text)
    assert_never_raises(lambda part: with_hardware((Interface("eth0"),), part), text)


def test_speed_device_and_switch_are_added_to_the_parsed_interfaces() -> None:
    text = "eth0 speed 10000\neth0 device 0000:03:00.1\neth0 switch leaf 1\neth1 speed -1\neth2 speed 4294967295\n"
    interfaces = (
        Interface("eth0"),
        Interface("eth1", device="virtio1"),
        Interface("eth2"),
        Interface("v", kind="veth"),
    )
    one, two, three, four = with_hardware(interfaces, text + "v speed 10000\n")
    assert (one.speed, one.device, one.switch) == (10000, "0000:03:00.1", "leaf 1")
    assert (two.speed, two.device) == (None, "virtio1")
    assert three.speed is four.speed is None


def test_routes_beyond_limit_are_dropped_and_default_route_is_kept() -> None:
    lines = [f"10.{number // 256}.{number % 256}.0/24 dev eth1" for number in range(2 * MAX_ROUTES)]
    routes = parse_routes("\n".join([*lines, "default via 192.0.2.1 dev eth0"]))
    assert len(routes) == MAX_ROUTES
    assert routes[0].is_default
