"""The diagnosis of nodes, reports, archives and pasted text, from what was read to the next step. Pure."""

from collections.abc import Sequence
from dataclasses import replace

from corotui.classes import dataclass
from corotui.cluster.finding import Finding
from corotui.cluster.subject import Role
from corotui.diagnosis.doctor.advise.diagnosed_ring import diagnosed_ring
from corotui.diagnosis.doctor.advise.failed_fixes import without_failed_fixes
from corotui.diagnosis.doctor.advise.next_step import guide
from corotui.diagnosis.doctor.advise.safe_steps import with_emergency_steps, without_fenced_starts, without_unsafe_steps
from corotui.diagnosis.doctor.assess.assessment import assess_findings, without_redacted_fixes
from corotui.diagnosis.doctor.assess.details import with_details
from corotui.diagnosis.doctor.assess.explanations import with_changes
from corotui.diagnosis.doctor.assess.grouping import group_by_cause
from corotui.diagnosis.doctor.assess.incidents import with_incidents
from corotui.diagnosis.doctor.assess.network_probe import with_probe
from corotui.diagnosis.doctor.case import Case, OwnRecords
from corotui.diagnosis.doctor.checks.data import leftover_moves
from corotui.diagnosis.doctor.checks.failing_stops import failing_stops
from corotui.diagnosis.doctor.checks.fencing_loops import fencing_loops
from corotui.diagnosis.doctor.checks.table import run_checks
from corotui.diagnosis.doctor.collect.context import DiagnosisContext, build_context
from corotui.diagnosis.doctor.guidance import Guidance, InputLimits
from corotui.diagnosis.incidents.model import Incident
from corotui.monitor.acknowledgement import acknowledged_resources, without_acknowledged, without_failures_of
from corotui.monitor.changes.outside import Nodelist, OutsideChanges, find_outside_changes, prevailing
from corotui.monitor.changes.unfinished import deferring_to_changes, with_change_findings, with_unfinished_findings
from corotui.monitor.model import Ring
from corotui.monitor.services.coverage import describe_tested_clients
from corotui.monitor.verdict.decide import cluster_verdict
lazy from corotui.diagnosis.doctor.saved import answer, checks, order
lazy from corotui.diagnosis.doctor.saved.case import SavedCase


@dataclass(frozen=True, slots=True)
class Assessment:
    """The result for a case."""

    findings: tuple[Finding, ...]
    """The most important first, each with its role and its cause. Empty if the cluster is healthy."""
    guidance: Guidance
    with_failed_fixes: tuple[Finding, ...] = ()
    """The same findings, before the fixes that have failed were withdrawn."""
    limits: InputLimits | None = None
    """Only for saved input."""
    ring: Ring | None = None
    """The state for the verdict. None for saved input, whose parts can be from different moments."""
    incidents: Sequence[Incident] = ()
    """Only for saved input: the failures in its logs. The first is the one that `why` explains."""


