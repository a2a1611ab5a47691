"""Damage recorded logs as people do, and find where the answer contradicts the answer from the full logs."""

import gzip
import random
from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime
from pathlib import Path

from corotui.diagnosis.incidents.analysis import analyse
from corotui.diagnosis.incidents.model import Incident, IncidentReport, PreventionKind, Trigger, TriggerKind
from corotui.logs.dating import LogClock
from corotui.logs.files.assemble import assemble, scan_text
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent, LogSet
from corotui.logs.parser import KEY_PHRASES, PROGRAMS, parse_events
from corotui.past.statements import Confidence, Downtime, DowntimeEnding, FenceOutcome, Fencing

Logs = Mapping[str, Sequence[str]]
DAMAGES = ("remove-log", "cut-end", "cut-start", "excerpt", "drop-lines")
_FENCE_DEVICE = "power"  # only its use or registration shows that it is not a service
_TOLERANCE = 1.0  # seconds
_FOLLOWS_FROM_TRIGGER = {
    *(PreventionKind.READ_LOG, PreventionKind.FIX_RESOURCE, PreventionKind.RAISE_TIMEOUT, PreventionKind.CHECK_MACHINE),
    *(PreventionKind.AVOID_PAUSES, PreventionKind.INVESTIGATE_DAEMON, PreventionKind.CHECK_PLACEMENT),
    *(PreventionKind.STOP_CLEANLY, PreventionKind.FIX_STOP),
}
"""This advice claims nothing beyond its trigger, which is checked separately."""


def read_recording(folder: Path) -> Logs:
    files = sorted(folder.glob("*.log.gz"))
    return {path.name.partition(".")[0]: gzip.decompress(path.read_bytes()).decode().splitlines() for path in files}


def explain(logs: Logs) -> IncidentReport:
    texts = {node: "\n".join(lines).encode() + b"\n" for node, lines in logs.items()}
    scanned = [scan_text(f"{node}.log", text, KEY_PHRASES, node=node, clock=LogClock()) for node, text in texts.items()]
    nodes = assemble(scanned)
    events = tuple(event for node in nodes for event in parse_events(node.lines))
    return analyse(LogSet(events, tuple(node.logs for node in nodes)))


def excerpt(logs: Logs, start: str, end: str) -> Logs:
    """Return the lines between two ISO timestamps. A boot marker stays with the line that follows it."""
    kept = {}
    for node, lines in logs.items():
        stamps = [
            next((other for other in lines[number : number + 2] if other[:1].isdigit()), "")
            for number in range(len(lines))
        ]
        kept[node] = [line for line, stamp in zip(lines, stamps, strict=True) if start <= stamp[: len(end)] <= end]
    return kept


def damaged_around(logs: Logs, incident: Incident, chance: random.Random) -> Logs:
    """Return the lines around an incident, with one or two kinds of damage."""
    times = (datetime.fromtimestamp(at, UTC).isoformat()[:19] for at in (incident.start - 100, incident.end + 100))
    logs = excerpt(logs, *times)
    for damage in chance.sample(DAMAGES, chance.choice((1, 1, 2))):
        logs = damaged(logs, damage, chance)
    return logs


def damaged(logs: Logs, damage: str, chance: random.Random) -> Logs:
    node = chance.choice(sorted(logs))
    lines = logs[node]
    position = chance.randrange(len(lines) + 1)
    match damage:
        case "remove-log":
            removed = chance.sample(sorted(logs), chance.randrange(1, len(logs))) if len(logs) > 1 else []
            return {name: own for name, own in logs.items() if name not in removed}
        case "cut-end":
            return {**logs, node: lines[:position]}
        case "cut-start":
            return {**logs, node: lines[position:]}
        case "excerpt":
            stamps = [line[:26] for own in logs.values() for line in own if line[:1].isdigit()]
            return excerpt(logs, *sorted(chance.choices(stamps or [""], k=2)))
    share = chance.choice((0.02, 0.05, 0.1))
    return {name: [line for line in own if chance.random() > share] for name, own in logs.items()}


