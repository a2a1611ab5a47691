"""Gives each incident the cause that the doctor diagnosed while it lasted. The rule may long be gone. Pure.

The monitor stores a diagnosis in the history, and a fix notes it in the nodes' journals. It belongs to an incident if
the incident's nodes were still away when the doctor examined them, and if it breaks what has failed, by the
dependencies in `assessment.py`. A diagnosis that fits two incidents is given to neither.

Only the first look at a fault shows its trigger. What is found later, or after a reset, may be a wrong repair or
another fault, and says only why the node stayed away.

A resource or a subdaemon of Pacemaker costs no node its membership. The diagnosis of such a failure belongs to the
latest incident of that resource or daemon.
"""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import replace
from math import inf

from corotui.classes import dataclass
from corotui.cluster.basis import SEEN
from corotui.cluster.extent import Extent, belongs_to, lasting, moment, owner_of
from corotui.cluster.finding import CHANGED, COMPARED, PACEMAKER_RESTARTS, RESTARTS, Finding, Severity
from corotui.cluster.finding_codes import part_of
from corotui.cluster.phrasing import excerpt
from corotui.cluster.subject import Part, Subject, subjects_on
from corotui.cluster.text import one_line, outgoing_text
from corotui.diagnosis.doctor.assess.assessment import explains
from corotui.diagnosis.doctor.assess.stored.selection import (
    SECOND_LOOK,
    diagnosed_nodes,
    final_diagnoses,
    observation_of,
)
from corotui.diagnosis.doctor.parts import affected_nodes, recorded_finding
from corotui.diagnosis.incidents.background import RESOURCE_TRIGGERS
from corotui.diagnosis.incidents.duration import fault_extents
from corotui.diagnosis.incidents.fix_notes import noted_causes
from corotui.diagnosis.incidents.model import (
    CLOCK_ERROR,
    Incident,
    IncidentReport,
    KeptCause,
    LinkFailures,
    PreventionKind,
    TriggerKind,
    UnknownKind,
)
from corotui.diagnosis.incidents.selection import affected_resources
from corotui.logs.kinds import LogKind
from corotui.monitor.pacemaker_checks.codes import FAILED
from corotui.past.episodes.daemons import is_abandoned
from corotui.past.statements import FenceOutcome
lazy from corotui.monitor.model import RingEvent

_AT_THE_TIME = 600.0  # seconds; after a longer time without a diagnosis, the cause may have changed
_OF_RESTARTS = (RESTARTS, PACEMAKER_RESTARTS)
_BETWEEN_ROUNDS = 60.0  # seconds after a round in which the monitor has diagnosed its loop
_MAX_TEXT = 250  # characters; a note must fit into a log line
_PARTS = {
    **dict.fromkeys((TriggerKind.NETWORK, TriggerKind.NIC_DOWN, TriggerKind.NIC_HANG), Part.DELIVERY),
    **dict.fromkeys((TriggerKind.PACKETS_REJECTED, TriggerKind.RECEIVE_FAILED), Part.DELIVERY),
    **dict.fromkeys((TriggerKind.UNREACHABLE, TriggerKind.PAUSE_OR_NETWORK, TriggerKind.UNKNOWN), Part.MEMBERSHIP),
    **dict.fromkeys((TriggerKind.DAEMON_DIED, TriggerKind.ADMINISTRATOR, TriggerKind.PACKAGE), Part.COROSYNC),
    TriggerKind.SILENT: Part.MACHINE,
    TriggerKind.PAUSE: Part.SCHEDULING,
    TriggerKind.QDEVICE_LOST: Part.DEVICE_VOTE,
    TriggerKind.VOTES_LOST: Part.QUORUM,
}
"""The part whose failure the logs show. Only a finding that breaks this part can be the cause."""
_ONLY_SYMPTOMS = (Part.MACHINE, Part.LINK, Part.MEMBERSHIP, Part.QUORUM, Part.SCHEDULING)
"""Findings about these parts say no more than the logs do."""
_HARDWARE = (Part.PORT, Part.INTERFACE, Part.LINK_STABILITY, Part.PATH, Part.DELIVERY)
_FOR_HARDWARE = (PreventionKind.ADD_LINK, PreventionKind.SEPARATE_LINKS, PreventionKind.CHECK_INTERFACE)
_ANSWERED = (UnknownKind.WHERE_PACKETS_LOST, UnknownKind.WHY_UNREACHABLE)


@dataclass(frozen=True, slots=True)
class _Look:
    """A stored cause, and when the doctor saw it."""

    cause: KeptCause
    observed: Extent
    resource: str = ""
    """The resource whose failure it is about."""


def failed_subjects(incident: Incident) -> tuple[Subject, ...]:
    """Return what failed first according to the logs, or nothing if no finding could explain the trigger."""
    part = _PARTS.get(incident.trigger.kind)
    if part is None:
        return ()
    nodes = (incident.trigger.node,) if incident.trigger.node else incident.nodes
    witnesses = sorted({entry.event.node for entry in incident.timeline})
    if part is Part.DELIVERY and len(witnesses) == 2:  # the logs of two nodes cannot show which end has failed
        nodes = tuple(witnesses)
    return subjects_on(nodes or ("",), part)


