"""Compares the cluster with the assumptions of a running change. Pure."""

from collections.abc import Collection, Iterator
from dataclasses import field, replace
from enum import StrEnum

from corotui.classes import dataclass
from corotui.cluster.dataclass_json import NOT_STORED
from corotui.engine.predict.assumptions import Assumptions, Instance
from corotui.engine.predict.sample import Sample
from corotui.monitor.model import Ring
from corotui.stack.pacemaker.graph import Action, ActionKind
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.services import ServiceState
from corotui.stack.pacemaker.status import Pacemaker
from corotui.stack.pacemaker.status_inference import dependents_of


class DeviationKind(StrEnum):
    """How the cluster differs from what the plan assumed, most important first. The values appear in JSON."""

    SERVICE_DOWN = "service-down"
    CHECK_FAILED = "check-failed"
    PROBE_FAILED = "probe-failed"
    CHECK_NOT_RUN = "check-not-run"
    """A check has passed earlier in the change, and cannot be run now."""
    RESOURCE_FAILED = "resource-failed"
    RESOURCE_STOPPED = "resource-stopped"
    """An instance has stopped or was demoted, without a recorded failure."""
    NODE_LOST = "node-lost"
    FENCING = "fencing"
    QUORUM_LOST = "quorum-lost"
    SHUTDOWN_BLOCKED = "shutdown-blocked"
    MAINTENANCE_ENDED = "maintenance-ended"
    MAINTENANCE_SET = "maintenance-set"
    PACEMAKER_STOPPED = "pacemaker-stopped"
    NODE_WITHDRAWN = "node-withdrawn"
    """A node was put in standby or in maintenance."""
    NODE_UNREACHABLE = "node-unreachable"
    UNKNOWN = "unknown"
    """Pacemaker did not report the state of its resources in time."""


@dataclass(frozen=True, slots=True)
class Deviation:
    """One difference between the cluster and the assumptions of a plan."""

    kind: DeviationKind
    subject: str = ""
    """The service or resource, or "" if the deviation concerns nodes or the whole cluster."""
    nodes: tuple[str, ...] = ()
    """The nodes, by corotui's name."""
    detail: str = field(default="", compare=False, metadata=NOT_STORED)
    """The error of a check or a probe. Only its sentence has it."""


def is_about_clients(deviation: Deviation) -> bool:
    """True for the deviation of a service's check or probe."""
    return deviation.kind in (DeviationKind.CHECK_FAILED, DeviationKind.PROBE_FAILED, DeviationKind.CHECK_NOT_RUN)


def ring_deviations(assumed: Assumptions, ring: Ring, away: Collection[str]) -> set[Deviation]:
    """Return the deviations that corosync shows. `away` are the nodes that the change has taken down."""
    found = set()
    staying = set(assumed.members).difference(away)
    witnesses = [view for view in ring.nodes if view.name in staying and view.is_responding and view.members]
    largest = max(witnesses, key=lambda view: (view.quorate, len(view.members)), default=None)
    for view in ring.nodes:
        if view.name not in assumed.members or view.name in assumed.resets:
            continue
        if not view.reachable:
            found.add(Deviation(DeviationKind.NODE_UNREACHABLE, nodes=(view.name,)))
        if view.name in away:
            continue
        has_stopped = view.reachable and not view.running
        if has_stopped or (largest is not None and view.name not in largest.members):
            found.add(Deviation(DeviationKind.NODE_LOST, nodes=(view.name,)))
    if assumed.keeps_quorum and largest is not None and largest.is_quorum_known and not largest.quorate:
        found.add(Deviation(DeviationKind.QUORUM_LOST))
    return found


