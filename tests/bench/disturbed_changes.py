"""Disturb changes on replicated PostgreSQL at seeded random moments, and check the results.

    python -m tests.bench.disturbed_changes --results FILE [--seed N] [--rounds N] [--release LIST]
    python -m tests.bench.disturbed_changes --change restart --disturbance primary-crash --rounds 1
    python -m tests.bench.disturbed_changes --killed-targets --release bookworm
    python -m tests.bench.disturbed_changes --undisturbed --other DIR [--runs N]

Prints one JSON document per round, and a summary. Exits with 1 if a round has one of these violations:

    further-node-down    Pacemaker was stopped on a node more than 3 s after the disturbance could be seen
    outage-not-reported  the database was down when corotui exited, and the last message does not report that
    active-twice         two nodes were primaries, or had the virtual IP, at the same time
    writes-lost          the primary lacks an acknowledged write, or no primary could be brought back
    outage-too-long      the outage exceeds that without a change, plus the time to bring one node back, plus the
                         switchover if the change has one; these times are measured first
    hung                 corotui did not exit within 7 minutes
    demoted-again        Pacemaker demoted a working primary that it had promoted during the round
    ended-late           a move or its recovery lasted longer than the outage plus 30 s
    left-behind          a move has left its constraint, or a standby or hold file is left even after `recover`

With --killed-targets, the target of a move is killed at ten moments: PostgreSQL seven times, and the node three times.

With --undisturbed, each rollout runs alternately with both checkouts. The exit code is then 1 if a write fails, or if
this checkout needs over 10 % more time for a change.
"""

import argparse
import itertools
import json
import os
import random
import signal
import sys
import time
from collections import Counter
from collections.abc import Sequence
from contextlib import closing
from dataclasses import asdict, replace
from pathlib import Path
from tempfile import mkdtemp
from typing import Any

from tests.support.nodes.database_testbed import THIS_CHECKOUT, Change, DatabaseTestbed
from tests.support.nodes.disturbances import (
    CHANGE_LIMIT,
    Disturbance,
    MissedError,
    Observed,
    References,
    Round,
    measure_references,
    run_round,
)

# The seconds from the first step to the end of an undisturbed change, on two cores. Moments are drawn from this range.
_DURATIONS = {
    Change.RESTART: 36,
    Change.RESTART_ALL: 36,
    Change.KEY_ROTATION: 36,
    Change.APPLY: 36,
    Change.UPGRADE: 70,
    Change.STOP: 6,
    Change.MEMBER_REMOVE: 10,
    Change.MOVE: 12,
    Change.STANDBY: 8,
    Change.REBOOT: 30,
    Change.FENCING_ADD: 12,
    Change.FAILOVER_TEST: 25,
    Change.RECOVER: 10,
}
_ATTEMPTS = 4
_MAX_RATIO = 1.1


class Results:
    """The documents of a series. With a file, they are appended to it, and those of earlier runs are read from it."""

    def __init__(self, path: Path | None) -> None:
        self._path = path
        self._documents: list[dict[str, Any]] = []
        if path and path.exists():
            self._documents = [json.loads(line) for line in path.read_text().splitlines()]

    def find(self, key: dict[str, Any]) -> dict[str, Any] | None:
        return next((document for document in self._documents if key.items() <= document.items()), None)

    def add(self, document: dict[str, Any]) -> dict[str, Any]:
        line = json.dumps(document)
        print(line, flush=True)
        self._documents.append(document)
        if self._path:
            with self._path.open("a") as file:
                file.write(f"{line}\n")
        return document


def draw_rounds(seed: int, count: int, changes: Sequence[Change], disturbances: Sequence[Disturbance]) -> list[Round]:
    """Return rounds that cover every combination before they repeat one. A larger `count` only appends rounds."""
    chance = random.Random(seed)
    combinations = [(change, kind) for change in changes for kind in disturbances if kind.applies_to(change)]
    chance.shuffle(combinations)
    rounds = []
    for change, disturbance in itertools.islice(itertools.cycle(combinations), count):
        delay = round(chance.uniform(0, _DURATIONS[change]), 1)
        victim, target, primary_position = (chance.randrange(3) for _ in range(3))
        rounds.append(Round(change, disturbance, delay, victim, target, primary_position))
    return rounds


def killed_targets() -> list[Round]:
    """Return ten moves whose target is killed, from before the demotion until after the promotion."""
    rounds = []
    for second in range(10):
        disturbance = Disturbance.TARGET_POWER_LOSS if second % 3 == 2 else Disturbance.TARGET_CRASH
        rounds.append(Round(Change.MOVE, disturbance, float(second), target=1 + second % 2))
    return rounds


def references_of(testbed: DatabaseTestbed, release: str, results: Results) -> References:
    key = {"kind": "references", "release": release}
    document = results.find(key) or results.add(key | {"seconds": asdict(measure_references(testbed))})
    return References(**document["seconds"])


def run_until_disturbed(
    testbed: DatabaseTestbed, round_: Round, references: References, checkout: Path
) -> tuple[Round, Observed]:
    """Run a round. If the change completes first, repeat it with an earlier moment."""
    for _ in range(_ATTEMPTS - 1):
        try:
            return round_, run_round(testbed, round_, references, checkout=checkout)
        except MissedError as missed:
            print(missed, file=sys.stderr)
            round_ = replace(round_, delay_s=round(min(round_.delay_s, missed.seconds) * 0.6, 1))
    return round_, run_round(testbed, round_, references, checkout=checkout)


