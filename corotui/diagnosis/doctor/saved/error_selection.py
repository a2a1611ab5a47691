"""Select the logged errors that are quoted, and link each to the failures that it fits in time. Pure."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from corotui.cluster.finding import Finding, Severity
from corotui.cluster.subject import Part, Role
from corotui.diagnosis.doctor.assess.assessment import explains
from corotui.diagnosis.doctor.saved.error_findings import error_finding
from corotui.diagnosis.doctor.saved.results import LOSS_LEAD, LoggedFailure, PartResults
from corotui.diagnosis.doctor.saved.subjects import about_error, is_reaction
from corotui.logs.errors.error_rating import Author
from corotui.logs.errors.quotes import Gravity
from corotui.logs.errors.related_errors import LoggedError

PART_OF_LOSS = ("token-late", "processor-failed", "link-down", "no-active-links", "leave-unheard")
"""The keys of the messages with which corosync reports that packets of a node are missing."""
_MAX_KNOWN = 3
_MAX_DISTANCE = 3.0  # between the scores of the best error and of one that is quoted with it


class ErrorSelection:
    """The errors of an input, the best first. One that cannot be a cause becomes a dormant finding."""

    def __init__(
        self,
        errors: Sequence[LoggedError],
        parts: PartResults,
        failures: Sequence[LoggedFailure],
        recoveries: Mapping[str, str],
        *,
        has_symptom: bool,
    ) -> None:
        """`has_symptom` is True if a status, a file or an incident shows a fault."""
        self.has_cause = False
        """True if one of the quoted errors is likely to be the cause."""
        self._errors = errors
        self._parts = parts
        # The cause of a lesser incident must not displace a graver one that is explained.
        self._failures = failures[:1] if failures and failures[0].is_explained else failures
        self._has_symptom = has_symptom
        # A status can show a failure that the logs end before.
        self._recoveries = {name: text for name, text in recoveries.items() if name not in parts.failed}

    def reasons(self, symptoms: Sequence[LoggedError]) -> list[Finding]:
        """Return the findings for the errors that give a reason, and for the `symptoms` from which the best follows."""
        reasons = [error for error in self._errors if error.gives_reason]
        if not reasons:
            return []
        best = reasons[0]
        if best.is_convincing and best.message.program == "pmxcfs":  # it reports each fault of corosync as its own
            reasons += [error for error in symptoms if self._is_origin(error, best)]
        if best.is_convincing or best.message.entry or (best.line.is_picked and not self._has_symptom):
            return self.quoted(reasons)
        if self._has_symptom and not best.line.is_picked:
            return []
        first, *others = self.quoted(reasons)
        return [replace(first, severity=Severity.INFO, remedies=(), breaks=(), role=None), *others]

    def quoted(self, errors: Sequence[LoggedError]) -> list[Finding]:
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
        finding = error_finding(replace(error, has_ended=False), further, self._recoveries.get(error.resource, ""))
        return about_error(finding, error, self._parts.failed, self._parts.stopped)

    def _finding(self, error: LoggedError, best: LoggedError, further: Sequence[LoggedError] = ()) -> Finding:
        finding = self._as_lasting(error, further)
        is_credible = error.is_convincing or error.message.entry is not None
        caused = [failure for failure in self._failures if is_credible and failure.follows(finding, error.at)]
        if error.has_ended and not caused:
            if not self._explains_lost_traffic(error, finding):
                return error_finding(error)
            self.has_cause = True
            return finding
        subjects = tuple(failure.subject for failure in caused)
        is_relevant = bool(caused) or self._may_be_cause(error)
        is_over = error.has_ended or (error.resource in self._recoveries and bool(self._failures) and not caused)
        is_current = is_relevant and not is_over and (error.is_near(best) or error.resource != best.resource)
        if caused or (is_relevant and error.is_convincing):
            self.has_cause = True
            finding = replace(finding, role=Role.PROBLEM)
        if caused and caused[0].is_explained:  # its advice names the node and the device
            finding = replace(finding, remedies=(*finding.remedies, *caused[0].finding.remedies))
        if is_current:
            return replace(finding, breaks=(*finding.breaks, *subjects))
        self.has_cause |= error.is_convincing and not self._is_in_aftermath(error)
        return replace(finding, about=(), breaks=subjects, is_dormant=True)

    def _explains_lost_traffic(self, error: LoggedError, finding: Finding) -> bool:
        """True if an excerpt has nothing but messages, and an error in it explains one about lost packets."""
        if self._has_symptom or not error.line.is_picked or not error.gives_reason:
            return False
        for other in self._errors:
            is_in_time = error.at is None or other.at is None or 0 <= other.at - error.at <= LOSS_LEAD
            is_loss = other.message.entry is not None and other.message.entry.key in PART_OF_LOSS
            if is_loss and is_in_time and explains(finding, self._as_lasting(other)):
                return True
        return False

    def _may_be_cause(self, error: LoggedError) -> bool:
        """False if a status or an incident is a better answer than an error that explains no incident."""
        message = error.message
        is_picked = error.line.is_picked
        if not error.gives_reason:
            return True
        if is_reaction(error) and any(failure.finding.about[0].part is Part.RESOURCE for failure in self._failures):
            return False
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
