"""`corotui [DIR]`: opens the console on a cluster, or, without DIR, on the list of clusters."""

from __future__ import annotations

import argparse
import os
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import NoReturn

from corotui.cli.output import has_terminal
from corotui.directory import Directory
from corotui.directory.known_clusters import remember_cluster
from corotui.errors import UsageError


def open_console(args: argparse.Namespace) -> int:
    """Run the console until the operator quits, and return the exit code."""
    if not has_terminal():
        raise UsageError(
            "The console requires a terminal.",
            changed="",
            next_step="Without a terminal, use commands such as `status`, `plan` and `apply`. See `corotui --help`.",
        )
    if not os.environ.get("NO_COLOR"):
        os.environ.pop("NO_COLOR", None)  # empty means unset (no-color.org), but Textual treats it as set
    style = {"readonly": args.readonly, "ascii": args.ascii, "slow": args.slow, "mouse": not args.no_mouse}
    if args.directory is None:
        return _open_list(args, style)
    from corotui.console.app import run

    opened = Directory.open(args.directory)
    remember_cluster(opened.path)
    opened.read_cluster()
    if args.tour:
        from corotui.practice.instances import cluster_name_for_directory

        cluster_name_for_directory(args.directory)  # only practice clusters pass, because the tour injects faults
    return run(args.directory, tour=args.tour, **style)


def _open_list(args: argparse.Namespace, style: Mapping[str, bool]) -> int:
    from corotui.console.clusters import run_list

    if args.tour:
        raise UsageError("The tour requires a practice cluster.", next_step="Run `corotui practice tour`.")
    code, practice = run_list(Path.cwd(), **style)
    if practice:
        exec_corotui(*practice)
    return code


def exec_corotui(*arguments: str) -> NoReturn:
    """Replace this process with `corotui ARGUMENTS`, launched in the same way (-m, script or zipapp)."""
    start = sys.orig_argv[1 : len(sys.orig_argv) - len(sys.argv) + 1]
    os.execv(sys.executable, [sys.executable, *start, *arguments])  # noqa: S606 - deliberately without a shell
