"""In which order the nodes' daemons are stopped, reloaded, restarted and started, and how that is taken back.

Nodes that leave are stopped first, and their files put away. Between two steps corotui waits for the ring.

What happens on one node is in `node/service.py`.
"""

from __future__ import annotations

import time
from collections.abc import AsyncIterator, Callable, Collection, Iterable, Sequence
from contextlib import suppress
from functools import partial

from corotui.cluster.events import EventSink, ProgressState, Purpose, StepChanged
from corotui.cluster.phrasing import format_count
from corotui.conf.constants import CONF_PATH, DEFAULT_RELEASE
from corotui.conf.document import config_version, parse
from corotui.errors import CorotuiError, NodeUnreachableError, RefusedError, WorkError
from corotui.ring import query as ring_query
from corotui.ring.expected import ExpectedRing
from corotui.ring.membership import find_lack, forecast_stop
from corotui.ring.model import NodeView, Ring
from corotui.rollout.execute.run import NodeOperation, RolloutRun
from corotui.rollout.history.journal import LEAVE, RING, START, TEST, UNDO, JournalEntry
from corotui.rollout.members import PARKED_SUFFIX, LeavingNode
from corotui.rollout.model import STOPS, NodePlan, Plan, ServiceAction
from corotui.rollout.node import service, snapshot
from corotui.rollout.plan.inputs import has_outdated_pings, unapplied_settings
from corotui.ssh import file_scripts
from corotui.ssh.fanout import NodeResults, Shells, StopRequest, attempts, on_each
from corotui.ssh.remote_script import RemoteScript
from corotui.ssh.shell import Shell

_PREAMBLE = f"""{file_scripts.PREAMBLE}\
is_held "$1" || exit {file_scripts.EXIT_NOT_HELD}
parked={PARKED_SUFFIX}-$2 mode=$3
shift 3
"""

PARK = RemoteScript(
    _PREAMBLE
    + service.PARK_PACEMAKER
    + """\
for t; do
  if [ -f "$t" ]; then mv -f "$t" "$t$parked" || exit 1; fi
  rm -f "$t$new" "$t$test"
  settle "$t"
done
if [ -f "$2$parked" ]; then chmod "$mode" "$2$parked" || exit 1; fi
rm -f "$2$previous"
""",
    timeout=file_scripts.TIMEOUT,
    name="park",
)
"""`park ID TOKEN RUN MODE CONF KEY`: renames configuration and key to NAME.corotui-left-RUN, gives the key the mode
MODE, and disables Pacemaker. A second run changes nothing. TOKEN is that of the node's lock."""

UNPARK = RemoteScript(
    _PREAMBLE
    + service.UNPARK_PACEMAKER
    + """\
for t; do
  if [ -f "$t$parked" ] && [ ! -e "$t" ]; then mv -f "$t$parked" "$t" || exit 1; fi
  settle "$t"
done
if [ -f "$2" ]; then chmod "$mode" "$2" || exit 1; fi
""",
    timeout=file_scripts.TIMEOUT,
    name="unpark",
)
"""`unpark ID TOKEN RUN MODE CONF KEY`: undoes `park`. A file that somebody else has put there meanwhile stays."""


async def park_leaving_nodes(run: RolloutRun) -> NodeResults[str]:
    """Stops, disables and parks corosync on all nodes that leave. Can be repeated.

    A node where that fails has a WorkError: then the other nodes must not be told to go on without it.
    """

    async def park(node: LeavingNode, shell: Shell) -> str:
        await service.change(_daemon(node, ServiceAction.STOP, enable=True, goes_back=True), shell)
        await _move_files(run, PARK, "0000", node, shell)
        return "corosync is stopped and disabled, its files are parked"

    results = await run.run_part_on_nodes(LEAVE, run.plan.members.leaving, park, limit=service.LIMIT)
    if run.plan.members.leaving:
        run.report_step(LEAVE, ProgressState.FAILED if results.failed else ProgressState.DONE)
    return results


async def return_leaving_nodes(run: RolloutRun) -> NodeResults[str]:
    """Puts files and service of the nodes that this run stopped back to what they were."""

    async def unpark(node: LeavingNode, shell: Shell) -> str:
        await _move_files(run, UNPARK, f"{node.key_mode:04o}", node, shell)
        action = ServiceAction.START if node.was_running else ServiceAction.NONE
        return await service.change(_daemon(node, action, enable=node.was_enabled), shell)

    touched = {entry.node for entry in run.journal.entries(run.run_id) if entry.step == LEAVE}
    return await run.run_on_nodes_quietly([node for node in run.plan.members.leaving if node.name in touched], unpark)


