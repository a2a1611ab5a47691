"""The members of a cluster, its former members, and the changes that nodes missed: kept in state.db.

A node that is taken out of cluster.toml still runs corosync. To stop that, corotui must remember how to reach the node.
"""

from __future__ import annotations

import json
import time
from collections.abc import Iterable, Mapping
from contextlib import closing
from dataclasses import asdict, dataclass
from enum import StrEnum
from typing import Any

from corotui.cluster.commands import ServiceManager
from corotui.cluster.dataclass_json import decode, encode
from corotui.cluster.model import Node, Ssh
from corotui.directory import Directory
from corotui.directory.database import StateDatabase

PARKED_SUFFIX = ".corotui-left"
"""The name of a parked file is its own name, this suffix, and the id of the rollout."""


class MemberState(StrEnum):
    """How a node stands to the cluster."""

    MEMBER = "member"
    """The node ran corosync with a configuration of this cluster."""
    LISTED = "listed"
    """corosync.conf names it; whether it was ever a member is not known from this directory."""
    LEFT = "left"
    """Its corosync was stopped, and its files were parked: renamed, so that corosync does not find them."""
    DEAD = "dead"
    """It was removed without being asked: it may come back with its old files."""


@dataclass(frozen=True, slots=True)
class MemberRecord:
    """A node that is or was a member."""

    node: Node
    """How ssh reaches it, or reached it last."""
    nodeid: int | None
    """Its number in the ring, None if it is not known."""
    state: MemberState
    """How it stands to the cluster."""
    since: float
    """Since when, Unix seconds."""


@dataclass(frozen=True, slots=True)
class Debt:
    """What a node missed: rollouts went on without it."""

    node: str
    """Name of the node."""
    run: int
    """Id of the first rollout that it missed, in the journal."""
    generation: int
    """The generation that the other nodes got last."""
    since: float
    """When the node missed the first rollout, Unix seconds."""


@dataclass(frozen=True, slots=True)
class MemberRequest:
    """The nodes that a plan does not configure, as the cluster directory knows them."""

    former: tuple[MemberRecord, ...] = ()
    """Members that were taken out of cluster.toml. Their corosync may still run."""
    dead: tuple[MemberRecord, ...] = ()
    """Members that were removed as dead for ever."""
    absent: tuple[str, ...] = ()
    """Names of nodes of cluster.toml that the operator goes on without."""
    debts: tuple[Debt, ...] = ()
    """The changes that nodes miss."""


NO_MEMBER_REQUEST = MemberRequest()
"""The plan configures all nodes of the cluster."""


@dataclass(frozen=True, slots=True)
class LeavingNode:
    """A node that leaves the cluster: its corosync is stopped and disabled, its files are renamed."""

    node: Node
    """How ssh reaches it."""
    service_manager: ServiceManager
    """What manages its services."""
    key_path: str
    """Path of the key that its corosync reads."""
    key_mode: int
    """Permission bits of the key, which an undo gives back."""
    was_running: bool
    """Whether its corosync runs when the plan is made."""
    was_enabled: bool
    """Whether its corosync starts at boot when the plan is made."""
    votes: int = 1
    """Votes that it counts in the ring that runs."""
    pacemaker: bool = False
    """Whether Pacemaker runs there when the plan is made; it stops with corosync."""

    @property
    def name(self) -> str:
        """Name of the node."""
        return self.node.name


@dataclass(frozen=True, slots=True)
class MemberChanges:
    """Which nodes leave by a rollout, and which it goes on without."""

    leaving: tuple[LeavingNode, ...] = ()
    """The nodes that are stopped, disabled and parked before the others change."""
    dead: tuple[str, ...] = ()
    """Names of the nodes that leave without being asked, since they are dead for ever."""
    absent: tuple[str, ...] = ()
    """Names of the cluster's nodes that the rollout goes on without; each owes the change."""
    gone: tuple[str, ...] = ()
    """Names of former members that were asked and run as no part of this cluster any more."""

    @property
    def leaving_names(self) -> tuple[str, ...]:
        """Names of the nodes that are stopped."""
        return tuple(node.name for node in self.leaving)

    def to_json(self) -> dict[str, object]:
        """Returns the changes as one JSON object: all that another process needs to go on with them."""
        leaving = [{**asdict(each), "node": node_to_json(each.node)} for each in self.leaving]
        return {**encode(self), "leaving": leaving}


def changes_from_json(saved: Mapping[str, Any]) -> MemberChanges:  # Any: JSON that `MemberChanges.to_json` made
    """Returns the changes that `MemberChanges.to_json` described; no changes for a journal of an earlier version."""
    leaving = [{**each, "node": encode(node_from_json(each["node"]))} for each in saved.get("leaving", ())]
    return decode(MemberChanges, {**saved, "leaving": leaving})


