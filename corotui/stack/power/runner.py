"""Runs a fence agent on a node, with a read-only action and its parameters on standard input."""

import re
import shlex
from collections.abc import Mapping
from dataclasses import field

from corotui.classes import dataclass
from corotui.cluster.events import Purpose
from corotui.cluster.known_secrets import without_secrets
from corotui.cluster.redaction import REDACTED, redact
from corotui.cluster.text import lines_of, one_line
from corotui.errors import WorkError
from corotui.patterns import regex
from corotui.ssh.remote_script import (
    CHECK_SH,
    MISSING_SECTION,
    FramedScript,
    OutputSection,
    new_sentinel,
    read_script,
    sentinel_line,
    split_sections,
    text_seen,
)
from corotui.ssh.shell import Shell
from corotui.stack.power.calls import CIBSECRET_DIRECTORY, READ_ONLY_ACTIONS, AgentCall
from corotui.stack.power.metadata import AGENT_DIRECTORY, is_agent_name
from corotui.stack.power.ping import PingResult, read_ping

_SCRIPT = FramedScript(
    read_script("corotui.stack.power", "call.sh"), name="fence-query", checks_basics=False, limit=4 << 20
)
_EXAMINATION_SECONDS = 60
_HOST = regex(r"[A-Za-z0-9:][\w.:%-]{0,254}", re.ASCII)
_MAX_QUOTE = 160
_NOT_FOUND = 2  # the exit code of getent
_VERBOSITY = {"verbose": "1", "verbose_level": "2"}
"""At level 2, agents also make the tools that they run verbose."""


@dataclass(frozen=True, slots=True)
class DevicePath:
    """What a node found out about the network path to a device. None means that it is unknown."""

    resolves: bool | None = None
    answers_ping: bool | None = None
    connection: str = ""
    """The result of a TCP connection to the device's port: "OPEN", an error such as "ECONNREFUSED", or ""."""

    @property
    def is_alive(self) -> bool:
        """True if a host responds at the address. A device that uses UDP refuses the TCP connection."""
        return bool(self.answers_ping) or self.connection in ("OPEN", "ECONNREFUSED")

    @property
    def is_silent(self) -> bool:
        """True if both a ping and a connection were tried in vain. A device that uses UDP may ignore the connection."""
        return self.answers_ping is False and bool(self.connection) and not self.is_alive


@dataclass(frozen=True, slots=True)
class AgentReply:
    """The result of one call. Its output can contain passwords, so show only what `quote` returns."""

    exit_code: int | None = None
    timed_out: bool = False
    output: str = field(default="", repr=False)
    secrets: tuple[str, ...] | None = field(default=(), repr=False)
    """The secrets that the output can contain, or None if some are unknown."""
    lacks_secret: bool = False
    """True if a password script prints nothing, or a file of cibsecret is missing or does not match its checksum."""
    path: DevicePath = DevicePath()
    seconds: float = 0.0

    def quote(self, line: str) -> str:
        """Return a line of the output without secrets, or "" if it could contain an unknown secret."""
        if self.secrets is None:
            return ""
        text = one_line(redact(without_secrets(line, self.secrets, REDACTED)).strip(), limit=1 << 16)
        return text if len(text) <= _MAX_QUOTE else f"…{text[-_MAX_QUOTE:]}"  # nested errors end with the cause


async def run_agent(shell: Shell, call: AgentCall) -> AgentReply:
    """Run an agent on a node. Raises WorkError if the node does not run the script, and the errors of `Shell.run`."""
    if call.action not in READ_ONLY_ACTIONS or not is_agent_name(call.metadata.name):
        raise WorkError(f"Refused to run {call.metadata.name} with the action {call.action}.", node=shell.node)
    sentinel = new_sentinel()
    head = sentinel_line(sentinel)
    for name, value in _variables(call).items():
        head += f"unset {name}; {name}={shlex.quote(value)}\n"
    timeout = call.seconds + _EXAMINATION_SECONDS
    arguments = (call.metadata.name, call.action)
    result = await _SCRIPT.script.run(shell, *arguments, timeout=timeout, purpose=Purpose.SECRET, head=head)
    sections = split_sections(result.stdout, sentinel, is_cut=result.truncated)
    if "missing" not in sections:
        raise WorkError(f"Cannot run {call.metadata.name}.", node=shell.node, next_step=CHECK_SH)
    return _reply(call, sections, result.seconds)


def _variables(call: AgentCall) -> dict[str, str]:
    stored = call.stored_parameters
    passed = {name: value for name, value in call.parameters.items() if name not in stored}
    verbosity = {name: value for name, value in _VERBOSITY.items() if call.metadata.parameter(name)}
    return {
        "agent": f"{AGENT_DIRECTORY}/{call.metadata.name}",
        "action": call.action,
        "caller": "corotui" if call.keeps_timeouts else "pacemaker-fenced",
        "input": _input_lines(passed),
        "verbose": _input_lines(verbosity) if call.action == "status" else "",
        "stored": " ".join(stored),
        "secret_directory": f"{CIBSECRET_DIRECTORY}/{call.device}",
        "scripts": "".join(f"{script}\n" for script in call.secret_scripts),
        "seconds": str(call.seconds),
        "host": call.host if _HOST.fullmatch(call.host) else "",
        "port": str(call.port or ""),
    }


def _input_lines(values: Mapping[str, str]) -> str:
    return "".join(f"{name}={value}\n" for name, value in values.items())


def _reply(call: AgentCall, sections: Mapping[str, OutputSection], seconds: float) -> AgentReply:
    if text_seen(sections, "missing"):
        return AgentReply(lacks_secret=True)
    agent = sections.get("agent", MISSING_SECTION)
    on_node = sections.get("secrets", MISSING_SECTION)
    secrets: tuple[str, ...] | None = (*call.secrets, *lines_of(on_node.text))
    if agent.exit_code != 0 and not (on_node.is_complete and on_node.exit_code == 0):
        secrets = None
    return AgentReply(
        agent.exit_code,
        agent.timed_out,
        agent.text,
        secrets,
        lacks_secret=on_node.exit_code == 1,
        path=DevicePath(
            _outcome(sections, "resolve", failure=_NOT_FOUND),
            _answers_ping(sections.get("ping", MISSING_SECTION)),
            one_line(text_seen(sections, "connect").strip(), limit=20),
        ),
        seconds=seconds,
    )


def _answers_ping(section: OutputSection) -> bool | None:
    result = read_ping(section.exit_code, section.text)
    if result in (PingResult.ANSWERED, PingResult.SILENT):
        return result is PingResult.ANSWERED
    return None


def _outcome(sections: Mapping[str, OutputSection], name: str, *, failure: int) -> bool | None:
    code = sections.get(name, MISSING_SECTION).exit_code
    return code == 0 if code in (0, failure) else None
