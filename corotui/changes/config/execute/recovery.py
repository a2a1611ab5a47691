"""Finishes or rolls back an interrupted change."""

from dataclasses import replace
from functools import partial

from corotui.changes.config.directory_files import directory_digests
from corotui.changes.config.execute.daemons import (
    nodes_to_restore,
)
from corotui.changes.config.execute.link_detour import run_detour
from corotui.changes.config.execute.maintenance import set_maintenance
from corotui.changes.config.execute.moves import with_links_out, with_nodes_out
from corotui.changes.config.execute.removed_secrets import with_secrets_deleted
from corotui.changes.config.execute.rollback import roll_back, roll_back_staging, rollback_advice
from corotui.changes.config.execute.run import (
    NO_CALLBACKS,
    Callbacks,
    RolloutRun,
    finished_nodes,
    read_rolled_out,
    rollout_nodes,
    supervised_parts,
)
from corotui.changes.config.execute.supervised_run import run_supervised
from corotui.changes.config.execute.transaction import (
    RUN_DOCTOR,
    RUN_STATUS,
    run_from_commit,
)
from corotui.changes.config.members import MemberRegistry
from corotui.changes.config.model import Plan
from corotui.changes.config.plan.forgotten_nodes import Removal, check_removal, with_declaration
from corotui.changes.config.plan.members import describe_pending_changes, with_member_changes
from corotui.changes.config.plan.recovery import (
    RemainingWork,
    finishing_impact,
    refuse_key_rollback,
    refuse_package_rollback,
    refuse_stopped_reloads,
    rollback_impact,
    stranded_nodes,
)
from corotui.changes.config.plan_json import plan_from_json
from corotui.changes.config.proxmox.backups import save_databases
from corotui.changes.config.proxmox.completion import with_proxmox
from corotui.changes.config.proxmox.database import recovery_merge, refuse_merge, warn_of_merge
from corotui.cluster.events import EventSink, ProgressState, ignore_event
from corotui.directory.directory import Directory
from corotui.engine.approve.approval import Approved, raise_if_changed
from corotui.engine.approve.harms import HarmKind
from corotui.engine.approve.inheritance import with_inheritance
from corotui.engine.approve.recovery_plan import RecoveryAction, RecoveryPlan
from corotui.engine.approve.refusal import Refusal
from corotui.engine.change import Ending, LockedChange, run_change
from corotui.engine.declaration import ONLY_NODES, OtherSources
from corotui.engine.nodes.node_plan import ABSENT, NodePlan
from corotui.engine.nodes.snapshot import NodeSnapshot, take_snapshot, take_snapshots
from corotui.engine.observe.supervision import Supervisor
from corotui.engine.outcome import Outcome
from corotui.engine.predict.assumed import failed_since, with_placements
from corotui.engine.predict.prediction import Predictor
from corotui.engine.predict.resets import stack_of
from corotui.engine.predict.unknowns import rejoining_unknowns
from corotui.engine.record.generations import GenerationStore
from corotui.engine.record.journal import (
    COMMIT,
    LEAVE,
    RESOURCES,
    SEE_DIFFERENCES,
    START,
    UNDO,
    Journal,
    RunRecord,
    RunState,
    describe_lost_journal,
    is_in_maintenance,
)
from corotui.engine.site import Site
from corotui.engine.status import RolloutStatus
from corotui.errors import CorotuiError, RefusedError
from corotui.monitor import query as ring_query
from corotui.ssh.fanout import NodeResults, Shells, StopRequest, on_nodes
from corotui.stack.facts.pmxcfs_merge import Merge

_UNDO_REMOVAL = "Run `corotui recover` when the node is known to be off, or `corotui recover --undo` to keep it."


