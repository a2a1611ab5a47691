"""A fault that keeps recurring is one incident."""

from collections.abc import Iterable

import pytest

from corotui.diagnosis.incidents.analysis import analyse
from corotui.diagnosis.incidents.cluster_events import logged_events
from corotui.diagnosis.incidents.model import Incident, UnknownKind
from corotui.diagnosis.incidents.text.incident import cause_text, loop_text
from corotui.views.incidents.json_form import report_document
from tests.support.fencing_logs import ISOLATED, REQUESTED, RETURNED
from tests.support.incident_logs import START, log_set, only_incident, shifted

SETTLED = """
0.2 a schedulerd Calculated transition 1, saving inputs in /var/lib/pacemaker/pengine/pe-input-1.bz2
2.5 a controld State transition S_TRANSITION_ENGINE -> S_IDLE
"""
CRASH = f"""
0 b controld Result of monitor operation for db on b: not running
0.1 a schedulerd Actions: Recover db ( b )
1 b controld Result of stop operation for db on b: ok
2 b controld Result of start operation for db on b: ok
{SETTLED}"""
FAILED_PROMOTION = f"""
0 b controld Result of promote operation for db on b: error
0.1 a schedulerd Actions: Recover db:0 ( Promoted b )
1 b controld Result of stop operation for db on b: ok
2 b controld Result of start operation for db on b: ok
{SETTLED}"""
RESTART = """
0 b corosync [MAIN  ] Node was shut down by a signal
0.2 ac corosync [TOTEM ] A new membership (1.10) was formed. Members left: 2
2 b corosync [MAIN  ] Corosync Cluster Engine 3.1.9 starting up
4 ac corosync [TOTEM ] A new membership (1.14) was formed. Members joined: 2
"""
KILL = "0 b pacemakerd pacemaker-attrd[7] terminated with signal 9"
CUT_OFF = shifted(f"{ISOLATED}\n{RETURNED}", -100)
REPAIR = """0 a pacemaker-based info: +  /cib/configuration/resources/primitive[@id='db']\
/instance_attributes[@id='p']/nvpair[@id='p-port']:  @value=5"""


def repeated(text: str, times: Iterable[float]) -> str:
    return "\n".join(shifted(text, at).replace(".e)", f".{at}1)").replace(".f)", f".{at}2)") for at in times)


def incidents(*texts: str) -> tuple[Incident, ...]:
    return analyse(log_set(*texts)).incidents


def counts(*texts: str) -> list[int]:
    return [1 if incident.loop is None else incident.loop.count for incident in incidents(*texts)]


@pytest.mark.parametrize(
    "fault", [CRASH, FAILED_PROMOTION, RESTART, KILL, CUT_OFF], ids=["crash", "promotion", "timer", "kill", "cut off"]
)
def test_loop_is_one_incident_with_the_cause_of_its_first_round(fault: str) -> None:
    alone = only_incident(repeated(fault, [0]))
    incident = only_incident(repeated(fault, range(0, 500, 100)))
    assert (incident.trigger, incident.start, alone.loop) == (alone.trigger, alone.start, None)
    assert [at - alone.start for at in incident.loop.times] == [0, 100, 200, 300, 400]
    assert (incident.loop.count, incident.loop.nodes) == (5, ("b",))


def test_json_has_the_count_and_the_times_of_a_loop() -> None:
    report = analyse(log_set(repeated(CRASH, (0, 20, 70))))
    (document,) = report_document(report, report.incidents, None)["incidents"]
    assert [document["loop"][key] for key in ("count", "first", "last")] == [3, START, START + 70]
    assert len(document["downtimes"]) == 3


def test_resource_that_fails_on_one_node_after_another_is_one_loop() -> None:
    moved = CRASH.replace(" b ", " c ").replace("on b", "on c")
    assert only_incident(repeated(CRASH, (0, 30)), repeated(moved, (60, 90))).loop.nodes == ("b", "c")


def test_instances_that_fail_together_are_no_loop() -> None:
    starts = [
        f"0.{n} {node} controld Result of start operation for db on {node}: error" for n, node in enumerate("abc")
    ]
    assert only_incident(*starts, "1 a schedulerd Actions: Stop db:0 ( a )").loop is None


@pytest.mark.parametrize("has_own_error", [True, False])
def test_loop_keeps_its_specific_error(has_own_error: bool) -> None:
    first = CRASH.replace("( b )", "( Promoted b )")
    hint = f"{-0.5 if has_own_error else 29} b galera(db) ERROR: Access denied for user clustercheck"
    incident = only_incident(hint, first, repeated(FAILED_PROMOTION, (30, 60, 90)))
    assert (incident.loop.count, incident.errors[0].evidence[0].detail) == (4, "Access denied for user clustercheck")


@pytest.mark.parametrize("times", [(0, 30), (0, 30, 60)])
@pytest.mark.parametrize("fault", [CRASH, FAILED_PROMOTION], ids=["crash", "promotion"])
def test_repair_is_not_the_cause_of_a_later_round(fault: str, times: tuple[int, ...]) -> None:
    assert only_incident(shifted(REPAIR, -7), fault).changes[0].is_cause
    found = incidents(repeated(fault, times), shifted(REPAIR, times[-1] - 7))
    assert not any(change.is_cause for incident in found for change in incident.changes)


def test_failures_with_different_errors_are_different_faults() -> None:
    full = f"-0.5 b pgsql(db) ERROR: No space left on device\n{CRASH}"
    denied = f"-0.5 b pgsql(db) ERROR: Permission denied\n{CRASH}"
    assert counts(repeated(full, (0, 30, 60)), repeated(denied, (90, 120, 150))) == [3, 3]


