"""Plans a move: whether it is possible, which constraints it needs, and whether the service stays. Pure.

A move draws the service to its target with a constraint, and removes the constraint afterwards. A preference does less
harm than a ban if it is left behind, because Pacemaker can still recover the service on any other node. It also loses
its effect if the service fails on the target.
"""

from collections.abc import Sequence
from dataclasses import replace

from corotui.changes.actions.model import CHANGE, RELEASE, ActionPlan, ActionStep
from corotui.changes.actions.names import named_node, named_service
from corotui.changes.actions.requests import MoveRequest
from corotui.classes import dataclass
from corotui.cluster.commands import command
from corotui.cluster.finding import Severity
from corotui.cluster.phrasing import MAX_NAMES, format_list
from corotui.cluster.short_names import short_name
from corotui.engine.approve.refusal import Refusal
from corotui.engine.predict.sample import Sample
from corotui.engine.predict.takeovers import refuse_scale_out
from corotui.resets.consequences import StackRisk
from corotui.stack.pacemaker.addresses import ADDRESS_STAYS
from corotui.stack.pacemaker.agents import traits_of
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.moves import MoveConstraint, lifetime_of, move_constraints, watched_fail_counts
from corotui.stack.pacemaker.placement import constraint_subject, hosts_of, instance_node, leading_resource
from corotui.stack.pacemaker.redundancy import successors
from corotui.stack.pacemaker.replica import Replica, ReplicaState
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.scenario import Scenario
from corotui.stack.pacemaker.services import PacemakerService
from corotui.stack.pacemaker.status import Pacemaker
from corotui.stack.pacemaker.values import INFINITY, format_score

MOVES_BACK = "moves-back"
"""The code of the risk that a service leaves its target again when the constraint is removed."""
_DOCTOR = "Run `corotui doctor` to find the reason."


@dataclass(frozen=True, slots=True)
class Move:
    """A move whose names are resolved."""

    request: MoveRequest
    sample: Sample
    service: PacemakerService
    target: str = ""
    """Pacemaker's name for the target, or "" as long as Pacemaker has not chosen one."""

    @classmethod
    def of(cls, request: MoveRequest, sample: Sample) -> Move:
        """Resolve a request. Raises UsageError for an unknown service or node."""
        target = named_node(sample, request.target).name if request.target else ""
        return cls(request, sample, named_service(sample, request.service), target)

    @property
    def resource(self) -> Resource:
        """The resource that the rest of the service follows."""
        return leading_resource(self.service)

    @property
    def sources(self) -> tuple[str, ...]:
        """The nodes on which the service runs or is promoted now."""
        return hosts_of(self.service, self.sample.state)

    @property
    def leftovers(self) -> tuple[str, ...]:
        """The constraints that an earlier move of the service has not removed."""
        return move_constraints(self.sample.cib.config, constraint_subject(self.service))

    @property
    def stops_source(self) -> bool:
        """True if the present primary must stop, and not only be demoted."""
        return traits_of(self.resource.agent).stops_former_primary

    def hosts_in(self, state: Pacemaker) -> tuple[str, ...]:
        """Return the nodes on which the service runs or is promoted in a simulated state."""
        for service in state.services:
            if service.name == self.service.name:
                return hosts_of(service, state)
        return ()

    def ban(self) -> Scenario:
        """Return the scenario in which Pacemaker chooses the target."""
        return self._with_constraints(self._constraint(self.sources[0], is_ban=True))

    def candidates(self) -> tuple[Scenario, ...]:
        """Return the ways to reach the target, best first. The ban overcomes an infinite score on the present node."""
        preference = self._constraint(self.target, is_ban=False)
        ban = self._constraint(self.sources[0], is_ban=True)
        if self.stops_source:
            return (self._with_constraints(preference, ban),)
        return self._with_constraints(preference), self._with_constraints(preference, ban)

    def _constraint(self, node: str, *, is_ban: bool) -> MoveConstraint:
        if self.resource.needs_promotion:  # in a bundle, the role belongs to the container and not to its host
            node = instance_node(self.resource, node, self.sample.state) or node
        # A rule reads only the attributes of the node that it scores, so a ban cannot depend on the target.
        fail_counts = () if is_ban else watched_fail_counts(self.sample.cib, self.service.resources, node)
        for_promotion = self.resource.needs_promotion and not (is_ban and self.stops_source)
        return MoveConstraint(constraint_subject(self.service), node, is_ban, for_promotion, fail_counts)

    def _with_constraints(self, *constraints: MoveConstraint) -> Scenario:
        return Scenario(removes_constraints=self.leftovers, adds_constraints=constraints)

    def plan(self, change: Scenario) -> ActionPlan:
        """Return the plan that moves the service with the constraints of `change`."""
        name = self.service.name
        source = self.sources[0]
        if self.resource.needs_promotion:
            what = f"Switch {name} over from {source} to {self.target}"
            result = f"Switched {name} over from {source} to {self.target}."
        else:
            what = f"Move {name} from {source} to {self.target}"
            result = f"Moved {name} from {source} to {self.target}."
        release = Scenario(removes_constraints=tuple(item.name for item in reversed(change.adds_constraints)))
        steps = (
            ActionStep(CHANGE, f"{what} with a temporary constraint.", change),
            ActionStep(RELEASE, "Remove the constraint.", release),
        )
        warnings: tuple[str, ...] = ()
        if self.request.service not in (name, short_name(name), *self.resource.parents):
            warnings = (f"{self.request.service} is a part of the service {name}, which moves as a whole.",)
        if any(constraint.is_ban for constraint in change.adds_constraints):
            seconds = lifetime_of(self.sample.cib, constraint_subject(self.service))
            warnings += (
                f"The move will ban {name} from {source}. If corotui is killed, the ban ends within {seconds:.0f} s.",
            )
        subject = constraint_subject(self.service)
        return ActionPlan(
            self.request, steps, result, warnings, inverse=MoveRequest(name, source), moved_resource=subject
        )

    def plan_without_move(self) -> ActionPlan:
        """Return the plan for a service that is on its target already."""
        verb = "promoted" if self.resource.needs_promotion else "running"
        result = f"{self.service.name} is already {verb} on {self.target}."
        if self.service.misplaced and not self.leftovers:
            what = f"{result} Its address {self.service.misplaced[0].name} is not, and a move does not change that."
            return ActionPlan(self.request, failed_checks=(Refusal(ADDRESS_STAYS, what, next_step=_DOCTOR),))
        if not self.leftovers:
            return ActionPlan(self.request, result=result)
        steps = (release_step(self.leftovers),)
        return ActionPlan(self.request, steps, result, moved_resource=constraint_subject(self.service))


