"""Runs an approved plan as a transaction, so that either all nodes are changed or none are."""

from collections.abc import Awaitable, Callable, Iterable
from contextlib import suppress
from dataclasses import replace
from functools import partial
from math import ceil

from corotui.changes.config.directory_files import raise_if_directory_changed
from corotui.changes.config.execute.daemons import (
    confirm_ring,
    delete_saved_packages,
    describe_broken_links,
    is_as_planned,
    is_complete_without_unreachable,
    prepare_packages,
    problems_by_node,
    query_cluster,
    remove_leaving_nodes,
    start_daemons,
    unfinished_nodes,
    wait_for_ring,
)
from corotui.changes.config.execute.device_vote import (
    device_problems,
    failed_device_change,
    restart_device,
    with_device_problems,
)
from corotui.changes.config.execute.files import (
    check_unchanged,
    commit,
    recent_log,
    remove_previous_keys,
    run_config_test,
    stage,
    unapplied_reloads,
)
from corotui.changes.config.execute.halting import is_halted
from corotui.changes.config.execute.link_detour import run_detour
from corotui.changes.config.execute.maintenance import start_maintenance
from corotui.changes.config.execute.moves import move_links, move_nodes
from corotui.changes.config.execute.new_nodes import (
    discard_backups,
    install_missing_packages,
    set_up_new_nodes,
)
from corotui.changes.config.execute.phases import halt_unless
from corotui.changes.config.execute.removed_secrets import with_secrets_deleted
from corotui.changes.config.execute.resources import announce_addresses, remove_from_pacemaker
from corotui.changes.config.execute.rollback import (
    describe_rollback,
    roll_back,
    roll_back_commit,
    roll_back_staging,
    rollback_advice,
    unaccepted_resets,
)
from corotui.changes.config.execute.run import (
    NO_CALLBACKS,
    Callbacks,
    Diagnose,
    RolloutRun,
    supervised_parts,
)
from corotui.changes.config.execute.supervised_run import run_supervised
from corotui.changes.config.execute.verification import wait_for_planned_placement
from corotui.changes.config.members import MemberRegistry
from corotui.changes.config.model import Plan, ServiceChange, intent_of
from corotui.changes.config.plan.members import with_member_changes
from corotui.changes.config.plan.recovery import reload_back_costs_quorum
from corotui.changes.config.plan.report import revert_sentence
from corotui.changes.config.proxmox.backups import save_databases
from corotui.changes.config.proxmox.completion import with_proxmox
from corotui.changes.config.proxmox.ha import pause_ha
from corotui.cluster.events import EventSink, ProgressState, ignore_event
from corotui.cluster.finding import TRANSIENT_CODES, Severity
from corotui.cluster.phrasing import format_count, format_list
from corotui.directory.directory import Directory
from corotui.engine.approve.approval import Approved
from corotui.engine.change import Ending, LockedChange, run_change
from corotui.engine.nodes import service
from corotui.engine.nodes.node_plan import STARTS, ServiceAction
from corotui.engine.observe.supervision import Supervisor
from corotui.engine.observe.waits import HaltedError
from corotui.engine.outcome import Outcome
from corotui.engine.predict.impact import Rollback
from corotui.engine.record.generations import GenerationNote, GenerationStore
from corotui.engine.record.journal import (
    RING,
    START,
    RunState,
)
from corotui.engine.site import Site
from corotui.engine.status import RolloutStatus
from corotui.errors import CorotuiError, NodeUnreachableError, RefusedError, WorkError
from corotui.logs.messages.start_reasons import causal_lines
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.model import Ring
from corotui.resets.reset_text import describe_resets, group_resets
from corotui.ssh.fanout import NodeResults, Shells, StopRequest, on_each
from corotui.ssh.file_scripts import sha256_of

