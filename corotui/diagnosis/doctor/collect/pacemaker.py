"""Queries Pacemaker for the doctor. A healthy cluster costs one query of the status and the CIB.

Logs and the scheduler's scores are read only if something is wrong. The parsers never raise an exception.
"""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace

from corotui.cluster.gaps import Topic
from corotui.cluster.phrasing import excerpt
from corotui.cluster.text import lines_of, parse_int
from corotui.diagnosis.doctor.collect.colocations import writable_directories
from corotui.diagnosis.doctor.collect.context import DiagnosisContext
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence, pacemaker_name
from corotui.diagnosis.doctor.collect.scheduler import analyze
from corotui.errors import CorotuiError
from corotui.logs.errors.failure_logs import may_explain
from corotui.logs.kinds import LogKind
from corotui.logs.recognize import lines_of_kind
from corotui.monitor.pacemaker_checks.attempts import MONITOR, last_attempts
from corotui.monitor.pacemaker_checks.host import LoggedResult, PacemakerHost, RequiredUnit
from corotui.monitor.pacemaker_checks.unwatched import can_check, is_unwatched
from corotui.monitor.query import PacemakerQueries, query_pacemaker_and_cib
from corotui.patterns import regex
from corotui.resets.values import parse_assignments
from corotui.ssh.fanout import Shells, on_nodes
from corotui.ssh.remote_script import (
    MISSING_SECTION,
    FramedScript,
    OutputSection,
    read_script,
    text_seen,
)
from corotui.ssh.shell import Shell
from corotui.stack.pacemaker.agents import traits_of
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.query import fetch_cib, fetch_state_and_cib
from corotui.stack.pacemaker.replica import Replica
from corotui.stack.pacemaker.resource_config import ResourceConfig, exclusive_directory, systemd_unit
from corotui.stack.pacemaker.scheduler import parse_scheduler
from corotui.stack.pacemaker.scheduler_output import SchedulerOutput
from corotui.stack.pacemaker.status import Pacemaker, PacemakerStatus, QueryProblem
from corotui.stack.pacemaker.values import listed_devices
from corotui.stack.replication.query import QUICK_LIMIT, with_replication

SCRIPT = FramedScript(
    read_script("corotui.diagnosis.doctor.collect", "pacemaker.sh"),
    name="pacemaker-details",
    topic=Topic.PACEMAKER,
    seconds=45.0,
)

_SETTLING_INTERVAL = 2.0  # seconds between two queries while Pacemaker is busy
_MAX_QUERIES = 3
_ATTRIBUTE_DELAY = 6.0  # seconds from the start of an agent until its attribute is set; ping waits 5 s
_MAX_RESOURCES = 12  # per node, for logs and for checks
_LOG_SECONDS = 600
_MAX_UNITS = 1000
_MAX_MOUNTS = 100  # per node
_NEVER_WRITABLE = ("iso9660", "udf", "squashfs", "erofs", "cramfs", "romfs")
_UNIT_NAME = regex(r"[\w:.@\\-]+")
_MAX_LINE = 400  # characters
_NOT_RUNNING = 7  # the OCF exit code


