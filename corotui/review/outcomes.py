"""Combines quorum, fencing and Pacemaker's simulation into the outcome of one failure. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from math import ceil

from corotui.pacemaker.graph import ActionKind
from corotui.pacemaker.scenario import Scenario
from corotui.pacemaker.simulation import Simulation
from corotui.pacemaker.status import Resource
from corotui.review.evidence import ReviewEvidence
from corotui.review.fencing import predict_fencing
from corotui.review.model import FailureOutcome, Fate, FencingMethod, PredictedFencing, ServiceOutcome, SingleFailure
from corotui.stack.model import Layer
from corotui.stack.resets import Reset, predict_resets
from corotui.stack.transition import Stop, Transition

PROXMOX_GUESTS = "HA guests"
"""The name under which all guests of Proxmox HA appear as one service."""


def scenario_of(evidence: ReviewEvidence, failure: SingleFailure) -> Scenario | None:
    """Return the scenario that Pacemaker must simulate for a failure, or None if no simulation is needed."""
    if not evidence.services or (failure.keeps_quorum and not failure.lost):
        return None
    return Scenario(failing=tuple(map(evidence.pacemaker_name, failure.lost)), quorum=failure.keeps_quorum)


def evaluate_failure(evidence: ReviewEvidence, failure: SingleFailure, simulation: Simulation | None) -> FailureOutcome:
    """Return the outcome of a failure. `simulation` is the result of `scenario_of`, or None if there is none."""
    fencing = tuple(predict_fencing(evidence, failure, node) for node in failure.lost)
    resets = _resets(evidence, failure)
    services = [*_proxmox_guests(evidence, failure, resets)]
    if scenario_of(evidence, failure) is not None:
        services += _services(evidence, failure, fencing, resets, simulation)
    recovering = {service.service for service in services if not service.fate.is_outage and service.node}
    seconds = None
    if recovering:
        start = max((resource.seconds for resource in evidence.services if resource.name in recovering), default=0)
        seconds = max((lost.latest for lost in fencing), default=0) + ceil(start)
    return FailureOutcome(failure, fencing, resets, tuple(services), seconds)


def _resets(evidence: ReviewEvidence, failure: SingleFailure) -> tuple[Reset, ...]:
    """Return the surviving nodes that reset themselves."""
    if failure.keeps_quorum and not failure.lost:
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
    if Layer.PROXMOX_HA not in evidence.stack.layers:
        return
    if resets or not failure.keeps_quorum:
        yield ServiceOutcome(PROXMOX_GUESTS, Fate.DOWN)
    elif any((proxmox := evidence.stack.of(node).proxmox) and proxmox.is_armed for node in failure.lost):
        yield ServiceOutcome(PROXMOX_GUESTS, Fate.MOVES, "another node")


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
    for before in evidence.services:
        if is_split and (before.promoted or not before.is_clone):
            yield ServiceOutcome(before.name, Fate.TWICE)
        elif is_blocked:
            yield from _without_recovery(before, gone)
        elif simulation is None:
            yield ServiceOutcome(before.name, Fate.UNKNOWN)
        else:
            yield from _simulated(before, simulation, gone)


def _without_recovery(resource: Resource, gone: set[str]) -> Iterator[ServiceOutcome]:
    if gone.issuperset(resource.nodes):
        yield ServiceOutcome(resource.name, Fate.DOWN)
    elif resource.promoted and gone.issuperset(resource.promoted):
        yield ServiceOutcome(resource.name, Fate.NO_PRIMARY)


def _simulated(before: Resource, simulation: Simulation, gone: set[str]) -> Iterator[ServiceOutcome]:
    name = before.name
    after = next((resource for resource in simulation.after.service_resources if resource.name == name), Resource(name))
    running = [node for node in after.nodes if node not in gone]
    promoted = [node for node in after.promoted if node not in gone]
    new_primaries = [node for node in promoted if node not in before.promoted]
    new_nodes = [node for node in running if node not in before.nodes]
    restarts = [
        action for action in simulation.actions if action.resource == name and action.kind is ActionKind.RESTART
    ]
    if not running:
        yield ServiceOutcome(name, Fate.DOWN)
    elif before.promoted and not promoted:
        yield ServiceOutcome(name, Fate.NO_PRIMARY)
    elif new_primaries:
        yield ServiceOutcome(name, Fate.PROMOTED, new_primaries[0])
    elif new_nodes:
        yield ServiceOutcome(name, Fate.MOVES, new_nodes[0])
    elif restarts:
        yield ServiceOutcome(name, Fate.RESTARTS, restarts[0].node)
