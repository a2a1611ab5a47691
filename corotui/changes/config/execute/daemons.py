"""Stops, reloads, restarts and starts the daemons in a safe order, and rolls these steps back.

Removed nodes are stopped first, and their files are renamed. Between steps, corotui waits for the cluster to recover.
The operations on a single node are in `node/service.py`.
"""

import time
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Iterable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial

from corotui.changes.config.execute.phases import (
    ask_to_start,
    change_in_phases,
    finish_start,
    halt_unless,
    release_corosync,
    start_pacemakers,
)
from corotui.changes.config.execute.run import NodeOperation, RolloutRun
from corotui.changes.config.execute.waiting import wait_for_previous_node
from corotui.changes.config.link_detour import format_links
from corotui.changes.config.members import REMOVED_SUFFIX, LeavingNode
from corotui.changes.config.plan.device import has_device
from corotui.changes.config.plan.recovery import reloadable_nodes
from corotui.changes.config.proxmox.supervision import (
    halt_if_pmxcfs_fails,
    raise_if_pmxcfs_is_down,
    wait_until_reconnected,
)
from corotui.cluster.events import EventSink, ProgressState, Purpose, StepChanged
from corotui.cluster.limits import joined
from corotui.cluster.phrasing import format_count
from corotui.cluster.text import parse_int
from corotui.conf.constants import CONF_PATH, DEFAULT_RELEASE
from corotui.conf.document import config_version, option_value, parse
from corotui.engine.nodes import service, snapshot
from corotui.engine.nodes.node_plan import STARTS, STOPS, NodePlan, ServiceAction
from corotui.engine.observe.deviations import Deviation, DeviationKind
from corotui.engine.observe.supervision import Supervisor
from corotui.engine.observe.waits import HaltedError
from corotui.engine.obstacle import StepObstacle
from corotui.engine.predict.inputs import unapplied_settings
from corotui.engine.record.journal import LEAVE, OLD_RING, RING, SET_UP, START, TEST, UNDO, JournalEntry
from corotui.errors import CorotuiError, NodeUnreachableError, RefusedError, WorkError
from corotui.monitor import query as ring_query
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.membership import describe_membership_problem
from corotui.monitor.model import NodeView, Ring
from corotui.monitor.running_conf import has_outdated_pings
from corotui.ssh import file_scripts
from corotui.ssh.fanout import NodeResults, Shells, StopRequest, attempts, on_each
from corotui.ssh.remote_script import RemoteScript
from corotui.ssh.shell import Shell

_PREAMBLE = f"""{file_scripts.PREAMBLE}\
is_held "$1" || exit {file_scripts.EXIT_NOT_HELD}
retired={REMOVED_SUFFIX}-$2 mode=$3
shift 3
"""

RETIRE_FILES = RemoteScript(
    _PREAMBLE
    + service.DISABLE_PACEMAKER
    + """\
for t; do
  if [ -f "$t" ]; then mv -f "$t" "$t$retired" || exit 1; fi
  rm -f "$t$new" "$t$test"
  settle "$t"
done
if [ -f "$2$retired" ]; then chmod "$mode" "$2$retired" || exit 1; fi
rm -f "$2$previous"
""",
    timeout=file_scripts.TIMEOUT,
    name="retire",
)
"""Script that disables a removed node's configuration.

`retire ID TOKEN RUN MODE CONF KEY` renames CONF and KEY to NAME.corotui-left-RUN, sets the authkey's mode to MODE, and
disables Pacemaker. The script is idempotent. TOKEN is the node's lock token.
"""

RESTORE_FILES = RemoteScript(
    _PREAMBLE
    + service.REENABLE_PACEMAKER
    + """\
for t; do
  if [ -f "$t$retired" ] && [ ! -e "$t" ]; then mv -f "$t$retired" "$t" || exit 1; fi
  settle "$t"
done
if [ -f "$2" ]; then chmod "$mode" "$2" || exit 1; fi
""",
    timeout=file_scripts.TIMEOUT,
    name="restore-retired",
)
"""Script that restores a removed node's corosync.conf and authkey.

`restore-retired ID TOKEN RUN MODE CONF KEY` reverts RETIRE_FILES. Files that were created after the removal are not
overwritten.
"""


