"""Adds a quorum device to the cluster and takes it out again, in the order that keeps quorum."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace

from corotui.cluster.events import Note, ProgressState
from corotui.cluster.model import Cluster, Node
from corotui.conf.document import cluster_name, parse
from corotui.conf.effects import QuorumConfig
from corotui.directory import Directory
from corotui.directory.lock import LockHolder
from corotui.errors import CorotuiError, RefusedError, UsageError, WorkError, known_errors
from corotui.ring.model import Ring
from corotui.ring.qdevice import QdeviceReport
from corotui.ring.query import query_ring
from corotui.rollout.execute.run import JournaledRun
from corotui.rollout.history.journal import UNDO, Journal, RunState, RunSubject
from corotui.rollout.model import Consent, Outcome, RolloutStatus
from corotui.rollout.qdevice import execute
from corotui.rollout.qdevice.execute import DeviceChange, close_interrupted, look_at_host
from corotui.rollout.qdevice.plan import (
    CERTIFICATES,
    SERVICE,
    STEPS,
    Algorithm,
    DeviceConf,
    QdevicePlan,
    QnetdHost,
    choose_algorithm,
    count_votes,
    describe_quorum,
    device_host,
    only_device_differs,
    quorum_of,
    raise_if_host_refused,
    raise_if_refused,
    steps_of_adding,
    steps_of_removing,
    with_device,
    without_device,
)
from corotui.ssh.fanout import Shells, StopRequest
from corotui.ssh.lock import lock_nodes
from corotui.ssh.shell import Shell
from corotui.workflow.local_state import LocalState
from corotui.workflow.node_shells import NodeShells
from corotui.workflow.operations import Operations
from corotui.workflow.ring import votes_words
from corotui.workflow.rollout import Rollout
from corotui.workflow.state import ProgressKind

_ADDING = "Adding the quorum device"
_REMOVING = "Removing the quorum device"


@dataclass(frozen=True, slots=True)
class _Situation:
    """The cluster as a change of the quorum device finds it."""

    conf: bytes
    """The directory's corosync.conf."""
    running_conf: bytes
    """The corosync.conf that the nodes run on."""
    cluster_name: str
    """The cluster's name in the directory's corosync.conf."""
    ring: Ring
    """The ring as it is."""
    reports: Sequence[QdeviceReport]
    """What each node says of its device."""


