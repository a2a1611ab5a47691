"""Findings about past incidents, and the explanation that an incident gives for a current finding. No I/O."""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from corotui.cluster.basis import REPORTED, SEEN, inferred
from corotui.cluster.extent import Extent, belongs_to, lasting, moment
from corotui.cluster.finding import RESTARTS, Evidence, Finding, Remedy, Severity
from corotui.cluster.finding_codes import part_of
from corotui.cluster.phrasing import format_clock, format_count, format_datetime, format_list
from corotui.diagnosis.doctor.assess.assessment import explains
from corotui.diagnosis.doctor.assess.stored.for_incidents import failed_subjects
from corotui.diagnosis.doctor.checks.instability import RECENTLY_LOST
from corotui.diagnosis.doctor.collect.failed_objects import DAEMON_CODES
from corotui.diagnosis.doctor.parts import COMING_AND_GOING, affected_nodes
from corotui.diagnosis.incidents.duration import fault_extents
from corotui.diagnosis.incidents.model import Incident, IncidentKind, IncidentReport, TriggerKind
from corotui.diagnosis.incidents.present import last_onset
from corotui.diagnosis.incidents.text.changes import error_text
from corotui.diagnosis.incidents.text.downtimes import downtime_text, overlaps_in_brief
from corotui.diagnosis.incidents.text.incident import cause_text, fencing_text, headline, short_cause, trigger_text
from corotui.logs.kinds import LogKind
from corotui.past.ring.model import MANY_FAILURES
from corotui.past.ring.model import RECENT as LOSS_PERIOD
from corotui.past.statements import Confidence, DowntimeEnding, FenceOutcome

INCIDENT: Final = "incident"
"""Finding code for an incident in the logs."""
LOGS_MISSING: Final = "logs-missing"
"""Finding code for logs that were needed but are not available."""
RECENT: Final = 24 * 3600
"""The age in seconds up to which the doctor mentions an incident."""
_MAX_LISTED = 5
_COMPARE_TIMES = "Compare that time with the logs of the hypervisor or BMC, and of the switches."
_SAME_LOSS = 10.0  # seconds by which the nodes' times for one loss can differ
_SAME_FAILURE = 40.0  # seconds; the CIB can have the beginning of an action that has timed out
_STOPS = (
    IncidentKind.PLANNED_STOP,
    IncidentKind.PLANNED_REBOOT,
    IncidentKind.DAEMON_STOPPED,
    IncidentKind.ORDERLY_REBOOT,
)
_RESETS = (
    IncidentKind.FENCED,
    IncidentKind.FENCING_FAILED,
    IncidentKind.WATCHDOG_RESET,
    IncidentKind.UNEXPECTED_REBOOT,
)


def incident_finding(incident: Incident, command: str = "") -> Finding:
    """Return the finding for an incident. It is never an error, because the incident may be over.

    `command` is the command that explains the incident, by default for the cluster directory.
    """
    kept = incident.diagnosis
    is_certain = kept.is_certain if kept and kept.is_trigger else incident.trigger.confidence is Confidence.CERTAIN
    command = f"{command or 'corotui why'} --at '{format_datetime(incident.start)}'"
    facts = [
        *overlaps_in_brief(incident.overlaps),
        *map(error_text, incident.errors[:1]),
        *map(fencing_text, incident.fencings),
        *map(downtime_text, incident.downtimes),
    ]
    cause = short_cause(incident)
    why = cause_text(incident)
    if kept and kept.is_trigger and cause.lower().endswith(kept.title.lower()):  # the headline has it in full
        why = why.removeprefix(f"{kept.title}. ")
    return Finding(
        Severity.WARNING if _is_failure(incident) else Severity.INFO,
        INCIDENT,
        f"{headline(incident)} at {format_datetime(incident.result_at)} ({cause}).",
        node=incident.nodes[0] if len(incident.nodes) == 1 else None,
        why=why,
        evidence=tuple(Evidence(fact, source="logs") for fact in facts[:_MAX_LISTED]),
        remedies=(Remedy("review the incident", privileged=False, manual=f"Run `{command}` for the details."),),
        at=last_onset(incident),
        basis=REPORTED if is_certain else inferred(_COMPARE_TIMES),
    )


def _is_failure(incident: Incident) -> bool:
    """An administrator who moves or disables a resource without sudo leaves only the scheduler's decision."""
    if incident.is_completed_request:
        return False
    if incident.trigger.kind is TriggerKind.VOTES_CHANGED and not incident.fencings:
        return any(downtime.resource for downtime in incident.downtimes)  # a second node costs the first its quorum
    return not incident.is_orderly and incident.kind not in (
        IncidentKind.SERVICE_INTERRUPTED,
        IncidentKind.DAEMON_STOPPED,
    )


