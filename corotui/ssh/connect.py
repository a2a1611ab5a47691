"""Connects to nodes, directly or through jump hosts: resolve, connect, host key, log in. All nodes behind a jump host
share its connection. Each error names its stage and the reason.
"""

from __future__ import annotations

import asyncio
import errno
import os
import random
import socket
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import asyncssh
from asyncssh.encryption import get_encryption_algs
from asyncssh.kex import get_kex_algs
from asyncssh.mac import get_mac_algs

from corotui.cluster.commands import command
from corotui.cluster.events import EventSink
from corotui.cluster.model import Node
from corotui.cluster.text import one_line
from corotui.errors import AuthenticationError, CorotuiError, HostKeyError, NodeUnreachableError
from corotui.ssh.fanout import SharedAttempts
from corotui.ssh.login import STAGE_TIMEOUT, LoginClient
from corotui.ssh.openssh import HostKeys, SshTarget, fingerprint, key_command, known_keys, remember_key, resolve_target
from corotui.ssh.prompts import CachedPrompts
from corotui.ssh.remote import RemoteShell

HANDSHAKE_TRIES = 3
"""sshd drops unauthenticated connections beyond MaxStartups (10:30:100). A later handshake gets through."""
KEEPALIVE = 7.0
"""Seconds between two keepalives. After two without an answer the connection counts as lost."""
HOST_KEY_ALGORITHMS = (
    "ssh-ed25519",
    "ecdsa-sha2-nistp256",
    "ecdsa-sha2-nistp384",
    "ecdsa-sha2-nistp521",
    "rsa-sha2-512",
    "rsa-sha2-256",
    "ssh-rsa",  # the only one of an sshd as old as corosync 1.4
)
"""Host key algorithms, best first."""
_FAST_CIPHERS = ("aes256-gcm@openssh.com", "aes128-gcm@openssh.com")
"""Ciphers that are offered first if the ssh configuration allows them. For OpenSSH's first choice, chacha20-poly1305,
asyncssh sets up three cipher contexts for each packet (asyncssh/crypto/chacha.py), and for these only one."""
_METHODS = {
    "public_key_auth": "pubkeyauthentication",
    "kbdint_auth": "kbdinteractiveauthentication",
    "password_auth": "passwordauthentication",
}
_ALONE: dict[str, object] = {
    "config": [],  # ssh has read it
    "client_keys": None,  # LoginClient offers them
    "gss_host": None,
    "gss_kex": False,
    "gss_auth": False,
    "x509_trusted_certs": None,
}
"""Arguments with which asyncssh uses nothing of this machine by itself. Without configuration it lends nothing."""
PORT_TIMEOUT = 5.0
"""Seconds for a node's port. TCP asks again for it after 1 and 3 s."""
_CLOSE_TIMEOUT = 2.0  # seconds for an orderly end
_MAX_FIRST_CONTACTS = 3  # host keys that the operator is asked about in one connect
_NO_ROUTE = (errno.EHOSTUNREACH, errno.ENETUNREACH, errno.EADDRNOTAVAIL, errno.EAFNOSUPPORT)
"""What a machine without IPv6 says of an IPv6 address, for instance. It tells nothing about the node."""


