"""Causes that concern the ring as a whole: two rings, no majority, a membership that nobody can explain."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import takewhile

from corotui.cluster.finding import (
    ANSWER_UNUSABLE,
    BEYOND_LIMITS,
    SETTLING,
    TOOL_HUNG,
    TRANSIENT_CODES,
    UNEXPLAINED,
    VIEWS_DISAGREE,
    Evidence,
    Finding,
    Remedy,
    Severity,
)
from corotui.cluster.limits import joined
from corotui.cluster.phrasing import format_clock, format_count
from corotui.doctor.causes.daemon import unit_changes
from corotui.doctor.context import DiagnosisContext, logged_at
from corotui.doctor.evidence import NodeEvidence
from corotui.doctor.remedies import WAIT_FOR_PACEMAKER, reload_remedy
from corotui.doctor.traffic import ended_just_now, is_accounted_for
from corotui.messages import last_line, says
from corotui.ring.membership import (
    DEVICE_SILENT,
    MAJORITY_LOST,
    QUORUM_UNKNOWN,
    SEPARATE_RINGS,
    SPLIT_BRAIN,
    SURPLUS_MEMBER,
    VOTES_DIFFER,
)
from corotui.ring.qdevice import find_qdevice_faults
from corotui.ring.resources import STOPPED, pacemaker_findings

_MANY_LOSSES = 3
"""So many losses of a node in half an hour are more than one accident with its consequences."""
_HOSTS = re.compile(
    r"leave message\. failed: (?P<lost>[\d ]+)|host: (?P<silent>\d+) has no active links"
    r"|because host (?P<heard>\d+) joined| Members\[\d+\]: (?P<members>[\d ]+)",
    re.ASCII,
)
"""Messages of a daemon about other nodes, which it names by their ids."""
_LEFT = re.compile(r" was formed\. Members.* left: ([\d ]+)", re.ASCII)
_SHORTLY = 60.0  # seconds
_NOTICED = 10.0  # seconds within which the others miss a node, with a usual token
LOST_LATELY = "lost-lately"
"""Code of the finding for a node that was lost and is back."""
_MAX_AGE = 30 * 60  # seconds, of a pause
_TOOL = "corosync-quorumtool -s"
_WAIT_FOR_ALL = "With wait_for_all, a ring that was started or lost its quorum has it only once every node is there."
"""Seen with corosync 3.1.9: runtime.votequorum.wait_for_all_status is 1 again after a loss of quorum."""


def rings_apart(context: DiagnosisContext) -> Iterator[Finding]:
    """`split-brain` and `separate-rings`, as merging the views of all nodes found them."""
    configured = not all(own.is_package_sample for own in context.summaries.values())
    for finding in context.ring.findings:
        if finding.code == SEPARATE_RINGS and configured:
            yield finding
        if finding.code == SPLIT_BRAIN:
            rings = dict.fromkeys(view.members for view in context.ring.nodes if view.quorate)
            stops = " or ".join(f"`corotui stop {' '.join(members)}`" for members in rings)
            manual = f"Stop one side, the one whose changes may be lost, and only that one: {stops}. Then repair what "
            manual += "keeps them apart, and start it again."
            yield replace(finding, remedies=(Remedy("stop one side", privileged=False, manual=manual),))


def surplus(context: DiagnosisContext) -> Iterator[Finding]:
    """`not-expected` and `votes-differ`: the ring has members or votes that the cluster directory does not give it.

    While links are down the members change, and the votes may be those of an earlier ring. Then other errors say why.
    """
    settled = all(link.connected for node in context.nodes for link in node.view.links)
    for finding in context.ring.findings:
        if finding.code == SURPLUS_MEMBER:
            manual = (
                f"If {finding.node} was taken out of the cluster, stop and disable corosync there. "
                "If it belongs to the cluster, add it to cluster.toml and to the nodelist."
            )
            remedy = Remedy(f"take {finding.node} out of the ring, or add it here", manual=manual)
            yield replace(finding, remedies=(remedy,))
        elif finding.code == VOTES_DIFFER and (settled or not context.has_error):
            yield replace(finding, certain=settled, remedies=_count_again(context))


def _count_again(context: DiagnosisContext) -> tuple[Remedy, ...]:
    """A reload, after which the ring counts the votes of its files: it forgets what corosync-quorumtool has set."""
    member = next((node.name for node in context.nodes if node.runs), None)
    if member is None or not context.can_reload():
        return ()
    return (reload_remedy("count the votes of corosync.conf", member),)


def device_silent(context: DiagnosisContext) -> Iterator[Finding]:
    """`qnetd-unreachable`, `qdevice-…`: why the quorum device does not vote, or will not much longer."""
    reports = [node.qdevice for node in context.nodes if node.qdevice is not None]
    findings = find_qdevice_faults(reports, context.reference_summary.cluster_name or "", context.ring.members)
    yield from findings
    if not any(finding.severity is Severity.ERROR for finding in findings):
        yield from (finding for finding in context.ring.findings if finding.code == DEVICE_SILENT)


def unexplained(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`unknown`: a node is outside the ring for no known cause; with the last lines of its log.

    Without quorum every node is outside; a node that only waits for the others has nothing wrong.
    """
    if not context.is_outside_ring(node.name) or is_accounted_for(context, node.name):
        return
    if context.ring.quorate or not node.view.members:
        lines = (node.journal or node.log)[-6:] or ("it logged nothing",)
        yield Finding(
            Severity.ERROR,
            UNEXPLAINED,
            f"{node.name} is not in the ring, and no known cause explains why.",
            why="The last lines of its log may say more.",
            evidence=(*unit_changes(node), *(Evidence(line, node.name, "journal") for line in lines)),
            certain=False,
        )


