"""`corotui [DIR]`: opens the console on a cluster, or without DIR on the list of clusters."""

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
    """Runs the console until the operator leaves it. Returns the exit code."""
    if not has_terminal():
        raise UsageError(
            "The console needs a terminal.",
            changed="",
            next_step="`corotui status`, `plan` and `apply` do the same work without one; see `corotui --help`.",
        )
    if not os.environ.get("NO_COLOR"):
        os.environ.pop("NO_COLOR", None)  # an empty one counts as none (no-color.org), but not for Textual
    style = {"readonly": args.readonly, "ascii": args.ascii, "slow": args.slow, "mouse": not args.no_mouse}
    if args.directory is None:
        return _open_list(args, style)
    from corotui.console.app import run

    opened = Directory.open(args.directory)
    remember_cluster(opened.path)
    opened.read_cluster()
    if args.tour:
        from corotui.practice.instances import name_of_directory

        name_of_directory(args.directory)  # raises an error for any other ring: the tour breaks the ring
    return run(args.directory, tour=args.tour, **style)


def _open_list(args: argparse.Namespace, style: Mapping[str, bool]) -> int:
    from corotui.console.clusters import run_list

    if args.tour:
        raise UsageError("The tour needs its practice cluster.", next_step="Start the tour: corotui practice tour")
    code, practice = run_list(Path.cwd(), **style)
    if practice:
        exec_corotui(*practice)
    return code


def exec_corotui(*arguments: str) -> NoReturn:
    """Replaces this process by corotui with other arguments, started in the same way: by -m, a script or a zipapp."""
    start = sys.orig_argv[1 : len(sys.orig_argv) - len(sys.argv) + 1]
    os.execv(sys.executable, [sys.executable, *start, *arguments])  # noqa: S606 - no shell is the point
