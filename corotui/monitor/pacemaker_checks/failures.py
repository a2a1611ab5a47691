"""Finds the reason for a failed action in the exit reason, the agent's output and the logs. Pure."""

import re
from collections.abc import Iterator, Sequence

from corotui.cluster.finding import Evidence
from corotui.cluster.phrasing import excerpt, format_duration
from corotui.logs.errors.quotes import Gravity, Quote
from corotui.logs.references import references
from corotui.monitor.pacemaker_checks.host import RequiredUnit
from corotui.monitor.pacemaker_checks.view import Depth, PacemakerView
from corotui.patterns import regex
from corotui.stack.pacemaker.agent_results import RESULT_NAMES
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.resource_config import AgentAction, ExitCode, systemd_unit
from corotui.stack.pacemaker.values import PROBE
lazy from corotui.logs.errors.failure_logs import resource_errors, since_last_replication
lazy from corotui.logs.errors.last_errors import gives_reason

_MAX_REASON = 200  # characters
_UNINFORMATIVE = regex(
    r"|failed|inactive|dead|done|error|.* did not complete (?:within|in) .*|.*[tT]imed out|Investigate reason for .*"
)
CLEAN_ENDS = ("Deactivated successfully.", "Succeeded.")  # systemd's words, by release
UNIT_STATES = {
    "failed": "has failed",
    "masked": "is masked",
    "not-found": "is not installed",
    "bad-setting": "has an invalid setting",
    "error": "cannot be loaded",
    "assert": "has an assertion that fails",
    "condition": "has a condition that is not met",
    "activating": "is still starting",
    "queued": "has not appeared",
    "inactive": "is not active",
}
"""The meaning of each `RequiredUnit.state` that can keep another unit from starting, the most telling first."""


def blocking_unit(view: PacemakerView, resource: Resource, node: str) -> RequiredUnit | None:
    """Return the unit that keeps the unit of a resource from running on a node, at the end of its dependencies."""
    starts = [item for item in view.failures(resource) if item.node == node and item.task == "start"]
    # Pacemaker 2.1 fails a start after 2 s if systemd has only queued it. The unit has then logged nothing.
    is_silent = not errors_in(view.log(resource.name, node), is_unit=True)
    is_waiting = node in resource.transitions or any(item.timed_out or is_silent for item in starts)
    optional = set()
    blocking = []
    for unit in view.required_units(resource.name, node):
        if unit.relation in ("Wants", "After") or unit.parent in optional:
            optional.add(unit.name)
        if _blocks(unit, is_optional=unit.name in optional, is_waiting=is_waiting):
            blocking.append(unit)
    # Of two units in the same state, the later one is deeper.
    return min(reversed(blocking), key=lambda unit: list(UNIT_STATES).index(unit.state), default=None)


def _blocks(unit: RequiredUnit, *, is_optional: bool, is_waiting: bool) -> bool:
    """Apply the rules of systemd.unit(5). A unit with Requires starts an inactive unit, and ignores a skipped one."""
    is_device = unit.name.endswith(".device")
    if unit.state == "activating" or (unit.state == "queued" and is_device):
        return is_waiting or not is_optional
    if is_optional or unit.state == "queued":
        return False
    if unit.state == "inactive":
        return unit.relation == "Requisite" or is_device
    if unit.state == "condition":
        return unit.relation != "Requires"
    return unit.state in UNIT_STATES


def unit_problem(unit: RequiredUnit) -> str:
    """Return a clause such as "a.service depends on b.service, which has failed", with the error of that unit."""
    clause = f"{unit.parent} depends on {unit.name}, which {UNIT_STATES[unit.state]}"
    quotes = errors_in(unit.log, is_unit=True)
    return f"{clause}: {excerpt(quotes[0].text.rstrip('. '), _MAX_REASON)}" if quotes else clause


def logged_quotes(view: PacemakerView, resource: Resource, node: str) -> list[Quote]:
    """Return the messages of a resource's program, agent or unit on a node, the most specific first."""
    unit = blocking_unit(view, resource, node)
    if unit is not None and (quotes := errors_in(unit.log, is_unit=True)):
        return quotes
    quotes = _quotes_in(view, resource, view.log(resource.name, node), is_standby=node in resource.unfit_on)
    first = first_error(view, resource, node)
    return [first, *quotes] if first else quotes


