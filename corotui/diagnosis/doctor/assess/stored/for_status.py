"""Selects the monitor's diagnoses that still apply, for `status`, which does not diagnose. Pure."""

from __future__ import annotations

from collections.abc import Iterable

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Finding, Severity
from corotui.cluster.finding_codes import part_of
from corotui.cluster.subject import Part, Subject
from corotui.diagnosis.doctor.assess.assessment import explains
from corotui.diagnosis.doctor.assess.stored.selection import final_diagnoses
from corotui.diagnosis.doctor.guidance import explains_more
from corotui.diagnosis.doctor.parts import recorded_finding
from corotui.monitor.model import Ring, RingEvent
from corotui.monitor.stability.model import Interval, IntervalKind

_LEAVING = 30.0  # seconds after a diagnosis in which its node may still form a membership of its own
_NO_QUORUM = Finding(Severity.ERROR, "", "", about=(Subject(Part.QUORUM),), basis=SEEN)


def recorded_causes(events: Iterable[RingEvent], ring: Ring) -> list[RingEvent]:
    """Return the latest event of each diagnosed fault of the ring whose node has not recovered since."""
    if ring.healthy:
        return []
    if ring.stability is None or not ring.stability.observed:
        return []  # only the logs show a recovery while nothing was monitoring
    latest = {}
    for event in final_diagnoses(events):
        code = event.fields.code
        if not code or not explains_more(code, event.node, ring):
            continue
        if not _breaks_ring(code):
            continue  # corosync's log would not show its end
        if not any(_shows_recovery(interval, event) for interval in ring.stability.past.intervals):
            latest[code, event.node] = event
    return list(latest.values())


def _breaks_ring(code: str) -> bool:
    """`status` sees for itself whether a machine answers."""
    return part_of(code) is not Part.MACHINE and explains(recorded_finding(code), _NO_QUORUM)


def _shows_recovery(interval: Interval, diagnosed: RingEvent) -> bool:
    if diagnosed.node is not None and diagnosed.node not in interval.nodes:
        return False
    if interval.kind is not IntervalKind.MEMBERSHIP:
        return interval.has_ended and interval.until > diagnosed.at
    if diagnosed.node is not None and len(interval.nodes) > 1:
        return interval.since > diagnosed.at
    return interval.since > diagnosed.at + _LEAVING
