"""Derives what a change does to each service from Pacemaker's simulations of its stages. Pure."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from corotui.engine.predict.impact import ServiceEffect, ServiceImpact
from corotui.engine.predict.stages import Stage
from corotui.stack.pacemaker.agents import Software, traits_of
from corotui.stack.pacemaker.graph import Action, ActionKind
from corotui.stack.pacemaker.placement import (
    loses_synchronous_standby,
    may_lose_synchronous_standby,
    successor_waits,
)
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.services import PacemakerService, ServiceState, is_container
from corotui.stack.pacemaker.simulation import Simulation
from corotui.stack.pacemaker.status import Pacemaker


class _StageResult:
    """One simulated stage, indexed by service and resource."""

    def __init__(self, stage: Stage, simulation: Simulation) -> None:
        self.stage = stage
        self.before = {service.name: service for service in simulation.before.services}
        self.after = {service.name: service for service in simulation.after.services}
        self._absent = {node.name for node in simulation.before.nodes if not node.online}
        self._interruptions: dict[str, list[Action]] = {}
        for action in simulation.actions:
            if action.interrupts:
                self._interruptions.setdefault(action.resource, []).append(action)

    def interrupts(self, service: PacemakerService) -> bool:
        """True if the instances that the stage leaves alone cannot provide the service."""
        for resource in service.resources:
            parts: Sequence[Resource] = (resource,)
            if resource.agent in (part.agent for part in service.implicit if is_container(part)):
                parts = list(filter(is_container, service.implicit))  # a bundle without a primitive
            lost = {action.node for part in parts for action in self._interruptions.get(part.name, ())}
            untouched = tuple(node for node in resource.nodes if node not in lost)
            if resource.is_serving and not replace(resource, nodes=untouched).is_serving:
                return True
        return False

    def touched_instances(self, service: PacemakerService) -> set[str]:
        """Return the nodes on which the stage interrupts the main resource."""
        return {action.node for action in self._interruptions.get(service.main.name, ())}

    def takes_down(self, name: str) -> bool:
        """True if a working service is unavailable during the stage or after it."""
        if name not in self.before or name not in self.after or not self.before[name].is_working:
            return False
        return not self.after[name].is_working or self.interrupts(self.before[name])

    def lost_standbys(self, service: PacemakerService) -> set[str]:
        """Return the nodes whose instance does not replicate during the stage or after it."""
        lost = self.touched_instances(service)
        if self.takes_down(service.name):  # the interruption includes the time until a demoted instance follows
            lost -= set(self.after[service.name].main.working)
        return lost

    def delays_writes(self, first: PacemakerService) -> bool:
        """True if the stage leaves too few synchronous standbys. Only the `first` state has the replication."""
        after = self.after.get(first.name)
        if after is None or not after.is_working or not self.touched_instances(first):
            return False
        if self.takes_down(first.name):
            return successor_waits(first.main, len(after.main.working))
        if after.main.serving == first.main.serving:
            return loses_synchronous_standby(first.main, self.lost_standbys(first), is_clean=True)
        # Under another primary, any standby may be the synchronous one.
        return any(loses_synchronous_standby(first.main, [node], is_clean=True) for node in first.main.replicas)

    def loses_unseen_standby(self, service: PacemakerService) -> bool:
        """True if the stage ends a standby that was left running outside the cluster, and that commits may wait for."""
        main = service.main
        if main.managed or traits_of(main.agent).software not in (Software.PAF, Software.PGSQL):
            return False
        lost = self.touched_instances(service)
        if lost.isdisjoint(self._absent) or not lost.isdisjoint(main.promoted):
            return False
        return not any(node not in lost and replica.can_take_over for node, replica in main.replicas.items())

    def relocates(self, service: PacemakerService) -> bool:
        """True if a part of the service, or its promoted role, goes to another node."""
        if set(self.after[service.name].main.promoted) != set(service.main.promoted):
            return True
        parts = (*service.resources, *service.implicit)
        return any(item.kind is ActionKind.MOVE for part in parts for item in self._interruptions.get(part.name, ()))


def simulated_impacts(
    stages: Sequence[Stage], simulations: Sequence[Simulation], stopped: Sequence[str] = ()
) -> tuple[ServiceImpact, ...]:
    """Return the outcome for each service that is not disabled. `stopped` are the nodes that can be started later."""
    results = [_StageResult(stage, simulation) for stage, simulation in zip(stages, simulations, strict=True)]
    # Agents set promotion scores and other attributes only after they have started, which a simulation cannot know.
    is_cold = stages[0].is_cold_start and simulations[-1].after.quorate
    impacts = []
    for service in simulations[0].before.services:
        final = results[-1].after.get(service.name)
        if final is None:  # a resource that was removed from the configuration, and has now stopped
            continue
        if final.state is ServiceState.UNKNOWN:
            stays_unknown = service.state is ServiceState.UNKNOWN and not _is_acted_on(service, simulations)
            impacts.append(ServiceImpact(service.name, ServiceEffect.UNKNOWN, stays_unknown=stays_unknown))
        elif service.is_working and final.is_working:
            impacts.append(_passing_impact(service, results))
        elif service.is_working and not service.main.orphaned:
            # A service is disabled afterwards if it has lost its ticket, which no node brings back.
            until = tuple(stopped) if final.state is ServiceState.DOWN else ()
            impacts.append(ServiceImpact(service.name, ServiceEffect.STAYS_DOWN, (), until, final.has_only_standbys))
        elif final.is_working:
            impacts.append(_starting_impact(final, results))
        elif final.state is ServiceState.DOWN and is_cold:
            impacts.append(_cold_start_impact(final))
        elif final.state is ServiceState.DOWN:
            impacts.append(ServiceImpact(service.name, ServiceEffect.ALREADY_DOWN))
    return tuple(_with_counts(impact, results) for impact in impacts)


def _is_acted_on(service: PacemakerService, simulations: Sequence[Simulation]) -> bool:
    names = {resource.name for resource in (*service.resources, *service.implicit)}
    return any(action.resource in names for simulation in simulations for action in simulation.actions)


def _starting_impact(final: PacemakerService, results: Sequence[_StageResult]) -> ServiceImpact:
    """Return the outcome for a service that is down before the change. Once it has started, it has clients again."""
    for index, result in enumerate(results):
        if result.takes_down(final.name):
            return _passing_impact(result.before[final.name], results[index:])
    return ServiceImpact(final.name, ServiceEffect.STARTS, _place(final))


def _cold_start_impact(final: PacemakerService) -> ServiceImpact:
    """Return the outcome for a service that is still down when the simulation of a cold start ends."""
    if not final.main.managed:  # it may have kept running without Pacemaker, which only the probes will show
        return ServiceImpact(final.name, ServiceEffect.UNKNOWN, stays_unknown=True)
    if final.has_only_standbys:
        return ServiceImpact(final.name, ServiceEffect.STARTS, lacks_primary=True)
    return ServiceImpact(final.name, ServiceEffect.ALREADY_DOWN)


def _with_counts(impact: ServiceImpact, results: Sequence[_StageResult]) -> ServiceImpact:
    service = results[0].before[impact.service]
    return replace(
        impact,
        interruptions=sum(result.takes_down(service.name) for result in results),
        stops=sum(bool(result.touched_instances(service)) for result in results),
        sources=_place(service),
    )


def _passing_impact(service: PacemakerService, results: Sequence[_StageResult]) -> ServiceImpact:
    """Return the outcome for a service that works before and after the change."""
    effect = ServiceEffect.KEEPS_RUNNING
    awaited: list[str] = []
    previous = service
    for result in results:
        current = result.after.get(service.name, previous)
        if not current.is_working:
            effect = ServiceEffect.INTERRUPTED
        elif not previous.is_working:
            awaited += result.stage.starting
        elif effect is not ServiceEffect.INTERRUPTED and result.interrupts(previous):
            if result.relocates(previous):
                effect = ServiceEffect.SWITCHES_OVER
            elif effect is ServiceEffect.KEEPS_RUNNING:
                effect = ServiceEffect.RESTARTS
        previous = current
    impact = ServiceImpact(service.name, effect)
    if effect is not ServiceEffect.KEEPS_RUNNING:
        impact = replace(impact, nodes=_place(previous), until=tuple(dict.fromkeys(awaited)))
    if any(result.delays_writes(service) for result in results):
        return replace(impact, writes_wait=True)
    may_wait = any(may_lose_synchronous_standby(service.main, result.lost_standbys(service)) for result in results)
    if may_wait or results[0].loses_unseen_standby(service):
        return replace(impact, writes_wait=True, is_wait_unknown=True)
    return impact


def _place(service: PacemakerService) -> tuple[str, ...]:
    return tuple(sorted(service.main.promoted or service.main.working))


def untouched_impacts(status: Pacemaker, *, ends_maintenance: bool) -> Iterator[ServiceImpact]:
    """Yield the outcome for each service in a change during which Pacemaker takes no action.

    With `ends_maintenance`, Pacemaker acts afterwards on whatever it has found.
    """
    for service in status.services:
        if service.is_working:
            yield ServiceImpact(service.name, ServiceEffect.KEEPS_RUNNING)
        elif service.state is ServiceState.DOWN:
            yield ServiceImpact(service.name, ServiceEffect.ALREADY_DOWN)
        elif service.state is ServiceState.UNKNOWN:
            yield ServiceImpact(service.name, ServiceEffect.UNKNOWN, stays_unknown=not ends_maintenance)
