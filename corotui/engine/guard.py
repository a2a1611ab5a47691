"""Decides whether a step of a change may be taken now. Every kind of change asks here.

A plan can be minutes or hours old when one of its steps is due. The guard therefore predicts the step from the present
state, and compares the result with the harms that the operator has accepted.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from enum import Enum, auto

from corotui.classes import dataclass
from corotui.cluster.reading import Unread
from corotui.engine.approve.harms import Accepted, Harm, HarmKind
from corotui.engine.obstacle import Ground, StepObstacle
from corotui.engine.predict.impact_text import describe_actions
from corotui.engine.step_effect import LiveCluster, StepEffect
from corotui.errors import RefusedError
from corotui.monitor.model import Ring
from corotui.monitor.quorum import forecast_stop, loses_majority
from corotui.stack.pacemaker.scenario import Scenario

CHECK_FAILED = "check-failed"
"""The code of the refusal of a step."""


class Direction(Enum):
    """Why a step is taken."""

    FORWARD = auto()
    RETURN = auto()
    """The step brings a node into service, or lets Pacemaker manage the resources again."""
    ROLLBACK = auto()
    """The step reverts a change that has failed."""
    RECOVERY = auto()
    """The step lets Pacemaker recover from a failure during the change, for which it may have to fence a node."""

    @property
    def follows_failure(self) -> bool:
        return self in (Direction.ROLLBACK, Direction.RECOVERY)


@dataclass(frozen=True, slots=True)
class GuardedStep:
    """A start or stop of Pacemaker, an edit of the CIB, or a reset of a node."""

    scenario: Scenario
    direction: Direction = Direction.FORWARD
    is_unmanaged: bool = False
    """True while the maintenance mode of this change is on. The supervisor halts the change if someone ends it."""
    checks_standbys: bool = False
    """True if the readiness commands must also pass on the standbys that remain."""
    later_hosts: tuple[tuple[str, str], ...] = ()
    """Each service and node that will take over later, without a further step that the guard could refuse."""


@dataclass(frozen=True, slots=True)
class Clearance:
    """The guard's answer for one step."""

    step: GuardedStep
    obstacle: StepObstacle | None = None
    harms: tuple[Harm, ...] = ()