def first_error(view: PacemakerView, resource: Resource, node: str) -> Quote | None:
    """Return the error of the first attempt, if those of the last attempt only report its consequences.

    An error with a reason of its own always wins, because the first cause may have been repaired meanwhile.
    """
    first = _quotes_in(view, resource, view.first_log(resource.name, node))[:1]
    if not first or node in resource.unfit_on:
        return None

    def is_telling(text: str) -> bool:
        return gives_reason(text) or bool(suspected_parameters(view, resource, text))

    quotes = _quotes_in(view, resource, view.log(resource.name, node))
    last = [quote.text for quote in quotes[:1] if quote.gravity >= Gravity.WARNING]
    last += [stated_reason(failure) for failure in view.failures(resource) if failure.node == node]
    if any(map(is_telling, last)) or first[0] in quotes[:1] or first[0].gravity < Gravity.WARNING:
        return None
    return first[0] if is_telling(first[0].text) or not any(last) else None


def suspected_parameters(view: PacemakerView, resource: Resource, *messages: str) -> tuple[str, ...]:
    """Return the parameters whose values are in the messages, unless they work on a node without a failure.

    A parameter applies to all nodes, so its change would restart the working instances.
    """
    failures = view.failures(resource)
    working = set(resource.working) - {failure.node for failure in failures}
    if any(failure.task == "promote" for failure in failures):
        working &= set(resource.promoted)
    return () if working else view.config(resource).parameters_in(*messages)


def _quotes_in(
    view: PacemakerView, resource: Resource, lines: Sequence[str], *, is_standby: bool = False
) -> list[Quote]:
    quotes = errors_in(lines, is_unit=bool(systemd_unit(resource.agent)), is_standby=is_standby)
    # Of the gravest messages, one with the value of a parameter says best what to correct.
    for quote in quotes:
        if quote.gravity >= quotes[0].gravity and suspected_parameters(view, resource, quote.text):
            return [quote, *(other for other in quotes if other is not quote)]
    return quotes


def errors_in(lines: Sequence[str], *, is_unit: bool, is_standby: bool = False) -> list[Quote]:
    """Return what `resource_errors` returns. A standby has overcome the errors before it last began to replicate."""
    if not lines:
        return []
    return resource_errors(since_last_replication(lines) if is_standby else lines, is_unit=is_unit)


def logged_messages(view: PacemakerView, resource: Resource, node: str) -> list[str]:
    """Return the texts of `logged_quotes`."""
    return [quote.text for quote in logged_quotes(view, resource, node)]


def failure_quotes(view: PacemakerView, resource: Resource, failure: AgentAction) -> list[Quote]:
    """Return the messages about a failure. The log of an unfit standby is from the last minutes, so it has none."""
    if failure.node in resource.unfit_on or is_device_probe(resource, failure):
        return []
    return logged_quotes(view, resource, failure.node)


def is_device_probe(resource: Resource, failure: AgentAction) -> bool:
    """True for the probe of a fence device, whose failure is not about the device.

    The executor answers it without the agent, and fails it if it has lost the fencer (daemons/execd/execd_commands.c).
    """
    return resource.is_fence_device and failure.task == PROBE


def has_error(view: PacemakerView, resource: Resource, failure: AgentAction) -> bool:
    """True if the program has logged an error, which a retry alone does not remove."""
    return any(quote.gravity >= Gravity.ERROR for quote in failure_quotes(view, resource, failure))