def single_sources(logs: Logs) -> Iterator[tuple[str, Logs]]:
    """Yield the lines of each node, of each program, and of all of Pacemaker's daemons."""
    yield from ((node, {node: lines}) for node, lines in logs.items())
    for tag in (*(f" {program}[" for program in PROGRAMS), " kernel:", " pacemaker"):
        part = {node: [line for line in lines if f"{node}{tag}" in line] for node, lines in logs.items()}
        if any(part.values()):
            yield tag, part


def false_causes(incident: Incident, full: IncidentReport) -> Iterator[str]:
    """Yield how an incident has another cause than in `full`, or makes a failure of an orderly stop."""
    names = {*full.node_names.values(), *(logs.node for logs in full.nodes)}
    truths = [other for other in full.incidents if other.start - 5 <= incident.end and incident.start <= other.end + 5]
    yield from _of_trigger(incident, truths, names)
    is_stop = incident.is_orderly or incident.trigger.kind in (TriggerKind.UNKNOWN, TriggerKind.SCHEDULED)
    if truths and all(truth.is_orderly for truth in truths) and not is_stop:
        yield f"{incident.kind} ({incident.trigger.kind}) instead of a stop"


def contradictions(partial: IncidentReport, full: IncidentReport) -> Iterator[tuple[str, Incident | None]]:
    """Yield what each incident of `partial` states although `full` shows otherwise."""
    names = {*full.node_names.values(), *(node for incident in full.incidents for node in incident.nodes)}
    for incident in partial.incidents:
        truths = [
            other for other in full.incidents if other.start - 5 <= incident.end and incident.start <= other.end + 5
        ]
        problems = [*_of_trigger(incident, truths, names)]
        for fencing in incident.fencings:
            problems += _of_fencing(fencing, truths, names)
        for downtime in incident.downtimes:
            # The full answer omits the moment without quorum when several nodes stop together.
            if downtime.resource or not any(truth.planned for truth in truths):
                problems += _of_downtime(downtime, full)
        advice = {(item.kind, item.node) for truth in truths for item in truth.prevention}
        for item in incident.prevention:
            is_known = (item.kind, item.node) in advice or item.kind in {kind for kind, _ in advice}
            if not is_known and item.kind not in _FOLLOWS_FROM_TRIGGER:
                problems.append(f"advice {item.kind}")
        is_called_planned = incident.planned and incident.trigger.confidence is Confidence.CERTAIN
        if is_called_planned and truths and not any(truth.planned or _has_stop(truth, incident) for truth in truths):
            problems.append("planned")
        yield from ((problem, incident) for problem in problems)
    for offset in partial.clock_offsets:
        if abs(offset.seconds) > _TOLERANCE:
            yield f"clock of {offset.node}: {offset.seconds}", None
    for node_id, name in partial.node_names.items():
        # With the package's default configuration, every node has the ID 1.
        if node_id != 1 and full.node_names.get(node_id, name) != name:
            yield f"name of {node_id}", None


def _key(event: LogEvent) -> tuple[str, float, str]:
    return event.node, event.line.at, event.line.text


def _has_stop(truth: Incident, incident: Incident) -> bool:
    """True if an orderly stop began an incident that then went wrong."""
    return truth.trigger.kind is TriggerKind.ADMINISTRATOR and truth.trigger.node in incident.nodes


def _is_same_node(name: str, other: str, names: set[str]) -> bool:
    """A node that is known only by its ID, or not at all, can be any node."""
    return name == other or name not in names or not other


def _of_trigger(incident: Incident, truths: Sequence[Incident], names: set[str]) -> Iterator[str]:
    trigger = incident.trigger
    if trigger.kind is TriggerKind.UNKNOWN:
        return
    if not any(_is_implied(trigger, truth, names) for truth in truths):
        yield f"trigger {trigger.kind} on {trigger.node}"


