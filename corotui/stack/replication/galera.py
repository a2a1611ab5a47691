"""Galera under ocf:heartbeat:galera. Every member is promoted, and receives each write before it is committed."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from corotui.stack.pacemaker.replica import Replica, ReplicaSource, ReplicaState
from corotui.stack.pacemaker.values import is_true
from corotui.stack.replication.client import Client, Reply

# The login is that of the agent's monitor. A password in ~/.my.cnf would take precedence over MYSQL_PWD.
_SCRIPT = r"""
MYSQL_USERNAME= MYSQL_PASSWORD= MYSQL_HOST= MYSQL_PORT=
for file in /etc/sysconfig/clustercheck /etc/default/clustercheck; do
    [ ! -f "$file" ] || { . "$file" >/dev/null 2>&1; break; }
done
password=${password:-$MYSQL_PASSWORD}
[ -z "$no_password" ] || password=
[ -z "$password$no_password" ] || export MYSQL_PWD="$password" HOME=/nonexistent
limit "$seconds" "$client" -BN --user="${user:-${MYSQL_USERNAME:-root}}" ${socket:+-S "$socket"} \
    ${MYSQL_HOST:+-h "$MYSQL_HOST"} ${MYSQL_PORT:+-P "$MYSQL_PORT"} <<'SQL'
SET SESSION wsrep_sync_wait = 0;
SHOW GLOBAL STATUS LIKE 'wsrep%';
SHOW GLOBAL VARIABLES LIKE 'wsrep_on';
SQL
"""
_DESYNCED = "2"  # values of wsrep_local_state
_SYNCED = "4"
_MAX_QUEUE = 16  # transactions; the default of gcs.fc_limit, which does not apply to a desynced member
_SHOWN = (
    *("wsrep_local_state_comment", "wsrep_cluster_status", "wsrep_cluster_size", "wsrep_ready", "wsrep_on"),
    *("wsrep_last_committed", "wsrep_local_recv_queue", "wsrep_flow_control_active", "wsrep_desync_count"),
)

_Status = Mapping[str, str]


def _variables(parameters: Mapping[str, str]) -> dict[str, str]:
    return {
        "client": parameters.get("client_binary", "mysql"),
        "socket": parameters.get("socket", ""),
        "user": parameters.get("check_user", ""),
        "password": parameters.get("check_passwd", ""),
        "no_password": "yes" if is_true(parameters.get("check_passwd_use_empty", "")) else "",
    }


def _evaluate(node: str, _primary_node: str, replies: Mapping[str, Reply]) -> Replica:
    reply = replies[node]
    if reply.exit_code != 0:
        return replace(reply, lines=reply.lines[-1:]).as_unknown(node)  # warnings precede the error
    members = [status for status in map(_parse, replies.values()) if status.get("wsrep_cluster_status") == "Primary"]
    state, detail = _state(_parse(reply), members)
    return Replica(state, detail, commits_wait=state is ReplicaState.IN_SYNC)


def _parse(reply: Reply) -> _Status:
    return dict(line.split("\t", 1) for line in reply.lines if "\t" in line)


def _values(reply: Reply) -> _Status:
    status = _parse(reply)
    values = {name: status[name] for name in _SHOWN if name in status}
    # The beginning of the UUID tells two histories apart, and leaves room for several columns.
    return values | {"wsrep_cluster_state_uuid": f"{status['wsrep_cluster_state_uuid'][:8]}…"}


def _state(status: _Status, members: Sequence[_Status]) -> tuple[ReplicaState, str]:
    """`members` are all instances that report being in a primary component."""
    if status.get("wsrep_local_state_comment") == "Inconsistent":
        return ReplicaState.DIVERGED, "Galera has found its data inconsistent"
    if status["wsrep_on"] != "ON":
        return ReplicaState.DISCONNECTED, "wsrep_on is OFF"
    if status["wsrep_cluster_status"] != "Primary":
        return ReplicaState.DISCONNECTED, f"wsrep_cluster_status is {status['wsrep_cluster_status']}"
    if _is_split_off(status, members):
        return ReplicaState.DIVERGED, "it is in a separate primary component"
    if status["wsrep_local_state"] == _SYNCED:
        return ReplicaState.IN_SYNC, ""
    if status["wsrep_local_state"] != _DESYNCED:
        return ReplicaState.CATCHING_UP, ""
    # A donor has the same state as a member that is locked for a backup. Its joiner counts, but does not answer yet.
    if _size(status) > sum(member["wsrep_local_state"] in (_SYNCED, _DESYNCED) for member in members):
        return ReplicaState.CATCHING_UP, "it is the donor for another member"
    if int(status["wsrep_local_recv_queue"]) > _MAX_QUEUE:
        return ReplicaState.BEHIND, "it is desynced, and has not applied the writes that it has received"
    return ReplicaState.IN_SYNC, ""


def _size(status: _Status) -> int:
    return int(status["wsrep_cluster_size"])


def _is_split_off(status: _Status, members: Sequence[_Status]) -> bool:
    """True if another primary component is at least as large. Sizes alone also differ while a member leaves."""
    larger = [member for member in members if _size(member) >= _size(status)]
    if any(member["wsrep_cluster_state_uuid"] != status["wsrep_cluster_state_uuid"] for member in larger):
        return True
    return _size(status) + max(map(_size, larger)) <= len(members)


GALERA = Client(ReplicaSource.GALERA, _SCRIPT, _variables, _evaluate, _values)
