"""A decision is made only by naming it, in the command and in the console."""

from dataclasses import replace

import pytest

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Finding, PacemakerChange, Remedy, RemedyKind, Severity, referring_to_doctor
from corotui.diagnosis.doctor.checks.shared.remedies import with_related_fixes
from corotui.diagnosis.doctor.guidance import Guidance

REPAIR = Remedy("clean up", "node1", ("a",), pacemaker_change=PacemakerChange.CLEAN_UP)
DECISION = Remedy("end the standby", "node2", ("b",), pacemaker_change=PacemakerChange.END_STANDBY)


def finding(*remedies: Remedy, code: str = "resource-stopped", node: str | None = None) -> Finding:
    return Finding(Severity.ERROR, code, "x", node=node, remedies=remedies, basis=SEEN)


def test_only_these_changes_of_pacemaker_are_repairs() -> None:
    repairs = {change for change in PacemakerChange if Remedy("x", pacemaker_change=change).kind is RemedyKind.REPAIR}
    assert repairs == {"start", "clean-up", "hold", "remove-constraint"}


def test_repair_brings_no_decision_along() -> None:
    assert finding(REPAIR, DECISION).chosen_remedies == (REPAIR,)
    chosen = finding(REPAIR, node="node1")
    assert with_related_fixes([chosen], [chosen, finding(DECISION, code="other", node="node1")]) == (chosen,)


@pytest.mark.parametrize("remedies", [(DECISION,), (Remedy("repair it", manual="Do it."), DECISION)])
def test_decision_is_offered_by_its_code_and_never_as_the_automatic_step(remedies: tuple[Remedy, ...]) -> None:
    step = Guidance(finding=finding(*remedies)).to_json()
    assert (step["automatic"], step["has_alternative"]) == (False, True)


def test_decision_stays_one_where_only_the_doctor_can_run_it() -> None:
    assert referring_to_doctor(finding(replace(DECISION, node=None))).remedies[0].is_decision
