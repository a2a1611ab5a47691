"""Derive what would prevent an incident. Advice states facts too, so each measure has the lines that call for it."""

from collections.abc import Iterator
from dataclasses import replace

from corotui.cluster.phrasing import format_list
from corotui.diagnosis.incidents.commands import is_unit_stop
from corotui.diagnosis.incidents.model import (
    Incident,
    LoggedChangeKind,
    Prevention,
    PreventionKind,
    SchedulerDecision,
    Trigger,
    TriggerKind,
    shared_failures,
)
from corotui.logs.kinds import LogKind
from corotui.logs.model import GapKind, LogEvent
from corotui.past.coverage import LogTopic
from corotui.past.episodes.episode import Episode
from corotui.past.index import EventIndex
from corotui.past.names import left_with_resources
from corotui.past.resources import failed_resource, is_timeout, stated_timeout
from corotui.past.statements import Confidence, FenceMethod, Fencing
from corotui.stack.pacemaker.input_changes import InputChangeKind
from corotui.stack.pacemaker.values import INFINITY, format_score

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
    TriggerKind.NEVER_JOINED: PreventionKind.START_ALL_NODES,
    TriggerKind.SBD_DISK_LOST: PreventionKind.ADD_SBD_DISKS,
    TriggerKind.PACKAGE: PreventionKind.STOP_BEFORE_UPGRADE,
    TriggerKind.QDEVICE_LOST: PreventionKind.CHECK_QDEVICE,
}
_BY_CAUSE = {
    InputChangeKind.NODE_JOINED: PreventionKind.RAISE_STICKINESS,
    InputChangeKind.FAILURE_EXPIRED: PreventionKind.RAISE_STICKINESS,
    InputChangeKind.FAILURE_CLEARED: PreventionKind.RAISE_STICKINESS,
    InputChangeKind.FOUND_ACTIVE: PreventionKind.START_ONLY_BY_PACEMAKER,
    InputChangeKind.CONFIGURATION: PreventionKind.SIMULATE_CHANGE,
}
_NETWORK_TRIGGERS = (TriggerKind.NETWORK, TriggerKind.NIC_DOWN, TriggerKind.NIC_HANG)
_SEARCHES = (
    PreventionKind.FIX_RESOURCE,
    PreventionKind.FIX_STOP,
    PreventionKind.RAISE_TIMEOUT,
    PreventionKind.INVESTIGATE_DAEMON,
)
_AGENT_RUN = 5.0  # seconds between a timeout and the result of its operation
_LINKS_FAIL = 15.0  # seconds within which all links to a lost node go down


def find_prevention(index: EventIndex, episode: Episode, incident: Incident) -> tuple[Prevention, ...]:
    """Return the measures that address the trigger, then those that address what made the incident worse."""
    events = [event for entry in incident.timeline for event in entry.events]
    found = [*_for_trigger(index, incident), *_for_network(index, incident.trigger, events)]
    for fencing in incident.fencings:
        found += _for_fencing(episode, incident.trigger, fencing, events)
    for logs in index.logs.nodes:
        if logs.node in incident.nodes and any(gap.kind is GapKind.VOLATILE_JOURNAL for gap in logs.gaps):
            found.append(Prevention(PreventionKind.KEEP_JOURNAL, logs.node, evidence=incident.trigger.evidence))
    distinct: dict[tuple[PreventionKind, str], Prevention] = {}
    for prevention in found:
        distinct.setdefault((prevention.kind, prevention.node), prevention)
    return tuple(distinct.values())


