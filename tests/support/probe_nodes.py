"""Probe nodes that run as local processes with a restricted set of programs."""

import shutil
import socket
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from ipaddress import ip_address
from pathlib import Path

from corotui.cluster.model import Node
from corotui.setup.network.model import Endpoint
from corotui.setup.network.probing.observations import Observations, PairObservation, ProbePath
from corotui.ssh.commands import CommandSession
from corotui.ssh.local import LocalShell


class NodeWithTools(LocalShell):
    """A node whose PATH contains only sh and the given programs."""

    def __init__(self, folder: Path, *programs: str, before: str = "true") -> None:
        """Create `folder`, whose name becomes the node name. Every session runs the command `before` first."""
        super().__init__(Node(folder.name, "localhost"), uses_sudo=False)
        folder.mkdir()
        for program in dict.fromkeys(("sh", *programs)):
            found = sys.executable if program == "python3" else shutil.which(program)
            assert found, program
            (folder / program).symlink_to(Path(found).resolve())
        self._before = f"{before}; PATH={folder}; export PATH"
        self.commands: list[str] = []
        """The commands that sessions have run."""

    @asynccontextmanager
    async def session(self, command: str, *, privileged: bool = False) -> AsyncIterator[CommandSession]:
        self.commands.append(command)
        async with super().session(f"{self._before}; {command}", privileged=privileged) as session:
            yield session


def free_port() -> int:
    """Return an unused local UDP port."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
        sock.bind(("127.0.0.1", 0))
        port = sock.getsockname()[1]
    assert isinstance(port, int)
    return port


def loopback_path(*addresses: str, link: int = 0, port: int | None = None, mtu: int = 1500) -> ProbePath:
    """Return a path between node1, node2, … at these addresses."""
    number = free_port() if port is None else port
    ends = tuple(Endpoint(f"node{n}", "lo", ip_address(text), mtu) for n, text in enumerate(addresses, 1))
    return ProbePath(link, number, number, ends)


def pairs_of(observed: Observations) -> dict[tuple[str, str, int], PairObservation]:
    """Index the pairs by sender, receiver and link."""
    return {(pair.sender, pair.receiver, pair.link): pair for pair in observed.pairs}
