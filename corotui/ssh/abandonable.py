"""A shell that can be given up, so that no command waits for the timeout of a node that is known to be dead."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager

from corotui.cluster.events import Purpose
from corotui.errors import UNRESPONSIVE_ADVICE, NodeUnreachableError
from corotui.ssh.shell import CommandResult, LineSession, Shell


class AbandonableShell:
    """Forwards to another shell. After `abandon`, running and later calls of `run` raise NodeUnreachableError."""

    def __init__(self, shell: Shell, on_lost: Callable[[str], None]) -> None:
        """`on_lost` is called with the node's name whenever `run` finds that the connection is lost."""
        self._shell = shell
        self._on_lost = on_lost
        self._is_abandoned = False
        self._running: set[asyncio.Timeout] = set()

    @property
    def node(self) -> str:
        return self._shell.node

    def abandon(self) -> None:
        """Stop waiting for the node."""
        self._is_abandoned = True
        for scope in self._running:
            if not scope.expired():
                scope.reschedule(0)

    def raise_if_abandoned(self) -> None:
        """Raise NodeUnreachableError after `abandon`."""
        if self._is_abandoned:
            raise self._error()

    def resume(self, shell: Shell) -> None:
        """Run commands again, in a shell that has reconnected."""
        self._shell = shell
        self._is_abandoned = False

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
        self.raise_if_abandoned()
        try:
            async with asyncio.timeout(None) as scope:
                self._running.add(scope)
                return await self._shell.run(
                    command,
                    stdin=stdin,
                    privileged=privileged,
                    timeout=timeout,
                    limit=limit,
                    purpose=purpose,
                    reuse_shell=reuse_shell,
                )
        except NodeUnreachableError:
            self._on_lost(self.node)
            raise
        except TimeoutError:
            if not scope.expired():
                raise
            raise self._error() from None
        finally:
            self._running.discard(scope)

    def _error(self) -> NodeUnreachableError:
        what = "the node has left the cluster and is not responding"
        return NodeUnreachableError(what, node=self.node, stage="run", next_step=UNRESPONSIVE_ADVICE)

    def stream(
        self, command: str, *, privileged: bool = False, timeout: float | None = None
    ) -> AbstractAsyncContextManager[AsyncIterator[str]]:
        return self._shell.stream(command, privileged=privileged, timeout=timeout)

    def session(self, command: str, *, privileged: bool = False) -> AbstractAsyncContextManager[LineSession]:
        return self._shell.session(command, privileged=privileged)

    async def put(self, path: str, data: bytes, *, mode: int = 0o644, owner: str = "root", group: str = "root") -> None:
        await self._shell.put(path, data, mode=mode, owner=owner, group=group)
