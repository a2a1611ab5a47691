"""Combines quorum, fencing and Pacemaker's simulation into the outcome of one failure. Pure."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from math import ceil

from corotui.diagnosis.review.evidence import ReviewEvidence
from corotui.diagnosis.review.fencing import predict_fencing
from corotui.diagnosis.review.model import (
    Caveat,
    Component,
    FailureOutcome,
    Fate,
    FencingMethod,
    PredictedFencing,
    ServiceOutcome,
    SingleFailure,
)
from corotui.resets.consequences import Layer, Reset
from corotui.resets.resets import predict_resets
from corotui.resets.transition import Stop, Transition
from corotui.stack.pacemaker.agent_replicas import lacks_hana_hook
from corotui.stack.pacemaker.agents import traits_of
from corotui.stack.pacemaker.data_loss import DataEffect, DataImpact, crash_impacts, worst_data_impacts
from corotui.stack.pacemaker.graph import Action, ActionKind
from corotui.stack.pacemaker.placement import loses_synchronous_standby, successor_waits
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.scenario import Scenario
from corotui.stack.pacemaker.services import is_connection
from corotui.stack.pacemaker.simulation import Simulation
from corotui.stack.pacemaker.status import Pacemaker

_STOPPED_GUESTS = "stopped guests"
PROXMOX_GUESTS = "HA guests"
"""The name under which all guests of Proxmox HA appear as one service."""
UNREAD_RESOURCES = "Pacemaker's resources"
"""The name under which all resources appear if Pacemaker's status could not be read."""


def scenario_of(evidence: ReviewEvidence, failure: SingleFailure) -> Scenario | None:
    """Return the scenario that Pacemaker must simulate for a failure, or None if no simulation is needed."""
    if not evidence.resources or (failure.keeps_quorum and not failure.lost):
        return None
    return Scenario(failing=tuple(map(evidence.pacemaker_name, failure.lost)), quorum=failure.keeps_quorum)


def evaluate_failure(evidence: ReviewEvidence, failure: SingleFailure, simulation: Simulation | None) -> FailureOutcome:
    """Return the outcome of a failure. `simulation` is the result of `scenario_of`, or None if there is none."""
    delays = simulation.fencing_delays if simulation else {}
    fencing = tuple(predict_fencing(evidence, failure, node, delays) for node in failure.lost)
    resets = _resets(evidence, failure)
    services = [*_proxmox_guests(evidence, failure, resets)]
    if scenario_of(evidence, failure) is not None:
        services += _services(evidence, failure, fencing, resets, simulation)
    if failure.lost or not failure.keeps_quorum:
        services += _unknown_services(evidence)
    seconds = None
    is_timed = all(lost.method is not FencingMethod.UNKNOWN for lost in fencing)
    if is_timed and any(service.node for service in services):
        seconds = max((lost.latest for lost in fencing), default=0) + ceil(_recovery_seconds(evidence, services))
    waiting = tuple(_waiting_writes(evidence, failure, services))
    data = worst_data_impacts(_data_impacts(evidence, services))
    return FailureOutcome(failure, fencing, resets, tuple(services), seconds, waiting_writes=waiting, data=data)


def _unknown_services(evidence: ReviewEvidence) -> Iterator[ServiceOutcome]:
    if evidence.lacks_status:
        yield ServiceOutcome(UNREAD_RESOURCES, Fate.UNKNOWN, part_of=UNREAD_RESOURCES)
    status = evidence.stack.status
    for resource in evidence.unknown_resources:
        assert status is not None
        service = status.service_of(resource).name
        yield ServiceOutcome(resource.name, Fate.UNKNOWN, part_of=service, caveat=Caveat.STATE_UNKNOWN)


def first_fenced(fencings: Sequence[PredictedFencing]) -> str:
    """Return the node that is fenced first if two nodes fence each other, or "" if no delay decides that."""
    if len(fencings) != 2:
        return ""
    for own, other in (fencings, fencings[::-1]):
        if own.latest < other.earliest:
            return own.node
    return ""


def with_decided_races(outcomes: Sequence[FailureOutcome]) -> Iterator[FailureOutcome]:
    """Yield the outcomes. If a delay decides the race of two nodes, their split ends as the failure of the loser."""
    by_node = {item.failure.subject: item for item in outcomes if item.failure.component is Component.NODE}
    for outcome in outcomes:
        failure = outcome.failure
        nodes = (*failure.lost, *failure.survivors)
        loser = ""
        if failure.is_race and len(nodes) == 2:
            fencings = [item for node in nodes for item in by_node[node].fencing]
            loser = first_fenced([item for item in fencings if item.method is FencingMethod.DEVICE])
        if loser:
            loss = by_node[loser]
            yield replace(loss, failure=replace(failure, lost=loss.failure.lost, survivors=loss.failure.survivors))
        else:
            yield outcome


