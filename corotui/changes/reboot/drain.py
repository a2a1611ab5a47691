"""Moves the services off a node with Pacemaker's standby, and lets the node run services again.

Standby is used instead of Pacemaker's shutdown. It also moves services under shutdown-lock, it can be reverted if a
service does not move, and it keeps services off the node until corotui has checked the node.
"""

import asyncio
import time
from functools import partial
from typing import Protocol

from corotui.changes.reboot.plan_text import describe_made
from corotui.changes.reboot.run import RebootRun
from corotui.cluster.commands import command
from corotui.cluster.phrasing import FEW_NAMES, format_list
from corotui.directory.files import LocalWriteError
from corotui.engine.cycle.model import NodeCycle, ServiceMove
from corotui.engine.cycle.moves import moves_of
from corotui.engine.cycle.run import SurpriseError
from corotui.engine.cycle.scores import lasting_scores, unconfirmed_scores
from corotui.engine.cycle.takeover import stuck_services
from corotui.engine.guard import Clearance, Direction, GuardedStep
from corotui.engine.nodes.node_plan import NodePlan
from corotui.engine.nodes.service import runs_pacemaker
from corotui.engine.observe.deviations import DeviationKind
from corotui.engine.observe.settling import AGENT_LIMIT, ATTRIBUTE_LIMIT, IDLE_LIMIT
from corotui.engine.step_effect import Outlook, observe_first
from corotui.errors import NodeUnreachableError, WorkError
from corotui.monitor.health import BUSY, UNKNOWN_STATE, HealthKind, describe_problems, pacemaker_problems
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.commands import scenario_commands
from corotui.stack.pacemaker.scenario import Scenario
from corotui.stack.pacemaker.status import Pacemaker

_COMMAND_LIMIT = 120.0


class Drain(Protocol):
    """Empties one node. An obstacle is a clause that says why a wait is not over, or ""."""

    async def has_ended(self) -> bool:
        """True if the node can run services, although an earlier process has begun to empty it. Raises WorkError."""

    async def find_obstacle(self) -> str:
        """Return why the node cannot be emptied as planned now. The cluster is known to be healthy."""

    async def empty(self) -> str:
        """Move the services away, and return a detail to display. Idempotent. Raises SurpriseError."""

    async def release(self) -> None:
        """Let the node run services again. Idempotent. Raises WorkError if the node stays empty."""

    async def find_unsettled(self) -> str:
        """Return why the services have not come to rest after `release`."""


class NoDrain:
    """The drain of a node on which nothing manages services."""

    async def has_ended(self) -> bool:
        return False

    async def find_obstacle(self) -> str:
        return ""

    async def empty(self) -> str:
        return ""

    async def release(self) -> None:
        return

    async def find_unsettled(self) -> str:
        return ""


class KeptStandby(NoDrain):
    """The drain of a node that an operator has put in standby, and can take out of it at any time."""

    def __init__(self, run: RebootRun, cycle: NodeCycle) -> None:
        self._cycle = cycle
        self._standby = StandbyDrain(run, cycle)

    async def has_ended(self) -> bool:
        return await self._standby.has_ended()

    async def empty(self) -> str:
        if await self.has_ended():
            raise SurpriseError(f"{self._cycle.node} was not stopped, because its standby has ended")
        return ""


