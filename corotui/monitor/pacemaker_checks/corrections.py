"""Tells the operator what to correct after a failure or, if that is unknown, what to run on which node. Pure."""

import errno
import os
from collections.abc import Sequence
from pathlib import PurePosixPath
from xml.etree import ElementTree as ET

from corotui.classes import dataclass
from corotui.cluster.commands import command
from corotui.cluster.phrasing import format_list
from corotui.logs.errors.quotes import Gravity, Quote
from corotui.monitor.pacemaker_checks.failures import (
    blocking_unit,
    failure_quotes,
    failure_reason,
    first_error,
    lacks_agent,
    named_paths,
    quotation,
    stated_reason,
    suspected_parameters,
)
from corotui.monitor.pacemaker_checks.host import RequiredUnit
from corotui.monitor.pacemaker_checks.view import Depth, PacemakerView
from corotui.stack.pacemaker.agent_results import result_of, usual_cause
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.resource_config import AgentAction, ExitCode
from corotui.stack.pacemaker.scheduler_output import LooseColocation
from corotui.stack.pacemaker.values import PROBE
lazy from corotui.logs.messages.clues import understand

_MAX_QUOTE = 120  # characters
_CONTEXT = 10  # seconds
_ABOUT_SETTINGS = (ExitCode.INVALID_PARAMETER, ExitCode.NOT_INSTALLED, ExitCode.NOT_CONFIGURED)


@dataclass(frozen=True, slots=True)
class Correction:
    """What precedes the cleanup of a resource."""

    steps: str = ""
    parameters: tuple[str, ...] = ()
    """The parameters whose values are in the error."""


def correction(view: PacemakerView, resource: Resource) -> Correction:
    """Return what to correct. Without the logs, there are steps only if the exit reason leads to a parameter."""
    # Probes come last. They also run on the nodes from which the resource is banned, which often lack its software.
    failures = sorted(view.last_fault(resource), key=lambda failure: failure.task == PROBE)
    if not failures:
        return Correction()
    alike = [item for item in failures if (item.task, item.exit_code) == (failures[0].task, failures[0].exit_code)]
    nodes = format_list(sorted({item.node for item in alike}), most=4)
    alike = [item for item in alike if view.has_read_log(resource.name, item.node)] or alike
    # If the nodes disagree, the reason of a single node is more often a side effect.
    all_reasons = [failure_reason(view, resource, item) for item in alike]
    first = alike[all_reasons.index(max(all_reasons, key=all_reasons.count))]
    if step := _object_step(view, resource, failures, first, nodes):
        return Correction(step if view.depth is Depth.SCHEDULER else "")
    messages = _deciding_messages(view, resource, first)
    parameters = () if first.timed_out else suspected_parameters(view, resource, *messages)
    if view.depth is not Depth.SCHEDULER and not parameters:
        return Correction()
    return Correction(_error_step(view, resource, first, nodes, messages, parameters), parameters)


def _object_step(
    view: PacemakerView, resource: Resource, failures: Sequence[AgentAction], first: AgentAction, nodes: str
) -> str:
    """Return the step for a unit, an agent, a mount or a placement that explains the failure, or ""."""
    if unit := blocking_unit(view, resource, first.node):
        return _unit_step(unit, nodes, first.node)
    if lacks_agent(resource, first):
        name = view.config(resource).unit or f"the agent {resource.agent}"
        return f"Check that {name} is installed on {nodes} and can be run, or correct its name in the resource."
    quotes = failure_quotes(view, resource, first)
    paths = named_paths([stated_reason(first), *(quote.text for quote in quotes[:3])])
    return _mount_step(view, paths, first.node) or _placement_step(view, resource, failures)


def _logged_errors(view: PacemakerView, resource: Resource, failure: AgentAction) -> list[str]:
    quotes = failure_quotes(view, resource, failure)
    return [quote.text for quote in quotes if quote.gravity >= Gravity.WARNING and quote.text not in failure.reason]