async def with_pacemaker_evidence(
    shells: Shells,
    context: DiagnosisContext,
    nodes: tuple[NodeEvidence, ...],
    sleep: Callable[[float], Awaitable[object]],
    *,
    runs_agents: bool = False,
    started: PacemakerQueries | None = None,
    on_healthy_cib: Callable[[Cib], None] | None = None,
) -> tuple[NodeEvidence, ...]:
    """Return the evidence with Pacemaker's added. If no node has Pacemaker, return `nodes` itself.

    `runs_agents` allows the monitor actions of resources that Pacemaker does not monitor. Some of them change the node.
    `on_healthy_cib` receives the CIB before the further queries, if no action has failed.
    """
    state, copy = await _query(shells, context, started)
    for _ in range(_MAX_QUERIES):
        if state is None or copy is None or not _is_busy(state):
            break
        await sleep(_SETTLING_INTERVAL)
        state, copy = await _query(shells, context)
    if state is None:
        return nodes
    if copy is not None:
        if on_healthy_cib is not None and not state.failures:
            on_healthy_cib(copy.config)
        names = {node.name: pacemaker_name(node, state) for node in nodes if node.reachable and node.facts.root}
        state = await with_replication(state, copy, shells, names, QUICK_LIMIT)
    cib = None if copy is None else copy.config
    writable = {} if copy is None else writable_directories(copy)
    requests = {
        node.name: [*_requests(node, state, cib, runs_agents=runs_agents), *_mount_requests(node, state, writable)]
        for node in nodes
        if node.reachable and node.facts.root
    }
    wanted = shells.for_nodes(name for name, words in requests.items() if words)
    details, scheduler = await asyncio.gather(
        on_nodes(wanted, lambda shell: SCRIPT.run(shell, *_words(requests[shell.node]))), _analyze(shells, state, copy)
    )
    answers = details.ok
    reports = {
        pacemaker_name(node, state): _device_report(answers[node.name], requests[node.name])
        for node in nodes
        if node.name in answers
    }
    scheduler = replace(scheduler, device_reports={name: report for name, report in reports.items() if report})
    if verification := _answers(answers.get(state.asked, {}), requests.get(state.asked, ()), "verify"):
        scheduler = replace(scheduler, errors=parse_scheduler("", text_seen(verification, "")).errors)

    def completed(node: NodeEvidence) -> NodeEvidence:
        sections = answers.get(node.name)
        is_queried = node.name == state.asked
        return replace(
            node,
            pacemaker=state if is_queried else None,
            scheduler_input=cib if is_queried else None,
            scheduler_output=scheduler if is_queried else None,
            pacemaker_host=parse_host(sections, requests[node.name]) if sections else None,
        )

    nodes = tuple(map(completed, nodes))
    if cib is None:
        return nodes
    return tuple(await asyncio.gather(*(_with_attempt_logs(shells, node, state, cib) for node in nodes)))


async def _with_attempt_logs(shells: Shells, node: NodeEvidence, state: Pacemaker, cib: Cib) -> NodeEvidence:
    """Read the logs of the failures that only the first answer has shown. A single failure needs no such query."""
    host = node.pacemaker_host
    if host is None:
        return node
    requests = list(_attempt_requests(host, pacemaker_name(node, state), state, cib))
    if not requests:
        return node
    answers = await on_nodes(shells.for_nodes([node.name]), lambda shell: SCRIPT.run(shell, *_words(requests)))
    sections = answers.ok.get(node.name, {})
    logs = {**host.resource_logs, **_resource_logs(sections, requests, "last_failure_log")}
    first_logs = _resource_logs(sections, requests, "first_failure_log")
    return replace(node, pacemaker_host=replace(host, resource_logs=logs, first_logs=first_logs))


def _attempt_requests(host: PacemakerHost, name: str, state: Pacemaker, cib: Cib) -> Iterator[Request]:
    recorded = {failure.resource: failure for failure in cib.failures if failure.node == name}
    for resource in state.resources:
        attempts = last_attempts(host.results.get(resource.name, ()))
        if attempts.first is None or name in resource.unfit_on:
            continue
        config = replace(cib.config(resource.name), agent=resource.agent)
        last = attempts.failures[-1]
        periods = {}
        if attempts.first is not last:
            periods["first_failure_log"] = _period_of(attempts.first, host.results[resource.name], config)
        failure = recorded.get(resource.name)
        is_expired = failure is None and len(attempts.failures) > 1
        if is_expired or (failure is not None and attempts.outdates(failure)):
            periods["last_failure_log"] = _period_of(last, host.results[resource.name], config)
        elif failure is not None and failure.log_period[0] < attempts.floor - 1:
            periods["last_failure_log"] = failure.log_period  # it began during an earlier failure
        for function, (since, until) in periods.items():
            yield (function, resource.name, f"{max(since, attempts.floor):.0f} {until:.0f}", *config.log_arguments)


