"""The console in a real terminal: start, end, and terminals that vanish or read nothing."""

from __future__ import annotations

import os
import re
import signal
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from corotui.directory import Directory
from tests.support.code_structure import CHECKOUT
from tests.support.terminal import PATIENCE, Terminal, terminal

DEFECTIVE = """
import sys
from corotui.console.app import run
from corotui.console.main_screen import MainScreen
MainScreen.cycle_log_size = lambda self: 1 // 0
raise SystemExit(run(sys.argv[1]))
"""


@pytest.fixture
def cluster(tmp_path: Path) -> str:
    """A new cluster directory."""
    directory = tmp_path / "db"
    Directory.create(directory, "db")
    return str(directory)


@contextmanager
def started(*arguments: str, **options: Any) -> Iterator[Terminal]:
    """A console that shows its first screen."""
    with terminal(*arguments, **options) as it:
        it.wait_for("add node")
        yield it


def output_of(*arguments: str, **options: Any) -> bytes:
    """What a console writes that is left at its first screen."""
    with started(*arguments, **options) as it:
        it.press("q")
        assert it.end() == 0
        return it.output


def _restored(output: bytes) -> bool:
    """The screen is the shell's again and the mouse is free."""
    return all(mode in output for mode in (b"\x1b[?1049l", b"\x1b[?1000l", b"\x1b[?25h", b"\x1b[?2004l"))


def test_renders_takes_keys_and_leaves(cluster: str) -> None:
    with terminal(cluster) as it:
        it.wait_for("Software")
        it.wait_for("add node")
        it.press("?")
        it.wait_for("w words")
        it.press("Esc")
        time.sleep(0.3)  # an escape must not become the start of a sequence
        it.press("q")
        assert it.end() == 0
        assert _restored(it.output)
        assert b"\x1b]22" not in it.output, "the shape of the mouse is left alone"


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGHUP])
def test_signals_give_the_terminal_back(cluster: str, number: signal.Signals) -> None:
    with started(cluster) as it:
        it.process.send_signal(number)
        assert it.end() == 128 + number
        assert _restored(it.output)


def test_a_stopped_console_gives_the_terminal_back_and_paints_again(cluster: str) -> None:
    with started(cluster) as it:
        it.process.send_signal(signal.SIGTSTP)
        assert it.read(lambda: _restored(it.output), PATIENCE)
        assert not it.screen.text.strip()
        os.waitid(os.P_PID, it.process.pid, os.WSTOPPED)
        it.process.send_signal(signal.SIGCONT)
        it.wait_for("add node")
        it.wait_for("Software")


def test_ctrl_z_goes_to_the_shell_and_fg_comes_back(cluster: str) -> None:
    program = ("-c", "import os; os.execvp('bash', ['bash', '--norc', '-i'])")
    with terminal(program=program, HISTFILE="", PYTHONPATH=str(CHECKOUT)) as it:
        it.press(f"sh -c '{sys.executable} -m corotui {cluster}; true'", "Enter")
        it.wait_for("add node")
        it.press("\x1a")
        it.wait_for("Stopped")
        it.press("fg", "Enter")
        it.wait_for("add node")
        it.press("?")
        it.wait_for("w words")


def test_ctrl_z_without_a_shell_stops_nothing(cluster: str) -> None:
    with started(cluster) as it:
        it.press("\x1a")
        it.wait_for("There is no shell")


@pytest.mark.parametrize("told", [True, False], ids=["by SIGHUP", "without a signal"])
def test_a_terminal_that_vanishes_ends_the_console(cluster: str, told: bool) -> None:
    with started(cluster, controlling=told) as it:
        assert it.hang_up() == 128 + signal.SIGHUP


def test_clusters_are_opened_and_left_in_one_console(cluster: str, monkeypatch: pytest.MonkeyPatch) -> None:
    here = Path(cluster).parent
    Directory.create(here / "web", "web")
    monkeypatch.chdir(here)
    with terminal(XDG_STATE_HOME=str(here / "state"), PYTHONPATH=str(CHECKOUT)) as it:
        for key in ("Enter", "Down"):
            it.wait_for("2 clusters")
            if key == "Down":
                it.press(key)
            it.press("Enter")
            it.wait_for("add node")
            it.press("q")
        it.wait_for("2 clusters")
        it.press("Enter")
        it.wait_for("add node")
        assert "web" in it.screen.lines[0]
        assert it.output.count(b"\x1b[?1049h") == 1
        assert it.hang_up() == 128 + signal.SIGHUP


