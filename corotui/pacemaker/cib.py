"""The parts of Pacemaker's configuration (the CIB) that decide who is fenced, when, and by which device."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from xml.etree import ElementTree as ET

from corotui.cluster.limits import MAX_NAME
from corotui.cluster.text import one_line, parse_int
from corotui.pacemaker.values import parse_boolean, parse_seconds

_SEPARATOR = re.compile(r"[\s,;]+")
_MAPPED_HOST = re.compile(r"(?:^|[\s;])([^\s;:=]+)[:=]")


@dataclass(frozen=True, slots=True)
class FenceDevice:
    """A fence device. Its other parameters, which include passwords, stay on the nodes."""

    name: str
    agent: str = ""
    """The fence agent, such as "fence_ipmilan"."""
    hosts: tuple[str, ...] | None = None
    """The nodes that the device can fence, or None if the configuration does not restrict them."""
    is_disabled: bool = False
    options: Mapping[str, str] = field(default_factory=dict)
    """The pcmk_* options of the device, and the agent's own delay."""

    @property
    def is_watchdog(self) -> bool:
        """True if the device only waits for diskless SBD to reset the node."""
        return self.agent == "fence_watchdog"

    @property
    def is_kdump(self) -> bool:
        """True if the device only waits for a crashed kernel to report itself, and cannot power off a node."""
        return self.agent == "fence_kdump"

    @property
    def is_sbd(self) -> bool:
        """True if the device writes a fence message to SBD's disks."""
        return self.agent in ("fence_sbd", "external/sbd")

    @property
    def has_delay(self) -> bool:
        """True if the device waits before it fences, which decides a race between two nodes."""
        delays = (self.options.get(name, "0") for name in ("pcmk_delay_base", "pcmk_delay_max", "delay"))
        return any(parse_seconds(delay) != 0 for delay in delays)

    def covers(self, node: str) -> bool:
        """True if Pacemaker would try to fence the node with this device. Pacemaker ignores the case of node names."""
        is_listed = self.hosts is None or node.lower() in map(str.lower, self.hosts)
        return is_listed and not self.is_disabled


@dataclass(frozen=True, slots=True)
class FencingLevel:
    """One level of a fencing topology. Pacemaker tries the levels in order, and all devices of a level must succeed."""

    index: int
    devices: tuple[str, ...]
    target: str = ""
    """The node to which the level applies, or "" if it selects nodes by pattern or attribute."""
    pattern: str = ""
    attribute: tuple[str, str] | None = None
    """The name and value of the node attribute that selects nodes."""

    def selects(self, node: str, attributes: Mapping[str, str]) -> bool:
        """True if the level's pattern or attribute matches a node."""
        if self.attribute is not None:
            name, value = self.attribute
            return attributes.get(name) == value
        try:
            return bool(self.pattern) and re.search(self.pattern, node) is not None
        except re.error:
            return False


@dataclass(frozen=True, slots=True)
class TicketRule:
    """A dependency of resources on a ticket, such as one that booth grants."""

    ticket: str
    resources: tuple[str, ...]
    loss_policy: str = "stop"
    """What Pacemaker does without the ticket: stop, demote, freeze or fence."""
    is_granted: bool = False


@dataclass(frozen=True, slots=True)
class Cib:
    """Pacemaker's fencing configuration. Times are in seconds."""

    version: tuple[int, ...] = ()
    """The CIB's admin_epoch, epoch and num_updates. Pacemaker uses the copy with the highest version."""
    is_fencing_enabled: bool = True
    has_startup_fencing: bool = True
    """True if a partition that gains quorum fences the nodes that it has never seen."""
    no_quorum_policy: str = "stop"
    """stop, freeze, ignore, demote or fence. The older name "suicide" is stored as "fence"."""
    has_watchdog: bool = False
    """True if Pacemaker has detected SBD (have-watchdog)."""
    fencing_timeout: float = 60.0
    watchdog_timeout: float = 0.0
    """How long Pacemaker waits for a lost node to reset itself. 0 disables this; a negative value is automatic."""
    priority_fencing_delay: float = 0.0
    devices: tuple[FenceDevice, ...] = ()
    levels: tuple[FencingLevel, ...] = ()
    tickets: tuple[TicketRule, ...] = ()
    node_names: Mapping[int, str] = field(default_factory=dict)
    """The Pacemaker names of the cluster nodes, by node ID."""
    remote_nodes: tuple[str, ...] = ()
    """The Pacemaker Remote nodes, guest nodes and bundles, none of which run corosync."""
    agents: Mapping[str, str] = field(default_factory=dict)
    """The agent of each resource that is not a fence device, such as "ocf:heartbeat:IPaddr2"."""

    @property
    def relies_on_watchdog(self) -> bool:
        """True if Pacemaker assumes that a lost node resets itself."""
        return self.has_watchdog and self.watchdog_timeout != 0

    def devices_for(self, node: str) -> tuple[FenceDevice, ...]:
        """Return the devices that can reset or power off a node, given its Pacemaker name."""
        return tuple(device for device in self.devices if device.covers(node) and not device.is_watchdog)

    def levels_for(self, node: str, attributes: Mapping[str, str]) -> list[FencingLevel]:
        """Return the topology levels of a node, in the order in which Pacemaker tries them.

        Levels that name the node hide those that match it otherwise (fenced_remote.c, find_topology_for_host).
        """
        named = [level for level in self.levels if level.target.lower() == node.lower()]
        matching = [level for level in self.levels if level.selects(node, attributes)]
        return sorted(named or matching, key=lambda level: level.index)


