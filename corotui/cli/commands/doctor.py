"""`corotui doctor`: diagnose a cluster."""

import argparse
import time
from contextlib import AsyncExitStack

from corotui.cli import exit_codes
from corotui.cli.doctor_options import NEXT, check_options
from corotui.cli.host import open_cluster
from corotui.cli.output import Output
from corotui.cli.session import attempt_work
from corotui.cluster.phrasing import format_datetime
from corotui.logs.past_times import parse_past
lazy from corotui.cli.diagnosis import print_diagnosis
lazy from corotui.cli.doctor_fix import run_fixes
lazy from corotui.workflow.diagnosis.head_start import head_start


async def doctor(args: argparse.Namespace, out: Output) -> int:
    """Diagnose the cluster, apply a fix if --fix is given, and print the findings."""
    check_options(args)
    at = None if args.at is None else parse_past(args.at, time.time())
    failed = interrupted = False
    async with AsyncExitStack() as stack:
        workflow = await stack.enter_async_context(open_cluster(args, out, evaluate=bool(args.prove or args.fix)))
        diagnoses_first = at is None and not args.prove
        await workflow.connect_while_importing("diagnosis.head_start" if diagnoses_first else "diagnosis.doctor")
        began = time.monotonic()
        if diagnoses_first:
            await stack.enter_async_context(head_start(workflow))
        if args.node is not None:
            args.node = workflow.state.cluster.name_of(args.node)
        if args.run_agents:
            workflow.doctor.examiner.allow_all_agents()
        workflow.doctor.examiner.offers_failed_fixes = args.fix not in (None, NEXT)
        if args.prove:
            await attempt_work(workflow.nodes.discover(packages=False), out)
            await attempt_work(workflow.nodes.probe(), out)
        if at is None and args.fix is None:
            await stack.enter_async_context(workflow.logs.reading_ahead(workflow.doctor.examiner))
        await workflow.doctor.diagnose(at)
        if args.fix is not None:
            failed, interrupted, began = await run_fixes(workflow, args, out)
        findings = workflow.state.doctor or ()
        new_lines = None
        if at is None and not interrupted:
            new_lines = await workflow.logs.new_lines_of_diagnosis()
        if args.fence_devices and not interrupted:
            findings = (*findings, *await workflow.power.findings({finding.code for finding in findings}))
    if at is not None:
        out.document({"at": at, "findings": findings})
        out.findings(findings, certainty=True)
        if not findings:
            out.data(f"The recorded history and the nodes' logs show no problem at {format_datetime(at)}.")
        return exit_codes.DONE
    seconds = time.monotonic() - began
    verdict = workflow.doctor.verdict(findings)
    print_diagnosis(findings, seconds, out, verdict=verdict, guidance=workflow.doctor.guidance, new_lines=new_lines)
    if interrupted:
        return exit_codes.INTERRUPTED
    return verdict.exit_code or (exit_codes.FAILED if failed else exit_codes.DONE)