def failure_reason(view: PacemakerView, resource: Resource, failure: AgentAction) -> str:
    """Return what is known about a failure; empty if that is only a timeout.

    An agent can be wrong, and a line of the log can be about something else, so both are quoted as what they are.
    """
    stated = stated_reason(failure)
    if lacks_agent(resource, failure):
        return f"Pacemaker could not find or run the agent {resource.agent}"
    if unit := blocking_unit(view, resource, failure.node):
        return unit_problem(unit)
    if first := first_error(view, resource, failure.node):
        return f"first {as_logged(first.text)}"
    logged = [quote.text for quote in failure_quotes(view, resource, failure) if quote.text not in stated]
    if failure.timed_out:  # Pacemaker has stopped the unit after the timeout
        logged = [text for text in logged if not text.endswith(CLEAN_ENDS)]
    parts = [quotation(stated)] if stated else []
    if logged and not (stated and stated in logged[0]):
        parts.append(as_logged(logged[0], _MAX_REASON - min(len(stated), _MAX_REASON // 2)))
    if parts or failure.timed_out or not failure.exit_code:  # only the CIB has the exit code
        return "; ".join(parts)
    known = {int(code): f'the agent returned "{name}"' for code, name in RESULT_NAMES.items()}
    returned = f"the agent returned {failure.exit_code}"
    if view.has_read_log(resource.name, failure.node):
        returned += " and gave no reason"
    elif view.depth is Depth.SCHEDULER:
        returned += "; its log was not read"
    return known.get(failure.exit_code, returned)


def quotation(text: str, limit: int = _MAX_REASON) -> str:
    """Return a program's message in quotation marks, without its period and cut to a length."""
    return f'"{excerpt(text.rstrip(". "), limit)}"'


def as_logged(line: str, limit: int = _MAX_REASON) -> str:
    """Return a line of a log as a quotation, for the parentheses of a headline."""
    return f"logged: {quotation(line, limit)}"


def named_paths(messages: Sequence[str]) -> list[str]:
    """Return the paths that messages complain about, those of the first message first."""
    found = []
    for message in messages:
        paths = sorted(name for name in references([message]) if name.startswith("/"))
        # A program begins its message with its own name.
        found += [path for path in paths if not message.startswith(f"{path}:")] or paths
    return list(dict.fromkeys(found))


def stated_reason(failure: AgentAction) -> str:
    """Return the exit reason of a failure, unless it only repeats that the action has failed."""
    return "" if _UNINFORMATIVE.fullmatch(failure.reason) else failure.reason


def lacks_agent(resource: Resource, failure: AgentAction) -> bool:
    """True if Pacemaker could not run the agent or find the unit."""
    name = failure.reason.removesuffix(": No such file or directory")
    return failure.exit_code == ExitCode.NOT_INSTALLED and name == resource.agent.rpartition(":")[2]


def failure_verb(failure: AgentAction) -> str:
    """Return "failed", or how long the action ran before it timed out."""
    if not failure.timed_out:
        return "failed"
    limit = re.search(r"within (\S+)", failure.reason)
    if limit:
        return f"timed out after {limit[1]}"
    seconds = round(failure.seconds, 1)  # the nodes measure the same timeout as 9.998 s and as 10.004 s
    return f"timed out after {format_duration(seconds)}" if seconds else "timed out"


def failure_evidence(view: PacemakerView, resource: Resource, failures: Sequence[AgentAction]) -> Iterator[Evidence]:
    """Yield the log messages of the first failure, the failures, and the resource's parameters."""
    for failure in failures[:1]:
        quotes = [quote for quote in failure_quotes(view, resource, failure) if quote.text not in failure.reason]
        yield from (Evidence(quote.text, failure.node, quote.source) for quote in quotes[:3])
        # systemd starts a unit without those that it only wants, but its program may need them.
        for unit in view.required_units(resource.name, failure.node):
            if unit.state == "failed" and not blocking_unit(view, resource, failure.node):
                yield Evidence(unit_problem(unit), failure.node, "systemctl show")
    for failure in failures[:3]:
        reason = f": {failure.reason}" if failure.reason else ""
        if view.depth is not Depth.STATUS:
            yield Evidence(f"{resource.name} {failure.task} returned {failure.exit_code}{reason}", failure.node, "CIB")
        elif not stated_reason(failure) or len(failure.reason) > _MAX_REASON:
            yield Evidence(f"{failure.task} failed{reason}", failure.node, "crm_mon")
    parameters = " ".join(f"{name}={value}" for name, value in view.config(resource).parameters.items())
    if failures and parameters:
        yield Evidence(f"{resource.name} is {resource.agent} with {parameters}", source="CIB")
