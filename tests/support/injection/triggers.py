"""Connections that inject a fault at a selected command, such as killing this process or disrupting a node."""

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
class Trigger:
    """Runs an action once, at a selected command. Later matching commands wait until the action has run."""

    substring: str
    """Text that a command must contain to match."""
    number: int
    """The number of the matching command that fires the trigger, counted from 1 across all nodes."""
    action: Callable[[], Awaitable[None]]
    delay: float | None = None
    """Seconds after the command starts. 0 fires before the command is sent, and None after it has finished."""
    started: int = 0
    """The number of matching commands that have started."""
    fired: asyncio.Event = field(default_factory=asyncio.Event)
    """Set after the action has run."""

    async def run(self, command: Callable[[], Awaitable[CommandResult]]) -> CommandResult:
        """Run a matching command, and fire if it is the selected one."""
        self.started += 1
        if self.started > self.number:
            await self.fired.wait()
        if self.started != self.number or self.fired.is_set():
            return await command()
        if self.delay is None:
            result = await command()
            await self._fire()
            return result
        if self.delay == 0:
            await self._fire()
            return await command()
        running = asyncio.ensure_future(command())
        await asyncio.sleep(self.delay)
        await self._fire()
        return await running

    async def _fire(self) -> None:
        await self.action()
        self.fired.set()


@dataclass
class TriggeredShell:
    """A Shell that passes matching commands through a trigger."""

    inner: Shell
    trigger: Trigger

    @property
    def node(self) -> str:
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

        return await self.trigger.run(work) if self.trigger.substring in command else await work()

    def stream(
        self, command: str, *, privileged: bool = False, timeout: float | None = None
    ) -> AbstractAsyncContextManager[AsyncIterator[str]]:
        return self.inner.stream(command, privileged=privileged, timeout=timeout)

    def session(self, command: str, *, privileged: bool = False) -> AbstractAsyncContextManager[LineSession]:
        return self.inner.session(command, privileged=privileged)

    async def put(self, path: str, data: bytes, *, mode: int = 0o644, owner: str = "root", group: str = "root") -> None:
        await self.inner.put(path, data, mode=mode, owner=owner, group=group)


class TriggeredConnections:
    """Connections whose shells all share one trigger."""

    def __init__(
        self, trigger: Trigger, cluster: Cluster, known_hosts: Path, prompter: Prompter, report: EventSink
    ) -> None:
        self._trigger = trigger
        self._inner = Connections(cluster, known_hosts=known_hosts, prompter=prompter, report=report)

    async def shell(self, name: str) -> Shell:
        return TriggeredShell(await self._inner.shell(name), self._trigger)

    async def use_nodes(self, nodes: Iterable[Node]) -> None:
        await self._inner.use_nodes(nodes)

    async def close(self) -> None:
        await self._inner.close()
