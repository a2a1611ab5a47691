"""Runs the checks of Pacemaker on what was read, and states their results as `status` does."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from functools import cached_property

from corotui.classes import dataclass
from corotui.cluster.finding import Finding, Remedy, Severity, by_severity
from corotui.cluster.limits import MAX_LISTED
from corotui.cluster.phrasing import format_list
from corotui.monitor.model import Ring
from corotui.monitor.pacemaker import fencing
from corotui.monitor.pacemaker.codes import (
    FAILED,
    NO_FAILOVER,
    NOT_PROMOTED,
    RESOURCE_STOPPED,
    UNCLEAN,
)
from corotui.monitor.pacemaker.instances import instance_findings
from corotui.monitor.pacemaker.nodes import failures_of, general_findings, split_findings
from corotui.monitor.pacemaker.obstacle_text import clauses, describe, failure_remedy, obstacle_evidence
from corotui.monitor.pacemaker.obstacles import ObstacleKind, failure_obstacle, standby_failure
from corotui.monitor.pacemaker.outages import ServiceOutage, condition_of, find_outages, outage_finding
from corotui.monitor.pacemaker.reasons import explain, lacks_fence_device
from corotui.monitor.pacemaker.running import running_findings
from corotui.monitor.pacemaker.view import Depth, PacemakerView, brief_view
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.commands import cleanup_remedy
from corotui.stack.pacemaker.replica import Rating
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.services import ServiceState
from corotui.stack.pacemaker.status import Pacemaker, PacemakerStatus

_VAGUE = (ObstacleKind.UNKNOWN, ObstacleKind.ABOUT_TO_START)
_HAVE_OWN_FINDING = (
    *(ObstacleKind.NO_QUORUM, ObstacleKind.UNCLEAN_NODE, ObstacleKind.STOP_ALL),
    *(ObstacleKind.MAINTENANCE, ObstacleKind.STANDBY, ObstacleKind.NODE_MAINTENANCE),
)
"""The obstacles whose remedy is part of a finding about the cluster or a node."""


@dataclass(frozen=True)  # no slots: cached properties
class PacemakerChecks:
    """What the checks find in one state of Pacemaker, without the scheduler and the logs."""

    state: Pacemaker
    cib: Cib | None = None

    def added_to(self, ring: Ring) -> Ring:
        """Return the cluster state with Pacemaker's state, its CIB and the findings."""
        found = self.findings(ring)
        highest = found[0].severity if found else Severity.OK
        severity = Severity.OK if highest is Severity.INFO else highest
        findings = by_severity([*ring.findings, *found])
        return replace(ring, pacemaker=self.state, cib=self.cib, pacemaker_severity=severity, findings=findings)

    def findings(self, ring: Ring) -> tuple[Finding, ...]:
        """Return the findings, most severe first."""
        general = general_findings(self.state, ring)
        if self.state.standing is not PacemakerStatus.KNOWN:
            return general
        explained = [with_reason(self._view, finding) for finding in general]
        return by_severity([*explained, *self._about_resources, *split_findings(self.state, ring)])

    @cached_property
    def _view(self) -> PacemakerView:
        return brief_view(self.state, self.cib)

    @cached_property
    def _about_resources(self) -> list[Finding]:
        """The monitor adds one state of Pacemaker to many samples of corosync, on which these do not depend."""
        view = self._view
        outages = [finding for outage in find_outages(view) for finding in _outage_findings(view, outage)]
        findings = list(by_severity(outages)[:MAX_LISTED])
        findings += map(_as_risk, protection_findings(view, has_outage=bool(outages))[:MAX_LISTED])
        findings += list(instance_findings(view, findings))[:MAX_LISTED]
        findings += _without_successor(self.state, findings)
        findings += _other_failures(self.state, findings)
        return [*findings, *_notes(view, findings)]


def with_pacemaker(ring: Ring, state: Pacemaker | None, cib: Cib | None = None) -> Ring:
    """Return the cluster state with Pacemaker's, if there is one."""
    return ring if state is None else PacemakerChecks(state, cib).added_to(ring)


