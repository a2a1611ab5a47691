"""Streaming replication of PostgreSQL 10 and later. Both agents require the node's name as `application_name`."""

import json
import re
from collections.abc import Collection, Mapping
from dataclasses import replace
from posixpath import dirname

from corotui.classes import dataclass
from corotui.cluster.dataclass_json import decode
from corotui.cluster.text import visible_line
from corotui.patterns import regex
from corotui.stack.pacemaker.replica import Replica, ReplicaSource, ReplicaState
from corotui.stack.replication.client import MAX_DELAY, Client, ReplicationPeers, Reply
from corotui.stack.replication.lineage import Lineage, find_divergence, lacks_wal, parse_forks, segment_start

# Unlike su and runuser, chroot changes the user without logging a session for each query.
# A standby that is merely idle confirms a first write within the pause, so that write does not look stuck.
# The newest WAL file has the timeline, because pg_control gets a new one only with the next checkpoint.
_SCRIPT = r"""
[ -x "$psql" ] || psql=$other_psql
export PGAPPNAME=corotui PGOPTIONS="-c statement_timeout=${seconds}s -c search_path=pg_catalog"
unset HOME
answer_of "$seconds" chroot --userspec="$user" / "$psql" -XAtqw -v ON_ERROR_STOP=1 \
    ${host:+-h "$host"} -p "$port" -d "$database" <<'SQL'
SELECT pg_is_in_recovery() AS standby, system_identifier AS system FROM pg_control_system() \gset
\if :standby
SELECT coalesce(left(max(name COLLATE "C"), 8), '') AS timeline FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$' \gset
SELECT jsonb_build_object('is_standby', true, 'system', :'system', 'timeline', :'timeline',
  'history', coalesce(pg_read_file('pg_wal/' || :'timeline' || '.history', 0, 100000, true), ''),
  'position', pg_last_wal_replay_lsn() - '0/0',
  'silence', (SELECT extract(epoch FROM now() - last_msg_receipt_time) FROM pg_stat_get_wal_receiver()),
  'age', extract(epoch FROM now() - pg_last_xact_replay_timestamp()),
  'is_suspended', coalesce(current_setting('corotui.suspended', true), '') <> '',
  'synchronous_names', current_setting('synchronous_standby_names'),
  'is_read_only', current_setting('default_transaction_read_only') = 'on',
  'is_paused', pg_is_wal_replay_paused(),
  'is_delayed', coalesce(current_setting('recovery_min_apply_delay', true), '0') <> '0',
  'is_restoring', pg_last_wal_receive_lsn() IS NULL AND (current_setting('primary_conninfo', true) = '') IS NOT TRUE,
  'has_archive', coalesce(current_setting('restore_command', true), '') <> ''
    OR coalesce(pg_read_file('recovery.conf', 0, 100000, true), '') ~ '(?n)^\s*restore_command\s*=\s*''[^'']',
  'has_backlog', coalesce(pg_last_xact_replay_timestamp() < pg_postmaster_start_time(), false));
\else
SELECT pg_current_wal_flush_lsn() AS earlier, left(pg_walfile_name(pg_current_wal_lsn()), 8) AS timeline \gset
SELECT pg_sleep(0.2) FROM pg_stat_get_wal_senders() WHERE flush_lsn < :'earlier' LIMIT 1;
SELECT jsonb_build_object('is_standby', false, 'system', :'system', 'timeline', :'timeline',
  'position', pg_current_wal_flush_lsn() - '0/0',
  'history', coalesce(pg_read_file('pg_wal/' || :'timeline' || '.history', 0, 100000, true), ''),
  'oldest', (SELECT min(right(name, 16) COLLATE "C") FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$'),
  'segment_size', (SELECT bytes_per_wal_segment FROM pg_control_init()),
  'synchronous_names', current_setting('synchronous_standby_names'),
  'is_suspended', coalesce(current_setting('corotui.suspended', true), '') <> '',
  'is_read_only', current_setting('default_transaction_read_only') = 'on',
  'skips_waiting', current_setting('synchronous_commit') IN ('off', 'local') OR EXISTS
    (SELECT FROM pg_db_role_setting WHERE setconfig::text ~* 'synchronous_commit=(off|local|false|no|0)'),
  'waiting', (SELECT count(*) FROM pg_stat_get_activity(NULL)
    WHERE wait_event = 'SyncRep' AND query_start < now() - interval '5 s'),
  'senders', (SELECT coalesce(jsonb_agg(jsonb_build_object('name', application_name, 'state', state,
    'sync_state', sync_state, 'position', replay_lsn - '0/0', 'delay', extract(epoch FROM replay_lag),
    'silence', extract(epoch FROM now() - (to_jsonb(sender) ->> 'reply_time')::timestamptz),
    'is_unconfirmed', coalesce(flush_lsn < :'earlier', true)) ORDER BY backend_start DESC), '[]')
    FROM pg_stat_replication sender));
\endif
SQL
"""
_REQUIRED = regex(r"\s*(?:ANY|FIRST)?\s*(\d+)\s*\(", re.IGNORECASE)
_LISTED_NAME = regex(r'"([^"]*)"|([^\s,()"]+)')
_NAME_LENGTH = 63  # PostgreSQL cuts application_name there
_MAX_SILENCE = 45.0  # seconds; with the default timeouts, an idle connection has a message every 30 s
_MAX_UNTIMED_LAG = 16 << 20  # bytes; one WAL segment
_MAX_LAG = 1 << 30
"""The bytes above which a standby is behind, whatever replay_lag says. That column describes WAL that is replayed."""


