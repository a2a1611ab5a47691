"""corotui connects and refuses in the same cases as the real `ssh`, given the same configuration."""

import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from corotui.cluster.model import Node, Ssh
from corotui.errors import FileError, HostKeyError, NodeUnreachableError
from corotui.ssh.openssh import resolve_target
from tests.support.ssh.connection_factory import ConnectionFactory
from tests.support.ssh.sshd import USER, Sshd, make_key, public, running

NODE = "Host node1\n  HostName 127.0.0.1\n  Port {port}\n"
KEY = "Host *\n  IdentityFile {key}\n"
KNOWN = "[127.0.0.1]:{port} {host_key}[127.0.0.1]:{bastion} {host_key}"
STALE = "[127.0.0.1]:{port} {other_key}"

# Each case is (ssh configuration, known_hosts). The tests connect to node1 with an agent that holds many keys.
ACCEPTED = {
    "alias and port": (NODE + KEY, KNOWN),
    "files in the order of their names": ("Include {folder}/config.d/*\n", KNOWN),
    "Match exec with tokens": (NODE + 'Match exec "test %h:%r = 127.0.0.1:{user}"\n  IdentityFile {key}\n', KNOWN),
    "Match exec with =": (NODE + 'Match exec "X=1 && test $X = 1"\n  IdentityFile {key}\n', KNOWN),
    "Match final": ("Match final host 127.0.0.1\n  IdentityFile {key}\n" + NODE, KNOWN),
    "comments": (NODE + "  User {user} # eva's, who is root\n" + KEY, KNOWN),
    "tokens in the name of a key": (NODE + "  IdentityFile {folder}/%n-%h-%r\n", KNOWN),
    "the ninth key of the agent": (NODE + "  IdentityFile {folder}/ninth.pub\n", KNOWN),
    "a certificate for a key of the agent": (NODE + "  IdentityFile {folder}/certified\n  IdentitiesOnly yes\n", KNOWN),
    "known_hosts in another place": (NODE + "  UserKnownHostsFile {folder}/known-%k\n" + KEY, STALE),
    "an alias of the host key": (NODE + "  HostKeyAlias Ring-A\n" + KEY, "ring-a {host_key}"),
    "a host key without its port": (NODE + KEY, "127.0.0.1 {host_key}"),
    "an authority of host keys": (NODE + KEY, "@cert-authority * {authority}"),
    "a jump host with tokens": (NODE + "  ProxyJump %r@%h:{bastion}\n" + KEY, KNOWN),
    "a jump host by its alias": (
        NODE + "  ProxyJump gw\nHost gw\n  HostName 127.0.0.1\n  Port {bastion}\n" + KEY,
        KNOWN,
    ),
    "a proxy command for a shell": (NODE + "  ProxyCommand {relay} %h %p 2>/dev/null\n" + KEY, KNOWN),
    "no proxy command": (NODE + "  ProxyCommand none\n" + KEY + "  ProxyCommand false\n", KNOWN),
    "address family and bind address": (NODE + "  AddressFamily inet\n  BindAddress 127.0.0.2\n" + KEY, KNOWN),
    "algorithms": (
        NODE + "  Ciphers aes256-ctr\n  MACs hmac-sha2-256\n  KexAlgorithms curve25519-sha256\n" + KEY,
        KNOWN,
    ),
}
REJECTED = {
    "an unknown host": (NODE + KEY, ""),
    "a changed key": (NODE + KEY, STALE),
    "a changed key, known without its port": (
        NODE + "  HostKeyAlgorithms ssh-ed25519\n" + KEY,
        STALE + "127.0.0.1 {host_key}",
    ),
    "a changed key, with an alias": (NODE + "  HostKeyAlias ring-a\n" + KEY, "Ring-A {other_key}" + KNOWN),
    "a revoked key": (NODE + KEY, KNOWN + "@revoked * {host_key}"),
    "a revoked key with a certificate": (NODE + KEY, "@cert-authority * {authority}@revoked * {host_key}"),
    "a revoked authority": (NODE + KEY, KNOWN + "@cert-authority * {authority}@revoked * {authority}"),
    "RevokedHostKeys": (NODE + "  RevokedHostKeys {folder}/revoked\n" + KEY, KNOWN),
    "RevokedHostKeys that is a KRL": (NODE + "  RevokedHostKeys {folder}/krl\n" + KEY, KNOWN),
    "RevokedHostKeys that is missing": (NODE + "  RevokedHostKeys {folder}/none\n" + KEY, KNOWN),
    "RevokedHostKeys that is not a key file": (NODE + "  RevokedHostKeys {folder}/relay.py\n" + KEY, KNOWN),
}
RELAY = """
import os, socket, sys, threading
peer = socket.create_connection((sys.argv[1], int(sys.argv[2])))
def answer():
    while data := peer.recv(65536):
        os.write(1, data)
    os._exit(0)
threading.Thread(target=answer, daemon=True).start()
while data := os.read(0, 65536):
    peer.sendall(data)
"""


