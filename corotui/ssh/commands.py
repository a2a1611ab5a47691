"""Command execution on a node or the local machine: startup, limits, termination and reporting.

The user's login shell receives a single line:

    env LC_ALL=C [sudo -kS -p PROMPT --] sh -c 'PREAMBLE; exec [timeout -s KILL N] sh -c COMMAND'

The preamble prints a sentinel to stdout, and the sentinel with its process ID and process group to stderr. Any output
before the sentinel comes from the login shell's startup files or from sudo, not from the command. sudo prints PROMPT
when it needs a password, so a password is sent only when sudo is reading one. The command's input is sent afterwards.
"""

import asyncio
import hashlib
import itertools
import re
import time
from abc import ABC, abstractmethod
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Iterable, Iterator
from contextlib import AsyncExitStack, aclosing, asynccontextmanager, contextmanager, suppress
from dataclasses import field
from functools import partial
from math import inf
from typing import Any

from corotui.classes import dataclass
from corotui.cluster.commands import command as command_line
from corotui.cluster.events import CANCELLED, CommandEnded, CommandOutput, CommandStarted, EventSink, Purpose
from corotui.cluster.phrasing import last_part
from corotui.cluster.redaction import redact
from corotui.cluster.text import bounded_text, one_line
from corotui.error_lines import OutputEnds
from corotui.errors import (
    UNRESPONSIVE_ADVICE,
    AuthenticationError,
    CommandError,
    CommandStoppedError,
    CommandTimeoutError,
    CorotuiError,
    NodeUnreachableError,
    OutputLimitError,
    WorkError,
)
from corotui.patterns import regex
from corotui.ssh.fanout import SharedAttempts, all_or_first_error
from corotui.ssh.prompts import CachedPrompts, Secret
from corotui.ssh.remote_script import new_sentinel, without_sentinels
from corotui.ssh.shell import CommandResult
from corotui.ssh.timeouts import AnswerTimeout

MAX_OUTPUT = 16 << 20
"""The maximum number of bytes that a command may print before it is terminated.

For comparison, a corosync build prints about 1 MiB.
"""
START_TIMEOUT = 20.0
"""Seconds allowed for a command to start, excluding password prompts. The command's own timeout begins afterwards."""
CHANNELS = 8
"""The maximum number of concurrent commands per node.

It is below sshd's MaxSessions (10), which leaves one channel for an idle shell and one for killing a command.
"""
SPARE = 10
"""Seconds added to a command's timeout to obtain the timeout that the node itself enforces.

The node's timeout only takes effect if the connection is lost.
"""
CHUNK = 1 << 16
"""Bytes per read or write."""
_SLOW_NETWORK = 100_000  # bytes per second; used to compute the timeout of an upload
_LINGER = 1.0  # seconds without output before abandoning a stream that a daemon keeps open after the command exits
_KILL_WAIT = 1.5  # seconds that the caller waits for a command to be killed
_KILL_TIMEOUT = 20.0  # seconds; if the kill fails, the timeout on the node terminates the command
_SESSION_END = 3.0  # seconds for a session's command to exit after its stdin is closed
_LAST_LINES = 20  # lines of output included in a CommandError
_MAX_LINE = 8192  # bytes
_SUDO_REFUSAL = regex("sudo|Sorry, ")  # sudo names itself or sudoers, except in "Sorry, user NAME may not run ..."
_QUOTED_COMMAND = regex(r"(?s)( is not allowed to execute '\S*sh) .*")  # the rest is corotui's own script
_LINE_OVERHEAD = 32  # extra bytes counted per line, so that a flood of empty lines also reaches the limit


