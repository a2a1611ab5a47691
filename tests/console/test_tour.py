"""The tour: its instructions, and the conditions that advance it."""

from dataclasses import replace

import pytest

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Finding, Severity
from corotui.console import tour as tour_screen
from corotui.console.help_topics import help_topic
from corotui.console.tour import FAULT, HEIGHT, Scene, Tour, TourScreen, TourStage, instructions, render_guide
from corotui.engine.outcome import Outcome
from corotui.engine.status import RolloutStatus
from corotui.practice.faults import FAULTS_BY_NAME
from corotui.stack.pacemaker.status import Pacemaker, PacemakerStatus
from corotui.views.layout import RenderContext
from corotui.workflow.state import Step, WorkflowState
from tests.support import console_states
from tests.support.open_console import console

RING = console_states.ring()
LOST = console_states.ring(healthy=False)
CAUSE = Finding(Severity.ERROR, "host-firewall", "node3's firewall drops UDP 5405.", "node3", basis=SEEN)


def rolled_out(what: str) -> WorkflowState:
    return replace(RING, outcome=Outcome(RolloutStatus.DONE, what))


def test_each_tour_stage_advances_when_its_goal_is_reached() -> None:
    tour = Tour("node3")
    assert tour.advance(console_states.discovered()) is tour
    assert tour.advance(replace(RING, step=Step.ROLLOUT)) is tour
    tour = tour.advance(RING)
    assert tour.stage is TourStage.BREAK
    assert tour.advance(LOST) is tour, "only Space advances this stage"
    tour = tour.next(RING)
    assert tour.advance(RING) is tour
    tour = tour.advance(LOST)
    diagnosed = replace(LOST, doctor=(CAUSE,))
    assert tour.advance(diagnosed) is tour, "an automatic diagnosis does not skip the logs"
    tour = tour.advance(diagnosed, Scene("logs"))
    assert tour.stage is TourStage.SHELL
    tour = tour.next(diagnosed)
    assert tour.advance(diagnosed) is tour, "Enter fixes the fault only on the Doctor screen"
    tour = tour.advance(diagnosed, Scene("doctor"))
    assert tour.stage is TourStage.FIX
    tour = tour.advance(rolled_out("the first"))
    assert tour.stage is TourStage.CHANGE
    assert tour.advance(replace(RING, outcome=tour.outcome)) is tour
    tour = tour.advance(rolled_out("another token"))
    assert tour.stage is TourStage.ROLL_BACK
    tour = tour.advance(rolled_out("the one before"))
    assert tour.stage is TourStage.END
    assert tour.advance(RING) is tour


def test_tour_includes_the_resources_stage_only_with_pacemaker() -> None:
    above = replace(rolled_out("the one before"), ring=replace(RING.ring, pacemaker=Pacemaker(PacemakerStatus.KNOWN)))
    tour = Tour("node3", TourStage.ROLL_BACK).advance(above)
    assert tour.stage is TourStage.RESOURCES
    assert tour.next(above).stage is TourStage.END


@pytest.mark.parametrize("size", [(80, 24), (40, 12), (1, 1), (160, 48)], ids=str)
async def test_tour_instructions_fit_their_panel_at_every_terminal_size(size: tuple[int, int]) -> None:
    async with console(console_states.discovered(), size, screen_type=TourScreen) as ui:
        context = ui.app.style_context.render_context(size[0])
        for stage in TourStage:
            for step in Step:
                rows = render_guide(Tour("node3", stage), console_states.at(step, RING), context)
                assert len(rows) <= HEIGHT
        for state in (console_states.network(), RING, LOST):
            await ui.become(state)
            assert [len(line) for line in ui.lines] == [size[0]] * size[1]


async def test_tour_shows_the_purpose_and_shell_commands_of_a_step() -> None:
    async with console(console_states.lacking(), screen_type=TourScreen) as ui:
        assert "Tour, 2 of 15: Prerequisites" in ui.text
        assert help_topic("Prerequisites").why[:40] in ui.words
        assert "shell  corotui check" in ui.text


