"""When a node stopped serving its resources, as far as the logs bound it."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from math import inf

from corotui.diagnosis.incidents.model import Trigger, TriggerKind
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent
from corotui.past.episodes.episode import Episode
from corotui.past.episodes.fencing import BEGINNINGS
from corotui.past.index import TIME, EventIndex
from corotui.past.outages.tracking import NodeFailure
from corotui.past.statements import Confidence, FenceMethod, FenceOutcome, Fencing
from corotui.past.tolerances import SAME_CHANGE

_UNDATED_TRIGGERS = (
    TriggerKind.NETWORK,
    TriggerKind.PAUSE_OR_NETWORK,
    TriggerKind.SILENT,
    TriggerKind.UNREACHABLE,
    TriggerKind.UNKNOWN,
)
"""The time of these triggers is when something was noticed, not when it happened."""
_LOCAL_TRIGGERS = (TriggerKind.STOP_FAILED, TriggerKind.RESOURCE_FAILED)
"""After these triggers, the node's other resources keep running until it is fenced."""
_FENCE_RESULTS = (LogKind.FENCE_RESULT, LogKind.FENCE_DEVICE_RESULT, LogKind.FENCED_WHILE_RUNNING)
_PROXMOX_WATCHDOG_RESERVE = 10.0  # seconds that the hardware watchdog has left when watchdog-mux stops updating it


def episode_failures(
    index: EventIndex, episode: Episode, trigger: Trigger, fencings: Sequence[Fencing], lost_nodes: Sequence[str]
) -> Iterator[NodeFailure]:
    """Yield a failure for each node that an episode lost or reset."""
    resets = _first_resets(episode, fencings)
    nodes = list(resets)
    if trigger.kind not in (TriggerKind.ADMINISTRATOR, TriggerKind.PACKAGE):
        nodes += [node for node in lost_nodes if node not in resets]
    last_lines = {reboot.node: reboot.last_line for reboot in reversed(episode.reboots)}
    failed = frozenset({*episode.failed_on, trigger.subject})
    for node in nodes:
        failure = NodeFailure(
            node,
            trigger.at,
            _last_contact(episode, trigger),
            inf,
            episode.last + SAME_CHANGE,
            trigger.evidence[-1:],
            failed,
        )
        own = [fencing.evidence[0] for fencing in fencings if fencing.target == node]
        if own and own[0].kind in BEGINNINGS and trigger.kind in _LOCAL_TRIGGERS:
            failure = replace(failure, noticed=own[0].at, earliest=own[0].at, evidence=(own[0],))
        if not episode.signals:  # no node has noticed it, and nodes that lose power together die a moment apart
            failure = replace(failure, earliest=last_lines.get(node))
        failure = replace(failure, earliest=_last_sign_of_service(index, node, failure.earliest))
        if node in resets:
            down_at, proof = resets[node]
            failure = replace(
                failure,
                noticed=min(failure.noticed, down_at),
                down_at=down_at,
                until=max(episode.last, down_at) + SAME_CHANGE,
                evidence=(*failure.evidence, proof),
            )
        elif episode.rejoins:
            returned = episode.rejoins[0].at
            failure = replace(failure, returned=returned, until=min(failure.until, returned))
        yield failure


def _last_sign_of_service(index: EventIndex, node: str, at: float | None) -> float | None:
    """Return `at`, unless the node had been away before. It may have failed while no other node was running."""
    if at is None:
        return None
    reboot = next(iter(index.reboots_between(at, inf, node)), None)
    last_line = None if reboot is None else reboot.last_line
    if last_line is not None and last_line >= at:
        return at
    lists = (index.latest((LogKind.MEMBERS,), other, at) for other in index.nodes if other != node)
    newest = max(filter(None, lists), key=TIME, default=None)
    if newest is None or not newest.members or node not in index.names.by_id.values():
        return at
    return at if node in map(index.names.of_id, newest.members) else last_line


def _first_resets(episode: Episode, fencings: Sequence[Fencing]) -> dict[str, tuple[float, LogEvent]]:
    """Return the time by which each node that was reset was certainly down, and the line that shows it."""
    proofs = [(reboot.node, reboot.at, reboot.event) for reboot in episode.reboots if reboot.orderly is not True]
    for fencing in fencings:
        proofs += [(fencing.target, at, event) for at, event in _proofs_of_reset(fencing)]
    resets: dict[str, tuple[float, LogEvent]] = {}
    for node, at, event in proofs:
        if node not in resets or at < resets[node][0]:
            resets[node] = (at, event)
    return resets


def reboot_failures(index: EventIndex) -> Iterator[NodeFailure]:
    """Yield a failure for each boot, which ends whatever was left running on the node."""
    for reboot in index.reboots:
        yield NodeFailure(reboot.node, reboot.at, reboot.last_line, reboot.at, reboot.at, (reboot.event,))


def _last_contact(episode: Episode, trigger: Trigger) -> float | None:
    """Return the earliest time at which the trigger may have affected a node."""
    if episode.last_token is not None:
        return min(trigger.at, episode.last_token)
    is_dated = trigger.kind not in _UNDATED_TRIGGERS and trigger.evidence[0].kind not in _FENCE_RESULTS
    return trigger.at if is_dated else None


def _proofs_of_reset(fencing: Fencing) -> Iterator[tuple[float, LogEvent]]:
    """Yield the times by which a fencing had stopped the node, with the lines that show them."""
    if fencing.outcome is not FenceOutcome.SUCCEEDED or fencing.method is FenceMethod.MANUAL or fencing.ran_until:
        return
    for event in fencing.evidence:
        if event.kind in (LogKind.PVE_FENCE_CONFIRMED, LogKind.FENCE_WATCHDOG_ASSUMED):
            yield event.at, event
        elif event.kind is LogKind.PVE_WATCHDOG_EXPIRED:
            yield event.at + _PROXMOX_WATCHDOG_RESERVE, event
        elif event.at == fencing.at and fencing.confidence is not Confidence.LIKELY:
            yield event.at, event
