"""Add to an incident what preceded its trigger: the last errors and the changes. Pure."""

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import takewhile
from math import inf

from corotui.cluster.extent import Extent, lasting
from corotui.cluster.phrasing import excerpt
from corotui.cluster.redaction import redact
from corotui.diagnosis.incidents.advice import for_decision, with_known_cause
from corotui.diagnosis.incidents.model import (
    Incident,
    IncidentKind,
    LastError,
    LoggedChange,
    LoggedChangeKind,
    SchedulerDecision,
    Trigger,
    TriggerKind,
    shared_failures,
)
from corotui.diagnosis.incidents.suspects import MAX_FILE_AGE, ObservedSymptom, changes_before
from corotui.logs.errors.failure_logs import is_bystander, is_change_of_state, output_quotes
from corotui.logs.errors.last_errors import explanatory_weight, gravity, ranked, without_decoration
from corotui.logs.errors.quotes import Gravity, Quote
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent, LogLine
from corotui.past.episodes.daemons import is_killed
from corotui.past.index import TIME, EventIndex
from corotui.past.resources import error_shape, is_timeout, waited_seconds
from corotui.past.tolerances import SAME_CHANGE
from corotui.patterns import regex
from corotui.stack.pacemaker.agents import traits_of

RESOURCE_TRIGGERS = (TriggerKind.RESOURCE_FAILED, TriggerKind.STOP_FAILED)
_DAEMON_TRIGGERS = (TriggerKind.DAEMON_DIED, TriggerKind.ADMINISTRATOR, TriggerKind.PACKAGE, TriggerKind.UNKNOWN)
_LIBRARIES = {"corosync": ("knet", "qb"), "pacemaker": ("qb", "crm")}
UNNOTICED = 120.0
"""Seconds for which a resource may be dead before its monitor runs."""
ROUTINE_PERIOD = 3600.0
"""Seconds before a wait in which an error shows that its message is routine."""
_BEGINNINGS = ("start", "promote")
_LONGEST_ACTION = 1800.0
_DECISION = 3.0  # seconds from an update of the CIB to the scheduler's decision
_DAMPENING = 30.0  # seconds from the change of an attribute until it is written to the CIB
_RECHECK = 900.0  # seconds after which Pacemaker before 2.0.3 notices that a rule has expired
_LINK_TIMEOUT = 15.0  # seconds from a change of the network until corosync logs a failed link
_LEAD = 60.0  # seconds before the end of a daemon
_LONGEST_JOB = 600.0
_PLACEMENT_ATTRIBUTES = ("standby", "pingd", "ethmonitor-", "#health")
_MAX_ERRORS = 3
_MAX_BYSTANDERS = 2
_MAX_QUOTE = 240
_SIGNAL = regex(r"code=killed|signal (?:\d|SIG)")
_KILL_COMMANDS = ("kill", "pkill", "killall")


def _failure_extent(index: EventIndex, failure: LogEvent) -> Extent:
    """Return the extent of the errors that explain a failed operation.

    It begins with the operation, or else with the last success, which shows that all earlier errors were overcome.
    """
    since = failure.at - max(UNNOTICED, waited_seconds(failure))
    for event in _earlier_operations(index, failure):
        if event.kind is LogKind.OPERATION_STARTED and event.action == failure.action:
            since = event.at
        elif event.ok and event.action in _BEGINNINGS:
            since = max(since, event.at)
    return lasting(since, failure.at + 1, [failure.resource])


def _earlier_operations(index: EventIndex, failure: LogEvent) -> list[LogEvent]:
    kinds = (LogKind.OPERATION_STARTED, LogKind.OPERATION_RESULT)
    events = index.find(kinds, failure.at - _LONGEST_ACTION, failure.at)
    own = [event for event in events if (event.resource, event.target) == (failure.resource, failure.target)]
    return list(takewhile(lambda event: event is not failure, own))


