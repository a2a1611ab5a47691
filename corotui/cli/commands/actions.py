"""`corotui standby`, `unstandby`, `maintenance`, `move` and `cleanup`: the everyday actions on Pacemaker."""

import argparse
import asyncio
from dataclasses import replace
from functools import partial

from corotui.changes.actions.model import ActionPlan
from corotui.changes.actions.requests import (
    ActionRequest,
    CleanupRequest,
    MaintenanceRequest,
    MoveRequest,
    StandbyRequest,
)
from corotui.cli.gate import PROCEED, Change, run_command
from corotui.cli.output import Output
from corotui.cli.plan_output import print_text
from corotui.cli.session import take_directory
from corotui.cluster.model import Cluster
from corotui.engine.approve.plan_text import PlanText, command_lines, describe_plan
from corotui.errors import UsageError
from corotui.monitor.services.client_probe import probe_of
from corotui.workflow.workflow import Workflow


async def standby(args: argparse.Namespace, out: Output) -> int:
    return await _run(args, out, StandbyRequest(_nodes(args, "standby")))


async def unstandby(args: argparse.Namespace, out: Output) -> int:
    return await _run(args, out, StandbyRequest(_nodes(args, "unstandby"), is_on=False))


async def maintenance(args: argparse.Namespace, out: Output) -> int:
    return await _run(args, out, MaintenanceRequest(take_directory(args, args.words), is_on=args.action == "on"))


async def move(args: argparse.Namespace, out: Output) -> int:
    words = take_directory(args, args.words)
    if len(words) not in (1, 2) or not all(words):
        raise _usage_error("move", "a service, and at most one node")
    target = words[1] if len(words) == 2 else ""
    return await _run(args, out, MoveRequest(words[0], target, probe_of(args.probe, args.probe_command)))


async def cleanup(args: argparse.Namespace, out: Output) -> int:
    words = take_directory(args, args.words)
    if len(words) > 1 or not all(words) or args.node == "":  # an empty shell variable must not select everything
        raise _usage_error("cleanup", "at most one service, and a node only with --node")
    service = words[0] if words else ""
    return await _run(args, out, CleanupRequest(service, args.node or ""))


def _nodes(args: argparse.Namespace, command: str) -> tuple[str, ...]:
    nodes = take_directory(args, args.words)
    if not nodes:
        raise _usage_error(command, "at least one node")
    return nodes


def _usage_error(command: str, expected: str) -> UsageError:
    next_step = f"Run `corotui {command} --help` for usage."
    return UsageError(f"`corotui {command}` takes {expected}.", changed="", next_step=next_step)


async def _run(args: argparse.Namespace, out: Output, request: ActionRequest) -> int:
    return await run_command(args, out, lambda gate: gate.run(partial(_prepare, gate.workflow, out, request)))


async def _prepare(workflow: Workflow, out: Output, request: ActionRequest) -> Change[ActionPlan]:
    """Plan an action, and print the plan."""
    workflow.require_nodes()
    await asyncio.gather(workflow.nodes.connect(), workflow.import_part("changes.actions"))
    plan = await workflow.actions.plan(_with_node_names(request, workflow.state.cluster))
    out.document({"event": "plan", **plan.to_json()})
    if plan.is_empty:
        print_text(out, PlanText(risks=plan.warnings, steps=["Nothing to do."]))
    else:
        print_text(out, describe_plan(plan, plan.summary, plan.warnings, command_lines(plan.commands)))
    return Change(plan, workflow.actions.execute, "" if plan.is_empty else PROCEED)


def _with_node_names(request: ActionRequest, cluster: Cluster) -> ActionRequest:
    """Return the request with node names in place of addresses."""
    # Short names are left to the planner, because one may be the full name of a remote node.
    match request:
        case StandbyRequest() | MaintenanceRequest():
            return replace(request, nodes=tuple(map(cluster.name_at_host, request.nodes)))
        case MoveRequest():
            return replace(request, target=cluster.name_at_host(request.target))
        case CleanupRequest():
            return replace(request, node=cluster.name_at_host(request.node))
        case _:
            return request
