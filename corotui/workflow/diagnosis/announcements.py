"""Turns the problems of successive diagnoses into events, so that each fault has one."""

import time
from dataclasses import field

from corotui.classes import dataclass
from corotui.cluster.finding import TRANSIENT_CODES, UNEXPLAINED, Finding, FindingKey, Severity
from corotui.cluster.finding_codes import part_of
from corotui.cluster.phrasing import excerpt
from corotui.cluster.text import outgoing_text
from corotui.diagnosis.doctor.assess.stored.for_incidents import kept_cause
from corotui.diagnosis.doctor.assess.stored.for_status import has_ended, is_about_ring
from corotui.diagnosis.doctor.guidance import Diagnosis
from corotui.diagnosis.doctor.parts import COMING_AND_GOING
from corotui.monitor.diagnosis_trigger import symptoms_of
from corotui.monitor.events.kinds import EventFields, EventKind
from corotui.monitor.health import flapping_now
from corotui.monitor.model import Ring, RingEvent
from corotui.monitor.pacemaker_checks.codes import FAILED

_MAX_EVENTS = 5  # for one diagnosis
_MAX_TEXT = 400  # characters


@dataclass
class Announcements:
    """The events of the problems that have lasted since the cluster was last healthy."""

    _events: dict[FindingKey, RingEvent] = field(default_factory=dict)
    _earlier: frozenset[FindingKey] = frozenset()
    """The problems of the previous diagnosis."""

    def events_for(self, diagnosis: Diagnosis, ring: Ring) -> list[RingEvent]:
        """Return an event for each problem of a complete diagnosis that is new."""
        current = frozenset(finding.key for finding in diagnosis.problems)
        # A problem can be missing from one diagnosis, for example while Pacemaker is busy.
        for key in self._events.keys() - current - self._earlier:
            self._forget(key)
        events = []
        for finding in diagnosis.problems[:_MAX_EVENTS]:
            if finding.code in TRANSIENT_CODES and finding.code != UNEXPLAINED:
                continue
            event = diagnosed_event(finding, diagnosis.guidance.step_for(finding), diagnosis.at)
            if self._is_reliable(finding, diagnosis, ring) and _is_new(event, self._events.get(finding.key), ring):
                self._events[finding.key] = event
                events.append(event)
        self._earlier = current
        return events

    def _forget(self, key: FindingKey) -> None:
        """`status` shows a node's last recorded cause, so the causes that this one has displaced are recorded again."""
        gone = self._events.pop(key, None)
        if gone is None or not is_about_ring(gone):
            return
        for other, event in list(self._events.items()):
            if event.node == gone.node and event.at < gone.at and is_about_ring(event):
                del self._events[other]

    def _is_reliable(self, finding: Finding, diagnosis: Diagnosis, ring: Ring) -> bool:
        """Evidence from a cluster that was changing can mislead.

        A flapping one is always changing, so two diagnoses that agree count too, and so does a certain cause that the
        overview still shows.
        """
        if diagnosis.is_about(ring):
            return True
        if finding.key in self._earlier and symptoms_of(ring):
            return True
        return finding.certain and finding in diagnosis.lasting_causes(ring)


def _is_new(event: RingEvent, earlier: RingEvent | None, ring: Ring) -> bool:
    """True if a problem had no event, has become the next step, or is the cause of another fault of its node."""
    if earlier is None or (event.fields.next_step and not earlier.fields.next_step):
        return True
    if part_of(event.fields.code or "") in COMING_AND_GOING or flapping_now(ring):
        return False  # a loop is one fault
    return is_about_ring(event) and has_ended(earlier, ring) and not has_ended(event, ring)


def diagnosed_event(finding: Finding, step: str, since: float | None = None) -> RingEvent:
    """Return the event for a problem. The history stores its texts, so their secrets are removed."""
    kept = kept_cause(finding, time.time())
    is_partial = finding.severity is not Severity.ERROR and bool(finding.links)
    fields = EventFields(
        nodes=kept.nodes,
        link=finding.links[0] if is_partial else None,
        resource=finding.place if finding.code == FAILED else None,
        evidence=kept.proof or None,
        code=finding.code,
        title=kept.title,
        is_certain=finding.certain,
        next_step=excerpt(outgoing_text(step), _MAX_TEXT) or None,
        since=since,
    )
    return RingEvent(kept.at, EventKind.DIAGNOSED, finding.severity, finding.node, fields)
