"""Reads the files of PostgreSQL instances, which also works while an instance and Pacemaker are stopped.

The agents of Galera and DRBD compare the saved state themselves, and survive any start.
"""

from collections.abc import Iterable, Mapping, Sequence
from enum import StrEnum
from posixpath import dirname

from corotui.classes import dataclass
from corotui.cluster.events import Purpose
from corotui.cluster.gaps import Topic
from corotui.cluster.reading import Absent, Unread
from corotui.cluster.text import lines_of, one_line, parse_int
from corotui.ssh.fanout import Shells, on_nodes
from corotui.ssh.remote_script import (
    MISSING_SECTION,
    FramedScript,
    OutputSection,
    read_script,
    read_section,
    read_text,
    text_seen,
)
from corotui.ssh.shell import Shell
from corotui.stack.pacemaker.agents import Software, traits_of
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.values import HOLD_PREFIX, is_true
from corotui.stack.replication.layout import DataLayout
from corotui.stack.replication.lineage import Lineage, parse_forks, parse_position, segment_start

_SCRIPT = FramedScript(
    read_script("corotui.stack.replication", "stored.sh"), name="stored-data", topic=Topic.DATA, reuse_shell=True
)
_USUAL_UNITS = ("dbus", "dbus-broker", "rsyslog", "sbd", "syslog", "systemd-journald")
_FAILURES = {
    "failed: pg_controldata": "pg_controldata is missing or has failed",
    "failed: access": "its owner cannot open the data directory",
}
_MAX_DATABASES = 8
_MAX_VALUE = 1000  # characters
_MIN_FREE = 16 << 10  # KiB; one WAL segment


@dataclass(frozen=True, slots=True)
class Database:
    """A replicated PostgreSQL resource, with the defaults of its agent. Reports store the fields by name."""

    resource: str = ""
    clone: str = ""
    user: str = ""
    programs: str = ""
    data: str = ""
    settings: str = ""
    """The argument of `pg_ctl -D`. With Debian's layout, it has only the configuration."""
    socket: str = ""
    port: str = ""
    lock_file: str = ""
    """The file with which `pgsql` keeps a former primary from starting. PAF has none."""
    source_host: str = ""
    source_user: str = ""
    unprobed_nodes: tuple[str, ...] = ()
    """The nodes on which Pacemaker does not look at the instance."""
    standby_nodes: tuple[str, ...] = ()
    held_nodes: tuple[str, ...] = ()
    """The nodes that the doctor keeps it off for a repair."""
    recovery_template: str = ""
    """The file from which PAF writes recovery.conf, up to PostgreSQL 11."""
    has_archive: bool = False
    """True if the agent `pgsql` gives a standby a restore_command."""
    last_primaries: tuple[str, ...] = ()
    """The nodes that the agent has last recorded as the primary. A lost one keeps that record."""

    @property
    def is_paf(self) -> bool:
        return not self.lock_file


class DataState(StrEnum):
    RUNNING = "running"
    STOPPED = "stopped"
    CRASHED = "crashed"
    COPIED = "copied"
    """A base backup that has not been started yet."""
    MISSING = "missing"
    """A node that is held for a repair has no control file."""
    UNKNOWN = "unknown"
    """The node has no instance, or one of its units is repairing the instance. See `UnreadData` for a failed query."""


@dataclass(frozen=True, slots=True)
class StoredData:
    """What the files of one instance show. Reports store the fields by name."""

    database: Database
    node: str
    """The node's name in Pacemaker."""
    state: DataState = DataState.UNKNOWN
    is_primary: bool = False
    """True if the instance runs as a primary, or did so last."""
    lineage: Lineage = Lineage()
    is_locked: bool = False
    full_path: str = ""
    """The directory of the data or the WAL, if its file system is full."""
    config_file: str = ""
    source: tuple[str, str, str] = ("", "", "")
    """The host, port and user of its primary_conninfo."""
    synchronous_names: str = ""
    suspended_names: str = ""
    """The value of synchronous_standby_names before the doctor's command emptied it."""
    is_synchronous_altered: bool = True
    """True if ALTER SYSTEM has set synchronous_standby_names, or had set it before the suspension."""
    layout: DataLayout | None = None
    """Read only before a copy. None if it was not read."""


@dataclass(frozen=True, slots=True)
class UnreadData:
    """An instance whose query has failed, so that it may have any state. Reports store the fields by name."""

    database: Database
    node: str
    """The node's name in Pacemaker."""
    reason: str = ""
    tool: str = ""
    """The program that has failed, if the failure says nothing about the files."""

    def describe(self) -> str:
        """Return a clause that says what could not be read."""
        return f"the data of {self.database.resource} on {self.node} could not be read ({self.reason})"


