"""Determine the most severe result of an incident, which gives it its kind. Pure."""

from __future__ import annotations

from collections.abc import Sequence

from corotui.diagnosis.incidents.drafts import Draft
from corotui.diagnosis.incidents.fencing import WATCHDOG_METHODS
from corotui.diagnosis.incidents.index import EventIndex
from corotui.diagnosis.incidents.model import (
    Confidence,
    FenceOutcome,
    IncidentKind,
    Trigger,
    TriggerKind,
)
from corotui.diagnosis.incidents.signals import Signal
from corotui.stack.logs.kinds import LogKind
from corotui.stack.logs.model import LogEvent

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


def classify(index: EventIndex, draft: Draft, inquorate: Sequence[str]) -> tuple[IncidentKind, Sequence[str]]:
    """Return the most severe result of an episode, and the nodes that it affected."""
    episode = draft.episode
    trigger = draft.trigger
    fencings = draft.fencings
    if episode.is_empty:
        kind = IncidentKind.PLANNED_INTERRUPTION if trigger.user else IncidentKind.SERVICE_INTERRUPTED
        own = [downtime for downtime in draft.downtimes if downtime.resource == trigger.subject]
        return kind, [node for downtime in own for node in downtime.nodes[:1]]
    succeeded = [fencing for fencing in fencings if fencing.outcome is FenceOutcome.SUCCEEDED]
    resets = [
        fencing.target
        for fencing in succeeded
        if fencing.method in WATCHDOG_METHODS and fencing.confidence is not Confidence.UNKNOWN
    ]
    is_orderly = trigger.kind in (TriggerKind.ADMINISTRATOR, TriggerKind.PACKAGE) and not fencings
    is_unexplained_stop = trigger.kind is TriggerKind.UNKNOWN and bool(trigger.subject)
    stopped = [trigger.node, *(event.node for event in episode.of(Signal.STOP))]
    crashed = list(dict.fromkeys(event.node for event in episode.of(Signal.CRASH)))
    has_majority = any(node not in inquorate for node in index.nodes if node not in draft.lost_nodes)
    has_majority = has_majority and not trigger.is_side_unknown
    results = (
        (IncidentKind.WATCHDOG_RESET, resets),
        (IncidentKind.FENCED, [fencing.target for fencing in succeeded]),
        (IncidentKind.FENCING_FAILED, [item.target for item in fencings if item.outcome is FenceOutcome.FAILED]),
        (IncidentKind.UNEXPECTED_REBOOT, [reboot.node for reboot in episode.reboots if reboot.orderly is False]),
        (IncidentKind.DAEMON_FAILED, _failed_starts(index, draft) if is_orderly else []),
        (_orderly_kind(trigger), stopped if is_orderly else []),
        (IncidentKind.FENCING_DECIDED, [item.target for item in fencings if trigger.kind is TriggerKind.ADMINISTRATOR]),
        (IncidentKind.DAEMON_STOPPED, stopped if is_unexplained_stop else []),
        (IncidentKind.DAEMON_FAILED, crashed if trigger.kind is TriggerKind.DAEMON_DIED and crashed[1:] else []),
        (IncidentKind.QUORUM_LOST, [] if has_majority and draft.lost_nodes else inquorate),
        (IncidentKind.NODE_LOST, draft.lost_nodes),
        (IncidentKind.DAEMON_FAILED, crashed),
        (IncidentKind.DAEMON_FAILED, [trigger.node] if trigger.kind is TriggerKind.DAEMON_DIED else []),
        (IncidentKind.NODE_LOST, [trigger.node] if fencings and trigger.kind is TriggerKind.UNREACHABLE else []),
        (IncidentKind.RESOURCE_FAILED, [event.target for event in episode.of(Signal.RESOURCE)]),
        (IncidentKind.FENCING_DECIDED, [fencing.target for fencing in fencings]),
        (IncidentKind.DAEMON_STOPPED, [event.node for event in episode.of(Signal.STOP)]),
    )
    return next(((kind, nodes) for kind, nodes in results if nodes), (IncidentKind.TOKEN_LOST, [trigger.node]))
