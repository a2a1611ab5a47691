"""Which incident `why` explains, and which it lists."""

from dataclasses import replace

import pytest

from corotui.diagnosis.incidents.analysis import analyse
from corotui.diagnosis.incidents.model import IncidentKind, IncidentReport, LinkFailures, Loop
from corotui.diagnosis.incidents.present_state import NO_FAILURE, present_of
from corotui.diagnosis.incidents.selection import Question, SelectedBy, Selection, ended_at, select
from corotui.diagnosis.incidents.text.listing import list_incidents
from corotui.diagnosis.incidents.text.selection import console_lead_text, lead_paragraphs, leading_link
from corotui.logs.past_times import PastPeriod
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.health import HealthKind, HealthProblem
from corotui.monitor.membership import merge_views
from corotui.monitor.model import LinkView, NodeView, Ring
from corotui.monitor.services.check_result import CheckOutcome, ServiceCheckResult
from corotui.monitor.services.checks import with_checks
from corotui.monitor.verdict.decide import cluster_verdict
from tests.support import long_logs as logs
from tests.support import overviews
from tests.support.incident_logs import START, log_set
from tests.support.states import NAMES

HOUR = 3600
DAY = 24 * HOUR
NOW = START + 10 * DAY


def report_of(*texts: str, since: float | None = None) -> IncidentReport:
    """The nodes a, b and c are named as in the samples of a cluster's state."""
    found = log_set(*texts, f"{NOW - START} abc systemd Started Nightly backup.")
    names = dict(zip("abc", NAMES, strict=True))
    return analyse(logs.renamed(found, names), since)


def ring(*, stopped: str = "", without_ssh: str = "", is_link_down: bool = False) -> Ring:
    members = tuple(name for name in NAMES if name != stopped)
    views = []
    for number, name in enumerate(NAMES, 1):
        links = tuple(LinkView(0, peer, not is_link_down) for peer in members if peer != name)
        view = NodeView(name, True, NOW, running=True, node_id=number, quorate=True, members=members, links=links)
        views.append(view if name not in (stopped, without_ssh) else NodeView(name, name != without_ssh, NOW))
    return merge_views(views, ExpectedRing(NAMES))


def answer(state: Ring | None, *texts: str, **question: object) -> Selection:
    return select(report_of(*texts), Question(**question), present_of(state, NOW))


def began(selection: Selection) -> float:
    return round(selection.incident.start - START, -2)


def test_present_problem_wins_although_it_began_with_an_orderly_stop() -> None:
    selection = answer(ring(stopped="node3"), logs.fenced(0), logs.stopped(HOUR))
    assert (began(selection), selection.reason, selection.unexplained) == (HOUR, SelectedBy.PRESENT, None)


def test_present_problem_wins_over_a_later_and_graver_incident_that_is_over() -> None:
    state = overviews.with_services(overviews.DB, replace(overviews.VIP, nodes=()), overviews.POWER).ring
    selection = answer(state, logs.failed(0, "pg-vip", restarts=False), logs.fenced(HOUR))
    assert (began(selection), selection.reason) == (0, SelectedBy.PRESENT)


def test_planned_absence_does_not_hide_a_later_failure() -> None:
    selection = answer(ring(stopped="node3"), logs.stopped(0, user="ann"), logs.failed(DAY))
    assert began(selection) == DAY
    assert [incident.planned for incident in selection.lasting] == [True]


def test_incident_from_which_the_node_has_returned_does_not_explain_its_absence() -> None:
    selection = answer(ring(stopped="node2"), logs.fenced(0))
    assert (selection.unexplained.kind, selection.explained, selection.lasting) == ("membership", None, ())
    assert answer(ring(stopped="node2"), logs.fenced(0, returns=False)).reason is SelectedBy.PRESENT


