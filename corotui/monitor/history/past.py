"""The tables of history.db that hold a `RingPast`."""

import json
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import astuple, fields
from math import inf
from operator import attrgetter
from typing import Final

from corotui.cluster.json_form import from_json_form, to_json_form
from corotui.directory.database import Packed, StateDatabase, unpack
from corotui.past.periods import Period, united
from corotui.past.ring.merging import is_open, merged_disturbances, merged_intervals
from corotui.past.ring.model import (
    WEEK,
    Disturbance,
    DisturbanceKind,
    Interval,
    IntervalKind,
    NodeLoad,
    RingPast,
    RingReading,
    ServiceTransition,
)
from corotui.past.tolerances import SAME_TIME

TABLES: Final = (
    """
    CREATE TABLE disturbance (id INTEGER PRIMARY KEY, at REAL NOT NULL, until REAL, value TEXT NOT NULL) STRICT;
    CREATE INDEX disturbance_at ON disturbance (at);
    CREATE TABLE observed (node TEXT NOT NULL, since REAL NOT NULL, until REAL NOT NULL) STRICT;
    CREATE TABLE reading (at INTEGER PRIMARY KEY, wait REAL, latency INTEGER, loads BLOB NOT NULL, timeout REAL) STRICT;
    CREATE TABLE service_change (
        at REAL NOT NULL, service TEXT NOT NULL, state TEXT NOT NULL, place TEXT NOT NULL
    ) STRICT;
    CREATE INDEX service_change_at ON service_change (at);
    """,
)
INTERVAL_TABLES: Final = (
    """
    CREATE TABLE interval (
        id INTEGER PRIMARY KEY, kind TEXT NOT NULL, nodes TEXT NOT NULL, since REAL NOT NULL, until REAL NOT NULL,
        link INTEGER, ring INTEGER, has_onset INTEGER NOT NULL, has_ended INTEGER NOT NULL
    ) STRICT;
    CREATE INDEX interval_until ON interval (until);
    """,
)
_READINGS_KEPT = WEEK + 86400  # seconds
_KEPT = 400 * 86400  # seconds
_MAX_INTERVALS = 200_000  # about 20 MB
_MAX_ROWS = 20_000  # of one kind that are read for a timeline; the newest are kept
_COPY = 0.01  # seconds; the partitions of a split lose their tokens further apart
_AT = attrgetter("at")
_FIGURES = attrgetter(*(figure.name for figure in fields(NodeLoad)))


