"""Runs an examination: collects evidence, diagnoses it, and samples the nodes again if the result is inconclusive."""

import asyncio
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from enum import Enum, auto

from corotui.classes import dataclass
from corotui.cluster.basis import SEEN
from corotui.cluster.finding import (
    NODE_UNREACHABLE,
    PACKET_LOSS,
    PEERS_NOT_CHECKED,
    RESPONSE_PENDING,
    Finding,
    Severity,
)
from corotui.cluster.model import Cluster
from corotui.cluster.phrasing import conjugate, format_list
from corotui.diagnosis.doctor.assess.explanations import subjects
from corotui.diagnosis.doctor.case import Case
from corotui.diagnosis.doctor.checks.data import problems_in
from corotui.diagnosis.doctor.checks.dead_nodes import awaited_nodes, pacemaker_names
from corotui.diagnosis.doctor.checks.latency import has_high_average
from corotui.diagnosis.doctor.checks.packets import size_trials
from corotui.diagnosis.doctor.checks.qnetd import device_to_examine
from corotui.diagnosis.doctor.checks.quorum import is_settling
from corotui.diagnosis.doctor.checks.shared.remedies import is_removed
from corotui.diagnosis.doctor.checks.shared.traffic import has_recent_errors, suspects_packet_loss
from corotui.diagnosis.doctor.collect.context import DiagnosisContext, build_context
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.diagnosis.doctor.collect.gather import (
    INTERVAL,
    EvidenceQueries,
    Sleep,
    gather,
    sample_again,
    try_large_packets,
)
from corotui.diagnosis.doctor.collect.life_probes import QnetdQuery, probe_missing, query_qnetd_of
from corotui.diagnosis.doctor.collect.pacemaker import with_pacemaker_evidence
from corotui.diagnosis.doctor.collect.survey import survey
from corotui.diagnosis.doctor.diagnose import diagnose
from corotui.errors import CorotuiError
from corotui.monitor.acknowledgement import NOTHING_ACKNOWLEDGED, Acknowledgement, without_acknowledged_disturbances
from corotui.monitor.changes.outside import Baseline
from corotui.monitor.expected import names_from_conf
from corotui.monitor.model import RingEvent
from corotui.monitor.query import PacemakerQueries, early_pacemaker_query
from corotui.monitor.quorum_device.qdevice import QdeviceReport
from corotui.monitor.quorum_device.qnetd import QnetdReport
from corotui.monitor.services.probes import try_services
from corotui.past.ring.model import RingPast
from corotui.ssh.fanout import Shells, on_nodes
from corotui.ssh.shell import Shell
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.query import fetch_cib
from corotui.stack.replication.layout import query_layout
from corotui.stack.replication.repair import DataDamage
from corotui.stack.replication.stored import Database, databases_of, query_stored, read_copies, unread_copies

_SETTLING_INTERVAL = 2.0  # seconds between samples while the membership is forming
_LOSS_INTERVAL = 7.0  # additional seconds needed to distinguish packet loss from delays
_STALE_SECONDS = 2.0  # with typical timeouts, knet reports a dead link after this time
_MAX_SAMPLES = 8  # with typical timeouts, all nodes agree on a new membership within 15 s
_MAX_SECONDS = 30.0  # limit for all of these samples together, in case nodes respond slowly
_POWER_LIMIT = 4.0  # seconds for a fence device; the fix waits longer


class Agents(Enum):
    """Which agents an examination may run."""

    NONE = auto()
    FENCE = auto()
    """The read-only actions of fence agents."""
    ALL = auto()
    """Also the monitor actions of the resources that Pacemaker does not monitor, and each approved `probe_command`."""


@dataclass(frozen=True, slots=True)
class Examination:
    """The result of examining all nodes."""

    findings: tuple[Finding, ...]
    """The findings, most important first. Empty if the cluster is healthy."""
    nodes: tuple[NodeEvidence, ...] = ()
    """The evidence that the findings are based on."""
    conf: bytes | None = None
    """The corosync.conf that the nodes were compared with."""
    case: Case | None = None
    """What the nodes alone show. None in a preliminary result."""


def _ignore(_: Examination) -> None:
    """Do nothing. This is the default callback for preliminary results."""