async def remove_leaving_nodes(run: RolloutRun) -> NodeResults[str]:
    """Stop and disable corosync on the nodes to remove, and rename their corosync.conf and authkey. Idempotent.

    If this fails on any node, the remaining nodes must not be reconfigured without that node.
    """

    def stop_plan(node: LeavingNode) -> NodePlan:
        return _node_plan(run, node, ServiceAction.STOP, enable=True, is_rollback=True)

    async def remove_node(node: LeavingNode, shell: Shell) -> str:
        await service.change_corosync(stop_plan(node), shell)
        await _move_files(run, RETIRE_FILES, "0000", node, shell)
        return "stopped and disabled corosync, and renamed its files"

    results = await _ask_to_leave(run)
    if not results.failed:
        results = await release_corosync(run, LEAVE, list(map(stop_plan, run.plan.members.leaving)))
    if not results.failed:
        results = await run.run_part_on_nodes(LEAVE, run.plan.members.leaving, remove_node, limit=service.LIMIT)
    if not results.failed and not run.journal.step_began(run.run_id, START):
        # This is the last moment at which the nodes can simply be brought back.
        results = await halt_unless(run.supervisor.check_step, run.plan.members.leaving_names)
    if run.plan.members.leaving:
        run.report_step(LEAVE, ProgressState.FAILED if results.failed else ProgressState.DONE)
    return results


async def _ask_to_leave(run: RolloutRun) -> NodeResults[str]:
    """Return an error unless the guard lets corosync stop on the members that are removed."""
    leaving = [name for name in run.plan.members.leaving_names if name in run.supervisor.assumed.members]
    if not leaving:
        return NodeResults()
    expected = replace(run.plan.expected_ring, nodes=(*run.plan.names, *leaving))
    ring = await ring_query.query_ring(run.shells.for_nodes(expected.nodes), expected, purpose=Purpose.POLL)
    if obstacle := run.guard.check_corosync_stop(ring, leaving, needs_quorum=False):
        return NodeResults(dict.fromkeys(leaving, _refused_stop(obstacle, leaving)))
    return NodeResults()


async def restore_leaving_nodes(run: RolloutRun) -> NodeResults[str]:
    """Restore corosync.conf, the authkey and the corosync service on the nodes that this rollout removed."""

    async def restore_node(node: LeavingNode, shell: Shell) -> str:
        await _move_files(run, RESTORE_FILES, f"{node.key_mode:04o}", node, shell)
        action = ServiceAction.START if node.was_running else ServiceAction.NONE
        start = _node_plan(run, node, action, enable=node.was_enabled)
        if node.was_running and node.pacemaker:
            await ask_to_start(run, [start])
        restored = await service.change(start, shell)
        if node.was_running:
            run.supervisor.expect_back([node.name])
        return restored

    return await run.run_on_nodes_quietly(run.plan.members.leaving, restore_node)


async def _move_files(run: RolloutRun, script: RemoteScript, key_mode: str, node: LeavingNode, shell: Shell) -> None:
    arguments = (run.file_id, run.lock.token, run.file_id, key_mode, CONF_PATH, node.key_path)
    file_scripts.expect_done(await script.run(shell, *arguments))


def _node_plan(
    run: RolloutRun, node: LeavingNode, action: ServiceAction, *, enable: bool, is_rollback: bool = False
) -> NodePlan:
    """Return a NodePlan for a node that is being removed, so that `service.change` can stop or start it."""
    return NodePlan(
        node.name,
        service_action=action,
        enable=enable,
        is_rollback=is_rollback,
        service_manager=node.service_manager,
        pacemaker=node.pacemaker,
        was_running=node.was_running,
        uses_dlm=any(member.uses_dlm for member in run.plan.nodes),
        start_delay=max(member.start_delay for member in run.plan.nodes),
    )


_FIRST_PAUSE = 0.5  # seconds between the first two queries; the pause doubles with each query
_LONGEST_PAUSE = 2.0
_FORMING_PAUSE = 0.1
_FORMING_SECONDS = 4.0
"""A small new cluster forms within this time. It runs no service that frequent queries could disturb."""


def refuse_stop(run: RolloutRun, current: Ring, stopping: Sequence[str]) -> RefusedError | None:
    """Return an error unless the guard lets corosync stop on these nodes."""
    obstacle = run.guard.check_corosync_stop(current, stopping, needs_quorum=run.plan.keeps_quorum)
    return _refused_stop(obstacle, stopping) if obstacle else None


def _refused_stop(obstacle: StepObstacle, stopping: Sequence[str]) -> RefusedError:
    is_one = len(stopping) == 1
    return RefusedError(
        f"Refused to stop corosync, to protect quorum. {obstacle.reason}",
        node=stopping[0] if is_one else None,
        changed="The node is still running." if is_one else "The nodes are still running.",
        next_step="Run `corotui status` to see which votes are missing.",
    )


def problems_by_node(current: Ring, expected: Sequence[str]) -> dict[str, str]:
    """Return the problem of each node that does not see a complete, healthy cluster."""
    broken = current.expected.broken_links if current.expected else ()
    problems = {}
    for view in current.nodes:
        links = tuple(link for link in view.links if link.link not in broken)
        if view.name in expected and (problem := describe_membership_problem(replace(view, links=links), expected)):
            problems[view.name] = problem
    return problems


