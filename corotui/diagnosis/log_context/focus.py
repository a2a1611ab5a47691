"""The moment, the nodes and the log files that a look at the logs is about. Pure."""

from collections.abc import Collection, Sequence
from dataclasses import field
from math import inf
from typing import Final

from corotui.classes import dataclass
from corotui.cluster.extent import Extent, belongs_to, lasting
from corotui.stack.pacemaker.agents import has_clients
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.resource_config import ResourceConfig

LEAD: Final = 120.0
"""The seconds before a moment in which its cause is searched."""
LENGTH: Final = 900.0
"""The seconds after a moment that are read. Without a moment, so many seconds before now are read."""
SHORT_LEAD: Final = 20.0
"""The same soon after another fault. Its errors go on until its repair, and the repair has lines of its own."""
_OWN_ONSET = 15.0  # seconds by which the monitor can notice a fault later than the logs
_AFTERMATH = 5.0  # seconds after an earlier failure
_MAX_SERVICES = 40


@dataclass(frozen=True, slots=True)
class LogFocus:
    """The subject of a look at the logs. Times are by this machine's clock."""

    title: str
    """The subject, such as the name of a service."""
    nodes: tuple[str, ...] = ()
    """The nodes on which it has failed, or else runs. The other nodes count as healthy, unless this is empty."""
    at: float | None = None
    """When the trouble began, or None if there is none or its beginning is unknown."""
    what: str = ""
    """What happened at that moment."""
    resources: tuple[ResourceConfig, ...] = field(default=(), compare=False)
    earlier_troubles: tuple[Extent, ...] = field(default=(), compare=False)
    """The lines of an earlier failure are not usual. Otherwise a second attempt would hide its own error."""
    is_narrow: bool = False
    """True if only the logs of the resources are read, and not those of all programs."""
    troubles: tuple[Extent, ...] = field(default=(), compare=False)
    """The recent faults of any subject, which may include this one. The period has no lines of the others."""

    def period(self, now: float) -> Extent:
        """Return the times that are read."""
        if self.at is None:
            return lasting(min(now, max(now - LENGTH, self._calm_since(now))), now)
        return lasting(self._lead_to(self.at), min(now, self._last_moment(self.at)))

    def _calm_since(self, at: float) -> float:
        """Return when the last fault that was over at a time logged its last effects."""
        return max((trouble.until for trouble in self.troubles if trouble.until <= at), default=-inf) + _AFTERMATH

    def _lead_to(self, at: float) -> float:
        """Return the earliest time at which the cause of a fault can have been logged."""
        calm_since = self._calm_since(at - _AFTERMATH)
        if calm_since <= at - 2 * LEAD:  # the repair of a fault can follow its last failure by minutes
            return at - LEAD
        unnoticed = max((config.monitor_interval for config in self.resources), default=0.0) + _AFTERMATH
        return min(max(calm_since, at - min(LEAD, max(SHORT_LEAD, unnoticed))), at - 1)

    def _last_moment(self, at: float) -> float:
        """Return the last time whose lines can be about the fault that began at a time, and not about the next one."""
        onset = lasting(at, at + _OWN_ONSET)
        ended = max((trouble.until for trouble in self.troubles if belongs_to(trouble, onset)), default=at)
        following = min((trouble.since for trouble in self.troubles if trouble.since > ended), default=inf)
        return min(at + LENGTH, max(min(ended + _AFTERMATH, following), following - SHORT_LEAD))

    @property
    def unusual_periods(self) -> list[Extent]:
        """The times of the earlier troubles, with their causes and their last effects."""
        return [lasting(self._lead_to(item.since), item.until + _AFTERMATH) for item in self.earlier_troubles]

    def is_current(self, now: float) -> bool:
        """True if the period reaches the present, so that further lines can arrive."""
        return self.at is None or now < self._last_moment(self.at)


def services_focus(cib: Cib, now: float = 0.0, incidents: Sequence[Extent] = ()) -> LogFocus | None:
    """Return the focus of a cluster in which nothing has failed, or None if it has no service that could log."""
    configs = [config for name, config in cib.resources.items() if name in cib.agents and has_clients(config.agent)]
    if not configs:
        return None
    is_calm = all(incident.until + _AFTERMATH < now - LENGTH for incident in incidents)
    troubles = () if is_calm else tuple(incidents)
    resources = tuple(configs[:_MAX_SERVICES])
    return LogFocus("the services", resources=resources, earlier_troubles=troubles, is_narrow=True, troubles=troubles)


def troubles_of(subjects: Collection[str], incidents: Sequence[Extent]) -> tuple[Extent, ...]:
    """Return the incidents of some nodes or resources."""
    always = lasting(-inf, subjects=subjects)
    return tuple(incident for incident in incidents if belongs_to(incident, always))
