"""The overview's panels: their room, the cursor, the card's buttons, and the mouse."""

from dataclasses import replace
from math import dist
from types import SimpleNamespace

import pytest
from rich.color import ColorSystem
from textual.color import Color
from textual.theme import BUILTIN_THEMES

from corotui.cluster.basis import REPORTED
from corotui.cluster.finding import Finding, Severity
from corotui.console.themes import THEME_NAMES, choose_palette, palette_named, remembered_theme
from corotui.diagnosis.doctor.guidance import NO_GUIDANCE
from corotui.views.grid import GridItem
from corotui.views.ring import LinkItem
from tests.support import console_states, overviews, reviews
from tests.support.mouse import click
from tests.support.open_console import console
from tests.support.overviews import diagnosed
from tests.support.ring_shapes import cut_off, make_ring, names, state_of
from tests.support.states import NOW


async def test_cursor_follows_the_trouble_until_the_operator_moves_it() -> None:
    async with console(state_of(make_ring(names(1, 16), links=2))) as ui:
        await ui.become(state_of(make_ring(names(1, 16), links=2, down=cut_off(1, "node12", names(1, 16)))))
        assert ui.pane.selected == "node12"
        assert "Link 1: down for node12" in ui.words
        await ui.press("up")
        await ui.become(state_of(make_ring(names(1, 15), dead=("node16",), links=2)))
        assert ui.pane.selected == "node11"


async def test_shell_of_a_problem_is_on_its_node_wherever_the_cursor_is() -> None:
    async with console(diagnosed(console_states.ring(healthy=False))) as ui:
        await ui.press("home")
        assert ui.pane.selected == "node1"
        assert "! Shell on node3" in ui.words
        assert "! shell on node3" in ui.lines[-1]


async def test_preliminary_cause_is_shown_with_the_effect_on_clients() -> None:
    state = diagnosed(overviews.failed_group())
    preliminary = replace(state.diagnosis, is_complete=False, guidance=NO_GUIDANCE, ring=None)
    async with console(replace(state, diagnosis=preliminary)) as ui:
        assert "Clients" in ui.words
        assert "Cause" in ui.words


async def test_arrow_keys_and_tab_lead_through_the_panels() -> None:
    async with console(overviews.database()) as ui:
        await ui.press("end", "down")
        assert ui.pane.selected == GridItem("pgsql")
        await ui.press("up")
        assert ui.pane.selected == "node3"
        await ui.press("tab", "tab")
        assert ui.pane.selected == ui.workflow.state.ring_events[0]
        await ui.press("shift+tab")
        assert ui.pane.selected == GridItem("pgsql")


async def test_keys_work_after_the_panel_with_the_cursor_has_gone() -> None:
    async with console(overviews.database()) as ui:
        await ui.press("tab")
        await ui.become(console_states.ring())
        await ui.press("slash", "x", "enter", "escape", "home", "down")
        assert ui.pane.selected in ("node2", *ui.workflow.state.ring_events)


async def test_no_panel_keeps_its_contents_once_the_state_is_unread() -> None:
    async with console(overviews.failed_group()) as ui:
        await ui.become(replace(overviews.failed_group(), ring=None))
        assert "Querying the nodes" in ui.text
        assert not any(text in ui.text for text in ("node1", "web", "Problem"))


async def test_mouse_selects_a_node_and_a_link_and_opens_the_details() -> None:
    async with console(overviews.database()) as ui:
        await click(ui, "link 0")
        assert ui.pane.selected == LinkItem(0)
        await click(ui, "node3", times=2)
        assert (ui.pane.heading, ui.session.subject) == ("Details", "node3")


async def test_button_of_the_card_plans_the_fix_and_that_of_the_dialog_runs_it() -> None:
    state = diagnosed(console_states.ring(healthy=False))
    async with console(state) as ui:
        ui.workflow.guidance = state.diagnosis.guidance
        await click(ui, "f Fix")
        await ui.until(lambda: "y Yes" in ui.text)
        assert "fix" not in ui.called
        await click(ui, "y Yes")
        await ui.until(lambda: "fix" in ui.called)


