"""The connections to all nodes of a cluster: opened in parallel, kept, and reopened after they were lost."""

from __future__ import annotations

import asyncio
import importlib
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Iterable
from contextlib import asynccontextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any, Self

from corotui.cluster.events import Connection, EventSink, NodeState, ignore_event
from corotui.cluster.model import Cluster, Node
from corotui.errors import CorotuiError, NodeUnreachableError, UsageError
from corotui.ssh.fanout import SharedAttempts, Shells, on_each
from corotui.ssh.local import LocalShell
from corotui.ssh.prompts import CachedPrompts, Prompter
from corotui.ssh.shell import CommandResult, LineSession, Shell

if TYPE_CHECKING:
    # asyncssh takes longer to import than all of corotui: a thread imports it with the first connection
    from corotui.ssh.connect import ShellConnector
    from corotui.ssh.remote import RemoteShell


_PATIENCE_SHARE = 0.25
"""How long late nodes are waited for, as a share of the time that has passed."""
_PATIENCE_WITHOUT_ANSWER = 1.0
"""Seconds for which late nodes are waited for if all others failed."""


class Connections:
    """One connection for each node, and one for each jump host, shared by all who use them.

    Shells stay the same objects: reopening gives an existing shell a new connection. Each change is reported as a
    NodeState event: connecting, connected, failed, lost.
    """

    def __init__(
        self,
        cluster: Cluster,
        *,
        known_hosts: Path,
        prompter: Prompter,
        report: EventSink = ignore_event,
        ssh_config: str | None = None,
    ) -> None:
        """`known_hosts`: the cluster directory's file, to which accepted keys are added.

        `ssh_config`: the configuration that ssh reads, None for its usual files.
        """
        self._nodes = {node.name: node for node in cluster.nodes}
        self._report = report
        self._prompts = CachedPrompts(prompter)
        self._files = (known_hosts, ssh_config)
        # by node, not by name: a name may come to mean another machine
        self._local_shells: dict[Node, LocalShell] = {}
        self._remote_shells: dict[Node, RemoteShell] = {}
        self._attempts = SharedAttempts[Node]()
        self._shell_connector: ShellConnector | None = None
        self._closing = False

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def open(self, names: Iterable[str] | None = None) -> Shells:
        """Connects to all nodes, or to those named, in parallel."""
        results = await on_each(self._nodes if names is None else names, self.shell)
        return Shells(results.by_node)

    async def shell(self, name: str) -> Shell:
        """Returns the shell of a node, after connecting if it is not connected.

        Who calls while another caller connects shares that attempt, and its error.
        Raises UsageError for an unknown name, NodeUnreachableError, AuthenticationError, HostKeyError; FileError for a
        mistake in the operator's ssh configuration.
        """
        while node := self._nodes.get(name):
            try:
                async with self._attempts.turn(node):
                    if node.local:
                        return self._local_shell(node)
                    shell = self._remote_shells.get(node)
                    if shell is None or not shell.connected:
                        shell = self._remote_shells[node] = await self._connect(node, shell)
                    return shell
            except CorotuiError:
                if self._is_used(node):
                    raise  # else the name has come to mean another machine, which is tried next
        raise UsageError(f"There is no node {name!r} in this cluster.")

    async def use_nodes(self, nodes: Iterable[Node]) -> None:
        """Goes on with these nodes. Connections to those that are as before stay, the others are closed.

        What is remembered of a node that changed is forgotten: another machine may answer under its name.
        """
        before, self._nodes = self._nodes, {node.name: node for node in nodes}
        closed = []
        for node in before.values():
            if not self._is_used(node):
                self._prompts.forget_sudo(node.name)
                self._local_shells.pop(node, None)
                if node in self._remote_shells:
                    closed.append(self._remote_shells.pop(node))
        if self._shell_connector is not None:
            await self._shell_connector.close_shells(closed)

    async def close(self) -> None:
        """Closes all connections and overwrites the passwords. A command that still runs loses its output."""
        self._closing = True
        try:
            if self._shell_connector is not None:
                await self._shell_connector.close(list(self._remote_shells.values()))
        finally:
            self._prompts.close()

    def _is_used(self, node: Node) -> bool:
        """Whether the node's name still means this machine."""
        return self._nodes.get(node.name) == node

    def _local_shell(self, node: Node) -> Shell:
        """Returns the shell of a node that is this machine."""
        if node not in self._local_shells:
            self._local_shells[node] = LocalShell(node, report=self._report, prompts=self._prompts)
            self._report(NodeState(node=node.name, state=Connection.CONNECTED))
        return self._local_shells[node]

    async def _connect(self, node: Node, old: RemoteShell | None) -> RemoteShell:
        """Opens a connection and reports each change of its state. Raises as ShellConnector.connect does.

        Raises NodeUnreachableError if the node's name means another machine by then.
        """

        def lost(reason: str) -> None:
            if not self._closing and self._is_used(node):
                self._report(NodeState(node=node.name, state=Connection.LOST, detail=reason))

        self._closing = False
        self._report(NodeState(node=node.name, state=Connection.CONNECTING))
        try:
            connector = await self._load_connector()
            shell = await connector.connect(node, old, self._report, lost)
            if not self._is_used(node):
                await connector.close_shells([shell])
                raise NodeUnreachableError("its name means another machine now", node=node.name, stage="connect")
        except CorotuiError as error:
            if self._is_used(node):
                self._report(NodeState(node=node.name, state=Connection.FAILED, detail=error.what))
            raise
        self._report(NodeState(node=node.name, state=Connection.CONNECTED))
        return shell

    async def _load_connector(self) -> ShellConnector:
        """Returns the connector. The first call imports asyncssh."""
        if self._shell_connector is None:
            module = await asyncio.to_thread(importlib.import_module, "corotui.ssh.connect")
            self._shell_connector = self._shell_connector or module.ShellConnector(*self._files, self._prompts)
        return self._shell_connector


