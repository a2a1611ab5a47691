"""The form in which an event is stored in the history and sent to hooks."""

from collections.abc import Iterable
from dataclasses import replace

from corotui.cluster.masked_values import ValueMask
from corotui.monitor.events.kinds import EventKind
from corotui.monitor.model import RingEvent


def masked_events(events: Iterable[RingEvent], cluster: object = None) -> list[RingEvent]:
    """Return the events without the values in other programs' text. `cluster` has further names, as a `Ring` does."""
    events = list(events)
    if not events:
        return []
    mask = ValueMask(events, cluster)
    masked = []
    for event in events:
        result = mask.apply(event)
        if event.kind is EventKind.OPERATION:  # its title is corotui's own, and can name a node that has left
            result = replace(result, fields=replace(result.fields, title=event.fields.title))
        masked.append(result)
    return masked
