"""`corotui ready`: checks whether clusters are compatible with corosync 3.2, and prepares them for it."""

import argparse
from functools import partial
from pathlib import Path

from corotui.changes.config.model import Plan
from corotui.cli import exit_codes
from corotui.cli.commands.rollout import prepare_conf
from corotui.cli.commands.status_all import print_overview
from corotui.cli.gate import Change, run_command
from corotui.cli.output import Output
from corotui.cli.prompts import TerminalPrompter
from corotui.cluster.commands import command
from corotui.cluster.suggestions import Target
from corotui.directory.known_clusters import known_clusters
from corotui.engine.requests import ConfRequest
from corotui.errors import UsageError
from corotui.monitor.ready import Need
from corotui.workflow.clusters import survey
from corotui.workflow.workflow import Workflow


async def ready(args: argparse.Namespace, out: Output) -> int:
    """Report what each cluster needs for corosync 3.2, or prepare one cluster with --apply."""
    if args.apply:
        if len(args.directories) > 1:
            raise UsageError("--apply accepts only one cluster directory.", changed="")
        args.directory = next(iter(args.directories), ".")
        return await run_command(args, out, lambda gate: gate.run(partial(_prepare, args, out, gate.workflow)))
    directories = [Path(directory) for directory in args.directories] or known_clusters(Path())
    prompter = TerminalPrompter(out, accept_new_host_keys=args.accept_new_host_keys)
    clusters = [cluster async for cluster in survey(directories, prompter, on_disk=True)]
    codes = print_overview(clusters, out)
    for cluster in clusters:
        target = Target(str(cluster.directory))
        out.lines([target.complete(note) for note in cluster.on_disk])
        apply = command("corotui", "ready", str(cluster.directory), "--apply")
        if cluster.need is Need.COROSYNC_3:
            stop = command("corotui", "stop", str(cluster.directory), "--allow-quorum-loss")
            out.lines(
                [
                    "",
                    f"To upgrade {cluster.name} to corosync 3.2:",
                    f"  1. Run `{stop}`. corosync 3 cannot communicate with older releases.",
                    "  2. Install corosync 3 on all nodes, for example by upgrading the distribution.",
                    f"  3. Run `{apply}` to convert corosync.conf and start the cluster.",
                ]
            )
        elif cluster.need or (cluster.need is None and cluster.ring is not None and cluster.ring.any_reachable):
            out.info(f"Run `{apply}` to review and apply the required change.")
    codes += [exit_codes.FAILED for cluster in clusters if cluster.need != Need.NOTHING]
    return max(codes, default=exit_codes.DONE)


async def _prepare(args: argparse.Namespace, out: Output, workflow: Workflow) -> Change[Plan]:
    await workflow.connect_all()
    await workflow.nodes.refresh_facts()
    workflow.local.reload_files()
    request = ConfRequest(workflow.edit.ready_conf(), "Preparation for corosync 3.2")
    return await prepare_conf(workflow, args, out, request)
