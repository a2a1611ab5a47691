"""A cluster directory that exists only in memory, for a cluster that was discovered through one of its nodes."""

from pathlib import Path

from corotui.cluster.events import EventSink, ignore_event
from corotui.cluster.model import Cluster
from corotui.directory import toml_edit
from corotui.directory.database import STATE_TABLES, StateDatabase, connect_in_memory
from corotui.directory.directory import Directory
from corotui.directory.known_clusters import user_known_hosts
from corotui.errors import RefusedError

_NOWHERE = Path("/nonexistent/unsaved-cluster")
"""The path until the cluster is saved. `make_folder` never creates a missing cluster directory, even for root."""


class UnsavedDirectory(Directory):
    """Serves cluster.toml and corosync.conf from memory, with an empty journal, and refuses every write.

    Accepted host keys go to the user's state directory. After `move_to`, the same object is an ordinary directory, so
    an open workflow keeps its connections.
    """

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(_NOWHERE)
        self.known_hosts = user_known_hosts()
        self.is_saved = False
        self._toml = b""
        self._conf: bytes | None = None
        self.use_cluster(cluster)

    def use_cluster(self, cluster: Cluster) -> None:
        """Replace cluster.toml in memory. Raises UsageError if the cluster is invalid."""
        self._toml = self.text_of(cluster, toml_edit.new_cluster_toml(cluster.name))

    def use_conf(self, conf: bytes) -> None:
        """Replace corosync.conf in memory."""
        self._conf = conf

    def move_to(self, path: Path) -> None:
        """Use the files of the cluster directory at `path` from now on."""
        super().__init__(path)

    def read_cluster_toml(self) -> bytes:
        return super().read_cluster_toml() if self.is_saved else self._toml

    def read_conf(self) -> bytes | None:
        return super().read_conf() if self.is_saved else self._conf

    def open_database(self, *, report: EventSink = ignore_event) -> StateDatabase:
        if self.is_saved:
            return super().open_database(report=report)
        return connect_in_memory(self.state_dir / "state.db", STATE_TABLES)

    def make_state_dir(self) -> Path:
        self._require_saved()  # every change of a node takes the lock in this directory
        return super().make_state_dir()

    def write_conf(self, data: bytes) -> None:
        self._require_saved()
        super().write_conf(data)

    def write_cluster(self, cluster: Cluster) -> None:
        self._require_saved()
        super().write_cluster(cluster)

    def _require_saved(self) -> None:
        if not self.is_saved:
            raise RefusedError("A change needs a cluster directory.", next_step="Save the cluster first.")
