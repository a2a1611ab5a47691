"""Finds a CIB in files, directories and support archives. Nothing is unpacked to disk.

The layouts come from Pacemaker's report.collector, crmsh's collect.py, the pacemaker plugin of sos, and the file ha.txt
of supportconfig.
"""

from __future__ import annotations

import codecs
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from io import BufferedReader
from pathlib import Path, PurePosixPath

from corotui.cluster.limits import bounded_conf
from corotui.errors import FileError
from corotui.logs.limits import InputLimitError
from corotui.logs.unpack import DAMAGE, ArchivePlace, FileWalk, OpenFile, UnreadableFile, WalkItem, describe_damage
from corotui.pacemaker.cib_xml import CibCopy, parse_cib
from corotui.pacemaker.query import OUTPUT_LIMIT

_CIB_FILE = re.compile(r"cib\.xml(\.live)?|cibadmin.*|pcs_cluster_cib.*|ha\.txt")
_CONF_FILE = "corosync.conf"
_START = re.compile(rb"<(cib|configuration)[\s>]")
_COMMENT = re.compile(rb"<!--.*?-->", re.DOTALL)
_CHUNK = 1 << 20
_EMPTY_CIB = b'<cib validate-with="pacemaker-3.7" admin_epoch="0" epoch="1" num_updates="0">%b<status/></cib>'


@dataclass(frozen=True, slots=True)
class CibFile:
    """A CIB that was read from a file."""

    name: str
    """The path as the user knows it. A member of an archive has the form ARCHIVE:MEMBER."""
    cib: CibCopy
    conf: bytes | None = None
    """A corosync.conf from the same input."""


def open_input(path: str) -> BufferedReader:
    """Open a file for reading, or standard input for "-". Raises FileError on failure."""
    try:
        return Path("/dev/stdin" if path == "-" else path).open("rb")
    except OSError as error:
        raise FileError(path, f"cannot be read: {error.strerror}") from error


def starts_like_cib(head: bytes) -> bool:
    """True if the start of a file looks like a CIB, or like other XML that is not an HTML page."""
    text = _as_utf8(head).lstrip().lower()
    if text.startswith((b"{", b"<!doctype html", b"<html")):
        return False
    return text.startswith(b"<") or bool(_START.search(text))


def find_cib(inputs: Sequence[str | tuple[str, BufferedReader]]) -> CibFile | None:
    """Return the best CIB in some paths or open files: one with a status, and then the newest. None if there is none.

    Raises FileError if an input cannot be read, or if a file that the user named begins like a CIB and is invalid.
    """
    found: list[CibFile] = []
    conf = None
    for source in inputs:
        for file in _files(source):
            data = _read(file)
            if file.place.path.name == _CONF_FILE:
                conf = conf or bounded_conf(data)[0]
            elif (cib := _extract(file, data)) is not None:
                found.append(CibFile(file.place.name, cib))
                found = [max(found, key=lambda item: (bool(item.cib.history.online), item.cib.config.version))]
    return CibFile(found[0].name, found[0].cib, conf) if found else None


def _files(source: str | tuple[str, BufferedReader]) -> Iterator[OpenFile]:
    path = source if isinstance(source, str) else source[0]
    walk = FileWalk(_is_wanted)
    items: Iterator[WalkItem] = walk.path(path)
    if not isinstance(source, str):
        items = walk.stream(source[1], ArchivePlace(path, PurePosixPath(path), 0.0, is_named=True))
    try:
        for item in items:
            if isinstance(item, UnreadableFile) and (item.place.is_named or _is_wanted(item.place.path)):
                raise FileError(item.place.name, f"cannot be read: {item.reason}")
            if isinstance(item, OpenFile) and (item.place.is_named or _is_wanted(item.place.path)):
                yield item
    except InputLimitError as error:
        raise FileError(path, f"exceeds the limit of {error.limit}") from error
    except DAMAGE as error:
        raise FileError(path, f"cannot be read: {describe_damage(error)}") from error


def _is_wanted(path: PurePosixPath) -> bool:
    return path.name == _CONF_FILE or bool(_CIB_FILE.fullmatch(path.name))


def _read(file: OpenFile) -> bytes:
    data = bytearray()
    try:
        while chunk := file.read(_CHUNK):
            data += chunk
            if len(data) > OUTPUT_LIMIT:
                raise FileError(file.place.name, f"exceeds the limit of {OUTPUT_LIMIT >> 20} MiB for a CIB")
    except InputLimitError as error:
        raise FileError(file.place.name, f"exceeds the limit of {error.limit}") from error
    except DAMAGE as error:
        raise FileError(file.place.name, f"cannot be read: {describe_damage(error)}") from error
    return bytes(data)


def _as_utf8(data: bytes) -> bytes:
    """Convert what Windows tools save: UTF-16, and UTF-8 with a byte order mark."""
    if data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        return data.decode("utf-16", "replace").encode()
    return data.removeprefix(codecs.BOM_UTF8)


def _extract(file: OpenFile, data: bytes) -> CibCopy | None:
    """Return the CIB in a file, which may have other text around it, such as a shell prompt."""
    text = _COMMENT.sub(b"", _as_utf8(data).decode("utf-8", "replace").encode())
    start = _START.search(text)
    if start is None:
        return None
    closing = b"</%b>" % start[1]
    end = text.find(closing, start.start())
    document = text[start.start() : end + len(closing)] if end >= 0 else b""
    if start[1] == b"configuration":  # the output of `pcs cluster cib --config`
        document = _EMPTY_CIB % document if b"<crm_config" in document else b""
    cib = parse_cib(document)
    if cib is None and file.place.is_named:
        problem = "ends in the middle of the CIB" if end < 0 else "is not a valid CIB"
        raise FileError(file.place.name, f"the file {problem}; save it again with `cibadmin --query`")
    return cib
