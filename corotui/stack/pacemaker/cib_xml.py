"""The reader of Pacemaker's configuration (the CIB). Pure, except that date rules use the current time.

The XML holds passwords. It stays in a `CibCopy` in memory, and only values that hold no secret are copied from it.
"""

import time
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import field, replace
from functools import cached_property
from xml.etree import ElementTree as ET

from corotui.classes import dataclass
from corotui.cluster.cib_secrets import remember_secrets
from corotui.cluster.limits import MAX_NAME
from corotui.cluster.text import parse_int
from corotui.patterns import regex
from corotui.stack.pacemaker.cib import REMOTE_AGENT, Cib, FencingLevel
from corotui.stack.pacemaker.cib_constraints import (
    read_aliases,
    read_dependencies,
    read_locations,
    read_orders,
    read_standby_followers,
    read_tickets,
)
from corotui.stack.pacemaker.cib_history import (
    FAIL_COUNT,
    AgentOperation,
    CibHistory,
    NodeAttribute,
    failed_resource,
    read_history,
    read_operations,
)
from corotui.stack.pacemaker.cib_resources import (
    Primitive,
    as_fence_device,
    read_group_dependencies,
    read_primitives,
    split_names,
)
from corotui.stack.pacemaker.cib_sets import PairSets
from corotui.stack.pacemaker.fence_standby import awaits_fencing
from corotui.stack.pacemaker.resource_config import AgentAction
from corotui.stack.pacemaker.values import (
    PROMOTION_SCORE,
    attribute_of,
    parse_boolean,
    parse_score,
    parse_seconds,
    parse_xml,
    version_numbers,
)

_PLACEMENT_OPTIONS = regex(
    r"symmetric-cluster|placement-strategy|node-health-\w+|dc-deadtime|transition-delay|shutdown-lock"
    r"|hana_\w+_site_sr(Hook|Poll|Mode)_.+"
)
_RESET_OPTIONS = regex(r"(stonith|fencing)-(enabled|watchdog-timeout)|startup-fencing|no-quorum-policy")
_PLACEMENT_ATTRIBUTES = regex(
    rf"shutdown|standby|#health.*|{PROMOTION_SCORE}.*|.*-(data-)?status|hana_\w+_(state|roles|site|srmode)"
    r"|.*-(last-committed|bootstrap)"
)
RENAMING_RELEASE = (3, 0, 2)
"""The release that renamed the stonith-* options to fencing-*. Earlier releases ignore the new names."""
_RENAMING_FEATURE_SET = (3, 20, 5)


@dataclass(frozen=True)  # no slots: cached properties
class CibCopy:
    """A copy of the CIB. It can contain passwords, so it must never be logged or stored."""

    xml: bytes = field(repr=False)

    def new_tree(self) -> ET.Element:
        """Return an element tree that the caller may edit."""
        root = parse_xml(self.xml)
        return ET.Element("cib") if root is None else root

    @cached_property
    def root(self) -> ET.Element:
        """The element tree, which must not be edited."""
        return self.new_tree()

    @property
    def is_valid(self) -> bool:
        """True if the XML is a CIB with a configuration section."""
        return self.root.tag == "cib" and self.root.find("configuration") is not None

    @cached_property
    def history(self) -> CibHistory:
        """The transient attributes and operations."""
        return read_history(self.root)

    @property
    def operations(self) -> tuple[AgentOperation, ...]:
        """The operations that the nodes still remember, newest first."""
        return read_operations(self.root)

    @cached_property
    def config(self) -> Cib:
        """The configuration, and the parts of the status that decide where resources run."""
        return _read_cib(self.root, self.history, time.time())

    @cached_property
    def configured_operations(self) -> Mapping[str, Sequence[Mapping[str, str]]]:
        """The settings of each operation of each primitive, without the operation defaults."""
        primitives = read_primitives(self.root, PairSets(self.root, time.time()))
        return {primitive.name: primitive.operations for primitive in primitives}

    @cached_property
    def parameters(self) -> Mapping[str, Mapping[str, str]]:
        """All parameters of each primitive, including its passwords."""
        primitives = read_primitives(self.root, PairSets(self.root, time.time()))
        return {primitive.name: primitive.parameters for primitive in primitives}

    @property
    def decisive_attributes(self) -> tuple[NodeAttribute, ...]:
        """The transient attributes that decide where resources run: promotion scores, and those that rules use."""
        used = self.config.rule_attributes
        attributes = self.history.attributes
        return tuple(item for item in attributes if item.name in used or item.name.startswith(PROMOTION_SCORE))


