"""Notes what two_node lacks to resolve a network split: fencing, or a delay that lets one node win. Pure."""

from collections.abc import Iterator

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Finding, Remedy, Severity
from corotui.monitor.model import Ring
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.fencing import CoverageKind, delay_range, fence_coverage
from corotui.stack.pacemaker.status import Pacemaker, PacemakerStatus

_BOTH_QUORATE = "With two_node, both nodes keep quorum when the network splits."


def _has_two_node(ring: Ring) -> bool:
    return any("2Node" in view.flags for view in ring.nodes)


def race_finding(severity: Severity, cib: Cib | None) -> Finding:
    """Return the finding for two nodes that would fence each other after the same delay."""
    why = _BOTH_QUORATE
    if cib is not None and cib.priority_fencing_delay:
        why += " priority-fencing-delay has no effect while the resources on both nodes have the same total priority."
    advice = (
        "Set pcmk_delay_max on the devices, or different values of pcmk_delay_base. priority-fencing-delay works only "
        "if a resource has a priority."
    )
    what = "No delay favors one node, so the two nodes can fence each other at the same time."
    return Finding(severity, "fence-race", what, why=why, remedies=(Remedy("add a delay", manual=advice),), basis=SEEN)


def missing_delay(ring: Ring, state: Pacemaker, cib: Cib | None) -> Iterator[Finding]:
    """`fence-race`. Only the review can evaluate priority-fencing-delay, because that needs the scheduler."""
    if cib is None or cib.priority_fencing_delay or len(state.members) != 2 or not _has_two_node(ring):
        return
    delays: set[int] = set()
    for node in state.members:
        coverage = fence_coverage(cib, node.name, state)
        if coverage.kind is not CoverageKind.DEVICE:
            return
        delays.update(delay_range(cib, coverage.devices[0], node.name))
    if len(delays) == 1:
        yield race_finding(Severity.INFO, cib)


def missing_fencer(ring: Ring) -> Iterator[Finding]:
    """`fencing-off`, if no Pacemaker is in use. One that is in use has its own findings about fencing."""
    is_unused = not any(view.has_pacemaker for view in ring.nodes)
    if ring.pacemaker is not None:
        is_unused = ring.pacemaker.standing is PacemakerStatus.UNUSED and not ring.pacemaker.fence_devices
    if is_unused and _has_two_node(ring):
        yield Finding(
            Severity.INFO,
            "fencing-off",
            "This cluster has two_node, but no fencing by Pacemaker.",
            why=f"{_BOTH_QUORATE} Before it runs a service, set up fencing with a delay, or add a quorum device.",
            basis=SEEN,
        )
