"""Run changes on the simulated cluster with disturbances, and count the runs that violate an invariant. Needs root.

Two runs are distinct if they differ in the cluster, the change, a disturbance that has struck, or a recovery that has
run. Each violation is printed with its seed and its name; either reproduces it with --replay.
"""

import argparse
import gc
import json
import os
import re
import sys
import tempfile
import time
import traceback
from collections import Counter
from concurrent.futures import ProcessPoolExecutor
from dataclasses import replace
from functools import partial
from itertools import repeat
from multiprocessing.util import get_temp_dir
from pathlib import Path

from tests.support.simulation import memory
from tests.support.simulation.disturbances import DISTURBANCES
from tests.support.simulation.exploration import Course, all_changes, course_of, every_scenario, scenario_of
from tests.support.simulation.scenarios import Scenario, run_scenario


def explore(seed: int | str, scenario: Scenario) -> tuple[Scenario, list[str]]:
    """Return what has really run, and the violated invariants."""
    try:
        run = run_scenario(scenario)
    except Exception:  # an error of the simulation must not end a series of hours
        print(f"\nseed {seed}: {scenario}\ncrash: {traceback.format_exc()}", file=sys.stderr, flush=True)
        return scenario, ["crash"]
    if run.violations:
        print(f"\nseed {seed}: {run.describe()}", file=sys.stderr, flush=True)
    ran = replace(run.scenario, disturbances=tuple(run.struck))
    if len(run.workstation.invocations) == 1:
        ran = replace(ran, recovery="none", pause=0, by_colleague=False)
    return ran, sorted({violation.invariant for violation in run.violations})


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--runs", type=int, default=11_000, help="the number of seeds")
    parser.add_argument("--first", type=int, default=0, help="the first seed")
    parser.add_argument("--only", default="", help="a regular expression that selects among CLUSTER/CHANGE")
    parser.add_argument("--kinds", nargs="+", choices=DISTURBANCES, metavar="KIND", help="use only these disturbances")
    parser.add_argument("--every", action="store_true", help="try each disturbance at every request, instead of seeds")
    parser.add_argument("--minutes", type=float, default=float("inf"), help="stop after this time")
    parser.add_argument("--replay", nargs="+", metavar="SEED|NAME", help="print the whole trace of these runs")
    parser.add_argument("--jobs", type=int, default=os.cpu_count())
    args = parser.parse_args()
    gc.set_threshold(100_000)
    get_temp_dir()  # multiprocessing removes its directory at exit, so it must not be inside the one below
    with tempfile.TemporaryDirectory() as folder:
        os.environ.setdefault(memory.FILE_VARIABLE, str(Path(folder, "memory.db")))
        tempfile.tempdir = folder  # the workers run no exit handlers
        changes = tuple(pair for pair in all_changes() if re.search(args.only, "/".join(pair)))
        return replay(args, changes) if args.replay else measure(args, changes)


def limited_course(kinds: list[str] | None, pair: tuple[str, str]) -> Course:
    course = course_of(pair)
    return (
        replace(course, kinds=tuple(kind for kind in course.kinds if kind in kinds) or ("killed",)) if kinds else course
    )


def replay(args: argparse.Namespace, changes: tuple) -> int:
    find_course = partial(limited_course, args.kinds)
    runs = [
        run_scenario(scenario_of(int(word), changes, find_course) if word.isdigit() else word) for word in args.replay
    ]
    print("\n\n".join(run.describe(most=sys.maxsize) for run in runs))
    return int(any(run.violations for run in runs))


def measure(args: argparse.Namespace, changes: tuple) -> int:
    began = time.monotonic()
    results = {}
    with ProcessPoolExecutor(args.jobs) as pool:
        courses = dict(zip(changes, pool.map(partial(limited_course, args.kinds), changes), strict=True))
        if args.every:
            seeds = repeat("none")
            scenarios = [scenario for item in courses.items() for scenario in every_scenario(*item)]
        else:
            seeds = range(args.first, args.first + args.runs)
            scenarios = [scenario_of(seed, changes, courses.get) for seed in seeds]
        for ran, invariants in pool.map(explore, seeds, scenarios):
            results[ran] = invariants
            if time.monotonic() - began > 60 * args.minutes:
                pool.shutdown(cancel_futures=True)
                break
    failed = {str(scenario): invariants for scenario, invariants in results.items() if invariants}
    summary = {
        "distinct_runs": len(results),
        "runs_with_violations": len(failed),
        "minutes": round((time.monotonic() - began) / 60, 1),
        "by_cluster": Counter(scenario.layout for scenario in results),
        "by_change": Counter(scenario.change for scenario in results),
        "by_disturbance": Counter(item.kind for scenario in results for item in scenario.disturbances),
        "by_recovery": Counter(scenario.recovery for scenario in results),
        "violations": failed,
    }
    print(json.dumps(summary))
    return int(bool(failed))


if __name__ == "__main__":
    sys.exit(main())
