"""`corotui review`: show what happens if one node, one link or the quorum device fails."""

import argparse

from corotui.cli.host import open_cluster
from corotui.cli.output import Output
from corotui.cli.review_output import print_review


async def review(args: argparse.Namespace, out: Output) -> int:
    """Review a running cluster, and return the exit code."""
    async with open_cluster(args, out, evaluate=False) as workflow:
        result = await workflow.resilience.review(queries_devices=args.fence_devices)
    return print_review(result, out)
