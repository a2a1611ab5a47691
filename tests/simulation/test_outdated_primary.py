"""The primary crashes, and then its successor does, before any fix has set a hold."""

import pytest

from tests.support.simulation.emergencies import cause_emergency

pytestmark = pytest.mark.root


def test_doctor_leads_to_the_promotion_of_the_newer_copy(tmp_path) -> None:
    emergency = cause_emergency("pair/crashes:node1,crashes:node2", tmp_path)
    emergency.follow_doctor()
    assert emergency.steps.count("data-crashed") == 1, "only the newer copy is recovered"
    assert (emergency.ending, emergency.violations) == ("up, next: nothing", [])
