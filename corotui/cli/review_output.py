"""The output of `corotui review`."""

from corotui.cli import exit_codes
from corotui.cli.output import Output
from corotui.diagnosis.review.model import Review
from corotui.views.review import describe_acknowledged, render_outcomes


def print_review(result: Review, out: Output) -> int:
    """Print the review. The exit code is 1 if a finding is an error, and 3 if a node is unreachable."""
    out.document(result.to_json())
    out.lines([row.line.plain.rstrip() for row in render_outcomes(result.outcomes, out.context())])
    if result.findings:
        out.data()
    out.findings(result.findings)
    out.lines(out.gap_lines())
    out.refer_to_manual(result.findings)
    for sentence in result.limits:
        out.info(sentence)
    if result.acknowledged:
        out.info(describe_acknowledged(result))
    if set(result.unreachable) - set(result.unchecked):
        return exit_codes.UNREACHABLE
    return exit_codes.DONE if result.is_resilient else exit_codes.FAILED
