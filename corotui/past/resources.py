"""What the logs reveal about resources: their types, and which lines report a new failure."""

import re
from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from enum import Enum, auto
from math import inf

from corotui.cluster.extent import Extent, lasting
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent
from corotui.logs.parser import duration_seconds
from corotui.patterns import regex

PROMOTED_ROLES = ("Promoted", "Master")
REPORTED_FAILURE = "asyncmon"
"""The operation that Pacemaker records for `crm_resource --fail`."""
FAILURE_KINDS = (
    *(LogKind.OPERATION_RESULT, LogKind.OPERATION_FAILED),
    *(LogKind.PACEMAKER_STOPPING, LogKind.PACEMAKER_STARTED, LogKind.BOOT),
)
"""The kinds of the events from which `new_failures` finds all failures."""
_PROMOTABLE_ROLES = (*PROMOTED_ROLES, "Unpromoted", "Slave")
_ACTIONS = frozenset({"start", "stop", "monitor", "promote", "demote", "migrate_to", "migrate_from", REPORTED_FAILURE})
_FENCE_DEVICE_NAME = regex(r"(?i)fenc|stonith|kdump|(?<![a-z])(?:sbd|ipmi|ipmilan|ilo|i?drac)(?![a-z])")
_BUNDLE_PART = regex(r"-(?:(?:bundle|podman|docker|rkt)-\d+|ip-[\d.]+)$")
_RESOURCE_REASON = regex(r"failed there|resource failure")
_SCHEDULER_KINDS = (
    *(LogKind.RESOURCE_ACTION, LogKind.START_PLANNED),
    *(LogKind.OPERATION_FAILED, LogKind.PVE_SERVICE_RECOVERED),
)
_STATED_TIMEOUT = regex(r"(?:Timed Out after |complete within |timeout=)((?:\d{1,9}(?:\.\d{1,3})?(?:ms|[dhms])){1,5})")
_WORD = regex(r"[\w./-]*\w")
_NUMBER = regex(r"[a-f]{0,8}[0-9][0-9a-f]*")
_DEFAULT_TIMEOUT = 20.0  # Pacemaker's default for every operation
_PROMPTLY = 10.0  # seconds in which the scheduler reacts to a result
_LONGEST_TIMEOUT = 300.0  # the scheduler dates an operation that timed out by its start


class ResourceType(Enum):
    """How a resource provides its service."""

    PRIMITIVE = auto()
    CLONE = auto()
    PROMOTABLE = auto()
    UNKNOWN = auto()
    """Only the scheduler's messages tell a primitive from a clone."""
    NO_SERVICE = auto()
    """A fence device, the connection to a remote node, or a part of a bundle."""


def resource_types(events: Sequence[LogEvent]) -> dict[str, ResourceType]:
    """Return the type of every resource that the events mention."""
    promotable = set()
    clones = set()
    scheduled = set()
    infrastructure = set()
    for event in events:
        infrastructure.add(event.target)
        if event.kind in (LogKind.FENCE_DEVICE_RESULT, LogKind.FENCE_DELAYED, LogKind.FENCE_DEVICE_ADDED):
            infrastructure.add(event.device)
        if event.action in ("promote", "demote") or event.role in _PROMOTABLE_ROLES or reports_promoted(event):
            promotable.add(event.resource)
        if event.instance is not None:
            clones.add(event.resource)
        if event.kind in _SCHEDULER_KINDS:
            scheduled.add(event.resource)
    types = {}
    for name in {event.resource for event in events} - {""}:
        if name in infrastructure or _FENCE_DEVICE_NAME.search(name) or _BUNDLE_PART.search(name):
            types[name] = ResourceType.NO_SERVICE
        elif name in promotable:
            types[name] = ResourceType.PROMOTABLE
        elif name in clones:
            types[name] = ResourceType.CLONE
        elif name in scheduled:
            types[name] = ResourceType.PRIMITIVE
        else:
            types[name] = ResourceType.UNKNOWN
    return types


def reports_promoted(event: LogEvent) -> bool:
    """True if a result, good or bad, or a message of the scheduler says that an instance is promoted."""
    return event.role in PROMOTED_ROLES or event.kind is LogKind.RESOURCE_UNMANAGED


