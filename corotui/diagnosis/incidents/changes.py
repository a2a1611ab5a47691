"""Collect what people, programs and packages changed on the nodes. Pure."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import groupby

from corotui.diagnosis.incidents.model import LoggedChange, LoggedChangeKind
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent
from corotui.logs.own_changes import STEP_DELAY, change_in_progress, is_own_stop
from corotui.past.episodes.signals import CLUSTER_UNITS
from corotui.past.index import CONTROLLERS, TIME, EventIndex
from corotui.patterns import regex

_SIMPLE_KINDS = {
    LogKind.SUDO_COMMAND: LoggedChangeKind.COMMAND,
    LogKind.OTHER_COMMAND: LoggedChangeKind.COMMAND,
    LogKind.LOGIN: LoggedChangeKind.LOGIN,
}
_UNIT_VERBS = {LogKind.UNIT_STARTING: "started", LogKind.UNIT_STARTED: "started", LogKind.UNIT_STOPPING: "stopped"}
_ON_DEMAND = regex(r"systemd-(?:time|host|locale|tmpfiles)|Time & Date|Hostname Service")
"""The services that any query can start, including corotui's."""
_DAEMON_STARTS = {LogKind.COROSYNC_STARTED: "corosync", LogKind.PACEMAKER_STARTED: "pacemaker"}
_ONE_DIFF = 0.1  # seconds between two lines of one update of the CIB
_SAME_CHANGE = 3.0  # seconds within which all nodes log a change, and a command takes effect
_INSTALLATION = 30.0  # seconds in which a package changes files
_BOOTING = 60.0  # seconds in which a boot starts units and rewrites files
_LONGEST_START = 90.0  # systemd's default timeout
_MAX_SETTINGS = 4


def find_changes(index: EventIndex) -> list[LoggedChange]:
    """Return the changes on all nodes, oldest first. What Pacemaker, a boot or corotui does on its way is left out."""
    found = [*_simple(index), *_packages(index), *_files(index), *_units(index), *_departures(index)]
    found += [*_configuration(index), *_attributes(index)]
    changes = []
    for change in sorted(found, key=TIME):
        is_operators = change.kind in (LoggedChangeKind.COMMAND, LoggedChangeKind.LOGIN)
        if is_operators or corotui_change(index, change.node, change.at) is None:
            changes.append(change)
        elif change.kind in (LoggedChangeKind.PACKAGE, LoggedChangeKind.CONFIGURATION, LoggedChangeKind.ATTRIBUTE):
            changes.append(replace(change, during_corotui=True))
    begins = [event for event in index.find((LogKind.COROTUI_CHANGE,)) if event.action == "begin"]
    own = [_change(LoggedChangeKind.COROTUI, event, "", node="") for event in begins]
    return _with_next_starts(index, _without_copies(index, sorted((*changes, *own), key=TIME)))


def _with_next_starts(index: EventIndex, changes: Sequence[LoggedChange]) -> list[LoggedChange]:
    """Give each change the starts that succeeded after it. Changes without a start between them share one mapping."""
    starts = [event for event in index.find((LogKind.OPERATION_RESULT,)) if event.ok and event.action == "start"]
    starts = sorted((*starts, *_daemon_starts(index)), key=TIME)
    next_starts: dict[tuple[str, str], float] = {}
    completed = []
    for change in reversed(changes):
        if starts and starts[-1].at > change.at:
            next_starts = dict(next_starts)
        while starts and starts[-1].at > change.at:
            start = starts.pop()
            next_starts[start.resource, start.target] = start.at
        completed.append(replace(change, next_starts=next_starts))
    return completed[::-1]


def _daemon_starts(index: EventIndex) -> Iterator[LogEvent]:
    """Yield the successful starts of the daemons, with the fields that the start of a resource has.

    A daemon logs its start before it reads its files, so only a sign of its work shows the success.
    """
    pending: dict[tuple[str, str], LogEvent] = {}
    for event in index.events:
        if event.kind in _DAEMON_STARTS:
            pending[_DAEMON_STARTS[event.kind], event.node] = event
        elif event.kind is LogKind.MEMBERSHIP or event.line.program in CONTROLLERS:
            daemon = "corosync" if event.kind is LogKind.MEMBERSHIP else "pacemaker"
            start = pending.pop((daemon, event.node), None)
            # `corosync -t` logs a start too, beside the running daemon.
            if start is not None and (daemon == "pacemaker" or start.line.pid == event.line.pid):
                yield replace(start, resource=daemon, target=start.node)


