"""Decides whether the two nodes that remain after a removal get two_node, and says what either rule means. Pure."""

from collections.abc import Iterator
from dataclasses import replace

from corotui.cluster.phrasing import format_list
from corotui.conf.document import conf_nodes, option_value, parse
from corotui.conf.edit import remove_option
from corotui.engine.predict.inputs import PlanInputs
from corotui.engine.predict.resets import stack_of
from corotui.resets.resets import unfenceable_nodes
from corotui.resets.transition import corosync_settings

_OPTION = "quorum.two_node"


def _has_two_node(conf: bytes | None) -> bool:
    return option_value(parse(conf or b""), _OPTION) == "1"


def gives_up_majority(before: bytes | None, after: bytes) -> bool:
    """True if two_node replaces the majority rule. A single node that gets a partner has had no such rule."""
    return _has_two_node(after) and not _has_two_node(before) and len(conf_nodes(parse(before or b""))) > 1


def with_safe_quorum_rule(inputs: PlanInputs) -> PlanInputs:
    """Return the inputs without a proposed two_node, unless fencing would resolve a split."""
    if not inputs.options.proposes_two_node or not unfenceable_after(inputs):
        return inputs
    return replace(inputs, conf=remove_option(parse(inputs.conf), _OPTION).document.data)


def unfenceable_after(inputs: PlanInputs) -> tuple[str, ...]:
    """Return the nodes of the new corosync.conf that cannot be fenced."""
    return unfenceable_nodes(stack_of(inputs.snapshots), corosync_settings(inputs.conf, inputs.target_release))


def quorum_rule_warnings(inputs: PlanInputs) -> Iterator[str]:
    """Yield a warning if the rollout enables two_node, or if a proposed two_node was left out."""
    if _has_two_node(inputs.conf):
        if not any(_has_two_node(inputs.ring_file(name)) for name in inputs.names):
            yield (
                "With two_node, each node keeps quorum alone. That is safe only with fencing and a fencing delay. "
                "After a network split, both nodes would otherwise run the services, or fence each other. "
                "`corotui review` checks both."
            )
    elif inputs.options.proposes_two_node:
        names = format_list(unfenceable_after(inputs))
        yield (
            f"two_node will not be set, because {names} cannot be fenced. Quorum will need "
            "both nodes, so the services stop if either node fails or is stopped. To tolerate a failure, run "
            "`corotui qdevice add HOST`, or set up fencing and then set two_node."
        )