DataReading = StoredData | UnreadData


def read_copies(readings: Iterable[DataReading]) -> tuple[StoredData, ...]:
    """Return the instances that have answered. The caller must also decide about the others."""
    return tuple(reading for reading in readings if isinstance(reading, StoredData))


def unread_copies(readings: Iterable[DataReading]) -> tuple[UnreadData, ...]:
    return tuple(reading for reading in readings if isinstance(reading, UnreadData))


def databases_of(cib: Cib) -> tuple[Database, ...]:
    """Return the replicated PostgreSQL resources. Pure."""
    found = []
    for name, agent in cib.agents.items():
        clone = cib.promotable_clone(name)
        is_postgresql = traits_of(agent).software in (Software.PAF, Software.PGSQL)
        if is_postgresql and clone is not None:
            found.append(_database(cib, name, clone))
    return tuple(found[:_MAX_DATABASES])


def _database(cib: Cib, name: str, clone: str) -> Database:
    parameters = cib.config(name).parameters
    settings = parameters.get("pgdata", "/var/lib/pgsql/data").rstrip("/")
    unprobed = [item for item in cib.locations if item.resource in (name, clone) and not item.is_probed]
    return Database(
        name,
        clone,
        user=parameters.get("system_user") or parameters.get("pgdba", "postgres"),
        programs=parameters.get("bindir") or dirname(parameters.get("pgctl", "/usr/bin/pg_ctl")),
        data=parameters.get("datadir", settings).rstrip("/"),
        settings=settings,
        socket=parameters.get("pghost", ""),
        port=parameters.get("pgport", ""),
        lock_file=traits_of(cib.agents[name]).lock_path(parameters),
        source_host=parameters.get("master_ip", ""),
        source_user=parameters.get("repuser", ""),
        unprobed_nodes=tuple(item.node for item in unprobed),
        held_nodes=tuple(item.node for item in unprobed if item.name.startswith(HOLD_PREFIX)),
        standby_nodes=tuple(node for node, values in cib.attributes.items() if is_true(values.get("standby", ""))),
        recovery_template=parameters.get("recovery_template", f"{settings}/recovery.conf.pcmk"),
        has_archive=bool(parameters.get("restore_command")),
        last_primaries=recorded_primaries(name, cib),
    )


def recorded_primaries(resource: str, cib: Cib) -> tuple[str, ...]:
    """Both agents keep their record in permanent node attributes, which survive a power cut."""
    nodes = list(cib.node_names.values())
    software = traits_of(cib.agents.get(resource, "")).software
    if software is Software.PAF:
        scores = {node: cib.promotion_score(resource, node) or 0 for node in nodes}
        return tuple(node for node in nodes if scores[node] == max(scores.values()) > 0)
    if software is Software.PGSQL:
        return tuple(node for node in nodes if data_status(resource, cib, node) == "LATEST")
    return ()


def data_status(resource: str, cib: Cib, node: str) -> str:
    """Return how the agent `pgsql` has rated a node's data."""
    return cib.attributes.get(node, {}).get(f"{resource}-data-status", "")


async def query_stored(
    shells: Shells, databases: Sequence[Database], names: Mapping[str, str]
) -> tuple[DataReading, ...]:
    """Return the state of each database on each node. `names` has the Pacemaker name of each node. Never raises."""
    if not databases:
        return ()
    words: list[str] = []
    for item in databases:
        words += (item.resource, item.user, item.programs, item.data, item.settings, item.lock_file)
        words.append(item.recovery_template)

    async def query(shell: Shell) -> Mapping[str, OutputSection]:
        return await _SCRIPT.run(shell, *words, purpose=Purpose.POLL)

    answers = (await on_nodes(shells.for_nodes(names), query)).ok
    readings: list[DataReading] = []
    for node, name in names.items():
        for database in databases:
            if node in answers:
                readings.append(_read(database, name, answers[node]))
            else:
                readings.append(UnreadData(database, name, "the node did not answer"))
    return tuple(readings)


