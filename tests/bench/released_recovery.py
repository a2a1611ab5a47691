"""Kill one change of each kind in another version of corotui, and recover it with this one.

Needs root, and starts a practice cluster with PostgreSQL. Prints one JSON document.
"""

import argparse
import json
import sys
from pathlib import Path

from corotui import practice
from corotui.stack.pacemaker.moves import MOVE_PREFIX
from tests.support.nodes.cli_runner import corotui, step
from tests.support.nodes.failover import bmc_arguments
from tests.support.nodes.postgresql import Database
from tests.support.nodes.reboots import ALLOWED, run_until

NAME = "released-recovery"


def has_added_constraint(event: dict) -> bool:
    return event.get("event") == "command-ended" and MOVE_PREFIX in event["command"]


def changes(database: Database):
    """Yield each command, its arguments, and the event at which it is killed."""
    cluster = database.practice
    yield "fencing add", bmc_arguments(cluster), step("devices", "done")
    yield "restart", ("node2", *ALLOWED), step("start", "running")
    yield "move", ("pgsqld", database.standbys()[0], *ALLOWED), has_added_constraint
    yield "reboot", (database.standbys()[0], "--run", "true", *ALLOWED), step("command", "done")
    yield "failover-test", ("--case", "switchover", *ALLOWED), step("observe", "running")
    yield "qdevice add", (f"{cluster.qnetd.user}@{cluster.qnetd.host}", *ALLOWED), step("certificates", "running")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("other", type=Path, help="the checkout of the other version")
    other = parser.parse_args().other
    cluster = practice.up(NAME, practice.Shape(postgresql=True, bmc=True, qnetd=True))
    results = []
    try:
        assert run_until("apply", cluster.directory, "--yes", checkout=other).exit_code == 0
        database = Database(cluster)
        database.wait_until_ready()
        for command, arguments, moment in changes(database):
            killed = run_until(*command.split(), cluster.directory, *arguments, when=moment, checkout=other)
            recovered = run_until("recover", cluster.directory, *ALLOWED)
            database.wait_until_ready()
            result = {
                "change": command,
                "exit_codes": [killed.exit_code, recovered.exit_code, corotui("status", cluster.directory).returncode],
                "lost_writes": len(database.lost_writes()),
                "message": recovered.last["what"],
            }
            results.append(result)
            print(json.dumps(result), file=sys.stderr, flush=True)
    finally:
        practice.down(NAME)
    print(json.dumps({"rounds": results}, indent=1))
    return 0


if __name__ == "__main__":
    sys.exit(main())
