"""`corotui reboot`: patches and reboots the nodes, one at a time."""

import argparse
from functools import partial
from pathlib import Path

from corotui.changes.reboot.model import RebootPlan, RebootRequest
from corotui.cli.gate import PROCEED, Change, run_command
from corotui.cli.output import Output, has_terminal
from corotui.cli.plan_output import print_text
from corotui.cli.session import take_directory
from corotui.engine.approve.plan_text import PlanText, describe_plan
from corotui.engine.record.report_file import check_report_path
from corotui.errors import UsageError
from corotui.monitor.services.client_probe import probe_of
from corotui.workflow.workflow import Workflow


async def reboot(args: argparse.Namespace, out: Output) -> int:
    if args.pause and not args.dry_run and (out.json or not has_terminal()):
        raise UsageError("--pause needs a terminal, and cannot be used with --json.", changed="")
    if args.output is not None:
        check_report_path(Path(args.output))
    request = RebootRequest(
        take_directory(args, args.nodes),
        command=args.run or "",
        check=args.check or "",
        if_needed=args.if_needed,
        pause=args.pause,
        boot_timeout=args.boot_timeout,
        command_timeout=args.run_timeout,
        check_timeout=args.check_timeout,
        report_path="" if args.output is None else str(Path(args.output).absolute()),
        ticket=args.ticket or "",
        recovery_target=args.recovery_target,
        probe=probe_of(args.probe, args.probe_command),
    )
    return await run_command(args, out, lambda gate: gate.run(partial(_prepare, gate.workflow, out, request)))


async def _prepare(workflow: Workflow, out: Output, request: RebootRequest) -> Change[RebootPlan]:
    """Plan the reboot, and print the plan."""
    workflow.require_nodes()
    plan = await workflow.reboots.plan(request)
    out.document({"event": "plan", **plan.to_json()})
    if plan.is_empty:
        print_text(out, PlanText(risks=plan.warnings, steps=plan.summary))
    else:
        print_text(out, describe_plan(plan, plan.summary, plan.warnings))
    return Change(plan, workflow.reboots.execute, "" if plan.is_empty else PROCEED)
