"""Find the trigger of an episode, as opposed to its consequences.

The first signal selects the branch. After a failed stop or a fencing request, lost links and tokens are consequences.
If a node was lost first, its own log tells whether it was stopped, crashed, paused, cut off or silent.
"""

from collections.abc import Callable, Sequence
from dataclasses import replace

from corotui.diagnosis.incidents import commands
from corotui.diagnosis.incidents.changes import corotui_change
from corotui.diagnosis.incidents.inferred_trigger import infer_trigger, lost_controller
from corotui.diagnosis.incidents.loss import AFTERMATH, Loss
from corotui.diagnosis.incidents.model import Trigger, TriggerKind
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent
from corotui.past.coverage import LogTopic
from corotui.past.episodes.daemons import is_killed, is_unresponsive
from corotui.past.episodes.fencing import WATCHDOG_METHODS
from corotui.past.episodes.signals import SELF_RESET_KINDS, Signal, is_startup_fencing
from corotui.past.resources import failed_resource, is_resource_reason
from corotui.past.statements import Confidence, FenceMethod, FenceOutcome
from corotui.past.tolerances import LOOKBACK, SAME_CHANGE
from corotui.patterns import regex

_CLUSTER_PROCESS = regex(r"corosync|pacemaker|crmd|cib$|lrmd|pengine|stonith|sbd|dlm_controld|pmxcfs|pve-ha")
_VIRTUAL_INTERFACE = regex(r"veth|tap|fw(?:br|ln|pr)|vnet|docker|virbr|cali|ata\d")
_OUTCOMES = (FenceOutcome.SUCCEEDED, FenceOutcome.FAILED, FenceOutcome.UNKNOWN, FenceOutcome.ABANDONED)
_REQUEST_REASON = regex(r"was requested")


def find_trigger(loss: Loss) -> Trigger:
    """Return the best supported trigger."""
    return _deliberate_fencing(loss) or _resource_failure(loss) or _node_failure(loss)


def _deliberate_fencing(loss: Loss) -> Trigger | None:
    """Return the trigger if a fencing began the episode for a reason other than a failure."""
    events = loss.episode.of(Signal.FENCE)
    if not events or not loss.is_first(events[0], Signal.LOSS, Signal.CRASH):
        return None
    first = events[0]
    fencing = next(fencing for fencing in loss.fencings if fencing.target == (first.target or first.node))
    if is_startup_fencing(loss.index, first):
        return Trigger(TriggerKind.NEVER_JOINED, fencing.target, first.at, Confidence.CERTAIN, evidence=(first,))
    command = commands.fence_command(loss.index, first.at)
    is_by_hand = fencing.method is FenceMethod.MANUAL or (
        first.kind in (LogKind.SBD_MESSAGE_SENT, LogKind.SBD_MESSAGE_RECEIVED) and command is not None
    )
    is_requested = fencing.requested_by not in ("", "dlm_controld") or _REQUEST_REASON.search(fencing.reason)
    if not (is_by_hand or is_requested or first.kind is LogKind.SBD_MESSAGE_SENT):
        return None
    # The fence agent sends the same message as `sbd message`, and Pacemaker's log may be missing.
    confidence = Confidence.CERTAIN if is_by_hand or is_requested else Confidence.LIKELY
    if command is None and fencing.method is FenceMethod.MANUAL:
        command = corotui_change(loss.index, first.node, first.at)
    return Trigger(
        TriggerKind.FENCE_REQUEST,
        fencing.target,
        command.at if command else first.at,
        confidence,
        subject=fencing.requested_by,
        action="confirm" if fencing.method is FenceMethod.MANUAL else fencing.action,
        detail=command.detail if command else "",
        user=command.user if command else "",
        evidence=(command, first) if command else (first,),
    )


