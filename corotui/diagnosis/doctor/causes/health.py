"""Explains what would block a reboot or a failover test, if no other check has done so."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from corotui.cluster.finding import Evidence, Finding, Remedy, Severity
from corotui.cluster.phrasing import format_list
from corotui.diagnosis.doctor.context import DiagnosisContext
from corotui.diagnosis.doctor.pacemaker.failover import alternatives, lost_nodes
from corotui.diagnosis.doctor.pacemaker.failures import logged_quotes
from corotui.diagnosis.doctor.pacemaker.obstacle_text import clauses, obstacle_evidence, obstacle_remedies
from corotui.diagnosis.doctor.pacemaker.obstacles import ObstacleKind
from corotui.diagnosis.doctor.pacemaker.view import PacemakerView
from corotui.monitor.health import HealthKind, cluster_health, describe_problems, pacemaker_problems
from corotui.monitor.membership import DEVICE_NOT_VOTING
from corotui.monitor.resource_findings import INSTANCE_MISSING, STANDBY_UNFIT, replication_findings
from corotui.stack.pacemaker.commands import hold_remedy
from corotui.stack.pacemaker.replica import Rating, ReplicaState
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.replication.stored import databases_of

_INSTANCES = {
    HealthKind.STANDBY_UNFIT: (STANDBY_UNFIT, "{name} has an unfit standby on {nodes}"),
    HealthKind.INSTANCE_MISSING: (INSTANCE_MISSING, "{name} is not running on {nodes}"),
    HealthKind.INSTANCE_FAILED: ("resource-failed", "{name} has failed on {nodes}"),
    HealthKind.NO_SUCCESSOR: ("resource-no-failover", "No standby of {name} could take over safely"),
}
"""The finding code and the headline for each problem of a working service."""
_REPAIRS = {
    ReplicaState.BEHIND: "Check whether the instance is paused, blocked or overloaded.",
    ReplicaState.DISCONNECTED: "Check the network, the firewall and the login between the instance and its primary.",
    ReplicaState.DIVERGED: "Save the writes that only this instance has, then copy the primary's data to it again.",
}
_NODE_STATES = (ObstacleKind.OFFLINE, ObstacleKind.STANDBY, ObstacleKind.SHUTTING_DOWN, ObstacleKind.NODE_MAINTENANCE)
"""The obstacles that have a finding about their node."""


def missing_votes(context: DiagnosisContext) -> Iterator[Finding]:
    """`qdevice-no-vote`: the vote counts are complete, but the quorum device does not vote for a node."""
    if not context.ring.healthy or any(item.code.startswith(("qdevice-", "qnetd-")) for item in context.found):
        return
    if problems := [item for item in cluster_health(context.ring).problems if item.kind is HealthKind.VOTES]:
        yield Finding(Severity.WARNING, DEVICE_NOT_VOTING, f"A vote is missing because {describe_problems(problems)}.")


def remaining_findings(view: PacemakerView, found: Sequence[Finding]) -> Iterator[Finding]:
    """Yield a finding for each problem of Pacemaker's nodes and services that `found` does not cover."""
    places = {finding.place for finding in found if finding.severity is not Severity.INFO}
    unknown = []
    instances: dict[tuple[HealthKind, str], list[str]] = {}
    for problem in pacemaker_problems(view.state):
        if problem.kind is HealthKind.UNKNOWN and problem.subject not in places:
            unknown.append(problem.subject)
        elif problem.kind in _INSTANCES:
            instances.setdefault((problem.kind, problem.subject), []).append(problem.node)
    resources = {item.name: item for item in (*view.state.resources, *view.state.needed_resources)}
    for (kind, name), nodes in instances.items():
        resource = resources[name]
        is_reported = name in places or resource.service in places
        if kind is HealthKind.STANDBY_UNFIT:
            broken = [node for node in nodes if resource.replicas[node].state.is_fault]
            yield from (_replication_finding(view, resource, node) for node in broken)
            yield from _instance_findings(view, resource, kind, [node for node in nodes if node not in broken])
        elif not is_reported:
            yield from _instance_findings(view, resource, kind, nodes)
    yield from (finding for finding in replication_findings(view.state) if finding not in found)
    yield from _unavailable_nodes(view, found)
    if unknown:
        what = f"The state of {format_list(unknown, most=4)} is unknown."
        why = "Pacemaker has not probed the resources on every node, or last saw them on a node that is offline."
        yield Finding(Severity.INFO, "resource-unknown", what, why=why)


