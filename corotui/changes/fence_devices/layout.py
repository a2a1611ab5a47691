"""Turns a request into fence devices and password scripts: one device for each node, or one for all. Pure."""

import re
from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import field, replace
from functools import cached_property

from corotui.changes.fence_devices.form import PLUG, FenceForm, exposed_secret, is_inline_script
from corotui.changes.fence_devices.requests import AddDevicesRequest, FieldKey
from corotui.classes import dataclass
from corotui.cluster.password_syntax import is_secret_name
from corotui.cluster.phrasing import excerpt
from corotui.cluster.short_names import short_name
from corotui.engine.nodes.fence_secrets import new_secret_path, password_in, used_secret_paths
from corotui.errors import RefusedError, UsageError
from corotui.patterns import regex
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.fence_edit import DeviceDefinition, default_device_name, is_id_in_use, read_device
from corotui.stack.power.devices import PowerDevice, draft_device, host_options
from corotui.stack.power.metadata import AgentMetadata

_NAME = regex(r"[A-Za-z][\w.-]{0,63}", re.ASCII)
_HOST_OPTIONS = ("pcmk_host_list", "pcmk_host_map")
_UNMAPPABLE = regex(r"[\s;:=\\]")
"""The characters that need an escape in a host map. Only some releases of Pacemaker understand one."""


def family_name(device: str, nodes: Iterable[str]) -> str:
    """Return the name of a device's family. `nodes` are Pacemaker's names."""
    names = [name for node in nodes for name in (node, short_name(node))]
    return min([device, *(device.removesuffix(_suffix(name)) for name in names)], key=len)


def _suffix(node: str) -> str:
    return "-" + re.sub(r"[^A-Za-z0-9_.-]", "-", node)


@dataclass(frozen=True)  # no slots: cached properties
class DeviceFamily:
    """The devices that one `fencing add` manages: the device NAME, or the devices NAME-NODE."""

    metadata: AgentMetadata
    name: str
    nodes: Mapping[str, str]
    """Pacemaker's name for each node in cluster.toml, and for each remote node."""
    cib: CibCopy
    known: Mapping[str, Mapping[str, str]] = frozendict()
    """See `FenceForm.known`."""

    @classmethod
    def of(cls, metadata: AgentMetadata, name: str, nodes: Mapping[str, str], cib: CibCopy) -> DeviceFamily:
        """Return the family with this name, or with the agent's name. Raises UsageError for an invalid name."""
        if name and not _NAME.fullmatch(name):
            next_step = "Begin with a letter, and use at most 64 letters, digits, dots, hyphens and underscores."
            raise UsageError(f"{excerpt(name, 40)!r} is not a valid device name.", next_step=next_step)
        return cls(metadata, name or default_device_name(metadata.name), nodes, cib)

    def device_name(self, node: str) -> str:
        """Return the name of a node's own device."""
        return self._device_names[node]

    @cached_property
    def _device_names(self) -> dict[str, str]:
        """An existing device keeps its name. A new one omits the node's domain, unless that is ambiguous."""
        short_names = Counter(map(short_name, self.nodes.values()))
        devices = {device.name: device for device in self.cib.config.devices}
        names = {}
        for node, target in self.nodes.items():
            long = self.name + _suffix(target)
            short = self.name + _suffix(short_name(target))
            if long in devices:
                names[node] = long
            elif short in devices:
                names[node] = short if devices[short].lists(target) else long
            else:
                names[node] = short if short_names[short_name(target)] == 1 else long
        return names

    @cached_property
    def existing(self) -> dict[str, DeviceDefinition]:
        """The family's devices in the CIB, by name. Raises RefusedError if corotui cannot change one of them."""
        devices = {}
        for name in (self.name, *map(self.device_name, self.nodes)):
            device = read_device(self.cib, name)
            if device is not None and device.agent == self.metadata.name:
                _refuse_secrets(device)
                devices[name] = device
        return devices

    @cached_property
    def form(self) -> FenceForm:
        """The agent's form, with the values of the existing devices."""
        current = {}
        remote = tuple(node for node, target in self.nodes.items() if self._is_remote(target))
        for node, target in self.nodes.items():
            device = self.existing.get(self.device_name(node))
            if device is None and (node not in remote or target in self._remote_plugs()):
                device = self.existing.get(self.name)
            if device is not None:
                current[node] = self._form_values(device, target)
        return FenceForm(self.metadata, tuple(self.nodes), current, remote, self.known)

    def _is_remote(self, target: str) -> bool:
        return target in self.cib.config.remote_machines

    def _form_values(self, device: DeviceDefinition, target: str) -> dict[str, str]:
        values = {}
        for name, value in device.parameters.items():
            if name not in _HOST_OPTIONS:
                values[PLUG if name == "port" else self.metadata.current_name(name)] = value
        plug = _draft(device).settings.plug_of(target)
        return values if plug == target else values | {PLUG: plug}

    def devices(self, values: Mapping[str, Mapping[str, str]]) -> list[DeviceDefinition]:
        """Return the devices that give each node these values. Raises RefusedError if a name is not available."""
        plugs = {self.nodes[node]: own.get(PLUG, "") for node, own in values.items()}
        parameters = {node: {name: own[name] for name in own if name != PLUG} for node, own in values.items()}
        first, *others = parameters.values()
        is_per_node = any(item.is_per_node and item.name != PLUG for item in self.form.fields)
        has_own_devices = any(name != self.name for name in self.existing)
        unmappable = self._unmappable_nodes(values)
        if not (is_per_node or has_own_devices or unmappable) and all(other == first for other in others):
            guests = {host: plug for host, plug in self._remote_plugs().items() if host not in plugs}
            hosts = host_options(plugs | guests)
            devices = [DeviceDefinition(self.name, self.metadata.name, first | hosts)]
        elif self.name in self.existing:
            what = f"All nodes share the device {self.name}, so only their plugs can differ."
            if unmappable:
                what = f"The plug of {unmappable[0]} has a character that the host map of {self.name} cannot hold."
            raise RefusedError(what, next_step="To give each node its own device, use --name with another name.")
        else:
            devices = []
            for node in values:
                target = self.nodes[node]
                banned_from = "" if self._is_remote(target) else target  # no device runs on a remote node
                own = parameters[node] | self._own_target(target, plugs[target])
                devices.append(
                    DeviceDefinition(self.device_name(node), self.metadata.name, own, banned_from=banned_from)
                )
        for device in devices:
            if device.name not in self.existing and is_id_in_use(self.cib, device.name):
                what = f"Pacemaker already has something named {device.name}, which corotui cannot change."
                raise RefusedError(what, next_step="Use --name with another name.")
        return devices

    def _unmappable_nodes(self, values: Mapping[str, Mapping[str, str]]) -> list[str]:
        """Return the nodes whose new plug does not fit in a host map."""
        nodes = []
        for node, own in values.items():
            plug = own.get(PLUG, "")
            if _UNMAPPABLE.search(plug) and plug != self.form.current.get(node, {}).get(PLUG):
                nodes.append(node)
        return nodes

    def _own_target(self, target: str, plug: str) -> dict[str, str]:
        """Return the parameters that limit a device to one node and its plug."""
        if _UNMAPPABLE.search(plug):
            return {self.metadata.host_argument: plug} | host_options({target: ""})
        return host_options({target: plug})

    def _remote_plugs(self) -> dict[str, str]:
        """Return the remote nodes that the shared device lists, with their plugs."""
        if self.name not in self.existing:
            return {}
        settings = _draft(self.existing[self.name]).settings
        listed = [host for host in settings.config.hosts or () if host in self.cib.config.remote_nodes]
        return {host: settings.plug_of(host) for host in listed}


