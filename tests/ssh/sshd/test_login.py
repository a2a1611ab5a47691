"""Authentication, jump hosts, and the errors for unreachable nodes."""

import asyncio
import errno
import socket
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import cast

import asyncssh
import pytest

from corotui.cluster.model import Node, Ssh
from corotui.cluster.text import outgoing_text
from corotui.errors import AuthenticationError, HostKeyError, NodeUnreachableError
from corotui.ssh.connect import Connector
from corotui.ssh.openssh import resolve_target
from corotui.ssh.prompts import CachedPrompts, NonInteractive, Secret
from tests.support.ssh.connection_factory import ConnectionFactory
from tests.support.ssh.scripted_operator import Operator
from tests.support.ssh.sshd import USER, Sshd, free_port, make_key, public, running

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def known(factory: ConnectionFactory, sshd: Sshd) -> None:
    factory.know(sshd.known())


@pytest.fixture
def locked(sshd: Sshd, tmp_path: Path) -> Path:
    """An authorized key with the passphrase "open sesame"."""
    return authorize(sshd, make_key(tmp_path / "locked", passphrase="open sesame"))


def authorize(sshd: Sshd, key: Path) -> Path:
    with (sshd.folder / "authorized").open("a") as file:
        file.write(public(key))
    return key


async def test_login_uses_the_ssh_key_from_cluster_toml(factory: ConnectionFactory, sshd: Sshd) -> None:
    shell = await factory.shell(sshd.node())
    assert (await shell.run("id -un")).text.strip() == USER
    assert factory.states() == ["connecting", "connected"]


async def test_unchanged_nodes_keep_their_connections(factory: ConnectionFactory, sshd: Sshd) -> None:
    first = sshd.node()
    second = replace(first, name="second")
    connections = factory.connections(first, second)
    kept = await connections.shell(first.name)
    closed = await connections.shell("second")
    await connections.use_nodes(
        [first, replace(second, ssh=replace(second.ssh, sudo=True)), replace(first, name="new")]
    )
    assert await connections.shell(first.name) is kept
    assert (await kept.run("true")).ok
    assert await connections.shell("second") is not closed
    assert (await (await connections.shell("new")).run("true")).ok
    assert "lost" not in factory.states(), "a connection that corotui closes is not lost"


@pytest.mark.parametrize("is_cancelled", [False, True])
async def test_editing_node_address_while_connecting_connects_to_the_new_address(
    factory: ConnectionFactory, sshd: Sshd, is_cancelled: bool
) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        silent.setblocking(False)
        wrong = Node("a", "127.0.0.1", Ssh(port=silent.getsockname()[1]))
        connections = factory.connections(wrong, sshd.node("b"))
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
    assert await connecting is right, "a caller from before the edit also gets the new machine"
    await asyncio.wait([editing])
    assert factory.states("a") == ["connecting", "connecting", "connected"]


async def test_login_succeeds_with_a_default_ssh_key(factory: ConnectionFactory, sshd: Sshd, tmp_path: Path) -> None:
    (tmp_path / "home" / ".ssh" / "id_ed25519").symlink_to(sshd.key)
    await factory.assert_connects(sshd.node(key=None))


async def test_user_is_prompted_again_after_wrong_passphrase(
    factory: ConnectionFactory, sshd: Sshd, locked: Path
) -> None:
    operator = Operator(passphrases=["wrong", "open sesame"])
    await factory.assert_connects(sshd.node(key=str(locked)), operator)
    assert operator.asked == [("passphrase", str(locked))] * 2


async def test_login_succeeds_with_a_pem_private_key_that_has_no_public_key_file(
    factory: ConnectionFactory, sshd: Sshd, tmp_path: Path
) -> None:
    key = authorize(sshd, make_key(tmp_path / "old", "rsa", "open sesame", form=("-m", "PEM")))
    (tmp_path / "old.pub").unlink()
    operator = Operator(passphrases=["wrong", "open sesame"])
    await factory.assert_connects(sshd.node(key=str(key)), operator)
    assert len(operator.asked) == 2


