"""Apply `TextMask` to all texts in a structure of dataclasses, such as the contents of a report.

Each string is masked, unless it is a name or a setting. So a new field with another program's output needs no code
here. The names in the structure are the cluster's own, and are therefore kept in its texts too.
"""

from collections.abc import Iterator, Mapping
from dataclasses import fields, is_dataclass, replace
from enum import Enum
from typing import Any

from corotui.cluster.masking import ADDRESS, TextMask

_TEXTS = frozenset(
    {
        *("text", "detail", "details", "error", "errors", "reason", "what", "why", "title", "evidence", "proof"),
        *("line", "lines", "log", "journal", "stack_log", "daemon_logs", "crash_logs", "fencer_log", "first_logs"),
        *("resource_logs", "output", "command", "probe", "request", "query_error", "database_error", "doubt"),
    }
)
"""The fields that can hold a program's output. In any other field, a single word is a name or a state."""
_SETTINGS = frozenset(
    {
        # What the operator has configured for the cluster. `redact` removes the secrets that it can have.
        *("conf", "proxmox_conf", "settings", "options", "parameters", "node_parameters", "meta", "attributes"),
        *("permanent_attributes", "rule", "condition", "value", "plug", "hosts", "synchronous_names", "drop_ins"),
        *("suspended_names", "EventFields.changes", "InputChange.detail"),
        # The machine and its network
        *("name", "version", "kernel", "packages", "profile", "rules", "routes", "default_route", "shapers", "mounts"),
        *("links", "path", "source", "process", "arguments", "DaemonProcess.command", "disabled_repositories"),
        *("Certificate.subject", "issuer", "algorithm", "tie_breaker", "flags", "state", "vote", "stamp"),
        # The output of corosync's own tools
        *("OutputSection.text", "cmap", "stats", "ConfTest.text"),
        # corotui's own commands and records
        *("commands", "manual_commands", "verify", "undo", "operator", "refused_logs", "UnfinishedChange.title"),
        *("NodeCommand.log", "PastChange.what", "Omission.detail"),
    }
)
"""The fields, as NAME or TYPE.NAME, that hold no text of another program."""
_SEQUENCES = (tuple, list, set, frozenset)


class ValueMask:
    """Removes the values from the texts in dataclasses, tuples and mappings."""

    def __init__(self, *sources: object) -> None:
        """Learn the cluster's names from `sources`, which should include the values that will be masked."""
        self.text_mask = TextMask()
        self._texts: dict[str, str] = {}
        self._copies: dict[int, tuple[object, object]] = {}
        for text in {text for text, is_kept in _strings(sources, "", "") if is_kept}:
            self.text_mask.allow(ADDRESS.findall(text) if _has_blanks(text) else [text])

    def trust(self, value: object) -> None:
        """Keep the texts of `value` wherever they occur whole. They must contain no value of another program."""
        self._texts.update((text, text) for text, _ in _strings(value, "", ""))

    def apply[T](self, value: T) -> T:
        """Return a copy without the values. A string is masked as a text, and an object occurs as often as before."""
        masked: T = self._masked(value, "", "text")
        return masked

    def _masked_text(self, text: str) -> str:
        return self.text_mask.text(text)

    def _masked_object(self, value: Any) -> Any:  # Any: a dataclass
        owner = type(value).__name__
        changes = {}
        for name in _field_names(value):
            old = getattr(value, name)
            new = self._masked(old, owner, name)
            if new is not old:
                changes[name] = new
        return replace(value, **changes) if changes else value

    def _masked(self, value: Any, owner: str, field: str) -> Any:  # Any: any value of a field
        if isinstance(value, Enum) or not value:
            return value
        if isinstance(value, str):
            if _is_kept(value, owner, field):
                return value
            if value not in self._texts:
                self._texts[value] = self._masked_text(value)
            return value if self._texts[value] == value else self._texts[value]
        if is_dataclass(value):
            if id(value) not in self._copies:  # the entry keeps the original alive, so that its ID is not reused
                self._copies[id(value)] = (value, self._masked_object(value))
            return self._copies[id(value)][1]
        if isinstance(value, Mapping):
            return {key: self._masked(item, owner, field) for key, item in value.items()}
        if isinstance(value, _SEQUENCES):
            items = [self._masked(item, owner, field) for item in value]
            if all(new is old for new, old in zip(items, value, strict=True)):
                return value
            return getattr(value, "_make", type(value))(items)  # a named tuple has `_make`
        return value


def _field_names(value: Any) -> list[str]:  # Any: a dataclass
    return [field.name for field in fields(value) if field.init]


def _has_blanks(text: str) -> bool:
    return len(text.split(maxsplit=1)) > 1


def _is_kept(text: str, owner: str, field: str) -> bool:
    if field in _SETTINGS or f"{owner}.{field}" in _SETTINGS:
        return True
    return field not in _TEXTS and not _has_blanks(text)


def _strings(value: object, owner: str, field: str) -> Iterator[tuple[str, bool]]:
    """Yield each string in a value, and whether it is kept. The keys of a mapping are names."""
    if value is None or isinstance(value, (int, float, Enum)):
        return
    if isinstance(value, str):
        yield value, _is_kept(value, owner, field)
    elif is_dataclass(value):
        for name in _field_names(value):
            yield from _strings(getattr(value, name), type(value).__name__, name)
    elif isinstance(value, Mapping):
        yield from _strings(list(value), "", "name")
        yield from _strings(list(value.values()), owner, field)
    elif isinstance(value, _SEQUENCES):
        for item in value:
            yield from _strings(item, owner, field)
    elif type(value).__module__ == "ipaddress":
        yield str(value).partition("/")[0], True
