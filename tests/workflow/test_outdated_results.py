"""A failure that the console shows disappears when newer data contradicts it."""

from dataclasses import replace

import pytest

from corotui.diagnosis.doctor.guidance import Diagnosis
from corotui.engine.observe.outages import MeasuredOutage
from corotui.engine.outcome import Outcome
from corotui.engine.status import RolloutStatus
from corotui.monitor.services.check_result import CheckOutcome, ServiceCheckResult
from corotui.workflow.outdated_results import is_error_outdated
from corotui.workflow.state import FixFailure, Progress, ProgressKind
from tests.support import overviews
from tests.support.console_states import FIREWALL
from tests.support.states import NOW

UP = overviews.database()
SERVICE = UP.ring.services[0].name
ERROR = "It has been down since 15:02:22."


def after_change(until: float | None = None):
    outcome = Outcome(RolloutStatus.FAILED, ERROR, outages=(MeasuredOutage(SERVICE, NOW - 9, until),))
    return replace(UP, error=ERROR, outcome=outcome, progress=Progress(ProgressKind.ROLLOUT, "", (), (), error=ERROR))


def test_outage_is_reported_until_the_service_is_up() -> None:
    assert not is_error_outdated(after_change(), overviews.failover().ring)
    assert is_error_outdated(after_change(), UP.ring)


@pytest.mark.parametrize("outcome", [CheckOutcome.FAILED, CheckOutcome.PENDING])
def test_service_is_not_up_before_its_check_has_passed(outcome: CheckOutcome) -> None:
    assert not is_error_outdated(after_change(), replace(UP.ring, checks=(ServiceCheckResult(SERVICE, outcome),)))


def test_failure_that_is_still_true_stays() -> None:
    assert not is_error_outdated(after_change(until=NOW - 2), UP.ring)
    assert not is_error_outdated(replace(after_change(), error="A later refusal."), UP.ring)


@pytest.mark.parametrize(
    ("diagnosis", "is_outdated"),
    [
        (Diagnosis(NOW, frozenset(), (FIREWALL,), is_complete=True), False),
        (Diagnosis(NOW, frozenset()), False),
        (Diagnosis(NOW, frozenset(), is_complete=True), True),
        (None, True),
    ],
    ids=["remains", "preliminary", "repaired", "no symptoms"],
)
def test_failed_fix_is_reported_while_its_problem_lasts(diagnosis: Diagnosis | None, is_outdated: bool) -> None:
    state = replace(UP, error=ERROR, fix_failure=FixFailure(ERROR, FIREWALL.key), diagnosis=diagnosis)
    assert is_error_outdated(state, UP.ring) is is_outdated
