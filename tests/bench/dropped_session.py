"""Kill the SSH client of a console at seeded moments of a set-up, and continue in a new session.

    python -m tests.bench.dropped_session ARCHIVE [--seed N] [--packages N] [--builds N]

Each set-up with packages is dropped three times: during the checks, the installation and the rollout. Each set-up from
source is dropped once, during the build. ARCHIVE is a release of corosync that needs no other archive, such as 1.4.
A set-up passes if the installation and the rollout were each approved once, the cluster forms, and each next console
shows the running work or its result. Needs root. Prints one JSON document for each set-up.
"""

import argparse
import json
import random
import signal
import sys
import tempfile
from dataclasses import asdict, replace
from pathlib import Path

from corotui import practice as practice_clusters
from corotui.directory.directory import Directory
from corotui.practice import Shape
from corotui.setup.source.settings import with_archive
from tests.support.guided.dropped import set_up_with_drops
from tests.support.guided.software import release_of
from tests.support.nodes.quick_builds import quicken_builds
from tests.support.ssh.sshd import Sshd, running

_NAME = "dropped"


def run(sshd: Sshd, moments: dict[str, float], archive: Path | None) -> dict[str, object]:
    try:
        practice = practice_clusters.up(_NAME, Shape(nodes=2))
        directory = Directory(practice.directory)
        cluster = directory.read_cluster()
        install = replace(cluster.install, pacemaker=True)
        if archive is not None:
            quicken_builds(practice)
            install = with_archive(cluster.install, release_of(archive))
        directory.write_cluster(replace(cluster, install=install))
        drops, approved = set_up_with_drops(sshd, directory.path, moments)
    finally:
        practice_clusters.down(_NAME)
    passed = approved == ["install", "rollout"] and not any(drop.screen for drop in drops)
    return {"source": bool(archive), "passed": passed, "approved": approved, "drops": list(map(asdict, drops))}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("archive", type=Path)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--packages", type=int, default=5)
    parser.add_argument("--builds", type=int, default=5)
    args = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the cluster is taken down
    chance = random.Random(args.seed)
    failures = 0
    with tempfile.TemporaryDirectory() as folder, running(Sshd(Path(folder, "sshd"))) as sshd:
        for archive in [None] * args.packages + [args.archive] * args.builds:
            latest = {"install": 45.0} if archive else {"checks": 8.0, "install": 20.0, "rollout": 6.0}
            moments = {phase: round(chance.uniform(0.0, seconds), 1) for phase, seconds in latest.items()}
            result = run(sshd, moments, archive)
            print(json.dumps(result, ensure_ascii=False), flush=True)
            failures += not result["passed"]
    return int(bool(failures))


if __name__ == "__main__":
    sys.exit(main())
