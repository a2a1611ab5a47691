"""Reads the primitives of a CIB, with the settings that they inherit. Pure."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import field, replace
from itertools import pairwise
from xml.etree import ElementTree as ET

from corotui.classes import dataclass
from corotui.cluster.limits import MAX_NAME
from corotui.cluster.password_syntax import is_secret_name
from corotui.cluster.text import one_line, parse_int
from corotui.patterns import regex
from corotui.stack.pacemaker.agents import AGENT_PARAMETERS
from corotui.stack.pacemaker.cib import FenceDevice
from corotui.stack.pacemaker.cib_sets import PairSets
from corotui.stack.pacemaker.resource_config import Dependency, DependencyKind, ResourceConfig, Setting
from corotui.stack.pacemaker.values import PROMOTED_ROLES, attribute_of, parse_boolean, parse_seconds

_META = regex(
    r"target-role|is-managed|maintenance|migration-threshold|multiple-active|allow-unhealthy-nodes|requires|provides"
    r"|remote-node|promotable|clone-min|clone-node-max|(clone|promoted|master)-max|container-attribute-target"
    r"|resource-stickiness|failure-timeout|corotui-paused"
)
_PUBLIC_PARAMETERS = regex(
    r"ip|ipaddr|nic|cidr_netmask|device|directory|fstype|host_list|name|config|configfile|server|port|pgdata|datadir"
    r"|interface|binary|binfile|vgname|volgrpname|drbd_resource|reconnect_interval|socket|pid|pid_?file|user|pgdba"
    r"|log|log_?file|errlogfile|log_?dir|pgctl|psql|bindir|httpd|conf|config_?file|conffile|system_user|repuser|pghost|pgport"
)
"""The parameters that are known to hold no secret. All others are neither shown nor stored."""
_FENCING_OPTIONS = regex(r"pcmk_\w+|delay|timeout")
_COLLECTIONS = ("group", "clone", "master", "bundle")
DEFAULT_TIMEOUT = 20.0  # seconds, for an action without a timeout
_SEPARATOR = regex(r"[\s,;]+")
_MAP_ENTRY = regex(r"(?:\\.|[^\s;])+")
_MAP_PART = regex(r"((?:\\.|[^\\:=])*+)([:=]?)")


@dataclass(frozen=True, slots=True)
class Primitive:
    """A primitive resource while the CIB is being read."""

    name: str
    agent: str
    config: ResourceConfig
    parameters: Mapping[str, str] = field(repr=False)
    """All parameters, including passwords."""
    is_undecided: bool = False
    """True if a parameter depends on a rule that could not be evaluated."""
    operations: Sequence[Mapping[str, str]] = ()
    """The settings of each configured operation, without the operation defaults."""


def read_primitives(root: ET.Element, sets: PairSets) -> Iterator[Primitive]:
    """Yield the primitives in the order of the configuration."""
    templates = {template.get("id"): template for template in root.iterfind("configuration/resources/template")}
    defaults = _settings(sets.values(root.iterfind("configuration/rsc_defaults/meta_attributes")), "")
    action_defaults = sets.values(root.iterfind("configuration/op_defaults/meta_attributes"))
    stack = [(element, defaults) for element in reversed(root.findall("configuration/resources/*"))]
    while stack:
        element, inherited = stack.pop()
        name = attribute_of(element, "id")
        template = templates.get(element.get("template", ""))
        sources = [element] if template is None else [element, template]
        own = _implied_meta(element) | _values(sets, sources, "meta_attributes")
        meta = _inherit(inherited, _settings(own, name))
        if element.tag in _COLLECTIONS:
            stack += [(child, meta) for child in reversed(element) if child.tag in ("primitive", *_COLLECTIONS)]
        elif element.tag == "primitive":
            agent = ":".join(filter(None, (attribute_of(sources[-1], part) for part in ("class", "provider", "type"))))
            parameters = _values(sets, sources, "instance_attributes")
            operations = list(_operations(sets, sources))
            config = _config(sets, sources, meta, parameters, [action_defaults | item for item in operations])
            is_undecided = any(sets.undecided(source.findall("instance_attributes")) for source in sources)
            yield Primitive(name, agent, replace(config, agent=agent), parameters, is_undecided, operations)


def _values(sets: PairSets, sources: Sequence[ET.Element], tag: str) -> dict[str, str]:
    """Return the values of a primitive, which override those of its template."""
    values: dict[str, str] = {}
    for source in reversed(sources):
        values |= sets.values(source.findall(tag))
    return values


def _implied_meta(element: ET.Element) -> dict[str, str]:
    """Return the meta attributes that the old `master` element and a bundle's container element stand for."""
    if element.tag == "master":
        return {"promotable": "true"}
    if element.tag == "bundle":
        for container in element:
            count = container.get("promoted-max") or container.get("masters")
            if parse_int(count):
                return {"promotable": "true", "promoted-max": count or ""}
    return {}


def _settings(values: Mapping[str, str], owner: str) -> dict[str, Setting]:
    return {name: Setting(value[:MAX_NAME], owner) for name, value in values.items() if _META.fullmatch(name)}


