"""What a change of corosync's membership means for the node that has logged it. Pure."""

from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent
from corotui.past.episodes.signals import DECISION_KINDS
from corotui.past.index import EventIndex
from corotui.past.tolerances import UNTIL_NOTICED


def left_and_rejoined(event: LogEvent) -> bool:
    """True for a membership in which all nodes that left have joined again."""
    return bool(event.left) and set(event.left) <= set(event.joined)


def next_membership(index: EventIndex, event: LogEvent) -> LogEvent | None:
    """Return the membership that the event's node formed next, unless its corosync was started again first."""
    # A list of members follows every membership, and only a complete membership can lose the token. If either line
    # comes first, the line of the membership is missing.
    kinds = (LogKind.MEMBERSHIP, LogKind.MEMBERS, LogKind.TOKEN_LOST, LogKind.COROSYNC_STARTED)
    found = index.find(kinds, event.at, event.at + UNTIL_NOTICED, event.node)
    found = [other for other in found if other.kind is not LogKind.MEMBERS or other.at > event.at]
    found = [other for other in found if other.kind is not LogKind.TOKEN_LOST or other.at > event.at + 1]
    return found[0] if found and found[0].kind is LogKind.MEMBERSHIP else None


def keeps_quorum(index: EventIndex, membership: LogEvent) -> bool:
    """True if the node that logged a membership had quorum in it."""
    # With a quorum device, corosync reports the result only after the device has voted.
    until = membership.at + UNTIL_NOTICED / 2
    kinds = (LogKind.MEMBERS, LogKind.MEMBERSHIP, LogKind.COROSYNC_STARTED)
    later = [event for event in index.find(kinds, membership.at, until, membership.node) if event is not membership]
    completed = later[0].at if later and later[0].kind is LogKind.MEMBERS else membership.at + 1
    # The line about lost quorum may be missing. A minority keeps quorum only if it then acts like a majority.
    departed = len(set(membership.left) - set(membership.joined))
    known = len(index.names.by_id) + len(index.numbered_nodes)
    remaining = len(later[0].members) if later and later[0].members else known - departed
    if not index.has_quorum(membership.node, completed):
        return False
    if 0 < remaining < departed:
        # After a merge, it acts for the new membership.
        until = min([until, *(event.at for event in later if event.joined)])
        return bool(index.find(DECISION_KINDS, membership.at, until, membership.node))
    return True


def change_of(index: EventIndex, loss: LogEvent) -> LogEvent | None:
    """Return the line that names the nodes of a loss. For a lost token, it is the next membership."""
    return next_membership(index, loss) if loss.kind is LogKind.TOKEN_LOST else loss


def departed_nodes(index: EventIndex, loss: LogEvent) -> list[str]:
    """Return the nodes that left in the membership change to which a loss belongs."""
    change = change_of(index, loss)
    return [] if change is None else index.names.left(change)


def excluded_nodes(index: EventIndex, loss: LogEvent) -> list[str]:
    """Return the nodes that a loss has put outside the quorate partition. That can be the node that logged it."""
    if loss.kind in (LogKind.QUORUM_LOST, LogKind.RECEIVE_FAILED):
        return [loss.node]
    change = change_of(index, loss)
    if change is None:
        return []
    if not keeps_quorum(index, change):
        return [loss.node]
    return index.names.left(change)


def rejoined_nodes(index: EventIndex, event: LogEvent) -> set[str]:
    """Return the nodes that an event shows to be in the cluster again."""
    if event.kind is LogKind.QUORUM_GAINED:
        return {event.node}
    others = set(index.names.joined(event)) - {event.node}
    if not others:
        return set()
    state = index.latest((LogKind.MEMBERSHIP, LogKind.COROSYNC_STARTED), event.node, event.at - 1e-6)
    is_first = len(event.joined) == 1 and state is not None and state.kind is LogKind.COROSYNC_STARTED
    if is_first and event.node not in index.names.by_id.values():
        return set()  # the ID that has joined is its own
    return {*others, event.node}


def is_own_departure(index: EventIndex, loss: LogEvent) -> bool:
    """True for the membership that some versions log on a node while it stops."""
    state = index.latest((LogKind.COROSYNC_STOPPING, LogKind.COROSYNC_STARTED), loss.node, loss.at)
    return state is not None and state.kind is LogKind.COROSYNC_STOPPING and loss.at - state.at < 1
