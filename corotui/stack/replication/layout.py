"""Decides whether a PostgreSQL data directory is plain enough for the copy that the doctor prints."""

from fnmatch import fnmatchcase

from corotui.classes import dataclass
from corotui.cluster.events import Purpose
from corotui.cluster.gaps import Topic
from corotui.cluster.phrasing import format_list, format_size
from corotui.cluster.text import lines_of, one_line, parse_int
from corotui.ssh.remote_script import FramedScript, read_script, read_section
from corotui.ssh.shell import Shell

CONFIGURATION = "*.conf*"
"""The node's own files that the copy keeps."""
_SCRIPT = FramedScript(
    read_script("corotui.stack.replication", "layout.sh"), name="data-layout", topic=Topic.DATA, reuse_shell=True
)
# From "Database File Layout" in PostgreSQL's manual, with the default directory of its log.
_SERVER_FILES = (
    "PG_VERSION",
    "backup_label*",
    "backup_manifest",
    "base",
    "current_logfiles",
    "global",
    "log",
    "pg_*",
    "postmaster.*",
    "recovery.done",
    "standby.signal",
)
_WAL_SPACE = 64 << 10  # KiB, for the WAL that the primary writes during a short copy
_MAX_NAMES = 20


@dataclass(frozen=True, slots=True)
class DataLayout:
    """How a data directory is laid out. Reports store the fields by name."""

    size: int = 0
    """In KiB, without the WAL."""
    free: int = 0
    """In KiB, on its file system. It includes an unfinished copy, which the next one deletes."""
    is_mount_point: bool = False
    mounts: tuple[str, ...] = ()
    """The mount points below the directory."""
    links: tuple[str, ...] = ()
    """The directory and those of its entries that are symbolic links."""
    other_files: tuple[str, ...] = ()
    """The entries that are neither data nor configuration files, such as conf.d or server.key."""
    has_tablespaces: bool = False


async def query_layout(shell: Shell, user: str, directory: str) -> DataLayout | None:
    """Return the layout, or None if it could not be read completely. Raises the errors of `Shell.run`."""
    sections = await _SCRIPT.run(shell, user, directory, purpose=Purpose.POLL)
    layout = read_section(sections, "layout", parse_layout)
    return layout if isinstance(layout, DataLayout) else None


def parse_layout(text: str) -> DataLayout | None:
    """Parse the output of layout.sh. Pure, and never raises."""
    values: dict[str, list[str]] = {}
    for line in lines_of(text):
        key, _, value = line.partition(": ")
        values.setdefault(key, []).append(one_line(value, limit=300))
    size = parse_int(values.get("size", [""])[-1])
    free = parse_int(values.get("free", [""])[-1])
    if size is None or free is None:
        return None
    directory = values.get("path", [""])[-1]
    mounts = values.get("mount", [])[:_MAX_NAMES]
    other_files = [name for name in values.get("entry", ()) if not _is_usual(name)]
    return DataLayout(
        size,
        free + sum(parse_int(text) or 0 for text in values.get("unfinished", ())),
        is_mount_point=directory in mounts,
        mounts=tuple(path for path in mounts if path != directory),
        links=tuple(values.get("link", ())[:_MAX_NAMES]),
        other_files=tuple(other_files[:_MAX_NAMES]),
        has_tablespaces="tablespace" in values,
    )


def _is_usual(name: str) -> bool:
    return any(fnmatchcase(name, pattern) for pattern in (*_SERVER_FILES, CONFIGURATION))


def copy_obstacle(node: str, own: DataLayout | None, primary: str, source: DataLayout | None) -> str | None:
    """Return a clause that says why the printed copy would not work, or None if it would. Pure.

    That copy goes into a new directory on the same file system, and then only renames files.
    """
    if own is None or source is None:
        return f"the data directory on {node if own is None else primary} could not be examined"
    if own.mounts:
        return f"{own.mounts[0]} on {node} is a mount point"
    if own.links:
        return f"{own.links[0]} on {node} is a symbolic link"
    for name, layout in ((node, own), (primary, source)):
        if layout.has_tablespaces:
            return f"the database has tablespaces on {name}"
        if layout.other_files:  # the node would lose its own, or get the identity of the primary
            return f"the data directory on {name} also contains {format_list(layout.other_files, most=3)}"
    needed = source.size + source.size // 10 + _WAL_SPACE
    if own.free < needed:
        return f"the copy needs about {format_size(needed << 10)}, and {node} has {format_size(own.free << 10)} free"
    return None
