"""Runs commands on a node or on this machine: how they start, what they may cost, how they end, and who is told.

What reaches the machine is one line for the user's login shell:

    env LC_ALL=C [sudo -S -k -p PROMPT --] sh -c 'PREAMBLE; exec [timeout -s KILL N] sh -c COMMAND'

The preamble prints a sentinel to stdout, and with its process id and process group to stderr. Output before the
sentinel comes from the login shell's start-up files or from sudo, never from the command. sudo prints PROMPT when it
waits for the password, so a password is sent only when sudo reads one; the input of the command comes later.
"""

from __future__ import annotations

import asyncio
import hashlib
import itertools
import re
import time
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Iterable, Iterator
from contextlib import aclosing, asynccontextmanager, contextmanager, suppress
from dataclasses import dataclass, field
from functools import partial
from math import inf
from typing import Any

from corotui.cluster.commands import command as command_line
from corotui.cluster.events import CommandEnded, CommandOutput, CommandStarted, EventSink, Purpose
from corotui.cluster.text import one_line
from corotui.errors import (
    AFTER_SILENCE,
    AuthenticationError,
    CommandError,
    CommandTimeoutError,
    CorotuiError,
    NodeUnreachableError,
    OutputLimitError,
    WorkError,
)
from corotui.ssh.fanout import all_or_first_error
from corotui.ssh.prompts import CachedPrompts, Secret
from corotui.ssh.remote_script import new_sentinel, without_sentinels
from corotui.ssh.shell import CommandResult

MAX_OUTPUT = 16 << 20
"""Bytes that a command may print before it is ended. A build of corosync prints about 1 MiB."""
START_TIMEOUT = 20.0
"""Seconds until a command has begun, without the time in which the operator types a password. After that the command's
own time limit begins."""
CHANNELS = 8
"""Commands at once on one node. Fewer than sshd's MaxSessions (10): an idle shell and a kill need a channel each."""
SPARE = 10
"""Seconds by which the node's own limit ends later than ours. It matters only if the connection is lost."""
CHUNK = 1 << 16
"""Bytes that are read or written at once."""
_SLOW_NETWORK = 100_000  # bytes per second, for the time that a file has
_LINGER = 1.0  # seconds of silence after which a stream is left that a daemon keeps open after the command's end
_KILL_WAIT = 1.5  # seconds for which the caller waits until a command is killed
_KILL_TIMEOUT = 20.0  # seconds; a command's own time limit on the node ends what this does not
_SESSION_END = 3.0  # seconds for the end of a session's command after its stdin was closed
_LAST_LINES = 20  # lines that the error of a failed command quotes
_MAX_LINE = 8192  # bytes
_LINE_PRICE = 32  # bytes for which each line counts, so that millions of empty ones end, too


class Process(ABC):
    """A started process, on this machine or on a node. The streams of asyncio and of asyncssh are used alike."""

    lost: tuple[type[Exception], ...] = (OSError,)
    """What its streams raise once it no longer reads, or the connection is lost. `wait` says why."""

    def __init__(self, stdin: Any, stdout: Any, stderr: Any) -> None:  # Any: the two libraries have no type in common
        self.stdin, self.stdout, self.stderr = stdin, stdout, stderr

    async def write(self, data: bytes | bytearray) -> None:
        """Writes to its stdin as fast as it reads. A password is not copied on the way to asyncio or asyncssh."""
        with suppress(*self.lost):
            for start in range(0, len(data), CHUNK):
                self.stdin.write(data[start : start + CHUNK] if len(data) > CHUNK else data)
                await self.stdin.drain()

    async def write_eof(self) -> None:
        """Closes its stdin."""
        with suppress(*self.lost):
            self.stdin.write_eof()

    async def read(self, stream: Any) -> bytes:
        """Returns the next piece of its `stdout` or `stderr`, empty at the end."""
        with suppress(*self.lost):
            return bytes(await stream.read(CHUNK))
        return b""

    @abstractmethod
    async def wait(self) -> int | None:
        """Waits for its end. Returns the exit code, None after a signal.

        Raises ConnectionError if the connection ended first.
        """

    @abstractmethod
    def close(self) -> None:
        """Releases its streams. A process on a node is not ended by this."""


