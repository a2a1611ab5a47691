"""The manual in the console's help."""

from corotui.cluster.suggestions import Target
from tests.support import console_states
from tests.support.open_console import console


async def test_search_opens_page_at_matching_section_and_returns_to_matches() -> None:
    async with console(console_states.ring()) as ui:
        ui.session.style_context.target = Target("orders")  # an example must keep its own cluster
        await ui.press("question_mark", "m")
        assert "Troubleshooting" in ui.text
        await ui.press(*"fenced", "enter")
        await ui.until(lambda: "corotui why db --node node2" in ui.text)
        await ui.press("escape")
        assert "▌A node was fenced" in ui.text
        await ui.press(*"zz", "enter")
        assert "No matches." in ui.text


async def test_page_colors_inline_code() -> None:
    async with console(console_states.ring()) as ui:
        await ui.press("colon", *"man looking-closer", "enter")
        pieces = [piece for row in ui.app.screen.rows.rows for piece in row.line.pieces]
        assert ("corotui doctor db", "accent") in pieces
        assert ("Use these steps if the doctor shows what has failed, but not why:", "") in pieces