def pacemaker_deviations(
    assumed: Assumptions, sample: Sample, away: Collection[str], maintenance: bool | None
) -> set[Deviation]:
    """Return the deviations that Pacemaker shows.

    `maintenance` is whether maintenance mode should be on, or None while the change switches it.
    """
    before = assumed.pacemaker
    if before is None:
        return set()
    state = sample.state
    found = {*_node_deviations(assumed, before, state, away), *_resource_deviations(assumed, sample)}
    if assumed.keeps_quorum and before.quorate and not state.quorate:
        found.add(Deviation(DeviationKind.QUORUM_LOST))
    if maintenance is True and not state.maintenance:
        found.add(Deviation(DeviationKind.MAINTENANCE_ENDED))
    if maintenance is False and state.maintenance:
        found.add(Deviation(DeviationKind.MAINTENANCE_SET))
    down = down_services(assumed, sample, away=away)
    for service in before.services:
        if service.name in down and service.is_working and service.main.managed:
            is_planned = any(resource.name in assumed.interrupted for resource in service.resources)
            if not is_planned:
                found.add(Deviation(DeviationKind.SERVICE_DOWN, service.name))
    return found


def _node_deviations(
    assumed: Assumptions, before: Pacemaker, state: Pacemaker, away: Collection[str]
) -> Iterator[Deviation]:
    current = {node.name: node for node in state.members}
    for earlier in before.members:
        name = assumed.own_name(earlier.name)
        node = current.get(earlier.name)
        if node is None or not earlier.online or earlier.unclean or earlier.shutting_down or name in assumed.resets:
            continue
        if node.name in state.pending_fencing:
            yield Deviation(DeviationKind.FENCING, nodes=(name,))
        if name in away:
            continue
        entered_standby = node.standby and not earlier.standby
        entered_maintenance = node.maintenance and not earlier.maintenance and not state.maintenance
        if node.shutting_down or node.pending:
            yield Deviation(DeviationKind.PACEMAKER_STOPPED, nodes=(name,))
        elif not node.online:
            yield Deviation(DeviationKind.NODE_LOST, nodes=(name,))
        elif node.unclean:
            yield Deviation(DeviationKind.FENCING, nodes=(name,))
        elif entered_standby or entered_maintenance:
            yield Deviation(DeviationKind.NODE_WITHDRAWN, nodes=(name,))


def _resource_deviations(assumed: Assumptions, sample: Sample) -> Iterator[Deviation]:
    failed = new_failures(assumed, sample)
    for resource, node in failed:
        yield Deviation(DeviationKind.RESOURCE_FAILED, resource, (assumed.own_name(node),))
    if not assumed.has_exact_nodes:
        return
    online = sample.state.online_names
    current = {resource.name: resource for resource in sample.state.service_resources}
    for earlier in _protected_resources(assumed).values():
        # An operator may stop an unmanaged resource by hand. Pacemaker learns of that only in the next probe.
        if earlier.name in assumed.interrupted or earlier.name not in current or not earlier.managed:
            continue
        now = current[earlier.name]
        for node in earlier.working:
            instance = (earlier.name, node)
            if node not in online or instance in failed or not sample.has_result(instance):
                continue
            if node not in now.working or (node in earlier.promoted and node not in now.promoted):
                yield Deviation(DeviationKind.RESOURCE_STOPPED, earlier.name, (assumed.own_name(node),))


def _protected_resources(assumed: Assumptions) -> dict[str, Resource]:
    """Return the resources of the services that were not down, by name.

    A service that keeps failing must not prevent the changes with which the operator repairs it.
    """
    before = assumed.pacemaker
    if before is None:
        return {}
    return {
        item.name: item for item in before.service_resources if before.service_of(item).state is not ServiceState.DOWN
    }


def with_fail_counts(assumed: Assumptions, sample: Sample) -> Assumptions:
    """Return the assumptions with the counts of the known failures, which a plan's copy of the CIB does not have."""
    counts = {}
    for (resource, node), count in assumed.fail_counts.items():
        counts[resource, node] = max(count, sample.cib.config.fail_counts.get(resource, {}).get(node, 0))
    return replace(assumed, fail_counts=counts)


def new_failures(assumed: Assumptions, sample: Sample) -> set[Instance]:
    """Return the instances that have failed since the plan was made, even if Pacemaker has recovered them.

    A restart of Pacemaker erases a node's failures, so an instance that could not start before fails there again.
    """
    before = _protected_resources(assumed)
    current = {resource.name: resource for resource in sample.state.service_resources}
    found = set()
    for failure in sample.state.failures:
        instance = (failure.resource, failure.node)
        if failure.resource not in before or failure.resource not in current:
            continue
        if sample.cib.config.config(failure.resource).on_fail.get(failure.task) == "ignore":
            continue
        if instance not in assumed.fail_counts:
            found.add(instance)
        elif failure.node in before[failure.resource].working:
            count = sample.cib.config.fail_counts.get(failure.resource, {}).get(failure.node, 0)
            resource = current[failure.resource]
            # A pending action hides the success that followed an earlier failure, so the instance is listed as failed.
            is_failed = failure.node in resource.failed_on and failure.node not in resource.transitions
            if count > assumed.fail_counts[instance] or is_failed:
                found.add(instance)
    return found - assumed.expected_failures


