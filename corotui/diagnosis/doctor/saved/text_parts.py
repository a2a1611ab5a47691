"""Run the checks that apply to each status output and corosync.conf in the input. No I/O."""

from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import replace

from corotui.cluster.basis import REPORTED, SEEN
from corotui.cluster.finding import Evidence, Finding, Remedy, Severity
from corotui.cluster.phrasing import format_list
from corotui.cluster.short_names import comparable_name
from corotui.cluster.subject import Part, Subject
from corotui.diagnosis.doctor.saved.archives import ArchivedNode
from corotui.diagnosis.doctor.saved.conf import conf_findings
from corotui.diagnosis.doctor.saved.error_findings import entry_remedies
from corotui.diagnosis.doctor.saved.node_facts import SavedFacts
from corotui.diagnosis.doctor.saved.results import PartResults
from corotui.diagnosis.doctor.saved.status.comparison import (
    NodeQuorum,
    compare_statuses,
    link_findings,
    membership_findings,
)
from corotui.diagnosis.doctor.saved.status.corosync import (
    NodeLinks,
    conclusion,
    explain_quorum,
    read_links,
    read_quorum,
)
from corotui.diagnosis.doctor.saved.status.findings import status_findings
from corotui.diagnosis.doctor.saved.status.proxmox_ha import DAEMON_SILENT, read_ha_status
from corotui.diagnosis.doctor.saved.status.reader import SavedStatus, read_status
from corotui.diagnosis.doctor.saved.status.units import read_unit, unit_findings
from corotui.logs.messages.dictionary import ExplainedMessage
from corotui.logs.pasted.parts import PartKind, TextPart
from corotui.monitor.pacemaker_checks.nodes import failures_of, remembered_node
from corotui.monitor.tools import parse_quorum
from corotui.patterns import regex
from corotui.ssh.remote_script import text_seen
from corotui.stack.pacemaker.surplus_nodes import surplus_members

_LEFT_CONSTRAINT = regex(r"\bcli-(?:ban|prefer)-[\w.-]{1,200}?(?=-rule|[^\w.-])")
_ENTRIES = {
    "majority-lost": "pacemaker-quorum-lost",
    "node-unclean": "node-unclean",
    "node-unfenceable": "fencing-unconfigured",
    "pacemaker-unknown": "status no-controller",
    "node-offline": "status node-offline",
    "pacemaker-not-joined": "status node-pending",
    "node-standby": "status node-standby",
    "resource-stopped": "status resource-stopped",
    "resource-not-promoted": "status resource-unpromoted",
    **dict.fromkeys(("pacemaker-maintenance", "node-maintenance", "resource-unmanaged"), "status unmanaged"),
}
"""The key under which `explain --json` lists each finding."""
_CODES = {
    "status quorum-missing": "majority-lost",
    "status quorum-waiting": "waiting-for-all",
    "status device-dead": "qdevice-not-running",
    "status device-not-voting": "qdevice-no-vote",
    "status link-disconnected": "link-down",
    "status node-disconnected": "link-down",
}
"""The code with which the doctor reports the same state on a running cluster."""


def check_parts(
    parts: Sequence[TextPart], archived: Sequence[ArchivedNode] = (), surplus: Collection[str] = ()
) -> PartResults:
    """Return what the parts and the statuses in archives show. The `surplus` nodes are reported elsewhere."""
    results = PartResults()
    statuses = [node.status for node in archived if node.status is not None]
    outputs = [(node, text_seen(node.outputs, "quorumtool")) for node in archived]
    quorums = [NodeQuorum(node.name, quorum) for node, text in outputs if (quorum := parse_quorum(text))]
    facts = SavedFacts(parts)
    links = []
    for part in parts:
        if part.kind in (PartKind.ADDRESSES, PartKind.HOSTS):
            continue
        if part.kind is PartKind.CONF:
            results.conf += conf_findings(part, facts)
            if not part.is_whole_conf:
                results.skipped[part] = "most checks of a corosync.conf that is incomplete or has placeholders"
        elif part.kind is PartKind.CIB_TEXT:
            results.skipped[part] = "Pacemaker's configuration as text; save it with `cibadmin --query`"
            results.conf += _left_constraints(part)
        elif part.kind in (PartKind.UNIT, PartKind.UNIT_PROPERTIES):
            _add_unit(results, part)
        elif part.kind is PartKind.PROXMOX_HA:
            findings, unclear = read_ha_status(part)
            results.units += findings
            results.unread += unclear
        elif part.kind is PartKind.QUORUM:
            quorums += _add_quorum(results, part)
        elif part.kind is PartKind.LINKS:
            links.append(_add_links(results, part))
        elif status := read_status(part):
            statuses.append(status)
        else:
            results.skipped[part] = "an incomplete status of Pacemaker"
            results.has_unread_status = True
    results.units = _without_repeated_units(results.units)
    results.skipped.update(facts.unused())
    results.unread += facts.unjudged_lines()
    disagreements = list(membership_findings(quorums)) or list(link_findings(links))
    results.corosync += disagreements
    read = [quorum.status.quorate is not None for quorum in quorums]
    results.shows_quorum = not disagreements and any(read)
    picture = compare_statuses(statuses)
    results.statuses = picture.current
    results.unread += [line for status in picture.current if status.unread and picture.doubts for line in status.unread]
    results.doubts = picture.doubts
    if read and not any(read):
        results.doubts += ("The output of corosync does not show whether the cluster has quorum.",)
    results.pacemaker += picture.findings
    confs = [part.text.encode() for part in parts if part.is_whole_conf]
    for status in picture.current:
        left = [name for name in surplus_members(status.state, confs) if name not in surplus]
        results.pacemaker += [replace(remembered_node(name, None), severity=Severity.WARNING) for name in left]
        _add_status(results, _without_running_elsewhere(status, picture.current), (*surplus, *left))
    return results


