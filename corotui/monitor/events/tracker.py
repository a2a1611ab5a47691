"""Derive events from successive cluster states: one event per cause, across all nodes and links. No I/O.

`ChangeTracker` compares each state with the previous state. If a membership change explains another change, such as a
lost link, only the membership change is reported.
"""

from collections.abc import Collection, Mapping
from dataclasses import replace
from math import inf

from corotui.classes import dataclass
from corotui.cluster.finding import Severity
from corotui.conf.semantic_diff import diff_maps
from corotui.monitor.events.kinds import EventFields, EventKind
from corotui.monitor.events.members import SETTLING, MemberTracker
from corotui.monitor.events.resources import ResourceTracker
from corotui.monitor.links import LinkTracker, MetricTracker, RingTimers, ring_timers
from corotui.monitor.model import NodeView, Ring, RingEvent, responding_views
from corotui.monitor.suspensions import Suspensions
from corotui.patterns import regex
from corotui.stack.pacemaker.status import Pacemaker

_SSH_GRACE_PERIOD = 30.0
"""Seconds to wait for SSH after a node rejoins.

sshd may start after corosync, and connection attempts to a node that was down for a long time are infrequent.
"""


@dataclass(frozen=True, slots=True)
class _Fault:
    """A kind of node fault, with the event kinds that report its beginning and its end."""

    begins: EventKind
    severity: Severity
    ends: EventKind


_UNREACHABLE = _Fault(EventKind.NODE_UNREACHABLE, Severity.WARNING, EventKind.NODE_REACHABLE)
_HUNG = _Fault(EventKind.COROSYNC_HUNG, Severity.ERROR, EventKind.COROSYNC_RESPONDING)
_STOPPED = _Fault(EventKind.COROSYNC_STOPPED, Severity.WARNING, EventKind.COROSYNC_STARTED)


class NodeTracker:
    """Reports faults of nodes. If the cluster continues without a node, only the membership change is reported."""

    def __init__(self) -> None:
        self._reported: dict[str, _Fault | None] = {}
        self._since: dict[str, float] = {}
        """For each node with a fault that has not been reported yet, the time at which the fault began."""
        self._pauses: dict[str, tuple[float, int]] = {}
        """For each member, the time at which it joined and the time of its last known scheduling pause."""
        self._clock_jumps: dict[str, tuple[float, float]] = {}

    def update(
        self, views: tuple[NodeView, ...], members: Mapping[str, float], ring_id: str, at: float, timers: RingTimers
    ) -> list[RingEvent]:
        """Return events for node faults that began or ended.

        `members` has the time at which each member of the membership `ring_id` joined.
        """
        events = []
        for view in views:
            name = view.name
            fault = _fault(view)
            if not view.reachable and not view.taken_at:
                continue  # the node has not responded yet
            if name not in members:
                self._reported[name] = None
            reported = self._reported.setdefault(name, fault)  # a fault in the first view is not a change
            if reported is not None and fault is not reported:
                events.append(RingEvent(at, reported.ends, Severity.INFO, name))
                self._reported[name] = None
            if fault is None or fault is reported or name not in members:
                self._since.pop(name, None)
                continue
            others_respond = any(other.is_responding for other in views if other is not view)
            delay = timers.new_ring if others_respond else timers.ssh
            due = self._since.setdefault(name, at) + delay
            if members[name] and fault is _UNREACHABLE:
                due = max(due, members[name] + _SSH_GRACE_PERIOD)
            if at >= due:
                events.append(RingEvent(at, fault.begins, fault.severity, name, EventFields(error=view.error or None)))
                self._reported[name] = fault
        return events + self._clock_events(views, at) + self._pause_events(views, members, ring_id, at)

    def _clock_events(self, views: tuple[NodeView, ...], at: float) -> list[RingEvent]:
        """Return events for clock jumps. They do not affect corosync, but they matter when logs are compared."""
        events = []
        for view in views:
            if view.clock_jump is not None and view.clock_jump != self._clock_jumps.get(view.name):
                self._clock_jumps[view.name] = view.clock_jump
                fields = EventFields(seconds=view.clock_jump[1])
                events.append(RingEvent(at, EventKind.CLOCK_CHANGED, Severity.WARNING, view.name, fields))
        return events

    def _pause_events(
        self, views: tuple[NodeView, ...], members: Mapping[str, float], ring_id: str, at: float
    ) -> list[RingEvent]:
        """Return events for the scheduling pauses in corosync's statistics.

        If a pause made the node leave the cluster, only its rejoining is reported.
        """
        events = []
        for view in responding_views(views):
            if view.name not in members:
                continue
            joined_at, before = self._pauses.get(view.name, (None, 0))
            now, seconds = view.last_pause or (0, 0.0)
            if joined_at != members[view.name]:
                if view.ring_id != ring_id:
                    continue  # this view predates the node's rejoining
            elif now < before:
                continue  # this view predates the last pause
            elif now > before:
                fields = EventFields(seconds=seconds)
                events.append(RingEvent(at, EventKind.COROSYNC_PAUSED, Severity.WARNING, view.name, fields))
            self._pauses[view.name] = members[view.name], now
        return events


