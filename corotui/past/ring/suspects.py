"""Finds the node or link behind a wait for the token. Less evidence gives a vaguer answer. Pure."""

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import replace
from math import inf
from operator import attrgetter

from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent
from corotui.past.ring.lines import RingLines
from corotui.past.ring.model import Disturbance, DisturbanceCause, DisturbanceKind, outlasts_pause

_LONGEST_PAUSE = 3600.0  # seconds; a node logs its pause only when it runs again


def paused_nodes(lines: RingLines, since: float, until: float) -> tuple[str, ...]:
    """Return the nodes with a logged pause that overlaps a period."""
    pauses = lines.find(LogKind.PAUSE, since, until + _LONGEST_PAUSE)
    return tuple(sorted({pause.node for pause in pauses if pause.at - (pause.seconds or 0.0) <= until}))


def departed_nodes(lines: RingLines, memberships: Iterable[LogEvent]) -> tuple[str, ...]:
    """Return the nodes that most others have lost. A node that is cut off logs that all the others have left."""
    witnesses: dict[str, set[str]] = defaultdict(set)
    for membership in memberships:
        for node_id in set(membership.left) - set(membership.joined):
            witnesses[lines.name(node_id)].add(membership.node)
    most = max(map(len, witnesses.values()), default=0)
    departed = {node for node, seen_by in witnesses.items() if len(seen_by) == most}
    is_tie = any(witnesses[node] & departed for node in departed)
    return () if is_tie else tuple(sorted(departed))


def with_suspects(
    lines: RingLines, item: Disturbance, since: float, failures: Sequence[LogEvent], departed: Sequence[str] = ()
) -> Disturbance:
    """Return a disturbance with its nodes, link and cause. It began at `since`, and `failures` are its failed links."""
    paused = paused_nodes(lines, since, item.at)
    if paused and item.kind is not DisturbanceKind.LINK_FAILURE:  # the paths to a paused node are no link failures
        return replace(item, nodes=paused, cause=DisturbanceCause.PAUSE)
    nodes = common_nodes(lines, failures) if failures else tuple(departed)
    until = inf if item.seconds is None else since + item.seconds
    timeout = lines.timeout(item.at)
    logged = {node: lines.find(None, since, min(until, item.at + timeout), node) for node in (*nodes, *departed)}
    if reset := tuple(node for node, own in logged.items() if own and own[0].kind is LogKind.COROSYNC_STARTED):
        return replace(item, nodes=reset, cause=DisturbanceCause.NO_RESPONSE)  # back before it was missed
    if dead := _dead_peers(lines, failures, since):
        return replace(item, nodes=dead, cause=DisturbanceCause.NO_RESPONSE)
    silent = tuple(node for node in departed if not logged[node])
    # If several nodes have died, all failed paths have the survivor in common.
    if silent != tuple(departed):
        silent = tuple(node for node in silent if node in nodes)
    if silent:
        return replace(item, nodes=silent, cause=DisturbanceCause.NO_RESPONSE)
    numbers = {failure.link or 0 for failure in failures}
    item = replace(item, nodes=nodes, link=numbers.pop() if len(numbers) == 1 else None)
    # Without a common node, as after the failure of a switch, each node that has logged a failed path is involved.
    involved = nodes or {failure.node for failure in failures}
    logged |= {node: lines.find(None, since, min(until, item.at + timeout), node) for node in involved}
    were_running = bool(involved) and all(logged[node] for node in involved)
    if were_running and until != inf and (nodes or len(involved) > 1):
        running_at = max(logged[node][0].at for node in involved)
        if outlasts_pause(running_at, until, timeout):
            return replace(item, cause=DisturbanceCause.NETWORK)
    if failures and _has_working_link(lines, failures):
        return replace(item, cause=DisturbanceCause.NETWORK)
    return replace(item, link=None, cause=DisturbanceCause.PAUSE_OR_NETWORK)


def _dead_peers(lines: RingLines, failures: Sequence[LogEvent], since: float) -> tuple[str, ...]:
    """Return the other ends of the failed paths, if each of them logged nothing more until its next start."""
    peers = sorted({lines.name(failure.node_id) for failure in failures if failure.node_id is not None})
    following = [lines.first(peer, since) for peer in peers]
    have_died = all(event is not None and event.kind is LogKind.COROSYNC_STARTED for event in following)
    return tuple(peers) if have_died else ()


def common_nodes(lines: RingLines, failures: Sequence[LogEvent]) -> tuple[str, ...]:
    """Return the node that all failed paths have in common, or both ends of a single path."""
    pairs = [set(lines.path(failure)[1:]) - {""} for failure in failures]
    return tuple(sorted(set.intersection(*pairs)))


def _has_working_link(lines: RingLines, failures: Sequence[LogEvent]) -> bool:
    """True if another link between the same nodes stayed up. A pause would have taken down all of them."""
    others = lines.setup.links - {failure.link or 0 for failure in failures}
    return any(_was_up(lines, failures[0], link) for link in others)


def _was_up(lines: RingLines, failure: LogEvent, link: int) -> bool:
    path = (link, *lines.path(failure)[1:])
    changes = lines.changes(failure.node, path)
    if position := bisect_right(changes, failure.at, key=attrgetter("at")):
        return changes[position - 1].kind is LogKind.LINK_UP
    if changes:
        return changes[0].kind is LogKind.LINK_DOWN
    return path not in lines.setup.down
