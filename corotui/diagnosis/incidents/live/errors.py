"""Read the errors before the triggers of incidents on the nodes, from any program and from the resources' log files."""

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace

from corotui.cluster.gaps import Topic
from corotui.cluster.text import lines_of
from corotui.diagnosis.incidents.background import (
    RESOURCE_TRIGGERS,
    ROUTINE_PERIOD,
    UNNOTICED,
    bystander_errors,
    error_period,
    failed_daemon,
    has_errors,
    quoted_error,
    waiting_periods,
    with_background,
)
from corotui.diagnosis.incidents.model import Incident, IncidentReport, Unknown, UnknownKind
from corotui.errors import CorotuiError
from corotui.logs.errors.failure_logs import DAEMON_TAGS, daemon_errors, resource_errors
from corotui.logs.journal import parse_journal
from corotui.past.index import EventIndex
from corotui.past.resources import waited_seconds
from corotui.ssh.fanout import Shells
from corotui.ssh.remote_script import MISSING_SECTION, FramedScript, OutputSection
from corotui.stack.pacemaker.query import fetch_cib
from corotui.stack.pacemaker.resource_config import ResourceConfig

_ROUNDING = 2.0  # seconds
_MAX_WAITING_NODES = 3  # more nodes add little to show that an error is shared
_SCRIPT = FramedScript(
    """\
read_lines() {
    journal_responds
    case $1 in daemon_log | resource_log | service_log) "$@" ;; esac
}
# service_log SINCE UNTIL EARLIER_SINCE EARLIER_UNTIL: print what the system's services logged in two periods. The
# slice excludes the sessions of users, who can log any text with any tag.
service_log() {
    { journal_between 1000 "$3" "$4" _SYSTEMD_SLICE=system.slice
      journal_between 1000 "$1" "$2" _SYSTEMD_SLICE=system.slice; } | cut -c 1-400
}
shift
section lines read_lines "$@"
""",
    name="last-errors",
    topic=Topic.LOGS,
    seconds=15.0,
)


async def with_last_errors(
    shells: Shells, index: EventIndex, report: IncidentReport, incidents: Sequence[Incident]
) -> IncidentReport:
    """Return the report with the errors before some incidents. A log that cannot be read is an open question."""
    readable = [logs.node for logs in report.nodes if logs.sources]
    failures = [item for item in incidents if has_errors(item) and item.trigger.node in readable]
    has_resources = any(incident.trigger.kind in RESOURCE_TRIGGERS for incident in failures)
    resources = await read_resources(shells, failures) if has_resources else {}
    completed = await asyncio.gather(*(_complete(shells, index, report, item, resources) for item in failures))
    return report.updated(completed)


async def read_resources(shells: Shells, failures: Sequence[Incident]) -> Mapping[str, ResourceConfig]:
    """Return today's configuration of the resources, or nothing if it cannot be read."""
    for node in dict.fromkeys(incident.trigger.node for incident in failures):
        with suppress(CorotuiError):
            return (await fetch_cib(shells.shell(node))).config.resources
    return {}


async def _complete(
    shells: Shells,
    index: EventIndex,
    report: IncidentReport,
    incident: Incident,
    resources: Mapping[str, ResourceConfig],
) -> Incident:
    trigger = incident.trigger
    daemon = failed_daemon(incident)
    # A resource that has been deleted since may have had a unit of the same name.
    config = resources.get(trigger.subject) or ResourceConfig(agent=f"systemd:{trigger.subject}")
    request: tuple[str, ...]
    if daemon:
        request = ("daemon_log", daemon, DAEMON_TAGS[daemon][0])
    else:
        request = ("resource_log", trigger.subject, *config.log_arguments)
    since, until = error_period(index, incident)
    if not daemon and trigger.action == "monitor" and config.monitor_interval:
        # The previous monitor has succeeded, so what was logged before it belongs to an earlier fault.
        ran_at = trigger.at + index.clocks.at(trigger.node, trigger.at) - waited_seconds(trigger.evidence[-1])
        since = max(since, ran_at - config.monitor_interval - _ROUNDING)
    period = [f"{since:.0f}", f"{until:.0f}"]
    waits = dict(list(waiting_periods(index, incident).items())[:_MAX_WAITING_NODES])
    section, *of_services = await asyncio.gather(
        _read(shells, trigger.node, request[0], *period, *request[1:]),
        *(_read_services(shells, node, *wait) for node, wait in waits.items()),
    )
    by_node = list(zip(waits, of_services, strict=True))
    unread = [node for node, output in ((trigger.node, section), *by_node) if not output.is_complete]
    unknowns = [Unknown(UnknownKind.ERRORS_UNREAD, node) for node in dict.fromkeys(unread)]
    incident = replace(incident, unknowns=(*incident.unknowns, *unknowns))
    lines = lines_of(section.text)
    if daemon:
        quotes = daemon_errors(lines, daemon)
    else:
        failed_at = trigger.at + index.clocks.at(trigger.node, trigger.at)
        quotes = resource_errors(lines, is_unit=bool(config.unit), failed_at=failed_at)
    errors = [*(quoted_error(quote, trigger.node, trigger.at) for quote in quotes), *incident.errors]
    others = [line for node, output in by_node for line in parse_journal(node, output.text)]
    errors += bystander_errors(index, incident, others)
    return with_background(index, incident, report.changes, errors, () if daemon else config.names)


async def _read(shells: Shells, node: str, *request: str) -> OutputSection:
    with suppress(CorotuiError):
        sections = await _SCRIPT.run(shells.shell(node), *request)
        return sections.get("lines", MISSING_SECTION)
    return MISSING_SECTION


async def _read_services(shells: Shells, node: str, since: float, until: float) -> OutputSection:
    """Return the lines of all services during a wait, and earlier ones that show which errors are routine."""
    times = (since, until, since - ROUTINE_PERIOD, since - UNNOTICED)
    return await _read(shells, node, "service_log", *(f"{at:.0f}" for at in times))
