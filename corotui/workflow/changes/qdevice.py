"""Add and remove a quorum device, in an order that preserves quorum."""

import asyncio
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import replace
from functools import partial

from corotui.changes.config.directory_files import raise_if_directory_changed
from corotui.changes.config.execute.daemons import is_as_planned
from corotui.changes.config.execute.device_vote import query_device
from corotui.changes.config.execute.files import delete_abandoned_files
from corotui.changes.config.execute.run import BeforeCommit
from corotui.changes.config.link_detour import format_links
from corotui.changes.config.model import Plan
from corotui.changes.config.plan.device import device_host
from corotui.changes.quorum_device import execute
from corotui.changes.quorum_device.execute import DeviceChange, close_interrupted, query_host
from corotui.changes.quorum_device.plan import (
    CERTIFICATES,
    SERVICE,
    STEPS,
    DeviceConf,
    QdevicePlan,
    QnetdHost,
    algorithm_needed,
    choose_algorithm,
    cluster_addresses,
    count_votes,
    describe_lower_tolerance,
    describe_quorum,
    kept_algorithm,
    only_device_differs,
    quorum_of,
    raise_if_host_refused,
    raise_if_name_taken,
    raise_if_refused,
    steps_to_add,
    steps_to_remove,
    with_device,
    without_device,
)
from corotui.changes.quorum_device.request import DeviceRequest
from corotui.classes import dataclass
from corotui.cluster.events import Note, ProgressState
from corotui.cluster.model import Node
from corotui.conf.document import cluster_name, parse
from corotui.conf.effects import QuorumConfig
from corotui.directory.approvals import runnable_ready_commands
from corotui.directory.directory import Directory
from corotui.directory.lock import LockHolder
from corotui.engine.approve.approval import Approved, all_overrides, approve, verify
from corotui.engine.approve.overrides import Overrides
from corotui.engine.change import guard_without_journal
from corotui.engine.outcome import Outcome
from corotui.engine.record.journal import UNDO, Journal, RunState, RunSubject
from corotui.engine.record.qnetd_login import recorded_login
from corotui.engine.record.recorder import Recorder
from corotui.engine.record.steps import JournaledRun
from corotui.engine.requests import ConfRequest
from corotui.engine.status import RolloutStatus
from corotui.errors import CorotuiError, RefusedError, WorkError, known_errors
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.model import Ring
from corotui.monitor.overview.text import describe_votes
from corotui.monitor.query import query_ring
from corotui.monitor.quorum_device.qdevice import QdeviceReport
from corotui.ssh.fanout import Shells, StopRequest, on_nodes
from corotui.ssh.lock import lock_nodes
from corotui.ssh.shell import Shell
from corotui.workflow.changes.rollout import Rollout
from corotui.workflow.local_state import LocalState
from corotui.workflow.node_shells import NodeShells
from corotui.workflow.operations import Operations
from corotui.workflow.state import ProgressKind

_ADDING = "Adding the quorum device"
_REMOVING = "Removing the quorum device"


@dataclass(frozen=True, slots=True)
class _Snapshot:
    """The state of the cluster before a change of the quorum device."""

    conf: bytes
    """The directory's corosync.conf."""
    running_conf: bytes
    """The corosync.conf that the nodes are using."""
    cluster_name: str
    """The cluster's name in the directory's corosync.conf."""
    ring: Ring
    """The current membership and quorum."""
    reports: Sequence[QdeviceReport]
    """The quorum device status that each node reports."""
    directory_files: Mapping[str, str]
    """The sha256 of cluster.toml and corosync.conf in the cluster directory, by file name."""


