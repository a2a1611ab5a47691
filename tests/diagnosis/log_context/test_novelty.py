"""Which kinds of line are new, and which of them a short answer shows."""

import re
from dataclasses import replace

import pytest

from corotui.cluster.extent import lasting
from corotui.diagnosis.log_context.focus import LogFocus
from corotui.diagnosis.log_context.kinds import OWN_LINES, kind_of
from corotui.diagnosis.log_context.novelty import LogSample, NewLine, find_new_lines
from corotui.diagnosis.log_context.own_checks import without_own_checks
from corotui.diagnosis.log_context.result import LogExcerpt
from corotui.diagnosis.log_context.selection import most_telling, without_bursts
from corotui.diagnosis.log_context.text import describe_line
from corotui.logs.model import LogLine
from corotui.monitor.services.check_result import CheckOutcome, ServiceCheckResult
from corotui.stack.pacemaker.resource_config import ResourceConfig

AT = 1_800_000_000.0
FOCUS = LogFocus("orders", ("ash",), AT)
ERROR = "cannot open /etc/orders.pem: Permission denied"
WAITING = "waiting for the license server"
WORDS = ["red", "green", "blue", "black", "white", "grey", "pink", "brown"]


def line(seconds, text, node="ash", program="orders"):
    return LogLine(AT + seconds, node, program, text)


def new_lines(*lines, focus=FOCUS):
    period = focus.period(AT + 60)
    during = [NewLine(item) for item in lines if item.at >= period.since]
    return find_new_lines(focus, LogSample(period, during, [item for item in lines if item.at < period.since]))


def texts(items):
    return [item.line.text for item in items]


@pytest.mark.parametrize(
    ("first", "second"),
    [
        ("request 17 from 10.0.0.7:5512 took 3.5 ms", "request 9 from fe80::1:80 took 12 ms"),
        ("Mon Jan  4 03:12:01 2027 wrote /tmp/tmp.a8Xk2", "Tue Feb 16 13:00:59 2027 wrote /tmp/tmp.91bQz"),
        ("Client auto-1F7CA53D-ABCD-12F0-FADE-9A left", "Client auto-DEADBEEF-77A1-CAFE-0B1C-3E left"),
        ("ash has joined", "birch has joined"),
        ("took 12 ms", "took # ms"),  # as the node has masked it
    ],
)
def test_repetitions_have_one_kind(first, second):
    assert kind_of("app", first, ("ash", "birch")) == kind_of("app", second, ("ash", "birch"))


def test_other_words_or_another_program_are_another_kind():
    assert len({kind_of("app", "job done"), kind_of("app", "job failed"), kind_of("other", "job done")}) == 3


def test_each_kind_is_shown_once_with_its_first_line_its_nodes_and_its_count():
    (item,) = new_lines(
        line(9, f"{ERROR} (2)", "birch"),
        line(1, f"{ERROR} (1)"),
        line(5, f"{ERROR} (3)"),
        focus=replace(FOCUS, nodes=("ash", "birch")),
    )
    assert (item.line, item.other_nodes, item.count) == (line(1, f"{ERROR} (1)"), ("birch",), 3)
    assert "ash (similar on birch)" in describe_line(item), "birch has not logged this text"


@pytest.mark.parametrize(
    ("earlier", "during", "is_new"),
    [
        (line(-1800, ERROR), line(1, ERROR), False),
        (line(-1800, ERROR, "birch"), line(1, ERROR), False),
        (line(-86400, ERROR), line(1, ERROR), True),
        (line(-86400, WAITING), line(1, WAITING), False),
        (line(-86400, WAITING), line(-5, WAITING), True),
    ],
    ids=["usual error", "usual elsewhere", "error of yesterday", "line of each start", "nightly job"],
)
def test_earlier_line_makes_a_kind_usual(earlier, during, is_new):
    assert bool(new_lines(earlier, during)) is is_new


@pytest.mark.parametrize(
    ("lines", "is_new"),
    [
        ((line(1, WAITING),), True),
        ((line(-5, WAITING), line(-5, WAITING, "birch")), False),
        ((line(5, WAITING, "birch"),), False),
        ((line(-5, WAITING, "birch"),), False),
        ((line(5, ERROR, "birch"),), False),
    ],
    ids=["failing node", "both nodes", "failover", "before the failure", "error"],
)
def test_line_of_a_healthy_node_is_compared(lines, is_new):
    assert bool(new_lines(*lines)) is is_new


def test_word_that_always_varies_does_not_make_a_line_new():
    earlier = [line(-900, f"served the page /{word} to a client") for word in WORDS]
    assert texts(new_lines(*earlier, line(1, "served the page /other to a client"), line(2, WAITING))) == [WAITING]


def test_new_job_is_not_hidden_among_the_usual_ones():
    earlier = [line(-900, f"{word}.service: Deactivated successfully. Done", program="systemd") for word in WORDS]
    job = line(-2, "rotate.service: Deactivated successfully. Done", program="systemd")
    assert [item.line for item in new_lines(*earlier, job)] == [job]


def test_flood_of_different_new_lines_is_one_kind():
    (item,) = new_lines(*(line(1, f"login of the user {word} was refused") for word in WORDS))
    assert item.count == len(WORDS)


def test_reactions_of_the_cluster_are_left_out_but_not_the_output_of_an_agent():
    reaction = "warning: Unexpected result (error) was recorded for start of orders on ash"
    output = f"notice: orders_start_0[7] error output [ {ERROR} ]"
    found = new_lines(line(1, reaction, program="pacemaker-schedulerd"), line(1, output, program="pacemaker-execd"))
    assert [(item.line.program, item.line.text) for item in found] == [("orders", ERROR)]


