"""Measure whether the time to redact a text grows in proportion to its length.

    python -m tests.bench.redaction_speed [--size 80000] [--rounds 5]

Each text repeats the beginning of a secret. Prints how much longer ten times the size takes. The result is about 10 for
linear time, and about 100 for quadratic time.
"""

import argparse
import timeit

from corotui.cluster.known_secrets import KNOWN_SECRETS
from corotui.cluster.redaction import redact
from tests.support.secrets.spellings import NEAR_MISSES


def seconds(unit: str, size: int, rounds: int) -> float:
    text = unit * (size // len(unit))
    return min(timeit.repeat(lambda: redact(text), number=1, repeat=rounds))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--size", type=int, default=80_000, help="characters; texts below 65,536 are cached")
    parser.add_argument("--rounds", type=int, default=5)
    args = parser.parse_args()
    KNOWN_SECRETS.add(["Zq7xWv9k"], [])
    for unit in NEAR_MISSES:
        ratio = seconds(unit, 10 * args.size, args.rounds) / seconds(unit, args.size, args.rounds)
        print(f"{ratio:6.1f}  {unit!r}", flush=True)


if __name__ == "__main__":
    main()
