"""The tour: what its guide says, and what takes it on."""

from __future__ import annotations

from dataclasses import replace

import pytest

from corotui.cluster.finding import Finding, Severity
from corotui.console import tour as tour_screen
from corotui.console.render.layout import RenderContext
from corotui.console.tour import FAULT, HEIGHT, Stage, Tour, TourScreen, render_guide
from corotui.practice.faults import FAULTS_BY_NAME
from corotui.ring.pacemaker import Pacemaker, Standing
from corotui.rollout.model import Outcome, RolloutStatus
from corotui.workflow.state import Step, WorkflowState
from tests.support import console_states
from tests.support.open_console import console
from tests.support.states import NOW

RING = console_states.ring()
LOST = console_states.ring(healthy=False)
CAUSE = Finding(Severity.ERROR, "host-firewall", "node3's firewall drops UDP 5405.", "node3")


def rolled_out(what: str) -> WorkflowState:
    return replace(RING, outcome=Outcome(RolloutStatus.DONE, what))


def test_each_stage_ends_with_what_it_asks_for() -> None:
    tour = Tour("node3")
    assert tour.advance(console_states.looked()) is tour
    assert tour.advance(replace(RING, step=Step.ROLLOUT)) is tour
    tour = tour.advance(RING)
    assert tour.stage is Stage.BREAK
    assert tour.advance(LOST) is tour, "Space breaks it"
    tour = tour.next(RING)
    assert tour.advance(RING) is tour
    tour = tour.advance(LOST)
    assert tour.stage is Stage.DIAGNOSE
    tour = tour.advance(replace(LOST, doctor=(CAUSE,)))
    assert tour.stage is Stage.MEND
    tour = tour.advance(rolled_out("the first"))
    assert tour.stage is Stage.CHANGE
    assert tour.advance(replace(RING, outcome=tour.outcome)) is tour
    tour = tour.advance(rolled_out("another token"))
    assert tour.stage is Stage.GO_BACK
    tour = tour.advance(rolled_out("the one before"))
    assert tour.stage is Stage.END
    assert tour.advance(RING) is tour


def test_a_ring_with_pacemaker_has_a_look_at_its_resources_before_the_end() -> None:
    above = replace(rolled_out("the one before"), ring=replace(RING.ring, pacemaker=Pacemaker(Standing.KNOWN)))
    tour = Tour("node3", Stage.GO_BACK).advance(above)
    assert tour.stage is Stage.RESOURCES
    assert tour.next(above).stage is Stage.END


@pytest.mark.parametrize("size", [(80, 24), (40, 12), (1, 1), (160, 48)], ids=str)
async def test_the_guide_keeps_its_height_and_leaves_the_console_as_it_is(size: tuple[int, int]) -> None:
    async with console(console_states.looked(), size, screen_type=TourScreen) as it:
        context = it.app.style_context.render_context(size[0])
        for stage in Stage:
            for step in Step:
                rows = render_guide(Tour("node3", stage), console_states.at(step, RING), context)
                assert len(rows) <= HEIGHT
        for state in (console_states.network(), RING, LOST):
            await it.become(state)
            assert [len(line) for line in it.lines] == [size[0]] * size[1]


async def test_the_guide_says_why_a_step_exists_and_what_the_shell_has_for_it() -> None:
    async with console(console_states.lacking(), screen_type=TourScreen) as it:
        assert "Tour, 2 of 13: Software" in it.text
        assert "Most rings that do not form fail here" in it.words
        assert "shell  corotui check" in it.text


def test_its_commands_name_the_practice_cluster() -> None:
    """`corotui practice down` alone would remove another one."""
    context = RenderContext(200, 0.0)
    for stage in (Stage.BREAK, Stage.END):
        guide = " ".join(row.line.plain for row in render_guide(Tour("node3", stage), RING, context))
        assert guide.count("corotui practice") == guide.count(f"--name {RING.cluster.name}") > 0


async def test_space_breaks_the_ring_of_the_practice_cluster(monkeypatch: pytest.MonkeyPatch) -> None:
    injected: list[tuple[str, ...]] = []
    monkeypatch.setattr(tour_screen, "name_of_directory", lambda directory: "db")
    monkeypatch.setattr(tour_screen, "inject", lambda fault, node, *, name: injected.append((fault, node, name)))
    async with console(RING, screen_type=TourScreen) as it:
        assert "Break it" in it.text
        await it.press("space", "space")
        await it.session.background.join()
        await it.settle()
        assert "Wait: the others miss the node" in it.text
    assert injected == [("host-firewall", "node3", "db")]
    assert FAULT in FAULTS_BY_NAME


async def test_the_keys_of_the_guide_lead_from_another_token_to_its_rollout() -> None:
    guide = render_guide(Tour("node3", Stage.CHANGE), RING, RenderContext(78, NOW))[1].line.plain
    assert guide.endswith("Ctrl+S, Esc, 2 times Enter, y.")
    async with console(replace(console_states.planned(), conf=console_states.CONF), screen_type=TourScreen) as it:
        await it.press("4", "e", "down", "end", "enter", *"token: 5000", "ctrl+s", "escape", "enter", "enter", "y")
        assert "save_conf" in it.did
        assert "apply" in it.did


async def test_a_readonly_console_breaks_nothing() -> None:
    async with console(RING, screen_type=TourScreen, readonly=True) as it:
        await it.press("space")
        assert "Space lets the firewall" in it.text
