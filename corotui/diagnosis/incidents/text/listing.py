"""The list of incidents: all of a short period, or the most severe of a long one with a count of the rest. Pure."""

from collections import Counter
from collections.abc import Sequence

from corotui.classes import dataclass
from corotui.cluster.phrasing import format_count, format_list
from corotui.diagnosis.incidents.model import Incident, IncidentKind
from corotui.diagnosis.incidents.present import last_onset
from corotui.diagnosis.incidents.selection import Selection
from corotui.diagnosis.incidents.severity import severity_of, unfenced_targets
from corotui.diagnosis.incidents.text import incident as text

_FAILED_FENCING = "failed fencing"
_NOUNS = {
    IncidentKind.FENCED: "fencing",
    IncidentKind.FENCING_FAILED: _FAILED_FENCING,
    IncidentKind.WATCHDOG_RESET: "watchdog reset",
    IncidentKind.UNEXPECTED_REBOOT: "unexpected reboot",
    IncidentKind.NODE_LOST: "lost node",
    IncidentKind.QUORUM_LOST: "quorum outage",
    IncidentKind.FENCING_DECIDED: "fencing decision",
    IncidentKind.RESOURCE_FAILED: "resource failure",
    IncidentKind.DAEMON_FAILED: "daemon failure",
    IncidentKind.TOKEN_LOST: "lost token",
    IncidentKind.SERVICE_INTERRUPTED: "service interruption",
    IncidentKind.DAEMON_STOPPED: "orderly stop",
    IncidentKind.ORDERLY_REBOOT: "orderly reboot",
}
_RESETS = (IncidentKind.FENCED, IncidentKind.WATCHDOG_RESET, IncidentKind.UNEXPECTED_REBOOT)


@dataclass(frozen=True, slots=True)
class Listing:
    """The incidents that get a row, and the others."""

    rows: Sequence[Incident]
    """Oldest first, unless `is_ranked`."""
    rest: Sequence[Incident]
    is_ranked: bool
    """True if there are more incidents than rows, so that the most severe come first."""


def list_incidents(selection: Selection, most: int, *, lists_planned: bool = False) -> Listing:
    """Return at most `most` rows. They go first to the selected incident, failed fencings, and what has not ended."""
    incidents = selection.report.incidents

    def claim(incident: Incident) -> tuple[bool, bool, bool]:
        return incident is selection.incident, bool(unfenced_targets(incident)), selection.is_lasting(incident)

    rows = [incident for incident in incidents if lists_planned or not incident.planned or any(claim(incident))]
    is_ranked = len(rows) > most
    if is_ranked:
        rows = by_severity(sorted(by_severity(rows), key=claim, reverse=True)[:most])
    listed = set(map(id, rows))
    return Listing(rows, [incident for incident in incidents if id(incident) not in listed], is_ranked)


def by_severity(incidents: Sequence[Incident]) -> list[Incident]:
    """Return the most severe incidents first, and the latest of equal ones."""

    def rank(incident: Incident) -> tuple[bool, int, bool, float]:
        return bool(unfenced_targets(incident)), severity_of(incident), incident.kind in _RESETS, last_onset(incident)

    return sorted(incidents, key=rank, reverse=True)


def counts_text(incidents: Sequence[Incident]) -> str:
    """Count incidents by kind, the most severe first, such as "2 fencings and 5 resource failures"."""
    counts = Counter(map(_noun, by_severity(incidents)))
    return format_list([format_count(count, noun) for noun, count in counts.items()])


def _noun(incident: Incident) -> str:
    if unfenced_targets(incident):
        return _FAILED_FENCING
    if incident.planned:
        return "planned outage" if any(downtime.resource for downtime in incident.downtimes) else "planned stop"
    if severity_of(incident).is_deliberate:
        return "deliberate action"
    return _NOUNS.get(incident.kind, "other incident")


def row_headlines(selection: Selection, incidents: Sequence[Incident]) -> list[str]:
    """Return the headlines for a table, with what a narrow row must not lose."""
    headlines = []
    for incident, headline in zip(incidents, text.list_headlines(incidents), strict=True):
        parts = [headline]
        targets = unfenced_targets(incident)
        if targets and incident.kind is not IncidentKind.FENCING_FAILED:
            parts.insert(0, f"Fencing of {format_list(targets, most=2)} failed;")
        if selection.is_lasting(incident):
            parts.append("(not ended)")
        headlines.append(" ".join(parts))
    return headlines