def _resource_failure(loss: Loss) -> Trigger | None:
    """Return the trigger if a resource failed before any node did."""
    signals = loss.episode.of(Signal.RESOURCE)
    blamed = [fencing for fencing in loss.fencings if is_resource_reason(fencing.reason)]
    # If a stop fails on all nodes, the DC decides to fence them all, and may lose quorum after the first.
    blamed.sort(key=lambda fencing: _OUTCOMES.index(fencing.outcome))
    decisions = sorted((fencing.evidence[0] for fencing in blamed), key=loss.index.order)
    if decisions and loss.is_first(decisions[0], Signal.LOSS, Signal.CRASH):
        node = blamed[0].target
    elif signals and _is_before_node_failure(loss, signals[0]):
        node = signals[0].target
    else:
        return None
    failures = [event for event in signals if loss.index.is_new_failure(event) and event.target == node]
    if not failures:  # the node's own log is missing, so use the scheduler's
        recorded = loss.index.find((LogKind.OPERATION_FAILED,), loss.episode.first - 2, loss.episode.last)
        resources = {event.resource for event in signals}
        failures = [event for event in recorded if event.target == node and (blamed or event.resource in resources)]
    if not failures:
        first = loss.episode.signals[0][1]
        resource = first.resource or failed_resource(blamed[0].reason if blamed else "")
        return Trigger(TriggerKind.RESOURCE_FAILED, node, first.at, Confidence.CERTAIN, resource, evidence=(first,))
    named = {failed_resource(fencing.reason) for fencing in blamed if fencing.target == node}
    failures = [event for event in failures if event.resource in named] or failures
    stops = [event for event in failures if event.action == "stop"]
    failure = (stops or failures)[0]
    earlier = [event for event in failures if event.resource == failure.resource and event.at < failure.at]
    return Trigger(
        TriggerKind.STOP_FAILED if stops else TriggerKind.RESOURCE_FAILED,
        node,
        failure.at,
        Confidence.CERTAIN,
        subject=failure.resource,
        action=failure.action,
        detail=failure.detail,
        evidence=(*earlier[:1], failure),
    )


def _is_before_node_failure(loss: Loss, failure: LogEvent) -> bool:
    """True if a resource's failure began the episode, and no node failed or was fenced for being lost."""
    if loss.episode.begins_with_stop:
        return loss.is_first(failure, Signal.LOSS, Signal.CRASH, Signal.FENCE)
    if loss.episode.signals[0][0] is not Signal.RESOURCE:
        return False
    fencing = loss.episode.of(Signal.FENCE)
    if fencing and loss.is_first(fencing[0], Signal.LOSS, Signal.CRASH):
        return not loss.is_for_lost_node(fencing[0])
    return not loss.episode.of(Signal.LOSS, Signal.CRASH)


def _node_failure(loss: Loss) -> Trigger:
    suspects = _suspects(loss)
    departures: tuple[Callable[[Loss, str], Trigger | None], ...] = (_kernel_failure, _stop_or_crash, _forced_reboot)
    checks = (*departures, _sbd_disk, Loss.pause, _interface, _failed_receive)
    controller = lost_controller(loss)
    if controller:
        checks = departures  # the others explain only the loss of a member
    others = sorted(loss.episode.nodes - set(suspects))
    fenced = _fenced_by_peers(loss)
    for check in checks:
        # A node's departure can cost the others their quorum, but is no reason for Pacemaker to fence them.
        nodes = fenced if fenced and check in departures else suspects
        found = [trigger for node in nodes if (trigger := check(loss, node))]
        if not found and not fenced and check is _stop_or_crash:
            found = [trigger for node in others if (trigger := check(loss, node))]
        if not found and check is _interface:
            found = [trigger for node in _cut_off_witnesses(loss, suspects) if (trigger := check(loss, node))]
        if found:
            return min(found, key=lambda trigger: trigger.at)
    return controller or _votes(loss) or infer_trigger(loss, suspects[0] if suspects else "")


def _fenced_by_peers(loss: Loss) -> list[str]:
    """Return the nodes that a fence device has reset."""
    methods = (FenceMethod.DEVICE, FenceMethod.SBD_DISK)
    return [item.target for item in loss.fencings if item.method in methods and item.outcome is FenceOutcome.SUCCEEDED]


def _suspects(loss: Loss) -> list[str]:
    """Return the nodes on which to look for the cause, the most likely first."""
    fenced = [fencing.target for fencing in loss.fencings if fencing.outcome is FenceOutcome.SUCCEEDED]
    lost = sorted(loss.lost_nodes, key=lambda node: node not in fenced)
    if lost:
        return lost
    own = [event.node for event in loss.episode.of(Signal.STOP, Signal.CRASH)]
    rebooted = [reboot.node for reboot in loss.episode.reboots]
    targets = [fencing.target for fencing in loss.fencings]
    inquorate = [event.node for event in loss.episode.of(Signal.LOSS) if event.kind is LogKind.QUORUM_LOST]
    return list(dict.fromkeys([*own, *fenced, *targets, *rebooted, *inquorate])) or _token_suspects(loss)


def _cut_off_witnesses(loss: Loss, suspects: Sequence[str]) -> list[str]:
    """Return the nodes that lost quorum with the suspects. Of two nodes, each accuses the other, whichever failed."""
    inquorate = [event.node for event in loss.episode.of(Signal.LOSS) if event.kind is LogKind.QUORUM_LOST]
    if any(loss.silence(node) and not loss.signs_of_life(node) for node in suspects):
        return []  # a node that goes down takes the carrier of a direct cable with it
    return [node for node in dict.fromkeys(inquorate) if node not in suspects]


