"""Selects the monitor's diagnoses that still apply, for `status`, which does not diagnose. Pure."""

from collections.abc import Iterable

from corotui.cluster.basis import SEEN
from corotui.cluster.extent import lasting
from corotui.cluster.finding import Finding, Severity
from corotui.cluster.finding_codes import part_of
from corotui.cluster.subject import Part, Subject
from corotui.diagnosis.doctor.assess.assessment import explains
from corotui.diagnosis.doctor.assess.stored.selection import final_diagnoses, observation_of
from corotui.diagnosis.doctor.guidance import explains_more
from corotui.diagnosis.doctor.parts import recorded_finding
from corotui.monitor.model import Ring, RingEvent
from corotui.past.ring.lasting import has_lasted

_NO_QUORUM = Finding(Severity.ERROR, "", "", about=(Subject(Part.QUORUM),), basis=SEEN)


def recorded_causes(events: Iterable[RingEvent], ring: Ring) -> list[RingEvent]:
    """Return the causes from the last diagnosis of each node's part in the ring, if its fault has lasted since."""
    if ring.healthy:
        return []
    if ring.stability is None or not ring.stability.observed:
        return []  # only the logs show a recovery while nothing was monitoring
    latest: dict[tuple[str | None, str | None], RingEvent] = {}
    for event in final_diagnoses(events):
        if not is_about_ring(event):
            continue  # corosync's log would not show its end
        # No event says that a cause has gone, but the one that is found in its place has an event.
        latest = {key: earlier for key, earlier in latest.items() if not _replaces(event, earlier)}
        latest[event.fields.code, event.node] = event
    causes = []
    for event in latest.values():
        code = event.fields.code or ""
        if part_of(code) is Part.MACHINE:
            continue  # `status` sees for itself whether a machine answers
        if explains_more(code, event.node, ring) and not has_ended(event, ring):
            causes.append(event)
    return causes


def is_about_ring(event: RingEvent) -> bool:
    """True if the diagnosed problem can cost a node its membership."""
    return bool(event.fields.code) and explains(recorded_finding(event.fields.code or ""), _NO_QUORUM)


def has_ended(event: RingEvent, ring: Ring) -> bool:
    """True if the ring's past shows that the fault of a diagnosis is over, or that another one has followed it."""
    if ring.stability is None:
        return False
    observed = observation_of(event)
    return not has_lasted(lasting(observed.since, observed.until, [event.node or ""]), ring.stability.past)


def _replaces(event: RingEvent, earlier: RingEvent) -> bool:
    is_same_node = event.node is None or earlier.node is None or event.node == earlier.node
    return is_same_node and observation_of(event).since > observation_of(earlier).since