def corotui_change(index: EventIndex, node: str, at: float) -> LogEvent | None:
    """Return the line with which corotui began the change that was in progress on a node, if there is one."""
    latest = index.latest((LogKind.COROTUI_CHANGE, LogKind.BOOT), node, at)
    return change_in_progress(at, latest, index.find((LogKind.COROTUI_CHANGE,), at, at + 2, node))


def corotui_stop(index: EventIndex, stop: LogEvent) -> LogEvent | None:
    """Return the line with which corotui began a change, if a step of that change is the stop of a daemon."""
    change = corotui_change(index, stop.node, stop.at)
    steps = index.find((LogKind.COROTUI_STEP,), stop.at - STEP_DELAY, stop.at + 2, stop.node)
    return change if change is not None and is_own_stop(stop.at, change, steps) else None


def _change(
    kind: LoggedChangeKind, event: LogEvent, detail: str, *, node: str | None = None, subject: str = ""
) -> LoggedChange:
    return LoggedChange(
        kind, event.node if node is None else node, event.at, detail, subject, event.user, evidence=(event,)
    )


def _simple(index: EventIndex) -> Iterator[LoggedChange]:
    for event in index.find(_SIMPLE_KINDS):
        yield _change(_SIMPLE_KINDS[event.kind], event, event.detail)


def _packages(index: EventIndex) -> Iterator[LoggedChange]:
    for event in index.find((LogKind.PACKAGE_CHANGED,)):
        yield _change(LoggedChangeKind.PACKAGE, event, f"{event.action} {event.detail}".strip(), subject=event.unit)


def _files(index: EventIndex) -> Iterator[LoggedChange]:
    for event in index.find((LogKind.FILE_CHANGED,)):
        if ".wants/" in event.detail or index.has(LogKind.BOOT, event.at - 5, event.at + 5, event.node):
            continue
        if index.has(LogKind.PACKAGE_CHANGED, event.at - _INSTALLATION, event.at + 1, event.node):
            continue
        # A directory changes with its entries. On its own, the change is a deleted file, a new owner or a new mode.
        if event.detail.endswith("/"):
            near = index.find((LogKind.FILE_CHANGED,), event.at - 1, event.at + 1, event.node)
            if any(other is not event and other.detail.startswith(event.detail) for other in near):
                continue
        yield _change(LoggedChangeKind.FILE, event, "", subject=event.detail)


def _units(index: EventIndex) -> Iterator[LoggedChange]:
    starting: dict[tuple[str, str], float] = {}
    for event in index.find(_UNIT_VERBS):
        key = (event.node, event.unit)
        has_begun = event.kind is LogKind.UNIT_STARTED and event.at - starting.pop(key, 0.0) <= _LONGEST_START
        if event.kind is LogKind.UNIT_STARTING:
            starting[key] = event.at
        if not has_begun and not _is_routine(index, event) and not _is_by_pacemaker(index, event):
            yield _change(LoggedChangeKind.UNIT, event, _UNIT_VERBS[event.kind], subject=event.unit)


def _is_routine(index: EventIndex, event: LogEvent) -> bool:
    """True for a unit that a boot, a shutdown or a query starts or stops, and for the start of the cluster's units."""
    is_stop = event.kind is LogKind.UNIT_STOPPING
    if _ON_DEMAND.match(event.unit) or (event.unit in CLUSTER_UNITS and not is_stop):
        return True
    kinds = (LogKind.SHUTDOWN,) if is_stop else (LogKind.BOOT, LogKind.SHUTDOWN)
    return bool(index.find(kinds, event.at - _BOOTING, event.at + 5, event.node))


