"""Finds the links that are down before a rollout, and that it cannot repair. Pure."""

from __future__ import annotations

from corotui.conf.semantic_diff import ChangeKind
from corotui.engine.predict.inputs import PlanInputs, ServiceActions


def broken_links(inputs: PlanInputs, actions: ServiceActions) -> tuple[int, ...]:
    """Return the links that are down between two members. The rollout does not wait for them."""
    if inputs.ring is None or not (actions.moved_nodes or _leaves_paths_alone(actions)):
        return ()
    down: set[int] = set()
    for view in inputs.ring.nodes:
        if view.name in inputs.main_ring:
            down.update(link.link for link in view.links if link.peer in inputs.main_ring and not link.connected)
    return tuple(sorted(down))


def _leaves_paths_alone(actions: ServiceActions) -> bool:
    """True if the rollout only removes nodes or reloads values. A new path, or a restart, must be verified."""
    for change in actions.changes:
        if change.apply_method != "reload" or change.kind not in (ChangeKind.VALUE, ChangeKind.NODE_REMOVED):
            return False
    return bool(actions.changes)
