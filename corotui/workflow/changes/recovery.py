"""Finishes, rolls back or abandons an interrupted change."""

from dataclasses import replace
from functools import partial
from typing import Any

from corotui.changes.config.execute import forget, recovery
from corotui.changes.config.execute.forget import ForgetPlan
from corotui.changes.config.execute.run import rollout_nodes
from corotui.changes.config.members import MemberRegistry, MemberState
from corotui.changes.quorum_device.execute import interrupted_change
from corotui.changes.quorum_device.request import Algorithm, DeviceRequest
from corotui.classes import dataclass
from corotui.cluster.events import Note
from corotui.directory.directory import Directory
from corotui.engine.approve.approval import Approved
from corotui.engine.approve.inheritance import with_inheritance
from corotui.engine.approve.recovery_plan import RecoveryAction, RecoveryPlan
from corotui.engine.kind import KindOfChange
from corotui.engine.outcome import Outcome
from corotui.engine.record.interrupted import Kinds, Recoverable, next_to_recover, read_foreign, read_own
from corotui.engine.record.journal import Journal, RunRecord
from corotui.engine.record.recorder import close_ended_elsewhere
from corotui.engine.record.takeover import refuse_missing_readiness
from corotui.engine.record.unfinished import foreign_changes, read_node_changes
from corotui.errors import RefusedError
from corotui.monitor.changes.record import RecordedChange, damage_findings, newest_record
from corotui.ssh.fanout import Shells
from corotui.workflow.changes import earlier_files
from corotui.workflow.changes.other_sources import other_sources
from corotui.workflow.changes.rollout import Rollout
from corotui.workflow.local_state import LocalState
from corotui.workflow.node_shells import NodeShells
from corotui.workflow.operations import Operations


