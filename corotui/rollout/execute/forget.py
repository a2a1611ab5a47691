"""Closes an interrupted change that can be neither finished nor rolled back."""

from __future__ import annotations

from dataclasses import dataclass

from corotui.cluster.events import EventSink, ignore_event
from corotui.directory import Directory
from corotui.errors import RefusedError
from corotui.rollout.approval import Approved, Fingerprint, raise_if_changed
from corotui.rollout.execute.recovery import describe_files
from corotui.rollout.history.journal import (
    SEE_DIFFERENCES,
    Journal,
    RunRecord,
    nothing_interrupted,
)
from corotui.rollout.history.plan_json import plan_from_json
from corotui.rollout.impact import NO_IMPACT, Impact
from corotui.rollout.members import PARKED_SUFFIX
from corotui.rollout.model import (
    Outcome,
    RolloutStatus,
)
from corotui.rollout.node.snapshot import take_snapshot
from corotui.rollout.overrides import Refusal
from corotui.ssh.fanout import Shells, on_each


@dataclass(frozen=True, slots=True)
class ForgetPlan:
    """What closing an interrupted rollout leaves behind."""

    title: str
    """The rollout, for people."""
    left: tuple[tuple[str, str], ...]
    """(node, what is there), each node of the rollout."""
    run_id: int = 0
    """The journal's ID of the interrupted change."""
    impact: Impact = NO_IMPACT
    failed_checks: tuple[Refusal, ...] = ()

    @property
    def fingerprint(self) -> Fingerprint:
        """Everything that the plan depends on."""
        return {"the journal": self.run_id, **{f"the state of {node}": what for node, what in self.left}}

    @property
    def sentences(self) -> tuple[str, ...]:
        """What is left on each node, one sentence a node."""
        return tuple(f"{node}: {what}." for node, what in self.left)


_UNKNOWN = "another version of corotui worked on it, so what is there is not known"


_LEAVING = (
    "it was to leave: corosync may be stopped and disabled there, its files renamed to names that end with "
    f"{PARKED_SUFFIX}-…"
)


async def plan_forget(shells: Shells, directory: Directory) -> ForgetPlan:
    """Return what `forget` would leave on each node. The plan has no title if no rollout was interrupted.

    A node that does not answer is part of it, and so is each node where the plan cannot be read.
    """
    with Journal(directory) as journal:
        record = journal.unfinished_run()
        return ForgetPlan("", ()) if record is None else await _preview(shells, record, journal)


async def _preview(shells: Shells, record: RunRecord, journal: Journal) -> ForgetPlan:
    try:
        plan = plan_from_json(record.plan, b"")
    except RefusedError:
        nodes = dict.fromkeys(entry.node for entry in journal.entries(record.id) if entry.node)
        return ForgetPlan(record.title, tuple((node, _UNKNOWN) for node in nodes), record.id)

    async def describe(name: str) -> str:
        snapshot = await take_snapshot(shells.shell(name), key_path=plan.key_path)
        return describe_files(plan, plan.node(name), snapshot)

    results = await on_each(plan.names, describe)
    left = [
        (name, found if isinstance(found, str) else f"it does not answer ({found.what}), so what is there is not known")
        for name, found in results.by_node.items()
    ]
    left += [(name, _LEAVING) for name in plan.members.leaving_names]
    return ForgetPlan(record.title, tuple(left), record.id)


async def forget(
    approved: Approved[ForgetPlan],
    shells: Shells,
    directory: Directory,
    report: EventSink = ignore_event,
    *,
    why: str = "",
) -> Outcome:
    """Closes the interrupted rollout of this directory as forgotten: the journal keeps who, when, why and what is left.

    No node is changed: the next rollout removes the staged files. Raises LockedError if another corotui works on this
    directory.
    """
    with directory.lock("forgetting", report) as held, Journal(directory) as journal:
        record = journal.unfinished_run()
        if record is None:
            return nothing_interrupted(directory)
        found = await _preview(shells, record, journal)
        raise_if_changed(approved.plan.fingerprint, found.fingerprint)
        journal.forget(record.id, held.holder.operator, why, found.left)
    return Outcome(
        RolloutStatus.FORGOTTEN,
        f"{record.title} is closed as forgotten. The nodes stay as they are.",
        problems=dict(found.left),
        next_step=SEE_DIFFERENCES,
    )
