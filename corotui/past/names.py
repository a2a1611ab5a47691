"""Give each node one name, although logs refer to it by host name, Pacemaker name or node ID."""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace

from corotui.cluster.short_names import comparable_name
from corotui.logs.event_text import name_of_id
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent, LogSet

_SAME_CHANGE = 3.0  # seconds between corosync's and Pacemaker's message about one membership change
_SAME_FENCING = 15.0
_MAX_DLM_REQUESTS = 200
_NAMED_FENCE_KINDS = (LogKind.FENCE_DECIDED, LogKind.FENCE_REQUESTED, LogKind.FENCE_DEVICE_RESULT, LogKind.FENCE_RESULT)
_DLM_KINDS = (LogKind.DLM_FENCE_REQUESTED, LogKind.DLM_FENCE_RESULT, LogKind.DLM_KILL)


class NodeNames:
    """The names of the nodes. A node that has a log is named as in that log."""

    def __init__(self, logs: LogSet) -> None:
        events = sorted(logs.events, key=lambda event: event.at)
        hosts = {logs.node for logs in logs.nodes} | {event.node for event in events}
        self._by_short_name = _unique_short_names(hosts)
        self._aliases = {host: host for host in hosts}
        own_ids = _own_ids(events)
        cluster_names = {**_ids_in_pacemaker_messages(events), **logs.node_names}
        self._add_aliases(
            (cluster_names[node_id], host) for node_id, host in own_ids.items() if node_id in cluster_names
        )
        self._add_aliases(_local_pacemaker_names(events))
        self.by_id: dict[int, str] = {node_id: self.canonical(name) for node_id, name in cluster_names.items()}
        """The name of each node ID that could be identified."""
        self.by_id.update(own_ids)
        self.by_id.update(_ids_by_elimination(events, self.by_id))

    def _add_aliases(self, pairs: Iterable[tuple[str, str]]) -> None:
        for alias, host in pairs:
            if alias not in self._aliases and comparable_name(alias) not in self._by_short_name:
                self._aliases[alias] = host

    def canonical(self, name: str) -> str:
        """Return the node's name for a name or node ID in a message."""
        return self._aliases.get(name) or self._by_short_name.get(comparable_name(name), name)

    def of_id(self, node_id: int) -> str:
        """Return the name of a node ID, or "node ID" if it is not known."""
        return name_of_id(self.by_id, node_id)

    def left(self, event: LogEvent) -> list[str]:
        """Return the nodes that left according to a message of corosync or Pacemaker."""
        return [event.target] if event.kind is LogKind.NODE_LOST else [self.of_id(node_id) for node_id in event.left]

    def joined(self, event: LogEvent) -> list[str]:
        """Return the nodes that joined according to a message of corosync or Pacemaker."""
        is_named = event.kind is LogKind.NODE_JOINED
        return [event.target] if is_named else [self.of_id(node_id) for node_id in event.joined]

    def rename(self, event: LogEvent) -> LogEvent:
        """Return the event with canonical names. DLM's events get the name of their node ID as the target."""
        target = self.canonical(event.target)
        if target.isdecimal() and target not in self._aliases:
            target = self.of_id(int(target[:10]))
        elif event.kind in _DLM_KINDS and event.node_id is not None:
            target = self.of_id(event.node_id)
        names = (target, self.canonical(event.actor), self.canonical(event.origin))
        if names == (event.target, event.actor, event.origin):
            return event
        return replace(event, target=names[0], actor=names[1], origin=names[2])


def _unique_short_names(hosts: set[str]) -> dict[str, str]:
    counts = Counter(map(comparable_name, hosts))
    return {comparable_name(host): host for host in hosts if counts[comparable_name(host)] == 1}


def _own_ids(events: Sequence[LogEvent]) -> dict[int, str]:
    """Return the IDs of the nodes that were once the only member of their membership.

    Debian's default configuration gives every node the ID 1, so the same daemon must also have seen other members.
    """
    node_ids = {}
    previous: dict[str, tuple[int, ...]] = {}
    for event in events:
        if event.kind is LogKind.COROSYNC_STARTED:
            previous.pop(event.node, None)
        elif event.kind is LogKind.MEMBERSHIP and event.left:
            previous.setdefault(event.node, (0, *event.left))
        elif event.kind is LogKind.MEMBERS:
            smaller, larger = sorted((previous.get(event.node, event.members), event.members), key=len)
            if len(smaller) == 1 < len(larger):
                node_ids[smaller[0]] = event.node
            previous[event.node] = event.members
    return node_ids


