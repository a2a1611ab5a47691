"""Plans and runs changes to fencing: the installation of an agent, and the addition and removal of devices."""

from collections.abc import Mapping
from functools import partial

from corotui.changes.fence_devices.addition import plan_addition, read_family
from corotui.changes.fence_devices.agents import AgentChoices, find_agents, plan_installation
from corotui.changes.fence_devices.execute import execute_fencing, resume_fencing
from corotui.changes.fence_devices.form import FenceForm
from corotui.changes.fence_devices.inputs import FencingInputs, read_inputs
from corotui.changes.fence_devices.leftovers import read_fencing_leftovers
from corotui.changes.fence_devices.model import FencingPlan
from corotui.changes.fence_devices.record import FencingRecord, read_fencing_record
from corotui.changes.fence_devices.recovery import plan_fencing_recovery
from corotui.changes.fence_devices.removal import plan_removal
from corotui.changes.fence_devices.requests import AddDevicesRequest, FencingRequest, InstallAgentRequest
from corotui.classes import dataclass
from corotui.directory.directory import Directory
from corotui.engine.approve.admission import refuse_unfinished
from corotui.engine.approve.approval import Approved
from corotui.engine.approve.recovery_plan import RecoveryPlan
from corotui.engine.approve.refusal import Refusal
from corotui.engine.change import run_change
from corotui.engine.kind import CheckedRecord, Interrupted, Leftovers, PlanRecovery
from corotui.engine.outcome import Outcome
from corotui.engine.predict.situation import take_situation
from corotui.errors import RefusedError
from corotui.stack.pacemaker.fence_edit import FenceEdit
from corotui.workflow.changes.rollout import Rollout
from corotui.workflow.node_shells import NodeShells
from corotui.workflow.operations import Operations
from corotui.workflow.state import Step


@dataclass
class FenceDevices(Operations):
    """Sets up fencing in three parts: choose an agent, install it, and plan its devices from the filled form."""

    directory: Directory
    shells: NodeShells
    rollout: Rollout

    async def agents(self) -> AgentChoices:
        """Return the agents that suit the platform, and those that are installed."""
        async with self.store.busy("listing the fence agents"):
            shells = await self.rollout.open_with_facts()
            return await find_agents(shells.for_nodes(shells.ok) if shells.ok else shells, self.state.facts)

    async def form(self, agent: str, name: str = "") -> FenceForm:
        """Return an agent's form. Raises RefusedError if the agent is not installed, or Pacemaker is not running."""
        async with self.store.busy(f"reading the parameters of {agent}"):
            inputs = await self._read_inputs()
            if isinstance(inputs, Refusal):
                raise RefusedError(inputs.what, next_step=inputs.next_step, codes=(inputs.code,))
            return (await read_family(agent, name, inputs)).form

    async def plan(self, request: FencingRequest) -> FencingPlan:
        """Return the plan for a request. Changes nothing, but queries the power state from the planned devices.

        Raises UsageError for an invalid request, and the error of a member that is unreachable.
        """
        async with self.store.busy("planning the change to fencing"):
            inputs = await refuse_unfinished(self.directory, await self.shells.open()) or await self._read_inputs()
            if isinstance(inputs, Refusal):
                return FencingPlan(request, failed_checks=(inputs,))
            if isinstance(request, InstallAgentRequest):
                return await plan_installation(request, inputs.shells, self.state.cluster, self.state.facts)
            if isinstance(request, AddDevicesRequest):
                return await plan_addition(request, inputs)
            return await plan_removal(request, inputs)

    async def execute(self, approved: Approved[FencingPlan]) -> Outcome:
        """Run an approved plan. Raises PlanChangedError if the plan is out of date."""
        plan = approved.plan
        async with self.store.busy("changing fencing"):
            site = self.shells.site(await self.shells.open())
            work = execute_fencing(approved, site, partial(self.plan, plan.request))
            return await self.rollout.track(plan.title, work, steps=plan.step_names, shown_in=Step.FENCING)

    async def plan_recovery(self, change: Interrupted[FencingRecord], *, undo: bool) -> RecoveryPlan:
        """Return the plan that finishes or rolls back an interrupted change."""
        return await plan_fencing_recovery(change, await self._read_inputs(), undo=undo)

    async def recover(self, approved: Approved[RecoveryPlan], plan_again: PlanRecovery) -> Outcome:
        site = self.shells.site(await self.shells.open())
        resume = partial(resume_fencing, approved.plan)
        work = run_change(approved, plan_again, site, resume, reason="recovery", nodes=site.shells.ok)
        return await self.rollout.track("Recovery", work, steps=())

    def read_record(self, saved: Mapping[str, object]) -> FencingRecord | None:
        return read_fencing_record(saved)

    def check_takeover(self, record: FencingRecord) -> CheckedRecord:
        if not record.edits or (record.inverse is None and len(record.edits) > 1):
            raise ValueError("the edits are neither an addition nor a removal")
        for edit in record.edits[1:]:  # the plan of a recovery describes only these two
            if edit not in (FenceEdit(enables=True), FenceEdit(ends_standby=edit.ends_standby)):
                raise ValueError("a later edit does more than enable fencing or end a standby")
        restores_parameters = record.inverse is not None and bool(record.inverse.writes)
        return CheckedRecord(record.to_json(), request=record, has_hidden_values=restores_parameters)

    async def leftovers(self, change: Interrupted[FencingRecord]) -> Leftovers:
        states = await read_fencing_leftovers(change.record, await self.shells.open())
        return Leftovers(states, "Run `corotui review` to check that each node can be fenced.")

    async def _read_inputs(self) -> FencingInputs | Refusal:
        shells = await self.rollout.open_with_facts()
        state = self.state
        situation = await take_situation(shells, state.cluster, state.conf, state.facts, list(shells.ok))
        return await read_inputs(situation, shells)