def is_as_planned(current: Ring, expected: ExpectedRing) -> bool:
    """True if the cluster is healthy, except for the links that were down before."""
    return current.healthy or (bool(expected.broken_links) and not problems_by_node(current, expected.nodes))


def describe_broken_links(current: Ring) -> str:
    """Return a sentence, with a leading space, about the links that were down before and still are; or ""."""
    broken = current.expected.broken_links if current.expected else ()
    down = {link.link for view in current.nodes for link in current.links_of(view) if not link.connected}
    still_down = [number for number in broken if number in down]
    return f" It still lacks {format_links(still_down)}, as it did before the change." if still_down else ""


def find_rejoin_problem(before: Ring, current: Ring, restarted: Sequence[str]) -> str:
    """Return the reason why the cluster has not yet recovered from a restart, or "" if it has.

    `before` is the cluster state before the restart. All previous members and all restarted nodes must see each other
    in one membership. A member that was already unreachable before the restart is ignored.
    """
    expected = tuple(dict.fromkeys((*before.members, *restarted)))
    views = {view.name: view for view in current.nodes}
    earlier_views = {view.name: view for view in before.nodes}
    for name in sorted(expected, key=lambda name: name not in restarted):  # the restarted nodes first
        earlier = earlier_views.get(name)
        was_unreachable = earlier is not None and not earlier.is_responding
        if was_unreachable and name not in restarted:
            continue
        if problem := describe_membership_problem(views.get(name), expected, quorate=before.quorate, before=earlier):
            return f"{name} {problem}"
    # A quorum device votes again some seconds after the node is back.
    counted = _total_votes(before)
    now = _total_votes(current)
    if counted and now and min(now) < max(counted):
        return f"the cluster has {format_count(min(now), 'vote')} instead of {max(counted)}"
    return ""


def _total_votes(ring: Ring) -> list[int]:
    """Return the total votes that each member reports. Members that report no vote count are omitted."""
    return [view.total_votes for view in ring.nodes if view.name in ring.members and view.total_votes is not None]


async def query_cluster(run: RolloutRun) -> Ring:
    """Query the nodes of the rollout and return the current cluster state."""
    return await run.supervisor.query_ring(run.plan.expected_ring)


async def _poll_until(
    is_done: Callable[[Ring], bool],
    query: Callable[[], Awaitable[Ring]],
    stop: StopRequest | None = None,
    *,
    is_forming: bool = False,
) -> Ring:
    """Poll the cluster state until `is_done`, and return the last state."""
    stop = stop or StopRequest()
    pause = _FIRST_PAUSE
    began = time.monotonic()
    while not is_done(current := await query()):
        if is_forming and time.monotonic() - began < _FORMING_SECONDS:
            await stop.wait_for(_FORMING_PAUSE)
            continue
        await stop.wait_for(pause)
        pause = min(2 * pause, _LONGEST_PAUSE)
    return current


async def wait_until_rejoined(run: RolloutRun, before: Ring, nodes: Sequence[str]) -> Ring:
    """Wait until every node reports that `nodes` have rejoined the cluster, and return the cluster state.

    `before` is the cluster state before the restart. A stop request does not end the wait, because it is not safe to
    stop while a node is restarting. Raises WorkError after the plan's timeout, and HaltedError after Ctrl+C.
    """
    limit = run.plan.ring_limit
    deadline = time.monotonic() + limit

    def problem(ring: Ring) -> str:
        is_back = set(nodes) <= set(ring.members)
        if is_back and run.supervisor.nodes_with(DeviationKind.NODE_LOST, DeviationKind.NODE_UNREACHABLE):
            return ""  # the cluster cannot become as it was, and no further node will be taken down
        return find_rejoin_problem(before, ring, nodes)

    polling = _poll_until(lambda now: not problem(now) or time.monotonic() > deadline, partial(query_cluster, run))
    current = await run.supervisor.waits.wait(f"all members to see {joined(nodes)}", limit, polling)
    if missing := problem(current):
        raise WorkError(
            f"The cluster did not recover within {limit:.0f} s ({missing})",
            node=nodes[0] if len(nodes) == 1 else None,
            changed="",
        )
    run.supervisor.expect_back(name for name in nodes if not run.plan.node(name).pacemaker)
    return current