class Process(ABC):
    """A started process, either local or on a node. Gives asyncio and asyncssh streams a common interface."""

    lost: tuple[type[Exception], ...] = (OSError,)
    """The exceptions that the streams raise if the process stops reading or the connection is lost. See `wait`."""

    def __init__(self, stdin: Any, stdout: Any, stderr: Any) -> None:  # Any: the two libraries have no type in common
        self.stdin = stdin
        self.stdout = stdout
        self.stderr = stderr

    async def write(self, data: bytes | bytearray) -> None:
        """Write to the process's stdin as fast as the process reads. Short data, such as a password, is not copied."""
        with suppress(*self.lost):
            for start in range(0, len(data), CHUNK):
                self.stdin.write(data[start : start + CHUNK] if len(data) > CHUNK else data)
                await self.stdin.drain()

    async def write_eof(self) -> None:
        """Close stdin."""
        with suppress(*self.lost):
            self.stdin.write_eof()

    async def read(self, stream: Any) -> bytes:
        """Return the next chunk from `stdout` or `stderr`, or b"" at end of file."""
        with suppress(*self.lost):
            return bytes(await stream.read(CHUNK))
        return b""

    @abstractmethod
    async def wait(self) -> int | None:
        """Wait for the process to exit. Return its exit code, or None if it was killed by a signal.

        Raises ConnectionError if the connection is lost first.
        """

    @abstractmethod
    def close(self) -> None:
        """Release the process's streams. A process that runs on a node is not terminated."""


@dataclass(slots=True, eq=False)
class CommandRun:
    """The state of one execution of a command."""

    line: str
    """The command line, without the wrapper script that corotui adds to run it."""
    privileged: bool
    """True if the command runs as root."""
    seconds: float | None = None
    """The command's timeout in seconds, or None for no timeout."""
    merge_stderr: bool = False
    """True if stderr is redirected to stdout."""
    may_prompt: bool = True
    """If False, only cached passwords are used and the operator is never prompted."""
    limit: int = 0
    """Maximum bytes kept from each output stream."""
    purpose: Purpose = Purpose.WORK
    reused_shell_input: bytes | None = None
    """The command's stdin if it may run in a reused root shell, or None if it needs its own session."""
    text: str = ""
    """The command as shown to the operator. Empty until the command is reported."""
    token: str = field(default_factory=new_sentinel)
    """A random word included in the start marker and the sudo prompt, so that no output matches them by chance."""
    clock: AnswerTimeout = field(default_factory=AnswerTimeout)
    """The timeout that applies first to startup and then to the command.

    It is paused while the operator is prompted.
    """
    process: Process | None = None
    exited: asyncio.Future[int | None] = field(default_factory=lambda: asyncio.get_running_loop().create_future())
    """A future for the exit code, which is None if the command was killed by a signal.

    It raises ConnectionError if the connection was lost before the command exited.
    """
    groups: set[int] = field(default_factory=set)
    """The command's process ID and process group ID. Empty until the command has started."""
    startup_output: bytearray = field(default_factory=bytearray)
    """What the login shell and sudo printed before the command started."""
    password_owner: str = ""
    """The user whose password sudo has asked for, or "" if it has not asked."""
    out: bytearray = field(default_factory=bytearray)
    """The command's stdout so far, up to `limit` bytes."""
    err: bytearray = field(default_factory=bytearray)
    """The command's stderr so far, up to `limit` bytes."""
    truncated: bool = False
    """True if an output stream exceeded `limit`."""

    @property
    def sentinel(self) -> bytes:
        """The marker that is printed when the command starts."""
        return f"{self.token}-begun".encode()

    @property
    def prompt(self) -> bytes:
        """The prompt for sudo, which replaces %p with the user whose password it needs.

        That user is root if sudoers has `targetpw`, as on SLES, or `rootpw` (sudoers(5)).
        """
        return f"{self.token}-password:%p:".encode()

    def take_prompt(self) -> str | None:
        """Remove the output up to the end of sudo's next prompt, and return the user in it. None if there is none."""
        pattern = re.escape(self.prompt).replace(b"%p", rb"([^:\n]{0,256})")
        match = re.search(pattern, self.startup_output)
        if match is None:
            return None
        user = one_line(bytes(match[1]))
        del self.startup_output[: match.end()]
        return user

    def with_output(self, error: CommandStoppedError) -> CommandStoppedError:
        """Add the output so far to an error, unless the output is secret."""
        if self.purpose is not Purpose.SECRET:
            error.stdout = bytes(self.out)
            error.stderr = bytes(self.err)
        return error

    def keep(self, buffer: bytearray, chunk: bytes) -> None:
        """Append output to `out` or `err`, up to the limit."""
        remaining = self.limit - len(buffer)
        buffer += chunk[: max(0, remaining)]
        self.truncated = self.truncated or len(chunk) > remaining


