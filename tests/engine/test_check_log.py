"""The outages that follow from the results of a check."""

import re

from corotui.cluster.dataclass_json import decode, encode
from corotui.engine.observe.check_log import CheckHistory, CheckLog, with_check_failures
from corotui.engine.observe.deviation_text import describe_downtime
from corotui.engine.observe.outages import MeasuredOutage, OutageCause, Witness

PASSED = CheckHistory("web", Witness.CHECK).after_pass(99, ("node1",))
MOVE = MeasuredOutage("web", 100, 108, ("node1",), ("node3",), OutageCause.CHANGE, is_upper_bound=False)
FAILING = PASSED.after_failure(110, ("node3",), is_earlier=False)


def periods(history, *outages):
    merged = with_check_failures(outages, CheckLog((history,)))
    return [(outage.since, outage.until, outage.seen_by) for outage in merged]


def test_outage_of_a_move_continues_while_the_check_fails():
    assert periods(FAILING, MOVE) == [(100, None, Witness.CHECK)]
    (sentence,) = describe_downtime(with_check_failures([MOVE], CheckLog((FAILING,))))
    assert "has been down" in sentence


def test_outage_ends_when_the_check_passes():
    assert periods(FAILING.after_pass(130, ("node3",)), MOVE) == [(100, 130, Witness.CHECK)]


def test_pass_between_two_outages_keeps_them_apart():
    history = PASSED.after_pass(109, ("node3",)).after_failure(120, ("node3",), is_earlier=False)
    assert periods(history, MOVE) == [(100, 108, Witness.PACEMAKER), (120, None, Witness.CHECK)]


def test_outage_within_one_second_has_one_time():
    (sentence,) = describe_downtime([MeasuredOutage("web", 100.1, 100.5, cause=OutageCause.CHANGE)])
    assert re.fullmatch(r"web was down at [\d:]{8} \(less than 1 s\), and is up again\.", sentence)


def test_other_services_and_hanging_writes_stay_as_they_are():
    others = (MeasuredOutage("mq", 100, 108), MeasuredOutage("web", 101, 115, writes_hung=True))
    assert with_check_failures(others, CheckLog((FAILING,)))[:2] == others


def test_failure_that_ends_while_no_corotui_runs_is_an_upper_bound():
    (stored,) = decode(CheckLog, encode(CheckLog((FAILING,)))).histories
    (outage,) = with_check_failures([MOVE], CheckLog((stored.resumed().after_pass(900, ("node3",)),)))
    assert (outage.until, outage.is_upper_bound) == (900, True)


def test_failure_from_before_the_change_is_not_blamed_on_it():
    history = CheckHistory("web", Witness.CHECK).after_failure(90, ("node1",), is_earlier=True)
    (outage,) = with_check_failures([MOVE], CheckLog((history,)))
    assert (outage.until, outage.known_since) == (None, None)
