"""Pacemaker's maintenance mode around restarts of corosync: resources run on, and nobody watches them meanwhile.

Measured on three nodes (Pacemaker 2.1.5): without the mode a restart costs a resource 2.3 s and a move, 33 s where all
nodes restart together; with the mode nothing, either way. The mode must not end while a node is missing: the node would
be fenced. So the journal records that a rollout set the mode, and the mode ends only when every node is back.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import replace

from corotui.cluster.events import ProgressState
from corotui.cluster.limits import joined
from corotui.errors import CorotuiError, WorkError
from corotui.ring.pacemaker import MAINTENANCE_OFF, MAINTENANCE_ON, Pacemaker, Standing, ask_pacemaker
from corotui.rollout.execute.run import RolloutRun
from corotui.rollout.history.journal import RESOURCES
from corotui.rollout.model import Outcome, RolloutStatus
from corotui.ssh.fanout import NodeResults, attempts, on_each
from corotui.ssh.remote_script import RemoteScript

BACK_LIMIT = 150.0
"""Seconds until all nodes are back in Pacemaker: three that restart together take 34."""
_CALM_LIMIT = 30.0
_PAUSE = 1.0


def _with_pacemaker(run: RolloutRun) -> list[str]:
    return [node.name for node in run.plan.nodes if node.pacemaker]


async def detach_resources(run: RolloutRun) -> NodeResults[str]:
    """Has Pacemaker leave all resources alone, if the plan says so. Returns an error if Pacemaker is busy with them."""
    if not run.plan.kept_resources or run.is_detached:
        return NodeResults()
    state = await _ask_until(run, lambda now: now.can_detach)
    if state is None or not state.can_detach:
        said = "does not answer" if state is None else f"is not calm ({state.summary})"
        what = f"Pacemaker {said}, so that its resources could not run on"
        return NodeResults({run.plan.names[0]: WorkError(what, changed="")})
    shell = run.shells.shell(state.asked)
    run.report_step(RESOURCES, ProgressState.RUNNING, detail="Pacemaker leaves them alone")
    (await shell.run(MAINTENANCE_ON, privileged=True, timeout=60)).expect()
    await _ask_until(run, lambda now: not any(each.managed for each in now.services))
    return NodeResults()


async def forget_nodes(run: RolloutRun) -> None:
    """Takes the nodes that left out of Pacemaker, which would list them as offline for ever.

    A node that is online there must not be forgotten: its Pacemaker could not stop any more. So the script waits until
    the node is offline. A failure is only reported: the ring itself is as it should be.
    """
    names = (*run.plan.members.leaving_names, *run.plan.members.dead)
    staying = [name for name in _with_pacemaker(run) if name in run.shells.ok]
    if not names or not staying:
        return
    result = await _FORGET.run(run.shells.shell(staying[0]), *names)
    if not result.ok:
        run.note(f"Pacemaker still lists {joined(names)}. `corotui status` says how to take them out.", staying[0])


_FORGET = RemoteScript(
    """\
for name; do
  tries=0
  while limit 5 crm_node -p | tr ' ' '\\n' | grep -qxF -- "$name"; do
    [ $tries -lt 20 ] || exit 1
    tries=$((tries + 1))
    sleep 1
  done
  ! limit 10 crm_node -l | cut -d ' ' -f 2 | grep -qxF -- "$name" || limit 30 crm_node -R "$name" --force >&2 || exit 1
done
""",
    timeout=120.0,
)
"""`forget NAME…`: removes nodes from Pacemaker once the ring no longer has them."""


async def with_resources(run: RolloutRun, work: Awaitable[Outcome]) -> Outcome:
    """Does the work, and has Pacemaker watch the resources again afterwards, however it ends.

    Work that raises before its end is recorded stays open for `recover`.
    """
    try:
        with run.journal.left_open_on_error(run.run_id):
            outcome = await work
    except (CorotuiError, ExceptionGroup):
        await _attach(run)
        raise
    problem = await _attach(run)
    if not problem:
        return outcome
    next_step = "`corotui recover` ends maintenance mode once all nodes are back."
    return replace(outcome, status=RolloutStatus.FAILED, what=f"{outcome.what} {problem}", next_step=next_step)


async def _attach(run: RolloutRun) -> str:
    """Ends maintenance mode once every node is back in Pacemaker. Returns why the mode does not end yet, or ""."""
    if not run.is_detached:
        return ""
    async for _ in attempts(BACK_LIMIT, _PAUSE):
        if not (missing := await _missing_nodes(run)):
            break
    else:
        why = f"{joined(missing)} not back"
        run.report_step(RESOURCES, ProgressState.FAILED, detail=why)
        return f"Pacemaker stays in maintenance mode ({why}): resources run on, and nobody watches them."
    (await run.shells.shell(_with_pacemaker(run)[0]).run(MAINTENANCE_OFF, privileged=True, timeout=60)).expect()
    run.report_step(RESOURCES, ProgressState.DONE, detail="watched again")
    if run.ends_as is not None:
        run.end(run.ends_as)
    return ""


async def _missing_nodes(run: RolloutRun) -> list[str]:
    """Names the nodes that are not back, by every node's own word.

    When a node is lost, the others call it online until they have noticed.
    """
    names = _with_pacemaker(run)
    answers = (await on_each(names, lambda name: ask_pacemaker(run.shells.shell(name)))).ok
    known = {name: state for name, state in answers.items() if state and state.quorate}
    offline = [node.name for state in known.values() for node in state.members if not node.online]
    return list(dict.fromkeys([*(name for name in names if name not in known), *offline]))


async def _ask_until(run: RolloutRun, is_over: Callable[[Pacemaker], bool]) -> Pacemaker | None:
    """Asks a node where Pacemaker runs again and again; returns the last answer, None for none."""
    last = None
    async for _ in attempts(_CALM_LIMIT, _PAUSE):
        for name in _with_pacemaker(run):
            with suppress(CorotuiError):
                last = await ask_pacemaker(run.shells.shell(name)) or last
                if last is not None and last.standing is Standing.KNOWN:
                    break
        if last is not None and is_over(last):
            break
    return last
