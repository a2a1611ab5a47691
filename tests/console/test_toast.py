"""Short answers appear as notifications, and errors stay in the message bar."""

from dataclasses import replace

import pytest

from corotui.console.dialogs.base import Sheet
from tests.support import console_states, overviews
from tests.support.open_console import console


async def test_answer_leaves_the_page_and_the_footer_in_place_and_ends_with_the_next_key() -> None:
    async with console(overviews.failed_group()) as ui:
        before = ui.lines
        await ui.press("escape")
        assert "│ This is the overview. Press q to quit. │" in ui.lines[-3]
        assert [*ui.lines[:-4], ui.lines[-1]] == [*before[:-4], before[-1]]
        await ui.press("ctrl+l")
        assert ui.lines == before


async def test_answer_disappears_without_a_key(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("corotui.console.toast.READING_TIME", 1.0)
    async with console(overviews.database()) as ui:
        await ui.press("escape")
        assert not ui.session.screen.message_bar.text
        await ui.until(lambda: "This is the overview." not in ui.text)


async def test_answer_replaces_the_previous_one_and_is_neither_markup_nor_unescaped() -> None:
    async with console(overviews.database(), ascii_only=True) as ui:
        ui.session.show_message("First.")
        ui.session.show_message("[bold]ä[/] \x1b[2J")
        await ui.settle()
        assert "First." not in ui.text
        assert "| [bold]?[/] " in ui.text
        assert "\x1b" not in ui.text


async def test_error_long_text_and_result_of_background_work_stay_in_the_message_bar() -> None:
    async with console(overviews.database()) as ui:
        bar = ui.session.screen.message_bar

        async def work() -> None:
            ui.session.show_message("Done.")

        ui.session.show_error("Failed.")
        assert bar.text == "Failed."
        ui.session.show_message("word " * 40)
        assert bar.text.startswith("word")
        ui.session.background.start(work)
        await ui.until(lambda: bar.text == "Done.")


async def test_answer_moves_to_the_message_bar_when_a_dialog_opens() -> None:
    async with console(overviews.database()) as ui:
        await ui.press("escape")
        ui.session.open_dialog(Sheet("Question", lambda context: context.text(*["line"] * 30)))
        await ui.settle()
        assert "This is the overview." not in ui.text
        assert ui.session.screen.message_bar.text.startswith("This is the overview.")


@pytest.mark.parametrize(("size", "error"), [((80, 12), ""), ((80, 24), "The change has failed.")])
async def test_answer_uses_the_message_bar_on_a_short_screen_or_after_an_error(size, error: str) -> None:
    async with console(replace(console_states.ring(), error=error), size) as ui:
        await ui.press("escape")
        assert ui.session.screen.message_bar.text.startswith("This is the overview.")
