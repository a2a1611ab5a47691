"""Stops and starts several nodes in phases, as pcs and crmsh do.

Pacemaker stops on all nodes before corosync stops on any. Otherwise the slowest node would lose quorum while it still
runs resources, which gets it reset under SBD and blocks DLM. Pacemaker starts only when the membership is complete,
because it fences the nodes that it has not seen.
"""

from collections.abc import Awaitable, Callable, Collection, Sequence

from corotui.changes.config.execute.fence_standby import joins_in_standby, set_standby
from corotui.changes.config.execute.run import RolloutRun
from corotui.classes import dataclass
from corotui.cluster.commands import command
from corotui.cluster.events import ProgressState
from corotui.cluster.phrasing import FEW_NAMES, format_list
from corotui.engine.guard import Direction, GuardedStep
from corotui.engine.nodes import service
from corotui.engine.nodes.node_plan import STOPS, NodePlan
from corotui.engine.observe.deviations import DeviationKind
from corotui.engine.observe.settling import IDLE_LIMIT, PAUSE
from corotui.engine.observe.waits import HaltedError
from corotui.engine.obstacle import StepObstacle
from corotui.engine.record.journal import UNDO
from corotui.engine.step_effect import LiveCluster, witnesses_of
from corotui.errors import CorotuiError, NodeUnreachableError, RefusedError, WorkError
from corotui.ssh.fanout import NodeResults, attempts
from corotui.ssh.shell import Shell
from corotui.stack.pacemaker.scenario import Scenario

_PAUSE = 0.5


async def change_in_phases(run: RolloutRun, step: str, nodes: Sequence[NodePlan]) -> NodeResults[str]:
    """Stop, start or restart corosync on these nodes simultaneously. `start_pacemakers` must follow."""
    released = await release_corosync(run, step, nodes)
    if released.failed:
        return released
    return await run.run_part_on_nodes(step, nodes, service.change_corosync, limit=service.LIMIT)


async def release_corosync(run: RolloutRun, step: str, nodes: Sequence[NodePlan]) -> NodeResults[str]:
    """Stop Pacemaker on the nodes whose corosync will stop, and then check that they have left all DLM lockspaces.

    Every node that a change takes down passes through here, so this returns a HaltedError after a deviation. If
    anything fails on any node, Pacemaker is started again. The journal gets no entries for single nodes, because
    corosync is unchanged and a rollback must not restart it.
    """
    supervisor = run.supervisor
    stopping = [node for node in nodes if node.service_action in STOPS]
    guarded = await _working_members(run, step, [node.name for node in stopping])
    # The guard comes after this wait, so that its prediction is not old. A rollback may be what a check needs.
    if step != UNDO and not supervisor.deviations:
        halted = await halt_unless(supervisor.check_clients, guarded)
        if halted.failed:
            return halted
    # Pacemaker cannot move resources while corosync is hung, so stopping it would take half an hour.
    with_pacemaker = [node for node in stopping if node.pacemaker and not node.kills_corosync]
    # A node that an interrupted run took down may be back, and run services again.
    returned = await possibly_running_pacemaker(run, [node for node in with_pacemaker if node.name in supervisor.away])
    asked = [node for node in with_pacemaker if node.name in (*guarded, *returned) or step == UNDO]
    error = await ask_to_stop(run, asked)
    # After a deviation, the change halts below, which is the better explanation.
    is_halting = isinstance(error, RefusedError) and bool(supervisor.deviations)
    if error is not None and not is_halting:
        return NodeResults({node.name: error.for_node(node.name) for node in (asked or stopping)[:1]})
    results = await halt_unless(supervisor.check, guarded)
    if results.failed:
        return results
    supervisor.take_down(node.name for node in stopping)
    results = await _run_phase(run, step, _STOP_PACEMAKER, with_pacemaker)
    if not results.failed:
        announced = {reset.node for reset in run.plan.impact.resets}
        with_dlm = [node for node in stopping if node.uses_dlm and node.name not in announced]
        results = await _run_phase(run, step, _CHECK_DLM, with_dlm)
    if not results.failed and with_pacemaker:
        results = await halt_unless(supervisor.check_members, guarded)
    if results.failed and not supervisor.shutdown_blocked.is_set() and not supervisor.waits.abandoned:
        await start_pacemakers(run, step, [node for node in with_pacemaker if node.was_running])
        supervisor.expect_back(node.name for node in stopping if not node.pacemaker)
    return results


async def ask_to_stop(run: RolloutRun, nodes: Sequence[NodePlan]) -> CorotuiError | None:
    """Return an error unless the guard lets Pacemaker stop on these members."""
    scenario = Scenario(stopping=_pacemaker_names(run, nodes))
    try:
        obstacle = await _ask_guard(run, scenario, Direction.FORWARD, witnesses_of(run.supervisor))
    except HaltedError as error:
        return error
    if obstacle is None:
        return None
    what = f"Refused to stop Pacemaker, because {obstacle.reason}"
    return RefusedError(what, changed="The node is still running.", next_step="Run `corotui doctor`.")


