"""A change that another directory has begun, as this directory takes it over or abandons it. Pure."""

import time
from collections.abc import Collection, Iterator, Mapping
from pathlib import Path
from typing import Final

from corotui.classes import dataclass
from corotui.cluster.phrasing import MAX_NAMES, format_list
from corotui.cluster.suggestions import verbatim
from corotui.cluster.text import visible_line
from corotui.engine.approve.refusal import Override, Refusal
from corotui.engine.record.journal import JournalEntry
from corotui.errors import RefusedError
from corotui.monitor.changes.record import RecordedChange
from corotui.monitor.changes.unfinished import UnfinishedChange

OTHER_DIRECTORY: Final = "other-directory"
"""Refusal code for a change that only its own directory can recover."""
READINESS_MISSING = "readiness-missing"


@dataclass(frozen=True, slots=True)
class Takeover:
    """A change from the nodes' record, after its kind has checked it."""

    change: RecordedChange
    plan: Mapping[str, object]
    entries: tuple[JournalEntry, ...]
    commands: tuple[str, ...] = ()
    """The shell commands in the record."""
    checked_services: tuple[str, ...] = ()
    """The services for which the other directory has a readiness command. Commands are not copied from the nodes."""

    @property
    def warnings(self) -> tuple[str, ...]:
        lines = (verbatim(visible_line(line)) for line in self.commands)
        return tuple(f"This command was read from the nodes, and runs as root: {line}" for line in lines)


def refuse_missing_readiness(takeover: Takeover, ready_services: Collection[str]) -> Iterator[Refusal]:
    """Refuse to continue without a readiness command with which the change was begun."""
    if missing := [name for name in takeover.checked_services if name not in ready_services]:
        yield Refusal(
            READINESS_MISSING,
            f"The change was begun with a readiness command for {format_list(missing, most=MAX_NAMES)}, which the "
            "cluster.toml of this directory lacks.",
            next_step=f"Copy the [[service]] table from {takeover.change.summary.directory}. To continue without "
            f"the command, use --allow-finding {READINESS_MISSING}.",
            override=Override.FINDING,
        )


def refuse_takeover(change: UnfinishedChange, reason: str) -> RefusedError:
    """Return the refusal of a takeover. `reason` is a clause."""
    return RefusedError(
        f"{change.title} was interrupted. {change.details} It cannot be recovered from here, because {reason}.",
        next_step=change.advice_for_other_directory,
        codes=(OTHER_DIRECTORY,),
    )


def report_after_takeover(requested: str, directory: Path, began: float) -> str:
    """Return the path of the report, if one was requested. A record from a node must never choose a local file."""
    if not requested:
        return ""
    suffix = next((suffix for suffix in (".md", ".json") if requested.endswith(suffix)), ".html")
    return str(directory.absolute() / f"report-{time.strftime('%Y%m%d-%H%M%S', time.localtime(began))}{suffix}")