def _fault(view: NodeView) -> _Fault | None:
    if not view.reachable:
        return _UNREACHABLE
    if view.hung:
        return _HUNG
    return None if view.running else _STOPPED


class DeviceTracker:
    """Reports when no member receives the quorum device's vote. Ignores a brief loss while a membership forms."""

    def __init__(self) -> None:
        self._votes: bool | None = None
        """Whether the quorum device was voting according to the last report; None until a member reports a device."""
        self._differs_since: float | None = None

    def update(
        self, views: tuple[NodeView, ...], members: Collection[str], at: float, timers: RingTimers
    ) -> list[RingEvent]:
        """Return an event if the quorum device's vote was lost or restored."""
        with_device = [view for view in responding_views(views) if view.name in members and view.device is not None]
        if not with_device:
            self._votes = self._differs_since = None
            return []
        votes = any(view.device is not None and view.device.votes_here for view in with_device)
        if self._votes is None:
            self._votes = votes
        if votes == self._votes:
            self._differs_since = None
            return []
        if self._differs_since is None:
            self._differs_since = at
        if at - self._differs_since < timers.new_ring:
            return []
        self._votes = votes
        self._differs_since = None
        if votes:
            return [RingEvent(at, EventKind.QDEVICE_VOTE_RESTORED)]
        own = sum(view.votes or 0 for view in with_device)
        needed = max(view.quorum or 0 for view in with_device)
        fields = EventFields(votes=own, votes_needed=needed)
        return [RingEvent(at, EventKind.QDEVICE_VOTE_LOST, Severity.WARNING, fields=fields)]


_CONFIGURED = regex(r"(?:totem|nodelist\.node|quorum|logging|system)\.")
Changes = tuple[str, ...]
"""A short description of each changed setting."""


class ReloadTracker:
    """Detects changes of the running configuration, and reports each change once for all nodes."""

    def __init__(self) -> None:
        self._settings: dict[str, Mapping[str, str]] = {}
        self._reported: dict[Changes, float] = {}

    def update(self, views: tuple[NodeView, ...], at: float, merge_window: float) -> list[RingEvent]:
        """Return reload events. Equal changes on several nodes within `merge_window` seconds count as one reload."""
        events = []
        self._reported = {
            changes: reported_at for changes, reported_at in self._reported.items() if at - reported_at < merge_window
        }
        for view in views:
            if not view.running:
                self._settings.pop(view.name, None)  # corosync rereads its file when it starts
            before = self._settings.get(view.name)
            # A map without totem.version is incomplete, because the daemon is starting or stopping.
            if not view.settings or (before and "totem.version" in before.keys() - view.settings.keys()):
                continue
            self._settings[view.name] = view.settings
            if before is None or before is view.settings or not (changes := _changes(before, view.settings)):
                continue
            if changes not in self._reported:
                events.append(RingEvent(at, EventKind.CONFIG_RELOADED, fields=EventFields(changes=changes)))
            self._reported[changes] = at
        return events


def _changes(before: Mapping[str, str], after: Mapping[str, str]) -> Changes:
    """Return the settings that a reload changed. config_version is listed only if nothing else changed."""
    if not any(_CONFIGURED.match(key) for key, _ in before.items() ^ after.items()):
        return ()
    changes = diff_maps(before, after).changes
    notable = [change for change in changes if change.what != "totem.config_version"]
    return tuple(change.phrase for change in notable or changes)


_LATE_TOKEN_INTERVAL = 600.0  # minimum seconds between two late-token events


class LateTokenTracker:
    """Reports a late token, unless another event explains it. For example, a lost node also delays the token."""

    def __init__(self) -> None:
        self._known: dict[str, tuple[float, float]] = {}
        self._late: tuple[float, float] | None = None
        """The start time and the longest duration in seconds of the token delays that have not been reported yet."""
        self._reported_at = -inf

    def update(
        self, views: tuple[NodeView, ...], explained_at: float, at: float, timers: RingTimers
    ) -> list[RingEvent]:
        """Return an event for a late token unless another event followed it.

        `explained_at` is the time of the most recent event of any other kind.
        """
        for view in views:
            if view.late_token is not None and view.late_token != self._known.get(view.name):
                self._known[view.name] = view.late_token
                since, seconds = self._late or (at, 0.0)
                self._late = since, max(seconds, view.late_token[1])
        if self._late is None or at - self._late[0] < timers.new_ring:
            return []
        since, seconds = self._late
        self._late = None
        if at - self._reported_at < _LATE_TOKEN_INTERVAL or explained_at > since - timers.new_ring:
            return []
        self._reported_at = at
        return [RingEvent(at, EventKind.TOKEN_LATE, Severity.WARNING, fields=EventFields(seconds=seconds))]


