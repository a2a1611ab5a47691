"""The discovery of a cluster through one node: its peers' hosts, their SSH settings, and the unsaved directory."""

import asyncio
import socket
import tomllib
from contextlib import nullcontext
from dataclasses import replace
from ipaddress import ip_address
from pathlib import Path
from typing import Any

import pytest

from corotui.cluster.model import Node, Ssh
from corotui.directory.directory import Directory
from corotui.directory.known_clusters import user_known_hosts
from corotui.errors import AuthenticationError, CorotuiError, WorkError
from corotui.ssh.openssh import SshTarget, known_keys, remember_key
from corotui.ssh.prompts import NonInteractive, Secret
from corotui.ssh.reachability import SshRoute, first_open
from corotui.stack.facts.model import NodeFacts
from corotui.workflow.changes.members import with_ssh_defaults
from corotui.workflow.unsaved import UnsavedWorkflow
from corotui.workflow.workflow import Workflow
from tests.support.discovery import answering, fake_network, nodelist_conf
from tests.support.states import facts

CONF = nodelist_conf(("node1", "10.77.0.1"), ("node2", "10.77.0.2"))
FACTS = replace(facts("node1", conf=CONF), resolves={"node2": (ip_address("192.0.2.2"),)})
"""node1, on which the name node2 resolves to a management address."""


@pytest.fixture(autouse=True)
def _own_state_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))


async def discovered(seed: Node, node_facts: NodeFacts = FACTS, **network: Any) -> UnsavedWorkflow:
    workflow = UnsavedWorkflow(seed, prompter=NonInteractive())
    with pytest.MonkeyPatch.context() as monkeypatch:
        fake_network(monkeypatch, answering(node_facts), **network)
        await workflow.discover()
    return workflow


@pytest.mark.parametrize(
    ("seed", "names", "closed", "peer"),
    [
        ("192.0.2.1", {}, (), "192.0.2.2"),
        ("192.0.2.1", {}, ("192.0.2.2",), "10.77.0.2"),
        ("192.0.2.1", {}, ("192.0.2.2", "10.77.0.2"), "192.0.2.2"),
        ("192.0.2.1", {"node2": "198.51.100.9"}, (), "192.0.2.2"),  # this node2 may belong to another cluster
        ("10.77.0.1", {}, (), "10.77.0.2"),
        ("node1", {"node2": "198.51.100.2"}, (), "node2"),
        ("node1", {}, (), "192.0.2.2"),
        ("node1.mgmt.example", {"node2.mgmt.example": "198.51.100.2"}, (), "node2.mgmt.example"),
        ("node10.example", {"node20.example": "198.51.100.2"}, (), "192.0.2.2"),
    ],
)
async def test_peer_gets_the_most_likely_host_that_answers(
    seed: str, names: dict[str, str], closed: tuple[str, ...], peer: str
) -> None:
    workflow = await discovered(Node("seed", seed), names=names, closed=closed)
    assert [(node.name, node.host) for node in workflow.state.cluster.nodes] == [("node1", seed), ("node2", peer)]


async def test_peer_inherits_the_ssh_configuration_of_the_seed_unless_it_has_its_own(tmp_path: Path) -> None:
    (tmp_path / "key").touch()
    entry = f"Host node1\n HostName 192.0.2.1\n User admin\n Port 2222\n ProxyJump gate\n IdentityFile {tmp_path}/key\n"
    config = tmp_path / "config"
    config.write_text(entry)
    peer = (await discovered(Node("node1", "node1"), ssh_config=str(config))).state.cluster.node("node2")
    assert peer == Node("node2", "192.0.2.2", Ssh("admin", 2222, jump="gate", key=str(tmp_path / "key")))
    config.write_text(f"{entry}Host node2\n HostName 198.51.100.2\n")
    peer = (await discovered(Node("node1", "node1"), ssh_config=str(config))).state.cluster.node("node2")
    assert peer == Node("node2", "node2")


@pytest.mark.parametrize(
    ("entries", "nodes"),
    [
        ([("debian", "127.0.0.1")], [("debian", "192.0.2.1")]),
        ([("node1", "10.77.0.1"), ("node2", "127.0.1.1")], [("node1", "192.0.2.1"), ("node2", "node2")]),
        ([("node2", "10.77.0.1"), ("node1", "10.77.0.1")], [("node2", "node2"), ("node1", "192.0.2.1")]),
        ([("node1", "10.77.0.1"), ("node1", "10.77.0.2")], [("node1", "192.0.2.1"), ("node2", "10.77.0.2")]),
        ([("a", "10.77.0.2"), ("b", "10.77.0.2")], [("a", "10.77.0.2"), ("b", "b")]),
    ],
)
async def test_faulty_nodelist_gives_distinct_nodes_that_are_not_this_machine(
    entries: list[tuple[str, str]], nodes: list[tuple[str, str]]
) -> None:
    workflow = await discovered(Node("seed", "192.0.2.1"), facts("node1", conf=nodelist_conf(*entries)))
    assert [(node.name, node.host) for node in workflow.state.cluster.nodes] == nodes


async def test_unreadable_conf_suggests_sudo() -> None:
    unreadable = replace(FACTS, root=False, corosync=replace(FACTS.corosync, conf=""))
    with pytest.raises(WorkError) as raised:
        await discovered(Node("seed", "192.0.2.1"), unreadable)
    assert "--sudo" in raised.value.next_step


