"""Finishes, rolls back or abandons an interrupted change."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from corotui.directory.directory import Directory
from corotui.errors import RefusedError
from corotui.rollout.approval import Approved
from corotui.rollout.change.kind import Interrupted, KindOfChange
from corotui.rollout.execute import forget, recovery
from corotui.rollout.execute.forget import ForgetPlan
from corotui.rollout.execute.run import rollout_nodes
from corotui.rollout.history.journal import Journal
from corotui.rollout.model import Outcome
from corotui.rollout.plan.recovery import RecoveryPlan
from corotui.rollout.qdevice.execute import interrupted_change
from corotui.rollout.qdevice.request import Algorithm, DeviceRequest
from corotui.ssh.fanout import Shells
from corotui.workflow import earlier_files
from corotui.workflow.local_state import LocalState
from corotui.workflow.node_shells import NodeShells
from corotui.workflow.operations import Operations
from corotui.workflow.rollout import Rollout


@dataclass
class Recovery(Operations):
    """Recovers an interrupted rollout, action or reboot. A change of the quorum device has its own plan."""

    directory: Directory
    shells: NodeShells
    local: LocalState
    rollout: Rollout
    kinds: Sequence[KindOfChange[Any]]  # Any: each kind has its own type of record

    def _find(self) -> tuple[KindOfChange[Any], Interrupted[Any]] | None:
        with Journal(self.directory) as journal:
            run = journal.unfinished_run()
            for kind in self.kinds:
                if run is not None and (record := kind.read_record(run.plan)) is not None:
                    return kind, Interrupted(run.id, run.title, record, journal.entries(run.id))
        return None

    @property
    def needs_all_nodes(self) -> bool:
        return self._find() is None

    async def plan(self, *, undo: bool = False) -> RecoveryPlan:
        """Return how the interrupted rollout would be recovered. `undo` forces a rollback."""
        async with self.store.busy("planning the recovery"):
            if found := self._find():
                return await found[0].plan_recovery(found[1], undo=undo)
            return await recovery.plan_recovery(await self._open_shells(), self.directory, undo=undo)

    async def execute(self, approved: Approved[RecoveryPlan]) -> Outcome:
        """Run an approved recovery. Raises PlanChangedError if the plan is out of date."""
        async with self.store.busy("recovering the interrupted change"):
            if found := self._find():
                return await found[0].recover(approved, partial(self.plan, undo=approved.plan.undo))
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
        return DeviceRequest(change.node(self.directory.read_cluster().ssh), algorithm)

    async def plan_forget(self) -> ForgetPlan:
        """Return the state that each node would be left in if the interrupted rollout were abandoned."""
        async with self.store.busy("checking what the interrupted change left on the nodes"):
            return await forget.plan_forget(await self.shells.open(), self.directory)

    async def forget(self, approved: Approved[ForgetPlan], why: str = "") -> Outcome:
        """Abandon the interrupted rollout without changing any node. Unreachable nodes are skipped."""
        async with self.store.busy("closing the interrupted change"):
            work = forget.forget(approved, await self.shells.open(), self.directory, self.store.report, why=why)
            outcome = await self.rollout.track("Closing", work)
            earlier_files.settle(self.directory)
            return outcome

    async def _open_shells(self) -> Shells:
        with Journal(self.directory) as journal:
            others = rollout_nodes(journal)
        return await self.shells.open(list(dict.fromkeys((*self.state.node_names, *others))))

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
            )
        finally:
            note = earlier_files.settle(self.directory)
            self.local.reload_files()
        return replace(outcome, what=f"{outcome.what} {note}".rstrip())