RECOVER = "Run `corotui recover` to try again, or `corotui recover --undo` to roll back."
"""The advice that is shown when a rollout ends unfinished and needs recovery."""
RUN_DOCTOR = "Run `corotui doctor` to find the cause."
RUN_STATUS = "Run `corotui status` to check the cluster."


async def end_failed_start(run: RolloutRun, results: NodeResults[str]) -> Outcome:
    """Handle a daemon's failure to start, stop or reload, and return the outcome of the rollout.

    The change is rolled back, or left unfinished if `--keep` was given. A run that writes no files is not rolled back:
    completed nodes stay as they are. Raises HaltedError if the failure is only the result of a deviation.
    """
    if await is_halted(run, results):
        raise HaltedError("The change was halted", changed="")
    errors = results.errors
    change = run.plan.service_change
    names = ", ".join(errors)
    pacemakers = tuple(name for name, error in errors.items() if isinstance(error, service.PacemakerStartError))
    logs = await _failure_logs(run, [name for name in errors if name not in pacemakers])
    problems = {name: error.what for name, error in errors.items()}
    for name, lines in logs.items():
        if lines:
            problems[name] += f". Log: {' | '.join(lines)}"
    summary = f"corosync failed to apply the new configuration on {names}."
    if len(pacemakers) == len(errors):
        summary = f"Pacemaker failed to start on {names}."
    failed = Outcome(
        RolloutStatus.FAILED,
        summary,
        problems=problems,
        generation=run.generation,
        failed_pacemakers=pacemakers,
    )
    if change is not None:
        run.end(RunState.FAILED)
        # Keep the saved packages on nodes where corosync is down. The operator may need to install them manually.
        ring = await query_cluster(run)
        await delete_saved_packages(run, [view.name for view in ring.nodes if view.running])
        completed = run.finished_nodes(START) - errors.keys()  # Pacemaker starts after that step
        done = ", ".join(name for name in change.nodes if name in completed) or "none"
        what = f"{change.title} failed on {names}. Completed nodes: {done}."
        return replace(failed, what=what, next_step=RUN_DOCTOR)
    failed = await _with_diagnosis(run, failed)
    if not run.keep_failed:
        return await _roll_back_failure(run, failed)
    run.end(RunState.OPEN)
    return replace(failed, what=f"{failed.what} The new files were left on all nodes.", next_step=RECOVER)


async def end_with_ring(run: RolloutRun, lost: NodeResults[str]) -> Outcome:
    """Wait for the cluster to form, then record the rollout as successful or handle its failure.

    `lost` has the errors of nodes whose connection failed during the start step.
    """
    await restart_device(run)
    ring = await confirm_ring(run, run.plan.expected_ring)
    names = run.plan.names
    if is_as_planned(ring, run.plan.expected_ring) and not lost.failed:
        unapplied = await unapplied_reloads(run)
        if unapplied.failed:
            return await end_failed_start(run, unapplied)
        not_voting = await device_problems(run, ring, run.plan.conf)
        if failure := failed_device_change(run, not_voting):
            return await _roll_back_failure(run, failure)
        return with_device_problems(await _end_healthy(run, ring), not_voting)
    if lost.failed or any(not view.reachable for view in ring.nodes):
        return await _end_with_lost_nodes(run, ring, lost)
    problems = problems_by_node(ring, names)
    if run.stop.requested:
        run.end(RunState.FAILED)
        what = "Stopped waiting for the cluster to form. The change has been applied on all nodes."
        if kept := [node.name for node in run.plan.nodes if node.gets_key]:
            what += f" Backups with the suffix .corotui-… may be left on {format_list(kept, most=8)}."
        return Outcome(
            RolloutStatus.INTERRUPTED,
            what,
            ring=ring,
            generation=run.generation,
            next_step=RUN_STATUS,
        )
    has_formed = ring.quorate and len(ring.members) == len(names) and all(view.running for view in ring.nodes)
    logs = await _failure_logs(run, problems)
    if has_formed:
        what = "The cluster is quorate with all nodes, but is not healthy."
    else:
        what = f"The nodes did not form one quorate cluster within {run.plan.ring_limit:.0f} s."
    failed = Outcome(
        RolloutStatus.FAILED,
        what,
        ring=ring,
        problems=problems,
        recent_logs=logs,
        generation=run.generation,
        next_step=f"{RUN_DOCTOR}{_restore_advice(run)}",
    )
    failed = await _with_diagnosis(run, failed)
    # A complete, quorate cluster is providing service. Rolling it back would do more harm than a link that is down.
    if has_formed or run.keep_failed:
        run.end(RunState.FAILED)
        return failed
    return await _roll_back_failure(run, failed)


