"""What remains of a diagnosis when the cluster has changed, and to which problem its step belongs."""

from dataclasses import replace

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Finding, Remedy, Severity
from corotui.cluster.subject import Role
from corotui.diagnosis.doctor.guidance import Diagnosis, Guidance
from corotui.monitor.diagnosis_trigger import symptoms_of
from tests.support import console_states


def problem(code: str, node: str | None) -> Finding:
    return Finding(Severity.ERROR, code, code, node, remedies=(Remedy(f"fix {code}"),), role=Role.PROBLEM, basis=SEEN)


MISSING = problem("member-missing", "node3")
FIREWALL = problem("host-firewall", "node3")
RING = replace(console_states.ring(healthy=False).ring, findings=(MISSING,))


def test_only_causes_on_a_node_that_still_has_a_symptom_last() -> None:
    found = (problem("link-down", "node3"), MISSING, problem("route-missing", "node1"), FIREWALL)
    assert Diagnosis(0, frozenset(), found).lasting_causes(RING) == [FIREWALL]
    assert not Diagnosis(0, frozenset(), found).lasting_causes(console_states.ring().ring)


def test_preliminary_result_without_a_cause_leaves_the_known_one() -> None:
    known = Diagnosis(0, frozenset(), (FIREWALL,), is_complete=True)
    bare = Diagnosis(9, symptoms_of(RING), (MISSING,))
    assert not bare.replaces(known, RING)
    assert replace(bare, is_complete=True).replaces(known, RING)
    assert replace(bare, findings=(problem("authkey-differs", "node3"),)).replaces(known, RING)


def test_step_belongs_to_its_finding_and_to_the_cause_of_that() -> None:
    split = replace(problem("split-brain", None), role=Role.EFFECT, cause=FIREWALL.key)
    assert [Guidance(finding=split).step_for(item) for item in (FIREWALL, MISSING)] == ["fix split-brain", ""]
    assert Guidance(awaited="the fencing").step_for(FIREWALL) == ""
