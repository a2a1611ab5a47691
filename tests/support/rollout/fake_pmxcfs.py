"""A pmxcfs for fake machines: one directory that they share as /etc/pve, and that can fail on any of them."""

import asyncio
import shutil
from collections.abc import AsyncIterator, Mapping
from contextlib import suppress
from pathlib import Path

import pytest

from corotui.changes.config.proxmox import health, publishing
from corotui.conf.document import config_version, parse
from corotui.ssh.shell import TIMEOUT_EXIT_CODE
from tests.support.rollout.machines import Machine

_MEMBERS = '{"cluster": {"name": "db", "quorate": 1}}'
_TIMES_OUT = f'case "$*" in */etc/pve/*) exit {TIMEOUT_EXIT_CODE} ;; esac\nexec {shutil.which("head")} "$@"'


class FakePmxcfs:
    """The pmxcfs of all machines. A machine with the file `no-copy` does not receive corosync.conf."""

    def __init__(self, machines: Mapping[str, Machine], folder: Path) -> None:
        self.folder = folder
        self.lock = folder / "priv/lock/file-corosync_conf"
        self._machines = machines
        (folder / "priv").mkdir(parents=True)
        (folder / ".members").write_text(_MEMBERS)
        (folder / "corosync.conf").write_bytes(next(iter(machines.values())).conf)
        for name in machines:
            self.start(name)

    @property
    def conf(self) -> bytes:
        return (self.folder / "corosync.conf").read_bytes()

    def start(self, name: str) -> None:
        root = self._machines[name].root
        for path in ("etc/pve", "bin/head", "bin/mkdir", "bin/stat", "no-copy"):
            (root / path).unlink(missing_ok=True)
        (root / "etc/pve").symlink_to(self.folder)
        (root / "mounts").write_text(f"/dev/fuse {root}/etc/pve fuse rw 0 0\n")

    def kill(self, name: str) -> None:
        machine = self._machines[name]
        (machine.root / "etc/pve").unlink(missing_ok=True)
        machine.write("mounts")
        machine.write("no-copy")

    def kill_when_locked(self, name: str) -> None:
        """Kill a node's pmxcfs as soon as the node has taken Proxmox's lock on corosync.conf."""
        kill = 'rm -f "$ROOT/etc/pve"; : >"$ROOT/mounts"; : >"$ROOT/no-copy"'
        self._machines[name].install(
            "stat", f'if [ -d {self.lock} ]; then {kill}; fi\nexec {shutil.which("stat")} "$@"'
        )

    def freeze(self, name: str) -> None:
        """Make the queries of a node's /etc/pve report a timeout. Other access fails instead of hanging."""
        machine = self._machines[name]
        (machine.root / "etc/pve").unlink(missing_ok=True)
        machine.install("head", _TIMES_OUT)
        machine.write("no-copy")

    def block_writes(self, name: str) -> None:
        """Make the creation of locks time out on a node, as it does while pmxcfs waits for another node."""
        times_out = f'case "$*" in *" lock"*) exit {TIMEOUT_EXIT_CODE} ;; esac'
        self._machines[name].install("mkdir", f'{times_out}\nexec {shutil.which("mkdir")} "$@"')

    async def copy_forever(self) -> None:
        while True:
            with suppress(FileNotFoundError):
                self._copy(self.conf)
            await asyncio.sleep(0.05)

    def _copy(self, data: bytes) -> None:
        for machine in self._machines.values():
            present = machine.conf
            is_older = (config_version(parse(data)) or 0) < (config_version(parse(present)) or 0)
            receives = machine.running and not (machine.root / "no-copy").exists()  # pmxcfs needs quorum to copy
            if data != present and not is_older and receives:
                (machine.root / "new").write_bytes(data)
                (machine.root / "new").rename(machine.etc / "corosync.conf")


@pytest.fixture
async def pmxcfs(
    running: Mapping[str, Machine], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> AsyncIterator[FakePmxcfs]:
    monkeypatch.setattr(publishing, "COPY_LIMIT", 200.0)
    monkeypatch.setattr(health, "GRACE", 0.0)
    made = FakePmxcfs(running, tmp_path / "pve")
    task = asyncio.create_task(made.copy_forever())
    yield made
    task.cancel()
