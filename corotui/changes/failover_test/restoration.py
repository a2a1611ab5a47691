"""Removes the fault of a case, and brings every node back. Each step checks the node first, so it can be repeated."""

import asyncio
from collections.abc import Callable, Collection
from contextlib import suppress

from corotui.changes.failover_test.faults import keep_fault, remove_fault
from corotui.changes.failover_test.model import CasePlan, FailoverCase
from corotui.changes.failover_test.observer import in_background
from corotui.changes.failover_test.power import PowerWatch
from corotui.changes.failover_test.record import FailoverRecord
from corotui.cluster.events import Note
from corotui.engine.cycle import gates
from corotui.engine.cycle.model import NodeCycle
from corotui.engine.cycle.returning import ReturningNode
from corotui.engine.cycle.run import CycleContext, CycleRun
from corotui.engine.cycle.scores import Probation
from corotui.engine.cycle.system import BootState
from corotui.engine.cycle.takeover import stuck_services
from corotui.engine.guard import Direction, GuardedStep
from corotui.engine.observe.deviation_text import describe_deviations
from corotui.engine.observe.deviations import is_about_clients
from corotui.engine.observe.hanging_writes import WriteObserver
from corotui.engine.observe.outages import ServiceObserver
from corotui.engine.observe.supervision import Supervised
from corotui.engine.observe.waits import HaltedError
from corotui.engine.obstacle import Ground
from corotui.engine.predict.assumptions import Assumptions, Instance
from corotui.engine.predict.sample import Sample
from corotui.errors import CorotuiError, WorkError
from corotui.monitor.health import BUSY
from corotui.ssh.fanout import on_each
from corotui.ssh.remote_script import RemoteScript
from corotui.ssh.shell import Shell
from corotui.stack.pacemaker.scenario import Scenario
from corotui.stack.pacemaker.services import ServiceState

_ATTEMPTS = 3
"""How often a node is brought back. Pacemaker can still fence a node that has just returned."""
_RETRY_PAUSE = 2.0
_EXIT_PAUSE = 5.0
_RUNS_DAEMONS = RemoteScript(
    'shift\nfor name; do [ -n "$(daemon_pids "$name")" ] || exit 1; done\n', name="runs-stack", reuse_shell=True
)


class StandbyKeptError(WorkError):
    """The guard has refused the end of a switchover's standby, which now lasts until a recovery."""


