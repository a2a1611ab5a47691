"""Reads the constraints of a CIB. Pure."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import combinations, pairwise, product
from xml.etree import ElementTree as ET

from corotui.cluster.text import one_line
from corotui.stack.pacemaker.cib import TicketRule
from corotui.stack.pacemaker.resource_config import ActionOrder, Dependency, DependencyKind, Location, LocationRule
from corotui.stack.pacemaker.values import (
    INFINITY,
    PROMOTED_ROLES,
    UNPROMOTED_ROLES,
    attribute_of,
    flag_of,
    parse_boolean,
    parse_score,
)

_PROMOTED = (*PROMOTED_ROLES, "promote")  # the roles and the action
_MAX_RULE = 200  # characters
_MAX_RULE_DEPTH = 4
_MAX_SET = 50  # resources; a set relates each pair of its members

Aliases = Mapping[str, Sequence[str]]
"""The resources that each tag and each template stands for in a constraint."""


def read_aliases(root: ET.Element) -> Aliases:
    """Return the resources of each tag and template."""
    aliases: dict[str, list[str]] = {}
    for reference in root.iterfind("configuration/tags/tag"):
        aliases[attribute_of(reference, "id")] = [attribute_of(member, "id") for member in reference]
    for primitive in root.iterfind("configuration/resources//primitive[@template]"):
        aliases.setdefault(attribute_of(primitive, "template"), []).append(attribute_of(primitive, "id"))
    return aliases


def _subjects(constraint: ET.Element, aliases: Aliases) -> list[str]:
    """Return the resources of a location or ticket constraint. A constraint with a pattern has one, named ""."""
    names = [attribute_of(reference, "id") for reference in constraint.iter("resource_ref")]
    return [member for name in names or [attribute_of(constraint, "rsc")] for member in aliases.get(name, [name])]


def read_tickets(root: ET.Element, aliases: Aliases) -> Iterator[TicketRule]:
    """Yield the ticket constraints. Each resource set gives one rule, because it has its own role."""
    granted = {attribute_of(state, "id") for state in root.iter("ticket_state") if flag_of(state, "granted")}
    for element in root.iterfind("configuration/constraints/rsc_ticket"):
        ticket = attribute_of(element, "ticket")
        policy = attribute_of(element, "loss-policy") or "stop"
        for part in element.findall("resource_set") or [element]:
            names_promotion = _is_promoted(part, "role") or _is_promoted(part, "rsc-role")
            yield TicketRule(
                ticket,
                tuple(_subjects(part, aliases)),
                policy,
                is_granted=ticket in granted,
                # With "stop", no instance runs without the ticket, whatever the role (pcmk_sched_tickets.c).
                for_promotion=names_promotion and policy != "stop",
            )


def read_locations(root: ET.Element, aliases: Aliases) -> Iterator[Location]:
    """Yield the location constraints. A constraint for a resource set is yielded once for each member."""
    definitions = {rule.get("id"): rule for rule in root.iterfind("configuration//rule[@id]")}
    for element in root.iterfind("configuration/constraints/rsc_location"):
        rules = tuple(_rule(definitions.get(rule.get("id-ref"), rule), element) for rule in element.iterfind("rule"))
        used = [attribute_of(part, key) for part in element.iter() for key in ("attribute", "score-attribute")]
        for resource in _subjects(element, aliases):
            yield Location(
                attribute_of(element, "id"),
                resource,
                attribute_of(element, "node"),
                parse_score(element.get("score", "")),
                one_line(" or ".join(map(_condition, element.iterfind("rule"))), limit=_MAX_RULE),
                tuple(attribute_of(rule, "id") for rule in element.iter("rule")),
                tuple(dict.fromkeys(name for name in used if name and (name[0] != "#" or name.startswith("#health")))),
                for_promotion=any(_is_promoted(part, "role") for part in element.iter()),
                is_probed=element.get("resource-discovery") != "never",
                is_exclusive=element.get("resource-discovery") == "exclusive",
                has_date=element.find(".//date_expression") is not None,
                is_recurring=any("years" not in part.attrib for part in element.iter("date_spec")),
                rules=rules,
                has_end=_has_end(element),
            )


def _has_end(constraint: ET.Element) -> bool:
    periods = list(constraint.iter("date_expression"))
    return bool(periods) and all(period.get("end") or period.find("duration") is not None for period in periods)


def _rule(rule: ET.Element, constraint: ET.Element) -> LocationRule:
    return LocationRule(
        one_line(_condition(rule), limit=_MAX_RULE),
        parse_score(rule.get("score", "")),
        attribute_of(rule, "score-attribute"),
        for_promotion=_is_promoted(rule, "role") or _is_promoted(constraint, "role"),
    )


def _condition(element: ET.Element, depth: int = 0) -> str:
    """Return a rule or one of its expressions in the syntax of pcs and crmsh."""
    operation = element.get("operation", "")
    if element.tag == "date_expression":
        limits = [f"{key}={value}" for part in element for key, value in part.items() if key != "id"]
        return " ".join(filter(None, ("date", operation, element.get("start"), element.get("end"), *limits)))
    if element.tag == "expression" and operation.endswith("defined"):
        return f"{operation} {element.get('attribute', '')}"
    if element.tag == "expression":
        return f"{element.get('attribute', '')} {operation} {element.get('value', '')}"
    if depth > _MAX_RULE_DEPTH or len(element) == 0:
        return element.get("id-ref", "…")
    text = f" {element.get('boolean-op', 'and')} ".join(_condition(child, depth + 1) for child in element)
    return f"({text})" if depth else text


def read_orders(root: ET.Element, aliases: Aliases) -> Iterator[ActionOrder]:
    """Yield each pair of actions that an order constraint relates."""
    for element in root.iterfind("configuration/constraints/rsc_order"):
        name = attribute_of(element, "id")
        kind = attribute_of(element, "kind") or ("Optional" if element.get("score") == "0" else "Mandatory")
        for (first, first_action), (then, then_action) in _ordered_actions(element):
            for earlier, later in product(aliases.get(first, [first])[:_MAX_SET], aliases.get(then, [then])[:_MAX_SET]):
                yield ActionOrder(name, earlier, first_action, later, then_action, kind)


def _ordered_actions(constraint: ET.Element) -> Iterator[tuple[tuple[str, str], tuple[str, str]]]:
    """Yield the earlier and the later action of each pair, both as a resource and the name of its action."""
    sets = constraint.findall("resource_set")
    if not sets:
        first_action = attribute_of(constraint, "first-action") or "start"
        then_action = attribute_of(constraint, "then-action") or first_action
        yield (attribute_of(constraint, "first"), first_action), (attribute_of(constraint, "then"), then_action)
    previous: list[tuple[str, str]] = []
    for element in sets:
        action = attribute_of(element, "action") or "start"
        members = [(attribute_of(member, "id"), action) for member in element.iterfind("resource_ref")][:_MAX_SET]
        if parse_boolean(element.get("sequential"), default=True):
            yield from product(previous, members[:1])
            yield from pairwise(members)
            previous = members[-1:]
        else:
            yield from product(previous, members)
            previous = members


def read_dependencies(root: ET.Element, aliases: Aliases) -> Iterator[Dependency]:
    """Yield the mandatory order constraints, and the colocations that are mandatory or have a positive score."""
    for element in root.iterfind("configuration/constraints/*"):
        score = parse_score(element.get("score", ""))
        is_mandatory = element.tag == "rsc_order" or abs(score) == INFINITY
        for relation in _relations(element):
            dependents = aliases.get(relation.dependent, [relation.dependent])[:_MAX_SET]
            needed = aliases.get(relation.needed, [relation.needed])[:_MAX_SET]
            for dependent, other in product(dependents, needed):
                yield replace(relation, dependent=dependent, needed=other, is_mandatory=is_mandatory, score=score)


def read_standby_followers(root: ET.Element) -> Iterator[str]:
    """Yield the resources that a colocation draws to an unpromoted instance, such as an address for reading."""
    for element in root.iterfind("configuration/constraints/rsc_colocation"):
        is_with_standby = element.get("with-rsc-role", "").lower() in UNPROMOTED_ROLES
        if is_with_standby and parse_score(element.get("score", "")) > 0:
            yield attribute_of(element, "rsc")


def _relations(element: ET.Element) -> Iterator[Dependency]:
    kind = _kind(element)
    if kind is None:
        return
    name = attribute_of(element, "id")
    if element.find("resource_set") is not None:
        yield from _set_dependencies(element, kind)
    elif kind is DependencyKind.ORDER:
        first_action = element.get("first-action", "start")
        then_action = element.get("then-action", first_action)
        if {first_action, then_action} <= {"start", "promote"}:
            ends = (attribute_of(element, "then"), attribute_of(element, "first"))
            yield Dependency(kind, name, *ends, first_action == "promote", then_action == "promote")
    elif element.get("with-rsc-role", "").lower() not in UNPROMOTED_ROLES:
        ends = (attribute_of(element, "rsc"), attribute_of(element, "with-rsc"))
        yield Dependency(kind, name, *ends, _is_promoted(element, "with-rsc-role"), _is_promoted(element, "rsc-role"))


def _kind(element: ET.Element) -> DependencyKind | None:
    if element.tag == "rsc_order":
        is_mandatory = element.get("kind", "Mandatory") == "Mandatory" and element.get("score") != "0"
        return DependencyKind.ORDER if is_mandatory else None
    if element.tag != "rsc_colocation" or element.get("node-attribute", "#uname") != "#uname":
        return None
    score = parse_score(element.get("score", ""))
    if score > 0:
        return DependencyKind.COLOCATION
    return DependencyKind.APART if score == -INFINITY else None


def _is_promoted(element: ET.Element, attribute: str) -> bool:
    return element.get(attribute, "").lower() in _PROMOTED


def _set_dependencies(constraint: ET.Element, kind: DependencyKind) -> Iterator[Dependency]:
    """Within a set, each member needs the previous one.

    An ordered set needs the previous set, but a colocated set needs the next one (Pacemaker Explained).
    """
    name = attribute_of(constraint, "id")
    key = "action" if kind is DependencyKind.ORDER else "role"
    sets = [item for item in constraint.iterfind("resource_set") if item.get("action") not in ("stop", "demote")]

    def members(element: ET.Element) -> list[str]:
        return [attribute_of(reference, "id") for reference in element.iterfind("resource_ref")][:_MAX_SET]

    for element in sets:
        if parse_boolean(element.get("sequential"), default=True):
            is_promoted = _is_promoted(element, key)
            pairs = combinations(members(element), 2) if kind is DependencyKind.APART else pairwise(members(element))
            yield from (Dependency(kind, name, later, earlier, is_promoted, is_promoted) for earlier, later in pairs)
    for needed, dependent in pairwise(sets if kind is DependencyKind.ORDER else reversed(sets)):
        if parse_boolean(needed.get("require-all"), default=True):
            for ends in product(members(dependent), members(needed)):
                yield Dependency(kind, name, *ends, _is_promoted(needed, key), _is_promoted(dependent, key))
