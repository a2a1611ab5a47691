"""A resource's parameters beside its agent's description of them, and its systemd unit. Secrets are removed."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial

from corotui.classes import dataclass
from corotui.cluster.events import Purpose
from corotui.cluster.gaps import Topic
from corotui.cluster.password_syntax import is_secret_name
from corotui.cluster.phrasing import excerpt
from corotui.cluster.reading import Unread
from corotui.cluster.redaction import REDACTED, redact
from corotui.cluster.text import lines_of
from corotui.errors import CorotuiError
from corotui.patterns import regex
from corotui.ssh.fanout import Shells, on_nodes
from corotui.ssh.remote_script import FramedScript, OutputSection, read_text
from corotui.ssh.shell import Shell
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.resource_config import systemd_unit
from corotui.stack.power.metadata import AgentMetadata, parse_metadata

# The arguments are "yes" on the node whose files are shown, and then an agent and a unit for each resource.
_SCRIPT = FramedScript(
    """\
reads_files=$2 number=0
shift 2
while [ $# -ge 2 ]; do
    if [ -n "$2" ]; then
        section "state-$number" answer_of 3 systemctl show -p LoadState -p ActiveState -p SubState -p Result -- "$2"
        [ -z "$reads_files" ] || section "files-$number" accepting 1 limit 3 systemctl cat --no-pager -- "$2"
    elif [ -n "$reads_files" ]; then
        section "files-$number" answer_of 8 crm_resource "--show-metadata=$1"
    fi
    number=$((number + 1))
    shift 2
done
section end true
""",
    name="definitions",
    topic=Topic.PACEMAKER,
    seconds=30.0,
)
_MAX_VALUE = 500  # characters
_MAX_UNIT_LINES = 80
_OF_PACEMAKER = regex(r"pcmk_\w+|provides|trace_(?:ra|file|dir)|OCF_CHECK_LEVEL|CRM_meta_\w+")
"""The parameters that Pacemaker or the agents' library reads, so that no agent describes them."""
_DOCTYPE = regex(r'<!DOCTYPE resource-agent SYSTEM "[^"]*">')  # it declares no entities, which `parse_xml` must refuse
_VARIABLE = regex(r"""(?:^|\s)["']?([A-Za-z_]\w*)=""")


@dataclass(frozen=True, slots=True)
class Parameter:
    """A parameter that is set, or that the agent requires."""

    name: str
    value: str | None
    """None if it is not set."""
    description: str = ""
    is_unknown: bool = False
    """True if the agent does not describe it, as after a typing error."""


@dataclass(frozen=True, slots=True)
class Definition:
    """One resource, as the CIB and the files of one node define it."""

    name: str
    agent: str
    node: str
    summary: str = ""
    """The agent's description of itself."""
    parameters: tuple[Parameter, ...] = ()
    defaults: Mapping[str, str] = frozendict()
    """Those of the parameters that are not set."""
    unit_lines: tuple[str, ...] = ()
    """The unit's file and its drop-ins, each after a comment with its path."""
    unit_states: Mapping[str, str] = frozendict()
    """What systemd says about the unit, by node."""
    problem: str = ""
    """Why the agent's description or the unit's files were not read."""


async def read_definitions(shells: Shells, cib: CibCopy, names: Sequence[str], node: str) -> list[Definition]:
    """Return the definitions of some resources. The files are those of `node`. A node that fails is a problem."""
    agents = [cib.config.config(name).agent for name in names]
    words = [word for agent in agents for word in (agent, systemd_unit(agent))]

    async def run(shell: Shell) -> Mapping[str, OutputSection]:
        return await _SCRIPT.run(shell, "yes" if shell.node == node else "", *words, purpose=Purpose.SECRET)

    has_unit = any(map(systemd_unit, agents))
    answers = (await on_nodes(shells if has_unit else shells.for_nodes([node]), run)).by_node
    definitions = []
    for number, (name, agent) in enumerate(zip(names, agents, strict=True)):
        read = partial(_section, number=number)
        files = read(answers[node], "files") if node in answers else Unread("it is not connected")
        definition = define(Definition(name, agent, node), cib.parameters.get(name, {}), files)
        if systemd_unit(agent):
            states = {other: describe_unit_state(read(answer, "state")) for other, answer in answers.items()}
            definition = replace(definition, unit_states=states)
        definitions.append(definition)
    return definitions


def _section(answer: Mapping[str, OutputSection] | CorotuiError, name: str, number: int) -> str | Unread:
    if isinstance(answer, CorotuiError):
        return Unread(excerpt(answer.what, 120).rstrip("."))
    return read_text(answer, f"{name}-{number}")


def define(definition: Definition, values: Mapping[str, str], files: str | Unread) -> Definition:
    """Add the parameters. `files` is the text of a unit, or else the agent's metadata."""
    metadata = None
    if isinstance(files, Unread):
        definition = replace(definition, problem=files.reason)
    elif systemd_unit(definition.agent):
        definition = replace(definition, unit_lines=_unit_lines(files))
    else:
        metadata = parse_metadata(definition.agent, _DOCTYPE.sub("", files))
        if metadata is None:
            definition = replace(definition, problem="the agent has printed no description")
    if metadata is None:
        parameters = [Parameter(name, _shown(name, value)) for name, value in values.items()]
        return replace(definition, parameters=tuple(parameters))
    defaults = {}
    for known in metadata.parameters:
        if known.default and known.name not in values and not known.is_deprecated:
            defaults[known.name] = _shown(known.name, known.default)
    return replace(definition, summary=metadata.description, parameters=_described(values, metadata), defaults=defaults)


def _described(values: Mapping[str, str], metadata: AgentMetadata) -> tuple[Parameter, ...]:
    parameters = []
    for name, value in values.items():
        known = metadata.parameter(name)
        is_unknown = known is None and not _OF_PACEMAKER.fullmatch(name)
        parameters.append(Parameter(name, _shown(name, value), known.description if known else "", is_unknown))
    # Fence agents require options that Pacemaker passes itself, such as the plug.
    if not metadata.name.startswith("stonith:"):
        required = [known for known in metadata.parameters if known.is_required and not known.default]
        parameters += [Parameter(known.name, None, known.description) for known in required if known.name not in values]
    return tuple(parameters)


def _shown(name: str, value: str) -> str:
    return REDACTED if is_secret_name(name) else excerpt(redact(value), _MAX_VALUE)


def _unit_lines(text: str) -> tuple[str, ...]:
    """Return the settings, and the comments in which systemctl names the files."""
    lines = []
    for line in lines_of(text.replace("\\\n", " ")):
        setting, _, value = line.strip().partition("=")
        setting = setting.rstrip()
        if not setting or (setting.startswith(("#", ";")) and not setting.startswith("# /")):
            continue
        if setting == "Environment":  # the name of a variable need not show that it is a secret
            lines.append(f"Environment={' '.join(f'{name}=…' for name in _VARIABLE.findall(value))}")
        elif setting.startswith(("SetCredential", "StandardInputText", "StandardInputData")):
            lines.append(f"{setting}={REDACTED}")
        else:
            lines.append(excerpt(redact(line.strip()), _MAX_VALUE))
    if len(lines) > _MAX_UNIT_LINES:
        lines[_MAX_UNIT_LINES:] = ["…"]
    return tuple(lines)


def describe_unit_state(text: str | Unread) -> str:
    """Return the output of `systemctl show` in the words of `systemctl status`, such as "failed (timeout)"."""
    if isinstance(text, Unread):
        return f"unknown ({text.reason})"
    values = dict(line.split("=", 1) for line in lines_of(text) if "=" in line)
    if values.get("LoadState") != "loaded":
        return values.get("LoadState", "unknown")
    state = values.get("ActiveState", "unknown")
    return f"{state} ({values.get('Result' if state == 'failed' else 'SubState', '')})"