def release_step(constraints: Sequence[str]) -> ActionStep:
    """Return the step that removes the constraints of an earlier move."""
    what = f"Remove the temporary constraint {format_list(constraints)}."
    return ActionStep(RELEASE, what, Scenario(removes_constraints=tuple(constraints)))


def refuse_service(move: Move) -> Refusal | None:
    """Return the reason why the service cannot be moved to any node, or None."""
    name = move.service.name
    resources = (*move.service.resources, *move.service.implicit)
    if busy := [resource.name for resource in resources if resource.transitions]:
        what = f"Pacemaker is starting, stopping or promoting {format_list(busy, most=MAX_NAMES)}."
        return Refusal("service-busy", what, next_step="Run the command again when Pacemaker has finished.")
    if not move.sources:
        state = "has no primary" if move.resource.needs_promotion else "is not running"
        return Refusal("service-not-running", f"{name} {state}, so it cannot be moved.", next_step=_DOCTOR)
    if len(move.sources) > 1:
        what = f"{name} is active on {format_list(move.sources, most=MAX_NAMES)}, so it has no single place to leave."
        return Refusal("service-on-several-nodes", what, next_step="To empty a node, use `corotui standby NODE`.")
    if not all(resource.managed for resource in move.service.resources):
        what = f"Pacemaker does not manage {name}, because of maintenance mode, is-managed=false or a failure."
        return Refusal("service-unmanaged", what, next_step=_DOCTOR)
    return next(refuse_scale_out(resources), None)


def best_target(move: Move, chosen: str) -> str:
    """Return Pacemaker's choice, unless another standby is in sync or synchronous and that one is not."""
    state = move.sample.state
    ranks = {chosen: (False, False)}
    for node in successors(state, move.resource):
        host = state.container_hosts.get(node) or node
        replica = move.resource.replicas[node]
        if refuse_target(replace(move, target=host)) is None:
            ranks[host] = (replica.state is ReplicaState.IN_SYNC, bool(replica.commits_wait))
    return max(ranks, key=ranks.__getitem__)


