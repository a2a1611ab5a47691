"""Who we are, where we go, and what is said of a node that cannot be reached."""

from __future__ import annotations

import asyncio
import errno
import socket
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path
from typing import cast

import asyncssh
import pytest

from corotui.cluster.model import Node, Ssh
from corotui.errors import AuthenticationError, HostKeyError, NodeUnreachableError
from corotui.ssh.connect import Connector
from corotui.ssh.openssh import resolve_target
from corotui.ssh.prompts import CachedPrompts, NonInteractive, Secret
from tests.support.ssh.connection_factory import ConnectionFactory
from tests.support.ssh.scripted_operator import Operator
from tests.support.ssh.sshd import USER, Sshd, free_port, make_key, public, running

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def known(reach: ConnectionFactory, sshd: Sshd) -> None:
    reach.know(sshd.known())


@pytest.fixture
def locked(sshd: Sshd, tmp_path: Path) -> Path:
    """A key that is let in and needs the passphrase "open sesame"."""
    return admitted(sshd, make_key(tmp_path / "locked", passphrase="open sesame"))


def admitted(sshd: Sshd, key: Path) -> Path:
    with (sshd.folder / "authorized").open("a") as file:
        file.write(public(key))
    return key


async def test_a_key_of_cluster_toml(reach: ConnectionFactory, sshd: Sshd) -> None:
    shell = await reach.shell(sshd.node())
    assert (await shell.run("id -un")).text.strip() == USER
    assert reach.states() == ["connecting", "connected"]


async def test_nodes_that_stay_as_they_are_keep_their_connections(reach: ConnectionFactory, sshd: Sshd) -> None:
    first, second = sshd.node(), replace(sshd.node(), name="second")
    connections = reach.connections(first, second)
    kept, closed = await connections.shell(first.name), await connections.shell("second")
    await connections.use_nodes(
        [first, replace(second, ssh=replace(second.ssh, sudo=True)), replace(first, name="new")]
    )
    assert await connections.shell(first.name) is kept
    assert (await kept.run("true")).ok
    assert await connections.shell("second") is not closed
    assert (await (await connections.shell("new")).run("true")).ok
    assert "lost" not in reach.states(), "a connection that corotui closes is not lost"


@pytest.mark.parametrize("is_cancelled", [False, True])
async def test_a_name_leads_to_no_earlier_machine_while_one_still_connects(
    reach: ConnectionFactory, sshd: Sshd, is_cancelled: bool
) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        silent.setblocking(False)
        wrong = Node("a", "127.0.0.1", Ssh(port=silent.getsockname()[1]))
        connections = reach.connections(wrong, sshd.node("b"))
        earlier = await connections.shell("b")
        connecting = asyncio.create_task(connections.shell("a"))
        peer, _ = await asyncio.get_running_loop().sock_accept(silent)
        with peer:
            editing = asyncio.create_task(connections.use_nodes([sshd.node("a"), sshd.node("b", sudo=True)]))
            await asyncio.sleep(0)
            if is_cancelled:
                editing.cancel()
            assert await connections.shell("b") is not earlier
            right = await connections.shell("a")
    assert await connecting is right, "who asked before the edit gets the right machine, too"
    await asyncio.wait([editing])
    assert reach.states("a") == ["connecting", "connecting", "connected"]


async def test_the_default_keys(reach: ConnectionFactory, sshd: Sshd, tmp_path: Path) -> None:
    (tmp_path / "home" / ".ssh" / "id_ed25519").symlink_to(sshd.key)
    await reach.assert_connects(sshd.node(key=None))


async def test_a_passphrase_is_asked_for_until_it_opens_the_key(
    reach: ConnectionFactory, sshd: Sshd, locked: Path
) -> None:
    operator = Operator(passphrases=["wrong", "open sesame"])
    await reach.assert_connects(sshd.node(key=str(locked)), operator)
    assert operator.asked == [("passphrase", str(locked))] * 2


async def test_an_old_key_format_without_its_public_half(reach: ConnectionFactory, sshd: Sshd, tmp_path: Path) -> None:
    key = admitted(sshd, make_key(tmp_path / "old", "rsa", "open sesame", form=("-m", "PEM")))
    (tmp_path / "old.pub").unlink()
    operator = Operator(passphrases=["wrong", "open sesame"])
    await reach.assert_connects(sshd.node(key=str(key)), operator)
    assert len(operator.asked) == 2


