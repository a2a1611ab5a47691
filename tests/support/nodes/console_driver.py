"""Drives a console through its steps with key presses."""

import re

from tests.support.terminal import Terminal

MOST_KEYS = 20
PROMPT = "[n "
"""The selected default button of a prompt. It appears once the prompt accepts keys."""
OVERVIEW = "[1 Overview]"
"""The navigation line's mark of the screen that follows the setup."""
_YES_BUTTON = " y Yes"
LONG = 300.0  # seconds; allows for package downloads, or for a cluster forming on a busy machine


def offer_of(lines: list[str]) -> str:
    """Return the text of the main button, or else the footer's text for Enter. "" if Enter is not offered."""
    last = next((line for line in reversed(lines) if "↵ " in line), "")
    return last.partition("↵ ")[2].partition("  ")[0].strip()


def is_busy(lines: list[str]) -> bool:
    """True if the title of a panel shows a running operation."""
    return any(re.search("╭─ [^╮]*  ◐ ", line) for line in lines)


def wait_for_first_screen(ui: Terminal) -> None:
    """Wait until the screen offers Enter."""
    assert ui.read(lambda: bool(offer_of(ui.screen.lines))), ui.screen.text


def wait_until_idle(ui: Terminal) -> None:
    """Wait until no operation has been running for longer than the gap between two operations."""
    quiet = 0
    while quiet < 3:
        assert ui.read(lambda: not is_busy(ui.screen.lines), LONG), ui.screen.text
        quiet = 0 if ui.read(lambda: is_busy(ui.screen.lines), 0.2) else quiet + 1


def press_enter(ui: Terminal) -> None:
    """Press Enter, confirm the prompt if one opens, and wait for the operation to end."""
    ui.read(lambda: bool(offer_of(ui.screen.lines)) or _YES_BUTTON in ui.screen.text)
    if _YES_BUTTON not in ui.screen.text:  # on a busy machine, the previous step's prompt can open late
        before = ui.screen.text
        ui.press("Enter")
        assert ui.read(lambda: ui.screen.text != before), ui.screen.text
        wait_until_idle(ui)  # a change is planned in the background before its prompt opens
    if _YES_BUTTON in ui.screen.text:
        ui.wait_for(PROMPT)
        ui.press("y")
        assert ui.read(lambda: PROMPT not in ui.screen.text), ui.screen.text
        wait_until_idle(ui)


def press_enter_until_ring(ui: Terminal) -> None:
    """Press Enter and confirm each prompt until the cluster is quorate."""
    wait_for_first_screen(ui)
    while OVERVIEW not in ui.screen.text:
        assert ui.presses < MOST_KEYS, ui.screen.text
        press_enter(ui)
    ui.wait_for("quorate, 3 of 3 members", LONG)
