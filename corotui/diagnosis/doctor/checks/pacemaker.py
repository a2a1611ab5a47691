"""Combines the checks of Pacemaker's daemons, fencing and resources, so that each cause gives one finding."""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace

from corotui.cluster.basis import REPORTED
from corotui.cluster.finding import Evidence, Finding, Severity
from corotui.cluster.phrasing import conjugate, format_list
from corotui.cluster.subject import Part, Subject
from corotui.diagnosis.doctor.checks import health, placement
from corotui.diagnosis.doctor.checks.pacemaker_daemons import daemon_findings
from corotui.diagnosis.doctor.checks.shutdown import blocked_shutdowns
from corotui.diagnosis.doctor.collect.context import DiagnosisContext, pacemaker_view
from corotui.monitor.changes.unfinished import MAINTENANCE
from corotui.monitor.pacemaker_checks.codes import (
    FAILED,
    NOT_JOINED,
    NOT_PROMOTED,
    PACEMAKER_UNKNOWN,
    RESOURCE_STOPPED,
    STOPPED,
    UNCLEAN,
)
from corotui.monitor.pacemaker_checks.findings import PacemakerChecks, protection_findings, with_reason
from corotui.monitor.pacemaker_checks.instances import instance_findings
from corotui.monitor.pacemaker_checks.mass_failures import shortened, with_mass_failures
from corotui.monitor.pacemaker_checks.nodes import general_findings, split_findings
from corotui.monitor.pacemaker_checks.obstacles import ObstacleKind, standby_failure
from corotui.monitor.pacemaker_checks.outages import ServiceOutage, find_outages, is_loss_of_node, outage_finding
from corotui.monitor.pacemaker_checks.running import dead_resources, services_of
from corotui.monitor.pacemaker_checks.view import PacemakerView
from corotui.stack.pacemaker.services import ServiceState
from corotui.stack.pacemaker.status import PacemakerStatus
from corotui.stack.pacemaker.surplus_nodes import surplus_members

_SETTINGS = {
    ObstacleKind.STOP_ALL: "resources-off",
    ObstacleKind.MAINTENANCE: MAINTENANCE,
    ObstacleKind.STANDBY: "node-standby",
    ObstacleKind.NODE_MAINTENANCE: "node-maintenance",
}
"""The code of the finding that reports each setting."""


def pacemaker_problems(context: DiagnosisContext) -> Iterator[Finding]:
    """Yield Pacemaker's problems."""
    state = next((node.pacemaker for node in context.nodes if node.pacemaker), None)
    if state is None:
        return
    view = pacemaker_view(context) if state.standing is PacemakerStatus.KNOWN else None
    # Without the CIB, the doctor knows no more about the resources than `status` does.
    status = PacemakerChecks(state).findings(context.ring) if view is None else general_findings(state, context.ring)
    daemons = list(daemon_findings(context, state, [finding for finding in status if finding.code == STOPPED]))
    others = [
        finding
        for finding in status
        if finding.code != STOPPED and (finding.remedies or finding.severity is not Severity.INFO)
    ]
    if view is not None:
        surplus = surplus_members(state, [node.conf for node in context.nodes if node.conf is not None])
        yield from split_findings(state, context.ring)
        yield from explained(view, [*daemons, *others], is_quorate=context.ring.quorate, surplus=surplus)
        yield from placement.running_elsewhere(context, view)
        yield from health.unchecked_findings(view)
        return
    yield from daemons
    if state.standing is PacemakerStatus.STARTING and not daemons:
        what = "Pacemaker has not elected a designated controller (DC) yet, so the resource states are unknown."
        yield Finding(Severity.INFO, PACEMAKER_UNKNOWN, what, why="The election usually takes 20 s.", basis=REPORTED)
    yield from _invalid_configuration(context)
    for finding in others:
        if finding.code == PACEMAKER_UNKNOWN and any(item.certain for item in daemons):
            continue
        if not finding.code.startswith("resource-"):
            yield finding
        elif finding.code == FAILED:
            is_outage = any(service.state is ServiceState.DOWN for service in state.services)
            yield replace(finding, severity=Severity.ERROR) if is_outage else finding
        elif context.ring.quorate and not context.has_error:
            is_outage = finding.code in (RESOURCE_STOPPED, NOT_PROMOTED)
            yield replace(finding, severity=Severity.ERROR) if is_outage else finding


