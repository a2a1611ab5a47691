"""The cluster history: events and state samples in history.db in the cluster directory.

Only the process that holds the adjacent lock file writes; any process can read. The history is separate from state.db
for three reasons: losing its last second is acceptable, so writes need no fsync; it can grow to hundreds of megabytes;
and corruption of the history does not affect the rollout journal.
"""

import hashlib
import json
import sqlite3
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, replace
from itertools import pairwise
from math import inf
from typing import Any, Final, Self

from corotui.classes import dataclass
from corotui.cluster.events import EventSink, ignore_event
from corotui.cluster.finding import Severity
from corotui.cluster.gaps import FailureKind, QueryGap, ToolFailure, Topic
from corotui.cluster.json_form import from_json_form
from corotui.cluster.masked_values import ValueMask
from corotui.directory.database import Packed, StateDatabase, connect, connect_read_only, unpack
from corotui.directory.directory import Directory
from corotui.errors import CorotuiError
from corotui.monitor.events.kinds import DEPARTURES, FROM_LOGS, RECOVERIES, RETURNS, EventFields, EventKind, EventSource
from corotui.monitor.events.masking import masked_events
from corotui.monitor.events.resources import outages_in
from corotui.monitor.events.tracker import ChangeTracker
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.history.legacy import legacy_event, with_error_reason
from corotui.monitor.history.past import INTERVAL_TABLES, PastTables
from corotui.monitor.history.past import TABLES as PAST_TABLES
from corotui.monitor.link_peaks import LinkPeak, LinkPeaks, link_peaks
from corotui.monitor.membership import merge_views
from corotui.monitor.model import LinkView, NodeView, Ring, RingEvent
from corotui.past.periods import Period
from corotui.past.ring.model import RingPast, RingReading

_EXPECTED = ("nodes", "total_votes", "expected_votes", "device_votes", "needs_device", "absent")
"""The fields of ExpectedRing that are needed to evaluate a stored state."""
_NODE_METRICS = ("retransmits", "token_losses")
_LINK_METRICS = ("latency_us", "down_count", "loss_percent")
"""JSON keys of the link metrics, whose values change with almost every sample.

The values are stored in this order, separately from the cluster state, so that equal states are stored only once. All
other keys of a node's view are part of the state.
"""


@dataclass(frozen=True, slots=True)
class RingSample:
    """The cluster state at one point in time."""

    at: float
    """The time of the sample, in Unix seconds by this machine's clock."""
    state: Mapping[str, Any]  # Any: JSON
    """The expected cluster state and the view of each node, excluding the metrics."""
    state_id: int
    """A hash of the cluster state. Equal states have the same hash."""
    figures: Sequence[Any]  # Any: JSON
    """The metrics of each node: report age in seconds, retransmits, lost tokens, and link latency, failures and loss.

    Samples from early releases have no loss values.
    """


def make_sample(ring: Ring, expected: ExpectedRing, at: float) -> RingSample:
    """Return the sample to store for a cluster state that was observed at `at`."""
    views: list[dict[str, Any]] = []
    figures: list[Any] = []
    for node in _without_values(ring.nodes):
        view: dict[str, Any] = node.to_json()
        taken_at = view.pop("taken_at")
        age = round(at - taken_at, 1) if taken_at else None
        node_metrics = [view.pop(key) for key in _NODE_METRICS]
        link_metrics = [[link.pop(key) for link in view["links"]] for key in _LINK_METRICS]
        figures.append([age, *node_metrics, *link_metrics])
        views.append(view)
    state: dict[str, Any] = {"expected": {name: getattr(expected, name) for name in _EXPECTED}, "nodes": views}
    if ring.expected is not None and ring.expected.joining:
        state["joining"] = ring.expected.joining
        state["expected"] |= {"total_votes": None, "expected_votes": None}
    # The fields of what was not read have their defaults, which would look like a lost quorum or a missing link.
    if unread := [
        [gap.node, gap.topic, gap.failure.tool, gap.failure.kind] for node in ring.nodes for gap in node.gaps
    ]:
        state["unread"] = unread
    digest = hashlib.sha256(json.dumps(state).encode()).digest()
    return RingSample(at, state, int.from_bytes(digest[:8], "big") >> 1, figures)


