"""`corotui qdevice`: adds, removes or shows the quorum device."""

import argparse
from collections.abc import Sequence
from functools import partial

from corotui.changes.quorum_device.execute import DeviceChange, interrupted_change
from corotui.changes.quorum_device.plan import QdevicePlan
from corotui.changes.quorum_device.request import Algorithm, DeviceRequest, require_outside
from corotui.cli import exit_codes
from corotui.cli.commands.clusters import parse_node
from corotui.cli.gate import PROCEED, Change, run_command
from corotui.cli.output import Output
from corotui.cli.parser import is_cluster
from corotui.cli.plan_output import print_text, step_lines
from corotui.cli.session import open_workflow
from corotui.cluster.finding import Finding
from corotui.conf.document import cluster_name, parse
from corotui.engine.approve.plan_text import describe_plan
from corotui.monitor.model import Ring
from corotui.monitor.overview.text import describe_votes, voting_view
from corotui.monitor.quorum import members_without_device
from corotui.monitor.quorum_device.qdevice import QdeviceReport, day, find_qdevice_faults
from corotui.workflow.changes.members import with_ssh_defaults
from corotui.workflow.changes.qdevice import describe_device
from corotui.workflow.workflow import Workflow

_UNKNOWN = "unknown"


async def qdevice(args: argparse.Namespace, out: Output) -> int:
    if args.action == "status":
        return await _status(args, out)
    if args.action == "add" and is_cluster(args.host):  # `qdevice add DIR HOST` is also accepted
        args.host, args.directory = args.directory, args.host

    async def prepare(workflow: Workflow) -> Change[QdevicePlan]:
        request = DeviceRequest()
        if args.action == "add":
            cluster = workflow.state.cluster
            host = with_ssh_defaults(parse_node(args.host, sudo=args.sudo, key=args.key), cluster.ssh)
            require_outside(host, cluster)
            request = DeviceRequest(host, Algorithm(args.algorithm) if args.algorithm else None)
        return await prepare_device(workflow, out, request)

    return await run_command(args, out, lambda gate: gate.run(partial(prepare, gate.workflow)))


async def prepare_device(
    workflow: Workflow, out: Output, request: DeviceRequest, *, show: bool = True
) -> Change[QdevicePlan]:
    """Plan a change of the quorum device, and print the plan if `show` is set."""
    await workflow.connect_all()
    plan = await workflow.qdevice.plan(request)
    if show:
        print_plan(out, plan)
    return Change(plan, workflow.qdevice.execute, "" if plan.is_done else PROCEED)


async def _status(args: argparse.Namespace, out: Output) -> int:
    async with open_workflow(args, out, show_waiting=True) as workflow:
        reports, ring = await workflow.qdevice.query()
    findings = find_qdevice_faults(reports, cluster_name(parse(workflow.state.conf or b"")) or "", ring.members)
    unfinished = interrupted_change(workflow.directory)
    print_status(out, reports, ring, findings, unfinished_sentence(unfinished) if unfinished else "")
    if any(report.error for report in reports):
        return exit_codes.UNREACHABLE
    votes = all(_has_vote(report, ring) for report in reports if report.configured)
    return exit_codes.DONE if votes and not findings else exit_codes.FAILED


def _has_vote(report: QdeviceReport, ring: Ring) -> bool:
    """If the device's own tool is broken, votequorum still shows the vote."""
    if report.is_status_unread:
        return report.node in ring.members and report.node not in members_without_device(ring.nodes)
    return report.votes


def print_plan(out: Output, plan: QdevicePlan) -> None:
    """Print the plan. -v adds the node, command, risk and rollback of each step."""
    out.document({"event": "plan", **plan.to_json()})
    if plan.is_done:
        out.data("Nothing to change.")
    else:
        print_text(out, describe_plan(plan, describe_device(plan), plan.notes, step_lines(plan.steps)))


def print_status(
    out: Output, reports: Sequence[QdeviceReport], ring: Ring, findings: Sequence[Finding], unfinished: str
) -> None:
    """Print the status of the quorum device: one line per node, the votes and the findings.

    `unfinished` describes an interrupted change of the device, if any.
    """
    view = voting_view(ring)
    device = next((report for report in reports if report.configured), None)
    out.document(
        {
            "configured": device is not None,
            "nodes": reports,
            "votes": view and view.total_votes,
            "expected_votes": view and view.expected_votes,
            "quorum": view and view.quorum,
            "unfinished": unfinished,
            "findings": findings,
        }
    )
    if device is None:
        out.data("No quorum device is configured.")
    else:
        out.data(f"qdevice {device.algorithm} on {device.host}:{device.port}, TLS {device.tls}")
        for row in (("node", "service", "connection", "vote", "certificate expires"), *map(_row, reports)):
            out.data("".join(f"{cell:14}" for cell in row).rstrip())
        out.lines(describe_votes(ring))
    if unfinished:
        out.data(f"{out.mark('warning')} {unfinished}")
    out.findings(findings, title="")
    out.refer_to_manual(findings)


def _row(report: QdeviceReport) -> tuple[str, ...]:
    if report.error:
        return report.node, report.error
    service = report.active or _UNKNOWN
    if report.active and not report.installed:
        service = "not installed"
    connection = report.status.state if report.status else "—"
    vote = "cast" if report.votes else "not cast"
    if report.is_status_unread:
        connection = vote = _UNKNOWN
    expiry = "none" if report.tells_certificates else _UNKNOWN
    if report.certificate is not None:
        expiry = day(report.certificate.not_after)
    return report.node, service, connection, vote, expiry


def unfinished_sentence(change: DeviceChange) -> str:
    """Describe an interrupted change of the quorum device and how to recover from it."""
    where = f" at step {change.last_step}" if change.last_step else ""
    if change.undo_began:
        return (
            f"`qdevice {change.action}` failed{where}, and its rollback is incomplete. "
            "Run `corotui recover` to remove the device."
        )
    undo = ", or `corotui recover --undo` to remove the device" if change.action == "add" else ""
    return f"`qdevice {change.action}` was interrupted{where}. Run `corotui recover` to finish it{undo}."
