"""What the screens beside the overview share: buttons, details beside a list, and progress bars."""

from dataclasses import replace

import pytest

from corotui.console.dialogs.confirm import ConfirmDialog
from corotui.console.keys import Keymap
from corotui.diagnosis.log_context.novelty import NewLine
from corotui.logs.model import LogLine
from tests.support import console_states, overviews
from tests.support import incident_samples as samples
from tests.support.console_scenes import SCENES, with_incidents
from tests.support.mouse import click
from tests.support.open_console import console
from tests.support.states import NOW

FAULTY = replace(console_states.ring(healthy=False), doctor=(console_states.FIREWALL,))
BY_NAME = {scene.name: scene for scene in SCENES}


async def test_button_of_the_doctor_opens_the_plan_also_while_the_log_has_the_focus() -> None:
    async with console(FAULTY) as ui:
        await ui.press("3", "l", "tab")
        assert ui.session.screen.log_pane.has_focus
        await click(ui, "Show the fix")
        await ui.until(lambda: isinstance(ui.app.screen, ConfirmDialog))


async def test_button_shows_the_key_of_keys_toml_and_still_works() -> None:
    async with console(FAULTY, keymap=Keymap(screen_keys={"ring": {"o": "f2"}})) as ui:
        await ui.press("3")
        await click(ui, "F2 Logs")
        assert ui.pane.heading == "Logs"


async def test_read_only_console_has_no_button_for_a_change() -> None:
    async with console(FAULTY, readonly=True) as ui:
        await ui.press("3")
        assert "Examine again" in ui.words
        assert "Show the fix" not in ui.words


async def test_ring_never_takes_lines_from_the_causes() -> None:
    many = tuple(replace(console_states.FIREWALL, place=str(port)) for port in range(5405, 5409))
    async with console(FAULTY, (100, 36)) as ui:
        await ui.press("3")
        assert "votes" in ui.words
        await ui.become(replace(ui.workflow.state, doctor=many * 2))
        assert "votes" not in ui.words


async def test_list_of_incidents_selects_the_incident_by_mouse_and_by_keys() -> None:
    async with console(with_incidents(), (120, 36)) as ui:
        await ui.press("4")
        assert ui.pane.incident == samples.failed_stop()
        await click(ui, "The token was lost")
        assert ui.pane.incident == samples.lost_token(16)
        await ui.press("up")
        assert ui.pane.incident == samples.failed_stop()
        await ui.press("less_than_sign")
        assert ui.pane.incident_list.selected == ui.pane.incident == samples.lost_token(16)


async def test_keys_reach_the_incident_after_its_list_has_lost_its_room() -> None:
    async with console(with_incidents(), (120, 36)) as ui:
        await ui.press("4", "tab")
        assert ui.pane.incident_list.has_focus
        await ui.pilot.resize_terminal(80, 24)
        await ui.settle()
        assert ui.pane.row_list.has_focus


async def test_tab_of_the_logs_switches_the_lines_and_the_details_have_the_whole_line() -> None:
    line = LogLine(NOW - 5, "node1", "web", "request " * 30 + "[bold]ends here")
    async with console(overviews.database(), (160, 48)) as ui:
        ui.workflow.logs.new = (NewLine(line, 1),)
        ui.workflow.logs.all = [line]
        await ui.press("o")
        await click(ui, "All lines")
        await ui.until(lambda: "[bold]ends" in ui.words)
        assert "all lines" in ui.pane.title()
        await ui.press("c")
        assert ui.pane.query_one("Tabs").active == "cluster"


@pytest.mark.parametrize("is_ascii", [False, True])
@pytest.mark.parametrize(("name", "share"), [("reboot-running", "52%"), ("failover-running", "33%")])
async def test_long_change_has_a_bar_for_its_ended_steps_until_it_is_over(name, share, is_ascii) -> None:
    async with console(console_states.fresh(), (120, 36), ascii_only=is_ascii) as ui:
        await ui.show(BY_NAME[name])
        await ui.until(lambda: share in ui.words)
        assert ui.text.isascii() == is_ascii
        await ui.become(overviews.database())
        assert not ui.app.screen.query("ProgressBar")
