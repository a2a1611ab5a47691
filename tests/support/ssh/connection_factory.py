"""Connections to a test's sshd, with nothing of this machine's own ssh configuration."""

from __future__ import annotations

import asyncio
from pathlib import Path

from corotui.cluster.events import Event, NodeState
from corotui.cluster.model import Cluster, Node
from corotui.ssh.connections import Connections
from corotui.ssh.prompts import NonInteractive, Prompter
from corotui.ssh.shell import Shell


class ConnectionFactory:
    """Makes connections, keeps their events, and closes them when the test ends."""

    def __init__(self, folder: Path) -> None:
        self.known_hosts = folder / "state" / "known_hosts"
        self.config = folder / "config"  # what a test writes in place of the operator's file
        self.user_known_hosts = folder / "user_known_hosts"
        self.events: list[Event] = []
        self.opened: list[Connections] = []
        self.known_hosts.parent.mkdir()
        self._main = self.known_hosts.parent / "ssh_config"
        self._main.write_text(
            f"Include {self.config}\nMatch all\n  UserKnownHostsFile {self.user_known_hosts}\n"
            "  GlobalKnownHostsFile /dev/null\n"
        )

    def know(self, *lines: str) -> None:
        self.known_hosts.write_text("".join(lines))

    def states(self, node: str = "") -> list[str]:
        """The states that were reported so far, of one node or of all."""
        return [event.state for event in self.events if isinstance(event, NodeState) and node in ("", event.node)]

    def connections(self, *nodes: Node, ask: Prompter | None = None) -> Connections:
        connections = Connections(
            Cluster("db", nodes),
            known_hosts=self.known_hosts,
            prompter=ask or NonInteractive(),
            report=self.events.append,
            ssh_config=str(self._main),
        )
        self.opened.append(connections)
        return connections

    async def shell(self, node: Node, ask: Prompter | None = None) -> Shell:
        return await self.connections(node, ask=ask).shell(node.name)

    async def assert_connects(self, node: Node, ask: Prompter | None = None) -> None:
        """Fails where the node cannot be logged in to, or runs no command."""
        shell = await self.shell(node, ask)
        assert (await shell.run("true")).ok

    async def ssh(self, host: str) -> int:
        """The exit code of the real ssh, which asks nothing, for a command on a host."""
        process = await asyncio.create_subprocess_exec(
            *("ssh", "-F", str(self._main), "-o", "BatchMode=yes", host, "true"),
            stdin=asyncio.subprocess.DEVNULL,
            stderr=asyncio.subprocess.DEVNULL,
        )
        return await process.wait()
