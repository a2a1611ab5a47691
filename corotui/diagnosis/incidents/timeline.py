"""Select the events that tell the story of an incident, and merge repetitions."""

import re
from collections.abc import Collection, Hashable, Iterable, Sequence
from dataclasses import replace

from corotui.diagnosis.incidents.model import EntryRole, TimelineEntry, Trigger, TriggerKind
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent
from corotui.past.coverage import LogTopic
from corotui.past.episodes.episode import Episode
from corotui.past.episodes.signals import CLUSTER_UNITS
from corotui.past.index import EventIndex
from corotui.past.resources import ResourceType

MAX_ENTRIES = 200
_LAST_ENTRIES = 40
_CONTEXT_PERIOD = 60.0  # seconds before the trigger
_BACKUP_PERIOD = 7200.0  # a backup that began this long before may still be running
_CONTEXT_UNITS = 3
_UNEXPLAINED_LOSSES = (TriggerKind.NETWORK, TriggerKind.PAUSE_OR_NETWORK, TriggerKind.SILENT, TriggerKind.UNREACHABLE)
_UNIT_KINDS = (LogKind.UNIT_STARTING, LogKind.UNIT_STARTED, LogKind.UNIT_STOPPING)
_CONTEXT_KINDS = frozenset(
    {
        *(LogKind.SUDO_COMMAND, LogKind.CLOCK_STEP, LogKind.CONFIG_RELOAD),
        *(LogKind.NIC_DOWN, LogKind.NIC_HANG, LogKind.OUT_OF_MEMORY, LogKind.LOCKUP, LogKind.HUNG_TASK),
        *(LogKind.DISK_ERROR, LogKind.RETRANSMIT, LogKind.PAUSE, LogKind.QDEVICE_LOST, LogKind.LINK_DOWN),
        *(LogKind.SBD_DISK_LOST, LogKind.SBD_UNHEALTHY, LogKind.SBD_NO_LIVENESS, LogKind.SBD_NO_QUORUM),
        *(LogKind.PVE_CPG_STALLED, LogKind.PVE_LOCK_LOST, LogKind.PVE_WATCHDOG_WARNING),
        *(LogKind.AGENT_ERROR, LogKind.OPERATION_TIMEOUT, LogKind.MAINTENANCE, LogKind.PVE_NODE_UNKNOWN),
    }
)
# These events repeat others, or are too detailed. A node without quorum calls all others unclean, to no effect.
_OMITTED_KINDS = frozenset(
    {
        *(LogKind.BOOT, LogKind.MEMBERS, LogKind.LEAVE_MISSING, LogKind.LINK_UP, LogKind.TOKEN_LATE),
        *(LogKind.NODE_JOINED, LogKind.NODE_UNCLEAN, LogKind.DC_LOST, LogKind.RESOURCE_ACTION),
        *(LogKind.RESOURCE_UNMANAGED, LogKind.KDUMP_WAIT, LogKind.NODE_SHUT_DOWN, LogKind.FENCE_DEVICE_ADDED),
        *(LogKind.TRANSITION, LogKind.CLUSTER_IDLE, LogKind.SCHEDULER_NOTE, LogKind.RESOURCE_REMOVED),
        *(LogKind.PEER_STOPPING, LogKind.UNIT_FINISHED, LogKind.COROTUI_STEP),
        *(LogKind.FENCE_DELEGATED, LogKind.COROTUI_CHANGE, LogKind.JOURNAL_UNCLEAN, *_UNIT_KINDS),
        *(
            LogKind.FAILOVER_TEST,
            LogKind.OTHER_COMMAND,
            LogKind.AGENT_OUTPUT,
            LogKind.CIB_CHANGED,
            LogKind.CIB_UPDATED,
            LogKind.NODE_ATTRIBUTE,
        ),
    }
)
_RECOVERY_KINDS = frozenset(
    {LogKind.BOOT, LogKind.COROSYNC_STARTED, LogKind.PACEMAKER_STARTED, LogKind.QUORUM_GAINED, LogKind.NIC_UP}
)
_QUOTED_KINDS = (LogKind.SUDO_COMMAND, LogKind.MAINTENANCE, LogKind.AGENT_ERROR)
# All nodes log these events, so one copy is enough.
_CLUSTER_WIDE_KINDS = frozenset({LogKind.FENCE_RESULT, LogKind.MEMBERSHIP, LogKind.NODE_LOST})


def build_timeline(
    index: EventIndex,
    episode: Episode,
    trigger: Trigger,
    events: Sequence[LogEvent],
    *,
    recoveries: Iterable[LogEvent],
    earliest: float,
) -> tuple[TimelineEntry, ...]:
    """Return the timeline. `events` are those from the trigger on, and `earliest` limits the earlier context."""
    kinds = {event.kind for event in events}
    shown = [event for event in events if _is_shown(index, episode, event, kinds)]
    boots = [reboot.event for reboot in episode.reboots]
    always = [*trigger.evidence, *boots, *episode.rejoins, *recoveries]
    selected = {id(event): event for event in (*_context(index, episode, trigger, earliest), *shown, *always)}
    return shortened(_merge([_entry(event, trigger) for event in sorted(selected.values(), key=index.order)]))


def shortened(entries: Sequence[TimelineEntry]) -> tuple[TimelineEntry, ...]:
    """Return the entries, without those in the middle if they are too many."""
    if len(entries) <= MAX_ENTRIES:
        return tuple(entries)
    return (*entries[: MAX_ENTRIES - _LAST_ENTRIES], *entries[-_LAST_ENTRIES:])


