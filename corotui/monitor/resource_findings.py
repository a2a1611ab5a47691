"""Findings for Pacemaker's resources and fence devices. No I/O."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from corotui.cluster.commands import command
from corotui.cluster.finding import Evidence, Finding, Remedy, Severity
from corotui.cluster.limits import MAX_LISTED
from corotui.cluster.phrasing import format_list
from corotui.monitor.health import HealthKind, pacemaker_problems
from corotui.stack.pacemaker.commands import cleanup_remedy
from corotui.stack.pacemaker.replica import Rating, ReplicaState
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.status import Failure, Pacemaker

STANDBY_UNFIT = "resource-standby-unfit"
INSTANCE_MISSING = "resource-instance-missing"
MISPLACED = "resource-misplaced"
WRITES_BLOCKED = "writes-blocked"
_UNMANAGED = "The resource is unmanaged, so Pacemaker takes no action on it."


def resource_findings(state: Pacemaker) -> Iterator[Finding]:
    """Yield the findings for all resources. The failed connection to an unclean remote node is part of that node's."""
    missing = {resource.name for resource in state.missing}
    enabled = [resource for resource in state.needed_resources if resource.state != "off" and not resource.orphaned]
    severity = Severity.ERROR if len(missing) == len(enabled) else Severity.WARNING
    unclean = {node.name for node in state.nodes if node.unclean and node.is_remote}
    # A container or connection that is only stopped shows in the resource inside it.
    failed = [part for service in state.services for part in service.implicit if failures_of(state, part.name)]
    resources = (resource for resource in (*state.needed_resources, *failed) if resource.name not in unclean)
    findings = (_finding(state, resource, severity, resource.name in missing) for resource in resources)
    yield from [finding for finding in findings if finding is not None][:MAX_LISTED]
    yield from _without_successor(state)
    yield from _instance_findings(state)
    yield from replication_findings(state)
    yield from _unmanaged(state)
    yield from monitor_findings(state.unmonitored)
    yield from _tickets(state)
    yield from _fence_devices(state)


def failure_evidence(failures: Sequence[Failure]) -> tuple[Evidence, ...]:
    """Return the first failures as evidence."""
    return tuple(
        Evidence(f"{failure.task} failed: {failure.reason or 'no reason given'}", failure.node, "crm_mon")
        for failure in failures[:3]
    )


def failures_of(state: Pacemaker, name: str) -> list[Failure]:
    """Return the failed actions of a resource."""
    return [failure for failure in state.failures if failure.resource == name]


def _failed_nodes(failures: Sequence[Failure]) -> list[str]:
    return list(dict.fromkeys(failure.node for failure in failures))


def _finding(state: Pacemaker, resource: Resource, severity: Severity, is_missing: bool) -> Finding | None:
    failures = failures_of(state, resource.name)
    service = state.service_of(resource)
    if service.lacks_primary and not resource.is_serving:
        severity = Severity.ERROR
    if is_missing or resource.failed or resource.blocked:
        return _fault(state, resource, failures, Severity.WARNING if service.is_working else severity)
    if resource.is_active_twice:
        what = f"{resource.name} is running on {format_list(resource.nodes)} simultaneously."
        return Finding(Severity.ERROR, "resource-twice", what, why="The instances may write to the same data.")
    if resource.is_misplaced:
        what = (
            f"{resource.name} is running on {format_list(resource.nodes)}, but {service.name} is promoted on "
            f"{format_list(service.main.serving, most=3)}."
        )
        why = "Clients do not reach the primary. Run `corotui doctor` to see the reason."
        return Finding(Severity.ERROR, MISPLACED, what, place=resource.name, why=why)
    if resource.lacks_promotion:
        return _not_promoted(state, resource, failures)
    if resource.working and resource.is_wanted and len(resource.working) < resource.min_instances:
        what = f"{resource.name} is running on {format_list(resource.working, most=3)}, which is not enough."
        why = f"The clone needs {resource.min_instances} instances (clone-min)."
        return Finding(severity, "resource-stopped", what, why=why)
    if not failures:
        return None
    online = {node.name for node in state.nodes if node.state == "online"}
    stopped_on = [node for node in _failed_nodes(failures) if node in online and node not in resource.nodes]
    if resource.nodes and resource.stopped_instances and resource.is_probed and stopped_on:
        return Finding(
            Severity.WARNING,
            "resource-failed",
            f"{resource.name} has failed on {format_list(stopped_on)}, and is stopped there.",
            why=f"The resource is still running on {format_list(resource.nodes, most=3)}.",
            evidence=failure_evidence(failures),
            remedies=(_retry_remedy(state, resource, failures),),
        )
    outcome = "but is running again" if resource.state == "running" and resource.managed else "earlier"
    return Finding(
        Severity.INFO,
        "resource-failed-once",
        f"{resource.name} failed on {format_list(_failed_nodes(failures))} {outcome}.",
        evidence=failure_evidence(failures),
        remedies=(_retry_remedy(state, resource, failures),),
    )