def _read(database: Database, node: str, sections: Mapping[str, OutputSection]) -> DataReading:
    def parse(text: str) -> StoredData | None:
        data = parse_stored(database, node, text)
        return None if data.state is DataState.UNKNOWN else data

    name = f"data-{database.resource}"
    for line in lines_of(text_seen(sections, name)):
        if line in _FAILURES:
            return UnreadData(database, node, _FAILURES[line])
    data = read_section(sections, name, parse)
    if isinstance(data, Unread):
        return UnreadData(database, node, data.reason, _failed_tool(sections, name))
    if isinstance(data, Absent):
        data = StoredData(database, node, DataState.MISSING if node in database.held_nodes else DataState.UNKNOWN)
    if data.state is DataState.RUNNING:
        return data
    jobs = read_text(sections, "jobs")
    if isinstance(jobs, Unread):  # a unit may be rewriting the files
        return UnreadData(database, node, jobs.reason, _failed_tool(sections, "jobs"))
    if any(map(_may_repair, jobs.split())):
        return StoredData(database, node)
    return data


def _failed_tool(sections: Mapping[str, OutputSection], name: str) -> str:
    """The programs that read the files run inside chroot, so its failure may be theirs."""
    tools = [failure.tool for failure in sections.get(name, MISSING_SECTION).failures]
    return "" if not tools or "chroot" in tools else tools[0]


def _may_repair(unit: str) -> bool:
    """True unless the unit is a target, or one of those that Pacemaker's own unit waits for."""
    return unit.endswith(".service") and unit.removesuffix(".service") not in _USUAL_UNITS


def parse_stored(database: Database, node: str, text: str) -> StoredData:
    """Parse the output of stored.sh for one instance. Pure, and never raises."""
    values: dict[str, list[str]] = {}
    for line in lines_of(text):
        key, _, value = line.partition(":")
        values.setdefault(key, []).append(value.strip())

    def value_of(key: str) -> str:
        return one_line(values.get(key, [""])[-1], limit=_MAX_VALUE)

    status = value_of("Database cluster state")
    is_primary = "recovery" not in status or status == "in crash recovery"
    try:
        lineage = _lineage(values, is_primary=is_primary, has_archive=database.has_archive or "archive" in values)
        free = [line.partition(" ") for line in values.get("free", ())]
        full_paths = [path for size, _, path in free if int(size) < _MIN_FREE]
    except KeyError, ValueError:
        return StoredData(database, node)
    if not status or not lineage.system:
        return StoredData(database, node)
    if "running" in values:
        state = DataState.RUNNING
    elif "copied" in values:
        state = DataState.COPIED
    elif status in ("shut down", "shut down in recovery"):
        state = DataState.STOPPED
    else:
        state = DataState.CRASHED
    host, port, user = (value_of(f"source {name}").strip("'") for name in ("host", "port", "user"))
    return StoredData(
        database,
        node,
        state,
        is_primary=is_primary and "copied" not in values,  # a copy has the control file of its source
        lineage=lineage,
        is_locked="locked" in values,
        full_path=one_line(next(iter(full_paths), ""), limit=_MAX_VALUE),
        config_file=value_of("config"),
        source=(database.source_host or host, port or database.port, database.source_user or user),
        synchronous_names=value_of("synchronous"),
        suspended_names=value_of("suspended")[1:-1].replace("''", "'"),
        is_synchronous_altered="from file" not in values if "suspended" in values else "altered" in values,
    )


def _lineage(values: Mapping[str, Sequence[str]], *, is_primary: bool, has_archive: bool) -> Lineage:
    """Raises KeyError or ValueError if the control data is incomplete."""
    timeline = int(values["Latest checkpoint's TimeLineID"][0])
    position = parse_position(values["Latest checkpoint location"][0]) + 1  # the record ends after its location
    replayed_timeline = int(values["Min recovery ending loc's timeline"][0])
    replayed = parse_position(values["Minimum recovery ending location"][0])
    timeline, position = max((timeline, position), (replayed_timeline, replayed))
    if is_primary and "newest" in values:  # the control file gets a new timeline only with the next checkpoint
        timeline = max(timeline, int(values["newest"][0][:8], 16))
    history = "\n".join(f"{line}\n" for line in values.get(f"{timeline:08X}.history", ()))
    size = parse_int(values.get("Bytes per WAL segment", [""])[0]) or 0
    oldest = segment_start(values["oldest"][0], size) if "oldest" in values else 0
    if "copied" in values and "newest" in values and size:  # pg_basebackup fetches the WAL up to the end of a segment
        resumes_at = segment_start(values["newest"][0], size) + size
    elif values["Database cluster state"][0].startswith("shut down"):
        resumes_at = position
    else:  # a crashed instance has replayed more than its control file shows
        resumes_at = 0
    system = values["Database system identifier"][0]
    return Lineage(system, timeline, position, parse_forks(history), oldest, 0 if has_archive else resumes_at)