@dataclass(slots=True, eq=False)
class Command:
    """One run of a command."""

    line: str
    """The command line, without what is put around it."""
    privileged: bool
    """Whether it runs as root."""
    seconds: float | None = None
    """Its time limit in seconds, None for no limit."""
    merge_stderr: bool = False
    """Whether its stderr goes to its stdout."""
    may_prompt: bool = True
    """Whether the operator may be asked for a password; else only known passwords are used."""
    limit: int = 0
    """Bytes that are kept of each of its streams."""
    purpose: Purpose = Purpose.WORK
    """Why it runs."""
    reused_shell_input: bytes | None = None
    """Its stdin if it may run in a reused root shell; None if it needs its own session."""
    text: str = ""
    """The command as the operator sees it; "" before it was reported."""
    token: str = field(default_factory=new_sentinel)
    """A random word in its sentinel and in sudo's prompt: no output holds it by chance."""
    clock: asyncio.Timeout = field(default_factory=lambda: asyncio.timeout(None))
    """Its time limit, first for the start, then for the command. It stands still while the operator is asked."""
    process: Process | None = None
    """The process that runs it."""
    exited: asyncio.Future[int | None] = field(default_factory=lambda: asyncio.get_running_loop().create_future())
    """The exit code of the process, None after a signal; ConnectionError if the connection ended first."""
    groups: set[int] = field(default_factory=set)
    """Its process id and group; empty until it has begun."""
    said: bytearray = field(default_factory=bytearray)
    """What the login shell and sudo printed before the command began."""
    out: bytearray = field(default_factory=bytearray)
    """What is kept of its stdout."""
    err: bytearray = field(default_factory=bytearray)
    """What is kept of its stderr."""
    truncated: bool = False
    """Whether it printed more than `limit`."""

    @property
    def begun(self) -> bytes:
        """The sentinel: printed when the command begins."""
        return f"{self.token}-begun".encode()

    @property
    def prompt(self) -> bytes:
        """Printed by sudo when it waits for a password."""
        return f"{self.token}-password".encode()

    @property
    def shown(self) -> bytes:
        """What an error may have of its stdout."""
        return b"" if self.purpose is Purpose.SECRET else bytes(self.out)

    def keep(self, buffer: bytearray, piece: bytes) -> None:
        """Adds output to `out` or `err`, up to the limit."""
        room = self.limit - len(buffer)
        buffer += piece[: max(0, room)]
        self.truncated = self.truncated or len(piece) > room


class CommandReporter:
    """Reports one command to the operator's log. The constructor reports the start. `end` must be called once."""

    _runs = itertools.count(1)

    def __init__(
        self, node: str, command: str, report: EventSink, *, script: str = "", purpose: Purpose = Purpose.WORK
    ) -> None:
        self._node = node
        self._report = report
        self._purpose = purpose
        self._start = time.monotonic()
        self._run = next(self._runs)
        self.command = command
        """The command as the operator sees it."""
        self.exit_code: int | None = None
        """None until it has ended by itself, and after a signal."""
        self.error = "stopped here"
        """Why it did not end by itself, "" if it did."""
        text = without_sentinels(f"{command}\n{script}").encode("utf-8", "replace")
        report(
            CommandStarted(
                node=node,
                command=command,
                run=self._run,
                script=script,
                purpose=purpose,
                merge_key=hashlib.blake2b(text, digest_size=8).hexdigest(),
            )
        )

    @property
    def seconds(self) -> float:
        """Seconds since the start."""
        return time.monotonic() - self._start

    def line(self, text: str) -> None:
        """Reports a line of output."""
        self._report(CommandOutput(node=self._node, run=self._run, text=text))

    def exited(self, exit_code: int | None) -> None:
        """Records that the command ended by itself. `exit_code` None: a signal ended it."""
        self.exit_code = exit_code
        self.error = "" if exit_code is not None else "ended by a signal"

    def end(self) -> None:
        """Reports the end."""
        self._report(
            CommandEnded(
                node=self._node,
                command=self.command,
                run=self._run,
                exit_code=self.exit_code,
                seconds=self.seconds,
                error=self.error,
                purpose=self._purpose,
            )
        )


