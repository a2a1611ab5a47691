"""Decides when the monitor starts a diagnosis without being asked. Pure."""

from dataclasses import field

from corotui.classes import dataclass
from corotui.monitor.health import HealthKind, HealthProblem, HealthState, flapping_now
from corotui.monitor.model import Ring, runs_only_default_conf
from corotui.monitor.pacemaker_checks.codes import SUSPENDED
from corotui.monitor.services.check_result import CheckOutcome
from corotui.monitor.verdict.reasons import find_reasons

Symptoms = frozenset[HealthProblem]

_FAILED_STATES = (HealthState.CRITICAL, HealthState.FAULTY, HealthState.DEGRADED)
_INTENDED = (HealthKind.MAINTENANCE, HealthKind.NODE_STANDBY)
_WINDOW = 600.0  # seconds for which a diagnosis counts towards the pauses
_PAUSES = (0.0, 0.0, 0.0, 30.0, 60.0, 120.0)
"""The seconds between two diagnoses, by the number of earlier ones for the same symptoms."""
_RUNS_PER_STEP = 6
"""A large cluster can flap with ever different symptoms. This many diagnoses of any kind count as one repetition."""
_LASTING = 8.0  # seconds after which unchanged symptoms are a fault of their own, and no longer wait for a pause
_LONGEST_TICK = 3.0  # seconds between two states of a cluster that has symptoms
_FIRST_REFRESH = 15.0  # seconds; doubled after each refresh
_LAST_REFRESH = 900.0


def symptoms_of(ring: Ring) -> Symptoms:
    """Return what is wrong with a cluster without being intended. A cluster that is not formed yet has no symptoms."""
    if runs_only_default_conf(ring.nodes):
        return frozenset()
    symptoms = set()
    problems = find_reasons(ring)
    intended = {*_INTENDED, HealthKind.NO_SUCCESSOR} if any(item.kind in _INTENDED for item in problems) else set()
    flapping = flapping_now(ring)
    if flapping:  # one symptom, whether its paths are up or down at this moment
        symptoms.add(HealthProblem(HealthKind.UNSTABLE, " ".join(map(str, sorted(flapping)))))
    for node in ring.stability.leaving if ring.stability else ():  # also while it is a member
        symptoms.add(HealthProblem(HealthKind.UNSTABLE, node=node))
    if flapping and all(summary.link in flapping or summary.connected == summary.paths for summary in ring.links):
        intended.add(HealthKind.LINK)
    for problem in problems:
        if problem.kind.state in _FAILED_STATES and problem.kind not in intended:
            symptoms.add(problem)
    for finding in ring.findings:
        if finding.code == SUSPENDED:  # everything works, but the repair is not finished
            symptoms.add(HealthProblem(HealthKind.PACEMAKER_WARNING, finding.place))
    for result in ring.checks:
        if result.outcome is CheckOutcome.FAILED:  # a diagnosis quotes the error, whose times and IDs may vary
            letters = "".join(filter(str.isalpha, result.error))
            symptoms.add(HealthProblem(HealthKind.CHECK_FAILED, letters, result.node))
    # A node that does not answer is one problem, but it matters to the doctor whether the others still count it.
    for view in ring.nodes:
        if view.name not in ring.members:
            symptoms.add(HealthProblem(HealthKind.MEMBERSHIP, "outside", view.name))
    return frozenset(symptoms)


@dataclass
class DiagnosisSchedule:
    """Spaces the diagnoses, so that a flapping or lasting fault does not keep the nodes busy. Times are in seconds."""

    _runs: list[tuple[float, Symptoms]] = field(default_factory=list)
    _refresh: float = _FIRST_REFRESH
    _waiting: tuple[Symptoms, float, float] | None = None
    """The symptoms whose diagnosis is being delayed, and when they were first and last seen."""

    def start_for_change(self, symptoms: Symptoms, now: float) -> bool:
        """Return True, and count the diagnosis, if one may start for symptoms that the last one has not seen."""
        self._runs = [(at, seen) for at, seen in self._runs if 0 <= now - at < _WINDOW]
        since = now
        if self._waiting is not None:
            waiting, first, last = self._waiting
            if waiting == symptoms and 0 <= now - last <= _LONGEST_TICK:
                since = first
        if now - since < _LASTING and self._is_pausing(symptoms, now):
            self._waiting = (symptoms, since, now)
            return False
        self._waiting = None
        self._runs.append((now, symptoms))
        self._refresh = _FIRST_REFRESH
        return True

    def _is_pausing(self, symptoms: Symptoms, now: float) -> bool:
        same = [at for at, seen in self._runs if seen == symptoms]
        if same and now - same[-1] < _pause(len(same)):
            return True
        return bool(self._runs) and now - self._runs[-1][0] < _pause(len(self._runs) // _RUNS_PER_STEP)

    def start_refresh(self, age: float) -> bool:
        """Return True, and count the diagnosis, if one of this age is due again although its symptoms are unchanged."""
        if age < self._refresh:
            return False
        self._refresh = min(2 * self._refresh, _LAST_REFRESH)
        return True


def _pause(count: int) -> float:
    return _PAUSES[min(count, len(_PAUSES) - 1)]