def kept_cause(finding: Finding, at: float, fix: str = "") -> KeptCause:
    """Return what is kept of a finding, without secrets."""
    proof = next((item.text for item in finding.evidence if item.source not in (CHANGED, COMPARED)), "")
    if finding.code == FAILED:  # its title quotes the error, but the logs do not keep a changed file
        proof = "; ".join(finding.preceded_by)
    nodes = tuple(sorted(affected_nodes(finding)))
    title = _kept(finding.what.removesuffix("."))
    return KeptCause(finding.code, title, nodes, at, finding.certain, _kept(proof), _kept(fix))


def _kept(text: str) -> str:
    return excerpt(one_line(outgoing_text(text), limit=4 * _MAX_TEXT), _MAX_TEXT)


def with_kept_causes(report: IncidentReport, events: Iterable[RingEvent] = ()) -> IncidentReport:
    """Return the report with the diagnoses from its notes and from the monitor's events."""
    # A problem with a link number has left the other links working, so it has cost no node its membership.
    by_link: dict[int | None, list[_Look]] = defaultdict(list)
    for event in final_diagnoses(events):
        if (look := _monitored(event)) is not None:
            by_link[event.fields.link].append(look)
    links = tuple(_with_link_cause(failures, by_link[failures.link]) for failures in report.link_failures)
    looks = by_link[None] + [_Look(cause, moment(cause.at, cause.nodes)) for cause in noted_causes(report.fix_notes)]
    looks.sort(key=lambda look: look.cause.at)
    faults = list(zip(report.incidents, fault_extents(report.incidents), strict=True))
    owned: dict[int, list[_Look]] = defaultdict(list)
    examined: dict[int, KeptCause] = {}
    for look in looks:
        if (failure := _examined_failure(look, report.incidents)) is not None:
            examined.setdefault(id(failure), replace(look.cause, is_same_failure=True))
        if (owner := _owner(look, faults)) is not None:
            owned[id(owner)].append(look)
    incidents = []
    for incident in report.incidents:
        if id(incident) in examined:
            incidents.append(replace(incident, diagnosis=examined[id(incident)]))
        else:
            incidents.append(_with_cause(incident, owned[id(incident)]))
    return replace(report, incidents=tuple(incidents), link_failures=links)


def _examined_failure(look: _Look, incidents: Sequence[Incident]) -> Incident | None:
    """Return the incident whose failed resource, or whose abandoned subdaemon, the doctor has examined."""
    if not look.resource and part_of(look.cause.code) is not Part.PACEMAKER:
        return None
    for incident in reversed(incidents):
        if incident.start > look.observed.until:
            continue
        trigger = incident.trigger
        if look.resource in affected_resources(incident):
            # If it has failed in the course of another fault, the diagnosis does not explain that fault.
            is_same = trigger.kind in RESOURCE_TRIGGERS and trigger.subject == look.resource
        elif not look.resource and trigger.node in look.cause.nodes:
            is_same = is_abandoned(trigger.evidence[-1])
        else:
            continue
        return incident if is_same and look.observed.since - incident.end <= _AT_THE_TIME else None
    return None


def _owner(look: _Look, faults: Sequence[tuple[Incident, Extent]]) -> Incident | None:
    if look.cause.code in _OF_RESTARTS:  # the doctor sees a loop between its rounds too
        rounds = [item for item, _ in faults if _is_unclaimed_stop(item) and item.trigger.node in look.cause.nodes]
        if owner := owner_of(look.observed, rounds, lambda item: lasting(item.start, item.end + _BETWEEN_ROUNDS)):
            return owner
    during = [incident for incident, extent in faults if belongs_to(look.observed, extent)]
    if not during:
        delayed = replace(look.observed, until=look.observed.until + CLOCK_ERROR)
        during = [incident for incident, extent in faults if belongs_to(delayed, extent)]
    if len(during) > 1:
        during = [incident for incident in during if _can_explain(look.cause, incident)]
    return during[0] if len(during) == 1 else None


def _is_unclaimed_stop(incident: Incident) -> bool:
    """True for an orderly stop of which the logs do not show who requested it."""
    return incident.trigger.kind is TriggerKind.ADMINISTRATOR and not incident.trigger.user


def _monitored(event: RingEvent) -> _Look | None:
    fields = event.fields
    if not fields.code or not fields.title:
        return None
    nodes = diagnosed_nodes(event)
    cause = KeptCause(fields.code, fields.title, nodes, event.at, bool(fields.is_certain), fields.evidence or "")
    return _Look(cause, observation_of(event), fields.resource or "")