def _without_values(views: Sequence[NodeView]) -> Sequence[NodeView]:
    """Only a view with an error quotes another program."""
    if any(view.error or (view.pmxcfs is not None and view.pmxcfs.error) for view in views):
        return ValueMask(views).apply(views)
    return views


def ring_of(sample: RingSample) -> Ring:
    """Return the cluster state of a sample, evaluated in the same way as a live state."""
    wanted = sample.state["expected"]
    expected = ExpectedRing(**{**wanted, "nodes": tuple(wanted["nodes"]), "absent": tuple(wanted["absent"])})
    return merge_views(views_of(sample), replace(expected, joining=tuple(sample.state.get("joining", ()))))


def views_of(sample: RingSample) -> list[NodeView]:
    """Return the view of each node in a sample."""
    unread: dict[str, list[QueryGap]] = {}
    for node, topic, tool, kind in sample.state.get("unread", ()):
        unread.setdefault(node, []).append(QueryGap(node, Topic(topic), ToolFailure(tool, FailureKind(kind))))
    views = []
    for state, figures in zip(sample.state["nodes"], sample.figures, strict=True):
        view = _view(state, figures, sample.at)
        views.append(replace(view, gaps=tuple(unread.get(view.name, ()))))
    return views


def _view(state: Mapping[str, Any], figures: Sequence[Any], at: float) -> NodeView:
    age, *values = figures
    links = [dict(link) for link in state["links"]]
    for key, column in zip(_LINK_METRICS, values[len(_NODE_METRICS) :], strict=False):
        for link, value in zip(links, column, strict=True):
            link[key] = value
    document = {**state, **dict(zip(_NODE_METRICS, values, strict=False))}
    document["links"] = links
    document["taken_at"] = 0.0 if age is None else at - age
    return with_error_reason(from_json_form(NodeView, document))


SAME_EVENT: Final = 10.0
"""The maximum difference in seconds between the times at which two corotui processes detect the same event."""


@dataclass(frozen=True, slots=True)
class Watched:
    """A period of uninterrupted monitoring."""

    began: float
    """The time at which monitoring started, in Unix seconds."""
    ended: float
    """The time of the last observation, in Unix seconds."""
    until: float = 0.0
    """The deadline for the next history entry, in Unix seconds. If none is written by then, monitoring has ended."""


@dataclass(frozen=True, slots=True)
class Gap:
    """A period in which the cluster was not monitored."""

    began: float
    """The time of the last observation before the gap, in Unix seconds."""
    ended: float | None
    """The time at which monitoring resumed, in Unix seconds; None if it has not resumed."""

    def to_json(self) -> dict[str, object]:
        """Return the gap as a JSON object."""
        return asdict(self)


def unrecorded(events: Iterable[RingEvent], recorded: Iterable[RingEvent]) -> list[RingEvent]:
    """Return the events that are not in `recorded`, the last events that another corotui process wrote.

    Each recorded event matches at most one of `events`, because a link may have gone down twice.
    """
    unmatched = sorted(recorded, key=lambda event: event.at)
    new: list[RingEvent] = []
    for event in events:
        same = next((other for other in unmatched if _is_same_event(event, other)), None)
        if same is None:
            new.append(event)
        else:
            unmatched.remove(same)
    return new


def _is_same_event(event: RingEvent, other: RingEvent) -> bool:
    def subject(of: RingEvent) -> object:
        if of.kind is EventKind.UNKNOWN:
            return of.wording
        return of.kinds, of.fields.nodes or (of.node,), of.fields.link, of.fields.resource

    return abs(event.at - other.at) <= SAME_EVENT and subject(event) == subject(other)


