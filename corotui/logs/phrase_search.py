"""Find the lines that contain one of many phrases, at a fraction of the cost of testing each line."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator

_BY_FREQUENCY = b" 0123456789:.-[]/=estronidacmlupfhgbyvkwx"
"""The most frequent bytes of a system log, in descending order."""
_MIN_SUFFIX = 5


class PhraseSearch:
    """A search for literal, case-sensitive phrases.

    `re` skips quickly over bytes with which no alternative begins. The search therefore looks for the end of each
    phrase, from its rarest byte on, and then tests only those lines for the whole phrases.
    """

    def __init__(self, phrases: Iterable[str]) -> None:
        encoded = {phrase.encode() for phrase in phrases}
        self._phrases = re.compile(_alternatives(encoded))
        self._suffixes = re.compile(_alternatives(set(map(_rare_suffix, encoded))))

    def is_in(self, line: bytes) -> bool:
        """True if the line contains a phrase."""
        return self._phrases.search(line) is not None

    def line_starts(self, data: bytes) -> Iterator[int]:
        """Yield the position of each line that contains a phrase. `data` must end with a line feed."""
        end = 0
        while match := self._suffixes.search(data, end):
            start = data.rfind(b"\n", 0, match.start()) + 1
            end = data.find(b"\n", match.start()) + 1
            if self._phrases.search(data, start, end):
                yield start


def _rare_suffix(phrase: bytes) -> bytes:
    starts = range(max(1, len(phrase) - _MIN_SUFFIX + 1))
    return phrase[max(starts, key=lambda start: _rarity(phrase[start])) :]


def _rarity(byte: int) -> int:
    return _BY_FREQUENCY.index(byte) if byte in _BY_FREQUENCY else len(_BY_FREQUENCY)


def _alternatives(phrases: set[bytes]) -> bytes:
    """Return a pattern in the form of a prefix tree, so that `re` compares a common beginning only once."""
    if b"" in phrases:
        return b""
    if len(phrases) == 1:
        return re.escape(next(iter(phrases)))
    by_first = defaultdict(set)
    for phrase in phrases:
        by_first[phrase[:1]].add(phrase[1:])
    branches = [re.escape(first) + _alternatives(rests) for first, rests in sorted(by_first.items())]
    return branches[0] if len(branches) == 1 else b"(?:%s)" % (b"|".join(branches) or b"(?!)")