class CommandShell(ABC):
    """A Shell on top of `_spawn`."""

    def __init__(self, node: str, user: str, *, sudo: bool, prompts: CachedPrompts, report: EventSink) -> None:
        """`user` is the login. `sudo`: whether privileged commands go through sudo; root never needs it."""
        self.node = node
        self._user = user
        self._sudo = sudo and user != "root"
        self._prompts = prompts
        self._report = report
        self._channels = asyncio.Semaphore(CHANNELS)
        self._kills: set[asyncio.Task[None]] = set()

    @abstractmethod
    async def _spawn(self, line: str) -> Process:
        """Starts a command line of the login shell. Raises NodeUnreachableError."""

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
        """See Shell.run."""
        run = Command(command, privileged, timeout, limit=limit, purpose=purpose)
        if reuse_shell and privileged:
            run.reused_shell_input = stdin or b""
        return await self._run(run, stdin)

    async def put(self, path: str, data: bytes, *, mode: int = 0o644, owner: str = "root", group: str = "root") -> None:
        """See Shell.put. The report names file, size, mode and owner, never the content."""
        seconds = 30.0 + len(data) / _SLOW_NETWORK
        text = f"write {one_line(path)} ({len(data)} bytes, {mode & 0o7777:04o} {owner}:{group})"
        command = Command(put_command(path, len(data), mode, owner, group), True, seconds, limit=CHUNK, text=text)
        result = await self._run(command, data)
        if result.exit_code != 0 and self._user != "root" and not self._sudo:
            raise CommandError(
                node=self.node,
                command=text,
                returncode=result.exit_code,
                output=result.error_text,
                next_step=f"{self._user} is not root there: write `sudo = true` for this node in cluster.toml.",
            )
        result.expect()

    @asynccontextmanager
    async def stream(
        self, command: str, *, privileged: bool = False, timeout: float | None = None
    ) -> AsyncIterator[AsyncIterator[str]]:
        """See Shell.stream."""
        run = Command(command, privileged, timeout, merge_stderr=True)
        async with (
            self._reported(run) as reporter,
            self._running(run),
            aclosing(self._lines(run, reporter)) as lines,
        ):
            yield lines

    @asynccontextmanager
    async def session(self, command: str, *, privileged: bool = False) -> AsyncIterator[CommandSession]:
        """See Shell.session."""
        run = Command(command, privileged, merge_stderr=True, purpose=Purpose.POLL)
        async with (
            self._reported(run) as reporter,
            self._running(run) as process,
            aclosing(self._lines(run, reporter, is_endless=True)) as lines,
        ):
            try:
                yield CommandSession(self.node, process, lines)
            finally:
                await process.write_eof()
                await asyncio.wait({run.exited}, timeout=_SESSION_END)

    async def _run(self, command: Command, stdin: bytes | None) -> CommandResult:
        """Starts a command, feeds and reads it to its end, and reports it as its purpose asks for."""

        async def feed(process: Process) -> None:
            await process.write(stdin or b"")
            await process.write_eof()

        async def collect(pieces: AsyncIterator[bytes], buffer: bytearray) -> None:
            async for piece in pieces:
                command.keep(buffer, piece)

        is_secret = command.purpose is Purpose.SECRET
        script = "" if is_secret or stdin is None else stdin_script(command.line, stdin)
        async with (
            self._reported(command, script) as reporter,
            self._running(command) as process,
            all_or_first_error() as group,
        ):
            feeding = group.create_task(feed(process))
            reading = (
                group.create_task(collect(self._stdout(command), command.out)),
                group.create_task(collect(self._pieces(command, partial(process.read, process.stderr)), command.err)),
            )
            await asyncio.wait(reading)
            reporter.exited(await self._exit_code(command))
            feeding.cancel()
        return CommandResult(
            node=self.node,
            command=command.text,
            exit_code=reporter.exit_code,
            stdout=bytes(command.out),
            stderr=bytes(command.err),
            seconds=reporter.seconds,
            truncated=command.truncated,
            secret=is_secret,
        )

    @asynccontextmanager
    async def _reported(self, command: Command, script: str = "") -> AsyncIterator[CommandReporter]:
        """Reports a command from its start to its end, and turns the end of its time into an error."""
        command.text = command.text or display_text(command.line, privileged=command.privileged and self._sudo)
        reporter = CommandReporter(self.node, command.text, self._report, script=script, purpose=command.purpose)
        try:
            yield reporter
        except TimeoutError:
            if not command.clock.expired():
                raise  # a TimeoutError of the caller, from inside the context
            if not command.groups:
                error = self._start_error(command)
                reporter.error = error.what
                raise error from None
            seconds = command.seconds or 0.0
            reporter.error = f"stopped after {seconds:g} s"
            raise CommandTimeoutError(
                node=self.node, command=command.text, seconds=seconds, stdout=command.shown
            ) from None
        except CorotuiError as error:
            if not isinstance(error, CommandError):
                reporter.error = error.what
            raise
        finally:
            reporter.end()

    @asynccontextmanager
    async def _running(self, command: Command) -> AsyncIterator[Process]:
        """Starts a command. Leaving the context kills it unless it has ended."""
        async with self._channels, command.clock:
            process = await self._start(command)
            try:
                yield process
            finally:
                await self._end(command)

    async def _end(self, command: Command) -> None:
        """Kills a command unless it has ended, and releases its streams.

        After _KILL_WAIT the killing goes on in the background: a build keeps a node busy.
        """
        assert command.process
        if not command.exited.done():
            killing = asyncio.create_task(self._kill(command))
            self._kills.add(killing)
            killing.add_done_callback(self._kills.discard)
            await asyncio.wait({killing}, timeout=_KILL_WAIT)
            command.exited.cancel()
        command.process.close()

    async def _kill(self, command: Command) -> None:
        """Kills a command and waits for that. Never raises for a node that does not answer."""
        killing = Command(kill_command(command.groups), command.privileged, may_prompt=False)
        with suppress(TimeoutError, CorotuiError):
            async with asyncio.timeout(_KILL_TIMEOUT), killing.clock:
                process = await self._start(killing)
                try:
                    await asyncio.wait({killing.exited})
                finally:
                    process.close()

    async def _exit_code(self, command: Command) -> int | None:
        """Waits for the exit. Returns the exit code, None after a signal; raises NodeUnreachableError."""
        try:
            return await asyncio.shield(command.exited)
        except ConnectionError as error:
            raise connection_lost(self.node, error) from None

    async def _pieces(
        self, command: Command, read: Callable[[], Awaitable[bytes]], most: float = MAX_OUTPUT
    ) -> AsyncGenerator[bytes, None]:
        """Yields the output of a command until its end. Raises OutputLimitError after `most` bytes.

        A daemon that the command leaves behind may keep the stream open. Then silence is taken for the end.
        """
        total = 0
        reading = asyncio.ensure_future(read())
        try:
            while True:
                either: tuple[asyncio.Future[Any], ...] = (reading, command.exited)
                await asyncio.wait(either, return_when=asyncio.FIRST_COMPLETED)
                await asyncio.wait({reading}, timeout=_LINGER)
                if not reading.done() or not reading.result():
                    return
                piece = reading.result()
                total += len(piece) + _LINE_PRICE * piece.count(b"\n")
                if total > most:
                    raise OutputLimitError(node=self.node, command=command.text, limit=MAX_OUTPUT, stdout=command.shown)
                yield piece
                reading = asyncio.ensure_future(read())
        finally:
            reading.cancel()

    async def _stdout(self, command: Command, most: float = MAX_OUTPUT) -> AsyncGenerator[bytes, None]:
        """Yields what a command prints to stdout: all that follows the sentinel."""
        assert command.process
        mark, early = command.begun + b"\n", b""
        async with aclosing(
            self._pieces(command, partial(command.process.read, command.process.stdout), most)
        ) as pieces:
            async for piece in pieces:
                if not mark:
                    yield piece
                    continue
                early += piece
                before, found, rest = early.partition(mark)
                if found:
                    mark = b""
                    yield rest
                else:
                    early = before[-len(mark) :]

    async def _lines(
        self, command: Command, reporter: CommandReporter, *, is_endless: bool = False
    ) -> AsyncGenerator[str, None]:
        """Yields the lines of a command, of bounded length. Raises CommandError at the end if it failed.

        `is_endless`: it is a session, whose output has no limit and is not reported, and whose end is a failure.
        """
        last: deque[str] = deque(maxlen=_LAST_LINES)
        async with aclosing(self._stdout(command, inf if is_endless else MAX_OUTPUT)) as pieces:
            async for line in split_lines(pieces):
                last.append(one_line(line))
                if not is_endless:
                    reporter.line(last[-1])
                yield last[-1]
        exit_code = await self._exit_code(command)
        reporter.exited(exit_code)
        if exit_code != 0 or is_endless:
            raise CommandError(node=self.node, command=command.text, returncode=exit_code, output="\n".join(last))

    async def _start(self, command: Command) -> Process:
        """Starts a command and waits until it has begun.

        Raises NodeUnreachableError (stage run) if the login shell does not run it or the connection is lost, and
        AuthenticationError (stage sudo) if sudo does not run it.
        """
        loop = asyncio.get_running_loop()
        restart_clock(command)
        command.process = process = await self._send(command)
        try:
            await self._wait_for_begin(command, process)
        except BaseException:
            process.close()
            raise
        command.exited = asyncio.ensure_future(process.wait())
        command.exited.add_done_callback(lambda ended: ended.cancelled() or ended.exception())
        command.clock.reschedule(None if command.seconds is None else loop.time() + command.seconds)
        return process

    async def _send(self, command: Command) -> Process:
        """Sends a command to the machine and returns its process, which may not have begun yet."""
        return await self._spawn(wrap(command, sudo=command.privileged and self._sudo))

    async def _wait_for_begin(self, command: Command, process: Process) -> None:
        """Reads stderr up to the sentinel, and answers sudo's prompts meanwhile."""
        answers: list[Secret] = []  # emptied at the end: an error that is kept must not keep a password
        begun = re.compile(re.escape(command.begun) + rb" (\d{1,10}) (\d{1,10})\n")
        total = 0
        try:
            while not (match := begun.search(command.said)):
                while command.prompt in command.said:
                    del command.said[: command.said.index(command.prompt) + len(command.prompt)]
                    await self._answer_sudo(command, process, answers)
                piece = await process.read(process.stderr)
                total += len(piece)
                if not piece or total > MAX_OUTPUT:
                    raise await self._refusal(command, process, answers)
                command.said += piece
                del command.said[:-CHUNK]
            command.groups = {int(match[1]), int(match[2])}
            command.keep(command.err, bytes(command.said[match.end() :]))
            if answers:
                self._prompts.sudo_accepted(self.node, self._user, answers[-1])
        finally:
            answers.clear()

    async def _answer_sudo(self, command: Command, process: Process, answers: list[Secret]) -> None:
        """Gives sudo the next password. Raises AuthenticationError if there is none."""
        with paused(command.clock):
            answer = await self._prompts.sudo_password(
                self.node, self._user, wrong=answers[-1] if answers else None, may_prompt=command.may_prompt
            )
        if answer is None:
            raise AuthenticationError(
                f"sudo asks for the password of {self._user}, and none was given",
                node=self.node,
                stage="sudo",
                next_step=f"Try again with the right password, or allow {self._user} to use sudo without one.",
            )
        answers.append(answer)
        with answer.line() as line:
            await process.write(line)

    async def _refusal(self, command: Command, process: Process, answers: list[Secret]) -> CorotuiError:
        """Returns the error for a command that the login shell or sudo did not run."""
        await process.write_eof()
        try:
            await asyncio.wait_for(process.wait(), _LINGER)
        except TimeoutError:
            pass
        except ConnectionError as error:
            return connection_lost(self.node, error)
        if answers:
            self._prompts.sudo_refused(self.node, self._user, answers[-1])
        return self._start_error(command)

    def _start_error(self, command: Command) -> CorotuiError:
        """Returns the error for a command that did not begin, in the words of the login shell or of sudo."""
        is_sudo = command.privileged and self._sudo and command.process is not None
        # sudo may quote all that it was to run, after its reason. What start-up files print comes before the reason.
        said = one_line(bytes(command.said[:300] if is_sudo else command.said[-300:]), limit=300).strip() or "nothing"
        if is_sudo:
            return AuthenticationError(
                f"sudo did not run `sh` for {self._user}, and said: {said}",
                node=self.node,
                stage="sudo",
                next_step=f"corotui runs `sh` through sudo, without a terminal. Allow {self._user} that in sudoers "
                "there, give the right password, or log in as root.",
            )
        what = f"the login shell of {self._user} ran no command" if command.process else "the node opens no session"
        return NodeUnreachableError(
            f"{what}, and said: {said}",
            node=self.node,
            stage="run",
            next_step="Log in there by ssh and see, or choose another user.",
        )


