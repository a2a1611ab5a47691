"""Checks that a started resource is where and how its configuration intends."""

from collections.abc import Iterator

from corotui.cluster.basis import REPORTED, SEEN
from corotui.cluster.finding import Evidence, Finding, Remedy, Severity
from corotui.cluster.phrasing import format_list
from corotui.cluster.subject import Part, Subject
from corotui.logs.errors.quotes import KERNEL_LOG
from corotui.monitor.pacemaker_checks.codes import MISPLACED, READ_ONLY
from corotui.monitor.pacemaker_checks.corrections import remount_step, role_step
from corotui.monitor.pacemaker_checks.obstacle_text import describe, obstacle_evidence, obstacle_remedies
from corotui.monitor.pacemaker_checks.obstacles import DELIBERATE, Obstacle, ObstacleKind, start_obstacles
from corotui.monitor.pacemaker_checks.view import Depth, PacemakerView
from corotui.stack.pacemaker.addresses import AddressTie, broken_ties, primary_hosts
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.status import PacemakerNode
lazy from corotui.logs.errors.last_errors import message_of

_WRONG_NODE = "Clients that use this address do not reach the primary."


def read_only_findings(view: PacemakerView) -> Iterator[Finding]:
    """`resource-read-only`: a started file system is read-only, although its options do not ask for that."""
    for resource in view.state.resources:
        logs = {
            node: host.read_only[resource.name] for node, host in view.hosts.items() if resource.name in host.read_only
        }
        if not logs:
            continue
        directory = view.config(resource).parameters.get("directory", "")
        evidence = []
        remedies = []
        for node, lines in logs.items():
            evidence += [Evidence(message_of(line), node, KERNEL_LOG) for line in lines]
            evidence.append(Evidence(f"{directory} has the mount option ro", node, "/proc/mounts"))
            manual = f"{remount_step(directory, node)} Restart a program that has given up writing."
            remedies.append(Remedy(f"make {directory} writable on {node}", node, manual=manual))
        yield Finding(
            Severity.ERROR,
            READ_ONLY,
            f"{resource.name} has {directory} mounted read-only on {format_list(list(logs), most=4)}, although its "
            "options do not ask for that.",
            place=resource.name,
            why="Writes fail. Pacemaker does not recover the resource, because its monitor still succeeds. If the "
            f"file system is meant to be read-only, add ro to the parameter options of {resource.name}.",
            evidence=tuple(evidence),
            remedies=tuple(remedies),
            breaks=(Subject(Part.SERVICE, view.state.service_of(resource).name),),
            basis=SEEN,
        )


def address_findings(view: PacemakerView) -> Iterator[Finding]:
    """`resource-misplaced`: an address has not followed the primary."""
    if view.depth is Depth.STATUS:
        for service in view.state.services:
            for address in service.misplaced:
                what = f"{address.name} is on {format_list(address.nodes)} and not on the primary of {service.name}."
                yield Finding(Severity.ERROR, MISPLACED, what, place=address.name, why=_WRONG_NODE, basis=REPORTED)
    for tie in broken_ties(view.state, view.cib):
        hosts = primary_hosts(tie, view.state)
        address = tie.addresses[0]
        obstacles = []
        for member in tie.addresses:
            found = [_outside_obstacles(view, tie, member, node) for node in view.state.nodes if node.name in hosts]
            if found and all(found):
                address = member
                obstacles = found[0]
                break
        if obstacles:
            reason = describe(obstacles, most=2)
            remedies = obstacle_remedies(view, address, obstacles)
        elif view.state.in_transition and not tie.is_outweighed(view.cib):
            reason = "Pacemaker has not finished the switchover yet"
            remedies = (Remedy("wait for Pacemaker", manual="Run `corotui doctor` again in a few seconds."),)
        else:
            reason = tie.reason(view.cib)
            remedies = (Remedy(f"let {tie.name} follow the primary", manual=tie.advice(view.cib)),)
        yield Finding(
            Severity.ERROR,
            MISPLACED,
            f"{tie.name} is on {format_list(address.nodes)} and not on the primary of {tie.primary.name} "
            f"({format_list(hosts, most=3)}), because {reason}.",
            place=tie.name,
            why=_WRONG_NODE,
            evidence=obstacle_evidence(view, address, obstacles),
            remedies=remedies,
            basis=REPORTED,
        )


def _outside_obstacles(view: PacemakerView, tie: AddressTie, member: Resource, node: PacemakerNode) -> list[Obstacle]:
    """Return what keeps an address off a node, except the rest of its group, which would move with it."""
    group = {address.name for address in tie.addresses}
    obstacles = start_obstacles(view, member, node)
    return [item for item in obstacles if item.kind is not ObstacleKind.COLOCATION or item.subject not in group]


def misplaced_findings(view: PacemakerView) -> Iterator[Finding]:
    """`resource-misplaced`: a resource starts after a promotion, but its colocation has left it beside a replica."""
    for colocation in {item.dependent: item for item in view.scheduler.loose_colocations}.values():
        resource = next(iter(view.members(colocation.dependent)), None)
        clone = next((member for member in view.members(colocation.clone) if member.promoted), None)
        if resource is None or clone is None or resource.is_clone or not resource.is_serving:
            continue
        primaries = view.hosts_of(clone.promoted, clone)
        if resource.transitions or clone.transitions or set(primaries).intersection(resource.nodes):
            continue
        nodes = [node for node in view.state.nodes if node.name in primaries]
        if all(any(item.kind in DELIBERATE for item in start_obstacles(view, resource, node)) for node in nodes):
            continue
        yield Finding(
            Severity.WARNING,
            MISPLACED,
            f"{colocation.dependent} runs on {format_list(resource.nodes)}, but {clone.name} is promoted on "
            f"{format_list(primaries, most=4)}, because the colocation {colocation.name} names no role.",
            place=colocation.dependent,
            why=f"{colocation.order} starts it after the promotion, so it seems to be meant for the primary. Beside a "
            "replica, writes fail. If any instance will do, order it after the start of the clone instead.",
            remedies=(
                Remedy(
                    f"keep {colocation.dependent} with the promoted instance",
                    manual=f"{role_step(view, colocation)} Pacemaker then moves one of the two, which interrupts it.",
                ),
            ),
            basis=REPORTED,
        )