def answer_unusable(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`answer-unusable`: the own tools of a member do not report the ring that the others report."""
    members, view = {*context.ring.members}, node.view
    if node.name not in members - context.explained or (view.running and view.quorate and {*view.members} == members):
        return
    if view.members and context.has_error:
        return  # its tools work, and the membership changes by that error
    yield Finding(
        Severity.ERROR,
        ANSWER_UNUSABLE,
        f"{node.name} is in the ring of the others, but what its own tools say of it cannot be used.",
        why="A tool there is broken or was replaced, or the membership changes just now.",
        evidence=(
            Evidence(_own_answer(node), node.name, _TOOL),
            Evidence(f"the ring has the members {joined(context.ring.members, '+')}"),
        ),
    )


def ring_not_whole(context: DiagnosisContext) -> Iterator[Finding]:
    """What `status` says of a ring that is not healthy, where no cause was found: the doctor never calls it well.

    Without quorum `with_majority` says so.
    """
    ring = context.ring
    if ring.healthy or not ring.quorate or context.has_error:
        return
    errors = [each for each in ring.findings if each.severity is Severity.ERROR and each.code != "daemon-hung"]
    incomplete = (TOOL_HUNG, BEYOND_LIMITS)  # say that an answer is missing, and not what is wrong
    if errors or any(each.severity is Severity.WARNING and each.code not in incomplete for each in context.found):
        yield from errors
        return
    yield from (replace(finding, severity=Severity.ERROR) for finding in ring.findings)


def _own_answer(node: NodeEvidence) -> str:
    if not node.view.running or not node.view.members:
        return node.view.error or "its tools name no members"
    return f"members {joined(node.view.members, '+')}, {'quorate' if node.view.quorate else 'not quorate'}"


def above_ring(context: DiagnosisContext) -> Iterator[Finding]:
    """What is wrong with Pacemaker. A fault of the ring explains resources that do not run."""
    state = next((node.pacemaker for node in context.nodes if node.pacemaker), None)
    is_sound = context.ring.quorate and not context.has_error
    for finding in pacemaker_findings(state, context.ring) if state else ():
        if finding.code == STOPPED:
            remedies = tuple(replace(remedy, verify=WAIT_FOR_PACEMAKER) for remedy in finding.remedies)
            yield replace(finding, remedies=remedies)
        elif (is_sound or not finding.code.startswith("resource-")) and (
            finding.remedies or finding.severity is not Severity.INFO
        ):
            yield finding


def forms_anew(context: DiagnosisContext) -> Iterator[Finding]:
    """`settling`: nodes try to form a ring, while their tools still name the members of the last one."""
    forming = [node for node in context.nodes if node.is_forming and node.view.running]
    if forming and not context.has_error:
        yield Finding(
            Severity.ERROR,
            SETTLING,
            "The nodes have lost the token of the ring and are forming it anew.",
            why="That takes seconds. If it lasts, packets get lost: `corotui network --prove` measures it.",
            evidence=tuple(
                Evidence("gather_entered grew, operational_entered did not", node.name, "corosync-cmapctl -m stats")
                for node in forming
            ),
            certain=False,
        )


def scheduling_pause(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`scheduling-pause`: the daemon recorded that it was not scheduled for longer than its token allows.

    A virtual machine was paused, or a machine is overloaded. The daemon records its own start as a pause, too (3.1.7).
    A pause older than the first line of the log is ignored: nobody can tell what it was.
    """
    if node.view.last_pause is None:
        return
    at, seconds = node.view.last_pause
    lines = node.journal or node.log
    known_from = logged_at(lines[0]) + 1 if lines else 0.0  # its times are whole seconds
    if at / 1000 < max(known_from, node.now - _MAX_AGE) or _is_of_start(lines, f"(@{at})"):
        return
    manual = "Raise totem.token in corosync.conf above the longest pause, or avoid the pauses: snapshots, "
    manual += "migration, overcommitted hosts."
    logged = [logged_at(line) - node.clock_offset for line in node.journal if says(line, "not-scheduled")]
    often = f", the last of {len(logged)} pauses since {format_clock(logged[0])}" if logged[1:] else ""
    yield Finding(
        Severity.WARNING,
        "scheduling-pause",
        f"corosync on {node.name} did not run for {seconds:.1f} s{often}.",
        why="The machine was paused or overloaded; the other nodes take such a node for dead.",
        evidence=(Evidence(f"not scheduled for {seconds:.1f} s", node.name, "stats.schedmiss"),),
        remedies=(Remedy("raise the token timeout", manual=manual),),
        certain=seconds > 1,
    )


def paused_meanwhile(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`scheduling-pause` between two looks: the pings that got no answer meanwhile say nothing of the network."""
    if node.view.last_pause and node.now - node.view.last_pause[0] / 1000 < node.seconds_between:
        yield from scheduling_pause(context, node)


def _is_of_start(lines: tuple[str, ...], mark: str) -> bool:
    """Whether corosync loaded its services after the line with this mark, before it was ready."""
    place = next((place for place, line in enumerate(lines) if mark in line), len(lines))
    after = takewhile(lambda line: not says(line, "ready"), lines[place:])
    return any(says(line, "services") for line in after)


def lost_lately(context: DiagnosisContext) -> Iterator[Finding]:
    """`lost-lately`: a ring that is whole again was hurt lately: a member vanished without a word and came back."""
    if not context.ring.quorate or context.has_error:
        return
    for name, (witness, told) in _told_by(context, _losses).items():
        if not (times := [at for at in told if not _was_stopped(context.node(name), at)]):
            continue
        last, count = format_clock(max(times)), len(times)
        often = f"{count} times in the last half hour, last" if count > 1 else "in the last half hour,"
        yield Finding(
            Severity.WARNING if count >= _MANY_LOSSES else Severity.INFO,
            LOST_LATELY,
            f"{name} was lost {often} at {last}. It is back.",
            node=name,
            why="It vanished for longer than the token allows: its network, its machine or its corosync.",
            evidence=(Evidence(f"no leave message from {name}, {format_count(count, 'time')}", witness, "journal"),),
            remedies=(Remedy(f"look at {last}", manual=f"`corotui doctor --at {last[:5]}` says what was wrong then."),),
        )


def _was_stopped(node: NodeEvidence | None, at: float) -> bool:
    """Whether a daemon ended in order about then. While all nodes restart, nobody may hear its leave message."""
    return node is not None and any(
        abs(at - logged_at(line) + node.clock_offset) < _NOTICED and says(line, "exiting-normally")
        for line in node.journal
    )


def comes_and_goes(context: DiagnosisContext) -> Iterator[Finding]:
    """`restarts`: a node leaves the ring in order and joins it again, several times within a minute."""
    for name, (witness, times) in _told_by(context, _leaves).items():
        recent = [at for at in times if max(times) - at < _SHORTLY]
        node = context.node(name)
        if node is None or (node.is_down and not ended_just_now(node)):
            continue  # it does not come back, and `daemon-stopped` says why it went
        if len(recent) >= _MANY_LOSSES and node.view.taken_at - max(times) < _SHORTLY:
            yield Finding(
                Severity.WARNING,
                "restarts",
                f"corosync on {name} stops and starts again and again: {len(recent)} times since "
                f"{format_clock(min(recent))}.",
                node=name,
                why="A script, a timer or a tool that manages configurations restarts it, or it fails each time.",
                evidence=(Evidence(f"{name} left the ring {len(recent)} times", witness, "journal"),),
                remedies=(Remedy("find what restarts it", name, manual="Its journal says who asks for it."),),
                certain=node.view.running,  # else a second look shows whether it comes back
            )


def _told_by(
    context: DiagnosisContext, events: Callable[[Sequence[str]], Iterable[tuple[str, set[str]]]]
) -> dict[str, tuple[str, list[float]]]:
    """Name of a node -> the node whose journal tells most often that it was gone, and when by the operator's clock.

    `events`: the lines of a journal that tell of it, with the ids of the nodes that were gone.
    """
    names = {str(number): name for name, number in context.node_ids.items()}
    seen: dict[tuple[str, str], list[float]] = {}
    for node in context.nodes:
        for line, gone in events(node.journal):
            if 2 * len(gone) <= len(context.nodes):  # else it was cut off itself
                for number in gone & names.keys():
                    seen.setdefault((names[number], node.name), []).append(logged_at(line) - node.clock_offset)
    return {name: (witness, seen[name, witness]) for name, witness in sorted(seen, key=lambda pair: len(seen[pair]))}


def _leaves(lines: Sequence[str]) -> Iterator[tuple[str, set[str]]]:
    return ((line, {*match[1].split()}) for line in lines if (match := _LEFT.search(line)))


def _losses(lines: Sequence[str]) -> Iterator[tuple[str, set[str]]]:
    """Lines that show which nodes had been lost, with their ids.

    No line names one that is back before the others have formed a ring without it: it had no link when they began.
    """
    silent, failed = set[str](), set[str]()
    for line in lines:
        if match := _HOSTS.search(line):
            kind, ids = match.lastgroup, {*match[match.lastindex or 0].split()}
            if kind == "silent":
                silent |= ids
            elif kind == "heard":
                silent -= ids
            else:
                yield line, ids if kind == "lost" else ids & failed
                failed = set()
        elif says(line, "processor-failed"):
            failed = {*silent}


def is_settling(findings: Sequence[Finding], *severities: Severity) -> bool:
    """Whether a finding of these severities says that the ring is still forming, and no error is a lasting one."""
    changes = (SETTLING, VIEWS_DISAGREE)
    return any(finding.code in changes and finding.severity in severities for finding in findings) and all(
        finding.code in TRANSIENT_CODES for finding in findings if finding.severity is Severity.ERROR
    )


def with_majority(context: DiagnosisContext, findings: Sequence[Finding]) -> list[Finding]:
    """Returns the findings: the first cause says that the ring has no quorum, or else `majority-lost` comes first.

    Where nodes that may have quorum were not heard, `quorum-unknown` comes last.
    """
    running = [node for node in context.nodes if node.runs]
    unknown = [finding for finding in context.ring.findings if finding.code == QUORUM_UNKNOWN]
    lost = next((finding for finding in context.ring.findings if finding.code == MAJORITY_LOST), None)
    if unknown:
        return [*_waiting_for(context, running), *findings, *unknown]
    if lost is None or is_settling(findings, Severity.ERROR):
        return list(findings)
    findings = [*_too_many_votes(context, running), *findings]
    why = _WAIT_FOR_ALL if any(_waits_for_all(node) for node in running) else ""
    for place, cause in enumerate(findings):
        if cause.severity is Severity.ERROR and cause.code not in TRANSIENT_CODES:
            told = " ".join(filter(None, (cause.why, lost.what, why)))
            folded = replace(cause, why=told, evidence=(*cause.evidence, *lost.evidence[:2]))
            return [*findings[:place], folded, *findings[place + 1 :]]
    return [replace(lost, why=why), *findings]


def _waiting_for(context: DiagnosisContext, running: Sequence[NodeEvidence]) -> Iterator[Finding]:
    """`waits-for-all`: nodes that have votes enough, and get quorum only once they have seen the others."""
    waiting = [
        node
        for node in running
        if not node.view.quorate and _waits_for_all(node) and (node.view.total_votes or 0) >= (node.view.quorum or 0)
    ]
    if waiting:
        name, missing = waiting[0].name, joined(context.ring.unheard)
        votes = (
            (f"{format_count(node.view.total_votes or 0, 'vote')}, {node.view.quorum} needed", node.name)
            for node in waiting
        )
        yield Finding(
            Severity.ERROR,
            "waits-for-all",
            f"{joined([node.name for node in waiting])} {'waits' if len(waiting) == 1 else 'wait'} for {missing} "
            "(wait_for_all).",
            node=name if len(waiting) == 1 else None,
            why=_WAIT_FOR_ALL,
            evidence=tuple(Evidence(text, node, _TOOL) for text, node in votes),
            remedies=(
                Remedy(
                    f"start {missing}",
                    manual=f"Start {missing}. Only if that is certainly off, and stays off: `corosync-cmapctl -s "
                    f"quorum.cancel_wait_for_all u8 1` on {name} gives quorum without it.",
                ),
            ),
        )


def _too_many_votes(context: DiagnosisContext, running: Sequence[NodeEvidence]) -> Iterator[Finding]:
    """`votes-differ`: the ring has no quorum as it expects votes that corosync.conf does not give."""
    configured = context.effects.expected_votes
    surplus = [node for node in running if configured is not None and (node.view.expected_votes or 0) > configured]
    if surplus:
        yield Finding(
            Severity.ERROR,
            VOTES_DIFFER,
            f"The ring expects {surplus[0].view.expected_votes} votes, and corosync.conf gives {configured}.",
            why="Quorum is computed from what the daemons expect: `corosync-quorumtool -e` sets it, or a node that is "
            "gone still counts.",
            evidence=tuple(Evidence(f"expects {node.view.expected_votes} votes", node.name, _TOOL) for node in surplus),
            remedies=_count_again(context),
        )


def _waits_for_all(node: NodeEvidence) -> bool:
    view = node.view
    enough = view.total_votes is not None and view.quorum is not None and view.total_votes >= view.quorum
    return (enough and "WaitForAll" in view.flags) or last_line(node.journal[-30:], "waiting-for-all") is not None
