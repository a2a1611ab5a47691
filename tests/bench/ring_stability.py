"""Measure what corosync tolerates, and whether corotui reports each disturbance once and blames the right part.

Needs root, and starts its own practice cluster with three nodes and two links. Prints one JSON document for each part:

- series: seeded pauses, link failures and packet losses. `watch --record` runs during every other block of five.
- pauses: the share of pauses of each length that cost the token.
- journal: the time of `status` with a journal of 1 GB, relative to an empty one.
"""

import argparse
import json
import lzma
import statistics
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import asdict
from pathlib import Path

from corotui import practice as practice_clusters
from corotui.practice import PracticeCluster, Shape
from tests.support.nodes.cli_runner import corotui
from tests.support.nodes.ring_faults import RingFault, logged_losses, reported_between, seeded_faults
from tests.support.nodes.ring_setup import inside, wait_for_members

_CALM = 5.0  # seconds between the return of all members and the next fault
_FILL = (
    "mkdir -p /etc/systemd/journald.conf.d; "
    "printf '[Journal]\\nSystemMaxUse=2G\\nRuntimeMaxUse=2G\\nRateLimitBurst=0\\n"
    "Compress=no\\n' >/etc/systemd/journald.conf.d/zz-large.conf; systemctl restart systemd-journald; "
    "while [ $(du -smc /var/log/journal /run/log/journal 2>/dev/null | tail -n 1 | cut -f 1) -lt 1024 ]; do "
    "head -c 50M /dev/urandom | base64 -w 2000 | systemd-cat -t filler; done; journalctl --disk-usage"
)


@contextmanager
def watching(practice: PracticeCluster, seconds: float = 0.0) -> Iterator[None]:
    line = [sys.executable, "-m", "corotui", "watch", str(practice.directory), "--record"]
    process = subprocess.Popen(line, stdout=subprocess.DEVNULL)
    try:
        time.sleep(seconds)
        yield
    finally:
        process.terminate()
        process.wait()


def cause(practice: PracticeCluster, fault: RingFault) -> tuple[float, float]:
    """Return the period in which the fault can have effects."""
    began = time.time()
    fault.cause(practice)
    time.sleep(2)
    wait_for_members(practice, {node.name: len(practice.nodes) for node in practice.nodes})
    time.sleep(_CALM)
    return began, time.time()


def series(practice: PracticeCluster, args: argparse.Namespace) -> dict:
    since = time.time()
    faults = seeded_faults(args.seed, args.count, [node.name for node in practice.nodes])
    periods = []
    for first in range(0, len(faults), 5):
        with ExitStack() as stack:
            if first % 10:
                stack.enter_context(watching(practice, 3))
            periods += [cause(practice, fault) for fault in faults[first : first + 5]]
    with watching(practice, 12):
        pass
    history = json.loads(corotui("history", practice.directory, "--json").stdout)
    reported = [item for item in history["disturbances"] if item["at"] >= since - 2]
    results = []
    for fault, (began, ended) in zip(faults, periods, strict=True):
        own = reported_between(reported, began, ended)
        results.append({**asdict(fault), "began": began, "ended": ended, "result": fault.judge(own), "reported": own})
    losses = logged_losses(practice, since)
    found = [item["at"] for item in reported if item["kind"] == "token-lost"]
    if args.record:
        journals = {
            node.name: inside(practice, node.name, "journalctl -q -t corosync -o short-unix") for node in practice.nodes
        }
        truth = [{key: value for key, value in result.items() if key != "reported"} for result in results]
        args.record.write_bytes(
            lzma.compress(json.dumps({"journals": journals, "faults": truth, "losses": losses}).encode())
        )
    return {
        "logged_losses": len(losses),
        "reported_losses": len(found),
        "losses_reported_once": sum(sum(abs(at - other) < 1 for other in found) == 1 for at in losses),
        "results": {
            name: sum(item["result"] == name for item in results) for name in {item["result"] for item in results}
        },
        "not_right": [item for item in results if item["result"] != "right"],
    }


def pauses(practice: PracticeCluster, args: argparse.Namespace) -> dict:
    shares = {}
    for seconds in (0.8, 1.2, 1.6, 2.0):
        since = time.time()
        for number in range(args.tries):
            RingFault("pause", practice.nodes[number % len(practice.nodes)].name, seconds).cause(practice)
            time.sleep(4.5 + number % 7 / 7)  # so that the pauses begin at different phases of knet's pings
        shares[seconds] = f"{len(logged_losses(practice, since))} of {args.tries}"
    timers = json.loads(corotui("status", practice.directory, "--json").stdout)["stability"]["timers"]
    return {"timers": timers, "losses": shares}


def journal(practice: PracticeCluster, _: argparse.Namespace) -> dict:
    def seconds() -> float:
        times = []
        for _ in range(11):
            began = time.monotonic()
            assert corotui("status", practice.directory).returncode == 0
            times.append(time.monotonic() - began)
        return statistics.median(times)

    before = seconds()
    usage = inside(practice, "node1", _FILL, timeout=900)
    return {"journal": usage, "ratio": round(seconds() / before, 2), "before_s": round(before, 3)}


def main() -> None:
    parts = {"series": series, "pauses": pauses, "journal": journal}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", nargs="+", choices=parts, default=list(parts))
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--count", type=int, default=50, help="the number of faults in the series")
    parser.add_argument("--tries", type=int, default=9, help="the number of pauses of each length")
    parser.add_argument("--record", type=Path, help="save the journals and the faults of the series for the tests")
    parser.add_argument("--release", default="")
    parser.add_argument("--name", default="stability", help="the name of the practice cluster")
    args = parser.parse_args()
    try:
        practice = practice_clusters.up(args.name, Shape(3, links=2, installed=True, release=args.release))
        assert corotui("apply", practice.directory, "--yes").returncode == 0
        for name in args.only:
            print(json.dumps({"part": name, **parts[name](practice, args)}), flush=True)
    finally:
        practice_clusters.down(args.name)


if __name__ == "__main__":
    main()
