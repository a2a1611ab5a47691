"""The ring as all nodes together see it: who is in it, whether it is whole, and what is wrong with it. Pure.

The answer of a single node is never trusted: a node that was cut off still reports "3 members, quorate" for token +
consensus (8 s with the defaults). What counts is how many nodes report the same members.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from corotui.cluster.finding import NODE_UNREACHABLE, VIEWS_DISAGREE, Evidence, Finding, Remedy, Severity, by_severity
from corotui.cluster.limits import beyond_limits, joined
from corotui.cluster.phrasing import format_count
from corotui.conf.document import running_nodes
from corotui.conf.summary import is_alone_on_loopback
from corotui.conf.version import version_or_none
from corotui.ring.expected import ExpectedRing
from corotui.ring.links import link_findings
from corotui.ring.model import ErrorReason, NodeView, Ring, answering_views

SPLIT_BRAIN = "split-brain"
"""Code of the finding for parts of one ring that have quorum at the same time."""
SEPARATE_RINGS = "separate-rings"
"""Code of the finding for several quorate rings that do not know each other."""
SURPLUS_MEMBER = "not-expected"
"""Code of the finding for a member that the cluster directory does not name."""
VOTES_DIFFER = "votes-differ"
"""Code of the finding for votes that are not those of the configuration."""
MAJORITY_LOST = "majority-lost"
"""Code of the finding that no node has quorum."""
QUORUM_UNKNOWN = "quorum-unknown"
"""Code of the finding for nodes without quorum while others, which may have it, were not heard."""
DEVICE_SILENT = "qdevice-no-vote"
"""Code of the finding for a quorum device whose vote members do not count."""


def merge_views(views: Sequence[NodeView], expected_ring: ExpectedRing) -> Ring:
    """Merges the views of all nodes, and compares the result with what the ring must be."""
    expected = expected_ring.nodes
    if absent := expected_ring.absent:
        views = [replace(view, links=tuple(link for link in view.links if link.peer not in absent)) for view in views]
    unconfigured = {view.name for view in views if _is_unconfigured(view)}
    if len(unconfigured) < len(views):
        views = [_without_votes(view) if view.name in unconfigured else view for view in views]

    def place(name: str) -> tuple[int, str]:
        return expected.index(name) if name in expected else len(expected), name

    parts = partitions(views)
    main = next((part for part in parts if part.quorate), None)
    unheard = () if main else unheard_majority(views, answering_views(views))
    members = tuple(sorted(main.members, key=place)) if main else ()
    ordered = tuple(sorted(views, key=lambda view: place(view.name)))
    wrong_votes = vote_findings(ordered, main, expected_ring)
    silent_device = device_findings(ordered, main, expected_ring)
    findings = (
        *node_findings(ordered, expected),
        *membership_findings(ordered, parts, main, expected, unheard),
        *wrong_votes,
        *silent_device,
        *link_findings(ordered, members),
    )
    return Ring(
        healthy=main is not None
        and len(parts) == 1
        and set(expected) == set(members)
        and not wrong_votes
        and not (silent_device and expected_ring.needs_device)
        and set(expected) <= set(main.reporters)
        and all(link.connected for view in ordered for link in view.links)
        and not any(view.hung for view in ordered),
        quorate=main is not None,
        expected_count=len(expected),
        members=members,
        nodes=ordered,
        findings=by_severity(findings),
        unheard=unheard,
    )


def _is_unconfigured(view: NodeView) -> bool:
    """Whether the node runs the corosync.conf of its package: alone on loopback, and with quorum."""
    if not view.quorate or len(view.members) != 1:
        return False
    return is_alone_on_loopback([node.addresses for node in running_nodes(view.settings, ())])


def _without_votes(view: NodeView) -> NodeView:
    """Returns the view without quorum and votes: the node's own ring is not part of this one, so there is no split."""
    return replace(view, quorate=False, expected_votes=None, total_votes=None, quorum=None)