class OpeningShell:
    """A Shell whose calls wait for the connection first, so that no node waits until another one is connected.

    The connection is tried once. If that fails, each call raises its error.
    """

    def __init__(self, node: str, connect: Callable[[], Awaitable[Shell]]) -> None:
        self.node = node
        self._connect = connect
        self._connecting = asyncio.Lock()
        self._result: Shell | CorotuiError | None = None

    async def _connected(self) -> Shell:
        async with self._connecting:
            if self._result is None:
                try:
                    self._result = await self._connect()
                except CorotuiError as error:
                    self._result = error
            if isinstance(self._result, CorotuiError):
                raise self._result
            return self._result

    async def run(self, command: str, **options: Any) -> CommandResult:
        """See Shell.run."""
        return await (await self._connected()).run(command, **options)

    @asynccontextmanager
    async def stream(self, command: str, **options: Any) -> AsyncIterator[AsyncIterator[str]]:
        """See Shell.stream."""
        async with (await self._connected()).stream(command, **options) as lines:
            yield lines

    @asynccontextmanager
    async def session(self, command: str, **options: Any) -> AsyncIterator[LineSession]:
        """See Shell.session."""
        async with (await self._connected()).session(command, **options) as session:
            yield session

    async def put(self, path: str, data: bytes, **options: Any) -> None:
        """See Shell.put."""
        await (await self._connected()).put(path, data, **options)


async def some_are_late(work: Collection[asyncio.Task[object]]) -> bool:
    """Waits for work on all nodes. Returns whether some have not answered while the others have.

    Nodes count as late once half of them are done and no other one ends within `_PATIENCE_SHARE` of the time so far.
    The result of work may be a CorotuiError, which is no answer.
    """
    began = time.monotonic()
    while pending := [task for task in work if not task.done()]:
        patience = None
        if 2 * len(pending) <= len(work):
            answered = any(not isinstance(task.result(), CorotuiError) for task in work if task.done())
            patience = _PATIENCE_SHARE * (time.monotonic() - began) if answered else _PATIENCE_WITHOUT_ANSWER
        done, _ = await asyncio.wait(pending, timeout=patience, return_when=asyncio.FIRST_COMPLETED)
        if not done:
            return True
    return False
