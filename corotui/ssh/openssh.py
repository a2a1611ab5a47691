"""What this machine's OpenSSH client says: how ssh reaches a host (`ssh -G`), and which host keys it knows.

So corotui gets in wherever `ssh` does, and refuses the host keys that `ssh` refuses. Of the configuration only what is
read here has an effect. corotui lends nothing of this machine to a node, so ForwardAgent, ForwardX11, RemoteForward,
SendEnv and the like are not among it.
"""

from __future__ import annotations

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
from dataclasses import dataclass, replace
from pathlib import Path
from tempfile import TemporaryDirectory

from corotui.cluster.model import Ssh, split_destination
from corotui.cluster.phrasing import format_list
from corotui.cluster.text import lines_of, one_line
from corotui.directory.files import make_folder, read_optional, write_atomic
from corotui.errors import FileError, NodeUnreachableError

SSH_PORT = 22
ANSWER_TIMEOUT = 10.0
"""Seconds for one answer of the client, which may run the commands of `Match exec`."""
MAX_HOPS = 8
"""Levels of jump hosts, each named by the configuration of the one before. More levels count as a circle."""
_USER_CONFIG = "~/.ssh/config"
_MISTAKE = re.compile(r"^(.+?):? line (\d+): (.+)$", re.MULTILINE)
_KRL_MAGIC = b"SSHKRL\n\0"
_WITHOUT_EFFECT = {
    "bindinterface": "BindInterface",
    "controlpath": "ControlPath",
    "knownhostscommand": "KnownHostsCommand",
    "pkcs11provider": "PKCS11Provider",
}


@dataclass(frozen=True, slots=True)
class SshTarget:
    """One ssh connection to make."""

    name: str
    """The host as cluster.toml or a ProxyJump names it."""
    settings: tuple[tuple[str, str], ...]
    """What `ssh -G` prints: (keyword in lower case, value)."""
    jumps: tuple[SshTarget, ...]
    """The jump hosts on the way, nearest to this machine first."""
    key: str | None
    """The private key that cluster.toml names: then no other one is offered."""

    def setting(self, keyword: str) -> str:
        """The value of a keyword, "" for none."""
        return next(iter(self._values(keyword)), "")

    def _values(self, keyword: str) -> list[str]:
        return [value for name, value in self.settings if name == keyword and value != "none"]

    @property
    def user(self) -> str:
        """The login."""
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
        """ProxyCommand with its tokens filled in, "" for none."""
        return self._expand(self.setting("proxycommand"))

    @property
    def identity_files(self) -> tuple[Path, ...]:
        """Private keys in the order to try them."""
        return (Path(self.key).expanduser(),) if self.key else self._paths("identityfile")

    @property
    def certificate_files(self) -> tuple[Path, ...]:
        """Certificates for the private keys."""
        return self._paths("certificatefile")

    @property
    def identities_only(self) -> bool:
        """Whether only the keys of `identity_files` are offered."""
        return bool(self.key) or self.setting("identitiesonly") == "yes"

    @property
    def agent_socket(self) -> str:
        """Path of the agent's socket, "" for no agent."""
        name = dict(self.settings).get("identityagent", "SSH_AUTH_SOCK")
        if name == "SSH_AUTH_SOCK" or name.startswith("$"):
            return os.environ.get(name.removeprefix("$"), "")
        return "" if name == "none" else name

    @property
    def known_hosts(self) -> tuple[Path, ...]:
        """The known_hosts files of the user and of the machine."""
        # ssh puts blanks between paths, and quotes none that has a blank itself
        files = f"{self.setting('userknownhostsfile')} {self.setting('globalknownhostsfile')}"
        return tuple(Path(path) for path in re.split(r"\s+(?=/)", files.strip()) if path)

    @property
    def revoked_host_keys(self) -> tuple[Path, ...]:
        """RevokedHostKeys: files with keys that are never accepted. One that cannot be read refuses every key."""
        return self._paths("revokedhostkeys")

    @property
    def known_name(self) -> str:
        """The name that its host key has in known_hosts."""
        return self.setting("hostkeyalias") or (self.host if self.port == SSH_PORT else f"[{self.host}]:{self.port}")

    @property
    def destination(self) -> str:
        """user@host, with the port if it is not 22."""
        host = f"[{self.host}]" if ":" in self.host else self.host
        return f"{self.user}@{host}" + (f":{self.port}" if self.port != SSH_PORT else "")

    @property
    def destination_and_route(self) -> str:
        """The destination, with the jump hosts on the way there, as the operator reads it."""
        route = format_list([jump.destination for jump in self.jumps])
        return f"{self.destination} through {route}" if route else self.destination

    @property
    def password_scope(self) -> tuple[str, ...]:
        """What a login password is remembered for: user, host, port, and all that leads there.

        One address behind two bastions is two machines.
        """
        own = (self.user, self.host, str(self.port), self.proxy_command)
        return (*own, *(part for jump in self.jumps for part in jump.password_scope))

    @property
    def without_effect(self) -> list[str]:
        """Keywords of the configuration that let `ssh` in and do nothing here."""
        return [name for keyword, name in _WITHOUT_EFFECT.items() if self.setting(keyword)]

    def _paths(self, keyword: str) -> tuple[Path, ...]:
        return tuple(Path(self._expand(value)).expanduser() for value in self._values(keyword))

    def _expand(self, text: str) -> str:
        """Fills in the tokens and variables that `ssh -G` leaves as they are written (TOKENS in ssh_config(5))."""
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
    """Returns where ssh looks for the user's files, whatever HOME says."""
    return pwd.getpwuid(os.getuid()).pw_dir