def test_failure_after_a_good_promotion_is_another_fault() -> None:
    repaired = "50 b controld Result of promote operation for db on b: ok"
    assert counts(repeated(FAILED_PROMOTION, (0, 30)), repaired, shifted(CRASH, 110)) == [2, 1]


@pytest.mark.parametrize(
    ("fault", "times", "expected"),
    [
        (CRASH, (0, 30), [1, 1]),
        (CRASH, (0, 1000, 2000), [1, 1, 1]),
        (CRASH, (0, 20, 40, 600), [3, 1]),
        (RESTART, (0, 60, 400), [1, 1, 1]),
        (CUT_OFF, (0, 100, 400), [1, 1, 1]),
        (shifted(f"{REQUESTED}\n{RETURNED}", -100), (0, 100, 200), [1, 1, 1]),
    ],
    ids=["twice", "far apart", "after the loop", "restarts by hand", "cut off at random", "requested fencings"],
)
def test_mere_repetition_is_no_loop(fault: str, times: tuple[int, ...], expected: list[int]) -> None:
    assert counts(repeated(fault, times)) == expected


def test_loop_continues_through_other_faults_and_a_useless_cleanup() -> None:
    cleanup = "100 b controld Result of probe operation for db on b: ok"
    assert counts(repeated(CRASH, (0, 30, 60, 90, 135, 165)), shifted(KILL, 45), cleanup) == [6, 1]


def test_history_has_each_fencing_of_a_loop() -> None:
    logged = logged_events(log_set(repeated(CUT_OFF, (0, 100, 200))), START)
    assert [event.at - START for event in logged.events if event.kind == "node-fenced"] == [11, 111, 211]


@pytest.mark.parametrize(
    ("between", "reason", "expected"),
    [
        ("b controld Result of probe operation for db on b: not running", "port 5433 is in use", [2]),
        ("b controld Result of probe operation for db on b: not running", "no data directory", [1, 1]),
        ("a schedulerd Clearing failure of db on b because it is orphaned", "port 5432 is in use", [1, 1]),
    ],
    ids=["useless cleanup", "next fault", "created again"],
)
def test_failed_retry_after_a_repair_is_a_new_fault_if_its_error_is_new(
    between: str, reason: str, expected: list[int]
) -> None:
    failure = "0 b controld Result of start operation for db on b: error ({})" + SETTLED
    later = shifted(failure.format(reason), 101)
    assert counts(failure.format("port 5432 is in use"), f"100 {between}", later) == expected


def test_loop_names_the_operation_that_fails_in_its_retries() -> None:
    incident = only_incident(
        FAILED_PROMOTION.replace(
            "promote operation for db on b: error", "monitor operation for db on b: master (failed)"
        ),
        repeated(FAILED_PROMOTION, (5, 10, 15)),
    )
    assert (incident.trigger.action, incident.loop.count) == ("monitor", 4)
    assert "promote" in loop_text(incident.loop)
    assert "promote" not in loop_text(only_incident(repeated(FAILED_PROMOTION, (0, 5, 10))).loop)


@pytest.mark.parametrize(("began", "seen", "expected"), [(90, 0.5, [4]), (90, 20, [3, 1]), (400, 0.5, [3, 1])])
def test_stop_of_pacemaker_that_begins_the_next_restart_is_a_round(began: int, seen: float, expected: list) -> None:
    stop = "0 b systemd Stopping pacemaker.service - Pacemaker High Availability Cluster Manager..."
    restart = f"{stop}\n{shifted(RESTART, 1)}"
    last_line = f"{began + seen} abc sshd Accepted publickey for root"
    assert counts(repeated(restart, (0, 30, 60)), shifted(stop, began), last_line) == expected


UNRESPONSIVE = """
0 b pacemakerd Subdaemon pacemaker-attrd[7] is unresponsive to IPC after 5 attempts and will now be killed
0.1 b pacemakerd pacemaker-attrd[7] terminated with signal 9 (Killed)
"""


def test_signal_of_pacemakerd_is_not_blamed_on_an_unknown_sender() -> None:
    incident = only_incident(UNRESPONSIVE)
    assert cause_text(incident) == "pacemakerd killed pacemaker-attrd on b, because it did not answer."
    assert UnknownKind.WHO_SENT_SIGNAL not in {unknown.kind for unknown in incident.unknowns}


@pytest.mark.parametrize(
    "line", ["Subdaemon pacemaker-based exceeded maximum respawn count", "Child respawn count exceeded by cib"]
)
def test_daemons_that_wait_for_an_abandoned_one_are_part_of_its_incident(line: str) -> None:
    restart = "0 b pacemakerd Shutting down Pacemaker\n1 b pacemakerd Starting Pacemaker 3.0.0"
    waiting = repeated(f"{UNRESPONSIVE}{shifted(UNRESPONSIVE, 2).replace('attrd', 'controld')}", range(30, 3000, 30))
    _, incident = incidents(restart, f"8 b pacemakerd {line}", waiting)
    assert "until pacemakerd no longer started it" in cause_text(incident)
    assert incident.end > START + 2970


def test_failure_after_the_next_start_of_pacemaker_is_another_incident() -> None:
    abandoned = "8 b pacemakerd Subdaemon pacemaker-based exceeded maximum respawn count"
    assert len(incidents(abandoned, "60 b pacemakerd Starting Pacemaker 3.0.0", shifted(UNRESPONSIVE, 200))) == 2
