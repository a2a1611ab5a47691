"""Every screen in every condition at many sizes: it paints, and says what it has to say."""

from __future__ import annotations

import asyncio
from dataclasses import replace

import pytest

from corotui.cluster.events import CommandOutput, ProgressState
from corotui.cluster.finding import NODE_UNREACHABLE, Finding, Severity
from corotui.console.panes.rollout import describe_changes
from corotui.rollout.history.journal import COMMIT, STEPS, UNDO
from corotui.workflow.state import Progress, ProgressCell, ProgressKind, Step, WorkflowState
from tests.support import console_states
from tests.support.open_console import console

SCENES: dict[str, WorkflowState] = {
    "empty": console_states.empty(),
    "fresh": console_states.fresh(),
    "connecting": console_states.connecting(),
    "looked": console_states.looked(),
    "lacking": console_states.lacking(),
    "software": console_states.at(Step.SOFTWARE, console_states.looked()),
    "network": console_states.network(),
    "configured": console_states.configured(),
    "planned": console_states.planned(),
    "rolling": console_states.rolling(),
    "failed": console_states.rolling(running=False, error="corosync -t refuses the file."),
    "ring": console_states.ring(),
    "lost": console_states.ring(healthy=False),
    **{f"bare-{step.value}": console_states.at(step, console_states.empty()) for step in Step},
}
SIZES = [(80, 24), (40, 10), (120, 40)]
ODD = [(1, 1), (2, 3), (5, 3), (10, 5), (20, 8), (40, 12), (69, 13), (79, 23), (200, 60)]


@pytest.mark.parametrize("size", SIZES + ODD, ids=str)
async def test_renders_at_every_size(size: tuple[int, int]) -> None:
    async with console(console_states.empty(), size) as it:
        for picture in SCENES.values():
            await it.become(picture)
            assert [len(line) for line in it.lines] == [size[0]] * size[1]
        await it.press("d")
        await it.press("question_mark")
        await it.press("escape")


async def test_resizing_with_a_dialog_open() -> None:
    async with console(console_states.lacking()) as it:
        await it.press("enter")
        for size in ((2, 2), (1, 1), (80, 24), (30, 6), (200, 60)):
            await it.pilot.resize_terminal(*size)
            await it.settle()
        await it.press("escape")
        assert "fix" not in it.did


@pytest.mark.parametrize("theme", ["light", "terminal"])
async def test_every_theme(theme: str) -> None:
    async with console(console_states.lacking(), theme=theme) as it:
        for name in ("rolling", "ring", "configured"):
            await it.become(SCENES[name])
            assert it.text.strip()


async def test_ascii_only_is_ascii() -> None:
    async with console(console_states.empty(), ascii_only=True) as it:
        for picture in SCENES.values():
            await it.become(picture)
            assert it.text.isascii(), it.text
        for key in ("question_mark", "escape", "1", "a"):
            await it.press(key)
            assert it.text.isascii(), it.text


async def test_narrow_terminals_show_the_step_in_the_title() -> None:
    async with console(console_states.network(), (60, 20)) as it:
        assert "3/6 Network" in it.text
        assert "Software" not in it.text


@pytest.mark.parametrize(
    ("states", "running", "undo", "said"),
    [
        ("done done running", True, False, "The new file is on 2 of 3 nodes."),
        ("done done skipped", True, False, "The new file is on all 3 nodes."),
        ("done done failed", False, False, ""),
        ("done done done", True, True, ""),
        ("skipped skipped skipped", True, False, ""),
    ],
    ids=["commit", "start", "undone after a commit that failed", "undoing", "restart without a new file"],
)
def test_a_rollout_says_that_the_new_file_is_there_only_while_it_is(
    states: str, running: bool, undo: bool, said: str
) -> None:
    names = ("node1", "node2", "node3")
    commits = {name: ProgressCell(ProgressState(state)) for name, state in zip(names, states.split(), strict=True)}
    cells = {COMMIT: commits, **({UNDO: {"": ProgressCell(ProgressState.RUNNING)}} if undo else {})}
    progress = Progress(ProgressKind.ROLLOUT, "Rollout to 3 nodes", STEPS, names, cells, running=running, error="x")
    sentence = describe_changes(progress)
    assert sentence.startswith(said) if said else not sentence


async def test_a_line_of_a_node_that_comes_while_the_console_closes_is_no_defect() -> None:
    async with console(console_states.rolling()) as it:
        await it.session.screen.log_pane.remove()
        it.workflow.tell(CommandOutput(node="node1", run=1, text="late"))
        await asyncio.sleep(0.2)


async def test_the_ring_is_watched_whatever_step_is_shown() -> None:
    async with console(console_states.looked("3.1.7", running=1)) as it:
        await it.press("r")
        assert "watch" in it.did
    async with console(console_states.fresh()) as it:
        await it.press("r")
        assert "watch" not in it.did, "no ring runs yet"


async def test_the_doctor_says_what_a_fix_has_ended() -> None:
    async with console(replace(console_states.ring(healthy=False), doctor=(console_states.FIREWALL,))) as it:
        await it.press("d", "enter", "y")
        assert f"Fixed: {console_states.FIREWALL.what}" in it.words
        assert "The doctor found nothing wrong." in it.text
        await it.press("r")
        assert "Fixed:" not in it.text


async def test_the_doctor_does_not_call_fixed_what_it_cannot_see_any_more() -> None:
    lost = Finding(Severity.ERROR, NODE_UNREACHABLE, "node3 cannot be reached.", console_states.FIREWALL.node)
    async with console(replace(console_states.ring(healthy=False), doctor=(console_states.FIREWALL, lost))) as it:
        await it.press("d", "enter", "y")
        assert "node3 cannot be reached." in it.words
        assert "Fixed:" not in it.text


async def test_what_is_fine_is_counted_and_shown_on_demand() -> None:
    async with console(console_states.lacking()) as it:
        assert "It is fine." not in it.text
        await it.press("o")
        assert "✓ It is fine." in it.text


async def test_what_was_under_way_when_work_ended_no_longer_counts() -> None:
    running = console_states.at(Step.SOFTWARE, console_states.rolling())
    ended = replace(running.progress, kind=ProgressKind.INSTALL, running=False, error="The build was stopped.")
    async with console(replace(running, progress=ended, busy="", busy_since=None), (100, 40)) as it:
        assert "· ended here" in it.text
        assert "The build was stopped." in it.text
        assert "corosync -t" not in it.text
        assert "waits for 3 members" not in it.text
