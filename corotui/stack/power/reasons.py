"""Finds the reason why a fence agent failed, with methods that apply to all agents. Pure."""

import re

from corotui.classes import dataclass
from corotui.cluster.text import lines_of
from corotui.patterns import regex
from corotui.stack.power.calls import AgentCall
from corotui.stack.power.matrix import PowerReason
from corotui.stack.power.runner import AgentReply, DevicePath

_MESSAGES = (
    (PowerReason.TOOL_MISSING, r"not found or not accessible|no module named|unable to run |command not found"),
    (PowerReason.TOOL_MISSING, r"bad interpreter|error while loading shared libraries|importerror"),
    (PowerReason.TOOL_MISSING, r"name 'boto3' is not defined"),  # fence_aws ignores the failed import
    (PowerReason.REGION, r"incorrect region|must specify a region|region_name .* doesn't match|invalid endpoint"),
    (PowerReason.CREDENTIALS, r"incorrect access key|unable to locate credentials|partial credentials"),
    (PowerReason.PARAMETERS, r"failed: you have to (enter|set)|failed: the value you have entered"),
    (PowerReason.PARAMETERS, r"no matching cipher suite|unsupported cipher suite|invalid \w+ algorithm"),
    (PowerReason.PARAMETERS, r"authentication type \w+ not supported|identity file .* does not exist"),
    (PowerReason.UNRESOLVED, r"could not resolve|name or service not known|failure in name resolution"),
    (PowerReason.UNRESOLVED, r"address lookup for .* failed|unknown host|no address associated with"),
    (PowerReason.TLS, r"certificate[ _]verif\w+[ _]failed|certificate problem|self[ -]signed certificate"),
    (PowerReason.TLS, r"certificate (has expired|is not trusted|subject name)|sslerror|ssl routines|\[ssl[:\]]"),
    (PowerReason.TLS, r"handshake(\(\))? fail|wrong[ _]version[ _]number"),
    (PowerReason.PERMISSION, r"insufficient privilege|correct privileges|privilege level.* (exceeds|failed)"),
    (PowerReason.PERMISSION, r"unauthorized role|invalid role|unauthorizedoperation|authorizationfailed|accessdenied"),
    (PowerReason.PERMISSION, r"\b403\b.{0,20}forbidden|http/[\d.]+\"? 403\b|permission check failed"),
    (PowerReason.CREDENTIALS, r"rakp \d hmac is invalid|unauthorized name|invalid user ?name|invalid integrity check"),
    (PowerReason.CREDENTIALS, r"\b401\b.{0,20}unauthori|http/[\d.]+\"? 401\b|authentication fail|authfailure"),
    (PowerReason.CREDENTIALS, r"permission denied(, please| \()|login (incorrect|failed)|access denied"),
    (
        PowerReason.CREDENTIALS,
        r"(invalid|incorrect|wrong) (password|credentials)|incorrect user name|unknown user name",
    ),
    (PowerReason.PLUG, r"failed to get domain|domain not found|can ?not find vm|no such (container|instance|domain)"),
    (PowerReason.UNREACHABLE, r"no route to host|network is unreachable"),
    (PowerReason.REFUSED, r"connection refused"),
)
"""What the libraries and tools below the agents print. The first row that matches any line decides."""
_PATTERNS = tuple((reason, re.compile(pattern, re.IGNORECASE)) for reason, pattern in _MESSAGES)
_SILENCE = regex(r"timed out|timeout:|no response from|get auth capabilities error", re.IGNORECASE)
_NOISE = regex(r"please use '-h'|executing: |running command: |sent: |deprecationwarning|^(killed)?\s*$", re.IGNORECASE)
_GENERIC = regex(r"unable to obtain correct plug status|unable to connect/login to fencing device", re.IGNORECASE)
_LOG_PREFIX = regex(r"^\d{4}-\d\d-\d\d [\d:,]+ [A-Z]+: ")
_MAX_LINES = 2000
_MAX_LINE = 8192
_MAX_PLUGS = 100_000


@dataclass(frozen=True, slots=True)
class FailureCause:
    """Why a call failed."""

    reason: PowerReason
    message: str = ""
    """A redacted line of the agent's output."""
    observations: tuple[str, ...] = ()


def explain_failure(call: AgentCall, reply: AgentReply) -> FailureCause:
    """Return the reason for a failed call, from the agent's messages and the network path to the device."""
    if reply.lacks_secret:
        return FailureCause(PowerReason.SECRET_MISSING)
    lines = _lines(reply.output)
    for reason, pattern in _PATTERNS:
        for line in lines:
            if pattern.search(line):
                return FailureCause(reason, _quote(reply, line))
    observations = _observations(call, reply)
    silent = [line for line in lines if _SILENCE.search(line)]
    specific = [line for line in lines if not _GENERIC.search(line)]
    quoted = silent or specific or lines or [""]
    message = _quote(reply, quoted[-1])
    return FailureCause(_path_reason(reply.path, is_silent=reply.timed_out or bool(silent)), message, observations)


def _lines(output: str) -> list[str]:
    lines = lines_of(output)[-_MAX_LINES:]
    return [line for line in lines if len(line) <= _MAX_LINE and not _NOISE.search(line)]


def _quote(reply: AgentReply, line: str) -> str:
    return reply.quote(_LOG_PREFIX.sub("", line))


def _path_reason(path: DevicePath, *, is_silent: bool) -> PowerReason:
    if path.resolves is False:
        return PowerReason.UNRESOLVED
    if not path.is_alive and path.connection in ("ENETUNREACH", "EHOSTUNREACH"):
        return PowerReason.UNREACHABLE
    if not is_silent:  # a firewall can drop both tests, and still pass the agent's packets
        return PowerReason.UNEXPLAINED
    if path.is_silent:
        return PowerReason.UNREACHABLE
    return PowerReason.TIMEOUT


def _observations(call: AgentCall, reply: AgentReply) -> tuple[str, ...]:
    path = reply.path
    sentences = []
    if reply.timed_out:
        sentences.append(f"The agent did not finish within {call.seconds} s.")
    if path.is_alive:
        sentences.append(f"A host responds at {call.host}.")
    elif path.resolves and path.is_silent:
        sentences.append(f"No host responds at {call.host}.")
    return tuple(sentences)


def listed_plugs(reply: AgentReply) -> list[list[str]]:
    """Return the names of each plug in the output of `list`. Any word is a target (st_client.c, parse_list_line)."""
    plugs = []
    for line in lines_of(reply.output)[:_MAX_PLUGS]:
        if words := re.findall(r"[^\s,;]+", line):
            first_field = line.partition(",")[0].strip()  # a host map can name a plug with spaces
            plugs.append([first_field, *words])
    return plugs