class CommandReporter:
    """Reports one command to the activity log. The constructor reports the start; call `end` exactly once."""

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
        """The command as shown to the operator."""
        self.exit_code: int | None = None
        """The command's exit code, or None if the command has not exited yet or was killed by a signal."""
        self.error = CANCELLED
        """Why the command was interrupted. Empty if it exited normally."""
        text = f"{without_sentinels(command)}\n{script}".encode("utf-8", "replace")
        report(
            CommandStarted(
                node=node,
                command=command,
                run=self._run,
                script=script,
                purpose=purpose,
                merge_key=hashlib.sha256(text).hexdigest()[:16],
            )
        )

    @property
    def seconds(self) -> float:
        """Seconds since the command started."""
        return time.monotonic() - self._start

    def line(self, text: str) -> None:
        """Report a line of output."""
        self._report(CommandOutput(node=self._node, run=self._run, text=text))

    def exited(self, exit_code: int | None) -> None:
        """Record that the command exited. `exit_code` is None if it was killed by a signal."""
        self.exit_code = exit_code
        self.error = "" if exit_code is not None else "killed by a signal"

    def end(self) -> None:
        """Report the end of the command."""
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
    """Base class for shells. A subclass only has to implement `_spawn`."""

    def __init__(self, node: str, user: str, *, sudo: bool, prompts: CachedPrompts, report: EventSink) -> None:
        """Initialize the shell for the login name `user`.

        If `sudo` is true and the user is not root, privileged commands use sudo.
        """
        self.node = node
        self.user = user
        self._sudo = sudo and user != "root"
        self._prompts = prompts
        self._report = report
        self._channels = asyncio.Semaphore(CHANNELS)
        self._sudo_turns = SharedAttempts[str]()
        self._kills: set[asyncio.Task[None]] = set()

    @abstractmethod
    async def _spawn(self, line: str) -> Process:
        """Start a command line in the login shell. Raises NodeUnreachableError."""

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
        run = CommandRun(command, privileged, timeout, limit=limit, purpose=purpose)
        if reuse_shell and privileged:
            run.reused_shell_input = stdin or b""
        return await self._run(run, stdin)

    async def put(self, path: str, data: bytes, *, mode: int = 0o644, owner: str = "root", group: str = "root") -> None:
        """See Shell.put. The log shows the path, size, mode and owner, but never the content."""
        seconds = 30.0 + len(data) / _SLOW_NETWORK
        text = f"write {one_line(path)} ({len(data)} bytes, {mode & 0o7777:04o} {owner}:{group})"
        command = CommandRun(put_command(path, len(data), mode, owner, group), True, seconds, limit=CHUNK, text=text)
        result = await self._run(command, data)
        if result.exit_code != 0 and self.user != "root" and not self._sudo:
            raise CommandError(
                node=self.node,
                command=text,
                returncode=result.exit_code,
                output=result.error_text,
                next_step=f"The user {self.user} is not root. Set sudo = true with `corotui set-login --sudo`.",
            )
        result.expect()

    @asynccontextmanager
    async def stream(
        self, command: str, *, privileged: bool = False, timeout: float | None = None
    ) -> AsyncIterator[AsyncIterator[str]]:
        """See Shell.stream."""
        run = CommandRun(command, privileged, timeout, merge_stderr=True)
        async with (
            self._reported(run) as reporter,
            self._running(run),
            aclosing(self._lines(run, reporter)) as lines,
        ):
            yield lines

    @asynccontextmanager
    async def session(self, command: str, *, privileged: bool = False) -> AsyncIterator[CommandSession]:
        """See Shell.session."""
        run = CommandRun(command, privileged, merge_stderr=True, purpose=Purpose.POLL)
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

    async def _run(self, command: CommandRun, stdin: bytes | None) -> CommandResult:
        """Start a command, send its input, collect its output, and log the command as its `Purpose` specifies."""

        async def feed(process: Process) -> None:
            await process.write(stdin or b"")
            await process.write_eof()

        async def collect(chunks: AsyncIterator[bytes], buffer: bytearray) -> None:
            async for chunk in chunks:
                command.keep(buffer, chunk)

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
                group.create_task(collect(self._chunks(command, partial(process.read, process.stderr)), command.err)),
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
    async def _reported(self, command: CommandRun, script: str = "") -> AsyncIterator[CommandReporter]:
        """Report the start and end of a command, and convert its timeout to a CorotuiError."""
        command.text = command.text or display_text(command.line, privileged=command.privileged and self._sudo)
        reporter = CommandReporter(self.node, command.text, self._report, script=script, purpose=command.purpose)
        try:
            yield reporter
        except TimeoutError:
            if not command.clock.expired():
                raise  # the caller's own TimeoutError, raised inside the context
            if not command.groups:
                error = self._start_error(command)
                reporter.error = error.what
                raise error from None
            seconds = command.seconds or 0.0
            reporter.error = f"timed out after {seconds:g} s"
            late = CommandTimeoutError(node=self.node, command=command.text, seconds=seconds)
            raise command.with_output(late) from None
        except CorotuiError as error:
            if not isinstance(error, CommandError):
                reporter.error = error.what
            raise
        finally:
            reporter.end()

    @asynccontextmanager
    async def _running(self, command: CommandRun) -> AsyncIterator[Process]:
        """Start a command, and kill it if it is still running when the context exits."""
        async with self._channels, command.clock:
            process = await self._start(command)
            try:
                yield process
            finally:
                await self._end(command)

    async def _end(self, command: CommandRun) -> None:
        """Kill a command if it is still running, and release its streams.

        If killing takes longer than _KILL_WAIT seconds, it continues in the background, because a node that is busy
        with a build can be slow.
        """
        assert command.process
        if not command.exited.done():
            killing = asyncio.create_task(self._kill(command))
            self._kills.add(killing)
            killing.add_done_callback(self._kills.discard)
            await asyncio.wait({killing}, timeout=_KILL_WAIT)
            command.exited.cancel()
        command.process.close()

    async def _kill(self, command: CommandRun) -> None:
        """Kill a command and wait for the kill to finish. Does not raise if the node is unresponsive."""
        killing = CommandRun(kill_command(command.groups), command.privileged, may_prompt=False)
        with suppress(TimeoutError, CorotuiError):
            async with asyncio.timeout(_KILL_TIMEOUT), killing.clock:
                process = await self._start(killing)
                try:
                    await asyncio.wait({killing.exited})
                finally:
                    process.close()

    async def _exit_code(self, command: CommandRun) -> int | None:
        """Wait for the command and return its exit code, or None if it was killed by a signal.

        Raises NodeUnreachableError if the connection is lost.
        """
        try:
            return await asyncio.shield(command.exited)
        except ConnectionError as error:
            raise connection_lost(self.node, error) from None

    async def _chunks(
        self, command: CommandRun, read: Callable[[], Awaitable[bytes]], max_bytes: float = MAX_OUTPUT
    ) -> AsyncGenerator[bytes]:
        """Yield the output of a command in chunks. Raises OutputLimitError after `max_bytes` bytes.

        A daemon started by the command may keep the stream open. Once the command has exited, a pause in the output
        therefore counts as end of file.
        """
        total = 0
        reading = asyncio.ensure_future(read())
        try:
            while True:
                either: tuple[asyncio.Future[Any], ...] = (reading, command.exited)
                await asyncio.wait(either, return_when=asyncio.FIRST_COMPLETED)
                if not reading.done():
                    await asyncio.wait({reading}, timeout=_LINGER)
                if not reading.done() or not reading.result():
                    return
                chunk = reading.result()
                total += len(chunk) + _LINE_OVERHEAD * chunk.count(b"\n")
                if total > max_bytes:
                    raise command.with_output(OutputLimitError(node=self.node, command=command.text, limit=MAX_OUTPUT))
                yield chunk
                reading = asyncio.ensure_future(read())
        finally:
            reading.cancel()

    async def _stdout(self, command: CommandRun, max_bytes: float = MAX_OUTPUT) -> AsyncGenerator[bytes]:
        """Yield the command's stdout, skipping everything up to and including the start marker."""
        assert command.process
        mark = command.sentinel + b"\n"
        early = b""
        async with aclosing(
            self._chunks(command, partial(command.process.read, command.process.stdout), max_bytes)
        ) as chunks:
            async for chunk in chunks:
                if not mark:
                    yield chunk
                    continue
                early += chunk
                before, found, rest = early.partition(mark)
                if found:
                    mark = b""
                    yield rest
                else:
                    early = before[-len(mark) :]

    async def _lines(
        self, command: CommandRun, reporter: CommandReporter, *, is_endless: bool = False
    ) -> AsyncGenerator[str]:
        """Yield the command's output as lines of limited length. Raises CommandError at the end if the command failed.

        `is_endless` is True for a session, which is not expected to exit. Its output is then neither limited nor
        logged, and any exit is a failure.
        """
        kept = OutputEnds(_LAST_LINES)
        async with aclosing(self._stdout(command, inf if is_endless else MAX_OUTPUT)) as chunks:
            async for line in split_lines(chunks):
                text = one_line(line)
                kept.add(text)
                if not is_endless:
                    reporter.line(text)
                yield text
        exit_code = await self._exit_code(command)
        reporter.exited(exit_code)
        if exit_code != 0 or is_endless:
            raise CommandError(node=self.node, command=command.text, returncode=exit_code, output=redact(kept.text))

    async def _start(self, command: CommandRun) -> Process:
        """Send a command and wait until it has started.

        Raises NodeUnreachableError (stage run) if the login shell does not run it or the connection is lost, and
        AuthenticationError (stage sudo) if sudo does not run it.
        """
        loop = asyncio.get_running_loop()
        restart_clock(command)
        command.process = process = await self._send(command)
        try:
            await self._wait_for_start(command, process)
        except BaseException:
            process.close()
            raise
        command.exited = asyncio.ensure_future(process.wait())
        command.exited.add_done_callback(lambda ended: ended.cancelled() or ended.exception())
        command.clock.reschedule(None if command.seconds is None else loop.time() + command.seconds)
        return process

    async def _send(self, command: CommandRun) -> Process:
        """Send a command to the machine and return its process. The command may not have started yet."""
        return await self._spawn(wrap(command, sudo=command.privileged and self._sudo))

    async def _wait_for_start(self, command: CommandRun, process: Process) -> None:
        """Read stderr until the command's start marker appears, answering any sudo prompts."""
        answers: list[Secret] = []  # cleared at the end, so that a retained traceback cannot hold a password
        begun = re.compile(re.escape(command.sentinel) + rb" (\d{1,10}) (\d{1,10})\n")
        total = 0
        async with AsyncExitStack() as stack:
            stack.callback(answers.clear)
            while not (match := begun.search(command.startup_output)):
                while (named := command.take_prompt()) is not None:
                    # A replacement for sudo may not know %p.
                    command.password_owner = self.user if named in ("", "%p") else named
                    if command.may_prompt and not answers:
                        # If parallel commands all tried a mistyped password, pam_faillock would lock the account.
                        with paused(command.clock):
                            await stack.enter_async_context(self._sudo_turns.turn(self.user))
                            await stack.enter_async_context(self._prompts.sudo_trial(self.node, command.password_owner))
                    await self._answer_sudo(command, process, answers)
                chunk = await process.read(process.stderr)
                total += len(chunk)
                if not chunk or total > MAX_OUTPUT:
                    raise await self._rejection_error(command, process, answers)
                command.startup_output += chunk
                del command.startup_output[:-CHUNK]
            command.groups = {int(match[1]), int(match[2])}
            command.keep(command.err, bytes(command.startup_output[match.end() :]))
            if answers:
                self._prompts.sudo_accepted(self.node, command.password_owner, answers[-1])

    async def _answer_sudo(self, command: CommandRun, process: Process, answers: list[Secret]) -> None:
        """Send a password to sudo. Raises AuthenticationError if no password is available."""
        with paused(command.clock):
            answer = await self._prompts.sudo_password(
                self.node,
                command.password_owner,
                login=self.user,
                wrong=answers[-1] if answers else None,
                may_prompt=command.may_prompt,
            )
        if answer is None:
            problem = "the password was wrong" if answers else "no password was given"
            raise AuthenticationError(
                f"sudo requires the password of {command.password_owner}, but {problem}",
                node=self.node,
                stage="sudo",
                next_step=f"Try again with the correct password, or allow passwordless sudo for {self.user}. sudo "
                "also wants a password if sudoers lacks that user, or allows only some commands. `sudo -l` on the node "
                "must list ALL or `sh`.",
                needs_password=True,
            )
        answers.append(answer)
        with answer.line() as line:
            await process.write(line)

    async def _rejection_error(self, command: CommandRun, process: Process, answers: list[Secret]) -> CorotuiError:
        """Return the error for a command that the login shell or sudo refused to run.

        Wait briefly for the login shell or sudo to exit first.
        """
        await process.write_eof()
        try:
            await asyncio.wait_for(process.wait(), _LINGER)
        except TimeoutError:
            pass
        except ConnectionError as error:
            return connection_lost(self.node, error)
        if answers:
            self._prompts.sudo_refused(self.node, command.password_owner, answers[-1])
        elif command.startup_output.strip() and not _SUDO_REFUSAL.search(bounded_text(bytes(command.startup_output))):
            return self._login_error(command)
        return self._start_error(command)

    def _start_error(self, command: CommandRun) -> CorotuiError:
        """Return the error for a command that did not start, including the output of the login shell or sudo."""
        if not (command.privileged and self._sudo and command.process is not None):
            return self._login_error(command)
        # sudo prints its reason first and may then quote the entire command.
        printed = _QUOTED_COMMAND.sub(r"\1'", bounded_text(bytes(command.startup_output)))
        output = one_line(printed, limit=300).strip()
        if not output:  # sudo always gives a reason, so the node may have lost its power
            return NodeUnreachableError(
                "the node did not start the command, and printed nothing",
                node=self.node,
                stage="run",
                next_step="Check that the node is running, and that `sudo true` does not hang there.",
            )
        terminal = f"add `Defaults:{self.user} !requiretty` with visudo on {self.node}"
        if "must have a tty" in output:  # sudo runs with LC_ALL=C
            next_step = f"sudo demands a terminal, which corotui does not use. In sudoers, {terminal}."
        else:
            whose = f" of {command.password_owner}" if command.password_owner else ""
            next_step = (
                f"Check the password{whose}. sudoers must allow `sh`, as with `{self.user} ALL=(root) /bin/sh`. If "
                f"sudo demands a terminal, {terminal}. Alternatively, log in as root."
            )
        what = f"sudo refused to run `sh` for {self.user}: {output}"
        return AuthenticationError(what, node=self.node, stage="sudo", next_step=next_step)

    def _login_error(self, command: CommandRun) -> NodeUnreachableError:
        """Return the error for a command that sshd or the login shell did not start. Both print their reason last."""
        printed = bounded_text(bytes(command.startup_output))
        output = one_line(last_part(printed, 300), limit=300).strip() or "no output"
        what = "the node did not open an ssh session"
        next_step = "Check that you can run commands on the node with ssh, or use another user."
        if command.process:
            what = f"the login shell of {self.user} did not run the command"
            next_step = (
                f"Log in with ssh as {self.user}, and do what the login asks for. If `echo $SHELL` shows csh or tcsh, "
                "which corotui cannot use, run `chsh -s /bin/bash`. Alternatively, use another user."
            )
        return NodeUnreachableError(f"{what}: {output}", node=self.node, stage="run", next_step=next_step)