def diagnose(case: Case | SavedCase) -> Assessment:
    """Return the problems of a cluster, its state, and the next step. `assess/assessment.py` has the method.

    Raises FileError for saved input in which nothing can be checked.
    """
    if not isinstance(case, Case):
        # Saved input has checks of its own. No fix can be planned without nodes.
        checked = checks.check_input(case)
        linked = order.assessed(checked.findings)
        limits = answer.limits_of(case, checked, linked)
        return Assessment(linked, answer.first_step(linked, limits), limits=limits, incidents=checked.incidents)

    records = case.records or OwnRecords()
    context, outside = _as_defined_on_nodes(case)

    # Find the faults. The first linking drops the symptoms, so that only their causes are described.
    acknowledged = case.context.acknowledged
    ring = diagnosed_ring(case.context, records.unfinished)
    findings: Sequence[Finding] = without_failures_of(acknowledged_resources(ring, acknowledged), run_checks(context))
    findings = assess_findings(findings)
    findings = with_details(context, findings)

    # Report each fault once. Findings are merged only if they are equally fixable.
    findings = without_unsafe_steps(context, findings)
    findings = group_by_cause(findings)
    findings = _with_outside_changes(findings, outside, case)

    # Add what the records and the logs show, and link everything. These are about all nodes of the cluster
    # directory, so they use the case's own context.
    findings = _with_records(findings, records)
    if case.records is not None and not records.unfinished:  # the constraint of an unfinished move is not left over
        findings = (*findings, *leftover_moves(case.context))
    findings = with_changes(case.context, findings, case.changes)  # what people have changed on the nodes
    findings = (*fencing_loops(case.context, case.incidents, case.now), *findings)
    findings = (*failing_stops(case.context, case.incidents, case.changes), *findings)
    findings = with_incidents(findings, case.incidents, case.now, acknowledged.until_on_nodes(ring))
    findings = with_change_findings(findings, records.unfinished)  # corotui's own unfinished changes
    findings = assess_findings(findings)

    # Decide which steps are offered, and choose one.
    findings = with_emergency_steps(context, findings)
    findings = without_fenced_starts(findings)
    findings = deferring_to_changes(findings, records.unfinished)
    with_failed_fixes = tuple(map(without_redacted_fixes, findings))
    findings = _without_failed_fixes(with_failed_fixes, case)
    ring = replace(without_acknowledged(ring, acknowledged), ha=case.ha)
    verdict = cluster_verdict(ring, findings)
    guidance = guide(case.context, findings, verdict)
    if any(finding.role is Role.PROBLEM for finding in findings):
        clients = verdict.effect_beyond_outage if guidance.outage else verdict.effect
    else:
        clients = describe_tested_clients(ring)
    guidance = replace(guidance, clients=clients, is_left_in_maintenance=ring.is_left_in_maintenance)
    return Assessment(tuple(findings), guidance, with_failed_fixes, ring=ring)


def preliminary_findings(findings: Sequence[Finding], records: OwnRecords) -> tuple[Finding, ...]:
    """Return what is shown while the nodes or their logs are still being read. It has no next step."""
    findings = _with_records(findings, records)
    findings = with_unfinished_findings(findings, records.unfinished)
    return tuple(assess_findings(findings))


def _as_defined_on_nodes(case: Case) -> tuple[DiagnosisContext, OutsideChanges]:
    """If another tool has added or removed nodes, the checks see the cluster as the nodes define it."""
    context = case.context
    if case.baseline is None:
        return context, OutsideChanges()
    files = {node.name: node.conf for node in context.nodes if node.conf is not None}
    usable = {name: data for name, data in files.items() if not context.summaries[name].is_package_sample}
    on_nodes = prevailing(usable, context.ring.members)
    outside = find_outside_changes(Nodelist.of(on_nodes), case.baseline)
    if not outside:
        return context, outside
    retired = outside.retired(context.cluster.nodes)
    cluster = replace(context.cluster, nodes=tuple(node for node in context.cluster.nodes if node.name not in retired))
    nodes = [node for node in context.nodes if node.name not in retired]
    return build_context(cluster, nodes, on_nodes), outside


def _with_outside_changes(findings: Sequence[Finding], outside: OutsideChanges, case: Case) -> Sequence[Finding]:
    if not outside:
        return findings
    retired = outside.retired(case.context.cluster.nodes)
    return (outside.finding(), *(finding for finding in findings if not outside.explains(finding, retired)))


def _with_records(findings: Sequence[Finding], records: OwnRecords) -> Sequence[Finding]:
    return (*with_probe(findings, records.probed, records.probe_age), *records.warnings)


def _without_failed_fixes(findings: Sequence[Finding], case: Case) -> Sequence[Finding]:
    offset = max((node.clock_offset for node in case.context.nodes), default=0.0)
    return without_failed_fixes(findings, case.failed_fixes, case.changes, offset, case.now, case.unread_logs)
