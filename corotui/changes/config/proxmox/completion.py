"""Completes a change or its rollback on Proxmox VE: publishes a file that had to wait, and resumes HA.

The run stays unfinished until pmxcfs works, the file is published, Proxmox's lock is released and HA is resumed, so
that `recover` catches up on all of these.
"""

from collections.abc import Awaitable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial

from corotui.changes.config.execute.daemons import query_cluster
from corotui.changes.config.execute.run import RolloutRun
from corotui.changes.config.proxmox import publishing
from corotui.changes.config.proxmox.conf_lock import release_abandoned_lock
from corotui.changes.config.proxmox.faults import DOWN_STATES
from corotui.changes.config.proxmox.ha import planned_pause, resume_ha
from corotui.changes.config.proxmox.health import pmxcfs_error, supervised_nodes, wait_for_pmxcfs, wait_for_states
from corotui.changes.config.proxmox.refusals import PVE_CONF
from corotui.changes.config.proxmox.shared_conf import read_published_sums
from corotui.changes.config.proxmox.steps import HaPause
from corotui.cluster.events import ProgressState
from corotui.cluster.phrasing import format_list
from corotui.engine.nodes.node_plan import STARTS
from corotui.engine.outcome import Outcome
from corotui.engine.record.generations import GenerationNote
from corotui.engine.record.journal import COMMIT, HA, PROXMOX, RunState
from corotui.engine.status import RolloutStatus
from corotui.errors import CorotuiError, WorkError, known_errors
from corotui.monitor.model import Ring
from corotui.ssh.fanout import NodeResults, all_errors, on_each
from corotui.ssh.file_scripts import sha256_of

_RUN_DOCTOR = "Run `corotui doctor` to find the cause."


async def with_proxmox(run: RolloutRun, work: Awaitable[Outcome]) -> Outcome:
    """Await `work`, then complete the Proxmox VE steps of the run, whether or not `work` succeeded."""
    if not _is_proxmox(run):
        return await work
    run.journal.add_entries(run.run_id, PROXMOX, ProgressState.RUNNING, ("",))
    try:
        outcome = await work
    except (CorotuiError, ExceptionGroup) as failure:
        problems = await _complete(run)
        for error in known_errors(failure):
            error.changed = _joined(error.changed, _describe(problems), _pause_notice(run))
            error.next_step = _advice(run, problems, error.next_step) if problems else error.next_step
        raise
    problems = await _complete(run)
    if not problems:
        return replace(outcome, what=_joined(outcome.what, _pause_notice(run)))
    if outcome.status is RolloutStatus.DONE:
        what = _joined(_describe(problems), "corosync was changed as planned, but the change is not finished.")
    elif run.pmxcfs_faults:
        what = _joined(_describe(problems), outcome.what)
    else:
        what = _joined(outcome.what, _describe(problems))
    by_node = {error.node: error.what for error in problems if error.node}
    return replace(
        outcome,
        status=RolloutStatus.FAILED,
        what=_joined(what, _pause_notice(run)),
        problems={**by_node, **outcome.problems},
        next_step=_advice(run, problems, outcome.next_step),
    )


def _is_proxmox(run: RolloutRun) -> bool:
    return run.plan.proxmox is not None or bool(run.plan.publisher)


def _describe(problems: Sequence[CorotuiError]) -> str:
    return " ".join(f"{error.node}: {error.what}." if error.node else f"{error.what}." for error in problems)


def _advice(run: RolloutRun, problems: Sequence[CorotuiError], own: str) -> str:
    """Return what to do about these problems. `own` is the advice that the work itself ended with."""
    steps = _joined(*dict.fromkeys(error.next_step for error in problems)) or _RUN_DOCTOR
    if run.ends_as is RunState.OPEN and own:
        return f"{steps} {own}"
    if run.journal.run(run.run_id).is_unfinished:
        return f"{steps} Then run `corotui recover` to complete the change."
    return steps


