"""StepReporter prints one line per step, restarted node and wait."""

import asyncio
import io
import sys
import time
from collections.abc import Sequence
from dataclasses import replace

import pytest

from corotui.cli import steps
from corotui.cli.output import Output
from corotui.cli.steps import StepReporter
from corotui.cluster.events import (
    CommandEnded,
    CommandOutput,
    CommandStarted,
    Connection,
    Event,
    NodeState,
    ProgressState,
    StepChanged,
    Waiting,
)

RUNNING = ProgressState.RUNNING
DONE = ProgressState.DONE
FAILED = ProgressState.FAILED
SKIPPED = ProgressState.SKIPPED
NAMES = ("node1", "node2", "node3")


def changed(
    step: str, state: ProgressState, node: str | None = None, detail: str = "", *, at: float = 0.0
) -> StepChanged:
    return StepChanged(step=step, state=state, node=node, detail=detail, at=at)


def step(name: str, nodes: Sequence[str] = NAMES, state: ProgressState = DONE) -> list[Event]:
    """Return the events of a step that takes 0.4 s and ends in `state` on the given nodes."""
    return [
        *(changed(name, RUNNING, node) for node in nodes),
        *(changed(name, state, node, at=0.4) for node in nodes),
    ]


class Terminal(io.StringIO):
    encoding = "utf-8"

    def isatty(self) -> bool:
        return True


def lines(capsys: pytest.CaptureFixture[str], *events: Event, verbose: bool = False) -> list[str]:
    reporter = StepReporter(Output(json=False), verbose=verbose)
    for event in events:
        reporter.event(event)
    reporter.close()
    return capsys.readouterr().err.splitlines()


@pytest.mark.parametrize(
    ("events", "expected"),
    [
        ([*step("stage"), changed("stage", DONE, at=0.4)], ["✓ stage       node1, node2 and node3  0.4 s"]),
        (step("stage", [f"n{number}" for number in range(16)]), ["✓ stage       n0, n1, n2, n3 and 12 more  0.4 s"]),
        (
            [
                changed("ring", RUNNING),
                changed("ring", DONE, "node1", "ring 1.2"),
                changed("ring", DONE, None, "3 of 3"),
            ],
            ["✓ ring        3 of 3  0.00 s"],
        ),
        (
            [*step("test", NAMES[1:]), changed("test", FAILED, "node1", "parser error"), changed("test", FAILED)],
            ["✓ test        node2 and node3  0.4 s", "✗ test        node1: parser error  0.4 s"],
        ),
        ([*step("commit", NAMES[:1], SKIPPED), changed("commit", DONE)], []),
        ([changed("ring", DONE)], []),
        ([changed("stage", DONE, detail="all"), changed("stage", DONE)], ["✓ stage       all  0.00 s"]),
        (
            [*step("fix", NAMES[:1]), *step("start", NAMES[1:2])],
            ["✓ fix         node1  0.4 s", "✓ node2       done  0.4 s"],
        ),
        (
            [changed("start", RUNNING, "node1"), changed("start", FAILED)],
            ["! start       node1: did not finish  0.00 s"],
        ),
        ([NodeState(node="node1", state=Connection.LOST, detail="reset")], ["  node1      connection lost: reset"]),
    ],
)
def test_step_line_shows_nodes_and_duration(
    events: list[Event], expected: list[str], capsys: pytest.CaptureFixture[str]
) -> None:
    assert lines(capsys, *events) == expected


def test_each_restarted_node_is_printed_immediately(capsys: pytest.CaptureFixture[str]) -> None:
    reporter = StepReporter(Output(json=False), verbose=False)
    reporter.event(changed("start", RUNNING, "node1"))
    reporter.event(changed("start", DONE, "node1", "restarted corosync", at=9.0))
    assert capsys.readouterr().err == "✓ node1       restarted corosync  9.0 s\n"
    reporter.event(changed("start", DONE, at=9.0))
    assert capsys.readouterr().err == ""


def test_finished_step_is_printed_when_its_work_ends(capsys: pytest.CaptureFixture[str]) -> None:
    reporter = StepReporter(Output(json=False), verbose=False)
    for event in step("fix", NAMES[:1]):
        reporter.event(event)
    reporter.activity("fixing")
    assert capsys.readouterr().err == ""  # another node may follow
    reporter.activity("")
    assert capsys.readouterr().err == "✓ fix         node1  0.4 s\n"


@pytest.mark.parametrize(
    ("event", "words"),
    [
        (Waiting(what="Pacemaker to stop on node1", limit=1800), "Pacemaker to stop on node1"),
        (StepChanged(step="test", state=RUNNING, node="node1", limit=1800), 'the step "test" on node1'),
    ],
)
async def test_wait_is_printed_into_a_pipe_with_its_time_and_timeout(
    event: Event, words: str, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(steps, "NEXT_LINE_AFTER", 0.0)
    reporter = StepReporter(Output(json=False), verbose=False, prints_waits=True)
    reporter.event(replace(event, at=time.time() - 120))
    await asyncio.sleep(1.2)
    first, second, *_ = capsys.readouterr().err.splitlines()
    reporter.close()
    assert first == second == f"  waiting for {words} (2 min, timeout 30 min)"


COMMAND = (
    CommandStarted(node="node1", command="sudo sh -s x", run=1, script="one\ntwo\n"),
    CommandOutput(node="node1", run=1, text="unpacking"),
    CommandEnded(node="node1", command="sudo sh -s x", run=1, exit_code=8, seconds=0.1),
)


def test_commands_are_shown_only_with_verbose(capsys: pytest.CaptureFixture[str]) -> None:
    assert lines(capsys, *COMMAND) == []
    assert lines(capsys, *COMMAND, verbose=True) == [
        "  node1      $ sudo sh -s x  (+2 lines)",
        "  node1        unpacking",
        "  node1        sudo sh -s x: exit code 8",
    ]


def test_status_line_shows_running_step(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "stderr", screen := Terminal())
    reporter = StepReporter(Output(json=False), verbose=False)
    for event in (*step("stage")[:4], COMMAND[1]):
        reporter.event(event)
    assert "\r  stage       1 of 3 nodes  node1: unpacking  " in screen.getvalue()
    reporter.close()
    reporter.activity("querying the nodes")
    assert screen.getvalue().rstrip().endswith("  querying the nodes ...")


def test_json_prints_one_line_per_event(capsys: pytest.CaptureFixture[str]) -> None:
    reporter = StepReporter(Output(json=True), verbose=False)
    for event in COMMAND:
        reporter.event(event)
    reporter.close()
    captured = capsys.readouterr()
    assert len(captured.out.splitlines()) == len(COMMAND)
    assert captured.err == ""
