"""Contract tests that every Shell must pass. They run against both sshd and the local shell."""

import asyncio
import os
import secrets
import stat
import time
from collections.abc import AsyncIterator
from contextlib import AbstractAsyncContextManager
from pathlib import Path

import pytest

from corotui.cluster.commands import command
from corotui.cluster.events import CommandEnded, CommandOutput, CommandStarted, Event, Purpose
from corotui.errors import CommandError, CommandTimeoutError, OutputLimitError
from corotui.ssh.remote_script import new_sentinel
from corotui.ssh.shell import Shell
from tests.support.ssh.processes import wait_until_gone, wait_until_running


async def read(stream: AbstractAsyncContextManager[AsyncIterator[str]]) -> list[str]:
    async with stream as lines:
        return [line async for line in lines]


def files(folder: Path) -> dict[str, bytes]:
    """Return the content of the files in a directory by name."""
    return {path.name: path.read_bytes() for path in folder.iterdir() if path.is_file()}


class Commands:
    """A subclass provides the `shell` and `events` fixtures."""

    async def test_run_passes_stdin_and_returns_output_and_exit_code(self, shell: Shell) -> None:
        result = await shell.run("echo out; echo err >&2; cat; exit 3", stdin=b"in\0put")
        assert (result.stdout, result.stderr, result.exit_code) == (b"out\nin\0put", b"err\n", 3)
        assert not result.ok
        assert not result.truncated

    async def test_nonzero_exit_code_raises_only_from_expect(self, shell: Shell) -> None:
        result = await shell.run("echo gone wrong >&2; exit 3")
        assert result.expect(0, 3) is result
        with pytest.raises(CommandError, match="gone wrong") as caught:
            result.expect()
        assert caught.value.returncode == 3

    async def test_killed_command_has_no_normal_exit_code(self, shell: Shell) -> None:
        result = await shell.run("kill -KILL $$")
        assert result.exit_code in (None, 137)  # 137: if coreutils' timeout is its parent

    async def test_stdin_is_closed_if_there_is_no_input(self, shell: Shell) -> None:
        assert (await shell.run("cat; echo end")).text == "end\n"

    async def test_unread_input_does_not_cause_an_error(self, shell: Shell) -> None:
        assert (await shell.run("exit 0", stdin=b"x" * 5_000_000)).ok

    async def test_large_input_arrives_completely(self, shell: Shell) -> None:
        data = secrets.token_bytes(3_000_000)
        result = await shell.run("cksum; true", stdin=data)
        assert result.text.split()[1] == str(len(data))

    async def test_quoted_arguments_are_not_expanded_twice(self, shell: Shell) -> None:
        assert (await shell.run("""printf '%s|' "a  b" '$HOME' \\\\ "'" 'é'""")).text == "a  b|$HOME|\\|'|é|"

    async def test_locale_is_c_and_path_includes_sbin(self, shell: Shell) -> None:
        result = await shell.run("echo $LC_ALL; echo $PATH")
        language, path = result.text.splitlines()
        assert language == "C"
        assert "/usr/sbin" in path.split(":")

    @pytest.mark.parametrize("stream", [1, 2])
    async def test_endless_output_is_terminated_before_the_timeout(self, shell: Shell, stream: int) -> None:
        word = secrets.token_hex(8)
        start = time.monotonic()
        cpu = time.process_time()
        with pytest.raises(OutputLimitError, match=r"16\.0 MiB") as caught:
            await shell.run(f"echo first; yes {word} >&{stream}", timeout=60, limit=1000)
        await wait_until_gone(word)
        assert caught.value.stdout.startswith(b"first\n")
        assert len(caught.value.stdout) <= 1000
        assert time.monotonic() - start < 30
        assert time.process_time() - cpu < 10

    async def test_timeout_error_contains_the_output_so_far(self, shell: Shell) -> None:
        with pytest.raises(CommandTimeoutError) as caught:
            await shell.run("echo first; while :; do echo x; sleep 0.1; done", timeout=1)
        assert caught.value.stdout.startswith(b"first\nx\n")

    async def test_timeout_error_omits_secret_output(self, shell: Shell) -> None:
        with pytest.raises(CommandTimeoutError) as caught:
            await shell.run("cat; sleep 60", stdin=b"sesame", timeout=0.5, purpose=Purpose.SECRET)
        assert caught.value.stdout == b""

    @pytest.mark.parametrize("line", ["yes WORD", "yes WORD | tr -d '\\n'"])
    async def test_endless_stream_is_terminated(self, shell: Shell, monkeypatch: pytest.MonkeyPatch, line: str) -> None:
        monkeypatch.setattr("corotui.ssh.commands.MAX_OUTPUT", 1 << 20)
        word = secrets.token_hex(8)
        with pytest.raises(OutputLimitError):
            await read(shell.stream(line.replace("WORD", word)))
        await wait_until_gone(word)

    async def test_output_beyond_the_limit_is_dropped(self, shell: Shell) -> None:
        result = await shell.run("head -c 3000000 /dev/zero; echo end >&2", limit=1000)
        assert (len(result.stdout), result.stderr, result.truncated) == (1000, b"end\n", True)

    async def test_output_of_exactly_the_limit_is_not_truncated(self, shell: Shell) -> None:
        assert not (await shell.run("head -c 1000 /dev/zero", limit=1000)).truncated

    async def test_timeout_kills_the_command_and_its_children(self, shell: Shell) -> None:
        word = f"sleep 61{secrets.randbelow(10**6):06}"
        with pytest.raises(CommandTimeoutError):
            await shell.run(f"{word} & {word} & wait", timeout=0.5, privileged=True)
        await wait_until_gone(word.replace(" ", "\0"))

    async def test_cancelled_command_is_killed(self, shell: Shell) -> None:
        word = f"62{secrets.randbelow(10**6):06}"
        task = asyncio.create_task(shell.run(f"sleep {word}"))
        await wait_until_running(f"sleep\0{word}")
        task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await task
        await wait_until_gone(f"sleep\0{word}")

    async def test_daemon_holding_stdout_open_does_not_block_run(self, shell: Shell) -> None:
        word = f"63{secrets.randbelow(10**6):06}"
        result = await shell.run(f"sleep {word} & echo started $!")
        started, pid = result.text.split()
        assert started == "started"
        await shell.run(f"kill {int(pid)}")

    async def test_concurrent_commands_get_their_own_output(self, shell: Shell) -> None:
        results = await asyncio.gather(*(shell.run(f"sleep 0.05; echo {number}") for number in range(20)))
        assert [result.text for result in results] == [f"{number}\n" for number in range(20)]

    async def test_events_contain_the_command_but_no_secret_input(self, shell: Shell, events: list[Event]) -> None:
        events.clear()
        await shell.run("cat >&2; exit 7", stdin=b"sesame", purpose=Purpose.SECRET)
        started, ended = events
        assert isinstance(started, CommandStarted)
        assert isinstance(ended, CommandEnded)
        assert started.command == ended.command == "cat >&2; exit 7"
        assert (started.run, ended.exit_code) == (ended.run, 7)
        assert "sesame" not in repr(events)

    async def test_events_contain_the_purpose(self, shell: Shell, events: list[Event]) -> None:
        events.clear()
        await shell.run("true", purpose=Purpose.POLL)
        await shell.run("true")
        purposes = [event.purpose for event in events if isinstance(event, CommandStarted | CommandEnded)]
        assert purposes == [Purpose.POLL, Purpose.POLL, Purpose.WORK, Purpose.WORK]

    async def test_merge_key_ignores_sentinels(self, shell: Shell, events: list[Event]) -> None:
        events.clear()
        for word in (new_sentinel(), new_sentinel()):
            await shell.run(command("sh", "-s", word), stdin=f"echo {word}\n".encode())
        await shell.run(command("sh", "-s", new_sentinel()), stdin=b"echo other\n")
        keys = [event.merge_key for event in events if isinstance(event, CommandStarted)]
        assert keys[0] == keys[1] != keys[2]

    async def test_secret_output_is_not_in_exceptions_or_repr(self, shell: Shell) -> None:
        result = await shell.run("cat; cat >&2; exit 1", stdin=b"sesame", purpose=Purpose.SECRET)
        assert result.stdout == b"sesame"
        assert "sesame" not in repr(result)
        with pytest.raises(CommandError) as caught:
            result.expect()
        assert "sesame" not in str(caught.value) + caught.value.output

    async def test_end_event_reports_a_timeout(self, shell: Shell, events: list[Event]) -> None:
        events.clear()
        with pytest.raises(CommandTimeoutError):
            await shell.run("sleep 60", timeout=0.3)
        (ended,) = [event for event in events if isinstance(event, CommandEnded)]
        assert ended.exit_code is None
        assert "0.3 s" in ended.error

    async def test_stream_merges_stdout_and_stderr_in_order(self, shell: Shell, events: list[Event]) -> None:
        events.clear()
        async with shell.stream("for i in 1 2 3; do echo o$i; echo e$i >&2; done; printf last") as lines:
            output = [line async for line in lines]
        assert output == ["o1", "e1", "o2", "e2", "o3", "e3", "last"]
        assert [event.text for event in events if isinstance(event, CommandOutput)] == output
        assert isinstance(events[-1], CommandEnded)
        assert events[-1].exit_code == 0

    async def test_stream_lines_are_unescaped_and_truncated(self, shell: Shell) -> None:
        command = (
            r"printf '\033[31mred\033[0m\r\n'; head -c 100000 /dev/zero | tr '\0' x; echo; printf '\033]0;t\007end\n'"
        )
        async with shell.stream(command) as lines:
            red, long, end = [line async for line in lines]
        assert (red, end) == ("\x1b[31mred\x1b[0m", "\x1b]0;t\x07end")
        assert len(long) <= 2000

    async def test_failed_stream_raises_with_its_last_output(self, shell: Shell, events: list[Event]) -> None:
        events.clear()
        with pytest.raises(CommandError, match="no room") as caught:
            await read(shell.stream("echo work; echo no room >&2; exit 4"))
        assert caught.value.returncode == 4
        assert caught.value.output.endswith("no room")
        assert isinstance(events[-1], CommandEnded)
        assert events[-1].exit_code == 4

    async def test_leaving_a_stream_kills_the_command(self, shell: Shell, events: list[Event]) -> None:
        word = f"64{secrets.randbelow(10**6):06}"
        async with shell.stream(f"echo first; sleep {word} & sleep {word}", privileged=True) as lines:
            assert await anext(aiter(lines)) == "first"
            await wait_until_running(f"sleep\0{word}")
        await wait_until_gone(f"sleep\0{word}")
        assert isinstance(events[-1], CommandEnded)
        assert events[-1].exit_code is None

    async def test_exception_in_a_stream_block_kills_the_command(self, shell: Shell) -> None:
        word = f"65{secrets.randbelow(10**6):06}"

        async def work() -> None:
            async with shell.stream(f"sleep {word}"):
                await wait_until_running(f"sleep\0{word}")
                raise KeyError

        with pytest.raises(KeyError):
            await work()
        await wait_until_gone(f"sleep\0{word}")

    async def test_stream_timeout_kills_the_command(self, shell: Shell) -> None:
        word = f"66{secrets.randbelow(10**6):06}"
        with pytest.raises(CommandTimeoutError):
            await read(shell.stream(f"sleep {word}", timeout=0.4))
        await wait_until_gone(f"sleep\0{word}")

    async def test_slow_reader_receives_all_lines(self, shell: Shell) -> None:
        async with shell.stream("seq 1 5000") as lines:
            output = [await anext(lines)]
            await asyncio.sleep(1.2)  # longer than the pause after which a finished command's stream is abandoned
            output += [line async for line in lines]
        assert output == [str(number) for number in range(1, 5001)]

    async def test_endless_stream_can_be_read_partially_and_stopped(self, shell: Shell) -> None:
        async with shell.stream(f"yes {(word := secrets.token_hex(8))}") as lines:
            for _ in range(3):
                assert await anext(lines) == word
        await wait_until_gone(word)

    async def test_put_writes_content_with_the_requested_mode(self, shell: Shell, tmp_path: Path) -> None:
        data = secrets.token_bytes(300_000)
        path = tmp_path / "a b'c"
        await shell.put(str(path), data, mode=0o400, owner=str(os.getuid()), group=str(os.getgid()))
        assert files(tmp_path) == {"a b'c": data}
        assert stat.S_IMODE(path.stat().st_mode) == 0o400

    async def test_put_writes_an_empty_file(self, shell: Shell, tmp_path: Path) -> None:
        await self._put(shell, tmp_path / "empty", b"")
        assert (tmp_path / "empty").read_bytes() == b""

    async def test_put_replaces_a_file_atomically(self, shell: Shell, tmp_path: Path) -> None:
        path = tmp_path / "file"
        path.write_bytes(b"old")
        before = path.stat().st_ino
        with path.open("rb") as reader:
            await self._put(shell, path, b"new")
            assert reader.read() == b"old"
        assert path.read_bytes() == b"new"
        assert path.stat().st_ino != before

    async def test_put_keeps_a_symlink_and_replaces_its_target(self, shell: Shell, tmp_path: Path) -> None:
        (tmp_path / "real").write_bytes(b"old")
        (tmp_path / "link").symlink_to("real")
        await self._put(shell, tmp_path / "link", b"new")
        assert (tmp_path / "link").is_symlink()
        assert (tmp_path / "real").read_bytes() == b"new"

    async def test_put_event_omits_the_content(self, shell: Shell, events: list[Event], tmp_path: Path) -> None:
        events.clear()
        await self._put(shell, tmp_path / "authkey", b"sesame")
        assert "sesame" not in repr(events)
        assert isinstance(events[0], CommandStarted)
        assert events[0].command.startswith(f"write {tmp_path}/authkey (6 bytes, 0644 ")

    @pytest.mark.parametrize(
        ("where", "owner", "word"),
        [("none/file", "", "No such file"), ("", "", "is a directory"), ("file", "no-such-user", "invalid user")],
    )
    async def test_failed_put_keeps_the_old_file_and_leaves_no_temporary_file(
        self, shell: Shell, tmp_path: Path, where: str, owner: str, word: str
    ) -> None:
        (tmp_path / "file").write_bytes(b"old")
        with pytest.raises(CommandError, match=word):
            await self._put(shell, tmp_path / where, b"new", owner=owner)
        assert files(tmp_path) == {"file": b"old"}

    async def _put(self, shell: Shell, path: Path, data: bytes, *, owner: str = "") -> None:
        await shell.put(str(path), data, owner=owner or str(os.getuid()), group=str(os.getgid()))