def parse_cib(text: str) -> Cib | None:
    """Parse a CIB, complete or as reduced by stack.sh. Return None if the text is not a CIB."""
    try:
        if "<!DOCTYPE" in text:  # entities could expand without limit
            return None
        root = ET.fromstring(text)  # noqa: S314 - bounded, and without a document type
    except ET.ParseError:
        return None
    if root.tag != "cib":
        return None
    options = _options(root.find(".//crm_config"))

    def fencing(name: str) -> str | None:
        # Pacemaker 3.0.2 renamed the stonith-* options to fencing-*.
        return options.get(f"fencing-{name}", options.get(f"stonith-{name}"))

    policy = options.get("no-quorum-policy", "stop").lower()
    agents = {_text(primitive, "id"): _agent(root, primitive) for primitive in root.iter("primitive")}
    return Cib(
        version=tuple(parse_int(root.get(name)) or 0 for name in ("admin_epoch", "epoch", "num_updates")),
        is_fencing_enabled=parse_boolean(fencing("enabled"), default=True),
        has_startup_fencing=parse_boolean(options.get("startup-fencing"), default=True),
        no_quorum_policy="fence" if policy == "suicide" else policy,
        has_watchdog=parse_boolean(options.get("have-watchdog"), default=False),
        fencing_timeout=parse_seconds(fencing("timeout")) or 60.0,
        watchdog_timeout=parse_seconds(fencing("watchdog-timeout")) or 0.0,
        priority_fencing_delay=parse_seconds(options.get("priority-fencing-delay")) or 0.0,
        devices=tuple(_devices(root, agents)),
        levels=tuple(map(_level, root.iter("fencing-level"))),
        tickets=tuple(_ticket_rules(root)),
        node_names=dict(_node_names(root)),
        remote_nodes=tuple(_remote_nodes(root, agents)),
        agents={name: agent for name, agent in agents.items() if not agent.startswith("stonith:")},
    )


def _text(element: ET.Element, name: str) -> str:
    return one_line(element.get(name, ""), limit=MAX_NAME)


def _options(element: ET.Element | None) -> dict[str, str]:
    """Return the options below an element. Like Pacemaker, use the first value of an option that is set twice."""
    pairs = [] if element is None else list(element.iter("nvpair"))
    return {_text(pair, "name"): one_line(pair.get("value", ""), limit=1 << 16) for pair in reversed(pairs)}


def _template(root: ET.Element, primitive: ET.Element) -> ET.Element | None:
    name = primitive.get("template")
    if name is None:
        return None
    return next((template for template in root.iter("template") if template.get("id") == name), None)


def _agent(root: ET.Element, primitive: ET.Element) -> str:
    template = _template(root, primitive)
    source = primitive if template is None else template
    return ":".join(filter(None, (_text(source, part) for part in ("class", "provider", "type"))))


def _devices(root: ET.Element, agents: Mapping[str, str]) -> Iterator[FenceDevice]:
    for primitive in root.iter("primitive"):
        name = _text(primitive, "id")
        kind, _, agent = agents[name].partition(":")
        if kind != "stonith":
            continue
        options = _options(_template(root, primitive)) | _options(primitive)
        yield FenceDevice(
            name,
            agent,
            _hosts(options),
            is_disabled=options.get("target-role", "").lower() == "stopped",
            options={key: value for key, value in options.items() if key.startswith("pcmk_") or key == "delay"},
        )


def _hosts(options: Mapping[str, str]) -> tuple[str, ...] | None:
    """Return the static host list of a device, or None if the device is asked (fenced_commands.c, target_list_type)."""
    has_list = bool(options.get("pcmk_host_list") or options.get("pcmk_host_map"))
    check = options.get("pcmk_host_check") or ("static-list" if has_list else "dynamic-list")
    if check.lower() != "static-list":
        return None
    listed = _SEPARATOR.split(options.get("pcmk_host_list", ""))
    mapped = _MAPPED_HOST.findall(options.get("pcmk_host_map", ""))
    return tuple(dict.fromkeys(filter(None, (*listed, *mapped))))


def _level(element: ET.Element) -> FencingLevel:
    devices = tuple(filter(None, _SEPARATOR.split(_text(element, "devices"))))
    attribute = _text(element, "target-attribute")
    return FencingLevel(
        parse_int(element.get("index")) or 0,
        devices,
        target=_text(element, "target"),
        pattern=_text(element, "target-pattern"),
        attribute=(attribute, _text(element, "target-value")) if attribute else None,
    )


def _ticket_rules(root: ET.Element) -> Iterator[TicketRule]:
    states = root.iter("ticket_state")
    granted = {_text(state, "id") for state in states if parse_boolean(state.get("granted"), default=False)}
    for rule in root.iter("rsc_ticket"):
        resources = (_text(rule, "rsc"), *(_text(reference, "id") for reference in rule.iter("resource_ref")))
        ticket = _text(rule, "ticket")
        policy = _text(rule, "loss-policy") or "stop"
        yield TicketRule(ticket, tuple(filter(None, resources)), policy, ticket in granted)


def _node_names(root: ET.Element) -> Iterator[tuple[int, str]]:
    for node in root.iter("node"):
        node_id = parse_int(node.get("id"))
        if node_id is not None and node.get("type") != "remote":
            yield node_id, _text(node, "uname")


def _remote_nodes(root: ET.Element, agents: Mapping[str, str]) -> Iterator[str]:
    yield from (name for name, agent in agents.items() if agent == "ocf:pacemaker:remote")
    yield from (_text(pair, "value") for pair in root.iter("nvpair") if pair.get("name") == "remote-node")
    yield from (_text(bundle, "id") for bundle in root.iter("bundle"))