@dataclass(frozen=True, slots=True)
class _Sender:
    """A row of pg_stat_replication."""

    name: str
    state: str
    sync_state: str
    position: int | None
    delay: float | None
    is_unconfirmed: bool
    silence: float | None = None
    """Seconds since the standby's last reply. None before PostgreSQL 12."""


@dataclass(frozen=True, slots=True)
class _Server:
    is_standby: bool
    system: str
    timeline: str | None
    position: int
    silence: float | None = None
    """Seconds since a standby's last message from the primary. None without a WAL receiver."""
    age: float | None = None
    """Seconds since the commit of the last transaction that a standby has replayed."""
    is_paused: bool = False
    is_delayed: bool = False
    is_read_only: bool = False
    is_restoring: bool = False
    """True while a standby replays WAL files, before it first tries to connect."""
    has_backlog: bool = False
    """True if a standby's last transaction is from before its start."""
    history: str = ""
    synchronous_names: str = ""
    is_suspended: bool = False
    """True if the doctor's command has turned the synchronous replication off, and has saved the setting."""
    skips_waiting: bool = False
    senders: tuple[_Sender, ...] = ()
    waiting: int = 0
    """The sessions that wait for a standby, in a statement that began more than 5 s ago."""
    has_archive: bool = False
    oldest: str | None = None
    """The name of a primary's oldest WAL file, without the timeline."""
    segment_size: int = 0

    @property
    def lineage(self) -> Lineage:
        timeline = int(self.timeline or "0", 16)
        oldest = segment_start(self.oldest, self.segment_size) if self.oldest else 0
        resumes_at = 0 if self.has_archive else self.position
        return Lineage(self.system, timeline, self.position, parse_forks(self.history), oldest, resumes_at)


def _paf_variables(parameters: Mapping[str, str]) -> dict[str, str]:
    return {
        "psql": f"{parameters.get('bindir', '/usr/bin')}/psql",
        "other_psql": "psql",
        "user": parameters.get("system_user", "postgres"),
        "host": parameters.get("pghost", ""),  # distributions change the agent's default to that of their psql
        "port": parameters.get("pgport", "5432"),
        "database": "postgres",
    }


def _pgsql_variables(parameters: Mapping[str, str]) -> dict[str, str]:
    """Debian's /usr/bin/psql is a Perl wrapper, which costs more than the query."""
    return {
        "psql": f"{dirname(parameters.get('pgctl', '/usr/bin/pg_ctl'))}/psql",
        "other_psql": parameters.get("psql", "/usr/bin/psql"),
        "user": parameters.get("pgdba", "postgres"),
        "host": parameters.get("pghost") or parameters.get("socketdir", ""),
        "port": parameters.get("pgport", "5432"),
        "database": parameters.get("pgdb", "postgres"),  # a session in template1 would block CREATE DATABASE
    }


