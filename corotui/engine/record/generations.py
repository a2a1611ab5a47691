"""Stores every corosync.conf that was rolled out from a directory, as numbered files with mode 0600."""

import time
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import asdict
from enum import StrEnum
from pathlib import Path

from corotui.classes import dataclass
from corotui.cluster.limits import joined
from corotui.cluster.phrasing import excerpt, format_count
from corotui.conf.document import conf_nodes, parse
from corotui.conf.semantic_diff import ConfDiff, diff_documents
from corotui.directory.directory import Directory
from corotui.directory.files import make_folder, read_file, write_atomic
from corotui.engine.record.journal import Journal
from corotui.errors import CorotuiError, UsageError
from corotui.ssh.file_scripts import sha256_of
lazy from corotui.conf.edit import remove_option


class GenerationNote(StrEnum):
    """The values of `Generation.note` that have a special meaning.

    They are stored in state.db and printed as JSON, so they must never change.
    """

    AS_FOUND = "as found on the nodes"
    """Marks a corosync.conf that was found running on the nodes and was not rolled out from this directory."""
    LINKS_OUT = "on the way to new values of links"
    """Marks the intermediate corosync.conf of a link change, which omits links that the next generation adds again."""
    NODES_OUT = "on the way to new addresses of nodes"
    """The same for absent nodes that get new addresses."""
    RECORD_LOST = "from before state.db was lost"
    """The generation's file exists, but its record in state.db was lost."""
    ROLLED_BACK = "restored by a rollback"
    """The previous content with a higher config_version, which a rollback needs on Proxmox VE and in a link move."""


_REMARKS: dict[str, str] = {
    GenerationNote.AS_FOUND: "found on the nodes",
    GenerationNote.LINKS_OUT: "intermediate step of a link change",
    GenerationNote.NODES_OUT: "intermediate step of an address change",
    GenerationNote.RECORD_LOST: "recovered after state.db was lost",
    GenerationNote.ROLLED_BACK: "restored by a rollback",
}


@dataclass(frozen=True, slots=True)
class Generation:
    """One stored configuration."""

    number: int
    """The generation number, starting at 1."""
    sha256: str
    """SHA-256 of the configuration in hex digits."""
    at: float
    """When the configuration was rolled out, in Unix seconds."""
    note: str = ""
    """The title of the rollout, or a `GenerationNote`."""

    @property
    def remark(self) -> str:
        """The display text for a `GenerationNote`, or "" for an ordinary rollout."""
        return _REMARKS.get(self.note, "")

    def to_json(self) -> dict[str, object]:
        return asdict(self)


