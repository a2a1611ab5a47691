"""A link flaps if it keeps failing and coming back. A later or an explained failure is a fault of its own."""

from dataclasses import replace

import pytest

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Finding, Severity
from corotui.diagnosis.doctor.guidance import Diagnosis
from corotui.monitor.diagnosis_trigger import DiagnosisSchedule, symptoms_of
from corotui.monitor.events.kinds import EventFields, EventKind
from corotui.monitor.health import HealthKind, HealthProblem
from corotui.monitor.model import Ring, RingEvent
from corotui.monitor.stability.diagnosed import DiagnosedSettings
from corotui.monitor.stability.text import describe_instability
from corotui.past.ring.flapping import flapping_links
from corotui.past.ring.model import Disturbance, DisturbanceKind
from tests.support.ring_logs import NOW, RING
from tests.support.stability import failed_link, with_past

FLAPS = [failed_link("node3", 0, NOW - age, 5) for age in (400, 250, 100)]


def with_link_down(*disturbances: Disturbance) -> Ring:
    views = []
    for view in RING.nodes:
        links = [
            replace(link, connected=link.link != 0 or "node3" not in (view.name, link.peer)) for link in view.links
        ]
        views.append(replace(view, links=tuple(links)))
    return with_past(replace(RING, nodes=tuple(views)), NOW, *disturbances)


@pytest.mark.parametrize(("link", "text"), [(0, "link 0 to node3 keeps"), (None, "all links to node3 keep")])
def test_verb_agrees_with_the_number_of_links(link: int | None, text: str) -> None:
    ring = with_past(RING, NOW, *(replace(failure, link=link) for failure in FLAPS))
    assert describe_instability(ring.stability) == f"{text} failing"


def test_lasting_failure_after_two_repaired_ones_is_no_flapping() -> None:
    assert not flapping_links([*FLAPS[1:], failed_link("node3", 0, NOW - 3, None)], NOW)


@pytest.mark.parametrize(("age", "count", "is_ongoing"), [(3, 4, True), (20, 3, False)])
def test_failure_belongs_to_the_series_until_it_outlasts_the_others(age: int, count: int, is_ongoing: bool) -> None:
    ring = with_link_down(*FLAPS, failed_link("node3", 0, NOW - age, None))
    (link,) = ring.stability.flapping
    assert (link.count, link.is_ongoing) == (count, is_ongoing)
    kinds = {symptom.kind for symptom in symptoms_of(ring)}
    assert kinds == {HealthKind.UNSTABLE if is_ongoing else HealthKind.LINK}, "a new symptom starts a diagnosis"


@pytest.mark.parametrize(("node", "is_ongoing"), [("node3", False), ("node2", True)])
def test_series_ends_with_the_next_fault_of_its_node(node: str, is_ongoing: bool) -> None:
    (link,) = flapping_links([*FLAPS, Disturbance(DisturbanceKind.ABSENCE, NOW - 50, None, (node,))], NOW)
    assert link.is_ongoing is is_ongoing


@pytest.mark.parametrize(("seconds", "count"), [(3, 1), (40, 0)])
def test_long_failure_of_one_path_is_not_counted_for_one_of_its_ends(seconds: int, count: int) -> None:
    of_path = replace(FLAPS[2], nodes=("node1", "node3"), seconds=seconds)
    assert len(flapping_links([*FLAPS[:2], of_path], NOW)) == count


@pytest.mark.parametrize(
    ("code", "node", "link", "age", "count"),
    [
        ("host-firewall", "node3", 0, 98, 0),
        ("no-carrier", "node3", 0, 98, 1),
        ("host-firewall", "node2", 0, 98, 1),
        ("host-firewall", "node3", 1, 98, 1),
        ("host-firewall", "node3", 0, 80, 1),
    ],
    ids=["setting", "cable", "other node", "other link", "other time"],
)
def test_failure_with_a_diagnosed_setting_is_no_flap(code: str, node: str, link: int, age: int, count: int) -> None:
    diagnosed = DiagnosedSettings()
    fields = EventFields(nodes=(node,), link=link, code=code, is_certain=True)
    diagnosed.note(RingEvent(NOW - age, EventKind.DIAGNOSED, Severity.WARNING, node, fields))
    assert len(flapping_links(list(map(diagnosed.explain, FLAPS)), NOW)) == count


def test_lasting_fault_is_diagnosed_soon_however_many_faults_came_before() -> None:
    schedule = DiagnosisSchedule()
    for now in range(0, 500, 5):
        schedule.start_for_change(frozenset({HealthProblem(HealthKind.MEMBERSHIP, node=str(now))}), now)
    lasting = frozenset({HealthProblem(HealthKind.LINK)})
    for now in range(500, 530):  # a diagnosis has just ended, so the whole pause is ahead
        if schedule.start_for_change(frozenset({HealthProblem(HealthKind.VOTES, str(now))}), now):
            break
    assert any(schedule.start_for_change(lasting, later) for later in range(now + 1, now + 10))


@pytest.mark.parametrize(("ages", "is_loop"), [((40, 25, 10), True), ((100, 85, 70), False), ((200, 100, 10), False)])
def test_node_that_keeps_being_restarted_is_a_symptom_while_it_is_a_member(ages: tuple, is_loop: bool) -> None:
    stops = [Disturbance(DisturbanceKind.ABSENCE, NOW - age, 3, ("node2",), is_planned=True) for age in ages]
    ring = with_past(RING, NOW, *stops)
    assert ring.stability.is_unstable is is_loop
    assert [symptom.node for symptom in symptoms_of(ring)] == ["node2"] * is_loop


@pytest.mark.parametrize(("overdue_in", "left", "has_ended"), [(20, 50, True), (40, 50, False), (20, 15, False)])
def test_loop_of_corosync_has_ended_if_its_node_has_not_left_in_time(overdue_in, left: int, has_ended: bool) -> None:
    loop = Finding(Severity.ERROR, "restarts", "", "node2", disturbs=("node2",), overdue_in=overdue_in, basis=SEEN)
    ring = with_past(RING, NOW, Disturbance(DisturbanceKind.ABSENCE, NOW - left, 3, ("node2",), is_planned=True))
    assert Diagnosis(NOW - 30, frozenset(), (loop,)).is_overtaken(ring) is has_ended
