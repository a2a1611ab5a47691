"""Completes a change on Proxmox VE: waits for pmxcfs, publishes a file that had to wait for quorum, and resumes HA.

The run stays unfinished until the file is published and HA is resumed, so that `recover` catches up on both.
"""

from __future__ import annotations

from collections.abc import Awaitable
from dataclasses import replace

from corotui.cluster.events import ProgressState
from corotui.cluster.phrasing import format_list
from corotui.errors import CorotuiError, WorkError, known_errors
from corotui.ring.model import Ring
from corotui.rollout.execute.daemons import query_cluster
from corotui.rollout.execute.run import RolloutRun
from corotui.rollout.history.generations import GenerationNote
from corotui.rollout.history.journal import COMMIT, HA, PROXMOX, START, RunState
from corotui.rollout.model import STARTS, Outcome, RolloutStatus
from corotui.rollout.proxmox import publishing
from corotui.rollout.proxmox.ha import planned_pause, resume_ha
from corotui.rollout.proxmox.refusals import PVE_CONF
from corotui.rollout.proxmox.shared_conf import release_abandoned_lock, wait_until_writable
from corotui.rollout.proxmox.steps import HaPause
from corotui.ssh.fanout import NodeResults, on_each

_RECOVER = "Run `corotui doctor` to find the cause, then run `corotui recover` to complete the change."


async def with_proxmox(run: RolloutRun, work: Awaitable[Outcome]) -> Outcome:
    """Await `work`, then complete the Proxmox VE steps of the run, whether or not `work` succeeded."""
    if run.plan.proxmox is None and not run.plan.publisher:
        return await work
    run.journal.add_entries(run.run_id, PROXMOX, ProgressState.RUNNING, ("",))
    try:
        outcome = await work
    except (CorotuiError, ExceptionGroup) as failure:
        problem, _ = await _complete(run)
        for error in known_errors(failure):
            error.changed = _joined(error.changed, problem, _pause_notice(run))
            error.next_step = _RECOVER if problem else error.next_step
        raise
    problem, unwritable = await _complete(run)
    outcome = replace(outcome, what=_joined(outcome.what, problem, _pause_notice(run)))
    if not problem and not unwritable.failed:
        return outcome
    return replace(
        outcome,
        status=RolloutStatus.FAILED,
        problems={**{name: error.what for name, error in unwritable.errors.items()}, **outcome.problems},
        next_step=_RECOVER if problem else "Run `corotui doctor` to find out why /etc/pve is not writable.",
    )


async def _complete(run: RolloutRun) -> tuple[str, NodeResults[None]]:
    """Run the steps that are due, and close the run if they succeed.

    Returns a sentence about the step that failed, or "", and the errors of members that cannot write to /etc/pve.
    """
    state = run.ends_as
    unwritable = NodeResults[None]()
    if state is None or state is RunState.OPEN:
        return "", unwritable
    is_undone = state is RunState.UNDONE
    pause = _due_resume(run, state)
    is_publishing = publishing.is_publication_due(run, is_undone=is_undone)
    restored = None
    if pause is not None or is_publishing or _has_started_daemons(run):
        ring = await query_cluster(run)
        members = [name for name in publishing.proxmox_steps(run.plan).nodes if ring.quorate and name in ring.members]
        unwritable = await on_each(members, lambda name: wait_until_writable(run, name))
        try:
            if is_publishing:
                restored = await publishing.publish_now(run, is_undone=is_undone)
        except CorotuiError as error:
            return f"{PVE_CONF} still differs from the file on the nodes ({error.what}).", unwritable
        try:
            if pause is not None:
                _raise_if_node_is_missing(run, ring, list(unwritable.ok))
                await resume_ha(run, pause, members)
        except CorotuiError as error:
            return f"Could not resume Proxmox HA ({error.what}).", unwritable
    if is_undone and run.plan.publisher and run.journal.step_began(run.run_id, COMMIT):
        await run.run_on_nodes_quietly(run.plan.nodes, lambda _, shell: release_abandoned_lock(run, shell))
    run.journal.add_entries(run.run_id, PROXMOX, ProgressState.DONE, ("",))
    if restored is not None:
        run.generations.add(restored, GenerationNote.ROLLED_BACK)
    run.end(state)
    return "", unwritable


def _has_started_daemons(run: RolloutRun) -> bool:
    return run.journal.step_began(run.run_id, START) and any(node.service_action in STARTS for node in run.plan.nodes)


def _due_resume(run: RolloutRun, state: RunState) -> HaPause | None:
    """Return the pause of HA that has to end now, or None."""
    pause = planned_pause(run)
    if pause is None:
        return None
    if not pause.begins:
        return pause if state is RunState.DONE else None
    is_due = pause.ends or state is RunState.UNDONE
    return pause if is_due and run.journal.step_began(run.run_id, HA) else None


def _raise_if_node_is_missing(run: RolloutRun, ring: Ring, writable: list[str]) -> None:
    """Raise WorkError unless every node is back.

    HA assumes that a missing node was reset by its watchdog, and starts that node's guests elsewhere. A node whose
    watchdog was released is still running them.
    """
    expected = [node.name for node in run.plan.nodes if node.was_in_ring or node.service_action in STARTS]
    if missing := [name for name in expected if name not in writable]:
        reason = "cannot write to /etc/pve" if ring.quorate and set(missing) <= set(ring.members) else "did not rejoin"
        raise WorkError(f"{format_list(missing)} {reason}", changed="")


def _pause_notice(run: RolloutRun) -> str:
    """Return a sentence about a pause of HA that is still in effect, or ""."""
    pause = planned_pause(run)
    if pause is None or (pause.begins and not run.journal.step_began(run.run_id, HA)):
        return ""
    state = run.journal.run_state(run.run_id)
    is_open = state in (RunState.RUNNING, RunState.OPEN)
    if not is_open and _due_resume(run, state) is not None:
        return ""
    return pause.notice("corotui recover" if is_open else "corotui start")


def _joined(*sentences: str) -> str:
    return " ".join(filter(None, sentences))
