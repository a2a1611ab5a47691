"""Determines which action each entry of keys.toml refers to.

An entry identifies an action by its name or by its default key. Some default keys had another meaning in the old key
layout, when the console had eight steps, and the file has no version. The other entries therefore decide which layout
the file was written for. The modification time is not used: copying a file must not change its meaning.
"""

import unicodedata
from collections.abc import Mapping, Sequence
from enum import Enum, auto

from corotui.classes import dataclass
from corotui.cluster.phrasing import excerpt, format_list
from corotui.console.keymap.actions import ACTIONS, CLUSTER_LIST, SCREENS, BindableAction, key_table
from corotui.console.keys import KeyNotice, NoticeKind, parse_key
from corotui.workflow.state import STEP_NAMES

TOP_LEVEL = ""
"""The placeholder table name for entries in keys.toml that are outside any table."""
TABLES: Mapping[str, tuple[str, ...]] = {
    TOP_LEVEL: SCREENS,
    CLUSTER_LIST: (CLUSTER_LIST,),
    **{name: (key_table(step),) for name, step in STEP_NAMES.items()},
}
"""Maps each table name in keys.toml to the screens on which the table's entries apply."""

_OLD_SOFTWARE = {"m": "fix", "v": "next-release", "b": "build-here"}
_OLD_ROLLOUT = {"a": "choose-authkey", "f": "forget-rollout"}
OLD_KEYS: Mapping[str, Mapping[str, str]] = {
    TOP_LEVEL: {
        "w": "save-log",
        "enter": "open-cluster",
        "a": "adopt-cluster",
        "p": "practice",
        "t": "tour",
        "3": "go-to-software",
        "4": "go-to-network",
        "5": "go-to-configuration",
        "6": "go-to-rollout",
        "7": "go-to-rollout",
        "8": "go-to-ring",
    },
    "nodes": {"d": "remove-dead-node", "o": "skip-node"},
    "prerequisites": _OLD_SOFTWARE,
    "install": _OLD_SOFTWARE,
    "software": _OLD_SOFTWARE,
    "network": {"m": "fix", "t": "add-network"},
    "configuration": {"d": "diff-config", "w": "regenerate-config"},
    "review": {**_OLD_ROLLOUT, "k": "choose-authkey", "K": "choose-authkey"},
    "rollout": {**_OLD_ROLLOUT, "k": "keep-failed"},
    "ring": {"r": "restart", "g": "upgrade", "n": "rotate-authkey"},
}
"""The action that each default key had in the key layout of earlier corotui releases, by table name and key."""
NEW_KEYS: Mapping[str, frozenset[str]] = {
    "nodes": frozenset("Xw"),
    "software": frozenset("fcBP"),
    "network": frozenset("fa"),
    "configuration": frozenset("DWr"),
    "rollout": frozenset("gcKF"),
    "ring": frozenset("RUAcfw"),
}
"""For each step, the default keys that were not bound in the key layout of earlier corotui releases."""
_OLD_TABLES = ("prerequisites", "install", "review")
_NEW_TABLES = ("software", CLUSTER_LIST)
_EVERY_STEP_KEYS = ("f", "d", "r")
"""Keys that the guide describes as working in every step.

An entry for one of them is not evidence that keys.toml was written for the old key layout.
"""


class Layout(Enum):
    """The set of default keys, old or current, that a keys.toml file was written for."""

    OLD = auto()
    CURRENT = auto()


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


def interpret(entries: Sequence[KeymapEntry]) -> list[Reading]:
    """Determine which actions each entry of keys.toml binds."""
    evidence = {layout for entry in entries if (layout := _evidence(entry)) is not None}
    layout = evidence.pop() if len(evidence) == 1 else None
    return [_interpret(entry, layout) for entry in entries]


def _current_actions(entry: KeymapEntry) -> tuple[BindableAction, ...]:
    screens = TABLES[entry.table]
    available = [action for action in ACTIONS.values() if any(map(action.exists_on, screens))]
    if entry.is_named:
        return tuple(action for action in available if action.name == entry.left)
    key = parse_key(entry.left)
    if entry.table == TOP_LEVEL and key == "escape":
        return (ACTIONS["back"],)  # The editor keeps Esc: it would take a letter as text, and could not be left.
    return tuple(action for action in available if key in action.file_keys)


