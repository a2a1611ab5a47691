"""`corotui adopt`: importing a node's corosync.conf, and parsing node arguments."""

import asyncio
from dataclasses import replace
from ipaddress import ip_address
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.cli.commands.clusters import parse_node
from corotui.cli.main import main
from corotui.cluster.model import Cluster, Node, Ssh, name_fault
from corotui.conf.constants import CONF_PATH, MAX_NODES
from corotui.directory.directory import Directory
from corotui.errors import NodeUnreachableError, UsageError, WorkError
from corotui.ssh.connections import Connections
from corotui.ssh.prompts import NonInteractive
from corotui.stack.facts.model import NodeFacts
from corotui.stack.facts.pmxcfs import Pmxcfs, PmxcfsState
from corotui.workflow.clusters import adopt
from corotui.workflow.discovery import discover
from tests.support.assertions import assert_never_raises
from tests.support.discovery import answering, fake_network
from tests.support.facts_builder import interface
from tests.support.states import facts


def conf_of(count: int) -> str:
    nodes = (
        f"node {{\n name: n{i}\n nodeid: {i}\n ring0_addr: 10.77.{i >> 8}.{i & 255}\n}}\n" for i in range(1, count + 1)
    )
    return f"totem {{\n cluster_name: db\n}}\nnodelist {{\n{''.join(nodes)}}}\n"


CONTACT = Node("contact", "db.example")
COMPLETE = facts("node1", conf=conf_of(3))
TRUNCATED = replace(COMPLETE, corosync=replace(COMPLETE.corosync, conf="totem {"))


def _adopted(seed: Node, node_facts: NodeFacts, *, fallback_name: str) -> tuple[str, tuple[Node, ...], bytes]:
    connections = Connections(Cluster("x"), known_hosts=Path("unused"), prompter=NonInteractive())
    with pytest.MonkeyPatch.context() as monkeypatch:
        fake_network(monkeypatch, answering(node_facts))
        found = asyncio.run(discover(connections, seed, fallback_name=fallback_name))
    return found.cluster.name, found.cluster.nodes, found.conf


def test_adopt_accepts_maximum_cluster_size() -> None:
    text = conf_of(MAX_NODES)
    name, nodes, conf = _adopted(CONTACT, facts("node1", conf=text), fallback_name="x")
    assert (name, len(nodes), nodes[0].host, conf) == ("db", MAX_NODES, "db.example", text.encode())


def test_adopt_connects_to_all_nodes_on_the_network_of_the_given_host() -> None:
    text = conf_of(2).replace("nodeid: 1", "ring1_addr: 10.78.0.1").replace("nodeid: 2", "ring1_addr: 10.78.0.2")
    _, nodes, _ = _adopted(Node("contact", "10.78.0.1"), facts("node1", conf=text), fallback_name="x")
    assert [node.host for node in nodes] == ["10.78.0.1", "10.78.0.2"]


def test_adopt_identifies_the_contacted_node_by_an_address_on_its_loopback_interface() -> None:
    node_facts = replace(
        facts("node1", conf=conf_of(3)), hostname="web", fqdn="web", interfaces=(interface("lo", "10.77.0.2/32"),)
    )
    _, nodes, _ = _adopted(CONTACT, node_facts, fallback_name="x")
    assert [node.host for node in nodes] == ["10.77.0.1", "db.example", "10.77.0.3"]


@pytest.mark.parametrize(
    ("cluster", "directory", "name"),
    [("db", "x", "db"), ("my cluster", "x", "x"), ("München", "x", "x"), ("my cluster", "my folder", "cluster")],
)
def test_adopt_replaces_invalid_cluster_name(cluster: str, directory: str, name: str) -> None:
    text = conf_of(3).replace("cluster_name: db", f"cluster_name: {cluster}").encode()
    found, _, conf = _adopted(CONTACT, facts("node1", conf=text.decode("latin-1")), fallback_name=directory)
    assert (found, conf) == (name, text)


def test_adopt_replaces_an_invalid_node_name_with_one_based_on_the_node_id() -> None:
    nodes = (
        "name: n1\nnodeid: 1\nring0_addr: fd00::1",
        "nodeid: 5\nring0_addr: fd00::2",
        "name: my node\nnodeid: 3\nring0_addr: fd00::3",
        "nodeid: 4\nring0_addr: 10.0.0.4",
    )
    text = "nodelist {\n" + "".join(f"node {{\n{node}\n}}\n" for node in nodes) + "}\n"
    _, adopted, _ = _adopted(Node("contact", "10.0.0.4"), facts("node1", conf=text), fallback_name="db")
    assert [(node.name, node.host) for node in adopted] == [
        ("n1", "fd00::1"),
        ("node5", "fd00::2"),
        ("node3", "fd00::3"),
        ("10.0.0.4", "10.0.0.4"),
    ]


