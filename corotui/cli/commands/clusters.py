"""`corotui new` and `corotui adopt`: create cluster directories."""

from __future__ import annotations

import argparse
import re
from pathlib import Path

from corotui.cli.output import Output
from corotui.cli.prompts import TerminalPrompter
from corotui.cli.session import StepReporter, open_workflow
from corotui.cluster.cluster_toml import resolve_key
from corotui.cluster.commands import command
from corotui.cluster.events import ignore_event
from corotui.cluster.model import Node, Ssh, name_from_host
from corotui.cluster.phrasing import format_count
from corotui.directory import Directory
from corotui.directory.known_clusters import remember_cluster
from corotui.errors import NodeUnreachableError, UsageError
from corotui.workflow import clusters


async def new(args: argparse.Namespace, out: Output) -> int:
    """Creates the cluster directory. Returns the exit code."""
    nodes = [parse_node(text, sudo=args.sudo) for text in args.nodes]
    directory = Directory.create(args.directory, args.name or Path(args.directory).resolve().name, nodes)
    remember_cluster(directory.path)
    out.document({"directory": str(directory.path), "nodes": [node.name for node in nodes]})
    count, opening = format_count(len(nodes), "node"), command("corotui", str(directory.path))
    out.say(f"{directory.path} is a cluster directory with {count}. Open it: {opening}")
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
                    out.say(f"{node.name}: {node.error}")
    out.document({"directory": str(target.absolute()), "cluster": adopted.name, "nodes": adopted.nodes})
    count = format_count(len(adopted.nodes), "node")
    out.say(f"{target} holds the cluster {adopted.name} with {count}: {', '.join(adopted.nodes)}.")
    out.say(f"Show its ring: {command('corotui', 'status', str(target))}")
    return 0


def parse_node(text: str, *, sudo: bool = False, key: str | None = None) -> Node:
    """The node of `a=root@10.0.0.1:2222` or `[fd00::1]:22`. Raises UsageError for any other text.

    The path of the private key starts in the working directory.
    """
    name, equals, rest = text.partition("=")
    if not equals:
        name, rest = "", text
    user, at, address = rest.rpartition("@")
    host, port = _parse_host_port(address, text)
    looks_like_option = any(part.startswith("-") for part in (name, user, host))
    if not host or (at and not user) or looks_like_option:
        raise UsageError(f"{text!r} is not of the form [NAME=][USER@]HOST[:PORT].")
    short = host.split(".")[0] if host[0].isalpha() else host
    key = resolve_key(key or "", str(Path("cluster.toml").absolute()))
    ssh = Ssh(user=user or None, port=port, sudo=sudo and user != "root", key=key)
    return Node(name=name or name_from_host(short), host=host, ssh=ssh)


def _parse_host_port(address: str, text: str) -> tuple[str, int | None]:
    if address.startswith("["):
        host, _, tail = address[1:].partition("]")
        port = tail.removeprefix(":")
    elif address.count(":") == 1:
        host, _, port = address.partition(":")
    else:
        host, port = address, ""
    if not port:
        return host, None
    is_number = port.isascii() and port.isdigit() and len(port) <= 5
    if not is_number or not 0 < int(port) < 65536:
        raise UsageError(f"{text!r}: {port!r} is not a port number between 1 and 65535.")
    return host, int(port)
