"""Predicts what happens to the resources of a node on which Pacemaker stops. Pure."""

from collections.abc import Collection, Mapping

from corotui.engine.nodes.service import PacemakerState
from corotui.engine.predict.impact import ResourceEffect, ResourceImpact
from corotui.engine.requests import StartOrder


def resource_impacts(
    states: Mapping[str, PacemakerState],
    stopping: Collection[str],
    order: StartOrder,
    *,
    is_unmanaged: bool = False,
    leaving: Collection[str] = (),
) -> tuple[ResourceImpact, ...]:
    """Return the effect on the resources of each node in `stopping` when Pacemaker stops there.

    `is_unmanaged` is True if Pacemaker is in maintenance mode. `leaving` are the nodes that do not rejoin.
    """
    running = {name: state for name, state in states.items() if state.running}
    stops_everywhere = order is StartOrder.TOGETHER and running.keys() <= set(stopping)
    impacts = []
    for name, state in running.items():
        if name not in stopping or not state.resources:
            continue
        resources = state.resources
        unmanaged = resources if is_unmanaged else state.unmanaged
        if name in leaving and unmanaged:
            impacts.append(ResourceImpact(name, unmanaged, ResourceEffect.LEFT_RUNNING))
            resources = tuple(resource for resource in resources if resource not in unmanaged)
            if not resources:
                continue
        if unmanaged == resources:
            effect = ResourceEffect.UNMANAGED
        elif stops_everywhere:
            effect = ResourceEffect.STOPPED
        else:
            effect = ResourceEffect.MOVED
        impacts.append(ResourceImpact(name, resources, effect, state.seconds))
    return tuple(impacts)
