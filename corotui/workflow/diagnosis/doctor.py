"""The operations that diagnose current or past faults, and that verify a fix."""

import asyncio
import time
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import field
from functools import cached_property

from corotui.changes.fix.result import describe_switchovers, new_symptoms, pending_switchovers, still_present, unsolved
from corotui.classes import dataclass
from corotui.cluster.events import Note
from corotui.cluster.finding import Finding, PacemakerChange
from corotui.diagnosis.doctor.assess.incidents import INCIDENT, RECENT
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.diagnosis.doctor.examine import Examination, examine
from corotui.diagnosis.doctor.guidance import NO_GUIDANCE, Diagnosis, Guidance
from corotui.directory.directory import Directory
from corotui.errors import WorkError
from corotui.monitor.model import Ring
from corotui.monitor.verdict.decide import cluster_verdict, saved_verdict
from corotui.monitor.verdict.model import Verdict
from corotui.ssh.fanout import Shells
from corotui.stack.pacemaker.status import Pacemaker
from corotui.workflow.changes.failed_fixes import record_failed_fix
from corotui.workflow.diagnosis.examiner import Examiner
from corotui.workflow.local_state import LocalState
from corotui.workflow.node_shells import NodeShells
from corotui.workflow.operations import Operations
from corotui.workflow.state import FixFailure
lazy from corotui.workflow.diagnosis.past_diagnosis import diagnose_time

_VERIFY_LIMIT = 30.0  # seconds
_NEW_SYMPTOM_LIMIT = 10.0  # seconds for which a problem that appears after a fix may be transient
_VERIFY_INTERVAL = 2.0  # seconds between two diagnoses after a fix
_SWITCHOVER_LIMIT = 60.0  # seconds for which an announced switchover is awaited
_WAIT_LIMIT = 300.0  # seconds
_BRIEF_TIMEOUT = 15.0
"""The timeout for diagnosing a failed change before it is rolled back, in seconds."""


