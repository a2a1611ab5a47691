"""Renders an impact as text for operators."""

from __future__ import annotations

from collections.abc import Iterator

from corotui.cluster.finding import Severity
from corotui.cluster.phrasing import format_count, format_duration, format_list
from corotui.rollout.impact import Impact, QuorumEffect, QuorumImpact, ResourceEffect, ResourceImpact, Rollback
from corotui.stack.reset_text import describe_layers, describe_resets, group_resets

_MAX_NAMES = 8
_FULL_RESTART = "about 30 s"
"""Downtime of resources when Pacemaker restarts on all nodes. It was measured as 26 and 33 s on three nodes, of which
Pacemaker spends 20 s waiting for a coordinator (dc-deadtime)."""

_QUORUM = {
    QuorumEffect.UNAFFECTED: "not affected",
    QuorumEffect.NOT_RUNNING: "not affected (the cluster is not running yet)",
    QuorumEffect.NOT_COUNTED: "not affected (the cluster does not count votes)",
    QuorumEffect.KEPT: "kept",
    QuorumEffect.INTERRUPTED: "lost temporarily",
    QuorumEffect.LOST: "lost until more nodes are started",
    QuorumEffect.ABSENT: "missing before and after the change",
    QuorumEffect.REGAINED: "regained",
    QuorumEffect.FORCED: "missing now; removing nodes lowers the required votes",
}
_ROLLBACK = {
    Rollback.AUTOMATIC: "automatic on all nodes if a step fails",
    Rollback.FAILED_NODE: "a node that does not rejoin gets its previous packages again, and the upgrade stops there",
    Rollback.NONE: "none; completed steps stay in effect if a step fails",
}


def describe_quorum(quorum: QuorumImpact) -> str:
    """Return the effect on quorum as a phrase, such as "kept (2 of 3 votes, 2 required)"."""
    text = _QUORUM[quorum.effect]
    if quorum.effect is QuorumEffect.INTERRUPTED:
        text = f"lost {describe_loss(quorum)}"
    votes = quorum.votes
    if votes is None:
        return text
    return f"{text} ({votes.present} of {format_count(votes.total, 'vote')}, {votes.required} required)"


def describe_loss(quorum: QuorumImpact) -> str:
    """Return how long quorum is lost, such as "for about 3 to 7 s"."""
    if quorum.effect is QuorumEffect.LOST:
        return "until more nodes are started"
    length = "temporarily" if quorum.outage is None else f"for about {quorum.outage}"
    if quorum.interruptions > 1:
        return f"{quorum.interruptions} times, each time {length}"
    return length


def describe_resources(impact: ResourceImpact) -> str:
    """Return a sentence that says what will happen to the resources of one node."""
    names = format_list(impact.resources, most=_MAX_NAMES)
    if impact.effect is ResourceEffect.UNMANAGED:
        return f"Pacemaker will leave {names} running in maintenance mode."
    if impact.effect is ResourceEffect.STOPPED:
        return f"Pacemaker will stop on all nodes, which stops {names}. Restarting Pacemaker takes {_FULL_RESTART}."
    sentence = f"Pacemaker will move {names} to another node, or stop any resource that cannot move."
    if impact.downtime:
        return f"{sentence} The last stop and start took {format_duration(impact.downtime)}."
    return sentence


def describe_rollback(rollback: Rollback) -> str:
    """Return what corotui reverts if a step fails, as a phrase."""
    return _ROLLBACK[rollback]


def impact_rows(impact: Impact) -> Iterator[tuple[str, str]]:
    """Yield the impact of a change as (label, text) rows for display."""
    yield "Quorum", describe_quorum(impact.quorum)
    if nodes := "; ".join(_node_phrases(impact)):
        yield "Nodes", nodes
    for resources in impact.resources:
        yield "Resources", f"{resources.node}: {describe_resources(resources)}"
    for group in group_resets(impact.resets):
        yield "Fencing", describe_resets(group)
    if impact.layers and not impact.resets:
        yield "Fencing", f"none expected ({describe_layers(impact.layers)})"
    for risk in impact.risks:
        yield "Risk", risk.message if risk.severity is Severity.ERROR else f"{risk.message} {risk.advice}"
    if impact.duration is not None:
        yield "Duration", f"about {impact.duration} to restart corosync"
    yield "Rollback", describe_rollback(impact.rollback)
    for group in group_resets(impact.rollback_resets):
        yield "Rollback", f"A rollback is not harmless. {describe_resets(group)}"


def impact_lines(impact: Impact) -> tuple[str, ...]:
    """Return the impact of a change as aligned lines of text."""
    return tuple(f"{label + ':':11}{text}" for label, text in impact_rows(impact))


def _node_phrases(impact: Impact) -> Iterator[str]:
    for names, future in (
        (impact.removed, "will be removed"),
        (impact.stopped, "will stop corosync"),
        (impact.restarted, "will leave the cluster and rejoin"),
        (impact.started, "will join the cluster"),
    ):
        if names:
            yield f"{format_list(names, most=_MAX_NAMES)} {future}"
