"""The findings about corosync in an archive from `sos report` or `crm report`. Pure.

An archive has no second sample and no firewall rules, and often covers only one node. Missing data is therefore never
treated as a fault.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from corotui.cluster.basis import SEEN, second_hand
from corotui.cluster.finding import Evidence, Finding, Severity
from corotui.cluster.phrasing import format_list
from corotui.conf.document import parse
from corotui.conf.version import Version, version_or_none
from corotui.diagnosis.doctor.assess.grouping import group_by_cause
from corotui.diagnosis.doctor.collect.context import choose_reference, differences
from corotui.diagnosis.doctor.saved.archives import ArchivedNode
from corotui.diagnosis.doctor.saved.error_findings import STILL_APPLIES
from corotui.logs.errors.summary import LoggedMessage, summarize_log
from corotui.logs.messages.explain import explain_line
from corotui.monitor.expected import ExpectedRing, names_from_conf
from corotui.monitor.links import LINK_DOWN
from corotui.monitor.membership import merge_views
from corotui.monitor.node_report import parse_report
from corotui.monitor.query import named_views
from corotui.setup.prerequisites.corosync import conf_diagnostics

_CLUSTER_CODES = ("daemon-stopped", "majority-lost", LINK_DOWN)
"""Codes of cluster findings that are valid even if the archive does not include all nodes."""
_MAX_ARCHIVE_MESSAGES = 20
"""Maximum number of findings from one node's archived log. The most recent messages are used."""


def diagnose_archive(nodes: Sequence[ArchivedNode]) -> tuple[Finding, ...]:
    """Return the findings about corosync on the archived nodes, errors first."""
    findings = _cluster_findings(nodes)
    for node in nodes:
        findings += _conf_findings(node)
    findings += _conf_differences(nodes)
    for node in nodes:
        messages = summarize_log(node.log).problems[-_MAX_ARCHIVE_MESSAGES:]
        findings += [logged_finding(node.name, message) for message in messages]
    grouped = group_by_cause(sorted(findings, key=lambda finding: finding.severity.rank))
    return tuple(sorted(grouped, key=lambda finding: finding.severity.rank))


def _release(node: ArchivedNode) -> Version | None:
    """Return the node's corosync release, from its package list or else from the last start in its log."""
    if node.version:
        return version_or_none(node.version)
    for line in reversed(node.log):
        found = explain_line(line, lambda message: message.key == "starting-up")
        if found is not None and (version := version_or_none(found.values.get("version", "").strip("(')"))):
            return version
    return None


def _cluster_findings(nodes: Sequence[ArchivedNode]) -> list[Finding]:
    """Return the cluster-wide findings from the archived tool output. Nodes missing from the archive are ignored."""
    names = {number: name for node in nodes for number, name in names_from_conf(node.conf).items()}
    reports = [parse_report(node.name, node.outputs, 0.0) for node in nodes if "quorumtool" in node.outputs]
    if not reports:
        return []
    ring = merge_views(named_views(reports, names), ExpectedRing(tuple(names.values())))
    return [finding for finding in ring.findings if finding.code in _CLUSTER_CODES]


def _conf_findings(node: ArchivedNode) -> Iterator[Finding]:
    """Yield the `corotui conf check` findings for a node's corosync.conf, if its corosync release is known."""
    release = _release(node)
    if node.conf is None or release is None:
        return
    for finding in conf_diagnostics(parse(node.conf), release, {}):
        if finding.severity in (Severity.ERROR, Severity.WARNING):
            yield replace(finding, node=node.name)


def _conf_differences(nodes: Sequence[ArchivedNode]) -> Iterator[Finding]:
    files: Mapping[str, bytes] = {node.name: node.conf for node in nodes if node.conf is not None}
    release = next((found for node in nodes if (found := _release(node)) is not None), None)
    if len(files) < 2 or release is None:
        return
    reference, holders = choose_reference(None, files, (), release)
    if reference is None:
        return
    for name, conf in files.items():
        changes = differences(conf, reference, release)
        if changes:
            yield Finding(
                Severity.WARNING,
                "conf-differs",
                f"corosync.conf on {name} differs from the file on {format_list(holders, most=3)}.",
                node=name,
                evidence=tuple(Evidence(change.phrase, name, "corosync.conf") for change in changes[:4]),
                basis=SEEN,
            )


def logged_finding(node: str, logged: LoggedMessage) -> Finding:
    """Return the finding for a log message. The finding is never an error, because the problem may be resolved."""
    message = logged.explanation.message
    times = f", {logged.count:,} times" if logged.count > 1 else ""
    causes = f"Common causes: {'; '.join(message.causes)}." if message.causes else ""
    next_steps = f"Next steps: {'; '.join(message.next_steps)}." if message.next_steps else ""
    return Finding(
        Severity.WARNING,
        message.key,
        message.means,
        node=node,
        why=" ".join(filter(None, (causes, next_steps))),
        evidence=(Evidence(logged.line, node, f"log{times}"),),
        basis=second_hand(STILL_APPLIES),
    )
