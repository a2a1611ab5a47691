"""Finds a CIB in files, directories and support archives. Nothing is unpacked to disk.

The layouts come from Pacemaker's report.collector, crmsh's collect.py, the pacemaker plugin of sos, and the file ha.txt
of supportconfig.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from io import BufferedReader, BytesIO
from itertools import islice
from pathlib import Path, PurePosixPath

from corotui.classes import dataclass
from corotui.cluster.limits import bounded_conf
from corotui.errors import FileError
from corotui.logs.files.unpack import (
    DAMAGE,
    ArchivePlace,
    FileWalk,
    OpenFile,
    UnreadableFile,
    WalkItem,
    describe_damage,
)
from corotui.logs.limits import InputLimitError
from corotui.logs.pasted.parts import find_conf
from corotui.logs.pasted.restoring import joined, restored_lines
from corotui.logs.text_input import BLOCK_SIZE, as_utf8, read_chunks
from corotui.patterns import regex
from corotui.stack.pacemaker.cib_xml import CibCopy, parse_cib
from corotui.stack.pacemaker.query import OUTPUT_LIMIT
from corotui.stack.pacemaker.values import XmlError, is_true, read_xml

_CIB_FILE = regex(r"cib\.xml(\.live)?|cibadmin.*|pcs_cluster_cib.*|ha\.txt")
_OTHER_FILE = regex(r"(?i).*\.xml|.*cib.*\.(txt|out)")
"""The names under which people save a CIB. In a support archive, such a file may be an old copy."""
_CONF_FILE = "corosync.conf"
_SBD_FILE = regex(r"sbd(\.txt|_.*dump)?")
_SBD_LINE = regex(rb"(?m)^(?:SBD_\w{1,40}=|Timeout \((?:watchdog|msgwait)\)).{0,1000}")
_MAX_SBD_LINES = 200
_MAX_RESTORED = 8 << 20  # bytes; a larger CIB is unlikely to come from a mail
_CIB_TAG = regex(rb"<cib(?=\s|>\s*<)|</cib>")
_CONFIGURATION_TAG = regex(rb"<configuration(?=[\s>])|</configuration>")
_MAX_DOCUMENTS = 100
_DAMAGE = {
    re.compile(r"=3D|=\r?$"): "a mail program has encoded it as quoted-printable",
    re.compile(r'="[^"]*<'): 'a value contains "<", which must be written as &lt;',
}
"""What a line with an XML error can reveal about its cause."""
_EMPTY_CIB = b'<cib validate-with="pacemaker-3.7" admin_epoch="0" epoch="1" num_updates="0">%b<status/></cib>'


@dataclass(frozen=True, slots=True)
class CibFile:
    """A CIB that was read from a file."""

    name: str
    """The path as the user knows it. A member of an archive has the form ARCHIVE:MEMBER."""
    cib: CibCopy
    conf: bytes | None = None
    """A corosync.conf from the same input."""
    sbd: str = ""
    """The lines of SBD's settings and of its disk header in the same input."""
    has_older: bool = False
    """True if the input also has an older CIB."""
    other_partition: tuple[str, ...] = ()
    """The online nodes of another CIB that has quorum too, but none of this one's online nodes."""


def open_input(path: str) -> BufferedReader:
    """Open a file for reading, or standard input for "-". Raises FileError on failure."""
    try:
        return Path("/dev/stdin" if path == "-" else path).open("rb")
    except OSError as error:
        raise FileError(path, f"cannot be read: {error.strerror}") from error


