"""Connections to a test sshd, isolated from the local machine's ssh configuration."""

import asyncio
from pathlib import Path

from corotui.cluster.events import Event, NodeState
from corotui.cluster.model import Cluster, Node
from corotui.ssh.connections import Connections
from corotui.ssh.prompts import NonInteractive, Prompter
from corotui.ssh.shell import Shell


class ConnectionFactory:
    """Creates connections, records their events, and tracks them so that they can be closed after the test."""

    def __init__(self, folder: Path) -> None:
        self.known_hosts = folder / "state" / "known_hosts"
        self.config = folder / "config"  # tests write this file in place of ~/.ssh/config
        self.user_known_hosts = folder / "user_known_hosts"
        self.former_hosts: dict[str, tuple[str, ...]] = {}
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
        """Return the connection states reported so far, for one node or for all."""
        return [event.state for event in self.events if isinstance(event, NodeState) and node in ("", event.node)]

    def connections(self, *nodes: Node, ask: Prompter | None = None) -> Connections:
        connections = Connections(
            Cluster("db", nodes),
            known_hosts=self.known_hosts,
            prompter=ask or NonInteractive(),
            report=self.events.append,
            ssh_config=str(self._main),
            former_hosts=lambda name: self.former_hosts.get(name, ()),
        )
        self.opened.append(connections)
        return connections

    async def shell(self, node: Node, ask: Prompter | None = None) -> Shell:
        return await self.connections(node, ask=ask).shell(node.name)

    async def assert_connects(self, node: Node, ask: Prompter | None = None) -> None:
        """Fail unless corotui can log in to the node and run a command."""
        shell = await self.shell(node, ask)
        assert (await shell.run("true")).ok

    async def ssh(self, host: str) -> int:
        """Run a command on a host with the real ssh in batch mode, and return the exit code."""
        process = await asyncio.create_subprocess_exec(
            *("ssh", "-F", str(self._main), "-o", "BatchMode=yes", host, "true"),
            stdin=asyncio.subprocess.DEVNULL,
            stderr=asyncio.subprocess.DEVNULL,
        )
        return await process.wait()
