"""Reports many resources that have failed in the same way as one finding. Pure."""

import re
from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

from corotui.cluster.finding import Finding, Severity
from corotui.cluster.limits import MAX_LISTED
from corotui.cluster.phrasing import MAX_NAMES, format_count, format_list
from corotui.monitor.pacemaker_checks.codes import FAILED, FAILED_ONCE
from corotui.monitor.pacemaker_checks.failures import failure_quotes, failure_reason, stated_reason
from corotui.monitor.pacemaker_checks.view import Depth, PacemakerView
from corotui.patterns import regex
from corotui.stack.pacemaker.resource import Resource

_MANY = 4  # resources; fewer findings fit on a screen
_NUMBER = regex(r"\d+")


class _Result(NamedTuple):
    """What Pacemaker has recorded about a failed resource, and how its finding rates that."""

    code: str
    severity: Severity
    is_loop: bool
    is_serving: bool
    is_blocked: bool
    is_managed: bool
    agent: str
    actions: frozenset[tuple[str, int, bool, str]]
    """The task, the exit code, whether it timed out, and the exit reason."""


def with_mass_failures(view: PacemakerView, findings: Sequence[Finding]) -> list[Finding]:
    """Return the findings, with one in place of each large group that has the same agent, result and logged error."""
    groups: dict[_Result, dict[frozenset[str] | None, list[Finding]]] = {}
    for finding in findings:
        resource = _failed_resource(view, finding)
        if resource is not None:
            by_error = groups.setdefault(_result_of(view, resource, finding), {})
            by_error.setdefault(_errors_of(view, resource), []).append(finding)
    replacements: dict[int, Finding | None] = {}
    for by_error in groups.values():
        # A resource whose log was not read could belong to any of several errors, so it joins only a single one.
        unread = by_error.pop(None) if None in by_error and len(by_error) == 2 else []
        for error, alike in by_error.items():
            group = [*alike, *unread]
            if len(group) >= _MANY:
                replacements |= dict.fromkeys(map(id, group))
                replacements[id(group[0])] = _merged(group, alike if error is None else unread)
    merged = (replacements.get(id(finding), finding) for finding in findings)
    return [finding for finding in merged if finding is not None]


def shortened(findings: Sequence[Finding]) -> list[Finding]:
    """Return the first findings. The last of them has the number of the others."""
    if len(findings) <= MAX_LISTED:
        return list(findings)
    *first, last = findings[:MAX_LISTED]
    omitted = f"The list omits {format_count(len(findings) - MAX_LISTED, 'more finding')}."
    return [*first, replace(last, why=f"{last.why} {omitted}".lstrip())]


def _failed_resource(view: PacemakerView, finding: Finding) -> Resource | None:
    if finding.code not in (FAILED, FAILED_ONCE):
        return None
    for resource in view.members(finding.place):
        if resource.name == finding.place and view.failures(resource):
            return resource
    return None


def _result_of(view: PacemakerView, resource: Resource, finding: Finding) -> _Result:
    actions = set()
    for failure in view.present_failures(resource):
        reason = _in_general(stated_reason(failure), resource)
        actions.add((failure.task, failure.exit_code, failure.timed_out, reason))
    return _Result(
        finding.code,
        finding.severity,
        bool(finding.disturbs),
        resource.is_serving,
        resource.blocked,
        resource.managed,
        resource.agent,
        frozenset(actions),
    )


def _errors_of(view: PacemakerView, resource: Resource) -> frozenset[str] | None:
    """Return the reasons that the doctor would quote, or None if it has read the log of none of the failures."""
    if view.depth is not Depth.SCHEDULER:
        return frozenset()
    read = [failure for failure in view.present_failures(resource) if view.has_read_log(resource.name, failure.node)]
    telling = [failure for failure in read if failure_quotes(view, resource, failure)] or read
    return frozenset(_in_general(failure_reason(view, resource, failure), resource) for failure in telling) or None


def _in_general(text: str, resource: Resource) -> str:
    """Return a message without what differs between resources that have the same fault: their names, and numbers."""
    return _NUMBER.sub("", re.sub(rf"(?<![^\W_]){re.escape(resource.name)}(?![^\W_])", "", text))


def _merged(group: Sequence[Finding], unread: Sequence[Finding]) -> Finding:
    first, *others = group
    sentences = [first.why, f"The others are {format_list([item.place for item in others], most=MAX_NAMES)}."]
    if unread and len(unread) < len(group):  # otherwise the headline has that
        sentences.append(f"The logs of {len(unread)} of these {len(group)} resources were not read.")
    return replace(
        first,
        what=f"{first.what} {len(others)} more resources have failed with the same result.",
        why=" ".join(filter(None, sentences)),
        alike=tuple(item.place for item in others),
        breaks=tuple(dict.fromkeys(subject for item in group for subject in item.breaks)),
        disturbs=tuple(sorted({name for item in group for name in item.disturbs})),
    )
