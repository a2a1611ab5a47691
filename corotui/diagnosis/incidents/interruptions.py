"""Outages that no failure explains: Pacemaker's scheduler stopped, moved, demoted or restarted a service."""

from collections.abc import Sequence
from math import inf

from corotui.diagnosis.incidents import commands
from corotui.diagnosis.incidents.model import ReplayResult, SchedulerDecision, Trigger, TriggerKind
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent
from corotui.past.index import EventIndex
from corotui.past.resources import ResourceType
from corotui.past.statements import Confidence, Downtime
from corotui.past.tolerances import SAME_CHANGE

_LONGEST_TRANSITION = 300.0  # seconds from the scheduler's decision to the stop of the last resource of a group
_JOINING = 60.0  # seconds from the start of a node until resources can move there


def group_interruptions(index: EventIndex, downtimes: Sequence[Downtime]) -> list[list[Downtime]]:
    """Group the downtimes, which are in time order, if Pacemaker caused them without a pause."""
    groups: list[list[Downtime]] = []
    reach = 0.0
    for downtime in downtimes:
        if not groups or downtime.start > reach + SAME_CHANGE or index.was_idle(reach, downtime.start):
            groups.append([])
        groups[-1].append(downtime)
        onset = [event.at for event in downtime.evidence if event.action in ("stop", "demote")]
        reach = max([reach, downtime.start, *onset])
    return groups


def interruption_trigger(index: EventIndex, downtimes: Sequence[Downtime]) -> Trigger:
    """Return the command or the scheduler's decision that began a group of downtimes."""
    first = downtimes[0]
    decisions = find_decisions(index, downtimes)
    if not decisions:
        evidence = first.evidence[:1]
        return Trigger(
            TriggerKind.UNKNOWN, first.nodes[0], first.start, Confidence.UNKNOWN, first.resource, evidence=evidence
        )
    decision = decisions[0]
    line = decision.evidence[0]
    at = min(first.start, line.at)
    command = commands.resource_command(index, decisions, at)
    return Trigger(
        TriggerKind.SCHEDULED,
        decision.node,
        at,
        Confidence.CERTAIN,
        decision.resource,
        decision.action,
        detail=command.detail if command else decision.due_to,
        user=command.user if command else "",
        evidence=(command, line) if command else (line,),
    )


def find_decisions(index: EventIndex, downtimes: Sequence[Downtime]) -> tuple[SchedulerDecision, ...]:
    """Return the decisions that began downtimes, by transition. One that is due to another resource comes last."""

    def rank(line: LogEvent) -> tuple[object, ...]:
        transition = index.transitions.get(line)
        planned_at = transition.input.used.at if transition else inf
        return is_dependent(line), planned_at, line.action != "stop", index.order(line)

    lines = set(filter(None, (action_line(index, downtime) for downtime in downtimes)))
    ordered = sorted(lines, key=rank)
    return tuple(_decision(index, line) for line in ordered)


def is_dependent(action: LogEvent) -> bool:
    """True if the scheduler's reason is another resource, as in "due to required db start"."""
    return action.detail.startswith(("required ", "unrunnable ", "colocation with "))


def action_line(index: EventIndex, downtime: Downtime) -> LogEvent | None:
    """Return the line in which the scheduler first planned the action that began a downtime, or reacted to it."""
    kinds = (LogKind.RESOURCE_ACTION, LogKind.OPERATION_STARTED, LogKind.OPERATION_RESULT)
    onset = downtime.evidence[0]
    is_failure = index.is_new_failure(onset)
    start = onset.at if is_failure else downtime.start - _LONGEST_TRANSITION
    end = onset.at + SAME_CHANGE if is_failure else downtime.start
    is_primitive = index.resource_types[downtime.resource] is ResourceType.PRIMITIVE
    found = None
    for event in index.find(kinds, start, end):
        if event.resource != downtime.resource:
            continue
        # For a primitive that is active on several nodes, the line names only one of them.
        is_meant = event.target in downtime.nodes or (is_primitive and downtime.start - event.at <= SAME_CHANGE)
        if event.kind is not LogKind.RESOURCE_ACTION:
            if event.action in ("start", "promote") and event.at < downtime.start:
                found = None
        elif event.action != "promote" and is_meant:
            if is_failure:
                return event
            transition = index.transitions.get(event)
            if transition is None or event in transition.lines or found is None:
                found = event
    return found


def _decision(index: EventIndex, line: LogEvent) -> SchedulerDecision:
    transition = index.transitions.get(line)
    nearby = transition.lines if transition else index.between(line.at - 1, line.at + 1, line.node)
    own = [event for event in nearby if event.resource == line.resource]
    notes = [event for event in own if event.kind is LogKind.SCHEDULER_NOTE]
    successors = [event.actor or event.target for event in own if event.action == "promote"]
    target = next(iter(successors), line.actor)
    if target == line.target:
        target = ""
    join = index.joins(line.at - _JOINING, line.at).get(target)
    return SchedulerDecision(
        line.action,
        line.resource,
        line.target,
        target,
        line.detail,
        follows_return=join is not None and not index.has_settled(join.at, line.at),
        input=transition.input.used.detail if transition else "",
        replay=ReplayResult.NOT_TRIED if transition else ReplayResult.INPUT_MISSING,
        evidence=(line, *notes, transition.input.used) if transition else (line, *notes),
    )
