"""A cause that was diagnosed at the time explains its incident later, and no other incident."""

from dataclasses import replace

import pytest

from corotui.cluster.basis import inferred
from corotui.cluster.finding import CHANGED, Evidence, Finding, Severity
from corotui.cluster.subject import Role
from corotui.diagnosis.doctor.assess.assessment import assess_findings
from corotui.diagnosis.doctor.assess.incidents import with_incidents
from corotui.diagnosis.doctor.assess.stored.for_incidents import kept_cause, with_kept_causes
from corotui.diagnosis.incidents.analysis import analyse
from corotui.diagnosis.incidents.cluster_events import logged_events
from corotui.diagnosis.incidents.fix_notes import note_text
from corotui.diagnosis.incidents.model import PreventionKind, UnknownKind
from corotui.diagnosis.incidents.text.incident import cause_text, short_cause
from corotui.diagnosis.incidents.text.presentation import link_sentence
from corotui.monitor.events.kinds import EventKind
from corotui.monitor.model import RingEvent
from corotui.workflow.diagnosis.announcements import diagnosed_event
from tests.support.diagnosed_logs import CUT_OFF, FIREWALL, REJOINED, RULE, diagnosed_incidents
from tests.support.fencing_logs import FAILED_RESOURCE, ISOLATED, PLANNED_STOP, RETURNED
from tests.support.incident_logs import START, log_set, shifted


def test_diagnosed_rule_replaces_the_guess_and_the_advice_for_a_second_link() -> None:
    (guessed,) = diagnosed_incidents(CUT_OFF + REJOINED)
    assert PreventionKind.ADD_LINK in {item.kind for item in guessed.prevention}
    assert UnknownKind.WHERE_PACKETS_LOST in {item.kind for item in guessed.unknowns}
    (incident,) = diagnosed_incidents(CUT_OFF + REJOINED, FIREWALL)
    assert (incident.diagnosis.code, incident.diagnosis.is_certain) == ("host-firewall", True)
    assert RULE in cause_text(incident)
    assert not incident.prevention
    assert not incident.unknowns


def test_note_of_a_fix_gives_a_colleague_the_cause_and_what_ended_it() -> None:
    text = note_text(kept_cause(FIREWALL, 0.0, "open UDP 5405"))
    note = f"142 abc corotui corotui fix: host-firewall, user alice, took 4 s. {text}"
    (incident,) = diagnosed_incidents(f"{CUT_OFF}{REJOINED}{note}")
    kept = incident.diagnosis
    assert (kept.code, kept.nodes, kept.proof) == ("host-firewall", ("b",), RULE)
    assert (kept.fix, kept.fixed_by, kept.fixed_at) == ("open UDP 5405", "alice", START + 138)
    (event,) = logged_events(log_set(CUT_OFF, REJOINED, note), START).events
    assert (event.kind, event.fields.code, event.fields.operator) == (EventKind.OPERATION, "host-firewall", "alice")


@pytest.mark.parametrize(("link", "at", "code"), [(1, 106, "host-firewall"), (0, 106, None), (1, 300, None)])
def test_failed_link_gets_the_rule_that_was_found_on_it_at_the_time(link: int, at: float, code: str | None) -> None:
    lines = """
        102 ac corosync [KNET  ] link: host: 2 link: 1 is down
        132 ac corosync [KNET  ] rx: host: 2 link: 1 is up
    """
    event = diagnosed_event(replace(FIREWALL, severity=Severity.WARNING, links=(link,)), "")
    (failures,) = with_kept_causes(analyse(log_set(lines)), [replace(event, at=START + at)]).link_failures
    assert (failures.ends, failures.count) == (("b",), 1)
    assert (failures.diagnosis and failures.diagnosis.code) == code


