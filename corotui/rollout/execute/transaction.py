"""Runs an approved plan on all nodes or none."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import replace
from math import ceil

from corotui.cluster.events import EventSink, ProgressState, ignore_event
from corotui.cluster.finding import TRANSIENT_CODES, Severity
from corotui.cluster.phrasing import format_count
from corotui.directory import Directory
from corotui.errors import CorotuiError, NodeUnreachableError, RefusedError, known_errors
from corotui.messages.start_reasons import causal_lines
from corotui.ring.expected import ExpectedRing
from corotui.ring.model import Ring
from corotui.rollout.approval import Approved, all_overrides, verify
from corotui.rollout.directory_files import raise_if_directory_changed
from corotui.rollout.execute.daemons import (
    ask_ring,
    confirm_ring,
    forget_packages,
    is_whole_elsewhere,
    park_leaving_nodes,
    prepare_packages,
    problems_by_node,
    restore_daemons,
    return_leaving_nodes,
    start_daemons,
    unfinished_nodes,
    wait_for_ring,
)
from corotui.rollout.execute.files import (
    check_unchanged,
    commit,
    recent_log,
    remove_previous_keys,
    restore_files,
    run_config_test,
    stage,
    unstage,
    untaken_reloads,
)
from corotui.rollout.execute.resources import detach_resources, forget_nodes, with_resources
from corotui.rollout.execute.run import (
    Diagnose,
    RolloutRun,
)
from corotui.rollout.history.generations import AS_FOUND, LINKS_OUT, GenerationStore
from corotui.rollout.history.journal import (
    RING,
    START,
    UNDO,
    Journal,
    RunState,
)
from corotui.rollout.members import MemberRegistry
from corotui.rollout.model import (
    STARTS,
    ConfAction,
    LinkMove,
    Outcome,
    Plan,
    RolloutStatus,
    ServiceChange,
    name_links,
)
from corotui.rollout.node import service
from corotui.rollout.plan.members import with_departures
from corotui.rollout.plan.report import revert_sentence
from corotui.ssh.fanout import NodeResults, Shells, StopRequest, on_each, run_to_safe_point
from corotui.ssh.file_scripts import sha256_of
from corotui.ssh.lock import lock_nodes

RECOVER = "`corotui recover` tries again, `corotui recover --undo` goes back to the earlier files."
"""What the operator can do about a rollout that is left open."""


async def end_failed_start(run: RolloutRun, results: NodeResults[str]) -> Outcome:
    """Ends a run in which a daemon did not start, stop or reload: the run is undone, or left open with `--keep`.

    A run without new files is not undone: nodes that are done stay so.
    """
    errors = results.errors
    change = run.plan.service_change
    names = ", ".join(errors)
    logs = await _failure_logs(run, errors)
    failed = Outcome(
        RolloutStatus.FAILED,
        f"corosync does not run on the new files on {names}.",
        problems={
            name: f"{error.what}. Its log: {' | '.join(logs[name])}" if logs.get(name) else error.what
            for name, error in errors.items()
        },
        generation=run.generation,
    )
    if change is not None:
        run.end(RunState.FAILED)
        # A node that does not run keeps its earlier packages: they may be needed by hand.
        await forget_packages(run, [view.name for view in (await ask_ring(run)).nodes if view.running])
        done = ", ".join(name for name in change.nodes if name in run.finished_nodes(START)) or "none"
        what = f"{change.title} ended at {names}. Done before: {done}."
        return replace(failed, what=what, next_step="`corotui doctor` looks for the cause.")
    failed = await _explained(run, failed)
    if not run.keep_failed:
        return await _undo(run, failed)
    run.end(RunState.OPEN)
    return replace(failed, what=f"{failed.what} They are on all nodes.", next_step=RECOVER)


async def end_with_ring(run: RolloutRun, lost: NodeResults[str]) -> Outcome:
    """Waits for the ring, whose state decides how the run ends. `lost`: errors of nodes that were not told to start."""
    ring = await confirm_ring(run, run.plan.expected_ring)
    names = run.plan.names
    if ring.healthy and not lost.failed:
        untaken = await untaken_reloads(run)
        return await (end_failed_start(run, untaken) if untaken.failed else _end_healthy(run, ring))
    if lost.failed or any(not view.reachable for view in ring.nodes):
        return await _end_with_lost_nodes(run, ring, lost)
    problems = problems_by_node(ring, names)
    if run.stop.requested:
        run.end(RunState.FAILED)
        return Outcome(
            RolloutStatus.INTERRUPTED,
            "Stopped while the ring formed. Files and daemons are in place on all nodes.",
            ring=ring,
            generation=run.generation,
            next_step="`corotui status` shows the ring.",
        )
    is_one_ring = ring.quorate and len(ring.members) == len(names)
    logs = await _failure_logs(run, problems)
    failed = Outcome(
        RolloutStatus.FAILED,
        "One quorate ring, and not all of it is well."
        if is_one_ring
        else f"No ring of all {len(names)} nodes formed within {run.plan.ring_limit:.0f} s.",
        ring=ring,
        problems=problems,
        recent_logs=logs,
        generation=run.generation,
        next_step=f"`corotui doctor` looks for the cause{_name_restore(run)}.",
    )
    failed = await _explained(run, failed)
    # A ring of all nodes with quorum does its work: taking it down again would do more harm than a link that is down.
    if is_one_ring or run.keep_failed:
        run.end(RunState.FAILED)
        return failed
    return await _undo(run, failed)


async def _explained(run: RolloutRun, failed: Outcome) -> Outcome:
    """Returns the outcome with the doctor's reasons, if there are any.

    The doctor looks before an undo, which takes the cause away.
    """
    if run.diagnose is None:
        return failed
    run.note(f"{failed.what} The doctor looks for the reason.")
    try:
        findings = await run.diagnose(run.shells)
    except (CorotuiError, ExceptionGroup):
        return failed
    reasons = [each.what for each in findings if each.severity is Severity.ERROR and each.code not in TRANSIENT_CODES]
    return replace(failed, what=" ".join((failed.what, *reasons[:3])))


def _name_restore(run: RolloutRun) -> str:
    """Names `restore` if this rollout gave the ring another file. Otherwise `restore` would undo an earlier change."""
    is_replaced = any(node.was_in_ring and node.gets_conf for node in run.plan.nodes)
    return "; `corotui restore` goes back to the earlier configuration" if is_replaced else ""


async def _end_healthy(run: RolloutRun, ring: Ring) -> Outcome:
    """Ends a run whose ring is as it should be."""
    count = len(run.plan.nodes)
    await remove_previous_keys(run)
    await forget_nodes(run)
    run.end(RunState.DONE)
    what = f"One ring of {count} nodes, quorate." if count > 1 else "A ring of one node, quorate."
    return Outcome(RolloutStatus.DONE, what, ring=ring, generation=run.generation, overrun=await _outage_overrun(run))


async def _outage_overrun(run: RolloutRun) -> str:
    """Return a sentence with the length of the quorum outage if it was longer than planned, otherwise "".

    One restarted node gives the time for all, because they stop together and regain quorum together.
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
    """Ends a run some of whose nodes cannot be asked any more.

    It is done if the others see the whole ring, and none of the lost nodes still has to start.
    """
    names = run.plan.names
    silent: dict[str, str] = {view.name: view.error for view in ring.nodes if not view.reachable}
    silent |= {name: error.what for name, error in lost.errors.items()}
    asked = ", ".join(name for name in names if name not in silent)
    notes = {name: f"could not be asked: {why or 'it does not answer'}" for name, why in silent.items()}
    unstarted = [name for name in lost.errors if run.plan.node(name).service_action in STARTS]
    is_done = (ring.healthy or is_whole_elsewhere(ring, names)) and not unstarted
    if is_done:
        await remove_previous_keys(run)
    run.end(RunState.DONE if is_done else RunState.OPEN)
    seen = f"{len(ring.members)} of {len(names)} nodes are in the ring{'' if ring.quorate else ', without quorum'}"
    return Outcome(
        RolloutStatus.DONE if is_done else RolloutStatus.FAILED,
        f"The new files are on all nodes. {seen}, as seen by {asked or 'no node'}; "
        f"{', '.join(silent)} could not be asked.",
        ring=ring,
        problems={**problems_by_node(ring, names), **notes},
        generation=run.generation,
        next_step="`corotui status` shows the ring once all nodes answer."
        if is_done
        else "`corotui recover` finishes it once all nodes answer, `corotui recover --undo` goes back; "
        "`corotui recover --forget` if a node never answers again.",
    )