class ShellConnector:
    """Connects shells, and keeps the connections to jump hosts."""

    def __init__(self, known_hosts: Path, ssh_config: str | None, prompts: CachedPrompts) -> None:
        """`known_hosts`: the cluster directory's file. `ssh_config`: see `resolve_target`."""
        self._known_hosts = known_hosts
        self._config = ssh_config
        self._prompts = prompts
        self._jumps: dict[tuple[SshTarget, ...], asyncssh.SSHClientConnection] = {}
        self._attempts = SharedAttempts[tuple[SshTarget, ...]]()

    async def connect(
        self, node: Node, old: RemoteShell | None, report: EventSink, on_lost: Callable[[str], None]
    ) -> RemoteShell:
        """Connects to a node and returns its shell. An `old` shell gets the new connection and is returned.

        `on_lost` gets the reason when the connection ends later. Raises as Connector.connect does, and FileError for a
        mistake in the ssh configuration.
        """
        try:
            target = await resolve_target(node.host, node.ssh, self._config)
            if node.ssh.sudo and target.user != "root":
                self._prompts.register_sudo(node.name, target.user)
            tunnel = await self._jump_connection(node.name, target.jumps) if target.jumps else None
        except (NodeUnreachableError, HostKeyError) as error:
            raise error.for_node(node.name) from None  # the attempt may have been that of another node
        connection = await Connector(node.name, target, tunnel, self._known_hosts, self._prompts, on_lost).connect()
        shell = old or RemoteShell(node.name, target.user, sudo=node.ssh.sudo, prompts=self._prompts, report=report)
        shell.connection = connection
        return shell

    async def close(self, shells: Sequence[RemoteShell]) -> None:
        """Closes the connections of the shells, then those to jump hosts."""
        await self.close_shells(shells)
        jumps, self._jumps = list(self._jumps.values()), {}
        await asyncio.gather(*map(_close, jumps))

    async def close_shells(self, shells: Sequence[RemoteShell]) -> None:
        """Closes the connections of the shells. Those to jump hosts stay: other nodes may use them."""
        connections = [shell.connection for shell in shells if shell.connection is not None]
        for shell in shells:
            shell.connection = None
        await asyncio.gather(*map(_close, connections))

    async def _jump_connection(self, node: str, jumps: tuple[SshTarget, ...]) -> asyncssh.SSHClientConnection:
        """Returns the connection to the last of the jump hosts. Nodes that wait for an attempt share its error."""
        # two targets that differ only in their host key rules or in the way there have a connection each
        async with self._attempts.turn(jumps):
            known = self._jumps.get(jumps)
            if known is not None and not known.is_closed():
                return known
            tunnel = await self._jump_connection(node, jumps[:-1]) if len(jumps) > 1 else None
            try:
                self._jumps[jumps] = await Connector(
                    node, jumps[-1], tunnel, self._known_hosts, self._prompts
                ).connect()
            except (NodeUnreachableError, HostKeyError) as error:
                error.what = f"the jump host {jumps[-1].destination}: {error.what}"
                raise
            return self._jumps[jumps]


async def _close(connection: asyncssh.SSHClientConnection) -> None:
    """Closes a connection, and aborts it if it has not ended after _CLOSE_TIMEOUT."""
    connection.close()
    try:
        await asyncio.wait_for(connection.wait_closed(), _CLOSE_TIMEOUT)
    except TimeoutError:
        connection.abort()