@dataclass(frozen=True, slots=True)
class Partition:
    """Nodes that report the same ring and the same members."""

    ring_id: str
    """Ring id that they report."""
    members: tuple[str, ...]
    """Names of the members."""
    reporters: tuple[str, ...]
    """Names of the nodes that report this membership."""
    quorate: bool
    """Whether they report quorum."""
    is_complete: bool = False
    """Whether the reporters know of no other node: they expect no further votes, and have no link to another node."""


def partitions(views: Sequence[NodeView]) -> tuple[Partition, ...]:
    """Groups views to partitions, ordered by the number of reporters, then of members, then by name."""
    groups: dict[tuple[str, frozenset[str], bool], list[NodeView]] = {}
    for view in answering_views(views):
        groups.setdefault((view.ring_id, frozenset(view.members), view.quorate), []).append(view)
    parts = [
        Partition(
            ring_id,
            group[0].members,
            tuple(view.name for view in group),
            quorate,
            is_complete=all(
                view.expected_votes is not None
                and view.expected_votes == view.total_votes
                and not view.configured_peers - set(view.members)
                for view in group
            ),
        )
        for (ring_id, _, quorate), group in groups.items()
    ]
    return tuple(sorted(parts, key=lambda part: (-len(part.reporters), -len(part.members), part.reporters)))


def unheard_majority(views: Sequence[NodeView], heard: Sequence[NodeView]) -> tuple[str, ...]:
    """Names of the silent nodes that may have quorum together, while no node of `heard` has it; empty if they cannot.

    Nodes that have stopped or hang cannot have quorum, nor can members of the rings that were heard. All other nodes
    count with all votes that they may have.
    """
    members = {name for view in heard for name in (view.name, *view.members)}
    unheard = [view for view in views if view.name not in members and not view.hung]
    unheard = [view for view in unheard if view.running or not view.reachable]
    known = len(views) - len(unheard)
    for view in heard:
        if view.expected_votes is None or view.total_votes is None or view.quorum is None:
            can_be = 2 * len(unheard) > len(views)
        else:
            others = known - len({view.name, *view.members})
            can_be = view.expected_votes - view.total_votes - others >= view.quorum
        if not can_be:
            return ()
    if not heard and 2 * len(unheard) <= len(views):
        return ()
    return tuple(view.name for view in unheard)


def find_lack(
    view: NodeView | None, members: Sequence[str], *, quorate: bool = True, before: NodeView | None = None
) -> str:
    """Returns why a node does not see a whole ring of these members, a clause that follows its name; "" if it does.

    `quorate`: whether the node needs quorum. `before`: its view of an earlier ring; links that were down then may be
    down now.
    """
    if view is None or not view.reachable:
        return "cannot be asked" + (f": {view.error}" if view is not None and view.error else "")
    if view.hung:
        return "runs corosync, which does not answer"
    if not view.running:
        return "does not run corosync"
    if view.refuses:
        return "runs corosync, which turns its tools away"
    if missing := [name for name in members if name not in view.members]:
        return f"does not see {joined(missing)}"
    if quorate and not view.quorate:
        return "has no quorum"
    may_be_down = {(link.link, link.peer) for link in before.links if not link.connected} if before else set()
    down = [link for link in view.links if link.peer in members and not link.connected]
    lost = {f"{link.peer} on link {link.link}" for link in down if (link.link, link.peer) not in may_be_down}
    return f"is not connected to {joined(sorted(lost))}" if lost else ""


@dataclass(frozen=True, slots=True)
class StopForecast:
    """What the ring keeps if nodes are stopped together."""

    keeps_quorum: bool
    """Whether the remaining nodes keep quorum."""
    votes_left: int | None = None
    """Votes of the remaining nodes and of the quorum device if it votes now; None if they cannot be counted."""
    votes: int = 0
    """Votes that the ring counts now."""
    quorum: int | None = None
    """Votes that the remaining nodes need; None if votes are not counted."""
    reason: str = ""
    """Why the votes do not decide, or which votes were not counted; "" otherwise."""

    @property
    def sentence(self) -> str:
        """The forecast in a few words: "quorum kept: 2 of 3 votes, 2 are needed"."""
        kept = "quorum kept" if self.keeps_quorum else "quorum lost"
        if self.votes_left is None or self.quorum is None:
            return f"{kept}: {self.reason}" if self.reason else kept
        counted = f"{kept}: {self.votes_left} of {format_count(self.votes, 'vote')}, {self.quorum} needed"
        return f"{counted} ({self.reason})" if self.reason else counted


