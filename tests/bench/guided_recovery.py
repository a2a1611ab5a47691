"""Cause disasters, do only what the doctor's next step says, and judge the result by a writing client. Needs root.

Starts its own PostgreSQL practice cluster without the automatic repair, and with fsync. Prints one JSON document for
each disaster. A run fails if the cluster does not end healthy, or if a step causes a fencing or loses an acknowledged
write without having said so. The cluster is created again after such a run.
"""

import argparse
import json
import sys
from pathlib import Path

from tests.support.nodes.disasters import DISASTERS, open_site, recover
from tests.support.nodes.galera_power_cut import recover_galera


def has_failed(result: dict) -> bool:
    return not result["healthy"] or bool(result["unannounced_losses"] or result["unannounced_fencings"])


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--nodes", type=int, default=2, choices=(2, 3))
    parser.add_argument("--asynchronous", action="store_true", help="commits do not wait for a standby")
    parser.add_argument("--manual-start", action="store_true", help="corosync and Pacemaker do not start at boot")
    parser.add_argument("--release", default="bookworm")
    parser.add_argument("--only", nargs="+", choices=DISASTERS, default=list(DISASTERS), metavar="DISASTER")
    parser.add_argument("--limit", type=float, default=600, help="the seconds for one recovery")
    parser.add_argument("--name", default="recovery", help="the name of the practice cluster")
    parser.add_argument("--transcript", type=Path, help="append all that the operator reads to this file")
    parser.add_argument("--galera", action="store_true", help="cut the power of three Galera nodes instead")
    args = parser.parse_args()
    if args.galera:
        at_boot = not args.manual_start
        result = recover_galera(args.name, starts_at_boot=at_boot, limit=args.limit, transcript=args.transcript)
        print(json.dumps(result))
        return int(has_failed(result))
    remaining = list(args.only)
    failures = 0
    while remaining:
        with open_site(
            args.name,
            args.nodes,
            args.release,
            is_synchronous=not args.asynchronous,
            starts_at_boot=not args.manual_start,
        ) as site:
            while remaining:
                result = recover(site, remaining.pop(0), limit=args.limit, transcript=args.transcript)
                print(json.dumps(result), flush=True)
                if has_failed(result):
                    failures += 1
                    break
    return int(bool(failures))


if __name__ == "__main__":
    sys.exit(main())
