"""Run `corotui reboot` on replicated PostgreSQL: undisturbed, with failures, and against a plain script.

    python -m tests.bench.reboot_series undisturbed [--runs 3]
    python -m tests.bench.reboot_series failures [--only WORD]
    python -m tests.bench.reboot_series takeover [--only STEP]
    python -m tests.bench.reboot_series overhead [--runs 3] [--boot-delay SECONDS]

Needs root, and starts its own practice cluster unless --name is given. Prints one JSON document. All evidence except
the exit codes comes from the nodes, the database and its client.

`overhead` alternates between corotui and a script that does only what the nodes need: standby, stop, reboot, start,
end of standby, and a wait for the replication. The script runs without SSH and polls five times per second. corotui's
time includes its start and its plan.
"""

import argparse
import json
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from statistics import median

from corotui import practice
from corotui.practice.lifecycle import load_running
from tests.support.nodes.cli_runner import corotui, on_all, step
from tests.support.nodes.postgresql import Database, output_of, wait_until
from tests.support.nodes.reboots import (
    ALLOWED,
    COUNT_RUN,
    Event,
    RebootResult,
    boot_ids,
    counts,
    run_until,
    second_directory,
    start_counting,
    watching_corosync,
)
from tests.support.nodes.ring_setup import inside

NAME = "reboot-series"
_KILL_DELAYS = {"check": 0.1, "drain": 0.7, "stop": 0.6, "command": 1.5, "reboot": 0.4, "rejoin": 1.0, "resume": 0.8}
_SETTINGS = "/etc/postgresql/practice.conf"
_BREAK_REPLICATION = f"sed -i 's/ user=postgres/ port=1 user=postgres/' {_SETTINGS}"
_REPAIR_REPLICATION = (
    f"sed -i 's/ port=1 / /' {_SETTINGS}; kill -HUP $(head -n 1 /var/lib/postgresql/data/postmaster.pid)"
)
_DROP_SSH = "add table inet {0}; add chain inet {0} out {{ type filter hook output priority 0; }}; add rule inet {0} out ip daddr {{ {1} }} tcp dport 22 drop"  # noqa: E501 - one command
_IS_IDLE = "crmadmin --status $(crmadmin --dc_lookup --quiet 2>&1) 2>&1 | grep S_IDLE"
_POLL = 0.2


def reboot(database: Database, *options: str, **trigger: Callable[..., object]) -> RebootResult:
    return run_until("reboot", database.practice.directory, *options, *ALLOWED, **trigger)


def undisturbed(database: Database) -> dict[str, object]:
    """Reboot all nodes, and compare the client's failed writes with the switchover."""
    before = boot_ids(database.practice)
    primary = database.primary()
    timeline = (
        "runuser -u postgres -- /usr/local/lib/postgresql/psql -Atc 'SELECT pg_walfile_name(pg_current_wal_lsn())'"
    )
    first_timeline = int(inside(database.practice, primary, timeline).split()[-1][:8], 16)
    began = time.time()
    with tempfile.TemporaryDirectory() as folder:
        result = reboot(database, "--run", COUNT_RUN, "-o", f"{folder}/report.json")
        outages = json.loads(Path(folder, "report.json").read_text())["outages"]
    ended = time.time()
    drain = [event["at"] for event in result.events if (event.get("step"), event.get("node")) == ("drain", primary)]
    failed = database.failed_writes(began, ended)
    after = boot_ids(database.practice)
    last_timeline = int(inside(database.practice, database.primary(), timeline).split()[-1][:8], 16)
    return {
        "exit_code": result.exit_code,
        "seconds": round(ended - began, 1),
        "new_boot_ids": sum(before[node] != after[node] for node in before),
        "primary_was_last": result.order[-1] == primary,
        "promotions": last_timeline - first_timeline,
        "failed_writes": len(failed),
        "failed_outside_switchover": sum(write.ended < drain[0] or write.began > drain[-1] for write in failed),
        "client_outage": round(database.outage(began, ended), 1),
        "reported_outages": [round(outage["until"] - outage["since"], 1) for outage in outages],
        "lost_writes": len(database.lost_writes()),
    }


