"""`corotui restart`, `stop`, `start`, `upgrade` and `key`: changes that do not need a new corosync.conf."""

import argparse
from dataclasses import replace
from functools import partial

from corotui.changes.config.model import Plan
from corotui.cli.gate import PROCEED, Change, run_command
from corotui.cli.output import Output
from corotui.cli.plan_output import print_text
from corotui.cli.session import take_directory
from corotui.engine.approve.plan_text import PlanText, describe_plan
from corotui.engine.requests import KeyRotationRequest, Request, ServiceRequest, StartOrder, UpgradeRequest
from corotui.workflow.workflow import Workflow


async def restart(args: argparse.Namespace, out: Output) -> int:
    order = None
    if args.rolling:
        order = StartOrder.ROLLING
    elif args.together:
        order = StartOrder.TOGETHER
    return await _run(args, out, ServiceRequest("restart", take_directory(args, args.nodes), order))


async def stop(args: argparse.Namespace, out: Output) -> int:
    return await _run(args, out, ServiceRequest("stop", take_directory(args, args.nodes)))


async def start(args: argparse.Namespace, out: Output) -> int:
    return await _run(args, out, ServiceRequest("start", take_directory(args, args.nodes)))


async def upgrade(args: argparse.Namespace, out: Output) -> int:
    return await _run(args, out, UpgradeRequest(args.to))


async def key(args: argparse.Namespace, out: Output) -> int:
    return await _run(args, out, KeyRotationRequest())


async def _run(args: argparse.Namespace, out: Output, request: Request) -> int:
    args.directory = vars(args).get("place") or args.directory
    return await run_command(args, out, lambda gate: gate.run(partial(prepare_request, gate.workflow, out, request)))


async def prepare_request(workflow: Workflow, out: Output, request: Request) -> Change[Plan]:
    """Plan a start, stop, restart, upgrade or authkey change, and print the plan."""
    workflow.require_nodes()
    if isinstance(request, ServiceRequest):
        request = replace(request, nodes=tuple(map(workflow.state.cluster.name_of, request.nodes)))
    await workflow.nodes.connect()
    plan = await workflow.rollout.plan_request(request)
    out.document({"event": "plan", **plan.to_json()})
    if plan.is_empty:
        print_text(out, PlanText(risks=plan.warnings, steps=plan.summary or ["Nothing to do."]))
    else:
        print_text(out, describe_plan(plan, plan.summary, plan.warnings))
    return Change(plan, workflow.rollout.execute, "" if plan.is_empty else PROCEED)
