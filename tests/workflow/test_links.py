"""Generating corosync.conf from chosen links. In an existing file, only the addresses change."""

import asyncio
from dataclasses import replace
from ipaddress import ip_address
from pathlib import Path

import pytest

from corotui.cluster.model import Cluster, Node
from corotui.conf.document import conf_nodes, parse
from corotui.directory.directory import Directory
from corotui.errors import RefusedError, UsageError
from corotui.setup.network.proposals import propose_links
from corotui.stack.facts.model import Cloud, Corosync, NodeFacts
from corotui.workflow.setup.link_selection import address_on_link, conf_from_links
from corotui.workflow.setup.next_action import NextActionKind, main_action
from corotui.workflow.state import Step
from corotui.workflow.workflow import Workflow
from tests.support.command_line import CommandLine
from tests.support.fake_dependencies import gatherer
from tests.support.networks import build_nodes
from tests.support.open_workflow import opened

TUNED = b"""# the shop's ring, tuned after the outage of March
totem {
  version: 2
  cluster_name: shop
  transport: knet
  token: 10000
  consensus: 15000
  interface {
    linknumber: 0
    knet_link_priority: 20
  }
}

quorum {
  provider: corosync_votequorum
  wait_for_all: 1
  device {
    model: net
    net {
      host: 10.9.9.9
      algorithm: ffsplit
    }
  }
}
nodelist {
  # the old room
  node {
    nodeid: 12
    ring0_addr: 10.0.0.2
    name: node2
  }
  node {
    name: node1
    ring0_addr: 10.0.0.1
    quorum_votes: 1
    nodeid: 11
  }
}
""".replace(b"0\n", b"0  \n")
THREE = build_nodes(2, "eth0 10.0.0.{n}/24 gw=10.0.0.254", "eth1 10.1.0.{n}/24 speed=10000", "eth2 10.2.0.{n}/24")
THREE = {name: replace(node, corosync=Corosync("3.1.7", "/usr/sbin/corosync")) for name, node in THREE.items()}


async def at_network(path: Path, conf: bytes = TUNED, facts: dict[str, NodeFacts] = THREE) -> Workflow:
    directory = Directory.create(path / "db", "shop")
    for number, name in enumerate(facts, 1):
        directory.add_node(Node(name, f"10.0.0.{number}"))
    directory.write_conf(conf)
    workflow = opened(directory, gather_facts=gatherer(facts.__getitem__))
    await workflow.nodes.discover()
    workflow.go_to(Step.NETWORK)
    return workflow


async def chosen(workflow: Workflow, *networks: str) -> bytes:
    known = {str(link.network): link.network for link in workflow.state.known_links}
    workflow.edit.choose_links([known[network] for network in networks])
    await workflow.evaluated()
    return workflow.edit.propose_conf()


def shown(workflow: Workflow) -> dict[int, str]:
    return {number: str(link.network) for number, link in workflow.state.selected_links.items()}


async def test_links_in_conf_override_recommended_and_saved_links(tmp_path: Path) -> None:
    workflow = await at_network(tmp_path)
    assert shown(workflow) == {0: "10.0.0.0/24"}
    assert main_action(workflow.state).kind is NextActionKind.NEXT
    await chosen(workflow, "10.2.0.0/24")
    await workflow.close()
    again = opened(workflow.directory)
    await again.evaluated()
    assert shown(again) == {0: "10.0.0.0/24"}


def with_interfaces(conf: bytes, *links: int) -> bytes:
    """Return the file with an `interface` section for each link. A file that has one section gets one for each link."""
    sections = b"".join(b"  interface {\n    linknumber: %d\n  }\n" % link for link in links)
    return conf.replace(b"}\n\nquorum {", sections + b"}\n\nquorum {")


