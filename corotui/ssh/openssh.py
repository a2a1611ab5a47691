"""Queries the local OpenSSH client for a host's connection settings (`ssh -G`) and known host keys.

This lets corotui connect to the same hosts as `ssh`, and reject the same host keys. Only the settings that corotui
reads from this output have an effect. Forwarding is always disabled, so ForwardAgent, ForwardX11, RemoteForward,
SendEnv and similar settings are ignored.
"""

import asyncio
import base64
import getpass
import hashlib
import os
import pwd
import re
import socket
import subprocess
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory

from corotui.classes import dataclass
from corotui.cluster.model import Ssh, split_destination
from corotui.cluster.phrasing import format_list
from corotui.cluster.text import lines_of, one_line
from corotui.directory.files import make_folder, read_optional, write_atomic
from corotui.directory.known_clusters import user_known_hosts
from corotui.errors import FileError, NodeUnreachableError
from corotui.patterns import regex

SSH_PORT = 22
ANSWER_TIMEOUT = 10.0
"""Timeout in seconds for one call of the OpenSSH client, which may run `Match exec` commands."""
MAX_HOPS = 8
"""Maximum depth of nested ProxyJump settings. A deeper chain is treated as a loop."""
_USER_CONFIG = "~/.ssh/config"
_CONFIG_ERROR = regex(r"^(.+?):? line (\d+): (.+)$", re.MULTILINE)
_PROXMOX_DATABASE = Path("/var/lib/pve-cluster")
_PROXMOX_NODES = Path("/etc/pve/nodes")
_PROXMOX_TIMEOUT = 2.0  # seconds
_KRL_MAGIC = b"SSHKRL\n\0"
_IGNORED_KEYWORDS = {
    "bindinterface": "BindInterface",
    "controlpath": "ControlPath",
    "knownhostscommand": "KnownHostsCommand",
    "pkcs11provider": "PKCS11Provider",
}


