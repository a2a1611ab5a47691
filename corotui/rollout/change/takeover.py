"""A change that another directory has begun, as this directory takes it over or abandons it. Pure."""

from __future__ import annotations

import time
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from corotui.classes import dataclass
from corotui.errors import RefusedError
from corotui.ring.change_record import RecordedChange
from corotui.ring.unfinished import UnfinishedChange
from corotui.rollout.history.journal import JournalEntry

OTHER_DIRECTORY: Final = "other-directory"
"""Refusal code for a change that only its own directory can recover."""


@dataclass(frozen=True, slots=True)
class Takeover:
    """A change from the nodes' record, after its kind has checked it."""

    change: RecordedChange
    plan: Mapping[str, object]
    entries: tuple[JournalEntry, ...]


def refuse_takeover(change: UnfinishedChange, reason: str) -> RefusedError:
    """Return the refusal of a takeover. `reason` is a clause."""
    return RefusedError(
        f"{change.title} was interrupted. {change.details} It cannot be recovered from here, because {reason}.",
        next_step=f"Run `corotui recover` in {change.directory}, or in a copy of that directory. If it is lost, run "
        "`corotui recover --forget` here, which lists what may be left and how to remove it.",
        codes=(OTHER_DIRECTORY,),
    )


def report_after_takeover(requested: str, directory: Path, began: float) -> str:
    """Return the path of the report, if one was requested. A record from a node must never choose a local file."""
    if not requested:
        return ""
    suffix = next((suffix for suffix in (".md", ".json") if requested.endswith(suffix)), ".html")
    return str(directory.absolute() / f"report-{time.strftime('%Y%m%d-%H%M%S', time.localtime(began))}{suffix}")
