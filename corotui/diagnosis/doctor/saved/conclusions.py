"""Combines what logs, status output and files show. `doctor` and `explain` share it. No I/O.

`subjects.py` says what each finding breaks, and `error_selection.py` which errors fit a failure in time.
`order.py` then links and orders the findings, with the method for live nodes.
"""

from collections.abc import Collection, Sequence
from dataclasses import replace

from corotui.classes import dataclass
from corotui.cluster.basis import REPORTED, inferred
from corotui.cluster.finding import PROBLEMS_ENDED, Evidence, Finding, Remedy, Severity
from corotui.cluster.subject import Part, Role, Subject
from corotui.diagnosis.doctor.saved.error_findings import LOGGED_ERROR, STILL_APPLIES, entry_remedies
from corotui.diagnosis.doctor.saved.error_selection import PART_OF_LOSS, ErrorSelection
from corotui.diagnosis.doctor.saved.results import LOSS_LEAD, IncidentResults, LoggedFailure, PartResults
from corotui.diagnosis.doctor.saved.subjects import about_entry
from corotui.logs.errors.error_lines import ErrorLine
from corotui.logs.errors.related_errors import (
    LoggedError,
    best_first,
    read_errors,
    related_errors,
    time_of_line,
    with_cause_before_effect,
)
from corotui.logs.errors.summary import LogSummary
from corotui.logs.files.material import Material
from corotui.logs.formats import split_message
from corotui.logs.messages.explain import explain
from corotui.patterns import regex

_PART_OF_STOP = (
    *("quorum-lost", "pacemaker-quorum-lost", "pve-no-quorum", "fencing-needs-quorum", "link-down", "no-active-links"),
    *("peer-lost", "dc-lost", "pacemaker-absent"),
)
"""The messages that a clean stop of nodes causes too."""
_OTHER_PROGRAM = regex(r"\bcorosync-\w|\bExec\w+=(?!\S*/corosync\s)")
_NODE_LOST = "member-lost"
_SHORT_TOKEN = "conf-token-short"  # noqa: S105 - totem's token, not a secret
_READ_LAST_ERROR = "Run `journalctl -u corosync` on the node. The last error before the exit gives the reason."


@dataclass(frozen=True, slots=True)
class Conclusions:
    """The findings, each with what it is about and what it breaks."""

    findings: tuple[Finding, ...]
    states_cause: bool


def logged_errors(
    material: Material, summary: LogSummary, failed: Collection[str], covered: Collection[str] = ()
) -> list[LoggedError]:
    """Return the errors, the best first. `covered` has the keys of messages that have other findings."""
    problems = {logged.explanation.message.key: logged for logged in summary.problems}
    errors = read_errors(material.errors.lines())
    collected = {error.message.entry.key for error in errors if error.message.entry}
    for key, logged in problems.items():
        if key not in collected:  # it has no word of an error
            is_excerpt = material.errors.is_excerpt
            count = 1 if is_excerpt else logged.count  # the count of a mail includes the sentences that cite it
            line = ErrorLine(summary.line_count, "", logged.line, is_excerpt, count)
            errors += [error for error in read_errors([line]) if error.message.entry]
    remaining = []
    for error in related_errors(errors, failed):
        entry = error.message.entry
        if entry is None:
            remaining.append(error)
        elif entry.key in problems and entry.key not in covered:
            remaining.append(error.as_ended() if problems[entry.key].end_line else error)
    return with_cause_before_effect(best_first(remaining))


def combine(
    errors: Sequence[LoggedError],
    summary: LogSummary,
    parts: PartResults,
    incidents: IncidentResults,
    notes: Sequence[Finding] = (),
) -> Conclusions:
    """Return the findings, not yet linked. `notes` are further findings that do not show a failure."""
    sequences = _from_sequences(summary, incidents)
    if any(failure.finding.code == _NODE_LOST for failure in sequences):
        errors = [error for error in errors if not error.message.entry or error.message.entry.key not in PART_OF_LOSS]
    failures = [*incidents.failures, *sequences]
    state = [finding for finding in parts.findings if finding not in parts.conf or finding.severity is Severity.ERROR]
    shown = [*state, *incidents.others, *(failure.finding for failure in failures)]
    has_symptom = any(finding.severity is not Severity.INFO for finding in shown)
    selection = ErrorSelection(errors, parts, failures, incidents.recoveries, has_symptom=has_symptom)
    symptoms = [] if has_symptom else [error for error in errors if _is_notable(error, incidents)]
    logged = selection.reasons(symptoms)
    is_convincing = any(error.is_convincing for error in errors)
    if symptoms and not is_convincing:
        logged += selection.quoted(symptoms)
    if incidents.is_long:
        logged = _with_old_errors_folded(logged)
    exit_codes = [] if is_convincing else _exit_codes(summary)
    present = [_explaining_crashes(finding, failures) for finding in (*exit_codes, *parts.findings)]
    present = [_explaining_late_tokens(finding, failures) for finding in present]
    past = [_as_own_subject(failure, is_first=failure is failures[0]) for failure in failures]
    findings = (*logged, *present, *past, *incidents.others, *notes)
    has_conf_error = any(finding.severity is Severity.ERROR for finding in parts.conf)
    is_explained = bool(failures) and failures[0].is_explained
    if failures and failures[0].is_late_token:
        is_explained = is_explained or any(finding.code == _SHORT_TOKEN for finding in parts.conf)
    is_stated = parts.has_exit_reason or has_conf_error or is_explained or selection.has_cause or len(exit_codes) == 1
    return Conclusions(findings, is_stated)


