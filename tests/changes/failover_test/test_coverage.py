"""The last test of each row of the review."""

from dataclasses import replace

import pytest

from corotui.changes.failover_test.coverage import last_test, with_last_tests
from corotui.changes.failover_test.model import CaseProblem, CaseProblemKind, CaseVerdict
from corotui.diagnosis.review.model import (
    Component,
    FailureOutcome,
    Fate,
    LastTest,
    ServiceOutcome,
    SingleFailure,
    TrialStatus,
)
from corotui.engine.cycle.model import ServiceMove
from corotui.views.layout import RenderContext
from corotui.views.review import render_outcomes
from tests.support.case_results import NOON, case_result
from tests.support.reviews import cluster, review

NODE = SingleFailure(Component.NODE, "node1")
LINK = SingleFailure(Component.LINK, "1")
ONLY_LINK = SingleFailure(Component.LINK, "0", ("node2",), ("node1",), is_race=True)
DEVICE = SingleFailure(Component.DEVICE, "10.0.0.9")
FAILED = CaseVerdict.FAILED
SWITCHOVER = ServiceMove("db", ("node1",), ("node2",), is_switchover=True)
FENCED = case_result("fence", "node1")
NO_FAULT = (CaseProblem(CaseProblemKind.FAULT_FAILED, "nft failed."),)


@pytest.mark.parametrize(
    ("row", "results", "expected"),
    [
        (NODE, [], "never-tested"),
        (NODE, [FENCED], "passed"),
        (NODE, [case_result("isolate", "node1", CaseVerdict.RECOVERED_DIFFERENTLY)], "passed"),
        (NODE, [case_result("fence", "node2")], "never-tested"),
        (NODE, [case_result("switchover", "node1")], "never-tested"),
        (NODE, [case_result("fence", "node1", CaseVerdict.INTERRUPTED)], "never-tested"),
        (NODE, [case_result("fence", "node1", CaseVerdict.INTERRUPTED), FENCED], "passed"),
        (NODE, [case_result("isolate", "node1", FAILED, problems=NO_FAULT), FENCED], "passed"),
        (NODE, [case_result("isolate", "node1", FAILED), FENCED], "failed"),
        (NODE, [FENCED, case_result("fence", "node1", FAILED)], "passed"),
        (NODE, [FENCED, case_result("isolate", "node1", FAILED)], "failed"),
        (NODE, [FENCED, case_result("isolate", "node1", FAILED, configuration="old")], "passed"),
        (NODE, [case_result("fence", "node1", FAILED, configuration="old")], "failed"),
        (NODE, [case_result("fence", "node1", configuration="old")], "changed"),
        (NODE, [case_result("fence", "node1", configuration="")], "unconfirmed"),
        (LINK, [case_result("link", link=1)], "passed"),
        (LINK, [case_result("link", link=0)], "never-tested"),
        (LINK, [case_result("link", "node1", link=1)], "never-tested"),
        (LINK, [case_result("link", "node1", FAILED, link=1), case_result("link", link=1)], "failed"),
        (LINK, [case_result("isolate", "node2")], "never-tested"),
        (ONLY_LINK, [case_result("isolate", "node2")], "passed"),
        (DEVICE, [case_result("quorum-device")], "passed"),
        (DEVICE, [case_result("quorum-device", "node1"), FENCED], "never-tested"),
    ],
)
def test_status_of_row_follows_results_newest_first(row, results, expected):
    assert last_test(row, results, "same").status == expected


def test_pass_is_unconfirmed_if_present_configuration_is_unknown():
    assert last_test(NODE, [FENCED], "") == LastTest(TrialStatus.UNCONFIRMED, NOON, "fence", "as-predicted", None)


def test_review_shows_each_row_with_its_last_test_in_80_columns():
    results = [FENCED, case_result("isolate", "node2", FAILED), case_result("fence", "node3", configuration="old")]
    tested = with_last_tests(review(cluster(9)), results, "same")
    lines = [row.line.plain.rstrip() for row in render_outcomes(tested.outcomes, RenderContext(80, 0))]
    assert max(map(len, lines)) <= 80
    below = [" ".join(line.split()) for line in lines[lines.index("") + 2 :]]
    assert [line.partition(" 2026-12-")[0] for line in below[:3]] == [
        "node1 tested",
        "node2 ✗ failed",
        "node3 changed since the test of",
    ]
    assert below[3].startswith("node4, node5")
    assert below[3].endswith("never tested")


def test_review_without_directory_does_not_claim_never_tested():
    rows = render_outcomes(review(cluster()).outcomes, RenderContext(80, 0))
    assert not any("tested" in row.line.plain for row in rows)


@pytest.mark.parametrize(("moves", "expected"), [((), "never-tested"), ((SWITCHOVER,), "passed")])
def test_loss_of_a_primary_is_tested_only_by_a_case_that_has_promoted(moves, expected):
    reviewed = review(cluster())
    promoted = (ServiceOutcome("db", Fate.PROMOTED, "node2"),)
    reviewed = replace(reviewed, outcomes=(FailureOutcome(NODE, services=promoted),))
    (outcome,) = with_last_tests(reviewed, [replace(FENCED, moves=moves)], "same").outcomes
    assert outcome.last_test.status == expected
