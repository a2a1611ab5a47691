"""Follows the doctor through random emergencies on simulated clusters, and prints each violated invariant.

Needs root and the images of the practice nodes, but boots no node. Exits with 1 after a violation. An emergency is
deterministic, so one that several seeds choose runs once.
"""

import argparse
import gc
import os
import sys
import tempfile
import traceback
from collections import Counter
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

from tests.support.simulation import memory
from tests.support.simulation.emergencies import emergency_of, run_emergency


def explore(name: str) -> tuple[str, list[str]]:
    """Return how an emergency has ended, and the violated invariants."""
    try:
        emergency = run_emergency(name)
    except Exception:  # an error of the simulation must not end a series of hours
        return "crash", [traceback.format_exc()]
    return emergency.ending, emergency.violations


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--first", type=int, default=0, help="the first seed")
    parser.add_argument("--count", type=int, default=2000, help="the number of seeds")
    parser.add_argument("--jobs", type=int, default=os.cpu_count())
    parser.add_argument("--replay", metavar="NAME", help="print the trace of one emergency")
    parser.add_argument("-v", "--verbose", action="store_true", help="print how each emergency has ended")
    args = parser.parse_args()
    if args.replay:
        emergency = run_emergency(args.replay)
        print(emergency.describe())
        return int(bool(emergency.violations))
    names = list(dict.fromkeys(map(emergency_of, range(args.first, args.first + args.count))))
    endings: Counter[str] = Counter()
    violated = 0
    gc.set_threshold(100_000)
    with tempfile.TemporaryDirectory() as folder, ProcessPoolExecutor(args.jobs) as pool:
        os.environ.setdefault(memory.FILE_VARIABLE, str(Path(folder, "memory.db")))
        tempfile.tempdir = folder  # the workers run no exit handlers
        for name, (ending, violations) in zip(names, pool.map(explore, names), strict=True):
            endings[ending] += 1
            violated += bool(violations)
            if violations or args.verbose:
                print(name, f"[{ending}]", "; ".join(violations), flush=True)
    for ending, count in endings.most_common():
        print(f"{count:5}  {ending}")
    print(f"{args.count} seeds chose {len(names)} emergencies, of which {violated} violated an invariant.")
    return int(bool(violated))


if __name__ == "__main__":
    sys.exit(main())
