"""Reports the outages in the verdict for which neither Pacemaker nor a check has an event."""

from corotui.cluster.finding import Severity
from corotui.monitor.events.kinds import EventCause, EventFields, EventKind
from corotui.monitor.health import HealthKind
from corotui.monitor.model import Ring, RingEvent
from corotui.monitor.verdict.reasons import find_reasons

_CAUSES = {
    HealthKind.PROBE_FAILED: EventCause.PROBE_FAILED,
    HealthKind.WRITES_BLOCKED: EventCause.WRITES_BLOCKED,
    HealthKind.GUEST_DOWN: EventCause.GUEST_DOWN,
}


class OutageTracker:
    """Reports when such an outage begins, and when the service is known to work again."""

    def __init__(self) -> None:
        self._down_since: dict[tuple[HealthKind, str], float] = {}

    def update(self, ring: Ring, at: float) -> list[RingEvent]:
        """Return the events for a new state. An outage in the first state is one too, so that a hook reports it."""
        present = [(problem.kind, problem.subject) for problem in find_reasons(ring) if problem.kind in _CAUSES]
        events = []
        for kind, name in present:
            if (kind, name) not in self._down_since:
                self._down_since[kind, name] = at
                fields = EventFields(resource=name, cause=_CAUSES[kind])
                events.append(RingEvent(at, EventKind.SERVICE_DOWN, Severity.ERROR, fields=fields))
        for kind, name in list(self._down_since):
            if (kind, name) not in present and _is_known_to_work(ring, kind, name):
                fields = EventFields(resource=name, seconds=max(0.0, at - self._down_since.pop((kind, name))))
                events.append(RingEvent(at, EventKind.SERVICE_RESTORED, Severity.INFO, fields=fields))
        return events


def _is_known_to_work(ring: Ring, kind: HealthKind, name: str) -> bool:
    """A problem also disappears when its source has not answered."""
    if kind is HealthKind.PROBE_FAILED:
        return name in ring.clients and not ring.clients[name].error
    if kind is HealthKind.GUEST_DOWN:
        guests = ring.ha.guests if ring.ha is not None and ring.ha.is_current else ()
        return any(guest.name == name and guest.state == "started" for guest in guests)
    for resource in ring.pacemaker.resources if ring.pacemaker else ():
        if resource.name == name:
            return resource.is_serving and not any(replica.is_unanswered for replica in resource.replicas.values())
    return False