def forecast_stop(current: Ring, nodes: Sequence[str]) -> StopForecast:
    """Returns whether the ring keeps quorum if these nodes leave it now, all of them at once. Pure.

    Votes that are not certain do not count: those of a node that cannot be asked, of a device whose vote is not cast,
    and of a tie breaker. The rules are those of votequorum (exec/votequorum.c, 3.1.7):

    - two_node: the quorum that the nodes report is 1 already.
    - wait_for_all: a node that comes back to a quorate ring takes over the ring's status, so a rolling restart does not
      wait for all nodes.
    - last_man_standing: expected votes follow the members only after its window (10 s), so the present quorum counts.
    - qdevice: its votes are in the total while they are cast. qnetd gives them to the nodes that are left.
    """
    stopped = tuple(name for name in nodes if name in current.members)
    if not current.quorate:
        return StopForecast(False, reason="there is no quorum now")
    if not stopped:
        return StopForecast(True, reason="none of them is in the ring")
    remaining = [view for view in current.nodes if view.name in current.members and view.name not in stopped]
    if not remaining:
        return StopForecast(False, reason="no node is left")
    witnesses = [view for view in remaining if view.answers and view.quorate]
    if not witnesses:
        return StopForecast(False, reason="no node that stays can be asked")
    counting = [
        (view, view.quorum, view.total_votes)
        for view in witnesses
        if view.quorum is not None and view.total_votes is not None
    ]
    if not counting:
        return StopForecast(True, reason="this ring counts no votes")
    quorum = max(needed for _, needed, _ in counting)
    total = min(counted for _, _, counted in counting)
    device = min((view.device.votes or 0) if view.device else 0 for view, _, _ in counting)
    left = sum(view.votes or 0 for view in remaining) + device
    tie = left < quorum and any("AutoTieBreaker" in view.flags for view in witnesses)
    return StopForecast(left >= quorum, left, total, quorum, "the tie breaker is not counted on" if tie else "")


def node_findings(views: Sequence[NodeView], expected: Sequence[str]) -> list[Finding]:
    """A finding for each node that was not asked, does not answer, or whose answer is not understood."""
    unasked = sorted(set(expected) - {view.name for view in views})
    findings = [_error(NODE_UNREACHABLE, name, f"{name} was not asked.") for name in unasked]
    for view in views:
        findings += beyond_limits(view.name, view.left_out)
        if not view.reachable:
            findings.append(_error(NODE_UNREACHABLE, view.name, f"{view.name} cannot be reached: {view.error}"))
        elif view.hung:
            what = f"corosync on {view.name} runs but does not answer within 5 s."
            evidence = (Evidence(view.error, view.name),) if view.error else ()
            findings.append(Finding(Severity.ERROR, "daemon-hung", what, node=view.name, evidence=evidence))
        elif view.error_reason is ErrorReason.NOT_INSTALLED and not view.corosync_version:
            findings.append(_error("not-installed", view.name, f"{view.name} has no corosync."))
        elif view.error_reason is ErrorReason.NO_ACCESS:
            findings.append(_without_access(view.name))
        elif view.error_reason is ErrorReason.NO_SPACE:
            findings.append(_error("no-answer", view.name, f"On {view.name} {view.error}"))
        elif not view.running:
            findings.append(
                _error("daemon-stopped", view.name, f"corosync does not answer on {view.name}: {view.error}.")
            )
        elif view.error:
            findings.append(
                Finding(
                    Severity.WARNING,
                    "not-understood",
                    f"Part of the answer of {view.name} was not understood.",
                    node=view.name,
                    evidence=(Evidence(view.error, view.name, "corosync-quorumtool -s"),),
                    certain=False,
                )
            )
    return findings


