"""Renders an impact as text for operators."""

from collections.abc import Iterator, Sequence

from corotui.cluster.finding import Severity
from corotui.cluster.phrasing import MAX_NAMES, format_count, format_list
from corotui.engine.predict.impact import (
    BlockedShutdown,
    Impact,
    QuorumEffect,
    QuorumImpact,
    ResourceEffect,
    ResourceImpact,
    Rollback,
    ServiceEffect,
    ServiceImpact,
)
from corotui.resets.reset_text import describe_layers, describe_resets, group_resets
from corotui.stack.pacemaker.data_loss import describe_data
from corotui.stack.pacemaker.graph import Action, ActionKind

NO_INTERRUPTION = "No service will be interrupted."
_MAX_PHRASES = 16
_MAX_PLACES = 3

_QUORUM = {
    QuorumEffect.UNAFFECTED: "not affected",
    QuorumEffect.NOT_RUNNING: "not affected (the cluster is not running yet)",
    QuorumEffect.NOT_COUNTED: "not affected (no votes were counted)",
    QuorumEffect.KEPT: "kept",
    QuorumEffect.INTERRUPTED: "lost temporarily",
    QuorumEffect.LOST: "lost until more nodes are started",
    QuorumEffect.ABSENT: "missing before and after the change",
    QuorumEffect.REGAINED: "regained",
    QuorumEffect.FORCED: "missing now; removing nodes lowers the required votes",
}
_ROLLBACK = {
    Rollback.AUTOMATIC: "If a step fails, all nodes will be rolled back.",
    Rollback.FAILED_NODE: "If a node does not rejoin, it will get its previous packages, and the upgrade will stop.",
    Rollback.CONSTRAINT: (
        "If the move fails, its constraint will be removed, and Pacemaker will place the service. A failed stop can "
        "get the node fenced."
    ),
    Rollback.STOP: "After a failure, no further node will be changed until you run `corotui recover`.",
    Rollback.FAULT: "If a case fails, its fault will be removed and the test will stop. Services are not moved back.",
    Rollback.NONE: "There is no automatic rollback.",
}
_QUIET_QUORUM = (QuorumEffect.UNAFFECTED, QuorumEffect.NOT_RUNNING, QuorumEffect.NOT_COUNTED)


def describe_quorum(quorum: QuorumImpact) -> str:
    """Return the effect on quorum as a phrase, such as "kept (2 of 3 votes, 2 required)"."""
    text = _QUORUM[quorum.effect]
    if quorum.is_lost:
        text = f"lost {describe_loss(quorum)}"
    votes = quorum.votes
    if votes is None:
        return text
    return f"{text} ({votes.present} of {format_count(votes.total, 'vote')}, {votes.required} required)"


def _quorum_sentence(quorum: QuorumImpact) -> str:
    return f"Quorum {'may' if quorum.is_assumed else 'will'} be {describe_quorum(quorum)}."


def describe_loss(quorum: QuorumImpact) -> str:
    """Return how long quorum is lost, such as "for about 3 to 7 s"."""
    if quorum.awaited:
        return f"until corosync runs on {format_list(quorum.awaited, most=MAX_NAMES)} again, because of wait_for_all"
    if quorum.effect is QuorumEffect.LOST:
        return "until more nodes are started"
    length = "temporarily" if quorum.outage is None else f"for about {quorum.outage}"
    if quorum.interruptions > 1:
        return f"{quorum.interruptions} times, each time {length}"
    return length


def describe_resources(impact: ResourceImpact) -> str:
    """Return a sentence that says what will happen to the resources of one node."""
    names = format_list(impact.resources, most=MAX_NAMES)
    if impact.effect is ResourceEffect.UNMANAGED:
        return f"Pacemaker will leave {names} running in maintenance mode."
    if impact.effect is ResourceEffect.LEFT_RUNNING:
        return (
            f"Pacemaker does not manage {names}, so the node will leave the cluster with that still running. When "
            "maintenance mode ends, Pacemaker can start a second copy on another node."
        )
    if impact.effect is ResourceEffect.STOPPED:
        return f"Pacemaker will stop on all nodes, which stops {names}."
    return f"Pacemaker will move {names} to another node, or stop any resource that cannot move."


def describe_blocked(shutdown: BlockedShutdown) -> str:
    """Return a sentence that says why Pacemaker will not shut down on a node."""
    names = format_list(shutdown.resources, most=MAX_NAMES)
    return f"Pacemaker will not finish its shutdown, because it cannot stop {names}."


def describe_actions(actions: Sequence[Action]) -> str:
    """Return Pacemaker's actions as a phrase, such as "demote db on node1 and move vip from node1 to node2"."""
    nodes: dict[tuple[ActionKind, str, str, str], list[str]] = {}
    for action in actions:
        source = action.node if action.target else ""
        nodes.setdefault((action.kind, action.resource, source, action.target), []).append(action.node)
    resources: dict[tuple[ActionKind, str], list[str]] = {}
    for (kind, resource, source, target), names in nodes.items():
        listed = format_list(sorted(set(names)), most=MAX_NAMES)
        if target:
            place = f"from {source} to {target}"
        elif not resource:
            place = listed
        else:
            place = f"on {listed}"
        resources.setdefault((kind, place), []).append(resource)
    phrases = [
        " ".join(filter(None, (kind.value, format_list(names, most=MAX_NAMES), place)))
        for (kind, place), names in resources.items()
    ]
    if len(phrases) > _MAX_PHRASES:
        phrases[_MAX_PHRASES - 1 :] = [f"take {len(phrases) - _MAX_PHRASES + 1} more actions (see --json)"]
    return "; ".join(phrases)