def _refuse_secrets(device: DeviceDefinition) -> None:
    """A rollback needs the previous parameters, and the journal must hold no password."""
    for name, value in device.parameters.items():
        if is_secret_name(name) or is_inline_script(name, value) or exposed_secret(FieldKey(name), value):
            raise RefusedError(
                f"The device {device.name} may have a secret in its parameter {name}, so corotui cannot change it.",
                next_step=f"Add new devices with --name, then run `corotui fencing remove {device.name}`.",
            )


def _draft(device: DeviceDefinition) -> PowerDevice:
    return draft_device(device.name, device.agent, device.parameters, {})


@dataclass
class PasswordScripts:
    """The passwords of a set of devices, and the scripts that hold them."""

    on_nodes: Mapping[str, Mapping[str, bytes]] = field(repr=False)
    """The scripts by node and path."""
    cib: CibCopy
    new: dict[str, str] = field(default_factory=dict, repr=False)
    """The passwords that need a new script, by path."""

    def script_at(self, path: str) -> bytes | None:
        """Return the script that most nodes have at a path, or None if no node has one."""
        counts = Counter(scripts[path] for scripts in self.on_nodes.values() if path in scripts)
        return max(counts, key=counts.__getitem__, default=None)

    def password_at(self, path: str) -> str | None:
        """Return the password that the script at a path prints or will print, or None if it is unknown."""
        return self.new.get(path) or password_in(self.script_at(path) or b"")

    def path_for(self, parameter: str, password: str, current: str) -> str:
        """Return the `current` path if it has this password, and otherwise the path of a new script."""
        for path in (current, *self.new):
            if self.password_at(path) == password:
                return path
        taken = [*used_secret_paths(self.cib), *self.new]
        taken += [path for scripts in self.on_nodes.values() for path in scripts]
        path = new_secret_path(parameter.removesuffix("_script"), taken)
        self.new[path] = password
        return path


def node_values(form: FenceForm, request: AddDevicesRequest, scripts: PasswordScripts) -> dict[str, dict[str, str]]:
    """Return the parameters of each node, with scripts in place of the request's secrets."""
    values = {}
    for node in form.targets(request):
        own = form.values_for(node, request)
        for parameter, password in form.secrets_for(node, request).items():
            own[parameter] = scripts.path_for(parameter, password, own.get(parameter, ""))
        values[node] = own
    return values


def with_passwords(device: DeviceDefinition, metadata: AgentMetadata, scripts: PasswordScripts) -> PowerDevice:
    """Return the device with passwords in place of its scripts, so that it can be queried before they are written."""
    parameters = dict(device.parameters)
    secrets = {}
    for parameter in metadata.parameters:
        password = scripts.password_at(parameters.get(parameter.script, ""))
        if password is not None:
            secrets[parameter.name] = password
            del parameters[parameter.script]
    return draft_device(device.name, device.agent, parameters, {}, secrets)


def with_parameters(device: DeviceDefinition, changes: Mapping[str, str]) -> DeviceDefinition:
    """Return the device with changed parameters. "" removes a parameter."""
    merged = {**device.parameters, **changes}
    return replace(device, parameters={name: value for name, value in merged.items() if value})
