"""Lets the read-only commands and the console take a host, or the local cluster, in place of a cluster directory."""

import argparse
import os
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, nullcontext
from functools import partial
from pathlib import Path

from corotui.cli.output import Output, has_terminal
from corotui.cli.prompts import TerminalPrompter, confirm
from corotui.cli.session import open_workflow, report_steps, running_workflow
from corotui.cluster.commands import command
from corotui.cluster.destination import parse_destination
from corotui.cluster.model import Node, Ssh
from corotui.cluster.suggestions import Target
from corotui.directory.directory import Directory
from corotui.directory.hosts import (
    LOCALHOST,
    adopt_command,
    is_cluster_node,
    is_destination,
    login_options,
    may_be_host_name,
    unused_directory,
)
from corotui.directory.known_clusters import (
    clusters_named,
    is_known_node,
    missing_directory,
    mistyped_directory,
    similar_directory,
)
from corotui.errors import CorotuiError, FileError, NodeUnreachableError, RefusedError, UsageError
from corotui.ssh.reachability import SshRoute, find_route, has_known_key, has_own_settings
from corotui.workflow.workflow import Workflow
lazy from corotui.cli.node_arguments import with_login
lazy from corotui.workflow.discovery import with_local
lazy from corotui.workflow.unsaved import UnsavedWorkflow

NotAHost = Callable[[str], UsageError]
"""Returns the error for an argument that is probably mistyped. It receives the reason why SSH failed, or ""."""


async def find_seed(args: argparse.Namespace) -> Node | None:
    """Return the node through which to discover the cluster, or None if `args.directory` means a directory.

    A file or a known cluster with the given name takes precedence. A plain name is a host only if it leads somewhere.
    Raises FileError if the name is more likely a mistyped cluster directory.
    """
    word = args.directory
    if word is None and (os.path.lexists("cluster.toml") or not is_cluster_node()):
        return None
    if word is not None and not is_destination(word) and not await _is_host_name(word, args):
        return None
    if word is None:
        return with_login(Node(LOCALHOST, LOCALHOST, local=True), sudo=args.sudo, key=args.key)
    return await with_local(with_login(parse_destination(word).node, sudo=args.sudo, key=args.key))


async def _is_host_name(word: str, args: argparse.Namespace) -> bool:
    if not may_be_host_name(word) or clusters_named(word):
        return False
    try:
        route = await find_route(word, Ssh())
    except CorotuiError:
        return word in (LOCALHOST, os.uname().nodename)  # a node needs no ssh client to query itself
    if not (route.addresses or route.is_alias or route.is_proxied):
        return False
    similar = similar_directory(word)
    if similar and not await _is_meant_as_host(route, args):
        raise mistyped_directory(word, similar)
    return True


async def _is_meant_as_host(route: SshRoute, args: argparse.Namespace) -> bool:
    """True if the operator has used the name as a host before, or gives an option for a login.

    That the name resolves shows nothing, because of DNS wildcards. A login without a prompt needs a known host key or
    --accept-new-host-keys, so a script's host always passes.
    """
    if args.sudo or args.key or args.accept_new_host_keys:
        return True
    if route.target.name == os.uname().nodename or is_known_node(route.target.name):
        return True
    return await has_known_key(route) or await has_own_settings(route)


async def discover_cluster(
    seed: Node, args: argparse.Namespace, out: Output, not_a_host: NotAHost, *, is_like_command: bool = False
) -> UnsavedWorkflow:
    """Return the workflow of the seed's cluster, which the caller must close.

    With a DNS wildcard or a jump host for all hosts, every mistyped word leads somewhere. If such a word then cannot
    be connected to, the error of `not_a_host` is raised.
    """
    workflow = UnsavedWorkflow(seed, prompter=TerminalPrompter(out, accept_new_host_keys=args.accept_new_host_keys))
    try:
        out.show_status(f"  querying {seed.name} ...")
        with report_steps(workflow, args, out) if args.verbose and not out.json else nullcontext():
            await workflow.discover(accepts_new_host_keys=args.accept_new_host_keys)
    except BaseException as error:
        await workflow.close()
        word = args.directory
        is_plain_name = word is not None and not is_destination(word)
        if is_plain_name and isinstance(error, NodeUnreachableError) and error.stage in ("resolve", "connect"):
            route = await find_route(word, Ssh())
            if not route.is_alias and (is_like_command or not route.addresses or similar_directory(word)):
                raise not_a_host(error.what) from None
        raise
    finally:
        out.show_status("")
    return workflow


