"""The causes that `status` and the header repeat from the monitor's diagnosis."""

from dataclasses import replace

import pytest

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Finding, Severity
from corotui.cluster.subject import Role
from corotui.diagnosis.doctor.assess.stored.for_status import recorded_causes
from corotui.diagnosis.doctor.guidance import Diagnosis
from corotui.monitor.diagnosis_trigger import symptoms_of
from corotui.monitor.events.kinds import EventFields, EventKind
from corotui.monitor.model import RingEvent
from corotui.past.periods import Period
from corotui.past.ring.model import Disturbance, DisturbanceKind, Interval, IntervalKind, RingPast, Stability
from corotui.views.header import render_header
from corotui.views.layout import RenderContext
from corotui.workflow.diagnosis.announcements import Announcements
from tests.support import console_states
from tests.support.states import NAMES, NOW

AT = NOW - 600
EVENT = RingEvent(AT, EventKind.DIAGNOSED, Severity.ERROR, "node3", EventFields(code="host-firewall", title="A rule"))
OBSERVED = (Period(AT - 60, NOW),)
LOST = Finding(Severity.ERROR, "member-missing", "node3 is missing.", "node3", basis=SEEN)


def ring_with(*intervals, findings=(LOST,), observed=OBSERVED):
    stability = Stability(NOW, observed=observed, past=RingPast(intervals=intervals))
    return replace(console_states.ring(healthy=False).ring, findings=findings, stability=stability)


def membership(nodes, since):
    return Interval(IntervalKind.MEMBERSHIP, nodes, since, NOW)


def test_cause_lasts_while_its_node_has_only_left():
    ring = ring_with(membership(NAMES, AT - 60), membership(("node3",), AT + 5), membership(NAMES[:2], AT + 5))
    assert recorded_causes([EVENT, EVENT], ring) == [EVENT]


@pytest.mark.parametrize(
    "ring",
    [
        ring_with(membership(NAMES, AT + 20)),
        ring_with(membership(("node3",), AT + 300)),
        ring_with(Interval(IntervalKind.PATH_DOWN, NAMES[1:], AT - 2, AT + 20)),
        ring_with(findings=(replace(LOST, node="node2"),)),
        ring_with(observed=()),
    ],
    ids=["rejoined", "restarted", "link returned", "another node", "no log"],
)
def test_cause_is_dropped_unless_the_logs_show_that_the_fault_has_lasted(ring):
    assert recorded_causes([EVENT], ring) == []


def test_header_names_the_cause_of_a_current_diagnosis_only():
    state = replace(console_states.ring(healthy=False), ring=ring_with())
    cause = Finding(Severity.ERROR, "host-firewall", "A rule drops packets.", "node3", role=Role.PROBLEM, basis=SEEN)
    for symptoms, is_named in ((symptoms_of(state.ring), True), (frozenset(), False)):
        header = render_header(replace(state, diagnosis=Diagnosis(NOW, symptoms, (cause,))), RenderContext(80, NOW))
        assert ("host firewall" in header.plain) is is_named


@pytest.mark.parametrize(("node", "place"), [("node3", ""), (None, "web")])
def test_header_is_not_healthy_between_two_rounds_of_a_diagnosed_loop(node, place):
    state = console_states.ring()
    loop = Finding(Severity.ERROR, "restarts", "", node, place, role=Role.PROBLEM, disturbs=("web",), basis=SEEN)
    assert "healthy" in render_header(state, RenderContext(80, NOW)).plain
    header = render_header(
        replace(state, diagnosis=Diagnosis(NOW, frozenset(), (loop,), is_complete=True)), RenderContext(80, NOW)
    ).plain
    assert ("healthy" in header, (node or place) in header) == (False, True)


@pytest.mark.parametrize("code", ["node-unreachable", "pacemaker-stopped", "resource-stopped"])
def test_cause_is_dropped_if_the_log_of_the_ring_would_not_show_its_end(code):
    assert recorded_causes([replace(EVENT, fields=replace(EVENT.fields, code=code))], ring_with()) == []


def test_cause_is_dropped_once_the_ring_is_healthy():
    assert recorded_causes([EVENT], replace(ring_with(), healthy=True)) == []


def diagnosed(code, at, node="node3", since=None):
    return replace(EVENT, at=at, node=node, fields=replace(EVENT.fields, code=code, since=since or at - 5))


@pytest.mark.parametrize("seconds", [6, 300])
def test_later_diagnosis_of_a_node_replaces_the_earlier_one(seconds):
    rule = diagnosed("host-firewall", AT)
    assert recorded_causes([diagnosed("packet-loss", AT - seconds), rule], ring_with()) == [rule]
    assert recorded_causes([rule, diagnosed("node-unreachable", AT + seconds)], ring_with()) == []


def test_causes_of_one_diagnosis_or_of_other_nodes_stay():
    events = [
        diagnosed("host-firewall", AT, since=AT - 5),
        diagnosed("authkey-differs", AT + 0.001, since=AT - 5),
        diagnosed("authkey-differs", AT + 100, "node2"),
        diagnosed("resource-failed", AT + 200),
    ]
    assert recorded_causes(events, ring_with()) == events[:2]


def test_cause_is_dropped_if_its_node_recovered_while_the_doctor_was_working():
    ring = ring_with(membership(("node3",), AT - 60), membership(NAMES, AT - 2), membership(("node3",), AT + 5))
    assert recorded_causes([diagnosed("host-firewall", AT)], ring) == []


def test_cause_is_not_about_a_loss_that_began_later():
    """The log of the lost node is unread, so only the others show when it left."""
    ring = ring_with()
    loss = Disturbance(DisturbanceKind.ABSENCE, AT + 40, None, ("node3",))
    ring = replace(ring, stability=replace(ring.stability, past=RingPast(disturbances=(loss,))))
    assert recorded_causes([diagnosed("packet-loss", AT)], ring) == []
    problem = Finding(Severity.ERROR, "packet-loss", "Packets are lost.", "node3", role=Role.PROBLEM, basis=SEEN)
    assert Diagnosis(AT, frozenset(), (problem,)).lasting_causes(ring) == []
    assert Diagnosis(AT + 38, frozenset(), (problem,)).lasting_causes(ring) == [problem]


def test_cause_is_recorded_again_for_the_next_fault_of_its_node(monkeypatch):
    rule = Finding(Severity.ERROR, "host-firewall", "A rule drops packets.", "node3", role=Role.PROBLEM, basis=SEEN)
    key = replace(rule, code="authkey-differs")
    announcements = Announcements()

    def recorded(at, ring, *problems):
        monkeypatch.setattr("time.time", lambda: at + 5)
        events = announcements.events_for(Diagnosis(at, symptoms_of(ring), problems, is_complete=True), ring)
        return [event.fields.code for event in events]

    lost = ring_with(membership(("node3",), AT - 10))
    again = ring_with(membership(("node3",), AT - 10), membership(NAMES, AT + 50), membership(("node3",), AT + 60))
    assert recorded(AT, lost, rule) == ["host-firewall"]
    assert recorded(AT + 20, lost, rule) == []
    assert recorded(AT + 61, again, rule) == ["host-firewall"]
    assert recorded(AT + 80, again, rule, key) == ["authkey-differs"]
    assert recorded(AT + 100, again, rule) == []
    assert recorded(AT + 120, again, rule) == ["host-firewall"]
