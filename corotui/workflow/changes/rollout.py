"""Plans and runs transactional changes: configuration rollouts, restarts, upgrades and authkey rotations."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial

from corotui.changes.config.baseline import read_baseline
from corotui.changes.config.directory_files import directory_digests, raise_if_directory_changed
from corotui.changes.config.execute import transaction
from corotui.changes.config.execute.run import BeforeCommit, Callbacks, steps_of
from corotui.changes.config.members import MemberRegistry
from corotui.changes.config.model import Plan
from corotui.changes.config.plan.key_rotation import plan_key_rotation
from corotui.changes.config.plan.planner import plan_rollout
from corotui.changes.config.plan.services import plan_service_change
from corotui.changes.config.plan.two_node import gives_up_majority
from corotui.changes.config.plan.upgrade import plan_upgrade
from corotui.changes.config.proxmox.plan import with_ha_resume
from corotui.changes.config.proxmox.publishing import completed_steps
from corotui.changes.config.proxmox.refusals import with_outdated_directory
from corotui.classes import dataclass
from corotui.cluster.events import Note
from corotui.cluster.finding import Finding
from corotui.cluster.phrasing import format_by_node, format_count
from corotui.directory.directory import Directory
from corotui.directory.files import LocalWriteError
from corotui.engine.approve.approval import Approved, approve, raise_if_changed, raise_new_refusals
from corotui.engine.approve.conflicts import ANY_CHANGE, Intent, raise_conflicts
from corotui.engine.outcome import Outcome
from corotui.engine.record.generations import GenerationStore
from corotui.engine.record.journal import Journal
from corotui.engine.record.unfinished import find_unfinished, read_node_changes
from corotui.engine.requests import (
    DEFAULT_OPTIONS,
    ConfRequest,
    KeyRotationRequest,
    PlanOptions,
    Request,
    ServiceRequest,
    UpgradeRequest,
)
from corotui.engine.status import RolloutStatus
from corotui.errors import CorotuiError, PlanChangedError, RefusedError, known_errors
from corotui.setup.source.pipeline import baselines_recorded
from corotui.ssh.fanout import Shells, StopRequest
from corotui.workflow.changes import earlier_files
from corotui.workflow.changes.members import Members
from corotui.workflow.changes.other_sources import other_sources
from corotui.workflow.edit import Edit
from corotui.workflow.local_state import LocalState
from corotui.workflow.node_shells import NodeShells
from corotui.workflow.operations import Operations
from corotui.workflow.saved_session import SavedSession
from corotui.workflow.setup.findings import with_refusals
from corotui.workflow.setup.nodes import Nodes
from corotui.workflow.state import Progress, ProgressKind, Step

DIRECTORY_CONF = ConfRequest()
"""The request to roll out the corosync.conf in the cluster directory."""


@dataclass
class Rollout(Operations):
    """Makes rollout plans and runs approved plans, so that either all nodes are changed or none are."""

    directory: Directory
    saved: SavedSession
    shells: NodeShells
    local: LocalState
    nodes: Nodes
    edit: Edit
    members: Members
    diagnose: Callable[[bytes, Shells], Awaitable[tuple[Finding, ...]]]
    """Returns the likely causes of a failed rollout, given its corosync.conf."""

    async def refresh_plan(self) -> Plan:
        """Plan the rollout of the saved or proposed corosync.conf, and store the plan in `state.plan`."""
        async with self.store.busy("comparing the nodes with the configuration"):
            plan = await self.plan_request(DIRECTORY_CONF)
            await self.members.record(plan)
            self.store.update(plan=plan, **self.local.read_journal())
            return plan

    async def plan(self) -> Plan:
        """Call `refresh_plan`. If the new plan has changes, also clear the progress of the last successful rollout."""
        plan = await self.refresh_plan()
        progress = self.state.rollout_progress
        if progress is not None and not progress.running and not progress.error and not plan.is_empty:
            self.store.update(progress=None)
        return plan

    def dismiss_result(self) -> None:
        """Clear the progress of a rollout that has ended, unless it is needed for a recovery."""
        progress = self.state.progress_of(Step.ROLLOUT)
        if progress is not None and not progress.running and not self.state.recoverable:
            self.store.update(progress=None)

    async def plan_request(self, request: Request, options: PlanOptions | None = None) -> Plan:
        """Return the plan for a request. Changes nothing, except that an upgrade refreshes the package lists.

        `options` defaults to the options in the state.
        """
        async with self.store.busy("planning the change"):
            # Read before the files are loaded, so that no later edit can go unnoticed.
            digests = directory_digests(self.directory)
            self._drop_outdated_proposal()
            self.local.reload_files()
            options = options or self.state.plan_options
            if isinstance(request, ConfRequest):
                plan = await self._plan_conf(request, options)
            else:
                plan = await self._plan_services(request, options)
            changes_conf = isinstance(request, ConfRequest) and not plan.changes_nothing
            if changes_conf or _restarts_unrepaired_node(plan, request):
                plan = await self._with_findings(plan)
            return replace(plan, request=request, directory_files=digests)

    async def plan_again(self, plan: Plan) -> Plan:
        """Make a plan again from the same request and options, using freshly gathered node facts."""
        raise_if_directory_changed(self.directory, plan.directory_files)
        await self.nodes.refresh_facts()
        return await self.plan_request(plan.request, plan.options)

    async def plan_remainder(self, approved: Approved[Plan], *, changed: str) -> Approved[Plan]:
        """Plan an approved rollout again after its preparations have run, such as an installation.

        The preparations may change nodes that are not in the cluster yet. Any other difference from the approved plan
        raises PlanChangedError. `changed` is the sentence in that error that reports what has been done so far.
        """
        shown = approved.plan
        raise_if_directory_changed(self.directory, shown.directory_files, changed=changed)
        current = await self.plan_request(shown.request, shown.options)
        if approved.prompted:
            raise_if_changed(shown.member_fingerprint, current.member_fingerprint, changed=changed)
            raise_new_refusals(shown, current, changed=changed)
        try:
            return approve(current, approved.overrides, prompted=False)
        except RefusedError as refusal:
            refusal.changed = changed
            raise

    def generation(self, number: int | None) -> ConfRequest:
        """Return the request to restore a generation. Raises UsageError if there is no such generation.

        None selects the newest generation that differs from the directory's corosync.conf.
        """
        with Journal(self.directory) as journal:
            generations = GenerationStore(self.directory, journal)
            if number is None:
                number = generations.number_before(self.directory.read_conf())
            return ConfRequest(generations.read_conf(number), f"Restore of generation {number}")

    def _drop_outdated_proposal(self) -> None:
        edit = self.state.member_edit
        if edit is not None and earlier_files.read_files(self.directory) != edit.before:
            self.members.drop_proposal()
            raise RefusedError(
                f"cluster.toml or corosync.conf was edited after this change was proposed: {edit.title}.",
                next_step="Request the change again.",
            )

    async def _plan_conf(self, request: ConfRequest, options: PlanOptions) -> Plan:
        if any(not node.live for node in self.state.nodes):
            await self.nodes.refresh_facts()
        conf = request.conf if request.conf is not None else self.state.conf
        if conf is None:
            conf = self.state.proposed_conf or self.edit.propose_conf()
        with Journal(self.directory) as journal:
            known_digests = GenerationStore(self.directory, journal).digests()
        others = self.members.request()
        if self.state.member_edit is not None and self.state.member_edit.moves_link:
            options = replace(options, temporary_link=True)
        if self.state.member_edit is not None:
            options = replace(options, proposes_two_node=gives_up_majority(self.state.member_edit.before[1], conf))
        shells = await self.shells.open([*self.state.node_names, *(record.node.name for record in others.former)])
        # These connect on first use, so a node that was removed long ago is never contacted.
        dead = await self.shells.opening([record.node.name for record in others.dead])
        shells = Shells({**dead.by_node, **shells.by_node})
        state = self.state
        baseline = read_baseline(self.directory)
        sources = other_sources(self.directory, state.cluster)
        plan = await plan_rollout(
            shells, state.cluster, conf, state.facts, known_digests, others, options, baseline, sources
        )
        return with_outdated_directory(plan, self.directory.read_conf(), known_digests)

    async def open_with_facts(self) -> Shells:
        """Connect to all nodes, and gather the facts that are missing for the reachable nodes."""
        shells = await self.shells.open()
        unknown = [node.name for node in self.state.nodes if node.name in shells.ok and not node.live]
        if unknown:
            await self.nodes.refresh_facts(unknown)
        return shells

    async def _plan_services(
        self, request: ServiceRequest | UpgradeRequest | KeyRotationRequest, options: PlanOptions
    ) -> Plan:
        shells = await self.open_with_facts()
        state = self.state
        intent = ANY_CHANGE
        if isinstance(request, ServiceRequest) and request.verb == "start":
            intent = Intent(is_repair=True, starts=tuple(map(state.cluster.name_of, request.nodes)) or state.node_names)
        # Checked before the plan, which would only report the node that such a change has taken down.
        changes = find_unfinished(self.directory, await read_node_changes(shells))
        raise_conflicts([change for change in changes if change.directory], intent)
        match request:
            case ServiceRequest():
                plan = await plan_service_change(shells, state.cluster, state.conf, state.facts, request, options)
                with Journal(self.directory) as journal:
                    return with_ha_resume(plan, completed_steps(journal))
            case UpgradeRequest():
                return await plan_upgrade(
                    shells, self.directory, state.cluster, state.conf, state.facts, request, options
                )
            case KeyRotationRequest():
                return await plan_key_rotation(shells, state.cluster, state.conf, state.facts, options)

    async def _with_findings(self, plan: Plan) -> Plan:
        """Add a refusal for each error that `corotui check` finds in the plan's corosync.conf and on the nodes."""
        state = self.state
        return await asyncio.to_thread(
            with_refusals, plan, state.facts, state.cluster.install, is_complete=not state.without
        )

    async def execute(
        self,
        approved: Approved[Plan],
        *,
        refresh: bool = True,
        stop: StopRequest | None = None,
        before_commit: BeforeCommit | None = None,
    ) -> Outcome:
        """Run an approved plan. Raises PlanChangedError if the plan is out of date.

        If `refresh` is True, the facts and the plan are refreshed afterwards, which is unnecessary if the program is
        about to exit. `stop`, if given, is used instead of the operation's own stop request.
        """
        if approved.plan.changed_members:  # a first rollout has them if it takes over the nodes of another cluster
            with self.store.needing_terminal():
                return await self._execute(approved, stop, before_commit, refresh=refresh)
        is_first = isinstance(approved.plan.request, ConfRequest) and self.state.is_setting_up
        with self.store.outlasting_terminal(when=is_first and bool(self.state.facts)):
            return await self._execute(approved, stop, before_commit, refresh=refresh)

    async def _execute(
        self, approved: Approved[Plan], stop: StopRequest | None, before_commit: BeforeCommit | None, *, refresh: bool
    ) -> Outcome:
        plan = approved.plan
        async with self.store.busy("rolling out"):
            stop = stop or self.store.stop_request
            shells = await self.shells.open([*self.state.node_names, *plan.members.leaving_names])
            if not isinstance(plan.request, ConfRequest):
                return await self.track(plan.title, self._change_services(approved, shells, stop), plan)
            if self._needs_setup_check(approved):
                self.dismiss_result()  # that of an earlier attempt
                await self.nodes.check_setup_again()
            edit = self.state.member_edit
            title = plan.request.title or f"Rollout to {format_count(len(plan.nodes), 'node')}"
            work = self._roll_out(approved, shells, stop, before_commit)
            outcome = await self.track(edit.title if edit else title, work, plan)
            if outcome.is_applied:
                await self.members.record(plan, is_done=True)
            elif outcome.status is RolloutStatus.NOTHING and edit is not None:
                await self.members.record(plan)
                outcome = replace(outcome, what=f"{edit.title} is saved in the cluster directory. No node was changed.")
                self.store.update(outcome=outcome)
            if refresh:
                await self.refresh_after(outcome)
            return outcome

    def _needs_setup_check(self, approved: Approved[Plan]) -> bool:
        state = self.state
        if state.probe is None:  # a fix can bring in a reinstalled node, without having passed the steps
            return bool(state.new_nodes) and approved.plan.request == DIRECTORY_CONF
        return approved.prompted and state.needs_setup  # hours may have passed since the steps got their ticks

    def callbacks(self, is_prompted: bool) -> Callbacks:
        """Return what a change needs after a deviation. A change that flags alone have approved never prompts."""
        return Callbacks(self.shells.reopen, self.shells.confirm if is_prompted else None)

    async def _change_services(self, approved: Approved[Plan], shells: Shells, stop: StopRequest) -> Outcome:
        plan = approved.plan
        built = {node.name: node.packages.built for node in plan.nodes if node.packages and node.packages.built}
        async with baselines_recorded(shells, self.state.facts, self.directory, built):
            plan_again = partial(self.plan_again, plan)
            return await transaction.apply(
                approved,
                shells,
                self.directory,
                self.store.report,
                plan_again=plan_again,
                stop=stop,
                callbacks=self.callbacks(approved.prompted),
            )

    async def _roll_out(
        self, approved: Approved[Plan], shells: Shells, stop: StopRequest, before_commit: BeforeCommit | None
    ) -> Outcome:
        """Write the new files to the cluster directory, then roll out corosync.conf to the nodes.

        If the nodes do not end up with the new file, the directory's previous files are restored.
        """
        plan = approved.plan
        edit = self.state.member_edit
        replaced: list[bytes | None] = []

        def write_directory() -> None:
            before = earlier_files.read_files(self.directory)
            files = (edit.cluster_toml if edit else before[0], plan.conf)
            if edit is not None:
                MemberRegistry(self.directory).put(edit.removed)
            if files != before:
                replaced.append(before[1])
                if plan.changes_nothing:  # there is no rollout that could fail
                    earlier_files.write_files(self.directory, files)
                else:
                    earlier_files.replace_files(self.directory, files)
                self.local.refresh(member_edit=None)
                self.store.update(plan=plan)

        try:
            return await transaction.apply(
                approved,
                shells,
                self.directory,
                self.store.report,
                plan_again=partial(self.plan_again, plan),
                on_verified=write_directory,
                title=edit.title if edit else "",
                stop=stop,
                diagnose=partial(self.diagnose, plan.conf),
                callbacks=replace(self.callbacks(approved.prompted), before_commit=before_commit),
            )
        finally:
            earlier_files.settle(self.directory)
            if edit is None and replaced and self.directory.read_conf() != replaced[0]:
                with suppress(LocalWriteError):  # the undo list is optional, and must not hide the rollout's result
                    self.saved.push_conf(replaced[0])
            if edit is not None and edit.added and earlier_files.read_files(self.directory) == edit.before:
                self.local.refresh(member_edit=edit)  # the operator will correct the new node, and try again
            self.local.refresh_if_changed()

    async def track(
        self,
        title: str,
        work: Awaitable[Outcome],
        plan: Plan | None = None,
        *,
        steps: Sequence[str] | None = None,
        shown_in: str = Step.ROLLOUT,
    ) -> Outcome:
        """Await an operation on the nodes, and show its progress and outcome.

        `plan` is None if the plan exists only in the journal. `steps` replaces the steps of a rollout.
        """
        store = self.store
        error = ""
        leaving = () if plan is None else plan.members.leaving_names
        nodes = (*self.state.node_names, *leaving)
        shown = steps_of(plan) if steps is None else tuple(steps)
        store.update(
            progress=Progress(ProgressKind.ROLLOUT, title, shown, nodes, running=True, shown_in=shown_in), outcome=None
        )
        try:
            outcome = await work
            error = _failure_text(outcome)
            store.update(outcome=outcome, ring=outcome.ring or self.state.ring)
            if outcome.status in (RolloutStatus.NOTHING, RolloutStatus.FORGOTTEN):
                store.update(progress=None)
            if outcome.status is RolloutStatus.DONE:
                options = self.state.plan_options
                kept = replace(DEFAULT_OPTIONS, keep_failed=options.keep_failed, pause_ha=options.pause_ha)
                store.update(plan_options=kept, diagnosis=None)  # it was about the cluster before this change
            return outcome
        except PlanChangedError:
            store.update(progress=None)  # no step has run
            raise
        except BaseException as failure:
            error = " ".join(map(str, known_errors(failure))) or str(failure) or type(failure).__name__
            raise
        finally:
            progress = self.state.progress
            store.update(progress=progress and progress.ended(error), error=error, **self.local.read_journal())

    async def refresh_after(self, outcome: Outcome) -> None:
        """Refresh the facts and the plan after a rollout, unless the rollout had nothing to change."""
        if outcome.status is RolloutStatus.NOTHING:
            return
        error = self.state.error
        if outcome.has_failed:
            self.store.update(probe=None)  # the network may have changed since it was tested
        try:
            await self.nodes.refresh_facts()
            await self.refresh_plan()
        except (CorotuiError, ExceptionGroup) as failure:
            # The outcome still holds if a node has been lost since.
            self.store.update(error=error)
            for cause in known_errors(failure):
                cause.changed = ""  # it describes the query, but would be read as the result of the change
                self.store.report(Note(text=f"Could not query the nodes after the change. {cause}"))


def _restarts_unrepaired_node(plan: Plan, request: Request) -> bool:
    """True if `corotui check` has to pass for a restart. For a repaired node, it would report the fault being fixed."""
    if not isinstance(request, ServiceRequest):
        return bool(plan.impact.restarted)
    return any(not request.repair_of(name).removes_fault for name in plan.impact.restarted)


def _failure_text(outcome: Outcome) -> str:
    """Return the error message for a failed or interrupted change, or "" for any other outcome."""
    if outcome.status is not RolloutStatus.INTERRUPTED and not outcome.has_failed:
        return ""
    return " ".join(filter(None, (outcome.what, *format_by_node(outcome.problems), outcome.next_step)))
