"""Situations in which the lines of a trigger are in the logs, but a certain statement about it would be false."""

import pytest

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Finding, Severity
from corotui.diagnosis.doctor.assess.incidents import incident_finding, with_incidents
from corotui.diagnosis.incidents.analysis import analyse
from corotui.diagnosis.incidents.model import IncidentKind, TriggerKind
from corotui.diagnosis.incidents.suspects import ObservedSymptom, changes_before
from corotui.diagnosis.incidents.text.incident import cause_text
from corotui.past.statements import Confidence
from tests.support.fencing_logs import CRASHED, PLANNED_STOP, REQUESTED, RETURNED
from tests.support.incident_logs import START, log_set, only_incident

BEGIN = "corotui corotui change: begin, user ann"
END = "corotui corotui change: end, user ann"
STOP = "corosync [MAIN  ] Node was shut down by a signal"
STARTING = "corosync [MAIN  ] Corosync Cluster Engine 3.1.7 starting up"
LEFT = "101.1 ac corosync [TOTEM ] A new membership (1.e) was formed. Members left: 2"


def test_requested_fencing_is_a_note_once_the_node_is_back() -> None:
    incident = only_incident(REQUESTED, RETURNED)
    assert incident.trigger.kind is TriggerKind.FENCE_REQUEST
    assert with_incidents([], [incident], START + 200) == ()
    lost = Finding(Severity.WARNING, "lost-lately", "b dropped out.", "b", basis=SEEN)
    (note,) = with_incidents([lost], [incident], START + 200)
    assert (note.code, note.severity) == ("incident", Severity.INFO)


@pytest.mark.parametrize("logs", [(REQUESTED,), (CRASHED, RETURNED)], ids=["not back", "decided by Pacemaker"])
def test_other_fencing_is_a_warning(logs: tuple[str, ...]) -> None:
    assert incident_finding(only_incident(*logs)).severity is Severity.WARNING


def test_message_on_the_sbd_disk_may_be_from_pacemaker() -> None:
    incident = only_incident("100 a sbd /dev/sdb: Writing reset to node slot b", RETURNED)
    assert (incident.trigger.kind, incident.trigger.confidence) == (TriggerKind.FENCE_REQUEST, Confidence.LIKELY)
    assert not incident_finding(incident).certain


def test_lost_connection_does_not_prove_that_corosync_has_ended() -> None:
    trigger = only_incident("100 b controld Connection to the CPG API failed: Library error (2)").trigger
    assert (trigger.kind, trigger.confidence) == (TriggerKind.DAEMON_DIED, Confidence.LIKELY)


@pytest.mark.parametrize(
    ("rest", "kind"),
    [
        (f"130 b {STARTING}\n135 b {END}", IncidentKind.PLANNED_RESTART),
        (f"102 b {END}\n130 b {STARTING}", IncidentKind.PLANNED_STOP),
        (f"102 b {END}\n129 b {BEGIN}\n130 b {STARTING}", IncidentKind.PLANNED_STOP),
    ],
    ids=["same change", "started by hand", "another change"],
)
def test_corotui_has_restarted_only_what_it_started_in_the_same_change(rest: str, kind: IncidentKind) -> None:
    assert only_incident(f"100 b {BEGIN}\n101 b {STOP}", LEFT, rest).kind is kind


def test_stop_command_is_not_called_a_restart() -> None:
    assert "restarted" not in cause_text(only_incident(PLANNED_STOP, f"130 b {STARTING}"))


def test_nodes_that_stay_stopped_were_not_restarted() -> None:
    incident = only_incident(f"100 b {STOP}\n100.5 ac {STOP}\n110 b {STARTING}")
    assert (sorted(incident.nodes), incident.trigger.action) == (["a", "b", "c"], "stop")


@pytest.mark.parametrize(
    ("later", "is_cause"),
    [
        (f"20 b {STARTING}\n21 b corosync [TOTEM ] A new membership (2.a) was formed. Members joined: 2", False),
        (f"20 b {STARTING}", True),
        ("21 b corosync [TOTEM ] A new membership (2.a) was formed. Members joined: 1", True),
    ],
    ids=["good start", "failed start", "still running"],
)
def test_change_before_a_good_start_of_the_daemon_is_not_a_cause(later: str, is_cause: bool) -> None:
    edit = "10 b sudo ann : PWD=/ ; USER=root ; COMMAND=/usr/bin/vi /etc/corosync/corosync.conf"
    changes = analyse(log_set(edit, later)).changes
    symptom = ObservedSymptom(START + 100, ("b",), ("corosync",), errors=("parse error",))
    assert any(change.is_cause for change in changes_before(changes, symptom)) == is_cause


@pytest.mark.parametrize(
    ("step", "user"),
    [
        ("100.9 b corotui corotui step: stop corosync", "ann"),
        ("100.9 c corotui corotui step: stop corosync", ""),
        ("60 b corotui corotui step: stop corosync", ""),
        ("", ""),
    ],
    ids=["its step", "on another node", "an earlier step", "only the lock"],
)
def test_stop_during_a_change_is_corotuis_only_if_that_node_has_the_step(step: str, user: str) -> None:
    incident = only_incident(f"50 abc {BEGIN} (its steps follow)", step, f"101 b {STOP}", LEFT)
    assert (incident.trigger.user, incident.planned) == (user, bool(user))
