"""Give each outage to the incident that caused it. Pure.

An outage that begins with a failure or a lost node belongs to that signal. Any other outage is the work of a
transition, and belongs to the last signal before that transition whose nodes or resources the transition is about.
"""

from bisect import bisect_right
from collections.abc import Sequence
from operator import itemgetter

from corotui.cluster.extent import Extent, lasting, moment, owner_of
from corotui.diagnosis.incidents.drafts import MAX_OVERLAPPING, Draft
from corotui.diagnosis.incidents.interruptions import action_line
from corotui.diagnosis.incidents.model import LoggedChange, LoggedChangeKind, TriggerKind
from corotui.diagnosis.incidents.node_failures import reboot_failures
from corotui.logs.model import LogEvent
from corotui.past.episodes.daemons import erases_attributes
from corotui.past.index import TIME, EventIndex
from corotui.past.outages.downtime import service_downtime
from corotui.past.outages.tracking import TrackedOutage, find_outages
from corotui.past.statements import Downtime
from corotui.past.tolerances import LOOKBACK
from corotui.stack.pacemaker.values import resource_id

_SAME_RUN = 0.05  # seconds between the lines of one run of the scheduler
_AFTER_UPDATE = 2.0  # seconds from an update of the CIB until Pacemaker stops a resource


def assign_outages(index: EventIndex, drafts: Sequence[Draft], changes: Sequence[LoggedChange]) -> list[Downtime]:
    """Give each draft the downtimes that it caused. Return the other downtimes."""
    owner_by_id = _owners_of_evidence(drafts)
    failures = [failure for draft in drafts for failure in draft.failures]
    unexplained = []
    for outage in find_outages(index, (*failures, *reboot_failures(index))):
        downtime = service_downtime(index, outage)
        if downtime is None:
            continue
        cause = owner_by_id.get(id(outage.node_failure)) or owner_by_id.get(id(outage.evidence[0]))
        if cause is None:
            action = action_line(index, downtime)
            if action in index.transitions or not _follows_reconfiguration(changes, outage):
                cause = _cause_of_action(index, drafts, outage, action)
        # A start that fails during the recovery prolongs the outage, and may be an incident of its own.
        prolonging = [owner_by_id.get(id(event)) for event in outage.evidence if event.ok is False]
        owners = {id(draft): draft for draft in (cause, *prolonging) if draft is not None}
        for draft in owners.values():
            draft.downtimes.append(downtime)
        if not owners and downtime.nodes and not downtime.may_be_clone:
            unexplained.append(downtime)
    return unexplained


def _owners_of_evidence(drafts: Sequence[Draft]) -> dict[int, Draft]:
    """Return the draft of each node failure, signal and boot, by the `id` of the failure or the line."""
    owners = {}
    for draft in drafts:
        for failure in draft.failures:
            owners[id(failure)] = draft
        for _, event in draft.episode.signals:
            owners[id(event)] = draft
    for draft in drafts:
        for reboot in draft.episode.reboots:
            owners[id(reboot.event)] = draft
    return owners


def _follows_reconfiguration(changes: Sequence[LoggedChange], outage: TrackedOutage) -> bool:
    """True if an outage immediately follows a change of the configuration, and so is no reaction to a failure."""
    first = bisect_right(changes, outage.noticed - _AFTER_UPDATE, key=TIME)
    recent = changes[first : bisect_right(changes, outage.noticed, key=TIME)]
    return any(change.kind is LoggedChangeKind.CONFIGURATION and not change.during_corotui for change in recent)


def _cause_of_action(
    index: EventIndex, drafts: Sequence[Draft], outage: TrackedOutage, action: LogEvent | None
) -> Draft | None:
    """Return the incident to which Pacemaker was reacting when it decided or began to stop a resource."""
    at = outage.noticed
    own = {outage.resource, outage.node}
    related = set()
    if action is not None:
        own.update(map(resource_id, action.detail.split()))  # as in "due to required db start"
        if transition := index.transitions.get(action):
            at = action.at
            related = {name for line in transition.lines for name in (line.resource, line.target, line.actor)}
    position = bisect_right(drafts, at + LOOKBACK, key=lambda draft: draft.episode.first)
    reactions = []
    for draft in drafts[max(0, position - MAX_OVERLAPPING) : position]:
        extent = _reaction(index, draft, at, is_decision=action is not None)
        if extent is not None:
            reactions.append((extent, draft))
    found = owner_of(moment(at, own), reactions, itemgetter(0))
    found = found or owner_of(moment(at, own | related), reactions, itemgetter(0))
    # Constraints can pass the loss of a node or a resource on to any other. A respawned daemon affects only its node.
    reactions = [(extent, draft) for extent, draft in reactions if not draft.episode.is_respawn]
    found = found or owner_of(moment(at), reactions, itemgetter(0))
    return None if found is None else found[1]


def _reaction(index: EventIndex, draft: Draft, at: float, *, is_decision: bool) -> Extent | None:
    """Return the extent of Pacemaker's reaction to the last signal of an incident, unless it was over at a time.

    A decision has another cause if Pacemaker had become idle, or a node had returned, since that signal.
    """
    episode = draft.episode
    trigger = draft.trigger
    began = trigger.at
    if trigger.kind is TriggerKind.STOP_FAILED:
        began = trigger.evidence[0].at  # the failure that led to the stop
    if not began - 1 <= at <= draft.reacted or index.was_idle(at, began):
        return None
    position = bisect_right(episode.signals, at + _SAME_RUN, key=lambda signal: signal[1].at)
    last = at
    since = began - 1
    if position:
        last = episode.signals[position - 1][1].at
        since = min(last, at)
    if not episode.signals and at < episode.first:
        return None  # no node has noticed that this one was down
    if is_decision and (episode.settled_at(index, last) < at or index.joins(last + 1e-6, at)):
        return None
    subjects = {*(episode.affected or episode.nodes), *episode.failed_on}
    if episode.is_respawn:
        subjects = {node for node, daemon in episode.ends if erases_attributes(daemon)}.union(episode.failed_on)
        if not subjects:
            return None
    return lasting(since, draft.reacted, subjects)
