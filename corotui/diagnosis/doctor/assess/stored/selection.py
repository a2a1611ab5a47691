"""The time and the subject of a recorded diagnosis, and whether a later one has corrected it. Pure."""

from collections.abc import Iterable
from operator import attrgetter
from typing import Final

from corotui.cluster.extent import Extent, lasting
from corotui.cluster.finding import Finding
from corotui.cluster.finding_codes import part_of
from corotui.cluster.subject import Part
from corotui.diagnosis.doctor.assess.assessment import explains
from corotui.diagnosis.doctor.parts import recorded_finding
from corotui.monitor.events.kinds import EventKind
lazy from corotui.monitor.model import RingEvent

SECOND_LOOK: Final = 20.0
"""The seconds within which the monitor begins to repeat its first diagnosis of a fault."""
_USUAL_DURATION = 15.0  # seconds for a diagnosis whose beginning was not stored
_MAX_COMPARED = 20  # later events


def final_diagnoses(events: Iterable[RingEvent]) -> list[RingEvent]:
    """Return the diagnoses, oldest first, without those whose own cause was found moments later.

    Counters that span the beginning of a fault show a lost address or a new rule as mere packet loss.
    """
    diagnoses = sorted((event for event in events if event.kind is EventKind.DIAGNOSED), key=attrgetter("at"))
    final = []
    for position, event in enumerate(diagnoses, 1):
        if not _is_corrected(event, diagnoses[position : position + _MAX_COMPARED]):
            final.append(event)
    return final


def observation_of(event: RingEvent) -> Extent:
    """Return when the doctor examined the nodes. It found the problem at some time in between."""
    since = event.at - _USUAL_DURATION if event.fields.since is None else event.fields.since
    return lasting(since, event.at, diagnosed_nodes(event))


def diagnosed_nodes(event: RingEvent) -> tuple[str, ...]:
    return event.fields.nodes or ((event.node,) if event.node else ())


def _is_corrected(event: RingEvent, later: Iterable[RingEvent]) -> bool:
    for other in later:
        if observation_of(other).since - event.at > SECOND_LOOK:
            break
        part = part_of(other.fields.code or "")
        if part is Part.NODE:
            continue  # it explains everything on its node, but a slow boot can also follow the fencing for the fault
        if part is not part_of(event.fields.code or "") and explains(_as_finding(other), _as_finding(event)):
            return True
    return False


def _as_finding(event: RingEvent) -> Finding:
    links = () if event.fields.link is None else (event.fields.link,)
    return recorded_finding(event.fields.code or "", diagnosed_nodes(event), links)