class CommandSession:
    """The stdin and the combined stdout and stderr of a running command."""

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
            raise WorkError("the session has ended", node=self._node)
        return line


async def split_lines(chunks: AsyncIterator[bytes]) -> AsyncGenerator[bytes]:
    """Split output into lines, truncating each to _MAX_LINE bytes.

    Lines end with LF or CRLF. As on a terminal, text that is overwritten after a lone CR is dropped. Otherwise apt's
    "Reading database" progress alone would fill twenty lines.
    """

    def displayed(line: bytes) -> bytes:
        return next((part[:_MAX_LINE] for part in reversed(line.split(b"\r")) if part), b"")

    rest = b""
    async for chunk in chunks:
        *lines, rest = (rest + chunk).split(b"\n")
        for line in lines:
            yield displayed(line)
        if len(rest) > _MAX_LINE:
            rest = displayed(rest)
    if rest:
        yield displayed(rest)


def restart_clock(command: CommandRun) -> None:
    """Reset the timeout so that the command must start within START_TIMEOUT seconds from now."""
    command.clock.reschedule(asyncio.get_running_loop().time() + START_TIMEOUT)


@contextmanager
def paused(clock: AnswerTimeout) -> Iterator[None]:
    """Pause a timeout, and resume it afterwards with the same time remaining."""
    loop = asyncio.get_running_loop()
    when = clock.when()
    remaining = None if when is None else when - loop.time()
    clock.reschedule(None)
    try:
        yield
    finally:
        clock.reschedule(None if remaining is None else loop.time() + remaining)


