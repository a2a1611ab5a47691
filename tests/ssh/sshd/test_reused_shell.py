"""Commands that share one shell on a node, tested against a real sshd."""

import asyncio
import os
import secrets
import signal
from pathlib import Path
from typing import Any

import pytest

from corotui.errors import CommandTimeoutError, NodeUnreachableError, OutputLimitError
from corotui.ssh.batch import QueryBatch
from corotui.ssh.shell import CommandResult, Shell
from tests.support.ssh.connection_factory import ConnectionFactory
from tests.support.ssh.processes import running, wait_until_gone, wait_until_running
from tests.support.ssh.sshd import Sshd
from tests.support.ssh.sshd import running as running_sshd

pytestmark = pytest.mark.slow

# The parent is `timeout`, and its parent is the shell.
SHELL_PID = "set -- $(cat /proc/$PPID/stat); echo $4"


@pytest.fixture(autouse=True)
def _long_idle_time(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("corotui.ssh.remote.IDLE_SECONDS", 600.0)


async def run(shell: Shell, line: str, **options: Any) -> CommandResult:
    return await shell.run(line, privileged=True, reuse_shell=True, **options)


async def shell_pid(shell: Shell) -> int:
    return int((await run(shell, SHELL_PID)).text)


async def wait_for_exit(pid: int) -> None:
    async with asyncio.timeout(30):
        while Path(f"/proc/{pid}").exists():  # noqa: ASYNC110, ASYNC240 - not a child of this process
            await asyncio.sleep(0.05)


async def test_commands_share_one_shell_but_no_state(shell: Shell) -> None:
    pid = await shell_pid(shell)
    first = await run(shell, "export LEFT=over; cd /proc; printf out; cat >&2; exit 3", stdin=b"it's $HOME %s \\n\n\n")
    second = await run(shell, 'printf %s "$LEFT"; [ "$PWD" != /proc ]')
    assert (first.stdout, first.stderr, first.exit_code) == (b"out", b"it's $HOME %s \\n\n\n", 3)
    assert (second.stdout, second.stderr, second.exit_code) == (b"", b"", 0)
    assert await shell_pid(shell) == pid


async def test_input_that_a_command_does_not_read_is_never_executed_by_the_shell(shell: Shell, tmp_path: Path) -> None:
    assert (await run(shell, "true", stdin=f"'\ntouch {tmp_path}/ran\n".encode() * 100)).ok
    assert (await run(shell, "cat; echo end")).text == "end\n"
    assert not (tmp_path / "ran").exists()


@pytest.mark.parametrize("data", [b"a\0b", "é".encode(), b"x" * 300_000], ids=["NUL", "UTF-8", "large"])
async def test_reused_shell_passes_input_unchanged_even_if_it_does_not_fit_on_one_line(
    shell: Shell, data: bytes
) -> None:
    assert (await run(shell, "cat", stdin=data)).stdout == data


async def test_concurrent_commands_get_their_own_output(shell: Shell) -> None:
    results = await asyncio.gather(*(run(shell, f"sleep 0.05; echo {number}") for number in range(20)))
    assert [result.text for result in results] == [f"{number}\n" for number in range(20)]


async def test_command_input_does_not_appear_in_process_list(shell: Shell) -> None:
    secret = secrets.token_hex(8)
    seconds = f"81{secrets.randbelow(10**6):06}"
    task = asyncio.create_task(run(shell, f"sleep {seconds}", stdin=secret.encode()))
    await wait_until_running(f"sleep\0{seconds}")
    assert not running(secret)
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task
    await wait_until_gone(f"sleep\0{seconds}")


async def test_timeout_kills_command_and_replaces_shell(shell: Shell) -> None:
    pid = await shell_pid(shell)
    seconds = f"82{secrets.randbelow(10**6):06}"
    with pytest.raises(CommandTimeoutError):
        await run(shell, f"sleep {seconds} & sleep {seconds}", timeout=0.5)
    await wait_until_gone(f"sleep\0{seconds}")
    assert await shell_pid(shell) != pid


async def test_excessive_output_is_stopped_and_does_not_reach_next_command(shell: Shell) -> None:
    with pytest.raises(OutputLimitError):
        await run(shell, "yes", timeout=120)
    assert (await run(shell, "echo next")).text == "next\n"


async def test_idle_shell_is_closed(shell: Shell, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("corotui.ssh.remote.IDLE_SECONDS", 0.1)
    await wait_for_exit(await shell_pid(shell))
    assert (await run(shell, "true")).ok


async def test_killed_idle_shell_is_replaced(shell: Shell) -> None:
    pid = await shell_pid(shell)
    os.kill(pid, signal.SIGKILL)
    await wait_for_exit(pid)
    await shell.run("true")  # sshd has reported the exit by now
    assert await shell_pid(shell) != pid


async def test_frozen_shell_is_reported_as_unreachable(shell: Shell, monkeypatch: pytest.MonkeyPatch) -> None:
    pid = await shell_pid(shell)
    monkeypatch.setattr("corotui.ssh.commands.START_TIMEOUT", 0.2)
    os.kill(pid, signal.SIGSTOP)
    try:
        with pytest.raises(NodeUnreachableError) as caught:
            await run(shell, "true")
    finally:
        os.kill(pid, signal.SIGKILL)
    assert caught.value.stage == "run"


async def test_closed_connection_raises_in_running_command(factory: ConnectionFactory, sshd: Sshd) -> None:
    factory.know(sshd.known())
    connections = factory.connections(sshd.node())
    seconds = f"3.{secrets.randbelow(10**9):09}"
    task = asyncio.create_task(run(await connections.shell("a"), f"sleep {seconds}"))
    await wait_until_running(f"sleep\0{seconds}")
    await connections.close()
    with pytest.raises(NodeUnreachableError):
        await task


async def test_idle_shell_frees_its_session_if_sshd_allows_only_one(factory: ConnectionFactory, tmp_path: Path) -> None:
    server = Sshd(tmp_path / "own", "MaxSessions 1\n")
    factory.know(server.known())
    with running_sshd(server):
        shell = await factory.shell(server.node())
        assert (await run(shell, "true")).ok
        assert (await shell.run("true")).ok


async def test_batch_shares_one_shell_and_keeps_the_outputs_apart(shell: Shell) -> None:
    sizes = (0, 1, 300_000, 5, 70_000, *range(7))
    async with QueryBatch() as batch:
        lines = [f"head -c {size} /dev/zero; {SHELL_PID} >&2; exit {code}" for code, size in enumerate(sizes)]
        results = await asyncio.gather(*(batch.start(run(shell, line)) for line in lines))
    assert [(result.exit_code, len(result.stdout)) for result in results] == list(enumerate(sizes))
    assert {int(result.stderr) for result in results} == {await shell_pid(shell)}


async def test_queries_behind_a_hung_one_are_answered(shell: Shell) -> None:
    async with QueryBatch() as batch:
        hung = batch.start(run(shell, "sleep 60", timeout=1))
        later = [batch.start(run(shell, f"echo {word}")) for word in "ab"]
        assert [(await query).text for query in later] == ["a\n", "b\n"]
        with pytest.raises(CommandTimeoutError):
            await hung


@pytest.mark.parametrize("cancelled", range(3))
async def test_cancelled_query_does_not_disturb_its_batch(shell: Shell, cancelled: int) -> None:
    await run(shell, "true")
    async with QueryBatch() as batch:
        queries = {number: batch.start(run(shell, f"sleep 0.3; echo {number}")) for number in range(3)}
        await asyncio.sleep(0.1)
        queries.pop(cancelled).cancel()
        assert [int((await query).text) for query in queries.values()] == list(queries)
    assert (await run(shell, "echo next")).text == "next\n"


async def test_lost_connection_ends_the_whole_batch(shell: Shell) -> None:
    await run(shell, "true")
    async with QueryBatch() as batch:
        queries = [batch.start(run(shell, "sleep 1")) for _ in range(3)]
        await asyncio.sleep(0.1)
        shell.connection.abort()
        errors = await asyncio.gather(*queries, return_exceptions=True)
    assert [type(error) for error in errors] == [NodeUnreachableError] * 3