async def _with_diagnosis(run: RolloutRun, failed: Outcome) -> Outcome:
    """Add the doctor's findings to the outcome. Call this before the rollback, which destroys the evidence."""
    if run.diagnose is None:
        return failed
    run.note(f"{failed.what} Running the doctor to find the cause.")
    try:
        findings = await run.diagnose(run.shells)
    except CorotuiError, ExceptionGroup:
        return failed
    errors = [finding for finding in findings if finding.severity is Severity.ERROR]
    reasons = []
    for finding in errors:
        # The node's problem already reports a stopped daemon. Only the reason for that would be new.
        is_known = finding.code == "daemon-stopped" and finding.node in (None, *failed.problems)
        if finding.code not in TRANSIENT_CODES and not is_known:
            # A finding that is not certain has only the symptom in its first sentence.
            reasons.append(finding.what if finding.certain else f"{finding.what} {finding.why}".strip())
    return replace(failed, what=" ".join((failed.what, *reasons[:3])))


def _restore_advice(run: RolloutRun) -> str:
    """Return the advice to run `corotui restore`, or "" if this rollout replaced no member's corosync.conf.

    In that case `restore` would revert an earlier change.
    """
    is_replaced = any(node.was_in_ring and node.gets_conf for node in run.plan.nodes)
    return " Run `corotui restore` to revert to the previous configuration." if is_replaced else ""


async def _end_healthy(run: RolloutRun, ring: Ring) -> Outcome:
    """Record the rollout as successful, delete the key backups, and delete removed nodes from Pacemaker."""
    count = len(run.plan.nodes)
    await remove_previous_keys(run)
    await discard_backups(run)
    members = run.plan.members
    removed = [name for name in (*members.leaving_names, *members.dead) if name not in run.plan.names]
    if removed and not members.dead:
        # An agent that is still promoting may set attributes of the old primary, which fails for a deleted node.
        # A dead node is deleted immediately, because Pacemaker may recover nothing until then.
        with suppress(HaltedError):
            await wait_for_planned_placement(run)
    await remove_from_pacemaker(run, removed)
    run.end(RunState.DONE)
    state = "quorate" if ring.has_voted_quorum else "running"
    what = f"The cluster is {state} with {format_count(count, 'node')}.{describe_broken_links(ring)}"
    return Outcome(RolloutStatus.DONE, what, ring=ring, generation=run.generation, overrun=await _outage_overrun(run))


async def _outage_overrun(run: RolloutRun) -> str:
    """Return a sentence with the length of the quorum outage if it was longer than planned, otherwise "".

    The log of one restarted node is enough, because all nodes stop together and regain quorum together.
    """
    planned = run.plan.impact.quorum.outage
    restarted = run.plan.impact.restarted
    if planned is None or run.plan.rolling_nodes or not restarted or restarted[0] not in run.shells.ok:
        return ""
    seconds = await service.seconds_without_quorum(run.shells.ok[restarted[0]], run.seconds_since_start)
    if not seconds or seconds <= planned.longest:
        return ""
    return f"The cluster was without quorum for about {ceil(seconds)} s. The plan predicted {planned}."


