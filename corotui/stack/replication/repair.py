"""Decides whether the data of a stopped PostgreSQL instance needs a repair, and writes the commands for it. Pure.

corotui never runs these commands. They delete nothing but an unfinished copy.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from enum import StrEnum

from corotui.classes import dataclass
from corotui.cluster.commands import command, quote
from corotui.cluster.phrasing import format_list
from corotui.stack.pacemaker.status import Pacemaker
from corotui.stack.replication.comparison import Standing, compare_copies
from corotui.stack.replication.layout import CONFIGURATION
from corotui.stack.replication.stored import DataReading, DataState, StoredData, UnreadData, unread_copies

_RECOVERY_SECONDS = "3600"
_MAY_RUN = (DataState.RUNNING, DataState.UNKNOWN)

Promoted = Mapping[str, Sequence[str]]
"""The nodes on which Pacemaker has promoted each resource."""


class DataDamage(StrEnum):
    """What is wrong with the data of an instance. The values are finding codes."""

    CRASHED = "data-crashed"
    """The instance must recover its own data."""
    DIVERGED = "data-diverged"
    """The instance needs a copy of the primary's data."""
    MISSING = "data-missing"
    """A repair has left the instance without its data."""
    LOCKED = "data-locked"
    """The agent does not start this former primary, and no other primary runs."""
    AHEAD = "data-ahead"
    """The instance has newer data than the running primary."""
    UNCOMPARED = "data-uncompared"
    """The instance may have diverged, but the data of the promoted instance could not be read."""
    OUTDATED = "data-outdated"
    """The instance was a primary or is held for a repair, and the node that has taken over does not run."""


@dataclass(frozen=True, slots=True)
class DataProblem:
    """An instance that cannot rejoin as it is."""

    data: StoredData
    damage: DataDamage
    reason: str
    """A clause, such as "pgsqld on node1 has crashed as the primary"."""
    primary: str = ""
    """The node of the primary with which the instance was compared. Only a promoted one is the source of a copy."""
    newer: str = ""
    """The node of a stopped or unread instance that was the primary later, and so must start first."""
    rival: str = ""
    """The node of another locked or running primary, if the files do not show which of the two was the primary last."""
    lacks_wal: bool = False
    """True if the instance needs a copy only because it is too old to follow."""

    @property
    def causes_fencing(self) -> bool:
        """True if Pacemaker's probe would get the node fenced. PAF cannot stop a crashed instance (pgsql_stop, 2.3)."""
        return self.data.database.is_paf and self.data.state is DataState.CRASHED


def running_primary(stored: Sequence[StoredData], resource: str) -> StoredData | None:
    """Return the primary of a resource, or None unless exactly one is running."""
    own = [data for data in stored if data.database.resource == resource]
    primaries = [data for data in own if data.state is DataState.RUNNING and data.is_primary]
    return primaries[0] if len(primaries) == 1 else None


def promoted_nodes(state: Pacemaker | None) -> Promoted:
    """Return where Pacemaker has promoted each resource. A lost node counts until it is fenced."""
    return {resource.name: resource.promoted for resource in state.resources} if state else {}


def data_problems(
    stored: Sequence[StoredData], promoted: Promoted, last_seen: Mapping[str, str] | None = None
) -> Iterator[DataProblem]:
    """Yield a problem for each stopped instance that needs a repair.

    `last_seen` has the node of each resource's last promotion in the history.
    """
    for data in stored:
        if data.state in _MAY_RUN:
            continue
        resource = data.database.resource
        others = [other for other in stored if other.database.resource == resource and other is not data]
        # Pacemaker lists a lost primary as promoted until it is fenced, even if that node has booted since.
        stopped = [data.node, *(other.node for other in others if other.state not in _MAY_RUN)]
        elsewhere = [node for node in promoted.get(resource, ()) if node not in stopped]
        problem = _problem_of(data, others, elsewhere, (last_seen or {}).get(resource, ""))
        if problem is not None:
            yield problem


