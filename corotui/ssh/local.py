"""The shell for a node that is the local machine."""

import asyncio
import getpass
import os
import signal
from asyncio.subprocess import SubprocessStreamProtocol

from corotui.cluster.events import EventSink, ignore_event
from corotui.cluster.model import Node
from corotui.errors import NodeUnreachableError
from corotui.ssh.commands import CHUNK, CommandShell, Process
from corotui.ssh.prompts import CachedPrompts, NonInteractive


def has_own_host_name(node: Node) -> bool:
    """True if the node's host is this machine's host name. `localhost` may be the end of a tunnel."""
    name = os.uname().nodename.lower()
    return node.host.lower() in (name, name.partition(".")[0]) and node.host.lower() != "localhost"


class LocalShell(CommandShell):
    """A Shell on the local machine. Privileged commands use sudo unless this process runs as root."""

    def __init__(
        self,
        node: Node,
        *,
        report: EventSink = ignore_event,
        prompts: CachedPrompts | None = None,
        uses_sudo: bool = True,
    ) -> None:
        """Initialize the shell. `prompts` is the password cache that it shares with other shells.

        If `prompts` is not given, the operator is never prompted. Without `uses_sudo`, privileged commands run as
        the current user.
        """
        root = os.geteuid() == 0
        user = "root" if root else getpass.getuser()
        cached = prompts or CachedPrompts(NonInteractive())
        super().__init__(node.name, user, sudo=uses_sudo and not root, prompts=cached, report=report)

    async def _spawn(self, line: str) -> Process:
        # Never inherit stdin, or a command that reads it would take key presses from the console.
        pipe = asyncio.subprocess.PIPE
        try:
            transport, protocol = await asyncio.get_running_loop().subprocess_exec(
                _Protocol,
                *("/bin/sh", "-c", line),
                stdin=pipe,
                stdout=pipe,
                stderr=pipe,
                start_new_session=True,
            )
        except OSError as error:
            what = f"cannot start a process on this machine: {error.strerror or error}"
            raise NodeUnreachableError(what, node=self.node, stage="run") from None
        return _LocalProcess(transport, protocol)


class _Protocol(SubprocessStreamProtocol):
    """Signals when the process exits. asyncio's own wait also waits for its streams, which may close much later."""

    def __init__(self) -> None:
        super().__init__(CHUNK, asyncio.get_running_loop())
        self.exited = asyncio.Event()
        """Set when the process has exited."""

    def process_exited(self) -> None:
        super().process_exited()
        self.exited.set()


class _LocalProcess(Process):
    """A local Process that runs in its own session."""

    def __init__(self, transport: asyncio.SubprocessTransport, protocol: _Protocol) -> None:
        self._transport = transport
        self._exited = protocol.exited
        super().__init__(protocol.stdin, protocol.stdout, protocol.stderr)

    async def wait(self) -> int | None:
        await self._exited.wait()
        code = self._transport.get_returncode()
        return code if code is not None and code >= 0 else None

    def close(self) -> None:
        self.stdin.close()
        if self._transport.get_returncode() is None:
            try:
                os.killpg(self._transport.get_pid(), signal.SIGKILL)
            except ProcessLookupError, PermissionError:
                pass  # already exited, or owned by root and already killed by `CommandShell` through sudo
        self._transport.close()  # otherwise pipes inherited by a daemon would stay open
