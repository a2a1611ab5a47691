"""Decides whether a diagnosis still describes the cluster that the monitor sees. Pure."""

from collections.abc import Sequence

from corotui.cluster.finding import RESTARTS, Finding
from corotui.cluster.subject import Role
from corotui.monitor.diagnosis_trigger import Symptoms
from corotui.monitor.health import HealthKind, HealthProblem
from corotui.monitor.model import Ring
lazy from corotui.diagnosis.doctor.collect.evidence import NodeEvidence

LOOP_REFRESH = 30.0
"""The most seconds between two diagnoses of a loop. Its symptoms do not show when it has ended."""
_SUMMARIES = (HealthKind.PACEMAKER_ERROR, HealthKind.PACEMAKER_WARNING, HealthKind.UNSTABLE)
"""These have no subject, and stand for the other symptoms."""


def has_same_symptoms(diagnosed: Symptoms, present: Symptoms, findings: Sequence[Finding]) -> bool:
    """True if the symptoms differ only in those that come and go with a loop among the findings."""
    disturbed = {name for finding in findings for name in finding.disturbs}
    if not disturbed:
        return diagnosed == present
    # The end of another problem is news, even if the loop can disturb its service too.
    disturbed -= {finding.place for finding in findings if finding.role is Role.PROBLEM and not finding.disturbs}
    return all(_is_of_loop(symptom, disturbed) for symptom in diagnosed ^ present)


def _is_of_loop(symptom: HealthProblem, disturbed: set[str]) -> bool:
    if symptom.kind is HealthKind.LINK:  # its subject is the number and the other end
        return not disturbed.isdisjoint((symptom.node, *symptom.subject.split()[1:]))
    if symptom.kind is HealthKind.MEMBERSHIP and not symptom.subject:
        return True  # every peer of a missing node has this, and that node has a symptom of its own
    if symptom.subject or symptom.node:
        return not disturbed.isdisjoint((symptom.subject, symptom.node))
    return symptom.kind in _SUMMARIES


def loop_refresh(findings: Sequence[Finding]) -> float:
    """Return the seconds after which a loop needs a new diagnosis. Until then, it hides other faults of its node."""
    seconds = LOOP_REFRESH
    for finding in findings:
        if finding.overdue_in is not None:
            seconds = min(seconds, finding.overdue_in)
    return seconds


def has_loop_ended(findings: Sequence[Finding], diagnosed_at: float, ring: Ring) -> bool:
    """True if the monitor sees that the loop of a resource or of corosync is over."""
    return _has_recovered(findings, ring) or _has_missed_restart(findings, diagnosed_at, ring)


def _has_recovered(findings: Sequence[Finding], ring: Ring) -> bool:
    """True if the monitor sees that a looping resource has recovered. Expired failures would hide a loop from it."""
    if ring.cib is None:
        return False
    recovered = {finding.place for finding in ring.findings if finding.code == "resource-failed-once"}
    for finding in findings:
        expires = bool(ring.cib.config(finding.place).meta_value("failure-timeout"))
        if finding.disturbs and finding.place in recovered and not expires:
            return True
    return False


def _has_missed_restart(findings: Sequence[Finding], diagnosed_at: float, ring: Ring) -> bool:
    """True if the next restart of corosync in a loop is overdue, because the monitor has not seen its node leave."""
    stability = ring.stability
    if stability is None:
        return False
    for finding in findings:
        if finding.code != RESTARTS or finding.node is None or finding.overdue_in is None:
            continue
        has_left = any(at > diagnosed_at for at in stability.departure_times(finding.node))
        if not has_left and stability.until > diagnosed_at + finding.overdue_in:
            return True
    return False


def has_pacemaker_finished(evidence: Sequence[NodeEvidence], ring: Ring) -> bool:
    """True if a diagnosis saw Pacemaker at work, and the monitor has since seen it idle."""
    queried = next((node for node in evidence if node.pacemaker is not None), None)
    state = ring.pacemaker
    if queried is None or queried.pacemaker is None or state is None or state.taken_at <= queried.pacemaker.taken_at:
        return False
    if state.in_transition or ring.operations or any(node.unclean for node in state.nodes):
        return False
    if queried.pacemaker.in_transition:
        return True
    planned = queried.scheduler_output.actions if queried.scheduler_output else ()
    if all(action.is_blocked for action in planned) or ring.cib is None or queried.scheduler_input is None:
        return False
    return ring.cib.version > queried.scheduler_input.version