def _replication_finding(view: PacemakerView, resource: Resource, node: str) -> Finding:
    replica = resource.replicas[node]
    why = "No other node could take over safely." if resource.lacks_successor else "The service has less redundancy."
    if replica.rating is Rating.ACCEPTED and node not in resource.promoted:
        why += " The agent has not rejected this instance, so Pacemaker may still promote it."
    quotes = logged_quotes(view, resource, node)[:2]
    remedy = Remedy(f"repair the replication to {node}", manual=_REPAIRS[replica.state])
    is_postgresql = any(database.resource == resource.name for database in databases_of(view.cib))
    if replica.state is ReplicaState.DIVERGED and is_postgresql and node not in resource.promoted:
        why += " It may have writes that exist nowhere else. Once it is stopped, the doctor prints its repair."
        remedy = hold_remedy(view.state, resource, node)
    elif replica.lacks_wal:
        why += " It cannot catch up. Once it is stopped, the doctor prints its repair."
        remedy = hold_remedy(view.state, resource, node)
    return Finding(
        Severity.WARNING,
        STANDBY_UNFIT,
        f"{replica.describe(f'{resource.name} on {node}')}.",
        place=resource.name,
        why=why,
        evidence=tuple(Evidence(quote.text, node, quote.source) for quote in quotes),
        remedies=(remedy,),
    )


def _instance_findings(
    view: PacemakerView, resource: Resource, kind: HealthKind, nodes: Sequence[str]
) -> Iterator[Finding]:
    by_node = alternatives(view, resource)
    if kind is HealthKind.NO_SUCCESSOR:
        nodes = [node for node, found in by_node.items() if not any(item.kind in _NODE_STATES for item in found)]
    reported = {obstacle.node for obstacle in lost_nodes(view, resource)}
    nodes = [node for node in nodes if node not in reported]
    if not nodes:
        return
    obstacles = [obstacle for node in nodes for obstacle in by_node.get(node, ())]
    code, headline = _INSTANCES[kind]
    what = headline.format(name=resource.name, nodes=format_list(nodes, most=4))
    why = "The service works, but with less redundancy. `corotui reboot` and `failover-test` refuse such a cluster."
    if kind is HealthKind.NO_SUCCESSOR and not obstacles and (standbys := resource.replicas.items()):
        what += f", because {format_list([replica.describe(node) for node, replica in standbys], most=3)}."
        yield Finding(Severity.WARNING, code, what, place=resource.name, why=why)
        return
    if obstacles:
        what += f" because {', and '.join(clauses(obstacles)[:3])}"
    elif view.state.in_transition:
        why = "Pacemaker is still running actions, so this may be temporary."
    yield Finding(
        Severity.WARNING,
        code,
        f"{what}.",
        place=resource.name,
        why=why,
        evidence=obstacle_evidence(view, resource, obstacles),
        remedies=obstacle_remedies(view, resource, obstacles),
    )


def _unavailable_nodes(view: PacemakerView, found: Sequence[Finding]) -> Iterator[Finding]:
    reported = {finding.node or finding.place for finding in found}
    for node in view.state.nodes:
        if node.name in reported or node.host_resource:
            continue
        if node.shutting_down:
            what = f"Pacemaker is shutting down on {node.name}."
        elif node.pending:
            what = f"Pacemaker is still joining the cluster on {node.name}."
        elif node.is_remote and not node.online:
            what = f"The remote node {node.name} is offline."
        else:
            continue
        yield Finding(Severity.WARNING, "node-offline", what, node.name, why="Resources cannot start on this node.")