def with_known_cause(incident: Incident) -> Iterator[Prevention]:
    """Yield the measures of an incident. An error or a change replaces the advice to look for the cause."""
    causes = [change for change in incident.changes if change.is_cause and change.kind is not LoggedChangeKind.JOB]
    reasons = [error for error in incident.errors if error.gives_reason and not error.bystander]
    was_stopped = any(change.kind is LoggedChangeKind.UNIT or is_unit_stop(change.detail) for change in causes)
    for measure in incident.prevention:
        if measure.kind is PreventionKind.FIX_RESOURCE and was_stopped:
            yield replace(measure, kind=PreventionKind.USE_PACEMAKER, evidence=causes[0].evidence)
        elif measure.kind in _SEARCHES and reasons:
            kind = PreventionKind.FIX_STOP if measure.kind is PreventionKind.FIX_STOP else PreventionKind.FIX_RESOURCE
            evidence = (*reasons[0].evidence, measure.evidence[-1])
            yield Prevention(kind, measure.node, measure.subject, reasons[0].text, evidence=evidence)
        elif measure.kind is PreventionKind.FIX_RESOURCE and causes:
            continue
        elif measure.kind is not PreventionKind.CHECK_PLACEMENT or not causes:
            yield measure
        elif any(change.kind is LoggedChangeKind.CONFIGURATION and not change.expires_at for change in causes):
            yield replace(measure, kind=PreventionKind.SIMULATE_CHANGE, evidence=causes[0].evidence)


def for_decision(decision: SchedulerDecision) -> Iterator[Prevention]:
    """Yield the measure against the verified cause of a decision, if there is one."""
    cause = decision.causes[0]
    kind = _BY_CAUSE.get(cause.kind)
    if kind is PreventionKind.START_ONLY_BY_PACEMAKER:
        yield Prevention(kind, cause.nodes[0], cause.subject, evidence=decision.evidence)
    elif kind is PreventionKind.RAISE_STICKINESS:
        # No stickiness keeps a resource on a node from which it is banned.
        if decision.target and decision.scores.get(decision.node, 0) > -INFINITY:
            score = decision.scores.get(decision.target)
            detail = "" if score is None else format_score(score)
            yield Prevention(kind, decision.target, decision.resource, detail, evidence=decision.evidence)
    elif kind is not None:
        yield Prevention(kind, decision.target, decision.resource, evidence=decision.evidence)


def _for_trigger(index: EventIndex, incident: Incident) -> Iterator[Prevention]:
    trigger = incident.trigger
    if trigger.kind in (TriggerKind.STOP_FAILED, TriggerKind.RESOURCE_FAILED):
        yield _for_resource(index, incident)
        yield from _for_on_fail(index, incident)
    elif trigger.kind is TriggerKind.SILENT and trigger.subject:
        yield Prevention(PreventionKind.AVOID_PAUSES, trigger.node, evidence=trigger.evidence)
    elif trigger.kind is TriggerKind.WRONG_NODE_FENCED:
        yield Prevention(PreventionKind.FIX_FENCING, trigger.subject, evidence=trigger.evidence)
    elif trigger.kind in _BY_TRIGGER:
        yield Prevention(_BY_TRIGGER[trigger.kind], trigger.node, trigger.subject, evidence=trigger.evidence)
    elif trigger.kind is TriggerKind.ADMINISTRATOR and not incident.is_orderly:
        decisions = [item.evidence[0] for item in incident.fencings if left_with_resources(item.evidence[0])]
        if decisions:
            yield Prevention(PreventionKind.KEEP_MAINTENANCE, decisions[0].target, evidence=tuple(decisions))
        elif trigger.confidence is Confidence.CERTAIN and trigger.evidence[0].kind is not LogKind.COROTUI_CHANGE:
            yield Prevention(PreventionKind.STOP_CLEANLY, trigger.node, evidence=trigger.evidence)
    elif trigger.kind is TriggerKind.SCHEDULED and not incident.planned:
        yield Prevention(PreventionKind.CHECK_PLACEMENT, trigger.node, trigger.subject, evidence=trigger.evidence)


def _for_resource(index: EventIndex, incident: Incident) -> Prevention:
    """Return the advice for a failed operation, with its timeout if it was too slow."""
    trigger = incident.trigger
    failure = trigger.evidence[-1]
    node = trigger.node
    resource = trigger.subject
    nearby = index.between(failure.at - _AGENT_RUN, failure.at + failure.line.resolution + 0.1, node)
    nearby = [event for event in nearby if event.resource == resource]
    if is_timeout(failure) and trigger.kind is TriggerKind.RESOURCE_FAILED:
        timeouts = [event for event in nearby if event.kind is LogKind.OPERATION_TIMEOUT][-1:]
        seconds = timeouts[0].seconds if timeouts else stated_timeout(failure)
        evidence = (*timeouts, *shared_failures(incident), failure)
        return Prevention(PreventionKind.RAISE_TIMEOUT, node, resource, trigger.action, seconds, evidence=evidence)
    kind = PreventionKind.FIX_STOP if trigger.kind is TriggerKind.STOP_FAILED else PreventionKind.FIX_RESOURCE
    return Prevention(kind, node, resource, evidence=(failure,))


