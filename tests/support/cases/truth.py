"""What corosync's tools, crm_mon and a client see. Nothing here uses corotui's own queries or parsers."""

import http.client
import re
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from corotui.errors import CorotuiError
from corotui.practice import PracticeCluster, execute

_SCRIPT = """
echo "boot $(cat /proc/sys/kernel/random/boot_id)"
pidof -q corosync && echo corosync runs
pidof -q pacemakerd && echo pacemaker runs
timeout 1 corosync-quorumtool -s && timeout 1 corosync-cfgtool -s
true
"""


@dataclass(frozen=True)
class NodeTruth:
    name: str
    boot: str = ""
    """Empty if the node is off."""
    runs_corosync: bool = False
    runs_pacemaker: bool = False
    members: int = 0
    is_quorate: bool = False
    lacks_votes: bool = False
    paths_down: int = 0


@dataclass(frozen=True)
class Truth:
    nodes: tuple[NodeTruth, ...]
    is_served: bool | None = None
    """Whether a client gets an answer from HAProxy. None without that service."""

    def node(self, name: str) -> NodeTruth:
        return next(node for node in self.nodes if node.name == name)

    @property
    def is_ring_complete(self) -> bool:
        size = len(self.nodes)
        return all(node.members == size and not node.lacks_votes and not node.paths_down for node in self.nodes)


def observe(practice: PracticeCluster, address: str = "") -> Truth:
    """`address` is that of the web service."""
    names = [node.name for node in practice.nodes]
    with ThreadPoolExecutor(len(names)) as pool:
        nodes = pool.map(lambda name: _observe_node(practice, name), names)
        is_served = _is_served(address) if address else None
        return Truth(tuple(nodes), is_served)


def settled(practice: PracticeCluster, address: str, *, calm: float, limit: float = 90.0) -> Truth:
    """Return the truth once it has not changed for `calm` seconds, or at the limit."""
    began = changed = time.monotonic()
    truth = observe(practice, address)
    while time.monotonic() < min(changed + calm, began + limit):
        time.sleep(2)
        before, truth = truth, observe(practice, address)
        if truth != before:
            changed = time.monotonic()
    return truth


def _observe_node(practice: PracticeCluster, name: str) -> NodeTruth:
    try:
        text = execute(practice.name, name, ["sh", "-c", _SCRIPT]).stdout.decode()
    except CorotuiError:
        return NodeTruth(name)

    def value(label: str) -> str:
        match = re.search(rf"^{label}:? +(\S+)", text, re.MULTILINE)
        return match[1] if match else ""

    return NodeTruth(
        name,
        value("boot"),
        "corosync runs" in text,
        "pacemaker runs" in text,
        int(value("Nodes") or 0),
        value("Quorate") == "Yes",
        value("Total votes") != value("Expected votes"),
        text.count("disconnected"),
    )


def _is_served(address: str) -> bool:
    connection = http.client.HTTPConnection(address, timeout=1)
    try:
        connection.request("GET", "/")
        return connection.getresponse().status == 200
    except OSError:
        return False
    finally:
        connection.close()
