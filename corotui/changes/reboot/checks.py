"""The checks before a reboot takes a node down: the operator's own, and that of quorum."""

from corotui.changes.reboot.plan_text import quoted_command
from corotui.changes.reboot.run import RebootRun
from corotui.cluster.phrasing import FEW_NAMES, format_list
from corotui.engine.cycle.run import SurpriseError
from corotui.engine.step_effect import CheckResult, run_check
from corotui.errors import CorotuiError, WorkError
from corotui.ssh.fanout import on_each

CHECK_PAUSE = 2.0
"""Seconds between two runs of the operator's check."""


async def pass_check(run: RebootRun, next_node: str, *, may_wait: bool) -> None:
    """Run the operator's check on all nodes until it succeeds everywhere. Raises WorkError.

    Without `may_wait`, the first failure is final. `next_node` is "" after the last node.
    """
    request = run.request
    if not request.check:
        return
    what = f"the check {quoted_command(request.check)}"

    async def check(name: str) -> CheckResult:
        return await run_check(run.shell(name), request.check, {"COROTUI_NEXT_NODE": next_node}, request.check_timeout)

    async def find_failure() -> str:
        results = (await on_each(run.expected_ring.nodes, check)).by_node
        run.raise_if_disturbed()
        failed = {name: result for name, result in results.items() if not _has_passed(result)}
        if not failed:
            return ""
        failure = _describe_failure(failed)
        cannot_run = any(isinstance(result, CheckResult) and result.cannot_run for result in failed.values())
        if cannot_run or not may_wait:
            raise WorkError(f"The check {quoted_command(request.check)} failed: {failure}", changed="")
        await run.stop.wait_for(CHECK_PAUSE)
        run.raise_if_stopped()
        return failure

    await run.until(what, request.check_timeout, find_failure)


def _has_passed(result: CheckResult | CorotuiError) -> bool:
    return isinstance(result, CheckResult) and result.exit_code == 0


def _describe_failure(failed: dict[str, CheckResult | CorotuiError]) -> str:
    name, result = next(iter(failed.items()))
    if isinstance(result, CorotuiError):
        return f"it did not finish on {name} ({result.what})"
    same = [other for other, found in failed.items() if found == result]
    return f"it {result.describe(format_list(same, most=FEW_NAMES))}"


async def require_quorum_without(run: RebootRun, node: str) -> None:
    """Raise SurpriseError unless all other nodes are members, and keep quorum when this node stops."""
    ring = await run.query_ring()
    run.raise_if_disturbed()
    responding = {view.name for view in ring.nodes if view.is_responding and view.name in ring.members}
    missing = [name for name in run.expected_ring.nodes if name != node and name not in responding]
    if missing:
        raise SurpriseError(f"{node} was not stopped, because {format_list(missing)} left or did not respond")
    if obstacle := run.guard.check_corosync_stop(ring, [node], needs_quorum=True):
        raise SurpriseError(f"{node} was not stopped, to protect quorum ({obstacle.reason})")