@pytest.mark.parametrize(
    ("state", "kind"),
    [
        (ring(is_link_down=True), "link"),
        (with_checks(overviews.database().ring, [ServiceCheckResult("pgsql", CheckOutcome.FAILED)]), "check-failed"),
    ],
)
def test_fault_without_an_incident_is_the_answer_unless_the_question_is_another(state: Ring, kind: str) -> None:
    texts = (logs.fenced(0), logs.failed(HOUR, "pgsql"), logs.failed(2 * HOUR, "web"))
    assert answer(state, *texts).unexplained.kind == kind
    for question in ({"since": START}, {"number": 1}, {"resources": frozenset({"web"})}):
        assert answer(state, *texts, **question).explained is not None


def in_standby() -> Ring:
    nodes = (replace(overviews.NODES[0], standby=True), *overviews.NODES[1:])
    return overviews.with_services(overviews.POWER, nodes=nodes).ring


STANDBY = f"{HOUR - 1} c sudo ann : PWD=/ ; USER=root ; COMMAND=/usr/sbin/pcs node standby a"


def test_move_by_a_present_standby_wins_over_an_earlier_failure() -> None:
    texts = (logs.fenced(0), STANDBY, logs.moved(HOUR, "wiki"))
    selection = answer(in_standby(), *texts)
    assert (began(selection), selection.reason, selection.is_unrelated) == (HOUR, SelectedBy.PRESENT, False)
    assert began(answer(ring(), *texts)) == 0


def test_standby_does_not_hide_a_later_failure() -> None:
    selection = answer(in_standby(), STANDBY, logs.moved(HOUR, "wiki"), logs.fenced(DAY))
    assert (began(selection), selection.is_unrelated) == (DAY, True)


def test_old_incident_is_set_apart_from_a_present_trouble() -> None:
    selection = answer(in_standby(), logs.fenced(0))
    now, blank, earlier = lead_paragraphs(selection)
    assert (now, blank) == ("Now: degraded (node1 is in standby). Run `corotui doctor` for the next step.", "")
    assert earlier.startswith("The incident below ended")
    assert earlier.endswith("The logs do not link it to the present state.")
    assert console_lead_text(selection, NOW).startswith(earlier)
    assert len(lead_paragraphs(answer(ring(), logs.fenced(0)))) == 1


@pytest.mark.parametrize(
    ("problem", "is_linked"),
    [
        (HealthProblem(HealthKind.STANDBY_UNFIT, "pgsql", "node2", "it does not replicate"), False),
        (HealthProblem(HealthKind.WRITES_BLOCKED, "pgsql", text="writes hang"), False),
        (HealthProblem(HealthKind.INSTANCE_MISSING, "pgsql", "node2", "it is not running"), True),
    ],
)
def test_problem_of_replication_does_not_reopen_an_incident(
    monkeypatch: pytest.MonkeyPatch, problem: HealthProblem, is_linked: bool
) -> None:
    """No line shows that the instance on node2 was started again."""
    state = overviews.database().ring
    verdict = replace(cluster_verdict(state), failures=(problem,))
    monkeypatch.setattr("corotui.diagnosis.incidents.present_state.cluster_verdict", lambda _: verdict)
    selection = answer(state, logs.failed(0, "pgsql", moves=True))
    assert bool(selection.lasting) is is_linked


def test_repaired_link_does_not_lead_below_another_present_trouble() -> None:
    report = report_of(logs.fenced(0))
    evidence = report.incidents[0].trigger.evidence
    link = LinkFailures("node1", "node2", 1, 1, START + HOUR, START + HOUR, 65.0, evidence=evidence)
    report = replace(report, link_failures=(link,))
    assert leading_link(select(report, present=present_of(in_standby(), NOW))) is None
    for state in (ring(), ring(is_link_down=True)):
        assert leading_link(select(report, present=present_of(state, NOW))) is link


def test_member_without_ssh_is_no_failure() -> None:
    assert present_of(ring(without_ssh="node3"), NOW).problems == ()


def test_cluster_whose_stability_was_not_read_is_not_called_healthy() -> None:
    assert present_of(ring(), NOW).summary == NO_FAILURE != present_of(ring(stopped="node3"), NOW).summary


