"""Key bindings, the display names of keys, and the map from pressed keys to default keys. `keymap/` reads keys.toml."""

import unicodedata
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from enum import Enum, IntEnum, auto

from corotui.classes import dataclass
from corotui.views.layout import StyledLine

MAX_HINTS = 7  # keys in the footer
NO_KEY = "none"
"""The placeholder for an action that has no key."""
_NOTICES_AT_START = 2  # what fits in the message bar at 80x24


class KeyScope(Enum):
    """What a key acts on, which decides its place in the action menu."""

    SELECTION = auto()
    OTHER_SELECTION = auto()
    """Another kind of item than the selected one. The menu omits the key."""
    CLUSTER = auto()
    SCREEN = auto()


def selection_scope(*, applies: bool) -> KeyScope:
    """Return the scope of a key that acts on only some kinds of item."""
    return KeyScope.SELECTION if applies else KeyScope.OTHER_SELECTION


@dataclass(frozen=True, slots=True)
class KeyBinding:
    """A keyboard key with the action that it runs and the descriptions shown in the footer and help."""

    key: str
    """The name that Textual uses for the keyboard key, such as "ctrl+s" or "question_mark"."""
    label: str
    """One or two words that describe the key's action in the footer."""
    action: Callable[[], object]
    """The function to call when the key is pressed, unless the key is disabled."""
    help: str = ""
    """A longer description of the key's action for the help. If empty, the help uses `LETTERS` or the label."""
    disabled_reason: str = ""
    """The message shown when the key is pressed while disabled. Empty if the key is enabled."""
    own_key: str = ""
    """The replacement key from keys.toml, or "" if there is none."""
    scope: KeyScope = KeyScope.SCREEN
    is_suggested: bool = False
    """True if the footer shows the key although it acts on the whole cluster."""

    @property
    def shown_key(self) -> str:
        """The key to show in the footer and help: the operator's key from keys.toml, or else the default key."""
        return self.own_key or self.key


def do_nothing() -> None:
    """Do nothing. Used as the action of a disabled key."""


def with_own_keys(keys: Sequence[KeyBinding], chosen: Mapping[str, str]) -> tuple[KeyBinding, ...]:
    """Return the bindings with the keys from keys.toml applied. `chosen` maps each default key to its replacement."""
    return tuple(replace(key, own_key=chosen.get(key.key, "")) for key in keys)


def changed_keys(chosen: Mapping[str, str]) -> dict[str, str]:
    """Return what a sentence names in place of each default key that keys.toml has moved or taken for another action.

    An action without a key is still in the list of actions.
    """
    changed = {}
    for default, own in (dict.fromkeys(chosen.values(), NO_KEY) | dict(chosen)).items():
        changed[display_key(default, ascii=True)] = '"." (actions)' if own == NO_KEY else display_key(own, ascii=True)
    return changed


def default_key(pressed: str, chosen: Mapping[str, str]) -> str:
    """Return the default key that corresponds to a pressed key.

    Return "" if keys.toml has moved the pressed key's action to another key.
    """
    for default, own in chosen.items():
        if own == pressed:
            return default
    return "" if pressed in chosen else pressed


_KEY_NAMES = {
    "enter": "↵",
    "escape": "Esc",
    "question_mark": "?",
    "exclamation_mark": "!",
    "colon": ":",
    "full_stop": ".",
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
    """Return the display name of a key, such as "↵", "Esc", "^s", "F8" or "p"."""
    if key.startswith("ctrl+"):
        return f"^{key[5:]}"
    if (ascii and key in ("enter", "left", "right", "up", "down")) or key[1:].isdigit():
        return key.capitalize()
    return _KEY_NAMES.get(key, key)


def choose_hints(
    keys: Sequence[KeyBinding], always: Sequence[KeyBinding], width: int, *, ascii: bool
) -> list[tuple[str, StyledLine]]:
    """Return (key, text) pairs for the footer: as many of `keys` as fit, followed by `always`.

    At most `MAX_HINTS` keys that fit into `width` cells are returned. A key with the same label as the first is
    skipped.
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
    "b": "roll back to the previous configuration",
    "c": "choose another value",
    "d": "run the doctor",
    "e": "edit",
    "f": "fix",
    "g": "import corosync.conf from the nodes",
    "m": "move a service",
    "o": "show or hide logs or passed checks",
    "p": "probe",
    "r": "query the nodes again",
    "s": "stop corosync",
    "t": "start corosync",
    "u": "undo",
    "v": "add or remove a quorum device",
    "w": "continue without a node",
    "x": "remove or discard",
    "z": "acknowledge the faults that are over",
    "A": "replace the authkey",
    "B": "build on the selected node",
    "C": "clean up failures",
    "D": "compare with the nodes",
    "E": "export a report",
    "F": "close an interrupted rollout",
    "H": "add or change the check of a service",
    "K": "keep or roll back a failed change",
    "M": "start or end maintenance mode",
    "O": "reboot nodes",
    "P": "choose whether to install Pacemaker too",
    "R": "restart corosync",
    "S": "start or end standby",
    "T": "test the failover",
    "U": "upgrade corosync",
    "W": "regenerate the text from the links",
    "X": "remove a node that is permanently down",
    "Z": "switch fencing off for a trial",
}
"""The meaning that each letter key has in every step. The help shows this text if a binding has no description."""
_NAMES = {"/": "slash", "\\": "backslash", "@": "at", "-": "minus", "+": "plus", "_": "underscore", "esc": "escape"}


class NoticeKind(IntEnum):
    """The kind of problem found in keys.toml, most urgent first."""

    INVALID_FILE = auto()
    CONFLICT = auto()
    IGNORED = auto()


@dataclass(frozen=True, slots=True)
class KeyNotice:
    """A message about how keys.toml was read."""

    kind: NoticeKind
    text: str


@dataclass(frozen=True, slots=True)
class Keymap:
    """The key bindings that the operator has chosen in keys.toml, using Textual's key names."""

    screen_keys: Mapping[str, Mapping[str, str]] = frozendict()
    """The replacement for each default key, by screen, for actions that the screen handles itself."""
    global_keys: Mapping[str, Mapping[str, str]] = frozendict()
    """The replacement for each default key, by screen, for actions that the main screen handles in every step."""
    notices: tuple[KeyNotice, ...] = ()
    """The messages about problems in keys.toml, most urgent first."""

    @property
    def start_message(self) -> str:
        """The notices about keys.toml to show when the console starts, or "" if there are none."""
        if not self.notices:
            return ""
        if self.notices[0].kind is NoticeKind.INVALID_FILE:
            return self.notices[0].text
        heading = "keys.toml:"
        if len(self.notices) > _NOTICES_AT_START:
            heading = f"keys.toml ({_NOTICES_AT_START} of {len(self.notices)} notices, all are in the help):"
        return " ".join([heading, *(notice.text for notice in self.notices[:_NOTICES_AT_START])])


def parse_key(text: str) -> str:
    """Return Textual's name for a key that is written as "?", "^s", "Ctrl+S", "F8" or "D"."""
    if len(text) == 1:
        if text.isalnum():
            return text
        return _NAMES.get(text) or unicodedata.name(text, "").lower().replace(" ", "_").replace("-", "_")
    lowered = text.lower()
    return f"ctrl+{lowered[1:]}" if lowered.startswith("^") else _NAMES.get(lowered, lowered)
