"""Keys: what a key is bound to, the last line of the screen that shows them, and the keys that the operator has chosen.

    # keys.toml: what the key on the left does is done by the one on the right
    "?" = "F1"
    [nodes]
    x = "D"

Keys outside of a table count everywhere, those in the table of a step only there. `?` lists what each key does.
"""

from __future__ import annotations

import tomllib
import unicodedata
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from corotui.console.render.layout import StyledLine

MAX_HINTS = 6  # keys in the last line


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


def with_own_keys(keys: Sequence[KeyBinding], keymap: Keymap, step: str) -> tuple[KeyBinding, ...]:
    """Returns the bindings with the keys that the operator has chosen. `step`: where they count."""
    return tuple(replace(key, own_key=keymap.shown(step, key.key)) for key in keys)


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

    chosen = list(map(hint, keys[:1]))
    last = list(map(hint, always))
    for key in keys[1:]:
        if fits([*chosen, hint(key), *last]) and key.label != keys[0].label:
            chosen.append(hint(key))
    chosen += last
    while len(chosen) > 1 and not fits(chosen):
        del chosen[-1]
    return chosen


EVERYWHERE = ""
"""Stands for the name of a step where keys count in all steps."""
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
MOVED = {
    "nodes": {"d": "X", "o": "w"},
    "software": {"m": "f", "v": "c", "b": "B"},
    "network": {"m": "f", "t": "a"},
    "configuration": {"d": "D", "w": "W"},
    "rollout": {"a": "c", "f": "F", "k": "K"},
    "review": {"k": "c", "K": "c"},
    "ring": {"r": "R", "g": "U", "n": "A"},
    EVERYWHERE: {"w": "ctrl+s"},
}
"""Step of keys.toml -> key of a former release -> the key that does the same now."""
_NAMES = {"/": "slash", "\\": "backslash", "@": "at", "-": "minus", "+": "plus", "_": "underscore", "esc": "escape"}


@dataclass(frozen=True, slots=True)
class Keymap:
    """The keys that the operator has chosen, by step."""

    keys: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    """Step, or `EVERYWHERE` -> built-in key -> the operator's key, as Textual names them."""
    fault: str = ""
    """What is wrong with the file, as a sentence; "" if nothing is. The built-in keys are used then."""

    def shown(self, step: str, key: str) -> str:
        """Returns the key to press for what a built-in key does."""
        return self.keys.get(step, {}).get(key, key)

    def meant(self, step: str, pressed: str) -> str:
        """Returns the built-in key that a pressed one stands for; "" if what it did has moved to another key."""
        keys = self.keys.get(step, {})
        for built_in, own in keys.items():
            if own == pressed:
                return built_in
        return "" if pressed in keys else pressed


def keymap_file(environ: Mapping[str, str]) -> Path:
    """Returns where the operator's keys are: corotui/keys.toml below XDG_CONFIG_HOME or ~/.config."""
    base = environ.get("XDG_CONFIG_HOME", "")
    return (Path(base) if base.startswith("/") else Path.home() / ".config") / "corotui" / "keys.toml"


def parse_key(text: str) -> str:
    """Returns a key as Textual names it, for one as people write it: "?", "^s", "Ctrl+S", "F8", "D"."""
    if len(text) == 1:
        if text.isalnum():
            return text
        return _NAMES.get(text) or unicodedata.name(text, "").lower().replace(" ", "_").replace("-", "_")
    lowered = text.lower()
    return f"ctrl+{lowered[1:]}" if lowered.startswith("^") else _NAMES.get(lowered, lowered)


def read_keymap(file: Path, steps: Mapping[str, str]) -> Keymap:
    """Reads the operator's keys. A file that is not there changes none. `steps`: names that a table may have, and the
    step that each means today."""
    try:
        document = tomllib.loads(file.read_text("utf-8"))
    except FileNotFoundError:
        return Keymap()
    except (OSError, ValueError) as error:
        return Keymap(fault=f"{file} is not used: {error}.")
    keys: dict[str, dict[str, str]] = {}
    for name, value in document.items():
        step, table = (name, value) if isinstance(value, dict) else (EVERYWHERE, {name: value})
        if step not in {EVERYWHERE, *steps}:
            return Keymap(fault=f"{file} is not used: there is no step {name!r}.")
        today = steps.get(step, step)
        own = keys.setdefault(today, {})
        for built_in, key in table.items():
            if not isinstance(key, str) or not key:
                return Keymap(fault=f'{file} is not used: {built_in} needs the name of a key, such as "F1".')
            pressed = parse_key(built_in)
            own[{**MOVED.get(today, {}), **MOVED.get(step, {})}.get(pressed, pressed)] = parse_key(key)
        if len(set(own.values())) < len(own):
            return Keymap(fault=f"{file} is not used: a key has two meanings{f' in {step}' if step else ''}.")
    return Keymap(keys)
