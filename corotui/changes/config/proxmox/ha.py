"""Pauses Proxmox VE HA before a change that would otherwise reset nodes, and resumes it afterwards.

`ha-manager crm-command` only queues a request. The HA manager handles it in its next round, and each node reacts in the
round after that, so the result is read from the status files.
"""

from collections.abc import Callable, Sequence

from corotui.changes.config.execute.run import RolloutRun
from corotui.changes.config.proxmox.steps import HaPause, PauseMethod
from corotui.cluster.events import ProgressState
from corotui.cluster.phrasing import format_list
from corotui.engine.record.journal import HA
from corotui.errors import CorotuiError, WorkError
from corotui.resets.proxmox import ArmState, ProxmoxHa, fetch_proxmox
from corotui.ssh.fanout import NodeResults, StopRequest, attempts, on_each

LIMITS = {PauseMethod.DISARM: 120.0, PauseMethod.MAINTENANCE: 900.0}
"""The timeout for the watchdogs to be released, in seconds. Maintenance mode has to migrate guests first."""
RESUME_LIMIT = 60.0
_PAUSE = 1.0
_SEE_STATUS = "Run `ha-manager status` on a node for details."


def planned_pause(run: RolloutRun) -> HaPause | None:
    """Return the pause of HA that the run's plan begins or ends, or None."""
    return run.plan.proxmox.ha_pause if run.plan.proxmox else None


async def pause_ha(run: RolloutRun) -> NodeResults[str]:
    """Pause HA if the plan requires it, and wait until the watchdogs are released. A stop request ends the wait."""
    pause = planned_pause(run)
    if pause is None or not pause.begins:
        return NodeResults()
    members = _members(run)
    is_disarm = pause.method is PauseMethod.DISARM
    limit = LIMITS[pause.method]

    def is_released(ha: ProxmoxHa) -> bool:
        is_paused = ha.arm_state is ArmState.DISARMED if is_disarm else ha.is_in_maintenance
        return is_paused and not ha.is_armed

    run.report_step(HA, ProgressState.RUNNING, detail="waiting for the watchdogs to be released", limit=limit)
    await run.recorder.save()
    try:
        await _request(run, members[0], pause.pause_commands)
        if armed := await _wait_for(run, pause.nodes or members, is_released, limit, run.stop):
            what = f"Proxmox HA did not release the watchdog of {format_list(armed)} within {limit:.0f} s"
            raise WorkError(what, next_step=_SEE_STATUS)
    except CorotuiError as error:
        run.report_step(HA, ProgressState.FAILED, detail=error.what)
        return NodeResults() if run.stop.requested else NodeResults({members[0]: error})
    detail = "disarmed HA" if is_disarm else f"put {format_list(pause.nodes)} in maintenance mode"
    run.report_step(HA, ProgressState.DONE, detail=detail)
    return NodeResults()


async def resume_ha(run: RolloutRun, pause: HaPause, members: Sequence[str]) -> None:
    """End the pause through one of the quorate `members`, and wait until HA confirms it. Raises WorkError."""
    is_disarm = pause.method is PauseMethod.DISARM

    def has_resumed(ha: ProxmoxHa) -> bool:
        return ha.arm_state is ArmState.ARMED if is_disarm else not ha.is_in_maintenance

    run.report_step(HA, ProgressState.RUNNING, detail="resuming HA", limit=RESUME_LIMIT)
    try:
        await _request(run, members[0], pause.resume_commands)
        if await _wait_for(run, pause.nodes or members[:1], has_resumed, RESUME_LIMIT, StopRequest()):
            raise WorkError(f"Proxmox HA did not confirm the request within {RESUME_LIMIT:.0f} s", changed="")
    except CorotuiError as error:
        run.report_step(HA, ProgressState.FAILED, detail=error.what)
        raise
    detail = "armed HA again" if is_disarm else f"ended maintenance mode on {format_list(pause.nodes)}"
    run.report_step(HA, ProgressState.DONE, detail=detail)


def _members(run: RolloutRun) -> list[str]:
    return [node.name for node in run.plan.nodes if node.was_in_ring]


async def _request(run: RolloutRun, node: str, commands: Sequence[str]) -> None:
    for line in commands:
        (await (await run.shell(node)).run(line, privileged=True, timeout=30)).expect()


async def _wait_for(
    run: RolloutRun, names: Sequence[str], is_done: Callable[[ProxmoxHa], bool], limit: float, stop: StopRequest
) -> list[str]:
    """Poll HA on these nodes until `is_done`. Return the nodes that are not done, or whose state is unknown."""

    async def fetch(name: str) -> ProxmoxHa | None:
        return await fetch_proxmox(await run.shell(name))

    waiting = list(names)
    async for _ in attempts(limit, _PAUSE):
        states = (await on_each(names, fetch)).ok
        done = {name for name, ha in states.items() if ha is not None and ha.is_readable and is_done(ha)}
        waiting = [name for name in names if name not in done]
        if not waiting or stop.requested:
            break
    return waiting
