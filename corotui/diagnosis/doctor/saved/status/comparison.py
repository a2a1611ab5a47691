"""Form one picture from several statuses: which are current, where they disagree, and what they prove. No I/O."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import combinations, islice
from typing import NamedTuple

from corotui.classes import dataclass
from corotui.cluster.basis import REPORTED, Basis, inferred
from corotui.cluster.finding import (
    PROBLEMS_ENDED,
    SEPARATE_RINGS,
    SPLIT_BRAIN,
    VIEWS_DISAGREE,
    Evidence,
    Finding,
    Remedy,
    Severity,
)
from corotui.cluster.phrasing import format_count, format_datetime, format_list
from corotui.cluster.short_names import comparable_name
from corotui.cluster.subject import Part, Subject, subjects_on
from corotui.diagnosis.doctor.saved.status.corosync import NodeLinks, lists_all_members
from corotui.diagnosis.doctor.saved.status.findings import status_findings
from corotui.diagnosis.doctor.saved.status.reader import SavedStatus
from corotui.monitor.tools import QuorumStatus
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.status import Pacemaker

_SAME_MOMENT = 10.0  # seconds in which one tool saves several listings
_SAME_OUTAGE = 900.0  # seconds in which archives are made on each node
_MAX_QUOTED = 3
_COMPARE_SIDES = inferred(
    "Run `corosync-quorumtool -s` on all nodes at the same time. They are apart if they list different members."
)
_COMPARE_NODELISTS = inferred(
    "Run `corosync-cmapctl nodelist` on these nodes. They are separate clusters if the lists differ."
)
_SPLIT_REMEDY = Remedy(
    "stop one side",
    manual="Decide which side has the data to keep. Power off the other side before you repair the network. "
    'On Proxmox VE, first read "A split /etc/pve" in `corotui man proxmox`.',
)
_APART_REMEDY = Remedy(
    "find what blocks corosync's packets",
    manual="Check the firewalls for UDP 5405, that no node's name resolves to a loopback address, and that "
    "corosync.conf and the authkey are the same on all nodes. `corotui doctor HOST` checks all of these.",
)
_SEPARATE_REMEDY = Remedy(
    "give the nodes one configuration",
    manual="If they should be one cluster, compare their corosync.conf. Each must list all nodes, and corosync must "
    "have been restarted with it. The package's default file lists only the node itself.",
)


class NodeQuorum(NamedTuple):
    """The output of `corosync-quorumtool` on one node."""

    host: str
    """Empty if it is unknown."""
    status: QuorumStatus


@dataclass(frozen=True, slots=True)
class StatusPicture:
    """What the statuses of Pacemaker show together."""

    current: tuple[SavedStatus, ...] = ()
    """Those that no later status replaces, the whole ones first."""
    findings: tuple[Finding, ...] = ()
    """What only their comparison shows."""
    doubts: tuple[str, ...] = ()
    """Sentences about why they do not prove that the cluster is healthy."""


def compare_statuses(statuses: Sequence[SavedStatus]) -> StatusPicture:
    """Return the picture. A status without a time is taken to be as new as any other."""
    replaced: list[SavedStatus] = []
    current: list[SavedStatus] = []
    for status in sorted(statuses, key=lambda item: not item.is_whole):
        (replaced if any(_replaces(new, status) for new in statuses) else current).append(status)
    splits = list(islice((finding for pair in combinations(current, 2) for finding in _split(*pair)), _MAX_QUOTED))
    separate = list(_separate_clusters(current))
    doubts = ["The statuses are not from one cluster."] if separate else []
    for status in current:
        if not any(other.is_whole and other is not status and _is_same_view(other, status) for other in current):
            doubts += _gaps(status)
        doubts += _unclear_resources(status)
    return StatusPicture(
        tuple(current), (*(splits or _partitions(current)), *separate, *_ended(replaced)), tuple(dict.fromkeys(doubts))
    )


def _distance(first: SavedStatus, second: SavedStatus) -> float:
    """Return the seconds by which the second is later, or 0 if that is unknown."""
    return 0.0 if first.updated_at is None or second.updated_at is None else second.updated_at - first.updated_at


def _replaces(new: SavedStatus, old: SavedStatus) -> bool:
    seconds = _distance(old, new)
    if seconds <= _SAME_MOMENT or not new.is_whole or not _may_be_same_cluster(old, new):
        return False
    if _are_apart(old.state, new.state):
        return seconds > _SAME_OUTAGE
    return any(node.name == old.state.dc for node in new.state.nodes)


def _may_be_same_cluster(first: SavedStatus, second: SavedStatus) -> bool:
    return not first.cluster or second.cluster in ("", first.cluster)


def _is_same_view(whole: SavedStatus, other: SavedStatus) -> bool:
    is_same_partition = _may_be_same_cluster(whole, other) and other.state.dc in ("", whole.state.dc)
    return is_same_partition and _distance(whole, other) <= _SAME_MOMENT


def _are_apart(first: Pacemaker, second: Pacemaker) -> bool:
    """True if each lists the DC of the other as not online. Without a DC, that must apply to all online nodes."""
    pairs = ((first, second), (second, first))
    if not first.dc or not second.dc:
        for own, other in pairs:
            absent = {node.name for node in own.members if not node.online}
            present = {node.name for node in other.members if node.online}
            if not present or not present <= absent:
                return False
        return True
    return first.dc != second.dc and all(
        any(node.name == other.dc and not node.online for node in own.members) for own, other in pairs
    )


def _split(first: SavedStatus, second: SavedStatus) -> Iterator[Finding]:
    if not _may_be_same_cluster(first, second) or not _are_apart(first.state, second.state):
        return
    sides = (first, second)
    times = tuple(
        Evidence(f"status of {format_datetime(side.updated_at)}", side.state.dc) for side in sides if side.updated_at
    )
    places = [_single_places(side.state) for side in sides]
    twice = [name for name in places[0] if name in places[1]]
    nodes = format_list(sorted({node for side in places for name in twice for node in side[name]}), most=4)
    running = f"{format_list(twice, most=4)} {'runs' if len(twice) == 1 else 'run'} on {nodes}"
    why = "Each side runs services independently, so their data will diverge."
    if all(side.shows_quorum and side.state.quorate for side in sides):
        members = ["+".join(_online(side)) for side in sides]
        what = f"The cluster is split, and both sides have quorum: {format_list(members)}."
        code = SPLIT_BRAIN
        what += f" {running}." if twice else ""
    elif twice:
        what = f"The cluster is split, and {running} simultaneously."
        code = "resource-twice"
    else:
        return
    yield Finding(
        Severity.ERROR,
        code,
        what,
        why=why,
        evidence=times,
        remedies=(_SPLIT_REMEDY,),
        basis=_basis_of_sides(sides),
        about=(Subject(Part.UNITY),),
        breaks=_missed_by_others([_online(side) for side in sides]),
    )


def _basis_of_sides(sides: Iterable[SavedStatus]) -> Basis:
    """Within a minute, one node can start and another stop. Their statuses then look like those of a split."""
    times = [status.updated_at or 0.0 for status in sides]
    if all(times) and max(times) - min(times) <= _SAME_MOMENT:
        return REPORTED
    return _COMPARE_SIDES


def _online(status: SavedStatus) -> tuple[str, ...]:
    return tuple(node.name for node in status.state.members if node.online) or (status.state.dc,)


def _missed_by_others(sides: Sequence[Sequence[str]]) -> tuple[Subject, ...]:
    """Each side shows the nodes of the others as offline."""
    return subjects_on([comparable_name(node) for side in sides for node in side], Part.PACEMAKER)


def _partitions(statuses: Sequence[SavedStatus]) -> Iterator[Finding]:
    """Yield one finding for all sides that list each other as offline."""
    sides: dict[tuple[str, ...], SavedStatus] = {}
    for first, second in combinations(statuses, 2):
        is_one_outage = _may_be_same_cluster(first, second) and abs(_distance(first, second)) <= _SAME_OUTAGE
        if is_one_outage and _are_apart(first.state, second.state):
            sides |= {_online(first): first, _online(second): second}
    if sides:
        lacks_quorum = any(not status.state.quorate for status in sides.values())
        finding = _apart(["+".join(side) for side in sides], _basis_of_sides(sides.values()), lacks_quorum=lacks_quorum)
        yield replace(finding, breaks=_missed_by_others(list(sides)))


def _apart(sides: Sequence[str], basis: Basis, *, lacks_quorum: bool) -> Finding:
    return Finding(
        Severity.ERROR if lacks_quorum else Severity.WARNING,
        "silent-drop",
        f"corosync runs on {format_list(sides, most=6)}, but they do not reach each other.",
        remedies=(_APART_REMEDY,),
        basis=basis,
        about=(Subject(Part.PATH),),
    )


def _separate_clusters(statuses: Sequence[SavedStatus]) -> Iterator[Finding]:
    """Yield a finding if statuses that do not name different clusters have no node in common."""
    whole = [status for status in statuses if status.nodes.is_whole and status.state.members]
    for first, second in combinations(whole, 2):
        members = [[node.name for node in status.state.members] for status in (first, second)]
        if _may_be_same_cluster(first, second) and set(members[0]).isdisjoint(members[1]):
            yield _separate(["+".join(names) for names in members])
            return


def _separate(clusters: Sequence[str]) -> Finding:
    """It is not an error, because the operator may have pasted two clusters on purpose."""
    what = f"The statuses show separate clusters, which do not know each other: {format_list(clusters)}."
    about = (Subject(Part.UNITY),)
    return Finding(
        Severity.WARNING, SEPARATE_RINGS, what, remedies=(_SEPARATE_REMEDY,), basis=_COMPARE_NODELISTS, about=about
    )


def _single_places(state: Pacemaker) -> dict[str, list[str]]:
    """Return the online nodes of each primary and of each resource that is not a clone."""
    online = state.online_names
    places = {}
    for resource in state.service_resources:
        # Pacemaker also lists a resource on a node where only its probe or its stop has failed.
        active = resource.promoted if resource.is_clone else resource.working
        if nodes := [node for node in active if node in online]:
            places[resource.name] = nodes
    return places


def _ended(replaced: Sequence[SavedStatus]) -> Iterator[Finding]:
    for status in replaced[-_MAX_QUOTED:]:
        problems = [finding for finding in status_findings(status) if finding.severity is not Severity.INFO]
        if problems and status.updated_at is not None:
            what = f"An older status, of {format_datetime(status.updated_at)}, shows this: {problems[0].what}"
            evidence = tuple(Evidence(finding.what) for finding in problems[1 : 1 + _MAX_QUOTED])
            yield Finding(
                Severity.INFO,
                PROBLEMS_ENDED,
                what,
                why="A later status replaces it.",
                evidence=evidence,
                basis=REPORTED,
            )


def _gaps(status: SavedStatus) -> Iterator[str]:
    if status.unread:
        yield "A part of the status is cut or wrapped."
    if not status.shows_quorum:
        yield "The status does not show whether the cluster has quorum."
    if status.assumed_clones:
        names = format_list(status.assumed_clones, most=4)
        yield f"A listing by node does not show whether several instances of {names} are intended."
    nodes = status.nodes
    instances = status.instances
    if nodes.configured is None or instances.configured is None:
        yield "The status lacks its numbers of nodes and resources, so it may be incomplete."
        return
    if not nodes.is_whole:
        yield f"The status is incomplete: it lists {nodes.listed} of {format_count(nodes.configured, 'node')}."
    if instances.listed < instances.configured:
        yield (
            f"The status may be incomplete: it lists {instances.listed} of {instances.configured} resource instances. "
            "The others are stopped, cut off, or parts of a cloned group, bundle or guest. `crm_mon -1 -r -R` has all."
        )


def _unclear_resources(status: SavedStatus) -> Iterator[str]:
    """Only the configuration tells how serious these states are."""
    names = [resource.name for resource in status.state.resources if _is_unclear(resource)]
    names += dict.fromkeys(status.state.pending_fencing)
    if names:
        yield f"The status does not show whether the state of {format_list(names, most=4)} is intended."
    configured = status.instances.configured
    if configured is not None and status.instances.listed > configured:
        yield f"The status lists more than the {configured} configured instances, so one may run twice."
    if status.notices:
        yield "corotui cannot judge the warnings in the status."


def _is_unclear(resource: Resource) -> bool:
    is_idle = not resource.is_off and not resource.orphaned and not resource.is_serving
    return is_idle or resource.failed or resource.blocked or len(resource.promoted) > 1


def agrees(status: Pacemaker, recorded: Pacemaker) -> bool:
    """True if a CIB has recorded the state that a status shows of its nodes and resources."""
    nodes = {node.name: node.state for node in recorded.nodes}
    failures = {(failure.resource, failure.node) for failure in recorded.failures}
    if status.quorate != recorded.quorate or any(nodes.get(node.name) != node.state for node in status.nodes):
        return False
    if any((failure.resource, failure.node) not in failures for failure in status.failures):
        return False
    return all(_is_recorded(resource, recorded) for resource in status.resources)


def _is_recorded(resource: Resource, recorded: Pacemaker) -> bool:
    """The text has one line for all members of a cloned group or a bundle."""
    members = [other for other in recorded.resources if resource.name in (other.name, *other.parents)]
    if len(members) != 1:
        return bool(members) and resource.is_serving == all(member.is_serving for member in members)
    states = {(frozenset(item.nodes), frozenset(item.promoted), item.failed) for item in (resource, *members)}
    return len(states) == 1


def membership_findings(quorums: Sequence[NodeQuorum]) -> Iterator[Finding]:
    """Yield a finding if two nodes list different members. These lists have no reliable time."""
    listed = [quorum for quorum in quorums if lists_all_members(quorum.status) and quorum.status.node_id]
    for one, other in combinations(listed, 2):
        first = one.status
        second = other.status
        members = [_member_ids(first), _member_ids(second)]
        if first.node_id == second.node_id:
            if one.host and other.host and comparable_name(one.host) != comparable_name(other.host):
                yield _separate([one.host, other.host])  # one cluster cannot have a node ID twice
                return
            continue
        if members[0] == members[1]:
            continue
        views = [f"node {item.node_id} lists {'+'.join(_member_ids(item))}" for item in (first, second)]
        are_apart = set(members[0]).isdisjoint(members[1])
        if are_apart and first.quorate and second.quorate:
            what = f"The cluster is split, and both sides have quorum: {format_list(views)}."
            yield Finding(Severity.ERROR, SPLIT_BRAIN, what, remedies=(_SPLIT_REMEDY,), basis=_COMPARE_SIDES)
        elif are_apart and False in (first.quorate, second.quorate):
            sides = dict.fromkeys(f"node {'+'.join(_member_ids(quorum.status))}" for quorum in listed)
            yield _apart(list(sides), _COMPARE_SIDES, lacks_quorum=True)
        else:
            what = f"The nodes disagree about the members: {format_list(views)}."
            why = "The outputs are from different moments, or the cluster is split."
            yield Finding(Severity.WARNING, VIEWS_DISAGREE, what, why=why, basis=_COMPARE_SIDES)
        return


def link_findings(views: Sequence[NodeLinks]) -> Iterator[Finding]:
    """Yield a finding if two nodes miss each other. corosync runs on both, because its tool has answered."""
    lost = {view.node_id: frozenset(view.lost) for view in views if view.node_id is not None}
    sides: dict[frozenset[int], list[str]] = {}
    for node, peers in sorted(lost.items()):
        if any(node in lost.get(peer, ()) for peer in peers):
            sides.setdefault(peers, []).append(str(node))
    if sides:
        yield _apart([f"node {'+'.join(side)}" for side in sides.values()], _COMPARE_SIDES, lacks_quorum=True)


def _member_ids(status: QuorumStatus) -> list[str]:
    return [str(node_id) for node_id in sorted(member.node_id for member in status.members)]
