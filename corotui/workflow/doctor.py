"""Diagnose current or past cluster faults, and create a report with all the evidence."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import field, replace
from functools import partial

from corotui.changes.config.baseline import read_baseline
from corotui.changes.fix.result import new_symptoms, still_present, unsolved
from corotui.classes import dataclass
from corotui.cluster.events import Note
from corotui.cluster.finding import PEERS_NOT_CHECKED, Finding, PacemakerChange, Severity
from corotui.cluster.phrasing import format_list
from corotui.diagnosis.doctor.case import Case, assess
from corotui.diagnosis.doctor.diagnose import with_probe
from corotui.diagnosis.doctor.evidence import NodeEvidence
from corotui.diagnosis.doctor.examine import Examination, examine
from corotui.diagnosis.doctor.gather import past_logs
from corotui.diagnosis.doctor.guidance import NO_GUIDANCE, Guidance
from corotui.diagnosis.doctor.incident_findings import RECENT, missing_logs, unread_logs
from corotui.diagnosis.doctor.next_step import guide
from corotui.diagnosis.doctor.past_events import SECONDS_BEFORE, diagnose_past, examined_period, incident_at
from corotui.diagnosis.incidents.coverage_text import unread_text, unreadable_nodes
from corotui.diagnosis.incidents.live import SlowNodePolicy, find_incidents
from corotui.diagnosis.incidents.model import Incident, IncidentReport, LoggedChange
from corotui.directory.directory import Directory
from corotui.engine.record.unfinished import find_unfinished, with_unfinished
from corotui.errors import CorotuiError, WorkError, is_known_error, known_errors
from corotui.monitor import query as ring_query
from corotui.monitor.change_record import damage_findings
from corotui.monitor.expected import names_from_conf
from corotui.monitor.health import Health, cluster_health
from corotui.monitor.history.store import latest_events, replication_history
from corotui.monitor.resources import with_pacemaker
from corotui.ssh.fanout import Shells
from corotui.stack.logs.gap_text import gap_text
from corotui.workflow.failed_fixes import forget_solved, read_failed_fixes, record_failed_fix, without_failed_fixes
from corotui.workflow.local_state import LocalState
from corotui.workflow.missed_changes import missed_change_findings
from corotui.workflow.node_shells import NodeShells
from corotui.workflow.operations import Operations
from corotui.workflow.qnetd_host import examine_qnetd

_VERIFY_LIMIT = 30.0  # seconds
_NEW_SYMPTOM_LIMIT = 10.0  # seconds for which a problem that appears after a fix may be transient
_VERIFY_INTERVAL = 2.0  # seconds between two diagnoses after a fix
_WAIT_LIMIT = 300.0  # seconds
_BRIEF_TIMEOUT = 15.0
"""The timeout for diagnosing a failed change before it is rolled back, in seconds."""
_LOG_TIMEOUT = 20.0
"""Seconds for which the search for incidents may run on a node, and may outlast the diagnosis."""
_PRELIMINARY_AFTER = 1.0
"""Seconds after which a slow search causes a preliminary result. The final result usually repeats it."""
_LOG_GRACE = 7.0
"""Further seconds for which the search may delay a diagnosis that has found an error."""
_ANALYSIS_GRACE = 3.0
"""Further seconds for analyzing the logs of the nodes that have responded."""


@dataclass
class Doctor(Operations):
    """Runs the diagnosis and stores its findings in `state.doctor`."""

    directory: Directory
    shells: NodeShells
    local: LocalState
    runs_agents: bool = field(default=False, init=False)
    """True if the operator allows the doctor to run the monitor actions of resource agents."""
    incidents: tuple[Incident, ...] = field(default=(), init=False)
    """The incidents that the last complete diagnosis found in the nodes' logs."""
    changes: tuple[LoggedChange, ...] = field(default=(), init=False)
    """The changes that it found there."""
    health: Health | None = field(default=None, init=False)
    """The health of the cluster in the last complete diagnosis."""
    guidance: Guidance = field(default=NO_GUIDANCE, init=False)
    """The outage and the next step in the last complete diagnosis."""
    offers_failed_fixes: bool = field(default=False, init=False)
    """True if the operator has asked for a fix by name, so that an earlier failure does not withdraw it."""
    _preliminary: str = field(default="", init=False)
    _unread_nodes: frozenset[str] = field(default=frozenset(), init=False)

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
        """Diagnose the present, and search the last `period` seconds of the logs for incidents.

        The search starts after the first evidence, which it would otherwise delay. If `is_urgent`, an error does not
        wait for a slow search.
        """
        async with self.store.busy("diagnosing the cluster"):
            self.local.refresh_if_changed()
            self.incidents = ()
            self.changes = ()
            self._preliminary = ""
            shells = await self.shells.opening()
            has_result = asyncio.Event()
            slow_nodes = SlowNodePolicy()

            async def search() -> IncidentReport:
                await has_result.wait()
                return await self._find_incidents(shells, time.time() - period, _LOG_TIMEOUT, slow_nodes)

            reading = asyncio.create_task(search())
            try:
                found = await self._examine(shells, on_early=has_result.set)
                has_result.set()
                findings = self.state.doctor or ()
                await asyncio.wait([reading], timeout=_PRELIMINARY_AFTER)
                if not reading.done():
                    problems = [finding for finding in findings if finding.code != PEERS_NOT_CHECKED]
                    first = problems[0].what if problems else "No current problem. Searching the logs for incidents."
                    self._report_preliminary(first)
                has_error = any(finding.severity is Severity.ERROR for finding in findings)
                await asyncio.wait([reading], timeout=_LOG_GRACE if is_urgent and has_error else _LOG_TIMEOUT)
                slow_nodes.give_up.request()
                await asyncio.wait([reading], timeout=_ANALYSIS_GRACE)
                self._use_incidents(reading)
            finally:
                reading.cancel()
                await asyncio.gather(reading, return_exceptions=True)
            self._show_with_logs(found)

    def _report_preliminary(self, what: str) -> None:
        if what != self._preliminary:
            self.store.report(Note(text=f"Preliminary result: {what}"))
        self._preliminary = what

    def _case(self, found: Examination) -> Case:
        """Return the examination with what the cluster directory and a recent network probe add."""
        probe = self.state.probe
        findings = found.findings
        if probe is not None:
            findings = with_probe(findings, probe.findings, time.monotonic() - probe.at)
        known = [node.view.changes for node in found.nodes]
        findings = (*findings, *damage_findings(known), *missed_change_findings(self.directory))
        return Case(findings, found.context, time.time(), tuple(find_unfinished(self.directory, known)))

    def _show_with_logs(self, found: Examination) -> None:
        """Store the findings with what the logs add to them, and without the fixes that have failed."""
        findings = assess(replace(self._case(found), incidents=self.incidents, changes=self.changes))
        forget_solved(self.directory, findings, [node.name for node in found.nodes if not node.reachable])
        if not self.offers_failed_fixes:
            offset = max((node.clock_offset for node in found.nodes), default=0.0)
            failures = read_failed_fixes(self.directory)
            findings = without_failed_fixes(findings, failures, self.changes, offset, self._unread_nodes)
        if found.context is not None and self.health is not None:
            self.guidance = guide(found.context, findings, self.health)
        self.store.update(doctor=findings)

    def _use_incidents(self, reading: asyncio.Task[IncidentReport]) -> None:
        """Keep the incidents that were found, and report which logs could not be read."""
        reachable = [node.name for node in self.state.evidence if node.reachable]
        failure = reading.exception() if reading.done() else None
        if failure is not None and not is_known_error(failure):
            raise failure
        report = reading.result() if reading.done() and failure is None else IncidentReport((), ())
        self.incidents = report.incidents
        self.changes = report.changes
        read = [logs.node for logs in report.nodes if logs.sources]
        if unread := [name for name in reachable if name not in read]:
            what = f"The logs of {format_list(unread, most=8)} were not searched for incidents."
            if not any(node.hung for node in self.state.evidence if node.name in unread):
                what += " Run `corotui why` to search them."
            self.store.report(Note(text=what))
        self._unread_nodes = frozenset((*unread, *unreadable_nodes(report), *(item.node for item in report.unread)))
        for name, gap in unreadable_nodes(report).items():
            if name in read:
                self.store.report(Note(text=f"{gap_text(gap)}, so incidents may be missing.", node=name))
        for item in report.unread:
            self.store.report(Note(text=f"{unread_text(item)}.", node=item.node))

    async def _find_incidents(
        self, shells: Shells, since: float, seconds: float | None = None, slow_nodes: SlowNodePolicy | None = None
    ) -> IncidentReport:
        """Return the incidents since a time. `seconds` limits the command on each node."""
        names = names_from_conf(self.state.conf, self.state.cluster.nodes)
        return await find_incidents(shells, since, names, timeout=seconds, focus=None, slow_nodes=slow_nodes)

    async def _examine(self, shells: Shells, on_early: Callable[[], None] = lambda: None) -> Examination:
        def show(found: Examination) -> None:
            self.guidance = NO_GUIDANCE
            self.store.update(doctor=assess(self._case(found)), evidence=found.nodes)

        def show_early(found: Examination) -> None:
            show(found)
            if found.findings and self.state.doctor:
                self._report_preliminary(self.state.doctor[0].what)
                on_early()

        state = self.state
        baseline = read_baseline(self.directory)
        found = await examine(
            shells,
            cluster=state.cluster,
            conf=state.conf,
            baseline=baseline,
            is_conf_from_node=not self.directory.is_saved,
            ssh_optional=state.ssh_optional,
            runs_agents=self.runs_agents,
            query_qnetd=partial(examine_qnetd, self.directory, state.cluster),
            read_history=partial(replication_history, self.directory),
            early=show_early,
            on_gathered=on_early,
        )
        self.local.follow_nodes(found.conf)
        show(found)
        if found.context is not None:
            pacemaker = next((node.pacemaker for node in found.nodes if node.pacemaker), None)
            ring = with_pacemaker(found.context.ring, pacemaker)
            self.health = cluster_health(with_unfinished(ring, self.directory))
        return found

    async def _explain_past(self, at: float) -> None:
        """Diagnose the faults around `at` from the history and the nodes' logs, and store them in `state.doctor`."""
        async with self.store.busy("reading the nodes' logs"):
            shells = await self.shells.opening()
            incident = None
            try:
                report = await self._find_incidents(shells, at - SECONDS_BEFORE)
            except (CorotuiError, ExceptionGroup) as error:
                if not is_known_error(error):
                    raise
                missing = [unread_logs(f"No log could be searched for incidents: {known_errors(error)[0].what}")]
            else:
                incident = incident_at(at, report.incidents)
                missing = missing_logs(report, at)
            since, until = examined_period(at, incident)
            events = await asyncio.to_thread(latest_events, self.directory, since)
            logs = await past_logs(shells, since, until)
            names = names_from_conf(self.state.conf, self.state.cluster.nodes)
            if not names:  # the logs use node IDs, and there is no corosync.conf to map them to names
                views = (await ring_query.query_ring(shells, self.expected_ring)).nodes
                names = {view.node_id: view.name for view in views if view.node_id is not None}
            findings = diagnose_past(at, [event for event in events if event.at <= until], logs, names, incident)
            self.store.update(doctor=(*findings, *missing))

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
            began = time.monotonic()
            while True:
                self.local.refresh_if_changed()
                found = await self._examine(await self.shells.opening())
                after = self.state.doctor or ()
                self._show_with_logs(found)
                remaining = still_present(fixed, after)
                if continues and not remaining:
                    return
                problems = remaining or new_symptoms(before, after)
                is_busy = moves_resources and any(_is_pacemaker_busy(node) for node in self.state.evidence)
                if self.store.stop_request.requested or not (problems or is_busy):
                    return
                if time.monotonic() - began > (_VERIFY_LIMIT if remaining or is_busy else _NEW_SYMPTOM_LIMIT):
                    break
                await asyncio.sleep(_VERIFY_INTERVAL)
            if remaining:
                what = f"The fix ran, but the problem remains: {remaining[0].what}"
                record_failed_fix(self.directory, unsolved(fixed, after), what)
                self._show_with_logs(found)
            elif problems:
                what = f"The fix ran, but the cluster is not healthy: {problems[0].what}"
            else:
                what = "The fix ran, but its result is unknown because Pacemaker has not finished its actions."
            raise WorkError(what, changed="The fix stays in effect.")

    async def wait_for_progress(self) -> None:
        """Repeat the diagnosis while the next step is to wait, for up to five minutes."""
        deadline = time.monotonic() + _WAIT_LIMIT
        reported = ""
        while self.guidance.awaited and time.monotonic() < deadline:
            if self.guidance.awaited != reported:
                reported = self.guidance.awaited
                self.store.report(Note(text=f"Waiting for {reported}."))
            await asyncio.sleep(_VERIFY_INTERVAL)
            await self.diagnose()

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