def host_target(args: argparse.Namespace, workflow: Workflow) -> Target:
    """Return the host and its login options, for suggested commands."""
    options = login_options(sudo=args.sudo, key=args.key)
    return Target(args.directory or ".", tuple(options), unused_directory(workflow.state.cluster.name))


def reject_login_options(args: argparse.Namespace) -> None:
    """Raise UsageError if --sudo or --key is given for a cluster directory, which has its own SSH settings."""
    options = login_options(sudo=args.sudo, key=args.key)
    if options:
        change = command("corotui", "set-login", args.directory or ".", *options)
        raise UsageError(
            "--sudo and --key apply only to a host. A cluster directory has its SSH settings in cluster.toml.",
            changed="",
            next_step=f"To change them, run `{change}`.",
        )


@asynccontextmanager
async def open_cluster(
    args: argparse.Namespace, out: Output, *, evaluate: bool = True, needs_directory: str = ""
) -> AsyncIterator[Workflow]:
    """Like `open_workflow`, for a read-only command whose argument is a directory, a host or missing.

    `needs_directory` names a given option that cannot be used without a directory.
    """
    seed = await find_seed(args)
    if seed is None:
        if args.directory is None and not os.path.lexists("cluster.toml"):
            raise _no_cluster_given(args)
        args.directory = args.directory or "."
        Directory.open(args.directory)
        reject_login_options(args)
        async with open_workflow(args, out, show_waiting=True, evaluate=evaluate) as workflow:
            yield workflow
        return
    unsaved = await discover_cluster(seed, args, out, partial(missing_directory, args.directory))
    out.target = host_target(args, unsaved)
    async with running_workflow(unsaved, args, out, show_waiting=True):
        if needs_directory:
            raise UsageError(f"{needs_directory} needs a cluster directory.", next_step=_describe_saving(unsaved, args))
        if evaluate:
            unsaved.evaluate()
        yield unsaved


def _no_cluster_given(args: argparse.Namespace) -> FileError:
    advice = "Name a cluster directory after the command, or any node of a running cluster, such as root@node1"
    if "files" in args:
        advice += ". To read files instead of a cluster, use --from FILE"
    return FileError(str(Path("cluster.toml").absolute()), f"no such file. {advice}")


async def offer_to_save(workflow: Workflow, args: argparse.Namespace, out: Output) -> None:
    """Before a change, prompt to save a cluster that has no directory. Raises RefusedError if it is not saved.

    --yes does not answer this prompt, because a script that is run again would create another directory each time.
    """
    if not isinstance(workflow, UnsavedWorkflow) or workflow.directory.is_saved:
        return
    what = "A change needs a cluster directory, which holds the journal for a rollback."
    if args.yes or out.json or not has_terminal():
        raise RefusedError(what, next_step=_describe_saving(workflow, args))
    directory = unused_directory(workflow.state.cluster.name)
    out.important(what)
    try:
        await confirm(out, f"Save the cluster as {directory}?", yes=False, refusal="")
    except RefusedError:
        raise RefusedError("The cluster was not saved.", next_step=_describe_saving(workflow, args)) from None
    workflow.save(Path(directory))
    out.target = Target(directory)
    out.important(f"Saved the cluster as {directory}. Use this directory in place of the host from now on.")


def _describe_saving(workflow: UnsavedWorkflow, args: argparse.Namespace) -> str:
    directory = unused_directory(workflow.state.cluster.name)
    source = _source(workflow)
    user = f"{source.ssh.user}@" if source.ssh.user else ""
    host = LOCALHOST if source.local else source.host
    if source.ssh.port:
        host = f"[{host}]:{source.ssh.port}" if ":" in host else f"{host}:{source.ssh.port}"
    save = adopt_command(directory, user + host, sudo=args.sudo, key=args.key or source.ssh.key)
    return f"Save the cluster with `{save}`, then run the command on {directory}."


def _source(workflow: UnsavedWorkflow) -> Node:
    """Return the node to adopt the cluster from: the seed, unless the doctor found its corosync.conf to be wrong."""
    state = workflow.state
    seed = workflow.seed
    holders = [state.cluster.node(node.name) for node in state.evidence if node.conf == state.conf]
    if not holders or any(node.local if seed.local else node.host == seed.host for node in holders):
        return seed
    return holders[0]
