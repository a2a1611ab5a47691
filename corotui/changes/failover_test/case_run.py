"""Runs one case: causes its fault, observes the cluster, brings all nodes back, and decides the verdict."""

import time
from collections.abc import Coroutine
from contextlib import suppress
from functools import partial

from corotui.changes.failover_test import faults
from corotui.changes.failover_test.model import (
    CaseProblem,
    CaseProblemKind,
    CaseResult,
    CaseStep,
    CaseVerdict,
    FailoverCase,
    FailoverPlan,
)
from corotui.changes.failover_test.observer import (
    follow_boot,
    follow_errors,
    follow_power,
    follow_rejoin,
    follow_ring,
    follow_services,
    in_background,
)
from corotui.changes.failover_test.power import PowerWatch
from corotui.changes.failover_test.restoration import Restoration, StandbyKeptError
from corotui.changes.failover_test.run import FailoverRun
from corotui.changes.failover_test.text import describe_fault_done, describe_outcome
from corotui.changes.failover_test.watch import CaseWatch
from corotui.cluster.phrasing import excerpt
from corotui.cluster.text import one_line
from corotui.directory.files import LocalWriteError
from corotui.engine.cycle import gates
from corotui.engine.cycle.returning import ReturningNode
from corotui.engine.cycle.run import CycleRun
from corotui.engine.cycle.system import read_boot_state
from corotui.engine.guard import GuardedStep
from corotui.engine.observe.check_log import with_check_failures
from corotui.engine.observe.probe import BASELINE_LIMIT, CLIENT_LIMIT, Prober, outage_seconds
from corotui.engine.observe.supervision import Supervised
from corotui.engine.observe.waits import HaltedError
from corotui.engine.predict.sample import Sample
from corotui.engine.record.report import reported_devices
from corotui.errors import CorotuiError, WorkError
from corotui.ssh.fanout import attempts, on_each
from corotui.stack.pacemaker.scenario import Scenario

_AFTERMATH = 8.0
"""Seconds for which the nodes are still observed after a surprise in a fencing, to see which of them keep running."""
_MAX_ERROR = 200  # characters


