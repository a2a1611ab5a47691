"""Measure the doctor's false positives on healthy clusters.

python -m tests.bench.doctor_health [--looks N] [--only SHAPE…] [--record FOLDER]

Requires root. Creates a practice cluster of each shape in turn, and runs the doctor N times in each situation. Prints a
JSON document with the number of runs, the number of runs that reported an error, and every false finding. Only
transient warnings and a deliberately stopped node are acceptable findings.

--record saves the evidence of each run as a report for `corotui doctor --from`.
"""

import argparse
import asyncio
import json
import os
import signal
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from dataclasses import dataclass
from pathlib import Path

from corotui import practice as practice_clusters
from corotui.cluster.finding import TRANSIENT_CODES, Finding, Severity
from corotui.practice import PracticeCluster, Shape
from tests.bench.doctor_table import Doctor
from tests.support.busy_loops import busy_loops
from tests.support.nodes.ring_setup import CONF, conf_text, form_ring, inside

SHAPES = {
    "1 node": (Shape(nodes=1, installed=True), "knet"),
    "2 nodes, 2 links": (Shape(nodes=2, links=2, installed=True), "knet"),
    "3 nodes": (Shape(nodes=3, installed=True), "knet"),
    "3 nodes, 2 links": (Shape(nodes=3, links=2, installed=True), "knet"),
    "3 nodes, udpu": (Shape(nodes=3, installed=True), "udpu"),
    "5 nodes, 2 links": (Shape(nodes=5, links=2, installed=True), "knet"),
    "16 nodes": (Shape(nodes=16, installed=True), "knet"),
}
"""The shape and transport of each cluster, by name."""


@dataclass(frozen=True)
class Situation:
    """An event or condition that does not harm the cluster."""

    name: str
    before: Callable[[PracticeCluster], object] = lambda practice: None
    """Runs before each run of the doctor."""
    meanwhile: Callable[[PracticeCluster], AbstractContextManager[None]] = lambda practice: nullcontext()
    """A context manager that is active while the doctor runs."""
    stopped: bool = False
    """True if the last node is stopped, in which case that is the only acceptable error."""


_RESET_START_LIMIT = "systemctl reset-failed corosync\n"  # systemd refuses a sixth start within 10 s


def _last(practice: PracticeCluster) -> str:
    return practice.nodes[-1].name


def _on_last(script: str) -> Callable[[PracticeCluster], object]:
    return lambda practice: inside(practice, _last(practice), _RESET_START_LIMIT + script)


def _on_all(script: str) -> Callable[[PracticeCluster], object]:
    def run(practice: PracticeCluster) -> None:
        for node in practice.nodes:
            inside(practice, node.name, _RESET_START_LIMIT + script)

    return run


@contextmanager
def _slow_node(practice: PracticeCluster) -> Iterator[None]:
    """Suspend sshd on the last node for 3 s."""
    node = _last(practice)
    inside(practice, node, "kill -STOP $(pidof sshd)")
    timer = threading.Timer(3.0, inside, (practice, node, "kill -CONT $(pidof sshd)"))
    timer.start()
    try:
        yield
    finally:
        timer.join()


UPGRADE = """\
ls /var/lib/apt/lists/*Packages* >/dev/null 2>&1 || apt-get -qq update
DEBIAN_FRONTEND=noninteractive apt-get -qqy install --reinstall corosync >/dev/null 2>&1"""

SITUATIONS = (
    Situation("quiet"),
    Situation("just reloaded", _on_last("corosync-cfgtool -R >/dev/null")),
    Situation("package reinstalled", _on_last(UPGRADE)),
    Situation("a node has just started", _on_last("systemctl restart corosync")),
    Situation("all nodes have just started", _on_all("systemctl restart --no-block corosync")),
    Situation("8 busy loops", meanwhile=lambda practice: busy_loops(8)),
    Situation(
        "clean stop and start", _on_last("systemctl stop corosync; sleep 2; systemctl start --no-block corosync")
    ),
    Situation("slow SSH on one node", meanwhile=_slow_node),
    Situation("clean stop", _on_last("systemctl stop corosync"), stopped=True),
    Situation(
        "equivalent configuration",
        _on_last(
            "systemctl start corosync; "
            f"grep -q comment {CONF} || printf '# a comment\\ntotem {{\\n\\ttoken_coefficient: 650\\n}}\\n' >>{CONF}"
        ),
    ),
)


def _is_false(finding: Finding, situation: Situation, last: str) -> bool:
    if situation.stopped and finding.node == last and finding.code == "daemon-stopped":
        return False
    # `restarts` is correct for a node that is restarted before every run.
    return finding.severity is Severity.ERROR or finding.code not in (*TRANSIENT_CODES, "restarts")


async def measure(
    shape: str, practice: PracticeCluster, doctor: Doctor, looks: int, rows: list[dict[str, object]]
) -> None:
    """Append a result row for each situation."""
    for situation in SITUATIONS:
        seconds = []
        first_words = []
        false = []
        errors = 0
        for number in range(looks):
            await asyncio.to_thread(situation.before, practice)
            with situation.meanwhile(practice):
                result = await doctor.run(f"{shape} {situation.name} {number}".replace(" ", "-"))
            found = [finding for finding in result.findings if _is_false(finding, situation, _last(practice))]
            errors += any(finding.severity is Severity.ERROR for finding in found)
            false += [f"{number}: {finding.severity.value} {finding.code} {finding.what}" for finding in found]
            seconds.append(round(result.seconds, 1))
            first_words.append(round(result.first_word, 1))
        row = {"shape": shape, "situation": situation.name, "looks": looks, "errors": errors}
        rows.append({**row, "first_words": first_words, "seconds": seconds, "false": false})
        print(json.dumps(rows[-1]), file=sys.stderr, flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--looks", type=int, default=5, metavar="N", help="runs per situation (default: 5)")
    parser.add_argument("--only", nargs="+", default=list(SHAPES), choices=list(SHAPES), help="only these clusters")
    parser.add_argument("--record", type=Path, metavar="FOLDER", help="save the evidence of each run in FOLDER")
    args = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the cluster is taken down
    if args.record is not None:
        args.record.mkdir(parents=True, exist_ok=True)
    rows: list[dict[str, object]] = []
    for name in args.only:
        shape, transport = SHAPES[name]
        practice = practice_clusters.up(f"bench{os.getpid()}", shape)
        try:
            form_ring(practice, conf_text(practice, transport))
            doctor = Doctor(practice, conf_text(practice, transport), args.record)
            asyncio.run(measure(name, practice, doctor, args.looks, rows))
        finally:
            practice_clusters.down(practice.name)
    total = {key: sum(int(str(row[key])) for row in rows) for key in ("looks", "errors")}
    false_findings = sum(len(row["false"]) for row in rows if isinstance(row["false"], list))
    print(json.dumps({**total, "false": false_findings, "rings": rows}, indent=1, ensure_ascii=False))


if __name__ == "__main__":
    main()