def describe_outages(impact: Impact) -> tuple[str, ...]:
    """Return the sentences about lasting outages, with which every display of a plan begins."""
    return tuple(f"Outage: {sentence}" for sentence in _service_sentences(impact.lasting_outages, impact))


def _service_sentences(services: Sequence[ServiceImpact], impact: Impact) -> Iterator[str]:
    """Yield one sentence for each group of services with the same outcome, worst first."""
    for effect in ServiceEffect:
        affected = [service for service in services if service.effect is effect]
        shows_nodes = impact.has_exact_nodes and len({service.nodes for service in affected}) <= _MAX_PLACES
        groups: dict[str, list[str]] = {}
        for service in affected:
            outcome = _describe_outcome(service, impact, service.nodes if shows_nodes else ())
            groups.setdefault(outcome, []).append(service.service)
        for outcome, names in groups.items():
            yield outcome.replace("{}", format_list(names, most=MAX_NAMES), 1)


def _describe_outcome(service: ServiceImpact, impact: Impact, nodes: Sequence[str]) -> str:
    """Return a sentence in which the first {} stands for the services."""
    place = format_list(nodes, most=MAX_NAMES)
    on_place = f" on {place}" if place else ""
    awaited = format_list(service.until, most=MAX_NAMES)
    until = f"until {awaited} {'returns' if len(service.until) == 1 else 'return'}"
    match service.effect:
        case ServiceEffect.STAYS_DOWN:
            state = "have no primary" if service.lacks_primary else "be down"
            if awaited:
                return f"{{}} will {state} {until}."
            reason = ", because no remaining node can take over" if impact.removed else ""
            return f"{{}} will {state} after the change{reason}."
        case ServiceEffect.UNKNOWN if service.stays_unknown:
            return "The state of {} is unknown, and Pacemaker will take no action on it."
        case ServiceEffect.UNKNOWN:
            return "The outcome for {} is unknown."
        case ServiceEffect.INTERRUPTED:
            return f"{{}} will be down during the change, {until}." if awaited else "{} will be down during the change."
        case ServiceEffect.SWITCHES_OVER if place and _returns(service) and not impact.restarted:
            waiting = _describe_waiting(service, impact)
            return f"{{}} will switch over and then return to {place}, which interrupts clients twice.{waiting}"
        case ServiceEffect.SWITCHES_OVER:
            target = f" to {place}" if place and not impact.restarted else ""  # a rolling restart can move it twice
            return f"{{}} will switch over{target}, which interrupts clients.{_describe_waiting(service, impact)}"
        case ServiceEffect.RESTARTS:
            return f"{{}} will restart{on_place}, which interrupts clients.{_describe_waiting(service, impact)}"
        case ServiceEffect.STARTS if service.lacks_primary:
            return "{} will start, and will be available once its agent has chosen a primary."
        case ServiceEffect.STARTS:
            return f"{{}} will start{on_place}."
        case ServiceEffect.ALREADY_DOWN if any(action.kind is ActionKind.START for action in impact.actions):
            return "{} will still be down, unless an agent that starts sets a missing attribute or promotion score."
        case ServiceEffect.ALREADY_DOWN:
            return "{} will still be down."
        case ServiceEffect.KEEPS_RUNNING if service.is_wait_unknown:
            return f"{{}} will keep running.{_describe_waiting(service, impact)}"
        case ServiceEffect.KEEPS_RUNNING if service.writes_wait:
            return "{} will keep running, but writes will wait until its synchronous standby returns or is dropped."
        case ServiceEffect.KEEPS_RUNNING:
            return "{} will stay available."


def _returns(service: ServiceImpact) -> bool:
    return service.interruption_count == 2 and service.nodes == service.sources


def _describe_waiting(service: ServiceImpact, impact: Impact) -> str:
    if service.is_wait_unknown:
        return " Writes may hang without a synchronous standby, because the query of the replication has failed."
    if service.writes_wait and impact.restarted:
        return " Writes will also hang whenever no synchronous standby is running."
    if service.writes_wait:
        return " Writes will then hang until a synchronous standby returns."
    return ""


def describe_rollback(rollback: Rollback) -> str:
    """Return a sentence about what corotui reverts if a step fails."""
    return _ROLLBACK[rollback]


