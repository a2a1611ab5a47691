"""The events of all nodes on one clock, with the boots and the quorum of each node."""

from bisect import bisect_left, bisect_right, insort
from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from functools import cached_property
from math import inf
from operator import attrgetter

from corotui.classes import dataclass
from corotui.cluster.extent import Extent
from corotui.logs.event_text import name_of_id
from corotui.logs.fence_history import HISTORY_PROGRAM
from corotui.logs.kinds import LogKind
from corotui.logs.model import JOURNAL, LogEvent, LogLine, LogSet
from corotui.past.clocks import ClockOffsets
from corotui.past.coverage import MANAGER_PROGRAMS, LogCoverage
from corotui.past.names import NodeNames
from corotui.past.resources import REMOVAL_KINDS, new_failures, removals, resource_types
from corotui.past.ring.disturbances import token_losses
from corotui.past.ring.lines import RingLines, RingSetup
from corotui.past.ring.model import Disturbance
from corotui.past.tolerances import LONGEST_BOOT
from corotui.past.transitions import first_transitions

TIME = attrgetter("at")
CONTROLLERS = ("pacemaker-controld", "crmd")
_SAME_BOOT_LINE = 2.5  # rsyslog stamps the first lines of a boot later than the journal does
_ECHO = 60.0  # seconds in which other daemons repeat a change of quorum
_STOPPING = 1.0  # seconds in which a stopping corosync may still log a membership
_EARLY_BOOT = 60.0  # seconds from the first line of a boot until the system is initialized
_LONGEST_SHUTDOWN = 1900.0  # pacemaker.service may take 30 minutes to stop


@dataclass(frozen=True, slots=True)
class Reboot:
    """A boot of a node, and how the previous boot ended."""

    event: LogEvent
    last_line: float | None
    """The time of the last line before the boot, or None if the log begins with the boot."""
    orderly: bool | None
    """Whether the node logged a shutdown, or None if its log would not show one."""

    @property
    def at(self) -> float:
        return self.event.at

    @property
    def node(self) -> str:
        return self.event.node


