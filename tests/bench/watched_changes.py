"""Restart corosync 1.4 and add a node, again and again, while a console is open on the cluster.

    python -m tests.bench.watched_changes ARCHIVE [--rounds 20] [--checkout DIR]
    python -m tests.bench.watched_changes --instance NAME [--rounds 20] [--checkout DIR]

ARCHIVE is a release archive of corosync 1.4, whose init script starts nothing if `pidof corosync` finds a process.
--instance uses three practice nodes that already run such a cluster. --checkout runs another version of corotui.

First, corosync is stopped on one node, and `pidof corosync` runs there in a loop. corotui starts the node again. Then
each round removes node3, adds it again, and restarts corosync on one node. A change is successful if it exits with 0,
runs the start command only once on each node, and each daemon then lists all members. A failure ends the series.

Prints one JSON document. Exits with 1 if pidof found a process or a change failed. Requires root.
"""

import argparse
import hashlib
import json
import os
import subprocess
import sys
import threading
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, chdir, contextmanager
from pathlib import Path
from statistics import median
from typing import Any

from corotui import practice as practice_clusters
from corotui.practice import PracticeCluster, Shape
from corotui.practice.lifecycle import load_running
from tests.support.code_structure import CHECKOUT
from tests.support.compiled_code import keep_compiled_code
from tests.support.nodes.attached_monitor import count_false_daemons
from tests.support.nodes.console_driver import LONG, OVERVIEW
from tests.support.nodes.quick_builds import quicken_builds
from tests.support.nodes.ring_setup import inside
from tests.support.terminal import Terminal, terminal

APPROVE = ("--yes", "--json", "--allow-quorum-loss")
START_COMMANDS = ("systemctl restart corosync", "service corosync start", "service corosync restart")
MEMBERS = "corosync-objctl -a | grep -c 'members.*status=joined' || :"
PIDOF_SECONDS = 20


def run(checkout: Path, *words: str | Path) -> subprocess.CompletedProcess[str]:
    line = [sys.executable, "-m", "corotui", *map(str, words)]
    return subprocess.run(line, cwd=checkout, capture_output=True, text=True, check=False)


def must_run(checkout: Path, *words: str | Path) -> None:
    done = run(checkout, *words)
    if done.returncode != 0:
        raise SystemExit(f"corotui {words[0]} exited with {done.returncode}: {done.stderr}")


def set_up(name: str, archive: Path, checkout: Path) -> PracticeCluster:
    practice = practice_clusters.up(name, Shape(release="bookworm"))
    quicken_builds(practice)
    digest = hashlib.sha256(archive.read_bytes()).hexdigest()
    must_run(checkout, "build", practice.directory, "--archive", archive.absolute(), "--sha256", digest, "--install")
    must_run(checkout, "apply", practice.directory, "--yes")
    return practice


@contextmanager
def open_console(checkout: Path, directory: Path) -> Iterator[Terminal]:
    """Open the console, and keep reading its output, because a full terminal would block it."""
    closing = threading.Event()
    with chdir(checkout), terminal("-m", "corotui", str(directory), program=(), PYTHONPATH=str(checkout)) as ui:
        ui.wait_for(OVERVIEW, LONG)
        reader = threading.Thread(target=ui.read, args=(closing.is_set, float("inf")))
        reader.start()
        try:
            yield ui
        finally:
            closing.set()
            reader.join()


def change(checkout: Path, practice: PracticeCluster, members: int, *words: str | Path) -> str:
    """Run a change, and return why it does not count as successful, or ""."""
    done = run(checkout, *words, *APPROVE)
    events = [json.loads(line) for line in done.stdout.splitlines()]
    if done.returncode != 0:
        return f"exit code {done.returncode}: {done.stderr[-1500:]}"
    starts = Counter(
        event["node"]
        for event in events
        if event["event"] == "command-started" and event["command"].endswith(START_COMMANDS)
    )
    if set(starts.values()) != {1}:
        return f"start commands by node: {dict(starts)}"
    seen = {node.name: inside(practice, node.name, MEMBERS) for node in practice.nodes[:members]}
    return "" if set(seen.values()) == {str(members)} else f"members by node: {seen}"


def series(practice: PracticeCluster, rounds: int) -> Iterator[tuple[str, int, tuple[str | Path, ...]]]:
    """Yield the kind of each change, the number of members after it, and its command."""
    directory = practice.directory
    last = practice.nodes[-1]
    yield "start", 3, ("start", directory, last.name)
    for number in range(rounds):
        yield "remove", 2, ("member", "remove", directory, last.name)
        yield "add", 3, ("member", "add", directory, f"{last.name}={last.host}")
        yield "restart", 3, ("restart", directory, practice.nodes[number % 3].name)


def measure(checkout: Path, practice: PracticeCluster, rounds: int) -> dict[str, Any]:
    stopped = practice.nodes[-1].name
    seconds: dict[str, list[float]] = {}
    failure = ""
    with open_console(checkout, practice.directory) as ui:
        inside(practice, stopped, "service corosync stop || :")
        found, calls = count_false_daemons(practice, stopped, PIDOF_SECONDS)
        print(f"pidof found a process in {found} of {calls} calls", file=sys.stderr, flush=True)
        for kind, members, words in series(practice, rounds):
            taken = seconds.setdefault(kind, [])
            began = time.monotonic()
            problem = change(checkout, practice, members, *words)
            if ui.process.poll() is not None:
                problem = "the console has exited"
            result = f"{kind} {len(taken) + 1}: {problem or 'ok'}"
            print(result, file=sys.stderr, flush=True)
            if problem:
                failure = result
                break
            taken.append(time.monotonic() - began)
        header = ui.screen.lines[0]
    return {
        "pidof": {"found": found, "calls": calls},
        "rounds": rounds,
        "succeeded": {kind: len(taken) for kind, taken in seconds.items()},
        "median_seconds": {kind: round(median(taken), 1) for kind, taken in seconds.items() if taken},
        "failure": failure,
        "console_header": header,
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    source = parser.add_mutually_exclusive_group(required=True)
    source.add_argument("archive", nargs="?", type=Path, metavar="ARCHIVE")
    source.add_argument("--instance", metavar="NAME")
    parser.add_argument("--rounds", type=int, default=20)
    parser.add_argument("--checkout", type=Path, default=CHECKOUT, metavar="DIR")
    args = parser.parse_args()
    checkout = args.checkout.resolve()
    keep_compiled_code()
    with ExitStack() as stack:
        if args.instance is None:
            name = f"t{os.getpid()}-watched"
            stack.callback(practice_clusters.down, name)
            practice = set_up(name, args.archive, checkout)
        else:
            practice = load_running(args.instance).to_practice()
        report = measure(checkout, practice, args.rounds)
    print(json.dumps(report, indent=1))
    sys.exit(bool(report["failure"] or report["pidof"]["found"]))


if __name__ == "__main__":
    main()
