"""The progress table shows what has gone wrong first, and what the change is waiting for."""

from __future__ import annotations

from corotui.cluster.events import ProgressState, StepChanged, Waiting
from corotui.console.render.layout import RenderContext
from corotui.console.render.progress import render_progress
from corotui.workflow.state import Progress, ProgressKind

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