async def test_declined_passphrase_fails_the_login(factory: ConnectionFactory, sshd: Sshd, locked: Path) -> None:
    with pytest.raises(AuthenticationError, match="no passphrase was given") as caught:
        await factory.shell(sshd.node(key=str(locked)), NonInteractive())
    assert caught.value.stage == "authenticate"


async def test_login_fails_after_three_wrong_passphrases(factory: ConnectionFactory, sshd: Sshd, locked: Path) -> None:
    operator = Operator(passphrases=["one", "two", "three", "open sesame"])
    with pytest.raises(AuthenticationError, match=r"passphrase .* 3 times"):
        await factory.shell(sshd.node(key=str(locked)), operator)
    assert len(operator.asked) == 3


async def test_user_is_prompted_for_passphrase_once_for_all_nodes(
    factory: ConnectionFactory, sshd: Sshd, locked: Path
) -> None:
    operator = Operator(passphrases=["open sesame"])
    nodes = [sshd.node(name, key=str(locked)) for name in "abc"]
    opened = await factory.connections(*nodes, ask=operator).open()
    assert not opened.errors
    assert operator.asked == [("passphrase", str(locked))]


async def test_slow_passphrase_entry_blocks_no_thread(factory: ConnectionFactory, tmp_path: Path) -> None:
    class Slow(Operator):
        async def passphrase(self, path: str) -> Secret | None:
            await asyncio.sleep(8)  # long enough for sshd to drop the connections
            return await super().passphrase(path)

    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(2))
    key = make_key(tmp_path / "locked", passphrase="open sesame", form=("-a", "1"))
    operator = Slow(passphrases=["open sesame"])
    with running(Sshd(tmp_path / "hasty", "LoginGraceTime 3")) as hasty:
        authorize(hasty, key)
        factory.know(hasty.known())
        opened = await factory.connections(*(hasty.node(name, key=str(key)) for name in "abc"), ask=operator).open()
    assert not opened.errors
    assert operator.asked == [("passphrase", str(key))]


async def test_no_passphrase_prompt_for_a_key_that_the_node_rejects(
    factory: ConnectionFactory, sshd: Sshd, tmp_path: Path
) -> None:
    stranger = make_key(tmp_path / "stranger", passphrase="x")
    operator = Operator(passphrases=["x"])
    with pytest.raises(AuthenticationError):
        await factory.shell(sshd.node(key=str(stranger)), operator)
    assert operator.asked == []


@pytest.mark.parametrize("beside", [True, False])
async def test_login_succeeds_with_a_user_certificate(factory: ConnectionFactory, tmp_path: Path, beside: bool) -> None:
    authority = make_key(tmp_path / "ca")
    key = make_key(tmp_path / "certified")
    sign = ["ssh-keygen", "-q", "-s", str(authority), "-I", "eva", "-n", USER, f"{key}.pub"]
    await asyncio.to_thread(subprocess.run, sign, check=True)
    with running(Sshd(tmp_path / "trusting", f"TrustedUserCAKeys {authority}.pub")) as server:
        factory.know(server.known())
        if not beside:
            (tmp_path / "certified-cert.pub").rename(tmp_path / "elsewhere.pub")
            factory.config.write_text(f"CertificateFile {tmp_path}/elsewhere.pub\n")
        await factory.assert_connects(server.node(key=str(key)))


async def test_failed_login_lists_the_keys_that_were_tried(
    factory: ConnectionFactory, sshd: Sshd, tmp_path: Path
) -> None:
    stranger = make_key(tmp_path / "stranger")
    factory.config.write_text("ControlPath /tmp/%C\n")  # this setting could let ssh connect
    with pytest.raises(AuthenticationError) as caught:
        await factory.shell(sshd.node(key=str(stranger)))
    error = caught.value
    assert "ControlPath" in error.next_step
    assert (error.node, error.stage, error.exit_code) == ("a", "authenticate", 3)
    assert f"{USER}@127.0.0.1:{sshd.port}" in error.what
    assert f"key file {stranger}" in outgoing_text(error.what)
    assert "ssh-copy-id" in error.next_step


