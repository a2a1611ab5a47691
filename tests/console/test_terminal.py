"""The console in a real terminal: startup, exit, and lost or stalled terminals."""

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

from corotui.directory.directory import Directory
from tests.support.code_structure import CHECKOUT
from tests.support.terminal import TIMEOUT, Terminal, terminal

pytestmark = pytest.mark.slow

BUGGY_CONSOLE = """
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
    """Start a console and wait for its first screen."""
    with terminal(*arguments, **options) as ui:
        ui.wait_for("add node")
        yield ui


def output_of(*arguments: str, **options: Any) -> bytes:
    """Return the output of a console that is quit on its first screen."""
    with started(*arguments, **options) as ui:
        ui.press("q")
        assert ui.end() == 0
        return ui.output


def _restored(output: bytes) -> bool:
    """True if the output restores the screen, mouse mode, cursor and paste mode."""
    return all(mode in output for mode in (b"\x1b[?1049l", b"\x1b[?1000l", b"\x1b[?25h", b"\x1b[?2004l"))


def test_console_renders_handles_keys_and_exits(cluster: str) -> None:
    with terminal(cluster) as ui:
        ui.wait_for("Software")
        ui.wait_for("add node")
        ui.press("?")
        ui.wait_for("w Glossary")
        ui.press("Esc")
        time.sleep(0.3)  # otherwise Esc and q would form an escape sequence
        ui.press("q")
        assert ui.end() == 0
        assert _restored(ui.output)
        assert b"\x1b]22" not in ui.output, "the mouse pointer shape must not change"


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGHUP])
def test_signal_restores_the_terminal(cluster: str, number: signal.Signals) -> None:
    with started(cluster) as ui:
        ui.process.send_signal(number)
        assert ui.end() == 128 + number
        assert _restored(ui.output)


def test_sigtstp_restores_the_terminal_and_sigcont_redraws(cluster: str) -> None:
    with started(cluster) as ui:
        ui.process.send_signal(signal.SIGTSTP)
        assert ui.read(lambda: _restored(ui.output), TIMEOUT)
        assert not ui.screen.text.strip()
        os.waitid(os.P_PID, ui.process.pid, os.WSTOPPED)
        ui.process.send_signal(signal.SIGCONT)
        ui.wait_for("add node")
        ui.wait_for("Software")


def test_ctrl_z_suspends_and_fg_resumes(cluster: str) -> None:
    program = ("-c", "import os; os.execvp('bash', ['bash', '--norc', '-i'])")
    with terminal(program=program, HISTFILE="", PYTHONPATH=str(CHECKOUT)) as ui:
        ui.press(f"sh -c '{sys.executable} -m corotui {cluster}; true'", "Enter")
        ui.wait_for("add node")
        ui.press("\x1a")
        ui.wait_for("Stopped")
        ui.press("fg", "Enter")
        ui.wait_for("add node")
        ui.press("?")
        ui.wait_for("w Glossary")


def test_ctrl_z_without_a_shell_is_refused(cluster: str) -> None:
    with started(cluster) as ui:
        ui.press("\x1a")
        ui.wait_for("no shell")


@pytest.mark.parametrize("controlling", [True, False], ids=["by SIGHUP", "without a signal"])
def test_lost_terminal_ends_the_console(cluster: str, controlling: bool) -> None:
    with started(cluster, controlling=controlling) as ui:
        assert ui.hang_up() == 128 + signal.SIGHUP


def test_one_console_opens_and_closes_several_clusters(cluster: str, monkeypatch: pytest.MonkeyPatch) -> None:
    here = Path(cluster).parent
    Directory.create(here / "web", "web")
    monkeypatch.chdir(here)
    with terminal(XDG_STATE_HOME=str(here / "state"), PYTHONPATH=str(CHECKOUT)) as ui:
        for key in ("Enter", "Down"):
            ui.wait_for("2 clusters")
            if key == "Down":
                ui.press(key)
            ui.press("Enter")
            ui.wait_for("add node")
            ui.press("q")
        ui.wait_for("2 clusters")
        ui.press("Enter")
        ui.wait_for("add node")
        assert ui.read(lambda: "web" in ui.screen.lines[0]), ui.screen.text  # the header may come a frame later
        assert ui.output.count(b"\x1b[?1049h") == 1
        assert ui.hang_up() == 128 + signal.SIGHUP


def test_stalled_terminal_does_not_block_exit(cluster: str) -> None:
    with started(cluster, size=(160, 48)) as ui:
        for _ in range(15):  # 30 frames, meant to overflow the terminal's buffers
            ui.press("Right")
            time.sleep(0.03)
            ui.press("Left")
            time.sleep(0.03)
        ui.process.send_signal(signal.SIGTERM)
        assert ui.process.wait(TIMEOUT) == 143


def test_non_utf8_mouse_report_does_not_end_the_console(cluster: str) -> None:
    with started(cluster) as ui:
        os.write(ui.master, b"\x1b[M \xff\xfe")
        time.sleep(0.5)
        ui.press("?")
        ui.wait_for("w Glossary")


def test_no_mouse_option_disables_mouse_reporting(cluster: str) -> None:
    assert b"\x1b[?1000h" not in output_of(cluster, "--no-mouse")


@pytest.mark.parametrize(
    "environ",
    [{"STY": "4711.pts-0.host"}, {"TERM": "screen.xterm-256color"}, {"STY": "4711.pts-0.host", "TMUX": "/tmp/tmux"}],
    ids=["", "ssh", "within tmux"],
)
def test_mouse_reporting_is_disabled_in_gnu_screen(cluster: str, environ: dict[str, str]) -> None:
    """With mouse reporting on, GNU screen delays Esc until the next key."""
    assert b"\x1b[?1000h" not in output_of(cluster, environment=environ)


def test_no_color_disables_color_sequences(cluster: str) -> None:
    assert not re.search(rb"\x1b\[[0-9;]*\b(3[0-7]|4[0-7]|9[0-7]|38|48)\b[0-9;]*m", output_of(cluster, NO_COLOR="1"))


@pytest.mark.parametrize("kind", ["vt100", "screen", "tmux-256color", "xterm"])
def test_console_starts_with_common_terminal_types(cluster: str, kind: str) -> None:
    output_of(cluster, TERM=kind, COLORTERM="")


def test_terminal_size_overrides_lines_and_columns_variables(cluster: str) -> None:
    with started(cluster, size=(80, 24), LINES="30", COLUMNS="100") as ui:
        assert "help" in ui.screen.lines[-1]


def test_console_reports_an_internal_error_and_keeps_running(cluster: str) -> None:
    with started(cluster, program=("-c", BUGGY_CONSOLE)) as ui:
        ui.press("l")
        ui.wait_for("Internal error in corotui: ZeroDivisionError")
        ui.press("?")
        ui.wait_for("w Glossary")
        ui.press("q")
        ui.wait_for("No nodes yet.")
        ui.press("q")
        assert ui.end() == 0
        assert _restored(ui.output)
        assert b"Traceback" not in ui.output
    assert "ZeroDivisionError" in (Path(cluster) / ".corotui" / "console.log").read_text()


def test_rapid_resizing_causes_no_error(cluster: str) -> None:
    with started(cluster) as ui:
        for step in range(120):
            ui.resize(80 - step % 40, 24 - step % 12)
            ui.read(lambda: False, 0.004 * (step % 4))
        ui.resize(80, 24)
        ui.read(lambda: False, 1.0)
        ui.press("q")
        assert ui.end() == 0
    assert not (Path(cluster) / ".corotui" / "console.log").exists()


@pytest.mark.parametrize(("option", "kind"), [(["--ascii"], "xterm-256color"), ([], "linux")], ids=["option", "linux"])
def test_ascii_mode_writes_only_ascii(cluster: str, option: list[str], kind: str) -> None:
    assert output_of(cluster, *option, TERM=kind, COLORTERM="").isascii()


def test_dumb_terminal_error_suggests_plain_commands(cluster: str) -> None:
    with terminal(cluster, TERM="dumb") as ui:
        assert ui.end() == 2
        assert b"corotui status" in ui.output
        assert b"Traceback" not in ui.output


def test_invalid_cluster_toml_is_reported_before_the_screen_opens(cluster: str) -> None:
    (Path(cluster) / "cluster.toml").write_text("[cluster]\nname = 7\n")
    with terminal(cluster) as ui:
        assert ui.end() == 2
        assert b"cluster.toml:2: cluster.name" in b" ".join(ui.output.split())
        assert b"\x1b[?1049h" not in ui.output
