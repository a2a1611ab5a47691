"""The temporary location constraints with which corotui moves a resource. Pure."""

from __future__ import annotations

import time
from collections.abc import Sequence
from datetime import datetime
from xml.etree import ElementTree as ET

from corotui.classes import dataclass
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.cib_history import FAIL_COUNT, node_attributes
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.values import parse_score, parse_seconds, version_numbers

MOVE_PREFIX = "corotui-move-"
"""The prefix of the constraint IDs. The constraints of `crm_resource` have another one, and are the operator's."""
MOVE_LIFETIME = 3600
"""Seconds after which a constraint loses its effect, in case corotui cannot remove it."""
_PROMOTED_SCHEMA = (3, 7)
"""The first CIB schema that accepts the role Promoted. Earlier schemas call it Master."""
_UNSCORED_SCHEMA = (4, 0)
"""The first CIB schema in which a nested rule has no score. Earlier schemas can require one."""


@dataclass(frozen=True, slots=True)
class MoveConstraint:
    """A constraint that draws a resource to a node, or bans it from a node."""

    resource: str
    """The ID of a primitive, group, clone or bundle."""
    node: str
    is_ban: bool = False
    for_promotion: bool = False
    fail_counts: tuple[tuple[str, int], ...] = ()
    """Fail count attributes of the node, with their values. The constraint loses its effect if one of them rises."""

    @property
    def name(self) -> str:
        """The ID of the constraint."""
        side = "from" if self.is_ban else "to"
        return f"{MOVE_PREFIX}{self.resource}-{side}"

    def to_xml(self, schema: str, now: float | None = None) -> ET.Element:
        """Return the constraint for a CIB whose `validate-with` is `schema`.

        It expires MOVE_LIFETIME seconds after `now`, or never if `now` is None.
        """
        version = version_numbers(schema.removeprefix("pacemaker-"))
        constraint = ET.Element("rsc_location", id=self.name, rsc=self.resource)
        rule = ET.SubElement(constraint, "rule", id=f"{self.name}-rule")
        rule.set("score", "-INFINITY" if self.is_ban else "INFINITY")
        if self.for_promotion:
            rule.set("role", "Promoted" if version >= _PROMOTED_SCHEMA else "Master")
        node = {"attribute": "#uname", "operation": "eq", "value": self.node, "type": "string"}
        ET.SubElement(rule, "expression", node, id=f"{self.name}-node")
        for number, (attribute, count) in enumerate(self.fail_counts, 1):
            rule.append(_at_most(f"{self.name}-works-{number}", attribute, count, version))
        if now is not None:
            end = time.strftime("%Y-%m-%d %H:%M:%SZ", time.gmtime(now + MOVE_LIFETIME))
            ET.SubElement(rule, "date_expression", id=f"{self.name}-end", operation="lt", end=end)
        return constraint


def _at_most(name: str, attribute: str, count: int, version: tuple[int, ...]) -> ET.Element:
    """Return the condition that a fail count has not risen. An earlier count can expire during the move."""
    unset = ET.Element("expression", id=name, attribute=attribute, operation="not_defined")
    if not count:
        return unset
    rule = ET.Element("rule", {"id": f"{name}-rule", "boolean-op": "or"})
    if version < _UNSCORED_SCHEMA:
        rule.set("score", "0")
    comparison = {"attribute": attribute, "operation": "lte", "value": str(count), "type": "number"}
    rule.extend((unset, ET.Element("expression", comparison, id=f"{name}-count")))
    return rule


def watched_fail_counts(cib: CibCopy, resources: Sequence[Resource], node: str) -> tuple[tuple[str, int], ...]:
    """Return the attributes in which Pacemaker counts the failures of these resources on a node, with their values."""
    values = {item.name: item.value for item in node_attributes(cib.root, node)}
    counts = {}
    for resource in resources:
        operations = [("start", 0.0)]
        if resource.needs_promotion:
            operations.append(("promote", 0.0))
            # An instance that crashes before its promotion is restarted, and another one may be promoted meanwhile.
            monitors = [
                item for item in cib.configured_operations.get(resource.name, ()) if item.get("name") == "monitor"
            ]
            operations += [("monitor", parse_seconds(item.get("interval")) or 0.0) for item in monitors]
        for task, interval in operations:
            name = f"{FAIL_COUNT}{resource.name}#{task}_{interval * 1000:.0f}"
            count = parse_score(values.get(name, "0"))
            if cib.config.config(resource.name).on_fail.get(task) != "ignore":
                counts[name] = count
    return tuple(counts.items())


def move_constraints(cib: Cib, resource: str) -> tuple[str, ...]:
    """Return the IDs of corotui's own constraints on a resource. The ban is first, because it does more harm."""
    locations = [location for location in cib.locations if location.resource == resource]
    return tuple(sorted(location.name for location in locations if location.name.startswith(MOVE_PREFIX)))


def read_preference(cib: CibCopy, resource: str) -> tuple[str, float] | None:
    """Return the node to which a move draws a resource, and the Unix time at which the move began (0 if unknown)."""
    name = MoveConstraint(resource, "").name
    parts = {element.get("id"): element for element in cib.root.iterfind("configuration/constraints/*/rule/*")}
    node = parts.get(f"{name}-node")
    if node is None:
        return None
    try:
        began = datetime.fromisoformat(parts[f"{name}-end"].attrib["end"]).timestamp() - MOVE_LIFETIME
    except (KeyError, ValueError):
        began = 0.0
    return node.get("value", ""), began
