"""`corotui failover-test`: causes failures, and compares each outcome with its prediction."""

import argparse
from functools import partial
from pathlib import Path

from corotui.changes.failover_test.model import FailoverCase, FailoverPlan, FailoverRequest
from corotui.changes.failover_test.text import describe_test
from corotui.cli.gate import Change, run_command
from corotui.cli.output import Output
from corotui.cli.plan_output import print_text
from corotui.engine.approve.approval import Approved
from corotui.engine.outcome import Outcome
from corotui.monitor.services.client_probe import probe_of
from corotui.workflow.workflow import Workflow


async def failover_test(args: argparse.Namespace, out: Output) -> int:
    request = FailoverRequest(
        tuple(dict.fromkeys(map(FailoverCase, args.case))),
        tuple(args.node),
        probe_of(args.probe, args.probe_command),
        boot_timeout=args.boot_timeout,
        check_timeout=args.check_timeout,
        report_path="" if args.output is None else str(Path(args.output).absolute()),
        ticket=args.ticket or "",
        recovery_target=args.recovery_target,
    )
    return await run_command(args, out, lambda gate: gate.run(partial(_prepare, gate.workflow, out, request)))


async def _prepare(workflow: Workflow, out: Output, request: FailoverRequest) -> Change[FailoverPlan]:
    """Plan the test, and print the plan."""
    workflow.require_nodes()
    plan = await workflow.failover.plan(request)
    out.document({"event": "plan", **plan.to_json()})
    print_text(out, describe_test(plan))
    return Change(plan, partial(_execute, workflow, out))


async def _execute(workflow: Workflow, out: Output, approved: Approved[FailoverPlan]) -> Outcome:
    outcome = await workflow.failover.execute(approved)
    record = workflow.state.failover
    for result in record.results if record else ():
        out.document({"event": "case", **result.to_json()})
    return outcome