def refuse_target(move: Move) -> Refusal | None:
    """Return the reason why the target cannot take over, as far as the status and the CIB show one."""
    name = move.service.name
    target = move.target
    state = move.sample.state
    config = move.sample.cib.config
    node = next(node for node in state.nodes if node.name == target)
    if node.state != "online":
        next_steps = {
            "standby": f"Run `{command('corotui', 'unstandby', target)}` first.",
            "maintenance": f"Run `{command('corotui', 'maintenance', 'off', target)}` first.",
        }
        condition = f"in {node.state}" if node.state in next_steps else node.state
        what = f"{target} cannot run {name}, because the node is {condition}."
        return Refusal("target-unavailable", what, next_step=next_steps.get(node.state, _DOCTOR))
    for resource in move.service.resources:
        if config.fail_counts.get(resource.name, {}).get(target, 0) >= config.config(resource.name).migration_threshold:
            line = command("corotui", "cleanup", name, "--node", target)
            what = f"{target} cannot run {name}, because {resource.name} has failed there."
            return Refusal("target-failed", what, next_step=f"Fix the cause, then run `{line}`.")
    if bans := _bans(move):
        what = f"{target} cannot take over {name}, because of the constraint {format_list(bans, most=MAX_NAMES)}."
        return Refusal("target-banned", what, next_step="Choose another node, or remove the constraint.")
    return _refuse_promotion(move) if move.resource.needs_promotion else None


def _bans(move: Move) -> list[str]:
    names = {name for resource in move.service.resources for name in (resource.name, *resource.parents)}
    bans = []
    for ban in move.sample.state.ban_constraints:
        is_own = ban.name.startswith(move.leftovers)
        if ban.resource in names and ban.node == move.target and ban.score <= -INFINITY and not is_own:
            bans.append(ban.name)
    return bans


def _refuse_promotion(move: Move) -> Refusal | None:
    """Refuse a standby that lacks data or that its agent rejects. The constraint would outweigh the agent's score."""
    resource = move.resource
    state = move.sample.state
    config = move.sample.cib.config
    node = instance_node(resource, move.target, state)
    if not node:
        what = f"{move.target} cannot take over, because no instance of {resource.name} is working there."
        return Refusal("target-not-promotable", what, next_step=_DOCTOR)
    replica = resource.replicas.get(node, Replica())
    if replica.can_take_over:
        return None
    if replica.state in (ReplicaState.IN_SYNC, ReplicaState.UNKNOWN):
        score = config.promotion_score(resource.name, node)
        reason = "it has no promotion score" if score is None else f"its promotion score is {format_score(score)}"
    else:
        reason = replica.describe("it")
    what = f"The standby of {resource.name} on {move.target} cannot take over, because {reason}."
    next_step = _DOCTOR if replica.is_unfit else "Choose another node, or wait until `corotui status` lists this one."
    if replica.state is ReplicaState.NOT_A_CANDIDATE:  # waiting does not help
        next_step = f"Choose another node, or change that on {move.target}."
    return Refusal("target-not-promotable", what, next_step=next_step)


def refuse_unreached(move: Move) -> Refusal:
    """Return the refusal of a move whose simulation does not bring the service to another node."""
    name = move.service.name
    if not move.target:
        unfit = [move.resource.replicas[node].describe(node) for node in move.resource.unfit_on]
        reason = f", because {format_list(unfit, most=MAX_NAMES)}" if unfit else ""
        return Refusal("no-target", f"No other node can take over {name}{reason}.", next_step=_DOCTOR)
    what = f"Pacemaker would not place {name} on {move.target}, even with a constraint."
    next_step = "Check its constraints, its dependencies and the node's capacity, or choose another node."
    return Refusal("target-not-reached", what, next_step=next_step)


def return_risk(move: Move, final: Sequence[str]) -> StackRisk:
    """Return the risk that the service goes to the nodes `final` when the constraint is removed."""
    name = move.service.name
    goes = f"move back to {move.sources[0]}" if tuple(final) == move.sources else f"move on to {format_list(final)}"
    if not final:
        goes = "stop"
    message = f"{name} will not stay on {move.target}. It will {goes} when the constraint is removed"
    if preferences := _preferences(move.sample.cib.config, move.resource, final):
        message += f", because of the constraint {format_list(preferences, most=MAX_NAMES)}"
    advice = f"To keep {name} there, raise its stickiness or change its constraints, or use `corotui standby NODE`."
    return StackRisk(MOVES_BACK, Severity.ERROR, f"{message}.", advice)


def _preferences(config: Cib, resource: Resource, nodes: Sequence[str]) -> list[str]:
    names = (resource.name, *resource.parents)
    return [item.name for item in config.locations if item.resource in names and item.node in nodes and item.score > 0]
