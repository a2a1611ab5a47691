"""The connections of a workflow: opened when they are first needed, and kept until cluster.toml changes their node."""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import replace
from functools import partial

from corotui.cluster.events import Connection, Event, EventSink, NodeState
from corotui.cluster.model import Cluster, Node
from corotui.directory import Directory
from corotui.errors import CorotuiError
from corotui.rollout.members import MemberRegistry
from corotui.ssh.connections import Connections, OpeningShell
from corotui.ssh.fanout import Shells, on_each
from corotui.ssh.lock import ClusterLock, lock_nodes
from corotui.ssh.prompts import Prompter
from corotui.ssh.shell import Shell
from corotui.workflow.state_store import StateStore

_KEPT = 10.0
"""Seconds for which the error of a node is kept."""


class NodeShells:
    """Opens shells on the nodes of the cluster, and records in the state which nodes are connected."""

    def __init__(self, store: StateStore, directory: Directory, prompter: Prompter) -> None:
        self._store = store
        self._directory = directory
        self._prompter = prompter
        self._connections: Connections | None = None
        self._failures: dict[str, tuple[CorotuiError, float]] = {}  # node -> error, and until when it is kept
        self._used_for: tuple[Node, ...] = ()  # the nodes of cluster.toml that the connections know

    async def connections(self) -> Connections:
        """Returns the connections of the cluster as it is now; makes them at the first call."""
        cluster = self._store.state.cluster
        if self._connections is None:
            reachable = replace(cluster, nodes=self._reachable_nodes(cluster.nodes))
            self._connections = self._connect(reachable, self._store.report)
        elif not set(cluster.nodes) <= set(self._used_for):
            self._failures.clear()
            await self._connections.use_nodes(self._reachable_nodes(cluster.nodes))
        self._used_for = cluster.nodes
        return self._connections

    def _connect(self, cluster: Cluster, report: EventSink) -> Connections:
        return Connections(cluster, known_hosts=self._directory.known_hosts, prompter=self._prompter, report=report)

    def _reachable_nodes(self, nodes: tuple[Node, ...]) -> tuple[Node, ...]:
        """Returns the nodes of cluster.toml, and those that may have to be reached although it does not name them.

        These are nodes that were members, and those of which a removal is proposed.
        """
        edit = self._store.state.member_edit
        records = (*MemberRegistry(self._directory).records(), *(edit.removed if edit is not None else ()))
        return tuple({node.name: node for node in (*(record.node for record in records), *nodes)}.values())

    async def open(self, names: Sequence[str] | None = None) -> Shells:
        """Returns the shell of each node (or of each of `names`), or why there is none; connects where necessary.

        The error of a node is kept for some seconds, so that the steps of one verb do not wait for the node twice.
        """
        if names is None:
            names = self._store.state.node_names
        connections = await self.connections()
        return Shells((await on_each(names, lambda name: self._shell(connections, name))).by_node)

    @asynccontextmanager
    async def locked(self, step: str, names: Sequence[str] | None = None) -> AsyncIterator[ClusterLock]:
        """Hold the locks of the directory and of the named nodes (default: all) while the block changes them.

        Other operators see `step` as the reason. Unreachable nodes are not locked; any work on them fails anyway.
        Raises LockedError if another process holds a lock.
        """
        with self._directory.lock(step, self._store.report) as held:
            shells = await self.open(names)
            async with lock_nodes(shells.for_nodes(shells.ok), held.holder, held.show_step) as lock:
                yield lock

    async def opening(self) -> Shells:
        """Returns shells that connect when they are first used, so that no node waits for one that hangs."""
        connections = await self.connections()
        names = self._store.state.node_names
        return Shells({name: OpeningShell(name, partial(self._shell, connections, name)) for name in names})

    def forget_failures(self) -> None:
        """Forgets the kept errors, so that the next `open` tries all nodes again."""
        self._failures.clear()

    def keep_errors(self, errors: Mapping[str, CorotuiError]) -> None:
        """Keeps the errors of nodes that could not be reached, or that were connected and ran no command."""
        until = time.monotonic() + _KEPT
        self._failures.update({name: (error, until) for name, error in errors.items()})

    async def _shell(self, connections: Connections, name: str) -> Shell:
        """Returns the shell of a node, and records in the state whether the node is connected.

        Raises the error of the last attempt as long as that error is kept.
        """
        try:
            kept, until = self._failures.get(name, (None, 0.0))
            if kept is not None and time.monotonic() < until:
                raise kept
            shell = await connections.shell(name)
        except CorotuiError as error:
            if error is not kept:
                self.keep_errors({name: error})
            self._store.update_node(name, connection=Connection.FAILED, error=error.what, failure=error)
            raise
        except asyncio.CancelledError:
            self._store.update_node(name, connection=Connection.FAILED, error="the attempt to connect was given up")
            raise
        self._store.update_node(name, connection=Connection.CONNECTED, error="", failure=None)
        return shell

    @asynccontextmanager
    async def host(self, host: Node) -> AsyncIterator[Shell]:
        """Yields the shell of a host that is no node of the cluster, connected while the block runs.

        Host keys are those of the cluster directory. Raises what `Connections.shell` raises.
        """
        cluster = Cluster(self._store.state.cluster.name, (host,))
        connections = self._connect(cluster, self._report_host)
        try:
            yield await connections.shell(host.name)
        finally:
            await connections.close()

    def _report_host(self, event: Event) -> None:
        """Reports an event of a host outside the cluster, but not its connection: that is the state of no node."""
        if not isinstance(event, NodeState):
            self._store.report(event)

    async def close(self) -> None:
        """Closes all connections; the next `open` makes new ones."""
        connections, self._connections = self._connections, None
        if connections is not None:
            await connections.close()
