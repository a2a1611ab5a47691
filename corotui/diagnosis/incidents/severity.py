"""How much an incident matters. Pure."""

from collections.abc import Iterable
from enum import IntEnum

from corotui.diagnosis.incidents.model import Incident, IncidentKind, LoggedChangeKind
from corotui.diagnosis.incidents.present import last_onset
from corotui.past.statements import DowntimeEnding, FenceOutcome

_BY_A_PERSON = (LoggedChangeKind.COMMAND, LoggedChangeKind.CONFIGURATION)
_ONLY_MOVES = (IncidentKind.SERVICE_INTERRUPTED, IncidentKind.DAEMON_STOPPED, IncidentKind.ORDERLY_REBOOT)


class IncidentSeverity(IntEnum):
    """From least to most severe."""

    PLANNED = 0
    DELIBERATE = 1
    """A test, a requested fencing, or the direct effect of a change of the configuration."""
    UNEXPLAINED = 2
    """Something was stopped or moved in an orderly way, and the logs do not show who wanted that."""
    HARMLESS_FAILURE = 3
    FAILURE = 4
    LOSS_OF_NODE = 5

    @property
    def is_failure(self) -> bool:
        return self >= IncidentSeverity.HARMLESS_FAILURE

    @property
    def is_deliberate(self) -> bool:
        return self <= IncidentSeverity.DELIBERATE


def severity_of(incident: Incident) -> IncidentSeverity:
    kind = incident.kind
    if incident.planned:
        return IncidentSeverity.PLANNED
    if incident.is_completed_request or _follows_own_change(incident):
        return IncidentSeverity.DELIBERATE
    if kind in _ONLY_MOVES:
        # Repeated restarts are a failure, even if each one is orderly.
        return IncidentSeverity.UNEXPLAINED if incident.loop is None else IncidentSeverity.FAILURE
    is_harmless = kind is IncidentKind.TOKEN_LOST or (kind is IncidentKind.RESOURCE_FAILED and not incident.downtimes)
    if is_harmless and incident.loop is None:
        return IncidentSeverity.HARMLESS_FAILURE
    if kind in (IncidentKind.TOKEN_LOST, IncidentKind.RESOURCE_FAILED, IncidentKind.DAEMON_FAILED):
        return IncidentSeverity.FAILURE
    return IncidentSeverity.LOSS_OF_NODE


def _follows_own_change(incident: Incident) -> bool:
    """The result of a replay does not count here, because the severity decides which incidents are replayed."""
    if incident.kind is not IncidentKind.SERVICE_INTERRUPTED:
        return False
    if {downtime.ending for downtime in incident.downtimes} == {DowntimeEnding.REMOVED}:
        return True
    return any(change.is_cause and change.kind in _BY_A_PERSON for change in incident.changes)


def gravest(incidents: Iterable[Incident]) -> Incident | None:
    """Return the most severe incident. Of equally severe ones, it is the latest."""
    return max(reversed(list(incidents)), key=lambda item: (severity_of(item), last_onset(item)), default=None)


def unfenced_targets(incident: Incident) -> list[str]:
    """Return the nodes whose fencing has failed."""
    return list(dict.fromkeys(item.target for item in incident.fencings if item.outcome is FenceOutcome.FAILED))