async def wait_for_ring(
    expected: ExpectedRing,
    shells: Shells,
    report: EventSink,
    stop: StopRequest,
    limit: float,
    *,
    is_part: bool = False,
    is_forming: bool = False,
    supervisor: Supervisor | None = None,
    step: str = RING,
) -> Ring:
    """Wait until the cluster is healthy, and return its state.

    The wait also ends after `limit` seconds, on a stop request, or if only unreachable nodes are missing. Set `is_part`
    if some nodes are known to be down. It is then enough that the nodes in `expected` see each other and have quorum.
    Set `is_forming` if no node was a member before.
    """
    deadline = time.monotonic() + limit
    reported: dict[str, tuple[str, ProgressState]] = {}

    def is_done(current: Ring) -> bool:
        problems = problems_by_node(current, expected.nodes)
        is_complete = is_as_planned(current, expected) or (is_part and not problems)
        dead = set() if supervisor is None else supervisor.nodes_with(DeviationKind.NODE_UNREACHABLE)
        largest = current.members or max((view.members for view in current.nodes), key=len, default=())
        is_futile = bool(dead) and dead.union(largest).issuperset(expected.nodes)
        is_end = is_complete or is_futile or stop.requested or time.monotonic() >= deadline
        unmet = ProgressState.FAILED if is_end else ProgressState.WAITING
        for view in current.nodes:
            problem = problems.get(view.name, "")
            state = unmet if problem else ProgressState.DONE
            if reported.get(view.name) != (problem, state):
                reported[view.name] = problem, state
                ring = f"ring {view.ring_id}, " if view.ring_id else ""  # 1.4 without a quorum provider reports none
                detail = problem or f"{ring}{len(view.members)} members"
                report(StepChanged(step=step, state=state, node=view.name, detail=detail))
        state = ProgressState.DONE if is_complete else unmet
        detail = f"{len(current.members)} of {len(expected.nodes)} members"
        report(StepChanged(step=step, state=state, detail=detail, limit=None if is_end else limit))
        return is_end

    if supervisor is not None:
        return await _poll_until(is_done, partial(supervisor.query_ring, expected), stop, is_forming=is_forming)
    query = partial(ring_query.query_ring, shells.for_nodes(expected.nodes), expected, purpose=Purpose.POLL)
    return await _poll_until(is_done, query, stop, is_forming=is_forming)


def is_complete_without_unreachable(current: Ring, expected: Sequence[str]) -> bool:
    """True if some nodes cannot be queried, but the reachable nodes report all expected nodes as members."""
    problems = [describe_membership_problem(view, expected) for view in current.nodes if view.reachable]
    return 0 < len(problems) < len(current.nodes) and not any(problems)


async def confirm_ring(run: RolloutRun, expected: ExpectedRing, *, is_part: bool = False) -> Ring:
    """Wait until the cluster is healthy, and record the wait as a step in the journal."""
    limit = run.plan.ring_limit
    step = OLD_RING if run.is_rolling_back else RING
    run.report_step(step, ProgressState.RUNNING, limit=limit)
    is_forming = not any(node.was_in_ring for node in run.plan.nodes)
    current = await wait_for_ring(
        expected,
        run.shells,
        run.report,
        run.stop,
        limit,
        is_part=is_part,
        is_forming=is_forming,
        supervisor=run.supervisor,
        step=step,
    )
    run.supervisor.expect_back(
        node.name for node in run.plan.nodes if node.name in current.members and not node.pacemaker
    )
    state = ProgressState.DONE if is_as_planned(current, expected) else ProgressState.FAILED
    run.journal.add_entries(run.run_id, step, state, ("",))
    return current


_PAUSE = 0.5  # seconds between polls of a daemon's cmap


async def start_daemons(run: RolloutRun) -> NodeResults[str]:
    """Enable, reload, restart and start corosync as planned.

    The reload comes first, so that the members know about the nodes that start. Stopped nodes start before a rolling
    restart, which needs their votes. The work ends at the first failure, refused stop or stop request, and the
    remaining nodes are left unchanged.
    """
    nodes = changing_nodes(run)
    if idle := [node.name for node in run.plan.nodes if node not in nodes]:
        run.report_step(START, ProgressState.SKIPPED, idle)
    results = await _change_daemons(run, nodes)
    if results.failed:
        run.report_step(START, ProgressState.FAILED)
    elif not unfinished_nodes(run):
        run.report_step(START, ProgressState.DONE)
    return results


async def _change_daemons(run: RolloutRun, nodes: Sequence[NodePlan]) -> NodeResults[str]:
    reloads = [node for node in nodes if node.service_action is ServiceAction.RELOAD]
    others = [node for node in nodes if node not in reloads]
    if reloads:
        results = await _reload(run, START, [node.name for node in reloads], reloads, partial(_confirm_reload, run))
        if results.failed:
            return await _start_despite_lost_members(run, others, results)
    finished = await _still_finished(run, others)
    left = [node for node in others if node.name not in finished or node.service_action is ServiceAction.STOP]
    rolling = [node for node in left if node in run.plan.rolling_nodes]
    together = [node for node in left if node not in rolling]
    if await _halts_before_stop(run, together):
        return NodeResults()
    results = await _change_together(run, together)
    if results.failed or not rolling:
        return await finish_start(run, START, [node for node in others if node not in rolling], results)
    if started := [node for node in together if node.service_action in STARTS]:
        with suppress(WorkError):  # a node with the new settings may join only after the others have restarted
            await wait_until_rejoined(run, await query_cluster(run), [node.name for node in started])
            await start_pacemakers(run, START, started)
    results = await _restart_one_at_a_time(run, rolling)
    return results if results.failed or run.stop.requested else await finish_start(run, START, others, results)


