"""Removes the faults that are over, and that the operator has acknowledged, from the state of a cluster. Pure.

Whether a fault is over is decided anew for each state, so an acknowledgement never hides a present fault. The history
and `Stability.past` keep everything.
"""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import replace

from corotui.classes import dataclass
from corotui.cluster.finding import Finding, Severity
from corotui.monitor.model import Ring
from corotui.monitor.pacemaker_checks.codes import FAILED, FAILED_ONCE
from corotui.monitor.pacemaker_checks.findings import PacemakerChecks
from corotui.monitor.pacemaker_checks.running import is_failure_over
from corotui.monitor.pacemaker_checks.view import brief_view
from corotui.past.ring.model import Disturbance, DisturbanceKind, Stability
from corotui.past.ring.recurrence import is_overdue
from corotui.stack.pacemaker.cib import Cib

_LASTING = (DisturbanceKind.ABSENCE, DisturbanceKind.LINK_FAILURE, DisturbanceKind.QUORUM_LOST)
"""The disturbances that last until the logs show their end."""


@dataclass(frozen=True, slots=True)
class SeenFailure:
    """The last failure of a resource on a node. Another failure changes its time or its count."""

    resource: str
    node: str
    at: int
    count: int


@dataclass(frozen=True, slots=True)
class Acknowledgement:
    """What the operator has acknowledged. The cluster directory stores it by field name."""

    at: float = 0.0
    """The disturbances and incidents that had ended by this Unix time are acknowledged."""
    failures: tuple[SeenFailure, ...] = ()

    def until_on_nodes(self, ring: Ring) -> float:
        """Return `at` by the slowest clock of the nodes, so that no later incident seems to be acknowledged."""
        ahead = ring.stability.clocks_ahead.values() if ring.stability else ()
        return self.at + min(ahead, default=0.0)


NOTHING_ACKNOWLEDGED = Acknowledgement()


def acknowledge(ring: Ring, earlier: Acknowledgement, now: float) -> Acknowledgement:
    """Return the acknowledgement of all that is over. `ring` may already lack what was acknowledged earlier."""
    if ring.cib is None:
        return replace(earlier, at=now)
    recovered = _recovered(ring, _failed_resources(ring))
    known = set(earlier.failures)
    failures = [item for item in _failures_in(ring.cib) if item.resource in recovered or item in known]
    return Acknowledgement(now, tuple(failures))


def has_unacknowledged(ring: Ring) -> bool:
    """True if an acknowledgement would remove a failure or an unplanned disturbance from this state."""
    if ring.stability is not None and any(not item.is_planned for item in _ended(ring.stability, ring)):
        return True
    return bool(_recovered(ring, _failed_resources(ring)))


def without_acknowledged(ring: Ring, acknowledgement: Acknowledgement) -> Ring:
    """Return the cluster state without the acknowledged disturbances, failures, and findings about those failures."""
    ring = without_acknowledged_disturbances(ring, acknowledgement)
    resources = acknowledged_resources(ring, acknowledgement)
    if not resources or ring.pacemaker is None:
        return ring
    failures = tuple(failure for failure in ring.pacemaker.failures if failure.resource not in resources)
    findings = without_failures_of(resources, ring.findings)
    severity = ring.pacemaker_severity
    if any(finding.severity is Severity.WARNING for finding in ring.findings if finding not in findings):
        remaining = without_failures_of(resources, PacemakerChecks(ring.pacemaker, ring.cib).findings(ring))
        if not any(finding.severity in (Severity.ERROR, Severity.WARNING) for finding in remaining):
            severity = Severity.OK
    pacemaker = replace(ring.pacemaker, failures=failures)
    return replace(ring, pacemaker=pacemaker, findings=findings, pacemaker_severity=severity)


# Resources


def acknowledged_resources(ring: Ring, acknowledgement: Acknowledgement) -> set[str]:
    """Return the resources that have recovered, and have not failed since the acknowledgement."""
    if ring.cib is None or not acknowledgement.failures:
        return set()
    known = set(acknowledgement.failures)
    failures = _failures_in(ring.cib)
    names = {failure.resource for failure in failures}
    names -= {failure.resource for failure in failures if failure not in known}
    return _recovered(ring, names)


def without_failures_of(resources: Collection[str], findings: Iterable[Finding]) -> tuple[Finding, ...]:
    """Return the findings without those that only report the earlier failures of these resources."""
    kept = []
    for finding in findings:
        # The doctor has read the logs, and may see a loop or an outage that the status does not show.
        is_present = bool(finding.disturbs) or finding.severity is Severity.ERROR
        names = {finding.place, *finding.alike}
        if is_present or finding.code not in (FAILED, FAILED_ONCE) or not names.issubset(resources):
            kept.append(finding)
    return tuple(kept)


def _failures_in(cib: Cib) -> list[SeenFailure]:
    found = []
    for failure in cib.failures:
        count = cib.fail_counts.get(failure.resource, {}).get(failure.node, 0)
        found.append(SeenFailure(failure.resource, failure.node, int(failure.at), count))
    return found


def _failed_resources(ring: Ring) -> set[str]:
    return {failure.resource for failure in ring.pacemaker.failures} if ring.pacemaker else set()


def _recovered(ring: Ring, names: Collection[str]) -> set[str]:
    if not names or ring.pacemaker is None or ring.cib is None:
        return set()
    view = brief_view(ring.pacemaker, ring.cib)
    failed = [resource for resource in ring.pacemaker.resources if resource.name in names and view.failures(resource)]
    return {resource.name for resource in failed if is_failure_over(view, resource)}


# Disturbances


def without_acknowledged_disturbances(ring: Ring, acknowledgement: Acknowledgement) -> Ring:
    """Return the cluster state without the acknowledged disturbances. A recurrence brings its whole series back."""
    stability = ring.stability
    if stability is None or not acknowledgement.at:
        return ring
    seen = {item for item in _ended(stability, ring) if item.at + (item.seconds or 0.0) <= acknowledgement.at}
    recurring = {_series_of(item) for item in stability.disturbances if item.at > acknowledgement.at}
    hidden = {item for item in seen if not item.is_planned and _series_of(item) not in recurring}
    if not hidden:
        return ring
    stability = replace(
        stability,
        disturbances=tuple(item for item in stability.disturbances if item not in hidden),
        flapping=tuple(link for link in stability.flapping if not hidden.issuperset(link.failures)),
        acknowledged=stability.acknowledged + len(hidden),
    )
    return replace(ring, stability=stability)


def _series_of(item: Disturbance) -> object:
    return item.kind, item.link, item.is_planned, item.explained_by


def _ended(stability: Stability, ring: Ring) -> list[Disturbance]:
    """Return the disturbances that are over, and are not part of a loop that goes on."""
    lasting = [item for item in stability.disturbances if item.kind in _LASTING and item.seconds is None]
    if ring.healthy:  # the line about the end is missing
        lasting = []
    looping = _looping_nodes(stability)
    flapping = {item for link in stability.flapping if link.is_ongoing for item in link.failures}
    ended = []
    for item in stability.disturbances:
        is_onset = item.kind is DisturbanceKind.TOKEN_LOST and any(map(item.has_led_to, lasting))
        if not (item in lasting or is_onset or item in flapping or item.node in looping):
            ended.append(item)
    return ended


def _looping_nodes(stability: Stability) -> Sequence[str]:
    nodes = stability.leaving
    for node in stability.crashing:
        times = stability.departure_times(node)
        if times and not is_overdue(times, stability.until):
            nodes.append(node)
    return nodes
