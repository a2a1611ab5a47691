"""Runs the steps of a change to fencing under supervision, and rolls the change back if a device does not work."""

import time
from collections.abc import Collection, Coroutine
from contextlib import suppress
from dataclasses import replace
from functools import partial

from corotui.changes.fence_devices.addition import power_refusals, query_devices
from corotui.changes.fence_devices.model import CLEAN_UP, POWER, SECRETS, FencingPlan, FencingStep, fencing_basis
from corotui.cluster.commands import command
from corotui.cluster.events import ProgressState
from corotui.cluster.phrasing import format_list
from corotui.engine.guard import Direction, Guard, GuardedStep
from corotui.engine.nodes.fence_secrets import (
    SECRET_DIRECTORY,
    delete_unused_scripts,
    used_secret_paths,
    write_secret_script,
)
from corotui.engine.observe.deviation_text import describe_deviations, describe_downtime
from corotui.engine.observe.deviations import DeviationKind
from corotui.engine.observe.history_check import History, history_differences, read_first_history
from corotui.engine.observe.service_checks import ClientChecks
from corotui.engine.observe.settling import AGENT_LIMIT, IDLE_LIMIT, observations_until_idle
from corotui.engine.observe.supervision import Supervised, Supervisor
from corotui.engine.observe.waits import HaltedError
from corotui.engine.outcome import Outcome
from corotui.engine.predict.expectation import Difference, DifferenceKind, placement_differences
from corotui.engine.record.journal import UNDO, RunState
from corotui.engine.record.steps import JournaledRun
from corotui.engine.status import RolloutStatus
from corotui.engine.step_effect import LiveCluster, Outlook, observe_first
from corotui.errors import CommandError, CorotuiError, RefusedError, WorkError
from corotui.ssh.fanout import StopRequest, attempts
from corotui.ssh.shell import Shell
from corotui.stack.pacemaker.cib_update import UNCONFIRMED_CODES, CibChangedError, update_configuration
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.fence_edit import FenceEdit, with_fence_edit
from corotui.stack.pacemaker.query import fetch_cib
from corotui.stack.pacemaker.scenario import Scenario
from corotui.stack.pacemaker.simulation import simulate
from corotui.stack.power.devices import draft_device

_PAUSE = 1.0
_TRIES = 3
_POWER_LIMIT = 600.0
_QUERY_LIMIT = 45.0
_MAX_SENTENCES = 6
_PLAN_AGAIN = "Run the command again to see a new plan."
_RECOVER = "Run `corotui recover` to finish the change, or `corotui recover --undo` to roll it back."