async def _move_files(run: RolloutRun, script: RemoteScript, key_mode: str, node: LeavingNode, shell: Shell) -> None:
    arguments = (run.file_id, run.lock.token, run.file_id, key_mode, CONF_PATH, node.key_path)
    file_scripts.expect_done(await script.run(shell, *arguments))


def _daemon(node: LeavingNode, action: ServiceAction, *, enable: bool, goes_back: bool = False) -> NodePlan:
    """Returns what `service.change` needs to know of a leaving node."""
    return NodePlan(
        node.name,
        service_action=action,
        enable=enable,
        goes_back=goes_back,
        service_manager=node.service_manager,
        pacemaker=node.pacemaker,
    )


_FIRST_PAUSE = 0.5  # seconds between the first two queries; the pause doubles with each query
_LONGEST_PAUSE = 2.0


def refuse_stop(plan: Plan, current: Ring, stopping: Sequence[str]) -> RefusedError | None:
    """Returns why these nodes may not be stopped now: the ring would lose quorum, and the operator was not told so.

    A plan that promises to keep quorum also stops no node while the ring has no quorum.
    """
    forecast = forecast_stop(current, stopping)
    is_guarded = plan.guards_quorum and (plan.keeps_quorum or current.quorate)
    if forecast.keeps_quorum or not is_guarded:
        return None
    is_one = len(stopping) == 1
    return RefusedError(
        f"corosync is not stopped there now: {forecast.sentence}",
        node=stopping[0] if is_one else None,
        changed="This node runs as before." if is_one else "They run as before.",
        next_step="`corotui status` shows what the ring lacks.",
    )


def problems_by_node(current: Ring, expected: Sequence[str]) -> dict[str, str]:
    """Returns what each node lacks of a whole ring; nodes that lack nothing are left out."""
    problems = {view.name: find_lack(view, expected) for view in current.nodes if view.name in expected}
    return {name: problem for name, problem in problems.items() if problem}


def find_lacking(before: Ring, current: Ring, restarted: Sequence[str]) -> str:
    """Returns why the ring is not yet what it was before these nodes were stopped, a sentence; "" if it is.

    Every earlier member and every restarted node must see all of these nodes in the same ring. A member that could not
    be asked earlier is not waited for.
    """
    expected = tuple(dict.fromkeys((*before.members, *restarted)))
    views = {view.name: view for view in current.nodes}
    earlier_views = {view.name: view for view in before.nodes}
    for name in sorted(expected, key=lambda name: name not in restarted):  # the restarted nodes first
        earlier = earlier_views.get(name)
        was_silent = earlier is not None and not earlier.answers
        if was_silent and name not in restarted:
            continue
        if problem := find_lack(views.get(name), expected, quorate=before.quorate, before=earlier):
            return f"{name} {problem}"
    # A quorum device votes again some seconds after the node is back.
    counted = _total_votes(before)
    now = _total_votes(current)
    if counted and now and min(now) < max(counted):
        return f"the ring counts {format_count(min(now), 'vote')}, before there were {max(counted)}"
    return ""


def _total_votes(ring: Ring) -> list[int]:
    """Returns the total votes that each member counts, if it reports them."""
    return [view.total_votes for view in ring.nodes if view.name in ring.members and view.total_votes is not None]


async def ask_ring(run: RolloutRun) -> Ring:
    """Returns the ring of a rollout as its nodes see it now."""
    expected = run.plan.expected_ring
    return await ring_query.query_ring(run.shells.for_nodes(expected.nodes), expected, purpose=Purpose.POLL)


async def _ask_until(
    is_over: Callable[[Ring], bool], shells: Shells, expected: ExpectedRing, stop: StopRequest | None = None
) -> Ring:
    """Asks the nodes for the ring again and again until `is_over`, and returns the last answer."""
    shells = shells.for_nodes(expected.nodes)
    stop = stop or StopRequest()
    pause = _FIRST_PAUSE
    while not is_over(current := await ring_query.query_ring(shells, expected, purpose=Purpose.POLL)):
        await stop.wait_for(pause)
        pause = min(2 * pause, _LONGEST_PAUSE)
    return current


