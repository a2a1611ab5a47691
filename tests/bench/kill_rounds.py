"""Kill or disrupt rollouts at selected commands, run `recover`, and check the state of the nodes.

    python -m tests.bench.kill_rounds [--between N] [--starting N] [--other N] [--node-off N] ...

--between sends SIGKILL between the first and the last rename of a commit, --starting during a reload or rolling
restart, and --other during the remaining steps.

Prints one JSON document with the number of rounds per kind and point, and all failed checks. Requires root. On SIGTERM,
it finishes the current round and prints the results so far.
"""

import argparse
import itertools
import json
import os
import random
import shutil
import signal
import sys
import tempfile
from collections import Counter
from collections.abc import Iterator, Sequence
from pathlib import Path

from corotui import practice as practice_clusters
from corotui.practice import PracticeCluster, Shape
from tests.support.injection import rounds
from tests.support.injection.faults import FAULTS, injector, remover
from tests.support.injection.rounds import Point, Round, RoundRunner
from tests.support.nodes.cli_runner import configured
from tests.support.nodes.ring_setup import inside

KILLS = {
    "between": rounds.BETWEEN_RENAMES,
    "starting": rounds.STARTING,
    "other": (*rounds.BEFORE_COMMIT, *rounds.AFTER_COMMIT),
}
FAULT_POINTS = (*rounds.BEFORE_COMMIT, rounds.BETWEEN_RENAMES[0], *rounds.AFTER_COMMIT, *rounds.STARTING[:4])


def take(points: Sequence[Point], count: int) -> Iterator[Point]:
    """Return `count` points, cycling through the given ones."""
    return itertools.islice(itertools.cycle(points), count)


def run_rounds(practice: PracticeCluster, runner: RoundRunner, args: argparse.Namespace) -> Iterator[tuple[str, Round]]:
    """Run the requested rounds, and yield the kind and the result of each."""
    for kind, points in KILLS.items():
        for point in take(points, getattr(args, kind)):
            yield f"SIGKILL {kind}", runner.run(point)
    for kind, fault in FAULTS.items():
        count = getattr(args, kind.replace("-", "_"))
        nodes = [node.name for node in practice.nodes]
        if count and fault.setup:
            for node in nodes:
                inside(practice, node, fault.setup)
        try:
            for point in take(random.sample(FAULT_POINTS, len(FAULT_POINTS)), count):
                node = random.choice(nodes)
                yield kind, runner.run(point, injector(practice, kind, node), remover(practice, kind, node))
        finally:
            if count and fault.teardown:
                for node in nodes:
                    inside(practice, node, fault.teardown)


def measure(practice: PracticeCluster, args: argparse.Namespace) -> dict[str, object]:
    """Run the rounds on one practice cluster and return the report."""
    ended: list[int] = []
    signal.signal(signal.SIGTERM, lambda number, frame: ended.append(number))
    folder = Path(tempfile.mkdtemp(prefix="kills-"))
    kinds: Counter[str] = Counter()
    points: Counter[str] = Counter()
    results: Counter[str] = Counter()
    mixed = 0
    failures: list[dict[str, object]] = []
    seconds = 0.0
    try:
        runner = RoundRunner.prepare(practice, configured(practice, folder / "db"))
        for kind, result in run_rounds(practice, runner, args):
            kinds[kind] += 1
            points[f"{kind}: {result.point.name}, {result.point.change}"] += 1
            results[f"{result.applied.result or 'killed'}, recover: {result.recovered.result}"] += 1
            mixed += result.distinct_files > 1
            seconds += result.seconds
            summary = f"{kind} at {result.point.name}: {result.applied.result} / {result.recovered.result}"
            print(
                f"{sum(kinds.values())}: {result.seconds} s, {summary} {result.failures or ''}",
                file=sys.stderr,
                flush=True,
            )
            if result.failures:
                failures.append(
                    {
                        "kind": kind,
                        "point": result.point.name,
                        "change": result.point.change,
                        "apply": result.applied.what,
                        "recover": result.recovered.what,
                        "failures": result.failures,
                    }
                )
            if ended:
                break
    finally:
        shutil.rmtree(folder, ignore_errors=True)
    return {
        "rounds": dict(kinds),
        "points": dict(points),
        "results": dict(results),
        "rounds_with_different_files_before_recover": mixed,
        "seconds_per_round": round(seconds / max(sum(kinds.values()), 1), 1),
        "failures": failures,
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    for kind, count in {"between": 60, "starting": 40, "other": 100}.items():
        parser.add_argument(f"--{kind}", type=int, default=count)
    for kind in FAULTS:
        parser.add_argument(f"--{kind}", type=int, default=50 if kind == "node-off" else 20)
    parser.add_argument("--instance", help="use this running practice cluster and leave it running")
    args = parser.parse_args()
    name = args.instance or f"t{os.getpid()}"
    try:
        practice = practice_clusters.up(name, Shape(installed=True))
        print(json.dumps(measure(practice, args), indent=1))
    finally:
        if args.instance is None:
            practice_clusters.down(name)


if __name__ == "__main__":
    main()
