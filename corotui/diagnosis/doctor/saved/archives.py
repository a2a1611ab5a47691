"""Read the corosync data in an archive from `sos report`, `crm report` or crm_report. Nothing is unpacked to disk.

The archive layouts come from sos/report/plugins/corosync.py (4.x), crmsh/report/collect.py (5.x) and
Pacemaker's tools/report.collector.in.
"""

import re
from collections import deque
from collections.abc import Mapping
from dataclasses import field
from io import BufferedReader
from pathlib import PurePosixPath

from corotui.classes import dataclass
from corotui.cluster.limits import bounded_conf
from corotui.cluster.redaction import redact
from corotui.cluster.text import one_line
from corotui.conf.constants import MAX_NODES
from corotui.diagnosis.doctor.saved.status.reader import SavedStatus, read_status
from corotui.errors import FileError
from corotui.logs.files.unpack import DAMAGE, ArchivePlace, FileWalk, OpenFile, UnreadableFile, describe_damage
from corotui.logs.kinds import LogKind
from corotui.logs.limits import InputLimitError
from corotui.logs.parser import phrases_of
from corotui.logs.pasted.parts import PartKind, split_parts
from corotui.logs.text_input import as_utf8, read_chunks, text_blocks
from corotui.patterns import regex
from corotui.ssh.remote_script import OutputSection

_MAX_FILE = 4 << 20
"""Maximum bytes read from an archived file other than a log.

The output of `corosync-cmapctl -m stats` reaches this size in a cluster of 384 nodes.
"""
_MAX_LINES = 20_000
"""Number of lines kept from the end of a log."""
_MAX_LINE = 600
"""Maximum length of a log line, in characters."""
MAX_KEPT = 96 << 20
"""Maximum bytes kept from all files of an archive together. The full logs of 16 nodes need a third of this."""
_CONF = "conf"
_LOG = "log"
_JOURNAL = "journal"
_NAME = "name"
_PACKAGES = "packages"
_STATUS = "status"
SOS_FILES = {
    "etc/corosync/corosync.conf": _CONF,
    "var/log/cluster/corosync.log": _LOG,
    "var/log/corosync/corosync.log": _LOG,
    "sos_commands/logs/journalctl_--no-pager": _JOURNAL,
    "sos_commands/logs/journalctl_--no-pager_--boot": _JOURNAL,
    "sos_commands/logs/journalctl_--no-pager_--catalog_--boot": _JOURNAL,
    "var/log/messages": _JOURNAL,
    "var/log/syslog": _JOURNAL,
    "sos_commands/host/hostname": _NAME,
    "installed-rpms": _PACKAGES,
    "sos_commands/pacemaker/crm_status": _STATUS,
    "sos_commands/pacemaker/crm_mon_-1_-A_-n_-r_-t": _STATUS,
    "sos_commands/pacemaker/pcs_status": _STATUS,
    "sos_commands/pacemaker/pcs_status_--full": _STATUS,
    "sos_commands/corosync/corosync-quorumtool_-s": "quorumtool",
    "sos_commands/corosync/corosync-cfgtool_-s": "cfgtool",
    "sos_commands/corosync/corosync-cmapctl": "cmap",
    "sos_commands/corosync/corosync-cmapctl_-m_stats": "stats",
    "sos_commands/corosync/corosync-objctl_-a": "objects",
}
"""Maps each relevant path in an sos archive to the kind of data in the file.

For the output of a corosync tool, the kind is the name of the section that holds that output in a `NodeReport`.
"""
_CRM_FILES = {
    "corosync.conf": _CONF,
    "journal_corosync.log": _LOG,
    "corosync.log": _LOG,
    "ha-log.txt": _JOURNAL,
    "journal.log": _JOURNAL,
    "cluster-log.txt": _JOURNAL,
    "corosync.log.extract.txt": _LOG,
    "messages.extract.txt": _JOURNAL,
    "syslog.extract.txt": _JOURNAL,
    "sysinfo.txt": _PACKAGES,
    "crm_mon.txt": _STATUS,
    "corosync.dump": "cmap",
    "corosync.quorum": "quorumtool",
    "corosync_status.txt": "cmap",
}
"""Maps each relevant path in a node's directory of a `crm report` archive to the kind of data in the file."""
_SHARED_KINDS = (_CONF, _PACKAGES, _STATUS)
"""If such a file is the same on all nodes, the archive has it only once, above the directories of the nodes."""
_RESTART_PHRASES = tuple(phrase.encode() for phrase in phrases_of((LogKind.BOOT, LogKind.PACEMAKER_STARTED)))
_PACKAGE = regex(r"^[^\w\n]{0,16}(?:corosync[-_ ]+|ii +corosync +)(\d{1,3}\.\d{1,3}\.\d{1,3})", re.MULTILINE)


class NoCorosyncData(FileError):
    """An archive is readable, but has none of corosync's files."""


