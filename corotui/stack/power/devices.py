"""Fence devices with all their parameters, from the CIB or as drafts. Pure.

The parameters include passwords. They stay in memory, and must never be logged or stored.
"""

import re
import time
from collections.abc import Mapping
from dataclasses import field

from corotui.classes import dataclass
from corotui.cluster.known_secrets import KNOWN_SECRETS
from corotui.errors import UsageError
from corotui.patterns import regex
from corotui.stack.pacemaker.cib import FenceDevice
from corotui.stack.pacemaker.cib_resources import Primitive, as_fence_device, parse_host_map, read_primitives
from corotui.stack.pacemaker.cib_sets import PairSets
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.fencing import is_banned
from corotui.stack.pacemaker.resource_config import ResourceConfig
from corotui.stack.pacemaker.status import Pacemaker

_LINE_BREAK = regex(r"[\0\r\n]")


@dataclass(frozen=True, slots=True)
class DeviceSettings:
    """A fence device as the fencer of one node has registered it."""

    config: FenceDevice
    parameters: Mapping[str, str] = field(repr=False)
    """All parameters, including passwords and the pcmk_* options."""
    is_banned: bool = False
    is_undecided: bool = False
    """True if a parameter depends on a rule that corotui cannot evaluate."""

    def plug_of(self, target: str) -> str:
        """Return the device's name for a node, according to `pcmk_host_map`."""
        plug = target
        for node, mapped in parse_host_map(self.parameters.get("pcmk_host_map", "")).items():
            if node.lower() == target.lower():
                plug = mapped
        return plug


@dataclass(frozen=True, slots=True)
class PowerDevice:
    """A fence device that can be queried. Rules and constraints can give each node other settings."""

    settings: DeviceSettings
    by_node: Mapping[str, DeviceSettings] = frozendict()
    """The settings on single nodes, by Pacemaker name."""

    @property
    def name(self) -> str:
        """The ID of the device's resource."""
        return self.settings.config.name

    @property
    def agent(self) -> str:
        """The name of the fence agent."""
        return self.settings.config.agent

    def on(self, node: str) -> DeviceSettings:
        """Return the settings with which a node uses the device."""
        return self.by_node.get(node, self.settings)


def configured_devices(cib: CibCopy, status: Pacemaker | None = None) -> tuple[PowerDevice, ...]:
    """Return the fence devices of a CIB. `status` adds the bans that Pacemaker has derived from rules."""
    now = time.time()
    by_node: dict[str, dict[str, DeviceSettings]] = {}
    for node in cib.config.node_names.values():
        for primitive in _fence_primitives(cib, PairSets(cib.root, now, node)):
            settings = DeviceSettings(
                as_fence_device(primitive),
                primitive.parameters,
                is_banned=is_banned(cib.config, status, primitive.name, node),
                is_undecided=primitive.is_undecided,
            )
            by_node.setdefault(primitive.name, {})[node] = settings
    devices = []
    for primitive in _fence_primitives(cib, PairSets(cib.root, now)):
        settings = DeviceSettings(as_fence_device(primitive), primitive.parameters, is_undecided=primitive.is_undecided)
        devices.append(PowerDevice(settings, by_node.get(primitive.name, {})))
    return tuple(devices)


def _fence_primitives(cib: CibCopy, sets: PairSets) -> list[Primitive]:
    return [primitive for primitive in read_primitives(cib.root, sets) if primitive.agent.startswith("stonith:")]


def draft_device(
    name: str,
    agent: str,
    parameters: Mapping[str, str],
    targets: Mapping[str, str],
    secrets: Mapping[str, str] | None = None,
) -> PowerDevice:
    """Return a device that is not in the CIB yet.

    `targets` has the plug of each node by Pacemaker name, or "" if the node needs none. It may be empty if `parameters`
    has the host list or map. `secrets` are further parameters, which are removed from all output from now on. Raises
    UsageError if a value has a line break, because the agent would read the rest as another parameter.
    """
    values = {**parameters, **host_options(targets), **(secrets or {})}
    KNOWN_SECRETS.add((secrets or {}).values(), [name, *targets])
    for parameter, value in values.items():
        if _LINE_BREAK.search(value):
            raise UsageError(f"The value of {parameter} contains a line break.", next_step="Use a single line.")
    config = as_fence_device(Primitive(name, f"stonith:{agent}", ResourceConfig(), values))
    return PowerDevice(DeviceSettings(config, values))


def host_options(targets: Mapping[str, str]) -> dict[str, str]:
    """Return the host list or map for these nodes and plugs. A node without a plug is passed under its name."""
    if not targets:
        return {}
    if not any(targets.values()):
        return {"pcmk_host_list": " ".join(targets)}
    mappings = []
    for node, plug in targets.items():
        escaped = re.sub(r"([\s;:=])", r"\\\1", plug or node)
        mappings.append(f"{node}:{escaped}")
    return {"pcmk_host_map": ";".join(mappings)}
