"""`corotui review --from`: review a saved CIB."""

import argparse
from collections.abc import Sequence
from contextlib import ExitStack
from functools import partial

from corotui.cli.output import Output, print_note
from corotui.cli.review_output import print_review
from corotui.diagnosis.review.from_file import review_file
from corotui.diagnosis.review.model import Review
from corotui.errors import FileError, UsageError
from corotui.stack.pacemaker.files import find_cib, open_input
from corotui.stack.pacemaker.offline import load_cluster, local_shell, with_planned_actions


async def review(args: argparse.Namespace, out: Output) -> int:
    """Review the CIB in the given files, and return the exit code."""
    if args.fence_devices:
        raise UsageError("--fence-devices cannot be combined with --from.", changed="")
    return print_review(await _review_files(args.files, out), out)


async def _review_files(paths: Sequence[str], out: Output) -> Review:
    with ExitStack() as stack:
        file = find_cib([(path, stack.enter_context(open_input(path))) if path == "-" else path for path in paths])
    if file is None:
        raise FileError(paths[0], "no CIB was found; save one with `cibadmin --query`, or pass a support archive")
    shell = local_shell()
    cluster = await with_planned_actions(shell, await load_cluster(shell, file))
    out.info(f"{file.name}: {cluster.state.summary}")
    return await review_file(shell, cluster, partial(print_note, out))