def _explained_failures(incident: Incident) -> list[LogEvent]:
    """Return the trigger's failure, and the first failed retry. A monitor often finds only that a resource is gone."""
    trigger = incident.trigger
    failure = trigger.evidence[-1]
    if trigger.kind is TriggerKind.STOP_FAILED or trigger.action in _BEGINNINGS:
        return [failure]
    succeeded = set()
    for entry in incident.timeline:
        event = entry.event
        if event.resource != trigger.subject or event.at <= failure.at or event.action not in _BEGINNINGS:
            continue
        if event.ok:
            succeeded.add(event.action)
        elif event.ok is False and event.action not in succeeded:
            return [failure, event]
    return [failure]


def logged_errors(index: EventIndex, incident: Incident) -> list[LastError]:
    """Return what the agent logged and printed in the failed operations, the most severe first."""
    if incident.trigger.kind not in RESOURCE_TRIGGERS:
        return []
    events: dict[Quote, LogEvent] = {}
    for failure in _explained_failures(incident):
        extent = _failure_extent(index, failure)
        kinds = (LogKind.AGENT_OUTPUT, LogKind.AGENT_ERROR)
        for event in index.find(kinds, extent.since, extent.until, failure.target):
            if event.resource == incident.trigger.subject and event.action in ("", failure.action):
                level = "ERROR: " if event.kind is LogKind.AGENT_ERROR else ""
                events |= dict.fromkeys(output_quotes(f"{level}{event.detail}"), event)
    return [_error(quote, events[quote]) for quote in ranked(events)]


def _error(quote: Quote, event: LogEvent) -> LastError:
    return LastError(event.node, quote.text, event.line.source, quote.gravity > Gravity.AFTERMATH, evidence=(event,))


def quoted_error(quote: Quote, node: str, at: float) -> LastError:
    """Return a message that was read on a node. `at` is its time if it has none of its own."""
    line = LogLine(at, node, "log", quote.text, source=quote.source, resolution=1.0)
    if quote.line is not None:
        line = replace(line, at=quote.line.stamp.exact or at, program=quote.line.program, pid=quote.line.pid)
    return _error(quote, LogEvent(LogKind.ERROR_MESSAGE, line, detail=quote.text))


def failed_daemon(incident: Incident) -> str:
    """Return "corosync" or "pacemaker" if the incident is about the end of that daemon; otherwise ""."""
    trigger = incident.trigger
    if trigger.kind not in _DAEMON_TRIGGERS or not trigger.subject:
        return ""
    if trigger.kind is TriggerKind.UNKNOWN and incident.kind is IncidentKind.SERVICE_INTERRUPTED:
        return ""
    return trigger.subject if trigger.subject in ("corosync", "sbd", "dlm") else "pacemaker"


def has_errors(incident: Incident) -> bool:
    """True if a program may have logged why the incident began."""
    if incident.trigger.kind is TriggerKind.DAEMON_DIED and is_killed(incident.trigger.evidence[-1]):
        return False  # SIGKILL comes from outside, and the errors around it are its effects
    return incident.trigger.kind in RESOURCE_TRIGGERS or (bool(failed_daemon(incident)) and not incident.planned)


def error_period(index: EventIndex, incident: Incident) -> tuple[float, float]:
    """Return the period in which to search for errors, by the clock of the trigger's node."""
    trigger = incident.trigger
    since, until = _daemon_period(index, incident) if failed_daemon(incident) else _resource_period(index, incident)
    for reboot in index.reboots_between(trigger.at, until + 2, trigger.node):
        until = min(until, max(trigger.at, reboot.at - 1) - 1)  # what the next boot logs explains nothing
    offset = index.clocks.at(trigger.node, trigger.at)
    return since + offset, until + offset + 1


