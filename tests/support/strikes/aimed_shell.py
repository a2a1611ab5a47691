"""Connections that strike at one command: the process dies there, or something happens to a node."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass, field
from pathlib import Path

from corotui.cluster.events import EventSink, Purpose
from corotui.cluster.model import Cluster, Node
from corotui.ssh.connections import Connections
from corotui.ssh.prompts import Prompter
from corotui.ssh.shell import CommandResult, LineSession, Shell


@dataclass
class Aim:
    """The command at which it strikes, once. Later commands of that kind wait until it has struck."""

    word: str
    """What the command line holds."""
    number: int
    """Which of those commands it is, over all nodes, from 1."""
    strike: Callable[[], Awaitable[None]]
    """What happens there."""
    delay: float | None = None
    """Seconds after the command's beginning; 0: before it is sent; None: after its end."""
    begun: int = 0
    """How many of those commands began."""
    struck: asyncio.Event = field(default_factory=asyncio.Event)
    """Set once it has struck."""

    async def run(self, command: Callable[[], Awaitable[CommandResult]]) -> CommandResult:
        """Runs one of those commands."""
        self.begun += 1
        if self.begun > self.number:
            await self.struck.wait()
        if self.begun != self.number or self.struck.is_set():
            return await command()
        if self.delay is None:
            result = await command()
            await self._hit()
            return result
        if self.delay == 0:
            await self._hit()
            return await command()
        running = asyncio.ensure_future(command())
        await asyncio.sleep(self.delay)
        await self._hit()
        return await running

    async def _hit(self) -> None:
        await self.strike()
        self.struck.set()


@dataclass
class AimedShell:
    """A shell of which one command is aimed at."""

    inner: Shell
    """Runs everything."""
    aim: Aim
    """Where it strikes."""

    @property
    def node(self) -> str:
        """The node's name."""
        return self.inner.node

    async def run(
        self,
        command: str,
        *,
        stdin: bytes | None = None,
        privileged: bool = False,
        timeout: float = 30.0,
        limit: int = 1 << 20,
        purpose: Purpose = Purpose.WORK,
        reuse_shell: bool = False,
    ) -> CommandResult:
        """As `Shell.run`."""

        async def work() -> CommandResult:
            return await self.inner.run(
                command,
                stdin=stdin,
                privileged=privileged,
                timeout=timeout,
                limit=limit,
                purpose=purpose,
                reuse_shell=reuse_shell,
            )

        return await self.aim.run(work) if self.aim.word in command else await work()

    def stream(
        self, command: str, *, privileged: bool = False, timeout: float | None = None
    ) -> AbstractAsyncContextManager[AsyncIterator[str]]:
        """As `Shell.stream`."""
        return self.inner.stream(command, privileged=privileged, timeout=timeout)

    def session(self, command: str, *, privileged: bool = False) -> AbstractAsyncContextManager[LineSession]:
        """As `Shell.session`."""
        return self.inner.session(command, privileged=privileged)

    async def put(self, path: str, data: bytes, *, mode: int = 0o644, owner: str = "root", group: str = "root") -> None:
        """As `Shell.put`."""
        await self.inner.put(path, data, mode=mode, owner=owner, group=group)


class AimedConnections:
    """The connections of a cluster whose shells share one aim."""

    def __init__(self, aim: Aim, cluster: Cluster, known_hosts: Path, prompter: Prompter, report: EventSink) -> None:
        self._aim = aim
        self._inner = Connections(cluster, known_hosts=known_hosts, prompter=prompter, report=report)

    async def shell(self, name: str) -> Shell:
        """Returns the aimed shell of a node."""
        return AimedShell(await self._inner.shell(name), self._aim)

    async def use_nodes(self, nodes: Iterable[Node]) -> None:
        """As `Connections.use_nodes`."""
        await self._inner.use_nodes(nodes)

    async def close(self) -> None:
        """Closes all connections."""
        await self._inner.close()
