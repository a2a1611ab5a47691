"""Adds the results of a recent `corotui network --prove` to the findings. Pure."""

from collections.abc import Sequence
from dataclasses import replace

from corotui.cluster.finding import PACKET_LOSS, SETTLING, UNEXPLAINED, Evidence, Finding, Severity
from corotui.diagnosis.doctor.assess.details import MAX_EVIDENCE
from corotui.monitor.links import LINK_DOWN

_PACKET_CODES = frozenset({"silent-drop", LINK_DOWN, "path-mtu-small", PACKET_LOSS})
_NO_CAUSE_CODES = frozenset({SETTLING, UNEXPLAINED})
_PROBLEM_SEVERITIES = (Severity.ERROR, Severity.WARNING)
_PROBE_CURRENT = 60.0
"""Maximum age in seconds at which the result of a network probe is treated as the current state."""
_PROBE_EXPIRED = 600.0
"""Maximum age in seconds at which the result of a network probe is used as evidence."""


def with_probe(findings: Sequence[Finding], probed: Sequence[Finding], age: float) -> tuple[Finding, ...]:
    """Merge the results of a network probe that ran `age` seconds ago into the findings.

    A probe result becomes dated evidence for a finding about the same path, and never makes that finding certain. A
    recent result also replaces a finding that has no cause, or is added if the node has no other error or warning.
    """
    problems = [result for result in probed if result.severity in _PROBLEM_SEVERITIES] if age <= _PROBE_EXPIRED else []
    merged = [_with_result(finding, problems, age) for finding in findings]
    if age <= _PROBE_CURRENT:
        existing = [finding for finding in merged if finding.severity in _PROBLEM_SEVERITIES]
        merged += [result for result in problems if not any(_may_share_node(finding, result) for finding in existing)]
    return tuple(merged)


def _with_result(finding: Finding, probed: Sequence[Finding], age: float) -> Finding:
    found = next((result for result in probed if _may_share_path(finding, result)), None)
    if found is None or finding.code not in _PACKET_CODES | _NO_CAUSE_CODES:
        return finding
    if finding.code in _NO_CAUSE_CODES and age <= _PROBE_CURRENT:
        return replace(found, evidence=(*found.evidence, *finding.evidence)[:MAX_EVIDENCE])
    evidence = Evidence(found.what, found.node, f"corotui network --prove, {age:.0f} s ago")
    return replace(finding, evidence=(evidence, *finding.evidence)[:MAX_EVIDENCE])


def _may_share_path(finding: Finding, probed: Finding) -> bool:
    has_other_links = bool(finding.links and probed.links) and set(finding.links).isdisjoint(probed.links)
    return _may_share_node(finding, probed) and not has_other_links


def _may_share_node(finding: Finding, probed: Finding) -> bool:
    """True if the two findings can refer to the same node."""
    return finding.node is None or probed.node in (None, finding.node)