@dataclass(frozen=True, slots=True)
class Connector:
    """Connects to one target, a node or a jump host."""

    node: str
    """The name for errors."""
    target: SshTarget
    tunnel: asyncssh.SSHClientConnection | None
    """The connection to the jump host before the target, None for none."""
    known_hosts: Path
    prompts: CachedPrompts
    on_lost: Callable[[str], None] = lambda reason: None
    """Gets the reason when the connection ends later. That of a jump host needs no report: its nodes are lost, too."""

    async def connect(self) -> asyncssh.SSHClientConnection:
        """Returns the connection.

        Raises NodeUnreachableError (stage resolve or connect), AuthenticationError (stage authenticate) and
        HostKeyError.
        """
        tries = 0
        first_contacts = 0
        certificates = True
        while True:
            tries += 1
            known = await known_keys(self.target, self.known_hosts)
            outcome = await self._handshake(known, certificates=certificates)
            if isinstance(outcome, asyncssh.SSHClientConnection):
                return outcome
            login, error = outcome
            if isinstance(error, asyncssh.HostKeyNotVerifiable):
                if "-cert-" in login.presented.partition(" ")[0] and not login.revoked_because:
                    certificates = False  # of another authority, or expired: then the plain key counts, as for ssh
                    continue
                await self._verify_host_key(login, known, error)
                first_contacts += 1
                if first_contacts < _MAX_FIRST_CONTACTS:
                    continue
            # The node dropped the connection early, or while the operator typed an answer: another try may help.
            lost = isinstance(error, asyncssh.ConnectionLost | ConnectionError)
            if tries < HANDSHAKE_TRIES and lost and (login.stage == "connect" or login.was_prompted):
                await login.wait_for_answers()
                await asyncio.sleep(random.uniform(0.1, 0.5) * tries)  # noqa: S311 - jitter
                continue
            raise self._handshake_error(login, error)

    async def _handshake(
        self, known: HostKeys, *, certificates: bool
    ) -> asyncssh.SSHClientConnection | tuple[LoginClient, Exception]:
        """Returns the connection, or the client and its error. Raises NodeUnreachableError if no socket connects."""
        sock = None if self.tunnel or self.target.proxy_command else await self._connect_socket()
        clock = asyncio.timeout(STAGE_TIMEOUT)
        login = LoginClient(self.node, self.target, self.prompts, clock, known, self.on_lost)
        try:
            async with clock:
                return await asyncssh.connect(
                    self.target.host,
                    self.target.port,
                    sock=sock,
                    tunnel=self.tunnel,
                    client_factory=lambda: login,
                    known_hosts=lambda *_: ((), (), ()),  # `login` is asked; given keys, asyncssh offers no other kind
                    server_host_key_algs=_host_key_algorithms(known, certificates=certificates),
                    **_arguments(self.target),
                )
        except (asyncssh.Error, OSError, ValueError, TimeoutError) as error:
            return login, error
        finally:
            if sock is not None and not login.has_connection:
                sock.close()

    async def _connect_socket(self) -> socket.socket:
        """Returns a TCP connection to the first address that accepts it. Raises NodeUnreachableError."""
        loop = asyncio.get_running_loop()
        host, port = self.target.host, self.target.port
        family = {"inet": socket.AF_INET, "inet6": socket.AF_INET6}.get(self.target.setting("addressfamily"), 0)
        try:
            async with asyncio.timeout(STAGE_TIMEOUT):
                addresses = await loop.getaddrinfo(host, port, family=family, type=socket.SOCK_STREAM)
        except (OSError, UnicodeError) as error:
            why = one_line(getattr(error, "strerror", "") or str(error)) or "the resolver does not answer"
            raise NodeUnreachableError(
                f"the name {host} has no address here: {why}",
                node=self.node,
                stage="resolve",
                next_step="Write an address as `host` in cluster.toml, or put the name into DNS or /etc/hosts here.",
            ) from None
        failure = OSError(errno.EHOSTUNREACH, "No route to host")
        for kind, _, _, _, address in addresses:
            try:
                return await self._connect_to(kind, address, PORT_TIMEOUT / len(addresses))
            except OSError as error:
                failure = failure if error.errno in _NO_ROUTE else error
        if failure.errno == errno.ECONNREFUSED:
            what = f"{host} refuses connections on port {port}"
            step = "Start sshd there, or write the right `port` in cluster.toml."
        else:
            why = failure.strerror or f"nothing within {PORT_TIMEOUT:g} s"
            what = f"{host} does not answer on port {port}: {why}"
            step = "Check that the machine is on, that the address is right, and that no firewall drops the port."
        raise NodeUnreachableError(what, node=self.node, stage="connect", next_step=step)

    async def _connect_to(self, kind: int, address: Any, seconds: float) -> socket.socket:
        """Returns a TCP connection to one address. Raises OSError."""
        sock = socket.socket(kind, socket.SOCK_STREAM)
        try:
            sock.setblocking(False)
            if own := self.target.setting("bindaddress"):
                sock.bind((own, 0))
            async with asyncio.timeout(seconds):
                await asyncio.get_running_loop().sock_connect(sock, address)
        except BaseException:
            sock.close()
            raise
        return sock

    async def _verify_host_key(self, login: LoginClient, known: HostKeys, error: Exception) -> None:
        """Returns if the key is now trusted, else raises HostKeyError. No credentials have been sent yet."""
        target, key = self.target, login.presented
        shown = f"{fingerprint(key)} ({key.partition(' ')[0]})" if key else ""

        def refusal(what: str, next_step: str, known_fingerprints: str | None = None) -> HostKeyError:
            return HostKeyError(
                what,
                node=self.node,
                fingerprint=shown.partition(" ")[0],
                known_fingerprints=known_fingerprints,
                next_step=next_step,
            )

        if login.revoked_because or not key:
            reason = login.revoked_because or one_line(str(error))
            raise refusal(f"its host key is not accepted: {reason}", "Do not use this machine until you know why.")
        if known.exact:
            before = ", ".join(dict.fromkeys(fingerprint(line.text) for line in known.exact))
            forget = command("ssh-keygen", "-R", known.exact[0].name, "-f", str(known.exact[0].path))
            raise refusal(
                f"its host key has changed: {before} is known, {shown} came",
                "Another machine may answer at this address. If the node was set up anew, take the old key out: "
                f"`{forget}`.",
                before,
            )
        kind = key.partition(" ")[0]
        compare = f"Compare it with `{key_command(kind)}` on the node"
        if target.setting("stricthostkeychecking") in ("true", "yes"):
            raise refusal(
                f"{target.known_name} is not known here, its host key is {shown}, and StrictHostKeyChecking yes in "
                "the ssh configuration forbids to ask",
                f"{compare}, and add it to known_hosts yourself.",
            )
        host = target.setting("hostkeyalias") or target.host
        if not await self.prompts.host_key(self.node, host, target.port, kind, fingerprint(key)):
            raise refusal(
                f"{target.known_name} is not known here, and its host key {shown} was not accepted",
                f"{compare}; accept it in the console, or give --accept-new-host-keys.",
            )
        remember_key(self.known_hosts, target, key)

    def _handshake_error(self, login: LoginClient, error: Exception) -> CorotuiError:
        """Returns the error for a handshake that failed, in words of its stage."""
        reason = one_line(getattr(error, "reason", "") or str(error) or type(error).__name__, limit=300)
        if isinstance(error, TimeoutError):
            reason = f"no answer within {STAGE_TIMEOUT:g} s"
        if login.stage == "authenticate":
            return self._auth_error(login, error, reason)
        place = f"{self.target.host} port {self.target.port}"
        if self.tunnel and not login.has_connection:
            what = f"the jump host did not reach {place}: {reason}"
            step = "Check that the node is on, and AllowTcpForwarding and PermitOpen in the jump host's sshd_config."
        elif self.target.proxy_command:
            what = f"the ProxyCommand of the ssh configuration does not lead to the sshd of {place}: {reason}"
            step = "Check that the node is on, and run that command by hand."
        else:
            what = f"what answers at {place} is no sshd that lets corotui in: {reason}"
            step = "Check that `port` is that of sshd, and see its log there: it may refuse this address."
        return NodeUnreachableError(what, node=self.node, stage="connect", next_step=step)

    def _auth_error(self, login: LoginClient, error: Exception, reason: str) -> AuthenticationError:
        """Returns the error for a login that the node refused or did not answer."""
        what = f"{self.target.destination} was not let in: {reason}. Tried: {login.tried}"
        if login.refused_because:
            what = f"{self.target.destination} was not let in. Its sshd says: {login.refused_because}"
            step = f"Correct the account of {self.target.user} there, or write another `user` in cluster.toml."
        elif isinstance(error, TimeoutError):
            step = "The machine may be overloaded, or its user directory (LDAP, NFS home) hang."
        else:
            step = (
                f"Put your key there (`ssh-copy-id {self.target.destination}`), or write the right `user` and `key` "
                "in cluster.toml. sshd's log there may say more."
            )
        if ignored := self.target.without_effect:
            step += f" These keywords of the ssh configuration have no effect here: {', '.join(ignored)}."
        return AuthenticationError(what, node=self.node, stage="authenticate", next_step=step)


