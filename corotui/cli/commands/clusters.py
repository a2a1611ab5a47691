"""`corotui new` and `corotui adopt`: create cluster directories."""

from __future__ import annotations

import argparse
import re
from pathlib import Path

from corotui.cli import exit_codes
from corotui.cli.output import Output
from corotui.cli.prompts import TerminalPrompter
from corotui.cli.session import StepReporter, open_workflow
from corotui.cluster.commands import command
from corotui.cluster.events import ignore_event
from corotui.cluster.model import Node, Ssh, name_from_host, port_fault, split_destination
from corotui.cluster.phrasing import format_count
from corotui.directory import Directory
from corotui.directory.known_clusters import remember_cluster
from corotui.errors import NodeUnreachableError, UsageError
from corotui.workflow import clusters
from corotui.workflow.members import with_absolute_key


async def new(args: argparse.Namespace, out: Output) -> int:
    """Create a cluster directory with the given nodes."""
    nodes = [parse_node(text, sudo=args.sudo) for text in args.nodes]
    directory = Directory.create(args.directory, args.name or Path(args.directory).resolve().name, nodes)
    remember_cluster(directory.path)
    out.document({"directory": str(directory.path), "nodes": [node.name for node in nodes]})
    out.info(f"Created the cluster directory {directory.path} with {format_count(len(nodes), 'node')}.")
    out.info(f"To open the console, run: {command('corotui', str(directory.path))}")
    return exit_codes.DONE


async def adopt(args: argparse.Namespace, out: Output) -> int:
    """Create a cluster directory from the configuration of one node of a running cluster."""
    first, second = args.directory, args.host
    if _directory_hint(first) <= _directory_hint(second):
        args.directory, args.host = second, first  # HOST DIR, which existing scripts use
    try:
        return await _adopt(args, out)
    except NodeUnreachableError as error:
        if error.stage != "resolve" or _directory_hint(first) != _directory_hint(second):
            raise
    args.directory, args.host = first, second
    return await _adopt(args, out)


def _directory_hint(word: str) -> int:
    """Return 1 if the word looks like a path, -1 if it looks like an SSH destination, and 0 if it could be either."""
    if "/" in word or word.startswith("."):
        return 1
    return -1 if re.search(r"[@:=]|^[0-9.]+$", word) else 0


async def _adopt(args: argparse.Namespace, out: Output) -> int:
    target = Path(args.directory)
    contact = parse_node(args.host, sudo=args.sudo, key=args.key)
    prompter = TerminalPrompter(out, accept_new_host_keys=args.accept_new_host_keys)
    out.show_status(f"  querying {contact.name} ...")
    report = ignore_event if out.json else StepReporter(out, verbose=args.verbose).event
    adopted = await clusters.adopt(target, contact, prompter, report=report)
    if args.accept_new_host_keys:  # store the other nodes' keys now, because the next command may be unattended
        async with open_workflow(args, out) as workflow:
            await workflow.nodes.connect()
            for node in workflow.state.nodes:
                if node.error:
                    out.info(f"{node.name}: {node.error}")
    names = [node.name for node in adopted.nodes]
    out.document({"directory": str(target.absolute()), "cluster": adopted.name, "nodes": names})
    out.info(f"Imported the cluster {adopted.name} into {target}. Its nodes are {', '.join(names)}.")
    out.info(f"To show its status, run: {command('corotui', 'status', str(target))}")
    return exit_codes.DONE


def parse_node(text: str, *, sudo: bool = False, key: str | None = None) -> Node:
    """Parse a node such as `a=root@10.0.0.1:2222` or `[fd00::1]:22`. Raises UsageError if the text is invalid.

    A relative `key` path is resolved against the working directory.
    """
    name, _, destination = text.partition("=") if "=" in text else ("", "", text)
    user, host, port = split_destination(destination)
    looks_like_option = any(part.startswith("-") for part in (name, user or "", host))
    if not host or user == "" or looks_like_option:
        raise UsageError(f"{text!r} is not of the form [NAME=][USER@]HOST[:PORT].")
    if port and (not re.fullmatch("[0-9]{1,5}", port) or port_fault(int(port))):
        raise UsageError(f"The port {port!r} in {text!r} is not a number between 1 and 65535.")
    short = host.split(".")[0] if host[0].isalpha() else host
    ssh = Ssh(user=user, port=int(port) if port else None, sudo=sudo and user != "root", key=key)
    return with_absolute_key(Node(name=name or name_from_host(short), host=host, ssh=ssh))
