"""Runs short commands sequentially in one `sh` on a node, so that only the first needs an ssh session and sudo.

On a Debian 12 node, the session and sudo take about 30 ms of CPU time, which is more than most scripts. The shell reads
one line for each command:

    printf %s INPUT | sh -c WRAPPED-COMMAND; (print the end marker and the exit code to stdout and stderr)

Each command still has its own process and timeout, and cannot read the lines of later commands. `printf` is a shell
builtin, so the input and the random end marker do not appear in process lists. A here-document is not an option,
because bash writes it to disk. The shell is reused only after both end markers have arrived.
"""

import asyncio
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

from corotui.cluster.commands import command as command_line
from corotui.ssh.commands import CHUNK, CommandRun, Process, wrapper_script
from corotui.ssh.remote_script import new_sentinel

SHELL_COMMAND = "exec sh -s"
"""The command that starts the reusable shell."""
_CODE_DIGITS = 3
_CANNOT_EXECUTE = 126  # the exit code of sh


def fits_on_line(command: CommandRun, stdin: bytes) -> bool:
    """True if the command and its input can be sent as quoted words that every sh parses quickly and correctly."""
    is_ascii = command.line.isascii() and stdin.isascii()
    return is_ascii and b"\0" not in stdin and len(stdin) <= CHUNK


class MarkedOutput:
    """Reads one output stream of a reused shell up to the marker that ends the output of one command."""

    def __init__(self, marker: bytes) -> None:
        self._marker = marker
        self._pending = b""
        self.unread = b""
        """What was received with the previous command's output, or after this command's end marker."""
        self.exit_code: int | None = None
        """The command's exit code, which follows the end marker. None until it has been received."""

    def feed(self, chunk: bytes) -> bytes:
        """Process a chunk of the stream and return the part that is the command's output.

        Bytes that could be the start of the end marker are held back until the next call.
        """
        data = self._pending + chunk
        output, marker, rest = data.partition(self._marker)
        if not marker:
            lengths = range(len(self._marker) - 1, 0, -1)
            held = next((length for length in lengths if data.endswith(self._marker[:length])), 0)
            output = data[: len(data) - held]
        self._pending = data[len(output) :]
        digits = rest[:_CODE_DIGITS]
        if len(digits) == _CODE_DIGITS:
            # Only root on the node knows the marker. If it garbles the number, the command counts as failed.
            self.exit_code = int(digits) if digits.isdigit() else 255
            self.unread = rest[_CODE_DIGITS:]
        return output


class ReusedShellProcess(Process):
    """A command that runs in a reused shell, presented as a Process."""

    def __init__(self, shell: CommandRun, keep_shell: Callable[[CommandRun], None]) -> None:
        """Wrap `shell`, a process that is running SHELL_COMMAND.

        If the command ends normally, the shell is passed to `keep_shell` for reuse.
        """
        assert shell.process is not None
        super().__init__(None, shell.process.stdout, shell.process.stderr)
        self._shell = shell
        self._shell_process = shell.process
        self._keep_shell = keep_shell
        self._marker = new_sentinel()
        self._out = MarkedOutput(self._marker.encode())
        self._err = MarkedOutput(self._marker.encode())
        self._ended = asyncio.Event()
        self._next: ReusedShellProcess | None = None
        self._turn = asyncio.Event()
        self._turn.set()
        self.is_closed = False

    def queue_next(self) -> ReusedShellProcess:
        """Return the process of a command that the shell will run after this one."""
        self._next = ReusedShellProcess(self._shell, self._keep_shell)
        self._next._turn.clear()
        return self._next

    async def wait_for_turn(self) -> bool:
        """Wait for the earlier commands. Return False if one was abandoned, so that this one's output is lost."""
        with self._closing_on_error():
            await self._turn.wait()
        return not self.is_closed

    @property
    def _is_complete(self) -> bool:
        return self._out.exit_code is not None and self._err.exit_code is not None

    @property
    def was_denied(self) -> bool:
        """True if the shell has exited because it may not execute programs."""
        exited = self._shell.exited
        if not exited.done() or exited.cancelled() or exited.exception():
            return False
        return exited.result() == _CANNOT_EXECUTE

    async def send(self, command: CommandRun, stdin: bytes) -> None:
        """Send the command together with its input. The shell does not run a partially received line."""
        feed = command_line("printf", "%s", stdin.decode("ascii"))
        run = command_line("sh", "-c", wrapper_script(command))
        mark_end = f"printf '{self._marker}%0{_CODE_DIGITS}d' $1"
        line = f"{{ {feed} 2>/dev/null | {run}; set -- $?; {mark_end}; {mark_end} >&2; }}\n"
        with self._closing_on_error():
            await self._shell_process.write(line.encode("ascii"))

    @contextmanager
    def _closing_on_error(self) -> Iterator[None]:
        try:
            yield
        except BaseException:
            self.close()
            raise

    async def write(self, data: bytes | bytearray) -> None:
        """Do nothing, because `send` has already sent the input."""

    async def write_eof(self) -> None:
        """Do nothing, because the shell's stdin stays open for the next command."""

    async def read(self, stream: Any) -> bytes:
        marked = self._out if stream is self.stdout else self._err
        while marked.exit_code is None:
            chunk = marked.unread or await self._shell_process.read(stream)
            marked.unread = b""
            output = marked.feed(chunk)
            if not chunk or self._is_complete:
                self._ended.set()
            if output or not chunk:
                return output
        return b""

    async def wait(self) -> int | None:
        await self._ended.wait()
        if self._is_complete:
            return self._out.exit_code
        await asyncio.shield(self._shell.exited)  # raises ConnectionError if the connection was lost
        return None  # the shell was killed

    def close(self) -> None:
        if self.is_closed:
            return
        self.is_closed = True
        following = self._next
        if self._is_complete and following is None:
            self._keep_shell(self._shell)
        elif self._is_complete and following is not None and not following.is_closed:
            following._out.unread = self._out.unread
            following._err.unread = self._err.unread
            following._turn.set()
        else:
            if self._turn.is_set():  # otherwise an earlier command still reads from the shell, and will close it
                self._shell_process.close()
            self._turn.set()
            if following is not None:
                following.close()


class IdleShell:
    """Keeps at most one idle shell for a node, for a limited time."""

    def __init__(self, seconds: float) -> None:
        self._seconds = seconds
        self._kept: tuple[CommandRun, asyncio.TimerHandle] | None = None

    def keep(self, shell: CommandRun) -> None:
        """Keep the given shell for reuse, and close the previous idle shell."""
        self.close()
        self._kept = (shell, asyncio.get_running_loop().call_later(self._seconds, self.close))

    def take(self) -> CommandRun | None:
        """Remove and return the idle shell. Return None if there is none or it has exited."""
        if self._kept is not None and self._kept[0].exited.done():
            self.close()
        return self._remove()

    def close(self) -> None:
        """Terminate the idle shell by closing its stdin."""
        shell = self._remove()
        if shell is not None and shell.process is not None:
            shell.process.close()

    def _remove(self) -> CommandRun | None:
        if self._kept is None:
            return None
        shell, timer = self._kept
        timer.cancel()
        self._kept = None
        return shell