class Restoration:
    """The end of one case. It compares the cluster with no plan, because it must also work after a surprise."""

    def __init__(
        self,
        record: FailoverRecord,
        plan: CasePlan,
        context: CycleContext,
        on_sample: Callable[[Sample], None] | None = None,
        *,
        resets: Collection[str] = (),
        observer: ServiceObserver | None = None,
        writes: WriteObserver | None = None,
    ) -> None:
        """`resets` are the nodes whose fencing the operator has approved."""
        self._plan = plan
        self._cycles = record.cycles
        self._reset_nodes = plan.nodes if plan.case.resets_node else ()
        names = {cycle.node: cycle.pacemaker_name for cycle in record.cycles if cycle.pacemaker_name}
        assumed = Assumptions(pacemaker_names=names, resets=frozenset(resets))
        watched = Supervised(assumed, record.expected_ring, (), on_sample=on_sample, observer=observer, writes=writes)
        self.run = CycleRun(context, watched, boot_timeout=record.boot_timeout, check_timeout=record.check_timeout)
        self.run.supervisor.take_down(filter(None, [plan.target]))
        self.states: dict[str, BootState] = {}
        """The last state of each node that has responded."""
        self.power = PowerWatch(names)
        self._silent: set[str] = set()
        self._standby_obstacle = ""

    async def wait_for_pacemaker(self) -> None:
        """Let Pacemaker finish its reaction, because a fault that ends in the middle of it causes a second failover."""
        moved = [move.service for move in self._plan.moves]
        known: dict[Instance, int] | None = None

        async def find_obstacle() -> str:
            nonlocal known
            sample = await self.run.query_services()
            if sample is None:
                return ""
            if known is None:
                known = sample.cib.config.instance_fail_counts
            if not sample.state.pending_fencing and stuck_services(sample, moved, known):
                return ""  # the target may be able to run them
            return BUSY if sample.state.in_transition else ""

        if not self._plan.case.is_harmless:
            await gates.wait_until_settled(self.run, find_obstacle)

    async def bring_back(self) -> None:
        """Remove the fault, and wait until the stack runs on all nodes.

        Raises the error of a node that is missing, or StandbyKeptError.
        """
        cycles = {cycle.node: cycle for cycle in self._cycles}
        (await on_each(cycles, lambda node: self._bring_back(cycles[node]))).raise_first()
        if self._standby_obstacle:
            what = f"corotui did not end the standby of {self._plan.target}, because {self._standby_obstacle}"
            raise StandbyKeptError(what, changed="")

    async def _bring_back(self, cycle: NodeCycle) -> None:
        system = ReturningNode(self.run, cycle)
        for remaining in reversed(range(_ATTEMPTS)):
            await self._wait_for_response(cycle.node, system)
            try:
                await self._start(cycle, system)
            except HaltedError:
                raise
            except CorotuiError:
                if not remaining:
                    raise
                await asyncio.sleep(_RETRY_PAUSE)
            else:
                return

    async def _wait_for_response(self, node: str, system: ReturningNode) -> None:
        async def find_obstacle() -> str:
            silence = await system.find_silence()
            if not silence:
                self._silent.discard(node)
                return ""
            self._silent.add(node)
            if self._reset_nodes and len(self._silent) == len(self._cycles):
                return "no node responds; if their power is off, switch them on"
            await self.power.check_silent(node, self.run)
            return "its power is off" if self.power.is_off(node) else silence

        if await system.find_silence():
            await self.run.until(f"{node} to return", self.run.boot_timeout, find_obstacle)
        self.states[node] = system.state

    async def _start(self, cycle: NodeCycle, system: ReturningNode) -> None:
        node = cycle.node
        shell = self.run.shell(node)
        await system.finish_boot()
        if node in self._plan.nodes:
            await self._end_fault(shell)
        if node in self._reset_nodes or not await _runs_stack(cycle, shell):
            await system.start_corosync()
            await system.start_pacemaker()

    async def _end_fault(self, shell: Shell) -> None:
        self._standby_obstacle = await self._find_harm_of_return()
        if self._standby_obstacle:
            await keep_fault(shell)
        else:
            await remove_fault(shell, self._plan)

    async def _find_harm_of_return(self) -> str:
        """Return why the standby of a switchover must stay, or "". The cluster may have changed since its plan."""
        if self._plan.case is not FailoverCase.SWITCHOVER:
            return ""
        sample = await self.run.query_services()
        if sample is None or any(service.state is ServiceState.DOWN for service in sample.state.services):
            return ""  # the standby itself may keep a service down
        step = GuardedStep(Scenario(ends_standby=(self._plan.pacemaker_name,)), Direction.RETURN)
        clearance = await self.run.guard.check(step, self.run.live())
        if clearance.obstacle is None:
            self.run.guard.admit(clearance)
            return ""
        # The plan has said that the fault ends in any case, so only a certain harm overrules that.
        return clearance.obstacle.reason if clearance.obstacle.ground is Ground.HARM else ""

    async def wait_until_healthy(self) -> None:
        """Raise WorkError unless the cluster becomes healthy, and another failure could follow."""
        async with in_background(self._restart_after_exit()):
            await gates.wait_until_healthy(self.run, is_patient=True, probation=Probation(self._plan.pacemaker_name))

    async def wait_for_clients(self) -> None:
        """Raise WorkError unless the services' checks and probes pass. Call this once the cluster is healthy."""
        supervisor = self.run.supervisor
        supervisor.expect_back([self._plan.target])
        await supervisor.check_clients()
        if failures := describe_deviations(filter(is_about_clients, supervisor.deviations)):
            raise WorkError(" ".join(failures).rstrip("."), changed="")

    async def _restart_after_exit(self) -> None:
        """Start the fenced node's stack once more. Pacemaker exits if it hears of its own node's fencing."""
        for cycle in self._cycles:
            if cycle.node in self._reset_nodes:
                with suppress(CorotuiError):  # the wait for a healthy cluster reports a node that stays out
                    await self._wait_for_exit(cycle)
                    text = (
                        f"The stack on {cycle.node} has stopped after its boot, probably because the node was back "
                        "before its fencing was confirmed. corotui starts it again. Delay its start at boot."
                    )
                    self.run.steps.report(Note(text=text, is_warning=True))
                    await self._bring_back(cycle)

    async def _wait_for_exit(self, cycle: NodeCycle) -> None:
        misses = 0
        while misses < 2:  # systemd may be restarting it
            await asyncio.sleep(_EXIT_PAUSE)
            misses = 0 if await _runs_stack(cycle, self.run.shell(cycle.node)) else misses + 1


async def _runs_stack(cycle: NodeCycle, shell: Shell) -> bool:
    daemons = ("corosync", "pacemakerd") if cycle.runs_pacemaker else ("corosync",)
    return (await _RUNS_DAEMONS.run(shell, *daemons)).ok
