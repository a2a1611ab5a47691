"""What changed in the ring: one event for one cause, over all nodes and links. Pure.

`ChangeTracker` compares each ring with the one before. If a change of the members explains another change, such as a
lost link, only the change of the members is told.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from enum import Enum
from math import inf

from corotui.cluster.finding import Severity
from corotui.cluster.limits import MAX_LISTED
from corotui.cluster.phrasing import format_count, format_duration, format_list
from corotui.conf.semantic_diff import diff_maps
from corotui.ring.links import FigureTracker, LinkTracker, RingTimers, ring_timers
from corotui.ring.membership import Partition, partitions, unheard_majority
from corotui.ring.model import NodeView, Ring, RingEvent, answering_views
from corotui.ring.resources import ResourceTracker

SETTLING = 0.7
"""Seconds to wait for nodes that still report the earlier ring, once other nodes report a new one."""
_REMEMBERED = 8  # rings that are over; a node may take long to report the next one
_OWED = 3.0  # seconds to wait for a report that a node has announced


class MemberTracker:
    """Follows the ring that most nodes with quorum report."""

    def __init__(self) -> None:
        self.ring: Partition | None = None
        """The last ring that was followed, None before the first one."""
        self.joined_at: dict[str, float] = {}
        """The members of that ring, each with the time when it joined; 0 for those of the first one."""
        self.formed_again: float | None = None
        """When the ring formed again with the same members, if that was not told yet; else None."""
        self.died: Sequence[str] = ()
        """Members of the ring before whose corosync ended, while their machines answered."""
        self._ended: set[str] = set()
        self._quorum = ""
        """The last known state of quorum: kept, lost or unknown; "" at the beginning."""
        self._token_losses: dict[str, int] = {}
        self._cut_off: frozenset[str] = frozenset()
        self._moved_at: float | None = None
        """Since when some nodes report a new ring, and others still the last one."""

    def settles_at(self, talking: Sequence[NodeView], at: float) -> float | None:
        """Returns until when to wait if some nodes report a new ring and others do not yet; None if there is no need.

        `talking`: see `talking_views`.
        """
        moved = [view for view in talking if self.ring is not None and view.ring_id != self.ring.ring_id]
        if not 0 < len(moved) < len(talking):
            self._moved_at = None
            return None
        self._moved_at = at if self._moved_at is None else self._moved_at
        until = self._moved_at + (_OWED if any(view.is_outdated for view in talking) else SETTLING)
        return until if at < until else None

    def update(self, talking: Sequence[NodeView], views: Sequence[NodeView], at: float) -> list[RingEvent]:
        """Returns what changed since the last ring. `talking`: see `talking_views`; `views`: the views of all nodes."""
        parts = partitions(talking)
        ring = self._followed(parts)
        if ring is None:
            return []
        old, self.ring = self.ring, ring
        self._ended |= {view.name for view in views if view.reachable and not view.running}
        if old is not None and ring.ring_id != old.ring_id:
            self.died, self._ended = sorted(self._ended & set(old.members)), set()
        first = 0.0 if old is None else at
        self.joined_at = {name: self.joined_at.get(name, first) for name in ring.members}
        quorum = self._quorum_change(ring, () if ring.quorate else unheard_majority(views, talking))
        events: list[RingEvent] = []
        if old is not None:
            events = self._changes(old, ring, talking, at, quorum)
            if not events and quorum:
                severity = Severity.INFO if ring.quorate else Severity.ERROR
                events = [RingEvent(at, quorum.removeprefix(", "), severity, None, _count(ring))]
            if not events and ring.ring_id != old.ring_id and ring.ring_id and old.ring_id:
                self.formed_again = at
        # The token is lost some seconds before a new ring forms without the node. So the counts from the beginning of a
        # ring are kept, to compare with those at its end.
        losses = _token_losses(talking)
        formed = old is None or ring.ring_id != old.ring_id
        self._token_losses = {**self._token_losses, **losses} if formed else {**losses, **self._token_losses}
        return events

    def _quorum_change(self, ring: Partition, unheard: Sequence[str]) -> str:
        """What to tell of quorum, "" if nothing changed. `unheard`: silent nodes that may have quorum on their own."""
        before = self._quorum
        self._quorum = "kept" if ring.quorate else "lost" if before == "lost" or not unheard else "unknown"
        if self._quorum == before:
            return ""
        if ring.quorate:
            return ", quorum regained" if before == "lost" else ", quorum seen again"
        return f", quorum {self._quorum}"

    def _followed(self, parts: Sequence[Partition]) -> Partition | None:
        """The ring whose changes are told: of two separate rings with quorum, the one that was followed before."""
        quorate = [part for part in parts if part.quorate]
        before = self.ring.ring_id if self.ring else ""
        for part in quorate:
            if part.ring_id == before and not set(part.members) & set(quorate[0].members):
                return part
        return next(iter(quorate or parts), None)

    def _changes(
        self, old: Partition, ring: Partition, talking: Sequence[NodeView], at: float, quorum: str
    ) -> list[RingEvent]:
        """One event for the nodes that left in the same way, and one for those that joined."""
        lost = sorted(set(old.members) - set(ring.members))
        joined = sorted(set(ring.members) - set(old.members))
        token_lost = self._token_was_lost(ring, talking)
        apart = self._apart(old, talking)
        if token_lost:  # a node that members still hear runs on, and does not hear all of them
            apart |= {
                link.peer for view in talking if view.name in ring.members for link in view.links if link.connected
            }
        apart -= set(self.died)  # what runs there is a new daemon, not the other part of a split
        cut_off = [name for name in lost if name in apart]
        gone = [name for name in lost if name not in apart]
        back = [name for name in joined if name in self._cut_off]
        new = [name for name in joined if name not in self._cut_off]
        self._cut_off = (self._cut_off | set(cut_off)) - set(ring.members)
        events = []
        if cut_off:
            sides = f"{_names(ring.members)} without {_names(cut_off)}"
            events.append(_event(at, "the ring split", cut_off, sides, Severity.WARNING))
        if gone and token_lost:
            how = "corosync died there" if set(gone) <= set(self.died) else "no leave message"
            events.append(_event(at, f"{_names(gone)} vanished", gone, how, Severity.WARNING))
        elif gone:
            events.append(_event(at, f"{_names(gone)} left", gone, "", Severity.INFO))
        if back:
            sides = f"{_names(back)} {'is' if len(back) == 1 else 'are'} back"
            events.append(_event(at, "the ring merged", back, sides, Severity.INFO))
        if new:
            events.append(_event(at, f"{_names(new)} joined", new, "", Severity.INFO))
        return [_with_quorum(event, ring, quorum if number == 0 else "") for number, event in enumerate(events)]

    @staticmethod
    def _apart(old: Partition, talking: Sequence[NodeView]) -> set[str]:
        """Nodes that run on without the others: in a ring of their own, or with all links to the others down."""
        apart = set()
        for view in talking:
            links = [link for link in view.links if link.peer in old.members]
            if view.ring_id != old.ring_id or (links and not any(link.connected for link in links)):
                apart.add(view.name)
        return apart

    def _token_was_lost(self, ring: Partition, talking: Sequence[NodeView]) -> bool:
        """Whether members lost the token: they do if a node falls silent, not if it leaves with a message."""
        losses = _token_losses(talking)
        stayed = [name for name in ring.reporters if name in losses and name in self._token_losses]
        return any(losses[name] > self._token_losses[name] for name in stayed)


def _token_losses(views: Sequence[NodeView]) -> dict[str, int]:
    return {view.name: view.token_losses for view in views if view.token_losses is not None}


def talking_views(views: tuple[NodeView, ...]) -> tuple[NodeView, ...]:
    """The views that are not outdated.

    The last view of a node that fell silent is outdated: it says that links are up to members that see these links
    down.
    """
    answering = answering_views(views)
    lost_by: dict[str, set[str]] = {}
    for view in answering:
        for link in view.links:
            if not link.connected:
                lost_by.setdefault(link.peer, set()).add(view.name)
    heard = {link.peer for view in answering for link in view.links if link.connected}
    return tuple(
        view
        for view in answering
        if view.name in heard
        or not any(
            link.connected and link.peer in view.members and link.peer in lost_by.get(view.name, ())
            for link in view.links
        )
    )


def _event(at: float, text: str, names: Sequence[str], detail: str, severity: Severity) -> RingEvent:
    return RingEvent(at, text, severity, names[0] if len(names) == 1 else None, detail)


def _with_quorum(event: RingEvent, ring: Partition, quorum: str) -> RingEvent:
    """The event with the number of members and the quorum that are left."""
    severity = Severity.ERROR if quorum and not ring.quorate else event.severity
    detail = ", ".join(filter(None, (event.detail, _count(ring))))
    return replace(event, text=event.text + quorum, severity=severity, detail=detail)


def _count(ring: Partition) -> str:
    count = format_count(len(ring.members), "member")
    return f"{count}, {'quorum' if ring.quorate else 'no quorum'}"


def _names(names: Collection[str]) -> str:
    return format_list(sorted(names), most=MAX_LISTED)


_STARTING = 30.0
"""Seconds from a node's return to the ring until ssh must answer: sshd may start after corosync, and a node that was
away for long is tried rarely."""


class Trouble(Enum):
    """What is wrong with a node: the text when it begins, its severity, and the text when it ends."""

    UNREACHABLE = ("{} cannot be reached", Severity.WARNING, "{} answers")
    HUNG = ("corosync hangs on {}", Severity.ERROR, "corosync answers again on {}")
    STOPPED = ("corosync stopped on {}", Severity.WARNING, "corosync runs on {}")


class NodeTracker:
    """Tells the troubles of nodes. If the ring goes on without a node, only that change of the ring is told."""

    def __init__(self) -> None:
        self._told: dict[str, Trouble | None] = {}
        self._since: dict[str, float] = {}
        """Since when a node has had a trouble that is not told."""
        self._pauses: dict[str, tuple[float, int]] = {}
        """Member -> when it joined, and the time of its last known pause."""
        self._clock_jumps: dict[str, tuple[float, float]] = {}

    def update(
        self, views: tuple[NodeView, ...], members: Mapping[str, float], ring_id: str, at: float, timers: RingTimers
    ) -> list[RingEvent]:
        """Returns the troubles that began and ended. `members`: members of the ring `ring_id` -> when they joined."""
        events = []
        for view in views:
            name, trouble = view.name, _trouble(view)
            if not view.reachable and not view.taken_at:
                continue  # it has not answered yet
            if name not in members:
                self._told[name] = None
            told = self._told.setdefault(name, trouble)  # a trouble in the first view is no change
            if told is not None and trouble is not told:
                events.append(RingEvent(at, told.value[2].format(name), Severity.INFO, name))
                self._told[name] = None
            if trouble is None or trouble is told or name not in members:
                self._since.pop(name, None)
                continue
            others_run = any(other.answers for other in views if other is not view)
            due = self._since.setdefault(name, at) + (timers.new_ring if others_run else timers.ssh)
            if members[name] and trouble is Trouble.UNREACHABLE:
                due = max(due, members[name] + _STARTING)
            if at >= due:
                text, severity, _ = trouble.value
                events.append(RingEvent(at, text.format(name), severity, name, view.error))
                self._told[name] = trouble
        return events + self._clock_events(views, at) + self._pause_events(views, members, ring_id, at)

    def _clock_events(self, views: tuple[NodeView, ...], at: float) -> list[RingEvent]:
        """Tells clocks that were set. The ring does not need the clocks, but a reader who compares logs does."""
        events = []
        for view in views:
            if view.clock_jump is not None and view.clock_jump != self._clock_jumps.get(view.name):
                self._clock_jumps[view.name] = view.clock_jump
                by = view.clock_jump[1]
                text = f"{view.name}'s clock was set {'forwards' if by > 0 else 'back'} by {format_duration(abs(by))}"
                events.append(RingEvent(at, text, Severity.WARNING, view.name, "times in its logs before that differ"))
        return events

    def _pause_events(
        self, views: tuple[NodeView, ...], members: Mapping[str, float], ring_id: str, at: float
    ) -> list[RingEvent]:
        """Tells pauses, in which corosync did not run, as its statistics have them.

        If the node left the ring because of a pause, its return is told instead.
        """
        events = []
        for view in answering_views(views):
            if view.name not in members:
                continue
            joined_at, before = self._pauses.get(view.name, (None, 0))
            now, seconds = view.last_pause or (0, 0.0)
            if joined_at != members[view.name]:
                if view.ring_id != ring_id:
                    continue  # this view is older than the node's return
            elif now > before:
                text, detail = f"{view.name} was paused for {format_duration(seconds)}", "corosync was not scheduled"
                events.append(RingEvent(at, text, Severity.WARNING, view.name, f"{detail} in that time"))
            self._pauses[view.name] = members[view.name], now
        return events


def _trouble(view: NodeView) -> Trouble | None:
    if not view.reachable:
        return Trouble.UNREACHABLE
    if view.hung:
        return Trouble.HUNG
    return None if view.running else Trouble.STOPPED


class DeviceTracker:
    """Tells when no member gets the device's vote any more. A loss only while a ring forms is not told."""

    def __init__(self) -> None:
        self._votes: bool | None = None
        """What was told last, None before a member has named a device."""
        self._differs_since: float | None = None

    def update(
        self, views: tuple[NodeView, ...], members: Collection[str], at: float, timers: RingTimers
    ) -> list[RingEvent]:
        """Returns the loss of the vote, or its return."""
        asked = [view for view in answering_views(views) if view.name in members and view.device is not None]
        if not asked:
            self._votes = self._differs_since = None
            return []
        votes = any(view.device is not None and view.device.votes_here for view in asked)
        if self._votes is None:
            self._votes = votes
        if votes == self._votes:
            self._differs_since = None
            return []
        if self._differs_since is None:
            self._differs_since = at
        if at - self._differs_since < timers.new_ring:
            return []
        self._votes, self._differs_since = votes, None
        if votes:
            return [RingEvent(at, "the quorum device votes again")]
        own = sum(view.votes or 0 for view in asked)
        needed = max(view.quorum or 0 for view in asked)
        detail = f"the nodes have {own} of the {needed} votes that the ring needs"
        return [RingEvent(at, "the quorum device does not vote", Severity.WARNING, None, detail)]


