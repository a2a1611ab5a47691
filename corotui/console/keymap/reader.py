"""Reads keys.toml and assigns the operator's keys on each screen."""

import unicodedata
from collections.abc import Mapping, Sequence
from pathlib import Path

from corotui.classes import dataclass
from corotui.cluster.phrasing import excerpt, format_list
from corotui.console.keymap.actions import ACTIONS, SCREENS, BindableAction
from corotui.console.keys import NO_KEY, Keymap, KeyNotice, NoticeKind, parse_key
from corotui.directory.files import read_toml
from corotui.errors import CorotuiError, FileError

MAX_ENTRIES = 1000
"""The maximum number of entries in keys.toml. It is more than enough to bind every action on every screen."""

TOP_LEVEL = ""
"""The placeholder table name for entries in keys.toml that are outside any table."""
TABLES: Mapping[str, tuple[str, ...]] = {TOP_LEVEL: SCREENS} | {screen: (screen,) for screen in SCREENS}
"""Maps each table name in keys.toml to the screens on which the table's entries apply."""


def keymap_file(environ: Mapping[str, str]) -> Path:
    """Return the path of corotui/keys.toml below XDG_CONFIG_HOME or ~/.config."""
    base = environ.get("XDG_CONFIG_HOME", "")
    return (Path(base) if base.startswith("/") else Path.home() / ".config") / "corotui" / "keys.toml"


def read_keymap(file: Path) -> Keymap:
    """Read the operator's key bindings from keys.toml. If the file is missing or invalid, the default keys are used."""
    try:
        entries = _read_entries(file)
    except CorotuiError as error:
        text = f"{str(error).rstrip('.')}. The default keys are used."
        return Keymap(notices=(KeyNotice(NoticeKind.INVALID_FILE, text),))
    readings = [interpret(entry) for entry in entries]
    notices = [reading.notice for reading in readings if reading.notice is not None]
    screen_keys = {}
    global_keys = {}
    conflicts: dict[KeyNotice, list[str]] = {}
    for screen in SCREENS:
        assignment = _Assignment(screen, readings)
        chosen = assignment.keys.items()
        screen_keys[screen] = {action.key: key for action, key in chosen if screen in action.screens}
        global_keys[screen] = {action.key: key for action, key in chosen if action.is_global}
        for conflict in assignment.conflicts:
            conflicts.setdefault(conflict, []).append(screen)
    for conflict, screens in conflicts.items():
        notices.append(KeyNotice(conflict.kind, f"In {format_list(screens)}, {conflict.text}"))
    return Keymap(screen_keys, global_keys, tuple(sorted(notices, key=lambda notice: notice.kind)))


def _read_entries(file: Path) -> list[KeymapEntry]:
    # The file cannot start a command by itself, and is often a link into a repository of dotfiles.
    document = read_toml(file, check_owner=False) or {}
    entries = []
    used_keys = set()
    for name, value in document.items():
        table = name if isinstance(value, dict) else TOP_LEVEL
        if table not in TABLES:
            raise FileError(str(file), f"there is no screen {excerpt(name, 30)!r}; use one of {', '.join(SCREENS)}")
        for left, right in (value if isinstance(value, dict) else {name: value}).items():
            if not isinstance(right, str) or not right:
                raise FileError(str(file), 'needs the name of a key, such as "F1"', key=excerpt(left, 30))
            entry = KeymapEntry(table, left, right)
            key = parse_key(right)
            if key != NO_KEY and not entry.is_named:  # Named actions of different screens can share a key.
                if (table, key) in used_keys:
                    raise FileError(str(file), f"{entry} repeats the key of an earlier entry")
                used_keys.add((table, key))
            entries.append(entry)
            if len(entries) > MAX_ENTRIES:
                raise FileError(str(file), f"has more than {MAX_ENTRIES} entries")
    return entries


class _Assignment:
    """The keys that differ from the defaults on one screen."""

    def __init__(self, screen: str, readings: Sequence[Reading]) -> None:
        self._screen = screen
        self._actions = [action for action in ACTIONS.values() if action.exists_on(screen)]
        self._entries: dict[BindableAction, KeymapEntry] = {}
        self.keys: dict[BindableAction, str] = {}
        self.conflicts: list[KeyNotice] = []
        applicable = [reading for reading in readings if screen in TABLES[reading.entry.table]]
        # A table wins over the top level, and a name wins over a default key.
        applicable.sort(key=lambda reading: (reading.entry.table == TOP_LEVEL, not reading.entry.is_named))
        for reading in applicable:
            for action in reading.actions:
                if action.exists_on(screen):
                    self._bind(action, reading.entry)
        for action, entry in self._entries.items():
            self._resolve_default_keys(action, entry)

    def _bind(self, action: BindableAction, entry: KeymapEntry) -> None:
        key = parse_key(entry.right)
        earlier = self._entries.get(action)
        if earlier is not None:
            is_overridden_by_table = entry.table == TOP_LEVEL and earlier.table != TOP_LEVEL
            if self.keys[action] != key and not is_overridden_by_table:
                self._report(f"{entry} is ignored because {earlier} also binds {action.name}.")
            return
        for other, other_entry in self._entries.items():
            if key != NO_KEY and self.keys[other] == key and other_entry != entry:
                self._report(f"{entry} is ignored because {other_entry} uses the same key.")
                return
        self._entries[action] = entry
        self.keys[action] = key

    def _resolve_default_keys(self, action: BindableAction, entry: KeymapEntry) -> None:
        """Resolve conflicts between the key chosen for `action` and the default keys of other actions."""
        key = self.keys[action]
        if key == action.key:
            return
        for other in self._actions:
            if other.key != key or other in self.keys:
                continue
            is_local = self._screen in action.screens
            if other.is_editor_only and not is_local:
                continue  # Global keys do not work while the editor has the focus.
            self.keys[other] = NO_KEY
            self._report(f'{entry} leaves {other.name} without a key. Add {other.name} = "KEY" or "{NO_KEY}".')

    def _report(self, text: str) -> None:
        notice = KeyNotice(NoticeKind.CONFLICT, text)
        if notice not in self.conflicts:
            self.conflicts.append(notice)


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
