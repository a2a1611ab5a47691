"""The findings of `doctor --at`: what the history and the logs show around a past time. Pure."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from math import inf

from corotui.cluster.basis import REPORTED
from corotui.cluster.finding import Evidence, Finding, Severity
from corotui.cluster.phrasing import format_clock
from corotui.cluster.text import parse_int
from corotui.diagnosis.doctor.assess.grouping import group_by_cause
from corotui.diagnosis.doctor.assess.incidents import incident_finding
from corotui.diagnosis.doctor.saved.archive_findings import logged_finding
from corotui.diagnosis.incidents.cluster_events import fenced_departures
from corotui.diagnosis.incidents.model import Incident
from corotui.diagnosis.incidents.selection import nearest
from corotui.logs.errors.summary import LoggedMessage, summarize_log
from corotui.logs.journal import journal_lines
from corotui.logs.messages.explain import explain_line
from corotui.monitor.events.from_logs import LoggedEvents
from corotui.monitor.events.kinds import FROM_LOGS, EventKind, EventSource
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.history.gap_events import gap_events
from corotui.monitor.membership import merge_views
from corotui.monitor.model import NodeView, RingEvent
from corotui.monitor.stability.ring_log import journal_log
from corotui.monitor.stability.text import with_losses
from corotui.past.periods import Period
from corotui.past.ring.derivation import derive_past
from corotui.past.ring.lines import RingSetup
from corotui.past.ring.runs import SampledDaemon

SECONDS_BEFORE = 300.0
"""Length in seconds of the period that is examined before the time of a past incident."""
SECONDS_AFTER = 120.0
"""Length in seconds of the period that is examined after the time of a past incident."""
_INCIDENT_MARGIN = 5.0  # seconds
_MAX_PAST_MESSAGES = 6
"""Maximum number of findings from one node's log. Messages that identify a cause are preferred."""
_SHUTDOWN_MESSAGES = frozenset({"shut-down-by-sysadmin", "shut-down-by-signal"})
"""Message dictionary keys of the messages of a clean shutdown. They are not failures, but explain why a node left."""
_SYMPTOM_MESSAGES = frozenset(
    {"quorum-lost", "link-down", "token-late", "processor-failed", "leave-unheard", "no-active-links", "link-not-taken"}
)
"""Message dictionary keys of the log messages that report a symptom rather than a cause."""


def incident_at(at: float, incidents: Sequence[Incident]) -> Incident | None:
    """Return the incident closest to a past time, unless it is outside the period that is examined for that time."""
    near = [item for item in incidents if item.end >= at - SECONDS_BEFORE and item.start <= at + SECONDS_AFTER]
    is_whole_minute = at % 60 == 0
    return nearest(near, at, at + (60 if is_whole_minute else 1))


def examined_period(at: float, incident: Incident | None) -> tuple[float, float]:
    """Return the period to examine for a past time. It excludes the events of other incidents."""
    if incident is None:
        return at - SECONDS_BEFORE, at + SECONDS_AFTER
    return incident.start - _INCIDENT_MARGIN, incident.end + _INCIDENT_MARGIN


