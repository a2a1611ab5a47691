"""Practice nodes and an operator's home directory with planted secrets, and the files left there after a run."""

import os
import secrets
import shutil
import subprocess
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from corotui.practice import PracticeCluster, instances
from corotui.practice.processes import init_pid
from tests.support.nodes.cli_runner import on_all, wipe
from tests.support.nodes.ring_setup import AUTHKEY, CONF, conf_text, inside
from tests.support.secrets.forms import Hit, Needles, Secret

NODE_TOPS = ("etc", "var", "run", "tmp", "dev/shm", "root", "home", "srv", "opt")
ON_NODES = (AUTHKEY, CONF, f"{CONF}.corotui-previous")
"""The files on a node that are allowed to contain keys."""
JOURNAL = "journalctl --no-pager -a -o export; cat /var/log/auth.log /var/log/syslog /home/*/.*history /root/.*history"
_MAX_FILE = 64 << 20  # bytes


@dataclass(frozen=True, slots=True)
class Ground:
    """A practice cluster and an operator's files, with all secrets planted."""

    practice: PracticeCluster
    """The nodes; their user needs the planted password for sudo."""
    root: Path
    """The directory with all of the operator's files: home, temporary files and cluster directories."""
    authkey: Secret
    """The key in /etc/corosync/authkey of the nodes."""
    inline: Secret
    """The key in the corosync.conf of the directory `inline`."""
    sudo_password: Secret
    """Password of the nodes' user."""
    passphrase: Secret
    """Passphrase of the ssh key."""
    began: float = field(default_factory=time.time)
    """When the secrets were planted, as a Unix timestamp."""

    @property
    def secrets(self) -> tuple[Secret, ...]:
        """All planted secrets."""
        return (self.authkey, self.inline, self.sudo_password, self.passphrase)

    @property
    def with_file(self) -> Path:
        """The cluster directory whose corosync.conf uses a separate key file."""
        return self.root / "file"

    @property
    def with_inline_key(self) -> Path:
        """The cluster directory whose corosync.conf contains the key."""
        return self.root / "inline"

    @property
    def ssh_key(self) -> Path:
        """The operator's ssh key, which has a passphrase."""
        return self.root / "home" / ".ssh" / "id_planted"

    @property
    def environ(self) -> dict[str, str]:
        """Additional environment variables for the operator's processes."""
        folders = {"HOME": "home", "TMPDIR": "tmp", "XDG_CONFIG_HOME": "home/.config", "XDG_CACHE_HOME": "home/.cache"}
        folders |= {"XDG_STATE_HOME": "home/.state", "XDG_DATA_HOME": "home/.share", "XDG_RUNTIME_DIR": "run"}
        return {name: str(self.root / folder) for name, folder in folders.items()} | {"SSH_AUTH_SOCK": ""}


def plant(practice: PracticeCluster, root: Path) -> Ground:
    """Wipe the nodes and plant the secrets: an authkey on node1, an inline key, a password and a passphrase."""
    ground = Ground(
        practice,
        root,
        Secret("authkey", secrets.token_bytes(256)),
        Secret("inline key", secrets.token_urlsafe(150).encode()),
        Secret("sudo password", f"p'\"$ {secrets.token_urlsafe(24)} ü{{}}%\\".encode()),
        Secret("key passphrase", f"s\\ {secrets.token_urlsafe(24)} $(é)'\"".encode()),
    )
    for folder in ground.environ.values():
        if folder:
            Path(folder).mkdir(parents=True, exist_ok=True)
    ground.ssh_key.parent.mkdir(mode=0o700)
    subprocess.run(
        ["ssh-keygen", "-q", "-t", "ed25519", "-N", ground.passphrase.value, "-f", str(ground.ssh_key)], check=True
    )
    _make_directories(ground)
    wipe(practice)
    public = ground.ssh_key.with_suffix(".pub").read_text()
    user = practice.shape.user
    for node in practice.nodes:
        inside(practice, node.name, "cat >>/etc/ssh/practice_key.pub", stdin=public)
        inside(practice, node.name, "chpasswd", stdin=user.encode() + b":" + ground.sudo_password.value + b"\n")
    inside(practice, "node1", f"umask 277; cat >{AUTHKEY}.new; mv {AUTHKEY}.new {AUTHKEY}", stdin=ground.authkey.value)
    return ground


