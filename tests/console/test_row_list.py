"""The list of a step: its keys reach every line."""

from __future__ import annotations

from dataclasses import replace

from corotui.ring.history.legacy import legacy_event
from corotui.ring.model import RingEvent
from tests.support import console_states
from tests.support.open_console import console
from tests.support.states import NOW


async def test_the_selected_item_stays_in_sight_when_rows_come_above_it() -> None:
    events = tuple(legacy_event(NOW - 60 + number, f"change {number}") for number in range(9))
    calm = replace(console_states.ring(), ring_events=events)
    async with console(calm) as it:
        await it.press(*["down"] * 8)
        selected = it.pane.selected
        assert isinstance(selected, RingEvent)
        assert selected.text in it.text
        await it.become(replace(console_states.ring(healthy=False), ring_events=events))
        assert it.pane.selected == selected
        assert selected.text in it.text


async def test_pages_show_every_line_of_items_that_are_taller_than_the_screen() -> None:
    words = [f"reason-{number:02}" for number in range(90)]
    first = replace(console_states.FIREWALL, why=" ".join(words))
    second = replace(first, code="another", what="A second cause.", why=" ".join(word.upper() for word in words))
    async with console(replace(console_states.ring(healthy=False), doctor=(first, second))) as it:
        await it.press("d")
        seen = it.text
        for _ in range(12):
            await it.press("pagedown")
            seen += it.text
        assert [word for word in words if word not in seen or word.upper() not in seen] == []
        end = it.lines[:-5]
        await it.press("pagedown")
        assert it.lines[:-5] == end
        for _ in range(12):
            await it.press("pageup")
        assert "reason-00" in it.text