def test_failures_of_one_link_keep_each_of_their_causes() -> None:
    lines = """
        102 ac corosync [KNET  ] link: host: 2 link: 1 is down
        132 ac corosync [KNET  ] rx: host: 2 link: 1 is up
    """
    rule = replace(FIREWALL, severity=Severity.WARNING, links=(1,))
    found = ((rule, 106), (rule, 120), (replace(rule, code="address-gone"), 406))
    events = [replace(diagnosed_event(finding, ""), at=START + at) for finding, at in found]
    (failures,) = with_kept_causes(analyse(log_set(lines, shifted(lines, 300))), events).link_failures
    assert [cause.code for cause in failures.earlier_diagnoses] == ["host-firewall"]
    assert failures.diagnosis.code == "address-gone"


@pytest.mark.parametrize(("times", "is_earlier"), [((106,), True), ((106, 406), False), ((406,), False)])
def test_cause_of_an_earlier_link_failure_is_not_given_for_the_last(times: tuple[int, ...], is_earlier: bool) -> None:
    lines = """
        102 ac corosync [KNET  ] link: host: 2 link: 1 is down
        132 ac corosync [KNET  ] rx: host: 2 link: 1 is up
    """
    event = diagnosed_event(replace(FIREWALL, severity=Severity.WARNING, links=(1,)), "")
    events = [replace(event, at=START + at) for at in times]
    (failures,) = with_kept_causes(analyse(log_set(lines, shifted(lines, 300))), events).link_failures
    text = link_sentence(failures).text
    assert RULE in text
    assert ("During an earlier failure" in text) == is_earlier


def test_change_that_is_only_listed_beside_a_finding_is_not_its_evidence() -> None:
    assert not kept_cause(replace(FIREWALL, evidence=(Evidence("set stickiness", source=CHANGED),)), 0.0).proof


@pytest.mark.parametrize(
    ("finding", "at"),
    [
        pytest.param(FIREWALL, 50, id="before"),
        pytest.param(FIREWALL, 300, id="after-the-recovery"),
        pytest.param(replace(FIREWALL, node="c"), 106, id="other-node"),
        pytest.param(replace(FIREWALL, severity=Severity.WARNING, links=(1,)), 106, id="one-of-two-links"),
        pytest.param(replace(FIREWALL, code="node-standby"), 106, id="no-mechanism"),
        pytest.param(replace(FIREWALL, code="link-down"), 106, id="only-a-symptom"),
    ],
)
def test_other_diagnosis_explains_nothing(finding: Finding, at: float) -> None:
    assert diagnosed_incidents(CUT_OFF + REJOINED, finding, at) == diagnosed_incidents(CUT_OFF + REJOINED)


def test_diagnosis_belongs_to_one_of_two_equal_incidents() -> None:
    again = shifted(CUT_OFF + REJOINED, 300).replace(".e)", ".16)").replace("1.12", "1.1a")
    first, second = diagnosed_incidents(f"{CUT_OFF}{REJOINED}{again}", FIREWALL, 406)
    assert (first.diagnosis, second.diagnosis.code) == (None, "host-firewall")


def test_much_later_diagnosis_of_a_lasting_loss_is_only_likely() -> None:
    (incident,) = diagnosed_incidents(CUT_OFF, FIREWALL, 9000)
    assert (incident.diagnosis.is_trigger, incident.diagnosis.is_certain) == (True, False)


def test_rule_explains_the_fencing_that_it_has_led_to_but_not_one_for_a_failed_stop() -> None:
    assert diagnosed_incidents(ISOLATED + RETURNED, FIREWALL)[0].diagnosis.is_trigger
    assert diagnosed_incidents(FAILED_RESOURCE, FIREWALL)[0].diagnosis is None


def test_logged_stop_stays_the_cause_and_the_diagnosis_says_why_the_node_stayed_away() -> None:
    (plain,) = diagnosed_incidents(PLANNED_STOP)
    (incident,) = diagnosed_incidents(PLANNED_STOP, replace(FIREWALL, code="authkey-differs"))
    assert (incident.diagnosis.code, incident.diagnosis.is_trigger) == ("authkey-differs", False)
    assert short_cause(incident) == short_cause(plain)


