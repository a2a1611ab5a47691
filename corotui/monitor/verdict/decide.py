"""Returns the verdict. Pure.

`reasons.py` finds the problems, and the table in `monitor/health.py` gives each its state. The worst state decides the
exit codes. `troubles.py` groups the problems into sentences, and `clients.py` describes their effect.
"""

from collections.abc import Sequence
from dataclasses import replace

from corotui.cluster.finding import NODE_UNREACHABLE, Finding, Severity
from corotui.errors import CorotuiError, NodeUnreachableError
from corotui.monitor.health import UNKNOWN_STATE, HealthKind, HealthProblem, HealthState, worst_state
from corotui.monitor.model import Ring
from corotui.monitor.overview.nodes import overview_nodes
from corotui.monitor.pacemaker_checks.codes import PACEMAKER_UNKNOWN
from corotui.monitor.stability.text import describe_instability
from corotui.monitor.verdict.clients import describe_effect
from corotui.monitor.verdict.model import MAX_TROUBLES, CheckState, Trouble, Verdict
from corotui.monitor.verdict.reasons import error_problems, find_reasons
from corotui.monitor.verdict.troubles import find_troubles

_WORDS = {
    HealthState.CRITICAL: "not healthy",
    HealthState.FAULTY: "not healthy",
    HealthState.UNKNOWN: "not fully checked",
    HealthState.DEGRADED: "degraded",
    HealthState.AT_RISK: "at risk",
    HealthState.HEALTHY: "healthy",
}


def cluster_verdict(ring: Ring, diagnosis: Sequence[Finding] | None = None) -> Verdict:
    """Return the verdict for a cluster state. `diagnosis` has the findings of a complete diagnosis of that state."""
    findings = diagnosis or ()
    nodes = overview_nodes(ring)
    problems = find_reasons(ring, findings)
    troubles = find_troubles(ring, nodes, problems, findings)
    verdict = _decided(problems, troubles, is_unreachable=bool(ring.unreachable))
    return replace(
        verdict,
        summary=_summary(ring, verdict),
        effect=describe_effect(ring, nodes, verdict, is_outage_known=False),
        effect_beyond_outage=describe_effect(ring, nodes, verdict, is_outage_known=True),
        failures=_failures(ring, problems),
        is_diagnosed=diagnosis is not None,
    )


def saved_verdict(findings: Sequence[Finding], *, is_complete: bool = True) -> Verdict:
    """Return the verdict for saved input, which has no one state. Its errors count even if they are past."""
    problems = list(error_problems(findings))
    if not is_complete or any(finding.code == PACEMAKER_UNKNOWN for finding in findings):
        problems.append(UNKNOWN_STATE)
    return _decided(problems, (), is_unreachable=any(finding.code == NODE_UNREACHABLE for finding in findings))


def _decided(problems: Sequence[HealthProblem], troubles: tuple[Trouble, ...], *, is_unreachable: bool) -> Verdict:
    state = worst_state(problems)
    kinds = {problem.kind for problem in problems}
    exit_code = 0
    if is_unreachable:  # the other problems may be only those of the reachable nodes
        exit_code = NodeUnreachableError.exit_code
    elif state.is_fault:
        exit_code = CorotuiError.exit_code
    # NOT_READ does not count, because scripts read `healthy` directly after a start, before the election.
    is_healthy = not state.is_fault and HealthKind.UNKNOWN not in kinds
    severity = _severity(state, troubles)
    return Verdict(
        state, is_healthy, exit_code, _check_state(state, kinds), severity, troubles, problems=tuple(problems)
    )


def _check_state(state: HealthState, kinds: set[HealthKind]) -> CheckState:
    if HealthKind.NO_RESPONSE in kinds or HealthKind.QUORUM_UNKNOWN in kinds:  # unreachable nodes may have quorum
        return CheckState.UNKNOWN
    if state is HealthState.CRITICAL:
        return CheckState.CRITICAL
    return CheckState.OK if state is HealthState.HEALTHY else CheckState.WARNING


def _severity(state: HealthState, troubles: Sequence[Trouble]) -> Severity:
    if state is HealthState.CRITICAL or any(trouble.severity is Severity.ERROR for trouble in troubles):
        return Severity.ERROR
    return Severity.WARNING if troubles else Severity.OK


def _failures(ring: Ring, problems: Sequence[HealthProblem]) -> tuple[HealthProblem, ...]:
    failures = []
    for problem in problems:
        # A member that only corotui cannot reach has not failed.
        is_unseen = (
            problem.kind is HealthKind.MEMBERSHIP and problem.node in ring.members and problem.node in ring.unreachable
        )
        # Pacemaker has no record of an outage that only the probe shows, so no incident belongs to it.
        is_repeated = problem.kind is HealthKind.SERVICE_DOWN and problem.subject in ring.failing_services
        if problem.kind.row.failed and not is_unseen and not is_repeated:
            failures.append(problem)
    # Beside another failure, Pacemaker's error only repeats it.
    return tuple(failures or (problem for problem in problems if problem.kind is HealthKind.PACEMAKER_ERROR))


def _summary(ring: Ring, verdict: Verdict) -> str:
    word = _WORDS[verdict.state]
    if not verdict.troubles:
        return word
    if all(trouble.kind is HealthKind.NO_SSH for trouble in verdict.troubles):
        word = _WORDS[HealthState.UNKNOWN]
    stability = ring.stability
    if stability is None or not stability.is_unstable:
        return f"{word} ({'; '.join(trouble.sentence for trouble in verdict.troubles[:MAX_TROUBLES])})"
    present = [trouble for trouble in verdict.troubles if trouble.kind is not HealthKind.UNSTABLE]
    reasons = [trouble.sentence for trouble in present[:MAX_TROUBLES]]
    if verdict.is_calm or not present:  # beside a worse state, the last hour would only distract from the present
        reasons.append(describe_instability(stability))
        word = "unstable" if verdict.is_calm else f"{word} and unstable"
    return f"{word} ({'; '.join(reasons)})"