def _inherit(inherited: Mapping[str, Setting], own: Mapping[str, Setting]) -> dict[str, Setting]:
    """Combine meta attributes. A member cannot override that its group or clone is stopped."""
    meta = {**inherited, **own}
    role = inherited.get("target-role")
    if role is not None and role.owner and role.value.lower() == "stopped":
        meta["target-role"] = role
    return meta


def _config(
    sets: PairSets,
    sources: Sequence[ET.Element],
    meta: Mapping[str, Setting],
    parameters: Mapping[str, str],
    actions: Sequence[Mapping[str, str]],
) -> ResourceConfig:
    monitors = list(filter(_is_recurring_monitor, actions))
    public = {}
    others = {}
    for name, value in parameters.items():
        if name in AGENT_PARAMETERS or _PUBLIC_PARAMETERS.fullmatch(name):
            public[name] = value[:MAX_NAME]
        elif not is_secret_name(name):
            others[name] = value[:MAX_NAME]
    return ResourceConfig(
        meta,
        public,
        {name: parse_int(value) or 0 for name, value in _values(sets, sources, "utilization").items()},
        {one_line(action.get("name", "")): one_line(action["on-fail"]) for action in actions if "on-fail" in action},
        is_monitored=bool(monitors),
        is_primary_monitored=any(monitor.get("role", "").lower() in PROMOTED_ROLES for monitor in monitors),
        detection_seconds=min(map(_detection_seconds, monitors), default=0.0),
        monitor_interval=max(map(_interval, monitors), default=0.0),
        other_parameters=others,
    )


def _operations(sets: PairSets, sources: Sequence[ET.Element]) -> Iterator[dict[str, str]]:
    for source in sources:
        for operations in source.findall("operations"):
            for operation in sets.resolve(operations):
                yield sets.values(operation.findall("meta_attributes")) | operation.attrib


def _is_recurring_monitor(action: Mapping[str, str]) -> bool:
    is_enabled = parse_boolean(action.get("enabled"), default=True)
    return action.get("name") == "monitor" and is_enabled and parse_seconds(action.get("interval", "0")) != 0


def _interval(monitor: Mapping[str, str]) -> float:
    return parse_seconds(monitor.get("interval")) or 0.0


def _detection_seconds(monitor: Mapping[str, str]) -> float:
    return _interval(monitor) + (parse_seconds(monitor.get("timeout")) or DEFAULT_TIMEOUT)


def read_group_dependencies(root: ET.Element, sets: PairSets) -> Iterator[Dependency]:
    """Yield the dependency of each group member on the previous member."""
    for group in root.iterfind("configuration/resources//group"):
        meta = sets.values(group.findall("meta_attributes"))
        if all(parse_boolean(meta.get(name), default=True) for name in ("ordered", "collocated")):
            members = [attribute_of(member, "id") for member in group.iterfind("primitive")]
            for earlier, later in pairwise(members):
                yield Dependency(DependencyKind.GROUP, attribute_of(group, "id"), later, earlier)


def as_fence_device(primitive: Primitive) -> FenceDevice:
    """Return the fence device that a primitive of the class stonith defines."""
    parameters = primitive.parameters
    options = {name: value for name, value in parameters.items() if _FENCING_OPTIONS.fullmatch(name)}
    return FenceDevice(
        primitive.name,
        primitive.agent.removeprefix("stonith:"),
        _hosts(parameters),
        is_disabled=primitive.config.meta_value("target-role") == "stopped",
        options=options,
        unfences="unfencing" in (primitive.config.meta_value("provides"), parameters.get("provides")),
        plug=parameters.get("plug") or parameters.get("port", ""),
    )


def _hosts(options: Mapping[str, str]) -> tuple[str, ...] | None:
    """Return the static host list of a device, or None if the device is asked (fenced_commands.c, target_list_type)."""
    has_list = bool(options.get("pcmk_host_list") or options.get("pcmk_host_map"))
    check = options.get("pcmk_host_check") or ("static-list" if has_list else "dynamic-list")
    if check.lower() != "static-list":
        return None
    listed = split_names(options.get("pcmk_host_list", ""))
    mapped = parse_host_map(options.get("pcmk_host_map", ""))
    return tuple(dict.fromkeys((*listed, *mapped)))


def parse_host_map(text: str) -> dict[str, str]:
    """Return the plug of each node in a `pcmk_host_map` (fenced_commands.c, build_port_aliases, 2.1).

    In an entry with several separators, such as node1:vm:101, the fencer takes the last name: it maps vm to 101.
    """
    plugs = {}
    for entry in _MAP_ENTRY.findall(text):
        node = ""
        for part, separator in _MAP_PART.findall(entry):
            if separator:
                node = part or node
                continue
            if node:
                plugs[node] = part.replace("\\", "")
            break
    return plugs


def split_names(text: str) -> tuple[str, ...]:
    """Return the names in a list of nodes or devices."""
    return tuple(filter(None, _SEPARATOR.split(text)))