def _is_implied(trigger: Trigger, truth: Incident, names: set[str]) -> bool:
    """True if a trigger is the true one, or states a part of the true incident without ruling its cause out."""
    real = truth.trigger
    affected = {real.node, *truth.nodes, *(fencing.target for fencing in truth.fencings)}
    is_affected = any(_is_same_node(trigger.node, node, names) for node in affected)
    if trigger.kind is TriggerKind.UNREACHABLE or (trigger.kind is TriggerKind.SILENT and trigger.action):
        return is_affected and (trigger.kind is TriggerKind.UNREACHABLE or not truth.planned)
    if trigger.kind is real.kind and _is_same_node(trigger.node, real.node, names):
        return not trigger.user or trigger.user == real.user
    if trigger.kind in (TriggerKind.RESOURCE_FAILED, TriggerKind.STOP_FAILED, TriggerKind.SCHEDULED):
        return True  # these quote the line of Pacemaker that reports them
    if trigger.kind is TriggerKind.DAEMON_DIED:
        return real.kind is TriggerKind.OUT_OF_MEMORY and is_affected
    if trigger.kind is TriggerKind.ADMINISTRATOR:
        has_stopped = any(entry.event.kind is LogKind.COROSYNC_STOPPING for entry in truth.timeline)
        is_only_orderly = has_stopped and trigger.confidence is Confidence.LIKELY
        return is_affected and (real.kind is TriggerKind.ADMINISTRATOR or is_only_orderly)
    if trigger.kind is TriggerKind.PAUSE_OR_NETWORK:
        return real.kind in (TriggerKind.PAUSE, TriggerKind.NETWORK, TriggerKind.NIC_DOWN) and is_affected
    if trigger.kind is TriggerKind.NETWORK:
        return real.kind in (TriggerKind.NIC_DOWN, TriggerKind.NIC_HANG, TriggerKind.PACKETS_REJECTED) and is_affected
    return False


def _of_fencing(fencing: Fencing, truths: Sequence[Incident], names: set[str]) -> Iterator[str]:
    lines = set(map(_key, fencing.evidence))
    real = [other for truth in truths for other in truth.fencings if _is_same_node(fencing.target, other.target, names)]
    real = [other for other in real if not lines.isdisjoint(map(_key, other.evidence))] or real
    if not real:
        yield f"fencing of {fencing.target}"
        return
    outcomes = {other.outcome for other in real}
    has_failed = any(other.failed_attempts for other in real)
    if fencing.outcome in (FenceOutcome.SUCCEEDED, FenceOutcome.ABANDONED) and fencing.outcome not in outcomes:
        yield f"outcome {fencing.outcome}"
    if (fencing.failed_attempts or fencing.outcome is FenceOutcome.FAILED) and not has_failed:
        yield "failed attempt"
    if fencing.ran_until is not None and all(other.ran_until is None for other in real):
        yield "not reset"
    for field in ("executed_by", "device"):
        value = getattr(fencing, field)
        is_final = fencing.outcome is FenceOutcome.SUCCEEDED
        if value and is_final and all(getattr(other, field) not in ("", value) for other in real):
            yield f"{field} {value}"


def _of_downtime(downtime: Downtime, full: IncidentReport) -> Iterator[str]:
    real = [other for incident in full.incidents for other in incident.downtimes if other.resource == downtime.resource]
    if not downtime.resource:
        real = [other for other in real if not set(other.nodes).isdisjoint(downtime.nodes)]
    end = downtime.end or downtime.start + downtime.at_least
    real = [other for other in real if other.start <= end + 60 and downtime.start - 5 <= (other.end or 1e12)]
    name = downtime.resource or "quorum"
    if not real:
        if not downtime.may_be_clone and downtime.resource != _FENCE_DEVICE:
            yield f"outage of {name}"
        return
    if downtime.may_be_clone and any(other.kind is not downtime.kind for other in real):
        return  # an instance of a clone was down, whatever its service did
    if not any(_are_compatible(downtime, other) for other in real):
        yield f"bounds of {name}"


def _are_compatible(downtime: Downtime, real: Downtime) -> bool:
    if downtime.at_most is not None and downtime.at_most < real.at_least - _TOLERANCE:
        return False
    if real.ending is not DowntimeEnding.RECOVERED or real.end is None:
        return True
    if downtime.ending is DowntimeEnding.ONGOING:
        return max(silence.end for silence in downtime.silences) <= real.end + _TOLERANCE
    is_first_start = downtime.resource and downtime.ending is not DowntimeEnding.RECOVERED_BY
    if is_first_start and downtime.end is not None and downtime.end > real.end + _TOLERANCE:
        return False
    return downtime.at_least <= (real.at_most or real.end - real.start) + _TOLERANCE
