"""Infer the trigger if no line names a cause: from what a lost node logged, or from what it would have logged."""

from collections.abc import Sequence

from corotui.diagnosis.incidents import commands
from corotui.diagnosis.incidents.loss import Loss
from corotui.diagnosis.incidents.model import Trigger, TriggerKind
from corotui.logs.kinds import LogKind
from corotui.logs.model import JOURNAL, LogEvent
from corotui.past.coverage import LogTopic
from corotui.past.episodes.fencing import WATCHDOG_METHODS
from corotui.past.episodes.memberships import left_and_rejoined
from corotui.past.episodes.signals import DECISION_KINDS, Signal
from corotui.past.index import Reboot
from corotui.past.ring.model import outlasts_pause
from corotui.past.statements import Confidence, FenceMethod, FenceOutcome
from corotui.past.tolerances import LOOKBACK
from corotui.patterns import regex

_PROCESS_REASON = regex(r"process is no longer available|unexpectedly down")
_UNTIL_RESET = 15.0  # seconds from a fencing request until the other nodes miss the node that was reset
_SIMULTANEOUS = 2.5  # seconds within which the running nodes lose the token


def infer_trigger(loss: Loss, node: str) -> Trigger:
    """Return the trigger for a node whose log names no cause."""
    losses = loss.episode.of(Signal.LOSS)
    # The node that loses packets may stay a member, while another one is left out.
    if node and loss.token_suspect and loss.signs_of_life(node) and loss.signs_of_life(loss.token_suspect):
        node = loss.token_suspect
    at = min([loss.noticed, *(event.at for event in loss.first_symptoms())])
    # Without a loss, the last lines before a reset are no sign that the node has outlived anything.
    signs = loss.signs_of_life(node) if node and loss.episode.signals else losses
    has_lost_peers = any(event.kind is not LogKind.QUORUM_LOST for event in signs) and _is_in_time(loss, signs)
    has_lost_peers = has_lost_peers and not _may_have_resumed(loss, node, signs)
    if has_lost_peers and _is_abrupt(loss) and (node or _have_all_run(loss)):
        return _network(loss, node, at, signs)
    first = (loss.episode.signals[0][1] if loss.episode.signals else loss.episode.reboots[0].event,)
    reboot = loss.reboot(node)
    if crash := _kdump_message(loss, node):
        return Trigger(TriggerKind.KERNEL_PANIC, node, at, Confidence.CERTAIN, evidence=(*first, crash))
    own_resets = [event for event in loss.episode.of(Signal.CRASH) if event.node == node]
    is_unrelated_fencing = not losses and loss.fencings and not loss.is_peer_lost()
    if signs or is_unrelated_fencing or (own_resets and loss.is_first(own_resets[0], Signal.LOSS, Signal.FENCE)):
        return Trigger(TriggerKind.UNKNOWN, node, loss.episode.first, Confidence.UNKNOWN, evidence=first)
    if misdirected := _misdirected_fencing(loss, node, at):
        return misdirected
    if reboot and reboot.orderly is False and not _is_fenced_before(loss, reboot):
        at = reboot.last_line if not losses and reboot.last_line else min(at, reboot.at)
        return Trigger(TriggerKind.SILENT, node, at, Confidence.CERTAIN, action="reboot", evidence=(reboot.event,))
    if losses and not loss.fencings and all(event.line.program != "corosync" for event in losses):
        # Pacemaker calls a node "lost" after an orderly stop too.
        return Trigger(TriggerKind.UNKNOWN, node, at, Confidence.UNKNOWN, evidence=first)
    silence = loss.silence(node)
    if silence is None:
        return Trigger(TriggerKind.UNREACHABLE, node, at, Confidence.UNKNOWN, evidence=first)
    if _may_have_been_fenced_first(loss, node):
        return Trigger(TriggerKind.UNKNOWN, node, at, Confidence.UNKNOWN, evidence=first)
    # If other programs continued to log, the machine was running and corosync alone was silent.
    is_running = reboot is not None and (reboot.last_line or at) > loss.noticed + 1
    is_running = is_running or bool(loss.find(node, LogKind.SBD_UNHEALTHY))
    subject = "corosync" if is_running and losses else ""
    return Trigger(TriggerKind.SILENT, node, at, Confidence.LIKELY, subject, evidence=first, silences=(silence,))