def _without_access(name: str) -> Finding:
    """A finding for a user whom corosync does not answer. The user need not be root, but corosync has to know them."""
    manual = (
        f"Have root run on {name}, with the login of cluster.toml in the place of USER: "
        "printf 'uidgid {\\n  uid: USER\\n}\\n' >/etc/corosync/uidgid.d/USER; "
        "corosync-cmapctl -s uidgid.uid.$(id -u USER) u8 1. "
        "The file counts from the next start on. Or set sudo = true in [ssh]."
    )
    return Finding(
        Severity.ERROR,
        "no-access",
        f"corosync on {name} does not answer this user.",
        node=name,
        why="It answers root, and those whom it is told to.",
        remedies=(Remedy(f"allow the user to watch the ring on {name}", node=name, manual=manual),),
    )


def membership_findings(
    views: Sequence[NodeView],
    parts: tuple[Partition, ...],
    main: Partition | None,
    expected: Sequence[str],
    unheard: Sequence[str] = (),
) -> list[Finding]:
    """Findings about who is in the ring. `main`: the largest quorate partition of `parts`, None without quorum.

    `unheard`: silent nodes that may have quorum if `main` is None.
    """
    findings: list[Finding] = []
    quorate = [part for part in parts if part.quorate]
    split = [part for part in quorate if main is not None and not set(part.members) & set(main.members)]
    if main is not None and split:
        findings.append(_separate_rings((main, *split)))
    if main is None and parts:
        findings.append(_without_quorum(views, parts, expected, unheard))
    if split and all(part.is_complete for part in quorate):
        return findings
    silent = {view.name for view in views if not view.answers}
    reference = main or (parts[0] if parts else None)
    if reference is None:
        return findings
    members = joined(reference.members, "+")
    for name in sorted(set(expected) - set(reference.members) - silent):
        own = next((part for part in parts if name in part.reporters), None)
        own_view = f" It sees {format_count(len(own.members), 'member')} itself." if own else ""
        findings.append(_error("member-missing", name, f"{name} is not in the ring of {members}.{own_view}"))
    findings += [
        Finding(
            Severity.ERROR,
            SURPLUS_MEMBER,
            f"{name} is in the ring, but not in this cluster directory.",
            node=name,
            why="It counts for quorum and takes part in every decision, although nobody here looks after it.",
            evidence=(_partition_evidence(reference),),
        )
        for name in sorted(set(reference.members) - set(expected))
    ]
    others = [part for part in parts if part is not reference and set(part.members) & set(reference.members)]
    if others:
        findings.append(
            Finding(
                Severity.WARNING,
                VIEWS_DISAGREE,
                "The nodes do not agree on one ring. After a change this passes within seconds; if it lasts, "
                "packets arrive in one direction only.",
                evidence=tuple(_partition_evidence(part) for part in (reference, *others)),
                certain=False,
            )
        )
    return findings


def _without_quorum(
    views: Sequence[NodeView], parts: tuple[Partition, ...], expected: Sequence[str], unheard: Sequence[str]
) -> Finding:
    evidence = tuple(_partition_evidence(part) for part in parts)
    if unheard:
        return Finding(
            Severity.ERROR,
            QUORUM_UNKNOWN,
            f"No node that answers has quorum. Not heard: {joined(unheard)}.",
            why="Those may have quorum and provide services. Look at them before you give quorum to others by hand: "
            "both sides would write.",
            evidence=evidence,
            remedies=(
                Remedy(
                    f"start {joined(unheard)}",
                    manual="Or, if they are off and stay off for ever: `corotui member remove "
                    f"{' '.join(unheard)} --dead` gives quorum to the others, and asks before that.",
                ),
            ),
        )
    needed = next(
        (f", {format_count(view.quorum, 'vote')} needed" for view in answering_views(views) if view.quorum), ""
    )
    seen = f"{len(parts[0].members)} of {len(expected)} nodes{needed}"
    what = f"The ring has no quorum: {seen}. No node provides services."
    return Finding(Severity.ERROR, MAJORITY_LOST, what, evidence=evidence)


