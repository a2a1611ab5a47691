"""Checks for fencing: why a lost node is not fenced, and whether the next lost node could be."""

from collections.abc import Iterator
from dataclasses import replace

from corotui.cluster.basis import REPORTED, SEEN, Basis, inferred
from corotui.cluster.commands import command
from corotui.cluster.finding import Evidence, Finding, Remedy, Severity
from corotui.cluster.limits import joined
from corotui.cluster.phrasing import excerpt, format_list
from corotui.cluster.subject import Part, Subject
from corotui.monitor.pacemaker_checks.codes import DEVICE_DOWN, UNFENCEABLE
from corotui.monitor.pacemaker_checks.failures import errors_in, failure_reason, is_device_probe
from corotui.monitor.pacemaker_checks.nodes import fencing_awaits_quorum, is_fenced_while_online
from corotui.monitor.pacemaker_checks.obstacle_text import clauses, delete_meta, describe, obstacle_evidence
from corotui.monitor.pacemaker_checks.obstacles import Obstacle, ObstacleKind, failure_obstacle
from corotui.monitor.pacemaker_checks.reasons import explain, lacks_fence_device
from corotui.monitor.pacemaker_checks.view import Depth, PacemakerView
from corotui.patterns import regex
from corotui.stack.pacemaker.cib import FenceDevice
from corotui.stack.pacemaker.commands import cleanup_remedy, disable_fencing
from corotui.stack.pacemaker.fencing import Coverage, CoverageGap, CoverageKind, fence_coverage, fenceable_newcomers
from corotui.stack.pacemaker.holds import PAUSED
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.resource_config import AgentAction
from corotui.stack.pacemaker.status import Pacemaker
from corotui.stack.pacemaker.values import resource_id

_MAX_REASON = 200  # characters
_PYTHON_WARNING = regex(r":\d+: \w+Warning: ")
"""Most fence agents are Python programs, which print such lines on every run."""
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
    return _GAPS[coverage.gap].format(
        devices=format_list(coverage.gap_devices, most=3), lists=joined(lists, "; ", most=2)
    )


def _gap_basis(coverage: Coverage) -> Basis:
    """The fencer tries a device even if its start or its monitor has failed, and the device may work again."""
    if coverage.gap is CoverageGap.DEVICE_FAILED:
        return inferred("Run `corotui fencing status`, which queries the device now.")
    return SEEN


def _host_list(device: FenceDevice) -> str:
    option = "pcmk_host_map" if device.options.get("pcmk_host_map") else "pcmk_host_list"
    return f"{option} of {device.name} has {format_list(device.hosts or ('no node',), most=4)}"


def fencing_obstacle(view: PacemakerView, node: str) -> str:
    """Return a clause that says why an unclean node cannot be fenced; empty if fencing may still succeed."""
    state = view.state
    coverage = view.coverage(node)
    if coverage.kind is CoverageKind.CONTAINER or fencing_awaits_quorum(state, node):
        return ""
    if coverage.gap not in (None, CoverageGap.NOT_REPORTED):
        return describe_gap(view, coverage)
    attempts = [failure for failure in state.open_fence_failures if failure.resource == node]
    if not attempts or view.cib.relies_on_watchdog:
        return describe_gap(view, coverage)
    devices = coverage.device_names or coverage.gap_devices
    reasons = [quote.text for host in view.hosts.values() for quote in errors_in(host.fencer_log, is_unit=False)]
    for resource in (member for name in devices for member in view.members(name)):
        reasons += [failure_reason(view, resource, failure) for failure in view.failures(resource)]
    reasons += [attempt.reason for attempt in attempts]
    reasons = [text for text in reasons if not _PYTHON_WARNING.search(text)]
    reason = excerpt(next(filter(None, reasons), "").rstrip("."), _MAX_REASON)
    details = f" ({reason})" if reason else ""
    if coverage.gap is not None:
        return f"{describe_gap(view, coverage)}{details}"
    return f"the fence device {format_list(devices, most=3)} failed{details}"