def _problem_of(
    data: StoredData, others: Sequence[StoredData], promoted: Sequence[str], last_seen: str
) -> DataProblem | None:
    subject = f"{data.database.resource} on {data.node}"
    running = running_primary(others, data.database.resource)
    # A primary that someone has started by hand may have any data, so it is never the source of a copy.
    source = running.node if running is not None and list(promoted) == [running.node] else ""
    is_held = data.node in data.database.held_nodes
    if data.state is DataState.MISSING:
        reason = f"{subject} has no usable data in {data.database.data}"
        return DataProblem(data, DataDamage.MISSING, reason, source)
    if running is not None:
        comparison = compare_copies(data, running)
        if comparison.standing is Standing.AHEAD:
            return DataProblem(data, DataDamage.AHEAD, f"{subject} {comparison.reason}", running.node)
        if comparison.standing is Standing.NEEDS_COPY and (source or is_held):
            reason = f"{subject} {comparison.reason}"
            return DataProblem(data, DataDamage.DIVERGED, reason, source, lacks_wal=comparison.lacks_wal)
        if comparison.standing is Standing.CAN_FOLLOW:
            return _crashed_standby(data, running)
    may_have_diverged = data.is_primary or data.is_locked or is_held
    if promoted and may_have_diverged:
        reason = f"{subject} could not be compared with the primary on {format_list(promoted, most=2)}"
        return DataProblem(data, DataDamage.UNCOMPARED, reason, promoted[0])
    # A lock file already keeps a former primary from starting.
    could_be_promoted = is_held or (data.is_primary and not data.is_locked)
    outdated = _outdated(data, others, last_seen) if could_be_promoted and running is None else None
    return outdated or _alone(data, others)


def _outdated(data: StoredData, others: Sequence[StoredData], last_seen: str) -> DataProblem | None:
    """Another node may have been the primary since. The files of any node show that, or else a record."""
    subject = f"{data.database.resource} on {data.node}"
    for other in sorted(others, key=lambda other: (other.lineage.timeline, other.is_primary), reverse=True):
        if compare_copies(other, data).standing is Standing.AHEAD:
            past = "was the primary later" if other.is_primary else "has followed a later primary"
            reason = f"{subject} has older data than {other.node}, which {past}"
            return DataProblem(data, DataDamage.OUTDATED, reason, newer=other.node)
    # A standby can take over, as in any failover. The end of its hold states what that may lose.
    if data.is_primary and (node := _recorded_successor(data, others, last_seen)):
        reason = f"{subject} may have older data than {node}, which is recorded as the primary and cannot be read"
        return DataProblem(data, DataDamage.OUTDATED, reason, newer=node)
    return None


def _recorded_successor(data: StoredData, others: Sequence[StoredData], last_seen: str) -> str:
    """Return an unread node that the agent or the history has as the primary after this one, or ""."""
    if data.node in data.database.held_nodes:
        return unread_primary(data, others)
    # A record can be old, so it must not block the node permanently. After a recovery, the start's plan has the risk.
    if data.state is not DataState.CRASHED:
        return ""
    read = [data.node, *(other.node for other in others if other.lineage.timeline)]
    if last_seen and last_seen not in read:
        return last_seen
    # If both nodes are recorded, the other one may as well be a lost predecessor.
    return "" if data.node in data.database.last_primaries else unread_primary(data, others)


def unread_primary(data: StoredData, stored: Sequence[StoredData]) -> str:
    """Return another node that the agent has last recorded as the primary, if its files were not read."""
    read = {other.node for other in stored if other.database == data.database and other.lineage.timeline}
    return next((node for node in data.database.last_primaries if node != data.node and node not in read), "")


