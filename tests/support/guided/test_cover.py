"""The selection of the benchmark's cases."""

from collections.abc import Iterable

from tests.support.guided.cases import Case
from tests.support.guided.cover import Pair, all_pairs_cover, pairs_of, possible_cases


def pairs_in(cases: Iterable[Case]) -> set[Pair]:
    return {pair for case in cases for pair in pairs_of(case)}


def test_cover_has_every_possible_pair_and_no_stop_hides_a_choice() -> None:
    cover = all_pairs_cover(2)
    possible = possible_cases()
    assert pairs_in(cover) == pairs_in(possible)
    without_obstacle = [case._replace(obstacle="none") for case in cover if case.stop is None]
    assert pairs_in(without_obstacle) == pairs_in(
        case for case in possible if case.obstacle == "none" and not case.stop
    )