def _with_old_errors_folded(logged: Sequence[Finding]) -> list[Finding]:
    """In a long log, the errors that have ended or explain none of the listed incidents share one finding."""
    old = [item for item in logged if item.code == PROBLEMS_ENDED or (item.is_dormant and not item.breaks)]
    if len(old) < 2:
        return list(logged)
    what = f"The logs have {len(old)} more errors, which have ended or explain none of these incidents."
    evidence = tuple(Evidence(finding.what, source="logs") for finding in old)
    note = Finding(Severity.INFO, LOGGED_ERROR, what, evidence=evidence, basis=REPORTED)
    return [*(finding for finding in logged if finding not in old), note]


def _as_own_subject(failure: LoggedFailure, *, is_first: bool) -> Finding:
    """A conclusion from the order of lines is a problem only if there is no incident, which would tell more."""
    role = Role.PROBLEM if is_first else None
    return replace(failure.finding, about=(failure.subject,), role=role)


def _explaining_crashes(finding: Finding, failures: Sequence[LoggedFailure]) -> Finding:
    """A finding without a time explains why a daemon has ended, but not what else has happened in the past."""
    crashes = [failure for failure in failures if failure.finding.about[0].part in (Part.COROSYNC, Part.PACEMAKER)]
    subjects = [failure.subject for failure in crashes if finding.about and failure.follows(finding, None)]
    return replace(finding, breaks=(*finding.breaks, *subjects))


def _explaining_late_tokens(finding: Finding, failures: Sequence[LoggedFailure]) -> Finding:
    """A short timeout is only a risk, until the logs show that the token has missed it."""
    subjects = tuple(failure.subject for failure in failures if failure.is_late_token)
    if finding.code != _SHORT_TOKEN or not subjects:
        return finding
    manual = "Set `token` in the totem section to at least 3000, and roll the file out with `corotui apply`."
    return replace(finding, breaks=subjects, remedies=(Remedy("raise the token timeout", manual=manual),))


def _is_notable(error: LoggedError, incidents: IncidentResults) -> bool:
    """True for a line that gives no reason, but shows that something is wrong."""
    entry = error.message.entry
    if error.gives_reason:
        return False
    if error.message.is_failure:
        return True
    if entry is None:
        return error.line.is_picked
    is_accounted_for = entry.key in _PART_OF_STOP and (incidents.has_any or not error.line.is_picked)
    if is_accounted_for or error.has_ended:
        return False
    return entry.severity == "error" or not entry.role or (error.line.is_picked and not incidents.has_any)


def _exit_codes(summary: LogSummary) -> list[Finding]:
    """Return the meaning of corosync's exit code, which is the best answer if no line gives a reason."""
    findings = []
    for logged in summary.problems:
        is_of_corosync = not logged.end_line and not _OTHER_PROGRAM.search(logged.line)
        for found in explain(logged.explanation.sentence) if is_of_corosync else ():
            entry = found.message
            if entry.key.startswith("exit ") and logged.explanation.message.key == "process-exited":
                what = f"corosync ended with the exit code {entry.key.split()[1]}. {entry.means}"
                finding = Finding(
                    Severity.WARNING,
                    "unit-down",
                    what,
                    remedies=entry_remedies(entry),
                    basis=inferred(_READ_LAST_ERROR),
                )
                findings.append(about_entry(finding, entry, split_message(logged.line).host))
    return findings


def _from_sequences(summary: LogSummary, incidents: IncidentResults) -> list[LoggedFailure]:
    """Return the conclusions from the order of lines that no incident covers."""
    failures = []
    for logged in summary.problems:
        entry = logged.explanation.message
        is_covered = logged.end_line or (entry.is_incident and incidents.has_any)
        if entry.key.startswith(("log ", "ring ")) and not is_covered:
            finding = Finding(
                Severity.WARNING,
                entry.key.partition(" ")[2],
                logged.explanation.sentence,
                basis=inferred(STILL_APPLIES),
            )
            finding = replace(finding, why=entry.means, remedies=entry_remedies(entry), about=(Subject(Part.LINK),))
            at = time_of_line(logged.line)
            failures.append(LoggedFailure(finding, None if at is None else (at - LOSS_LEAD, at)))
    return failures