async def _end_with_lost_nodes(run: RolloutRun, ring: Ring, lost: NodeResults[str]) -> Outcome:
    """Return the outcome of a rollout during which some nodes became unreachable.

    The rollout is successful if the other nodes see a complete cluster and no unreachable node still has to start.
    """
    names = run.plan.names
    unreachable: dict[str, str] = {view.name: view.error for view in ring.nodes if not view.reachable}
    unreachable |= {name: error.what for name, error in lost.errors.items()}
    reachable = [name for name in names if name not in unreachable]
    notes = {name: f"could not be queried ({why or 'no response'})" for name, why in unreachable.items()}
    unstarted = [name for name in lost.errors if run.plan.node(name).service_action in STARTS]
    is_done = (ring.healthy or is_complete_without_unreachable(ring, names)) and not unstarted
    if is_done:
        await remove_previous_keys(run)
        await discard_backups(run)
    run.end(RunState.DONE if is_done else RunState.OPEN)
    what = f"The new files are on all nodes, but {', '.join(unreachable)} could not be queried."
    if reachable:
        quorum = "" if ring.quorate else ", without quorum"
        what += f" According to {', '.join(reachable)}, {len(ring.members)} of {len(names)} nodes are members{quorum}."
    if is_done:
        next_step = "Run `corotui status` when all nodes are reachable."
    else:
        next_step = (
            "When all nodes are reachable, run `corotui recover` to finish or `corotui recover --undo` to roll back. "
            "If a node is permanently lost, run `corotui recover --forget`."
        )
    return Outcome(
        RolloutStatus.DONE if is_done else RolloutStatus.FAILED,
        what,
        ring=ring,
        problems={**problems_by_node(ring, names), **notes},
        generation=run.generation,
        next_step=next_step,
    )


async def _roll_back_failure(run: RolloutRun, failed: Outcome) -> Outcome:
    """Roll back a failed change, and return an outcome that describes the failure and the rollback."""
    ring = await query_cluster(run)
    if reload_back_costs_quorum(run.plan, ring):
        run.end(RunState.OPEN)
        what = f"{failed.what} The change was not rolled back, because the cluster could lose quorum."
        return replace(failed, what=what, next_step=f"Bring the missing members back. {RECOVER}")
    if resets := await unaccepted_resets(run, ring):
        run.end(RunState.OPEN)
        reasons = " ".join(map(describe_resets, group_resets(resets)))
        what = f"{failed.what} The change was not rolled back, because that would reset a node. {reasons}"
        return replace(failed, what=what, next_step=f"{RUN_DOCTOR} {RECOVER}")
    run.note(f"{failed.what} Rolling back.")
    run.ignore_stop_requests()  # an earlier stop request must not cut the rollback short
    undone, remaining = await roll_back(run, failed.problems)
    if remaining.failed:
        return replace(
            failed,
            what=f"{failed.what} {undone.what}",
            ring=undone.ring,
            next_step=rollback_advice(remaining),
        )
    is_apply = not run.plan.title
    if is_apply and not undone.problems:
        next_step = (
            "To investigate on the nodes, repeat the change without a rollback: use --keep, or K in the console."
        )
    else:
        next_step = RUN_DOCTOR
    return replace(
        undone,
        what=f"{failed.what} The change was rolled back. {undone.what}",
        problems={**undone.problems, **failed.problems},
        recent_logs=failed.recent_logs,
        next_step=next_step,
    )


async def _failure_logs(run: RolloutRun, names: Iterable[str]) -> dict[str, tuple[str, ...]]:
    """Return the log lines that explain the corosync failure on each of these nodes that is connected."""
    connected = run.shells.ok

    async def read(name: str) -> tuple[str, ...]:
        return causal_lines(await recent_log(run, connected[name]))

    return dict((await on_each([name for name in names if name in connected], read)).ok)