async def ask_to_start(run: RolloutRun, nodes: Sequence[NodePlan]) -> None:
    """Raise RefusedError unless the guard lets Pacemaker start on these nodes, and HaltedError after Ctrl+C."""
    down = run.supervisor.away.union(node.name for node in nodes)
    others = [name for name in witnesses_of(run.supervisor) if name not in down]
    unfenced = [node for node in nodes if joins_in_standby(run, node)]
    scenario = Scenario(starting=_pacemaker_names(run, nodes), sets_standby=_pacemaker_names(run, unfenced))
    if obstacle := await _ask_guard(run, scenario, Direction.RETURN, others):
        line = command("corotui", "start", *(node.name for node in nodes))
        what = f"Pacemaker was not started, because {obstacle.reason}. Fix that, and run `{line}`"
        raise RefusedError(what, changed="corosync is running on the node.")


def _pacemaker_names(run: RolloutRun, nodes: Sequence[NodePlan]) -> tuple[str, ...]:
    names = run.supervisor.assumed.all_names
    return tuple(names.get(node.name, node.name) for node in nodes)


async def _ask_guard(
    run: RolloutRun, scenario: Scenario, direction: Direction, nodes: Sequence[str]
) -> StepObstacle | None:
    """Return the guard's obstacle. After an earlier stop, agents and standbys get some time to catch up."""
    supervisor = run.supervisor
    if run.is_rolling_back:
        direction = Direction.ROLLBACK
    step = GuardedStep(scenario, direction, is_unmanaged=run.is_detached)
    cluster = LiveCluster(supervisor.shells, supervisor.assumed, nodes)
    limit = IDLE_LIMIT if supervisor.away or len(run.plan.impact.restarted) > 1 else 0.0

    async def wait() -> StepObstacle | None:
        async for _ in attempts(limit, PAUSE):
            obstacle = await run.guard.ask(step, cluster)
            if obstacle is None or (scenario.stopping and supervisor.deviations):
                break
        return obstacle

    return await supervisor.waits.wait("the nodes that will take over", IDLE_LIMIT, wait())


async def _working_members(run: RolloutRun, step: str, names: Sequence[str]) -> list[str]:
    """Return those of these nodes that must not be taken down after a deviation."""
    working = [name for name in names if name in run.supervisor.assumed.members and name not in run.supervisor.away]
    if step != UNDO or not working:
        return working
    # The change itself may have split the cluster, and only a restart brings such nodes back.
    ring = await run.supervisor.query_ring()
    return [name for name in working if ring.may_be_member(name)]


async def halt_unless(check: Callable[[], Awaitable[bool]], names: Sequence[str]) -> NodeResults[str]:
    """Run one of the supervisor's checks before these nodes are changed. Return a HaltedError if it fails."""
    try:
        if not names or await check():
            return NodeResults()
    except HaltedError as error:
        return NodeResults({names[0]: error.for_node(names[0])})
    what = "corotui did not change the node, because the cluster has deviated from the plan"
    return NodeResults({names[0]: HaltedError(what, node=names[0], changed="")})


@dataclass(frozen=True, slots=True)
class _Phase:
    activity: str
    awaited: str
    """The words that follow "waiting for"."""
    limit: float
    operation: Callable[[NodePlan, Shell], Awaitable[None]]


_STOP_PACEMAKER = _Phase(
    "stopping Pacemaker", "Pacemaker to stop", service.STOP_LIMIT, lambda _, shell: service.stop_pacemaker(shell)
)
_CHECK_DLM = _Phase(
    "checking DLM", "DLM to release its lockspaces", service.LOCKSPACE_LIMIT, service.require_no_lockspaces
)
_START_PACEMAKER = _Phase("starting Pacemaker", "Pacemaker to start", service.START_LIMIT, service.start_pacemaker)


async def _run_phase(run: RolloutRun, step: str, phase: _Phase, nodes: Sequence[NodePlan]) -> NodeResults[str]:
    if not nodes:
        return NodeResults()
    names = format_list([node.name for node in nodes], most=FEW_NAMES)
    run.report_step(step, ProgressState.RUNNING, detail=f"{phase.activity} on {names}")
    work = run.run_on_nodes_quietly(nodes, phase.operation)
    blocked = run.supervisor.shutdown_blocked if phase is _STOP_PACEMAKER else None
    try:
        results = await run.supervisor.waits.wait(f"{phase.awaited} on {names}", phase.limit, work, unless=blocked)
    except HaltedError as error:
        return NodeResults({nodes[0].name: error.for_node(nodes[0].name)})
    return NodeResults[str](results.errors)


async def finish_start(
    run: RolloutRun, step: str, nodes: Sequence[NodePlan], results: NodeResults[str]
) -> NodeResults[str]:
    """Start Pacemaker after `change_in_phases`, unless a rollback follows. Return `results` with any new errors."""
    # After a lost connection, only the membership shows whether corosync has started.
    failed = [name for name, error in results.errors.items() if not isinstance(error, NodeUnreachableError)]
    if failed and step != UNDO and run.plan.service_change is None and not run.keep_failed:
        return results
    started = await start_pacemakers(run, step, [node for node in nodes if node.starts_daemons], failed)
    return NodeResults({**results.by_node, **started.errors, **results.errors})