async def test_adding_link_adds_one_line_per_node_and_an_interface_section(tmp_path: Path) -> None:
    workflow = await at_network(tmp_path)
    expected = TUNED.replace(b"ring0_addr: 10.0.0.2\n", b"ring0_addr: 10.0.0.2\n    ring1_addr: 10.1.0.2\n")
    expected = expected.replace(b"ring0_addr: 10.0.0.1\n", b"ring0_addr: 10.0.0.1\n    ring1_addr: 10.1.0.1\n")
    expected = with_interfaces(expected, 1)
    assert await chosen(workflow, "10.0.0.0/24", "10.1.0.0/24") == expected
    assert await chosen(workflow, "10.1.0.0/24", "10.0.0.0/24") == expected  # the file's link order is kept
    assert main_action(workflow.state).label == "Use 2 links"
    workflow.edit.save_conf(expected)
    await workflow.evaluated()
    assert workflow.state.chosen_links == ()
    assert shown(workflow) == {0: "10.0.0.0/24", 1: "10.1.0.0/24"}
    assert await chosen(workflow, "10.0.0.0/24") == TUNED
    assert await chosen(workflow, "10.0.0.0/24", "10.1.0.0/24") == expected


async def test_replacing_link_keeps_its_number_and_settings(tmp_path: Path) -> None:
    workflow = await at_network(tmp_path)
    assert await chosen(workflow, "10.2.0.0/24") == TUNED.replace(b"ring0_addr: 10.0.0.", b"ring0_addr: 10.2.0.")


async def test_two_links_in_one_network_are_both_kept(tmp_path: Path) -> None:
    facts = build_nodes(2, "eth0 10.0.0.{n}/24", "eth1 10.0.0.1{n}/24", "eth2 10.2.0.{n}/24")
    twice = TUNED
    for n in (b"1", b"2"):
        twice = twice.replace(
            b"ring0_addr: 10.0.0.%s\n" % n, b"ring0_addr: 10.0.0.%s\n    ring1_addr: 10.0.0.1%s\n" % (n, n)
        )
    workflow = await at_network(tmp_path, twice, facts)
    assert shown(workflow) == {0: "10.0.0.0/24", 1: "10.0.0.0/24"}
    for n in (b"1", b"2"):
        twice = twice.replace(
            b"ring1_addr: 10.0.0.1%s\n" % n, b"ring1_addr: 10.0.0.1%s\n    ring2_addr: 10.2.0.%s\n" % (n, n)
        )
    assert await chosen(workflow, "10.0.0.0/24", "10.2.0.0/24") == with_interfaces(twice, 2)


async def test_removing_link_removes_its_interface_section(tmp_path: Path) -> None:
    workflow = await at_network(tmp_path, await chosen(await at_network(tmp_path / "a"), "10.0.0.0/24", "10.1.0.0/24"))
    conf = await chosen(workflow, "10.1.0.0/24")
    assert conf.count(b"interface") == 1
    assert b"linknumber: 0" not in conf
    assert [dict(node.addresses) for node in conf_nodes(parse(conf))] == [{1: "10.1.0.2"}, {1: "10.1.0.1"}]
    workflow.edit.save_conf(conf)
    await workflow.evaluated()
    assert shown(workflow) == {1: "10.1.0.0/24"}


async def test_unnamed_nodes_keep_their_pacemaker_names(tmp_path: Path) -> None:
    """Pacemaker uses ring0_addr if that is a host name, and otherwise the output of `uname -n`."""
    bare = TUNED.replace(b"    name: node2\n", b"").replace(b"    name: node1\n", b"")
    both = await chosen(await at_network(tmp_path, bare), "10.0.0.0/24", "10.1.0.0/24")
    assert [node.name for node in conf_nodes(parse(both))] == ["node2", "node1"]
    named = bare.replace(b"ring0_addr: 10.0.0.", b"ring0_addr: shop")
    names = {f"shop{n}": (ip_address(f"10.0.0.{n}"),) for n in (1, 2)}
    facts = {name: replace(node, resolves=names) for name, node in THREE.items()}
    moved = await chosen(await at_network(tmp_path / "a", named, facts), "10.2.0.0/24")
    assert [(node.name, node.addresses[0]) for node in conf_nodes(parse(moved))] == [
        ("shop2", "10.2.0.2"),
        ("shop1", "10.2.0.1"),
    ]


@pytest.mark.parametrize(
    ("conf", "why"),
    [
        (b"totem {\n version: 2\n interface {\n  bindnetaddr: 10.0.0.0\n }\n}\n", "no nodelist"),
        (TUNED.replace(b"knet\n", b"udpu\n").replace(b"    knet_link_priority: 20  \n", b""), "reject"),
        (TUNED.replace(b"name: node2", b"name: gone").replace(b"10.0.0.2", b"10.0.0.7"), "gone"),
    ],
)
async def test_impossible_link_change_is_refused_and_file_is_unchanged(tmp_path: Path, conf: bytes, why: str) -> None:
    workflow = await at_network(tmp_path, conf)
    with pytest.raises(RefusedError, match=why):
        await chosen(workflow, "10.0.0.0/24", "10.1.0.0/24")
    assert (tmp_path / "db" / "corosync.conf").read_bytes() == conf


