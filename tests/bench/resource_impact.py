"""Compare the planned and the observed impact of changes on replicated PostgreSQL under Pacemaker.

    python -m tests.bench.resource_impact [--runs N] [--killed] [OPERATION...]

Starts three practice nodes with a promotable PostgreSQL clone, a virtual IP and a ping rule. A client on the host
writes three rows per second. Prints one JSON document per operation and run. The observed operations come from
Pacemaker's log on the nodes. With --killed, each operation is interrupted with SIGKILL and finished with `recover`.
Exits with 1 if a plan and its observation disagree.
"""

import argparse
import json
import os
import re
import signal
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any
from xml.etree import ElementTree as ET

from corotui import practice as practice_clusters
from corotui.practice import PracticeCluster, Shape
from tests.support.nodes.cli_runner import corotui, interrupt, on_all, printed_plan, step
from tests.support.nodes.pacemaker import running_resources
from tests.support.nodes.package_repository import offer_packages
from tests.support.nodes.postgres import WritingClient, copy_database, set_up_postgres, virtual_address, write_row
from tests.support.nodes.practice_factory import lighten
from tests.support.nodes.ring_setup import inside

OPERATIONS = ("rolling restart", "restart of all", "key rotation", "upgrade", "node removed", "node added")
_RESULT = re.compile(r"Result of (start|stop|promote|demote) operation for (pgsql|address|ping) on (\w+)")
_FENCED = re.compile(r"Peer (\w+) was terminated")

EventPredicate = Callable[[dict[str, Any]], bool]


def command_line(operation: str, db: Path, leaving: str, host: str) -> tuple[tuple[str, ...], EventPredicate]:
    """Return the arguments of an operation, and the event at which to kill it."""
    place = str(db)
    starting = step("start", "running", "node1")
    started = step("start", "done", "node1")
    return {
        "rolling restart": (("restart", place), started),
        "restart of all": (("restart", place, "--together", "--allow-quorum-loss"), starting),
        "key rotation": (("key", "rotate", place, "--allow-quorum-loss"), starting),
        "upgrade": (("upgrade", place), started),
        "node removed": (("member", "remove", place, leaving, "--allow-pacemaker"), step("leave", "running", leaving)),
        "node added": (("member", "add", place, f"{leaving}={host}"), step("start", "running", leaving)),
    }[operation]


def planned_operations(actions: list[dict[str, str]]) -> Iterator[str]:
    """Yield the resource agent operations that a plan's actions stand for."""
    for action in actions:
        kind = action["kind"]
        if kind in ("move", "restart"):
            yield f"stop {action['resource']} {action['node']}"
            yield f"start {action['resource']} {action['target'] or action['node']}"
        else:
            yield " ".join(filter(None, (kind, action["resource"], action["node"])))


def observed_operations(cluster: PracticeCluster, since: float) -> set[str]:
    """Return the operations and fence actions that Pacemaker has logged on any node."""
    log = "\n".join(on_all(cluster, f"journalctl -q -o cat -t pacemaker-controld --since @{since:.0f}").values())
    return {" ".join(found) for found in _RESULT.findall(log)} | {f"fence {node}" for node in _FENCED.findall(log)}


def wait_for_replication(cluster: PracticeCluster, members: list[str]) -> str:
    """Wait until the primary accepts writes and all other members replicate, one synchronously. Return the primary."""
    deadline = time.monotonic() + 600
    while True:
        status = ET.fromstring(inside(cluster, members[0], "crm_mon --output-as=xml"))
        states = [element.get("value", "") for element in status.iterfind(".//attribute[@name='pgsql-data-status']")]
        scores = {element.get("value") for element in status.iterfind(".//attribute[@name='master-pgsql']")}
        primary = status.find(".//resource[@role='Promoted']/node")
        streaming = [state for state in states if state.startswith("STREAMING")]
        is_replicating = len(streaming) == len(members) - 1 and "STREAMING|SYNC" in states and "100" in scores
        if primary is not None and is_replicating and write_row(virtual_address(cluster)):
            return primary.attrib["name"]
        assert time.monotonic() < deadline, ET.tostring(status).decode()
        time.sleep(5)


def measure(cluster: PracticeCluster, words: tuple[str, ...], kill_at: EventPredicate | None) -> dict[str, Any]:
    """Run one operation while the client writes, and return what was planned and observed."""
    planned = corotui(*words, "--dry-run", "--json", timeout=300)
    began = time.time()
    with WritingClient(virtual_address(cluster)) as client:
        if kill_at is None:
            done = corotui(*words, "--yes", timeout=1200)
        else:
            interrupt(cluster.directory, kill_at, signal.SIGKILL, words)
            time.sleep(5)
            done = corotui("recover", "--yes", cluster.directory, timeout=1200)
        seconds = round(time.time() - began)
        time.sleep(12)  # a late reaction of Pacemaker counts too
    operations = set(planned_operations(printed_plan(planned)["impact"]["actions"]))
    observed = observed_operations(cluster, began)
    writes = client.to_json()
    may_fail = any(operation.startswith(("stop", "demote")) for operation in operations)
    document = {
        "exit": done.returncode,
        "seconds": seconds,
        "planned": sorted(operations),
        "observed": sorted(observed),
        **writes,
        "agrees": done.returncode == 0 and operations == observed and (may_fail or not writes["failed"]),
    }
    return document | {"output": (done.stdout + done.stderr)[-1500:]} if done.returncode else document


def run_all(cluster: PracticeCluster, operations: list[str], runs: int, *, killed: bool) -> bool:
    """Run the operations in turn, and print a JSON document for each. Return True if all agree with their plans."""
    names = [node.name for node in cluster.nodes]
    members = names
    leaving = names[-1]
    all_agree = True
    for run in range(1, runs + 1):
        for operation in operations:
            primary = wait_for_replication(cluster, members)
            if operation == "upgrade":
                offer_packages(cluster, f"3.1.9-{time.time():.0f}")
            elif operation == "node removed":
                leaving = primary if run % 2 else next(name for name in reversed(names) if name != primary)
                members = [name for name in names if name != leaving]
            elif operation == "node added":
                copy_database(cluster, leaving, virtual_address(cluster))
                members = names
            words, kill_at = command_line(operation, cluster.directory, leaving, cluster.node(leaving).host)
            result = measure(cluster, words, kill_at if killed else None)
            all_agree &= result["agrees"]
            print(json.dumps({"operation": operation, "run": run, "primary": primary, **result}), flush=True)
    return all_agree


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("operations", nargs="*", metavar="OPERATION", help=f"default: {', '.join(OPERATIONS)}")
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--killed", action="store_true")
    parser.add_argument("--instance", default="", help="use this practice cluster, and leave it running")
    args = parser.parse_args()
    name = args.instance or f"rp{os.getpid()}"
    try:
        cluster = practice_clusters.up(name, Shape(pacemaker=True))
        if not inside(cluster, "node1", "command -v psql || true"):
            corotui("apply", cluster.directory, "--yes")
            running_resources(cluster, "node1", [node.name for node in cluster.nodes])
            set_up_postgres(cluster)
            lighten(cluster)
        return int(not run_all(cluster, args.operations or list(OPERATIONS), args.runs, killed=args.killed))
    finally:
        if not args.instance:
            practice_clusters.down(name)


if __name__ == "__main__":
    sys.exit(main())