async def end_service_change(run: RolloutRun, change: ServiceChange) -> Outcome:
    """Wait until every member reports the planned state after a start, stop, restart or upgrade."""
    await announce_addresses(run, change.announces)
    present = change.present
    is_complete = len(present) == len(run.plan.nodes)
    problems: dict[str, str] = {}
    if change.quorate:
        others = tuple(set(run.plan.node_names.values()) - {*present})
        expected = run.plan.expected_ring if is_complete else ExpectedRing(present, run.plan.node_names, absent=others)
        expected = replace(expected, broken_links=run.plan.broken_links)
        ring = await confirm_ring(run, expected, is_part=not is_complete)
        problems = problems_by_node(ring, present)
    else:
        ring = await query_cluster(run)
        run.report_step(RING, ProgressState.DONE)
    if change.verb == "stop":
        # systemd's Restart=, Pacemaker or another operator can start corosync again.
        views = (await query_cluster(run)).nodes if change.quorate else ring.nodes
        problems |= {
            view.name: "is running corosync again" for view in views if view.running and view.name in change.nodes
        }
    await delete_saved_packages(run, present)
    run.end(RunState.FAILED if problems else RunState.DONE)
    count = format_count(len(present), "node")
    quorum = "is quorate" if ring.quorate else "no quorum"
    if ring.is_quorum_unread:
        quorum = "its quorum is unknown"
    if problems:
        return Outcome(
            RolloutStatus.FAILED,
            f"{change.title} did not leave the cluster in the planned state.",
            ring=replace(ring, healthy=False),
            problems=problems,
            next_step=RUN_DOCTOR,
        )
    state = f"The cluster has {count} and {quorum}." if present else "corosync is stopped on all nodes."
    state += describe_broken_links(ring)
    done = Outcome(RolloutStatus.DONE, f"{change.title} completed. {state}", ring=ring if is_complete else None)
    return with_device_problems(done, await device_problems(run, ring, run.plan.conf), ring)


async def apply(
    approved: Approved[Plan],
    shells: Shells,
    directory: Directory,
    report: EventSink = ignore_event,
    *,
    plan_again: Callable[[], Awaitable[Plan]],
    on_verified: Callable[[], None] = lambda: None,
    title: str = "",
    stop: StopRequest | None = None,
    diagnose: Diagnose | None = None,
    callbacks: Callbacks = NO_CALLBACKS,
) -> Outcome:
    """Run an approved plan. If the calling task is cancelled, the rollout first continues to its next safe point.

    The plan is verified under the locks, using `plan_again`. `on_verified` is called next, before any node changes.
    `title` is the name in the journal, such as "Removal of node2". `diagnose` finds the cause of a failure.

    Raises PlanChangedError if the plan is out of date, LockedError if another corotui holds a lock, and RefusedError if
    corosync rejects the configuration. Errors up to and including the commit are raised, several as an ExceptionGroup.
    Everything after the commit is reported in the Outcome.
    """
    plan = approved.plan
    raise_if_not_installed(plan)
    stop = stop or StopRequest()
    names = (*plan.names, *plan.members.leaving_names)
    shells = shells.for_nodes(names)

    async def work(change: LockedChange) -> Ending:
        raise_if_directory_changed(directory, plan.directory_files)
        on_verified()
        if plan.changes_nothing:
            return Ending(await _confirm_unchanged(plan, shells, report, stop))
        journal = change.journal
        generations = GenerationStore(directory, journal)
        current = plan.current_conf
        if current is not None and sha256_of(current) not in generations.digests():
            generations.add(current, GenerationNote.AS_FOUND)
        registry = MemberRegistry(directory)
        runs: list[RolloutRun] = []

        async def roll_out(part: Plan, part_title: str) -> Outcome:
            """Run one rollout. Most plans consist of one rollout, but a change of link settings needs two."""
            # A plan with a title, such as a restart, has no new file, and the running file may already be stored.
            kept = generations.digests().get(part.conf_sha256) if part.title else None
            note = part_title
            if part.link_move is not None:
                note = GenerationNote.NODES_OUT if part.link_move.nodes else GenerationNote.LINKS_OUT
            if kept:
                number = kept
                is_new = False
            else:
                number, is_new = generations.add(part.conf, note)
            # Ignore stop requests until the removed links or nodes have been added again.
            part_stop = StopRequest() if plan.link_move and not part.link_move else stop
            supervisor = Supervisor(supervised_parts(part), shells, report, part_stop, change.clients)
            run = RolloutRun(
                shells=supervisor.shells,
                supervisor=supervisor,
                callbacks=callbacks,
                journal=journal,
                report=report,
                plan=part,
                generations=generations,
                recorder=change.recorder,
                stop=part_stop,
                generation=number,
                new_generation=is_new,
                diagnose=diagnose,
                keep_failed=plan.options.keep_failed,
                guard=change.guard,
            )
            await change.begin(part_title, run.to_json())
            run.run_id = change.run_id
            runs.append(run)
            registry.add_pending_changes(part.members.absent, run.run_id, number)
            try:
                return await with_proxmox(run, run_supervised(run, partial(run_transaction, run)))
            finally:
                if journal.run_state(run.run_id) is RunState.UNDONE:
                    registry.cancel_pending_changes(run.run_id)

        if plan.link_move is None:
            outcome = await roll_out(plan, plan.title or title or f"Rollout to {format_count(len(plan.nodes), 'node')}")
        elif plan.link_move.nodes:
            outcome = await move_nodes(plan, plan.link_move, roll_out, generations)
        else:
            outcome = await move_links(plan, plan.link_move, roll_out, generations, journal, registry)
        outcome = with_member_changes(outcome, plan)
        for run in runs:
            outcome = await with_secrets_deleted(run, outcome)
        return Ending(_with_revert(outcome, plan))

    site = Site(directory, shells, report, stop)
    nodes = () if plan.changes_nothing else None
    return await run_change(approved, plan_again, site, work, reason="rollout", nodes=nodes, intent=intent_of(plan))


