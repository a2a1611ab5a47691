"""Queries Pacemaker for the doctor. A healthy cluster costs one query of the status and, meanwhile, one of the CIB.

Logs and the scheduler's scores are read only if something is wrong. The parsers never raise an exception.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace

from corotui.cluster.text import lines_of, one_line, parse_int
from corotui.doctor.context import DiagnosisContext
from corotui.doctor.evidence import NodeEvidence
from corotui.doctor.pacemaker.cib import read_scheduler_input
from corotui.doctor.pacemaker.model import PacemakerHost, PlannedAction, SchedulerInput, SchedulerOutput
from corotui.doctor.pacemaker.view import pacemaker_name
from corotui.errors import CorotuiError
from corotui.pacemaker.query import fetch_pacemaker
from corotui.pacemaker.simulation import fetch_cib
from corotui.pacemaker.status import Pacemaker, PacemakerStatus, QueryProblem, Resource
from corotui.pacemaker.status_resources import resource_id
from corotui.pacemaker.values import listed_devices
from corotui.ring.query import query_pacemaker
from corotui.ssh.fanout import Shells, on_nodes
from corotui.ssh.remote_script import FramedScript, OutputSection, read_script, text_of
from corotui.ssh.shell import Shell
from corotui.stack.values import parse_assignments

SCRIPT = FramedScript(read_script("corotui.doctor.pacemaker", "details.sh"), name="pacemaker-details", seconds=45.0)

_SETTLING_INTERVAL = 2.0  # seconds between two queries while Pacemaker is busy
_MAX_QUERIES = 3
_ATTRIBUTE_DELAY = 6.0  # seconds from the start of an agent until its attribute is set; ping waits 5 s
_MAX_RESOURCES = 12  # per node, for logs and for checks
_MAX_LINE = 400  # characters
_NOT_RUNNING = 7  # the OCF exit code
_ACTION = re.compile(
    r"(Start|Promote|Recover|Restart|Move|Stop|Demote) +(\S+) +\(.*?\)(?: +due to (.*?))?( \(blocked\))?"
)
_SCORE = re.compile(r"(?:pcmk__primitive_assign|pcmk__native_\w+|native_color): (\S+) \w+ score on (\S+): (\S+)")
_VERIFY_ERROR = re.compile(r"(?:\((\w+)[^)]*\)\s+)?\s*(?:error|crit): (?:(\w+): )?(.+)|(.*Relax-NG validity error.*)")
_REPORTED_ELSEWHERE = re.compile(r"STONITH|fencing resources|Preventing \S+ from|is active on|No further recovery")


async def with_pacemaker_evidence(
    shells: Shells,
    context: DiagnosisContext,
    nodes: tuple[NodeEvidence, ...],
    sleep: Callable[[float], Awaitable[object]],
) -> tuple[NodeEvidence, ...]:
    """Return the evidence with Pacemaker's added. If no node has Pacemaker, return `nodes` itself."""
    state, cib = await _query(shells, context)
    for _ in range(_MAX_QUERIES):
        if state is None or cib is None or not _is_busy(state):
            break
        await sleep(_SETTLING_INTERVAL)
        state, cib = await _query(shells, context)
    if state is None:
        return nodes
    requests = {node.name: list(_requests(node, state, cib)) for node in nodes if node.reachable and node.facts.root}
    wanted = shells.for_nodes(name for name, words in requests.items() if words)
    answers = (await on_nodes(wanted, lambda shell: SCRIPT.run(shell, *_words(requests[shell.node])))).ok

    def completed(node: NodeEvidence) -> NodeEvidence:
        sections = answers.get(node.name)
        is_queried = node.name == state.asked
        return replace(
            node,
            pacemaker=state if is_queried else None,
            scheduler_input=cib if is_queried else None,
            scheduler_output=parse_scheduler(sections, requests[node.name]) if sections and is_queried else None,
            pacemaker_host=parse_host(sections, requests[node.name]) if sections else None,
        )

    return tuple(map(completed, nodes))


