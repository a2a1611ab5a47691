"""Reads the last runs of stopped daemons and the profiles of all nodes. This runs only if something is wrong."""

from __future__ import annotations

import hmac
import secrets
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from corotui.cluster.redaction import redact
from corotui.cluster.text import lines_of, one_line
from corotui.doctor.evidence import NodeEvidence
from corotui.doctor.gather import log_lines
from corotui.doctor.symptoms import Subject
from corotui.logs.failure_logs import DAEMON_TAGS
from corotui.ssh.fanout import Shells, on_nodes
from corotui.ssh.remote_script import MISSING_SECTION, FramedScript, OutputSection, read_script

SCRIPT = FramedScript(read_script("corotui.doctor", "survey.sh"), name="survey", seconds=20.0)
_MAX_WORDS = 100
_MAX_ENTRIES = 2000


async def survey(
    shells: Shells, nodes: Sequence[NodeEvidence], subjects: Sequence[Subject]
) -> tuple[NodeEvidence, ...]:
    """Return the evidence with the survey of each node that responds. A node that fails keeps its evidence."""
    words = list(dict.fromkeys(word for subject in subjects for word in _arguments(subject)))[:_MAX_WORDS]
    wanted = shells.for_nodes(node.name for node in nodes if node.reachable and node.facts.root and not node.is_slow)
    answers = (await on_nodes(wanted, lambda shell: SCRIPT.run(shell, *words))).ok
    key = secrets.token_bytes(16)
    return tuple(with_survey(node, answers[node.name], key) if node.name in answers else node for node in nodes)


def _arguments(subject: Subject) -> Iterator[str]:
    config = subject.config
    for kind, names in (
        ("unit", [config.unit]),
        ("program", [config.program]),
        ("user", config.users),
        ("file", [config.agent_file, *config.paths, *sorted(subject.quoted_paths)]),
    ):
        yield from (f"{kind}={name}" for name in names if name and " " not in name and not name.startswith("-"))


def with_survey(node: NodeEvidence, sections: Mapping[str, OutputSection], key: bytes) -> NodeEvidence:
    """Add the output of the script to a node's evidence. `key` must be the same for all nodes.

    The checksum of a small file would allow guessing a password in it, so only a keyed hash of the checksum is kept.
    """
    logs = {name: log_lines(sections.get(name, MISSING_SECTION)) for name in DAEMON_TAGS}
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
    return replace(node, daemon_logs={name: lines for name, lines in logs.items() if lines}, profile=profile)
