"""Dispatching, error output and exit codes. tests/test_import_hygiene.py checks which modules are imported."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from corotui import __version__
from corotui.cli.commands.reference import manual_pages
from corotui.cli.definitions import COMMANDS
from corotui.cli.main import main
from corotui.directory.directory import Directory
from corotui.directory.known_clusters import remember_cluster
from corotui.errors import (
    NOTHING_CHANGED,
    CorotuiError,
    FileError,
    HostKeyError,
    NodeUnreachableError,
    RefusedError,
    WorkError,
)
from tests.support.command_line import CommandLine, in_shell


def test_version_option_prints_version() -> None:
    assert in_shell("--version").stdout == f"corotui {__version__}\n"


def test_library_warnings_are_not_printed(no_sshd: str) -> None:
    done = in_shell(f"status {no_sshd}")  # connects, so it imports asyncssh and cryptography
    assert "[node-unreachable]" in done.stdout
    assert done.stderr == ""


def test_help_lists_every_command_within_80_columns(monkeypatch: pytest.MonkeyPatch, run: CommandLine) -> None:
    monkeypatch.setenv("COLUMNS", "80")
    run("--help")
    assert [command for command in COMMANDS if f"\n  {command} " not in run.out] == []
    text = "".join([run.out, *manual_pages().values()])
    assert [line for line in text.replace("\\-", "-").splitlines() if len(line) > 80 and line[:1] == " "] == []


@pytest.mark.parametrize(
    ("words", "suggestion"),
    [(["stauts"], "`corotui status`"), (["aply", "db", "--yes"], "`corotui apply`"), (["web7"], "`corotui new web7`")],
)
def test_unknown_first_argument_gets_suggestion(
    words: list[str], suggestion: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, run: CommandLine
) -> None:
    monkeypatch.chdir(tmp_path)
    assert suggestion in run(*words, code=2).err


@pytest.mark.parametrize("words", [["status"], ["status", "db"], ["new", "db"]])
def test_deleted_working_directory_is_usage_error(
    words: list[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch, run: CommandLine
) -> None:
    (tmp_path / "gone").mkdir()
    monkeypatch.chdir(tmp_path / "gone")
    (tmp_path / "gone").rmdir()
    assert run(*words, code=2).err.count("working directory") == 1
    assert len(run.err.splitlines()) == 1


def test_console_without_terminal_suggests_commands(tmp_path: Path, run: CommandLine) -> None:
    assert "`apply`" in run(tmp_path, code=2).err


@pytest.mark.parametrize("command", ["status", "build", "apply"])
def test_missing_cluster_toml_is_one_line_error(command: str, tmp_path: Path, run: CommandLine) -> None:
    (line,) = run(command, tmp_path, code=2).err.splitlines()
    assert "cluster.toml" in line


def test_invalid_cluster_toml_reports_file_line_and_key(tmp_path: Path, run: CommandLine) -> None:
    (tmp_path / "cluster.toml").write_text('[cluster]\nname = "db"\n\n[[node]]\nname = "a"\nhost = 7\n')
    error = run.json("status", tmp_path, code=2)
    assert "cluster.toml:6: " in run.err
    assert "host" in run.err
    assert (error["line"], error["exit_code"]) == (6, 2)


@pytest.mark.parametrize(
    ("error", "code"),
    [
        (CorotuiError("x"), 1),
        (WorkError("x"), 1),
        (FileError("f", "x", line=3), 2),
        (NodeUnreachableError("x", node="a", stage="connect"), 3),
        (RefusedError("x"), 4),
        (HostKeyError("x", node="a", fingerprint="SHA256:x", known_fingerprints=None), 4),
        (ExceptionGroup("g", [WorkError("x"), ExceptionGroup("h", [RefusedError("y")])]), 4),
        (KeyboardInterrupt(), 130),
    ],
)
def test_each_error_type_is_mapped_to_its_exit_code(
    error: BaseException, code: int, monkeypatch: pytest.MonkeyPatch, run: CommandLine, tmp_path: Path
) -> None:
    async def new(*_: object) -> int:
        raise error

    monkeypatch.setattr("corotui.cli.commands.clusters.new", new)
    assert "Traceback" not in run("new", tmp_path / "x", code=code).err


def test_new_command_quotes_the_directory_in_the_suggested_command(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    words = ["new", str(tmp_path / "my db"), "--name", "db"]
    assert [main(words), main(words)] == [0, 4]
    assert capsys.readouterr().err.count(f"corotui '{tmp_path}/my db'") == 2


@pytest.mark.parametrize("nodes", [["root@10.0.0.5", "root@10.0.0.5"], ["a b!"], ["a=10.0.0.1", "a=10.0.0.2"]])
def test_new_command_with_invalid_nodes_creates_nothing(nodes: list[str], run: CommandLine, tmp_path: Path) -> None:
    assert NOTHING_CHANGED in run("new", tmp_path / "x", *nodes, code=2).err
    assert not (tmp_path / "x").exists()


def test_exception_group_reports_both_internal_and_expected_errors(
    monkeypatch: pytest.MonkeyPatch, run: CommandLine, tmp_path: Path
) -> None:
    async def new(*_: object) -> int:
        raise ExceptionGroup(
            "several nodes", [RefusedError("corosync is too old", node="a"), ZeroDivisionError("by zero")]
        )

    monkeypatch.setattr("corotui.cli.commands.clusters.new", new)
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    text = run("new", tmp_path / "x", "--quiet", code=4).err
    assert "a: corosync is too old." in text
    (kept,) = tmp_path.glob("corotui-*.txt")
    assert f"Internal error in corotui (details in {kept}): " in text
    assert "Traceback" not in text
    assert "ZeroDivisionError" in kept.read_text()


@pytest.mark.parametrize(
    "line",
    ["--version", "__complete stat", "new --help", "man --json"],
)
@pytest.mark.parametrize("buffered", ["", "1"])
def test_full_disk_on_stdout_is_reported_as_write_error(line: str, buffered: str) -> None:
    done = in_shell(f"{line} >/dev/full", PYTHONUNBUFFERED=buffered)
    assert done.stderr == "Cannot write to standard output: No space left on device.\n"
    assert done.returncode == 1


@pytest.mark.parametrize("line", ["explain", "--nonsense", "plan --nonsense", "qdevice add", "conf check"])
def test_usage_error_is_printed_as_json(line: str, run: CommandLine) -> None:
    assert run(*line.split(), code=2).out == ""
    assert "--help`" in run.err
    document = run.json(*line.split(), code=2)
    assert (document["error"], document["exit_code"]) == ("UsageError", 2)
    assert document["what"] in run.err


@pytest.mark.parametrize(
    "line", ["conf check FILE", "member list", "member remove node3", "qdevice status", "practice status"]
)
def test_json_option_is_accepted_before_and_after_subcommand(line: str) -> None:
    command, *words = line.split()
    assert "json" in COMMANDS[command].parser().parse_args(["--json", *words])
    assert "json" in COMMANDS[command].parser().parse_args([*words, "--json"])
    assert "json" not in COMMANDS[command].parser().parse_args(words)


@pytest.mark.parametrize("line", ["member remove db --dead n3", "member rename db --yes n1 n2", "link remove db -q 1"])
def test_option_is_accepted_after_directory(line: str) -> None:
    command, *words = line.split()
    assert COMMANDS[command].parser().parse_words(words).directory == "db"


def test_broken_pipe_prints_no_traceback() -> None:
    assert "Traceback" not in in_shell("--help | head -n 1").stderr


_HIDE_LINUX = """
import ctypes, os, select, signal, socket, sys, time