def parse_cib(data: bytes | str) -> CibCopy | None:
    """Return a copy of the CIB, or None if `data` is not a CIB. The status section may be missing.

    From now on, the CIB's passwords are removed from all output, even if the CIB is incomplete.
    """
    copy = CibCopy(data.encode(errors="replace") if isinstance(data, str) else data)
    remember_secrets(copy.xml.partition(b"</configuration>")[0].decode(errors="replace"))
    return copy if copy.is_valid else None


def _read_cib(root: ET.Element, history: CibHistory, now: float) -> Cib:
    sets = PairSets(root, now)
    property_sets = root.findall("configuration/crm_config/cluster_property_set")
    options = {name: value[:MAX_NAME] for name, value in sets.values(property_sets).items()}
    prefix = _option_prefix(root, options)

    def fencing(name: str) -> str | None:
        return options.get(f"{prefix}-{name}", options.get(f"stonith-{name}"))

    primitives = list(read_primitives(root, sets))
    devices = [primitive for primitive in primitives if primitive.agent.startswith("stonith:")]
    others = [primitive for primitive in primitives if not primitive.agent.startswith("stonith:")]
    aliases = read_aliases(root)
    locations = tuple(read_locations(root, aliases))
    relations = (*read_group_dependencies(root, sets), *read_dependencies(root, aliases))
    levels = tuple(map(_level, root.iterfind("configuration/fencing-topology/fencing-level")))
    nodes = {attribute_of(node, "uname"): node for node in root.iterfind("configuration/nodes/node")}
    permanent = {name: sets.values(node.findall("instance_attributes")) for name, node in nodes.items()}
    attributes = _node_attributes(root, sets, permanent)
    in_rules = attributes_in_rules(root)
    policy = options.get("no-quorum-policy", "stop").lower()
    return Cib(
        version=tuple(parse_int(root.get(name)) or 0 for name in ("admin_epoch", "epoch", "num_updates")),
        is_fencing_enabled=parse_boolean(fencing("enabled"), default=True),
        has_startup_fencing=parse_boolean(options.get("startup-fencing"), default=True),
        no_quorum_policy="fence" if policy == "suicide" else policy,
        has_watchdog=parse_boolean(options.get("have-watchdog"), default=False),
        fencing_timeout=parse_seconds(fencing("timeout")) or 60.0,
        watchdog_timeout=parse_seconds(fencing("watchdog-timeout")) or 0.0,
        priority_fencing_delay=parse_seconds(options.get("priority-fencing-delay")) or 0.0,
        fencing_action="off" if fencing("action") in ("off", "poweroff") else "reboot",
        option_prefix=prefix,
        undecided_options=tuple(filter(_RESET_OPTIONS.fullmatch, sets.undecided(property_sets))),
        devices=tuple(map(as_fence_device, devices)),
        levels=levels,
        tickets=tuple(read_tickets(root, aliases)),
        node_names=dict(_node_names(nodes)),
        remote_nodes=tuple(_remote_nodes(root, others)),
        agents={primitive.name: primitive.agent for primitive in others},
        options={name: value.lower() for name, value in options.items() if _PLACEMENT_OPTIONS.fullmatch(name)},
        resources={primitive.name: primitive.config for primitive in primitives},
        locations=locations,
        probes_everywhere=_probes_everywhere(root, options),
        dependencies=tuple(relation for relation in relations if relation.is_mandatory),
        preferences=tuple(relation for relation in relations if not relation.is_mandatory),
        standby_followers=tuple(read_standby_followers(root)),
        awaiting_fencing=tuple(name for name, node in nodes.items() if awaits_fencing(node)),
        orders=tuple(read_orders(root, aliases)),
        node_parameters=_node_parameters(others, nodes),
        attributes={node: _placement_attributes(values, in_rules) for node, values in attributes.items()},
        permanent_attributes={node: tuple(values) for node, values in permanent.items()},
        rule_attributes=tuple(sorted(in_rules.difference(*permanent.values()))),
        capacities={name: _capacity(sets, node) for name, node in nodes.items()},
        fail_counts=_fail_counts(attributes),
        failures=tuple(_counted(failure, attributes.get(failure.node, {})) for failure in history.failures),
        pending=history.pending,
        locks=history.locks,
        booth_tickets=tuple(attribute_of(state, "id") for state in root.iter("ticket_state") if state.get("expires")),
    )


def _option_prefix(root: ET.Element, options: Mapping[str, str]) -> str:
    """Return "fencing" if the Pacemaker that wrote the CIB knows the new names of the fencing options."""
    if "dc-version" in options:
        is_new = version_numbers(options["dc-version"]) >= RENAMING_RELEASE
    else:
        is_new = version_numbers(root.get("crm_feature_set", "")) >= _RENAMING_FEATURE_SET
    return "fencing" if is_new else "stonith"


