"""The tables of history.db that hold a `RingPast`."""

from __future__ import annotations

import json
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import astuple, fields, replace
from operator import attrgetter
from typing import Final

from corotui.directory.database import Packed, StateDatabase, unpack
from corotui.monitor.json_form import from_json_form, to_json_form
from corotui.monitor.stability.model import (
    WEEK,
    Disturbance,
    DisturbanceKind,
    NodeLoad,
    Period,
    RingPast,
    RingReading,
    ServiceTransition,
    united,
)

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
_READINGS_KEPT = WEEK + 86400  # seconds
_KEPT = 400 * 86400  # seconds
_MAX_ROWS = 20_000  # of one kind that are read for a timeline; the newest are kept
_SAME = 1.5  # seconds by which two reads date one disturbance differently, if a clock is wrong
_PROVISIONAL = (DisturbanceKind.TOKEN_LATE, DisturbanceKind.LINK_FAILURE, DisturbanceKind.RETRANSMITS)
"""What may turn out to be a part of something else when more lines are read."""
_AT = attrgetter("at")
_FIGURES = attrgetter(*(figure.name for figure in fields(NodeLoad)))


def merged_disturbances(earlier: Sequence[Disturbance], fresh: RingPast) -> tuple[Disturbance, ...]:
    """Return an earlier result, corrected by a fresh one. A reboot can have erased the lines of the earlier one."""
    found = list(fresh.disturbances)
    unmatched = set(range(len(found)))
    observed = fresh.ring_observed
    kept = []
    for item in earlier:
        position = _match(item, fresh.disturbances, unmatched)
        if position is not None:
            unmatched.remove(position)
            if item.nodes and not found[position].nodes:
                found[position] = item
        elif item.kind not in _PROVISIONAL or not any(part.since <= item.at <= part.until for part in observed):
            kept.append(_closed(item, observed))
    return tuple(sorted((*kept, *found), key=_AT))


def _match(item: Disturbance, others: Sequence[Disturbance], unmatched: set[int]) -> int | None:
    for position in range(bisect_left(others, item.at - _SAME, key=_AT), len(others)):
        other = others[position]
        if other.at > item.at + _SAME:
            break
        is_about_node = item.kind in (DisturbanceKind.PAUSE, DisturbanceKind.ABSENCE)
        if position in unmatched and other.kind is item.kind and (other.nodes == item.nodes or not is_about_node):
            return position
    return None


def _is_open(item: Disturbance) -> bool:
    return item.seconds is None and item.kind is not DisturbanceKind.TOKEN_LOST


def _closed(item: Disturbance, observed: Sequence[Period]) -> Disturbance:
    """If no log shows the end of an absence or a link failure any more, it ended before the logs begin."""
    later = [part.since for part in observed if part.since > item.at]
    return replace(item, seconds=later[0] - item.at) if _is_open(item) and later else item


def merged_past(stored: RingPast, live: RingPast) -> RingPast:
    """Return the stored past with what monitoring or a read of the logs knows. Pure."""
    nodes = dict.fromkeys((*stored.observed, *live.observed))
    return RingPast(
        merged_disturbances(stored.disturbances, live),
        {node: united((*stored.observed.get(node, ()), *live.observed.get(node, ()))) for node in nodes},
        tuple(sorted((*stored.readings, *live.readings), key=_AT)),
        tuple(sorted(dict.fromkeys((*stored.services, *live.services)), key=_AT)),
        stored.watched,
        live.timeout or stored.timeout,
    )


class PastTables:
    """Reads and writes the tables. The caller of a writing method holds the transaction."""

    def __init__(self, database: StateDatabase) -> None:
        self._database = database
        self._written: tuple[Disturbance, ...] | None = None

    @property
    def _exist(self) -> bool:
        """False in a file that only earlier releases have written."""
        return self._database.execute("SELECT 1 FROM sqlite_master WHERE name = 'reading'").fetchone() is not None

    def read(self, since: float, until: float, step: float) -> RingPast:
        """Return a period, with one reading for each `step` seconds that has the highest values but no loads."""
        if not self._exist:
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
            tuple(item for _, item in self._disturbances(since, until)),
            {node: united(periods) for node, periods in observed.items()},
            tuple(RingReading(*row) for row in readings),
            tuple(sorted((ServiceTransition(*row) for row in (*before, *changes)), key=_AT)),
            timeout=last[0] if last else None,
        )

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
        if not self._exist:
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
        if past.disturbances != self._written:
            self._write_disturbances(past)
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
        self._written = past.disturbances

    def _write_disturbances(self, past: RingPast) -> None:
        times = [*(item.at for item in past.disturbances[:1]), *(part.since for part in past.ring_observed[:1])]
        if not times:
            return
        stored = {item: number for number, item in self._disturbances(min(times) - _SAME, float("inf"))}
        for item in merged_disturbances(list(stored), past):
            if stored.pop(item, None) is None:
                row = (item.at, None if _is_open(item) else item.at + (item.seconds or 0.0), to_json_form(item))
                self._database.execute("INSERT INTO disturbance (at, until, value) VALUES (?, ?, ?)", row)
        self._database.executemany("DELETE FROM disturbance WHERE id = ?", [(number,) for number in stored.values()])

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
        self._database.execute("DELETE FROM observed WHERE until < ?", (now - _KEPT,))
        self._database.execute("DELETE FROM service_change WHERE at < ?", (now - _KEPT,))
