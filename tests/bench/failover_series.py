"""Run `corotui failover-test` on replicated PostgreSQL, with the real fence_ipmilan and simulated BMCs.

    python -m tests.bench.failover_series cases [--nodes 2] [--release bookworm]
    python -m tests.bench.failover_series killed [--only CASE]
    python -m tests.bench.failover_series devices [--only FAULT]

`cases` runs all cases, and compares the probe's outages with those of the practice cluster's own client. `killed` kills
corotui during each case, waits for the fault to end, and runs `recover`. `devices` runs the case `fence` with a faulty
BMC. Two nodes get a quorum device.

Needs root, and starts its own practice cluster unless --name is given. Prints one JSON document.
"""

from __future__ import annotations

import argparse
import json
import signal
import subprocess
import sys
import time
from collections.abc import Iterator

from corotui import practice
from corotui.failover.model import FailoverCase
from corotui.practice.lifecycle import load_running
from tests.support.nodes.cli_runner import corotui
from tests.support.nodes.failover import add_bmcs, cases_of, failover_test, final_refusals, leftovers
from tests.support.nodes.postgresql import Database, wait_until
from tests.support.nodes.reboots import Event, run_until

NAME = "failover-series"
_FAULTS = ("bmc-password-changed", "bmc-unreachable", "power-stays-off", "bmc-swapped")
_WRITE_PAUSE = 0.3
"""Seconds between two writes of the practice cluster's client, which are not a part of an outage."""


def all_cases(database: Database, only: str) -> Iterator[dict[str, object]]:
    result = failover_test(database.practice, "--probe", f"{database.address}:5432", *(["--case", only] * bool(only)))
    cases = cases_of(result)
    for case, end in zip(cases, [*(later["began"] - 1 for later in cases[1:]), time.time()], strict=False):
        yield {
            "case": f"{case['predicted']['case']} {' '.join(case['predicted']['nodes'])}",
            "verdict": case["verdict"],
            **case["seconds"],
            "predicted_recovery": case["predicted"]["recovery_seconds"],
            "probe": case["client_outage"],
            "client": round(max(0.0, database.outage(case["began"] - 1, end) - _WRITE_PAUSE), 1),
        }
    yield {
        "exit_code": result.exit_code,
        "what": result.last["what"],
        "leftovers": leftovers(database.practice),
        "lost_writes": len(database.lost_writes()),
    }


def _is_observing(event: Event) -> bool:
    return event.get("event") == "waiting" and event["what"] == "the predicted outcome"


def _kill(process: subprocess.Popen[str], event: Event) -> None:
    time.sleep(1.5)
    process.kill()


def killed(database: Database, only: str) -> Iterator[dict[str, object]]:
    """For each case, run `recover` once after the fault has ended, and once immediately."""
    cluster = database.practice
    has_device = len(cluster.nodes) == 2
    for case in FailoverCase:
        if only not in case or (case is FailoverCase.QUORUM_DEVICE and not has_device):
            continue
        for waits in (True, False):
            database.wait_until_ready()
            node = ("--node", database.primary()) if case is FailoverCase.FENCE else ()
            result = failover_test(cluster, "--case", case, *node, when=_is_observing, then=_kill)
            assert result.exit_code == -signal.SIGKILL, result.last
            began = time.monotonic()
            if waits:
                time.sleep(15)  # a reset may not have happened yet
                wait_until(lambda: not leftovers(cluster) and not database.problem(), "the end of the fault", pause=2)
            ended = round(time.monotonic() - began)
            recovered = run_until("recover", cluster.directory)
            yield {
                "case": case,
                "ended_by_itself_within": ended if waits else None,
                "exit_code": recovered.exit_code,
                "what": recovered.last["what"],
                "leftovers": leftovers(cluster),
                "status": corotui("status", cluster.directory, "--check").returncode,
                "lost_writes": len(database.lost_writes()),
            }


def devices(database: Database, only: str) -> Iterator[dict[str, object]]:
    cluster = database.practice

    def is_power_off(event: Event) -> bool:
        return event.get("event") == "waiting" and event["detail"] == "its power is off"

    for fault in _FAULTS:
        if only not in fault:
            continue
        database.restore()
        node = database.standbys()[0]
        practice.inject(fault, node, name=cluster.name)
        options = ("--case", "fence", "--node", node, "--boot-timeout", "3m", "--check-timeout", "2m")
        result = failover_test(cluster, *options, when=is_power_off, then=lambda *_: practice.heal(name=cluster.name))
        practice.heal(name=cluster.name)
        yield {
            "fault": fault,
            "exit_code": result.exit_code,
            "refusals": final_refusals(result),
            "problems": [problem["kind"] for case in cases_of(result) for problem in case["problems"]],
            "what": result.last["what"],
            "recover": run_until("recover", cluster.directory).exit_code,
        }


SERIES = {"cases": all_cases, "killed": killed, "devices": devices}


def form(nodes: int, release: str) -> practice.PracticeCluster:
    shape = practice.Shape(nodes=nodes, links=2, postgresql=True, bmc=True, qnetd=nodes == 2, release=release)
    cluster = practice.up(NAME, shape)
    corotui("apply", cluster.directory, "--yes").check_returncode()
    Database(cluster).wait_until_ready()
    if cluster.qnetd is not None:
        corotui(
            "qdevice", "add", cluster.directory, f"{cluster.qnetd.user}@{cluster.qnetd.host}", "--yes"
        ).check_returncode()
    add_bmcs(cluster)
    return cluster


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("series", choices=SERIES)
    parser.add_argument("--only", default="", help="run only this case or fault")
    parser.add_argument("--nodes", type=int, choices=(2, 3), default=3)
    parser.add_argument("--release", choices=("bookworm", "trixie"), default="trixie")
    parser.add_argument("--name", default="", help="use this formed PostgreSQL practice cluster with fence devices")
    arguments = parser.parse_args()
    rows = []
    try:
        if arguments.name:
            cluster = load_running(arguments.name).to_practice()
        else:
            cluster = form(arguments.nodes, arguments.release)
        database = Database(cluster)
        database.wait_until_ready()
        for row in SERIES[arguments.series](database, arguments.only):
            rows.append(row)
            print(json.dumps(row), file=sys.stderr, flush=True)
    finally:
        if not arguments.name:
            practice.down(NAME)
    print(json.dumps({"rows": rows}, indent=1))
    return 0


if __name__ == "__main__":
    sys.exit(main())