def fencing_failure(view: PacemakerView, node: str) -> tuple[Resource, Obstacle] | None:
    """Return the failed action because of which Pacemaker fences an online node, or None."""
    if not _is_online(view, node):
        return None
    named = {resource_id(word) for word in view.scheduler.fence_reasons.get(node, "").split()}
    for resource in view.state.resources:
        if node not in resource.failed_on or (named and resource.name not in named):
            continue
        for failure in view.failures(resource):
            default = "fence" if failure.task == "stop" else ""  # Pacemaker Explained, "Operation Properties"
            if failure.node == node and (named or view.config(resource).on_fail.get(failure.task, default) == "fence"):
                return resource, failure_obstacle(view, resource, failure)
    return None


def _is_online(view: PacemakerView, node: str) -> bool:
    return any(item.name == node and is_fenced_while_online(view.state, item) for item in view.state.nodes)


def _lost_tickets(view: PacemakerView, node: str) -> list[str]:
    """Return the tickets with loss-policy=fence that a resource on the node lacks."""
    granted = {ticket.name for ticket in view.state.tickets if ticket.granted}
    lost = set()
    for rule in view.cib.tickets:
        is_needed = any(node in member.nodes for name in rule.resources for member in view.members(name))
        if is_needed and rule.loss_policy == "fence" and rule.ticket not in granted:
            lost.add(rule.ticket)
    return sorted(lost)


def _with_decision(view: PacemakerView, finding: Finding) -> Finding:
    """Return a `node-unclean` finding with Pacemaker's reason for the fencing."""
    node = finding.node or ""
    stated = view.scheduler.fence_reasons.get(node, "")
    start = f"{node} is online, but must be fenced"
    if cause := fencing_failure(view, node):
        resource, obstacle = cause
        manual = f"Correct that error on {node}, and check the other nodes for it. It can get the next one fenced too."
        return replace(
            finding,
            what=f"{start} because of {resource.name}: {clauses([obstacle])[0]}.",
            evidence=(*obstacle_evidence(view, resource, [obstacle]), *finding.evidence),
            remedies=(Remedy(f"repair {resource.name}", manual=manual),),
        )
    if not _is_online(view, node):
        quoted = [Evidence(f"reason for the fencing: {stated}", source="crm_simulate")] if stated else []
        return replace(finding, evidence=(*finding.evidence, *quoted))
    tickets = format_list(_lost_tickets(view, node), most=3)
    if tickets and (not stated or "ticket" in stated):
        remedy = Remedy("check the ticket", manual="Run `crm_ticket --details`, and read the log of booth.")
        what = f"{start} because this site has lost the ticket {tickets} (loss-policy=fence)."
        return replace(finding, what=what, remedies=(remedy,))
    return replace(finding, what=f'{start}. Pacemaker\'s reason is "{stated}".') if stated else finding


def leftover_finding(view: PacemakerView, finding: Finding) -> Finding:
    """Return the `node-unclean` finding for a node that corosync.conf lacks."""
    node = finding.node or ""
    if any(node in resource.nodes for resource in view.state.resources):  # only fencing makes their recovery safe
        lost = unclean_finding(view, finding)
        return replace(lost, why=f"{lost.why} {node} cannot return, because corosync.conf does not list it.")
    removal = command("crm_node", "-R", node, "--force")
    manual = f"Make sure that {node} runs no service of this cluster, then run `{removal}` on {view.state.asked}."
    return replace(
        finding,
        what=f"Pacemaker is waiting to fence {node}, which is in the CIB but not in corosync.conf.",
        why="The node cannot join, and Pacemaker starts no resources until it is fenced or removed.",
        remedies=(Remedy(f"remove {node} from Pacemaker", manual=manual),),
    )


def unclean_finding(view: PacemakerView, finding: Finding) -> Finding:
    """Return a `node-unclean` finding with the reason for the fencing, and the reason why it fails."""
    node = finding.node or ""
    finding = _with_decision(view, finding)
    reason = fencing_obstacle(view, node)
    if not reason:
        return finding
    waiting = [
        item.name
        for item in view.state.service_resources
        if (node in item.nodes and not item.is_clone) or _waits_without_failure(view, item)
    ]
    why = finding.what
    repair = Remedy(f"repair the fencing of {node}", manual=_repair_steps(view, node))
    return replace(
        finding,
        what=f"{node} cannot be fenced because {reason}.",
        why=f"{why} This affects {format_list(waiting, most=8)}." if waiting else why,
        remedies=(repair, *finding.remedies),
        about=(Subject(Part.RECOVERY, node),),
        basis=REPORTED if _has_failed_attempt(view, node) else _gap_basis(view.coverage(node)),
    )


