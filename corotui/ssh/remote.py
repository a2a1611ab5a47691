"""The shell of a node over one ssh connection."""

from __future__ import annotations

import asyncio
from functools import cached_property

import asyncssh
from asyncssh.channel import SSHChannel

from corotui.cluster.text import one_line
from corotui.errors import AFTER_SILENCE, CorotuiError, NodeUnreachableError
from corotui.ssh.commands import Command, CommandShell, Process, restart_clock
from corotui.ssh.fanout import attempts
from corotui.ssh.reused_shell import SHELL_COMMAND, IdleShell, ReusedShellProcess, fits_on_line

IDLE_SECONDS = 5.0
"""How long an unused root shell stays open for the next command."""
_SESSIONS_END = 5.0  # seconds
_WINDOW = 1 << 20  # bytes that a node may send ahead of our reading, for each command


class RemoteShell(CommandShell):
    """A Shell over asyncssh. Its connection can be replaced by a new one to the same node."""

    connection: asyncssh.SSHClientConnection | None = None
    """The current connection, None before the first one and after `ShellConnector.close`."""

    @property
    def connected(self) -> bool:
        """Whether there is a connection. One that broke counts until asyncssh notices."""
        return self.connection is not None and not self.connection.is_closed()

    @cached_property
    def _idle(self) -> IdleShell:
        return IdleShell(IDLE_SECONDS)

    async def _send(self, command: Command) -> Process:
        stdin = command.reused_shell_input
        if stdin is None or not fits_on_line(command, stdin):
            return await super()._send(command)
        shell = self._idle.take() or await self._start_root_shell(command)
        process = ReusedShellProcess(shell, self._idle.keep)
        try:
            await process.send(command, stdin)
        except BaseException:
            process.close()
            raise
        return process

    async def _start_root_shell(self, command: Command) -> Command:
        """Starts a shell for `command` and later commands. Raises what `_start` raises."""
        shell = Command(SHELL_COMMAND, privileged=True, may_prompt=command.may_prompt, clock=command.clock)
        try:
            await self._start(shell)
        except BaseException:
            # If the time for the start has run out, the error of `command` quotes sudo or the login shell.
            command.process = shell.process
            command.said = shell.said
            raise
        restart_clock(command)  # the shell has no time limit, and its start has cleared the clock
        return shell

    def _start_error(self, command: Command) -> CorotuiError:
        if isinstance(command.process, ReusedShellProcess):  # sudo is not the cause: the shell already runs as root
            said = one_line(bytes(command.said[-300:]), limit=300).strip()
            return NodeUnreachableError(
                f"the root shell did not confirm the start of a command: {said or 'no answer'}",
                node=self.node,
                stage="run",
                changed="The command was sent and may still run there.",
                next_step=AFTER_SILENCE,
            )
        return super()._start_error(command)

    async def _spawn(self, line: str) -> Process:
        """Starts a line. A busy node still counts sessions that have ended: it is asked again for _SESSIONS_END."""
        async for _ in attempts(_SESSIONS_END, 0.1):
            try:
                return await self._open_session(line)
            except asyncssh.ChannelOpenError as error:
                self._idle.close()  # it takes up one of sshd's MaxSessions
                what = f"it opens no further session: {one_line(error.reason)}"
        raise self._unreachable(what, "Its sshd may allow few at once: see MaxSessions in its sshd_config.")

    async def _open_session(self, line: str) -> Process:
        """Raises ChannelOpenError if only the session was refused, NodeUnreachableError for a lost connection."""
        connection = self.connection
        if connection is None or connection.is_closed():
            raise self._unreachable("there is no connection to it")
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
            session.give_up()
            opening.add_done_callback(lambda ended: ended.cancelled() or ended.exception())
            raise
        except (asyncssh.Error, OSError) as error:
            if isinstance(error, asyncssh.ChannelOpenError) and not connection.is_closed():
                raise
            raise self._unreachable(f"the connection was lost: {one_line(str(error))}") from None
        return _RemoteProcess(channel, session)

    def _unreachable(self, what: str, next_step: str = AFTER_SILENCE) -> NodeUnreachableError:
        """Returns the error for a command that could not be started."""
        return NodeUnreachableError(what, node=self.node, stage="run", next_step=next_step)


class _Session(asyncssh.SSHClientProcess[bytes]):
    """An exec channel that reports the exit status when it arrives, which may be long before its streams end."""

    def __init__(self) -> None:
        super().__init__()
        self.exited = asyncio.Event()
        """Set when the exit status or signal has arrived, and when the channel has ended without either."""
        self.lost: Exception | None = None
        """Why the channel ended, None if there is no reason."""
        self._opened: SSHChannel[bytes] | None = None
        self._given_up = False

    def connection_made(self, chan: SSHChannel[bytes]) -> None:
        super().connection_made(chan)
        self._opened = chan
        if self._given_up:
            chan.close()
            raise ConnectionAbortedError  # before asyncssh sends the command

    def give_up(self) -> None:
        """Closes the channel, now or as soon as it is open. asyncssh leaves it open if its opening is cancelled."""
        self._given_up = True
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
            return None  # exit_status would be -1 then
        if self._session.exit_status is not None:
            return self._session.exit_status
        raise ConnectionError(str(self._session.lost or "the node closed the channel"))

    def close(self) -> None:
        self._channel.close()
