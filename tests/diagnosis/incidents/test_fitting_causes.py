"""A cause must fit the time of its event, the reason for a fencing, and the last start of its resource."""

import pytest

from corotui.diagnosis.incidents.analysis import analyse
from corotui.diagnosis.incidents.suspects import ObservedSymptom, changes_before
from tests.support.incident_logs import START, log_set, only_incident, shifted

LOST = """
0 ac corosync [TOTEM ] A processor failed, forming new configuration: token timed out (3650ms), waiting 4380ms
4.4 ac corosync [TOTEM ] A new membership (1.3e) was formed. Members left: 2
4.4 ac corosync [TOTEM ] Failed to receive the leave message. failed: 2
"""
FAILED = """
0 b controld Result of monitor operation for db on b: error
0.1 a schedulerd Actions: Recover db ( b )
"""
RESET = """
5.1 a controld Requesting fencing (reboot) of node b
6 a fenced Operation 'reboot' targeting b by a for pacemaker-controld.7@a: OK
"""
COMMAND = "b sudo ann : TTY=pts/0 ; PWD=/ ; USER=root ; COMMAND=/usr/bin/systemctl stop db"
STARTED = "{0} controld Result of start operation for db on {0}: ok"


def pause(logged: float, ended: float) -> str:
    stamp = round((START + ended) * 1000)
    return f"{logged} b corosync [MAIN  ] Corosync main process was not scheduled (@{stamp}) for 4600.0 ms"


def decided(reason: str) -> str:
    return f"5 a schedulerd Cluster node b will be fenced: {reason}"


@pytest.mark.parametrize("zone_error", [0, 3600, -19800])
def test_pause_that_is_logged_late_is_dated_by_its_stamp(zone_error: int) -> None:
    incident = only_incident(LOST, pause(11, 0.1 + zone_error))
    assert (incident.trigger.kind, incident.trigger.node) == ("pause", "b")
    assert incident.trigger.at - START == pytest.approx(-4.5, abs=0.01)
    [entry] = [entry for entry in incident.timeline if entry.role == "trigger"]
    assert entry.at - START == pytest.approx(0.1, abs=0.01)


def test_earlier_pause_that_is_logged_during_a_loss_is_not_its_cause() -> None:
    assert only_incident(LOST, pause(1, -30)).trigger.kind != "pause"


@pytest.mark.parametrize("aftermath", ["", shifted(LOST, 9)])
def test_fencing_for_a_lost_controller_is_not_blamed_on_a_failed_resource(aftermath: str) -> None:
    logs = log_set(FAILED, decided("peer process is no longer available"), RESET, aftermath)
    failure, fencing = analyse(logs).incidents
    assert (failure.kind, failure.trigger.subject, failure.fencings) == ("resource-failed", "db", ())
    trigger = fencing.trigger
    assert (fencing.kind, trigger.kind, trigger.node, trigger.confidence) == ("fenced", "daemon-died", "b", "likely")
    assert trigger.at == START + 5


def test_fencing_for_a_lost_controller_is_not_blamed_on_an_interface() -> None:
    interface = "-20 b kernel eth1: Link is Down"
    incident = only_incident(interface, decided("peer process is no longer available"), RESET, shifted(LOST, 9))
    assert incident.trigger.kind == "daemon-died"


def test_fencing_for_an_unknown_reason_is_not_blamed_on_a_failed_resource() -> None:
    _, fencing = analyse(log_set(FAILED, decided("deadman ticket was lost"), RESET)).incidents
    assert fencing.trigger.kind == "unknown"


def test_fencing_is_blamed_on_the_resource_in_its_reason() -> None:
    second = "4.9 b controld Result of monitor operation for web on b: error"
    assert only_incident(FAILED, second, decided("web failed there"), RESET).trigger.subject == "web"


@pytest.mark.parametrize(
    ("start", "is_cause"),
    [
        ("", True),
        (f"-9.5 {STARTED.format('b')}", False),
        (f"-9.5 {STARTED.format('c')}", True),
        (f"0.5 {STARTED.format('b')}", True),  # the recovery
    ],
)
def test_change_before_a_successful_start_is_not_a_cause(start: str, is_cause: bool) -> None:
    report = analyse(log_set(f"-10 {COMMAND}", start, FAILED))
    assert [change.is_cause for change in report.incidents[-1].changes] == [is_cause]
    of_doctor = ObservedSymptom(START + 1, ("b",), ("db",), is_running=True)
    assert [change.is_cause for change in changes_before(report.changes, of_doctor)] == [is_cause]