def _fault(state: Pacemaker, resource: Resource, failures: list[Failure], severity: Severity) -> Finding:
    if resource.blocked:
        where = f" on {format_list(resource.blocked_on, most=3)}" if resource.is_serving else ""
        what = f"{resource.name} is blocked{where}."
        why = "Pacemaker takes no action on the resource until it is cleaned up."
    elif resource.nodes:
        nodes = resource.failed_on or _failed_nodes(failures) or resource.nodes
        is_primary = not set(resource.promoted).isdisjoint(nodes) and not resource.is_serving
        what = f"{'The primary of ' if is_primary else ''}{resource.name} has failed on {format_list(nodes)}."
        why = "Pacemaker is trying to recover the resource." if resource.managed else _UNMANAGED
    else:
        what = f"{resource.name} is stopped."
        why = _why_stopped(state, resource, failures)
    if resource.is_serving:
        why += f" The resource is still running on {format_list(resource.working, most=3)}."
    return Finding(
        severity,
        "resource-failed" if failures or resource.failed or resource.blocked else "resource-stopped",
        what,
        why=why,
        evidence=failure_evidence(failures),
        remedies=(_retry_remedy(state, resource, failures),) if failures else (),
    )


def _why_stopped(state: Pacemaker, resource: Resource, failures: list[Failure]) -> str:
    available = {node.name for node in state.nodes if node.state == "online"}
    banned = state.banned_nodes(resource)
    if not state.may_run_resources:
        return "Pacemaker does not start resources while the cluster has no quorum."
    if not resource.managed:
        return _UNMANAGED
    if not available:
        return "No node is available to run the resource."
    if available.issubset(banned):
        owners = (resource.name, *resource.parents)
        bans = [ban for ban in state.ban_constraints if ban.resource in owners and not ban.promoted_only]
        names = format_list(sorted({ban.name for ban in bans if ban.node in available}), most=3)
        return f"Location constraints or their rules ({names}) exclude {format_list(sorted(available), most=4)}."
    if failures:
        return f"Its {failures[0].task} operation has failed. Run `corotui doctor` to see the cause."
    if state.fences and not state.fence_devices and not state.may_use_watchdog:
        return "Fencing is enabled, so Pacemaker does not start resources until a fence device is configured."
    if earlier := _stopped_group_member(state, resource):
        return f"The resource needs {earlier}, which is earlier in its group and is not running."
    return "Pacemaker has not started the resource yet. If that lasts, run `corotui doctor` to see the reason."


def _stopped_group_member(state: Pacemaker, resource: Resource) -> str:
    """Return the first member of the resource's group that is not running; empty if that is the resource itself."""
    members = (other for other in state.service_resources if resource.parents and other.parents == resource.parents)
    first = next((other.name for other in members if not other.nodes), resource.name)
    return "" if first == resource.name else first


def _not_promoted(state: Pacemaker, resource: Resource, failures: list[Failure]) -> Finding:
    if not state.may_run_resources:
        why = "Pacemaker does not promote resources while the cluster has no quorum."
    elif not resource.managed:
        why = _UNMANAGED
    else:
        why = "No instance has a promotion score, or a constraint or a failure prevents the promotion."
    return Finding(
        Severity.ERROR,
        "resource-not-promoted",
        f"{resource.name} has no promoted instance, so there is no primary.",
        why=why,
        evidence=failure_evidence(failures),
        remedies=(
            Remedy(
                "check the promotion scores",
                manual=f"Run `crm_simulate --live-check --show-scores` on {state.asked}, and read the log of the "
                "resource agent.",
            ),
        ),
    )


