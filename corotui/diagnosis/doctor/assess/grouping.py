"""Reports a fault that several nodes have only once. Pure."""

import re
from collections.abc import Sequence
from dataclasses import replace

from corotui.cluster.finding import Finding
from corotui.cluster.limits import MAX_LISTED
from corotui.cluster.phrasing import format_list
from corotui.diagnosis.doctor.assess.details import MAX_EVIDENCE


def group_by_cause(findings: Sequence[Finding]) -> list[Finding]:
    """Merge findings that differ only in their node. Each merged finding takes the position of its first occurrence."""
    groups: dict[object, list[Finding]] = {}
    for finding in findings:
        key = _grouping_key(finding)
        if any(other.node == finding.node for other in groups.get(key, ())):  # two faults of one node
            key = (key, finding.place)
        groups.setdefault(key, []).append(finding)
    return [_merged(group) for group in groups.values()]


def _grouping_key(finding: Finding) -> object:
    if finding.node is None:
        return id(finding)
    name = re.compile(rf"(?<![\w.-]){re.escape(finding.node)}(?![\w-]|\.\w)")
    # A finding without a fix remains after the fix of the others, which would then count as failed.
    fixes = (bool(finding.remedies), bool(finding.chosen_remedies))
    return (finding.code, finding.severity, finding.certain, fixes, name.sub("\0", finding.what))


def _merged(group: Sequence[Finding]) -> Finding:
    first, *others = group
    if not others:
        return first
    names = [finding.node or "" for finding in others]
    per_node = max(1, MAX_EVIDENCE // len(group))
    return replace(
        first,
        node=None,
        about=tuple(subject for finding in group for subject in finding.about),
        breaks=tuple(subject for finding in group for subject in finding.breaks),
        links=first.links if all(finding.links == first.links for finding in others) else (),
        what=f"{first.what.rstrip('.')}. The same applies to {format_list(names, most=MAX_LISTED)}.",
        place=first.place if all(finding.place == first.place for finding in others) else "",
        evidence=tuple(item for finding in group for item in finding.evidence[:per_node])[:MAX_EVIDENCE],
        remedies=tuple(dict.fromkeys(remedy for finding in group for remedy in finding.remedies)),
        ruled_out=tuple(text for text in first.ruled_out if all(text in finding.ruled_out for finding in others)),
    )
