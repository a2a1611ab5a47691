"""Merge the views of all nodes into the cluster's membership, health and findings. No I/O.

A single node's view is never trusted: an isolated node still reports "3 members, quorate" for token + consensus (8 s by
default). The result depends on how many nodes report the same members.
"""

from collections.abc import Iterable, Sequence
from dataclasses import replace

from corotui.classes import dataclass
from corotui.cluster.basis import REPORTED, SEEN, inferred
from corotui.cluster.commands import command
from corotui.cluster.finding import (
    MEMBER_MISSING,
    NODE_UNREACHABLE,
    PEERS_NOT_CHECKED,
    SEPARATE_RINGS,
    SPLIT_BRAIN,
    VIEWS_DISAGREE,
    Evidence,
    Finding,
    Remedy,
    Severity,
    by_severity,
)
from corotui.cluster.gaps import Topic, cause_of
from corotui.cluster.limits import beyond_limits, joined
from corotui.cluster.phrasing import format_count, format_list
from corotui.conf.document import running_nodes
from corotui.conf.summary import is_alone_on_loopback
from corotui.conf.version import version_or_none
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.forced_quorum import forced_quorum_findings
from corotui.monitor.links import link_findings
from corotui.monitor.model import ErrorReason, NodeView, Ring, responding_views
from corotui.monitor.proxmox.pmxcfs import force_quorum_remedies, pmxcfs_findings

SURPLUS_MEMBER = "not-expected"
"""Finding code for a member that is not listed in the cluster directory."""
VOTES_DIFFER = "votes-differ"
"""Finding code for vote counts that differ from the configuration."""
MAJORITY_LOST = "majority-lost"
"""Finding code for a cluster in which no node has quorum."""
QUORUM_UNKNOWN = "quorum-unknown"
"""Finding code for a cluster whose reachable nodes lack quorum, while its unreachable nodes may have quorum."""
DEVICE_NOT_VOTING = "qdevice-no-vote"
"""Finding code for a quorum device whose vote the members do not count."""


def merge_views(views: Sequence[NodeView], expected_ring: ExpectedRing) -> Ring:
    """Merge the views of all nodes, and compare the result with the expected state."""
    expected = expected_ring.nodes
    views = with_peers_quorum(views)
    joining = expected_ring.joining
    if absent := (*expected_ring.absent, *joining):
        views = [replace(view, links=tuple(link for link in view.links if link.peer not in absent)) for view in views]
    unconfigured = {view.name for view in views if _is_unconfigured(view)}
    if len(unconfigured) < len(views):
        views = [_without_votes(view) if view.name in unconfigured else view for view in views]

    def place(name: str) -> tuple[int, str]:
        return expected.index(name) if name in expected else len(expected), name

    parts = partitions(views)
    main = next((part for part in parts if part.quorate), None)
    unheard = () if main else unreachable_majority(views, responding_views(views))
    members = tuple(sorted(main.members, key=place)) if main else ()
    ordered = tuple(sorted(views, key=lambda view: place(view.name)))
    without_ssh = [view.name for view in ordered if not view.reachable and view.name in expected_ring.ssh_optional]
    visible = main or next(iter(parts), None)
    unchecked = tuple(name for name in without_ssh if visible is not None and name in visible.members)
    ordered = tuple(_as_unchecked(view, expected_ring) if view.name in unchecked else view for view in ordered)
    wrong_votes = vote_findings(ordered, main, expected_ring)
    silent_device = device_findings(ordered, main, expected_ring, unchecked)
    quorate_views = [view for view in ordered if main is not None and view.name in main.reporters]
    missing = [name for name in expected if name not in members]
    pmxcfs = pmxcfs_findings(ordered, is_proxmox=expected_ring.is_proxmox)
    findings = (
        *pmxcfs,
        *forced_quorum_findings(quorate_views, missing),
        *_absent_peers(without_ssh, main),
        *node_findings(ordered, expected, unchecked),
        *membership_findings(ordered, parts, main, expected, unheard, joining),
        *wrong_votes,
        *silent_device,
        *link_findings(ordered, members),
        *_note_unchecked(ordered, unchecked),
    )
    return Ring(
        healthy=main is not None
        and len(parts) == 1
        and set(expected) == set(members).difference(joining)
        and not wrong_votes
        and not (silent_device and expected_ring.needs_device)
        and set(expected) <= {*main.reporters, *unchecked}
        and all(link.connected for view in ordered for link in view.links)
        and not any(view.hung for view in ordered),
        quorate=main is not None,
        expected_count=len(expected),
        members=members,
        nodes=ordered,
        findings=by_severity(findings),
        unheard=unheard,
        pmxcfs_severity=next((item.severity for item in pmxcfs if item.severity is not Severity.INFO), Severity.OK),
        unchecked=unchecked,
        expected=expected_ring,
    )