def failing_command(database: Database) -> tuple[RebootResult, Callable[[], object]]:
    on_all(database.practice, "touch /var/tmp/broken")
    result = reboot(database, "--run", f"[ ! -e /var/tmp/broken ] && {COUNT_RUN}")
    return result, partial(on_all, database.practice, "rm /var/tmp/broken")


def node_stays_off(database: Database) -> tuple[RebootResult, Callable[[], object]]:
    def power_off(process: subprocess.Popen[str], event: Event) -> None:
        practice.inject("node-off", event["what"].split()[0], name=database.practice.name)

    def is_rebooting(event: Event) -> bool:
        return event.get("event") == "waiting" and event["what"].endswith(" to reboot")

    start_counting(database.practice, boot_delay=5)
    result = reboot(database, "--run", COUNT_RUN, "--boot-timeout", "30", when=is_rebooting, then=power_off)
    return result, partial(practice.heal, name=database.practice.name)


def standby_lags(database: Database) -> tuple[RebootResult, Callable[[], object]]:
    on_all(database.practice, "touch /var/tmp/broken")
    command = f"{COUNT_RUN}; [ ! -e /var/tmp/broken ] || {_BREAK_REPLICATION}"
    result = reboot(database, "--run", command, "--check-timeout", "30")

    def repair() -> None:
        on_all(database.practice, f"rm /var/tmp/broken; {_REPAIR_REPLICATION}")
        database.wait_until_ready()

    return result, repair


def connection_lost(database: Database) -> tuple[RebootResult, Callable[[], object]]:
    """Drop this machine's SSH traffic to the practice nodes while the command runs."""
    hosts = ", ".join(node.host for node in database.practice.nodes)

    def drop(*_: object) -> None:
        subprocess.run(["nft", _DROP_SSH.format("reboot_series", hosts)], check=True)

    def is_running(event: Event) -> bool:
        return event.get("event") == "waiting" and event["what"].startswith("the command")

    try:
        result = reboot(database, "--run", f"sleep 5; {COUNT_RUN}", "--run-timeout", "30", when=is_running, then=drop)
    finally:
        subprocess.run(["nft", "delete table inet reboot_series"], check=False)
    return result, lambda: None


def killed(database: Database) -> tuple[RebootResult, Callable[[], object]]:
    """Kill corotui shortly after each step has begun, on the first standby and on the primary."""
    primary = database.primary()
    words: tuple[str | Path, ...] = ("reboot", database.practice.directory, *ALLOWED, "--run", f"sleep 2; {COUNT_RUN}")
    for node in (None, primary):
        for name, delay in _KILL_DELAYS.items():
            result = run_until(*words, when=step(name, "running", node), then=partial(_kill_after, delay))
            assert result.exit_code == -signal.SIGKILL, (name, node, result.last)
            words = ("recover", "--yes", database.practice.directory)
    return result, lambda: None


def taken_over(database: Database, name: str) -> dict[str, object]:
    """Kill the reboot of the primary in a step, and finish it from a new directory."""
    cluster = database.practice
    node = database.primary()
    kill = partial(_kill_after, _KILL_DELAYS[name])
    with watching_corosync(cluster) as down, tempfile.TemporaryDirectory() as folder:
        first = reboot(database, node, "--run", f"sleep 5; {COUNT_RUN}", when=step(name, "running"), then=kill)
        second = run_until("recover", second_directory(cluster.directory, Path(folder, "second")), *ALLOWED)
        again = run_until("recover", "--yes", cluster.directory)
    return {
        "step": name,
        "exit_codes": [first.exit_code, second.exit_code],
        "result_in_first_directory": again.last["result"],
        "most_nodes_down": max(map(len, down)),
        "boots": sum(counts(cluster, "boots").values()),
        "runs": sum(counts(cluster, "runs").values()),
        "lost_writes": len(database.lost_writes()),
        "message": second.last["what"],
    }


def _kill_after(delay: float, process: subprocess.Popen[str], event: Event) -> None:
    time.sleep(delay)
    process.kill()


FAILURES = {
    "the command fails": failing_command,
    "a node stays off": node_stays_off,
    "a standby does not catch up": standby_lags,
    "the connection is lost": connection_lost,
    "killed in each step": killed,
}


