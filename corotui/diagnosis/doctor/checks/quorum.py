"""Checks for the cluster as a whole: split brain, loss of quorum and membership changes."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import takewhile

from corotui.cluster.basis import REPORTED, SEEN, inferred
from corotui.cluster.extent import belongs_to, lasting, moment
from corotui.cluster.finding import (
    OUTPUT_TOO_LARGE,
    OUTPUT_UNUSABLE,
    PEERS_NOT_CHECKED,
    RESTARTS,
    SEPARATE_RINGS,
    SETTLING,
    SPLIT_BRAIN,
    TOOL_HUNG,
    TRANSIENT_CODES,
    UNEXPLAINED,
    VIEWS_DISAGREE,
    Evidence,
    Finding,
    Remedy,
    Severity,
)
from corotui.cluster.finding_codes import part_of
from corotui.cluster.gaps import Topic
from corotui.cluster.limits import joined
from corotui.cluster.phrasing import conjugate, format_clock, format_count, format_datetime
from corotui.cluster.subject import Part, Subject
from corotui.diagnosis.doctor.assess.assessment import assess_findings
from corotui.diagnosis.doctor.checks.daemon import unit_changes
from corotui.diagnosis.doctor.checks.daemon_loops import has_lost_its_job
from corotui.diagnosis.doctor.checks.dead_nodes import WAITS_FOR_ALL
from corotui.diagnosis.doctor.checks.qnetd import with_host_state
from corotui.diagnosis.doctor.checks.shared.remedies import reload_remedy
from corotui.diagnosis.doctor.checks.shared.repetition import disturbed_by_node
from corotui.diagnosis.doctor.checks.shared.traffic import exited_recently, is_accounted_for
from corotui.diagnosis.doctor.collect.context import DiagnosisContext
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.logs.errors.conditions import without_ended
from corotui.logs.journal import logged_at
from corotui.logs.kinds import LogKind
from corotui.logs.messages.explain import last_line, matches_entry
from corotui.logs.recognize import lines_of_kind
from corotui.monitor.forced_quorum import QUORUM_FORCED
from corotui.monitor.membership import DEVICE_NOT_VOTING, MAJORITY_LOST, QUORUM_UNKNOWN, SURPLUS_MEMBER, VOTES_DIFFER
from corotui.monitor.pacemaker_checks.nodes import partition_stop
from corotui.monitor.proxmox import pmxcfs
from corotui.monitor.quorum_device.qdevice import find_qdevice_faults
from corotui.past.ring.model import MANY_FAILURES, DisturbanceKind
from corotui.past.ring.recurrence import is_overdue, overdue_in

_RESTART_WINDOW = 60.0  # seconds
_STOP_DURATION = 5.0  # seconds from the request to stop corosync until the node has left
_MAX_AGE = 30 * 60  # seconds after which a scheduling pause is no longer reported
_AFTERMATH = 30.0  # seconds for which a pause can be the reason why links, memberships and resources are recovering
_TOOL = "corosync-quorumtool -s"
_WAIT_FOR_ALL = "With wait_for_all, all nodes must be online to gain quorum after a start or a loss of quorum."
"""Explains wait_for_all to the user.