def with_reason(view: PacemakerView, finding: Finding, surplus: Collection[str] = ()) -> Finding:
    """Return one of the `general_findings` with its reason. `surplus` has the nodes that corosync.conf lacks."""
    if view.depth is Depth.STATUS:
        return finding
    if finding.code == UNCLEAN and finding.node in surplus:
        return fencing.leftover_finding(view, finding)
    if finding.code == UNCLEAN:
        return fencing.unclean_finding(view, finding)
    if finding.code == "node-standby" and (cause := standby_failure(view, finding.node or "")):
        resource, failure = cause
        obstacles = [failure_obstacle(view, resource, failure)]
        return replace(
            finding,
            what=f"{finding.node} is in standby because {resource.name} has on-fail=standby and "
            f"{clauses(obstacles)[0]}.",
            evidence=obstacle_evidence(view, resource, obstacles),
            remedies=(cleanup_remedy(view.state, resource, may_fail_again=True),),
        )
    return finding


def is_loss_of_node(view: PacemakerView, outage: ServiceOutage) -> bool:
    """True if the finding about an unclean node already reports the outage."""
    root = outage.explanation.root
    obstacles = outage.explanation.obstacles
    if any(node.unclean and node.name == root.name for node in view.state.nodes):
        return True  # the failed connection to a remote node is the loss of that node
    if view.depth is Depth.STATUS or len(obstacles) > 1:
        return False
    # That finding has this failure, and a cleanup would not prevent the fencing.
    return fencing.fencing_failure(view, obstacles[0].node) == (root, obstacles[0])


def protection_findings(view: PacemakerView, *, has_outage: bool) -> list[Finding]:
    """Return the findings about the fence devices and the running resources."""
    findings = [*fencing.fencing_findings(view), *running_findings(view)]
    findings.sort(key=lambda finding: finding.code != "node-unhealthy")  # it also bans the fence devices
    if has_outage and lacks_fence_device(view):
        return [finding for finding in findings if finding.code != "node-unfenceable"]
    return findings


def _outage_findings(view: PacemakerView, outage: ServiceOutage) -> Iterator[Finding]:
    """Programs rely on the codes of `status`, which tell the state of a resource and not the reason for it."""
    down: dict[str, list[Resource]] = {}
    for resource in outage.resources:
        if code := _state_code(view, resource):
            down.setdefault(code, []).append(resource)
    root = outage.explanation.root
    has_own_remedy = outage.kind not in _HAVE_OWN_FINDING and not is_loss_of_node(view, outage)
    for code, resources in down.items():
        if root not in resources and (len(down) > 1 or outage.kind in _VAGUE):
            finding = _effect_finding(view, resources)
        elif outage.kind is ObstacleKind.UNKNOWN:
            finding = _state_finding(view, outage)
        else:
            finding = outage_finding(view, outage)
        remedies = finding.remedies if has_own_remedy else ()
        is_lasting = outage.kind not in _VAGUE and all(resource.is_missing for resource in resources)
        severity = _outage_severity(view.state, resources, is_lasting=is_lasting)
        yield replace(finding, code=code, severity=severity, remedies=remedies)


def _state_code(view: PacemakerView, resource: Resource) -> str:
    """Return the code for a resource that is down; empty if that is intended, or while an action is running."""
    if any(node.unclean and node.name == resource.name for node in view.state.nodes):
        return ""  # the connection to a lost remote node
    is_missing = resource.is_missing and not view.state.stops_all
    if resource.failed or resource.blocked or (is_missing and failures_of(view.state, resource.name)):
        return FAILED
    if resource.lacks_promotion:
        return NOT_PROMOTED
    has_too_few = resource.is_wanted and 0 < len(resource.working) < resource.min_instances
    return RESOURCE_STOPPED if is_missing or has_too_few else ""


def _effect_finding(view: PacemakerView, resources: Sequence[Resource]) -> Finding:
    """Return the finding for resources that need another resource, or that share its obstacle."""
    names = [resource.name for resource in resources]
    explanation = explain(view, resources[0])
    reason = f"of {explanation.root.name}" if explanation.path else describe(explanation.obstacles)
    what = f"{format_list(names, most=6)} {'is' if len(names) == 1 else 'are'} down because {reason}."
    return Finding(Severity.WARNING, RESOURCE_STOPPED, what, place=names[0])


