"""A PostgreSQL practice cluster on which changes run one at a time, each from a healthy state."""

import json
import os
import re
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace
from enum import StrEnum
from pathlib import Path
from tempfile import mkdtemp
from typing import Any

from corotui import practice as practice_clusters
from corotui.changes.reboot.job import HOLD_FILE
from corotui.conf.document import parse
from corotui.conf.edit import set_key
from corotui.errors import WorkError
from corotui.practice import PracticeCluster, Shape
from corotui.practice.lifecycle import cluster_toml, load_running
from corotui.stack.pacemaker.moves import MOVE_PREFIX
from tests.support.nodes.cli_runner import on_all
from tests.support.nodes.package_repository import offline_offer
from tests.support.nodes.postgresql import Database, output_of, wait_until
from tests.support.nodes.ring_setup import AUTHKEY, CONF, conf_text, form_ring, inside

THIS_CHECKOUT = Path(__file__).parents[3]
_VERSION = "dpkg-query -W -f '${Version}' corosync"
_FILES = f"sha256sum {CONF} {AUTHKEY}; {_VERSION}"
_CLEAR_SETTINGS = f"""\
timeout 10 crm_standby --delete
timeout 10 cibadmin --delete-all --force --xpath "//rsc_location[starts-with(@id, '{MOVE_PREFIX}')]"
"""
_LEFTOVERS = f"""\
ls {HOLD_FILE}
timeout 10 cibadmin --query | grep -oE '<rsc_location id="{MOVE_PREFIX}[^"]*"|name="standby"'
"""
_TIMEOUTS = ("--boot-timeout=90s", "--check-timeout=90s")  # a node that has lost power does not return
_RECOVERY_LIMIT = 420.0
_RESTORE_LIMIT = 90.0  # seconds; after that, a new cluster is faster


class Change(StrEnum):
    RESTART = "restart"
    RESTART_ALL = "restart-all"
    KEY_ROTATION = "key-rotation"
    APPLY = "apply"
    """An edit of corosync.conf that needs a rolling restart."""
    UPGRADE = "upgrade"
    STOP = "stop"
    MEMBER_REMOVE = "member-remove"
    MOVE = "move"
    STANDBY = "standby"
    REBOOT = "reboot"
    FENCING_ADD = "fencing-add"
    FAILOVER_TEST = "failover-test"
    """The case `switchover`."""
    RECOVER = "recover"
    """The recovery of a move whose corotui was killed when the constraint appeared."""

    @property
    def has_target(self) -> bool:
        """True if the change takes the services off one node."""
        return self in (Change.STOP, Change.MEMBER_REMOVE, Change.STANDBY, Change.REBOOT)

    @property
    def is_move(self) -> bool:
        return self in (Change.MOVE, Change.RECOVER)

    @property
    def always_switches_over(self) -> bool:
        return self.is_move or self is Change.FAILOVER_TEST

    @property
    def uses_maintenance(self) -> bool:
        return self in (Change.RESTART, Change.RESTART_ALL, Change.KEY_ROTATION, Change.APPLY, Change.UPGRADE)

    @property
    def is_rollout(self) -> bool:
        return self.uses_maintenance or self in (Change.STOP, Change.MEMBER_REMOVE)


class RunningChange:
    """A corotui command with `--yes --json`. Its output is kept in `folder`."""

    def __init__(self, process: subprocess.Popen[bytes], folder: Path) -> None:
        self.process = process
        self.folder = folder
        self.began = time.time()

    def events(self) -> list[dict[str, Any]]:
        """Return the documents that the command has printed so far."""
        *complete_lines, _ = (self.folder / "events.jsonl").read_text().split("\n")
        return [json.loads(line) for line in complete_lines]


