"""Measure how long the new lines and the log view take with a large journal on each node.

    python -m tests.bench.new_lines_speed [--nodes 1] [--sizes 1 10] [--rounds 5] [--instance NAME]

Needs root. The journals of all nodes must fit into half of the memory. The generated journal covers the
last week, with 20 programs, so ten times the size is ten times the rate. node1 logs a new line. Prints
the median seconds for each size, with warm caches, and their ratios to the first size.
"""

import argparse
import asyncio
import json
import random
import statistics
import subprocess
import sys
import time
from collections.abc import Awaitable, Callable, Iterator
from contextlib import ExitStack
from pathlib import Path
from uuid import uuid4

from corotui import practice as practice_clusters
from corotui.diagnosis.log_context.focus import LogFocus
from corotui.directory.directory import Directory
from corotui.practice import PracticeCluster, Shape
from corotui.ssh.prompts import NonInteractive
from corotui.workflow.workflow import Workflow
from tests.support.nodes.ring_setup import inside

_WEEK = 7 * 86400
_FILES_PER_GB = 8  # journald's files have up to 128 MB
_ENTRIES_PER_FILE = 230_000
_PROGRAMS = [f"program-{letter}" for letter in "abcdefghijklmnopqrst"]
_WORDS = ("request", "session", "query", "cache", "worker", "queue", "upload", "index")
_DECISIVE = "the certificate was replaced"
_FOLDER = "/var/log/journal/$(cat /etc/machine-id)"
_WRITER = "/usr/lib/systemd/systemd-journal-remote"


def entries(first: float, last: float, rng: random.Random) -> Iterator[bytes]:
    """Yield one file's entries in the export format. The first program logs half of them."""
    boot = uuid4().hex
    for number in range(_ENTRIES_PER_FILE):
        at = int((first + (last - first) * number / _ENTRIES_PER_FILE) * 1e6)
        program = _PROGRAMS[0] if number % 2 else rng.choice(_PROGRAMS)
        text = f"{rng.choice(_WORDS)} {rng.randrange(10**9)} of {rng.choice(_WORDS)} took {rng.randrange(999)} ms"
        yield (
            f"__REALTIME_TIMESTAMP={at}\n__MONOTONIC_TIMESTAMP={at - int(first * 1e6) + 1}\n_BOOT_ID={boot}\n"
            f"_HOSTNAME=node\n_PID=7\nSYSLOG_IDENTIFIER={program}\n_COMM={program}\n_SYSTEMD_UNIT={program}.service\n"
            f"MESSAGE={text} {'and more words ' * 12}\n\n"
        ).encode()


def on_node(practice: PracticeCluster, node: str, script: str, **options: object) -> subprocess.Popen[bytes]:
    words = [sys.executable, "-m", "corotui", "practice", "exec", "--name", practice.name, node, "--", "sh", "-ec"]
    return subprocess.Popen([*words, script], **options)


def fill(practice: PracticeCluster, gigabytes: float, end: float) -> float:
    """Replace the generated journal of all nodes with one that ends at `end`, and return its size in GB."""
    count = max(1, round(gigabytes * _FILES_PER_GB))
    step = _WEEK / count
    rng = random.Random(0)
    for node in practice.nodes:
        inside(practice, node.name, f"rm -f {_FOLDER}/generated-*")
    for number in range(count):
        last = end - (count - 1 - number) * step
        # The writer rotates its file. It and journald would delete rotated files from a large folder.
        script = f"""cd $(mktemp -d -p /var/log); {_WRITER} --output=$PWD/part.journal - 2>/dev/null
            for part in *; do name={_FOLDER}/generated-{number}-$((count += 1)).journal
            mv $part $name; touch -d @{last:.0f} $name; done"""
        with on_node(practice, "node1", script, stdin=subprocess.PIPE) as writer:
            writer.stdin.writelines(entries(last - step, last, rng))
        assert writer.returncode == 0
    for node in practice.nodes[1:]:
        with on_node(practice, "node1", f"cd {_FOLDER}; tar -c generated-*", stdout=subprocess.PIPE) as source:
            assert on_node(practice, node.name, f"cd {_FOLDER}; tar -x", stdin=source.stdout).wait() == 0
    return int(inside(practice, "node1", f"du -sk {_FOLDER}").split()[0]) / (1 << 20)


async def median_seconds(work: Callable[[], Awaitable[object]], rounds: int) -> float:
    times = []
    for _ in range(rounds + 1):
        began = time.monotonic()
        await work()
        times.append(time.monotonic() - began)
    return round(statistics.median(times[1:]), 2)


async def measure(directory: Path, at: float, rounds: int) -> dict[str, object]:
    focus = LogFocus("shop", ("node1",), at)
    workflow = Workflow(Directory(directory), prompter=NonInteractive())
    workflow.load(evaluate=False)
    try:
        await workflow.shells.open()
        found = await workflow.logs.new_lines(focus)
        return {
            "has_line": any(_DECISIVE in item.line.text for item in found.lines),
            "left_out": sorted({omission.kind for omission in found.omissions}),
            "lines_read": found.total,
            "new_lines": await median_seconds(lambda: workflow.logs.new_lines(focus), rounds),
            "all_lines": await median_seconds(lambda: workflow.logs.all_lines(focus, found.period), rounds),
        }
    finally:
        await workflow.close()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--sizes", type=float, nargs="+", default=[1, 10], help="GB on each node")
    parser.add_argument("--nodes", type=int, default=1)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--instance", default="log-speed", help="the practice cluster; a running one is kept")
    args = parser.parse_args()
    results = []
    with ExitStack() as stack:
        if practice_clusters.status(args.instance) is None:
            stack.callback(practice_clusters.down, args.instance)
        practice = practice_clusters.up(args.instance, Shape(args.nodes, installed=True))
        inside(
            practice, "node1", "apt-get -q update; apt-get -qy install --no-install-recommends systemd-journal-remote"
        )
        for size in args.sizes:
            at = time.time()
            inside(practice, "node1", f"logger -t rotate-{size} '{_DECISIVE}'")
            stored = fill(practice, size, at + 60)
            time.sleep(max(0.0, at + 60 - time.time()))
            results.append({"gigabytes": round(stored, 2), **asyncio.run(measure(practice.directory, at, args.rounds))})
    ratios = {name: [round(row[name] / results[0][name], 2) for row in results] for name in ("new_lines", "all_lines")}
    print(json.dumps({"sizes": results, "ratios": ratios}, indent=1))


if __name__ == "__main__":
    main()
