"""Remembers the fixes that have failed, so that the doctor does not offer them again while nothing has changed."""

import json
import time
from collections.abc import Collection, Sequence
from contextlib import suppress

from corotui.cluster.dataclass_json import decode, encode
from corotui.cluster.finding import Finding, PacemakerChange, Remedy
from corotui.cluster.phrasing import excerpt
from corotui.cluster.text import outgoing_text
from corotui.diagnosis.doctor.advise.failed_fixes import FailedFix, only_starts_pacemaker
from corotui.directory.directory import Directory
from corotui.directory.files import read_optional, write_atomic
from corotui.errors import CorotuiError
lazy from corotui.engine.outcome import Outcome

_FILE = "failed-fixes.json"
_MAX_AGE = 3600.0  # seconds; the logs do not show every correction
_MAX_ERROR = 400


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
    return FailedFix(remedy.title, remedy.node, time.time(), text, only_starts_pacemaker(remedy))


def _write(directory: Directory, failures: Sequence[FailedFix]) -> None:
    """Replace the record. A full disk must not hide the error of the fix itself."""
    with suppress(CorotuiError):
        write_atomic(directory.make_state_dir() / _FILE, json.dumps(encode(tuple(failures))).encode(), mode=0o600)
