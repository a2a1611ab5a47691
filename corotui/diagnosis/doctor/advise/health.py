"""The health of a diagnosed cluster, which includes what only the doctor sees. Pure."""

from collections.abc import Iterable, Sequence
from dataclasses import replace

from corotui.cluster.finding import Finding, Severity
from corotui.cluster.subject import Part
from corotui.diagnosis.doctor.assess.assessment import is_active
from corotui.diagnosis.doctor.collect.context import DiagnosisContext, pacemaker_view
from corotui.monitor.changes.unfinished import UnfinishedChange
from corotui.monitor.health import Health, HealthKind, HealthProblem
from corotui.monitor.model import Ring
from corotui.monitor.pacemaker_checks.findings import with_pacemaker


def diagnosed_ring(context: DiagnosisContext, unfinished: Sequence[UnfinishedChange]) -> Ring:
    """Return the state as `status` would show it, from the doctor's evidence."""
    pacemaker = next((node.pacemaker for node in context.nodes if node.pacemaker), None)
    view = pacemaker_view(context)
    ring = with_pacemaker(context.ring, pacemaker, view.cib if view else None)
    checks = tuple(result for node in context.nodes for result in node.checks)
    return replace(ring, checks=checks, change=next(iter(unfinished), None))


def with_outages(health: Health, findings: Iterable[Finding]) -> Health:
    """Return the health with the services that Pacemaker has started, but that the findings keep from their clients."""
    problems = list(health.problems)
    failing = {problem.subject for problem in problems if problem.kind is HealthKind.CHECK_FAILED}
    for finding in filter(is_active, findings):
        for subject in (*finding.about, *finding.breaks):
            if subject.part is not Part.SERVICE or subject.node in failing:
                continue
            name = subject.node
            if finding.severity is Severity.ERROR:
                problems.append(
                    HealthProblem(HealthKind.SERVICE_DOWN, name, text=f"clients probably cannot use {name}")
                )
            else:
                problems.append(HealthProblem(HealthKind.UNKNOWN, name, text=f"clients may be unable to use {name}"))
    return Health(tuple(sorted(dict.fromkeys(problems), key=lambda problem: problem.kind.rank)))
