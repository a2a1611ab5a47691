"""The console's incremental output produces the intended screen, and an idle console writes nothing."""

from unittest.mock import patch

import pytest

from corotui.console.dialogs.confirm import ConfirmDialog
from corotui.console.widgets import RowList
from corotui.engine.approve.plan_text import PlanText
from corotui.workflow.state import Step
from tests.support import console_states
from tests.support.recording_driver import RecordedConsole, full_render, run_recorded

pytestmark = pytest.mark.slow

KEYS = (
    *("question_mark", "escape", "left", "left", "down", "6", "a", "x", "escape", "full_stop", "down", "escape"),
    *("colon", "n", "escape", "l", "l", "l", "right", "down", "down", "f", "escape", "slash", "n", "o", "enter"),
    *("escape", "right", "right", "e", "down", "x", "tab", "escape"),
)


@pytest.mark.parametrize("size", [(80, 24), (160, 48)], ids=str)
async def test_terminal_matches_a_full_render_after_every_key(size: tuple[int, int]) -> None:
    async def drive(ui: RecordedConsole) -> None:
        for key in KEYS:
            await ui.press(key)
            assert ui.terminal.screen.cells == full_render(ui).cells, key

    await run_recorded(console_states.planned(), size, drive)


async def test_log_highlight_follows_new_entries() -> None:
    async def drive(ui: RecordedConsole) -> None:
        await ui.press("tab")
        for text in ("first", "second", "third"):
            ui.session.show_message(text)
            await ui.settle()
            assert ui.terminal.screen.cells == full_render(ui).cells, text

    await run_recorded(console_states.planned(), (80, 24), drive)


async def test_screen_behind_a_dialog_keeps_updating() -> None:
    async def drive(ui: RecordedConsole) -> None:
        await ui.press("enter")
        assert isinstance(ui.app.screen, ConfirmDialog)
        assert "quorate" not in ui.terminal.screen.lines[0]
        await ui.become(console_states.at(Step.ROLLOUT, console_states.ring()))
        assert "quorate" in ui.terminal.screen.lines[0]
        assert "n Cancel" in ui.terminal.screen.text

    await run_recorded(console_states.planned(), (80, 24), drive)


async def test_changes_hidden_by_a_dialog_appear_when_it_closes() -> None:
    async def drive(ui: RecordedConsole) -> None:
        await ui.press("question_mark")
        for healthy in (False, True, False):
            await ui.become(console_states.ring(healthy=healthy))
        await ui.press("escape")
        assert "lost" in ui.terminal.screen.text
        assert ui.terminal.screen.cells == full_render(ui).cells

    await run_recorded(console_states.ring(), (80, 24), drive)


async def test_screen_behind_two_dialogs_keeps_updating() -> None:
    async def drive(ui: RecordedConsole) -> None:
        for title in ("First?", "Second?"):
            ui.app.push_screen(ConfirmDialog(title, PlanText()))
            await ui.settle()
        for healthy in (False, True):
            await ui.become(console_states.ring(healthy=healthy))
            assert ui.terminal.screen.cells == full_render(ui).cells, healthy

    await run_recorded(console_states.ring(), (80, 24), drive)


async def test_error_in_a_row_does_not_break_the_rest_of_the_screen() -> None:
    errors: list[Exception] = []

    def handle(_: object, error: Exception) -> bool:
        errors.append(error)
        return True

    async def drive(ui: RecordedConsole) -> None:
        with (
            patch.object(type(ui.app), "handle_internal_error", handle),
            patch.object(RowList, "_render_row", side_effect=ValueError("a bug")),
        ):
            await ui.become(console_states.ring())
            assert "quorate" in ui.terminal.screen.lines[0]
        assert errors
        await ui.press("ctrl+l")
        assert ui.terminal.screen.cells == full_render(ui).cells

    await run_recorded(console_states.planned(), (80, 24), drive)


async def test_resize_applies_to_a_dialog_and_the_screen_behind_it() -> None:
    async def drive(ui: RecordedConsole) -> None:
        await ui.press("question_mark")
        for width, height in ((100, 40), (60, 12), (100, 40)):
            await ui.pilot.resize_terminal(width, height)
            await ui.settle()
            assert [len(line) for line in ui.lines] == [width] * height
        header = ui.lines[0]
        await ui.press("escape")
        assert ui.lines[0] == header

    await run_recorded(console_states.planned(), (80, 24), drive)


async def test_idle_console_writes_nothing() -> None:
    async def drive(ui: RecordedConsole) -> None:
        before = ui.terminal.written
        for _ in range(3):
            await ui.settle()
        assert ui.terminal.written == before

    await run_recorded(console_states.planned(), (80, 24), drive)
