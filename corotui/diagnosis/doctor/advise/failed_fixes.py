"""Withdraws a fix that has failed, until something has changed. Pure."""

from collections.abc import Collection, Sequence
from dataclasses import replace

from corotui.classes import dataclass
from corotui.cluster.finding import Finding, PacemakerChange, Remedy
from corotui.cluster.phrasing import format_clock
from corotui.diagnosis.incidents.model import LoggedChange, LoggedChangeKind

_MAX_UNREAD_AGE = 120.0  # seconds, on a node on which a correction would not be seen
_CORRECTIONS = (
    LoggedChangeKind.COMMAND,
    LoggedChangeKind.CONFIGURATION,
    LoggedChangeKind.PACKAGE,
    LoggedChangeKind.FILE,
    LoggedChangeKind.COROTUI,
)


@dataclass(frozen=True, slots=True)
class FailedFix:
    """A remedy that corotui has run without success. The fields are stored by name."""

    title: str
    node: str | None
    at: float
    error: str
    starts_pacemaker: bool = False
    """True if the start of Pacemaker failed, which other remedies may contain under another title."""

    def concerns(self, finding: Finding, remedy: Remedy) -> bool:
        """True if a remedy of a finding would repeat the step that failed."""
        is_same = remedy.title == self.title or (self.starts_pacemaker and only_starts_pacemaker(remedy))
        target = None if remedy.rolls_out else remedy.node or finding.node
        return is_same and target == self.node


def only_starts_pacemaker(remedy: Remedy) -> bool:
    return remedy.pacemaker_change is PacemakerChange.START and not remedy.starts_corosync


def without_failed_fixes(
    findings: Sequence[Finding],
    failures: Sequence[FailedFix],
    changes: Sequence[LoggedChange],
    clock_offset: float,
    now: float,
    unread: Collection[str] = (),
) -> tuple[Finding, ...]:
    """Return the findings, with each fix that has failed replaced by its error, unless something has changed since.

    `clock_offset` is the seconds by which the nodes' clocks, which date the changes, are ahead of the local one.
    `unread` has the nodes whose changes could not be read completely.
    """
    corrections = [change.at - clock_offset for change in changes if change.kind in _CORRECTIONS]
    current = [failure for failure in failures if failure.at >= max(corrections, default=0.0)]
    current = [item for item in current if item.node not in unread or now - item.at <= _MAX_UNREAD_AGE]

    def offered(finding: Finding, remedy: Remedy) -> Remedy:
        failure = next((item for item in reversed(current) if item.concerns(finding, remedy)), None)
        if failure is None or not remedy.is_automatic:
            return remedy
        if remedy.pacemaker_change is PacemakerChange.CONFIRM_DEAD:  # the last way out, and never taken unasked
            return remedy
        manual = f"When you have corrected the cause, run `corotui doctor --fix {finding.code}` to try again."
        if finding.what not in failure.error:
            manual = f"{failure.error} {manual}"
        title = f'find out why "{remedy.title}" failed at {format_clock(failure.at)}'
        return Remedy(title, remedy.node, privileged=False, manual=manual)

    return tuple(replace(item, remedies=tuple(offered(item, remedy) for remedy in item.remedies)) for item in findings)
