"""Samples of text that a terminal would interpret, hide or reorder, and a check for such characters in output."""

import unicodedata
from collections.abc import Mapping
from dataclasses import fields, is_dataclass, replace
from enum import Enum
from typing import Any

from hypothesis import strategies as st

ESCAPES = (
    "\x1b]0;owned\x07",  # OSC: window title
    "\x1b]52;c;cm0gLXJmIC8=\x1b\\",  # OSC 52: the clipboard
    "\x1b[2J\x1b[H\x1b[?1049h",  # CSI: clear, home, alternate screen
    "\x1bPq#0;1;1\x1b\\",  # DCS: sixel
    "\x1bc",  # RIS: reset
    "\x9b31m\x9d0;owned\x9c\x90q\x9c",  # the 8-bit forms
    "\x00\x07\x08\x0b\x0c\x0e\x0f\x7f\x85",
)
INVISIBLE = (
    "\u202eexe.gnp\u202c",  # bidi overrides and isolates
    "\u2066\u2067\u2068\u2069\u061c\u200e\u200f",
    "a\u200b\u200c\u200d\u2060\ufeff\u00ad\u034f\u180eb",  # zero-width characters
    "\U000e0001\U000e0041\U000e007f",  # tags
    "\ufe0f\U000e0100",  # variation selectors
    "e\u0301\u0308\u20dd\u0489",  # combining marks
    "\ue000\U000f0000\U0010ffff\u0378",  # private use, unassigned
    "\u2028\u2029\u00a0\u2003\u3000\u3164\u2800",  # separators and spaces
    "\udcff\ud800",  # lone surrogates
)
LOOKALIKES = ("n\u043ede1", "\u0430\u0441\u0435", "\uff4e\uff4f", "node\u20101", "\U0001d5ba")
HOSTILE = "".join((*ESCAPES, *INVISIBLE))
"""All escape sequences and invisible characters in one string."""

hostile_text = st.one_of(
    st.text(),
    st.text(st.characters(codec=None, categories=("Cc", "Cf", "Cs", "Co", "Cn", "Zl", "Zp", "Zs", "Mn", "Me", "Mc"))),
    st.lists(
        st.sampled_from([*ESCAPES, *INVISIBLE, *LOOKALIKES, "\n", "\r\n", "\t", " ", "text", "日本", "é", "8", "."]),
        max_size=20,
    ).map("".join),
)


def raw_characters(text: str, allowed: str = "\n") -> list[str]:
    """Return the Unicode names (or code points) of the characters in `text` that must not reach a terminal."""
    return [
        unicodedata.name(char, f"U+{ord(char):04X}")
        for char in text
        if char not in allowed and (unicodedata.category(char)[0] in "CM" or unicodedata.category(char) in ("Zl", "Zp"))
    ]


def plant(value: object, *, keep: frozenset[str] = frozenset()) -> Any:  # Any: the type of `value`
    """Return a copy with hostile text appended to every string, recursively. Fields named in `keep` are skipped."""
    if isinstance(value, Enum):
        return value
    if isinstance(value, str):
        return value + HOSTILE
    if isinstance(value, Mapping):
        return {plant(key, keep=keep): plant(item, keep=keep) for key, item in value.items()}
    if isinstance(value, (tuple, list, frozenset, set)):
        planted = [plant(item, keep=keep) for item in value]
        return type(value)(*planted) if hasattr(value, "_fields") else type(value)(planted)
    if is_dataclass(value) and not isinstance(value, type):
        given = {item.name: getattr(value, item.name) for item in fields(value) if item.init and item.name not in keep}
        return replace(value, **{name: plant(item, keep=keep) for name, item in given.items()})
    return value
