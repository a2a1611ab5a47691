"""Chooses three faults that follow each other, who watches them, and what spoils the logs. Pure."""

import random
from dataclasses import dataclass, replace
from enum import StrEnum

from tests.support.cases.faults import LASTING, Reach
from tests.support.cases.scenarios import Scenario, Stack, scenario_of

FAULTS_PER_CLUSTER = 3
WATCHED_SECONDS = 30.0
POWER_CUT = "power-cut-all"
SWITCH_OUTAGE = "switch-outage"
PAUSE = "pause"
SERVICE_CRASH = "service-crash"
_OF_NODE = tuple(fault.name for fault in LASTING if fault.can_end and fault.reach is Reach.NODE)
_OF_LINK = tuple(fault.name for fault in LASTING if fault.can_end and fault.reach is Reach.LINK)


class Monitoring(StrEnum):
    WATCHED = "watched"
    SUSPENDED = "suspended"
    NONE = "unwatched"


class Damage(StrEnum):
    """What is wrong with the log of one node."""

    NONE = "none"
    LOST = "lost"
    RATE_LIMITED = "rate-limited"
    CLOCK = "clock"
    """The recorded replies are shifted, because practice nodes share this machine's clock."""


@dataclass(frozen=True)
class PastFault:
    name: str
    node: str
    """Empty for a fault of all nodes."""
    seconds: float
    monitoring: Monitoring
    began: float = 0.0
    """Directly before it was caused."""


@dataclass(frozen=True)
class PastScenario:
    cluster: Scenario
    faults: tuple[PastFault, ...]
    damage: Damage
    damaged_node: str
    clock_ahead: float

    def describe(self) -> str:
        faults = [f"{item.name}@{item.node or 'all'} ({item.monitoring})" for item in self.faults]
        damage = "" if self.damage is Damage.NONE else f"log of {self.damaged_node}: {self.damage}"
        return " ".join((self.cluster.describe(), *faults, damage))


def past_scenario_of(seed: int) -> PastScenario:
    cluster = replace(scenario_of(seed), injections=())
    chance = random.Random(-seed)
    faults = tuple(_choose(chance, cluster) for _ in range(FAULTS_PER_CLUSTER))
    damage = chance.choices(list(Damage), weights=(2, 1, 1, 1))[0]
    ahead = chance.choice((-1, 1)) * chance.choice((4.0, 40.0, 400.0)) if damage is Damage.CLOCK else 0.0
    return PastScenario(cluster, faults, damage, chance.choice(cluster.names), ahead)


def _choose(chance: random.Random, cluster: Scenario) -> PastFault:
    weights = {chance.choice(_OF_NODE): 10, PAUSE: 2, POWER_CUT: 2, SWITCH_OUTAGE: 2}
    if cluster.links > 1:
        weights[chance.choice(_OF_LINK)] = 3
    if cluster.stack is not Stack.PLAIN:
        weights[SERVICE_CRASH] = 3
    name = chance.choices(list(weights), list(weights.values()))[0]
    node = "" if name in (POWER_CUT, SWITCH_OUTAGE, SERVICE_CRASH) else chance.choice(cluster.names)
    monitoring = chance.choices(list(Monitoring), weights=(3, 1, 2))[0]
    seconds = WATCHED_SECONDS if monitoring is Monitoring.WATCHED else float(chance.randint(10, 25))
    return PastFault(name, node, seconds, monitoring)
