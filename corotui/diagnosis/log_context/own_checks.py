"""Leaves out what the services log about corotui's own checks. Pure.

A check is a client like any other, so only the time shows that a line is about it.
"""

from collections.abc import Sequence
from dataclasses import replace
from math import floor

from corotui.diagnosis.log_context.novelty import NewLine
from corotui.diagnosis.log_context.result import LogExcerpt
from corotui.logs.errors.failure_logs import is_bystander
from corotui.monitor.services.check_result import CheckOutcome, ServiceCheckResult

_FAREWELL = 0.2  # seconds in which a server logs the end of the connection


def without_own_checks(excerpt: LogExcerpt, results: Sequence[ServiceCheckResult]) -> LogExcerpt:
    """Return the excerpt without the kinds of line that began or last recurred during a check that has passed.

    What a failed check has caused is evidence, and so is any error.
    """
    passed = [result for result in results if result.outcome is CheckOutcome.PASSED]
    lines = [item for item in excerpt.lines if not any(_is_about(item, result) for result in passed)]
    return replace(excerpt, lines=tuple(lines))


def _is_about(item: NewLine, result: ServiceCheckResult) -> bool:
    if item.is_error or result.began is None or result.at is None:
        return False
    if result.node not in (item.line.node, *item.other_nodes) or not is_bystander(item.line.program):
        return False
    is_from_file = item.line.program.startswith("/")
    began = floor(result.began) if is_from_file else result.began  # most log files have whole seconds
    return any(began <= at <= result.at + _FAREWELL for at in (item.line.at, item.last_at))
