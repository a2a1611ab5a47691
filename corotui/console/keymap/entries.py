"""Determines which actions each entry of keys.toml refers to, by a name or by a default key."""

import unicodedata
from collections.abc import Mapping

from corotui.classes import dataclass
from corotui.cluster.phrasing import excerpt
from corotui.console.keymap.actions import ACTIONS, SCREENS, BindableAction
from corotui.console.keys import KeyNotice, NoticeKind, parse_key

TOP_LEVEL = ""
"""The placeholder table name for entries in keys.toml that are outside any table."""
TABLES: Mapping[str, tuple[str, ...]] = {TOP_LEVEL: SCREENS} | {screen: (screen,) for screen in SCREENS}
"""Maps each table name in keys.toml to the screens on which the table's entries apply."""


@dataclass(frozen=True, slots=True)
class KeymapEntry:
    """One line of keys.toml, as it was written."""

    table: str
    left: str
    """The left side of a keys.toml entry, which is an action name or a default key."""
    right: str
    """The right side of a keys.toml entry, which is the key that the operator wants to press."""

    @property
    def is_named(self) -> bool:
        """True if the keys.toml entry identifies its action by name rather than by default key."""
        return self.left in ACTIONS

    def __str__(self) -> str:
        table = f"[{self.table}] " if self.table else ""
        return f'{table}{excerpt(self.left, 30)} = "{excerpt(self.right, 30)}"'


@dataclass(frozen=True, slots=True)
class Reading:
    """The interpretation of one entry of keys.toml."""

    entry: KeymapEntry
    actions: tuple[BindableAction, ...]
    """The actions that the keys.toml entry binds. Empty if the entry is ignored."""
    notice: KeyNotice | None = None


def interpret(entry: KeymapEntry) -> Reading:
    """Determine which actions an entry of keys.toml binds."""
    if character := _invisible_character(entry.left) or _invisible_character(entry.right):
        return _ignored(entry, f"it contains a {character}. Remove that character.")
    actions = _actions(entry)
    if not actions:
        return _ignored(entry, "no action here has that name or key. The help of each screen lists the names.")
    return Reading(entry, actions)


def _actions(entry: KeymapEntry) -> tuple[BindableAction, ...]:
    screens = TABLES[entry.table]
    available = [action for action in ACTIONS.values() if any(map(action.exists_on, screens))]
    if entry.is_named:
        return tuple(action for action in available if action.name == entry.left)
    key = parse_key(entry.left)
    actions = [action for action in available if action.key == key]
    if entry.table == TOP_LEVEL and key in ("escape", "tab", "ctrl+p"):
        # The editor keeps these keys: it would take a letter as text, and could not be left.
        return tuple(action for action in actions if not action.is_editor_only)
    return tuple(actions)


def _invisible_character(text: str) -> str:
    """Return the name of the first character that cannot be seen, other than a plain space."""
    for character in text:
        if not character.isprintable():
            return unicodedata.name(character, "control character").lower()
    return ""


def _ignored(entry: KeymapEntry, reason: str) -> Reading:
    return Reading(entry, (), KeyNotice(NoticeKind.IGNORED, f"{entry} is ignored: {reason}"))