def with_incidents(
    findings: Sequence[Finding], incidents: Sequence[Incident], now: float, acknowledged_until: float = 0.0
) -> tuple[Finding, ...]:
    """Return the findings, explained by the incidents, with those with which a current problem began, and one more."""
    fenced = _repeatedly_fenced_for_resources(incidents, now)
    findings = [item for item in findings if item.code not in (RECENTLY_LOST, RESTARTS) or item.node not in fenced]
    findings = list(_without_requested_losses(findings, incidents, now))
    recent = [incident for incident in incidents if _is_failure(incident) and incident.end >= now - RECENT]
    recent = [incident for incident in recent if not any(_is_reported(incident, finding) for finding in findings)]
    extents = dict(zip(map(id, incidents), fault_extents(incidents), strict=True))
    latest = [incident for incident in recent if all(_latest(incidents, node) is incident for node in incident.nodes)]
    onsets = [incident for incident in latest if _is_onset(incident, extents[id(incident)], findings, now)]
    findings += map(_onset_finding, onsets)
    recent = [incident for incident in recent if incident not in onsets and incident.end > acknowledged_until]
    if not recent:
        return tuple(_explained(finding, incidents) for finding in findings)
    main = _main_incident(recent)
    explained = []
    for finding in findings:
        if finding.code != RECENTLY_LOST or _last_loss(finding, incidents) is not main:
            explained.append(_explained(finding, incidents))
        elif finding.severity is not Severity.INFO:  # repeated losses are a problem of their own
            explained.append(finding)
    if recent[-1] is not main:  # the latest failure is what the operator asks about
        return (_recent_finding(recent[-1:]), _recent_finding(recent[:-1]), *explained)
    return (_recent_finding(recent), *explained)


def _is_onset(incident: Incident, extent: Extent, findings: Sequence[Finding], now: float) -> bool:
    """True if a current finding explains the incident, and their times fit."""
    if not failed_subjects(incident):
        return False
    onset = _onset_finding(incident)
    for finding in findings:
        if explains(finding, onset) and belongs_to(_extent_of(finding, incident, now), extent):
            return True
    return False


def _extent_of(finding: Finding, incident: Incident, now: float) -> Extent:
    """Return when a finding has held. Only a fault that comes and goes reaches back to an incident that is over."""
    kept = incident.diagnosis
    if part_of(finding.code) not in COMING_AND_GOING or (kept is not None and kept.code != finding.code):
        return moment(now)
    return lasting(now - LOSS_PERIOD)


def _onset_finding(incident: Incident) -> Finding:
    # The problem that explains the incident outranks the cause that the logs suggest.
    what = f"{headline(incident)} at {format_datetime(incident.result_at)}."
    finding = incident_finding(incident)
    return replace(
        finding, what=what, why="", at=None, about=failed_subjects(incident), basis=finding.basis.without_test()
    )


def _repeatedly_fenced_for_resources(incidents: Sequence[Incident], now: float) -> set[str]:
    """Return the nodes that have left because of a failed resource. The log of corosync does not show that reason."""
    targets = Counter(
        fencing.target
        for incident in incidents
        if incident.trigger.kind in (TriggerKind.STOP_FAILED, TriggerKind.RESOURCE_FAILED)
        for fencing in incident.fencings
        if fencing.outcome is FenceOutcome.SUCCEEDED and fencing.at >= now - LOSS_PERIOD
    )
    return {node for node, count in targets.items() if count > 1}


def _without_requested_losses(
    findings: Sequence[Finding], incidents: Sequence[Incident], now: float
) -> Iterator[Finding]:
    """Yield the findings. A node's recent losses become a note about the request if all of them were requested."""
    for finding in findings:
        losses = [item for item in incidents if finding.node in item.nodes and item.end >= now - LOSS_PERIOD]
        failures = [item for item in losses if _is_failure(item)]
        requests = [item for item in losses if item.is_completed_request and item.fencings]
        if finding.code != RECENTLY_LOST or not requests:
            yield finding
        elif not failures:
            yield incident_finding(requests[-1])
        else:
            yield finding if len(failures) >= MANY_FAILURES else replace(finding, severity=Severity.INFO)


def _is_reported(incident: Incident, finding: Finding) -> bool:
    """True if a current finding reports the failure of a resource, daemon or fencing that the incident consists of."""
    if incident.kind is IncidentKind.RESOURCE_FAILED:
        is_earlier = finding.at is not None and finding.at < incident.start - _SAME_FAILURE
        is_same = incident.trigger.subject in (finding.place, *finding.alike)
        return is_same and _is_current_problem(finding) and not is_earlier
    if incident.kind is IncidentKind.FENCING_FAILED:
        return finding.code == "node-unclean" and finding.node in incident.nodes
    is_daemon = incident.kind is IncidentKind.DAEMON_FAILED and finding.severity is Severity.ERROR
    return is_daemon and not affected_nodes(finding).isdisjoint(incident.nodes) and finding.code in DAEMON_CODES


