"""The Logs screen, and the keys that lead to it and to a shell."""

from __future__ import annotations

from dataclasses import replace

import pytest

from corotui.console.looking import focus_of_row
from corotui.console.render.grid import GridItem
from corotui.diagnosis.log_context.novelty import NewLine
from corotui.monitor.model import LoggedLine
from corotui.stack.pacemaker.resource_config import AgentAction
from tests.support import overviews
from tests.support.open_console import console
from tests.support.states import NOW

FAILED_AT = int(NOW) - 60
WAITING = LoggedLine(FAILED_AT + 1, "node2", "waiting for the license server", "orders")
USUAL = tuple(LoggedLine(FAILED_AT + seconds, "node1", f"request {seconds}", "web") for seconds in range(-50, 50, 2))


def failed_state():
    state = overviews.database()
    resource = state.ring.services[0].resources[0].name
    cib = replace(state.ring.cib, failures=(AgentAction(resource, "node2", "start", FAILED_AT, exit_code=1),))
    return replace(state, ring=replace(state.ring, cib=cib)), GridItem(state.ring.services[0].name)


async def test_logs_of_a_failed_service_open_on_its_new_lines_and_enter_shows_their_context() -> None:
    state, service = failed_state()
    async with console(state) as ui:
        ui.workflow.logs.new = (NewLine(WAITING, 58),)
        ui.workflow.logs.all = sorted((WAITING, *USUAL), key=lambda line: line.at)
        ui.pane.row_list.select(service)
        focus = focus_of_row(ui.pane.console, service)
        assert (focus.nodes, focus.at) == (("node2",), FAILED_AT)
        await ui.press("o")
        await ui.until(lambda: "58×" in ui.words)
        assert "request" not in ui.words
        await ui.press("enter")
        await ui.until(lambda: "request -2" in ui.words and "request 2" in ui.words)
        assert ui.pane.selected == WAITING
        await ui.press("escape")
        assert (ui.pane.heading, ui.pane.selected) == ("Overview", service)


@pytest.mark.parametrize("screen", ["1", "2", "3", "4", "5"])
async def test_every_screen_has_the_logs_and_gets_back_without_a_new_query(screen: str) -> None:
    async with console(overviews.database()) as ui:
        await ui.press(screen)
        heading = ui.pane.heading
        await ui.press("o")
        assert ui.pane.heading == "Logs"
        calls = list(ui.called)
        await ui.press("escape")
        assert (ui.pane.heading, ui.called) == (heading, calls)


async def test_read_only_console_has_no_shell() -> None:
    async with console(overviews.database(), readonly=True) as ui:
        await ui.press("exclamation_mark")
        assert "This console is read-only" in ui.words
