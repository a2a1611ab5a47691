"""Opens ssh connections to nodes, directly or through jump hosts.

The stages are resolve, connect, host key and authenticate, and each error reports its stage. All nodes behind a jump
host share one connection to it.
"""

import asyncio
import errno
import random
import socket
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path
from typing import Any

import asyncssh
from asyncssh.encryption import get_encryption_algs
from asyncssh.kex import get_kex_algs
from asyncssh.mac import get_mac_algs

from corotui.classes import dataclass
from corotui.cluster.commands import command
from corotui.cluster.events import EventSink, Note
from corotui.cluster.model import Node
from corotui.cluster.text import one_line
from corotui.errors import AuthenticationError, CorotuiError, HostKeyError, NodeUnreachableError
from corotui.ssh.fanout import SharedAttempts
from corotui.ssh.login import STAGE_TIMEOUT, LoginClient
from corotui.ssh.openssh import (
    SSH_PORT,
    HostKeys,
    SshTarget,
    fingerprint,
    known_keys,
    remember_key,
    resolve_target,
    with_proxmox_keys,
)
from corotui.ssh.prompts import CachedPrompts, key_command
from corotui.ssh.proxy_command import proxy_command
from corotui.ssh.remote import RemoteShell

HANDSHAKE_TRIES = 3
"""The maximum number of attempts at an ssh handshake.

Retries are needed because sshd drops unauthenticated connections beyond MaxStartups (10:30:100).
"""
KEEPALIVE = 7.0
"""Seconds between keepalives. The connection is considered lost after two unanswered keepalives."""
HOST_KEY_ALGORITHMS = (
    "ssh-ed25519",
    "ecdsa-sha2-nistp256",
    "ecdsa-sha2-nistp384",
    "ecdsa-sha2-nistp521",
    "rsa-sha2-512",
    "rsa-sha2-256",
    "ssh-rsa",  # the only algorithm of an sshd from the time of corosync 1.4
)
"""Host key algorithms, best first."""
_FAST_CIPHERS = ("aes256-gcm@openssh.com", "aes128-gcm@openssh.com")
"""Ciphers that are offered first if the ssh configuration allows them. asyncssh sets up one cipher context per packet
for these, but three for OpenSSH's first choice, chacha20-poly1305 (asyncssh/crypto/chacha.py).
"""
_METHODS = {
    "public_key_auth": "pubkeyauthentication",
    "kbdint_auth": "kbdinteractiveauthentication",
    "password_auth": "passwordauthentication",
}
_NO_LOCAL_DEFAULTS: dict[str, object] = {
    "config": [],  # already applied through `ssh -G`
    "client_keys": None,  # LoginClient offers them
    "gss_host": None,
    "gss_kex": False,
    "gss_auth": False,
    "x509_trusted_certs": None,
}
"""Arguments that stop asyncssh from using local configuration and credentials or forwarding anything to a node."""
PORT_TIMEOUT = 5.0
"""Seconds allowed for opening the TCP connection. TCP retransmits the SYN after 1 and 3 s."""
_CLOSE_TIMEOUT = 2.0  # seconds allowed for a clean disconnect
_MAX_FIRST_CONTACTS = 3  # maximum host key prompts per connection attempt
_NO_ROUTE = (errno.EHOSTUNREACH, errno.ENETUNREACH, errno.EADDRNOTAVAIL, errno.EAFNOSUPPORT)
"""Socket error numbers that may have a local cause, such as an IPv6 address on a machine without IPv6."""