class CaseRun:
    """One case. `plan` has only this case, and was made immediately before."""

    def __init__(self, test: FailoverRun, plan: FailoverPlan, prober: Prober | None) -> None:
        record = test.record
        self._test = test
        self._case = plan.cases[0]
        self._configuration = plan.configuration
        self._prober = prober
        self._operator = record.operator
        watched = Supervised(plan.assumed, record.expected_ring, (), reaction="", on_sample=self._see)
        self._run = CycleRun(
            test.context, watched, boot_timeout=record.boot_timeout, check_timeout=record.check_timeout
        )
        self._watch: CaseWatch | None = None
        self._surprise: CaseProblem | None = None
        self._is_observed = False

    def _see(self, sample: Sample) -> None:
        if self._watch is not None:
            self._watch.see_state(sample.state)
            self._watch.see_operations(sample.cib.history.operations)

    async def check(self) -> None:
        """Raise a CorotuiError unless the cluster is healthy and the probe succeeds. Changes nothing."""
        run = self._run
        (await on_each(run.expected_ring.nodes, run.lock.ensure)).raise_first()
        await gates.wait_until_healthy(run)
        await run.supervisor.begin_client_checks()
        if self._prober is not None:
            self._prober.attempts.clear()
            await run.until("the probe to succeed", BASELINE_LIMIT, partial(self._find_client_obstacle, time.time()))
        run.guard.admit(await run.guard.check(self._step, run.live()))
        if run.seen is not None:
            self._test.update(devices=reported_devices(run.seen.cib))
        states = await on_each(run.expected_ring.nodes, lambda node: read_boot_state(run.shell(node)))
        states.raise_first()
        sample = run.supervisor.last
        boots = {node: state.boot_id for node, state in states.ok.items()}
        run.supervisor.writes.begin(time.time())
        self._watch = CaseWatch(
            self._case, boots, sample.state if sample else None, time.time(), run.supervisor.downtime
        )
        if sample is not None:
            self._watch.see_operations(sample.cib.history.operations)
        run.raise_if_stopped()

    @property
    def _step(self) -> GuardedStep:
        case = self._case
        if not case.pacemaker_name:
            return GuardedStep(Scenario())
        target = (case.pacemaker_name,)
        scenario = Scenario(failing=target) if case.case.resets_node else Scenario(sets_standby=target)
        # A timer or the next boot ends the fault, with or without corotui.
        later = [(move.service, node) for move in case.returning if not move.is_switchover for node in move.targets]
        return GuardedStep(scenario, later_hosts=tuple(later))

    async def _find_client_obstacle(self, since: float) -> str:
        return "" if self._prober is None else self._prober.find_obstacle(since)

    async def run(self) -> None:
        """Run the checked case, and record its result. A node that does not return is a problem in that result."""
        test = self._test
        watch = self._watch
        assert watch is not None
        result = CaseResult(self._case, watch.began, self._configuration, watch.boots)
        remaining = tuple(case for case in test.record.remaining if case.choice != self._case.choice)
        test.update(results=(*test.record.results, result), remaining=remaining, is_open=True)
        restoration = Restoration(
            test.record,
            self._case,
            test.context,
            self._see,
            resets=self._run.supervisor.assumed.resets,
            observer=self._run.supervisor.downtime,
            writes=self._run.supervisor.writes,
        )
        late: list[CaseProblem] = []
        is_complete = False
        try:
            await self._disturb(watch, restoration.power)
            self._record(watch, restoration, late, is_complete=False)
            async with restoration.run.supervisor.watching(), in_background(follow_rejoin(restoration.run, watch)):
                await self._restore(watch, restoration)
                test.update(is_open=False)
                late += await self._verify(watch, restoration)
            is_complete = self._is_observed
        except HaltedError, LocalWriteError:
            raise
        except StandbyKeptError as error:
            test.update(keeps_standby=True)
            late.append(CaseProblem(CaseProblemKind.DEVIATION, f"{error.what}."))
        except CorotuiError as error:
            late.append(CaseProblem(CaseProblemKind.NO_RETURN, f"{error.what.rstrip('.')}.", error.node or ""))
        finally:
            self._record(watch, restoration, late, is_complete=is_complete)

    async def _disturb(self, watch: CaseWatch, power: PowerWatch) -> None:
        """Cause the fault, and observe the cluster until the predicted outcome or the first surprise."""
        run = self._run
        run.supervisor.take_down(filter(None, [self._case.target]))
        works: list[Coroutine[object, object, None]] = []
        try:
            async with run.step(CaseStep.FAULT, "") as step:
                if self._case.case is FailoverCase.FENCE:
                    works.append(self._request_fencing(watch))
                else:
                    await self._cause_fault()
                watch.begin(time.time())
                step.detail = describe_fault_done(self._case)
        except LocalWriteError:
            raise
        except CorotuiError as error:
            what = f"{error.what.rstrip('.')}."
            self._surprise = CaseProblem(CaseProblemKind.FAULT_FAILED, what, error.node or "")
            return
        works += [follow_boot(run, watch, node) for node in run.expected_ring.nodes]
        works.append(run.supervisor.follow_writes())
        async with in_background(
            *works, follow_ring(run, watch), follow_services(run), follow_power(run, watch, power)
        ):
            await self._observe(watch, power)
            if self._surprise is not None and self._case.case.resets_node:
                await run.wait("the state of all nodes", _AFTERMATH, self._watch_aftermath(watch))
        if wrong := watch.find_wrong_node():
            self._test.note(f"{wrong.what} Switch on any node that does not boot.", is_warning=True)

    async def _cause_fault(self) -> None:
        if self._case.case.resets_node:
            peers = [node for node in self._run.expected_ring.nodes if node != self._case.target]
            await on_each(peers, lambda node: faults.announce(self._run.shell(node), self._case, self._operator))
        results = await on_each(
            self._case.nodes, lambda node: faults.cause_fault(self._run.shell(node), self._case, self._operator)
        )
        results.raise_first()

    async def _request_fencing(self, watch: CaseWatch) -> None:
        case = self._case
        peers = [node for node in self._run.supervisor.assumed.pacemaker_names if node != case.target]
        # If the connection is lost, Pacemaker's state shows what has happened.
        with suppress(CorotuiError):
            result = await faults.request_fencing(self._run.shell(peers[0]), case, self._operator)
            if result.ok:
                watch.see_fencing(time.time())
            elif result.exit_code is not None:
                reason = one_line(excerpt(result.error_text.strip(), _MAX_ERROR))
                watch.see_fencing_error(reason or f"stonith_admin exited with status {result.exit_code}")

    async def _observe(self, watch: CaseWatch, power: PowerWatch) -> None:
        run = self._run

        async def find_obstacle() -> str:
            now = time.time()
            self._surprise = power.problems.get(self._case.target) or watch.find_problem(run.supervisor.deviations, now)
            if self._surprise is not None or (self._case.case.is_harmless and run.stop.requested):
                return ""
            obstacle = watch.find_obstacle(now)
            self._is_observed = not obstacle
            return obstacle

        try:
            async with run.step(CaseStep.OBSERVE, "") as step:
                await run.until("the predicted outcome", self._case.lifetime + run.check_timeout, find_obstacle)
                if self._surprise is not None:
                    raise WorkError(self._surprise.what, changed="")
                step.detail = describe_outcome(self._case, watch.moves)
                step.is_skipped = not self._is_observed
        except HaltedError, LocalWriteError:
            raise
        except WorkError as error:
            self._surprise = self._surprise or CaseProblem(CaseProblemKind.NOT_RECOVERED, f"{error.what}.")

    async def _watch_aftermath(self, watch: CaseWatch) -> None:
        async for _ in attempts(_AFTERMATH, 0.2):
            if watch.runs_despite_fencing:
                return

    async def _restore(self, watch: CaseWatch, restoration: Restoration) -> None:
        run = restoration.run
        case = self._case
        async with run.step(CaseStep.RESTORE, "") as step:
            if watch.runs_despite_fencing:
                await self._reboot_survivor(watch, run)
            elif not self._is_observed and case.case is not FailoverCase.FENCE:
                await restoration.wait_for_pacemaker()
            try:
                await restoration.bring_back()
            finally:
                for node in run.expected_ring.nodes:
                    if node in restoration.states:
                        watch.see_boot(node, restoration.states[node], watch.began)
                    else:
                        watch.see_silence(node)
            step.detail = f"{case.target} is back" if case.case.resets_node else "removed the fault"

    async def _reboot_survivor(self, watch: CaseWatch, run: CycleRun) -> None:
        """The other nodes count the target as fenced, so they start its services and take over its locks.

        That is also unsafe if no service moves: they replay the journal of a file system that it still has mounted.
        """
        target = self._case.target
        self._test.note(f"corotui reboots {target}, because the other nodes count it as fenced.", is_warning=True)
        await faults.force_reboot(run.shell(target))
        cycle = next(cycle for cycle in self._test.record.cycles if cycle.node == target)
        find_old_boot = partial(ReturningNode(run, cycle).find_old_boot, watch.boots_of(target).before)
        await run.until(f"{target} to reboot", run.boot_timeout, find_old_boot)

    async def _verify(self, watch: CaseWatch, restoration: Restoration) -> list[CaseProblem]:
        run = restoration.run
        kind = CaseProblemKind.NOT_HEALTHY
        errors: list[str] = []
        try:
            async with run.step(CaseStep.VERIFY, "") as step:
                async with in_background(follow_errors(run, watch, errors)):
                    await restoration.wait_until_healthy()
                kind = CaseProblemKind.CLIENT_OUTAGE
                await run.until("the probe to succeed", CLIENT_LIMIT, partial(self._find_client_obstacle, time.time()))
                await restoration.wait_for_clients()
                step.detail = "the cluster is healthy"
        except HaltedError, LocalWriteError:
            raise
        except WorkError as error:
            reasons = dict.fromkeys((*errors, *watch.exit_reasons))
            return [CaseProblem(kind, " ".join((f"{error.what}.", *reasons)))]
        return []

    def _record(
        self, watch: CaseWatch, restoration: Restoration, late: list[CaseProblem], *, is_complete: bool
    ) -> None:
        """Save what is known. Without `is_complete`, the case cannot pass."""
        outage = None if self._prober is None else round(outage_seconds(self._prober.attempts, time.time()), 1)
        problems: list[CaseProblem] = []
        if is_complete or self._surprise is not None:
            problems += watch.final_problems(self._surprise)
        problems += [problem for problem in (*restoration.power.problems.values(), *late) if problem not in problems]
        if outage and self._case.case.is_harmless and not problems:
            what = f"The probe saw an outage of {outage} s, although none was predicted."
            problems.append(CaseProblem(CaseProblemKind.CLIENT_OUTAGE, what))
        verdict = CaseVerdict.INTERRUPTED
        if problems:
            verdict = CaseVerdict.FAILED
        elif is_complete:
            verdict = CaseVerdict.AS_PREDICTED if watch.has_predicted_places else CaseVerdict.RECOVERED_DIFFERENTLY
        self._test.update_result(
            began=watch.began,
            boots=watch.boots,
            verdict=verdict,
            problems=tuple(problems),
            times=watch.times,
            moves=watch.moves,
            outages=with_check_failures(watch.outages, self._run.supervisor.clients.log.since(watch.began)),
            writes=self._run.supervisor.writes.log,
            client_outage=outage,
        )
