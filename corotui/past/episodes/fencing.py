"""Determine who fenced whom, how and with which result. Resets by a watchdog count as fencing."""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from corotui.logs.fence_history import HISTORY_PROGRAM
from corotui.logs.files.assemble import UNNAMED_NODE
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent
from corotui.logs.parser import HUMAN
from corotui.past.coverage import LogTopic
from corotui.past.episodes.episode import Episode
from corotui.past.episodes.signals import DECISION_KINDS, Signal, fence_target
from corotui.past.index import CONTROLLERS, EventIndex, Reboot
from corotui.past.statements import Confidence, FenceMethod, FenceOutcome, Fencing
from corotui.past.tolerances import LONGEST_BOOT

_FENCERS = ("pacemaker-fenced", "stonith-ng", "stonithd", "unknown")  # a node that must fence itself relays the request
DLM_CLIENTS = ("stonith-api", "dlm_stonith", "dlm_controld")
WATCHDOG_METHODS = (FenceMethod.SBD_WATCHDOG, FenceMethod.PROXMOX_WATCHDOG)

BEGINNINGS = (
    LogKind.FENCE_DECIDED,
    LogKind.FENCE_SCHEDULED,
    LogKind.FENCE_REQUESTED,
    LogKind.DLM_FENCE_REQUESTED,
    LogKind.PVE_FENCE_DECIDED,
)
_CONFIRMATIONS = (
    LogKind.FENCE_CONFIRMED_MANUALLY,
    LogKind.FENCE_WATCHDOG_ASSUMED,
    LogKind.FENCED_WHILE_RUNNING,
    LogKind.PVE_FENCE_CONFIRMED,
    LogKind.SBD_MESSAGE_RECEIVED,
)
_RESULTS = (LogKind.FENCE_RESULT, LogKind.DLM_FENCE_RESULT)
WATCHDOG_SIGNS = {
    FenceMethod.PROXMOX_WATCHDOG: (LogKind.PVE_WATCHDOG_EXPIRED, LogKind.PVE_WATCHDOG_WARNING, LogKind.PVE_LOCK_LOST),
    FenceMethod.SBD_WATCHDOG: (
        LogKind.SBD_RESET,
        LogKind.SBD_NO_LIVENESS,
        LogKind.SBD_UNHEALTHY,
        LogKind.SBD_NO_QUORUM,
    ),
}
_START_KINDS = (LogKind.BOOT, LogKind.COROSYNC_STARTED, LogKind.PACEMAKER_STARTED, LogKind.NODE_JOINED)
_RESET_DELAY = 20.0  # seconds for which a node may log after a reset was reported, or its clock may be wrong
_GUEST_RECOVERY = 600.0  # seconds; a virtual machine can take minutes to shut down
_WATCHDOG_PERIOD = 90.0  # seconds; Proxmox VE resets a node 60 to 70 s after it loses its lock


def find_fencings(index: EventIndex, episode: Episode) -> tuple[Fencing, ...]:
    """Return the fencings of an episode, oldest first."""
    by_target: dict[str, list[LogEvent]] = defaultdict(list)
    for event in episode.of(Signal.FENCE):
        by_target[fence_target(event)].append(event)
    fencings = [_fencing(target, group) for target, events in by_target.items() for group in _operations(events)]
    fencings = [_with_guest_result(index, _with_delay(index, fencing)) for fencing in fencings]
    for reset in _watchdog_resets(index, episode):
        fencings = _with_reset(fencings, reset)
    fencings = [_with_effect(index, episode, _unless_abandoned(index, fencing)) for fencing in fencings]
    return tuple(sorted(fencings, key=lambda fencing: fencing.at))


def _with_delay(index: EventIndex, fencing: Fencing) -> Fencing:
    """Before 2.0.2, the line about a delay names only the device. The node that executes the fencing logs it."""
    for event in index.find((LogKind.FENCE_DELAYED,), fencing.evidence[0].at, fencing.at, fencing.executed_by):
        if not event.target and fencing.delay is None and event.device == fencing.device:
            return replace(fencing, delay=event.seconds, evidence=(*fencing.evidence, event))
    return fencing


