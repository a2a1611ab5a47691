"""Stores current members, former members and pending changes in state.db.

A node that is deleted from cluster.toml still runs corosync. To stop it, corotui has to remember how to reach it.
"""

import json
import time
from collections.abc import Iterable, Mapping
from contextlib import closing
from dataclasses import asdict
from enum import StrEnum
from typing import Any

from corotui.classes import dataclass
from corotui.cluster.commands import ServiceManager
from corotui.cluster.dataclass_json import decode, encode
from corotui.cluster.model import Node, Ssh
from corotui.directory.database import StateDatabase
from corotui.directory.directory import Directory

REMOVED_SUFFIX = ".corotui-left"
"""Appended, with the rollout ID, to the names of corosync.conf and the authkey on a removed node."""


class MemberState(StrEnum):
    """The membership state of a node."""

    MEMBER = "member"
    """The node has run corosync with this cluster's configuration."""
    LISTED = "listed"
    """corosync.conf lists the node, but corotui has never seen the node as a cluster member."""
    LEFT = "left"
    """corosync was stopped on the node, and corosync.conf and the authkey were renamed to prevent a restart."""
    DEAD = "dead"
    """The node was removed without being changed, so it may come back online with its old configuration."""


@dataclass(frozen=True, slots=True)
class MemberRecord:
    """The stored record of a current or former cluster member."""

    node: Node
    """The last known SSH settings of the node."""
    nodeid: int | None
    """The corosync node ID, or None if it is unknown."""
    state: MemberState
    since: float
    """When the node entered its current membership state, in Unix seconds."""


@dataclass(frozen=True, slots=True)
class PendingChange:
    """A configuration change that a node has not received, because rollouts skipped the node."""

    node: str
    run: int
    """The journal ID of the first rollout that skipped the node."""
    generation: int
    """The number of the latest configuration generation that was rolled out while the node was skipped."""
    since: float
    """When the node was first skipped, in Unix seconds."""


@dataclass(frozen=True, slots=True)
class MemberRequest:
    """The nodes that a plan must not configure: former members, dead nodes and skipped nodes."""

    former: tuple[MemberRecord, ...] = ()
    """Members that were deleted from cluster.toml. They may still be running corosync."""
    dead: tuple[MemberRecord, ...] = ()
    """Members that were removed as permanently dead."""
    absent: tuple[str, ...] = ()
    """Nodes in cluster.toml that the operator chose to skip."""
    pending_changes: tuple[PendingChange, ...] = ()


NO_MEMBER_REQUEST = MemberRequest()
"""The default request, with no former, dead or skipped nodes."""


@dataclass(frozen=True, slots=True)
class LeavingNode:
    """A node to remove from the cluster: corosync is stopped and disabled, and its files are renamed."""

    node: Node
    service_manager: ServiceManager
    key_path: str
    """The path of the node's authkey."""
    key_mode: int
    """The permission bits of the authkey, which a rollback restores."""
    was_running: bool
    """True if corosync was running when the plan was made."""
    was_enabled: bool
    """True if corosync was enabled at boot when the plan was made."""
    votes: int = 1
    """The node's votes in the running cluster."""
    pacemaker: bool = False
    """True if Pacemaker was running when the plan was made. Pacemaker is then stopped together with corosync."""

    @property
    def name(self) -> str:
        return self.node.name


@dataclass(frozen=True, slots=True)
class MemberChanges:
    """The nodes that a rollout removes or skips."""

    leaving: tuple[LeavingNode, ...] = ()
    """The nodes that are removed before the remaining nodes are reconfigured."""
    dead: tuple[str, ...] = ()
    """The nodes that are removed without being changed, because they are permanently dead."""
    absent: tuple[str, ...] = ()
    """The nodes that the rollout skips. The configuration change is recorded as pending for each skipped node."""
    gone: tuple[str, ...] = ()
    """Former members that no longer belong to this cluster, as confirmed by querying them."""

    @property
    def leaving_names(self) -> tuple[str, ...]:
        return tuple(node.name for node in self.leaving)

    def to_json(self) -> dict[str, object]:
        """Return the node removals and skips as a JSON object, from which another process can resume the rollout."""
        leaving = [{**asdict(member), "node": node_to_json(member.node)} for member in self.leaving]
        return {**encode(self), "leaving": leaving}


def changes_from_json(saved: Mapping[str, Any]) -> MemberChanges:  # Any: JSON from `MemberChanges.to_json`
    """Parse the result of `MemberChanges.to_json`. Keys that older journals lack get their defaults."""
    leaving = [{**member, "node": encode(node_from_json(member["node"]))} for member in saved.get("leaving", ())]
    return decode(MemberChanges, {**saved, "leaving": leaving})


NO_MEMBER_CHANGES = MemberChanges()
"""The `MemberChanges` of a rollout that removes and skips no nodes."""