async def wait_until_back(run: RolloutRun, before: Ring, nodes: Sequence[str]) -> Ring:
    """Waits until these nodes are back in the ring as it was `before`, by every node's own view. Returns the ring.

    No stop request ends the wait: a node between two states is no safe point. Raises WorkError after the plan's limit.
    """
    limit = run.plan.ring_limit
    deadline = time.monotonic() + limit
    current = await _ask_until(
        lambda now: not find_lacking(before, now, nodes) or time.monotonic() > deadline,
        run.shells,
        run.plan.expected_ring,
    )
    if lacking := find_lacking(before, current, nodes):
        raise WorkError(
            f"the ring is not whole again within {limit:.0f} s: {lacking}",
            node=nodes[0] if len(nodes) == 1 else None,
            changed="",
        )
    return current


async def wait_for_ring(
    expected: ExpectedRing,
    shells: Shells,
    report: EventSink,
    stop: StopRequest,
    limit: float,
    *,
    is_part: bool = False,
) -> Ring:
    """Returns the ring once it is healthy, or as it is after `limit` seconds or a stop request.

    `is_part`: the other nodes of the ring are known to be gone, so it is enough if these nodes see each other with
    quorum.
    """
    deadline = time.monotonic() + limit
    reported: dict[str, str] = {}

    def is_over(current: Ring) -> bool:
        problems = problems_by_node(current, expected.nodes)
        for view in current.nodes:
            problem = problems.get(view.name, "")
            if reported.get(view.name) != problem:
                reported[view.name] = problem
                ring = f"ring {view.ring_id}, " if view.ring_id else ""  # 1.4 without a quorum provider reports none
                state = ProgressState.WAITING if problem else ProgressState.DONE
                detail = problem or f"{ring}{len(view.members)} members"
                report(StepChanged(step=RING, state=state, node=view.name, detail=detail))
        is_whole = current.healthy or (is_part and not problems)
        is_end = is_whole or stop.requested or time.monotonic() >= deadline
        if is_whole:
            state = ProgressState.DONE
        elif is_end:
            state = ProgressState.FAILED
        else:
            state = ProgressState.WAITING
        detail = f"{len(current.members)} of {len(expected.nodes)} members"
        report(StepChanged(step=RING, state=state, detail=detail, limit=None if is_end else limit))
        return is_end

    return await _ask_until(is_over, shells, expected, stop)


def is_whole_elsewhere(current: Ring, expected: Sequence[str]) -> bool:
    """Whether some nodes cannot be asked, and all others see the whole ring, the silent nodes included."""
    problems = [find_lack(view, expected) for view in current.nodes if view.reachable]
    return 0 < len(problems) < len(current.nodes) and not any(problems)


async def confirm_ring(run: RolloutRun, expected: ExpectedRing, *, is_part: bool = False) -> Ring:
    """Waits for the ring as `wait_for_ring` does, and journals the step."""
    limit = run.plan.ring_limit
    run.report_step(RING, ProgressState.RUNNING, limit=limit)
    current = await wait_for_ring(expected, run.shells, run.report, run.stop, limit, is_part=is_part)
    run.journal.add_entries(run.run_id, RING, ProgressState.DONE if current.healthy else ProgressState.FAILED, ("",))
    return current


_PAUSE = 0.5  # seconds between two looks at a daemon's values