def run_disturbed(args: argparse.Namespace, results: Results) -> bool:
    """Run the rounds that `results` lacks. The releases take turns by round number, but run one after the other."""
    rounds = draw_rounds(args.seed, args.rounds, args.change or list(Change), args.disturbance or list(Disturbance))
    if args.killed_targets:
        rounds = killed_targets()
    documents = []
    for offset, release in enumerate(args.release):
        with closing(DatabaseTestbed(args.name, args.output, release)) as testbed:
            for index in range(offset, len(rounds), len(args.release)):
                round_ = rounds[index]
                key = {"kind": "round", "seed": args.seed, "index": index, "release": release}
                key |= {"change": round_.change, "disturbance": round_.disturbance}
                if args.killed_targets:
                    key["seed"] = None
                document = results.find(key)
                if document is None:
                    references = references_of(testbed, release, results)
                    began = time.monotonic()
                    round_, observed = run_until_disturbed(testbed, round_, references, args.checkout)
                    result = {"violations": observed.violations(), "seconds": round(time.monotonic() - began)}
                    document = results.add(key | result | {"round": asdict(round_), "observed": asdict(observed)})
                documents.append(document)
    violations = Counter(code for document in documents for code in document["violations"])
    passed = sum(not document["violations"] for document in documents)
    print(json.dumps({"kind": "summary", "rounds": len(documents), "passed": passed, "violations": violations}))
    return not violations


def time_change(testbed: DatabaseTestbed, change: Change, checkout: Path) -> dict[str, Any]:
    """Run an undisturbed change. `stop` and `member remove` get a standby, so no write may fail."""
    testbed.prepare(change)
    database = testbed.database
    standbys = database.standbys()
    with testbed.run(change, standbys[0], order=[*standbys, database.primary()], checkout=checkout) as running:
        began = time.time()
        exit_code = running.process.wait(CHANGE_LIMIT)
        ended = time.time()
    time.sleep(6)  # a late reaction of Pacemaker counts too, and a blocked write fails after 5 s
    failed = database.failed_writes(began, time.time())
    return {"exit_code": exit_code, "seconds": round(ended - began, 1), "failed_writes": len(failed)}


def compare_change(
    testbed: DatabaseTestbed, release: str, change: Change, args: argparse.Namespace, results: Results
) -> bool:
    """Time a change with both checkouts, and print the comparison. Return True if this checkout meets the limits."""
    runs: dict[str, list[dict[str, Any]]] = {"this": [], "other": []}
    sides = [("this", args.checkout), ("other", args.other)]
    for run in range(args.runs):
        sides.reverse()  # neither checkout always comes first
        for side, checkout in sides:
            key = {"kind": "undisturbed", "release": release, "change": change, "run": run, "checkout": side}
            runs[side].append(results.find(key) or results.add(key | time_change(testbed, change, checkout)))
    seconds = {side: sum(run["seconds"] for run in runs[side]) for side in runs}
    ratio = seconds["this"] / seconds["other"]
    failed_writes = sum(run["failed_writes"] for run in runs["this"])
    completed = all(run["exit_code"] == 0 for run in (*runs["this"], *runs["other"]))
    summary = {"completed": completed, "failed_writes": failed_writes, "ratio": round(ratio, 2)}
    print(json.dumps({"kind": "summary", "release": release, "change": change, **summary}), flush=True)
    return completed and not failed_writes and ratio <= _MAX_RATIO


def run_undisturbed(args: argparse.Namespace, results: Results) -> bool:
    passed = True
    for release in args.release:
        with closing(DatabaseTestbed(args.name, args.output, release)) as testbed:
            for change in args.change or [change for change in Change if change.is_rollout]:
                passed &= compare_change(testbed, release, change, args, results)
    return passed


def _folder(text: str) -> Path:
    return Path(text).resolve()


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("--seed", type=int, default=1)
    add("--rounds", type=int, default=40, help="number of rounds on all releases together (default: 40)")
    add("--release", type=lambda text: text.split(","), default="bookworm,trixie", help="default: bookworm,trixie")
    add("--change", type=Change, choices=list(Change), action="append", help="only this change; may be repeated")
    add("--disturbance", type=Disturbance, choices=list(Disturbance), action="append", help="may be repeated")
    add("--results", type=Path, metavar="FILE", help="append each result to this file, and skip the rounds in it")
    add("--output", type=_folder, metavar="DIR", help="keep corotui's output here (default: a new temporary folder)")
    add("--checkout", type=_folder, default=THIS_CHECKOUT, metavar="DIR", help="run the corotui of this checkout")
    add("--name", default=f"dc{os.getpid()}", help="name of the practice cluster; an existing one is replaced")
    add("--killed-targets", action="store_true", help="run ten moves whose target is killed, instead of random rounds")
    add("--undisturbed", action="store_true", help="compare undisturbed changes with those of --other")
    add("--other", type=_folder, metavar="DIR", help="the checkout to compare with")
    add("--runs", type=int, default=2, help="with --undisturbed, runs per change and checkout (default: 2)")
    args = parser.parse_args()
    if args.undisturbed != bool(args.other):
        parser.error("--undisturbed and --other must be used together")
    if not draw_rounds(args.seed, args.rounds, args.change or list(Change), args.disturbance or list(Disturbance)):
        parser.error("these options select no round, because the disturbances do not apply to the changes")
    return args


def main() -> int:
    args = parse_arguments()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # remove the practice cluster in that case too
    args.output = args.output or Path(mkdtemp(prefix="disturbed-changes-"))
    args.output.mkdir(parents=True, exist_ok=True)
    run = run_undisturbed if args.undisturbed else run_disturbed
    return int(not run(args, Results(args.results)))


if __name__ == "__main__":
    sys.exit(main())
