"""DRBD 8.4.6 and later, including the module in Linux 4.5 and later, and DRBD 9."""

import re
from collections.abc import Iterator, Mapping

from corotui.classes import dataclass
from corotui.cluster.phrasing import excerpt
from corotui.patterns import regex
from corotui.stack.pacemaker.replica import Replica, ReplicaSource, ReplicaState
from corotui.stack.replication.client import Client, ReplicationPeers, Reply

_DIVERGENCE = ("Split-Brain detected but unresolved", "Unrelated data")
_ERRORS = (
    *_DIVERGENCE,
    "PingAck did not arrive",
    "Remote failed to finish",
    "Authentication of peer failed",
    "Digest integrity check FAILED",
    "incompatible",
    "disk size is too small",
    "bind before",
    "Local IO failed",
)
_RECOVERY = regex(r"-> (Connected|Established|WFBitMap[ST]) ")
# Without /proc/drbd, drbdsetup would load the module. The output of `show` has the shared secret.
# Only the kernel's log tells a split brain from another disconnection.
_SCRIPT = r"""
[ -e /proc/drbd ] || { echo "the module drbd is not loaded"; return 1; }
limit "$seconds" sh -c '
    status=$(drbdsetup status "$1" --verbose --statistics) || exit
    printf "%s\n--\n" "$status"
    drbdsetup show "$1" --show-defaults | grep -E "^[[:space:]]*(_peer_node_id|protocol)[[:space:]]"
    echo --
    case $status in
        *replication:Off* | *" disk:Diskless"*) ;;
        *connection:Connected*) exit 0 ;;
    esac
    dmesg -t | grep -E "^(block )?drbd.*($2)" | tail -n 100
' sh "$resource" "$messages"
"""
_CONNECTION = regex(r"^  (?!volume:)(?=\S)", re.MULTILINE)
_FIELD = regex(r"([\w-]+):(\S+)")
_LOGGED = regex(r"(?:block|drbd (?P<resource>[^\s/]+)(?:/\d+)?)(?: drbd(?P<minor>\d+))?(?: (?P<peer>\S+))?")
_STEADY = ("Established", "VerifyS", "VerifyT", "SyncTarget", "PausedSyncT")
"""The replication states in which the peer needs no resync from this node."""
_SENDING = ("Off", "StartingSyncS", "WFBitMapS", "SyncSource", "PausedSyncS")
"""The states before and during a resync to the peer. On a working connection, Off lasts only for the handshake."""
_RECEIVING = ("StartingSyncT", "WFBitMapT", "WFSyncUUID", "SyncTarget", "PausedSyncT")
_COMMITS_WAIT = {"A": False, "B": True, "C": True}
"""With protocol B, a write has reached the peer's memory, so it survives the loss of one node."""
_MAX_MESSAGE = 120  # characters


@dataclass(frozen=True, slots=True)
class _Link:
    """A connection as one of its ends reports it. DRBD 8.4 omits one that is StandAlone."""

    name: str = ""
    state: str = "StandAlone"
    volumes: tuple[Mapping[str, str], ...] = ()
    protocol: str = ""
    role: str = ""
    """The role of the other end."""

    @property
    def is_connected(self) -> bool:
        return self.state == "Connected"

    @property
    def is_peer_current(self) -> bool:
        return (
            self.is_connected and self.values("peer-disk") == {"UpToDate"} and self.values("replication") <= {*_STEADY}
        )

    def values(self, key: str) -> set[str]:
        return {volume[key] for volume in self.volumes}


@dataclass(frozen=True, slots=True)
class _Host:
    resource: str
    node_id: str
    """Empty with DRBD 8.4, which has only one peer."""
    role: str
    volumes: tuple[Mapping[str, str], ...]
    links: Mapping[str, _Link]
    """By the peer's node ID."""
    log: tuple[str, ...]

    @property
    def bad_disks(self) -> list[str]:
        return [volume["disk"] for volume in self.volumes if volume["disk"] != "UpToDate"]

    def link(self, node_id: str) -> _Link:
        return self.links.get(node_id, _Link())


def _variables(parameters: Mapping[str, str]) -> dict[str, str]:
    return {"resource": parameters.get("drbd_resource", ""), "messages": "|".join((*_ERRORS, _RECOVERY.pattern))}


def _evaluate(node: str, primary_node: str, replies: Mapping[str, Reply]) -> Replica:
    for name in (primary_node, node):
        if replies[name].exit_code != 0:
            return replies[name].as_unknown(name)
    if node == primary_node:
        return Replica(detail="the other primary was not queried")
    primary = _parse(replies[primary_node])
    standby = _parse(replies[node])
    outgoing = primary.link(standby.node_id)
    incoming = standby.link(primary.node_id)
    is_client = {volume.get("client") for volume in standby.volumes} == {"yes"}
    if is_client and (storage := _shared_storage(standby, primary)):
        return Replica(ReplicaState.IN_SYNC, "diskless", commits_wait=_COMMITS_WAIT.get(storage.protocol))
    lag = 1024 * sum(int(volume.get("out-of-sync", 0)) for volume in outgoing.volumes)
    if not outgoing.is_connected or not incoming.is_connected:
        errors = [*_errors(primary, outgoing), *_errors(standby, incoming)]
        if divergence := [error for error in errors if error.startswith(_DIVERGENCE)]:
            return Replica(ReplicaState.DIVERGED, divergence[-1], commits_wait=False)
        if standby.role == primary.role == "Primary":
            return Replica(ReplicaState.DIVERGED, "both nodes are primary without a connection", commits_wait=False)
        states = f"{incoming.state} on {node}, {outgoing.state} on {primary_node}"
        return Replica(ReplicaState.DISCONNECTED, "; ".join((states, *errors[-1:])), lag or None, commits_wait=False)
    if is_client:
        return Replica(ReplicaState.NOT_A_CANDIDATE, "diskless", commits_wait=False)
    if standby.bad_disks or not outgoing.is_peer_current:
        return Replica(*_lagging_state(standby, outgoing, incoming), lag, commits_wait=False)
    if lag and not primary.bad_disks:
        return Replica(ReplicaState.BEHIND, "blocks are out of sync, and no resync runs", lag, commits_wait=False)
    return Replica(ReplicaState.IN_SYNC, lag_bytes=0, commits_wait=_COMMITS_WAIT.get(outgoing.protocol))