def test_network_command_writes_selected_links_to_conf(tmp_path: Path, run: CommandLine) -> None:
    directory = asyncio.run(at_network(tmp_path)).directory
    run("network", directory.path, "--use", "10.0.0.0/24")
    assert directory.read_conf() == TUNED
    run("network", directory.path, "--use", "10.0.0.0/24", "--use", "10.2.0.0/24")
    assert "link 1" in run.err
    assert "corotui apply" in run.err
    assert "[x] 10.2.0.0/24  link 1" in run.out
    assert directory.read_conf().count(b"ring1_addr: 10.2.0.") == 2


CLUSTER = Cluster("db", tuple(Node(f"node{n}", f"10.0.0.{n}") for n in (1, 2)))


def conf(facts: dict[str, NodeFacts], version: str = "", cloud: Cloud | None = None) -> str:
    made = {
        name: replace(node, corosync=Corosync(version, "/usr/sbin/corosync" if version else ""), cloud=cloud)
        for name, node in facts.items()
    }
    return conf_from_links(CLUSTER, propose_links(made)[:1], made).decode()


def test_bindnetaddr_uses_the_nodes_netmask() -> None:
    assert "bindnetaddr: 10.0.0.64\n" in conf(build_nodes(2, "eth0 10.0.0.7{n}/26"), "1.4.2")


def test_corosync_1_4_needs_a_common_bindnetaddr() -> None:
    zones = build_nodes(2, "eth0 10.0.{n}.1/24 gw=10.0.{n}.254")
    with pytest.raises(UsageError, match="bindnetaddr"):
        conf(zones, "1.4.2")
    assert "ring0_addr: 10.0.1.1" in conf(zones, "3.1.7")


def test_cloud_nodes_get_longer_token_timeout() -> None:
    assert "token: 30000" in conf(build_nodes(2, "eth0 10.0.0.{n}/24"), "3.1.7", Cloud("ec2"))
    assert "token:" not in conf(build_nodes(2, "eth0 10.0.0.{n}/24"), "3.1.7")


def with_addresses(*lines: str) -> dict[str, NodeFacts]:
    nodes = build_nodes(2, "eth0 10.0.0.{n}/24 10.5.0.{n}/24 gw=10.0.0.254", *lines)
    return {name: replace(node, corosync=Corosync("3.1.7", "/usr/sbin/corosync")) for name, node in nodes.items()}


@pytest.mark.parametrize("interface", ["wg0 10.8.{n}.1/32 kind=wireguard", "dummy0 10.8.{n}.1/32 kind=dummy"])
async def test_link_on_host_addresses_is_added_once_and_removed(interface: str, tmp_path: Path) -> None:
    workflow = await at_network(tmp_path, facts=with_addresses(interface))
    await workflow.members.propose_links("10.8.0.0/16", remove=False)
    conf = workflow.state.member_edit.conf
    assert {node.addresses[1] for node in conf_nodes(parse(conf))} == {"10.8.1.1", "10.8.2.1"}
    workflow.members.drop_proposal()
    workflow.edit.save_conf(conf)
    with pytest.raises(UsageError):
        await workflow.members.propose_links("10.8.0.0/16", remove=False)
    third = build_nodes(3, interface.replace("{n}", "9"))["node3"]
    assert address_on_link(third, workflow.state.conf_links[1]) == ip_address("10.8.9.1")
    await workflow.members.propose_links("10.8.0.0/16", remove=True)
    assert b"ring1_addr" not in workflow.state.member_edit.conf


async def test_links_on_one_interface_are_a_finding(tmp_path: Path) -> None:
    workflow = await at_network(tmp_path, facts=with_addresses())
    assert "links-share-interface" not in {finding.code for finding in workflow.state.findings}
    await workflow.members.propose_links("10.5.0.0/24", remove=False)
    await workflow.evaluated()
    assert "links-share-interface" in {finding.code for finding in workflow.state.findings}
