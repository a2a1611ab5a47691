"""The workflow data that persists in state.db between sessions: the step, links, facts and undo history."""

import json
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import cached_property
from ipaddress import ip_network
from pathlib import Path

from corotui.cluster.events import EventSink, ignore_event
from corotui.directory.database import StateDatabase
from corotui.directory.directory import Directory
from corotui.directory.files import LocalWriteError, make_folder, read_file, write_atomic
from corotui.stack.facts.model import IpNetwork, NodeFacts, from_json, to_json
from corotui.workflow.state import Step

_STORED_STEPS = {step.value: step for step in Step} | {"install": Step.SOFTWARE, "review": Step.ROLLOUT}
"""The step for each name that a release has stored."""
_MAX_SAVED_CONFS = 50  # corosync.conf files kept for undo


class SavedSession:
    """Holds one connection to state.db, from first use until `close`.

    Opening the first connection to a database and closing the last one can take up to a second on a busy disk. The step
    is saved on every screen change, so the connection stays open.
    """

    def __init__(self, directory: Directory, report: EventSink = ignore_event) -> None:
        """Create the session store. `report` receives a Note if state.db was corrupt."""
        self._directory = directory
        self._report = report

    @property
    def _edits(self) -> Path:
        return self._directory.state_dir / "edits"

    @cached_property
    def _database(self) -> StateDatabase:
        return self._directory.open_database(report=self._report)

    def load(self) -> tuple[Step, tuple[IpNetwork, ...], dict[str, NodeFacts]]:
        """Return the step, the chosen links and the facts of the last session. Unreadable facts are skipped."""
        values = dict(self._database.execute("SELECT key, value FROM standing").fetchall())
        links = tuple(map(ip_network, values.get("links", "").split()))
        facts: dict[str, NodeFacts] = {}
        for node, document in self._database.execute("SELECT node, facts FROM facts").fetchall():
            with suppress(ValueError):
                facts[node] = from_json(json.loads(document))
        return _STORED_STEPS.get(values.get("step", ""), Step.NODES), links, facts

    def close(self) -> None:
        """Close the connection to state.db."""
        if "_database" in vars(self):
            self._database.close()
            del self._database

    def save_step(self, step: Step) -> None:
        """Save the operator's current step."""
        with self._database.unsynced_transaction():
            self._database.execute("INSERT OR REPLACE INTO standing VALUES ('step', ?)", (step.value,))

    def save_links(self, networks: Sequence[IpNetwork]) -> None:
        """Save the networks of the chosen links."""
        with self._database as database:
            database.execute("INSERT OR REPLACE INTO standing VALUES ('links', ?)", (" ".join(map(str, networks)),))

    def save_facts(self, facts: Mapping[str, NodeFacts]) -> None:
        """Save the facts of these nodes, keeping the facts of other nodes. A disk-full error is ignored."""
        rows = [(name, facts_of_node.taken_at, to_json(facts_of_node)) for name, facts_of_node in facts.items()]
        with suppress(LocalWriteError), self._database.unsynced_transaction():
            self._database.executemany("INSERT OR REPLACE INTO facts VALUES (?, ?, ?)", rows)

    def delete_facts(self, node: str) -> None:
        """Delete the facts of a node."""
        with self._database as database:
            database.execute("DELETE FROM facts WHERE node = ?", (node,))

    def push_conf(self, conf: bytes | None) -> None:
        """Push the corosync.conf that is about to be replaced onto the undo stack; None means that there was no file.

        The file may contain the authkey, so it is stored like a generation, with mode 0600. state.db holds only the
        number of the stored file.
        """
        with self._database as database:
            number = database.execute("INSERT INTO edit (had_conf) VALUES (?)", (conf is not None,)).lastrowid
            assert number is not None
            if conf is not None:
                make_folder(self._edits, mode=0o700)
                write_atomic(self._edit_path(number), conf, mode=0o600)
            database.execute("DELETE FROM edit WHERE id <= ?", (number - _MAX_SAVED_CONFS,))
        self._edit_path(number - _MAX_SAVED_CONFS).unlink(missing_ok=True)

    def pop_conf(self) -> tuple[bool, bytes | None]:
        """Pop the undo stack. Return whether it had an entry, and the saved content (None if there was no file).

        Raises FileError if the saved file is missing; the next call then returns the entry before it.
        """
        with self._database as database:
            row = database.execute("SELECT id, had_conf FROM edit ORDER BY id DESC LIMIT 1").fetchone()
            if row is None:
                return False, None
            database.execute("DELETE FROM edit WHERE id = ?", (row[0],))
        if not row[1]:
            return True, None
        path = self._edit_path(row[0])
        conf = read_file(path)
        path.unlink()
        return True, conf

    def _edit_path(self, number: int) -> Path:
        return self._edits / f"{number:04}.conf"