def vote_findings(views: Sequence[NodeView], main: Partition | None, expected_ring: ExpectedRing) -> list[Finding]:
    """A finding if members count other votes than the configuration gives them.

    A ring with missing or surplus members has other votes, too. That is no finding of its own.
    """
    if main is None or set(main.members) != set(expected_ring.nodes):
        return []
    wrong: dict[str, list[str]] = {}
    for view in views:
        release = version_or_none(view.corosync_version)
        if view.name not in main.reporters or (release is not None and release.grammar == 1):
            continue  # 1.x expects 1,024 votes by default, whatever the nodelist says
        for label, counted, configured in (
            ("total votes", view.total_votes, expected_ring.total_votes),
            ("expected votes", view.expected_votes, expected_ring.expected_votes),
        ):
            if counted is None or configured is None or counted == configured:
                continue
            if label != "total votes" or counted != configured - expected_ring.device_votes:
                wrong.setdefault(f"{counted} {label}, the configuration gives {configured}", []).append(view.name)
    if not wrong:
        return []
    first = next(iter(wrong))
    return [
        Finding(
            Severity.ERROR,
            VOTES_DIFFER,
            f"The ring counts {first}.",
            why="Quorum is computed from the votes that the daemons count, whatever the file says.",
            evidence=tuple(Evidence(text, ", ".join(names), "corosync-quorumtool -s") for text, names in wrong.items()),
        )
    ]


def device_findings(views: Sequence[NodeView], main: Partition | None, expected_ring: ExpectedRing) -> list[Finding]:
    """A finding if members count no vote of the quorum device. It has only the numbers; the doctor finds the cause."""
    if main is None or not expected_ring.device_votes:
        return []
    silent = [
        view
        for view in views
        if view.name in main.reporters and view.quorum is not None and not (view.device and view.device.votes)
    ]
    if not silent:
        return []
    names = joined([view.name for view in silent])
    first = silent[0]
    host = next((view.device.host for view in silent if view.device and view.device.host), "")
    votes = format_count(expected_ring.device_votes, "vote")
    return [
        Finding(
            Severity.WARNING,
            DEVICE_SILENT,
            f"The quorum device{f' on {host}' if host else ''} does not cast its {votes} for {names}.",
            why=f"{first.total_votes} of {first.expected_votes} votes are left and {first.quorum} are needed, so the "
            "ring survives fewer failures than it was set up for. `corotui doctor` says why the vote is missing.",
            evidence=tuple(Evidence(_device_words(view), view.name, "corosync-quorumtool -s") for view in silent),
        )
    ]


def _device_words(view: NodeView) -> str:
    device = view.device
    if device is None or not device.registered:
        return "corosync-qdevice is not registered there"
    alive = "answers corosync" if device.alive else "does not answer corosync"
    return f"corosync-qdevice {alive} and {'votes' if device.votes_here else 'casts no vote'}"


def _separate_rings(parts: tuple[Partition, ...]) -> Finding:
    """The finding for several quorate rings: a split brain if a ring misses nodes, else rings with separate files."""
    sides = " and ".join(joined(part.members, "+") for part in parts)
    evidence = tuple(_partition_evidence(part) for part in parts)
    if all(part.is_complete for part in parts):
        return Finding(
            Severity.ERROR,
            SEPARATE_RINGS,
            f"The nodes form {len(parts)} rings that do not know each other: {sides}.",
            why="Each has a configuration that names only its own nodes.",
            evidence=evidence,
        )
    return Finding(
        Severity.ERROR,
        SPLIT_BRAIN,
        f"{len(parts)} rings have quorum at the same time: {sides}. All of them may write now.",
        why="Each side provides services on its own, and their data diverge.",
        evidence=evidence,
    )


def _error(code: str, node: str, what: str) -> Finding:
    return Finding(Severity.ERROR, code, what.rstrip(".") + ".", node=node)


def _partition_evidence(part: Partition) -> Evidence:
    state = "quorate" if part.quorate else "not quorate"
    ring = f"ring {part.ring_id}, " if part.ring_id else ""
    text = f"{ring}members {joined(part.members, '+')}, {state}"
    return Evidence(text, ", ".join(part.reporters), "corosync-quorumtool -s")