def with_peers_quorum(views: Sequence[NodeView]) -> list[NodeView]:
    """Return the views, in which a node whose quorum was not read has that of another member of its partition."""
    return [view if view.is_quorum_known else _with_peer_quorum(view, views) for view in views]


def _with_peer_quorum(view: NodeView, views: Sequence[NodeView]) -> NodeView:
    for peer in responding_views(views):
        # If the node has read its members, they must be those of the peer.
        has_same_members = not view.members or set(view.members) == set(peer.members)
        if peer.ring_id and view.name in peer.members and has_same_members:
            return replace(
                view,
                ring_id=peer.ring_id,
                members=peer.members,
                quorate=peer.quorate,
                expected_votes=peer.expected_votes,
                total_votes=peer.total_votes,
                quorum=peer.quorum,
                flags=peer.flags,
                device=peer.device,
            )
    return view


def _has_unread_quorum(views: Sequence[NodeView], names: Sequence[str]) -> bool:
    return any(view.name in names and _is_quorum_unread(view) for view in views)


def _is_quorum_unread(view: NodeView) -> bool:
    return view.drops_connections or not view.is_quorum_known


def _as_unchecked(view: NodeView, expected: ExpectedRing) -> NodeView:
    """Return the view without the data of an earlier response. A failed login is expected, so it is not a symptom.

    The node ID identifies the node in Pacemaker, which may know it by another name.
    """
    node_id = next((number for number, name in expected.names.items() if name == view.name), view.node_id)
    return NodeView(
        view.name,
        reachable=False,
        taken_at=view.taken_at,
        node_id=node_id,
        error=view.error,
        error_reason=view.error_reason,
    )


def _absent_peers(without_ssh: Sequence[str], main: Partition | None) -> list[Finding]:
    """Return a finding for each of these nodes that is not a member, because a failed login does not show that."""
    if main is None:
        return []
    absent = [name for name in without_ssh if name not in main.members]
    return [_error(MEMBER_MISSING, name, f"{name} is not a cluster member.") for name in absent]


def unchecked_findings(ring: Ring) -> list[Finding]:
    """Return one note about the members that are known only from the views of others, if there are any."""
    return _note_unchecked(ring.nodes, ring.unchecked)


def _note_unchecked(views: Sequence[NodeView], unchecked: Sequence[str]) -> list[Finding]:
    if not unchecked:
        return []
    note = Finding(
        Severity.INFO,
        PEERS_NOT_CHECKED,
        f"There is no SSH access to {format_list(unchecked, most=6)}, so the result is partial.",
        why="The settings and logs of a node without SSH access, and the links between such nodes, were not checked. "
        "To check them, run corotui on each node.",
        evidence=tuple(Evidence(view.error, view.name, "ssh") for view in views if view.name in unchecked)[:3],
        basis=SEEN,
    )
    return [note]


def _is_unconfigured(view: NodeView) -> bool:
    """True if the node is running the package's default configuration: one quorate node on the loopback address."""
    if not view.quorate or len(view.members) != 1:
        return False
    return is_alone_on_loopback([node.addresses for node in running_nodes(view.settings, ())])


def _without_votes(view: NodeView) -> NodeView:
    """Return a node's view with quorum and votes cleared, so an unconfigured node is not mistaken for a split brain."""
    return replace(view, quorate=False, expected_votes=None, total_votes=None, quorum=None)


@dataclass(frozen=True, slots=True)
class Partition:
    """Nodes that report the same ring ID and the same members."""

    ring_id: str
    """The ring ID that the nodes report."""
    members: tuple[str, ...]
    """Names of the members."""
    reporters: tuple[str, ...]
    """Names of the nodes that report this membership."""
    quorate: bool
    """Whether the nodes report quorum."""
    is_complete: bool = False
    """Whether the partition is a cluster of its own: it expects no further votes and has no links to non-members."""


