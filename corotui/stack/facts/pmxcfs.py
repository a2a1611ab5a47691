"""The state of pmxcfs, the Proxmox VE cluster file system that is mounted at /etc/pve, on one node.

`pmxcfs_state` in ssh/functions/proxmox.sh prints the lines that are parsed here.
"""

import json
import re
from collections.abc import Iterable, Mapping
from dataclasses import field
from enum import StrEnum
from ipaddress import ip_address
from typing import Final

from corotui.classes import dataclass
from corotui.cluster.dataclass_json import NOT_STORED
from corotui.cluster.phrasing import format_list
from corotui.cluster.reading import Absent, Unread
from corotui.cluster.text import one_line
from corotui.conf.constants import MAX_NODES
from corotui.patterns import regex
from corotui.ssh.shell import TIMEOUT_EXIT_CODE

SYNC_LIMIT: Final = 10
"""Seconds after which a synchronization counts as blocked. It normally takes a fraction of a second."""
COPY_DAYS: Final = 30
"""The days for which a node keeps corotui's copies of the database."""
_RECONNECT_LIMIT = 15  # seconds after corosync's start; pmxcfs reconnects every 6 s (pve-cluster 9.1, loop.c)
_LINE = regex(r"^([a-z-]+)(?: (.*))?$", re.MULTILINE)
_CERTIFICATE = regex(r"nodes/([\w.-]{1,255})/pve-ssl\.pem", re.ASCII)
_GUEST_ID = regex(r"[0-9]{1,9}")
_COPY = regex(r"([0-9a-f]{64}) ?(\d{0,20})", re.ASCII)
_STORED_FILE = regex(r"(\d{1,19}) (\d{1,10}) ([0-9A-F]{12})", re.ASCII)
_NOT_QUERIED = Unread("the query gave no answer")
_SQLITE_FAILURES = {
    "0": "sqlite3 printed no result",
    str(TIMEOUT_EXIT_CODE): "sqlite3 did not answer within 3 s",
    "127": "sqlite3 is not installed",
}

WriteCount = int | Absent | Unread
"""The number of writes to a node's database. Absent if the node has no database."""
GuestList = Mapping[str, str] | Absent | Unread
"""The node of each guest, by the guest's ID. Absent if the node has no database."""


@dataclass(frozen=True, slots=True)
class StoredFile:
    """A file in the database of pmxcfs."""

    version: int
    """The database's count of writes when the file was last written."""
    writer: int
    """The ID of the node that wrote it."""
    checksum: str


FileList = Mapping[str, StoredFile] | Unread | None
"""The files by their path below /etc/pve. None without a database, and in saved facts, which do not have the files."""


class PmxcfsState(StrEnum):
    """The state of pmxcfs on a node."""

    OK = "ok"
    STOPPED = "stopped"
    """/etc/pve is not mounted, or the daemon has exited and left its mount behind."""
    FROZEN = "frozen"
    """Reading /etc/pve timed out."""
    SYNCING = "syncing"
    """pmxcfs is reconnecting or synchronizing after a recent change. This normally ends within seconds."""
    BLOCKED = "blocked"
    """A synchronization has not finished, so writes hang."""
    FAILED = "failed"
    """pmxcfs has left its process group after an internal error, and no longer receives updates."""
    READ_ONLY = "read-only"
    """pmxcfs has no quorum, or no connection to corosync."""
    LOCAL = "local"
    """pmxcfs runs in local mode although the node belongs to a cluster. Writes are not replicated."""
    STANDALONE = "standalone"
    """The node does not belong to a Proxmox VE cluster: /etc/pve has no corosync.conf."""
    UNKNOWN = "unknown"
    """/etc/pve could not be read for another reason, such as missing privileges."""


