"""The questions about an incident that its logs leave open."""

from collections.abc import Iterator

from corotui.diagnosis.incidents.model import Incident, IncidentKind, Trigger, TriggerKind, Unknown, UnknownKind
from corotui.logs.files.assemble import UNNAMED_NODE
from corotui.logs.kinds import LogKind
from corotui.past.episodes.episode import Episode
from corotui.past.index import EventIndex
from corotui.past.statements import Confidence, FenceMethod, FenceOutcome

_DOWN_TRIGGERS = (TriggerKind.SILENT, TriggerKind.UNREACHABLE)
_QUESTIONS = {
    TriggerKind.NETWORK: UnknownKind.WHERE_PACKETS_LOST,
    TriggerKind.UNREACHABLE: UnknownKind.WHY_UNREACHABLE,
    TriggerKind.PAUSE: UnknownKind.WHY_PAUSED,
}


def find_unknowns(index: EventIndex, episode: Episode, incident: Incident) -> Iterator[Unknown]:
    """Yield the questions that the logs do not answer."""
    trigger = incident.trigger
    if question := _question(trigger):
        yield Unknown(question, trigger.node)
    is_inferred = any(fencing.confidence is Confidence.LIKELY for fencing in incident.fencings)
    if is_inferred or trigger.kind in (TriggerKind.SILENT, TriggerKind.UNKNOWN):
        for reboot in episode.reboots:
            if reboot.orderly is False and reboot.last_line is not None:
                seconds = reboot.at - reboot.last_line
                yield Unknown(UnknownKind.LOG_TAIL_LOST, reboot.node, seconds, evidence=(reboot.event,))
                break
    explained = {trigger.node, *(fencing.target for fencing in incident.fencings)}
    for reboot in episode.reboots:
        if reboot.orderly is False and reboot.node not in explained:
            yield Unknown(UnknownKind.WHY_REBOOTED, reboot.node)
    for fencing in incident.fencings:
        if fencing.outcome is FenceOutcome.UNKNOWN:
            yield Unknown(UnknownKind.FENCE_RESULT, fencing.target)
        if fencing.method is FenceMethod.SBD_DISK and trigger.kind is TriggerKind.UNKNOWN:
            yield Unknown(UnknownKind.WHY_SBD_MESSAGE, fencing.target)
    yield from _missing_logs(index, incident)


def _question(trigger: Trigger) -> UnknownKind | None:
    """Return what a trigger of this kind cannot explain."""
    if trigger.kind is TriggerKind.SILENT and trigger.subject:
        return UnknownKind.WHY_PAUSED
    if trigger.kind is TriggerKind.SILENT:
        return UnknownKind.WHY_REBOOTED if trigger.action else UnknownKind.WHY_SILENT
    if trigger.kind is TriggerKind.DAEMON_DIED and "kill" in trigger.detail.lower() and not trigger.user:
        is_fault = any(word in trigger.detail for word in ("SEGV", "ABRT", "BUS"))
        return None if is_fault else UnknownKind.WHO_SENT_SIGNAL
    if trigger.kind in (TriggerKind.ADMINISTRATOR, TriggerKind.FENCE_REQUEST) and not trigger.user:
        return None if trigger.evidence[0].kind is LogKind.POWER_KEY else UnknownKind.WHICH_USER
    return _QUESTIONS.get(trigger.kind)


def _missing_logs(index: EventIndex, incident: Incident) -> Iterator[Unknown]:
    trigger = incident.trigger
    is_reboot = incident.kind is IncidentKind.UNEXPECTED_REBOOT
    if (is_reboot or trigger.kind in _DOWN_TRIGGERS) and not index.has_resource_manager:
        yield Unknown(UnknownKind.MANAGER_LOG_MISSING, trigger.node or incident.nodes[0])
    nodes = {*_possible_members(index, incident), *incident.nodes} - {UNNAMED_NODE}
    # A node that is known only by its ID may be one of the hosts whose ID is not known.
    numbered = nodes & index.numbered_nodes
    hosts = [node for node in index.nodes if node not in (*index.names.by_id.values(), *index.numbered_nodes)]
    if hosts:
        nodes -= numbered
    if len(numbered) > len(hosts) > 0:
        yield Unknown(UnknownKind.LOG_MISSING)
    for node in sorted(nodes):
        if gap := _gap(index, incident, node):
            yield gap
            if is_reboot and index.has_resource_manager:
                yield Unknown(UnknownKind.FENCE_RESULT, incident.nodes[0])
        if offset := index.clocks.measured(node, trigger.at):
            yield Unknown(UnknownKind.CLOCK_SKEW, node, offset.seconds, evidence=offset.evidence)


def _gap(index: EventIndex, incident: Incident, node: str) -> Unknown | None:
    """Return how a node's log fails to reach the beginning of an incident."""
    span = index.span(node)
    if span is None:
        is_unnamed = index.span(UNNAMED_NODE) is not None  # the lines without a host name may be the node's
        return None if is_unnamed else Unknown(UnknownKind.LOG_MISSING, node)
    first, last = span
    if first > incident.end or last < incident.start - 3600:
        return Unknown(UnknownKind.LOG_MISSING, node)
    if last < incident.start:
        return Unknown(UnknownKind.LOG_ENDS_EARLY, node, at=last)
    is_affected = node == incident.trigger.node and incident.trigger.confidence is Confidence.UNKNOWN
    if first > incident.start + (0 if is_affected else 15):
        return Unknown(UnknownKind.LOG_BEGINS_LATE, node, at=first)
    return None


def _possible_members(index: EventIndex, incident: Incident) -> list[str]:
    """Return all nodes, except those that the logs show to have been outside the membership throughout the incident."""
    logged = [node for node in index.nodes if _gap(index, incident, node) is None]
    earlier = list(filter(None, (index.latest((LogKind.MEMBERS,), node, incident.start) for node in logged)))
    if not earlier:
        return index.nodes
    during = index.find((LogKind.MEMBERS, LogKind.MEMBERSHIP), incident.start, incident.end)
    node_ids = {node_id for event in (*earlier, *during) for node_id in (*event.members, *event.left)}
    if not node_ids <= index.names.by_id.keys():
        return index.nodes
    members = {index.names.of_id(node_id) for node_id in node_ids}
    return [node for node in index.nodes if node in members or node in logged]