def _is_current_problem(finding: Finding) -> bool:
    return finding.severity in (Severity.ERROR, Severity.WARNING) and finding.code != RECENTLY_LOST


def _main_incident(recent: Sequence[Incident]) -> Incident:
    """Return the latest incident. A later minor incident does not hide a fencing."""
    return next((incident for incident in reversed(recent) if incident.kind in _RESETS), recent[-1])


def _recent_finding(recent: Sequence[Incident]) -> Finding:
    """Return the finding for the main incident, which also lists the others."""
    main = _main_incident(recent)
    others = [incident for incident in reversed(recent) if incident is not main]
    lines = [
        f"also at {format_clock(other.result_at)}: {headline(other)} ({short_cause(other)})"
        for other in others[:_MAX_LISTED]
    ]
    if others[_MAX_LISTED:]:
        lines.append(f"{format_count(len(others) - _MAX_LISTED, 'more incident')} in the last 24 hours")
    # After a fix, the logs are older than the other findings, which show what still lasts.
    ended = tuple(downtime for downtime in main.downtimes if downtime.ending is not DowntimeEnding.ONGOING)
    finding = incident_finding(replace(main, downtimes=ended))
    return replace(finding, evidence=(*finding.evidence, *(Evidence(line, source="logs") for line in lines)))


def _explained(finding: Finding, incidents: Sequence[Incident]) -> Finding:
    if finding.code == RECENTLY_LOST and finding.node:
        loss = _last_loss(finding, incidents)
        return replace(finding, why=cause_text(loss)) if loss else finding
    if finding.code != "daemon-stopped":
        return finding
    nodes = [finding.node] if finding.node else [remedy.node for remedy in finding.remedies if remedy.node]
    latest = {node: found for node in nodes if (found := _latest(incidents, node))}
    reasons = dict.fromkeys(text for node, incident in latest.items() for text in _why_stopped(node, incident))
    return replace(finding, why=" ".join(filter(None, (*reasons, finding.why))))


def _last_loss(finding: Finding, incidents: Sequence[Incident]) -> Incident | None:
    losses = [incident for incident in incidents if _has_lost_token(incident) and not incident.is_completed_request]
    # A survivor that lost its quorum is among the nodes of an incident too.
    own = [incident for incident in losses if not incident.trigger.node or incident.trigger.node == finding.node]
    if finding.at is not None:
        own = [incident for incident in own if incident.start - _SAME_LOSS <= finding.at <= incident.end + _SAME_LOSS]
    return _latest(own, finding.node or "")


def _has_lost_token(incident: Incident) -> bool:
    return any(entry.event.kind is LogKind.TOKEN_LOST for entry in incident.timeline)


def _latest(incidents: Sequence[Incident], node: str) -> Incident | None:
    for incident in reversed(incidents):
        if node in incident.nodes or any(fencing.target == node for fencing in incident.fencings):
            return incident
    return None


def _why_stopped(node: str, incident: Incident) -> Iterator[str]:
    """Yield the sentences about the fencing, reboot or planned stop after which corosync is not running."""
    began = format_datetime(incident.start)
    fencings = [item for item in incident.fencings if item.target == node and item.outcome is FenceOutcome.SUCCEEDED]
    if fencings:
        yield f"{node} was fenced at {format_datetime(fencings[-1].at)} ({short_cause(incident)})."
        if any(event.kind is LogKind.FENCED_WHILE_RUNNING for event in fencings[-1].evidence):
            yield f"Pacemaker stopped corosync on {node} when it was notified of its own fencing."
    elif incident.kind is IncidentKind.UNEXPECTED_REBOOT:
        yield f"{headline(incident)} at {began}."
    elif incident.trigger.action in ("stop", "poweroff", "reboot") and incident.kind in _STOPS:
        yield f"{trigger_text(incident.trigger)} That was at {began}."
        if not incident.trigger.user and incident.trigger.kind is TriggerKind.ADMINISTRATOR:
            yield "The logs do not show who requested it."


def missing_logs(report: IncidentReport, at: float | None = None) -> list[Finding]:
    """Return a finding if some nodes have no log, or no log that reaches back to the time `at`."""
    nodes = [
        logs.node
        for logs in report.nodes
        if not any(at is None or source.first is None or source.first <= at for source in logs.sources)
    ]
    if not nodes:
        return []
    period = "" if at is None else f" for {format_datetime(at)}"
    return [unread_logs(f"There is no log of {format_list(nodes, most=8)}{period}.")]


def unread_logs(what: str) -> Finding:
    """Return the finding for logs that could not be read."""
    return Finding(Severity.WARNING, LOGS_MISSING, what, why="An incident may have been missed.", basis=SEEN)