LINUX = {
    os: "getxattr listxattr setxattr removexattr memfd_create eventfd pidfd_open setns unshare splice copy_file_range"
        " sched_getaffinity sched_setaffinity getrandom O_PATH O_TMPFILE O_NOATIME O_DIRECT fdatasync posix_fadvise"
        " posix_fallocate pipe2 getresuid setresuid",
    select: "epoll EPOLLIN EPOLLOUT",
    socket: "AF_NETLINK AF_PACKET AF_VSOCK SO_BINDTODEVICE SO_PEERCRED SOCK_CLOEXEC SOCK_NONBLOCK",
    signal: "pthread_sigqueue sigtimedwait sigwaitinfo SIGRTMIN SIGPWR SIGSTKFLT",
    time: "CLOCK_BOOTTIME CLOCK_TAI",
}
import selectors
selectors.DefaultSelector = selectors.PollSelector
for module, names in LINUX.items():
    for name in names.split():
        if hasattr(module, name):
            delattr(module, name)
os.process_cpu_count = os.cpu_count  # new in Python 3.13; equal to cpu_count on systems without CPU affinity


class Library:
    def __init__(self, *_, **__):
        pass

    def __getattr__(self, name):
        raise AttributeError(name)


real_library = ctypes.CDLL
ctypes.CDLL = lambda name: Library(name) if name is None else real_library(name)


