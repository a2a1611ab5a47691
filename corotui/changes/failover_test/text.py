"""The sentences of a failover test's plan and results. Pure."""

from collections.abc import Iterator, Sequence

from corotui.changes.failover_test.model import (
    CasePlan,
    CaseResult,
    CaseVerdict,
    FailoverCase,
    FailoverPlan,
    FailoverRequest,
    SkippedCase,
)
from corotui.cluster.phrasing import MAX_NAMES, format_count, format_list
from corotui.diagnosis.review.model import FencingMethod, PredictedFencing
from corotui.diagnosis.review.text import describe_waiting_writes
from corotui.engine.approve.plan_text import PlanText, describe_plan
from corotui.engine.cycle.model import ServiceMove
from corotui.engine.observe.outages import OutageCause
from corotui.engine.observe.probe import probe_sentences

_MAX_PREDICTIONS = 2

VERDICTS = {
    CaseVerdict.AS_PREDICTED: "as predicted",
    CaseVerdict.RECOVERED_DIFFERENTLY: "recovered differently",
    CaseVerdict.FAILED: "failed",
    CaseVerdict.INTERRUPTED: "interrupted",
}


def describe_fault(case: CasePlan) -> str:
    """Return what corotui does, as a phrase in the imperative."""
    nodes = case.choice.node or "all nodes"
    match case.case:
        case FailoverCase.SWITCHOVER:
            return f"put {case.target} in standby"
        case FailoverCase.LINK:
            return f"drop the traffic of link {case.choice.link} on {nodes}"
        case FailoverCase.QUORUM_DEVICE:
            return f"drop the traffic to the quorum device on {nodes}"
        case FailoverCase.FENCE:
            return f"let Pacemaker fence {case.target}"
        case FailoverCase.ISOLATE:
            device = " and to the quorum device" if case.ports.device else ""
            return f"drop the traffic from {case.target} to its peers' corosync{device}"
        case FailoverCase.KILL_COROSYNC:
            return f"kill corosync on {case.target}, and keep systemd from restarting it"


def describe_fault_done(case: CasePlan) -> str:
    """Return what corotui has done, as the detail of a step."""
    match case.case:
        case FailoverCase.SWITCHOVER:
            return f"put {case.target} in standby, for at most {case.lifetime} s"
        case FailoverCase.FENCE:
            return f"requested the fencing of {case.target}"
        case FailoverCase.KILL_COROSYNC:
            return f"killed corosync on {case.target}"
        case _:
            return f"dropping traffic on {format_list(case.nodes, most=MAX_NAMES)}, for at most {case.lifetime} s"


def describe_outcome(case: CasePlan, moves: Sequence[ServiceMove]) -> str:
    """Return the outcome that was observed without a surprise, as the detail of a step."""
    clauses = [f"{case.target} went down"] if case.case.resets_node else []
    clauses += describe_places(moves, "was") or ["Pacemaker stopped no service"]
    return "; ".join(clauses)


def describe_prediction(case: CasePlan) -> list[str]:
    """Return the predicted outcome as clauses."""
    if case.case.is_harmless:
        return ["all nodes stay members, quorum is kept, and no service is interrupted"]
    clauses = [describe_fencing(case.fencing)] if case.fencing is not None else []
    effects = describe_places(case.moves, "will be")
    if case.waiting_writes:
        effects.append(describe_waiting_writes(case.waiting_writes))
    clauses += effects or ["no service is interrupted"]
    if case.recovery is not None and case.moves:
        clauses.append(f"recovery takes about {case.recovery} s, plus the time that the fence device needs")
    if case.returning:
        clauses += [f"after the node's return, {clause}" for clause in describe_places(case.returning, "will be")]
    return clauses


def describe_fencing(fencing: PredictedFencing) -> str:
    """Return a clause such as "node2 or node3 fences it with ipmi after 7 s"."""
    after = f" after {fencing.earliest} to {fencing.latest} s"
    if fencing.earliest == fencing.latest:
        after = f" after {fencing.latest} s" if fencing.latest else ""
    if fencing.method is FencingMethod.WATCHDOG:
        return f"its watchdog resets {fencing.node}, which counts{after}"
    if fencing.method is not FencingMethod.DEVICE:
        return f"{fencing.node} is not fenced"
    executors = " or ".join(fencing.executors[:2])
    return f"{executors} fences {fencing.node} with {format_list(fencing.devices, most=MAX_NAMES)}{after}"