class CommandSession:
    """The two ends of a running command: its stdin, and its stdout and stderr together."""

    def __init__(self, node: str, process: Process, lines: AsyncIterator[str]) -> None:
        self._node = node
        self._process = process
        self._lines = lines

    async def write_line(self, line: str) -> None:
        """See LineSession.write_line."""
        await self._process.write(line.encode() + b"\n")

    async def read_line(self) -> str:
        """See LineSession.read_line."""
        line = await anext(self._lines, None)
        if line is None:
            raise WorkError("its session has ended", node=self._node)
        return line


async def split_lines(pieces: AsyncIterator[bytes]) -> AsyncGenerator[bytes, None]:
    """Yields the lines of an output, each of at most _MAX_LINE bytes; the rest of a longer line is dropped.

    A line ends with LF or CRLF. Text that a lone CR overwrites is left out, as on a terminal: apt's "Reading database"
    alone would be twenty lines.
    """

    def shown(line: bytes) -> bytes:
        return next((part[:_MAX_LINE] for part in reversed(line.split(b"\r")) if part), b"")

    rest = b""
    async for piece in pieces:
        *lines, rest = (rest + piece).split(b"\n")
        for line in lines:
            yield shown(line)
        if len(rest) > _MAX_LINE:
            rest = shown(rest)
    if rest:
        yield shown(rest)