def partitions(views: Sequence[NodeView]) -> tuple[Partition, ...]:
    """Group the views into partitions, sorted by number of reporters, then number of members, then name."""
    groups: dict[tuple[str, frozenset[str], bool], list[NodeView]] = {}
    for view in responding_views(views):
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


def split_off(ring: Ring) -> list[str]:
    """Return the nodes that form partitions beside the main one. A node that is alone is only a missing member."""
    parts = () if ring.healthy else partitions(ring.nodes)
    if not parts:
        return []
    main = set(ring.members or parts[0].members)
    others = {name for part in parts if part.members[1:] and main.isdisjoint(part.members) for name in part.members}
    return [view.name for view in ring.nodes if view.name in others]


def unreachable_majority(views: Sequence[NodeView], responding: Sequence[NodeView]) -> tuple[str, ...]:
    """Return the unreachable nodes if together they could have quorum; otherwise an empty tuple.

    `responding` has the views of the other nodes, none of which has quorum. Members of their partitions cannot have
    quorum, nor can stopped or hung nodes. All other nodes are assumed to have the most votes possible.
    """
    members = {name for view in responding for name in (view.name, *view.members)}
    unheard = [view for view in views if view.name not in members and (view.drops_connections or not view.hung)]
    unheard = [view for view in unheard if view.running or not view.reachable]
    known = len(views) - len(unheard)
    for view in responding:
        if view.expected_votes is None or view.total_votes is None or view.quorum is None:
            is_possible = 2 * len(unheard) > len(views)
        else:
            others = known - len({view.name, *view.members})
            is_possible = view.expected_votes - view.total_votes - others >= view.quorum
        if not is_possible:
            return ()
    # A running node whose tool has failed may have quorum alone, with two_node or a quorum device.
    if not responding and 2 * len(unheard) <= len(views) and not any(map(_is_quorum_unread, unheard)):
        return ()
    return tuple(view.name for view in unheard)


def describe_membership_problem(
    view: NodeView | None, members: Sequence[str], *, quorate: bool = True, before: NodeView | None = None
) -> str:
    """Return why a node does not see a healthy cluster of these members, as a clause to follow the node's name.

    The result is empty if there is no problem. `quorate` requires the node to have quorum. Links that were already down
    in the earlier view `before` are ignored.
    """
    if view is None or not view.reachable:
        return "is unreachable" + (f": {view.error}" if view is not None and view.error else "")
    if view.hung:
        return "is running corosync, but corosync is not responding"
    if not view.running:
        return "is not running corosync"
    if not view.is_quorum_known:
        return f"cannot report its quorum ({cause_of(view.gaps, Topic.QUORUM)})"
    if view.rejects_clients:
        return "is running corosync, but corosync rejects connections from its tools"
    if missing := [name for name in members if name not in view.members]:
        return f"does not see {joined(missing)}"
    if quorate and not view.quorate:
        return "has no quorum"
    may_be_down = {(link.link, link.peer) for link in before.links if not link.connected} if before else set()
    down = [link for link in view.links if link.peer in members and not link.connected]
    lost = {f"{link.peer} on link {link.link}" for link in down if (link.link, link.peer) not in may_be_down}
    return f"is not connected to {joined(sorted(lost))}" if lost else ""


def is_member_for_others(name: str, views: Iterable[NodeView]) -> bool:
    """True if another node counts a node as a member. Its corosync then passes the token, even if its tools hang."""
    return any(view.name != name and not view.hung and name in view.members for view in views)


def _without_answer(view: NodeView, views: Sequence[NodeView]) -> Finding:
    is_member = is_member_for_others(view.name, views)
    what = f"corosync on {view.name} is running, but one of its tools did not answer within 5 s."
    why = ""
    basis = SEEN
    if view.drops_connections:
        what = f"corosync on {view.name} is running, but its tools cannot connect to it."
        why = "The other nodes still count it as a member." if is_member else ""
    elif is_member:
        why = "The other nodes still count it as a member, so it may only be slow."
        basis = inferred(
            f"Run `timeout 20 corosync-quorumtool -s` on {view.name}. If it answers, corosync is not hung."
        )
    evidence = (Evidence(view.error, view.name),) if view.error else ()
    return Finding(Severity.ERROR, "daemon-hung", what, node=view.name, why=why, evidence=evidence, basis=basis)