async def plan_recovery(
    shells: Shells, directory: Directory, *, undo: bool = False, sources: OtherSources = ONLY_NODES
) -> RecoveryPlan:
    """Return what `recover` would do. Changes nothing.

    The change is rolled back if `undo` is set or if its own rollback had begun. Otherwise it is finished. `shells` also
    covers the dead nodes that the change removes.
    """
    with Journal(directory) as journal:
        record = journal.unfinished_run()
        if record is None:
            return RecoveryPlan(undo=undo)
        entries = journal.entries(record.id)
        action = _recovery_action(journal, record, undo=undo)
        generations = GenerationStore(directory, journal)
        plan = plan_from_json(record.plan, read_rolled_out(record, generations))
        previous = _previous_conf(plan, generations)
    observed: dict[str, object] = {**directory_digests(directory)}
    ends_maintenance = is_in_maintenance(entries)
    if action is RecoveryAction.CLEAN_UP and not ends_maintenance:
        return RecoveryPlan(action, record.id, record.title, undo, observed=observed)

    nodes = shells.for_nodes((*plan.names, *plan.members.leaving_names))
    answers = await on_nodes(nodes, partial(take_snapshot, key_path=plan.key_path))
    snapshots = answers.ok
    if not snapshots:  # all nodes would seem to be stopped
        answers.raise_all()
    ring = await ring_query.query_ring(shells.for_nodes(plan.names), plan.expected_ring)
    for name, snapshot in snapshots.items():
        observed[f"the state of {name}"] = (snapshot.sums, snapshot.running)
    status = stack_of(snapshots).status
    is_held = ends_maintenance and (status is None or status.maintenance)
    booted = {name for name, snapshot in snapshots.items() if (snapshot.started or 0) > record.began}
    booted -= finished_nodes(entries, UNDO)
    stranded = stranded_nodes(plan, ring, booted) if action is RecoveryAction.ROLL_BACK else frozenset()
    touched = nodes_to_restore(entries) | stranded

    def remaining(*, is_unmanaged: bool) -> RemainingWork:
        if action is RecoveryAction.FINISH:
            return finishing_impact(plan, finished_nodes(entries, START), ring, snapshots, is_unmanaged=is_unmanaged)
        return rollback_impact(plan, touched, previous, ring, snapshots, is_unmanaged=is_unmanaged)

    work = remaining(is_unmanaged=is_held)
    can_detach = status is not None and status.can_detach
    sets_maintenance = bool(plan.kept_resources) and bool(work.impact.restarted) and can_detach
    if sets_maintenance:
        work = remaining(is_unmanaged=True)
    context = replace(work.context, ready_commands=directory.read_cluster().ready_commands)
    dead = {name: plan.removed_ids.get(name) for name in plan.members.dead if action is RecoveryAction.FINISH}
    context = replace(context, forgotten_ids=tuple(node_id for node_id in dead.values() if node_id is not None))
    predictor = Predictor(work.impact, context, plan.node_names)
    prediction = await (predictor.predict_held_maintenance(nodes) if is_held else predictor.predict(nodes))
    impact = predictor.impact_with(prediction)
    impact = replace(impact, risks=(*impact.risks, *rejoining_unknowns(stack_of(snapshots), ring)))
    assumed = predictor.assumptions(impact)
    expectation = prediction.expectation
    failed: tuple[str, ...] = ()
    if is_held and plan.expectation is not None:
        expectation = replace(expectation or plan.expectation, attributes=plan.expectation.attributes)
        if predictor.stages:
            assumed = with_placements(assumed, plan.expectation.placements)
            failed = failed_since(status, plan.expectation.placements)
    refusals: tuple[Refusal, ...] = ()
    if action is RecoveryAction.ROLL_BACK:
        refusals = refuse_package_rollback(plan, nodes_to_restore(entries))
        if not any(entry.step == UNDO for entry in entries):  # otherwise the change can no longer be finished
            refusals += refuse_key_rollback(plan, snapshots)
    elif action is RecoveryAction.FINISH:
        refusals = refuse_stopped_reloads(plan, snapshots)
    if dead:  # the node may have come back since it was declared dead
        staying = {name: snapshots[name] for name in plan.names if name in snapshots}
        removal = Removal(dead, {}, previous or plan.conf, context.release, staying)
        declaration = await check_removal(removal, replace(plan, assumed=assumed), shells, sources)
        impact = with_declaration(impact, declaration)
        refusals += tuple(replace(refusal, next_step=_UNDO_REMOVAL) for refusal in declaration.refusals)
    merge = Merge() if action is RecoveryAction.CLEAN_UP else recovery_merge(plan, snapshots, impact)
    refusals += tuple(refuse_merge(merge))
    recovery = RecoveryPlan(
        action,
        record.id,
        record.title,
        undo,
        impact,
        observed=observed,
        failed_checks=refusals,
        expectation=expectation,
        ends_maintenance=is_held,
        sets_maintenance=sets_maintenance,
        failed_resources=failed,
        stranded=stranded,
        assumed=assumed,
        backups=merge.backups,
        merge_warnings=tuple(warn_of_merge(merge)),
    )
    # Not every loss of quorum passes the guard, because a reload can cause one too. So the journal decides.
    has_changed_daemons = any(entry.step in (LEAVE, START) for entry in entries)
    return with_inheritance(recovery, record.plan, used=(HarmKind.QUORUM_LOSS,) if has_changed_daemons else ())


