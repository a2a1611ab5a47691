"""Recovers an interrupted change: first the rollout, then the quorum device change that it was part of."""

from __future__ import annotations

from dataclasses import dataclass

from corotui.directory import Directory
from corotui.errors import RefusedError
from corotui.rollout.qdevice.execute import interrupted_change
from corotui.rollout.qdevice.plan import Algorithm
from corotui.workflow.operations import Operations
from corotui.workflow.qdevice import Qdevice
from corotui.workflow.rollout import Rollout


@dataclass
class Recovery(Operations):
    """Finishes or rolls back an interrupted change."""

    directory: Directory
    rollout: Rollout
    qdevice: Qdevice

    async def recover(self, *, undo: bool = False) -> None:
        """Finish or roll back the interrupted change; `undo` forces the rollback.

        An interrupted addition of a quorum device is continued. With `undo`, or if the addition had failed and was
        being rolled back, the device is removed instead. An interrupted removal can only be finished.
        """
        change = interrupted_change(self.directory)
        if change is not None and change.action == "remove" and undo:
            raise RefusedError(
                "Removing the quorum device was interrupted, which can only be finished.",
                next_step=f"`corotui recover` finishes it; `corotui qdevice add {change.host}` adds the device again.",
            )
        await self.rollout.recover_transaction(undo=undo)
        if change is None or self.state.error:
            return
        if change.action == "add" and not undo and not change.undo_began:
            algorithm = Algorithm(change.algorithm) if change.algorithm else None
            await self.qdevice.add(change.node(self.directory.read_cluster().ssh), algorithm)
        else:
            await self.qdevice.remove()
