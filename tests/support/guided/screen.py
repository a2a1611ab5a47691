"""Read the set-up from the console's screen, as an operator does."""

import re
import time
from collections.abc import Callable
from itertools import pairwise
from pathlib import Path

from tests.support.nodes.console_driver import LONG, OVERVIEW, is_busy, offer_of
from tests.support.terminal import Terminal

LABELS = {"Prerequisites": "Checks", "Configuration": "Config"}
"""The steps whose names are shortened in the line of steps."""
_CURRENT = re.compile(r"\[(Nodes|Checks|Software|Network|Config|Rollout|Fencing|Done)\]")
_BUTTONS = re.compile(r"│ +\[?(?:[a-zA-Z]|Esc) [A-Z].*│$")
_HEAD = 4  # lines in which the steps can be
_HOME = "\x1b[H"
_QUIET = 0.35  # seconds; longer than the gap between two operations
_POLL = 0.02


class LostError(Exception):
    """The screen does not show what the operator needs to continue."""


class SetupScreen:
    """A console in its set-up."""

    def __init__(self, ui: Terminal) -> None:
        self.ui = ui
        self._lines = ui.screen.lines
        self._read_at = ui.read_at

    @property
    def lines(self) -> list[str]:
        if self._read_at != self.ui.read_at:
            self._read_at = self.ui.read_at
            self._lines = self.ui.screen.lines
        return self._lines

    def shows(self, pattern: str) -> bool:
        return any(re.search(pattern, line) for line in self.lines)

    @property
    def step(self) -> str:
        """The current step, or "" outside the set-up."""
        current = _CURRENT.search("".join(self.lines[:_HEAD]))
        names = {label: name for name, label in LABELS.items()}
        return names.get(current[1], current[1]) if current else ""

    @property
    def pane_text(self) -> str:
        """The words of the page and the status line, without the line of steps."""
        lines = [re.sub("[▌│╭╮╰╯─]", "", line) for line in self.lines[1:-1] if not _CURRENT.search(line)]
        return " ".join(" ".join(lines).split())

    @property
    def buttons(self) -> str:
        """The buttons of the open dialog, or "". Those of a page are outside its panels."""
        for line, below in pairwise(self.lines):
            if below.startswith("╰") and _BUTTONS.match(line) and not self.is_finished:
                return line
        return ""

    @property
    def offer(self) -> str:
        """The text of the main button, or "" if Enter is not offered."""
        return offer_of(self.lines)

    @property
    def is_finished(self) -> bool:
        return OVERVIEW in self.lines[1]

    def wait(self, what: str, condition: Callable[[], bool]) -> None:
        if not self.ui.read(condition):
            raise LostError(f"The screen did not show {what}.")

    def press(self, *keys: str) -> None:
        """Press keys, and wait until the console needs the operator again."""
        self.ui.press(*keys)
        began = quiet_since = time.monotonic()
        while time.monotonic() - quiet_since < _QUIET and not self.is_finished:
            self.ui.read(lambda: False, _POLL)
            if self.ui.process.poll() is not None:
                raise LostError("The console has exited.")
            if time.monotonic() - began > LONG:
                raise LostError(f"The console was still busy after {LONG:g} s.")
            if self._is_working():
                quiet_since = time.monotonic()

    def _is_working(self) -> bool:
        if is_busy(self.lines) and not self.buttons:
            return True
        # On a busy machine, the console may not have drawn its reaction yet.
        try:
            threads = Path(f"/proc/{self.ui.process.pid}/task").iterdir()
            return any(") S " not in (thread / "stat").read_text() for thread in threads)
        except FileNotFoundError, ProcessLookupError:  # a thread has just ended
            return True

    def fill_form(self, key: str, *values: str) -> None:
        """Open a form with a key, type into its first fields, and submit it."""
        self.ui.press(key)
        self.wait(f"a form after {key}", lambda: bool(self.buttons))
        self.ui.press("\t".join(values), "Enter")
        self.wait("that the form was accepted", lambda: not self.buttons)
        self.press()

    def select(self, pattern: str) -> None:
        """Move the cursor to the item whose first line starts with the pattern."""
        for key in (_HOME, *["Down"] * 30):
            if self.shows(f"▌{pattern}"):
                return
            self.press(key)
        raise LostError(f"The list has no item {pattern}.")