Observed on corosync 3.1.9: runtime.votequorum.wait_for_all_status returns to 1 after a loss of quorum.
"""


def split_brain(context: DiagnosisContext) -> Iterator[Finding]:
    """`split-brain`, `separate-rings`: the merged views of the nodes show more than one quorate partition."""
    configured = not all(own.is_package_sample for own in context.summaries.values())
    for finding in context.ring.findings:
        if finding.code == SEPARATE_RINGS and configured:
            yield finding
        if finding.code == SPLIT_BRAIN:
            yield replace(finding, remedies=(partition_stop([view for view in context.ring.nodes if view.quorate]),))


def unexpected_members_or_votes(context: DiagnosisContext) -> Iterator[Finding]:
    """`not-expected`, `votes-differ`: the cluster has members or votes that the cluster directory does not define.

    While links are down, the membership is changing and the vote counts may be stale. `votes-differ` then has no fix,
    and is omitted if another error explains the state.
    """
    settled = all(link.connected for node in context.nodes for link in node.view.links)
    for finding in context.ring.findings:
        if finding.code == SURPLUS_MEMBER:
            manual = (
                f"If {finding.node} was removed from the cluster, stop and disable corosync on it. "
                "If it belongs in the cluster, add it to cluster.toml and to the nodelist."
            )
            remedy = Remedy(f"remove {finding.node} from the cluster, or add it to cluster.toml", manual=manual)
            yield replace(finding, remedies=(remedy,))
        elif finding.code == VOTES_DIFFER and settled:
            yield replace(finding, remedies=_reload_votes(context))
        elif finding.code == VOTES_DIFFER and not context.has_error:
            basis = inferred("Run `corotui status` when all links are up. It is a fault if the votes still differ.")
            yield replace(finding, severity=Severity.WARNING, basis=basis, about=(Subject(Part.AGREEMENT),))


def forced_quorum(context: DiagnosisContext) -> Iterator[Finding]:
    """`quorum-forced`: the votes were changed by hand, and nodes are still missing."""
    yield from (finding for finding in context.ring.findings if finding.code == QUORUM_FORCED)


def _reload_votes(context: DiagnosisContext) -> tuple[Remedy, ...]:
    """Return a remedy that reloads corosync.conf, which undoes vote changes made with corosync-quorumtool."""
    member = next((node.name for node in context.nodes if node.is_running), None)
    if member is None or not context.can_reload():
        return ()
    return (reload_remedy("reload the votes from corosync.conf", member),)


def qdevice_faults(context: DiagnosisContext) -> Iterator[Finding]:
    """`qnetd-unreachable`, `qdevice-…`: the quorum device is not voting, or is about to lose its vote."""
    reports = [node.qdevice for node in context.nodes if node.qdevice is not None]
    findings = find_qdevice_faults(reports, context.reference_summary.cluster_name or "", context.ring.members)
    if not any(finding.severity is Severity.ERROR for finding in findings):
        # The explanation of `corotui status` refers the user to the doctor.
        why = "The cluster tolerates fewer failures than intended. Run `journalctl -u corosync-qdevice` on the nodes."
        for item in context.ring.findings:
            if item.code == DEVICE_NOT_VOTING:
                findings += (item if item.node in context.ring.unchecked else replace(item, why=why),)
    yield from with_host_state(context, findings)


def unexplained(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`unknown`: a node is outside the cluster for no known reason. The evidence is the end of its log.

    Without quorum every node counts as outside, so a node that is only waiting for the others is not reported.
    """
    if not context.is_outside_ring(node.name) or is_accounted_for(context, node.name):
        return
    if context.ring.quorate or not node.view.members:
        lines = (node.journal or node.log)[-6:]
        if not lines and node.has_read(Topic.LOGS):
            lines = ("the log is empty",)
        yield Finding(
            Severity.ERROR,
            UNEXPLAINED,
            f"{node.name} is not a cluster member, and the cause is unknown.",
            why="The last lines of the node's log may show the cause.",
            evidence=(*unit_changes(node), *(Evidence(line, node.name, "journal") for line in lines)),
            basis=inferred(
                f"Run `corosync-quorumtool -s` on {node.name}, and check whether the node has joined since."
            ),
        )