async def _start_despite_lost_members(
    run: RolloutRun, nodes: Sequence[NodePlan], reloaded: NodeResults[str]
) -> NodeResults[str]:
    """Start the joining nodes if a reload has failed only on unreachable nodes. Return the results of both steps.

    The members already expect the new votes, and may have no quorum without them.
    """
    if not reloaded.ok or not all(isinstance(error, NodeUnreachableError) for error in reloaded.errors.values()):
        return reloaded
    joining = [node for node in nodes if not node.was_in_ring]
    finished = await _still_finished(run, joining)
    started = await change_in_phases(run, START, [node for node in joining if node.name not in finished])
    return await finish_start(run, START, joining, NodeResults({**started.by_node, **reloaded.by_node}))


async def _halts_before_stop(run: RolloutRun, nodes: Sequence[NodePlan]) -> bool:
    """True if pmxcfs has stopped the run. A cluster without quorum has nothing to lose, and may need the restart."""
    is_stopping = any(node.was_in_ring and node.service_action in STOPS for node in nodes)
    if run.plan.proxmox is None or not is_stopping or run.is_rolling_back:
        return False
    ring = await query_cluster(run)
    return ring.quorate and await halt_if_pmxcfs_fails(run, ring)


async def _restart_one_at_a_time(run: RolloutRun, nodes: Sequence[NodePlan]) -> NodeResults[str]:
    """Restart corosync on each node in turn, until a failure, a refused stop or a stop request."""
    results = NodeResults[str]()
    async for node, before in _one_at_a_time(run, nodes):
        if node.name in before.members and await halt_if_pmxcfs_fails(run, before):
            break
        refusal: CorotuiError | None = refuse_stop(run, before, [node.name])
        if refusal is None and node is not nodes[0]:
            refusal = await wait_for_previous_node(run, node)
        if run.stop.requested:
            break
        if refusal:
            # This node gets no journal entry: it is unchanged, so a rollback has nothing to restore on it.
            return NodeResults({node.name: refusal})
        results = await release_corosync(run, START, [node])
        if not results.failed:
            limit = service.LIMIT + run.plan.ring_limit + node.start_delay
            restart = partial(_restart_and_rejoin, run, before)
            results = await run.run_part_on_nodes(START, [node], restart, limit=limit)
        if results.failed:
            break
    return results


async def _change_together(run: RolloutRun, nodes: Sequence[NodePlan]) -> NodeResults[str]:
    """Start, restart or stop these nodes simultaneously, unless that would cause an unplanned loss of quorum.

    A simultaneous start forms the cluster fastest: a median of 2.8 s, compared with 3.2 to 3.5 s for staggered starts
    (three nodes, corosync 3.1.7, 1 s token). Larger clusters have not been measured.
    """
    stopping = [node.name for node in nodes if node.was_in_ring and node.service_action in STOPS]
    if stopping and (refusal := refuse_stop(run, await query_cluster(run), stopping)):
        return NodeResults(dict.fromkeys(stopping, refusal))
    return await change_in_phases(run, START, nodes)


async def _one_at_a_time(run: RolloutRun, nodes: Iterable[NodePlan]) -> AsyncIterator[tuple[NodePlan, Ring]]:
    """Yield the nodes in restart order, each with a freshly queried cluster state.

    Nodes outside the membership come first, because no other node can stop until they have rejoined.
    """
    remaining = list(nodes)
    while remaining:
        current = await query_cluster(run)
        node = min(remaining, key=lambda node: node.name in current.members)
        remaining.remove(node)
        yield node, current


async def _restart_and_rejoin(run: RolloutRun, before: Ring, node: NodePlan, shell: Shell) -> str:
    """Restart corosync on one member, and wait until the member rejoins. `before` is the previous cluster state.

    Pacemaker must already be stopped on the node. Raises WorkError if the node does not rejoin. An upgraded node is
    first rolled back to its previous packages. That rollback is skipped if quorum depends on the node, which means that
    it has rejoined and another node has failed.
    """
    try:
        done = await service.change_corosync(node, shell)
        (await start_pacemakers(run, UNDO if run.is_rolling_back else START, [node])).raise_first()
        await wait_until_reconnected(run, await wait_until_rejoined(run, before, [node.name]), node.name)
    except CorotuiError as error:
        if node.packages is None or node.is_rollback or isinstance(error, HaltedError | NodeUnreachableError):
            raise
        previous = f"corosync {node.packages.version_before}"
        changed = "The remaining nodes were not changed."
        if not await node.packages.can_roll_back(shell):
            what = f"{error.what}. The node cannot be rolled back, because no repository has {previous}"
            raise WorkError(what, node=node.name, changed=changed) from error
        run.note(f"{error.what}. Rolling back to {previous}.", node.name)
        result = f"The node was rolled back to {previous} and has rejoined the cluster"
        try:
            await _restore_and_rejoin(
                run, await query_cluster(run), run.plan.rollback_plan(node), shell, awaited=before
            )
        except CorotuiError as rollback_error:
            result = f"The rollback to {previous} failed: {rollback_error.what}"
        raise WorkError(f"{error.what}. {result}", node=node.name, changed=changed) from error
    return done


