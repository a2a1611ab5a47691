"""Discovery of the user's cluster directories: those opened before, and their siblings.

Each opened directory is recorded in a separate file in `$XDG_STATE_HOME/corotui/clusters`, so that concurrent corotui
processes never overwrite each other's entries.
"""

import hashlib
import os
from collections.abc import Iterator
from contextlib import suppress
from difflib import get_close_matches
from itertools import islice
from pathlib import Path

from corotui.cluster.cluster_toml import parse_cluster
from corotui.cluster.commands import command
from corotui.cluster.model import Cluster
from corotui.cluster.phrasing import format_list
from corotui.cluster.toml_input import MAX_TOML_SIZE
from corotui.directory.files import make_folder, read_optional, replace_file
from corotui.directory.hosts import (
    LOCALHOST,
    adopt_command,
    describe_saving,
    directory_for_host,
    is_cluster_node,
    is_destination,
    may_be_host_name,
)
from corotui.errors import CorotuiError, FileError

_MAX_ENTRIES = 1000  # per searched directory


def remember_cluster(directory: Path) -> None:
    """Add a cluster directory to the list of known clusters. Errors are ignored, because the list is not essential."""
    path = str(directory.absolute())
    folder = _entries()
    entry = folder / hashlib.sha256(os.fsencode(path)).hexdigest()[:32]
    with suppress(CorotuiError, OSError):
        if read_optional(entry) != os.fsencode(path):
            make_folder(folder, mode=0o700)
            replace_file(entry, os.fsencode(path), mode=0o600, durable=False)


def known_clusters(here: Path) -> tuple[Path, ...]:
    """Return the existing cluster directories, sorted by name.

    The candidates are previously opened directories, their siblings, `here` and its subdirectories.
    """
    opened = list(_opened())
    found = set(opened)
    with suppress(FileNotFoundError):  # the working directory was deleted
        here = here.absolute()
        found.update((here, *_folders(here)))
    for parent in {path.parent for path in opened}:
        found.update(_folders(parent))
    return tuple(sorted((path for path in found if _is_cluster(path)), key=lambda path: (path.name, path)))


def clusters_named(name: str) -> list[Path]:
    """Return the known directories of clusters with this name."""
    return [path for path in known_clusters(Path()) if _name_of(path) == name]


def missing_directory(name: str, ssh_failure: str = "") -> FileError:
    """Return the error for an argument that is not a cluster directory. `ssh_failure` is why it is no usable host."""
    file = str(Path(name, "cluster.toml").absolute())
    if is_destination(name):
        return FileError(name, f"is a host, but this command needs a cluster directory. {describe_saving(name)}")
    if name == "." and is_cluster_node():
        return FileError(
            file, f"no such file, but this command needs a cluster directory. {describe_saving(LOCALHOST)}"
        )
    failure = f". SSH to {name} also failed: {ssh_failure}" if ssh_failure else ""
    return FileError(file, f"no such file; {describe_missing(name)}{failure}")


def mistyped_directory(name: str, similar: str) -> FileError:
    """Return the error for a name that may be a host, but resembles the cluster directory `similar`."""
    return FileError(
        str(Path(name, "cluster.toml").absolute()),
        f"no such file. Did you mean the cluster directory {similar}? To connect to the host {name}, write ssh://{name}.",
    )


def is_known_node(name: str) -> bool:
    """True if a known cluster has a node with this name or host."""
    clusters = (_read_cluster(path) for path in known_clusters(Path()))
    return any(name in (node.name, node.host) for cluster in clusters if cluster for node in cluster.nodes)


def similar_directory(name: str) -> str:
    """Return the path of the known cluster directory whose name is most like `name`, or "" if none is similar."""
    folder = Path(name).absolute().parent
    # Of several directories with the same name, the last one wins: the one beside the mistyped path.
    candidates = sorted(known_clusters(Path()), key=lambda path: path.parent == folder)
    paths = {path.name: path for path in candidates}
    similar = get_close_matches(Path(name).name[:80], paths, 1, cutoff=0.75)
    if not similar:
        return ""
    path = paths[similar[0]]
    return path.name if path.parent == Path().absolute() else str(path)


def describe_missing(name: str) -> str:
    """Return advice for a missing cluster directory: open a known cluster with this name, or create one."""
    named = [f"`{command('corotui', str(path))}`" for path in clusters_named(name)]
    if not named:
        advice = f"`{command('corotui', 'new', name)}` creates a new cluster"
        if name == ".":
            return f"name the cluster directory after the command, or change into it. {advice}"
        if similar := similar_directory(name):
            advice = f"the cluster directory {similar} has a similar name. {advice}"
        if may_be_host_name(name):
            save = adopt_command(directory_for_host(name), name)
            advice += f". If {name} is a node, `{save}` saves its cluster"
        return advice
    if len(named) == 1:
        return f"{named[0]} opens the cluster named {name}"
    return f"{format_list(named, most=5)} open the clusters named {name}"


def _name_of(path: Path) -> str:
    """Return the cluster name from cluster.toml, or "" if the file cannot be read."""
    cluster = _read_cluster(path)
    return cluster.name if cluster else ""


def _read_cluster(path: Path) -> Cluster | None:
    file = path / "cluster.toml"
    with suppress(CorotuiError):
        return parse_cluster(read_optional(file, limit=MAX_TOML_SIZE) or b"", str(file))
    return None


def _opened() -> Iterator[Path]:
    with suppress(OSError):
        for entry in islice(_entries().iterdir(), _MAX_ENTRIES):
            with suppress(CorotuiError):
                if path := read_optional(entry):
                    yield Path(os.fsdecode(path))


def user_state_folder() -> Path:
    """Return the directory for per-user state that is not specific to a cluster."""
    state = os.environ.get("XDG_STATE_HOME", "")
    return (Path(state) if state.startswith("/") else Path.home() / ".local/state") / "corotui"


def user_known_hosts() -> Path:
    """Return the file for host keys that were accepted without a cluster directory."""
    return user_state_folder() / "known_hosts"


def _entries() -> Path:
    return user_state_folder() / "clusters"


def _folders(parent: Path) -> list[Path]:
    """Return the visible entries of a directory, or an empty list if it cannot be read."""
    with suppress(OSError):
        return [path for path in islice(parent.iterdir(), _MAX_ENTRIES) if not path.name.startswith(".")]
    return []


def _is_cluster(path: Path) -> bool:
    with suppress(OSError, ValueError):
        return (path / "cluster.toml").is_file()
    return False
