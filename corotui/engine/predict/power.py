"""Refuses a change that depends on fence devices whose power queries fail. Pure."""

from corotui.cluster.finding import Severity
from corotui.engine.approve.refusal import Refusal
from corotui.stack.power.findings import power_findings
from corotui.stack.power.matrix import PowerMatrix

_LIMIT_OF_EVIDENCE = 2


def refuse_failed_queries(matrix: PowerMatrix) -> tuple[Refusal, ...]:
    """Return a refusal for each problem of the matrix. No flag overrides them."""
    refusals = []
    for finding in power_findings(matrix):
        if finding.severity is Severity.ERROR or not matrix.passed:
            evidence = [f"{item.text.rstrip('.')}." for item in finding.evidence[:_LIMIT_OF_EVIDENCE]]
            what = " ".join((f"{finding.what.rstrip('.')}.", *evidence))
            refusals.append(Refusal(finding.code, what, next_step=" ".join(item.manual for item in finding.remedies)))
    return tuple(refusals)
