"""Abandons an interrupted change that can be neither finished nor rolled back."""

from __future__ import annotations

from dataclasses import dataclass

from corotui.cluster.events import EventSink, ignore_event
from corotui.directory.directory import Directory
from corotui.errors import RefusedError
from corotui.pacemaker.moves import MOVE_LIFETIME, MOVE_PREFIX
from corotui.rollout.actions.record import read_record
from corotui.rollout.approval import Approved, Fingerprint, raise_if_changed
from corotui.rollout.execute.recovery import describe_files
from corotui.rollout.history.journal import (
    HA,
    SEE_DIFFERENCES,
    Journal,
    RunRecord,
    nothing_interrupted,
)
from corotui.rollout.history.plan_json import plan_from_json
from corotui.rollout.impact import NO_IMPACT, Impact
from corotui.rollout.members import REMOVED_SUFFIX
from corotui.rollout.model import Outcome
from corotui.rollout.node.snapshot import take_snapshot
from corotui.rollout.overrides import Refusal
from corotui.rollout.reboot.record import read_reboot
from corotui.rollout.reboot.result import describe_leftovers
from corotui.rollout.status import RolloutStatus
from corotui.ssh.fanout import Shells, on_each


@dataclass(frozen=True, slots=True)
class ForgetPlan:
    """The state that the nodes are left in if an interrupted rollout is abandoned without recovery."""

    title: str
    """The title of the rollout."""
    left: tuple[tuple[str, str], ...]
    """A (node, description of its state) pair for each node of the rollout."""
    run_id: int = 0
    """The journal's ID of the interrupted change."""
    impact: Impact = NO_IMPACT
    failed_checks: tuple[Refusal, ...] = ()

    @property
    def fingerprint(self) -> Fingerprint:
        """A summary of the plan's inputs. Comparing two summaries shows whether the plan is out of date."""
        return {"the journal": self.run_id, **{f"the state of {node}": what for node, what in self.left}}

    @property
    def sentences(self) -> tuple[str, ...]:
        """One sentence per node, describing the state in which the abandoned rollout leaves the node."""
        return tuple(f"{node}: {what}." for node, what in self.left)


_UNKNOWN = "the state is unknown, because another corotui version ran the rollout"


_CONSTRAINT_LEFT = (
    f"a constraint named {MOVE_PREFIX}… may be left, which loses its effect {MOVE_LIFETIME // 60} minutes after the "
    "move began; the next move of the service removes it"
)


_LEAVING = (
    "the node was being removed, so corosync may be stopped and disabled, and its files may have the suffix "
    f"{REMOVED_SUFFIX}-…"
)


async def plan_forget(shells: Shells, directory: Directory) -> ForgetPlan:
    """Return the state in which `forget` would leave each node. The plan's title is "" if nothing was interrupted.

    Unreachable nodes are included, as are the nodes of a plan that cannot be read.
    """
    with Journal(directory) as journal:
        record = journal.unfinished_run()
        return ForgetPlan("", ()) if record is None else await _preview(shells, record, journal)


async def _preview(shells: Shells, record: RunRecord, journal: Journal) -> ForgetPlan:
    if record.leftovers is not None:
        return ForgetPlan(record.title, record.leftovers, record.id)
    action = read_record(record.plan)
    if action is not None:
        state = _CONSTRAINT_LEFT if action.moved_resource else "the action may or may not be in effect"
        return ForgetPlan(record.title, (("Pacemaker", state),), record.id)
    reboot = read_reboot(record.plan)
    if reboot is not None:
        return ForgetPlan(record.title, describe_leftovers(reboot), record.id)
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
        (name, found if isinstance(found, str) else f"the state is unknown, because the query failed ({found.what})")
        for name, found in results.by_node.items()
    ]
    left += [(name, _LEAVING) for name in plan.members.leaving_names]
    if plan.proxmox and (pause := plan.proxmox.ha_pause) and journal.step_began(record.id, HA):
        left.append(("Proxmox HA", f"may still be paused; resume it with `{'; '.join(pause.resume_commands)}`"))
    return ForgetPlan(record.title, tuple(left), record.id)


async def forget(
    approved: Approved[ForgetPlan],
    shells: Shells,
    directory: Directory,
    report: EventSink = ignore_event,
    *,
    why: str = "",
) -> Outcome:
    """Abandon the interrupted rollout, and record the operator, time, reason and node states in the journal.

    No node is changed. The next rollout deletes the staged files. Raises LockedError if another corotui holds the
    directory lock.
    """
    with directory.lock("forgetting", report) as held, Journal(directory) as journal:
        record = journal.unfinished_run()
        if record is None:
            return nothing_interrupted(directory)
        found = await _preview(shells, record, journal)
        raise_if_changed(approved.plan.fingerprint, found.fingerprint)
        journal.forget(record.id, held.holder.operator, why, found.left)
    keeps_files = record.allows_repairs or read_record(record.plan) is not None
    return Outcome(
        RolloutStatus.FORGOTTEN,
        f"{record.title} was closed without being finished or rolled back. The nodes were left as they are.",
        problems=dict(found.left),
        next_step="Run `corotui status` to check the resources." if keeps_files else SEE_DIFFERENCES,
    )
