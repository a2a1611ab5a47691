"""What the checks of a node's repeated restarts have in common. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise

from corotui.diagnosis.doctor.collect.context import DiagnosisContext

GRACE = 10.0
"""Seconds by which a repetition may be late."""


def is_overdue(times: Sequence[float], now: float) -> bool:
    """True if something that happened at these times, at least twice, should have happened again by now."""
    pause = max(later - earlier for earlier, later in pairwise(times[-3:]))
    return now - times[-1] > 1.5 * pause + GRACE


def disturbed_by_node(context: DiagnosisContext, node: str) -> tuple[str, ...]:
    """Return a node and all services, each of which may move or lose an instance when the node leaves."""
    names = [node]
    for state in filter(None, (other.pacemaker for other in context.nodes)):
        names += [service.name for service in state.services]
        names += [resource.name for resource in state.resources]
    return tuple(dict.fromkeys(names))