def _with_guest_result(index: EventIndex, fencing: Fencing) -> Fencing:
    """The fencer takes no part in fencing a guest node. The guest is down once its resource stops or starts anew."""
    resource = _first(event.resource for event in fencing.evidence if event.kind in DECISION_KINDS)
    if not resource:
        return fencing
    fencing = replace(fencing, method=FenceMethod.GUEST, device=resource)
    for event in index.find((LogKind.OPERATION_RESULT,), fencing.at, fencing.at + _GUEST_RECOVERY):
        if event.resource == resource and event.ok and event.action in ("stop", "start"):
            return replace(fencing, outcome=FenceOutcome.SUCCEEDED, at=event.at, evidence=(*fencing.evidence, event))
    return fencing


def _unless_abandoned(index: EventIndex, fencing: Fencing) -> Fencing:
    """Mark a decision as abandoned if the DC's log continues without a request, and the target continued to run."""
    if any(event.kind not in DECISION_KINDS for event in fencing.evidence):
        return fencing
    decision = fencing.evidence[-1]
    until = decision.at + _WATCHDOG_PERIOD
    booted_by = fencing.at + LONGEST_BOOT
    idle = next(index.following(LogKind.CLUSTER_IDLE, decision.at + 1, decision.node), None)
    if idle is not None and idle.at < until:
        until = booted_by = idle.at  # nothing is pending any more, so a later boot has another reason
    silences = [
        index.coverage.silence(node, LogTopic.MANAGER, decision.at, until) for node in (decision.node, fencing.target)
    ]
    later = index.between(decision.at + 1, until, fencing.target)
    if None in silences or not later or index.reboots_between(fencing.at, booted_by, fencing.target):
        return fencing
    return replace(fencing, outcome=FenceOutcome.ABANDONED, silences=tuple(filter(None, silences)))


def _with_effect(index: EventIndex, episode: Episode, fencing: Fencing) -> Fencing:
    """Add what the target's log shows after a success. A device can succeed without resetting the node."""
    if fencing.outcome is not FenceOutcome.SUCCEEDED or fencing.method in (FenceMethod.MANUAL, FenceMethod.GUEST):
        return fencing
    began = min(event.at for event in fencing.evidence)
    boots = [reboot for reboot in episode.reboots if reboot.node == fencing.target and reboot.at >= began]
    if boots:
        return replace(fencing, booted_at=boots[0].at, evidence=(*fencing.evidence, boots[0].event))
    line = _last_sign_of_life(index, episode, fencing, began)
    if line is None:
        return fencing
    silence = index.coverage.silence(fencing.target, LogTopic.MANAGER, began, line.at)
    if silence is None:
        return fencing
    evidence = tuple(dict.fromkeys((*fencing.evidence, line)))
    return replace(fencing, ran_until=line.at, evidence=evidence, silences=(silence,))


def _last_sign_of_life(index: EventIndex, episode: Episode, fencing: Fencing, began: float) -> LogEvent | None:
    """Return a line that the target logged after its fencing, if nothing suggests that it had booted by then."""
    events = index.between(began, fencing.at + _WATCHDOG_PERIOD, fencing.target)
    if episode.rejoins or any(event.kind in _START_KINDS or event.joined for event in events):
        return None
    if fencing.method is FenceMethod.PROXMOX_WATCHDOG or index.reboots_between(
        began, began + LONGEST_BOOT, fencing.target
    ):
        return None
    late = [event for event in events if event.at > fencing.at + _RESET_DELAY]
    notices = [event for event in events if event.kind is LogKind.FENCED_WHILE_RUNNING and not episode.of(Signal.LOSS)]
    return next(reversed([*notices, *late]), None)


def _operations(events: Sequence[LogEvent]) -> Iterator[list[LogEvent]]:
    """Split the events about one target after each confirmed success. Retries of a failure stay together."""
    group: list[LogEvent] = []
    confirmed: LogEvent | None = None
    for event in events:
        is_later = confirmed is not None and event.at > confirmed.at + confirmed.line.resolution
        if is_later and event.kind in BEGINNINGS and event.kind is not LogKind.DLM_FENCE_REQUESTED:
            yield group
            group = []
            confirmed = None
        group.append(event)
        if confirmed is None and event.kind is LogKind.FENCE_RESULT and event.ok:
            confirmed = event
    yield group


def _first(values: Iterable[str]) -> str:
    return next((value for value in values if value not in ("", UNNAMED_NODE)), "")


