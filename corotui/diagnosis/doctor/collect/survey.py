"""Reads the last runs of stopped daemons and the profiles of all nodes. This runs only if something is wrong."""

import hmac
import secrets
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from corotui.cluster.gaps import Topic
from corotui.cluster.phrasing import format_list
from corotui.cluster.redaction import redact
from corotui.cluster.text import lines_of, one_line
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.diagnosis.doctor.collect.failed_objects import FindingSubject
from corotui.diagnosis.doctor.collect.gather import log_lines
from corotui.errors import CommandTimeoutError
from corotui.logs.errors.failure_logs import DAEMON_TAGS
from corotui.ssh.fanout import NodeResults, Shells, on_nodes
from corotui.ssh.remote_script import MISSING_SECTION, FramedScript, OutputSection, read_script

SCRIPT = FramedScript(
    read_script("corotui.diagnosis.doctor.collect", "survey.sh"),
    name="survey",
    topic=Topic.LOGS,
    topics={"profile": Topic.COMPARISON},
    seconds=20.0,
)
_QUERY = "the query of files and packages"
_NOT_COMPARED = "so the node was not compared with the other nodes"
_MAX_WORDS = 100
_MAX_ENTRIES = 2000


async def survey(
    shells: Shells, nodes: Sequence[NodeEvidence], subjects: Sequence[FindingSubject]
) -> tuple[NodeEvidence, ...]:
    """Return the evidence with the survey of each node that responds. A node that fails keeps its evidence."""
    wanted = shells.for_nodes(node.name for node in nodes if node.reachable and node.facts.root and not node.is_slow)
    answers = await _query(wanted, subjects)
    key = secrets.token_bytes(16)

    def completed(node: NodeEvidence) -> NodeEvidence:
        if node.name in answers.ok:
            return with_survey(node, answers.ok[node.name], key)
        if isinstance(answers.errors.get(node.name), CommandTimeoutError):
            return replace(node, hung=(*node.hung, f"{_QUERY} timed out, {_NOT_COMPARED}"))
        return node

    return tuple(map(completed, nodes))


async def read_profiles(shells: Shells, subjects: Sequence[FindingSubject]) -> dict[str, Mapping[str, str]]:
    """Return only the profiles, of the nodes that have sent a complete one."""
    answers = await _query(shells, subjects)
    key = secrets.token_bytes(16)
    profiles = {node: _profile(sections, key) for node, sections in answers.ok.items()}
    return {node: profile for node, profile in profiles.items() if profile}


async def _query(shells: Shells, subjects: Sequence[FindingSubject]) -> NodeResults[Mapping[str, OutputSection]]:
    words = list(dict.fromkeys(word for subject in subjects for word in _arguments(subject)))[:_MAX_WORDS]
    return await on_nodes(shells, lambda shell: SCRIPT.run(shell, *words))


def _arguments(subject: FindingSubject) -> Iterator[str]:
    config = subject.config
    for kind, names in (
        ("unit", [config.unit, subject.required_unit]),
        ("program", [config.program]),
        ("user", config.users),
        ("file", [config.agent_file, *config.paths]),
        ("path", sorted(subject.quoted_paths)),
    ):
        yield from (f"{kind}={name}" for name in names if name and " " not in name and not name.startswith("-"))


def with_survey(node: NodeEvidence, sections: Mapping[str, OutputSection], key: bytes) -> NodeEvidence:
    """Add the output of the script to a node's evidence. `key` must be the same for all nodes."""
    logs = {name: log_lines(sections.get(name, MISSING_SECTION)) for name in DAEMON_TAGS}
    return replace(
        node,
        daemon_logs={name: lines for name, lines in logs.items() if lines},
        profile=_profile(sections, key),
        hung=tuple(dict.fromkeys((*node.hung, *_timeouts(sections)))),
    )


def _profile(sections: Mapping[str, OutputSection], key: bytes) -> dict[str, str]:
    """The checksum of a small file would allow guessing a password in it, so only a keyed hash of it is kept."""
    profile = {}
    section = sections.get("profile", MISSING_SECTION)
    # In an incomplete profile, every missing entry would look like a difference.
    for line in lines_of(section.text)[:_MAX_ENTRIES] if section.is_complete and section.exit_code == 0 else ():
        name, separator, value = line.partition("\t")
        if name.startswith("content "):
            value = hmac.new(key, value.encode(), "sha256").hexdigest()[:8]
        elif name.startswith("setting "):
            value = redact(f"{name.rpartition(' ')[2]}={value}").partition("=")[2]
        if separator:
            profile[one_line(name, limit=300)] = one_line(value, limit=200)
    return profile


def _timeouts(sections: Mapping[str, OutputSection]) -> Iterator[str]:
    """Yield a message if tools timed out. At the script's own timeout, the section's label is listed as the tool."""
    hung = dict.fromkeys(tool for section in sections.values() for tool in section.hung_tools)
    if not hung:
        return
    tools = [tool for tool in hung if tool.strip("`") not in sections]
    message = f"{format_list(tools or [_QUERY])} timed out"
    yield message if sections.get("profile", MISSING_SECTION).is_complete else f"{message}, {_NOT_COMPARED}"
