"""Brings Pacemaker's records up to date before an approved plan ends a maintenance mode."""

from collections.abc import Sequence
from functools import partial

from corotui.engine.observe.settling import IDLE_LIMIT, observations_until_idle
from corotui.engine.observe.waits import HaltedError, Waits
from corotui.engine.predict.assumptions import Assumptions, Instance
from corotui.engine.predict.impact import Impact
from corotui.engine.predict.impact_text import describe_actions
from corotui.engine.step_effect import Outlook, observe_first
from corotui.errors import WorkError
from corotui.ssh.fanout import Shells
from corotui.stack.pacemaker.agent_checks import request_probe
from corotui.stack.pacemaker.graph import ActionKind
from corotui.stack.pacemaker.scenario import Scenario

_PAUSE = 1.0
_STILL_ON = "Maintenance mode is still on."
_PLAN_AGAIN = "Run the command again to see a new plan."


async def probe_before_managing(
    scenario: Scenario, impact: Impact, assumed: Assumptions, shells: Shells, waits: Waits
) -> None:
    """Let Pacemaker probe the stale instances. Raises WorkError unless `scenario` then does only what is planned.

    Without the probes, Pacemaker would take a change by hand for a failure, and would never find an instance that was
    started by hand.
    """
    if not assumed.stale or scenario == Scenario():
        return
    try:
        outlook = await waits.wait("Pacemaker's probes", IDLE_LIMIT, _probe(scenario, assumed, shells, waits))
    except HaltedError:
        outlook = None
    if outlook is None:
        raise WorkError("Pacemaker has not finished its probes.", changed=_STILL_ON, next_step=_PLAN_AGAIN)
    if impact.is_unknown:
        return  # the operator has accepted any outcome
    locked = assumed.expected_failures
    unplanned = []
    for action in outlook.simulation.actions:
        is_harmless = action.kind in (ActionKind.UNFENCE, ActionKind.RELOAD)
        will_fail = not action.interrupts and (action.resource, action.node) in locked
        if action not in impact.actions and not is_harmless and not will_fail:
            unplanned.append(action)
    if unplanned:
        what = f"After its probes, Pacemaker would {describe_actions(unplanned)}, which the plan did not announce."
        raise WorkError(what, changed=_STILL_ON, next_step=_PLAN_AGAIN)


async def _probe(scenario: Scenario, assumed: Assumptions, shells: Shells, waits: Waits) -> Outlook | None:
    """Return the simulation of the scenario after the probes, or None if they have not ended."""
    names = [name for name in assumed.pacemaker_names if name in shells.ok]
    if not names:
        return None
    await _request_probes(assumed.stale, shells, names[0])
    was_idle = False  # the first query can precede the erasure of a history
    async for outlook in observations_until_idle(partial(observe_first, shells, names, scenario), waits, _PAUSE):
        is_idle = outlook is not None and not outlook.is_busy
        if is_idle and was_idle:
            return outlook
        was_idle = is_idle
    return None


async def _request_probes(instances: Sequence[Instance], shells: Shells, name: str) -> None:
    for resource, node in instances:
        result = await request_probe(shells.shell(name), resource, node)
        if not result.ok:
            what = f"Could not probe {resource} on {node}, because crm_resource exited with status {result.exit_code}."
            raise WorkError(what, node=name, changed=_STILL_ON, next_step="Run `corotui doctor` to find the cause.")
