"""Reads the state of Pacemaker that a plan is based on."""

from collections.abc import Callable

from corotui.engine.approve.refusal import Refusal
from corotui.engine.predict.inputs import is_proxmox
from corotui.engine.predict.prediction import Predictor
from corotui.engine.predict.sample import Sample
from corotui.engine.predict.situation import Situation
from corotui.ssh.fanout import Shells, attempts
from corotui.stack.pacemaker.query import fetch_state_and_cib
from corotui.stack.pacemaker.status import Pacemaker, PacemakerStatus

_PATIENCE = 30.0
"""Seconds for which the planning waits for the operations that Pacemaker is running."""

_PAUSE = 1.0


async def read_sample(
    situation: Situation,
    predictor: Predictor,
    shells: Shells,
    patience: float = 0.0,
    is_stuck: Callable[[Sample], bool] | None = None,
) -> Sample | Refusal:
    """Return Pacemaker's state, or a refusal if it cannot be read.

    A simulation does not complete the operations that are running, so this waits up to `patience` seconds for them,
    and for the election of a DC. It does not wait if `is_stuck` finds that they will not succeed.
    """
    source = _source(predictor)
    if source is None:
        return _refuse_absent(situation)
    async for _ in attempts(patience, _PAUSE):
        state, cib = await fetch_state_and_cib(shells.shell(source))
        is_starting = state is not None and state.standing is PacemakerStatus.STARTING
        if not is_starting and (cib is None or not cib.history.has_pending_operations):
            break
        if state is not None and cib is not None and is_stuck is not None and is_stuck(Sample(state, cib)):
            break
    if state is None or state.standing is not PacemakerStatus.KNOWN or cib is None:
        return _refuse_unread(source, state)
    return Sample(state, cib, predictor.pacemaker_names)


def _source(predictor: Predictor) -> str | None:
    """Return the member whose Pacemaker is queried, or None if none runs it. Pacemaker may have no resources yet."""
    snapshots = predictor.context.snapshots
    running = [name for name in predictor.context.members if snapshots[name].stack.runs_pacemaker]
    return predictor.source or next(iter(running), None)


def _refuse_absent(situation: Situation) -> Refusal:
    inputs = situation.inputs
    if any(is_proxmox(inputs.facts, name) for name in inputs.facts):
        what = "Proxmox VE does not use Pacemaker, which this command needs."
        next_step = "Use `ha-manager` to move guests or to put a node in maintenance."
        return Refusal("no-pacemaker", what, next_step=next_step)
    stacks = [snapshot.stack for snapshot in inputs.snapshots.values()]
    if any(stack.cib is not None or stack.runs_pacemaker for stack in stacks):
        return Refusal("pacemaker-stopped", "Pacemaker is not running on any member.", next_step="Run `corotui start`.")
    what = "This cluster does not use Pacemaker, which this command needs."
    return Refusal("no-pacemaker", what, next_step="To take a node out of the cluster, use `corotui stop NODE`.")


def _refuse_unread(node: str, state: Pacemaker | None) -> Refusal:
    if state is not None and state.standing is PacemakerStatus.STARTING:
        what = "Pacemaker has not elected a DC yet, so the effect of the change is unknown."
        return Refusal("pacemaker-unknown", what, next_step="Run the command again in a minute.")
    what = f"Pacemaker's state could not be read on {node}, so the effect of the change is unknown."
    return Refusal("pacemaker-unknown", what, next_step="Run `corotui doctor` to find the reason.")


async def read_settled(shells: Shells, node: str) -> Sample | None:
    """Return Pacemaker's state once no operation is running, or after a while. None if the state is unknown."""
    sample = None
    async for _ in attempts(_PATIENCE, _PAUSE):
        state, cib = await fetch_state_and_cib(shells.shell(node))
        if state is None or state.standing is not PacemakerStatus.KNOWN or cib is None:
            return None
        sample = Sample(state, cib)
        if not state.in_transition:
            break
    return sample
