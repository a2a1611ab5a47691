"""Which nodes and parts a finding is about, and whether two findings report the same fault."""

from collections.abc import Sequence

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Finding, Severity
from corotui.cluster.finding_codes import part_of
from corotui.cluster.subject import Part, subjects_on

OF_RESOURCES = frozenset({Part.RESOURCE, Part.REDUNDANCY, Part.SERVICE})
"""The parts that belong to a resource or a service, and not to a node."""
COMING_AND_GOING = frozenset(
    {
        *(Part.LINK_STABILITY, Part.DELIVERY, Part.QUEUE, Part.LATENCY, Part.PACKET_SIZE),
        *(Part.SCHEDULING, Part.CPU_QUOTA, Part.LOAD, Part.RESTARTS),
    }
)
"""The parts whose faults can cut a node off for a while, and then let it return."""


def recorded_finding(code: str, nodes: Sequence[str] = (), links: tuple[int, ...] = ()) -> Finding:
    """Return an error of which only the code and the nodes were recorded, so that the assessment can compare it."""
    return Finding(Severity.ERROR, code, "", about=subjects_on(nodes or ("",), part_of(code)), links=links, basis=SEEN)


def affected_nodes(finding: Finding) -> set[str]:
    """Return the names of the nodes that a finding affects: `finding.node` if set, else the nodes in its evidence."""
    return {finding.node} if finding.node else {item.node for item in finding.evidence if item.node}


def is_same_fault(earlier: Finding, later: Finding) -> bool:
    """True if the later finding still reports what the earlier one did. A finding without a node stands for any."""
    if earlier.code != later.code:
        return False
    if earlier.code.startswith("resource-") or earlier.code == "fence-device-paused":
        is_other_node = bool(earlier.node and later.node) and earlier.node != later.node
        return earlier.place == later.place and not is_other_node
    return earlier.node is None or earlier.node in affected_nodes(later)