_MOST = 5  # changes that an event lists
_CONFIGURED = re.compile(r"(?:totem|nodelist\.node|quorum|logging|system)\.")
Changes = tuple[str, ...]
"""Each change in a few words."""


class ReloadTracker:
    """Compares the settings that the nodes run with, and tells a change once, although all nodes have it."""

    def __init__(self) -> None:
        self._settings: dict[str, Mapping[str, str]] = {}
        self._told: dict[Changes, float] = {}

    def update(self, views: tuple[NodeView, ...], at: float, same: float) -> list[RingEvent]:
        """Returns the reloads. `same`: equal changes on several nodes within so many seconds are one reload."""
        events = []
        self._told = {changes: told for changes, told in self._told.items() if at - told < same}
        for view in views:
            if not view.running:
                self._settings.pop(view.name, None)  # it reads its file anew when it starts
            before = self._settings.get(view.name)
            # Without its version the file is not read whole: the daemon starts or ends.
            if not view.settings or (before and "totem.version" in before.keys() - view.settings.keys()):
                continue
            self._settings[view.name] = view.settings
            if before is None or before is view.settings or not (changes := _changes(before, view.settings)):
                continue
            if changes not in self._told:
                events.append(
                    RingEvent(at, "configuration reloaded", Severity.INFO, None, format_list(changes, most=_MOST))
                )
            self._told[changes] = at
        return events


