"""Reacts to a deviation: brings back the nodes that the change has taken down, and waits for Pacemaker's recovery."""

import asyncio
import time
from contextlib import suppress
from dataclasses import replace

from corotui.changes.config.execute.phases import ask_to_start
from corotui.changes.config.execute.run import RolloutRun
from corotui.changes.config.execute.waiting import observations
from corotui.cluster.events import ProgressState, Purpose
from corotui.cluster.limits import joined
from corotui.engine.nodes import service
from corotui.engine.nodes.node_plan import STOPS, NodePlan, ServiceAction
from corotui.engine.observe import settling
from corotui.engine.observe.deviations import Deviation, DeviationKind
from corotui.engine.observe.waits import HaltedError
from corotui.engine.predict.assumptions import Assumptions
from corotui.engine.record.journal import START, RunState
from corotui.errors import NodeUnreachableError, RefusedError
from corotui.monitor.model import Ring
from corotui.ssh.fanout import NodeResults, attempts, on_each
from corotui.stack.pacemaker.scenario import Scenario

RECONNECT_LIMIT = 60.0
"""How long to try to reach a member on which the change has left Pacemaker stopped, in seconds."""
QUIET_LIMIT = 20.0
"""How long Pacemaker may stay idle while a service is down, in seconds. Agents need time to choose a new primary."""
ABSENCE_LIMIT = 6.0
"""Seconds for which an unreachable node must be out of the membership to count as lost. A restart takes about 3 s."""
_CONNECT_LIMIT = 5.0
_PAUSE = 1.0


async def is_halted(run: RolloutRun, failures: NodeResults[str]) -> bool:
    """True if these steps failed because of a deviation or Ctrl+C, and not because of the change itself.

    Such a change is not rolled back, because that would take further nodes down.
    """
    supervisor = run.supervisor
    if any(isinstance(error, HaltedError) for error in failures.errors.values()):
        return True
    if not any(node.name in supervisor.assumed.members and node.service_action in STOPS for node in run.plan.nodes):
        return False
    await supervisor.check_members()
    failed_nodes = supervisor.nodes_with(DeviationKind.NODE_UNREACHABLE, DeviationKind.FENCING)
    for name, error in failures.errors.items():
        is_consequence = isinstance(error, RefusedError) and bool(supervisor.deviations)
        if name not in failed_nodes and not is_consequence:
            return False
    return True


async def bring_back(run: RolloutRun, *, undoes_stop: bool) -> dict[str, str]:
    """Start the daemons that the change has stopped. Return the problem of each node that stays down.

    With `undoes_stop`, this includes the nodes that the plan leaves stopped. `recover` then stops them again.
    """
    supervisor = run.supervisor
    blocked = supervisor.nodes_with(DeviationKind.SHUTDOWN_BLOCKED)
    nodes = {}
    for node in run.plan.nodes:
        is_wanted = node.service_action is not ServiceAction.STOP or undoes_stop
        if node.name in supervisor.away and node.was_in_ring and is_wanted and node.name not in blocked:
            nodes[node.name] = node
    if not nodes or supervisor.waits.abandoned:
        return {}
    work = on_each(nodes, lambda name: _bring_back_node(run, nodes[name]))
    try:
        results = await supervisor.waits.wait(f"{joined(list(nodes))} to come back", service.START_LIMIT, work)
    except HaltedError:
        return {}
    lost = supervisor.nodes_with(DeviationKind.NODE_LOST)
    return {
        name: f"could not be brought back ({error.what})" for name, error in results.errors.items() if name not in lost
    }


async def _bring_back_node(run: RolloutRun, node: NodePlan) -> None:
    """The node's lock may have been lost with its connection. The locks of the other nodes keep other operators out."""
    await _reconnect(run, node)
    shell = run.shells.shell(node.name)
    ring = await run.supervisor.query_ring()
    is_running = any(view.name == node.name and view.running for view in ring.nodes)
    if node.service_action is ServiceAction.STOP:
        run.journal.add_entries(run.run_id, START, ProgressState.TODO, (node.name,))
        run.end(RunState.OPEN)
        node = replace(node, service_action=ServiceAction.START, enable=False)
    elif run.is_rolling_back:
        node = run.plan.rollback_plan(node)
    if not is_running or (_has_missed_restart(run, ring, node) and not await service.runs_pacemaker(node, shell)):
        await service.change_corosync(node, shell)
    try:
        await _require_membership(run, node.name)
    except RefusedError:
        await _record_if_booted(run, node)
        raise
    if node.pacemaker:
        await ask_to_start(run, [node])
        await service.start_pacemaker(node, shell)
    run.supervisor.expect_back([node.name])
    run.note("The node is back in the cluster.", node.name)


