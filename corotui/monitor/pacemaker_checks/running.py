"""Checks for the resources that Pacemaker shows as running: why they are unprotected."""

from collections.abc import Collection, Iterator, Sequence

from corotui.cluster.basis import REPORTED, SEEN, inferred
from corotui.cluster.finding import Finding, Remedy, Severity
from corotui.cluster.phrasing import format_datetime, format_list
from corotui.cluster.subject import Part, Subject, subjects_on
from corotui.monitor.pacemaker_checks.codes import FAILED, NO_FAILOVER, RUNS_TWICE
from corotui.monitor.pacemaker_checks.failover import alternatives, lost_nodes
from corotui.monitor.pacemaker_checks.loops import MANY_FAILURES, loop_of
from corotui.monitor.pacemaker_checks.obstacle_text import (
    clauses,
    describe,
    failure_remedy,
    obstacle_evidence,
    obstacle_remedies,
)
from corotui.monitor.pacemaker_checks.obstacles import (
    Obstacle,
    ObstacleKind,
    failure_obstacle,
    health_obstacles,
    latest_first,
)
from corotui.monitor.pacemaker_checks.outages import basis_of, code_of, is_active_twice, loop_finding
from corotui.monitor.pacemaker_checks.placement import address_findings, misplaced_findings, read_only_findings
from corotui.monitor.pacemaker_checks.reasons import explain, unmanaged_obstacle
from corotui.monitor.pacemaker_checks.unwatched import is_unwatched
from corotui.monitor.pacemaker_checks.view import Depth, PacemakerView
from corotui.stack.pacemaker.agents import traits_of
from corotui.stack.pacemaker.commands import retry_step
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.resource_config import AgentAction
from corotui.stack.pacemaker.services import is_container
from corotui.stack.pacemaker.values import INFINITY, PROBE

_SIMULATE = "Run `corotui review`, which simulates the failure of each node."
_RECENT = 1800.0  # seconds for which repeated failures are a warning


def dead_resources(view: PacemakerView) -> dict[str, str]:
    """Return the node of each resource that Pacemaker shows as started, although it is not running."""
    return {name: node for node, host in view.hosts.items() for name in host.dead}


def services_of(view: PacemakerView, resources: Collection[str]) -> tuple[Subject, ...]:
    """Return the services that need these resources, as subjects."""
    services = [item for item in view.state.services if any(part.name in resources for part in item.resources)]
    return subjects_on([service.name for service in services], Part.SERVICE)


def running_findings(view: PacemakerView) -> Iterator[Finding]:
    """Yield the problems of the resources that Pacemaker shows as running."""
    yield from read_only_findings(view)
    yield from address_findings(view)
    yield from misplaced_findings(view)
    unprotected: dict[tuple[Obstacle, ...], Finding] = {}
    for resource in view.state.service_resources:
        if is_active_twice(view, resource):
            yield _active_twice(view, resource)
        elif resource.is_implicit and not resource.is_serving:
            continue
        elif resource.orphaned and resource.nodes and (resource.blocked or not resource.transitions):
            yield _orphan(view, resource)
        elif not resource.is_serving or resource.is_stranded or resource.is_misplaced:
            continue
        elif repeated := loop_finding(view, resource, Severity.WARNING):
            yield repeated
        elif obstacles := lost_nodes(view, resource):
            unprotected.setdefault(obstacles, _unprotected(view, resource, obstacles))
            is_old = all(item.failure is not None and view.is_of_earlier_fault(item.failure) for item in obstacles)
            if is_old and (failed := _recovered(view, resource)):
                yield failed
        elif failed := _recovered(view, resource):
            yield failed
    yield from unprotected.values()
    yield from _missing_parts(view)
    yield from _unwatched(view)
    yield from _unhealthy_nodes(view)
    dead = dead_resources(view)
    yield from _monitor_findings([name for name in view.state.unmonitored if name not in dead])