def _changes(before: Mapping[str, str], after: Mapping[str, str]) -> Changes:
    """What a reload changed. config_version is told only where nothing else changed."""
    if not any(_CONFIGURED.match(key) for key, _ in before.items() ^ after.items()):
        return ()
    phrases = [change.phrase for change in diff_maps(before, after).changes]
    return tuple(phrase for phrase in phrases if not phrase.startswith("config_version ")) or tuple(phrases)


_QUIET = 600.0  # seconds after a late token was told in which another one is not


class LateTokenTracker:
    """Tells that the token was late, unless another change explains that: a lost node makes the token late, too."""

    def __init__(self) -> None:
        self._known: dict[str, tuple[float, float]] = {}
        self._late: tuple[float, float] | None = None
        """When the token was late first, and for how many seconds at most."""
        self._told_at = -inf

    def update(
        self, views: tuple[NodeView, ...], explained_at: float, at: float, timers: RingTimers
    ) -> list[RingEvent]:
        """Returns a late token once no other change has followed. `explained_at`: when another change was last told."""
        for view in views:
            if view.late_token is not None and view.late_token != self._known.get(view.name):
                self._known[view.name] = view.late_token
                since, seconds = self._late or (at, 0.0)
                self._late = since, max(seconds, view.late_token[1])
        if self._late is None or at - self._late[0] < timers.new_ring:
            return []
        (since, seconds), self._late = self._late, None
        if at - self._told_at < _QUIET or explained_at > since - timers.new_ring:
            return []
        self._told_at = at
        detail = f"it did not come for {format_duration(seconds)}: a slow node or a full network"
        return [RingEvent(at, "the token was nearly lost", Severity.WARNING, None, detail)]


