"""The sentences about the scheduler's decisions and their causes."""

from dataclasses import replace

from corotui.cluster.phrasing import excerpt, format_list
from corotui.diagnosis.incidents.model import Incident, ReplayResult, SchedulerDecision, TriggerKind
from corotui.logs.kinds import LogKind
from corotui.logs.limits import MAX_SAVED_ELEMENTS
from corotui.stack.pacemaker.input_changes import InputChange, InputChangeKind
from corotui.stack.pacemaker.values import INFINITY, format_score

# The placeholders are fields of InputChange.
_CAUSES = {
    InputChangeKind.FAILURE: "{subject} failed on {nodes}",
    InputChangeKind.FOUND_ACTIVE: "{subject} was found active on {nodes}, where Pacemaker did not expect it",
    InputChangeKind.FAILURE_EXPIRED: "the failure of {subject} on {nodes} expired (failure-timeout)",
    InputChangeKind.FAILURE_CLEARED: "the failure of {subject} on {nodes} was cleared",
    InputChangeKind.NODE_JOINED: "{nodes} joined the cluster",
    InputChangeKind.NODE_LEFT: "{nodes} was stopping or had left",
    InputChangeKind.QUORUM: "quorum was {detail}",
    InputChangeKind.TICKET: "the ticket {subject} was {detail}",
    InputChangeKind.ATTRIBUTE: "the attribute {subject} of {nodes} {detail}",
    InputChangeKind.CONFIGURATION: "{detail}",
    InputChangeKind.RULE_EXPIRED: "a date in the rule of {subject} had passed",
    InputChangeKind.TIME: "the period of a recurring rule (date_spec) began or ended",
    InputChangeKind.CONSTRAINT: "the constraint {subject}",
    InputChangeKind.CAPACITY: "a lack of capacity (utilization)",
    InputChangeKind.FAIL_COUNT: "its fail count on {nodes}",
    InputChangeKind.FATAL_ERROR: 'the result "not configured" on {nodes}, which counts for all nodes',
}
_UNVERIFIED = {
    ReplayResult.NOT_TRIED: "To verify the cause, select this incident in `corotui why`.",
    ReplayResult.INPUT_MISSING: "The cause is not verified, because {input} or the input before it was not found.",
    ReplayResult.INPUT_UNREADABLE: (
        "The cause is not verified, because {input} or an input before it is damaged, or because the inputs together "
        f"exceed the limit of {MAX_SAVED_ELEMENTS:,} elements."
    ),
    ReplayResult.FAILED: "The cause is not verified, because `crm_simulate` is not installed or failed on {input}.",
    ReplayResult.DIFFERENT: "The cause is not verified, because `crm_simulate` decides differently on {input}.",
    ReplayResult.UNEXPLAINED: "No difference between {input} and the input before it explains that.",
}
_MAX_QUOTE = 200


def decision_text(decision: SchedulerDecision) -> str:
    """Describe a decision with its verified causes, or else with the scheduler's messages."""
    place = f"from {decision.node} to {decision.target}" if decision.action == "move" else f"on {decision.node}"
    action = f"Pacemaker decided to {decision.action} {decision.resource} {place}"
    for cause in decision.causes:
        # The scheduler logs the recovery of several instances as the move of one.
        if cause.kind is InputChangeKind.FOUND_ACTIVE and cause.subject == decision.resource and decision.target:
            recovery = f"Pacemaker decided to stop all instances, and to start one on {decision.target}"
            return f"{input_change_text(cause)}. {recovery}."
    if decision.causes:
        causes = format_list([input_change_text(cause) for cause in decision.causes], most=3)
        return f"{action}, because {causes}. {_scores_text(decision)}".rstrip()
    notes = [event.detail for event in decision.evidence if event.kind is LogKind.SCHEDULER_NOTE]
    quote = excerpt(notes[0] if notes else decision.due_to, _MAX_QUOTE)
    sentences = [f'{action}: "{quote}".' if quote else f"{action}."]
    if decision.follows_return:
        sentences.append(f"{decision.target} had just joined the cluster.")
    name = decision.input.rpartition("/")[2] or "the scheduler's saved input"
    sentences += [_scores_text(decision), _UNVERIFIED[decision.replay].format(input=name)]
    return " ".join(filter(None, sentences))


def input_change_text(cause: InputChange) -> str:
    detail = excerpt(cause.detail, _MAX_QUOTE)
    return _CAUSES[cause.kind].format(subject=cause.subject, nodes=format_list(cause.nodes, most=4), detail=detail)


def _scores_text(decision: SchedulerDecision) -> str:
    old = decision.scores.get(decision.node)
    new = decision.scores.get(decision.target)
    if old is None or new is None or new < old:
        return ""
    if old <= -INFINITY and any(cause.kind is InputChangeKind.CONFIGURATION for cause in decision.causes):
        return ""  # a later member of a group has this score only because the first one has moved
    if new == old:
        return f"Both nodes had the score {format_score(new)}, so nothing kept it on {decision.node}."
    noun = "stickiness" if old == decision.stickiness else "score"
    return (
        f"Its score of {format_score(new)} on {decision.target} exceeded its {noun} of {format_score(old)} "
        f"on {decision.node}."
    )


def blocked_decisions(incident: Incident) -> list[SchedulerDecision]:
    """Return one decision for each set of obstacles that is not also its cause."""
    blocked: dict[tuple[InputChange, ...], SchedulerDecision] = {}
    for decision in incident.decisions:
        named = {cause.subject for cause in decision.causes if cause.kind is InputChangeKind.CONFIGURATION}
        if any(obstacle.subject not in named for obstacle in decision.obstacles):
            blocked.setdefault(decision.obstacles, decision)
    return list(blocked.values())


def obstacles_text(decision: SchedulerDecision) -> str:
    nodes: dict[InputChange, list[str]] = {}
    for obstacle in decision.obstacles:
        nodes.setdefault(replace(obstacle, nodes=()), []).extend(obstacle.nodes)
    merged = [replace(obstacle, nodes=tuple(sorted(names))) for obstacle, names in nodes.items()]
    obstacles = format_list(list(map(input_change_text, merged)), most=4)
    return f"No node could run {decision.resource}, because of {obstacles}."


def further_decisions(incident: Incident) -> list[SchedulerDecision]:
    """Return one decision for each verified cause that the sentence about the trigger does not cover."""
    trigger = incident.trigger
    is_scheduled = trigger.kind is TriggerKind.SCHEDULED
    known = {cause for decision in incident.decisions[:1] for cause in decision.causes if is_scheduled}
    further = []
    for decision in incident.decisions:
        for cause in decision.causes:
            is_trigger = cause.kind is InputChangeKind.FAILURE and cause.subject == trigger.subject
            if not is_scheduled and (is_trigger or cause.kind in (InputChangeKind.NODE_LEFT, InputChangeKind.QUORUM)):
                known.add(cause)
        if not known.issuperset(decision.causes):
            further.append(decision)
            known.update(decision.causes)
    return further
