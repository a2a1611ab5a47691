"""The cluster directories of this user: those that were opened, and those beside them.

Each opened one has a small file of its own in `$XDG_STATE_HOME/corotui/clusters`, so that two corotuis never overwrite
each other's entry.
"""

from __future__ import annotations

import hashlib
import os
from collections.abc import Iterator
from contextlib import suppress
from itertools import islice
from pathlib import Path

from corotui.cluster.cluster_toml import parse_cluster
from corotui.cluster.commands import command
from corotui.cluster.phrasing import format_list
from corotui.cluster.toml_input import MAX_TOML_SIZE
from corotui.directory.files import make_folder, read_optional, replace_file
from corotui.errors import CorotuiError

_MAX_ENTRIES = 1000  # of a folder that is searched


def remember_cluster(directory: Path) -> None:
    """Keeps the path of a cluster directory. Where that fails, it is only not in the list."""
    path = str(directory.absolute())
    folder = _entries()
    entry = folder / hashlib.sha256(os.fsencode(path)).hexdigest()[:32]
    with suppress(CorotuiError, OSError):
        if read_optional(entry) != os.fsencode(path):
            make_folder(folder, mode=0o700)
            replace_file(entry, os.fsencode(path), mode=0o600, durable=False)


def known_clusters(here: Path) -> tuple[Path, ...]:
    """The cluster directories that exist, by name: those that were opened, `here`, and those in it and beside them."""
    opened = list(_opened())
    found = set(opened)
    with suppress(FileNotFoundError):  # the working directory was deleted
        here = here.absolute()
        found.update((here, *_folders(here)))
    for parent in {path.parent for path in opened}:
        found.update(_folders(parent))
    return tuple(sorted((path for path in found if _is_cluster(path)), key=lambda path: (path.name, path)))


def clusters_named(name: str) -> list[Path]:
    """The known directories of clusters with this name."""
    return [path for path in known_clusters(Path()) if _name_of(path) == name]


def describe_missing(name: str) -> str:
    """What to do about a cluster directory that is not there: open one whose cluster has this name, or make it."""
    named = [f"`{command('corotui', str(path))}`" for path in clusters_named(name)]
    if not named:
        return f"`{command('corotui', 'new', name)}` makes one"
    if len(named) == 1:
        return f"{named[0]} opens the cluster {name}"
    return f"{format_list(named, most=5)} open the clusters of that name"


def _name_of(path: Path) -> str:
    """The name in cluster.toml; "" where that cannot be read."""
    file = path / "cluster.toml"
    with suppress(CorotuiError):
        return parse_cluster(read_optional(file, limit=MAX_TOML_SIZE) or b"", str(file)).name
    return ""


def _opened() -> Iterator[Path]:
    with suppress(OSError):
        for entry in islice(_entries().iterdir(), _MAX_ENTRIES):
            with suppress(CorotuiError):
                if path := read_optional(entry):
                    yield Path(os.fsdecode(path))


def user_state_folder() -> Path:
    """Where corotui keeps what belongs to this user and to no cluster."""
    state = os.environ.get("XDG_STATE_HOME", "")
    return (Path(state) if state.startswith("/") else Path.home() / ".local/state") / "corotui"


def _entries() -> Path:
    return user_state_folder() / "clusters"


def _folders(parent: Path) -> list[Path]:
    """What lies directly in a folder; nothing where it cannot be read."""
    with suppress(OSError):
        return [path for path in islice(parent.iterdir(), _MAX_ENTRIES) if not path.name.startswith(".")]
    return []


def _is_cluster(path: Path) -> bool:
    with suppress(OSError, ValueError):
        return (path / "cluster.toml").is_file()
    return False