def describe_loss(error: Exception) -> str:
    """Return a clause about a lost connection, with its reason if the error has one."""
    reason = one_line(str(error))
    return "the connection was lost" if reason in ("", "Connection lost") else f"the connection was lost: {reason}"


def connection_lost(node: str, error: ConnectionError) -> NodeUnreachableError:
    """Return the error for a connection that was lost while a command was running."""
    return NodeUnreachableError(
        describe_loss(error),
        node=node,
        stage="run",
        changed="The command may or may not have finished on the node.",
        next_step=UNRESPONSIVE_ADVICE,
    )


# Appended to PATH, because on Debian the PATH of a non-root user has no sbin directories.
_PATHS = "/usr/local/sbin:/usr/sbin:/sbin"
_QUOTED = regex(r"""'[^']*'|"[^"$`\\]*"|\\.""")
_SHELL_SYNTAX = regex(r"[;&|<>()$`\n]|^\s*(?:!|\w+=)")
"""Matches shell syntax that makes a line more than one simple command.

Remove quoted text from the line before matching.
"""


def wrap(command: CommandRun, *, sudo: bool) -> str:
    """Return the complete line that is sent to the login shell to run a command."""
    # The env of uutils 0.0.30 takes any argument that begins with -S for its own option, so -k comes first.
    prefix = ["sudo", "-kS", "-p", command.prompt.decode(), "--"] if sudo else []
    return command_line("env", "LC_ALL=C", *prefix, "sh", "-c", wrapper_script(command))


