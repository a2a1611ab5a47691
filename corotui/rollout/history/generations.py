"""Keeps every corosync.conf that was ever rolled out from a directory: numbered files, mode 0600, never a key."""

from __future__ import annotations

import time
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass
from pathlib import Path

from corotui.cluster.limits import joined
from corotui.cluster.phrasing import excerpt, format_count
from corotui.conf.document import conf_nodes, parse
from corotui.conf.edit import remove_option
from corotui.conf.semantic_diff import ConfDiff, diff_documents
from corotui.directory import Directory
from corotui.directory.files import make_folder, read_file, write_atomic
from corotui.errors import CorotuiError, UsageError
from corotui.rollout.history.journal import Journal
from corotui.ssh.file_scripts import sha256_of

AS_FOUND = "as found on the nodes"
"""Note of a configuration that ran before the first rollout from this directory."""
LINKS_OUT = "on the way to new values of links"
"""Note of a configuration that lacks links only until the next one adds them again."""
RECORD_LOST = "from before state.db was lost"
"""Note of a configuration whose record is lost, so that only its file tells of it."""


@dataclass(frozen=True, slots=True)
class Generation:
    """One kept configuration."""

    number: int
    """1 for the oldest."""
    sha256: str
    """SHA-256 of the configuration in hex digits."""
    at: float
    """When it was rolled out, Unix seconds."""
    note: str = ""
    """Why it was rolled out."""

    def to_json(self) -> dict[str, object]:
        """Returns the generation as one JSON object."""
        return asdict(self)


class GenerationStore:
    """The generations of one directory, oldest first."""

    def __init__(self, directory: Directory, journal: Journal) -> None:
        self._folder = directory.generations_dir
        self._database = journal.database

    def all(self) -> tuple[Generation, ...]:
        """Returns all generations, oldest first: also those whose records were lost with a damaged state.db."""
        recorded, lost = self._recorded(), []
        # A file with a higher number and no record is from an interrupted `add` or `remove`.
        for number in self._files():
            if not recorded or number < recorded[0].number:
                with suppress(CorotuiError, OSError):  # the others count all the same
                    path = self.path(number)
                    lost.append(Generation(number, sha256_of(read_file(path)), path.stat().st_mtime, RECORD_LOST))
        return (*lost, *recorded)

    def digests(self) -> dict[str, int]:
        """Returns the sha256 of each generation -> the newest generation with that content."""
        return {generation.sha256: generation.number for generation in self.all()}

    def is_newest(self, conf: bytes | None) -> bool:
        """Whether this file is the newest generation, thus the one on the nodes.

        A generation without a record does not count: its rollout may have been undone.
        """
        recorded = self._recorded()
        return conf is not None and bool(recorded) and recorded[-1].sha256 == sha256_of(conf)

    def add(self, conf: bytes, note: str = "") -> tuple[int, bool]:
        """Keeps a file as the newest generation. Returns its number, and False if it was the newest one already."""
        numbers = [generation.number for generation in self._recorded()]
        if self.is_newest(conf):
            return numbers[-1], False
        # There may be files that state.db does not know: state.db was lost, or replaced by an older copy.
        number = 1 + max((*numbers, *self._files()), default=0)
        make_folder(self._folder, mode=0o700)
        write_atomic(self.path(number), conf, mode=0o600)
        with self._database:
            self._database.execute(
                "INSERT INTO generation (number, sha256, at, note) VALUES (?, ?, ?, ?)",
                (number, sha256_of(conf), time.time(), note),
            )
        return number, True

    def remove(self, number: int) -> None:
        """Removes a generation whose rollout was undone."""
        with self._database:
            self._database.execute("DELETE FROM generation WHERE number = ?", (number,))
        self.path(number).unlink(missing_ok=True)

    def path(self, number: int) -> Path:
        """Returns the path of a generation's file."""
        return self._folder / f"{number:04}.conf"

    def read_conf(self, number: int) -> bytes:
        """Returns the file of a generation. Raises UsageError if there is none of that number."""
        numbers = [generation.number for generation in self.all()]
        if number not in numbers:
            available = (
                f"There are {numbers[0]} to {numbers[-1]}." if numbers else "Nothing was rolled out from here yet."
            )
            raise UsageError(f"There is no generation {number}. {available}")
        return read_file(self.path(number))

    def number_before(self, current: bytes | None) -> int:
        """Returns the newest generation that says something else than `current`, whatever config_version it has.

        A generation that was only on the way to another one does not count. Raises UsageError if there is none.
        """
        same = None if current is None else _without_version(current)
        for generation in reversed(self.all()):
            if generation.note != LINKS_OUT and _without_version(read_file(self.path(generation.number))) != same:
                return generation.number
        raise UsageError("There is no earlier corosync.conf to go back to.")

    def _recorded(self) -> tuple[Generation, ...]:
        """Returns the generations that state.db knows, oldest first."""
        rows = self._database.execute("SELECT number, sha256, at, note FROM generation ORDER BY number")
        return tuple(Generation(*row) for row in rows)

    def _files(self) -> list[int]:
        """Returns the numbers of the files that are there, the lowest first."""
        return sorted(int(path.stem) for path in self._folder.glob("*.conf") if path.stem.isdecimal())


def describe_no_earlier_conf(directory: Directory) -> str:
    """Returns why nothing can be restored in place of the directory's corosync.conf; "" if something can."""
    try:
        with Journal(directory) as journal:
            GenerationStore(directory, journal).number_before(directory.read_conf())
    except CorotuiError as error:
        return error.what
    return ""


def _without_version(conf: bytes) -> bytes:
    """A file without its config_version, which a rollout raises by itself."""
    return remove_option(parse(conf), _VERSION).document.data


_MAX_PHRASES = 6
_VERSION = "totem.config_version"
_LAYOUT = "comments and layout only"


def describe_change(before: bytes | None, after: bytes) -> str:
    """Returns what a file changes against the file before it, in words: "node3 added, token 3000 -> 5000".

    The config_version is named only where nothing else changes. `before` is None for the first file of all.
    """
    new = parse(after)
    if before is None:
        return f"the first one: {format_count(len(conf_nodes(new)), 'node')}"
    changes = diff_documents(parse(before), new)
    if changes.changes:
        return describe_difference(changes)
    return "the same file" if before == after else _LAYOUT


def describe_difference(difference: ConfDiff) -> str:
    """Returns the changes between two files in words, their config_version only where nothing else changes."""
    phrases = [change.phrase for change in difference.changes if change.what != _VERSION]
    if phrases:
        return joined([excerpt(phrase, 80) for phrase in phrases], most=_MAX_PHRASES)
    return f"nothing but {difference.changes[0].phrase}" if difference.changes else _LAYOUT


def describe_changes(confs: Sequence[bytes]) -> tuple[str, ...]:
    """Returns `describe_change` of each file, oldest first, against the one before it."""
    return tuple(map(describe_change, (None, *confs), confs))