def test_a_terminal_that_takes_nothing_does_not_hold_the_process(cluster: str) -> None:
    with started(cluster, size=(160, 48)) as it:
        for _ in range(15):  # 30 frames of 33 kB: more than any buffer on the way holds
            it.press("Right")
            time.sleep(0.03)
            it.press("Left")
            time.sleep(0.03)
        it.process.send_signal(signal.SIGTERM)
        assert it.process.wait(PATIENCE) == 143


def test_a_mouse_report_that_is_no_utf8_does_not_end_the_console(cluster: str) -> None:
    with started(cluster) as it:
        os.write(it.master, b"\x1b[M \xff\xfe")
        time.sleep(0.5)
        it.press("?")
        it.wait_for("w words")


def test_without_mouse_no_mouse_mode_is_asked_for(cluster: str) -> None:
    assert b"\x1b[?1000h" not in output_of(cluster, "--no-mouse")


@pytest.mark.parametrize(
    "environ",
    [{"STY": "4711.pts-0.host"}, {"TERM": "screen.xterm-256color"}, {"STY": "4711.pts-0.host", "TMUX": "/tmp/tmux"}],
    ids=["", "ssh", "within tmux"],
)
def test_gnu_screen_is_not_asked_for_the_mouse(cluster: str, environ: dict[str, str]) -> None:
    """It would hold Esc back until another key comes."""
    assert b"\x1b[?1000h" not in output_of(cluster, environment=environ)


def test_no_color_writes_no_colour(cluster: str) -> None:
    assert not re.search(rb"\x1b\[[0-9;]*\b(3[0-7]|4[0-7]|9[0-7]|38|48)\b[0-9;]*m", output_of(cluster, NO_COLOR="1"))


@pytest.mark.parametrize("kind", ["vt100", "screen", "tmux-256color", "xterm"])
def test_any_terminal_starts(cluster: str, kind: str) -> None:
    output_of(cluster, TERM=kind, COLORTERM="")


def test_the_terminal_knows_its_size_better_than_the_environment(cluster: str) -> None:
    with started(cluster, size=(80, 24), LINES="30", COLUMNS="100") as it:
        assert "commands" in it.screen.lines[-1]


def test_a_defect_of_ours_is_a_message_and_the_console_lives_on(cluster: str) -> None:
    with started(cluster, program=("-c", DEFECTIVE)) as it:
        it.press("l")
        it.wait_for("corotui itself failed: ZeroDivisionError")
        it.press("?")
        it.wait_for("w words")
        it.press("q")
        it.wait_for("No node yet.")
        it.press("q")
        assert it.end() == 0
        assert _restored(it.output)
        assert b"Traceback" not in it.output
    assert "ZeroDivisionError" in (Path(cluster) / ".corotui" / "console.log").read_text()


def test_a_window_that_is_dragged_breaks_nothing(cluster: str) -> None:
    with started(cluster) as it:
        for step in range(120):
            it.resize(80 - step % 40, 24 - step % 12)
            it.read(lambda: False, 0.004 * (step % 4))
        it.resize(80, 24)
        it.read(lambda: False, 1.0)
        it.press("q")
        assert it.end() == 0
    assert not (Path(cluster) / ".corotui" / "console.log").exists()


@pytest.mark.parametrize(("option", "kind"), [(["--ascii"], "xterm-256color"), ([], "linux")], ids=["asked", "linux"])
def test_ascii(cluster: str, option: list[str], kind: str) -> None:
    assert output_of(cluster, *option, TERM=kind, COLORTERM="").isascii()


def test_a_dumb_terminal_is_pointed_to_the_command_line(cluster: str) -> None:
    with terminal(cluster, TERM="dumb") as it:
        assert it.end() == 2
        assert b"corotui status" in it.output
        assert b"Traceback" not in it.output


def test_a_bad_cluster_toml_is_one_line_and_no_screen(cluster: str) -> None:
    (Path(cluster) / "cluster.toml").write_text("[cluster]\nname = 7\n")
    with terminal(cluster) as it:
        assert it.end() == 2
        assert b"cluster.toml:2: " in it.output
        assert b"\x1b[?1049h" not in it.output