def lost_controller(loss: Loss) -> Trigger | None:
    """Return the trigger if a member was fenced because its controller had gone. The fencing explains a later loss."""
    for signal, event in loss.episode.signals:
        if signal is Signal.LOSS:
            break
        if event.kind in DECISION_KINDS and _PROCESS_REASON.search(event.detail):
            return Trigger(
                TriggerKind.DAEMON_DIED, event.target, event.at, Confidence.LIKELY, "pacemaker", evidence=(event,)
            )
    return None


def _misdirected_fencing(loss: Loss, node: str, at: float) -> Trigger | None:
    """Return the trigger if the node went down immediately after a request to fence a member that kept running."""
    index = loss.index
    requests = index.find((LogKind.FENCE_REQUESTED, LogKind.FENCE_DELEGATED), at - _UNTIL_RESET, at)
    if not requests or any(request.target == node for request in requests):
        return None
    request = requests[-1]
    target = request.target
    has_seen_loss = node in loss.left([event for event in loss.episode.of(Signal.LOSS) if event.node == target])
    if not has_seen_loss or target in loss.lost_nodes or index.reboots_between(request.at, at + LOOKBACK, target):
        return None
    return Trigger(TriggerKind.WRONG_NODE_FENCED, node, request.at, Confidence.LIKELY, target, evidence=(request,))


def _is_abrupt(loss: Loss) -> bool:
    """True if the membership changed without a leave message. Links go down after an orderly stop too."""
    losses = loss.episode.of(Signal.LOSS)
    if not losses:
        return False
    failures = loss.index.find((LogKind.TOKEN_LOST, LogKind.LEAVE_MISSING), losses[0].at, losses[-1].at + 1)
    accused = {(event.node, node) for event in losses for node in loss.index.names.left(event)}
    is_mutual = any((node, witness) in accused for witness, node in accused) and not loss.episode.rejoins
    is_isolated = any(len(event.left) > 1 for event in losses) and _has_lost_quorum(loss)
    return bool(failures) or is_mutual or is_isolated or loss.is_peer_lost()


def _has_lost_quorum(loss: Loss) -> bool:
    return any(event.kind is LogKind.QUORUM_LOST for event in loss.episode.of(Signal.LOSS))


def _is_in_time(loss: Loss, signs: Sequence[LogEvent]) -> bool:
    """True if a node noticed the loss when the others did. After a pause, it notices the loss only later."""
    first = signs[0]
    others = [event.at for event in loss.episode.of(Signal.LOSS) if event.node != first.node]
    if not others or first.at <= others[0] + _SIMULTANEOUS:
        return True
    is_change = first.kind not in (LogKind.LINK_DOWN, LogKind.TOKEN_LATE, LogKind.TOKEN_LOST)
    return is_change and any(abs(first.at - at) <= 1 + first.line.resolution for at in others)


def _may_have_resumed(loss: Loss, node: str, signs: Sequence[LogEvent]) -> bool:
    """True if a node saw its peers leave and rejoin at once, and its log begins too late to exclude a pause."""
    return bool(node) and any(map(left_and_rejoined, signs)) and loss.silence(node) is None


def _have_all_run(loss: Loss) -> bool:
    """True if every node's log shows that corosync was running when the token was lost."""
    return loss.index.knows_all_nodes and all(loss.signs_of_life(node) for node in loss.index.nodes)


def _kdump_message(loss: Loss, node: str) -> LogEvent | None:
    """Return the line in which fence_kdump heard from the node's crash kernel, which ended its fencing."""
    for fencing in loss.fencings:
        if fencing.target == node and fencing.outcome is FenceOutcome.SUCCEEDED:
            messages = loss.index.find((LogKind.KDUMP_MESSAGE,), fencing.at - 2, fencing.at + 1, fencing.executed_by)
            return messages[-1] if messages else None
    return None


