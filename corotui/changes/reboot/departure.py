"""Takes an emptied node out of the cluster before its command and its reboot, and makes it a member again."""

from typing import Protocol

from corotui.changes.config.proxmox.faults import describe_fault
from corotui.changes.config.proxmox.guests import list_guests, read_ha, read_running_guests
from corotui.changes.config.proxmox.health import probe_state
from corotui.changes.reboot.checks import require_quorum_without
from corotui.changes.reboot.job import poll_job
from corotui.changes.reboot.model import RebootStep
from corotui.changes.reboot.proxmox_drain import as_surprise, describe_occupied, find_ceph_obstacle, wait_for_reaction
from corotui.changes.reboot.run import RebootRun
from corotui.engine.cycle.model import NodeCycle
from corotui.engine.cycle.returning import ReturningNode
from corotui.engine.cycle.run import SurpriseError
from corotui.engine.guard import GuardedStep
from corotui.engine.nodes import service
from corotui.engine.nodes.node_plan import NodePlan, ServiceAction
from corotui.errors import WorkError
from corotui.monitor.health import describe_problems
from corotui.stack.facts.pmxcfs import PmxcfsState
from corotui.stack.pacemaker.scenario import Scenario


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
            stop = GuardedStep(Scenario(stopping=(self._cycle.pacemaker_name,)))
            if self._cycle.pacemaker_name and (obstacle := await run.guard.ask(stop, run.live())):
                raise SurpriseError(f"{self._node} was not stopped, because {obstacle.reason}")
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


class ProxmoxDeparture:
    """Stops nothing, and instead checks before each step that the cluster can do without the node."""

    def __init__(self, run: RebootRun, cycle: NodeCycle, system: ReturningNode) -> None:
        self._run = run
        self._cycle = cycle
        self._node = cycle.node
        self._shell = run.shell(cycle.node)
        self._system = system

    async def leave(self) -> None:
        async with self._run.step(RebootStep.STOP, self._node) as step:
            await self.check_before_reboot()
            self._run.update(self._node, is_stopped=True)  # from now on, a package or the reboot may stop corosync
            step.detail = "no guest runs; corosync keeps running until the reboot"

    async def confirm_left(self) -> bool:
        """Check the node if a recovery is about to start the command. Raises WorkError.

        That error is not a surprise, because a node that may be patched in part must stay in maintenance mode.
        """
        run = self._run
        if not run.request.command or run.record.progress_of(self._node).has_run_command:
            return True
        if (await poll_job(self._shell, run.record.job)).is_running:
            return True
        try:
            await self._require_unused()
        except SurpriseError as error:
            raise WorkError(error.what, changed="") from None
        return True

    async def check_before_reboot(self) -> None:
        """Raise SurpriseError unless no guest runs on the node, and the cluster can do without it.

        Packages restart pmxcfs, corosync and HA, so these get some time. A hung pmxcfs on another node would block
        /etc/pve everywhere once this node leaves.
        """
        awaited = f"the cluster to be ready for the reboot of {self._node}"
        try:
            await wait_for_reaction(self._run, awaited, self._find_dependency)
            await self._require_unused()
        except WorkError as error:
            raise as_surprise(error) from None

    async def _require_unused(self) -> None:
        if running := await read_running_guests(self._shell):
            raise SurpriseError(f"{self._node} was not rebooted, because it runs {list_guests(running)}")
        await require_quorum_without(self._run, self._node)

    async def _find_dependency(self) -> str:
        if problems := await self._run.find_problems():
            return describe_problems(problems)
        if self._cycle.ha_name:
            ha = await read_ha(self._shell)
            if obstacle := describe_occupied(self._node, ha) or ha.describe_unsettled():
                return obstacle
        return await find_ceph_obstacle(self._run, self._cycle)

    async def rejoin(self) -> None:
        """Also wait until the node can write to /etc/pve, and HA runs there."""
        await self._system.start_corosync()
        await wait_for_reaction(self._run, f"Proxmox VE to work on {self._node}", self._find_missing_daemon)

    async def _find_missing_daemon(self) -> str:
        state = await probe_state(self._shell, self._run.record.job)
        if state is not PmxcfsState.OK:
            return describe_fault(state)
        if self._cycle.ha_name and not (await read_ha(self._shell)).node.is_lrm_running:
            return "pve-ha-lrm is not working"
        return ""
