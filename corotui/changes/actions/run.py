"""Runs the steps of an everyday action under supervision."""

import asyncio
import math
import time
from collections.abc import Coroutine
from contextlib import suppress
from dataclasses import replace
from functools import partial

from corotui.changes.actions.lease import MoveLease
from corotui.changes.actions.model import APPLIED, RELEASE, ActionPlan, ActionStep
from corotui.changes.actions.requests import MaintenanceRequest
from corotui.changes.actions.result import (
    ActionResult,
    describe_result,
    is_in_effect,
    repeated_failures,
)
from corotui.changes.actions.target import MoveTarget
from corotui.cluster.events import Note, ProgressState
from corotui.cluster.phrasing import format_list
from corotui.engine.guard import Guard, GuardedStep
from corotui.engine.observe.deviations import Deviation, DeviationKind
from corotui.engine.observe.history_check import History, history_differences, newly_fenced, read_first_history
from corotui.engine.observe.service_checks import ClientChecks
from corotui.engine.observe.settling import AGENT_LIMIT, IDLE_LIMIT, observations_until_idle
from corotui.engine.observe.supervision import Supervised, Supervisor
from corotui.engine.observe.waits import HaltedError
from corotui.engine.obstacle import StepObstacle
from corotui.engine.outcome import Outcome
from corotui.engine.predict.expectation import Difference, DifferenceKind, placement_differences
from corotui.engine.predict.sample import Sample
from corotui.engine.record.steps import JournaledRun
from corotui.engine.step_effect import LiveCluster, Outlook, observe_first
from corotui.errors import CommandError, CorotuiError, WorkError
from corotui.ssh.fanout import StopRequest, attempts
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.commands import scenario_commands
from corotui.stack.pacemaker.moves import MoveConstraint, lifetime_of, move_constraints, read_expiries
from corotui.stack.pacemaker.placement import constraint_subject, hosts_of
from corotui.stack.pacemaker.scenario import Scenario
from corotui.stack.pacemaker.status import Pacemaker

_RECOVERED_AFTER = 10.0
"""Seconds for which the service of a failed move must work, if Pacemaker is still busy with the failed instance."""
_PAUSE = 1.0
_TOO_LATE = (
    "The switchover has begun, and reversing it would prolong the outage. corotui will remove the constraint when the "
    "switchover is complete, or if the target fails. Interrupt again to stop waiting."
)
_COMMAND_LIMIT = 120.0
_QUERY_LIMIT = 45.0