async def _still_finished(run: RolloutRun, nodes: Sequence[NodePlan]) -> frozenset[str]:
    """Return the nodes that already run the new configuration because an interrupted attempt started them.

    They are not stopped again, because they may have formed a cluster.
    """
    finished = run.finished_nodes(START) & {node.name for node in nodes}
    if not finished:
        return finished
    return finished & {view.name for view in (await query_cluster(run)).nodes if _runs_on_new_values(run, view)}


def changing_nodes(run: RolloutRun) -> list[NodePlan]:
    """Return the nodes on which the plan starts, stops, reloads or enables a daemon."""
    return [node for node in run.plan.nodes if node.changes_services]


def unfinished_nodes(run: RolloutRun) -> list[str]:
    """Return the nodes on which the planned action for the corosync service has not completed yet."""
    finished = run.finished_nodes(START)
    return [node.name for node in changing_nodes(run) if node.name not in finished]


def _runs_on_new_values(run: RolloutRun, view: NodeView) -> bool:
    """True if corosync is running on the node and has loaded the new corosync.conf, if the plan includes one."""
    if not view.running or run.plan.service_change is not None or not run.plan.conf:
        return view.running
    release = run.plan.node(view.name).release or DEFAULT_RELEASE
    return not unapplied_settings(run.plan.conf, view.settings, release)


async def _reload(
    run: RolloutRun, step: str, members: Sequence[str], nodes: Sequence[NodePlan], confirm: NodeOperation
) -> NodeResults[str]:
    """Run `corosync-cfgtool -R` on one of `members`, then run `confirm` on all `nodes`.

    The command exits with 0 even if a daemon ignored a change, so its exit code cannot be trusted.
    """
    run.report_step(step, ProgressState.RUNNING, [node.name for node in nodes], limit=service.RELOAD_LIMIT)
    if error := await _reload_on_one(run, members):
        name = error.node or members[0]
        run.report_step(step, ProgressState.FAILED, [name], error.what)
        return NodeResults({name: error})
    results = await run.run_part_on_nodes(step, nodes, confirm, limit=service.RELOAD_LIMIT)
    if run.plan.reloads_encryption and not results.failed:
        await _wait_for_link_states(run)
    if run.has_outdated_pings and not results.failed:
        # A failure here needs no rollback: the daemons have the new values, and the cluster is checked next.
        await _reload_on_one(run, members)
    return results


async def _wait_for_link_states(run: RolloutRun) -> None:
    """Wait until knet's link states reflect new encryption settings.

    Each node switches without waiting for the others (exec/cfg.c, message_handler_req_exec_cfg_reconfig_crypto, 3.1.9).
    A node that can decrypt but does not encrypt answers an encrypted ping with an invalid pong (libknet/threads_rx.c,
    1.25). One lost pong can take the link down, but only after the ping timeout (libknet/threads_heartbeat.c). By
    default, the ping interval and timeout fit in the token timeout.
    """
    seconds = run.token_ms / 1000
    await run.supervisor.waits.wait("the links to use the new encryption settings", seconds, run.stop.wait_for(seconds))


async def _reload_on_one(run: RolloutRun, names: Sequence[str]) -> CorotuiError | None:
    """Reload corosync.conf cluster-wide from the first reachable node. Return the error, or None on success."""
    failure: CorotuiError | None = None
    for name in names:
        if obstacle := await _ask_to_reload(run):
            return HaltedError(f"corosync was not reloaded, because {obstacle.reason}", changed="")
        try:
            await service.reload(await run.shell(name))
        except NodeUnreachableError as error:
            failure = error
        except CorotuiError as error:
            return error
        else:
            return None
    return failure