async def resolve_target(host: str, ssh: Ssh, config: str | None, *, level: int = 0) -> SshTarget:
    """Returns the target that cluster.toml and the ssh configuration describe together. cluster.toml has precedence.

    `config`: the only file that is read, None for those of ssh. `level`: how many jumps lead to this call. Raises
    FileError for a mistake in the configuration, and for jump hosts that form a circle; NodeUnreachableError without an
    OpenSSH client.
    """
    if level > MAX_HOPS:
        raise FileError(_USER_CONFIG, f"more than {MAX_HOPS} jumps on the way to {one_line(host)}", key="ProxyJump")
    options = [] if config is None else ["-F", config]
    options += [] if ssh.user is None else ["-l", ssh.user]
    options += [] if ssh.port is None else ["-p", str(ssh.port)]
    code, out, err = await _ask("ssh", "-T", "-G", *options, "--", host)
    if code != 0:
        raise _mistake(err)
    pairs = [(line.partition(" ")[0].lower(), line.partition(" ")[2]) for line in lines_of(out)]
    settings = tuple(pair for pair in pairs if not ssh.jump or pair[0] != "proxycommand")
    target = SshTarget(host, settings, (), ssh.key)
    jumps: tuple[SshTarget, ...] = ()
    for entry in (ssh.jump or target._expand(target.setting("proxyjump"))).split(","):
        user, name, port = split_destination(entry.removeprefix("ssh://"))
        if not name or name == "none" or (name == host and port is None):  # a node may be the way to the others
            continue
        hop = await resolve_target(name, Ssh(user=user, port=int(port) if port else None), config, level=level + 1)
        # the way to the first one is in its own configuration, the way to the others leads through those before
        jumps = (*jumps, hop) if jumps else (*hop.jumps, hop)
    return replace(target, jumps=jumps)


def _mistake(said: str) -> FileError:
    """Returns the error for a configuration that ssh does not take."""
    if found := _MISTAKE.findall(said):
        path, line, what = found[-1]
        return FileError(path, one_line(what), line=int(line))
    lines = lines_of(said.strip()) or ["ssh cannot read it"]
    return FileError(_USER_CONFIG, one_line(lines[-1], limit=300))


@dataclass(frozen=True, slots=True)
class KnownKey:
    """A line of a known_hosts file about one host."""

    text: str
    """The public key: type and base64."""
    marker: str
    """ "" for the host's own key, "@cert-authority" for one that may sign it, "@revoked" for one that is refused."""
    path: Path
    """The file."""
    name: str
    """The name that the host has there."""
    is_exact: bool
    """Whether the line names the port, too. A line without it is enough to trust a key, but not to say that the host's
    key has changed."""


@dataclass(frozen=True, slots=True)
class HostKeys:
    """What the known_hosts files say about one host. Judged as OpenSSH does (check_host_key in sshconnect.c)."""

    lines: tuple[KnownKey, ...]
    """The lines about it."""

    @property
    def exact(self) -> tuple[KnownKey, ...]:
        """The host's own keys. If there are any and the host shows another one, its key has changed."""
        return tuple(line for line in self.lines if line.is_exact and not line.marker)

    @property
    def trusted(self) -> tuple[str, ...]:
        """The keys that the host may show."""
        return tuple(line.text for line in self.exact or self.lines if not line.marker)

    @property
    def authorities(self) -> tuple[str, ...]:
        """The keys that may have signed the host's certificate."""
        return tuple(line.text for line in self.lines if line.marker == "@cert-authority")

    @property
    def revoked(self) -> tuple[str, ...]:
        """Keys that neither the host nor its certificate's authority may have."""
        return tuple(line.text for line in self.lines if line.marker == "@revoked")


async def known_keys(target: SshTarget, own: Path) -> HostKeys:
    """Returns what is known about a host. `own`: the known_hosts file of the cluster directory, which counts, too.

    A name is not also looked up by its address: that may belong to another machine tomorrow.
    """
    read_optional(own)  # raises if another user could have written it
    files = [path for path in dict.fromkeys((own, *target.known_hosts)) if path.is_file()]
    lookups = [(path, target.known_name, True) for path in files]
    if target.port != SSH_PORT and (alias := target.setting("hostkeyalias")):
        lookups.append((own, f"[{alias}]:{target.port}", True))  # as the first versions of corotui wrote it
    elif target.port != SSH_PORT:
        lookups += [(path, target.host, False) for path in files]
    found = await asyncio.gather(*(_find_keys(*lookup) for lookup in lookups))
    return HostKeys(tuple(line for lines in found for line in lines))