def _daemon_period(index: EventIndex, incident: Incident) -> tuple[float, float]:
    trigger = incident.trigger
    own = [entry.event for entry in incident.timeline if entry.event.node == trigger.node]
    ends = [event.at for event in own if event.kind in (LogKind.UNIT_DIED, LogKind.COROSYNC_FAILED)]
    since = trigger.at - _LEAD
    # The other daemons log errors about every subdaemon that ends.
    for earlier in index.find((LogKind.DAEMON_DIED,), since - SAME_CHANGE, incident.start - 1, trigger.node):
        since = min(earlier.at + SAME_CHANGE, trigger.at)
    return since - 1, max([trigger.at, *ends[:1]]) + 2


def _resource_period(index: EventIndex, incident: Incident) -> tuple[float, float]:
    first, *retries = _explained_failures(incident)
    extent = _failure_extent(index, first)
    since = extent.since - 1  # the times in log files are rounded
    for event in _earlier_operations(index, first):
        if index.is_new_failure(event) and event.at < incident.start:
            since = max(since, min(event.at + 1, first.at - 1))
    own = [retry.at + 1 for retry in retries if retry.target == first.target]
    return since, max([extent.until, *own])


def waiting_periods(index: EventIndex, incident: Incident) -> dict[str, tuple[float, float]]:
    """Return the period in which the operation of the trigger waited on each node, by the clock of that node."""
    trigger = incident.trigger
    if trigger.kind not in RESOURCE_TRIGGERS or not is_timeout(trigger.evidence[-1]):
        return {}
    periods = {}
    for failure in (trigger.evidence[-1], *shared_failures(incident)):
        deadline = failure.at + index.clocks.at(failure.target, failure.at)
        periods[failure.target] = (deadline - waited_seconds(failure) - 1, deadline + 1)
    return periods


def bystander_errors(index: EventIndex, incident: Incident, lines: Iterable[LogLine]) -> list[LastError]:
    """Return the best errors that other programs began to log while the operation of the trigger was waiting.

    A hung operation logs nothing, but a program that needs the same server or disk may have reported the problem.
    """
    periods = waiting_periods(index, incident)
    routine = set()
    occurrences: dict[str, dict[str, LogLine]] = defaultdict(dict)  # the first line on each node, for each message
    for line in lines:
        if not is_bystander(line.program) or gravity(line.text) < Gravity.ERROR or is_change_of_state(line.text):
            continue
        since, until = periods[line.node]
        shape = error_shape(without_decoration(line.text))
        if line.at < since - UNNOTICED:
            routine.add(shape)
        elif since <= line.at <= until:
            occurrences[shape].setdefault(line.node, line)
    groups = [list(by_node.values()) for shape, by_node in occurrences.items() if shape not in routine]
    groups.sort(key=lambda group: (-len(group), -explanatory_weight(gravity(group[0].text), group[0].text)))
    best: dict[str, LogLine] = {}  # the further errors of a program usually follow from its best one
    for group in groups:
        best.setdefault(group[0].program, group[0])
    return [_bystander_error(line) for line in best.values()][:_MAX_BYSTANDERS]


def _bystander_error(line: LogLine) -> LastError:
    text = excerpt(without_decoration(redact(line.text)), _MAX_QUOTE)
    event = LogEvent(LogKind.ERROR_MESSAGE, replace(line, text=text, resolution=1.0), detail=text)
    return LastError(line.node, text, line.source, bystander=line.program, evidence=(event,))


def with_verified_decisions(incident: Incident, decisions: Sequence[SchedulerDecision]) -> Incident:
    """Return the incident with its replayed decisions. A verified cause replaces what the logs only suggest."""
    incident = replace(incident, decisions=tuple(decisions))
    if incident.trigger.kind is not TriggerKind.SCHEDULED or incident.planned or not decisions[0].causes:
        return incident
    subjects = {cause.subject for cause in decisions[0].causes}
    changes = []
    for change in incident.changes:
        is_author = change.kind is LoggedChangeKind.COMMAND and not subjects.isdisjoint(change.detail.split())
        is_timely = change.is_cause or incident.trigger.at - change.at <= _DECISION
        changes.append(replace(change, is_cause=is_timely and is_author))
    return replace(incident, changes=tuple(changes), prevention=tuple(for_decision(decisions[0])))