async def _complete(run: RolloutRun) -> list[CorotuiError]:
    """Run the steps that are due, and return their errors. The run is closed unless `recover` has work left."""
    state = run.ends_as
    left: list[CorotuiError] = []
    # `complete_rollback` has released the lock, or reported it.
    if run.plan.publisher and not run.is_rolling_back and run.journal.step_began(run.run_id, COMMIT):
        left += (await release_abandoned_lock(run)).errors.values()
    if state is None or state is RunState.OPEN:
        return [*(run.pmxcfs_faults or await _unreported_faults(run)), *left]
    is_undone = state is RunState.UNDONE
    pause = _due_resume(run, state)
    faults: list[CorotuiError] = []
    if is_undone and pause is None:
        faults += await _unreported_faults(run)
    else:
        ring = await query_cluster(run)
        pmxcfs = await _check_pmxcfs(run, ring)
        faults += pmxcfs.errors.values()
        is_publishing = not is_undone and run.plan.publisher and publishing.proxmox_steps(run.plan).publishes_last
        if is_publishing and (error := await publishing.publish_anywhere(run, None, ())):
            left.append(_not_published(error))
        if pause is not None and not left:
            writable = [name for name in _quorate_nodes(run, ring) if name in pmxcfs.ok]
            try:
                _raise_if_node_is_missing(run, ring, writable)
                await resume_ha(run, pause, writable)
            except CorotuiError as error:
                left.append(WorkError(f"Could not resume Proxmox HA ({error.what})", changed=""))
    if left or (faults and state is RunState.DONE):
        return [*faults, *left]
    run.journal.add_entries(run.run_id, PROXMOX, ProgressState.DONE, ("",))
    if is_undone and publishing.is_restoring(run):
        with suppress(CorotuiError):  # only the history lacks the file then
            run.generations.add(await publishing.restored_conf(run), GenerationNote.ROLLED_BACK)
    run.end(state)
    return faults


async def _unreported_faults(run: RolloutRun) -> list[CorotuiError]:
    """Return an error for each node whose pmxcfs is dead or hung, unless the rollback has checked that."""
    if run.is_rolling_back:
        return []
    states = await wait_for_states(run, supervised_nodes(run), quorate=())
    return [pmxcfs_error(name, state) for name, state in states.ok.items() if state in DOWN_STATES]


async def complete_rollback(run: RolloutRun, restored: bytes | None) -> NodeResults[str]:
    """Bring /etc/pve in line with the restored nodes. Return an error for each node on which that is not verified.

    `restored` is the file that /etc/pve must have, or None if the run has not changed it. Does nothing on other
    clusters.
    """
    if not _is_proxmox(run):
        return NodeResults()
    ring = await query_cluster(run)
    pmxcfs = await _check_pmxcfs(run, ring)
    steps: list[NodeResults[str]] = [NodeResults(pmxcfs.errors)]
    if restored is not None:
        error = await publishing.publish_anywhere(run, restored, (run.plan.conf_sha256,))
        if error is not None:
            steps.append(NodeResults({error.node or run.plan.publisher: _not_published(error)}))
        else:
            writable = [name for name in _quorate_nodes(run, ring) if name in pmxcfs.ok]
            steps.append(await on_each(writable, partial(_verify_published, run, sha256_of(restored))))
    if run.plan.publisher:
        steps.append(await release_abandoned_lock(run))
    return all_errors(steps)


async def _verify_published(run: RolloutRun, digest: str, name: str) -> str:
    if (await read_published_sums(await run.shell(name))).get(PVE_CONF) != digest:
        raise WorkError(f"{PVE_CONF} is not the restored file", node=name, changed="")
    return ""


def _not_published(error: CorotuiError) -> WorkError:
    what = f"{PVE_CONF} still differs from the file on the nodes ({error.what})"
    return WorkError(what, node=error.node, changed="", next_step=error.next_step)


def _quorate_nodes(run: RolloutRun, ring: Ring) -> list[str]:
    """Return the nodes that must be able to write to /etc/pve."""
    return [name for name in publishing.proxmox_steps(run.plan).nodes if ring.quorate and name in ring.members]


async def _check_pmxcfs(run: RolloutRun, ring: Ring) -> NodeResults[None]:
    """Check pmxcfs on the nodes where it worked when the change began. It is read-only outside the quorate cluster."""
    quorate = _quorate_nodes(run, ring)
    reachable = [view.name for view in ring.nodes if view.reachable]
    names = [name for name in publishing.proxmox_steps(run.plan).nodes if name in quorate or name in reachable]
    return await wait_for_pmxcfs(run, names, quorate=quorate)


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