@dataclass(frozen=True, slots=True)
class Pmxcfs:
    """The Proxmox VE cluster file system (/etc/pve) as a node sees it."""

    state: PmxcfsState
    """The state of pmxcfs on this node."""
    online: tuple[str, ...] = ()
    """The nodes whose pmxcfs is connected. A frozen pmxcfs still counts as connected."""
    offline: tuple[str, ...] = ()
    """The other nodes of the Proxmox VE cluster."""
    addresses: Mapping[str, str] = field(default=frozendict(), hash=False)
    """The management address of each node, by name."""
    conf_sha256: str = ""
    """The checksum of /etc/pve/corosync.conf; empty if the file could not be read."""
    conf_version: int | None = None
    """The config_version of /etc/pve/corosync.conf; None if unknown."""
    local_sha256: str = ""
    """The checksum of /etc/corosync/corosync.conf; empty if the file could not be read."""
    local_version: int | None = None
    """The config_version of /etc/corosync/corosync.conf; None if unknown."""
    error: str = ""
    """The error message from reading /etc/pve, if there was one."""
    writes: int | None = None
    """The number of writes to the database. The monitor reads neither this nor the following fields."""
    guests: Mapping[str, str] | None = field(default=None, hash=False)
    """The node of each guest, by the guest's ID."""
    certified: tuple[str, ...] | None = None
    """The nodes that have a certificate, which is the last result of a join."""
    has_outdated_host_key: bool = False
    """True if /etc/pve has another SSH host key for this node than its own."""
    no_writes: Absent | Unread = field(default=_NOT_QUERIED, compare=False, metadata=NOT_STORED)
    """Why `writes` is None."""
    files: FileList = field(default=None, compare=False, repr=False, metadata=NOT_STORED)

    @property
    def write_count(self) -> WriteCount:
        """Decide with this. `writes` is for JSON, where null stands for both a missing and an unread database."""
        return self.no_writes if self.writes is None else self.writes

    @property
    def guest_list(self) -> GuestList:
        """Decide with this, and not with `guests`."""
        if self.guests is not None:
            return self.guests
        return Absent() if isinstance(self.write_count, Absent) else Unread("the guests could not be listed")

    @property
    def conf_differs(self) -> bool:
        """True if both copies of corosync.conf could be read, and they differ."""
        return bool(self.conf_sha256 and self.local_sha256) and self.conf_sha256 != self.local_sha256


def parse_pmxcfs(text: str) -> Pmxcfs | None:
    """Parse the output of `pmxcfs_state`. Return None if the node does not run Proxmox VE. Never raises."""
    lines = dict(_LINE.findall(text))
    if "proxmox" not in lines:
        return None
    members = as_object(load_json(lines.get("members", "")))
    listed = list(as_object(members.get("nodelist")).items())[:MAX_NODES]
    nodes = {one_line(name, limit=255): as_object(node) for name, node in listed}
    conf_sha256, conf_version = _parse_copy(lines.get("shared", ""))
    local_sha256, local_version = _parse_copy(lines.get("local", ""))
    return Pmxcfs(
        state=_state(lines, members),
        online=tuple(sorted(name for name, node in nodes.items() if node.get("online"))),
        offline=tuple(sorted(name for name, node in nodes.items() if not node.get("online"))),
        addresses={name: address for name, node in nodes.items() if (address := _address(node.get("ip")))},
        conf_sha256=conf_sha256,
        conf_version=conf_version,
        local_sha256=local_sha256,
        local_version=local_version,
        error=one_line(lines.get("error", ""), limit=200).strip(),
        writes=_number(lines.get("writes", "")),
        guests=_parse_guests(lines.get("guests", "")),
        certified=tuple(_CERTIFICATE.findall(lines["certificates"])[:MAX_NODES]) if "certificates" in lines else None,
        has_outdated_host_key="outdated-host-key" in lines,
        no_writes=_why_no_writes(lines),
        files=_parse_files(lines["files"]) if "files" in lines else None,
    )


def _why_no_writes(lines: Mapping[str, str]) -> Absent | Unread:
    if "no-database" in lines:
        return Absent()
    if "sqlite-status" not in lines:
        return _NOT_QUERIED
    return Unread(_SQLITE_FAILURES.get(lines["sqlite-status"], "sqlite3 failed"))


