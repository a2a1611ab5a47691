"""Stops and starts several nodes in phases, as pcs and crmsh do.

Pacemaker stops on all nodes before corosync stops on any. Otherwise the slowest node would lose quorum while it still
runs resources, which gets it reset under SBD and blocks DLM. Pacemaker starts only when the membership is complete,
because it fences the nodes that it has not seen.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Sequence

from corotui.cluster.events import ProgressState, Purpose
from corotui.cluster.phrasing import format_list
from corotui.errors import CorotuiError, NodeUnreachableError, WorkError
from corotui.ring import query as ring_query
from corotui.rollout.execute.run import RolloutRun
from corotui.rollout.history.journal import UNDO
from corotui.rollout.model import STOPS, NodePlan
from corotui.rollout.node import service
from corotui.ssh.fanout import NodeResults, attempts
from corotui.ssh.shell import Shell

_PAUSE = 0.5


async def change_in_phases(run: RolloutRun, step: str, nodes: Sequence[NodePlan]) -> NodeResults[str]:
    """Stop, start or restart corosync on these nodes simultaneously. `start_pacemakers` must follow."""
    released = await release_corosync(run, step, nodes)
    if released.failed:
        return released
    return await run.run_part_on_nodes(step, nodes, service.change_corosync, limit=service.LIMIT)


async def release_corosync(run: RolloutRun, step: str, nodes: Sequence[NodePlan]) -> NodeResults[str]:
    """Stop Pacemaker on the nodes whose corosync will stop, and then check that they have left all DLM lockspaces.

    If that fails on any node, Pacemaker is started again. The journal gets no entries for single nodes, because
    corosync is unchanged and a rollback must not restart it.
    """
    stopping = [node for node in nodes if node.service_action in STOPS]
    # Pacemaker cannot move resources while corosync is hung, so stopping it would take half an hour.
    with_pacemaker = [node for node in stopping if node.pacemaker and not node.kills_corosync]
    results = await _run_phase(run, step, "stopping Pacemaker", with_pacemaker, _stop_pacemaker)
    if not results.failed:
        announced = {reset.node for reset in run.plan.impact.resets}
        with_dlm = [node for node in stopping if node.uses_dlm and node.name not in announced]
        results = await _run_phase(run, step, "checking DLM", with_dlm, service.require_no_lockspaces)
    if results.failed:
        await start_pacemakers(run, step, [node for node in with_pacemaker if node.was_running])
    return results


async def _stop_pacemaker(_: NodePlan, shell: Shell) -> None:
    await service.stop_pacemaker(shell)


async def _run_phase(
    run: RolloutRun,
    step: str,
    activity: str,
    nodes: Sequence[NodePlan],
    operation: Callable[[NodePlan, Shell], Awaitable[None]],
) -> NodeResults[str]:
    if not nodes:
        return NodeResults()
    run.report_step(step, ProgressState.RUNNING, detail=f"{activity} on {format_list([node.name for node in nodes])}")
    results = await run.run_on_nodes_quietly(nodes, operation)
    return NodeResults[str](results.errors)


async def finish_start(
    run: RolloutRun, step: str, nodes: Sequence[NodePlan], results: NodeResults[str]
) -> NodeResults[str]:
    """Start Pacemaker after `change_in_phases`, unless a rollback follows. Return `results` with any new errors."""
    # After a lost connection, only the membership shows whether corosync has started.
    failed = [name for name, error in results.errors.items() if not isinstance(error, NodeUnreachableError)]
    if failed and step != UNDO and run.plan.service_change is None and not run.keep_failed:
        return results
    started = await start_pacemakers(run, step, [node for node in nodes if node.starts_daemons], failed)
    return NodeResults({**results.by_node, **started.errors, **results.errors})


async def start_pacemakers(
    run: RolloutRun, step: str, nodes: Sequence[NodePlan], failed: Collection[str] = ()
) -> NodeResults[str]:
    """Start Pacemaker on those of these nodes that need it, once all of them have joined one membership. Idempotent.

    `failed` are the nodes on which corosync did not start. Pacemaker is not started if it would fence a missing node.
    """
    running = await _running_pacemaker(run, nodes)
    wanted = [node for node in nodes if node.pacemaker and node.name not in (*running, *failed)]
    if not wanted:
        return NodeResults()
    late = await _wait_for_membership(run, step, [node.name for node in nodes if node.name not in failed])
    limit = run.plan.ring_limit
    errors: dict[str, CorotuiError] = {
        name: WorkError(f"corosync did not join the other nodes within {limit:.0f} s", node=name, changed="")
        for name in late
    }
    wanted = [node for node in wanted if node.name not in late]
    # Maintenance mode prevents fencing, and a running Pacemaker remembers which nodes were stopped cleanly.
    if (late or failed) and not run.is_detached and not await _running_pacemaker(run, run.plan.nodes):
        what = (
            f"Pacemaker was not started, because it would fence {format_list([*failed, *late])}. To start it anyway, "
            "run `systemctl start pacemaker`"
        )
        errors |= {node.name: WorkError(what, node=node.name, changed="") for node in wanted}
    else:
        errors |= (await _run_phase(run, step, "starting Pacemaker", wanted, service.start_pacemaker)).errors
    return NodeResults[str](errors)


async def _running_pacemaker(run: RolloutRun, nodes: Sequence[NodePlan]) -> list[str]:
    """Return those of these nodes on which Pacemaker is running."""
    answers = await run.run_on_nodes_quietly([node for node in nodes if node.pacemaker], service.runs_pacemaker)
    return [name for name, is_running in answers.ok.items() if is_running]


async def _wait_for_membership(run: RolloutRun, step: str, names: Sequence[str]) -> list[str]:
    """Wait until these nodes are in the quorate or the largest partition. Return the nodes that are still missing."""
    expected = run.plan.expected_ring
    limit = run.plan.ring_limit
    run.report_step(step, ProgressState.RUNNING, detail="waiting for all nodes to join", limit=limit)
    missing = list(names)
    async for _ in attempts(limit, _PAUSE):
        ring = await ring_query.query_ring(run.shells.for_nodes(expected.nodes), expected, purpose=Purpose.POLL)
        members = ring.members or max((view.members for view in ring.nodes), key=len, default=())
        missing = [name for name in names if name not in members]
        if not missing:
            break
    return missing
