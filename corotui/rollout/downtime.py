"""Keeps track of which services are down during a change, and since when. Pure."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, replace

from corotui.pacemaker.services import ServiceState
from corotui.rollout.assumptions import Assumptions
from corotui.rollout.deviations import down_services
from corotui.rollout.sample import Sample

_MAX_DELAY = 240.0
"""How much earlier than the first report of an outage its cause may have occurred, in seconds."""


@dataclass(frozen=True, slots=True)
class ServiceDowntime:
    """A time during which a service was down."""

    name: str
    since: float | None = None
    """When the outage was first recorded or seen, in Unix seconds. None if it began before the change."""
    until: float | None = None
    """When the service was seen working again, or None if it is still down."""


class DowntimeTracker:
    """Derives outages from successive samples. A service counts as down once two of them agree."""

    def __init__(self, assumed: Assumptions, planned: Collection[str], began: float) -> None:
        """`planned` are the services that the plan leaves down, and `began` is the Unix time of the change's start."""
        self._assumed = assumed
        self._planned = planned
        self._began = began
        self._last: dict[str, ServiceDowntime] = {}
        self._ended: list[ServiceDowntime] = []
        self._seen_down: dict[str, float] = {}

    @property
    def outages(self) -> tuple[ServiceDowntime, ...]:
        """All outages, whether or not they have ended. Those of one service are in order."""
        return (*self._ended, *self.ongoing)

    @property
    def ongoing(self) -> tuple[ServiceDowntime, ...]:
        """The services that are down now."""
        return tuple(outage for outage in self._last.values() if outage.until is None)

    @property
    def unplanned(self) -> list[str]:
        """The services that have gone down during the change, although the plan did not announce a lasting outage."""
        return [outage.name for outage in self.ongoing if outage.since is not None and outage.name not in self._planned]

    @property
    def needs_confirmation(self) -> bool:
        """True if only the last sample shows an outage."""
        return bool(self._seen_down.keys() - {outage.name for outage in self.ongoing})

    def assume_planned(self, since: float) -> None:
        """Count the services that the plan stops as down, although no sample shows that."""
        ongoing = {outage.name for outage in self.ongoing}
        self._last |= {name: ServiceDowntime(name, since) for name in self._planned if name not in ongoing}

    def update(
        self,
        sample: Sample,
        lost: Mapping[str, float],
        suspected_at: Callable[[str], Iterable[float]],
        detached: Collection[str] = (),
        away: Collection[str] = (),
    ) -> None:
        """Evaluate the next sample.

        `lost` has the time at which each lost node was first missed, and `suspected_at` returns the times at which
        checks of a resource failed. They can show that an outage began before Pacemaker knew of it. The `detached`
        nodes still run their services, which a restarted Pacemaker does not know. So may the nodes that are `away`.
        """
        now = sample.state.taken_at
        ongoing = {outage.name for outage in self.ongoing}
        down = down_services(self._assumed, sample, lost, away)
        down = [name for name in down if name in ongoing or self._earlier_hosts(name).isdisjoint(detached)]
        unknown = {service.name for service in sample.state.services if service.state is ServiceState.UNKNOWN}
        for name in sorted(ongoing.difference(down, unknown)):
            self._last[name] = replace(self._last[name], until=now)
            self._ended.append(self._last[name])
        for name in down:
            if name in self._seen_down and name not in ongoing:
                self._last[name] = ServiceDowntime(name, self._down_since(name, sample, lost, suspected_at))
        self._seen_down = {name: self._seen_down.get(name, now) for name in down}

    def _earlier_hosts(self, name: str) -> set[str]:
        """Return corotui's names of the nodes that ran a service, or its primary, when the plan was made."""
        before = self._assumed.pacemaker
        for service in before.services if before else ():
            if service.name == name:
                return set(map(self._assumed.own_name, service.main.promoted or service.main.working))
        return set()

    def _down_since(
        self, name: str, sample: Sample, lost: Mapping[str, float], suspected_at: Callable[[str], Iterable[float]]
    ) -> float | None:
        """Return when a service was first seen down or failing, or None if it was down before the change."""
        before = self._assumed.pacemaker
        earlier = [service for service in before.services if service.name == name] if before else []
        if earlier and not earlier[0].is_working and name not in self._last:
            return None
        resources = {resource.name for service in earlier for resource in service.resources}
        times = [float(failure.at) for failure in sample.cib.history.failures if failure.resource in resources]
        for resource in resources:
            times += suspected_at(resource)
        times += [lost[node] for node in self._earlier_hosts(name) if node in lost]
        seen = self._seen_down[name]
        # An older failure belongs to another outage, or has the time of a node whose clock is wrong.
        earliest = max(self._began, seen - _MAX_DELAY, self._last.get(name, ServiceDowntime(name)).until or 0.0)
        return min([seen, *(at for at in times if at >= earliest)])