async def examine(
    shells: Shells,
    *,
    cluster: Cluster,
    conf: bytes | None,
    baseline: Baseline | None = None,
    is_conf_from_node: bool = False,
    ssh_optional: Sequence[str] = (),
    agents: Agents = Agents.FENCE,
    query_qnetd: QnetdQuery | None = None,
    read_history: Callable[[], tuple[RingEvent, ...]] = tuple,
    approved_probes: Collection[str] = (),
    declared: Mapping[str, float] | None = None,
    acknowledged: Acknowledgement = NOTHING_ACKNOWLEDGED,
    stored: RingPast | None = None,
    early: Callable[[Examination], None] = _ignore,
    on_evidence: Callable[[Examination], None] = _ignore,
    on_healthy_cib: Callable[[Cib], None] | None = None,
    started: EvidenceQueries | None = None,
    sleep: Sleep = asyncio.sleep,
) -> Examination:
    """Query all nodes and diagnose the cluster.

    One round of queries takes about two seconds. A second sample, if needed to find out which nodes reach each other,
    takes four more seconds. While the membership is forming and there is no other error, sampling continues for up to
    30 seconds.

    An unreachable node produces a finding and does not raise an exception. `conf` is the cluster directory's
    corosync.conf. `sleep` waits between samples. `early` receives preliminary results: before the second sample, and
    while a slow node has not responded. `on_evidence` receives the findings after each round of queries, and
    before them the errors that `corotui status` would show. `on_healthy_cib` receives the CIB as soon as it is read,
    if nothing has failed so far.

    `is_conf_from_node` means that `conf` is only one node's file, which may be the faulty one. The nodes are then
    compared with the file that prevails among them. The nodes in `ssh_optional` need not be reachable while they are
    members.

    `query_qnetd` is called after the preliminary result. `approved_probes` are the services whose `probe_command` the
    user has approved.

    If `baseline` shows that another tool added or removed nodes, that finding is second only to a split brain. The
    cluster is then diagnosed as the nodes define it, without the removed nodes.
    """
    names = names_from_conf(conf, cluster.nodes)
    runs_agents = agents is Agents.ALL
    power_limit = None if agents is Agents.NONE else _POWER_LIMIT

    def case_of(context: DiagnosisContext) -> Case:
        # A removed node has only its own old file, and there is no directory that could be out of date.
        has_removed = any(node.reachable and is_removed(context, node) for node in context.nodes)
        return Case(context, baseline=None if is_conf_from_node and has_removed else baseline)

    async def evaluate(nodes: Sequence[NodeEvidence]) -> tuple[DiagnosisContext, tuple[Finding, ...]]:
        """Diagnose in a worker thread, because a large cluster would block the event loop."""
        wanted = conf
        if is_conf_from_node and any(node.conf not in (None, conf) for node in nodes):
            wanted = (await asyncio.to_thread(build_context, cluster, nodes, None)).reference_conf or conf
        context = await asyncio.to_thread(build_context, cluster, nodes, wanted, ssh_optional, stored)
        ring = without_acknowledged_disturbances(context.ring, acknowledged)
        context = replace(context, ring=ring, acknowledged=acknowledged)
        if not all(node.reachable for node in nodes):
            context = replace(context, history=await asyncio.to_thread(read_history), declared=declared or {})
        is_complete = not any(node.is_pending for node in nodes)
        if is_complete:  # the queries of the logs need not wait for the checks
            errors = tuple(finding for finding in context.ring.findings if finding.severity is Severity.ERROR)
            on_evidence(Examination(errors, context.nodes))
        assessment = await asyncio.to_thread(diagnose, case_of(context))
        if is_complete:
            on_evidence(Examination(assessment.findings, context.nodes))
        return context, assessment.findings

    async def resample(context: DiagnosisContext, after: float) -> tuple[DiagnosisContext, tuple[Finding, ...]]:
        return await evaluate(await sample_again(shells, context.nodes, names, after=after, sleep=sleep))

    async def conclude(nodes: tuple[NodeEvidence, ...], started: PacemakerQueries | None = None) -> Examination:
        """Diagnose the evidence, and sample the nodes again if that can improve the diagnosis."""
        context, findings = await evaluate(nodes)
        is_inconclusive = _needs_second_sample(context, findings) or _may_have_just_gone(context, time.time())
        device = device_to_examine(context, findings) if query_qnetd else None
        if is_inconclusive or device:
            early(Examination(_early_findings(context, findings), nodes))
        if query_qnetd and device:
            context, findings = await evaluate(await _with_qnetd(context, device, query_qnetd))
        if is_inconclusive:
            context, findings = await resample(context, INTERVAL)
            if suspects_packet_loss(context) and not any(finding.code == PACKET_LOSS for finding in findings):
                context, findings = await resample(context, _LOSS_INTERVAL)
            until = time.monotonic() + _MAX_SECONDS
            for _ in range(_MAX_SAMPLES):
                if time.monotonic() > until or not is_settling(findings, Severity.ERROR, Severity.WARNING):
                    break
                context, findings = await resample(context, _SETTLING_INTERVAL)
        nodes = context.nodes
        if trials := size_trials(context):
            nodes = await try_large_packets(shells, nodes, trials)
        if is_inconclusive or device or trials:
            started = None  # its answer is seconds old by now
        has_fault = any(node.hung for node in nodes) or any(item.severity is Severity.ERROR for item in findings)
        on_cib = None if has_fault else on_healthy_cib
        nodes = await with_pacemaker_evidence(
            shells, context, nodes, sleep, runs_agents=runs_agents, started=started, on_healthy_cib=on_cib
        )
        nodes = await _with_stored_data(shells, context, nodes)
        nodes = await _with_clients(shells, context, nodes, approved_probes if runs_agents else ())
        if nodes is not context.nodes:
            context, findings = await evaluate(nodes)
        nodes = await _with_life_probes(shells, context, await _with_layouts(shells, context), query_qnetd, power_limit)
        if nodes is not context.nodes:
            context, findings = await evaluate(nodes)
        open_cases = [subject for subject in subjects(context, findings) if subject and subject.can_be_compared]
        if open_cases:
            early(Examination(_summarize_pending(findings, context.nodes), context.nodes))
            context, findings = await evaluate(await survey(shells, context.nodes, open_cases))
        return Examination(findings, context.nodes, context.conf, case_of(context))

    async def report_partial(nodes: tuple[NodeEvidence, ...]) -> None:
        found = await conclude(nodes)
        early(replace(found, findings=_summarize_pending(found.findings, nodes)))

    gathered = await gather(shells, cluster=cluster, conf=conf, on_partial=report_partial, started=started)
    candidates = [node.name for node in gathered if node.view.has_pacemaker and node.view.is_responding]
    async with early_pacemaker_query(shells.for_nodes(candidates)) as of_pacemaker:
        return await conclude(gathered, of_pacemaker)