@dataclass(slots=True)
class ArchivedNode:
    """The data about one node in an archive."""

    name: str
    """The host name, or the name of the node's directory in the archive."""
    conf: bytes | None = None
    """The node's corosync.conf."""
    log: tuple[str, ...] = ()
    """The lines of the node's log that mentions corosync most often, oldest first. Other logs duplicate them."""
    version: str = ""
    """The version of the corosync package, or "" if the archive does not include it."""
    outputs: Mapping[str, OutputSection] = field(default_factory=dict)
    """The output of corosync's tools, keyed by the section names that `NodeReport` uses."""
    status: SavedStatus | None = None
    """Pacemaker's status, if the archive has it."""


def read_archive(file: BufferedReader | None, path: str) -> tuple[ArchivedNode, ...]:
    """Return the nodes in an archive. Without `file`, `path` is the directory of an unpacked one.

    Raises FileError if the archive cannot be read, exceeds a limit or contains no corosync data.
    """
    try:
        nodes = _read_nodes(file, path)
    except InputLimitError as error:
        advice = "create an archive with fewer nodes or a shorter period"
        raise FileError(path, f"the archive exceeds the limit of {error.limit}; {advice}") from error
    except DAMAGE as error:
        raise FileError(path, f"the archive cannot be read: {describe_damage(error)}") from error
    found = tuple(node for node in nodes if node.conf is not None or node.log or node.outputs)
    if not found:
        raise NoCorosyncData(path, "the archive contains no corosync data; use one from `sos report` or `crm report`")
    return found


def _read_nodes(file: BufferedReader | None, path: str) -> list[ArchivedNode]:
    nodes: dict[str, ArchivedNode] = {}
    shared = ArchivedNode("")
    kept = 0
    walk = FileWalk(lambda member: bool(_classify_path(str(member))[1]))
    for item in walk.path(path) if file is None else walk.stream(file, ArchivePlace(path, PurePosixPath(), 0.0)):
        if isinstance(item, UnreadableFile):
            raise FileError(path, f"the archive cannot be read: {item.reason}") from item.error
        folder, kind = _classify_path(str(item.place.path))
        if not kind or not isinstance(item, OpenFile):
            continue
        node = nodes.setdefault(folder, ArchivedNode(folder.rpartition("/")[2])) if folder else shared
        if kind in (_LOG, _JOURNAL):
            log = _read_log(item, "" if kind == _LOG else "corosync")
            node.log = max(node.log, log, key=len)
            kept += sum(map(len, log))
        else:
            data = item.read(_MAX_FILE)
            _add_file(node, kind, data)
            kept += len(data)
        if len(nodes) > MAX_NODES:
            raise InputLimitError(f"{MAX_NODES} nodes")
        if kept > MAX_KEPT:
            raise InputLimitError(f"{MAX_KEPT >> 20} MiB of corosync data")
    for node in nodes.values():
        node.conf = shared.conf if node.conf is None else node.conf
        node.version = node.version or shared.version
        node.status = node.status or shared.status
    return list(nodes.values())


def _read_log(log: OpenFile, wanted: str) -> tuple[str, ...]:
    """Return the last lines of a log that contain `wanted`, and the boots and starts of Pacemaker after the first."""
    word = wanted.encode()
    lines: deque[bytes] = deque(maxlen=_MAX_LINES)
    for block in text_blocks(as_utf8(read_chunks(log.read))):
        phrases = [phrase for phrase in _RESTART_PHRASES if phrase in block.data]
        for line in block.data.split(b"\n"):
            is_restart = phrases and lines and any(phrase in line for phrase in phrases)
            if is_restart or (word in line and line.strip()):
                lines.append(line[: 4 * _MAX_LINE])
    return tuple(redact(one_line(line, limit=_MAX_LINE)).strip() for line in lines)


def _classify_path(name: str) -> tuple[str, str]:
    """Return the node directory and the file kind for a path in an archive.

    The kind is "" for an irrelevant file. The directory is "" for a file that belongs to all nodes.
    """
    top, _, rest = name.removeprefix("./").partition("/")
    if rest in SOS_FILES:
        return top, SOS_FILES[rest]
    if _CRM_FILES.get(rest) in _SHARED_KINDS:
        return "", _CRM_FILES[rest]
    node, _, file = rest.partition("/")
    return f"{top}/{node}", _CRM_FILES.get(file, "")


def _add_file(node: ArchivedNode, kind: str, data: bytes) -> None:
    if kind == _CONF:
        node.conf = bounded_conf(data)[0]
        return
    data = b"".join(as_utf8([data]))
    text = data.decode()
    if kind == _NAME:
        node.name = one_line(text.strip(), limit=64).partition(".")[0] or node.name
    elif kind == _STATUS:
        parts = [part for part in split_parts(node.name, data)[0] if part.kind is PartKind.PACEMAKER]
        statuses = [status for status in (*map(read_status, parts), node.status) if status and status.shows_nodes]
        node.status = max(statuses, key=lambda status: status.is_whole, default=None)
    elif kind == _PACKAGES:
        match = _PACKAGE.search(text)
        node.version = match[1] if match else ""
    else:
        node.outputs = {**node.outputs, kind: OutputSection(text, 0)}