def changes_in_gap(before: Ring, after: Ring, at: float) -> tuple[RingEvent, ...]:
    """Return the changes between the last state before a gap and the first state after it, observed at `at`.

    A node that has not responded since the gap may still respond, so it does not count as unreachable.
    """
    not_reported = {view.name for view in after.nodes if not view.taken_at}
    known = tuple(replace(view, reachable=view.reachable and view.name not in not_reported) for view in before.nodes)
    tracker = ChangeTracker()
    tracker.update(replace(before, nodes=known), at)
    events = []
    for event in tracker.update(after, at):
        if event.kind is EventKind.LINK_UP:  # when it went down is unknown
            events.append(replace(event, fields=replace(event.fields, seconds=None)))
        else:
            events.append(event)
    return tuple(map(as_inferred, events))


def as_inferred(event: RingEvent) -> RingEvent:
    """Return the event, marked as inferred from the states before and after a gap."""
    return replace(event, source=EventSource.INFERRED)


def gaps(watched: Sequence[Watched], since: float, now: float) -> Iterator[Gap]:
    """Yield the gaps from `since` to `now`. `watched` is sorted and includes the last period before `since`."""
    for before, after in pairwise(watched):
        if after.began > before.ended and after.began >= since:
            yield Gap(before.ended, after.began)
    if watched and now > watched[-1].until:
        yield Gap(watched[-1].ended, None)


LEVELS: Final = ((3600, 10), (24 * 3600, 60), (30 * 24 * 3600, 600))
"""How old samples are thinned out, as (age, step) pairs in seconds.

Among samples older than `age`, one per step and every state change are kept.

All samples of the last hour are kept, at most one per second.
"""
MAX_SIZE: Final = 256 << 20
"""The size limit of history.db in bytes. Above it, the oldest samples are removed regardless of their age."""
MAX_EVENTS: Final = 500_000
"""The maximum number of events in the history. This many events take about 70 MB."""
_TABLES = {
    "ring": (
        """
        CREATE TABLE event (
            id INTEGER PRIMARY KEY,
            at REAL NOT NULL,
            severity TEXT NOT NULL,
            node TEXT,
            text TEXT NOT NULL,
            detail TEXT NOT NULL
        ) STRICT;
        CREATE INDEX event_at ON event (at);
        CREATE TABLE state (id INTEGER PRIMARY KEY, state BLOB NOT NULL) STRICT;
        CREATE TABLE sample (
            at INTEGER PRIMARY KEY, -- Unix milliseconds
            state INTEGER NOT NULL,
            figures BLOB NOT NULL
        ) STRICT;
        CREATE TABLE watched (
            id INTEGER PRIMARY KEY,
            began REAL NOT NULL,
            ended REAL NOT NULL,
            recorder INTEGER NOT NULL,
            until REAL NOT NULL,
            reached INTEGER NOT NULL
        ) STRICT;
        CREATE TABLE thinned (age INTEGER PRIMARY KEY, until INTEGER NOT NULL) STRICT;
        """,
        """
        DROP TABLE thinned;
        ALTER TABLE watched RENAME TO old_watched;
        CREATE TABLE watched (
            id INTEGER PRIMARY KEY,
            began REAL NOT NULL,
            ended REAL NOT NULL,
            until REAL NOT NULL
        ) STRICT;
        INSERT INTO watched SELECT id, began, ended, until FROM old_watched;
        DROP TABLE old_watched;
        """,
    ),
    # A separate part, because the previous release ignores parts that it does not know and so can still use the file.
    # The new columns are NULL in the rows that it writes.
    "event kinds": (
        """
        ALTER TABLE event ADD COLUMN kind TEXT;
        ALTER TABLE event ADD COLUMN fields TEXT;
        ALTER TABLE event ADD COLUMN source TEXT;
        """,
    ),
    "stability": PAST_TABLES,
    "intervals": INTERVAL_TABLES,
}
_FROM_LOGS = "source = 'journal' AND kind LIKE 'resource-%'"
_CLEANUP_INTERVAL = 60.0  # seconds between two rounds of thinning
_ORPHANS_INTERVAL = 3600.0  # seconds between two searches for states without a sample; each reads all samples