def _previous_conf(plan: Plan, generations: GenerationStore) -> bytes | None:
    """Return the corosync.conf that a rollback restores, or None if no generation has it."""
    digests = generations.digests()
    numbers = [digests[node.conf_sha256_before] for node in plan.nodes if node.conf_sha256_before in digests]
    try:
        return generations.read_conf(numbers[0]) if numbers else None
    except CorotuiError:
        return None


def _recovery_action(journal: Journal, record: RunRecord, *, undo: bool) -> RecoveryAction:
    if not journal.step_began(record.id, COMMIT):
        return RecoveryAction.CLEAN_UP
    # A change that failed and was being rolled back is not tried again.
    if undo or journal.step_began(record.id, UNDO):
        return RecoveryAction.ROLL_BACK
    return RecoveryAction.FINISH


async def recover(
    approved: Approved[RecoveryPlan],
    shells: Shells,
    directory: Directory,
    report: EventSink = ignore_event,
    *,
    stop: StopRequest | None = None,
    callbacks: Callbacks = NO_CALLBACKS,
    sources: OtherSources = ONLY_NODES,
) -> Outcome:
    """Finish or roll back the interrupted change as approved. Every node must be reachable.

    Files that were written by someone else since the interruption are never touched: a RefusedError lists them. Other
    errors are those of `transaction.apply`.
    """
    recovery = approved.plan
    # With the lock, because a change that is just starting is not in the journal yet.
    with directory.lock("recovery", report), Journal(directory) as journal:
        names = rollout_nodes(journal)
    if not names:
        pending = describe_pending_changes(MemberRegistry(directory).pending_changes())
        outcome = nothing_interrupted(directory)
        return replace(outcome, next_step=f"{outcome.next_step} {pending}".strip())
    site = Site(directory, shells.for_nodes(names), report, stop or StopRequest())
    plan_again = partial(plan_recovery, shells, directory, undo=recovery.undo, sources=sources)
    return await run_change(approved, plan_again, site, partial(_resume, recovery, callbacks), reason="recovery")


async def _resume(recovery: RecoveryPlan, callbacks: Callbacks, change: LockedChange) -> Ending:
    site = change.site
    journal = change.journal
    record = change.interrupted
    assert record is not None
    action = _recovery_action(journal, record, undo=recovery.undo)
    raise_if_changed({"the journal": recovery.action}, {"the journal": action})
    generations = GenerationStore(site.directory, journal)
    plan = plan_from_json(record.plan, read_rolled_out(record, generations))
    # The outage is left out, because the log also covers the time since the interruption.
    impact = replace(recovery.impact, quorum=replace(recovery.impact.quorum, outage=None))
    plan = replace(plan, impact=impact, expectation=recovery.expectation, assumed=recovery.assumed)
    plan = replace(plan, current_conf=_previous_conf(plan, generations))  # for the quorum device
    if plan.proxmox is not None:  # the copies of the interrupted run lack what was written since
        plan = replace(plan, proxmox=replace(plan.proxmox, backups=recovery.backups))
    if recovery.impact.quorum.is_lost:
        plan = replace(plan, keeps_quorum=False, may_lose_quorum=True)
    supervisor = Supervisor(supervised_parts(plan), site.shells, site.report, site.stop, change.clients)
    run = RolloutRun(
        shells=supervisor.shells,
        supervisor=supervisor,
        guard=change.guard,
        callbacks=callbacks,
        journal=journal,
        run_id=record.id,
        report=site.report,
        plan=plan,
        generations=generations,
        recorder=change.recorder,
        stop=site.stop,
        generation=int(record.plan["generation"]),
        new_generation=bool(record.plan["new_generation"]),
        file_id=str(record.plan.get("file_id", "")),
        commit_began=recovery.action is not RecoveryAction.CLEAN_UP,
    )
    is_rollback = recovery.action is RecoveryAction.ROLL_BACK
    if run.commit_began:
        await _raise_if_modified(run, is_rollback=is_rollback)
        saved = await save_databases(run)
        for error in saved.errors.values():
            error.changed = "Nothing was changed, and the change is still unfinished."
        saved.raise_all()
    await change.resume()
    work = run_supervised(run, partial(_run_recovery, run, recovery))
    outcome = await with_proxmox(run, work)
    state = journal.run_state(record.id)
    if state is RunState.UNDONE:
        MemberRegistry(site.directory).cancel_pending_changes(record.id)
    outcome = await with_secrets_deleted(run, with_member_changes(outcome, run.plan))
    if run.plan.nodes_out and run.generations.has_nodes_out:
        outcome = with_nodes_out(outcome, run.plan.nodes_out)
    links_out = record.plan.get(_LINKS_OUT.get(state, ""))
    return Ending(with_links_out(outcome, links_out) if links_out else outcome)


