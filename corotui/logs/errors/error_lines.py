"""Collect the lines of a log that may report an error, in bounded memory. No message needs to be known."""

from collections import deque
from collections.abc import Iterator
from dataclasses import field
from itertools import compress
from typing import NamedTuple

from corotui.classes import dataclass
from corotui.logs.formats import MAX_LINE, split_message
from corotui.logs.phrase_search import PhraseSearch, shaped_lines
from corotui.logs.text_input import decode_line
from corotui.patterns import regex

_WORDS = PhraseSearch(
    (
        *("err", "fail", "warn", "crit", "fatal", "emerg", "alert", "panic", "not ", "n't", " no ", "unable", "denied"),
        *("invalid", "refus", "reject", "timed out", "timeout", "missing", "unknown ", "unrecog", "unexpected", "busy"),
        *("exit", "kill", "in use", "corrupt", "exception", "expired", "mismatch", "illegal", "malformed", "incompat"),
        *("insuffic", "exceed", "must ", "bad ", "wrong", "abort", "masked", "read-only", "too ", "of memory", "segf"),
        *("unreachable", "blocked", "output [", "differ", "unsupported", "conflict", "duplicate", "brain", "stale"),
        *("already ", "unhandled", "incorrect", "truncated", "inconsistent", "giving up", "disconnecting from"),
        *("is unset", "deprecated", "out of range"),
    )
)
"""A quick test, on lower-case text, for the lines that `gravity` can rate."""
_CLUSTER_TROUBLE = regex(
    rb"(?i)error|crit: |fail-count|timed out|not (?:running|installed|configured)|exit(?:ed|ing with)|output \["
)
_FULLY_SEARCHED = 12 << 20  # bytes of each file
_MAX_PENDING = 13 << 20
MAX_EXCERPT = 400  # lines
_MAX_SEEN = 20_000
_MAX_SHAPES = 5000
_MAX_PER_PROGRAM = 400
_FIRST_KEPT = 5
_LAST_KEPT = 60
_LINES_BEFORE = 2
_MAX_BEFORE = 300  # bytes of each; with _MAX_SHAPES, they take at most 15 MB
_MAX_KEPT_BYTES = 32 << 20


class ErrorLine(NamedTuple):
    """A line that may report an error."""

    position: int
    source: str
    text: str
    is_picked: bool
    """True if its file is so short that a person has probably selected the lines."""
    weight: int = 1
    """The number of similar lines for which it stands."""
    before: tuple[str, ...] = ()
    """The lines directly before it. They are kept only for the first occurrences of a message."""


@dataclass(slots=True)
class _File:
    name: str
    size: int = 0
    line_count: int = 0


@dataclass(slots=True)
class _Occurrences:
    count: int = 0
    first: list[tuple[int, _File, bytes]] = field(default_factory=list)
    before: dict[int, list[bytes]] = field(default_factory=dict)
    """The preceding lines of those in `first`, by position."""
    last: deque[tuple[int, _File, bytes]] = field(default_factory=lambda: deque(maxlen=_LAST_KEPT))