class EventIndex:
    """Answers questions about the events in a period. All names are canonical and all times are corrected."""

    def __init__(self, logs: LogSet) -> None:
        self.logs = logs
        self.names = NodeNames(logs)
        self.clocks = ClockOffsets(logs.events, logs.clocks_ahead)
        ordered = sorted((self._correct(self.names.rename(event)) for event in logs.events), key=TIME)
        real = _without_test_runs(ordered)
        ends = _ends_of_corosync_logs(real)
        self.events = list(_without_repeated_quorum(list(_without_repeated_members(real, ends)), ends))
        self._positions = {id(event): position for position, event in enumerate(self.events)}
        self._by_kind: dict[tuple[LogKind, str], list[LogEvent]] = defaultdict(list)  # the node "" is all nodes
        self._by_node: dict[str, list[LogEvent]] = defaultdict(list)
        for event in self.events:
            self._by_kind[event.kind, ""].append(event)
            self._by_kind[event.kind, event.node].append(event)
            self._by_node[event.node].append(event)
        for event in map(self._correct, map(self.names.rename, logs.changes)):
            insort(self._by_kind[event.kind, ""], event, key=TIME)
            insort(self._by_kind[event.kind, event.node], event, key=TIME)
        # `LogEvent.at` is computed, which is too slow as the key of so many searches.
        self._times = {key: list(map(TIME, events)) for key, events in self._by_kind.items()}
        node_ids = {node_id for event in self.events for node_id in (*event.members, *event.left)}
        members = {self.names.of_id(node_id) for node_id in node_ids}
        members.update(event.target for event in self.find((LogKind.NODE_LOST, LogKind.NODE_JOINED)))
        known = {*self._by_node, *(logs.node for logs in logs.nodes), *self.names.by_id.values()}
        # An ID without a name is a further node only if there are more members than names.
        self.nodes = sorted(known | members if len(members) > len(known) else known)
        self.numbered_nodes = {name_of_id({}, node_id) for node_id in node_ids - self.names.by_id.keys()}
        """The nodes that are known only by their ID."""
        self.links = {event.link for event in self.events if event.link is not None}
        self.knows_all_nodes = bool(logs.node_names or self.find((LogKind.MEMBERS,)))
        self.coverage = LogCoverage(logs.nodes, self.events, self.clocks)
        self.transitions = first_transitions(self.events)
        self.resource_types = resource_types(self.events)
        self._failures = {id(event) for event in new_failures(self.events, self.resource_types)}
        programs = {event.line.program for event in self.events}
        self.has_resource_manager = not programs.isdisjoint(MANAGER_PROGRAMS)
        self._periods = {node: self._logged_periods(node) for node in self.nodes}
        self._spans = {
            node: (min(first for first, _ in periods), max(last for _, last in periods))
            for node, periods in self._periods.items()
            if periods
        }
        self.reboots = sorted((reboot for node in self.nodes for reboot in self._reboots(node)), key=TIME)

    def _correct(self, event: LogEvent) -> LogEvent:
        offset = self.clocks.at(event.node, event.at)
        return replace(event, clock_offset=offset) if offset else event

    def between(self, start: float, end: float, node: str = "") -> list[LogEvent]:
        """Return the events of one node, or of all nodes, in a period that includes both ends."""
        return _slice(self._by_node.get(node, []) if node else self.events, start, end)

    def find(self, kinds: Collection[LogKind], start: float = -inf, end: float = inf, node: str = "") -> list[LogEvent]:
        """Return the events of the given kinds in a period, oldest first."""
        found: list[LogEvent] = []
        for kind in kinds:
            if times := self._times.get((kind, node)):
                found += self._by_kind[kind, node][bisect_left(times, start) : bisect_right(times, end)]
        return sorted(found, key=self.order) if len(found) > 1 else found

    def has(self, kind: LogKind, start: float, end: float, node: str) -> bool:
        """True if `find` would return an event. This does not sort the events."""
        return bool(_slice(self._by_kind[kind, node], start, end))

    def order(self, event: LogEvent) -> tuple[float, int]:
        """Return a sort key that keeps the order of the lines with the same time."""
        return event.at, self._positions.get(id(event), -1)

    def has_settled(self, after: float, before: float) -> bool:
        """True if Pacemaker calculated a transition and became idle between two times."""
        return self.settled_at(after) < before

    def settled_at(self, after: float) -> float:
        """Return when Pacemaker had calculated a transition after a time and became idle, or infinity."""
        transition = next(self.following(LogKind.TRANSITION, after), None)
        idle = None if transition is None else next(self.following(LogKind.CLUSTER_IDLE, transition.at + 1e-6), None)
        return inf if idle is None else idle.at

    def was_idle(self, after: float, before: float) -> bool:
        return bool(self.find((LogKind.CLUSTER_IDLE,), after + 1e-6, before - 1e-6))

    def joins(self, start: float, end: float) -> dict[str, LogEvent]:
        """Return the nodes whose corosync or Pacemaker joined in a period, each with a line that shows it."""
        found = {event.node: event for event in self.find((LogKind.PACEMAKER_STARTED,), start, end)}
        for event in self.find((LogKind.MEMBERSHIP, LogKind.NODE_JOINED), start, end):
            joined = self.names.joined(event)
            if len(joined) == 1:  # a node that returns sees all others join
                found[joined[0]] = event
        return found

    def following(self, kind: LogKind, start: float, node: str = "") -> Iterator[LogEvent]:
        """Yield the events of a kind from `start` on."""
        events = self._by_kind[kind, node]
        return (events[position] for position in range(bisect_left(events, start, key=TIME), len(events)))

    def preceding(self, kind: LogKind, end: float, node: str = "") -> Iterator[LogEvent]:
        """Yield the events of a kind up to `end`, newest first."""
        events = self._by_kind[kind, node]
        return (events[position] for position in reversed(range(bisect_right(events, end, key=TIME))))

    def latest(self, kinds: Collection[LogKind], node: str, end: float) -> LogEvent | None:
        """Return the node's last event of the given kinds up to `end`."""
        newest = None
        for kind in kinds:
            events = self._by_kind[kind, node]
            position = bisect_right(self._times.get((kind, node), ()), end)
            if position and (newest is None or events[position - 1].at > newest.at):
                newest = events[position - 1]
        return newest

    def has_quorum(self, node: str, at: float) -> bool:
        """False if the node is known to have had no quorum at that time."""
        change = self.latest((LogKind.QUORUM_LOST, LogKind.QUORUM_GAINED), node, at)
        return change is None or change.kind is LogKind.QUORUM_GAINED

    def reboots_between(self, start: float, end: float, node: str = "") -> list[Reboot]:
        first = bisect_left(self.reboots, start, key=TIME)
        last = bisect_right(self.reboots, end, key=TIME)
        return [reboot for reboot in self.reboots[first:last] if node in ("", reboot.node)]

    def is_after_total_outage(self, boot: LogEvent) -> bool:
        """True for the first boot after all nodes were down together."""
        down = set()
        for reboot in self.reboots_between(boot.at, inf):
            if reboot.last_line is not None and reboot.last_line < boot.at:
                down.add(reboot.node)
        return self.knows_all_nodes and len(down) > 1 and down >= set(self.nodes)

    @cached_property
    def remote_nodes(self) -> set[str]:
        """The remote and guest nodes. The resource of each one's connection has its name."""
        return {event.target for event in self.events}.intersection(self.resource_types)

    @cached_property
    def removals(self) -> dict[str, list[tuple[Extent, LogEvent]]]:
        """For each resource, the periods in which it was deleted, each with the first line that shows it."""
        return removals(self.find(REMOVAL_KINDS))

    @cached_property
    def ring_lines(self) -> RingLines:
        """The events as the monitor reads them."""
        own = (event for event in self.events if event.line.program == "corosync")
        return RingLines(own, RingSetup(self.names.by_id, links=frozenset(self.links or {0})))

    @cached_property
    def token_losses(self) -> list[Disturbance]:
        return token_losses(self.ring_lines)

    def token_suspect(self, loss: LogEvent) -> str:
        """Return the one node to which the monitor attributes the lost token of a line, or ""."""
        position = bisect_right(self.token_losses, loss.at, key=TIME)
        if loss.kind is not LogKind.TOKEN_LOST or not position:
            return ""
        node = self.token_losses[position - 1].node
        return node if node in self.nodes else ""

    def is_new_failure(self, event: LogEvent) -> bool:
        """True if the event is the first report of a resource's failure."""
        return id(event) in self._failures

    def span(self, node: str) -> tuple[float, float] | None:
        """Return the times of the node's first and last line of any program, or None if it has no log."""
        return self._spans.get(node)

    def _logged_periods(self, node: str) -> list[tuple[float, float]]:
        periods = []
        for logs in self.logs.nodes:
            if logs.node == node:
                periods += [(source.first, source.last) for source in logs.sources]
                periods += [(boot.first, boot.last) for boot in logs.boots]
        corrected = [
            (first - self.clocks.at(node, first), last - self.clocks.at(node, last))
            for first, last in periods
            if first is not None and last is not None
        ]
        own = [event for event in self._by_node.get(node, []) if event.line.program != HISTORY_PROGRAM]
        return [*corrected, (own[0].at, own[-1].at)] if own else corrected

    def _reboots(self, node: str) -> Iterator[Reboot]:
        previous = -inf
        for event in self._boot_events(node):
            before = [item for item in self.between(previous, event.at, node) if item.at < event.at]
            while event.action == "init" and before and _is_early_boot(before[-1], event):
                before.pop()
            # A single earlier line, such as the header of a file, does not show how a boot ended.
            ends = [last for first, last in self._periods[node] if first + 1 < last and previous < last < event.at]
            times = [item.at for item in before if item.line.program != HISTORY_PROGRAM]
            if event.action == "init" and all(item.line.program.startswith("systemd") for item in before):
                ends = times = []  # the earlier lines belong to the same boot
            last_line = max([*ends, *times[-1:]], default=None)
            yield Reboot(event, last_line, None if last_line is None else _ended_orderly(before, last_line))
            previous = event.at

    def _boot_events(self, node: str) -> Iterator[LogEvent]:
        """Yield the first sign of each boot."""
        signs = self.find((LogKind.BOOT,), node=node)
        for logs in self.logs.nodes:
            if logs.node == node:
                signs += [self._correct(_boot_marker(node, boot.id, boot.first)) for boot in logs.boots[1:]]
        previous = None
        for sign in sorted(signs, key=TIME):
            if previous is None or not self._is_same_boot(previous, sign):
                yield sign
            previous = sign

    def _is_same_boot(self, earlier: LogEvent, later: LogEvent) -> bool:
        has_same_id = bool(later.line.boot) and later.line.boot == earlier.line.boot
        if has_same_id or later.at - earlier.at <= _SAME_BOOT_LINE:
            return True
        if later.at - earlier.at > LONGEST_BOOT:
            return False
        if self.find((LogKind.COROSYNC_STARTED, LogKind.SHUTDOWN), earlier.at, later.at - _SAME_BOOT_LINE, later.node):
            return False
        # systemd reaches its targets twice if there is an initial RAM disk, and syslog repeats the first lines.
        return later.action != "marker"


