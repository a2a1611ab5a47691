"""Rolls back a rollout, and describes the state that the nodes are left in."""

from __future__ import annotations

from contextlib import suppress

from corotui.cluster.events import ProgressState
from corotui.cluster.phrasing import format_count
from corotui.errors import CorotuiError
from corotui.ring.expected import ExpectedRing
from corotui.ring.model import Ring
from corotui.rollout.execute.daemons import (
    confirm_ring,
    delete_saved_packages,
    problems_by_node,
    restore_daemons,
    restore_leaving_nodes,
)
from corotui.rollout.execute.files import (
    restore_files,
    unstage,
)
from corotui.rollout.execute.new_nodes import (
    restore_new_nodes,
    unlisted_new_nodes,
)
from corotui.rollout.execute.resources import remove_from_pacemaker
from corotui.rollout.execute.run import (
    RolloutRun,
)
from corotui.rollout.history.journal import (
    UNDO,
    RunState,
)
from corotui.rollout.model import (
    Outcome,
    RolloutStatus,
)
from corotui.rollout.qdevice.vote import device_problems, restart_device, with_device_problems
from corotui.ssh.fanout import NodeResults


async def roll_back(run: RolloutRun) -> tuple[Outcome, NodeResults[str]]:
    """Roll back files and daemons, and wait for the restored nodes to form a cluster.

    Returns the outcome and the errors of nodes that could not be restored.
    """
    remaining = await roll_back_commit(run)
    result_text = describe_rollback(remaining)
    before = (
        *(node.name for node in run.plan.nodes if node.was_in_ring),
        *(node.name for node in run.plan.members.leaving if node.was_running),
    )
    restored = tuple(name for name in before if name not in remaining.errors)
    if not restored:
        return Outcome(RolloutStatus.UNDONE, result_text), remaining
    expected = ExpectedRing(restored, run.plan.node_names, absent=run.plan.members.absent)
    await restart_device(run)
    ring = await confirm_ring(run, expected, is_part=remaining.failed)
    result_text = f"{result_text} {_describe_restored_cluster(ring, len(before))}"
    undone = Outcome(RolloutStatus.UNDONE, result_text, ring=ring, problems=problems_by_node(ring, before))
    return with_device_problems(undone, await device_problems(run, ring, run.plan.current_conf)), remaining


UNCHANGED = "No node was changed."


ALL_RESTORED = "All nodes were restored to their previous state."


async def roll_back_staging(run: RolloutRun, failures: NodeResults[str]) -> None:
    """Delete staged files and saved packages, record the end of the run, and raise any errors in `failures`."""
    await unstage(run)
    await delete_saved_packages(run, run.plan.names)
    run.end(RunState.UNDONE)
    for error in failures.errors.values():
        error.changed = UNCHANGED
    failures.raise_all()


async def roll_back_commit(run: RolloutRun) -> NodeResults[str]:
    """Roll back the files and daemons on all nodes, and restore the nodes that were removed.

    If that fails on any node, return the errors and leave the run unfinished for `recover`.
    """
    run.report_step(UNDO, ProgressState.RUNNING)
    files = await restore_files(run)
    new = await restore_new_nodes(run)
    daemons = await restore_daemons(run, without={*files.errors, *new.errors})
    left = await restore_leaving_nodes(run)
    with suppress(CorotuiError):  # a lost node is already in the results above
        await remove_from_pacemaker(run, unlisted_new_nodes(run))
    remaining = NodeResults[str]({**left.errors, **daemons.errors, **new.errors, **files.errors})
    run.report_step(UNDO, ProgressState.FAILED if remaining.failed else ProgressState.DONE)
    if not remaining.failed:
        await delete_saved_packages(run, run.plan.names)
    run.end(RunState.OPEN if remaining.failed else RunState.UNDONE)
    return remaining


def describe_rollback(remaining: NodeResults[str]) -> str:
    """Describe the result of a rollback. `remaining` has the errors of nodes that could not be restored."""
    nodes = "; ".join(f"{name} ({error.what})" for name, error in remaining.errors.items())
    return f"The rollback failed on {nodes}. Any other nodes were restored." if nodes else ALL_RESTORED


def _describe_restored_cluster(ring: Ring, before: int) -> str:
    """Describe the cluster after a rollback. `before` is the number of members that it had before the change."""
    now = len(ring.members)
    is_complete = ring.quorate and set(ring.members) >= {view.name for view in ring.nodes}
    if is_complete and now < before:
        return f"The cluster is quorate with {now} of {before} nodes."
    if ring.healthy or is_complete:
        return f"The cluster is quorate with {format_count(now, 'node')}."
    return "The cluster has not recovered yet."
