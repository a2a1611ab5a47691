"""Runs the checks of archives, logs, status output and files. `diagnose.py` links what they find."""

from collections.abc import Collection, Sequence
from dataclasses import replace

from corotui.classes import dataclass
from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Finding, Remedy, Severity
from corotui.cluster.limits import joined
from corotui.diagnosis.doctor.saved.archive_findings import diagnose_archive
from corotui.diagnosis.doctor.saved.archives import ArchivedNode
from corotui.diagnosis.doctor.saved.case import SavedCase
from corotui.diagnosis.doctor.saved.cib import SavedCib, cib_findings
from corotui.diagnosis.doctor.saved.conclusions import combine, logged_errors
from corotui.diagnosis.doctor.saved.ended_problems import split_ended
from corotui.diagnosis.doctor.saved.incidents import incident_results
from corotui.diagnosis.doctor.saved.missing_input import collection_step, unread_outputs
from corotui.diagnosis.doctor.saved.results import PartResults
from corotui.diagnosis.doctor.saved.status.comparison import agrees
from corotui.diagnosis.doctor.saved.subjects import about_entry
from corotui.diagnosis.doctor.saved.text_parts import check_parts
from corotui.diagnosis.incidents.model import Incident
from corotui.errors import CorotuiError, FileError
from corotui.logs.errors.summary import LogSummary, summarize_log
from corotui.logs.messages.explain import find_message
from corotui.monitor.pacemaker_checks.codes import STANDBY_UNFIT
from corotui.monitor.pacemaker_checks.nodes import remembered_node
from corotui.stack.pacemaker.surplus_nodes import surplus_members


@dataclass(frozen=True, slots=True)
class CheckedInput:
    """What the checks have found, and which parts of the input they have used."""

    findings: Sequence[Finding]
    parts: PartResults
    summary: LogSummary
    used: Collection[str] = ()
    """The names of the files that have contributed."""
    is_only_cib: bool = False
    states_cause: bool = False
    """True if a message or a file says why something has failed."""
    lacks_logs: bool = False
    incidents: Sequence[Incident] = ()
    """The failures in the logs. The first is the one that `why` explains."""


def check_input(case: SavedCase) -> CheckedInput:
    """Return the findings, not yet linked. Raises FileError if nothing in the input can be checked."""
    material = case.material
    nodes = case.nodes
    summary = material.summarize()
    surplus = _surplus_in_archives(nodes)
    own = [part for part in material.parts if not (nodes and part.source.endswith("/corosync.conf"))]
    parts = check_parts(own, nodes, surplus)
    archived, covered = _from_archives(nodes, parts)
    errors = logged_errors(material, summary, parts.failed, covered)
    used = set(material.logs)
    used.update(part.source for part in material.parts if part not in parts.skipped)
    used.update(error.line.source for error in errors)
    if not (used or nodes or summary.messages or parts.conf):
        if case.cib is None:
            raise case.cib_error or _nothing_found(case, parts)
        return CheckedInput(cib_findings(case.cib, surplus), parts, summary, is_only_cib=True)
    if case.cib is not None:
        from_cib = cib_findings(case.cib, surplus)
        parts.pacemaker = _merged(parts.pacemaker, from_cib, is_same_state=shows_same_state(parts, case.cib))
    incidents, missing = incident_results(case.events, material.errors, case.paths, surplus)
    notes = []
    if nodes:
        notes += [*archived, *missing]
        notes += [remembered_node(name, asked) for name, asked in surplus.items()]
    if case.cib_error is not None:
        notes.append(_unread_cib(case.cib_error))
    found = combine(errors, summary, parts, incidents, notes)
    checked = CheckedInput(found.findings, parts, summary, used, incidents=incidents.incidents)
    return replace(checked, states_cause=found.states_cause, lacks_logs=bool(missing))


def shows_same_state(parts: PartResults, cib: SavedCib | None) -> bool:
    """True if the CIB has recorded the same state as each status."""
    recorded = cib.recorded if cib else None
    return recorded is not None and all(agrees(status.state, recorded) for status in parts.statuses)


def _unread_cib(error: CorotuiError) -> Finding:
    remedies = (Remedy("check Pacemaker too", manual=error.next_step),) if error.next_step else ()
    what = "The CIB could not be evaluated, so the configuration of the resources was not checked."
    return Finding(
        Severity.WARNING, "pacemaker-unknown", what, why=error.what, remedies=remedies, is_dormant=True, basis=SEEN
    )


def _surplus_in_archives(nodes: Sequence[ArchivedNode]) -> dict[str, str]:
    """Return the surplus nodes in the output of crm_mon, each with the node whose output lists it."""
    confs = [node.conf for node in nodes if node.conf is not None]
    found: dict[str, str] = {}
    for node in nodes:
        if node.status is None:
            continue
        for name in surplus_members(node.status.state, confs):
            found.setdefault(name, node.name)
    return found


def _merged(from_status: Sequence[Finding], from_cib: Sequence[Finding], *, is_same_state: bool) -> list[Finding]:
    """Return the findings of both. For the same state, the CIB's reasons stand for the effects that a status shows."""
    if not is_same_state:
        return [*from_status, *from_cib]
    about_resources = any(finding.code.startswith(("resource-", "ticket-")) for finding in from_cib)

    def is_explained(finding: Finding) -> bool:
        reasons = [other for other in from_cib if other.severity.rank <= finding.severity.rank]
        if not finding.code.startswith("resource-") or finding.code == STANDBY_UNFIT:
            return any(other.code == finding.code for other in reasons)
        return bool(reasons) or finding.severity is Severity.INFO or (about_resources and not finding.certain)

    return [*from_cib, *(finding for finding in from_status if not is_explained(finding))]


def _from_archives(nodes: Sequence[ArchivedNode], parts: PartResults) -> tuple[list[Finding], set[str]]:
    """Add the state in support archives to `parts`. Return the other findings, and the messages that they cover."""
    covered = {logged.explanation.message.key for node in nodes for logged in summarize_log(node.log).problems}
    current, ended = split_ended(nodes)
    findings = diagnose_archive(current)
    parts.corosync += [finding for finding in findings if finding.severity is Severity.ERROR]
    return [_as_note(finding) for finding in (*findings, *ended) if finding.severity is not Severity.ERROR], covered


def _as_note(finding: Finding) -> Finding:
    """Of the messages in the log of an archive, only one that keeps corosync from working can be a cause."""
    entry = find_message(finding.code)
    if entry is None or finding.certain:
        return finding
    if {"start", "ring"}.intersection(entry.prevents):
        return about_entry(finding, entry, finding.node or "")
    return replace(finding, is_dormant=True)


def _nothing_found(case: SavedCase, parts: PartResults) -> FileError:
    material = case.material
    reasons = "".join(f"{gap.detail}. " for gap in (*material.gaps, *case.events.gaps)[:3])
    reasons = next((f"Skipped: {text}. " for text in parts.skipped.values()), reasons)
    advice = " ".join((*unread_outputs(material), f"Next step: {collection_step(material)}"))
    what = f"no log, status output, CIB or corosync.conf was found. {reasons}{advice}"
    return FileError(joined(case.paths, most=5), what)