def _slice(events: list[LogEvent], start: float, end: float) -> list[LogEvent]:
    return events[bisect_left(events, start, key=TIME) : bisect_right(events, end, key=TIME)]


def _boot_marker(node: str, boot: str, at: float) -> LogEvent:
    line = LogLine(at, node, "boot", f"-- Boot {boot} --", boot=boot, source=JOURNAL)
    return LogEvent(LogKind.BOOT, line, action="marker")


def _is_early_boot(line: LogEvent, init: LogEvent) -> bool:
    """True if a line may be from the boot that has just reached `init`. No marker need separate the two boots."""
    is_early_program = line.line.program.startswith(("systemd", "kernel")) and line.kind is not LogKind.SHUTDOWN
    return is_early_program and init.at - line.at <= _EARLY_BOOT


def _ended_orderly(events: Sequence[LogEvent], last_line: float) -> bool | None:
    recent = [event for event in events if event.at >= last_line - _LONGEST_SHUTDOWN]
    if any(event.kind is LogKind.SHUTDOWN for event in recent):
        return True
    # A log of only the cluster's units has no shutdown message, and ends when corosync stops.
    stops = [event for event in recent if event.kind in (LogKind.COROSYNC_STOPPING, LogKind.PACEMAKER_STOPPING)]
    starts = [event for event in recent if event.kind in (LogKind.COROSYNC_STARTED, LogKind.PACEMAKER_STARTED)]
    if stops and last_line - stops[-1].at < 5 and all(start.at < stops[-1].at for start in starts):
        return None
    return False