def _shared_storage(client: _Host, primary: _Host) -> _Link | None:
    """Return the primary's link to a third node that has the data, and that a diskless node can reach."""
    links = [link for peer, link in primary.links.items() if link.is_peer_current and client.link(peer).is_peer_current]
    return max(links, key=lambda link: link.protocol, default=None)


def _lagging_state(standby: _Host, outgoing: _Link, incoming: _Link) -> tuple[ReplicaState, str]:
    """Return the state of a connected node that lacks data. Its resync can also come from a third node."""
    disks = {*standby.bad_disks, *outgoing.values("peer-disk")} - {"UpToDate"}
    sending = outgoing.values("replication")
    receiving = {state for link in standby.links.values() for state in link.values("replication")}
    if not {"Diskless", "Failed", "Detaching"}.isdisjoint(standby.bad_disks):
        return ReplicaState.BEHIND, "; ".join(("its disk is detached", *_errors(standby, incoming)[-1:]))
    if "Ahead" in sending:
        return ReplicaState.BEHIND, "the connection is congested"
    if any("user" in reasons for link in (outgoing, incoming) for reasons in link.values("resync-suspended")):
        return ReplicaState.BEHIND, "the resync is paused"
    if sending.intersection(_SENDING) or receiving.intersection(_RECEIVING) or disks & {"Attaching", "Negotiating"}:
        return ReplicaState.CATCHING_UP, ""
    if not disks:
        return ReplicaState.UNKNOWN, f"DRBD reports the state {min(sending.difference(_STEADY))}"
    return ReplicaState.BEHIND, f"its disk is {min(disks)}"


def _errors(host: _Host, link: _Link) -> list[str]:
    """Return the errors that the kernel has logged since the link last began to work."""
    errors: list[str] = []
    for message in _messages(host, link):
        if _RECOVERY.search(message):
            errors.clear()
        else:
            errors.append(excerpt(message, _MAX_MESSAGE).rstrip(".!"))
    return errors


def _messages(host: _Host, link: _Link) -> Iterator[str]:
    minors = [volume["minor"] for volume in host.volumes]
    for line in host.log:
        prefix, _, message = line.partition(": ")
        about = _LOGGED.fullmatch(prefix)
        if about is None or about["peer"] not in (None, link.name):
            continue
        if about["resource"] == host.resource or about["minor"] in minors:
            yield message


def _parse(reply: Reply) -> _Host:
    status, settings, log = re.split(r"^--$", "\n".join(reply.lines), flags=re.MULTILINE)
    protocols = dict(re.findall(r"(?:_peer_node_id\s+(\d+);\s+)?protocol\s+(\w);", settings))
    own, *connections = _CONNECTION.split(status)
    links = {}
    for connection in connections:
        fields, *volumes = _fields(connection)
        peer = fields.get("node-id", "")
        name = connection.split()[0]
        links[peer] = _Link(name, fields["connection"], tuple(volumes), protocols.get(peer, ""), fields.get("role", ""))
    fields, *volumes = _fields(own)
    node_id = fields.get("node-id", "")
    return _Host(own.split()[0], node_id, fields["role"], tuple(volumes), links, tuple(log.split("\n")))


def _fields(text: str) -> list[dict[str, str]]:
    """Return the fields of a resource or a connection, and then those of each of its volumes."""
    return [dict(_FIELD.findall(part)) for part in text.split(" volume:")]


def _values(reply: Reply) -> dict[str, str]:
    host = _parse(reply)
    values = {"role": host.role, "disk": ", ".join(volume["disk"] for volume in host.volumes)}
    links = list(host.links.values()) or [_Link()]
    values["connection"] = ", ".join(link.state for link in links)
    for name in ("replication", "peer-disk", "out-of-sync"):
        values[name] = ", ".join(volume[name] for link in links for volume in link.volumes if name in volume)
    return values


def _connections(reply: Reply) -> ReplicationPeers:
    host = _parse(reply)
    links = [link for link in host.links.values() if link.is_connected]
    follows_primary = any(link.role == "Primary" for link in links)
    return ReplicationPeers(tuple(link.name for link in links), follows_primary, is_primary=host.role == "Primary")


DRBD = Client(ReplicaSource.DRBD, _SCRIPT, _variables, _evaluate, _values, connections=_connections)