def _data_impacts(evidence: ReviewEvidence, services: Sequence[ServiceOutcome]) -> Iterator[DataImpact]:
    resources = {resource.name: resource for resource in evidence.resources}
    for outcome in services:
        if outcome.fate is not Fate.PROMOTED:
            continue
        resource = resources[outcome.service]
        yield from crash_impacts(outcome.part_of, resource, [outcome.node])
        if evidence.cib is not None and lacks_hana_hook(evidence.cib, resource):
            yield DataImpact(outcome.part_of, DataEffect.UNKNOWN, "HANA's hook does not report a lost synchronization")


def _waiting_writes(
    evidence: ReviewEvidence, failure: SingleFailure, outcomes: Sequence[ServiceOutcome]
) -> Iterator[str]:
    if evidence.stack.status is None:
        return
    gone = set(map(evidence.pacemaker_name, failure.lost))
    interrupted = {outcome.part_of for outcome in outcomes}
    promoted = {outcome.part_of for outcome in outcomes if outcome.fate is Fate.PROMOTED}
    for service in evidence.stack.status.services:
        if service.name in promoted:
            waits = successor_waits(service.main, len(set(service.main.working) - gone))
        else:
            waits = service.name not in interrupted and loses_synchronous_standby(service.main, gone, is_clean=False)
        if waits:
            yield service.name


def _recovery_seconds(evidence: ReviewEvidence, services: Sequence[ServiceOutcome]) -> float:
    """Return the recorded time of the slowest promotion, plus that of the slowest start, which may wait for it."""
    fates = {service.service: service.fate for service in services if service.node}
    promotion = 0.0
    start = 0.0
    for resource in evidence.resources:
        fate = fates.get(resource.name)
        if fate is not None and resource.promoted:
            promotion = max(promotion, resource.promotion_seconds)
        if fate in (Fate.MOVES, Fate.RESTARTS):
            start = max(start, resource.seconds)
    return promotion + start


def _resets(evidence: ReviewEvidence, failure: SingleFailure) -> tuple[Reset, ...]:
    """Return the surviving nodes that reset themselves."""
    if (failure.keeps_quorum and not failure.lost) or failure.subject in evidence.remote_nodes:
        return ()
    stop = Stop(failure.lost, failure.survivors, loses_quorum=not failure.keeps_quorum, is_clean=False)
    transition = Transition(
        evidence.ring.members,
        after=evidence.settings,
        before=evidence.settings,
        stops=(stop,),
        present=failure.survivors,
        is_quorate_after=failure.keeps_quorum,
    )
    return tuple(reset for reset in predict_resets(evidence.stack, transition) if reset.node in failure.survivors)


def _proxmox_guests(
    evidence: ReviewEvidence, failure: SingleFailure, resets: Sequence[Reset]
) -> Iterator[ServiceOutcome]:
    if evidence.ring.is_proxmox and not failure.keeps_quorum:  # no guest can start while /etc/pve is read-only
        yield ServiceOutcome(_STOPPED_GUESTS, Fate.DOWN, part_of=_STOPPED_GUESTS)
    if Layer.PROXMOX_HA not in evidence.stack.layers:
        return
    if resets or not failure.keeps_quorum:
        yield ServiceOutcome(PROXMOX_GUESTS, Fate.DOWN, part_of=PROXMOX_GUESTS)
    elif any((proxmox := evidence.stack.of(node).proxmox) and proxmox.is_armed for node in failure.lost):
        yield ServiceOutcome(PROXMOX_GUESTS, Fate.MOVES, "another node", PROXMOX_GUESTS)


