"""Count the false answers of `doctor --from` for damaged and combined output of the real crm_mon.

Needs root once, for the tools of each Pacemaker release. Prints one JSON document. The inputs with a false answer go to
standard error.
"""

import argparse
import asyncio
import json
import os
import sys
import tempfile
from collections import Counter
from pathlib import Path

from tests.support.cibs import Tools
from tests.support.damaged_status import FAULTS, violations
from tests.support.pacemaker_tools import RELEASES, path_with_tools


async def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--releases", nargs="+", choices=RELEASES, default=list(RELEASES))
    parser.add_argument("--first-seed", type=int, default=0)
    parser.add_argument("--clusters", type=int, default=len(FAULTS), help="for each release")
    parser.add_argument("--cases", type=int, default=157, help="for each cluster")
    args = parser.parse_args()
    counts: Counter[str] = Counter(violations=0)
    with tempfile.TemporaryDirectory() as folder:
        for version in args.releases:
            os.environ["PATH"] = path_with_tools(version)
            for seed in range(args.first_seed, args.first_seed + args.clusters):
                for violation in await violations(Tools(version, Path(folder)), seed, args.cases, counts):
                    counts["violations"] += 1
                    print(f"=== {violation}", file=sys.stderr)
    print(json.dumps(counts))


if __name__ == "__main__":
    asyncio.run(main())
