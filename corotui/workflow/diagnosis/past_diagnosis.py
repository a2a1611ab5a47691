"""`doctor --at`: the faults around a past time, from the history and the nodes' logs."""

import asyncio

from corotui.cluster.finding import Finding
from corotui.diagnosis.doctor.assess.incidents import missing_logs, unread_logs
from corotui.diagnosis.doctor.collect.gather import past_logs
from corotui.diagnosis.doctor.saved.past_time import SECONDS_BEFORE, diagnose_past, examined_period, incident_at
from corotui.diagnosis.incidents.live.collect import find_incidents
from corotui.directory.directory import Directory
from corotui.errors import CorotuiError, is_known_error, known_errors
from corotui.monitor import query as ring_query
from corotui.monitor.expected import ExpectedRing, names_from_conf
from corotui.monitor.history.store import latest_events
from corotui.ssh.fanout import Shells
from corotui.workflow.diagnosis.stored_diagnoses import with_diagnoses
from corotui.workflow.state import WorkflowState


async def diagnose_time(
    at: float, shells: Shells, state: WorkflowState, directory: Directory, expected: ExpectedRing
) -> tuple[Finding, ...]:
    """Return the findings for a Unix time. Logs that cannot be read are a finding too."""
    names = names_from_conf(state.conf, state.cluster.nodes)
    incident = None
    try:
        report = await find_incidents(shells, at - SECONDS_BEFORE, names, focus=None)
        report = await with_diagnoses(report, directory, state.ring_events)
    except (CorotuiError, ExceptionGroup) as error:
        if not is_known_error(error):
            raise
        missing = [unread_logs(f"No log could be searched for incidents: {known_errors(error)[0].what}")]
    else:
        incident = incident_at(at, report.incidents)
        missing = missing_logs(report, at)
    since, until = examined_period(at, incident)
    events = await asyncio.to_thread(latest_events, directory, since)
    logs = await past_logs(shells, since, until)
    if not names:  # the logs use node IDs, and there is no corosync.conf to map them to names
        views = (await ring_query.query_ring(shells, expected)).nodes
        names = {view.node_id: view.name for view in views if view.node_id is not None}
    findings = diagnose_past(at, [event for event in events if event.at <= until], logs, names, incident)
    return (*findings, *missing)