def _probes_everywhere(root: ET.Element, options: Mapping[str, str]) -> bool:
    for location in root.iterfind("configuration/constraints/rsc_location"):
        if location.get("resource-discovery", "always") != "always":
            return False
    return parse_boolean(options.get("enable-startup-probes"), default=True)


def _level(element: ET.Element) -> FencingLevel:
    attribute = attribute_of(element, "target-attribute")
    return FencingLevel(
        parse_int(element.get("index")) or 0,
        split_names(attribute_of(element, "devices")),
        target=attribute_of(element, "target"),
        pattern=attribute_of(element, "target-pattern"),
        attribute=(attribute, attribute_of(element, "target-value")) if attribute else None,
    )


def _node_names(nodes: Mapping[str, ET.Element]) -> Iterator[tuple[int, str]]:
    """Yield the ID and name of each cluster node. A node without a numeric ID gets a negative number."""
    for position, (name, node) in enumerate(nodes.items(), 1):
        if node.get("type") != "remote":
            yield parse_int(node.get("id")) or -position, name


def _remote_nodes(root: ET.Element, primitives: Sequence[Primitive]) -> Iterator[str]:
    for primitive in primitives:
        if primitive.agent == REMOTE_AGENT:
            yield primitive.name
        elif guest := primitive.config.meta.get("remote-node"):
            yield guest.value
    for bundle in root.iterfind("configuration/resources/bundle"):
        yield attribute_of(bundle, "id")


def _node_parameters(primitives: Sequence[Primitive], nodes: Collection[str]) -> dict[str, tuple[tuple[str, str], ...]]:
    found: dict[str, list[tuple[str, str]]] = {}
    for primitive in primitives:
        for name, value in primitive.parameters.items():
            for word in dict.fromkeys(split_names(value)):
                if word in nodes:
                    found.setdefault(word, []).append((primitive.name, name))
    return {node: tuple(parameters) for node, parameters in found.items()}


def attributes_in_rules(root: ET.Element) -> set[str]:
    """Return the node attributes that rules, colocations and fencing levels read, except those that are built in."""
    names = set()
    for element in root.iterfind("configuration//*"):
        for key in ("attribute", "score-attribute", "node-attribute", "target-attribute"):
            if key in element.attrib:
                names.add(attribute_of(element, key))
    return {name for name in names if name and not name.startswith(("#", FAIL_COUNT))}


def _node_attributes(
    root: ET.Element, sets: PairSets, permanent: Mapping[str, Mapping[str, str]]
) -> dict[str, dict[str, str]]:
    """Return the attributes of each node, including remote nodes. A transient value overrides a permanent one."""
    attributes = {node: dict(values) for node, values in permanent.items()}
    for state in root.iterfind("status/node_state"):
        values = sets.values(state.iterfind("transient_attributes/instance_attributes"))
        attributes.setdefault(attribute_of(state, "uname"), {}).update(values)
    return attributes


def _placement_attributes(values: Mapping[str, str], in_rules: Collection[str]) -> dict[str, str]:
    kept = {}
    for name, value in values.items():
        if name in in_rules or _PLACEMENT_ATTRIBUTES.fullmatch(name):
            kept[name] = value[:MAX_NAME]
    return kept


def _capacity(sets: PairSets, node: ET.Element) -> dict[str, int]:
    return {name: parse_int(value) or 0 for name, value in sets.values(node.findall("utilization")).items()}


def _counted(failure: AgentAction, attributes: Mapping[str, str]) -> AgentAction:
    """Add the fail count of the action, which Pacemaker keeps for each interval."""
    count = 0
    for name, value in attributes.items():
        is_of_resource = name.startswith(FAIL_COUNT) and failed_resource(name) == failure.resource
        if is_of_resource and name.partition("#")[2].rpartition("_")[0] == failure.task:
            count += parse_score(value)
    return replace(failure, count=count)


def _fail_counts(attributes: Mapping[str, Mapping[str, str]]) -> dict[str, dict[str, int]]:
    """Add up the fail counts of all actions of each resource and node."""
    counts: dict[str, dict[str, int]] = {}
    for node, values in attributes.items():
        for name, value in values.items():
            if name.startswith(FAIL_COUNT) and (count := parse_score(value)) > 0:
                by_node = counts.setdefault(failed_resource(name), {})
                by_node[node] = by_node.get(node, 0) + count
    return counts