def down_services(
    assumed: Assumptions, sample: Sample, lost: Collection[str] = (), away: Collection[str] = ()
) -> list[str]:
    """Return the services that are down. `lost` are further nodes, by corotui's name, that are known to have failed.

    Pacemaker lists the resources of a lost node until the node is fenced, which maintenance mode prevents. It lacks the
    unmanaged resources of a restarted node until it has probed them. After a restart on all nodes, it reports a node
    that is still `away` as unclean, only because it has not seen that node.
    """
    before = {} if assumed.pacemaker is None else {item.name: item for item in assumed.pacemaker.needed_resources}
    gone = set()
    for node in sample.state.nodes:
        name = assumed.own_name(node.name)
        is_unseen = name in away and sample.state.maintenance and not sample.cib.history.probed.get(node.name)
        has_failed = name in lost or (node.unclean and not is_unseen)
        if has_failed and not node.online:
            gone.add(node.name)
    down = []
    for service in sample.state.services:
        has_lost_resource = False
        is_known = service.state is ServiceState.DOWN
        for resource in service.resources:
            earlier = before.get(resource.name)
            if earlier is not None and earlier.is_serving:
                is_known = False
                has_lost_resource |= _has_stopped_serving(earlier, resource, sample, gone)
        if has_lost_resource or is_known or service.misplaced:
            down.append(service.name)
    return down


def _has_stopped_serving(earlier: Resource, now: Resource, sample: Sample, gone: Collection[str]) -> bool:
    online = sample.state.online_names
    unreported = []
    for node in earlier.working:
        if node in online:
            is_unreported = not sample.has_result((now.name, node))
        else:
            is_unreported = not now.managed and node not in gone
        if is_unreported:
            unreported.append(node)
    nodes = [node for node in now.nodes if node not in gone]
    promoted = [node for node in now.promoted if node not in gone]
    nodes += [node for node in unreported if node not in nodes]
    promoted += [node for node in unreported if node in earlier.promoted]
    return not replace(now, nodes=tuple(nodes), promoted=tuple(promoted), is_stranded=False).is_serving


def unrelated_actions(
    actions: Collection[Action], assumed: Assumptions, sample: Sample, deviations: Collection[Deviation]
) -> tuple[Action, ...]:
    """Return those of Pacemaker's actions that do more than recover what has failed during the change.

    A recovery fences lost nodes, starts and promotes instances, and restarts what has failed or depends on a failure.
    """
    lost = set()
    failed: set[Instance] = set()
    for deviation in deviations:
        names = [assumed.pacemaker_names.get(node, node) for node in deviation.nodes]
        if deviation.kind is DeviationKind.NODE_LOST:
            lost.update(names)
        elif deviation.kind in (DeviationKind.RESOURCE_FAILED, DeviationKind.RESOURCE_STOPPED):
            for resource in dependents_of(sample.state, sample.cib.config, [deviation.subject]):
                failed.update((resource, node) for node in names)
    if not lost and not failed:
        return tuple(actions)
    down = down_services(assumed, sample, [assumed.own_name(node) for node in lost])
    broken = []
    for service in sample.state.services:
        if service.name in down:
            broken += [resource.name for resource in service.resources]
    affected = dependents_of(sample.state, sample.cib.config, broken)
    unrelated = []
    for action in actions:
        if action.kind is ActionKind.FENCE:
            is_recovery = action.node in lost
        elif not action.interrupts or action.node in lost:
            is_recovery = True
        else:
            is_recovery = action.resource in affected or (action.resource, action.node) in failed
        if not is_recovery:
            unrelated.append(action)
    return tuple(unrelated)
