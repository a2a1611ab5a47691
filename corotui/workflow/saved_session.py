"""What a workflow keeps in the directory's state.db between sessions: its step, links, facts, and confs for undo."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import cached_property
from ipaddress import ip_network
from pathlib import Path

from corotui.cluster.events import EventSink, ignore_event
from corotui.directory import Directory
from corotui.directory.database import StateDatabase
from corotui.directory.files import LocalWriteError, make_folder, read_file, write_atomic
from corotui.facts.model import IpNetwork, NodeFacts, from_json, to_json
from corotui.workflow.state import STEP_NAMES, Step

_MAX_SAVED_CONFS = 50  # corosync.conf files kept for undo


class SavedSession:
    """One connection to state.db, from the first use to `close`.

    The first connection to a database and the last one wait for the disk, up to a second on a busy one. The step is
    saved at each change of screen, so the connection stays open.
    """

    def __init__(self, directory: Directory, report: EventSink = ignore_event) -> None:
        """`report` gets a Note if state.db was damaged."""
        self._directory = directory
        self._report = report
        self._edits = directory.state_dir / "edits"

    @cached_property
    def _database(self) -> StateDatabase:
        return self._directory.open_database(report=self._report)

    def load(self) -> tuple[Step, tuple[IpNetwork, ...], dict[str, NodeFacts]]:
        """Returns the step, the chosen links and the facts by node of the last session, as far as they can be read."""
        values = dict(self._database.execute("SELECT key, value FROM standing").fetchall())
        links = tuple(map(ip_network, values.get("links", "").split()))
        facts: dict[str, NodeFacts] = {}
        for node, document in self._database.execute("SELECT node, facts FROM facts").fetchall():
            with suppress(ValueError):
                facts[node] = from_json(json.loads(document))
        return STEP_NAMES.get(values.get("step", ""), Step.NODES), links, facts

    def close(self) -> None:
        """Lets go of state.db."""
        if "_database" in vars(self):
            self._database.close()
            del self._database

    def save_step(self, step: Step) -> None:
        """Saves the step that the operator is at."""
        with self._database.lazily():
            self._database.execute("INSERT OR REPLACE INTO standing VALUES ('step', ?)", (step.value,))

    def save_links(self, networks: Sequence[IpNetwork]) -> None:
        """Saves the networks of the chosen links."""
        with self._database as database:
            database.execute("INSERT OR REPLACE INTO standing VALUES ('links', ?)", (" ".join(map(str, networks)),))

    def save_facts(self, facts: Mapping[str, NodeFacts]) -> None:
        """Saves the facts of these nodes; the saved facts of other nodes stay. A full disk is ignored."""
        rows = [(name, facts_of_node.taken_at, to_json(facts_of_node)) for name, facts_of_node in facts.items()]
        with suppress(LocalWriteError), self._database.lazily():
            self._database.executemany("INSERT OR REPLACE INTO facts VALUES (?, ?, ?)", rows)

    def delete_facts(self, node: str) -> None:
        """Deletes the facts of a node."""
        with self._database as database:
            database.execute("DELETE FROM facts WHERE node = ?", (node,))

    def push_conf(self, conf: bytes | None) -> None:
        """Keeps the corosync.conf that is about to be replaced, None where there was none.

        It may hold the key of the ring, so it is kept as a file of mode 0600, like a generation; state.db has only its
        number.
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
        """Removes the conf that was kept last, and returns (whether any was kept, conf); conf None: there was no file.

        Raises FileError where its file is gone; the next call returns the conf before it.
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
