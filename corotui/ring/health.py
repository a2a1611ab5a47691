"""Decides whether a cluster is healthy enough to take a node down. Pure.

The planner refuses a cluster with problems, and the run waits before each node until none is left.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from enum import StrEnum

from corotui.cluster.finding import Severity
from corotui.pacemaker.resource import Resource
from corotui.pacemaker.services import ServiceState
from corotui.pacemaker.status import Pacemaker
from corotui.ring.expected import ExpectedRing
from corotui.ring.membership import describe_membership_problem
from corotui.ring.model import NodeView, Ring

DEGRADED = "degraded"

BUSY = "Pacemaker is still running actions"
_MAX_LISTED = 3


class HealthKind(StrEnum):
    """What is wrong with a cluster. The values are stored in the journal."""

    MEMBERSHIP = "membership"
    LINK = "link"
    VOTES = "votes"
    PMXCFS = "pmxcfs"
    UNKNOWN = "unknown"
    MAINTENANCE = "maintenance"
    NODE_OFFLINE = "node-offline"
    NODE_STANDBY = "node-standby"
    SERVICE_DOWN = "service-down"
    INSTANCE_FAILED = "instance-failed"
    INSTANCE_MISSING = "instance-missing"
    STANDBY_UNFIT = "standby-unfit"
    """The agent does not allow the promotion of an instance, usually because the instance is not replicating."""
    NO_SUCCESSOR = "no-successor"


@dataclass(frozen=True, slots=True)
class HealthProblem:
    """One reason why a cluster is not healthy."""

    kind: HealthKind
    subject: str = ""
    """The service, resource or link."""
    node: str = ""
    text: str = field(default="", compare=False)
    """A clause such as "node2 is not running corosync"."""


UNKNOWN_STATE = HealthProblem(HealthKind.UNKNOWN, text="Pacemaker does not report the state of its resources")


def describe_problems(problems: Sequence[HealthProblem]) -> str:
    """Return the first problems as one clause."""
    texts = list(dict.fromkeys(problem.text for problem in problems))
    if len(texts) > _MAX_LISTED + 1:
        texts[_MAX_LISTED:] = [f"{len(texts) - _MAX_LISTED} more problems"]
    return "; ".join(texts)


def ring_problems(ring: Ring, expected: ExpectedRing) -> list[HealthProblem]:
    """Return the problems of corosync, the quorum device and /etc/pve. A node that is down hides its consequences."""
    views = {view.name: view for view in ring.nodes}
    silent = [name for name in expected.nodes if name not in views or not views[name].is_responding]
    problems = []
    for name in silent or expected.nodes:
        view = views.get(name)
        if clause := describe_membership_problem(view, expected.nodes, before=view):
            problems.append(HealthProblem(HealthKind.MEMBERSHIP, node=name, text=f"{name} {clause}".rstrip(".")))
    if problems:
        return problems
    for view in ring.nodes:
        problems += _link_problems(view)
        problems += _vote_problems(view, expected)
    if not problems and not ring.healthy:
        problems.append(HealthProblem(HealthKind.MEMBERSHIP, text=_first_finding(ring)))
    if ring.pmxcfs_severity is not Severity.OK:
        problems.append(HealthProblem(HealthKind.PMXCFS, text="/etc/pve is not writable and current on all nodes"))
    return problems


def _link_problems(view: NodeView) -> Iterator[HealthProblem]:
    for link in view.links:
        if not link.connected:
            number, first, second = view.ends(link)
            text = f"link {number} between {first} and {second} is down"
            yield HealthProblem(HealthKind.LINK, f"{number} {second}", first, text)


def _vote_problems(view: NodeView, expected: ExpectedRing) -> Iterator[HealthProblem]:
    if expected.device_votes and (view.device is None or not view.device.votes_here):
        yield HealthProblem(HealthKind.VOTES, node=view.name, text=f"the quorum device does not vote for {view.name}")
    elif view.total_votes is not None and view.total_votes < (expected.total_votes or 0):
        text = f"{view.name} counts {view.total_votes} of {expected.total_votes} votes"
        yield HealthProblem(HealthKind.VOTES, node=view.name, text=text)


def _first_finding(ring: Ring) -> str:
    findings = [finding.what for finding in ring.findings if finding.severity in (Severity.ERROR, Severity.WARNING)]
    return findings[0].rstrip(".") if findings else "the nodes do not agree on the membership"


def pacemaker_problems(state: Pacemaker) -> list[HealthProblem]:
    """Return the problems of Pacemaker's nodes and services. A failure that Pacemaker has recovered is not one."""
    problems = list(_node_problems(state))
    for service in state.services:
        name = service.name
        if service.state is ServiceState.DOWN:
            problems.append(HealthProblem(HealthKind.SERVICE_DOWN, name, text=f"{name} is down"))
        elif service.state is ServiceState.UNKNOWN:
            problems.append(HealthProblem(HealthKind.UNKNOWN, name, text=f"the state of {name} is unknown"))
        elif service.is_working:
            for resource in (*service.resources, *service.implicit):
                problems += _instance_problems(resource, state)
    return problems


def _node_problems(state: Pacemaker) -> Iterator[HealthProblem]:
    if state.maintenance:
        yield HealthProblem(HealthKind.MAINTENANCE, text="the cluster is in maintenance mode")
    containers = state.container_hosts
    for node in state.nodes:
        if node.name in containers or node.host_resource:
            continue  # these nodes are resources, and count as parts of their services
        if not node.online or node.unclean or node.shutting_down:
            yield HealthProblem(HealthKind.NODE_OFFLINE, node=node.name, text=f"{node.name} is not online in Pacemaker")
        elif node.maintenance and not state.maintenance:
            yield HealthProblem(HealthKind.MAINTENANCE, node=node.name, text=f"{node.name} is in maintenance mode")
        elif node.standby:
            yield HealthProblem(HealthKind.NODE_STANDBY, node=node.name, text=f"{node.name} is in standby")


def _instance_problems(resource: Resource, state: Pacemaker) -> Iterator[HealthProblem]:
    name = resource.name
    for node in dict.fromkeys((*resource.failed_on, *resource.blocked_on)):
        yield HealthProblem(HealthKind.INSTANCE_FAILED, name, node, f"{name} has failed on {node}")
    if resource.lacks_instance:
        banned = state.banned_nodes(resource)
        for member in state.members:
            if member.state == "online" and member.name not in (*resource.nodes, *banned, *_hosts(resource, state)):
                text = f"{name} is not running on {member.name}"
                yield HealthProblem(HealthKind.INSTANCE_MISSING, name, member.name, text)
    if not resource.needs_promotion:
        return
    unfit = resource.unfit_on
    for node in unfit:
        text = f"the standby of {name} on {node} is not fit for promotion"
        yield HealthProblem(HealthKind.STANDBY_UNFIT, name, node, text)
    if resource.lacks_successor and not unfit:
        yield HealthProblem(HealthKind.NO_SUCCESSOR, name, text=f"no standby of {name} could be promoted")


def _hosts(resource: Resource, state: Pacemaker) -> list[str]:
    hosts = state.container_hosts
    return [hosts[node] for node in resource.nodes if node in hosts]