def waiting_finding(view: PacemakerView, finding: Finding) -> Finding:
    """Return the `node-standby` finding of a node that was added before a device could fence it."""
    node = finding.node or ""
    if node in fenceable_newcomers(view.cib, view.state):
        return replace(finding, what=f"{node} is still in standby, although it can now be fenced.")
    manual = "Run `corotui fencing add`, which also ends the standby."
    remedy = Remedy(f"add a fence device for {node}", manual=manual)
    return replace(finding, what=f"{node} is in standby until it can be fenced.", remedies=(remedy,))


def _has_failed_attempt(view: PacemakerView, node: str) -> bool:
    return any(failure.resource == node for failure in view.state.open_fence_failures)


def _repair_steps(view: PacemakerView, node: str) -> str:
    """Return what lets Pacemaker fence a node."""
    coverage = view.coverage(node)
    devices = coverage.device_names or coverage.gap_devices
    if coverage.gap is CoverageGap.BANNED:
        return "Remove those constraints or their cause. `crm_mon -1 -L` lists them."
    if coverage.gap is CoverageGap.DEVICE_DISABLED:
        role = view.cib.config(devices[0]).meta.get("target-role")
        line = delete_meta(role.owner if role else devices[0], "target-role")
        return f"If {devices[0]} may be used, run `{line}` on {view.state.asked}."
    if not (devices and _has_failed_attempt(view, node) and coverage.gap in (None, CoverageGap.NOT_REPORTED)):
        return "Run `corotui fencing add`, or give each node an enabled device that lists its Pacemaker name."
    # After stonith-max-attempts failures, only a new transition retries (daemons/controld/controld_fencing.c).
    refresh = command("crm_resource", "--refresh", "--resource", devices[0])
    return (
        "`corotui fencing status` shows what fails. Pacemaker gives up after ten attempts. After the repair, run "
        f"`{refresh}` on {view.state.asked}, so that it tries again."
    )


def fencing_findings(view: PacemakerView) -> Iterator[Finding]:
    """`fence-device-down`, `node-unfenceable`, `fencing-off`: the next lost node may not be fenced."""
    state = view.state
    if not state.fences:
        if state.fence_devices and state.service_resources:
            yield _fencing_off(view)
        elif state.unfenced_data:
            yield _unfenced_finding(state)
        return
    for device in state.fence_devices:
        if PAUSED in view.cib.config(device.name).meta:
            continue  # its node is dead, so its failures are expected
        if (view.failures(device) and not device.is_off) or device in state.failed_devices:
            yield _failed_device(view, device)
        elif not (device.nodes or device.is_off) and any(view.cib.fail_counts.get(device.name, {}).values()):
            yield Finding(
                Severity.WARNING,
                DEVICE_DOWN,
                f"The fence device {device.name} is stopped because of its fail count.",
                place=device.name,
                why="Pacemaker no longer has a record of that failure.",
                remedies=(cleanup_remedy(view.state, device, may_fail_again=False),),
                basis=REPORTED,
            )
    if view.depth is not Depth.STATUS and not state.resources and lacks_fence_device(view):
        yield _nothing_can_start(view)
    if len(state.nodes) < 2 or not state.service_resources:
        return
    gaps: dict[str, list[str]] = {}
    for node in state.nodes:
        if not node.is_remote and len(state.members) == 1:
            continue  # no peer could fence the node, or take over
        if view.depth is Depth.STATUS and not state.fence_devices:
            continue  # the cluster may use watchdog fencing
        if node.online and not node.unclean and (gap := describe_gap(view, view.coverage(node.name))):
            gaps.setdefault(gap, []).append(node.name)
    all_disabled = bool(state.fence_devices) and all(device.is_off for device in state.fence_devices)
    for gap, nodes in gaps.items():
        manual = _repair_steps(view, nodes[0])
        yield Finding(
            Severity.WARNING,
            DEVICE_DOWN if all_disabled else UNFENCEABLE,
            f"{format_list(nodes, most=4)} cannot be fenced because {gap}.",
            why="If such a node fails, Pacemaker recovers none of its resources.",
            remedies=(Remedy("repair fencing", manual=manual),),
            basis=_gap_basis(view.coverage(nodes[0])),
        )


