"""The remote shell, tested against a real sshd."""

import asyncio
import os
import secrets
import signal
from pathlib import Path

import pytest

from corotui.cluster.events import CommandEnded, Event
from corotui.errors import NodeUnreachableError
from corotui.ssh.shell import Shell
from tests.support.ssh.connection_factory import ConnectionFactory
from tests.support.ssh.processes import running, wait_until_gone, wait_until_running
from tests.support.ssh.shell_contract import Commands
from tests.support.ssh.sshd import Sshd
from tests.support.ssh.sshd import running as running_sshd

pytestmark = pytest.mark.slow


@pytest.fixture
def events(factory: ConnectionFactory) -> list[Event]:
    return factory.events


class TestRemote(Commands):
    """The Shell contract over ssh."""


def kill_sessions(sshd: Sshd) -> None:
    """Kill all sessions of the sshd, as a power failure would, but keep the listener."""
    assert sshd.log
    children = Path(f"/proc/{sshd.pid}/task/{sshd.pid}/children").read_text().split()
    for child in children:
        os.kill(int(child), signal.SIGKILL)


@pytest.fixture
async def own_sshd(factory: ConnectionFactory, tmp_path: Path) -> Sshd:
    server = Sshd(tmp_path / "own")
    factory.know(server.known())
    return server


async def test_lost_connection_is_reported_and_can_be_reopened(factory: ConnectionFactory, own_sshd: Sshd) -> None:
    with running_sshd(own_sshd):
        connections = factory.connections(own_sshd.node())
        shell = await connections.shell("a")
        word = f"71{secrets.randbelow(10**6):06}"

        async def follow() -> None:
            async with shell.stream(f"echo up; sleep {word}") as lines:
                async for _ in lines:
                    kill_sessions(own_sshd)

        with pytest.raises(NodeUnreachableError) as caught:
            await follow()
        for process in running(f"sleep\0{word}"):
            os.kill(process, signal.SIGKILL)
        error = caught.value
        assert (error.node, error.stage, error.exit_code) == ("a", "run", 3)
        assert "connection was lost" in error.what
        assert "may or may not" in error.changed
        assert "power and network" in error.next_step
        ended = [event for event in factory.events if isinstance(event, CommandEnded)][-1]
        assert ended.exit_code is None
        assert "lost" in ended.error
        assert factory.states()[-1] == "lost"
        with pytest.raises(NodeUnreachableError, match=r"not connected.*power and network"):
            await shell.run("true")
        assert await connections.shell("a") is shell
        assert (await shell.run("echo again")).text == "again\n"


async def test_lost_connection_fails_a_running_command(factory: ConnectionFactory, own_sshd: Sshd) -> None:
    with running_sshd(own_sshd):
        shell = await factory.shell(own_sshd.node())
        word = f"72{secrets.randbelow(10**6):06}"
        task = asyncio.create_task(shell.run(f"sleep {word}", timeout=20))
        await wait_until_running(f"sleep\0{word}")
        kill_sessions(own_sshd)
        with pytest.raises(NodeUnreachableError, match="connection was lost"):
            await task
        # Otherwise the command would run until its timeout on the node, in 30 s.
        for process in running(f"sleep\0{word}"):
            os.kill(process, signal.SIGKILL)


async def test_output_of_shell_startup_files_is_ignored(factory: ConnectionFactory, own_sshd: Sshd) -> None:
    """A greeting in .bashrc breaks scp and rsync, but must not break corotui."""
    own_sshd.extra = (
        'SetEnv BASH_ENV=/dev/null\nForceCommand echo Welcome; echo Careful >&2; eval "$SSH_ORIGINAL_COMMAND"\n'
    )
    with running_sshd(own_sshd):
        shell = await factory.shell(own_sshd.node())
        result = await shell.run("echo out; echo err >&2")
        assert (result.stdout, result.stderr) == (b"out\n", b"err\n")
        async with shell.stream("echo line") as lines:
            assert [line async for line in lines] == ["line"]


@pytest.mark.parametrize(("allowed", "sessions"), [(2, 6), (10, 30)])
async def test_commands_wait_for_a_free_session_if_sshd_session_limit_is_reached(
    factory: ConnectionFactory, own_sshd: Sshd, allowed: int, sessions: int
) -> None:
    own_sshd.extra = f"MaxSessions {allowed}\n"
    with running_sshd(own_sshd):
        shell = await factory.shell(own_sshd.node())
        results = await asyncio.gather(*(shell.run("sleep 0.2") for _ in range(sessions)))
        assert all(result.ok for result in results)


async def test_login_shell_that_runs_no_command_is_reported(factory: ConnectionFactory, own_sshd: Sshd) -> None:
    own_sshd.extra = "ForceCommand echo This account is not available. >&2; exit 1\n"
    with running_sshd(own_sshd):
        shell = await factory.shell(own_sshd.node())
        with pytest.raises(NodeUnreachableError, match="This account is not available") as caught:
            await shell.run("true")
        assert caught.value.stage == "run"


async def test_close_interrupts_commands_without_reporting_a_lost_connection(
    factory: ConnectionFactory, own_sshd: Sshd
) -> None:
    with running_sshd(own_sshd):
        connections = factory.connections(own_sshd.node())
        shell = await connections.shell("a")

        async def follow() -> None:
            async with shell.stream("echo up; while echo more; do sleep 0.1; done") as lines:
                async for _ in lines:
                    await connections.close()

        with pytest.raises(NodeUnreachableError):
            await follow()
        assert "lost" not in factory.states()


async def test_command_cancelled_while_starting_leaks_no_session_and_does_not_run(shell: Shell, tmp_path: Path) -> None:
    """sshd allows ten sessions. Each round cancels slightly later, first before and then after the command is sent."""
    for turns in range(2, 18):
        task = asyncio.create_task(shell.run(f"sleep 0.3; touch {tmp_path}/ran"))
        for _ in range(turns):
            await asyncio.sleep(0)
        task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await task
        assert (await shell.run("true")).exit_code == 0
    await shell.run("sleep 0.5")
    assert not (tmp_path / "ran").exists()


async def test_killing_a_command_continues_in_background_if_it_takes_too_long(
    shell: Shell, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("corotui.ssh.commands._KILL_WAIT", 0.001)
    word = f"72{secrets.randbelow(10**6):06}"
    async with shell.stream(f"sleep {word}"):
        await wait_until_running(f"sleep\0{word}")
    async with asyncio.timeout(30):
        await wait_until_gone(f"sleep\0{word}")