async def start_daemons(run: RolloutRun) -> NodeResults[str]:
    """Enables, reloads, restarts and starts corosync as the plan says.

    A reload comes first, so that the ring knows the nodes that start. Nodes that do not run start before a rolling
    restart, which needs their votes. The work ends at the first node that fails or that may not be stopped, or when a
    stop is requested; the remaining nodes run as before.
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
            return results
    finished = await _still_finished(run, others)
    left = [node for node in others if node.name not in finished or node.service_action is ServiceAction.STOP]
    rolling = [node for node in left if node in run.plan.rolling_nodes]
    at_once = [node for node in left if node not in rolling]
    results = await _change_at_once(run, at_once)
    if results.failed or not rolling:
        return results
    if started := [node.name for node in at_once if node.service_action is not ServiceAction.NONE]:
        with suppress(WorkError):  # a node with the new settings may join only after the others have restarted
            await wait_until_back(run, await ask_ring(run), started)
    async for node, before in _in_turn(run, rolling):
        if run.stop.requested:
            break
        if refusal := refuse_stop(run.plan, before, [node.name]):
            # The journal gets no entry for this node: it runs as before, and an undo has nothing to bring back there.
            return NodeResults({node.name: refusal})
        limit = service.LIMIT + run.plan.ring_limit
        results = await run.run_part_on_nodes(START, [node], partial(_restart_and_rejoin, run, before), limit=limit)
        if results.failed:
            break
    return results


async def _change_at_once(run: RolloutRun, nodes: Sequence[NodePlan]) -> NodeResults[str]:
    """Starts, restarts or stops these nodes at once, if what the plan says of quorum still holds.

    The ring forms soonest when all nodes start at once: three practice nodes (3.1.7, token 1 s, two loaded cores, 4 or
    5 starts each) were one quorate ring after 2.8 s in the median and 3.0 s at worst; with a start each 0.25 s it took
    3.2 and 3.3 s, one node first and then the rest 3.3 and 3.6 s, one by one 3.5 and 4.7 s. Larger rings are not
    measured.
    """
    stopping = [node.name for node in nodes if node.was_in_ring and node.service_action in STOPS]
    if stopping and run.plan.guards_quorum and (refusal := refuse_stop(run.plan, await ask_ring(run), stopping)):
        return NodeResults(dict.fromkeys(stopping, refusal))
    return await run.run_part_on_nodes(START, nodes, service.change, limit=service.LIMIT)


async def _in_turn(run: RolloutRun, nodes: Iterable[NodePlan]) -> AsyncIterator[tuple[NodePlan, Ring]]:
    """Yields one node after another, each with the ring as it is then.

    Nodes that are out of the ring come first: until they are back, no other node can leave.
    """
    remaining = list(nodes)
    while remaining:
        current = await ask_ring(run)
        node = min(remaining, key=lambda node: node.name in current.members)
        remaining.remove(node)
        yield node, current


async def _restart_and_rejoin(run: RolloutRun, before: Ring, node: NodePlan, shell: Shell) -> str:
    """Restarts one node of a running ring, and waits until it is back in the ring as it was `before`.

    Raises WorkError if it does not come back. If the node got other packages, it gets its earlier ones again first. It
    does not where the ring needs the node: then the node is back, and another one has fallen out meanwhile.
    """
    try:
        done = await service.change(node, shell)
        await wait_until_back(run, before, [node.name])
    except CorotuiError as error:
        if node.packages is None or node.goes_back:
            raise
        earlier = f"corosync {node.packages.version_before}"
        run.note(f"{error.what}. It gets {earlier} again.", node.name)
        came_of_it = f"it has {earlier} again and is in the ring"
        try:
            await _restore_and_rejoin(run, await ask_ring(run), run.plan.undoing(node), shell, joined=before)
        except CorotuiError as second:
            came_of_it = f"and {earlier} could not be brought back: {second.what}"
        changed = "The nodes behind it were not touched."
        raise WorkError(f"{error.what}; {came_of_it}", node=node.name, changed=changed) from error
    return done


async def _still_finished(run: RolloutRun, nodes: Sequence[NodePlan]) -> frozenset[str]:
    """Returns those of `nodes` that an interrupted attempt finished, and whose corosync runs on the new values now.

    They are not stopped again, since they may have formed a ring.
    """
    finished = run.finished_nodes(START) & {node.name for node in nodes}
    if not finished:
        return finished
    return finished & {view.name for view in (await ask_ring(run)).nodes if _runs_on_new_values(run, view)}


def changing_nodes(run: RolloutRun) -> list[NodePlan]:
    """Returns the nodes whose service changes."""
    return [node for node in run.plan.nodes if node.service_action is not ServiceAction.NONE or node.enable]


def unfinished_nodes(run: RolloutRun) -> list[str]:
    """Returns the nodes whose service still has to change."""
    finished = run.finished_nodes(START)
    return [node.name for node in changing_nodes(run) if node.name not in finished]


def _runs_on_new_values(run: RolloutRun, view: NodeView) -> bool:
    """Whether corosync runs on a node, and with the new file if one is rolled out and its content is known."""
    if not view.running or run.plan.service_change is not None or not run.plan.conf:
        return view.running
    release = run.plan.node(view.name).release or DEFAULT_RELEASE
    return not unapplied_settings(run.plan.conf, view.settings, release)


async def _reload(
    run: RolloutRun, step: str, asked: Sequence[str], nodes: Sequence[NodePlan], confirm: NodeOperation
) -> NodeResults[str]:
    """Reloads the ring by `corosync-cfgtool -R` on one of the nodes `asked`, then has all `nodes` confirm it.

    The command returns 0 even if a daemon ignored a change, so its exit code proves nothing.
    """
    run.report_step(step, ProgressState.RUNNING, [node.name for node in nodes], limit=service.RELOAD_LIMIT)
    if error := await _reload_on_one(run, asked):
        name = error.node or asked[0]
        run.report_step(step, ProgressState.FAILED, [name], error.what)
        return NodeResults({name: error})
    results = await run.run_part_on_nodes(step, nodes, confirm, limit=service.RELOAD_LIMIT)
    if run.has_outdated_pings and not results.failed:
        # If this reload fails, nothing is undone: the daemons hold the new values, and the ring is confirmed next.
        await _reload_on_one(run, asked)
    return results


async def _reload_on_one(run: RolloutRun, names: Sequence[str]) -> CorotuiError | None:
    """Has the first node that can be reached reload the whole ring. Returns None, or why that failed."""
    failure: CorotuiError | None = None
    for name in names:
        try:
            await service.reload(await run.shell(name))
        except NodeUnreachableError as error:
            failure = error
        except CorotuiError as error:
            return error
        else:
            return None
    return failure


async def _confirm_reload(run: RolloutRun, node: NodePlan, shell: Shell) -> str:
    await wait_until_applied(run, node, shell, run.plan.conf)
    await service.set_boot(node, shell)
    return "runs on the new values"


async def wait_until_applied(run: RolloutRun, node: NodePlan, shell: Shell, conf: bytes) -> None:
    """Waits until the daemon of a node holds the values of `conf`.

    Raises WorkError with the settings that it has not taken over, or with its reason for refusing the file.
    """
    async for _ in attempts(service.RELOAD_LIMIT, _PAUSE):
        report = await ring_query.fetch_map(shell)
        if reason := report.cmap.get("config.reload_error_message"):
            raise WorkError(f"corosync refuses its new configuration ({reason})", node=node.name, changed="")
        settings = unapplied_settings(conf, report.cmap, node.release or DEFAULT_RELEASE)
        if not report.cmap and "cmap" in report.sections:
            settings = ("the new file",)  # a daemon that does not say what it holds has shown nothing
        if not settings:
            run.has_outdated_pings |= has_outdated_pings(report.cmap)
            return
    raise WorkError(
        f"corosync has not taken over {', '.join(settings[:5])} by the reload",
        node=node.name,
        changed="",
        next_step="Restart corosync there.",
    )


async def restore_daemons(run: RolloutRun, without: Collection[str]) -> NodeResults[str]:
    """Brings the daemons back after the earlier files were put back, and returns what came of each.

    This is `start_daemons` backwards. Daemons that joined are stopped first, so that they leave the ring before it
    forgets them. Daemons that were reloaded are reloaded again, and the nodes of a rolling restart restart in turn.
    Some daemons are left alone: those that this run did not touch, those that an earlier attempt brought back, and
    those on the nodes `without`, whose files are not back.
    """
    plan = run.plan
    touched = nodes_to_restore(run.journal.entries(run.run_id)) - frozenset(without)
    nodes = [node for node in plan.nodes if node.name in touched]
    if plan.service_change is not None:
        return await _restore_in_turn(run, nodes[::-1])
    in_ring = [node for node in nodes if node.service_action is ServiceAction.RELOAD or node in plan.rolling_nodes]
    results = dict((await _restore_at_once(run, [node for node in nodes if node not in in_ring])).by_node)
    if in_ring:
        current = await ask_ring(run)
        asked = [view.name for view in current.nodes if view.answers and view.name in current.members]
        if not plan.rolling_nodes:
            back = await _reload_earlier(run, in_ring, asked)
        elif await _keeps_later_version(run, asked):
            back = await _restore_at_once(run, in_ring)
        else:
            back = await _restore_in_turn(run, in_ring)
        results |= back.by_node
    return NodeResults(results)


def nodes_to_restore(entries: Iterable[JournalEntry]) -> frozenset[str]:
    """Returns the nodes whose daemon was touched after it was last brought back, by the entries of a run. Pure."""
    names: set[str] = set()
    for entry in entries:
        if entry.step == START and entry.node and entry.state is not ProgressState.SKIPPED:
            names.add(entry.node)
        elif entry.step == UNDO and entry.state is ProgressState.DONE:
            names.discard(entry.node)
    return frozenset(names)


async def _restore_at_once(run: RolloutRun, nodes: Sequence[NodePlan]) -> NodeResults[str]:
    return await run.run_part_on_nodes(UNDO, list(map(run.plan.undoing, nodes)), service.change, limit=service.LIMIT)


async def _restore_in_turn(run: RolloutRun, nodes: Sequence[NodePlan]) -> NodeResults[str]:
    """Restores one node after another. If one fails, the others are still restored."""
    results: dict[str, str | CorotuiError] = {}
    async for node, before in _in_turn(run, map(run.plan.undoing, nodes)):
        results |= (await run.run_part_on_nodes(UNDO, [node], partial(_restore_and_rejoin, run, before))).by_node
    return NodeResults(results)


async def _restore_and_rejoin(
    run: RolloutRun, current: Ring, node: NodePlan, shell: Shell, *, joined: Ring | None = None
) -> str:
    """Restores a node of a running ring, and waits until it is back as it was in `joined`, by default `current`.

    Raises an error if the node would have to be stopped and the ring needs it, or if it does not come back.
    """
    if node.service_action is not ServiceAction.RESTART:
        return await service.change(node, shell)
    if current.quorate and run.plan.keeps_quorum and (refusal := refuse_stop(run.plan, current, [node.name])):
        raise WorkError(refusal.what, node=node.name, changed="")
    return await _restart_and_rejoin(run, joined or current, node, shell)


async def _reload_earlier(run: RolloutRun, nodes: Sequence[NodePlan], asked: Sequence[str]) -> NodeResults[str]:
    """Reloads the earlier files by one of the nodes `asked`, and waits until each daemon holds their values.

    A daemon that has ended or is out of the ring restarts: it does not hear of the reload. That happens after a change
    of the encryption that not all nodes took over.
    """

    async def confirm(node: NodePlan, shell: Shell) -> str:
        state = await snapshot.take_snapshot(shell, key_path=run.plan.key_path)
        if not state.running or node.name not in asked:
            return await service.change(node, shell)
        await wait_until_applied(run, node, shell, state.conf or b"")
        await service.set_boot(node, shell)
        return "runs as before"

    return await _reload(run, UNDO, asked, list(map(run.plan.undoing, nodes)), confirm)


async def _keeps_later_version(run: RolloutRun, asked: Sequence[str]) -> bool:
    """Whether a daemon still holds a higher config_version than its file has, even after a reload.

    Then a node that starts with the earlier file ends at once, with "Received config version (2) is different than my
    config version (1)! Exiting" (exec/cmap.c, cmap_sync_activate, 3.1.7).
    """
    await _reload_on_one(run, asked)

    async def keeps(name: str) -> bool:
        state = await snapshot.take_snapshot(await run.shell(name), key_path=run.plan.key_path)
        held = state.cmap.get("totem.config_version", "") if state.running else ""
        return held.isdecimal() and int(held) > (config_version(parse(state.conf or b"")) or 0)

    return any((await on_each(run.plan.names, keeps)).ok.values())


async def prepare_packages(run: RolloutRun) -> NodeResults[str]:
    """Keeps the present packages, fetches the new ones and rehearses both ways on all nodes; nothing is installed.

    Raises nothing: a node where that fails has a WorkError.
    """
    nodes = [node for node in run.plan.nodes if node.packages is not None]

    async def prepare(node: NodePlan, shell: Shell) -> str:
        assert node.packages is not None
        await node.packages.prepare(shell)
        return f"corosync {node.packages.after} can be installed, and taken back"

    return await run.run_on_nodes(TEST, nodes, prepare, limit=300.0) if nodes else NodeResults[str]()


async def forget_packages(run: RolloutRun, names: Collection[str]) -> None:
    """Removes the packages that were kept for an undo, on the named nodes that answer."""
    swaps = {node.name: node.packages for node in run.plan.nodes if node.packages is not None and node.name in names}

    async def forget(name: str) -> None:
        await swaps[name].forget_kept(await run.shell(name))

    await on_each(swaps, forget)
