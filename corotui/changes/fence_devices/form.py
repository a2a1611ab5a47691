"""The form of a fence agent: its fields, the values of the existing devices, and the checks of a request. Pure.

The fields come from the agent's metadata and from the parameter names that all agents share (FenceAgentAPI.md).
"""

import re
from collections.abc import Iterator, Mapping
from difflib import get_close_matches
from enum import StrEnum
from functools import cached_property

from corotui.changes.fence_devices.requests import AddDevicesRequest, FieldKey
from corotui.classes import dataclass
from corotui.cluster.password_syntax import is_secret_name
from corotui.cluster.phrasing import excerpt, format_list
from corotui.cluster.redaction import password_spans
from corotui.errors import UsageError
from corotui.patterns import regex
from corotui.stack.pacemaker.values import parse_seconds
from corotui.stack.power.metadata import AgentMetadata, AgentParameter

PLUG = "plug"
"""The field for a node's name or outlet on the device. Its values become the host map."""
MAX_VALUE = 1024  # characters

_USUAL = ("ip", "username", "password", "region")
_NOT_OFFERED = regex(r"action|help|version|nodename|port|port_as_ip|quiet|verbose(_level)?|debug(_file)?")
"""The parameters that Pacemaker sets, that run no action, or that would log the password."""
_HOST_OPTIONS = ("pcmk_host_list", "pcmk_host_map", "pcmk_host_check")
_ACTIONS = {
    "reboot": "a reboot",
    "off": "switching the power off",
    "on": "switching the power on",
    "monitor": "the recurring check of the device",
    "status": "a query for the power state",
    "list": "a query for the device's plugs",
}
"""The actions that have a timeout and a number of attempts of their own (pacemaker-fenced(7))."""
_PACEMAKER_OPTIONS = (
    AgentParameter("pcmk_delay_base", "Fixed delay before the node is fenced"),
    AgentParameter("pcmk_delay_max", "Upper limit of a random delay before the node is fenced", "duration"),
    AgentParameter("pcmk_action_limit", "Number of actions that the device can run simultaneously", "integer", "1"),
    AgentParameter("pcmk_reboot_action", "Action for a reboot", "select", "reboot", ("reboot", "off")),
    *(AgentParameter(f"pcmk_{name}_timeout", f"Timeout of {text}", "duration") for name, text in _ACTIONS.items()),
    *(AgentParameter(f"pcmk_{name}_retries", f"Attempts of {text}", "integer", "2") for name, text in _ACTIONS.items()),
)
_PLUGS = {"fence_aws": "Instance ID"}
_BOOLEANS = ("1", "0", "true", "false", "yes", "no", "on", "off")
_NUMBER = regex(r"-?(?:0x[0-9a-f]{1,8}|[0-9]{1,10})", re.IGNORECASE)
_MAX_WORD = 40


@dataclass(frozen=True, slots=True)
class FormField:
    """One parameter that an operator can set."""

    parameter: AgentParameter
    is_needed: bool = False
    """True if each node needs a value."""
    is_usual: bool = False
    """True if most devices need a value, so that an interface shows the field first. Needed fields are usual."""
    is_per_node: bool = False
    """True if each node normally has its own value. Any field can have a value for a single node."""

    @property
    def name(self) -> str:
        return self.parameter.name

    @property
    def notes(self) -> list[str]:
        """Short remarks for a description of the field, such as "required" and its default."""
        parameter = self.parameter
        notes = ["required"] if self.is_needed else []
        if parameter.is_secret:
            notes.append("secret" if parameter.script else "secret, not supported")
        if parameter.choices:
            notes.append("|".join(parameter.choices))
        if parameter.default:
            notes.append(f"default: {parameter.default}")
        return notes

    def to_json(self) -> dict[str, object]:
        parameter = self.parameter
        return {
            "name": parameter.name,
            "description": parameter.description,
            "type": parameter.type,
            "default": parameter.default,
            "choices": list(parameter.choices),
            "required": self.is_needed,
            "secret": parameter.is_secret,
        }