def _retry_remedy(state: Pacemaker, resource: Resource, failures: list[Failure]) -> Remedy:
    """Return a cleanup, which is manual if the resource failed everywhere or if a retry could stop a running one."""
    untried = {node.name for node in state.nodes if node.state == "online"} - {failure.node for failure in failures}
    is_at_risk = bool(resource.nodes) and any(failure.task != "monitor" for failure in failures)
    return cleanup_remedy(state, resource, may_fail_again=is_at_risk or not untried)


def _without_successor(state: Pacemaker) -> Iterator[Finding]:
    """Yield a finding for the working services that no other node could take over."""
    services = [service for service in state.services if service.lacks_successor]
    if not services:
        return
    why = "If its node fails or is stopped, such a service stays down. Run `corotui doctor` to see the reason."
    what = f"No other node could take over {format_list([service.name for service in services], most=3)}."
    replicas = [replica for service in services for replica in service.main.replicas.values()]
    if any(replica.rating is Rating.ACCEPTED and not replica.can_take_over for replica in replicas):
        what = f"{what.removesuffix('.')} safely."
        why = "After a failure, Pacemaker may promote a standby that is not in sync."
    elif any(service.main.needs_promotion and service.main.lacks_successor for service in services):
        why = f"No standby can be promoted. {why}"
    yield Finding(Severity.WARNING, "resource-no-failover", what, why=why)


def _instance_findings(state: Pacemaker) -> list[Finding]:
    """Return a finding for each unfit standby, and for each instance that is missing without having failed."""
    failed = {(failure.resource, failure.node) for failure in state.failures}
    findings = []
    for problem in pacemaker_problems(state):
        name = problem.subject
        node = problem.node
        if problem.kind is HealthKind.STANDBY_UNFIT:
            what = f"{problem.text}."
            why = "The instance cannot take over safely. Run `corotui doctor` for the details."
            findings.append(Finding(Severity.WARNING, STANDBY_UNFIT, what, node, place=name, why=why))
        elif problem.kind is HealthKind.INSTANCE_MISSING and (name, node) not in failed:
            what = f"{name} is not running on {node}."
            why = "If that lasts, run `corotui doctor` to see the reason."
            findings.append(Finding(Severity.WARNING, INSTANCE_MISSING, what, node, place=name, why=why))
    return findings[:MAX_LISTED]


def replication_findings(state: Pacemaker) -> Iterator[Finding]:
    """Yield a finding for hanging writes, for software that does not answer, and for each instance that catches up."""
    for resource in state.service_resources:
        name = resource.name
        if resource.blocks_writes:
            what = f"Writes to {name} hang, because {format_list(resource.serving)} waits for a synchronous standby."
            manual = "Bring the standby back, or correct synchronous_standby_names."
            remedy = Remedy("restore the synchronous replication", manual=manual)
            yield Finding(Severity.ERROR, WRITES_BLOCKED, what, place=name, remedies=(remedy,))
        for reason in dict.fromkeys(item.detail for item in resource.replicas.values() if item.is_unanswered):
            what = f"The replication of {name} is unknown, because {reason}."
            why = "The software may be hung or overloaded. A switchover needs --allow-finding data-loss."
            yield Finding(Severity.WARNING, "replication-unknown", what, place=name, why=why)
        for node, replica in resource.replicas.items():
            if replica.state is ReplicaState.CATCHING_UP:
                what = f"{name} on {node} is catching up."
                why = "That is normal after a start. The instance can take over once it is in sync."
                yield Finding(Severity.INFO, "replica-catching-up", what, node, place=name, why=why)


