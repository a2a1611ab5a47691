"""Builds the input of a fence agent as Pacemaker's fencer does (st_actions.c, make_args). Pure."""

import re
from collections.abc import Mapping
from dataclasses import field

from corotui.classes import dataclass
from corotui.cluster.cib_secrets import STORED_ELSEWHERE
from corotui.cluster.password_syntax import is_secret_name
from corotui.cluster.redaction import redact
from corotui.cluster.text import parse_int
from corotui.patterns import regex
from corotui.stack.pacemaker.values import is_true, parse_seconds
from corotui.stack.power.devices import DeviceSettings
from corotui.stack.power.metadata import AgentMetadata

CIBSECRET_DIRECTORY = "/var/lib/pacemaker/lrm/secrets"
"""cibsecret(8) keeps the value of a parameter in RESOURCE/PARAMETER below this directory."""
READ_ONLY_ACTIONS = frozenset({"status", "monitor", "list", "list-status"})
"""The only actions that are ever sent to a device."""

_MAX_SECONDS = 120
_NAME = regex(r"[A-Za-z0-9][\w.-]*", re.ASCII)
_NOT_PASSED = regex(r"(?i:action|option|operation)|pcmk_\w+|provides|stonith-timeout|CRM_meta_.*|crm_feature_set")
"""Pacemaker's own options, and all names under which agents have accepted the action."""
_SIDE_EFFECTS = regex(r"quiet|verbose([_-]level)?|debug([_-]file)?|logfile|runonfail")
"""The parameters that would log a password, or run the operator's command if a query fails (fence_gce)."""
_NOT_IDENTIFYING = regex(
    r"action|nodename|username|login|cipher|auth|privlvl|method|delay|retry_on|identity_file|ssh_options"
    r"|(plug_)?separator|\w+_(path|script|timeout|wait|prompt)"
)
"""The parameters that do not select a machine."""


@dataclass(frozen=True, slots=True)
class AgentCall:
    """One run of a fence agent."""

    device: str
    metadata: AgentMetadata = field(repr=False)
    action: str
    parameters: Mapping[str, str] = field(repr=False)
    """The agent's input without the action. It includes passwords."""
    seconds: int
    plug: str = ""
    """The device's name for the target, or "" if the agent does not use one."""
    keeps_timeouts: bool = False
    """True if the agent applies its own timeouts, which it disables if the fencer calls it."""

    @property
    def _values(self) -> dict[str, str]:
        return self.metadata.effective_values(self.parameters)

    @property
    def host(self) -> str:
        """The host name or IP address of the device, or "" if the agent has none."""
        values = self._values
        if is_true(values.get("port_as_ip", "")):
            return self.plug
        host = values.get("ip") or values.get("ipaddr", "")
        return "" if host == STORED_ELSEWHERE else redact(host)

    @property
    def port(self) -> int | None:
        """The TCP or UDP port of the device, or None if it is unknown."""
        values = self._values
        if "ipport" not in self.parameters:  # fence-agents, fencing.py, _set_default_values
            if any(is_true(values.get(name, "")) for name in ("ssh", "secure")):
                return 22
            if any(is_true(self.parameters.get(name, "")) for name in ("ssl", "ssl_secure", "ssl_insecure")):
                return 443
        return parse_int(values.get("ipport"))

    @property
    def plugs(self) -> list[str]:
        """The single plugs, if the target has several."""
        return self.plug.split(self._values.get("plug_separator") or ",")

    @property
    def stored_parameters(self) -> list[str]:
        """The parameters whose values cibsecret keeps in files on the node."""
        return [name for name, value in self.parameters.items() if value == STORED_ELSEWHERE]

    @property
    def secrets(self) -> list[str]:
        """The values of the secret parameters."""
        return [value for name, value in self.parameters.items() if is_secret_name(name)]

    @property
    def secret_scripts(self) -> list[str]:
        """The commands from which the agent reads secrets."""
        return [value for name, value in self.parameters.items() if re.fullmatch(r".+[_-]script", name)]

    @property
    def outlets(self) -> set[tuple[object, ...]]:
        """What the call would switch. Two nodes with a common outlet are one machine to the device."""
        selectors = []
        for name, value in sorted(self._values.items()):
            parameter = self.metadata.parameter(name)
            if parameter is None or parameter.is_secret or parameter.type in ("boolean", "second"):
                continue
            if name not in ("plug", "port") and not _NOT_IDENTIFYING.fullmatch(name):
                selectors.append((name, self.device if value == STORED_ELSEWHERE else value))
        uses_name = self.metadata.parameter("nodename") or not self.metadata.host_argument
        if uses_name and not self.plug and not self.host:
            selectors.append(("nodename", self.parameters.get("nodename", "")))
        return {(plug, *selectors) for plug in self.plugs}


def build_call(
    settings: DeviceSettings, metadata: AgentMetadata, action: str, target: str, seconds: float
) -> AgentCall:
    """Return the call for `status` or `list`. `target` is a Pacemaker name, or "" for `list`.

    `seconds` is the cluster's fencing timeout. The device can replace the action with any other, so check the result
    against READ_ONLY_ACTIONS.
    """
    options = settings.parameters
    parameters = {name: value for name, value in options.items() if _is_passed(name)}
    plug = ""
    if target:
        parameters["nodename"] = target
        argument = options.get("pcmk_host_argument", metadata.host_argument)
        if argument.lower() != "none" and _is_passed(argument):
            if options.get(argument, "dynamic").lower() == "dynamic":
                parameters[argument] = settings.plug_of(target)
            plug = parameters.get(argument, "")
        plug = _used_plug(metadata, parameters, argument, plug)
    seconds = parse_seconds(options.get(f"pcmk_{action}_timeout")) or seconds
    action = options.get(f"pcmk_{action}_action", action)
    return AgentCall(settings.config.name, metadata, action, parameters, max(1, min(int(seconds), _MAX_SECONDS)), plug)


def _is_passed(name: str) -> bool:
    return bool(_NAME.fullmatch(name)) and not _NOT_PASSED.fullmatch(name) and not _SIDE_EFFECTS.fullmatch(name)


def _used_plug(metadata: AgentMetadata, parameters: Mapping[str, str], argument: str, passed: str) -> str:
    """An agent for a single machine accepts a plug, but ignores it unless `port_as_ip` is set."""
    if passed and argument not in ("plug", "port"):
        return redact(passed)
    if metadata.parameter("port_as_ip") and not is_true(parameters.get("port_as_ip", "")):
        return ""
    return redact(parameters.get("plug") or parameters.get("port", ""))


def host_check(settings: DeviceSettings, metadata: AgentMetadata) -> str:
    """Return how the fencer finds the targets of a device (fenced_commands.c, target_list_type)."""
    if check := settings.parameters.get("pcmk_host_check"):
        return check.lower()
    if settings.config.hosts is not None:
        return "static-list"
    if "list" in metadata.actions:
        return "dynamic-list"
    return "status" if "status" in metadata.actions else "none"
