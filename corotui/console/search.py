"""Fuzzy search over commands, nodes and other entries, for the command line and the palette."""

from collections.abc import Callable, Sequence

from corotui.classes import dataclass

_MAX_ABBREVIATED = 40  # longer texts are not matched by abbreviation


@dataclass(frozen=True, slots=True)
class Entry:
    """A command, node or other item that the operator can search for and run."""

    text: str
    """The text that is searched and shown."""
    kind: str
    """A word or two beside the text, such as "command" or "node"."""
    run: Callable[[], object]
    """The function to call when the operator chooses this search result."""
    short_name: str = ""
    """Another text whose start matches as well as that of `text`, such as "token" for "totem.token"."""


def search(entries: Sequence[Entry], typed: str) -> list[Entry]:
    """Return the matching entries, best first: exact match, prefix, word prefix, substring, abbreviation.

    Textual's `Matcher` tries every placement of the letters, which takes 0.1 s for the sentence of one finding.
    """
    wanted = " ".join(typed.split()).casefold()
    ranked = []
    for number, entry in enumerate(entries):
        is_short = bool(wanted) and entry.short_name.casefold().startswith(wanted)
        rank = _rank(entry.short_name if is_short else entry.text, wanted)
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