class DatabaseTestbed:
    """Owns the practice cluster `name`. Call `prepare` before each change, and `close` at the end.

    No step depends on the corotui under test, so a broken change cannot affect the next one.
    """

    practice: PracticeCluster
    database: Database

    def __init__(self, name: str, folder: Path, release: str = "") -> None:
        self._name = name
        self._folder = folder
        self._release = release
        self._compiled: set[Path] = set()
        self._files: str | None = None
        """The files and the package version that all daemons run with, or None if a new cluster is needed."""

    def close(self) -> None:
        practice_clusters.down(self._name)
        self._files = None

    def prepare(self, change: Change | None = None) -> None:
        """Make the database healthy on three nodes. Replace the cluster if a change has left it half changed."""
        if change is Change.FENCING_ADD:
            self._create(bmc=True)
        elif self._files is None or not self._restore():
            self._create()

    def _create(self, *, bmc: bool = False) -> None:
        self.close()
        self.practice = practice_clusters.up(self._name, Shape(release=self._release, postgresql=True, bmc=bmc))
        self.database = Database(self.practice)
        # With the short token timeout of other tests, a busy machine would get nodes fenced.
        form_ring(self.practice, re.sub(r"\ttoken: \d+\n", "", conf_text(self.practice)))
        self.database.wait_until_ready()
        if not bmc:  # such a cluster has no fencing, so no other change may use it
            self._files = inside(self.practice, self.database.nodes[0], _FILES)

    def _restore(self) -> bool:
        # With different files, `heal` would wait minutes for a membership that cannot form.
        running = {output_of(self.practice, node, _FILES) for node in self.database.nodes} - {""}
        if running != {self._files}:
            return False
        with suppress(AssertionError, WorkError):
            practice_clusters.heal(name=self._name)
            if set(on_all(self.practice, _FILES).values()) != {self._files}:
                return False
            on_all(
                self.practice,
                "nft flush ruleset; rm -rf /etc/corosync/*.corotui-* /run/corotui /var/lib/corotui-changes",
            )
            for node in self.database.nodes:
                output_of(self.practice, node, _CLEAR_SETTINGS)
            self.database.restore(limit=_RESTORE_LIMIT)
            return True
        return False

    @contextmanager
    def run(
        self, change: Change, target: str = "", *, order: Sequence[str] = (), checkout: Path = THIS_CHECKOUT
    ) -> Iterator[RunningChange]:
        """Start a change with the corotui of `checkout`, and kill it if it outlasts the context.

        `order` is the order of the nodes in cluster.toml, which a rolling restart follows.
        """
        folder = Path(mkdtemp(prefix=f"{change}-", dir=self._folder))
        directory = self.new_directory(folder / "db", order or self.database.nodes)
        arguments = self._arguments(change, directory, target)
        # A dry run fills the bytecode cache of each checkout, so that their start times can be compared.
        if checkout not in self._compiled:
            self._start([*arguments, "--dry-run"], folder / "dry-run", checkout).wait()
            self._compiled.add(checkout)
        if change is Change.RECOVER:
            move = self._start(self._arguments(Change.MOVE, directory, target), folder / "move", checkout)
            try:
                wait_until(lambda: output_of(self.practice, target, _LEFTOVERS), "the constraint", pause=0.2)
            finally:
                move.kill()
                move.wait()
        process = self._start(arguments, folder, checkout)
        try:
            yield RunningChange(process, folder)
        finally:
            process.kill()
            process.wait()
        if change in (Change.MEMBER_REMOVE, Change.FENCING_ADD):
            self._files = None
        elif process.returncode == 0:
            self._files = output_of(self.practice, self.database.nodes[0], _FILES)

    def _start(self, arguments: Sequence[str], folder: Path, checkout: Path) -> subprocess.Popen[bytes]:
        words = [sys.executable, "-m", "corotui", *arguments, "--yes", "--json"]
        environment = os.environ | {
            "PYTHONPATH": str(checkout),
            "PYTHONPYCACHEPREFIX": str(self._folder / "bytecode"),
            "PYTHONDONTWRITEBYTECODE": "",
        }
        folder.mkdir(exist_ok=True)
        with (folder / "events.jsonl").open("wb") as out, (folder / "stderr").open("wb") as err:
            return subprocess.Popen(
                words, stdin=subprocess.DEVNULL, stdout=out, stderr=err, cwd=checkout, env=environment
            )

    def leftovers(self) -> list[str]:
        """Return the move constraints, standby attributes and hold files on the nodes that are running."""
        outputs = [output_of(self.practice, node, _LEFTOVERS) for node in self.database.nodes]
        return sorted({line for output in outputs for line in output.splitlines()})

    def recover(self, change: Change, running: RunningChange, checkout: Path) -> None:
        """Remove the disturbance, and end the change with `recover`."""
        practice_clusters.heal(name=self._name)
        on_all(self.practice, "nft flush ruleset")
        arguments = self._arguments(Change.RECOVER, running.folder / "db", "")
        if change is Change.REBOOT:
            arguments.append("--undo")
        process = self._start(arguments, running.folder / "recover", checkout)
        with suppress(subprocess.TimeoutExpired):
            process.wait(_RECOVERY_LIMIT)
        process.kill()
        process.wait()

    def new_directory(self, directory: Path, order: Sequence[str]) -> Path:
        """Create a cluster directory with the nodes' corosync.conf and an empty journal."""
        shutil.copytree(self.practice.directory, directory)
        record = replace(load_running(self._name), nodes=tuple(self.practice.node(name) for name in order))
        (directory / "cluster.toml").write_text(cluster_toml(record))
        (directory / "corosync.conf").write_text(inside(self.practice, order[0], f"cat {CONF}") + "\n")
        return directory

    def _arguments(self, change: Change, directory: Path, target: str) -> list[str]:
        """Prepare what a change needs, and return its command line."""
        place = str(directory)
        if change is Change.APPLY:
            _edit_conf(directory / "corosync.conf")
        if change is Change.UPGRADE:
            installed = inside(self.practice, self.database.nodes[0], _VERSION)
            on_all(self.practice, offline_offer(f"{installed.partition('-')[0]}-{time.time():.0f}"))
        if change is Change.FENCING_ADD:
            addresses = [f"{node.name}:ip={node.bmc}" for node in self.practice.nodes]
            login = ["username=admin", "lanplus=1", "--password-file", str(self.practice.bmc_password_file)]
            return ["fencing", "add", place, "fence_ipmilan", *addresses, *login]
        return {
            Change.MOVE: ["move", place, "pgsqld", target, "--allow-pacemaker"],
            Change.STANDBY: ["standby", place, target, "--allow-pacemaker"],
            Change.REBOOT: ["reboot", place, target, "--allow-pacemaker", *_TIMEOUTS],
            Change.FAILOVER_TEST: ["failover-test", place, "--case=switchover", "--allow-pacemaker", *_TIMEOUTS],
            Change.RECOVER: [
                "recover",
                place,
                "--allow-pacemaker",
                "--allow-quorum-loss",
                "--allow-finding=outcome-unknown",
            ],
            Change.RESTART: ["restart", place],
            Change.RESTART_ALL: ["restart", place, "--together", "--allow-quorum-loss"],
            Change.KEY_ROTATION: ["key", "rotate", place, "--allow-quorum-loss"],
            Change.APPLY: ["apply", place, "--take-over"],
            Change.UPGRADE: ["upgrade", place],
            Change.STOP: ["stop", place, target, "--allow-pacemaker"],
            Change.MEMBER_REMOVE: ["member", "remove", place, target, "--allow-pacemaker", "--take-over"],
        }[change]


def _edit_conf(path: Path) -> None:
    """Toggle an option that corosync reads only when it starts."""
    text = path.read_bytes()
    value = "native" if b"ipc_type: shm" in text else "shm"
    path.write_bytes(set_key(parse(text), "system.qb_ipc_type", value).document.data)