class Guard:
    """Holds one change to its accepted harms. The engine creates it."""

    def __init__(self, accepted: Accepted, ready_commands: Mapping[str, str], save: Callable[[], None]) -> None:
        self.accepted = accepted
        self.ready_commands = ready_commands
        self._save = save
        self._before_step = accepted

    async def ask(self, step: GuardedStep, cluster: LiveCluster) -> StepObstacle | None:
        """Return the obstacle of a step. Without one, the step counts as taken."""
        clearance = await self.check(step, cluster)
        if clearance.obstacle is None:
            self.admit(clearance)
        return clearance.obstacle

    def admit(self, clearance: Clearance) -> None:
        """Use up the harms of a checked step. The journal has them first, so a recovery cannot repeat them."""
        if clearance.obstacle is not None:
            raise refused_step(clearance.obstacle)
        self._before_step = self.accepted
        if clearance.harms:
            self.accepted = self.accepted.after(clearance.harms)
            self._save()

    def revoke(self) -> None:
        """Give back the harms of the last admitted step, which certainly was not taken."""
        self.accepted = self._before_step
        self._save()

    async def check(self, step: GuardedStep, cluster: LiveCluster) -> Clearance:
        """Decide about a step without using anything up. `admit` must follow before the step is taken."""
        obstacle = await self._check_data(step, cluster)
        if obstacle is not None:
            return Clearance(step, obstacle)
        if _causes_no_action(step, cluster):
            return Clearance(step)
        effect = await cluster.predict(step.scenario, self.ready_commands)
        if isinstance(effect, Unread):
            return Clearance(step, self._judge_unknown(step, effect))
        clearance = await self._compare(step, effect, cluster)
        if clearance.obstacle is not None:
            return clearance
        successors = self._successors(step, effect)
        if not successors:
            return clearance
        return await self._check_readiness(step, successors, cluster)

    async def _check_data(self, step: GuardedStep, cluster: LiveCluster) -> StepObstacle | None:
        """A start on crashed data restores nothing. With Pacemaker enabled at boot, it repeats after each fencing."""
        if not step.scenario.starting or step.is_unmanaged:
            return None
        found = await cluster.find_fatal_start(step.scenario.starting)
        if not isinstance(found, Unread):
            return found
        if self._accepts_unknown(step):
            return None
        return StepObstacle(Ground.UNREAD, found.reason)

    async def _compare(self, step: GuardedStep, effect: StepEffect, cluster: LiveCluster) -> Clearance:
        if self._judge(step, effect) is not None:
            # A refusal cannot prevent what Pacemaker will do anyway, such as the fencing of a node that has failed.
            effect = await cluster.without_pending(effect, self.ready_commands)
        return Clearance(step, self._judge(step, effect), effect.harms)

    async def _check_readiness(
        self, step: GuardedStep, successors: list[tuple[str, str]], cluster: LiveCluster
    ) -> Clearance:
        for service, node in successors:
            failure = await cluster.run_ready_command(self.ready_commands[service], service, node)
            if failure is not None:
                return Clearance(step, StepObstacle(Ground.NOT_READY, f"the readiness command of {service} {failure}"))
        # Each command may take half a minute, in which the replication can break or the successor can change.
        latest = await cluster.predict(step.scenario, self.ready_commands)
        if isinstance(latest, Unread):
            return Clearance(step, StepObstacle(Ground.UNREAD, latest.reason))
        if self._successors(step, latest) != successors:
            reason = "the nodes that would take over have changed during their readiness commands"
            return Clearance(step, StepObstacle(Ground.CHANGED, reason))
        return await self._compare(step, latest, cluster)

    def _successors(self, step: GuardedStep, effect: StepEffect) -> list[tuple[str, str]]:
        """Return each service and node for which a readiness command must pass."""
        hosts = [*effect.next_hosts, *step.later_hosts]
        if step.checks_standbys:
            hosts += effect.remaining_standbys
        return [(service, node) for service, node in dict.fromkeys(hosts) if service in self.ready_commands]

    def _accepts_unknown(self, step: GuardedStep) -> bool:
        if self.accepted.covers(Harm(HarmKind.UNKNOWN)):
            return True
        # The failed change itself may be the reason why a query fails.
        return step.direction.follows_failure

    def _judge_unknown(self, step: GuardedStep, unread: Unread) -> StepObstacle | None:
        """Unknown is not safe, unless it is accepted or only a start can end an outage."""
        # No other Pacemaker may be left that could make the prediction.
        if step.scenario.starting and not self._expects_checked_move():
            return None
        if not self._accepts_unknown(step):
            return StepObstacle(Ground.UNREAD, unread.reason)
        if self.ready_commands:  # neither a flag nor a rollback skips them
            reason = f"{unread.reason}, so the node on which a readiness command must pass is unknown"
            return StepObstacle(Ground.UNREAD, reason)
        return None

    def _expects_checked_move(self) -> bool:
        return any(self.accepted.covers(Harm(HarmKind.INTERRUPTION, service)) for service in self.ready_commands)

    def _judge(self, step: GuardedStep, effect: StepEffect) -> StepObstacle | None:
        for harm in effect.harms:
            if not self._allows(step, harm):
                return StepObstacle(Ground.HARM, effect.describe(harm))
        # Clients do not notice these stops, but they show that the cluster is no longer the one that was planned for.
        was_predicted = not self.accepted.covers(Harm(HarmKind.UNKNOWN))
        if step.direction is Direction.FORWARD and was_predicted and effect.unplanned_stops:
            reason = f"Pacemaker would {describe_actions(effect.unplanned_stops)}, which the plan did not announce"
            return StepObstacle(Ground.CHANGED, reason)
        return None

    def _allows(self, step: GuardedStep, harm: Harm) -> bool:
        if self.accepted.covers(harm):
            return True
        # An operator who accepts an unknown state hopes that the standby has the data. Now it is known to lack some.
        if harm.kind is HarmKind.DATA_LOSS:
            return False
        if step.direction is Direction.RECOVERY:
            return True
        # The plan has announced its rollback, which repeats the interruptions of the change, but resets no node.
        if step.direction is Direction.ROLLBACK and harm.kind is not HarmKind.RESET:
            return True
        return self.accepted.covers(Harm(HarmKind.UNKNOWN, harm.subject))

    def check_corosync_stop(self, ring: Ring, nodes: Sequence[str], *, needs_quorum: bool) -> StepObstacle | None:
        """Return the obstacle of stopping corosync. With `needs_quorum`, the plan has promised quorum throughout."""
        if not needs_quorum:
            if self.accepted.covers(Harm(HarmKind.QUORUM_LOSS)):
                return None
            # Without quorum, there is nothing to lose, and the restart may be the repair.
            if not ring.quorate and not ring.is_quorum_unread:
                return None
        forecast = forecast_stop(ring, nodes)
        if forecast.keeps_quorum:
            return None
        return StepObstacle(Ground.QUORUM, forecast.sentence)

    def check_device_stop(self, ring: Ring) -> StepObstacle | None:
        """Return the obstacle of stopping corosync-qdevice on all nodes."""
        votes = 0
        needed = []
        members = [view for view in ring.nodes if ring.may_be_member(view.name)]
        for view in members:
            if view.is_responding:  # corosync needs some seconds to notice that a member has died
                votes += view.votes or 0
            if view.quorum is not None:
                needed.append(view.quorum)
        if not members:
            return None
        if needed and votes >= max(needed):
            return None
        return StepObstacle(Ground.QUORUM, "quorum may depend on its vote")

    def check_reload(self, ring: Ring, expected_votes: int, leaving: Collection[str]) -> StepObstacle | None:
        """Return the obstacle of a reload. New votes count as expected immediately, but are cast only later."""
        if loses_majority(ring, expected_votes, leaving):
            return StepObstacle(Ground.QUORUM, "the cluster would lose quorum")
        return None


def _causes_no_action(step: GuardedStep, cluster: LiveCluster) -> bool:
    if not cluster.runs_pacemaker:
        return True
    if step.is_unmanaged:
        return True
    # Maintenance mode is the operator's emergency brake, so no query may delay or refuse it.
    if step.scenario.sets_maintenance:
        return True
    return step.scenario == Scenario()


def refused_step(obstacle: StepObstacle) -> RefusedError:
    return RefusedError(
        f"The last check before the change failed: {obstacle.reason}.",
        next_step="Fix that, or run the command again to see a new plan. Readiness commands are set in cluster.toml.",
        codes=(CHECK_FAILED,),
    )