def reports_not_running(result: LogEvent) -> bool:
    """True if an operation has found the resource stopped, as opposed to any other error."""
    return result.detail.lower().startswith("not running")


def is_timeout(failure: LogEvent) -> bool:
    """True for an operation that did not finish in time. It does not show that the resource was down."""
    return re.search(r"(?i)time.?out|timed out|did not complete", failure.detail) is not None


def stated_timeout(failure: LogEvent) -> float | None:
    """Return the seconds after which an operation timed out, if the line of its result has them."""
    match = _STATED_TIMEOUT.search(failure.line.text)
    return duration_seconds(match[1]) if match else None


def waited_seconds(failure: LogEvent) -> float:
    """Return for how long an operation had been waiting when it failed. It is 0 unless the operation timed out."""
    if not is_timeout(failure):
        return 0.0
    return stated_timeout(failure) or _DEFAULT_TIMEOUT


def error_shape(text: str, node: str = "") -> str:
    """Return a message without its numbers and the name of its node, which differ between repetitions."""
    return _NUMBER.sub("", " ".join(word for word in _WORD.findall(text) if word != node))


def is_same_failure(first: LogEvent, second: LogEvent) -> bool:
    """True if an operation of a resource failed twice in the same way and at about the same time, on any nodes."""
    if (first.resource, first.action) != (second.resource, second.action):
        return False
    distance = abs(second.at - first.at)
    if is_timeout(first) and is_timeout(second):
        # The trouble was there when the operation began to wait, and not only at its deadline.
        return distance <= waited_seconds(second) + _PROMPTLY
    return first.detail == second.detail and first.target != second.target and distance <= _PROMPTLY


def new_failures(events: Sequence[LogEvent], types: Mapping[str, ResourceType]) -> list[LogEvent]:
    """Return the events that first report a failure of a resource, oldest first."""
    failures = []
    running: dict[str, set[str]] = defaultdict(set)  # the resources on each node
    stopped: set[tuple[str, str]] = set()  # each resource and node whose last result is a stop or an empty probe
    reported: dict[tuple[str, str, str], float] = {}
    stopping: set[str] = set()  # the nodes whose Pacemaker has begun an orderly stop, and has not probed since
    for position, event in enumerate(events):
        if event.kind is LogKind.PACEMAKER_STOPPING:
            stopping.add(event.node)
        elif event.kind is LogKind.OPERATION_RESULT and event.action == "probe":
            stopping.discard(event.target)
        elif event.kind is LogKind.PACEMAKER_STARTED and event.node not in stopping:
            running[event.node].clear()  # Pacemaker's own log shows no boot
        instance = event.resource, event.target
        is_inactive = event.kind is LogKind.OPERATION_RESULT and reports_not_running(event)
        if is_inactive and event.action == "monitor" and instance in stopped:
            continue  # expected of a monitor for the role Stopped; otherwise the scheduler reports a failure
        if (is_inactive and event.action == "probe") or (event.ok and event.action == "stop"):
            stopped.add(instance)
        elif event.ok or event.action in ("start", "migrate_from"):
            stopped.discard(instance)
        operation = (event.resource, event.target, "monitor" if event.action == "probe" else event.action)
        if event.kind is LogKind.OPERATION_RESULT and not event.ok:
            # In maintenance mode, only a probe finds a crash. Otherwise probes report what was never started.
            # Fence devices and connections end with Pacemaker, without a stop.
            was_running = (
                event.resource in running[event.target] and types[event.resource] is not ResourceType.NO_SERVICE
            )
            if event.action in _ACTIONS or (event.action == "probe" and was_running):
                failures.append(event)
            reported[operation] = event.at
        elif event.kind is LogKind.OPERATION_FAILED:
            is_known = event.at - reported.get(operation, -inf) <= _repeat_period(event)
            if not is_known and _is_recent(event, events[position + 1 : position + 40]):
                failures.append(event)
                reported[operation] = event.at
        _track_running(running, event)
    return failures