def node_findings(views: Sequence[NodeView], expected: Sequence[str], unchecked: Sequence[str] = ()) -> list[Finding]:
    """Return a finding for each node that was not queried, did not respond, or returned unparsable output."""
    not_queried = sorted(set(expected) - {view.name for view in views})
    findings = [_error(NODE_UNREACHABLE, name, f"{name} was not queried.") for name in not_queried]
    for view in views:
        if view.name in unchecked:
            continue
        findings += beyond_limits(view.name, view.left_out)
        if view.sudo_advice:
            findings.append(sudo_refusal(view))
        elif view.is_connecting:
            what = f"Waiting for the login or your answer for {view.name}."
            findings.append(Finding(Severity.WARNING, NODE_UNREACHABLE, what, node=view.name, basis=SEEN))
        elif not view.reachable:
            findings.append(_error(NODE_UNREACHABLE, view.name, f"{view.name} is unreachable: {view.error}"))
        elif view.hung:
            findings.append(_without_answer(view, views))
        elif view.error_reason is ErrorReason.NOT_INSTALLED and not view.corosync_version:
            findings.append(_error("not-installed", view.name, f"corosync is not installed on {view.name}."))
        elif view.error_reason is ErrorReason.NO_ACCESS:
            findings.append(_without_access(view.name))
        elif view.error_reason is ErrorReason.NO_SPACE:
            findings.append(
                _error("no-answer", view.name, f"corosync on {view.name} cannot respond because /dev/shm is full.")
            )
        elif not view.running:
            findings.append(_error("daemon-stopped", view.name, _describe_stopped(view)))
        elif view.error:
            findings.append(
                Finding(
                    Severity.WARNING,
                    "not-understood",
                    f"Part of the output from {view.name} could not be parsed.",
                    node=view.name,
                    evidence=(Evidence(view.error, view.name, "corosync-quorumtool -s"),),
                    basis=inferred(f"Run `corosync-quorumtool -s` on {view.name}, and read its output."),
                )
            )
    return findings


def sudo_refusal(view: NodeView) -> Finding:
    """Return the finding for a node on which SSH works, but sudo does not."""
    remedy = Remedy(f"allow sudo on {view.name}", view.name, privileged=False, manual=view.sudo_advice)
    return replace(_error(NODE_UNREACHABLE, view.name, f"On {view.name}, {view.error}"), remedies=(remedy,))


def _describe_stopped(view: NodeView) -> str:
    if view.error_reason is ErrorReason.NOT_RUNNING or not view.error:
        return f"corosync is not running on {view.name}."
    return f"corosync is not responding on {view.name}: {view.error}."


def _without_access(name: str) -> Finding:
    """Return the finding for a user without access to corosync. A non-root user needs a uidgid entry."""
    manual = (
        f"Run this as root on {name}, replacing USER with the SSH user: `printf 'uidgid {{\\n  "
        "uid: USER\\n}\\n' >/etc/corosync/uidgid.d/USER; corosync-cmapctl -s uidgid.uid.$(id -u USER) u8 1`. "
        "The file keeps the access after corosync restarts. Alternatively, use sudo: run `corotui set-login --sudo`, "
        "or add --sudo if you gave a host."
    )
    return Finding(
        Severity.ERROR,
        "no-access",
        f"The SSH user has no access to corosync on {name}.",
        node=name,
        why="corosync accepts connections only from root and from users with a uidgid entry.",
        remedies=(Remedy(f"give the SSH user access to corosync on {name}", node=name, manual=manual),),
        basis=REPORTED,
    )