def _is_shown(index: EventIndex, episode: Episode, event: LogEvent, kinds: set[LogKind]) -> bool:
    match event.kind:
        case LogKind.OPERATION_RESULT if event.ok:
            is_service = index.resource_types[event.resource] is not ResourceType.NO_SERVICE
            return is_service and event.action not in ("monitor", "probe", "notify")
        case LogKind.OPERATION_RESULT | LogKind.OPERATION_FAILED:
            return index.is_new_failure(event)
        case LogKind.OPERATION_STARTED:
            is_logged_there = index.coverage.until(event.target, LogTopic.MANAGER, event.at) > event.at
            is_service = index.resource_types[event.resource] is not ResourceType.NO_SERVICE
            return is_service and event.action in ("start", "promote") and not is_logged_there
        case LogKind.RESOURCE_BANNED:  # the scheduler repeats old bans
            return event.resource in episode.failed_on
        case LogKind.FENCE_SCHEDULED:
            return LogKind.FENCE_DECIDED not in kinds
        case LogKind.FENCE_REQUESTED:
            return LogKind.FENCE_DECIDED not in kinds and bool(event.client)
        case LogKind.MEMBERSHIP:
            is_first = not event.left and [index.names.of_id(node_id) for node_id in event.joined] == [event.node]
            return not is_first
        case LogKind.UNIT_DIED:
            return event.unit in CLUSTER_UNITS
        case LogKind.LINK_DOWN:  # links always go down after an orderly stop
            return bool(kinds & {LogKind.TOKEN_LOST, LogKind.LEAVE_MISSING})
        case kind:
            return kind not in _OMITTED_KINDS


def _context(index: EventIndex, episode: Episode, trigger: Trigger, earliest: float) -> list[LogEvent]:
    """Return what happened shortly before the trigger and may be related to it."""
    if trigger.kind in (TriggerKind.ADMINISTRATOR, TriggerKind.FENCE_REQUEST, TriggerKind.FAILOVER_TEST):
        return []
    before = index.between(max(earliest, trigger.at - _CONTEXT_PERIOD), trigger.at)
    context = [event for event in before if event.kind in _CONTEXT_KINDS]
    context += index.find((LogKind.BACKUP_STARTED,), trigger.at - _BACKUP_PERIOD, trigger.at)[-1:]
    if not index.reboots_between(trigger.at - 2 * _CONTEXT_PERIOD, trigger.at, trigger.node):
        units = {
            event.unit: event
            for event in before
            if event.kind in _UNIT_KINDS and event.node in episode.nodes and event.unit not in CLUSTER_UNITS
        }
        context += list(units.values())[-_CONTEXT_UNITS:]
    return context


def _entry(event: LogEvent, trigger: Trigger) -> TimelineEntry:
    is_start = event.ok and event.action in ("start", "promote")
    is_symptom = (
        event.kind in (LogKind.LINK_DOWN, LogKind.PVE_NODE_UNKNOWN)
        and trigger.kind in _UNEXPLAINED_LOSSES
        and 0 <= event.at - trigger.at < 5
    )
    is_evidence = trigger.kind is not TriggerKind.UNKNOWN and any(event is line for line in trigger.evidence)
    if is_symptom or is_evidence:
        role = EntryRole.TRIGGER
    elif event.at < trigger.at:
        role = EntryRole.CONTEXT
    elif (
        event.kind in _RECOVERY_KINDS
        or is_start
        or (event.joined and not event.left)
        or event.kind is LogKind.NODE_JOINED
    ):
        role = EntryRole.RECOVERY
    else:
        role = EntryRole.CONSEQUENCE
    return TimelineEntry(event.at, role, event)


def _merge(entries: Sequence[TimelineEntry]) -> list[TimelineEntry]:
    """Merge the entries that say the same. After a boot, a repeated event is a new one."""
    merged: list[TimelineEntry] = []
    positions: dict[Hashable, int] = {}
    for entry in entries:
        event = entry.event
        if event.kind is LogKind.BOOT:
            positions = {key: position for key, position in positions.items() if entry.at - merged[position].at < 1}
        elif event.kind is LogKind.FENCE_DECIDED and _is_fenced(positions, event):
            positions = {}
        key = _key(event)
        position = positions.get(key)
        if position is None or (event.kind is LogKind.LINK_DOWN and entry.at - merged[position].at > 5):
            positions[key] = len(merged)
            merged.append(entry)
            continue
        first = merged[position]
        if entry.role is EntryRole.TRIGGER:
            first = replace(first, role=entry.role)
        if event.kind is LogKind.LINK_DOWN:
            first = replace(first, related=(*first.related, event))
        elif event.node == first.event.node and _without_numbers(event) == _without_numbers(first.event):
            first = replace(first, repeats=first.repeats + 1)
        merged[position] = first
    return merged


def _without_numbers(event: LogEvent) -> tuple[str, str]:
    return event.line.program, re.sub(r"\d+", "", event.line.text)


def _is_fenced(positions: Collection[Hashable], decision: LogEvent) -> bool:
    return (LogKind.FENCE_RESULT, decision.target, "", True) in positions


def _key(event: LogEvent) -> Hashable:
    if event.kind in _CLUSTER_WIDE_KINDS:
        return (event.kind, event.target, (event.ring, event.joined, event.left) if event.ring else "", event.ok)
    if event.kind in (LogKind.LINK_DOWN, LogKind.SHUTDOWN, LogKind.PVE_LOCK_LOST):
        return (event.kind, event.node)
    quote = event.detail if event.kind in _QUOTED_KINDS else ""
    return (
        event.kind,
        event.node,
        event.target,
        event.resource,
        event.action,
        event.unit,
        event.device,
        event.ok,
        quote,
    )