def test_latest_failure_is_explained_if_nothing_is_wrong() -> None:
    selection = answer(ring(), logs.fenced(0), logs.failed(200))
    assert (began(selection), selection.reason) == (200, SelectedBy.RECENCY)
    assert ended_at(selection.incident) == pytest.approx(START + 202)


@pytest.mark.parametrize(("later", "expected"), [(HOUR, 0), (3 * DAY, 3 * DAY)])
def test_planned_restart_hides_only_an_old_failure(later: int, expected: int) -> None:
    assert began(answer(ring(), logs.failed(0), logs.stopped(later, user="ann", returns=True))) == expected


def test_move_back_is_the_aftermath_of_a_failure_but_another_move_is_not() -> None:
    failure = logs.failed(0, moves=True)
    assert began(answer(ring(), failure, logs.moved(300, "db"))) == 0
    assert began(answer(ring(), logs.failed(0), logs.moved(300, "wiki"))) == 300


def test_period_prefers_an_incident_that_began_in_it() -> None:
    since = START + HOUR
    report = report_of(logs.failed(0, restarts=False), logs.moved(2 * HOUR, "wiki"), since=since)
    assert len(report.incidents) == 2
    assert began(select(report, Question(since=since))) == 2 * HOUR


def test_period_and_day_select_their_most_severe_incident() -> None:
    texts = (logs.fenced(0), logs.failed(200))
    assert began(answer(ring(), *texts, since=START - 100)) == 0
    assert began(answer(None, *texts, at=PastPeriod(START - 100, DAY))) == 0


def test_saved_logs_select_an_open_outage_or_the_most_severe_of_their_last_day() -> None:
    week = (logs.fenced(0), logs.failed(5 * DAY), logs.moved(5 * DAY + HOUR, "wiki"))
    assert began(answer(None, *week, is_about_files=True)) == 5 * DAY
    assert began(answer(None, logs.fenced(0), logs.failed(HOUR), is_about_files=True)) == 0
    assert began(answer(None, logs.failed(0, restarts=False), logs.fenced(HOUR), is_about_files=True)) == 0


def test_loop_is_present_between_its_rounds_and_hides_nothing_that_began_meanwhile() -> None:
    report = report_of(logs.failed(0), logs.fenced(400))
    first, other = report.incidents
    times = (START, START + 300, START + 600)
    loop = Loop(3, times[0], times[-1], first.nodes, times, evidence=first.trigger.evidence)
    report = replace(report, incidents=(replace(first, loop=loop, end=times[-1] + 2), other))
    for seconds, reason in ((700, SelectedBy.PRESENT), (HOUR, SelectedBy.RECENCY)):
        selection = select(report, present=present_of(ring(), START + seconds))
        assert (selection.incident.loop, selection.reason) == (loop, reason)
    later = replace(report, incidents=(report.incidents[0], replace(other, start=START + 650, end=START + 690)))
    assert select(later, present=present_of(ring(), START + 700)).incident.loop is None
    assert select(report, Question(at=PastPeriod(START + 380, 1))).incident is other
    assert select(report, Question(at=PastPeriod(START + 310, 1))).incident.loop is loop


def test_long_list_begins_with_a_failed_fencing_and_has_no_deliberate_action() -> None:
    failures = [logs.fenced(number * HOUR) for number in range(1, 4)]
    restarts = [logs.stopped(number * HOUR, user="ann", returns=True) for number in range(5, 12)]
    selection = answer(ring(), logs.unfenced(0), *failures, logs.failed(4 * HOUR), *restarts)
    listing = list_incidents(selection, 3, lists_planned=True)
    kinds = [incident.kind for incident in listing.rows]
    assert kinds == [IncidentKind.FENCING_FAILED, IncidentKind.FENCED, IncidentKind.RESOURCE_FAILED]
    assert len(listing.rest) == 9