def _fencing(target: str, events: Sequence[LogEvent]) -> Fencing:
    def of(*kinds: LogKind) -> list[LogEvent]:
        return [event for kind in kinds for event in events if event.kind is kind]

    by_device = of(LogKind.FENCE_DEVICE_RESULT)
    # "Couldn't find anyone to fence" also precedes the watchdog wait of diskless SBD, so only a result is a failure.
    # fence_kdump fails whenever the target has not crashed, and the next level then fences it.
    failures = [event for event in (*by_device, *of(*_RESULTS)) if event.ok is False and "kdump" not in event.device]
    failures += of(LogKind.FENCE_GAVE_UP)
    successes = [event for event in of(*_RESULTS) if event.ok] + of(*_CONFIRMATIONS)
    executed = [event for event in by_device if event.ok]
    # In a fencing topology, one device can succeed while the operation fails.
    if executed and not any(failure.at > executed[-1].at for failure in failures):
        successes.append(executed[-1])
    if successes:
        outcome = FenceOutcome.SUCCEEDED
        at = min(event.at for event in successes)
    elif failures:
        outcome = FenceOutcome.FAILED
        at = max(event.at for event in failures)
    else:
        outcome = FenceOutcome.UNKNOWN
        at = events[0].at

    requester = _requester(events)
    deciders = [event.node for event in of(*BEGINNINGS)]
    results = sorted(of(LogKind.FENCE_RESULT, LogKind.FENCED_WHILE_RUNNING), key=lambda event: event.ok is False)
    relevant = executed[-1:] if successes else by_device
    method = _method(events)
    return Fencing(
        target=target,
        method=method,
        outcome=outcome,
        at=at,
        confidence=Confidence.UNKNOWN if method in WATCHDOG_METHODS else Confidence.CERTAIN,
        action=_first(event.action for event in (*results, *events)),
        decided_by=_origin(events, requester) or _first([*deciders, *(event.origin for event in results)]),
        requested_by=requester,
        reason=_first(event.detail for event in of(LogKind.FENCE_DECIDED, LogKind.FENCE_SCHEDULED)),
        executed_by=_first(
            [
                *(event.node for event in (*relevant, *of(LogKind.SBD_MESSAGE_SENT))),
                *(event.actor for event in (*results, *of(LogKind.SBD_MESSAGE_RECEIVED, LogKind.FENCE_DELEGATED))),
            ]
        ),
        device=_first(event.device for event in (*relevant, *of(LogKind.FENCE_DELAYED, LogKind.SBD_MESSAGE_RECEIVED))),
        delay=next((event.seconds for event in of(LogKind.FENCE_DELAYED, LogKind.FENCE_WATCHDOG_WAIT)), None),
        failed_attempts=_count_attempts(failures),
        error=_first(event.detail for event in failures),
        evidence=tuple(dict.fromkeys((*events[:50], *(event for event in successes if event.at == at)))),
    )


def _origin(events: Sequence[LogEvent], client: str) -> str:
    """Return the node on which a program requested the fencing. The DC can have decided on it as well."""
    own = [event for event in events if client and event.client == client]
    requests = [event.node for event in own if event.kind is LogKind.FENCE_REQUESTED]
    return _first([*(event.origin for event in own), *requests])


def _requester(events: Sequence[LogEvent]) -> str:
    """Return the program that requested the fencing, or "" if the scheduler did."""
    kinds = {event.kind for event in events}
    first = events[0]
    # The scheduler reacts to the loss of the target, which can precede the result of the request.
    if first.kind is LogKind.FENCE_REQUESTED and first.client == "stonith_admin":
        return first.client
    if LogKind.FENCE_DECIDED in kinds:
        return ""
    client = _first(event.client for event in events if event.client not in (*CONTROLLERS, *_FENCERS))
    if client in DLM_CLIENTS or LogKind.DLM_FENCE_REQUESTED in kinds:
        return "dlm_controld"
    return client


def _method(events: Sequence[LogEvent]) -> FenceMethod:
    kinds = {event.kind for event in events}
    if LogKind.FENCE_CONFIRMED_MANUALLY in kinds or any(event.user == HUMAN for event in events):
        return FenceMethod.MANUAL
    if kinds & {LogKind.SBD_MESSAGE_SENT, LogKind.SBD_MESSAGE_RECEIVED}:
        return FenceMethod.SBD_DISK
    if kinds & {LogKind.PVE_FENCE_DECIDED, LogKind.PVE_FENCE_CONFIRMED}:
        return FenceMethod.PROXMOX_WATCHDOG
    if kinds & {LogKind.FENCE_WATCHDOG_WAIT, LogKind.FENCE_WATCHDOG_ASSUMED}:
        return FenceMethod.SBD_WATCHDOG
    return FenceMethod.DEVICE


