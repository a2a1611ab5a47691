"""Runs the checks of Pacemaker on what was read, and states their results as `status` does."""

from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import replace
from functools import cached_property

from corotui.classes import dataclass
from corotui.cluster.basis import REPORTED, SEEN
from corotui.cluster.finding import Finding, Severity, by_severity
from corotui.cluster.limits import MAX_LISTED
from corotui.cluster.phrasing import format_list
from corotui.monitor.model import Ring
from corotui.monitor.pacemaker_checks import fencing
from corotui.monitor.pacemaker_checks.brief_outages import brief_findings
from corotui.monitor.pacemaker_checks.codes import (
    DEVICE_DOWN,
    FAILED,
    HELD,
    NO_FAILOVER,
    SUSPENDED,
    UNCLEAN,
    UNFENCEABLE,
)
from corotui.monitor.pacemaker_checks.instances import instance_findings
from corotui.monitor.pacemaker_checks.mass_failures import shortened, with_mass_failures
from corotui.monitor.pacemaker_checks.nodes import general_findings, split_findings
from corotui.monitor.pacemaker_checks.obstacle_text import clauses, failure_remedy, obstacle_evidence
from corotui.monitor.pacemaker_checks.obstacles import failure_obstacle, standby_failure
from corotui.monitor.pacemaker_checks.outages import find_outages
from corotui.monitor.pacemaker_checks.reasons import lacks_fence_device
from corotui.monitor.pacemaker_checks.running import running_findings
from corotui.monitor.pacemaker_checks.two_node import missing_delay
from corotui.monitor.pacemaker_checks.view import Depth, PacemakerView, brief_view
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.commands import cleanup_remedy
from corotui.stack.pacemaker.replica import Rating
from corotui.stack.pacemaker.status import Pacemaker, PacemakerStatus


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
        race = missing_delay(ring, self.state, self.cib)
        return by_severity([*explained, *self._about_resources, *split_findings(self.state, ring), *race])

    @cached_property
    def _view(self) -> PacemakerView:
        return brief_view(self.state, self.cib)

    @cached_property
    def _about_resources(self) -> list[Finding]:
        """The monitor adds one state of Pacemaker to many samples of corosync, on which these do not depend."""
        view = self._view
        outages = [finding for outage in find_outages(view) for finding in brief_findings(view, outage)]
        findings = _worst(view, outages)
        has_outage = any(finding.severity is not Severity.INFO for finding in outages)
        findings += _worst(view, map(_as_risk, protection_findings(view, has_outage=has_outage)))
        findings += _worst(view, instance_findings(view, [*outages, *findings]))
        findings += _without_successor(self.state, findings)
        findings += _other_failures(view, findings)
        findings += _unfinished_repairs(self.state)
        notes = [
            *_worst(view, _earlier_failures(view, findings)),
            *_unfenced_pair(self.state, findings),
            *_tickets(self.state),
        ]
        return [*findings, *notes]


def hold_finding(resource: str, node: str, why: str) -> Finding:
    """Return the finding for a constraint that the doctor has added."""
    return Finding(
        Severity.WARNING, HELD, f"{resource} is kept off {node} for a repair.", node=node, why=why, basis=SEEN
    )


def _unfinished_repairs(state: Pacemaker) -> Iterator[Finding]:
    """Yield what the doctor's steps have left behind. Only the doctor reads enough to say when it can be undone."""
    for ban in state.holds_on_online_nodes[:MAX_LISTED]:
        yield hold_finding(ban.resource, ban.node, f"{ban.node} is back. Run `corotui doctor` for the next step.")
    for resource in state.service_resources:
        if any(replica.is_suspended for replica in resource.replicas.values()):
            what = f"The synchronous replication of {resource.name} is suspended."
            why = "A failover can lose acknowledged writes. Run `corotui doctor` for the next step."
            yield Finding(Severity.WARNING, SUSPENDED, what, place=resource.name, why=why, basis=SEEN)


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
    if finding.code == "node-standby" and finding.node in view.cib.awaiting_fencing:
        return fencing.waiting_finding(view, finding)
    return finding