class ShellConnector:
    """Connects to nodes and returns their shells. Owns the jump host connections, which the nodes share."""

    def __init__(self, known_hosts: Path, ssh_config: str | None, prompts: CachedPrompts) -> None:
        """Initialize the connector with the path of the cluster directory's known_hosts file.

        See `resolve_target` for the meaning of `ssh_config`.
        """
        self._known_hosts = known_hosts
        self._config = ssh_config
        self._prompts = prompts
        self._jumps: dict[tuple[SshTarget, ...], asyncssh.SSHClientConnection] = {}
        self._attempts = SharedAttempts[tuple[SshTarget, ...]]()

    async def connect(
        self,
        node: Node,
        old: RemoteShell | None,
        report: EventSink,
        on_lost: Callable[[str], None],
        former_hosts: Callable[[], Sequence[str]] = tuple,
    ) -> RemoteShell:
        """Connect to a node and return its shell. If `old` is given, that shell is reused with the new connection.

        `on_lost` is called with the reason if the connection is lost later. Raises the errors of Connector.connect, and
        FileError if the ssh configuration is invalid.
        """
        try:
            target = await resolve_target(node.host, node.ssh, self._config)
            self._prompts.register_login(node.name, target.password_scope)
            if node.ssh.sudo and target.user != "root":
                self._prompts.register_sudo(node.name, target.user)
            tunnel = await self._jump_connection(node.name, target.jumps) if target.jumps else None
        except (NodeUnreachableError, HostKeyError) as error:
            raise error.for_node(node.name) from None  # the failed attempt may have been shared with another node

        async def is_recognized(key: str) -> bool:
            """The same check as `ssh -o HostKeyAlias=FORMER HOST`."""
            for host in former_hosts():
                former = await resolve_target(host, node.ssh, self._config)
                known = await known_keys(former, self._known_hosts)
                if key in known.trusted and key not in known.revoked:
                    report(Note(text=f"{node.name} at {node.host} has the same host key as it had at {host}."))
                    return True
            return False

        connector = Connector(node.name, target, tunnel, self._known_hosts, self._prompts, on_lost, is_recognized)
        connection = await connector.connect()
        shell = old or RemoteShell(node.name, target.user, sudo=node.ssh.sudo, prompts=self._prompts, report=report)
        shell.connection = connection
        return shell

    def hand_over(self, old: RemoteShell, node: Node, report: EventSink) -> RemoteShell:
        """Return a shell for `node` on the connection of `old`, which leads to the same machine and user."""
        if node.ssh.sudo and old.user != "root":
            self._prompts.register_sudo(node.name, old.user)
        shell = RemoteShell(node.name, old.user, sudo=node.ssh.sudo, prompts=self._prompts, report=report)
        shell.connection = old.connection
        return shell

    async def close(self, shells: Sequence[RemoteShell]) -> None:
        """Close the connections of these shells, and then the connections to jump hosts."""
        await self.close_shells(shells)
        jumps = list(self._jumps.values())
        self._jumps = {}
        await asyncio.gather(*map(_close, jumps))

    async def close_shells(self, shells: Sequence[RemoteShell]) -> None:
        """Close the connections of these shells. Jump host connections stay open for other nodes."""
        connections = [shell.connection for shell in shells if shell.connection is not None]
        for shell in shells:
            shell.connection = None
        await asyncio.gather(*map(_close, connections))

    async def _jump_connection(self, node: str, jumps: tuple[SshTarget, ...]) -> asyncssh.SSHClientConnection:
        """Return the connection to the last jump host on a route, opening it if necessary.

        If the attempt fails, all nodes that were waiting for it get the same error.
        """
        # Targets that differ only in their host key settings or their route get separate connections.
        async with self._attempts.turn(jumps):
            known = self._jumps.get(jumps)
            if known is not None and not known.is_closed():
                return known
            tunnel = await self._jump_connection(node, jumps[:-1]) if len(jumps) > 1 else None
            try:
                self._jumps[jumps] = await Connector(
                    node, jumps[-1], tunnel, self._known_hosts, self._prompts, is_jump_host=True
                ).connect()
            except (NodeUnreachableError, HostKeyError) as error:
                error.what = f"cannot connect to the jump host {jumps[-1].destination}: {error.what}"
                raise
            return self._jumps[jumps]


async def _close(connection: asyncssh.SSHClientConnection) -> None:
    """Close a connection, and abort it if it is still open after _CLOSE_TIMEOUT."""
    connection.close()
    try:
        await asyncio.wait_for(connection.wait_closed(), _CLOSE_TIMEOUT)
    except TimeoutError:
        connection.abort()


