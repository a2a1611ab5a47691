"""Give one answer from logs, status output and files, with the cause first. `doctor` and `explain` share it. No I/O."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import field, replace
from typing import TYPE_CHECKING

from corotui.classes import dataclass
from corotui.cluster.finding import Finding, Severity
from corotui.diagnosis.doctor.error_findings import entry_remedies, error_finding
from corotui.stack.logs.error_lines import MAX_EXCERPT, ErrorLine
from corotui.stack.logs.error_ranking import (
    LoggedError,
    best_first,
    read_errors,
    related_errors,
    with_fault_before_abort,
)
from corotui.stack.logs.error_rating import Author
from corotui.stack.logs.last_errors import Gravity
from corotui.stack.logs.material import Material
from corotui.stack.logs.parts import TextPart
from corotui.stack.logs.summary import LogSummary
from corotui.stack.messages import explain
from corotui.stack.messages.dictionary import ExplainedMessage

if TYPE_CHECKING:  # `explain` needs it only for a status
    from corotui.diagnosis.doctor.saved_status import SavedStatus

_MAX_KNOWN = 3
_MAX_DISTANCE = 3.0  # between the scores of the best error and of one that is quoted with it
_PART_OF_STOP = (
    *("quorum-lost", "pacemaker-quorum-lost", "pve-no-quorum", "fencing-needs-quorum", "link-down", "no-active-links"),
    *("peer-lost", "dc-lost", "pacemaker-absent"),
)
"""The messages that a clean stop of nodes causes too."""
_PART_OF_LOSS = ("token-late", "processor-failed", "link-down", "no-active-links", "leave-unheard")
_NODE_LOST = "member-lost"
_CLOCK_SLACK = 2.0  # seconds
_EFFECT_CODES = ("resource-stopped", "resource-not-promoted", "resource-failed", "node-offline", "majority-lost")


@dataclass(slots=True)
class PartResults:
    """What the status output and the configuration files show."""

    conf: list[Finding] = field(default_factory=list)
    corosync: list[Finding] = field(default_factory=list)
    pacemaker: list[Finding] = field(default_factory=list)
    units: list[Finding] = field(default_factory=list)
    entries: list[ExplainedMessage] = field(default_factory=list)
    """The conclusions from status output as entries of the message dictionary."""
    failed: set[str] = field(default_factory=set)
    """The names of the resources that have failed, and of their agents."""
    skipped: dict[TextPart, str] = field(default_factory=dict)
    """A description of each part that cannot be checked."""
    statuses: Sequence[SavedStatus] = ()
    """The statuses of Pacemaker that no later one replaces."""
    doubts: tuple[str, ...] = ()
    """Sentences about why they do not prove that the cluster is healthy."""
    has_unread_status: bool = False
    shows_quorum: bool = False
    """True if corosync's tools show whether the cluster has quorum."""
    has_exit_reason: bool = False

    @property
    def findings(self) -> list[Finding]:
        return [*self.conf, *self.corosync, *self.pacemaker, *self.units]


@dataclass(frozen=True, slots=True)
class IncidentResults:
    """The findings for the incidents in the logs, the most severe first."""

    findings: Sequence[Finding] = ()
    is_explained: bool = False
    """True if the first one is the loss of a node, and the logs show what began it."""
    has_any: bool = False
    """True if there is any incident, even a planned one. It accounts for the messages about lost nodes and links."""
    unexplained: tuple[float, float] | None = None
    """The beginning and the end of the first one if its cause is unknown, as in `LoggedError.at`."""


@dataclass(frozen=True, slots=True)
class Conclusions:
    """The answer."""

    findings: tuple[Finding, ...]
    shows_cause: bool


def logged_errors(
    material: Material, summary: LogSummary, failed: Collection[str], covered: Collection[str] = ()
) -> list[LoggedError]:
    """Return the errors, the best first. `covered` has the keys of messages that have other findings."""
    problems = {logged.explanation.message.key: logged for logged in summary.problems}
    errors = read_errors(material.errors.lines())
    collected = {error.message.entry.key for error in errors if error.message.entry}
    for key, logged in problems.items():
        if key not in collected:  # it has no word of an error
            line = ErrorLine(summary.line_count, "", logged.line, material.errors.is_excerpt, logged.count)
            errors += [error for error in read_errors([line]) if error.message.entry]
    remaining = []
    for error in related_errors(errors, failed):
        entry = error.message.entry
        if entry is None:
            remaining.append(error)
        elif entry.key in problems and entry.key not in covered:
            remaining.append(error.as_ended() if problems[entry.key].end_line else error)
    return with_fault_before_abort(best_first(remaining))