async def test_nobody_knows_a_passphrase(reach: ConnectionFactory, sshd: Sshd, locked: Path) -> None:
    with pytest.raises(AuthenticationError, match="no passphrase was given") as caught:
        await reach.shell(sshd.node(key=str(locked)), NonInteractive())
    assert caught.value.stage == "authenticate"


async def test_three_wrong_passphrases_are_enough(reach: ConnectionFactory, sshd: Sshd, locked: Path) -> None:
    operator = Operator(passphrases=["one", "two", "three", "open sesame"])
    with pytest.raises(AuthenticationError, match="3 passphrases did not open"):
        await reach.shell(sshd.node(key=str(locked)), operator)
    assert len(operator.asked) == 3


async def test_one_passphrase_serves_all_nodes(reach: ConnectionFactory, sshd: Sshd, locked: Path) -> None:
    operator = Operator(passphrases=["open sesame"])
    nodes = [sshd.node(name, key=str(locked)) for name in "abc"]
    opened = await reach.connections(*nodes, ask=operator).open()
    assert not opened.errors
    assert operator.asked == [("passphrase", str(locked))]


async def test_an_operator_who_types_for_long_holds_up_no_thread(reach: ConnectionFactory, tmp_path: Path) -> None:
    class Slow(Operator):
        async def passphrase(self, path: str) -> Secret | None:
            await asyncio.sleep(8)  # sshd ends the logins meanwhile
            return await super().passphrase(path)

    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(2))
    key = make_key(tmp_path / "locked", passphrase="open sesame", form=("-a", "1"))
    operator = Slow(passphrases=["open sesame"])
    with running(Sshd(tmp_path / "hasty", "LoginGraceTime 3")) as hasty:
        admitted(hasty, key)
        reach.know(hasty.known())
        opened = await reach.connections(*(hasty.node(name, key=str(key)) for name in "abc"), ask=operator).open()
    assert not opened.errors
    assert operator.asked == [("passphrase", str(key))]


async def test_a_passphrase_is_not_asked_for_a_key_the_node_does_not_take(
    reach: ConnectionFactory, sshd: Sshd, tmp_path: Path
) -> None:
    stranger = make_key(tmp_path / "stranger", passphrase="x")
    operator = Operator(passphrases=["x"])
    with pytest.raises(AuthenticationError):
        await reach.shell(sshd.node(key=str(stranger)), operator)
    assert operator.asked == []


@pytest.mark.parametrize("beside", [True, False])
async def test_a_certificate(reach: ConnectionFactory, tmp_path: Path, beside: bool) -> None:
    authority, key = make_key(tmp_path / "ca"), make_key(tmp_path / "certified")
    sign = ["ssh-keygen", "-q", "-s", str(authority), "-I", "eva", "-n", USER, f"{key}.pub"]
    await asyncio.to_thread(subprocess.run, sign, check=True)
    with running(Sshd(tmp_path / "trusting", f"TrustedUserCAKeys {authority}.pub")) as server:
        reach.know(server.known())
        if not beside:
            (tmp_path / "certified-cert.pub").rename(tmp_path / "elsewhere.pub")
            reach.config.write_text(f"CertificateFile {tmp_path}/elsewhere.pub\n")
        await reach.assert_connects(server.node(key=str(key)))


async def test_a_stranger_is_reported_what_was_tried(reach: ConnectionFactory, sshd: Sshd, tmp_path: Path) -> None:
    stranger = make_key(tmp_path / "stranger")
    reach.config.write_text("ControlPath /tmp/%C\n")  # with it ssh might get in
    with pytest.raises(AuthenticationError) as caught:
        await reach.shell(sshd.node(key=str(stranger)))
    error = caught.value
    assert "no effect here: ControlPath" in error.next_step
    assert (error.node, error.stage, error.exit_code) == ("a", "authenticate", 3)
    assert f"{USER}@127.0.0.1:{sshd.port}" in error.what
    assert f"key {stranger}" in error.what
    assert "ssh-copy-id" in error.next_step


async def test_too_many_keys(reach: ConnectionFactory, sshd: Sshd, tmp_path: Path) -> None:
    keys = [make_key(tmp_path / f"k{number}") for number in range(8)]
    reach.config.write_text("".join(f"IdentityFile {key}\n" for key in keys))
    with pytest.raises(AuthenticationError, match="Too many authentication failures") as caught:
        await reach.shell(sshd.node(key=None))
    assert "`key`" in caught.value.next_step