@dataclass
class Qdevice(Operations):
    """Plans and executes changes of the quorum device."""

    directory: Directory
    shells: NodeShells
    local: LocalState
    rollout: Rollout

    async def query(self) -> tuple[Sequence[QdeviceReport], Ring]:
        """Return each node's quorum device report, and the cluster state."""
        async with self.store.busy("querying the quorum device"):
            shells = await self.shells.open()
            reports, ring = await asyncio.gather(query_device(shells), query_ring(shells, self.expected_ring))
            self.store.update(ring=ring)
        return reports, ring

    async def plan(self, request: DeviceRequest) -> QdevicePlan:
        """Return the plan to add or remove the quorum device. Raises RefusedError if the change is impossible."""
        async with self.store.busy("planning the change of the quorum device"):
            if request.host is None:
                return await self._plan_removing()
            async with self.shells.host(request.host) as qnetd:
                plan, _ = await self._plan_adding(request.host, qnetd, request)
                return plan

    async def execute(self, approved: Approved[QdevicePlan]) -> Outcome:
        """Run an approved plan. Raises PlanChangedError if the plan is out of date."""
        plan = approved.plan
        host = plan.request.host
        async with self.store.busy("removing the quorum device" if host is None else "adding the quorum device"):
            self.store.update(outcome=None)
            if plan.is_done:
                close_interrupted(self.directory)
                await self.shells.update_record()
                state = "There is no quorum device" if host is None else f"The quorum device on {plan.host} is voting"
                outcome = Outcome(RolloutStatus.NOTHING, f"{state}. Nothing was changed.", ring=self.state.ring)
            elif host is None:
                outcome = await self._remove(approved)
            else:
                outcome = await self._add(approved, host)
            self.store.update(outcome=outcome, ring=outcome.ring)
            return outcome

    async def _lock_and_verify(self, approved: Approved[QdevicePlan], locks: AsyncExitStack) -> Recorder:
        """Acquire the locks, add them to the exit stack `locks`, and check that the plan is still up to date."""
        recorder = await locks.enter_async_context(self.shells.locked("qdevice"))
        recorder.raise_conflicts()
        if approved.plan.rollout is not None:
            raise_if_directory_changed(self.directory, approved.plan.rollout.directory_files)
        await verify(approved, partial(self.plan, approved.plan.request))
        return recorder

    async def _add(self, approved: Approved[QdevicePlan], host: Node) -> Outcome:
        """Add the quorum device. On failure, the nodes are restored to their previous state."""
        plan = approved.plan
        change = DeviceChange("add", host.host, host.ssh, plan.request.algorithm or "")
        async with AsyncExitStack() as locks:
            recorder = await self._lock_and_verify(approved, locks)
            before = self.directory.read_conf()
            async with self.shells.host(host) as qnetd:
                found = await query_host(qnetd, plan.cluster_name)
                async with self._journaled(change, recorder) as run:
                    try:
                        async with locks:  # released before the rollout, which takes the locks itself
                            await self._prepare_device(run, qnetd, found, plan)
                        ring = await self._activate_device(run, approved)
                    except BaseException as error:
                        await self._undo_adding(run, approved, before, error)
                        raise
        what = f"The quorum device on {plan.host} is voting on all {len(plan.nodes)} nodes ({plan.algorithm})."
        return _done(what, ring)

    async def _remove(self, approved: Approved[QdevicePlan]) -> Outcome:
        plan = approved.plan
        async with AsyncExitStack() as locks:
            recorder = await self._lock_and_verify(approved, locks)
            async with self._journaled(DeviceChange("remove", plan.host), recorder) as run:
                try:
                    async with locks:  # released before the rollout, which takes the locks itself
                        if plan.stops_first:
                            await self._ask_to_stop(run, approved)
                            with self.store.progress(ProgressKind.ROLLOUT, _REMOVING, (SERVICE,)):
                                await execute.stop_device(run)
                    await self._roll_out_approved(approved)
                except BaseException as error:
                    if plan.stops_first:
                        await self._start_again(run)
                    if plan.stops_first and isinstance(error, RefusedError):
                        changed = "The removal is not finished. `corotui recover` continues it."
                        raise WorkError(
                            error.what, node=error.node, changed=changed, next_step=error.next_step
                        ) from error
                    raise
                if not plan.stops_first:
                    await self._stop(run)
                async with self.shells.locked("qdevice"):
                    await execute.end_certificates(run.shells, "remove")
                    # After a failed `qdevice add`, the rollout above has had nothing to do, and has deleted nothing.
                    (await on_nodes(run.shells, delete_abandoned_files)).raise_all()
                ring = await query_ring(run.shells, self._planned_ring(plan))
        if not is_as_planned(ring, self._planned_ring(plan)):
            raise WorkError(
                "Removed the quorum device, but the cluster is not healthy.",
                changed="",
                next_step="Run `corotui doctor` to find the cause.",
            )
        return _done(f"Removed the quorum device from all {len(plan.nodes)} nodes.", ring)

    async def _start_again(self, run: JournaledRun) -> None:
        """Restart corosync-qdevice after a failed attempt to remove the quorum device.

        A failure to start it is only reported, so that it does not hide the original error.
        """
        try:
            ring = await query_ring(run.shells, self.expected_ring)
            # After an incomplete rollback, the directory has the new file while the survivor still expects the vote.
            lacks_vote = not ring.quorate and any(view.is_responding for view in ring.nodes)
            if lacks_vote or device_host(self.directory.read_conf() or b""):
                await self._start_on_survivors(run, ring)
        except* CorotuiError as failure:
            reasons = "; ".join(map(str, known_errors(failure)))
            self.store.report(Note(text=f"Could not start the quorum device again: {reasons}"))

    async def _start_on_survivors(self, run: JournaledRun, ring: Ring) -> None:
        """Start the device where corosync runs. A lost node cannot be locked, and the others need the vote most."""
        running = [view.name for view in ring.nodes if view.reachable and view.running]
        async with self.shells.locked("qdevice", running):
            await execute.start_device(replace(run, shells=run.shells.for_nodes(running)))

    @asynccontextmanager
    async def _locked_progress(self, title: str, steps: Sequence[str] = STEPS) -> AsyncIterator[None]:
        """Hold the locks and show the progress of the quorum device change while the `async with` block runs."""
        with self.store.progress(ProgressKind.ROLLOUT, title, steps):
            async with self.shells.locked("qdevice"):
                yield

    async def _ask_to_stop(self, run: JournaledRun, approved: Approved[QdevicePlan]) -> None:
        """Raise WorkError unless the guard lets corosync-qdevice stop while corosync.conf has the device."""
        guard = guard_without_journal(approved, runnable_ready_commands(self.directory.path, self.state.cluster))
        if obstacle := guard.check_device_stop(await query_ring(run.shells, self.expected_ring)):
            raise WorkError(f"corosync-qdevice was not stopped, because {obstacle.reason}", changed="")

    async def _stop(self, run: JournaledRun) -> None:
        async with self._locked_progress(_REMOVING, (SERVICE,)):
            await execute.stop_device(run)

    async def _prepare_device(self, run: JournaledRun, qnetd: Shell, host: QnetdHost, plan: QdevicePlan) -> None:
        holder = LockHolder.this_process(self.directory.path, "qdevice")
        with self.store.progress(ProgressKind.ROLLOUT, _ADDING, STEPS):
            async with lock_nodes(Shells({host.name: qnetd}), holder):
                await execute.prepare(run, qnetd, host, plan, self.state.facts)
                await execute.make_certificates(run, qnetd, plan.cluster_name, cluster_addresses(self.state.facts))

    async def _activate_device(self, run: JournaledRun, approved: Approved[QdevicePlan]) -> Ring:
        plan = approved.plan
        if self.store.stop_requested():
            raise WorkError("Stopped before the configuration was changed.", changed="")
        await self._roll_out_approved(approved, execute.arm_timers)
        async with self._locked_progress(_ADDING):
            await execute.start_device(run, restarts=plan.replaces)
            ring = await execute.wait_for_vote(run, self._planned_ring(plan), plan.cluster_name)
            await execute.end_certificates(run.shells, "settle")
        return ring

    async def _undo_adding(
        self, run: JournaledRun, approved: Approved[QdevicePlan], before: bytes | None, error: BaseException
    ) -> None:
        """Roll back a failed addition of the quorum device (service, configuration and certificates).

        The result of the rollback is added to `error`.
        """
        problems: list[str] = []
        run.journal.add_entries(run.run_id, UNDO, ProgressState.RUNNING, ("",))
        try:
            await self._start_if_awaited(run)
            if run.journal.step_began(run.run_id, SERVICE) and not approved.plan.replaces:
                await self._ask_to_stop(run, approved)
                await self._stop(run)
            # A file that is neither the previous nor the planned one is an edit by someone else, and is not rolled out.
            current = self.directory.read_conf()
            planned = approved.plan.rollout and approved.plan.rollout.conf
            if before is not None and current != before and current == planned:
                rollback = await self.rollout.plan_request(ConfRequest(before, "Rollback of the quorum device"))
                overrides = approved.overrides | _finding_overrides(rollback)
                # The stop request that ended the change must not end its rollback.
                await self._roll_out(approve(rollback, overrides, prompted=False), StopRequest())
            if run.journal.step_began(run.run_id, CERTIFICATES):
                async with self.shells.locked("qdevice"):
                    await execute.end_certificates(run.shells, "put-back")
                    if approved.plan.replaces and not all(report.votes for report in await query_device(run.shells)):
                        await execute.start_device(run, restarts=True)  # it reads its certificates only at startup
        except (CorotuiError, ExceptionGroup) as failure:
            problems += [f"{e.node}: {e.what}" if e.node else e.what for e in known_errors(failure)] or [str(failure)]
        run.journal.end(run.run_id, RunState.OPEN if problems else RunState.UNDONE)
        execute.describe_rollback(error, problems)

    async def _start_if_awaited(self, run: JournaledRun) -> None:
        """Start the device if a lost node has left the others without quorum, because they already expect its votes."""
        if run.journal.step_began(run.run_id, SERVICE) or not run.journal.step_began(run.run_id, CERTIFICATES):
            return
        if not device_host(self.directory.read_conf() or b""):
            return
        ring = await query_ring(run.shells, self.expected_ring)
        if ring.quorate or all(view.reachable for view in ring.nodes):
            return
        if any(view.is_responding for view in ring.nodes):
            await self._start_on_survivors(run, ring)
            raise WorkError("corosync-qdevice was started, because the cluster needs its vote for quorum", changed="")

    async def _roll_out_approved(
        self, approved: Approved[QdevicePlan], before_commit: BeforeCommit | None = None
    ) -> None:
        shown = approved.plan.rollout
        assert shown is not None
        part = Approved(shown, approved.overrides | _finding_overrides(shown), approved.prompted)
        await self._roll_out(await self.rollout.plan_remainder(part, changed=""), before_commit=before_commit)

    async def _roll_out(
        self, approved: Approved[Plan], stop: StopRequest | None = None, before_commit: BeforeCommit | None = None
    ) -> None:
        """Roll out corosync.conf. Raises WorkError unless all nodes use the new file afterwards."""
        outcome = await self.rollout.execute(approved, stop=stop, before_commit=before_commit)
        if outcome.status not in (RolloutStatus.DONE, RolloutStatus.NOTHING):
            problems = "; ".join(f"{node}: {text}" for node, text in outcome.problems.items())
            raise WorkError(f"{outcome.what} {problems}".rstrip(), changed="")

    @asynccontextmanager
    async def _journaled(self, change: DeviceChange, recorder: Recorder) -> AsyncIterator[JournaledRun]:
        """Record a quorum device change in the journal while the block runs.

        If the block fails before it records the end of the change, the change is left unfinished for `recover`.
        """
        shells = await self.shells.open()
        shells.raise_all()
        with Journal(self.directory, RunSubject.QUORUM_DEVICE) as journal:
            run = JournaledRun(shells, journal, journal.begin(change.title, change.to_json()), self.store.report)
            try:
                with journal.left_open_on_error(run.run_id):
                    await recorder.save()
                    yield run
                journal.end(run.run_id, RunState.DONE)
            finally:
                await self.shells.update_record()  # the locks were released for the rollout

    async def _plan_adding(self, host: Node, qnetd: Shell, request: DeviceRequest) -> tuple[QdevicePlan, QnetdHost]:
        algorithm = request.algorithm
        snapshot = await self._take_snapshot()
        found = await query_host(qnetd, snapshot.cluster_name)
        raise_if_host_refused(found, self.state.facts, snapshot.cluster_name)
        has_used_host = recorded_login(self.directory, host.host) is not None
        raise_if_name_taken(
            found, self.state.facts, snapshot.reports, snapshot.cluster_name, has_used_host=has_used_host
        )
        count = len(self.state.nodes)
        chosen, reason = choose_algorithm(count)
        if algorithm is not None and algorithm is not chosen:
            reason = f"selected by you; for {count} nodes, corosync-qdevice(8) recommends {chosen.value}"
            chosen = algorithm
        present = device_host(snapshot.conf)
        if present and present != host.host:
            raise RefusedError(
                f"The cluster already has a quorum device on {present}.",
                next_step="Run `corotui qdevice remove` first.",
            )
        if present:
            chosen, reason = kept_algorithm(snapshot.conf, algorithm) or (chosen, reason)
        new = with_device(snapshot.conf, host.host, chosen) if not present else DeviceConf(snapshot.conf)
        plan, before, after = self._plan("add", host.host, snapshot, new)
        if warning := describe_lower_tolerance(before, after):
            # An algorithm in corosync.conf is the operator's choice too.
            if algorithm is None and not present and not request.is_resumed:
                raise algorithm_needed(chosen, before, after)
            plan = replace(plan, notes=(warning, *plan.notes))
        plan = replace(
            plan,
            algorithm=chosen.value,
            reason=reason,
            packages_missing=tuple(report.node for report in snapshot.reports if not report.installed),
            is_done=snapshot.running_conf == new.data
            and all(report.votes and report.enabled and not report.outdated_settings for report in snapshot.reports),
            replaces=bool(device_host(snapshot.running_conf)),
        )
        plan = replace(plan, steps=tuple(steps_to_add(found, plan, after)), request=request)
        return await self._with_rollout(plan, snapshot, _ADDING), found

    async def _plan_removing(self) -> QdevicePlan:
        snapshot = await self._take_snapshot()
        written = device_host(snapshot.conf)
        host = written or next((report.host for report in snapshot.reports if report.host), "")
        new = without_device(snapshot.conf, is_proxmox=self.state.is_proxmox) if written else DeviceConf(snapshot.conf)
        plan, before, after = self._plan("remove", host, snapshot, new)
        left = any(
            report.active in ("active", "failed") or report.enabled or report.certificate for report in snapshot.reports
        )
        plan = replace(
            plan,
            stops_first=count_votes(snapshot.ring) >= before.quorum,
            is_done=not written and not device_host(snapshot.running_conf) and not left,
        )
        plan = replace(plan, steps=tuple(steps_to_remove(plan, after)))
        return await self._with_rollout(plan, snapshot, _REMOVING)

    def _planned_ring(self, plan: QdevicePlan) -> ExpectedRing:
        return replace(self.expected_ring, broken_links=plan.rollout.broken_links if plan.rollout else ())

    async def _with_rollout(self, plan: QdevicePlan, snapshot: _Snapshot, title: str) -> QdevicePlan:
        if plan.is_done:
            return plan
        rollout = await self.rollout.plan_request(ConfRequest(plan.conf, title))
        if rollout.broken_links:
            note = f"The cluster lacks {format_links(rollout.broken_links)}. Run `corotui doctor` to find the cause."
            plan = replace(plan, notes=(*plan.notes, note))
        # The new file was derived from the directory as it was at the start of planning.
        return replace(plan, rollout=replace(rollout, directory_files=snapshot.directory_files))

    def _plan(
        self, action: str, host: str, snapshot: _Snapshot, new: DeviceConf
    ) -> tuple[QdevicePlan, QuorumConfig, QuorumConfig]:
        """Return a basic plan for adding or removing the quorum device, and the old and new quorum settings."""
        names = self.state.node_names
        before = quorum_of(snapshot.running_conf, self.release, len(names))
        after = quorum_of(new.data, self.release, len(names))
        quorum = describe_quorum(before, after, count_votes(snapshot.ring), snapshot.ring)
        plan = QdevicePlan(action, snapshot.cluster_name, host, names, new.data, quorum=quorum, notes=new.notes)
        running_name = cluster_name(parse(snapshot.running_conf)) or ""
        if running_name != snapshot.cluster_name:
            plan = replace(plan, previous_name=running_name)
        return plan, before, after

    async def _take_snapshot(self) -> _Snapshot:
        """Query the nodes for their current state.

        Raises RefusedError unless all nodes are members and use the directory's corosync.conf. Their file may differ in
        the device settings, as it does after an interrupted change.
        """
        self.local.reload_files()
        conf = self.state.conf
        if conf is None:
            raise RefusedError("There is no corosync.conf yet.", next_step="Run `corotui apply` to start the cluster.")
        plan = await self.rollout.refresh_plan()
        conf = self.state.conf or conf
        if self.state.interrupted:
            raise RefusedError(
                f"A change is unfinished: {self.state.interrupted}.", next_step="Run `corotui recover` first."
            )
        running = plan.current_conf or conf
        if not plan.is_empty and not only_device_differs(conf, running):
            raise RefusedError(
                "The nodes are not using this directory's corosync.conf.",
                next_step="Run `corotui plan` to see the differences, and `corotui apply` to roll them out.",
            )
        (await self.shells.open()).raise_all()
        reports, ring = await self.query()
        name = cluster_name(parse(conf)) or ""
        raise_if_refused(name, self.state.facts, reports, ring)
        return _Snapshot(conf, running, name, ring, reports, plan.directory_files)


def _finding_overrides(plan: Plan) -> Overrides:
    """Return overrides for all `corotui check` findings in the plan.

    Only the quorum device changes, so those findings existed before.
    """
    return Overrides(findings=all_overrides(plan).findings)


def _done(what: str, ring: Ring) -> Outcome:
    votes = " ".join(f"{sentence}." for sentence in describe_votes(ring))
    return Outcome(RolloutStatus.DONE, f"{what} {votes}".rstrip(), ring=ring)


def describe_device(plan: QdevicePlan) -> tuple[str, ...]:
    """Return the lines that explain the choice of quorum device algorithm and the device's effect on quorum."""
    if not plan.algorithm:
        return tuple(plan.quorum)
    return (f"Algorithm {plan.algorithm}: {plan.reason}.", *plan.quorum)