_LINKS_OUT = {RunState.DONE: "links_out", RunState.FAILED: "links_out", RunState.UNDONE: "links_back"}
"""Maps a run's final state to the JSON key in the stored plan that lists the links left removed in that state."""


async def _raise_if_modified(run: RolloutRun, *, is_rollback: bool) -> None:
    """Raise RefusedError if a node's corosync.conf or authkey matches neither the previous nor the new version."""
    if run.plan.link_detour is not None or (run.plan.publisher and is_rollback):
        return  # `run_detour` and `publish_previous` write files with other checksums, and do their own checks
    plan = run.plan
    snapshots = await take_snapshots(run.shells.for_nodes(plan.names), key_path=plan.key_path)
    modified = [
        node
        for node in plan.nodes
        for file in plan.changed_files(node)
        if snapshots[node.name].sha256_of(file.path) not in (file.before, file.after)
    ]
    if modified:
        found = "; ".join(f"{node.name}: {describe_files(plan, node, snapshots[node.name])}" for node in plan.nodes)
        raise RefusedError(
            f"Files were modified after this rollout was interrupted ({found})",
            next_step="Run `corotui recover --forget` to close the rollout without changing any files. "
            f"{SEE_DIFFERENCES}",
        )


async def _resume_supervision(run: RolloutRun, recovery: RecoveryPlan) -> None:
    """Tell the supervisor which nodes the interrupted change has left down, and restore its maintenance mode."""
    supervisor = run.supervisor
    for node in run.plan.nodes:
        is_out = node.name not in (supervisor.assumed.pacemaker_names if node.pacemaker else supervisor.assumed.members)
        if node.rejoins and is_out:
            supervisor.take_down([node.name])
    if recovery.ends_maintenance:
        await supervisor.expect_maintenance(True)
    elif run.is_detached:
        run.report_step(RESOURCES, ProgressState.DONE, detail="maintenance mode has already ended")
    if recovery.sets_maintenance:
        (await set_maintenance(run)).raise_first()


async def _run_recovery(run: RolloutRun, recovery: RecoveryPlan) -> Outcome:
    title = recovery.title
    is_rollback = recovery.action is RecoveryAction.ROLL_BACK
    await _resume_supervision(run, recovery)
    if not run.commit_began:
        run.note(f"{title} was interrupted before it changed a node. Deleting any staged files.")
        result = await roll_back_staging(run, NodeResults())
        return Outcome(RolloutStatus.UNDONE, f"Deleted the staged files of the interrupted rollout. {result}")
    if run.plan.link_detour is not None:
        return await run_detour(run, run.plan.link_detour, is_rollback=is_rollback)
    if not is_rollback:
        run.note(f"{title} was interrupted after its commit began. Finishing it now.")
        return await run_from_commit(run)
    run.note(f"Rolling back the interrupted change ({title}).")
    for name in sorted(recovery.stranded):
        run.journal.add_entries(run.run_id, UNDO, ProgressState.FAILED, (name,), "is cut off from the other nodes")
    undone, remaining = await roll_back(run)
    advice = f"{rollback_advice(remaining)} If the problem cannot be fixed, run `corotui recover --forget`."
    for error in remaining.errors.values():
        error.changed = undone.what
        error.next_step = advice
    remaining.raise_all()
    if not undone.problems:
        return undone
    return replace(undone, next_step=RUN_STATUS if run.stop.requested else RUN_DOCTOR)


def describe_files(plan: Plan, node: NodePlan, snapshot: NodeSnapshot) -> str:
    """Describe each file that the rollout writes on a node as new, previous or modified by someone else."""
    states = []
    for file in plan.changed_files(node):
        path = file.path
        now = snapshot.sha256_of(path)
        if now == file.after:
            states.append(f"{path} is the new version")
        elif now == file.before:
            states.append(f"{path} does not exist yet" if now == ABSENT else f"{path} is the previous version")
        else:
            what = "was removed" if now == ABSENT else f"was modified outside this rollout (sha256 {now[:12]})"
            states.append(f"{path} {what}")
    return ", ".join(states) or "the rollout changes no files on this node"


def nothing_interrupted(directory: Directory) -> Outcome:
    """Return the outcome of a recovery when the journal has no interrupted rollout."""
    return Outcome(RolloutStatus.NOTHING, describe_lost_journal(directory) or "No change was interrupted.")