async def test_error_for_too_many_ssh_keys_suggests_selecting_one_in_cluster_toml(
    factory: ConnectionFactory, sshd: Sshd, tmp_path: Path
) -> None:
    keys = [make_key(tmp_path / f"k{number}") for number in range(8)]
    factory.config.write_text("".join(f"IdentityFile {key}\n" for key in keys))
    with pytest.raises(AuthenticationError, match="Too many authentication failures") as caught:
        await factory.shell(sshd.node(key=None))
    assert "`key`" in caught.value.next_step


async def test_closed_port_fails_at_the_connect_stage(factory: ConnectionFactory) -> None:
    port = free_port()
    with pytest.raises(NodeUnreachableError, match=f"refused .* port {port}") as caught:
        await factory.shell(Node("a", "127.0.0.1", Ssh(port=port)))
    assert caught.value.stage == "connect"
    assert factory.states() == ["connecting", "failed"]


@pytest.mark.parametrize(("is_standard", "address"), [(True, "127.0.0.1"), (False, "")])
async def test_only_the_standard_port_shows_that_an_address_is_the_nodes_own(
    factory: ConnectionFactory, monkeypatch: pytest.MonkeyPatch, is_standard: bool, address: str
) -> None:
    port = free_port()
    if is_standard:
        monkeypatch.setattr("corotui.ssh.connect.SSH_PORT", port)
    with pytest.raises(NodeUnreachableError) as caught:
        await factory.shell(Node("a", "127.0.0.1", Ssh(port=port)))
    assert caught.value.address == address


async def test_unknown_host_name_fails_at_the_resolve_stage(factory: ConnectionFactory) -> None:
    with pytest.raises(NodeUnreachableError, match=r"no-such-host\.invalid") as caught:
        await factory.shell(Node("a", "no-such-host.invalid"))
    assert caught.value.stage == "resolve"


async def test_open_returns_a_separate_result_for_each_node(
    factory: ConnectionFactory, sshd: Sshd, tmp_path: Path
) -> None:
    stranger = make_key(tmp_path / "stranger")
    nodes = [
        sshd.node("good"),
        sshd.node("stranger", key=str(stranger)),
        Node("off", "127.0.0.1", Ssh(port=free_port())),
        Node("here", "localhost", local=True),
    ]
    connections = factory.connections(*nodes)
    kinds = {name: type(outcome).__name__ for name, outcome in (await connections.open()).by_node.items()}
    assert kinds == {
        "good": "RemoteShell",
        "stranger": "AuthenticationError",
        "off": "NodeUnreachableError",
        "here": "LocalShell",
    }
    assert list((await connections.open(["here"])).ok) == ["here"]
    assert await connections.shell("good") is await connections.shell("good")


async def test_ssh_configuration_is_honoured(factory: ConnectionFactory, sshd: Sshd) -> None:
    factory.config.write_text(
        f"Host ring-*\n  HostName 127.0.0.1\n  Port {sshd.port}\n  User {USER}\n  IdentityFile {sshd.key}\n"
        "  IdentitiesOnly yes\n  RemoteCommand false\n  RequestTTY force\n  ForwardAgent yes\n"
    )
    shell = await factory.shell(Node("a", "ring-a"))
    result = await shell.run("echo $SSH_AUTH_SOCK; tty")
    assert result.text == "\nnot a tty\n"


@pytest.fixture
def bastion(tmp_path: Path) -> Iterator[Sshd]:
    with running(Sshd(tmp_path / "bastion")) as server:
        yield server


@pytest.mark.parametrize("written", ["toml", "config"])
async def test_nodes_share_one_jump_host_connection(
    factory: ConnectionFactory, sshd: Sshd, bastion: Sshd, written: str
) -> None:
    factory.know(sshd.known(), bastion.known())
    jump = f"{USER}@127.0.0.1:{bastion.port}" if written == "toml" else None
    proxy = "" if jump else f"Match host 127.0.0.1 originalhost node-*\n  ProxyJump 127.0.0.1:{bastion.port}\n"
    factory.config.write_text(
        f"Host node-*\n  HostName 127.0.0.1\n  Port {sshd.port}\n  IdentityFile {sshd.key}\n{proxy}"
        f"Host 127.0.0.1\n  IdentityFile {bastion.key}\n"
    )
    nodes = [Node(name, f"node-{name}", Ssh(user=USER, jump=jump)) for name in "abc"]
    opened = await factory.connections(*nodes).open()
    assert [type(outcome).__name__ for outcome in opened.by_node.values()] == ["RemoteShell"] * 3
    assert bastion.log.read_text().count("Accepted publickey") == 1


