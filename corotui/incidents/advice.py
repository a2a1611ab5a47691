"""Derive what would prevent an incident, and what its logs leave open."""

from __future__ import annotations

from collections.abc import Iterator

from corotui.incidents.episodes import Episode
from corotui.incidents.index import EventIndex
from corotui.incidents.model import (
    Confidence,
    FenceMethod,
    FenceOutcome,
    Incident,
    IncidentKind,
    Prevention,
    PreventionKind,
    TriggerKind,
    Unknown,
    UnknownKind,
)
from corotui.logs.kinds import LogKind
from corotui.logs.model import GapKind

_BY_TRIGGER = {
    TriggerKind.NIC_DOWN: PreventionKind.CHECK_INTERFACE,
    TriggerKind.NIC_HANG: PreventionKind.CHECK_INTERFACE,
    TriggerKind.PACKETS_REJECTED: PreventionKind.CHECK_KEYS,
    TriggerKind.SILENT: PreventionKind.CHECK_MACHINE,
    TriggerKind.UNREACHABLE: PreventionKind.READ_LOG,
    TriggerKind.KERNEL_LOCKUP: PreventionKind.CHECK_MACHINE,
    TriggerKind.KERNEL_PANIC: PreventionKind.CHECK_MACHINE,
    TriggerKind.PAUSE: PreventionKind.AVOID_PAUSES,
    TriggerKind.OUT_OF_MEMORY: PreventionKind.LIMIT_MEMORY,
    TriggerKind.DAEMON_DIED: PreventionKind.INVESTIGATE_DAEMON,
    TriggerKind.STOP_FAILED: PreventionKind.FIX_STOP,
    TriggerKind.RESOURCE_FAILED: PreventionKind.FIX_RESOURCE,
    TriggerKind.NEVER_JOINED: PreventionKind.START_ALL_NODES,
    TriggerKind.SBD_DISK_LOST: PreventionKind.ADD_SBD_DISKS,
    TriggerKind.QDEVICE_LOST: PreventionKind.CHECK_QDEVICE,
}
_NETWORK_TRIGGERS = (TriggerKind.NETWORK, TriggerKind.NIC_DOWN, TriggerKind.NIC_HANG)
_DOWN_TRIGGERS = (TriggerKind.SILENT, TriggerKind.UNREACHABLE)
_QUESTIONS = {
    TriggerKind.NETWORK: UnknownKind.WHERE_PACKETS_LOST,
    TriggerKind.UNREACHABLE: UnknownKind.WHY_UNREACHABLE,
    TriggerKind.PAUSE: UnknownKind.WHY_PAUSED,
}


def find_prevention(index: EventIndex, incident: Incident) -> Iterator[Prevention]:
    """Yield the measures that address the trigger, then those that address what made the incident worse."""
    trigger = incident.trigger
    events = [event for entry in incident.timeline for event in (entry.event, *entry.related)]
    kinds = {event.kind for event in events}
    if trigger.kind is TriggerKind.SILENT and trigger.subject:
        yield Prevention(PreventionKind.AVOID_PAUSES, trigger.node)
    elif trigger.kind in _BY_TRIGGER:
        yield Prevention(_BY_TRIGGER[trigger.kind], trigger.node, trigger.subject)
    if trigger.kind in _NETWORK_TRIGGERS:
        has_several = len(index.links) > 1
        yield Prevention(PreventionKind.SEPARATE_LINKS if has_several else PreventionKind.ADD_LINK, trigger.node)
    if LogKind.BACKUP_STARTED in kinds and trigger.kind in (*_NETWORK_TRIGGERS, TriggerKind.PAUSE):
        yield Prevention(PreventionKind.LIMIT_BACKUP)
    if trigger.kind is TriggerKind.ADMINISTRATOR and not incident.planned:
        yield Prevention(PreventionKind.STOP_CLEANLY, trigger.node)
    for fencing in incident.fencings:
        if fencing.failed_attempts:
            yield Prevention(PreventionKind.FIX_FENCING, fencing.target, fencing.device)
        waits = [event for event in events if event.kind is LogKind.QDEVICE_WAIT and event.node == fencing.target]
        if fencing.method is FenceMethod.SBD_WATCHDOG and waits and fencing.target != trigger.node:
            yield Prevention(PreventionKind.RAISE_WATCHDOG, fencing.target)
        has_heard = any(event.kind is LogKind.FENCED_WHILE_RUNNING for event in fencing.evidence)
        if has_heard and fencing.method is not FenceMethod.MANUAL:
            yield Prevention(PreventionKind.DELAY_START, fencing.target)
    for logs in index.logs.nodes:
        if logs.node in incident.nodes and any(gap.kind is GapKind.VOLATILE_JOURNAL for gap in logs.gaps):
            yield Prevention(PreventionKind.KEEP_JOURNAL, logs.node)


