"""Takes an emptied node out of the cluster before its command and its reboot, and makes it a member again."""

from __future__ import annotations

from typing import Protocol

from corotui.rollout.cycle.model import NodeCycle
from corotui.rollout.cycle.returning import ReturningNode
from corotui.rollout.model import NodePlan, ServiceAction
from corotui.rollout.node import service
from corotui.rollout.reboot.checks import require_quorum_without
from corotui.rollout.reboot.model import RebootStep
from corotui.rollout.reboot.run import RebootRun


class Departure(Protocol):
    """How one node leaves the cluster and rejoins it."""

    async def leave(self) -> None:
        """Run the step STOP, which sets `is_stopped`. Raises SurpriseError if the cluster needs the node."""

    async def confirm_left(self) -> bool:
        """Check a node after an earlier process has run `leave`. Return False if it must be emptied again."""

    async def check_before_reboot(self) -> None:
        """Raise SurpriseError if the reboot would interrupt something that has started since `leave`."""

    async def rejoin(self) -> None:
        """Start what the boot has not started, and wait until the node is a member. Idempotent."""


class StackDeparture:
    """The departure of a node whose Pacemaker and corosync are stopped first."""

    def __init__(self, run: RebootRun, cycle: NodeCycle, system: ReturningNode) -> None:
        self._run = run
        self._cycle = cycle
        self._node = cycle.node
        self._shell = run.shell(cycle.node)
        self._system = system

    async def leave(self) -> None:
        run = self._run
        async with run.step(RebootStep.STOP, self._node) as step:
            await require_quorum_without(run, self._node)
            await self._system.read_state()
            run.update(self._node, is_stopped=True)
            plan = self._system.daemons(ServiceAction.STOP)
            await run.wait(f"the stack to stop on {self._node}", service.STOP_LIMIT, service.change(plan, self._shell))
            step.detail = "stopped Pacemaker and corosync" if self._cycle.runs_pacemaker else "stopped corosync"

    async def confirm_left(self) -> bool:
        """An operator or a boot may have started the stack again."""
        if await service.runs_pacemaker(NodePlan(self._node), self._shell):
            return False
        if any(view.name == self._node and view.running for view in (await self._run.query_ring()).nodes):
            await self.leave()
        return True

    async def check_before_reboot(self) -> None:
        return

    async def rejoin(self) -> None:
        await self._system.start_corosync()
        await self._system.start_pacemaker()