async def test_click_on_the_timeline_shows_that_moment() -> None:
    state = overviews.unstable()
    async with console(state, (120, 36)) as ui:
        await click(ui, "✗━")
        await ui.session.background.join()
        await ui.settle()
        assert ui.pane.heading == "Ring"
        assert "! corosync paused for 4.2 s on node1" in ui.words
        assert "Internal error" not in ui.words
        assert "▲" in ui.text


@pytest.mark.parametrize("size", [(80, 24), (120, 36)])
async def test_long_problem_leaves_room_for_the_ring_and_the_services(size: tuple[int, int]) -> None:
    long = replace(console_states.FIREWALL, what="Many words. " * 60)
    state = diagnosed(overviews.large(node_count=3, groups=60), long)
    async with console(state, size) as ui:
        assert all(text in ui.text for text in ("Many words", "link 0", "✗ app59")), ui.text


async def test_review_draws_the_ring_after_the_selected_failure() -> None:
    state = replace(console_states.ring(), review=reviews.review(reviews.weak_cluster()))
    async with console(state) as ui:
        await ui.press("5", "down")
        assert "If node2 fails" in ui.text
        assert "2 of 3, 2 needed. Quorum is kept." in ui.words
        await ui.press("down", "down")
        assert "Link 0: down between all nodes" in ui.words
        assert "No quorum." in ui.words


async def test_name_with_markup_stays_text_in_titles_and_buttons() -> None:
    name = "[b]x[/]"
    ring = make_ring(("a1", "a2"), dead=(name,))
    async with console(state_of(ring)) as ui:
        assert f"Shell on {name}" in ui.words
        await ui.press("2", "down", "down", "enter")
        assert f"╭─ {name}" in ui.text


async def test_chosen_theme_is_remembered(monkeypatch, tmp_path) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    async with console(overviews.database()) as ui:
        await ui.press("colon", *"theme nord", "enter")
        assert ui.app.theme == "nord"
    colorful = {"TERM": "xterm-256color"}
    assert choose_palette(colorful, remembered_theme()).theme.name == "nord"
    assert choose_palette(colorful | {"COROTUI_THEME": "light"}, "nord").theme.name == "light"
    assert choose_palette({"TERM": "vt100"}, "nord").theme.name == "terminal"
    assert choose_palette(colorful, "no such theme").theme.name == "dark"


@pytest.mark.parametrize("name", THEME_NAMES)
def test_each_theme_tells_healthy_from_broken(name: str) -> None:
    styles = palette_named(name).styles
    assert len({styles[style].color for style in ("verified", "needs", "broken")}) == 3


@pytest.mark.parametrize("name", [name for name in THEME_NAMES if name in BUILTIN_THEMES])
def test_background_of_a_theme_keeps_its_look_with_256_colors(name: str) -> None:
    designed = Color.parse(BUILTIN_THEMES[name].to_color_system().generate()["background"])
    shown = palette_named(name).styles[""].bgcolor.downgrade(ColorSystem.EIGHT_BIT).get_truecolor()
    assert dist(shown, designed.rgb) < 45


async def test_time_alone_does_not_change_a_lost_node() -> None:
    async with console(console_states.ring(healthy=False)) as ui:
        before = ui.text
        ui.app.style_context.now = lambda: NOW + 3
        await ui.settle()
        assert ui.text == before


async def test_past_is_not_offered_for_acknowledgement_beside_a_standby() -> None:
    unstable = overviews.unstable()
    async with console(unstable) as ui:
        ui.workflow.acknowledgements = SimpleNamespace(is_possible=True)
        await ui.become(unstable)
        assert "z Acknowledge" in ui.words
        pacemaker = unstable.ring.pacemaker
        nodes = (replace(pacemaker.nodes[0], standby=True), *pacemaker.nodes[1:])
        finding = Finding(Severity.WARNING, "node-standby", "node1 is in standby.", "node1", basis=REPORTED)
        ring = replace(unstable.ring, pacemaker=replace(pacemaker, nodes=nodes), findings=(finding,))
        await ui.become(replace(unstable, ring=ring))
        assert "Find the cause" in ui.words
        assert "Acknowledge" not in ui.words
