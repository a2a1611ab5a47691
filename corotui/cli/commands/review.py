"""`corotui review`: show what happens if one node, one link or the quorum device fails."""

from __future__ import annotations

import argparse
from collections.abc import Sequence
from contextlib import ExitStack
from functools import partial

from corotui.cli import exit_codes
from corotui.cli.host import open_cluster
from corotui.cli.output import Output
from corotui.cli.session import print_note
from corotui.console.render.review import describe_acknowledged, render_outcomes
from corotui.errors import FileError, UsageError
from corotui.pacemaker.files import find_cib, open_input
from corotui.pacemaker.offline import load_cluster, local_shell, with_planned_actions
from corotui.review.from_file import review_file
from corotui.review.model import Review


async def review(args: argparse.Namespace, out: Output) -> int:
    """Print the review. The exit code is 1 if a finding is an error, and 3 if a node is unreachable."""
    if args.files and args.fence_devices:
        raise UsageError("--fence-devices cannot be combined with --from.", changed="")
    if args.files:
        result = await _review_files(args.files, out)
    else:
        async with open_cluster(args, out, evaluate=False) as workflow:
            result = await workflow.resilience.review(queries_devices=args.fence_devices)
    out.document(result.to_json())
    out.lines([row.line.plain.rstrip() for row in render_outcomes(result.outcomes, out.context())])
    if result.findings:
        out.data()
    out.findings(result.findings)
    for sentence in result.limits:
        out.info(sentence)
    if result.acknowledged:
        out.info(describe_acknowledged(result))
    if result.unreachable:
        return exit_codes.UNREACHABLE
    return exit_codes.DONE if result.is_resilient else exit_codes.FAILED


async def _review_files(paths: Sequence[str], out: Output) -> Review:
    with ExitStack() as stack:
        file = find_cib([(path, stack.enter_context(open_input(path))) if path == "-" else path for path in paths])
    if file is None:
        raise FileError(paths[0], "no CIB was found; save one with `cibadmin --query`, or pass a support archive")
    shell = local_shell()
    cluster = await with_planned_actions(shell, await load_cluster(shell, file))
    out.info(f"{file.name}: {cluster.state.summary}")
    return await review_file(shell, cluster, partial(print_note, out))