@dataclass
class Qdevice(Operations):
    """Plans and makes changes of the quorum device."""

    directory: Directory
    shells: NodeShells
    local: LocalState
    rollout: Rollout

    async def query(self) -> tuple[Sequence[QdeviceReport], Ring]:
        """Returns what each node reports of its quorum device, and the ring."""
        async with self.store.busy("asking for the quorum device"):
            shells = await self.shells.open()
            reports, ring = await asyncio.gather(execute.query_device(shells), query_ring(shells, self.expected_ring))
            self.store.update(ring=ring)
        return reports, ring

    async def plan(self, host: Node | None, algorithm: Algorithm | None = None) -> QdevicePlan:
        """Returns what adding the device of this qnetd host would do; for None, removing the device. Changes nothing.

        Raises RefusedError if that cannot be done.
        """
        async with self.store.busy("looking at nodes and quorum device"):
            if host is None:
                return await self._plan_removing()
            async with self.shells.host(host) as qnetd:
                return (await self._plan_adding(host, qnetd, algorithm))[0]

    async def add(self, host: Node, algorithm: Algorithm | None = None) -> None:
        """Adds the quorum device; the result is in `state.outcome`. If it fails, nodes and ring get back to before."""
        async with self.store.busy("adding the quorum device"), self.shells.host(host) as qnetd:
            self.store.update(outcome=None)
            plan, found = await self._plan_adding(host, qnetd, algorithm)
            if plan.is_done:
                self._end_unchanged(f"The quorum device on {plan.host} is there and votes; nothing was changed.")
                return
            before = self.directory.read_conf()
            async with self._begun(DeviceChange("add", host.host, host.ssh, algorithm or "")) as run:
                try:
                    ring = await self._add(run, qnetd, found, plan)
                except BaseException as error:
                    await self._undo_adding(run, plan, before, error)
                    raise
            self._end(
                f"The quorum device on {plan.host} votes on all {len(plan.nodes)} nodes ({plan.algorithm}).", ring
            )

    async def remove(self) -> None:
        """Removes the quorum device; the result is in `state.outcome`."""
        async with self.store.busy("removing the quorum device"):
            self.store.update(outcome=None)
            plan = await self._plan_removing()
            if plan.is_done:
                self._end_unchanged("There is no quorum device; nothing was changed.")
                return
            async with self._begun(DeviceChange("remove", plan.host)) as run:
                if plan.stops_first:
                    await self._stop(run)
                try:
                    await self._roll_out(plan.conf, _REMOVING)
                except BaseException:
                    if plan.stops_first and device_host(self.directory.read_conf() or b""):
                        try:
                            async with self.shells.locked("qdevice"):
                                await execute.start_device(run)
                        except* CorotuiError as failure:
                            why = "; ".join(map(str, known_errors(failure)))
                            self.store.report(Note(text=f"The quorum device does not run again: {why}"))
                    raise
                if not plan.stops_first:
                    await self._stop(run)
                async with self.shells.locked("qdevice"):
                    await execute.end_certificates(run.shells, "remove")
                ring = await query_ring(run.shells, self.expected_ring)
            if not ring.healthy:
                raise WorkError("The quorum device is gone, and the ring is not as it should be.", changed="")
            self._end(f"The quorum device is gone from all {len(plan.nodes)} nodes.", ring)

    def _end_unchanged(self, what: str) -> None:
        close_interrupted(self.directory)
        self.store.update(outcome=Outcome(RolloutStatus.NOTHING, what, ring=self.state.ring))

    def _end(self, what: str, ring: Ring) -> None:
        what = " ".join([what, *(f"{votes}." for votes in votes_words(ring))])
        self.store.update(outcome=Outcome(RolloutStatus.DONE, what, ring=ring), ring=ring)

    @asynccontextmanager
    async def _at_work(self, title: str, steps: Sequence[str] = STEPS) -> AsyncIterator[None]:
        """Shows the progress of the block, and holds the locks."""
        with self.store.progress(ProgressKind.ROLLOUT, title, steps):
            async with self.shells.locked("qdevice"):
                yield

    async def _stop(self, run: JournaledRun) -> None:
        async with self._at_work(_REMOVING, (SERVICE,)):
            await execute.stop_device(run)

    async def _add(self, run: JournaledRun, qnetd: Shell, host: QnetdHost, plan: QdevicePlan) -> Ring:
        holder = LockHolder.this_process(self.directory.path, "qdevice")
        async with self._at_work(_ADDING), lock_nodes(Shells({host.name: qnetd}), holder):
            await execute.prepare(run, qnetd, host, plan, self.state.facts)
            await execute.make_certificates(run, qnetd, plan.cluster_name)
        if self.store.stop_requested():
            raise WorkError("Stopped before the configuration was changed.", changed="")
        await self._roll_out(plan.conf, _ADDING)
        async with self._at_work(_ADDING):
            await execute.start_device(run)
            ring = await execute.wait_for_vote(run, self.expected_ring, plan.cluster_name)
            await execute.end_certificates(run.shells, "settle")
        return ring

    async def _undo_adding(
        self, run: JournaledRun, plan: QdevicePlan, before: bytes | None, error: BaseException
    ) -> None:
        """Undoes what was done to service, configuration and certificates. Adds to `error` whether that worked."""
        problems: list[str] = []
        run.journal.add_entries(run.run_id, UNDO, ProgressState.RUNNING, ("",))
        try:
            if run.journal.step_began(run.run_id, SERVICE) and not plan.replaces:
                await self._stop(run)
            if before is not None and self.directory.read_conf() != before:
                # The stop that ended the change must not end its undo.
                await self._roll_out(before, "Going back to the configuration without the device", StopRequest())
            if run.journal.step_began(run.run_id, CERTIFICATES):
                async with self.shells.locked("qdevice"):
                    await execute.end_certificates(run.shells, "put-back")
        except (CorotuiError, ExceptionGroup) as failure:
            problems += [f"{e.node}: {e.what}" if e.node else e.what for e in known_errors(failure)] or [str(failure)]
        run.journal.end(run.run_id, RunState.OPEN if problems else RunState.UNDONE)
        execute.describe_undo(error, problems)

    async def _roll_out(self, conf: bytes, title: str, stop: StopRequest | None = None) -> None:
        """Rolls a file out to all nodes. Raises WorkError unless it runs on all of them afterwards."""
        plan = await self.rollout.refresh_plan(conf)
        # Only the device differs from what the ring runs on. So errors that `check` finds in the file were there
        # before.
        outcome = await self.rollout.roll_out(plan, title, frozenset({Consent.FINDING}), stop=stop)
        if outcome.status not in (RolloutStatus.DONE, RolloutStatus.NOTHING):
            problems = "; ".join(f"{node}: {text}" for node, text in outcome.problems.items())
            raise WorkError(f"{outcome.what} {problems}".rstrip(), changed="")

    @asynccontextmanager
    async def _begun(self, change: DeviceChange) -> AsyncIterator[JournaledRun]:
        """Journals a change while the block runs. If the block fails without recording an end, `recover` goes on."""
        shells = await self.shells.open()
        shells.raise_all()
        with Journal(self.directory, RunSubject.QUORUM_DEVICE) as journal:
            run = JournaledRun(shells, journal, journal.begin(change.title, change.to_json()), self.store.report)
            with journal.left_open_on_error(run.run_id):
                yield run
            journal.end(run.run_id, RunState.DONE)

    async def _plan_adding(
        self, host: Node, qnetd: Shell, algorithm: Algorithm | None
    ) -> tuple[QdevicePlan, QnetdHost]:
        now = await self._look()
        found = await look_at_host(qnetd, now.cluster_name)
        raise_if_host_refused(found, self.state.facts, now.cluster_name)
        count = len(self.state.nodes)
        chosen, reason = choose_algorithm(count)
        if algorithm is not None and algorithm is not chosen:
            reason = f"as asked; for {count} nodes corosync-qdevice(8) advises {chosen.value}"
            chosen = algorithm
        present = device_host(now.conf)
        if present and present != host.host:
            raise RefusedError(
                f"The cluster has a quorum device on {present} already.",
                next_step="Take it out first: corotui qdevice remove",
            )
        new = with_device(now.conf, host.host, chosen) if not present else DeviceConf(now.conf)
        plan, _, after = self._plan("add", host.host, now, new)
        plan = replace(
            plan,
            algorithm=chosen.value,
            reason=reason,
            packages_missing=tuple(report.node for report in now.reports if not report.installed),
            is_done=now.running_conf == new.data and all(report.votes and report.enabled for report in now.reports),
            replaces=bool(device_host(now.running_conf)),
        )
        return replace(plan, steps=tuple(steps_of_adding(found, plan, after))), found

    async def _plan_removing(self) -> QdevicePlan:
        now = await self._look()
        written = device_host(now.conf)
        host = written or next((each.host for each in now.reports if each.host), "")
        new = without_device(now.conf) if written else DeviceConf(now.conf)
        plan, before, after = self._plan("remove", host, now, new)
        left = any(each.active in ("active", "failed") or each.enabled or each.certificate for each in now.reports)
        plan = replace(
            plan,
            stops_first=count_votes(now.ring) >= before.quorum,
            is_done=not written and not device_host(now.running_conf) and not left,
        )
        return replace(plan, steps=tuple(steps_of_removing(plan, after)))

    def _plan(
        self, action: str, host: str, now: _Situation, new: DeviceConf
    ) -> tuple[QdevicePlan, QuorumConfig, QuorumConfig]:
        """Returns what any change of the device does, and the votes before and after it."""
        names = self.state.node_names
        before, after = (quorum_of(each, self.release, len(names)) for each in (now.running_conf, new.data))
        quorum = describe_quorum(before, after, count_votes(now.ring), now.ring)
        plan = QdevicePlan(action, now.cluster_name, host, names, new.data, quorum=quorum, notes=new.notes)
        return plan, before, after

    async def _look(self) -> _Situation:
        """Asks the nodes for the situation.

        Raises RefusedError unless all nodes are in the ring, and run on the directory's corosync.conf. The file of the
        nodes may differ in the device, as after an interruption.
        """
        self.local.reload_files()
        conf = self.state.conf
        if conf is None:
            raise RefusedError("There is no corosync.conf yet.", next_step="Bring the ring up first: corotui apply")
        plan = await self.rollout.refresh_plan()
        if self.state.interrupted:
            raise RefusedError("A rollout was interrupted.", next_step="Finish or undo it first: corotui recover")
        running = plan.current_conf or conf
        if not plan.is_empty and not only_device_differs(conf, running):
            raise RefusedError(
                "The nodes do not run on the corosync.conf of this directory.",
                next_step="`corotui plan` shows the difference; `corotui apply` rolls it out.",
            )
        (await self.shells.open()).raise_all()
        reports, ring = await self.query()
        name = cluster_name(parse(conf)) or ""
        raise_if_refused(name, self.state.facts, reports, ring)
        return _Situation(conf, running, name, ring, reports)


def require_outside(host: Node, cluster: Cluster) -> None:
    """Raises UsageError for a qnetd host that has the name or the address of a node."""
    if any({host.host, host.name} & {node.host, node.name} for node in cluster.nodes):
        raise UsageError(f"{host.host} is a node of this cluster; qnetd must be outside of it.", changed="")


def describe_device(plan: QdevicePlan) -> tuple[str, ...]:
    """Why the algorithm was chosen, and what happens to the quorum."""
    return (*([f"Algorithm {plan.algorithm}: {plan.reason}."] if plan.algorithm else []), *plan.quorum)