class ChangeTracker:
    """Compares each ring with the last known state, so a node that is silent for a while is no change by itself.

    One cause gives one event: a change that a change of the members explains is not told. A node's links go down
    seconds before the ring goes on without the node, so some events wait until their cause is clear.
    """

    def __init__(self, *, patient: bool = False) -> None:
        """`patient`: whether events may wait for their cause, because the next ring comes soon. Else none waits."""
        self._patient = patient
        self._members = MemberTracker()
        self._nodes = NodeTracker()
        self._links = LinkTracker()
        self._device = DeviceTracker()
        self._resources = ResourceTracker()
        self._lost_at: float | None = None  # when the ring last lost a member, and with it the resources there
        self._reloads = ReloadTracker()
        self._figures = FigureTracker()
        self._late_token = LateTokenTracker()
        self._explained_at = -inf
        self._reloaded_at = -inf  # corosync may be late with the token while it takes new settings
        self.due = inf
        """When the next waiting event may have to be told, even if no node says anything new."""

    def update(self, ring: Ring, at: float) -> tuple[RingEvent, ...]:
        """Returns the changes from the last ring to this one, causes before effects; none for the first ring."""
        views = ring.nodes
        talking = talking_views(views)
        if self._patient and (settles_at := self._members.settles_at(talking, at)) is not None:
            self.due = settles_at
            return ()
        timers = ring_timers(views) if self._patient else RingTimers()
        events = self._members.update(talking, views, at)
        members = self._members.joined_at
        ring_id = self._members.ring.ring_id if self._members.ring else ""
        if any(event.severity is not Severity.INFO for event in events):
            self._lost_at = at
        elif events:  # a lost member is back
            self._lost_at = None
        events += self._nodes.update(views, members, ring_id, at, timers)
        events += self._links.update(views, members, at, timers)
        if events:
            self._explained_at = at
        events += self._device.update(views, members, at, timers)
        reloads = self._reloads.update(views, at, timers.new_ring)
        if reloads:
            self._reloaded_at = at
        events += reloads
        events += self._formed_again(at, timers)
        events += self._resources.update(ring.pacemaker, self._lost_at)
        if self._patient:
            events += self._figures.update(views, members, at)
            events += self._late_token.update(views, max(self._explained_at, self._reloaded_at), at, timers)
        formed = self._members.formed_again
        self.due = min(self._links.due, inf if formed is None else formed + 2 * SETTLING)
        return tuple(events)

    def _formed_again(self, at: float, timers: RingTimers) -> list[RingEvent]:
        """Tells a ring that formed again with the same members, unless another change that was told explains it."""
        formed = self._members.formed_again
        if formed is None or (self._patient and at - formed < 2 * SETTLING):
            return []
        self._members.formed_again = None
        if formed - self._explained_at < timers.new_ring:
            return []
        self._explained_at = at
        died = self._members.died
        why = f"corosync ended on {_names(died)}, and runs again" if died else "the token was lost for a moment"
        return [RingEvent(at, "the ring formed again", Severity.WARNING, None, why)]