async def _ask_to_reload(run: RolloutRun) -> StepObstacle | None:
    """Return the guard's obstacle, if the reload may add votes."""
    plan = run.plan
    supervisor = run.supervisor
    adds_device = has_device(plan.conf) and not has_device(plan.current_conf)
    adds_node = not all(node.was_in_ring for node in plan.nodes)
    is_depleted = supervisor.nodes_with(DeviationKind.NODE_LOST, DeviationKind.NODE_UNREACHABLE)
    if run.is_rolling_back or not (adds_device or adds_node or is_depleted):
        return None
    if plan.expected_ring.total_votes == 2 and option_value(parse(plan.conf), "quorum.two_node") == "1":
        return None  # with two_node, one vote is still enough
    # A node whose Pacemaker shuts down is still a member, but corosync usually stops next.
    sample = await supervisor.check_services()
    leaving = supervisor.nodes_with(DeviationKind.PACEMAKER_STOPPED, DeviationKind.NODE_LOST)
    for node in sample.state.members if sample else ():
        if node.shutting_down:
            leaving.add(supervisor.assumed.own_name(node.name))
    obstacle = run.guard.check_reload(await query_cluster(run), plan.expected_ring.total_votes or 0, leaving)
    if obstacle and await supervisor.check_members():
        supervisor.record(Deviation(DeviationKind.PACEMAKER_STOPPED, nodes=(name,)) for name in sorted(leaving))
    return obstacle


async def _confirm_reload(run: RolloutRun, node: NodePlan, shell: Shell) -> str:
    await wait_until_applied(run, node, shell, run.plan.conf)
    await service.set_boot(node, shell)
    return "applied the new configuration"


async def wait_until_applied(run: RolloutRun, node: NodePlan, shell: Shell, conf: bytes) -> None:
    """Wait until the node's daemon has applied `conf`.

    Raises WorkError with the unapplied settings, or with corosync's reason for rejecting the file.
    """
    async for _ in attempts(service.RELOAD_LIMIT, _PAUSE):
        report = await ring_query.fetch_map(shell)
        if reason := report.cmap.get("config.reload_error_message"):
            raise WorkError(f"corosync rejected the new configuration ({reason})", node=node.name, changed="")
        settings = unapplied_settings(conf, report.cmap, node.release or DEFAULT_RELEASE)
        if not report.cmap and "cmap" in report.sections:
            settings = ("the new file",)  # an empty cmap does not confirm the reload
        if not settings:
            run.has_outdated_pings |= has_outdated_pings(report.cmap)
            run.token_ms = max(run.token_ms, parse_int(report.cmap.get("runtime.config.totem.token")) or 0)
            return
    raise WorkError(
        f"The reload did not apply {joined(settings, most=5)}",
        node=node.name,
        changed="",
        next_step="Restart corosync on the node.",
    )


async def restore_daemons(run: RolloutRun, without: Collection[str]) -> NodeResults[str]:
    """Roll back the daemons after the previous files were restored, and return the result for each node.

    This reverses `start_daemons`. Newly joined daemons stop first, so that they leave before the members drop them from
    the nodelist. Reloaded daemons are reloaded again, and a rolling restart is repeated one node at a time. It skips
    daemons that this run did not touch, daemons that an earlier attempt restored, and the nodes in `without`, whose
    files could not be restored.
    """
    plan = run.plan
    touched = nodes_to_restore(run.journal.entries(run.run_id)) - frozenset(without)
    nodes = [node for node in plan.nodes if node.name in touched]
    if plan.service_change is not None:
        in_ring = [node for node in nodes[::-1] if plan.rollback_plan(node).service_action is ServiceAction.RESTART]
    else:
        in_ring = [node for node in nodes if node.service_action is ServiceAction.RELOAD or node in plan.rolling_nodes]
    results = dict((await _restore_together(run, [node for node in nodes if node not in in_ring])).by_node)
    if in_ring:
        members = reloadable_nodes(plan, await query_cluster(run))
        if plan.service_change is not None:
            back = await _restore_one_at_a_time(run, in_ring)
        elif not plan.rolling_nodes:
            back = await _reload_earlier(run, in_ring, members)
        elif await _keeps_later_version(run, members):
            back = await _restore_together(run, in_ring)
        else:
            back = await _restore_one_at_a_time(run, in_ring)
        results |= back.by_node
    if not run.journal.step_began(run.run_id, START):
        return NodeResults(results)
    # An interrupted attempt may have stopped Pacemaker on nodes whose corosync it did not change.
    restored = NodeResults(results)
    started = await start_pacemakers(run, UNDO, plan.changed_members, failed=[*without, *restored.errors])
    return NodeResults({**results, **started.errors, **restored.errors})


def nodes_to_restore(entries: Iterable[JournalEntry]) -> frozenset[str]:
    """Return the nodes whose daemon was changed and has not been rolled back, according to the journal. Pure."""
    names: set[str] = set()
    for entry in entries:
        if entry.step in (SET_UP, START) and entry.node and entry.state is not ProgressState.SKIPPED:
            names.add(entry.node)
        elif entry.step == UNDO and entry.state is ProgressState.DONE:
            names.discard(entry.node)
        elif entry.step == UNDO and entry.state is ProgressState.FAILED and entry.node:
            names.add(entry.node)
    return frozenset(names)


