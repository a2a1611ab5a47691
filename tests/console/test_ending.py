"""The console ends after SIGTERM or with its terminal, whatever it is doing."""

import os
import signal
import sys
import termios
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from corotui.directory.directory import Directory
from tests.support.code_structure import CHECKOUT
from tests.support.console_states import CONF
from tests.support.terminal import TIMEOUT, Terminal, is_running, terminal

pytestmark = pytest.mark.slow

# The key l starts what the test needs. A file tells the test about each stage.
CONSOLE = """
import asyncio, os, sys, time
from pathlib import Path
from corotui.console.app import run
from corotui.console.looking import shell_key
from corotui.console.main_screen import MainScreen
folder = Path(sys.argv[1]).parent

def compute():
    (folder / "began").touch()
    while True:
        time.sleep(0.01)

async def change(workflow):
    async with workflow.busy("installing"):
        with workflow.outlasting_terminal():
            (folder / "began").touch()
            while not (folder / "release").exists():
                await asyncio.sleep(0.05)
            (folder / "result").write_text("stopped" if workflow.stop_requested() else "complete")

async def locked_change(workflow):
    with workflow.directory.lock("test"):
        await change(workflow)

actions = {
    "shell": lambda session: shell_key(session, ["node1"]).action(),
    "loop": lambda session: compute(),
    "thread": lambda session: session.background.start_watch("busy", lambda: asyncio.to_thread(compute)),
    "query": lambda session: session.background.start(lambda: asyncio.to_thread(compute)),
    "approved": lambda session: session.background.start(lambda: change(session.workflow), is_change=True),
    "locked": lambda session: session.background.start(lambda: locked_change(session.workflow)),
}
MainScreen.cycle_log_size = lambda self: actions[sys.argv[2]](self.console_app.session)
(folder / "console").write_text(str(os.getpid()))
raise SystemExit(run(sys.argv[1]))
"""
STUBBORN = "trap '' HUP TERM; stty raw -echo; printf '\\033[?1049h'"
ENDINGS = ("hangup", "lost without a signal", "SIGTERM")


@pytest.fixture
def cluster(tmp_path: Path) -> Path:
    directory = tmp_path / "db"
    Directory.create(directory, "db")
    (directory / "cluster.toml").write_text('[cluster]\nname = "db"\n[[node]]\nname = "node1"\nlocal = true\n')
    (directory / "corosync.conf").write_bytes(CONF.replace(b"knet", b"knet\n    key: hush"))
    return directory


@contextmanager
def started(cluster: Path, action: str = "", ending: str = "", **environ: str) -> Iterator[Terminal]:
    is_controlling = ending != "lost without a signal"
    try:
        with terminal(str(cluster), action, program=("-c", CONSOLE), controlling=is_controlling, **environ) as ui:
            ui.wait_for("? help")
            yield ui
    finally:
        with suppress(OSError):  # a failed test leaves the program
            os.kill(int((cluster.parent / "program").read_text()), signal.SIGKILL)


def program(folder: Path, commands: str) -> str:
    """Write a script that runs the commands and then waits in a child, whose ID is in the file `program`."""
    script = folder / "script"
    child = f"echo $$ >{folder}/program; touch {folder}/began; exec sleep 600"
    script.write_text(f"#!/bin/sh\n{commands}\nsh -c '{child}'\nexit 1\n")
    script.chmod(0o755)
    return str(script)