@dataclass(frozen=True, slots=True)
class Connector:
    """Connects to one target, which is a node or a jump host."""

    node: str
    """The node name used in errors."""
    target: SshTarget
    tunnel: asyncssh.SSHClientConnection | None
    """The connection to the preceding jump host, if any."""
    known_hosts: Path
    prompts: CachedPrompts
    on_lost: Callable[[str], None] = lambda reason: None
    """A callback that receives the reason if the established connection is lost.

    A jump host needs no callback, because the connections to the nodes behind it report the loss.
    """
    is_recognized: Callable[[str], Awaitable[bool]] | None = None
    """Tells whether a host key that is unknown at this address was recorded for the node at an earlier one."""
    is_jump_host: bool = False

    async def connect(self) -> asyncssh.SSHClientConnection:
        """Open the connection.

        Raises NodeUnreachableError (stage resolve or connect), AuthenticationError (stage authenticate) or
        HostKeyError.
        """
        tries = 0
        first_contacts = 0
        certificates = True
        while True:
            tries += 1
            known = await known_keys(self.target, self.known_hosts)
            if not self.is_jump_host:
                known = await with_proxmox_keys(known, self.node)
            outcome = await self._handshake(known, certificates=certificates)
            if isinstance(outcome, asyncssh.SSHClientConnection):
                return outcome
            login, error = outcome
            if isinstance(error, asyncssh.HostKeyNotVerifiable):
                if certificates and known.authorities and not login.presented and not login.revoked_because:
                    certificates = False  # expired or from an unknown CA; like ssh, fall back to the plain key
                    continue
                await self._verify_host_key(login, known, error)
                first_contacts += 1
                if first_contacts < _MAX_FIRST_CONTACTS:
                    continue
            # Retry if the node dropped the connection early, or while the operator was being prompted.
            lost = isinstance(error, asyncssh.ConnectionLost | ConnectionError)
            if tries < HANDSHAKE_TRIES and lost and (login.stage == "connect" or login.was_prompted):
                await login.wait_for_answers()
                await asyncio.sleep(random.uniform(0.1, 0.5) * tries)  # noqa: S311 - retry jitter, not cryptography
                continue
            raise self._handshake_error(login, error)

    async def _handshake(
        self, known: HostKeys, *, certificates: bool
    ) -> asyncssh.SSHClientConnection | tuple[LoginClient, Exception]:
        """Attempt one ssh handshake. Return the connection on success, or the LoginClient and the error on failure.

        Raises NodeUnreachableError if the TCP connection cannot be opened.
        """
        sock = None if self.tunnel or self.target.proxy_command else await self._connect_socket()
        clock = asyncio.timeout(STAGE_TIMEOUT)
        login = LoginClient(self.node, self.target, self.prompts, clock, known, self.on_lost)
        with proxy_command(self.target.proxy_command) as proxy:
            try:
                async with clock:
                    return await asyncssh.connect(
                        self.target.host,
                        self.target.port,
                        sock=sock,
                        tunnel=self.tunnel,
                        proxy_command=proxy.words,
                        client_factory=lambda: login,
                        # `login` checks the host key. Given known keys, asyncssh would offer only their algorithms.
                        known_hosts=lambda *_: ((), (), ()),
                        server_host_key_algs=_host_key_algorithms(known, certificates=certificates),
                        **_arguments(self.target),
                    )
            except (asyncssh.Error, OSError, ValueError, TimeoutError) as error:
                login.proxy_messages = proxy.messages()
                return login, error
            finally:
                if sock is not None and not login.has_connection:
                    sock.close()

    async def _connect_socket(self) -> socket.socket:
        """Return a TCP connection to the first address that accepts it. Raises NodeUnreachableError."""
        loop = asyncio.get_running_loop()
        host = self.target.host
        port = self.target.port
        family = {"inet": socket.AF_INET, "inet6": socket.AF_INET6}.get(self.target.setting("addressfamily"), 0)
        try:
            async with asyncio.timeout(STAGE_TIMEOUT):
                addresses = await loop.getaddrinfo(host, port, family=family, type=socket.SOCK_STREAM)
        except (OSError, UnicodeError) as error:
            why = one_line(getattr(error, "strerror", "") or str(error)) or "the resolver timed out"
            raise NodeUnreachableError(
                f"cannot resolve the host name {host}: {why}",
                node=self.node,
                stage="resolve",
                next_step="Check the name, use an address as the host, or add the name to DNS or the local /etc/hosts.",
                form_step="Check the name, or use an address.",
            ) from None
        failure = OSError(errno.EHOSTUNREACH, "No route to host")
        for kind, _, _, _, address in addresses:
            try:
                return await self._connect_to(kind, address, PORT_TIMEOUT / len(addresses))
            except OSError as error:
                failure = failure if error.errno in _NO_ROUTE else error
        if failure.errno == errno.ECONNREFUSED:
            what = f"{host} refused the connection on port {port}"
            step = "Start sshd on the node, or correct the port (HOST:PORT, or `port` in cluster.toml)."
            form_step = "Check the port, and that sshd is running."
        else:
            form_step = ""
            why = failure.strerror or f"timed out after {PORT_TIMEOUT:g} s"
            what = f"cannot connect to {host} on port {port}: {why}"
            step = (
                "Check that the machine is running, that the address is correct, and that no firewall blocks the port."
            )
        # Another port may be forwarded by a gateway, which keeps answering ping when the node is off.
        own = str(addresses[0][4][0]) if addresses and port == SSH_PORT and not self.is_jump_host else ""
        is_refused = failure.errno == errno.ECONNREFUSED and not self.is_jump_host
        raise NodeUnreachableError(
            what,
            node=self.node,
            stage="connect",
            next_step=step,
            form_step=form_step,
            is_refused=is_refused,
            address=own,
        )

    async def _connect_to(self, kind: int, address: Any, seconds: float) -> socket.socket:
        """Return a TCP connection to one address. Raises OSError."""
        sock = socket.socket(kind, socket.SOCK_STREAM)
        try:
            sock.setblocking(False)
            if bind_address := self.target.setting("bindaddress"):
                sock.bind((bind_address, 0))
            async with asyncio.timeout(seconds):
                await asyncio.get_running_loop().sock_connect(sock, address)
        except BaseException:
            sock.close()
            raise
        return sock

    async def _verify_host_key(self, login: LoginClient, known: HostKeys, error: Exception) -> None:
        """Prompt the operator to accept an unknown host key before logging in.

        Raises HostKeyError if it is not accepted.
        """
        target = self.target
        key = login.presented
        shown = f"{fingerprint(key)} ({key.partition(' ')[0]})" if key else ""

        def refusal(
            what: str, next_step: str, known_fingerprints: str | None = None, form_step: str = ""
        ) -> HostKeyError:
            return HostKeyError(
                what,
                node=self.node,
                fingerprint=shown.partition(" ")[0],
                known_fingerprints=known_fingerprints,
                next_step=next_step,
                form_step=form_step,
            )

        if login.revoked_because or not key:
            reason = login.revoked_because or one_line(str(error))
            raise refusal(f"the host key was rejected: {reason}", "Find the cause before you use this machine.")
        if known.exact:
            before = ", ".join(dict.fromkeys(fingerprint(line.text) for line in known.exact))
            forget = command("ssh-keygen", "-R", known.exact[0].name, "-f", str(known.exact[0].path))
            raise refusal(
                f"the host key has changed from {before} to {shown}",
                "A different machine may be using this address. If the node was reinstalled, remove the old key with "
                f"`{forget}`.",
                before,
            )
        kind = key.partition(" ")[0]
        compare = f"Compare the fingerprint with the output of `{key_command(kind)}` on the node"
        if target.refuses_unknown_keys:
            raise refusal(
                f"the host key {shown} of {target.known_name} is unknown, and the ssh configuration sets "
                "`StrictHostKeyChecking yes`",
                f"{compare}, then add the key to known_hosts manually.",
            )
        host = target.setting("hostkeyalias") or target.host
        has_moved = self.is_recognized is not None and await self.is_recognized(key)
        if not has_moved and not await self.prompts.host_key(self.node, host, target.port, kind, fingerprint(key)):
            raise refusal(
                f"the host key {shown} of {target.known_name} is unknown and was not accepted",
                f"{compare}, then connect again and accept the key, or use --accept-new-host-keys.",
                form_step="corotui will show the key again when you connect.",
            )
        remember_key(self.known_hosts, target, key)

    def _handshake_error(self, login: LoginClient, error: Exception) -> CorotuiError:
        """Return the error for a failed handshake, depending on the stage that it reached."""
        reason = one_line(getattr(error, "reason", "") or str(error) or type(error).__name__, limit=300)
        if isinstance(error, TimeoutError):
            reason = f"timed out after {STAGE_TIMEOUT:g} s"
        if login.stage == "authenticate":
            return self._auth_error(login, error, reason)
        place = f"{self.target.host} port {self.target.port}"
        if self.tunnel and not login.has_connection:
            what = f"the jump host could not connect to {place}: {reason}"
            step = "Check that the node is running, and check AllowTcpForwarding and PermitOpen on the jump host."
        elif self.target.proxy_command:
            what = f"the ProxyCommand in the ssh configuration did not reach sshd at {place}: "
            what += login.proxy_messages or reason
            step = "Test the ProxyCommand manually. Check that its login has not expired, and that the node is running."
        else:
            what = f"the ssh handshake with {place} failed: {reason}"
            step = "Check that sshd listens on this port. Its log may show that it rejects your address."
        return NodeUnreachableError(what, node=self.node, stage="connect", next_step=step)

    def _auth_error(self, login: LoginClient, error: Exception, reason: str) -> AuthenticationError:
        """Return the error for a login that was rejected or timed out."""
        what = f"login as {self.target.destination} failed: {reason}. Tried: {login.tried}"
        form_step = ""
        if login.refused_because:
            what = f"login as {self.target.destination} failed. sshd reported: {login.refused_because}"
            step = f"Fix the account {self.target.user} on that host, or log in as another user."
        elif isinstance(error, TimeoutError):
            step = "The machine may be overloaded, or LDAP or an NFS home directory may be hanging."
        elif self.is_jump_host:
            step = (
                "As with `ssh -i`, --key and the `key` of cluster.toml apply only to the node, and not to a jump host. "
                f"Load the key with `ssh-add`, or set IdentityFile and User below `Host {self.target.name}` in "
                "~/.ssh/config."
            )
            form_step = (
                "The node's user and key do not apply to the jump host. Write the jump host as USER@HOST. It gets your "
                "default keys, the keys of `ssh-add`, or a password."
            )
        else:
            step = (
                f"Install your key with `ssh-copy-id {self.target.destination}`, or correct the user and the key "
                "(USER@HOST and --key, or `user` and `key` in cluster.toml). The sshd log on that host may have "
                "details."
            )
            form_step = "Check the user and the key."
        if login.has_only_ed25519:
            step += " A node in FIPS mode rejects Ed25519 keys, and needs an ECDSA or RSA key."
        notes = ""
        if self.target.user == "root" and not login.refused_because and not self.is_jump_host:
            step += " On Proxmox VE, root's keys are in /etc/pve: check `systemctl status pve-cluster` on the console."
            step += " A wrong entry for the node in /etc/hosts is a common reason why that service fails."
        if ignored := self.target.without_effect:
            notes = f" corotui ignores these settings in your ssh configuration: {', '.join(ignored)}."
        return AuthenticationError(
            what,
            node=self.node,
            stage="authenticate",
            next_step=step + notes,
            form_step=(form_step or step) + notes,
            needs_password=login.was_declined,
        )


