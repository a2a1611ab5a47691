"""Recorded faults that follow each other on one cluster stay apart in every view."""

from dataclasses import replace
from functools import cache
from itertools import pairwise

import pytest

from tests.support.cases.scenarios import Course, Stack
from tests.support.sequences.answers import Cause, Verdict, View, header_view
from tests.support.sequences.grading import Property, References, StepGrade, grade, observed_alone
from tests.support.sequences.recordings import ALONE, RECORDINGS, RecordedSequence, load_sequences
from tests.support.sequences.scenarios import LENGTH, cluster_of, sequence_of

SEED = 2


@cache
def recorded() -> RecordedSequence:
    return load_sequences(RECORDINGS / f"{SEED}.json.xz")[0]


@cache
def alone() -> References:
    return observed_alone(load_sequences(ALONE))


@cache
def grades() -> list[StepGrade]:
    return grade(recorded(), alone())


@pytest.mark.slow
@pytest.mark.parametrize("name", Property)
@pytest.mark.parametrize("number", range(1, LENGTH + 1))
def test_fault_in_recorded_sequence_has_property(number: int, name: Property) -> None:
    assert grades()[number - 1].misses[name] == []


def _sequence_of_single(name: str) -> RecordedSequence:
    """Return a sequence of one fault on node2, whose last answer of `why` counts as the one after its repair."""
    step = alone()[Stack.FENCED, name].recorded
    return RecordedSequence(cluster_of(Stack.FENCED), (replace(step, repaired=step.during),), {})


@pytest.mark.slow
def test_grading_notices_the_cause_of_another_fault() -> None:
    sequence = _sequence_of_single("host-firewall")
    (step,) = sequence.steps
    assert grade(sequence, alone())[0].lines == []
    for wrong in (replace(step.step, name="route-missing"), replace(step.step, node="node3")):
        (result,) = grade(replace(sequence, steps=(replace(step, step=wrong),)), alone())
        assert result.misses[Property.AS_ALONE]


@pytest.mark.slow
def test_grading_notices_a_cause_that_is_lost_later() -> None:
    sequence = _sequence_of_single("host-firewall")
    (step,) = sequence.steps
    settings = {name: content for name, content in step.during.files.items() if "history" not in name}
    forgetful = replace(step, began=step.during.at, during=replace(step.during, files=settings))
    first, _ = grade(replace(sequence, steps=(step, forgetful)), alone())
    assert first.misses[Property.STAYS]


@pytest.mark.slow
@pytest.mark.parametrize("facts", ["● healthy", "✗ node3 is lost", "✗ node2 is lost · cause: route missing"])
def test_grading_notices_a_header_that_contradicts_the_doctor(facts: str) -> None:
    sequence = _sequence_of_single("host-firewall")
    (step,) = sequence.steps
    changed = replace(step, during=replace(step.during, headers=(f"db   {facts}   quorate",)))
    assert grade(replace(sequence, steps=(changed,)), alone())[0].misses[Property.AGREE]


@pytest.mark.parametrize(
    ("line", "view"),
    [
        ("corotui  db   ● healthy      2 services started · quorate", View(Verdict.HEALTHY, (), frozenset())),
        ("db   ! unstable: 1 token loss · db failed earlier    quorate", View(Verdict.RECOVERED, (), frozenset())),
        (
            "db   ✗ node2 is lost · likely cause: silent drop    quorate, 2 of 3 members",
            View(Verdict.BROKEN, (Cause("silent-drop"),), frozenset({"node2"})),
        ),
    ],
)
def test_header_is_reduced_to_verdict_cause_and_nodes(line: str, view: View) -> None:
    assert header_view(line) == view


def test_sequences_have_quick_overlapping_repeated_and_looping_faults() -> None:
    assert sequence_of(SEED) == sequence_of(SEED) != sequence_of(SEED + 1)
    sequences = [sequence_of(seed) for seed in range(1, 6)]
    pairs = [pair for sequence in sequences for pair in pairwise(sequence.steps)]
    assert {sequence.cluster.stack for sequence in sequences} == {Stack.FENCED, Stack.PLAIN}
    assert any(second.gap == 0 and not second.overlaps and second.node == first.node for first, second in pairs)
    assert any(second.overlaps for _, second in pairs)
    assert not any(first.overlaps and second.overlaps for first, second in pairs)
    assert {second.fault.course for _, second in pairs} == set(Course)
