"""Give one answer from logs, status output and files. `doctor` and `explain` share it. No I/O.

This module selects the findings, and decides which of them fit together in time. `assessment.py` then links and orders
them by their subjects, as for live nodes.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import field, replace
from typing import TYPE_CHECKING, Final

from corotui.classes import dataclass
from corotui.cluster.finding import Finding, Severity
from corotui.cluster.subject import Part, Role, Subject
from corotui.diagnosis.doctor.assessment import assess_findings, explains
from corotui.diagnosis.doctor.error_findings import entry_remedies, error_finding
from corotui.diagnosis.doctor.file_subjects import about_entry, about_error, with_short_names
from corotui.stack.logs.error_lines import ErrorLine
from corotui.stack.logs.error_ranking import (
    LoggedError,
    best_first,
    read_errors,
    related_errors,
    time_of_line,
    with_fault_before_abort,
)
from corotui.stack.logs.error_rating import Author
from corotui.stack.logs.formats import split_message
from corotui.stack.logs.last_errors import Gravity
from corotui.stack.logs.material import Material
from corotui.stack.logs.parts import TextPart
from corotui.stack.logs.summary import LogSummary
from corotui.stack.messages import explain
from corotui.stack.messages.dictionary import ExplainedMessage

if TYPE_CHECKING:  # `explain` needs it only for a status
    from corotui.diagnosis.doctor.saved_status import SavedStatus

LOSS_LEAD: Final = 45.0
"""Seconds by which a cause may precede the loss of a node. The longest usual token timeout is 30 s."""
_MAX_KNOWN = 3
_MAX_DISTANCE = 3.0  # between the scores of the best error and of one that is quoted with it
_PART_OF_STOP = (
    *("quorum-lost", "pacemaker-quorum-lost", "pve-no-quorum", "fencing-needs-quorum", "link-down", "no-active-links"),
    *("peer-lost", "dc-lost", "pacemaker-absent"),
)
"""The messages that a clean stop of nodes causes too."""
_PART_OF_LOSS = ("token-late", "processor-failed", "link-down", "no-active-links", "leave-unheard")
_NODE_LOST = "member-lost"
_ROLE_ORDER = (Role.PROBLEM, Role.PAST, Role.EFFECT, Role.RISK)
"""People save logs because of an incident, so it matters more than a risk."""
_NEED_OWN_STEP = (Part.UNITY, Part.FENCING, Part.RESOURCE)
"""These effects outlast the repair of their cause."""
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
    stopped: set[str] = field(default_factory=set)
    """The names of the resources that are not running."""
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
class LoggedFailure:
    """Something that has failed at a certain time. Only a cause of the same time explains it."""

    finding: Finding
    period: tuple[float, float] | None = None
    """When its cause can have been logged, as in `LoggedError.at`. None if the lines have no time."""
    is_explained: bool = False
    """True if it is the loss of a node, and the logs show what began it."""
    aftermath: tuple[float, float] | None = None
    """If its cause is unknown, the period in which an error is only a part of its course."""

    @property
    def subject(self) -> Subject:
        """Its subject in the assessment, which knows no times. Only a cause that names this subject breaks it."""
        return Subject(Part.OTHER, self.finding.what)

    def follows(self, cause: Finding, at: float | None) -> bool:
        """True if a cause that was logged at a time explains it."""
        is_in_time = at is None or self.period is None or self.period[0] <= at <= self.period[1]
        return is_in_time and self.finding.about[0].part is not Part.OTHER and explains(cause, self.finding)


@dataclass(frozen=True, slots=True)
class IncidentResults:
    """What the search for incidents has found."""

    failures: Sequence[LoggedFailure] = ()
    """The most severe first."""
    others: Sequence[Finding] = ()
    """Failed links, and orderly stops."""
    has_any: bool = False
    """True if there is any incident, even a planned one. It accounts for the messages about lost nodes and links."""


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
    errors: Sequence[LoggedError],
    summary: LogSummary,
    parts: PartResults,
    incidents: IncidentResults,
    notes: Sequence[Finding] = (),
) -> Conclusions:
    """Return the findings, each cause before its effects. `notes` are further findings that do not show a failure."""
    sequences = _from_sequences(summary, incidents)
    if any(failure.finding.code == _NODE_LOST for failure in sequences):
        errors = [error for error in errors if not error.message.entry or error.message.entry.key not in _PART_OF_LOSS]
    failures = [*incidents.failures, *sequences]
    state = [finding for finding in parts.findings if finding not in parts.conf or finding.severity is Severity.ERROR]
    shown = [*state, *incidents.others, *(failure.finding for failure in failures)]
    has_symptom = any(finding.severity is not Severity.INFO for finding in shown)
    judge = _Judge(parts, failures, errors)
    logged = judge.reasons(has_symptom=has_symptom)
    is_convincing = any(error.is_convincing for error in errors[:1])
    exit_codes = [] if is_convincing else _exit_codes(summary)
    if not has_symptom and not is_convincing:
        logged += judge.symptoms(incidents)
    present = [_explaining_crashes(finding, failures) for finding in (*exit_codes, *parts.findings)]
    past = [_as_own_subject(failure, is_first=failure is failures[0]) for failure in failures]
    findings = assessed([*logged, *present, *past, *incidents.others, *notes])
    has_conf_error = any(finding.severity is Severity.ERROR for finding in parts.conf)
    is_explained = bool(failures) and failures[0].is_explained
    is_stated = parts.has_exit_reason or has_conf_error or is_explained or judge.has_cause or len(exit_codes) == 1
    return Conclusions(findings, is_stated or _is_setting(findings, parts))


def assessed(findings: Iterable[Finding]) -> tuple[Finding, ...]:
    """Return the distinct findings with their roles and causes, most important first."""
    distinct: dict[tuple[str, str, str | None, str], Finding] = {}
    for finding in findings:
        distinct.setdefault((finding.code, finding.what, finding.node, finding.place), with_short_names(finding))
    # The parts of an input are from different moments. A link between them is not sure enough to hide an effect.
    linked = assess_findings(distinct.values(), keeps_all=True)
    effects: dict[tuple[str, str | None, str], list[Finding]] = {}
    for finding in linked:
        if cause := finding.cause:
            effects.setdefault((cause.code, cause.node, cause.place), []).append(finding)
    # The assessment puts a certain incident first, but the caller has put the gravest one first.
    numbers = {finding.what: number for number, finding in enumerate(distinct.values()) if finding.is_past}
    linked.sort(key=lambda finding: numbers.get(finding.what, -1))
    ranked = []
    for finding in linked:
        if finding.cause:
            ranked.append((_position(finding, has_effects=False), _as_effect(finding)))
            continue
        own = effects.pop((finding.code, finding.node, finding.place), [])
        cause = _as_cause(finding, own)
        ranked.append((_position(cause, has_effects=bool(own)), cause))
    return tuple(finding for _, finding in sorted(ranked, key=lambda pair: pair[0]))


def _as_effect(finding: Finding) -> Finding:
    has_own_step = finding.severity is not Severity.ERROR or finding.about[0].part in _NEED_OWN_STEP
    return finding if has_own_step else replace(finding, remedies=())


def _as_cause(finding: Finding, effects: Sequence[Finding]) -> Finding:
    """An incident whose effects last is a present problem."""
    if not effects:
        return finding
    severity = min((other.severity for other in (finding, *effects)), key=lambda severity: severity.rank)
    return replace(finding, severity=severity, role=Role.PROBLEM)


def _position(finding: Finding, *, has_effects: bool) -> tuple[bool, int, int, bool]:
    """Return what the assessment does not know of the order. False sorts before True."""
    part = finding.about[0].part
    is_idle_setting = finding.code.startswith("conf-") and not has_effects
    return part is not Part.UNITY, finding.severity.rank, _ROLE_ORDER.index(finding.role or Role.RISK), is_idle_setting


def _is_setting(findings: Sequence[Finding], parts: PartResults) -> bool:
    """True if the first finding is something that an operator has set in Pacemaker."""
    return any(first in parts.pacemaker and first.code not in _EFFECT_CODES for first in findings[:1])


def _as_own_subject(failure: LoggedFailure, *, is_first: bool) -> Finding:
    """A conclusion from the order of lines is a problem only if there is no incident, which would tell more."""
    role = Role.PROBLEM if is_first else None
    return replace(failure.finding, about=(failure.subject,), role=role)


def _explaining_crashes(finding: Finding, failures: Sequence[LoggedFailure]) -> Finding:
    """A finding without a time explains why a daemon has ended, but not what else has happened in the past."""
    crashes = [failure for failure in failures if failure.finding.about[0].part in (Part.COROSYNC, Part.PACEMAKER)]
    subjects = [failure.subject for failure in crashes if finding.about and failure.follows(finding, None)]
    return replace(finding, breaks=(*finding.breaks, *subjects))


class _Judge:
    """Selects the logged errors that are quoted, and decides which of them can be causes."""

    def __init__(self, parts: PartResults, failures: Sequence[LoggedFailure], errors: Sequence[LoggedError]) -> None:
        self.has_cause = False
        """True if one of the reasons is likely to be the cause."""
        self._parts = parts
        # The cause of a lesser incident must not displace a graver one that is explained.
        self._failures = failures[:1] if failures and failures[0].is_explained else failures
        self._errors = errors

    def reasons(self, *, has_symptom: bool) -> list[Finding]:
        """Return the findings for the errors that give a reason."""
        reasons = [error for error in self._errors if error.gives_reason]
        if not reasons:
            return []
        best = reasons[0]
        if best.is_convincing or best.message.entry or (best.line.is_picked and not has_symptom):
            return self._quoted(reasons)
        if has_symptom and not best.line.is_picked:
            return []
        first, *others = self._quoted(reasons)
        return [replace(first, severity=Severity.INFO, remedies=(), breaks=(), role=None), *others]

    def symptoms(self, incidents: IncidentResults) -> list[Finding]:
        """Return the findings for the errors that show only that something is wrong."""
        symptoms = [error for error in self._errors if not error.gives_reason and _is_notable(error, incidents)]
        return self._quoted(symptoms) if symptoms else []

    def _quoted(self, errors: Sequence[LoggedError]) -> list[Finding]:
        """Return a finding for the best error, for the best known ones, and for those from which the best follows."""
        best, *others = errors
        known = [error for error in others if error.message.entry and error.gives_reason][:_MAX_KNOWN]
        known += [error for error in others if error not in known and self._is_origin(error, best)]
        further = []
        for error in others:
            is_repetition = error.message.text in best.message.text or best.message.text in error.message.text
            is_close = error.is_near(best) and error.score >= best.score - _MAX_DISTANCE
            if is_close and not is_repetition and error not in known:
                further.append(error)
        separate = [error for error in others if not error.is_near(best) and error.is_convincing]
        rest = [self._finding(error, best) for error in (*separate[:1], *known)]
        return [self._finding(best, best, further), *rest]

    def _is_origin(self, error: LoggedError, best: LoggedError) -> bool:
        """True if a known message explains a failure, or the best error without being of the same kind."""
        if error.message.entry is None:
            return False
        cause = self._as_lasting(error)
        effect = self._as_lasting(best)
        if error.gives_reason and any(failure.follows(cause, error.at) for failure in self._failures):
            return True
        return error.line.is_picked and error.is_near(best) and explains(cause, effect) and not explains(effect, cause)

    def _as_lasting(self, error: LoggedError, further: Sequence[LoggedError] = ()) -> Finding:
        finding = error_finding(replace(error, has_ended=False), further)
        return about_error(finding, error, self._parts.failed, self._parts.stopped)

    def _finding(self, error: LoggedError, best: LoggedError, further: Sequence[LoggedError] = ()) -> Finding:
        finding = self._as_lasting(error, further)
        is_credible = error.is_convincing or error.message.entry is not None
        caused = [failure for failure in self._failures if is_credible and failure.follows(finding, error.at)]
        if error.has_ended and not caused:
            return error_finding(error)
        subjects = tuple(failure.subject for failure in caused)
        is_relevant = bool(caused) or self._may_be_cause(error)
        is_current = is_relevant and not error.has_ended and (error.is_near(best) or error.resource != best.resource)
        if caused or (is_relevant and error.is_convincing):
            self.has_cause = True
            finding = replace(finding, role=Role.PROBLEM)
        if caused and caused[0].is_explained:  # its advice names the node and the device
            finding = replace(finding, remedies=(*finding.remedies, *caused[0].finding.remedies))
        if is_current:
            return replace(finding, breaks=(*finding.breaks, *subjects))
        self.has_cause |= error.is_convincing and not self._is_in_aftermath(error)
        return replace(finding, about=(), breaks=subjects, is_dormant=True)

    def _may_be_cause(self, error: LoggedError) -> bool:
        """False if a status or an incident is a better answer than an error that explains no incident."""
        message = error.message
        is_picked = error.line.is_picked
        if not error.gives_reason:
            return True
        if not error.is_convincing and not (is_picked and message.entry):
            return False
        if self._is_in_aftermath(error) or (message.author is Author.UNNAMED and not is_picked):
            return False
        if self._parts.has_exit_reason:
            return error.is_linked and message.gravity >= Gravity.ERROR
        if not self._failures or self._parts.failed:
            return True
        if self._failures[0].is_explained:
            return False
        return is_picked or message.entry is not None or error.failure is not None or error.is_linked

    def _is_in_aftermath(self, error: LoggedError) -> bool:
        """True for an error during an unexplained incident, unless a failure of its own follows it."""
        period = self._failures[0].aftermath if self._failures else None
        if period is None or error.at is None or error.resource:
            return False
        return period[0] < error.at <= period[1]


def _is_notable(error: LoggedError, incidents: IncidentResults) -> bool:
    """True for a line that gives no reason, but shows that something is wrong."""
    entry = error.message.entry
    if error.message.is_failure:
        return True
    if entry is None:
        return error.line.is_picked
    is_accounted_for = entry.key in _PART_OF_STOP and (incidents.has_any or not error.line.is_picked)
    return not is_accounted_for and not error.has_ended and (entry.severity == "error" or not entry.role)


def _exit_codes(summary: LogSummary) -> list[Finding]:
    """Return the meaning of corosync's exit code, which is the best answer if no line gives a reason."""
    findings = []
    for logged in summary.problems:
        for found in () if logged.end_line else explain(logged.explanation.sentence):
            entry = found.message
            if entry.key.startswith("exit ") and logged.explanation.message.key == "process-exited":
                what = f"corosync ended with the exit code {entry.key.split()[1]}. {entry.means}"
                finding = Finding(Severity.WARNING, "unit-down", what, remedies=entry_remedies(entry), certain=False)
                findings.append(about_entry(finding, entry, split_message(logged.line).host))
    return findings


def _from_sequences(summary: LogSummary, incidents: IncidentResults) -> list[LoggedFailure]:
    """Return the conclusions from the order of lines that no incident covers."""
    failures = []
    for logged in summary.problems:
        entry = logged.explanation.message
        is_covered = logged.end_line or (entry.is_incident and incidents.has_any)
        if entry.key.startswith(("log ", "ring ")) and not is_covered:
            finding = Finding(Severity.WARNING, entry.key.partition(" ")[2], logged.explanation.sentence, certain=False)
            finding = replace(finding, why=entry.means, remedies=entry_remedies(entry), about=(Subject(Part.LINK),))
            at = time_of_line(logged.line)
            failures.append(LoggedFailure(finding, None if at is None else (at - LOSS_LEAD, at)))
    return failures