def _evaluate(node: str, primary_node: str, replies: Mapping[str, Reply]) -> Replica:
    if replies[primary_node].exit_code != 0:
        return replies[primary_node].as_unknown(primary_node)
    primary = _parse(replies[primary_node])
    if primary.is_standby:
        return Replica(detail=f"PostgreSQL on {primary_node} is not a primary")
    sender = next((item for item in primary.senders if item.name.lower() == _sender_name(node)), None)
    if replies[node].exit_code != 0:
        return _with_commits(replies[node].as_unknown(node), primary, sender, replies)
    standby = _parse(replies[node])
    if not standby.is_standby:
        return Replica(ReplicaState.DIVERGED, "it runs as a second primary", commits_wait=False)
    if divergence := find_divergence(standby.lineage, primary.lineage):
        return Replica(ReplicaState.DIVERGED, divergence, commits_wait=False)
    position = max(standby.position, (sender and sender.position) or 0)
    lag = max(0, primary.position - position)
    delay = sender.delay if sender and lag else None
    state, detail = _state(standby, sender, delay or 0.0, lag)
    if state is ReplicaState.IN_SYNC and (reason := _unwritable(node, standby, primary, replies)):
        state = ReplicaState.NOT_A_CANDIDATE
        detail = reason
    if state.is_fault and lag:
        delay = standby.age  # replay_lag changes only while the standby answers
    replica = Replica(state, detail, lag, delay, is_suspended=primary.is_suspended or standby.is_suspended)
    # Such a standby connects every 5 s, and is rejected at once.
    is_stuck = state is ReplicaState.DISCONNECTED and sender is None
    if is_stuck and lacks_wal(standby.lineage, primary.lineage):
        replica = replace(replica, detail="the primary has removed WAL that it needs", lacks_wal=True)
    return _with_commits(replica, primary, sender, replies)


def _parse(reply: Reply) -> _Server:
    return decode(_Server, json.loads(reply.lines[-1]))


def _state(standby: _Server, sender: _Sender | None, delay: float, lag: int) -> tuple[ReplicaState, str]:
    if standby.is_paused:
        return ReplicaState.BEHIND, "WAL replay is paused"
    if standby.is_restoring:
        return ReplicaState.CATCHING_UP, ""
    if sender is None or standby.silence is None:
        return ReplicaState.DISCONNECTED, ""
    # The primary lists a standby as streaming until wal_sender_timeout, which is 60 s by default.
    if sender.is_unconfirmed and standby.silence > MAX_DELAY:
        return ReplicaState.DISCONNECTED, "it receives nothing from the primary"
    if standby.is_delayed:
        return ReplicaState.NOT_A_CANDIDATE, "recovery_min_apply_delay is set"
    if sender.state != "streaming" or (delay > MAX_DELAY and standby.has_backlog):
        return ReplicaState.CATCHING_UP, ""
    # replay_lag is null until a standby that has reconnected replays new WAL (walsender.c, LagTrackerRead).
    if not delay and lag > _MAX_UNTIMED_LAG:
        return ReplicaState.CATCHING_UP, ""
    if delay > MAX_DELAY or lag > _MAX_LAG:
        return ReplicaState.BEHIND, ""
    return ReplicaState.IN_SYNC, ""


def _unwritable(node: str, standby: _Server, primary: _Server, nodes: Collection[str]) -> str:
    """Return the standby's own setting that would stop all writes after its promotion, or ""."""
    if standby.is_read_only and not primary.is_read_only:
        return "default_transaction_read_only is on"
    # If the primary has the same setting, a takeover changes nothing about who has to be connected.
    if not standby.synchronous_names or standby.synchronous_names == primary.synchronous_names:
        return ""
    others = {*map(_sender_name, nodes), *(sender.name.lower() for sender in primary.senders)} - {_sender_name(node)}
    if not any(is_synchronous_candidate(name, standby.synchronous_names) for name in others):
        return "its synchronous_standby_names lists no other running instance"
    return ""


