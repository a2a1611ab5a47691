"""Creates the cluster directory of a running cluster."""

from pathlib import Path

from corotui.directory.directory import Directory
from corotui.directory.known_clusters import remember_cluster
from corotui.engine.record.generations import GenerationNote, GenerationStore
from corotui.engine.record.journal import Journal
from corotui.errors import RefusedError
from corotui.workflow.discovery import DiscoveredCluster


def record_found_conf(directory: Directory, conf: bytes) -> None:
    """Store the nodes' corosync.conf as a generation, so that later changes on the nodes can be recognized.

    Nothing is stored while a rollout is unfinished, because its recovery relies on the newest generation.
    """
    with Journal(directory) as journal:
        if journal.unfinished_run() is None:
            GenerationStore(directory, journal).add(conf, GenerationNote.AS_FOUND)


def new_directory_path(target: Path) -> Path:
    """Return the absolute path for a new cluster directory. Raises RefusedError if `target` is unsuitable."""
    if target.exists() and (not target.is_dir() or any(target.iterdir())):
        raise RefusedError(f"{target} already exists and is not empty.", next_step="Choose another directory.")
    path = target.absolute()
    if not path.parent.is_dir():
        raise RefusedError(f"{path.parent} is not a directory.")
    return path


def write_directory(target: Path, found: DiscoveredCluster) -> Directory:
    """Create the directory of a discovered cluster, and add it to the known clusters."""
    cluster = found.cluster
    directory = Directory.create(target, cluster.name, cluster.nodes, cluster.ssh)
    directory.write_conf(found.conf)
    record_found_conf(directory, found.conf)
    remember_cluster(target)
    return directory
