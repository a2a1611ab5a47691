"""Plans, runs and continues rolling reboots."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial

from corotui.changes.reboot.execute import execute_reboot, resume_reboot
from corotui.changes.reboot.model import RebootPlan, RebootRequest
from corotui.changes.reboot.patching import with_last_attempt
from corotui.changes.reboot.planner import plan_reboot
from corotui.changes.reboot.record import RebootRecord, read_reboot
from corotui.changes.reboot.recovery import check_reboot_takeover, plan_reboot_recovery
from corotui.changes.reboot.result import describe_leftovers
from corotui.classes import dataclass
from corotui.cluster.events import Event, StepChanged
from corotui.cluster.model import Cluster
from corotui.cluster.operator_commands import OperatorCommand, commands_of_reboot
from corotui.cluster.short_names import full_name
from corotui.directory import approvals
from corotui.directory.directory import Directory
from corotui.engine.approve.admission import refuse_unfinished
from corotui.engine.approve.approval import Approved
from corotui.engine.approve.recovery_plan import RecoveryPlan
from corotui.engine.change import run_change
from corotui.engine.cycle.remote_nodes import describe_unpatched_remotes
from corotui.engine.cycle.run import NodeAccess
from corotui.engine.kind import CheckedRecord, Interrupted, Leftovers, PlanRecovery
from corotui.engine.outcome import Outcome
from corotui.engine.predict.situation import Situation, take_situation
from corotui.engine.record.journal import Journal
from corotui.engine.record.report_file import replacement_warnings
from corotui.engine.requests import PlanOptions
from corotui.engine.site import Site
from corotui.errors import CorotuiError, UsageError
from corotui.monitor.expected import ExpectedRing, expected_ring
from corotui.monitor.services.client_probe import configured_probe
from corotui.ssh.fanout import Shells
from corotui.stack.pacemaker.query import query_remote_machines
from corotui.workflow.changes.reboot_status import read_reboot_status
from corotui.workflow.changes.rollout import Rollout
from corotui.workflow.node_shells import NodeShells
from corotui.workflow.operations import Operations
from corotui.workflow.setup.nodes import Nodes

_MOVES_RESOURCES = PlanOptions(move_resources=True, pause_ha=False)


def chosen_nodes(cluster: Cluster, words: Sequence[str]) -> tuple[str, ...]:
    """Return the names of the nodes that an operator has given by name or host. Raises UsageError if one is unknown."""
    names = [node.name for node in cluster.nodes]
    chosen = tuple(dict.fromkeys(map(cluster.name_of, words)))
    if unknown := [name for name in chosen if name not in names]:
        raise UsageError(f"cluster.toml has no node {unknown[0]!r}. Its nodes are {', '.join(names)}.", changed="")
    return chosen


async def refuse_remote_nodes(
    cluster: Cluster, words: Sequence[str], nodes: NodeShells, describe: Callable[[Sequence[str]], str]
) -> None:
    """Raise UsageError if a word names a remote node. Pacemaker is queried only for a word that is not a member."""
    members = [node.name for node in cluster.nodes]
    unknown = [word for word in words if cluster.name_of(word) not in members]
    if not unknown:
        return
    remote = set(await query_remote_machines(await nodes.open()))
    if named := remote.intersection(full_name(word, remote) for word in unknown):
        raise UsageError(describe(sorted(named)))


async def node_access(shells: NodeShells) -> NodeAccess:
    """Return the connections for a change in which nodes go down and come back."""
    return NodeAccess(await shells.reconnecting(), shells.disconnect, shells.confirm)


@dataclass
class Reboots(Operations):
    """Makes the plans of rolling reboots, and runs approved plans."""

    directory: Directory
    shells: NodeShells
    nodes: Nodes
    rollout: Rollout

    async def plan(self, request: RebootRequest) -> RebootPlan:
        """Return the plan for a request. Changes nothing.

        Raises UsageError for an unknown node, and the error of a node that is unreachable.
        """
        names = self.state.node_names
        await refuse_remote_nodes(self.state.cluster, request.nodes, self.shells, describe_unpatched_remotes)
        chosen = chosen_nodes(self.state.cluster, request.nodes)
        request = replace(request, nodes=chosen, probe=request.probe or configured_probe(self.state.cluster.services))
        async with self.store.busy("planning the reboot"):
            refusal = await refuse_unfinished(self.directory, await self.shells.open())
            if refusal is not None:
                return RebootPlan(request, failed_checks=(refusal,))
            situation, shells = await self._take_situation(needs_all=True)
            plan = await plan_reboot(request, chosen or names, situation, shells, self._expected(situation))
            return replace(plan, warnings=(*plan.warnings, *replacement_warnings(request.report_path)))

    async def execute(self, approved: Approved[RebootPlan]) -> Outcome:
        """Run an approved plan. Raises PlanChangedError if the plan is out of date."""
        plan = approved.plan
        self._keep_approval(plan)
        async with self.store.busy("rebooting the nodes"):
            access = await node_access(self.shells)
            work = execute_reboot(approved, self._site(access), access, partial(self.plan, plan.request))
            return await self.rollout.track(plan.title, work, steps=plan.steps)

    def _keep_approval(self, plan: RebootPlan) -> None:
        """The operator has entered or accepted these commands, so their own recovery needs no further approval."""
        for command in plan.stored_commands:
            with suppress(CorotuiError):  # the recovery would then prompt for it
                approvals.approve(self.directory.path, command.service, command.text, command.kind)

    def unapproved_commands(self) -> list[OperatorCommand]:
        """Return the commands in the journal that the recovery of a reboot must not run yet."""
        if not (self.directory.state_dir / "state.db").exists():
            return []
        commands: list[OperatorCommand] = []
        with Journal(self.directory) as journal:
            for run in journal.unfinished_runs():
                if record := read_reboot(run.plan):
                    commands += commands_of_reboot(record.request.command, record.request.check)
        return approvals.unapproved(self.directory.path, commands)

    async def plan_recovery(self, change: Interrupted[RebootRecord], *, undo: bool) -> RecoveryPlan:
        """Return the plan that continues or ends an interrupted reboot."""
        situation, shells = await self._take_situation(needs_all=False)
        record, failure = await with_last_attempt(change.record, shells)
        change = replace(change, record=record)
        plan = await plan_reboot_recovery(change, situation, shells, self._expected(situation), undo=undo)
        warnings = replacement_warnings(record.request.report_path)
        if record.probe:
            warnings.append("The probe measures no outage during a recovery.")
        return replace(plan, sentences=(*failure, *plan.sentences, *warnings))

    async def recover(self, approved: Approved[RecoveryPlan], plan_again: PlanRecovery) -> Outcome:
        plan = approved.plan.rest
        assert isinstance(plan, RebootPlan)
        self._keep_approval(plan)
        access = await node_access(self.shells)
        resume = partial(resume_reboot, approved.plan, access)
        work = run_change(approved, plan_again, self._site(access), resume, reason="recovery", nodes=plan.reachable)
        return await self.rollout.track(approved.plan.title, work, steps=plan.steps)

    def read_record(self, saved: Mapping[str, object]) -> RebootRecord | None:
        return read_reboot(saved)

    def check_takeover(self, record: RebootRecord) -> CheckedRecord:
        return check_reboot_takeover(record, self.state.node_names, self.directory.path)

    async def leftovers(self, change: Interrupted[RebootRecord]) -> Leftovers:
        return Leftovers(describe_leftovers(change.record))

    async def _take_situation(self, *, needs_all: bool) -> tuple[Situation, Shells]:
        """Query the nodes. The facts are gathered again, because a reboot changes them."""
        self.shells.forget_failures()
        await self.nodes.refresh_facts()
        shells = await self.shells.open()
        state = self.state
        needed = state.node_names if needs_all else list(shells.ok)
        return await take_situation(shells, state.cluster, state.conf, state.facts, needed, _MOVES_RESOURCES), shells

    def _expected(self, situation: Situation) -> ExpectedRing:
        """Return the healthy state of the running configuration, which may differ from the directory's."""
        return expected_ring(self.state.cluster.nodes, situation.inputs.conf, situation.inputs.target_release)

    def _site(self, access: NodeAccess) -> Site:
        return replace(self.shells.site(access.shells), report=self._report)

    def _report(self, event: Event) -> None:
        if isinstance(event, StepChanged):
            with suppress(CorotuiError):  # a status that cannot be read must not stop the reboot
                self.store.update(reboot=read_reboot_status(self.directory), interrupted="")
        self.store.report(event)
