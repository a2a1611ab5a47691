"""Detects changes to cluster.toml and corosync.conf in the cluster directory between planning and execution."""

from collections.abc import Mapping

from corotui.directory.directory import Directory
from corotui.directory.files import read_optional
from corotui.engine.approve.approval import raise_if_changed
from corotui.engine.nodes.node_plan import ABSENT
from corotui.errors import NOTHING_CHANGED
from corotui.ssh.file_scripts import sha256_of


def directory_digests(directory: Directory) -> dict[str, str]:
    """Return the sha256 of cluster.toml and corosync.conf by file name."""
    files = {"cluster.toml": read_optional(directory.cluster_toml), "corosync.conf": directory.read_conf()}
    return {name: ABSENT if data is None else sha256_of(data) for name, data in files.items()}


def raise_if_directory_changed(
    directory: Directory, expected: Mapping[str, str], *, changed: str = NOTHING_CHANGED
) -> None:
    """Raise PlanChangedError if a file in the cluster directory no longer has the checksum given in `expected`."""
    current = directory_digests(directory)
    raise_if_changed(expected, {name: current[name] for name in expected}, changed=changed)