class ChangeTracker:
    """Compares each cluster state with the last known state, and returns the differences as events.

    A node that is briefly unreachable is not a change. Each cause produces one event, so effects of a membership change
    are not reported. A node's links go down seconds before the membership changes, so some events are delayed until
    their cause is clear.
    """

    def __init__(self, *, patient: bool = False, interval: float | None = None) -> None:
        """Create a tracker. If `patient` is true, events are delayed until their cause is clear.

        Use `patient` only if updates are frequent. With their `interval` in seconds, a longer pause is a suspension.
        """
        self._debounce = patient
        self._has_formed = False
        self._members = MemberTracker()
        self._nodes = NodeTracker()
        self._links = LinkTracker()
        self._device = DeviceTracker()
        self._resources = ResourceTracker()
        self._lost_at: float | None = None  # when the cluster last lost a member, and with it that member's resources
        self._reloads = ReloadTracker()
        self._metrics = MetricTracker()
        self._late_token = LateTokenTracker()
        self._explained_at = -inf
        self._changed_at = -inf  # of the members, nodes or links
        self._reloaded_at = -inf  # a reload can delay the token
        self._suspensions = Suspensions(inf if interval is None else interval)
        self.due = inf
        """The next time at which a delayed event may need to be reported, even if no node reports a change."""

    def update(self, ring: Ring, at: float, *, latest: Pacemaker | None = None) -> tuple[RingEvent, ...]:
        """Return the events since the previous state, causes before effects. The first state produces no events.

        `latest` is Pacemaker's newest state, if `ring` has the last settled one. Its modes and failures are reported
        without delay.
        """
        self._suspensions.note(at)
        causes = self._resources.observe(latest)
        views = self._without_default_daemons(ring.nodes)
        self._members.observe(views)
        if self._debounce and (settles_at := self._members.settles_at(views, at)) is not None:
            self.due = settles_at
            return tuple(causes)
        timers = ring_timers(views) if self._debounce else RingTimers()
        events = self._members.update(views, at)
        members = self._members.joined_at
        ring_id = self._members.ring.ring_id if self._members.ring else ""
        if any(event.severity is not Severity.INFO for event in events):
            self._lost_at = at
        elif events:  # a lost member is back
            self._lost_at = None
        events += self._nodes.update(views, members, ring_id, at, timers)
        failing = [link.link for link in ring.stability.flapping if link.is_ongoing] if ring.stability else []
        events += self._links.update(views, members, at, timers, failing)
        if events:
            self._explained_at = at
            self._changed_at = at
        events += self._device.update(views, members, at, timers)
        reloads = self._reloads.update(views, at, timers.new_ring)
        if reloads:
            self._reloaded_at = at
        events += reloads
        events += self._reformed(at, timers)
        self._resources.note_cut_off(self._members.cut_off)
        events += self._resources.update(ring.pacemaker, self._lost_at, latest)
        if self._debounce:
            events += self._metrics.update(views, members, at)
            events += self._late_token.update(views, max(self._explained_at, self._reloaded_at), at, timers)
        self.due = self._links.due
        if self._members.reformed is not None:
            self.due = min(self.due, self._members.reformed.at + 2 * SETTLING)
        return (*causes, *events)

    def _without_default_daemons(self, views: tuple[NodeView, ...]) -> tuple[NodeView, ...]:
        """Until the cluster has formed, treat a corosync with the package's default configuration as stopped.

        Each of these daemons has a quorate membership of its own, and all have the same node ID.
        """
        if any(len(view.members) > 1 for view in views):
            self._has_formed = True
        if self._has_formed or len(views) == 1:
            return views
        return tuple(
            NodeView(view.name, view.reachable, view.taken_at) if view.runs_default_conf else view for view in views
        )

    def _reformed(self, at: float, timers: RingTimers) -> list[RingEvent]:
        """Return the event for a membership that re-formed with the same members, unless another event explains why."""
        event = self._members.reformed
        if event is None or (self._debounce and at - event.at < 2 * SETTLING):
            return []
        self._members.reformed = None
        if event.at - self._changed_at < timers.new_ring:
            return []
        if self._suspensions.is_catching_up(event.at):
            return []  # the ring ID has changed at some time during the suspension, for reasons that only the logs show
        self._explained_at = at
        return [replace(event, at=at)]
