"""Walk through untrusted files, directories and archives. Nothing is written to disk, and no link is followed."""

import bz2
import gzip
import lzma
import os
import sys
import tarfile
import time
import zipfile
import zlib
from collections.abc import Callable, Iterator
from compression import zstd
from dataclasses import replace
from pathlib import Path, PurePosixPath
from typing import IO, NamedTuple, cast

from corotui.classes import dataclass
from corotui.logs import limits
from corotui.logs.limits import InputLimitError, ReadBudget
from corotui.patterns import regex

DAMAGE = (
    tarfile.TarError,
    zipfile.BadZipFile,
    zlib.error,
    lzma.LZMAError,
    zstd.ZstdError,
    EOFError,
    OSError,
    ValueError,
    OverflowError,
    RecursionError,
    NotImplementedError,  # from zipfile, for an unknown version or flag
)
"""The exceptions that reading a damaged file can raise."""

_HEAD = 512
_MAX_READ = 8 << 20
"""Maximum size of one read from a tar archive, and of the headers of one file, which tarfile keeps in memory."""
_MAX_PADDING = 1 << 20
_MAX_MEMORY_BITS = 27
"""A decompressor may use 128 MiB. `xz -9` needs 65 MiB, and `zstd --ultra -22` and `zstd --long` need 128 MiB."""
_GZIP = b"\x1f\x8b"
_BZIP2 = regex(rb"BZh[1-9]")
_XZ = b"\xfd7zXZ\0"
_ZSTD = regex(rb"\x28\xb5\x2f\xfd|\x50\x2a\x4d\x18")  # pzstd begins with a skippable frame
_ZIP = b"PK\3\4"
_UNSUPPORTED = {
    b"\x04\x22\x4d\x18": "it is compressed with lz4; decompress it with `lz4 -d`",
    b"7z\xbc\xaf\x27\x1c": "it is a 7z archive; unpack it with `7z x`",
    b"LPKSHHRH": "it is a binary journal; convert it with `journalctl --file FILE -o short-iso-precise`",
    _ZIP: "it is a zip archive in a pipe or in another archive; unpack it with `unzip`",
}
COMPRESSION_SUFFIX = regex(r"\.(?:gz|bz2|xz|zst|lz4)$")

Read = Callable[[int], bytes]


@dataclass(frozen=True, slots=True)
class ArchivePlace:
    """Where a file is."""

    name: str
    """The path as the user knows it. A member of an archive has the form ARCHIVE:MEMBER."""
    path: PurePosixPath
    """The path within the innermost archive, or from the directory that the user gave."""
    modified: float
    is_named: bool = False
    """True if the user gave this file, and not a directory or archive that contains it."""


class OpenFile(NamedTuple):
    """A regular file. `read` returns its decompressed content, and is valid until the walk continues."""

    place: ArchivePlace
    read: Read


class SymbolicLink(NamedTuple):
    """A link, which is not followed."""

    place: ArchivePlace
    target: str


class UnreadableFile(NamedTuple):
    """A file that cannot be read, or not to its end."""

    place: ArchivePlace
    reason: str
    error: Exception | None = None


WalkItem = OpenFile | SymbolicLink | UnreadableFile


def is_archive(start: bytes) -> bool:
    """True if the data is the start of a tar archive, a zip archive or a compressed file."""
    return start.startswith((_GZIP, _XZ, _ZIP)) or bool(_BZIP2.match(start) or _ZSTD.match(start)) or _is_tar(start)


def describe_damage(error: Exception) -> str:
    """Return the reason why a file cannot be read."""
    if isinstance(error, OSError) and error.strerror:
        return error.strerror
    return f"it is damaged or incomplete ({error})"