def _period_of(failure: LoggedResult, results: Sequence[LoggedResult], config: ResourceConfig) -> tuple[float, float]:
    """Return when a failure may have logged its reason. A start or promotion begins after the previous action."""
    if failure.task == MONITOR:
        return failure.at - config.detection_seconds - 2, failure.at + 1
    previous = [result.at for result in results if result.at < failure.at]
    return max((failure.at - _LOG_SECONDS, *previous)), failure.at + 1


async def _analyze(shells: Shells, state: Pacemaker, copy: CibCopy | None) -> SchedulerOutput:
    if copy is None or state.standing is not PacemakerStatus.KNOWN:
        return SchedulerOutput()
    return await analyze(shells.shell(state.asked), state, copy)


async def _query(
    shells: Shells, context: DiagnosisContext, started: PacemakerQueries | None = None
) -> tuple[Pacemaker | None, CibCopy | None]:
    """Return the status and the CIB of one node. A node that knows the DC is preferred."""

    async def shell(name: str) -> Shell:
        return shells.shell(name)

    state, cib = await query_pacemaker_and_cib(context.ring, shell, started=started)
    if state is None or state.standing is not PacemakerStatus.STARTING:
        return state, cib
    running = [node.name for node in context.nodes if node.facts.pacemaker_running and node.view.is_responding]
    others = shells.for_nodes(name for name in running if name != state.asked and not context.is_outside_ring(name))
    for other, other_cib in (await on_nodes(others, fetch_state_and_cib)).ok.values():
        if other is not None and other.standing is PacemakerStatus.KNOWN:
            return other, other_cib
    with suppress(CorotuiError):
        cib = await fetch_cib(shells.shell(state.asked), live_only=True)  # dc-deadtime explains a long election
    return state, cib


def _is_busy(state: Pacemaker) -> bool:
    """True if a resource has a problem while Pacemaker is working, so that the problem may be gone in seconds."""
    is_recovering = any(item.failed and item.nodes and item.managed and not item.blocked for item in state.resources)
    has_unclean = any(node.unclean for node in state.nodes)
    changes = (at for resource in state.resources for at in resource.changes.values())
    is_changing = state.in_transition or state.taken_at - max(changes, default=0.0) < _ATTRIBUTE_DELAY
    return state.quorate and not has_unclean and (is_recovering or (bool(state.problems) and is_changing))


Request = tuple[str, ...]
"""The name of a function in pacemaker.sh, and up to five arguments."""


def _words(requests: Sequence[Request]) -> list[str]:
    return [word for request in requests for word in (*request, "", "", "", "", "")[:6]]


def _requests(node: NodeEvidence, state: Pacemaker, cib: Cib | None, *, runs_agents: bool) -> Iterator[Request]:
    """Yield the queries that can explain the current problems on one node."""
    if state.standing is PacemakerStatus.UNUSED or state.query_problem is QueryProblem.NO_ACCESS:
        return
    name = pacemaker_name(node, state)
    is_online = any(member.name == name and member.online for member in state.members)
    unclean = [member.name for member in state.nodes if member.unclean][:_MAX_RESOURCES]
    if node.name == state.asked and state.query_problem is QueryProblem.NO_RESPONSE:
        yield ("verify",)
    if node.is_running and not is_online:
        yield ("daemons",)
    if cib is not None:
        yield from _placement_requests(name, state, cib, runs_agents=runs_agents and is_online)
    if not is_online or cib is None:
        return
    if unclean:
        yield ("fencer_log",)
    logs = list(_log_requests(node, name, state, cib))[:_MAX_RESOURCES]
    yield from logs
    # A required unit may have failed before the resource did, and its state is that of now.
    for _, resource, period, unit, *_ in logs:
        if _UNIT_NAME.fullmatch(unit):
            since = max(0, int(period.split()[0]) - _LOG_SECONDS)
            yield ("required_units", resource, f"{since} {node.now + 60:.0f}", unit)
    yield from _lock_requests(name, state, cib)
    unwatched = [
        item for item in state.service_resources if name in item.nodes and is_unwatched(item, state) and can_check(item)
    ]
    checked = [resource for resource in unwatched if runs_agents or systemd_unit(resource.agent)]
    yield from (("is_running", resource.name, systemd_unit(resource.agent)) for resource in checked[:_MAX_RESOURCES])
    targets = unclean
    # Only the fencer knows which nodes a device without a host list can fence.
    if any(device.is_queried and not device.is_disabled for device in cib.devices) and state.fences:
        targets = [target.name for target in state.nodes if not target.host_resource]
    yield from (("fence_devices", target) for target in targets if target != name)