@pytest.mark.parametrize("is_skipped", [True, False])
def test_stopped_daemon_is_kept_only_if_its_start_has_failed(is_skipped: bool) -> None:
    skipped = "102 b systemd corosync.service - Corosync Cluster Engine skipped, unmet condition check Condition=/ready"
    (incident,) = diagnosed_incidents(PLANNED_STOP + skipped * is_skipped, replace(FIREWALL, code="daemon-stopped"))
    assert incident.has_failed_to_restart is is_skipped
    assert (incident.diagnosis is not None) is is_skipped
    assert ("Condition=/ready" in cause_text(incident)) is is_skipped


@pytest.mark.parametrize("code", ["host-firewall", "packet-loss"])
def test_cause_of_a_fencing_is_not_replaced_by_the_boot_that_follows(code: str) -> None:
    found = ((replace(FIREWALL, code=code), 106), (replace(FIREWALL, code="start-blocked"), 120))
    events = [replace(diagnosed_event(finding, ""), at=START + at) for finding, at in found]
    assert with_kept_causes(analyse(log_set(ISOLATED + RETURNED)), events).incidents[0].diagnosis.code == code


def looked(*found: tuple[str, float, float]) -> list[RingEvent]:
    """Each diagnosis has its code, its beginning and its end."""
    events = []
    for code, since, until in found:
        event = diagnosed_event(replace(FIREWALL, code=code), "", START + since)
        events.append(replace(event, at=START + until))
    return events


def causes(log: str, *found: tuple[str, float, float]) -> list[tuple[str, bool] | None]:
    incidents = with_kept_causes(analyse(log_set(log)), looked(*found)).incidents
    return [item.diagnosis and (item.diagnosis.code, item.diagnosis.is_trigger) for item in incidents]


def test_rule_that_was_made_after_a_fenced_node_had_returned_explains_nothing() -> None:
    (fenced,) = diagnosed_incidents(ISOLATED + RETURNED)
    later = fenced.end - START + 60
    assert causes(ISOLATED + RETURNED, ("host-firewall", later, later + 5)) == [None]


def test_fault_that_is_found_only_after_the_reset_is_not_its_cause() -> None:
    (fenced,) = diagnosed_incidents(ISOLATED)
    later = fenced.result_at - START + 30
    assert causes(ISOLATED, ("authkey-differs", later, later + 5)) == [("authkey-differs", False)]


@pytest.mark.parametrize(
    ("first", "expected"), [("silent-drop", ("silent-drop", True)), ("unknown", ("authkey-differs", False))]
)
def test_wrong_repair_does_not_become_the_cause(first: str, expected: tuple[str, bool]) -> None:
    assert causes(CUT_OFF, (first, 104, 110), ("authkey-differs", 200, 205)) == [expected]


@pytest.mark.parametrize(
    ("since", "until", "expected"),
    [(130, 142, [True, False]), (136, 150, [False, False]), (149, 155, [False, True])],
    ids=["began before the repair", "spans both faults", "began with the second"],
)
def test_diagnosis_goes_to_one_of_two_faults_that_are_seconds_apart(since, until, expected) -> None:
    stopped = """
        146 b corosync [MAIN  ] Node was shut down by a signal
        147 ac corosync [TOTEM ] A new membership (1.16) was formed. Members left: 2
    """
    found = causes(CUT_OFF + REJOINED + stopped, ("host-firewall", since, until))
    assert [cause is not None for cause in found] == expected


@pytest.mark.parametrize(
    ("log", "is_effect"),
    [(CUT_OFF, True), (CUT_OFF + REJOINED, False)],
    ids=["still away", "has rejoined"],
)
def test_incident_that_is_over_is_no_effect_of_a_present_problem(log: str, is_effect: bool) -> None:
    findings = with_incidents([FIREWALL], diagnosed_incidents(log), START + 230)
    (incident,) = [finding for finding in assess_findings(findings) if finding.code == "incident"]
    assert (incident.role is Role.EFFECT) is is_effect


