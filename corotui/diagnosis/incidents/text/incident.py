"""The sentences that describe an incident. The command, the console and the written reports all use them."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from corotui.classes import dataclass
from corotui.cluster.phrasing import conjugate, excerpt, format_clock, format_count, format_datetime, format_list
from corotui.cluster.short_names import table_labels
from corotui.diagnosis.incidents.commands import is_mere_stop
from corotui.diagnosis.incidents.model import (
    CLOCK_ERROR,
    Incident,
    IncidentKind,
    KeptCause,
    LinkFailures,
    LoggedChangeKind,
    Loop,
    Promotion,
    TimelineEntry,
    Trigger,
    TriggerKind,
    Unknown,
    shared_failures,
)
from corotui.diagnosis.incidents.text.advice import prevention_text, unknown_text
from corotui.diagnosis.incidents.text.changes import causes_text, dated_change_text, error_text
from corotui.diagnosis.incidents.text.decisions import (
    blocked_decisions,
    decision_text,
    further_decisions,
    input_change_text,
    obstacles_text,
)
from corotui.diagnosis.incidents.text.downtimes import downtime_text, overlap_text
from corotui.diagnosis.incidents.text.times import format_seconds, format_tenths
from corotui.logs.event_text import describe_event, describe_links
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogLine
from corotui.monitor.stability.observation import Observation, describe_observation
from corotui.past.episodes.daemons import is_abandoned, is_unresponsive
from corotui.past.resources import REPORTED_FAILURE
from corotui.past.statements import Confidence, FenceMethod, FenceOutcome, Fencing, SplitSide, Statement

_HEADLINES = {
    IncidentKind.FENCED: "{nodes} {was} fenced",
    IncidentKind.FENCING_FAILED: "Fencing of {nodes} failed",
    IncidentKind.WATCHDOG_RESET: "{nodes} {was} reset by {watchdog}",
    IncidentKind.UNEXPECTED_REBOOT: "{nodes} rebooted unexpectedly",
    IncidentKind.NODE_LOST: "{nodes} {was} lost",
    IncidentKind.QUORUM_LOST: "{nodes} lost quorum",
    IncidentKind.RESOURCE_FAILED: "{subject} failed on {nodes}",
    IncidentKind.DAEMON_FAILED: "{subject} failed on {nodes}",
    IncidentKind.DAEMON_STOPPED: "{subject} {stopped} on {nodes}",
    IncidentKind.ORDERLY_REBOOT: "{nodes} {was} {down}",
    IncidentKind.TOKEN_LOST: "The token was lost",
    IncidentKind.FENCING_DECIDED: "The fencing of {nodes} was requested",
    IncidentKind.SERVICE_INTERRUPTED: "{subject} was interrupted on {nodes}",
    IncidentKind.PLANNED_INTERRUPTION: "Planned interruption of {subject} on {nodes}",
    IncidentKind.PLANNED_REBOOT: "Planned reboot of {nodes}",
    IncidentKind.PLANNED_RESTART: "Planned restart of {subject} on {nodes}",
    IncidentKind.PLANNED_STOP: "Planned stop of {subject} on {nodes}",
}

# The placeholders are fields of Trigger, and `probably` for a trigger that is only inferred.
_TRIGGERS = {
    TriggerKind.NETWORK: "{node} was running, but was {probably}cut off from other nodes by a network failure",
    TriggerKind.PAUSE_OR_NETWORK: (
        "Corosync on {node} paused briefly, or the network to it failed. The logs cannot tell which"
    ),
    TriggerKind.NIC_DOWN: "The interface {subject} of {node} lost its carrier, which {probably}cut off corosync",
    TriggerKind.NIC_HANG: "The interface {subject} of {node} hung, which {probably}cut off corosync",
    TriggerKind.PACKETS_REJECTED: "Corosync could not authenticate packets, which {probably}split the cluster",
    TriggerKind.SILENT: (
        "{node} or its corosync {probably}froze, crashed or lost power. corotui found no shutdown, pause or kernel "
        "panic in its log"
    ),
    TriggerKind.UNREACHABLE: "{observer} lost contact with {node}",
    TriggerKind.RECEIVE_FAILED: "{node} did not receive a message despite retransmits, and left the membership",
    TriggerKind.WRONG_NODE_FENCED: (
        "The fence device for {subject} {probably}reset {node} instead: {node} went down seconds after the request to "
        "fence {subject}, which kept running"
    ),
    TriggerKind.VOTES_LOST: (
        "{node} lost quorum although no node left. The quorum device withdrew its vote, or the expected votes rose"
    ),
    TriggerKind.PAUSE: "Corosync on {node} {probably}did not run for {duration}",
    TriggerKind.OUT_OF_MEMORY: "The kernel of {node} killed {subject} for lack of memory",
    TriggerKind.KERNEL_LOCKUP: "A CPU lockup {probably}stalled {node}",
    TriggerKind.KERNEL_PANIC: "The kernel of {node} panicked",
    TriggerKind.DAEMON_DIED: "{subject} {probably}ended unexpectedly on {node}",
    TriggerKind.STOP_FAILED: "{subject} failed to stop on {node}",
    TriggerKind.RESOURCE_FAILED: "The {action} operation of {subject} failed on {node}",
    TriggerKind.NEVER_JOINED: (
        "{node} had not joined when Pacemaker started on the other nodes, so its state was unknown (startup fencing)"
    ),
    TriggerKind.SBD_DISK_LOST: "SBD on {node} lost access to {disk}",
    TriggerKind.QDEVICE_LOST: "{node} lost contact with the quorum device, and {probably}lost quorum for that reason",
    TriggerKind.VOTES_CHANGED: "A reload of corosync.conf {probably}raised the number of votes that {node} needs",
    TriggerKind.PACKAGE: "The scripts of a package {probably}stopped {subject} on {node}",
    TriggerKind.SCHEDULED: "Pacemaker decided to {action} {subject}, which was running on {node}",
    TriggerKind.UNKNOWN: (
        "The cause is unknown. corotui searched the logs for stops, crashes, reboots, pauses, kernel errors, and "
        "failures of links and resources"
    ),
}

_TEST_FAULTS = {
    "switchover": "put {node} in standby for a while",
    "link": "dropped the traffic of a link",
    "quorum-device": "dropped the traffic to the quorum device",
    "fence": "requested the fencing of {node}",
    "isolate": "dropped corosync's traffic on {node}",
    "kill-corosync": "killed corosync on {node}",
}

_SHORT_CAUSES = {
    TriggerKind.FAILOVER_TEST: "failover test: {action}",
    TriggerKind.NETWORK: "network failure",
    TriggerKind.PAUSE_OR_NETWORK: "pause or network",
    TriggerKind.NIC_DOWN: "{subject} lost its carrier",
    TriggerKind.NIC_HANG: "{subject} hung",
    TriggerKind.PACKETS_REJECTED: "packets rejected",
    TriggerKind.SILENT: "froze or crashed",
    TriggerKind.UNREACHABLE: "unreachable, cause unknown",
    TriggerKind.RECEIVE_FAILED: "messages lost",
    TriggerKind.WRONG_NODE_FENCED: "reset instead of {subject}",
    TriggerKind.VOTES_LOST: "votes missing, no node left",
    TriggerKind.PAUSE: "corosync paused",
    TriggerKind.OUT_OF_MEMORY: "out of memory",
    TriggerKind.KERNEL_LOCKUP: "CPU lockup",
    TriggerKind.KERNEL_PANIC: "kernel panic",
    TriggerKind.DAEMON_DIED: "{subject} ended",
    TriggerKind.STOP_FAILED: "{subject} failed to stop",
    TriggerKind.RESOURCE_FAILED: "failed {action} of {subject}",
    TriggerKind.FENCE_REQUEST: "on request",
    TriggerKind.NEVER_JOINED: "absent at startup",
    TriggerKind.SBD_DISK_LOST: "SBD disk lost",
    TriggerKind.QDEVICE_LOST: "quorum device lost",
    TriggerKind.VOTES_CHANGED: "more votes expected",
    TriggerKind.PACKAGE: "package scripts",
    TriggerKind.SCHEDULED: "scheduled by Pacemaker",
    TriggerKind.UNKNOWN: "cause unknown",
}

_SHORT_CHANGES = {
    LoggedChangeKind.COMMAND: "a command by {user}",
    LoggedChangeKind.CONFIGURATION: "a configuration change",
    LoggedChangeKind.ATTRIBUTE: "a change of a node attribute",
    LoggedChangeKind.PACKAGE: "a package change",
    LoggedChangeKind.FILE: "a file change",
    LoggedChangeKind.JOB: "the start of a job",
    LoggedChangeKind.UNIT: "a stop of its unit",
}
_WATCHDOGS = {FenceMethod.SBD_WATCHDOG: "SBD", FenceMethod.PROXMOX_WATCHDOG: "the Proxmox HA watchdog"}
_EXECUTIONS = (LogKind.FENCE_DEVICE_RESULT, LogKind.SBD_MESSAGE_RECEIVED)
_AFTER_COMMAND = (TriggerKind.NETWORK, TriggerKind.SCHEDULED, TriggerKind.PACKAGE)
_DAEMON_NAMES = {"pacemaker": "Pacemaker"}
_MAX_QUOTE = 200
_MAX_SHORT_CAUSE = 70
_MAX_OF_LOOP = 3  # the latest fencings, outages and promotions
_EVERY_ROUND = (
    *(IncidentKind.RESOURCE_FAILED, IncidentKind.DAEMON_FAILED, IncidentKind.DAEMON_STOPPED, IncidentKind.TOKEN_LOST),
    *(IncidentKind.PLANNED_RESTART, IncidentKind.PLANNED_STOP, IncidentKind.PLANNED_REBOOT),
    *(IncidentKind.ORDERLY_REBOOT, IncidentKind.SERVICE_INTERRUPTED),
)


def list_headlines(incidents: Sequence[Incident]) -> list[str]:
    """Return the headlines for a table, without the domains of the nodes."""
    labels = table_labels(node for incident in incidents for node in incident.nodes)
    return [headline(replace(item, nodes=tuple(labels[node] for node in item.nodes))) for item in incidents]


def headline(incident: Incident) -> str:
    """Return the result of an incident in a few words, such as "node2 was fenced"."""
    result = _result(incident)
    if incident.loop is None:
        return result
    # Not every round need have had this result.
    is_each_round = incident.kind in _EVERY_ROUND or len(incident.fencings) == incident.loop.count
    return f"{result} ({incident.loop.count} times)" if is_each_round else f"{result} ({incident.loop.count} failures)"


def _result(incident: Incident) -> str:
    trigger = incident.trigger
    nodes = format_list(incident.nodes, most=4)
    if incident.kind is IncidentKind.PLANNED_STOP and not trigger.subject:
        return f"Planned shutdown of {nodes}"
    if incident.kind is IncidentKind.NODE_LOST and trigger.kind is TriggerKind.UNKNOWN:
        return f"{nodes} left the cluster"
    is_split = len(incident.sides) > 1 and not incident.sides[0].has_quorum
    if incident.kind is IncidentKind.QUORUM_LOST and is_split:
        return f"The cluster split into {len(incident.sides)} partitions without quorum"
    if incident.kind is IncidentKind.TOKEN_LOST and _has_kept_members(incident):
        return "The token was lost, but no node left"
    if incident.kind is IncidentKind.FENCING_DECIDED and incident.fencings[0].reason:
        return f"Pacemaker decided to fence {nodes}"
    resets = [fencing for fencing in incident.fencings if fencing.method in _WATCHDOGS]
    verb = conjugate("was", incident.nodes)
    is_inferred = incident.kind is IncidentKind.WATCHDOG_RESET and any(
        fencing.confidence is Confidence.LIKELY for fencing in resets
    )
    default_subject = "A resource" if incident.kind is IncidentKind.RESOURCE_FAILED else "A cluster daemon"
    return _HEADLINES[incident.kind].format(
        nodes=nodes,
        stopped={"restart": "was restarted", "stop": "was stopped"}.get(trigger.action, "stopped"),
        down="rebooted" if trigger.action == "reboot" else "shut down",
        was=f"{verb} probably" if is_inferred else verb,
        watchdog=_WATCHDOGS[resets[0].method] if resets else "a watchdog",
        subject=_DAEMON_NAMES.get(trigger.subject, trigger.subject) or default_subject,
    )


def _has_kept_members(incident: Incident) -> bool:
    """True if corosync logged a membership with the same nodes."""
    return any(entry.event.ring and not entry.event.joined for entry in incident.timeline)


@dataclass(frozen=True, slots=True)
class Sentence:
    """The text of a statement or an open question, and the value that has its log lines."""

    text: str
    source: Statement | Unknown | Observation


def summary(incident: Incident, *, verbose: bool = False) -> list[tuple[str, list[Sentence]]]:
    """Return the sections of the explanation as pairs of a label and sentences. Empty sections are omitted."""

    def shown[S: Statement](statements: Sequence[S]) -> Sequence[S]:
        return statements if verbose or incident.loop is None else statements[-_MAX_OF_LOOP:]

    other_changes = [change for change in incident.changes if verbose and not change.is_cause]
    sides = [side for side in incident.sides if len(incident.sides) > 1 or side.repeats]
    sections = (
        ("Cause", [Sentence(cause_text(incident), incident.trigger)]),
        ("Repeated", [Sentence(loop_text(loop), loop) for loop in filter(None, (incident.loop,))]),
        ("Blocked", [Sentence(obstacles_text(decision), decision) for decision in blocked_decisions(incident)]),
        ("Also", [Sentence(decision_text(decision), decision) for decision in further_decisions(incident)]),
        ("Sides", [Sentence(side_text(side), side) for side in sides]),
        ("Error", [Sentence(error_text(error), error) for error in incident.errors]),
        ("Machine", [Sentence(describe_observation(item), item) for item in incident.activity]),
        ("Fencing", [Sentence(fencing_text(fencing), fencing) for fencing in shown(incident.fencings)]),
        ("Twice", [Sentence(overlap_text(overlap), overlap) for overlap in shown(incident.overlaps)]),
        ("Outage", [Sentence(downtime_text(downtime), downtime) for downtime in shown(incident.downtimes)]),
        ("Promoted", [Sentence(_promotion_text(promotion), promotion) for promotion in shown(incident.promotions)]),
        ("Changed", [Sentence(f"{dated_change_text(change)}.", change) for change in other_changes]),
        ("Prevent", [Sentence(prevention_text(prevention), prevention) for prevention in incident.prevention]),
        ("Unknown", [Sentence(unknown_text(unknown), unknown) for unknown in incident.unknowns]),
    )
    return [(label, sentences) for label, sentences in sections if sentences]


def loop_text(loop: Loop) -> str:
    """Describe since when and how often a fault has occurred."""
    place = f" on {format_list(loop.nodes, most=4)}" if loop.nodes else ""
    first = loop.evidence[0]
    last = loop.evidence[-1]
    if first.resource and last.action in ("start", "promote") and last.action != first.action:
        return (
            f"The recovery has failed {format_count(loop.count - 1, 'time')}{place}, most recently at "
            f"{format_clock(loop.last)} in the {last.action} operation."
        )
    return (
        f"This has happened {loop.count} times{place} since {format_datetime(loop.first)}, "
        f"most recently at {format_clock(loop.last)}."
    )


def side_text(side: SplitSide) -> str:
    quorum = "with quorum" if side.has_quorum else "without quorum"
    again = f", and formed it again {format_count(side.repeats, 'time')}" if side.repeats else ""
    return f"{format_list(side.nodes, most=6)} formed a partition {quorum}{again}."


def _promotion_text(promotion: Promotion) -> str:
    return f"{promotion.resource} was promoted on {promotion.node} at {format_tenths(promotion.at)}."


def cause_text(incident: Incident) -> str:
    """Describe the trigger, the change that led to it, and what the doctor found at the time."""
    kept = incident.diagnosis
    if kept is None:
        return _logged_cause_text(incident)
    if kept.is_same_failure:
        found = f"At {format_clock(kept.at)}, the doctor {_concluded(kept)}: {kept.title}."
        return f"{_logged_cause_text(incident)} {_with_proof(found, kept)}"
    if kept.is_trigger:
        request = _request_text(incident.trigger).strip()
        return " ".join(filter(None, (kept_cause_text(kept), request)))
    doubt = "The doctor also reported a problem, which need not be the cause."
    return f"{_logged_cause_text(incident)} {doubt} {kept_cause_text(kept)}"


def kept_cause_text(kept: KeptCause) -> str:
    """Describe what the doctor found at the time, and the fix."""
    return _with_proof(f"{kept.title}. The doctor {_concluded(kept)} that at {format_clock(kept.at)}.", kept)


def link_cause_text(kept: KeptCause, failures: LinkFailures) -> str:
    """Begin with the time, because the title is in the present tense, and may not explain the last failure."""
    when = f"At {format_clock(kept.at)}"
    if kept.at < failures.last - CLOCK_ERROR:
        when = f"During an earlier failure, at {format_clock(kept.at)}"
    return _with_proof(f"{when}, the doctor {_concluded(kept)}: {kept.title}.", kept)


def _concluded(kept: KeptCause) -> str:
    return "found" if kept.is_certain else "suspected"


def _with_proof(sentence: str, kept: KeptCause) -> str:
    sentences = [sentence]
    if kept.proof:
        sentences.append(f"Its evidence: {kept.proof.removesuffix('.')}.")
    if kept.fixed_at is not None:
        sentences.append(f'At {format_clock(kept.fixed_at)}, {kept.fixed_by} ran the fix "{kept.fix}".')
    return " ".join(sentences)


def _logged_cause_text(incident: Incident) -> str:
    trigger = incident.trigger
    outcome = _other_failure_text(incident)
    sentence = trigger_text(trigger)
    if trigger.kind is TriggerKind.SCHEDULED and incident.decisions:
        sentence = decision_text(incident.decisions[0]) + _request_text(trigger)
    # A change is dated from the sentence before it.
    sentences = (sentence, causes_text(incident.changes, trigger.at), outcome)
    began = trigger.evidence[0].at
    if trigger.kind is TriggerKind.STOP_FAILED and all(item.at <= began for item in incident.changes if item.is_cause):
        sentences = (sentence, outcome, causes_text(incident.changes, began))
    return " ".join(filter(None, (*sentences, _shared_failure_text(incident))))


def _shared_failure_text(incident: Incident) -> str:
    trigger = incident.trigger
    if incident.kind is IncidentKind.UNEXPECTED_REBOOT and trigger.kind is TriggerKind.SILENT and trigger.action:
        others = format_list(sorted(set(incident.nodes) - {trigger.node}), most=4)
        return others and f"So did {others} at about the same time, so they may share a power supply or a host."
    nodes = [event.target for event in shared_failures(incident)]
    if not nodes:
        return ""
    others = format_list(nodes, most=4)
    return f"The same operation failed on {others} at about the same time, so the nodes probably share the cause."


def _other_failure_text(incident: Incident) -> str:
    """Return a sentence about the failure that preceded a failed stop, or that followed the trigger."""
    trigger = incident.trigger
    if incident.has_failed_to_restart:
        for entry in incident.timeline:
            if entry.event.kind is LogKind.COROSYNC_SKIPPED:
                condition = excerpt(entry.event.detail, _MAX_SHORT_CAUSE) or "a condition of the unit"
                return f"systemd skipped its next start, because {condition} was not met."
        return "Its next start failed."
    if trigger.action == "stop" and incident.restarted:
        return f"It was started again on {format_list(incident.restarted, most=4)}."
    if trigger.kind is TriggerKind.STOP_FAILED and trigger.evidence[1:]:
        first = trigger.evidence[0]
        return f"Its {first.action} operation had failed at {format_tenths(first.at)}."
    if trigger.kind is TriggerKind.RESOURCE_FAILED and trigger.action == "monitor":
        for entry in incident.timeline:
            event = entry.event
            if event.ok is False and (event.resource, event.action) == (trigger.subject, "start"):
                return f"Its start then failed on {event.target}."
    return ""


def _is_by_pacemakerd(trigger: Trigger) -> bool:
    return is_unresponsive(trigger.evidence[-1]) or is_abandoned(trigger.evidence[-1])


def trigger_text(trigger: Trigger) -> str:
    """Describe the trigger. A cause that is only inferred contains the word "probably"."""
    if trigger.kind is TriggerKind.FAILOVER_TEST:
        fault = _TEST_FAULTS[trigger.action].format(node=trigger.node)
        return f"corotui {fault} in a failover test that {trigger.user} had started."
    quote = excerpt(trigger.detail, _MAX_QUOTE)
    if trigger.kind in (TriggerKind.ADMINISTRATOR, TriggerKind.FENCE_REQUEST):
        sentence = f"{_deliberate_action(trigger)}."
    else:
        sentence = _failure(trigger)
        is_command = trigger.kind in _AFTER_COMMAND and trigger.user
        is_quoted = quote and not is_command and not _is_by_pacemakerd(trigger)
        sentence += f': "{quote}".' if is_quoted else "."
    return sentence + _request_text(trigger)


def _request_text(trigger: Trigger) -> str:
    """Return a space and a sentence about the command behind a trigger, or ""."""
    quote = excerpt(trigger.detail, _MAX_QUOTE)
    sentence = ""
    if _is_by_corotui(trigger) and trigger.kind is TriggerKind.SCHEDULED:
        sentence += f" corotui requested that in a change that {trigger.user} had started."
    elif trigger.user and trigger.kind in _AFTER_COMMAND:
        sentence += f" Shortly before, {trigger.user} ran `{quote}`."
    elif trigger.user and trigger.kind is TriggerKind.DAEMON_DIED:
        sentence += f" Immediately before, {trigger.user} ran `{excerpt(trigger.evidence[0].detail, _MAX_QUOTE)}`."
    elif trigger.user and not _is_by_corotui(trigger):
        sentence += f" {trigger.user} ran `{quote}`."
    return sentence


def short_cause(incident: Incident) -> str:
    """Return the cause in a few words, for a list of incidents."""
    trigger = incident.trigger
    if incident.diagnosis is not None and incident.diagnosis.is_trigger:
        title = excerpt(incident.diagnosis.title, _MAX_SHORT_CAUSE)
        title = f"t{title[1:]}" if title.startswith("The ") else title
        return title if incident.diagnosis.is_certain else f"probably: {title}"
    if incident.has_failed_to_restart:
        return "failed to start after a stop"
    user = "corotui" if _is_by_corotui(trigger) else trigger.user
    if trigger.kind is TriggerKind.ADMINISTRATOR and not incident.is_orderly:
        return f"after a stop by {user}" if user else "after an orderly stop"
    if trigger.evidence[0].kind is LogKind.POWER_KEY:
        return "power key"
    if trigger.kind is TriggerKind.ADMINISTRATOR or (trigger.kind is TriggerKind.SCHEDULED and trigger.user):
        return f"by {user}" if user else "orderly, on an unknown request"
    if trigger.kind is TriggerKind.SCHEDULED and incident.decisions and incident.decisions[0].causes:
        return input_change_text(incident.decisions[0].causes[0])
    cause = _SHORT_CAUSES[trigger.kind].format(subject=trigger.subject, action=trigger.action or "operation")
    if trigger.kind is TriggerKind.SILENT and trigger.action:
        cause = "went down without a shutdown"
    elif trigger.kind is TriggerKind.SILENT and trigger.subject:
        cause = "corosync hung"
    elif trigger.kind is TriggerKind.SCHEDULED and any(item.follows_return for item in incident.decisions[:1]):
        cause = f"after the return of {incident.decisions[0].target}"
    elif trigger.action == REPORTED_FAILURE:
        cause = "reported as failed"
    elif trigger.is_side_unknown:
        cause = "other nodes unreachable, cause unknown"
    if trigger.kind is TriggerKind.FENCE_REQUEST and trigger.user:
        cause = f"requested by {trigger.user}"
    if causes := [change for change in incident.changes if change.is_cause]:
        cause += f", after {_SHORT_CHANGES.get(causes[0].kind, 'a change').format(user=causes[0].user)}"
    return f"probably: {cause}" if trigger.confidence is Confidence.LIKELY else cause


def _probably(trigger: Trigger) -> str:
    return "probably " if trigger.confidence is Confidence.LIKELY else ""


def _failure(trigger: Trigger) -> str:
    probably = _probably(trigger)
    if trigger.kind is TriggerKind.SILENT and trigger.action:
        return f"{trigger.node} went down without a shutdown and booted again"
    if trigger.kind is TriggerKind.SILENT and trigger.subject:
        return (
            f"Corosync on {trigger.node} {probably}hung: it stopped responding, while other programs continued to log"
        )
    if trigger.evidence[-1].kind is LogKind.KDUMP_MESSAGE:
        return f"The kernel of {trigger.node} crashed. Its kdump kernel reported that to fence_kdump"
    if trigger.kind is TriggerKind.NETWORK and not trigger.node:
        return f"The nodes were running, but packets between them were {probably}lost or delayed"
    if trigger.kind is TriggerKind.PAUSE_OR_NETWORK and not trigger.node:
        return "Corosync paused briefly on some node, or the network failed. The logs cannot tell which"
    if trigger.is_side_unknown:
        return f"{trigger.evidence[0].node} lost contact with other nodes. The logs do not show which side failed"
    if trigger.kind is TriggerKind.RESOURCE_FAILED and not trigger.action:
        return f"{trigger.subject} failed on {trigger.node}"
    if trigger.action == REPORTED_FAILURE:
        return (
            f"A user or a program reported {trigger.subject} on {trigger.node} as failed, as `crm_resource --fail` does"
        )
    if trigger.kind is TriggerKind.DAEMON_DIED and trigger.action:
        return f"Another node ordered corosync on {trigger.node} to exit"
    if is_unresponsive(trigger.evidence[-1]):
        return f"pacemakerd killed {trigger.subject} on {trigger.node}, because it did not answer"
    if is_abandoned(trigger.evidence[-1]):
        return f"{trigger.subject} kept ending on {trigger.node}, until pacemakerd no longer started it"
    observer = trigger.evidence[0].node
    return _TRIGGERS[trigger.kind].format(
        observer="The other nodes" if observer == trigger.node else observer,
        node=trigger.node,
        subject=trigger.subject,
        action=trigger.action,
        probably=probably,
        disk=trigger.subject or "its disks",
        duration=format_seconds(trigger.seconds or 0.0),
    )


def _deliberate_action(trigger: Trigger) -> str:
    if trigger.kind is TriggerKind.FENCE_REQUEST:
        if trigger.action == "confirm" and _is_by_corotui(trigger):
            return f"{trigger.user} declared {trigger.node} dead with corotui"
        if trigger.action == "confirm":
            return f"An administrator confirmed that {trigger.node} was down"
        requester = trigger.subject or "An administrator or a script"
        return f"{requester} {_probably(trigger)}requested the fencing of {trigger.node}"
    done = {"reboot": "rebooted", "poweroff": "shut down", "restart": "restarted", "stop": "stopped"}[trigger.action]
    probably = _probably(trigger)
    subject = _DAEMON_NAMES.get(trigger.subject, trigger.subject)
    what = f"{subject} on {trigger.node}" if subject else trigger.node
    if trigger.evidence[0].kind is LogKind.POWER_KEY:
        return f"{what} was {done} after its power key was pressed"
    if _is_by_corotui(trigger):
        return f"corotui {done} {what} in a change that {trigger.user} had started"
    if trigger.user and trigger.action == "restart" and is_mere_stop(trigger.detail):
        return f"An administrator {probably}stopped {what}, and it was later started again"
    if trigger.user:
        return f"An administrator {probably}{done} {what}"
    return f"{what} was {done} in an orderly way"


def _is_by_corotui(trigger: Trigger) -> bool:
    return trigger.evidence[0].kind is LogKind.COROTUI_CHANGE


def fencing_text(fencing: Fencing) -> str:
    """Describe who fenced whom, why, how and with which result."""
    sentences = []
    if fencing.requested_by and fencing.method is not FenceMethod.MANUAL:
        place = f" on {fencing.decided_by}" if fencing.decided_by else ""
        sentences.append(f"{fencing.requested_by}{place} requested the fencing of {fencing.target}.")
    elif (fencing.decided_by or fencing.reason) and fencing.method is not FenceMethod.MANUAL:
        reason = f': "{excerpt(fencing.reason, _MAX_QUOTE)}"' if fencing.reason else ""
        sentences.append(f"{fencing.decided_by or 'Pacemaker'} decided to fence {fencing.target}{reason}.")
    if fencing.delay and fencing.method not in _WATCHDOGS:
        sentences.append(f"The fencing was delayed by {format_seconds(fencing.delay)}.")
    if fencing.failed_attempts:
        error = f': "{excerpt(fencing.error, _MAX_QUOTE)}"' if fencing.error else ""
        sentences.append(f"{format_count(fencing.failed_attempts, 'attempt')} failed{error}.")
    sentences.append(_fencing_result(fencing))
    if fencing.booted_at is not None:
        sentences.append(f"{fencing.target} booted at {format_tenths(fencing.booted_at)}.")
    if fencing.ran_until is not None:
        sentences.append(
            f"But {fencing.target} had not been reset when it logged at {format_tenths(fencing.ran_until)}."
        )
    return " ".join(sentences)


def _fencing_result(fencing: Fencing) -> str:
    target = fencing.target
    at = format_tenths(fencing.at)
    if fencing.outcome is FenceOutcome.FAILED:
        return f"The last result in the logs, at {at}, is a failure."
    if fencing.outcome is FenceOutcome.ABANDONED:
        return f"The decision was not carried out, and {target} continued to run."
    if fencing.outcome is FenceOutcome.UNKNOWN:
        return "The logs show no result."
    if fencing.method is FenceMethod.MANUAL:
        return f"{target} was manually confirmed as down at {at}. No device reset it."
    if fencing.method is FenceMethod.GUEST:
        return f"The guest node {target} was down at {at}, because its resource {fencing.device} was stopped."
    if fencing.method in _WATCHDOGS:
        watchdog = _WATCHDOGS[fencing.method]
        if fencing.confidence is Confidence.UNKNOWN:
            return f"At {at}, the cluster assumed that {watchdog} had reset {target}."
        if fencing.confidence is Confidence.LIKELY:
            has_warnings = fencing.evidence[0].kind is not LogKind.QUORUM_LOST
            after = "the watchdog's warnings" if has_warnings else "it lost quorum"
            return f"{target} was probably reset by {watchdog}: its log ends at {at}, after {after}."
        if fencing.method is FenceMethod.PROXMOX_WATCHDOG:
            return f"The Proxmox HA watchdog of {target} expired at {at}, which resets the node within 10 s."
        return f"SBD reset {target} at {at}."
    if fencing.method is FenceMethod.SBD_DISK and not fencing.executed_by:
        return f"SBD on {target} read a {fencing.action or 'reset'} message from the SBD disk at {at}."
    if any(
        event.kind is LogKind.FENCE_DEVICE_RESULT and "kdump" in event.device and event.ok for event in fencing.evidence
    ):
        return f"{fencing.device} confirmed at {at} that {target} had crashed."
    means = " through the SBD disk" if fencing.method is FenceMethod.SBD_DISK else ""
    means += f" with {fencing.device}" if fencing.device else ""
    # A device's success does not show what it did: some reset the node, and others only cut off its storage.
    action = f"{fencing.executed_by} fenced {target}{means}" if fencing.executed_by else f"{target} was fenced{means}"
    # A confirmation can arrive long after the reset.
    is_exact = any(event.kind in _EXECUTIONS and event.at == fencing.at for event in fencing.evidence)
    return f"{action} at {at}." if is_exact else f"{action}, as confirmed at {at}."


def entry_text(entry: TimelineEntry, names: Mapping[int, str]) -> str:
    """Describe a timeline entry. `entry.event.node` is the implied subject, and `names` is `report.node_names`."""
    if entry.related:
        return describe_links([entry.event, *entry.related], names)
    text = describe_event(entry.event, names)
    return f"{text} ({entry.repeats} times)" if entry.repeats > 1 else text


def line_location(line: LogLine) -> str:
    """Return where a line can be found, such as "node1/journal.log:212" or "journal of node1"."""
    return f"{line.source}:{line.number}" if line.number else f"{line.source} of {line.node}"