def _arguments(target: SshTarget) -> dict[str, Any]:
    """Return the asyncssh arguments that depend only on the target's configuration."""
    preferred = target.setting("preferredauthentications")
    return {
        **_NO_LOCAL_DEFAULTS,
        "kex_algs": _offered_algorithms(target.setting("kexalgorithms"), get_kex_algs()),
        "encryption_algs": _offered_algorithms(target.setting("ciphers"), get_encryption_algs()),
        "mac_algs": _offered_algorithms(target.setting("macs"), get_mac_algs()),
        **{name: target.setting(keyword) != "no" for name, keyword in _METHODS.items()},
        **({"preferred_auth": preferred} if preferred else {}),
        "compression_algs": ["zlib@openssh.com", "none"] if target.setting("compression") == "yes" else ["none"],
        "username": target.user,
        "host_key_alias": target.setting("hostkeyalias") or None,
        "connect_timeout": None,
        "login_timeout": 0,
        "keepalive_interval": KEEPALIVE,
        "keepalive_count_max": 2,
        # Banners and disconnect reasons are only informational, so invalid UTF-8 in them must not be fatal.
        "utf8_decode_errors": "replace",
    }


def _offered_algorithms(allowed: str, supported: Sequence[bytes]) -> list[str]:
    """Return the algorithms that the ssh configuration allows and asyncssh supports, with _FAST_CIPHERS first.

    asyncssh rejects the names of algorithms that it does not support.
    """
    names = [name for name in allowed.split(",") if name.encode("utf-8", "replace") in supported]
    return sorted(names, key=lambda name: name not in _FAST_CIPHERS)


def _host_key_algorithms(known: HostKeys, *, certificates: bool) -> list[str]:
    """Return host key algorithms by preference: certificates if a CA is known, then the types of the known keys.

    The remaining algorithms follow, so that a host with a new key type can still present its key.
    """
    kinds = {key.partition(" ")[0] for key in known.trusted}
    ordered = sorted(
        HOST_KEY_ALGORITHMS, key=lambda name: ("ssh-rsa" if name.startswith("rsa-") else name) not in kinds
    )
    with_authority = certificates and known.authorities
    return [*(f"{name}-cert-v01@openssh.com" for name in ordered if with_authority), *ordered]