def membership_findings(
    views: Sequence[NodeView],
    parts: tuple[Partition, ...],
    main: Partition | None,
    expected: Sequence[str],
    unheard: Sequence[str] = (),
    joining: Sequence[str] = (),
) -> list[Finding]:
    """Return findings about membership and quorum.

    `main` is the largest quorate partition in `parts`, or None without quorum. In that case `unheard` lists the
    unreachable nodes that may have quorum.
    """
    findings: list[Finding] = []
    quorate = [part for part in parts if part.quorate]
    split = [part for part in quorate if main is not None and not set(part.members) & set(main.members)]
    if main is not None and split:
        findings.append(_separate_rings((main, *split)))
    if main is None and (parts or _has_unread_quorum(views, unheard)):
        findings.append(_without_quorum(views, parts, expected, unheard))
    if split and all(part.is_complete for part in quorate):
        return findings
    silent = {view.name for view in views if not view.is_responding}
    reference = main or (parts[0] if parts else None)
    if reference is None:
        return findings
    members = joined(reference.members, "+")
    for name in sorted(set(expected) - set(reference.members) - silent):
        own = next((part for part in parts if name in part.reporters), None)
        own_view = f" Its own partition has {format_count(len(own.members), 'member')}." if own else ""
        findings.append(_error(MEMBER_MISSING, name, f"{name} is not in the partition of {members}.{own_view}"))
    findings += [
        Finding(
            Severity.ERROR,
            SURPLUS_MEMBER,
            f"{name} is a cluster member but is not listed in this cluster directory.",
            node=name,
            why="The node counts toward quorum, but corotui does not manage it.",
            evidence=(_partition_evidence(reference),),
            basis=REPORTED,
        )
        for name in sorted(set(reference.members).difference(expected, joining))
    ]
    others = [part for part in parts if part is not reference and set(part.members) & set(reference.members)]
    if others:
        findings.append(
            Finding(
                Severity.WARNING,
                VIEWS_DISAGREE,
                "The nodes disagree about the membership.",
                why="This is normal for a few seconds after a change. If it persists, packets may be getting through "
                "in one direction only.",
                evidence=tuple(_partition_evidence(part) for part in (reference, *others)),
                basis=inferred("Run `corotui status` again in 10 s. It is a fault if the nodes still disagree."),
            )
        )
    return findings


def _without_quorum(
    views: Sequence[NodeView], parts: tuple[Partition, ...], expected: Sequence[str], unheard: Sequence[str]
) -> Finding:
    evidence = tuple(_partition_evidence(part) for part in parts)
    forced = force_quorum_remedies(views, parts[0].reporters[0]) if parts else ()
    if unheard:
        manual = "If these nodes cannot return in time, `corotui doctor` offers to continue without them."
        if forced:  # on Proxmox VE, the doctor has no such step
            removal = command("corotui", "member", "remove", *unheard, "--dead")
            manual = f"Power them on, or repair their network. If they are off and will never return, run `{removal}`."
        if _has_unread_quorum(views, unheard):
            what = f"Quorum is unknown, because it was not read on {joined(unheard)}."
            manual = "Run `corosync-quorumtool -s` there as root to see the reason."
            basis = inferred(
                f"Run `corosync-quorumtool -s` on {unheard[0]} as root. If it answers, it shows the quorum."
            )
            repair = Remedy(f"repair corosync-quorumtool on {unheard[0]}", unheard[0], manual=manual)
            return Finding(Severity.ERROR, QUORUM_UNKNOWN, what, evidence=evidence, remedies=(repair,), basis=basis)
        return Finding(
            Severity.ERROR,
            QUORUM_UNKNOWN,
            f"No reachable node has quorum, and {joined(unheard)} cannot be reached.",
            why=(
                "The unreachable nodes may have quorum and still be running services. Check them before you force "
                "quorum on the other nodes, or both sides could write data."
            ),
            evidence=evidence,
            remedies=(Remedy(f"start {joined(unheard)}", manual=manual), *forced),
            basis=SEEN,
        )
    needed = next(
        (f", {format_count(view.quorum, 'vote')} needed" for view in responding_views(views) if view.quorum), ""
    )
    seen = f"{len(parts[0].members)} of {len(expected)} nodes{needed}"
    what = f"The cluster has no quorum ({seen})."
    return Finding(Severity.ERROR, MAJORITY_LOST, what, evidence=evidence, remedies=forced, basis=REPORTED)