def _deciding_messages(view: PacemakerView, resource: Resource, failure: AgentAction) -> list[str]:
    """Return the exit reason, for which the action has failed, and then the best line of the log."""
    if first := first_error(view, resource, failure.node):
        return [first.text]
    stated = stated_reason(failure)
    logged = _logged_errors(view, resource, failure)[:1]
    if not stated or any(stated in text for text in logged):
        return logged
    return [stated, *logged]


def _error_step(
    view: PacemakerView,
    resource: Resource,
    failure: AgentAction,
    nodes: str,
    messages: Sequence[str],
    parameters: Sequence[str],
) -> str:
    """Return the step for the program's own words."""
    node = failure.node
    log = f"`{_log_command(view, resource, failure, failure_quotes(view, resource, failure))}` on {node}"
    if failure.timed_out:
        return f"Run {log} to see what the {failure.task} waited for. If it only needs more time, raise its timeout."
    logged = _logged_errors(view, resource, failure)
    errors = " and ".join(quotation(text, _MAX_QUOTE) for text in messages)
    look = _system_error_step([*messages, *logged[1:3]], node)
    setting = parameter_step(resource.name, parameters)
    if look or setting:
        return " ".join(filter(None, (f"Correct the cause of {errors}, seen on {nodes}.", look, setting)))
    hint = _settings_hint(resource, failure)
    usual = usual_cause(resource.agent, failure.task, result_of(failure), fences=view.state.fences)
    if usual is not None and usual.check and not messages:
        return f"With this agent, that result usually means that {usual.means}. {usual.check} {log} shows the context."
    if logged:
        return f"Correct the cause of {errors}, seen on {nodes}. {log} shows the context. {hint}".rstrip()
    find = command("find", "/var/log", "-type", "f", "-newermt", f"@{failure.log_period[0]:.0f}")
    own_log = f"If it shows no cause, read the program's own log. `{find}` lists the logs that were written since."
    if messages:
        return f"Find out why the agent reports {errors} on {nodes}, with {log}. {hint or own_log}"
    return f"Run {log} to see why the {failure.task} failed, and correct that. {hint or own_log}"


def _system_error_step(messages: Sequence[str], node: str) -> str:
    if denied := named_paths([text for text in messages if os.strerror(errno.EACCES) in text]):
        owners = command("namei", "-l", denied[0])
        return f"Give the service access to {denied[0]}. `{owners}` on {node} shows the owners and modes."
    for text in messages[:2]:
        reading = understand("", text, node)
        if (
            reading.clue is not None and reading.clue.is_reason and not reading.clue.needs
        ):  # the doctor examines a path itself
            return reading.check
    return ""


def parameter_step(resource: str, names: Sequence[str]) -> str:
    """Return how to change the parameters whose values are in an error; empty if there are none."""
    if not names:
        return ""
    if len(names) == 1:
        change = _set_command(resource, names[0])
        return f'The error has the value of the parameter "{names[0]}". If that value is wrong, run `{change}`.'
    listed = format_list(names, most=3)
    change = _set_command(resource)
    return f"The error has the values of the parameters {listed}. If one of them is wrong, run `{change}`."


def _set_command(resource: str, parameter: str = "NAME") -> str:
    return command("crm_resource", "--resource", resource, "--set-parameter", parameter, "-v", "VALUE")


def _settings_hint(resource: Resource, failure: AgentAction) -> str:
    """Only OCF agents choose their exit codes, and they use these for a wrong parameter too."""
    if not resource.agent.startswith("ocf:") or failure.exit_code not in _ABOUT_SETTINGS:
        return ""
    show = command("crm_resource", "--resource", resource.name, "--query-xml")
    change = _set_command(resource.name)
    return f"If a parameter is wrong or missing, `{show}` shows them, and `{change}` sets one."


