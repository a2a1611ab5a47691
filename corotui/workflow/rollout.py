"""Changes of the running cluster: plan, rollout, restore, restarts, upgrades, and what an interruption left open."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial

from corotui.cluster.events import Note
from corotui.cluster.finding import Finding
from corotui.cluster.phrasing import format_count
from corotui.directory import Directory
from corotui.directory.files import LocalWriteError
from corotui.errors import CorotuiError, RefusedError
from corotui.rollout.execute import transaction
from corotui.rollout.execute.run import rollout_nodes, steps_of
from corotui.rollout.history.generations import GenerationStore
from corotui.rollout.history.journal import Journal
from corotui.rollout.members import MemberRegistry
from corotui.rollout.model import (
    NO_KEY_CHOICE,
    Consent,
    KeyRotationRequest,
    Outcome,
    Plan,
    RolloutStatus,
    ServiceAction,
    ServiceRequest,
    UpgradeRequest,
    consented_key,
)
from corotui.rollout.plan.planner import plan_key_rotation, plan_rollout, plan_service_change, plan_upgrade
from corotui.source.pipeline import baselines_recorded
from corotui.ssh.fanout import Shells, StopRequest
from corotui.workflow import earlier_files
from corotui.workflow.edit import Edit
from corotui.workflow.findings import with_refusals
from corotui.workflow.local_state import LocalState
from corotui.workflow.members import Members
from corotui.workflow.node_shells import NodeShells
from corotui.workflow.nodes import Nodes
from corotui.workflow.operations import Operations
from corotui.workflow.saved_session import SavedSession
from corotui.workflow.state import Progress, ProgressKind

LifecycleRequest = ServiceRequest | UpgradeRequest | KeyRotationRequest
"""The changes of a ring that need no new corosync.conf."""


@dataclass
class Rollout(Operations):
    """Plans changes and carries them out on all nodes or none; finishes, undoes or closes what was interrupted."""

    directory: Directory
    saved: SavedSession
    shells: NodeShells
    local: LocalState
    nodes: Nodes
    edit: Edit
    members: Members
    diagnose: Callable[[bytes, Shells], Awaitable[tuple[Finding, ...]]]
    """Returns the likely causes of a failed rollout, given its corosync.conf."""

    async def plan(self) -> None:
        """Makes the plan: what a rollout of the directory's corosync.conf, else of the proposed one, would change."""
        async with self.store.busy("comparing the nodes with the configuration"):
            new_plan = await self.refresh_plan()
            before = self.state.rollout_progress
            # The Rollout step shows what comes next, not a rollout that is done. A failed rollout still says why.
            is_done = before is not None and not before.running and not before.error
            if is_done and not new_plan.is_empty:
                self.store.update(progress=None)

    async def plan_conf(self, conf: bytes) -> Plan:
        """Returns what `replace_conf` would change. The directory and its plan stay."""
        async with self.store.busy("comparing the nodes with another configuration"):
            return await self.make_plan(conf)

    def generation(self, number: int | None) -> tuple[int, bytes]:
        """Returns number and corosync.conf of a generation; for None of the newest that differs from the directory's.

        Raises UsageError if there is none.
        """
        with Journal(self.directory) as journal:
            generations = GenerationStore(self.directory, journal)
            if number is None:
                number = generations.number_before(self.directory.read_conf())
            return number, generations.read_conf(number)

    async def refresh_plan(self, conf: bytes | None = None) -> Plan:
        """Makes the plan as part of another operation, and keeps it. `conf` as for `make_plan`."""
        new_plan = await self.make_plan(conf)
        await self.members.record(new_plan)
        self.store.update(plan=new_plan, **self.local.read_journal())
        return new_plan

    async def make_plan(self, conf: bytes | None = None) -> Plan:
        """Returns the plan for `conf`, else for the directory's corosync.conf, else for the proposed one."""
        self.local.reload_files()
        if any(not node.live for node in self.state.nodes):
            await self.nodes.refresh_facts()
        if conf is None:
            conf = self.state.conf
        if conf is None:
            conf = self.state.proposed_conf or self.edit.propose_conf()
        with Journal(self.directory) as journal:
            known_digests = GenerationStore(self.directory, journal).digests()
        others = self.members.request()
        names = [*self.state.node_names, *(record.node.name for record in others.former)]
        made = await plan_rollout(
            await self.shells.open(names),
            self.state.cluster,
            conf,
            self.state.facts,
            known_digests,
            self.state.key_choice,
            others,
            moves_resources=self.state.moves_resources,
        )
        return made if made.changes_nothing else await self.with_findings(made)

    async def with_findings(self, made: Plan) -> Plan:
        """Returns the plan with a refusal for each error that `check` finds in its file and on the nodes."""
        state = self.state
        return await asyncio.to_thread(
            with_refusals, made, state.facts, state.cluster.install, is_complete=not state.without
        )

    async def apply(
        self, consents: frozenset[Consent] = frozenset(), *, is_last: bool = False, plan: Plan | None = None
    ) -> None:
        """Rolls the directory's corosync.conf out to all nodes, by `plan` or a new one. `is_last` as for `roll_out`.

        Raises RefusedError if there is no corosync.conf, or if `consents` does not cover a refusal of the plan.
        """
        async with self.store.busy("rolling out"):
            if self.state.conf is None:
                raise RefusedError("There is no corosync.conf yet.", next_step="Save the proposed one first.")
            self.store.update(key_choice=consented_key(self.state.key_choice, consents, self.state.plan))
            change = self.state.member_edit
            if change is not None and earlier_files.read_files(self.directory) != change.before:
                raise RefusedError(
                    "cluster.toml or corosync.conf was changed meanwhile.", changed="", next_step="Say it again."
                )
            new_plan = plan or await self.refresh_plan()
            title = f"Rollout to {format_count(len(new_plan.nodes), 'node')}" if change is None else change.title
            outcome = await self.roll_out(new_plan, title, consents, is_last=is_last)
            if change is not None and change.next_step and outcome.status is RolloutStatus.DONE:
                self.store.update(outcome=replace(outcome, next_step=change.next_step))

    async def restore(self, generation: int | None, consents: frozenset[Consent] = frozenset()) -> None:
        """Rolls an earlier corosync.conf out again, with a new config_version."""
        number, conf = self.generation(generation)
        await self.replace_conf(conf, f"Restore of generation {number}", consents)

    async def replace_conf(self, conf: bytes, title: str, consents: frozenset[Consent]) -> None:
        """Puts another corosync.conf into the directory and rolls it out.

        Where the rollout leaves the nodes unchanged, the directory gets its file back as well.
        """
        async with self.store.busy("rolling out"):
            await self.roll_out(await self.make_plan(conf), title, consents)

    async def roll_out(
        self,
        new_plan: Plan,
        title: str,
        consents: frozenset[Consent],
        *,
        is_last: bool = False,
        stop: StopRequest | None = None,
    ) -> Outcome:
        """Rolls a plan out. The directory gets the plan's files first, and its earlier ones back if the nodes do not.

        `is_last`: nobody looks at facts and plan afterwards, so that the nodes need not be asked again. `stop` stops
        the rollout; None: what stops the operation does.
        """
        transaction.raise_if_refused(new_plan, consents)
        shells = await self.shells.open([*self.state.node_names, *new_plan.members.leaving_names])
        outcome = await self._carry_out(title, self._rolled_out(new_plan, shells, consents, stop), new_plan)
        if outcome.status is RolloutStatus.DONE:
            await self.members.record(new_plan, is_done=True)
        if not is_last:
            await self._look_again(outcome)
        return outcome

    async def _rolled_out(
        self, new_plan: Plan, shells: Shells, consents: frozenset[Consent], stop: StopRequest | None
    ) -> Outcome:
        before, edit = earlier_files.read_files(self.directory), self.state.member_edit
        files = before[0] if edit is None else edit.cluster_toml, new_plan.conf
        if edit is not None:
            MemberRegistry(self.directory).put(edit.removed)
        if files != before:
            earlier_files.replace_files(self.directory, files)
            self.local.refresh(member_edit=None)
            self.store.update(plan=new_plan)
        try:
            return await transaction.apply(
                new_plan,
                shells,
                self.directory,
                self.store.report,
                title="" if edit is None else edit.title,
                consents=consents,
                stop=stop or self.store.stop_request,
                diagnose=partial(self.diagnose, new_plan.conf),
            )
        finally:
            earlier_files.settle(self.directory)
            if edit is None and self.directory.read_conf() != before[1]:
                with suppress(LocalWriteError):  # the undo list is optional, and must not hide the rollout's result
                    self.saved.push_conf(before[1])
            self.local.refresh_if_changed()

    async def _carry_out(self, title: str, work: Awaitable[Outcome], plan: Plan | None = None) -> Outcome:
        """Does work on the nodes; shows its progress and its outcome. `plan`: None where only the journal has it."""
        store = self.store
        error = ""
        leaving = () if plan is None else plan.members.leaving_names
        nodes = (*self.state.node_names, *leaving)
        store.update(
            progress=Progress(ProgressKind.ROLLOUT, title, tuple(steps_of(plan)), nodes, running=True), outcome=None
        )
        try:
            outcome = await work
            failed_and_undone = outcome.status is RolloutStatus.UNDONE and outcome.problems
            if outcome.status in (RolloutStatus.FAILED, RolloutStatus.INTERRUPTED) or failed_and_undone:
                problems = "; ".join(f"{name}: {problem}" for name, problem in outcome.problems.items())
                error = " ".join(filter(None, (outcome.what, problems and f"{problems}.", outcome.next_step)))
            store.update(outcome=outcome, ring=outcome.ring or self.state.ring)
            if outcome.status in (RolloutStatus.NOTHING, RolloutStatus.FORGOTTEN):
                store.update(progress=None)
            if outcome.status is RolloutStatus.DONE:
                store.update(key_choice=NO_KEY_CHOICE, moves_resources=False)
            return outcome
        except BaseException as failure:
            error = str(failure) or type(failure).__name__
            raise
        finally:
            progress = self.state.progress
            store.update(progress=progress and progress.ended(error), error=error, **self.local.read_journal())

    async def _look_again(self, outcome: Outcome) -> None:
        """Gathers the facts and makes the plan anew, unless nothing was done."""
        if outcome.status is RolloutStatus.NOTHING:
            return
        try:
            await self.nodes.refresh_facts()
            await self.refresh_plan()
        except (CorotuiError, ExceptionGroup) as failure:
            # The outcome stays true even if a node has been lost since.
            self.store.report(Note(text=f"The nodes could not be asked again: {failure}"))

    async def plan_service_change(self, request: LifecycleRequest) -> Plan:
        """Returns what the request would do. Changes nothing but the nodes' package lists."""
        async with self.store.busy("asking the nodes what it would do"):
            self.local.reload_files()
            shells = await self.shells.open()
            unknown = [node.name for node in self.state.nodes if node.name in shells.ok and not node.live]
            if unknown:
                await self.nodes.refresh_facts(unknown)
            cluster, conf, facts = self.state.cluster, self.state.conf, self.state.facts
            moves = self.state.moves_resources
            match request:
                case ServiceRequest():
                    work = plan_service_change(shells, cluster, conf, facts, request, moves_resources=moves)
                case UpgradeRequest():
                    work = plan_upgrade(shells, self.directory, cluster, conf, facts, request, moves_resources=moves)
                case KeyRotationRequest():
                    work = plan_key_rotation(shells, cluster, conf, facts, moves_resources=moves)
            new_plan = await work
            if any(node.was_in_ring and node.service_action is ServiceAction.RESTART for node in new_plan.nodes):
                new_plan = await self.with_findings(new_plan)
        return new_plan

    async def change_services(self, plan: Plan, consents: frozenset[Consent] = frozenset()) -> None:
        """Carries out a plan of `plan_service_change`. Raises RefusedError without a consent that the plan needs."""
        async with self.store.busy(f"carrying out: {plan.title}"):
            shells = await self.shells.open()
            built = {node.name: node.packages.built for node in plan.nodes if node.packages and node.packages.built}
            async with baselines_recorded(shells, self.state.facts, self.directory, built):
                stop = self.store.stop_request
                work = transaction.apply(plan, shells, self.directory, self.store.report, consents=consents, stop=stop)
                await self._carry_out(plan.title, work, plan)

    async def recover_transaction(self, *, undo: bool = False) -> None:
        """Finish or roll back an interrupted rollout; `undo` forces the rollback. Callers use `Recovery.recover`."""
        async with self.store.busy("finishing or undoing the interrupted rollout"):
            with Journal(self.directory) as journal:
                others = rollout_nodes(journal)
            shells = await self.shells.open(list(dict.fromkeys((*self.state.node_names, *others))))
            await self._look_again(await self._carry_out("Recovery", self._recovered(shells, undo=undo)))

    async def _recovered(self, shells: Shells, *, undo: bool) -> Outcome:
        """Recovers the rollout, then gives the directory its earlier files back unless the nodes have the new ones.

        The process that wrote the new files into the directory may be gone, and cannot do that itself.
        """
        try:
            outcome = await transaction.recover(
                shells, self.directory, self.store.report, undo=undo, stop=self.store.stop_request
            )
        finally:
            said = earlier_files.settle(self.directory)
            self.local.reload_files()
        return replace(outcome, what=f"{outcome.what} {said}".rstrip())

    async def preview_forget(self) -> transaction.ForgetPreview | None:
        """Returns what `forget` would leave on which node; None if no rollout was interrupted. Changes nothing."""
        async with self.store.busy("asking the nodes what the interrupted rollout left"):
            return await transaction.preview_forget(await self.shells.open(), self.directory)

    async def forget(self, why: str = "") -> None:
        """Closes an interrupted rollout that can be neither finished nor undone; silent nodes are left out."""
        async with self.store.busy("closing the interrupted rollout"):
            shells = await self.shells.open()
            await self._carry_out("Closing", transaction.forget(shells, self.directory, self.store.report, why=why))
            earlier_files.settle(self.directory)
