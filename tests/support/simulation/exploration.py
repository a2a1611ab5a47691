"""Derives scenarios from seeds, and from the requests that a change makes if nothing disturbs it."""

import bisect
import random
import tempfile
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from functools import cache
from pathlib import Path

from tests.support.simulation.changes import changes_of
from tests.support.simulation.disturbances import DISTURBANCES, OF_AGENTS, OF_COROTUI, OF_NODES, OF_RESOURCES, WITH_NODE
from tests.support.simulation.layouts import LAYOUTS, start_cluster
from tests.support.simulation.scenarios import BETWEEN, OPERATORS, Disturbance, Scenario, run_scenario

_NEEDS = {
    "colleague-ends-standby": "standby",
    "colleague-ends-maintenance": "maintenance",
    "colleague-edits-device": "--patch",
    "becomes-unready": "preferred",
    "standby-disconnects": "pgsqlms",
    "replication-queries-fail": "pgsqlms",
}
"""What the layout or the undisturbed trace must show for a disturbance to have an effect."""
_OPERATIONS = {"monitor": ("start of", "promote of", "demote of"), "false": ("by its fence device",)}
_LEAD = 1.6  # seconds from the beginning of an operation until its line in the trace


@dataclass(frozen=True)
class Course:
    """The course of an undisturbed change."""

    points: int
    changing_points: tuple[int, ...]
    kinds: tuple[str, ...]
    """The disturbances that can have an effect."""
    agent_points: dict[str, list[int]]
    """For each fault of an agent, the last request before each operation that it can strike."""


@cache
def all_changes() -> tuple[tuple[str, str], ...]:
    """Return each pair of a layout and a change."""
    found = []
    for name, layout in LAYOUTS.items():
        with tempfile.TemporaryDirectory() as folder:
            found += [(name, change) for change in changes_of(layout, start_cluster(layout, Path(folder)).cluster)]
    return tuple(found)


@cache
def course_of(pair: tuple[str, str]) -> Course:
    run = run_scenario(Scenario(*pair))
    trace = run.cluster.trace
    agent_points = {}
    for kind in OF_AGENTS:
        task = kind.partition("-")[0]
        marks = _OPERATIONS.get(task, (f"{task} of",))
        times = [at - _LEAD for at, text in trace if any(mark in text for mark in marks)]
        agent_points[kind] = sorted({bisect.bisect(run.point_times, at) for at in times} - {0})
    shown = " ".join((*pair, run.layout.resources, *(text for _, text in trace)))
    kinds = DISTURBANCES if run.layout.resources else OF_COROTUI | OF_NODES
    effective = [kind for kind in kinds if _NEEDS.get(kind, "") in shown and agent_points.get(kind, True)]
    points = run.workstation.points
    changing = [number for number, (_, name) in enumerate(points, 1) if name.startswith("after-")]
    return Course(len(points), tuple(changing), tuple(effective), agent_points)


def every_scenario(pair: tuple[str, str], course: Course) -> Iterator[Scenario]:
    """Yield each single disturbance at each request."""
    for kind in course.kinds:
        for node in LAYOUTS[pair[0]].names if kind in WITH_NODE else ("",):
            for point in course.agent_points.get(kind, range(1, course.points + 1)):
                for recovery in ("recover", "undo"):
                    scenario = Scenario(*pair, (Disturbance(kind, node, str(point)),), recovery)
                    yield scenario
                    if kind == "killed":
                        yield replace(scenario, by_colleague=True)


def scenario_of(seed: int, changes: tuple[tuple[str, str], ...], find_course: Callable = course_of) -> Scenario:
    """Return a single disturbance, a pair, or an interruption after which the cluster changes."""
    chance = random.Random(seed)
    pair = chance.choice(changes)
    while not find_course(pair).changing_points:  # corotui refuses this change on this cluster
        pair = chance.choice(changes)
    course = find_course(pair)

    def disturbance(kinds: list[str] | tuple[str, ...], moment: int | str) -> Disturbance:
        kind = chance.choice(kinds)
        if kind in course.agent_points:
            moment = chance.choice(course.agent_points[kind])
        return Disturbance(kind, chance.choice(LAYOUTS[pair[0]].names) if kind in WITH_NODE else "", str(moment))

    point = chance.randint(1, course.points)
    if chance.random() < 0.6:  # most requests only poll
        point = max(1, min(chance.choice(course.changing_points) + chance.randint(-3, 8), course.points))
    later = [kind for kind in course.kinds if kind in OF_NODES | OF_RESOURCES]
    shape = chance.random()
    if shape < 0.3 and later:
        found = [disturbance(["killed"], point), *(disturbance(later, BETWEEN) for _ in range(chance.randint(0, 2)))]
    else:
        found = [disturbance(course.kinds, point)]
    if shape > 0.65:
        found.append(disturbance(course.kinds, int(found[0].moment) + chance.randint(0, 30)))
    recovery = chance.choices(("recover", "undo", "forget"), (5, 3, 1))[0]
    scenario = Scenario(*pair, tuple(dict.fromkeys(found)), recovery, chance.choice((2, 30)), chance.random() < 0.4)
    return replace(scenario, operator=chance.choices(OPERATORS, (5, 3, 1, 1))[0])
