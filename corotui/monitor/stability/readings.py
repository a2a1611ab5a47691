"""Collects what only monitoring can see: sampled waits, latency, the nodes' load and the services' states. Pure."""

from collections.abc import Iterable
from dataclasses import astuple
from typing import Final

from corotui.monitor.model import Ring, responding_views
from corotui.monitor.services.check_result import shown_state
from corotui.past.ring.model import NodeLoad, RingReading, ServiceTransition
from corotui.stack.pacemaker.services import ServiceState

READING_INTERVAL: Final = 10.0
_MAX_READINGS = 720  # two hours; the history has the older ones
_MAX_CHANGES = 5_000


def highest[N: (int, float)](values: Iterable[N | None]) -> N | None:
    """Return the highest of the values that are known."""
    return max((value for value in values if value is not None), default=None)


def highest_load(loads: Iterable[NodeLoad]) -> NodeLoad:
    """Return the highest value of each figure."""
    return NodeLoad(*map(highest, zip(*map(astuple, loads), strict=True)))


class ReadingLog:
    """The readings and the changes of the services since monitoring began."""

    def __init__(self) -> None:
        self.readings: tuple[RingReading, ...] = ()
        self.services: tuple[ServiceTransition, ...] = ()
        self._loads: dict[str, NodeLoad] = {}
        self._seen: dict[str, NodeLoad] = {}
        self._states: dict[str, tuple[str, str]] = {}
        self._source: tuple[object, frozenset[str]] = (None, frozenset())
        self.failing: frozenset[str] = frozenset()
        """The started services whose check fails."""

    def observe(self, ring: Ring, now: float) -> bool:
        """Note a cluster state. Return True if that has added something."""
        views = responding_views(ring.nodes)
        for view in views:
            if view.load is not None and view.load is not self._seen.get(view.name):
                self._seen[view.name] = view.load
                self._loads[view.name] = highest_load((view.load, self._loads.get(view.name, view.load)))
        has_changed = self._observe_services(ring, now)
        if not views or (self.readings and 0 <= now - self.readings[-1].at < READING_INTERVAL):
            return has_changed
        latency = highest(link.latency for view in views for link in view.links)
        reading = RingReading(now, highest(load.wait for load in self._loads.values()), latency, self._loads)
        self.readings = (*self.readings[1 - _MAX_READINGS :], reading)
        self._loads = {}
        return True

    def _observe_services(self, ring: Ring, now: float) -> bool:
        state = ring.pacemaker
        if state is self._source[0] and self.failing == self._source[1]:
            return False
        self._source = (state, self.failing)
        states = {}
        for service in ring.services:
            nodes = service.main.promoted if service.main.needs_promotion else service.main.nodes
            shown = shown_state(service, self.failing)
            states[service.name] = (shown.value, nodes[0] if len(nodes) == 1 else "")
        missing = "" if state is not None and state.resources else ServiceState.UNKNOWN.value
        states |= {name: (missing, "") for name, known in self._states.items() if name not in states and known[0]}
        changes = [ServiceTransition(now, name, *new) for name, new in states.items() if self._states.get(name) != new]
        self._states |= states
        self.services = (*self.services, *changes)[-max(_MAX_CHANGES, len(states)) :]
        return bool(changes)
