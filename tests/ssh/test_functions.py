"""The shared shell functions, including daemon detection and journal filtering."""

import subprocess
from dataclasses import replace
from pathlib import Path
from typing import TypedDict

import pytest

from corotui.errors import CommandTimeoutError
from corotui.ssh.file_scripts import COMMIT, NO_LOCK, ROLL_BACK, SUMS
from corotui.ssh.remote_script import WHILE_RUNNING, FramedScript, RemoteScript, with_functions
from tests.support.fake_proc import fake_proc, fake_process
from tests.support.fake_shell import FakeShell, Reply, Request, local_processes
from tests.support.isolation import isolated_path

SHELLS = [("sh",), ("bash", "--posix"), pytest.param(("busybox", "ash"), marks=pytest.mark.slow)]


class Process(TypedDict, total=False):
    program: str
    owner: int
    root: str
    command_line: bytes


@pytest.fixture
def proc(tmp_path: Path) -> Path:
    return fake_proc(tmp_path)


def pids(proc: Path, name: str = "corosync", *, shell: tuple[str, ...] = ("sh",)) -> list[str]:
    text = with_functions(f"daemon_pids {name}").replace("PROC=/proc", f"PROC={proc}")
    done = subprocess.run([*shell, "-c", text], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (0, "")
    return done.stdout.split()


@pytest.mark.parametrize("shell", SHELLS, ids=" ".join)
def test_daemons_are_found_by_their_name(proc: Path, shell: tuple[str, ...]) -> None:
    fake_process(proc, 10, "corosync")
    fake_process(proc, 11, "pacemakerd")
    fake_process(proc, 12, "corosync", program="/usr/sbin/corosync (deleted)")
    fake_process(proc, 13, "sshd")
    assert pids(proc, shell=shell) == ["10", "12"]
    assert pids(proc, "pacemakerd", shell=shell) == ["11"]


@pytest.mark.root(reason="only root can change file owners")
@pytest.mark.parametrize(
    "process",
    [
        Process(owner=1000),
        Process(program="/tmp/other"),
        Process(program="/tmp/corosync/sudo"),
        Process(program=""),
        Process(root="/usr"),
        Process(command_line=b""),  # an exiting process
        Process(command_line=b"/usr/sbin/corosync\0-v\0"),
        Process(command_line=b"/usr/sbin/corosync\0-t\0-c\0/etc/x\0"),
    ],
    ids=str,
)
def test_process_that_merely_has_the_daemon_name_is_not_a_daemon(proc: Path, process: Process) -> None:
    fake_process(proc, 10, "corosync", **process)
    fake_process(proc, 11, "corosync")
    assert pids(proc) == ["11"]


def test_journal_filter_uses_only_trusted_fields() -> None:
    text = with_functions("corosync_journal echo --since=now")
    arguments = subprocess.run(["sh", "-c", text], capture_output=True, text=True, check=True).stdout
    alternatives = [terms.split() for terms in arguments.removeprefix("--since=now").split(" + ")]
    assert len(alternatives) == 3
    for terms in alternatives:
        assert any(term.startswith(("_SYSTEMD_UNIT=", "_PID=1", "_UID=0")) for term in terms), terms


@pytest.mark.parametrize(("name", "answer", "code"), [("corosync", "answered", 0), ("other", "(CS_ERR_LIBRARY)", 1)])
async def test_corosync_tool_is_run_only_while_the_daemon_is_running(
    proc: Path, tmp_path: Path, name: str, answer: str, code: int
) -> None:
    tool = tmp_path / "corosync-cmapctl"
    tool.write_text("#!/bin/sh\necho answered\n")
    tool.chmod(0o755)
    fake_process(proc, 10, name)
    run = local_processes(environ={"PATH": isolated_path(tmp_path)})

    async def on_proc(request: Request) -> Reply:
        return await run(replace(request, stdin=(request.stdin or b"").replace(b"PROC=/proc", f"PROC={proc}".encode())))

    script = FramedScript("section map ask corosync-cmapctl\nsection none ask corosync-none\n", "asked")
    sections = await script.run(FakeShell(on_proc))
    assert sections["map"].text.endswith(answer)
    assert (sections["map"].exit_code, sections["none"].exit_code) == (code, 127)


@pytest.mark.parametrize("shell", SHELLS, ids=" ".join)
@pytest.mark.parametrize(
    ("meanwhile", "code", "expected"),
    [
        ("exit 0", 0, "answered"),
        ("exit 3", 3, "answered"),
        ("rm -r {proc}/10; exit 0", 1, "exited during the query"),
        ("mv {proc}/10 {proc}/12; exit 0", 1, "exited during the query"),
    ],
)
def test_query_fails_unless_the_same_daemon_runs_before_and_after(
    proc: Path, tmp_path: Path, shell: tuple[str, ...], meanwhile: str, code: int, expected: str
) -> None:
    marker = tmp_path / "queried"
    line = f"echo answered; touch {marker}; {meanwhile.format(proc=proc)}"
    text = WHILE_RUNNING.text.replace("PROC=/proc", f"PROC={proc}")

    def run() -> subprocess.CompletedProcess[str]:
        script = [*shell, "-s", "while-running", line]
        return subprocess.run(script, input=text, capture_output=True, text=True, check=False)

    refused = run()
    assert (refused.returncode, refused.stderr) == (1, "corosync is not running as root\n")
    assert not marker.exists()
    fake_process(proc, 10, "corosync")
    done = run()
    assert done.returncode == code
    assert expected in done.stdout + done.stderr


@pytest.mark.parametrize("script", [SUMS, COMMIT, ROLL_BACK], ids=lambda script: script.name)
async def test_checksum_timeout_changes_no_file(tmp_path: Path, script: RemoteScript) -> None:
    (tmp_path / "sha256sum").write_text("#!/bin/sh\nexec sleep 100\n")
    (tmp_path / "sha256sum").chmod(0o755)
    run = local_processes(environ={"PATH": isolated_path(tmp_path)})

    async def with_short_timeout(request: Request) -> Reply:
        return await run(
            replace(request, stdin=(request.stdin or b"").replace(b"answer_of 10 sha", b"answer_of 1 sha"))
        )

    target = tmp_path / "corosync.conf"
    target.write_text("present")
    (tmp_path / "corosync.conf.corotui-new-0a1b").write_text("staged")
    lock = () if script is SUMS else (NO_LOCK,)
    hashes = () if script is SUMS else ("a" * 64, "b" * 64)
    with pytest.raises(CommandTimeoutError, match=r"`sha256sum` .* 1 s"):
        await script.run(FakeShell(with_short_timeout), "0a1b", *lock, str(target), *hashes)
    assert target.read_text() == "present"


@pytest.mark.parametrize("shell", SHELLS, ids=" ".join)
def test_further_line_of_an_entry_cannot_pass_for_another_entry(shell: tuple[str, ...]) -> None:
    output = b"2 n app: b\n1 n app: a\r\x1b[2J\n         9 n corosync[1]: forged\n"
    script = with_functions("one_line_each reversed")
    done = subprocess.run([*shell, "-c", script], input=output, capture_output=True, check=True)
    assert done.stdout == b"1 n app: a  [2J 9 n corosync[1]: forged\n2 n app: b\n"


@pytest.mark.parametrize("shell", SHELLS, ids=" ".join)
@pytest.mark.parametrize("until", ["", "--until=@9"])
def test_newest_entries_are_printed_oldest_first(shell: tuple[str, ...], until: str) -> None:
    """The stand-in counts from the start unless it reads backwards, as systemd 252 does.

    Without --until, it then skips the newest entries, as systemd 239 does. It rejects a second --until.
    """
    journal = """journal() {
        for word; do shift; [ "$word" = --all ] || set -- "$@" "$word"; done
        case "$1 $2" in
        --until=*" -r") seq 9 -1 1 | head -n "$4" ;;
        "-r -n") seq 9 -1 1 | tail -n "+$3" ;;
        "-n "*) seq 9 | head -n "$2" ;;
        esac
    }"""
    script = with_functions(f"{journal}\nnewest_entries 3 journal {until}")
    assert subprocess.run([*shell, "-c", script], capture_output=True, text=True, check=True).stdout == "7\n8\n9\n"
