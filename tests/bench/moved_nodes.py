"""Change nodes for good, and do only what the doctor says. Needs root, and starts its own practice cluster.

One node or all nodes get new addresses, or one is gone, reinstalled, or has missed a change. Each situation also runs
while another node's link is down. The operator knows what has happened to the machines, pastes the suggested commands
that fit, and edits no file. A run fails if the cluster does not end healthy, or if the untouched nodes lose quorum.
Prints one JSON document for each run.
"""

import argparse
import json
import signal
import sys
import tempfile
from functools import partial
from itertools import product
from pathlib import Path

from corotui import practice as practice_clusters
from corotui.practice import Shape
from tests.support.nodes.moves import SITUATIONS, open_site, recover


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--only", nargs="+", choices=SITUATIONS, default=list(SITUATIONS), metavar="SITUATION")
    parser.add_argument(
        "--link", nargs="+", choices=("up", "down"), default=("up", "down"), help="the other node's link"
    )
    parser.add_argument("--release", default="")
    args = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the cluster is taken down
    name = f"moved-{args.nodes}"
    failures = 0
    try:
        practice = practice_clusters.up(name, Shape(args.nodes, 2, installed=True, release=args.release))
        for link, situation in product(args.link, args.only):
            note = partial(print, file=sys.stderr, flush=True)
            with tempfile.TemporaryDirectory() as folder, open_site(practice, Path(folder, "db"), note) as site:
                result = recover(site, situation, with_link_down=link == "down")
            print(json.dumps(result), flush=True)
            failures += not (result["healthy"] and result["kept_quorum"])
    finally:
        practice_clusters.down(name)
    return int(bool(failures))


if __name__ == "__main__":
    sys.exit(main())
