"""The encodings in which a secret could leak, and a search for all of them."""

import base64
import json
import shlex
import sys
from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from functools import cached_property
from urllib.parse import quote_from_bytes, quote_plus

PIECE = 16
"""The size in bytes of the pieces to search for. A leak of any piece counts as a leak of the secret."""
_WORD = 8  # bytes compared at a time


@dataclass(frozen=True)
class Secret:
    """A planted secret."""

    name: str
    value: bytes
    """At least PIECE bytes."""

    @cached_property
    def needles(self) -> tuple[tuple[str, bytes], ...]:
        """The (form, bytes to search for) pairs for every piece of the secret in every encoding."""
        found: dict[tuple[str, bytes], None] = {}
        for piece in pieces(self.value):
            for form, needle in forms(piece):
                found[form, needle] = None
        return tuple(found)


@dataclass(frozen=True, slots=True)
class Hit:
    """A secret that was found."""

    secret: str
    """Name of the secret."""
    form: str
    """The encoding in which it was found."""
    where: str


def pieces(value: bytes) -> Iterator[bytes]:
    """Yield consecutive pieces of a secret, including a piece that covers its end."""
    yield from (value[start : start + PIECE] for start in range(0, len(value) - PIECE + 1, PIECE))
    if len(value) % PIECE:
        yield value[-PIECE:]


def forms(piece: bytes) -> Iterator[tuple[str, bytes]]:
    """Yield a piece in every encoding, as it would appear in the middle of a longer encoded text."""
    yield "raw", piece
    yield "hex", piece.hex().encode()
    yield "hex upper", piece.hex().upper().encode()
    for separator in (" ", ":"):
        yield "hex", piece.hex(separator).encode()
    yield from (("base64", needle) for needle in _base64(piece))
    yield "url", quote_from_bytes(piece, safe="").encode()
    yield "url", quote_from_bytes(piece).encode()
    yield "url", quote_plus(piece).encode()
    yield "repr", repr(piece)[2:-1].encode()
    for text in _texts(piece):
        yield "raw", text.encode("utf-8", "surrogatepass")
        yield "json", json.dumps(text)[1:-1].encode()
        yield "json", json.dumps(text, ensure_ascii=False)[1:-1].encode("utf-8", "surrogatepass")
        yield "repr", repr(text)[1:-1].encode("utf-8", "surrogatepass")
        yield "repr", ascii(text)[1:-1].encode()
        yield "utf-16", text.encode("utf-16-le", "surrogatepass")
        yield "utf-16", text.encode("utf-16-be", "surrogatepass")
        yield "shell", shlex.quote(text).strip("'").encode("utf-8", "surrogatepass")


def _texts(piece: bytes) -> Iterator[str]:
    yield piece.decode("latin-1")
    for errors in ("replace", "backslashreplace", "surrogateescape"):
        yield piece.decode("utf-8", errors)


def _base64(piece: bytes) -> Iterator[bytes]:
    """Yield the base64 characters that depend only on the piece, for each of its three possible alignments."""
    for before in range(3):
        encoded = base64.b64encode(bytes(before) + piece)
        first = -(-before * 8 // 6)
        last = (before + len(piece)) * 8 // 6
        yield encoded[first:last]
        yield encoded[first:last].replace(b"+", b"-").replace(b"/", b"_")


class Needles:
    """An index of the encoded pieces of several secrets, for searching large amounts of data.

    A needle has at least 15 bytes, so any occurrence contains an aligned 8-byte word of the data. One pass over these
    words finds the few needles that need a full search. This scans 14 MB/s of random bytes or 36 MB/s of text, compared
    with 1.3 MB/s for a separate search per needle.
    """

    def __init__(self, secrets: Iterable[Secret]) -> None:
        self._by_word: dict[int, set[tuple[str, str, bytes]]] = defaultdict(set)
        for secret in secrets:
            for form, needle in secret.needles:
                if len(needle) < 2 * _WORD - 1:
                    raise ValueError(f"{secret.name} as {form} has a piece of {len(needle)} bytes")
                for start in range(len(needle) - _WORD + 1):
                    word = int.from_bytes(needle[start : start + _WORD], sys.byteorder)
                    self._by_word[word].add((secret.name, form, needle))

    def search(self, data: bytes, where: str) -> list[Hit]:
        """Return one hit for each secret and encoding in the data. `where` is copied to the hits."""
        hits: dict[Hit, None] = dict.fromkeys(self._search(data, where))
        if b"\n" in data or b"\r" in data:
            # base64, hex dumps and narrow screens are wrapped
            hits |= dict.fromkeys(self._search(data.translate(None, b"\r\n"), where))
        return list(hits)

    def _search(self, data: bytes, where: str) -> Iterator[Hit]:
        words = memoryview(data)[: len(data) // _WORD * _WORD].cast("Q")
        candidates = {entry for word in self._by_word.keys() & words for entry in self._by_word[word]}
        for secret, form, needle in sorted(candidates):
            if needle in data:
                yield Hit(secret, form, where)


def search(data: bytes, secrets: Iterable[Secret], where: str) -> list[Hit]:
    """Return one hit for each secret and encoding in the data. For repeated searches, reuse a `Needles`."""
    return Needles(secrets).search(data, where)