def _without_test_runs(events: Sequence[LogEvent]) -> list[LogEvent]:
    """Drop the lines of `corosync -t`, and of a second corosync that exited because the first was running."""
    exits = [event for event in events if event.kind is LogKind.COROSYNC_FAILED and event.line.pid is not None]
    daemons = {(event.node, event.line.pid) for event in events if event.kind is LogKind.MEMBERSHIP}
    others = {(event.node, event.line.pid) for event in exits if event.detail in ("status 8", "status 18")} - daemons
    return [event for event in events if event.line.program != "corosync" or (event.node, event.line.pid) not in others]


def _ends_of_corosync_logs(events: Sequence[LogEvent]) -> dict[str, float]:
    """Return the time after which a node's corosync was stopped, or has logged only to another place."""
    ends: dict[str, float] = {}
    for event in events:
        if event.kind is LogKind.COROSYNC_STOPPING:
            ends[event.node] = event.at + _STOPPING
        elif event.kind in (LogKind.COROSYNC_STARTED, LogKind.MEMBERSHIP) and event.at > ends.get(event.node, inf):
            del ends[event.node]
    return ends


def _without_repeated_members(events: Sequence[LogEvent], ends: dict[str, float]) -> Iterator[LogEvent]:
    """Keep Pacemaker's membership messages only if corosync's are missing, and only those of the controller."""
    with_corosync = {event.node for event in events if event.kind is LogKind.MEMBERSHIP and event.ring}
    for event in events:
        if event.kind in (LogKind.NODE_LOST, LogKind.NODE_JOINED):
            is_echo = event.node in with_corosync and event.at <= ends.get(event.node, inf)
            if is_echo or event.line.program not in CONTROLLERS or event.target == event.node:
                continue
        yield event


def _without_repeated_quorum(events: Sequence[LogEvent], ends: dict[str, float]) -> Iterator[LogEvent]:
    """Keep one event for each change of a node's quorum. A daemon that starts or stops does not lose quorum."""
    quorum_kinds = (LogKind.QUORUM_LOST, LogKind.QUORUM_GAINED)
    with_corosync = {event.node for event in events if event.kind in quorum_kinds and event.line.program == "corosync"}
    losses = defaultdict(list)
    for event in events:
        if event.kind in (LogKind.QUORUM_LOST, LogKind.COROSYNC_STOPPING) and event.line.program == "corosync":
            losses[event.node].append(event)
    quorate: dict[str, bool] = {}
    for event in events:
        has_corosync = event.node in with_corosync and event.at <= ends.get(event.node, inf)
        is_new_daemon = event.kind is LogKind.PACEMAKER_STARTED and not has_corosync
        if is_new_daemon or event.kind in (LogKind.BOOT, LogKind.COROSYNC_STARTED, LogKind.COROSYNC_STOPPING):
            quorate[event.node] = False
        elif event.kind in quorum_kinds:
            is_gained = event.kind is LogKind.QUORUM_GAINED
            is_echo = has_corosync and event.line.program != "corosync"
            if is_echo and not is_gained:  # corosync's own line may be missing
                is_echo = bool(_slice(losses[event.node], event.at - _ECHO, event.at + _ECHO))
            if is_echo or quorate.get(event.node) == is_gained:
                continue
            quorate[event.node] = is_gained
        yield event