def vote_findings(views: Sequence[NodeView], main: Partition | None, expected_ring: ExpectedRing) -> list[Finding]:
    """Return a finding if the members' vote counts differ from the configuration.

    Missing or unexpected members also change the counts, but they have their own findings.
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
            if not expected_ring.device_votes and view.device and counted - configured == view.device.votes:
                continue  # another directory has added the device; the doctor reports the outdated file
            if label != "total votes" or counted != configured - expected_ring.device_votes:
                wrong.setdefault(f"{counted} {label}, but the configuration specifies {configured}", []).append(
                    view.name
                )
    if not wrong:
        return []
    first = next(iter(wrong))
    has_single_votes = expected_ring.total_votes == len(expected_ring.nodes) + expected_ring.device_votes
    odd = [view for view in views if has_single_votes and view.votes not in (None, 1)]
    culprits = "".join(f" {view.name} has {view.votes} votes instead of 1." for view in odd[:3])
    if odd[3:]:
        culprits += f" The votes also differ on {format_list([view.name for view in odd[3:]], most=4)}."
    return [
        Finding(
            Severity.ERROR,
            VOTES_DIFFER,
            f"The cluster has {first}.{culprits}",
            why="Quorum is calculated from the vote counts in the running daemons, not from corosync.conf.",
            evidence=tuple(Evidence(text, ", ".join(names), "corosync-quorumtool -s") for text, names in wrong.items()),
            basis=REPORTED,
        )
    ]


def device_findings(
    views: Sequence[NodeView], main: Partition | None, expected_ring: ExpectedRing, unchecked: Sequence[str]
) -> list[Finding]:
    """Return a finding if members do not count the quorum device's vote. The doctor diagnoses the cause."""
    if main is None or not expected_ring.device_votes:
        return []
    members = [view for view in views if view.name in main.reporters and view.quorum is not None]
    silent = [view for view in members if not (view.device and view.device.votes)]
    if not silent:
        return _unchecked_without_vote(members, unchecked)
    names = joined([view.name for view in silent])
    first = silent[0]
    host = next((view.device.host for view in silent if view.device and view.device.host), "")
    device = f"The quorum device on {host}" if host else "The quorum device"
    votes = format_count(expected_ring.device_votes, "vote")
    return [
        Finding(
            Severity.WARNING,
            DEVICE_NOT_VOTING,
            f"{device} is not casting its {votes} for {names}.",
            why=(
                f"{first.name} counts {first.total_votes} of {first.expected_votes} votes and needs {first.quorum}, so "
                "the cluster tolerates fewer failures than intended. Run `corotui doctor` to find out why the vote "
                "is missing."
            ),
            evidence=tuple(Evidence(_describe_device(view), view.name, "corosync-quorumtool -s") for view in silent),
            basis=REPORTED,
        )
    ]


def _unchecked_without_vote(members: Sequence[NodeView], unchecked: Sequence[str]) -> list[Finding]:
    """Return a finding if a member reports that peers without SSH access lack the quorum device's vote."""
    for view in members:
        peers = [name for name in unchecked if view.device and name in view.device.peers_without_vote]
        if peers:
            names = joined(peers)
            finding = Finding(
                Severity.WARNING,
                DEVICE_NOT_VOTING,
                f"The quorum device is not casting its vote for {names}.",
                peers[0],
                why=f"The cluster tolerates fewer failures than intended. Run `corotui doctor` on {peers[0]}.",
                evidence=(Evidence(f"no vote for {names}", view.name, "corosync-quorumtool -s"),),
                basis=REPORTED,
            )
            return [finding]
    return []


def _describe_device(view: NodeView) -> str:
    device = view.device
    if device is None or not device.registered:
        return "corosync-qdevice is not registered with corosync"
    alive = "is responding" if device.alive else "is not responding"
    voting = "is voting" if device.votes_here else "is not voting"
    return f"corosync-qdevice {alive} and {voting}"


def _separate_rings(parts: tuple[Partition, ...]) -> Finding:
    """Return the finding for several quorate partitions: a split brain, or independently configured clusters."""
    sides = " and ".join(joined(part.members, "+") for part in parts)
    evidence = tuple(_partition_evidence(part) for part in parts)
    if all(part.is_complete for part in parts):
        return Finding(
            Severity.ERROR,
            SEPARATE_RINGS,
            f"The nodes form {len(parts)} separate clusters: {sides}.",
            why="The configuration of each cluster lists only its own nodes.",
            evidence=evidence,
            basis=REPORTED,
        )
    return Finding(
        Severity.ERROR,
        SPLIT_BRAIN,
        f"{len(parts)} partitions have quorum simultaneously: {sides}. All of them may be writing data.",
        why="Each partition can run services independently, and their data then diverges.",
        evidence=evidence,
        basis=REPORTED,
    )


def _error(code: str, node: str, what: str) -> Finding:
    basis = REPORTED if code == MEMBER_MISSING else SEEN
    return Finding(Severity.ERROR, code, what.rstrip(".") + ".", node=node, basis=basis)


def _partition_evidence(part: Partition) -> Evidence:
    state = "quorate" if part.quorate else "not quorate"
    ring = f"ring ID {part.ring_id}, " if part.ring_id else ""
    text = f"{ring}members {joined(part.members, '+')}, {state}"
    return Evidence(text, ", ".join(part.reporters), "corosync-quorumtool -s")
