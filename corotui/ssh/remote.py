"""A node's shell over an ssh connection."""

import asyncio
from contextlib import AsyncExitStack
from functools import cached_property
from typing import Any

import asyncssh

from corotui.cluster.phrasing import last_part
from corotui.cluster.text import bounded_text, one_line
from corotui.errors import UNRESPONSIVE_ADVICE, AuthenticationError, CorotuiError, NodeUnreachableError
from corotui.ssh.batch import is_batched
from corotui.ssh.commands import CommandRun, CommandShell, Process, describe_loss, paused, restart_clock
from corotui.ssh.fanout import SharedAttempts, attempts
from corotui.ssh.reused_shell import SHELL_COMMAND, IdleShell, ReusedShellProcess, fits_on_line

IDLE_SECONDS = 5.0
"""The number of seconds for which an unused root shell stays open for the next command."""
_SESSIONS_END = 5.0  # seconds
_WINDOW = 1 << 20  # bytes per command that a node may send before corotui reads them


class RemoteShell(CommandShell):
    """A Shell over asyncssh. Its connection can be replaced with a new connection to the same node."""

    connection: asyncssh.SSHClientConnection | None = None
    """The current ssh connection, or None before the first connection is opened and after `ShellConnector.close`."""
    _last_in_batch: ReusedShellProcess | None = None

    @property
    def connected(self) -> bool:
        """True if the ssh connection is open.

        Also True if the connection is broken but asyncssh has not yet detected this.
        """
        return self.connection is not None and not self.connection.is_closed()

    @cached_property
    def _idle(self) -> IdleShell:
        return IdleShell(IDLE_SECONDS)

    @cached_property
    def _batch_turns(self) -> SharedAttempts[str]:
        return SharedAttempts()

    async def _send(self, command: CommandRun) -> Process:
        stdin = command.reused_shell_input
        if stdin is None or not fits_on_line(command, stdin):
            return await super()._send(command)
        if is_batched.get() and (queued := await self._send_in_batch(command, stdin)):
            return queued
        return await self._send_to_idle_shell(command, stdin)

    async def _send_in_batch(self, command: CommandRun, stdin: bytes) -> Process | None:
        """Send a command behind the running commands of a batch, and wait for them. None if it must be sent again."""
        async with AsyncExitStack() as turn:
            with paused(command.clock):
                await turn.enter_async_context(self._batch_turns.turn(self.node))
            if self._last_in_batch is None or self._last_in_batch.is_closed:
                self._last_in_batch = await self._send_to_idle_shell(command, stdin)
                return self._last_in_batch
            process = self._last_in_batch.queue_next()
            self._last_in_batch = process
            await process.send(command, stdin)
        with paused(command.clock):
            return process if await process.wait_for_turn() else None

    async def _send_to_idle_shell(self, command: CommandRun, stdin: bytes) -> ReusedShellProcess:
        shell = self._idle.take() or await self._start_root_shell(command)
        process = ReusedShellProcess(shell, self._idle.keep)
        await process.send(command, stdin)
        return process

    async def _start_root_shell(self, command: CommandRun) -> CommandRun:
        """Start a root shell for `command` and later commands. Raises the errors of `_start`."""
        shell = CommandRun(SHELL_COMMAND, privileged=True, may_prompt=command.may_prompt, clock=command.clock)
        try:
            await self._start(shell)
        except BaseException:
            # After a startup timeout, the error for `command` needs the output of sudo or the login shell.
            command.process = shell.process
            command.startup_output = shell.startup_output
            raise
        restart_clock(command)  # starting the shell, which has no timeout, cleared the clock
        return shell

    def _start_error(self, command: CommandRun) -> CorotuiError:
        if isinstance(command.process, ReusedShellProcess) and command.process.was_denied:
            return AuthenticationError(
                f"the root shell of {self.user} is not allowed to run programs",
                node=self.node,
                stage="sudo",
                next_step=f"`sudo -l` on the node probably shows NOEXEC. Add `Defaults:{self.user} !noexec` with "
                "visudo, or log in as root.",
            )
        # Otherwise sudo is not the cause, because the shell already runs as root.
        if isinstance(command.process, ReusedShellProcess):
            output = one_line(last_part(bounded_text(bytes(command.startup_output)), 300))
            return NodeUnreachableError(
                f"the root shell did not confirm that the command started: {output or 'no output'}",
                node=self.node,
                stage="run",
                changed="The command was sent and may still run on the node.",
                next_step=UNRESPONSIVE_ADVICE,
            )
        return super()._start_error(command)

    async def _spawn(self, line: str) -> Process:
        """Start a command line on the node.

        If sshd refuses the session, retry for _SESSIONS_END seconds, because a busy sshd may still count sessions that
        were just closed toward MaxSessions.
        """
        async for _ in attempts(_SESSIONS_END, 0.1):
            try:
                return await self._open_session(line)
            except asyncssh.ChannelOpenError as error:
                self._idle.close()  # the idle shell counts toward sshd's MaxSessions
                what = f"sshd refused to open another session: {one_line(error.reason)}"
        raise self._unreachable(what, "Check whether MaxSessions in the node's sshd_config is too low.")

    async def _open_session(self, line: str) -> Process:
        """Open a session. Raises ChannelOpenError if sshd refuses it, or NodeUnreachableError if disconnected."""
        connection = self.connection
        if connection is None or connection.is_closed():
            raise self._unreachable("not connected")
        session = _Session()
        opening = asyncio.create_task(
            connection.create_session(
                lambda: session,
                line,
                encoding=None,
                window=_WINDOW,
                request_pty=False,
            )
        )
        try:
            channel, _ = await asyncio.shield(opening)
        except asyncio.CancelledError:
            session.abandon()
            opening.add_done_callback(lambda ended: ended.cancelled() or ended.exception())
            raise
        except (asyncssh.Error, OSError) as error:
            if isinstance(error, asyncssh.ChannelOpenError) and not connection.is_closed():
                raise
            raise self._unreachable(describe_loss(error)) from None
        return _RemoteProcess(channel, session)

    def _unreachable(self, what: str, next_step: str = UNRESPONSIVE_ADVICE) -> NodeUnreachableError:
        """Return the error for a command that could not be started."""
        return NodeUnreachableError(what, node=self.node, stage="run", next_step=next_step)