async def test_first_open_returns_the_first_port_that_accepts_and_keeps_a_connection(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def route(listener: socket.socket) -> SshRoute:
        return SshRoute(SshTarget("x", (("port", str(listener.getsockname()[1])),), (), None), ("127.0.0.1",))

    with socket.socket() as closed, socket.socket() as first, socket.socket() as second:
        for listener in (closed, first, second):
            listener.bind(("127.0.0.1", 0))
        first.listen()
        second.listen()
        assert await first_open([route(closed), route(first), route(second)]) == route(first)
        assert await first_open([route(closed)]) is None
        async with await asyncio.start_server(lambda _, writer: writer.close(), "127.0.0.1") as proxy:
            monkeypatch.setattr("corotui.ssh.reachability._GREETING_TIMEOUT", 60.0)
            assert await first_open([route(proxy.sockets[0])]) is None


async def test_unsaved_cluster_refuses_every_write(tmp_path: Path) -> None:
    workflow = await discovered(Node("seed", "192.0.2.1"))
    edit = workflow.edit
    writes = (
        lambda: edit.save_conf(b"totem {}"),
        lambda: edit.write_conf(b"totem {}"),
        lambda: edit.remove_node("node2"),
        lambda: edit.choose_links([]),
        lambda: workflow.directory.lock("rollout"),
    )
    for write in writes:
        with pytest.raises(CorotuiError):
            write()
    await workflow.close()
    assert not workflow.directory.path.exists()
    assert await asyncio.to_thread(lambda: list(tmp_path.iterdir())) == []


async def test_saved_cluster_has_shared_ssh_settings_that_a_new_member_inherits(tmp_path: Path) -> None:
    ssh = Ssh("admin", 2222, sudo=True, key="/keys/db")
    workflow = await discovered(Node("seed", "192.0.2.1", ssh))
    workflow.save(tmp_path / "db")
    with workflow.directory.lock("rollout"):
        assert Directory.open(tmp_path / "db").is_locked
    await workflow.close()
    written = tomllib.loads((tmp_path / "db/cluster.toml").read_text())
    assert written["ssh"] == {"user": "admin", "port": 2222, "sudo": True, "key": "/keys/db"}
    assert [set(node) for node in written["node"]] == [{"name", "host"}] * 2
    saved = Directory.open(tmp_path / "db")
    assert saved.read_conf() == CONF.encode()
    assert with_ssh_defaults(Node("node3", "node3"), saved.read_cluster().ssh).ssh == ssh


async def test_host_key_accepted_without_a_directory_is_known_in_a_directory(tmp_path: Path) -> None:
    target = SshTarget("node1", (("hostname", "node1"), ("port", "22")), (), None)
    key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"
    remember_key(user_known_hosts(), target, key)
    assert (await known_keys(target, tmp_path / "db/.corotui/known_hosts")).trusted == (key,)


class Willing(NonInteractive):
    async def password(self, node: str, prompt: str) -> Secret | None:
        return Secret.from_text("x")


@pytest.mark.parametrize("seed_needs_password", [False, True])
async def test_peer_prompts_for_a_password_only_if_the_seed_did(
    seed_needs_password: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def query(seed: Node, prompter: Any) -> NodeFacts:
        if seed_needs_password:
            await prompter.password(seed.name, "Password:")
        return FACTS

    fake_network(monkeypatch, query)
    workflow = UnsavedWorkflow(Node("seed", "192.0.2.1"), prompter=Willing())
    await workflow.discover()
    assert bool(await workflow.prompts.password("node2", "Password:")) is seed_needs_password


@pytest.mark.parametrize("has_key", [False, True])
async def test_peer_of_the_local_node_prompts_for_its_host_key_only_if_a_login_is_possible(
    has_key: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "config").write_text(f"IdentityAgent none\nIdentityFile {tmp_path}/key\n")
    if has_key:
        (tmp_path / "key").touch()
    fake_network(monkeypatch, answering(FACTS), ssh_config=str(tmp_path / "config"))
    workflow = UnsavedWorkflow(Node("seed", "localhost", local=True), prompter=Willing(accept_new_host_keys=True))
    await workflow.discover()
    assert [node.local for node in workflow.state.cluster.nodes] == [True, False]
    with nullcontext() if has_key else pytest.raises(AuthenticationError):
        assert await workflow.prompts.host_key("node2", "node2", 22, "ssh-ed25519", "SHA256:x")


@pytest.mark.parametrize("own", ["", "sudo = false\n", 'sudo = true\nuser = "other"\n'])
def test_set_login_replaces_the_setting_of_each_node(own: str, tmp_path: Path) -> None:
    text = f'# mine\n[cluster]\nname = "db"\n\n[[node]]\nname = "a"\nhost = "a"\n{own}'
    (tmp_path / "cluster.toml").write_text(text)
    workflow = Workflow(Directory.open(tmp_path), prompter=NonInteractive())
    workflow.load(evaluate=False)
    workflow.edit.set_login(sudo=True)
    workflow.saved.close()
    cluster = Directory.open(tmp_path).read_cluster()
    assert cluster.ssh == Ssh(sudo=True)
    assert cluster.nodes[0].ssh == Ssh("other" if "user" in own else None, sudo=True)
    assert (tmp_path / "cluster.toml").read_text().startswith("# mine")
