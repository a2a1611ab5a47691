"""`corotui status --all`: one line for each known cluster."""

import argparse
from collections.abc import Sequence
from operator import attrgetter
from pathlib import Path

from corotui.cli import exit_codes
from corotui.cli.host import reject_login_options
from corotui.cli.output import Output
from corotui.cluster.phrasing import format_count
from corotui.directory.hosts import is_destination
from corotui.directory.known_clusters import known_clusters
from corotui.errors import UsageError
from corotui.monitor.verdict.decide import cluster_verdict
from corotui.ssh.prompts import NonInteractive
from corotui.workflow.clusters import ClusterOverview, survey


async def status(args: argparse.Namespace, out: Output) -> int:
    """Print one line per known cluster. Never prompts: a cluster that requires a prompt is listed with an error."""
    if is_destination(args.directory or ""):
        raise UsageError("--all lists cluster directories, and does not accept a host.", changed="")
    reject_login_options(args)
    directories = known_clusters(Path(args.directory or "."))
    out.show_status(f"querying {format_count(len(directories), 'cluster')} ...")
    prompter = NonInteractive(accept_new_host_keys=args.accept_new_host_keys)
    clusters = [cluster async for cluster in survey(directories, prompter)]
    codes = print_overview(clusters, out)
    if not clusters:
        out.info("No clusters found. Run `corotui new DIR` to create one, or `corotui practice` to try corotui.")
    codes += [cluster_verdict(cluster.ring).exit_code for cluster in clusters if cluster.ring is not None]
    return max(codes, default=exit_codes.DONE)


def print_overview(clusters: Sequence[ClusterOverview], out: Output) -> list[int]:
    """Print one line per cluster, starting with the cluster that has the most severe problem.

    Return an exit code for each cluster that could not be queried.
    """
    out.document({"clusters": clusters})
    width = max((len(cluster.name) for cluster in clusters), default=0)
    state_width = max((len(cluster.summary) for cluster in clusters if cluster.error is None), default=0)
    for cluster in sorted(clusters, key=attrgetter("severity.rank", "name", "directory")):
        mark = out.mark(cluster.severity)
        out.data(f"{mark} {cluster.name:{width}}  {cluster.summary:{state_width}}  {cluster.directory}")
    return [cluster.error.exit_code for cluster in clusters if cluster.error is not None]