def restart_clock(command: Command) -> None:
    """Gives a command START_TIMEOUT from now on to begin."""
    command.clock.reschedule(asyncio.get_running_loop().time() + START_TIMEOUT)


@contextmanager
def paused(clock: asyncio.Timeout) -> Iterator[None]:
    """Stops a time limit. Afterwards as much time remains as before."""
    loop, when = asyncio.get_running_loop(), clock.when()
    remaining = None if when is None else when - loop.time()
    clock.reschedule(None)
    try:
        yield
    finally:
        clock.reschedule(None if remaining is None else loop.time() + remaining)


def connection_lost(node: str, error: ConnectionError) -> NodeUnreachableError:
    """Returns the error for a connection that ended while a command ran."""
    return NodeUnreachableError(
        f"the connection was lost: {one_line(str(error)) or 'closed'}",
        node=node,
        stage="run",
        changed="Whether the command ended there is not known.",
        next_step=AFTER_SILENCE,
    )


# For a PATH without sbin: that of a Debian user who is not root.
_PATHS = "/usr/local/sbin:/usr/sbin:/sbin"
_QUOTED = re.compile(r"""'[^']*'|"[^"$`\\]*"|\\.""").sub
_SHELL_SYNTAX = re.compile(r"[;&|<>()$`\n]|^\s*(?:!|\w+=)").search
"""Finds, outside of quotes, what makes a line more than one command with its arguments."""