def find_cib(inputs: Sequence[str | tuple[str, BufferedReader]]) -> CibFile | None:
    """Return the best CIB in some paths or open files: one with a status, and then the newest. None if there is none.

    Raises FileError if an input cannot be read, if a file that the user named has an invalid CIB, or if all CIBs are
    invalid.
    """
    best: tuple[tuple[bool, bool, tuple[int, ...]], CibFile] | None = None
    damage = None
    confs: dict[bool, bytes] = {}  # by whether it is a file of its own
    sbd: list[bytes] = []
    versions = set()
    partitions = set()
    for file in (file for source in inputs for file in _files(source)):
        data = _read(file)
        is_conf = file.place.path.name == _CONF_FILE
        if conf := bounded_conf(data)[0] if is_conf else find_conf(data):
            confs.setdefault(is_conf, conf)
        sbd = (sbd + _SBD_LINE.findall(data))[:_MAX_SBD_LINES] if b"SBD_" in data or b"(msgwait)" in data else sbd
        try:
            for cib in () if is_conf else _extract(file.place.name, data):
                rank = _is_expected(file.place), bool(cib.history.online), cib.config.version
                if best is None or rank > best[0]:
                    best = rank, CibFile(file.place.name, cib)
                if rank[0]:
                    versions.add(cib.config.version[:2])
                    partitions.add(_partition(cib))
        except FileError as error:
            if file.place.is_named:
                raise
            damage = damage or error
    if best is None and damage is not None:
        raise damage
    if best is None:
        return None
    own = _partition(best[1].cib)
    others = sorted(nodes for nodes in partitions if own and nodes and set(own).isdisjoint(nodes))
    return replace(
        best[1],
        conf=confs.get(True) or confs.get(False),
        sbd=b"\n".join(sbd).decode(errors="replace"),
        has_older=len(versions) > 1,
        other_partition=next((nodes for nodes in others if set(nodes) <= _node_names(best[1].cib)), ()),
    )


def _partition(cib: CibCopy) -> tuple[str, ...]:
    """Return the online cluster nodes if they have quorum."""
    has_quorum = is_true(cib.root.get("have-quorum", ""))
    return tuple(sorted(_node_names(cib).intersection(cib.history.online))) if has_quorum else ()


def _node_names(cib: CibCopy) -> set[str]:
    return set(cib.config.node_names.values())


def _files(source: str | tuple[str, BufferedReader]) -> Iterator[OpenFile]:
    path = source if isinstance(source, str) else source[0]
    walk = FileWalk(_is_wanted)
    items: Iterator[WalkItem] = walk.path(path)
    if not isinstance(source, str):
        items = walk.stream(source[1], ArchivePlace(path, PurePosixPath(path), 0.0, is_named=True))
    try:
        for item in items:
            if isinstance(item, UnreadableFile) and _is_expected(item.place):
                raise FileError(item.place.name, f"cannot be read: {item.reason}")
            if isinstance(item, OpenFile) and (item.place.is_named or _is_wanted(item.place.path)):
                yield item
    except InputLimitError as error:
        raise FileError(path, f"exceeds the limit of {error.limit}") from error
    except DAMAGE as error:
        raise FileError(path, f"cannot be read: {describe_damage(error)}") from error


def _is_wanted(path: PurePosixPath) -> bool:
    return path.name == _CONF_FILE or any(names.fullmatch(path.name) for names in (_CIB_FILE, _OTHER_FILE, _SBD_FILE))


def _is_expected(place: ArchivePlace) -> bool:
    """True if the user or the layout of a support archive says that the file is relevant."""
    return place.is_named or place.path.name == _CONF_FILE or bool(_CIB_FILE.fullmatch(place.path.name))


def _read(file: OpenFile) -> bytes:
    data = bytearray()
    try:
        for chunk in as_utf8(read_chunks(file.read)):
            data += chunk
            is_first_block = len(data) - len(chunk) < BLOCK_SIZE <= len(data)
            if is_first_block and not _is_expected(file.place) and b"<crm_config" not in data:
                return b""
            if len(data) > OUTPUT_LIMIT:
                raise FileError(file.place.name, f"exceeds the limit of {OUTPUT_LIMIT >> 20} MiB for a CIB")
    except InputLimitError as error:
        raise FileError(file.place.name, f"exceeds the limit of {error.limit}") from error
    except DAMAGE as error:
        raise FileError(file.place.name, f"cannot be read: {describe_damage(error)}") from error
    return bytes(data)


