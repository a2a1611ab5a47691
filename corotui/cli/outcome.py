"""Prints how a change has ended, and derives the exit code from that."""

import asyncio
from contextlib import suppress

from corotui.cli import exit_codes
from corotui.cli.output import Output
from corotui.cli.prose import Prose
from corotui.engine.outcome import Outcome
from corotui.engine.status import RolloutStatus
from corotui.errors import CorotuiError
from corotui.monitor.verdict.decide import cluster_verdict
from corotui.monitor.verdict.model import Verdict
from corotui.workflow.workflow import Workflow

_HEALTH_TIMEOUT = 30.0  # seconds


async def query_health(workflow: Workflow) -> Verdict | None:
    """Return the health of the cluster after a change; None if the query fails or is slow."""
    with suppress(CorotuiError, TimeoutError):
        async with asyncio.timeout(_HEALTH_TIMEOUT):
            return cluster_verdict(await workflow.status.query(checks=True))
    return None


def print_outcome(out: Output, outcome: Outcome, health: Verdict | None = None) -> None:
    """Print the result, each node's problem and log lines, and the next step on stderr.

    Unless --quiet is set, also print an outage that was longer than planned and the command that reverts the change.
    """
    out.important(Prose(outcome.what))
    for node, problem in outcome.problems.items():
        out.important(Prose(f"  {node}: {problem}"))
        for line in outcome.recent_logs.get(node, ()):
            out.important(f"      {line}")
    for number, step in enumerate(outcome.manual_steps, 1):
        out.important(Prose(f"{number}. {step.what}"))
        for manual in step.commands:
            out.important(f"     {manual.node:10} $ {manual.command}")
    if outcome.next_step:
        out.important(Prose(outcome.next_step))
    if outcome.overrun:
        out.info(Prose(outcome.overrun))
    if outcome.revert:
        out.info(Prose(outcome.revert))
    code = exit_code(outcome)
    is_verified = outcome.healthy or code == exit_codes.DONE  # any other failure is reported as unhealthy
    is_healthy = is_verified and health is not None and health.healthy
    out.document({"event": "done", **outcome.to_json(), "healthy": is_healthy, "health": health, "exit_code": code})


def exit_code(outcome: Outcome) -> int:
    """Return the exit code for an outcome.

    A healthy cluster, a change closed with --forget, and a requested rollback that left the cluster healthy are DONE.
    A stopped change is INTERRUPTED. Everything else is FAILED, including a failed change that was rolled back.
    """
    status = outcome.status
    if status is RolloutStatus.INTERRUPTED:
        return exit_codes.INTERRUPTED
    is_broken = outcome.ring is not None and not outcome.is_as_planned
    has_failed = outcome.has_failed or (is_broken and status is not RolloutStatus.FORGOTTEN)
    return exit_codes.FAILED if has_failed else exit_codes.DONE