class _Session(asyncssh.SSHClientProcess[bytes]):
    """An ssh exec channel that reports the exit status as soon as it arrives, even if the streams are still open."""

    def __init__(self) -> None:
        super().__init__()
        self.exited = asyncio.Event()
        """Set when the exit status or signal arrives, or when the channel closes without either."""
        self.lost: Exception | None = None
        """The exception that closed the channel, if any."""
        self._opened: asyncssh.SSHClientChannel[bytes] | None = None
        self._abandoned = False

    def connection_made(self, chan: Any) -> None:  # Any: asyncssh does not export the base class of channels
        super().connection_made(chan)
        self._opened = chan
        if self._abandoned:
            chan.close()
            raise ConnectionAbortedError  # stops asyncssh from sending the command

    def abandon(self) -> None:
        """Close the ssh channel now, or as soon as it opens.

        asyncssh leaves the channel open if the call that opens it is cancelled.
        """
        self._abandoned = True
        if self._opened is not None:
            self._opened.close()

    def exit_status_received(self, status: int) -> None:
        super().exit_status_received(status)
        self.exited.set()

    def exit_signal_received(self, signal: str, core_dumped: bool, msg: str, lang: str) -> None:
        super().exit_signal_received(signal, core_dumped, msg, lang)
        self.exited.set()

    def connection_lost(self, exc: Exception | None) -> None:
        super().connection_lost(exc)
        self.lost = exc
        self.exited.set()


class _RemoteProcess(Process):
    """A Process on a node, over one channel of the connection."""

    lost = (asyncssh.Error, OSError)

    def __init__(self, channel: asyncssh.SSHClientChannel[bytes], session: _Session) -> None:
        super().__init__(session.stdin, session.stdout, session.stderr)
        self._channel = channel
        self._session = session

    async def wait(self) -> int | None:
        await self._session.exited.wait()
        if self._session.exit_signal is not None:
            return None  # exit_status is -1 in this case
        if self._session.exit_status is not None:
            return self._session.exit_status
        raise ConnectionError(str(self._session.lost or "the node closed the channel"))

    def close(self) -> None:
        self._channel.close()
