"""The moment, the nodes and the log files that a look at the logs is about. Pure."""

from collections.abc import Collection, Sequence
from dataclasses import field, replace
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
    calm_since: float = -inf
    """Without a moment, the time at which the last failure ended. Its lines would bury those that came after it."""

    def period(self, now: float) -> Extent:
        """Return the times that are read."""
        if self.at is None:
            return lasting(min(now, max(now - LENGTH, self.calm_since)), now)
        return lasting(self.at - LEAD, min(now, self.at + LENGTH))

    @property
    def unusual_periods(self) -> list[Extent]:
        """The times of the earlier troubles, with their causes and their last effects."""
        return [lasting(trouble.since - LEAD, trouble.until + _AFTERMATH) for trouble in self.earlier_troubles]

    def is_current(self, now: float) -> bool:
        """True if the period reaches the present, so that further lines can arrive."""
        return self.at is None or now < self.at + LENGTH


def services_focus(cib: Cib, now: float = 0.0, incidents: Sequence[Extent] = ()) -> LogFocus | None:
    """Return the focus of a cluster in which nothing has failed, or None if it has no service that could log."""
    configs = [config for name, config in cib.resources.items() if name in cib.agents and has_clients(config.agent)]
    if not configs:
        return None
    focus = LogFocus("the services", resources=tuple(configs[:_MAX_SERVICES]), is_narrow=True)
    ended = max((incident.until for incident in incidents), default=-inf) + _AFTERMATH
    if ended < now - LENGTH:
        return focus
    return replace(focus, earlier_troubles=tuple(incidents), calm_since=ended)


def troubles_of(subjects: Collection[str], incidents: Sequence[Extent]) -> tuple[Extent, ...]:
    """Return the incidents of some nodes or resources."""
    always = lasting(-inf, subjects=subjects)
    return tuple(incident for incident in incidents if belongs_to(incident, always))
