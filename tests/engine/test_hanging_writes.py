"""Writes that wait for a standby are timed, and count against the target of a report."""

import math

import pytest

from corotui.engine.observe.hanging_writes import BlindPeriod, WriteLog, WriteObserver, hanging_since
from corotui.engine.observe.outages import MeasuredOutage, OutageCause
from corotui.engine.outcome import Outcome
from corotui.engine.record.report import RecoveryTime, outage_table, recovery_times
from corotui.engine.status import RolloutStatus

SWITCHOVER = MeasuredOutage("db", 3.0, 22.0, ("node1",), ("node2",), OutageCause.CHANGE, is_upper_bound=False)
ANSWERS = {".": False, "x": True, "?": None}


def observe(answers: str, first=0.0, outages=(), saved=None) -> WriteLog:
    """Each character is one answer, two seconds after the one before."""
    observer = WriteObserver(0.0, saved)
    for number, answer in enumerate(answers):
        now = hanging_since("db", first + 2 * number, ("node2",), OutageCause.CHANGE)
        observer.see(now, ANSWERS[answer], outages)
    return observer.log


@pytest.mark.parametrize(
    ("answers", "waits", "blind"),
    [
        ("....", [], []),
        (".x.x.", [], []),
        (".xxx.", [(1, 7)], []),
        (".xx", [(1, None)], []),
        (".xx?x.", [(1, 9)], []),
        (".?????.", [], [(0, 12)]),
        (".?????", [], [(0, 10)]),
        (".xx?????.", [(1, 4)], [(4, 16)]),
        (".?????xx.", [(12, 15)], [(0, 12)]),
    ],
)
def test_wait_needs_two_answers_and_a_long_silence_is_not_verified(answers, waits, blind):
    log = observe(answers)
    assert [(wait.since, wait.until) for wait in log.waits] == waits
    assert [(period.since, period.until) for period in log.blind] == blind


def test_failover_and_the_wait_after_it_are_one_recovery():
    log = observe("x" * 29 + ".", 24.0, [SWITCHOVER], observe(".."))
    assert ([(wait.since, wait.until) for wait in log.waits], log.blind) == ([(22, 81)], ())
    assert list(recovery_times([SWITCHOVER], log)) == [RecoveryTime(78.0, 78.0)]
    assert len(outage_table([SWITCHOVER], log, ["db"]).rows) == 2


def test_short_wait_may_have_followed_a_failover():
    log = observe("x..", 23.0, [SWITCHOVER], observe(".."))
    assert list(recovery_times([SWITCHOVER], log)) == [RecoveryTime(19.0, 22.0)]
    assert list(recovery_times([SWITCHOVER], WriteLog())) == [RecoveryTime(19.0, 19.0)]


def test_time_without_a_process_may_have_been_an_outage():
    log = observe("..", 100.0, saved=observe(".."))
    assert log.blind == (BlindPeriod("db", 2.0, 100.0),)
    assert list(recovery_times([], log)) == [RecoveryTime(0.0, 98.0)]
    assert "no outage" not in outage_table([], log, ["db"]).rows[0]


def test_unfinished_wait_has_no_bound_and_is_not_a_service_that_is_down():
    log = observe(".xx")
    assert [recovery.most for recovery in recovery_times([], log)] == [math.inf]
    document = Outcome(RolloutStatus.DONE, "", outages=log.waits).to_json()
    assert (document["down_services"], [item["writes_hung"] for item in document["outages"]]) == ([], [True])