def run(*command: object, **environment: str) -> None:
    subprocess.run(list(map(str, command)), check=True, capture_output=True, env={"PATH": "/usr/bin", **environment})


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Sshd, Sshd]]:
    """A node and a bastion with the same keys. A CA signs the node's host key and is trusted for user certificates."""
    folder = tmp_path_factory.mktemp("servers")
    authority = make_key(folder / "authority")
    options = f"TrustedUserCAKeys {authority}.pub\nHostCertificate {folder}/node/host_ed25519-cert.pub"
    node = Sshd(folder / "node", options)
    bastion = Sshd(folder / "bastion")
    run("ssh-keygen", "-q", "-s", authority, "-I", "x", "-h", "-n", "127.0.0.1", f"{node.host_keys[0]}.pub")
    bastion.host_keys = node.host_keys
    (bastion.folder / "authorized").write_text(public(node.key))
    with running(node), running(bastion):
        yield node, bastion


@pytest.fixture
def values(
    servers: tuple[Sshd, Sshd], tmp_path: Path, agent: Path, monkeypatch: pytest.MonkeyPatch
) -> dict[str, object]:
    """Create the files that the cases above need, and return the values for their placeholders."""
    node, bastion = servers
    host_key = public(node.host_keys[0])
    authority = node.folder.parent / "authority"
    for number in range(8):  # more than sshd's MaxAuthTries
        run("ssh-add", "-q", make_key(tmp_path / f"stranger{number}"), SSH_AUTH_SOCK=str(agent))
    (tmp_path / "ninth.pub").write_text(public(node.key))
    for key in (node.key, certified := make_key(tmp_path / "certified")):
        run("ssh-add", "-q", key, SSH_AUTH_SOCK=str(agent))
    run("ssh-keygen", "-q", "-s", authority, "-I", "eva", "-n", USER, f"{certified}.pub")
    certified.unlink()
    (tmp_path / f"node1-127.0.0.1-{USER}").symlink_to(node.key)
    (tmp_path / "known-node1").write_text(f"[127.0.0.1]:{node.port} {host_key}")
    (tmp_path / "revoked").write_text(f"# stolen\n{host_key}")
    run("ssh-keygen", "-q", "-k", "-f", tmp_path / "krl", f"{node.host_keys[0]}.pub")
    (tmp_path / "relay.py").write_text(RELAY)
    (tmp_path / "config.d").mkdir()
    for number in reversed(range(9)):
        port, key = (node.port, node.key) if number == 0 else (1, "/dev/null")
        (tmp_path / "config.d" / f"{number}.conf").write_text(
            f"Host node1\n  HostName 127.0.0.1\n  Port {port}\n  IdentityFile {key}\n"
        )
    monkeypatch.setenv("SSH_AUTH_SOCK", str(agent))
    return {
        "port": node.port,
        "bastion": bastion.port,
        "key": node.key,
        "host_key": host_key,
        "other_key": public(make_key(tmp_path / "other")),
        "authority": public(authority),
        "folder": tmp_path,
        "user": USER,
        "relay": f"{sys.executable} {tmp_path}/relay.py",
    }


@pytest.mark.slow
@pytest.mark.parametrize("name", ACCEPTED)
async def test_corotui_can_connect_whenever_the_openssh_client_can_connect(
    factory: ConnectionFactory, values: dict[str, object], name: str
) -> None:
    config, known = (text.format(**values) for text in ACCEPTED[name])
    factory.config.write_text(config)
    factory.user_known_hosts.write_text(known)
    assert await factory.ssh("node1") == 0
    await factory.assert_connects(Node("a", "node1"))


