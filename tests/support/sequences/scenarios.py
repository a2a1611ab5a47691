"""Chooses a cluster and 20 faults in a row from a seed. Pure."""

import random
from dataclasses import dataclass

from tests.support.cases.faults import Reach
from tests.support.cases.scenarios import Course, Scenario, Stack, is_possible
from tests.support.sequences.faults import SEQUENCE_FAULTS, SequenceFault

LENGTH = 20
_GAPS = (0.0, 0.0, 2.0, 5.0, 20.0)
_SHARE_OF_OVERLAPS = 0.3  # of the faults that can get a second one
_SHARE_OF_SAME_NODE = 0.25  # in addition to those that chance puts there


@dataclass(frozen=True)
class Step:
    name: str
    node: str
    gap: float = 0.0
    """The seconds before the fault, from the end of the previous step."""
    overlaps: bool = False
    """True if the previous fault has not been repaired yet."""

    @property
    def fault(self) -> SequenceFault:
        return SEQUENCE_FAULTS[self.name]

    def describe(self) -> str:
        place = self.fault.resource or self.node
        return f"{self.name}@{place} ({'overlaps' if self.overlaps else f'after {self.gap:g} s'})"


@dataclass(frozen=True)
class Sequence:
    cluster: Scenario
    steps: tuple[Step, ...]


def cluster_of(stack: Stack, seed: int = 0) -> Scenario:
    return Scenario(seed, 3, 2, has_device=False, stack=stack)


def faults_of(cluster: Scenario) -> list[SequenceFault]:
    return [fault for fault in SEQUENCE_FAULTS.values() if is_possible(fault.case, cluster)]


def sequence_of(seed: int) -> Sequence:
    """Every fifth seed has a plain ring."""
    chance = random.Random(seed)
    cluster = cluster_of(Stack.FENCED if seed % 5 else Stack.PLAIN, seed)
    steps: list[Step] = []
    for _ in range(LENGTH):
        steps.append(_next_step(chance, cluster, steps))
    return Sequence(cluster, tuple(steps))


def _next_step(chance: random.Random, cluster: Scenario, earlier: list[Step]) -> Step:
    faults = faults_of(cluster)
    node = chance.choice(cluster.names)
    previous = earlier[-1] if earlier else None
    if previous and not previous.overlaps and chance.random() < _SHARE_OF_OVERLAPS:
        fitting = [fault for fault in faults if _can_overlap(previous.fault, fault)]
        if fitting:
            node = chance.choice([name for name in cluster.names if name != previous.node])
            return Step(_choose(chance, fitting, earlier).name, node, overlaps=True)
    if previous and chance.random() < _SHARE_OF_SAME_NODE:
        node = previous.node
    return Step(_choose(chance, faults, earlier).name, node, chance.choice(_GAPS))


def _choose(chance: random.Random, faults: list[SequenceFault], earlier: list[Step]) -> SequenceFault:
    """A fault becomes rarer each time, so that a sequence has most kinds."""
    weights = [0.3 ** sum(step.name == fault.name for step in earlier) for fault in faults]
    return chance.choices(faults, weights)[0]


def _can_overlap(first: SequenceFault, second: SequenceFault) -> bool:
    """True if the cluster keeps its quorum, and each fault keeps its own symptom."""
    if first.course is Course.OVER or first.case.reach is second.case.reach:
        return False
    reaches = {first.case.reach, second.case.reach}
    return reaches != {Reach.NODE, Reach.PACEMAKER} or "pacemaker-stopped" not in (first.name, second.name)
