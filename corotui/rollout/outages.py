"""Measures the outages of services from successive states of Pacemaker. Pure.

An outage is counted from the last state in which the service worked until the first in which it works again. That is
an upper bound, which also holds for a switchover that is shorter than the time between two queries.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum

from corotui.pacemaker.placement import hosts_of, leading_resource
from corotui.pacemaker.resource import PendingAction
from corotui.pacemaker.services import PacemakerService, ServiceState
from corotui.pacemaker.status import Pacemaker

_MAX_OUTAGES = 5_000


class OutageCause(StrEnum):
    """What began an outage. The values appear in JSON and in the journal."""

    CHANGE = "change"
    FAILURE = "failure"
    """A resource or a node failed, although the change did not plan that."""
    SOMEONE_ELSE = "someone-else"
    """A constraint, a standby or a stop that is not part of the change."""
    EARLIER = "earlier"
    """The service was down when the change began."""
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True)
class LastWorking:
    """When and where a service was last seen working."""

    at: float
    hosts: tuple[str, ...]
    is_down: bool = False
    """True if the service has been seen down since."""


@dataclass(frozen=True, slots=True)
class MeasuredOutage:
    """One interval in which a service was down, in Unix seconds by this machine's clock."""

    service: str
    since: float
    until: float | None
    """None if the service is still down."""
    sources: tuple[str, ...] = ()
    targets: tuple[str, ...] = ()
    cause: OutageCause = OutageCause.UNKNOWN
    is_upper_bound: bool = True
    """True if the time of a query stands in for that of an operation, so the outage may have been shorter."""


@dataclass(frozen=True, slots=True)
class Availability:
    """What is known about the services during a change."""

    services: Mapping[str, LastWorking] = field(default_factory=dict)
    ended: tuple[MeasuredOutage, ...] = ()

    @property
    def outages(self) -> tuple[MeasuredOutage, ...]:
        """The outages that have ended, and then those that have not."""
        down = {name: last for name, last in self.services.items() if last.is_down}
        return (*self.ended, *(MeasuredOutage(name, last.at, None, last.hosts) for name, last in down.items()))

    def after(self, state: Pacemaker, moving: Collection[str]) -> Availability:
        """Return the availability with one more state. A change of place interrupts only the services in `moving`.

        Any other service may have migrated live, or is a clone with several instances.
        """
        services = dict(self.services)
        ended = list(self.ended)
        for service in state.services:
            name = service.name
            last = services.get(name)
            if service.state is ServiceState.DISABLED:
                services.pop(name, None)
            elif _serves_clients(service):
                hosts = hosts_of(service, state)
                if last is not None and (last.is_down or (name in moving and hosts != last.hosts)):
                    ended.append(MeasuredOutage(name, last.at, state.taken_at, last.hosts, hosts))
                services[name] = LastWorking(state.taken_at, hosts)
            elif last is not None:
                services[name] = replace(last, is_down=True)
        return Availability(services, tuple(ended[:_MAX_OUTAGES]))


def _serves_clients(service: PacemakerService) -> bool:
    """Pacemaker lists a primary as promoted until its demotion has finished."""
    if not service.is_working:
        return False
    resource = leading_resource(service)
    if not resource.needs_promotion:
        return True
    changing = (PendingAction.DEMOTING, PendingAction.PROMOTING)
    return any(resource.transitions.get(node) not in changing for node in resource.promoted)