def wait_until(ui: Terminal, condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + TIMEOUT
    while not ui.read(condition):  # `read` returns immediately after the terminal has closed
        assert time.monotonic() < deadline, ui.screen.text
        time.sleep(0.05)


def assert_restored(ui: Terminal) -> None:
    assert ui.output.rfind(b"\x1b[?1049h") < ui.output.rfind(b"\x1b[?1049l")
    modes = termios.tcgetattr(ui.master)[3]
    assert modes & termios.ECHO
    assert modes & termios.ICANON
    assert b"Traceback" not in ui.output


def assert_ends(ui: Terminal, ending: str) -> None:
    if ending == "SIGTERM":
        ui.process.terminate()
        assert ui.end() == 143
        assert_restored(ui)
    else:
        assert ui.hang_up() == 129


def open_editor(ui: Terminal) -> None:
    ui.press(":")
    ui.press("configuration", "Enter")
    ui.wait_for("totem")
    ui.press("\x0f")


@pytest.mark.parametrize(
    ("ending", "commands"),
    [*((ending, STUBBORN) for ending in ENDINGS), ("hangup", "")],
    ids=[*ENDINGS, "shell that exits"],
)
def test_console_ends_with_its_shell(cluster: Path, ending: str, commands: str) -> None:
    folder = cluster.parent
    with started(cluster, "shell", ending, SHELL=program(folder, commands)) as ui:
        ui.press("l")
        wait_until(ui, (folder / "began").exists)
        assert_ends(ui, ending)
        wait_until(ui, lambda: not is_running(int((folder / "program").read_text())))
    assert not (cluster / ".corotui" / "console.log").exists()


@pytest.mark.parametrize(("ending", "commands"), [("hangup", ""), ("SIGTERM", STUBBORN)], ids=["hangup", "SIGTERM"])
def test_text_of_an_interrupted_editor_is_kept(cluster: Path, ending: str, commands: str) -> None:
    folder = cluster.parent
    edit = 'sed -i s/aes256/aes128/ "$1"; echo unwritten >"${1%/*}/.corosync.conf.swp"'
    with started(cluster, ending=ending, VISUAL=program(folder, f"{edit}\n{commands}")) as ui:
        open_editor(ui)
        wait_until(ui, (folder / "began").exists)
        assert_ends(ui, ending)
        wait_until(ui, lambda: not is_running(int((folder / "program").read_text())))
    expected = (cluster / "corosync.conf").read_bytes().replace(b"aes256", b"aes128")
    assert (cluster / ".corotui" / "draft.conf").read_bytes() == expected

    with started(cluster, VISUAL=f"sh -c 'cp ${{0%/*}}/.corosync.conf.swp {folder}/swap'") as ui:
        open_editor(ui)
        ui.wait_for("The text was not changed")
        ui.wait_for("aes128")
    assert (folder / "swap").read_text() == "unwritten\n"
    assert not (cluster / ".corotui" / "editor").exists()


@pytest.mark.parametrize(
    ("action", "ending"), [("loop", "SIGTERM"), ("loop", ENDINGS[1]), ("thread", "SIGTERM"), ("query", "hangup")]
)
def test_busy_console_ends(cluster: Path, action: str, ending: str) -> None:
    with started(cluster, action, ending) as ui:
        ui.press("l")
        wait_until(ui, (cluster.parent / "began").exists)
        assert_ends(ui, ending)


@pytest.mark.parametrize(
    ("action", "number", "result"), [("approved", signal.SIGHUP, "complete"), ("locked", signal.SIGTERM, "stopped")]
)
def test_running_change_outlasts_the_time_for_the_shutdown(
    cluster: Path, action: str, number: signal.Signals, result: str
) -> None:
    folder = cluster.parent
    with started(cluster, action) as ui:
        ui.press("l")
        wait_until(ui, (folder / "began").exists)
        ui.process.send_signal(number)
        assert not ui.read(lambda: ui.process.poll() is not None, 6.0)
        assert_restored(ui)
        ui.process.send_signal(signal.SIGCONT)  # must not open the screen again
        (folder / "release").touch()
        assert ui.end() == 128 + number
        assert_restored(ui)
    assert (folder / "result").read_text() == result


def test_sigcont_does_not_open_a_second_screen(cluster: Path) -> None:
    with started(cluster) as ui:
        ui.process.send_signal(signal.SIGCONT)
        ui.press("?")
        ui.wait_for("w Glossary")
        assert_ends(ui, "SIGTERM")
        assert ui.output.count(b"\x1b[?1049h") == 1


@pytest.mark.parametrize("command", ["kill %1", "bg; sleep 1; kill %1", ""], ids=["kill", "bg and kill", "hangup"])
def test_suspended_console_ends(cluster: Path, command: str) -> None:
    folder = cluster.parent
    (folder / "console.py").write_text(CONSOLE)
    shell = ("-c", "import os; os.execvp('bash', ['bash', '--norc', '-i'])")
    with terminal(program=shell, HISTFILE="", PYTHONPATH=str(CHECKOUT)) as ui:
        ui.press(f"{sys.executable} {folder}/console.py {cluster}", "Enter")
        ui.wait_for("? help")
        pid = int((folder / "console").read_text())
        try:
            ui.press("\x1a")
            ui.wait_for("Stopped")
            if command:
                ui.press(command, "Enter")
            else:
                ui.hang_up()
            wait_until(ui, lambda: not is_running(pid))
        finally:
            if is_running(pid):
                os.kill(pid, signal.SIGKILL)
        assert ui.output.count(b"\x1b[?1049h") == 1
