"""Finishes or rolls back an interrupted change to fencing. The live CIB shows how far the change has come."""

from dataclasses import replace

from corotui.changes.fence_devices.addition import describe_unstandby, describe_unused
from corotui.changes.fence_devices.inputs import FencingInputs, with_simulation
from corotui.changes.fence_devices.leftovers import describe_configuration, differing_devices
from corotui.changes.fence_devices.model import DEVICES, ENABLE, UNSTANDBY, FencingPlan, FencingStep
from corotui.changes.fence_devices.record import FencingRecord
from corotui.cluster.commands import command
from corotui.cluster.phrasing import format_list
from corotui.engine.approve.recovery_plan import RecoveryAction, RecoveryPlan
from corotui.engine.approve.refusal import Refusal
from corotui.engine.kind import Interrupted
from corotui.engine.nodes.fence_secrets import is_secret_path
from corotui.engine.record.journal import UNDO
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.fence_edit import FenceEdit, read_device

_CLOSE_INSTEAD = "To close the interrupted change without changing anything, run `corotui recover --forget`."


async def plan_fencing_recovery(
    change: Interrupted[FencingRecord], inputs: FencingInputs | Refusal, *, undo: bool
) -> RecoveryPlan:
    """Return the plan that finishes the change or rolls it back. Changes nothing.

    A change that has not reached the CIB is always rolled back, because its passwords may not be on the nodes.
    """
    rolls_back = undo or change.has_begun(UNDO)
    if isinstance(inputs, Refusal):
        plan = FencingPlan(change.record.request, failed_checks=(inputs,))
    else:
        if not _has_traces(change, inputs.cib):
            rolls_back = True
            plan = FencingPlan(
                change.record.request, ("Close it. The CIB does not have the change.",), "The CIB was not changed."
            )
        elif rolls_back:
            plan = _rollback(change, inputs)
        elif _is_in_effect(change.record.edits[0], inputs.cib):
            plan = _rest(change, inputs)
        else:
            plan = FencingPlan(change.record.request, failed_checks=(_refuse_edited(change, inputs.cib),))
        plan = await with_simulation(plan, inputs)
        plan = replace(plan, summary=(*plan.summary, *describe_unused(plan.unused_scripts)))
    checks = [replace(check, next_step=f"{check.next_step} {_CLOSE_INSTEAD}".lstrip()) for check in plan.failed_checks]
    return RecoveryPlan(
        RecoveryAction.ROLL_BACK if rolls_back else RecoveryAction.FINISH,
        change.run_id,
        change.title,
        undo,
        plan.impact,
        observed=plan.fingerprint,
        failed_checks=tuple(checks),
        rest=plan,
        sentences=(*plan.summary, *plan.warnings),
    )


def _has_traces(change: Interrupted[FencingRecord], cib: CibCopy) -> bool:
    """True if the CIB may have any part of the change. Someone may have edited the other parts since."""
    record = change.record
    if not change.has_begun(DEVICES) and not change.has_begun(ENABLE):
        return False
    if record.inverse is None:  # a removal
        (edit,) = record.edits
        present = {device.name for device in cib.config.devices}
        return not present.issuperset(edit.removes) or edit.enables == cib.config.is_fencing_enabled
    if change.has_begun(ENABLE) and cib.config.is_fencing_enabled:
        return True
    return bool(differing_devices(record.inverse, cib))


def _is_in_effect(edit: FenceEdit, cib: CibCopy) -> bool:
    if set(edit.ends_standby).intersection(cib.config.awaiting_fencing):
        return False
    return not differing_devices(edit, cib) and edit.enables in (None, cib.config.is_fencing_enabled)


def _refuse_edited(change: Interrupted[FencingRecord], cib: CibCopy) -> Refusal:
    """Finishing would either overwrite the other edit, or enable fencing with devices that no node has tested."""
    what = (
        f"{change.title} cannot be finished, because someone has edited the fencing configuration since. "
        f"In the CIB, {describe_configuration(change.record, cib)}."
    )
    next_step = ""
    if change.record.agent:
        again = command("corotui", "fencing", "add", change.record.agent)
        next_step = f"Run `corotui recover --undo` to roll back. To keep the edit, close the change and run `{again}`."
    return Refusal("fence-devices-edited", what, next_step=next_step)


def _rest(change: Interrupted[FencingRecord], inputs: FencingInputs) -> FencingPlan:
    """The first edit is repeated, which changes nothing, so that the start of its devices is verified."""
    first, *others = change.record.edits
    steps = [FencingStep(DEVICES, first)]
    summary = ["Wait until Pacemaker has finished its actions."]
    for edit in others:
        if _is_in_effect(edit, inputs.cib):
            continue
        if edit.ends_standby:
            steps.append(FencingStep(UNSTANDBY, edit))
            summary.append(describe_unstandby(edit.ends_standby))
        else:
            steps.append(FencingStep(ENABLE, edit))
            summary.append("Enable fencing.")
    failed = [failure.resource for failure in inputs.state.failures if failure.resource in first.device_names]
    warnings = [
        f"{name} has failed. Its failures will be cleared, so that Pacemaker tries again."
        for name in dict.fromkeys(failed)
    ]
    return FencingPlan(
        change.record.request, tuple(summary), change.record.result, steps=tuple(steps), warnings=tuple(warnings)
    )


def _rollback(change: Interrupted[FencingRecord], inputs: FencingInputs) -> FencingPlan:
    inverse = change.record.inverse
    values = [value for device in (inverse.writes if inverse else ()) for value in device.parameters.values()]
    needed = list(filter(is_secret_path, values))
    lacks_password = any(path not in scripts for path in needed for scripts in inputs.scripts.values())
    if inverse is None or lacks_password or not all(read_device(inputs.cib, item.name) for item in inverse.writes):
        what = f"{change.title} cannot be rolled back, because the previous devices or passwords are gone."
        return FencingPlan(change.record.request, failed_checks=(Refusal("no-rollback", what),))
    summary = []
    if inverse.enables is False and inputs.cib.config.is_fencing_enabled:
        summary.append("Disable fencing again.")
    if inverse.writes:
        summary.append(f"Restore the parameters of {format_list([device.name for device in inverse.writes], most=8)}.")
    if inverse.removes:
        summary.append(f"Remove {format_list(inverse.removes, most=8)}.")
    if edited := differing_devices(change.record.edits[0], inputs.cib):
        summary.append(f"This discards the later edits of {format_list(edited, most=8)}.")
    result = "The previous configuration was restored."
    return FencingPlan(change.record.request, tuple(summary), result, steps=(FencingStep(UNDO, inverse),))