async def test_connection_succeeds_through_a_chain_of_jump_hosts(
    factory: ConnectionFactory, sshd: Sshd, bastion: Sshd, tmp_path: Path
) -> None:
    with running(Sshd(tmp_path / "second")) as second:
        factory.know(sshd.known(), bastion.known(), second.known())
        factory.config.write_text(f"Host *\n  IdentityFile {bastion.key}\n  IdentityFile {second.key}\n")
        jump = f"127.0.0.1:{bastion.port},127.0.0.1:{second.port}"
        shell = await factory.shell(sshd.node(jump=jump))
        assert (await shell.run("echo through")).text == "through\n"
        assert "Accepted publickey" in second.log.read_text()


async def test_key_of_a_node_is_not_offered_to_its_jump_host_as_in_openssh(
    factory: ConnectionFactory, sshd: Sshd, bastion: Sshd
) -> None:
    factory.know(sshd.known(), bastion.known())
    authorize(bastion, sshd.key)
    jump = f"127.0.0.1:{bastion.port}"
    common = "BatchMode yes\nIdentityAgent none\nStrictHostKeyChecking no\nUserKnownHostsFile /dev/null\n"
    ssh = ["ssh", "-F", factory.config, "-i", sshd.key, "-J", jump, "-p", str(sshd.port), "127.0.0.1", "true"]
    run_ssh = partial(asyncio.to_thread, subprocess.run, ssh, capture_output=True, check=False)

    factory.config.write_text(f"{common}IdentityFile none\n")
    assert b"Permission denied" in (await run_ssh()).stderr
    with pytest.raises(AuthenticationError, match="jump host") as caught:
        await factory.shell(sshd.node(jump=jump))
    assert "IdentityFile" in caught.value.next_step
    assert "`Host 127.0.0.1`" in caught.value.next_step
    assert "Accepted" not in bastion.log.read_text()

    factory.config.write_text(f"{common}Host 127.0.0.1\nIdentityFile {sshd.key}\n")
    assert (await run_ssh()).returncode == 0
    await factory.shell(sshd.node(jump=jump))


async def test_host_key_of_a_jump_host_is_verified(factory: ConnectionFactory, sshd: Sshd, bastion: Sshd) -> None:
    operator = Operator()
    with pytest.raises(HostKeyError, match=r"the jump host .* unknown"):
        await factory.shell(sshd.node(jump=f"127.0.0.1:{bastion.port}"), operator)
    assert operator.asked[0][-1] == bastion.fingerprint()


async def test_host_key_behind_a_jump_host_is_verified(factory: ConnectionFactory, sshd: Sshd, bastion: Sshd) -> None:
    factory.know(bastion.known())
    factory.config.write_text(f"Host *\n  IdentityFile {bastion.key}\n")
    with pytest.raises(HostKeyError, match="unknown") as caught:
        await factory.shell(sshd.node(jump=f"127.0.0.1:{bastion.port}"))
    assert caught.value.fingerprint == sshd.fingerprint()


async def test_jump_host_that_cannot_reach_the_node_is_reported(factory: ConnectionFactory, bastion: Sshd) -> None:
    factory.know(bastion.known())
    factory.config.write_text(f"Host *\n  IdentityFile {bastion.key}\n")
    node = Node("a", "127.0.0.1", Ssh(user=USER, port=free_port(), jump=f"127.0.0.1:{bastion.port}"))
    with pytest.raises(NodeUnreachableError, match=r"jump host could not .* 127.0.0.1") as caught:
        await factory.shell(node)
    assert caught.value.stage == "connect"


async def test_unreachable_jump_host_is_reported(factory: ConnectionFactory, sshd: Sshd) -> None:
    with pytest.raises(NodeUnreachableError, match=r"the jump host .* refused"):
        await factory.shell(sshd.node(jump=f"127.0.0.1:{free_port()}"))