@pytest.mark.parametrize(
    ("node_facts", "pattern"),
    [
        (TRUNCATED, r"\b7\b"),
        (facts("node1", conf="totem {\n}\n"), "nodelist"),
        (facts("node1"), CONF_PATH),
    ],
)
def test_adopt_rejects_a_corosync_conf_that_is_missing_truncated_or_lists_no_nodes(
    node_facts: NodeFacts, pattern: str
) -> None:
    with pytest.raises(WorkError, match=pattern) as refused:
        _adopted(CONTACT, node_facts, fallback_name="x")
    assert refused.value.node == "contact"


def use_node(monkeypatch: pytest.MonkeyPatch, node_facts: NodeFacts) -> None:
    """Make `adopt` receive these facts from every host except db, whose name does not resolve."""

    async def query(node: Node, *_: object) -> NodeFacts:
        if node.host == "db":
            raise NodeUnreachableError("the host name does not resolve", node="db", stage="resolve")
        return node_facts

    fake_network(monkeypatch, query)


@pytest.mark.parametrize("where", [".", "new", "empty"])
def test_adopt_accepts_current_new_or_empty_directory(
    where: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    here = tmp_path / "ring"
    (here / "empty").mkdir(parents=True)
    if where == ".":
        (here / "empty").rmdir()

    use_node(monkeypatch, facts("node1", conf=conf_of(2).replace("cluster_name: db", "")))
    monkeypatch.chdir(here)
    assert main(["adopt", where, "root@10.77.0.1"]) == 0
    assert [node.name for node in Directory.open(Path(where)).read_cluster().nodes] == ["n1", "n2"]
    assert {path.name for path in tmp_path.iterdir()} <= {"ring", "state"}


@pytest.mark.parametrize("words", ["db root@n1", "db 10.77.0.1", "db n1", "./db n1"])
def test_adopt_takes_the_directory_and_then_the_host(
    words: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    use_node(monkeypatch, COMPLETE)
    monkeypatch.chdir(tmp_path)
    assert main(["adopt", *words.split()]) == 0
    assert [path.parent.name for path in tmp_path.glob("*/cluster.toml")] == ["db"]


async def test_adopt_resolves_the_ssh_key_path_relative_to_the_working_directory(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    use_node(monkeypatch, facts("node1", conf=conf_of(2)))
    monkeypatch.chdir(tmp_path)
    await adopt(Path("db"), Node("node1", "10.77.0.1", Ssh(key="keys/id")), NonInteractive())
    assert {node.ssh.key for node in Directory.open("db").read_cluster().nodes} == {str(tmp_path / "keys/id")}


@pytest.mark.parametrize(
    ("text", "name", "user", "host", "port"),
    [
        ("10.0.0.1", "10.0.0.1", None, "10.0.0.1", None),
        ("a=root@10.0.0.1:2222", "a", "root", "10.0.0.1", 2222),
        ("ec2-user@db1.example.org", "db1", "ec2-user", "db1.example.org", None),
        ("b=[fd00::1]:22", "b", None, "fd00::1", 22),
        ("b=fd00::1", "b", None, "fd00::1", None),
        ("root@fd00::1", "fd00--1", "root", "fd00::1", None),
        ("[::1]:22", "1", None, "::1", 22),
        ("fe80::1%eth0", "fe80--1-eth0", None, "fe80::1%eth0", None),
    ],
)
def test_parse_node_accepts_valid_destinations(
    text: str, name: str, user: str | None, host: str, port: int | None
) -> None:
    node = parse_node(text, sudo=True)
    assert (node.name, node.ssh.user, node.host, node.ssh.port) == (name, user, host, port)
    assert node.ssh.sudo is (user != "root")
    assert name_fault(node.name) == ""


@pytest.mark.parametrize(
    "text", ["", "@h", "a=", "h:0", "h:65536", "h:¹", "h:" + "9" * 5000, "h:x", "-oProxyCommand=x", "root@-h"]
)
def test_parse_node_rejects_invalid_destinations(text: str) -> None:
    with pytest.raises(UsageError):
        parse_node(text)


@given(st.text(max_size=40))
def test_parse_node_raises_no_exception_other_than_usage_error(text: str) -> None:
    assert_never_raises(parse_node, text, allowed=UsageError)


@pytest.mark.parametrize("owner", ["n2", "n3"])
async def test_address_that_two_proxmox_nodes_publish_goes_to_its_owner(owner: str, tmp_path: Path) -> None:
    shared = "192.0.2.9"
    pmxcfs = Pmxcfs(PmxcfsState.OK, addresses={"n2": shared, "n3": shared})
    node_facts = replace(COMPLETE, hostname="n1", pmxcfs=pmxcfs, resolves={owner: (ip_address(shared),)})
    warnings: list[object] = []
    with pytest.MonkeyPatch.context() as monkeypatch:
        fake_network(monkeypatch, answering(node_facts))
        cluster = await adopt(tmp_path / "db", CONTACT, NonInteractive(), warn=warnings.append)
    hosts = {node.name: node.host for node in cluster.nodes if node.name != "n1"}
    assert hosts == {"n2": "10.77.0.2", "n3": "10.77.0.3", owner: shared}
    assert len(warnings) == 1
