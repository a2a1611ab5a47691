"""For which diagnoses the nodes are queried for new lines."""

from dataclasses import replace

import pytest

from corotui.cluster.basis import SEEN, inferred
from corotui.cluster.extent import lasting
from corotui.cluster.finding import Finding, Remedy, Severity
from corotui.cluster.subject import Role
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.diagnosis.doctor.guidance import Diagnosis
from corotui.diagnosis.doctor.log_focus import FocusFinder, diagnosis_focus
from corotui.diagnosis.log_context.focus import LENGTH, services_focus
from corotui.monitor.services.check_result import CheckOutcome, ServiceCheckResult
from corotui.past.periods import Period
from corotui.past.ring.model import RingPast, ServiceTransition
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.resource_config import ResourceConfig
from tests.support import console_states, overviews
from tests.support.stability import with_past
from tests.support.states import NOW

RING = console_states.ring(healthy=False).ring
FIX = Remedy("open the port", "node3", commands=("true",))
SOLVED = Finding(Severity.ERROR, "host-firewall", "", "node3", remedies=(FIX,), role=Role.PROBLEM, basis=SEEN)
GUESS = replace(SOLVED, basis=inferred("Test it."))


@pytest.mark.parametrize(
    ("problem", "nodes"),
    [
        (SOLVED, None),
        (GUESS, ("node3",)),
        (replace(SOLVED, remedies=(Remedy("remove the cause", manual="Read the log."),)), ("node3",)),
    ],
    ids=["solved", "not certain", "no specific step"],
)
def test_only_an_unsolved_problem_has_a_focus(problem, nodes):
    focus = diagnosis_focus(Diagnosis(NOW, frozenset(), (problem,), ring=RING))
    assert (focus and focus.nodes) == nodes


def test_overloaded_node_is_spared():
    slow = NodeEvidence("node1", RING.nodes[0], hung=("journalctl timed out",))
    assert diagnosis_focus(Diagnosis(NOW, frozenset(), (GUESS,), evidence=(slow,), ring=RING)) is None


CIB = Cib(resources={"orders": ResourceConfig(agent="systemd:orders")}, agents={"orders": "systemd:orders"})


def test_lines_of_a_healthy_cluster_begin_after_its_last_failure():
    repaired = lasting(NOW - 400, NOW - 300, ["orders"])
    focus = services_focus(CIB, NOW, [repaired])
    assert NOW - 300 < focus.period(NOW).since < NOW - 290
    assert focus.earlier_troubles == (repaired,)
    assert services_focus(CIB, NOW + LENGTH, [repaired]).period(NOW + LENGTH).since == NOW


@pytest.mark.parametrize("is_over", [False, True])
def test_pause_that_is_over_does_not_hide_the_new_lines_of_the_services(is_over: bool) -> None:
    pause = Finding(Severity.WARNING, "scheduling-pause", "", "node3", role=Role.PROBLEM, basis=SEEN)
    diagnosis = Diagnosis(NOW, frozenset(), (replace(pause, may_be_over=is_over),), ring=replace(RING, cib=CIB))
    assert diagnosis_focus(diagnosis).is_narrow is is_over


@pytest.mark.parametrize(("watched_until", "began"), [(NOW - 5, NOW - 30), (NOW - 400, None)])
def test_lines_of_a_failed_check_begin_with_its_present_failure(watched_until: float, began: float | None) -> None:
    ring = overviews.database().ring
    name = ring.services[0].name
    last = min(NOW - 30, watched_until)
    states = ((last - 100, "down"), (last - 60, "up"), (last, "down"))
    services = tuple(ServiceTransition(at, name, state) for at, state in states)
    ring = with_past(ring, NOW, past=RingPast(services=services, watched=(Period(NOW - 900, watched_until),)))
    ring = replace(ring, checks=(ServiceCheckResult(name, CheckOutcome.FAILED, "node2"),))
    focus = FocusFinder(ring).of_resource(name)
    assert (focus.at, focus.nodes) == (began, ("node2",))
    assert focus.period(NOW).since > last - 60