def _state_finding(view: PacemakerView, outage: ServiceOutage) -> Finding:
    """Return the finding for an outage whose reason only the scheduler or the CIB would show."""
    root = outage.explanation.root
    what = f"{root.name} {condition_of(root).rstrip(',')}."
    why = "If that lasts, run `corotui doctor` to see the reason."
    remedies: tuple[Remedy, ...] = ()
    if root.blocked:
        why = "Pacemaker takes no action on the resource until it is cleaned up."
    elif root.lacks_promotion:
        why = "No instance has a promotion score, or a constraint or a failure prevents the promotion."
        manual = f"Run `crm_simulate --live-check --show-scores` on {view.state.asked}, and read the agent's log."
        remedies = (Remedy("check the promotion scores", manual=manual),)
    failures = [failure_obstacle(view, root, failure) for failure in view.failures(root)]
    if failures:
        what += f" Earlier, {describe(failures, most=1)}."
        remedies += (failure_remedy(view, root, may_fail_again=True),)
    if others := [name for name in outage.names if name != root.name]:
        why = f"As a result, {format_list(others, most=8)} {'is' if len(others) == 1 else 'are'} also down. {why}"
    evidence = obstacle_evidence(view, root, failures)
    return Finding(
        Severity.WARNING, RESOURCE_STOPPED, what, place=root.name, why=why, evidence=evidence, remedies=remedies
    )


def _outage_severity(state: Pacemaker, resources: Sequence[Resource], *, is_lasting: bool) -> Severity:
    """An error makes the health critical, which pages someone. That takes a lost primary, or the loss of everything."""
    if any(state.service_of(resource).lacks_primary for resource in resources):
        return Severity.ERROR
    enabled = [resource for resource in state.needed_resources if resource.state != "off" and not resource.orphaned]
    # A group whose address still runs is lost too, but not while Pacemaker is still starting or recovering it.
    states = {service.state for service in state.services} - {ServiceState.DISABLED}
    has_lost_all = states == {ServiceState.DOWN} and is_lasting and not state.in_transition
    return Severity.ERROR if has_lost_all or len(state.missing) == len(enabled) else Severity.WARNING


def _as_risk(finding: Finding) -> Finding:
    """A failed fence device does not make the health critical."""
    return replace(finding, severity=Severity.WARNING) if finding.code == fencing.DEVICE_DOWN else finding


def _without_successor(state: Pacemaker, found: Sequence[Finding]) -> list[Finding]:
    """Return a finding for the services that no other node could take over, unless `found` has the reason."""
    explained = {item.place for item in found if item.code == NO_FAILOVER and item.severity is Severity.WARNING}
    exposed = [service for service in state.services if service.lacks_successor]
    services = [service for service in exposed if explained.isdisjoint(item.name for item in service.resources)]
    if not services:
        return []
    why = "If its node fails or is stopped, such a service stays down. Run `corotui doctor` to see the reason."
    what = f"No other node could take over {format_list([service.name for service in services], most=3)}."
    replicas = [replica for service in services for replica in service.main.replicas.values()]
    if any(replica.rating is Rating.ACCEPTED and not replica.can_take_over for replica in replicas):
        what = f"{what.removesuffix('.')} safely."
        why = "After a failure, Pacemaker may promote a standby that is not in sync."
    elif any(service.main.needs_promotion and service.main.lacks_successor for service in services):
        why = f"No standby can be promoted. {why}"
    return [Finding(Severity.WARNING, NO_FAILOVER, what, why=why)]


def _other_failures(state: Pacemaker, found: Sequence[Finding]) -> list[Finding]:
    """A resource that has failed keeps its released code, even if its node is fenced or if it runs twice."""
    lost = {node.name for node in state.nodes if node.unclean}
    failed = [item for item in state.needed_resources if item.failed_on and item.name not in lost]
    if not failed or any(finding.code == FAILED for finding in found):
        return []
    what = f"{failed[0].name} has failed on {format_list(failed[0].failed_on, most=4)}."
    return [Finding(Severity.WARNING, FAILED, what, place=failed[0].name)]


def _notes(view: PacemakerView, found: Sequence[Finding]) -> Iterator[Finding]:
    state = view.state
    reported = {finding.place for finding in found}
    failed = [item for item in state.needed_resources if view.failures(item) and not (item.nodes or item.is_wanted)]
    for resource in [item for item in failed if item.name not in reported][:MAX_LISTED]:
        nodes = sorted({failure.node for failure in view.failures(resource)})
        what = f"{resource.name} failed on {format_list(nodes, most=4)} earlier."
        remedy = failure_remedy(view, resource, may_fail_again=False)
        yield Finding(Severity.INFO, "resource-failed-once", what, place=resource.name, remedies=(remedy,))
    if len(state.members) == 2 and not state.fences and not any(item.code == "fencing-off" for item in found):
        yield Finding(
            Severity.INFO,
            "fencing-off",
            "Fencing is disabled in this two-node cluster.",
            why="If the nodes lose contact, both will run every resource and write to shared data.",
        )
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
