"""`corotui why`: list past incidents and explain one of them, from the nodes' logs."""

from __future__ import annotations

import argparse
import time
from pathlib import Path

from corotui.cli.host import open_cluster
from corotui.cli.incident_output import (
    check_node,
    examined_incidents,
    print_incidents,
    requested_times,
)
from corotui.cli.output import Output
from corotui.cluster.short_names import full_name
from corotui.diagnosis.incidents.report_file import check_report_path
from corotui.diagnosis.incidents.selection import DEFAULT_PERIOD, NEAR
from corotui.errors import UsageError
from corotui.stack.pacemaker.query import query_remote_machines


async def why(args: argparse.Namespace, out: Output) -> int:
    """List the incidents in the nodes' logs, and explain the most severe or the selected one."""
    now = time.time()
    if args.zone:
        raise UsageError("--zone requires --from. The nodes report their own time zone.", changed="")
    if args.output is not None:
        check_report_path(Path(args.output))
    at, since = requested_times(args, now, now)
    if since is None:
        since = min(now - DEFAULT_PERIOD, (at.start if at else now) - NEAR)
    async with open_cluster(args, out, evaluate=False) as workflow:
        await workflow.connect_while_importing("incidents")
        if args.node is not None:
            names = list(workflow.state.node_names)
            args.node = workflow.state.cluster.name_of(args.node)
            if args.node not in names:
                names += await query_remote_machines(await workflow.shells.opening())
                args.node = full_name(args.node, names)
            check_node(args.node, names)
        if args.service is not None:
            args.service_resources = await workflow.incidents.resources_of(args.service)
        report = await workflow.incidents.find(since, lambda found: examined_incidents(found, at, args, out))
    return print_incidents(report, at, args, out)