@dataclass(frozen=True, slots=True)
class HistoryEntry:
    """The data that is written to the history in one transaction."""

    watched: Watched
    """The current period of uninterrupted monitoring."""
    samples: tuple[RingSample, ...] = ()
    """The cluster states, oldest first."""
    events: tuple[RingEvent, ...] = ()
    """The events, oldest first."""
    past: RingPast | None = None
    ring: Ring | None = None
    """The last state. Its names and addresses are kept in the texts of the events."""


class HistoryReader:
    """A connection for reading the history of a cluster directory. Close it, or use it as a context manager.

    Any thread may use the connection, but only one thread at a time.
    """

    def __init__(self, database: StateDatabase) -> None:
        self._database = database
        self._past = PastTables(database)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Close the database."""
        self._database.close()

    def events(self, since: float, until: float) -> Iterator[RingEvent]:
        """Yield the events between two times, oldest first."""
        for _, event in self._numbered_events(since, until):
            yield event

    def _numbered_events(self, since: float, until: float, condition: str = "1") -> Iterator[tuple[int, RingEvent]]:
        # All columns, because a file that only earlier releases wrote has fewer.
        query = f"SELECT * FROM event WHERE at >= ? AND at <= ? AND {condition} ORDER BY at, id"  # noqa: S608 - constant
        rows = self._database.execute(query, (since, until))
        columns = [column[0] for column in rows.description]
        for row in rows:
            values = dict(zip(columns, row, strict=True))
            yield values["id"], _event(values)

    def last_events(self, until: float, most: int) -> tuple[RingEvent, ...]:
        """Return the last events up to a time, oldest first."""
        oldest = "SELECT at FROM event WHERE at <= ? ORDER BY at DESC LIMIT 1 OFFSET ?"
        row = self._database.execute(oldest, (until, most - 1)).fetchone()
        return tuple(self.events(row[0] if row else 0.0, until))[-most:]

    def next_change(self, at: float, *, back: bool) -> float | None:
        """Return the time of the event after `at` (before `at` if `back` is true), or None if there is no event."""
        query = "SELECT max(at) FROM event WHERE at < ?" if back else "SELECT min(at) FROM event WHERE at > ?"
        found: float | None = self._database.execute(query, (at,)).fetchone()[0]
        return found

    def watched(self, since: float, until: float) -> tuple[Watched, ...]:
        """Return the monitored periods between two times, oldest first, plus the adjacent period on each side."""
        rows = self._database.execute(
            "SELECT began, ended, until FROM watched"
            " WHERE id >= coalesce((SELECT max(id) FROM watched WHERE ended < ?), 0)"
            " AND id <= coalesce((SELECT min(id) FROM watched WHERE began > ?), 9e18) ORDER BY id",
            (since, until),
        )
        return tuple(Watched(*row) for row in rows)

    def past(self, since: float, until: float, step: float) -> RingPast:
        """Return what is stored about a period, with one reading for each `step` seconds."""
        watched = tuple(Period(period.began, period.ended) for period in self.watched(since, until))
        recoveries = (event for _, event in self._numbered_events(since, inf, _FROM_LOGS))
        outages = outages_in(recoveries) if self._has_event_kinds() else ()
        return replace(self._past.read(since, until, step), watched=watched, outages=outages)

    def _has_event_kinds(self) -> bool:
        query = "SELECT 1 FROM pragma_table_info('event') WHERE name = 'kind'"
        return self._database.execute(query).fetchone() is not None

    def readings(self, period: Period) -> list[RingReading]:
        """Return every reading of a short period, with the nodes' loads."""
        return self._past.readings(period.since, period.until)

    def sample_at(self, at: float) -> RingSample | None:
        """Return the last sample at or before the given time, or None if all samples are newer."""
        row = self._database.execute(
            "SELECT sample.at, state.state, state.id, figures FROM sample JOIN state ON state.id = sample.state"
            " WHERE sample.at <= ? ORDER BY sample.at DESC LIMIT 1",
            (round(at * 1000),),
        ).fetchone()
        return RingSample(row[0] / 1000, unpack(row[1]), row[2], unpack(row[3])) if row else None


