"""Find the lines that contain one of many phrases, at a fraction of the cost of testing each line.

A large log repeats a few thousand sentences with other numbers. The shape of a line is the line without hexadecimal
digits, and each distinct shape needs to be searched only once.
"""

import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator
from functools import cached_property
from itertools import accumulate, compress

_DIGITS = b"0123456789abcdef"
_BY_FREQUENCY = b" 0123456789:.-[]/=estronidacmlupfhgbyvkwxT+_"
"""The most frequent bytes of a system log, in descending order."""
_SMALL_INPUT = 1 << 16
"""Up to this many bytes, searching for each phrase takes less time than compiling the pattern."""


def shape_of(text: bytes) -> bytes:
    """Return the text without hexadecimal digits."""
    return text.translate(None, _DIGITS)


def shaped_lines(data: bytes) -> tuple[list[bytes], list[bytes], dict[bytes, int]]:
    """Return the lines of a block, their shapes, and the index of the last line of each shape."""
    lines = data.split(b"\n")
    shapes = shape_of(data).split(b"\n")
    if not lines[-1]:
        del lines[-1], shapes[-1]
    return lines, shapes, dict(zip(shapes, range(len(shapes)), strict=True))


class PhraseSearch:
    """A search for literal, case-sensitive phrases."""

    def __init__(self, phrases: Iterable[str]) -> None:
        self._phrases = {phrase.encode() for phrase in phrases}
        self._selected_bytes = 0

    @cached_property
    def _in_line(self) -> re.Pattern[bytes]:
        return _compile(self._phrases)

    @cached_property
    def _in_shape(self) -> re.Pattern[bytes]:
        return _compile(set(map(shape_of, self._phrases)))

    def select(self, lines: Collection[bytes]) -> set[bytes]:
        """Return those of the lines that contain a phrase."""
        self._selected_bytes += sum(map(len, lines))
        if self._selected_bytes > _SMALL_INPUT:
            return set(filter(self._in_line.search, lines))
        text = b"\n".join(lines)
        present = [phrase for phrase in self._phrases if phrase in text]
        return {line for line in lines if any(phrase in line for phrase in present)}

    def line_starts(self, data: bytes) -> Iterator[int]:
        """Yield the position of each line that contains a phrase. `data` must end with a line feed."""
        shapes = shape_of(data).split(b"\n")[:-1]
        candidates = set(filter(self._in_shape.search, set(shapes)))
        if not candidates:
            return
        lines = data.split(b"\n")
        lengths = list(accumulate(map(len, lines), initial=0))
        for index in compress(range(len(shapes)), map(candidates.__contains__, shapes)):
            if self._in_line.search(lines[index]):
                yield lengths[index] + index


def _compile(phrases: set[bytes]) -> re.Pattern[bytes]:
    """Return a pattern that finds any of the phrases.

    `re` skips quickly over bytes with which no alternative begins. Each alternative therefore begins at the rarest byte
    of its phrase, and then looks behind for the whole phrase.
    """
    if b"" in phrases:
        return re.compile(b"")
    by_first = defaultdict(list)
    for phrase in sorted(phrases):
        start = max(range(len(phrase)), key=[_rarity(byte) for byte in phrase].__getitem__)
        behind = b"(?<=%s)" % re.escape(phrase) if start else b""
        by_first[phrase[start : start + 1]].append(re.escape(phrase[start + 1 :]) + behind)
    frequent_first = sorted(by_first, key=lambda first: _rarity(first[0]))
    branches = (b"%s(?:%s)" % (re.escape(first), b"|".join(by_first[first])) for first in frequent_first)
    return re.compile(b"|".join(branches) or b"(?!)")


def _rarity(byte: int) -> int:
    return _BY_FREQUENCY.index(byte) if byte in _BY_FREQUENCY else len(_BY_FREQUENCY)