def _ids_in_pacemaker_messages(events: Sequence[LogEvent]) -> dict[int, str]:
    """Match the name in "Node X state is now lost" with the only ID that left immediately before."""
    names: dict[int, str] = {}
    last_change: dict[str, LogEvent] = {}
    for event in events:
        if event.kind is LogKind.MEMBERSHIP:
            last_change[event.node] = event
        elif (event.kind is LogKind.NODE_LOST and event.node_id is None) or is_lost_peer(event):
            change = last_change.get(event.node)
            if change and len(change.left) == 1 and event.at - change.at <= _SAME_CHANGE:
                names.setdefault(change.left[0], event.target)
        elif event.kind in (LogKind.NODE_LOST, LogKind.NODE_JOINED) and event.node_id:
            names[event.node_id] = event.target
    return names


def is_lost_peer(event: LogEvent) -> bool:
    """True for the decision to fence a node that left the membership."""
    return event.kind in (LogKind.FENCE_DECIDED, LogKind.FENCE_SCHEDULED) and "no longer part" in event.detail


def left_with_resources(event: LogEvent) -> bool:
    """True for the decision to fence a node that shut down without stopping its resources."""
    return event.kind in (LogKind.FENCE_DECIDED, LogKind.FENCE_SCHEDULED) and "thought to be active" in event.detail


def _local_pacemaker_names(events: Sequence[LogEvent]) -> list[tuple[str, str]]:
    """Return pairs of a Pacemaker name and a host. A controller logs the results of its own node most often."""
    counts = Counter((event.target, event.node) for event in events if event.kind is LogKind.OPERATION_RESULT)
    by_host: dict[str, str] = {}
    for (name, host), _ in counts.most_common():
        by_host.setdefault(host, name)
    return [(name, host) for host, name in by_host.items()]


def _ids_by_elimination(events: Sequence[LogEvent], known: Mapping[int, str]) -> dict[int, str]:
    """Identify hosts by the rule that a host is in each of its own memberships and has no link to itself."""
    possible: dict[str, set[int]] = {}
    for event in events:
        if len(event.members) > 1:
            possible.setdefault(event.node, set(event.members)).intersection_update(event.members)
    for event in events:
        if event.kind is LogKind.LINK_DOWN and event.node in possible:
            possible[event.node] -= {event.node_id}
    found = dict(known)
    for _ in possible:  # each round can identify a further host
        for host, node_ids in possible.items():
            remaining = node_ids - found.keys()
            if host not in found.values() and len(remaining) == 1:
                found[remaining.pop()] = host
    found.update(_ids_fenced_by_dlm(events, found))
    unnamed = {host for host in possible if host not in found.values()}
    if not unnamed:
        found.update(_last_pair(events, found))
    return found


def _ids_fenced_by_dlm(events: Sequence[LogEvent], known: Mapping[int, str]) -> dict[int, str]:
    """Match the ID that DLM wants fenced with the name that Pacemaker fences then, if there is only one of each."""
    found = {}
    fencings = [event for event in events if event.kind in _NAMED_FENCE_KINDS and not event.target.isdecimal()]
    requests = [event for event in events if event.kind is LogKind.DLM_FENCE_REQUESTED]
    for request in requests[:_MAX_DLM_REQUESTS]:
        node_ids = {event.node_id for event in requests if abs(event.at - request.at) <= _SAME_FENCING}
        names = {event.target for event in fencings if abs(event.at - request.at) <= _SAME_FENCING}
        is_new = request.node_id not in known and names.isdisjoint(known.values())
        if request.node_id is not None and len(node_ids) == len(names) == 1 and is_new:
            found[request.node_id] = names.pop()
    return found


def _last_pair(events: Sequence[LogEvent], known: Mapping[int, str]) -> dict[int, str]:
    """Match the only unknown ID with the only node that is named in fencing messages and has no ID."""
    node_ids = {node_id for event in events for node_id in (*event.members, *event.left)} - known.keys()
    if any(node_id not in known and node_id not in node_ids for event in events for node_id in event.joined):
        return {}
    names = {event.target for event in events if event.kind in (LogKind.FENCE_DECIDED, LogKind.PVE_FENCE_DECIDED)}
    # A host that has logged the departure of an ID, or a membership without it, is not that node.
    witnesses = {event.node for event in events if not node_ids.isdisjoint((*event.left, event.node_id))}
    names |= {event.node for event in events if event.line.program == "corosync"}
    witnesses |= {event.node for event in events if event.members and node_ids.isdisjoint(event.members)}
    names -= witnesses
    known_names = {comparable_name(name) for name in known.values()}
    remaining = [name for name in names if comparable_name(name) not in known_names]
    return {node_ids.pop(): remaining[0]} if len(node_ids) == len(remaining) == 1 else {}
