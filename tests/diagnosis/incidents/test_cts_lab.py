"""`why`, `status` and the doctor after the recorded tests of Pacemaker's `cts-lab`, and the grading itself."""

from copy import deepcopy
from dataclasses import replace
from functools import cache
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from tests.support.cts import recordings, shell
from tests.support.cts.grading import Criterion, grade_step, graded_run
from tests.support.cts.recordings import RECORDINGS, SUFFIX, Run, RunWriter, View, load_run
from tests.support.cts.statements import false_statements, is_named
from tests.support.cts.truth import Act

LENGTHS = {"bookworm-3": 5, "bookworm-4": 6, "trixie-2": 10}
KNOWN_FAULTS: dict[tuple[str, int, Criterion], str] = {}
TRIXIE = RECORDINGS / f"trixie-2{SUFFIX}"
KILL = 1  # pacemaker-based is killed on node3, which is then fenced


def cases() -> list[object]:
    found = []
    for name, length in LENGTHS.items():
        for number in range(1, length + 1):
            for criterion in Criterion:
                reason = KNOWN_FAULTS.get((name, number, criterion))
                marks = [pytest.mark.xfail(reason=reason, strict=True, raises=AssertionError)] if reason else []
                found.append(pytest.param(name, number, criterion, marks=marks))
    return found


@cache
def recorded_grade(name: str, number: int) -> dict[Criterion, list[str]]:
    return grade_step(RECORDINGS / f"{name}{SUFFIX}", number)


@pytest.mark.slow
@pytest.mark.parametrize(("name", "number", "criterion"), cases())
def test_recorded_test_passes_its_grade(name: str, number: int, criterion: Criterion) -> None:
    assert recorded_grade(name, number)[criterion] == []


@pytest.mark.slow
@pytest.mark.parametrize("number", [10, 21], ids=["split without fencing", "stop of all nodes"])
def test_outage_is_true_beside_an_old_instance_or_a_slow_answer(number: int) -> None:
    assert recorded_grade("known/trixie-1", number)[Criterion.TRUE] == []


@pytest.mark.slow
def test_every_recorded_test_is_graded() -> None:
    assert {run.name: len(run.steps) - 1 for run in map(load_run, recordings.run_paths())} == LENGTHS


@cache
def answer_after_kill() -> dict:
    return graded_run(TRIXIE)[0].replay(KILL, View.WHY, "--json").document


def errors_after_kill(answer: dict) -> list[str]:
    run, truth = graded_run(TRIXIE)
    step = run.steps[KILL]
    return list(false_statements(truth, answer, step.began, step.conversations[View.WHY].began))


def test_killed_daemon_is_the_trigger_of_its_fencing() -> None:
    kill = next(action for action in graded_run(TRIXIE)[1].actions if action.act is Act.KILL)
    incident = answer_after_kill()["incidents"][0]
    assert is_named(kill, incident)
    assert not is_named(replace(kill, node="node1"), incident)
    assert not is_named(replace(kill, subject="pacemaker-attrd"), incident)
    assert not is_named(replace(kill, began=kill.began + 60, ended=kill.ended + 60), incident)
    assert errors_after_kill(answer_after_kill()) == []


@pytest.mark.parametrize(
    ("part", "lie"),
    [
        ("trigger", {"node": "node1"}),
        ("trigger", {"subject": "pacemaker-controld"}),
        ("trigger", {"kind": "network"}),
        ("trigger", {"kind": "administrator"}),
        ("fencings", {"target": "node2"}),
        ("fencings", {"outcome": "failed"}),
        ("downtimes", {"kind": "resource", "resource": "rsc_node1"}),
        ("downtimes", {"kind": "quorum", "nodes": ["node1"]}),
        ("downtimes", {"at_least": 600.0}),
        ("downtimes", {"ending": "ongoing", "end": None, "at_least": 600.0}),
    ],
)
def test_grading_notices_a_false_statement(part: str, lie: dict) -> None:
    answer = deepcopy(answer_after_kill())
    statement = answer["incidents"][0][part]
    (statement if part == "trigger" else statement[0]).update(lie)
    assert errors_after_kill(answer)


def test_grading_notices_a_false_overlap() -> None:
    answer = deepcopy(answer_after_kill())
    incident = answer["incidents"][0]
    lie = {"resource": "rsc_node1", "nodes": ["node1", "node2"], "is_promoted": False, "text": ""}
    incident["overlaps"] = [{**lie, "start": incident["start"], "at_least": 5.0}]
    assert errors_after_kill(answer)


def test_saved_steps_load_unchanged(tmp_path) -> None:
    steps = graded_run(TRIXIE)[0].steps[:1]
    with RunWriter(tmp_path / f"copy{SUFFIX}") as writer:
        writer.add(steps[0])
    assert load_run(tmp_path / f"copy{SUFFIX}") == Run("copy", steps)


@pytest.mark.slow
def test_replay_adds_the_lines_of_a_message_that_was_learned_later() -> None:
    run = graded_run(TRIXIE)[0]
    step = run.steps[KILL]
    conversation = step.conversations[View.WHY]
    phrase = next(phrase for phrase in step.phrases.splitlines() if phrase in " terminated with signal 9 (Killed)")
    replies = []
    for reply in conversation.replies:
        lines = [line for line in reply.stdout.splitlines(keepends=True) if phrase not in line]
        replies.append(replace(reply, stdout="".join(lines)))
    unaware = replace(step, conversations={View.WHY: replace(conversation, replies=tuple(replies))})
    older = replace(unaware, phrases=step.phrases.replace(phrase, ""))

    def trigger(last: recordings.Step) -> dict:
        return Run("", (run.steps[0], last)).replay(KILL, View.WHY, "--json").document["incidents"][0]["trigger"]

    assert trigger(older) == trigger(step) != trigger(unaware)


@pytest.mark.parametrize(
    ("node", "command", "is_run"),
    [
        ("node1", "killall -9 corosync", True),
        ("localhost", "true", False),
        ("node1", "nmap --version", False),
        ("node1", "/usr/sbin/dlm_tool dump", False),
    ],
)
def test_suite_runs_only_harmless_commands_on_its_nodes(node: str, command: str, is_run: bool, monkeypatch) -> None:
    nodes = Mock()
    nodes.load_running().to_practice().nodes = [SimpleNamespace(name="node1")]
    nodes.run_in_node.return_value = SimpleNamespace(returncode=0, stdout=b"")
    monkeypatch.setattr(shell, "lifecycle", nodes)
    shell.NodeShell("practice")(node, command)
    assert nodes.run_in_node.called is is_run