def _parse_guests(text: str) -> dict[str, str] | None:
    """Parse /etc/pve/.vmlist, which has no `ids` without guests."""
    listed = as_object(load_json(text))
    if not listed:
        return None
    guests = {}
    for number, guest in as_object(listed.get("ids")).items():
        if _GUEST_ID.fullmatch(number):
            guests[number] = one_line(str(as_object(guest).get("node", "")), limit=255)
    return guests


def _parse_files(text: str) -> dict[str, StoredFile] | Unread:
    if text == "too-many":
        return Unread("it has too many files to compare")
    unread = Unread("sqlite3 did not list the files")
    listed = load_json(text)
    if not isinstance(listed, dict):
        return unread
    files = {}
    for path, value in listed.items():
        match = _STORED_FILE.fullmatch(str(value))
        if match is None:
            return unread
        files[path] = StoredFile(int(match[1]), int(match[2]), match[3])
    return files


def format_guests(ids: Iterable[str]) -> str:
    """Return a phrase such as "guests 100 and 101"."""
    ordered = sorted(ids, key=int)
    return f"{'guest' if len(ordered) == 1 else 'guests'} {format_list(ordered, most=8)}"


def _state(lines: Mapping[str, str], members: Mapping[str, object]) -> PmxcfsState:
    if "unmounted" in lines or "not connected" in lines.get("error", ""):  # ENOTCONN, after the daemon was killed
        return PmxcfsState.STOPPED
    if lines.get("failed") == str(TIMEOUT_EXIT_CODE):
        return PmxcfsState.FROZEN
    if not members:
        return PmxcfsState.UNKNOWN
    if "cluster" not in members:
        return _state_without_cluster(lines)
    if not as_object(members["cluster"]).get("quorate"):
        return PmxcfsState.SYNCING if _is_reconnecting(lines) else PmxcfsState.READ_ONLY
    if "left" in lines:
        return PmxcfsState.FAILED
    waited = _number(lines.get("syncing", ""))
    if waited is None:
        return PmxcfsState.OK
    return PmxcfsState.BLOCKED if waited >= SYNC_LIMIT else PmxcfsState.SYNCING


def _state_without_cluster(lines: Mapping[str, str]) -> PmxcfsState:
    """Return the state of a pmxcfs that lists no cluster. It learns the cluster's name and nodes from corosync."""
    if "shared-unread" in lines:
        return PmxcfsState.UNKNOWN
    if "shared" not in lines:
        return PmxcfsState.STANDALONE
    if "mode-unread" in lines:
        return PmxcfsState.UNKNOWN
    if "writable" in lines:
        return PmxcfsState.LOCAL
    return PmxcfsState.SYNCING if _is_reconnecting(lines) else PmxcfsState.READ_ONLY


def _is_reconnecting(lines: Mapping[str, str]) -> bool:
    age = _number(lines.get("corosync-age", ""))
    return age is not None and age < _RECONNECT_LIMIT


def _number(text: str) -> int | None:
    return int(text) if re.fullmatch(r"-?[0-9]{1,12}", text) else None


def _parse_copy(text: str) -> tuple[str, int | None]:
    """Return the checksum and the config_version of one copy of corosync.conf."""
    match = _COPY.fullmatch(text)
    if match is None:
        return "", None
    return match[1], int(match[2]) if match[2] else None


def load_json(text: str) -> object:
    """Parse JSON from a node. Return None if it is invalid."""
    try:
        return json.loads(text)
    except ValueError, RecursionError:
        return None


def as_object(value: object) -> Mapping[str, object]:
    """Return a JSON value if it is an object, otherwise an empty object."""
    return value if isinstance(value, dict) else {}


def _address(value: object) -> str:
    try:
        return str(ip_address(str(value)))
    except ValueError:
        return ""