def _placement_requests(name: str, state: Pacemaker, cib: Cib, *, runs_agents: bool) -> Iterator[Request]:
    """Yield the queries that show whether the resources of other nodes also run on this one."""
    elsewhere = [
        item for item in state.service_resources if item.nodes and name not in item.nodes and not item.is_clone
    ]
    configs = {resource.name: cib.config(resource.name) for resource in elsewhere}
    units = [config.unit for config in configs.values() if _UNIT_NAME.fullmatch(config.unit)]
    if units:
        yield ("active_units", "\n".join(units[:_MAX_UNITS]))
    if directories := list(filter(None, map(exclusive_directory, configs.values()))):
        yield ("mounts", "\n".join(directories[:_MAX_UNITS]))
    if runs_agents:
        names = [name for name, config in configs.items() if config.agent.startswith(("ocf:", "lsb:"))]
        yield from (("runs_too", name) for name in names[:_MAX_RESOURCES])


def _mount_requests(node: NodeEvidence, state: Pacemaker, writable: Mapping[str, str]) -> list[Request]:
    """The default monitor of Filesystem checks only that it is mounted. An operator may remount an unmanaged one."""
    name = pacemaker_name(node, state)
    if state.maintenance or any(member.name == name and member.maintenance for member in state.nodes):
        return []
    mounted = [item.name for item in state.resources if item.name in writable and name in item.working and item.managed]
    return [("read_only", resource, writable[resource]) for resource in mounted[:_MAX_MOUNTS]]


def _lock_requests(name: str, state: Pacemaker, cib: Cib) -> Iterator[Request]:
    """A working primary has the lock file too, so only the nodes without a working instance are queried."""
    failed = {failure.resource for failure in cib.failures if failure.node == name}
    for resource in state.service_resources:
        if resource.name in failed and resource.needs_promotion and name not in resource.working:
            path = traits_of(resource.agent).lock_path(cib.config(resource.name).parameters)
            if path:
                yield ("lock_file", resource.name, path)


def _log_requests(node: NodeEvidence, name: str, state: Pacemaker, cib: Cib) -> Iterator[Request]:
    failures = {failure.resource: failure for failure in cib.failures if failure.node == name}
    pending = {action.resource: action for action in cib.pending if action.node == name}
    now = round(node.now)
    for resource in sorted(state.resources, key=lambda resource: bool(resource.nodes)):
        failure = failures.get(resource.name)
        if failure and name not in resource.unfit_on:
            since, until = failure.log_period
        elif resource.name in pending and resource.transitions:
            since = pending[resource.name].at
            until = now + 60
        elif name in resource.unfit_on or (resource.lacks_promotion and name in resource.nodes):
            # An error from before the last replicated write is not the cause.
            lag = resource.replicas.get(name, Replica()).lag_seconds or _LOG_SECONDS
            since = now - min(lag + 1, _LOG_SECONDS)
            until = now + 60
        else:
            continue
        config = replace(cib.config(resource.name), agent=resource.agent)
        yield ("failure_log", resource.name, f"{max(since, 0):.0f} {until:.0f}", *config.log_arguments)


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
    return tuple(excerpt(line, _MAX_LINE) for line in lines_of(text) if line.strip())