def raise_if_not_installed(plan: Plan) -> None:
    """Raise RefusedError if the plan has to start corosync on a node where it is not installed."""
    missing = [node.name for node in plan.nodes if node.needs_install]
    if missing:
        raise RefusedError(
            f"corosync is not installed on {', '.join(missing)}.", next_step="Install it with `corotui apply`."
        )


def _with_revert(outcome: Outcome, plan: Plan) -> Outcome:
    """Return the outcome with the command that reverts the change, if the change replaced a configuration."""
    if not outcome.is_applied or plan.current_conf is None or plan.current_conf == plan.conf:
        return outcome
    return replace(outcome, revert=revert_sentence(plan.conf, plan.current_conf, is_proxmox=plan.proxmox is not None))


async def _confirm_unchanged(plan: Plan, shells: Shells, report: EventSink, stop: StopRequest) -> Outcome:
    """Return the outcome of a plan that changes nothing, after checking that the cluster is healthy.

    The check waits for the cluster to form, because its daemons may have started only moments ago.
    """
    ring = await wait_for_ring(plan.expected_ring, shells, report, stop, plan.ring_limit)
    nothing = Outcome(RolloutStatus.NOTHING, "Nothing to change.", ring=ring)
    if ring.healthy:
        return nothing
    return replace(
        nothing,
        what="Nothing to change on the nodes, but the cluster is not healthy.",
        problems=problems_by_node(ring, plan.expected_ring.nodes),
        next_step=RUN_DOCTOR,
    )


async def run_transaction(run: RolloutRun) -> Outcome:
    """Stage, test and commit the files, start the daemons, and wait for the cluster to form.

    A failure that leaves the nodes unchanged is raised. Every other result is returned as an Outcome.
    """
    if run.plan.link_detour is not None:
        saved = await save_databases(run)
        if saved.failed:
            await roll_back_staging(run, saved)
        return await run_detour(run, run.plan.link_detour)
    for step in (
        install_missing_packages,
        stage,
        run_config_test,
        prepare_packages,
        save_databases,
        pause_ha,
        check_unchanged,
        start_maintenance,
        _check_cluster,
        _call_before_commit,
    ):
        try:
            results = await step(run)
        except HaltedError:
            results = NodeResults()  # only Ctrl+C ends a wait here
        if results.failed or run.stop.requested:
            result = await roll_back_staging(run, results)
            return Outcome(RolloutStatus.INTERRUPTED, f"Stopped before the commit. {result}")
    return await run_from_commit(run)


