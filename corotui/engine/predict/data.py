"""Decides whether a change of the primary loses data, and where the operator's readiness commands must pass. Pure."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace

from corotui.cluster.finding import Severity
from corotui.cluster.operator_commands import in_sentence
from corotui.cluster.phrasing import MAX_NAMES, format_list
from corotui.resets.consequences import StackRisk
from corotui.stack.pacemaker.agents import Software, traits_of
from corotui.stack.pacemaker.data_loss import DataEffect, DataImpact, crash_impacts, worst_data_impacts
from corotui.stack.pacemaker.placement import leading_resource
from corotui.stack.pacemaker.replica import ReplicaState
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.services import PacemakerService
from corotui.stack.pacemaker.simulation import Simulation
from corotui.stack.pacemaker.status import Pacemaker


def with_replicas_of(state: Pacemaker, simulations: Sequence[Simulation]) -> tuple[Simulation, ...]:
    """Return the simulations with what the software has reported about their first state."""
    if not simulations:
        return ()
    replicas = {resource.name: resource.replicas for resource in state.resources}
    before = simulations[0].before
    resources = tuple(replace(item, replicas=replicas.get(item.name, {})) for item in before.resources)
    return replace(simulations[0], before=replace(before, resources=resources)), *simulations[1:]


def data_impacts(
    simulations: Sequence[Simulation], ready_commands: Mapping[str, str], *, checks_standbys: bool = False
) -> tuple[DataImpact, ...]:
    """Return the effect of successive simulations on the data. All are judged by the replicas before the first."""
    impacts: list[DataImpact] = []
    first = {resource.name: resource for resource in simulations[0].before.service_resources}
    for simulation in simulations:
        after = {resource.name: resource for resource in simulation.after.service_resources}
        for service in simulation.before.services:
            name = service.name
            for resource in service.resources:
                if resource.name in first and _loses_primary(resource, after.get(resource.name), simulation.before):
                    known = replace(resource, replicas=first[resource.name].replicas)
                    targets = _next_primaries(after[resource.name])
                    if not targets:
                        impacts += _vacancy_impacts(name, known, after[resource.name])
                    elif set(resource.serving).isdisjoint(simulation.fenced):
                        impacts += _switchover_impacts(name, known, targets, has_check=name in ready_commands)
                    else:
                        impacts += crash_impacts(name, known, targets)
            if name in ready_commands and nodes_to_check(service, simulation, checks_standbys=checks_standbys):
                impacts.append(readiness_impact(name, ready_commands[name]))
    return worst_data_impacts(impacts)


def readiness_impact(service: str, line: str) -> DataImpact:
    return DataImpact(service, DataEffect.CHECKED, in_sentence(line))


def _next_primaries(after: Resource) -> Sequence[str]:
    """Galera's agent gives every instance a score, so even one that a simulation leaves unpromoted will serve."""
    return after.nodes if traits_of(after.agent).software is Software.GALERA else after.serving


def _loses_primary(before: Resource, after: Resource | None, state: Pacemaker) -> bool:
    """True if a working primary gives up its role. A failover after an earlier loss is not a part of the change."""
    if after is None or not before.needs_promotion or not traits_of(before.agent).has_data:
        return False
    online = {node.name for node in state.nodes if node.online and not node.unclean}
    return bool(online.intersection(before.serving).difference(after.serving))


def _vacancy_impacts(service: str, before: Resource, after: Resource) -> Iterator[DataImpact]:
    """Yield the risks if no node is promoted. The agent can still choose any standby that runs, whatever its score.

    PAF does that even after the former primary has returned, in the election that precedes each promotion.
    """
    for node in after.working:
        replica = before.replicas.get(node)
        if replica is not None and replica.state.is_fault:
            yield DataImpact(service, DataEffect.AT_RISK, replica.describe(node))


def _switchover_impacts(
    service: str, resource: Resource, targets: Sequence[str], *, has_check: bool
) -> Iterator[DataImpact]:
    """A primary that is demoted sends its last writes, so a target that keeps up need not be synchronous."""
    for node in targets:
        replica = resource.replicas.get(node)
        if node not in resource.working:
            if node in resource.nodes:
                yield DataImpact(service, DataEffect.UNKNOWN, f"the instance on {node} has failed or is restarting")
            elif not traits_of(resource.agent).scores_after_sync:
                yield DataImpact(service, DataEffect.UNKNOWN, f"{node} will be promoted directly after its start")
        elif replica is None:
            continue  # the present primary, which is checked when the role returns to it
        elif replica.state is ReplicaState.IN_SYNC:
            # The redis agent demotes with REPLICAOF, which does not wait for the replicas as FAILOVER does.
            is_abrupt = traits_of(resource.agent).software is Software.REDIS
            reason = replica.describe(node)
            if traits_of(resource.agent).is_postgresql:  # a promoted standby has them empty
                reason += " (but unlogged tables will be empty)"
            yield DataImpact(service, DataEffect.CURRENT if is_abrupt else DataEffect.KEPT, reason)
        elif replica.state is not ReplicaState.UNKNOWN:
            yield DataImpact(service, DataEffect.AT_RISK, replica.describe(node))
        elif has_check and replica.is_unanswered:
            yield DataImpact(service, DataEffect.VOUCHED, replica.describe(node))
        elif not has_check and (replica.is_unanswered or node not in resource.promoted):
            yield DataImpact(service, DataEffect.UNKNOWN, replica.describe(node))


def nodes_to_check(service: PacemakerService, simulation: Simulation, *, checks_standbys: bool) -> list[str]:
    """Return the nodes that take a service over. With `checks_standbys`, add those left when an instance stops."""
    after = next((item for item in simulation.after.services if item.name == service.name), None)
    if after is None:
        return []
    old = leading_resource(service)
    new = leading_resource(after)
    # A primary has the newest data even while its address is down.
    has_primary = old.needs_promotion and old.is_serving and new.is_serving
    if not has_primary and not (service.is_working and after.is_working):
        return []
    nodes: list[str] = []
    if not set(old.serving).issubset(new.serving):
        nodes += new.serving
    if checks_standbys and not set(old.working).issubset(new.working):
        nodes += [node for node in new.working if node not in new.serving]
    if old.is_clone:
        nodes = [node for node in nodes if node in old.working]  # an instance cannot be checked before its start
    hosts = simulation.after.container_hosts
    return [hosts.get(node) or node for node in nodes]


def misnamed_services(names: Collection[str], state: Pacemaker) -> Iterator[StackRisk]:
    """Yield a risk for each readiness command that can never run."""
    known = [service.name for service in state.services]
    for name in names:
        if name not in known:
            message = f"cluster.toml has a readiness command for {name}, which is not a service."
            advice = f"The services are {format_list(known, most=MAX_NAMES)}."
            yield StackRisk("service-not-found", Severity.ERROR, message, advice)
