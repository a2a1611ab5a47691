"""Cause faults that are over before anyone looks, and compare every view of the past with an observer on each node.

python -m tests.bench.past_faults [FOLDER] [--record FIRST COUNT] [--jobs N] [--show SEED] [-v]

--record needs root. It builds a new cluster with three faults for each seed, which takes about five minutes, and skips
the seeds that FOLDER already has. Without it, the script replays the recordings, by default those of the quick tests.
"""

import argparse
import signal
import sys
import traceback
from collections import Counter
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from pathlib import Path

from corotui.cluster.phrasing import format_clock
from tests.support.cases.recordings import case_paths
from tests.support.compiled_code import keep_compiled_code
from tests.support.past.grading import Criterion, FaultGrade, grade
from tests.support.past.recordings import RECORDINGS, VIEWS, load_past
from tests.support.past.scenarios import past_scenario_of
from tests.support.past.staging import record_past


def record_seed(seed: int, folder: Path) -> str:
    scenario = past_scenario_of(seed)
    try:
        record_past(scenario).save(folder)
    except Exception:  # one cluster that cannot be built must not end the series
        return f"NOT RECORDED: {scenario.describe()}\n{traceback.format_exc()}"
    return f"recorded: {scenario.describe()}"


def record_seeds(seeds: range, folder: Path, jobs: int) -> None:
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the clusters are taken down
    missing = [seed for seed in seeds if not (folder / f"{seed}.json.xz").exists()]
    with ProcessPoolExecutor(jobs) as pool:
        for line in pool.map(partial(record_seed, folder=folder), missing):
            print(line, file=sys.stderr, flush=True)


def show(path: Path) -> None:
    past = load_past(path)
    print(past.scenario.describe())
    lines = [(fault.began, f"== {fault.name} {fault.node} for {fault.seconds:g} s") for fault in past.scenario.faults]
    for node, states in past.observations.items():
        for state in states:
            words = (*state.members, "quorate" * state.is_quorate, "service" * state.runs_service)
            lines.append((state.at, f"{node}: {' '.join(words)}"))
    for at, text in sorted(lines):
        print(f"{format_clock(at)}.{int(at * 10) % 10} {text}")
    for view in VIEWS:
        answer = past.replay(view)
        print(f"\n$ corotui {' '.join(VIEWS[view])}\n{answer.stdout}{answer.stderr}")


def measure(path: Path) -> tuple[str, list[FaultGrade]]:
    past = load_past(path)
    return past.scenario.describe(), grade(past)


def report(folder: Path, jobs: int, *, is_verbose: bool) -> None:
    with ProcessPoolExecutor(jobs) as pool:
        results = list(pool.map(measure, case_paths(folder)))
    graded: Counter[Criterion] = Counter()
    passed: Counter[Criterion] = Counter()
    for title, grades in results:
        lines = []
        for item in grades:
            graded.update(item.errors.keys())
            passed.update(criterion for criterion, errors in item.errors.items() if not errors)
            for criterion, errors in item.errors.items():
                lines += [f"  {item.fault.name}: {criterion}: {error}" for error in errors]
        if lines or is_verbose:
            print(title, *lines, sep="\n")
    print()
    for criterion in Criterion:
        print(f"{criterion:20}{passed[criterion]:4} of {graded[criterion]}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("folder", nargs="?", type=Path, default=RECORDINGS, metavar="FOLDER")
    parser.add_argument("--record", nargs=2, type=int, metavar=("FIRST", "COUNT"))
    parser.add_argument("--jobs", type=int, default=3, metavar="N")
    parser.add_argument("--show", type=int, metavar="SEED", help="print the truth and the output of one recording")
    parser.add_argument("-v", "--verbose", action="store_true", help="also list the recordings without an error")
    args = parser.parse_args()
    keep_compiled_code()
    if args.record:
        record_seeds(range(args.record[0], sum(args.record)), args.folder, args.jobs)
    elif args.show is not None:
        show(args.folder / f"{args.show}.json.xz")
    else:
        report(args.folder, args.jobs, is_verbose=args.verbose)


if __name__ == "__main__":
    main()