def with_background(
    index: EventIndex,
    incident: Incident,
    changes: Sequence[LoggedChange],
    errors: Sequence[LastError],
    names: Collection[str] = (),
) -> Incident:
    """Return the incident with its errors and changes. `names` are the units, files and addresses of its resource."""
    trigger = incident.trigger
    distinct = {error.text: error for error in reversed(errors) if error.text not in trigger.detail}
    errors = [error for error in errors if distinct.get(error.text) is error]
    errors = [error for error in errors if error.gives_reason] or errors[:1]
    errors.sort(key=lambda error: bool(error.bystander))
    errors = errors[:_MAX_ERRORS]
    # Only its time relates a bystander's error to the failure, so a change of what it names is not a cause.
    own_errors = [error for error in errors if not error.bystander]
    listed = changes_before(changes, _symptom(index, incident, own_errors, names))
    if trigger.kind is TriggerKind.SCHEDULED and not any(change.is_cause for change in listed):
        listed = _with_expired_rule(listed, changes, trigger) or tuple(_with_attribute_as_cause(listed, trigger))
    if trigger.kind in RESOURCE_TRIGGERS:
        listed = _with_running_job(index, listed, changes, trigger)
    # The trigger may already be a command.
    known = {id(event) for event in trigger.evidence}
    listed = tuple(change for change in listed if id(change.evidence[0]) not in known)
    if incident.planned or trigger.kind is TriggerKind.FAILOVER_TEST:
        listed = ()
    if any(change.is_cause and change.kind is not LoggedChangeKind.CONFIGURATION for change in listed):
        errors = [error for error in errors if error.gives_reason]
    incident = replace(incident, errors=tuple(errors), changes=listed)
    return replace(incident, prevention=tuple(with_known_cause(incident)))


def _symptom(
    index: EventIndex, incident: Incident, errors: Sequence[LastError], names: Collection[str]
) -> ObservedSymptom:
    trigger = incident.trigger
    texts = [trigger.detail if not trigger.user else "", *(error.text for error in errors)]
    symptom = ObservedSymptom(trigger.at + trigger.evidence[-1].line.resolution, (trigger.node,), errors=texts)
    if trigger.kind in RESOURCE_TRIGGERS:
        return _resource_symptom(index, trigger, replace(symptom, names=(trigger.subject, *names)))
    if trigger.kind in (TriggerKind.NETWORK, TriggerKind.PAUSE_OR_NETWORK, TriggerKind.NIC_DOWN):
        nodes = (trigger.node,) if trigger.node else index.nodes
        return ObservedSymptom(
            symptom.at, nodes, (trigger.subject,), period=_LINK_TIMEOUT, uses_network=not trigger.user
        )
    if trigger.kind is TriggerKind.SCHEDULED:
        idle = index.latest((LogKind.CLUSTER_IDLE,), "", trigger.at - 1)  # earlier changes have had their effect
        worked_at = max(trigger.at - 10, idle.at - 1 if idle else -inf)
        return replace(symptom, names=(trigger.subject, trigger.node), errors=(), worked_at=worked_at)
    if daemon := failed_daemon(incident):
        has_failed = trigger.kind is TriggerKind.DAEMON_DIED or bool(errors) or incident.has_failed_to_restart
        names = (daemon, *_LIBRARIES.get(daemon, ())) if trigger.kind is TriggerKind.PACKAGE or has_failed else ()
        worked_at = -inf if errors else trigger.at - UNNOTICED
        depends_on_files = bool(errors) or incident.has_failed_to_restart
        return replace(
            symptom, names=names, worked_at=worked_at, depends_on_files=depends_on_files, is_refuted_by_start=has_failed
        )
    return replace(symptom, names=(trigger.subject,), errors=(), worked_at=trigger.at - UNNOTICED)


