"""Refuses a corosync.conf with which the same nodes tolerate fewer failures. Pure."""

from collections.abc import Iterator

from corotui.changes.config.plan.two_node import unfenceable_after
from corotui.cluster.phrasing import format_count
from corotui.conf.document import parse
from corotui.conf.effects import QuorumConfig, compute_quorum
from corotui.engine.approve.refusal import Override, Refusal
from corotui.engine.predict.inputs import PlanInputs
from corotui.engine.predict.resets import stack_of
from corotui.resets.risks import find_risks
from corotui.resets.transition import corosync_settings

TOLERANCE_LOWERED = "tolerance-lowered"


def refuse_lower_tolerance(inputs: PlanInputs) -> Iterator[Refusal]:
    """Yield a refusal if fewer nodes can fail afterwards, with the quorum device or without it."""
    if inputs.current_conf is None:
        return
    before = _quorum_of(inputs.current_conf, inputs)
    after = _quorum_of(inputs.conf, inputs)
    if before is None or after is None or len(after.node_votes) < len(before.node_votes):
        return  # a removal lowers the tolerance by its nature
    if after.may_fail < before.may_fail and not (before.two_node and _is_two_node_unsafe(inputs, inputs.current_conf)):
        what = f"After the change, {describe_tolerance(after.may_fail)}. Now, {_nodes(before.may_fail)} can."
    elif after.device_votes and after.may_fail_without_device < before.may_fail_without_device:
        what = (
            f"After the change, {describe_tolerance(after.may_fail_without_device)} while the quorum device is down. "
            f"Now, {_nodes(before.may_fail_without_device)} can."
        )
    else:
        return
    next_step = f"Check the votes and the quorum section. If that is intended, use --allow-finding {TOLERANCE_LOWERED}."
    yield Refusal(TOLERANCE_LOWERED, what, next_step=next_step, override=Override.FINDING)


def describe_tolerance(count: int) -> str:
    """Return a clause that says how many nodes can fail."""
    return f"{_nodes(count)} can fail without losing quorum"


def _nodes(count: int) -> str:
    return format_count(count, "node") if count else "no node"


def _quorum_of(conf: bytes, inputs: PlanInputs) -> QuorumConfig | None:
    return compute_quorum(parse(conf).cmap(inputs.target_release), inputs.target_release, len(inputs.names))


def _is_two_node_unsafe(inputs: PlanInputs, conf: bytes) -> bool:
    """True if the end of two_node is a repair: a split would run the services twice, or SBD would reset a node."""
    risks = find_risks(stack_of(inputs.snapshots), corosync_settings(conf, inputs.target_release))
    return bool(unfenceable_after(inputs)) or any(risk.code == "sbd-two-node" for risk in risks)