def wrapper_script(command: CommandRun) -> str:
    """Return the sh script that prints the start markers and then runs the command with its timeout."""
    begun = command.sentinel.decode()
    limit = "if command -v timeout >/dev/null; then exec timeout -s KILL"
    # Debian's sh forks for a last command too. Most commands are scripts, which need no further shell.
    is_script = command.line.startswith("sh ") and not _SHELL_SYNTAX.search(_QUOTED.sub("", command.line))
    words = command.line if is_script else command_line("sh", "-c", command.line)
    parts = [
        f"LC_ALL=C PATH=${{PATH:-/usr/bin:/bin}}:{_PATHS}; export LC_ALL PATH",
        # Field 5 of stat is the process group. It is $3 after removing the PID and the name, which may contain spaces.
        "s=; read -r s </proc/$$/stat; s=${s##*) }; set -- $s",
        f'echo {begun}; echo "{begun} $$ ${{3:-0}}" >&2',
        *(["exec 2>&1"] if command.merge_stderr else []),
        f"set -- {words}",
        *([] if command.seconds is None else [f'{limit} {int(command.seconds) + SPARE} "$@"; fi']),
        'exec "$@"',
    ]
    return "\n".join(parts)


def stdin_script(command: str, stdin: bytes) -> str:
    """Return the script that a command reads from stdin, or "" if its input is not a script."""
    return without_sentinels(stdin.decode("utf-8", "replace")) if "sh -s" in command else ""