def _invalid_configuration(context: DiagnosisContext) -> Iterator[Finding]:
    for node in context.nodes:
        errors = node.scheduler_output.errors if node.scheduler_output else ()
        is_connected = not any("connect" in error.lower() for error in errors)
        if errors and is_connected:
            yield Finding(
                Severity.ERROR,
                "pacemaker-configuration-invalid",
                f"crm_verify rejects Pacemaker's configuration ({errors[0].rstrip('.')}).",
                why="With an invalid CIB, Pacemaker may not start, move or recover resources.",
                evidence=tuple(Evidence(error, node.name, "crm_verify --live-check -V") for error in errors[:4]),
                basis=REPORTED,
            )


def explained(
    view: PacemakerView, general: Sequence[Finding], *, is_quorate: bool, surplus: Collection[str] = ()
) -> list[Finding]:
    """Return the `general_findings` with their reasons, and the findings about the resources and the fencing.

    `surplus` has the nodes that Pacemaker lists although corosync.conf does not.
    """
    findings = [with_reason(view, finding, surplus) for finding in general]
    outages: list[Finding] = []
    waiting: list[Finding] = []
    for outage in find_outages(view):
        obstacles = outage.explanation.obstacles
        nodes = {obstacle.node for obstacle in obstacles if obstacle.kind is outage.kind}
        if outage.is_waiting:
            waiting.append(_as_waiting(outage_finding(view, outage)))
            continue
        if is_loss_of_node(view, outage):
            continue
        finding = outage_finding(view, outage)
        if outage.kind is ObstacleKind.OFFLINE and any(_is_daemon_fault(item, nodes) for item in findings):
            findings = [_with_outage(item, outage) if _is_daemon_fault(item, nodes) else item for item in findings]
            continue
        if outage.kind is ObstacleKind.FAILURE:
            finding = _with_pending_recovery(outage, finding, findings)
        code = _SETTINGS.get(outage.kind)
        causes = [item for item in findings if item.code == code and (item.node or "") in nodes]
        if causes and not any(standby_failure(view, node) for node in nodes):
            findings = [item for item in findings if item not in causes]
            evidence = tuple(item for cause in causes for item in cause.evidence)
            remedies = tuple(remedy for cause in causes for remedy in cause.remedies)
            finding = replace(finding, code=causes[0].code, evidence=evidence, remedies=remedies)
        outages.append(finding)
    findings = [_with_dead_resources(view, finding) for finding in findings]
    shutdowns = list(blocked_shutdowns(view))
    protection = protection_findings(view, has_outage=bool(outages))
    if any(finding.code == UNCLEAN for finding in findings) or not is_quorate:
        protection = [finding for finding in protection if finding.severity is Severity.ERROR]
    else:
        found = [*shutdowns, *findings, *outages, *protection]
        protection += (*instance_findings(view, found), *health.unsettled_findings(view, found))
    outages = shortened(with_mass_failures(view, outages))
    protection = shortened(with_mass_failures(view, protection))
    return [*shutdowns, *findings, *outages, *protection, *waiting]


def _as_waiting(finding: Finding) -> Finding:
    """Return the finding for a resource that is down without a fault of its own. Its cause has the fix."""
    return replace(finding, about=(Subject(Part.PLACEMENT),), remedies=())


def _with_pending_recovery(outage: ServiceOutage, finding: Finding, others: Sequence[Finding]) -> Finding:
    """Return the finding for a failure. In maintenance mode, the end of that mode is what starts the recovery."""
    mode = next((item for item in others if item.code == MAINTENANCE), None)
    if mode is None or outage.explanation.root.blocked:
        return finding
    why = f"Pacemaker does not recover the resource while the cluster is in maintenance mode. {finding.why}"
    return replace(finding, why=why.strip(), remedies=mode.remedies, about=(Subject(Part.RECOVERY),))


def _is_daemon_fault(finding: Finding, nodes: set[str]) -> bool:
    return finding.code in (STOPPED, NOT_JOINED) and finding.node in nodes


def _with_outage(finding: Finding, outage: ServiceOutage) -> Finding:
    why = f"{finding.why} No other node can run {format_list(outage.names, most=8)}."
    return replace(finding, severity=Severity.ERROR, why=why)


def _with_dead_resources(view: PacemakerView, finding: Finding) -> Finding:
    """Turn a finding about maintenance mode into an error if a resource has died unnoticed in that mode."""
    if finding.code not in (_SETTINGS[ObstacleKind.MAINTENANCE], _SETTINGS[ObstacleKind.NODE_MAINTENANCE]):
        return finding
    dead = [name for name, node in dead_resources(view).items() if finding.node in (None, node)]
    if not dead:
        return finding
    return replace(
        finding,
        severity=Severity.ERROR,
        what=f"{format_list(dead, most=3)} {conjugate('is', dead)} not running, and Pacemaker has not "
        f"noticed because {finding.node or 'the whole cluster'} is in maintenance mode.",
        breaks=services_of(view, dead),
    )
