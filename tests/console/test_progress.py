"""The progress table shows what has gone wrong first, and what the change is waiting for."""

from dataclasses import replace

import pytest

from corotui.cluster.events import ProgressState, StepChanged, Waiting
from corotui.monitor.changes.unfinished import UnfinishedChange
from corotui.stack.pacemaker.resource import PendingAction, Resource
from corotui.stack.pacemaker.status import Pacemaker, PacemakerStatus
from corotui.views.layout import RenderContext
from corotui.views.progress import render_progress
from corotui.workflow.state import Progress, ProgressKind, Step
from tests.support import console_states
from tests.support.open_console import console
from tests.support.states import NOW

RUNNING = Progress(
    ProgressKind.ROLLOUT,
    "Restart",
    ("start",),
    ("node1",),
    running=True,
    waiting=Waiting(what="probes", limit=90, at=100.0),
    warnings=("db is down.",),
)


def lines(progress: Progress) -> list[str]:
    return [row.line.plain for row in render_progress(progress, RenderContext(80, 112.0))]


def test_warning_comes_first_and_the_wait_has_its_time() -> None:
    first, *_, last = lines(RUNNING)
    assert first.endswith("db is down.")
    assert last.endswith("probes  12 s, timeout 90 s")


def test_final_message_replaces_the_warning_even_if_a_step_has_a_part_of_it() -> None:
    failed = RUNNING.after(StepChanged(step="resources", state=ProgressState.FAILED, detail="node1 did not rejoin"))
    shown = lines(failed.ended("db is up again. node1 did not rejoin."))
    assert shown[0].endswith("db is up again. node1 did not rejoin.")
    assert not [line for line in shown[1:] if "db is" in line or "probes" in line]


@pytest.mark.parametrize("step", [Step.RING, Step.NODES, Step.ROLLOUT])
async def test_every_screen_shows_the_deviation_and_the_wait_once(step: Step) -> None:
    progress = replace(RUNNING, waiting=Waiting(what="probes", limit=90, at=NOW - 12))
    state = replace(console_states.ring(), step=step, progress=progress, busy="restarting")
    async with console(state) as ui:
        assert ui.words.count("db is down.") == 1
        assert ui.words.count("Waiting for probes 12 s, timeout 90 s") == 1
        final = "db is up again."
        await ui.become(replace(state, progress=progress.ended(final), busy="", error=final))
        assert ui.words.count(final) == 1
        assert "db is down." not in ui.words
        assert "Waiting for" not in ui.words


async def test_header_shows_a_service_that_a_running_change_is_stopping() -> None:
    state = console_states.ring()
    web = Resource("web", nodes=("node1",), transitions={"node1": PendingAction.STOPPING})
    pacemaker = Pacemaker(PacemakerStatus.KNOWN, resources=(web,))
    ring = replace(state.ring, pacemaker=pacemaker, change=UnfinishedChange("Stop", NOW, "", is_running=True))
    async with console(replace(state, ring=ring)) as ui:
        assert "web is down" in ui.lines[0]


def test_state_of_a_running_step_is_not_claimed_after_a_deviation() -> None:
    held = RUNNING.after(StepChanged(step="resources", state=ProgressState.RUNNING, detail="unmanaged"))
    assert "unmanaged" in " ".join(lines(replace(held, warnings=())))
    assert "unmanaged" not in " ".join(lines(held))


@pytest.mark.parametrize(("keys", "error", "runs"), [("r", "", 1), ("rr", "", 1), ("rl", "", 0), ("r", "No route.", 0)])
async def test_key_waits_for_a_query_unless_another_key_or_an_error_follows(keys, error, runs) -> None:
    idle = console_states.ring()
    async with console(idle) as ui:
        before = ui.called.count("discover")
        await ui.become(replace(idle, busy="gathering facts"))
        await ui.press(*keys)
        assert ui.called.count("discover") == before
        await ui.become(replace(idle, error=error))
        await ui.until(lambda: ui.session.held_key is None)  # a held key runs with the next frame
        await ui.settle()
        assert ui.called.count("discover") == before + runs
