"""Selects what the details of one service or node show."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from itertools import islice

from corotui.classes import dataclass
from corotui.monitor.overview.grid import GridCell, GridRow
from corotui.monitor.overview.model import Overview
from corotui.monitor.overview.nodes import OverviewNode
from corotui.stack.pacemaker.agents import connectivity_attribute
from corotui.stack.pacemaker.cib import Cib, FencingLevel
from corotui.stack.pacemaker.cib_history import AgentOperation, OperationResult
from corotui.stack.pacemaker.fencing import Coverage, device_coverage, failing_devices, fence_coverage, levels_for
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.resource_config import ActionOrder, Dependency, DependencyKind, Location, Setting
from corotui.stack.pacemaker.scheduler_output import Inspection, SchedulerOutput
from corotui.stack.pacemaker.status import Failure, Pacemaker
from corotui.stack.pacemaker.values import PROMOTION_SCORE

MAX_OPERATIONS = 20
_COLOCATIONS = (DependencyKind.COLOCATION, DependencyKind.APART)


@dataclass(frozen=True, slots=True)
class CandidateNode:
    """A node as a place for a service."""

    node: OverviewNode
    cell: GridCell | None
    score: int | None
    """The scheduler's score for running the service there; None if it was not queried."""
    promotion_score: int | None
    """The promotion score after all constraints; None if it was not queried."""
    attributes: Mapping[str, str]
    """The node attributes that the service's agents set, or that its rules read."""


@dataclass(frozen=True, slots=True)
class ServiceDetails:
    """Why a service or fence device runs where it does, and what it has done."""

    resources: tuple[Resource, ...]
    candidates: tuple[CandidateNode, ...]
    """The nodes on which the service is active come first."""
    settings: Mapping[str, Setting]
    """The meta attributes that affect the placement of the main resource."""
    locations: tuple[Location, ...]
    relations: tuple[Dependency, ...]
    """The colocations."""
    orders: tuple[ActionOrder, ...]
    operations: tuple[AgentOperation, ...]
    """Failed and pending operations first, then the newest."""


@dataclass(frozen=True, slots=True)
class NodeDetails:
    """What a node runs, and how it is fenced."""

    instances: tuple[tuple[GridRow, GridCell], ...]
    attributes: Mapping[str, str]
    coverage: Coverage | None
    """None if the CIB was not read."""
    levels: tuple[FencingLevel, ...]
    fence_failures: tuple[Failure, ...]
    operations: tuple[AgentOperation, ...]
    other_devices: tuple[Coverage, ...] = ()
    """One entry for each device of the levels that Pacemaker does not try first."""


def service_details(
    row: GridRow, overview: Overview, state: Pacemaker, cib: Cib | None, inspection: Inspection | None
) -> ServiceDetails:
    """Return the details of a row. Without an inspection, they have no scores and only the failed operations."""
    cib = cib or Cib()
    resources = resources_of(row.name, state)
    main = next((service.main for service in state.services if service.name == row.name), resources[0])
    names = {name for resource in resources for name in (resource.name, *resource.parents)}
    locations = tuple(location for location in cib.locations if location.resource in names)
    used = {name for location in locations for name in location.attributes}
    used |= {connectivity_attribute(item.agent, cib.config(item.name).parameters) for item in resources}
    scheduler = inspection.scheduler if inspection else SchedulerOutput()
    scores = scheduler.placement_scores.get(main.name, {})
    promotion: Mapping[str, int] = {}
    for name in (main.name, *main.parents):  # the scores of a cloned group have the group's name
        promotion = promotion or scheduler.promotion_scores.get(name, {})
    candidates = []
    for node in overview.nodes:
        name = node.pacemaker_name
        attributes = _attributes_about(_attributes(name, cib, inspection), used, resources)
        cell = row.cells.get(node.name)
        candidates.append(CandidateNode(node, cell, scores.get(name), promotion.get(name), attributes))
    candidates.sort(key=lambda candidate: candidate.cell is None or not candidate.cell.is_active)
    relations = [
        relation
        for relation in (*cib.dependencies, *cib.preferences)
        if relation.kind in _COLOCATIONS and names & {relation.dependent, relation.needed}
    ]
    orders = tuple(order for order in cib.orders if names & {order.first, order.then})
    operations = (item for item in _operations(cib, inspection) if item.action.resource in names)
    return ServiceDetails(
        resources,
        tuple(candidates),
        cib.config(main.name).meta,
        locations,
        tuple(relations),
        orders,
        _notable(operations),
    )


def node_details(
    node: OverviewNode, overview: Overview, state: Pacemaker | None, cib: Cib | None, inspection: Inspection | None
) -> NodeDetails:
    """Return the details of a node. Without an inspection, they have only the failed operations."""
    name = node.pacemaker_name
    instances = []
    for row in overview.rows:
        cell = row.cells.get(node.name)
        if cell is not None and (cell.is_active or cell.fail_count):
            instances.append((row, cell))
    fence_failures = tuple(failure for failure in state.fence_failures if failure.resource == name) if state else ()
    if cib is None:
        return NodeDetails(tuple(instances), {}, None, (), fence_failures, ())
    coverage = fence_coverage(cib, name, state, failed=failing_devices(state))
    levels = tuple(levels_for(cib, name))
    others = {device for level in levels for device in level.devices}.difference(coverage.device_names)
    return NodeDetails(
        tuple(instances),
        _attributes(name, cib, inspection),
        coverage,
        levels,
        fence_failures,
        _notable(item for item in _operations(cib, inspection) if item.action.node == name),
        tuple(device_coverage(cib, device, name, state) for device in cib.devices if device.name in others),
    )


def resources_of(name: str, state: Pacemaker) -> tuple[Resource, ...]:
    """Return all resources of a service, or the fence device with that name."""
    for service in state.services:
        if service.name == name:
            return (*service.resources, *service.implicit)
    return tuple(device for device in state.fence_devices if device.name == name)


def _attributes(node: str, cib: Cib, inspection: Inspection | None) -> Mapping[str, str]:
    return (inspection or cib).attributes.get(node, {})


def _attributes_about(
    attributes: Mapping[str, str], used: Collection[str], resources: Sequence[Resource]
) -> dict[str, str]:
    """Agents put the ID of their resource into the names of their attributes. The cell has the promotion score."""
    kept = {}
    for name, value in attributes.items():
        is_own = any(name.startswith(f"{item.name}-") or name.endswith(f"-{item.name}") for item in resources)
        if name in used or (is_own and not name.startswith(PROMOTION_SCORE)):
            kept[name] = value
    return kept


def _operations(cib: Cib, inspection: Inspection | None) -> Sequence[AgentOperation]:
    if inspection is not None:
        return inspection.operations
    pending = [AgentOperation(action, OperationResult.PENDING) for action in cib.pending]
    return [*pending, *(AgentOperation(action, OperationResult.FAILED) for action in cib.failures)]


def _notable(operations: Iterable[AgentOperation]) -> tuple[AgentOperation, ...]:
    ranked = sorted(operations, key=lambda item: (item.result is OperationResult.OK, -item.action.at))
    return tuple(islice(ranked, MAX_OPERATIONS))