async def _undo(run: RolloutRun, failed: Outcome) -> Outcome:
    """Undoes a change that failed, and says what came of both."""
    run.note(f"{failed.what} It is undone.")
    run.stop = StopRequest()  # a stop that was requested ends the change, not the wait for the earlier ring
    undone, remaining = await take_back(run)
    if remaining.failed:
        return replace(
            failed,
            what=f"{failed.what} {undone.what}",
            ring=undone.ring,
            next_step="`corotui recover --undo` tries again; `corotui doctor` looks for the cause.",
        )
    return replace(
        undone,
        what=f"{failed.what} It is undone: {undone.what[:1].lower()}{undone.what[1:]}",
        problems={**undone.problems, **failed.problems},
        recent_logs=failed.recent_logs,
        next_step="`corotui doctor` looks for the cause."
        if undone.problems or run.plan.title  # another verb than `apply`
        else "`corotui apply --keep` leaves a change in place although it fails, to look for the cause there.",
    )


async def take_back(run: RolloutRun) -> tuple[Outcome, NodeResults[str]]:
    """Puts files and daemons back, and waits for the earlier ring, as far as its nodes are back.

    Returns the outcome, and the errors of nodes that could not be brought back.
    """
    remaining = await roll_back_commit(run)
    said = describe_rollback(remaining)
    before = (
        *(node.name for node in run.plan.nodes if node.was_in_ring),
        *(node.name for node in run.plan.members.leaving if node.was_running),
    )
    back = tuple(name for name in before if name not in remaining.errors)
    if not back:
        return Outcome(RolloutStatus.UNDONE, said), remaining
    expected = ExpectedRing(back, run.plan.node_names, absent=run.plan.members.absent)
    ring = await confirm_ring(run, expected, is_part=remaining.failed)
    said = f"{said} {_describe_earlier_ring(ring, len(before))}"
    return Outcome(RolloutStatus.UNDONE, said, ring=ring, problems=problems_by_node(ring, before)), remaining


