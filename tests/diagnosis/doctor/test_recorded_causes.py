"""The causes that `status` and the header repeat from the monitor's diagnosis."""

from __future__ import annotations

from dataclasses import replace

import pytest

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Finding, Severity
from corotui.cluster.subject import Role
from corotui.console.render.header import render_header
from corotui.console.render.layout import RenderContext
from corotui.diagnosis.doctor.assess.stored.for_status import recorded_causes
from corotui.diagnosis.doctor.guidance import Diagnosis
from corotui.monitor.diagnosis_trigger import symptoms_of
from corotui.monitor.events.kinds import EventFields, EventKind
from corotui.monitor.model import RingEvent
from corotui.monitor.stability.model import Interval, IntervalKind, Period, RingPast, Stability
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


@pytest.mark.parametrize("code", ["node-unreachable", "pacemaker-stopped", "resource-stopped"])
def test_cause_is_dropped_if_the_log_of_the_ring_would_not_show_its_end(code):
    assert recorded_causes([replace(EVENT, fields=replace(EVENT.fields, code=code))], ring_with()) == []


def test_cause_is_dropped_once_the_ring_is_healthy():
    assert recorded_causes([EVENT], replace(ring_with(), healthy=True)) == []


@pytest.mark.parametrize(("seconds", "is_kept"), [(6, False), (300, True)])
def test_packet_loss_is_dropped_if_its_cause_was_found_moments_later(seconds, is_kept):
    loss = replace(EVENT, at=AT - seconds, fields=replace(EVENT.fields, code="packet-loss"))
    assert recorded_causes([loss, EVENT], ring_with()) == [loss] * is_kept + [EVENT]
