"""Names a node that is fenced again each time that it returns. Pure."""

from collections.abc import Iterator, Sequence

from corotui.cluster.basis import REPORTED
from corotui.cluster.finding import Evidence, Finding, Severity
from corotui.cluster.phrasing import format_clock
from corotui.cluster.subject import Part, Subject
from corotui.diagnosis.doctor.checks.data import hold_fix
from corotui.diagnosis.doctor.collect.context import DiagnosisContext, pacemaker_view
from corotui.diagnosis.incidents.loops import LONGEST_ROUND
from corotui.diagnosis.incidents.model import Incident, IncidentKind
from corotui.past.statements import FenceOutcome, Fencing
from corotui.stack.pacemaker.values import HOLD_PREFIX, resource_id

FENCING_LOOP = "fencing-loop"
_LOSSES = (IncidentKind.UNEXPECTED_REBOOT, IncidentKind.NODE_LOST)


def fencing_loops(context: DiagnosisContext, incidents: Sequence[Incident], now: float) -> Iterator[Finding]:
    """`fencing-loop`: a node is fenced again because of the same resource."""
    view = pacemaker_view(context)
    if view is None:
        return
    succeeded = [item for incident in incidents for item in incident.fencings if item.outcome is FenceOutcome.SUCCEEDED]
    for node in view.state.members:
        series = _last_series([item for item in succeeded if item.target == node.name], now)
        if len(series) < 2 or _was_back(node.name, series[-1], incidents):
            continue
        # Only a resource's failure follows from the return itself. Other repeated losses have their own findings.
        named = _reason_words(series[-1])
        resource = next((item for item in view.state.service_resources if item.name in named), None)
        if resource is None:
            continue
        is_held = any(item.node == node.name and item.name.startswith(HOLD_PREFIX) for item in view.locations(resource))
        has_recovered = (
            node.online and not node.unclean and node.name not in (*resource.failed_on, *view.state.unprobed)
        )
        if is_held or has_recovered:
            continue
        yield Finding(
            Severity.ERROR,
            FENCING_LOOP,
            f"{node.name} was fenced {len(series)} times since {format_clock(series[0].at)}, "
            f"most recently because {resource.name} failed there.",
            node=node.name,
            why="This is a fencing loop if the resource fails again each time that Pacemaker starts on the node.",
            evidence=tuple(Evidence(f"{format_clock(item.at)}: {item.reason}", source="logs") for item in series[-3:]),
            remedies=(hold_fix(context, view, resource, node.name),),
            breaks=(Subject(Part.RETURN, node.name),),
            basis=REPORTED,
        )


def _was_back(node: str, last: Fencing, incidents: Sequence[Incident]) -> bool:
    """True if the node has since been promoted, or has run until something other than a fencing took it away."""
    for incident in incidents:
        is_lost_again = incident.kind in _LOSSES and node in incident.nodes and incident.start > last.at
        if is_lost_again or any(item.node == node and item.at > last.at for item in incident.promotions):
            return True
    return False


def _reason_words(fencing: Fencing) -> set[str]:
    """Return the words of the scheduler's reason, without the numbers of clone instances."""
    return {resource_id(word) for word in fencing.reason.split()}


def _last_series(fencings: Sequence[Fencing], now: float) -> list[Fencing]:
    """Return the fencings that have followed each other closely until now for the same reason, oldest first."""
    series: list[Fencing] = []
    later = now
    for fencing in sorted(fencings, key=lambda item: item.at, reverse=True):
        if later - fencing.at > LONGEST_ROUND or (series and _reason_words(fencing) != _reason_words(series[0])):
            break
        series.insert(0, fencing)
        later = fencing.at
    return series
