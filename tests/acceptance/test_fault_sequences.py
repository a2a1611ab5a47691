"""Twenty faults in a row on one cluster with Pacemaker, while a console is open."""

import pytest

from tests.support.sequences.grading import Property, grade, observed_alone
from tests.support.sequences.recordings import ALONE, load_sequences, save_sequences
from tests.support.sequences.scenarios import sequence_of
from tests.support.sequences.staging import record_sequence

pytestmark = [pytest.mark.acceptance, pytest.mark.timeout(3600)]

SEED = 2


def test_faults_in_a_row_stay_apart(tmp_path) -> None:
    sequence = record_sequence(sequence_of(SEED), print)
    save_sequences(tmp_path / f"{SEED}.json.xz", sequence)
    print(f"To examine a step, run: python -m tests.bench.fault_sequences {tmp_path} --show {SEED} STEP")

    grades = grade(sequence, observed_alone(load_sequences(ALONE)))
    details = {result.number: (*result.lines, *result.notes) for result in grades if result.lines}
    failed = {name: [result.number for result in grades if result.misses[name]] for name in Property}
    assert failed[Property.AS_ALONE] == [], details
    assert failed[Property.STAYS] == [], details
    assert len(failed[Property.AGREE]) <= 1, details  # the views read a changing cluster at different moments
