"""The shell of a node, over a real sshd."""

from __future__ import annotations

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
def events(reach: ConnectionFactory) -> list[Event]:
    return reach.events


class TestRemote(Commands):
    """All that a Shell must do."""


def cut(sshd: Sshd) -> None:
    """Ends all sessions of sshd at once, as a node that loses its power would; the listener stays."""
    assert sshd.log
    children = Path(f"/proc/{sshd.pid}/task/{sshd.pid}/children").read_text().split()
    for child in children:
        os.kill(int(child), signal.SIGKILL)


@pytest.fixture
async def own(reach: ConnectionFactory, tmp_path: Path) -> Sshd:
    server = Sshd(tmp_path / "own")
    reach.know(server.known())
    return server


async def test_a_lost_connection_is_reported_and_the_next_shell_is_a_new_one(
    reach: ConnectionFactory, own: Sshd
) -> None:
    with running_sshd(own):
        connections = reach.connections(own.node())
        shell = await connections.shell("a")
        word = f"71{secrets.randbelow(10**6):06}"

        async def follow() -> None:
            async with shell.stream(f"echo up; sleep {word}") as lines:
                async for _ in lines:
                    cut(own)

        with pytest.raises(NodeUnreachableError) as caught:
            await follow()
        for process in running(f"sleep\0{word}"):
            os.kill(process, signal.SIGKILL)
        error = caught.value
        assert (error.node, error.stage, error.exit_code) == ("a", "run", 3)
        assert "connection was lost" in error.what
        assert "not known" in error.changed
        assert "power and network" in error.next_step
        ended = [event for event in reach.events if isinstance(event, CommandEnded)][-1]
        assert ended.exit_code is None
        assert "lost" in ended.error
        assert reach.states()[-1] == "lost"
        with pytest.raises(NodeUnreachableError, match=r"no connection.*power and network"):
            await shell.run("true")
        assert await connections.shell("a") is shell
        assert (await shell.run("echo again")).text == "again\n"


async def test_a_command_in_a_connection_that_is_lost(reach: ConnectionFactory, own: Sshd) -> None:
    with running_sshd(own):
        shell = await reach.shell(own.node())
        word = f"72{secrets.randbelow(10**6):06}"
        task = asyncio.create_task(shell.run(f"sleep {word}", timeout=20))
        await wait_until_running(f"sleep\0{word}")
        cut(own)
        with pytest.raises(NodeUnreachableError, match="connection was lost"):
            await task
        # without us the node's own time limit would end it, in half a minute
        for process in running(f"sleep\0{word}"):
            os.kill(process, signal.SIGKILL)


async def test_what_start_up_files_print_is_no_output(reach: ConnectionFactory, own: Sshd) -> None:
    """A greeting in .bashrc breaks scp and rsync; not us."""
    own.extra = 'SetEnv BASH_ENV=/dev/null\nForceCommand echo Welcome; echo Careful >&2; eval "$SSH_ORIGINAL_COMMAND"\n'
    with running_sshd(own):
        shell = await reach.shell(own.node())
        result = await shell.run("echo out; echo err >&2")
        assert (result.stdout, result.stderr) == (b"out\n", b"err\n")
        async with shell.stream("echo line") as lines:
            assert [line async for line in lines] == ["line"]


@pytest.mark.parametrize(("allowed", "sessions"), [(2, 6), (10, 30)])
async def test_a_session_waits_until_the_node_has_room_for_it(
    reach: ConnectionFactory, own: Sshd, allowed: int, sessions: int
) -> None:
    own.extra = f"MaxSessions {allowed}\n"
    with running_sshd(own):
        shell = await reach.shell(own.node())
        results = await asyncio.gather(*(shell.run("sleep 0.2") for _ in range(sessions)))
        assert all(result.ok for result in results)


async def test_a_login_that_runs_nothing_is_reported(reach: ConnectionFactory, own: Sshd) -> None:
    own.extra = "ForceCommand echo This account is not available. >&2; exit 1\n"
    with running_sshd(own):
        shell = await reach.shell(own.node())
        with pytest.raises(
            NodeUnreachableError, match="ran no command, and said: This account is not available"
        ) as caught:
            await shell.run("true")
        assert caught.value.stage == "run"


async def test_closing_ends_what_runs_and_leaves_nothing(reach: ConnectionFactory, own: Sshd) -> None:
    with running_sshd(own):
        connections = reach.connections(own.node())
        shell = await connections.shell("a")

        async def follow() -> None:
            async with shell.stream("echo up; while echo more; do sleep 0.1; done") as lines:
                async for _ in lines:
                    await connections.close()

        with pytest.raises(NodeUnreachableError):
            await follow()
        assert "lost" not in reach.states()


async def test_a_start_that_is_given_up_leaves_no_session_and_runs_nothing(shell: Shell, tmp_path: Path) -> None:
    """sshd allows ten sessions. Each round gives up a little later: before and after the command was sent."""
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


async def test_a_slow_node_ends_the_command_all_the_same(shell: Shell, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("corotui.ssh.commands._KILL_WAIT", 0.001)
    word = f"72{secrets.randbelow(10**6):06}"
    async with shell.stream(f"sleep {word}"):
        await wait_until_running(f"sleep\0{word}")
    async with asyncio.timeout(30):
        await wait_until_gone(f"sleep\0{word}")