def wrap(command: Command, *, sudo: bool) -> str:
    """Returns the line to send for a command."""
    prefix = ["sudo", "-S", "-k", "-p", command.prompt.decode(), "--"] if sudo else []
    return command_line("env", "LC_ALL=C", *prefix, "sh", "-c", wrapper_script(command))


def wrapper_script(command: Command) -> str:
    """Returns the sh script that prints the sentinels and then runs the command under its time limit."""
    begun = command.begun.decode()
    limit = "if command -v timeout >/dev/null; then exec timeout -s KILL"
    parts = [
        f"LC_ALL=C PATH=${{PATH:-/usr/bin:/bin}}:{_PATHS}; export LC_ALL PATH",
        # Field 5 of stat is the process group: $3 without the first two fields, of which the name may hold blanks.
        "s=; read -r s </proc/$$/stat; s=${s##*) }; set -- $s",
        f'echo {begun}; echo "{begun} $$ ${{3:-0}}" >&2',
        *(["exec 2>&1"] if command.merge_stderr else []),
        f"set -- {command_line('sh', '-c', command.line)}",
        *([] if command.seconds is None else [f'{limit} {int(command.seconds) + SPARE} "$@"; fi']),
        'exec "$@"',
    ]
    return "\n".join(parts)


def stdin_script(command: str, stdin: bytes) -> str:
    """Returns the script that a command reads from its stdin, "" if its stdin is no script."""
    return stdin.decode("utf-8", "replace") if "sh -s" in command else ""