async def _restore_together(run: RolloutRun, nodes: Sequence[NodePlan]) -> NodeResults[str]:
    plans = list(map(run.plan.rollback_plan, nodes))
    return await finish_start(run, UNDO, plans, await change_in_phases(run, UNDO, plans))


async def _restore_one_at_a_time(run: RolloutRun, nodes: Sequence[NodePlan]) -> NodeResults[str]:
    """Roll back corosync on one node at a time, continuing with the remaining nodes if one fails."""
    results: dict[str, str | CorotuiError] = {}
    async for node, before in _one_at_a_time(run, map(run.plan.rollback_plan, nodes)):
        results |= (await run.run_part_on_nodes(UNDO, [node], partial(_restore_and_rejoin, run, before))).by_node
    return NodeResults(results)


async def _restore_and_rejoin(
    run: RolloutRun, current: Ring, node: NodePlan, shell: Shell, *, awaited: Ring | None = None
) -> str:
    """Roll back the daemon on one member, and wait until it has rejoined the cluster.

    `awaited` is the cluster state to wait for, and defaults to `current`. Raises an error if the node has to stop while
    quorum depends on it, or if it does not rejoin.
    """
    may_be_quorate = current.quorate or any(current.may_be_member(name) for name in run.plan.names if name != node.name)
    if may_be_quorate and run.plan.keeps_quorum and (refusal := refuse_stop(run, current, [node.name])):
        raise WorkError(refusal.what, node=node.name, changed="")
    await raise_if_pmxcfs_is_down(run, current, node.name)
    (await release_corosync(run, UNDO if run.is_rolling_back else START, [node])).raise_first()
    return await _restart_and_rejoin(run, awaited or current, node, shell)


async def _reload_earlier(run: RolloutRun, nodes: Sequence[NodePlan], members: Sequence[str]) -> NodeResults[str]:
    """Reload the restored corosync.conf through one of `members`, and wait until each daemon has applied it.

    A daemon that has exited or left the membership misses the reload, and is restarted instead. This happens after an
    encryption change that only some nodes applied. A daemon whose state is unknown is never restarted.
    """

    async def confirm(node: NodePlan, shell: Shell) -> str:
        state = await snapshot.take_snapshot(shell, key_path=run.plan.key_path)
        if not state.running:
            if node.pacemaker:
                await ask_to_start(run, [node])
            return await service.change(node, shell)
        await wait_until_applied(run, node, shell, state.conf or b"")
        await service.set_boot(node, shell)
        return "restored the previous configuration"

    inside = [run.plan.rollback_plan(node) for node in nodes if node.name in members]
    reloaded = await _reload(run, UNDO, members, inside, confirm)
    restarted = await _restore_together(run, [node for node in nodes if node.name not in members])
    return NodeResults({**reloaded.by_node, **restarted.by_node})


async def _keeps_later_version(run: RolloutRun, members: Sequence[str]) -> bool:
    """True if a daemon still has a higher config_version than its corosync.conf after a reload.

    In that case a node that starts with the previous file exits with "Received config version (2) is different than my
    config version (1)! Exiting" (exec/cmap.c, cmap_sync_activate, 3.1.7).
    """
    await _reload_on_one(run, members)

    async def has_later_version(name: str) -> bool:
        state = await snapshot.take_snapshot(await run.shell(name), key_path=run.plan.key_path)
        running_version = state.cmap.get("totem.config_version", "") if state.running else ""
        return running_version.isdecimal() and int(running_version) > (config_version(parse(state.conf or b"")) or 0)

    return any((await on_each(run.plan.names, has_later_version)).ok.values())


async def prepare_packages(run: RolloutRun) -> NodeResults[str]:
    """Save the current packages, download the new ones, and dry-run the upgrade and its rollback on all nodes.

    Nothing is installed. Failures are returned as WorkError, not raised.
    """
    nodes = [node for node in run.plan.nodes if node.packages is not None]

    async def prepare(node: NodePlan, shell: Shell) -> str:
        assert node.packages is not None
        swap = node.packages
        not_tested_because = await swap.prepare(shell)
        rollback = " and its rollback" if swap.has_rollback else ""
        passed = f"the upgrade to corosync {swap.after}{rollback} passed a dry run"
        if not not_tested_because:
            return passed
        run.note(f"corosync {swap.after} was not tested with the configuration: {not_tested_because}.", node.name)
        return f"{passed}; the new corosync was not tested"

    return await run.run_on_nodes(TEST, nodes, prepare, limit=300.0) if nodes else NodeResults[str]()


async def delete_saved_packages(run: RolloutRun, names: Collection[str]) -> None:
    """Delete the packages that were saved for a rollback. Unreachable nodes are skipped."""
    swaps = {node.name: node.packages for node in run.plan.nodes if node.packages is not None and node.name in names}

    async def clean_up(name: str) -> None:
        await swaps[name].clean_up(await run.shell(name))

    await on_each(swaps, clean_up)
