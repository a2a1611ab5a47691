"""The connections to all nodes of a cluster. They are opened in parallel, reused, and reopened if they are lost."""

import asyncio
import os
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Iterable, Sequence
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any, Self

from corotui.cluster.events import Connection, EventSink, NodeState, ignore_event
from corotui.cluster.model import Cluster, Node
from corotui.errors import AuthenticationError, CorotuiError, NodeUnreachableError, UsageError
from corotui.ssh.fanout import SharedAttempts, Shells, on_each
from corotui.ssh.local import LocalShell, has_own_host_name
from corotui.ssh.preload import import_connect
from corotui.ssh.prompts import CachedPrompts, Prompter
from corotui.ssh.shell import CommandResult, LineSession, Shell
lazy from corotui.ssh.connect import ShellConnector
lazy from corotui.ssh.interactive import shell_words, ssh_words
lazy from corotui.ssh.reachability import is_plain_own_login
lazy from corotui.ssh.remote import RemoteShell

_GRACE_FRACTION = 0.25
"""How long to wait for the slowest nodes, as a fraction of the time that the operation has taken so far."""
_GRACE_AFTER_FAILURES = 1.0
"""Seconds to wait for slow nodes if all other nodes failed."""


class Connections:
    """One shared connection for each node and each jump host.

    Reconnecting gives the existing shell object a new connection. Every state change (connecting, connected, failed,
    lost) is reported as a NodeState event.
    """

    def __init__(
        self,
        cluster: Cluster,
        *,
        known_hosts: Path,
        prompter: Prompter,
        report: EventSink = ignore_event,
        ssh_config: str | None = None,
        former_hosts: Callable[[str], Sequence[str]] = lambda name: (),
    ) -> None:
        """Initialize the connection pool.

        `known_hosts` is the file in the cluster directory to which accepted host keys are added. `ssh_config` is the
        ssh configuration file to read, or None for ssh's default files. `former_hosts` returns the earlier addresses of
        a node, whose recorded host key is also valid at its present address.
        """
        self._nodes = {node.name: node for node in cluster.nodes}
        self._report = report
        self._former_hosts = former_hosts
        self._prompts = CachedPrompts(prompter)
        self._files = (known_hosts, ssh_config)
        # Keyed by Node instead of name, because a name can be reassigned to another machine.
        self._local_shells: dict[Node, LocalShell] = {}
        self._remote_shells: dict[Node, RemoteShell] = {}
        self._identified: dict[Node, Node] = {}
        self._attempts = SharedAttempts[Node]()
        self._shell_connector: ShellConnector | None = None
        self._closing = False
        self._disconnected: set[str] = set()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def open(self, names: Iterable[str] | None = None) -> Shells:
        """Connect in parallel to the given nodes, or to all nodes."""
        results = await on_each(self._nodes if names is None else names, self.shell)
        return Shells(results.by_node)

    async def shell(self, name: str) -> Shell:
        """Return the shell of a node, connecting first if necessary.

        Concurrent callers share one connection attempt and its error. Raises UsageError (unknown name),
        NodeUnreachableError, AuthenticationError, HostKeyError or FileError (invalid ssh configuration).
        """
        while node := self._nodes.get(name):
            try:
                async with self._attempts.turn(node):
                    if await self._is_local(node):
                        return self._local_shell(node)
                    shell = self._remote_shells.get(node)
                    if shell is None or not shell.connected:
                        shell = self._remote_shells[node] = await self._connect(node, shell)
                    return shell
            except CorotuiError:
                if self._is_current(node):
                    raise  # otherwise the name was reassigned, and the loop tries the new machine
        raise UsageError(f"There is no node {name!r} in this cluster.")

    def current_shell(self, name: str) -> Shell | CorotuiError:
        """Return the shell of a node without logging in, or the reason why it has none."""
        node = self._nodes[name]
        if node.local or node in self._local_shells:
            return self._local_shell(node)
        shell = self._remote_shells.get(node)
        if shell is not None and shell.connected:
            return shell
        lost = NodeUnreachableError("the SSH connection was lost", node=name, stage="run")
        return self._attempts.last_failure(node) or lost

    async def shell_command(self, name: str, typed: str, log: Path) -> list[str]:
        """Return the command that opens a shell on a node in this terminal; see interactive.py."""
        node = self._nodes[name]
        if await self._is_local(node):
            return shell_words(node, typed, is_root=os.geteuid() == 0)
        return await ssh_words(node, typed, *self._files, log)

    async def use_nodes(self, nodes: Iterable[Node]) -> None:
        """Replace the list of nodes. Connections to unchanged nodes stay open, and all other connections are closed.

        The cached sudo password of a changed node is discarded, because its name may now refer to another machine.
        """
        before = self._nodes
        self._nodes = {node.name: node for node in nodes}
        closed = []
        for node in before.values():
            if not self._is_current(node):
                for new in self._nodes.values():
                    if new.name not in before and replace(node, name=new.name) == new:
                        self._prompts.copy_sudo(node.name, new.name)
                self._prompts.forget_sudo(node.name)
                self._local_shells.pop(node, None)
                if node in self._remote_shells:
                    closed.append(self._remote_shells.pop(node))
        if self._shell_connector is not None:
            await self._shell_connector.close_shells(closed)

    def identify(self, node: Node, *, name: str, sudo: bool) -> Node:
        """Give a node another name and sudo setting without a second login, and return the changed node."""
        changed = replace(node, name=name, ssh=replace(node.ssh, sudo=sudo))
        self._prompts.forget_sudo(node.name)
        del self._nodes[node.name]
        self._nodes[name] = changed
        self._identified[node] = changed
        if self._shell_connector is not None and node in self._remote_shells:
            shell = self._remote_shells.pop(node)
            self._remote_shells[changed] = self._shell_connector.hand_over(shell, changed, self._report)
        return changed

    async def disconnect(self, name: str) -> None:
        """Close a node's connection without reporting it as lost. The next `shell` connects again."""
        shell = self._remote_shells.get(self._nodes[name])
        if shell is not None and self._shell_connector is not None:
            self._disconnected.add(name)
            await self._shell_connector.close_shells([shell])

    async def close(self) -> None:
        """Close all connections and wipe the passwords. The output of running commands is lost."""
        self._closing = True
        try:
            if self._shell_connector is not None:
                await self._shell_connector.close(list(self._remote_shells.values()))
        finally:
            self._prompts.close()

    def _is_current(self, node: Node) -> bool:
        """True if the node has not been removed or changed since the caller obtained it."""
        return self._nodes.get(node.name) == node

    async def _is_local(self, node: Node) -> bool:
        """True if the node is marked as local, or if a login would only lead to this user on this machine."""
        if node.local or node in self._local_shells:
            return True
        if node in self._remote_shells or not has_own_host_name(node):
            return False
        return await is_plain_own_login(node.host, node.ssh, self._files[1])

    def _local_shell(self, node: Node) -> Shell:
        """Return the shell for a node that is the local machine."""
        if node not in self._local_shells:
            self._local_shells[node] = LocalShell(node, report=self._report, prompts=self._prompts)
            self._report(NodeState(node=node.name, state=Connection.CONNECTED))
        return self._local_shells[node]

    async def _connect(self, node: Node, old: RemoteShell | None) -> RemoteShell:
        """Open a connection and report its state changes. Raises the errors of ShellConnector.connect.

        Also raises NodeUnreachableError if the node's name is reassigned to another machine in the meantime.
        """

        def lost(reason: str) -> None:
            owner = self._identified.get(node, node)
            if not self._closing and owner.name not in self._disconnected and self._is_current(owner):
                self._report(NodeState(node=owner.name, state=Connection.LOST, detail=reason))

        self._closing = False
        self._report(NodeState(node=node.name, state=Connection.CONNECTING))
        try:
            with self._prompts.connecting(node.name):
                connector = await self._load_connector()
                shell = await connector.connect(node, old, self._report, lost, lambda: self._former_hosts(node.name))
            if not self._is_current(node):
                await connector.close_shells([shell])
                what = "the node's settings changed while corotui was connecting"
                raise NodeUnreachableError(what, node=node.name, stage="connect")
        except CorotuiError as error:
            if self._is_current(node):
                self._report(NodeState(node=node.name, state=Connection.FAILED, detail=error.what))
            raise
        self._disconnected.discard(node.name)
        self._report(NodeState(node=node.name, state=Connection.CONNECTED))
        return shell

    async def _load_connector(self) -> ShellConnector:
        """Return the ShellConnector. The first call imports asyncssh."""
        if self._shell_connector is None:
            module = await asyncio.to_thread(import_connect)
            self._shell_connector = self._shell_connector or module.ShellConnector(*self._files, self._prompts)
        return self._shell_connector