async def _record_if_booted(run: RolloutRun, node: NodePlan) -> None:
    """Record a node as lost if it has crashed, and has booted with new files that cut it off from the members."""
    supervisor = run.supervisor
    if node.name not in supervisor.nodes_with(DeviationKind.NODE_UNREACHABLE):
        return
    ring = await supervisor.query_ring()
    if not ring.quorate or ring.may_be_member(node.name):
        return
    # The change has stopped Pacemaker on the node, and has not started it.
    if await service.runs_pacemaker(node, run.shells.shell(node.name)):
        supervisor.record([Deviation(DeviationKind.NODE_LOST, nodes=(node.name,))])


def _has_missed_restart(run: RolloutRun, ring: Ring, node: NodePlan) -> bool:
    """True if the others have restarted together without the node, and it cannot reach them with its old settings."""
    restarted = run.finished_nodes(START)
    if run.plan.rolling_nodes or run.is_rolling_back or not node.rejoins or node.name in restarted:
        return False
    others = [view for view in ring.nodes if view.name in restarted and view.is_responding]
    return any(node.name not in view.members for view in others)


async def _require_membership(run: RolloutRun, name: str) -> None:
    """Raise RefusedError unless the node joins the quorate partition, and Pacemaker may be started there."""
    supervisor = run.supervisor
    async for _ in attempts(run.plan.ring_limit, _PAUSE):
        members = (await supervisor.query_ring()).members
        if name in members:
            break
    else:
        raise RefusedError("corosync is running, but has not joined a quorate cluster", node=name)
    # A Pacemaker that starts alone fences the nodes that it has not seen.
    is_first = supervisor.away.issuperset(supervisor.assumed.pacemaker_names)
    absent = [other for other in _protected_nodes(supervisor.assumed) if other not in members]
    if is_first and not run.is_detached and absent:
        async for _ in attempts(QUIET_LIMIT, _PAUSE):
            members = (await supervisor.query_ring()).members
            absent = [other for other in absent if other not in members]
            if not absent:
                return
        raise RefusedError(
            f"Pacemaker was not started, because it would fence {joined(absent)}. To start it anyway, run "
            "`systemctl start pacemaker`",
            node=name,
        )


def _protected_nodes(assumed: Assumptions) -> list[str]:
    """Return the nodes that a starting Pacemaker must not fence. That includes those that were already stopped."""
    names = list(assumed.pacemaker_names)
    if assumed.pacemaker is not None and assumed.pacemaker.fences:
        for node in assumed.pacemaker.members:
            if node.online or node.name in assumed.resets:
                continue
            names.append(node.name)
    return names


async def _reconnect(run: RolloutRun, node: NodePlan) -> None:
    """Make sure that the node responds. Raises the connection's error if it does not, and records a lost node."""
    supervisor = run.supervisor
    deadline = time.monotonic() + RECONNECT_LIMIT
    member_at = time.monotonic()
    while True:
        try:
            await run.shells.shell(node.name).run("true", purpose=Purpose.POLL)
        except NodeUnreachableError:
            ring = await supervisor.query_ring()
            if node.name in ring.members or not ring.quorate:
                member_at = time.monotonic()
            if time.monotonic() - member_at >= ABSENCE_LIMIT + node.start_delay:
                if _restarts_by_itself(node):
                    supervisor.record([Deviation(DeviationKind.NODE_LOST, nodes=(node.name,))])
                    raise
                if node.service_action is ServiceAction.STOP:
                    raise
            if run.callbacks.reconnect is None or time.monotonic() >= deadline:
                raise
            # Without any other node, the membership cannot show that this node is lost.
            for name in [node.name] if ring.any_reachable else run.plan.names:
                with suppress(TimeoutError):
                    async with asyncio.timeout(_CONNECT_LIMIT):
                        supervisor.resume(await run.callbacks.reconnect([name]))
            await asyncio.sleep(_PAUSE)
        else:
            return


def _restarts_by_itself(node: NodePlan) -> bool:
    """True if corosync restarts in one command, which completes even if the connection is lost.

    Otherwise the change may have left corosync stopped on a healthy node, which must not be fenced for that.
    """
    return node.service_action is ServiceAction.RESTART and not node.stops_separately


async def wait_for_recovery(run: RolloutRun) -> None:
    """Wait until Pacemaker has recovered the services or has stopped trying."""
    supervisor = run.supervisor
    if supervisor.assumed.pacemaker is None or run.is_detached or supervisor.shutdown_blocked.is_set():
        return
    with suppress(HaltedError):
        await supervisor.waits.wait("Pacemaker to finish its actions", settling.IDLE_LIMIT, _poll_recovery(run))


async def _poll_recovery(run: RolloutRun) -> None:
    supervisor = run.supervisor
    active_at = time.monotonic()
    async for now in observations(run, Scenario()):
        if now is not None and (now.is_busy or now.simulation.actions):
            active_at = time.monotonic()
            continue
        sample = await supervisor.check_services()
        is_settled = now is not None and sample is not None and not sample.state.in_transition
        if (is_settled and not supervisor.downtime.unplanned) or time.monotonic() >= active_at + QUIET_LIMIT:
            return
