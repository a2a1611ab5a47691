"""The local shell."""

import asyncio
import gc
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

from corotui.cluster.events import Event
from corotui.cluster.model import Cluster, Node
from corotui.errors import NodeUnreachableError
from corotui.ssh.connections import Connections
from corotui.ssh.local import LocalShell
from corotui.ssh.prompts import NonInteractive
from corotui.ssh.shell import Shell
from tests.support.ssh.shell_contract import Commands


@pytest.fixture
def events() -> list[Event]:
    return []


@pytest.fixture
def shell(events: list[Event], monkeypatch: pytest.MonkeyPatch) -> Shell:
    monkeypatch.setattr("os.geteuid", lambda: 0)  # pretend to be root, so that sudo is not used
    return LocalShell(Node("here", "localhost", local=True), report=events.append)


class TestLocal(Commands):
    """The Shell contract on the local machine."""


async def test_command_does_not_inherit_stdin(shell: Shell) -> None:
    """Otherwise a command could consume key presses meant for the console."""
    result = await shell.run("readlink /proc/self/fd/0")
    assert result.text.startswith("pipe:")


async def test_command_that_ignores_its_input_logs_no_exception(shell: Shell, caplog: pytest.LogCaptureFixture) -> None:
    gc.collect()
    caplog.clear()
    assert (await shell.run("true", stdin=bytes(1 << 20))).ok
    await asyncio.sleep(0.05)
    gc.collect()
    assert caplog.records == []


def test_asyncssh_is_not_imported_before_the_first_connection() -> None:
    code = "import sys, corotui.ssh, corotui.ssh.local, corotui.ssh.connections; sys.exit('asyncssh' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", code], check=False).returncode == 0


@pytest.mark.parametrize(
    ("setting", "is_local"),
    [
        ("", True),
        ("HostName 192.0.2.1", False),
        ("Port 2222", False),
        ("User another", False),
        ("ProxyJump bastion", False),
        ("ProxyCommand false", False),
    ],
)
async def test_own_host_name_is_local_unless_ssh_leads_elsewhere(
    setting: str, is_local: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def log_in(*_: object) -> None:
        raise NodeUnreachableError("a login was tried", node="db1", stage="connect")

    monkeypatch.setattr("os.uname", lambda: SimpleNamespace(nodename="db1.example"))
    monkeypatch.setattr(Connections, "_connect", log_in)
    config = tmp_path / "config"
    config.write_text(f"Host db1\n{setting}\n")
    cluster = Cluster("db", (Node("db1", "db1"),))
    files = {"known_hosts": tmp_path / "known_hosts", "ssh_config": str(config)}
    async with Connections(cluster, prompter=NonInteractive(), **files) as connections:
        shells = await connections.open()
    assert isinstance(shells.ok.get("db1"), LocalShell) == is_local
