"""Reads the parts of the CIB that decide where resources run. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise
from xml.etree import ElementTree as ET

from corotui.cluster.text import one_line, parse_int
from corotui.doctor.pacemaker.constraints import read_dependencies, read_locations
from corotui.doctor.pacemaker.model import (
    PROBE,
    AgentAction,
    Dependency,
    DependencyKind,
    ResourceConfig,
    SchedulerInput,
    Setting,
)
from corotui.pacemaker.cib import Cib, parse_cib
from corotui.pacemaker.scenario import PROMOTION_SCORE, CibCopy
from corotui.pacemaker.status_resources import attribute_of, resource_id
from corotui.pacemaker.values import parse_boolean, parse_score, parse_seconds

_OPTIONS = re.compile(r"symmetric-cluster|placement-strategy|node-health-\w+|dc-deadtime|transition-delay")
_META = re.compile(
    r"target-role|is-managed|maintenance|migration-threshold|multiple-active|allow-unhealthy-nodes|requires"
    r"|(clone|promoted|master)-max"
)
_PUBLIC_PARAMETERS = re.compile(
    r"ip|ipaddr|nic|cidr_netmask|device|directory|fstype|host_list|name|config|configfile|server|port|pgdata|datadir"
    r"|interface|binary|binfile|vgname|volgrpname|drbd_resource"
)
_PLACEMENT_ATTRIBUTES = re.compile(rf"standby|#health.*|{PROMOTION_SCORE}.*|.*-(data-)?status|hana_\w+_(state|roles)")
_FAIL_COUNT = "fail-count-"
_PENDING = "-1"  # the values of op-status (enum pcmk_exec_status)
_TIMED_OUT = "2"
_PROBE_RESULTS = (0, 7, 8, 190, 191)  # running, stopped, promoted or degraded, none of which is a failure
_COLLECTIONS = ("group", "clone", "master", "bundle")
_MAX_REASON = 240


def read_scheduler_input(cib: CibCopy) -> SchedulerInput:
    """Return the placement settings and the failures in a CIB, without any secret."""
    root = cib.root()
    locations = tuple(read_locations(root))
    in_rules = {name for location in locations for name in location.attributes}
    in_rules |= {attribute_of(level, "target-attribute") for level in root.iter("fencing-level")}
    attributes = _node_attributes(root)
    options = _pairs(root.iterfind("configuration/crm_config/cluster_property_set"))
    actions = sorted(_actions(root), key=lambda pair: pair[1].node)
    return SchedulerInput(
        fencing=parse_cib(cib.xml.decode(errors="replace")) or Cib(),
        options={name: value.lower() for name, value in options.items() if _OPTIONS.fullmatch(name)},
        resources=dict(_resources(root)),
        locations=locations,
        dependencies=(*_group_dependencies(root), *read_dependencies(root)),
        attributes={
            node: {name: values[name] for name in values if name in in_rules or _PLACEMENT_ATTRIBUTES.fullmatch(name)}
            for node, values in attributes.items()
        },
        capacities={
            attribute_of(node, "uname"): _utilization(node) for node in root.iterfind("configuration/nodes/node")
        },
        fail_counts=_fail_counts(attributes),
        failures=tuple(action for element, action in actions if _is_failure(element, action)),
        pending=tuple(action for element, action in actions if element.get("op-status") == _PENDING),
        locks={
            attribute_of(history, "id"): attribute_of(state, "uname")
            for state in root.iterfind("status/node_state")
            for history in state.iter("lrm_resource")
            if parse_int(history.get("shutdown-lock"))
        },
        booth_tickets=tuple(attribute_of(state, "id") for state in root.iter("ticket_state") if state.get("expires")),
    )


def _pairs(sets: Iterator[ET.Element]) -> dict[str, str]:
    """Return the values of attribute sets. The first value wins, and sets that depend on a rule are ignored."""
    pairs = [pair for element in sets if element.find("rule") is None for pair in element.iterfind("nvpair")]
    return {attribute_of(pair, "name"): attribute_of(pair, "value") for pair in reversed(pairs)}


def _utilization(element: ET.Element) -> dict[str, int]:
    return {name: parse_int(value) or 0 for name, value in _pairs(element.iterfind("utilization")).items()}


def _node_attributes(root: ET.Element) -> dict[str, dict[str, str]]:
    """Return each node's attributes. A transient value overrides a permanent one."""
    attributes: dict[str, dict[str, str]] = {}
    for node in (*root.iterfind("configuration/nodes/node"), *root.iterfind("status/node_state")):
        attributes.setdefault(attribute_of(node, "uname"), {}).update(_pairs(node.iterfind(".//instance_attributes")))
    return attributes


def _fail_counts(attributes: Mapping[str, Mapping[str, str]]) -> dict[str, dict[str, int]]:
    """Add up the attributes "fail-count-RESOURCE#ACTION_INTERVAL" of each resource and node."""
    counts: dict[str, dict[str, int]] = {}
    for node, values in attributes.items():
        for name, value in values.items():
            if name.startswith(_FAIL_COUNT) and (count := parse_score(value)) > 0:
                by_node = counts.setdefault(resource_id(name.removeprefix(_FAIL_COUNT).partition("#")[0]), {})
                by_node[node] = by_node.get(node, 0) + count
    return counts