@dataclass(frozen=True, slots=True)
class SshTarget:
    """The resolved settings of one ssh connection."""

    name: str
    """The host as written in cluster.toml or in ProxyJump."""
    settings: tuple[tuple[str, str], ...]
    """The output of `ssh -G` as pairs of lowercase keyword and value."""
    jumps: tuple[SshTarget, ...]
    """The jump hosts, starting with the one nearest to the local machine."""
    key: str | None
    """The private key from cluster.toml. If it is set, no other key is offered."""

    def setting(self, keyword: str) -> str:
        """Return the value of an ssh configuration keyword, or "" if the keyword is not set."""
        return next(iter(self._values(keyword)), "")

    @property
    def refuses_unknown_keys(self) -> bool:
        """True for `StrictHostKeyChecking yes`, which newer releases of ssh print as "true"."""
        return self.setting("stricthostkeychecking") in ("true", "yes")

    def _values(self, keyword: str) -> list[str]:
        return [value for name, value in self.settings if name == keyword and value != "none"]

    @property
    def user(self) -> str:
        """The login name."""
        return self.setting("user")

    @property
    def host(self) -> str:
        """The name or address that the socket connects to."""
        return self.setting("hostname")

    @property
    def port(self) -> int:
        """The TCP port that the socket connects to."""
        return int(self.setting("port"))

    @property
    def proxy_command(self) -> str:
        """The ProxyCommand with its tokens expanded, or "" if there is none."""
        return self._expand(self.setting("proxycommand"))

    @property
    def identity_files(self) -> tuple[Path, ...]:
        """The private key files, in the order in which they are tried."""
        return (Path(self.key).expanduser(),) if self.key else self._paths("identityfile")

    @property
    def certificate_files(self) -> tuple[Path, ...]:
        """Certificates for the private keys."""
        return self._paths("certificatefile")

    @property
    def identities_only(self) -> bool:
        """True if only the keys in `identity_files` are offered."""
        return bool(self.key) or self.setting("identitiesonly") == "yes"

    @property
    def agent_socket(self) -> str:
        """The path of the ssh agent's socket, or "" if no agent is used."""
        name = dict(self.settings).get("identityagent", "SSH_AUTH_SOCK")
        if name == "SSH_AUTH_SOCK" or name.startswith("$"):
            return os.environ.get(name.removeprefix("$"), "")
        return "" if name == "none" else name

    @property
    def known_hosts(self) -> tuple[Path, ...]:
        """The user's and the system's known_hosts files."""
        # ssh separates the paths with spaces, and does not quote paths that contain spaces.
        files = f"{self.setting('userknownhostsfile')} {self.setting('globalknownhostsfile')}"
        return tuple(Path(path) for path in re.split(r"\s+(?=/)", files.strip()) if path)

    @property
    def revoked_host_keys(self) -> tuple[Path, ...]:
        """The RevokedHostKeys files. If one of them cannot be read, every host key is rejected."""
        return self._paths("revokedhostkeys")

    @property
    def known_name(self) -> str:
        """The name under which the host key is stored in known_hosts."""
        return self.setting("hostkeyalias") or (self.host if self.port == SSH_PORT else f"[{self.host}]:{self.port}")

    @property
    def destination(self) -> str:
        """The destination as user@host, followed by the port if the port is not 22."""
        host = f"[{self.host}]" if ":" in self.host else self.host
        return f"{self.user}@{host}" + (f":{self.port}" if self.port != SSH_PORT else "")

    @property
    def destination_and_route(self) -> str:
        """The ssh destination (user@host) and the jump hosts that lead to it, formatted for display."""
        route = format_list([jump.destination for jump in self.jumps])
        return f"{self.destination} through {route}" if route else self.destination

    @property
    def password_scope(self) -> tuple[str, ...]:
        """The cache key for a login password: the user, host, port and route.

        The route is included because the same address behind two bastions can be two different machines.
        """
        own = (self.user, self.host, str(self.port), self.proxy_command)
        return (*own, *(part for jump in self.jumps for part in jump.password_scope))

    @property
    def without_effect(self) -> list[str]:
        """The keywords in the user's ssh configuration that affect how `ssh` connects, but that corotui ignores."""
        return [name for keyword, name in _IGNORED_KEYWORDS.items() if self.setting(keyword)]

    def _paths(self, keyword: str) -> tuple[Path, ...]:
        return tuple(Path(self._expand(value)).expanduser() for value in self._values(keyword))

    def _expand(self, text: str) -> str:
        """Expand the tokens and variables that `ssh -G` leaves unexpanded (TOKENS in ssh_config(5))."""
        tokens: Mapping[str, str] = {
            "%": "%",
            "h": self.host,
            "n": self.name,
            "p": str(self.port),
            "r": self.user,
            "k": self.setting("hostkeyalias") or self.name,
            "d": home_folder(),
            "i": str(os.getuid()),
            "u": getpass.getuser(),
            "l": socket.gethostname(),
            "L": socket.gethostname().partition(".")[0],
        }
        return re.sub(
            r"%(.)|\$\{(\w+)\}",
            lambda found: tokens.get(found[1], found[0]) if found[1] else os.environ.get(found[2], ""),
            re.sub(r"^~(?=/)", "%d", text),
        )


def home_folder() -> str:
    """Return the home directory that ssh uses, which does not depend on HOME."""
    return pwd.getpwuid(os.getuid()).pw_dir


async def resolve_target(host: str, ssh: Ssh, config: str | None, *, level: int = 0) -> SshTarget:
    """Return the ssh settings for a host, combining cluster.toml and the ssh configuration.

    cluster.toml takes precedence. `config` is the only configuration file to read, or None for ssh's default files.
    `level` is the recursion depth. Raises FileError for an invalid configuration or a loop of jump hosts, and
    NodeUnreachableError if the OpenSSH client is not installed.
    """
    if level > MAX_HOPS:
        what = f"the route to {one_line(host)} has more than {MAX_HOPS} jump hosts; check for a loop"
        raise FileError(_USER_CONFIG, what, key="ProxyJump")
    code, out, err = await _run_client("ssh", "-T", "-G", *target_options(ssh, config), "--", host)
    if code != 0:
        raise _config_error(err)
    pairs = [(line.partition(" ")[0].lower(), line.partition(" ")[2]) for line in lines_of(out)]
    settings = tuple(pair for pair in pairs if not ssh.jump or pair[0] != "proxycommand")
    target = SshTarget(host, settings, (), ssh.key)
    jumps: tuple[SshTarget, ...] = ()
    for entry in (ssh.jump or target._expand(target.setting("proxyjump"))).split(","):
        user, name, port = split_destination(entry.removeprefix("ssh://"))
        # One node may be the jump host for the others.
        if not name or name == "none" or (name == host and port is None):
            continue
        hop = await resolve_target(name, Ssh(user=user, port=int(port) if port else None), config, level=level + 1)
        # The first hop is reached as its own configuration specifies. Later hops are reached through the earlier ones.
        jumps = (*jumps, hop) if jumps else (*hop.jumps, hop)
    return replace(target, jumps=jumps)