def _resource_symptom(index: EventIndex, trigger: Trigger, symptom: ObservedSymptom) -> ObservedSymptom:
    if trigger.action == "start":
        results = index.find((LogKind.OPERATION_RESULT,), trigger.at - MAX_FILE_AGE, trigger.at)
        own = [event for event in results if (event.resource, event.target) == (trigger.subject, trigger.node)]
        starts = [event.at for event in own if event.ok and event.action == "start"]
        return replace(symptom, worked_at=max(starts, default=-inf))
    # A start before the beginning of the log may have succeeded after any earlier change.
    logged_since, _ = index.span(trigger.node) or (trigger.at, trigger.at)
    began = _failure_extent(index, trigger.evidence[-1]).since
    if trigger.kind is TriggerKind.STOP_FAILED:
        return replace(symptom, worked_at=began - 2 * _DECISION)  # the request for the stop precedes it
    killers = _KILL_COMMANDS if any(map(_SIGNAL.search, symptom.errors)) else ()
    return replace(
        symptom,
        names=(*symptom.names, *killers),
        worked_at=max(began - 1, logged_since),
        is_running=True,
        depends_on_files=False,
        uses_network=any(traits_of(f"ocf:{name}").is_address for name in symptom.names),
    )


def _with_running_job(
    index: EventIndex, listed: tuple[LoggedChange, ...], changes: Sequence[LoggedChange], trigger: Trigger
) -> tuple[LoggedChange, ...]:
    """Add the job that was running on the node when a resource failed or its unit was stopped, unless a user did it."""
    causes = [change for change in listed if change.is_cause]
    if any(change.kind is not LoggedChangeKind.UNIT for change in causes):
        return listed
    onset = causes[0].at if causes else trigger.evidence[0].at
    recent = changes[bisect_right(changes, onset - _LONGEST_JOB, key=TIME) : bisect_right(changes, onset, key=TIME)]
    for change in reversed(recent):
        if change.node != trigger.node or change.evidence[0].kind is not LogKind.UNIT_STARTING:
            continue
        ends = index.find((LogKind.UNIT_STARTED, LogKind.UNIT_FINISHED), change.at, onset, change.node)
        if not any(end.unit == change.subject for end in ends):
            job = replace(change, kind=LoggedChangeKind.JOB, is_cause=True)
            return tuple(sorted((job, *(other for other in listed if other is not change)), key=TIME))
    return listed


def _with_expired_rule(
    listed: Sequence[LoggedChange], changes: Sequence[LoggedChange], trigger: Trigger
) -> tuple[LoggedChange, ...]:
    """Return the list with the rule of the resource that had just expired as the cause, or () if there is none."""
    later: set[str] = set()
    for change in reversed(changes[: bisect_right(changes, trigger.at, key=TIME)]):
        constraints = {event.unit for event in change.evidence if event.kind is LogKind.CIB_CHANGED} - {""}
        is_replaced = not later.isdisjoint(constraints)
        later |= constraints
        if change.expires_at is None or is_replaced:
            continue
        if change.subject == trigger.subject and -1 <= trigger.at - change.expires_at <= _RECHECK:
            return (replace(change, is_cause=True), *(other for other in listed if other is not change))
    return ()


def _with_attribute_as_cause(changes: Sequence[LoggedChange], trigger: Trigger) -> Iterator[LoggedChange]:
    """Mark an attribute whose purpose is to move resources, if it changed on the node that a resource left."""
    for change in changes:
        is_attribute = change.kind is LoggedChangeKind.ATTRIBUTE and change.node == trigger.node
        is_attribute = is_attribute and change.subject.startswith(_PLACEMENT_ATTRIBUTES)
        yield replace(change, is_cause=is_attribute and trigger.at - change.at <= _DAMPENING)
