"""Plans `corotui fencing remove`. Changes nothing."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from corotui.changes.fence_devices.addition import describe_unused
from corotui.changes.fence_devices.advice import unfenceable_nodes
from corotui.changes.fence_devices.inputs import FencingInputs, with_simulation
from corotui.changes.fence_devices.model import DEVICES, FencingPlan, FencingStep
from corotui.changes.fence_devices.requests import RemoveDevicesRequest
from corotui.cluster.phrasing import MAX_NAMES, excerpt, format_count, format_list
from corotui.engine.approve.refusal import Override, Refusal
from corotui.errors import UsageError
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.fence_edit import FenceEdit, with_fence_edit


async def plan_removal(request: RemoveDevicesRequest, inputs: FencingInputs) -> FencingPlan:
    """Return the plan. Raises UsageError for an unknown device."""
    before = inputs.cib.config
    names = tuple(dict.fromkeys(request.devices))
    _require_devices(before, names)
    disables = request.disables_fencing and before.is_fencing_enabled
    edit = FenceEdit(removes=names, enables=False if disables else None)
    after = with_fence_edit(inputs.cib, edit).config
    listed = format_list(names, most=MAX_NAMES)
    levels = len(before.levels) - len(after.levels)
    summary = [f"Remove {listed}, with the constraints and {format_count(levels, 'fencing level')} that refer to it."]
    if not levels:
        summary = [f"Remove {listed}, with any constraints."]
    result = f"Removed {listed}."
    warnings = []
    if disables:
        summary.append("Disable fencing.")
        result += " Fencing is disabled."
        warnings.append("Without fencing, a resource can run on two nodes at once, which can corrupt its data.")
    if inputs.absent:
        warnings.append(f"Password scripts stay on {format_list(inputs.absent, most=MAX_NAMES)}, which is unreachable.")
    plan = FencingPlan(
        request,
        result=result,
        steps=(FencingStep(DEVICES, edit),),
        warnings=tuple(warnings),
        failed_checks=(*_refuse_split_levels(before, names), *_refuse_unfenceable(before, after)),
    )
    plan = await with_simulation(plan, inputs)
    return replace(plan, summary=(*summary, *describe_unused(plan.unused_scripts)))


def _require_devices(cib: Cib, names: Sequence[str]) -> None:
    known = [device.name for device in cib.devices]
    for name in names:
        if name not in known:
            listed = f"Its devices are {format_list(known, most=MAX_NAMES)}." if known else "It has no devices."
            raise UsageError(f"Pacemaker has no fence device {excerpt(name, 80)!r}. {listed}")


def _refuse_split_levels(cib: Cib, names: Sequence[str]) -> Iterator[Refusal]:
    """A level with several devices cuts redundant power supplies. One device alone would only seem to fence."""
    known = {device.name for device in cib.devices}
    left: dict[str, None] = {}
    for level in cib.levels:
        if any(name in names for name in level.devices):
            left |= dict.fromkeys(name for name in level.devices if name not in names and name in known)
    if left:
        listed = format_list(list(left), most=MAX_NAMES)
        yield Refusal(
            "fence-level-split",
            f"A fencing level also needs {listed}, which alone could report success while the node still has power.",
            next_step=f"Remove {listed} too, or use --allow-finding fence-level-split.",
            override=Override.FINDING,
        )


def _refuse_unfenceable(before: Cib, after: Cib) -> Iterator[Refusal]:
    nodes = [*before.node_names.values(), *before.remote_machines]
    already = unfenceable_nodes(before, nodes)
    lost = [node for node in unfenceable_nodes(after, nodes) if node not in already]
    if lost and after.is_fencing_enabled:
        yield Refusal(
            "node-unfenceable",
            f"No device could fence {format_list(lost, most=MAX_NAMES)}. If such a node fails, Pacemaker recovers "
            "none of its resources.",
            next_step="Add other devices first with `corotui fencing add`, or use --disable-fencing or --allow-finding "
            "node-unfenceable.",
            override=Override.FINDING,
        )