class PastTables:
    """Reads and writes the tables. The caller of a writing method holds the transaction."""

    def __init__(self, database: StateDatabase) -> None:
        self._database = database
        self._written = RingPast()

    def _has(self, table: str) -> bool:
        """False in a file that only earlier releases have written."""
        return self._database.execute("SELECT 1 FROM sqlite_master WHERE name = ?", (table,)).fetchone() is not None

    def read(self, since: float, until: float, step: float) -> RingPast:
        """Return a period, with one reading for each `step` seconds that has the highest values but no loads."""
        if not self._has("reading"):
            return RingPast()
        execute = self._database.execute
        observed: dict[str, list[Period]] = defaultdict(list)
        for node, *times in execute("SELECT * FROM observed WHERE until >= ? AND since <= ?", (since, until)):
            observed[node].append(Period(*times))
        readings = execute(
            "SELECT min(at), max(wait), max(latency) FROM reading WHERE at BETWEEN ? AND ?"
            " GROUP BY CAST(at / ? AS INTEGER) ORDER BY 1",
            (since, until, step),
        )
        # With max(), SQLite takes the other columns from the row that has the maximum.
        before = execute("SELECT max(at), service, state, place FROM service_change WHERE at < ? GROUP BY 2", (since,))
        changes = execute("SELECT * FROM service_change WHERE at BETWEEN ? AND ? ORDER BY at", (since, until))
        last = execute("SELECT timeout FROM reading WHERE at <= ? ORDER BY at DESC LIMIT 1", (until,)).fetchone()
        return RingPast(
            _without_copies(item for _, item in self._disturbances(since, until)),
            {node: united(periods) for node, periods in observed.items()},
            tuple(RingReading(*row) for row in readings),
            tuple(sorted((ServiceTransition(*row) for row in (*before, *changes)), key=_AT)),
            timeout=last[0] if last else None,
            intervals=tuple(item for _, item in self._intervals(since, until)) if self._has("interval") else (),
        )

    def _intervals(self, since: float, until: float) -> Iterator[tuple[int, Interval]]:
        rows = self._database.execute(
            "SELECT id, kind, nodes, since, until, link, ring, has_onset, has_ended FROM interval"
            " WHERE until >= ? AND since <= ? ORDER BY since DESC LIMIT ?",
            (since, until, _MAX_ROWS),
        )
        for number, kind, nodes, began, ended, link, ring, has_onset, has_ended in reversed(rows.fetchall()):
            with suppress(ValueError):  # a later release may store kinds that this one does not know
                values = (began, ended, link, ring, bool(has_onset), bool(has_ended))
                yield number, Interval(IntervalKind(kind), tuple(nodes.split()), *values)

    def _disturbances(self, since: float, until: float) -> Iterator[tuple[int, Disturbance]]:
        rows = self._database.execute(
            "SELECT id, value FROM disturbance WHERE at <= ? AND (at >= ? OR until IS NULL OR until >= ?)"
            " ORDER BY at DESC LIMIT ?",
            (until, since, since, _MAX_ROWS),
        )
        for number, value in reversed(rows.fetchall()):
            with suppress(ValueError):  # a later release may store kinds that this one does not know
                yield number, from_json_form(Disturbance, json.loads(value))

    def readings(self, since: float, until: float) -> list[RingReading]:
        """Return every reading of a short period, with the nodes' loads."""
        if not self._has("reading"):
            return []
        rows = self._database.execute(
            "SELECT at, wait, latency, loads FROM reading WHERE at BETWEEN ? AND ?", (since, until)
        )
        return [
            RingReading(at, wait, latency, {node: NodeLoad(*load) for node, load in unpack(loads).items()})
            for at, wait, latency, loads in rows
        ]

    def write(self, past: RingPast) -> None:
        """Add what is not stored yet."""
        database = self._database
        if past.disturbances != self._written.disturbances:
            self._write_disturbances(past)
        if changed := sorted(set(past.intervals) - set(self._written.intervals), key=attrgetter("since")):
            self._write_intervals(changed)
        for node, periods in past.observed.items():
            for period in periods:
                self._write_period(node, period)
        (last,) = database.execute("SELECT coalesce(max(at), 0) FROM reading").fetchone()
        for reading in (reading for reading in past.readings if int(reading.at) > last):
            loads = Packed({node: list(_FIGURES(load)) for node, load in reading.loads.items()})
            row = (int(reading.at), reading.wait, reading.latency, loads, past.timeout)
            database.execute("INSERT OR REPLACE INTO reading VALUES (?, ?, ?, ?, ?)", row)
        (last,) = database.execute("SELECT coalesce(max(at), 0) FROM service_change").fetchone()
        rows = [astuple(change) for change in past.services if change.at > last]
        database.executemany("INSERT INTO service_change VALUES (?, ?, ?, ?)", rows)

    def mark_written(self, past: RingPast) -> None:
        """Note that the transaction with `write` has been committed."""
        self._written = past

    def _write_disturbances(self, past: RingPast) -> None:
        times = [*(item.at for item in past.disturbances[:1]), *(part.since for part in past.ring_observed[:1])]
        if not times:
            return
        since = min(times) - SAME_TIME
        stored = {item: number for number, item in self._disturbances(since, float("inf"))}
        intervals = tuple(item for _, item in self._intervals(since, float("inf")))
        for item in merged_disturbances(RingPast(tuple(stored), intervals=intervals), past):
            if stored.pop(item, None) is None:
                row = (item.at, None if is_open(item) else item.at + (item.seconds or 0.0), to_json_form(item))
                self._database.execute("INSERT INTO disturbance (at, until, value) VALUES (?, ?, ?)", row)
        self._database.executemany("DELETE FROM disturbance WHERE id = ?", [(number,) for number in stored.values()])

    def _write_intervals(self, changed: Sequence[Interval]) -> None:
        stored = {item: number for number, item in self._intervals(changed[0].since - SAME_TIME, float("inf"))}
        for item in merged_intervals(list(stored), changed):
            if stored.pop(item, None) is None:
                kind, nodes, *values = astuple(item)
                row = (kind, " ".join(nodes), *values)
                self._database.execute("INSERT INTO interval VALUES (NULL, ?, ?, ?, ?, ?, ?, ?, ?)", row)
        self._database.executemany("DELETE FROM interval WHERE id = ?", [(number,) for number in stored.values()])

    def _write_period(self, node: str, period: Period) -> None:
        touching = "FROM observed WHERE node = ? AND until >= ? AND since <= ?"
        values = (node, period.since, period.until)
        stored = [Period(*row) for row in self._database.execute(f"SELECT since, until {touching}", values)]
        (whole,) = united((period, *stored))
        if stored != [whole]:
            self._database.execute(f"DELETE {touching}", values)
            self._database.execute("INSERT INTO observed VALUES (?, ?, ?)", (node, whole.since, whole.until))

    def prune(self, now: float) -> None:
        """Remove what is too old."""
        self._database.execute("DELETE FROM reading WHERE at < ?", (now - _READINGS_KEPT,))
        self._database.execute("DELETE FROM disturbance WHERE at < ?", (now - _KEPT,))
        self._database.execute("DELETE FROM interval WHERE until < ?", (now - _KEPT,))
        self._database.execute("DELETE FROM interval WHERE id <= (SELECT max(id) FROM interval) - ?", (_MAX_INTERVALS,))
        self._database.execute("DELETE FROM observed WHERE until < ?", (now - _KEPT,))
        self._database.execute("DELETE FROM service_change WHERE at < ?", (now - _KEPT,))


def _without_copies(disturbances: Iterable[Disturbance]) -> tuple[Disturbance, ...]:
    """A history can have one token loss twice. No ring loses its token again before it has formed."""
    kept = []
    last_loss = -inf
    for item in disturbances:
        if item.kind is DisturbanceKind.TOKEN_LOST:
            is_copy = item.at - last_loss < _COPY
            last_loss = item.at
            if is_copy:
                continue
        kept.append(item)
    return tuple(kept)