def failure(database: Database, name: str) -> dict[str, object]:
    """Cause a failure, remove its cause, and recover."""
    cluster = database.practice
    with watching_corosync(cluster) as down:
        stopped, repair = FAILURES[name](database)
        repair()
        recovered = run_until("recover", "--yes", cluster.directory)
    if recovered.exit_code:
        run_until("recover", "--yes", cluster.directory, "--undo")  # otherwise the next case would be refused
    return {
        "case": name,
        "exit_codes": [stopped.exit_code, recovered.exit_code],
        "most_nodes_down": max(map(len, down)),
        "boots": list(counts(cluster, "boots").values()),
        "runs": list(counts(cluster, "runs").values()),
        "problem": database.problem(),
        "lost_writes": len(database.lost_writes()),
        "messages": [stopped.last.get("what") if stopped.exit_code > 0 else "", recovered.last.get("what")],
    }


def plain_script(database: Database) -> float:
    """Reboot all nodes with Pacemaker's own tools, and return the seconds that this took."""
    cluster = database.practice
    order = [*database.standbys(), database.primary()]
    began = time.monotonic()
    for node in order:
        other = next(name for name in order if name != node)
        boot = inside(cluster, node, "cat /proc/sys/kernel/random/boot_id").strip()
        inside(cluster, other, f"crm_standby --node {node} --update on")
        wait_until(
            partial(output_of, cluster, node, f"! pgrep -x postgres >/dev/null && {_IS_IDLE}"), "idle", pause=_POLL
        )
        inside(cluster, node, "systemctl stop pacemaker; systemctl stop corosync")
        output_of(cluster, node, "systemctl reboot")
        has_booted = f"! grep -q {boot} /proc/sys/kernel/random/boot_id && systemctl is-system-running | grep -E 'running|degraded'"  # noqa: E501 - one command
        wait_until(partial(output_of, cluster, node, has_booted), "the boot", limit=1200, pause=_POLL)
        inside(cluster, node, "systemctl start corosync pacemaker")
        inside(cluster, other, f"crm_standby --node {node} --delete")
        wait_until(lambda: not database.problem(), "the replication", pause=_POLL)
    return time.monotonic() - began


def overhead(database: Database) -> dict[str, object]:
    script = plain_script(database)
    database.wait_until_ready()
    began = time.monotonic()
    corotui_line = [sys.executable, "-m", "corotui", "reboot", str(database.practice.directory), *ALLOWED]
    subprocess.run(corotui_line, check=True, capture_output=True)
    seconds = time.monotonic() - began
    return {"script": round(script, 1), "corotui": round(seconds, 1), "ratio": round(seconds / script, 3)}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("series", choices=("undisturbed", "failures", "takeover", "overhead"))
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--only", default="", help="run only the failures whose name contains this")
    parser.add_argument("--boot-delay", type=int, default=0, help="seconds by which each boot is slowed down")
    parser.add_argument("--release", choices=("bookworm", "trixie"), default="trixie")
    parser.add_argument("--name", default="", help="use this formed PostgreSQL practice cluster")
    arguments = parser.parse_args()
    if arguments.series == "failures":
        rounds = [partial(failure, name=name) for name in FAILURES if arguments.only in name]
    elif arguments.series == "takeover":
        rounds = [partial(taken_over, name=name) for name in _KILL_DELAYS if arguments.only in name]
    else:
        rounds = [undisturbed if arguments.series == "undisturbed" else overhead] * arguments.runs
    shape = practice.Shape(postgresql=True, release=arguments.release)
    cluster = load_running(arguments.name).to_practice() if arguments.name else practice.up(NAME, shape)
    results = []
    try:
        if not arguments.name:
            corotui("apply", cluster.directory, "--yes").check_returncode()
        database = Database(cluster)
        for run in rounds:
            database.wait_until_ready()
            start_counting(cluster, arguments.boot_delay)
            results.append(run(database))
            print(json.dumps(results[-1]), file=sys.stderr, flush=True)
    finally:
        if not arguments.name:
            practice.down(NAME)
    ratios = [result["ratio"] for result in results if "ratio" in result]
    print(json.dumps({"rounds": results, "median_ratio": median(ratios) if ratios else None}, indent=1))
    return 0


if __name__ == "__main__":
    sys.exit(main())
