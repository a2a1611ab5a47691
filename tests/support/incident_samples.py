"""Incident reports for the tests of their views."""

from dataclasses import replace

from corotui.diagnosis.incidents import model
from corotui.diagnosis.incidents.model import (
    EntryRole,
    Incident,
    IncidentKind,
    IncidentReport,
    TimelineEntry,
    TriggerKind,
)
from corotui.logs.model import GapKind, LogGap, LogLine, LogSource, NodeLogs
from corotui.logs.parser import parse_event
from corotui.past import statements
from tests.support.states import NAMES, NOW

START = NOW - 3600


def entry(second: float, node: str, program: str, text: str, role: EntryRole = EntryRole.CONSEQUENCE) -> TimelineEntry:
    """Return the timeline entry for a log line."""
    event = parse_event(LogLine(START + second, node, program, text, 1, source="journal"))
    assert event is not None, text
    return TimelineEntry(event.at, role, event)


def failed_stop(reason: str = "umount: /srv/db: target is busy", target: str = "node1") -> Incident:
    """Return an incident in which a node is fenced because a resource failed to stop."""
    result = "Result of {} operation for db on {}: {}"
    stop = entry(
        0.4, target, "pacemaker-controld", result.format("stop", target, f"error ({reason})"), EntryRole.TRIGGER
    )
    timeline = (
        entry(0, target, "pacemaker-controld", result.format("monitor", target, "not running"), EntryRole.TRIGGER),
        stop,
        entry(0.5, "node3", "pacemaker-schedulerd", f"Cluster node {target} will be fenced: db failed there"),
        entry(1.8, "node3", "pacemaker-fenced", f"Operation 'reboot' [7] targeting {target} using ipmi returned 0"),
        entry(4.3, "node2", "corosync", "[TOTEM ] A processor failed, forming new configuration."),
        entry(8.7, "node2", "corosync", "[TOTEM ] A new membership (2.1c) was formed. Members left: 1"),
        entry(9.2, "node2", "pacemaker-controld", result.format("start", "node2", "ok"), EntryRole.RECOVERY),
        entry(31, target, "boot", "-- Reboot --", EntryRole.RECOVERY),
    )
    trigger = model.Trigger(
        TriggerKind.STOP_FAILED,
        target,
        stop.at,
        statements.Confidence.CERTAIN,
        "db",
        "stop",
        reason,
        evidence=(stop.event,),
    )
    fencing = statements.Fencing(
        target,
        statements.FenceMethod.DEVICE,
        statements.FenceOutcome.SUCCEEDED,
        START + 1.8,
        action="reboot",
        decided_by="node3",
        reason="db failed there",
        executed_by="node3",
        device="ipmi",
        evidence=(timeline[2].event, timeline[3].event),
    )
    downtime = statements.Downtime(
        statements.DowntimeKind.RESOURCE,
        START,
        START + 9.2,
        9.2,
        None,
        "db",
        (target,),
        "node2",
        evidence=(timeline[0].event, timeline[6].event),
    )
    prevention = model.Prevention(model.PreventionKind.FIX_STOP, target, "db", evidence=(stop.event,))
    return Incident(
        IncidentKind.FENCED,
        (target,),
        START,
        START + 31,
        trigger,
        timeline,
        fencings=(fencing,),
        downtimes=(downtime,),
        prevention=(prevention,),
    )


def lost_token(node_count: int) -> Incident:
    """Return an incident, a day before the other, in which every node logs a lost token."""
    text = "[TOTEM ] A processor failed, forming new configuration."
    timeline = tuple(entry(number / 10 - 86400, f"node{number + 1}", "corosync", text) for number in range(node_count))
    trigger = model.Trigger(
        TriggerKind.UNKNOWN, "node1", timeline[0].at, statements.Confidence.UNKNOWN, evidence=(timeline[0].event,)
    )
    return Incident(IncidentKind.TOKEN_LOST, ("node1",), timeline[0].at, timeline[-1].at, trigger, timeline)


def report(*incidents: Incident) -> IncidentReport:
    """Return a report on the journals of three nodes."""
    since = NOW - 7 * 86400
    nodes = tuple(NodeLogs(name, (LogSource("journal", since, NOW),)) for name in NAMES)
    return IncidentReport(incidents, nodes, dict(enumerate(NAMES, 1)), since=since)


def without_last_node(whole: IncidentReport) -> IncidentReport:
    """Return the report as if one node had been unreachable."""
    lost = NodeLogs(whole.nodes[-1].node, gaps=(LogGap(GapKind.UNREACHABLE, "no answer within 5 s"),))
    return replace(whole, nodes=(*whole.nodes[:-1], lost))
