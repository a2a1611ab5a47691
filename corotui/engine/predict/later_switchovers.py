"""Predicts the switchover that follows a change once a preferred standby has its promotion score.

An agent sets that score only when the standby replicates, which is after the transition that a simulation shows.
"""

from collections.abc import Iterator, Sequence

from corotui.cluster.phrasing import MAX_NAMES, format_list
from corotui.stack.pacemaker.agents import traits_of
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.cib_history import NodeAttribute
from corotui.stack.pacemaker.graph import ActionKind
from corotui.stack.pacemaker.placement import changed_primaries
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.scenario import Scenario
from corotui.stack.pacemaker.simulation import Simulate, Simulation
from corotui.stack.pacemaker.values import INFINITY, PROMOTION_SCORE

_LOWEST_SCORE = 1


async def simulate_later_switchovers(
    simulations: Sequence[Simulation], run_scheduler: Simulate
) -> tuple[Simulation, ...]:
    """Return the simulation of the switchovers that follow these simulations, if any. Raises as `simulate` does."""
    if not simulations or not _has_preferences(simulations[-1].cib.config):
        return ()
    scores = tuple(_later_scores(simulations))
    if not scores:
        return ()
    later = await run_scheduler(simulations[-1].cib, Scenario(gains_attributes=scores))
    return (later,) if any(changed_primaries(later.before, later.after)) else ()


def later_warnings(later: Sequence[Simulation]) -> Iterator[str]:
    """Yield a warning for each switchover in the result of `simulate_later_switchovers`."""
    for simulation in later:
        for name, old, new in changed_primaries(simulation.before, simulation.after):
            first = format_list(old, most=MAX_NAMES)
            final = format_list(new, most=MAX_NAMES) or "another node"
            yield (
                f"{name} will not stay on {first}. The constraints prefer {final}, so Pacemaker will switch over once "
                "that standby is in sync, possibly after this command has ended. A higher resource-stickiness would "
                "prevent that."
            )


def _has_preferences(config: Cib) -> bool:
    """Without a preference, the primary stays, because agents give it the highest score."""
    return bool(config.preferences) or any(item.rule or item.score > -INFINITY for item in config.locations)


def _later_scores(simulations: Sequence[Simulation]) -> Iterator[NodeAttribute]:
    """Yield the scores of each resource with a standby that the change starts, or gives its primary back."""
    working = {service.name for service in simulations[0].before.services if service.is_working}
    started: set[tuple[str, str]] = set()
    for simulation in simulations:
        started.update((item.resource, item.node) for item in simulation.actions if item.kind is ActionKind.START)
    last = simulations[-1]
    for service in last.after.services:
        resource = service.main
        if not service.is_working or len(resource.promoted) != 1:
            continue
        standbys = [node for node in resource.working if node not in resource.promoted]
        if service.name in working:  # the change does nothing for a standby that has failed to follow so far
            standbys = [node for node in standbys if (resource.name, node) in started]
        yield from _scores_in_sync(resource, standbys, last.cib.config)


def _scores_in_sync(resource: Resource, standbys: Sequence[str], config: Cib) -> Iterator[NodeAttribute]:
    """Yield the scores that the agent will set once these standbys are in sync."""
    traits = traits_of(resource.agent)
    if traits.election is not None:  # its standbys get a usable score only after the loss of the primary
        return
    scores = {node: config.promotion_score(resource.name, node) for node in resource.working}
    unrated = []
    for node in standbys:
        score = scores[node]
        if score is None or -INFINITY < score < 0:
            unrated.append(node)
    if not unrated:
        return
    (primary,) = resource.promoted
    others = [score for node, score in scores.items() if node != primary and score is not None]
    standby_score = max((traits.standby_score, _LOWEST_SCORE, *others))
    name = f"{PROMOTION_SCORE}{resource.name}"
    for node in unrated:
        yield NodeAttribute(node, name, str(standby_score))
    yield NodeAttribute(primary, name, str(max(scores[primary] or 0, standby_score + 1)))
