"""What the nodes logged around the moment at which the cluster noticed a problem, and which nodes it lost."""

from collections import defaultdict
from collections.abc import Sequence
from functools import cached_property
from math import inf

from corotui.classes import dataclass
from corotui.diagnosis.incidents.model import Trigger, TriggerKind
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent
from corotui.past.coverage import LogTopic
from corotui.past.episodes.episode import Episode
from corotui.past.episodes.memberships import keeps_quorum, left_and_rejoined
from corotui.past.episodes.signals import Signal
from corotui.past.index import EventIndex, Reboot
from corotui.past.names import is_lost_peer
from corotui.past.statements import Confidence, Fencing, Silence
from corotui.past.tolerances import LOOKBACK

_REACTION = 5.0  # seconds within which all running nodes notice a loss
_PROXMOX_FENCE_DELAY = 75.0  # Proxmox HA waits 60 s for a node whose state is unknown
AFTERMATH = 600.0  # a paused node logs its pause only when it runs again
_NETWORK_SIGNS = (
    LogKind.LINK_DOWN,
    LogKind.TOKEN_LATE,
    LogKind.TOKEN_LOST,
    LogKind.MEMBERSHIP,
    LogKind.QUORUM_LOST,
    LogKind.NODE_LOST,
)


@dataclass(frozen=True)
class Loss:
    """The lines around the beginning of one episode."""

    index: EventIndex
    episode: Episode
    fencings: Sequence[Fencing]
    earliest: float
    """Events before this time belong to an earlier incident."""

    @cached_property
    def noticed(self) -> float:
        """The time at which the cluster first noticed or acted on a problem with a node."""
        events = self.episode.of(Signal.LOSS, Signal.FENCE)
        return events[0].at if events else self.episode.first

    @cached_property
    def token_timeout(self) -> float:
        """The longest token timeout that corosync logged, or 0 if it logged none."""
        return max([event.seconds or 0.0 for event in self.episode.of(Signal.LOSS)], default=0.0)

    @cached_property
    def token_suspect(self) -> str:
        """The node whose pause or failed links cost the token first, or "". Another node may have left for that."""
        losses = [event for event in self.episode.of(Signal.LOSS) if event.kind is LogKind.TOKEN_LOST]
        return self.index.token_suspect(losses[0]) if losses else ""

    @cached_property
    def lost_nodes(self) -> list[str]:
        """The nodes that left the cluster, as far as the logs tell the lost side from the remaining side."""
        changes = [event for event in self.episode.of(Signal.LOSS) if self.index.names.left(event)]
        # An excerpt can lack the line about lost quorum. A node that the others fence is then the side without it.
        decided = {event.target for event in self.episode.of(Signal.FENCE) if is_lost_peer(event)}
        is_race = any(event.node in decided for event in self.episode.of(Signal.FENCE) if is_lost_peer(event))
        quorate = [event for event in changes if keeps_quorum(self.index, event)]
        quorate = [event for event in quorate if is_race or event.node not in decided]
        quorate = self._without_outvoted(quorate)
        # A node that returns from a pause logs that all other nodes left and joined again.
        lasting = [event for event in quorate if not left_and_rejoined(event)]
        paused = list(dict.fromkeys(event.node for event in changes if self.pause(event.node)))
        if not changes:
            return [event.node for event in self.episode.of(Signal.LOSS) if event.kind is LogKind.RECEIVE_FAILED]
        if lasting or paused:
            return self.left(lasting) or paused
        if quorate:
            fewest = min(len(event.left) for event in quorate)
            if fewest > 1 and len({event.node for event in quorate}) == 1:
                return [quorate[0].node]  # it alone saw several nodes leave and return at once, so it was the one away
            return self.left([event for event in quorate if len(event.left) == fewest])
        # A node without quorum accuses all others, whichever side failed.
        if decided and not is_race:
            return sorted(decided)
        accused = self.left(changes)
        failed = [node for node in accused if self.silence(node) and not self.signs_of_life(node)]
        if failed or len(accused) == 1:
            return failed or accused
        return list(dict.fromkeys(event.node for event in changes))

    def _without_outvoted(self, changes: Sequence[LogEvent]) -> list[LogEvent]:
        """Omit the view of a node that more nodes have lost than the nodes which it has lost."""
        witnesses: dict[str, set[str]] = defaultdict(set)
        for event in changes:
            for node in self.index.names.left(event):
                witnesses[node].add(event.node)

        def is_outvoted(event: LogEvent) -> bool:
            own = witnesses[event.node]
            return all(node in own and len(witnesses[node]) < len(own) for node in self.index.names.left(event))

        return [event for event in changes if not is_outvoted(event)]

    def left(self, changes: Sequence[LogEvent]) -> list[str]:
        return list(dict.fromkeys(node for event in changes for node in self.index.names.left(event)))

    def find(self, node: str, *kinds: LogKind, before: float = LOOKBACK, after: float = 1.0) -> list[LogEvent]:
        """Return the node's events around the time at which the problem was noticed, in the same boot."""
        start = max(min(self.episode.first, self.noticed - before), self.earliest)
        end = self.noticed + after
        if reboot := self.reboot(node):
            end = min(end, reboot.at - 1e-3)
        else:
            start = max([start, *(boot.at for boot in self.index.reboots_between(start, self.noticed, node))])
        return self.index.find(kinds, start, end, node)

    def silence(self, node: str) -> Silence | None:
        """Return the period around the loss if the node's corosync would have logged its reaction in it."""
        start = self.episode.last_token or self.noticed - LOOKBACK
        end = self.noticed + _REACTION
        if reboot := self.reboot(node):
            end = min(end, reboot.at)
        return self.index.coverage.silence(node, LogTopic.COROSYNC, min(start, end), end)

    def reboot(self, node: str) -> Reboot | None:
        return next((reboot for reboot in self.episode.reboots if reboot.node == node), None)

    def is_first(self, event: LogEvent, *signals: Signal) -> bool:
        """True if none of the signals came before the event."""
        return all(other.at + other.line.resolution >= event.at for other in self.episode.of(*signals))

    def is_for_lost_node(self, fencing: LogEvent) -> bool:
        """True if the target left the membership, or is a remote node whose connection resource failed."""
        is_lost = is_lost_peer(fencing) or fencing.kind is LogKind.PVE_FENCE_DECIDED
        return is_lost or fencing.target in self.episode.failed_on

    def is_peer_lost(self) -> bool:
        """True if Pacemaker's log alone shows that a node was lost."""
        return any(map(self.is_for_lost_node, self.episode.of(Signal.FENCE)))

    def pause(self, node: str) -> Trigger | None:
        tokens = [event.seconds for event in self.episode.of(Signal.LOSS) if event.seconds]
        if not self.episode.of(Signal.LOSS) and not self.is_peer_lost():
            return None
        shortest = 0.75 * min(tokens, default=1.0)
        for event in self.find(node, LogKind.LOCKUP, LogKind.PAUSE, after=AFTERMATH):
            seconds = event.seconds or 20.0  # the kernel's default threshold for a lockup
            began = event.at - seconds
            if seconds >= shortest and began <= self.noticed + 1 and event.at >= self.noticed - max(5.0, shortest):
                lockups = self.index.find((LogKind.LOCKUP,), began, event.at + 5, node)
                kind = TriggerKind.KERNEL_LOCKUP if lockups else TriggerKind.PAUSE
                confidence = Confidence.CERTAIN if event.kind is LogKind.PAUSE else Confidence.LIKELY
                return Trigger(kind, node, began, confidence, seconds=event.seconds, evidence=(event,))
        return None

    def signs_of_life(self, node: str) -> list[LogEvent]:
        """Return the lines in which the node's corosync noticed the loss itself."""
        started = self.find(node, LogKind.COROSYNC_STARTED, LogKind.PACEMAKER_STARTED, before=0, after=LOOKBACK)
        returns = [
            event.at for event in self.episode.rejoins if node in self.index.names.joined(event) and not event.left
        ]
        restart = min([self.noticed + LOOKBACK, *(event.at for event in started), *returns])
        token = self.token_timeout
        events = self.find(node, *_NETWORK_SIGNS, before=token + 2 if token else LOOKBACK, after=LOOKBACK)
        signs = [event for event in events if _is_new_loss(self.index, event)]
        # What the node logged before its previous membership was complete belongs to an earlier change.
        settled = self.index.latest((LogKind.MEMBERS,), node, self.noticed - 2)
        start = max(self.episode.last_token or -inf, -inf if settled is None else settled.at + 2)
        return [event for event in signs if start < event.at + event.line.resolution and event.at < restart]

    def is_one_sided(self, node: str) -> bool:
        """True if the node lost peers, and none of them logged the loss."""
        losses = self.episode.of(Signal.LOSS)
        own = [event for event in losses if event.node == node]
        peers = self.left(own)
        if not peers or node in self.left(losses) or any(map(left_and_rejoined, own)):
            return False
        return not any(self.signs_of_life(peer) for peer in peers)

    def first_symptoms(self) -> list[LogEvent]:
        token = self.token_timeout
        symptoms = self.find("", LogKind.LINK_DOWN, LogKind.TOKEN_LATE, before=token + 1 if token else 10)
        if not token:
            symptoms += self._links_down_before_late_token()
        return symptoms + self.find("", LogKind.PVE_NODE_UNKNOWN, before=_PROXMOX_FENCE_DELAY)

    def _links_down_before_late_token(self) -> list[LogEvent]:
        """Return the failed links to departed nodes that delayed the token until the membership changed.

        corosync logs no token timeout if another event, such as a joining node, has started a new membership first.
        """
        departed = {node_id for event in self.episode.of(Signal.LOSS) for node_id in event.left}
        symptoms = []
        for warning in self.find("", LogKind.TOKEN_LATE, after=0):
            start = warning.at - (warning.seconds or 0.0)
            links = self.index.find((LogKind.LINK_DOWN,), start, warning.at, warning.node)
            answers = self.index.find((LogKind.LINK_UP, LogKind.MEMBERSHIP), start, self.noticed - 1, warning.node)
            if not any(event.node_id in departed or event.kind is LogKind.MEMBERSHIP for event in answers):
                symptoms += [link for link in links if link.node_id in departed]
        return symptoms


def _is_new_loss(index: EventIndex, event: LogEvent) -> bool:
    """False for a membership that lost no node, and for a link to a node that had stopped or already left."""
    if event.kind is LogKind.LINK_DOWN:
        restarts = index.find((LogKind.COROSYNC_STOPPING, LogKind.COROSYNC_STARTED), event.at - 5, event.at + 5)
        peer = index.names.by_id.get(event.node_id or 0)
        if any(other.node != event.node and peer in (None, other.node) for other in restarts):
            return False
        membership = index.latest((LogKind.MEMBERSHIP,), event.node, event.at - event.line.resolution)
        return membership is None or event.node_id not in membership.left or event.node_id in membership.joined
    return bool(event.left) or event.kind is not LogKind.MEMBERSHIP