def test_burst_keeps_its_ends_and_its_errors():
    steps = [line(number / 10, "step " + "x" * (number + 1)) for number in range(20)]
    kept = without_bursts(new_lines(*steps, line(1.05, ERROR), line(30, WAITING)))
    assert texts(kept) == [steps[0].text, ERROR, steps[-2].text, steps[-1].text, WAITING]


def test_short_answer_has_an_error_and_the_line_before_the_moment():
    lines = new_lines(line(-100, "backup began"), line(-1, "replaced the certificate"), line(30, ERROR))
    assert texts(most_telling(FOCUS, lines, 2)) == ["replaced the certificate", ERROR]


@pytest.mark.parametrize("seconds", [-90, -40], ids=["during that fault", "until its repair"])
def test_error_of_an_earlier_fault_of_any_subject_is_left_out(seconds):
    focus = replace(FOCUS, troubles=(lasting(AT - 100, AT - 80, ["other"]), lasting(AT, AT + 5)))
    assert texts(new_lines(line(seconds, ERROR), line(-8, WAITING), focus=focus)) == [WAITING]


def test_period_ends_before_the_cause_of_the_next_fault():
    focus = replace(FOCUS, troubles=(lasting(AT, AT + 10), lasting(AT + 60, AT + 70)))
    assert focus.period(AT + 500) == lasting(AT - 120, AT + 40)
    assert replace(focus, troubles=(lasting(AT), *focus.troubles)).period(AT + 500).until == AT + 500


def test_errors_that_still_recur_date_a_problem_without_a_beginning():
    earlier = NewLine(line(-300, "cannot write /srv/spool: No space left on device"), 9, lasted=40)
    during = [earlier, NewLine(line(-65, "replaced the key")), NewLine(line(-60, ERROR), 7, lasted=58)]
    found = find_new_lines(replace(FOCUS, at=None), LogSample(lasting(AT - 900, AT), during))
    assert texts(found) == ["replaced the key", ERROR]


@pytest.mark.parametrize(
    ("text", "is_own"),
    [
        ("corotui corotui fix: resource-stopped, user root@vm, took 3 s. Fix: start it", True),
        ("systemd Started corotui-failover.timer.", True),
        ("systemd Starting systemd-timedated.service - Time & Date Service...", True),
        ("systemd Started logrotate.service.", False),
        ("orders cannot reach corotui-host", False),
    ],
)
def test_own_lines_are_recognized(text, is_own):
    assert bool(re.search(OWN_LINES, text)) is is_own


@pytest.mark.parametrize(
    ("logged", "outcome", "is_kept"),
    [
        (line(10.1, "client Xkq connected"), CheckOutcome.PASSED, False),
        (line(10.1, "client Xkq connected"), CheckOutcome.FAILED, True),
        (line(10.1, ERROR), CheckOutcome.PASSED, True),
        (line(8, "client Xkq connected"), CheckOutcome.PASSED, True),
        (line(10.1, "Reloading orders.service", program="systemd"), CheckOutcome.PASSED, True),
    ],
)
def test_line_about_a_passed_check_is_left_out(logged, outcome, is_kept):
    excerpt = LogExcerpt(FOCUS, FOCUS.period(AT + 60), tuple(new_lines(logged)))
    result = ServiceCheckResult("orders", outcome, "ash", at=AT + 10.3, began=AT + 10)
    assert bool(without_own_checks(excerpt, [result]).lines) is is_kept


def test_end_of_the_failed_unit_comes_after_the_line_of_another_program() -> None:
    focus = replace(FOCUS, resources=(ResourceConfig(agent="systemd:orders"),))
    lines = new_lines(
        line(-3, "replaced the key"), line(-1, "orders.service: Deactivated successfully.", program="systemd")
    )
    assert texts(most_telling(focus, lines, 1)) == ["replaced the key"]


def test_errors_of_one_program_do_not_displace_the_line_of_another() -> None:
    errors = [line(0, f"{word} {word}: {ERROR}") for word in WORDS]
    job = line(-20, "raised the cache size", program="tuning")
    assert job in [item.line for item in most_telling(FOCUS, new_lines(job, *errors), 4)]


def test_stack_trace_is_left_out_and_other_indented_lines_stay() -> None:
    trace = [line(0, "    raise ValueError(path)"), line(0, "    db = connect()"), line(0.1, ERROR)]
    listed = line(-30, "    removed /etc/orders.pem", program="tidy")
    assert texts(new_lines(listed, *trace)) == [listed.text, ERROR]


def test_stack_trace_is_left_out_if_the_journal_has_removed_its_indentation() -> None:
    trace = ['File "/opt/shop/worker.py", line 3, in main', 'call("/v1/account")', "~~~~^^^^^^^^"]
    assert texts(new_lines(*(line(0, text) for text in trace), line(0.1, ERROR))) == [ERROR]


def test_accounting_of_systemd_is_left_out() -> None:
    assert not new_lines(line(0, "orders.service: Consumed 1.309s CPU time.", program="systemd"))


def test_error_of_a_client_after_the_moment_is_no_better_than_the_one_at_the_moment() -> None:
    focus = replace(FOCUS, resources=(ResourceConfig(agent="systemd:orders"),))
    own = line(2, 'ERROR: column "sku" does not exist')
    client = line(3, "connect() failed (111: Connection refused)", program="proxy")
    assert texts(most_telling(focus, new_lines(own, client), 1)) == [own.text]