class FileWalk:
    """Yields the files below a path. A file in a directory or archive is opened only if `is_wanted` accepts its path.

    All methods raise InputLimitError if the input exceeds a limit.
    """

    def __init__(self, is_wanted: Callable[[PurePosixPath], bool]) -> None:
        self._is_wanted = is_wanted
        self._budget = ReadBudget()

    def path(self, name: str) -> Iterator[WalkItem]:
        """Walk through a file or directory. Raises OSError if it cannot be opened."""
        path = Path(name)
        if path.is_dir():
            yield from self._directory(path)
            return
        with path.open("rb") as file:
            modified = path.stat().st_mtime if path.is_file() else time.time()
            yield from self.stream(file, ArchivePlace(name, PurePosixPath(path.absolute()), modified, is_named=True))

    def stream(self, file: IO[bytes], place: ArchivePlace) -> Iterator[WalkItem]:
        """Walk through an open file or pipe."""
        content = _Stream(file.read, self._budget.add_input)
        try:
            if content.head().startswith(_ZIP) and file.seekable():
                self._budget.add_input(file.seek(0, os.SEEK_END))
                yield from self._zip(file, place)
            else:
                yield from self._content(content, place, 0)
        except DAMAGE as error:
            yield UnreadableFile(place, describe_damage(error), error)

    def _directory(self, top: Path) -> Iterator[WalkItem]:
        pending = [top]
        while pending:
            path = pending.pop()
            self._budget.add_member()
            place = ArchivePlace(str(path), PurePosixPath(top.resolve().name, path.relative_to(top)), 0.0)
            try:
                if path != top and path.is_symlink():
                    yield SymbolicLink(place, str(path.readlink()))
                elif path.is_dir():
                    pending += sorted(path.iterdir(), reverse=True)
                elif path.is_file() and self._is_wanted(place.path):
                    with os.fdopen(os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK), "rb") as file:
                        yield from self.stream(file, replace(place, modified=path.stat().st_mtime))
            except OSError as error:
                if path == top:
                    raise
                if self._is_wanted(place.path):
                    yield UnreadableFile(place, describe_damage(error), error)

    def _content(self, content: _Stream, place: ArchivePlace, depth: int) -> Iterator[WalkItem]:
        if depth > limits.MAX_NESTING:
            raise InputLimitError(f"{limits.MAX_NESTING} levels of archives and compression")
        head = content.head()
        if read := _decompressor(head, content):
            yield from self._content(_Stream(read, self._budget.add_unpacked), place, depth + 1)
        elif _is_tar(head):
            yield from self._tar(content, place, depth + 1)
        elif reason := next((reason for magic, reason in _UNSUPPORTED.items() if head.startswith(magic)), ""):
            yield UnreadableFile(place, reason)
        elif head:
            yield OpenFile(place, content.read)

    def _tar(self, content: _Stream, place: ArchivePlace, depth: int) -> Iterator[WalkItem]:
        source = _ForwardOnly(content)
        with tarfile.TarFile(fileobj=cast("IO[bytes]", source)) as archive:
            while member := source.next_member(archive):
                self._budget.add_member()
                # tarfile keeps every header, which takes about 1 GB for an archive at the limit.
                archive.members.clear()  # type: ignore[attr-defined]  # the stubs lack this attribute
                inner = _member_place(place, member.name, member.mtime)
                if member.issym():
                    yield SymbolicLink(inner, member.linkname)
                # A sparse file can claim any size, and neither sos nor crmsh writes one.
                is_plain = member.isreg() and not member.issparse()
                if is_plain and self._is_wanted(inner.path) and (file := archive.extractfile(member)):
                    yield from self._member(_Stream(file.read, lambda size: None), inner, depth)
        # tarfile takes a damaged or missing header for the end of the archive.
        if source.last_read != bytes(tarfile.BLOCKSIZE):
            raise tarfile.ReadError("a file header is invalid or missing, so the files after it were not read")
        # Reading on also makes a decompressor verify its checksum.
        if content.read(_MAX_PADDING).strip(b"\0"):
            raise tarfile.ReadError("there is data after an empty file header")

    def _zip(self, file: IO[bytes], place: ArchivePlace) -> Iterator[WalkItem]:
        with zipfile.ZipFile(file) as archive:
            for member in archive.infolist():
                self._budget.add_member()
                inner = _member_place(place, member.filename, time.mktime((*member.date_time, 0, 0, -1)))
                if member.is_dir() or not self._is_wanted(inner.path):
                    continue
                # zipfile does not bound the output of its other decompressors.
                if member.flag_bits & 1 or member.compress_type not in (zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED):
                    yield UnreadableFile(inner, "it is encrypted or unusually compressed; unpack the archive")
                    continue
                try:
                    content = archive.open(member)
                except DAMAGE as error:
                    yield UnreadableFile(inner, describe_damage(error), error)
                    continue
                with content:
                    yield from self._member(_Stream(content.read, self._budget.add_unpacked), inner, 1)

    def _member(self, content: _Stream, place: ArchivePlace, depth: int) -> Iterator[WalkItem]:
        try:
            yield from self._content(content, place, depth)
        except DAMAGE as error:
            yield UnreadableFile(place, describe_damage(error), error)


