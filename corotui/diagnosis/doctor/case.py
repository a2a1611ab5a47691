"""Turns all that is known about a cluster into one diagnosis, for live nodes and for reports. Pure."""

from __future__ import annotations

from collections.abc import Sequence

from corotui.classes import dataclass
from corotui.cluster.finding import Finding
from corotui.diagnosis.doctor.assessment import assess_findings
from corotui.diagnosis.doctor.causes.data import leftover_moves
from corotui.diagnosis.doctor.context import DiagnosisContext
from corotui.diagnosis.doctor.explanations import with_changes
from corotui.diagnosis.doctor.fencing_loops import fencing_loops
from corotui.diagnosis.doctor.incident_findings import with_incidents
from corotui.diagnosis.incidents.model import Incident, LoggedChange
from corotui.monitor.unfinished import UnfinishedChange, with_unfinished_findings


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