def _make_directories(ground: Ground) -> None:
    text = conf_text(ground.practice)
    key = f"\tcrypto_hash: sha256\n\tkey: {ground.inline.value.decode()}"
    for path, conf in (
        (ground.with_file, text),
        (ground.with_inline_key, text.replace("\tcrypto_hash: sha256", key).replace("_version: 1", "_version: 2")),
    ):
        excluded = shutil.ignore_patterns("state.db*", "generations", "corosync.conf", "practice_*")
        shutil.copytree(ground.practice.directory, path, ignore=excluded)
        toml = path / "cluster.toml"
        toml.write_text(toml.read_text().replace('key = "practice_key"', f'key = "{ground.ssh_key}"'))
        (path / "corosync.conf").write_text(conf)


def node_files(ground: Ground) -> Iterator[tuple[str, bytes]]:
    """Yield (location, content) for each node's logs, and its files that changed since the secrets were planted."""
    record = instances.load(ground.practice.name)
    assert record is not None
    for node in ground.practice.nodes:
        init = init_pid(record.resources_of(node.name).cgroups)
        assert init is not None, f"{node.name} is off"
        root = Path("/proc", str(init), "root")
        assert (root / "etc/hostname").read_text().strip() == node.name, f"{root} is not the root of {node.name}"
        for top in NODE_TOPS:
            yield from _changed_files(root / top, node.name, top, ground.began)
    for name, text in on_all(ground.practice, f"({JOURNAL}) 2>/dev/null || true").items():
        yield f"{name}: journal and logs", text.encode()


def _changed_files(folder: Path, node: str, top: str, since: float) -> Iterator[tuple[str, bytes]]:
    for path, _, names in os.walk(folder):
        for name in names:
            file = Path(path, name)
            try:
                state = file.lstat()
                if state.st_ctime >= since and file.is_file() and not file.is_symlink() and state.st_size <= _MAX_FILE:
                    yield f"{node}:/{top}/{file.relative_to(folder)}", file.read_bytes()
            except OSError:
                continue  # deleted in the meantime, or not readable


def operator_files(ground: Ground) -> Iterator[tuple[str, bytes]]:
    """Yield (location, content) for each of the operator's files, including state.db and its journal."""
    for path in sorted(ground.root.rglob("*")):
        if path.is_file():
            yield str(path.relative_to(ground.root)), path.read_bytes()


def belongs(ground: Ground, where: str, secret: str) -> bool:
    """True if the secret is allowed at this location. Cluster directories keep copies of replaced configurations."""
    if any(where.endswith(f":{path}") for path in ON_NODES):
        return secret in (ground.authkey.name, ground.inline.name)
    kept = where == "inline/corosync.conf" or where.startswith(
        tuple(f"{db}/.corotui/{kept}/" for db in ("inline", "file") for kept in ("generations", "edits"))
    )
    return kept and secret == ground.inline.name


class Search:
    """The accumulated results of searching for the secrets."""

    def __init__(self, ground: Ground) -> None:
        self.hits: list[Hit] = []
        """Secrets found in locations where they are not allowed."""
        self.expected: list[Hit] = []
        """Secrets found in allowed locations, which shows that the search works."""
        self._ground = ground
        self._needles = Needles(ground.secrets)

    def add(self, where: str, data: bytes) -> None:
        """Search one more location."""
        for hit in self._needles.search(data, where):
            (self.expected if belongs(self._ground, where, hit.secret) else self.hits).append(hit)
