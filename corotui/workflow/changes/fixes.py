"""Plans and runs the preparations for a rollout: fixing findings and installing missing packages."""

import asyncio
import time
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace
from functools import partial

from corotui.changes.config.directory_files import directory_digests, raise_if_directory_changed
from corotui.changes.config.execute.rollback import UNCHANGED
from corotui.changes.config.model import Plan, intent_of
from corotui.changes.fix.impact import (
    FixForecast,
    changes_settings,
    forecast_fix,
    leftover_warnings,
    scenario_of,
    unstable_nodes,
)
from corotui.changes.fix.merging import protect_merge, reconnecting_remedies
from corotui.changes.fix.notes import note_fixes
from corotui.changes.fix.remedies import FixFailedError, FixResult, describe_results, run_remedies
from corotui.changes.fix.result import announced_switchovers
from corotui.classes import dataclass
from corotui.cluster.finding import (
    CLONED_NODE,
    MACHINE_TWICE,
    SETUP_OBSTACLES,
    CopyAuthkey,
    CopyConf,
    Finding,
    Remedy,
    Risk,
)
from corotui.cluster.model import InstallMethod
from corotui.conf.document import parse
from corotui.conf.edit import set_addresses
from corotui.conf.summary import summarize
from corotui.directory.approvals import runnable_ready_commands
from corotui.directory.directory import Directory
from corotui.engine.approve.approval import Approved, raise_refusals, verify
from corotui.engine.approve.conflicts import ANY_CHANGE
from corotui.engine.change import guard_without_journal
from corotui.engine.guard import CHECK_FAILED, GuardedStep
from corotui.engine.nodes.snapshot import take_snapshot
from corotui.engine.observe.waits import Waits
from corotui.engine.outcome import Outcome
from corotui.engine.predict.inputs import is_proxmox
from corotui.engine.predict.situation import take_situation
from corotui.engine.probing import probe_before_managing
from corotui.engine.requests import ConfRequest
from corotui.engine.status import RolloutStatus
from corotui.engine.step_effect import LiveCluster
from corotui.errors import (
    NOTHING_CHANGED,
    CorotuiError,
    HostKeyError,
    LockedError,
    NodeUnreachableError,
    PlanChangedError,
    RefusedError,
    UsageError,
    WorkError,
    known_errors,
    raise_all,
)
from corotui.setup.prerequisites.build_node import SIGNED_ONLY
from corotui.setup.prerequisites.package_checks import PACKAGE_UNAVAILABLE
from corotui.setup.source.package_managers import detached
from corotui.setup.source.pipeline import refusal_of
from corotui.setup.source.releases import chosen_version
from corotui.ssh.fanout import on_nodes
from corotui.ssh.lock import ClusterLock
from corotui.workflow.changes.declarations import record_declarations
from corotui.workflow.changes.failed_fixes import record_failed_fix, record_failed_rollout
from corotui.workflow.changes.fix_plan import (
    FixKind,
    FixPlan,
    accepted_addresses,
    installation_plan,
    node_remedies,
    runnable_remedies,
    service_request,
    stop_commands,
    with_protection,
    without_fixed_errors,
)
from corotui.workflow.changes.other_sources import other_sources
from corotui.workflow.changes.rollout import Rollout
from corotui.workflow.edit import Edit
from corotui.workflow.local_state import LocalState
from corotui.workflow.node_shells import NodeShells
from corotui.workflow.operations import Operations
from corotui.workflow.setup.builds import Builds
from corotui.workflow.setup.nodes import Nodes
from corotui.workflow.setup.setup_errors import (
    describe_fix,
    fixable_errors,
    other_installations,
    remedy_commands,
    setup_notes,
    setup_refusals,
)
from corotui.workflow.setup.software import why_not_built
from corotui.workflow.setup.step_status import step_status
from corotui.workflow.state import ProgressKind, Step

