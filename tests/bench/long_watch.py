"""Measure the memory of the console and the exporter during a long series of faults, and the idle console's CPU time.

python -m tests.bench.long_watch [--minutes N] [--nodes N] [--seed N]

Needs root, and starts its own practice cluster. Prints one JSON document for each fault, and a summary.
"""

from __future__ import annotations

import argparse
import json
import os
import signal
import socket
import statistics
import subprocess
import sys
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

from corotui import practice as practice_clusters
from corotui.practice import PracticeCluster, Shape
from tests.support.compiled_code import keep_compiled_code
from tests.support.nodes.cli_runner import corotui
from tests.support.nodes.ring_faults import seeded_faults
from tests.support.nodes.ring_setup import conf_text, form_ring
from tests.support.terminal import Terminal

_MINUTE = 60.0
_SCRAPES = 4  # in a minute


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


def measure(practice: PracticeCluster, minutes: int, seed: int) -> dict[str, object]:
    address = f"127.0.0.1:{_free_port()}"
    directory = str(practice.directory)
    sizes: dict[str, list[float]] = {"console": [], "exporter": []}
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
        for minute, fault in enumerate(seeded_faults(seed, minutes, [node.name for node in practice.nodes]), 1):
            causing = pool.submit(fault.cause, practice)
            for _ in range(_SCRAPES):
                _wait(console, _MINUTE / _SCRAPES)
                with urllib.request.urlopen(f"http://{address}/metrics", timeout=30) as response:
                    response.read()
            causing.result()
            sizes["console"].append(_megabytes(console.process.pid))
            sizes["exporter"].append(_megabytes(exporter.pid))
            print(json.dumps({"minute": minute, **{name: values[-1] for name, values in sizes.items()}}), flush=True)
        _wait(console, _MINUTE / 2)
        summary["idle_console_cores_after"] = _idle_share(console)
    for name, values in sizes.items():
        half = values[len(values) // 2 :]
        slope = statistics.linear_regression(range(len(half)), half).slope
        summary[name] = {"mb_at_half": half[0], "mb_at_end": half[-1], "mb_per_hour": round(60 * slope, 1)}
    return summary


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--minutes", type=int, default=120)
    parser.add_argument("--nodes", type=int, default=5)
    parser.add_argument("--seed", type=int, default=1)
    args = parser.parse_args()
    keep_compiled_code()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the cluster is taken down
    name = "long-watch"
    try:
        practice = practice_clusters.up(name, Shape(args.nodes, 2, installed=True))
        conf = conf_text(practice).replace("\ttoken: 1000\n", "")
        (practice.directory / "corosync.conf").write_text(conf)
        form_ring(practice, conf)
        assert corotui("facts", practice.directory).returncode == 0  # the console of a new directory waits for a key
        print(json.dumps(measure(practice, args.minutes, args.seed)))
    finally:
        practice_clusters.down(name)


if __name__ == "__main__":
    main()
