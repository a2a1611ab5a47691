"""Derive the partitions into which a cluster was divided, from the members that each node saw. Pure."""

from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent
from corotui.past.episodes.episode import Episode
from corotui.past.episodes.memberships import keeps_quorum
from corotui.past.episodes.signals import Signal
from corotui.past.index import EventIndex
from corotui.past.statements import SplitSide
from corotui.past.tolerances import SAME_CHANGE, SYNCHRONIZATION


def find_sides(index: EventIndex, episode: Episode) -> tuple[SplitSide, ...]:
    """Return the sides that have logged their members after the first loss, the side with quorum first."""
    changes = [event for event in episode.of(Signal.LOSS) if event.left and not event.joined]
    if episode.begins_with_stop:
        return ()
    sides: list[SplitSide] = []
    for change in changes:
        lists = index.find((LogKind.MEMBERS,), change.at, change.at + SYNCHRONIZATION, change.node)
        if not lists or change.at - changes[0].at > SAME_CHANGE or not set(lists[0].members).isdisjoint(change.left):
            continue
        nodes = tuple(map(index.names.of_id, lists[0].members))
        if all(set(nodes).isdisjoint(side.nodes) for side in sides):
            repeats = _count_repeats(index, change)
            sides.append(SplitSide(nodes, keeps_quorum(index, change), repeats, evidence=(change, lists[0])))
    return tuple(sorted(sides, key=lambda side: (not side.has_quorum, side.nodes)))


def _count_repeats(index: EventIndex, change: LogEvent) -> int:
    count = 0
    last = change.at
    for event in index.following(LogKind.MEMBERSHIP, change.at + 1e-6, change.node):
        if event.joined or event.left or event.at - last > SYNCHRONIZATION:
            break
        count += 1
        last = event.at
    return count