def _may_have_been_fenced_first(loss: Loss, node: str) -> bool:
    """A fencing silences a node too. True unless the logs show that none was requested before the loss."""
    if not loss.index.has_resource_manager:
        # A file with only corosync's lines does not show whether the cluster has a resource manager.
        return all(event.line.program == "corosync" and event.line.source != JOURNAL for event in loss.index.events)
    if any(loss.is_for_lost_node(event) for event in loss.episode.of(Signal.FENCE) if event.target == node):
        return False
    start = loss.noticed - LOOKBACK
    others = [other for other in loss.index.nodes if other != node]
    return not all(loss.index.coverage.silence(other, LogTopic.MANAGER, start, loss.noticed) for other in others)


def _is_fenced_before(loss: Loss, reboot: Reboot) -> bool:
    """True if a fencing may have caused the boot."""
    for fencing in loss.fencings:
        is_assumed = fencing.method in WATCHDOG_METHODS and fencing.confidence is Confidence.UNKNOWN
        began = min(event.at for event in fencing.evidence)
        if fencing.target == reboot.node and (is_assumed or began <= reboot.at):
            return True
    return False


def _was_reset(loss: Loss, node: str) -> bool:
    """True if a node was fenced or went down without a shutdown, which marks it as the failed side."""
    reboot = loss.reboot(node)
    if reboot is not None and reboot.orderly is False:
        return True
    return any(fencing.target == node and fencing.outcome is FenceOutcome.SUCCEEDED for fencing in loss.fencings)


def _network(loss: Loss, node: str, at: float, signs: Sequence[LogEvent]) -> Trigger:
    rejected = loss.find("", LogKind.PACKET_REJECTED, after=5)
    if rejected:
        return Trigger(TriggerKind.PACKETS_REJECTED, node, at, Confidence.LIKELY, evidence=(rejected[0],))
    witnesses = [other for other in loss.index.nodes if other != node and loss.signs_of_life(other)]
    is_split = any(event.left or event.kind in (LogKind.LINK_DOWN, LogKind.NODE_LOST) for event in signs)
    command = commands.network_command(loss.index, at)
    if command is None and loss.is_one_sided(node) and not _was_reset(loss, node):
        return Trigger(TriggerKind.UNREACHABLE, "", at, Confidence.UNKNOWN, evidence=(signs[0],))
    if command is None and _may_be_pause(loss, node, signs):
        return Trigger(TriggerKind.PAUSE_OR_NETWORK, node, at, Confidence.LIKELY, evidence=(signs[0],))
    # If every node lost the others and no single one was fenced, the failure belongs to no node.
    hosts = (fencing for fencing in loss.fencings if fencing.method is not FenceMethod.GUEST)
    fenced = {fencing.target for fencing in hosts if fencing.outcome is FenceOutcome.SUCCEEDED}
    is_general = set(loss.lost_nodes) >= {node, *witnesses} and bool(witnesses) and len(fenced) != 1
    return Trigger(
        TriggerKind.NETWORK,
        "" if is_general else node,
        at,
        Confidence.CERTAIN if node and witnesses and is_split else Confidence.LIKELY,
        detail=command.detail if command else "",
        user=command.user if command else "",
        evidence=(command, signs[0]) if command else (signs[0],),
    )


def _may_be_pause(loss: Loss, node: str, signs: Sequence[LogEvent]) -> bool:
    """True if all nodes stayed members, and the ring recovered as soon as it would have after a pause."""
    losses = loss.episode.of(Signal.LOSS)
    if loss.fencings or any(event.left for event in losses):
        return False
    failed = {event.link for event in loss.find("", LogKind.LINK_DOWN, before=loss.token_timeout + 1)}
    if failed and loss.index.links - failed:
        return False  # a pause takes down all links
    formed = next(loss.index.following(LogKind.MEMBERSHIP, loss.noticed), None)
    if formed is None or formed.left:
        return False
    return not node or not loss.token_timeout or not outlasts_pause(signs[0].at, formed.at, loss.token_timeout)