def diagnose_past(
    at: float,
    events: Sequence[RingEvent],
    logs: Mapping[str, Sequence[str]],
    names: Mapping[int, str] | None = None,
    incident: Incident | None = None,
) -> tuple[Finding, ...]:
    """Return the incident at `at`, the adverse cluster event closest to it, and log messages that may explain it.

    `events` are the cluster events of the `examined_period`, oldest first. If none of them is adverse, events are
    reconstructed from the logs. `logs` maps each node to its log lines for that period, and `names` maps node IDs to
    node names.
    """
    adverse = [*filter(_is_adverse, events)] or [*filter(_is_adverse, _logged_events(logs, names or {}))]
    findings: list[Finding] = []
    if incident is not None:
        findings.append(incident_finding(incident))
        adverse = LoggedEvents(departures=tuple(fenced_departures([incident]))).corrected(adverse)
        adverse = [event for event in adverse if event.kind not in FROM_LOGS]
        at = incident.start
    # Pacemaker shuts corosync down after a fencing, which corosync logs as the work of an administrator.
    lists_shutdowns = incident is None or not incident.fencings
    if adverse:
        closest = min(adverse, key=lambda event: abs(event.at - at))
        around = sorted(adverse, key=lambda event: (event.node != closest.node, abs(event.at - closest.at)))[:8]
        findings.append(
            Finding(
                Severity.INFO if closest.severity is Severity.INFO else Severity.WARNING,
                "ring-changed",
                f"{closest.text}, {format_clock(closest.at)}.",
                node=closest.node,
                why=f"{closest.detail[0].upper()}{closest.detail[1:]}." if closest.detail else "",
                evidence=tuple(
                    Evidence(f"{format_clock(event.at)} {event.text}", event.node, _source(event))
                    for event in sorted(around, key=lambda event: event.at)
                ),
                basis=REPORTED,
            )
        )
    messages = []
    for node, lines in logs.items():
        shutdowns = _last_shutdown(node, lines, names or {}) if lists_shutdowns else []
        ranked = sorted([*summarize_log(lines).problems, *shutdowns], key=_rank)
        messages += [(logged, _finding(node, logged)) for logged in ranked[:_MAX_PAST_MESSAGES]]
    return (*findings, *group_by_cause([finding for _, finding in sorted(messages, key=lambda pair: _rank(pair[0]))]))


def _is_adverse(event: RingEvent) -> bool:
    if event.kind is EventKind.DIAGNOSED:
        return False  # it belongs to the incident
    return event.severity in (Severity.ERROR, Severity.WARNING) or event.kind is EventKind.NODE_LEFT


def _source(event: RingEvent) -> str:
    return "journal" if event.source is EventSource.JOURNAL else "history"


def _logged_events(logs: Mapping[str, Sequence[str]], names: Mapping[int, str]) -> Sequence[RingEvent]:
    """Reconstruct the cluster events from the nodes' logs, assuming that the cluster was healthy at the start."""
    members = tuple(names.values())
    views = [
        NodeView(name, True, 0.0, running=True, node_id=number, quorate=True, members=members, token_losses=0)
        for number, name in names.items()
    ]
    node_logs = {}
    for node, lines in logs.items():
        if log := journal_log(node, list(journal_lines(node, lines)), inf, ahead=0.0):
            node_logs[node] = log
    # Whether a daemon ran at the end of the period is unknown. Without a line about its end, it is taken to have run.
    daemons = dict.fromkeys(node_logs, SampledDaemon(inf, is_running=True, ring=None, lacks_quorum=False))
    past = derive_past(node_logs, RingSetup(names), daemons)
    events = gap_events(past, merge_views(views, ExpectedRing(members, names)), Period(0.0, inf))
    return with_losses(events, past.disturbances)


def _last_shutdown(node: str, lines: Sequence[str], names: Mapping[int, str]) -> list[LoggedMessage]:
    """Return the last message about a shutdown of this node. Every node logs the shutdown of any member."""
    for line in reversed(lines):
        found = explain_line(line, lambda message: message.key in _SHUTDOWN_MESSAGES)
        if found is not None and node == names.get(parse_int(found.values.get("node")) or 0, node):
            return [LoggedMessage(found, line.strip(), 1)]
    return []


def _finding(node: str, logged: LoggedMessage) -> Finding:
    found = logged_finding(node, logged)
    return replace(found, severity=Severity.INFO) if logged.explanation.message.key in _SHUTDOWN_MESSAGES else found


def _rank(logged: LoggedMessage) -> tuple[bool, bool, bool, bool]:
    """Return a sort key that puts messages about causes first and symptoms last."""
    message = logged.explanation.message
    return (
        message.key in _SYMPTOM_MESSAGES,
        not message.is_significant,
        not message.findings,
        message.severity != "error",
    )
