"""The state in which a plan expects to leave Pacemaker's resources, and its comparison with the actual state. Pure."""

from collections.abc import Collection, Iterable, Iterator
from enum import StrEnum

from corotui.classes import dataclass
from corotui.cluster.phrasing import format_list
from corotui.engine.predict.impact import Impact
from corotui.stack.pacemaker.cib_history import NodeAttribute, RecordedOperation
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.graph import Action, ActionKind
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.simulation import Simulation
from corotui.stack.pacemaker.status import Pacemaker


@dataclass(frozen=True, slots=True)
class Placement:
    """The nodes on which a resource runs, and on which it is promoted."""

    resource: str
    nodes: tuple[str, ...] = ()
    promoted: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Expectation:
    """What Pacemaker's simulation predicts for the end of a change. Nodes have their Pacemaker names."""

    placements: tuple[Placement, ...] = ()
    is_exact: bool = True
    """False if the nodes depend on timing or on resource agents. It is then only known what runs and is promoted."""
    outages: tuple[str, ...] = ()
    """The resources that have no running or no promoted instance at some point of the change."""
    attributes: tuple[NodeAttribute, ...] = ()
    """The transient attributes that decide where resources run, on the nodes that start or restart."""

    def missing_attributes(self, cib: CibCopy) -> tuple[NodeAttribute, ...]:
        """Return the attributes that the resource agents have not set again yet."""
        present = {(attribute.node, attribute.name) for attribute in cib.history.attributes}
        return tuple(attribute for attribute in self.attributes if (attribute.node, attribute.name) not in present)


def placements_of(status: Pacemaker, failing: Collection[tuple[str, str]] = ()) -> tuple[Placement, ...]:
    """Return the placement of each managed resource, without the instances in `failing`."""
    placements = []
    for resource in status.service_resources:
        if resource.managed:
            nodes = sorted(node for node in resource.nodes if (resource.name, node) not in failing)
            placements.append(Placement(resource.name, tuple(nodes), tuple(sorted(resource.promoted))))
    return tuple(placements)


def unannounced_actions(simulation: Simulation, impact: Impact, expectation: Expectation) -> tuple[Action, ...]:
    """Return the simulated actions that the approved impact does not include.

    Unfencing and reloads are harmless. So is an additional instance, such as a resource that starts because the restart
    erased its failures.
    """
    running = {resource.name: len(resource.nodes) for resource in simulation.before.service_resources}
    expected = {placement.resource: len(placement.nodes) for placement in expectation.placements}

    def is_announced(action: Action) -> bool:
        if action.kind in (ActionKind.UNFENCE, ActionKind.RELOAD):
            return True
        if action.kind is ActionKind.START and running.get(action.resource, 0) >= expected.get(action.resource, 0):
            return True
        return action in impact.actions

    return tuple(action for action in simulation.actions if not is_announced(action))


class DifferenceKind(StrEnum):
    """How the result of a change differs from its plan. The values appear in JSON."""

    FENCED = "fenced"
    PLACEMENT = "placement"
    PROMOTION = "promotion"
    INTERRUPTED = "interrupted"
    """The resource is where it should be, but Pacemaker restarted or demoted it meanwhile."""
    FAILED = "failed"
    """An action on the resource failed during the change."""
    NO_EFFECT = "no-effect"
    """A command has succeeded, but Pacemaker does not use the new setting."""
    UNVERIFIED = "unverified"
    """Pacemaker did not respond, or did not finish its actions in time."""


@dataclass(frozen=True, slots=True)
class Difference:
    """One difference between the plan and the result of a change."""

    kind: DifferenceKind
    resource: str = ""
    actual: tuple[str, ...] = ()
    """The nodes that were fenced, or on which the resource runs, is promoted, was interrupted or failed."""
    planned: tuple[str, ...] = ()

    @property
    def sentence(self) -> str:
        """The difference as a sentence for the operator."""
        actual = format_list(self.actual) or "no node"
        planned = format_list(self.planned) or "no node"
        match self.kind:
            case DifferenceKind.FENCED:
                return f"Pacemaker fenced {actual}."
            case DifferenceKind.PLACEMENT:
                return f"{self.resource} is running on {actual} (planned: {planned})."
            case DifferenceKind.PROMOTION:
                return f"{self.resource} is promoted on {actual} (planned: {planned})."
            case DifferenceKind.INTERRUPTED:
                return f"{self.resource} was interrupted on {actual}."
            case DifferenceKind.FAILED:
                return f"{self.resource} failed on {actual}."
            case DifferenceKind.NO_EFFECT:
                return "The new setting is not in effect. A rule, a second value or another operator has overridden it."
            case DifferenceKind.UNVERIFIED:
                return "The resources could not be verified, because Pacemaker is still busy or is not responding."


def placement_differences(expectation: Expectation, status: Pacemaker) -> Iterator[Difference]:
    """Yield the resources that do not run, or are not promoted, where the plan expects them."""
    resources = {resource.name: resource for resource in status.service_resources}

    def differs(actual: Collection[str], planned: Collection[str]) -> bool:
        return set(actual) != set(planned) if expectation.is_exact else bool(planned) and not actual

    for placement in expectation.placements:
        resource = resources.get(placement.resource, Resource(placement.resource))
        nodes = tuple(sorted(resource.nodes))
        is_additional = set(nodes) > set(placement.nodes) and (resource.is_clone or not placement.nodes)
        if differs(resource.promoted, placement.promoted) and placement.promoted:
            yield Difference(DifferenceKind.PROMOTION, resource.name, resource.promoted, placement.promoted)
        if differs(nodes, placement.nodes) and not is_additional:
            yield Difference(DifferenceKind.PLACEMENT, resource.name, nodes, placement.nodes)


def interruptions(
    expectation: Expectation, impact: Impact, new_operations: Iterable[RecordedOperation]
) -> Iterator[Difference]:
    """Yield the resources that the plan left alone, but on which Pacemaker ran an operation."""
    announced = {
        (action.resource, node)
        for action in impact.actions
        if action.kind is not ActionKind.RELOAD
        for node in (action.node, action.target)
    }
    changed = {(operation.resource, operation.node) for operation in new_operations} - announced
    moving = {action.resource for action in impact.actions}.union(expectation.outages)
    for placement in expectation.placements:
        nodes = tuple(node for node in placement.nodes if (placement.resource, node) in changed)
        if nodes and (expectation.is_exact or placement.resource not in moving):
            yield Difference(DifferenceKind.INTERRUPTED, placement.resource, nodes)
