"""`corotui status`: the current state of a cluster, also as a monitoring plugin."""

import argparse
import time
from collections.abc import Sequence

from corotui.cli.host import open_cluster
from corotui.cli.output import Output
from corotui.cli.ring_output import print_ring, ring_summary
from corotui.cluster.finding import Finding, in_brief, referring_to_doctor
from corotui.cluster.phrasing import excerpt, format_count
from corotui.monitor.links import without_links_of_absent_nodes
from corotui.monitor.model import Ring
from corotui.monitor.overview.text import voting_view
from corotui.monitor.services.coverage import describe_disabled_addresses
from corotui.monitor.verdict.decide import cluster_verdict
from corotui.monitor.verdict.document import ring_document
from corotui.monitor.verdict.model import CheckState
from corotui.past.ring.model import RECENT
from corotui.workflow.workflow import Workflow
lazy from corotui.cli.command_approval import approve_commands
lazy from corotui.workflow.acknowledgements import ACKNOWLEDGED, record_acknowledgement


async def status(args: argparse.Namespace, out: Output) -> int:
    """Query the nodes once and print the state of the cluster."""
    async with open_cluster(args, out, evaluate=False) as workflow:
        if args.approve_commands:
            await _approve_commands(workflow, args, out)
        await workflow.connect_while_importing("status")
        ring = await workflow.status.query_all()
        if args.acknowledge:
            ring = record_acknowledgement(workflow.directory, ring)
            out.info(ACKNOWLEDGED)
        cluster = workflow.state.cluster.name
        causes = workflow.status.recorded_causes(ring, RECENT)
    verdict = cluster_verdict(ring)
    if args.check:
        out.document({"state": verdict.check_state.name, **ring_document(ring)})
        out.data(check_line(cluster, ring))
        return verdict.check_state
    out.document(ring_document(ring))
    print_ring(out, cluster, ring, now=time.time(), causes=causes)
    out.findings(ring.findings if out.verbose else _in_brief(ring.findings), title="")
    out.lines(out.gap_lines())
    out.refer_to_manual(ring.findings)
    return verdict.exit_code


async def _approve_commands(workflow: Workflow, args: argparse.Namespace, out: Output) -> None:
    pending = [*workflow.approvals.pending(), *workflow.reboots.unapproved_commands()]
    if not pending:
        out.info("No command needs approval.")
    await approve_commands(workflow.approvals, pending, out, yes=args.yes)


def _in_brief(findings: Sequence[Finding]) -> list[Finding]:
    return [referring_to_doctor(finding) for finding in in_brief(without_links_of_absent_nodes(findings))]


def on_error(arguments: Sequence[str], what: str, out: Output) -> int | None:
    """Print an error of `status --check` as the monitoring state UNKNOWN, and return the exit code of that state.

    Monitoring systems would interpret the usual exit codes 1 and 2 as WARNING and CRITICAL. Return None if the command
    line has no --check.
    """
    if "--check" not in arguments:
        return None
    out.document({"state": "UNKNOWN", "text": what})
    out.data(state_line(CheckState.UNKNOWN, what))
    return CheckState.UNKNOWN


_MAX_TEXT = 300  # characters before the performance data; some alerts are sent by SMS


def check_line(cluster: str, ring: Ring) -> str:
    """Return the output line of `status --check` for a monitoring system.

    It contains the health, the membership, the disabled addresses, the most severe finding, the number of others, and
    performance data.
    """
    verdict = cluster_verdict(ring)
    text = f"{cluster}: {ring_summary(ring, verdict)}"
    sentences = []
    if disabled := describe_disabled_addresses(ring):
        sentences.append(disabled)
    if ring.findings:
        sentences.append(ring.findings[0].what)
    if len(ring.findings) > 1:
        sentences.append(f"{format_count(len(ring.findings) - 1, 'more finding')}.")
    if sentences:
        text += f". {' '.join(sentences)}"
    return f"{state_line(verdict.check_state, text)} | {' '.join(_performance_data(ring))}"


def state_line(state: CheckState, text: str) -> str:
    """Return the output line of `status --check` without performance data.

    "|" is replaced, because monitoring systems read it as the start of the performance data.
    """
    return f"COROSYNC {state.name} - {excerpt(text.replace('|', '/'), _MAX_TEXT)}"


def _performance_data(ring: Ring) -> list[str]:
    """Return performance data as label=value;warning;critical;minimum;maximum. The range "3:" alerts below 3."""
    count = "U" if ring.is_quorum_unread else len(ring.members)  # U is an unknown value in performance data
    data = [f"nodes={count};{ring.expected_count}:;;0;{ring.expected_count}"]
    running = [view for view in ring.nodes if view.reachable and view.running]
    voting = voting_view(ring)
    if voting is not None and voting.total_votes is not None and voting.expected_votes is not None:
        data.append(f"votes={voting.total_votes};{voting.expected_votes}:;{voting.quorum}:;0;{voting.expected_votes}")
    paths = sum(link.paths for link in ring.links)
    data.append(f"links_down={paths - sum(link.connected for link in ring.links)};0;;0;{paths}")
    latencies = [link.latency for view in running for link in view.links if link.connected and link.latency is not None]
    if latencies:
        data.append(f"latency={max(latencies) / 1000:.3f}ms;;;0")
    retransmits = [view.retransmits for view in running if view.retransmits is not None]
    if retransmits:
        data.append(f"retransmits={sum(retransmits)}c;;;0")
    return data