async def _query(shells: Shells, context: DiagnosisContext) -> tuple[Pacemaker | None, SchedulerInput | None]:
    """Return the status and the CIB of one node. A node that knows the DC is preferred."""

    async def shell(name: str) -> Shell:
        return shells.shell(name)

    running = [node.name for node in context.nodes if node.facts.pacemaker_running and node.view.is_responding]
    running.sort(key=context.is_outside_ring)
    first = running[0] if running else ""
    state, cib = await asyncio.gather(query_pacemaker(context.ring, shell), _fetch_input(shells, first))
    if state is not None and state.standing is PacemakerStatus.STARTING:
        others = shells.for_nodes(name for name in running if name != state.asked and not context.is_outside_ring(name))
        answers = (await on_nodes(others, fetch_pacemaker)).ok.values()
        state = next((other for other in answers if other and other.standing is PacemakerStatus.KNOWN), state)
    if state is not None and state.standing is PacemakerStatus.KNOWN and state.asked != first:
        cib = await _fetch_input(shells, state.asked)
    return state, cib


async def _fetch_input(shells: Shells, name: str) -> SchedulerInput | None:
    if name:
        with suppress(CorotuiError):
            return await asyncio.to_thread(read_scheduler_input, await fetch_cib(shells.shell(name), live_only=True))
    return None


def _is_busy(state: Pacemaker) -> bool:
    """True if a resource has a problem while Pacemaker is working, so that the problem may be gone in seconds."""
    is_recovering = any(item.failed and item.nodes and item.managed and not item.blocked for item in state.resources)
    has_unclean = any(node.unclean for node in state.nodes)
    changes = (at for resource in state.resources for at in resource.changes.values())
    is_changing = state.in_transition or state.taken_at - max(changes, default=0.0) < _ATTRIBUTE_DELAY
    return state.quorate and not has_unclean and (is_recovering or (bool(state.problems) and is_changing))


Request = tuple[str, ...]
"""The name of a function in details.sh, and up to four arguments."""


def _words(requests: Sequence[Request]) -> list[str]:
    return [word for request in requests for word in (*request, "", "", "", "")[:5]]


def _requests(node: NodeEvidence, state: Pacemaker, cib: SchedulerInput | None) -> Iterator[Request]:
    """Yield the queries that can explain the current problems on one node."""
    if state.standing is PacemakerStatus.UNUSED or state.query_problem is QueryProblem.NO_ACCESS:
        return
    name = pacemaker_name(node, state)
    is_online = any(member.name == name and member.online for member in state.members)
    unclean = [member.name for member in state.nodes if member.unclean][:_MAX_RESOURCES]
    if node.name == state.asked and (state.problems or state.query_problem is QueryProblem.NO_RESPONSE):
        yield ("scheduler",)
        yield ("verify",)
    if node.is_running and not is_online:
        yield ("daemons",)
    if not is_online or cib is None:
        return
    if unclean:
        yield ("fencer_log",)
    if node.name == state.asked:
        yield from (("fence_devices", target) for target in unclean)
    yield from list(_log_requests(node, name, state, cib))[:_MAX_RESOURCES]
    unwatched = [
        resource for resource in state.service_resources if name in resource.nodes and _is_unwatched(resource, cib)
    ]
    yield from (("is_running", resource.name, _unit(resource)) for resource in unwatched[:_MAX_RESOURCES])


def _log_requests(node: NodeEvidence, name: str, state: Pacemaker, cib: SchedulerInput) -> Iterator[Request]:
    failures = {failure.resource: failure for failure in cib.failures if failure.node == name}
    pending = {action.resource: action for action in cib.pending if action.node == name}
    now = round(node.now)
    for resource in sorted(state.resources, key=lambda resource: bool(resource.nodes)):
        if failure := failures.get(resource.name):
            # Releases differ in whether they record the start or the end of an action.
            since = failure.at - failure.seconds - failure.interval - 2
            until = failure.at + failure.seconds + 2
        elif resource.name in pending and resource.transitions:
            since = pending[resource.name].at
            until = now + 60
        elif resource.lacks_promotion and name in resource.nodes:
            since = now - 600
            until = now + 60
        else:
            continue
        period = (resource.name, f"@{max(since, 0):.0f}", f"@{until:.0f}")
        if unit := _unit(resource):
            yield ("unit_log", *period, unit)
        else:
            yield ("agent_log", *period, resource.agent.partition(":")[2] if resource.is_fence_device else "")