class FormProblemKind(StrEnum):
    """What is wrong with a value of a request."""

    UNKNOWN_NODE = "unknown-node"
    UNKNOWN_PARAMETER = "unknown-parameter"
    INVALID = "invalid"
    MISSING = "missing"
    EXPOSED_SECRET = "exposed-secret"  # noqa: S105 - not a password
    """A secret was given as an ordinary value."""
    NO_SCRIPT = "no-script"
    """The agent can read the secret only from the CIB."""


@dataclass(frozen=True, slots=True)
class FormProblem:
    """A value that is wrong or missing. The sentences contain no secret."""

    kind: FormProblemKind
    key: FieldKey
    what: str
    next_step: str = ""


@dataclass(frozen=True)  # no slots: cached properties
class FenceForm:
    """What an interface needs to prompt for the devices of one agent."""

    metadata: AgentMetadata
    nodes: tuple[str, ...]
    """The nodes that can be fenced: those of cluster.toml, then the remote nodes."""
    current: Mapping[str, Mapping[str, str]] = frozendict()
    """The parameters of the existing devices, by the node that they fence. They hold scripts in place of secrets."""
    remote_nodes: tuple[str, ...] = ()
    known: Mapping[str, Mapping[str, str]] = frozendict()
    """The parameters that each node's cloud has reported, such as its instance ID as the plug."""

    @property
    def members(self) -> tuple[str, ...]:
        """The nodes that run corosync."""
        return tuple(node for node in self.nodes if node not in self.remote_nodes)

    def targets(self, request: AddDevicesRequest) -> tuple[str, ...]:
        """Return the nodes that get a device. A remote node may need another agent, so it needs an address or plug."""
        included = {*self.members, *self.current}
        for key, value in request.values.items():
            item = self.find_field(key.parameter)
            if value and item is not None and item.is_per_node:
                included.add(key.node)
        return tuple(node for node in self.nodes if node in included)

    @property
    def has_plugs(self) -> bool:
        """True if one device can switch several machines. The agent of a BMC has `port_as_ip` and ignores plugs."""
        return bool(self.metadata.host_argument) and self.metadata.parameter("port_as_ip") is None

    @cached_property
    def fields(self) -> tuple[FormField, ...]:
        """All fields, the usual ones first."""
        fields = []
        for parameter in (*self.metadata.parameters, *_PACEMAKER_OPTIONS):
            name = parameter.name
            if parameter.is_deprecated or _NOT_OFFERED.fullmatch(name) or name == PLUG:
                continue
            is_own_address = name == "ip" and not self.has_plugs
            is_needed = is_own_address or (parameter.is_required and not parameter.default)
            fields.append(FormField(parameter, is_needed, is_needed or name in _USUAL, is_own_address))
        if self.has_plugs:
            description = _PLUGS.get(self.metadata.name, "Outlet or machine name on the device")
            plug = AgentParameter(PLUG, f"{description} (default: the node's name)")
            fields.append(FormField(plug, is_usual=True, is_per_node=True))
        return tuple(sorted(fields, key=_display_order))

    def find_field(self, name: str) -> FormField | None:
        """Return the field with this current or deprecated name, or None."""
        current = PLUG if name == "port" else self.metadata.current_name(name)
        return next((item for item in self.fields if item.name == current), None)

    def values_for(self, node: str, request: AddDevicesRequest) -> dict[str, str]:
        """Return a node's parameters after the request. A node without a device starts with what the others share."""
        known = self.known.get(node, {})
        values = dict(self.current.get(node) or {**known, **self._shared_values()})
        if PLUG in known:  # a shared device does not list a new node yet
            values.setdefault(PLUG, known[PLUG])
        for key, value in sorted(request.values.items(), key=lambda item: bool(item[0].node)):
            found = self.find_field(key.parameter)
            if found is not None and key.node in ("", node):
                values[found.name] = value
        return {name: value for name, value in values.items() if value}

    def secrets_for(self, node: str, request: AddDevicesRequest) -> dict[str, str]:
        """Return the new secrets of a node, by the name of the parameter that takes their script."""
        secrets = {}
        for key, secret in sorted(request.secrets.items(), key=lambda item: bool(item[0].node)):
            found = self.find_field(key.parameter)
            if found is not None and key.node in ("", node):
                secrets[found.parameter.script] = secret.text()
        return secrets

    def unset_nodes(self, item: FormField, request: AddDevicesRequest) -> tuple[str, ...]:
        """Return the nodes that have no value for a field. A secret counts as set if the node has its script."""
        names = {item.name, item.parameter.script} - {""}
        unset = []
        for node in self.targets(request):
            given = (*self.values_for(node, request), *self.secrets_for(node, request))
            if names.isdisjoint(given):
                unset.append(node)
        return tuple(unset)

    def problems(self, request: AddDevicesRequest) -> tuple[FormProblem, ...]:
        """Return all problems of a request. Missing values come last."""
        problems = [self.check_value(key, value) for key, value in request.values.items()]
        problems += [self.check_secret(key, secret.text()) for key, secret in request.secrets.items()]
        return (*filter(None, problems), *self._missing(request))

    def check_value(self, key: FieldKey, value: str) -> FormProblem | None:
        """Return the problem of a value that is not meant to be secret, or None."""
        item = self.find_field(key.parameter)
        problem = exposed_secret(key, value) or self._check_key(key)
        if problem is not None or item is None or not value:
            return problem
        if expected := _expected(item.parameter, value):
            what = f"{key} must be {expected}."
            return FormProblem(FormProblemKind.INVALID, key, what, _suggestion(value, item.parameter.choices))
        return None

    def check_secret(self, key: FieldKey, text: str | None = None) -> FormProblem | None:
        """Return the problem of a secret, or None. Without `text`, check only that the field can hold a secret."""
        item = self.find_field(key.parameter)
        if item is None or key.node not in ("", *self.nodes):
            return self._check_key(key)
        if not item.parameter.is_secret:
            return FormProblem(FormProblemKind.INVALID, key, f"{key} is not a secret.", f"Use {key}=VALUE.")
        if not item.parameter.script:
            return self._without_script(key)
        if text is not None and not (0 < len(text) <= MAX_VALUE and text.isprintable() and text == text.strip()):
            what = f"{key} must be one line of 1 to {MAX_VALUE} characters, without a space at either end."
            return FormProblem(FormProblemKind.INVALID, key, what)
        return None

    def _shared_values(self) -> dict[str, str]:
        devices = list(self.current.values())
        own = {item.name for item in self.fields if item.is_per_node}
        shared = {}
        for name, value in devices[0].items() if devices else ():
            is_common = all(device.get(name) == value for device in devices)
            if is_common and name not in own:
                shared[name] = value
        return shared

    def _check_key(self, key: FieldKey) -> FormProblem | None:
        agent = self.metadata.name
        if key.node not in ("", *self.nodes):
            what = f"The cluster has no node {excerpt(key.node, _MAX_WORD)}."
            return FormProblem(FormProblemKind.UNKNOWN_NODE, key, what, f"It has {format_list(self.nodes, most=8)}.")
        if self.find_field(key.parameter) is not None:
            return None
        if key.parameter in _HOST_OPTIONS:
            what = f"corotui sets {key.parameter} itself."
            next_step = "Use NODE:plug=PLUG for each node." if self.has_plugs else ""
        elif key.parameter in (PLUG, "port") and self.metadata.parameter("ip"):
            what = f"{agent} switches one machine, and does not use a plug."
            next_step = "Use NODE:ip=ADDRESS for each node, and ipport for the network port."
        elif self.metadata.parameter(key.parameter):
            what = f"corotui does not set {key.parameter}, because a device in Pacemaker must not use it."
            next_step = ""
        else:
            what = f"{agent} has no parameter {excerpt(key.parameter, _MAX_WORD)}."
            similar = _suggestion(key.parameter, tuple(item.name for item in self.fields))
            next_step = similar or f"Run `corotui fencing add {agent} --parameters` to list its parameters."
        return FormProblem(FormProblemKind.UNKNOWN_PARAMETER, key, what, next_step)

    def _without_script(self, key: FieldKey) -> FormProblem:
        agent = self.metadata.name
        return FormProblem(
            FormProblemKind.NO_SCRIPT,
            key,
            f"{agent} cannot read {key.parameter} from a script, and corotui never writes a secret to the CIB.",
            f"If the agent can use an instance role or its own credentials file, omit {key.parameter}. Otherwise "
            f"create the device with pcs or crmsh, and run `cibsecret set DEVICE {key.parameter} VALUE` on a node.",
        )

    def _missing(self, request: AddDevicesRequest) -> Iterator[FormProblem]:
        for item in self.fields:
            nodes = self.unset_nodes(item, request) if item.is_needed else ()
            if not nodes:
                continue
            key = FieldKey(item.name, nodes[0] if item.is_per_node or nodes != self.targets(request) else "")
            if item.parameter.is_secret and not item.parameter.script:
                yield self._without_script(key)
                continue
            example = f"--prompt {key} or --password-file" if item.parameter.is_secret else f"{key}=VALUE"
            what = f"{self.metadata.name} needs {item.name} for {format_list(nodes, most=8)}."
            yield FormProblem(FormProblemKind.MISSING, key, what, f"Use {example}.")


