"""Takes one node through its reboot. Each step checks the record and the node first, so a cycle can be repeated."""

from dataclasses import replace
from functools import partial

from corotui.changes.reboot.checks import pass_check
from corotui.changes.reboot.departure import Departure, ProxmoxDeparture, StackDeparture
from corotui.changes.reboot.drain import Drain, KeptStandby, NoDrain, StandbyDrain
from corotui.changes.reboot.job import require_log_space
from corotui.changes.reboot.model import RebootStep
from corotui.changes.reboot.patching import Patching
from corotui.changes.reboot.proxmox_drain import MaintenanceDrain
from corotui.changes.reboot.record import NodeProgress
from corotui.changes.reboot.run import RebootRun
from corotui.cluster.events import Note
from corotui.engine.cycle import gates
from corotui.engine.cycle.model import NodeCycle
from corotui.engine.cycle.returning import ReturningNode
from corotui.engine.cycle.run import SurpriseError
from corotui.engine.cycle.system import (
    STACK_PACKAGES,
    needs_reboot,
    package_changes,
    read_packages,
    request_reboot,
)
from corotui.engine.observe.waits import HaltedError
from corotui.engine.record.report import reported_devices
from corotui.errors import CorotuiError, WorkError
from corotui.ssh.fanout import on_each