def target_options(ssh: Ssh, config: str | None) -> list[str]:
    """Return the options of ssh that select the configuration file, the user and the port."""
    options = [] if config is None else ["-F", config]
    options += [] if ssh.user is None else ["-l", ssh.user]
    options += [] if ssh.port is None else ["-p", str(ssh.port)]
    return options


def _config_error(output: str) -> FileError:
    """Convert a configuration error that ssh reported to a FileError."""
    if found := _CONFIG_ERROR.findall(output):
        path, line, what = found[-1]
        return FileError(path, one_line(what), line=int(line))
    lines = lines_of(output.strip()) or ["ssh cannot read this file"]
    return FileError(_USER_CONFIG, one_line(lines[-1], limit=300))


@dataclass(frozen=True, slots=True)
class KnownKey:
    """A known_hosts line that matches a host."""

    text: str
    """The public key: type and base64."""
    marker: str
    """Empty for a host key, "@cert-authority" for a CA key, or "@revoked" for a revoked key."""
    path: Path
    """The known_hosts file."""
    name: str
    """The name under which the host is listed in known_hosts."""
    is_exact: bool
    """True if the known_hosts line matches the port as well as the host.

    A line that matches only the host can make a host key trusted, but is never taken as evidence that the host key has
    changed.
    """


@dataclass(frozen=True, slots=True)
class HostKeys:
    """The known_hosts entries for one host, evaluated as in OpenSSH (check_host_key in sshconnect.c)."""

    lines: tuple[KnownKey, ...]

    @property
    def exact(self) -> tuple[KnownKey, ...]:
        """The known host keys that match both the host and the port.

        If there are any and the host presents a different key, its host key has changed.
        """
        return tuple(line for line in self.lines if line.is_exact and not line.marker)

    @property
    def trusted(self) -> tuple[str, ...]:
        """The host keys that are accepted."""
        return tuple(line.text for line in self.exact or self.lines if not line.marker)

    @property
    def authorities(self) -> tuple[str, ...]:
        """The CA keys that are trusted to sign the host's certificate."""
        return tuple(line.text for line in self.lines if line.marker == "@cert-authority")

    @property
    def revoked(self) -> tuple[str, ...]:
        """Keys that are rejected both as host keys and as CA keys."""
        return tuple(line.text for line in self.lines if line.marker == "@revoked")


async def known_keys(target: SshTarget, own: Path) -> HostKeys:
    """Look up a host in ssh's known_hosts files, in corotui's file for the user, and in `own`, the cluster's file.

    A host is looked up only by its name and not by the address that the name resolves to, because the address may be
    reassigned to another machine.
    """
    files = [path for path in dict.fromkeys((*accepted_files(own), *target.known_hosts)) if path.is_file()]
    lookups = [(path, target.known_name, True) for path in files]
    if target.port != SSH_PORT and (alias := target.setting("hostkeyalias")):
        lookups.append((own, f"[{alias}]:{target.port}", True))  # the format of older corotui versions
    elif target.port != SSH_PORT:
        lookups += [(path, target.host, False) for path in files]
    found = await asyncio.gather(*(_find_keys(*lookup) for lookup in lookups))
    return HostKeys(tuple(line for lines in found for line in lines))


async def with_proxmox_keys(known: HostKeys, node: str) -> HostKeys:
    """On a node of Proxmox VE, add the key that a peer has published, unless known_hosts has one.

    Proxmox's own logins trust this file (SSHInfo.pm in pve-cluster 9.1). Only a child process reads it, because any
    access to /etc/pve can hang.
    """
    if known.trusted or not _is_proxmox_node():
        return known
    with suppress(TimeoutError):
        async with asyncio.timeout(_PROXMOX_TIMEOUT):
            published = await _find_keys(_PROXMOX_NODES / node / "ssh_known_hosts", node, is_exact=False)
            return HostKeys((*known.lines, *published))
    return known


def _is_proxmox_node() -> bool:
    return _PROXMOX_DATABASE.exists()


def accepted_files(own: Path) -> list[Path]:
    """Return corotui's known_hosts files. Raises RefusedError if another user could have written one of them."""
    # The user's state folder may be missing or unreadable, which must not prevent work in a cluster directory.
    shared = user_known_hosts()
    files = [path for path in (own, shared) if path != shared or os.path.lexists(path)]
    for path in files:
        read_optional(path)
    return files


