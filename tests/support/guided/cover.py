"""Select few cases that together exercise every possible pair of factor values."""

import random
from itertools import combinations, product

from tests.support.guided.cases import FACTORS, LIMITS, Case

Pair = frozenset[tuple[str, str]]


def possible_cases() -> list[Case]:
    cases = map(Case._make, product(*FACTORS.values()))
    return [case for case in cases if not case.why_impossible]


def pairs_of(case: Case) -> set[Pair]:
    return set(map(frozenset, combinations(case._asdict().items(), 2)))


def _exercised_pairs(case: Case) -> set[Pair]:
    """Return the pairs that a case counts for. A run that stops shows nothing about the choices that it never uses."""
    limits = {frozenset(values.items()) for values, _ in LIMITS if case.has(values)}
    if len(limits) == 1 and case.obstacle == "none":
        return limits
    if limits:
        return set()  # one reason to stop would hide the other
    if case.stop is not None:
        return {pair for pair in pairs_of(case) if ("obstacle", case.obstacle) in pair}
    return pairs_of(case)


def all_pairs_cover(seed: int) -> list[Case]:
    """Return a cover, by repeatedly taking the case that adds the most pairs. The seed breaks ties."""
    candidates = possible_cases()
    random.Random(seed).shuffle(candidates)
    new_pairs = {case: _exercised_pairs(case) for case in candidates}
    cover = []
    while new_pairs:
        best = max(new_pairs, key=lambda case: len(new_pairs[case]))
        cover.append(best)
        covered = new_pairs[best]
        new_pairs = {case: rest for case, pairs in new_pairs.items() if (rest := pairs - covered)}
    return cover