def _arguments(target: SshTarget) -> dict[str, Any]:
    """Returns the arguments for asyncssh that depend on the configuration of a target alone."""
    preferred = target.setting("preferredauthentications")
    # asyncssh takes the stderr of a ProxyCommand for a part of the connection, and its end for the connection's end.
    through = ["/bin/sh", "-c", '"$@" 2>/dev/null; exit $?', "sh", os.environ.get("SHELL") or "/bin/sh", "-c"]
    return {
        **_ALONE,
        "kex_algs": _offered_algorithms(target.setting("kexalgorithms"), get_kex_algs()),
        "encryption_algs": _offered_algorithms(target.setting("ciphers"), get_encryption_algs()),
        "mac_algs": _offered_algorithms(target.setting("macs"), get_mac_algs()),
        **{name: target.setting(keyword) != "no" for name, keyword in _METHODS.items()},
        **({"preferred_auth": preferred} if preferred else {}),
        "compression_algs": ["zlib@openssh.com", "none"] if target.setting("compression") == "yes" else ["none"],
        "username": target.user,
        "host_key_alias": target.setting("hostkeyalias") or None,
        "proxy_command": [*through, f"exec {target.proxy_command}"] if target.proxy_command else None,
        "connect_timeout": None,
        "login_timeout": 0,
        "keepalive_interval": KEEPALIVE,
        "keepalive_count_max": 2,
        # A banner, and the reason of a disconnect: nothing of them decides, so no byte in them ends the connection.
        "utf8_decode_errors": "replace",
    }


def _offered_algorithms(allowed: str, supported: Sequence[bytes]) -> list[str]:
    """Returns the allowed algorithms that asyncssh supports, _FAST_CIPHERS first. asyncssh refuses any other name."""
    names = [name for name in allowed.split(",") if name.encode("utf-8", "replace") in supported]
    return sorted(names, key=lambda name: name not in _FAST_CIPHERS)


def _host_key_algorithms(known: HostKeys, *, certificates: bool) -> list[str]:
    """Returns host key algorithms, best first: certificates if an authority is known, then those of known keys.

    The others follow, so that a host with a new kind of key gets as far as showing it.
    """
    kinds = {key.partition(" ")[0] for key in known.trusted}
    ordered = sorted(
        HOST_KEY_ALGORITHMS, key=lambda name: ("ssh-rsa" if name.startswith("rsa-") else name) not in kinds
    )
    with_authority = certificates and known.authorities
    return [*(f"{name}-cert-v01@openssh.com" for name in ordered if with_authority), *ordered]
