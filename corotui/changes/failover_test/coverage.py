"""Finds the last failover test of each row of the review. Pure."""

from collections.abc import Sequence
from dataclasses import replace

from corotui.changes.failover_test.model import CasePlan, CaseProblemKind, CaseResult, CaseVerdict, FailoverCase
from corotui.diagnosis.review.model import Component, Fate, LastTest, Review, SingleFailure, TrialStatus


def with_last_tests(review: Review, results: Sequence[CaseResult], configuration: str) -> Review:
    """Return the review with the last test of each row. `results` are newest first."""
    outcomes = []
    for outcome in review.outcomes:
        relevant = results
        if any(service.fate is Fate.PROMOTED for service in outcome.services):
            # A test that the node has passed as a standby says nothing about its loss as the primary.
            relevant = [result for result in results if result.has_promoted or not result.verdict.has_passed]
        outcomes.append(replace(outcome, last_test=last_test(outcome.failure, relevant, configuration)))
    return replace(review, outcomes=tuple(outcomes))


def last_test(failure: SingleFailure, results: Sequence[CaseResult], configuration: str) -> LastTest:
    """Return the test that counts for a row. `results` are newest first, and `configuration` is the present digest."""
    result = _decisive([item for item in results if _concerns(item.plan, failure) and _is_conclusive(item)])
    if result is None:
        return LastTest(TrialStatus.NEVER)
    has_changed = _has_changed(result.configuration, configuration)
    status = TrialStatus.FAILED
    if result.verdict.has_passed:
        status = {False: TrialStatus.PASSED, True: TrialStatus.CHANGED, None: TrialStatus.UNCONFIRMED}[has_changed]
    return LastTest(status, result.began, result.plan.case.value, result.verdict.value, has_changed)


def _has_changed(before: str, after: str) -> bool | None:
    return before != after if before and after else None


def _concerns(plan: CasePlan, failure: SingleFailure) -> bool:
    if failure.component is Component.NODE:
        return plan.case.resets_node and plan.target == failure.subject
    if failure.component is Component.LINK and failure.is_race and len((*failure.lost, *failure.survivors)) == 2:
        return plan.case is FailoverCase.ISOLATE  # that cuts the only link between the two nodes
    if failure.component is Component.LINK:
        return plan.case is FailoverCase.LINK and str(plan.choice.link) == failure.subject
    return plan.case is FailoverCase.QUORUM_DEVICE


def _is_conclusive(result: CaseResult) -> bool:
    """A link that one node can lose may still be needed by the others. If even that fails, the row has failed."""
    if result.verdict is CaseVerdict.FAILED:
        return all(problem.kind is not CaseProblemKind.FAULT_FAILED for problem in result.problems)
    is_partial = result.plan.case.is_harmless and bool(result.plan.choice.node)
    return result.verdict.has_passed and not is_partial


def _decisive(results: Sequence[CaseResult]) -> CaseResult | None:
    """Return the newest failure that still stands, or else the newest pass.

    A failure stands until the same case passes, or until any case passes with another configuration.
    """
    passes: list[CaseResult] = []
    for result in results:
        if result.verdict.has_passed:
            passes.append(result)
        elif not any(_supersedes(newer, result) for newer in passes):
            return result
    return passes[0] if passes else None


def _supersedes(newer: CaseResult, failed: CaseResult) -> bool:
    return newer.plan.case is failed.plan.case or bool(_has_changed(failed.configuration, newer.configuration))
