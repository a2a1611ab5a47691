"""Measure how long after Pacemaker's own status a failover appears in the console.

    python -m tests.bench.failover_delay [--rounds N] [--fault isolation|power] [--name NAME]

Requires root and starts its own PostgreSQL practice cluster. The console runs in a terminal of 80x24 with no key
pressed, while a standby runs `crm_mon` in a loop. Prints one JSON document with, for each round, the seconds from the
start of the first `crm_mon` that showed the new primary until the screen showed it. The loop adds load to one node.
"""

import argparse
import json
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from corotui import practice
from corotui.practice.lifecycle import load_running
from tests.support.nodes.cli_runner import corotui
from tests.support.nodes.postgresql import Database, output_of
from tests.support.terminal import Terminal, terminal

NAME = "failover-delay"
LIMIT = 240  # seconds for one failover
_FAULTS = {"isolation": "security-group", "power": "node-off"}
# Practice nodes share this machine's clock.
_LOOP = """
end=$(($(date +%s) + {limit}))
while [ "$(date +%s)" -lt "$end" ]; do
    began=$(date +%s.%N)
    if crm_mon -1 2>/dev/null | grep -E 'Promoted: \\[|Promoted [a-z]' | grep -v FAILED | grep -qvw {old}; then
        echo "$began"
        break
    fi
    sleep 0.1
done
"""


def shown_primary(ui: Terminal, nodes: list[str]) -> str:
    """Return the node in whose column the screen shows the primary, or ""."""
    heading = next((line for line in ui.screen.lines if line.startswith(" service ")), "")
    row = next((line for line in ui.screen.lines if "★ primary" in line), "")
    return next((node for node in nodes if row and heading.find(node) == row.index("★")), "")


def measure(database: Database, ui: Terminal, fault: str) -> dict[str, object]:
    """Cause one failover, and return the delay of the screen."""
    old = database.primary()
    standbys = database.standbys()
    assert ui.read(lambda: shown_primary(ui, database.nodes) == old, LIMIT), ui.screen.text
    with ThreadPoolExecutor(1) as pool:
        loop = pool.submit(output_of, database.practice, standbys[-1], _LOOP.format(limit=LIMIT, old=old))
        practice.inject(_FAULTS[fault], old, name=database.practice.name)
        assert ui.read(lambda: shown_primary(ui, database.nodes) in standbys, LIMIT), ui.screen.text
        shown_at = time.time()
        reported_at = float(loop.result())
    return {"fault": fault, "old_primary": old, "delay": round(shown_at - reported_at, 2)}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=4)
    parser.add_argument("--fault", choices=_FAULTS, help="default: alternate")
    parser.add_argument("--name", default="", help="use this formed PostgreSQL practice cluster")
    arguments = parser.parse_args()
    shape = practice.Shape(postgresql=True)
    cluster = load_running(arguments.name).to_practice() if arguments.name else practice.up(NAME, shape)
    rounds = []
    try:
        if not arguments.name:
            corotui("apply", cluster.directory, "--yes").check_returncode()
        database = Database(cluster)
        for number in range(arguments.rounds):
            if number:
                database.restore()
            database.wait_until_ready()
            with terminal(str(cluster.directory)) as ui:
                rounds.append(measure(database, ui, arguments.fault or list(_FAULTS)[number % len(_FAULTS)]))
            print(json.dumps(rounds[-1]), file=sys.stderr)
    finally:
        if not arguments.name:
            practice.down(NAME)
    print(json.dumps({"rounds": rounds, "longest_delay": max(item["delay"] for item in rounds)}, indent=1))
    return 0


if __name__ == "__main__":
    sys.exit(main())