def protection_findings(view: PacemakerView, *, has_outage: bool) -> list[Finding]:
    """Return the findings about the fence devices and the running resources."""
    findings = [*fencing.fencing_findings(view), *running_findings(view)]
    findings.sort(key=lambda finding: finding.code != "node-unhealthy")  # it also bans the fence devices
    if has_outage and lacks_fence_device(view):
        return [finding for finding in findings if finding.code != UNFENCEABLE]
    return findings


def _worst(view: PacemakerView, findings: Iterable[Finding]) -> list[Finding]:
    return shortened(with_mass_failures(view, by_severity(findings)))


def _as_risk(finding: Finding) -> Finding:
    """A failed fence device does not make the health critical."""
    return replace(finding, severity=Severity.WARNING) if finding.code == DEVICE_DOWN else finding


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
    noun = services[0].main.replica_noun
    if any(replica.rating is Rating.ACCEPTED and not replica.can_take_over for replica in replicas):
        what = f"{what.removesuffix('.')} safely."
        why = f"After a failure, Pacemaker may promote a {noun} that is not in sync."
    elif any(service.main.needs_promotion and service.main.lacks_successor for service in services):
        why = f"No {noun} can be promoted. {why}"
    return [Finding(Severity.WARNING, NO_FAILOVER, what, why=why, basis=REPORTED)]


def _other_failures(view: PacemakerView, found: Sequence[Finding]) -> list[Finding]:
    """A resource that has failed gets `resource-failed`, even if its node is fenced or if it runs twice."""
    failed = [item for item in view.state.needed_resources if item.failed_on and not view.is_lost_connection(item)]
    if not failed or any(finding.code == FAILED for finding in found):
        return []
    what = f"{failed[0].name} has failed on {format_list(failed[0].failed_on, most=4)}."
    return [Finding(Severity.WARNING, FAILED, what, place=failed[0].name, basis=REPORTED)]


def _earlier_failures(view: PacemakerView, found: Sequence[Finding]) -> Iterator[Finding]:
    """Yield a note for each resource that has failed, and has been disabled since."""
    reported = {name for finding in found for name in (finding.place, *finding.alike)}
    failed = []
    for resource in view.state.needed_resources:
        is_disabled = not resource.nodes and not resource.is_wanted
        if is_disabled and view.failures(resource) and resource.name not in reported:
            failed.append(resource)
    for resource in failed:
        nodes = sorted({failure.node for failure in view.failures(resource)})
        what = f"{resource.name} failed on {format_list(nodes, most=4)} earlier."
        remedy = failure_remedy(view, resource, may_fail_again=False)
        yield Finding(
            Severity.INFO, "resource-failed-once", what, place=resource.name, remedies=(remedy,), basis=REPORTED
        )


def _unfenced_pair(state: Pacemaker, found: Sequence[Finding]) -> Iterator[Finding]:
    if len(state.members) == 2 and not state.fences and not any(item.code == "fencing-off" for item in found):
        yield Finding(
            Severity.INFO,
            "fencing-off",
            "Fencing is disabled in this two-node cluster.",
            why="If the nodes lose contact, both can run every resource and write to shared data.",
            basis=REPORTED,
        )


def _tickets(state: Pacemaker) -> Iterator[Finding]:
    for ticket in state.tickets[:MAX_LISTED]:
        waiting = [resource.name for resource in state.service_resources if ticket.name in resource.awaited_tickets]
        if waiting:
            condition = "is in standby" if ticket.granted else "is not granted to this site"
            yield Finding(
                Severity.INFO,
                "ticket-not-granted",
                f"The ticket {ticket.name} {condition}.",
                why=f"Without the ticket, Pacemaker does not start or promote {format_list(waiting, most=3)}. This is "
                "normal at a standby site.",
                basis=REPORTED,
            )