def _needs_second_sample(context: DiagnosisContext, findings: Sequence[Finding]) -> bool:
    """True if a second sample can improve the diagnosis.

    That is the case if a finding is uncertain, or if a running node has no certain error but is outside the cluster or
    has a link down. It is also the case after recent token or link errors in a log, because packets can be lost while
    all links are up, and if a link's average latency is high.
    """
    certain = {finding.node for finding in findings if finding.certain and finding.severity is Severity.ERROR}
    if not all(finding.certain for finding in findings):
        return True
    for node in context.nodes:
        if not node.is_running:
            continue
        has_link_down = any(not link.connected and link.peer not in certain for link in node.view.links)
        is_unexplained = node.name not in certain and (context.is_outside_ring(node.name) or has_link_down)
        if is_unexplained or has_recent_errors(node) or has_high_average(node):
            return True
    return False


def _may_have_just_gone(context: DiagnosisContext, now: float) -> bool:
    """True if the sample shows a link to an unreachable node as connected, and may be out of date.

    That is the case if the node has left the membership, or if the sample has aged while SSH waited for the node.
    """
    silent = {node.name for node in context.nodes if not node.reachable and not node.is_pending}
    silent.difference_update(context.ring.unchecked)
    for node in context.nodes:
        is_stale = now - node.view.taken_at > _STALE_SECONDS
        for link in node.view.links:
            if link.connected and link.peer in silent and (is_stale or link.peer not in node.view.members):
                return True
    return False


async def _with_stored_data(
    shells: Shells, context: DiagnosisContext, nodes: tuple[NodeEvidence, ...]
) -> tuple[NodeEvidence, ...]:
    """Return the evidence with the state of the databases' files. Without a database, return `nodes` itself."""
    usable = [node for node in nodes if node.reachable and node.facts.root]
    cibs = [node.scheduler_input for node in nodes if node.scheduler_input is not None]
    if not cibs:  # after a power cut, only the nodes' files have the configuration
        stopped = [node.name for node in usable if node.view.has_pacemaker and not node.facts.pacemaker_running]
        cibs = [copy.config for copy in (await on_nodes(shells.for_nodes(stopped), fetch_cib)).ok.values()]
    cib = max(cibs, key=lambda item: item.version, default=Cib())
    names = {node.name: cib.node_names.get(context.node_ids.get(node.name, 0), node.name) for node in usable}
    readings = await query_stored(shells, databases_of(cib), names)
    if not readings:
        return nodes
    completed = []
    for node in nodes:
        own = [data for data in readings if data.node == names.get(node.name)]
        completed.append(replace(node, stored=read_copies(own), unread_data=unread_copies(own)))
    return tuple(completed)


