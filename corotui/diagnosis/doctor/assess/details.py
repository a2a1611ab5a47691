"""Applies the general methods that say more about a finding. Pure.

A method changes only the words, the evidence and the advice of one finding. What was found, and its role, stay.
"""

from collections.abc import Callable, Sequence
from dataclasses import replace

from corotui.cluster.finding import UNEXPLAINED, Finding
from corotui.cluster.gaps import Topic
from corotui.conf.constants import AUTHKEY_PATH
from corotui.diagnosis.doctor.assess import path_hints
from corotui.diagnosis.doctor.assess.explanations import with_errors_and_differences
from corotui.diagnosis.doctor.checks import logged_errors
from corotui.diagnosis.doctor.collect.context import DiagnosisContext, addresses_of
from corotui.monitor.links import LINK_DOWN

MAX_EVIDENCE = 8
_ISOLATION_CODES = frozenset({UNEXPLAINED, LINK_DOWN, "silent-drop", "host-firewall", "host-firewall-out"})
_METHODS: tuple[Callable[[DiagnosisContext, Finding], Finding], ...] = (
    path_hints.with_local_suspect,
    path_hints.with_arp_failure,
    logged_errors.with_logged_reason,
)


def with_details(context: DiagnosisContext, findings: Sequence[Finding]) -> list[Finding]:
    """Return the same findings in the same order, each with what the general methods add."""
    described = []
    for finding in findings:
        for method in _METHODS:
            finding = method(context, finding)
        described.append(
            replace(finding, evidence=finding.evidence[:MAX_EVIDENCE], ruled_out=_rule_out(context, finding))
        )
    return with_errors_and_differences(context, described)


def _rule_out(context: DiagnosisContext, finding: Finding) -> tuple[str, ...]:
    """Return the other causes of a node's isolation that the evidence excludes, with the reason for each."""
    node = context.node(finding.node) if finding.node else None
    if node is None or not node.facts.taken_at or finding.code not in _ISOLATION_CODES:
        return ()
    if not node.is_running or not context.is_outside_ring(node.name):
        return ()
    key = context.authkey(node)
    other_keys = [context.authkey(other) for other in context.nodes if other is not node]
    other_hashes = {other_key.sha256 for other_key in other_keys if other_key is not None}
    own = context.own_ips(node.name).values()
    present = [ip for ips in own for ip in ips if ip in addresses_of(node)]
    excluded = []
    may_use_old_key = any(other.loaded.may_differ_since_start("corosync", AUTHKEY_PATH) for other in context.nodes)
    has_all_keys = all(other.has_read(Topic.AUTHKEY, Topic.FILES) for other in context.nodes)
    if key is not None and key.sha256 and other_hashes == {key.sha256} and has_all_keys and not may_use_old_key:
        excluded.append("wrong authkey (the hashes match)")
    has_same_conf = any(other.conf == node.conf for other in context.nodes if other is not node)
    if node.conf and node.conf == context.reference_conf and has_same_conf:
        excluded.append("different corosync.conf (the files are identical)")
    if present and len(present) >= len(own):
        excluded.append(f"missing address ({present[0]} is assigned)")
    return tuple(excluded)
