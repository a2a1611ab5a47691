"""Waits for a node that has gone down, and starts its stack."""

import asyncio
import time
from contextlib import suppress

from corotui.cluster.commands import command
from corotui.cluster.phrasing import format_list
from corotui.cluster.text import lines_of, one_line
from corotui.engine.cycle.model import NodeCycle
from corotui.engine.cycle.run import CycleRun
from corotui.engine.cycle.system import BootState, read_boot_state
from corotui.engine.guard import Direction, GuardedStep
from corotui.engine.nodes import service
from corotui.engine.nodes.node_plan import NodePlan, ServiceAction
from corotui.engine.observe.waits import HaltedError
from corotui.errors import AuthenticationError, CorotuiError, HostKeyError, WorkError
from corotui.logs.messages.start_reasons import causal_lines
from corotui.monitor.membership import describe_membership_problem
from corotui.resets.model import StackQuery
from corotui.resets.query import fetch_stack
from corotui.resets.resets import predict_resets
from corotui.resets.transition import CorosyncSettings, Transition
from corotui.stack.pacemaker.scenario import Scenario

_BOOT_JOBS_LIMIT = 180.0
"""Seconds to wait for the end of a boot once sshd responds. One hung unit keeps a system in "starting" permanently."""
_JOIN_LIMIT = 120.0
_PEER_LIMIT = 30.0
"""Seconds to wait for a peer that Pacemaker would fence. The peer may be starting too."""
_QUERY_LIMIT = 10.0
_MAX_ERROR = 600  # characters
_LOG_MARGIN = 2.0  # seconds until the query of the log runs on the node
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
        start = self._start_corosync()
        await run.wait(f"corosync to start on {self._node}", service.LIMIT + self._cycle.start_delay, start)
        await run.until(f"{self._node} to join the cluster", _JOIN_LIMIT, self._find_absence)

    async def _start_corosync(self) -> None:
        began = time.monotonic()
        try:
            await service.change_corosync(self.daemons(ServiceAction.START), self._shell)
        except WorkError as error:
            cause = ""
            with suppress(CorotuiError):
                cause = await self._find_start_error(began)
            if not cause:
                raise
            raise WorkError(f'{error.what}. The error is "{cause}"', node=self._node, changed="") from error

    async def _find_start_error(self, began: float) -> str:
        """The unit discards stderr, so the log lacks the name of a missing library."""
        lines = await service.recent_log(self._shell, time.monotonic() - began + _LOG_MARGIN)
        version = await self._shell.run("corosync -v", privileged=True, timeout=_QUERY_LIMIT)
        if not version.ok:
            lines = (*lines, *lines_of(version.error_text.strip()))
        return one_line(" | ".join(causal_lines(lines)), limit=_MAX_ERROR)

    async def start_pacemaker(self) -> None:
        """Start Pacemaker if the node ran it. Raises WorkError instead if that would cause an unaccepted harm."""
        if not self._cycle.runs_pacemaker:
            return
        try:
            await self._run.until(f"the peers of {self._node}", _PEER_LIMIT, self._find_start_obstacle)
        except HaltedError:
            raise
        except WorkError as error:
            line = command("corotui", "start", self._node)
            what = f"{error.what}. Pacemaker was not started. Fix that, or review the plan of `{line}`"
            raise WorkError(what, node=self._node, changed="") from None
        start = service.start_pacemaker(self.daemons(ServiceAction.START), self._shell)
        limit = service.START_LIMIT + self._cycle.start_delay
        await self._run.wait(f"Pacemaker to start on {self._node}", limit, start)

    async def _find_start_obstacle(self) -> str:
        if fencing := await self._find_fencing():
            return fencing
        if await service.runs_pacemaker(NodePlan(self._node), self._shell):
            return ""  # the boot has started it
        step = GuardedStep(Scenario(starting=(self._cycle.pacemaker_name,)), Direction.RETURN)
        obstacle = await self._run.guard.ask(step, self._run.live(without=self._node))
        return "" if obstacle is None else obstacle.reason

    async def _find_fencing(self) -> str:
        """Return the fencing that a start of Pacemaker would cause, and that the approved plan does not have."""
        run = self._run
        expected = run.expected_ring
        view = next(view for view in (await run.query_ring()).nodes if view.name == self._node)
        if not view.members:
            return f"{self._node} does not report its membership"
        accepted = (*view.members, *run.supervisor.assumed.resets)
        absent = [name for name in expected.nodes if name not in accepted]
        if not absent:
            return ""
        stack = await fetch_stack(run.access.shells.for_nodes(name for name in expected.nodes if name in view.members))
        if any(node.runs_pacemaker for node in stack.nodes.values()):
            return ""  # that Pacemaker decides about the absent nodes, with or without this one
        unreadable = stack.of(self._node).unreadable
        if self._node not in stack.nodes or StackQuery.CIB in unreadable or StackQuery.SCRIPT in unreadable:
            return f"the CIB cannot be read, so Pacemaker might fence {format_list(absent)}"
        transition = Transition(
            view.members,
            CorosyncSettings({name: number for number, name in expected.names.items()}),
            present=view.members,
            pacemaker_starts=(self._node,),
            # A quorum device votes some seconds after corosync has started.
            is_quorate_after=view.quorate or bool(expected.device_votes),
        )
        fenced = [reset.node for reset in predict_resets(stack, transition) if reset.node not in accepted]
        return f"Pacemaker would fence {format_list(fenced)}, which the plan did not announce" if fenced else ""

    async def _find_absence(self) -> str:
        ring = await self._run.query_ring()
        view = next(view for view in ring.nodes if view.name == self._node)
        others = [other.name for other in ring.nodes if other.is_responding]
        problem = describe_membership_problem(view, others, quorate=False, before=view)
        return f"{self._node} {problem}" if problem else ""