def _for_on_fail(index: EventIndex, incident: Incident) -> Iterator[Prevention]:
    """Without on-fail=fence, only a failed stop gets a node fenced. The scheduler lists the failure first."""
    trigger = incident.trigger
    if trigger.action not in ("monitor", "start", "promote"):
        return
    for fencing in incident.fencings:
        decision = fencing.evidence[0]
        if failed_resource(fencing.reason) != trigger.subject or decision.at - trigger.at > 2:
            continue
        operations = index.between(trigger.at, decision.at)
        listed = [event for event in operations if event.kind is LogKind.OPERATION_FAILED]
        if listed and not any(event.action == "stop" and event.resource == trigger.subject for event in operations):
            evidence = (listed[-1], decision)
            yield Prevention(
                PreventionKind.CHECK_ON_FAIL, trigger.node, trigger.subject, trigger.action, evidence=evidence
            )


def _for_network(index: EventIndex, trigger: Trigger, events: list[LogEvent]) -> Iterator[Prevention]:
    backups = [event for event in events if event.kind is LogKind.BACKUP_STARTED]
    if trigger.kind in _NETWORK_TRIGGERS:
        yield from _for_links(index, trigger, events)
    if backups and trigger.kind in (*_NETWORK_TRIGGERS, TriggerKind.PAUSE, TriggerKind.PAUSE_OR_NETWORK):
        yield Prevention(PreventionKind.LIMIT_BACKUP, evidence=tuple(backups))


def _for_links(index: EventIndex, trigger: Trigger, events: list[LogEvent]) -> Iterator[Prevention]:
    failed = [
        event for event in events if event.kind is LogKind.LINK_DOWN and abs(event.at - trigger.at) <= _LINKS_FAIL
    ]
    links = sorted({event.link or 0 for event in failed})
    if len(links) > 1:
        numbers = format_list(list(map(str, links)))
        yield Prevention(PreventionKind.SEPARATE_LINKS, trigger.node, detail=numbers, evidence=tuple(failed))
        return
    if index.links != {0}:
        return
    # knet logs every link that goes down, so another link would be in the same log, next to this one.
    for event in failed:
        silence = index.coverage.silence(event.node, LogTopic.COROSYNC, event.at, event.at + 1)
        if silence is not None and event.node_id is not None:
            yield Prevention(PreventionKind.ADD_LINK, trigger.node, evidence=tuple(failed), silences=(silence,))
            return


def _for_fencing(episode: Episode, trigger: Trigger, fencing: Fencing, events: list[LogEvent]) -> Iterator[Prevention]:
    target = fencing.target
    if fencing.failed_attempts:
        failures = tuple(event for event in fencing.evidence if event.ok is False) or fencing.evidence
        yield Prevention(PreventionKind.FIX_FENCING, target, fencing.device, evidence=failures)
    waits = [event for event in events if event.kind is LogKind.QDEVICE_WAIT and event.node == target]
    if fencing.method is FenceMethod.SBD_WATCHDOG and waits and target != trigger.node:
        yield Prevention(PreventionKind.RAISE_WATCHDOG, target, evidence=(*waits, *fencing.evidence[:1]))
    if fencing.method is FenceMethod.MANUAL:
        return
    notices = [event for event in fencing.evidence if event.kind is LogKind.FENCED_WHILE_RUNNING][:1]
    began = fencing.evidence[0].at
    returns = [*episode.rejoins, *(reboot.event for reboot in episode.reboots if reboot.node == target)]
    returns = [event for event in returns if notices and began <= event.at <= notices[0].at]
    if returns:
        yield Prevention(PreventionKind.DELAY_START, target, evidence=(returns[-1], *notices))
    elif fencing.ran_until is not None:
        is_device = fencing.method is FenceMethod.DEVICE
        kind = PreventionKind.CHECK_FENCE_EFFECT if is_device else PreventionKind.CHECK_WATCHDOG
        yield Prevention(kind, target, evidence=fencing.evidence, silences=fencing.silences)
