"""Determine the most severe result of an incident, which gives it its kind. Pure."""

from collections.abc import Iterator, Sequence

from corotui.diagnosis.incidents.drafts import Draft
from corotui.diagnosis.incidents.model import IncidentKind, Trigger, TriggerKind
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent
from corotui.past.episodes.fencing import WATCHDOG_METHODS
from corotui.past.episodes.signals import Signal
from corotui.past.index import EventIndex
from corotui.past.statements import Confidence, FenceOutcome

Result = tuple[IncidentKind, Sequence[str]]
"""A kind of incident, and the nodes to which it has happened."""

_PLANNED_KINDS = {"reboot": IncidentKind.PLANNED_REBOOT, "restart": IncidentKind.PLANNED_RESTART}


def _orderly_kind(trigger: Trigger) -> IncidentKind:
    """Return the kind of an orderly stop. It is planned only if the logs show who requested it."""
    if trigger.kind is TriggerKind.ADMINISTRATOR and (trigger.user or trigger.confidence is Confidence.CERTAIN):
        return _PLANNED_KINDS.get(trigger.action, IncidentKind.PLANNED_STOP)
    return IncidentKind.DAEMON_STOPPED if trigger.subject else IncidentKind.ORDERLY_REBOOT


def _failed_starts(index: EventIndex, draft: Draft) -> list[str]:
    """Return the nodes on which a daemon was started again after an orderly stop, and failed or was skipped."""
    episode = draft.episode
    skipped = index.find((LogKind.COROSYNC_SKIPPED,), episode.first, draft.reacted)
    nodes = [event.node for event in skipped if event.node in episode.nodes and not _is_own_hold(index, event)]
    for crash in episode.of(Signal.CRASH):
        job = index.latest((LogKind.COROSYNC_STOPPING, LogKind.PACEMAKER_STOPPING), crash.node, crash.at)
        if job is None or crash.kind not in (LogKind.UNIT_DIED, LogKind.COROSYNC_FAILED):
            continue
        starts = index.find((LogKind.UNIT_STARTING, LogKind.COROSYNC_STARTED), job.at, crash.at, crash.node)
        if any(start.unit in ("", crash.unit) for start in starts):
            nodes.append(crash.node)
    return nodes


def _is_own_hold(index: EventIndex, skipped: LogEvent) -> bool:
    """True if corotui itself kept corosync from starting, as it does while `reboot --run` updates its package."""
    if skipped.detail:
        return "/corotui" in skipped.detail  # the file in the condition
    # systemd names the condition only since version 250.
    for event in index.find((LogKind.COROTUI_CHANGE, LogKind.COROSYNC_STARTED), skipped.at, node=skipped.node):
        if event.kind is LogKind.COROSYNC_STARTED:
            break
        if event.action == "reboot":
            return True
    return False


def classify(index: EventIndex, draft: Draft, inquorate: Sequence[str]) -> Result:
    """Return the most severe result of an episode, and the nodes that it affected."""
    if draft.episode.is_empty:
        return _interruption(draft)
    for kind, nodes in _results(index, draft, inquorate):
        if nodes:
            return kind, nodes
    return IncidentKind.TOKEN_LOST, [draft.trigger.node]


def _interruption(draft: Draft) -> Result:
    """Return the result of an outage that no failure has caused."""
    nodes: list[str] = []
    for downtime in draft.downtimes:
        if downtime.resource == draft.trigger.subject:
            nodes += downtime.nodes[:1]
    if draft.trigger.user:
        return IncidentKind.PLANNED_INTERRUPTION, nodes
    return IncidentKind.SERVICE_INTERRUPTED, nodes


def _results(index: EventIndex, draft: Draft, inquorate: Sequence[str]) -> Iterator[Result]:
    """Yield the possible results, the most severe first. A result without nodes has not happened."""
    episode = draft.episode
    trigger = draft.trigger
    yield from _fencing_results(draft)
    yield IncidentKind.UNEXPECTED_REBOOT, [reboot.node for reboot in episode.reboots if reboot.orderly is False]
    yield from _stop_results(index, draft)
    crashed = list(dict.fromkeys(event.node for event in episode.of(Signal.CRASH)))
    if trigger.kind is TriggerKind.DAEMON_DIED and len(crashed) > 1:
        yield IncidentKind.DAEMON_FAILED, crashed
    if not draft.lost_nodes or not _has_majority(index, draft, inquorate):
        yield IncidentKind.QUORUM_LOST, inquorate
    yield IncidentKind.NODE_LOST, draft.lost_nodes
    yield IncidentKind.DAEMON_FAILED, crashed
    if trigger.kind is TriggerKind.DAEMON_DIED:
        yield IncidentKind.DAEMON_FAILED, [trigger.node]
    if trigger.kind is TriggerKind.UNREACHABLE and draft.fencings:
        yield IncidentKind.NODE_LOST, [trigger.node]
    yield IncidentKind.RESOURCE_FAILED, _failed_on(draft)
    yield IncidentKind.FENCING_DECIDED, [fencing.target for fencing in draft.fencings]
    yield IncidentKind.DAEMON_STOPPED, [event.node for event in episode.of(Signal.STOP)]


def _failed_on(draft: Draft) -> list[str]:
    """Return the nodes on which the resource of the trigger has failed, or else those of any resource."""
    failures = draft.episode.of(Signal.RESOURCE)
    own = [event for event in failures if event.resource == draft.trigger.subject]
    return [event.target for event in own or failures]


def _fencing_results(draft: Draft) -> Iterator[Result]:
    reset = []
    fenced = []
    failed = []
    for fencing in draft.fencings:
        if fencing.outcome is FenceOutcome.FAILED:
            failed.append(fencing.target)
        elif fencing.outcome is FenceOutcome.SUCCEEDED:
            fenced.append(fencing.target)
            if fencing.method in WATCHDOG_METHODS and fencing.confidence is not Confidence.UNKNOWN:
                reset.append(fencing.target)
    yield IncidentKind.WATCHDOG_RESET, reset
    yield IncidentKind.FENCED, fenced
    yield IncidentKind.FENCING_FAILED, failed


def _stop_results(index: EventIndex, draft: Draft) -> Iterator[Result]:
    """Yield the results of an episode that begins with an orderly stop."""
    trigger = draft.trigger
    stopped = [trigger.node, *(event.node for event in draft.episode.of(Signal.STOP))]
    if trigger.kind in (TriggerKind.ADMINISTRATOR, TriggerKind.PACKAGE) and not draft.fencings:
        yield IncidentKind.DAEMON_FAILED, _failed_starts(index, draft)
        yield _orderly_kind(trigger), stopped
    elif trigger.kind is TriggerKind.ADMINISTRATOR:
        yield IncidentKind.FENCING_DECIDED, [fencing.target for fencing in draft.fencings]
    elif trigger.kind is TriggerKind.UNKNOWN and trigger.subject:
        yield IncidentKind.DAEMON_STOPPED, stopped


def _has_majority(index: EventIndex, draft: Draft, inquorate: Sequence[str]) -> bool:
    """True if a node that was not lost has kept its quorum."""
    if draft.trigger.is_side_unknown:
        return False
    return any(node not in inquorate and node not in draft.lost_nodes for node in index.nodes)