def _event(row: Mapping[str, Any]) -> RingEvent:
    severity = Severity(row["severity"])
    if row.get("kind") is not None:
        with suppress(ValueError):  # a later release may store kinds and values that this one does not know
            fields = from_json_form(EventFields, json.loads(row["fields"]))
            kind = EventKind(row["kind"])
            return RingEvent(row["at"], kind, severity, row["node"], fields, EventSource(row["source"]))
    return legacy_event(row["at"], row["text"], severity, row["node"], row["detail"])


def _row(event: RingEvent) -> tuple[object, ...]:
    """Return the column values of an event's database row.

    An event that an earlier release stored as text cannot be rendered from its fields, so it is stored without a kind.
    """
    common = (event.at, event.severity, event.node, event.text, event.detail)
    if event.stored_wording is not None:
        return (*common, None, None, None)
    return (*common, event.kind, event.fields_json(), event.source)


def read_history(directory: Directory) -> HistoryReader:
    """Open an existing history without changing it, whichever release wrote it. Raises WorkError and FileError."""
    return HistoryReader(connect_read_only(directory.history_db, _TABLES))


class RingHistory(HistoryReader):
    """A read-write connection to the history database."""

    def __init__(self, directory: Directory, report: EventSink = ignore_event) -> None:
        """Open the history, and create or migrate it if necessary. Raises the same errors as `connect`."""
        super().__init__(connect(directory.history_db, _TABLES, durable=False, report=report))
        self._next_cleanup = 0.0
        self._next_orphans = 0.0

    def write(self, entry: HistoryEntry) -> None:
        """Write the entry atomically."""
        period = entry.watched
        with self._database as database:
            database.execute("BEGIN IMMEDIATE")
            last = database.execute("SELECT id, ended FROM watched ORDER BY id DESC LIMIT 1").fetchone()
            if last is not None and period.began <= last[1] <= period.ended:
                database.execute(
                    "UPDATE watched SET ended = ?, until = ? WHERE id = ?", (period.ended, period.until, last[0])
                )
            else:
                spans = (period.began, period.ended, period.until)
                database.execute("INSERT INTO watched (began, ended, until) VALUES (?, ?, ?)", spans)
            self._insert_events(entry.events, entry.ring)
            for sample in entry.samples:
                if not database.execute("SELECT 1 FROM state WHERE id = ?", (sample.state_id,)).fetchone():
                    database.execute("INSERT INTO state VALUES (?, ?)", (sample.state_id, Packed(sample.state)))
                database.execute(
                    "INSERT OR REPLACE INTO sample VALUES (?, ?, ?)",
                    (round(sample.at * 1000), sample.state_id, Packed(sample.figures)),
                )
            if entry.past is not None:
                self._past.write(entry.past)
        if entry.past is not None:
            self._past.mark_written(entry.past)

    def fill_gap(self, gap: Gap, events: Iterable[RingEvent]) -> bool:
        """Replace the inferred events of a monitoring gap with `events`, which were reconstructed from the journals.

        Returns False if the gap already has events from the journals.
        """
        until = (gap.ended or 0.0) + SAME_EVENT
        with self._database as database:
            database.execute("BEGIN IMMEDIATE")
            sources = {
                number: event.source
                for number, event in self._numbered_events(gap.began, until)
                if event.kind not in (*FROM_LOGS, *RECOVERIES, EventKind.OPERATION)  # the replay does not produce these
            }
            if EventSource.JOURNAL in sources.values():
                return False
            inferred = [(number,) for number, source in sources.items() if source is EventSource.INFERRED]
            database.executemany("DELETE FROM event WHERE id = ?", inferred)
            self._insert_events(events)
        return True

    def revise(self, since: float, revised: Callable[[Sequence[RingEvent]], Sequence[RingEvent]]) -> None:
        """Replace the events since a time with the result of `revised`, atomically. Unchanged rows are kept."""
        with self._database as database:
            database.execute("BEGIN IMMEDIATE")
            stored = dict(self._numbered_events(since, inf))
            wanted = Counter(revised(list(stored.values())))
            for number, event in stored.items():
                if wanted[event]:
                    wanted[event] -= 1
                else:
                    database.execute("DELETE FROM event WHERE id = ?", (number,))
            self._insert_events(wanted.elements())

    def _insert_events(self, events: Iterable[RingEvent], ring: Ring | None = None) -> None:
        self._database.executemany(
            "INSERT INTO event (at, severity, node, text, detail, kind, fields, source)"
            " VALUES (?, ?, ?, ?, ?, ?, ?, ?)",
            [_row(event) for event in masked_events(events, ring)],
        )

    def prune(self, now: float) -> None:
        """Thin out old samples and enforce the size limit, at most once a minute."""
        if 0 < self._next_cleanup - now <= _CLEANUP_INTERVAL:
            return
        with self._database as database:
            database.execute("BEGIN IMMEDIATE")
            for age, interval in LEVELS:
                self._thin(age, interval * 1000, now)
            self._past.prune(now)
            self._enforce_limits()
            if now >= self._next_orphans:
                self._remove_unused_states()
                self._next_orphans = now + _ORPHANS_INTERVAL
        self._next_cleanup = now + _CLEANUP_INTERVAL

    def _thin(self, age: int, step: int, now: float) -> None:
        """Thin out samples older than `age` seconds.

        The first sample in each interval of `step` ms and the first sample of each new state are kept.
        """
        self._database.execute(
            "DELETE FROM sample WHERE at IN (SELECT at FROM"
            " (SELECT at, state, lag(at) OVER by_time AS last, lag(state) OVER by_time AS state_before FROM sample"
            " WHERE at < ? WINDOW by_time AS (ORDER BY at))"
            " WHERE state = state_before AND at / ? = last / ?)",
            (int(now - age) * 1000 // step * step, step, step),
        )

    def _enforce_limits(self) -> None:
        """Remove the events beyond MAX_EVENTS, and the oldest samples if the file exceeds MAX_SIZE."""
        execute = self._database.execute
        execute("DELETE FROM event WHERE id <= (SELECT max(id) FROM event) - ?", (MAX_EVENTS,))
        pages = execute("PRAGMA page_count").fetchone()[0]
        free = execute("PRAGMA freelist_count").fetchone()[0]
        size = execute("PRAGMA page_size").fetchone()[0]
        if (pages - free) * size > MAX_SIZE:
            count = execute("SELECT count(*) FROM sample").fetchone()[0]
            execute("DELETE FROM sample WHERE at IN (SELECT at FROM sample ORDER BY at LIMIT ?)", (count // 20 + 1,))
            self._remove_unused_states()

    def _remove_unused_states(self) -> None:
        self._database.execute("DELETE FROM state WHERE id NOT IN (SELECT state FROM sample)")


def latest_events(directory: Directory, since: float) -> tuple[RingEvent, ...]:
    """Return the events since `since`, oldest first; empty if the history is missing or unreadable."""
    return _read_or(directory, lambda history: tuple(history.events(since, inf)), ())


def stored_past(directory: Directory, since: float, until: float, step: float) -> RingPast:
    """Return what `HistoryReader.past` returns; empty if the history is missing or unreadable."""
    return _read_or(directory, lambda history: history.past(since, until, step), RingPast())


def recent_past(directory: Directory, age: float) -> RingPast:
    """Return the stored past of the last `age` seconds, with one reading for the whole period."""
    now = time.time()
    return stored_past(directory, now - age, now, age)


def stored_readings(directory: Directory, period: Period) -> list[RingReading]:
    """Return what `HistoryReader.readings` returns; empty if the history is missing or unreadable."""
    return _read_or(directory, lambda history: history.readings(period), [])


def _read_or[T](directory: Directory, read: Callable[[HistoryReader], T], default: T) -> T:
    if not directory.history_db.exists():
        return default
    try:
        with read_history(directory) as history:
            return read(history)
    except CorotuiError, sqlite3.Error:
        return default  # `recording` reports what is wrong with the file


def replication_history(directory: Directory) -> tuple[RingEvent, ...]:
    """Return the promotions, and the changes of the replication and the members in the last week, oldest first."""
    kinds = {EventKind.RESOURCE_PROMOTED, EventKind.REPLICATION_BROKEN, EventKind.REPLICATION_RESTORED}
    kinds.update(DEPARTURES, RETURNS)
    return tuple(event for event in latest_events(directory, time.time() - 7 * 24 * 3600) if event.kind in kinds)


_EVENTS: Final = 100
"""The number of recent events that are shown for a past point in time."""
METRIC_STEPS: Final = 24
"""The number of steps into which a period is divided for link metrics."""
_MAX_SAMPLE_AGE: Final = 60.0
"""The maximum age in seconds of a sample that is used for a time step of the link metrics."""
LinkMetrics = Mapping[tuple[int, str], Sequence[LinkView | None]]
"""Each link's state at the end of each time step, by link number and peer; None for unmonitored steps."""


@dataclass(frozen=True, slots=True)
class PastRing:
    """The cluster state at a past point in time."""

    at: float
    """The time for which the cluster state was requested, in Unix seconds."""
    seen_at: float
    """The time of the last observation at or before `at`, in Unix seconds."""
    ring: Ring
    """The cluster state at `seen_at`."""
    gap: Gap | None
    """The monitoring gap that contains `at`; None if the cluster was monitored at that time."""
    events: tuple[RingEvent, ...] = ()
    """The last events up to `at`, oldest first."""


def load_past_ring(directory: Directory, at: float, now: float) -> PastRing | None:
    """Return the cluster state at a past time; None if the history lacks it. Raises the errors of `read_history`."""
    if not directory.history_db.exists():
        return None
    with read_history(directory) as history:
        return past_ring(history, at, now)


def adjacent_event(directory: Directory, at: float, *, back: bool) -> float | None:
    """Return the time of the next or the previous stored event, or None."""
    return _read_or(directory, lambda history: history.next_change(at, back=back), None)


def load_link_metrics(directory: Directory, node: str, since: float, until: float) -> LinkMetrics:
    """Return a node's link states over a period, in `METRIC_STEPS` steps. Raises the errors of `read_history`."""
    figures: dict[tuple[int, str], list[LinkView | None]] = {}
    for number, views in _sampled_views(directory, since, until, METRIC_STEPS):
        for view in views:
            for link in view.links if view.name == node else ():
                figures.setdefault((link.link, link.peer), [None] * METRIC_STEPS)[number] = link
    return figures


def load_link_peaks(directory: Directory, since: float, until: float, steps: int) -> LinkPeaks:
    """Return the peaks of all links over a period. Raises the errors of `read_history`."""
    peaks: dict[int, list[LinkPeak | None]] = {}
    for number, views in _sampled_views(directory, since, until, steps):
        for link, peak in link_peaks(views).items():
            peaks.setdefault(link, [None] * steps)[number] = peak
    return peaks


def _sampled_views(
    directory: Directory, since: float, until: float, steps: int
) -> Iterator[tuple[int, Sequence[NodeView]]]:
    """Yield the number of each monitored time step, with the nodes' views at its end."""
    if not directory.history_db.exists():
        return
    step = (until - since) / steps
    with read_history(directory) as history:
        for number in range(steps):
            sample = history.sample_at(since + (number + 1) * step)
            if sample is not None and sample.at >= since + number * step - _MAX_SAMPLE_AGE:
                yield number, views_of(sample)


def past_ring(history: HistoryReader, at: float, now: float) -> PastRing | None:
    """Return the cluster state at a past time; None if that time predates the history."""
    sample = history.sample_at(at)
    if sample is None:
        return None
    around = (gap for gap in gaps(history.watched(at, at), 0, now) if gap.began < at)
    containing_gap = next((gap for gap in around if gap.ended is None or at < gap.ended), None)
    return PastRing(at, sample.at, ring_of(sample), containing_gap, history.last_events(at, _EVENTS))
