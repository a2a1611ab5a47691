"""Scrolling and selection in a row list."""

from dataclasses import replace

from corotui.monitor.history.legacy import legacy_event
from corotui.monitor.model import RingEvent
from tests.support import console_states
from tests.support.open_console import console
from tests.support.states import NOW


async def test_selected_item_stays_visible_when_rows_are_inserted_above() -> None:
    events = tuple(legacy_event(NOW - 60 + number, f"change {number}") for number in range(9))
    calm = replace(console_states.ring(), ring_events=events)
    async with console(calm) as ui:
        await ui.press("2", *["down"] * 8)
        selected = ui.pane.selected
        assert isinstance(selected, RingEvent)
        assert selected.text in ui.text
        await ui.become(replace(console_states.ring(healthy=False), ring_events=events))
        assert ui.pane.selected == selected
        assert selected.text in ui.text


async def test_paging_shows_every_line_of_items_taller_than_the_screen() -> None:
    words = [f"reason-{number:02}" for number in range(90)]
    first = replace(console_states.FIREWALL, why=" ".join(words))
    second = replace(first, code="another", what="A second cause.", why=" ".join(word.upper() for word in words))
    async with console(replace(console_states.ring(healthy=False), doctor=(first, second))) as ui:
        await ui.press("d")
        seen = ui.text
        for _ in range(12):
            await ui.press("pagedown")
            seen += ui.text
        assert [word for word in words if word not in seen or word.upper() not in seen] == []
        end = ui.lines[:-5]
        await ui.press("pagedown")
        assert ui.lines[:-5] == end
        for _ in range(12):
            await ui.press("pageup")
        assert "reason-00" in ui.text