def display_text(command: str, *, privileged: bool) -> str:
    """Returns the command as the operator sees it and can run it, without the wrapping.

    A script is not shown among its arguments. sudo takes one command: of several it would run only the first as root.
    """
    script, end, words = command.rpartition("\n' sh ")
    if end and script.startswith("sh -c "):
        command = f"sh -s {words}"
    elif privileged and _SHELL_SYNTAX(_QUOTED("", command)):
        command = command_line("sh", "-c", command)
    return ("sudo " if privileged else "") + one_line(command, limit=500)


def kill_command(processes: Iterable[int]) -> str:
    """Returns the command that kills processes and the groups that they lead.

    Process 1 and groups 0 and 1 are never named: -1 would mean every process of the node.
    """
    numbers = [number for number in processes if number > 1]
    return f"kill -s KILL -- {' '.join(f'-{number} {number}' for number in numbers)} 2>/dev/null" if numbers else "true"


# $1 target, $2 bytes, $3 mode, $4 owner:group. The old file stays until the new one is whole and on the disk.
# What a SIGKILL leaves has the name of the target in front: of a staged file, the next staging removes it.
_PUT = """
umask 077
set -u
target=$1
if [ -L "$target" ]; then target=$(readlink -f -- "$target") || exit 1; fi
if [ -d "$target" ]; then echo "$target is a directory" >&2; exit 1; fi
folder=$(dirname -- "$target")
temp=$(mktemp "$target.XXXXXX") || exit 1
trap 'rm -f -- "$temp"' 0
trap 'exit 1' 1 2 13 15
cat >"$temp" || exit 1
have=$(wc -c <"$temp") || exit 1
if [ "$have" -ne "$2" ]; then echo "$have of $2 bytes arrived" >&2; exit 1; fi
chown -- "$4" "$temp" || exit 1
chmod "$3" "$temp" || exit 1
sync "$temp" 2>/dev/null || sync
mv -f -- "$temp" "$target" || exit 1
trap - 0
sync "$folder" 2>/dev/null || sync
if command -v restorecon >/dev/null 2>&1; then restorecon "$target" 2>/dev/null; fi
exit 0
"""


def put_command(path: str, size: int, mode: int, owner: str, group: str) -> str:
    """Returns the command that writes `size` bytes of its stdin to a file."""
    return command_line("sh", "-c", _PUT, "put", path, str(size), f"{mode & 0o7777:04o}", f"{owner}:{group}")
