"""Finishes or rolls back an interrupted change to fencing. The live CIB shows how far the change has come."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, replace

from corotui.cluster.commands import command
from corotui.cluster.events import EventSink
from corotui.cluster.phrasing import format_list
from corotui.directory.directory import Directory
from corotui.pacemaker.cib_xml import CibCopy
from corotui.pacemaker.fence_edit import FenceEdit, read_device
from corotui.rollout.approval import Approved, verify
from corotui.rollout.execute.recovery_lock import lock_for_recovery
from corotui.rollout.execute.run import JournaledRun
from corotui.rollout.fencing.addition import describe_unused
from corotui.rollout.fencing.inputs import FencingInputs, with_simulation
from corotui.rollout.fencing.leftovers import describe_configuration, differing_devices
from corotui.rollout.fencing.model import DEVICES, ENABLE, FencingPlan, FencingStep
from corotui.rollout.fencing.record import FencingRecord, read_fencing_record
from corotui.rollout.fencing.requests import AddDevicesRequest, FencingRequest, RemoveDevicesRequest
from corotui.rollout.fencing.run import FencingRun
from corotui.rollout.history.journal import UNDO, Journal, RunState
from corotui.rollout.model import Outcome
from corotui.rollout.node.fence_secrets import is_secret_path
from corotui.rollout.overrides import Refusal
from corotui.rollout.plan.recovery import RecoveryAction, RecoveryPlan
from corotui.rollout.status import RolloutStatus
from corotui.ssh.fanout import Shells, StopRequest, run_to_safe_point

_CLOSE_INSTEAD = "To close the interrupted change without changing anything, run `corotui recover --forget`."


@dataclass(frozen=True, slots=True)
class InterruptedFencing:
    """A change to fencing that the journal shows as unfinished."""

    run_id: int
    title: str
    record: FencingRecord
    begun_steps: frozenset[str] = frozenset()

    @property
    def is_rolling_back(self) -> bool:
        return UNDO in self.begun_steps

    @property
    def request(self) -> FencingRequest:
        """The request, without its parameters."""
        if self.record.agent:
            return AddDevicesRequest(self.record.agent)
        return RemoveDevicesRequest(tuple(name for edit in self.record.edits for name in edit.removes))


def interrupted_fencing(directory: Directory) -> InterruptedFencing | None:
    """Return the unfinished change if it is a change to fencing."""
    with Journal(directory) as journal:
        run = journal.unfinished_run()
        record = None if run is None else read_fencing_record(run.plan)
        if run is None or record is None:
            return None
        begun_steps = frozenset(entry.step for entry in journal.entries(run.id))
        return InterruptedFencing(run.id, run.title, record, begun_steps)


async def plan_fencing_recovery(
    change: InterruptedFencing, inputs: FencingInputs | Refusal, *, undo: bool
) -> RecoveryPlan:
    """Return the plan that finishes the change or rolls it back. Changes nothing.

    A change that has not reached the CIB is always rolled back, because its passwords may not be on the nodes.
    """
    rolls_back = undo or change.is_rolling_back
    if isinstance(inputs, Refusal):
        plan = FencingPlan(change.request, failed_checks=(inputs,))
    else:
        if not _has_traces(change, inputs.cib):
            rolls_back = True
            plan = FencingPlan(
                change.request, ("Close it. The CIB does not have the change.",), "The CIB was not changed."
            )
        elif rolls_back:
            plan = _rollback(change, inputs)
        elif _is_in_effect(change.record.edits[0], inputs.cib):
            plan = _rest(change, inputs)
        else:
            plan = FencingPlan(change.request, failed_checks=(_refuse_edited(change, inputs.cib),))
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
        fencing=plan,
    )


def _has_traces(change: InterruptedFencing, cib: CibCopy) -> bool:
    """True if the CIB may have any part of the change. Someone may have edited the other parts since."""
    record = change.record
    if change.begun_steps.isdisjoint((DEVICES, ENABLE)):
        return False
    if record.inverse is None:  # a removal
        (edit,) = record.edits
        present = {device.name for device in cib.config.devices}
        return not present.issuperset(edit.removes) or edit.enables == cib.config.is_fencing_enabled
    if ENABLE in change.begun_steps and cib.config.is_fencing_enabled:
        return True
    return bool(differing_devices(record.inverse, cib))


def _is_in_effect(edit: FenceEdit, cib: CibCopy) -> bool:
    return not differing_devices(edit, cib) and edit.enables in (None, cib.config.is_fencing_enabled)


def _refuse_edited(change: InterruptedFencing, cib: CibCopy) -> Refusal:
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


def _rest(change: InterruptedFencing, inputs: FencingInputs) -> FencingPlan:
    """The first edit is repeated, which changes nothing, so that the start of its devices is verified."""
    first, *others = change.record.edits
    steps = [FencingStep(DEVICES, first)]
    summary = ["Wait until Pacemaker has finished its actions."]
    for edit in others:
        if not _is_in_effect(edit, inputs.cib):
            steps.append(FencingStep(ENABLE, edit))
            summary.append("Enable fencing.")
    failed = [failure.resource for failure in inputs.state.failures if failure.resource in first.device_names]
    warnings = [
        f"{name} has failed. Its failures will be cleared, so that Pacemaker tries again."
        for name in dict.fromkeys(failed)
    ]
    return FencingPlan(
        change.request, tuple(summary), change.record.result, steps=tuple(steps), warnings=tuple(warnings)
    )


def _rollback(change: InterruptedFencing, inputs: FencingInputs) -> FencingPlan:
    inverse = change.record.inverse
    values = [value for device in (inverse.writes if inverse else ()) for value in device.parameters.values()]
    needed = list(filter(is_secret_path, values))
    lacks_password = any(path not in scripts for path in needed for scripts in inputs.scripts.values())
    if inverse is None or lacks_password or not all(read_device(inputs.cib, item.name) for item in inverse.writes):
        what = f"{change.title} cannot be rolled back, because the previous devices or passwords are gone."
        return FencingPlan(change.request, failed_checks=(Refusal("no-rollback", what),))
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
    return FencingPlan(change.request, tuple(summary), result, steps=(FencingStep(UNDO, inverse),))


async def recover_fencing(
    approved: Approved[RecoveryPlan],
    shells: Shells,
    directory: Directory,
    report: EventSink,
    *,
    plan_again: Callable[[], Awaitable[RecoveryPlan]],
    stop: StopRequest,
) -> Outcome:
    """Run an approved recovery. Raises PlanChangedError if the plan is out of date."""
    recovery = approved.plan
    assert recovery.fencing is not None
    rolls_back = recovery.action is RecoveryAction.ROLL_BACK
    async with lock_for_recovery(recovery.run_id, directory, shells, shells.ok, report) as (journal, _):
        await verify(approved, plan_again)
        journal.resume(recovery.run_id)
        run = FencingRun(recovery.fencing, JournaledRun(shells, journal, recovery.run_id, report), stop)
        with journal.left_open_on_error(recovery.run_id):
            outcome = await run_to_safe_point(run.run(), stop.request)
        state = run.ends_as
        if state is RunState.UNDONE:  # the recovery did not begin, so the interrupted change is still there
            state = RunState.OPEN
        elif rolls_back and state is not RunState.OPEN:
            state = RunState.UNDONE
        journal.end(recovery.run_id, state)
    if outcome.status is not RolloutStatus.DONE:
        return outcome
    if rolls_back:
        return replace(outcome, status=RolloutStatus.UNDONE, what=f"{recovery.title} was rolled back. {outcome.what}")
    return replace(outcome, what=f"{recovery.title} was recovered. {outcome.what}")