async def test_nobody_listens(reach: ConnectionFactory) -> None:
    port = free_port()
    with pytest.raises(NodeUnreachableError, match=f"refuses connections on port {port}") as caught:
        await reach.shell(Node("a", "127.0.0.1", Ssh(port=port)))
    assert caught.value.stage == "connect"
    assert reach.states() == ["connecting", "failed"]


async def test_no_such_name(reach: ConnectionFactory) -> None:
    with pytest.raises(NodeUnreachableError, match="has no address") as caught:
        await reach.shell(Node("a", "no-such-host.invalid"))
    assert caught.value.stage == "resolve"


async def test_all_nodes_are_tried_and_each_is_reported_by_itself(
    reach: ConnectionFactory, sshd: Sshd, tmp_path: Path
) -> None:
    stranger = make_key(tmp_path / "stranger")
    nodes = [
        sshd.node("good"),
        sshd.node("stranger", key=str(stranger)),
        Node("off", "127.0.0.1", Ssh(port=free_port())),
        Node("here", "localhost", local=True),
    ]
    connections = reach.connections(*nodes)
    kinds = {name: type(outcome).__name__ for name, outcome in (await connections.open()).by_node.items()}
    assert kinds == {
        "good": "RemoteShell",
        "stranger": "AuthenticationError",
        "off": "NodeUnreachableError",
        "here": "LocalShell",
    }
    assert list((await connections.open(["here"])).ok) == ["here"]
    assert await connections.shell("good") is await connections.shell("good")


async def test_ssh_configuration_is_honoured(reach: ConnectionFactory, sshd: Sshd) -> None:
    reach.config.write_text(
        f"Host ring-*\n  HostName 127.0.0.1\n  Port {sshd.port}\n  User {USER}\n  IdentityFile {sshd.key}\n"
        "  IdentitiesOnly yes\n  RemoteCommand false\n  RequestTTY force\n  ForwardAgent yes\n"
    )
    shell = await reach.shell(Node("a", "ring-a"))
    result = await shell.run("echo $SSH_AUTH_SOCK; tty")
    assert result.text == "\nnot a tty\n"


@pytest.fixture
def bastion(tmp_path: Path) -> Iterator[Sshd]:
    with running(Sshd(tmp_path / "bastion")) as server:
        yield server


@pytest.mark.parametrize("written", ["toml", "config"])
async def test_a_jump_host(reach: ConnectionFactory, sshd: Sshd, bastion: Sshd, written: str) -> None:
    reach.know(sshd.known(), bastion.known())
    jump = f"{USER}@127.0.0.1:{bastion.port}" if written == "toml" else None
    proxy = "" if jump else f"Match host 127.0.0.1 originalhost node-*\n  ProxyJump 127.0.0.1:{bastion.port}\n"
    reach.config.write_text(
        f"Host node-*\n  HostName 127.0.0.1\n  Port {sshd.port}\n  IdentityFile {sshd.key}\n{proxy}"
        f"Host 127.0.0.1\n  IdentityFile {bastion.key}\n"
    )
    nodes = [Node(name, f"node-{name}", Ssh(user=USER, jump=jump)) for name in "abc"]
    opened = await reach.connections(*nodes).open()
    assert [type(outcome).__name__ for outcome in opened.by_node.values()] == ["RemoteShell"] * 3
    assert bastion.log.read_text().count("Accepted publickey") == 1


async def test_a_chain_of_jumps(reach: ConnectionFactory, sshd: Sshd, bastion: Sshd, tmp_path: Path) -> None:
    with running(Sshd(tmp_path / "second")) as second:
        reach.know(sshd.known(), bastion.known(), second.known())
        reach.config.write_text(f"Host *\n  IdentityFile {bastion.key}\n  IdentityFile {second.key}\n")
        jump = f"127.0.0.1:{bastion.port},127.0.0.1:{second.port}"
        shell = await reach.shell(sshd.node(jump=jump))
        assert (await shell.run("echo through")).text == "through\n"
        assert "Accepted publickey" in second.log.read_text()


async def test_the_host_key_of_a_jump_host_is_verified(reach: ConnectionFactory, sshd: Sshd, bastion: Sshd) -> None:
    operator = Operator()
    with pytest.raises(HostKeyError, match=r"the jump host .* not known"):
        await reach.shell(sshd.node(jump=f"127.0.0.1:{bastion.port}"), operator)
    assert operator.asked[0][-1] == bastion.fingerprint()


async def test_the_host_key_behind_a_jump_host_is_verified(reach: ConnectionFactory, sshd: Sshd, bastion: Sshd) -> None:
    reach.know(bastion.known())
    reach.config.write_text(f"Host *\n  IdentityFile {bastion.key}\n")
    with pytest.raises(HostKeyError, match="not known") as caught:
        await reach.shell(sshd.node(jump=f"127.0.0.1:{bastion.port}"))
    assert caught.value.fingerprint == sshd.fingerprint()