_NOT_TRIED = (PlanChangedError, LockedError, NodeUnreachableError, HostKeyError, UsageError)
"""The errors that do not show whether a fix can work."""
_STOPPED = Outcome(RolloutStatus.INTERRUPTED, "Stopped before the rollout began.")
_COMPLETED = Outcome(RolloutStatus.DONE, "Completed all steps.")
_REPAIRED = "The fixes stay in effect. No daemon was started."
_STAYING = "Completed fixes and installations stay in effect."
_PREPARED = f"{_STAYING} Nothing was rolled out."


@contextmanager
def _after_changes(changed: str, *, when: bool = True) -> Iterator[None]:
    """Correct the errors that report no change, because they know nothing of the earlier parts of their plan."""
    try:
        yield
    except (CorotuiError, ExceptionGroup) as failure:
        for error in known_errors(failure) if when else ():
            if error.changed in (NOTHING_CHANGED, UNCHANGED):
                error.changed = changed
        raise


def _shows_failure(error: CorotuiError) -> bool:
    """The guard refuses a step because of the state at one moment, so the next attempt may pass."""
    is_from_guard = isinstance(error, RefusedError) and CHECK_FAILED in error.codes
    return not is_from_guard and not isinstance(error, _NOT_TRIED)


def _detached(remedy: Remedy) -> Remedy:
    """Return an installation that the node completes even if corotui is killed."""
    return replace(remedy, commands=(detached(" && ".join(f"{{ {line}; }}" for line in remedy.commands)),))


