"""Decides when the state of the services is too old to act on. Pure."""

from typing import Final

from corotui.monitor.model import Ring
from corotui.stack.pacemaker.status import PacemakerStatus

SERVICES_STALE_AFTER: Final = 25.0
"""Seconds after which the state of the services counts as stale. A quiet cluster is queried every 10 s."""


def stale_services_time(ring: Ring, now: float) -> float | None:
    """Return when the services were last read if that is too long ago, otherwise None."""
    has_failed = ring.pacemaker is not None and ring.pacemaker.standing is PacemakerStatus.UNKNOWN
    states = (ring.ha,) if has_failed else (ring.pacemaker, ring.ha)
    times = [state.taken_at for state in states if state is not None and state.taken_at]
    return min(times) if times and now - min(times) > SERVICES_STALE_AFTER else None