def answer_unusable(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`answer-unusable`: corosync's tools report a different membership on one member than on the other members."""
    members = {*context.ring.members}
    view = node.view
    if node.name not in members - context.explained or (view.running and view.quorate and {*view.members} == members):
        return
    if view.members and context.has_error:
        return  # the tools work, and the known error is changing the membership
    why = "corosync may be rejecting its tools, a tool may be broken, or the membership may be changing."
    remedies: tuple[Remedy, ...] = ()
    if view.members:
        why = "The membership may be changing, or a copy of the node, such as a cloned VM, may have its place."
        manual = "If this stays, look for a second machine with the node's address, and shut that one down."
        remedies = (Remedy(f"look for a copy of {node.name}", privileged=False, manual=manual),)
    yield Finding(
        Severity.ERROR,
        OUTPUT_UNUSABLE,
        f"The other nodes list {node.name} as a member, but its own corosync tools do not confirm this.",
        why=why,
        remedies=remedies,
        evidence=(
            Evidence(_describe_own_view(node), node.name, _TOOL),
            Evidence(f"the cluster members are {joined(context.ring.members, '+')}"),
        ),
        basis=SEEN,
    )


def unhealthy_without_cause(context: DiagnosisContext) -> Iterator[Finding]:
    """Yield the findings of `corotui status` if no cause was found, so an unhealthy cluster is not shown as healthy.

    A loss of quorum is reported by `quorum_lost` instead.
    """
    ring = context.ring
    if ring.healthy or not ring.quorate or context.has_error:
        return
    reported_elsewhere = (*pmxcfs.CODES, PEERS_NOT_CHECKED, QUORUM_FORCED)
    findings = [finding for finding in ring.findings if finding.code not in reported_elsewhere]
    errors = [finding for finding in findings if finding.severity is Severity.ERROR and finding.code != "daemon-hung"]
    incomplete = (TOOL_HUNG, OUTPUT_TOO_LARGE)  # these report missing data, not a cause
    if errors or any(
        finding.severity is Severity.WARNING and finding.code not in incomplete for finding in context.found
    ):
        yield from errors
        return
    yield from (replace(finding, severity=Severity.ERROR) for finding in findings)


def _describe_own_view(node: NodeEvidence) -> str:
    if not node.view.running or not node.view.members:
        return node.view.error or "the tools list no members"
    return f"members {joined(node.view.members, '+')}, {'quorate' if node.view.quorate else 'not quorate'}"


def membership_forming(context: DiagnosisContext) -> Iterator[Finding]:
    """`settling`: the nodes are forming a new membership, but corosync's tools still list the previous members."""
    forming = [node for node in context.nodes if node.is_forming and node.view.running]
    if forming and not context.has_error:
        yield Finding(
            Severity.ERROR,
            SETTLING,
            "The nodes are forming a new membership.",
            why="This normally takes a few seconds. If it persists, check for packet loss with "
            "`corotui network --prove`.",
            evidence=tuple(
                Evidence(
                    "gather_entered increased, operational_entered did not", node.name, "corosync-cmapctl -m stats"
                )
                for node in forming
            ),
            basis=inferred("Run `corotui status` in 10 s. It is a fault only if a node is then missing or hung."),
        )


def scheduling_pause(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`scheduling-pause`: corosync recorded that it was not scheduled for longer than the token timeout allows.

    This happens if a virtual machine is paused or a machine is overloaded. corosync also records its own startup as a
    pause (3.1.7), so a pause from before the first log line is ignored: it cannot be distinguished from a startup.
    """
    if node.view.last_pause is None:
        return
    at, seconds = node.view.last_pause
    lines = node.journal or node.log
    known_from = logged_at(lines[0]) + 1 if lines else 0.0  # log timestamps have a resolution of 1 s
    if at / 1000 < max(known_from, node.now - _MAX_AGE) or _is_during_startup(lines, str(at)):
        return
    paused_at = at / 1000 - node.clock_offset
    manual = (
        f"If the token was lost, `corotui why --at '{format_datetime(paused_at)}'` shows what the node was doing. "
        "Common causes are snapshots, live migration and overcommitted hosts. If totem.token is too short for such a "
        "pause, `corotui review` proposes a value."
    )
    logged = [logged_at(line) - node.clock_offset for line in _lines_about_pauses(node.journal)]
    basis = REPORTED
    if seconds <= 1:
        basis = inferred("Run `corotui why`. Such a short pause is a fault only if a token was lost at that time.")
    is_over = node.now - at / 1000 > _AFTERMATH
    often = f" (the latest of {len(logged)} pauses since {format_clock(logged[0])})" if logged[1:] else ""
    yield Finding(
        Severity.WARNING,
        "scheduling-pause",
        f"corosync on {node.name} reported a pause of {seconds:.1f} s{often}.",
        why="The machine was paused or overloaded, or corosync was blocked. A node that pauses for too long is "
        "declared dead.",
        evidence=(Evidence(f"not scheduled for {seconds:.1f} s", node.name, "stats.schedmiss"),),
        remedies=(Remedy("remove the cause of the pause", manual=manual),),
        is_dormant=_has_left_since(context, node.name, paused_at),
        may_be_over=is_over,
        at=paused_at if is_over else None,
        basis=basis,
    )


def _has_left_since(context: DiagnosisContext, name: str, at: float) -> bool:
    """True if a node's present absence began after a time. corosync records a pause when it has ended."""
    stability = context.ring.stability
    absences = stability.unplanned(DisturbanceKind.ABSENCE) if stability else []
    return any(item.node == name and item.seconds is None and item.at > at for item in absences)


def _lines_about_pauses(lines: Sequence[str]) -> list[str]:
    """Return one line for each pause. Totem reports the same pause again, without a stamp."""
    return [line for line, event in lines_of_kind(lines, LogKind.PAUSE) if event.stamp]


def paused_between_samples(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`scheduling-pause`: corosync was paused between two samples, which explains unanswered pings."""
    if node.view.last_pause and node.now - node.view.last_pause[0] / 1000 < node.seconds_between:
        for finding in scheduling_pause(context, node):
            yield replace(finding, breaks=(Subject(Part.DELIVERY, node.name), Subject(Part.AGREEMENT)))


def _is_during_startup(lines: tuple[str, ...], stamp: str) -> bool:
    """True if the pause with this stamp was logged during startup, before corosync loaded its services."""
    logged = next((line for line, event in lines_of_kind(lines, LogKind.PAUSE) if event.stamp == stamp), None)
    index = len(lines) if logged is None else lines.index(logged)
    after = takewhile(lambda line: not matches_entry(line, "ready"), lines[index:])
    return any(matches_entry(line, "services") for line in after)


def repeated_restarts(context: DiagnosisContext) -> Iterator[Finding]:
    """`restarts`: a node left the cluster cleanly and rejoined several times within a minute."""
    stability = context.ring.stability
    if stability is None:
        return
    for node in context.nodes:
        name = node.name
        times = stability.departure_times(name)
        if not any(other.ring_log for other in context.nodes):
            times = max(times, _departures_in_journals(context, name), key=len)
        times = [at for at in times if not _was_stopped_by_corotui(node, at)]
        recent = [at for at in times if max(times) - at < _RESTART_WINDOW]
        if node.is_down and not exited_recently(node):
            continue  # the node stayed down, which `daemon-stopped` reports
        if has_lost_its_job(node, "corosync"):
            continue
        if _has_certain_fault(context, name):
            continue  # it either explains the departures, or has followed them
        if len(recent) >= MANY_FAILURES and not is_overdue(recent, node.view.taken_at):
            basis = SEEN
            if not node.view.running:  # a second sample shows whether the node returns
                basis = inferred(f"Run `corotui status` in 10 s. It confirms the restarts if {name} is back.")
            yield Finding(
                Severity.WARNING,
                RESTARTS,
                f"{name} keeps leaving the cluster ({len(recent)} times since {format_clock(min(recent))}).",
                node=name,
                why="A script or timer may be restarting corosync, or corosync or its network keeps failing.",
                evidence=(Evidence(f"{name} left the cluster {len(recent)} times", None, "journal"),),
                remedies=(
                    Remedy(
                        "find the cause of the restarts",
                        name,
                        manual=f"Run `journalctl -n 200` on {name}, and read what precedes each stop of corosync.",
                    ),
                ),
                breaks=(Subject(Part.MEMBERSHIP, name),) if context.is_outside_ring(name) else (),
                disturbs=disturbed_by_node(context, name),
                overdue_in=overdue_in(recent, node.view.taken_at),
                at=None if context.is_outside_ring(name) else max(recent),
                basis=basis,
            )


def _was_stopped_by_corotui(node: NodeEvidence, left_at: float) -> bool:
    """True if a change by corotui has caused the node's departure at that time."""
    for end in node.runs.ends:
        stopped_at = end.at - node.clock_offset
        is_its_stop = belongs_to(moment(left_at), lasting(stopped_at - 1, stopped_at + _STOP_DURATION))
        if end.daemon == "corosync" and end.by_corotui and is_its_stop:
            return True
    return False


def _has_certain_fault(context: DiagnosisContext, name: str) -> bool:
    """True if something other than its stopped daemon is known to keep a node out of the cluster."""
    for finding in context.found:
        is_of_daemon = part_of(finding.code) in (Part.COROSYNC, Part.PACEMAKER, Part.RESTARTS)
        if finding.node == name and finding.severity is Severity.ERROR and finding.certain and not is_of_daemon:
            return True
    return False


def _departures_in_journals(context: DiagnosisContext, name: str) -> list[float]:
    """Return a node's departures from the last lines of the journals, as the reports of 0.4.0 and earlier have them.

    Those lines may lack the node's returns, without which the record of the past sees a single absence.
    """
    longest: list[float] = []
    for node in context.nodes:
        times = []
        for line, event in lines_of_kind(node.journal, LogKind.MEMBERSHIP):
            is_isolated = 2 * len(event.left) > len(context.nodes)
            if context.node_ids.get(name) in event.left and not is_isolated:
                times.append(logged_at(line) - node.clock_offset)
        longest = max(longest, times, key=len)
    return longest


def is_settling(findings: Sequence[Finding], *severities: Severity) -> bool:
    """True if a finding of one of the given severities shows a membership change, and all errors are transient."""
    changes = (SETTLING, VIEWS_DISAGREE)
    return any(finding.code in changes and finding.severity in severities for finding in findings) and all(
        finding.code in TRANSIENT_CODES for finding in findings if finding.severity is Severity.ERROR
    )


def quorum_lost(context: DiagnosisContext) -> Iterator[Finding]:
    """`majority-lost`, unless the membership is still forming; `quorum-unknown` if unreachable nodes may have it."""
    running = [node for node in context.nodes if node.is_running]
    for finding in context.ring.findings:
        if finding.code == QUORUM_UNKNOWN:
            yield from _waiting_for(context, running)
            yield finding
        elif finding.code == MAJORITY_LOST and not is_settling(assess_findings(context.found), Severity.ERROR):
            yield from _too_many_votes(context, running)
            if any(map(_waits_for_all, running)):  # an effect is shown only with its headline
                finding = replace(finding, what=f"{finding.what} {_WAIT_FOR_ALL}")
            yield finding


def _waiting_for(context: DiagnosisContext, running: Sequence[NodeEvidence]) -> Iterator[Finding]:
    """`waits-for-all`: the running nodes have enough votes, but wait_for_all withholds quorum until all nodes join."""
    waiting = [
        node
        for node in running
        if not node.view.quorate and _waits_for_all(node) and (node.view.total_votes or 0) >= (node.view.quorum or 0)
    ]
    if waiting:
        name = waiting[0].name
        missing = joined(context.ring.unheard)
        votes = (
            (f"{format_count(node.view.total_votes or 0, 'vote')}, {node.view.quorum} needed", node.name)
            for node in waiting
        )
        yield Finding(
            Severity.ERROR,
            WAITS_FOR_ALL,
            f"{joined([node.name for node in waiting])} {conjugate('is', waiting)} waiting for "
            f"{missing} (wait_for_all).",
            node=name if len(waiting) == 1 else None,
            why=_WAIT_FOR_ALL,
            evidence=tuple(Evidence(text, node, _TOOL) for text, node in votes),
            remedies=(Remedy(f"start {missing}", manual="Quorum returns when all nodes have joined."),),
            basis=REPORTED,
        )


def _too_many_votes(context: DiagnosisContext, running: Sequence[NodeEvidence]) -> Iterator[Finding]:
    """`votes-differ`: the cluster has no quorum because it expects more votes than corosync.conf defines."""
    configured = context.effects.expected_votes
    affected = [node for node in running if configured is not None and (node.view.expected_votes or 0) > configured]
    if affected:
        yield Finding(
            Severity.ERROR,
            VOTES_DIFFER,
            f"The cluster expects {affected[0].view.expected_votes} votes, but corosync.conf defines {configured}.",
            why="Quorum is calculated from the expected votes of the running daemons. The value may have been changed "
            "with `corosync-quorumtool -e`, or a removed node may still be counted.",
            evidence=tuple(
                Evidence(f"expected votes: {node.view.expected_votes}", node.name, _TOOL) for node in affected
            ),
            remedies=_reload_votes(context),
            basis=REPORTED,
        )


def _waits_for_all(node: NodeEvidence) -> bool:
    view = node.view
    enough = view.total_votes is not None and view.quorum is not None and view.total_votes >= view.quorum
    logged = last_line(without_ended(node.journal[-30:]), "waiting-for-all")
    return (enough and "WaitForAll" in view.flags) or logged is not None
