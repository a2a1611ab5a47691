"""Read the errors before the triggers of incidents on the nodes, from any program and from the resources' log files."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace

from corotui.cluster.text import lines_of
from corotui.errors import CorotuiError
from corotui.incidents.background import (
    RESOURCE_TRIGGERS,
    failed_daemon,
    failure_period,
    quoted_error,
    with_background,
)
from corotui.incidents.index import EventIndex
from corotui.incidents.model import Incident, IncidentReport, Unknown, UnknownKind
from corotui.logs.failure_logs import DAEMON_TAGS, daemon_errors, resource_errors
from corotui.logs.kinds import LogKind
from corotui.pacemaker.query import fetch_cib
from corotui.pacemaker.resource_config import ResourceConfig
from corotui.ssh.fanout import Shells
from corotui.ssh.remote_script import JOURNAL_RESPONDS, MISSING_SECTION, FramedScript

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
_MAX_INCIDENTS = 10
_LEAD = 60  # seconds before the end of a daemon


async def with_last_errors(shells: Shells, index: EventIndex, report: IncidentReport) -> IncidentReport:
    """Return the report with the errors before the latest failures. A log that cannot be read is an open question."""
    failures = [item for item in report.incidents if _has_errors(item)][-_MAX_INCIDENTS:]
    readable = [logs.node for logs in report.nodes if logs.sources]
    failures = [item for item in failures if item.trigger.node in readable]
    has_resources = any(incident.trigger.kind in RESOURCE_TRIGGERS for incident in failures)
    resources = await _resources(shells, failures) if has_resources else {}
    completed = await asyncio.gather(*(_complete(shells, index, report, item, resources) for item in failures))
    by_id = dict(zip(map(id, failures), completed, strict=True))
    return replace(report, incidents=tuple(by_id.get(id(incident), incident) for incident in report.incidents))


def _has_errors(incident: Incident) -> bool:
    return incident.trigger.kind in RESOURCE_TRIGGERS or (bool(failed_daemon(incident)) and not incident.planned)


async def _resources(shells: Shells, failures: Sequence[Incident]) -> Mapping[str, ResourceConfig]:
    """Return today's configuration of the resources, or nothing if it cannot be read."""
    for node in dict.fromkeys(incident.trigger.node for incident in reversed(failures)):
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
    offset = index.clocks.at(trigger.node, trigger.at)
    daemon = failed_daemon(incident)
    # A resource that has been deleted since may have had a unit of the same name.
    config = resources.get(trigger.subject) or ResourceConfig(agent=f"systemd:{trigger.subject}")
    request: tuple[str, ...]
    if daemon:
        ends = [
            entry.at for entry in incident.timeline if entry.event.node == trigger.node and _is_end(entry.event.kind)
        ]
        since, until = trigger.at - _LEAD, max([trigger.at, *ends[:1]]) + 2
        request = ("daemon_log", daemon, DAEMON_TAGS[daemon][0])
    else:
        since, until = failure_period(index, trigger)
        request = ("resource_log", trigger.subject, *config.log_arguments)
    period = (f"{since + offset - 1:.0f}", f"{until + offset + 1:.0f}")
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


def _is_end(kind: LogKind) -> bool:
    return kind in (LogKind.UNIT_DIED, LogKind.COROSYNC_FAILED)
