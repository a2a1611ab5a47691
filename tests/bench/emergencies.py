"""Follows the doctor through random emergencies on simulated clusters, and prints each violated invariant.

Needs root and the images of the practice nodes, but boots no node. Exits with 1 after a violation.
"""

from __future__ import annotations

import argparse
import sys

from tests.support.simulation.emergencies import emergency_of, run_emergency


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--first", type=int, default=0, help="the first seed")
    parser.add_argument("--count", type=int, default=100, help="the number of seeds")
    parser.add_argument("--replay", metavar="NAME", help="print the trace of one emergency")
    args = parser.parse_args()
    if args.replay:
        emergency = run_emergency(args.replay)
        print(emergency.describe())
        return int(bool(emergency.violations))
    violated = 0
    for seed in range(args.first, args.first + args.count):
        emergency = run_emergency(emergency_of(seed))
        if emergency.violations:
            violated += 1
            print(seed, emergency.name, "; ".join(emergency.violations), flush=True)
    print(f"{violated} of {args.count} emergencies violated an invariant.")
    return int(bool(violated))


if __name__ == "__main__":
    sys.exit(main())