def monitor_findings(names: Sequence[str]) -> Iterator[Finding]:
    """Yield one finding for the resources that lack a monitor action, if there are any."""
    if not names:
        return
    manual = "Add a monitor action with pcs or crmsh. A promotable resource needs a second one with role=Promoted."
    yield Finding(
        Severity.WARNING,
        "resource-no-monitor",
        f"Pacemaker would not notice a failure of {format_list(names, most=3)}.",
        why="A monitor action is missing or disabled, so the resource is shown as running even after it has died.",
        remedies=(Remedy("monitor the resource", manual=manual),),
    )


def unfenced_finding(state: Pacemaker) -> Finding:
    """Return the finding for `Pacemaker.unfenced_data`."""
    return Finding(
        Severity.WARNING,
        "fencing-off",
        f"Fencing is disabled, which endangers the data of {format_list(state.unfenced_data, most=3)}.",
        why="Pacemaker assumes that a lost node is off. If the node is still running, two nodes write simultaneously.",
        remedies=(Remedy("enable fencing", manual="Run `corotui fencing add`, or configure SBD."),),
    )


def _unmanaged(state: Pacemaker) -> Iterator[Finding]:
    """Yield a finding for the unmanaged resources that the maintenance mode of the cluster or a node does not cover."""
    if state.maintenance:
        return
    in_maintenance = {node.name for node in state.nodes if node.maintenance}
    names = [
        resource.name
        for resource in state.service_resources
        if resource.nodes and not in_maintenance.issuperset(resource.nodes)
        if not (resource.managed or resource.blocked or resource.orphaned)
    ]
    if not names:
        return
    show = command("crm_resource", "--query-xml", "--resource", names[0])
    manual = (
        f"Run `{show}` on {state.asked}. When the maintenance is finished, remove the meta attribute "
        "`maintenance=true` or `is-managed=false` from the resource, or from its group or clone."
    )
    yield Finding(
        Severity.WARNING,
        "resource-unmanaged",
        f"{format_list(names, most=3)} {'is' if len(names) == 1 else 'are'} unmanaged.",
        why="Pacemaker does not restart or move an unmanaged resource, and may not notice if it stops.",
        remedies=(Remedy("manage the resource again", manual=manual),),
    )


def _tickets(state: Pacemaker) -> Iterator[Finding]:
    for ticket in state.tickets[:MAX_LISTED]:
        if waiting := [
            resource.name for resource in state.service_resources if ticket.name in resource.awaited_tickets
        ]:
            condition = "is in standby" if ticket.granted else "is not granted to this site"
            yield Finding(
                Severity.INFO,
                "ticket-not-granted",
                f"The ticket {ticket.name} {condition}.",
                why=f"Without the ticket, Pacemaker does not start or promote {format_list(waiting, most=3)}. This is "
                "normal at a standby site.",
            )


def _fence_devices(state: Pacemaker) -> Iterator[Finding]:
    if not state.fences:
        return
    devices = state.fence_devices
    for device in state.failed_devices[:MAX_LISTED]:
        failures = failures_of(state, device.name)
        where = format_list(_failed_nodes(failures) or device.nodes, most=3)
        yield Finding(
            Severity.WARNING,
            "fence-device-down",
            f"The fence device {device.name} has failed{f' on {where}' if where else ''}.",
            place=device.name,
            why=_fencing_risk(state, device),
            evidence=failure_evidence(failures),
            remedies=(_retry_remedy(state, device, failures),),
        )
    if devices and all(device.is_off for device in devices):
        names = format_list([device.name for device in devices], most=3)
        yield Finding(
            Severity.WARNING,
            "fence-device-down",
            f"Fencing is enabled, but every fence device is disabled ({names}).",
            why=_fencing_risk(state, devices[0]),
            remedies=(Remedy("enable a fence device", manual="Remove `target-role=Stopped` from the fence device."),),
        )


def _fencing_risk(state: Pacemaker, device: Resource) -> str:
    if state.watchdog_fencing:
        return "If a node is lost, Pacemaker may have to wait for the node's watchdog (SBD)."
    if any(other.state == "running" for other in state.fence_devices if other is not device):
        return "If a node that needs this device is lost, fencing may fail and its resources will not be recovered."
    return "No other fence device is running. If a node is lost, fencing may fail and its resources will not move."
