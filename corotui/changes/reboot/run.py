"""A reboot in progress: its record, which each step updates."""

import time
from contextlib import suppress
from dataclasses import replace
from typing import Any

from corotui.changes.reboot.model import RebootPlan, RebootRequest, RebootStep
from corotui.changes.reboot.record import NodeProgress, RebootRecord, StepTime
from corotui.directory.files import LocalWriteError
from corotui.engine.cycle.run import CycleContext, CycleRun
from corotui.engine.observe.hanging_writes import WriteObserver
from corotui.engine.observe.outages import Circumstances, ServiceObserver
from corotui.engine.observe.probe import Prober
from corotui.engine.observe.supervision import Supervised
from corotui.engine.predict.sample import Sample
from corotui.monitor.health import HealthProblem, device_problems


class RebootRun(CycleRun):
    """The state that the steps of one reboot share."""

    def __init__(self, plan: RebootPlan, record: RebootRecord, context: CycleContext) -> None:
        assert plan.expected_ring is not None
        observer = ServiceObserver(plan.assumed, (), time.time(), record.availability)
        writes = WriteObserver(record.began, record.writes)
        watched = Supervised(
            plan.assumed,
            plan.expected_ring,
            (),
            reaction="",
            on_sample=self._keep_outages,
            observer=observer,
            writes=writes,
        )
        request = record.request
        super().__init__(context, watched, boot_timeout=request.boot_timeout, check_timeout=request.check_timeout)
        self.record = record
        self.uses_pacemaker = any(cycle.pacemaker_name for cycle in record.cycles)
        self.tolerated = record.tolerated
        self.prober: Prober | None = None

    async def find_problems(self) -> list[HealthProblem]:
        """Include the fence devices, because a patch that has broken their agent must not reach further nodes."""
        problems = await super().find_problems()
        failed = device_problems(self.seen.state if self.seen else None)
        return problems + [problem for problem in failed if problem not in self.tolerated]

    @property
    def request(self) -> RebootRequest:
        return self.record.request

    def save(self) -> None:
        """Write the record to the journal."""
        self.record = replace(self.record, writes=self.supervisor.writes.log, checks=self.supervisor.clients.log)
        if self.prober is not None:
            self.record = replace(self.record, probed=self.prober.result())
        self.steps.journal.update_plan(self.steps.run_id, self.record.to_json())

    def update(self, node: str, **changes: Any) -> NodeProgress:  # Any: the fields of NodeProgress
        """Change and save the progress of a node."""
        progress = replace(self.record.progress_of(node), **changes)
        self.record = self.record.with_progress(progress)
        self.save()
        return progress

    def measure(self, sample: Sample) -> None:
        """Observe a sample that the supervisor cannot query, because the cluster's only node is being emptied."""
        self.supervisor.downtime.update(sample, Circumstances(self.supervisor.away))
        self._keep_outages(sample)

    def _keep_outages(self, _: Sample) -> None:
        earlier = self.record.availability.outages
        self.record = replace(self.record, availability=self.supervisor.downtime.availability)
        if self.record.availability.outages != earlier or self.supervisor.writes.waits != self.record.writes.waits:
            with suppress(LocalWriteError):  # the next step reports that
                self.save()

    def _on_step_done(self, step: str, node: str, began: float) -> None:
        progress = self.record.progress_of(node)
        if step == RebootStep.COMMAND and progress.command_began is not None:
            began = min(began, progress.command_began)  # an earlier process may have started the command
        self.update(node, times=(*progress.times, StepTime(step, began, time.time())))