def display_text(command: str, *, privileged: bool) -> str:
    """Return the command without corotui's wrapper script, in a form that the operator can read and run.

    A script passed as an argument is omitted. A compound command is wrapped in `sh -c`, because sudo would otherwise
    run only its first part as root.
    """
    script, end, words = command.rpartition("\n' sh ")
    if end and script.startswith("sh -c "):
        command = f"sh -s {words}"
    elif privileged and _SHELL_SYNTAX.search(_QUOTED.sub("", command)):
        command = command_line("sh", "-c", command)
    return ("sudo " if privileged else "") + one_line(command, limit=500)


def kill_command(processes: Iterable[int]) -> str:
    """Return the command that kills these processes and the process groups that they lead.

    IDs 0 and 1 are always skipped, because `kill -1` would target every process on the node.
    """
    numbers = [number for number in processes if number > 1]
    return f"kill -s KILL -- {' '.join(f'-{number} {number}' for number in numbers)} 2>/dev/null" if numbers else "true"


# $1 target, $2 size, $3 mode, $4 owner:group. The old file remains until the new one is complete and synced. A
# temporary file left by a SIGKILL starts with the target's name, so the next staging removes it if the target is a
# staged file.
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
if [ "$have" -ne "$2" ]; then echo "received only $have of $2 bytes" >&2; exit 1; fi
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
    """Return the command that writes `size` bytes from stdin to a file."""
    return command_line("sh", "-c", _PUT, "put", path, str(size), f"{mode & 0o7777:04o}", f"{owner}:{group}")