def test_last_page_names_the_program_of_a_clone(monkeypatch) -> None:
    monkeypatch.setenv("COROTUI_PROGRAM", "python3 -m corotui")
    page = instructions(Tour("node3", TourStage.END), RING)
    assert "`python3 -m corotui practice down" in page.why
    assert page.shell.startswith("python3 -m corotui practice drill")
    assert page.shell.endswith(": python3 -m corotui new DIR USER@HOST")


def test_every_tour_page_has_a_distinct_explanation_and_fits_80_columns() -> None:
    pages = [instructions(Tour("node3"), console_states.at(step, RING)) for step in Step]
    pages += [instructions(Tour("node3", stage), RING) for stage in TourStage if stage is not TourStage.SET_UP]
    first_sentences = [page.why.partition(". ")[0] for page in pages]
    assert len(set(first_sentences)) == len(pages)
    assert [page.action for page in pages if len(page.action) > 71] == []


def test_instructions_follow_the_screen() -> None:
    saved = replace(RING, conf=b"totem {\n  token: 5000\n}\n")
    unchanged = replace(RING, conf=b"totem {\n}\n")
    views = [
        (unchanged, Scene()),
        (replace(unchanged, step=Step.CONFIGURATION), Scene()),
        (replace(unchanged, step=Step.CONFIGURATION), Scene(is_typing=True)),
        (replace(saved, step=Step.CONFIGURATION), Scene(is_typing=True)),
        (replace(saved, step=Step.CONFIGURATION), Scene()),
        (replace(saved, step=Step.ROLLOUT), Scene()),
        (replace(saved, step=Step.ROLLOUT, busy="rolling out"), Scene()),
    ]
    actions = [instructions(Tour("node3", TourStage.CHANGE), *view).action for view in views]
    discovered = console_states.discovered()
    actions += [instructions(Tour("node3"), console_states.at(step, discovered)).action for step in list(Step)[:6]]
    assert len(set(actions)) == len(actions)
    assert max(map(len, actions)) <= 71


def test_every_number_of_the_tour_appears() -> None:
    tour = Tour("node3", TourStage.BREAK)
    rules = []
    while not rules or tour.stage is not TourStage.END:
        tour = tour.next(RING)
        rules.append(render_guide(tour, RING, RenderContext(78, 0.0))[0].line.plain)
    assert [int(rule.split()[2]) for rule in rules] == list(range(8, 16))


def test_commands_shown_in_the_tour_include_the_practice_cluster_name() -> None:
    """Without --name, `corotui practice down` would remove a different cluster."""
    context = RenderContext(200, 0.0)
    for stage in (TourStage.BREAK, TourStage.END):
        guide = " ".join(row.line.plain for row in render_guide(Tour("node3", stage), RING, context))
        assert guide.count("corotui practice") == guide.count(f"--name {RING.cluster.name}") > 0


async def test_space_key_in_the_tour_injects_the_fault_only_once(monkeypatch: pytest.MonkeyPatch) -> None:
    injected: list[tuple[str, ...]] = []
    monkeypatch.setattr(tour_screen, "cluster_name_for_directory", lambda directory: "db")
    monkeypatch.setattr(tour_screen, "heal", lambda *, name: ())
    monkeypatch.setattr(tour_screen, "inject", lambda fault, node, *, name: injected.append((fault, node, name)))
    async with console(RING, screen_type=TourScreen) as ui:
        assert "Break it" in ui.text
        await ui.press("space", "space")
        await ui.session.background.join()
        await ui.settle()
        assert ui.session.screen.tour.stage is TourStage.NOTICE
    assert injected == [("host-firewall", "node3", "db")]
    assert FAULT in FAULTS_BY_NAME


async def test_keys_suggested_by_the_tour_roll_out_a_new_token_timeout() -> None:
    async with console(replace(console_states.planned(), conf=console_states.CONF), screen_type=TourScreen) as ui:
        await ui.press(
            "colon",
            *"conf",
            "enter",
            "e",
            "down",
            "end",
            "enter",
            *"token: 5000",
            "ctrl+s",
            "escape",
            "enter",
            "enter",
            "y",
        )
        assert "save_conf" in ui.called
        assert "execute" in ui.called


async def test_tour_does_not_inject_a_fault_in_readonly_mode() -> None:
    async with console(RING, screen_type=TourScreen, readonly=True) as ui:
        await ui.press("space")
        assert ui.session.screen.tour.stage is TourStage.BREAK