async def test_a_jump_host_that_cannot_reach_the_node(reach: ConnectionFactory, bastion: Sshd) -> None:
    reach.know(bastion.known())
    reach.config.write_text(f"Host *\n  IdentityFile {bastion.key}\n")
    node = Node("a", "127.0.0.1", Ssh(user=USER, port=free_port(), jump=f"127.0.0.1:{bastion.port}"))
    with pytest.raises(NodeUnreachableError, match=r"the jump host did not reach 127.0.0.1") as caught:
        await reach.shell(node)
    assert caught.value.stage == "connect"


async def test_a_jump_host_that_is_off(reach: ConnectionFactory, sshd: Sshd) -> None:
    with pytest.raises(NodeUnreachableError, match=r"the jump host .* refuses connections"):
        await reach.shell(sshd.node(jump=f"127.0.0.1:{free_port()}"))


@pytest.fixture
def short_stage(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("corotui.ssh.connect.STAGE_TIMEOUT", 0.3)


class SilentJump:
    """The connection to a jump host that waits for a node which is off."""

    async def create_connection(self, *_: object) -> None:
        await asyncio.sleep(600)


@pytest.mark.usefixtures("short_stage")
async def test_a_node_that_is_off_behind_a_jump_host_has_accepted_nothing(tmp_path: Path) -> None:
    connector = Connector(
        "a",
        await resolve_target("10.0.0.9", Ssh(), "none"),
        tunnel=cast("asyncssh.SSHClientConnection", SilentJump()),
        known_hosts=tmp_path / "known_hosts",
        prompts=CachedPrompts(NonInteractive()),
        on_lost=lambda _: None,
    )
    with pytest.raises(NodeUnreachableError, match=r"jump host did not reach 10.0.0.9 port 22: no answer") as caught:
        await connector.connect()
    assert "the node is on" in caught.value.next_step


@pytest.mark.usefixtures("short_stage")
@pytest.mark.parametrize("command", ["sleep 600", "false", "/no/such/program"])
async def test_a_proxy_command_that_leads_nowhere_is_named(reach: ConnectionFactory, command: str) -> None:
    reach.config.write_text(f"Host db1\n  ProxyCommand {command}\n")
    with pytest.raises(NodeUnreachableError, match=r"the ProxyCommand .* does not lead to the sshd of db1 port 22"):
        await reach.shell(Node("a", "db1"))


@pytest.mark.slow
async def test_a_jump_host_that_forwards_nothing_is_not_a_node_that_is_off(
    reach: ConnectionFactory, tmp_path: Path
) -> None:
    with running(Sshd(tmp_path / "bastion", "AllowTcpForwarding no")) as bastion:
        reach.know(bastion.known())
        reach.config.write_text(f"Host *\n  IdentityFile {bastion.key}\n")
        with pytest.raises(NodeUnreachableError, match="the jump host did not reach") as caught:
            await reach.shell(Node("a", "10.0.0.9", Ssh(jump=f"127.0.0.1:{bastion.port}")))
    assert "AllowTcpForwarding" in caught.value.next_step


@pytest.mark.parametrize("number", [errno.ENETUNREACH, errno.EADDRNOTAVAIL])
async def test_an_address_that_this_machine_cannot_use_hides_no_answer_of_another(
    reach: ConnectionFactory, monkeypatch: pytest.MonkeyPatch, number: int
) -> None:
    """The resolver puts IPv6 addresses last on a machine without IPv6."""
    loop, port = asyncio.get_running_loop(), free_port()
    connect = loop.sock_connect

    async def resolve(*_: object, **__: object) -> list[object]:
        return [(socket.AF_INET, socket.SOCK_STREAM, 0, "", (host, port)) for host in ("127.0.0.1", "127.0.0.2")]

    async def lacking(sock: socket.socket, address: tuple[str, int]) -> None:
        if address[0] == "127.0.0.2":
            raise OSError(number, "of this machine")
        await connect(sock, address)

    monkeypatch.setattr(loop, "getaddrinfo", resolve, raising=False)
    monkeypatch.setattr(loop, "sock_connect", lacking, raising=False)
    with pytest.raises(NodeUnreachableError, match=f"db1 refuses connections on port {port}"):
        await reach.shell(Node("a", "db1", Ssh(port=port)))