def _alone(data: StoredData, others: Sequence[StoredData]) -> DataProblem | None:
    subject = f"{data.database.resource} on {data.node}"
    if data.is_locked:
        newer = rival = ""
        for other in sorted(others, key=lambda other: other.lineage.timeline):
            claims_role = other.is_locked or (other.state is DataState.RUNNING and other.is_primary)
            if compare_copies(other, data).standing is Standing.AHEAD:
                newer = other.node
            elif claims_role and compare_copies(data, other).standing is not Standing.AHEAD:
                rival = other.node  # with restart_on_promote, the agent `pgsql` keeps the timeline
        reason = f"{subject} was a primary, and has left {data.database.lock_file}"
        return DataProblem(data, DataDamage.LOCKED, reason, newer=newer, rival=rival)
    if data.database.is_paf and data.state is DataState.CRASHED:
        role = "the primary" if data.is_primary else "a standby"
        return DataProblem(data, DataDamage.CRASHED, f"{subject} has crashed as {role}")
    return None


def _crashed_standby(data: StoredData, primary: StoredData) -> DataProblem | None:
    """PAF recovers a standby, but only if Pacemaker starts it again directly after the stop (pgsql_notify_pre_stop)."""
    if data.state is DataState.CRASHED and data.database.is_paf and data.node in data.database.standby_nodes:
        reason = f"{data.database.resource} on {data.node} has crashed as a standby"
        return DataProblem(data, DataDamage.CRASHED, reason, primary.node)
    return None


def fatal_starts(stored: Sequence[StoredData], promoted: Promoted, nodes: Sequence[str]) -> list[DataProblem]:
    """Return the problems that would get one of these nodes fenced if Pacemaker started on it."""
    fatal = []
    for problem in data_problems(stored, promoted):
        data = problem.data
        if data.node not in nodes or data.node in data.database.unprobed_nodes:
            continue
        if problem.causes_fencing:
            fatal.append(problem)
    return fatal


def unchecked_starts(readings: Iterable[DataReading], nodes: Sequence[str]) -> list[UnreadData]:
    """Return the instances on these nodes that could get their node fenced, and whose query has failed."""
    probed = [data for data in unread_copies(readings) if data.node not in data.database.unprobed_nodes]
    return [data for data in probed if data.node in nodes and data.database.is_paf]


def describe_fatal_start(problem: DataProblem) -> str:
    """Return a clause that says why Pacemaker must not start on the node."""
    return f"{problem.reason}. Its agent cannot stop such an instance, so Pacemaker would fence {problem.data.node}"


def kept_directory(data: StoredData) -> str:
    """Return where the repair leaves the old data."""
    return _spare_directory(data, f"old-{data.lineage.timeline}-{data.lineage.position:X}")


def _is_mount_point(data: StoredData) -> bool:
    return data.layout is not None and data.layout.is_mount_point


def _spare_directory(data: StoredData, name: str) -> str:
    """Return a path on the data's own file system. Inside a mount point, it is hidden, so that `*` leaves it out."""
    return f"{data.database.data}/.{name}" if _is_mount_point(data) else f"{data.database.data}.{name}"


def unlock_command(data: StoredData) -> str:
    return command("rm", data.database.lock_file)


def recovery_command(data: StoredData) -> str:
    """Return one line for a root shell on the node. Each of its parts runs only if the previous one has succeeded."""
    return " && ".join(("cd /", *_recovery(data)))


def stop_command(data: StoredData) -> str:
    return f"cd / && {_as_owner(data, 'pg_ctl', '-D', data.database.data, '-w', 'stop')}"


def _as_owner(data: StoredData, program: str, *words: str) -> str:
    return command("runuser", "-u", data.database.user, "--", f"{data.database.programs}/{program}", *words)


def _recovery(data: StoredData) -> Iterator[str]:
    """No client can connect during the recovery."""
    place = ("-D", data.database.settings)
    config = ("-c", f"config_file={data.config_file}") if data.config_file else ()
    if data.is_primary:
        yield f"{_as_owner(data, 'postgres', '--single', *place, *config, 'template1')} </dev/null"
        return
    # A standby cannot run in single-user mode.
    options = command("-c", "listen_addresses=", *config)
    yield _as_owner(data, "pg_ctl", *place, "-w", "-t", _RECOVERY_SECONDS, "-o", options, "start")
    yield _as_owner(data, "pg_ctl", *place, "-w", "stop")