@dataclass
class Doctor(Operations):
    """Runs the diagnosis and stores its findings in `state.doctor`."""

    directory: Directory
    shells: NodeShells
    local: LocalState
    _ring: Ring | None = field(default=None, init=False)
    """The state that the last complete diagnosis has seen."""
    guidance: Guidance = field(default=NO_GUIDANCE, init=False)
    """The outage and the next step for the findings in `state.doctor`."""
    shown: Diagnosis | None = field(default=None, init=False)
    """The diagnosis that those findings are from."""

    @cached_property
    def examiner(self) -> Examiner:
        """Has the options of the diagnoses, and what the last one has found in the logs."""
        return Examiner(self.store, self.directory, self._show, self.store.report)

    async def diagnose(self, at: float | None = None) -> None:
        """Gather evidence on all nodes and store the findings in `state.doctor`, most likely cause first.

        If a node hangs, the state shows the findings from the other nodes in the meantime. A recent network probe is
        also used as evidence. With `at` (Unix seconds), diagnose that past time instead of the present.
        """
        if at is not None:
            await self._explain_past(at)
            return
        await self.diagnose_with_incidents(RECENT, is_urgent=True)

    async def diagnose_with_incidents(self, period: float, *, is_urgent: bool = False) -> None:
        """Diagnose the present, and search the logs; see `Examiner.diagnose`."""
        async with self.store.busy("diagnosing the cluster"):
            self.local.refresh_if_changed()
            await self.examiner.diagnose(await self.shells.opening(), period, is_urgent=is_urgent)

    def verdict(self, findings: Sequence[Finding]) -> Verdict:
        """Return the verdict with the findings of the last diagnosis, to which the caller may have added some."""
        return (
            saved_verdict(findings, is_complete=False) if self._ring is None else cluster_verdict(self._ring, findings)
        )

    def show_latest(self) -> bool:
        """Take the monitor's diagnosis as the result, if it is newer than the doctor's. Return True if it is."""
        latest = self.state.diagnosis
        if latest is None or not latest.is_complete or (self.shown is not None and latest.at <= self.shown.at):
            return False
        self._take(latest)
        return True

    def _show(self, diagnosis: Diagnosis) -> None:
        self.local.follow_nodes(diagnosis.conf)
        is_known = self.shown is not None and self.shown is self.state.diagnosis
        if not is_known or diagnosis.replaces(self.shown, self.state.ring):
            self._take(diagnosis)

    def _take(self, diagnosis: Diagnosis) -> None:
        self.shown = diagnosis
        self.guidance = diagnosis.guidance
        if diagnosis.is_complete:
            self._ring = diagnosis.ring
        shown = self.state.diagnosis
        if diagnosis.replaces(shown, self.state.ring):
            shown = diagnosis
        self.store.update(doctor=diagnosis.findings, evidence=diagnosis.evidence, diagnosis=shown)

    async def _explain_past(self, at: float) -> None:
        async with self.store.busy("reading the nodes' logs"):
            shells = await self.shells.opening()
            findings = await diagnose_time(at, shells, self.state, self.directory, self.expected_ring)
            self.store.update(doctor=findings)

    async def verify_fix(self, fixed: Sequence[Finding], *, continues: bool = False) -> None:
        """Repeat the diagnosis for up to 30 s until the findings are gone, because nodes take seconds to rejoin.

        Raises WorkError if one of the findings remains, or if a new error or a failed link has taken its place. If
        the caller `continues` with the next step, the latter is only the next step.
        """
        before = self.state.doctor or ()
        # A dead node leaves many other problems behind, for which the doctor has further steps.
        changes = [remedy.pacemaker_change for finding in fixed for remedy in finding.chosen_remedies]
        continues = continues or PacemakerChange.CONFIRM_DEAD in changes
        moves_resources = any(changes)
        if self.state.was_fix_preparation:
            fixed = ()
            continues = True
        async with self.store.busy("waiting for the fix to take effect"):
            await self._await_switchovers()
            began = time.monotonic()
            while True:
                self.local.refresh_if_changed()
                earlier = self._pacemaker
                case, found = await self.examiner.examine(await self.shells.opening())
                after = found.findings
                await self.examiner.conclude(case, found)
                self._report_switchovers(earlier)
                remaining = still_present(fixed, after)
                if continues and not remaining:
                    return
                problems = remaining or new_symptoms(before, after)
                is_busy = moves_resources and any(_is_pacemaker_busy(node) for node in self.state.evidence)
                if self.store.stop_request.requested:
                    return
                if not (problems or is_busy):
                    await self._follow_incidents()
                    return
                if time.monotonic() - began > (_VERIFY_LIMIT if remaining or is_busy else _NEW_SYMPTOM_LIMIT):
                    break
                await asyncio.sleep(_VERIFY_INTERVAL)
            if remaining:
                what = f"The fix ran, but the problem remains: {remaining[0].what}"
                record_failed_fix(self.directory, unsolved(fixed, after), what)
                await self.examiner.conclude(case, found)
            elif problems:
                what = f"The fix ran, but the cluster is not healthy: {problems[0].what}"
            else:
                what = "The fix ran, but its result is unknown because Pacemaker has not finished its actions."
            error = WorkError(what, changed="The fix stays in effect.")
            if problems:
                self.store.update(fix_failure=FixFailure(str(error), problems[0].key))
            raise error

    @property
    def _pacemaker(self) -> Pacemaker | None:
        return None if self._ring is None else self._ring.pacemaker

    def _report_switchovers(self, earlier: Pacemaker | None) -> None:
        for sentence in describe_switchovers(earlier, self._pacemaker):
            self.store.report(Note(text=sentence, is_warning=True))

    async def _await_switchovers(self) -> None:
        """Wait for the switchovers that the fix has announced. One can begin long after the finding is gone."""
        first = self._pacemaker
        deadline = time.monotonic() + _SWITCHOVER_LIMIT
        pending: list[str] = []
        while self.state.fix_switchovers and not self.store.stop_request.requested:
            await self.examiner.conclude(*await self.examiner.examine(await self.shells.opening()))
            pending = list(pending_switchovers(self.state.fix_switchovers, self._pacemaker))
            if not pending or time.monotonic() > deadline:
                break
            await asyncio.sleep(_VERIFY_INTERVAL)
        self._report_switchovers(first)
        for sentence in pending:
            self.store.report(Note(text=sentence, is_warning=True))

    async def _follow_incidents(self) -> None:
        """Search the logs again if the result shows an incident. The last search has not seen how it ended."""
        if any(finding.code == INCIDENT for finding in self.state.doctor or ()):
            await self.examiner.diagnose(await self.shells.opening(), RECENT, is_urgent=True)

    async def wait_for_progress(self) -> None:
        """Repeat the diagnosis while the next step is to wait, for up to five minutes."""
        deadline = time.monotonic() + _WAIT_LIMIT
        reported = ""
        while self.guidance.awaited and time.monotonic() < deadline:
            if self.guidance.awaited != reported:
                reported = self.guidance.awaited
                self.store.report(Note(text=f"Waiting for {reported}."))
            earlier = self._pacemaker
            await asyncio.sleep(_VERIFY_INTERVAL)
            await self.diagnose()
            self._report_switchovers(earlier)

    async def examine_briefly(self, conf: bytes, shells: Shells) -> tuple[Finding, ...]:
        """Return the findings that are available within _BRIEF_TIMEOUT, even if some nodes have not responded."""
        found: list[Examination] = []
        with suppress(TimeoutError):
            async with asyncio.timeout(_BRIEF_TIMEOUT):
                cluster = self.state.cluster
                found.append(await examine(shells, cluster=cluster, conf=conf, early=found.append))
        return found[-1].findings if found else ()


def _is_pacemaker_busy(node: NodeEvidence) -> bool:
    """True while Pacemaker is working, or has yet to start a resource for which the doctor sees no obstacle."""
    if node.pacemaker is None:
        return False
    planned = node.scheduler_output.actions if node.scheduler_output else ()
    return node.pacemaker.in_transition or any(not action.is_blocked for action in planned)