class ErrorCollector:
    """Keeps the first and last occurrences of each message that has a word of an error."""

    def __init__(self, *, are_picked: bool = True) -> None:
        """Unset `are_picked` if a tool has collected the files, so that a short one is not a person's selection."""
        self._longest_picked = MAX_EXCERPT if are_picked else 0
        self._file = _File("")
        self._position = 0
        self._skipped = b""
        self._pending: list[tuple[_File, bytes]] = []
        """The search is deferred, because many answers need no errors."""
        self._pending_bytes = 0
        self._harmless: set[bytes] = set()
        self._kept: dict[bytes, _Occurrences] = {}
        self._kept_bytes = 0
        self._by_program: dict[str, deque[bytes]] = {}

    def feed(self, source: str, block: bytes, cluster_lines: bytes) -> None:
        """Add a block of a file. `cluster_lines` are those of its lines that the caller has recognized.

        Far into a large file, only the blocks in which the cluster has trouble are searched, and the block before each.
        """
        if source != self._file.name:
            self._file = _File(source)
            self._skipped = b""
        self._file.size += len(block)
        if self._file.size > _FULLY_SEARCHED and not _CLUSTER_TROUBLE.search(cluster_lines):
            self._skipped = block
            return
        for data in filter(None, (self._skipped, block)):
            self._pending.append((self._file, data))
            self._pending_bytes += len(data)
        self._skipped = b""
        if self._pending_bytes > _MAX_PENDING:
            self._search_pending()

    @property
    def is_excerpt(self) -> bool:
        """True if the whole input is so short that a person has probably selected the lines."""
        return self._position + sum(block.count(b"\n") for _, block in self._pending) <= MAX_EXCERPT

    def lines(self) -> Iterator[ErrorLine]:
        """Yield the lines that were kept, in no particular order."""
        self._search_pending()
        for occurrences in self._kept.values():
            kept = (*occurrences.first, *occurrences.last)
            weight = 1 + occurrences.count - len(kept)
            for position, file, line in kept:
                is_picked = file.line_count <= self._longest_picked
                before = tuple(map(decode_line, occurrences.before.get(position, ())))
                yield ErrorLine(position, file.name, decode_line(line), is_picked, weight, before)
                weight = 1

    def _search_pending(self) -> None:
        for file, block in self._pending:
            self._search(file, block)
        self._pending.clear()
        self._pending_bytes = 0

    def _search(self, file: _File, block: bytes) -> None:
        lines, shapes, last = shaped_lines(block)
        if len(self._harmless) > _MAX_SEEN:
            self._harmless.clear()
        new = sorted(last.keys() - self._harmless - self._kept.keys(), key=last.__getitem__)
        examples = [lines[last[shape]][:MAX_LINE].lower() for shape in new]
        selected = _WORDS.select(examples)
        for shape, example in zip(new, examples, strict=True):
            if example in selected:
                self._add_shape(shape, lines[last[shape]])
            elif len(shape) <= MAX_LINE:
                self._harmless.add(shape)
        for index in compress(range(len(shapes)), map(self._kept.__contains__, shapes)):
            occurrences = self._kept[shapes[index]]
            occurrences.count += 1
            kept = occurrences.first if occurrences.count <= _FIRST_KEPT else occurrences.last
            line = lines[index][:MAX_LINE]
            self._kept_bytes += len(line)
            if len(kept) == _LAST_KEPT:
                self._kept_bytes -= len(kept[0][2])
            kept.append((self._position + index, file, line))
            if kept is occurrences.first:
                before = [earlier[:_MAX_BEFORE] for earlier in lines[max(0, index - _LINES_BEFORE) : index]]
                occurrences.before[self._position + index] = before
        while len(self._kept) > _MAX_SHAPES or self._kept_bytes > _MAX_KEPT_BYTES:
            self._drop_oldest(max(self._by_program.values(), key=len))
        self._position += len(lines)
        file.line_count += len(lines)

    def _add_shape(self, shape: bytes, line: bytes) -> None:
        """A program with ever new messages, such as sshd under a scan, displaces only its own."""
        program = split_message(decode_line(line[:MAX_LINE])).program
        if program not in self._by_program and len(self._by_program) >= _MAX_PER_PROGRAM:
            program = ""
        shapes = self._by_program.setdefault(program, deque())
        shapes.append(shape)
        self._kept[shape] = _Occurrences()
        self._kept_bytes += len(shape)
        if len(shapes) > _MAX_PER_PROGRAM:
            self._drop_oldest(shapes)

    def _drop_oldest(self, shapes: deque[bytes]) -> None:
        shape = shapes.popleft()
        dropped = self._kept.pop(shape)
        self._kept_bytes -= len(shape) + sum(len(line) for _, _, line in (*dropped.first, *dropped.last))