def _resources(root: ET.Element) -> Iterator[tuple[str, ResourceConfig]]:
    templates = {template.get("id"): template for template in root.iterfind("configuration/resources/template")}
    defaults = _pairs(root.iterfind("configuration/rsc_defaults/meta_attributes"))
    action_defaults = _pairs(root.iterfind("configuration/op_defaults/meta_attributes"))
    stack = [(element, _settings(defaults, "")) for element in root.iterfind("configuration/resources/*")]
    while stack:
        element, inherited = stack.pop()
        name = attribute_of(element, "id")
        template = templates.get(element.get("template", ""))
        sources = [element] if template is None else [element, template]
        own = _settings(_pairs(child for source in sources for child in source.iterfind("meta_attributes")), name)
        meta = _inherit(inherited, own)
        if element.tag in _COLLECTIONS:
            stack += [(child, meta) for child in element if child.tag in ("primitive", *_COLLECTIONS)]
        elif element.tag == "primitive":
            yield name, _primitive(sources, meta, action_defaults)


def _settings(values: Mapping[str, str], owner: str) -> dict[str, Setting]:
    return {name: Setting(value, owner) for name, value in values.items() if _META.fullmatch(name)}


def _inherit(inherited: Mapping[str, Setting], own: Mapping[str, Setting]) -> dict[str, Setting]:
    """Combine meta attributes. A member cannot override that its group or clone is stopped."""
    role = inherited.get("target-role")
    is_parent_stopped = role is not None and bool(role.owner) and role.value.lower() == "stopped"
    return {**inherited, **own, **({"target-role": role} if role and is_parent_stopped else {})}


def _primitive(
    sources: Sequence[ET.Element], meta: Mapping[str, Setting], action_defaults: Mapping[str, str]
) -> ResourceConfig:
    parameters = _pairs(child for source in sources for child in source.iterfind("instance_attributes"))
    actions = [
        {**action_defaults, **_pairs(action.iterfind("meta_attributes")), **action.attrib}
        for source in sources
        for action in source.iterfind("operations/op")
    ]
    has_shared_actions = any(source.find("operations[@id-ref]") is not None for source in sources)
    return ResourceConfig(
        meta,
        {name: value for name, value in parameters.items() if _PUBLIC_PARAMETERS.fullmatch(name)},
        {name: amount for source in reversed(sources) for name, amount in _utilization(source).items()},
        {one_line(action.get("name", "")): one_line(action["on-fail"]) for action in actions if "on-fail" in action},
        is_monitored=has_shared_actions or any(map(_is_recurring_monitor, actions)),
    )


def _is_recurring_monitor(action: Mapping[str, str]) -> bool:
    is_enabled = parse_boolean(action.get("enabled"), default=True)
    return action.get("name") == "monitor" and is_enabled and parse_seconds(action.get("interval", "0")) != 0


def _group_dependencies(root: ET.Element) -> Iterator[Dependency]:
    for group in root.iterfind("configuration/resources//group"):
        meta = _pairs(group.iterfind("meta_attributes"))
        if all(parse_boolean(meta.get(name), default=True) for name in ("ordered", "collocated")):
            members = [attribute_of(member, "id") for member in group.iterfind("primitive")]
            for earlier, later in pairwise(members):
                yield Dependency(DependencyKind.GROUP, attribute_of(group, "id"), later, earlier)


def _actions(root: ET.Element) -> Iterator[tuple[ET.Element, AgentAction]]:
    for state in root.iterfind("status/node_state"):
        for history in state.iter("lrm_resource"):
            for element in history.iterfind("lrm_rsc_op"):
                yield element, _action(resource_id(attribute_of(history, "id")), attribute_of(state, "uname"), element)


def _action(resource: str, node: str, element: ET.Element) -> AgentAction:
    task = attribute_of(element, "operation")
    interval = (parse_int(element.get("interval")) or 0) / 1000
    if task == "asyncmon":  # a failure that was reported with `crm_resource --fail`
        task = "monitor"
    elif task == "monitor" and not interval:
        task = PROBE
    return AgentAction(
        resource,
        node,
        task,
        at=parse_int(element.get("last-rc-change")) or 0,
        seconds=(parse_int(element.get("exec-time")) or 0) / 1000,
        interval=interval,
        exit_code=parse_int(element.get("rc-code")) or 0,
        timed_out=element.get("op-status") == _TIMED_OUT,
        reason=one_line(element.get("exit-reason", ""), limit=_MAX_REASON),
    )


def _is_failure(element: ET.Element, action: AgentAction) -> bool:
    """Pacemaker also records a probe as a failure if it unexpectedly found the resource running."""
    is_harmless = action.task == PROBE and action.exit_code in _PROBE_RESULTS and not action.timed_out
    return element.get("id", "").endswith("_last_failure_0") and not is_harmless
