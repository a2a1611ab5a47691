"""One sshd per test module, and connections that ignore the local machine's ssh configuration."""

import os
import subprocess
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import pytest

from corotui.ssh.shell import Shell
from tests.support.ssh.connection_factory import ConnectionFactory
from tests.support.ssh.sshd import Sshd, running


@pytest.fixture(autouse=True)
def isolated_ssh_home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("corotui.ssh.openssh.home_folder", lambda: str(tmp_path / "home"))
    (tmp_path / "home" / ".ssh").mkdir(parents=True)
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)


@pytest.fixture(scope="module")
def sshd(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Sshd]:
    with running(Sshd(tmp_path_factory.mktemp("sshd") / "one")) as server:
        yield server


@pytest.fixture
async def factory(tmp_path: Path) -> AsyncIterator[ConnectionFactory]:
    connection_factory = ConnectionFactory(tmp_path)
    try:
        yield connection_factory
    finally:
        for connections in connection_factory.opened:
            await connections.close()


@pytest.fixture
async def shell(factory: ConnectionFactory, sshd: Sshd) -> Shell:
    factory.know(sshd.known())
    return await factory.shell(sshd.node())


@pytest.fixture
def agent(tmp_path: Path) -> Iterator[Path]:
    """The socket of an ssh-agent without keys."""

    socket = Path(os.fspath(tmp_path)) / "agent"
    process = subprocess.Popen(["ssh-agent", "-D", "-a", str(socket)], stdout=subprocess.DEVNULL)
    try:
        # The socket file appears before the agent is listening.
        while subprocess.run(["ssh-add", "-l"], env={"SSH_AUTH_SOCK": str(socket)}, capture_output=True).returncode > 1:
            assert process.poll() is None
        yield socket
    finally:
        process.terminate()
        process.wait()
