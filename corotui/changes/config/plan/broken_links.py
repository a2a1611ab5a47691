"""Names the links that are down before a change, which the change then does not wait for. Pure."""

from collections.abc import Collection
from dataclasses import replace

from corotui.changes.config.link_detour import format_links
from corotui.changes.config.model import Plan
from corotui.cluster.phrasing import MAX_NAMES, format_list
from corotui.engine.predict.inputs import PlanInputs


def with_broken_links(
    plan: Plan, inputs: PlanInputs, repaired: Collection[str] = (), *, awaits_changed: bool = True
) -> Plan:
    """Return the plan with the links that are down between members, and with a warning for each.

    A change that may repair a link still waits for it, because that is how its success is verified. This holds for the
    links of the `repaired` nodes and, with `awaits_changed`, for a link that gets other addresses.
    """
    if plan.changes_nothing:
        return plan
    changed = _changed_links(inputs) if awaits_changed else set()
    broken = []
    warnings = []
    for number, paths in sorted(_down_paths(inputs).items()):
        if number in changed or all(not path.isdisjoint(repaired) for path in paths):
            continue
        broken.append(number)
        warnings.append(
            f"{format_links([number]).capitalize()} is down {_describe_paths(paths)}. The change will not wait for "
            "it. Run `corotui doctor` to find the cause."
        )
    return replace(plan, broken_links=tuple(broken), warnings=(*plan.warnings, *warnings))


def _down_paths(inputs: PlanInputs) -> dict[int, set[frozenset[str]]]:
    """Return the pairs of members that cannot reach each other, by link."""
    paths: dict[int, set[frozenset[str]]] = {}
    for view in inputs.ring.nodes if inputs.ring else ():
        for link in view.links:
            if view.name in inputs.main_ring and link.peer in inputs.main_ring and not link.connected:
                paths.setdefault(link.link, set()).add(frozenset((view.name, link.peer)))
    return paths


def _changed_links(inputs: PlanInputs) -> set[int]:
    """Return the links that a member loses, or on which it gets another address."""
    changed = set()
    for node in inputs.running_nodes:
        target = inputs.target_summary.addresses.get(node.nodeid or 0)
        for number, address in node.addresses.items():
            if target is not None and target.get(number) != address:
                changed.add(number)
    return changed


def _describe_paths(paths: Collection[frozenset[str]]) -> str:
    common = frozenset.intersection(*paths)
    if len(common) == 1:
        return f"on {min(common)}"
    return f"between {format_list(sorted(frozenset.union(*paths)), most=MAX_NAMES)}"
