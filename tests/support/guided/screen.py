"""Read the set-up from the console's screen, as an operator does."""

import re
import time
from collections.abc import Callable
from itertools import pairwise
from pathlib import Path

from tests.support.nodes.console_driver import LONG, OVERVIEW
from tests.support.terminal import Terminal

STEPS = ("Nodes", "Prerequisites", "Software", "Network", "Configuration", "Rollout")
_TITLE = re.compile(rf" *╭─ ({'|'.join(STEPS)})\b")
_BUTTONS = re.compile(r"│ +\[?(?:[a-zA-Z]|Esc) [A-Z].*│$")
_TITLE_LINE = 2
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
        """The title of the pane, or "" outside the set-up."""
        title = _TITLE.match(self.lines[_TITLE_LINE])
        return title[1] if title else ""

    @property
    def pane_text(self) -> str:
        """The words of the pane and the status line, without the list of steps."""
        names = "|".join(STEPS)
        lines = [re.sub(rf"^ . ({names})\b|[▌│╭╮╰╯─]", "", line) for line in self.lines[_TITLE_LINE:-1]]
        return " ".join(" ".join(lines).split())

    @property
    def buttons(self) -> str:
        """The buttons of the open dialog, or "". Only a dialog's border begins in the first column of the set-up."""
        for line, below in pairwise(self.lines):
            if below.startswith("╰") and _BUTTONS.match(line) and not self.is_finished:
                return line
        return ""

    @property
    def offer(self) -> str:
        """The footer's text for Enter, or "" if Enter is not offered."""
        return self.lines[-1].partition("↵ ")[2].partition("  ")[0]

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
        if "◐" in self.lines[_TITLE_LINE] and not self.buttons:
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
