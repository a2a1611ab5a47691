"""Compares the files of two databases of pmxcfs. Pure.

A node that was only off has old files, and loses nothing when they are replaced. A node that has had quorum on its own
has changes that no other node has. Both differ from the members, so the contents alone cannot tell them apart.

The versions can. Each write advances the database's counter, and the file gets the new count as its version (memdb.c).
If one database is an earlier state of the other, it has every file that the other has not written since that count.
"""

from collections.abc import Iterable, Mapping

from corotui.cluster.phrasing import format_list
from corotui.cluster.text import one_line
from corotui.patterns import regex
from corotui.stack.facts.pmxcfs import StoredFile

Files = Mapping[str, StoredFile]

_REPLACEABLE = regex(
    r"nodes/[^/]+/lrm_status|ha/manager_status|ha/crm_commands|authkey\.pub(?:\.old)?|priv/authkey\.key|.*\.tmp\.\d+"
    r"|corosync\.conf"
)
"""The files that Proxmox VE writes again automatically. corosync.conf is also in /etc/corosync, with its own checks."""
_GUEST = regex(r"nodes/[^/]+/(?:qemu-server|lxc|openvz)/\d+\.conf")


def has_diverged(earlier: Files, writes: int, later: Files) -> bool:
    """True if a database with this count of writes cannot be an earlier state of the other one."""
    older = [path for path, file in later.items() if file.version <= writes]
    return not all(_is_same_write(later[path], earlier.get(path)) for path in older)


def own_changes(files: Files, other: Files) -> list[str]:
    """Return the files that were written after the last write that both have, and whose content `other` lacks."""
    shared = [file.version for path, file in files.items() if _is_same_write(file, other.get(path))]
    last_shared = max(shared, default=0)
    changed = []
    for path, file in files.items():
        if file.version <= last_shared or _REPLACEABLE.fullmatch(path):
            continue
        if path not in other or other[path].checksum != file.checksum:
            changed.append(path)
    return changed


def missing_files(files: Files, other: Files) -> list[str]:
    """Return the files that `other` lacks. Guests are left out, because a migration moves their files."""
    return [
        path for path in files if path not in other and not (_REPLACEABLE.fullmatch(path) or _GUEST.fullmatch(path))
    ]


def format_files(paths: Iterable[str]) -> str:
    """Return the first paths for a message."""
    return format_list([one_line(path, limit=255) for path in sorted(paths)], most=12)


def _is_same_write(file: StoredFile, other: StoredFile | None) -> bool:
    """Separated sides can reach the same version, but no node writes on both."""
    return other is not None and (file.version, file.writer) == (other.version, other.writer)
