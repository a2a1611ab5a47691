"""Follow a set-up over SSH, kill the SSH client at given moments, and continue in a new session."""

import shlex
import sys
import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

import corotui
from corotui.directory.directory import Directory
from tests.support.guided.screen import LostError, SetupScreen
from tests.support.nodes.console_driver import PROMPT, is_busy
from tests.support.ssh.sshd import USER, Sshd
from tests.support.terminal import Terminal

PHASES = ("checks", "install", "rollout")
"""A moment is a number of seconds after the first Enter, or after the approval of the installation or the rollout."""
_LIMIT = 900.0  # seconds for one set-up
_EXEC = ("-c", "import os, sys; os.execvp(sys.argv[1], sys.argv[1:])")
_STANDS = {
    "checks": "─ Rollout ─|─ . Rollout ─|Rollout]",
    "install": "runs this in another process|(is|are) installed on|Nothing is left to build",
    "rollout": "Rollout to |Overview]|applied on all nodes|nothing to change",
}
"""What the next console may show: the running work or its result."""


@dataclass
class Drop:
    """One lost session."""

    phase: str
    seconds: float
    was_working: bool
    """True if the directory was locked when the client was killed."""
    shows_progress: bool = False
    screen: list[str] = field(default_factory=list)
    """The next console's screen, if it did not show where the set-up stands."""


def _open_console(sshd: Sshd, directory: Path) -> SetupScreen:
    checkout = Path(corotui.__file__).parents[1]
    line = shlex.join(
        ["env", "LANG=C.UTF-8", f"PYTHONPATH={checkout}", sys.executable, "-m", "corotui", str(directory)]
    )
    known = sshd.folder / "known_hosts"
    known.write_text(sshd.known())
    options = ["-F", "/dev/null", "-o", f"UserKnownHostsFile={known}", "-i", str(sshd.key), "-p", str(sshd.port)]
    screen = SetupScreen(Terminal("ssh", "-tt", *options, f"{USER}@127.0.0.1", line, program=_EXEC))
    screen.wait("the console", lambda: bool(screen.step) or screen.is_finished)
    return screen


def _kill(screen: SetupScreen) -> None:
    screen.ui.process.kill()
    screen.ui.hang_up()


def set_up_with_drops(sshd: Sshd, path: Path, moments: Mapping[str, float]) -> tuple[list[Drop], list[str]]:
    """Press only Enter and y until the cluster runs. Return the lost sessions, and the phases that were approved."""
    screen = _open_console(sshd, path)
    drops: list[Drop] = []
    approved: list[str] = []
    pending = dict(moments)
    deadline = time.monotonic() + _LIMIT
    try:
        while not (screen.is_finished and screen.shows("3 of 3 members|2 of 2 members")):
            if time.monotonic() > deadline:
                raise LostError(f"The set-up stands at\n{screen.ui.screen.text}")
            screen.ui.read(lambda: False, 1.0)
            if " y " in screen.buttons:
                phase = "rollout" if screen.step == "Rollout" else "install"
                approved.append(phase)
                screen.wait("a prompt that accepts keys", lambda screen=screen: PROMPT in screen.buttons)
                screen.ui.press("y")
                screen.wait("that the plan was approved", lambda screen=screen: not screen.buttons)
            elif screen.offer and not is_busy(screen.lines) and not screen.is_finished:
                phase = "checks"
                screen.ui.press("Enter")
            else:
                continue
            if phase in pending:
                screen, drop = _drop(sshd, path, screen, phase, pending.pop(phase))
                drops.append(drop)
    finally:
        _kill(screen)
    return drops, approved


def _drop(sshd: Sshd, path: Path, screen: SetupScreen, phase: str, seconds: float) -> tuple[SetupScreen, Drop]:
    screen.ui.read(lambda: False, seconds)
    drop = Drop(phase, seconds, Directory(path).is_locked)
    _kill(screen)
    screen = _open_console(sshd, path)
    if not screen.ui.read(lambda: screen.shows(_STANDS[phase]), 20):
        drop.screen = screen.lines
    drop.shows_progress = screen.shows("runs this in another process|Rollout to ")
    return screen, drop
