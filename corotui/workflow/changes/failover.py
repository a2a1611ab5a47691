"""Plans, runs and ends failover tests."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import Path

from corotui.changes.failover_test.coverage import with_last_tests
from corotui.changes.failover_test.execute import execute_failover, resume_test
from corotui.changes.failover_test.inputs import read_inputs
from corotui.changes.failover_test.model import CaseChoice, CaseStep, FailoverPlan, FailoverRequest
from corotui.changes.failover_test.planner import plan_failover
from corotui.changes.failover_test.record import FailoverRecord, past_results, read_failover
from corotui.changes.failover_test.recovery import check_test_takeover, plan_test_recovery
from corotui.classes import dataclass
from corotui.directory.directory import Directory
from corotui.engine.approve.admission import refuse_unfinished
from corotui.engine.approve.approval import Approved
from corotui.engine.approve.recovery_plan import RecoveryPlan
from corotui.engine.change import run_change
from corotui.engine.cycle.remote_nodes import describe_untested_remotes
from corotui.engine.kind import CheckedRecord, Interrupted, Leftovers, PlanRecovery
from corotui.engine.outcome import Outcome
from corotui.engine.predict.situation import take_situation
from corotui.engine.record.report_file import check_report_path, replacement_warnings
from corotui.errors import CorotuiError
from corotui.monitor.services.client_probe import configured_probe
from corotui.workflow.changes.reboots import chosen_nodes, node_access, refuse_remote_nodes
from corotui.workflow.changes.rollout import Rollout
from corotui.workflow.diagnosis.review import running_conf
from corotui.workflow.node_shells import NodeShells
from corotui.workflow.operations import Operations
from corotui.workflow.setup.nodes import Nodes
from corotui.workflow.state import FAILOVER_VIEW


@dataclass
class FailoverTests(Operations):
    """Makes the plans of failover tests, and runs approved plans. `state.failover` follows a running test."""

    directory: Directory
    shells: NodeShells
    nodes: Nodes
    rollout: Rollout

    async def plan(self, request: FailoverRequest) -> FailoverPlan:
        """Return the plan for a request. Changes nothing, but queries the fence devices if a case needs them.

        Raises UsageError for an unknown node, and the error of a node that is unreachable.
        """
        if request.report_path:
            check_report_path(Path(request.report_path))
        cluster = self.state.cluster
        probe = request.probe or configured_probe(cluster.services)
        await refuse_remote_nodes(cluster, request.nodes, self.shells, describe_untested_remotes)
        request = replace(request, nodes=chosen_nodes(cluster, request.nodes), probe=probe)
        async with self.store.busy("predicting the failures"):
            refusal = await refuse_unfinished(self.directory, await self.shells.open())
            if refusal is not None:
                return FailoverPlan(request, failed_checks=(refusal,))
            return await self._plan(request, ())

    async def _plan(self, request: FailoverRequest, remaining: Sequence[CaseChoice]) -> FailoverPlan:
        self.shells.forget_failures()
        await self.nodes.refresh_facts()
        self.store.require_reachable()
        state = self.state
        shells = await self.shells.open()
        inputs = await read_inputs(shells, state.cluster.nodes, running_conf(state.facts), self.release, state.facts)
        inputs = replace(inputs, ready_commands=state.cluster.ready_commands)
        plan = await plan_failover(request, inputs, shells, remaining)
        return replace(plan, warnings=(*plan.warnings, *replacement_warnings(request.report_path)))

    async def execute(self, approved: Approved[FailoverPlan]) -> Outcome:
        """Run an approved plan. Raises PlanChangedError if the plan is out of date."""
        plan = approved.plan
        async with self.store.busy("running the failover test"):
            self.store.update(failover=None)
            access = await node_access(self.shells)
            site = self.shells.site(access.shells)
            work = execute_failover(approved, site, access, self._show, partial(self._plan, plan.request))
            return await self.rollout.track(plan.title, work, steps=tuple(CaseStep), shown_in=FAILOVER_VIEW)

    async def plan_recovery(self, change: Interrupted[FailoverRecord], *, undo: bool) -> RecoveryPlan:
        """Return the plan that ends an interrupted test."""
        self.shells.forget_failures()
        await self.nodes.refresh_facts()
        shells = await self.shells.open()
        state = self.state
        try:
            situation = await take_situation(shells, state.cluster, state.conf, state.facts, list(shells.ok))
        except* CorotuiError:  # a node may be going down, and the fault must still be removable
            situation = None
        plan = await plan_test_recovery(change, situation, shells, undo=undo)
        return replace(plan, sentences=(*plan.sentences, *replacement_warnings(change.record.report_path)))

    async def recover(self, approved: Approved[RecoveryPlan], plan_again: PlanRecovery) -> Outcome:
        reachable = list((await self.shells.open()).ok)
        access = await node_access(self.shells)
        site = self.shells.site(access.shells)
        resume = partial(resume_test, approved.plan, access, self._show)
        work = run_change(approved, plan_again, site, resume, reason="recovery", nodes=reachable)
        return await self.rollout.track(
            approved.plan.title, work, steps=(CaseStep.RESTORE, CaseStep.VERIFY), shown_in=FAILOVER_VIEW
        )

    def read_record(self, saved: Mapping[str, object]) -> FailoverRecord | None:
        return read_failover(saved)

    def check_takeover(self, record: FailoverRecord) -> CheckedRecord:
        return check_test_takeover(record, self.state.node_names, self.directory.path)

    async def leftovers(self, change: Interrupted[FailoverRecord]) -> Leftovers:
        return Leftovers(change.record.leftovers)

    def _show(self, record: FailoverRecord) -> None:
        self.store.update(failover=record)
        review = self.state.review
        if review is not None and record.results and not record.is_open:
            with suppress(CorotuiError):  # a journal that cannot be read must not stop the test
                results = past_results(self.directory)
                self.store.update(review=with_last_tests(review, results, record.results[-1].configuration))
