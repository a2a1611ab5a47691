"""Replication of Redis under ocf:heartbeat:redis. It is always asynchronous."""

import re
from collections.abc import Mapping

from corotui.patterns import regex
from corotui.stack.pacemaker.replica import Replica, ReplicaSource, ReplicaState
from corotui.stack.replication.client import MAX_DELAY, Client, ReplicationPeers, Reply

# The password is found as the agent finds it. The primary knows its replicas only by their addresses.
_SCRIPT = r"""
[ -n "$config" ] || [ ! -f /etc/redis.conf ] || config=/etc/redis.conf
password=$(sed -n 's/^\s*requirepass\s*//p' "${config:-/etc/redis/redis.conf}" | tail -n 1)
[ -z "$password" ] || export REDISCLI_AUTH="$password"
limit "$seconds" "$client" -s "$socket" <<'COMMANDS' || return
INFO replication
INFO stats
CLIENT LIST TYPE master
COMMANDS
ip -o address || true
"""
_FIELD = regex(r"(\w+):(\S*)\s*")
_LINK = regex(r"slave\d+:ip=(?P<ip>[^,]*),.*state=(?P<state>\w+),offset=(?P<offset>\d+),lag=(?P<silence>\d+)")
_ADDRESS = regex(r" inet6? ([^/ ]+)")
_BLOCKED = regex(r"id=.* flags=\w*b")
_SHOWN = (
    *("connected_slaves", "master_host", "master_link_status", "master_last_io_seconds_ago"),
    *("master_sync_in_progress", "master_repl_offset", "slave_repl_offset"),
)
_PING_INTERVAL = 10  # seconds; the default of repl-ping-replica-period
_MIN_LAG = 256 << 10  # bytes; the nodes are not queried at the same instant, and the rates omit the last 100 ms


def _variables(parameters: Mapping[str, str]) -> dict[str, str]:
    return {
        "client": parameters.get("client_bin", "/usr/bin/redis-cli"),
        "config": parameters.get("config", ""),
        "socket": f"{parameters.get('rundir', '/var/run/redis')}/{parameters.get('socket_name', 'redis.sock')}",
    }


def _evaluate(node: str, primary_node: str, replies: Mapping[str, Reply]) -> Replica:
    primary = _fields(replies[primary_node])
    standby = _fields(replies[node])
    # The exit status of redis-cli is 0 even if Redis refuses a command.
    if "role" not in primary:
        return replies[primary_node].as_unknown(primary_node)
    if primary["role"] != "master":
        return Replica(detail=f"Redis on {primary_node} is not a primary")
    if "role" not in standby:
        return replies[node].as_unknown(node)
    if standby["role"] == "master":
        return Replica(ReplicaState.DIVERGED, "it runs as a second primary", commits_wait=False)
    addresses = _ADDRESS.findall("\n".join(replies[node].lines))
    links = [link for link in map(_LINK.match, replies[primary_node].lines) if link and link["ip"] in addresses]
    lag = None
    if standby["master_replid"] == primary["master_replid"]:
        confirmed = min((int(link["offset"]) for link in links), default=0)
        position = max(confirmed, int(standby["slave_repl_offset"]))
        lag = max(0, int(primary["master_repl_offset"]) - position)
    state, detail = _state(standby, links, lag)
    if state is ReplicaState.IN_SYNC and any(map(_BLOCKED.match, replies[node].lines)):
        return Replica(ReplicaState.BEHIND, "its writes are paused", lag, commits_wait=False)
    if state is ReplicaState.IN_SYNC and lag and lag > _normal_lag(primary):
        state = ReplicaState.BEHIND
    return Replica(state, detail, lag, commits_wait=False)


def _fields(reply: Reply) -> dict[str, str]:
    return {field[1]: field[2] for field in map(_FIELD.fullmatch, reply.lines) if field}


def _values(reply: Reply) -> dict[str, str]:
    fields = _fields(reply)
    return {"role": fields["role"]} | {name: fields[name] for name in _SHOWN if name in fields}


def _state(standby: Mapping[str, str], links: list[re.Match[str]], lag: int | None) -> tuple[ReplicaState, str]:
    """Return the state of the connection. `lag` is None if the standby's data has another history."""
    # A replica confirms its position every second. Both ends call a silent link up until repl-timeout, which is 60 s.
    is_confirming = any(int(link["silence"]) < MAX_DELAY for link in links)
    is_copying = any(link["state"] != "online" for link in links)
    if standby["master_link_status"] != "up":
        if standby["master_sync_in_progress"] == "1" or is_copying:
            return ReplicaState.CATCHING_UP, ""
        return ReplicaState.DISCONNECTED, f"its link to {standby['master_host']} is down"
    if lag is None:
        return ReplicaState.DISCONNECTED, f"it replicates other data from {standby['master_host']}"
    if links and not is_confirming and not is_copying:
        return ReplicaState.DISCONNECTED, "the primary receives nothing from it"
    # Behind a tunnel or NAT, the addresses do not identify a replica.
    if lag and int(standby["master_last_io_seconds_ago"]) > _PING_INTERVAL + 1:
        return ReplicaState.DISCONNECTED, "it receives nothing from the primary"
    return ReplicaState.IN_SYNC, ""


def _normal_lag(primary: Mapping[str, str]) -> float:
    """Estimate the bytes that the primary writes in MAX_DELAY, because Redis does not report a lag in seconds."""
    received = float(primary["instantaneous_input_kbps"])
    replicated = float(primary.get("instantaneous_output_repl_kbps", 0))  # since Redis 7
    return _MIN_LAG + max(received, replicated) * 1024 * MAX_DELAY


def _connections(reply: Reply) -> ReplicationPeers:
    fields = _fields(reply)
    if fields["role"] == "master":
        return ReplicationPeers(is_primary=True)
    is_up = fields["master_link_status"] == "up"
    return ReplicationPeers(follows_primary=is_up and int(fields["master_last_io_seconds_ago"]) <= _PING_INTERVAL + 1)


REDIS = Client(ReplicaSource.REDIS, _SCRIPT, _variables, _evaluate, _values, connections=_connections)
