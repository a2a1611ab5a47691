"""A cluster directory: cluster.toml, corosync.conf, and corotui's own folder beside them."""

from __future__ import annotations

import os
import stat
from collections.abc import Sequence
from contextlib import AbstractContextManager, suppress
from dataclasses import replace
from pathlib import Path

from corotui.cluster.cluster_toml import parse_cluster
from corotui.cluster.commands import command
from corotui.cluster.events import EventSink, ignore_event
from corotui.cluster.model import Cluster, Node, name_fault
from corotui.cluster.toml_input import MAX_TOML_SIZE
from corotui.conf.size import MAX_CONF_SIZE, check_conf_size
from corotui.conf.summary import file_mode, has_inline_key
from corotui.directory import toml_edit
from corotui.directory.database import STATE_TABLES, StateDatabase, connect
from corotui.directory.files import STATE_DIR, check_folder, make_folder, read_file, read_optional, write_atomic
from corotui.directory.known_clusters import describe_missing
from corotui.directory.lock import HeldLock, LockHolder, acquire_lock, is_locked
from corotui.errors import FileError, RefusedError, UsageError


class Directory:
    """The files of one cluster.

    Every read goes to the disk, since another editor may change the files at any time. A write replaces a whole file or
    nothing; it raises WorkError on a full disk or without permission. `path` and `state_dir` (path/.corotui, mode 0700)
    are absolute.
    """

    def __init__(self, path: Path) -> None:
        """Takes the path without looking at it; `open` and `create` check it."""
        self.path = path.absolute()
        self.state_dir = self.path / STATE_DIR
        self.cluster_toml = self.path / "cluster.toml"
        self.corosync_conf = self.path / "corosync.conf"
        self.known_hosts = self.state_dir / "known_hosts"
        self.generations_dir = self.state_dir / "generations"

    @classmethod
    def open(cls, path: Path | str) -> Directory:
        """Opens a directory that holds a cluster.toml.

        Raises FileError if there is none, and UntrustedFileError for a directory or folder .corotui that another user
        could change.
        """
        directory = cls(Path(path))
        # Reading the file tells a folder without permission from a folder without the file.
        if read_optional(directory.cluster_toml, limit=MAX_TOML_SIZE) is None:
            hint = describe_missing(str(path))
            raise FileError(str(directory.cluster_toml), f"there is no such file; {hint}")
        with suppress(OSError):
            check_folder(directory.state_dir)
        return directory

    @classmethod
    def create(cls, path: Path | str, name: str, nodes: Sequence[Node] = ()) -> Directory:
        """Creates a cluster with these nodes, and the folders as needed.

        Raises RefusedError if there is a cluster.toml already, UsageError for a name or a node that cannot be used.
        Nothing is created then.
        """
        if fault := name_fault(name):
            raise UsageError(f"{name!r} {fault}.")
        directory = cls(Path(path))
        if os.path.lexists(directory.cluster_toml):
            step = f"Open it with `{command('corotui', str(path))}`."
            raise RefusedError(f"{directory.cluster_toml} exists already.", next_step=step)
        data = directory.text_of(Cluster(name, tuple(nodes)), toml_edit.new_cluster_toml(name))
        make_folder(directory.path)
        write_atomic(directory.cluster_toml, data)
        directory.make_state_dir()
        return directory

    def make_state_dir(self) -> Path:
        """The folder .corotui; created for this user only if it does not exist. Raises what `make_folder` raises."""
        make_folder(self.state_dir, mode=0o700)
        return self.state_dir

    def read_cluster(self) -> Cluster:
        """cluster.toml as it is now. Raises FileError with file, line and key for a mistake in it."""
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
        """Replace corosync.conf atomically. The mode is kept, except that a file with a key becomes private.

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
        """Writes corosync.conf where it differs; None removes it."""
        if data is None:
            self.corosync_conf.unlink(missing_ok=True)
        elif data != self.read_conf():
            self.write_conf(data)

    def text_of(self, cluster: Cluster, data: bytes | None = None) -> bytes:
        """Returns cluster.toml, or the text `data` for it, with the nodes and the installation of `cluster`.

        Comments and layout stay. Raises UsageError for a cluster that cannot be.
        """
        path = str(self.cluster_toml)
        data = self.read_cluster_toml() if data is None else data
        text = toml_edit.describe(data, parse_cluster(data, path), cluster)
        try:
            parse_cluster(text, path)
        except FileError as error:
            # Its line number belongs to a text that is never written to the disk.
            raise UsageError(f"{error.key}: {error.what}." if error.key else error.what) from None
        return text

    def write_cluster(self, cluster: Cluster) -> None:
        """Writes the nodes and the installation of `cluster` into cluster.toml. Raises what `text_of` raises."""
        write_atomic(self.cluster_toml, self.text_of(cluster))

    def add_node(self, *nodes: Node) -> None:
        """Adds a [[node]] for each after the others, all by one write or none."""
        cluster = self.read_cluster()
        self.write_cluster(replace(cluster, nodes=(*cluster.nodes, *nodes)))

    def lock(self, step: str = "", report: EventSink = ignore_event) -> AbstractContextManager[HeldLock]:
        """Keeps other corotui processes from changing this cluster. Raises LockedError, which names the holder.

        `step` is what others are told about the work. `report` gets a Note if the holder before was killed.
        """
        return acquire_lock(self.make_state_dir() / "lock", step, report)

    @property
    def is_locked(self) -> bool:
        """Whether a corotui changes this cluster now."""
        return is_locked(self.state_dir / "lock")

    @property
    def lock_holder(self) -> LockHolder | None:
        """The process that the lock file names, or None. It can be a killed one unless `is_locked` is true."""
        return LockHolder.parse(read_optional(self.state_dir / "lock") or b"")

    def open_database(self, *, report: EventSink = ignore_event) -> StateDatabase:
        """Opens state.db; see `corotui.directory.database.connect`. The caller closes it."""
        return connect(self.state_dir / "state.db", STATE_TABLES, report=report)
