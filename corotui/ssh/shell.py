"""The interface of a connection to a node. Nothing in this module depends on asyncssh."""

from collections.abc import AsyncIterator
from contextlib import AbstractAsyncContextManager
from typing import Protocol

from corotui.classes import dataclass
from corotui.cluster.events import Purpose
from corotui.cluster.redaction import redact
from corotui.cluster.text import bounded_text
from corotui.errors import CommandError

TIMEOUT_EXIT_CODE = 124
"""The exit code that the shell function `limit` returns if the program that it runs times out."""


@dataclass(frozen=True, slots=True)
class CommandResult:
    """The result of a finished command. The repr does not include the output."""

    node: str
    command: str
    """The command as shown to the operator."""
    exit_code: int | None
    """The exit code, or None if the command was killed by a signal."""
    stdout: bytes
    """The command's stdout as raw bytes. Use `text` for display."""
    stderr: bytes
    """The command's stderr as raw bytes. Use `error_text` for display."""
    seconds: float
    """How long the command ran."""
    truncated: bool = False
    """True if output beyond the limit was dropped."""
    secret: bool = False
    """True if the output must not appear in an exception."""

    def __repr__(self) -> str:
        return f"CommandResult(node={self.node!r}, command={self.command!r}, exit_code={self.exit_code!r}, …)"

    @property
    def ok(self) -> bool:
        """True if the exit code is 0."""
        return self.exit_code == 0

    @property
    def text(self) -> str:
        """The command's stdout, decoded and limited in size. Control characters are not escaped."""
        return bounded_text(self.stdout)

    @property
    def error_text(self) -> str:
        """The command's stderr, decoded and limited in size. Control characters are not escaped."""
        return bounded_text(self.stderr)

    def expect(self, *codes: int) -> CommandResult:
        """Return this result if the exit code is in `codes` (default: 0). Otherwise raise CommandError."""
        if self.exit_code in (codes or (0,)):
            return self
        output = "" if self.secret else self.error_text or self.text
        raise CommandError(node=self.node, command=self.command, returncode=self.exit_code, output=redact(output))


class LineSession(Protocol):
    """A running command with line-based input and output."""

    async def write_line(self, line: str) -> None:
        """Write a line to the command. If the command has exited, the next `read_line` raises the error."""

    async def read_line(self) -> str:
        """Return the next line of output, limited in length.

        Raises NodeUnreachableError if the connection is lost, and CommandError if the command has exited.
        """


class Shell(Protocol):
    """Runs commands on a node, over ssh or locally. Safe for concurrent use by several tasks."""

    @property
    def node(self) -> str:
        """The node's name."""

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
        """Run an sh command line and wait for it. A nonzero exit code does not raise; use `.expect()` for that.

        - `stdin` is the command's input. None means no input.
        - `privileged` runs the command as root, through sudo if the user is not root.
        - `timeout` is the number of seconds allowed for the entire command.
        - `limit` is the number of bytes kept from each of stdout and stderr.
        - `purpose` determines what the activity log shows. With Purpose.SECRET, the input and output never appear in a
          report, log or exception.
        - `reuse_shell` lets a privileged command run in the root shell of an earlier command, which saves an ssh
          session and a sudo call. Use it only if the command leaves no background process, whose output would be mixed
          into the next command's output.

        Raises CommandTimeoutError, NodeUnreachableError (connection lost) or AuthenticationError (sudo).
        """

    def stream(
        self, command: str, *, privileged: bool = False, timeout: float | None = None
    ) -> AbstractAsyncContextManager[AsyncIterator[str]]:
        """Run a command and yield its combined stdout and stderr as lines of limited length, as they arrive.

        Leaving the context kills the command. The iterator ends when the command exits. It raises CommandError for a
        nonzero exit code, and the errors of `run`. `timeout` is in seconds and applies to the entire command; None
        means no timeout.
        """

    def session(self, command: str, *, privileged: bool = False) -> AbstractAsyncContextManager[LineSession]:
        """Run a command whose stdin stays open. The command does not appear in the activity log.

        Leaving the context closes stdin, waits briefly, and kills the command if it is still running. A lost connection
        also closes stdin, once sshd detects it. Raises the errors of `run`.
        """

    async def put(self, path: str, data: bytes, *, mode: int = 0o644, owner: str = "root", group: str = "root") -> None:
        """Write a file atomically as root (temporary file, fsync, rename). The content never appears on a command line.

        Raises the errors of `run`, and CommandError if the file could not be written.
        """