class NodeReboot:
    """The reboot of one node."""

    def __init__(self, run: RebootRun, cycle: NodeCycle) -> None:
        self._run = run
        self._node = cycle.node
        self._shell = run.shell(cycle.node)
        self._patching = Patching(run, cycle)
        self._system = ReturningNode(run, cycle, self._progress.before.machine)
        self._drain = drain_for(run, cycle)
        self._departure = departure_for(run, cycle, self._system)

    @property
    def _progress(self) -> NodeProgress:
        return self._run.record.progress_of(self._node)

    async def run(self) -> None:
        """Run the steps that are left. Raises the error of the first step that fails.

        After a SurpriseError the node is brought back first. After any other error it stays as it is, because a node
        that is patched in part must not run services.
        """
        if self._progress.is_out:
            await self._resume()
            if self._progress.after is None and await self._drain.has_ended():
                self._run.record = self._run.record.with_returned(self._node)
                self._run.save()
                self._run.supervisor.expect_back([self._node])
        if not self._progress.is_out:
            await self._check()
        try:
            if self._progress.after is None:
                await self._take_down()
        except SurpriseError as surprise:
            self._run.steps.report(Note(text=f"corotui will bring {self._node} back, and then stop.", is_warning=True))
            try:
                await self._bring_back(verifies=False)
            except CorotuiError as error:
                raise error from surprise
            raise
        await self._bring_back(verifies=True)

    async def settle(self) -> None:
        """Finish the wait for a healthy cluster that an earlier process has begun."""
        self._run.supervisor.take_down([self._node])
        await self._bring_back(verifies=True)

    async def undo(self) -> None:
        """Bring the node back as it is."""
        await self._resume()
        await self._bring_back(verifies=False)

    async def _resume(self) -> None:
        """Find out what has happened to the node since an earlier process was interrupted."""
        self._run.supervisor.take_down([self._node])
        if self._progress.rebooted_from and self._progress.after is None:
            async with self._run.step(RebootStep.REBOOT, self._node) as step:
                await self._run.until(f"{self._node} to respond", self._run.boot_timeout, self._system.find_silence)
                step.is_skipped = self._system.state.boot_id == self._progress.rebooted_from
                if not step.is_skipped:
                    step.detail = await self._finish_boot()
        else:
            await self._system.read_state()
        await self._run.lock.ensure(self._node)

    async def _check(self) -> None:
        run = self._run
        async with run.step(RebootStep.CHECK, self._node) as step:
            (await on_each(run.expected_ring.nodes, run.lock.ensure)).raise_first()
            await self._system.read_state()
            if run.request.command:
                for cycle in run.record.remaining:
                    await require_log_space(run.shell(cycle.node))
            if run.request.check:
                await gates.wait_until_healthy(run)
                await pass_check(run, self._node, may_wait=run.record.has_begun)
            if run.record.has_begun:
                await run.require_clients()
            await gates.wait_until_healthy(run, self._drain.find_obstacle)
            step.detail = "the cluster is healthy"
        run.raise_if_stopped()
        if run.seen is not None:
            run.record = replace(run.record, devices=reported_devices(run.seen.cib))
        if not self._progress.before.boot_id:
            run.update(self._node, before=self._system.state)

    async def _take_down(self) -> None:
        run = self._run
        run.supervisor.take_down([self._node])
        has_left = self._progress.is_stopped and await self._departure.confirm_left()
        if not has_left:
            async with run.step(RebootStep.DRAIN, self._node) as step:
                step.detail = await self._drain.empty()
                step.is_skipped = not step.detail
                await run.require_clients()
            run.raise_if_stopped()
            await self._departure.leave()
        if not self._progress.is_held and not self._progress.has_run_command:
            run.raise_if_stopped()
            await self._raise_if_needed_back()
        if run.request.command and not self._progress.has_run_command:
            async with run.step(RebootStep.COMMAND, self._node) as step:
                await self._patching.run()
                step.detail = "the command succeeded"
        if run.request.command:
            await self._patching.finish()
            await self._raise_if_needed_back()
        await self._reboot()

    async def _raise_if_needed_back(self) -> None:
        """Raise SurpriseError if anything else has failed. The cluster then needs the node more than its reboot."""
        await self._run.supervisor.check_members()
        await self._run.require_clients()

    async def _reboot(self) -> None:
        run = self._run
        async with run.step(RebootStep.REBOOT, self._node) as step:
            await self._system.read_state()
            if run.request.if_needed and run.request.command and await needs_reboot(self._shell) is False:
                await self._record_result()
                step.detail = "no reboot is needed"
                step.is_skipped = True
                return
            await self._departure.check_before_reboot()
            run.update(self._node, rebooted_from=self._system.state.boot_id)
            await request_reboot(self._shell)
            await run.access.disconnect(self._node)
            find_old_boot = partial(self._system.find_old_boot, self._progress.rebooted_from)
            await run.until(f"{self._node} to reboot", run.boot_timeout, find_old_boot)
            step.detail = await self._finish_boot()

    async def _finish_boot(self) -> str:
        """Wait for systemd's boot jobs, record the result, and return a detail to display."""
        await self._system.finish_boot()
        await self._record_result()
        return f"booted with kernel {self._system.state.kernel}"

    async def _record_result(self) -> None:
        before = self._progress.packages
        after = await read_packages(self._shell)
        changes = None
        if after and (before or not self._run.request.command):
            changes = package_changes(before or after, after)
        kept = {name: version for name, version in (before or after).items() if name in STACK_PACKAGES}
        self._run.update(self._node, after=self._system.state, packages=kept, changes=changes)

    async def _bring_back(self, *, verifies: bool) -> None:
        """Start the stack if it is stopped, and let the node run services. With `verifies`, wait for their health."""
        run = self._run
        if run.request.command and self._progress.is_stopped and not self._progress.has_run_command:
            await self._patching.wait_for_end()
        await self._patching.release()
        if self._progress.is_stopped:
            async with run.step(RebootStep.REJOIN, self._node) as step:
                await self._departure.rejoin()
                step.detail = "rejoined the cluster"
        async with run.step(RebootStep.RESUME, self._node) as step:
            if self._progress.is_drained:
                run.update(self._node, is_stopped=False)
                await self._drain.release()
            is_finished = self._progress.after is not None
            run.update(self._node, is_drained=False, is_stopped=False, is_finished=is_finished, is_settling=verifies)
            if verifies:
                await self._verify()
                step.detail = "the cluster is healthy"
            else:
                await gates.wait_until_settled(run, self._drain.find_unsettled)
                step.detail = "the node can run services again"
        run.supervisor.expect_back([self._node])

    async def _verify(self) -> None:
        """Wait for a healthy cluster. If that fails, the next recovery makes a new plan, which can accept the fault."""
        try:
            await gates.wait_until_healthy(self._run, self._drain.find_unsettled)
            self._run.supervisor.expect_back([self._node])
            await self._run.require_clients()
        except HaltedError:
            raise
        except WorkError:
            self._run.update(self._node, is_settling=False)
            raise
        self._run.update(self._node, is_settling=False)


def drain_for(run: RebootRun, cycle: NodeCycle) -> Drain:
    """Return the way in which the services leave a node."""
    if cycle.is_proxmox:
        return MaintenanceDrain(run, cycle)
    if cycle.keeps_standby:
        return KeptStandby(run, cycle)
    if cycle.pacemaker_name:
        return StandbyDrain(run, cycle)
    return NoDrain()


def departure_for(run: RebootRun, cycle: NodeCycle, system: ReturningNode) -> Departure:
    """Return the way in which a node leaves the cluster."""
    if cycle.is_proxmox:
        return ProxmoxDeparture(run, cycle, system)
    return StackDeparture(run, cycle, system)
