"""`corotui why`: list past incidents and explain one of them, from the nodes' logs."""

import argparse
import time
from dataclasses import replace
from functools import partial
from pathlib import Path

from corotui.cli.host import open_cluster
from corotui.cli.incident_output import (
    check_node,
    examined_incidents,
    print_incidents,
    question_of,
)
from corotui.cli.output import Output
from corotui.cluster.short_names import full_name
from corotui.diagnosis.incidents.selection import DEFAULT_PERIOD, NEAR, select
from corotui.errors import UsageError
from corotui.stack.pacemaker.query import query_remote_machines
from corotui.views.incidents.report_file import check_report_path
from corotui.workflow.workflow import Workflow


async def why(args: argparse.Namespace, out: Output) -> int:
    """List the incidents in the nodes' logs, and explain the present, the latest or the requested one."""
    now = time.time()
    if args.zone:
        raise UsageError("--zone requires --from. The nodes report their own time zone.", changed="")
    if args.output is not None:
        check_report_path(Path(args.output))
    question = question_of(args, now, now)
    since = question.since
    if since is None:
        since = min(now - DEFAULT_PERIOD, (question.at.start if question.at else now) - NEAR)
    async with open_cluster(args, out, evaluate=False) as workflow:
        await workflow.connect_while_importing("diagnosis.incidents")
        if args.node is not None:
            question = replace(question, node=await _node_name(workflow, args.node))
        if args.service is not None:
            args.service_resources = await workflow.incidents.resources_of(args.service)
            question = replace(question, resources=frozenset((args.service, *args.service_resources)))
        focus = partial(examined_incidents, question=question, out=out)
        present = None
        if question.names_incident:
            report = await workflow.incidents.find(since, focus)
        else:
            query_state = partial(workflow.status.query, probes=True)
            report, present = await workflow.incidents.find_with_present(since, focus, query_state)
        selection = select(report, question, present)
        new_lines = await workflow.logs.new_lines_of_incident(selection.explained, report)
    return print_incidents(selection, args, out, new_lines)


async def _node_name(workflow: Workflow, written: str) -> str:
    names = list(workflow.state.node_names)
    node = workflow.state.cluster.name_of(written)
    if node not in names:
        names += await query_remote_machines(await workflow.shells.opening())
        node = full_name(node, names)
    check_node(node, names)
    return node