def no_proc(event, arguments):
    if event in ("open", "os.listdir", "os.scandir") and str(arguments[0]).startswith(("/proc", "/sys")):
        raise FileNotFoundError(2, "No such file or directory", str(arguments[0]))


sys.addaudithook(no_proc)
"""


def run_without_linux_apis(code: str, folder: Path) -> str:
    """Run Python code with the Linux-only APIs hidden, and return its output."""
    words = [sys.executable, "-c", f"{_HIDE_LINUX}\n{code}"]
    environment = {"HOME": str(folder), "PATH": "/usr/bin:/bin", "PYTHONPATH": str(Path(__file__).parents[2])}
    done = subprocess.run(words, capture_output=True, text=True, cwd=folder, env=environment, timeout=200, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


def test_commands_work_without_linux_apis(tmp_path: Path) -> None:
    code = """
from corotui.__main__ import main
for words, code in {
    ("new", "db", "root@127.0.0.1:1"): 0,
    ("conf", "new", "a=10.0.0.1", "b=10.0.0.2"): 0,
    ("explain", "exit", "8"): 0,
    ("status", "--json", "db"): 3,
    ("status", "--all", "--json"): 3,
    ("apply", "--yes", "db"): 3,
}.items():
    sys.argv = ["corotui", *words]
    got = main()
    assert got == code, (words, got)
"""
    documents = [line for line in run_without_linux_apis(code, tmp_path).splitlines() if line.startswith("{")]
    assert json.loads(documents[0])["nodes"][0]["reachable"] is False


def test_console_opens_without_linux_apis(tmp_path: Path) -> None:
    code = """
import asyncio
from pathlib import Path
from corotui.console.clusters import ClusterListScreen
from corotui.console.style import StyleContext
from corotui.console.terminal.app import ConsoleApp


async def open_and_quit():
    app = ConsoleApp(StyleContext())
    app.home = ClusterListScreen(app, Path("."), Path("."))
    async with app.run_test(size=(80, 24), notifications=True) as pilot:
        await pilot.press("q")
    print(app.return_value)


asyncio.run(open_and_quit())
"""
    assert run_without_linux_apis(code, tmp_path) == "0\n"


def test_console_opens_known_cluster_by_name(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "here").mkdir()
    monkeypatch.chdir(tmp_path / "here")
    made = Directory.create(tmp_path / "clusters" / "prod", "web").path
    remember_cluster(made)
    opened: list[str] = []
    monkeypatch.setattr("corotui.cli.console.has_terminal", lambda: True)
    monkeypatch.setattr("corotui.cli.console.run", lambda directory, **_: opened.append(directory) or 0)
    assert main(["--ascii", "web"]) == 0
    assert opened == [str(made)]