class FencingRun:
    """One change to fencing in progress. The caller holds the locks, and ends the run in the journal as `ends_as`."""

    def __init__(
        self, plan: FencingPlan, steps: JournaledRun, guard: Guard, stop: StopRequest, clients: ClientChecks
    ) -> None:
        assert plan.expected_ring is not None
        watched = Supervised(plan.assumed, plan.expected_ring, plan.impact.down_services, reaction="")
        self._supervisor = Supervisor(watched, steps.shells, steps.report, stop, clients)
        self._plan = plan
        self._steps = steps
        self._guard = guard
        self._stop = stop
        self._before = History()
        self._written: list[FenceEdit] = []
        self._is_write_unknown = False
        self.ends_as = RunState.OPEN

    @property
    def has_changed_cib(self) -> bool:
        """True if an update of the CIB may have been made."""
        return bool(self._written) or self._is_write_unknown

    async def run(self) -> Outcome:
        """Run the steps, and compare the result with the plan."""
        supervisor = self._supervisor
        async with supervisor.watching():
            try:
                outcome = await self._run_steps()
            except CorotuiError as error:
                outcome = await self._after_error(error)
            with suppress(HaltedError):
                await self._wait("the state of the services", _QUERY_LIMIT, supervisor.check_services())
        outages = supervisor.outages if supervisor.is_disturbed else supervisor.notable_outages
        sentences = [
            *describe_downtime(outages),
            *describe_deviations(supervisor.deviations),
        ]
        sentences += filter(None, (supervisor.waits.timed_out, outcome.what))
        if supervisor.is_disturbed and outcome.status is RolloutStatus.DONE:
            outcome = replace(outcome, status=RolloutStatus.FAILED, next_step="Run `corotui doctor`.")
            self.ends_as = RunState.FAILED
        deviations = tuple(supervisor.deviations)
        outcome = replace(outcome, what=" ".join(sentences), deviations=deviations, outages=supervisor.outages)
        return supervisor.complete(outcome)

    @property
    def _nodes(self) -> list[str]:
        """The nodes that can run a command or a query. Those that are lost or will be fenced come last."""
        supervisor = self._supervisor
        avoided = supervisor.nodes_with(DeviationKind.NODE_LOST, DeviationKind.NODE_UNREACHABLE)
        avoided |= supervisor.assumed.resets
        return sorted(supervisor.assumed.pacemaker_names, key=lambda name: name in avoided)

    @property
    def _shell(self) -> Shell:
        if not self._nodes:
            raise WorkError("No node with Pacemaker is reachable.")
        return self._supervisor.shells.shell(self._nodes[0])

    async def _wait[T](self, what: str, limit: float, work: Coroutine[object, object, T]) -> T:
        return await self._supervisor.waits.wait(what, limit, work)

    async def _run_steps(self) -> Outcome:
        plan = self._plan
        self._before = await read_first_history(self._supervisor.shells, self._nodes)
        if plan.scripts:
            await self._report(SECRETS, self._write_scripts())
            await self._report(POWER, self._wait("the fence devices", _POWER_LIMIT, self._query_power()))
        differences: tuple[Difference, ...] = ()
        for step in plan.steps:
            await self._supervisor.check_services()
            if self._stop.requested or self._supervisor.is_disturbed:
                raise HaltedError("The change was stopped.", changed="")
            differences = await self._report(step.name, self._run_step(step))
            await self._supervisor.check_clients()
        differences = await self._verify(differences)
        if plan.unused_scripts:
            left = await self._report(CLEAN_UP, self._delete_scripts())
        else:  # the plan does not know the scripts of an unreachable node
            left = _describe_left_scripts(list(self._supervisor.shells.errors))
        if not differences:
            self.ends_as = RunState.DONE
            return Outcome(RolloutStatus.DONE, f"{plan.result} {left}".rstrip(), next_step=plan.next_step)
        self.ends_as = RunState.FAILED
        sentences = [difference.sentence for difference in differences[:_MAX_SENTENCES]]
        what = " ".join(("The result differs from the plan.", *sentences, plan.result, left)).rstrip()
        next_step = "Run `corotui doctor` to check the resources. The change itself is in effect."
        return Outcome(RolloutStatus.FAILED, what, next_step=next_step, differences=differences, ran_all_steps=True)

    async def _report[T](self, step: str, work: Coroutine[object, object, T]) -> T:
        self._steps.report_step(step, ProgressState.RUNNING)
        try:
            result = await work
        except CorotuiError:
            self._steps.report_step(step, ProgressState.FAILED)
            raise
        self._steps.report_step(step, ProgressState.DONE)
        return result

    async def _write_scripts(self) -> None:
        scripts = self._plan.scripts

        async def write(node: str) -> str:
            for script in scripts:
                if node in script.nodes:
                    await write_secret_script(self._supervisor.shells.shell(node), script.path, script.content)
            return ""

        nodes = dict.fromkeys(node for script in scripts for node in script.nodes)
        (await self._steps.on_nodes(SECRETS, nodes, write)).raise_first()

    async def _query_power(self) -> None:
        """Query the devices as Pacemaker will run them, which is through the scripts."""
        devices = [device for step in self._plan.steps for device in step.edit.writes]
        drafts = [draft_device(device.name, device.agent, device.parameters, {}) for device in devices]
        matrix = await query_devices(self._supervisor.shells, self._plan.nodes, drafts, self._plan.assumed.pacemaker)
        for refusal in power_refusals(matrix):
            raise RefusedError(refusal.what, next_step=refusal.next_step)

    async def _run_step(self, step: FencingStep) -> tuple[Difference, ...]:
        cib = await self._write(step.edit, step)
        await self._clear_failures(step.edit, cib)
        return await self._wait("Pacemaker to finish its actions", IDLE_LIMIT, self._until_idle(step, cib))

    async def _write(self, edit: FenceEdit, step: FencingStep | None = None) -> CibCopy:
        """Make one update, and return the CIB before it. With `step`, the update must still have the planned effect."""
        tries = 0
        while True:
            shell = self._shell
            cib = await fetch_cib(shell, live_only=True)
            if step is not None and fencing_basis(cib) != step.basis:
                raise RefusedError("Someone else has changed the fencing configuration.", next_step=_PLAN_AGAIN)
            await self._ask_guard(edit, Direction.ROLLBACK if step is None else Direction.FORWARD, cib)
            after = with_fence_edit(cib, edit)
            try:
                self._is_write_unknown = True
                await update_configuration(shell, cib, after)
            except CibChangedError:
                self._is_write_unknown = False
                self._guard.revoke()
                tries += 1  # resource agents change permanent node attributes, which is harmless
                if tries == _TRIES:
                    raise
            except CommandError as error:
                self._is_write_unknown = error.returncode in UNCONFIRMED_CODES
                raise
            else:
                self._is_write_unknown = False
                self._written.append(edit)
                return cib

    async def _ask_guard(self, edit: FenceEdit, direction: Direction, cib: CibCopy) -> None:
        """Ask the guard about exactly the CIB that the update will replace. Raises RefusedError."""
        scenario = Scenario(edits_fencing=edit)
        outlook = None
        with suppress(WorkError):
            outlook = Outlook(cib, await simulate(self._shell, cib, scenario), ())
        clearance = await self._guard.check(GuardedStep(scenario, direction), LiveCluster.of(self._supervisor, outlook))
        self._guard.admit(clearance)

    async def _clear_failures(self, edit: FenceEdit, before: CibCopy) -> None:
        """Clear the earlier failures of the edited devices. They would block a start, or outlive a removed device."""
        for name in dict.fromkeys(failure.resource for failure in before.history.failures):
            if name in edit.device_names:
                await self._shell.run(
                    command("crm_resource", "--cleanup", f"--resource={name}"), privileged=True, timeout=120
                )

    async def _until_idle(self, step: FencingStep, before: CibCopy) -> tuple[Difference, ...]:
        """Wait until Pacemaker is idle, and return what differs from the plan. Raises WorkError if a device fails."""
        supervisor = self._supervisor
        written = [device.name for device in step.edit.writes]
        stopped = list(step.running)
        differences: tuple[Difference, ...] = ()
        idle_since = None
        observe = partial(observe_first, supervisor.shells, self._nodes, Scenario())
        async for now in observations_until_idle(observe, supervisor.waits, _PAUSE):
            if now is not None:
                _raise_device_failure(now.cib, before, written)
            if now is None or _is_working(now, step.edit.device_names):
                differences = (Difference(DifferenceKind.UNVERIFIED),)
                idle_since = None
                continue
            state = now.simulation.before
            running = {device.name for device in state.fence_devices if device.nodes}
            stopped = [name for name in step.running if name not in running]
            differences = tuple(placement_differences(step.expectation, state)) if step.expectation else ()
            if step.edit.enables not in (None, now.cib.config.is_fencing_enabled):
                differences += (Difference(DifferenceKind.NO_EFFECT),)
            idle_since = idle_since or time.monotonic()
            if not (differences or stopped) or supervisor.is_disturbed or time.monotonic() - idle_since >= AGENT_LIMIT:
                break
        if stopped:
            raise WorkError(f"Pacemaker did not start {format_list(stopped, most=_MAX_SENTENCES)}.")
        return differences

    async def _verify(self, known: tuple[Difference, ...]) -> tuple[Difference, ...]:
        """Add the failures, interruptions and fencings that the polls have missed."""
        expectation = self._plan.steps[-1].expectation if self._plan.steps else None
        if expectation is None or not self._before.node_time:
            return known
        after = await read_first_history(self._supervisor.shells, self._nodes)
        return tuple(dict.fromkeys(history_differences(expectation, self._plan.impact, self._before, after, known)))

    async def _delete_scripts(self) -> str:
        """Delete the scripts that the live CIB does not use. Return a sentence if some may be left."""
        shells = self._supervisor.shells
        used = used_secret_paths(await fetch_cib(self._shell, live_only=True))
        left = []
        for node in shells.by_node:
            try:
                await delete_unused_scripts(shells.shell(node), used)
            except CorotuiError:
                left.append(node)
        return _describe_left_scripts(left)

    async def _after_error(self, error: CorotuiError) -> Outcome:
        """Roll back, unless the cluster is disturbed or its state is unknown. Fencing is never disabled here."""
        plan = self._plan
        is_halted = isinstance(error, HaltedError)
        is_interrupted = is_halted and not self._supervisor.is_disturbed
        status = RolloutStatus.INTERRUPTED if is_interrupted else RolloutStatus.FAILED
        place = f"{error.node}: " if error.node else ""
        what = f"{place}{error.what.rstrip('.')}."
        has_enabled = any(edit.enables or edit.ends_standby for edit in self._written)  # resources rely on the devices
        can_restore = plan.inverse is not None and not (is_halted or has_enabled or self._is_write_unknown)
        if self.has_changed_cib and not can_restore:
            return Outcome(status, f"{what} The change is not finished.", next_step=_RECOVER)
        try:
            left = await self._report(UNDO, self._roll_back()) if self._written or plan.scripts else ""
        except CorotuiError as second:
            what += f" The rollback failed too. {second.what.rstrip('.')}."
            return Outcome(RolloutStatus.FAILED, what, next_step="Run `corotui recover --undo`.")
        self.ends_as = RunState.UNDONE
        restored = "The previous configuration was restored." if self._written else "The CIB was not changed."
        return Outcome(status, f"{what} {restored} {left}".rstrip(), next_step=error.next_step)

    async def _roll_back(self) -> str:
        inverse = self._plan.inverse
        if self._written and inverse is not None:
            edit = replace(inverse, enables=None)
            await self._write(edit)
            await self._wait("the devices to stop", IDLE_LIMIT, self._until_no_operation())
            await self._clear_failures(edit, await fetch_cib(self._shell, live_only=True))
        return await self._delete_scripts() if self._plan.scripts else ""

    async def _until_no_operation(self) -> None:
        """Wait for the starts that still use the failed parameters, so that their failures are cleared too."""
        async for _ in attempts(IDLE_LIMIT, _PAUSE):
            if not (await fetch_cib(self._shell, live_only=True)).history.has_pending_operations:
                return


def _describe_left_scripts(nodes: list[str]) -> str:
    if not nodes:
        return ""
    return f"Unused password scripts may be left in {SECRET_DIRECTORY} on {format_list(nodes, most=_MAX_SENTENCES)}."


def _is_working(now: Outlook, devices: Collection[str]) -> bool:
    """True if Pacemaker has work left. A simulation omits the actions on devices, but records their results."""
    upcoming = now.simulation.cib.history.operations - now.cib.history.operations
    return now.is_busy or bool(now.simulation.actions) or any(item.resource in devices for item in upcoming)


def _raise_device_failure(now: CibCopy, before: CibCopy, devices: Collection[str]) -> None:
    for failure in now.history.failures:
        if failure.resource in devices and failure not in before.history.failures:
            raise WorkError(
                f"The device {failure.resource} failed its {failure.task} in Pacemaker.",
                node=failure.node,
                next_step=f"Run `journalctl -t pacemaker-fenced` on {failure.node} to see the agent's error.",
            )