async def _find_keys(path: Path, name: str, is_exact: bool) -> list[KnownKey]:
    lines = []
    for line in lines_of((await _run_client("ssh-keygen", "-F", name, "-f", str(path)))[1]):
        words = line.split()
        marker = words.pop(0) if line.startswith("@") else ""
        if not line.startswith("#") and len(words) > 2:
            lines.append(KnownKey(f"{words[1]} {words[2]}", marker, path, name, is_exact))
    return lines


def remember_key(own: Path, target: SshTarget, key: str) -> None:
    """Atomically add a host key to the cluster directory's known_hosts. Raises WorkError if the write fails."""
    make_folder(own.parent, mode=0o700)
    text = read_optional(own) or b""
    if text and not text.endswith(b"\n"):
        text += b"\n"
    write_atomic(own, text + f"{target.known_name} {key}\n".encode("utf-8", "surrogateescape"), mode=0o600)


def revocation(target: SshTarget, known: HostKeys, presented: bytes) -> str:
    """Return the reason why a host key or certificate must be rejected, or "" if it has not been revoked.

    ssh-keygen checks the key, and a certificate's CA and serial number. As in ssh, an unreadable revocation file
    rejects every key.
    """
    if not known.revoked and not target.revoked_host_keys:
        return ""
    with TemporaryDirectory(prefix="corotui-host-key-") as name:
        folder = Path(name)
        (folder / "key.pub").write_text(public_key_text(presented))
        lists = {path: f"{path} (RevokedHostKeys)" for path in target.revoked_host_keys}
        if known.revoked:
            (folder / "marked").write_text("\n".join(known.revoked))
            lists[folder / "marked"] = "a @revoked line in known_hosts"
        for path, source in lists.items():
            try:
                krl = path
                if path.read_bytes()[: len(_KRL_MAGIC)] != _KRL_MAGIC:
                    krl = folder / "krl"
                    _keygen("-q", "-k", "-f", str(krl), str(path))
                output = _keygen("-Q", "-f", str(krl), str(folder / "key.pub"))
            except (OSError, subprocess.SubprocessError) as error:
                why = getattr(error, "stderr", "") or getattr(error, "strerror", "") or str(error)
                return f"{source} cannot be read: {one_line(why, limit=200).strip()}"
            if "REVOKED" in output:
                return f"the key is revoked by {source}"
    return ""


def _keygen(*arguments: str) -> str:
    """Run ssh-keygen. Raises CalledProcessError if ssh-keygen fails for any reason other than a revoked key."""
    done = subprocess.run(
        ["ssh-keygen", *arguments],
        stdin=subprocess.DEVNULL,
        capture_output=True,
        timeout=ANSWER_TIMEOUT,
        check=False,
        text=True,
    )
    if "REVOKED" not in done.stdout:
        done.check_returncode()
    return done.stdout


def public_key_text(data: bytes) -> str:
    """Format a public key or certificate as in a key file: the type, followed by base64."""
    length = int.from_bytes(data[:4], "big")
    return f"{data[4 : 4 + length].decode('ascii', 'replace')} {base64.b64encode(data).decode('ascii')}"


def fingerprint(key: str) -> str:
    """Return the fingerprint of a public key in ssh's format, `SHA256:…`."""
    digest = hashlib.sha256(base64.b64decode(key.split()[1])).digest()
    return f"SHA256:{base64.b64encode(digest).decode('ascii').rstrip('=')}"


async def _run_client(*command: str) -> tuple[int, str, str]:
    """Run an OpenSSH client program and return its exit code, stdout and stderr."""
    pipe = asyncio.subprocess.PIPE
    try:
        process = await asyncio.create_subprocess_exec(
            *command, stdin=asyncio.subprocess.DEVNULL, stdout=pipe, stderr=pipe
        )
    except OSError as error:
        raise NodeUnreachableError(
            f"corotui needs the OpenSSH client, but cannot run `{command[0]}` on this machine: {error.strerror}",
            node="",
            stage="connect",
            next_step="Install openssh-client (Debian, Ubuntu) or openssh-clients (Red Hat, SUSE).",
        ) from None
    try:
        async with asyncio.timeout(ANSWER_TIMEOUT):
            out, err = await process.communicate()
    except TimeoutError:
        what = f"`{command[0]}` timed out after {ANSWER_TIMEOUT:g} s; a `Match exec` command may be hanging"
        raise FileError(_USER_CONFIG, what) from None
    finally:
        if process.returncode is None:
            process.kill()
    return process.returncode or 0, out.decode("utf-8", "surrogateescape"), err.decode("utf-8", "replace")