def _track_running(running: dict[str, set[str]], event: LogEvent) -> None:
    if event.kind is LogKind.BOOT:
        running[event.node].clear()
    elif event.kind in (LogKind.FENCE_RESULT, LogKind.FENCE_DEVICE_RESULT):
        running[event.target].clear()
    elif event.kind in (LogKind.OPERATION_STARTED, LogKind.OPERATION_RESULT) and event.action != "notify":
        if event.ok and event.action not in ("stop", "migrate_to"):
            running[event.target].add(event.resource)
        elif event.ok is False or event.action == "stop":
            running[event.target].discard(event.resource)


def _repeat_period(record: LogEvent) -> float:
    """Return for how many seconds after a failure a message of the scheduler is still about that failure."""
    return _LONGEST_TIMEOUT if record.seconds is None else max(record.seconds, 0.0) + _PROMPTLY


def _is_recent(record: LogEvent, following: Sequence[LogEvent]) -> bool:
    """The scheduler repeats old failures in every transition. It dates them, and reacts only to a new one."""
    limit = _LONGEST_TIMEOUT if is_timeout(record) else _PROMPTLY
    if record.seconds is not None and -2 <= record.seconds <= limit:
        return True
    if record.seconds is not None and abs(record.seconds - round(record.seconds / 900) * 900) > limit:
        return False  # no difference between time zones explains this age
    for event in following:
        if event.at - record.at > 1 or (event.node, event.target) != (record.node, record.target):
            continue
        if event.kind is LogKind.RESOURCE_ACTION and (event.action, event.resource) == ("recover", record.resource):
            return True
        if event.kind is LogKind.FENCE_DECIDED and failed_resource(event.detail) == record.resource:
            return True
    return False


def failed_resource(reason: str) -> str:
    """Return the resource in the scheduler's reason for a fencing, such as "db:0 failed there", or ""."""
    match = re.fullmatch(r"(\S+?)(?::\d+)? failed there", reason)
    return match[1] if match else ""


def is_resource_reason(reason: str) -> bool:
    """True if the scheduler's reason for a fencing is the failure of a resource."""
    return _RESOURCE_REASON.search(reason) is not None


def may_explain_fencing(failed: Collection[str], decision: LogEvent) -> bool:
    """False if the scheduler gave a reason for a fencing that has nothing to do with the failed resources."""
    reason = decision.detail
    if not reason or is_resource_reason(reason):
        return True
    # A remote node has the name of its connection, and a guest node depends on `decision.resource`.
    named = {decision.target, decision.resource, *(word.partition(":")[0] for word in reason.split())}
    return not named.isdisjoint(failed)


REMOVAL_KINDS = (LogKind.RESOURCE_REMOVED, LogKind.CIB_CHANGED, LogKind.OPERATION_RESULT)
_ONE_UPDATE = 5.0  # seconds in which all nodes log an update of the CIB
_ON_ONE_NODE = 1.0  # seconds between the lines of one update in the same log


def removals(events: Sequence[LogEvent]) -> dict[str, list[tuple[Extent, LogEvent]]]:
    """Return the periods of each resource, with their first lines. A period ends when it is added or started.

    On a busy cluster, Pacemaker stops a deleted resource several transitions later.
    """
    found: dict[str, list[tuple[Extent, LogEvent]]] = defaultdict(list)
    added: dict[tuple[str, str], float] = {}
    for event in events:
        periods = found[event.resource]
        is_deleted = bool(periods) and periods[-1][0].until == inf
        is_addition = event.kind is LogKind.CIB_CHANGED and event.detail.startswith("added primitive ")
        if is_addition:
            added[event.node, event.resource] = event.at
        is_regrouped = event.at - added.get((event.node, event.resource), -inf) <= _ON_ONE_NODE
        if is_deleted and (is_addition or (event.ok and event.action == "start")):
            extent, line = periods.pop()
            # A resource that joins a group is removed and added in one update, in either order.
            if event.at - line.at > _ONE_UPDATE:
                periods.append((replace(extent, until=event.at), line))
        elif not is_deleted and _is_removal(event) and not is_regrouped:
            periods.append((lasting(event.at), event))
    return found


def _is_removal(event: LogEvent) -> bool:
    return event.kind is LogKind.RESOURCE_REMOVED or event.detail == f"removed primitive {event.resource}"
