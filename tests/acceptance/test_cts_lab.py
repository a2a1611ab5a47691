"""One round of Pacemaker's own suite on each of its releases."""

import pytest

from tests.support.cts.grading import grade_step
from tests.support.cts.recordings import SUFFIX, RunWriter
from tests.support.cts.staging import run_tests
from tests.support.cts.suite import RELEASES

pytestmark = [pytest.mark.acceptance, pytest.mark.timeout(7200)]

ROUND = 27  # 20 tests, and the kills of 7 daemons


@pytest.mark.parametrize("release", RELEASES)
def test_each_test_of_cts_lab_is_explained_without_a_false_alarm(release, tmp_path):
    path = tmp_path / f"{release}-1{SUFFIX}"
    with RunWriter(path) as writer:
        for step in run_tests(release, seed=1, count=ROUND):
            writer.add(step)
    grades = {number: grade_step(path, number) for number in range(1, ROUND + 1)}
    failed = {number: grade for number, grade in grades.items() if any(grade.values())}
    assert not failed, f"Run `python -m tests.bench.cts_lab {path} --show N`."
