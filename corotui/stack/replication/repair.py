"""Decides whether the data of a stopped PostgreSQL instance needs a repair, and writes the commands for it. Pure.

corotui never runs these commands. None of them deletes data.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from enum import StrEnum

from corotui.classes import dataclass
from corotui.cluster.commands import command, quote
from corotui.stack.replication.lineage import find_divergence
from corotui.stack.replication.stored import DataState, StoredData

_RECOVERY_SECONDS = "3600"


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


@dataclass(frozen=True, slots=True)
class DataProblem:
    """An instance that cannot rejoin as it is."""

    data: StoredData
    damage: DataDamage
    reason: str
    """A clause, such as "pgsqld on node1 has crashed as the primary"."""
    primary: str = ""
    """The node of the running primary, if there is one."""
    newer: str = ""
    """The node of a stopped instance that is on a later timeline, and so must start first."""

    @property
    def causes_fencing(self) -> bool:
        """True if Pacemaker's probe would get the node fenced. PAF cannot stop a crashed instance (pgsql_stop, 2.3)."""
        return self.data.database.is_paf and self.data.state is DataState.CRASHED


def running_primary(stored: Sequence[StoredData], resource: str) -> StoredData | None:
    """Return the primary of a resource, or None unless exactly one is running."""
    own = [data for data in stored if data.database.resource == resource]
    primaries = [data for data in own if data.state is DataState.RUNNING and data.is_primary]
    return primaries[0] if len(primaries) == 1 else None


def data_problems(stored: Sequence[StoredData]) -> Iterator[DataProblem]:
    """Yield a problem for each stopped instance that needs a repair."""
    for data in stored:
        if data.state in (DataState.RUNNING, DataState.UNKNOWN):
            continue
        primary = running_primary(stored, data.database.resource)
        if data.state is DataState.MISSING:
            reason = f"{data.database.resource} on {data.node} has no usable data in {data.database.data}"
            yield DataProblem(data, DataDamage.MISSING, reason, primary.node if primary else "")
            continue
        problem = _alone(data, stored) if primary is None else _beside_primary(data, primary)
        if problem is not None:
            yield problem


def _alone(data: StoredData, stored: Sequence[StoredData]) -> DataProblem | None:
    subject = f"{data.database.resource} on {data.node}"
    if data.is_locked:
        own = [other for other in stored if other.database.resource == data.database.resource]
        newest = max(own, key=lambda other: other.lineage.timeline)
        newer = newest.node if newest.lineage.timeline > data.lineage.timeline else ""
        reason = f"{subject} was a primary, and has left {data.database.lock_file}"
        return DataProblem(data, DataDamage.LOCKED, reason, newer=newer)
    if data.database.is_paf and data.state is DataState.CRASHED:
        role = "the primary" if data.is_primary else "a standby"
        return DataProblem(data, DataDamage.CRASHED, f"{subject} has crashed as {role}")
    return None


def _beside_primary(data: StoredData, primary: StoredData) -> DataProblem | None:
    subject = f"{data.database.resource} on {data.node}"
    has_crashed = data.state is DataState.CRASHED
    if has_crashed and data.is_primary:  # its control file does not show how far it has written
        reason = f"{subject} has crashed as the primary, and {primary.node} has taken over"
        return DataProblem(data, DataDamage.DIVERGED, reason, primary.node)
    if data.is_locked:
        reason = f"{subject} was a primary, and has left {data.database.lock_file}"
        return DataProblem(data, DataDamage.DIVERGED, reason, primary.node)
    if divergence := find_divergence(data.lineage, primary.lineage):
        reason = f"{subject} has diverged from {primary.node} ({divergence})"
        return DataProblem(data, DataDamage.DIVERGED, reason, primary.node)
    # PAF recovers a standby, but only if Pacemaker starts it again directly after the stop (pgsql_notify_pre_stop).
    if has_crashed and data.database.is_paf and data.node in data.database.standby_nodes:
        return DataProblem(data, DataDamage.CRASHED, f"{subject} has crashed as a standby", primary.node)
    return None


def fatal_starts(stored: Sequence[StoredData], nodes: Sequence[str]) -> list[DataProblem]:
    """Return the problems that would get one of these nodes fenced if Pacemaker started on it."""
    fatal = []
    for problem in data_problems(stored):
        data = problem.data
        if data.node not in nodes or data.node in data.database.unprobed_nodes:
            continue
        if problem.causes_fencing:
            fatal.append(problem)
    return fatal


def unchecked_starts(stored: Sequence[StoredData], nodes: Sequence[str]) -> list[StoredData]:
    """Return the instances on these nodes that could get their node fenced, and whose query has failed."""
    unchecked = []
    for data in stored:
        if data.node not in nodes or data.node in data.database.unprobed_nodes:
            continue
        if data.database.is_paf and not data.is_answered:
            unchecked.append(data)
    return unchecked


def describe_fatal_start(problem: DataProblem) -> str:
    """Return a clause that says why Pacemaker must not start on the node."""
    return f"{problem.reason}. Its agent cannot stop such an instance, so Pacemaker would fence {problem.data.node}"


def kept_directory(data: StoredData) -> str:
    """Return where the repair leaves the old data."""
    return f"{data.database.data}{_kept_suffix(data)}"


def _kept_suffix(data: StoredData) -> str:
    return f".old-{data.lineage.timeline}-{data.lineage.position:X}"


def repair_command(problem: DataProblem) -> str:
    """Return one line for a root shell on the node. Each of its parts runs only if the previous one has succeeded."""
    data = problem.data
    if problem.damage is DataDamage.LOCKED:
        return command("rm", data.database.lock_file)
    parts = _recovery(data) if problem.damage is DataDamage.CRASHED else _copy(data, problem.primary)
    return " && ".join(("cd /", *parts))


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


def _copy(data: StoredData, primary: str) -> Iterator[str]:
    """Move the contents, because the directory may be a mount point. The node keeps its own configuration files."""
    database = data.database
    host, port, user = data.source
    login = ["-h", host or primary]
    if port:
        login += ("-p", port)
    if user:
        login += ("-U", user)
    old = f'"$d{_kept_suffix(data)}"'
    yield f"d={quote(database.data)}"
    yield f'! {_as_owner(data, "pg_ctl")} -D "$d" status'
    yield f'install -d -m 700 -o {quote(database.user)} "$d.new"'
    yield f'{_as_owner(data, "pg_basebackup", *login, "-c", "fast")} -D "$d.new"'
    yield f"o={old}"
    yield f'mkdir -m 700 "$o" && chown {quote(database.user)} "$o"'
    yield 'mv "$d"/* "$o" && mv "$d.new"/* "$d" && cp -p "$o"/*.conf* "$d"'
    yield 'rmdir --ignore-fail-on-non-empty "$d.new"'  # a hidden file stays there, and must not end the repair
    if data.is_locked:
        yield command("rm", database.lock_file)


def suspension_command(data: StoredData) -> str:
    """Return the line that lets commits continue without a standby. It saves the setting for `resumption_command`."""
    saved = f"ALTER SYSTEM SET corotui.suspended = {_literal(data.synchronous_names)}"
    # Before PostgreSQL 17, ALTER SYSTEM accepts only a name that the session knows.
    return _psql(data, "SET corotui.suspended = 0", saved, "ALTER SYSTEM SET synchronous_standby_names = ''")


def resumption_command(data: StoredData) -> str:
    """Return the line that makes commits wait for a standby again."""
    restored = f"ALTER SYSTEM SET synchronous_standby_names = {_literal(data.suspended_names)}"
    return _psql(data, restored, "ALTER SYSTEM RESET corotui.suspended")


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
