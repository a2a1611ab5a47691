"""Refuses a removal that leaves Pacemaker's configuration with an error. Pure."""

from collections.abc import Iterator, Sequence

from corotui.changes.config.model import Plan
from corotui.cluster.commands import command
from corotui.cluster.limits import MAX_LISTED, MAX_NAME
from corotui.cluster.phrasing import MAX_NAMES, format_list
from corotui.cluster.text import one_line
from corotui.engine.approve.refusal import Override, Refusal
from corotui.engine.predict.inputs import PlanInputs
from corotui.engine.predict.resets import stack_of
from corotui.resets.resets import unfenceable_nodes
from corotui.resets.transition import corosync_settings
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.cib_resources import split_names

NODE_IN_PARAMETER = "node-in-parameter"


def find_removal_refusals(plan: Plan, inputs: PlanInputs) -> Iterator[Refusal]:
    """Yield the refusals for a plan that removes nodes."""
    cib = stack_of(inputs.snapshots).cib
    if cib is None or not cib.agents or not plan.impact.removed:
        return
    removed = [cib.node_names.get(plan.removed_ids.get(name, 0), name) for name in plan.impact.removed]
    # A replacement can keep the name.
    yield from refuse_parameters(cib, [name for name in removed if name not in plan.node_names.values()])
    yield from _refuse_lost_fencing(inputs)


def refuse_parameters(cib: Cib, removed: Sequence[str]) -> Iterator[Refusal]:
    """Yield a refusal for each parameter that lists a removed node. With such a node_list, pgsql cannot promote."""
    listed: dict[tuple[str, str], list[str]] = {}
    for node in removed:
        for parameter in cib.node_parameters.get(node, ()):
            listed.setdefault(parameter, []).append(node)
    for (resource, name), nodes in list(listed.items())[:MAX_LISTED]:
        names = format_list(nodes, most=MAX_NAMES)
        what = (
            f"The parameter {name} of {resource} lists {names}. With an unknown node there, the resource agent may "
            "fail, for example in the next promotion."
        )
        next_step = (
            f"{_describe_edit(cib, resource, name, nodes)} That edit can restart {resource}. To keep the parameter, "
            f"use --allow-finding {NODE_IN_PARAMETER}."
        )
        yield Refusal(NODE_IN_PARAMETER, one_line(what), next_step=next_step, override=Override.FINDING)


def _describe_edit(cib: Cib, resource: str, name: str, removed: Sequence[str]) -> str:
    config = cib.config(resource)
    value = config.parameters.get(name) or config.other_parameters.get(name, "")
    remaining = [word for word in split_names(value) if word not in removed]
    # A long value was cut off, and any word but a node's name could be a secret.
    if not remaining or len(value) >= MAX_NAME or not set(remaining).issubset(cib.node_names.values()):
        return f"First change {name} with pcs or crmsh, so that it no longer lists {format_list(removed)}."
    separator = next((sign for sign in ",;" if sign in value), " ")
    words = ("--resource", resource, "--set-parameter", name, "--parameter-value", separator.join(remaining))
    return f"First run `{command('crm_resource', *words)}` on a node."


def _refuse_lost_fencing(inputs: PlanInputs) -> Iterator[Refusal]:
    """Constraints can leave a removed node as the only one that may use another node's device."""
    stack = stack_of(inputs.snapshots)
    before = corosync_settings(inputs.current_conf or b"", inputs.target_release)
    after = corosync_settings(inputs.conf, inputs.target_release)
    if len(after.node_ids) < 2:
        return
    already = unfenceable_nodes(stack, before)
    staying = [name for name, number in after.node_ids.items() if before.node_ids.get(name) == number]
    if lost := [name for name in unfenceable_nodes(stack, after) if name in staying and name not in already]:
        yield Refusal(
            "node-unfenceable",
            f"No remaining node could fence {format_list(lost, most=MAX_NAMES)}. If such a node fails, Pacemaker "
            "recovers none of its resources.",
            next_step="First let another node use its fence device. `crm_mon -1 -L` lists the bans. To proceed anyway, "
            "use --allow-finding node-unfenceable.",
            override=Override.FINDING,
        )