NO_MEMBER_CHANGES = MemberChanges()
"""All nodes stay, and all of them are changed."""


def node_to_json(node: Node) -> dict[str, object]:
    """Returns how ssh reaches a node as one JSON object. It holds no secret: `key` is a path."""
    return {"name": node.name, "host": node.host, "local": node.local, **asdict(node.ssh)}


def node_from_json(saved: Mapping[str, Any]) -> Node:  # Any: JSON that `node_to_json` made
    """Returns the node that `node_to_json` described."""
    name, host, local, *ssh = (saved[key] for key in ("name", "host", "local", "user", "port", "sudo", "jump", "key"))
    return Node(name, host, Ssh(*ssh), local)


def is_same_host(one: Node, other: Node) -> bool:
    """Whether ssh reaches the same machine for both nodes."""
    return (one.host.lower(), one.ssh.port, one.local) == (other.host.lower(), other.ssh.port, other.local)


class MemberRegistry:
    """The members of one directory. Each call opens state.db anew: other processes write there, too.

    StateDatabase turns a dictionary among the values, such as `node_to_json` makes, into JSON text. What a plan sees on
    the nodes is written lazily: if it is lost, the next plan sees it again.
    """

    def __init__(self, directory: Directory) -> None:
        self._directory = directory

    def _open(self) -> closing[StateDatabase]:
        return closing(self._directory.open_database())

    def records(self) -> tuple[MemberRecord, ...]:
        """Returns all nodes that are or were members, by name."""
        with self._open() as database:
            rows = database.execute("SELECT nodeid, node, state, since FROM member ORDER BY name").fetchall()
        return tuple(
            MemberRecord(node_from_json(json.loads(node)), nodeid, MemberState(state), since)
            for nodeid, node, state, since in rows
        )

    def record_members(self, nodes: Iterable[Node], nodeids: Mapping[str, int]) -> None:
        """Records nodes whose corosync runs with a configuration of this cluster. `nodeids`: name -> number.

        An earlier record with another name and the same host or number is of the same node, which was renamed. It is
        replaced.
        """
        known = self.records()
        with self._open() as database, database.lazily():
            for node in nodes:
                nodeid = nodeids.get(node.name)
                if any((each.node, each.nodeid, each.state) == (node, nodeid, MemberState.MEMBER) for each in known):
                    continue
                for other in known:
                    is_same = is_same_host(other.node, node) or (nodeid is not None and other.nodeid == nodeid)
                    if is_same and other.node.name != node.name:
                        database.execute("DELETE FROM member WHERE name = ?", (other.node.name,))
                _write(database, MemberRecord(node, nodeid, MemberState.MEMBER, time.time()))

    def mark(self, name: str, state: MemberState) -> None:
        """Records that a node left, or is dead. An unknown name, or a node already in that state, changes nothing."""
        with self._open() as database, database.lazily():
            database.execute(
                "UPDATE member SET state = ?, since = ? WHERE name = ? AND state <> ?",
                (state, time.time(), name, state),
            )

    def put(self, records: Iterable[MemberRecord]) -> None:
        """Writes these records, and replaces earlier records of the same names."""
        with self._open() as database, database:
            for record in records:
                _write(database, record)

    def add_debts(self, nodes: Iterable[str], run: int, generation: int) -> None:
        """Records that a rollout goes on without these nodes. `Debt.run` stays the first rollout that a node missed."""
        with self._open() as database, database:
            for node in nodes:
                database.execute(
                    "INSERT INTO debt VALUES (?, ?, ?, ?) "
                    "ON CONFLICT (node) DO UPDATE SET generation = excluded.generation",
                    (node, run, generation, time.time()),
                )

    def debts(self) -> tuple[Debt, ...]:
        """Returns what nodes missed, sorted by node. A rollout that was undone leaves no debt."""
        with self._open() as database:
            rows = database.execute("SELECT node, run, generation, since FROM debt ORDER BY node").fetchall()
        return tuple(Debt(*row) for row in rows)

    def settle(self, nodes: Iterable[str]) -> None:
        """Removes the debts of nodes that have the present configuration, or are no members any more."""
        with self._open() as database, database.lazily():
            database.executemany("DELETE FROM debt WHERE node = ?", [(node,) for node in nodes])

    def cancel_debts(self, run: int) -> None:
        """Removes the debts that began with a rollout which was undone.

        Older debts may name its generation, which is gone: they get the newest generation that still exists.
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