async def _find_keys(path: Path, name: str, is_exact: bool) -> list[KnownKey]:
    lines = []
    for line in lines_of((await _ask("ssh-keygen", "-F", name, "-f", str(path)))[1]):
        words = line.split()
        marker = words.pop(0) if line.startswith("@") else ""
        if not line.startswith("#") and len(words) > 2:
            lines.append(KnownKey(f"{words[1]} {words[2]}", marker, path, name, is_exact))
    return lines


def remember_key(own: Path, target: SshTarget, key: str) -> None:
    """Adds a host key to the cluster directory's known_hosts, atomically. Raises WorkError if it cannot be written."""
    make_folder(own.parent, mode=0o700)
    text = read_optional(own) or b""
    if text and not text.endswith(b"\n"):
        text += b"\n"
    write_atomic(own, text + f"{target.known_name} {key}\n".encode("utf-8", "surrogateescape"), mode=0o600)


def revocation(target: SshTarget, known: HostKeys, presented: bytes) -> str:
    """Returns why a host key or certificate must never be accepted, "" if nothing says so.

    ssh-keygen compares the key, the authority of a certificate, and its number. A file that it cannot read revokes
    every key, as for ssh.
    """
    if not known.revoked and not target.revoked_host_keys:
        return ""
    with TemporaryDirectory(prefix="corotui-host-key-") as name:
        folder = Path(name)
        (folder / "key.pub").write_text(public_key_text(presented))
        lists = {path: f"{path} (RevokedHostKeys)" for path in target.revoked_host_keys}
        if known.revoked:
            (folder / "marked").write_text("\n".join(known.revoked))
            lists[folder / "marked"] = "a @revoked line of known_hosts"
        for path, source in lists.items():
            try:
                krl = path
                if path.read_bytes()[: len(_KRL_MAGIC)] != _KRL_MAGIC:
                    krl = folder / "krl"
                    _keygen("-q", "-k", "-f", str(krl), str(path))
                said = _keygen("-Q", "-f", str(krl), str(folder / "key.pub"))
            except (OSError, subprocess.SubprocessError) as error:
                why = getattr(error, "stderr", "") or getattr(error, "strerror", "") or str(error)
                return f"{source} cannot be read: {one_line(why, limit=200).strip()}"
            if "REVOKED" in said:
                return f"it is revoked by {source}"
    return ""


def _keygen(*arguments: str) -> str:
    """Runs ssh-keygen. Raises CalledProcessError unless it succeeds or finds a revoked key."""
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
    """Returns a public key or certificate as a line of a file has it: type and base64."""
    length = int.from_bytes(data[:4], "big")
    return f"{data[4 : 4 + length].decode('ascii', 'replace')} {base64.b64encode(data).decode('ascii')}"


def fingerprint(key: str) -> str:
    """Returns the fingerprint of a public key as ssh shows it: `SHA256:…`."""
    digest = hashlib.sha256(base64.b64decode(key.split()[1])).digest()
    return f"SHA256:{base64.b64encode(digest).decode('ascii').rstrip('=')}"


def key_command(kind: str) -> str:
    """Returns what shows the fingerprint of a host key on the node itself. `kind`: as known_hosts names it."""
    short = next((word for word in ("ed25519", "ecdsa", "rsa") if word in kind), kind)
    return f"ssh-keygen -lf /etc/ssh/ssh_host_{short}_key.pub"


async def _ask(*command: str) -> tuple[int, str, str]:
    """Runs a program of the client. Returns its exit code, stdout and stderr."""
    pipe = asyncio.subprocess.PIPE
    try:
        process = await asyncio.create_subprocess_exec(
            *command, stdin=asyncio.subprocess.DEVNULL, stdout=pipe, stderr=pipe
        )
    except OSError as error:
        raise NodeUnreachableError(
            f"corotui asks the OpenSSH client how to reach a node, and `{command[0]}` cannot be started on this "
            f"machine: {error.strerror}",
            node="",
            stage="connect",
            next_step="Install openssh-client (Debian, Ubuntu) or openssh-clients (Red Hat, SUSE) here.",
        ) from None
    try:
        async with asyncio.timeout(ANSWER_TIMEOUT):
            out, err = await process.communicate()
    except TimeoutError:
        what = f"`{command[0]}` does not answer within {ANSWER_TIMEOUT:g} s; a command of `Match exec` may hang"
        raise FileError(_USER_CONFIG, what) from None
    finally:
        if process.returncode is None:
            process.kill()
    return process.returncode or 0, out.decode("utf-8", "surrogateescape"), err.decode("utf-8", "replace")
