"""Give each episode its trigger, its fencings, and the period in which the cluster reacted to it. Pure."""

from collections.abc import Sequence
from dataclasses import field
from math import inf

from corotui.classes import dataclass
from corotui.diagnosis.incidents.failover_tests import attribute_episode
from corotui.diagnosis.incidents.loss import Loss
from corotui.diagnosis.incidents.model import Trigger, TriggerKind
from corotui.diagnosis.incidents.node_failures import episode_failures
from corotui.diagnosis.incidents.triggers import find_trigger
from corotui.logs.kinds import LogKind
from corotui.past.episodes.episode import Episode
from corotui.past.episodes.fencing import find_fencings
from corotui.past.index import EventIndex
from corotui.past.outages.tracking import NodeFailure
from corotui.past.statements import Confidence, Downtime, FenceMethod, Fencing
from corotui.past.tolerances import SAME_CHANGE, UNTIL_NOTICED

MAX_OVERLAPPING = 20
"""The number of recent episodes that can still be in progress."""
_REACTION_KINDS = (LogKind.OPERATION_STARTED, LogKind.OPERATION_RESULT, LogKind.PVE_SERVICE_RECOVERED)
_LONGEST_REACTION = 1800.0  # seconds after the last signal; later operations count only if they end a downtime


@dataclass
class Draft:
    """An incident before its downtimes are known."""

    episode: Episode
    trigger: Trigger
    fencings: Sequence[Fencing] = ()
    lost_nodes: Sequence[str] = ()
    earliest: float = -inf
    """Events before this time belong to an earlier incident."""
    reacted: float = -inf
    """The time by which the cluster had reacted."""
    failures: Sequence[NodeFailure] = ()
    downtimes: list[Downtime] = field(default_factory=list)

    @property
    def start(self) -> float:
        return self.trigger.at if self.episode.is_empty else min(self.trigger.at, self.episode.first)


def find_drafts(index: EventIndex, episodes: Sequence[Episode]) -> list[Draft]:
    """Return a draft for each episode, in the same order."""
    drafts = []
    for position, episode in enumerate(episodes):
        earlier = episodes[max(0, position - MAX_OVERLAPPING) : position]
        earliest = max((_end_before(other, episode) for other in earlier), default=-inf)
        loss = Loss(index, episode, find_fencings(index, episode), earliest)
        trigger = find_trigger(loss)
        fencings = [fencing for fencing in loss.fencings if not _is_formality(fencing, trigger)]
        failures = list(episode_failures(index, episode, trigger, fencings, loss.lost_nodes))
        trigger = attribute_episode(loss, trigger, earlier[-1].first if earlier else -inf)
        reacted = end_of_reaction(index, episode.first, episode.last)
        settled = index.settled_at(episode.last)
        if episode.is_respawn and settled - episode.last <= UNTIL_NOTICED:
            reacted = max(reacted, settled)  # the election of a DC can delay the first operation
        drafts.append(Draft(episode, trigger, fencings, loss.lost_nodes, earliest, reacted, failures))
    return drafts


def _end_before(earlier: Episode, episode: Episode) -> float:
    """Return until when the lines before an episode belong to an earlier one."""
    if earlier.signals and earlier.is_local and not episode.is_local:
        # It owns no lines of other nodes, and none about a loss that was already under way.
        began = episode.last_token or episode.first
        if earlier.nodes.isdisjoint(episode.nodes) or earlier.last >= began:
            return -inf
    ends = [earlier.last + 1e-3, *(rejoin.at for rejoin in earlier.rejoins[:1])]
    return max((end for end in ends if end < episode.first), default=-inf)


def end_of_reaction(index: EventIndex, first: float, last: float) -> float:
    """Return when Pacemaker's operations paused after `last`. An operation that is running is not a pause."""
    end = last + SAME_CHANGE
    running: set[tuple[str, str, str]] = set()
    for event in index.find(_REACTION_KINDS, first, last + _LONGEST_REACTION):
        operation = (event.resource, event.action, event.target)
        is_awaited = operation in running and event.kind is LogKind.OPERATION_RESULT
        if event.at > end and not running:
            break
        if event.at > end and not is_awaited:
            running.discard(operation)
            continue
        end = max(end, event.at + SAME_CHANGE)
        if event.kind is LogKind.OPERATION_STARTED:
            running.add(operation)
        else:
            running.discard(operation)
    return end


def _is_formality(fencing: Fencing, trigger: Trigger) -> bool:
    """True if Proxmox HA declared a node as fenced that had been shut down."""
    is_assumed = fencing.method is FenceMethod.PROXMOX_WATCHDOG and fencing.confidence is Confidence.UNKNOWN
    is_shutdown = trigger.kind is TriggerKind.ADMINISTRATOR and not trigger.subject
    return is_assumed and is_shutdown and fencing.target == trigger.node
