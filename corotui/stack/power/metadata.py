"""The metadata of fence agents, and the agents that are installed on a node."""

from collections.abc import Mapping
from xml.etree import ElementTree as ET

from corotui.classes import dataclass
from corotui.cluster.password_syntax import is_secret_name
from corotui.cluster.text import lines_of, one_line
from corotui.errors import UsageError, WorkError
from corotui.patterns import regex
from corotui.ssh.remote_script import RemoteScript
from corotui.ssh.shell import Shell
from corotui.stack.pacemaker.values import attribute_of, flag_of, parse_xml

AGENT_DIRECTORY = "/usr/sbin"
"""Where Pacemaker looks for fence agents."""

_AGENT_NAME = regex(r"fence_[A-Za-z0-9_.-]{1,80}")
_OTHER_PROGRAMS = regex(r"fence_(ack_manual|check|kdump_send|legacy|node|tool|virtd|\w+_check(_hardreboot)?)")
"""The programs that are named like an agent, but must not be run as one."""
_MAX_ITEMS = 500
_NOT_INSTALLED = 100

_LIST_AGENTS = RemoteScript(
    f'for file in {AGENT_DIRECTORY}/fence_*; do [ ! -x "$file" ] || echo "${{file##*/}}"; done\n', name="fence-agents"
)
_READ_METADATA = RemoteScript(
    f"""\
[ -x "{AGENT_DIRECTORY}/$2" ] || exit {_NOT_INSTALLED}
echo action=metadata | limit 30 "{AGENT_DIRECTORY}/$2"
""",
    timeout=40.0,
    name="fence-metadata",
)


@dataclass(frozen=True, slots=True)
class AgentParameter:
    """One parameter of a fence agent."""

    name: str
    description: str = ""
    type: str = "string"
    """string, boolean, integer, second or select."""
    default: str = ""
    choices: tuple[str, ...] = ()
    is_required: bool = False
    """True if the metadata says so. Some agents also need parameters that they mark as optional."""
    is_deprecated: bool = False
    obsoletes: str = ""
    """The deprecated name of this parameter."""
    script: str = ""
    """For a secret, the parameter that takes a command which prints the secret, if the agent has one."""

    @property
    def is_secret(self) -> bool:
        """True if the value is a password, a key or a token."""
        return self.type != "boolean" and is_secret_name(self.name)


@dataclass(frozen=True, slots=True)
class AgentMetadata:
    """What a fence agent reports about itself."""

    name: str
    description: str = ""
    parameters: tuple[AgentParameter, ...] = ()
    actions: tuple[str, ...] = ()
    needs_unfencing: bool = False
    """True if the device must readmit a node when the node joins, as fence_scsi does."""

    def parameter(self, name: str) -> AgentParameter | None:
        """Return the parameter with this name, or None if the agent has none."""
        return next((parameter for parameter in self.parameters if parameter.name == name), None)

    def current_name(self, name: str) -> str:
        """Return the name that replaces a deprecated name, or else the name itself."""
        return next((parameter.name for parameter in self.parameters if parameter.obsoletes == name), name)

    def effective_values(self, values: Mapping[str, str]) -> dict[str, str]:
        """Return the values under their current names, with the defaults of the other parameters."""
        effective = {self.current_name(item.name): item.default for item in self.parameters if item.default}
        return effective | {self.current_name(name): value for name, value in values.items()}

    @property
    def host_argument(self) -> str:
        """The parameter in which Pacemaker passes the target's plug by default, or "" if there is none."""
        return next((name for name in ("plug", "port") if self.parameter(name)), "")


def is_agent_name(name: str) -> bool:
    """True if a name is that of a program which follows the fence agent API."""
    return bool(_AGENT_NAME.fullmatch(name)) and not _OTHER_PROGRAMS.fullmatch(name)


def parse_metadata(agent: str, xml: bytes | str) -> AgentMetadata | None:
    """Return the metadata that an agent printed, or None if the text is not metadata."""
    root = parse_xml(xml.strip())
    if root is None or root.tag != "resource-agent":
        return None
    elements = root.findall("parameters/parameter")[:_MAX_ITEMS]
    names = {attribute_of(element, "name") for element in elements}
    actions = root.findall("actions/action")[:_MAX_ITEMS]
    power_on = [action for action in actions if action.get("name") == "on"]
    return AgentMetadata(
        agent,
        _description(agent, root),
        tuple(_parameter(element, names) for element in elements if element.get("name")),
        tuple(attribute_of(action, "name") for action in actions),
        needs_unfencing=any(flag_of(action, "automatic") or flag_of(action, "required") for action in power_on),
    )


def _description(agent: str, root: ET.Element) -> str:
    for alias in root.iterfind("symlink"):
        if alias.get("name") == agent:
            return attribute_of(alias, "shortdesc")
    return attribute_of(root, "shortdesc") or _short_description(root)


def _short_description(element: ET.Element) -> str:
    return one_line(" ".join(element.findtext("shortdesc", "").split()), limit=400)


def _parameter(element: ET.Element, names: set[str]) -> AgentParameter:
    name = attribute_of(element, "name")
    content = element.find("content")
    if content is None:
        content = ET.Element("content")
    script = f"{name}_script"
    return AgentParameter(
        name,
        _short_description(element),
        attribute_of(content, "type") or "string",
        attribute_of(content, "default"),
        tuple(attribute_of(option, "value") for option in content.findall("option")[:_MAX_ITEMS]),
        is_required=flag_of(element, "required"),
        is_deprecated=flag_of(element, "deprecated") or element.find("deprecated") is not None,
        obsoletes=attribute_of(element, "obsoletes"),
        script=script if script in names and is_secret_name(name) else "",
    )


async def fetch_installed_agents(shell: Shell) -> tuple[str, ...]:
    """Return the names of the fence agents on a node. Raises the errors of `Shell.run`."""
    result = await _LIST_AGENTS.run(shell)
    return tuple(sorted(filter(is_agent_name, lines_of(result.expect().text))))


async def fetch_metadata(shell: Shell, agent: str) -> AgentMetadata | None:
    """Return the metadata of an agent on a node, or None if the agent is not installed there.

    Raises UsageError if `agent` is not the name of an agent, WorkError if the agent prints no metadata, and the errors
    of `Shell.run`.
    """
    if not is_agent_name(agent):
        raise UsageError(
            f"{one_line(agent, limit=80)} is not a fence agent.", next_step="Use a name such as fence_ipmilan."
        )
    result = await _READ_METADATA.run(shell, agent)
    if result.exit_code == _NOT_INSTALLED:
        return None
    metadata = parse_metadata(agent, result.stdout)
    if metadata is None:
        last_line = one_line(result.error_text.strip().rpartition("\n")[2], limit=200)
        raise WorkError(
            f"{agent} printed no metadata{': ' + last_line if last_line else ''}.",
            node=shell.node,
            next_step=f"Run `{agent} -o metadata` on the node to see the reason.",
        )
    return metadata
