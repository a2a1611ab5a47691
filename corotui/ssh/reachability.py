"""Finds out where an SSH destination leads and whether its port is open, without logging in."""

import asyncio
import getpass
import socket
from collections.abc import Sequence
from contextlib import closing, suppress
from dataclasses import replace

from corotui.classes import dataclass
from corotui.cluster.model import Ssh, jump_fault
from corotui.directory.known_clusters import user_known_hosts
from corotui.errors import CorotuiError
from corotui.ssh.openssh import SSH_PORT, SshTarget, known_keys, resolve_target

_UNCONFIGURED_HOST = "corotui.invalid"  # no Host entry names it (RFC 2606); it is never resolved or contacted
_RESOLVE_TIMEOUT = 3.0  # seconds
_PORT_TIMEOUT = 1.5  # seconds; TCP retransmits a lost SYN after 1 s
_GREETING_TIMEOUT = 0.3  # seconds
_HEAD_START = 0.6  # seconds before the next route is also tried


@dataclass(frozen=True, slots=True)
class SshRoute:
    """Where a host leads, according to the ssh configuration and the local resolver."""

    target: SshTarget
    addresses: tuple[str, ...]
    """The addresses of the target, or an empty tuple if its name does not resolve on this machine."""

    @property
    def is_alias(self) -> bool:
        """True if the ssh configuration sets a HostName for the host."""
        return self.target.host.lower() != self.target.name.lower()

    @property
    def is_proxied(self) -> bool:
        """True if a jump host or a ProxyCommand makes the connection, and therefore resolves the name."""
        return bool(self.target.jumps or self.target.proxy_command)

    @property
    def is_this_machine(self) -> bool:
        """True if the route ends at the standard SSH port of this machine. Other ports may be forwarded elsewhere."""
        return not self.is_proxied and self.target.port == SSH_PORT and any(map(_is_own_address, self.addresses))


async def find_route(host: str, ssh: Ssh) -> SshRoute:
    """Return the route to a host. Raises the errors of `resolve_target`."""
    target = await resolve_target(host, ssh, None)
    found = []
    with suppress(OSError, UnicodeError):  # includes TimeoutError
        async with asyncio.timeout(_RESOLVE_TIMEOUT):
            found = await asyncio.get_running_loop().getaddrinfo(target.host, target.port, type=socket.SOCK_STREAM)
    return SshRoute(target, tuple(dict.fromkeys(str(address[0]) for *_, address in found)))


def _is_own_address(address: str) -> bool:
    """True if the kernel would send from this address to reach it. Connecting a UDP socket sends no packet.

    bind(2) is no test, because cluster nodes often set net.ipv4.ip_nonlocal_bind.
    """
    if address.startswith("127."):
        return True
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    with suppress(OSError), socket.socket(family, socket.SOCK_DGRAM) as probe:
        probe.connect((address, SSH_PORT))
        return bool(probe.getsockname()[0] == address)
    return False


async def default_target(ssh: Ssh) -> SshTarget:
    """Return the settings that apply to a host without its own entry in the ssh configuration."""
    return await resolve_target(_UNCONFIGURED_HOST, ssh, None)


async def has_known_key(route: SshRoute) -> bool:
    """True if ssh or corotui knows a host key for the route's host, regardless of any cluster directory."""
    try:
        return bool((await known_keys(route.target, user_known_hosts())).lines)
    except CorotuiError:
        return False


async def has_own_settings(route: SshRoute) -> bool:
    """True if the ssh configuration gives the host a name, user, port, key or jump host that other hosts lack."""
    default = await default_target(Ssh())
    keywords = ("user", "port", "identityfile", "proxyjump", "proxycommand")
    return route.is_alias or any(route.target.setting(keyword) != default.setting(keyword) for keyword in keywords)


def inherited_settings(ssh: Ssh, target: SshTarget, model: SshTarget, default: SshTarget) -> Ssh:
    """Return `ssh`, plus the settings that the ssh configuration gives to `model` but leaves unset for `target`."""
    if target.user == default.user != model.user:
        ssh = replace(ssh, user=model.user)
    if target.port == default.port != model.port:
        ssh = replace(ssh, port=model.port)
    jump = model.setting("proxyjump")
    if jump and not jump_fault(jump) and not target.jumps and not target.proxy_command:
        ssh = replace(ssh, jump=jump)
    keys = [path for path in model.identity_files if path not in default.identity_files and path.is_file()]
    if keys and target.identity_files == default.identity_files:
        ssh = replace(ssh, key=str(keys[0]))
    return ssh


def has_identity(target: SshTarget) -> bool:
    """True if there is a private key or an agent to log in with."""
    with suppress(OSError):
        return bool(target.agent_socket) or any(path.is_file() for path in target.identity_files)
    return False


def is_own_login(user: str | None) -> bool:
    """True if `user` is not given, or is the user who runs corotui."""
    with suppress(KeyError, OSError):
        return user is None or user == getpass.getuser()
    return False


async def is_plain_own_login(host: str, ssh: Ssh, config: str | None) -> bool:
    """True if ssh would connect directly to port 22 of this very name, as the user who runs corotui."""
    try:
        target = await resolve_target(host, ssh, config)
    except CorotuiError:
        return False  # the login reports this error
    is_direct = not target.jumps and not target.proxy_command and target.port == SSH_PORT
    return is_direct and target.host.lower() == host.lower() and is_own_login(target.user)


async def first_open(routes: Sequence[SshRoute]) -> SshRoute | None:
    """Return the first route whose port accepts a connection, or None. A proxied route cannot be tested, and counts.

    As in RFC 8305, each route gets a head start, so a working first route causes no connection to the others.
    """
    tests: list[asyncio.Task[bool]] = []
    try:
        for route in routes:
            tests.append(asyncio.create_task(_is_open(route)))
            await asyncio.wait(tests[-1:], timeout=_HEAD_START)
            if any(test.done() and test.result() for test in tests):
                break
        for route, test in zip(routes, tests, strict=False):
            if await test:  # in order, so that the same host is chosen each time
                return route
        return None
    finally:
        for test in tests:
            test.cancel()


async def _is_open(route: SshRoute) -> bool:
    if route.is_proxied:
        return True
    for address in route.addresses[:2]:
        with suppress(OSError):  # includes TimeoutError
            async with asyncio.timeout(_PORT_TIMEOUT):
                reader, writer = await asyncio.open_connection(address, route.target.port)
            with closing(writer):
                if await _stays_open(reader):
                    return True
    return False


async def _stays_open(reader: asyncio.StreamReader) -> bool:
    """False if the peer closes without a greeting, as a transparent proxy does. A slow sshd counts as open."""
    try:
        return bool(await asyncio.wait_for(reader.read(1), _GREETING_TIMEOUT))
    except TimeoutError:
        return True
