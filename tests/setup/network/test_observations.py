"""Selection of the links and ports to probe."""

from dataclasses import replace
from ipaddress import ip_address, ip_network

import pytest

from corotui.conf import summary
from corotui.conf.generate import ClusterSpec, NodeSpec, generate_conf
from corotui.conf.version import Version
from corotui.setup.network.findings import interface_remedy
from corotui.setup.network.model import Endpoint, LinkProposal
from corotui.setup.network.probing.observations import (
    ProbePath,
    QnetdServer,
    configured_paths,
    configured_qnetd,
    on_free_ports,
    proposed_paths,
)
from corotui.stack.facts.machine import parse_routes
from corotui.stack.facts.model import Address, Interface, NodeFacts, PortUse

V1 = Version(1, 4, 2)
V2 = Version(2, 4, 6)
V3 = Version(3, 1, 7)


@pytest.mark.parametrize(
    ("text", "release", "ports"),
    [
        ("", V3, (5405, 5406)),
        ("", V2, (5405, 5405)),
        ("interface { linknumber: 1\nmcastport: 5505\n}", V3, (5405, 5505)),
        ("interface { linknumber: 0\nmcastport: 0\n}", V3, (5405, 5406)),
        ("interface { ringnumber: 0\nbroadcast: yes\n}\ninterface { ringnumber: 1\n}", V2, (5405, 5407)),
        (
            "interface { ringnumber: 0\nmcastport: 5405\n}\ninterface { ringnumber: 1\nmcastport: 5409\n}",
            V1,
            (5405, 5409),
        ),
    ],
)
def test_link_ports_depend_on_release(text: str, release: Version, ports: tuple[int, int]) -> None:
    body = text.replace("{ ", "{\n")
    conf = summary.summarize(f"totem {{\nversion: 2\n{body}\n}}\n".encode(), release)
    assert (conf.ports[0], conf.ports[1]) == ports


def node(number: int) -> NodeFacts:
    eth0 = Interface("eth0", mtu=9000, up=True, addresses=(Address(ip_address(f"10.0.0.{number}"), 24),))
    return NodeFacts(f"node{number}", 0.0, interfaces=(eth0,), resolves={"peer": (ip_address("10.0.0.2"),)})


def test_configured_paths_use_nodelist_addresses() -> None:
    text = b"""totem {
    version: 2
    interface {
        linknumber: 0
        mcastport: 5505
    }
}
nodelist {
    node {
        nodeid: 1
        name: a
        ring0_addr: 10.0.0.1
        ring1_addr: 10.9.0.1
    }
    node {
        nodeid: 2
        ring0_addr: peer
        ring1_addr: 10.9.0.2
    }
    node {
        nodeid: 3
        ring0_addr: 10.0.0.77
    }
}
"""
    conf = summary.summarize(text, V3)
    first, second = configured_paths(conf, {"a": node(1), "peer": node(2)})
    assert (first.link, first.port, first.probed_port) == (0, 5505, 5505)
    assert [(end.node, end.interface, str(end.address), end.mtu) for end in first.ends] == [
        ("a", "eth0", "10.0.0.1", 9000),
        ("peer", "eth0", "10.0.0.2", 9000),
    ]
    assert second.port == 5406
    assert [(end.node, end.interface) for end in second.ends] == [("a", ""), ("peer", "")]


def test_configured_endpoint_includes_interface_state() -> None:
    text = b"totem {\nversion: 2\n}\nnodelist {\nnode {\nnodeid: 1\nname: a\nring0_addr: 10.0.0.1\n}\n}\n"
    off = replace(node(1).interfaces[0], up=False, enabled=False)
    (path,) = configured_paths(summary.summarize(text, V3), {"a": replace(node(1), interfaces=(off,))})
    (end,) = path.ends
    assert (end.prefix, end.state) == (24, "off")
    assert interface_remedy(end).commands == ("ip link set dev eth0 up",)


@pytest.mark.parametrize(("route", "mtu"), [("default dev eth0", 9000), ("", None)])
def test_address_on_lo_uses_mtu_of_default_route(route: str, mtu: int | None) -> None:
    text = b"totem {\nversion: 2\n}\nnodelist {\nnode {\nnodeid: 1\nname: a\nring0_addr: 10.255.0.1\n}\n}\n"
    lo = Interface("lo", mtu=65536, up=True, loopback=True, addresses=(Address(ip_address("10.255.0.1"), 32),))
    facts = replace(node(1), interfaces=(lo, *node(1).interfaces), routes=parse_routes(route))
    (path,) = configured_paths(summary.summarize(text, V3), {"a": facts})
    assert [(end.interface, end.mtu) for end in path.ends] == [("lo", mtu)]


def test_corosync_1_paths_come_from_bindnetaddr() -> None:
    text = b"totem {\nversion: 2\ninterface {\nringnumber: 0\nbindnetaddr: 10.0.0.0\nmcastport: 5405\n}\n}\n"
    ends = tuple(Endpoint(f"node{n}", "eth0", ip_address(f"10.0.0.{n}")) for n in (1, 2))
    proposal = LinkProposal(ip_network("10.0.0.0/24"), ends)
    (path,) = configured_paths(summary.summarize(text, V1), {}, [proposal])
    assert (path.link, path.port, path.ends) == (0, 5405, ends)


def test_configured_qnetd_returns_the_server_from_the_conf() -> None:
    text = b"quorum {\nprovider: corosync_votequorum\ndevice {\nmodel: net\nnet {\nhost: qnetd.example\n}\n}\n}\n"
    assert configured_qnetd(summary.summarize(text, V3)) == QnetdServer("qnetd.example", 5403)
    assert configured_qnetd(summary.summarize(b"quorum {\nprovider: corosync_votequorum\n}\n", V3)) is None


@pytest.mark.parametrize("release", [V3, V2])
def test_proposed_paths_use_ports_of_generated_configuration(release: Version) -> None:
    addresses = ("10.0.0.1", "10.0.1.1")
    ends = [(Endpoint("node1", "eth0", ip_address(address)),) for address in addresses]
    paths = proposed_paths(
        [LinkProposal(ip_network(addresses[0]), endpoints) for endpoints in ends], grammar=release.grammar
    )
    text = generate_conf(ClusterSpec("db", (NodeSpec("node1", 1, addresses),), release))
    assert tuple(path.port for path in paths) == summary.ring_ports(summary.summarize(text, release))


def test_used_port_is_replaced_by_next_free_port() -> None:
    paths = [ProbePath(link, 5405 + link, 5405 + link, ()) for link in (0, 1)]
    uses = (PortUse("udp", "10.0.0.1", 5405), PortUse("udp", "*", 5407), PortUse("tcp", "*", 5406))
    found = on_free_ports(paths, {"node1": replace(node(1), ports=uses), "node2": node(2)})
    assert [(path.port, path.probed_port) for path in found] == [(5405, 5408), (5406, 5406)]
