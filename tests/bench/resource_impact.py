"""Measure the downtime of Pacemaker resources during changes, and compare it with what the plans predict.

    python -m tests.bench.resource_impact [--killed] [OPERATION...]

Starts three practice nodes with Pacemaker, runs each operation, and prints one JSON document per operation. The
location of each resource is sampled five times per second. With --killed, each operation is interrupted with SIGKILL
and finished with `recover`.
"""

from __future__ import annotations

import argparse
import json
import os
import signal
import time
from collections.abc import Callable
from itertools import groupby, pairwise
from pathlib import Path
from threading import Event, Thread
from typing import Any

from corotui import practice as practice_clusters
from corotui.practice import PracticeCluster, Shape, instances, processes
from tests.support.nodes.cli_runner import corotui, interrupt, printed_plan, step
from tests.support.nodes.pacemaker import running_resources
from tests.support.nodes.package_repository import offer_packages
from tests.support.nodes.ring_setup import inside

RESOURCES = ("db", "vip")
_PERIOD = 0.2
NEWER = "3.1.9-9"


class ResourceWatch:
    """Samples the state files that the Dummy agent creates on the node where its resource runs."""

    def __init__(self, cluster: PracticeCluster) -> None:
        record = instances.load(cluster.name)
        assert record is not None
        pids = {node.name: processes.init_pid(record.resources_of(node.name).cgroups) for node in cluster.nodes}
        self._roots = {name: Path(f"/proc/{pid}/root/run") for name, pid in pids.items()}
        self._samples: list[tuple[float, dict[str, tuple[str, ...]]]] = []
        self._ended = Event()
        self._thread = Thread(target=self._watch)

    def __enter__(self) -> ResourceWatch:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._ended.set()
        self._thread.join()

    def _watch(self) -> None:
        while not self._ended.wait(_PERIOD):
            places = {
                name: tuple(node for node, run in self._roots.items() if (run / f"Dummy-{name}.state").exists())
                for name in RESOURCES
            }
            self._samples.append((time.monotonic(), places))

    def to_json(self) -> dict[str, object]:
        """Return the downtime of each resource, and the nodes that it ran on in order."""
        return {name: {"down_s": self._downtime(name), "nodes": self._locations(name)} for name in RESOURCES}

    def _downtime(self, name: str) -> float:
        gaps = (end - start for (start, places), (end, _) in pairwise(self._samples) if not places[name])
        return round(sum(gaps), 1)

    def _locations(self, name: str) -> list[str]:
        locations = ("+".join(places[name]) or "stopped" for _, places in self._samples)
        return [location for location, _ in groupby(locations)]


EventPredicate = Callable[[dict[str, Any]], bool]


def operations(cluster: PracticeCluster, db: Path, leaving: str) -> dict[str, tuple[tuple[str, ...], EventPredicate]]:
    """Return the command line of each operation and the event at which to kill it. `leaving` is the node to remove."""
    node = cluster.node(leaving)
    place = str(db)
    return {
        "restart": (("restart", place), step("start", "done", "node1")),
        "full restart": (
            ("restart", place, "--together", "--allow-quorum-loss"),
            step("start", "running", "node1"),
        ),
        "key rotation": (("key", "rotate", place, "--allow-quorum-loss"), step("start", "running", "node1")),
        "node removed": (
            ("member", "remove", place, leaving, "--allow-pacemaker"),
            step("leave", "running", leaving),
        ),
        "node added": (("member", "add", place, f"{leaving}={node.host}"), step("start", "running", leaving)),
        "upgrade": (("upgrade", "--to", NEWER, place), step("start", "done", "node1")),
        "restart with moved resources": (("restart", place, "--move-resources"), step("start", "done", "node1")),
    }


def measure(name: str, names: list[str], *, killed: bool) -> None:
    """Run the operations on one monitored cluster, and print a JSON document for each."""
    cluster = practice_clusters.up(name, Shape(pacemaker=True))
    all_nodes = [node.name for node in cluster.nodes]
    db = cluster.directory
    corotui("apply", db, "--yes")
    running = list(all_nodes)
    leaving = ""
    for operation in names or operations(cluster, db, all_nodes[0]):
        places = running_resources(cluster, running[0], running)
        leaving = places["db"] if len(running) == len(all_nodes) else leaving
        words, when = operations(cluster, db, leaving)[operation]
        if operation == "upgrade":
            offer_packages(cluster, NEWER)
        plan = printed_plan(corotui(*words, "--dry-run", "--json", timeout=300))
        document: dict[str, object] = {"operation": operation, "killed": killed}
        document["predicted"] = plan["impact"]["resources"]
        with ResourceWatch(cluster) as watch:
            time.sleep(1)
            began = time.monotonic()
            if killed:
                interrupt(db, when, signal.SIGKILL, words)
                time.sleep(5)
                done = corotui("recover", db, timeout=900)
            else:
                done = corotui(*words, "--yes", timeout=900)
            document["seconds"] = round(time.monotonic() - began, 1)
            if operation == "node removed":
                running = [node for node in all_nodes if node != leaving]
            if operation == "node added":
                running = list(all_nodes)
            time.sleep(3)
            running_resources(cluster, running[0], running)
        mode = inside(cluster, running[0], "crm_attribute -n maintenance-mode -G -q -d false")
        document |= {"exit": done.returncode, "maintenance_after": mode, **watch.to_json()}
        if done.returncode:
            document["output"] = (done.stdout + done.stderr)[-1500:]
        print(json.dumps(document), flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("operations", nargs="*", metavar="OPERATION", help="default: all")
    parser.add_argument("--killed", action="store_true")
    parser.add_argument("--instance", default="")
    args = parser.parse_args()
    name = args.instance or f"rp{os.getpid()}"
    try:
        measure(name, args.operations, killed=args.killed)
    finally:
        if not args.instance:
            practice_clusters.down(name)


if __name__ == "__main__":
    main()