def _missing_parts(view: PacemakerView) -> Iterator[Finding]:
    """Yield a finding for each working service that lacks a container or the connection to its guest node."""
    for service in view.state.services:
        missing = [part for part in service.implicit if part.is_wanted and not (part.is_serving or part.is_unknown)]
        if not service.is_working or not missing:
            continue
        explanation = explain(view, max(missing, key=is_container))
        obstacles = explanation.obstacles
        if obstacles[0].kind in (ObstacleKind.ABOUT_TO_START, ObstacleKind.NO_QUORUM, ObstacleKind.UNCLEAN_NODE):
            continue
        if obstacles[0].kind is ObstacleKind.UNKNOWN and view.depth is not Depth.SCHEDULER:
            continue  # `instance_findings` reports the missing instance
        root = explanation.root
        reasons = describe(obstacles)
        containers = list(filter(is_container, service.implicit))
        running = sum(container.is_serving for container in containers)
        what = f"{service.name} is degraded: {root.name} is not running because {reasons}."
        if is_container(root):
            what = f"{service.name} has {running} of its {len(containers)} replicas because {reasons}."
        yield Finding(
            Severity.WARNING,
            code_of(obstacles[0].kind),
            what,
            place=service.name,
            why=f"The service is running on {format_list(service.main.working, most=4)}.",
            evidence=obstacle_evidence(view, root, obstacles),
            remedies=obstacle_remedies(view, root, obstacles),
            basis=basis_of(view, obstacles[0].kind),
        )


def _active_twice(view: PacemakerView, resource: Resource) -> Finding:
    role, nodes = ("promoted", resource.promoted) if resource.is_clone else ("running", resource.nodes)
    confirmed = format_list([node for node in nodes if node not in resource.unconfirmed_on])
    why = "If that is true, the instances may write to the same data."
    if resource.is_clone:
        why = " ".join((why, *_address_places(view, resource)))
    failures = [failure_obstacle(view, resource, failure) for failure in view.failures(resource)]
    if failures:
        why += f" In addition, {describe(failures, most=2)}."
    if view.config(resource).meta_value("multiple-active") == "block":
        why += " The resource has multiple-active=block, so Pacemaker does not stop either instance."
    # In maintenance mode, Pacemaker records no failure that a cleanup could clear.
    last_step = "Then run `corotui maintenance off`." if view.state.maintenance else retry_step(resource)
    manual = (
        f"Check on {confirmed} whether the service is really {role}. If so, stop the instance that clients do not use, "
        f"and check the data. If not, correct what its monitor tests. {last_step}"
    )
    is_left_alone = resource.blocked or not resource.managed or view.state.maintenance
    return Finding(
        Severity.ERROR,
        RUNS_TWICE,
        f"Pacemaker reports {resource.name} as {role} on {confirmed} simultaneously.",
        place=resource.name,
        why=why,
        evidence=obstacle_evidence(view, resource, failures),
        remedies=(Remedy(f"leave only one instance of {resource.name}", manual=manual),) if is_left_alone else (),
        basis=REPORTED,
    )


def _address_places(view: PacemakerView, primary: Resource) -> Iterator[str]:
    """Yield a sentence for each address of the primary's service. It shows which instance the clients use."""
    for address in view.state.service_of(primary).resources:
        if traits_of(address.agent).is_address and address.nodes:
            verb = "reports" if address.managed else "last saw"  # nothing monitors an unmanaged address
            yield f"Pacemaker {verb} the address {address.name} on {format_list(address.nodes, most=4)}."


def _orphan(view: PacemakerView, resource: Resource) -> Finding:
    obstacles = [failure_obstacle(view, resource, failure) for failure in view.failures(resource)]
    reason = f", because {describe(obstacles, most=1)}" if obstacles else ""
    return Finding(
        Severity.WARNING,
        FAILED if obstacles else "resource-unmanaged",
        f"{resource.name} was removed from the configuration, but Pacemaker still lists it on "
        f"{format_list(resource.nodes)}{reason}.",
        place=resource.name,
        evidence=obstacle_evidence(view, resource, obstacles),
        basis=REPORTED,
    )