def node_to_json(node: Node) -> dict[str, object]:
    """Return a node's SSH settings as a JSON object. No secret is included, because `key` is only a file path."""
    return {"name": node.name, "host": node.host, "local": node.local, **asdict(node.ssh)}


def node_from_json(saved: Mapping[str, Any]) -> Node:  # Any: JSON from `node_to_json`
    """Parse the result of `node_to_json`."""
    ssh = Ssh(saved["user"], saved["port"], saved["sudo"], saved["jump"], saved["key"])
    return Node(saved["name"], saved["host"], ssh, saved["local"])


def is_same_host(one: Node, other: Node) -> bool:
    """True if both nodes have the same SSH destination."""
    return (one.host.lower(), one.ssh.port, one.local) == (other.host.lower(), other.ssh.port, other.local)


class MemberRegistry:
    """The member records of a cluster directory.

    Each call reopens state.db, because other processes also write to it. StateDatabase stores dictionary parameters as
    JSON text. Records that are made during planning are not flushed to disk immediately. If they are lost, the next
    plan records them again.
    """

    def __init__(self, directory: Directory) -> None:
        self._directory = directory

    def _open(self) -> closing[StateDatabase]:
        return closing(self._directory.open_database())

    def records(self) -> tuple[MemberRecord, ...]:
        """Return all current and former members, sorted by name."""
        with self._open() as database:
            rows = database.execute("SELECT nodeid, node, state, since FROM member ORDER BY name").fetchall()
        return tuple(
            MemberRecord(node_from_json(json.loads(node)), nodeid, MemberState(state), since)
            for nodeid, node, state, since in rows
        )

    def record_members(self, nodes: Iterable[Node], nodeids: Mapping[str, int]) -> None:
        """Record nodes that run this cluster's configuration. `nodeids` maps names to node IDs.

        An existing record with another name but the same host or node ID belongs to a renamed node, and is replaced.
        """
        known = self.records()
        members = [(record.node, record.nodeid) for record in known if record.state is MemberState.MEMBER]
        with self._open() as database, database.unsynced_transaction():
            for node in nodes:
                nodeid = nodeids.get(node.name)
                if (node, nodeid) in members:
                    continue
                for other in known:
                    is_same = is_same_host(other.node, node) or (nodeid is not None and other.nodeid == nodeid)
                    if is_same and other.node.name != node.name:
                        database.execute("DELETE FROM member WHERE name = ?", (other.node.name,))
                _write(database, MemberRecord(node, nodeid, MemberState.MEMBER, time.time()))

    def mark(self, name: str, state: MemberState) -> None:
        """Set the membership state of a node. Does nothing if the node is unknown or the state is unchanged."""
        with self._open() as database, database.unsynced_transaction():
            database.execute(
                "UPDATE member SET state = ?, since = ? WHERE name = ? AND state <> ?",
                (state, time.time(), name, state),
            )

    def put(self, records: Iterable[MemberRecord]) -> None:
        """Store member records in state.db, replacing existing records with the same node names."""
        with self._open() as database, database:
            for record in records:
                _write(database, record)

    def add_pending_changes(self, nodes: Iterable[str], run: int, generation: int) -> None:
        """Record that a rollout skips these nodes. `PendingChange.run` keeps the first rollout that skipped a node."""
        with self._open() as database, database:
            for node in nodes:
                database.execute(
                    "INSERT INTO debt VALUES (?, ?, ?, ?) "
                    "ON CONFLICT (node) DO UPDATE SET generation = excluded.generation",
                    (node, run, generation, time.time()),
                )

    def pending_changes(self) -> tuple[PendingChange, ...]:
        """Return the configuration changes that skipped nodes have not received yet, sorted by node."""
        with self._open() as database:
            rows = database.execute("SELECT node, run, generation, since FROM debt ORDER BY node").fetchall()
        return tuple(PendingChange(*row) for row in rows)

    def clear_pending_changes(self, nodes: Iterable[str]) -> None:
        """Delete the pending changes of nodes that are up to date or are no longer members."""
        with self._open() as database, database.unsynced_transaction():
            database.executemany("DELETE FROM debt WHERE node = ?", [(node,) for node in nodes])

    def cancel_pending_changes(self, run: int) -> None:
        """Delete the pending changes that a rolled-back rollout created.

        Older pending changes may refer to its deleted generation. They are set to the newest remaining generation.
        """
        with self._open() as database, database:
            database.execute("DELETE FROM debt WHERE run = ?", (run,))
            database.execute(
                "UPDATE debt SET generation = (SELECT max(number) FROM generation)"
                " WHERE generation > (SELECT max(number) FROM generation)"
            )


def _write(database: StateDatabase, record: MemberRecord) -> None:
    row = (record.node.name, record.nodeid, node_to_json(record.node), record.state, record.since)
    database.execute("INSERT OR REPLACE INTO member VALUES (?, ?, ?, ?, ?)", row)