def _left_constraints(part: TextPart) -> Iterator[Finding]:
    if names := list(dict.fromkeys(_LEFT_CONSTRAINT.findall(part.text))):
        manual = "Unless it is still wanted, remove it with `pcs resource clear NAME` or `crm resource clear NAME`."
        yield Finding(
            Severity.WARNING,
            "constraint-left-over",
            f"A move or ban command has left {format_list(names, most=4)}.",
            why="Such a constraint also applies in a failover.",
            remedies=(Remedy("remove the constraint", manual=manual),),
            basis=SEEN,
        )


def _without_repeated_units(findings: Sequence[Finding]) -> list[Finding]:
    """If a unit on an unknown or the same node is down, that explains why `ha-manager status` calls it dead."""
    kept = list(findings)
    for silent in [finding for finding in findings if finding.code == DAEMON_SILENT]:
        for unit in [other for other in kept if other.code == "unit-down" and other.about == silent.about][:1]:
            if comparable_name(unit.node or silent.node or "") == comparable_name(silent.node or ""):
                kept[kept.index(silent)] = replace(silent, evidence=(Evidence(unit.what, unit.node, "systemctl"),))
                kept.remove(unit)
    return kept


def _add_unit(results: PartResults, part: TextPart) -> None:
    unit = read_unit(part)
    if unit is not None:
        results.units += unit_findings(unit, part.host)
    elif part.kind is PartKind.UNIT_PROPERTIES or "Active: " in part.text:
        results.unread += [line for line in part.lines if "Active" in line and line.strip() != "ActiveState=active"]


def _add_quorum(results: PartResults, part: TextPart) -> list[NodeQuorum]:
    """Add what the output of one node shows, and return its quorum for the comparison with the others."""
    quorum = read_quorum(list(filter(None, map(str.strip, part.lines))))
    if quorum is None:
        return []
    _add_conclusions(results, explain_quorum(quorum))
    return [NodeQuorum(part.host, quorum)]


def _add_links(results: PartResults, part: TextPart) -> NodeLinks:
    lines = list(filter(None, map(str.strip, part.lines)))
    links = read_links(lines)
    _add_conclusions(results, links.conclusions)
    if not links.conclusions:  # `corosync-cfgtool -n` lists only the nodes that it reaches
        results.unread += lines[:1]
    return links


def _add_conclusions(results: PartResults, conclusions: Iterable[ExplainedMessage]) -> None:
    for found in conclusions:
        entry = found.message
        results.entries.append(found)
        if entry.severity != "info":
            code = _CODES.get(entry.key, entry.key.removeprefix("status "))
            finding = Finding(Severity(entry.severity), code, found.sentence, why=entry.means, basis=REPORTED)
            about = () if entry.part is Part.OTHER else (Subject(entry.part),)
            results.corosync.append(replace(finding, remedies=entry_remedies(entry), about=about))


def _without_running_elsewhere(status: SavedStatus, current: Sequence[SavedStatus]) -> SavedStatus:
    """A partition without quorum lists a resource as stopped while the partition with quorum runs it."""
    state = status.state
    if state.quorate:
        return status
    quorate = [other.state for other in current if other.shows_quorum and other.state.quorate]
    running = {resource.name for other in quorate for resource in other.resources if resource.is_serving}
    kept = tuple(resource for resource in state.resources if resource.nodes or resource.name not in running)
    return replace(status, state=replace(state, resources=kept))


def _add_status(results: PartResults, status: SavedStatus, surplus: Collection[str]) -> None:
    """Add what a status of Pacemaker shows. The `surplus` nodes are already reported as missing from corosync.conf."""
    state = status.state
    nodes = tuple(node for node in state.nodes if node.unclean or node.name not in surplus)
    findings = status_findings(replace(status, state=replace(state, nodes=nodes)))
    results.pacemaker += findings
    results.entries += _entries(status, findings)
    results.has_exit_reason = results.has_exit_reason or status.has_exit_reason
    results.failed.update(failure.resource for failure in state.failures)
    results.stopped.update(resource.name for resource in state.missing)
    for resource in state.resources:
        if resource.failed or resource.name in results.failed:
            results.failed.update((resource.name, resource.agent.rpartition(":")[2]))


def _entries(status: SavedStatus, findings: Sequence[Finding]) -> Iterator[ExplainedMessage]:
    state = status.state
    for finding in findings:
        if finding.code in _ENTRIES:
            found = conclusion(_ENTRIES[finding.code], finding.what)
            yield replace(found, message=replace(found.message, means=finding.why or finding.what, causes=()))
    lists = {
        "status resource-failed": [item.name for item in state.resources if item.failed],
        "status resource-stopped": [
            item.name for item in state.missing if not item.nodes and failures_of(state, item.name)
        ],
        "status past-failures": [f"{item.task} of {item.resource} on {item.node}" for item in state.failures],
        "status past-fence-failures": [f"{item.task} of {item.resource}" for item in state.fence_failures],
        "status fencing-pending": list(state.pending_fencing),
    }
    for key, items in lists.items():
        if items:
            yield conclusion(key, format_list(items, most=10))
    if status.is_whole and not findings:
        online = format_list([node.name for node in state.nodes if node.online], most=10)
        yield conclusion("status pacemaker-healthy", f"Online: {online}.")
