"""Evaluate the end of a run. The nodes are queried with corosync's own tools, and without corotui's parsers."""

import re
from collections.abc import Iterator

from corotui.practice import PracticeCluster, PracticeNode
from tests.support.guided.cases import Case, Stop
from tests.support.guided.machines import Machines
from tests.support.guided.screen import LABELS, SetupScreen
from tests.support.nodes.cli_runner import on_all
from tests.support.nodes.ring_setup import inside

_QUERY = """
corosync -v
corosync-cmapctl || corosync-objctl -a
corosync-quorumtool -s -i
corosync-cfgtool -s
"""
_CLUSTER_FILES = "sha256sum /etc/corosync/authkey; grep -l 'Keep this file identical' /etc/corosync/* | xargs -r cat"


def installed_version(practice: PracticeCluster, node: PracticeNode) -> str:
    return inside(practice, node.name, "corosync -v").split("'")[1]


def cluster_files(machines: Machines) -> dict[str, str]:
    """Return each node's generated configuration and the checksum of its authkey. A stop must not change them."""
    return on_all(machines.practice, f"set +e; {_CLUSTER_FILES}")


def cluster_problems(case: Case, machines: Machines, version: str) -> Iterator[str]:
    """Yield the differences between the running cluster and the case. `version` may be the start of a version."""
    nodes = machines.practice.nodes
    addresses = {link.address(node) for link in machines.links for node in nodes}
    for name, output in on_all(machines.practice, f"set +e\n{_QUERY}true").items():
        checks = {
            f"corosync {version}": f"version '{version}" in output,
            "quorum": re.search(r"Quorate: +Yes", output),
            f"{len(nodes)} members": len(re.findall(r"members\.\d+\.status.*= ?joined", output)) == len(nodes),
            f"transport {case.transport}": re.search(rf"totem\.transport\b.*= ?{case.transport}\n", output),
            "exactly the chosen addresses": set(re.findall(r" ip\((.+?)\)", output)) == addresses,
            f"{case.links} links": len(re.findall(r"(?:LINK|RING) ID", output)) == len(machines.links),
            "working links": not re.search(r"FAULTY|\sdisconnected", output),
        }
        for expected, holds in checks.items():
            if not holds:
                yield f"{name} does not report {expected}."


def stop_problems(stop: Stop, machines: Machines, screen: SetupScreen) -> Iterator[str]:
    """Yield the differences between the last screen and the expected stop."""
    victim = machines.victim
    cause = stop.cause.replace("VICTIM", f"({victim.name}|{re.escape(victim.host)})")
    if screen.step not in stop.steps:
        yield f"The set-up did not stop at {' or '.join(stop.steps)}."
    if not re.search(cause, screen.pane_text):
        yield f"The screen does not show the cause: {cause}"
    if screen.shows(f"✓ {LABELS.get(stop.steps[-1], stop.steps[-1])} ─"):
        yield f"{stop.steps[-1]} has a tick."