def _unit(resource: Resource) -> str:
    kind, _, name = resource.agent.partition(":")
    return name.lstrip(":") if kind == "systemd" else ""


def _is_unwatched(resource: Resource, cib: SchedulerInput) -> bool:
    """True if Pacemaker would not notice that the resource has died, and a check from outside is safe.

    The monitor action of a clone's agent often sets node attributes, such as promotion scores, so it is not run.
    """
    config = cib.resources.get(resource.name)
    if config is None or resource.state != "running" or resource.agent.endswith(":remote"):
        return False
    is_safe = bool(_unit(resource)) or (resource.agent.startswith(("ocf:", "lsb:")) and not resource.is_clone)
    return is_safe and not (config.is_monitored and resource.managed)


def _answers(
    sections: Mapping[str, OutputSection], requests: Sequence[Request], *functions: str
) -> dict[str, OutputSection]:
    """Return the output of the requests for some functions, by their first argument."""
    return {
        "".join(request[1:2]): sections[str(number)]
        for number, request in enumerate(requests)
        if request[0] in functions and str(number) in sections
    }


def _lines(text: str) -> tuple[str, ...]:
    return tuple(one_line(line, limit=_MAX_LINE) for line in lines_of(text) if line.strip())


def parse_host(sections: Mapping[str, OutputSection], requests: Sequence[Request]) -> PacemakerHost:
    """Parse the answers about one node's daemons and resources."""
    facts: dict[str, list[str]] = {}
    for line in _lines(text_of(_answers(sections, requests, "daemons"), "")):
        key, _, value = line.partition(" ")
        facts.setdefault(key, []).append(value)
    logs = _answers(sections, requests, "unit_log", "agent_log")
    checks = _answers(sections, requests, "is_running")
    return PacemakerHost(
        unit=parse_assignments("\n".join(facts.get("unit", ()))),
        uptime=parse_int(facts["uptime"][0].strip()) if "uptime" in facts else None,
        version=facts.get("version", [""])[0],
        log=tuple(facts.get("log", ())),
        full_directories=tuple(facts.get("full", ())),
        unwritable=tuple(facts.get("unwritable", ())),
        suspended=tuple(facts.get("suspended", ())),
        resource_logs={name: _lines(section.text) for name, section in logs.items()},
        fencer_log=_lines(text_of(_answers(sections, requests, "fencer_log"), "")),
        dead=tuple(name for name, section in checks.items() if section.exit_code == _NOT_RUNNING),
    )


def parse_scheduler(sections: Mapping[str, OutputSection], requests: Sequence[Request]) -> SchedulerOutput:
    """Parse the answers of `crm_simulate`, `crm_verify` and `stonith_admin`."""
    simulation = _answers(sections, requests, "scheduler").get("", OutputSection(""))
    actions = []
    allowed: dict[str, list[str]] = {}
    for line in (text.strip(" *") for text in _lines(simulation.text)):
        if match := _ACTION.fullmatch(line):
            actions.append(PlannedAction(match[1].lower(), resource_id(match[2]), match[3] or "", bool(match[4])))
        elif (match := _SCORE.fullmatch(line)) and not match[3].startswith("-"):
            allowed.setdefault(resource_id(match[1]), []).append(match[2])
    has_scores = simulation.is_complete and "Transition Summary" in simulation.text
    matches = map(_VERIFY_ERROR.fullmatch, _lines(text_of(_answers(sections, requests, "verify"), "")))
    errors = [match[3] or match[4] for match in matches if match]
    return SchedulerOutput(
        tuple(actions),
        {name: tuple(dict.fromkeys(nodes)) for name, nodes in allowed.items()} if has_scores else None,
        tuple(dict.fromkeys(error for error in errors if not _REPORTED_ELSEWHERE.search(error))),
        {
            target: listed_devices(_lines(section.text))
            for target, section in _answers(sections, requests, "fence_devices").items()
            if section.is_complete and section.exit_code == 0
        },
    )