def _nothing_can_start(view: PacemakerView) -> Finding:
    """Pacemaker starts no resource while fencing is enabled and impossible (lib/pengine/unpack.c)."""
    manual = f"Run `corotui fencing add`. For a trial without fencing, run `{disable_fencing(view.cib)}` on a node."
    return Finding(
        Severity.WARNING,
        UNFENCEABLE,
        "No service can start without a fence device.",
        why="Without fencing, a service can run on two nodes and damage its data.",
        remedies=(Remedy("add a fence device", manual=manual),),
        basis=SEEN,
    )


def _fencing_off(view: PacemakerView) -> Finding:
    names = format_list([device.name for device in view.state.fence_devices], most=3)
    option = view.cib.option_name("enabled")
    manual = f"Test the fence device, then run `crm_attribute --name {option} --update true` on a node."
    return Finding(
        Severity.WARNING,
        "fencing-off",
        f"Fencing is disabled ({option}=false), although the cluster has {names}.",
        why="A lost node is assumed to be off, so a resource can run twice. A failed stop blocks its resource.",
        remedies=(Remedy("enable fencing", manual=manual),),
        basis=SEEN,
    )


def _is_overcome(device: Resource, failure: AgentAction) -> bool:
    """True if the start of a running device has shown that it works again. A failed start bans its node."""
    return failure.task == "monitor" or is_device_probe(device, failure)


def _failed_device(view: PacemakerView, device: Resource) -> Finding:
    obstacles = [failure_obstacle(view, device, failure) for failure in view.failures(device)]
    reasons = describe(obstacles, most=2)
    evidence: tuple[Evidence, ...] = obstacle_evidence(view, device, obstacles)
    if obstacles and device.nodes and not device.failed:
        is_stale = all(_is_overcome(device, failure) for failure in view.failures(device))
        return Finding(
            Severity.INFO if is_stale else Severity.WARNING,
            "resource-failed-once" if is_stale else DEVICE_DOWN,
            f"The fence device {device.name} is running on {format_list(device.nodes, most=3)}, but {reasons}.",
            place=device.name,
            evidence=evidence,
            remedies=(cleanup_remedy(view.state, device, may_fail_again=not is_stale),),
            basis=REPORTED,
        )
    failed = {other.name for other in view.state.fence_devices if other.state != "running"}
    exposed = []
    for node in view.state.nodes:
        is_lost = fence_coverage(view.cib, node.name, view.state, failed=failed).kind is CoverageKind.NONE
        if is_lost and device.name in fence_coverage(view.cib, node.name, view.state).device_names:
            exposed.append(node.name)
    why = "Another way to fence the nodes remains."
    if view.depth is Depth.STATUS:  # it does not show which nodes a device covers
        why = "If a node that needs this device is lost, fencing may fail and its resources will not be recovered."
    if exposed:
        why = f"No other fence device covers {format_list(exposed, most=4)}. If one fails, its resources may stay down."
    what = f"The fence device {device.name} is marked as failed because {reasons}."
    if not obstacles:
        where = f" on {format_list(device.nodes, most=3)}" if device.nodes else ""
        what = f"The fence device {device.name} has failed{where}."
    return Finding(
        Severity.ERROR if exposed else Severity.WARNING,
        DEVICE_DOWN,
        what,
        place=device.name,
        why=why,
        evidence=evidence,
        remedies=(cleanup_remedy(view.state, device, may_fail_again=True),),
        basis=REPORTED,
    )


def _unfenced_finding(state: Pacemaker) -> Finding:
    return Finding(
        Severity.WARNING,
        "fencing-off",
        f"Fencing is disabled, which endangers the data of {format_list(state.unfenced_data, most=3)}.",
        why="Pacemaker assumes that a lost node is off. If the node is still running, two nodes write simultaneously.",
        remedies=(Remedy("enable fencing", manual="Run `corotui fencing add`, or configure SBD."),),
        basis=REPORTED,
    )


def _waits_without_failure(view: PacemakerView, resource: Resource) -> bool:
    """A fencing does not start a resource that its own failure keeps down."""
    return resource.is_missing and explain(view, resource).obstacles[0].kind is not ObstacleKind.FAILURE
