"""Incidents that `corotui failover-test` has caused, in `why`, `watch` and the doctor."""

import pytest

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Finding, Severity
from corotui.diagnosis.doctor.assess.incidents import with_incidents
from corotui.diagnosis.incidents.analysis import analyse
from corotui.diagnosis.incidents.cluster_events import logged_events
from corotui.diagnosis.incidents.model import IncidentKind, TriggerKind
from corotui.diagnosis.incidents.text.incident import cause_text, short_cause
from corotui.logs.kinds import LogKind
from corotui.monitor.events.kinds import EventKind
from corotui.past.statements import Confidence
from tests.support.fencing_logs import (
    CRASHED,
    FAILED_RESOURCE,
    ISOLATED,
    LOST_FIRST,
    NOT_FENCED,
    PLANNED_STOP,
    REQUESTED,
    RETURNED,
    announced,
)
from tests.support.incident_logs import START, log_set, only_incident, shifted

TESTED = f"{announced('isolate')}\n{ISOLATED}{RETURNED}"
LINK_CUT = """
    102 a corosync [KNET  ] link: host: 2 link: 1 is down
    115 a corosync [KNET  ] rx: host: 2 link: 1 is up
"""
MOVE = """
    100.5 a schedulerd Actions: Move       db     ( b -> c )
    101 b controld Result of stop operation for db on b: ok
    102 c controld Result of start operation for db on c: ok
"""
MOVE_BACK = """
    200.5 a schedulerd Actions: Move       db     ( c -> b )
    201 c controld Result of stop operation for db on c: ok
    202 b controld Result of start operation for db on b: ok
"""


@pytest.mark.parametrize("nodes", ["abc", "ac"])
@pytest.mark.parametrize(
    ("case", "log"),
    [("isolate", ISOLATED), ("kill-corosync", CRASHED), ("fence", REQUESTED), ("isolate", LOST_FIRST)],
    ids=["isolate", "kill-corosync", "fence", "last lines lost"],
)
def test_announced_fault_is_the_certain_cause_and_fencing_is_still_reported(case, log, nodes):
    incident = only_incident(announced(case), log, RETURNED, nodes=nodes)
    trigger = incident.trigger
    assert (trigger.kind, trigger.confidence) == (TriggerKind.FAILOVER_TEST, Confidence.CERTAIN)
    assert (trigger.action, trigger.node, trigger.user) == (case, "b", "alice")
    assert [event.kind for event in trigger.evidence] == [LogKind.FAILOVER_TEST]
    assert (incident.kind, incident.planned) == (IncidentKind.FENCED, False)
    assert [fencing.target for fencing in incident.fencings] == ["b"]
    assert not incident.prevention
    assert "alice" in cause_text(incident)
    assert case in short_cause(incident)


@pytest.mark.parametrize(
    ("line", "log"),
    [
        (announced("isolate", at=-100), ISOLATED),
        (announced("isolate", at=110), ISOLATED),
        (announced("isolate", "c"), ISOLATED),
        (announced("isolate"), CRASHED),
        (announced("isolate", at=98), FAILED_RESOURCE),
        (announced("kill-corosync"), PLANNED_STOP),
        (announced("kill-corosync", at=70), CRASHED),
        (announced("switchover"), ISOLATED),
        (announced("quorum-device", "the cluster"), ISOLATED),
        (announced("future-case"), ISOLATED),
        (announced("link", "the cluster", 50) + "\n" + shifted(LINK_CUT, -50), ISOLATED),
    ],
    ids=lambda text: text.partition("\n")[0][:50],
)
def test_other_incident_is_not_attributed_to_test(line, log):
    assert only_incident(line, log).trigger.kind is only_incident(log).trigger.kind


def test_second_incident_after_one_announcement_is_not_attributed():
    first, second = analyse(log_set(TESTED, shifted(ISOLATED, 55))).incidents
    assert (first.trigger.kind, second.trigger.kind) == (TriggerKind.FAILOVER_TEST, TriggerKind.NETWORK)


@pytest.mark.parametrize(("ended", "expected"), [(200, TriggerKind.FAILOVER_TEST), (130, TriggerKind.SCHEDULED)])
def test_switchover_and_only_an_immediate_return_are_attributed(ended, expected):
    end = f"{ended} b pacemaker-attrd Setting standby[b]: on -> (unset)"
    away, back = analyse(log_set(announced("switchover"), MOVE, end, MOVE_BACK)).incidents
    assert (away.kind, away.trigger.kind) == (IncidentKind.PLANNED_INTERRUPTION, TriggerKind.FAILOVER_TEST)
    assert back.trigger.kind is expected


def test_link_that_test_has_cut_is_listed_apart_from_its_real_failures():
    report = analyse(log_set(announced("link", "the cluster"), LINK_CUT, shifted(LINK_CUT, 30), shifted(LINK_CUT, 600)))
    assert [(item.count, item.is_test) for item in report.link_failures] == [(2, False), (1, True)]


def test_fencing_event_names_the_case():
    events = logged_events(log_set(TESTED), START).events
    assert [event.fields.failover_test for event in events if event.kind is EventKind.NODE_FENCED] == ["isolate"]


def test_killed_corosync_is_not_described_as_a_departure_by_fencing():
    assert not logged_events(log_set(announced("kill-corosync"), CRASHED), START).departures


def doctor(*texts, findings=()):
    found = with_incidents(findings, analyse(log_set(*texts)).incidents, START + 900)
    return [(finding.code, finding.severity) for finding in found]


def test_doctor_does_not_warn_about_completed_tests():
    lost = Finding(Severity.WARNING, "lost-lately", "b dropped out 3 times.", node="b", basis=SEEN)
    tests = [shifted(TESTED, seconds) for seconds in (0, 200, 400)]
    assert doctor(*tests) == []
    assert doctor(*tests, findings=[lost]) == [("incident", Severity.INFO)]


@pytest.mark.parametrize(
    "texts",
    [(announced("isolate"), NOT_FENCED), (announced("isolate"), ISOLATED), (ISOLATED, RETURNED, shifted(TESTED, 400))],
    ids=["fencing failed", "node did not return", "real incident before the test"],
)
def test_doctor_warns_about_failed_test_and_real_incident(texts):
    assert doctor(*texts) == [("incident", Severity.WARNING)]