def _unprotected(view: PacemakerView, resource: Resource, obstacles: tuple[Obstacle, ...]) -> Finding:
    obstacles = latest_first(view, obstacles)
    reasons = describe(obstacles)
    recovers = view.scheduler.recovers.get(resource.name)
    has_failover = recovers or not all(alternatives(view, resource).values())
    is_replicated = resource.is_clone and not resource.promoted
    where = format_list(resource.promoted or resource.nodes, most=3)
    failures = [obstacle.failure for obstacle in obstacles if obstacle.failure]
    if has_failover or is_replicated:
        excluded = format_list(sorted(obstacle.node for obstacle in obstacles), most=4)
        what = f"{resource.name} cannot {'run on' if is_replicated else 'fail over to'} {excluded} because {reasons}."
        why = f"The resource is running on {where}."
        is_minor = obstacles[0].kind is ObstacleKind.LEFTOVER_BAN and not is_replicated
    else:
        what = f"{resource.name} has no node left to fail over to because {reasons}."
        why = f"The resource is running on {where}, and will stay down if that node fails."
        is_minor = False
    has_failed = resource.is_clone and any(failure.task != PROBE for failure in failures)
    return Finding(
        Severity.INFO if is_minor else Severity.WARNING,
        FAILED if has_failed else NO_FAILOVER,
        what,
        place=resource.name,
        why=why,
        evidence=obstacle_evidence(view, resource, obstacles),
        remedies=obstacle_remedies(view, resource, obstacles),
        at=max((failure.at for failure in failures), default=None),
        basis=REPORTED if has_failover or is_replicated or recovers is not None else inferred(_SIMULATE),
    )


def is_failure_over(view: PacemakerView, resource: Resource) -> bool:
    """True if a failed resource works again or is disabled, and no failure keeps it off a node."""
    failures = view.present_failures(resource)
    if resource.failed or resource.failed_on or resource.blocked or loop_of(view, resource):
        return False
    if not resource.nodes:
        return not resource.is_wanted
    config = view.config(resource)
    counts = view.cib.fail_counts.get(resource.name, {})
    if any(count >= config.migration_threshold for count in counts.values()):
        return False
    if any(config.on_fail.get(failure.task) == "ignore" for failure in failures):  # nothing shows that it works again
        return False
    return resource.is_serving and not _stopped_after_failure(view, resource, failures)


def _recovered(view: PacemakerView, resource: Resource) -> Finding | None:
    """Return the finding for a resource that has failed and is running again, or still has working instances."""
    failures = sorted(view.present_failures(resource), key=lambda failure: -failure.at)
    failures = [failure for failure in failures if failure.task != PROBE or failure.node in resource.failed_on]
    if not failures:
        return None
    obstacles = [failure_obstacle(view, resource, failure) for failure in failures]
    reasons = describe(obstacles, most=2)
    count = sum(view.cib.fail_counts.get(resource.name, {}).values())
    # A start or a promotion that has succeeded at last has ended its loop.
    has_crashed = failures[0].task == "monitor" and view.age(failures[0]) < _RECENT
    is_repeating = has_crashed and MANY_FAILURES <= count < INFINITY
    is_ignored = view.config(resource).on_fail.get(failures[0].task) == "ignore"
    stopped_on = _stopped_after_failure(view, resource, failures)
    if is_ignored:
        what = f"{resource.name} is shown as started although {reasons}, because the action has on-fail=ignore."
    elif resource.failed_on:
        what = f"{resource.name} has a failed instance because {reasons}."
    elif stopped_on:
        what = f"{resource.name} is stopped on {format_list(stopped_on, most=4)} after {reasons}."
    elif is_repeating:
        what = f"{resource.name} is running again, but has failed {count} times: {reasons}."
    elif is_unwatched(resource, view.state):
        what = f"{resource.name} was recovered after {reasons}, but is not monitored now."
    else:
        what = f"{resource.name} is running again after {reasons}."
    is_current = is_repeating or is_ignored or bool(resource.failed_on or stopped_on)
    return Finding(
        Severity.WARNING if is_current else Severity.INFO,
        FAILED if is_current else "resource-failed-once",
        what,
        place=resource.name,
        why=f"The last failure was at {format_datetime(failures[0].at)}." if failures[0].at else "",
        evidence=obstacle_evidence(view, resource, obstacles),
        remedies=(failure_remedy(view, resource, may_fail_again=is_current or failures[0].task != "monitor"),),
        breaks=services_of(view, [resource.name]) if is_ignored else (),  # nothing shows that it works again
        at=None if is_ignored or resource.failed_on else failures[0].at,
        basis=REPORTED,
    )