UNCHANGED = "No node was changed."


AS_BEFORE = "All nodes are as they were before."


async def roll_back_staging(run: RolloutRun, failures: NodeResults[str]) -> None:
    """Removes staged files and kept packages, ends the run, and raises the errors in `failures`, if any."""
    await unstage(run)
    await forget_packages(run, run.plan.names)
    run.end(RunState.UNDONE)
    for error in failures.errors.values():
        error.changed = UNCHANGED
    failures.raise_all()


async def roll_back_commit(run: RolloutRun) -> NodeResults[str]:
    """Rolls back all nodes. If some cannot be, returns their errors, and the run stays open for `recover`."""
    run.report_step(UNDO, ProgressState.RUNNING)
    files = await restore_files(run)
    daemons = await restore_daemons(run, without=files.errors)
    left = await return_leaving_nodes(run)
    remaining = NodeResults[str]({**left.errors, **daemons.errors, **files.errors})
    run.report_step(UNDO, ProgressState.FAILED if remaining.failed else ProgressState.DONE)
    if not remaining.failed:
        await forget_packages(run, run.plan.names)
    run.end(RunState.OPEN if remaining.failed else RunState.UNDONE)
    return remaining


def describe_rollback(remaining: NodeResults[str]) -> str:
    """Returns what came of a rollback, as a sentence. `remaining`: errors of the nodes that it did not bring back."""
    nodes = "; ".join(f"{name} ({error.what})" for name, error in remaining.errors.items())
    return f"The other nodes are as they were before; not brought back: {nodes}." if nodes else AS_BEFORE


