"""Checks for the instances of a working service: which are missing or unfit, and why."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from corotui.cluster.basis import REPORTED, SEEN
from corotui.cluster.finding import Evidence, Finding, Remedy, Severity
from corotui.cluster.phrasing import format_list
from corotui.monitor.health import HealthKind, pacemaker_problems
from corotui.monitor.pacemaker_checks.codes import (
    FAILED,
    INSTANCE_MISSING,
    NO_FAILOVER,
    RUNS_TWICE,
    STANDBY_UNFIT,
    WRITES_BLOCKED,
)
from corotui.monitor.pacemaker_checks.disabled_addresses import enabling_remedies
from corotui.monitor.pacemaker_checks.failover import alternatives, lost_nodes
from corotui.monitor.pacemaker_checks.failures import logged_quotes
from corotui.monitor.pacemaker_checks.obstacle_text import describe, obstacle_evidence, obstacle_remedies
from corotui.monitor.pacemaker_checks.obstacles import ObstacleKind
from corotui.monitor.pacemaker_checks.view import PacemakerView
from corotui.stack.pacemaker.commands import hold_remedy
from corotui.stack.pacemaker.replica import Rating, ReplicaState
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.status import Pacemaker
lazy from corotui.stack.replication.stored import databases_of

_INSTANCES = {
    HealthKind.STANDBY_UNFIT: (STANDBY_UNFIT, "{name} has an unfit {noun} on {nodes}"),
    HealthKind.INSTANCE_MISSING: (INSTANCE_MISSING, "{name} is not running on {nodes}"),
    HealthKind.INSTANCE_FAILED: (FAILED, "{name} has failed on {nodes}"),
    HealthKind.NO_SUCCESSOR: (NO_FAILOVER, "No {noun} of {name} could take over safely"),
}
"""The finding code and the headline for each problem of a working service."""
_REPAIRS = {
    ReplicaState.BEHIND: "Check whether the instance is paused, blocked or overloaded.",
    ReplicaState.DISCONNECTED: "Check the network, the firewall and the login between the instance and its primary.",
    ReplicaState.DIVERGED: "Save the writes that only this instance has, then copy the primary's data to it again.",
}
_MEMBER_REPAIRS = {
    **_REPAIRS,
    ReplicaState.DISCONNECTED: "Check wsrep_on, and the network and the firewall between the members.",
    ReplicaState.DIVERGED: "Save the writes that only this member has, then let it join again with a state transfer.",
}
_NODE_STATES = (ObstacleKind.OFFLINE, ObstacleKind.STANDBY, ObstacleKind.SHUTTING_DOWN, ObstacleKind.NODE_MAINTENANCE)
"""The obstacles that have a finding about their node."""


def instance_findings(view: PacemakerView, found: Sequence[Finding]) -> Iterator[Finding]:
    """Yield a finding for each problem of a working service that `found` does not cover."""
    places = {finding.place for finding in found if finding.severity is not Severity.INFO}
    instances: dict[tuple[HealthKind, str], list[str]] = {}
    for problem in pacemaker_problems(view.state):
        if problem.kind in _INSTANCES:
            instances.setdefault((problem.kind, problem.subject), []).append(problem.node)
    resources = {item.name: item for item in (*view.state.resources, *view.state.needed_resources)}
    for (kind, name), nodes in instances.items():
        resource = resources[name]
        is_reported = name in places or resource.service in places
        if kind is HealthKind.STANDBY_UNFIT:
            # Nothing is known about an instance on an offline node, which has a finding of its own.
            rated = [node for node in nodes if node in view.state.online_names]
            if any(finding.code == RUNS_TWICE and finding.place == name for finding in found):
                # Each primary has diverged from the other one. Only the operator knows whose writes count.
                rated = [node for node in rated if node not in resource.promoted]
            broken = [node for node in rated if resource.replicas[node].state.is_fault]
            yield from (_replication_finding(view, resource, node) for node in broken)
            yield from _missing_instances(view, resource, kind, [node for node in rated if node not in broken])
        elif not is_reported:
            yield from _missing_instances(view, resource, kind, nodes)
    yield from _replication_states(view.state)


def _replication_finding(view: PacemakerView, resource: Resource, node: str) -> Finding:
    replica = resource.replicas[node]
    why = "No other node could take over safely." if resource.lacks_successor else "The service has less redundancy."
    if replica.rating is Rating.ACCEPTED and node not in resource.promoted:
        why += " The agent has not rejected this instance, so Pacemaker may still promote it."
    quotes = logged_quotes(view, resource, node)[:2]
    repairs = _MEMBER_REPAIRS if resource.has_members else _REPAIRS
    remedy = Remedy(f"repair the replication to {node}", manual=repairs[replica.state])
    first: tuple[Remedy, ...] = ()
    is_postgresql = any(database.resource == resource.name for database in databases_of(view.cib))
    if replica.state is ReplicaState.DIVERGED and is_postgresql and node not in resource.promoted:
        why += " It may have writes that exist nowhere else. Once it is stopped, the doctor prints its repair."
        remedy = hold_remedy(view.state, resource, node)
    elif replica.state is ReplicaState.BEHIND and is_postgresql:
        resume = "If its replay is paused, and the pause is no longer needed, run `SELECT pg_wal_replay_resume()`"
        remedy = replace(remedy, manual=f"{resume} in psql on {node}. Otherwise look for a lock or for overload.")
    elif replica.lacks_wal:
        why += " It cannot catch up. Once it is stopped, the doctor prints its repair."
        remedy = hold_remedy(view.state, resource, node)
    elif replica.state is ReplicaState.DISCONNECTED and (address := _disabled_address(view, resource)):
        why += f" {address.name} is disabled, and a standby that connects through it cannot reach its primary."
        first = enabling_remedies(view, address)
        # A shared step is printed only once, so this one can stand alone under the second standby.
        condition = f"Do this only if {node} stays disconnected while {address.name} runs, or uses another address."
        remedy = replace(remedy, manual=f"{condition} {remedy.manual}")
    return Finding(
        Severity.WARNING,
        STANDBY_UNFIT,
        f"{replica.describe(f'{resource.name} on {node}')}.",
        place=resource.name,
        why=why,
        evidence=tuple(Evidence(quote.text, node, quote.source) for quote in quotes),
        remedies=(*first, remedy),
        basis=REPORTED,
    )


def _disabled_address(view: PacemakerView, resource: Resource) -> Resource | None:
    """Return an address of the resource's primary that an operator has disabled."""
    if resource.has_members:  # they replicate between the addresses of their nodes
        return None
    for service in view.state.services:
        if resource in service.resources:
            return next((address for address in service.disabled_addresses if address.is_off), None)
    return None


