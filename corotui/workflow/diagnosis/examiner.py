"""Makes one diagnosis of the live cluster, for the doctor and for the monitor alike."""

import asyncio
import time
from collections.abc import Callable
from dataclasses import field, replace
from functools import partial

from corotui.changes.config.baseline import read_baseline
from corotui.classes import dataclass
from corotui.cluster.events import EventSink, Note
from corotui.cluster.finding import PEERS_NOT_CHECKED, Severity
from corotui.cluster.gap_log import GapLog, noting_gaps
from corotui.cluster.operator_commands import CommandKind, commands_in, unapproved_findings
from corotui.cluster.phrasing import format_list
from corotui.diagnosis.doctor.advise.diagnosed_ring import diagnosed_ring
from corotui.diagnosis.doctor.case import Case, OwnRecords
from corotui.diagnosis.doctor.checks.dead_nodes import pacemaker_names
from corotui.diagnosis.doctor.collect.gather import EvidenceQueries
from corotui.diagnosis.doctor.diagnose import diagnose, preliminary_findings
from corotui.diagnosis.doctor.examine import Agents, Examination, examine
from corotui.diagnosis.doctor.guidance import Diagnosis
from corotui.diagnosis.incidents.model import IncidentReport
from corotui.diagnosis.incidents.text.coverage import unread_text, unreadable_nodes
from corotui.diagnosis.log_context.incidents import incident_extents
from corotui.directory.approvals import is_approved, unapproved
from corotui.directory.directory import Directory
from corotui.engine.record.unfinished import find_unfinished
from corotui.errors import is_known_error
from corotui.logs.gap_text import gap_text
from corotui.monitor.changes.record import damage_findings
from corotui.monitor.diagnosis_trigger import symptoms_of
from corotui.monitor.expected import names_from_conf
from corotui.monitor.history.store import recent_past, replication_history
from corotui.monitor.quorum_device.qnetd import QnetdReport
from corotui.monitor.services.checks import check_findings, check_services
from corotui.monitor.services.query import query_ha
from corotui.past.ring.model import RECENT
from corotui.ssh.fanout import Shells
from corotui.ssh.shell import Shell
from corotui.stack.pacemaker.cib import Cib
from corotui.workflow.acknowledgements import read_acknowledgement
from corotui.workflow.changes.declarations import forget_declarations, read_declarations
from corotui.workflow.changes.failed_fixes import forget_solved, read_failed_fixes
from corotui.workflow.diagnosis.log_search import LOG_TIMEOUT, LogSearch
from corotui.workflow.diagnosis.missed_changes import missed_change_findings, old_key_findings
from corotui.workflow.diagnosis.qnetd_host import examine_qnetd
from corotui.workflow.diagnosis.stored_diagnoses import with_diagnoses
from corotui.workflow.operations import Operations

_PRELIMINARY_AFTER = 1.0
"""Seconds after which a slow search causes a preliminary result. The final result usually repeats it."""
_LOG_GRACE = 7.0
"""Further seconds for which the search may delay a diagnosis that has found an error."""
_ANALYSIS_GRACE = 3.0
"""Further seconds for analyzing the logs of the nodes that have responded."""
_NO_INCIDENTS = IncidentReport((), ())