def conclude(
    errors: Sequence[LoggedError], summary: LogSummary, parts: PartResults, incidents: IncidentResults
) -> Conclusions:
    """Return the findings in the order in which they are likely to be the cause."""
    sequences = _from_sequences(summary, incidents)
    if any(finding.code == _NODE_LOST for finding in sequences):
        errors = [error for error in errors if not error.message.entry or error.message.entry.key not in _PART_OF_LOSS]
    reasons = [error for error in errors if error.gives_reason]
    best = reasons[0] if reasons else None
    is_convincing = best is not None and best.is_convincing
    may_be_cause = best is not None and is_convincing and not _follows_beginning(best, incidents)
    state = [*parts.corosync, *parts.pacemaker, *parts.units]
    lacks_quorum = any(finding.code == "majority-lost" for finding in state)
    conf_errors = [
        finding
        for finding in parts.conf
        if finding.severity is Severity.ERROR or (lacks_quorum and finding.code == "conf-two-node-missing")
    ]
    is_excerpt = summary.line_count <= MAX_EXCERPT
    quoted = _quoted(reasons)
    ordered: list[Finding] = []
    if incidents.is_explained and (is_excerpt or not _has_error(state)) and not (parts.failed and is_convincing):
        ordered += incidents.findings[:1]
    if best is not None and may_be_cause and _comes_first(best, parts, incidents):
        ordered += quoted[:1]
    ordered += conf_errors
    ordered += [finding for finding in state if finding.severity is not Severity.INFO]
    ordered += (*incidents.findings, *sequences)
    is_unexplained = all(finding.severity is Severity.INFO for finding in ordered)
    if best is not None and (is_convincing or best.message.entry or (best.line.is_picked and is_unexplained)):
        ordered += quoted
    elif best is not None and (best.line.is_picked or is_unexplained):
        ordered += [replace(quoted[0], severity=Severity.INFO, remedies=()), *quoted[1:]]
    if not is_convincing:
        ordered += _exit_codes(summary)
    if is_unexplained and not is_convincing:
        ordered += _quoted([error for error in errors if not error.gives_reason and _is_notable(error, incidents)])
    findings = _with_urgent_causes([*ordered, *parts.conf, *state])
    is_stated = parts.has_exit_reason or bool(conf_errors) or incidents.is_explained or may_be_cause
    is_setting = bool(parts.pacemaker) and findings[0] in parts.pacemaker and findings[0].code not in _EFFECT_CODES
    return Conclusions(findings, is_stated or is_setting)


def _has_error(findings: Iterable[Finding]) -> bool:
    return any(finding.severity is Severity.ERROR for finding in findings)


def _follows_beginning(error: LoggedError, incidents: IncidentResults) -> bool:
    """True for an error during an unexplained incident, unless a failure of its own follows it."""
    if incidents.unexplained is None or error.at is None or error.resource:
        return False
    began, ended = incidents.unexplained
    return began + _CLOCK_SLACK < error.at <= ended + _CLOCK_SLACK


def _comes_first(error: LoggedError, parts: PartResults, incidents: IncidentResults) -> bool:
    """False if the status or an incident is a better answer than an error that may be about something else."""
    if error.message.author is Author.UNNAMED and not error.line.is_picked:
        return False
    if parts.has_exit_reason:
        return error.is_linked and error.message.gravity >= Gravity.ERROR
    if error.line.is_picked or error.message.entry is not None:
        return True
    if incidents.findings and error.failure is None and not error.is_linked:
        return False
    return bool(error.is_linked and parts.failed) or not _has_error([*parts.corosync, *parts.pacemaker])


def _is_notable(error: LoggedError, incidents: IncidentResults) -> bool:
    """True for a line that gives no reason, but shows that something is wrong."""
    entry = error.message.entry
    if error.message.is_failure:
        return True
    if entry is None:
        return error.line.is_picked
    is_accounted_for = entry.key in _PART_OF_STOP and (incidents.has_any or not error.line.is_picked)
    return not is_accounted_for and not error.has_ended and (entry.severity == "error" or not entry.role)


def _quoted(errors: Sequence[LoggedError]) -> list[Finding]:
    """Return a finding for the best error, and for the best of those that the dictionary explains."""
    if not errors:
        return []
    best, *others = errors
    known = [error for error in others if error.message.entry and error.gives_reason][:_MAX_KNOWN]
    further = []
    for error in others:
        is_repetition = error.message.text in best.message.text or best.message.text in error.message.text
        if error.is_near(best) and error.score >= best.score - _MAX_DISTANCE and not (is_repetition or error in known):
            further.append(error)
    separate = [error for error in others if not error.is_near(best) and error.is_convincing]
    return [error_finding(best, further), *map(error_finding, (*separate[:1], *known))]


def _exit_codes(summary: LogSummary) -> list[Finding]:
    """Return the meaning of corosync's exit code, which is the best answer if no line gives a reason."""
    findings = []
    for logged in summary.problems:
        for found in () if logged.end_line else explain(logged.explanation.sentence):
            entry = found.message
            if entry.key.startswith("exit ") and logged.explanation.message.key == "process-exited":
                what = f"corosync ended with the exit code {entry.key.split()[1]}. {entry.means}"
                findings.append(
                    Finding(Severity.WARNING, "unit-down", what, remedies=entry_remedies(entry), certain=False)
                )
    return findings


def _from_sequences(summary: LogSummary, incidents: IncidentResults) -> list[Finding]:
    """Return the conclusions from the order of lines that no incident covers."""
    findings = []
    for logged in summary.problems:
        entry = logged.explanation.message
        is_covered = logged.end_line or (entry.is_incident and incidents.has_any)
        if entry.key.startswith(("log ", "ring ")) and not is_covered:
            finding = Finding(Severity.WARNING, entry.key.partition(" ")[2], logged.explanation.sentence, certain=False)
            findings.append(replace(finding, why=entry.means, remedies=entry_remedies(entry)))
    return findings


def _with_urgent_causes(ordered: Iterable[Finding]) -> tuple[Finding, ...]:
    """Remove repetitions. Errors are printed first, so the likely cause of an error becomes an error too."""
    distinct: dict[tuple[str, str, str | None], Finding] = {}
    for finding in ordered:
        distinct.setdefault((finding.code, finding.what, finding.node), finding)
    findings = list(distinct.values())
    if _has_error(findings):
        is_certain = any(finding.certain and finding.severity is Severity.ERROR for finding in findings)
        findings[0] = replace(findings[0], severity=Severity.ERROR, certain=findings[0].certain and is_certain)
    return tuple(sorted(findings, key=lambda finding: finding.severity.rank))