def _old_action(entry: KeymapEntry) -> BindableAction | None:
    """Return the action that the default key in a keys.toml entry had in earlier corotui releases.

    Return None if the key was not bound in those releases, or if it still has the same action.
    """
    name = OLD_KEYS.get(entry.table, {}).get(parse_key(entry.left))
    if name is None or _current_actions(entry) == (ACTIONS[name],):
        return None
    return ACTIONS[name]


def _evidence(entry: KeymapEntry) -> Layout | None:
    """Return the key layout (old or current) that a keys.toml entry must have been written for.

    Return None if the entry is valid in both layouts.
    """
    if entry.is_named:
        return None  # Replacing one key with a name must not make the other entries look current.
    if entry.table in _OLD_TABLES:
        return Layout.OLD
    key = parse_key(entry.left)
    if entry.table in _NEW_TABLES or key in NEW_KEYS.get(entry.table, ()):
        return Layout.CURRENT
    old = _old_action(entry)
    if old is None:
        return None
    if parse_key(entry.right) in old.file_keys:
        return Layout.OLD  # For example r = "R": today, R restarts anyway.
    if not _current_actions(entry) and key not in _EVERY_STEP_KEYS:
        return Layout.OLD
    return None


def _interpret(entry: KeymapEntry, layout: Layout | None) -> Reading:
    if character := _invisible_character(entry.left) or _invisible_character(entry.right):
        return _ignored(entry, f"it contains a {character}. Remove that character.")
    current = _current_actions(entry)
    old = _old_action(entry)
    if old is None:
        return _unchanged(entry, current)
    if entry.table in _OLD_TABLES or layout is Layout.OLD or not current:
        # An old file may have been extended from today's guide, so a disruptive action is never bound silently.
        if old.is_disruptive:
            return _ambiguous(entry, (old,), current)
        return Reading(entry, (old,))
    if layout is Layout.CURRENT:
        return Reading(entry, current)
    if entry.table == TOP_LEVEL and not entry.left.isdigit():
        # The old meanings of these keys are harmless. In the steps, Enter and t change nodes.
        return _ambiguous(entry, (old,), [action for action in current if action != old])
    return _ambiguous(entry, current, (old,))


def _unchanged(entry: KeymapEntry, actions: tuple[BindableAction, ...]) -> Reading:
    """Interpret a keys.toml entry whose default key had no different action in earlier corotui releases."""
    if not actions:
        return _ignored(entry, "no action here has that name or key. The help of each screen lists the names.")
    if entry.table == TOP_LEVEL and not entry.is_named and any(action.is_disruptive for action in actions):
        return _ambiguous(entry, actions, ())  # In earlier releases, such an entry had no effect in the steps.
    return Reading(entry, actions)


def _invisible_character(text: str) -> str:
    """Return the name of the first character that cannot be seen, other than a plain space."""
    for character in text:
        if not character.isprintable():
            return unicodedata.name(character, "control character").lower()
    return ""


def _ignored(entry: KeymapEntry, reason: str) -> Reading:
    return Reading(entry, (), KeyNotice(NoticeKind.IGNORED, f"{entry} is ignored: {reason}"))


def _ambiguous(entry: KeymapEntry, chosen: tuple[BindableAction, ...], others: Sequence[BindableAction]) -> Reading:
    meaning = format_list([action.name for action in chosen])
    key = excerpt(entry.right, 30)
    choices = [" and ".join(f'{action.name} = "{key}"' for action in chosen)]
    choices += [f'{action.name} = "{key}"' for action in others]
    lines = " or ".join(choices)
    is_disruptive = any(action.is_disruptive for action in chosen)
    kind = NoticeKind.DISRUPTIVE if is_disruptive else NoticeKind.AMBIGUOUS
    return Reading(entry, chosen, KeyNotice(kind, f"{entry} is read as {meaning}. To be explicit, write {lines}."))
