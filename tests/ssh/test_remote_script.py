"""Remote scripts, their output sections, and the timeouts of their tools."""

import asyncio
import re
import sys
import time
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.cluster.gaps import FailureKind, ToolFailure
from corotui.cluster.model import Node
from corotui.errors import CommandTimeoutError, WorkError
from corotui.ssh import remote_script
from corotui.ssh.local import LocalShell
from corotui.ssh.remote_script import (
    FramedScript,
    OutputSection,
    RemoteScript,
    describe_limits,
    new_sentinel,
    split_sections,
    with_functions,
)
from tests.support.fake_shell import FakeShell, always, local_processes

NAMES = ("journal", "log", "cmap", "a.b-c")
MARKERS = st.builds(
    "{} {} {} {}".format,
    st.sampled_from(["corotui-0123456789abcdef", "", "MARK", "corotui-"]),
    st.sampled_from(["begin", "end", "hung"]),
    st.sampled_from(NAMES),
    st.sampled_from(["0", "", "999"]),
)
CONTENTS = st.lists(st.one_of(st.text(), MARKERS), max_size=8).map("\n".join)


def script(*sections: str, **limits: int) -> FramedScript:
    return FramedScript("\n".join(sections), "example", **limits)


@pytest.fixture
def shell() -> LocalShell:
    return LocalShell(Node("here", "localhost", local=True), uses_sudo=False)


async def test_sections_are_returned_separately() -> None:
    shell = FakeShell(local_processes())
    example = script(
        "section one printf '%s\\n' \"$2\"",
        "both() { echo out; echo err >&2; return 3; }",
        "section two both",
        "section three no-such-program",
        "section conf printf 'a\\r\\n\\377\\n'",
    )
    assert await example.run(shell, "a b") == {
        "one": OutputSection("a b", 0),
        "two": OutputSection("out", 3),
        "three": OutputSection("", 127),
        "conf": OutputSection("a\r\n\xff\n", 0),
    }
    (request,) = shell.requests
    assert request.privileged
    assert request.command == "sh -s example 'a b'"
    assert re.match(rb"unset mark; mark=corotui-[0-9a-f]{16}\n", request.stdin or b"")


async def test_script_output_without_sections_raises_error_that_includes_the_output() -> None:
    shell = FakeShell(always(b"This account \x1b[1mis disabled\n"))
    with pytest.raises(WorkError) as caught:
        await script("section one true").run(shell)
    assert caught.value.what.endswith(": This account \x1b[1mis disabled.")
    assert "login shell" in caught.value.next_step


async def test_script_name_is_the_first_argument() -> None:
    shell = FakeShell(local_processes())
    result = await RemoteScript('echo "$@"', name="prepare").run(shell, "x")
    assert result.text == "prepare x\n"
    assert shell.commands == ("sh -s prepare x",)


def test_script_includes_only_the_functions_that_it_needs() -> None:
    assert with_functions("echo 1\n") == "echo 1\n"
    text = with_functions('sum_of "$1"\n')
    assert all(f"\n{name}() {{" in text for name in ("sum_of", "print_sums", "limit"))
    assert "daemon_pids" not in text


async def test_timed_out_tool_is_reported_and_other_sections_are_kept(shell: LocalShell) -> None:
    started = time.monotonic()
    sections = await script(
        "section before echo fine",
        "section hung limit 1 sleep 100",
        "section piped eval 'limit 1 sleep 100 | cat'",
        "section after echo fine",
    ).run(shell)
    assert time.monotonic() - started < 8
    assert sections["before"] == sections["after"] == OutputSection("fine", 0)
    assert sections["hung"] == OutputSection(
        "", 124, ("sleep",), failures=(ToolFailure("sleep", FailureKind.TIMED_OUT, 124),)
    )
    assert (sections["piped"].timed_out, sections["piped"].is_complete) == (True, False)
    (timeout,), truncations = describe_limits(sections)
    assert timeout.startswith("sleep ")
    assert truncations == ()


async def test_corosync_tools_are_skipped_after_a_timeout(shell: LocalShell) -> None:
    lines = ("corosync_pids=1", "section one limit 1 sleep 9", "section two ask cat", "section three echo fine")
    assert [section.exit_code for section in (await script(*lines).run(shell)).values()] == [124, 125, 0]


async def test_sections_before_a_script_timeout_are_kept(shell: LocalShell) -> None:
    sections = await script("section one echo 1", "section two sleep 100", seconds=1).run(shell)
    assert sections["one"] == OutputSection("1", 0)
    assert (sections["two"].exit_code, sections["two"].hung_tools) == (None, ("`two`",))