@pytest.fixture
def short_stage(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("corotui.ssh.connect.STAGE_TIMEOUT", 0.3)


class SilentJump:
    """A fake jump host connection that never reaches the node."""

    async def create_connection(self, *_: object) -> None:
        await asyncio.sleep(600)


@pytest.mark.usefixtures("short_stage")
async def test_timeout_behind_a_jump_host_suggests_checking_the_node(tmp_path: Path) -> None:
    connector = Connector(
        "a",
        await resolve_target("10.0.0.9", Ssh(), "none"),
        tunnel=cast("asyncssh.SSHClientConnection", SilentJump()),
        known_hosts=tmp_path / "known_hosts",
        prompts=CachedPrompts(NonInteractive()),
        on_lost=lambda _: None,
    )
    with pytest.raises(NodeUnreachableError, match=r"jump host could not .* 10.0.0.9 port 22: timed out") as caught:
        await connector.connect()
    assert "running" in caught.value.next_step


@pytest.mark.usefixtures("short_stage")
@pytest.mark.parametrize("command", ["sleep 600", "false", "/no/such/program"])
async def test_failing_proxy_command_is_reported(factory: ConnectionFactory, command: str) -> None:
    factory.config.write_text(f"Host db1\n  ProxyCommand {command}\n")
    with pytest.raises(NodeUnreachableError, match=r"ProxyCommand .* db1 port 22"):
        await factory.shell(Node("a", "db1"))


async def test_error_of_a_proxy_command_is_quoted(factory: ConnectionFactory) -> None:
    factory.config.write_text("Host db1\n  ProxyCommand sh -c 'echo Token has expired >&2; exit 255'\n")
    with pytest.raises(NodeUnreachableError, match="Token has expired"):
        await factory.shell(Node("a", "db1"))


@pytest.mark.slow
async def test_jump_host_without_forwarding_suggests_allow_tcp_forwarding(
    factory: ConnectionFactory, tmp_path: Path
) -> None:
    with running(Sshd(tmp_path / "bastion", "AllowTcpForwarding no")) as bastion:
        factory.know(bastion.known())
        factory.config.write_text(f"Host *\n  IdentityFile {bastion.key}\n")
        with pytest.raises(NodeUnreachableError, match="jump host could not") as caught:
            await factory.shell(Node("a", "10.0.0.9", Ssh(jump=f"127.0.0.1:{bastion.port}")))
    assert "AllowTcpForwarding" in caught.value.next_step


@pytest.mark.parametrize("number", [errno.ENETUNREACH, errno.EADDRNOTAVAIL])
async def test_local_error_on_one_address_does_not_hide_refusal_from_another_address(
    factory: ConnectionFactory, monkeypatch: pytest.MonkeyPatch, number: int
) -> None:
    """The resolver puts IPv6 addresses last on a machine without IPv6."""
    loop = asyncio.get_running_loop()
    port = free_port()
    connect = loop.sock_connect

    async def resolve(*_: object, **__: object) -> list[object]:
        return [(socket.AF_INET, socket.SOCK_STREAM, 0, "", (host, port)) for host in ("127.0.0.1", "127.0.0.2")]

    async def fail_second_address(sock: socket.socket, address: tuple[str, int]) -> None:
        if address[0] == "127.0.0.2":
            raise OSError(number, "local failure")
        await connect(sock, address)

    monkeypatch.setattr(loop, "getaddrinfo", resolve, raising=False)
    monkeypatch.setattr(loop, "sock_connect", fail_second_address, raising=False)
    with pytest.raises(NodeUnreachableError, match=f"db1 refused .* port {port}"):
        await factory.shell(Node("a", "db1", Ssh(port=port)))


async def test_password_is_tried_if_keyboard_interactive_asks_nothing(
    factory: ConnectionFactory, tmp_path: Path
) -> None:
    """These are OpenSSH's own defaults: both methods are offered, and PAM is off."""
    options = "PasswordAuthentication yes\nKbdInteractiveAuthentication yes\nPubkeyAuthentication no"
    operator = Operator()
    with running(Sshd(tmp_path / "defaults", options)) as server:
        factory.know(server.known())
        with pytest.raises(AuthenticationError):
            await factory.shell(server.node(), operator)
    assert [question[0] for question in operator.asked] == ["password"]