def find_unknowns(index: EventIndex, episode: Episode, incident: Incident) -> Iterator[Unknown]:
    """Yield the questions that the logs do not answer."""
    trigger = incident.trigger
    if trigger.kind in _QUESTIONS:
        yield Unknown(_QUESTIONS[trigger.kind], trigger.node)
    elif trigger.kind is TriggerKind.SILENT and trigger.subject:
        yield Unknown(UnknownKind.WHY_PAUSED, trigger.node)
    elif trigger.kind is TriggerKind.SILENT:
        yield Unknown(UnknownKind.WHY_REBOOTED if trigger.action else UnknownKind.WHY_SILENT, trigger.node)
    elif trigger.kind is TriggerKind.DAEMON_DIED and "kill" in trigger.detail.lower() and not trigger.user:
        if not any(word in trigger.detail for word in ("SEGV", "ABRT", "BUS")):
            yield Unknown(UnknownKind.WHO_SENT_SIGNAL, trigger.node)
    elif trigger.kind in (TriggerKind.ADMINISTRATOR, TriggerKind.FENCE_REQUEST) and not trigger.user:
        yield Unknown(UnknownKind.WHICH_USER, trigger.node)
    is_inferred = any(fencing.confidence is Confidence.LIKELY for fencing in incident.fencings)
    if is_inferred or trigger.kind in (TriggerKind.SILENT, TriggerKind.UNKNOWN):
        for reboot in episode.reboots:
            if reboot.orderly is False and reboot.last_line is not None:
                yield Unknown(UnknownKind.LOG_TAIL_LOST, reboot.node, reboot.at - reboot.last_line)
                break
    explained = {trigger.node, *(fencing.target for fencing in incident.fencings)}
    for reboot in episode.reboots:
        if reboot.orderly is False and reboot.node not in explained:
            yield Unknown(UnknownKind.WHY_REBOOTED, reboot.node)
    for fencing in incident.fencings:
        if fencing.outcome is FenceOutcome.UNKNOWN:
            yield Unknown(UnknownKind.FENCE_RESULT, fencing.target)
    yield from _missing_logs(index, episode, incident)


def _missing_logs(index: EventIndex, episode: Episode, incident: Incident) -> Iterator[Unknown]:
    trigger = incident.trigger
    is_down = incident.kind is IncidentKind.UNEXPECTED_REBOOT or trigger.kind in _DOWN_TRIGGERS
    if is_down and not index.has_resource_manager:
        yield Unknown(UnknownKind.MANAGER_LOG_MISSING, incident.nodes[0] if incident.nodes else trigger.node)
    for node in sorted({*_possible_members(index, incident), *incident.nodes}):
        if not index.has_log(node, trigger.at + 1) and not index.between(incident.start, episode.first + 5, node):
            yield Unknown(UnknownKind.LOG_MISSING, node)
            if incident.kind is IncidentKind.UNEXPECTED_REBOOT and index.has_resource_manager:
                yield Unknown(UnknownKind.FENCE_RESULT, incident.nodes[0])
        elif offset := index.clocks.at(node, trigger.at):
            yield Unknown(UnknownKind.CLOCK_SKEW, node, offset)


def _possible_members(index: EventIndex, incident: Incident) -> list[str]:
    """Return all nodes, except those that the logs show to have been outside the membership throughout the incident."""
    lists = [index.latest((LogKind.MEMBERS,), node, incident.start) for node in index.nodes]
    earlier = [event for event in lists if event is not None and index.has_log(event.node, incident.start)]
    if not earlier:
        return index.nodes
    during = index.find((LogKind.MEMBERS, LogKind.MEMBERSHIP), incident.start, incident.end)
    node_ids = {node_id for event in (*earlier, *during) for node_id in (*event.members, *event.left)}
    if not node_ids <= index.names.by_id.keys():
        return index.nodes
    members = {index.names.of_id(node_id) for node_id in node_ids}
    return [node for node in index.nodes if node in members or index.has_log(node, incident.start)]
