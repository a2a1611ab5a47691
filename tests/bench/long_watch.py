"""Measure the memory of the console and the exporter during a long series of faults, and the idle console's CPU time.

python -m tests.bench.long_watch [--minutes N] [--nodes N] [--seed N] [--pacemaker]

Needs root, and starts its own practice cluster. Prints one JSON document for each fault, and a summary.
"""

import argparse
import json
import os
import random
import signal
import socket
import statistics
import subprocess
import sys
import time
import urllib.request
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from corotui.practice import PracticeCluster
from tests.support.cases.scenarios import Scenario, Stack
from tests.support.cases.staging import staged_cluster
from tests.support.compiled_code import keep_compiled_code
from tests.support.nodes.cli_runner import corotui
from tests.support.nodes.ring_faults import seeded_faults
from tests.support.sequences.scenarios import Step, faults_of
from tests.support.sequences.staging import cause, repair
from tests.support.terminal import Terminal

_MINUTE = 60.0
_SCRAPES = 4  # in a minute
_FAULT_SECONDS = 25.0  # with Pacemaker; the repair takes most of the remaining minute


def _megabytes(pid: int) -> float:
    pages = int(Path(f"/proc/{pid}/statm").read_text().split()[1])
    return round(pages * os.sysconf("SC_PAGE_SIZE") / 1e6, 1)


def _cpu_seconds(pid: int) -> float:
    """Unlike the statistics of the threads, this includes the threads that have ended."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def _wait(console: Terminal, seconds: float) -> None:
    console.read(lambda: False, seconds)
    console.output = b""
    assert console.process.poll() is None, console.screen.text


def _idle_share(console: Terminal) -> float:
    before = _cpu_seconds(console.process.pid)
    _wait(console, _MINUTE)
    return round((_cpu_seconds(console.process.pid) - before) / _MINUTE, 4)


def _free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as server:
        return server.getsockname()[1]


def _cause_and_repair(step: Step, practice: PracticeCluster) -> None:
    try:
        cause(practice, step)
        time.sleep(_FAULT_SECONDS)
    finally:
        repair(practice, Stack.FENCED)


def _faults(cluster: Scenario, minutes: int) -> list[tuple[str, Callable[[PracticeCluster], None]]]:
    """Return the name of each minute's fault, and a function that causes and ends it."""
    if cluster.stack is Stack.PLAIN:
        return [(fault.kind, fault.cause) for fault in seeded_faults(cluster.seed, minutes, list(cluster.names))]
    chance = random.Random(cluster.seed)
    steps = [Step(chance.choice(faults_of(cluster)).name, chance.choice(cluster.names)) for _ in range(minutes)]
    return [(step.name, partial(_cause_and_repair, step)) for step in steps]


def _growth(sizes: list[float]) -> dict[str, float]:
    """Return the growth in the last hour, or in the whole of a shorter run. The slope depends less on one sample."""
    hour = sizes[-61:]
    slope = statistics.linear_regression(range(len(hour)), hour).slope
    return {"mb_at_end": hour[-1], "mb_in_last_hour": round(hour[-1] - hour[0], 1), "mb_per_hour": round(60 * slope, 1)}


def measure(practice: PracticeCluster, cluster: Scenario, minutes: int) -> dict[str, object]:
    address = f"127.0.0.1:{_free_port()}"
    directory = str(practice.directory)
    with ExitStack() as stack:
        console = Terminal(directory)
        stack.callback(console.process.terminate)
        line = [sys.executable, "-m", "corotui", "serve-metrics", directory, "--listen", address, "--record"]
        exporter = subprocess.Popen(line, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL)
        stack.callback(exporter.terminate)
        pool = stack.enter_context(ThreadPoolExecutor(1))
        console.wait_for("quorate")
        _wait(console, _MINUTE / 2)
        summary: dict[str, object] = {"idle_console_cores_before": _idle_share(console)}
        print(json.dumps(summary), flush=True)
        pids = {"console": console.process.pid, "exporter": exporter.pid}
        sizes = {name: [_megabytes(pid)] for name, pid in pids.items()}
        for minute, (fault, cause_and_end) in enumerate(_faults(cluster, minutes), 1):
            causing = pool.submit(cause_and_end, practice)
            for _ in range(_SCRAPES):
                _wait(console, _MINUTE / _SCRAPES)
                with urllib.request.urlopen(f"http://{address}/metrics", timeout=30) as response:
                    response.read()
            while not causing.done():
                _wait(console, 1.0)
            progress: dict[str, object] = {"minute": minute, "fault": fault}
            for name, pid in pids.items():
                sizes[name].append(_megabytes(pid))
                progress[name] = sizes[name][-1]
            if error := causing.exception():  # one failed repair must not end a run of hours
                progress["error"] = repr(error)
            print(json.dumps(progress), flush=True)
        _wait(console, _MINUTE / 2)
        summary["idle_console_cores_after"] = _idle_share(console)
    return summary | {name: _growth(values) for name, values in sizes.items()}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--minutes", type=int, default=240)
    parser.add_argument("--nodes", type=int, default=5)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--pacemaker", action="store_true", help="with fencing, and faults of daemons and resources")
    args = parser.parse_args()
    keep_compiled_code()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the cluster is taken down
    stack = Stack.FENCED if args.pacemaker else Stack.PLAIN
    cluster = Scenario(args.seed, args.nodes, 2, has_device=False, stack=stack)
    with staged_cluster(cluster) as (practice, _):
        assert corotui("facts", practice.directory).returncode == 0  # the console of a new directory waits for a key
        print(json.dumps(measure(practice, cluster, args.minutes)))


if __name__ == "__main__":
    main()