def exposed_secret(key: FieldKey, value: str) -> FormProblem | None:
    """Return a problem if an ordinary value is a secret or contains one. This check needs no metadata."""
    if not value or not (is_secret_name(key.parameter) or any(True for _ in password_spans(value))):
        return None
    name = excerpt(str(key), _MAX_WORD)
    return FormProblem(
        FormProblemKind.EXPOSED_SECRET,
        key,
        f"The value of {name} is a secret or contains one. Other users can read arguments, and the shell saves them.",
        f"Use --prompt {name} or --password-file, and clear your shell's history.",
    )


def is_inline_script(name: str, value: str) -> bool:
    """True if a parameter such as `password_script` is more than a path. It can then contain the password."""
    return name.endswith("_script") and bool(value) and not re.fullmatch(r"/\S+", value)


def form_error(*problems: FormProblem) -> UsageError:
    """Return the error that reports these problems."""
    sentences = [f"{problem.what} {problem.next_step}".rstrip() for problem in problems]
    return UsageError(" ".join(sentences), changed="No device was changed.")


def _display_order(item: FormField) -> tuple[bool, int]:
    return not item.is_usual, _USUAL.index(item.name) if item.name in _USUAL else len(_USUAL)


def _expected(parameter: AgentParameter, value: str) -> str:
    """Return what a parameter accepts, or "" if it accepts this value."""
    if len(value) > MAX_VALUE or not value.isprintable():
        return f"one line of at most {MAX_VALUE} characters"
    if is_inline_script(parameter.name, value):
        return "the absolute path of a program, without arguments"
    if parameter.choices and value.lower() not in map(str.lower, parameter.choices):
        return f"one of {', '.join(parameter.choices)}"
    if parameter.type == "boolean" and value.lower() not in _BOOLEANS:
        return "1 or 0"
    if parameter.type in ("integer", "second") and not _NUMBER.fullmatch(value):
        return "a number of seconds" if parameter.type == "second" else "a number"
    if parameter.type == "duration" and parse_seconds(value) is None:
        return "a time such as 30s"
    return ""


def _suggestion(word: str, known: tuple[str, ...]) -> str:
    similar = get_close_matches(word.lower()[:_MAX_WORD], known, 1, 0.7)
    return f"Did you mean {similar[0]}?" if similar else ""
