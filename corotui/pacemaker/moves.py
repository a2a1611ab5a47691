"""The temporary location constraints with which corotui moves a resource. Pure."""

from __future__ import annotations

import time
from dataclasses import dataclass
from datetime import datetime
from xml.etree import ElementTree as ET

from corotui.pacemaker.cib import Cib
from corotui.pacemaker.cib_xml import CibCopy
from corotui.pacemaker.values import version_numbers

MOVE_PREFIX = "corotui-move-"
"""The prefix of the constraint IDs. The constraints of `crm_resource` have another one, and are the operator's."""
MOVE_LIFETIME = 3600
"""Seconds after which a constraint loses its effect, in case corotui cannot remove it."""
_PROMOTED_SCHEMA = (3, 7)
"""The first CIB schema that accepts the role Promoted. Earlier schemas call it Master."""


@dataclass(frozen=True, slots=True)
class MoveConstraint:
    """A constraint that draws a resource to a node, or bans it from a node."""

    resource: str
    """The ID of a primitive, group, clone or bundle."""
    node: str
    is_ban: bool = False
    for_promotion: bool = False

    @property
    def name(self) -> str:
        """The ID of the constraint."""
        side = "from" if self.is_ban else "to"
        return f"{MOVE_PREFIX}{self.resource}-{side}"

    def to_xml(self, schema: str, now: float | None = None) -> ET.Element:
        """Return the constraint for a CIB whose `validate-with` is `schema`.

        It expires MOVE_LIFETIME seconds after `now`, or never if `now` is None.
        """
        constraint = ET.Element("rsc_location", id=self.name, rsc=self.resource)
        rule = ET.SubElement(constraint, "rule", id=f"{self.name}-rule")
        rule.set("score", "-INFINITY" if self.is_ban else "INFINITY")
        if self.for_promotion:
            is_current = version_numbers(schema.removeprefix("pacemaker-")) >= _PROMOTED_SCHEMA
            rule.set("role", "Promoted" if is_current else "Master")
        node = {"attribute": "#uname", "operation": "eq", "value": self.node, "type": "string"}
        ET.SubElement(rule, "expression", node, id=f"{self.name}-node")
        if now is not None:
            end = time.strftime("%Y-%m-%d %H:%M:%SZ", time.gmtime(now + MOVE_LIFETIME))
            ET.SubElement(rule, "date_expression", id=f"{self.name}-end", operation="lt", end=end)
        return constraint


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
