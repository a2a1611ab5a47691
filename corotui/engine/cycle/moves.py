"""Chooses the order of the nodes, and derives the interruptions of services from Pacemaker's simulations."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from corotui.classes import dataclass
from corotui.cluster.phrasing import MAX_NAMES, format_list
from corotui.engine.approve.refusal import Refusal
from corotui.engine.cycle.model import NodeCycle, ServiceMove
from corotui.engine.predict.impact import ServiceEffect
from corotui.engine.predict.service_impacts import simulated_impacts
from corotui.engine.predict.stages import Stage
from corotui.engine.predict.takeovers import refuse_scale_out
from corotui.stack.pacemaker.cib_history import NodeAttribute
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.placement import (
    constraint_subject,
    hosts_of,
    leading_resource,
    loses_synchronous_standby,
    settled_scores,
)
from corotui.stack.pacemaker.scenario import Scenario
from corotui.stack.pacemaker.services import PacemakerService
from corotui.stack.pacemaker.simulation import Simulate, Simulation
from corotui.stack.pacemaker.status import Pacemaker

_INTERRUPTING = (ServiceEffect.STAYS_DOWN, ServiceEffect.SWITCHES_OVER, ServiceEffect.RESTARTS)
_MAX_CANDIDATES = 3


class NodeRank(NamedTuple):
    """The sort key of a node."""

    primaries: int
    services: int
    """The number of other services that run only on this node."""
    is_dc: bool
    """The DC comes late, because a node with a newer Pacemaker can join an older DC, but not always the reverse."""


@dataclass(frozen=True, slots=True)
class SimulatedCycles:
    """The nodes in order, with the simulation of each standby and of each end of standby."""

    cycles: tuple[NodeCycle, ...]
    stages: tuple[Stage, ...] = ()
    simulations: tuple[Simulation, ...] = ()


async def simulate_cycles(
    cycles: Sequence[NodeCycle], state: Pacemaker, cib: CibCopy, run_scheduler: Simulate
) -> SimulatedCycles:
    """Return the cycles in the order with the fewest interruptions. Raises the errors of `simulate`.

    The next node is chosen after the simulation of the previous one, because its services may have moved there.
    """
    remaining = list(cycles)
    ordered = []
    stages = []
    simulations = []
    while remaining:
        cycle, emptied = await _choose_next(remaining, state, cib, run_scheduler)
        remaining.remove(cycle)
        name = cycle.pacemaker_name
        if emptied is None:
            ordered.append(cycle)
            continue
        returned = await run_scheduler(emptied.cib, _return_scenario(name, emptied))
        ordered.append(replace(cycle, leaving=moves_of(emptied), returning=moves_of(returned)))
        stages += [Stage(stopping=(cycle.node,)), Stage(starting=(cycle.node,))]
        simulations += [emptied, returned]
        state = returned.after
        cib = returned.cib
    return SimulatedCycles(tuple(ordered), tuple(stages), tuple(simulations))


async def _choose_next(
    remaining: Sequence[NodeCycle], state: Pacemaker, cib: CibCopy, run_scheduler: Simulate
) -> tuple[NodeCycle, Simulation | None]:
    """Return the next node and the simulation of its standby, which is None if the node needs no standby.

    Among the nodes with the fewest primaries, prefer one whose services go to nodes that need no further reboot.
    """
    ranks = {cycle.node: rank_node(cycle.pacemaker_name, state) for cycle in remaining}
    ranked = sorted(remaining, key=lambda cycle: ranks[cycle.node])
    first = ranked[0]
    if not first.pacemaker_name or first.keeps_standby:
        return first, None
    waiting = {cycle.pacemaker_name for cycle in remaining}
    tried = []
    for cycle in ranked[:_MAX_CANDIDATES]:
        if ranks[cycle.node].primaries > ranks[first.node].primaries or not cycle.pacemaker_name or cycle.keeps_standby:
            break
        emptied = await run_scheduler(cib, Scenario(sets_standby=(cycle.pacemaker_name,)))
        repeated = sum(not waiting.isdisjoint(move.targets) for move in moves_of(emptied))
        tried.append((repeated, cycle, emptied))
        if not repeated:
            break
    _, cycle, emptied = min(tried, key=lambda attempt: attempt[0])
    return cycle, emptied


def rank_node(node: str, state: Pacemaker) -> NodeRank:
    """Return how much depends on the node with this Pacemaker name."""
    primaries = 0
    services = 0
    for service in state.services:
        if not service.is_working or node not in hosts_of(service, state):
            continue
        if leading_resource(service).needs_promotion:
            primaries += 1
        elif hosts_of(service, state) == (node,):
            services += 1
    return NodeRank(primaries, services, node == state.dc)


def _return_scenario(node: str, emptied: Simulation) -> Scenario:
    """Return the end of a standby, by which time the agents have given each new primary the highest score."""
    state = emptied.after
    promotable = [service for service in state.services if leading_resource(service).needs_promotion]
    scores: list[NodeAttribute] = []
    for service in promotable:
        scores += settled_scores(constraint_subject(service), state, emptied.cib.config)
    return Scenario(ends_standby=(node,), gains_attributes=tuple(scores))


def moves_of(simulation: Simulation) -> tuple[ServiceMove, ...]:
    """Return the services that a simulation interrupts. A live migration is not an interruption."""
    before = {service.name: service for service in simulation.before.services}
    after = {service.name: service for service in simulation.after.services}
    moves = []
    for impact in simulated_impacts([Stage()], [simulation]):
        if impact.effect not in _INTERRUPTING:
            continue
        service = before[impact.service]
        sources = hosts_of(service, simulation.before)
        targets = _working_hosts(after[impact.service], simulation.after)
        moves.append(ServiceMove(service.name, sources, targets, leading_resource(service).needs_promotion))
    return tuple(moves)


def _working_hosts(service: PacemakerService, state: Pacemaker) -> tuple[str, ...]:
    return hosts_of(service, state) if service.is_working else ()


def refuse_unmanaged(cycles: Sequence[NodeCycle], state: Pacemaker) -> Iterator[Refusal]:
    """Refuse a node with a resource that Pacemaker would leave running until the reboot kills it."""
    emptied = {cycle.pacemaker_name for cycle in cycles}
    # The agent of HANA scale-out reports a worker as stopped, but leaves it running.
    yield from refuse_scale_out(item for item in state.service_resources if emptied.intersection(item.nodes))
    for cycle in cycles:
        local = [resource for resource in state.service_resources if cycle.pacemaker_name in resource.nodes]
        if names := [resource.name for resource in local if not resource.managed]:
            what = f"Pacemaker does not manage {format_list(names, most=MAX_NAMES)}, so it would not move or stop that."
            yield Refusal("service-unmanaged", what, cycle.node, "Make the resources managed, or stop them by hand.")


def move_warnings(cycles: Sequence[NodeCycle], state: Pacemaker) -> Iterator[str]:
    """Yield the warnings about the interruptions of services."""
    if returning := list(dict.fromkeys(move.service for cycle in cycles for move in cycle.returning)):
        yield (
            f"Pacemaker will interrupt {format_list(returning, most=MAX_NAMES)} again when a node returns. A higher "
            "resource-stickiness would prevent that."
        )
    emptied = {cycle.pacemaker_name for cycle in cycles}
    for service in state.services:
        resource = leading_resource(service)
        if not resource.promoted or len(resource.working) != 2 or emptied.isdisjoint(resource.working):
            continue
        warning = f"While one of its two nodes is down, {service.name} has no standby."
        if loses_synchronous_standby(resource, resource.replicas, is_clean=True):
            warning += " Writes can wait for all that time, because its replication is synchronous."
        elif any(replica.commits_wait is None for replica in resource.replicas.values()):
            warning += " If its replication is synchronous, writes can wait for all that time."
        yield warning