def _count_attempts(failures: Sequence[LogEvent]) -> int:
    """Count the failed operations. Two daemons on every node log each of them."""
    results = [event for event in failures if event.kind is LogKind.FENCE_RESULT] or failures
    counts = Counter((event.node, event.line.program, event.kind) for event in results)
    logged = [count for (_, program, _), count in counts.items() if program != HISTORY_PROGRAM]
    return max(logged or counts.values(), default=0)


def _watchdog_resets(index: EventIndex, episode: Episode) -> Iterator[Fencing]:
    """Yield the resets that the nodes' own logs show."""
    logged = [
        event for event in episode.of(Signal.CRASH) if event.kind in (LogKind.SBD_RESET, LogKind.PVE_WATCHDOG_EXPIRED)
    ]
    for event in logged:
        method = FenceMethod.SBD_WATCHDOG if event.kind is LogKind.SBD_RESET else FenceMethod.PROXMOX_WATCHDOG
        yield Fencing(event.node, method, FenceOutcome.SUCCEEDED, event.at, evidence=(event,))
    for reboot in episode.reboots:
        if not reboot.orderly and not any(event.node == reboot.node for event in logged):
            yield from _inferred_reset(index, reboot)


def _inferred_reset(index: EventIndex, reboot: Reboot) -> Iterator[Fencing]:
    """A reset often destroys the last log lines, but the watchdog's earlier warnings can survive."""
    if reboot.last_line is None:
        return
    for method, kinds in WATCHDOG_SIGNS.items():
        signs = index.find(kinds, reboot.last_line - _WATCHDOG_PERIOD, reboot.last_line, reboot.node)
        if signs and not index.find((LogKind.QUORUM_GAINED,), signs[-1].at, reboot.last_line, reboot.node):
            at = reboot.last_line
            yield Fencing(reboot.node, method, FenceOutcome.SUCCEEDED, at, Confidence.LIKELY, evidence=tuple(signs))
            return
    # If the warnings were lost too, a loss of quorum in a cluster that has a watchdog is the remaining evidence.
    loss = index.latest((LogKind.QUORUM_LOST, LogKind.QUORUM_GAINED), reboot.node, reboot.last_line)
    if loss is None or loss.kind is LogKind.QUORUM_GAINED or reboot.last_line - loss.at > _WATCHDOG_PERIOD:
        return
    for method, kinds in WATCHDOG_SIGNS.items():
        if index.find(kinds):
            yield Fencing(
                reboot.node, method, FenceOutcome.SUCCEEDED, reboot.last_line, Confidence.LIKELY, evidence=(loss,)
            )
            return


def _with_reset(fencings: Sequence[Fencing], reset: Fencing) -> list[Fencing]:
    """Add a watchdog reset, or combine it with the fencing that it belongs to."""
    for position, fencing in enumerate(fencings):
        if fencing.target != reset.target:
            continue
        is_done = fencing.outcome is FenceOutcome.SUCCEEDED
        is_waiting = fencing.method is FenceMethod.DEVICE and fencing.outcome is FenceOutcome.UNKNOWN
        if fencing.method is reset.method and fencing.confidence is not Confidence.UNKNOWN:
            if abs(reset.at - fencing.at) < _WATCHDOG_PERIOD / 3:
                return list(fencings)  # logged twice
        elif fencing.method is reset.method or is_waiting:
            combined = replace(
                fencing,
                method=reset.method,
                outcome=reset.outcome,
                at=reset.at,
                confidence=reset.confidence,
                evidence=(*reset.evidence, *fencing.evidence),
            )
            return [*fencings[:position], combined, *fencings[position + 1 :]]
        elif is_done and (reset.confidence is Confidence.LIKELY or _is_poison_pill(fencing, reset)):
            return list(fencings)
    return [*fencings, reset]


def _is_poison_pill(fencing: Fencing, reset: Fencing) -> bool:
    """True if SBD reset the node because it had read the fencing message."""
    messages = [event for event in fencing.evidence if event.line.program == "sbd"]
    return any(event.at <= reset.at + 1 for event in messages)