async def _with_clients(
    shells: Shells, context: DiagnosisContext, nodes: tuple[NodeEvidence, ...], runs_commands_of: Collection[str]
) -> tuple[NodeEvidence, ...]:
    """Return the evidence with the results of the services' probes. Without any, return `nodes` itself."""
    state = next((node.pacemaker for node in nodes if node.pacemaker), None)

    async def shell(node: str) -> Shell:
        return shells.shell(node)

    ring = replace(context.ring, pacemaker=state)
    attempts = await try_services(ring, context.cluster.services, shell, runs_commands_of=runs_commands_of)
    if not attempts:
        return nodes
    return tuple(replace(node, clients=attempts) if node.pacemaker is state else node for node in nodes)


async def _with_layouts(shells: Shells, context: DiagnosisContext) -> tuple[NodeEvidence, ...]:
    """Return the evidence with the layout of both directories of each copy. Without a copy, return the same nodes."""
    wanted: set[tuple[Database, str]] = set()
    for problem in problems_in(context):
        if problem.damage is DataDamage.DIVERGED:
            wanted.update((problem.data.database, name) for name in (problem.data.node, problem.primary))
    if not wanted:
        return context.nodes

    async def completed(node: NodeEvidence) -> NodeEvidence:
        stored = []
        for data in node.stored:
            layout = None
            if (data.database, data.node) in wanted:
                with suppress(CorotuiError):
                    layout = await query_layout(shells.shell(node.name), data.database.user, data.database.data)
            stored.append(replace(data, layout=layout))
        return replace(node, stored=tuple(stored))

    return tuple(await asyncio.gather(*map(completed, context.nodes)))


async def _with_life_probes(
    shells: Shells,
    context: DiagnosisContext,
    nodes: tuple[NodeEvidence, ...],
    query_qnetd: QnetdQuery | None,
    power_limit: float | None,
) -> tuple[NodeEvidence, ...]:
    """Return the evidence with the probes of the nodes that the cluster waits for. Without any, return `nodes`."""
    missing = awaited_nodes(context)
    if not missing:
        return nodes
    links = context.reference_summary.addresses
    addresses = {name: list(links.get(context.node_ids.get(name, 0), {}).values()) for name in missing}
    state = next((node.pacemaker for node in nodes if node.pacemaker), None)
    names = pacemaker_names(context)

    async def query_host() -> QnetdReport | None:
        if query_qnetd is None or any(node.qnetd for node in nodes):
            return None
        return await query_qnetd_of(context.ring.nodes, query_qnetd)

    probes, qnetd = await asyncio.gather(probe_missing(addresses, shells, names, state, power_limit), query_host())
    first = next(node for node in nodes if node.is_running)
    completed = []
    for node in nodes:
        host = qnetd if node is first and qnetd is not None else node.qnetd
        completed.append(replace(node, life_probes=probes.get(node.name), qnetd=host))
    return tuple(completed)


async def _with_qnetd(context: DiagnosisContext, device: QdeviceReport, query: QnetdQuery) -> list[NodeEvidence]:
    """Return the evidence with the state of the qnetd host that `device` uses."""
    sent_name = device.status.cluster_name if device.status else ""
    report = await query(device.host, sent_name or context.reference_summary.cluster_name or "")
    return [replace(node, qnetd=report) if node.name == device.node else node for node in context.nodes]


def _early_findings(context: DiagnosisContext, findings: Sequence[Finding]) -> tuple[Finding, ...]:
    """Return the errors that are certain after the first sample, or else the findings of `corotui status`."""
    errors = [finding for finding in findings if finding.certain and finding.severity is Severity.ERROR]
    return _summarize_pending(errors or context.ring.findings, context.nodes)


def _summarize_pending(findings: Sequence[Finding], nodes: Sequence[NodeEvidence]) -> tuple[Finding, ...]:
    """Replace the `node-unreachable` findings of nodes that have not responded yet with a single note."""
    pending = [node.name for node in nodes if node.is_pending]
    if not pending:
        return tuple(findings)
    has = conjugate("has", pending)
    note = Finding(
        Severity.INFO, RESPONSE_PENDING, f"{format_list(pending, most=8)} {has} not responded yet.", basis=SEEN
    )
    return (*(finding for finding in findings if not _is_only_pending(finding, pending)), note)


def _is_only_pending(finding: Finding, pending: Sequence[str]) -> bool:
    """True if this is a finding about missing SSH access, only for nodes that have neither responded nor failed yet."""
    if finding.code not in (NODE_UNREACHABLE, PEERS_NOT_CHECKED):
        return False
    if finding.node is not None:
        return finding.node in pending
    return any(item.node in pending for item in finding.evidence)  # a merged finding: its nodes have the same error
