"""Turns all that is known about a cluster into one diagnosis, for live nodes and for reports. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace

from corotui.classes import dataclass
from corotui.cluster.finding import Finding, Severity
from corotui.cluster.subject import Part, Role
from corotui.diagnosis.doctor.advise.client_impact import describe_impact
from corotui.diagnosis.doctor.advise.next_step import guide
from corotui.diagnosis.doctor.assess.assessment import assess_findings, is_active
from corotui.diagnosis.doctor.assess.explanations import with_changes
from corotui.diagnosis.doctor.assess.incidents import with_incidents
from corotui.diagnosis.doctor.checks.data import leftover_moves
from corotui.diagnosis.doctor.checks.fencing_loops import fencing_loops
from corotui.diagnosis.doctor.collect.context import DiagnosisContext, pacemaker_view
from corotui.diagnosis.doctor.guidance import NO_GUIDANCE, Guidance
from corotui.diagnosis.incidents.model import Incident, LoggedChange
from corotui.monitor.changes.unfinished import UnfinishedChange, with_unfinished_findings
from corotui.monitor.health import Health, HealthKind, HealthProblem, cluster_health
from corotui.monitor.pacemaker_checks.findings import with_pacemaker


@dataclass(frozen=True, slots=True)
class Case:
    """What was read about a cluster at one time."""

    findings: Sequence[Finding]
    """What the checks have found, on the nodes and in the cluster directory."""
    context: DiagnosisContext | None
    """None while some nodes have not responded."""
    now: float
    unfinished: tuple[UnfinishedChange, ...] | None = None
    """None if they are unknown, as in a report."""
    incidents: Sequence[Incident] = ()
    changes: Sequence[LoggedChange] = ()


def assess(case: Case) -> tuple[Finding, ...]:
    """Return the findings with what the logs and the records of changes add, each with its role and its cause."""
    findings = case.findings
    if case.context is not None:
        if case.unfinished == ():  # the constraint of an unfinished move is not left over
            findings = (*findings, *leftover_moves(case.context))
        findings = with_changes(case.context, findings, case.changes)
        findings = (*fencing_loops(case.context, case.incidents, case.now), *findings)
    findings = with_incidents(findings, case.incidents, case.now)
    return tuple(assess_findings(with_unfinished_findings(findings, case.unfinished or ())))


def advise(case: Case, findings: Sequence[Finding]) -> tuple[Health | None, Guidance]:
    """Return the health and the next step for the assessed findings. A preliminary case has neither."""
    if case.context is None:
        return None, NO_GUIDANCE
    pacemaker = next((node.pacemaker for node in case.context.nodes if node.pacemaker), None)
    view = pacemaker_view(case.context)
    ring = with_pacemaker(case.context.ring, pacemaker, view.cib if view else None)
    ring = replace(ring, change=next(iter(case.unfinished or ()), None))
    health = with_outages(cluster_health(ring), findings)
    guidance = guide(case.context, findings, health)
    if any(finding.role is Role.PROBLEM for finding in findings):
        has_pacemaker = any(node.view.has_pacemaker for node in case.context.nodes if node.reachable)
        clients = describe_impact(ring, health, has_pacemaker=has_pacemaker, has_outage=bool(guidance.outage))
        guidance = replace(guidance, clients=clients)
    return health, guidance


def with_outages(health: Health, findings: Iterable[Finding]) -> Health:
    """Return the health with the services that Pacemaker has started, but that the findings keep from their clients."""
    problems = list(health.problems)
    for finding in filter(is_active, findings):
        for subject in (*finding.about, *finding.breaks):
            if subject.part is not Part.SERVICE:
                continue
            name = subject.node
            if finding.severity is Severity.ERROR:
                problems.append(HealthProblem(HealthKind.SERVICE_DOWN, name, text=f"clients cannot use {name}"))
            else:
                problems.append(HealthProblem(HealthKind.UNKNOWN, name, text=f"clients may be unable to use {name}"))
    return Health(tuple(sorted(dict.fromkeys(problems), key=lambda problem: problem.kind.rank)))