def _token_suspects(loss: Loss) -> list[str]:
    """Return the node that explains a token loss from which all members recovered."""
    paused = [node for node in loss.index.nodes if loss.pause(node)]
    return paused or ([loss.token_suspect] if loss.token_suspect else [])


def _kernel_failure(loss: Loss, node: str) -> Trigger | None:
    for event in loss.find(node, LogKind.KERNEL_PANIC, LogKind.OUT_OF_MEMORY):
        if event.kind is LogKind.KERNEL_PANIC:
            if not loss.find(node, LogKind.SBD_RESET):  # SBD can panic the kernel to get a dump
                return _trigger(TriggerKind.KERNEL_PANIC, event, Confidence.CERTAIN)
        elif _CLUSTER_PROCESS.match(event.unit):
            return _trigger(TriggerKind.OUT_OF_MEMORY, event, Confidence.CERTAIN)
    return None


def _stop_or_crash(loss: Loss, node: str) -> Trigger | None:
    events = [
        event
        for event in loss.episode.of(Signal.STOP, Signal.CRASH)
        if event.node == node and event.kind not in SELF_RESET_KINDS
    ]
    if not events or not loss.is_first(events[0], Signal.LOSS, Signal.FENCE):
        return _orderly_departure(loss, node, events) or _announced_departure(loss, node)
    if events[0] in loss.episode.of(Signal.STOP):
        return commands.orderly_stop(loss.index, loss.episode, events[0])
    # Other daemons can notice a crash before systemd logs it.
    simultaneous = [event for event in events if event.at <= events[0].at + 3 and event.detail]
    simultaneous.sort(key=lambda event: (event.unit not in ("corosync.service", ""), not is_killed(event)))
    event = (simultaneous or events)[0]
    if is_unresponsive(events[0]) and event.unit == events[0].unit:
        event = events[0]  # the signal that follows is pacemakerd's own
    command = commands.kill_command(loss.index, event)
    faults = [fault for fault in loss.find(node, LogKind.SEGFAULT) if _CLUSTER_PROCESS.match(fault.unit)]
    return Trigger(
        TriggerKind.DAEMON_DIED,
        node,
        events[0].at,
        # A client also loses its connection to a corosync that keeps running.
        Confidence.LIKELY if event.kind is LogKind.COROSYNC_CONNECTION_LOST else Confidence.CERTAIN,
        subject=event.unit.removesuffix(".service") or "corosync",
        action="killed" if event.kind is LogKind.COROSYNC_KILLED else "",
        detail=event.detail,
        user=command.user if command else "",
        evidence=tuple(filter(None, (command, *faults, event))),
    )


def _orderly_departure(loss: Loss, node: str, own_events: Sequence[LogEvent]) -> Trigger | None:
    """Return the trigger if the other nodes received the node's leave message."""
    losses = loss.episode.of(Signal.LOSS)
    if (
        not losses
        or not losses[0].left
        or node not in loss.left(losses[:1])
        or loss.episode.signals[0][1] is not losses[0]
    ):
        return None
    # After a leave message, the links go down only when the membership has already changed.
    symptoms = [event for event in loss.first_symptoms() if event.at + event.line.resolution < losses[0].at]
    if symptoms or loss.find("", LogKind.LEAVE_MISSING) or loss.signs_of_life(node):
        return None
    if own_events and own_events[0].at - losses[0].at < 2:  # the order of the lines is not exact
        return commands.orderly_stop(loss.index, loss.episode, own_events[0])
    first = losses[0]
    # A failure would have been preceded by a lost token, and followed by a line about the missing leave message.
    silence = loss.index.coverage.silence(first.node, LogTopic.COROSYNC, first.at - LOOKBACK, first.at + 1)
    notices = loss.index.find((LogKind.NODE_SHUT_DOWN,), first.at - 5, first.at + 1)
    notices = [notice for notice in notices if notice.node_id in first.left][:1]
    if not notices and (silence is None or loss.fencings):
        return None
    is_restart = any(event.at - first.at <= AFTERMATH for event in loss.episode.rejoins)
    return Trigger(
        TriggerKind.ADMINISTRATOR,
        node,
        first.at,
        Confidence.LIKELY,
        "corosync",
        "restart" if is_restart else "stop",
        evidence=(*notices, first),
        silences=(silence,) if silence else (),
    )