class OpeningShell:
    """A Shell that connects on first use, so that one node never waits for another node's connection.

    The connection is attempted once. If it fails, every call raises the same error.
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
        try:
            return await (await self._connected()).run(command, **options)
        except AuthenticationError as error:
            self._result = error  # further attempts at sudo could lock the account
            raise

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


class ReconnectingShell(OpeningShell):
    """A Shell that connects whenever a command finds the connection closed. A running command still fails with it."""

    async def _connected(self) -> Shell:
        return await self._connect()


async def wait_until_done_or_late(work: Collection[asyncio.Task[object]]) -> bool:
    """Wait for one task per node. Return False if all tasks finish, or True as soon as the unfinished tasks are late.

    The remaining tasks are late if at least half have finished and no other finishes within `_GRACE_FRACTION` of the
    elapsed time. If every finished task returned a CorotuiError, the wait is `_GRACE_AFTER_FAILURES` seconds instead.
    """
    started = time.monotonic()
    while pending := [task for task in work if not task.done()]:
        grace = None
        if 2 * len(pending) <= len(work):
            answered = any(not isinstance(task.result(), CorotuiError) for task in work if task.done())
            grace = _GRACE_FRACTION * (time.monotonic() - started) if answered else _GRACE_AFTER_FAILURES
        done, _ = await asyncio.wait(pending, timeout=grace, return_when=asyncio.FIRST_COMPLETED)
        if not done:
            return True
    return False
