"""Remembers the fixes that have failed, so that the doctor does not offer them again while nothing has changed."""

from __future__ import annotations

import json
import time
from collections.abc import Collection, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING

from corotui.classes import dataclass
from corotui.cluster.dataclass_json import decode, encode
from corotui.cluster.finding import Finding, PacemakerChange, Remedy
from corotui.cluster.phrasing import excerpt, format_clock
from corotui.cluster.text import outgoing_text
from corotui.diagnosis.incidents.model import LoggedChange, LoggedChangeKind
from corotui.directory.directory import Directory
from corotui.directory.files import read_optional, write_atomic
from corotui.errors import CorotuiError

if TYPE_CHECKING:
    from corotui.engine.outcome import Outcome

_FILE = "failed-fixes.json"
_MAX_AGE = 3600.0  # seconds; the logs do not show every correction
_MAX_UNREAD_AGE = 120.0  # seconds, on a node on which a correction would not be seen
_MAX_ERROR = 400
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
        is_same = remedy.title == self.title or (self.starts_pacemaker and _only_starts_pacemaker(remedy))
        target = None if remedy.rolls_out else remedy.node or finding.node
        return is_same and target == self.node


def read_failed_fixes(directory: Directory) -> list[FailedFix]:
    """Return the recent failures. A missing or damaged file has none, because the record is only advice."""
    with suppress(CorotuiError, ValueError, TypeError, KeyError, AttributeError, RecursionError):
        data = read_optional(directory.state_dir / _FILE, limit=1 << 20) if directory.is_saved else None
        failures = [decode(FailedFix, item) for item in json.loads(data or b"[]")]
        return [failure for failure in failures if 0 <= time.time() - failure.at <= _MAX_AGE]
    return []


def record_failed_fix(directory: Directory, findings: Sequence[Finding], error: str) -> None:
    """Record that the remedies of the findings have failed."""
    failures = [_failure(remedy, error) for finding in findings for remedy in finding.chosen_remedies]
    _write(directory, [*read_failed_fixes(directory), *failures])


def record_failed_rollout(directory: Directory, findings: Sequence[Finding], outcome: Outcome) -> None:
    """Record the steps of a fix that failed in its rollout, each with the error of its node."""
    problems = {node: f"{text.rstrip('.')}." for node, text in outcome.problems.items()}
    remedies = [remedy for finding in findings for remedy in finding.chosen_remedies]
    if any(remedy.node in problems for remedy in remedies):
        remedies = [remedy for remedy in remedies if remedy.node is None or remedy.node in problems]
    # The start of corosync has worked on these nodes, or was not needed.
    remedies = [remedy for remedy in remedies if remedy.node not in outcome.failed_pacemakers]
    for node in outcome.failed_pacemakers:
        remedies.append(Remedy(f"start Pacemaker on {node}", node, pacemaker_change=PacemakerChange.START))
    general = " ".join((outcome.what, *(f"{node}: {text}" for node, text in problems.items())))
    failures = [_failure(remedy, problems.get(remedy.node or "", general)) for remedy in remedies]
    _write(directory, [*read_failed_fixes(directory), *failures])


def forget_solved(directory: Directory, findings: Sequence[Finding], unreachable: Collection[str]) -> None:
    """Remove the failures of the fixes that a complete diagnosis no longer needs, except on unreachable nodes."""
    failures = read_failed_fixes(directory)
    kept = [
        failure
        for failure in failures
        if failure.node in unreachable
        or any(failure.concerns(finding, remedy) for finding in findings for remedy in finding.remedies)
    ]
    if kept != failures:
        _write(directory, kept)


def _failure(remedy: Remedy, error: str) -> FailedFix:
    text = excerpt(outgoing_text(error), _MAX_ERROR)
    return FailedFix(remedy.title, remedy.node, time.time(), text, _only_starts_pacemaker(remedy))


def _only_starts_pacemaker(remedy: Remedy) -> bool:
    return remedy.pacemaker_change is PacemakerChange.START and not remedy.starts_corosync


def _write(directory: Directory, failures: Sequence[FailedFix]) -> None:
    """Replace the record. A full disk must not hide the error of the fix itself."""
    with suppress(CorotuiError):
        write_atomic(directory.make_state_dir() / _FILE, json.dumps(encode(tuple(failures))).encode(), mode=0o600)


def without_failed_fixes(
    findings: Sequence[Finding],
    failures: Sequence[FailedFix],
    changes: Sequence[LoggedChange],
    clock_offset: float,
    unread: Collection[str] = (),
) -> tuple[Finding, ...]:
    """Return the findings, with each fix that has failed replaced by its error, unless something has changed since.

    `clock_offset` is the seconds by which the nodes' clocks, which date the changes, are ahead of the local one.
    `unread` has the nodes whose changes could not be read completely.
    """
    corrections = [change.at - clock_offset for change in changes if change.kind in _CORRECTIONS]
    current = [failure for failure in failures if failure.at >= max(corrections, default=0.0)]
    current = [item for item in current if item.node not in unread or time.time() - item.at <= _MAX_UNREAD_AGE]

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
