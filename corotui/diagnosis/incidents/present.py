"""What is wrong with the cluster now, and which incident each problem belongs to. Pure."""

from collections.abc import Sequence

from corotui.classes import dataclass
from corotui.cluster.extent import belongs_to
from corotui.diagnosis.incidents.model import Incident
from corotui.past.ring.recurrence import is_overdue
from corotui.past.statements import Damage


@dataclass(frozen=True, slots=True)
class PresentProblem:
    """A reason for bad health that shows a failure, and not a setting or a risk."""

    kind: str
    """The value of its `HealthKind`."""
    text: str
    names: frozenset[str]
    """Its nodes, its service and the resources of that service."""
    urgency: int
    """Higher for a worse state of health."""
    is_fault: bool
    """False if the cluster still works, as it does without one instance of a clone."""
    damage: tuple[Damage, ...] = ()
    """Empty if no incident can leave it behind, as for a link that is down."""
    is_link: bool = False


@dataclass(frozen=True, slots=True)
class Present:
    """The health of the cluster when its logs had been read."""

    at: float
    state: str
    """The value of its `HealthState`."""
    summary: str
    """The clause with which `corotui status` begins."""
    problems: tuple[PresentProblem, ...] = ()
    """The most urgent first."""
    is_complete: bool = True
    """False if the state of the services is unknown."""
    is_troubled: bool = False
    """True if the cluster is degraded or worse, even if only by a setting such as a standby."""
    vacated: frozenset[str] = frozenset()
    """The nodes in standby, by `comparable_name`."""


def incident_of(problem: PresentProblem, incidents: Sequence[Incident]) -> Incident | None:
    """Return the latest incident whose damage has lasted, and includes the problem."""
    fitting = [incident for incident in incidents if _is_shared(problem.damage, incident.damage)]
    return max(fitting, key=last_onset, default=None)


def _is_shared(present: Sequence[Damage], past: Sequence[Damage]) -> bool:
    return any(now.kind is then.kind and belongs_to(now.extent, then.extent) for then in past for now in present)


def is_recurring(incident: Incident, now: float) -> bool:
    """True for a loop whose next round is not overdue. The cluster can look healthy between two rounds."""
    return incident.loop is not None and not is_overdue(incident.loop.times, now)


def onsets(incident: Incident) -> tuple[float, ...]:
    """Return when an incident began, or when each round of a loop did."""
    return (incident.start,) if incident.loop is None else incident.loop.times


def last_onset(incident: Incident) -> float:
    return onsets(incident)[-1]
