"""Read the corosync data in an archive from `sos report` or `crm report`. Nothing is unpacked to disk.

The archive layouts come from sos/report/plugins/corosync.py (4.x) and crmsh/report/collect.py (5.x).
"""

from __future__ import annotations

import lzma
import re
import tarfile
import zlib
from collections import deque
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from io import BufferedReader
from typing import IO

from corotui.cluster.limits import bounded_conf
from corotui.cluster.text import one_line
from corotui.conf.constants import MAX_NODES
from corotui.doctor.bounded_tar import ArchiveLimitError, regular_files
from corotui.errors import FileError
from corotui.ssh.remote_script import OutputSection

_MAX_FILE = 4 << 20
"""Maximum bytes read from an archived file other than a log.

The output of `corosync-cmapctl -m stats` reaches this size in a cluster of 384 nodes.
"""
_MAX_LINES = 20_000
"""Number of lines kept from the end of a log."""
_MAX_LINE = 600
"""Maximum length of a log line, in characters."""
_MAX_LINE_BYTES = 4 * _MAX_LINE
"""Maximum length of a log line in bytes. UTF-8 uses up to four bytes per character."""
MAX_KEPT = 96 << 20
"""Maximum bytes kept from all files of an archive together. The full logs of 16 nodes need a third of this."""
_CONF = "conf"
_LOG = "log"
_JOURNAL = "journal"
_NAME = "name"
_PACKAGES = "packages"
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
    "sysinfo.txt": _PACKAGES,
    "corosync_status.txt": "cmap",
}
"""Maps each relevant path in a node's directory of a `crm report` archive to the kind of data in the file."""
_PACKAGE = re.compile(r"^[^\w\n]{0,16}(?:corosync[-_ ]+|ii +corosync +)(\d{1,3}\.\d{1,3}\.\d{1,3})", re.MULTILINE)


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


def is_archive(data: bytes) -> bool:
    """True if the data is the start of a tar archive or of a compressed file."""
    return data.startswith((b"\x1f\x8b", b"BZh", b"\xfd7zXZ\0")) or data[257:262] == b"ustar"


def read_archive(file: BufferedReader, path: str) -> tuple[ArchivedNode, ...]:
    """Return the nodes in an archive. `path` is used in error messages.

    Raises FileError if the archive cannot be read, exceeds a limit or contains no corosync data.
    """
    try:
        nodes = _read_nodes(file)
    except ArchiveLimitError as error:
        advice = "create an archive with fewer nodes or a shorter period"
        raise FileError(path, f"the archive exceeds the limit of {error.limit}; {advice}") from error
    except (tarfile.TarError, EOFError, OSError, ValueError, RecursionError, zlib.error, lzma.LZMAError) as error:
        raise FileError(path, f"the archive cannot be read ({error})") from error
    found = tuple(node for node in nodes if node.conf is not None or node.log or node.outputs)
    if not found:
        raise FileError(path, "the archive contains no corosync data; use one from `sos report` or `crm report`")
    return found


def _read_nodes(file: BufferedReader) -> list[ArchivedNode]:
    nodes: dict[str, ArchivedNode] = {}
    kept = 0
    for name, content in regular_files(file):
        folder, kind = _classify_path(name)
        if not kind:
            continue
        node = nodes.setdefault(folder, ArchivedNode(folder.rpartition("/")[2]))
        if kind in (_LOG, _JOURNAL):
            log = _read_log(content, "" if kind == _LOG else "corosync")
            node.log = max(node.log, log, key=len)
            kept += sum(map(len, log))
        else:
            data = content.read(_MAX_FILE)
            _add_file(node, kind, data)
            kept += len(data)
        if len(nodes) > MAX_NODES:
            raise ArchiveLimitError(f"{MAX_NODES} nodes")
        if kept > MAX_KEPT:
            raise ArchiveLimitError(f"{MAX_KEPT >> 20} MiB of corosync data")
    return list(nodes.values())


def _read_log(log: IO[bytes], wanted: str) -> tuple[str, ...]:
    """Return the last lines of a log that contain `wanted`."""
    word = wanted.encode()
    lines = deque((line for line in _truncated_lines(log) if word in line and line.strip()), maxlen=_MAX_LINES)
    return tuple(one_line(line, limit=_MAX_LINE).strip() for line in lines)


def _truncated_lines(log: IO[bytes]) -> Iterator[bytes]:
    """Yield the start of each line, without holding a long line in memory."""
    is_line_start = True
    while part := log.readline(_MAX_LINE_BYTES):
        if is_line_start:
            yield part
        is_line_start = part.endswith(b"\n")


def _classify_path(name: str) -> tuple[str, str]:
    """Return the node directory and the file kind for a path in an archive. The kind is "" for an irrelevant file."""
    top, _, rest = name.removeprefix("./").partition("/")
    if rest in SOS_FILES:
        return top, SOS_FILES[rest]
    node, _, file = rest.partition("/")
    return f"{top}/{node}", _CRM_FILES.get(file, "")


def _add_file(node: ArchivedNode, kind: str, data: bytes) -> None:
    if kind == _CONF:
        node.conf = bounded_conf(data)[0]
        return
    text = data.decode("utf-8", "replace")
    if kind == _NAME:
        node.name = one_line(text.strip(), limit=64).partition(".")[0] or node.name
    elif kind == _PACKAGES:
        match = _PACKAGE.search(text)
        node.version = match[1] if match else ""
    else:
        node.outputs = {**node.outputs, kind: OutputSection(text, 0)}