class StandbyDrain:
    """The drain of a Pacemaker node."""

    def __init__(self, run: RebootRun, cycle: NodeCycle) -> None:
        self._run = run
        self._cycle = cycle
        self._name = cycle.pacemaker_name
        self._standby = Scenario(sets_standby=(self._name,))
        self._end_of_standby = Scenario(ends_standby=(self._name,))
        self._last: Outlook | None = None
        self._clearance: Clearance | None = None
        self._was_set = False  # True if the standby of an earlier process is in effect
        self._has_timed_out = False  # True if the services did not leave in time
        self._active_at = 0.0  # when Pacemaker was last seen working, or was last given work
        self._old_scores: dict[str, int] | None = None
        self._settled_at: float | None = None  # when Pacemaker was first seen idle after the release

    @property
    def _nodes(self) -> list[str]:
        """The nodes that can run a query or a command, this node last. Only a node that may be dead comes later."""
        supervisor = self._run.supervisor
        avoided = supervisor.nodes_with(DeviationKind.NODE_LOST, DeviationKind.FENCING)
        return sorted(supervisor.assumed.pacemaker_names, key=lambda name: (name in avoided, name == self._cycle.node))

    async def _observe(self, scenario: Scenario) -> Outlook | None:
        self._last = await observe_first(self._run.access.shells, self._nodes, scenario)
        if self._last is not None:
            self._run.seen = self._last.sample
            if self._nodes == [self._cycle.node]:  # the supervisor has no other node to query
                self._run.measure(self._last.sample)
        return self._last

    async def has_ended(self) -> bool:
        node = self._cycle.node
        if not await runs_pacemaker(NodePlan(node), self._run.shell(node)):
            return False
        await self._run.until("the state of Pacemaker", IDLE_LIMIT, self._find_unknown)
        assert self._last is not None
        self._was_set = self._is_in_standby(self._last.simulation.before)
        return not self._was_set

    async def _find_unknown(self) -> str:
        return "" if await self._observe(Scenario()) else UNKNOWN_STATE.text

    def _is_in_standby(self, state: Pacemaker) -> bool:
        return any(node.name == self._name and node.standby for node in state.members)

    async def find_obstacle(self) -> str:
        now = await self._observe(self._standby)
        if now is None:
            return UNKNOWN_STATE.text
        if now.is_busy:
            return BUSY
        obstacle = await self._check(GuardedStep(self._standby, checks_standbys=True), now)
        if obstacle and not self._run.record.has_begun:
            raise WorkError(f"The last check before the change failed: {obstacle}", changed="")
        return obstacle

    async def _check(self, step: GuardedStep, now: Outlook | None) -> str:
        """Return what a wait shows. Only the clearance that this keeps can allow the step."""
        self._clearance = await self._run.guard.check(step, self._run.live(now))
        obstacle = self._clearance.obstacle
        return "" if obstacle is None else obstacle.reason

    async def empty(self) -> str:
        run = self._run
        moves: tuple[ServiceMove, ...] = ()
        if not self._was_set:
            if self._last is not None:  # None if Pacemaker is stopped on the node
                moves = moves_of(self._last.simulation)
            try:
                await self._switch(self._standby)
            except LocalWriteError:
                raise
            except (WorkError, NodeUnreachableError) as error:  # the standby may be in effect, so it must be ended
                raise SurpriseError(error.what, node=error.node) from None
        awaited = f"the services to leave {self._cycle.node}"
        if obstacle := await run.follow_pacemaker(awaited, IDLE_LIMIT, self._find_remaining):
            self._has_timed_out = True
            raise SurpriseError(f"The services did not move in time: {obstacle}")
        sample = run.supervisor.last
        return describe_made(moves, sample.state) if sample and moves else "no service had to move"

    async def _switch(self, scenario: Scenario) -> None:
        """Set or end the standby. The journal knows of the standby and its interruptions beforehand."""
        run = self._run
        clearance = self._clearance or await run.guard.check(GuardedStep(scenario), run.live())
        self._clearance = None
        if clearance.obstacle is not None:
            raise WorkError(f"The standby was not set, because {clearance.obstacle.reason}", changed="")
        run.guard.admit(clearance)
        run.update(self._cycle.node, is_drained=True)
        now = self._last or await self._observe(Scenario())
        if now is None:
            raise WorkError(UNKNOWN_STATE.text, changed="")
        await run.run_on_any(self._nodes, list(scenario_commands(scenario, now.cib, time.time())), _COMMAND_LIMIT)
        self._active_at = time.monotonic()

    async def _find_remaining(self) -> str:
        """Return what keeps the node from being empty. Raises SurpriseError once Pacemaker has given up."""
        run = self._run
        sample = await run.query_services()
        if run.supervisor.is_disturbed and (stuck := self._stuck_services(await self._observe(Scenario()))):
            raise SurpriseError(f"The other nodes failed to take over {format_list(stuck, most=FEW_NAMES)}")
        if sample is not None and sample.state.in_transition:
            return self._describe_remaining(sample.state) or BUSY
        if sample is None:
            obstacle = UNKNOWN_STATE.text
        else:
            obstacle = self._describe_remaining(sample.state) or self._find_down(sample.state)
            obstacle = obstacle or await self._find_actions()
        if not obstacle:
            run.raise_if_disturbed()
        elif await self._has_failed():
            raise SurpriseError(f"The services did not move as planned: {obstacle}")
        return obstacle

    def _stuck_services(self, present: Outlook | None) -> list[str]:
        supervisor = self._run.supervisor
        if present is None:
            return []
        # Unless something has failed, a service without actions may be waiting for its agent to elect a primary.
        actions = present.simulation.actions if supervisor.is_disturbed else None
        return stuck_services(present.sample, self._run.record.moving, supervisor.assumed.fail_counts, actions)

    async def _has_failed(self) -> bool:
        """True if something has failed and Pacemaker has finished its reaction."""
        return self._run.supervisor.is_disturbed and not await self._find_actions()

    def _describe_remaining(self, state: Pacemaker) -> str:
        names = [resource.name for resource in state.service_resources if self._name in resource.nodes]
        if names:
            return f"{self._name} still runs {format_list(names, most=FEW_NAMES)}"
        return "" if self._is_in_standby(state) else f"{self._name} is not in standby"

    def _find_down(self, state: Pacemaker) -> str:
        """Return the services that are down, although the plan has a successor for them."""
        stopped = {move.service for move in self._cycle.leaving if not move.targets}
        down = []
        for problem in pacemaker_problems(state):
            is_down = problem.kind in (HealthKind.SERVICE_DOWN, HealthKind.UNKNOWN)
            if is_down and problem.subject not in stopped and problem not in self._run.record.tolerated:
                down.append(problem)
        return describe_problems(down)

    async def _find_actions(self) -> str:
        now = await self._observe(Scenario())
        if now is None:
            return UNKNOWN_STATE.text
        return BUSY if now.is_busy or now.simulation.actions else ""

    async def release(self) -> None:
        run = self._run
        self._active_at = time.monotonic()
        node = self._cycle.node
        if await run.follow_pacemaker(f"Pacemaker to be ready for {node}", IDLE_LIMIT, self._find_release_obstacle):
            # Operations that do not end are no reason to keep the node out of service.
            harm = UNKNOWN_STATE.text if self._last is None else await self._find_harm(self._last)
            if harm:
                line = command("corotui", "unstandby", node)
                what = f"The standby was not ended, because {harm}. Fix that, or review the plan of `{line}`"
                raise WorkError(what, node=node, changed="")
        assert self._last is not None
        self._old_scores = lasting_scores(self._last.cib.config, self._name)
        await self._switch(self._end_of_standby)

    async def _find_release_obstacle(self) -> str:
        """In the middle of a switchover, the end of the standby would make Pacemaker switch back, which can fail."""
        run = self._run
        query = partial(observe_first, run.access.shells, self._nodes)
        present, now = await asyncio.gather(query(Scenario()), self._observe(self._end_of_standby))
        if present is None or now is None:
            return UNKNOWN_STATE.text
        if self._has_timed_out or self._stuck_services(present):
            return await self._find_harm(now)
        if present.is_busy or present.simulation.actions:
            self._active_at = time.monotonic()
            return BUSY
        is_awaited = time.monotonic() - self._active_at < AGENT_LIMIT and not run.supervisor.is_disturbed
        state = present.simulation.before
        has_peer = any(node.online and node.name != self._name for node in state.nodes)
        if is_awaited and has_peer and (down := self._find_down(state)):
            return down  # some agents choose the next primary only in a later monitor
        return await self._find_harm(now)

    async def _find_harm(self, now: Outlook) -> str:
        return await self._check(GuardedStep(self._end_of_standby, Direction.RETURN), now)

    async def find_unsettled(self) -> str:
        obstacle = await self._find_actions()
        if obstacle or self._last is None:
            return obstacle
        return self._find_old_scores(self._last.cib.config) or self._find_missing_attributes(self._last)

    def _find_old_scores(self, cib: Cib) -> str:
        if self._old_scores is None:  # an earlier process has ended the standby
            self._old_scores = lasting_scores(cib, self._name)
        if self._settled_at is None:
            self._settled_at = time.monotonic()
        names = unconfirmed_scores(self._old_scores, cib, self._name, time.monotonic() - self._settled_at)
        return f"the monitor of {format_list(names, most=FEW_NAMES)} has not seen {self._name} yet" if names else ""

    def _find_missing_attributes(self, now: Outlook) -> str:
        if time.monotonic() - self._active_at >= ATTRIBUTE_LIMIT:
            return ""
        present = {item.name for item in now.cib.history.attributes if item.node == self._name}
        missing = [name for name in self._cycle.attributes if name not in present]
        return f"{self._name} does not have {format_list(missing, most=FEW_NAMES)} yet" if missing else ""