def _log_command(view: PacemakerView, resource: Resource, failure: AgentAction, quotes: Sequence[Quote]) -> str:
    if quotes and quotes[0].source.startswith("/"):
        return command("tail", "-n", "50", quotes[0].source)
    since, until = failure.log_period
    first = first_error(view, resource, failure.node)
    if first is not None and first.line is not None and first.line.stamp.exact:
        since, until = first.line.stamp.exact - _CONTEXT, first.line.stamp.exact + _CONTEXT
    words = ["journalctl", "--no-pager", f"--since=@{since:.0f}", f"--until=@{until:.0f}"]
    # If the unit has logged no reason, another program may have.
    if view.config(resource).unit and any(quote.gravity >= Gravity.WARNING for quote in quotes):
        tags = [quote.line.program for quote in quotes[:1] if quote.line and quote.line.pid != 1]
        # journald does not find the unit of a process that has already exited.
        words += ["-t", tags[0]] if tags else ["-u", view.config(resource).unit]
    return command(*words)


def _unit_step(unit: RequiredUnit, nodes: str, first: str) -> str:
    status = f"`{command('systemctl', 'status', unit.name)}` on {first} shows its state and its last messages."
    if unit.state == "masked":
        return f"Run `{command('systemctl', 'unmask', unit.name)}` on {nodes}."
    if unit.state == "not-found":
        return f"Install {unit.name} on {nodes}, or remove it from {unit.relation}= of {unit.parent}."
    if unit.name.endswith(".device"):
        return f"Attach the device of {unit.name} to {nodes}. `lsblk` on {first} lists the block devices."
    if unit.state == "activating":
        return f"Let {unit.name} finish its start on {nodes}, or correct what it is waiting for. {status}"
    if unit.state == "inactive":
        start = command("systemctl", "start", unit.name)
        return f"Run `{start}` on {nodes}. {unit.parent} has {unit.relation}=, which does not start it."
    return f"Correct what keeps {unit.name} from starting on {nodes}. {status}"


def _mount_step(view: PacemakerView, paths: Sequence[str], node: str) -> str:
    for name in view.hosts[node].read_only if node in view.hosts else ():
        directory = view.cib.config(name).parameters.get("directory", "")
        if any(PurePosixPath(path).is_relative_to(directory) for path in paths):
            return remount_step(directory, node)
    return ""


def remount_step(directory: str, node: str) -> str:
    """Return the steps that make a read-only file system writable again."""
    remount = command("mount", "-o", "remount,rw", directory)
    return (
        f"Run `journalctl --no-pager -k -n 50` on {node}. If it shows errors of the storage or the file system, repair "
        f"those first; fsck needs the resource stopped. Otherwise run `{remount}` on {node}."
    )


def _placement_step(view: PacemakerView, resource: Resource, failures: Sequence[AgentAction]) -> str:
    """A resource that needs the primary, such as a file system on DRBD, fails beside every other instance."""
    for colocation in view.scheduler.loose_colocations:
        promoted = {node for member in view.members(colocation.clone) for node in member.promoted}
        is_own = resource in view.members(colocation.dependent)
        if is_own and promoted and not any(item.node in promoted or item.task != "start" for item in failures):
            return f"{resource.name} was started beside a replica. {role_step(view, colocation)}"
    return ""


def role_step(view: PacemakerView, colocation: LooseColocation) -> str:
    """Return the step that ties a colocation to the promoted instance."""
    if colocation.has_sets:
        return (
            f'In {colocation.name}, put {colocation.clone} in a resource set of its own, with role="{colocation.role}".'
        )
    element = ET.Element("rsc_colocation", {"id": colocation.name, "with-rsc-role": colocation.role})
    line = command("cibadmin", "--modify", "--xml-text", ET.tostring(element, encoding="unicode"))
    return f"Run `{line}` on {view.state.asked}."


def waiting_step(view: PacemakerView, resource: Resource, action: AgentAction) -> str:
    """Return the step that shows what an unfinished action is waiting for."""
    blocking = blocking_unit(view, resource, action.node)
    unit = blocking.name if blocking else view.config(resource).unit
    # The processes of an agent are children of Pacemaker's executor.
    line = command("systemctl", "status", unit or "pacemaker")
    return f"Run `{line}` on {action.node} to see which process the {action.task} is waiting for."