def _missing_instances(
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
    what = headline.format(name=resource.name, noun=resource.replica_noun, nodes=format_list(nodes, most=4))
    why = "The service has less redundancy. `corotui reboot` and `failover-test` refuse such a cluster."
    if kind is HealthKind.NO_SUCCESSOR and not obstacles and (standbys := resource.replicas.items()):
        what += f", because {format_list([replica.describe(node) for node, replica in standbys], most=3)}."
        yield Finding(Severity.WARNING, code, what, place=resource.name, why=why, basis=REPORTED)
        return
    if obstacles:
        what += f" because {describe(obstacles)}"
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
        basis=REPORTED,
    )


def _replication_states(state: Pacemaker) -> Iterator[Finding]:
    """Yield a finding for hanging writes, for software that does not answer, and for each instance that catches up."""
    for resource in state.service_resources:
        name = resource.name
        if resource.blocks_writes:
            verb = "waits" if len(resource.serving) == 1 else "wait"
            what = f"Writes to {name} hang, because {format_list(resource.serving)} {verb} for a synchronous standby."
            manual = "Bring the standby back, or correct synchronous_standby_names."
            remedy = Remedy("restore the synchronous replication", manual=manual)
            yield Finding(Severity.ERROR, WRITES_BLOCKED, what, place=name, remedies=(remedy,), basis=REPORTED)
        for reason in dict.fromkeys(item.detail for item in resource.replicas.values() if item.is_unanswered):
            what = f"The replication of {name} is unknown, because {reason}."
            why = "The software may be hung or overloaded. A switchover needs --allow-finding data-loss."
            silent = [node for node, replica in resource.replicas.items() if replica.is_unanswered]
            manual = (
                f"Connect to {name} with its own client on {format_list(silent, most=4)}, and on its primary. Repair "
                "the client or the server that fails. Until then, a fault of the replication can go unnoticed."
            )
            remedies = (Remedy(f"find out why {name} cannot be queried", manual=manual, is_general=True),)
            yield Finding(
                Severity.WARNING, "replication-unknown", what, place=name, why=why, remedies=remedies, basis=SEEN
            )
        for node, replica in resource.replicas.items():
            if replica.state is ReplicaState.CATCHING_UP:
                what = f"{name} on {node} is catching up."
                why = "That is normal after a start. The instance can take over once it is in sync."
                yield Finding(Severity.INFO, "replica-catching-up", what, node, place=name, why=why, basis=REPORTED)