def _describe_earlier_ring(ring: Ring, before: int) -> str:
    """Returns what came of a ring of `before` nodes after an undo, as a sentence."""
    now = len(ring.members)
    is_whole = ring.quorate and set(ring.members) >= {view.name for view in ring.nodes}
    if is_whole and now < before:
        return f"The ring has {now} of {before} nodes, quorate."
    if ring.healthy or is_whole:
        return f"The ring is back: {format_count(now, 'node')}, quorate."
    return "The ring is not back yet."


async def _failure_logs(run: RolloutRun, names: Iterable[str]) -> dict[str, tuple[str, ...]]:
    """Asks those of the nodes that are connected why corosync failed there: the lines of their logs that say so."""
    connected = run.shells.ok

    async def read(name: str) -> tuple[str, ...]:
        return causal_lines(await recent_log(run, connected[name]))

    return dict((await on_each([name for name in names if name in connected], read)).ok)


async def end_service_change(run: RolloutRun, change: ServiceChange) -> Outcome:
    """Ends a run without new files: waits until every node of the ring sees it as the plan says."""
    present = change.present
    is_whole = len(present) == len(run.plan.nodes)
    problems: dict[str, str] = {}
    if change.quorate:
        others = tuple(set(run.plan.node_names.values()) - {*present})
        expected = run.plan.expected_ring if is_whole else ExpectedRing(present, run.plan.node_names, absent=others)
        ring = await confirm_ring(run, expected, is_part=not is_whole)
        problems = problems_by_node(ring, present)
    else:
        ring = await ask_ring(run)
        run.report_step(RING, ProgressState.DONE)
    if change.verb == "stop":
        # systemd's Restart=, Pacemaker or another operator can start corosync again.
        views = (await ask_ring(run)).nodes if change.quorate else ring.nodes
        problems |= {view.name: "runs corosync again" for view in views if view.running and view.name in change.nodes}
    await forget_packages(run, present)
    run.end(RunState.FAILED if problems else RunState.DONE)
    count = format_count(len(present), "node")
    quorum = "quorate" if ring.quorate else "without quorum"
    if problems:
        return Outcome(
            RolloutStatus.FAILED,
            f"{change.title}: all commands ran, but the cluster is not in the planned state.",
            ring=replace(ring, healthy=False),
            problems=problems,
            next_step="`corotui doctor` looks for the cause.",
        )
    seen = f"One ring of {count}, {quorum}, by every node's own view." if present else "No node runs corosync."
    return Outcome(RolloutStatus.DONE, f"{change.title}: done. {seen}", ring=ring if is_whole else None)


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
) -> Outcome:
    """Run an approved plan. If the calling task is cancelled, the work first continues to its next safe point.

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
    with directory.lock("rollout", report) as held, Journal(directory) as journal:
        interrupted = journal.unfinished_run()
        if interrupted is not None:
            raise RefusedError(
                f"An earlier rollout ({interrupted.title}) was interrupted.",
                next_step="`corotui recover` finishes or undoes it; `corotui recover --forget` if it does neither.",
            )
        raise_if_directory_changed(directory, plan.directory_files)
        if plan.changes_nothing:
            await verify(approved, plan_again)
            on_verified()
            return await _confirm_unchanged(plan, shells, report, stop)
        async with lock_nodes(shells, held.holder, held.show_step) as lock:
            await verify(approved, plan_again)
            raise_if_directory_changed(directory, plan.directory_files)
            on_verified()
            generations = GenerationStore(directory, journal)
            current = plan.current_conf
            if current is not None and sha256_of(current) not in generations.digests():
                generations.add(current, AS_FOUND)
            registry = MemberRegistry(directory)

            async def roll_out(part: Plan, part_title: str) -> Outcome:
                """Carries out one rollout: the whole plan, or one of the two that move links."""
                # A plan with a title, such as a restart, has no new file: the ring's file may be a generation already.
                kept = generations.digests().get(part.conf_sha256) if part.title else None
                note = LINKS_OUT if part.link_move else part_title
                number, is_new = (kept, False) if kept else generations.add(part.conf, note)
                run = RolloutRun(
                    shells=shells,
                    journal=journal,
                    report=report,
                    plan=part,
                    generations=generations,
                    lock=lock,
                    # Once links are out, a stop would leave them out. So they are added again first.
                    stop=StopRequest() if part.links_back else stop,
                    generation=number,
                    new_generation=is_new,
                    diagnose=diagnose,
                    keep_failed=plan.options.keep_failed,
                    overrides=all_overrides(plan).checks,
                )
                run.run_id = journal.begin(part_title, run.to_json())
                registry.add_debts(part.members.absent, run.run_id, number)
                try:
                    return await with_resources(run, run_transaction(run))
                finally:
                    if journal.run_state(run.run_id) is RunState.UNDONE:
                        registry.cancel_debts(run.run_id)

            if plan.link_move is None:
                work = roll_out(plan, plan.title or title or f"Rollout to {format_count(len(plan.nodes), 'node')}")
            else:
                work = move_links(plan, plan.link_move, roll_out, generations, journal, registry)
            return _with_revert(with_departures(await run_to_safe_point(work, stop.request), plan), plan)


def raise_if_not_installed(plan: Plan) -> None:
    """Raise RefusedError if the plan has to start corosync on a node where it is not installed."""
    missing = [node.name for node in plan.nodes if node.needs_install]
    if missing:
        raise RefusedError(
            f"corosync is not installed on {', '.join(missing)}.", next_step="Install it with `corotui apply`."
        )


def _with_revert(outcome: Outcome, plan: Plan) -> Outcome:
    """Add the command that reverts the change, if it replaced a configuration."""
    if outcome.status is not RolloutStatus.DONE or plan.current_conf is None or plan.current_conf == plan.conf:
        return outcome
    return replace(outcome, revert=revert_sentence(plan.conf, plan.current_conf))


async def _confirm_unchanged(plan: Plan, shells: Shells, report: EventSink, stop: StopRequest) -> Outcome:
    """Waits for the ring although nothing changes: its daemons may have been started only just now."""
    ring = await wait_for_ring(plan.expected_ring, shells, report, stop, plan.ring_limit)
    nothing = Outcome(RolloutStatus.NOTHING, "Nothing to change.", ring=ring)
    if ring.healthy:
        return nothing
    return replace(
        nothing,
        what="Nothing to change on the nodes, and the ring is not as it should be.",
        problems=problems_by_node(ring, plan.expected_ring.nodes),
        next_step="`corotui doctor` looks for the cause.",
    )


async def run_transaction(run: RolloutRun) -> Outcome:
    """Runs all steps: stage, test, commit, start, ring.

    Raises the error that ended it if nothing stays changed; an Outcome describes everything else.
    """
    for step in (stage, run_config_test, prepare_packages, check_unchanged, detach_resources):
        results = await step(run)
        if results.failed or run.stop.requested:
            await roll_back_staging(run, results)
            return Outcome(RolloutStatus.INTERRUPTED, f"Stopped before the commit. {UNCHANGED}")
    return await run_from_commit(run)


async def run_from_commit(run: RolloutRun) -> Outcome:
    """Runs the steps commit, leave, start and ring.

    Each of them can be repeated, so this also finishes a run that was interrupted after its commit began.
    """
    if run.plan.link_move is not None:
        run.stop = StopRequest()  # once links are out, a stop would leave them out
    results = await commit(run)
    if not results.failed:
        results = await park_leaving_nodes(run)
    if results.failed:
        await _end_failed_commit(run, results)
    results = await start_daemons(run)
    if run.stop.requested and not results.failed and (left := unfinished_nodes(run)):
        run.end(RunState.OPEN)
        return Outcome(
            RolloutStatus.INTERRUPTED,
            f"Stopped between two nodes: {', '.join(left)} still to come.",
            generation=run.generation,
            next_step="`corotui recover` goes on, `corotui recover --undo` goes back.",
        )
    # A lost connection is no failed start: the ring shows whether the node started. Only a rolling restart, or a change
    # of services alone, ends at a node that is lost.
    lost = NodeResults[str]({n: e for n, e in results.errors.items() if isinstance(e, NodeUnreachableError)})
    change = run.plan.service_change
    some_failed = len(lost.errors) < len(results.errors)
    ends_at_lost_node = lost.failed and (change or run.plan.rolling_nodes)
    if some_failed or ends_at_lost_node:
        return await end_failed_start(run, results)
    if change is not None:
        return await end_service_change(run, change)
    return await end_with_ring(run, lost)


async def _end_failed_commit(run: RolloutRun, failures: NodeResults[str]) -> None:
    """Puts the earlier files back, and raises the errors in `failures`.

    If an earlier attempt got as far as the daemons, these may run on the new files, so the new files stay.
    """
    if run.journal.step_began(run.run_id, START):
        run.end(RunState.OPEN)
        for error in failures.errors.values():
            error.changed = "Files and daemons stay as the interrupted rollout left them."
            error.next_step = RECOVER
    else:
        remaining = await roll_back_commit(run)
        for error in failures.errors.values():
            error.changed = describe_rollback(remaining)
            if remaining.failed:
                error.next_step = "`corotui recover --undo` tries again once all nodes answer."
    failures.raise_all()


RollOut = Callable[[Plan, str], Awaitable[Outcome]]
"""Rolls a plan out under a title; raises what `run_transaction` raises."""


async def move_links(
    plan: Plan,
    move: LinkMove,
    roll_out: RollOut,
    generations: GenerationStore,
    journal: Journal,
    registry: MemberRegistry,
) -> Outcome:
    """Takes the links out, then adds them with their new values. Where the second part fails, the first is taken back,
    unless the second stays open for `recover`.

    Raises what `roll_out` raises, with what is changed then.
    """
    between = sha256_of(move.conf)
    # The second rollout enables services at boot. It is made for the files that the first one leaves.
    nodes = [replace(node, conf_action=ConfAction.WRITE) for node in plan.nodes]
    first_nodes = tuple(replace(node, enable=False) for node in nodes)
    final_nodes = tuple(replace(node, conf_sha256_before=between, missing_directories=()) for node in nodes)
    without = replace(plan, conf=move.conf, conf_sha256=between, nodes=first_nodes)
    final = replace(plan, nodes=final_nodes, link_move=None, links_back=move.links)
    first = await roll_out(without, f"Rollout without {move.subject}, which gets new values")
    (first_run,) = journal.runs(1)

    def forget(*outcomes: Outcome) -> None:
        """Removes the generations of files that were only on the way to another one."""
        for each in outcomes:
            if each.generation is not None:
                generations.remove(each.generation)

    async def go_back() -> str:
        """Adds the links as they were. Returns what the nodes have afterwards, for people."""
        if plan.current_conf is not None:
            earlier = replace(final, conf=plan.current_conf, conf_sha256=sha256_of(plan.current_conf))
            with suppress(CorotuiError, ExceptionGroup):
                back = await roll_out(earlier, "Back to the links before")
                if back.status is RolloutStatus.DONE:
                    forget(back, first)
                    registry.cancel_debts(first_run.id)
                    return AS_BEFORE
        return "The links are out on all nodes, and the others carry the ring; `corotui apply` adds them again."

    if first.status is not RolloutStatus.DONE:
        stays_out = journal.run_state(first_run.id) is RunState.FAILED  # the files without the links stay in place
        return with_links_out(first, move.links) if stays_out else first
    try:
        outcome = await roll_out(final, f"Rollout to {format_count(len(plan.nodes), 'node')}")
    except (CorotuiError, ExceptionGroup) as error:
        if journal.unfinished_run() is None:
            said = await go_back()
            for each in known_errors(error):
                each.changed = said
        raise
    if outcome.status is RolloutStatus.DONE:
        forget(first)
        return outcome
    if outcome.status in (RolloutStatus.UNDONE, RolloutStatus.INTERRUPTED) and journal.unfinished_run() is None:
        return replace(outcome, what=f"{move.subject.capitalize()} could not be added again. {await go_back()}")
    return outcome


def with_links_out(outcome: Outcome, links: Sequence[int]) -> Outcome:
    """Returns the outcome with a sentence on the links that are still out, since no second rollout has added them."""
    is_one = len(links) == 1
    subject = name_links(links).capitalize()
    return replace(
        outcome,
        what=f"{outcome.what} {subject} {'is' if is_one else 'are'} still out on all nodes.",
        next_step=f"{outcome.next_step} `corotui apply` adds {'it' if is_one else 'them'} again.".lstrip(),
    )