def _stopped_after_failure(view: PacemakerView, resource: Resource, failures: Sequence[AgentAction]) -> list[str]:
    """Return the online nodes on which an instance of a clone has failed, and has not started again."""
    if not resource.stopped_instances or not resource.is_probed:
        return []
    online = {node.name for node in view.state.nodes if node.state == "online"}
    failed = {failure.node for failure in failures}
    return sorted(failed.intersection(online).difference(resource.nodes))


def _unwatched(view: PacemakerView) -> Iterator[Finding]:
    """Yield the running resources that are unmanaged, and those that have died while nothing monitored them."""
    dead = dead_resources(view)
    in_maintenance = {node.name for node in view.state.nodes if node.maintenance}
    unmanaged: dict[Obstacle, list[Resource]] = {}
    for resource in view.state.service_resources:
        if resource.nodes and resource.is_serving and (obstacle := unmanaged_obstacle(view, resource)):
            unmanaged.setdefault(obstacle, []).append(resource)
        elif resource.name in dead and not view.state.maintenance and dead[resource.name] not in in_maintenance:
            manual = "Add a monitor action with an interval, or enable it. Pacemaker then restarts the resource."
            yield Finding(
                Severity.ERROR,
                "resource-not-monitored",
                f"{resource.name} is not running on {dead[resource.name]}, and Pacemaker has not noticed because the "
                "resource has no enabled monitor action.",
                place=resource.name,
                remedies=(Remedy(f"monitor {resource.name}", manual=manual),),
                breaks=services_of(view, [resource.name]),
                basis=REPORTED,
            )
    for obstacle, resources in unmanaged.items():
        first = next((resource for resource in resources if resource.name in dead), resources[0])
        others = [resource.name for resource in resources if resource is not first]
        reason = clauses([obstacle])[0]
        why = "Pacemaker does not restart or move an unmanaged resource, and may not notice if it stops."
        if first.name in dead:
            what = f"{first.name} is not running on {dead[first.name]}, and is not restarted because {reason}."
            why = "Pacemaker still shows the resource as started."
        else:
            what = f"{first.name} is not protected because {reason}."
        yield Finding(
            Severity.ERROR if first.name in dead else Severity.WARNING,
            "resource-unmanaged",
            what,
            place=first.name,
            why=f"{why} The setting also applies to {format_list(others, most=8)}." if others else why,
            remedies=obstacle_remedies(view, first, [obstacle]),
            breaks=services_of(view, [resource.name for resource in resources if resource.name in dead]),
            basis=REPORTED,
        )


def _unhealthy_nodes(view: PacemakerView) -> Iterator[Finding]:
    obstacles = [item for node in view.ordinary_nodes if node.online for item in health_obstacles(view, node.name)]
    if obstacles and view.state.running:
        yield Finding(
            Severity.WARNING,
            "node-unhealthy",
            f"Resources cannot run on {format_list(sorted({item.node for item in obstacles}), most=4)} because "
            f"{describe(obstacles)}.",
            remedies=obstacle_remedies(view, view.state.service_resources[0], obstacles),
            basis=REPORTED,
        )


def _monitor_findings(names: Sequence[str]) -> Iterator[Finding]:
    """Yield one finding for the resources that lack a monitor action, if there are any."""
    if not names:
        return
    manual = "Add a monitor action with pcs or crmsh. A promotable resource needs a second one with role=Promoted."
    yield Finding(
        Severity.WARNING,
        "resource-no-monitor",
        f"Pacemaker would not notice a failure of {format_list(names, most=3)}.",
        why="A monitor action is missing or disabled, so the resource is shown as running even after it has died.",
        remedies=(Remedy("monitor the resource", manual=manual),),
        basis=SEEN,
    )
