"""Checks that the cluster stays connected when a reload removes links. Pure."""

from collections.abc import Iterator, Sequence

from corotui.changes.config.link_detour import format_links
from corotui.changes.config.model import Plan
from corotui.cluster.limits import joined
from corotui.engine.approve.refusal import Refusal
from corotui.engine.nodes.node_plan import ServiceAction
from corotui.engine.predict.inputs import PlanInputs
from corotui.monitor.model import Ring


def removed_links(inputs: PlanInputs, plan: Plan) -> tuple[int, ...]:
    """Return the links that a reload removes from running daemons, permanently or temporarily."""
    if plan.link_move is not None:
        return plan.link_move.links
    if not any(node.service_action is ServiceAction.RELOAD for node in plan.nodes):
        return ()
    target = {link for addresses in inputs.target_summary.addresses.values() for link in addresses}
    running = {link for node in inputs.running_nodes for link in node.addresses}
    return tuple(sorted(running - target)) if target else ()


def find_link_refusals(inputs: PlanInputs, ring: Ring, removed: Sequence[int]) -> Iterator[Refusal]:
    """Refuse to remove links unless the remaining links currently connect all nodes."""
    kept = _kept_links(inputs)
    if not kept:
        yield Refusal(
            "links-replaced",
            f"This change removes {format_links(removed)} and leaves no unchanged link to carry the cluster traffic.",
            next_step="Use `corotui link move LINK NETWORK`, or add the new link and then remove the old link.",
        )
        return
    for view in ring.nodes:
        unreachable = view.peers_without_link(kept.__contains__)
        if unreachable:
            yield Refusal(
                "link-carries",
                f"This change removes {format_links(removed)}, but the node cannot reach {joined(unreachable)} over "
                f"the remaining {format_links(kept)}.",
                node=view.name,
                next_step="Bring a remaining link up first. Run `corotui doctor` to find out why it is down.",
            )


def _kept_links(inputs: PlanInputs) -> set[int]:
    """Return the links whose address is unchanged on every node."""
    target = inputs.target_summary.addresses
    links: set[int] = set()
    changed: set[int] = set()
    for node in inputs.running_nodes:
        if node.nodeid is None or node.nodeid not in target:
            continue
        for link, address in node.addresses.items():
            links.add(link)
            if target[node.nodeid].get(link) != address:
                changed.add(link)
    return links - changed
