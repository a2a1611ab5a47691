"""Read the input of `explain`: files, archives, standard input or a pasted text."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import chain

from corotui.errors import FileError
from corotui.logs.formats import parse_line
from corotui.logs.layouts import FileRole, is_wanted, role_of
from corotui.logs.limits import InputLimitError
from corotui.logs.line_order import is_newest_first
from corotui.logs.model import GapKind, LogGap
from corotui.logs.parser import PROGRAMS
from corotui.logs.reader import LogReader
from corotui.logs.text_input import decode_line, read_chunks, split_lines
from corotui.logs.unpack import DAMAGE, FileWalk, OpenFile, UnreadableFile, describe_damage, walk_path

_SAMPLE = 1 << 16
_MAX_REVERSED = 32 << 20
"""The most bytes that are held in memory to reverse them. Of a longer log, each such part is reversed separately."""


class ExplainInput:
    """Yields the text of logs in blocks, oldest line first, and notes what is missing."""

    def __init__(self) -> None:
        self.gaps: list[LogGap] = []
        self._parts = 0

    @property
    def is_continuous(self) -> bool:
        """True if the text so far is one whole log, so that the absence of a line means something."""
        return self._parts <= 1 and not self.gaps

    def from_text(self, text: str) -> Iterator[bytes]:
        """Read a pasted text."""
        return self._read("the text", [text.encode("utf-8", "replace")], is_expected=True)

    def from_paths(self, paths: Sequence[str]) -> Iterator[bytes]:
        """Read files, directories and archives. Raises FileError if nothing can be read."""
        walk = FileWalk(is_wanted)
        for path in dict.fromkeys(paths):
            try:
                for item in walk_path(walk, path):
                    if isinstance(item, OpenFile):
                        yield from self._file(item)
                    elif isinstance(item, UnreadableFile):
                        self.gaps.append(LogGap(GapKind.UNREADABLE, f"{item.place.name}: {item.reason}"))
            except OSError as error:
                raise FileError(path, f"cannot be read: {error.strerror}") from error
            except InputLimitError as error:
                raise FileError(path, f"is not a log: it exceeds the limit of {error.limit}") from error
        if self.gaps and not self._parts:
            raise FileError(paths[0], f"no readable log was found. {self.gaps[0].detail}")

    def _file(self, file: OpenFile) -> Iterator[bytes]:
        place = file.place
        role = role_of(place.path)
        if role is FileRole.SECRET:
            self.gaps.append(LogGap(GapKind.UNREADABLE, f"{place.name}: it may be a secret key, and was not read"))
            return
        try:
            is_expected = place.is_named or role is FileRole.LOG
            yield from self._read(place.name, read_chunks(file.read), is_expected=is_expected)
        except DAMAGE as error:
            self.gaps.append(LogGap(GapKind.UNREADABLE, f"{place.name}: {describe_damage(error)}"))

    def _read(self, name: str, chunks: Iterable[bytes], *, is_expected: bool) -> Iterator[bytes]:
        reader = LogReader(chunks)
        blocks = (block.data for block in reader.blocks())
        start = b""
        while len(start) < _SAMPLE and (block := next(blocks, b"")):
            start += block
        sample = [line.parsed for line in split_lines(1, start[:_SAMPLE]) if line.parsed]
        if not is_expected and not any(line.program in PROGRAMS for line in sample):
            return
        self._parts += 1
        if is_newest_first(sample):
            yield from self._reversed(chain([start], blocks))
        else:
            yield from chain([start], blocks)
        if reader.has_cut_lines:
            self.gaps.append(LogGap(GapKind.CUT_LINES, name))

    def _reversed(self, blocks: Iterable[bytes]) -> Iterator[bytes]:
        held: list[bytes] = []
        size = 0
        for block in blocks:
            if size > _MAX_REVERSED:
                self._parts += 1
                yield from reversed(held)
                held = []
                size = 0
            held.append(_with_log_lines_reversed(block))
            size += len(block)
        yield from reversed(held)


def _with_log_lines_reversed(block: bytes) -> bytes:
    """Reverse the log lines. Other lines keep their place, because they may be the output of a status command."""
    lines = block.split(b"\n")
    places = [index for index, line in enumerate(lines) if parse_line(decode_line(line))]
    log_lines = [lines[index] for index in places]
    for index in places:
        lines[index] = log_lines.pop()
    return b"\n".join(lines)
