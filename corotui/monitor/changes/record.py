"""The record of unfinished changes that each node keeps, so that any corotui can see them. No I/O.

Whoever holds the node locks writes the record (ssh/lock.py). A node that was down has an older revision, so the record
stays on the nodes when it has become empty, and the highest revision counts. Its content is untrusted input.
"""

import json
from collections.abc import Iterable
from typing import Final

from corotui.classes import dataclass
from corotui.cluster.basis import SEEN
from corotui.cluster.dataclass_json import decode, encode, load_untrusted, raise_if_unbounded
from corotui.cluster.finding import Finding, Severity
from corotui.cluster.text import lines_of, one_line, parse_int
from corotui.directory.lock import LockHolder
from corotui.monitor.changes.unfinished import NodeCommand, UnfinishedChange

SECTION: Final = "change"
"""The name of the script section that has the output of the shell function `change_state`."""
_MAX_RECORD = 8000  # characters; the lock's channel cuts longer lines


@dataclass(frozen=True, slots=True)
class RecordedChange:
    """An unfinished change in the record."""

    id: str
    """A number, which is also the name of the file with its progress."""
    summary: UnfinishedChange
    takeovers: int = 0
    """How often another directory has taken the change over."""
    entries: int = 0
    """The number of its journal entries. With `takeovers`, it shows whether a journal is behind the nodes."""
    data_revision: int = 0
    """The revision in which its progress was last saved, or 0 if only its own directory can recover it."""


@dataclass(frozen=True, slots=True)
class ClosedChange:
    """A closed change that the journal of another directory may still have as unfinished."""

    id: str
    state: str
    directory: str
    """The directory that has closed it, as user@host:path."""


@dataclass(frozen=True, slots=True)
class ChangeRecord:
    """The unfinished changes of a cluster, newest first."""

    revision: int = 0
    changes: tuple[RecordedChange, ...] = ()
    closed: tuple[ClosedChange, ...] = ()

    @classmethod
    def parse(cls, line: str) -> ChangeRecord:
        """Parse the result of `to_text`. A damaged record counts as empty, so that the other nodes' copies decide."""
        try:
            record = decode(cls, load_untrusted(line[:_MAX_RECORD]))
            raise_if_unbounded(encode(record))
        except ValueError:
            return cls()
        if any(parse_int(change.id) is None or not change.summary.directory for change in record.changes):
            return cls()
        return record

    def to_text(self) -> str:
        """Return the record as one line. `change_state` in ssh/functions/files.sh depends on these separators."""
        return json.dumps(encode(self), separators=(",", ":"))

    def closing_of(self, change_id: str) -> ClosedChange | None:
        return next((closed for closed in self.closed if closed.id == change_id), None)


def newest_record(records: Iterable[ChangeRecord]) -> ChangeRecord:
    return max(records, key=lambda record: record.revision, default=ChangeRecord())


@dataclass(frozen=True, slots=True)
class KnownChanges:
    """What one node knows about changes."""

    record: ChangeRecord = ChangeRecord()
    holder: LockHolder | None = None
    """The process that holds the node's lock."""
    command: NodeCommand | None = None
    is_damaged: bool = False
    """True if the node has a record that cannot be read."""


def parse_node_changes(node: str, text: str) -> KnownChanges | None:
    """Parse the output of `change_state`. None if there is none."""
    if not text.strip():
        return None
    values = {}
    for line in lines_of(text):
        key, _, value = line.partition(" ")
        values[key] = value
    command = None
    if "command" in values:
        log, _, state = values["command"].partition(" ")
        command = NodeCommand(node, one_line(log, limit=200), state == "running", parse_int(state))
    _, _, holder = values.get("holder", "").partition(" ")  # the first word is the lock's token
    record = ChangeRecord.parse(values.get("record", ""))
    return KnownChanges(record, LockHolder.parse(holder), command, "record" in values and not record.revision)


def damage_findings(nodes: Iterable[KnownChanges | None]) -> list[Finding]:
    """Return a warning if the nodes have a record, but no copy of it can be read."""
    known = [node for node in nodes if node is not None]
    if any(node.record.revision for node in known) or not any(node.is_damaged for node in known):
        return []
    what = "The nodes' record of changes is damaged, so an unfinished change of another directory would not be seen."
    why = "Run `corotui recover` in each cluster directory. The next change writes a new record."
    return [Finding(Severity.WARNING, "change-record-damaged", what, why=why, basis=SEEN)]