@pytest.mark.parametrize("flood", ["yes", "head -c 5000 /dev/zero"])
async def test_sections_before_truncation_are_kept(shell: LocalShell, flood: str) -> None:
    sections = await script("section one echo 1", f"section flood {flood}", limit=3000).run(shell)
    assert sections["one"] == OutputSection("1", 0)
    assert 2000 < (sections["flood"].limit or 0) < 3000
    (truncation,) = describe_limits(sections)[1]
    assert "`flood`" in truncation
    assert "3 KiB" in truncation


async def test_script_that_is_killed_between_sections_raises_error(shell: LocalShell) -> None:
    with pytest.raises(WorkError):
        await script("section first true", "kill -9 $$", "section second true").run(shell)


async def test_timeout_error_reports_the_tool_that_timed_out() -> None:
    shell = FakeShell(local_processes())
    text = "set -e; echo before; echo given | limit 5 cat; output=$(limit 1 sleep 100); echo after"
    with pytest.raises(CommandTimeoutError, match=r"`sleep` .* 1 s") as raised:
        await RemoteScript(text).run(shell)
    assert raised.value.stdout == b"before\ngiven\n"
    assert (await RemoteScript("limit 5 sh -c 'exit 7'").run(shell)).exit_code == 7


async def test_time_limit_wrapper_runs_command_if_timeout_program_is_missing(tmp_path: Path) -> None:
    for name in ("sh", "grep", "cat"):
        (tmp_path / name).symlink_to(f"/usr/bin/{name}")
    shell = FakeShell(local_processes(environ={"PATH": str(tmp_path)}, inherit=False))
    assert await script("section one limit 5 sh -c 'echo 1; exit 3'").run(shell) == {
        "one": OutputSection("1", 3, failures=(ToolFailure("sh", FailureKind.FAILED, 3),))
    }


@given(st.binary(max_size=300), st.booleans(), st.booleans())
def test_split_sections_accepts_arbitrary_output(output: bytes, is_late: bool, is_cut: bool) -> None:
    word = new_sentinel()
    begun = f"{word} begin a\n".encode() + output
    for text in (
        output,
        begun,
        begun + f"\n{word} hung ".encode() + output,
        begun + f"\n{word} end ".encode() + output,
    ):
        describe_limits(split_sections(text, word, is_late=is_late, is_cut=is_cut))


@given(
    st.lists(st.tuples(st.sampled_from(NAMES), CONTENTS, st.integers(0, 255)), unique_by=lambda item: item[0]), CONTENTS
)
def test_output_cannot_forge_a_section(printed: list[tuple[str, str, int]], between: str) -> None:
    word = new_sentinel()
    text = f"{between}\n" + f"\n{between}\n".join(
        f"{word} begin {name}\n{content}\n{word} end {name} {code}" for name, content, code in printed
    )
    found = split_sections(f"{text}\n".encode("utf-8", "replace"), word)
    assert {name: section.exit_code for name, section in found.items()} == {name: code for name, _, code in printed}


WATCH = """
import os, sys, time
found, until = 0, time.monotonic() + float(sys.argv[1])
print("watching", flush=True)
while time.monotonic() < until:
    for pid in filter(str.isdigit, os.listdir("/proc")):
        for file in ("cmdline", "environ"):
            try:
                with open(f"/proc/{pid}/{file}", "rb") as opened:
                    if (sys.argv[2] + sys.argv[3]).encode() in opened.read():
                        found += 1
            except OSError:
                pass
print(found)
"""


@pytest.mark.parametrize("exported", [False, True])
async def test_no_process_has_the_sentinel_in_its_arguments_or_environment(
    monkeypatch: pytest.MonkeyPatch, exported: bool, shell: LocalShell
) -> None:
    if exported:
        monkeypatch.setenv("mark", "set by a profile")
    monkeypatch.setattr(remote_script, "new_sentinel", lambda: "corotui-feedfacecafebeef")
    # The sentinel is split in two, so that the watcher does not find it in its own arguments.
    watcher = await asyncio.create_subprocess_exec(
        *(sys.executable, "-c", WATCH, "1.2", "corotui-feedface", "cafebeef"),
        stdout=asyncio.subprocess.PIPE,
    )
    assert watcher.stdout
    assert await watcher.stdout.readline() == b"watching\n"
    example = script("section one sh -c 'sleep 0.3; cat /dev/null | sleep 0.3'")
    assert await example.run(shell) == {"one": OutputSection("", 0)}
    assert await watcher.stdout.read() == b"0\n"
    await watcher.wait()