def _sender_name(node: str) -> str:
    return node.lower()[:_NAME_LENGTH]


def _with_commits(replica: Replica, primary: _Server, sender: _Sender | None, nodes: Collection[str]) -> Replica:
    if sender is None or sender.sync_state not in ("sync", "quorum") or primary.skips_waiting:
        return replace(replica, commits_wait=False)
    candidates = {item.name for item in primary.senders if item.sync_state != "async" and item.state == "streaming"}
    # A receiver such as pg_receivewal confirms commits too, but cannot take over.
    strangers = sorted(name for name in candidates if name.lower() not in map(_sender_name, nodes))
    if len(strangers) >= _required_standbys(primary.synchronous_names):
        detail = replica.detail or f"{visible_line(strangers[0])} can confirm commits in its place"
        return replace(replica, commits_wait=False, detail=detail)
    spares = max(0, len(candidates) - _required_standbys(primary.synchronous_names))
    return replace(replica, commits_wait=True, spares=spares, is_in_quorum=sender.sync_state == "quorum")


def is_synchronous_candidate(node: str, synchronous_names: str) -> bool:
    """True if synchronous_standby_names lists the standby on a node. PostgreSQL ignores the case of the names."""
    method = _REQUIRED.match(synchronous_names)
    listed = _LISTED_NAME.findall(synchronous_names, method.end() if method else 0)
    names = {(quoted or plain).lower() for quoted, plain in listed}
    return "*" in names or _sender_name(node) in names


def lacks_synchronous_standbys(synchronous_names: str, standbys: Collection[str]) -> bool:
    """True if the standbys on these nodes are too few to confirm a commit."""
    listed = [node for node in standbys if is_synchronous_candidate(node, synchronous_names)]
    return bool(synchronous_names) and len(listed) < _required_standbys(synchronous_names)


def _required_standbys(synchronous_names: str) -> int:
    required = _REQUIRED.match(synchronous_names)
    return int(required[1]) if required else 1


def _blocks_writes(reply: Reply) -> bool:
    """A long statement also waits for a moment when it commits, but then enough standbys are confirming."""
    primary = _parse(reply)
    return primary.waiting > 0 and _lacks_confirmations(primary)


def _holds_commits(reply: Reply) -> bool:
    primary = _parse(reply)
    if primary.is_standby:
        raise ValueError("the instance is not a primary")
    is_synchronous = bool(primary.synchronous_names) and not primary.skips_waiting
    return (is_synchronous or primary.waiting > 0) and _lacks_confirmations(primary)


def _lacks_confirmations(primary: _Server) -> bool:
    confirming = [item for item in primary.senders if item.sync_state in ("sync", "quorum") and not item.is_unconfirmed]
    return len(confirming) < _required_standbys(primary.synchronous_names)


def _connections(reply: Reply) -> ReplicationPeers:
    server = _parse(reply)
    if server.is_standby:
        return ReplicationPeers(follows_primary=server.silence is not None and server.silence < _MAX_SILENCE)
    peers = [sender.name for sender in server.senders if (sender.silence or 0.0) < _MAX_SILENCE]
    return ReplicationPeers(tuple(peers), is_primary=True)


def _values(reply: Reply) -> dict[str, str]:
    server = _parse(reply)
    values = {"role": "standby" if server.is_standby else "primary", "timeline": str(server.lineage.timeline)}
    values["LSN"] = f"{server.position >> 32:X}/{server.position & 0xFFFFFFFF:X}"
    if server.is_standby:
        values["WAL receiver"] = "none" if server.silence is None else f"message {server.silence:.0f} s ago"
        values["WAL replay"] = "paused" if server.is_paused else "running"
        return values
    values["synchronous_standby_names"] = server.synchronous_names
    values["waiting commits"] = str(server.waiting)
    for sender in server.senders:
        values.setdefault(f"sender to {sender.name}", f"{sender.state}, {sender.sync_state}")
    return values


PAF = Client(
    ReplicaSource.POSTGRESQL, _SCRIPT, _paf_variables, _evaluate, _values, _blocks_writes, _holds_commits, _connections
)
PGSQL = replace(PAF, variables=_pgsql_variables)