@dataclass
class Recovery(Operations):
    """Recovers a change of one of `kinds`, or a rollout. A change of the quorum device has its own plan."""

    directory: Directory
    shells: NodeShells
    local: LocalState
    rollout: Rollout
    kinds: Kinds

    async def catch_up(self) -> None:
        """Close the changes that another directory has ended, and update nodes that missed the end of a change."""
        nodes = await read_node_changes(await self.shells.open())
        for finding in damage_findings(nodes):
            self.store.report(Note(text=finding.what, is_warning=True))
        records = [node.record for node in nodes]
        newest = newest_record(records)
        with Journal(self.directory) as journal:
            close_ended_elsewhere(journal, newest, self.store.report)
            is_idle = not journal.unfinished_runs() and not foreign_changes(journal, newest)
        if is_idle and any(record.changes for record in records):
            await self.shells.update_record()
        self.store.update(**self.local.read_journal())

    async def needs_all_nodes(self) -> bool:
        """True unless the interrupted change is of a kind during which a node may be down."""
        return not isinstance(await self._find(), Recoverable)

    async def _find(self) -> Recoverable | RunRecord | None:
        """Return the change to recover. A rollout is returned as its run."""
        shells = await self.shells.open()
        found = await next_to_recover(self.directory, shells)
        if isinstance(found, RecordedChange):
            return await read_foreign(found, shells, self.kinds)
        if found is None:
            return None
        return read_own(found, self.directory, self.kinds) or found

    async def plan(self, *, undo: bool = False) -> RecoveryPlan:
        """Return how the interrupted change would be recovered. `undo` forces a rollback.

        Raises RefusedError if only another directory can recover it.
        """
        async with self.store.busy("planning the recovery"):
            found = await self._find()
            if found is None:
                return RecoveryPlan(undo=undo)
            if isinstance(found, RunRecord):
                sources = other_sources(self.directory, self.state.cluster)
                return await recovery.plan_recovery(
                    await self._open_shells(), self.directory, undo=undo, sources=sources
                )
            plan = await found.kind.plan_recovery(found.change, undo=undo)
            if found.takeover is None:
                with Journal(self.directory) as journal:
                    return with_inheritance(plan, journal.run(plan.run_id).plan)
            takeover = found.takeover
            checks = plan.failed_checks
            if any(service.interruption_count for service in plan.impact.services) or plan.impact.restarted:
                checks += tuple(refuse_missing_readiness(takeover, self.state.cluster.ready_commands))
            notes = (takeover.change.summary.details, "This directory will take it over.", *takeover.warnings)
            return replace(plan, takeover=takeover, failed_checks=checks, sentences=(*notes, *plan.sentences))

    def _kind_of(self, plan: RecoveryPlan) -> KindOfChange[Any] | None:
        if plan.action is RecoveryAction.NONE:
            return None
        with Journal(self.directory) as journal:
            saved = journal.run(plan.run_id).plan if plan.takeover is None else plan.takeover.plan
        return next((kind for kind in self.kinds if kind.read_record(saved) is not None), None)

    async def execute(self, approved: Approved[RecoveryPlan]) -> Outcome:
        """Run an approved recovery. Raises PlanChangedError if the plan is out of date."""
        async with self.store.busy("recovering the interrupted change"):
            kind = self._kind_of(approved.plan)
            if kind is not None:
                return await kind.recover(approved, partial(self.plan, undo=approved.plan.undo))
            outcome = await self.rollout.track("Recovery", self._recover(approved, await self._open_shells()))
            await self.rollout.refresh_after(outcome)
            return outcome

    def device_request(self, *, undo: bool = False) -> DeviceRequest | None:
        """Return the request that recovers an interrupted change of the quorum device, or None if there is none.

        An interrupted addition continues. With `undo`, or if the addition had failed and was being rolled back, the
        device is removed instead. An interrupted removal can only be finished.
        """
        change = interrupted_change(self.directory)
        if change is None:
            return None
        if change.action == "remove" and undo:
            raise RefusedError(
                "An interrupted removal of the quorum device cannot be rolled back.",
                next_step=f"Finish it with `corotui recover`, then run `corotui qdevice add {change.host}`.",
            )
        if change.action == "remove" or undo or change.undo_began:
            return DeviceRequest()
        algorithm = Algorithm(change.algorithm) if change.algorithm else None
        return DeviceRequest(change.node(self.directory.read_cluster().ssh), algorithm, is_resumed=True)

    async def plan_forget(self) -> ForgetPlan:
        """Return the state that each node would be left in if the interrupted rollout were abandoned."""
        async with self.store.busy("checking what the interrupted change left on the nodes"):
            return await forget.plan_forget(await self.shells.open(), self.directory, self.kinds)

    async def forget(self, approved: Approved[ForgetPlan], why: str = "") -> Outcome:
        """Abandon the interrupted rollout without changing any node. Unreachable nodes are skipped."""
        async with self.store.busy("closing the interrupted change"):
            work = forget.forget(
                approved, await self.shells.open(), self.directory, self.store.report, why=why, kinds=self.kinds
            )
            outcome = await self.rollout.track("Closing", work)
            earlier_files.settle(self.directory)
            return outcome

    async def _open_shells(self) -> Shells:
        with Journal(self.directory) as journal:
            others = rollout_nodes(journal)
        shells = await self.shells.open(list(dict.fromkeys((*self.state.node_names, *others))))
        records = MemberRegistry(self.directory).records()
        dead = await self.shells.opening([record.node.name for record in records if record.state is MemberState.DEAD])
        return Shells({**dead.by_node, **shells.by_node})

    async def _recover(self, approved: Approved[RecoveryPlan], shells: Shells) -> Outcome:
        """Recover the rollout, then restore the local cluster.toml and corosync.conf unless the nodes were updated.

        The restore happens here because the process that wrote the new files into the cluster directory may have
        exited.
        """
        try:
            outcome = await recovery.recover(
                approved,
                shells,
                self.directory,
                self.store.report,
                stop=self.store.stop_request,
                callbacks=self.rollout.callbacks(approved.prompted),
                sources=other_sources(self.directory, self.state.cluster),
            )
        finally:
            note = earlier_files.settle(self.directory)
            self.local.reload_files()
        return replace(outcome, what=f"{outcome.what} {note}".rstrip())
