"""Cause 20 faults in a row on one practice cluster with an open console, and check that the faults stay apart.

python -m tests.bench.fault_sequences [FOLDER] [--record FIRST COUNT] [--jobs N] [--show SEED STEP [--repaired]] [-v]
python -m tests.bench.fault_sequences --record-alone

--record needs root. It takes about 15 minutes for each seed, and skips the seeds that FOLDER already has. Without it,
the script replays the recordings in FOLDER, by default those of the tests. The header is graded as it was recorded.

--record-alone adds each fault on a new cluster to the references in the fixtures, unless they already have it.
"""

import argparse
import signal
import sys
from collections import Counter
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from pathlib import Path

from corotui.cluster.phrasing import format_clock
from tests.support.cases.recordings import case_paths
from tests.support.cases.scenarios import Stack
from tests.support.compiled_code import keep_compiled_code
from tests.support.sequences.grading import Property, References, grade, observed_alone
from tests.support.sequences.recordings import ALONE, RECORDINGS, load_sequences, save_sequences
from tests.support.sequences.scenarios import Step, cluster_of, faults_of, sequence_of
from tests.support.sequences.staging import record_alone, record_sequence

_progress = partial(print, file=sys.stderr, flush=True)


def record_seeds(seeds: range, folder: Path) -> None:
    """One cluster runs at a time, because a second one would cost the first its tokens."""
    for seed in seeds:
        path = folder / f"{seed}.json.xz"
        if not path.exists():
            save_sequences(path, record_sequence(sequence_of(seed), _progress))
            _progress(f"recorded: {path}")


def record_references() -> None:
    recorded = load_sequences(ALONE) if ALONE.exists() else []
    known = {(item.cluster.stack, item.steps[0].step.name) for item in recorded}
    for cluster in map(cluster_of, (Stack.FENCED, Stack.PLAIN)):
        for fault in faults_of(cluster):
            if (cluster.stack, fault.name) not in known:
                recorded.append(record_alone(cluster, Step(fault.name, "node2")))
                save_sequences(ALONE, *recorded)
                _progress(f"recorded: {fault.name} on a {cluster.stack} cluster")


def show(path: Path, number: int, *, is_repaired: bool, is_verbose: bool) -> None:
    (sequence,) = load_sequences(path)
    for position, recorded in enumerate(sequence.steps[:number], 1):
        print(f"{position:2} {format_clock(recorded.began)} {recorded.step.describe()}")
    recorded = sequence.steps[number - 1]
    snapshot = recorded.repaired if is_repaired else recorded.during
    if snapshot is None:
        sys.exit(f"Step {number} was repaired together with step {number + 1}.")
    print(f"\nAt {format_clock(snapshot.at)}:", *snapshot.before.nodes, "", *snapshot.headers, sep="\n")
    if is_verbose:
        print(snapshot.screen)
    for command in snapshot.conversations:
        answer = snapshot.replay(command, *(["-v"] if is_verbose else []))
        print(f"\n$ corotui {command}\n{answer.stdout}{answer.stderr}exit code {answer.exit_code}")


def measure(path: Path, alone: References, *, is_verbose: bool) -> tuple[list[str], Counter[str]]:
    """Return the lines about one sequence, and the number of its faults that have each property."""
    (sequence,) = load_sequences(path)
    lines = [sequence.cluster.describe()]
    passed = Counter(faults=len(sequence.steps))
    for recorded, result in zip(sequence.steps, grade(sequence, alone), strict=True):
        passed.update(name for name, misses in result.misses.items() if not misses)
        passed["all three"] += not result.lines
        if result.lines or is_verbose:
            lines.append(f"  {result.number:2} {recorded.step.describe()}")
            lines += [f"       {text}" for text in (*result.lines, *(f"({note})" for note in result.notes))]
    return lines, passed


def report(folder: Path, jobs: int, *, is_verbose: bool) -> None:
    alone = observed_alone(load_sequences(ALONE))
    passed: Counter[str] = Counter()
    with ProcessPoolExecutor(jobs) as pool:
        for lines, counts in pool.map(partial(measure, alone=alone, is_verbose=is_verbose), case_paths(folder)):
            print(*lines, sep="\n")
            passed += counts
    print()
    for name in (*Property, "all three"):
        print(f"{name:14}{passed[name]:4} of {passed['faults']}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("folder", nargs="?", type=Path, default=RECORDINGS, metavar="FOLDER")
    parser.add_argument("--record", nargs=2, type=int, metavar=("FIRST", "COUNT"))
    parser.add_argument("--record-alone", action="store_true")
    parser.add_argument("--jobs", type=int, default=2, metavar="N", help="the sequences that are graded simultaneously")
    parser.add_argument("--show", nargs=2, type=int, metavar=("SEED", "STEP"), help="print the views of one fault")
    parser.add_argument("--repaired", action="store_true", help="with --show, print `why` after the repair")
    parser.add_argument("-v", "--verbose", action="store_true", help="list every fault, or show more details")
    args = parser.parse_args()
    keep_compiled_code()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the cluster is taken down
    if args.record:
        record_seeds(range(args.record[0], sum(args.record)), args.folder)
    elif args.record_alone:
        record_references()
    elif args.show:
        seed, number = args.show
        show(args.folder / f"{seed}.json.xz", number, is_repaired=args.repaired, is_verbose=args.verbose)
    else:
        report(args.folder, args.jobs, is_verbose=args.verbose)


if __name__ == "__main__":
    main()
