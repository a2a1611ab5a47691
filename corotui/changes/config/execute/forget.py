"""Abandons an interrupted change that can be neither finished nor rolled back."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

from corotui.changes.config.execute.device_vote import query_device
from corotui.changes.config.execute.recovery import describe_files, nothing_interrupted
from corotui.changes.config.members import REMOVED_SUFFIX
from corotui.changes.config.plan_json import plan_from_json
from corotui.classes import dataclass
from corotui.cluster.events import EventSink, ignore_event
from corotui.cluster.phrasing import MAX_NAMES, format_list
from corotui.directory.directory import Directory
from corotui.engine.approve.approval import Approved, Fingerprint, raise_if_changed
from corotui.engine.approve.refusal import Refusal
from corotui.engine.kind import Leftovers
from corotui.engine.nodes.device_timer import UNIT
from corotui.engine.nodes.snapshot import take_snapshot
from corotui.engine.outcome import Outcome
from corotui.engine.predict.impact import NO_IMPACT, Impact
from corotui.engine.record.interrupted import Kinds, next_to_recover, read_foreign, read_own
from corotui.engine.record.journal import (
    HA,
    SEE_DIFFERENCES,
    Journal,
    RunRecord,
    RunState,
    RunSubject,
    is_in_maintenance,
    is_in_progress,
)
from corotui.engine.record.recorder import locked
from corotui.engine.site import Site
from corotui.engine.status import RolloutStatus
from corotui.errors import RefusedError
from corotui.monitor.changes.record import RecordedChange
from corotui.monitor.quorum_device.qdevice import QdeviceReport
from corotui.ssh.fanout import Shells, StopRequest, on_each
from corotui.stack.pacemaker.status import MAINTENANCE_OFF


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
    next_step: str = ""
    foreign_id: str = ""
    """The ID of the change in the nodes' record, if it is that of another directory."""

    @property
    def fingerprint(self) -> Fingerprint:
        """A summary of the plan's inputs. Comparing two summaries shows whether the plan is out of date."""
        return {
            "the journal": (self.run_id, self.foreign_id),
            **{f"the state of {node}": what for node, what in self.left},
        }

    @property
    def sentences(self) -> tuple[str, ...]:
        """One sentence per node, describing the state in which the abandoned rollout leaves the node."""
        return tuple(f"{node}: {what}." for node, what in self.left)


_UNKNOWN = "the state is unknown, because another corotui version ran the rollout"


_UNKNOWN_ELSEWHERE = "daemons may be stopped, corosync.conf and the authkey may differ, and staged files may be left"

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


async def plan_forget(shells: Shells, directory: Directory, kinds: Kinds = ()) -> ForgetPlan:
    """Return the state in which `forget` would leave each node. The plan's title is "" if nothing was interrupted.

    Unreachable nodes are included, as are the nodes of a plan that cannot be read.
    """
    return await _preview(shells, directory, kinds, _interrupted_device_run(directory))


def _interrupted_device_run(directory: Directory) -> RunRecord | None:
    """Call this without the directory lock, which would make a killed run look alive."""
    with Journal(directory, RunSubject.QUORUM_DEVICE) as journal:
        run = journal.unfinished_run()
    if run is None or is_in_progress(run, directory):
        return None
    return run


async def _preview(shells: Shells, directory: Directory, kinds: Kinds, device_run: RunRecord | None) -> ForgetPlan:
    """A change of the quorum device is a run of its own, and its rollout may be unfinished too."""
    plan = ForgetPlan("", ())
    found = await next_to_recover(directory, shells)
    if isinstance(found, RecordedChange):
        left = await _foreign_leftovers(found, shells, kinds)
        return ForgetPlan(found.summary.title, left.states, next_step=left.next_step, foreign_id=found.id)
    if found is not None:
        left = await _own_leftovers(found, shells, directory, kinds)
        plan = ForgetPlan(found.title, left.states, found.id, next_step=left.next_step)
    if device_run is None:
        return plan
    return replace(
        plan,
        title=device_run.title,
        left=_with_device_states(plan.left, await query_device(shells)),
        run_id=plan.run_id or device_run.id,
        next_step="Run `corotui qdevice status`, then add or remove the device again.",
    )


def _with_device_states(
    left: Sequence[tuple[str, str]], reports: Sequence[QdeviceReport]
) -> tuple[tuple[str, str], ...]:
    """Add what each node has of the quorum device to its state."""
    states = dict(left)
    for report in reports:
        if report.error:
            clause = "it may lack the quorum device, or may not have loaded its corosync.conf"
        elif report.active == "active":
            clause = "corosync-qdevice is running"
        elif report.configured:
            clause = "corosync expects the device's votes, but corosync-qdevice is not running"
        else:
            clause = f"corosync has not loaded a quorum device; if it does, {UNIT}.timer may start corosync-qdevice"
        states[report.node] = f"{states[report.node]}; {clause}" if report.node in states else clause
    return (*states.items(), _DEVICE_LEFT)


async def _own_leftovers(run: RunRecord, shells: Shells, directory: Directory, kinds: Kinds) -> Leftovers:
    found = read_own(run, directory, kinds)
    if found is not None:
        return await found.kind.leftovers(found.change)
    with Journal(directory) as journal:
        left = await _read_rollout_leftovers(shells, run, journal)
        if is_in_maintenance(journal.entries(run.id)):
            left.append(("Pacemaker", _MAINTENANCE_LEFT))
    return Leftovers(tuple(left), SEE_DIFFERENCES)


async def _foreign_leftovers(change: RecordedChange, shells: Shells, kinds: Kinds) -> Leftovers:
    with suppress(RefusedError):
        found = await read_foreign(change, shells, kinds)
        return await found.kind.leftovers(found.change)
    summary = change.summary
    left = [(format_list(list(shells.by_node), most=MAX_NAMES), _UNKNOWN_ELSEWHERE)]
    left += [
        (node, "its update may be incomplete, and its stack starts only after a reboot") for node in summary.held_nodes
    ]
    left += [
        (node, "it may be in standby; use `corotui unstandby NODE`") for node in dict.fromkeys(summary.drained_nodes)
    ]
    if summary.holds_maintenance:
        left.append(
            ("Pacemaker", "maintenance mode may still be on; once all nodes run, use `corotui maintenance off`")
        )
    return Leftovers(tuple(left), "Run `corotui doctor`, which finds stopped daemons and differing files.")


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
    kinds: Kinds = (),
) -> Outcome:
    """Abandon the interrupted rollout, and record the operator, time, reason and node states in the journal.

    Only the nodes' record is changed. The next rollout deletes the staged files. Raises LockedError if another corotui
    holds a lock.
    """
    device_run = _interrupted_device_run(directory)
    site = Site(directory, shells, report, StopRequest())
    async with locked(site, "forgetting", shells.ok, is_optional=True) as recorder:
        found = await _preview(shells, directory, kinds, device_run)
        if not found.title:
            return nothing_interrupted(directory)
        raise_if_changed(approved.plan.fingerprint, found.fingerprint)
        if found.foreign_id:
            recorder.close(found.foreign_id, RunState.FORGOTTEN)
            await recorder.require_saved()
        else:
            with Journal(directory) as journal:
                journal.forget(found.run_id, recorder.lock.holder.operator, why, found.left)
                if device_run is not None:
                    journal.forget(device_run.id, recorder.lock.holder.operator, why, found.left)
    return Outcome(
        RolloutStatus.FORGOTTEN,
        f"{found.title} was closed without being finished or rolled back. The nodes were left as they are.",
        problems=dict(found.left),
        next_step=found.next_step,
    )