def _member_place(archive: ArchivePlace, name: str, modified: float) -> ArchivePlace:
    path = PurePosixPath(name[-1000:])
    is_plausible = 0 < modified < time.time() + 10 * 365 * 86_400
    return ArchivePlace(f"{archive.name}:{path}", path, modified if is_plausible else archive.modified)


def _is_tar(head: bytes) -> bool:
    return head[257:265] in (b"ustar\00000", b"ustar  \0")


def _decompressor(head: bytes, content: _Stream) -> Read | None:
    file = cast("IO[bytes]", content)
    if head.startswith(_GZIP):
        return gzip.GzipFile(fileobj=file, mode="rb").read1
    if _BZIP2.match(head):
        return bz2.BZ2File(file).read1
    if head.startswith(_XZ):
        return _XzReader(content.read).read
    if _ZSTD.match(head):
        return zstd.ZstdFile(file, options={zstd.DecompressionParameter.window_log_max: _MAX_MEMORY_BITS}).read1
    return None


class _XzReader:
    """Decompresses xz with a memory limit, which `lzma.LZMAFile` does not offer."""

    def __init__(self, read: Read) -> None:
        self._read = read
        self._decompressor = lzma.LZMADecompressor(memlimit=1 << _MAX_MEMORY_BITS)

    def read(self, size: int) -> bytes:
        while True:
            data = b""
            if self._decompressor.eof:
                data = (self._decompressor.unused_data + self._read(1 << 16)).lstrip(b"\0")
                if not data:
                    return b""
                self._decompressor = lzma.LZMADecompressor(memlimit=1 << _MAX_MEMORY_BITS)
            elif self._decompressor.needs_input and not (data := self._read(1 << 16)):
                raise EOFError("the compressed data ends too early")
            if content := self._decompressor.decompress(data, size):
                return content


class _Stream:
    """Counts what is read, and returns everything before a damaged spot before it raises the error."""

    def __init__(self, read: Read, count: Callable[[int], None]) -> None:
        self._read = read
        self._count = count
        self._head = b""
        self._error: Exception | None = None

    def head(self) -> bytes:
        """Return the next bytes without consuming them."""
        self._head = self.read(_HEAD)
        return self._head

    def read(self, size: int) -> bytes:
        parts = [self._head[:size]]
        self._head = self._head[size:]
        missing = size - len(parts[0])
        try:
            while missing > 0 and self._error is None and (part := self._read(missing)):
                self._count(len(part))
                parts.append(part)
                missing -= len(part)
        except DAMAGE as error:
            self._error = error
        if self._error is not None and missing == size > 0:
            raise self._error
        return b"".join(filter(None, parts))


class _ForwardOnly:
    """Gives tarfile size-limited access to an archive. It never seeks back, so a pipe works too."""

    def __init__(self, content: _Stream) -> None:
        self._content = content
        self._position = 0
        self._header_size = 0
        self._is_in_header = True  # tarfile reads the first header when it opens the archive
        self.last_read = b""

    def next_member(self, archive: tarfile.TarFile) -> tarfile.TarInfo | None:
        self._header_size = 0
        self._is_in_header = True
        member = archive.next()
        self._is_in_header = False
        return member

    def read(self, size: int) -> bytes:
        if self._is_in_header:  # newer versions of Python read a large header in parts
            self._header_size += size
        if not 0 <= size <= _MAX_READ or self._header_size > _MAX_READ:
            raise InputLimitError(f"{_MAX_READ >> 20} MiB for a file header")
        return self._read(size)

    def _read(self, size: int) -> bytes:
        data = self._content.read(size)
        self._position += len(data)
        self.last_read = data
        return data

    def seek(self, position: int) -> int:
        if position < self._position:
            raise tarfile.ReadError("a header points backwards")
        while self._position < position:
            if not self._read(min(position - self._position, 1 << 20)):
                break
        return self._position

    def tell(self) -> int:
        return self._position

    def seekable(self) -> bool:
        return True


STDIN_NAME = "stdin"


def walk_path(walk: FileWalk, path: str) -> Iterator[WalkItem]:
    """Walk through a path from the command line. The path "-" is standard input."""
    if path == "-":
        return walk.stream(sys.stdin.buffer, ArchivePlace(STDIN_NAME, PurePosixPath(), time.time(), is_named=True))
    return walk.path(path)