def _services(
    evidence: ReviewEvidence,
    failure: SingleFailure,
    fencing: Sequence[PredictedFencing],
    resets: Sequence[Reset],
    simulation: Simulation | None,
) -> Iterator[ServiceOutcome]:
    gone = {evidence.pacemaker_name(node) for node in (*failure.lost, *(reset.node for reset in resets))}
    is_split = failure.is_race and any(lost.method is FencingMethod.DISABLED for lost in fencing)
    # crm_simulate assumes that fencing succeeds. Without it, Pacemaker recovers nothing from the lost node.
    is_blocked = any(lost.method in (FencingMethod.NO_DEVICE, FencingMethod.POSTPONED) for lost in fencing)
    status = evidence.stack.status
    assert status is not None  # a scenario exists only if resources run
    unreachable = _with_guests(status, gone)
    reaction = None if simulation is None else _Reaction(simulation, gone)
    for before in evidence.resources:
        if is_connection(before) and before.name in failure.lost:
            continue  # this resource is the failed node
        fate: Fate | None
        if is_split and (before.promoted or not before.is_clone):
            fate, node = Fate.TWICE, ""
        elif is_blocked:
            fate, node = _loss(before, before, unreachable), ""
        elif reaction is None or (before.is_scale_out and failure.keeps_quorum and gone.intersection(before.nodes)):
            fate, node = Fate.UNKNOWN, ""
        else:
            fate, node = reaction.fate_of(before)
        if fate is not None:
            # Without fencing or quorum, no agent can make a difference.
            caveat = _caveat(evidence, before, fate) if failure.keeps_quorum and not is_blocked else None
            yield ServiceOutcome(before.name, fate, node, status.service_of(before).name, caveat)


def _with_guests(state: Pacemaker, nodes: set[str]) -> set[str]:
    """Return the nodes, and the guest nodes and containers that run on them."""
    hosted = {resource.name for resource in state.resources if resource.nodes and nodes.issuperset(resource.nodes)}
    return nodes | {node.name for node in state.nodes if node.host_resource in hosted}


def _loss(before: Resource, after: Resource, gone: set[str]) -> Fate | None:
    """Return how a resource is down without the instances on the nodes that are gone, or None if it is not."""
    nodes = tuple(node for node in after.nodes if node not in gone)
    remaining = replace(after, nodes=nodes, needs_promotion=bool(before.promoted))
    if remaining.is_serving:
        return None
    return Fate.NO_PRIMARY if replace(remaining, needs_promotion=False).is_serving else Fate.DOWN


class _Reaction:
    """The result of a simulation, indexed by resource."""

    def __init__(self, simulation: Simulation, gone: set[str]) -> None:
        self._gone = _with_guests(simulation.after, gone)
        self._after = {resource.name: resource for resource in simulation.after.needed_resources}
        self._actions: dict[str, list[Action]] = {}
        for action in simulation.actions:
            self._actions.setdefault(action.resource, []).append(action)

    def fate_of(self, before: Resource) -> tuple[Fate | None, str]:
        """Return what happens to a resource and on which node it recovers. The fate is None if it keeps working."""
        after = self._after.get(before.name, Resource(before.name))
        if loss := _loss(before, after, self._gone):
            return loss, ""
        for node in after.promoted:
            if node not in before.promoted and node not in self._gone:
                return Fate.PROMOTED, node
        actions = self._actions.get(before.name, [])
        interrupted = {action.node for action in actions if action.interrupts}
        if before.promoted:
            return (Fate.RESTARTS, after.promoted[0]) if interrupted.issuperset(before.promoted) else (None, "")
        for node in after.nodes:
            if node not in before.nodes and node not in self._gone:
                return Fate.MOVES, node
        for action in actions:  # an instance of a unique clone can move to a node that already has one
            if action.kind is ActionKind.MOVE and action.target in after.nodes and action.node not in after.nodes:
                return Fate.MOVES, action.target
        if interrupted.issuperset(before.working):
            return Fate.RESTARTS, after.nodes[0]
        return None, ""


def _caveat(evidence: ReviewEvidence, before: Resource, fate: Fate) -> Caveat | None:
    cib = evidence.cib
    if before.is_scale_out:
        return Caveat.AGENT
    if fate not in (Fate.PROMOTED, Fate.NO_PRIMARY) or cib is None:
        return None
    traits = traits_of(before.agent)
    parameters = cib.config(before.name).parameters
    standbys = [node for node in before.working if node not in before.promoted]
    scores = [score for node in standbys if (score := cib.promotion_score(before.name, node)) is not None]
    if not traits.is_known:
        return Caveat.AGENT
    if fate is Fate.NO_PRIMARY:
        is_stale = bool(standbys) and all(replica.state.is_fault for replica in before.replicas.values())
        return Caveat.NO_CURRENT_DATA if is_stale else None
    if traits.needs_registration(parameters):
        return Caveat.REGISTRATION
    if traits.election is not None and max(scores, default=0) < 0:
        return Caveat.ELECTION
    return Caveat.REPAIR if traits.lock_file else None
