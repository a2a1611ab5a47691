"""Rolls back a rollout, and describes the state that the nodes are left in."""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial

from corotui.changes.config.execute.daemons import (
    confirm_ring,
    delete_saved_packages,
    nodes_to_restore,
    problems_by_node,
    query_cluster,
    restore_daemons,
    restore_leaving_nodes,
)
from corotui.changes.config.execute.device_vote import device_problems, restart_device, with_device_problems
from corotui.changes.config.execute.files import (
    restore_files,
    unstage,
)
from corotui.changes.config.execute.new_nodes import (
    restore_new_nodes,
    unlisted_new_nodes,
)
from corotui.changes.config.execute.resources import remove_from_pacemaker
from corotui.changes.config.execute.rollback_check import ExpectedSums, outdated_members, verify_nodes
from corotui.changes.config.execute.run import (
    RolloutRun,
)
from corotui.changes.config.plan.recovery import rollback_impact
from corotui.changes.config.proxmox.completion import complete_rollback
from corotui.changes.config.proxmox.publishing import is_restoring, restored_conf, restored_sums
from corotui.cluster.events import ProgressState, StepChanged
from corotui.cluster.phrasing import format_by_node, format_count, format_list
from corotui.engine.approve.harms import Harm, HarmKind
from corotui.engine.nodes.snapshot import take_snapshot
from corotui.engine.outcome import Outcome
from corotui.engine.record.journal import (
    LEAVE,
    START,
    UNDO,
    RunState,
)
from corotui.engine.status import RolloutStatus
from corotui.errors import CorotuiError, WorkError
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.model import Ring
from corotui.resets.consequences import Reset, ResetReason
from corotui.ssh.fanout import NodeResults, all_errors, on_nodes


async def roll_back(run: RolloutRun, reported: Mapping[str, str] | None = None) -> tuple[Outcome, NodeResults[str]]:
    """Roll back files and daemons, and wait for the restored nodes to form a cluster.

    Returns the outcome and the result of each node, which is an error unless the node was verified as restored.
    For `reported`, see `describe_rollback`.
    """
    new = await _stop_new_nodes(run)
    if await _has_new_member(run, new):
        return _halt(run, new)
    failures = await _restore(run, new)
    before = (
        *(node.name for node in run.plan.nodes if node.was_in_ring),
        *(node.name for node in run.plan.members.leaving if node.was_running),
    )
    restored = tuple(name for name in before if name not in failures.errors)
    if not restored:
        remaining = await _verify_and_end(run, failures)
        return Outcome(RolloutStatus.UNDONE, describe_rollback(remaining, reported)), remaining
    expected = ExpectedRing(restored, run.plan.node_names, absent=run.plan.members.absent)
    expected = replace(expected, broken_links=run.plan.broken_links)
    await restart_device(run)
    ring = await confirm_ring(run, expected, is_part=failures.failed)
    # Verify after the wait, because a daemon with another config_version exits only when it joins.
    remaining = await _verify_and_end(run, failures)
    result_text = f"{describe_rollback(remaining, reported)} {_describe_restored_cluster(ring, len(before))}"
    result_text = f"{result_text} {_describe_installations(run)}".rstrip()
    undone = Outcome(RolloutStatus.UNDONE, result_text, ring=ring, problems=problems_by_node(ring, before))
    return with_device_problems(undone, await device_problems(run, ring, run.plan.current_conf)), remaining


async def _stop_new_nodes(run: RolloutRun) -> NodeResults[str]:
    """Begin the rollback. The new nodes leave before any file changes, because Proxmox VE reloads a new file itself."""
    run.report_step(UNDO, ProgressState.RUNNING)
    return await restore_new_nodes(run)


async def _has_new_member(run: RolloutRun, new: NodeResults[str]) -> bool:
    """True if a new node that was not stopped may be a member. The previous nodelist would get it fenced."""
    if not new.failed or not run.journal.step_began(run.run_id, START):
        return False
    ring = await query_cluster(run)
    return any(ring.may_be_member(name) for name in new.errors)


def _halt(run: RolloutRun, new: NodeResults[str]) -> tuple[Outcome, NodeResults[str]]:
    run.report_step(UNDO, ProgressState.FAILED)
    run.end(RunState.OPEN)
    sentences = format_by_node({name: error.what for name, error in new.errors.items()})
    what = (
        f"The rollback has halted, because {format_list(list(new.errors))} may still be a member, and the previous "
        f"nodelist could get it fenced. {' '.join(sentences)} The members keep the new configuration."
    )
    return Outcome(RolloutStatus.FAILED, what), NodeResults[str](new.errors)


async def unaccepted_resets(run: RolloutRun, ring: Ring) -> list[Reset]:
    """Return the resets that a rollback would cause now, and that the operator has not accepted."""
    plan = run.plan
    if not plan.impact.layers:
        return []
    nodes = run.shells.for_nodes((*plan.names, *plan.members.leaving_names))
    answers = await on_nodes(nodes, partial(take_snapshot, key_path=plan.key_path))
    touched = nodes_to_restore(run.journal.entries(run.run_id))
    impact = rollback_impact(plan, touched, plan.current_conf, ring, answers.ok, is_unmanaged=run.is_detached).impact
    # A start of Pacemaker has its own check, which leaves corosync and the files restored.
    resets = [reset for reset in impact.resets if reset.reason is not ResetReason.STARTUP_FENCING]
    if not resets and (answers.failed or impact.is_unknown):
        resets = list(plan.impact.rollback_resets)
    return [reset for reset in resets if not run.guard.accepted.covers(Harm(HarmKind.RESET, reset.node))]


UNCHANGED = "No node was changed."


