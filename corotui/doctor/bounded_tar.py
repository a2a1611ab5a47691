"""Read an untrusted tar archive with limits on its size and number of files."""

from __future__ import annotations

import bz2
import gzip
import io
import lzma
import tarfile
from collections.abc import Iterator
from typing import IO, cast

MAX_MEMBERS = 1_000_000
MAX_UNPACKED = 8 << 30
"""Maximum size of the archive after decompression. This also bounds the time that reading takes."""
_MAX_READ = 8 << 20
"""Maximum size of one read from an archive. tarfile reads an extended header whole, whatever size it claims."""


class ArchiveLimitError(Exception):
    """The archive exceeds a limit."""

    def __init__(self, limit: str) -> None:
        super().__init__(limit)
        self.limit = limit


def regular_files(file: io.BufferedReader) -> Iterator[tuple[str, IO[bytes]]]:
    """Yield the name and content of each non-empty regular file. The content is valid until the next iteration."""
    stream = _BoundedStream(_decompressed(file))
    with tarfile.TarFile(fileobj=cast("IO[bytes]", stream)) as archive:
        for _ in range(MAX_MEMBERS + 1):
            member = archive.next()
            if member is None:
                return
            # tarfile keeps every header, which takes about 1 GB for an archive at the limit.
            archive.members.clear()  # type: ignore[attr-defined]
            # A sparse file can claim any size, and neither sos nor crmsh writes one.
            has_content = member.isreg() and not member.issparse() and member.size > 0
            if has_content and (content := archive.extractfile(member)) is not None:
                yield member.name, content
    raise ArchiveLimitError(f"{MAX_MEMBERS:,} files")


def _decompressed(file: io.BufferedReader) -> io.BufferedIOBase:
    magic = file.peek(6)
    if magic.startswith(b"\x1f\x8b"):
        return gzip.GzipFile(fileobj=file, mode="rb")
    if magic.startswith(b"BZh"):
        return bz2.BZ2File(file)
    if magic.startswith(b"\xfd7zXZ\0"):
        return lzma.LZMAFile(file)
    return file


def _check_unpacked(size: int) -> None:
    if size > MAX_UNPACKED:
        raise ArchiveLimitError(f"{MAX_UNPACKED >> 20:,} MiB after decompression")


class _BoundedStream:
    """A stream that gives tarfile size-limited access to an archive. It never seeks back, so a pipe works too."""

    def __init__(self, file: io.BufferedIOBase) -> None:
        self._file = file
        self._position = 0

    def read(self, size: int) -> bytes:
        if not 0 <= size <= _MAX_READ:
            raise ArchiveLimitError(f"{_MAX_READ >> 20} MiB for a file header")
        data = self._file.read(size)
        self._position += len(data)
        _check_unpacked(self._position)
        return data

    def seek(self, position: int) -> int:
        _check_unpacked(position)
        if position < self._position:
            raise tarfile.ReadError("a header points backwards")
        while self._position < position:
            if not self.read(min(position - self._position, 1 << 20)):
                break
        return self._position

    def tell(self) -> int:
        return self._position

    def seekable(self) -> bool:
        return True
