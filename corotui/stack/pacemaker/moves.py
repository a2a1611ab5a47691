"""The temporary location constraints with which corotui moves a resource. Pure."""

import time
from collections.abc import Sequence
from contextlib import suppress
from datetime import datetime
from xml.etree import ElementTree as ET

from corotui.classes import dataclass
from corotui.cluster.text import parse_int
from corotui.stack.pacemaker.agents import traits_of
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.cib_history import FAIL_COUNT, node_attributes
from corotui.stack.pacemaker.cib_timeouts import operation_timeout
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.values import is_true, parse_score, parse_seconds, version_numbers

MOVE_PREFIX = "corotui-move-"
"""The prefix of the constraint IDs. The constraints of `crm_resource` have another one, and are the operator's."""
MOVE_LIFETIME = 90
"""Seconds after which a constraint loses its effect, unless corotui renews it. See `lifetime_of`.

Since 2.0.3, Pacemaker runs its scheduler at that time. Earlier releases notice the expiry with the next event, or after
cluster-recheck-interval.
"""
_PROMOTED_SCHEMA = (3, 7)
"""The first CIB schema that accepts the role Promoted. Earlier schemas call it Master."""
_UNSCORED_SCHEMA = (4, 0)
"""The first CIB schema in which a nested rule has no score. Earlier schemas can require one."""


@dataclass(frozen=True, slots=True)
class Expiry:
    """The time at which a constraint of a move loses its effect."""

    name: str
    """The ID of the date expression. It ends with the Unix time at which the move began."""
    end: float

    def to_xml(self) -> ET.Element:
        end = time.strftime("%Y-%m-%d %H:%M:%SZ", time.gmtime(self.end))
        return ET.Element("date_expression", id=self.name, operation="lt", end=end)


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

    def expiry(self, now: float, lifetime: float) -> Expiry:
        """Return the first expiry of a move that begins at `now`."""
        return Expiry(f"{self.name}-since-{int(now)}", now + lifetime)

    def to_xml(self, schema: str, expiry: Expiry | None = None) -> ET.Element:
        """Return the constraint for a CIB whose `validate-with` is `schema`."""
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
        if expiry is not None:
            rule.append(expiry.to_xml())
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
    starts = [expiry.name.rpartition("-")[2] for expiry in read_expiries(cib, (name,))]
    began = parse_int(starts[0]) if starts else None
    return node.get("value", ""), began or 0.0


def read_expiries(cib: CibCopy, constraints: Sequence[str]) -> list[Expiry]:
    """Return the expiries of the constraints with these IDs."""
    expiries = []
    for constraint in cib.root.iterfind("configuration/constraints/rsc_location"):
        for element in constraint.iter("date_expression") if constraint.get("id") in constraints else ():
            with suppress(KeyError, ValueError):
                expiries.append(Expiry(element.attrib["id"], datetime.fromisoformat(element.attrib["end"]).timestamp()))
    return expiries


def lifetime_of(cib: CibCopy, subject: str) -> float:
    """Return for how many seconds the constraints on a primitive, group, clone or bundle last without a renewal.

    They outlast a switchover that has begun. Without them, Pacemaker would promote the former primary again, which
    still has the highest score. With PAF, that promotion fails.
    """
    seconds = float(MOVE_LIFETIME)
    for element in cib.root.iterfind("configuration/resources//*"):
        for primitive in element.iter("primitive") if element.get("id") == subject else ():
            name = primitive.get("id", "")
            if not is_true(cib.config.config(name).meta_value("promotable")):
                continue
            tasks = ["demote", "promote"]
            if traits_of(cib.config.agents.get(name, "")).stops_former_primary:
                tasks.append("stop")
            seconds += sum(operation_timeout(cib, name, task) for task in tasks)
    return seconds