def test_last_diagnosis_says_why_a_restarted_node_stayed_away() -> None:
    found = causes(PLANNED_STOP, ("daemon-hung", 104, 108), ("authkey-differs", 150, 155))
    assert found == [("authkey-differs", False)]


def test_later_suspicion_is_not_kept_for_a_restart() -> None:
    (event,) = looked(("daemon-hung", 104, 108))
    suspicion = replace(event, fields=replace(event.fields, is_certain=False))
    assert with_kept_causes(analyse(log_set(PLANNED_STOP)), [suspicion]).incidents[0].diagnosis is None


@pytest.mark.parametrize(("node", "at", "is_kept"), [("b", 130, True), ("c", 130, False), ("b", 400, False)])
def test_job_that_the_doctor_found_between_two_restarts_is_their_cause(node: str, at: float, is_kept: bool) -> None:
    log = """
        100 b corosync [MAIN  ] Node was shut down by a signal
        100.1 ac corosync [TOTEM ] A new membership (1.e) was formed. Members left: 2
        101 b corosync [MAIN  ] Corosync Cluster Engine 3.1.7 starting up
        103 abc corosync [TOTEM ] A new membership (1.f) was formed. Members joined: 2
    """
    job = Finding(Severity.ERROR, "restarts", "A cron job restarts corosync.", node, basis=inferred("Read it."))
    (incident,) = diagnosed_incidents(log, job, at)
    assert cause_text(incident).startswith(job.what) is is_kept


FAILED_START = """
    100 b controld Result of start operation for db on b: Timed Out
    100.1 a schedulerd Actions: Recover db ( b -> c )
    101 b controld Result of stop operation for db on b: ok
    102 c controld Result of start operation for db on c: ok
"""
DROP_IN = "10:00:01 /etc/systemd/system/db.service.d/slow.conf changed on b"
SLOW_START = replace(
    FIREWALL, code="resource-failed", what="Its ExecStartPre was still running.", place="db", preceded_by=(DROP_IN,)
)


def test_failed_resource_keeps_its_diagnosis_and_the_changed_file() -> None:
    (plain,) = diagnosed_incidents(FAILED_START)
    (incident,) = diagnosed_incidents(FAILED_START, SLOW_START, 130)
    assert cause_text(incident).startswith(cause_text(plain))
    assert "ExecStartPre was still running" in cause_text(incident)
    assert DROP_IN in cause_text(incident)


@pytest.mark.parametrize(
    ("finding", "at"),
    [
        (replace(SLOW_START, place="vip"), 130),
        (replace(SLOW_START, code="resource-disabled"), 130),
        (SLOW_START, 90),
        (SLOW_START, 9000),
    ],
    ids=["other resource", "no failure", "earlier", "much later"],
)
def test_failed_resource_gets_no_diagnosis_of_something_else(finding: Finding, at: float) -> None:
    assert diagnosed_incidents(FAILED_START, finding, at)[0].diagnosis is None


def test_diagnosis_of_a_resource_belongs_to_its_latest_failure() -> None:
    first, second = diagnosed_incidents(f"{FAILED_START}\n{shifted(FAILED_START, 200)}", SLOW_START, 330)
    assert (first.diagnosis, second.diagnosis.code) == (None, "resource-failed")


def test_abandoned_subdaemon_keeps_its_diagnosis() -> None:
    log = "100 b pacemakerd Subdaemon pacemaker-based exceeded maximum respawn count"
    finding = replace(FIREWALL, code="pacemaker-not-joined", what="hacluster cannot write to cib.xml.")
    assert "hacluster cannot write" in cause_text(diagnosed_incidents(log, finding)[0])
    assert diagnosed_incidents(log, replace(finding, node="c"))[0].diagnosis is None
