"""The action menu, the footer and the buttons beside it, and the removal of leftover constraints."""

from dataclasses import replace
from pathlib import Path

import pytest

from corotui.changes.actions.requests import StandbyRequest
from corotui.cluster.finding import PacemakerChange
from corotui.console.dialogs.action_menu import ActionMenu
from corotui.console.keymap.reader import read_keymap
from corotui.console.keys import KeyScope
from corotui.console.session import READONLY_REASON
from corotui.views.grid import GridItem
from tests.support import console_states, overviews
from tests.support.fake_workflow import FakeFixes
from tests.support.open_console import console
from tests.support.overviews import DB, NODES

BAN = GridItem("web", constrained="web")


@pytest.mark.parametrize(
    ("subject", "keys"),
    [("node1", "SMCs"), (GridItem("pgsql"), "mCH"), (GridItem("web"), "mCxH"), (BAN, "x"), (GridItem("ipmi"), "C")],
)
async def test_menu_offers_the_actions_of_the_selection_and_fits_80x24(subject: object, keys: str) -> None:
    async with console(overviews.failed_group()) as ui:
        ui.pane.select(subject)
        await ui.press("full_stop")
        menu = ui.app.screen
        assert [key.key for key in menu.offered if key.scope is KeyScope.SELECTION] == list(keys)
        assert {key.key for key in menu.offered if key.scope is KeyScope.CLUSTER} >= set("OTRtvUA")
        assert menu.pick_list.max_scroll_y == 0


async def test_menu_omits_an_action_that_does_not_apply_and_its_key_shows_why() -> None:
    async with console(console_states.probed()) as ui:
        await ui.press("full_stop")
        assert not [key for key in ui.app.screen.offered if key.disabled_reason]
        assert "host names" not in ui.text
        await ui.press("o")
        assert "There are no warnings about host names." in ui.text


async def test_readonly_menu_lists_no_change_and_gives_the_reason_once() -> None:
    async with console(overviews.database(), readonly=True) as ui:
        await ui.press("full_stop")
        assert not {key.key for key in ui.app.screen.offered} & set("SMRO")
        assert ui.words.count(READONLY_REASON) == 1


@pytest.mark.parametrize(("button", "shown"), [("Colors", "gruvbox"), ("Search", "a screen, command")])
async def test_menu_leads_the_mouse_to_the_themes_and_the_search(button: str, shown: str) -> None:
    async with console(overviews.database()) as ui:
        await ui.click(". actions")
        await ui.click(button)
        assert shown in ui.words


async def test_menu_leads_the_mouse_to_the_filter() -> None:
    async with console(overviews.database()) as ui:
        await ui.click(". actions")
        await ui.click("Filter")
        await ui.press(*"node2", "enter")
        assert ui.pane.filtered_list.filter_text == "node2"


async def test_click_runs_an_action_ignores_a_heading_and_closes_the_menu_from_outside() -> None:
    async with console(overviews.database()) as ui:
        await ui.press("full_stop")
        await ui.click("── node1")
        assert isinstance(ui.app.screen, ActionMenu)
        await ui.click("healthy")
        assert len(ui.app.screen_stack) == 1
        await ui.press("full_stop")
        await ui.click("put the node in standby")
        assert ("plan_action", StandbyRequest(("node1",))) in ui.workflow.calls


async def test_overview_opens_the_form_for_a_new_node() -> None:
    async with console(overviews.database()) as ui:
        await ui.press("full_stop", "a")
        await ui.settle()
        assert ui.pane.form.fields.focused_label == "machines"


@pytest.mark.parametrize("keys", [("enter",), ("down", "up", "enter"), ("down", "f2")])
async def test_menu_plans_the_chosen_action_and_uses_keys_toml(tmp_path: Path, keys: tuple[str, ...]) -> None:
    file = tmp_path / "keys.toml"
    file.write_text('standby = "F2"')
    async with console(overviews.database(), keymap=read_keymap(file)) as ui:
        await ui.press("down", "full_stop", *keys)
        assert ("plan_action", StandbyRequest(("node2",))) in ui.workflow.calls
        assert "action" not in ui.called


async def test_menu_runs_nothing_after_escape_in_readonly_mode_or_if_the_action_has_changed() -> None:
    async with console(overviews.database(), readonly=True) as ui:
        await ui.press("full_stop", "S")
        ui.session.set_readonly(False)
        await ui.press("full_stop", "escape", "full_stop")
        await ui.become(overviews.with_services(DB, nodes=(replace(NODES[0], standby=True), *NODES[1:])))
        await ui.press("enter")
        assert "plan_action" not in ui.called


async def test_footer_of_the_overview_has_the_keys_of_the_selected_row() -> None:
    async with console(overviews.database()) as ui:
        assert [hint.split()[0] for hint in ui.lines[-1].strip().split("   ")] == ["↵", "S", "M", "C", ".", "?"]
        await ui.press("down", "down", "down")
        assert "m switch over" in ui.lines[-1]
        assert "S standby" not in ui.lines[-1]


async def test_leftover_ban_is_cleared_only_after_its_confirmation(monkeypatch: pytest.MonkeyPatch) -> None:
    async with console(overviews.failed_group()) as ui:
        remedies = []
        plan = FakeFixes.plan

        async def record(fixes, findings):
            remedies.extend(remedy for finding in findings for remedy in finding.remedies)
            return await plan(fixes, findings)

        monkeypatch.setattr(FakeFixes, "plan", record)
        ui.pane.select(BAN)
        await ui.press("full_stop", "enter")
        (remedy,) = remedies
        assert (remedy.pacemaker_change, remedy.pacemaker_subject) == (PacemakerChange.CLEAR_BANS, "web")
        assert "fix" not in ui.called
        await ui.press("y")
        assert ("fix", ("constraint-left-over",)) in ui.workflow.calls


async def test_open_menu_enables_its_actions_when_a_query_ends() -> None:
    async with console(replace(overviews.database(), busy="gathering facts")) as ui:
        await ui.press("full_stop")
        menu = ui.app.screen
        listed = [key.key for key in menu.offered]
        assert next(key for key in menu.offered if key.key == "R").disabled_reason
        await ui.become(overviews.database())
        assert [key.key for key in menu.offered] == listed
        assert not next(key for key in menu.offered if key.key == "R").disabled_reason
        await ui.until(lambda: "gathering facts" not in ui.words)  # the repaint can follow later


async def test_setup_has_a_button_for_its_main_action_but_not_while_enter_types() -> None:
    async with console(console_states.configured()) as ui:
        await ui.click("e Edit")
        assert "↵ Save" not in ui.text
        await ui.click("Esc Done")
        assert "↵ Save corosync.conf and continue" in ui.text
