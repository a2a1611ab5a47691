"""Remembers the fixes that have failed, so that the doctor does not offer them again while nothing has changed."""

from __future__ import annotations

import json
import time
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace

from corotui.cluster.dataclass_json import decode, encode
from corotui.cluster.finding import Finding, Remedy
from corotui.cluster.phrasing import excerpt, format_clock
from corotui.cluster.text import outgoing_text
from corotui.directory import Directory
from corotui.directory.files import read_optional, write_atomic
from corotui.errors import CorotuiError
from corotui.incidents.model import Change, ChangeKind

_FILE = "failed-fixes.json"
_MAX_AGE = 3600.0  # seconds; the logs do not show every correction
_MAX_ERROR = 400
_CORRECTIONS = (ChangeKind.COMMAND, ChangeKind.CONFIGURATION, ChangeKind.PACKAGE, ChangeKind.FILE, ChangeKind.COROTUI)


@dataclass(frozen=True, slots=True)
class FailedFix:
    """A remedy that corotui has run without success. The fields are stored by name."""

    title: str
    node: str | None
    at: float
    error: str


def read_failed_fixes(directory: Directory) -> list[FailedFix]:
    """Return the recent failures. A missing or damaged file has none, because the record is only advice."""
    with suppress(CorotuiError, ValueError, TypeError, KeyError, AttributeError, RecursionError):
        data = read_optional(directory.state_dir / _FILE, limit=1 << 20) if directory.is_saved else None
        failures = [decode(FailedFix, item) for item in json.loads(data or b"[]")]
        return [failure for failure in failures if 0 <= time.time() - failure.at <= _MAX_AGE]
    return []


def record_failed_fix(directory: Directory, findings: Sequence[Finding], error: str) -> None:
    """Record that the remedies of the findings have failed. A full disk must not hide the error of the fix itself."""
    failures = read_failed_fixes(directory)
    for finding in findings:
        for remedy in finding.chosen_remedies:
            failures.append(
                FailedFix(remedy.title, remedy.node, time.time(), excerpt(outgoing_text(error), _MAX_ERROR))
            )
    with suppress(CorotuiError):
        write_atomic(directory.make_state_dir() / _FILE, json.dumps(encode(tuple(failures))).encode(), mode=0o600)


def without_failed_fixes(
    findings: Sequence[Finding], failures: Sequence[FailedFix], changes: Sequence[Change], clock_offset: float
) -> tuple[Finding, ...]:
    """Return the findings, with each fix that has failed replaced by its error, unless something has changed since.

    `clock_offset` is the seconds by which the nodes' clocks, which date the changes, are ahead of the local one.
    """
    corrections = [change.at - clock_offset for change in changes if change.kind in _CORRECTIONS]
    current = {(item.title, item.node): item for item in failures if item.at >= max(corrections, default=0.0)}

    def offered(finding: Finding, remedy: Remedy) -> Remedy:
        failure = current.get((remedy.title, remedy.node or finding.node))
        if failure is None or not remedy.is_automatic:
            return remedy
        manual = f"When you have corrected the cause, run `corotui doctor --fix {finding.code}` to try again."
        if finding.what not in failure.error:
            manual = f"{failure.error} {manual}"
        title = f'none; "{remedy.title}" failed at {format_clock(failure.at)}'
        return Remedy(title, remedy.node, privileged=False, manual=manual)

    return tuple(replace(item, remedies=tuple(offered(item, remedy) for remedy in item.remedies)) for item in findings)