def _resource_logs(
    sections: Mapping[str, OutputSection], requests: Sequence[Request], function: str
) -> dict[str, tuple[str, ...]]:
    logs = _answers(sections, requests, function)
    return {name: tuple(filter(may_explain, _lines(section.text))) for name, section in logs.items()}


def _results(text: str, resources: Collection[str]) -> dict[str, tuple[LoggedResult, ...]]:
    found: dict[str, list[LoggedResult]] = {}
    for _, event in lines_of_kind(_lines(text), LogKind.OPERATION_RESULT):
        if event.resource in resources:
            found.setdefault(event.resource, []).append(LoggedResult(event.at, event.action, not event.ok))
    return {name: tuple(results) for name, results in found.items()}


def parse_host(sections: Mapping[str, OutputSection], requests: Sequence[Request]) -> PacemakerHost:
    """Parse the answers about one node's daemons and resources."""
    facts: dict[str, list[str]] = {}
    for line in _lines(text_seen(_answers(sections, requests, "daemons"), "")):
        key, _, value = line.partition(" ")
        facts.setdefault(key, []).append(value)
    logs = _resource_logs(sections, requests, "failure_log")
    units = [line for item in _answers(sections, requests, "active_units").values() for line in _lines(item.text)]
    checks = _answers(sections, requests, "is_running")
    locks = _answers(sections, requests, "lock_file")
    required = _answers(sections, requests, "required_units")
    mounts = {name: _lines(section.text) for name, section in _answers(sections, requests, "read_only").items()}
    return PacemakerHost(
        unit=parse_assignments("\n".join(facts.get("unit", ()))),
        uptime=parse_int(facts["uptime"][0].strip()) if "uptime" in facts else None,
        version=facts.get("version", [""])[0],
        log=tuple(facts.get("log", ())),
        full_directories=tuple(facts.get("full", ())),
        unwritable=tuple(facts.get("unwritable", ())),
        suspended=tuple(facts.get("suspended", ())),
        resource_logs=logs,
        results=_results(sections.get("results", MISSING_SECTION).text, logs),
        fencer_log=_lines(text_seen(_answers(sections, requests, "fencer_log"), "")),
        dead=tuple(name for name, section in checks.items() if section.exit_code == _NOT_RUNNING),
        checked=tuple(checks),
        active_units={unit: boot for unit, _, boot in (line.partition(" ") for line in units)},
        mounts=tuple(line for item in _answers(sections, requests, "mounts").values() for line in _lines(item.text)),
        running=tuple(name for name, item in _answers(sections, requests, "runs_too").items() if item.text.strip()),
        lock_files={name: path for name, section in locks.items() for path in _lines(section.text)},
        required_units={name: tuple(_required_units(_lines(section.text))) for name, section in required.items()},
        read_only={name: lines[1:] for name, lines in mounts.items() if lines and lines[0] not in _NEVER_WRITABLE},
    )


def _required_units(lines: Sequence[str]) -> Iterator[RequiredUnit]:
    for line in lines:
        match line.split():
            case ["unit", name, relation, parent, state]:
                prefix = f"log {name} "
                log = tuple(other.removeprefix(prefix) for other in lines if other.startswith(prefix))
                yield RequiredUnit(name, relation, parent, state, log)


def _device_report(sections: Mapping[str, OutputSection], requests: Sequence[Request]) -> dict[str, tuple[str, ...]]:
    """Return the devices that a node's fencer lists for each target. A query that failed has no entry."""
    return {
        target: listed_devices(_lines(section.text))
        for target, section in _answers(sections, requests, "fence_devices").items()
        if section.is_complete and section.exit_code == 0
    }
