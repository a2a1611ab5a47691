"""A cluster directory, which contains cluster.toml, corosync.conf and the .corotui state directory."""

import os
import stat
from collections.abc import Sequence
from contextlib import AbstractContextManager, suppress
from dataclasses import replace
from pathlib import Path

from corotui.cluster.cluster_toml import parse_cluster
from corotui.cluster.commands import command
from corotui.cluster.events import EventSink, ignore_event
from corotui.cluster.model import Cluster, Node, Ssh, name_fault
from corotui.cluster.toml_input import MAX_TOML_SIZE
from corotui.conf.size import MAX_CONF_SIZE, check_conf_size
from corotui.conf.summary import file_mode, has_inline_key
from corotui.directory.database import STATE_TABLES, StateDatabase, connect
from corotui.directory.files import STATE_DIR, check_folder, make_folder, read_file, read_optional, write_atomic
from corotui.directory.known_clusters import missing_directory
from corotui.directory.lock import HeldLock, LockHolder, acquire_lock, is_locked
from corotui.errors import FileError, RefusedError, UsageError
lazy from corotui.directory import toml_edit


class Directory:
    """The files of one cluster.

    Reads are never cached, because an external editor may change the files at any time. Writes are atomic, and raise
    WorkError if the disk is full or permission is denied. `path` and `state_dir` (path/.corotui, mode 0700) are
    absolute.
    """

    def __init__(self, path: Path) -> None:
        """Store the directory's path without checking the directory. `open` and `create` perform the checks."""
        self.path = path.absolute()
        self.state_dir = self.path / STATE_DIR
        self.cluster_toml = self.path / "cluster.toml"
        self.corosync_conf = self.path / "corosync.conf"
        self.known_hosts = self.state_dir / "known_hosts"
        self.history_db = self.state_dir / "history.db"
        self.generations_dir = self.state_dir / "generations"
        self.is_saved = True
        """False while the cluster exists only in memory; see `UnsavedDirectory`."""

    @classmethod
    def open(cls, path: Path | str) -> Directory:
        """Open a directory that contains a cluster.toml.

        Raises FileError if the file is missing, and UntrustedFileError if another user could modify the directory or
        its .corotui subdirectory.
        """
        directory = cls(Path(path))
        # Reading the file distinguishes a permission error from a missing file.
        if read_optional(directory.cluster_toml, limit=MAX_TOML_SIZE) is None:
            raise missing_directory(str(path))
        with suppress(OSError):
            check_folder(directory.state_dir)
        return directory

    @classmethod
    def create(cls, path: Path | str, name: str, nodes: Sequence[Node] = (), ssh: Ssh | None = None) -> Directory:
        """Create a cluster directory with these nodes, and any missing parents. `ssh` is the [ssh] table.

        Raises RefusedError if cluster.toml already exists, and UsageError for an invalid name or node. In both cases,
        nothing is created.
        """
        if fault := name_fault(name):
            raise UsageError(f"{name!r} {fault}.")
        directory = cls(Path(path))
        if os.path.lexists(directory.cluster_toml):
            step = f"Open it with `{command('corotui', str(path))}`."
            raise RefusedError(f"{directory.cluster_toml} already exists.", next_step=step)
        data = directory.text_of(Cluster(name, tuple(nodes), ssh=ssh or Ssh()), toml_edit.new_cluster_toml(name, ssh))
        make_folder(directory.path)
        write_atomic(directory.cluster_toml, data)
        directory.make_state_dir()
        return directory

    def make_state_dir(self) -> Path:
        """Create .corotui with mode 0700 if it is missing, and return its path. Raises the errors of `make_folder`."""
        make_folder(self.state_dir, mode=0o700)
        return self.state_dir

    def read_cluster(self) -> Cluster:
        """Read and parse cluster.toml. Raises FileError with the file, line and key if it is invalid."""
        return parse_cluster(self.read_cluster_toml(), str(self.cluster_toml))

    def read_cluster_toml(self) -> bytes:
        """Return the content of cluster.toml. Raises FileError if it is missing or too large."""
        return read_file(self.cluster_toml, hint="create it with `corotui new DIR`", limit=MAX_TOML_SIZE)

    def read_conf(self) -> bytes | None:
        """Return the content of corosync.conf, or None if it does not exist. Raises FileError if it is too large."""
        data = read_optional(self.corosync_conf, limit=MAX_CONF_SIZE)
        if data is not None:
            check_conf_size(data, str(self.corosync_conf))
        return data

    def write_conf(self, data: bytes) -> None:
        """Replace corosync.conf atomically.

        The file keeps its mode, unless it contains an encryption key, in which case it becomes private to its owner.
        Raises FileError for content that is too large to be read again.
        """
        check_conf_size(data, str(self.corosync_conf))
        mode = None
        if has_inline_key(data):
            try:
                present = stat.S_IMODE(self.corosync_conf.lstat().st_mode)
            except OSError:
                present = None
            mode = file_mode(data, present)
        write_atomic(self.corosync_conf, data, mode=mode)

    def put_conf(self, data: bytes | None) -> None:
        """Write corosync.conf if the content differs, or remove it if `data` is None."""
        if data is None:
            self.corosync_conf.unlink(missing_ok=True)
        elif data != self.read_conf():
            self.write_conf(data)

    def text_of(self, cluster: Cluster, data: bytes | None = None) -> bytes:
        """Return the text of cluster.toml, updated with the nodes, [ssh] and [install] of `cluster`.

        If `data` is given, it is used instead of the file's current content. Comments and layout are preserved. Raises
        UsageError if the result would be invalid.
        """
        path = str(self.cluster_toml)
        data = self.read_cluster_toml() if data is None else data
        text = toml_edit.describe(data, parse_cluster(data, path), cluster)
        try:
            parse_cluster(text, path)
        except FileError as error:
            # Omit the line number, because it refers to text that is never written to disk.
            raise UsageError(f"{error.key}: {error.what}." if error.key else error.what) from None
        return text

    def write_cluster(self, cluster: Cluster) -> None:
        """Write the nodes, [ssh] and [install] of `cluster` to cluster.toml. Raises the errors of `text_of`."""
        write_atomic(self.cluster_toml, self.text_of(cluster))

    def write_check(self, service: str, check: str) -> None:
        """Write a service's check to cluster.toml, or remove it if it is empty. Raises FileError or WorkError."""
        path = str(self.cluster_toml)
        data = self.read_cluster_toml()
        text = toml_edit.with_check(data, parse_cluster(data, path), service, check)
        parse_cluster(text, path)  # Pacemaker allows names that cluster.toml does not
        write_atomic(self.cluster_toml, text)

    def add_node(self, *nodes: Node) -> None:
        """Append a [[node]] table for each node, in one atomic write."""
        cluster = self.read_cluster()
        self.write_cluster(replace(cluster, nodes=(*cluster.nodes, *nodes)))

    def lock(self, step: str = "", report: EventSink = ignore_event) -> AbstractContextManager[HeldLock]:
        """Prevent other corotui processes from changing this cluster. Raises LockedError, which identifies the holder.

        `step` describes the operation to other processes. `report` receives a Note if the previous holder was killed.
        """
        return acquire_lock(self.make_state_dir() / "lock", step, report)

    @property
    def is_locked(self) -> bool:
        """True if a corotui process is currently changing this cluster."""
        return is_locked(self.state_dir / "lock")

    @property
    def lock_holder(self) -> LockHolder | None:
        """The process recorded in the lock file, or None.

        If `is_locked` is false, that process may have been killed.
        """
        return LockHolder.parse(read_optional(self.state_dir / "lock") or b"")

    def open_database(self, *, report: EventSink = ignore_event) -> StateDatabase:
        """Open state.db; see `corotui.directory.database.connect`. The caller must close it."""
        return connect(self.state_dir / "state.db", STATE_TABLES, report=report)
