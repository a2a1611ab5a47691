"""Marks the failures of links for which the doctor has found a setting as the cause. Pure."""

from collections import deque
from dataclasses import replace

from corotui.cluster.extent import belongs_to, moment
from corotui.cluster.finding_codes import part_of
from corotui.cluster.subject import Part
from corotui.monitor.events.kinds import EventKind
from corotui.monitor.model import RingEvent
from corotui.past.ring.model import Disturbance, DisturbanceKind, KnownCause

_MAX_KEPT = 200  # the history has the older marks
_SETTINGS = (Part.ADDRESS, Part.SUBNET, Part.ROUTE, Part.FILTER, Part.QUEUE)
_DISABLED = "interface-down"  # unlike a lost carrier, which is how a bad cable flaps


class DiagnosedSettings:
    """The recent diagnoses that have found a setting which breaks a link."""

    def __init__(self) -> None:
        self._events: deque[RingEvent] = deque(maxlen=_MAX_KEPT)

    def note(self, event: RingEvent) -> None:
        """Keep the event if it is such a diagnosis."""
        code = event.fields.code or ""
        if event.kind is not EventKind.DIAGNOSED or not event.fields.is_certain:
            return
        if code == _DISABLED or part_of(code) in _SETTINGS:
            self._events.append(event)

    def explain(self, item: Disturbance) -> Disturbance:
        """Return the disturbance, with its explanation if it is the failure of a link that was diagnosed."""
        if item.kind is not DisturbanceKind.LINK_FAILURE or item.is_explained:
            return item
        for event in self._events:
            is_same_link = item.link is None or event.fields.link in (None, item.link)
            if is_same_link and belongs_to(moment(event.at, event.fields.nodes), item.extent):
                return replace(item, explained_by=KnownCause.SETTING)
        return item
