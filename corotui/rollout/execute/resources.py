"""Sets Pacemaker's maintenance mode during corosync restarts, so that resources keep running unmanaged.

Without maintenance mode, a restart moves each resource and interrupts it for about 2.3 s, or 33 s if all nodes restart
together (three nodes, Pacemaker 2.1.5). Maintenance mode must not end while a node is missing, because that node would
be fenced. The journal therefore records that a rollout set the mode, and the mode ends only after every node has
rejoined.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import replace

from corotui.cluster.events import ProgressState
from corotui.cluster.limits import joined
from corotui.errors import CorotuiError, WorkError
from corotui.ring.pacemaker import MAINTENANCE_OFF, MAINTENANCE_ON, Pacemaker, PacemakerStatus
from corotui.ring.pacemaker_query import fetch_pacemaker
from corotui.rollout.execute.run import RolloutRun
from corotui.rollout.history.journal import RESOURCES
from corotui.rollout.model import Outcome, RolloutStatus
from corotui.ssh.fanout import NodeResults, attempts, on_each
from corotui.ssh.remote_script import RemoteScript

BACK_LIMIT = 150.0
"""The timeout for all nodes to rejoin Pacemaker, in seconds. Three nodes that restart together need 34 s."""
_SETTLE_LIMIT = 30.0
_PAUSE = 1.0


def _with_pacemaker(run: RolloutRun) -> list[str]:
    return [node.name for node in run.plan.nodes if node.pacemaker]


async def start_maintenance(run: RolloutRun) -> NodeResults[str]:
    """Set maintenance mode if the plan requires it. Return an error if Pacemaker is busy or does not respond."""
    if not run.plan.kept_resources or run.is_detached:
        return NodeResults()
    state = await _poll_until(run, lambda now: now.can_detach)
    if state is None or not state.can_detach:
        problem = "is not responding" if state is None else f"is not in a stable state ({state.summary})"
        what = f"Cannot set maintenance mode, because Pacemaker {problem}"
        return NodeResults({run.plan.names[0]: WorkError(what, changed="")})
    shell = run.shells.shell(state.asked)
    run.report_step(RESOURCES, ProgressState.RUNNING, detail="unmanaged (maintenance mode)")
    (await shell.run(MAINTENANCE_ON, privileged=True, timeout=60)).expect()
    await _poll_until(run, lambda now: not any(resource.managed for resource in now.services))
    return NodeResults()


async def remove_from_pacemaker(run: RolloutRun) -> None:
    """Delete removed nodes from Pacemaker, which would otherwise list them as offline permanently.

    Deleting a node that is still online would prevent its Pacemaker from stopping, so the script waits until the node
    is offline. A failure is only reported, because the cluster itself is healthy.
    """
    names = (*run.plan.members.leaving_names, *run.plan.members.dead)
    staying = [name for name in _with_pacemaker(run) if name in run.shells.ok]
    if not names or not staying:
        return
    result = await _REMOVE_NODES.run(run.shells.shell(staying[0]), *names)
    if not result.ok:
        run.note(f"Pacemaker still lists {joined(names)}. Run `corotui status` for removal instructions.", staying[0])


_REMOVE_NODES = RemoteScript(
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
"""Script that deletes the nodes named in its arguments from Pacemaker, once each has left the membership."""


async def with_resources(run: RolloutRun, work: Awaitable[Outcome]) -> Outcome:
    """Await `work`, then end Pacemaker's maintenance mode, whether or not `work` succeeded.

    If `work` raises an error before the end of the run is recorded, the run stays unfinished for `recover`.
    """
    try:
        with run.journal.left_open_on_error(run.run_id):
            outcome = await work
    except (CorotuiError, ExceptionGroup):
        await _end_maintenance(run)
        raise
    problem = await _end_maintenance(run)
    if not problem:
        return outcome
    next_step = "Run `corotui recover` to end maintenance mode after all nodes have rejoined."
    return replace(outcome, status=RolloutStatus.FAILED, what=f"{outcome.what} {problem}", next_step=next_step)


async def _end_maintenance(run: RolloutRun) -> str:
    """End maintenance mode once all nodes have rejoined Pacemaker. Return "" on success, otherwise the reason."""
    if not run.is_detached:
        return ""
    async for _ in attempts(BACK_LIMIT, _PAUSE):
        if not (missing := await _missing_nodes(run)):
            break
    else:
        why = f"{joined(missing)} did not rejoin"
        run.report_step(RESOURCES, ProgressState.FAILED, detail=why)
        return f"Pacemaker is still in maintenance mode, because {why}. Resources keep running but are unmanaged."
    (await run.shells.shell(_with_pacemaker(run)[0]).run(MAINTENANCE_OFF, privileged=True, timeout=60)).expect()
    run.report_step(RESOURCES, ProgressState.DONE, detail="managed again")
    if run.ends_as is not None:
        run.end(run.ends_as)
    return ""


async def _missing_nodes(run: RolloutRun) -> list[str]:
    """Return the nodes that have not rejoined Pacemaker.

    Every node is queried, because the others report a lost node as online until they detect the failure.
    """
    names = _with_pacemaker(run)
    answers = (await on_each(names, lambda name: fetch_pacemaker(run.shells.shell(name)))).ok
    known = {name: state for name, state in answers.items() if state and state.quorate}
    offline = [node.name for state in known.values() for node in state.members if not node.online]
    return list(dict.fromkeys([*(name for name in names if name not in known), *offline]))


async def _poll_until(run: RolloutRun, is_done: Callable[[Pacemaker], bool]) -> Pacemaker | None:
    """Poll Pacemaker until `is_done` or a timeout. Return the last state, or None if no node responded."""
    last = None
    async for _ in attempts(_SETTLE_LIMIT, _PAUSE):
        for name in _with_pacemaker(run):
            with suppress(CorotuiError):
                last = await fetch_pacemaker(run.shells.shell(name)) or last
                if last is not None and last.standing is PacemakerStatus.KNOWN:
                    break
        if last is not None and is_done(last):
            break
    return last
