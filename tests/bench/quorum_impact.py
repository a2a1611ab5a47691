"""Measure the effect of changes on quorum, and compare it with what their plans predict.

    python -m tests.bench.quorum_impact [--nodes N] [--rounds N] [OPERATION...]

Starts a practice cluster with two links and a qnetd host, and prints one JSON document per operation. It contains the
predicted impact and the duration of each command, the seconds during which no node was quorate, and the seconds during
which each node was unresponsive or not quorate.
"""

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
from tests.support.nodes.cli_runner import corotui, device_algorithm, directory, printed_plan
from tests.support.nodes.package_repository import offer_packages
from tests.support.nodes.quorum_watch import QuorumWatch
from tests.support.nodes.ring_setup import conf_text, form_ring, inside

SETTLE = 2.0
"""Seconds to monitor before and after an operation."""
NEWER = "3.1.9-9"
"""A package version above the one that the practice nodes have."""

Commands = list[dict[str, object]]
"""The predicted quorum impact and the duration of each command of an operation."""


@dataclass(frozen=True, slots=True)
class Target:
    """A running practice cluster and its cluster directory."""

    cluster: PracticeCluster
    directory: Path

    def corotui(self, *words: str | Path) -> Commands:
        """Plan a command with a dry run, then run it. Allow a loss of quorum only if the plan predicts one."""
        plan = printed_plan(corotui(*words, "--dry-run", "--json", timeout=900))
        flags = [flag for flag in plan["required_flags"] if flag == "--allow-quorum-loss"]
        began = time.monotonic()
        done = corotui(*words, *flags, "--yes", timeout=900)
        seconds = round(time.monotonic() - began, 1)
        assert done.returncode == 0, f"{words}: {done.stdout}\n{done.stderr}"
        return [{"command": words[0], "predicted": plan["impact"]["quorum"], "seconds": seconds}]

    @property
    def last(self) -> str:
        """The name of the last node. The operations stop, remove and add this node."""
        return self.cluster.nodes[-1].name


def _nothing(_: Target) -> Commands:
    """Monitor an idle cluster, as a baseline."""
    time.sleep(5)
    return []


def _link_move(target: Target) -> Commands:
    """Change the address of the last node on the second link."""
    conf = target.directory / "corosync.conf"
    match = re.findall(r"ring1_addr: (\S+)", conf.read_text())
    old = match[-1]
    new = f"{old.rpartition('.')[0]}.{200 + int(time.time()) % 50}"
    inside(
        target.cluster, target.last, f"ip addr add {new}/24 dev $(ip -o addr show to {old} | awk '{{print $2; exit}}')"
    )
    conf.write_text(conf.read_text().replace(f"ring1_addr: {old}\n", f"ring1_addr: {new}\n"))
    return target.corotui("apply", target.directory)


def _add(target: Target) -> Commands:
    node = target.cluster.node(target.last)
    addresses = [word for address in node.addresses for word in ("--address", address)]
    return target.corotui("member", "add", target.directory, f"{node.name}={node.host}", *addresses)


def _upgrade(target: Target) -> Commands:
    """Upgrade to the same corosync packages with a higher version, from a local repository on each node."""
    return target.corotui("upgrade", "--to", NEWER, "-C", target.directory)


def _qdevice_add(target: Target) -> Commands:
    assert target.cluster.qnetd is not None
    return target.corotui(
        "qdevice", "add", target.cluster.qnetd.host, target.directory, *device_algorithm(len(target.cluster.nodes))
    )


OPERATIONS: dict[str, Callable[[Target], Commands]] = {
    "nothing": _nothing,
    "rolling restart": lambda target: target.corotui("restart", "-C", target.directory, "--rolling"),
    "stop and start": lambda target: [
        *target.corotui("stop", target.last, "-C", target.directory),
        *target.corotui("start", target.last, "-C", target.directory),
    ],
    "remove": lambda target: target.corotui("member", "remove", target.directory, target.last),
    "add": _add,
    "remove again": lambda target: target.corotui("member", "remove", target.directory, target.last),
    "add again": _add,
    "link moved": _link_move,
    "qdevice add": _qdevice_add,
    "qdevice remove": lambda target: target.corotui("qdevice", "remove", target.directory),
    "package upgrade": _upgrade,
    "key rotation": lambda target: target.corotui("key", "rotate", "-C", target.directory),
    "full restart": lambda target: target.corotui("restart", "-C", target.directory, "--together"),
}
"""The operations by name, in an order in which they can run one after the other."""


def measure(operations: list[str], nodes: int, rounds: int) -> None:
    """Run the operations on one monitored cluster, and print a JSON document for each."""
    instance = f"qp{os.getpid()}"
    try:
        cluster = practice_clusters.up(instance, Shape(nodes, links=2, installed=True, qnetd=True))
        form_ring(cluster)
        upgrade = operations.index("package upgrade") if "package upgrade" in operations else -1
        with tempfile.TemporaryDirectory() as folder:
            target = Target(cluster, directory(cluster, Path(folder) / "db"))
            (target.directory / "corosync.conf").write_text(conf_text(cluster))
            for number, name in enumerate(operations * rounds):
                if number == upgrade:  # after this, the nodes cannot install other packages
                    offer_packages(cluster, NEWER)
                with QuorumWatch(cluster, settle=SETTLE) as watch:
                    try:
                        document: dict[str, object] = {"commands": OPERATIONS[name](target)}
                    except AssertionError as error:
                        document = {"failed": str(error)[-2000:]}
                document = {"operation": name, "size": nodes, **document, **watch.to_json()}
                print(json.dumps(document), flush=True)
    finally:
        practice_clusters.down(instance)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("operations", nargs="*", metavar="OPERATION", help=f"default: all of {', '.join(OPERATIONS)}")
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--rounds", type=int, default=1)
    args = parser.parse_args()
    unknown = [name for name in args.operations if name not in OPERATIONS]
    if unknown:
        parser.error(f"unknown operation: {unknown[0]}")
    measure(args.operations or list(OPERATIONS), args.nodes, args.rounds)


if __name__ == "__main__":
    main()