ALL_RESTORED = "All nodes were restored to their previous state."


async def roll_back_staging(run: RolloutRun, failures: NodeResults[str]) -> str:
    """Delete staged files and saved packages, end the run, and describe the result. Raises the errors in `failures`."""
    left = await unstage(run)
    installed = _describe_installations(run)
    unchanged = f"{installed} Nothing else was changed." if installed else UNCHANGED
    result = f"{unchanged} {left}".rstrip()
    await delete_saved_packages(run, run.plan.names)
    run.end(RunState.UNDONE)
    for error in failures.errors.values():
        error.changed = result
    failures.raise_all()
    return result


def _describe_installations(run: RolloutRun) -> str:
    """Return a sentence about the packages of new nodes, which no rollback removes, or ""."""
    nodes = [setup.node for setup in run.plan.additions.setups if setup.installations]
    return f"The packages that were installed on {format_list(nodes)} remain." if nodes else ""


async def roll_back_commit(run: RolloutRun) -> NodeResults[str]:
    """Roll back the files and daemons on all nodes, and restore the nodes that were removed.

    Return the result of each node. If any is not verified as restored, the run stays unfinished for `recover`.
    """
    return await _verify_and_end(run, await _restore(run, await _stop_new_nodes(run)))


async def _restore(run: RolloutRun, new: NodeResults[str]) -> NodeResults[str]:
    """Run the steps that follow `_stop_new_nodes`, and return the errors of the nodes on which a step failed."""
    files = await restore_files(run)
    daemons = await restore_daemons(run, without={*files.errors, *new.errors})
    left = await _restore_removed(run)
    with suppress(CorotuiError):  # a lost node is already in the results above
        await remove_from_pacemaker(run, unlisted_new_nodes(run))
    failures = NodeResults[str]({**left.errors, **daemons.errors, **new.errors, **files.errors})
    run.report_step(UNDO, ProgressState.FAILED if failures.failed else ProgressState.DONE)
    return failures


async def _restore_removed(run: RolloutRun) -> NodeResults[str]:
    """Bring back the removed nodes. That would split the cluster unless every member has them in its nodelist."""
    if not run.journal.step_began(run.run_id, LEAVE):
        return NodeResults()
    outdated = await outdated_members(run, restored_sums(run, None))
    if not outdated:
        return await restore_leaving_nodes(run)
    what = f"The node was not started, because {format_list(outdated)} may still use the nodelist without it"
    return NodeResults({name: WorkError(what, node=name, changed="") for name in run.plan.members.leaving_names})


async def _verify_and_end(run: RolloutRun, failures: NodeResults[str]) -> NodeResults[str]:
    """Verify the nodes after `_restore`, record the end of the run, and return the result of each node."""
    try:
        restored = await restored_conf(run) if is_restoring(run) else None
    except CorotuiError as error:
        unknown = {name: error.for_node(name) for name in run.plan.names}
        remaining = NodeResults[str]({**unknown, **failures.errors})
    else:
        remaining = await verify_rollback(run, restored_sums(run, restored), restored, failures)
    if not remaining.failed:
        await delete_saved_packages(run, run.plan.names)
    run.end(RunState.OPEN if remaining.failed else RunState.UNDONE)
    return remaining


async def verify_rollback(
    run: RolloutRun, sums: ExpectedSums, published: bytes | None, failures: NodeResults[str]
) -> NodeResults[str]:
    """Return "" for each node that is verified as restored, and an error for each other node.

    `published` is the file that /etc/pve must have, or None. `failures` has the errors of the rollback's steps.
    """
    shared = await complete_rollback(run, published)
    nodes = await verify_nodes(run, sums)
    # The error of a step is the cause of whatever differs on that node.
    errors = all_errors([NodeResults({**nodes.errors, **failures.errors}), shared]).errors
    for name, error in errors.items():
        if name not in failures.errors:
            run.report(StepChanged(step=UNDO, state=ProgressState.FAILED, node=name, detail=error.what))
    if errors and not failures.failed:
        run.report_step(UNDO, ProgressState.FAILED)
    return NodeResults({**nodes.by_node, **errors})


def describe_rollback(remaining: NodeResults[str], reported: Mapping[str, str] | None = None) -> str:
    """Describe the result of a rollback, given the result of each node.

    `reported` has the problem of each node that caused the rollback. The same error is not repeated.
    """
    if not remaining.failed:
        return ALL_RESTORED
    sentences = [f"The rollback is not complete on {format_list(list(remaining.errors))}."]
    errors = {}
    for name, error in remaining.errors.items():
        if error.what not in (reported or {}).get(name, ""):
            errors[name] = error.what
    sentences += format_by_node(errors)
    if remaining.ok:
        sentences.append(f"Restored and verified {format_list(list(remaining.ok))}.")
    return " ".join(sentences)


def rollback_advice(remaining: NodeResults[str]) -> str:
    """Return what the operator should do to complete a rollback that failed on some nodes."""
    steps = dict.fromkeys(error.next_step for error in remaining.errors.values() if error.next_step)
    first = " ".join(steps) or "Run `corotui doctor` to find the cause."
    return f"{first} Then run `corotui recover --undo` to complete the rollback."


def _describe_restored_cluster(ring: Ring, before: int) -> str:
    """Describe the cluster after a rollback. `before` is the number of members that it had before the change."""
    now = len(ring.members)
    is_complete = ring.quorate and set(ring.members) >= {view.name for view in ring.nodes}
    if is_complete and now < before:
        return f"The cluster is quorate with {now} of {before} nodes."
    if ring.healthy or is_complete:
        return f"The cluster is quorate with {format_count(now, 'node')}."
    return "The cluster has not recovered yet."
