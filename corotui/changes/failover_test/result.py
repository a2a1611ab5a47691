"""Describes how a failover test has ended. Pure."""

from collections.abc import Iterator

from corotui.changes.failover_test.model import CaseProblemKind, CaseResult, CaseVerdict, FailoverCase
from corotui.changes.failover_test.record import FailoverRecord
from corotui.cluster.phrasing import MAX_NAMES, format_count, format_list
from corotui.engine.outcome import Outcome
from corotui.engine.status import RolloutStatus
from corotui.errors import NOTHING_CHANGED

_DEVICE = "Correct the fence device with `corotui fencing add`, then repeat the test."
_WHY = "Run `corotui why` for the cause, and `corotui doctor` for the present state."
_ADVICE = {
    CaseProblemKind.WRONG_NODE: _DEVICE,
    CaseProblemKind.NOT_RESET: _DEVICE,
    CaseProblemKind.FENCING_FAILED: "Run `corotui fencing status`, and `corotui why` for the agent's error.",
    CaseProblemKind.ORDERLY_SHUTDOWN: (
        "A hung node would ignore that request. Make the device cut the power, or turn off the node's handling of the "
        "power button, then repeat the test."
    ),
    CaseProblemKind.POWER_OFF: (
        "Check why the device does not switch the power on, for example the privileges of its account."
    ),
    CaseProblemKind.NO_EFFECT: "Check that corosync uses the ports that corosync.conf names.",
}


def describe_end(record: FailoverRecord, *, is_interrupted: bool = False) -> Outcome:
    """Return the outcome of a test. `is_interrupted` is True if the operator has stopped it."""
    results = record.results
    if not results:
        return Outcome(RolloutStatus.INTERRUPTED, f"The test was stopped before its first case. {NOTHING_CHANGED}")
    last = results[-1]
    status = RolloutStatus.DONE
    if last.problems or (record.stop and not is_interrupted):
        status = RolloutStatus.FAILED
    elif record.remaining or not last.verdict.has_passed:
        status = RolloutStatus.INTERRUPTED if is_interrupted else RolloutStatus.UNDONE
    outages = tuple(outage for result in results for outage in (*result.outages, *result.writes.waits))
    return Outcome(status, " ".join(_sentences(record)), next_step=_next_step(record, status), outages=outages)


def _sentences(record: FailoverRecord) -> Iterator[str]:
    last = record.results[-1]
    if last.problems:
        yield f"The case {last.plan.title} failed."
        yield from (problem.sentence for problem in last.problems)
    elif not last.verdict.has_passed:
        yield f"The case {last.plan.title} was interrupted, so it proves nothing."
    if record.stop:
        yield record.stop
    if passed := [result for result in record.results if result.verdict.has_passed]:
        yield _describe_passed(passed, is_all=len(passed) == len(record.results) and not record.remaining)
    if record.lacks_promotion:
        yield "No standby was promoted, so the promotion is not tested."
    if record.remaining:
        verb = "was" if len(record.remaining) == 1 else "were"
        yield f"{format_count(len(record.remaining), 'case')} {verb} not run."
    if record.is_open and record.keeps_standby:
        yield f"{last.plan.target} stays in standby."
    elif record.is_open:
        yield "A node may still be out of the cluster, and the state of the services is unknown."
        if last.plan.case is not FailoverCase.FENCE:
            yield "The fault ends automatically."
    elif not last.verdict.has_passed:
        yield "The fault was removed."


def _describe_passed(passed: list[CaseResult], *, is_all: bool) -> str:
    count = format_count(len(passed), "case")
    different = [result.plan.title for result in passed if result.verdict is CaseVerdict.RECOVERED_DIFFERENTLY]
    start = f"All {count}" if is_all and len(passed) > 1 else count
    if not different:
        return f"{start} passed as predicted."
    names = format_list(different, most=MAX_NAMES)
    return f"{start} passed. In {names}, the services recovered differently than predicted."


def _next_step(record: FailoverRecord, status: RolloutStatus) -> str:
    problems = record.results[-1].problems
    advice = _ADVICE.get(problems[0].kind, _WHY) if problems else ""
    if record.is_open and record.keeps_standby:
        return "Run `corotui recover` to see what the end of the standby would do, and to end it."
    if record.is_open and record.results[-1].plan.case.resets_node:
        return f"Switch on any node that is off, then run `corotui recover`. {advice}".rstrip()
    if record.is_open:
        return f"Run `corotui recover` to bring all nodes back. {advice}".rstrip()
    if status is RolloutStatus.FAILED:
        return advice or "Remove the cause, then select the remaining cases (--case)."
    return ""
