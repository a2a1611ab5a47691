"""Finds the reason for a failed action in the exit reason, the agent's output and the logs. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from corotui.cluster.finding import Evidence
from corotui.cluster.phrasing import excerpt, format_duration
from corotui.diagnosis.doctor.pacemaker.view import PacemakerView
from corotui.patterns import regex
from corotui.stack.logs.failure_logs import Quote, resource_errors, since_last_replication
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.resource_config import AgentAction, ExitCode, systemd_unit

_MAX_REASON = 200  # characters
_UNINFORMATIVE = regex(
    r"|failed|inactive|dead|done|error|.* did not complete (?:within|in) .*|.*[tT]imed out|Investigate reason for .*"
)
_MEANINGS = {
    ExitCode.INVALID_PARAMETER: "a parameter is invalid on the node",
    ExitCode.UNIMPLEMENTED: "the agent does not support the action",
    ExitCode.NO_PERMISSION: "the agent has insufficient privileges",
    ExitCode.NOT_INSTALLED: 'the agent returned "not installed"',
    ExitCode.NOT_CONFIGURED: "a parameter is missing or invalid",
    ExitCode.NOT_RUNNING: "the service was not running",
}


def logged_quotes(view: PacemakerView, resource: Resource, node: str) -> list[Quote]:
    """Return the messages of a resource's program, agent or unit on a node, the most specific first."""
    lines = view.log(resource.name, node)
    if node in resource.unfit_on:
        lines = tuple(since_last_replication(lines))
    return resource_errors(lines, is_unit=bool(systemd_unit(resource.agent)))


def logged_messages(view: PacemakerView, resource: Resource, node: str) -> list[str]:
    """Return the texts of `logged_quotes`."""
    return [quote.text for quote in logged_quotes(view, resource, node)]


def _failure_quotes(view: PacemakerView, resource: Resource, failure: AgentAction) -> list[Quote]:
    """The log of an unfit standby is from the last minutes, so it does not explain an earlier failure."""
    return [] if failure.node in resource.unfit_on else logged_quotes(view, resource, failure.node)


def failure_reason(view: PacemakerView, resource: Resource, failure: AgentAction) -> str:
    """Return the most specific known reason for a failure; empty if a timeout is all that is known."""
    stated = "" if _UNINFORMATIVE.fullmatch(failure.reason) else failure.reason
    if failure.exit_code == ExitCode.NOT_INSTALLED and _names_agent_file(resource, failure):
        return f"the agent {resource.agent} is not installed or not executable"
    logged = [quote.text for quote in _failure_quotes(view, resource, failure) if quote.text not in stated]
    parts = [stated, *(text for text in logged[:1] if not stated or stated not in text)]
    reason = "; ".join(part.rstrip(". ") for part in parts if part)
    if reason or failure.timed_out:
        return excerpt(reason, _MAX_REASON)
    known = {int(code): meaning for code, meaning in _MEANINGS.items()}
    return known.get(failure.exit_code, f"the agent returned {failure.exit_code} and gave no reason")


def _names_agent_file(resource: Resource, failure: AgentAction) -> bool:
    return failure.reason.removesuffix(": No such file or directory") == resource.agent.rpartition(":")[2]


def failure_verb(failure: AgentAction) -> str:
    """Return "failed", or how long the action ran before it timed out."""
    if not failure.timed_out:
        return "failed"
    limit = re.search(r"within (\S+)", failure.reason)
    if limit:
        return f"timed out after {limit[1]}"
    return f"timed out after {format_duration(failure.seconds)}" if failure.seconds else "timed out"


def failure_evidence(view: PacemakerView, resource: Resource, failures: Sequence[AgentAction]) -> Iterator[Evidence]:
    """Yield the log messages of the first failure, the failures, and the resource's parameters."""
    for failure in failures[:1]:
        quotes = [quote for quote in _failure_quotes(view, resource, failure) if quote.text not in failure.reason]
        yield from (Evidence(quote.text, failure.node, quote.source) for quote in quotes[:3])
    for failure in failures[:3]:
        reason = f": {failure.reason}" if failure.reason else ""
        yield Evidence(f"{resource.name} {failure.task} returned {failure.exit_code}{reason}", failure.node, "CIB")
    parameters = " ".join(f"{name}={value}" for name, value in view.config(resource).parameters.items())
    if failures and parameters:
        yield Evidence(f"{resource.name} is {resource.agent} with {parameters}", source="CIB")
