"""Host names for nodes that were given by address, and adding several nodes."""

from dataclasses import replace
from ipaddress import ip_network
from pathlib import Path

import pytest

from corotui.cluster.model import Cluster, Node, Ssh
from corotui.cluster.node_list import parse_node_list
from corotui.conf.document import conf_nodes, parse
from corotui.directory.directory import Directory
from corotui.errors import UsageError
from corotui.stack.facts.model import NodeFacts
from corotui.workflow.changes.members import with_login_of_members
from corotui.workflow.setup.new_nodes import host_names
from corotui.workflow.setup.next_action import NextAction, NextActionKind, run_action
from corotui.workflow.state import Step
from corotui.workflow.workflow import Workflow
from tests.support.conf_examples import TWO, conf
from tests.support.fake_dependencies import gatherer
from tests.support.fake_shell import FakeShell, Reply
from tests.support.networks import build_nodes
from tests.support.open_workflow import opened

FACTS = build_nodes(4, "eth0 10.77.0.{n}/24", "eth1 10.78.0.{n}/24")


def facts_of(name: str) -> NodeFacts:
    """Return the facts of the machine whose name or address ends in the same digit."""
    return replace(FACTS[f"node{name[-1]}"], hostname=f"node{name[-1]}.example.org")


def open_cluster(path: Path, nodes: str) -> Workflow:
    directory = Directory.create(path / "db", "db", [entry.node for entry in parse_node_list([nodes]).entries])
    names = [f"{prefix}{number}" for prefix in ("node", "own", "10.77.0.") for number in range(1, 5)]
    return opened(
        directory, {name: FakeShell(lambda _: Reply(), name) for name in names}, gather_facts=gatherer(facts_of)
    )


async def test_new_cluster_gets_host_names_only_when_they_are_saved(tmp_path: Path) -> None:
    workflow = open_cluster(tmp_path, "10.77.0.1 own2=10.77.0.2")
    await workflow.nodes.discover()
    await workflow.members.propose_host_names()
    assert workflow.state.node_names == ("node1", "own2")
    assert workflow.directory.read_cluster().nodes[0].name == "10.77.0.1"
    workflow.members.save_host_names()
    assert workflow.local.node("10.77.0.1") == Node("node1", "10.77.0.1")


async def test_console_names_the_nodes_and_keeps_the_chosen_links(tmp_path: Path) -> None:
    workflow = open_cluster(tmp_path, "10.77.0.1-2")
    await workflow.nodes.discover()
    workflow.edit.choose_links([ip_network("10.78.0.0/24")])
    await workflow.evaluated()
    workflow.go_to(Step.NETWORK)
    await run_action(workflow, NextAction("Use the links", NextActionKind.USE_LINKS))
    listed = conf_nodes(parse(workflow.state.proposed_conf))
    assert {node.name: node.addresses for node in listed} == {"node1": {0: "10.78.0.1"}, "node2": {0: "10.78.0.2"}}
    assert [node.name for node in workflow.directory.read_cluster().nodes] == ["node1", "node2"]


async def test_list_adds_all_new_nodes_by_host_name_and_skips_members(tmp_path: Path) -> None:
    workflow = open_cluster(tmp_path, "node[1-2]=10.77.0.[1-2]")
    workflow.edit.save_conf(conf(nodes=TWO))
    for members in ("10.77.0.1-2", "node1=10.77.0.3 10.77.0.4"):
        with pytest.raises(UsageError):
            await workflow.members.propose_additions(parse_node_list([members]).entries)
    await workflow.members.propose_additions(parse_node_list(["10.77.0.2-4"]).entries)
    listed = conf_nodes(parse(workflow.state.member_edit.conf))
    assert [(node.name, node.nodeid, node.addresses[0]) for node in listed] == [
        (f"node{number}", number, f"10.77.0.{number}") for number in range(1, 5)
    ]


@pytest.mark.parametrize("hostnames", [("localhost.localdomain", ""), ("same", "Same"), ("taken", "10.0.0.9")])
def test_unsuitable_host_name_is_not_used(hostnames: tuple[str, str]) -> None:
    nodes = [Node(address, address) for address in ("10.0.0.1", "10.0.0.2")]
    facts = {node.name: replace(FACTS["node1"], hostname=name) for node, name in zip(nodes, hostnames, strict=True)}
    assert host_names(nodes, facts, ["taken"]) == {}


def test_host_selects_a_node_only_if_it_is_unique_and_no_name() -> None:
    cluster = Cluster("db", (Node("a", "b"), Node("b", "h"), Node("c", "shared"), Node("d", "shared")))
    assert [cluster.name_of(word) for word in ("b", "h", "shared")] == ["b", "b", "shared"]


def test_new_node_gets_the_login_that_all_members_have():
    login = Ssh(user="ec2-user", sudo=True)
    cluster = Cluster("db", (Node("a", "10.0.0.1", login), Node("b", "10.0.0.2", login)))
    assert with_login_of_members(Node("c", "10.0.0.3"), cluster).ssh == login
    assert with_login_of_members(Node("c", "10.0.0.3", Ssh(user="root")), cluster).ssh == Ssh(user="root")
    mixed = Cluster("db", (*cluster.nodes, Node("d", "10.0.0.4", Ssh(user="admin"))))
    assert with_login_of_members(Node("c", "10.0.0.3"), mixed).ssh == Ssh()
