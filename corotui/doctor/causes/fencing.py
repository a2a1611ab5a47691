"""Checks for fencing: why a lost node is not fenced, and whether the next lost node could be."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from corotui.cluster.finding import Evidence, Finding, Remedy, Severity
from corotui.cluster.phrasing import excerpt, format_list
from corotui.doctor.pacemaker.failures import failure_reason
from corotui.doctor.pacemaker.obstacle_text import clauses, obstacle_evidence
from corotui.doctor.pacemaker.obstacles import failure_obstacle
from corotui.doctor.pacemaker.view import PacemakerView
from corotui.logs.failure_logs import resource_errors
from corotui.pacemaker.cib import FenceDevice
from corotui.pacemaker.commands import cleanup_remedy
from corotui.pacemaker.fencing import Coverage, CoverageGap, CoverageKind, fence_coverage
from corotui.pacemaker.resource import Resource
from corotui.ring.resource_findings import unfenced_finding

_MAX_REASON = 200  # characters
_GAPS = {
    CoverageGap.NO_DEVICE: "no fence device is configured",
    CoverageGap.NOT_LISTED: "no fence device covers it ({lists})",
    CoverageGap.DEVICE_DISABLED: "the fence device {devices} is disabled (target-role=Stopped)",
    CoverageGap.KDUMP_ONLY: "its only fence device is fence_kdump, which cannot power off a node",
    CoverageGap.BANNED: "constraints ban the fence device {devices} from all other nodes",
    CoverageGap.NOT_REPORTED: "no fence device reports that it can fence it (`stonith_admin --list` omits {devices})",
    CoverageGap.DEVICE_FAILED: "the fence device {devices} has failed",
    CoverageGap.LEVELS: "every fencing level needs a device that is missing or unusable ({devices})",
}


def describe_gap(view: PacemakerView, coverage: Coverage) -> str:
    """Return a clause that says why a node cannot be fenced; empty if it can."""
    if coverage.gap is None:
        return ""
    lists = [_host_list(device) for device in view.cib.devices if device.name in coverage.gap_devices]
    return _GAPS[coverage.gap].format(devices=format_list(coverage.gap_devices, most=3), lists="; ".join(lists[:2]))


def _host_list(device: FenceDevice) -> str:
    option = "pcmk_host_map" if device.options.get("pcmk_host_map") else "pcmk_host_list"
    return f"{option} of {device.name} has {format_list(device.hosts or ('no node',), most=4)}"


def fencing_obstacle(view: PacemakerView, node: str) -> str:
    """Return a clause that says why an unclean node cannot be fenced; empty if fencing may still succeed."""
    state = view.state
    coverage = view.coverage(node)
    if coverage.kind is CoverageKind.CONTAINER or (not state.quorate and state.no_quorum_policy != "ignore"):
        return ""
    if coverage.gap not in (None, CoverageGap.NOT_REPORTED):
        return describe_gap(view, coverage)
    attempts = [failure for failure in state.fence_failures if failure.resource == node]
    if not attempts or view.cib.relies_on_watchdog:
        return describe_gap(view, coverage)
    devices = coverage.device_names or coverage.gap_devices
    reasons = [quote.text for host in view.hosts.values() for quote in resource_errors(host.fencer_log, is_unit=False)]
    for resource in (member for name in devices for member in view.members(name)):
        reasons += [failure_reason(view, resource, failure) for failure in view.failures(resource)]
    reasons += [attempt.reason for attempt in attempts]
    reason = excerpt(next(filter(None, reasons), "").rstrip("."), _MAX_REASON)
    details = f" ({reason})" if reason else ""
    if coverage.gap is not None:
        return f"{describe_gap(view, coverage)}{details}"
    return f"the fence device {format_list(devices, most=3)} failed{details}"


def unclean_finding(view: PacemakerView, finding: Finding) -> Finding:
    """Return a `node-unclean` finding with the reason for the failed fencing in its headline."""
    node = finding.node or ""
    reason = fencing_obstacle(view, node)
    if not reason:
        return finding
    waiting = [
        item.name
        for item in view.state.service_resources
        if (node in item.nodes and not item.is_clone) or item.is_missing
    ]
    why = f"{node} was lost without a clean shutdown. Pacemaker recovers no resource until the node is fenced."
    repair = Remedy("repair fencing", manual="Correct the fence device. Pacemaker then tries again.")
    return replace(
        finding,
        what=f"{node} cannot be fenced because {reason}.",
        why=f"{why} This affects {format_list(waiting, most=8)}." if waiting else why,
        remedies=(repair, *finding.remedies),
    )


def fencing_findings(view: PacemakerView) -> Iterator[Finding]:
    """`fence-device-down`, `node-unfenceable`, `fencing-off`: the next lost node may not be fenced."""
    state = view.state
    if not state.fences:
        if state.fence_devices and state.service_resources:
            yield _fencing_off(view)
        elif state.unfenced_data:
            yield unfenced_finding(state)
        return
    for device in state.fence_devices:
        if view.failures(device) and not device.is_off:
            yield _failed_device(view, device)
    if len(state.nodes) < 2 or not state.service_resources:
        return
    gaps: dict[str, list[str]] = {}
    for node in state.nodes:
        if not node.is_remote and len(state.members) == 1:
            continue  # no peer could fence the node, or take over
        if node.online and not node.unclean and (gap := describe_gap(view, view.coverage(node.name))):
            gaps.setdefault(gap, []).append(node.name)
    all_disabled = bool(state.fence_devices) and all(device.is_off for device in state.fence_devices)
    for gap, nodes in gaps.items():
        manual = "Run `corotui fencing add`, or give each node an enabled device that lists its Pacemaker name."
        yield Finding(
            Severity.WARNING,
            "fence-device-down" if all_disabled else "node-unfenceable",
            f"{format_list(nodes, most=4)} cannot be fenced because {gap}.",
            why="If such a node fails, Pacemaker recovers none of its resources.",
            remedies=(Remedy("repair fencing", manual=manual),),
        )


def _fencing_off(view: PacemakerView) -> Finding:
    names = format_list([device.name for device in view.state.fence_devices], most=3)
    option = view.cib.option_name("enabled")
    manual = f"Test the fence device, then run `crm_attribute --name {option} --update true` on a node."
    return Finding(
        Severity.WARNING,
        "fencing-off",
        f"Fencing is disabled ({option}=false), although {names} is configured for it.",
        why="A lost node is assumed to be off, so a resource can run twice. A failed stop blocks its resource.",
        remedies=(Remedy("enable fencing", manual=manual),),
    )


def _failed_device(view: PacemakerView, device: Resource) -> Finding:
    obstacles = [failure_obstacle(view, device, failure) for failure in view.failures(device)]
    reasons = ", and ".join(clauses(obstacles)[:2])
    evidence: tuple[Evidence, ...] = obstacle_evidence(view, device, obstacles)
    if device.nodes and not device.failed:
        is_stale = all(failure.task == "monitor" for failure in view.failures(device))
        return Finding(
            Severity.INFO if is_stale else Severity.WARNING,
            "resource-failed-once" if is_stale else "fence-device-down",
            f"The fence device {device.name} is running on {format_list(device.nodes, most=3)}, but {reasons}.",
            evidence=evidence,
            remedies=(cleanup_remedy(view.state, device, may_fail_again=not is_stale),),
        )
    failed = {other.name for other in view.state.fence_devices if other.state != "running"}
    exposed = []
    for node in view.state.nodes:
        is_lost = fence_coverage(view.cib, node.name, view.state, failed=failed).kind is CoverageKind.NONE
        if is_lost and device.name in fence_coverage(view.cib, node.name, view.state).device_names:
            exposed.append(node.name)
    why = "Another way to fence the nodes remains."
    if exposed:
        why = f"No working fence device covers {format_list(exposed, most=4)}. If one fails, its resources stay down."
    return Finding(
        Severity.ERROR if exposed else Severity.WARNING,
        "fence-device-down",
        f"The fence device {device.name} is not working because {reasons}.",
        place=device.name,
        why=why,
        evidence=evidence,
        remedies=(cleanup_remedy(view.state, device, may_fail_again=True),),
    )