class ActionRun:
    """One action in progress.

    The caller holds the locks and ends the run in the journal, so an action can be one part of a longer change.
    """

    def __init__(
        self, plan: ActionPlan, steps: JournaledRun, guard: Guard, stop: StopRequest, clients: ClientChecks
    ) -> None:
        assert plan.expected_ring is not None
        self._plan = plan
        self._steps = steps
        self._guard = guard
        self._stop = stop
        watched = Supervised(
            plan.assumed, plan.expected_ring, plan.impact.down_services, reaction="", on_sample=self._watch_target
        )
        if isinstance(plan.request, MaintenanceRequest) and plan.request.is_on:
            clients = ClientChecks()  # the emergency brake changes no service, and a hung check must not delay it
        self._supervisor = Supervisor(watched, steps.shells, steps.report, stop, clients)
        self._lease = MoveLease(self._supervisor.shells, lambda: self._nodes)
        self._is_blind = False  # True if the last query has failed
        self._result = ActionResult()
        self._before = History()
        self._target: MoveTarget | None = None
        self._is_pinned = False  # True while the constraints of a move may exist
        self._release_now = asyncio.Event()
        self._applied_at = math.inf
        self._is_past_abort = False
        self.obstacle: StepObstacle | None = None
        """Why the guard has refused the action."""

    @property
    def has_changed(self) -> bool:
        """True if a command may have changed Pacemaker's settings."""
        return self._result.has_changed

    @property
    def needs_recovery(self) -> bool:
        """True if a constraint may be left, or if it is unknown whether a command has run."""
        return self._result.needs_recovery

    async def run(self) -> Outcome:
        """Run the steps, and compare the result with the plan. A failure does not skip the release of a move."""
        supervisor = self._supervisor
        if isinstance(self._plan.request, MaintenanceRequest):
            await supervisor.expect_maintenance(None)
        async with supervisor.watching(), self._lease.renewing():
            cib = await self._check_cluster()
            if cib is not None:
                self._target = MoveTarget.of_plan(self._plan, cib)
                self._is_pinned = self._target is not None
                if self._plan.is_continuation and not self._plan.gives_up:
                    earlier = move_constraints(cib.config, self._plan.moved_resource)
                    self._lease.hold(read_expiries(cib, earlier), lifetime_of(cib, self._plan.moved_resource))
                for step in self._plan.steps:
                    await self._run_step(step, cib)
            with suppress(HaltedError):
                await self._confirm_nodes()
                if self._result.has_changed and not supervisor.waits.abandoned:
                    await supervisor.check_clients()
            with suppress(HaltedError):
                await self._wait("the state of the services", _QUERY_LIMIT, self._verify())
        result = replace(
            self._result,
            deviations=tuple(supervisor.deviations),
            is_disturbed=supervisor.is_disturbed,
            outages=supervisor.outages,
            state=None if supervisor.is_blind or supervisor.last is None else supervisor.last.state,
            unverified_nodes=tuple(supervisor.unverified_nodes()),
            timed_out=supervisor.waits.timed_out,
            abandoned=supervisor.waits.abandoned,
        )
        return supervisor.complete(describe_result(self._plan, result))

    @property
    def _has_given_up(self) -> bool:
        return self._release_now.is_set() or self._plan.gives_up

    @property
    def _nodes(self) -> list[str]:
        """The nodes that can run a command or a query, those without a known problem first."""
        supervisor = self._supervisor
        avoided = supervisor.nodes_with(DeviationKind.NODE_LOST, DeviationKind.NODE_UNREACHABLE)
        if self._target is not None and self._has_given_up:
            avoided.add(supervisor.assumed.own_name(self._target.node))
        preferred = {node for node, _ in self._plan.commands}
        if self._result.has_changed and supervisor.last is not None:
            preferred = {supervisor.last.state.asked}  # a connection that drops packets takes long to fail
        return sorted(supervisor.assumed.pacemaker_names, key=lambda name: (name in avoided, name not in preferred))

    @property
    def _clock_sources(self) -> list[str]:
        """The nodes for the first query. For a move, the DC is first."""
        assumed = self._supervisor.assumed
        if not self._plan.moved_resource or assumed.pacemaker is None:
            return self._nodes
        controller = assumed.own_name(assumed.pacemaker.dc)
        return sorted(self._nodes, key=lambda name: name != controller)

    async def _wait[T](self, what: str, limit: float, work: Coroutine[object, object, T]) -> T:
        """Wait for `work`. While a move has constraints, `_watch_interruption` handles the first Ctrl+C."""
        unless = self._release_now if self._is_pinned else None
        return await self._supervisor.waits.wait(what, limit, work, unless=unless, is_patient=self._is_pinned)

    def _watch_target(self, sample: Sample) -> None:
        """End the waits of a move as soon as its target fails. The constraints would make Pacemaker try it again."""
        if self._target is None or not self._is_pinned or self._has_given_up:
            return
        if setback := self._target.setback(sample.state, sample.cib):
            self._give_up(setback)
        elif self._stop.interruptions:
            self._watch_interruption(self._target, sample.state)

    def _watch_interruption(self, target: MoveTarget, state: Pacemaker) -> None:
        """Abort the move, unless finishing it is the faster way to a working service."""
        if target.is_reached(state) or target.is_switching_over(state):
            if not self._is_past_abort:
                self._steps.report(Note(text=_TOO_LATE, is_warning=True))
            self._is_past_abort = True
        elif not self._is_past_abort and time.monotonic() - self._applied_at >= target.reaction_time(state):
            self._result.is_aborted = True
            self._release_now.set()

    def _give_up(self, setback: str) -> None:
        self._result.setback = setback
        self._release_now.set()

    async def _check_cluster(self) -> CibCopy | None:
        """Return the current CIB, or None if the action must not begin."""
        supervisor = self._supervisor
        what = "the check of the nodes that will take over" if self._plan.impact.data else "the state of the resources"
        try:
            await supervisor.waits.wait(what, _QUERY_LIMIT, self._read_start())
        except HaltedError:
            return None
        if supervisor.last is None:
            supervisor.record([Deviation(DeviationKind.UNKNOWN)])
            return None
        # A failure is one more reason to remove the constraints of an earlier move.
        only_releases = self._plan.moved_resource and not self._plan.steps[0].scenario.adds_constraints
        if self._stop.requested or self.obstacle or (supervisor.is_disturbed and not only_releases):
            return None
        return supervisor.last.cib

    async def _read_start(self) -> None:
        self._before = await read_first_history(self._supervisor.shells, self._clock_sources)
        if self._before.node_time:
            self._lease.set_clock(self._before.node_time)
        # The constraints of a move expire, so a refusal to remove them would only delay their end.
        if not self._plan.is_continuation:
            cluster = LiveCluster(self._supervisor.shells, self._supervisor.assumed, self._nodes)
            self.obstacle = await self._guard.ask(GuardedStep(self._plan.steps[0].scenario), cluster)
        await self._supervisor.check_services()

    async def _run_step(self, step: ActionStep, cib: CibCopy) -> None:
        steps = self._steps
        if step.name == RELEASE and not await self._may_release(step):
            self._result.needs_recovery = True
            self._lease.release()
            await self._lift_ban(step, cib)
            return
        if step.name == RELEASE:
            self._is_pinned = False
            self._lease.release()
        steps.report_step(step.name, ProgressState.RUNNING)
        try:
            await self._run_commands(step, cib)
        except CorotuiError as error:
            is_unknown = not isinstance(error, CommandError)
            self._result.errors += (error,)
            self._result.needs_recovery = is_unknown or step.name == RELEASE
            steps.report_step(step.name, ProgressState.FAILED, detail=error.what)
            return
        self._applied_at = time.monotonic()
        self._result.needs_recovery = bool(step.scenario.adds_constraints)
        steps.journal.add_entries(steps.run_id, step.name, ProgressState.RUNNING, ("",), APPLIED)
        await self._follow_pacemaker(step)

    async def _may_release(self, step: ActionStep) -> bool:
        """Wait until the constraints can be removed. False if it is unknown whether the switchover is over.

        A removal in the middle of a switchover makes Pacemaker switch back, because the former primary still has the
        highest promotion score. With PAF, that promotion fails. The removal is then left to `recover`.
        """
        if self._has_given_up:
            return True
        waits = self._supervisor.waits
        with suppress(HaltedError):
            if self._result.errors:  # the command may have taken effect anyway
                await self._wait("Pacemaker to finish its actions", IDLE_LIMIT, self._until_idle(self._plan.steps[0]))
            if not waits.abandoned and not self._is_blind:
                await self._wait("the placement to be stable", IDLE_LIMIT, self._until_stable(step))
        if self._release_now.is_set():
            return True
        if waits.abandoned:
            return False
        if self._is_blind and step.expectation is None:  # the operator has accepted a plan without a simulation
            sample = await self._supervisor.check_services()
            self._is_blind = sample is None or sample.state.in_transition
        if self._is_blind and not self._result.differences:
            self._result.differences = (Difference(DifferenceKind.UNVERIFIED),)
        return not self._is_blind

    async def _follow_pacemaker(self, step: ActionStep) -> None:
        """Wait for Pacemaker's reaction to a step, and report the step's result."""
        report = partial(self._steps.report_step, step.name)
        try:
            differences = await self._wait("Pacemaker to finish its actions", IDLE_LIMIT, self._until_idle(step))
        except HaltedError:
            differences = None
        if self._is_pinned and self._result.setback:
            report(ProgressState.FAILED, detail=self._result.setback)
            return
        if differences is None:
            report(ProgressState.DONE, detail="did not wait for Pacemaker")
            return
        if step.name == RELEASE and Difference(DifferenceKind.NO_EFFECT) in differences:
            self._result.needs_recovery = True
        if self._result.is_as_planned and differences:
            self._result.differences = differences
            report(ProgressState.FAILED, detail="the result differs from the plan")
        elif Difference(DifferenceKind.UNVERIFIED) in differences:
            report(ProgressState.FAILED, detail="Pacemaker is still busy or is not responding")
        else:  # after an earlier failure, a step cannot reach its planned state
            report(ProgressState.DONE, detail="" if self._has_given_up else "Pacemaker is idle")

    async def _lift_ban(self, step: ActionStep, cib: CibCopy) -> None:
        """Remove the ban of a move that is left to `recover`. Unlike the preference, it can keep the service down."""
        ban = MoveConstraint(self._plan.moved_resource, "", is_ban=True).name
        if ban in step.scenario.removes_constraints:
            try:
                await self._run_commands(replace(step, scenario=Scenario(removes_constraints=(ban,))), cib)
            except CorotuiError as error:
                self._result.errors += (error,)

    async def _run_commands(self, step: ActionStep, cib: CibCopy) -> None:
        """Run the commands of a step. Only the removal of constraints is repeated on other nodes after an error."""
        now = self._lease.now
        lines = list(scenario_commands(step.scenario, cib, now))
        if constraints := step.scenario.adds_constraints:
            lifetime = lifetime_of(cib, self._plan.moved_resource)
            self._lease.hold([constraint.expiry(now, lifetime) for constraint in constraints], lifetime)
        nodes = self._nodes if step.name == RELEASE else self._nodes[:1]
        failure: CorotuiError = WorkError("No node with Pacemaker is reachable", changed="")
        for name in nodes:
            try:
                shell = self._supervisor.shells.shell(name)
                self._result.has_changed = True
                for line in lines:
                    (await shell.run(line, privileged=True, timeout=_COMMAND_LIMIT)).expect()
            except CorotuiError as error:
                failure = error
            else:
                return
        raise failure

    async def _observe(self, scenario: Scenario) -> Outlook | None:
        now = await observe_first(self._supervisor.shells, self._nodes, scenario)
        self._is_blind = now is None
        if now is not None:
            self._watch_target(now.sample)
        return now

    async def _until_idle(self, step: ActionStep) -> tuple[Difference, ...]:
        """Wait until two successive queries show an idle Pacemaker, and return how its state differs from the plan."""
        supervisor = self._supervisor
        differences: tuple[Difference, ...] = ()
        idle_since = None
        unrecovered_at = time.monotonic()
        async for now in observations_until_idle(partial(self._observe, Scenario()), supervisor.waits, _PAUSE):
            if now is None or not self._has_recovered(step, now):
                unrecovered_at = time.monotonic()
            elif time.monotonic() - unrecovered_at >= _RECOVERED_AFTER:
                return ()
            if now is None or now.is_busy or now.simulation.actions:
                differences = (Difference(DifferenceKind.UNVERIFIED),)
                idle_since = None
                continue
            failures = repeated_failures(step.scenario, now.cib)
            differences = (*failures, *self._misplaced(step, now))
            is_effective = is_in_effect(step.scenario, now.simulation.before, now.cib)
            if not is_effective:
                differences += (Difference(DifferenceKind.NO_EFFECT),)
            if idle_since is None:
                idle_since = time.monotonic()
                continue
            if self._is_pinned and await self._is_blocking_services():
                break
            has_failed = bool(failures) or supervisor.is_disturbed or not self._result.is_as_planned
            may_recover = bool(supervisor.downtime.unplanned) and not failures
            if not differences or (has_failed and not may_recover) or time.monotonic() - idle_since >= AGENT_LIMIT:
                break
        return differences

    def _has_recovered(self, step: ActionStep, now: Outlook) -> bool:
        """True if a move was given up, its service works, and Pacemaker has only other instances left to handle."""
        if self._target is None or self._is_pinned or not self._has_given_up or self._supervisor.downtime.unplanned:
            return False
        state = now.simulation.before
        service = self._target.service(state)
        if service is None or not service.is_working or not is_in_effect(step.scenario, state, now.cib):
            return False
        hosts = hosts_of(service, state)
        return not any(action.interrupts and action.node in hosts for action in now.simulation.actions)

    async def _is_blocking_services(self) -> bool:
        """Give the move up if an idle Pacemaker leaves a service down that it would run without the constraints."""
        down = self._supervisor.downtime.unplanned
        released = await self._observe(self._plan.steps[-1].scenario) if down else None
        if released is not None and not released.is_busy and not self._has_given_up:
            gained = _working(released.simulation.after) - _working(released.simulation.before)
            if blocked := sorted(gained.intersection(down)):
                self._give_up(f"its constraint kept {format_list(blocked)} down")
        return self._has_given_up

    def _misplaced(self, step: ActionStep, now: Outlook) -> tuple[Difference, ...]:
        if step.expectation is None:
            return ()
        return tuple(placement_differences(step.expectation, now.simulation.before))

    async def _until_stable(self, step: ActionStep) -> None:
        """Wait until the removal of the constraints would cause no unplanned interruption, or for IDLE_LIMIT."""
        removal = Scenario(removes_constraints=step.scenario.removes_constraints)
        async for _ in attempts(IDLE_LIMIT, _PAUSE):
            now = await self._observe(removal)
            if step.expectation is None:
                return
            if now is None:
                continue
            if self._is_down(now):
                return  # the removal may be what a service that is down needs
            interrupts = any(action.interrupts for action in now.simulation.actions)
            if not interrupts or not any(placement_differences(step.expectation, now.simulation.after)):
                return

    def _is_down(self, now: Outlook) -> bool:
        services = now.simulation.before.services
        return any(constraint_subject(item) == self._plan.moved_resource and not item.is_working for item in services)

    async def _confirm_nodes(self) -> None:
        """Query all nodes before a success is reported. Pacemaker lists a dead node until corosync has missed it."""
        supervisor = self._supervisor
        if not self._result.has_changed or not self._result.is_as_planned:
            return
        if supervisor.is_disturbed or supervisor.waits.abandoned:
            return
        if not await self._wait("all nodes to respond", _QUERY_LIMIT, supervisor.check_members()):
            settled = self._until_idle(self._plan.steps[-1])
            self._result.differences = await self._wait("Pacemaker to finish its actions", IDLE_LIMIT, settled)

    async def _verify(self) -> None:
        """Query the final state, and add the failures, interruptions and fencings that the polls have missed."""
        supervisor = self._supervisor
        final = await supervisor.check_services()
        last = self._plan.steps[-1]
        expectation = last.expectation
        if not self._result.has_changed or supervisor.waits.abandoned or not self._before.node_time:
            return
        after = await read_first_history(supervisor.shells, self._nodes)
        if supervisor.is_disturbed:
            fenced = set(map(supervisor.assumed.own_name, newly_fenced(self._before, after)))
            unplanned = sorted(fenced - supervisor.assumed.resets)
            supervisor.record(Deviation(DeviationKind.FENCING, nodes=(name,)) for name in unplanned)
        elif expectation is not None and not self._has_given_up:
            known = self._result.differences
            if not known and final is not None:
                known = tuple(placement_differences(expectation, final.state))
                if self._result.is_as_planned and not is_in_effect(last.scenario, final.state, final.cib):
                    known += (Difference(DifferenceKind.NO_EFFECT),)
            found = history_differences(expectation, self._plan.impact, self._before, after, known)
            failing = supervisor.assumed.expected_failures
            announced = [Difference(DifferenceKind.FAILED, resource, (node,)) for resource, node in failing]
            self._result.differences = tuple(item for item in dict.fromkeys(found) if item not in announced)


def _working(state: Pacemaker) -> set[str]:
    return {service.name for service in state.services if service.is_working}