def copy_commands(data: StoredData, primary: str) -> tuple[str, ...]:
    """Return the lines for a root shell on the node. They need a layout for which there is no `copy_obstacle`.

    A line changes nothing unless the earlier ones have succeeded. The first two can be repeated. The third only renames
    files, so if it is interrupted, both copies still exist, but someone must finish the renames.
    """
    database = data.database
    host, port, user = data.source
    login = ["-h", host or primary]
    if port:
        login += ("-p", port)
    if user:
        login += ("-U", user)
    own = quote(database.data)
    new = quote(_spare_directory(data, "corotui-copy"))
    old = quote(kept_directory(data))
    backup = _as_owner(data, "pg_basebackup", *login, "-c", "fast")
    lines = [
        [f"rm -rf {new}", f"mkdir -m 700 {new}", f"chown --reference={own} {new}"],
        ["cd /", f"{backup} -D {new}", f"cp -a {own}/{CONFIGURATION} {new}", f"touch {new}/complete"],
        ["cd /", f"! {_as_owner(data, 'pg_ctl')} -D {own} status >/dev/null", f"rm {new}/complete"],
    ]
    if _is_mount_point(data):  # it cannot be renamed
        lines[-1] += (f"mkdir -m 700 {old}", f"chown --reference={own} {old}")
        lines[-1] += (f"mv {own}/* {old}", f"mv {new}/* {own}", f"rm -r {new}")
    else:
        lines[-1] += (f"mv -T {own} {old}", f"mv -T {new} {own}")
    if data.is_locked:
        lines[-1].append(unlock_command(data))
    return tuple(" && ".join(parts) for parts in lines)


def suspension_command(data: StoredData) -> str:
    """Return the line that lets commits continue without a standby. It saves the setting for `resumption_command`."""
    saved = {"corotui.suspended": data.synchronous_names}
    if not data.is_synchronous_altered:
        saved["corotui.from_file"] = "on"
    statements: list[str] = []
    for name, value in saved.items():
        # Before PostgreSQL 17, ALTER SYSTEM accepts only a name that the session knows.
        statements += (f"SET {name} = 0", f"ALTER SYSTEM SET {name} = {_literal(value)}")
    return _psql(data, *statements, "ALTER SYSTEM SET synchronous_standby_names = ''")


def resumption_command(data: StoredData) -> str:
    """Return the line that makes commits wait for a standby again."""
    if data.is_synchronous_altered:
        restored = [f"ALTER SYSTEM SET synchronous_standby_names = {_literal(data.suspended_names)}"]
    else:  # a value in postgresql.auto.conf would override each later edit of postgresql.conf
        restored = ["ALTER SYSTEM RESET synchronous_standby_names", "ALTER SYSTEM RESET corotui.from_file"]
    return _psql(data, *restored, "ALTER SYSTEM RESET corotui.suspended")


def _literal(text: str) -> str:
    escaped = text.replace("'", "''")
    return f"'{escaped}'"


def _psql(data: StoredData, *statements: str) -> str:
    database = data.database
    words = ["-X"]
    if database.socket:
        words += ("-h", database.socket)
    if database.port:
        words += ("-p", database.port)
    options = " ".join(f"-c {_readable(statement)}" for statement in (*statements, "SELECT pg_reload_conf()"))
    return f"cd / && {_as_owner(data, 'psql', *words)} {options}"


def _readable(statement: str) -> str:
    """Quote a statement for the shell. Double quotes keep its literals legible, if the shell expands nothing in it."""
    if any(character in statement for character in '"$`\\!'):
        return quote(statement)
    return f'"{statement}"'