@pytest.mark.slow
@pytest.mark.parametrize("name", REJECTED)
async def test_host_key_rejected_by_openssh_is_also_rejected_by_corotui(
    factory: ConnectionFactory, values: dict[str, object], name: str
) -> None:
    config, known = (text.format(**values) for text in REJECTED[name])
    factory.config.write_text(config)
    factory.user_known_hosts.write_text(known)
    assert await factory.ssh("node1") == 255
    with pytest.raises(HostKeyError):
        await factory.shell(Node("a", "node1"))


async def test_cluster_toml_overrides_the_ssh_configuration(tmp_path: Path) -> None:
    config = tmp_path / "config"
    config.write_text(
        "Host node1\n  Port 2222\n  User eva\n  IdentityFile ~/ring\n  ProxyJump there\nHost here\n  ProxyJump before\n"
    )
    target = await resolve_target("node1", Ssh(), str(config))
    assert target.destination_and_route == "eva@node1:2222 through root@there".replace("root", USER)
    assert not target.identities_only
    target = await resolve_target("node1", Ssh(user="tom", port=22, key="/keys/id", jump="here"), str(config))
    assert target.destination_and_route == f"tom@node1 through {USER}@before and {USER}@here"
    assert (target.identity_files, target.identities_only) == ((Path("/keys/id"),), True)
    # One node may be the jump host for the others.
    assert (await resolve_target("node1", Ssh(jump="node1"), "none")).jumps == ()


async def test_jump_list_with_users_ports_and_addresses_is_parsed() -> None:
    target = await resolve_target("a", Ssh(jump="eva@b:2200, [fe80::1]:23,c"), "none")
    assert [jump.destination for jump in target.jumps] == ["eva@b:2200", f"{USER}@[fe80::1]:23", f"{USER}@c"]


async def test_jump_host_loop_is_rejected(tmp_path: Path) -> None:
    (tmp_path / "config").write_text("Host x\n  ProxyJump y\nHost y\n  ProxyJump x\n")
    with pytest.raises(FileError, match="ProxyJump"):
        await resolve_target("x", Ssh(), str(tmp_path / "config"))


@pytest.mark.parametrize(
    ("name", "socket"), [(None, "/agent"), ("none", ""), ("SSH_AUTH_SOCK", "/agent"), ("$OWN", "/own"), ("/x", "/x")]
)
async def test_agent_socket_is_taken_from_identity_agent_option(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, name: str | None, socket: str
) -> None:
    monkeypatch.setenv("SSH_AUTH_SOCK", "/agent")
    monkeypatch.setenv("OWN", "/own")
    (tmp_path / "config").write_text(f"IdentityAgent {name}\n" if name else "")
    assert (await resolve_target("a", Ssh(), str(tmp_path / "config"))).agent_socket == socket


@pytest.mark.parametrize("text", ["Host *\n  Port many\n", "Port\n", 'Host "\n', "Host *\n  Nonsense yes\n"])
async def test_invalid_ssh_configuration_reports_file_and_line(tmp_path: Path, text: str) -> None:
    config = tmp_path / "config"
    config.write_text(text)
    with pytest.raises(FileError) as caught:
        await resolve_target("a", Ssh(), str(config))
    assert (caught.value.path, caught.value.line) == (str(config), len(text.splitlines()))


async def test_missing_ssh_client_suggests_the_package(
    factory: ConnectionFactory, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PATH", "")
    with pytest.raises(NodeUnreachableError, match=r"`ssh` .* openssh-client") as caught:
        await factory.shell(Node("a", "node1"))
    assert caught.value.node == "a"


@pytest.mark.slow  # needs sshd
@pytest.mark.parametrize(
    ("allowed", "used"),
    [
        ("chacha20-poly1305@openssh.com,aes256-gcm@openssh.com", "aes256-gcm@openssh.com"),
        ("chacha20-poly1305@openssh.com,aes256-ctr", "chacha20-poly1305@openssh.com"),
    ],
)
async def test_aes_gcm_is_preferred_only_if_configuration_allows_it(
    factory: ConnectionFactory, servers: tuple[Sshd, Sshd], allowed: str, used: str
) -> None:
    node = servers[0]
    factory.config.write_text((NODE + f"  Ciphers {allowed}\n" + KEY).format(port=node.port, key=node.key))
    factory.know(f"[127.0.0.1]:{node.port} {public(node.host_keys[0])}")
    shell = await factory.shell(Node("a", "node1"))
    assert shell.connection.get_extra_info("send_cipher") == used