def _announced_departure(loss: Loss, node: str) -> Trigger | None:
    """Return the trigger if Pacemaker on another node knew that the node was stopping, and nothing then failed."""
    if node not in loss.left(loss.episode.of(Signal.LOSS)) or loss.fencings:
        return None
    notices = [event for event in loss.find("", LogKind.PEER_STOPPING, before=AFTERMATH) if event.target == node]
    notices = [event for event in notices if node not in loss.index.joins(event.at, loss.noticed)]
    if not notices or loss.find("", LogKind.TOKEN_LOST, LogKind.LEAVE_MISSING):
        return None
    first = notices[0]
    action = "restart" if any(event.at - loss.noticed <= AFTERMATH for event in loss.episode.rejoins) else "stop"
    return Trigger(TriggerKind.ADMINISTRATOR, node, first.at, Confidence.LIKELY, "pacemaker", action, evidence=(first,))


def _failed_receive(loss: Loss, node: str) -> Trigger | None:
    events = loss.find(node, LogKind.RECEIVE_FAILED)
    return _trigger(TriggerKind.RECEIVE_FAILED, events[0], Confidence.CERTAIN) if events else None


def _forced_reboot(loss: Loss, node: str) -> Trigger | None:
    """`reboot -f` logs no shutdown. Only sudo's line shows it."""
    reboot = loss.reboot(node)
    if reboot is None or reboot.last_line is None or loss.signs_of_life(node):
        return None
    command = commands.reboot_command(loss.index, node, reboot.last_line)
    if command is None:
        return None
    trigger = _trigger(TriggerKind.ADMINISTRATOR, command, Confidence.LIKELY)
    return replace(trigger, action="reboot", user=command.user)


def _sbd_disk(loss: Loss, node: str) -> Trigger | None:
    lost = loss.find(node, LogKind.SBD_DISK_LOST, before=120)
    is_reset = any(fencing.target == node and fencing.method in WATCHDOG_METHODS for fencing in loss.fencings)
    if not lost or not is_reset or loss.signs_of_life(node):
        return None
    named = [event for event in lost if event.device]
    return _trigger(TriggerKind.SBD_DISK_LOST, (named or lost)[0], Confidence.CERTAIN)


def _interface(loss: Loss, node: str) -> Trigger | None:
    """The logs do not show which interface corosync uses, so this is never certain."""
    if not loss.episode.of(Signal.LOSS):
        return None
    events = loss.find(node, LogKind.NIC_HANG, LogKind.NIC_DOWN, LogKind.NIC_UP)
    physical = [event for event in events if not _VIRTUAL_INTERFACE.match(event.device)]
    hangs = [event for event in physical if event.kind is LogKind.NIC_HANG]
    if hangs:
        return _trigger(TriggerKind.NIC_HANG, hangs[0], Confidence.LIKELY)
    first_sign = min([loss.noticed, *(event.at for event in loss.find("", LogKind.LINK_DOWN))])
    latest = {event.device: event for event in physical if event.kind is LogKind.NIC_DOWN or event.at < first_sign - 5}
    down = [event for event in latest.values() if event.kind is LogKind.NIC_DOWN]
    return _trigger(TriggerKind.NIC_DOWN, down[0], Confidence.LIKELY) if down else None


def _votes(loss: Loss) -> Trigger | None:
    """Return the trigger if a node lost quorum although no member left."""
    losses = loss.episode.of(Signal.LOSS)
    if not losses or losses[0].kind is not LogKind.QUORUM_LOST or loss.left(losses[:3]):
        return None
    lost = loss.find(losses[0].node, LogKind.QDEVICE_LOST, after=SAME_CHANGE)
    if lost:
        return _trigger(TriggerKind.QDEVICE_LOST, lost[0], Confidence.LIKELY)
    reloads = loss.find(losses[0].node, LogKind.CONFIG_RELOAD, before=2, after=0)
    if reloads:
        return _trigger(TriggerKind.VOTES_CHANGED, reloads[-1], Confidence.LIKELY)
    before = loss.index.latest((LogKind.MEMBERS, LogKind.MEMBERSHIP), losses[0].node, losses[0].at - 1)
    after = loss.find(losses[0].node, LogKind.MEMBERS, before=0)
    if before and after and before.members == after[0].members:
        return _trigger(TriggerKind.VOTES_LOST, losses[0], Confidence.CERTAIN)
    return None


def _trigger(kind: TriggerKind, event: LogEvent, confidence: Confidence) -> Trigger:
    subject = event.unit or event.device
    return Trigger(kind, event.node, event.at, confidence, subject, detail=event.detail, evidence=(event,))
