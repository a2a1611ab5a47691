"""Derives scenarios from seeds, and from the requests that a change makes if nothing disturbs it."""

from __future__ import annotations

import random
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from tests.support.simulation.changes import changes_of
from tests.support.simulation.disturbances import DISTURBANCES, OF_AGENTS, OF_COROTUI, OF_NODES, OF_RESOURCES, WITH_NODE
from tests.support.simulation.layouts import LAYOUTS, start_cluster
from tests.support.simulation.scenarios import BETWEEN, Disturbance, Scenario, run_scenario


@dataclass(frozen=True)
class Course:
    """The course of an undisturbed change."""

    points: int
    changing_points: tuple[int, ...]
    kinds: tuple[str, ...]
    """The disturbances that can have an effect."""


@cache
def all_changes() -> tuple[tuple[str, str], ...]:
    """Return each pair of a layout and a change."""
    found = []
    for name, layout in LAYOUTS.items():
        with tempfile.TemporaryDirectory() as folder:
            found += [(name, change) for change in changes_of(layout, start_cluster(layout, Path(folder)).cluster)]
    return tuple(found)


@cache
def course_of(layout: str, change: str) -> Course:
    run = run_scenario(Scenario(layout, change))
    trace = " ".join(text for _, text in run.cluster.trace) + run.scenario.layout
    needs = {
        "colleague-ends-standby": "standby",
        "colleague-ends-maintenance": "maintenance",
        "colleague-edits-device": "--patch",
        "false-fencing": "fence device",
    }
    needs |= {
        kind: f"{kind.partition('-')[0]} of" for kind in OF_AGENTS if kind.startswith(("start", "stop", "promote"))
    }
    kinds = DISTURBANCES if run.layout.resources else OF_COROTUI | OF_NODES
    points = run.workstation.points
    changing = [number for number, (_, name) in enumerate(points, 1) if name.startswith("after-")]
    return Course(len(points), tuple(changing), tuple(kind for kind in kinds if needs.get(kind, "") in trace))


def every_scenario(layout: str, change: str, kinds: tuple[str, ...] = ()) -> Iterator[Scenario]:
    """Yield each single disturbance at each request."""
    course = course_of(layout, change)
    for kind in kinds or course.kinds:
        for node in LAYOUTS[layout].names if kind in WITH_NODE else ("",):
            for point in range(1, course.points + 1):
                for recovery in ("recover", "undo"):
                    yield Scenario(layout, change, (Disturbance(kind, node, str(point)),), recovery)


def scenario_of(seed: int, changes: tuple[tuple[str, str], ...]) -> Scenario:
    """Return a single disturbance, a pair, or an interruption after which the cluster changes."""
    chance = random.Random(seed)
    layout, change = chance.choice(changes)
    while not course_of(layout, change).changing_points:  # corotui refuses this change on this cluster
        layout, change = chance.choice(changes)
    course = course_of(layout, change)

    def disturbance(kinds: list[str] | tuple[str, ...], moment: int | str) -> Disturbance:
        kind = chance.choice(kinds)
        return Disturbance(kind, chance.choice(LAYOUTS[layout].names) if kind in WITH_NODE else "", str(moment))

    point = chance.randint(1, course.points)
    if chance.random() < 0.5:  # most requests only poll
        point = max(1, min(chance.choice(course.changing_points) + chance.randint(-4, 4), course.points))
    shape = chance.random()
    if shape < 0.25:
        later = [kind for kind in course.kinds if kind in OF_NODES | OF_RESOURCES]
        found = [disturbance(["killed"], point), *(disturbance(later, BETWEEN) for _ in range(chance.randint(0, 2)))]
    else:
        found = [disturbance(course.kinds, point)]
    if shape > 0.7:
        found.append(disturbance(course.kinds, point + chance.randint(0, 40)))
    recovery = chance.choices(("recover", "undo", "forget"), (5, 4, 1))[0]
    return Scenario(layout, change, tuple(dict.fromkeys(found)), recovery, chance.choice((2, 30)))
