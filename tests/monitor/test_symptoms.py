"""Which states start a diagnosis, and how often."""

from dataclasses import replace

from corotui.monitor.diagnosis_trigger import DiagnosisSchedule, symptoms_of
from corotui.monitor.health import HealthKind, HealthProblem
from corotui.monitor.verdict.decide import cluster_verdict
from tests.support import console_states, overviews
from tests.support.overviews import DB, NODES


def lost(node: str) -> frozenset[HealthProblem]:
    return frozenset({HealthProblem(HealthKind.MEMBERSHIP, node=node)})


def test_healthy_cluster_and_intended_states_have_no_symptoms() -> None:
    in_standby = overviews.with_services(DB, nodes=(replace(NODES[0], standby=True), *NODES[1:]))
    states = console_states.ring(), overviews.unstable(), in_standby, overviews.with_services(DB, maintenance=True)
    assert [symptoms_of(state.ring) for state in states] == [frozenset()] * 4


def test_standby_that_leaves_no_successor_is_no_symptom() -> None:
    nodes = tuple(replace(node, standby=node.name != "node2") for node in NODES)
    ring = overviews.with_services(overviews.VIP, nodes=nodes).ring
    assert cluster_verdict(ring).has(HealthKind.NO_SUCCESSOR)
    assert not symptoms_of(ring)


def test_symptoms_change_when_a_silent_node_leaves_the_membership() -> None:
    gone = console_states.ring(healthy=False).ring
    assert symptoms_of(gone) != symptoms_of(replace(gone, members=("node1", "node2", "node3")))


def test_flapping_fault_is_diagnosed_ever_less_often_but_a_new_one_immediately() -> None:
    schedule = DiagnosisSchedule()
    started = [now for now in range(0, 600, 10) if schedule.start_for_change(lost("a"), now)]
    assert started == [0, 10, 20, 50, 110, 230, 350, 470, 590]
    assert schedule.start_for_change(lost("b"), 591)


def test_ever_new_symptoms_cannot_keep_the_nodes_busy() -> None:
    schedule = DiagnosisSchedule()
    started = [now for now in range(0, 3600, 5) if schedule.start_for_change(lost(str(now)), now)]
    assert len([now for now in started if now >= 600]) <= 3000 / 20


def test_lasting_fault_is_diagnosed_again_at_doubling_intervals() -> None:
    schedule = DiagnosisSchedule()
    ages = [next(age for age in range(1000) if schedule.start_refresh(age)) for _ in range(8)]
    assert ages == [15, 30, 60, 120, 240, 480, 900, 900]
