"""Decides whether a move that has begun can still succeed. Pure."""

from corotui.changes.actions.model import ActionPlan
from corotui.classes import dataclass
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.moves import read_preference
from corotui.stack.pacemaker.placement import constraint_subject, hosts_of
from corotui.stack.pacemaker.resource import PendingAction, Resource
from corotui.stack.pacemaker.resource_config import AgentAction
from corotui.stack.pacemaker.services import PacemakerService
from corotui.stack.pacemaker.status import Pacemaker
from corotui.stack.pacemaker.status_inference import dependents_of

_REACTION_TIME = 3.0
_DEMOTION_REACTION_TIME = 15.0  # notifications precede a demotion, and Pacemaker does not record them


@dataclass(frozen=True, slots=True)
class MoveTarget:
    """The node to which the constraints of a move draw a service."""

    resource: str
    """The ID in the constraints."""
    node: str
    """Pacemaker's name for the node. For the promotion in a bundle, it is the container."""
    earlier_failures: frozenset[AgentAction]
    """The failures from before the move."""
    companions: frozenset[str] = frozenset()
    """The resources that the plan moves too, such as a file system that the service needs."""

    @classmethod
    def of_plan(cls, plan: ActionPlan, cib: CibCopy) -> MoveTarget | None:
        """Return the target of the move that a plan begins or continues. `cib` is from before its first step."""
        companions = frozenset(action.resource for action in plan.impact.actions)
        for constraint in plan.steps[0].scenario.adds_constraints:
            if not constraint.is_ban:
                return cls(constraint.resource, constraint.node, frozenset(cib.history.failures), companions)
        return cls.in_cib(plan.moved_resource, cib)

    @classmethod
    def in_cib(cls, resource: str, cib: CibCopy) -> MoveTarget | None:
        """Return the target of an earlier move, or None if its constraint is gone."""
        preference = read_preference(cib, resource)
        if preference is None:
            return None
        node, began = preference
        return cls(resource, node, frozenset(failure for failure in cib.history.failures if failure.at < began))

    def service(self, state: Pacemaker) -> PacemakerService | None:
        """Return the service that moves, or None if it was deleted."""
        return next((service for service in state.services if constraint_subject(service) == self.resource), None)

    def is_reached(self, state: Pacemaker) -> bool:
        """True if clients can use the service on the target."""
        service = self.service(state)
        return service is not None and service.is_working and self._host(state) in hosts_of(service, state)

    def is_switching_over(self, state: Pacemaker) -> bool:
        """True between a demotion and the end of the switchover, and during a live migration.

        Without the constraint, Pacemaker would switch back or restart the resource, which prolongs the outage.
        """
        service = self.service(state)
        if service is None:
            return False
        for resource in state.service_resources:
            if resource not in service.resources and resource.name not in self.companions:
                continue
            if PendingAction.MIGRATING in resource.transitions.values():
                return True
            has_left = not resource.promoted or self.node in resource.promoted
            if resource.needs_promotion and has_left:
                return True
        return False

    def reaction_time(self, state: Pacemaker) -> float:
        """Return for how many seconds after the constraint a switchover may begin without the state showing it."""
        service = self.service(state)
        if service is not None and service.main.needs_promotion:
            return _DEMOTION_REACTION_TIME
        return _REACTION_TIME

    def setback(self, state: Pacemaker, cib: CibCopy) -> str:
        """Return a clause that says why the move must be given up, or "" if it can continue."""
        host = self._host(state)
        for node in state.nodes:
            if node.name == host and node.shutting_down:
                return f"Pacemaker is stopping on {host}"
            if node.name == host and (node.unclean or not node.online or node.standby):
                return f"{host} is no longer available ({node.state})"
        involved = self._involved(state, cib)
        for failure in cib.history.failures:
            resource = involved.get(failure.resource)
            if resource is None or host not in (failure.node, state.container_hosts.get(failure.node)):
                continue
            if failure in self.earlier_failures:
                continue
            if cib.config.config(resource.name).on_fail.get(failure.task) == "ignore":
                continue
            if self.is_reached(state) and resource.is_serving:
                continue  # Pacemaker has recovered it, and a sudden release could move the service back
            reason = f" ({failure.reason})" if failure.reason else ""
            return f"the {failure.task} operation of {resource.name} failed on {host}{reason}"
        return ""

    def _host(self, state: Pacemaker) -> str:
        return state.container_hosts.get(self.node) or self.node

    def _involved(self, state: Pacemaker, cib: CibCopy) -> dict[str, Resource]:
        """Return the parts of the service, and the resources that the constraints hold on the target with it."""
        service = self.service(state)
        if service is None:
            return {}
        parts = [resource.name for resource in (*service.resources, *service.implicit)]
        names = dependents_of(state, cib.config, parts) | self.companions
        return {resource.name: resource for resource in state.service_resources if resource.name in names}


def interrupted_setback(resource: str, state: Pacemaker, cib: CibCopy) -> str:
    """Return why an earlier move of the resource must be given up, or ""."""
    target = MoveTarget.in_cib(resource, cib)
    return "" if target is None else target.setback(state, cib)