async def _check_cluster(run: RolloutRun) -> NodeResults[str]:
    """Return a HaltedError if the cluster has deviated from the plan. A change that only brings things back goes on."""
    plan = run.plan
    affects_members = any(node.was_in_ring and node.service_action is not ServiceAction.NONE for node in plan.nodes)
    if plan.links_back or not (affects_members or plan.members.leaving):
        return NodeResults()
    return await halt_unless(run.supervisor.check, plan.names)


async def _call_before_commit(run: RolloutRun) -> NodeResults[str]:
    if run.callbacks.before_commit is None:
        return NodeResults()
    return await run.callbacks.before_commit(run.shells.for_nodes(run.plan.names))


async def run_from_commit(run: RolloutRun) -> Outcome:
    """Commit the staged files, stop removed nodes, start the daemons, and wait for the cluster to form.

    Each step is idempotent, so this also finishes a run that was interrupted after its commit began.
    """
    if run.plan.link_move is not None:
        run.ignore_stop_requests()  # stopping now would leave the links removed
    results = await commit(run)
    if not results.failed:
        results = await remove_leaving_nodes(run)
    if not results.failed:
        results = await set_up_new_nodes(run)
    if results.failed:
        await _end_failed_commit(run, results)
    results = await start_daemons(run)
    if run.stop.requested and not results.failed and (left := unfinished_nodes(run)):
        run.end(RunState.OPEN)
        undo = "" if run.plan.impact.rollback is Rollback.NONE else ", or `corotui recover --undo` to roll back"
        return Outcome(
            RolloutStatus.INTERRUPTED,
            f"Stopped before changing corosync on {', '.join(left)}.",
            generation=run.generation,
            next_step=f"Run `corotui recover` to continue{undo}.",
        )
    # A lost connection does not mean that the start failed: the cluster state shows whether the node started. Only a
    # rolling restart or a plan without files has to end at an unreachable node.
    lost = NodeResults[str](
        {name: error for name, error in results.errors.items() if isinstance(error, NodeUnreachableError)}
    )
    change = run.plan.service_change
    some_failed = len(lost.errors) < len(results.errors)
    ends_at_lost_node = lost.failed and (change or run.plan.rolling_nodes)
    if some_failed or ends_at_lost_node:
        return await end_failed_start(run, results)
    if change is not None:
        return await end_service_change(run, change)
    return await end_with_ring(run, lost)


async def _end_failed_commit(run: RolloutRun, failures: NodeResults[str]) -> None:
    """Handle a failed commit: restore the previous files on the nodes, and raise the errors in `failures`.

    If an earlier attempt reached the start step, daemons may be running the new files, so the files stay in place.
    """
    failures = NodeResults({name: _as_failure(error) for name, error in failures.errors.items()})
    if run.journal.step_began(run.run_id, START):
        run.end(RunState.OPEN)
        for error in failures.errors.values():
            error.changed = "Files and daemons are still as the interrupted rollout left them."
            error.next_step = RECOVER
    else:
        remaining = await roll_back_commit(run)
        for error in failures.errors.values():
            error.changed = describe_rollback(remaining)
            if remaining.failed:
                error.next_step = rollback_advice(remaining)
    failures.raise_all()


def _as_failure(error: CorotuiError) -> CorotuiError:
    """The exit code of a refusal promises that nothing was changed, which is no longer true after the commit."""
    if isinstance(error, RefusedError):
        return WorkError(error.what, node=error.node, changed=error.changed, next_step=error.next_step)
    return error
