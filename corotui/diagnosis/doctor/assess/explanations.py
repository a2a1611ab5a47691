"""Adds the results of three general methods to findings: the last error, what differs, and what changed. Pure.

None of the methods needs to know the cause. They apply to any finding whose subject is known.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace

from corotui.cluster.finding import CHANGED, COMPARED, SECOND_INSTANCES, Evidence, Finding, Remedy, Severity
from corotui.cluster.finding_codes import part_of
from corotui.cluster.phrasing import excerpt, format_age, format_clock, format_list
from corotui.cluster.subject import Part
from corotui.diagnosis.doctor.assess.differences import (
    ProfileDifference,
    difference_text,
    find_differences,
    is_expected,
    missing_requirements,
)
from corotui.diagnosis.doctor.assess.named_objects import is_retry, with_correction, with_named_objects
from corotui.diagnosis.doctor.checks.pacemaker_daemons import known_reason
from corotui.diagnosis.doctor.collect.context import DiagnosisContext, pacemaker_view
from corotui.diagnosis.doctor.collect.failed_objects import STOPPED_DAEMONS, FindingSubject, subject_of
from corotui.diagnosis.incidents.model import LoggedChange
from corotui.diagnosis.incidents.suspects import ObservedSymptom, changes_before
from corotui.diagnosis.incidents.text.changes import dated_change_text, group_text, simultaneous
from corotui.logs.errors.quotes import Gravity
from corotui.logs.messages.scope import is_pacemaker_program
from corotui.logs.references import references
from corotui.monitor.pacemaker_checks.codes import MISPLACED, READ_ONLY, STANDBY_UNFIT, WRITES_BLOCKED
from corotui.monitor.services.checks import CHECK_FAILED
from corotui.monitor.services.probes import PROBE_FAILED
from corotui.stack.pacemaker.agents import traits_of

_MAX_QUOTE = 200
_MAX_LINES = 3
_LINK_TIMEOUT = 30.0  # seconds after which corosync has noticed a change of the network
_REACTION = 60.0  # seconds from a change of the CIB until the start that it causes has failed
_UNKNOWN_ONSET = 3600.0  # seconds in which a change may have caused a problem whose beginning is not known
_NOT_FROM_CIB = (*SECOND_INSTANCES, STANDBY_UNFIT, WRITES_BLOCKED, READ_ONLY, PROBE_FAILED, CHECK_FAILED)


def subjects(context: DiagnosisContext, findings: Sequence[Finding]) -> list[FindingSubject | None]:
    """Return the subject of each finding."""
    view = pacemaker_view(context)
    return [subject_of(context, view, finding) for finding in findings]


def with_errors_and_differences(context: DiagnosisContext, findings: Sequence[Finding]) -> list[Finding]:
    """Return the findings with the last errors of their daemons, and with what differs on their nodes."""
    found = subjects(context, findings)
    explained = []
    for finding, subject in zip(findings, found, strict=True):
        if subject is None:
            explained.append(finding)
        else:
            others = [other for other in found if other and other is not subject]
            quoted = _with_suppliers(_with_last_error(finding, subject), subject)
            examined = with_named_objects(context, quoted, subject)
            explained.append(_with_differences(context, examined, subject, others))
    return explained


def _with_last_error(finding: Finding, subject: FindingSubject) -> Finding:
    """Quote the last error of a stopped daemon."""
    if finding.code not in STOPPED_DAEMONS or not subject.errors:
        return finding
    node = subject.nodes[0]
    first = subject.errors[0]
    quote = excerpt(first.text.rstrip(". "), _MAX_QUOTE)
    if any(excerpt(error.text, 60).rstrip("…. ") in finding.what for error in subject.errors):
        return finding
    logged = [error.line for error in subject.errors if error.line and is_pacemaker_program(error.line.program)]
    if known := known_reason([line.text for line in logged]):  # it outranks an unknown error, however severe
        remedy = Remedy(f"repair Pacemaker on {node}", manual=known.advice)
        what = f"{finding.what} Pacemaker has failed there: {known.text}."
        return replace(finding, what=what, remedies=(remedy, *finding.remedies))
    program = first.line.program if first.line else first.source
    lines = [Evidence(error.text, node, error.source) for error in subject.errors[1:_MAX_LINES]]
    others = [item for item in finding.evidence if not any(error.text in item.text for error in subject.errors)]
    manual = "Read the context with `journalctl` on the node."
    return replace(
        finding,
        what=f'{finding.what} The last error, from {program}, was "{quote}".',
        evidence=(*lines, *others),
        remedies=(Remedy("correct the cause of that error", manual=manual), *finding.remedies),
    )


def _with_suppliers(finding: Finding, subject: FindingSubject) -> Finding:
    if not subject.suppliers:
        return finding
    supplier = subject.suppliers[0]
    thing = "an address" if traits_of(supplier.agent).is_address else "a directory"
    state = f"runs on {format_list(supplier.nodes, most=3)}" if supplier.nodes else "is stopped"
    finding = replace(finding, what=f"{finding.what} The error names {thing} of {supplier.name}, which {state}.")
    name = subject.names[0]
    manual = f"Add a colocation of {name} with {supplier.name}, and an order that starts {supplier.name} first."
    if not supplier.nodes:
        manual = f"Get {supplier.name} running. {manual}"
    return with_correction(finding, subject, Remedy(f"run {name} with {supplier.name}", manual=manual))


def _with_differences(
    context: DiagnosisContext, finding: Finding, subject: FindingSubject, others: Sequence[FindingSubject]
) -> Finding:
    """Add the differences. One that is about the subject is in the headline, unless an error has given the reason."""
    node = context.node(subject.nodes[0]) if subject.can_be_compared else None
    if node is None:
        return finding
    unhealthy = {name for other in others if other.daemon == subject.daemon != "" for name in other.nodes}
    unhealthy.update(subject.nodes, subject.unfit_nodes)
    peers = [peer for peer in context.nodes if peer.name not in unhealthy and peer.profile]
    differences = [item for item in find_differences(node, peers) if not is_expected(item, subject.moving_paths)]
    missing = missing_requirements(node, subject.config, subject.required_unit)
    related = [item for item in differences if item.concerns(subject.compared_names) and not _is_boot_setting(item)]
    if subject.was_running:  # it has started with its files; only its agent is read again
        related = [item for item in related if item.kind != "content" or item.path == subject.config.agent_file]
    # With one peer, nothing shows which differences are normal.
    foreign = {name for other in others if other.config.agent for name in other.compared_names}
    unrelated = [item for item in differences if item not in related and not item.concerns(foreign) and peers[1:]]
    found = (*missing, *related, *(item for item in unrelated if _may_matter(item, subject)))
    texts = [difference_text(item, node.name, [peer.name for peer in peers]) for item in found]
    if missing or related:
        sentence = f"{re.sub('^the ', 'The ', texts.pop(0))}."
        finding = _with_difference_step(finding, subject, found[0], sentence)
        if missing or not any(error.gravity >= Gravity.ERROR for error in subject.errors):
            finding = replace(finding, what=f"{finding.what} {sentence}", ruled_out=())
        else:
            finding = replace(finding, why=f"{sentence} {finding.why}".strip())
    evidence = (Evidence(text, source=COMPARED) for text in texts[:_MAX_LINES])
    return replace(finding, evidence=(*finding.evidence, *evidence))


def _with_difference_step(
    finding: Finding, subject: FindingSubject, difference: ProfileDifference, sentence: str
) -> Finding:
    """Put a difference into the steps before a cleanup. One between the nodes may be harmless, so the others remain."""
    if difference.is_missing:
        nodes = format_list(sorted(subject.nodes), most=4)
        verb = "Create" if difference.kind == "user" else "Install"
        manual = f"{verb} the {difference.kind} {difference.name} on {nodes}, or correct the setting that names it."
        return with_correction(finding, subject, Remedy(f"provide {difference.name}", manual=manual))
    step = f"{sentence} Unless that is intended, make {subject.nodes[0]} match."
    remedies = list(finding.remedies)
    for number, remedy in enumerate(remedies):
        if is_retry(remedy, subject):
            remedies[number] = replace(remedy, manual=f"{step} {remedy.manual}")
    return replace(finding, remedies=tuple(remedies))


def _is_boot_setting(difference: ProfileDifference) -> bool:
    return difference.kind == "unit" and {difference.own, difference.others} <= {"enabled", "disabled"}


def _may_matter(difference: ProfileDifference, subject: FindingSubject) -> bool:
    if subject.is_network:
        return difference.is_network or difference.kind == "package"
    # A node on which a resource has failed lacks the routes that come with the resource.
    return difference.kind not in ("route", "votes", "unit")


def with_changes(
    context: DiagnosisContext, findings: Sequence[Finding], changes: Sequence[LoggedChange]
) -> list[Finding]:
    """Return the findings with the changes that name their subjects. The first error also lists the other changes."""
    now = max((node.now for node in context.nodes if node.reachable), default=0.0)
    explained = []
    lists_all = True
    for finding, subject in zip(findings, subjects(context, findings), strict=True):
        listed = () if subject is None else changes_before(changes, _symptom(finding, subject, now))
        causes = [change for change in listed if change.is_cause]
        others = [change for change in listed if not change.is_cause and lists_all][-_MAX_LINES:]
        if finding.severity is not Severity.ERROR:
            others = []
        lists_all = lists_all and not others
        evidence = (*finding.evidence, *(Evidence(dated_change_text(change), source=CHANGED) for change in others))
        why = " ".join(_reasons(finding, causes, now))
        preceded_by = tuple(map(dated_change_text, causes))
        explained.append(replace(finding, why=why, evidence=evidence, preceded_by=preceded_by))
    return explained


def _symptom(finding: Finding, subject: FindingSubject, now: float) -> ObservedSymptom:
    errors = [error.text for error in subject.errors[:_MAX_LINES]]
    symptom = ObservedSymptom(now + 1, subject.nodes, subject.names, errors, is_running=subject.was_running)
    symptom = replace(symptom, depends_on_files=subject.depends_on_files)
    if subject.daemon and not errors and (paths := _logged_paths(finding)):
        symptom = replace(symptom, errors=paths, depends_on_files=False)  # its other files are not in question
    if finding.code == "node-standby":
        symptom = replace(symptom, names=("standby", "crm_standby"), depends_on_files=False)
    if finding.code in _NOT_FROM_CIB or part_of(finding.code) is Part.NAMES:
        symptom = replace(symptom, configuration_period=0.0)  # Pacemaker has no part in these
    elif subject.runs_elsewhere:
        symptom = replace(symptom, configuration_period=_REACTION)
    if subject.at is None:
        # A start in the wrong place is the effect of a change, not a sign that it was harmless.
        is_placement = finding.code in (*SECOND_INSTANCES, MISPLACED)
        return replace(symptom, period=_UNKNOWN_ONSET, is_refuted_by_start=not is_placement)
    symptom = replace(symptom, at=subject.at + 1)
    if subject.was_running:
        is_address = traits_of(subject.config.agent).is_address
        return replace(symptom, period=subject.config.detection_seconds + 1, uses_network=is_address)
    return (
        symptom if subject.daemon or subject.config.agent else replace(symptom, period=_LINK_TIMEOUT, uses_network=True)
    )


def _logged_paths(finding: Finding) -> list[str]:
    """Return the files and directories in the log lines that a finding quotes."""
    quoted = references(item.text for item in finding.evidence if item.source == "journal")
    return sorted(name for name in quoted if name.startswith("/"))


def _reasons(finding: Finding, causes: Sequence[LoggedChange], now: float) -> Iterator[str]:
    for group in simultaneous(causes):
        when = f"{format_clock(group[0].at)} ({format_age(max(0.0, now - group[0].at))} ago)"
        yield f"At {when}, {group_text(group)}."
    if finding.why:
        yield finding.why
