"""Run Pacemaker's own suite, cts-lab, on practice nodes, and grade `why`, `status` and the doctor after each test.

python -m tests.bench.cts_lab --record FOLDER [--release RELEASE] [--seed N] [--count N] [--tests NAME ...]
python -m tests.bench.cts_lab [FOLDER | FILE] [--show N] [--only CRITERION] [--jobs N] [-v]

--record needs root. It downloads the suite, runs the tests in a random order, and grades the recording. Without it,
the script grades recordings with the present code, by default those of the tests. It exits with 1 if a grade fails.
"""

import argparse
import signal
import sys
import time
from collections import Counter
from collections.abc import Sequence
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from pathlib import Path

from corotui.cluster.phrasing import format_clock
from tests.support.compiled_code import keep_compiled_code
from tests.support.cts.grading import Criterion, grade_step, graded_run
from tests.support.cts.recordings import RECORDINGS, SUFFIX, RunWriter, View, run_paths, view_words
from tests.support.cts.staging import run_tests
from tests.support.cts.suite import RELEASES


def record(args: argparse.Namespace) -> Path:
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the cluster is taken down
    path = args.record / f"{args.release}-{args.seed}{SUFFIX}"
    if path.exists():
        sys.exit(f"{path} already exists. Remove it, or use another --seed.")
    with RunWriter(path) as writer:
        for step in run_tests(args.release, args.seed, args.count, args.tests):
            writer.add(step)
            print(f"{step.number:3} {step.test}, {time.time() - step.began:.0f} s", file=sys.stderr, flush=True)
    return path


def show(path: Path, number: int) -> None:
    run, truth = graded_run(path)
    step = run.steps[number]
    print(f"{run.name} {number} {step.test}", *step.complaints, sep="\n")
    lines = [(item.began, f"{item.node}$ {' '.join(item.line.split())[:100]}") for item in step.commands]
    events = [event for event in truth.events if step.began <= event.at <= step.conversations[View.WHY].began]
    lines += [(event.at, f"{event.node}: {event.sign} {event.subject}") for event in events]
    for at, text in sorted(lines):
        print(f"{format_clock(at)}.{int(at * 10) % 10} {text}")
    for view in map(View, step.conversations):
        answer = run.replay(number, view)
        print(f"\n$ corotui {' '.join(view_words(view, 'DIR', step.began))}  # {view}\n{answer.stdout}")
        if answer.unrecorded:
            print(f"Not recorded: {', '.join(answer.unrecorded)}")
    for criterion, errors in grade_step(path, number).items():
        print(f"{criterion}: {'failed' if errors else 'passed'}", *errors, sep="\n  ")


def report(path: Path, criteria: Sequence[Criterion], jobs: int, *, is_verbose: bool) -> bool:
    """Print the grades of a run, and return whether all have passed."""
    run, _ = graded_run(path)
    tests = run.steps[1:]
    passed: Counter[Criterion] = Counter()
    with ProcessPoolExecutor(jobs) as pool:
        grades = pool.map(partial(grade_step, path, criteria=criteria), [step.number for step in tests])
        for step, grade in zip(tests, grades, strict=True):
            passed.update(criterion for criterion, errors in grade.items() if not errors)
            lines = [f"  {criterion}: {error}" for criterion, errors in grade.items() for error in errors]
            if lines or is_verbose:
                print(f"{run.name} {step.number} {step.test}", *lines, sep="\n", flush=True)
    for criterion in criteria:
        print(f"{run.name} {criterion:16}{passed[criterion]:4} of {len(tests)}")
    return all(passed[criterion] == len(tests) for criterion in criteria)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("source", nargs="?", type=Path, default=RECORDINGS, metavar="FOLDER | FILE")
    parser.add_argument("--record", type=Path, metavar="FOLDER")
    parser.add_argument("--release", choices=RELEASES, default="trixie", help="bookworm has Pacemaker 2.1, trixie 3.0")
    parser.add_argument("--seed", type=int, default=1, metavar="N")
    parser.add_argument("--count", type=int, default=60, metavar="N", help="the number of tests (default: 60)")
    parser.add_argument("--tests", nargs="+", default=(), metavar="NAME", help="run these tests, in this order")
    parser.add_argument("--show", type=int, metavar="N", help="print the truth and the output of one test")
    parser.add_argument("--only", type=Criterion, choices=list(Criterion), action="append")
    parser.add_argument("--jobs", type=int, default=2, metavar="N")
    parser.add_argument("-v", "--verbose", action="store_true", help="also list the tests without an error")
    args = parser.parse_args()
    keep_compiled_code()
    source = record(args) if args.record else args.source
    paths = run_paths(source) if source.is_dir() else [source]
    if not paths:
        parser.error(f"{source} has no recording")
    if args.show is not None:
        if len(paths) > 1:
            parser.error("--show needs one recording; give its file")
        show(paths[0], args.show)
        return 0
    results = [report(path, args.only or tuple(Criterion), args.jobs, is_verbose=args.verbose) for path in paths]
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