@dataclass
class Examiner(Operations):
    """Queries the nodes and their logs. It is not an operation, and leaves the workflow state to `show`."""

    directory: Directory
    show: Callable[[Diagnosis], None]
    """Receives each result, including the preliminary ones."""
    report: EventSink
    agents: Agents = Agents.FENCE
    offers_failed_fixes: bool = False
    """True if the operator has asked for a fix by name, so that an earlier failure does not withdraw it."""
    may_log_in: bool = True
    """False if the qnetd host must not be examined. Repeated logins that are refused lock accounts."""
    spares_slow_nodes: bool = False
    """True if the logs of a node that may be overloaded are not searched."""
    started: EvidenceQueries | None = None
    """Queries that were sent ahead. The next examination takes them."""
    on_healthy_cib: Callable[[Cib], None] | None = None
    """Receives the CIB early if nothing has failed, so that other queries need not wait for the result."""
    logs: IncidentReport = field(default=_NO_INCIDENTS, init=False)
    """The incidents and changes that the last search has found."""
    _unread_nodes: frozenset[str] = field(default=frozenset(), init=False)
    _preliminary: str = field(default="", init=False)

    def allow_all_agents(self) -> None:
        """Also run the monitor actions of the resources that Pacemaker does not monitor."""
        self.agents = Agents.ALL

    async def diagnose(self, shells: Shells, period: float, *, is_urgent: bool) -> Diagnosis:
        """Diagnose the present, and search the last `period` seconds of the logs for incidents.

        The search starts after the first evidence, which it would otherwise delay. If `is_urgent`, it runs only for a
        finding or a sign of an incident, and an error does not wait for a slow search.
        """
        self.logs = _NO_INCIDENTS
        self._preliminary = ""
        names = names_from_conf(self.state.conf, self.state.cluster.nodes)
        # Whether a failed fix is offered again depends on what was changed since.
        is_required = not is_urgent or bool(read_failed_fixes(self.directory))
        search = LogSearch(shells, period, names, is_required, self.spares_slow_nodes)

        async def read_logs() -> IncidentReport | None:
            found = await search.run()
            return found and await with_diagnoses(found, self.directory, self.state.ring_events)

        def consider(found: Examination) -> None:
            search.consider(found.findings, found.nodes)

        reading = asyncio.create_task(read_logs())
        try:
            case, early = await self._examine(shells, on_result=consider)
            self.show(early)
            search.consider(early.findings, early.evidence, is_final=True)
            await asyncio.wait([reading], timeout=_PRELIMINARY_AFTER)
            if not reading.done():
                problems = [finding for finding in early.findings if finding.code != PEERS_NOT_CHECKED]
                first = problems[0].what if problems else "No current problem. Searching the logs for incidents."
                self._report_preliminary(first)
            has_error = any(finding.severity is Severity.ERROR for finding in early.findings)
            await asyncio.wait([reading], timeout=_LOG_GRACE if is_urgent and has_error else LOG_TIMEOUT)
            search.give_up.request()
            await asyncio.wait([reading], timeout=_ANALYSIS_GRACE)
            self._use_logs(reading, early)
        finally:
            reading.cancel()
            await asyncio.gather(reading, return_exceptions=True)
        return await self.conclude(case, early)

    async def examine(self, shells: Shells) -> tuple[Case, Diagnosis]:
        """Query only the nodes. Pass the result to `conclude`, which uses the logs of the last search."""
        case, early = await self._examine(shells, on_result=lambda _: None)
        assessment = await asyncio.to_thread(diagnose, case)
        return case, replace(early, findings=assessment.findings)

    async def conclude(self, case: Case, early: Diagnosis) -> Diagnosis:
        """Show and return the diagnosis with what the logs add to it, and without the fixes that have failed."""
        case = replace(case, incidents=self.logs.incidents, changes=self.logs.changes, unread_logs=self._unread_nodes)
        if not self.offers_failed_fixes:
            case = replace(case, failed_fixes=read_failed_fixes(self.directory))
        assessment = await asyncio.to_thread(diagnose, case)
        nodes = case.context.nodes
        forget_solved(self.directory, assessment.with_failed_fixes, [node.name for node in nodes if not node.reachable])
        names = pacemaker_names(case.context)
        forget_declarations(self.directory, [names[node.name] for node in nodes if node.reachable])
        diagnosis = replace(early, findings=assessment.findings, guidance=assessment.guidance)
        diagnosis = replace(
            diagnosis, is_complete=True, ring=assessment.ring, incidents=incident_extents(case.incidents)
        )
        self.show(diagnosis)
        return diagnosis

    async def _examine(self, shells: Shells, on_result: Callable[[Examination], None]) -> tuple[Case, Diagnosis]:
        state = self.state
        began = Diagnosis(time.time(), frozenset() if state.ring is None else symptoms_of(state.ring))

        log = GapLog()

        def preliminary(found: Examination, records: OwnRecords) -> Diagnosis:
            findings = preliminary_findings(found.findings, records)
            return replace(began, findings=findings, evidence=found.nodes, conf=found.conf, gaps=log.gaps)

        def show_early(found: Examination) -> None:
            diagnosis = preliminary(found, self._read_records(found))
            self.show(diagnosis)
            if found.findings and diagnosis.findings:
                self._report_preliminary(diagnosis.findings[0].what)
                on_result(found)

        examination = examine(
            shells,
            cluster=state.cluster,
            conf=state.conf,
            baseline=read_baseline(self.directory),
            is_conf_from_node=not self.directory.is_saved,
            ssh_optional=state.ssh_optional,
            agents=self.agents,
            approved_probes=self._approved_probes(),
            query_qnetd=self._query_qnetd,
            read_history=partial(replication_history, self.directory),
            declared=read_declarations(self.directory),
            acknowledged=read_acknowledgement(self.directory),
            stored=await asyncio.to_thread(recent_past, self.directory, RECENT),
            early=show_early,
            on_evidence=on_result,
            on_healthy_cib=self.on_healthy_cib,
            started=self.started,
        )
        self.started = None
        with noting_gaps(log):
            found = await examination
        found = await self._with_checks(found, shells)
        assert found.case is not None
        records = self._read_records(found)
        ha = await query_ha(found.case.context.ring, partial(_shell_of, shells))
        return replace(found.case, now=time.time(), records=records, ha=ha), preliminary(found, records)

    async def _with_checks(self, found: Examination, shells: Shells) -> Examination:
        """Return the examination with the results of the services' checks."""
        assert found.case is not None
        context = found.case.context
        services = self.state.cluster.services
        if not any(service.check for service in services):
            return found
        if self.agents is Agents.NONE and self.state.ring is not None:
            results = self.state.ring.checks  # an automatic diagnosis must not add to the load of a hung service
        else:
            approved = partial(is_approved, self.directory.path)
            results = await check_services(diagnosed_ring(context, ()), services, approved, partial(_shell_of, shells))
        holder = next((node for node in context.nodes if node.pacemaker), context.nodes[0])
        nodes = tuple(replace(node, checks=results) if node is holder else node for node in context.nodes)
        case = replace(found.case, context=replace(context, nodes=nodes))
        return replace(found, findings=(*found.findings, *check_findings(results)), nodes=nodes, case=case)

    def _approved_probes(self) -> list[str]:
        """Return the services whose `probe_command` may run."""
        services = [service for service in self.state.cluster.services if service.probe_command]
        path = self.directory.path
        return [item.name for item in services if is_approved(path, item.name, item.probe_command, CommandKind.PROBE)]

    async def _query_qnetd(self, host: str, cluster_name: str) -> QnetdReport:
        if not self.may_log_in:
            return QnetdReport(host, "an automatic diagnosis does not log in; run `corotui doctor`")
        return await examine_qnetd(self.directory, self.state.cluster, host, cluster_name)

    def _read_records(self, found: Examination) -> OwnRecords:
        known = [node.view.changes for node in found.nodes]
        pending = unapproved(self.directory.path, commands_in(self.state.cluster.services))
        keys = found.case.context.authkey_hashes() if found.case else {}
        warnings = (
            *damage_findings(known),
            *missed_change_findings(self.directory),
            *old_key_findings(self.directory, set(keys.values())),
            *unapproved_findings(pending),
        )
        records = OwnRecords(tuple(find_unfinished(self.directory, known)), warnings)
        probe = self.state.probe
        if probe is None:
            return records
        return replace(records, probed=probe.findings, probe_age=time.monotonic() - probe.at)

    def _report_preliminary(self, what: str) -> None:
        if what != self._preliminary:
            self.report(Note(text=f"Preliminary result: {what}"))
        self._preliminary = what

    def _use_logs(self, reading: asyncio.Task[IncidentReport | None], diagnosis: Diagnosis) -> None:
        """Keep the incidents that were found, and report which logs could not be read."""
        reachable = [node.name for node in diagnosis.evidence if node.reachable]
        failure = reading.exception() if reading.done() else None
        if failure is not None and not is_known_error(failure):
            raise failure
        report = reading.result() if reading.done() and failure is None else _NO_INCIDENTS
        if report is None:  # nothing has happened
            self._unread_nodes = frozenset()
            return
        self.logs = report
        read = [logs.node for logs in report.nodes if logs.sources]
        if unread := [name for name in reachable if name not in read]:
            what = f"The logs of {format_list(unread, most=8)} were not searched for incidents."
            if not any(node.hung for node in diagnosis.evidence if node.name in unread):
                what += " Run `corotui why` to search them."
            self.report(Note(text=what))
        gaps = unreadable_nodes(report)
        self._unread_nodes = frozenset((*unread, *gaps, *(item.node for item in report.unread)))
        for name, gap in gaps.items():
            if name in read:
                self.report(Note(text=f"{gap_text(gap)}, so incidents may be missing.", node=name))
        for item in report.unread:
            self.report(Note(text=f"{unread_text(item)}.", node=item.node))


async def _shell_of(shells: Shells, node: str) -> Shell:
    return shells.shell(node)
