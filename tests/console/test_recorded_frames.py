"""What the console writes makes the screen that it means to show, and costs few bytes."""

from __future__ import annotations

from unittest.mock import patch

import pytest

from corotui.console.dialogs.confirm import ask_to_confirm
from corotui.console.widgets import RowList
from corotui.workflow.state import Step
from tests.support import console_states
from tests.support.recording_driver import RecordedConsole, meant, run_recorded

KEYS = (
    *("question_mark", "escape", "3", "down", "5", "4", "1", "a", "x", "escape", "colon", "n", "escape", "l", "l", "l"),
    *("2", "down", "down", "f", "escape", "slash", "n", "o", "enter", "escape", "4", "e", "down", "x", "tab", "escape"),
)


@pytest.mark.parametrize("size", [(80, 24), (160, 48)], ids=str)
async def test_every_key_leaves_the_screen_that_is_meant(size: tuple[int, int]) -> None:
    async def drive(it: RecordedConsole) -> None:
        for key in KEYS:
            await it.press(key)
            assert it.terminal.screen.cells == meant(it).cells, key

    await run_recorded(console_states.planned(), size, drive)


async def test_the_mark_in_the_log_goes_on_to_a_new_line() -> None:
    async def drive(it: RecordedConsole) -> None:
        await it.press("tab")
        for text in ("first", "second", "third"):
            it.session.say(text)
            await it.settle()
            assert it.terminal.screen.cells == meant(it).cells, text

    await run_recorded(console_states.planned(), (80, 24), drive)


async def test_what_changes_behind_a_dialog_is_seen_beside_it() -> None:
    async def drive(it: RecordedConsole) -> None:
        await it.press("a")
        assert "quorate" not in it.terminal.screen.lines[0]
        await it.become(console_states.at(Step.NODES, console_states.ring()))
        assert "quorate" in it.terminal.screen.lines[0]
        assert "Add a node" in it.terminal.screen.text

    await run_recorded(console_states.at(Step.NODES, console_states.planned()), (80, 24), drive)


async def test_what_changed_behind_a_dialog_is_seen_when_it_closes() -> None:
    async def drive(it: RecordedConsole) -> None:
        await it.press("question_mark")
        for healthy in (False, True, False):
            await it.become(console_states.ring(healthy=healthy))
        await it.press("escape")
        assert "lost" in it.terminal.screen.text
        assert it.terminal.screen.cells == meant(it).cells

    await run_recorded(console_states.ring(), (80, 24), drive)


async def test_what_changes_behind_two_dialogs_is_seen_beside_them() -> None:
    async def drive(it: RecordedConsole) -> None:
        for title in ("First?", "Second?"):
            it.app.push_screen(ask_to_confirm(title, "", (), 3))
            await it.settle()
        for healthy in (False, True):
            await it.become(console_states.ring(healthy=healthy))
            assert it.terminal.screen.cells == meant(it).cells, healthy

    await run_recorded(console_states.ring(), (80, 24), drive)


async def test_a_row_that_cannot_be_rendered_leaves_the_rest_of_the_screen() -> None:
    errors: list[Exception] = []

    def handle(_: object, error: Exception) -> bool:
        errors.append(error)
        return True

    async def drive(it: RecordedConsole) -> None:
        with (
            patch.object(type(it.app), "handle_defect", handle),
            patch.object(RowList, "_render_row", side_effect=ValueError("a defect")),
        ):
            await it.become(console_states.ring())
            assert "quorate" in it.terminal.screen.lines[0]
        assert errors
        await it.press("ctrl+l")
        assert it.terminal.screen.cells == meant(it).cells

    await run_recorded(console_states.planned(), (80, 24), drive)


async def test_a_dialog_and_the_screen_behind_it_take_a_new_size() -> None:
    async def drive(it: RecordedConsole) -> None:
        await it.press("question_mark")
        for width, height in ((100, 40), (60, 12), (100, 40)):
            await it.pilot.resize_terminal(width, height)
            await it.settle()
            assert [len(line) for line in it.lines] == [width] * height
        heading = next(y for y, line in enumerate(it.lines) if line.startswith("──"))
        behind = it.lines[:heading]
        await it.press("escape")
        assert it.lines[:heading] == behind

    await run_recorded(console_states.planned(), (80, 24), drive)


async def test_an_idle_console_writes_nothing() -> None:
    async def drive(it: RecordedConsole) -> None:
        before = it.terminal.written
        for _ in range(3):
            await it.settle()
        assert it.terminal.written == before

    await run_recorded(console_states.planned(), (80, 24), drive)