def _extract(name: str, data: bytes) -> Iterator[CibCopy]:
    """Yield the valid CIBs in a text, such as a ticket. Raises FileError if it has only invalid ones."""
    text = _without_comments(data)
    documents = _documents(text)
    versions = set()
    may_be_restored = False
    for _, document in documents:
        if cib := parse_cib(document):
            versions.add(cib.config.version)
            yield cib
        elif len(text) <= _MAX_RESTORED and not may_be_restored:
            may_be_restored = _is_malformed(document)
    if may_be_restored:
        for cib in filter(None, (parse_cib(document) for _, document in _documents(_restored(text)))):
            if cib.config.version not in versions:
                versions.add(cib.config.version)
                yield cib
    if documents and not versions:
        start, document = max(documents, key=lambda item: len(item[1]))
        raise _invalid_cib(name, document, text.count(b"\n", 0, start))


def _is_malformed(document: bytes) -> bool:
    """False for a document that exceeds a limit, or is not a CIB."""
    try:
        read_xml(document)
    except XmlError as error:
        return error.line is not None
    return False


def _documents(text: bytes) -> list[tuple[int, bytes]]:
    documents = list(islice(_elements(_CIB_TAG, text), _MAX_DOCUMENTS))
    if not documents:  # the output of `pcs cluster cib --config`
        sections = islice(_elements(_CONFIGURATION_TAG, text), _MAX_DOCUMENTS)
        documents = [(start, _EMPTY_CIB % section) for start, section in sections if b"<crm_config" in section]
    return documents


def _restored(text: bytes) -> bytes:
    """Undo the damage of a mail or a terminal. Pacemaker begins each line with a tag."""
    lines = [line for line in restored_lines(text) if line.text.strip()]
    continuing = {
        index
        for index in range(1, len(lines))
        if not lines[index - 1].text.rstrip().endswith(">") and not lines[index].text.lstrip().startswith("<")
    }
    return "\n".join(joined(lines, continuing)).encode()


def _without_comments(text: bytes) -> bytes:
    """Remove the comments, which can contain tags. The line numbers do not change."""
    kept = bytearray()
    position = 0
    while (start := text.find(b"<!--", position)) >= 0 and (end := text.find(b"-->", start)) >= 0:
        kept += text[position:start] + b"\n" * text.count(b"\n", start, end)
        position = end + len(b"-->")
    return bytes(kept) + text[position:]


def _elements(tags: re.Pattern[bytes], text: bytes) -> Iterator[tuple[int, bytes]]:
    """Yield the position and text of each element. It begins at the last start tag, as a sentence can mention one."""
    start = None
    for tag in tags.finditer(text):
        if not tag[0].startswith(b"</"):
            start = tag.start()
        elif start is not None:
            yield start, text[start : tag.end()]
            start = None
    if start is not None:
        yield start, text[start:]


def _invalid_cib(name: str, document: bytes, lines_before: int) -> FileError:
    advice = "save it again with `cibadmin --query`"
    try:
        read_xml(document)
    except XmlError as error:
        if error.line is None:
            return FileError(name, f"the CIB cannot be read, because {error.reason}; check that this is the right file")
        if not document.endswith(b"</cib>") and b"=3D" not in document:
            return FileError(name, f"the file ends in the middle of the CIB; {advice}")
        line = next(islice(BytesIO(document), error.line - 1, None), b"").decode(errors="replace")
        reason = next((text for sign, text in _DAMAGE.items() if sign.search(line)), error.reason)
        return FileError(
            name, f"the CIB is invalid, because {reason}; correct the line, or {advice}", line=lines_before + error.line
        )
    return FileError(name, f"the CIB has no configuration section; {advice}")
