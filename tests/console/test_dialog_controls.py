"""The palette's list, and the fields of forms."""

import pytest

from corotui.changes.reboot.model import RebootRequest
from corotui.console.dialogs.palette import PaletteDialog
from corotui.console.search import Entry
from tests.support import console_states, fencing_states, overviews
from tests.support.open_console import console


async def test_click_on_a_palette_entry_runs_it() -> None:
    async with console(console_states.fresh()) as ui:
        await ui.press("ctrl+p", *"theme")
        await ui.click("theme light")
        assert ui.app.style_context.palette.theme.name == "light"


async def test_palette_handles_keys_that_are_typed_ahead_in_order() -> None:
    async with console(console_states.fresh()) as ui:
        await ui.press_at_once("ctrl+p", *"theme", "down", "down", "enter")
        assert ui.app.style_context.palette.theme.name == "light"


async def test_palette_shows_markup_and_control_characters_as_text() -> None:
    entries = [Entry(f"[bold]x{number}[/] \x1b[2J", "[red]", print) for number in range(2)]
    async with console(console_states.fresh()) as ui:
        ui.session.open_dialog(PaletteDialog(entries))
        await ui.settle()
        assert all(text in ui.text for text in ("[bold]x0[/]", "[bold]x1[/]", "[red]"))
        assert "\x1b" not in ui.text


async def test_long_palette_counts_the_omitted_entries_and_finds_them() -> None:
    chosen: list[int] = []
    entries = [Entry(f"web{number}", "", lambda number=number: chosen.append(number)) for number in range(300)]
    async with console(console_states.fresh()) as ui:
        dialog = PaletteDialog(entries)
        ui.session.open_dialog(dialog)
        await ui.settle()
        await ui.press(*["pagedown"] * 8)
        assert "220 more" in ui.text
        await ui.press(*"299", "enter")
        assert chosen == [299]


async def test_form_is_filled_in_with_the_mouse() -> None:
    async with console(overviews.database()) as ui:
        await ui.press("O")
        await ui.click("prompt between nodes")
        assert "[x] prompt between nodes" in ui.text
        await ui.click("▾")
        await ui.click("node3  ")
        await ui.click("Show the plan")
        assert ("plan_reboot", RebootRequest(("node3",), pause=True)) in ui.workflow.calls


async def test_checkbox_ignores_other_keys_and_enter_submits_without_toggling_it() -> None:
    async with console(overviews.database()) as ui:
        await ui.press("O")
        await ui.press_at_once("tab", "tab", "tab", "space", "1", "tab", "y", "n", "enter")
        assert ("plan_reboot", RebootRequest(if_needed=True)) in ui.workflow.calls


@pytest.mark.parametrize("size", [(80, 24), (120, 36)], ids=str)
async def test_longest_form_shows_all_fields_an_error_and_its_buttons(size: tuple[int, int]) -> None:
    async with console(overviews.database(), size) as ui:
        await ui.press("O", *"node9", "enter")
        assert ui.app.screen.problem in ui.words
        assert all(text in ui.text for text in ("▌nodes", "probe command", "Show the plan"))


async def test_release_list_shows_its_buttons_at_80x24() -> None:
    async with console(console_states.to_build()) as ui:
        await ui.press("c")
        assert "↵ Choose" in ui.text


async def test_password_and_typed_text_are_ascii_on_an_ascii_terminal() -> None:
    async with console(fencing_states.without_devices(), ascii_only=True) as ui:
        await ui.press("a", "enter", *"ü日", "tab", "tab", "tab", *"secret")
        assert "[ ******" in ui.text
        assert ui.text.isascii()
        assert {len(line) for line in ui.lines} == {80}
