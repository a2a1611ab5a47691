"""Every view of the past agrees with the observers on the nodes, for recorded faults that are over."""

from dataclasses import replace

import pytest

from tests.support.cases.recordings import case_paths
from tests.support.described_documents import assert_described
from tests.support.past.grading import Criterion, grade
from tests.support.past.observer import State
from tests.support.past.recordings import RECORDINGS, VIEWS, RecordedPast, load_past

PATHS = {int(path.name.partition(".")[0]): path for path in case_paths(RECORDINGS)}
_BOTH = {"link-failure": 1, "token-lost": 1}
RECORDED_ERRORS = {
    104: [
        f"status {_BOTH}, history {{'token-lost': 1}}, logs {_BOTH}",
        "the metrics count 2 of token-lost, and status 1",
        "the metrics count 0 of link-failure, and status 1",
    ]
}
"""The history and the metrics of a recording are the output of the version that has made it.

That version counted one token loss twice, and took a failed link for a part of an absence that had ended.
"""


def errors(past: RecordedPast) -> list[tuple[str, Criterion, list[str]]]:
    return [(item.fault.name, *entry) for item in grade(past) for entry in item.errors.items() if entry[1]]


@pytest.mark.parametrize("seed", PATHS)
def test_each_loss_appears_once_with_true_bounds_and_causes(seed: int) -> None:
    found = errors(load_past(PATHS[seed]))
    assert [error for _, _, texts in found for error in texts] == RECORDED_ERRORS.get(seed, [])


def test_grading_notices_losses_that_no_observer_has_seen() -> None:
    past = load_past(PATHS[107])
    calm = (State(0.0, past.scenario.cluster.names, is_quorate=True),)
    found = errors(replace(past, observations=dict.fromkeys(past.observations, calm)))
    assert [name for name, criterion, _ in found if criterion is Criterion.NOT_INVENTED] == [
        fault.name for fault in past.scenario.faults
    ]


@pytest.mark.parametrize("view", ["status", "why", "logs"])
def test_documents_about_a_power_cut_match_their_schemas(view: str) -> None:
    assert_described(VIEWS[view][0], load_past(PATHS[106]).replay(view, "--json").document)