def _with_link_cause(failures: LinkFailures, looks: Sequence[_Look]) -> LinkFailures:
    until = failures.last + (_AT_THE_TIME if failures.longest is None else failures.longest)
    extent = lasting(failures.first - CLOCK_ERROR, until, failures.ends)
    subjects = subjects_on(failures.ends or ("",), Part.DELIVERY)
    by_code: dict[str, KeptCause] = {}
    for look in looks:
        if belongs_to(look.observed, extent) and _explains(look.cause, subjects):
            by_code.pop(look.cause.code, None)  # its last time shows whether it explains the last failure
            by_code[look.cause.code] = replace(look.cause, is_trigger=True)
    found = tuple(by_code.values())[: failures.count]
    if not found:
        return failures
    return replace(failures, diagnosis=found[-1], earlier_diagnoses=found[:-1])


def _with_cause(incident: Incident, looks: Sequence[_Look]) -> Incident:
    # Without a job to blame, the finding about a loop is certain, and only repeats the logs.
    jobs = [look.cause for look in looks if look.cause.code in _OF_RESTARTS and not look.cause.is_certain]
    if jobs and _is_unclaimed_stop(incident):
        unknowns = tuple(item for item in incident.unknowns if item.kind is not UnknownKind.WHICH_USER)
        return replace(incident, diagnosis=replace(jobs[-1], is_trigger=True), unknowns=unknowns)
    fitting = [look for look in looks if _can_explain(look.cause, incident)]
    if not fitting:
        return incident
    first = next((look for look in looks if look.observed.since >= incident.start), looks[-1])
    candidates = [look for look in fitting if _shows_trigger(look, first, incident)]
    is_trigger = bool(candidates)
    # What kept the node away is what was found last. A daemon that is just starting can look hung.
    causes = [look.cause for look in candidates or reversed(fitting)]
    chosen = next((cause for cause in causes if cause.is_certain), causes[0])
    fixed = [look.cause for look in fitting if look.cause.code == chosen.code and look.cause.fix]
    if fixed:
        chosen = replace(chosen, fix=fixed[0].fix, fixed_by=fixed[0].fixed_by, fixed_at=fixed[0].fixed_at)
    if not is_trigger and not chosen.is_certain and not fixed and failed_subjects(incident)[0].part is Part.COROSYNC:
        return incident  # the logs explain the stop, and a mere suspicion is most likely about the start after it
    is_certain = chosen.is_certain and (not is_trigger or chosen.at - incident.start <= _AT_THE_TIME)
    incident = replace(incident, diagnosis=replace(chosen, is_certain=is_certain, is_trigger=is_trigger))
    return _without_guesses(incident, chosen) if is_trigger else incident


def _can_explain(cause: KeptCause, incident: Incident) -> bool:
    """True if a cause can explain the trigger, or, after a stop or a crash, why the node did not come back."""
    subjects = failed_subjects(incident)
    if not subjects:
        return False
    if subjects[0].part is not Part.COROSYNC:
        return cause.code != "daemon-stopped" and _explains(cause, subjects)
    is_end_logged = incident.trigger.evidence[0].kind is not LogKind.COROSYNC_CONNECTION_LOST
    if cause.code == "daemon-stopped" and is_end_logged and not incident.has_failed_to_restart:
        return False  # it would only repeat the logs
    return _explains(cause, subjects_on(incident.nodes, Part.MEMBERSHIP))


def _shows_trigger(look: _Look, first: _Look, incident: Incident) -> bool:
    part = failed_subjects(incident)[0].part
    if part is Part.COROSYNC:
        return False  # the logs explain a stop or a crash well
    if look.observed.since > first.observed.until + SECOND_LOOK:
        return False
    resets = (fencing.at for fencing in incident.fencings if fencing.outcome is FenceOutcome.SUCCEEDED)
    reset_at = min(resets, default=inf)
    # A reset ends the node's daemons itself, and a boot explains everything on the node.
    if part is Part.MEMBERSHIP or part_of(look.cause.code) is Part.NODE:
        return look.observed.until < reset_at
    return look.observed.since < reset_at


def _explains(cause: KeptCause, subjects: tuple[Subject, ...]) -> bool:
    part = part_of(cause.code)
    if part in _ONLY_SYMPTOMS:
        return False
    finding = recorded_finding(cause.code, cause.nodes)
    is_same_part = part is subjects[0].part and not set(finding.about).isdisjoint(subjects)
    return is_same_part or explains(finding, Finding(Severity.ERROR, "", "", about=subjects, basis=SEEN))


def _without_guesses(incident: Incident, cause: KeptCause) -> Incident:
    """A second link does not help against a firewall rule or a wrong key."""
    useless = {PreventionKind.READ_LOG}
    if part_of(cause.code) not in _HARDWARE:
        useless.update(_FOR_HARDWARE)
    return replace(
        incident,
        prevention=tuple(item for item in incident.prevention if item.kind not in useless),
        unknowns=tuple(item for item in incident.unknowns if item.kind not in _ANSWERED),
    )