def describe_effects(impact: Impact) -> Iterator[str]:
    """Yield what clients will notice, apart from the lasting outages."""
    noticed = [service for service in impact.services if not _is_unnoticed(service)]
    if impact.services and impact.spares_services:
        yield NO_INTERRUPTION
    if not impact.services:  # quorum is then all that the cluster's users can notice
        yield from _quorum_assurance(impact.quorum)
    yield from _service_sentences([item for item in noticed if item.effect is not ServiceEffect.STAYS_DOWN], impact)
    switches_over = any(service.effect is ServiceEffect.SWITCHES_OVER for service in noticed)
    if switches_over and not impact.has_exact_nodes and len(impact.restarted) > 1:
        yield "A service may switch over once for each node."
    if not impact.actions:  # a simulation replaces these general statements
        yield from _resource_sentences(impact, ResourceEffect.MOVED, ResourceEffect.STOPPED)
    for data in impact.data:
        if not data.may_lose_data:
            yield f"{describe_data(data)}."


def _is_unnoticed(service: ServiceImpact) -> bool:
    return service.effect is ServiceEffect.KEEPS_RUNNING and not service.writes_wait


def _resource_sentences(impact: Impact, *effects: ResourceEffect) -> Iterator[str]:
    blocked = {shutdown.node for shutdown in impact.blocked_shutdowns}  # these nodes never leave the cluster
    for entry in impact.resources:
        if entry.effect in effects and entry.node not in blocked:
            yield f"{entry.node}: {describe_resources(entry)}"


def describe_risks(impact: Impact) -> Iterator[str]:
    """Yield the harm that goes beyond an interruption, worst first."""
    yield from map(describe_resets, group_resets(impact.resets))
    for data in impact.data:
        if data.may_lose_data:
            yield f"{describe_data(data)}."
    if impact.quorum.is_lost:
        yield _quorum_sentence(impact.quorum)
    if impact.quorum.is_taken:
        yield describe_removal_without_quorum(impact)
    yield from _resource_sentences(impact, ResourceEffect.LEFT_RUNNING)
    for shutdown in impact.blocked_shutdowns:
        yield f"{shutdown.node}: {describe_blocked(shutdown)}"
    for risk in impact.risks:
        yield risk.message if risk.severity is Severity.ERROR else f"{risk.message} {risk.advice}".rstrip()
    if impact.rollback_restarts_all:
        yield "A rollback may restart all nodes simultaneously, which interrupts quorum."
    if impact.rollback_interruptions:
        yield f"A rollback may interrupt {format_list(impact.rollback_interruptions, most=4)} again."
    for group in group_resets(impact.rollback_resets):
        yield f"corotui will not roll back automatically if that would reset a node. {describe_resets(group)}"


def _quorum_assurance(quorum: QuorumImpact) -> Iterator[str]:
    if quorum.effect not in _QUIET_QUORUM and not quorum.is_lost and not quorum.is_taken:
        yield _quorum_sentence(quorum)


def describe_assurances(impact: Impact) -> Iterator[str]:
    """Yield the sentences about quorum (unless that is a risk), maintenance mode, the duration and the rollback."""
    if impact.services:
        yield from _quorum_assurance(impact.quorum)
    kept = [entry for entry in impact.resources if entry.effect is ResourceEffect.UNMANAGED]
    if names := tuple(dict.fromkeys(name for entry in kept for name in entry.resources)):
        yield describe_resources(ResourceImpact("", names, ResourceEffect.UNMANAGED))
    if impact.duration is not None:
        more = ", plus the time for Pacemaker's actions" if impact.actions else ""
        yield f"Restarting corosync will take about {impact.duration}{more}."
    yield describe_rollback(impact.rollback)


def describe_mechanics(impact: Impact) -> Iterator[str]:
    """Yield what the nodes and Pacemaker will do, and what stays as it is."""
    for phrase in _node_phrases(impact):
        yield f"{phrase}."
    if impact.actions:
        yield f"Pacemaker will {describe_actions(impact.actions)}."
    if impact.actions and not impact.has_exact_nodes:
        yield "It may choose other nodes, and start resources that depend on node attributes."
    yield from _service_sentences(list(filter(_is_unnoticed, impact.services)), impact)
    if impact.layers and not impact.resets and not impact.is_unknown:
        yield f"No fencing is expected ({describe_layers(impact.layers)})."


def _node_phrases(impact: Impact) -> Iterator[str]:
    for names, future in (
        (impact.removed, "will be removed"),
        (impact.stopped, "will stop corosync"),
        (impact.restarted, "will leave the cluster and rejoin"),
        (impact.started, "will join the cluster"),
    ):
        if names:
            yield f"{format_list(names, most=MAX_NAMES)} {future}"


def describe_removal_without_quorum(impact: Impact) -> str:
    removed = format_list(impact.removed)
    if impact.quorum.effect is QuorumEffect.FORCED:
        return (
            f"The cluster has no quorum, and removing {removed} can make it quorate. If the removed nodes still run "
            "as a separate partition, both partitions would be active."
        )
    if impact.quorum.is_lost:
        return (
            f"Without {removed}, the members have fewer votes than corosync.conf requires. If the removed nodes still "
            "run as a separate partition, both partitions would be active."
        )
    return (
        f"The cluster has no quorum, and removing {removed} is not enough to regain it. The change will be rolled "
        "back unless another node or a quorum device votes in time. If the removed nodes then still run as a separate "
        "partition, both partitions would be active."
    )
