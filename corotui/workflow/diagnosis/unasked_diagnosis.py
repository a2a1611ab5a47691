"""Diagnoses the monitored cluster in the background when a symptom appears.

This is not an operation: it blocks no key, and any operation cancels it. It never logs in or prompts, because it uses
only the connections that the monitor has. So it does not examine the qnetd host. It runs no resource agent and no fence
agent, and does not search the logs of a node whose tools have timed out.
"""

import asyncio
import time
from collections.abc import AsyncGenerator
from contextlib import aclosing
from dataclasses import field
from importlib import import_module
from math import inf

from corotui.classes import dataclass
from corotui.cluster.events import Note, ignore_event
from corotui.cluster.finding import Severity
from corotui.diagnosis.doctor.validity import loop_refresh
from corotui.directory.directory import Directory
from corotui.errors import is_known_error, known_errors
from corotui.monitor.bug_log import BugLog
from corotui.monitor.diagnosis_trigger import DiagnosisSchedule, Symptoms, symptoms_of
from corotui.monitor.model import Ring, RingEvent
from corotui.past.ring.model import RECENT as LAST_HOUR
from corotui.workflow.node_shells import NodeShells
from corotui.workflow.operations import Operations
lazy from corotui.diagnosis.doctor.assess.incidents import RECENT
lazy from corotui.diagnosis.doctor.examine import Agents
lazy from corotui.diagnosis.doctor.guidance import Diagnosis
lazy from corotui.workflow.diagnosis.announcements import Announcements
lazy from corotui.workflow.diagnosis.examiner import Examiner

_WORK = "the automatic diagnosis"


@dataclass
class UnaskedDiagnosis(Operations):
    """Keeps `state.diagnosis` current while the cluster has symptoms, and turns its problems into events."""

    directory: Directory
    shells: NodeShells
    bugs: BugLog
    _schedule: DiagnosisSchedule = field(default_factory=DiagnosisSchedule, init=False)
    _task: asyncio.Task[None] | None = field(default=None, init=False)
    _tried: tuple[Symptoms, float] = field(default=(frozenset(), 0.0), init=False)
    """The symptoms of the last diagnosis that has ended, even with a failure, and when it ended."""
    _has_hidden_fault: bool = field(default=False, init=False)
    """True if the last diagnosis without symptoms found an error. The end of another fault does not repair it."""
    _healthy_at: float = field(default=-inf, init=False)
    _seen: "Diagnosis | None" = field(default=None, init=False)
    _announcements: "Announcements | None" = field(default=None, init=False)

    async def added_to(self, changes: AsyncGenerator[Ring | RingEvent]) -> AsyncGenerator[Ring | RingEvent]:
        """Yield the changes, and the events of the diagnoses. The caller must store each Ring in the state."""
        try:
            async with aclosing(changes):
                async for change in changes:
                    yield change
                    if isinstance(change, Ring) and self.state.ring is not None:
                        events = []
                        with self.bugs.contained(_WORK):
                            events = self._observe(self.state.ring)
                        for event in events:
                            yield event
        finally:
            if self._task is not None:
                self._task.cancel()
                await asyncio.wait([self._task])

    def _observe(self, ring: Ring) -> list[RingEvent]:
        """Start or cancel a diagnosis as the new state requires. Return an event for each newly diagnosed problem."""
        if self._task is not None and self._task.done():
            self._task = None
        events = self._take_result(ring)
        symptoms = symptoms_of(ring)
        if not symptoms:
            self._healthy_at = time.time()
        diagnosis = self.state.diagnosis
        is_healthy = not symptoms and not (diagnosis is not None and diagnosis.has_loop)
        if is_healthy and (self._tried[0] or (diagnosis is not None and diagnosis.symptoms)):
            self._tried = (symptoms, 0.0)
            self._announcements = None
            self.store.update(diagnosis=None)
        if not self._is_undisturbed(ring):
            if self._task is not None:
                self._task.cancel()
        elif self._task is None and self._is_due(symptoms, ring):
            self._task = asyncio.create_task(self._try_diagnosis(symptoms))
        return events

    def _is_undisturbed(self, ring: Ring) -> bool:
        """False during a change, whose symptoms are planned, and while the nodes' first answers are missing."""
        if self.state.busy or (ring.change is not None and ring.change.is_running):
            return False
        return ring.any_reachable and not any(view.is_connecting for view in ring.nodes)

    def _is_due(self, symptoms: Symptoms, ring: Ring) -> bool:
        diagnosed, ended_at = self._tried
        diagnosis = self.state.diagnosis
        if diagnosis is not None and diagnosis.has_loop:
            if time.monotonic() - ended_at >= loop_refresh(diagnosis.findings):
                return True
            if diagnosis.is_about(ring):
                return False
        if symptoms != diagnosed or (diagnosis is not None and diagnosis.is_overtaken(ring)):
            return self._schedule.start_for_change(symptoms, time.monotonic())
        # The doctor sees faults that the monitor does not, so only another diagnosis can tell that they are over.
        has_fault = bool(symptoms) or self._has_hidden_fault or (diagnosis is not None and bool(diagnosis.problems))
        return has_fault and self._schedule.start_refresh(time.monotonic() - ended_at)

    async def _try_diagnosis(self, symptoms: Symptoms) -> None:
        try:
            await self._diagnose()
        except Exception as error:  # a bug here must not end the monitoring; see bug_log.py
            self._tried = (symptoms, time.monotonic())
            if not is_known_error(error):
                self.bugs.record(_WORK, error)
                return
            what = known_errors(error)[0].what
            self.store.report(Note(text=f"The automatic diagnosis failed: {what} Run `corotui doctor` to try again."))

    async def _diagnose(self) -> None:
        await asyncio.to_thread(
            import_module, "corotui.workflow.diagnosis.examiner"
        )  # a healthy cluster never needs it
        examiner = Examiner(
            self.store, self.directory, self._show, ignore_event, Agents.NONE, may_log_in=False, spares_slow_nodes=True
        )
        # A fault began after the cluster was last healthy. Without this limit, each new fault would cost more.
        period = min(RECENT, time.time() - self._healthy_at + LAST_HOUR)
        await examiner.diagnose(await self.shells.connected(), period, is_urgent=True)

    def _show(self, diagnosis: Diagnosis) -> None:
        if diagnosis.replaces(self.state.diagnosis, self.state.ring):
            self.store.update(diagnosis=diagnosis)

    def _take_result(self, ring: Ring) -> list[RingEvent]:
        """Return the events of a new complete diagnosis, which may also be one that the operator has requested."""
        diagnosis = self.state.diagnosis
        if diagnosis is None or diagnosis is self._seen or not diagnosis.is_complete:
            return []
        self._seen = diagnosis
        self._tried = (diagnosis.symptoms, time.monotonic())
        if not diagnosis.symptoms:
            self._has_hidden_fault = any(problem.severity is Severity.ERROR for problem in diagnosis.problems)
        if self._announcements is None:
            self._announcements = Announcements()
        return self._announcements.events_for(diagnosis, ring)
