"""The test double for Shell. A handler function answers each request, like httpx's MockTransport."""

import asyncio
import inspect
import os
import re
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass

from corotui.cluster.events import EventSink, Purpose, ignore_event
from corotui.cluster.text import one_line
from corotui.errors import CommandError, CommandTimeoutError
from corotui.setup.network.probing.observe import start_command
from corotui.ssh.commands import CommandReporter, stdin_script
from corotui.ssh.shell import CommandResult, LineSession


@dataclass(frozen=True, slots=True)
class Request:
    """A request to a node: a command to run or stream, or a file to write."""

    node: str
    command: str
    """The command line; `write PATH` for a file."""
    stdin: bytes | None = None
    """The command's input, or the content of the file."""
    privileged: bool = False
    path: str = ""
    """The path of the file to write. Empty for a command."""
    mode: int = 0
    purpose: Purpose = Purpose.WORK


@dataclass(frozen=True, slots=True)
class Reply:
    """The output and exit code of a command."""

    stdout: bytes = b""
    exit_code: int | None = 0
    stderr: bytes = b""


Handler = Callable[[Request], Reply | Awaitable[Reply]]


class FreeLock:
    """Imitates the lock script of a node whose lock is always available."""

    def __init__(self, node: str) -> None:
        self._answers = [f"node {node} {node}"]

    async def write_line(self, line: str) -> None:
        self._answers.append("held")

    async def read_line(self) -> str:
        return self._answers.pop(0)


class NoProbe:
    """Imitates the network probe on a node with neither Python nor Perl, whose links therefore stay untested."""

    async def write_line(self, line: str) -> None:
        return None

    async def read_line(self) -> str:
        return "tool none"


def mark_of(script: bytes | None) -> str:
    """Return the sentinel from the first line of a framed script."""
    found = re.match(rb"unset mark; mark='?([^'\n]+)'?\n", script or b"")
    assert found is not None, "the script does not start with a sentinel"
    return found[1].decode()


class FakeShell:
    """A Shell that passes every request to `handler`, a function or coroutine function that replies or raises.

    `report` receives the same events as with a real Shell, for commands that finish.
    """

    def __init__(self, handler: Handler, node: str = "node1") -> None:
        self.node = node
        self.handler = handler
        self.report: EventSink = ignore_event
        self.requests: list[Request] = []

    @property
    def commands(self) -> tuple[str, ...]:
        """The command lines received so far, in order. A file is listed as `write PATH`."""
        return tuple(request.command for request in self.requests)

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
        script = stdin_script(command, stdin) if stdin and purpose is not Purpose.SECRET else ""
        reporter = CommandReporter(self.node, command, self.report, script=script, purpose=purpose)
        try:
            async with asyncio.timeout(timeout):
                reply = await self._reply(Request(self.node, command, stdin, privileged, purpose=purpose))
        except TimeoutError:
            raise CommandTimeoutError(node=self.node, command=command, seconds=timeout) from None
        reporter.exited(reply.exit_code)
        reporter.end()
        return CommandResult(
            self.node,
            command,
            reply.exit_code,
            reply.stdout[:limit],
            reply.stderr[:limit],
            seconds=0.0,
            truncated=len(reply.stdout) > limit,
            secret=purpose is Purpose.SECRET,
        )

    @asynccontextmanager
    async def stream(
        self, command: str, *, privileged: bool = False, timeout: float | None = None
    ) -> AsyncIterator[AsyncIterator[str]]:
        reply = await self._reply(Request(self.node, command, None, privileged))
        text = reply.stdout.decode("utf-8", "replace")

        async def lines() -> AsyncIterator[str]:
            for line in text.splitlines():
                yield one_line(line)
            if reply.exit_code != 0:
                raise CommandError(node=self.node, command=command, returncode=reply.exit_code, output=text)

        yield lines()

    @asynccontextmanager
    async def session(self, command: str, *, privileged: bool = False) -> AsyncIterator[LineSession]:
        """Return a session with a lock that is always granted, or without a probe. It is not in `requests`."""
        yield NoProbe() if command == start_command() else FreeLock(self.node)

    async def put(self, path: str, data: bytes, *, mode: int = 0o644, owner: str = "root", group: str = "root") -> None:
        request = Request(self.node, f"write {path}", data, privileged=True, path=path, mode=mode)
        reply = await self._reply(request)
        if reply.exit_code != 0:
            raise CommandError(
                node=self.node,
                command=request.command,
                returncode=reply.exit_code,
                output=reply.stderr.decode("utf-8", "replace"),
            )

    async def _reply(self, request: Request) -> Reply:
        self.requests.append(request)
        reply = self.handler(request)
        return await reply if inspect.isawaitable(reply) else reply


def always(stdout: bytes) -> Handler:
    """Return a handler that gives the same output for every command."""
    return lambda request: Reply(stdout)


def local_processes(
    argv: Sequence[str] = ("sh", "-c"), environ: Mapping[str, str] | None = None, *, inherit: bool = True
) -> Callable[[Request], Awaitable[Reply]]:
    """Return a handler that runs each command as a local process.

    The command line is appended to `argv`. `environ` is merged into this process's environment, or replaces it if
    `inherit` is False.
    """
    env = {**(os.environ if inherit else {}), **(environ or {})}

    async def run(request: Request) -> Reply:
        process = await asyncio.create_subprocess_exec(
            *argv,
            request.command,
            stdin=asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.PIPE,
            env=env,
        )
        try:
            out, err = await process.communicate(request.stdin or b"")
        finally:
            if process.returncode is None:
                process.kill()
                await process.wait()
        return Reply(out, process.returncode, err)

    return run
