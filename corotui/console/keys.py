"""Key bindings, how keys are written, and the map from pressed keys to default keys. `keymap/` reads keys.toml."""

from __future__ import annotations

import unicodedata
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import IntEnum, auto

from corotui.console.render.layout import StyledLine

MAX_HINTS = 6  # keys in the last line
NO_KEY = "none"
"""Takes the place of the key of an action that has none."""
_NOTICES_AT_START = 2  # what fits in the message bar at 80x24


@dataclass(frozen=True, slots=True)
class KeyBinding:
    """A key, what it does, and what the console says about it."""

    key: str
    """The key as Textual names it: "ctrl+s", "question_mark"."""
    label: str
    """What happens, in a word or two, for the last line of the screen."""
    action: Callable[[], object]
    """Called when the key is pressed, unless it is disabled."""
    help: str = ""
    """More about it, for the help; "" if `LETTERS` or the label says it all."""
    disabled_reason: str = ""
    """Why the key does nothing now; "" if it works. Shown when the key is pressed."""
    own_key: str = ""
    """The key that the operator has chosen in its place; "" for none."""

    @property
    def shown_key(self) -> str:
        """The key to press."""
        return self.own_key or self.key


def do_nothing() -> None:
    """The action of a key that is disabled because there is nothing it could act on."""


def with_own_keys(keys: Sequence[KeyBinding], chosen: Mapping[str, str]) -> tuple[KeyBinding, ...]:
    """Return the bindings with the operator's keys. `chosen` maps default keys to those keys."""
    return tuple(replace(key, own_key=chosen.get(key.key, "")) for key in keys)


def default_key(pressed: str, chosen: Mapping[str, str]) -> str:
    """Return the default key that a pressed key stands for, or "" if its action has moved to another key."""
    for default, own in chosen.items():
        if own == pressed:
            return default
    return "" if pressed in chosen else pressed


_KEY_NAMES = {
    "enter": "↵",
    "escape": "Esc",
    "question_mark": "?",
    "colon": ":",
    "slash": "/",
    "less_than_sign": "<",
    "greater_than_sign": ">",
    "space": "Space",
    "tab": "Tab",
    "left": "←",
    "right": "→",
    "up": "↑",
    "down": "↓",
}


def display_key(key: str, *, ascii: bool) -> str:
    """Returns how a key is written on the screen: "↵", "Esc", "^s", "F8", "p"."""
    if key.startswith("ctrl+"):
        return f"^{key[5:]}"
    if (ascii and key in ("enter", "left", "right", "up", "down")) or key[1:].isdigit():
        return key.capitalize()
    return _KEY_NAMES.get(key, key)


def choose_hints(
    keys: Sequence[KeyBinding], always: Sequence[KeyBinding], width: int, *, ascii: bool
) -> list[tuple[str, StyledLine]]:
    """Returns keys for the last line, each with its text: the first of `keys`, others of `keys`, then all of `always`.

    At most `MAX_HINTS` keys that fit into `width` cells. A key with the label of the first one is left out.
    """

    def hint(key: KeyBinding) -> tuple[str, StyledLine]:
        return key.key, StyledLine((display_key(key.shown_key, ascii=ascii), "key"), f" {key.label}")

    def fits(hints: Sequence[tuple[str, StyledLine]]) -> bool:
        return len(hints) <= MAX_HINTS and sum(text.width + 3 for _, text in hints) <= width + 2

    keys = [key for key in keys if key.shown_key != NO_KEY]
    chosen = list(map(hint, keys[:1]))
    last = [hint(key) for key in always if key.shown_key != NO_KEY]
    for key in keys[1:]:
        if fits([*chosen, hint(key), *last]) and key.label != keys[0].label:
            chosen.append(hint(key))
    chosen += last
    while len(chosen) > 1 and not fits(chosen):
        del chosen[-1]
    return chosen


LETTERS = {
    "a": "add",
    "b": "bring the file before back",
    "c": "choose another one",
    "d": "ask the doctor",
    "e": "change",
    "f": "fix",
    "g": "get the file of the nodes",
    "o": "show or hide more: logs, what is fine",
    "p": "probe",
    "r": "ask the nodes again",
    "s": "stop corosync",
    "t": "start corosync",
    "u": "undo",
    "v": "add or remove the vote of a quorum device",
    "w": "go on without a node",
    "x": "remove, drop",
    "A": "make another authkey",
    "B": "build here",
    "D": "show the difference to the nodes",
    "F": "forget an interrupted rollout",
    "K": "keep or undo a change that fails",
    "P": "install Pacemaker as well, or not",
    "R": "restart corosync",
    "U": "upgrade corosync",
    "W": "write the text anew from the links",
    "X": "remove what is dead for ever",
}
"""What a letter means in every step. The help says it where a pane has nothing to add."""
_NAMES = {"/": "slash", "\\": "backslash", "@": "at", "-": "minus", "+": "plus", "_": "underscore", "esc": "escape"}


class NoticeKind(IntEnum):
    """Why the operator should look at keys.toml, the most urgent reason first."""

    INVALID_FILE = auto()
    DISRUPTIVE = auto()
    """An entry with more than one possible meaning was bound to an action that changes nodes."""
    AMBIGUOUS = auto()
    CONFLICT = auto()
    IGNORED = auto()


@dataclass(frozen=True, slots=True)
class KeyNotice:
    """A message about how keys.toml was read."""

    kind: NoticeKind
    text: str


@dataclass(frozen=True, slots=True)
class Keymap:
    """The keys that the operator has chosen, as Textual names them."""

    screen_keys: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    """Screen -> default key -> the operator's key, for the keys that the screen handles itself."""
    global_keys: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    """The same for the keys that the main screen handles in every step."""
    notices: tuple[KeyNotice, ...] = ()
    """The most urgent first."""

    @property
    def start_message(self) -> str:
        """The notices to show when the console starts, or "" if there are none."""
        if not self.notices:
            return ""
        if self.notices[0].kind is NoticeKind.INVALID_FILE:
            return self.notices[0].text
        heading = "keys.toml:"
        if len(self.notices) > _NOTICES_AT_START:
            heading = f"keys.toml ({_NOTICES_AT_START} of {len(self.notices)} notices, all are in the help):"
        return " ".join([heading, *(notice.text for notice in self.notices[:_NOTICES_AT_START])])


def parse_key(text: str) -> str:
    """Returns a key as Textual names it, for one as people write it: "?", "^s", "Ctrl+S", "F8", "D"."""
    if len(text) == 1:
        if text.isalnum():
            return text
        return _NAMES.get(text) or unicodedata.name(text, "").lower().replace(" ", "_").replace("-", "_")
    lowered = text.lower()
    return f"ctrl+{lowered[1:]}" if lowered.startswith("^") else _NAMES.get(lowered, lowered)
