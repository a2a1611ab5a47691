"""Run `corotui failover-test` on replicated PostgreSQL, with the real fence_ipmilan and simulated BMCs.

    python -m tests.bench.failover_series cases [--nodes 2] [--release bookworm]
    python -m tests.bench.failover_series killed [--only CASE]
    python -m tests.bench.failover_series devices [--only FAULT]
    python -m tests.bench.failover_series times [--only CASE]

`cases` runs all cases, and compares the probe's outages with those of an independent client. `killed` kills
corotui during each case, waits for the fault to end, and runs `recover`. `devices` runs the case `fence` with a faulty
BMC. `times` runs ten tests on the primary, and prints by how much each reported time is later than Pacemaker's log.
Two nodes get a quorum device.

Needs root, and starts its own practice cluster unless --name is given. Prints one JSON document.
"""

import argparse
import json
import os
import re
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from datetime import UTC, datetime
from itertools import cycle, islice, pairwise
from pathlib import Path

from corotui import practice
from corotui.changes.failover_test.model import FailoverCase
from corotui.cluster.commands import command
from corotui.practice import write_client
from corotui.practice.lifecycle import load_running
from corotui.practice.writes import Write
from tests.support.fault_causes import BMC_CAUSES, NEED_FENCING
from tests.support.nodes.cli_runner import corotui, device_algorithm
from tests.support.nodes.failover import (
    active_faults,
    add_bmcs,
    cases_of,
    doctor_codes,
    failover_test,
    final_refusals,
    leftovers,
)
from tests.support.nodes.postgresql import Database, output_of, wait_until
from tests.support.nodes.reboots import Event, run_until

NAME = "failover-series"
_TIMED_RUNS = 10
_TIMED_CASES = ("kill-corosync", "switchover", "fence", "isolate")
_READ_LOG = "grep -aE 'pacemaker-(controld|fenced)|@join=member' /var/log/pacemaker/pacemaker.log | tail -n 3000"
_CLIENT_PAUSE = 0.05
_CLIENT_LIMIT = 0.5
_INSERT = "INSERT INTO writes VALUES (-1 - (random() * 1e9)::int)"
_WRITE = "import sys; from write_client import DatabaseSession as S; S(sys.argv[1]).query(sys.argv[2])"


@contextmanager
def independent_client(address: str, *, writes: bool) -> Iterator[list[Write]]:
    """Yield the growing list of a client's successes. Unlike the probe, it makes one short attempt at a time."""
    successes: list[Write] = []
    ended = threading.Event()

    def use() -> None:
        while not ended.wait(_CLIENT_PAUSE):
            began = time.time()
            with suppress(OSError):
                socket.create_connection((address, 5432), _CLIENT_LIMIT).close()
                if writes:
                    with closing(write_client.DatabaseSession(address)) as session:
                        session._socket.settimeout(_CLIENT_LIMIT)
                        session.query(_INSERT)
                successes.append(Write(0, began, time.time(), is_acknowledged=True))

    thread = threading.Thread(target=use)
    thread.start()
    try:
        yield successes
    finally:
        ended.set()
        thread.join()


def _total_outage(successes: list[Write], start: float, end: float) -> float:
    times = [start, *(item.ended for item in successes if start < item.ended < end), end]
    return round(sum(later - earlier for earlier, later in pairwise(times) if later - earlier > 1), 1)


def all_cases(database: Database, only: str) -> Iterator[dict[str, object]]:
    """With two nodes, writes also wait for the standby, so the probe and the client write instead of connecting."""
    writes = len(database.nodes) == 2
    probe = ["--probe", f"{database.address}:5432"]
    if writes:
        folder = Path(load_running(database.practice.name).tmpfs)
        line = command("env", f"PYTHONPATH={folder}", sys.executable, "-S", "-c", _WRITE, database.address, _INSERT)
        probe = ["--probe-command", line]
    with independent_client(database.address, writes=writes) as successes:
        result = failover_test(database.practice, *probe, *(["--case", only] if only else []))
    cases = cases_of(result)
    for case, end in zip(cases, [*(later["began"] - 1 for later in cases[1:]), time.time()], strict=False):
        yield {
            "case": f"{case['predicted']['case']} {' '.join(case['predicted']['nodes'])}",
            "verdict": case["verdict"],
            **case["seconds"],
            "predicted_recovery": case["predicted"]["recovery_seconds"],
            "probe": case["client_outage"],
            "client": _total_outage(successes, case["began"] - 1, end),
        }
    yield {
        "exit_code": result.exit_code,
        "what": result.last["what"],
        "leftovers": leftovers(database.practice),
        "lost_writes": len(database.lost_writes()),
    }


def _log_since(cluster: practice.PracticeCluster, since: float) -> list[tuple[float, str, str]]:
    """Return the time, node and text of each line. Practice nodes have this machine's clock, and log in UTC."""
    lines = []
    for node in cluster.nodes:
        for line in output_of(cluster, node.name, _READ_LOG).splitlines():
            with suppress(ValueError):
                at = datetime.strptime(f"{datetime.now(UTC).year} {line[:19]} Z", "%Y %b %d %H:%M:%S.%f %z")
                lines.append((at.timestamp(), node.name, line))
    return sorted(line for line in lines if line[0] >= since)


