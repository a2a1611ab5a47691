"""The SSH connections of a workflow. Each is opened on first use and kept until its node changes in cluster.toml."""

import asyncio
import time
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from functools import partial

from corotui.changes.config.members import MemberRegistry
from corotui.cluster.events import Connection, Event, EventSink, NodeState
from corotui.cluster.model import Cluster, Node, host_fault
from corotui.conf.document import conf_nodes, parse
from corotui.directory.directory import Directory
from corotui.engine.site import Site
from corotui.errors import CorotuiError, NodeUnreachableError
from corotui.ssh.connections import Connections, OpeningShell, ReconnectingShell
from corotui.ssh.fanout import Shells, on_each
from corotui.ssh.prompts import Prompter
from corotui.ssh.shell import Shell
from corotui.workflow.state_store import StateStore
lazy from corotui.engine.record.recorder import Recorder, locked

_ERROR_CACHE_TIME = 10.0
"""Seconds for which a node's connection error is cached."""


class NodeShells:
    """Opens shells on the nodes of the cluster, and records in the state which nodes are connected."""

    def __init__(self, store: StateStore, directory: Directory, prompter: Prompter) -> None:
        self._store = store
        self._directory = directory
        self._prompter = prompter
        self._connections: Connections | None = None
        self._logins: list[asyncio.Task[Shells]] = []
        self._failures: dict[str, tuple[CorotuiError, float]] = {}  # the error and its expiry time, by node
        self._used_for: tuple[Node, ...] = ()  # the nodes of cluster.toml for which the connections were set up

    async def connections(self) -> Connections:
        """Return the connections for the current nodes, creating them on the first call."""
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
        return Connections(
            cluster,
            known_hosts=self._directory.known_hosts,
            prompter=self._prompter,
            report=report,
            former_hosts=self._former_hosts,
        )

    def _former_hosts(self, name: str) -> list[str]:
        """Return a node's recorded SSH host, and its addresses in corosync.conf."""
        hosts = [record.node.host for record in MemberRegistry(self._directory).records() if record.node.name == name]
        for entry in conf_nodes(parse(self._store.state.conf or b"")):
            if entry.name == name:
                hosts += entry.addresses.values()
        return [host for host in dict.fromkeys(hosts) if not host_fault(host)]

    def _reachable_nodes(self, nodes: tuple[Node, ...]) -> tuple[Node, ...]:
        """Return the nodes in cluster.toml, plus former members and nodes whose removal is proposed."""
        edit = self._store.state.member_edit
        records = (*MemberRegistry(self._directory).records(), *(edit.removed if edit is not None else ()))
        return tuple({node.name: node for node in (*(record.node for record in records), *nodes)}.values())

    async def open(self, names: Sequence[str] | None = None) -> Shells:
        """Return the shell or the connection error of each node (default: all nodes), connecting if necessary.

        Errors are cached for a few seconds, so that one command does not wait twice for the same node.
        """
        if names is None:
            names = self._store.state.node_names
        connections = await self.connections()
        return Shells((await on_each(names, lambda name: self._shell(connections, name))).by_node)

    def start_connecting(self) -> None:
        """Connect to all nodes in the background. Later calls share these attempts and their errors."""
        self._logins.append(asyncio.create_task(self.open()))

    @asynccontextmanager
    async def locked(
        self, step: str, names: Sequence[str] | None = None, *, is_optional: bool = False
    ) -> AsyncIterator[Recorder]:
        """Hold the locks of the directory and of the named nodes (default: all) while the block changes them.

        Other operators see `step` as the reason. Unreachable nodes are not locked; any work on them fails anyway.
        Raises LockedError if another process holds a lock.
        """
        shells = await self.open(names)
        async with locked(self.site(shells), step, shells.ok, is_optional=is_optional) as recorder:
            yield recorder

    async def update_record(self) -> None:
        """Bring the record of unfinished changes up to date, on the nodes that can be locked."""
        with suppress(CorotuiError):
            async with self.locked("updating the record", is_optional=True) as recorder:
                await recorder.save()

    def site(self, shells: Shells) -> Site:
        """Return the site of a change on these nodes, for the running operation."""
        return Site(self._directory, shells, self._store.report, self._store.stop_request)

    async def opening(self, names: Sequence[str] | None = None) -> Shells:
        """Return shells that connect on first use, so that a hung node does not delay the other nodes."""
        connections = await self.connections()
        if names is None:
            names = self._store.state.node_names
        return Shells({name: OpeningShell(name, partial(self._shell, connections, name)) for name in names})

    async def connected(self) -> Shells:
        """Return the shells that the monitor is using, and an error for each other node. This never prompts."""
        connections = await self.connections()
        state = self._store.state
        shells = {name: connections.current_shell(name) for name in state.node_names}
        for view in state.ring.nodes if state.ring else ():
            if view.sudo_advice and view.name in shells:
                refusal = NodeUnreachableError(view.error, node=view.name, stage="sudo", next_step=view.sudo_advice)
                shells[view.name] = refusal
        return Shells(shells)

    async def reconnecting(self) -> Shells:
        """Return shells that outlast a reboot of their node, or an outage of the network."""
        connections = await self.connections()
        names = self._store.state.node_names
        return Shells({name: ReconnectingShell(name, partial(connections.shell, name)) for name in names})

    async def disconnect(self, name: str) -> None:
        """Close the connection to one node."""
        await (await self.connections()).disconnect(name)

    async def reopen(self, names: Sequence[str]) -> Shells:
        """Like `open`, but connect again even if the last attempt has just failed."""
        self.forget_failures()
        return await self.open(names)

    async def confirm(self, question: str, explanation: str) -> bool:
        """Prompt the operator for a decision. False if no prompt is possible."""
        return await self._prompter.confirm(question, explanation)

    def forget_failures(self) -> None:
        """Clear the cached connection errors, so that the next `open` retries all nodes."""
        self._failures.clear()

    def keep_errors(self, errors: Mapping[str, CorotuiError]) -> None:
        """Cache the errors of nodes that were unreachable or could not run a command."""
        until = time.monotonic() + _ERROR_CACHE_TIME
        self._failures.update({name: (error, until) for name, error in errors.items()})

    async def _shell(self, connections: Connections, name: str) -> Shell:
        """Return a node's shell, and record its connection state.

        Raises the error of the last attempt while that error is cached.
        """
        try:
            cached, until = self._failures.get(name, (None, 0.0))
            if cached is not None and time.monotonic() < until:
                raise cached
            shell = await connections.shell(name)
        except CorotuiError as error:
            if error is not cached:
                self.keep_errors({name: error})
            self._store.update_node(name, connection=Connection.FAILED, error=error.what, failure=error)
            raise
        except asyncio.CancelledError:
            self._store.update_node(name, connection=Connection.FAILED, error="the connection attempt was cancelled")
            raise
        self._store.update_node(name, connection=Connection.CONNECTED, error="", failure=None)
        return shell

    @asynccontextmanager
    async def host(self, host: Node) -> AsyncIterator[Shell]:
        """Yield a shell on a host outside the cluster, and disconnect afterwards.

        Host keys come from the cluster directory. Raises the errors of `Connections.shell`.
        """
        cluster = Cluster(self._store.state.cluster.name, (host,))
        connections = self._connect(cluster, self._report_host)
        try:
            yield await connections.shell(host.name)
        finally:
            await connections.close()

    def _report_host(self, event: Event) -> None:
        """Forward an event from a host that is not a cluster node. Connection events are dropped."""
        if not isinstance(event, NodeState):
            self._store.report(event)

    async def close(self) -> None:
        """Close all connections. The next `open` reconnects."""
        for login in self._logins:
            login.cancel()
        await asyncio.gather(*self._logins, return_exceptions=True)
        self._logins.clear()
        connections = self._connections
        self._connections = None
        if connections is not None:
            await connections.close()