async def start_pacemakers(
    run: RolloutRun, step: str, nodes: Sequence[NodePlan], failed: Collection[str] = ()
) -> NodeResults[str]:
    """Start Pacemaker on those of these nodes that need it, once all of them have joined one membership. Idempotent.

    `failed` are the nodes on which corosync did not start. Pacemaker is not started if it would fence a missing node.
    """
    running = await running_pacemaker(run, nodes)
    wanted = [node for node in nodes if node.pacemaker and node.name not in (*running, *failed)]
    if not wanted:
        return NodeResults()
    limit = run.plan.ring_limit
    joining = [node.name for node in nodes if node.name not in failed]
    awaited = f"{format_list(joining, most=FEW_NAMES)} to join the cluster"
    try:
        late = await run.supervisor.waits.wait(awaited, limit, _wait_for_membership(run, step, joining))
    except HaltedError as error:
        return NodeResults({joining[0]: error.for_node(joining[0])})
    unreachable = run.supervisor.nodes_with(DeviationKind.NODE_UNREACHABLE)
    errors: dict[str, CorotuiError] = {}
    for name in late:
        when = "before the SSH connection was lost" if name in unreachable else f"within {limit:.0f} s"
        what = f"corosync was not seen to join the other nodes {when}"
        if any(node.name == name for node in wanted):
            what += ", so Pacemaker is still stopped"
        errors[name] = WorkError(what, node=name, changed="")
    wanted = [node for node in wanted if node.name not in late]
    # Maintenance mode prevents fencing, and a running Pacemaker remembers which nodes were stopped cleanly.
    if (late or failed) and not run.is_detached and not await running_pacemaker(run, run.plan.nodes):
        what = (
            f"Pacemaker was not started, because it would fence {format_list([*failed, *late])}. To start it anyway, "
            "run `systemctl start pacemaker`"
        )
        errors |= {node.name: WorkError(what, node=node.name, changed="") for node in wanted}
    else:
        errors |= (await _start_if_allowed(run, step, wanted)).errors
        if not run.supervisor.waits.abandoned:
            run.supervisor.expect_back(node.name for node in wanted if node.name not in errors)
    return NodeResults[str](errors)


async def _start_if_allowed(run: RolloutRun, step: str, nodes: Sequence[NodePlan]) -> NodeResults[str]:
    unfenced = [node for node in nodes if joins_in_standby(run, node)]
    if unfenced and len(unfenced) < len(nodes):  # only a running Pacemaker can take their standby
        others = await _start_if_allowed(run, step, [node for node in nodes if node not in unfenced])
        return NodeResults({**others.by_node, **(await _start_if_allowed(run, step, unfenced)).by_node})
    try:
        await ask_to_start(run, nodes)
        for node in unfenced:
            await set_standby(run, node)
    except (RefusedError, WorkError) as error:
        return NodeResults({node.name: error.for_node(node.name) for node in nodes})
    return await _run_phase(run, step, _START_PACEMAKER, nodes)


async def running_pacemaker(run: RolloutRun, nodes: Sequence[NodePlan]) -> list[str]:
    """Return those of these nodes on which Pacemaker is known to be running."""
    answers = await _query_pacemakers(run, nodes)
    return [name for name, is_running in answers.ok.items() if is_running]


async def possibly_running_pacemaker(run: RolloutRun, nodes: Sequence[NodePlan]) -> list[str]:
    """Return those of these nodes on which Pacemaker is not known to be stopped. Their stop needs the guard."""
    answers = await _query_pacemakers(run, nodes)
    return [name for name in answers.by_node if answers.ok.get(name, True)]


async def _query_pacemakers(run: RolloutRun, nodes: Sequence[NodePlan]) -> NodeResults[bool]:
    return await run.run_on_nodes_quietly([node for node in nodes if node.pacemaker], service.runs_pacemaker)


async def _wait_for_membership(run: RolloutRun, step: str, names: Sequence[str]) -> list[str]:
    """Wait until these nodes are in the quorate or the largest partition. Return the nodes that are still missing."""
    limit = run.plan.ring_limit
    run.report_step(step, ProgressState.RUNNING, detail="waiting for all nodes to join", limit=limit)
    missing = list(names)
    async for _ in attempts(limit, _PAUSE):
        ring = await run.supervisor.query_ring(run.plan.expected_ring)
        members = ring.members or max((view.members for view in ring.nodes), key=len, default=())
        missing = [name for name in names if name not in members]
        # Pacemaker cannot be started on an unreachable node. `halting.py` reconnects to it later.
        if run.supervisor.nodes_with(DeviationKind.NODE_UNREACHABLE).issuperset(missing):
            break
    return missing
