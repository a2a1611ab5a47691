"""What changes cost in quorum, beside what their plans say: every node is asked five times a second meanwhile.

    python -m tests.bench.quorum_price [--nodes N] [--rounds N] [OPERATION...]

Brings one practice cluster up with two links and a qnetd host, does each operation on it, and prints one JSON document
for each: the sentences of its plan on quorum, the seconds in which no node had quorum, and for each node those in which
its corosync did not answer, or answered without quorum.
"""

from __future__ import annotations

import argparse
import json
import os
import re
import tempfile
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from corotui import practice as practice_clusters
from corotui.practice import PracticeCluster, Shape
from tests.support.nodes.cli_runner import corotui, directory
from tests.support.nodes.package_repository import offer_packages
from tests.support.nodes.quorum_watch import QuorumWatch
from tests.support.nodes.ring_setup import conf_text, form_ring, inside

SETTLE = 2.0
"""Seconds of watching before and after an operation."""
_PRICE = re.compile(r"^Quorum:", re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class Stage:
    """What an operation works on."""

    cluster: PracticeCluster
    """The practice cluster, with one ring of all its nodes."""
    directory: Path
    """A cluster directory of it."""

    def corotui(self, *words: str | Path) -> list[str]:
        """Runs a verb, which must succeed. Returns the lines that speak of quorum."""
        # The members' verb shows its plan only where it asks; without an answer it does nothing.
        asked = corotui(*words, timeout=900).stdout if words[0] == "member" else ""
        done = corotui(*words, *(() if words[0] == "plan" else ("--yes",)), timeout=900)
        assert done.returncode == 0, f"{words}: {done.stdout}\n{done.stderr}"
        return [line.strip() for line in (asked + done.stdout + done.stderr).splitlines() if _PRICE.search(line)]

    @property
    def last(self) -> str:
        """The last node, which is stopped, removed and added."""
        return self.cluster.nodes[-1].name


def _nothing(_: Stage) -> list[str]:
    """What the watch itself sees of a ring at rest."""
    time.sleep(5)
    return []


def _link_move(stage: Stage) -> list[str]:
    """Gives the last node another address on the second link."""
    conf = stage.directory / "corosync.conf"
    match = re.findall(r"ring1_addr: (\S+)", conf.read_text())
    old, new = match[-1], f"{match[-1].rpartition('.')[0]}.{200 + int(time.time()) % 50}"
    inside(
        stage.cluster, stage.last, f"ip addr add {new}/24 dev $(ip -o addr show to {old} | awk '{{print $2; exit}}')"
    )
    conf.write_text(conf.read_text().replace(f"ring1_addr: {old}\n", f"ring1_addr: {new}\n"))
    return [*stage.corotui("plan", stage.directory), *stage.corotui("apply", stage.directory)]


def _add(stage: Stage) -> list[str]:
    node = stage.cluster.node(stage.last)
    addresses = [word for address in node.addresses for word in ("--address", address)]
    return stage.corotui("member", "add", stage.directory, f"{node.name}={node.host}", *addresses)


def _upgrade(stage: Stage) -> list[str]:
    """Replaces corosync's packages by the same ones under a higher version, from a repository on each node."""
    return stage.corotui("upgrade", "--to", "3.1.7-9", "-C", stage.directory)


def _qdevice_add(stage: Stage) -> list[str]:
    assert stage.cluster.qnetd is not None
    return stage.corotui("qdevice", "add", stage.cluster.qnetd.host, stage.directory)


OPERATIONS: dict[str, Callable[[Stage], list[str]]] = {
    "nothing": _nothing,
    "rolling restart": lambda stage: stage.corotui("restart", "-C", stage.directory, "--rolling"),
    "stop and start": lambda stage: [
        *stage.corotui("stop", stage.last, "-C", stage.directory),
        *stage.corotui("start", stage.last, "-C", stage.directory),
    ],
    "remove": lambda stage: stage.corotui("member", "remove", stage.directory, stage.last),
    "add": _add,
    "remove again": lambda stage: stage.corotui("member", "remove", stage.directory, stage.last),
    "add again": _add,
    "link moved": _link_move,
    "qdevice add": _qdevice_add,
    "qdevice remove": lambda stage: stage.corotui("qdevice", "remove", stage.directory),
    "package upgrade": _upgrade,
    "key rotation": lambda stage: stage.corotui("key", "rotate", "-C", stage.directory, "--allow-quorum-loss"),
    "full restart": lambda stage: stage.corotui("restart", "-C", stage.directory, "--together", "--allow-quorum-loss"),
}
"""Name -> what does it and returns what its plan said, in an order in which they can follow each other."""


def measure(operations: list[str], nodes: int, rounds: int) -> None:
    """Does the operations on one cluster under the watch, and prints a document for each."""
    instance = f"qp{os.getpid()}"
    try:
        cluster = practice_clusters.up(instance, Shape(nodes, links=2, installed=True, qnetd=True))
        form_ring(cluster)
        upgrade = operations.index("package upgrade") if "package upgrade" in operations else -1
        with tempfile.TemporaryDirectory() as folder:
            stage = Stage(cluster, directory(cluster, Path(folder) / "db"))
            (stage.directory / "corosync.conf").write_text(conf_text(cluster))
            for number, name in enumerate(operations * rounds):
                if number == upgrade:  # from now on the nodes can install nothing else
                    offer_packages(cluster, "3.1.7-9")
                with QuorumWatch(cluster, settle=SETTLE) as watch:
                    began = time.monotonic()
                    try:
                        document: dict[str, object] = {"plan_said": OPERATIONS[name](stage)}
                    except AssertionError as error:
                        document = {"failed": str(error)[-2000:]}
                    took = time.monotonic() - began
                document = {"operation": name, "size": nodes, "seconds": round(took, 1), **document, **watch.to_json()}
                print(json.dumps(document), flush=True)
    finally:
        practice_clusters.down(instance)


def main() -> None:
    """Reads the command line."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("operations", nargs="*", metavar="OPERATION", help=f"default: all of {', '.join(OPERATIONS)}")
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--rounds", type=int, default=1)
    args = parser.parse_args()
    unknown = [name for name in args.operations if name not in OPERATIONS]
    if unknown:
        parser.error(f"there is no {unknown[0]}")
    measure(args.operations or list(OPERATIONS), args.nodes, args.rounds)


if __name__ == "__main__":
    main()
