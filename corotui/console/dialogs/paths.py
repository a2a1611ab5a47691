"""Fields for paths, which resolve and complete as in a shell."""

import os
from contextlib import suppress
from itertools import islice
from pathlib import Path

from textual import events
from textual.suggester import Suggester
from textual.widgets import Input

_MAX_ENTRIES = 5000  # names that are read from a directory for one key


def typed_path(text: str) -> Path:
    """Return the absolute path that a shell would make of a word: with its variables, its ~ and this directory."""
    return Path(os.path.expanduser(os.path.expandvars(text))).absolute()  # noqa: PTH111 - Path raises for ~nobody


def complete_path(text: str) -> str:
    """Return the text with what all matching names have in common. A single directory gets its slash."""
    folder, slash, start = text.rpartition("/")
    directory = typed_path(folder + slash)
    names = []
    with suppress(OSError, ValueError), os.scandir(directory) as entries:
        for entry in islice(entries, _MAX_ENTRIES):
            is_hidden = entry.name.startswith(".") and not start
            if entry.name.startswith(start) and entry.name.isprintable() and not is_hidden:
                names.append(f"{entry.name}/" if entry.is_dir() else entry.name)
    if not names:
        return text
    first = min(names)
    last = max(names)  # whatever these two share, all names share
    while not last.startswith(first):
        first = first[:-1]
    return folder + slash + first


class _PathSuggester(Suggester):
    async def get_suggestion(self, value: str) -> str:
        return complete_path(value)


class PathInput(Input):
    """Shows the rest of a name dimmed. Tab completes a path that does not exist yet, and otherwise leaves the field."""

    def __init__(self, value: str, hint: str) -> None:
        suggester = _PathSuggester(use_cache=False, case_sensitive=True)
        super().__init__(value, placeholder=hint, select_on_focus=False, suggester=suggester)
        self.cursor_blink = False

    def on_key(self, event: events.Key) -> None:
        if event.key != "tab" or not self.value or os.path.lexists(typed_path(self.value)):
            return
        completed = complete_path(self.value)
        if completed != self.value:
            event.stop()
            event.prevent_default()
            self.value = completed
            self.cursor_position = len(completed)