class GenerationStore:
    """The numbered history of the corosync.conf files that were rolled out from a cluster directory."""

    def __init__(self, directory: Directory, journal: Journal) -> None:
        self._folder = directory.generations_dir
        self._database = journal.database

    def all(self) -> tuple[Generation, ...]:
        """Return all generations, oldest first, including those whose records were lost with a damaged state.db."""
        recorded = self._recorded()
        lost = []
        # A file with a higher number and no record is from an interrupted `add` or `remove`.
        for number in self._files():
            if not recorded or number < recorded[0].number:
                with suppress(CorotuiError, OSError):  # skip an unreadable file
                    path = self.path(number)
                    lost.append(
                        Generation(number, sha256_of(read_file(path)), path.stat().st_mtime, GenerationNote.RECORD_LOST)
                    )
        return (*lost, *recorded)

    def digests(self) -> dict[str, int]:
        """Map each sha256 to the number of the newest generation with that content."""
        return {generation.sha256: generation.number for generation in self.all()}

    def is_newest(self, conf: bytes | None) -> bool:
        """True if `conf` is the newest generation, and is therefore the corosync.conf that the nodes have.

        A generation without a record is ignored, because its rollout may have been rolled back.
        """
        recorded = self._recorded()
        return conf is not None and bool(recorded) and recorded[-1].sha256 == sha256_of(conf)

    @property
    def has_nodes_out(self) -> bool:
        """True if a change of addresses has removed nodes, and has not added them again."""
        recorded = self._recorded()
        return bool(recorded) and recorded[-1].note == GenerationNote.NODES_OUT

    def rolled_back_form(self, conf: bytes | None) -> bytes | None:
        """Return the file that the nodes have if a rollback gave `conf` a higher config_version, otherwise `conf`."""
        recorded = self._recorded()
        if conf is None or not recorded or recorded[-1].note != GenerationNote.ROLLED_BACK:
            return conf
        newest = self.read_conf(recorded[-1].number)
        return newest if _without_version(newest) == _without_version(conf) else conf

    def add(self, conf: bytes, note: str = "") -> tuple[int, bool]:
        """Store `conf` as a new generation unless it equals the newest. Return the number and whether it was added."""
        numbers = [generation.number for generation in self._recorded()]
        if self.is_newest(conf):
            return numbers[-1], False
        # Files can lack a record if state.db was lost or replaced by an older copy.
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
        """Delete a generation whose rollout was rolled back."""
        with self._database:
            self._database.execute("DELETE FROM generation WHERE number = ?", (number,))
        self.path(number).unlink(missing_ok=True)

    def path(self, number: int) -> Path:
        """Return the path of a generation's file."""
        return self._folder / f"{number:04}.conf"

    def read_conf(self, number: int) -> bytes:
        """Return the content of a generation. Raises UsageError if it does not exist."""
        numbers = [generation.number for generation in self.all()]
        if number not in numbers:
            available = (
                f"The available generations are {numbers[0]} to {numbers[-1]}."
                if numbers
                else "Nothing has been rolled out from this directory yet."
            )
            raise UsageError(f"There is no generation {number}. {available}")
        return read_file(self.path(number))

    def number_before(self, current: bytes | None) -> int:
        """Return the newest generation that differs from `current` in more than config_version.

        Intermediate generations of a link change are skipped. Raises UsageError if there is no such generation.
        """
        same = None if current is None else _without_version(current)
        for generation in reversed(self.all()):
            if generation.note == GenerationNote.LINKS_OUT:
                continue
            if _without_version(read_file(self.path(generation.number))) != same:
                return generation.number
        raise UsageError("There is no earlier corosync.conf to restore.")

    def _recorded(self) -> tuple[Generation, ...]:
        """Return the generations recorded in state.db, oldest first."""
        rows = self._database.execute("SELECT number, sha256, at, note FROM generation ORDER BY number")
        return tuple(Generation(*row) for row in rows)

    def _files(self) -> list[int]:
        """Return the numbers of the existing generation files in ascending order."""
        return sorted(int(path.stem) for path in self._folder.glob("*.conf") if path.stem.isdecimal())


def describe_no_earlier_conf(directory: Directory) -> str:
    """Return the reason why no earlier corosync.conf can be restored, or "" if there is one to restore."""
    try:
        with Journal(directory) as journal:
            GenerationStore(directory, journal).number_before(directory.read_conf())
    except CorotuiError as error:
        return error.what
    return ""


def _without_version(conf: bytes) -> bytes:
    """Return corosync.conf without config_version, because a rollout increases that value automatically."""
    return remove_option(parse(conf), _VERSION).document.data


_MAX_PHRASES = 6
_VERSION = "totem.config_version"
_LAYOUT = "comments and layout only"


def describe_change(before: bytes | None, after: bytes) -> str:
    """Summarize the changes between two corosync.conf files, such as "node3 added, token 3000 -> 5000".

    config_version is mentioned only if nothing else changes. `before` is None for the first generation.
    """
    new = parse(after)
    if before is None:
        return f"initial configuration with {format_count(len(conf_nodes(new)), 'node')}"
    changes = diff_documents(parse(before), new)
    if changes.changes:
        return describe_difference(changes)
    return "unchanged" if before == after else _LAYOUT


def describe_difference(difference: ConfDiff) -> str:
    """Summarize a corosync.conf diff. config_version is mentioned only if nothing else changes."""
    phrases = [change.phrase for change in difference.changes if change.what != _VERSION]
    if phrases:
        return joined([excerpt(phrase, 80) for phrase in phrases], most=_MAX_PHRASES)
    return f"only {difference.changes[0].phrase}" if difference.changes else _LAYOUT


def describe_changes(confs: Sequence[bytes]) -> tuple[str, ...]:
    """Return a summary of how each corosync.conf differs from its predecessor, oldest first."""
    return tuple(map(describe_change, (None, *confs), confs, strict=False))