def describe_places(moves: Sequence[ServiceMove], verb: str) -> list[str]:
    """Return clauses such as "db was promoted on node2". `verb` is "was" or "will be"."""
    groups: dict[str, list[str]] = {}
    for move in moves:
        place = format_list(move.targets, most=MAX_NAMES)
        if not move.targets:
            outcome = "stopped"
        elif move.targets == move.sources:
            outcome = f"restarted on {place}"
        else:
            outcome = f"promoted on {place}" if move.is_switchover else f"moved to {place}"
        if move.service not in groups.setdefault(outcome, []):
            groups[outcome].append(move.service)
    clauses = []
    for outcome, names in groups.items():
        form = "were" if verb == "was" and len(names) > 1 else verb
        clauses.append(f"{format_list(names, most=MAX_NAMES)} {form} {outcome}")
    return clauses


def plan_sentences(
    request: FailoverRequest, cases: Sequence[CasePlan], skipped: Sequence[SkippedCase]
) -> Iterator[str]:
    """Yield each case with its prediction, and how the test runs."""
    yield f"Cause {format_count(len(cases), 'failure')}{', one at a time' if len(cases) > 1 else ''}:"
    for number, case in enumerate(cases, 1):
        yield f"  {number}. {case.case}: {describe_fault(case)}"
        yield f"     Prediction: {'; '.join(describe_prediction(case))}."
    for item in skipped:
        yield f"Skip {item.case}, because {item.reason}."
    if len(cases) > 1 and any(case.moves for case in cases):
        yield "Services stay where they have moved to, so corotui predicts each case again before it runs."
        if not request.nodes and any(case.moves and case.case is not FailoverCase.FENCE for case in cases):
            yield "Except for fence, a later case can therefore hit another node than the one listed."
    if any(case.case.resets_node and case.moves for case in cases):
        yield "If a node keeps running after its fencing, corotui reboots it, so that no service runs twice."
    yield from probe_sentences(request.probe)


def describe_test(plan: FailoverPlan) -> PlanText:
    """Return the text of a plan. With many cases, their predictions are details."""
    if len(plan.cases) <= _MAX_PREDICTIONS:
        return describe_plan(plan, plan.summary, plan.warnings)
    cases = format_list([f"{case.case} {case.target}".strip() for case in plan.cases])
    steps = [f"Cause {len(plan.cases)} failures, one at a time: {cases}."]
    if not plan.request.nodes and any(case.moves and case.case is not FailoverCase.FENCE for case in plan.cases):
        steps.append("A later case follows the services, so it can hit another node.")
    return describe_plan(plan, (*steps, *probe_sentences(plan.request.probe)), plan.warnings, plan.summary)


def describe_observation(result: CaseResult) -> list[str]:
    """Return what happened in a case as clauses."""
    times = result.times
    logged = result.logged
    clauses = []
    if times.detection is not None:
        clauses.append(f"detected after {times.detection:.1f} s")
    if times.fencing is not None:
        by = f" by {logged.fenced_by}" if logged.fenced_by else ""
        device = f" with {logged.device}" if logged.device else ""
        is_reset = any(boots.has_rebooted for boots in result.boots if boots.node == result.plan.target)
        verb = "fenced" if is_reset else "reported as fenced"
        clauses.append(f"{verb}{by}{device} after {times.fencing:.1f} s")
    clauses += describe_places(result.moves, "was")
    if foreign := {outage.service for outage in result.outages if outage.cause is OutageCause.SOMEONE_ELSE}:
        clauses.append(f"someone else's change interrupted {format_list(sorted(foreign), most=MAX_NAMES)}")
    if times.recovery is not None:
        clauses.append(f"recovered after {times.recovery:.1f} s")
    if result.verdict.has_passed and not result.moves:
        clauses.append("Pacemaker stopped no service")
    clauses += describe_hanging(result)
    if result.client_outage is not None:
        outage = f"an outage of {result.client_outage:.1f} s" if result.client_outage else "no outage"
        clauses.append(f"the probe saw {outage}")
    if times.rejoin is not None:
        clauses.append(f"{result.plan.target} rejoined after {times.rejoin:.1f} s")
    return clauses


def describe_hanging(result: CaseResult) -> Iterator[str]:
    """Yield a clause for each time in which writes waited for a synchronous standby."""
    for wait in result.writes.waits[:MAX_NAMES]:
        length = "" if wait.until is None else f" for {wait.until - wait.since:.0f} s"
        yield f"writes to {wait.service} hung{length}"


def describe_result(result: CaseResult) -> str:
    """Return one line with the verdict of a case and its observations."""
    observed = "; ".join(describe_observation(result))
    return f"{VERDICTS[result.verdict]} ({observed})" if observed else VERDICTS[result.verdict]
