"""Plans and runs the everyday actions: standby, maintenance, move and cleanup."""

from collections.abc import Mapping
from dataclasses import replace
from functools import partial

from corotui.changes.actions.address_reach import check_reach
from corotui.changes.actions.execute import action_intent, execute_action, resume_action
from corotui.changes.actions.model import ActionPlan
from corotui.changes.actions.planner import plan_action
from corotui.changes.actions.record import ActionRecord, read_record
from corotui.changes.actions.recovery import describe_abandoned, plan_action_recovery
from corotui.changes.actions.requests import (
    ActionRequest,
    CleanupRequest,
    MaintenanceRequest,
    MoveRequest,
    StandbyRequest,
)
from corotui.classes import dataclass
from corotui.directory.directory import Directory
from corotui.engine.approve.approval import Approved
from corotui.engine.approve.conflicts import refuse_conflict
from corotui.engine.approve.recovery_plan import RecoveryPlan
from corotui.engine.change import run_change
from corotui.engine.kind import CheckedRecord, Interrupted, Leftovers, PlanRecovery
from corotui.engine.outcome import Outcome
from corotui.engine.predict.situation import Situation, take_situation
from corotui.engine.record.unfinished import find_unfinished, read_node_changes
from corotui.ssh.batch import QueryBatch
from corotui.ssh.fanout import Shells
from corotui.workflow.changes.rollout import Rollout
from corotui.workflow.node_shells import NodeShells
from corotui.workflow.operations import Operations
from corotui.workflow.state import AddressCheck, AddressMove

__all__ = [
    "ActionPlan",
    "ActionRequest",
    "Actions",
    "CleanupRequest",
    "MaintenanceRequest",
    "MoveRequest",
    "StandbyRequest",
]


@dataclass
class Actions(Operations):
    """Makes the plans of everyday actions, and runs approved plans."""

    directory: Directory
    shells: NodeShells
    rollout: Rollout

    async def plan(self, request: ActionRequest) -> ActionPlan:
        """Return the plan for a request. Changes nothing.

        Raises UsageError for an unknown node or service, and the error of a member that is unreachable.
        """
        async with self.store.busy("planning the action"), QueryBatch() as batch:
            shells = await self.shells.open()
            records = batch.start(read_node_changes(shells))
            situation = batch.start(self._take_situation(shells))
            changes = find_unfinished(self.directory, await records)
            refusal = refuse_conflict(changes, action_intent(request))
            if refusal is not None:
                return ActionPlan(request, failed_checks=(refusal,))
            plan = await plan_action(request, await situation, shells)
            return replace(plan, warnings=(*(change.finding.what for change in changes), *plan.warnings))

    async def execute(self, approved: Approved[ActionPlan]) -> Outcome:
        """Run an approved plan. Raises PlanChangedError if the plan is out of date."""
        plan = approved.plan
        async with self.store.busy("running the action"):
            site = self.shells.site(await self.shells.open())
            work = execute_action(approved, site, partial(self.plan, plan.request))
            return await self.rollout.track(plan.title, work, steps=[step.name for step in plan.steps])

    async def check_address(self, move: AddressMove) -> None:
        """Test whether the other nodes reach the first address, and store the result in `state.address_check`."""
        self.store.update(address_check=AddressCheck(move))
        reach = await check_reach(move.address, move.node, await self.shells.connected())
        self.store.update(address_check=AddressCheck(move, reach))

    async def plan_recovery(self, change: Interrupted[ActionRecord], *, undo: bool) -> RecoveryPlan:
        """Return the plan that finishes or reverts an interrupted action."""
        shells = await self.shells.open()
        return await plan_action_recovery(change, await self._take_situation(shells), shells, undo=undo)

    async def recover(self, approved: Approved[RecoveryPlan], plan_again: PlanRecovery) -> Outcome:
        site = self.shells.site(await self.shells.open())
        resume = partial(resume_action, approved.plan)
        work = run_change(approved, plan_again, site, resume, reason="recovery", nodes=site.shells.ok)
        return await self.rollout.track("Recovery", work, steps=())

    def read_record(self, saved: Mapping[str, object]) -> ActionRecord | None:
        return read_record(saved)

    def check_takeover(self, record: ActionRecord) -> CheckedRecord:
        return CheckedRecord(record.to_json(), request=record)

    async def leftovers(self, change: Interrupted[ActionRecord]) -> Leftovers:
        return Leftovers((("Pacemaker", describe_abandoned(change.record)),))

    async def _take_situation(self, shells: Shells) -> Situation:
        """Query the reachable nodes. A node that is down does not prevent an action, but an unreachable member does."""
        state = self.state
        facts = {node.name: node.facts for node in state.nodes if node.live and node.facts}
        return await take_situation(shells, state.cluster, state.conf, facts, list(shells.ok), gathers_basics=True)
