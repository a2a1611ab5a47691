"""Abandons an interrupted change that can be neither finished nor rolled back."""

from __future__ import annotations

from dataclasses import dataclass, replace

from corotui.cluster.events import EventSink, ignore_event
from corotui.directory.directory import Directory
from corotui.errors import RefusedError
from corotui.pacemaker.status import MAINTENANCE_OFF
from corotui.rollout.actions.record import read_record
from corotui.rollout.actions.recovery import describe_abandoned
from corotui.rollout.approval import Approved, Fingerprint, raise_if_changed
from corotui.rollout.execute.recovery import describe_files
from corotui.rollout.execute.run import is_in_maintenance
from corotui.rollout.fencing.leftovers import read_fencing_leftovers
from corotui.rollout.fencing.record import read_fencing_record
from corotui.rollout.history.journal import (
    HA,
    SEE_DIFFERENCES,
    Journal,
    RunRecord,
    RunSubject,
    nothing_interrupted,
)
from corotui.rollout.history.plan_json import plan_from_json
from corotui.rollout.impact import NO_IMPACT, Impact
from corotui.rollout.members import REMOVED_SUFFIX
from corotui.rollout.model import Outcome
from corotui.rollout.node.snapshot import take_snapshot
from corotui.rollout.overrides import Refusal
from corotui.rollout.qdevice.execute import is_device_change_in_progress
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
    next_step: str = "Run `corotui status` to check the resources."

    @property
    def fingerprint(self) -> Fingerprint:
        """A summary of the plan's inputs. Comparing two summaries shows whether the plan is out of date."""
        return {"the journal": self.run_id, **{f"the state of {node}": what for node, what in self.left}}

    @property
    def sentences(self) -> tuple[str, ...]:
        """One sentence per node, describing the state in which the abandoned rollout leaves the node."""
        return tuple(f"{node}: {what}." for node, what in self.left)


_UNKNOWN = "the state is unknown, because another corotui version ran the rollout"


_LEAVING = (
    "the node was being removed, so corosync may be stopped and disabled, and its files may have the suffix "
    f"{REMOVED_SUFFIX}-…"
)


_MAINTENANCE_LEFT = f"maintenance mode may still be on, so no resource is recovered; end it with `{MAINTENANCE_OFF}`"


_DEVICE_LEFT = (
    "Quorum device",
    (
        "its certificates, its service and its section in corosync.conf may exist on only some nodes, and it may not "
        "vote; staged files may be left on any node"
    ),
)


async def plan_forget(shells: Shells, directory: Directory) -> ForgetPlan:
    """Return the state in which `forget` would leave each node. The plan's title is "" if nothing was interrupted.

    Unreachable nodes are included, as are the nodes of a plan that cannot be read.
    """
    device_run = _interrupted_device_run(directory)
    with Journal(directory) as journal:
        return await _preview(shells, journal, device_run)


def _interrupted_device_run(directory: Directory) -> RunRecord | None:
    """Call this without the directory lock, which would make a killed run look alive."""
    with Journal(directory, RunSubject.QUORUM_DEVICE) as journal:
        run = journal.unfinished_run()
    if run is None or is_device_change_in_progress(run, directory):
        return None
    return run


async def _preview(shells: Shells, journal: Journal, device_run: RunRecord | None) -> ForgetPlan:
    """A change of the quorum device is a run of its own, and its rollout may be unfinished too."""
    plan = ForgetPlan("", ())
    if record := journal.unfinished_run():
        plan = await _preview_run(shells, record, journal)
    if device_run is None:
        return plan
    return replace(
        plan,
        title=device_run.title,
        left=(*plan.left, _DEVICE_LEFT),
        run_id=plan.run_id or device_run.id,
        next_step="Run `corotui qdevice status`, then add or remove the device again.",
    )


async def _preview_run(shells: Shells, record: RunRecord, journal: Journal) -> ForgetPlan:
    if record.leftovers is not None:
        return ForgetPlan(record.title, record.leftovers, record.id)
    action = read_record(record.plan)
    if action is not None:
        return ForgetPlan(record.title, (("Pacemaker", describe_abandoned(action)),), record.id)
    reboot = read_reboot(record.plan)
    if reboot is not None:
        return ForgetPlan(record.title, describe_leftovers(reboot), record.id)
    fencing = read_fencing_record(record.plan)
    if fencing is not None:
        next_step = "Run `corotui review` to check that each node can be fenced."
        return ForgetPlan(record.title, await read_fencing_leftovers(fencing, shells), record.id, next_step=next_step)
    left = await _read_rollout_leftovers(shells, record, journal)
    if is_in_maintenance(journal.entries(record.id)):
        left.append(("Pacemaker", _MAINTENANCE_LEFT))
    return ForgetPlan(record.title, tuple(left), record.id, next_step=SEE_DIFFERENCES)


async def _read_rollout_leftovers(shells: Shells, record: RunRecord, journal: Journal) -> list[tuple[str, str]]:
    try:
        plan = plan_from_json(record.plan, b"")
    except RefusedError:
        nodes = dict.fromkeys(entry.node for entry in journal.entries(record.id) if entry.node)
        return [(node, _UNKNOWN) for node in nodes]

    async def describe(name: str) -> str:
        snapshot = await take_snapshot(shells.shell(name), key_path=plan.key_path)
        node = plan.node(name)
        clauses = [describe_files(plan, node, snapshot)]
        if node.was_running and not snapshot.running:
            clauses.append("corosync is stopped")
        if node.pacemaker and not snapshot.pacemaker.running:
            clauses.append("Pacemaker is stopped")
        return "; ".join(clauses)

    results = await on_each(plan.names, describe)
    left = [
        (name, found if isinstance(found, str) else f"the state is unknown, because the query failed ({found.what})")
        for name, found in results.by_node.items()
    ]
    left += [(name, _LEAVING) for name in plan.members.leaving_names]
    if plan.proxmox and (pause := plan.proxmox.ha_pause) and journal.step_began(record.id, HA):
        left.append(("Proxmox HA", f"may still be paused; resume it with `{'; '.join(pause.resume_commands)}`"))
    return left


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
    device_run = _interrupted_device_run(directory)
    with directory.lock("forgetting", report) as held, Journal(directory) as journal:
        found = await _preview(shells, journal, device_run)
        if not found.title:
            return nothing_interrupted(directory)
        raise_if_changed(approved.plan.fingerprint, found.fingerprint)
        for run in (journal.unfinished_run(), device_run):
            if run is not None:
                journal.forget(run.id, held.holder.operator, why, found.left)
    return Outcome(
        RolloutStatus.FORGOTTEN,
        f"{found.title} was closed without being finished or rolled back. The nodes were left as they are.",
        problems=dict(found.left),
        next_step=found.next_step,
    )
