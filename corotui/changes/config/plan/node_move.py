"""Plans new addresses for nodes that are not members, so that the members keep their quorum. Pure.

A reload cannot change an address, but it can remove and add a node. So one rollout removes the absent nodes from the
nodelist, and a second one adds them again under the same IDs.
"""

from collections.abc import Collection
from dataclasses import replace

from corotui.changes.config.model import LinkMove
from corotui.changes.config.plan.config_version import one_version_earlier
from corotui.conf import edit
from corotui.conf.document import conf_nodes, option_value, parse
from corotui.conf.syntax import TextEdit
from corotui.engine.nodes.node_plan import ServiceAction
from corotui.engine.predict.inputs import PlanInputs, ServiceActions, choose_service_actions
from corotui.engine.predict.votes import is_quorate_now
from corotui.engine.requests import StartOrder


def plan_node_move(inputs: PlanInputs, actions: ServiceActions) -> LinkMove | None:
    """Return the first of the two rollouts, or None if no node moves or if reloads are not enough."""
    moved = {change.moved_node for change in actions.changes if change.moved_node is not None}
    if not moved or not moved.isdisjoint(inputs.member_ids):
        return None
    # Without the absent nodes, the members expect fewer votes. That must not give them a quorum that they lack.
    if not is_quorate_now(inputs) or any(change.changes_membership for change in actions.changes):
        return None
    if option_value(parse(inputs.conf), "quorum.device.net.algorithm") == "lms":
        return None  # the device's votes follow the length of the nodelist
    names = tuple(inputs.target_summary.node_names.get(number, "") for number in sorted(moved))
    # A running node whose membership could not be read counts as a member.
    if not set(names) <= set(inputs.names) - inputs.main_ring:
        return None
    conf = _without_nodes(inputs.conf, moved)
    first = choose_service_actions(replace(inputs, conf=conf))
    if any(first.by_node[name] is not ServiceAction.RELOAD for name in inputs.main_ring):
        return None
    return LinkMove((), conf, names)


def _without_nodes(conf: bytes, node_ids: Collection[int]) -> bytes:
    """The quorum section stays as it is, because the nodes return within seconds."""
    document = parse(conf)
    edits = []
    for section, node in zip(document.sections("nodelist.node"), conf_nodes(document), strict=True):
        if node.nodeid in node_ids:
            edits.append(TextEdit(*edit.section_span(section), ""))
    return one_version_earlier(edit.splice(document, edits).document)


def node_move_actions(inputs: PlanInputs, actions: ServiceActions, move: LinkMove) -> ServiceActions:
    """Return the actions with a reload on every member."""
    by_node = dict(actions.by_node) | dict.fromkeys(inputs.main_ring, ServiceAction.RELOAD)
    return replace(actions, by_node=by_node, order=StartOrder.TOGETHER, moved_nodes=move.nodes)