def _is_by_pacemaker(index: EventIndex, event: LogEvent) -> bool:
    action = "stop" if event.kind is LogKind.UNIT_STOPPING else "start"
    operations = index.find((LogKind.OPERATION_STARTED,), event.at - _SAME_CHANGE, event.at + event.line.resolution)
    return event.unit not in CLUSTER_UNITS and any(
        (operation.action, operation.target) == (action, event.node) for operation in operations
    )


def _departures(index: EventIndex) -> Iterator[LoggedChange]:
    for event in index.find((LogKind.MEMBERSHIP,)):
        left = index.names.left(event)
        if 2 * len(left) <= len(index.nodes):  # otherwise, the node that logged the line was the one that left
            yield from (_change(LoggedChangeKind.DEPARTURE, event, "", node=node) for node in left)


def _attributes(index: EventIndex) -> Iterator[LoggedChange]:
    """Yield the changes of node attributes. A node that joins learns all values, which is no change."""
    resources = {event.resource for event in index.find((LogKind.OPERATION_RESULT,))}
    for event in index.find((LogKind.NODE_ATTRIBUTE,)):
        # An agent keeps its state in attributes that are named after the resource. Only the score decides anything.
        prefix, _, name = event.unit.partition("-")
        if prefix != "master" and name in resources:
            continue
        if not index.find((LogKind.PACEMAKER_STARTED,), event.at - _BOOTING / 2, event.at, event.node):
            yield _change(LoggedChangeKind.ATTRIBUTE, event, event.detail, node=event.target, subject=event.unit)


def _configuration(index: EventIndex) -> Iterator[LoggedChange]:
    for node in index.nodes:
        diff: list[LogEvent] = []
        for event in index.find((LogKind.CIB_CHANGED, LogKind.CIB_UPDATED), node=node):
            if diff and event.at - diff[-1].at > _ONE_DIFF + event.line.resolution:
                yield from _update(index, diff, None)
                diff = []
            if event.kind is LogKind.CIB_CHANGED:
                diff.append(event)
            elif diff:
                yield from _update(index, diff, event)
                diff = []
        if diff:
            yield from _update(index, diff, None)


def _update(index: EventIndex, diff: Sequence[LogEvent], completion: LogEvent | None) -> Iterator[LoggedChange]:
    """Yield one change for each resource or node in an update. The controller's updates only copy or record."""
    if completion is not None and completion.client in CONTROLLERS:
        return
    origin = "" if completion is None else completion.origin
    owned = []
    owner = ""
    for event in diff:
        if event.action != "child":
            owner = event.resource or ("" if event.node_id is None else index.names.of_id(event.node_id))
        if event.detail:
            owned.append((owner, event))
    for subject, pairs in groupby(owned, key=lambda pair: pair[0]):
        events = [event for _, event in pairs]
        settings = [event.detail for event in events[:_MAX_SETTINGS]] + ["…"] * bool(events[_MAX_SETTINGS:])
        yield LoggedChange(
            LoggedChangeKind.CONFIGURATION,
            events[0].node if origin == "local" else origin,
            events[0].at,
            ", ".join(settings),
            subject,
            client="" if completion is None else completion.client,
            expires_at=next((event.seconds for event in events if event.seconds), None),
            evidence=(*events[:_MAX_SETTINGS], *filter(None, (completion,))),
        )


def _without_copies(index: EventIndex, changes: Sequence[LoggedChange]) -> list[LoggedChange]:
    """Keep one copy of each change that several nodes or several logs have recorded."""
    kept = []
    latest: dict[tuple[object, ...], float] = {}
    for change in changes:
        node = "" if change.kind is LoggedChangeKind.CONFIGURATION else change.node
        key = (change.kind, node, change.subject, change.detail, change.user)
        is_copy = key in latest and (change.at - latest[key] <= _SAME_CHANGE or _is_catching_up(index, change))
        if not is_copy:
            kept.append(change)
        latest[key] = change.at
    return kept


def _is_catching_up(index: EventIndex, change: LoggedChange) -> bool:
    """A node that rejoins logs the updates that it has missed, without a client."""
    if change.kind is not LoggedChangeKind.CONFIGURATION or change.client:
        return False
    return bool(index.joins(change.at - _BOOTING, change.at))
