"""`corotui [DIR|HOST]`: opens the console on a cluster, or on the list of clusters."""

import argparse
import asyncio
import os
import sys
from collections.abc import Mapping, Sequence
from difflib import get_close_matches
from functools import partial
from pathlib import Path
from typing import NoReturn

from corotui.cli.definitions import COMMANDS
from corotui.cli.output import Output, has_terminal
from corotui.cluster.commands import command
from corotui.cluster.model import Node
from corotui.directory.directory import Directory
from corotui.directory.hosts import is_cluster_node, is_destination
from corotui.directory.known_clusters import clusters_named, describe_missing, known_clusters, remember_cluster
from corotui.errors import UsageError
from corotui.manual import search_manual
lazy from corotui.cli.host import discover_cluster, find_seed, host_target, reject_login_options
lazy from corotui.console.app import run, run_unsaved
lazy from corotui.console.clusters import run_list
lazy from corotui.practice.instances import cluster_name_for_directory


def open_console(args: argparse.Namespace, out: Output) -> int:
    """Run the console until the operator quits, and return the exit code."""
    seed = _find_cluster(args)
    if not has_terminal():
        step = "Without a terminal, use commands such as `status`, `plan` and `apply`. See `corotui --help`."
        if seed is not None:
            step = f"Without a terminal, run `{command('corotui', 'doctor', *filter(None, [args.directory]))}`."
        raise UsageError("The console requires a terminal.", changed="", next_step=step)
    if not os.environ.get("NO_COLOR"):
        os.environ.pop("NO_COLOR", None)  # empty means unset (no-color.org), but Textual treats it as set
    style = {"readonly": args.readonly, "ascii": args.ascii, "slow": args.slow, "mouse": not args.no_mouse}
    style["diagnoses"] = not args.no_doctor
    if args.tour and (seed is not None or args.directory is None):
        raise UsageError("The tour requires a practice cluster.", next_step="Run `corotui practice tour`.")
    if seed is not None:
        return asyncio.run(_open_host(seed, args, out, style))
    if args.sudo or args.key:
        reject_login_options(args)
    if args.directory is None:
        return _open_list(style)
    opened = Directory.open(args.directory)
    remember_cluster(opened.path)
    opened.read_cluster()
    if args.tour:
        cluster_name_for_directory(args.directory)  # only practice clusters pass, because the tour injects faults
    return run(args.directory, tour=args.tour, accept_new_host_keys=args.accept_new_host_keys, **style)


def _find_cluster(args: argparse.Namespace) -> Node | None:
    """Return the node to open the cluster through, or None. The name of a known cluster is replaced by its directory.

    Raises UsageError if the argument is not a directory, the name of exactly one cluster, or a host.
    """
    word = args.directory
    if word is None:
        if not is_cluster_node() or known_clusters(Path()):
            return None
    elif not word or os.path.lexists(word):
        return None
    elif len(named := clusters_named(word)) == 1:
        args.directory = str(named[0])
        return None
    seed = asyncio.run(find_seed(args))
    if seed is None:
        raise unknown_word(word)
    return seed


def reject_extra_words(word: str | None, extra: Sequence[str]) -> None:
    """Raise UsageError if the arguments after the first show that the command is mistyped or misplaced."""
    if word and not os.path.lexists(word) and not is_destination(word):
        raise unknown_word(word)
    if word and extra[0] in COMMANDS:
        step = f"Did you mean `{command('corotui', extra[0], word)}`?"
        raise UsageError("The command must come first.", changed="", next_step=step)


def unknown_word(word: str, ssh_failure: str = "") -> UsageError:
    """Return the error for a first argument that means nothing. `ssh_failure` is why it is no usable host."""
    if similar := get_close_matches(word, COMMANDS, 1):
        step = f"Did you mean `corotui {similar[0]}`?"
    else:
        step = f"{describe_missing(word).removesuffix('.')}. Run `corotui --help` to list the commands."
        if search_manual(word):
            step = f"Run `{command('corotui', 'man', word)}` to search the manual. {step}"
    if ssh_failure:
        step += f" SSH to {word} failed: {ssh_failure}"
    return UsageError(f"{word!r} is not a command, an existing directory or a known host.", changed="", next_step=step)


async def _open_host(seed: Node, args: argparse.Namespace, out: Output, style: Mapping[str, bool]) -> int:
    """Discover the cluster before the screen opens, so that a failed login ends with its message and exit code."""
    args.verbose = False
    is_like_command = bool(get_close_matches(args.directory or "", COMMANDS, 1, cutoff=0.75))
    not_a_host = partial(unknown_word, args.directory)
    workflow = await discover_cluster(seed, args, out, not_a_host, is_like_command=is_like_command)
    return await run_unsaved(
        workflow, host_target(args, workflow), accept_new_host_keys=args.accept_new_host_keys, **style
    )


def _open_list(style: Mapping[str, bool]) -> int:
    code, practice = run_list(Path.cwd(), **style)
    if practice:
        exec_corotui(*practice)
    return code


def exec_corotui(*arguments: str) -> NoReturn:
    """Replace this process with `corotui ARGUMENTS`, launched in the same way (-m, script or zipapp)."""
    start = sys.orig_argv[1 : len(sys.orig_argv) - len(sys.argv) + 1]
    os.execv(sys.executable, [sys.executable, *start, *arguments])  # noqa: S606 - deliberately without a shell