def _logged_times(cluster: practice.PracticeCluster, case: Event) -> dict[str, float]:
    """Return the Unix time of each event of a case in Pacemaker's log."""
    (target,) = case["predicted"]["nodes"]
    number = [node.name for node in cluster.nodes].index(target) + 1
    lines = _log_since(cluster, case["began"] - 5)

    def find(pattern: str, *, on_target: bool = False) -> list[float]:
        return [at for at, node, text in lines if (node == target) == on_target and re.search(pattern, text)]

    found = {
        "detection": find(f"Node {target} state is now lost")[:1],
        "fencing": find(f"Operation 'reboot' targeting {target} .*: OK")[:1],
        "recovery": find("Result of (promote operation for pgsqld|start operation for pg-vip) .*: (ok|OK)")[-1:],
        "rejoin": find(rf"node_state\[@id='{number}'\]:.*@join=member")[-1:],
        "outage": find("Requesting local execution of (demote|stop) operation for pg", on_target=True)[:1],
    }
    return {event: moments[0] for event, moments in found.items() if moments}


def times(database: Database, only: str) -> Iterator[dict[str, object]]:
    """An error of None means that the log lacks a reported event."""
    for name in islice(cycle([only] if only else _TIMED_CASES), _TIMED_RUNS):
        database.restore()
        result = failover_test(
            database.practice, "--case", name, "--node", database.primary(), "--check-timeout", "90s"
        )
        (case,) = cases_of(result)
        reported = {event: case["began"] + seconds for event, seconds in case["seconds"].items() if seconds is not None}
        if name == FailoverCase.SWITCHOVER:
            reported["outage"] = result.last["outages"][0]["since"]
        logged = _logged_times(database.practice, case)
        yield {
            "case": name,
            "verdict": case["verdict"],
            "problems": case["problems"],
            "outages": len(result.last["outages"]),
            "seconds": case["seconds"],
            "errors": {key: round(at - logged[key], 1) if key in logged else None for key, at in reported.items()},
            "load": round(os.getloadavg()[0], 1),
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
            report = cluster.directory.parent / f"{case}-{waits}.md"
            result = failover_test(cluster, "--case", case, *node, "-o", str(report), when=_is_observing, then=_kill)
            assert result.exit_code == -signal.SIGKILL, result.last
            began = time.monotonic()
            if waits:
                time.sleep(15)  # a reset may not have happened yet
                wait_until(
                    lambda: not active_faults(cluster) and not database.problem(), "the end of the fault", pause=2
                )
            ended = round(time.monotonic() - began)
            recovered = run_until("recover", "--yes", cluster.directory)
            yield {
                "case": case,
                "ended_by_itself_within": ended if waits else None,
                "exit_code": recovered.exit_code,
                "what": recovered.last["what"],
                "leftovers": leftovers(cluster),
                "has_report": report.exists(),
                "status": corotui("status", cluster.directory, "--check").returncode,
                "lost_writes": len(database.lost_writes()),
            }


def devices(database: Database, only: str) -> Iterator[dict[str, object]]:
    cluster = database.practice

    def is_power_off(event: Event) -> bool:
        return event.get("event") == "waiting" and event["detail"] == "its power is off"

    for fault in (*BMC_CAUSES, *NEED_FENCING):
        if only not in fault:
            continue
        database.restore()
        node = database.standbys()[0]
        practice.inject(fault, node, name=cluster.name)
        is_diagnosed = BMC_CAUSES[fault] in doctor_codes(cluster) if fault in BMC_CAUSES else None
        options = ("--case", "fence", "--node", node, "--boot-timeout", "3m", "--check-timeout", "2m")
        result = failover_test(cluster, *options, when=is_power_off, then=lambda *_: practice.heal(name=cluster.name))
        practice.heal(name=cluster.name)
        yield {
            "fault": fault,
            "doctor_found_it": is_diagnosed,
            "exit_code": result.exit_code,
            "refusals": final_refusals(result),
            "problems": [problem["kind"] for case in cases_of(result) for problem in case["problems"]],
            "what": result.last["what"],
            "recover": run_until("recover", "--yes", cluster.directory).exit_code,
        }


SERIES = {"cases": all_cases, "killed": killed, "devices": devices, "times": times}


def form(nodes: int, release: str) -> practice.PracticeCluster:
    shape = practice.Shape(nodes=nodes, links=2, postgresql=True, bmc=True, qnetd=nodes == 2, release=release)
    cluster = practice.up(NAME, shape)
    corotui("apply", cluster.directory, "--yes").check_returncode()
    Database(cluster).wait_until_ready()
    if cluster.qnetd is not None:
        corotui(
            "qdevice",
            "add",
            cluster.directory,
            f"{cluster.qnetd.user}@{cluster.qnetd.host}",
            *device_algorithm(len(cluster.nodes)),
            "--yes",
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
