"""Read the errors before the triggers of incidents on the nodes, from any program and from the resources' log files."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace

from corotui.cluster.text import lines_of
from corotui.diagnosis.incidents.background import (
    RESOURCE_TRIGGERS,
    error_period,
    failed_daemon,
    has_errors,
    quoted_error,
    with_background,
)
from corotui.diagnosis.incidents.index import EventIndex
from corotui.diagnosis.incidents.model import Incident, IncidentReport, Unknown, UnknownKind
from corotui.errors import CorotuiError
from corotui.ssh.fanout import Shells
from corotui.ssh.remote_script import JOURNAL_RESPONDS, MISSING_SECTION, FramedScript
from corotui.stack.logs.failure_logs import DAEMON_TAGS, daemon_errors, resource_errors
from corotui.stack.pacemaker.query import fetch_cib
from corotui.stack.pacemaker.resource_config import ResourceConfig

_SCRIPT = FramedScript(
    JOURNAL_RESPONDS
    + """\
read_lines() {
    journal_responds
    case $1 in daemon_log | resource_log) "$@" ;; esac
}
shift
section lines read_lines "$@"
""",
    name="last-errors",
    seconds=15.0,
)


async def with_last_errors(
    shells: Shells, index: EventIndex, report: IncidentReport, incidents: Sequence[Incident]
) -> IncidentReport:
    """Return the report with the errors before some incidents. A log that cannot be read is an open question."""
    readable = [logs.node for logs in report.nodes if logs.sources]
    failures = [item for item in incidents if has_errors(item) and item.trigger.node in readable]
    has_resources = any(incident.trigger.kind in RESOURCE_TRIGGERS for incident in failures)
    resources = await _resources(shells, failures) if has_resources else {}
    completed = await asyncio.gather(*(_complete(shells, index, report, item, resources) for item in failures))
    return report.updated(completed)


async def _resources(shells: Shells, failures: Sequence[Incident]) -> Mapping[str, ResourceConfig]:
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
    period = [f"{at:.0f}" for at in error_period(index, incident)]
    section = MISSING_SECTION
    with suppress(CorotuiError):
        sections = await _SCRIPT.run(shells.shell(trigger.node), request[0], *period, *request[1:])
        section = sections.get("lines", MISSING_SECTION)
    if not section.is_complete:
        incident = replace(incident, unknowns=(*incident.unknowns, Unknown(UnknownKind.ERRORS_UNREAD, trigger.node)))
    lines = lines_of(section.text)
    quotes = daemon_errors(lines, daemon) if daemon else resource_errors(lines, is_unit=bool(config.unit))
    errors = [*(quoted_error(quote, trigger.node, trigger.at) for quote in quotes), *incident.errors]
    return with_background(index, incident, report.changes, errors, () if daemon else config.names)
