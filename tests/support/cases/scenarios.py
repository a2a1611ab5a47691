"""Chooses a cluster, its faults and its oddities from a seed. Pure."""

import random
from dataclasses import dataclass
from enum import StrEnum

from tests.support.cases.faults import FAULTS, INTERMITTENT, LASTING, ODDITIES, CaseFault, Reach

_WEIGHTS = {Reach.NODE: 3, Reach.WEB: 4}


class Stack(StrEnum):
    PLAIN = "plain"
    FENCED = "fenced"
    UNFENCED = "unfenced"
    WEB = "web"
    """The cluster of the tutorials: an address and HAProxy, without fencing, and with `no-quorum-policy=ignore`."""


class Course(StrEnum):
    LASTING = "lasting"
    INTERMITTENT = "intermittent"
    OVER = "over"


@dataclass(frozen=True)
class Injection:
    name: str
    node: str
    course: Course

    @property
    def fault(self) -> CaseFault:
        return FAULTS[self.name]


@dataclass(frozen=True)
class Scenario:
    seed: int
    size: int
    links: int
    has_device: bool
    stack: Stack
    injections: tuple[Injection, ...] = ()
    oddities: tuple[tuple[str, str], ...] = ()
    """The name and the node of each oddity."""

    @property
    def names(self) -> tuple[str, ...]:
        return tuple(f"node{number}" for number in range(1, self.size + 1))

    def describe(self) -> str:
        cluster = f"{self.stack} {self.size}x{self.links}{'+qnetd' if self.has_device else ''}"
        faults = [f"{item.name}@{item.node} ({item.course})" for item in self.injections]
        oddities = [f"~{name}@{node}" for name, node in self.oddities]
        return " ".join((str(self.seed), cluster, *faults, *oddities))


def scenario_of(seed: int) -> Scenario:
    chance = random.Random(seed)
    stack = chance.choices(list(Stack), weights=(9, 4, 3, 4))[0]
    size = chance.choice((2, 2, 3) if stack is Stack.WEB else (2, 3, 3, 4, 5))
    has_device = size % 2 == 0 and stack is not Stack.WEB and chance.random() < 0.6
    cluster = Scenario(seed, size, chance.choice((1, 2)), has_device, stack)
    victims = chance.sample(cluster.names, chance.choices((0, 1, 2), weights=(1, 6, 5))[0])
    injections: list[Injection] = []
    for victim in victims:
        course = chance.choices(list(Course), weights=(7, 1.5, 1.5))[0]
        is_only = len(victims) == 1
        injection = _choose(chance, cluster, victim, course, injections, is_only=is_only)
        injection = injection or _choose(chance, cluster, victim, Course.LASTING, injections, is_only=is_only)
        if injection is not None:
            injections.append(injection)
    oddities = [(name, chance.choice(cluster.names)) for name in chance.sample(list(ODDITIES), chance.randint(0, 3))]
    if any(item.fault.is_alone for item in injections):  # corosync.conf then has names, so /etc/hosts matters
        oddities = [(name, node) for name, node in oddities if "/etc/hosts" not in ODDITIES[name].script]
    return Scenario(seed, size, cluster.links, has_device, stack, tuple(injections), tuple(oddities))


def _choose(
    chance: random.Random, cluster: Scenario, victim: str, course: Course, earlier: list[Injection], *, is_only: bool
) -> Injection | None:
    """Choose the reach first, because there are many more faults of a node than of a service."""
    candidates: dict[Reach, list[CaseFault]] = {}
    for fault in INTERMITTENT if course is Course.INTERMITTENT else LASTING:
        if (course is Course.OVER and not fault.can_end) or (fault.is_alone and not is_only):
            continue
        if is_possible(fault, cluster) and all(_are_distinct(fault, other.fault, cluster) for other in earlier):
            candidates.setdefault(fault.reach, []).append(fault)
    if not candidates:
        return None
    weights = [_WEIGHTS.get(reach, 1) for reach in candidates]
    fault = chance.choice(candidates[chance.choices(list(candidates), weights)[0]])
    return Injection(fault.name, "qnetd" if fault.name.startswith("qnetd") else victim, course)


def is_possible(fault: CaseFault, cluster: Scenario) -> bool:
    match fault.reach:
        case Reach.LINK:
            return cluster.links > 1
        case Reach.DEVICE:
            return cluster.has_device
        case Reach.PACEMAKER:
            return cluster.stack is not Stack.PLAIN
        case Reach.WEB:
            return cluster.stack is Stack.WEB
    return True


def _are_distinct(first: CaseFault, second: CaseFault, cluster: Scenario) -> bool:
    """True if the faults are two problems, and neither leaves the other without an effect."""
    reaches = {first.reach, second.reach}
    if set(first.codes) & set(second.codes) or reaches in ({Reach.LINK}, {Reach.DEVICE}, {Reach.WEB}):
        return False
    return cluster.size > 2 or reaches not in ({Reach.NODE}, {Reach.NODE, Reach.LINK})
