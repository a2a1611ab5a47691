"""Fuzzy search over commands, nodes and other entries, for the command line and the palette."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass

_MAX_ABBREVIATED = 40  # characters of a text that is also found by some of its letters


@dataclass(frozen=True, slots=True)
class Entry:
    """Something that can be done or looked at."""

    text: str
    """What is searched and shown: a command, a node, an option, what a finding says."""
    kind: str
    """ "command", "node", "finding", "option" or "word"; "cluster" in the list of clusters."""
    run: Callable[[], object]
    """Does it."""


def search(entries: Sequence[Entry], typed: str) -> list[Entry]:
    """Returns the entries that match, the best first: same text, its beginning, a word's, any part, some letters."""
    wanted = " ".join(typed.split()).casefold()
    ranked = []
    for number, entry in enumerate(entries):
        rank = _rank(entry.text, wanted)
        if rank is not None:
            ranked.append((rank, number))
    return [entries[number] for _, number in sorted(ranked)]


def _rank(text: str, wanted: str) -> int | None:
    text = text.casefold()
    if text == wanted:
        return 0
    place = text.find(wanted)
    if place == 0:
        return 1
    if place > 0:
        return 3 if text[place - 1].isalnum() else 2
    letters = iter(text)
    return 4 if len(text) <= _MAX_ABBREVIATED and all(letter in letters for letter in wanted) else None