@dataclass
class Fixes(Operations):
    """Fixes findings, installs corosync and Pacemaker, and runs the rollout that follows."""

    directory: Directory
    shells: NodeShells
    local: LocalState
    nodes: Nodes
    edit: Edit
    builds: Builds
    rollout: Rollout

    async def plan_setup(self) -> FixPlan:
        """Return the plan of `apply`: fix prerequisites, install, and roll out. Every node must be reachable."""
        async with self.store.busy("planning the change"):
            await self.nodes.refresh_facts()
            self.store.require_reachable()
            await self.rollout.members.propose_host_names()
            await self.nodes.check_packages()
            for finding in self.state.errors_of(Step.NODES):
                if finding.code in (CLONED_NODE, MACHINE_TWICE):  # a plan would count one node twice
                    raise refusal_of(finding)
            rollout = await self._plan_while_probing()
            self.store.require_reachable()
            state = self.state
            warnings = setup_notes(state)
            if chosen_version(state.cluster.install) and (reason := why_not_built(state)):
                warnings += (reason,)
            findings = fixable_errors(state)
            proposed_conf = rollout.conf if state.conf is None else None
            summary = [describe_fix(finding) for finding in findings]
            if proposed_conf is not None:
                summary.append("Write the proposed corosync.conf to the cluster directory.")
            if not rollout.is_empty:
                summary += rollout.summary
            summary += other_installations(state)
            refusals = setup_refusals(state)
            if all(refusal.override for refusal in refusals):  # the build's query needs the prerequisites
                summary += await self.builds.describe_pending()
            plan = FixPlan(
                findings=findings,
                installs=state.packages_to_install,
                proposed_conf=proposed_conf,
                rollout=rollout,
                kind=FixKind.SETUP,
                summary=tuple(summary),
                commands=remedy_commands((*findings, *state.packages_missing)) + stop_commands(state),
                refusals=refusals,
                warnings=warnings,
            )
            return await self._with_merge_protection(plan) if state.is_proxmox else plan

    async def _with_merge_protection(self, plan: FixPlan) -> FixPlan:
        remedies = reconnecting_remedies(plan.findings)
        if not remedies:
            return plan
        facts = self.state.facts
        names = [name for name in self.state.node_names if name not in facts or is_proxmox(facts, name)]
        key_path = summarize(self.state.conf or b"", self.release).key_path
        return with_protection(plan, await protect_merge(remedies, await self.shells.open(names), key_path))

    async def _plan_while_probing(self) -> Plan:
        """Plan the rollout. The links of new nodes are tested meanwhile, which is mostly waiting."""
        if not self.state.needs_setup:
            return await self.rollout.refresh_plan()
        probe = asyncio.create_task(self.nodes.probe_if_needed())
        try:
            plan = await self.rollout.refresh_plan()
            await probe
        finally:
            probe.cancel()
            await asyncio.gather(probe, return_exceptions=True)
        return plan

    async def plan_install(self) -> FixPlan:
        """Return the plan that installs corosync, and Pacemaker if cluster.toml requests it, where they are missing."""
        async with self.store.busy("planning the installation"):
            observed = directory_digests(self.directory)
            self.local.refresh_if_changed()
            await self.store.evaluated()
            await self.nodes.check_packages()
            for finding in self.state.errors_of(Step.PREREQUISITES):
                if finding.code in (PACKAGE_UNAVAILABLE, SIGNED_ONLY):
                    raise refusal_of(finding)
            for step in (Step.PREREQUISITES, Step.SOFTWARE):  # a choice in the Software step can add errors to both
                for finding in step_status(self.state, step).blockers:
                    if finding.code in SETUP_OBSTACLES:
                        raise refusal_of(finding)
            return installation_plan(self.state, observed, await self.builds.describe_pending())

    async def plan(self, findings: Sequence[Finding]) -> FixPlan:
        """Return the plan that fixes these findings. The remedies share one start of daemons and one rollout.

        A fix that affects the cluster raises the error of a member that is unreachable, because its impact is unknown.
        """
        async with self.store.busy("planning the fix"):
            observed: dict[str, object] = {**directory_digests(self.directory)}
            remedies = [replace(remedy, node=self._node_of(remedy)) for remedy in node_remedies(findings)]
            key_path = summarize(self.state.conf or b"", self.release).key_path
            shells = await self.shells.open(self._involved_nodes(remedies))
            snapshots = (await on_nodes(shells, partial(take_snapshot, key_path=key_path))).ok
            for name, snapshot in snapshots.items():
                observed[f"the files and services of {name}"] = (snapshot.sums, snapshot.running)

            forecast = FixForecast()
            if any(map(changes_settings, remedies)):
                forecast = await self._predict(remedies)

            summary = [f"Fix on {remedy.node}: {remedy.title}." for remedy in remedies]
            start = None
            running = [name for name, snapshot in snapshots.items() if snapshot.running]
            if request := service_request(remedies, running):
                start = without_fixed_errors(await self.rollout.plan_request(request), findings)
                summary += (*start.summary, *start.warnings, *leftover_warnings(self.state.doctor or (), remedies))
            rollout = None
            if any(remedy.rolls_out for remedy in runnable_remedies(findings)):
                rollout = await self._plan_rollout(accepted_addresses(findings))
                summary += rollout.summary
            plan = FixPlan(
                tuple(findings),
                forecast.impact,
                start=start,
                rollout=rollout,
                summary=tuple(summary),
                commands=remedy_commands(findings),
                observed=observed,
                refusals=forecast.refusals,
                warnings=forecast.warnings,
                assumed=forecast.assumed,
            )
            if self.state.is_proxmox or any(snapshot.stack.proxmox for snapshot in snapshots.values()):
                return await self._with_merge_protection(plan)
            return plan

    async def _plan_rollout(self, addresses: Mapping[tuple[str, int], str]) -> Plan:
        conf = self.directory.read_conf()
        if conf is None:
            raise RefusedError("There is no corosync.conf yet.", next_step="Create one with `corotui apply`.")
        if not addresses:
            return await self.rollout.refresh_plan()
        await self.nodes.refresh_facts()  # those of the console may be older than the new addresses
        edited = set_addresses(parse(conf), addresses).document
        return await self.rollout.plan_request(ConfRequest(edited.data, "Change of addresses"))

    async def _predict(self, remedies: Sequence[Remedy]) -> FixForecast:
        shells = await self.rollout.open_with_facts()
        state = self.state
        unstable = unstable_nodes(remedies, state.evidence)
        shells = shells.for_nodes(name for name in shells.by_node if name not in unstable)
        needed = [self._node_of(remedy) for remedy in remedies]
        situation = await take_situation(shells, state.cluster, state.conf, state.facts, needed)
        sources = other_sources(self.directory, state.cluster)
        return await forecast_fix(remedies, situation, shells, sources)

    async def execute(self, approved: Approved[FixPlan], *, refresh: bool = True) -> Outcome:
        """Run an approved plan. Raises PlanChangedError if the plan is out of date.

        `refresh` has the same meaning as in `Rollout.execute`.
        """
        plan = approved.plan
        fixed = plan.findings if plan.kind is FixKind.FINDINGS else ()
        # Pacemaker fences an unclean node as soon as that node's vote brings quorum back. The next start then works.
        is_preparation = any(reset.node in plan.impact.started for reset in plan.impact.resets)
        self.store.update(was_fix_preparation=is_preparation, fix_switchovers=announced_switchovers(plan.impact))
        if is_preparation:
            fixed = ()
        began = time.time()
        is_harmless = not plan.parts and all(remedy.risk is Risk.NONE for remedy in plan.remedies)
        is_first_setup = plan.kind is FixKind.SETUP and self.state.is_setting_up
        try:
            with self.store.outlasting_terminal(when=is_first_setup or is_harmless):
                outcome = await self._execute(approved, refresh=refresh)
        except (CorotuiError, ExceptionGroup) as failure:
            errors = [error for error in known_errors(failure) if _shows_failure(error)]
            if fixed and errors:
                record_failed_fix(self.directory, fixed, errors[0].what)
            raise
        if fixed and outcome.status in (RolloutStatus.FAILED, RolloutStatus.UNDONE):
            record_failed_rollout(self.directory, fixed, outcome)
        if fixed and outcome.status is RolloutStatus.DONE:
            record_declarations(self.directory, plan.remedies)
            await note_fixes(await self.shells.connected(), fixed, began)
        return outcome

    async def _execute(self, approved: Approved[FixPlan], *, refresh: bool) -> Outcome:
        plan = approved.plan
        async with self.store.busy("applying the change"):
            if len(plan.parts) == 1 and not (plan.remedies or plan.installs or plan.proposed_conf):
                if plan.start is not None:
                    return await self._start_daemons(approved.part(plan.start), refresh=refresh)
                return await self.rollout.execute(approved.part(plan.parts[0]), refresh=refresh)
            if approved.prompted or plan.remedies or plan.installs:
                with self.store.outlasting_terminal(when=bool(plan.installs)):
                    await self._prepare_nodes(approved)
            if self.store.stop_requested():
                return _STOPPED
            outcome = _COMPLETED
            if plan.start is not None:
                outcome = await self._start_repaired_nodes(approved.part(plan.start), refresh=refresh)
            if plan.rollout is None or outcome.status is not RolloutStatus.DONE:
                return outcome
            shown = plan.rollout if plan.proposed_conf is None else self._save_proposed_conf(plan.rollout)
            is_prepared = bool(plan.remedies or plan.installs)
            with _after_changes(_PREPARED, when=is_prepared):
                remainder = await self.rollout.plan_remainder(approved.part(shown), changed=_PREPARED)
                outcome = await self.rollout.execute(remainder, refresh=refresh)
            if is_prepared and outcome.status in (RolloutStatus.UNDONE, RolloutStatus.INTERRUPTED):
                return replace(outcome, what=f"{outcome.what} {_STAYING}")
            return outcome

    async def run_commands(
        self, approved: Approved[FixPlan], plan_again: Callable[[], Awaitable[FixPlan]]
    ) -> tuple[FixResult, ...]:
        """Run only the remedies of a plan that was made elsewhere. Raises FixFailedError if one fails.

        The last remedy runs only if the others have left no error of the setup steps.
        """
        *preparations, last = approved.plan.remedies
        async with self.store.busy("applying the change"), self.shells.locked("fix") as recorder:
            recorder.raise_conflicts(ANY_CHANGE)
            await verify(approved, plan_again)
            not_started = FixResult(last, self._node_of(last), skipped=True)
            try:
                results = await self._run_remedies(preparations, recorder.lock, ProgressKind.FIX, "Fixing")
            except FixFailedError as failure:
                raise FixFailedError((*failure.results, not_started)) from None
            if self.store.stop_requested():
                return (*results, not_started)
            try:
                await self._raise_remaining_errors(approved)
            except CorotuiError as error:
                error.changed = describe_results((*results, not_started))
                raise
            try:
                return (*results, *await self._run_remedies([last], recorder.lock, ProgressKind.FIX, "Fixing"))
            except FixFailedError as failure:
                raise FixFailedError((*results, *failure.results)) from None

    async def _start_repaired_nodes(self, approved: Approved[Plan], *, refresh: bool) -> Outcome:
        """Start the daemons after the remedies have run, provided that the approval still covers the start."""
        remainder = await self.rollout.plan_remainder(approved, changed=_REPAIRED)
        with _after_changes(_REPAIRED):
            return await self._start_daemons(remainder, refresh=refresh)

    async def _start_daemons(self, approved: Approved[Plan], *, refresh: bool) -> Outcome:
        if approved.plan.changes_nothing:
            return _COMPLETED
        outcome = await self.rollout.execute(approved)
        if refresh and outcome.status is RolloutStatus.DONE:
            await self.nodes.refresh_facts()
        return outcome

    async def _prepare_nodes(self, approved: Approved[FixPlan]) -> None:
        """Verify the plan under the locks, run its remedies and install its packages."""
        plan = approved.plan
        errors: list[CorotuiError] = []
        try:
            async with self.shells.locked("fix", self._changed_nodes(plan)) as recorder:
                if plan.rollout is not None:
                    raise_if_directory_changed(self.directory, plan.rollout.directory_files)
                if plan.start is not None:  # otherwise it is refused after the nodes were changed
                    recorder.raise_conflicts(intent_of(plan.start))
                await verify(approved, partial(self._plan_again, plan))
                await self._ask_guard(approved)
                await self._run_remedies(plan.remedies, recorder.lock, ProgressKind.FIX, "Fixing")
                if plan.kind is FixKind.SETUP and not self.store.stop_requested():
                    await self._raise_remaining_errors(approved)
                if plan.installs and not self.store.stop_requested():
                    async with self.builds.installations.recorded():
                        with self.builds.failure_recorded(), _after_changes(_PREPARED, when=bool(plan.remedies)):
                            await self._install(recorder.lock)
                    if plan.kind is FixKind.SETUP and not self.store.stop_requested():
                        await self._raise_remaining_errors(approved)  # the service can be checked only now
        except* CorotuiError as group:
            errors = known_errors(group)
        if plan.kind is not FixKind.SETUP:
            raise_all(errors)
        elif not self.store.stop_requested():
            self.store.require_reachable(errors)

    async def _ask_guard(self, approved: Approved[FixPlan]) -> None:
        """Raise RefusedError unless the guard lets the remedies change Pacemaker's settings."""
        plan = approved.plan
        guard = guard_without_journal(approved, runnable_ready_commands(self.directory.path, self.state.cluster))
        site = self.shells.site(await self.shells.open())
        scenario = scenario_of(plan.remedies)
        await probe_before_managing(scenario, plan.impact, plan.assumed, site.shells, Waits(site.report, site.stop))
        cluster = LiveCluster(site.shells, plan.assumed, list(plan.assumed.pacemaker_names))
        guard.admit(await guard.check(GuardedStep(scenario), cluster))

    async def _plan_again(self, plan: FixPlan) -> FixPlan:
        if plan.kind is FixKind.SETUP:
            self.store.update(probe=None)
            return await self.plan_setup()
        if plan.kind is FixKind.INSTALL:
            await self.nodes.refresh_facts()
            return await self.plan_install()
        return await self.plan(plan.findings)

    def _changed_nodes(self, plan: FixPlan) -> list[str]:
        if plan.kind is FixKind.SETUP:
            return list(self.state.node_names)
        names = self._affected_nodes(plan.remedies)
        if plan.installs:
            names += (*self.state.nodes_to_install, *plan.installs.get("Pacemaker", ()))
        return list(dict.fromkeys(names))

    async def _raise_remaining_errors(self, approved: Approved[FixPlan]) -> None:
        """Raise the errors that are left after the fixes, including those of a probe that had to wait for them."""
        if self.state.needs_setup:
            await self.nodes.probe_if_needed()
        try:
            raise_refusals(FixPlan(refusals=setup_refusals(self.state)), approved.overrides)
        except RefusedError as refusal:
            refusal.changed = _PREPARED
            raise
        if remaining := fixable_errors(self.state):
            raise WorkError(
                f"The fix ran, but the error remains: {remaining[0].what}",
                node=remaining[0].node,
                changed="",
                next_step="Run `corotui check` for details.",
            )

    def _save_proposed_conf(self, shown: Plan) -> Plan:
        """Generate and save a corosync.conf for the installed release.

        Returns the plan `shown` with updated checksums, so that the new file does not make the plan out of date.
        """
        raise_if_directory_changed(self.directory, shown.directory_files, changed=_PREPARED)
        conf = self.edit.propose_conf()
        self.rollout.members.save_host_names()
        self.edit.save_conf(conf)
        return replace(shown, directory_files=directory_digests(self.directory))

    def _node_of(self, remedy: Remedy) -> str:
        return remedy.node or self.state.node_names[0]

    def _affected_nodes(self, remedies: Sequence[Remedy]) -> list[str]:
        """Return the nodes that the remedies change. A reload makes every member reread its corosync.conf."""
        if any(remedy.reloads for remedy in remedies):
            return list(self.state.node_names)
        return [self._node_of(remedy) for remedy in remedies]

    def _involved_nodes(self, remedies: Sequence[Remedy]) -> list[str]:
        """Return the nodes that the remedies change or copy a file from."""
        names = self._affected_nodes(remedies)
        copies = [remedy.action for remedy in remedies if isinstance(remedy.action, CopyAuthkey | CopyConf)]
        names += [copy.source for copy in copies if copy.source]
        return list(dict.fromkeys(names))

    async def _run_remedies(
        self, remedies: Sequence[Remedy], lock: ClusterLock, kind: ProgressKind, title: str
    ) -> tuple[FixResult, ...]:
        """Raises FixFailedError if a remedy fails."""
        if not remedies:
            return ()
        with self.store.progress(kind, title, (lock.holder.step,)):
            results = await run_remedies(
                remedies,
                await self.shells.open(),
                self.store.report,
                stop=self.store.stop_request,
                conf=self.directory.read_conf(),
                lock=lock,
            )
            if kind is ProgressKind.FIX:
                self.store.update(probe=None)  # a fix may have changed a firewall or an interface
            errors = [result.error for result in results if result.error is not None]
            if not errors:
                await self.nodes.refresh_facts()
                return results
            if not any(isinstance(error, NodeUnreachableError) for error in errors):
                with suppress(CorotuiError):  # the operator needs the error of the remedy
                    await self.nodes.refresh_facts()
            raise FixFailedError(results)

    async def _install(self, lock: ClusterLock) -> None:
        state = self.state
        lock.show_step("install")
        await self.builds.wait_for_package_locks(sorted(set().union(*state.packages_to_install.values())))
        if state.nodes_to_install and state.cluster.install.method is InstallMethod.SOURCE:
            await self.builds.install_pending()
        await self.nodes.check_packages()  # a fix or the build may have outdated the list of repositories to enable
        remedies = [_detached(remedy) for remedy in runnable_remedies(self.state.packages_missing)]
        await self._run_remedies(remedies, lock, ProgressKind.INSTALL, "Installing")
        missing_packages = self.state.packages_to_install.items()
        if still_missing := [
            f"{name} is still not installed on {', '.join(nodes)}." for name, nodes in missing_packages
        ]:
            raise WorkError(" ".join(still_missing), changed="", next_step="See the log for the output of the nodes.")
