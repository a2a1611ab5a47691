"""`corotui new` and `corotui adopt`: create cluster directories."""

from __future__ import annotations

import argparse
import re
from pathlib import Path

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
    """Creates the cluster directory. Returns the exit code."""
    nodes = [parse_node(text, sudo=args.sudo) for text in args.nodes]
    directory = Directory.create(args.directory, args.name or Path(args.directory).resolve().name, nodes)
    remember_cluster(directory.path)
    out.document({"directory": str(directory.path), "nodes": [node.name for node in nodes]})
    count, opening = format_count(len(nodes), "node"), command("corotui", str(directory.path))
    out.info(f"{directory.path} is a cluster directory with {count}. Open it: {opening}")
    return 0


async def adopt(args: argparse.Namespace, out: Output) -> int:
    """Reads the running cluster through one node and writes the cluster directory. Returns the exit code."""
    first, second = args.directory, args.host
    if _directory_hint(first) <= _directory_hint(second):
        args.directory, args.host = second, first  # the earlier order, which scripts have
    try:
        return await _adopt(args, out)
    except NodeUnreachableError as error:
        if error.stage != "resolve" or _directory_hint(first) != _directory_hint(second):
            raise
    args.directory, args.host = first, second
    return await _adopt(args, out)


def _directory_hint(word: str) -> int:
    """1 for a word that is a path, -1 for one with a user, a port or an address, 0 for a name that may be either."""
    if "/" in word or word.startswith("."):
        return 1
    return -1 if re.search(r"[@:=]|^[0-9.]+$", word) else 0


async def _adopt(args: argparse.Namespace, out: Output) -> int:
    target = Path(args.directory)
    asked = parse_node(args.host, sudo=args.sudo, key=args.key)
    prompter = TerminalPrompter(out, accept_new_host_keys=args.accept_new_host_keys)
    out.show_status(f"  asking {asked.name} ...")
    report = ignore_event if out.json else StepReporter(out, verbose=args.verbose).event
    adopted = await clusters.adopt(target, asked, prompter, report=report)
    if args.accept_new_host_keys:  # those of the other nodes, too: who reads the cluster next may be a program
        async with open_workflow(args, out) as workflow:
            await workflow.nodes.connect()
            for node in workflow.state.nodes:
                if node.error:
                    out.info(f"{node.name}: {node.error}")
    names = [node.name for node in adopted.nodes]
    out.document({"directory": str(target.absolute()), "cluster": adopted.name, "nodes": names})
    out.info(f"{target} holds the cluster {adopted.name} with {format_count(len(names), 'node')}: {', '.join(names)}.")
    out.info(f"Show its ring: {command('corotui', 'status', str(target))}")
    return 0


def parse_node(text: str, *, sudo: bool = False, key: str | None = None) -> Node:
    """The node of `a=root@10.0.0.1:2222` or `[fd00::1]:22`. Raises UsageError for any other text.

    The path of the private key starts in the working directory.
    """
    name, _, destination = text.partition("=") if "=" in text else ("", "", text)
    user, host, port = split_destination(destination)
    looks_like_option = any(part.startswith("-") for part in (name, user or "", host))
    if not host or user == "" or looks_like_option:
        raise UsageError(f"{text!r} is not of the form [NAME=][USER@]HOST[:PORT].")
    if port and (not re.fullmatch("[0-9]{1,5}", port) or port_fault(int(port))):
        raise UsageError(f"{text!r}: {port!r} is not a port number between 1 and 65535.")
    short = host.split(".")[0] if host[0].isalpha() else host
    ssh = Ssh(user=user, port=int(port) if port else None, sudo=sudo and user != "root", key=key)
    return with_absolute_key(Node(name=name or name_from_host(short), host=host, ssh=ssh))
