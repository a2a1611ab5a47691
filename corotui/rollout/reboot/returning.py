"""Waits for a node that has gone down, and starts its stack."""

from __future__ import annotations

import asyncio
import time

from corotui.errors import AuthenticationError, CorotuiError, HostKeyError, WorkError
from corotui.ring.membership import describe_membership_problem
from corotui.rollout.model import NodePlan, ServiceAction
from corotui.rollout.node import service
from corotui.rollout.reboot.cycle_run import CycleRun
from corotui.rollout.reboot.model import NodeCycle
from corotui.rollout.reboot.system import BootState, read_boot_state

_BOOT_JOBS_LIMIT = 180.0
"""Seconds to wait for the end of a boot once sshd responds. One hung unit keeps a system in "starting" permanently."""
_JOIN_LIMIT = 120.0
_QUERY_LIMIT = 10.0
LOGIN_PAUSE = 3.0
"""Seconds after a refused login. pam_nologin refuses logins during a boot, and frequent failures can get one banned."""


class ReturningNode:
    """One node that is rebooted or fenced. An obstacle is a clause that says why a wait is not over, or ""."""

    def __init__(self, run: CycleRun, cycle: NodeCycle, machine: str = "") -> None:
        """`machine` is the node's `BootState.machine`, or "" to accept the first machine that responds."""
        self._run = run
        self._cycle = cycle
        self._node = cycle.node
        self._shell = run.shell(cycle.node)
        self._machine = machine
        self.state = BootState()
        """The last state that was read."""

    async def read_state(self, timeout: float | None = None) -> None:
        """Read the node's state. Raises WorkError if another machine responds, as it does behind a virtual IP."""
        state = await read_boot_state(self._shell, timeout)
        if self._machine and state.machine != self._machine:
            what = f"Another machine responds at the node's address ({state.machine} instead of {self._machine})"
            raise WorkError(what, node=self._node, changed="")
        self._machine = state.machine
        self.state = state

    async def find_silence(self) -> str:
        """Return why the node's state cannot be read, or "" after reading it."""
        try:
            await self.read_state(_QUERY_LIMIT)
        except CorotuiError as error:
            await self._run.access.disconnect(self._node)
            if isinstance(error, (AuthenticationError, HostKeyError)):
                await asyncio.sleep(LOGIN_PAUSE)
            return error.what
        return "the node is still shutting down" if self.state.system == "stopping" else ""

    async def find_old_boot(self, boot_id: str) -> str:
        """Return why the node has not responded with another boot ID yet."""
        obstacle = await self.find_silence()
        if not obstacle and self.state.boot_id == boot_id:
            obstacle = "the node still has its old boot ID"
        if obstacle:
            await self._run.access.disconnect(self._node)  # the shutdown may drop the connection without closing it
        return obstacle

    async def finish_boot(self) -> None:
        """Wait for systemd's boot jobs on a node that has responded, and lock the node again."""
        run = self._run
        deadline = time.monotonic() + _BOOT_JOBS_LIMIT + self._cycle.start_delay

        async def find_jobs() -> str:
            if not self.state.is_booting or time.monotonic() >= deadline:
                return ""
            if silence := await self.find_silence():
                return silence
            return "systemd is still starting units" if self.state.is_booting else ""

        await run.until(f"{self._node} to finish its boot", run.boot_timeout, find_jobs)
        await run.lock.ensure(self._node)

    def daemons(self, action: ServiceAction) -> NodePlan:
        """Return the plan that stops or starts the node's stack."""
        cycle = self._cycle
        return NodePlan(
            self._node,
            service_action=action,
            pacemaker=cycle.runs_pacemaker,
            dlm=cycle.starts_dlm,
            uses_dlm=cycle.uses_dlm,
            start_delay=cycle.start_delay,
        )

    async def start_corosync(self) -> None:
        """Start corosync unless the boot has started it, and wait for the membership."""
        run = self._run
        start = service.change_corosync(self.daemons(ServiceAction.START), self._shell)
        await run.wait(f"corosync to start on {self._node}", service.LIMIT + self._cycle.start_delay, start)
        await run.until(f"{self._node} to join the cluster", _JOIN_LIMIT, self._find_absence)

    async def start_pacemaker(self) -> None:
        """Start Pacemaker if the node ran it. Call this only on a member, because Pacemaker fences unseen nodes."""
        if self._cycle.runs_pacemaker:
            start = service.start_pacemaker(self.daemons(ServiceAction.START), self._shell)
            limit = service.START_LIMIT + self._cycle.start_delay
            await self._run.wait(f"Pacemaker to start on {self._node}", limit, start)

    async def _find_absence(self) -> str:
        ring = await self._run.query_ring()
        view = next(view for view in ring.nodes if view.name == self._node)
        others = [other.name for other in ring.nodes if other.is_responding]
        problem = describe_membership_problem(view, others, quorate=False, before=view)
        return f"{self._node} {problem}" if problem else ""
